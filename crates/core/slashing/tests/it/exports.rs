//! Exported histories, and imports of records in any order.

use eth::{Epoch, Slot};
use slashing::{
    Interchange, Ledger, MemoryStore, RETAINED_BLOCKS, SignedAttestation, SignedBlock, Strategy,
    ValidatorHistory,
};

use crate::setting::*;

/// The sources and targets of the only validator's exported votes.
fn exported_votes(ledger: &Ledger<MemoryStore>) -> Vec<(u64, u64)> {
    let file = ledger.export();
    let votes = file.data[0].signed_attestations.iter();
    votes.map(|vote| (vote.source_epoch.0, vote.target_epoch.0)).collect()
}

/// A file with these votes and blocks of validator 1, in this order.
fn file_of(votes: &[(u64, u64)], slots: &[u64]) -> Interchange {
    let signing_root = Some(root(1));
    let vote = |&(source, target): &(u64, u64)| SignedAttestation {
        source_epoch: Epoch(source),
        target_epoch: Epoch(target),
        signing_root,
    };
    let history = ValidatorHistory {
        pubkey: key(1).0,
        signed_blocks: slots.iter().map(|slot| SignedBlock { slot: Slot(*slot), signing_root }).collect(),
        signed_attestations: votes.iter().map(vote).collect(),
    };
    Interchange::new(NETWORK, vec![history])
}

#[test]
fn an_export_has_the_floor_and_each_vote_above_it() {
    let mut ledger = ledger_of([key(1)]);
    ledger.raise(&[(key(1), votes(4, 5))]).expect("the store works");
    for (source, target) in [(4, 6), (5, 7)] {
        assert_eq!(verdict(&mut ledger, vote(key(1), source, target, root(1))), "granted");
    }
    assert_eq!(exported_votes(&ledger), [(4, 5), (4, 6), (5, 7)]);
    assert_eq!(ledger.export().metadata.genesis_validators_root, ledger.genesis_validators_root());
    assert_eq!(ledger.genesis_validators_root(), NETWORK);
}

#[test]
fn both_votes_of_an_imported_double_vote_are_exported() {
    let mut ledger = ledger_of([key(1)]);
    ledger.import(&file_of(&[(3, 6), (5, 6)], &[]), Strategy::Complete).expect("imports");
    assert_eq!(exported_votes(&ledger), [(3, 6), (5, 6)]);
}

/// Importers take the lowest source and target of a file as the floor.
#[test]
fn a_vote_that_would_lower_the_floor_is_exported_as_part_of_the_watermark() {
    let mut ledger = ledger_of([key(1)]);
    ledger.import(&file_of(&[(8, 9), (3, 10)], &[]), Strategy::Complete).expect("imports");
    assert_eq!(exported_votes(&ledger), [(8, 10)]);
}

#[test]
fn pruned_blocks_stay_protected_by_the_floor() {
    let mut ledger = ledger_of([key(1)]);
    for slot in 1..=RETAINED_BLOCKS as u64 + 10 {
        assert_eq!(verdict(&mut ledger, block(key(1), slot, root(1))), "granted");
    }
    assert_eq!(ledger.floor(&key(1)).and_then(|floor| floor.block), Some(Slot(10)));
    assert_eq!(ledger.export().data[0].signed_blocks.len(), RETAINED_BLOCKS + 1);
    assert_eq!(verdict(&mut ledger, block(key(1), 10, root(2))), "slot_below_watermark");
    assert_eq!(verdict(&mut ledger, block(key(1), 11, root(1))), "granted", "still held exactly");
}

#[test]
fn an_import_reports_two_messages_for_one_duty_and_no_others() {
    let mut ledger = ledger_of([key(1)]);
    for ours in [vote(key(1), 4, 5, root(2)), block(key(1), 170, root(2))] {
        assert_eq!(verdict(&mut ledger, ours), "granted");
    }
    let imported = ledger.import(&file_of(&[(4, 5), (5, 6)], &[170, 171]), Strategy::Complete);
    let conflicts = imported.expect("imports").conflicts;
    let reported: Vec<_> = conflicts.iter().map(|conflict| conflict.why.code()).collect();
    assert_eq!(reported, ["double_vote", "conflicting_block"]);
}

#[test]
fn the_order_of_records_in_a_file_does_not_matter() {
    let (votes, slots) = ([(1, 2), (2, 3), (3, 4)], [20, 30, 40]);
    let backwards = file_of(&[(3, 4), (2, 3), (1, 2)], &[40, 30, 20]);
    for strategy in [Strategy::Minimal, Strategy::Complete] {
        let ledgers = [file_of(&votes, &slots), backwards.clone()].map(|file| {
            let mut ledger = ledger_of([key(1)]);
            ledger.import(&file, strategy).expect("imports");
            ledger
        });
        assert_eq!(ledgers[0].floor(&key(1)), ledgers[1].floor(&key(1)), "{strategy:?}");
        assert_eq!(ledgers[0].export(), ledgers[1].export(), "{strategy:?}");
    }
}

/// An importer would permit it again.
#[test]
fn a_vote_that_may_not_be_repeated_is_exported_without_its_signing_root() {
    let mut ledger = ledger_of([key(1)]);
    ledger.import(&file_of(&[(3, 6), (5, 6), (6, 7)], &[]), Strategy::Complete).expect("imports");
    let file = ledger.export();
    let roots: Vec<_> = file.data[0].signed_attestations.iter().map(|vote| vote.signing_root).collect();
    assert_eq!(roots, [None, None, Some(root(1))], "the first two are a double vote");
}
