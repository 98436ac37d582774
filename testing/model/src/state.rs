//! The messages of all nodes, their memory, and their disks.

use crate::{HONEST, ROUNDS};

/// The rounds for which a node can have messages: the explored ones, and the one that the check of completion adds.
const PLACES: usize = ROUNDS + 1;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Value {
    A,
    B,
}

impl Value {
    pub const ALL: [Value; 2] = [Value::A, Value::B];
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Values(u8);

impl Values {
    /// No value.
    pub const NONE: Values = Values(0);

    pub fn has(self, value: Value) -> bool {
        self.0 & bit(value) != 0
    }

    /// Whether it has nothing, or nothing but `value`.
    pub fn allows(self, value: Value) -> bool {
        self.0 & !bit(value) == 0
    }

    pub fn is_empty(self) -> bool {
        self.0 == 0
    }

    /// Whether it has both values.
    pub fn is_torn(self) -> bool {
        self.0 == 3
    }

    pub(crate) fn add(&mut self, value: Value) {
        self.0 |= bit(value);
    }
}

fn bit(value: Value) -> u8 {
    1 << value as u8
}

/// What a node prepared last: nothing, or a value in a round from 1.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Prepared(u8);

impl Prepared {
    pub const NOTHING: Prepared = Prepared(0);

    pub fn new(round: usize, value: Value) -> Prepared {
        Prepared((2 * round - 1) as u8 + value as u8)
    }

    /// The round; 0 for nothing.
    pub fn round(self) -> usize {
        usize::from(self.0.div_ceil(2))
    }

    /// The value, unless it is nothing.
    pub fn value(self) -> Option<Value> {
        Some(Value::ALL[usize::from(self.0.checked_sub(1)? % 2)])
    }
}

/// The prepared values in the ROUND_CHANGEs of one node for one round. An honest node sends one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Reports(u8);

impl Reports {
    /// Whether one of them has no prepared value.
    pub fn has_nothing(self) -> bool {
        self.0 & 1 != 0
    }

    /// Whether one of them has a value prepared in `round` or before, or none.
    pub fn has_up_to(self, round: usize) -> bool {
        self.0 & ((1 << (2 * round + 1)) - 1) != 0
    }

    pub fn has_any(self) -> bool {
        self.0 != 0
    }

    pub(crate) fn add(&mut self, prepared: Prepared) {
        self.0 |= 1 << prepared.0;
    }
}

/// An honest node. All nodes may receive its messages from then on, or never.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Node {
    // Its messages by round. They only grow.
    pub(crate) proposed: Values,
    pub(crate) prepares: [Values; PLACES],
    pub(crate) commits: [Values; PLACES],
    pub(crate) changes: [Reports; PLACES],
    pub(crate) partials: Values,
    // Its memory, which is lost in a crash.
    pub(crate) observer: bool,
    pub(crate) round: u8,
    pub(crate) last_prepare: u8,
    pub(crate) has_proposed: bool,
    pub(crate) prepared: Prepared,
    pub(crate) decided: Values,
    // What is on its disk.
    pub(crate) recorded: Values,
    /// How often it restarted: at most once.
    pub(crate) restarted: bool,
}

impl Node {
    pub(crate) const NEW: Node = Node {
        proposed: Values::NONE,
        prepares: [Values::NONE; PLACES],
        commits: [Values::NONE; PLACES],
        changes: [Reports(0); PLACES],
        partials: Values::NONE,
        observer: false,
        round: 1,
        last_prepare: 0,
        has_proposed: false,
        prepared: Prepared::NOTHING,
        decided: Values::NONE,
        recorded: Values::NONE,
        restarted: false,
    };

    pub(crate) fn votes(&self) -> bool {
        !self.observer && self.decided.is_empty()
    }
}

/// All honest nodes. The liar has no state: it counts as having sent everything that it can sign.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct State {
    /// The honest nodes, in the order in which they lead.
    pub nodes: [Node; HONEST],
    /// The stage that has been reached, when steps are taken by rounds.
    pub(crate) stage: u8,
}

impl State {
    /// Round 1 has begun, and no node has sent anything.
    pub const FIRST: State = State { nodes: [Node::NEW; HONEST], stage: 0 };

    pub(crate) fn count(&self, holds: impl Fn(&Node) -> bool) -> usize {
        self.nodes.iter().filter(|node| holds(node)).count()
    }
}
