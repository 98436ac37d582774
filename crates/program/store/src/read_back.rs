//! Tests that a node can read its stored partial signatures back after a restart. The tests cover every kind of duty that is stored.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bls::ShareIndex;
use cluster::GroupKey;
use duty::{Duty, DutyKind, Partial, PartialSet, Signed};
use eth::{
    Epoch, Fork, Genesis, Preset, PublicKeyBytes, Root, SignatureBytes, SignedVoluntaryExit, Slot, Spec,
    SubcommitteeIndex, SyncAggregatorSelectionData, ValidatorIndex, Version, VoluntaryExit,
};
use qbft::PeerIndex;
use wire::charon::Codec;

use crate::DataDirectory;
use crate::exits::ExitStore;
use crate::selections::SelectionStore;

fn spec() -> Spec {
    let genesis = Genesis {
        genesis_time: 0,
        genesis_validators_root: Root::ZERO,
        genesis_fork_version: Version([0, 0, 0, 1]),
    };
    Spec::local(Preset::Minimal, genesis, 12_000, Fork::Fulu)
}

fn key(validator: u8) -> GroupKey {
    GroupKey(PublicKeyBytes([validator; 48]))
}

/// Creates one node's dummy partial signatures for a duty, for two validators. The signatures are not valid.
fn partial_set(duty: Duty, peer: u8, signed: impl Fn(ValidatorIndex) -> Signed) -> PartialSet {
    let share = ShareIndex::new(peer + 1).expect("not zero");
    let partial = |validator: u8| {
        // The bytes differ for each peer and validator, so that the tests detect a mix-up.
        let signature = SignatureBytes([16 * peer + validator; 96]);
        (key(validator), Partial { share, signed: signed(ValidatorIndex(validator.into())), signature })
    };
    PartialSet { duty, partials: [1, 2].map(partial).into() }
}

/// Creates test data to store and read back: partial selection proofs from `peer` for `duty`. The list is empty if this kind of duty has no
/// selection proofs.
fn selections(duty: Duty, peer: u8) -> Vec<PartialSet> {
    let slot = duty.slot;
    match duty.kind {
        DutyKind::PrepareAggregator => {
            vec![partial_set(duty, peer, |validator| Signed::CommitteeSelection { slot, validator })]
        }
        DutyKind::PrepareSyncContribution => {
            // Two of the four subcommittees serve as samples.
            let first_and_last_subcommittee = [0, 3];
            let data = first_and_last_subcommittee.map(|index| SyncAggregatorSelectionData {
                slot,
                subcommittee_index: SubcommitteeIndex(index),
            });
            data.map(|data| partial_set(duty, peer, |validator| Signed::SyncSelection { data, validator }))
                .into()
        }
        DutyKind::Proposer
        | DutyKind::Attester
        | DutyKind::Signature
        | DutyKind::Exit
        | DutyKind::BuilderRegistration
        | DutyKind::Randao
        | DutyKind::Aggregator
        | DutyKind::SyncMessage
        | DutyKind::SyncContribution
        | DutyKind::InfoSync
        | DutyKind::PayloadAttestation
        | DutyKind::ProposerPreferences
        | DutyKind::Payload
        | DutyKind::BuilderRequests => Vec::new(),
    }
}

/// Opens a new `SelectionStore`, as after a restart, and asserts that it loads exactly the `expected` partial selection proofs. Retries for
/// up to a minute, because the instance that stored them may still be writing in the background.
fn reopen_and_assert_sets(
    data: &DataDirectory,
    codec: &Codec,
    now: Epoch,
    expected: &[(PeerIndex, PartialSet)],
) -> SelectionStore {
    let texts =
        |sets: &[(PeerIndex, PartialSet)]| sets.iter().map(|set| format!("{set:?}")).collect::<BTreeSet<_>>();
    let expected_texts = texts(expected);
    let deadline = Instant::now() + Duration::from_secs(60);
    loop {
        let (store, found) = SelectionStore::open(data, codec, now);
        let found_texts = texts(&found);
        if found_texts == expected_texts {
            return store;
        }
        assert!(
            Instant::now() < deadline,
            "epoch {now}: {:?}",
            found_texts.symmetric_difference(&expected_texts).next()
        );
        std::thread::yield_now();
    }
}

#[test]
fn stored_selection_proofs_survive_restarts_until_their_epoch_is_over() {
    let place = tempfile::tempdir().expect("a directory");
    let node = cluster::NodeKey::from_bytes(&[7; 32]).expect("a key").public_key();
    let data = DataDirectory::at(place.path());
    let codec = Codec::new(vec![node; 4], Arc::new(spec()));
    let mut stored: Vec<(PeerIndex, PartialSet)> = Vec::new();
    let first_and_last_peer = [0, 3];
    // Each tuple is one run of the node: the current epoch, and the slots whose proofs are stored. An epoch has 8 slots. The second run
    // adds to the files of the first run.
    let runs = [(2, &[16, 24, 39][..]), (2, &[23, 31]), (3, &[40]), (4, &[]), (6, &[])];
    for (now, slots) in runs {
        let now = Epoch(now);
        stored.retain(|(_, set)| spec().epoch_of(set.duty.slot) >= now);
        let store = reopen_and_assert_sets(&data, &codec, now, &stored);
        let duties = slots.iter().flat_map(|slot| DutyKind::ALL.map(|kind| Duty::new(Slot(*slot), kind)));
        for duty in duties {
            for peer in first_and_last_peer {
                for set in selections(duty, peer) {
                    store.store(PeerIndex(peer), &set, &codec, &spec(), now);
                    stored.push((PeerIndex(peer), set));
                }
            }
        }
        reopen_and_assert_sets(&data, &codec, now, &stored);
    }
}

#[test]
fn each_stored_exit_survives_restarts_until_it_is_deleted() {
    let place = tempfile::tempdir().expect("a directory");
    let restarted = || ExitStore::partial(&DataDirectory::at(place.path()));
    let mut stored = Vec::new();
    for epoch in [Epoch(1), Epoch(11)] {
        let exit_of = |validator_index| VoluntaryExit { epoch, validator_index };
        let set = partial_set(Duty::new(spec().first_slot(epoch), DutyKind::Exit), 0, |index| {
            Signed::Exit(exit_of(index))
        });
        restarted().store(&set);
        for (key, partial) in set.partials {
            // Every byte of a test key is the validator's index.
            let GroupKey(PublicKeyBytes(key_bytes)) = key;
            let message = exit_of(ValidatorIndex(key_bytes[0].into()));
            stored.push((key, SignedVoluntaryExit { message, signature: partial.signature }));
        }
    }
    while let Some((key, last)) = stored.last().copied() {
        let found = restarted().load();
        assert!(
            found.len() == stored.len() && stored.iter().all(|(_, exit)| found.contains(exit)),
            "{found:?}"
        );
        restarted().delete(&key, last.message.epoch);
        stored.pop();
    }
    assert_eq!(restarted().load(), []);
}
