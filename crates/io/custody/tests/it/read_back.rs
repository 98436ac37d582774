//! Tests that reopening a ledger's file restores the same ledger after any sequence of operations.

use custody::SqliteStore;
use eth::{Epoch, Slot};
use slashing::{AttestationEpochs, Handover, Ledger, MemoryStore, Store, Strategy, Watermark};

use crate::setting::*;

/// Every way in which a ledger changes.
#[derive(Clone, Copy, Debug)]
enum Change {
    Vote,
    Block,
    RaiseVotes,
    RaiseBlocks,
    Reconcile,
    Import(Strategy),
    Compact,
    Promise,
    Withdraw,
}

const CHANGES: [Change; 10] = [
    Change::Vote,
    Change::Block,
    Change::RaiseVotes,
    Change::RaiseBlocks,
    Change::Reconcile,
    Change::Import(Strategy::Minimal),
    Change::Import(Strategy::Complete),
    Change::Compact,
    Change::Promise,
    Change::Withdraw,
];

/// Makes the change at that height. Source, target and slot all differ, so that none can stand in for another.
fn apply(ledger: &mut Ledger<SqliteStore>, change: Change, height: u64) {
    let vote = Some(AttestationEpochs { source: Epoch(height - 2), target: Epoch(height) });
    let block = Some(Slot(32 * height + 5));
    match change {
        Change::Vote => record_votes(ledger, [key(1), key(2)], height),
        Change::Block => record_block(ledger, key(2), 32 * height + 5),
        Change::RaiseVotes => ledger.raise(&[(key(2), Watermark { vote, block: None })]).expect("written"),
        Change::RaiseBlocks => ledger.raise(&[(key(2), Watermark { vote: None, block })]).expect("written"),
        Change::Reconcile => drop(ledger.reconcile(&[(key(2), Watermark { vote, block })]).expect("written")),
        Change::Import(strategy) => {
            let mut other = Ledger::open(MemoryStore::new(NETWORK)).expect("an empty store opens");
            other.register([key(2)]).expect("an empty store takes keys");
            other.raise(&[(key(2), Watermark { vote, block })]).expect("written");
            ledger.import(&other.export(), strategy).expect("imported");
        }
        Change::Compact => ledger.compact().expect("written"),
        Change::Promise => {
            let handover = Handover { last_epoch: Epoch(100), slots_per_epoch: 32 };
            ledger.promise_handover(handover).expect("written").expect("nothing later is signed");
        }
        Change::Withdraw => ledger.withdraw_handover().expect("written"),
    }
}

fn all_of<S: Store>(ledger: &Ledger<S>) -> impl PartialEq + std::fmt::Debug + use<S> {
    let bounds = [key(1), key(2)].map(|key| (ledger.watermark(&key), ledger.floor(&key)));
    (ledger.export(), bounds, ledger.handover())
}

#[test]
fn every_change_after_every_other_is_read_back_from_the_file() {
    for (first, second) in CHANGES.into_iter().flat_map(|first| CHANGES.map(|second| (first, second))) {
        let (directory, owner) = (fast_directory(), owner([key(1), key(2)]));
        let path = directory.path().join("ledger.sqlite");
        let mut ledger = create(&path, &owner);
        apply(&mut ledger, Change::Vote, 3);
        apply(&mut ledger, Change::Block, 3);
        for (change, height) in [(first, 10), (second, 20)] {
            apply(&mut ledger, change, height);
            let before = all_of(&ledger);
            drop(ledger);
            ledger = open(&path, &owner);
            assert_eq!(all_of(&ledger), before, "{change:?} of {first:?} and {second:?}");
        }
    }
}
