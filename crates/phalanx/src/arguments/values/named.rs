//! Parses the ways in which a person refers to an operator or a validator.

use std::str::FromStr;

use cluster::GroupKey;
use eth::{PublicKeyBytes, ValidatorIndex};
use staking::validator_status::Named;

use super::text::bare;

/// An operator given on the command line by number (`2`), by chosen nickname (`anna`), or by the peer name derived from the node's key
/// (`iron-horse`). The full form shown in messages, `operator 2 (anna, iron-horse)`, is accepted too.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Operator {
    Number(u8),
    /// The operator's nickname or its node's name, in lower case.
    Name(String),
}

impl FromStr for Operator {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Operator, &'static str> {
        // The comma between the two names may have cut the parentheses apart.
        let text =
            bare(text).split('(').next().unwrap_or_default().trim_end_matches(')').trim().to_lowercase();
        match after(&["operator", "node"], &text).parse() {
            Ok(number) => Ok(Operator::Number(number)),
            Err(_) if after(&["operator"], &text).contains(char::is_alphabetic) => Ok(Operator::Name(text)),
            Err(_) => Err("expected an operator number, nickname or peer name, as shown by `phalanx status`"),
        }
    }
}

/// Parses a validator's index or public key.
pub(crate) fn validator(text: &str) -> Result<Named, &'static str> {
    let text = bare(text).to_lowercase();
    let text = after(&["validator"], &text);
    let index = text.parse().map(Named::Index).ok();
    let key = || text.parse().map(|key| Named::Key(GroupKey(key))).ok();
    index.or_else(key).ok_or("expected a validator index, or a public key (0x and 96 hex digits)")
}

/// Parses a validator's public key, and rejects a validator index. It is for flags whose value is used without a beacon node, which would
/// be needed to resolve an index.
pub(crate) fn validator_key(text: &str) -> Result<PublicKeyBytes, &'static str> {
    match validator(text) {
        Ok(Named::Key(key)) => Ok(key.0),
        Ok(Named::Index(_)) => {
            Err("this flag takes a public key, not an index; `phalanx validators` shows both")
        }
        Err(_) => Err("expected a public key (0x and 96 hex digits)"),
    }
}

/// Parses a validator's index, for a flag such as `--validator-index` that takes only an index. A public key is rejected with an error that
/// says so.
pub(crate) fn validator_index(text: &str) -> Result<ValidatorIndex, &'static str> {
    match validator(text) {
        Ok(Named::Index(index)) => Ok(index),
        Ok(Named::Key(_)) => {
            Err("this flag takes an index, not a public key; `phalanx validators` shows both")
        }
        Err(_) => Err("expected a validator index (a whole number)"),
    }
}

/// A validator's index, or `None` for `all`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct IndexOrAll(pub(crate) Option<ValidatorIndex>);

impl FromStr for IndexOrAll {
    type Err = String;

    fn from_str(text: &str) -> Result<IndexOrAll, String> {
        if bare(text).eq_ignore_ascii_case("all") {
            return Ok(IndexOrAll(None));
        }
        let index = validator_index(text).map_err(|why| format!("{why}. Use `all` to select all of them"))?;
        Ok(IndexOrAll(Some(index)))
    }
}

/// Strips a label from the start of `text`: first one of `words`, then any `#`. Both parts are optional. For example, with the word
/// `operator`, both `operator #2` and `#2` become `2`.
///
/// Phalanx prints numbers with such labels, and users may paste a label along with the number.
fn after<'a>(words: &[&str], text: &'a str) -> &'a str {
    let rest = words.iter().find_map(|word| text.strip_prefix(word)).unwrap_or(text);
    rest.trim_start().trim_start_matches('#')
}
