//! Lays an error out as cargo does: one line for what has happened, and a line that begins with `help:` for each remedy.
//!
//! The crates write an error as one line, because it may also go into the log, an alert or a table. By convention the cause comes first,
//! and each remedy is a command that follows a full stop or a colon.

/// A remedy begins with one of these words.
const COMMANDS: &str = "add ask check choose compare copy correct delete get give go import install keep leave let make move name put \
                        raise read remove repeat restart restore run see set sign start stop try update use wait write";

/// A sentence that begins with one of these words is a remedy for a certain case.
const CONDITIONS: [&str; 2] = ["If", "To"];

/// The error with its remedies on lines of their own. Nothing within quotes is touched, since a user or a peer has chosen that text.
pub(crate) fn split_remedies(error: &str) -> String {
    let mut laid_out = String::new();
    let mut line_start = 0;
    let mut closing = None;
    let mut previous = ' ';
    for (at, character) in error.char_indices() {
        match (closing, character) {
            (Some(awaited), _) if character == awaited && previous != '\\' => closing = None,
            (None, '"' | '`') => closing = Some(character),
            (None, '(') => closing = Some(')'),
            (None, '.' | ':')
                if &error[..at] != "error" && begins_remedy(character, &error[at + 1..], line_start > 0) =>
            {
                laid_out.push_str(&error[line_start..at]);
                laid_out.push_str("\nhelp:");
                line_start = at + 1;
            }
            _ => {}
        }
        previous = character;
    }
    laid_out + &error[line_start..]
}

/// Whether a remedy follows this punctuation mark. Within a remedy, a further command is its next step, and stays on its line.
fn begins_remedy(mark: char, following: &str, is_in_remedy: bool) -> bool {
    let Some((word, after)) = following.strip_prefix(' ').and_then(|rest| rest.split_once(' ')) else {
        return false;
    };
    if mark == '.' && CONDITIONS.contains(&word) {
        return true;
    }
    // Many commands are also nouns, as in "name of" or "stop is".
    if ["of ", "is ", "has ", "was "].iter().any(|next| after.starts_with(next)) {
        return false;
    }
    let fits_mark = word.starts_with(char::is_uppercase) == (mark == '.');
    let is_command = COMMANDS.split(' ').any(|command| command.eq_ignore_ascii_case(word));
    !is_in_remedy && fits_mark && (is_command || word == "`phalanx")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_remedy_has_its_own_line() {
        for (error, expected) in [
            (
                "error: cannot read it: it is empty. Name another",
                "error: cannot read it: it is empty\nhelp: Name another",
            ),
            (
                "error: it is full: wait a day. Try again then",
                "error: it is full\nhelp: wait a day. Try again then",
            ),
            (
                "error: no node. To set one up, run it. If it ran, restore it",
                "error: no node\nhelp: To set one up, run it\nhelp: If it ran, restore it",
            ),
        ] {
            assert_eq!(split_remedies(error), expected);
        }
    }

    #[test]
    fn quoted_text_and_an_error_without_a_remedy_stay_on_one_line() {
        for error in [
            "error: name a file",
            r#"error: it says "x\". Run this now""#,
            "error: 500 (busy: try later on)",
            "error: é.",
            "error: cannot start: copy of the lock is cut",
        ] {
            assert_eq!(split_remedies(error), error);
        }
    }
}
