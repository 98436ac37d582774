//! Shared test helpers: a node's configuration, and an in-memory ledger.

mod config;
mod kills;

use std::fs;
use std::path::Path;

use cluster::{GroupKey, NewCluster};
use custody::Custody;
use slashing::{Ledger, Request};
use store::clock::EpochClock;

use crate::Config;

/// Writes the cluster lock `json`, and the identity key of the node with index 1 in `cluster`, into the directory `place`. Returns that
/// node's configuration.
pub(crate) fn config(place: &Path, cluster: &NewCluster, json: &[u8]) -> Config {
    fs::write(place.join("lock"), json).expect("written");
    fs::write(place.join("key"), cluster.nodes[1].key.to_text().as_bytes()).expect("written");
    config::at(place)
}

/// Returns a dummy link to the keeper (the process that holds the key shares), for testing components that never use it. Any request
/// panics.
pub(crate) fn no_keeper() -> crate::keeper::link::Link {
    crate::keeper::link::Link::new(|_| panic!("the keeper is asked"))
}

pub(crate) fn in_memory(validators: &[GroupKey]) -> Custody {
    let store = slashing::MemoryStore::new(eth::Root([7; 32]));
    let mut ledger = Ledger::open(store).expect("an empty store opens");
    ledger.register(validators.iter().copied()).expect("memory can be written");
    let clock = EpochClock { genesis_time: 0, slot_duration_ms: 12_000, slots_per_epoch: 8 };
    Custody::start(ledger, clock, || Err::<Ledger<slashing::MemoryStore>, _>("it never closes"))
}

/// Builds a request for the slashing protection database's permission to sign an attestation with source epoch 0 and target epoch `target`.
pub(crate) fn vote_request(key: GroupKey, target: u64) -> Request {
    use eth::{Epoch, Root, Slot};
    let what = slashing::Signable::Attestation { source: Epoch(0), target: Epoch(target) };
    let duty = slashing::DutyId { slot: Slot(target * 8), kind: slashing::Kind::Attestation };
    let items = vec![slashing::Item { key, what, signing_root: Root([1; 32]) }];
    Request { duty, items }
}

/// Asks the slashing protection database for permission to sign an attestation with source epoch 0 and target epoch `target`. Returns the
/// rejection code if it refuses.
pub(crate) async fn vote(
    ledger: &custody::CustodyHandle,
    key: GroupKey,
    target: u64,
) -> Result<(), &'static str> {
    let permit = ledger.permit(vote_request(key, target)).await.expect("memory can be written");
    permit.refused().first().map_or(Ok(()), |(_, rejection)| Err(rejection.code()))
}
