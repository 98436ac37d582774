//! Marks the flags that can disable a safety feature, such as the sandbox or the doppelganger check. A flag is marked by adding it to one
//! of the clap `ArgGroup`s defined here.
//!
//! A node can reuse the settings of its last start. The marks tell it which values it must never reuse, because they disable a safety
//! feature.

use clap::{ArgGroup, Command};

/// The ID of the clap group that marks flags which disable a safety feature when set to 0 or `false`. A node never reuses such a value from
/// its last start.
pub(super) const OFF_AT_0: &str = "protection-off-at-0";

/// The clap group for flags that disable a safety feature when set to 1 or `true`, such as `--no-verify`.
pub(super) const OFF_AT_1: &str = "protection-off-at-1";

/// Returns the clap groups that tag the flags which can disable a safety feature. One group is for flags that disable a feature at 0 or
/// `false`, such as `--confine`. The other is for flags that do so at 1 or `true`, such as `--no-verify`.
///
/// The groups are only tags, and do not make their flags mutually exclusive. When a node reuses the settings of its last start, the tags
/// tell it which values to leave out.
pub(super) fn groups() -> [ArgGroup; 2] {
    [OFF_AT_0, OFF_AT_1].map(|name| ArgGroup::new(name).multiple(true))
}

/// Lists the flags of `command` that can disable a safety feature, each with the value that disables the feature. An example is
/// `("doppelganger-epochs", 0)`. For a boolean flag, 0 stands for `false` and 1 for `true`.
pub(crate) fn of(mut command: Command) -> Vec<(String, u64)> {
    // clap fills the groups only when it builds the command.
    command.build();

    let mut protections = Vec::new();
    for (name, off) in [(OFF_AT_0, 0), (OFF_AT_1, 1)] {
        let members =
            command.get_groups().filter(|group| group.get_id() == name).flat_map(ArgGroup::get_args);
        protections.extend(members.map(|id| (id.as_str().replace('_', "-"), off)));
    }
    protections
}
