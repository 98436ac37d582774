//! The stages of a ceremony. On the wire, an operator reports its stage as a number, called a *step* (docs/protocol/wire.md 6.1 and 6.8).

use std::fmt;

use qbft::PeerIndex;

use crate::Plan;

/// A stage of the ceremony. The operators go through the stages together, in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Stage {
    Gathering,
    Keys,
    Deposits,
    Registrations,
    Lock,
    NodeSignatures,
    Storing,
    /// This node has stored its result, and waits until all other operators have stored theirs.
    Done,
    /// This node is about to leave the ceremony: it waits until all peers have finished, and then disconnects.
    Leaving,
}

const MAKING: &[Stage] = &[
    Stage::Gathering,
    Stage::Keys,
    Stage::Deposits,
    Stage::Registrations,
    Stage::Lock,
    Stage::NodeSignatures,
    Stage::Storing,
    Stage::Done,
    Stage::Leaving,
];

/// The stages of a ceremony that reshares or removes existing keys, whose deposits and registrations are already signed.
const RESHARING: &[Stage] = &[
    Stage::Gathering,
    Stage::Keys,
    Stage::Lock,
    Stage::NodeSignatures,
    Stage::Storing,
    Stage::Done,
    Stage::Leaving,
];

impl Stage {
    /// Returns this stage's position, from 0, in a ceremony that makes new keys. Messages refer to a stage by its position.
    ///
    /// Other ceremonies have different stages, so use [`Plan::step`] for them.
    pub fn step(self) -> u64 {
        self as u64
    }
}

impl Plan {
    /// Returns the number that identifies `stage` in messages between nodes: its zero-based position among the stages that this ceremony
    /// runs.
    ///
    /// Do not pass a stage that this ceremony omits, such as signing deposits in a resharing. An omitted stage gets its number from a
    /// ceremony that generates new keys, and that number may clash with another stage's.
    pub fn step(&self, stage: Stage) -> u64 {
        let position = self.stages().iter().position(|candidate| *candidate == stage);
        position.map_or(stage.step(), |index| index as u64)
    }

    /// Returns the stage that follows `stage` in this ceremony, or `None` after the last stage.
    pub(super) fn stage_after(&self, stage: Stage) -> Option<Stage> {
        self.stages().iter().copied().find(|next| *next > stage)
    }

    fn stages(&self) -> &'static [Stage] {
        if self.makes_keys() { MAKING } else { RESHARING }
    }
}

impl fmt::Display for Stage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Stage::Gathering => "waiting for all operators",
            Stage::Keys => "generating keys",
            Stage::Deposits => "signing deposits",
            Stage::Registrations => "signing builder registrations",
            Stage::Lock => "signing the cluster lock",
            Stage::NodeSignatures => "signing the cluster lock with the node keys",
            Stage::Storing => "saving the result",
            Stage::Done => "waiting for all operators to save the result",
            Stage::Leaving => "waiting for the other operators to finish",
        })
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Waiting {
    pub stage: Stage,
    /// The operators that the ceremony is waiting for, in ascending order. The list includes this node while its own work is pending.
    pub peers: Vec<PeerIndex>,
}
