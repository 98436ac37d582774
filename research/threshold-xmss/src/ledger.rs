//! The ledger's rule for the leaves of one key: a keeper votes for at most one message at each leaf.
//!
//! New seeds give another randomizer even for the same message, so a leaf must also open in only one generation. A retired keeper
//! reports floors above all its votes, and so *cedes* the leaves from there on. A keeper of the next generation votes only at a leaf
//! that a quorum has ceded. That quorum shares an honest keeper with every quorum of old votes.

use std::collections::BTreeMap;

use crate::error::Error;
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
pub enum Rejection {
    /// The request does not fit the key or its table.
    #[error("the key has no such leaf, or the message has the wrong length")]
    Malformed,
    /// The keeper has voted for another message at this leaf.
    #[error("the leaf is bound to another message")]
    Bound,
    /// The leaf may have been used: its binding is no longer kept, or the former generation has not ceded it.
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
    /// The keeper has ceded its unused leaves to the next generation.
    #[error("the keeper has retired")]
    Retired,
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
            Layer::Bottom if leaf.ancestor(scheme.height) == 0 => Kind::FirstTree,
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

    fn lower(&mut self, kind: Kind, floor: u64) {
        self.0[kind as usize] = self.get(kind).min(floor);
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

    /// Whether an honest keeper can have these floors at this age.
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

/// All that a keeper must remember of one key in one generation. Starting with an old ledger is one of that generation's f faults.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Ledger {
    pub(crate) hasher: Hasher,
    pub(crate) generation: Generation,
    /// The floors above the bindings that this keeper has forgotten.
    floors: Floors,
    bindings: BTreeMap<Leaf, Binding>,
    /// Whether an earlier generation has made the key.
    is_inherited: bool,
    /// The lowest floors that each keeper of the former generation has reported.
    reports: BTreeMap<usize, Floors>,
    /// The generation for which this keeper has retired.
    successor: Option<GenerationId>,
}

impl Ledger {
    /// The ledger of an operator who has never voted with this key in this generation.
    ///
    /// Unless this generation has made the key for `validator`, the keeper waits for the former generation's reports.
    ///
    /// **An operator who has lost its ledger must not make a second one.** It replaces itself instead: see [`crate::Successor`].
    pub fn new(generation: &Generation, hasher: &Hasher, validator: u32) -> Ledger {
        let own_key = generation.new_key(*hasher.scheme(), validator);
        Ledger {
            hasher: hasher.clone(),
            generation: *generation,
            floors: Floors::default(),
            bindings: BTreeMap::new(),
            is_inherited: own_key.as_ref() != Ok(hasher),
            reports: BTreeMap::new(),
            successor: None,
        }
    }

    /// Binds the leaf to the message. Binding a leaf to the same message again is allowed.
    pub(crate) fn bind(&mut self, leaf: Leaf, message: &[u8], age: Age) -> Result<(), Rejection> {
        let scheme = *self.hasher.scheme();
        let kind = Kind::of(&scheme, leaf);
        if !scheme.contains(leaf) || message.len() != self.hasher.signed_bytes(leaf) {
            return Err(Rejection::Malformed);
        }
        let inherited_floors = self.inherited_floors().ok_or(Rejection::AwaitsReports)?;
        // The ceiling holds for bottom leaves too. The floor would pass a binding in the last tree, and with it the whole key.
        if u64::from(leaf.index) >= kind.ceiling(&scheme, age) {
            return Err(match kind {
                Kind::FirstTree => Rejection::Malformed,
                Kind::Top | Kind::Duty => Rejection::TreeNotAllowed,
            });
        }
        self.pass_old_bindings(age);
        if u64::from(leaf.index) < self.floors.get(kind).max(inherited_floors.get(kind)) {
            return Err(Rejection::BelowFloor);
        }
        if let Some(binding) = self.bindings.get(&leaf) {
            if binding.message != message {
                return Err(Rejection::Bound);
            }
            return Ok(());
        }
        if self.successor.is_some() {
            return Err(Rejection::Retired);
        }
        if self.bindings.len() >= MAX_BINDINGS {
            return Err(Rejection::TooManyBindings);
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

    /// Whether the leaf belongs to this generation, which has made the key or has been ceded the leaf by a quorum.
    pub fn owns(&self, leaf: Leaf) -> bool {
        let Some(floors) = self.inherited_floors() else { return false };
        u64::from(leaf.index) >= floors.get(Kind::of(self.hasher.scheme(), leaf))
    }

    /// The lowest floors from which a quorum has ceded the leaves. A report that is too high counts no more than a missing one.
    pub(crate) fn inherited_floors(&self) -> Option<Floors> {
        let mut floors = Floors::default();
        if !self.is_inherited {
            return Some(floors);
        }
        for kind in KINDS {
            let mut reported: Vec<u64> = self.reports.values().map(|report| report.get(kind)).collect();
            reported.sort_unstable();
            floors.raise(kind, *reported.get(self.generation.quorum() - 1)?);
        }
        Some(floors)
    }

    /// Each report of an honest keeper holds for ever, so the sender's lowest floors count, in whatever order its reports arrive.
    pub(crate) fn add_report(&mut self, sender: usize, floors: Floors) {
        let lowest = self.reports.entry(sender).or_insert(floors);
        for kind in KINDS {
            lowest.lower(kind, floors.get(kind));
        }
    }

    pub(crate) fn is_retired(&self) -> bool {
        self.successor.is_some()
    }

    /// Stops binding leaves for good. A keeper has only one successor, because two would both use the ceded leaves.
    pub(crate) fn retire(&mut self, successor: &Generation) -> Result<(), Error> {
        if self.successor.is_some_and(|chosen| chosen != successor.id) {
            return Err(Error::WrongGeneration);
        }
        self.successor = Some(successor.id);
        Ok(())
    }

    /// The floors from which a retired keeper cedes the leaves. It can cede only what it has inherited and has not voted at.
    pub(crate) fn report(&self) -> Option<Floors> {
        if !self.is_retired() {
            return None;
        }
        let mut floors = self.inherited_floors()?;
        #[cfg(test)]
        if crate::probe::is_planted(crate::probe::Bug::ForgottenInheritance) {
            floors = Floors::default();
        }
        for kind in KINDS {
            floors.raise(kind, self.floors.get(kind));
        }
        for leaf in self.bindings.keys() {
            floors.raise(Kind::of(self.hasher.scheme(), *leaf), u64::from(leaf.index) + 1);
        }
        Some(floors)
    }
}
