//! The per-command differences in how settings are resolved. Most exist for compatibility with earlier releases.

use super::Settings;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Rule {
    /// Marks a command that starts the node, or checks its startup settings. Such a command reuses the settings in `last-start.toml` only
    /// if no beacon node is set. Otherwise it drops them with a warning.
    StartsNode,
    /// Marks a command that ignores keystore settings in Charon's environment variables and config files. Docker Compose files set those
    /// for other commands. If `phalanx run` used them, the node would sign alongside its validator client.
    TakesNoKeystoresFromCharon,
    /// For flags that an earlier release ignored, an invalid value is only a warning.
    ExcusesOnceIgnoredFlags,
    /// An unreadable `phalanx.toml` in the node's directory is an error instead of a warning.
    NeedsNodeFile,
    /// `--data-dir` overrides a `lock-file` or `private-key-file` setting whose value is the default path, even if that value was set
    /// explicitly.
    DropsDefaultPaths,
    /// The command always uses `data-dir`, wherever it is set. Other commands prefer a node in the default data directory over a `data-dir`
    /// from an environment variable or a config file.
    AlwaysTakesDataDir,
    /// The directory given with `--data-dir` must exist. The command can run without a cluster lock, so with a wrong path it would not
    /// fail, and could report on a different node.
    NeedsNamedDirectory,
    /// The command fails if `data-dir` from a variable or a file points to one node while the default directory contains another.
    RefusesTwoNodes,
    /// If the command is given a cluster file as an argument, it ignores the local node's settings. The file may belong to a different
    /// cluster or network.
    TakesAnyClusterFile,
    /// The command sets up a node, so the data directory need not contain one yet. It also gets two defaults: the node listens on the
    /// standard P2P port, and signs with its own keystores.
    SetsUpNode,
    /// The command uses the same defaults as `phalanx up`, assuming that the node is run that way. The exceptions are when saved settings
    /// are reused, when the node's files are named explicitly, and when the directory is Charon's.
    AssumesSetUp,
    /// If the node was last started by `phalanx up`, the command uses the same default settings as `up`.
    FollowsLastStart,
    /// The command accepts and ignores the flags of Charon's `create dkg` that are listed in `IGNORED_BY_DKG`. Without this rule, a command
    /// that runs a node ignores flags of Charon's `run` instead.
    IgnoresCeremonyFlags,
}

/// The commands that each rule applies to. A command's name also covers its subcommands.
const COMMANDS: [(Rule, &[&str]); 13] = [
    (Rule::StartsNode, &["run", "up", "config check"]),
    (Rule::TakesNoKeystoresFromCharon, &["run", "config check"]),
    (Rule::ExcusesOnceIgnoredFlags, &["run", "config check"]),
    (Rule::NeedsNodeFile, &["up", "check", "config check"]),
    (Rule::DropsDefaultPaths, &["up", "check"]),
    (Rule::AlwaysTakesDataDir, &["up", "check", "enr"]),
    (Rule::NeedsNamedDirectory, &["status", "config check"]),
    (Rule::RefusesTwoNodes, &["keys"]),
    (Rule::TakesAnyClusterFile, &["cluster"]),
    (Rule::SetsUpNode, &["up"]),
    (Rule::AssumesSetUp, &["check"]),
    (Rule::FollowsLastStart, &["check", "config check"]),
    (Rule::IgnoresCeremonyFlags, &["create dkg"]),
];

impl Settings {
    pub(super) fn follows(&self, rule: Rule) -> bool {
        let is_meant = |name: &&str| {
            self.command.strip_prefix(name).is_some_and(|rest| rest.is_empty() || rest.starts_with(' '))
        };
        COMMANDS.iter().any(|(listed, names)| *listed == rule && names.iter().any(is_meant))
    }
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;
    use crate::arguments::Arguments;

    #[test]
    fn every_name_in_the_table_is_a_command() {
        let program = Arguments::command();
        for name in COMMANDS.iter().flat_map(|(_, names)| *names) {
            let found = name.split(' ').try_fold(&program, |command, word| command.find_subcommand(word));
            assert!(found.is_some(), "{name}");
        }
    }
}
