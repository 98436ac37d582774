//! How people see an operator, in every command, in the log and on the dashboard.

use std::fmt;

/// The most characters of a nickname that are shown.
const NICKNAME: usize = 32;

/// An operator for people: `operator 2 (anna, iron-horse)`.
///
/// The number is the position in the cluster files, from 0, as in `--p2p-peers` and in `node0`. It always comes first, since a
/// node chooses its nickname itself and may take that of another. A share number is never shown in its place.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OperatorName {
    position: usize,
    nickname: String,
    peer_name: String,
}

impl OperatorName {
    /// The operator at this position, from 0.
    pub fn at(position: impl Into<usize>) -> OperatorName {
        OperatorName { position: position.into(), nickname: String::new(), peer_name: String::new() }
    }

    /// The operator that holds the shares with this number, from 1.
    pub fn of_share(number: impl Into<usize>) -> OperatorName {
        OperatorName::at(number.into().saturating_sub(1))
    }

    /// The position, from 0.
    pub fn position(&self) -> usize {
        self.position
    }

    /// With the nickname that its node has told, which may be empty. Only letters, digits and `-_.@'` are kept, with single spaces
    /// for the rest, so that a nickname cannot imitate the text around it.
    #[must_use]
    pub fn nickname(self, nickname: &str) -> OperatorName {
        let is_kept = |character: char| character.is_alphanumeric() || "-_.@'".contains(character);
        let words: Vec<&str> =
            nickname.split(|character| !is_kept(character)).filter(|word| !word.is_empty()).collect();
        OperatorName { nickname: words.join(" ").chars().take(NICKNAME).collect(), ..self }
    }

    /// With the name that its node has in the labels of metrics.
    #[must_use]
    pub fn peer_name(self, peer_name: &str) -> OperatorName {
        OperatorName { peer_name: peer_name.to_owned(), ..self }
    }
}

impl fmt::Display for OperatorName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut names = vec![self.nickname.as_str(), self.peer_name.as_str()];
        names.retain(|name| !name.is_empty());
        names.dedup();
        match names.is_empty() {
            true => f.pad(&format!("operator {}", self.position)),
            false => f.pad(&format!("operator {} ({})", self.position, names.join(", "))),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_position_comes_first_and_then_the_names_that_are_known() {
        let two = || OperatorName::at(2_u8);
        assert_eq!(two().to_string(), "operator 2");
        assert_eq!(OperatorName::of_share(3_u8), two());
        assert_eq!(two().nickname("").peer_name("iron-horse").to_string(), "operator 2 (iron-horse)");
        assert_eq!(two().nickname("Zoë").peer_name("iron-horse").to_string(), "operator 2 (Zoë, iron-horse)");
        assert_eq!(two().nickname("anna").peer_name("anna").to_string(), "operator 2 (anna)");
    }

    #[test]
    fn a_nickname_cannot_imitate_the_text_around_it() {
        let shown = |nickname: &str| OperatorName::at(2_u8).nickname(nickname).to_string();
        assert_eq!(shown("a), operator 3 (b"), "operator 2 (a operator 3 b)");
        assert_eq!(shown("\u{202e}<b>a\n\u{1b}"), "operator 2 (b a)");
        assert_eq!(shown(&"x".repeat(99)), format!("operator 2 ({})", "x".repeat(32)));
    }
}
