//! The per-command differences in how settings are resolved. Most exist for compatibility with earlier releases.

use super::Settings;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Rule {
    /// Marks a command that starts the node or checks its startup settings, such as `phalanx run`.
    ///
    /// Such a command reuses the settings of the node's last start only if no flag, environment variable or config file sets a beacon node.
    /// If one does, the given settings count as complete, and the saved ones are dropped with a warning.
    StartsNode,
    /// The command ignores keystore settings in Charon's environment variables and config files. `phalanx run` is an example.
    ///
    /// In a Charon setup, a separate validator client signs with the keystores. The settings may still be present, for example in a Docker
    /// Compose file, because Charon's other subcommands use them. If `phalanx run` picked them up, both the node and the validator client
    /// would sign with the same key shares.
    TakesNoKeystoresFromCharon,
    /// Marks a command, such as `phalanx run`, that only warns about an invalid `p2p-relays`, `p2p-udp-address` or `overrides-file`, and
    /// ignores the value.
    ///
    /// Phalanx's first release did not check these flags. An existing setup may therefore have an invalid value, which must not stop the
    /// node from starting.
    ExcusesOnceIgnoredFlags,
    /// Marks a command, such as `phalanx up`, that fails if the `phalanx.toml` in the node's directory is unreadable. Other commands only
    /// warn.
    NeedsNodeFile,
    /// If `data-dir` is set, the command ignores a `lock-file` or `private-key-file` that only spells out the default path, such as
    /// `.charon/cluster-lock.json`. It uses the file in `data-dir` instead. Applies to `phalanx up` and `phalanx check`.
    DropsDefaultPaths,
    /// Marks a command, such as `phalanx up`, that honours `data-dir` from an environment variable or config file even if `.charon`
    /// contains a cluster lock.
    ///
    /// In that situation, other commands use the default directory `.charon` instead, as earlier releases did. This rule does not affect
    /// the `--data-dir` flag.
    AlwaysTakesDataDir,
    /// The directory given with `--data-dir` must exist. This rule is for commands that work without a cluster lock, such as `phalanx
    /// status`. With a mistyped path, they would otherwise use the default settings, which may point at a different node.
    NeedsNamedDirectory,
    /// The command fails if it is ambiguous which node is meant: an environment variable or a config file sets `data-dir` to one node,
    /// while the default directory, `.charon`, contains another. The operator must then choose with `--data-dir`.
    RefusesTwoNodes,
    /// If the command is given a cluster lock or definition file as an argument, it ignores the local node's settings. The file may belong
    /// to a different cluster or network. Applies to `phalanx cluster`.
    TakesAnyClusterFile,
    /// Marks a command that sets up a node, so the data directory need not contain one yet. Applies to `phalanx up`.
    ///
    /// Such a command also has different defaults. The node listens on the standard P2P port, and its built-in validator client signs with
    /// the local keystores.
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

/// Maps each `Rule` to the `phalanx` commands that it applies to. A rule changes how a command finds its settings, such as whether it
/// reuses those of the node's last start. A command's name also covers its subcommands.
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
