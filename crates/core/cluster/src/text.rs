//! Decodes text files written by people with any editor, shell or system.
//!
//! Every reader of a file calls [`decode`], or [`from_json`] for JSON, which handle byte order marks and UTF-16. Plain
//! UTF-8 is checked once and not copied. The caller opens the file and limits its size.
//!
//! ```
//! let saved_by_notepad = b"\xef\xbb\xbf[1, 2]";
//! assert_eq!(cluster::text::decode(saved_by_notepad).as_deref(), Ok("[1, 2]"));
//! assert_eq!(cluster::text::from_json(saved_by_notepad), Ok(vec![1, 2]));
//! ```

use std::borrow::Cow;

use encoding_rs::UTF_8;
use error_help::{Explain, Explanation};
use serde::de::DeserializeOwned;
use serde_path_to_error::Segment;
use zeroize::Zeroizing;

/// The maximum number of characters of untrusted text that a message quotes.
const SHOWN: usize = 200;

/// The error for a file whose text encoding is unknown.
///
/// Phalanx never guesses the encoding. The file might contain a password, and a wrong guess would silently change its characters.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}", self.explain())]
pub enum NotText {
    /// Neither UTF-8 nor marked as UTF-16, for example a Windows code page.
    Encoding {
        /// The first line that is not valid UTF-8, counting from 1.
        line: usize,
    },
    /// Marked as UTF-16, but not valid UTF-16.
    Utf16,
    /// Probably UTF-16, but without a byte order mark.
    Unmarked,
}

impl Explain for NotText {
    fn explain(&self) -> Explanation {
        match self {
            NotText::Encoding { line } => Explanation::new(format!(
                "line {line} is not valid UTF-8, and the file is not marked as UTF-16"
            ))
            .help("save the file as UTF-8"),
            NotText::Utf16 => Explanation::new("the file is marked as UTF-16 but is not valid UTF-16")
                .help("copy the file again, or save it as UTF-8"),
            NotText::Unmarked => Explanation::new("the file looks like UTF-16 without a byte order mark")
                .help("save the file as UTF-8"),
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NotJson {
    /// The file is not valid text in a supported encoding: UTF-8, or UTF-16 with a byte order mark.
    #[error(transparent)]
    Text(#[from] NotText),
    /// The file is text, but is not valid JSON or does not have the expected structure. Holds the JSON error and its position. The message
    /// never quotes the file, because an operator may have passed the password file by mistake.
    #[error("{0}")]
    Shape(String),
}

/// Decodes a file: UTF-8 with or without a byte order mark, or UTF-16 with one, as PowerShell writes it. Drops the mark
/// and keeps everything else, line ends and spaces too.
///
/// Safe for secrets: the text is borrowed, or owned in memory that has not been moved, so the caller can wipe it.
///
/// # Errors
/// The bytes are of another encoding, or damaged.
pub fn decode(bytes: &[u8]) -> Result<Cow<'_, str>, NotText> {
    let (text, encoding, has_errors) = UTF_8.decode(bytes);
    if !has_errors {
        return Ok(text);
    }

    let text = Zeroizing::new(text.into_owned());
    if encoding != UTF_8 {
        return Err(NotText::Utf16);
    }
    let line = text.lines().take_while(|line| !line.contains(char::REPLACEMENT_CHARACTER)).count() + 1;
    Err(NotText::Encoding { line })
}

/// Like [`decode`], for ASCII content such as an invitation, beside which a greeting may have any encoding.
pub fn decode_lossy(bytes: &[u8]) -> Cow<'_, str> {
    UTF_8.decode(bytes).0
}

/// Converts a file's bytes to text with [`decode`], and parses that text as JSON.
///
/// # Errors
/// The file is not text, is not JSON, or does not match the structure of `T`.
pub fn from_json<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, NotJson> {
    let text = decode(bytes)?;
    serde_json::from_str(&text).map_err(|problem| match text.as_bytes() {
        [] => NotJson::Shape("it is empty".to_owned()),
        [0, _, ..] | [_, 0, ..] => NotText::Unmarked.into(),
        _ => {
            let cause = shown(&without_value(&problem.to_string()));
            match invalid_field::<T>(&text).filter(|_| problem.is_data()) {
                Some(field) => NotJson::Shape(format!("its {field} is invalid: {cause}")),
                None => NotJson::Shape(cause),
            }
        }
    })
}

/// Returns the field whose value does not parse. Tracking the path is slow, so only a file that has failed is parsed this way.
fn invalid_field<T: DeserializeOwned>(text: &str) -> Option<String> {
    let error =
        serde_path_to_error::deserialize::<_, T>(&mut serde_json::Deserializer::from_str(text)).err()?;
    let Segment::Map { key } = error.path().iter().next_back()? else { return None };

    // A map's key comes from the file, and goes into a message.
    let is_name = key.len() <= 32 && key.bytes().all(|letter| letter.is_ascii_lowercase() || letter == b'_');
    is_name.then(|| key.clone())
}

/// Sanitises untrusted text for use in a message: one line of at most 200 characters, without control characters.
pub fn shown(text: &str) -> String {
    error_help::printable(text, SHOWN)
}

/// Strips the quoted file content from a serde error such as `invalid type: string "…", expected u64 at line 1 column 9`.
fn without_value(message: &str) -> Cow<'_, str> {
    const BEGINS: &str = "string \"";
    const ENDS: &str = "\", expected ";
    match (message.find(BEGINS), message.rfind(ENDS)) {
        (Some(begin), Some(end)) if begin < end => {
            let kind = &message[..begin + BEGINS.len() - 2];
            let expected = &message[end + 1..];
            format!("{kind}{expected}").into()
        }
        _ => message.into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn utf16_of(text: &str, mark: &[u8], bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
        mark.iter().copied().chain(text.encode_utf16().flat_map(bytes)).collect()
    }

    #[test]
    fn text_is_read_however_it_was_saved() {
        let text = " Pässwört 🔑 \r\n";
        for saved in [
            text.as_bytes().to_vec(),
            [b"\xef\xbb\xbf", text.as_bytes()].concat(),
            utf16_of(text, b"\xff\xfe", u16::to_le_bytes),
            utf16_of(text, b"\xfe\xff", u16::to_be_bytes),
        ] {
            assert_eq!(decode(&saved).as_deref(), Ok(text), "{saved:?}");
        }
        assert!(matches!(decode(text.as_bytes()), Ok(Cow::Borrowed(_))), "plain text is not copied");
    }

    #[test]
    fn other_bytes_are_not_guessed_at() {
        assert_eq!(decode(b"one\ntwo\nP\xe4sswort"), Err(NotText::Encoding { line: 3 }));
        assert_eq!(decode(b"\xff\xfea\0b"), Err(NotText::Utf16), "half a unit");
        assert_eq!(decode(b"\xff\xfe\x00\xd8a\0"), Err(NotText::Utf16), "half a pair");
    }

    #[test]
    fn a_greeting_in_a_code_page_does_not_hide_what_follows() {
        assert_eq!(decode_lossy(b"Gr\xfc\xdfe\nphx1"), "Gr\u{fffd}\u{fffd}e\nphx1");
        assert_eq!(decode_lossy(b"\xff\xfea\0b\0"), "ab");
    }

    #[test]
    fn a_json_fault_names_a_field_but_no_other_key() {
        let fault = |json: &str| {
            from_json::<std::collections::BTreeMap<String, u8>>(json.as_bytes())
                .expect_err("it is wrong")
                .to_string()
        };
        assert!(
            fault(r#"{"slot": 1, "epoch": "x"}"#).starts_with("its epoch is invalid: invalid type: string, ")
        );
        assert!(fault(r#"{"Hunter2": "x"}"#).starts_with("invalid type: string, "));
    }

    #[test]
    fn a_json_fault_names_the_place_and_never_the_text() {
        let fault = |json: &[u8]| from_json::<Vec<u8>>(json).expect_err("it is wrong").to_string();
        assert_eq!(fault(b""), "it is empty");
        assert!(fault(b"[\x001\0]\0").contains("UTF-16 without a byte order mark"));
        assert_eq!(fault(b"[1,\n2"), "EOF while parsing a list at line 2 column 1");
        for secret in ["hunter2", "a\\\", expected b", "string \\\"x"] {
            let fault = fault(format!("[1, \"{secret}\"]").as_bytes());
            assert!(fault.starts_with("invalid type: string, expected u8 at line 1"), "{fault}");
        }
    }
}
