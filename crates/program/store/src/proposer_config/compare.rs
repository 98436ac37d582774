//! Compares a proposer config that Phalanx did not write with the cluster's settings.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use cluster::builders::{BUILDERS_MAX, Builder};
use cluster::words::count;
use eth::Address;
use serde::Deserialize;
use url::Url;

use super::{Existing, Problem, Settings, ValidatorSettings};

/// The fields of an existing `proposer-config.json` that are compared with the cluster's settings. All are optional, and unknown fields are
/// ignored because Charon's releases add their own.
#[derive(Deserialize)]
struct Document {
    proposer_config: Option<BTreeMap<String, Entry>>,
    default_config: Option<Entry>,
}

#[derive(Default, Deserialize)]
struct Entry {
    fee_recipient: Option<Address>,
    gas_limit: Option<Number>,
    builder: Option<BuilderSection>,
}

#[derive(Default, Deserialize)]
struct BuilderSection {
    min_bid: Option<Number>,
    builder_boost_factor: Option<Number>,
    max_execution_payment: Option<Number>,
    builders: Option<Vec<BuilderEntry>>,
}

#[derive(Deserialize)]
struct BuilderEntry {
    url: String,
}

/// A JSON number that may be quoted. Charon quotes its numbers, but a handwritten file might not.
#[derive(Clone, Copy, Deserialize)]
#[serde(try_from = "serde_json::Value")]
struct Number(u64);

impl TryFrom<serde_json::Value> for Number {
    type Error = &'static str;

    fn try_from(value: serde_json::Value) -> Result<Number, Self::Error> {
        value.as_u64().or_else(|| value.as_str()?.parse().ok()).map(Number).ok_or("expected a number")
    }
}

/// One setting in which an existing `proposer-config.json` differs from the cluster's settings.
struct Difference {
    what: String,
    /// How the operator can adopt the file's value for this setting, such as by running `phalanx suggest fee-recipient`. `None` if there is
    /// no value to adopt, for example because the file's fee recipient is missing or zero.
    adopt: Option<String>,
}

impl Settings {
    /// Checks a `proposer-config.json` that Phalanx did not write, or that was edited, against the cluster's fee recipients, gas limits and
    /// builders. Returns a problem that lists the differences, if any.
    ///
    /// An unreadable file is a problem only if the node uses an external validator client (`has_client`). Differences are always reported,
    /// even if no client reads the file. An operator who used to run Charon may have changed a fee recipient there and nowhere else.
    pub fn problem_with(&self, existing: &Existing, path: &Path, has_client: bool) -> Option<Problem> {
        let path = path.display();
        let delete = if has_client {
            "delete the file so that Phalanx regenerates it, and restart the validator client"
        } else {
            "delete the file"
        };
        let unusable = |why: &str| {
            has_client.then(|| Problem {
                cause: format!("cannot check the fee recipients in {path}: {why}"),
                help: format!("fix it, or {delete}"),
            })
        };

        let document = match existing {
            Existing::Missing | Existing::Ours(_) => return None,
            Existing::Unreadable(why) => return unusable(why),
            Existing::Foreign(bytes) => match serde_json::from_slice(bytes) {
                Ok(document) => document,
                // The parser's message quotes the content, and a link may point at a secret.
                Err(error) => {
                    return unusable(&format!(
                        "invalid JSON at line {}, column {}",
                        error.line(),
                        error.column()
                    ));
                }
            },
        };

        let differences = self.differences(document);
        if differences.is_empty() {
            return None;
        }

        let what = Vec::from_iter(differences.iter().map(|difference| difference.what.as_str())).join("; ");
        let adopt = Vec::from_iter(differences.iter().filter_map(|difference| difference.adopt.as_deref()));
        let help = if adopt.is_empty() {
            delete.to_owned()
        } else {
            format!("if the file is correct, {}. Otherwise {delete}", adopt.join(", and "))
        };
        Some(Problem {
            cause: format!("{path} was not written by Phalanx, or was edited, and has {what}"),
            help,
        })
    }

    /// Lists the settings in which `document`, a parsed `proposer-config.json`, differs from the cluster's settings. The fee recipient
    /// comes first.
    fn differences(&self, document: Document) -> Vec<Difference> {
        let entries = document.proposer_config.unwrap_or_default().into_iter();
        let entries: BTreeMap<String, Entry> =
            entries.map(|(key, entry)| (key.to_ascii_lowercase(), entry)).collect();
        let default = document.default_config.unwrap_or_default();

        let mut recipients = Vec::new();
        let mut gas_limits = Vec::new();
        for validator in &self.validators {
            let entry = entries.get(&validator.share.0.to_string());
            let used = entry.and_then(|entry| entry.fee_recipient).or(default.fee_recipient);
            // Clients ignore an entry under the validator's own key, but it shows where the operator expects the fees.
            let intended = entries.get(&validator.key.0.to_string()).and_then(|entry| entry.fee_recipient);
            if used != Some(validator.fee_recipient) {
                recipients.push((validator, used));
            } else if intended.is_some_and(|address| address != validator.fee_recipient) {
                recipients.push((validator, intended));
            }

            if let Some(Number(limit)) = entry.and_then(|entry| entry.gas_limit).or(default.gas_limit)
                && validator.is_gas_limit_known
                && limit != validator.gas_limit
            {
                gas_limits.push((validator, limit));
            }
        }

        let mut differences = Vec::new();
        if let Some((validator, found)) = recipients.first() {
            let (whose, flag) = self.scope(&recipients);
            let shown = found.map_or("no fee recipient".to_owned(), |found| format!("fee recipient {found}"));
            differences.push(Difference {
                what: format!("{shown} instead of {} for {whose}", validator.fee_recipient),
                // Zero is a placeholder, and would burn the fees.
                adopt: found
                    .filter(|found| *found != Address::ZERO)
                    .map(|found| format!("run `phalanx suggest fee-recipient {found}{flag}`")),
            });
        }
        if let Some((validator, found)) = gas_limits.first() {
            let (whose, flag) = self.scope(&gas_limits);
            differences.push(Difference {
                what: format!("gas limit {found} instead of {} for {whose}", validator.gas_limit),
                adopt: Some(format!("run `phalanx suggest fee-recipient --gas-limit {found}{flag}`")),
            });
        }
        differences.extend(self.builder_differences(default.builder.unwrap_or_default()));
        differences
    }

    /// Returns a description of the `affected` validators and a `--validators` argument, for a warning that `proposer-config.json` differs
    /// from the cluster's settings. `affected` pairs each validator with its fee recipient or gas limit in that file.
    ///
    /// The argument is for a `phalanx suggest fee-recipient` command that adopts the first validator's value. If all validators are
    /// affected and have the same value, the result is "all validators" and an empty string. Otherwise the argument selects only the first
    /// validator.
    fn scope<T: PartialEq>(&self, affected: &[(&ValidatorSettings, T)]) -> (String, String) {
        let (first, value) = &affected[0];
        if affected.len() == self.validators.len() && affected.iter().all(|(_, other)| other == value) {
            return ("all validators".to_owned(), String::new());
        }

        let others = match affected.len() - 1 {
            0 => String::new(),
            more => format!(" (it also differs for {})", count(more, "other validator")),
        };
        (format!("validator {}{others}", first.key), format!(" --validators {}", first.key.0))
    }

    fn builder_differences(&self, section: BuilderSection) -> Vec<Difference> {
        let parse = |entry: BuilderEntry| crate::builders::from_url(&Url::parse(&entry.url).ok()?).ok();
        let listed = section.builders.unwrap_or_default().into_iter().filter_map(parse);
        let listed: BTreeSet<String> = listed.map(|builder| builder.name()).collect();
        let requested: BTreeSet<String> = self.builders.iter().map(Builder::name).collect();

        let mut differences = Vec::new();
        if listed != requested {
            let names = |names: &BTreeSet<String>| {
                Vec::from_iter(names.iter().take(BUILDERS_MAX + 1).map(String::as_str)).join(", ")
            };
            let urls = if listed.is_empty() { "--none`" } else { "URL…` with its builders" };
            differences.push(Difference {
                what: format!("builders [{}] instead of [{}]", names(&listed), names(&requested)),
                adopt: Some(format!("run `phalanx suggest builders {urls}")),
            });
        }

        // The node ignores the client's limits on bids, so the operator would lose them unnoticed.
        for (flag, found, own) in [
            ("builder-min-bid", section.min_bid, self.min_bid),
            ("builder-boost-factor", section.builder_boost_factor, self.boost_factor),
        ] {
            if let Some(Number(found)) = found
                && found != own
            {
                differences.push(Difference {
                    what: format!("{flag} {found} instead of {own}"),
                    adopt: Some(format!("start the node with --{flag} {found}")),
                });
            }
        }
        if let Some(Number(gwei @ 1..)) = section.max_execution_payment
            && self.builders.iter().all(|builder| builder.trusted_gwei == 0)
        {
            differences.push(Difference {
                what: format!(
                    "a max execution payment of {gwei} Gwei, although the cluster trusts no builder"
                ),
                adopt: Some("set trust with `phalanx suggest builders URL,key=KEY,trust=ETH`".to_owned()),
            });
        }
        differences
    }
}
