//! What surrounds a value that was pasted, or passed on by a program that is no shell.

use std::str::FromStr;

/// Removes surrounding spaces, and quotes that no shell has removed.
pub(crate) fn unquoted(text: &str) -> &str {
    let text = text.trim();
    let between = |quote: char| {
        let inner = text.strip_prefix(quote)?.strip_suffix(quote)?;
        // Other quotes belong to the items of a list.
        if inner.contains(quote) { None } else { Some(inner) }
    };
    between('"').or_else(|| between('\'')).unwrap_or(text)
}

/// An item of a list without surrounding spaces and quotes.
pub(crate) fn bare(text: &str) -> &str {
    unquoted(text).trim()
}

/// Parses one item of a list.
pub(crate) fn item<T: FromStr>(text: &str) -> Result<T, T::Err> {
    bare(text).parse()
}
