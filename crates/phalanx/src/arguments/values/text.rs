//! Strips spaces and quotes from values that were pasted, or passed by a program other than a shell.

use std::str::FromStr;

/// Removes surrounding spaces, and quotes that were not stripped by a shell.
pub(crate) fn unquoted(text: &str) -> &str {
    let text = text.trim();
    let between = |quote: char| {
        let inner = text.strip_prefix(quote)?.strip_suffix(quote)?;
        // Other quotes belong to the items of a list.
        if inner.contains(quote) { None } else { Some(inner) }
    };
    between('"').or_else(|| between('\'')).unwrap_or(text)
}

/// Removes the spaces and quotes around a list item.
pub(crate) fn bare(text: &str) -> &str {
    unquoted(text).trim()
}

/// Parses one item of a list.
pub(crate) fn item<T: FromStr>(text: &str) -> Result<T, T::Err> {
    bare(text).parse()
}
