//! The names of a cluster's operators, for whoever formats a text about them.

use crate::OperatorName;

/// All operators in order, as a running node knows them. The default knows no names, and gives only numbers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Roster(Vec<OperatorName>);

impl FromIterator<OperatorName> for Roster {
    fn from_iter<I: IntoIterator<Item = OperatorName>>(names: I) -> Roster {
        Roster(names.into_iter().collect())
    }
}

impl Roster {
    pub fn all(&self) -> &[OperatorName] {
        &self.0
    }

    /// Returns all that is known of the name, such as `operator 2 (iron-horse)`.
    pub fn full_name(&self, position: impl Into<usize>) -> OperatorName {
        let position = position.into();
        self.0.get(position).cloned().unwrap_or_else(|| OperatorName::at(position))
    }

    /// Returns `operator 2 (anna, iron-horse)`. Without a nickname, the peer name tells a reader nothing, so it is `operator 2`.
    pub fn name(&self, position: impl Into<usize>) -> OperatorName {
        self.names([position.into()]).remove(0)
    }

    /// Returns full names if any of these operators has a nickname, and otherwise only numbers.
    pub fn names(&self, positions: impl IntoIterator<Item = usize>) -> Vec<OperatorName> {
        let names = Vec::from_iter(positions.into_iter().map(|position| self.full_name(position)));
        if names.iter().any(|name| name.chosen_name().is_some()) {
            return names;
        }
        names.iter().map(|name| OperatorName::at(name.position())).collect()
    }

    /// Returns the nickname by which a person is known across clusters. Nodes choose their own, so one that is duplicated or looks like an
    /// operator number yields `None`.
    pub fn nickname(&self, position: usize) -> Option<&str> {
        let nickname = self.0.get(position)?.chosen_name()?;
        let lower = nickname.to_lowercase();
        let bearers =
            self.0.iter().filter_map(OperatorName::chosen_name).filter(|other| other.to_lowercase() == lower);

        (bearers.count() == 1 && !lower.starts_with("operator")).then_some(nickname)
    }

    pub fn position_of(&self, nickname: &str) -> Option<usize> {
        (0..self.0.len()).find(|position| self.nickname(*position) == Some(nickname))
    }

    /// Returns the operator's [`nickname`](Self::nickname), or else `operator 2`.
    pub fn person(&self, position: usize) -> String {
        self.nickname(position).map_or_else(|| OperatorName::at(position).to_string(), str::to_owned)
    }

    /// Shortens each full name in `text` to the form `anna (operator 2)`, for screens and alerts.
    pub fn nicknames_first(&self, text: &str) -> String {
        self.replace_names(text, nickname_first)
    }

    /// Shortens each name in `text`, full or with its nickname first, to the [`person`](Self::person), for screens that cover several
    /// clusters.
    pub fn by_person(&self, text: &str) -> String {
        let mut text = self.replace_names(text, |name| Some(self.person(name.position())));
        for name in &self.0 {
            if let Some(short) = nickname_first(name) {
                text = text.replace(&short, &self.person(name.position()));
            }
        }
        text
    }

    /// A node sends each text once, with full names. This replaces those exact names, and knows nothing of the words around them.
    fn replace_names(&self, text: &str, short: impl Fn(&OperatorName) -> Option<String>) -> String {
        let mut text = text.to_owned();
        for name in self.0.iter().filter(|name| **name != OperatorName::at(name.position())) {
            let Some(short) = short(name) else { continue };
            let full = name.to_string();

            // A sentence begins with a capital, unless it begins with a nickname.
            let is_number = short == OperatorName::at(name.position()).to_string();
            let opening = if is_number { capitalized(&short) } else { short.clone() };
            text = text.replace(&full, &short).replace(&capitalized(&full), &opening);
        }
        text
    }
}

fn nickname_first(name: &OperatorName) -> Option<String> {
    // "operator 1 (operator 2)" would read as operator 1.
    let nickname = name.chosen_name().filter(|nickname| !nickname.to_lowercase().contains("operator"))?;
    Some(format!("{nickname} ({})", OperatorName::at(name.position())))
}

fn capitalized(name: &str) -> String {
    name[..1].to_ascii_uppercase() + &name[1..]
}

#[cfg(test)]
mod tests {
    use super::*;

    fn roster(nicknames: &[&str]) -> Roster {
        let name = |(at, nickname): (usize, &&str)| {
            OperatorName::at(at).nickname(nickname).peer_name(&format!("key{at}"))
        };
        nicknames.iter().enumerate().map(name).collect()
    }

    #[test]
    fn peer_names_appear_only_beside_a_nickname() {
        let roster = roster(&["anna", "", "key2"]);
        let names = |positions: &[usize]| {
            Vec::from_iter(roster.names(positions.to_vec()).iter().map(ToString::to_string))
        };

        assert_eq!(names(&[0, 1]), ["operator 0 (anna, key0)", "operator 1 (key1)"]);
        assert_eq!(names(&[1, 2, 9]), ["operator 1", "operator 2", "operator 9"]);
    }

    #[test]
    fn a_nickname_comes_first_unless_it_imitates_a_number() {
        assert_eq!(
            roster(&["anna", "", "Operator 0"]).nicknames_first(
                "Operator 0 (anna, key0) is offline. Ask operator 0 (anna, key0), operator 1 (key1) or operator 2 (Operator 0, key2)."
            ),
            "anna (operator 0) is offline. Ask anna (operator 0), operator 1 (key1) or operator 2 (Operator 0, key2)."
        );
    }

    #[test]
    fn a_nickname_stands_for_its_operator_unless_another_could_be_meant() {
        let roster = roster(&["anna", "", "ben", "Ben", "operator 1"]);

        assert_eq!(
            [0, 1, 2, 4].map(|at| roster.person(at)),
            ["anna", "operator 1", "operator 2", "operator 4"]
        );
        assert_eq!(
            roster.by_person("Operator 0 (anna, key0) and Operator 1 (key1) fail. Ask operator 2 (ben, key2), not operator 10."),
            "anna and Operator 1 fail. Ask operator 2, not operator 10."
        );
        assert_eq!(
            roster.by_person("anna (operator 0) and ben (operator 2) fail."),
            "anna and operator 2 fail."
        );
    }
}
