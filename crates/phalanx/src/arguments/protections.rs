//! Marks the flags that can disable a safety feature, such as the sandbox or the doppelganger check. A flag is marked by adding it to one
//! of the clap `ArgGroup`s defined here.
//!
//! A node can reuse the settings of its last start. The marks tell it which values it must never reuse, because they disable a safety
//! feature.

use clap::{ArgGroup, Command};

/// The clap group for flags that disable a safety feature when set to 0 or `false`.
pub(super) const OFF_AT_0: &str = "protection-off-at-0";

/// The ID of the clap group that marks flags which disable a safety feature when set to 1 or `true`. A node never reuses such a value from
/// its last start.
pub(super) const OFF_AT_1: &str = "protection-off-at-1";

/// Returns the two clap groups that tag the flags which can disable a safety feature, such as the sandbox. The groups are only tags, and do
/// not make their flags mutually exclusive.
///
/// A node can reuse the settings from its last start. It checks these tags so that it never reuses a value that disables a safety feature.
pub(super) fn groups() -> [ArgGroup; 2] {
    [OFF_AT_0, OFF_AT_1].map(|name| ArgGroup::new(name).multiple(true))
}

/// Returns the flags of `command` that can disable a safety feature, as pairs of the flag's name and the value that disables the feature.
/// That value is 0 (`false`) for flags in the clap group `OFF_AT_0`, and 1 (`true`) for those in `OFF_AT_1`.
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
