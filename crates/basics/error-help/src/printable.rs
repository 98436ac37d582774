//! Makes text from a peer, a server or a file safe for a terminal and a log.

/// Returns `text` as one line, with control characters escaped. A line of more than `limit` characters is cut, and ends with `…`.
pub fn printable(text: &str, limit: usize) -> String {
    let mut characters = text.chars().flat_map(|character| {
        let escaped = character.is_control().then(|| character.escape_debug());
        let plain = escaped.is_none().then_some(character);
        escaped.into_iter().flatten().chain(plain)
    });

    let mut line: String = characters.by_ref().take(limit).collect();
    if characters.next().is_some() {
        line.pop();
        line.push('…');
    }
    line
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn control_characters_are_escaped_and_count_towards_the_limit() {
        assert_eq!(printable("v2 \"é\"\u{1b}[31m\n", 99), "v2 \"é\"\\u{1b}[31m\\n");
        assert_eq!(
            ["éé", "ééé", "éééé", "\n\n"].map(|text| printable(text, 3)),
            ["éé", "ééé", "éé…", "\\n…"]
        );
    }
}
