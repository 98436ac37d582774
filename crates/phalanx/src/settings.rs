//! Resolves a command's settings. No other module reads them from their sources. Each flag gets its value from the first source that sets
//! it:
//!
//! 1. The command line.
//! 2. `PHALANX_*` environment variables.
//! 3. `CHARON_*` environment variables.
//! 4. The file given with `--config-file`, or else `./phalanx.toml` and `./charon.yaml`.
//! 5. `phalanx.toml` in the node's directory.
//! 6. `fleet.toml` above the node's directory, which has a fleet's shared settings.
//! 7. `last-start.toml`, which has the settings that the node last started with.
//! 8. The ports that the fleet assigned to the node.
//! 9. Config keys that start with `default-`, with which a package supplies its defaults.
//! 10. The built-in defaults.
//!
//! The result is a single command line, which clap parses into [`Arguments`]. A setting that is given but has no effect produces a warning.

mod advice;
mod beacon_nodes;
mod directory;
pub(crate) mod error_hints;
mod file;
pub(crate) mod fleet;
#[cfg(test)]
mod kinds;
mod last_start;
mod location;
mod mistakes;
pub(crate) mod moved;
mod own_paths;
mod role;
#[cfg(test)]
mod tests;
pub(crate) mod unused;
mod value;
mod words;

use std::ffi::OsString;
use std::fmt;
use std::path::{Path, PathBuf};

use clap::{Arg, ArgMatches, Command, CommandFactory, FromArgMatches};
use store::last_start::LastStart;
use store::migrations::Migration;

use self::beacon_nodes::Pinned;
pub(crate) use self::last_start::first_beacon_node;
use self::mistakes::CLIENT_CA_FILE;
use self::role::Role;
use crate::arguments::values::unquoted;
use crate::arguments::{Arguments, help, without_secrets};
use crate::errors::{explain, wrong_usage};

/// The prefix that makes a config key a default. Such a key applies only if no other source sets the flag, including the settings saved in
/// `last-start.toml`. Packages use it to supply their defaults.
const DEFAULT_PREFIX: &str = "default-";

/// The `PHALANX_*` environment variables that are not settings. A restarting node sets `PHALANX_JUDGED_LOCK` for itself, to avoid verifying
/// the cluster lock's wallet signatures again. `PHALANX_GIT_COMMIT` is a build variable that may reach the node through a `.env` file.
const NO_SETTINGS: [&str; 2] = ["PHALANX_JUDGED_LOCK", "PHALANX_GIT_COMMIT"];

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Origin {
    Flag,
    Variable(String),
    /// The file given with `--config-file`, or `phalanx.toml` in the current directory.
    File(PathBuf),
    CharonFile(PathBuf),
    NodeFile(PathBuf),
    LastStart(PathBuf),
    Default,
}

impl Origin {
    /// Returns the file's path if the setting comes from a file in the node's directory.
    fn node_file(&self) -> Option<&Path> {
        match self {
            Origin::NodeFile(path) | Origin::LastStart(path) => Some(path),
            _ => None,
        }
    }

    fn file(&self) -> Option<&PathBuf> {
        match self {
            Origin::File(path)
            | Origin::CharonFile(path)
            | Origin::NodeFile(path)
            | Origin::LastStart(path) => Some(path),
            Origin::Flag | Origin::Variable(_) | Origin::Default => None,
        }
    }

    /// Returns true if the setting comes from a config file that the operator maintains.
    fn is_operators_file(&self) -> bool {
        matches!(self, Origin::File(_) | Origin::CharonFile(_) | Origin::NodeFile(_))
    }

    fn is_charons(&self) -> bool {
        matches!(self, Origin::CharonFile(_))
            || matches!(self, Origin::Variable(name) if name.starts_with("CHARON_"))
    }
}

impl fmt::Display for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Origin::Flag => f.write_str("the command line"),
            Origin::Variable(name) => f.write_str(name),
            Origin::File(path)
            | Origin::CharonFile(path)
            | Origin::NodeFile(path)
            | Origin::LastStart(path) => path.display().fmt(f),
            Origin::Default => f.write_str("the data directory"),
        }
    }
}

/// A flag's name, its value and where the value came from. Lists are comma-separated. Does not implement `Debug`, because the value may be
/// a secret.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Setting {
    pub(crate) name: String,
    value: OsString,
    pub(crate) origin: Origin,
}

impl Setting {
    fn new(name: &str, value: impl Into<OsString>, origin: Origin) -> Setting {
        Setting { name: name.to_owned(), value: value.into(), origin }
    }

    fn word(&self) -> OsString {
        [format!("--{}=", self.name).as_ref(), self.value.as_os_str()].into_iter().collect()
    }
}

/// Shows the setting as the operator wrote it (flag, variable or config key), without its value.
impl fmt::Display for Setting {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.origin {
            Origin::Flag | Origin::Default => write!(f, "--{}", self.name),
            Origin::Variable(name) => f.write_str(name),
            file => write!(f, "{} in {file}", self.name),
        }
    }
}

/// The settings for one invocation of a command, merged from all sources, and the warnings collected while resolving them.
pub(crate) struct Settings {
    program: Command,
    /// The full subcommand path, such as `exit sign`.
    pub(crate) command: String,
    flags: Vec<Arg>,
    /// The settings that are in effect for this command, taken from flags, environment variables, config files and defaults.
    pub(crate) taken: Vec<Setting>,
    /// Flags given with an empty value on the command line. They mask any value from environment variables and files.
    emptied: Vec<String>,
    /// The remaining command-line arguments: switches and positional arguments.
    other_words: Vec<OsString>,
    files: Vec<Origin>,
    /// Whether `phalanx.toml` in the working directory belongs to a node in that directory.
    is_inside_node: bool,
    /// Charon's config file in that directory, which ranks below the node's own.
    later_file: Option<Origin>,
    /// The defaults that a package or container image supplies, as config keys that start with [`DEFAULT_PREFIX`]. They are stored without
    /// the prefix, and apply only if no other source sets the flag.
    package_defaults: Vec<Setting>,
    /// The listen addresses that Phalanx assigned to this node, so that its ports do not clash with those of the operator's other nodes on
    /// this machine (the fleet). Empty for a standalone node.
    fleet_ports: Vec<Setting>,
    /// Whether the config file written by `phalanx up` sets `validator-keys-dir`. If so, the node signs with local keystores, rather than
    /// leaving that to a validator client or remote signer.
    has_keystores_of_up: bool,
    /// Whether the command starts or checks the node with the defaults of `phalanx up`, rather than those of `phalanx run`. With `up`, the
    /// node by default listens for peers on all interfaces, and signs with the keystores in its data directory.
    is_like_up: bool,
    last_start: LastStart,
    migration: Migration,
    pinned: Vec<Pinned>,
    empty_client_ca: Option<Setting>,
    pub(crate) warnings: Vec<String>,
    /// Warnings about lines in the operator's config files that are unknown, invalid or not node settings. The node ignores those lines and
    /// starts anyway.
    pub(crate) mistakes: Vec<String>,
    /// Settings that were given, but that only apply while `phalanx up` sets up a cluster.
    set_up_settings: Vec<Setting>,
    pub(crate) matches: ArgMatches,
}

impl Settings {
    pub(crate) fn new() -> Settings {
        Settings {
            program: Arguments::command(),
            command: String::new(),
            flags: Vec::new(),
            taken: Vec::new(),
            emptied: Vec::new(),
            other_words: Vec::new(),
            files: Vec::new(),
            is_inside_node: false,
            later_file: None,
            package_defaults: Vec::new(),
            fleet_ports: Vec::new(),
            has_keystores_of_up: false,
            is_like_up: false,
            last_start: LastStart::default(),
            migration: Migration::default(),
            pinned: Vec::new(),
            empty_client_ca: None,
            warnings: Vec::new(),
            mistakes: Vec::new(),
            set_up_settings: Vec::new(),
            matches: ArgMatches::default(),
        }
    }

    /// Reads the settings from all sources and parses them. `words` is the command line, including the program name. Usage errors and help
    /// requests are returned as a [`clap::Error`].
    pub(crate) fn resolve(&mut self, words: Vec<OsString>) -> anyhow::Result<Arguments> {
        let words = self.with_default_command(words);
        let is_short = words.iter().any(|word| word == "-h");
        let wants_help = is_short || words.iter().any(|word| word == "--help");
        let given = match self.read_words(&words) {
            Some(given) if !wants_help => given,
            _ => {
                let matches = help::command(is_short).try_get_matches_from(words).map_err(without_secrets)?;
                return Ok(Arguments::from_arg_matches(&matches)?);
            }
        };
        given.into_iter().try_for_each(|setting| self.take(setting))?;
        if self.flags.iter().any(|flag| flag.get_env().is_some() && !flag.is_global_set()) {
            self.read_other_sources().map_err(|error| {
                if self.is_one_of(&["run", "up", "relay", "config check"]) && !error.is::<clap::Error>() {
                    wrong_usage(explain(&error))
                } else {
                    error
                }
            })?;
        }
        self.parse(self.completed())
    }

    /// Returns a command line that contains the effective settings from all sources.
    pub(crate) fn completed(&self) -> Vec<OsString> {
        let names = std::iter::once("phalanx").chain(self.command.split(' ')).map(OsString::from);
        names.chain(self.taken.iter().map(Setting::word)).chain(self.other_words.iter().cloned()).collect()
    }

    /// Parses `words` as the arguments of [`Settings::command`]. Reads no environment variables or config files, so `words` must already
    /// contain the settings from all sources. `Settings::completed` builds such a command line.
    pub(crate) fn parse(&mut self, words: Vec<OsString>) -> anyhow::Result<Arguments> {
        let parser = self.parser(self.program.clone(), &self.command.split(' ').collect::<Vec<_>>());
        let matches = parser.try_get_matches_from(words).map_err(without_secrets)?;
        let innermost = std::iter::successors(Some(&matches), |outer| Some(outer.subcommand()?.1)).last();
        self.matches = innermost.cloned().unwrap_or_default();
        Ok(Arguments::from_arg_matches(&matches)?)
    }

    fn read_other_sources(&mut self) -> anyhow::Result<()> {
        self.offer(variables("PHALANX_", std::env::vars_os()))?;
        self.offer(variables("CHARON_", std::env::vars_os()))?;
        self.read_files()?;
        if self.has_directory() {
            self.read_directory()?
        } else {
            self.offer_last_sources()?
        }

        self.warn_of_lone_settings();
        self.require_client_ca()
    }

    /// Prepares `command` for parsing a command line in which environment variables and config file settings have already been turned into
    /// flags. `below` is the path of subcommand names from `command` to the one being run.
    ///
    /// clap is told not to read the environment again. The usage line is also shortened to `[OPTIONS]`. In an error, clap would otherwise
    /// list the flags that were passed, including those that the user never typed, as if they were required.
    fn parser(&self, command: Command, below: &[&str]) -> Command {
        let command = command.mut_args(|flag| flag.env(None::<&str>));
        match below.split_first() {
            Some((name, rest)) => command.mut_subcommand(name, |inner| self.parser(inner, rest)),
            None => help::with_short_usage(command, &self.command),
        }
    }

    pub(crate) fn print_warnings(&mut self) {
        self.warnings.drain(..).for_each(|warning| crate::terminal::warning(&warning));
    }

    /// Applies the settings from one source, except those that a higher-priority source has already set.
    fn offer(&mut self, mut source: Vec<Setting>) -> anyhow::Result<()> {
        self.leave_out_for_other_beacon_nodes(&mut source);
        let names: Vec<String> = source.iter().map(|setting| setting.name.clone()).collect();
        for (position, mut setting) in source.into_iter().enumerate() {
            let proper = self.flag(&setting.name).and_then(Arg::get_long).unwrap_or(&setting.name).to_owned();
            if proper != setting.name && names.contains(&proper) {
                self.warnings
                    .push(format!("ignoring {setting}: it is an alias for {proper}, which is also set"));
                continue;
            }
            if names[position + 1..].contains(&setting.name) {
                self.warnings.push(format!("{setting} is set more than once: using the last value"));
                continue;
            }
            let variable = format!("PHALANX_{}", proper.to_uppercase().replace('-', "_"));
            let flag = self.flags.iter().find(|flag| flag.get_env().is_some_and(|name| *name == *variable));
            match flag.and_then(Arg::get_long) {
                Some(_) if !self.may_come_from(&setting) => self.report_unused(&setting)?,
                Some(name) if self.is_settled(name) => {
                    setting.name = name.to_owned();
                    self.report_overridden(&setting);
                }
                Some(name) => {
                    setting.name = name.to_owned();
                    self.take(setting)?;
                }
                None => self.report_unused(&setting)?,
            }
        }
        Ok(())
    }

    fn may_come_from(&self, Setting { name, origin, .. }: &Setting) -> bool {
        // Charon has these for its other commands. If `run` took them, the node and the validator client would sign with the same shares.
        if origin.is_charons() && name.starts_with("validator-keys-") {
            return !matches!(self.role(), Role::Run | Role::ConfigCheck);
        }
        // A ceremony runs beside the node, so it needs ports and a log of its own.
        let is_shared = || self.is_of_run(name) && !name.starts_with("p2p-") && !name.starts_with("log-");
        match origin {
            _ if name == "config-file" => *origin == Origin::Variable("PHALANX_CONFIG_FILE".to_owned()),
            Origin::NodeFile(_) | Origin::LastStart(_) => self.describes_node() || is_shared(),
            _ => true,
        }
    }

    fn flag(&self, name: &str) -> Option<&Arg> {
        self.flags.iter().find(|flag| is_named(flag, name))
    }

    fn is_of_run(&self, name: &str) -> bool {
        let run = self.program.find_subcommand("run").into_iter().flat_map(Command::get_arguments);
        run.chain(self.program.get_arguments()).any(|flag| is_named(flag, name))
    }

    pub(crate) fn is_one_of(&self, commands: &[&str]) -> bool {
        commands.contains(&self.command.as_str())
    }

    fn get(&self, name: &str) -> Option<&Setting> {
        self.taken.iter().find(|setting| setting.name == name)
    }

    /// Returns true if a higher-priority source has already set or cleared the flag.
    fn is_settled(&self, name: &str) -> bool {
        self.get(name).is_some() || self.emptied.iter().any(|empty| empty == name)
    }

    /// Returns all values of a repeatable flag as one comma-separated list.
    fn joined(&self, name: &str) -> String {
        let all = self.taken.iter().filter(|setting| setting.name == name);
        all.map(|setting| setting.value.to_string_lossy()).collect::<Vec<_>>().join(",")
    }

    /// Returns the setting if it was set explicitly rather than filled in as a default.
    pub(crate) fn given(&self, name: &str) -> Option<&Setting> {
        self.get(name).filter(|setting| setting.origin != Origin::Default)
    }

    pub(crate) fn text(&self, name: &str) -> Option<&str> {
        self.get(name)?.value.to_str()
    }

    pub(crate) fn path(&self, name: &str) -> Option<PathBuf> {
        self.get(name).map(|setting| PathBuf::from(&setting.value))
    }

    /// Removes the first occurrence of a flag from the collected settings. Later occurrences stay.
    fn remove(&mut self, name: &str) {
        if let Some(at) = self.taken.iter().position(|setting| setting.name == name) {
            self.taken.remove(at);
        }
    }
}

fn is_named(flag: &Arg, name: &str) -> bool {
    flag.get_long() == Some(name) || flag.get_all_aliases().is_some_and(|aliases| aliases.contains(&name))
}

/// Converts the environment variables with this prefix into settings. Strips quotes (`docker --env-file` keeps those of `KEY="value"`) and
/// the trailing CR from Windows files. Skips empty values, which compose files pass for variables missing from `.env`.
fn variables(prefix: &str, all: impl IntoIterator<Item = (OsString, OsString)>) -> Vec<Setting> {
    let setting = |(variable, value): (OsString, OsString)| {
        let variable =
            variable.into_string().ok().filter(|variable| !NO_SETTINGS.contains(&variable.as_str()))?;
        let name = variable.strip_prefix(prefix)?.to_lowercase().replace('_', "-");
        let value = value.to_str().map_or(value.clone(), |text| unquoted(text).into());
        if value.is_empty() && name != CLIENT_CA_FILE {
            return None;
        }
        Some(Setting { name, value, origin: Origin::Variable(variable) })
    };
    all.into_iter().filter_map(setting).collect()
}

/// Formats a clap error as one line, without the usage text.
pub(crate) fn in_short(error: &clap::Error) -> String {
    let text = error.to_string();
    let first = text.split("\n\n").next().unwrap_or_default().trim_start_matches("error: ");
    first.split_whitespace().collect::<Vec<_>>().join(" ")
}
