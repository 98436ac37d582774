//! The files that users bring. Each is first recognised by its words, which works for a damaged one too, and then read.

use std::collections::BTreeMap;

use serde::de::IgnoredAny;
use serde_json::value::RawValue;

/// How much of a file's beginning is searched for the words of a format.
const SEARCHED_BYTES: usize = 1 << 20;

/// The most lists, envelopes and quotes around a document.
const MAX_DEPTH: usize = 4;

/// What a file is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Format {
    name: &'static str,
    /// The format has all words of one of these groups.
    words: &'static [&'static [&'static str]],
}

impl Format {
    /// A cluster lock.
    pub const LOCK: Format =
        Format::new("a cluster lock", &[&["cluster_definition"], &["distributed_validators"]]);
    /// A cluster definition.
    pub const DEFINITION: Format =
        Format::new("a cluster definition", &[&["config_hash"], &["\"operators\"", "\"enr\""]]);
    /// An interchange file, or a keymanager's answer with one.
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
    /// What `phalanx deposit sign` writes.
    pub const PARTIAL_DEPOSITS: Format =
        Format::new("a file of `phalanx deposit sign`", &[&["share_index", "deposits"]]);
    /// What `phalanx fee-recipient sign` writes.
    pub const PARTIAL_FEES: Format =
        Format::new("a file of `phalanx fee-recipient sign`", &[&["share_index", "registrations"]]);
    /// What `phalanx exit sign` writes.
    pub const PARTIAL_EXIT: Format =
        Format::new("a file of `phalanx exit sign`", &[&["public_key", "share_index"]]);
    /// A signed voluntary exit of the Beacon API.
    pub const COMPLETE_EXIT: Format =
        Format::new("a complete exit", &[&["validator_index"], &["\"message\"", "\"epoch\""]]);
    /// What `phalanx validators` prints for a wallet.
    pub const TRANSACTIONS: Format =
        Format::new("a file of `phalanx validators … --json`", &[&["\"transactions\""]]);
    /// The launchpad's file.
    pub const DEPOSITS: Format = Format::new("a file of complete deposits", &[&["withdrawal_credentials"]]);

    /// A format comes before those whose words it has too.
    const ALL: [Format; 13] = [
        Format::new("a backup", &[&["age-encryption.org"]]),
        Format::new("a database, such as a slashing ledger", &[&["SQLite format 3"]]),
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

    /// What the file seems to be.
    pub fn of(file: &[u8]) -> Option<Format> {
        // Without its zeros, UTF-16 has the same words.
        let begin: Vec<u8> =
            file.iter().take(SEARCHED_BYTES).filter(|byte| !b"\0\r\n\\".contains(byte)).copied().collect();
        let text = String::from_utf8_lossy(&begin);
        Format::ALL
            .into_iter()
            .find(|format| format.words.iter().any(|group| group.iter().all(|word| text.contains(word))))
    }

    /// Says what the file is, if that is none of these formats.
    pub fn mistaken(file: &[u8], expected: &[Format]) -> Option<String> {
        let found = Format::of(file).filter(|found| !expected.contains(found))?;
        let names: Vec<&str> = expected.iter().map(|format| format.name).collect();
        Some(format!("it seems to be {}, and not {}", found.name, names.join(" or ")))
    }

    /// Reads one document of this format with `parse`, or several: from a list, an answer of an API, quotes, or a pasted message.
    ///
    /// # Errors
    /// What the file seems to be, and what is wrong with it. No document is taken if one is damaged.
    pub fn read<T>(self, file: &[u8], parse: impl Fn(&[u8]) -> Result<T, String>) -> Result<Vec<T>, String> {
        let problem = match parse(file) {
            Ok(only) => return Ok(vec![only]),
            Err(problem) => problem,
        };
        let Some(documents) = self.documents(file) else {
            // What `parse` says about a list is only that it has expected a single document.
            let problem = match cluster::text::from_json::<Vec<IgnoredAny>>(file) {
                Ok(_) => "its list is empty, or has an entry that is no document".to_owned(),
                Err(why) if file.trim_ascii_start().starts_with(b"[") => why.to_string(),
                Err(_) => problem,
            };
            return Err(self.fault(file, &problem));
        };
        let read = |(document, number): (&String, usize)| {
            let entry = if documents.len() > 1 {
                format!("entry {number} of {}: ", documents.len())
            } else {
                String::new()
            };
            parse(document.as_bytes()).map_err(|problem| entry + &self.fault(document.as_bytes(), &problem))
        };
        documents.iter().zip(1..).map(read).collect()
    }

    /// The documents in the file. `None` if it has none, or if a part of it may be lost.
    pub fn documents(self, file: &[u8]) -> Option<Vec<String>> {
        let mut found = Vec::new();
        self.split(&cluster::text::decode(file).ok()?, MAX_DEPTH, &mut found)?;
        if found.is_empty() { None } else { Some(found) }
    }

    fn split(self, text: &str, depth: usize, found: &mut Vec<String>) -> Option<()> {
        // Mail programs break long lines, and mark those that they quote.
        let mut text: String =
            text.lines().map(|line| line.trim_start_matches(['>', ' ', '\t']).trim_end()).collect();
        // A signature shows whether the rest is whole. Nothing shows what a history has lost, or a list that is not closed.
        if [Format::COMPLETE_EXIT, Format::PARTIAL_EXIT, Format::PARTIAL_DEPOSITS].contains(&self)
            && text.ends_with(['"', ']', '}'])
        {
            text += &"}".repeat(text.matches('{').count().saturating_sub(text.matches('}').count()));
        }
        let mut rest = text.as_str();
        loop {
            let begins = |at: &usize| {
                ["{", "[{", "[\"", "\"{", "\"["].iter().any(|begin| {
                    rest[*at..].chars().filter(|letter| *letter != ' ').take(begin.len()).eq(begin.chars())
                })
            };
            let begin = rest.match_indices(['{', '[', '"']).map(|(at, _)| at).find(begins);
            let words = &rest[..begin.unwrap_or(rest.len())];
            if words.contains('}') || words.contains("\":") {
                return None;
            }
            let Some(begin) = begin else { return Some(()) };
            let mut values = serde_json::Deserializer::from_str(&rest[begin..]).into_iter::<&RawValue>();
            self.unwrap(values.next()?.ok()?.get(), depth, found)?;
            rest = &rest[begin + values.byte_offset()..];
        }
    }

    fn unwrap(self, json: &str, depth: usize, found: &mut Vec<String>) -> Option<()> {
        if let Ok(items) = serde_json::from_str::<Vec<&RawValue>>(json) {
            return items.iter().try_for_each(|item| self.unwrap(item.get(), depth.checked_sub(1)?, found));
        }
        if let Ok(quoted) = serde_json::from_str::<String>(json) {
            let before = found.len();
            return self.split(&quoted, depth.checked_sub(1)?, found).filter(|()| found.len() > before);
        }
        let fields: BTreeMap<String, &RawValue> = serde_json::from_str(json).ok()?;
        // The Beacon API answers with `data`, which a history has as one of its own fields.
        let is_own_field = self == Format::HISTORY && fields.len() != 1;
        let data = if is_own_field { None } else { fields.get("data") };
        match data.or(fields.get("exit")).or(fields.get("signed_exit_message")) {
            Some(inner) => self.unwrap(inner.get(), depth.checked_sub(1)?, found)?,
            None => found.push(json.to_owned()),
        }
        Some(())
    }

    /// Puts a problem of the JSON parser into words.
    fn fault(self, file: &[u8], problem: &str) -> String {
        if Format::of(file) != Some(self) {
            // A field that is missing tells nothing about a file of an unknown format.
            let why = if problem.contains("missing field") { String::new() } else { format!(": {problem}") };
            return Format::mistaken(file, &[self])
                .unwrap_or_else(|| format!("it is not {}{why}", self.name));
        }
        let (what, place) = problem.rsplit_once(" at line ").unwrap_or((problem, ""));
        let what = match field_at(file, place) {
            _ if what.contains("EOF while parsing") => "its end is cut off".to_owned(),
            Some(field) => format!("its {field} is damaged: {what}"),
            None => problem.to_owned(),
        };
        format!("it seems to be {}, but {what}. Get the whole file again", self.name)
    }
}

/// The name of the field whose quoted value ends at `LINE column COLUMN`.
fn field_at(file: &[u8], place: &str) -> Option<String> {
    let (line, column) = place.split_once(" column ")?;
    let text = cluster::text::decode(file).ok()?;
    let before =
        text.lines().nth(line.parse::<usize>().ok()?.checked_sub(1)?)?.get(..column.parse().ok()?)?;
    let ["", _value, colon, name, _] = before.rsplitn(5, '"').collect::<Vec<_>>()[..] else { return None };
    let is_name =
        name.len() <= 32 && name.bytes().all(|letter| letter.is_ascii_lowercase() || letter == b'_');
    if is_name && colon.trim() == ":" { Some(name.to_owned()) } else { None }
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
        assert!(histories(&doubled).is_err_and(|why| why.contains("another one inside")));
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
            (&whole[..whole.len() - 9], "it seems to be a complete exit, but its end is cut off"),
            (&format!("[{whole},"), "but its end is cut off"),
            (&format!("[{whole},null]"), "an entry that is no document"),
            (&short, "but its signature is damaged: "),
            (
                &format!("[{whole},{short}]"),
                "entry 2 of 2: it seems to be a complete exit, but its signature",
            ),
            (&history(), "it seems to be a signing history (EIP-3076), and not a complete exit"),
            ("<!DOCTYPE html><html>", "it seems to be a web page"),
            ("{\"a\": 1}", "it is not a complete exit"),
        ] {
            let why = exits(text).expect_err(text);
            assert!(why.contains(words) && !why.contains("missing field"), "{why}");
        }
    }
}
