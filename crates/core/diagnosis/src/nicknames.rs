//! Adds nicknames to text that refers to operators by number, such as "operator 2". Operator numbers start at 0, so a number alone is
//! easily taken for the wrong person. Only a running node knows the nicknames.

use crate::words::{capitalized, listed};

/// Phrases that introduce an operator's future index in the description of a cluster change, as in "joins as operator 4". That index does
/// not refer to a current operator, so no nickname is added to it.
const BEFORE_A_FUTURE_NUMBER: [&str; 2] = ["becomes ", "joins as "];

/// Adds nicknames to the operators that `text` refers to by index. For example, `operator 2` becomes `operator 2 (anna, iron-horse)`.
///
/// `names[i]` is the full name of operator `i` in that form, with the operator's nickname and then the node's generated name.
pub fn with_nicknames(text: &str, names: &[String]) -> String {
    let mut named = String::new();
    let mut rest = text;
    // The first letter may be a capital, and stays as it is.
    while let Some((before, after)) = rest.split_once("perator") {
        named.push_str(before);
        let earlier = before.trim_end_matches(['o', 'O']);
        let is_future = BEFORE_A_FUTURE_NUMBER.iter().any(|words| earlier.ends_with(words));
        let is_in_command = earlier.ends_with('-');
        match full_names(after, names) {
            Some((full, after_numbers)) if !is_future && !is_in_command => {
                named.extend(full.chars().skip(1));
                rest = after_numbers;
            }
            _ => {
                named.push_str("perator");
                rest = after;
            }
        }
    }
    named + rest
}

/// Shortens the operator names in `text` for a screen or an alert: `operator 2 (anna, iron-horse)` becomes `anna (operator 2)`. `names`
/// lists the operators' names in the longer form.
///
/// The number stays, because anyone can pick any nickname.
pub fn nicknames_first(text: &str, names: &[String]) -> String {
    let mut text = text.to_owned();
    for name in names {
        let Some((operator, nickname, Some(_))) = parts(name) else { continue };

        // "operator 1 (operator 2)" would read as operator 1.
        if !nickname.to_lowercase().contains("operator") {
            let short = format!("{nickname} ({operator})");
            text = text.replace(name, &short).replace(&capitalized(name), &short);
        }
    }
    text
}

/// Extracts the nickname from a full name: `operator 2 (anna, iron-horse)` gives `anna`. Without a nickname, returns the node's generated
/// name (`iron-horse`). Returns `None` if `name` is not in this form.
///
/// Anyone can pick any nickname, so use this only where the operator's number is shown too, such as in a table.
pub fn short_name(name: &str) -> Option<&str> {
    parts(name).map(|(_, first, _)| first)
}

/// Splits `operator 2 (anna, iron-horse)` into `operator 2`, the nickname and the node's generated name. Without a nickname, the generated
/// name comes second and the third part is `None`.
///
/// This relies on nicknames containing no comma and no parenthesis.
fn parts(name: &str) -> Option<(&str, &str, Option<&str>)> {
    let (operator, names) = name.strip_suffix(')')?.split_once(" (")?;
    Some(match names.split_once(", ") {
        Some((nickname, generated)) => (operator, nickname, Some(generated)),
        None => (operator, names, None),
    })
}

/// Expands a reference such as "operator 2 (iron-horse)" or "operators 1, 2 and 3" to full names with nicknames. `text` starts right after
/// the letters "operator". Returns the full names and the rest of `text`, or `None` if none of those operators has a nickname.
fn full_names<'a>(text: &'a str, names: &[String]) -> Option<(String, &'a str)> {
    let (first, mut rest) = number(text.strip_prefix("s ").or(text.strip_prefix(' '))?)?;
    let mut found = vec![names.get(first)?];
    if text.starts_with('s') {
        while let Some((next, after)) =
            rest.strip_prefix(", ").or(rest.strip_prefix(" and ")).and_then(number)
        {
            found.push(names.get(next)?);
            rest = after;
        }
    } else if let Some((inside, after)) = rest.strip_prefix(" (").and_then(|rest| rest.split_once(')'))
        && found[0].ends_with(&format!("{inside})"))
    {
        rest = after;
    }
    if !found.iter().any(|name| name.contains(", ")) {
        return None;
    }
    Some((listed(found.into_iter().cloned()), rest))
}

fn number(text: &str) -> Option<(usize, &str)> {
    let (digits, rest) = text.split_at(text.bytes().take_while(u8::is_ascii_digit).count());
    Some((digits.parse().ok()?, rest))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_nickname_comes_first_unless_it_imitates_a_number() {
        let names =
            ["operator 0 (anna, a)", "operator 1 (b)", "operator 2 (Operator 0, c)"].map(String::from);
        assert_eq!(
            nicknames_first(&format!("Operator 0 (anna, a) is offline. Ask {}.", names.join(" or ")), &names),
            "anna (operator 0) is offline. Ask anna (operator 0) or operator 1 (b) or operator 2 (Operator 0, c)."
        );
        assert_eq!(names.each_ref().map(|name| short_name(name)), ["anna", "b", "Operator 0"].map(Some));
    }

    #[test]
    fn each_present_operator_gets_its_nickname_once() {
        let names = ["operator 0 (anna, red-fox)", "operator 1 (old-oak)", "operator 2 (operator 0, elk)"]
            .map(String::from);
        for (text, expected) in [
            ("Operator 0 leaves", "Operator 0 (anna, red-fox) leaves"),
            ("operator 0 (red-fox) leaves", "operator 0 (anna, red-fox) leaves"),
            ("of operator 0 (new key shares)", "of operator 0 (anna, red-fox) (new key shares)"),
            ("operators 0 and 1, and you", "operator 0 (anna, red-fox) and operator 1 (old-oak), and you"),
            ("operator 2 becomes operator 0", "operator 2 (operator 0, elk) becomes operator 0"),
        ] {
            assert_eq!(with_nicknames(text, &names), expected);
            assert_eq!(with_nicknames(expected, &names), expected);
        }
        for text in [
            "a newcomer joins as operator 0",
            "operator 1",
            "operator 10",
            "3 of the 4 operators",
            "remove-operator 0",
        ] {
            assert_eq!(with_nicknames(text, &names), text);
        }
    }
}
