//! The ledger's rule for the leaves of one key: a keeper votes for at most one message at each leaf.

use std::collections::BTreeMap;

use crate::scheme::{Hasher, Layer, Leaf, Scheme};
use crate::secrets::{Generation, GenerationId};

/// The leaves of tree 0, which sign the proof of possession and exits.
const FIRST_TREE_LEAVES: u64 = 4;
/// The trees that a new key may use.
const INITIAL_TREES: u64 = 4;
/// A key may use one more tree for every 90 days of its age.
const EPOCHS_FOR_A_TREE: u64 = 90 * 225;
/// How long the binding of a duty stays before the floor passes it.
const BINDING_EPOCHS: u64 = 2;
/// The most bindings of a ledger.
pub(crate) const MAX_BINDINGS: usize = 1024;

/// The age of a key, by the keeper's own clock and settings. It must not come from the network process.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Age {
    /// The epochs since the key was made.
    pub epochs: u64,
    /// The trees that the operator allows beyond those that the key's age allows.
    pub extra_trees: u16,
}

impl Age {
    /// The number of top leaves is fixed for the key's life, so an intruder must not be able to use them all up.
    fn allowed_trees(self) -> u64 {
        INITIAL_TREES + self.epochs / EPOCHS_FOR_A_TREE + u64::from(self.extra_trees)
    }
}

/// The rule by which a keeper does not vote.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// The request does not fit the key or its table.
    #[error("the key has no such leaf, or the message has the wrong length")]
    Malformed,
    /// The keeper has voted for another message at this leaf.
    #[error("the leaf is bound to another message")]
    Bound,
    /// The leaf may have been used, and its binding is no longer kept.
    #[error("the leaf is below the floor")]
    BelowFloor,
    /// The request would use trees faster than one in 90 days.
    #[error("the key is too young for this tree")]
    TreeNotAllowed,
    /// The ledger has 1,024 bindings.
    #[error("too many leaves were bound in the last epochs")]
    TooManyBindings,
    /// An operator was replaced, and fewer than a quorum of keepers have reported their floors.
    #[error("the keeper waits for the floors of the former generation")]
    AwaitsReports,
}

/// The three kinds of leaves. Each has its own floor, because they are used at different paces.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    Top,
    FirstTree,
    Duty,
}

impl Kind {
    fn of(scheme: &Scheme, leaf: Leaf) -> Kind {
        match leaf.layer {
            Layer::Top => Kind::Top,
            Layer::Bottom if leaf.index >> scheme.height == 0 => Kind::FirstTree,
            Layer::Bottom => Kind::Duty,
        }
    }

    /// The first index that a key of this age may not use.
    fn ceiling(self, scheme: &Scheme, age: Age) -> u64 {
        let trees = age.allowed_trees().min(1 << scheme.height);
        match self {
            Kind::Top => trees,
            Kind::FirstTree => FIRST_TREE_LEAVES,
            Kind::Duty => trees << scheme.height,
        }
    }
}

/// For each kind of leaf, the lowest index at which a keeper may vote.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Floors(pub(crate) [u64; 3]);

impl Floors {
    fn get(&self, kind: Kind) -> u64 {
        self.0[kind as usize]
    }

    fn raise(&mut self, kind: Kind, floor: u64) {
        self.0[kind as usize] = self.get(kind).max(floor);
    }

    pub(crate) fn to_bytes(self) -> Vec<u8> {
        self.0.iter().flat_map(|floor| floor.to_le_bytes()).collect()
    }

    pub(crate) fn from_bytes(bytes: &[u8]) -> Floors {
        let mut floors = Floors::default();
        for (floor, bytes) in floors.0.iter_mut().zip(bytes.as_chunks().0) {
            *floor = u64::from_le_bytes(*bytes);
        }
        floors
    }

    /// Whether an honest keeper can have these floors at this age. A liar could otherwise report the key's last leaves, and end the key.
    pub(crate) fn are_possible(&self, scheme: &Scheme, age: Age) -> bool {
        KINDS.iter().all(|kind| self.get(*kind) <= kind.ceiling(scheme, age))
    }
}

const KINDS: [Kind; 3] = [Kind::Top, Kind::FirstTree, Kind::Duty];

#[derive(Clone, Debug, PartialEq, Eq)]
struct Binding {
    message: Vec<u8>,
    epoch: u64,
}

/// All that a keeper must remember of one key. A keeper that starts with an old ledger counts as one of the f faults.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Ledger {
    pub(crate) hasher: Hasher,
    pub(crate) generation: GenerationId,
    floors: Floors,
    bindings: BTreeMap<Leaf, Binding>,
    /// Whether the floors do not yet cover the votes of the former generation.
    awaits_reports: bool,
    /// The floors above this keeper's own votes in all former generations. A newcomer has none.
    own_report: Option<Floors>,
}

impl Ledger {
    /// The ledger of an operator who has never voted with this key.
    pub fn new(generation: &Generation, hasher: &Hasher) -> Ledger {
        Ledger {
            hasher: hasher.clone(),
            generation: generation.id,
            floors: Floors::default(),
            bindings: BTreeMap::new(),
            awaits_reports: generation.replacement.is_some(),
            own_report: None,
        }
    }

    /// Binds the leaf to the message. Binding a leaf to the same message again is allowed.
    pub(crate) fn bind(&mut self, leaf: Leaf, message: &[u8], age: Age) -> Result<(), Refusal> {
        let scheme = *self.hasher.scheme();
        let kind = Kind::of(&scheme, leaf);
        if !scheme.contains(leaf) || message.len() != self.hasher.signed_bytes(leaf) {
            return Err(Refusal::Malformed);
        }
        if self.awaits_reports {
            return Err(Refusal::AwaitsReports);
        }
        // The ceiling holds for bottom leaves too. The floor would pass a binding in the last tree, and with it the whole key.
        if u64::from(leaf.index) >= kind.ceiling(&scheme, age) {
            return Err(match kind {
                Kind::FirstTree => Refusal::Malformed,
                Kind::Top | Kind::Duty => Refusal::TreeNotAllowed,
            });
        }
        self.pass_old_bindings(age);
        if u64::from(leaf.index) < self.floors.get(kind) {
            return Err(Refusal::BelowFloor);
        }
        if let Some(binding) = self.bindings.get(&leaf) {
            if binding.message != message {
                return Err(Refusal::Bound);
            }
            return Ok(());
        }
        if self.bindings.len() >= MAX_BINDINGS {
            return Err(Refusal::TooManyBindings);
        }
        self.bindings.insert(leaf, Binding { message: message.to_vec(), epoch: age.epochs });
        Ok(())
    }

    /// Raises the floor of duties above their old bindings, and forgets all bindings below that floor.
    fn pass_old_bindings(&mut self, age: Age) {
        let scheme = self.hasher.scheme();
        let is_duty = |leaf: &Leaf| Kind::of(scheme, *leaf) == Kind::Duty;
        for (leaf, binding) in &self.bindings {
            if is_duty(leaf) && age.epochs.saturating_sub(binding.epoch) > BINDING_EPOCHS {
                self.floors.raise(Kind::Duty, u64::from(leaf.index) + 1);
            }
        }
        let floor = self.floors.get(Kind::Duty);
        self.bindings.retain(|leaf, _| !is_duty(leaf) || u64::from(leaf.index) >= floor);
    }

    /// Whether the keeper refuses to vote until a quorum has reported the floors of the former generation.
    pub fn awaits_reports(&self) -> bool {
        self.awaits_reports
    }

    pub(crate) fn own_report(&self) -> Option<Floors> {
        self.own_report
    }

    /// Leaves the ledger's generation for good, so that the keeper reports to only one successor.
    ///
    /// New seeds give another randomizer even for the same message. So the floors pass every binding, also those of top leaves.
    pub(crate) fn enter(&mut self, next: &Generation) {
        for leaf in std::mem::take(&mut self.bindings).into_keys() {
            self.floors.raise(Kind::of(self.hasher.scheme(), leaf), u64::from(leaf.index) + 1);
        }
        self.generation = next.id;
        self.awaits_reports = true;
        self.own_report = Some(self.floors);
    }

    /// Raises the floors to the highest of a quorum's reports, and lets the keeper vote again.
    pub(crate) fn accept_reports<'a>(&mut self, reports: impl Iterator<Item = &'a Floors>) {
        for report in reports {
            for kind in KINDS {
                self.floors.raise(kind, report.get(kind));
            }
        }
        self.awaits_reports = false;
    }
}
