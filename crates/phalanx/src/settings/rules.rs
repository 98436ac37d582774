//! All ways in which commands differ in how they read their settings. Most of them keep what earlier releases did.

use super::Settings;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Rule {
    /// The last start is repeated only if no beacon node is named, and the settings that are dropped otherwise get a warning.
    StartsNode,
    /// Charon's variables and files cannot name keystores. Compose files set these for other commands, and they must not make a node sign
    /// beside its validator client.
    TakesNoKeystoresFromCharon,
    /// A wrong value of a flag that was once ignored is only a warning.
    ExcusesOnceIgnoredFlags,
    /// A `phalanx.toml` in the node's directory that cannot be read is an error, and not a warning.
    NeedsNodeFile,
    /// The default paths of the lock and the key give way to `--data-dir`, even if they were written out.
    DropsDefaultPaths,
    /// `data-dir` counts from every source, also beside a node in the default directory.
    AlwaysTakesDataDir,
    /// `--data-dir` has to exist, because the command goes on without a lock and would report on another node.
    NeedsNamedDirectory,
    /// The command refuses to choose between two nodes.
    RefusesTwoNodes,
    /// A cluster file that is named may be of any cluster and network, so the node's settings do not apply to it.
    TakesAnyClusterFile,
    /// The directory may have no node yet. The node listens on the default port, and signs with its own keystores.
    SetsUpNode,
    /// The command examines a node as `phalanx up` would run it, unless something shows that it is run otherwise.
    AssumesSetUp,
    /// The command examines a node as `phalanx up` would run it if that made the last start.
    FollowsLastStart,
    /// The flags of Charon that it ignores are those of a ceremony.
    IgnoresCeremonyFlags,
}

/// The commands of each rule. A name stands for its subcommands too.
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
