//! Recognises and reads the files that users supply. A file's format is guessed from characteristic keywords, which also works for a
//! damaged file.

use std::collections::BTreeMap;

use serde::de::IgnoredAny;
use serde_json::value::RawValue;

/// How many bytes at the start of a user's file are searched to guess its format. For example, the keyword `cluster_definition` suggests a
/// cluster lock.
const SEARCHED_BYTES: usize = 1 << 20;

/// How many layers of wrapping may surround a JSON document in a user's file. Nesting inside the document does not count.
///
/// A layer is a list (`[DOC]`), an object such as `{"data": DOC}`, or a JSON string that contains the document as escaped text.
const MAX_DEPTH: usize = 4;

/// A kind of file that users supply, such as a cluster lock. It is recognised by searching the file's content for characteristic strings,
/// such as JSON field names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Format {
    name: &'static str,
    /// Groups of keywords. A file has this format if it contains all keywords of any one group.
    words: &'static [&'static [&'static str]],
}

impl Format {
    pub const LOCK: Format =
        Format::new("a cluster lock", &[&["cluster_definition"], &["distributed_validators"]]);
    /// The format of a cluster definition file, which specifies a cluster's operators and settings before its keys are generated.
    pub const DEFINITION: Format =
        Format::new("a cluster definition", &[&["config_hash"], &["\"operators\"", "\"enr\""]]);
    /// An EIP-3076 interchange file, or a keymanager's response that contains such a file.
    pub const HISTORY: Format = Format::new(
        "a signing history (EIP-3076)",
        &[
            &["interchange_format_version"],
            &["signed_attestations"],
            &["signed_blocks"],
            &["slashing_protection"],
            &["slashingProtection"],
        ],
    );
    pub const PARTIAL_DEPOSITS: Format =
        Format::new("a `phalanx deposit sign` file", &[&["share_index", "deposits"]]);
    /// The partial signatures for a fee recipient change, written by `phalanx fee-recipient sign`.
    pub const PARTIAL_FEES: Format =
        Format::new("a `phalanx fee-recipient sign` file", &[&["share_index", "registrations"]]);
    pub const PARTIAL_EXIT: Format =
        Format::new("a `phalanx exit sign` file", &[&["public_key", "share_index"]]);
    pub const COMPLETE_EXIT: Format =
        Format::new("a fully signed exit", &[&["validator_index"], &["\"message\"", "\"epoch\""]]);
    /// The JSON output of a `phalanx validators` subcommand, which lists wallet transactions such as top-ups or withdrawals.
    pub const TRANSACTIONS: Format =
        Format::new("a `phalanx validators … --json` file", &[&["\"transactions\""]]);
    pub const DEPOSITS: Format = Format::new("a deposit data file", &[&["withdrawal_credentials"]]);

    /// All recognised file formats, in the order in which `Format::of` searches a file for their identifying keywords. A file of one format
    /// can contain the keywords of another, so the more specific format comes first.
    const ALL: [Format; 13] = [
        Format::new("a backup", &[&["age-encryption.org"]]),
        Format::new("a database, such as a slashing DB", &[&["SQLite format 3"]]),
        Format::new("a web page", &[&["<html"], &["<HTML"]]),
        Format::new("a keystore", &[&["\"kdf\"", "\"cipher\""]]),
        Format::LOCK,
        Format::DEFINITION,
        Format::HISTORY,
        Format::PARTIAL_DEPOSITS,
        Format::PARTIAL_FEES,
        Format::PARTIAL_EXIT,
        Format::TRANSACTIONS,
        Format::COMPLETE_EXIT,
        Format::DEPOSITS,
    ];

    const fn new(name: &'static str, words: &'static [&'static [&'static str]]) -> Format {
        Format { name, words }
    }

    pub fn of(file: &[u8]) -> Option<Format> {
        // Ignore bytes that can appear in the middle of a keyword. UTF-16 adds zero bytes, wrapping adds line breaks, and quoting adds
        // backslashes.
        const IGNORED_BYTES: &[u8] = b"\0\r\n\\";
        let head: Vec<u8> =
            file.iter().take(SEARCHED_BYTES).filter(|byte| !IGNORED_BYTES.contains(byte)).copied().collect();
        let text = String::from_utf8_lossy(&head);
        let has_all_words = |group: &&[&str]| group.iter().all(|word| text.contains(word));
        Format::ALL.into_iter().find(|format| format.words.iter().any(has_all_words))
    }

    /// Guesses the file's format. If it is a known format but not one of the `expected` formats, returns a message that names it.
    pub fn mistaken(file: &[u8], expected: &[Format]) -> Option<String> {
        let found = Format::of(file).filter(|found| !expected.contains(found))?;
        let names: Vec<&str> = expected.iter().map(|format| format.name).collect();
        Some(format!("it looks like {}, not {}", found.name, names.join(" or ")))
    }

    /// Parses a file that holds one or more documents of this format. The file may be a single document, a list, an API's response, a
    /// quoted string, or text that was pasted from a message.
    ///
    /// # Errors
    /// The call fails if even one document is damaged. The message says what the file seems to be and what is wrong with it.
    pub fn read<T>(self, file: &[u8], parse: impl Fn(&[u8]) -> Result<T, String>) -> Result<Vec<T>, String> {
        let single_document_error = match parse(file) {
            Ok(only) => return Ok(vec![only]),
            Err(error) => error,
        };
        let Some(documents) = self.documents(file) else {
            let problem = list_error(file).unwrap_or(single_document_error);
            return Err(self.describe_problem(file, &problem));
        };
        let mut parsed = Vec::new();
        for (document, number) in documents.iter().zip(1_usize..) {
            match parse(document.as_bytes()) {
                Ok(value) => parsed.push(value),
                Err(error) => {
                    let prefix = if documents.len() > 1 {
                        format!("entry {number} of {}: ", documents.len())
                    } else {
                        String::new()
                    };
                    return Err(prefix + &self.describe_problem(document.as_bytes(), &error));
                }
            }
        }
        Ok(parsed)
    }

    /// Extracts the JSON objects from `file`, the content of a user-supplied file. They may be in a list, in an API response, or surrounded
    /// by pasted text. Returns `None` if there is none, or if the file seems to be truncated or damaged.
    pub fn documents(self, file: &[u8]) -> Option<Vec<String>> {
        let mut found = Vec::new();
        self.extract_documents(&cluster::text::decode(file).ok()?, MAX_DEPTH, &mut found)?;
        if found.is_empty() { None } else { Some(found) }
    }

    /// Appends the JSON documents in `text` to `found`, skipping any prose around them. Returns `None` if a document seems to be damaged,
    /// or is nested more than `levels_left` levels deep.
    fn extract_documents(self, text: &str, levels_left: usize, found: &mut Vec<String>) -> Option<()> {
        // Undo what mail programs do: they wrap long lines, and put `>` before quoted lines.
        let mut text: String =
            text.lines().map(|line| line.trim_start_matches(['>', ' ', '\t']).trim_end()).collect();
        // Pasted text often lacks its closing braces, and some content may be missing too. In a signed document, an invalid signature
        // reveals such a loss. In an unsigned document, such as a signing history, nothing would reveal it. So restore the closing braces
        // only in a signed document.
        let is_signed =
            [Format::COMPLETE_EXIT, Format::PARTIAL_EXIT, Format::PARTIAL_DEPOSITS].contains(&self);
        if is_signed && text.ends_with(['"', ']', '}']) {
            let missing_braces = text.matches('{').count().saturating_sub(text.matches('}').count());
            text += &"}".repeat(missing_braces);
        }
        let mut rest = text.as_str();
        loop {
            let begin = find_json_start(rest);
            let prose = &rest[..begin.unwrap_or(rest.len())];
            // Fragments of JSON between the documents mean that a document has lost its beginning.
            if prose.contains('}') || prose.contains("\":") {
                return None;
            }
            let Some(begin) = begin else { return Some(()) };
            let mut values = serde_json::Deserializer::from_str(&rest[begin..]).into_iter::<&RawValue>();
            let json = values.next()?.ok()?;
            self.collect_from_value(json.get(), levels_left, found)?;
            rest = &rest[begin + values.byte_offset()..];
        }
    }

    /// Appends the text of each JSON object in `json` to `found`, without validating the object's fields. The objects may be nested in
    /// lists, in JSON strings, or in wrappers such as `{"data": …}`.
    ///
    /// Returns `None` in these cases:
    ///
    /// - The nesting is deeper than `levels_left`.
    /// - A number, a boolean or `null` appears in place of an object.
    /// - A string contains damaged JSON, or no object.
    fn collect_from_value(self, json: &str, levels_left: usize, found: &mut Vec<String>) -> Option<()> {
        if let Ok(items) = serde_json::from_str::<Vec<&RawValue>>(json) {
            return items.iter().try_for_each(|item| {
                self.collect_from_value(item.get(), levels_left.checked_sub(1)?, found)
            });
        }
        if let Ok(quoted) = serde_json::from_str::<String>(json) {
            let before = found.len();
            self.extract_documents(&quoted, levels_left.checked_sub(1)?, found)?;
            return if found.len() > before { Some(()) } else { None };
        }
        let fields: BTreeMap<String, &RawValue> = serde_json::from_str(json).ok()?;
        // Unwrap `data`, `exit` or `signed_exit_message`. An EIP-3076 signing history has its own `data` field, which is not a wrapper. So
        // when reading a history, unwrap `data` only if it is the sole field.
        let is_bare_history = self == Format::HISTORY && fields.len() != 1;
        let wrapped = if is_bare_history { None } else { fields.get("data") };
        match wrapped.or(fields.get("exit")).or(fields.get("signed_exit_message")) {
            Some(inner) => self.collect_from_value(inner.get(), levels_left.checked_sub(1)?, found)?,
            None => found.push(json.to_owned()),
        }
        Some(())
    }

    /// Turns an error of the JSON parser into a message for the user.
    fn describe_problem(self, file: &[u8], parser_error: &str) -> String {
        let syntax_error = serde_json::from_str::<IgnoredAny>(&cluster::text::decode_lossy(file)).err();

        if Format::of(file) == Some(self) {
            let is_truncated = syntax_error.is_some_and(|error| error.is_eof());
            let damage = if is_truncated { "it is truncated" } else { parser_error };
            return format!("it looks like {}, but {damage}. Get a complete copy of the file", self.name);
        }

        Format::mistaken(file, &[self]).unwrap_or_else(|| match syntax_error {
            // Which field some other JSON lacks is of no interest.
            None if file.contains(&b'{') => format!("it is not {}", self.name),
            _ => format!("it is not {}: {parser_error}", self.name),
        })
    }
}

/// Returns an error message if `file` looks like a JSON list, and `None` otherwise. Call this after failing to extract any JSON object from
/// `file`, the content of a user-supplied file.
fn list_error(file: &[u8]) -> Option<String> {
    let begins_like_list = file.trim_ascii_start().starts_with(b"[");
    match cluster::text::from_json::<Vec<IgnoredAny>>(file) {
        Ok(_) => Some("the list is empty or contains an entry that is not a JSON object".to_owned()),
        Err(error) if begins_like_list => Some(error.to_string()),
        Err(_) => None,
    }
}

/// Returns the offset at which the first JSON object or list begins in `text`. A document may be encoded as a JSON string, so if a double
/// quote precedes the opening bracket, returns the offset of that quote.
fn find_json_start(text: &str) -> Option<usize> {
    // An object, a list of objects, a list of strings, a quoted object, and a quoted list.
    const STARTS: [&str; 5] = ["{", "[{", "[\"", "\"{", "\"["];
    for (offset, _) in text.match_indices(['{', '[', '"']) {
        let first_characters: String =
            text[offset..].chars().filter(|letter| *letter != ' ').take(2).collect();
        if STARTS.iter().any(|start| first_characters.starts_with(start)) {
            return Some(offset);
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use eth::SignedVoluntaryExit;
    use slashing::Interchange;

    use super::*;

    fn exit(index: u8) -> String {
        format!(
            r#"{{"message": {{"epoch": "3", "validator_index": "{index}"}}, "signature": "0x{}"}}"#,
            "a9".repeat(96)
        )
    }

    fn history() -> String {
        let validator = format!(
            r#"{{"pubkey":"0x{}","signed_blocks":[{{"slot":"12"}}],"signed_attestations":[]}}"#,
            "ab".repeat(48)
        );
        let metadata = format!(
            r#"{{"interchange_format_version":"5","genesis_validators_root":"0x{}"}}"#,
            "cd".repeat(32)
        );
        format!(r#"{{"metadata":{metadata},"data":[{validator},{validator}]}}"#)
    }

    fn exits(text: &str) -> Result<Vec<u64>, String> {
        let parse = |json: &[u8]| {
            cluster::text::from_json::<SignedVoluntaryExit>(json).map_err(|why| why.to_string())
        };
        Ok(Format::COMPLETE_EXIT
            .read(text.as_bytes(), parse)?
            .iter()
            .map(|exit| exit.message.validator_index.0)
            .collect())
    }

    fn histories(text: &str) -> Result<Vec<Interchange>, String> {
        Format::HISTORY.read(text.as_bytes(), |json| Interchange::parse(json).map_err(|why| why.to_string()))
    }

    /// The ways in which one document comes, and those for two.
    fn wrapped(one: &str, other: &str) -> ([String; 6], [String; 4]) {
        let broken: Vec<String> =
            one.as_bytes().chunks(37).map(|line| format!("> {}", String::from_utf8_lossy(line))).collect();
        let alone = [
            one.to_owned(),
            format!("[{one}]"),
            format!(r#"{{"data": {one}}}"#),
            serde_json::Value::from(one).to_string(),
            format!("[12:01] Here it is:\n```json\n{one}\n```\nGood luck"),
            broken.join("\r\n"),
        ];
        let list = format!("[\n  {one},\n  {other}\n]");
        (
            alone,
            [format!("{one}\n{other}\n"), format!("{one},{other}"), format!(r#"{{"data":{list}}}"#), list],
        )
    }

    #[test]
    fn documents_are_found_in_lists_envelopes_and_messages() {
        let (alone, both) = wrapped(&exit(8), &exit(9));
        alone.iter().for_each(|text| assert_eq!(exits(text), Ok(vec![8]), "{text}"));
        both.iter().for_each(|text| assert_eq!(exits(text), Ok(vec![8, 9]), "{text}"));
        assert_eq!(exits(&format!(r#"{{"exit": {}, "fork_version": "0x03000000"}}"#, exit(8))), Ok(vec![8]));
        let (plain, (alone, both)) = (histories(&history()).expect("valid"), wrapped(&history(), &history()));
        alone.iter().for_each(|text| assert_eq!(histories(text).as_ref(), Ok(&plain), "{text}"));
        both.iter().for_each(|text| assert_eq!(histories(text), Ok([&plain[..], &plain].concat()), "{text}"));
    }

    #[test]
    fn no_cut_of_a_history_or_of_a_list_is_taken() {
        let list = format!("[{0},{0}]", history());
        for text in [history(), list.clone(), serde_json::Value::from(history()).to_string()] {
            assert!((0..text.len()).all(|end| histories(&text[..end]).is_err()), "{text}");
        }
        assert!((2..list.len() / 2 - 1).all(|begin| histories(&list[begin..]).is_err()));
        let doubled = history().replacen('{', &format!(r#"{{"slashing_protection":{},"#, history()), 1);
        assert!(histories(&doubled).is_err_and(|why| why.contains("nested inside another")));
        let list = format!("[{},{}]", exit(8), exit(9));
        assert!((0..list.len()).all(|end| exits(&list[..end]).is_err()));
        for empty in [
            "[]",
            "{\"data\":[]}",
            "[\"\"]",
            "nothing",
            &"[".repeat(100_000),
            &format!("[{},\"lost\"]", history()),
        ] {
            assert!(histories(empty).is_err(), "{empty}");
        }
    }

    #[test]
    fn a_message_says_what_the_file_is_and_what_is_wrong() {
        let whole = exit(8);
        assert_eq!(exits(&whole[..whole.len() - 1]), Ok(vec![8]), "only a brace is lost");
        let short = whole.replace(&"a9".repeat(96), "a9");
        for (text, words) in [
            (&whole[..whole.len() - 9], "it looks like a fully signed exit, but it is truncated"),
            (&format!("[{whole},"), "but it is truncated"),
            (&format!("[{whole},null]"), "an entry that is not a JSON object"),
            (&short, "but its signature is invalid: "),
            (
                &format!("[{whole},{short}]"),
                "entry 2 of 2: it looks like a fully signed exit, but its signature",
            ),
            (&history(), "it looks like a signing history (EIP-3076), not a fully signed exit"),
            ("<!DOCTYPE html><html>", "it looks like a web page"),
            ("{\"a\": 1}", "it is not a fully signed exit"),
        ] {
            let why = exits(text).expect_err(text);
            assert!(why.contains(words) && !why.contains("missing field"), "{why}");
        }
    }
}
