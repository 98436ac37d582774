//! Which peers are connected, and which step each has reached.

use std::collections::BTreeMap;

use qbft::PeerIndex;

use super::Stage;
use crate::Plan;

/// All other participants.
#[derive(Debug)]
pub(super) struct Peers(BTreeMap<PeerIndex, Peer>);

#[derive(Clone, Copy, Debug, Default)]
struct Peer {
    presence: Presence,
    step: u64,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Presence {
    /// Not seen since this node has started.
    #[default]
    Awaited,
    Here,
    /// The peer has disconnected, or did not connect in time.
    Gone,
}

impl Peers {
    pub(super) fn new(plan: &Plan) -> Peers {
        Peers(plan.others().map(|peer| (peer, Peer::default())).collect())
    }

    pub(super) fn joined(&mut self, peer: PeerIndex) {
        self.update(peer, |peer| peer.presence = Presence::Here);
    }

    pub(super) fn left(&mut self, peer: PeerIndex) {
        self.update(peer, |peer| peer.presence = Presence::Gone);
    }

    /// Marks all peers as not yet seen, because a restarted node does not know which peers are still running.
    pub(super) fn await_all(&mut self) {
        self.0.values_mut().for_each(|peer| peer.presence = Presence::Awaited);
    }

    pub(super) fn reached(&mut self, peer: PeerIndex, step: u64) {
        self.update(peer, |peer| peer.step = peer.step.max(step));
    }

    /// The peers that have not reached this stage.
    pub(super) fn late(&self, plan: &Plan, stage: Stage) -> Vec<PeerIndex> {
        let step = plan.step(stage);
        let is_late = |peer: &Peer| match stage {
            Stage::Gathering => peer.presence != Presence::Here,
            // Do not wait for a disconnected peer in the last stage. That peer already has its keys, and has probably finished.
            Stage::Leaving => peer.step < step && peer.presence != Presence::Gone,
            _ => peer.step < step,
        };
        self.0.iter().filter(|(_, peer)| is_late(peer)).map(|(peer, _)| *peer).collect()
    }

    fn update(&mut self, peer: PeerIndex, update: impl FnOnce(&mut Peer)) {
        if let Some(peer) = self.0.get_mut(&peer) {
            update(peer);
        }
    }
}
