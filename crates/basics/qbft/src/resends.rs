//! Limits how often a peer gets the proof of the decision.

use crate::{PeerIndex, Round};

/// Most answers for one peer. A peer that missed the decision asks once in each round, but one that invents rounds must not cause large
/// messages without limit.
pub(crate) const MAX_RESENDS: u32 = 16;

/// The answers that each peer got: one for each higher round, and at most [`MAX_RESENDS`].
#[derive(Clone, Debug)]
pub(crate) struct Resends {
    resent: Vec<Resent>,
}

#[derive(Clone, Copy, Debug, Default)]
struct Resent {
    last_round: u64,
    count: u32,
}

impl Resends {
    pub(crate) fn new(peers: usize) -> Resends {
        Resends { resent: vec![Resent::default(); peers] }
    }

    /// Whether the ROUND_CHANGE of `peer` for `round` gets an answer. Counts the answer.
    pub(crate) fn grant(&mut self, peer: PeerIndex, round: Round) -> bool {
        let resent = &mut self.resent[usize::from(peer.0)];
        let granted = round.number() > resent.last_round && resent.count < MAX_RESENDS;
        if granted {
            *resent = Resent { last_round: round.number(), count: resent.count + 1 };
        }
        granted
    }
}
