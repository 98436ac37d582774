//! Starts `.ci/release-check`, which runs the checks that are too slow for every commit.

use std::path::Path;
use std::process::{Command, ExitCode};

const SCRIPT: &str = ".ci/release-check";

pub(crate) fn run(root: &Path, arguments: impl Iterator<Item = String>) -> ExitCode {
    match Command::new("bash").arg(root.join(SCRIPT)).args(arguments).status() {
        Ok(ended) => {
            ended.code().and_then(|code| u8::try_from(code).ok()).map_or(ExitCode::FAILURE, ExitCode::from)
        }
        Err(error) => {
            eprintln!("cannot run bash: {error}");
            ExitCode::FAILURE
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each step notes that it has run. The second one fails halfway while the file `broken` exists.
    const STEPS: &str = r#"
        steps=(first second)
        groups[both]='first second'
        declare -A inputs=([first]=one [second]=two)
        note() { echo "$1" >>ran; }
        step_first() { note first; echo abc >"$program_note"; }
        step_second() { note second; [ ! -e broken ]; note finished; }
    "#;

    struct Project(tempfile::TempDir);

    impl Project {
        fn new() -> Project {
            let project = Project(tempfile::tempdir().expect("a directory"));
            std::fs::create_dir(project.0.path().join(".ci")).expect("a directory");
            let script = crate::read(&Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(SCRIPT));
            project.write(SCRIPT, &script);
            project.write(".ci/release-steps.sh", STEPS);
            project.write("one", "1");
            project.write("two", "2");
            project.git(&["init"]);
            project.commit();
            project
        }

        fn write(&self, file: &str, text: &str) {
            std::fs::write(self.0.path().join(file), text).expect("the disk has room");
        }

        fn git(&self, arguments: &[&str]) {
            let mut git = Command::new("git");
            git.args([
                "-c",
                "user.name=test",
                "-c",
                "user.email=test@example.org",
                "-c",
                "commit.gpgsign=false",
            ]);
            let output = git.args(arguments).current_dir(self.0.path()).output().expect("git runs");
            assert!(output.status.success(), "{output:?}");
        }

        fn commit(&self) {
            self.git(&["add", "one", "two"]);
            self.git(&["commit", "--allow-empty", "--message=more"]);
        }

        /// Returns the exit code, what the steps have noted, and the result and program of each step in the table.
        fn check(&self, arguments: &[&str]) -> String {
            self.write("ran", "");
            let output = Command::new("bash").arg(self.0.path().join(SCRIPT)).args(arguments).output();
            let output = output.expect("bash runs");
            let printed = String::from_utf8_lossy(&output.stdout);
            let rows = printed.lines().skip_while(|line| !line.starts_with("step")).skip(1);
            let cells = rows.map(|row| row.split_whitespace().collect::<Vec<_>>());
            let table: Vec<String> = cells.map(|cells| format!("{} {}", cells[1], cells[3])).collect();
            let ran = crate::read(&self.0.path().join("ran"));
            let ran: Vec<&str> = ran.lines().collect();
            let code = output.status.code().expect("an exit code");
            format!("{code} | {} | {}", ran.join(" "), table.join(", "))
        }
    }

    #[test]
    fn the_check_goes_on_where_it_has_failed() {
        let project = Project::new();
        assert_eq!(project.check(&["--status"]), "1 |  | due -, due -");
        project.write("broken", "");
        assert_eq!(project.check(&[]), "1 | first second | passed abc, FAILED -");
        std::fs::remove_file(project.0.path().join("broken")).expect("it is there");
        assert_eq!(project.check(&[]), "0 | second finished | passed abc, passed -");
        assert_eq!(project.check(&[]), "0 |  | passed abc, passed -");
        assert_eq!(project.check(&["--again", "first"]), "0 | first | passed abc, passed -");
        assert_eq!(project.check(&["--again", "both"]), "0 | first second finished | passed abc, passed -");
        assert_eq!(project.check(&["third"]), "2 |  | ");
    }

    #[test]
    fn a_step_is_repeated_only_after_a_change_of_its_inputs_or_commands() {
        let project = Project::new();
        project.check(&[]);
        project.commit();
        assert_eq!(project.check(&[]), "0 |  | passed abc, passed -");
        project.write("one", "other");
        assert_eq!(project.check(&["--status"]), "1 |  | outdated abc, passed -");
        assert_eq!(project.check(&[]), "0 | first | passed abc, passed -");
        project.commit();
        assert_eq!(project.check(&[]), "0 |  | passed abc, passed -");
        std::fs::remove_file(project.0.path().join("one")).expect("it is there");
        assert_eq!(project.check(&[]), "0 | first | passed abc, passed -");
        project.write(".ci/release-steps.sh", &STEPS.replace("note finished", "note ended"));
        assert_eq!(project.check(&[]), "0 | second ended | passed abc, passed -");
    }
}
