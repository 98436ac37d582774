//! Detects a slashing as soon as a block includes it, instead of waiting for the next epoch's query for all validators.
//!
//! A slashing event arrives before a block includes the slashing, and proves nothing by itself. So the event only makes the node poll that
//! validator's status for a while.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use duty::Input;
use eth::{Slot, ValidatorIndex};
use parking_lot::Mutex;
use serde::Deserialize;
use tokio::sync::{Notify, mpsc, watch};

use super::ChainClient;

pub(super) const TOPICS: [&str; 2] = ["attester_slashing", "proposer_slashing"];

/// How many times per slot to query the status of possibly slashed validators, however many events a beacon node sends. One query is not
/// enough, because the queried beacon node may get the block later than the beacon node that announced it.
const QUERIES_A_SLOT: u32 = 4;

#[derive(Default)]
pub(super) struct SlashingWatch {
    /// The cluster's validators that appeared in a slashing event, each with the last slot in which its status is polled.
    suspects: Mutex<BTreeMap<ValidatorIndex, Slot>>,
    events: Notify,
    /// The recently slashed validators. They trigger the brake, which stops the cluster's other validators after a slashing.
    pub(super) recent: watch::Sender<BTreeSet<ValidatorIndex>>,
}

#[derive(Deserialize)]
struct AttesterSlashing {
    attestation_1: Attesters,
    attestation_2: Attesters,
}

#[derive(Deserialize)]
struct Attesters {
    attesting_indices: BTreeSet<ValidatorIndex>,
}

#[derive(Deserialize)]
struct ProposerSlashing {
    signed_header_1: SignedHeader,
}

#[derive(Deserialize)]
struct SignedHeader {
    message: Proposer,
}

#[derive(Deserialize)]
struct Proposer {
    proposer_index: ValidatorIndex,
}

/// Parses a `proposer_slashing` or `attester_slashing` event, and returns the validators that the event accuses. For an attester slashing,
/// these are the validators that signed both attestations.
fn named_by(topic: &str, data: &str) -> Result<Vec<ValidatorIndex>, serde_json::Error> {
    if topic == "proposer_slashing" {
        return Ok(vec![
            serde_json::from_str::<ProposerSlashing>(data)?.signed_header_1.message.proposer_index,
        ]);
    }
    let AttesterSlashing { attestation_1, attestation_2 } = serde_json::from_str(data)?;
    Ok(attestation_1.attesting_indices.intersection(&attestation_2.attesting_indices).copied().collect())
}

impl ChainClient {
    /// Handles an `attester_slashing` or `proposer_slashing` event from a beacon node.
    ///
    /// The event alone does not prove that a validator was slashed. So if it names any of the cluster's validators, this node polls their
    /// status for one epoch to find out.
    pub(super) fn note_slashing_event(&self, topic: &str, data: &str) -> Result<(), serde_json::Error> {
        let mut named = named_by(topic, data)?;
        let own = self.own_indices();
        named.retain(|index| own.contains_key(index));
        drop(own);
        let until = Slot(self.current_slot().0.saturating_add(self.config.spec.slots_per_epoch));
        self.state.slashings.suspects.lock().extend(named.into_iter().map(|index| (index, until)));
        self.state.slashings.events.notify_one();
        Ok(())
    }

    /// Polls the validators that appeared in slashing events, and reports the slashed ones to the duty engine through `inputs`. Returns
    /// when the engine has stopped.
    pub(super) async fn watch_slashings(&self, inputs: &mpsc::Sender<Input>) {
        let report_slashed = async {
            let mut recent = self.state.slashings.recent.subscribe();
            let mut reported: BTreeSet<ValidatorIndex> = BTreeSet::new();
            loop {
                let slashed = recent.borrow_and_update().clone();
                if slashed != reported {
                    reported.clone_from(&slashed);
                    if inputs.send(Input::Slashed(slashed)).await.is_err() {
                        return;
                    }
                }
                if recent.changed().await.is_err() {
                    return;
                }
            }
        };
        tokio::select! {
            () = report_slashed => {}
            () = self.query_suspects() => {}
        }
    }

    async fn query_suspects(&self) {
        let slot = Duration::from_millis(self.config.spec.slot_duration_ms);
        loop {
            let keys = self.suspects();
            if keys.is_empty() {
                self.state.slashings.events.notified().await;
                continue;
            }
            let next = tokio::time::Instant::now() + slot / QUERIES_A_SLOT;
            if let Ok(Ok(response)) =
                tokio::time::timeout(slot, self.config.client.validators_in_background(&keys)).await
            {
                self.take_validators(&response).await;
            }
            tokio::time::sleep_until(next).await;
        }
    }

    /// Returns the keys of the validators to poll: those with a recent slashing event that are not yet known to be slashed.
    fn suspects(&self) -> Vec<eth::PublicKeyBytes> {
        let slot = self.current_slot();
        let mut suspects = self.state.slashings.suspects.lock();
        suspects.retain(|_, until| slot <= *until);
        let own = self.own_indices();
        let open = suspects.keys().filter(|index| !self.state.progress.is_slashed(**index));
        open.filter_map(|index| Some(own.get(index)?.0)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_event_names_the_proposer_or_those_that_signed_both_attestations() {
        let votes = r#"{"attestation_1":{"attesting_indices":["1","5","9"],"signature":"0x"},"attestation_2":{"attesting_indices":["5","8"]}}"#;
        let blocks =
            r#"{"signed_header_1":{"message":{"slot":"3","proposer_index":"7"}},"signed_header_2":{}}"#;
        assert_eq!(named_by("attester_slashing", votes).expect("an event"), [ValidatorIndex(5)]);
        assert_eq!(named_by("proposer_slashing", blocks).expect("an event"), [ValidatorIndex(7)]);
        assert!(named_by("attester_slashing", blocks).is_err());
    }
}
