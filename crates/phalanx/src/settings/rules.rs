//! The per-command differences in how settings are resolved. Most exist for compatibility with earlier releases.

use super::Settings;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Rule {
    /// The command reuses the last start's settings only if no beacon node is set. Otherwise it warns about the settings that it drops.
    StartsNode,
    /// Keystore settings in Charon's variables and files are ignored. Compose files set them for other commands, and they must not make a
    /// node sign alongside its validator client.
    TakesNoKeystoresFromCharon,
    /// For flags that an earlier release ignored, an invalid value is only a warning.
    ExcusesOnceIgnoredFlags,
    /// An unreadable `phalanx.toml` in the node's directory is an error instead of a warning.
    NeedsNodeFile,
    /// `--data-dir` overrides the default paths of the lock and the identity key, even if those paths were given explicitly.
    DropsDefaultPaths,
    /// `data-dir` applies from any source, even if the default directory also contains a node.
    AlwaysTakesDataDir,
    /// `--data-dir` must exist, because the command can run without a lock and would otherwise report on another node.
    NeedsNamedDirectory,
    /// The command fails if `data-dir` from a variable or a file points to one node while the default directory contains another.
    RefusesTwoNodes,
    /// A cluster file given as an argument may belong to any cluster and network, so the node's settings are not applied to it.
    TakesAnyClusterFile,
    /// The directory need not contain a node yet. By default, the node listens on the standard P2P port and signs with its own keystores.
    SetsUpNode,
    /// The command checks the node with the defaults of `phalanx up`, unless there is evidence that the node is run differently.
    AssumesSetUp,
    /// The command checks the node with the defaults of `phalanx up` if the node was last started by `phalanx up`.
    FollowsLastStart,
    /// The command accepts and ignores flags of Charon's `create dkg`, rather than those of Charon's `run`.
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
