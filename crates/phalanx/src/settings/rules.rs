//! The per-command differences in how settings are resolved. Most exist for compatibility with earlier releases.

use super::Settings;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Rule {
    /// Marks a command that starts the node, or checks its startup settings.
    ///
    /// If no flag, variable or config file sets a beacon node, the command reuses the settings in `last-start.toml`. Otherwise the given
    /// settings count as complete, and the saved ones are dropped with a warning.
    StartsNode,
    /// Marks a command that ignores keystore settings in Charon's environment variables and config files. Docker Compose files set those
    /// for other commands. If `phalanx run` used them, the node would sign alongside its validator client.
    TakesNoKeystoresFromCharon,
    /// For flags that an earlier release ignored, an invalid value is only a warning.
    ExcusesOnceIgnoredFlags,
    /// An unreadable `phalanx.toml` in the node's directory is an error instead of a warning.
    NeedsNodeFile,
    /// If `data-dir` is set, a `lock-file` or `private-key-file` setting that spells out the default path in `.charon` is treated as unset.
    /// The command then uses the file in the data directory.
    DropsDefaultPaths,
    /// The command always uses `data-dir`, whether it comes from a flag, an environment variable or a config file.
    ///
    /// Other commands ignore the variable and the config key if the default data directory contains a node, because earlier releases did
    /// so.
    AlwaysTakesDataDir,
    /// The directory given with `--data-dir` must exist. The command can run without a cluster lock, so a mistyped path would not make it
    /// fail. It would fall back to default settings, which may point at a different node.
    NeedsNamedDirectory,
    /// The command fails if `data-dir` from a variable or a file points to one node while the default directory contains another.
    RefusesTwoNodes,
    /// If the command is given a cluster file as an argument, it ignores the local node's settings. The file may belong to a different
    /// cluster or network.
    TakesAnyClusterFile,
    /// The command sets up a node, so the data directory need not contain one yet. It also gets two defaults: the node listens on the
    /// standard P2P port, and signs with its own keystores.
    SetsUpNode,
    /// The command assumes that the node will be started with `phalanx up`, and uses that command's defaults (see `SetsUpNode`). The rule
    /// has no effect in these cases:
    ///
    /// - The settings in `last-start.toml` are reused.
    /// - `lock-file` or `private-key-file` is set.
    /// - The data directory looks like Charon's.
    AssumesSetUp,
    /// If the node was last started by `phalanx up`, the command uses the same default settings as `up`.
    FollowsLastStart,
    /// The command accepts and ignores the flags of Charon's `create dkg` that are listed in `IGNORED_BY_DKG`. Commands that run a node
    /// have their own list, `IGNORED`, for the flags of Charon's `run`.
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
