//! The per-command differences in how settings are resolved. Most exist for compatibility with earlier releases.

use super::Settings;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Rule {
    /// Marks a command that starts the node or checks its startup settings, such as `phalanx run`.
    ///
    /// Such a command reuses the settings of the node's last start only if no flag, environment variable or config file sets a beacon node.
    /// If one does, the given settings count as complete, and the saved ones are dropped with a warning.
    StartsNode,
    /// Marks a command, such as `phalanx run`, that ignores keystore settings in Charon's environment variables and config files.
    ///
    /// A Charon setup may have those settings for its other commands, for example in a Docker Compose file. If `phalanx run` used them, it
    /// would sign with the same key shares as the setup's validator client.
    TakesNoKeystoresFromCharon,
    /// Marks a command, such as `phalanx run`, that treats an invalid value for certain flags as a warning instead of an error. These are
    /// the flags that an earlier release ignored, such as `--p2p-relays`, so a leftover value must not stop the node from starting.
    ExcusesOnceIgnoredFlags,
    /// Marks a command, such as `phalanx up`, that fails if the `phalanx.toml` in the node's directory is unreadable. Other commands only
    /// warn.
    NeedsNodeFile,
    /// Marks `phalanx up` and `phalanx check`. If `data-dir` is set, they ignore a `lock-file` or `private-key-file` whose value is just
    /// the default path, such as `.charon/cluster-lock.json`. They use the file in `data-dir` instead.
    DropsDefaultPaths,
    /// The command always honours `data-dir` from an environment variable or a config file. `phalanx up` is an example.
    ///
    /// For backward compatibility, other commands ignore such a value if the default directory, `.charon`, contains a cluster lock. All
    /// commands honour the `--data-dir` flag.
    AlwaysTakesDataDir,
    /// The directory given with `--data-dir` must exist. This rule is for commands that work without a cluster lock, such as `phalanx
    /// status`. With a mistyped path, they would otherwise use the default settings, which may point at a different node.
    NeedsNamedDirectory,
    /// The command fails if it is ambiguous which node is meant: an environment variable or a config file sets `data-dir` to one node,
    /// while the default directory, `.charon`, contains another. The operator must then choose with `--data-dir`.
    RefusesTwoNodes,
    /// Marks `phalanx cluster`, which ignores the local node's settings if it is given a cluster lock or definition file as an argument.
    /// The file may belong to a different cluster or network.
    TakesAnyClusterFile,
    /// The command sets up a node, so the data directory need not contain one yet. Applies to `phalanx up`.
    ///
    /// This rule also changes two defaults: the node listens on the standard P2P port, and signs with local keystores instead of through a
    /// validator client.
    SetsUpNode,
    /// The command uses the same defaults as `phalanx up`: the node listens on the standard P2P port and signs with its own keystores.
    /// Applies to `phalanx check`, which assumes that the node will be started with `up`.
    ///
    /// This rule has no effect in any of these cases:
    ///
    /// - The settings of the node's last start are reused from `last-start.toml`.
    /// - `lock-file` or `private-key-file` is set.
    /// - The data directory appears to have been created by Charon, Obol's distributed validator client.
    AssumesSetUp,
    /// If the node was last started with `phalanx up`, the command uses the same defaults as `up`: the node listens on the standard P2P
    /// port and signs with its own keystores. Applies to `phalanx check` and `phalanx config check`.
    FollowsLastStart,
    /// The command accepts and ignores the flags of Charon's `create dkg` that are listed in `IGNORED_BY_DKG`. Commands that run a node
    /// have their own list, `IGNORED`, for the flags of Charon's `run`.
    IgnoresCeremonyFlags,
}

/// Each `Rule`, a special case in how settings are resolved, with the `phalanx` commands that follow it. A command's name also covers its
/// subcommands.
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
