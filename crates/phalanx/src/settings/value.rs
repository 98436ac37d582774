//! Normalises setting values (quotes, list separators, paths), and warns about values that are valid but probably a mistake.

use std::any::TypeId;
use std::ffi::OsStr;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::{Arg, ArgAction, ArgMatches, Command};
use error_help::Explanation;
use net::RelaySource;
use store::names;
use telemetry::alerts::Receiver;
use url::Url;

use super::mistakes::CLIENT_CA_FILE;
use super::{Origin, Setting, Settings, in_short};
use crate::arguments::Secret;
use crate::arguments::values::{
    GAS_LIMITS, Gas, Gwei, PathToWrite, WholeEth, bare, builder_address_mistake, path, with_scheme,
};
use crate::errors::wrong_usage;

/// Charon also takes WebSocket and IPC addresses here, and most commands never contact the execution client. So an invalid URL only causes
/// a warning.
const EXECUTION_NODE: &str = "execution-client-rpc-endpoint";

/// Flags whose command-line value is used verbatim, even if it is empty.
const TEXTS: [&str; 6] = ["graffiti", "nickname", "name", "network", "accept-terms", CLIENTS];

/// The name of the flag that lists the clients behind each beacon node. Its items are matched to beacon nodes by position, so empty items
/// are significant.
const CLIENTS: &str = "beacon-node-clients";

/// Sanity ranges for some numeric flags. Each tuple holds the flag's name, its plausible range, and a hint to show for a non-zero value
/// outside that range. Such a value is most likely in the wrong unit. Durations are in milliseconds.
const USUAL: [(&str, RangeInclusive<u64>, &str); 7] = [
    ("builder-min-bid", 1_000..=10_000_000_000, "the unit is Gwei (0.01 ETH is 10000000)"),
    (
        "builder-boost-factor",
        10..=u64::MAX,
        "the unit is percent (100 weighs builder and local blocks equally)",
    ),
    ("beacon-node-timeout", 100..=300_000, "a typical value is a few seconds, such as 2s"),
    ("beacon-node-submit-timeout", 100..=300_000, "a typical value is a few seconds, such as 2s"),
    ("valid-for", 600_000..=u64::MAX, "the other operators need time to approve, so use a value such as 7d"),
    ("invitation-validity", 600_000..=90 * 86_400_000, "a typical value is a few hours or days, such as 24h"),
    ("testnet-genesis-timestamp", 1..=100_000_000_000, "expected a Unix timestamp in seconds"),
];

impl Settings {
    /// Normalises and validates a value for one of the command's flags, and stores it for the command to use. An empty value leaves the
    /// flag unset, or is an error if the flag must not be empty.
    pub(super) fn take(&mut self, mut setting: Setting) -> anyhow::Result<()> {
        let flag = self.flag(&setting.name).expect("only flags of the command are taken").clone();
        let is_flag = setting.origin == Origin::Flag;
        let is_verbatim = is_flag && TEXTS.contains(&setting.name.as_str());
        if !is_verbatim && let Some(text) = setting.value.to_str() {
            let is_list = flag.get_value_delimiter().is_some() && setting.name != CLIENTS;
            let mut text = if is_list { list(&flag, text, true) } else { text.to_owned() };
            // An empty item may be an unset shell variable. Without it, one withdrawal address could get the stakes of two.
            if is_list && self.is_of_run(&setting.name) && setting.name != "peer-names" {
                let full = list(&flag, &text, false);
                if !full.is_empty() && text.split(',').any(str::is_empty) {
                    self.warnings.push(format!("ignoring an empty item in {setting}"));
                }
                text = full;
            }
            if bare(&text).is_empty()
                || (bare(&text).eq_ignore_ascii_case("null") && !Path::new(&text).exists())
            {
                return self.leave_unset(setting);
            }
            setting.value = text.into();
        }
        if is::<WholeEth>(&flag) && is_one_number(&setting.value.to_string_lossy()) {
            return Err(wrong_usage(format!(
                "{setting}: commas and spaces separate deposits, so write each amount as a plain number, such as 1024 or 1,32"
            )));
        }
        if setting.name == "network" {
            setting.value.make_ascii_lowercase();
        }
        if is_path(&flag) {
            setting.value = self.whole_path(&setting)?.into();
        } else if setting.name == "definition-file" {
            setting.value = path::at_home(&setting.value);
        }
        let is_of_directory = setting.origin.node_file().is_some();
        if is_of_directory
            && setting.name.starts_with("validator-keys-")
            && !Path::new(&setting.value).exists()
        {
            // It is no mistake, because `up` writes such a line, and the operator may have moved the keys to a remote signer since.
            self.warnings.push(format!("{setting} is ignored: {} does not exist", setting.value.display()));
            return Ok(());
        }
        let is_excused =
            setting.name == EXECUTION_NODE || self.can_skip_value(&setting.name, &setting.origin);
        if setting.name == "graffiti"
            && let Some(text) = setting.value.to_str()
            && let Some(why) =
                node::graffiti_ambiguity(text).or(node::graffiti_mistake(text).filter(|_| is_excused))
        {
            self.report_mistake(&setting.origin, format!("{setting} is ignored: {why}"));
            return Ok(());
        }

        let mut value = parsed(&flag, &setting.value);
        if is_of_directory && setting.name == "builder-urls" {
            value = value.and_then(usable_builders);
        }
        match value {
            Err(why) if is_excused => {
                self.report_mistake(&setting.origin, format!("{setting} is ignored: {why}"))
            }
            Err(why) if !is_flag => return Err(wrong_usage(format!("{}: {why}", setting.origin))),
            Err(_) => self.taken.push(setting),
            Ok(value) => {
                self.warnings.extend(doubt(&flag, &setting, &value));
                self.taken.push(setting);
            }
        }
        Ok(())
    }

    /// Handles a setting whose value is empty: either leaves it unset, or fails.
    ///
    /// An empty environment variable or config value is ignored with a warning.
    ///
    /// An empty command-line flag is normally an error, because it may come from an unset shell variable. For example, ignoring an empty
    /// `--output-dir` in `phalanx exit sign` could broadcast an exit instead of saving it.
    ///
    /// But service files turn features off with empty flags. So the flags of `phalanx run`, global flags and `--consensus-protocol` are
    /// ignored with a warning, except for these:
    ///
    /// - An empty `--data-dir` or `--vc-tls-client-ca-file` is still an error. Ignoring the latter would open the validator API to any
    ///   client.
    /// - An empty `--validator-keys-dir` gets no warning. It is the documented way to leave signing to another program.
    fn leave_unset(&mut self, setting: Setting) -> anyhow::Result<()> {
        let name = setting.name.as_str();
        if setting.origin == Origin::Flag {
            let has_harmless_default = self.is_of_run(name) || name == "consensus-protocol";
            if !has_harmless_default || ["data-dir", CLIENT_CA_FILE].contains(&name) {
                let mut error =
                    Explanation::new(format!("{setting} is empty")).help("set a value, or remove the flag");
                if name == CLIENT_CA_FILE {
                    error = error.help(format!(
                        "if this flag was saved by an earlier start, delete its line in {}. Warning: without it, any client that can reach the node can use the validator API",
                        names::LAST_START
                    ));
                }
                return Err(wrong_usage(error));
            }

            self.emptied.push(setting.name.clone());
            // This is the manual's way to leave the signing to another program.
            if name == "validator-keys-dir" {
                return Ok(());
            }
        }

        let is_variable = matches!(setting.origin, Origin::Variable(_));
        if name != CLIENT_CA_FILE || !is_variable {
            self.warnings.push(format!("{setting} is empty, so it is ignored"));
        }
        if name == CLIENT_CA_FILE && self.describes_node() {
            self.empty_client_ca = Some(setting);
        }
        Ok(())
    }

    /// Resolves a path setting. Expands the home directory if no shell did. If the setting comes from a config file in the node's
    /// directory, a relative path is resolved against that directory.
    fn whole_path(&self, setting: &Setting) -> anyhow::Result<PathBuf> {
        let path = PathBuf::from(&setting.value);
        if let Some(rest) = path::below_home(&path) {
            // The keys may be in either place.
            if path.exists() {
                let error = Explanation::new(format!(
                    "{setting} could mean your home directory or ./{}",
                    path.display()
                ));
                return Err(wrong_usage(error.help("use the full path")));
            }
            let home = std::env::home_dir().filter(|home| home.is_absolute());
            let no_home = || {
                wrong_usage(format!("{setting}: cannot determine the home directory, so use the full path"))
            };
            return Ok(path::whole(&home.ok_or_else(no_home)?, rest, &path));
        }
        let Some(file) = setting.origin.node_file() else { return Ok(path) };
        let beside: PathBuf = file.with_file_name("").join(&path).components().collect();
        let is_from_here = matches!(setting.origin, Origin::NodeFile(_)) && path.exists() && !beside.exists();
        Ok(if is_from_here { path } else { beside })
    }
}

pub(super) fn is<T: 'static>(flag: &Arg) -> bool {
    flag.get_value_parser().type_id() == TypeId::of::<T>()
}

pub(super) fn is_path(flag: &Arg) -> bool {
    is::<PathBuf>(flag) || is::<PathToWrite>(flag)
}

pub(super) fn is_service(flag: &Arg) -> bool {
    is::<Secret<Url>>(flag) || is::<Secret<Receiver>>(flag) || is::<Secret<RelaySource>>(flag)
}

/// Parses a boolean value such as `true`, `yes`, `on` or `1`.
pub(super) fn switch(word: &OsStr) -> Option<bool> {
    match word.to_str()?.to_lowercase().as_str() {
        "true" | "t" | "yes" | "y" | "on" | "1" => Some(true),
        "false" | "f" | "no" | "n" | "off" | "0" => Some(false),
        _ => None,
    }
}

/// Normalises a list so that all items are separated by commas, including those separated by spaces or newlines.
pub(super) fn list(flag: &Arg, text: &str, keeps_empty: bool) -> String {
    let takes = |text: &str| parsed(flag, text.as_ref()).is_ok();
    let mut items: Vec<String> = Vec::new();
    for item in text.split(',').map(bare).filter(|item| keeps_empty || !item.is_empty()) {
        let words = || item.split_whitespace();
        match items.last_mut() {
            _ if item.is_empty() => items.push(String::new()),
            Some(last) if is_service(flag) && continues(last, item) => *last = format!("{last}%2C{item}"),
            _ if is_service(flag) => items.extend(addresses(item)),
            _ if matches!(flag.get_long(), Some("beacon-node-headers" | "peer-names")) => {
                items.push(item.into())
            }
            // Such as `32 ETH`.
            _ if words().count() > 1 && (is::<WholeEth>(flag) || takes(item)) && !words().all(takes) => {
                items.push(item.into())
            }
            _ => items.extend(words().map(str::to_owned)),
        }
    }
    items.join(",")
}

/// Returns true if a list of deposits looks like one amount with a thousands separator, as in `1,024` or `1,500 ETH`.
fn is_one_number(list: &str) -> bool {
    let has_unit = |item: &str| item.contains(char::is_alphabetic);
    let mut pairs = list.split(',').zip(list.split(',').skip(1));
    pairs.any(|(one, next)| {
        (next.len() > 1 && next.starts_with('0') && !next.starts_with("0."))
            || (has_unit(next) && !has_unit(one))
    })
}

/// Splits `item` into URLs at whitespace and semicolons. The caller has already split the list at commas. Leaves `item` whole unless every
/// part looks like an address, because a space may be part of a password.
fn addresses(item: &str) -> Vec<String> {
    let words =
        item.split(|letter: char| letter.is_whitespace() || letter == ';').filter(|word| !word.is_empty());
    let words: Vec<String> = words.map(|word| with_scheme(word).into()).collect();
    if words.iter().all(|word| begins_address(word)) { words } else { vec![item.to_owned()] }
}

fn begins_address(word: &str) -> bool {
    let scheme = word.split_once("://").map(|(scheme, _)| scheme);
    word.starts_with('/') || scheme.is_some_and(|scheme| !scheme.contains(['/', '=', '?', '@']))
}

/// Returns true if the comma between `address` and `rest` is part of the URL's query or password, rather than a separator.
pub(super) fn continues(address: &str, rest: &str) -> bool {
    let first = rest.split_whitespace().next().unwrap_or_default();
    let Some((_, after_scheme)) = address.split_once("://") else { return false };
    let is_in_password =
        !after_scheme.contains(['@', '/']) && first.contains('@') && Url::parse(address).is_err();
    (after_scheme.contains('?') || is_in_password) && !begins_address(&with_scheme(first))
}

/// Parses `value` with the flag's clap value parser, or returns the parser's error message. In the returned `ArgMatches`, the argument's ID
/// is always `"value"`, whatever the flag is called.
pub(super) fn parsed(flag: &Arg, value: &OsStr) -> Result<ArgMatches, String> {
    if value.as_encoded_bytes().contains(&0) {
        return Err("it contains a NUL character".to_owned());
    }

    let name = flag.get_long().unwrap_or("value").to_owned();
    let word: std::ffi::OsString = [format!("--{name}=").as_ref(), value].into_iter().collect();
    let alone = Arg::new("value").long(name).action(ArgAction::Append);
    let alone =
        alone.value_parser(flag.get_value_parser().clone()).value_delimiter(flag.get_value_delimiter());
    let parsed = Command::new("phalanx").no_binary_name(true).arg(alone).try_get_matches_from([word]);
    parsed.map_err(|error| in_short(&crate::arguments::without_secrets(error)))
}

/// Rejects builder URLs that would make the node fail at startup.
fn usable_builders(parsed: ArgMatches) -> Result<ArgMatches, String> {
    for address in parsed.try_get_many::<Secret<Url>>("value").ok().flatten().into_iter().flatten() {
        store::builders::from_url(&address.0)?;
    }
    Ok(parsed)
}

/// Returns a warning if a value is valid but almost certainly a mistake.
fn doubt(flag: &Arg, setting: &Setting, parsed: &ArgMatches) -> Option<String> {
    fn get<T: Copy + Send + Sync + 'static>(parsed: &ArgMatches) -> Option<T> {
        parsed.try_get_one("value").ok()?.copied()
    }
    let text = setting.value.to_str()?;
    if is::<WholeEth>(flag) {
        // A comma before three digits may be meant to part the thousands.
        let has_three_digits = |item: &str| item.bytes().take_while(u8::is_ascii_digit).count() == 3;
        if !text.split(',').skip(1).any(has_three_digits) {
            return None;
        }
        let amounts: Vec<String> = parsed
            .try_get_many::<WholeEth>("value")
            .ok()??
            .map(|amount| format!("{} ETH", cluster::words::eth(amount.0)))
            .collect();
        return Some(format!(
            "{setting} is interpreted as {} deposits: {}. For a single deposit, write the amount without a comma",
            amounts.len(),
            amounts.join(", ")
        ));
    }
    if is_service(flag) {
        if bare(text).contains(char::is_whitespace) {
            return Some(format!("{setting} contains a URL with a space in it"));
        }
        if setting.name == "builder-urls" {
            let mut addresses = parsed.try_get_many::<Secret<Url>>("value").ok()??;
            let mistake = addresses.find_map(|address| builder_address_mistake(&address.0))?;
            return Some(format!("{setting} contains a URL that may not receive bids: {mistake}"));
        }
        return None;
    }
    let hint = if let Some(Gas(gas)) = get(parsed) {
        if GAS_LIMITS.contains(&gas) {
            return None;
        }
        "the unit is gas, such as 60000000"
    } else {
        let (_, usual, hint) = USUAL.iter().find(|(name, ..)| *name == setting.name)?;
        let milliseconds = || u64::try_from(get::<Duration>(parsed)?.as_millis().max(1)).ok();
        let number = get(parsed).or(get(parsed).map(|Gwei(gwei)| gwei)).or_else(milliseconds)?;
        if number == 0 || usual.contains(&number) {
            return None;
        }
        *hint
    };
    Some(format!("{setting} is {text}, which looks wrong: {hint}"))
}
