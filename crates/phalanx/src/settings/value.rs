//! Reads a value as it was meant, and names values that were probably meant otherwise.

use std::any::TypeId;
use std::ffi::OsStr;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};

use clap::{Arg, ArgAction, Command};
use url::Url;

use super::rules::Rule;
use super::{Origin, Setting, Settings, in_short, wrong_usage};
use crate::arguments::{GAS_LIMITS, Secret, bare, duration};

/// Flags that the first release of `phalanx run` ignored, with any value or none.
pub(super) const ONCE_IGNORED: [&str; 3] = ["p2p-relays", "p2p-udp-address", "overrides-file"];

/// Flags whose value on the command line is any text, also an empty one.
const TEXTS: [&str; 6] = ["graffiti", "nickname", "name", "network", "accept-terms", CLIENTS];

/// A list by position, whose empty items count.
const CLIENTS: &str = "beacon-node-clients";

/// The usual numbers beside zero, with durations in milliseconds. Others are most likely in another unit.
const USUAL: [(&str, RangeInclusive<u64>, &str); 8] = [
    ("builder-min-bid", 1_000..=10_000_000_000, "it is in Gwei, and 0.01 ETH is 10000000"),
    ("builder-boost-factor", 10..=u64::MAX, "it is in percent, and 100 weighs both blocks alike"),
    ("target-gas-limit", GAS_LIMITS, "it is in gas, such as 60000000"),
    ("beacon-node-timeout", 100..=300_000, "a few seconds are usual, such as 2s"),
    ("beacon-node-submit-timeout", 100..=300_000, "a few seconds are usual, such as 2s"),
    ("valid-for", 600_000..=u64::MAX, "the other operators need time to approve, such as 7d"),
    ("invitation-validity", 600_000..=90 * 86_400_000, "a few hours or days are usual, such as 24h"),
    ("testnet-genesis-timestamp", 1..=100_000_000_000, "it is in seconds since 1970"),
];

impl Settings {
    /// Takes a setting of one of the command's flags, unless it says nothing.
    pub(super) fn take(&mut self, mut setting: Setting) -> anyhow::Result<()> {
        let flag = self.flag(&setting.name).expect("only flags of the command are taken").clone();
        let is_flag = setting.origin == Origin::Flag;
        if let Some(text) =
            setting.value.to_str().filter(|_| !(is_flag && TEXTS.contains(&setting.name.as_str())))
        {
            let is_list = flag.get_value_delimiter().is_some() && setting.name != CLIENTS;
            let mut text = if is_list { list(&setting.name, text, true) } else { text.to_owned() };
            // An empty item may be an unset shell variable. Without it, one withdrawal address could get the stakes of two.
            if is_list && self.is_of_run(&setting.name) && setting.name != "peer-names" {
                let full = list(&setting.name, &text, false);
                if !full.is_empty() && text.split(',').any(str::is_empty) {
                    self.warnings.push(format!("{setting} has an empty item, which is left out"));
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
        if setting.name == "network" {
            setting.value.make_ascii_lowercase();
        }
        if is_path(&flag) {
            setting.value = self.whole_path(&setting)?.into();
        }
        let is_of_directory = setting.origin.node_file().is_some();
        if is_of_directory
            && setting.name.starts_with("validator-keys-")
            && !Path::new(&setting.value).exists()
        {
            self.warnings.push(format!("{setting} is not used: there is no {}", setting.value.display()));
            return Ok(());
        }
        let is_excused = is_of_directory
            || (self.follows(Rule::ExcusesOnceIgnoredFlags) && ONCE_IGNORED.contains(&setting.name.as_str()));
        match refusal(&flag, &setting) {
            Some(why) if is_excused => self.warnings.push(format!("{setting} is not used: {why}")),
            Some(why) if !is_flag => return Err(wrong_usage(&format!("{}: {why}", setting.origin))),
            Some(_) => self.taken.push(setting),
            None => {
                self.warnings.extend(doubt(&flag, &setting));
                self.taken.push(setting);
            }
        }
        Ok(())
    }

    /// Service files switch a node's features off with empty flags. Elsewhere the default could be the opposite of what an unset
    /// shell variable was meant to say: an exit that is sent and not written, or a validator API that is open to all.
    fn leave_unset(&mut self, setting: Setting) -> anyhow::Result<()> {
        let name = setting.name.as_str();
        if setting.origin == Origin::Flag {
            let has_harmless_default = self.is_of_run(name) || name == "consensus-protocol";
            if !has_harmless_default || ["data-dir", "vc-tls-client-ca-file"].contains(&name) {
                return Err(wrong_usage(&format!(
                    "{setting} has no value: give it one, or leave the flag out"
                )));
            }
            self.emptied.push(setting.name.clone());
        }
        self.warnings.push(format!("{setting} has no value, so it is not set"));
        Ok(())
    }

    /// Expands the home directory where no shell has. A path in a file of the node's directory starts there.
    fn whole_path(&mut self, setting: &Setting) -> anyhow::Result<PathBuf> {
        let path = PathBuf::from(&setting.value);
        if let Some(rest) = ["~", "$HOME", "${HOME}"].iter().find_map(|home| path.strip_prefix(home).ok()) {
            // An earlier release has made a directory of that name, which may have the keys.
            if path.exists() {
                self.warnings.push(format!(
                    "{setting} names ./{}, which exists, and not the home directory",
                    path.display()
                ));
                return Ok(path);
            }
            let home = std::env::home_dir().filter(|home| home.is_absolute());
            let no_home = || {
                wrong_usage(&format!("{setting}: the home directory is not known, so write the whole path"))
            };
            return Ok(home.ok_or_else(no_home)?.join(rest));
        }
        let Some(file) = setting.origin.node_file() else { return Ok(path) };
        let beside: PathBuf = file.with_file_name("").join(&path).components().collect();
        let is_from_here = matches!(setting.origin, Origin::NodeFile(_)) && path.exists() && !beside.exists();
        Ok(if is_from_here { path } else { beside })
    }
}

pub(super) fn is_path(flag: &Arg) -> bool {
    flag.get_value_parser().type_id() == TypeId::of::<PathBuf>()
}

/// What a word says as the value of a switch.
pub(super) fn switch(word: &OsStr) -> Option<bool> {
    match word.to_str()?.to_lowercase().as_str() {
        "true" | "t" | "yes" | "y" | "on" | "1" => Some(true),
        "false" | "f" | "no" | "n" | "off" | "0" => Some(false),
        _ => None,
    }
}

/// The list with commas between all items, also where it had spaces or lines.
pub(super) fn list(name: &str, text: &str, keeps_empty: bool) -> String {
    let mut items = Vec::new();
    for item in text.split(',').map(bare).filter(|item| keeps_empty || !item.is_empty()) {
        let pieces = item
            .split(|letter: char| letter.is_whitespace() || letter == ';')
            .filter(|piece| !piece.is_empty());
        match () {
            () if item.is_empty() => items.push(item),
            () if pieces.clone().all(is_web_address) => items.extend(pieces),
            () if item.contains("://") || ["beacon-node-headers", "peer-names"].contains(&name) => {
                items.push(item)
            }
            () => items.extend(item.split_whitespace()),
        }
    }
    items.join(",")
}

fn is_web_address(text: &str) -> bool {
    text.split_once("://")
        .is_some_and(|(scheme, _)| ["http", "https"].contains(&scheme.to_lowercase().as_str()))
}

/// Why the flag does not take this value.
fn refusal(flag: &Arg, setting: &Setting) -> Option<String> {
    let alone = Arg::new("value").long(setting.name.clone()).action(ArgAction::Append);
    let alone =
        alone.value_parser(flag.get_value_parser().clone()).value_delimiter(flag.get_value_delimiter());
    let parsed =
        Command::new("phalanx").no_binary_name(true).arg(alone).try_get_matches_from([setting.word()]);
    parsed.err().as_ref().map(in_short)
}

/// A warning about a value that the flag takes, and that can hardly be meant.
fn doubt(flag: &Arg, setting: &Setting) -> Option<String> {
    let text = setting.value.to_str()?;
    if flag.get_value_parser().type_id() == TypeId::of::<Secret<Url>>() {
        let is_odd = |item: &str| !is_web_address(bare(item)) || bare(item).contains(char::is_whitespace);
        let warning = format!("{setting} has an address with a space in it, or without http:// or https://");
        return text.split(',').any(is_odd).then_some(warning);
    }
    let (_, usual, hint) = USUAL.iter().find(|(name, ..)| *name == setting.name)?;
    let number = text.parse().ok().or_else(|| u64::try_from(duration(text).ok()?.as_millis().max(1)).ok())?;
    (number != 0 && !usual.contains(&number))
        .then(|| format!("{setting} is {text}, which is far from usual: {hint}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn items_are_separated_by_commas_spaces_or_lines() {
        for (text, meant) in [
            ("http://a:1/ http://b:2/", "http://a:1/,http://b:2/"),
            ("http://a\nhttps://b;http://c", "http://a,https://b,http://c"),
            (" 'http://a' ,, http://b,", "http://a,http://b"),
            ("http://user:two words@a", "http://user:two words@a"),
            ("1=a:1  2=b:2", "1=a:1,2=b:2"),
            (" , ", ""),
        ] {
            assert_eq!(list("a-list", text, false), meant);
        }
        assert_eq!(
            list("beacon-node-headers", "Authorization: Bearer x, a=b,", false),
            "Authorization: Bearer x,a=b"
        );
    }
}
