//! A peer that fails at some moment of a change.

use qbft::PeerIndex;

use super::lies::{CeremonyLie, LyingOperator};
use super::simulation::Simulation;
use crate::world::fake::Random;

/// The inputs of one operator in an undisturbed change, at most.
const LONGEST: usize = 120;

#[derive(Clone, Debug)]
pub(super) struct PlannedFault {
    pub(super) who: PeerIndex,
    /// The number of its inputs by then.
    moment: usize,
    pub(super) how: FaultKind,
}

#[derive(Clone, Debug)]
pub(super) enum FaultKind {
    /// It is killed after so many of its outputs, and never comes back.
    Dies(usize),
    /// It is killed after so many of its outputs, and restarts from its journal.
    Returns(usize),
    /// Its messages to these peers are lost, for a time or until the end.
    FallsSilent {
        to: Vec<PeerIndex>,
        is_for_good: bool,
    },
    Lies(LyingOperator),
}

impl PlannedFault {
    pub(super) fn draw(who: PeerIndex, peers: &[PeerIndex], random: &mut Random) -> PlannedFault {
        let moment = random.below(LONGEST);
        let how = match random.below(8) {
            0 | 1 => FaultKind::Dies(random.below(6)),
            2 | 3 => FaultKind::Returns(random.below(6)),
            kind @ (4 | 5) => {
                let others = peers.iter().copied().filter(|peer| *peer != who);
                let to = others.filter(|_| random.one_in(2)).collect();
                FaultKind::FallsSilent { to, is_for_good: kind == 5 }
            }
            _ => FaultKind::Lies(LyingOperator::draw(random, &CeremonyLie::OF_CHANGES)),
        };
        PlannedFault { who, moment, how }
    }

    pub(super) fn is_due(&self, simulation: &Simulation, peer: PeerIndex) -> bool {
        let reported =
            simulation.nodes.iter().find(|node| node.plan.me() == peer).map_or(0, |node| node.journal.len());
        self.who == peer && reported >= self.moment
    }

    /// How many outputs it still carries out, if it is killed.
    pub(super) fn outputs(&self) -> Option<usize> {
        match self.how {
            FaultKind::Dies(outputs) | FaultKind::Returns(outputs) => Some(outputs),
            FaultKind::FallsSilent { .. } | FaultKind::Lies(_) => None,
        }
    }
}
