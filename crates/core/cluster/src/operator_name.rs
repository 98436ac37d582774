//! Formats operator names consistently for commands, the log and the dashboard.

use std::fmt;

/// The maximum number of nickname characters that are displayed.
const NICKNAME: usize = 32;

/// An operator's display name, such as `operator 2 (anna, iron-horse)`.
///
/// The number is the operator's zero-based position in the cluster files, as in `--p2p-peers` and `node0`. It is never the key share's
/// number, which counts from 1. The number always comes first, because each node chooses its own nickname and could copy another's.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OperatorName {
    position: usize,
    nickname: String,
    peer_name: String,
}

impl OperatorName {
    /// Returns a name that shows only the operator's zero-based position in the cluster files, such as `operator 2`.
    pub fn at(position: impl Into<usize>) -> OperatorName {
        OperatorName { position: position.into(), nickname: String::new(), peer_name: String::new() }
    }

    /// Returns the name of the operator that holds this one-based share number.
    pub fn of_share(number: impl Into<usize>) -> OperatorName {
        OperatorName::at(number.into().saturating_sub(1))
    }

    /// Returns the operator's zero-based position.
    pub fn position(&self) -> usize {
        self.position
    }

    /// Returns the nickname, unless it is missing or only repeats the peer name.
    pub fn chosen_name(&self) -> Option<&str> {
        (!self.nickname.is_empty() && self.nickname != self.peer_name).then_some(&self.nickname)
    }

    /// Returns the nickname, or else the peer name. Anyone can pick any nickname, so show the operator's number beside it.
    pub fn short(&self) -> &str {
        self.chosen_name().unwrap_or(&self.peer_name)
    }

    /// Whether the lower-case `name` is the nickname or the peer name.
    pub fn is_called(&self, name: &str) -> bool {
        [&self.nickname, &self.peer_name].iter().any(|own| !own.is_empty() && own.to_lowercase() == name)
    }

    /// Adds the nickname that the operator's node reported, which may be empty. Only letters, digits and `-_.@'` are kept, and other
    /// characters become single spaces, so that a nickname cannot imitate the surrounding text.
    #[must_use]
    pub fn nickname(self, nickname: &str) -> OperatorName {
        let is_kept = |character: char| character.is_alphanumeric() || "-_.@'".contains(character);
        let words: Vec<&str> =
            nickname.split(|character| !is_kept(character)).filter(|word| !word.is_empty()).collect();
        OperatorName { nickname: words.join(" ").chars().take(NICKNAME).collect(), ..self }
    }

    /// Adds the peer name that identifies the operator's node in metric labels.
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
