//! The per-command differences in how settings are resolved. Most exist for compatibility with earlier releases.

use super::Settings;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Rule {
    /// The command starts the node, or checks its startup settings. If no beacon node is set, the command reuses the settings in
    /// `last-start.toml`. If a beacon node is set, the command drops the saved settings and warns about them.
    StartsNode,
    /// Keystore settings in Charon's environment variables and config files are ignored. Docker Compose files define these settings for
    /// other commands. Applying them here would make the node sign alongside its validator client.
    TakesNoKeystoresFromCharon,
    /// For flags that an earlier release ignored, an invalid value is only a warning.
    ExcusesOnceIgnoredFlags,
    /// An unreadable `phalanx.toml` in the node's directory is an error instead of a warning.
    NeedsNodeFile,
    /// `--data-dir` overrides a `lock-file` or `private-key-file` setting whose value is the default path, even if that value was set
    /// explicitly.
    DropsDefaultPaths,
    /// The command always uses `data-dir`, even if it comes from an environment variable or a config file. Other commands ignore such a
    /// value if the default data directory contains a node.
    AlwaysTakesDataDir,
    /// The directory given with `--data-dir` must exist. The command can run without a cluster lock, so with a wrong path it would not
    /// fail, and could report on a different node.
    NeedsNamedDirectory,
    /// The command fails if `data-dir` from a variable or a file points to one node while the default directory contains another.
    RefusesTwoNodes,
    /// A cluster file given as an argument may belong to any cluster and network, so the node's settings are not applied to it.
    TakesAnyClusterFile,
    /// The command sets up a node, so the data directory need not contain one yet. It also gets two defaults: the node listens on the
    /// standard P2P port, and signs with its own keystores.
    SetsUpNode,
    /// The command assumes that the node is run with `phalanx up`, and uses the defaults of `up`. It does not do so if it reuses saved
    /// settings, if the node's files are named explicitly, or if the directory is Charon's.
    AssumesSetUp,
    /// If the node was last started by `phalanx up`, the command uses the same default settings as `up`.
    FollowsLastStart,
    /// The command accepts and ignores the Charon flags in `IGNORED_BY_DKG`, which belong to Charon's `create dkg`. Commands that run a
    /// node ignore a different list, which belongs to Charon's `run`.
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
