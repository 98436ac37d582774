//! Granted signatures are on disk.

use slashing::{Fault, Item, Ledger, MemoryStore};

use crate::oracle::are_slashable;
use crate::setting::*;

/// A small generator of xorshift numbers.
struct Random(u64);

impl Random {
    fn below(&mut self, bound: u64) -> u64 {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        (self.0 >> 16) % bound
    }

    /// A vote or a block not far from that epoch.
    fn item(&mut self, epoch: u64) -> Item {
        let (key, signing_root) = (key(1 + self.below(3) as u8), root(1 + self.below(3) as u8));
        let target = epoch + self.below(4);
        match self.below(3) {
            0 => block(key, target, signing_root),
            _ => vote(key, target.saturating_sub(1 + self.below(3)), target, signing_root),
        }
    }
}

/// The ledger that a new process opens after a power loss.
fn after_power_loss(ledger: &Ledger<MemoryStore>) -> Ledger<MemoryStore> {
    Ledger::open(ledger.store().clone().crash(false)).expect("loads")
}

#[test]
fn granted_signatures_survive_a_power_loss() {
    for seed in 1..=60 {
        let random = &mut Random(0x9e37_79b9_7f4a_7c15 ^ seed);
        let mut ledger = ledger_of([key(1), key(2), key(3)]);
        let mut granted: Vec<Item> = vec![];
        for epoch in 3..40 {
            let items = (0..1 + random.below(4)).map(|_| random.item(epoch)).collect::<Vec<_>>();
            // Items of one kind and slot, as in a duty.
            let items = items.iter().filter(|item| request(vec![**item]).duty == request(items.clone()).duty);
            let query = request(items.copied().collect());
            // After a failure the ledger is reopened, as when a node starts.
            if random.below(8) == 0 && ledger.compact().is_err() {
                ledger = after_power_loss(&ledger);
            }
            if random.below(6) == 0 {
                let mut store = ledger.into_store();
                store.fail_next(if random.below(2) == 0 { Fault::Write } else { Fault::Sync });
                ledger = Ledger::open(store).expect("loads");
            }
            let Ok(permit) = ledger.permit(query) else {
                ledger = after_power_loss(&ledger);
                continue;
            };
            let found = after_power_loss(&ledger);
            for item in permit.granted() {
                assert_eq!(found.check(&request(vec![*item])), [Ok(())], "seed {seed}: it is not there");
            }
            granted.extend_from_slice(permit.granted());
            for earlier in &granted {
                let other = Item { signing_root: root(99), ..*earlier };
                assert!(are_slashable(earlier, &other));
                let verdicts = found.check(&request(vec![other]));
                assert!(verdicts[0].is_err(), "seed {seed}: {earlier:?} is forgotten");
            }
            assert_eq!(found.export(), ledger.export(), "seed {seed}");
        }
        assert!(granted.len() > 10, "seed {seed}: {}", granted.len());
    }
}
