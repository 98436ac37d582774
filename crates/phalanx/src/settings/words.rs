//! Scans the command line for the subcommand and its flags. Errors are left for clap to report.

use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt;

use clap::Arg;

use super::role::Role;
use super::value::{is_path, list, switch};
use super::{Origin, Setting, Settings};
use crate::arguments::values::path::at_home;

impl Settings {
    /// Expands `phalanx validators` and `phalanx pq-keys` without a subcommand to their `list`. Help requests are left alone, so that
    /// they show all subcommands.
    pub(super) fn with_default_command(&self, mut words: Vec<OsString>) -> Vec<OsString> {
        let first = words.iter().skip(1).position(|word| self.program.find_subcommand(word).is_some());
        let Some(after) = first
            .map(|at| at + 2)
            .filter(|after| ["validators", "pq-keys"].iter().any(|name| words[after - 1] == *name))
        else {
            return words;
        };
        let is_own = |word: &OsString| {
            ["-h", "--help", "help"].iter().any(|help| word == help)
                || self
                    .program
                    .find_subcommand(&words[after - 1])
                    .is_some_and(|it| it.find_subcommand(word).is_some())
        };
        let has_only_flags = words.get(after).is_none_or(|next| next.as_bytes().starts_with(b"-"));
        if has_only_flags && !words[after..].iter().any(is_own) {
            words.insert(after, "list".into());
        }
        words
    }

    /// Scans the command line, records which subcommand it selects, and returns the flags that have a value. Returns `None` if it does not
    /// select a complete command, such as `phalanx slashing` without a subcommand.
    pub(super) fn read_words(&mut self, words: &[OsString]) -> Option<Vec<Setting>> {
        let mut command = self.program.clone();
        let mut given = Vec::new();
        self.flags = command.get_arguments().cloned().collect();
        let mut words = words.iter().skip(1).peekable();
        while let Some(word) = words.next() {
            if let Some(inner) = command.find_subcommand(word).cloned() {
                self.command = format!("{} {}", self.command, inner.get_name()).trim_start().to_owned();
                self.flags.extend(inner.get_arguments().cloned());
                command = inner;
                continue;
            }
            let (name, attached) = self.split(word).unwrap_or_default();
            let is_value = |next: &&OsString| *next == "-" || !next.as_bytes().starts_with(b"-");
            let flag = self.flag(&name).filter(|flag| has_one_value(flag));
            let value = match flag {
                Some(_) if attached.is_some() => attached.clone(),
                // `--builder-api false` must not turn builders on.
                Some(flag) if flag.is_require_equals_set() => Some(
                    words.next_if(|next| switch(next).is_some()).cloned().unwrap_or_else(|| "true".into()),
                ),
                Some(_) => words.next_if(is_value).cloned(),
                None if self.role() != Role::Up && self.ignores(&name).is_some() => {
                    words.next_if(|next| attached.is_none() && is_value(next));
                    self.report_unused(&Setting::new(&name, "", Origin::Flag)).ok()?;
                    continue;
                }
                None => None,
            };
            match flag.and_then(Arg::get_long).zip(value) {
                Some((name, value)) => given.push(Setting::new(name, value, Origin::Flag)),
                None if command.has_subcommands() => return None,
                None if word == "--" => {
                    self.other_words.extend(std::iter::once(word).chain(&mut words).cloned())
                }
                None => {
                    let of_list = command.get_positionals().find(|it| it.get_value_delimiter().is_some());
                    self.other_words.push(match (of_list.zip(word.to_str()), attached) {
                        (_, Some(value)) if self.flag(&name).is_some_and(is_path) => {
                            [format!("--{name}=").into(), at_home(&value)].into_iter().collect()
                        }
                        (Some((flag, text)), _) if !text.starts_with('-') => list(flag, text, true).into(),
                        _ => at_home(word),
                    });
                }
            }
        }
        if command.has_subcommands() { None } else { Some(given) }
    }

    /// Splits `--name`, `--name=value`, `-n`, `-nvalue` or `-n=value` into the long flag name and the attached value.
    fn split(&self, word: &OsStr) -> Option<(String, Option<OsString>)> {
        let owned = |bytes: &[u8]| OsStr::from_bytes(bytes).to_owned();
        if let Some(long) = word.as_bytes().strip_prefix(b"--") {
            let mut parts = long.splitn(2, |byte| *byte == b'=');
            return Some((String::from_utf8_lossy(parts.next()?).into_owned(), parts.next().map(owned)));
        }
        let (letter, rest) = word.as_bytes().strip_prefix(b"-")?.split_first()?;
        let flag = self.flags.iter().find(|flag| flag.get_short() == Some(char::from(*letter)))?;
        Some((
            flag.get_long()?.to_owned(),
            if rest.is_empty() { None } else { Some(owned(rest.strip_prefix(b"=").unwrap_or(rest))) },
        ))
    }
}

fn has_one_value(flag: &Arg) -> bool {
    let has_few = flag.get_num_args().is_none_or(|count| count.max_values() == 1);
    flag.is_require_equals_set() || (flag.get_action().takes_values() && has_few)
}
