//! Handles settings that only make sense for a particular list of beacon nodes, such as `beacon-node-quorum`.
//!
//! Suppose that a config file has both a list and such a setting, and a flag overrides the list. The setting is then dropped with a
//! warning.
//!
//! Earlier releases combined three settings with any list. For compatibility, these get a warning but are kept:
//!
//! - `beacon-node-headers`
//! - `fallback-beacon-node-endpoints`
//! - `spare-beacon-node-endpoints`
//!
//! That exception does not cover a `phalanx.toml` that Phalanx found by itself in the node's directory, because earlier releases did not
//! look there.

use clap::Arg;

use super::value::list;
use super::{Setting, Settings};

pub(super) const ENDPOINTS: &str = "beacon-node-endpoints";
pub(super) const FALLBACKS: &str = "fallback-beacon-node-endpoints";
pub(super) const SPARES: &str = "spare-beacon-node-endpoints";
pub(super) const HEADERS: &str = "beacon-node-headers";

impl Settings {
    pub(super) fn leave_out_for_other_beacon_nodes(&mut self, source: &mut Vec<Setting>) {
        let all = source.clone();
        source.retain(|setting| {
            let name = setting.name.as_str();
            if self.flag(name).is_none()
                || self.is_settled(name)
                || !self.is_for_other_beacon_nodes(name, &all)
            {
                return true;
            }

            // Earlier releases combined these with any beacon nodes, but did not read the node's directory.
            let counts = [HEADERS, FALLBACKS, SPARES].contains(&name) && setting.origin.node_file().is_none();
            self.warnings.push(if counts {
                format!("{setting} still applies, although the beacon nodes configured with it have been overridden")
            } else {
                format!("ignoring {setting}, because the beacon nodes configured with it have been overridden")
            });
            counts
        });
    }

    /// Returns true if the setting `name` was written for a list of beacon nodes that has been overridden. `source` holds all the settings
    /// from the same place as `name`, such as one config file.
    ///
    /// For example, a file sets `beacon-node-endpoints` and `beacon-node-headers`, but a flag names other beacon nodes. The result for
    /// `beacon-node-headers` is then true.
    pub(super) fn is_for_other_beacon_nodes(&self, name: &str, source: &[Setting]) -> bool {
        let own = |name: &str| {
            let is_it = |setting: &&Setting| self.flag(&setting.name).and_then(Arg::get_long) == Some(name);
            Some(list(self.flag(name)?, &source.iter().rfind(is_it)?.value.to_string_lossy(), false))
        };
        let is_replaced = |name: &str| {
            // Fallbacks that are added move the spares to other positions.
            let own = match own(name) {
                None if name == FALLBACKS && own(SPARES).is_some() => Some(String::new()),
                value => value,
            };
            self.is_settled(name) && own.is_some_and(|own| own != self.joined(name))
        };

        match name {
            "beacon-node-quorum" | "beacon-node-clients" => {
                [ENDPOINTS, FALLBACKS, SPARES].into_iter().any(is_replaced)
            }
            HEADERS | FALLBACKS | SPARES => is_replaced(ENDPOINTS),
            _ => false,
        }
    }
}
