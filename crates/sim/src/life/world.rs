//! The locks, machines and backups of a world.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;

use change::parcel::{Generation, Parcel};
use change::{Ends, LockSummary};
use cluster::{NodeKey, NodePublicKey};
use eth::{Epoch, Root};

use crate::ceremony::Signer;
use crate::world::fake::{self, Random};

/// The node keys of all operators that a world can have.
pub(super) static KEYS: LazyLock<Vec<(NodeKey, NodePublicKey)>> = LazyLock::new(|| {
    let keys = (1..=100).flat_map(|number| NodeKey::from_bytes(&[number; 32]));
    keys.map(|key| (key.clone(), key.public_key())).collect()
});

/// A rule that the nodes lack, to show that worlds notice it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Flaw {
    /// A quiet chain alone releases a restored node, and no ledger obeys an end.
    TrustsQuietChain,
    /// Former shares, their parcels and their backups are destroyed at the switch.
    DeletesEarly,
    /// Nodes talk only to peers with the same shares.
    NeverVisits,
}

/// How often the cases of interest came up.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    /// Changes of the lock.
    pub changes: u64,
    /// Restored backups.
    pub restores: u64,
    /// Parcels that restored nodes have taken.
    pub parcels: u64,
    /// Ends that nodes without a promise have learned.
    pub ends: u64,
    /// Deletions of former shares.
    pub deletions: u64,
    /// Epochs with two thresholds after all operators of an ended lock had appeared with it. The manual names that limit.
    pub excused: u64,
}

/// A lock. Worlds name locks by their number, and operators by their place in [`KEYS`].
pub(super) struct Lock {
    pub(super) summary: LockSummary,
    pub(super) generation: Generation,
    pub(super) operators: Vec<usize>,
}

impl Lock {
    pub(super) fn new(generation: Generation, operators: Vec<usize>) -> Lock {
        let nodes = operators.iter().map(|operator| KEYS[*operator].1).collect();
        Lock {
            summary: LockSummary { hash: generation.lock, shares: generation.shares, nodes },
            generation,
            operators,
        }
    }

    pub(super) fn new_ledger(&self) -> Signer {
        let validators = [fake::key(0)];
        self.generation
            .last_old_epoch
            .map_or_else(|| Signer::new(&validators), |last| Signer::after(&validators, last))
    }

    pub(super) fn threshold(&self) -> usize {
        qbft::quorum(self.operators.len())
    }
}

/// The hash of the lock with this number.
pub(super) fn hash(lock: usize) -> Root {
    Root([lock as u8; 32])
}

/// A node with its disk. A backup is a copy of one.
#[derive(Clone)]
pub(super) struct Machine {
    pub(super) operator: usize,
    pub(super) is_on: bool,
    /// Only machines on the same side reach each other.
    pub(super) side: bool,
    pub(super) lock: usize,
    pub(super) signer: Signer,
    pub(super) ends: Ends,
    /// The lock that waits for the switch, and whether it comes from a backup or a parcel.
    pub(super) next: Option<(usize, bool)>,
    /// The former locks whose shares it keeps.
    pub(super) former: BTreeSet<usize>,
    /// By operator and lock.
    pub(super) parcels: BTreeMap<(usize, usize), Parcel>,
    /// The numbers of the backups for which it seals. They stand for the encryption in a parcel's content.
    pub(super) recovery_keys: Vec<u8>,
    /// The number of the backup whose secret it has.
    pub(super) secret: Option<u8>,
    /// While it waits after a restore: the quiet epochs that have counted.
    pub(super) quiet_epochs: Option<u64>,
    /// The locks whose shares have ended in a ceremony in which it took part.
    pub(super) witnessed: BTreeSet<usize>,
}

impl Machine {
    pub(super) fn new(operator: usize, number: usize, lock: &Lock) -> Machine {
        Machine {
            operator,
            is_on: true,
            side: false,
            lock: number,
            signer: lock.new_ledger(),
            ends: Ends::open(lock.summary.clone(), KEYS[operator].0.clone(), &[]),
            next: None,
            former: BTreeSet::new(),
            parcels: BTreeMap::new(),
            recovery_keys: Vec::new(),
            secret: None,
            quiet_epochs: None,
            witnessed: BTreeSet::new(),
        }
    }

    /// The present lock and the next one.
    pub(super) fn own_locks(&self) -> impl Iterator<Item = usize> + use<> {
        [self.lock].into_iter().chain(self.next.map(|(next, _)| next))
    }

    pub(super) fn has_shares(&self, lock: usize) -> bool {
        self.own_locks().any(|own| own == lock) || self.former.contains(&lock)
    }
}

pub(super) struct World {
    pub(super) random: Random,
    pub(super) flaw: Option<Flaw>,
    pub(super) epoch: Epoch,
    pub(super) locks: Vec<Lock>,
    pub(super) machines: Vec<Machine>,
    /// By their numbers. Destroyed ones are `None`.
    pub(super) backups: Vec<Option<Machine>>,
    /// It signs with all shares that it has ever had, tells everybody that it runs their lock, and forges what it can.
    pub(super) liar: Option<usize>,
    /// The validators that are paid, which happens when all operators have a backup of them.
    pub(super) paid: usize,
    /// The shares of which a threshold has signed in the last epoch.
    pub(super) attesting: BTreeSet<Root>,
    /// Ended shares with which all their operators have appeared to a restored node that knew no end.
    pub(super) revived: BTreeSet<Root>,
    /// Whether the faults have ended. The liar then withholds all parcels, so that the nodes come to rest.
    pub(super) is_quiet: bool,
    /// Whether the operators of the latest lock have confirmed it to their restored nodes.
    pub(super) is_confirmed: bool,
    pub(super) counts: Counts,
    pub(super) lines: Vec<String>,
}

impl World {
    pub(super) fn new(seed: u64, flaw: Option<Flaw>) -> World {
        let mut random = Random::new(seed);
        let operators = if random.one_in(6) { 7 } else { 4 };
        let first = Lock::new(
            Generation { lock: hash(0), shares: hash(0), last_old_epoch: None, validators: 1 },
            (0..operators).collect(),
        );
        World {
            liar: random.one_in(2).then(|| random.below(operators)),
            random,
            flaw,
            epoch: Epoch(10),
            machines: (0..operators).map(|operator| Machine::new(operator, 0, &first)).collect(),
            locks: vec![first],
            backups: Vec::new(),
            paid: 0,
            attesting: BTreeSet::new(),
            revived: BTreeSet::new(),
            is_quiet: false,
            is_confirmed: false,
            counts: Counts::default(),
            lines: Vec::new(),
        }
    }

    pub(super) fn note(&mut self, event: String) {
        self.lines.push(format!("epoch {}: {event}", self.epoch));
    }

    pub(super) fn latest(&self) -> usize {
        self.locks.len() - 1
    }

    pub(super) fn shares(&self, lock: usize) -> Root {
        self.locks[lock].generation.shares
    }

    /// The true last epoch of this lock's shares.
    pub(super) fn last_epoch(&self, lock: usize) -> Option<Epoch> {
        self.locks[lock..]
            .iter()
            .find(|later| later.generation.shares != self.shares(lock))?
            .generation
            .last_old_epoch
    }

    pub(super) fn honest(&self) -> impl Iterator<Item = &Machine> {
        self.machines.iter().filter(|machine| Some(machine.operator) != self.liar)
    }

    pub(super) fn backups_of(&self, operator: usize) -> impl Iterator<Item = (usize, &Machine)> {
        let kept =
            self.backups.iter().enumerate().filter_map(|(number, backup)| Some((number, backup.as_ref()?)));
        kept.filter(move |(_, backup)| backup.operator == operator)
    }

    pub(super) fn has_backup(&self, operator: usize, lock: usize) -> bool {
        self.backups_of(operator).any(|(_, backup)| backup.has_shares(lock))
    }

    /// A backup with which this operator gets its shares of that lock, if need be with a parcel of an honest node.
    pub(super) fn way_back(&self, operator: usize, lock: usize) -> Option<usize> {
        let opens = |number: usize| {
            let mut parcels = self.honest().filter_map(|holder| holder.parcels.get(&(operator, lock)));
            parcels.any(|parcel| parcel.content().contains(&(number as u8)))
        };
        self.backups_of(operator)
            .find(|(number, backup)| backup.has_shares(lock) || opens(*number))
            .map(|(number, _)| number)
    }

    /// Whether this operator's shares of that lock exist anywhere.
    pub(super) fn can_get(&self, operator: usize, lock: usize) -> bool {
        Some(operator) == self.liar
            || self.honest().any(|machine| machine.operator == operator && machine.has_shares(lock))
            || self.way_back(operator, lock).is_some()
    }
}
