//! Handles settings that only make sense for a particular list of beacon nodes, such as `beacon-node-quorum`. If a config file's list is
//! overridden, for example by a flag, such settings in that file are dropped with a warning.
//!
//! For compatibility with earlier releases, these cause a warning but still apply:
//!
//! - `beacon-node-headers`
//! - `fallback-beacon-node-endpoints`
//! - `spare-beacon-node-endpoints`
//!
//! That exception does not cover a config file that Phalanx found by itself in the node's directory, because earlier releases did not read
//! such a file.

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

    /// Returns true if the setting `name`, such as `beacon-node-headers`, belongs to a list of beacon nodes that is not in use. `source`
    /// holds the settings from one place, such as a config file. The result is true if `source` also lists beacon nodes, but something of
    /// higher priority, such as a flag, replaces that list.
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
