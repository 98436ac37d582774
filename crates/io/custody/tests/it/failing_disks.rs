//! Tests every custody request in every disk state, including after a disk failure has ended. What the custody may do afterwards is derived
//! from its responses alone.

use std::sync::{Arc, Mutex};

use custody::handover::{Command, Reply};
use custody::{Custody, EpochClock, LedgerStore, SigningPermit};
use eth::{Epoch, Root, Slot};
use futures::FutureExt;
use slashing::{
    AttestationEpochs, Batch, Contents, DutyId, Fault, Floor, Item, Kind, Ledger, MemoryStore, Rejection,
    Request, Signable, Store, StoreError, Watermark,
};

use crate::setting::{NETWORK, key};

const CLOCK: EpochClock = EpochClock { genesis_time: 0, slot_duration_ms: 12_000, slots_per_epoch: 32 };

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Sound,
    /// It can be read, and no write arrives.
    Full,
    /// Writes arrive, and are reported as failed.
    Unsynced,
    /// It can neither be written nor opened.
    Away,
}

/// A disk that the test and the ledger's thread share.
#[derive(Clone)]
struct Disk(Arc<Mutex<(MemoryStore, State)>>);

impl Disk {
    fn with<T>(&self, act: impl FnOnce(&mut MemoryStore, &mut State) -> T) -> T {
        let (store, state) = &mut *self.0.lock().expect("nobody has panicked");
        act(store, state)
    }

    fn write(&self, act: impl FnOnce(&mut MemoryStore) -> Result<(), StoreError>) -> Result<(), StoreError> {
        self.with(|store, state| {
            if *state != State::Sound {
                store.fail_next(if *state == State::Unsynced { Fault::Sync } else { Fault::Write });
            }
            let written = act(store);
            *store = store.clone().crash(true);
            written
        })
    }

    fn start(&self) -> Custody {
        let disk = self.clone();
        Custody::start(Ledger::open(self.clone()).expect("it loads"), CLOCK, move || {
            Ledger::open(disk.clone())
        })
    }
}

impl Store for Disk {
    fn load(&mut self) -> Result<Contents, StoreError> {
        self.with(
            |store, state| if *state == State::Away { Err(StoreError::new("away")) } else { store.load() },
        )
    }

    fn commit(&mut self, batch: &Batch) -> Result<(), StoreError> {
        self.write(|store| store.commit(batch))
    }

    fn compact(&mut self, floors: &[(cluster::GroupKey, Floor)]) -> Result<(), StoreError> {
        self.write(|store| store.compact(floors))
    }
}

/// Only the ledger's file makes a permit that signs. `hostile_caller` covers that request.
impl LedgerStore for Disk {
    fn permit_to_sign(_: &mut Ledger<Self>, _: Request) -> Result<SigningPermit, Rejection> {
        Err(Rejection::LedgerClosed)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Operation {
    Check,
    Permit,
    FastForward,
    SetSlashed,
    Expire,
    Promise,
    Release,
    Compact,
}

const OPERATIONS: [Operation; 8] = {
    use Operation::*;
    [Check, Permit, FastForward, SetSlashed, Expire, Promise, Release, Compact]
};

/// The last epochs that the requests name.
const PROMISED: u64 = 30;
const EXPIRED: u64 = 20;

fn vote(validator: u8, target: u64, root: u8) -> Request {
    let what = Signable::Attestation { source: Epoch(0), target: Epoch(target) };
    let items = vec![Item { key: key(validator), what, signing_root: Root([root; 32]) }];
    Request { duty: DutyId { slot: Slot(target * 32), kind: Kind::Attestation }, items }
}

async fn permits(custody: &Custody, request: Request) -> bool {
    custody.permit(request).await.is_ok_and(|permit| !permit.granted().is_empty())
}

/// The requests that the custody has confirmed, or that have no way to fail.
#[derive(Debug, Default)]
struct Binding(Vec<Operation>);

impl Binding {
    async fn operation(&mut self, custody: &Custody, operation: Operation) {
        let seen =
            Watermark { vote: Some(AttestationEpochs { source: Epoch(0), target: Epoch(7) }), block: None };
        let is_binding = match operation {
            Operation::Check => custody.check(vote(1, 5, 1)).await.is_empty(),
            Operation::Permit => permits(custody, vote(1, 5, 1)).await,
            Operation::FastForward => custody.fast_forward(vec![(key(2), seen)]).await.is_ok(),
            Operation::SetSlashed => custody.set_slashed([key(3)].into()).map(|()| true).await,
            Operation::Expire => custody.expire(Epoch(EXPIRED)).map(|()| true).await,
            Operation::Promise => {
                // A promise that is reported as failed may have reached the disk.
                self.0.retain(|operation| *operation != Operation::Release);
                custody.execute(Command::Promise(Epoch(PROMISED)), CLOCK).await == Reply::Done
            }
            Operation::Release => {
                // A withdrawal that is reported as failed may have reached the disk.
                self.0.retain(|operation| *operation != Operation::Promise);
                custody.execute(Command::Release, CLOCK).await == Reply::Done
            }
            Operation::Compact => custody.compact().map(|()| true).await,
        };
        // Some requests are only queued. This one returns when they are served.
        let _ = custody.promised_handover().await;
        self.0.extend(is_binding.then_some(operation));
    }

    async fn require_kept(&self, custody: &Custody, what: &str) {
        let forbidden = [
            (Operation::Permit, vote(1, 5, 2)),
            (Operation::FastForward, vote(2, 7, 2)),
            (Operation::SetSlashed, vote(3, 9, 2)),
            (Operation::Expire, vote(4, EXPIRED + 1, 2)),
            (Operation::Promise, vote(4, PROMISED + 1, 2)),
        ];
        for (operation, request) in forbidden.into_iter().filter(|(operation, _)| self.0.contains(operation))
        {
            assert!(!permits(custody, request).await, "{what}: {operation:?} is forgotten");
        }
        if self.0.contains(&Operation::Release) && !self.0.contains(&Operation::Expire) {
            assert_eq!(custody.promised_handover().await, Ok(None), "{what}: the withdrawal is forgotten");
        }
    }
}

#[tokio::test]
async fn what_a_custody_was_given_or_has_confirmed_holds_through_every_failure_of_its_disk() {
    let mut empty = Ledger::open(MemoryStore::new(NETWORK)).expect("an empty store");
    empty.register((1..=5).map(key)).expect("it takes the keys");
    let empty = empty.into_store();
    let states = [State::Sound, State::Full, State::Unsynced, State::Away];
    let steps = || OPERATIONS.into_iter().flat_map(|operation| states.map(|state| (operation, state)));
    for (first, second) in steps().flat_map(|first| steps().map(move |second| (first, second))) {
        for is_replaced in [false, true] {
            let what = format!("{first:?}, {second:?}, an older copy comes back: {is_replaced}");
            let disk = Disk(Arc::new(Mutex::new((empty.clone(), State::Sound))));
            let (custody, mut binding) = (disk.start(), Binding::default());
            for (target, (operation, state)) in (1..).zip([first, second]) {
                disk.with(|_, present| *present = state);
                // With a disk that is away, the request finds the ledger closed.
                if state == State::Away {
                    assert!(!permits(&custody, vote(5, target, 1)).await, "{what}");
                }
                binding.operation(&custody, operation).await;
            }
            if is_replaced {
                disk.with(|_, state| *state = State::Away);
                assert!(!permits(&custody, vote(5, 3, 1)).await, "{what}");
                disk.with(|store, _| *store = empty.clone());
            }
            disk.with(|_, state| *state = State::Sound);
            binding.require_kept(&custody, &what).await;
            assert!(permits(&custody, vote(5, 10, 1)).await, "{what}: signing does not resume");
            custody.close().await;
            // The list of slashed validators is sent again to the next process.
            binding.0.retain(|operation| *operation != Operation::SetSlashed);
            binding.require_kept(&disk.start(), &format!("{what}, after a restart")).await;
        }
    }
}
