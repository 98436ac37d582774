//! The cluster's post-quantum keys, and what the chain says of their registration.

use std::collections::BTreeMap;

use cluster::GroupKey;
use cluster::words::{count, duration, size};
use eth::ValidatorIndex;
use serde::{Deserialize, Serialize};
use threshold_xmss::{MakingProgress, Progress, PublicKey, Stage, VrfRoot};

use crate::words::listed;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct PqKeys {
    /// The ceremonies that have not failed.
    pub ceremonies: Vec<PqCeremony>,
    /// Why other ceremonies do not run.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub errors: Vec<String>,
    /// The validators that are not exiting, in the lock or with a key. Left out with `?brief=true`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub validators: Vec<PqValidator>,
    /// The number of those validators in each state.
    pub registrations: BTreeMap<Registration, usize>,
    /// When Izar begins, in Unix seconds, once the beacon nodes have scheduled it.
    pub deadline_s: Option<u64>,
    /// Whether Izar has begun.
    pub are_signing: bool,
    /// The validators whose keys end within 90 days.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub ending: Vec<GroupKey>,
    /// The validators that have to attest more often than their keys can sign.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub outrun: Vec<GroupKey>,
    /// The operators that have not shown the whole of a complete key for six hours.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub lacking_operators: Vec<u8>,
    /// The above in one line.
    pub text: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PqCeremony {
    pub id: eth::Root,
    pub stock_bytes: u64,
    #[serde(flatten)]
    pub progress: Progress,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PqValidator {
    pub public_key: GroupKey,
    pub index: Option<ValidatorIndex>,
    pub registration: Registration,
    /// When the key can sign for the last time, in Unix seconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lasts_until_s: Option<u64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Registration {
    Final,
    /// On chain, but not finalized. It would not count yet.
    Sent,
    /// Its stake moves to another validator at the fork.
    Consolidating,
    /// Registered with a key that is not the cluster's.
    OtherKey,
    /// Registered with the cluster's key, but it could never propose a block.
    OtherVrfRoot,
    Unregistered,
    /// Unregistered, and the cluster has no key for it.
    NoKey,
    /// No beacon node has listed the registrations.
    #[serde(other)]
    Unknown,
}

impl Registration {
    /// Judges the key and VRF root that a validator has registered for itself.
    pub fn of(
        key: &[u8],
        vrf_root: &[u8],
        is_finalized: bool,
        mut own: impl Iterator<Item = (PublicKey, VrfRoot)>,
    ) -> Registration {
        match own.find(|(own, _)| own.0 == key) {
            None => Registration::OtherKey,
            Some((_, root)) if root.0 != vrf_root => Registration::OtherVrfRoot,
            Some(_) if is_finalized => Registration::Final,
            Some(_) => Registration::Sent,
        }
    }

    /// `target` is `None` if it is not one of the cluster's validators.
    pub fn of_consolidation(target: Option<Registration>, is_finalized: bool) -> Registration {
        match target {
            Some(Registration::Final) if is_finalized => Registration::Consolidating,
            Some(Registration::Final | Registration::Sent) => Registration::Sent,
            _ => Registration::OtherKey,
        }
    }

    pub fn name(self) -> &'static str {
        self.words().0
    }

    pub fn text(self) -> &'static str {
        self.words().1
    }

    fn words(self) -> (&'static str, &'static str) {
        match self {
            Registration::Final => ("final", "registered and final"),
            Registration::Sent => ("sent", "registered, not final yet"),
            Registration::Consolidating => ("consolidating", "consolidating at Izar"),
            Registration::OtherKey => ("other_key", "registered with ANOTHER KEY"),
            Registration::OtherVrfRoot => ("other_vrf_root", "registered with ANOTHER VRF ROOT"),
            Registration::Unregistered => ("unregistered", "unregistered"),
            Registration::NoKey => ("no_key", "without a key"),
            Registration::Unknown => ("unknown", "with unknown registration"),
        }
    }
}

/// When this node's keeper can sign again after its start.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PqSigning {
    pub usable_from: eth::Slot,
    /// Until then, a restart of this node or another can lose signatures.
    pub settled_from: eth::Slot,
}

pub(crate) fn operators(numbers: &[u8]) -> String {
    format!(
        "operator{} {}",
        if numbers.len() == 1 { "" } else { "s" },
        listed(numbers.iter().map(u8::to_string))
    )
}

impl PqCeremony {
    /// Whether every operator has the stock and a backup, so that the keys may be registered.
    pub fn is_ready(&self) -> bool {
        let Progress { stage, without_stock, without_backup, .. } = &self.progress;
        *stage == Stage::Complete && without_stock.is_empty() && without_backup.is_empty()
    }

    pub fn text(&self) -> String {
        let Progress { stage, waiting_for, stored_bytes, without_stock, without_backup, making } =
            &self.progress;
        let stock =
            format!("{}% of {}", stored_bytes * 100 / self.stock_bytes.max(1), size(self.stock_bytes));

        let text = match stage {
            Stage::Pairing => "connecting to the other operators".to_owned(),
            Stage::Unconfirmed => "waiting for you to compare the verification code".to_owned(),
            Stage::Stock if let Some(making) = making => {
                return making_text(format!("making keys, {stock}"), making, waiting_for);
            }
            Stage::Stock => format!("making and transferring keys, {stock}"),
            Stage::Roots => format!("computing a VRF tree, with {stock} stored"),
            Stage::Audit => "testing the keys".to_owned(),
            Stage::Complete if *stored_bytes < self.stock_bytes => {
                format!("complete, checking or fetching the key files, {stock}")
            }
            Stage::Complete if !without_stock.is_empty() => {
                format!("complete, not confirmed by {}", operators(without_stock))
            }
            Stage::Complete if !without_backup.is_empty() => {
                format!("complete, not backed up by {}", operators(without_backup))
            }
            Stage::Complete => "complete, and backed up by all operators".to_owned(),
            Stage::Failed(failure) => format!("failed: {}", failure.text()),
        };
        if waiting_for.is_empty() { text } else { format!("{text}, waiting for {}", operators(waiting_for)) }
    }
}

fn making_text(stock: String, making: &MakingProgress, absent: &[u8]) -> String {
    let MakingProgress { leaves_per_hour, seconds_left, slowest, failed_trials, suspects } = making;
    let mut parts = vec![stock];

    parts.extend(seconds_left.map(|left| {
        format!("{} an hour, about {} left", count(*leaves_per_hour, "signature"), duration(left))
    }));
    parts.extend(slowest.map(|operator| format!("operator {operator} is the slowest")));
    if !absent.is_empty() {
        parts.push(format!("without {} (offline, relayed or too slow)", operators(absent)));
    }
    if *failed_trials > 0 {
        parts.push(format!("{} FAILED, suspecting {}", count(*failed_trials, "trial"), operators(suspects)));
    }
    parts.join(", ")
}

impl PqKeys {
    /// Derives the counts and the text.
    #[must_use]
    pub fn summed_up(mut self) -> PqKeys {
        self.registrations.clear();
        self.validators
            .iter()
            .for_each(|validator| *self.registrations.entry(validator.registration).or_default() += 1);

        let counts = self.registrations.iter().map(|(state, count)| format!("{count} {}", state.text()));
        let unready = self.ceremonies.iter().filter(|ceremony| !ceremony.is_ready()).map(PqCeremony::text);
        let deadline =
            self.deadline_s.map(|time| format!("must be final before {}", cluster::utc_time(time)));

        let first_end =
            self.validators.iter().filter_map(|it| it.lasts_until_s).min().filter(|_| self.are_signing);
        let first_end = first_end.map(|time| format!("the first key ends on {}", cluster::utc_time(time)));
        self.text = Vec::from_iter(unready.chain(counts).chain(deadline).chain(first_end)).join("; ");
        self
    }

    pub(crate) fn keys_in(&self, states: &[Registration]) -> Vec<GroupKey> {
        self.validators
            .iter()
            .filter(|it| states.contains(&it.registration))
            .map(|it| it.public_key)
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_finalized_registration_of_both_own_roots_is_final() {
        let own = [(PublicKey([1; 40]), VrfRoot([2; 40])), (PublicKey([3; 40]), VrfRoot([4; 40]))];
        let judge = |key, root, is_finalized| {
            Registration::of(&[key; 40], &[root; 40], is_finalized, own.into_iter()).name()
        };

        let cases =
            [judge(1, 2, true), judge(3, 4, false), judge(1, 4, true), judge(1, 0, false), judge(5, 2, true)];
        assert_eq!(cases, ["final", "sent", "other_vrf_root", "other_vrf_root", "other_key"]);
    }

    #[test]
    fn the_progress_without_a_dealer_has_stable_json_and_names_who_holds_it_up() {
        let json = serde_json::json!({
            "id": eth::Root::ZERO, "stock_bytes": 4_000_000, "stage": "stock", "waiting_for": [3], "stored_bytes": 1_000_000,
            "without_stock": [], "without_backup": [],
            "making": { "leaves_per_hour": 900, "seconds_left": 1_800, "slowest": 1, "failed_trials": 2, "suspects": [0, 2] },
        });
        let ceremony: PqCeremony = serde_json::from_value(json.clone()).expect("valid");

        assert_eq!(serde_json::json!(ceremony), json);
        assert_eq!(
            ceremony.text(),
            "making keys, 25% of 4 MB, 900 signatures an hour, about 30 minutes left, operator 1 is the slowest, without operator 3 \
             (offline, relayed or too slow), 2 trials FAILED, suspecting operators 0 and 2"
        );
    }

    #[test]
    fn the_json_is_stable() {
        let progress = Progress {
            stage: Stage::Stock,
            waiting_for: vec![2],
            stored_bytes: 5,
            without_stock: vec![0],
            without_backup: vec![1],
            making: None,
        };
        let key = GroupKey(eth::PublicKeyBytes([1; 48]));
        let keys = PqKeys {
            ceremonies: vec![PqCeremony { id: eth::Root::ZERO, stock_bytes: 10, progress }],
            validators: vec![PqValidator {
                public_key: key,
                index: Some(ValidatorIndex(7)),
                registration: Registration::NoKey,
                lasts_until_s: None,
            }],
            ..PqKeys::default()
        };

        assert_eq!(
            serde_json::json!(keys.summed_up()),
            serde_json::json!({
                "ceremonies": [{
                    "id": eth::Root::ZERO, "stock_bytes": 10, "stage": "stock", "waiting_for": [2], "stored_bytes": 5,
                    "without_stock": [0], "without_backup": [1],
                }],
                "validators": [{ "public_key": key, "index": "7", "registration": "no_key" }],
                "registrations": { "no_key": 1 }, "deadline_s": null, "are_signing": false,
                "text": "making and transferring keys, 50% of 1 MB, waiting for operator 2; 1 without a key",
            })
        );
    }
}
