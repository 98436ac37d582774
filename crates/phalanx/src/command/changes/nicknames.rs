//! Looks up operators by nickname. A person has a different operator number and key in each cluster, so only the nickname identifies them
//! across clusters.

use cluster::OperatorName;

/// The nicknames of one cluster's operators.
#[derive(Clone, Debug, Default)]
pub(in crate::command) struct Nicknames {
    /// Each operator's display name, in operator order. In `operator 2 (anna, iron-horse)`, `anna` is the nickname that the operator chose,
    /// and `iron-horse` is the peer name used in logs and metrics.
    labels: Vec<String>,
}

impl Nicknames {
    pub(in crate::command) fn new(labels: Vec<String>) -> Nicknames {
        Nicknames { labels }
    }

    pub(in crate::command) fn of_status(status: &diagnosis::NodeStatus) -> Nicknames {
        Nicknames::new(status.operators())
    }

    /// Returns the nickname of the operator at `position`. Nodes choose their own nicknames, so one that is duplicated or looks like an
    /// operator number yields `None`.
    pub(in crate::command) fn at(&self, position: usize) -> Option<&str> {
        let nickname = nickname_in(self.labels.get(position)?)?;
        let is_same = |other: &&str| other.to_lowercase() == nickname.to_lowercase();
        let bearers = self.labels.iter().filter_map(|label| nickname_in(label)).filter(is_same).count();
        if bearers > 1 || nickname.to_lowercase().starts_with("operator") {
            return None;
        }
        Some(nickname)
    }

    /// The position of the operator with this nickname.
    pub(in crate::command) fn position_of(&self, nickname: &str) -> Option<usize> {
        (0..self.labels.len()).find(|position| self.at(*position) == Some(nickname))
    }

    /// Returns the operator's nickname, falling back to its operator number.
    pub(in crate::command) fn person(&self, position: usize) -> String {
        match self.at(position) {
            Some(nickname) => nickname.to_owned(),
            None => OperatorName::at(position).to_string(),
        }
    }

    /// Replaces each reference to an operator in `text`, such as `operator 2` or `operator 2 (anna, iron-horse)`, with that operator's
    /// nickname. As in [`Nicknames::person`], an operator without a usable nickname is shown by number.
    pub(in crate::command) fn apply(&self, text: &str) -> String {
        const WORD: &str = "operator ";
        let lower = text.to_ascii_lowercase();
        let mut named = String::new();
        let mut done = 0;
        for (start, _) in lower.match_indices(WORD) {
            if start < done {
                continue;
            }
            let after_word = &text[start + WORD.len()..];
            let digits = after_word.bytes().take_while(u8::is_ascii_digit).count();
            let Ok(position) = after_word[..digits].parse::<usize>() else { continue };
            let Some(label) = self.labels.get(position) else { continue };
            let number_end = start + WORD.len() + digits;
            named.push_str(&text[done..start]);
            named.push_str(self.at(position).unwrap_or(&text[start..number_end]));
            let has_label = lower[start..].starts_with(&label.to_ascii_lowercase());
            done = if has_label { start + label.len() } else { number_end };
        }
        named + &text[done..]
    }
}

fn nickname_in(label: &str) -> Option<&str> {
    let (_, names) = label.split_once('(')?;
    let (nickname, _name_of_key) = names.split_once(", ")?;
    Some(nickname)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_nickname_stands_for_its_operator_unless_another_could_be_meant() {
        let labels = [
            "operator 0 (anna, iron-horse)",
            "operator 1 (calm-lake)",
            "operator 2 (ben, red-fox)",
            "operator 3 (Ben, old-oak)",
            "operator 4 (operator 1, blue-sky)",
        ];
        let nicknames = Nicknames::new(labels.map(str::to_owned).into());
        assert_eq!(
            [0, 1, 2, 4].map(|at| nicknames.person(at)),
            ["anna", "operator 1", "operator 2", "operator 4"]
        );
        assert_eq!(
            nicknames.apply("Operator 0 (anna, iron-horse) and Operator 1 (calm-lake) fail. Ask operator 0, not operator 10."),
            "anna and Operator 1 fail. Ask anna, not operator 10."
        );
    }
}
