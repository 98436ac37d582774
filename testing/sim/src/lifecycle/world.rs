//! The locks, machines and backups of a world.

use std::collections::{BTreeMap, BTreeSet};
use std::mem::Discriminant;
use std::sync::LazyLock;

use cluster::{GroupKey, NodeKey, NodePublicKey};
use duty::{Guards, Window};
use eth::{Epoch, Fork, Genesis, Preset, Root, Spec, ValidatorIndex, Version};
use qbft::{PeerIndex, Time};
use reconfiguration::lifecycle::{Fix, Lifecycle, OwnLock, SharesState};
use reconfiguration::share_bundle::Generation;
use reconfiguration::{Id, LockSummary, ReplacementProofs, SignedMessage};

use super::disk::{Disk, hash};
use super::homes::Homes;
use super::invariant::Invariant;
use crate::ceremony::Signer;
use crate::world::fake::{self, Random};

pub(super) static KEYS: LazyLock<Vec<(NodeKey, NodePublicKey)>> = LazyLock::new(|| {
    let keys = (1..=100).flat_map(|number| NodeKey::from_bytes(&[number; 32]));
    keys.map(|key| (key.clone(), key.public_key())).collect()
});

/// A deliberate bug in the simulated nodes, to show that the simulation detects it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Flaw {
    /// A quiet chain alone releases a restored node, and no ledger obeys an end.
    TrustsQuietChain,
    /// Old key shares, their share bundles and their backups are destroyed at the switch to the next lock.
    DeletesEarly,
    /// Nodes talk only to peers with the same shares.
    NeverVisits,
    /// A node learns of its end only from nodes that it can dial, and goes on signing whatever its peers announce.
    OnlyFetches,
    /// A node goes on signing whatever its peers announce.
    IgnoresOtherShares,
    /// The first start with new shares leaves the note that they are unused.
    KeepsNoteOfUnusedShares,
    /// The switch does not declare the signing history.
    DeclaresNoHistory,
    /// The switch treats the key shares of removed validators like replaced ones.
    DropsRemovedShares,
    /// An operator exports the share of a removed validator as soon as the ceremony has made the next lock.
    ExportsEarly,
    /// The switch does not put imported validators under the doppelganger check.
    TrustsImports,
    /// A validator that was attesting elsewhere after a restore passes as soon as it is quiet.
    ForgetsHandover,
}

/// How often the cases of interest came up.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    pub changes: u64,
    pub removals: u64,
    pub imports: u64,
    /// Those imports in which a validator returns to the cluster.
    pub returns: u64,
    /// Restored nodes that have barred a validator, because it was attesting elsewhere.
    pub barred: u64,
    /// Removed validators whose shares a threshold of operators have exported.
    pub handed_over: u64,
    pub restores: u64,
    /// Snapshots that were rolled back, or have booted beside the operator's present machine.
    pub snapshots: u64,
    pub share_bundles: u64,
    /// Ends that nodes without a promise have learned.
    pub replacements: u64,
    /// The number of times that old key shares were deleted.
    pub deletions: u64,
    /// Kills between two actions, or within a switch.
    pub kills: u64,
    /// One if a node has published an exit.
    pub exits: u64,
    pub slashings: u64,
    /// Changes that were given up, and whose end was declared void.
    pub voided: u64,
    /// Epochs with two thresholds in one of the cases that the manual names as limits.
    pub excused: u64,
}

/// A lock. Worlds name locks by their number, and operators by their place in [`KEYS`].
pub(super) struct Lock {
    pub(super) own: OwnLock,
    pub(super) operators: Vec<usize>,
    pub(super) validators: BTreeSet<usize>,
    pub(super) imports: usize,
    pub(super) id: Id,
}

impl Lock {
    pub(super) fn new(generation: Generation, operators: Vec<usize>, validators: BTreeSet<usize>) -> Lock {
        let nodes = operators.iter().map(|operator| KEYS[*operator].1).collect();
        let summary = LockSummary { hash: generation.lock, shares: generation.shares, nodes };
        Lock {
            own: OwnLock { summary, generation, threshold: (2 * operators.len() as u64).div_ceil(3) },
            operators,
            validators,
            imports: 0,
            id: Id(generation.lock),
        }
    }

    pub(super) fn new_ledger(&self) -> Signer {
        let validators = [fake::key(0)];
        self.own
            .generation
            .last_old_epoch
            .map_or_else(|| Signer::new(&validators), |last| Signer::after(&validators, last))
    }

    pub(super) fn threshold(&self) -> usize {
        self.own.threshold as usize
    }

    pub(super) fn positions(&self) -> impl Iterator<Item = (PeerIndex, usize)> {
        (0..).map(PeerIndex).zip(self.operators.iter().copied())
    }

    pub(super) fn position(&self, operator: usize) -> Option<PeerIndex> {
        self.positions().find(|(_, known)| *known == operator).map(|(position, _)| position)
    }
}

pub(super) struct Machine {
    pub(super) disk: Disk,
    pub(super) is_on: bool,
    /// Only machines on the same side reach each other.
    pub(super) side: bool,
    /// Whether every write fails. The node then signs nothing, and does not start.
    pub(super) is_failing: bool,
    /// The first epoch in which its remote signer has the present shares.
    pub(super) signs_from: Epoch,
    pub(super) process: Option<Process>,
}

/// What a kill takes from a node.
pub(super) struct Process {
    pub(super) lifecycle: Lifecycle,
    pub(super) proofs: ReplacementProofs,
    pub(super) guards: Guards,
    /// The validators that this process has barred. Only the checker reads it.
    pub(super) was_barred: BTreeSet<GroupKey>,
    /// The end that the ledger stores as soon as the disk allows it.
    pub(super) expiry: Option<Epoch>,
    pub(super) is_next_verified: bool,
    pub(super) has_bundle_at_peer: bool,
    /// The other operators that ran this node's lock at its last step, each with the number of its disk.
    pub(super) confirming: Vec<(usize, usize)>,
    pub(super) shares: SharesState,
    /// The latest epoch in which each operator has attested with this node's shares.
    pub(super) attested: BTreeMap<usize, Epoch>,
}

impl Process {
    pub(super) fn waits_after_restore(&self) -> bool {
        self.guards.waits_after_restore()
    }
}

impl Machine {
    pub(super) fn new(disk: Disk) -> Machine {
        Machine { disk, is_on: true, side: false, is_failing: false, signs_from: Epoch(0), process: None }
    }
}

#[derive(Clone, Copy)]
pub(super) enum OtherClient {
    /// It attests up to and including this epoch.
    Previous {
        until: Epoch,
    },
    Recipient {
        from: Epoch,
    },
}

/// A change that the cluster has given up, although a liar can prove its end.
pub(super) struct GivenUp {
    pub(super) id: Id,
    pub(super) lock: usize,
    pub(super) last_epoch: Epoch,
    pub(super) reports: Vec<SignedMessage>,
}

pub(super) struct World {
    pub(super) random: Random,
    pub(super) flaw: Option<Flaw>,
    pub(super) spec: Spec,
    pub(super) window: Window,
    pub(super) epoch: Epoch,
    pub(super) locks: Vec<Lock>,
    pub(super) machines: Vec<Machine>,
    /// By their numbers. Destroyed ones are `None`.
    pub(super) backups: Vec<Option<Disk>>,
    /// Copies of whole disks, each with its number in the trace.
    pub(super) snapshots: Vec<(usize, Disk)>,
    pub(super) homes: Homes,
    /// The lying operator, if any. It signs everything with all shares that it has ever had, claims to each peer to be running that peer's
    /// lock, and forges what it can.
    pub(super) liar: Option<usize>,
    /// Whether the liar announces other key shares instead, to stop its peers.
    pub(super) liar_contradicts: bool,
    /// The operator that always starts with `--trust-ledger`.
    pub(super) trusting: usize,
    /// The operator whose remote signer gets new shares late.
    pub(super) remote: usize,
    pub(super) given_up: Vec<GivenUp>,
    /// The slashed validators, each with the last epoch in which beacon nodes show it.
    pub(super) slashed: BTreeMap<ValidatorIndex, Epoch>,
    /// For each exit and shares, the operators whose signatures some peer keeps, with the thresholds that they knew.
    pub(super) partial_exits: BTreeMap<(Root, Epoch), BTreeMap<usize, usize>>,
    /// The validators of which the chain has seen a sign of life in each epoch.
    pub(super) live: BTreeMap<Epoch, BTreeSet<GroupKey>>,
    /// By validator.
    pub(super) other_clients: BTreeMap<usize, OtherClient>,
    /// The validators for which ended shares sign again, because nothing showed another client at that moment.
    pub(super) unprotected: BTreeSet<(usize, Root)>,
    /// The validators that depend on the cluster's shares: owners deposit, or delete an imported key, once all operators have a backup.
    pub(super) paid: BTreeSet<usize>,
    /// For each removed validator, the operators that have exported their share.
    pub(super) exporters: BTreeMap<usize, BTreeSet<usize>>,
    /// The shares of which a threshold has signed in the last epoch.
    pub(super) attesting: BTreeSet<Root>,
    /// Ended shares that are in use again in one of the manual's two cases: all their operators have appeared with them to a restored node,
    /// or a threshold with a snapshot among it has signed where nobody could warn it.
    pub(super) revived: BTreeSet<Root>,
    /// Whether the faults have ended. The liar then withholds all share bundles, so that the nodes settle.
    pub(super) is_quiet: bool,
    /// Whether the operators have started applying fixes. From then on, nobody causes new problems.
    pub(super) is_helped: bool,
    /// What the nodes have done in this epoch that the checker has to look at.
    pub(super) deeds: Vec<Deed>,
    /// The first invariant that a start has broken.
    pub(super) broken: Option<Invariant>,
    pub(super) states: Vec<Discriminant<SharesState>>,
    pub(super) fixes: Vec<Fix>,
    pub(super) counts: Counts,
    pub(super) copies: usize,
    pub(super) lines: Vec<String>,
    pub(super) trace: crate::trace::Trace,
}

/// What the node on the machine at this place has done.
pub(super) enum Deed {
    Attested(usize),
    /// It has published the exit of this epoch.
    Exited(usize, Epoch),
}

impl World {
    pub(super) fn new(seed: u64, flaw: Option<Flaw>) -> World {
        let mut random = Random::new(seed);
        let operators = [2, 3, 3, 3, 4, 4, 4, 4, 4, 7][random.below(10)];
        let generation = Generation { lock: hash(0), shares: hash(0), last_old_epoch: None, validators: 3 };
        let first = Lock::new(generation, (0..operators).collect(), [0, 1, 2].into());
        let genesis = Genesis {
            genesis_time: 0,
            genesis_validators_root: Root::ZERO,
            genesis_fork_version: Version([0; 4]),
        };
        let spec = Spec::local(
            Preset::ALL[random.below(2)],
            genesis,
            [12_000, 5_000, 700][random.below(3)],
            Fork::Heze,
        );
        let mut machines = Vec::new();
        for operator in 0..operators {
            let mut disk = Disk::new(operator, 0, first.new_ledger());
            disk.is_after_charon = random.one_in(8);
            disk.past.lacks_signatures = disk.is_after_charon;
            machines.push(Machine::new(disk));
        }
        // Of two or three operators none may lie.
        let has_liar = operators > 3 && random.one_in(2);
        World {
            liar: has_liar.then(|| random.below(operators)),
            liar_contradicts: random.one_in(4),
            trusting: random.below(2 * operators),
            homes: Homes::draw(&mut random),
            snapshots: Vec::new(),
            remote: random.below(2 * operators),
            random,
            flaw,
            window: Window::new(spec.clone()),
            spec,
            epoch: Epoch(10),
            machines,
            locks: vec![first],
            backups: Vec::new(),
            given_up: Vec::new(),
            slashed: BTreeMap::new(),
            partial_exits: BTreeMap::new(),
            live: BTreeMap::new(),
            other_clients: BTreeMap::new(),
            unprotected: BTreeSet::new(),
            paid: BTreeSet::new(),
            exporters: BTreeMap::new(),
            attesting: BTreeSet::new(),
            revived: BTreeSet::new(),
            is_quiet: false,
            is_helped: false,
            deeds: Vec::new(),
            broken: None,
            states: Vec::new(),
            fixes: Vec::new(),
            counts: Counts::default(),
            copies: 0,
            lines: Vec::new(),
            trace: Default::default(),
        }
    }

    pub(super) fn note(&mut self, event: String) {
        self.lines.push(format!("epoch {}: {event}", self.epoch));
    }

    pub(super) fn begin_of(&self, epoch: Epoch) -> Time {
        Time(self.spec.slot_start_ns(self.spec.first_slot(epoch)))
    }

    pub(super) fn latest(&self) -> usize {
        self.locks.len() - 1
    }

    pub(super) fn generation(&self, lock: usize) -> Generation {
        self.locks[lock].own.generation
    }

    pub(super) fn shares(&self, lock: usize) -> Root {
        self.generation(lock).shares
    }

    pub(super) fn last_epoch(&self, lock: usize) -> Option<Epoch> {
        let later = (lock..self.locks.len()).find(|later| self.shares(*later) != self.shares(lock))?;
        self.generation(later).last_old_epoch
    }

    /// What the disk's next lock says of the last epoch of the present shares.
    pub(super) fn handover(&self, disk: &Disk) -> Option<Epoch> {
        let next = disk.next.as_ref().filter(|next| self.shares(next.lock) != self.shares(next.previous))?;
        self.generation(next.lock).last_old_epoch
    }

    pub(super) fn stored_proofs(&self, disk: &Disk) -> ReplacementProofs {
        let lock = disk.next.as_ref().map_or(disk.lock, |next| next.previous);
        ReplacementProofs::open(
            self.locks[lock].own.summary.clone(),
            KEYS[disk.operator].0.clone(),
            &disk.proofs,
        )
    }

    /// The places of the machines whose nodes run.
    pub(super) fn running(&self) -> Vec<usize> {
        (0..self.machines.len()).filter(|at| self.machines[*at].process.is_some()).collect()
    }

    /// The places of the running nodes that wait after a restore.
    pub(super) fn waiting_nodes(&self) -> Vec<usize> {
        let waits = |at: &usize| self.machines[*at].process.iter().any(Process::waits_after_restore);
        (0..self.machines.len()).filter(waits).collect()
    }

    pub(super) fn honest(&self) -> impl Iterator<Item = &Machine> {
        self.machines.iter().filter(|machine| Some(machine.disk.operator) != self.liar)
    }

    pub(super) fn backups_of(&self, operator: usize) -> impl Iterator<Item = (usize, &Disk)> {
        let kept =
            self.backups.iter().enumerate().filter_map(|(number, backup)| Some((number, backup.as_ref()?)));
        kept.filter(move |(_, backup)| backup.operator == operator)
    }

    /// A lock with more validators has all shares of the lock before it.
    pub(super) fn has_shares(&self, disk: &Disk, lock: usize) -> bool {
        disk.held_locks()
            .chain(disk.old_shares.keys().copied())
            .any(|held| held >= lock && self.shares(held) == self.shares(lock))
    }

    /// Finds a backup from which this operator can recover its key shares for `lock`, if necessary with a share bundle from an honest node.
    pub(super) fn way_back(&self, operator: usize, lock: usize) -> Option<usize> {
        let opens = |number: usize| {
            let later = (lock..self.locks.len()).filter(|later| self.shares(*later) == self.shares(lock));
            let mut bundles = later.flat_map(|later| {
                self.honest().filter_map(move |holder| holder.disk.share_bundles.get(&(operator, later)))
            });
            bundles.any(|bundle| bundle.content().contains(&(number as u8)))
        };
        self.backups_of(operator)
            .find(|(number, backup)| self.has_shares(backup, lock) || opens(*number))
            .map(|(number, _)| number)
    }

    pub(super) fn can_get(&self, operator: usize, lock: usize) -> bool {
        Some(operator) == self.liar
            || self
                .honest()
                .any(|machine| machine.disk.operator == operator && self.has_shares(&machine.disk, lock))
            || self.way_back(operator, lock).is_some()
    }
}
