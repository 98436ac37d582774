//! Handles settings that only make sense for a particular list of beacon nodes, such as `beacon-node-quorum`.
//!
//! If a config file has both a list and such a setting, and a flag overrides the list, the setting is dropped with a warning. Charon's
//! variables and file keep their headers and fallbacks, as they do in Charon.

use clap::Arg;
use store::config_file::{PINNED, PINNED_TO};
use url::Url;

use super::value::{list, parsed};
use super::{Setting, Settings};
use crate::arguments::Secret;

pub(super) const ENDPOINTS: &str = "beacon-node-endpoints";
const FALLBACKS: &str = "fallback-beacon-node-endpoints";
const SPARES: &str = "spare-beacon-node-endpoints";
pub(super) const HEADERS: &str = "beacon-node-headers";

/// The settings that a file can pin to some beacon nodes. The headers come last, because they depend on the others.
const PINNABLE: [&str; 3] = [FALLBACKS, SPARES, HEADERS];

/// A setting that belongs only with the beacon nodes that its file lists under [`PINNED_TO`].
pub(super) struct Pinned {
    setting: Setting,
    beacon_nodes: String,
}

impl Settings {
    /// Takes the pinned settings out of those of a file, because the beacon nodes may come from any later source.
    pub(super) fn hold_pinned(&mut self, source: &mut Vec<Setting>) {
        let pin = source.extract_if(.., |setting| setting.name == PINNED_TO).last();
        let beacon_nodes = pin.map(|pin| pin.value.to_string_lossy().into_owned()).unwrap_or_default();

        for name in PINNABLE {
            for setting in source.extract_if(.., |setting| setting.name.strip_prefix(PINNED) == Some(name)) {
                let setting = Setting { name: name.to_owned(), ..setting };
                self.pinned.push(Pinned { setting, beacon_nodes: beacon_nodes.clone() });
            }
        }
    }

    pub(super) fn offer_pinned(&mut self) -> anyhow::Result<()> {
        for Pinned { setting, beacon_nodes } in std::mem::take(&mut self.pinned) {
            let allowed = self.urls(&beacon_nodes);
            let is_listed = |name| self.urls(&self.joined(name)).iter().all(|url| allowed.contains(url));
            let fits = match setting.name.as_str() {
                HEADERS => [ENDPOINTS, FALLBACKS, SPARES].into_iter().all(is_listed),
                _ => self.get(HEADERS).is_none() || is_listed(ENDPOINTS),
            };

            if fits || self.is_settled(&setting.name) {
                self.offer(vec![setting])?;
            } else {
                self.warnings.push(format!(
                    "{PINNED}{setting} is ignored, because {PINNED_TO} does not list all of the beacon nodes"
                ));
            }
        }
        Ok(())
    }

    /// Parses a list of beacon nodes. An invalid list counts as empty.
    fn urls(&self, text: &str) -> Vec<Url> {
        let matches =
            self.flag(ENDPOINTS).and_then(|flag| parsed(flag, list(flag, text, false).as_ref()).ok());
        let urls = matches.iter().filter_map(|matches| matches.get_many::<Secret<Url>>("value")).flatten();
        urls.map(|url| url.0.clone()).collect()
    }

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

            let counts = [HEADERS, FALLBACKS].contains(&name) && setting.origin.is_charons();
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
    fn is_for_other_beacon_nodes(&self, name: &str, source: &[Setting]) -> bool {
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
