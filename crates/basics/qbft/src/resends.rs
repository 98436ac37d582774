//! Limits how often the proof of the decision is resent to each peer.

use crate::{PeerIndex, Round};

/// The maximum number of times that the proof of the decision is sent to one peer. A peer that missed the decision requests it once per
/// round, but a peer that invents rounds must not be able to trigger unlimited large messages.
pub(crate) const MAX_RESENDS: u32 = 16;

/// Limits how often the proof of the decision is resent to peers that are still changing rounds. A peer gets it again only if it asks for a
/// higher round than last time, and at most [`MAX_RESENDS`] times in total.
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

    /// Returns whether to send the proof of the decision to `peer`, which has asked to move to `round`. A peer gets the proof at most
    /// `MAX_RESENDS` times, and only for a higher round than last time. A true result counts towards that limit.
    pub(crate) fn grant(&mut self, peer: PeerIndex, round: Round) -> bool {
        let resent = &mut self.resent[usize::from(peer.0)];
        let granted = round.number() > resent.last_round && resent.count < MAX_RESENDS;
        if granted {
            *resent = Resent { last_round: round.number(), count: resent.count + 1 };
        }
        granted
    }
}
