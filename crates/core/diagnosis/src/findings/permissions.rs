//! Warns the operator about keys and passwords that other users of the machine can read.

use crate::status::{Finding, Level, Subject};

/// The maximum number of paths in the `chmod` command that the operator is advised to run. Any further paths are shown once those are
/// fixed.
const SHOWN: usize = 10;

/// Returns a warning that other users of the machine can read the secrets at `paths`, or `None` if `paths` is empty.
pub fn of_exposed_secrets(paths: &[String]) -> Option<Finding> {
    if paths.is_empty() {
        return None;
    }

    let arguments: Vec<String> = paths.iter().take(SHOWN).map(|path| shell_word(path)).collect();
    let title = "Other users on this machine can read this node's keys or passwords";
    let consequence = "Anyone who copies them can sign as this node.";
    let step = format!("Run `chmod o= {}`.", arguments.join(" "));
    Some(Finding::new(Subject::Permissions, Level::Poor, title, consequence, step).because(title))
}

fn shell_word(path: &str) -> String {
    let is_plain = path.chars().all(|c| c.is_ascii_alphanumeric() || "/._-".contains(c));
    if is_plain { path.to_owned() } else { format!("'{}'", path.replace('\'', r"'\''")) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::samples::healthy;
    use crate::{Facts, diagnose, is_proven_over};

    #[test]
    fn exposed_secrets_are_a_task_with_a_command_until_the_node_has_seen_them_closed() {
        let with = |exposed_secrets| Facts { exposed_secrets, ..healthy(4) };
        let verdict = diagnose(&with(Some(vec!["/a/key".to_owned(), "/ben's keys".to_owned()])));
        let [task] = &verdict.tasks[..] else { panic!("one task") };
        assert_eq!(String::from(task.key), "permissions");
        assert_eq!(task.step, r"Run `chmod o= /a/key '/ben'\''s keys'`.");
        assert!(verdict.can_sign);

        let is_over = |facts: Facts| is_proven_over(Subject::Permissions, &facts, &diagnose(&facts));
        assert!(!is_over(with(None)) && is_over(with(Some(Vec::new()))));
    }
}
