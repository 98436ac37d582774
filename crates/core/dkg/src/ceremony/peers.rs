//! Tracks which peers are connected, and which ceremony step each has reached.

use std::collections::BTreeMap;

use qbft::PeerIndex;

use super::Stage;
use crate::Plan;

/// The connection state and latest step of every other participant.
#[derive(Debug)]
pub(super) struct Peers(BTreeMap<PeerIndex, Peer>);

#[derive(Clone, Copy, Debug, Default)]
struct Peer {
    presence: Presence,
    step: u64,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Presence {
    /// The peer has not connected since this node started.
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

    pub(super) fn mark_connected(&mut self, peer: PeerIndex) {
        self.update(peer, |state| state.presence = Presence::Here);
    }

    pub(super) fn mark_disconnected(&mut self, peer: PeerIndex) {
        self.update(peer, |state| state.presence = Presence::Gone);
    }

    /// Marks all peers as not yet seen. After a restart, this node does not know which peers are still running.
    pub(super) fn reset_presence(&mut self) {
        self.0.values_mut().for_each(|peer| peer.presence = Presence::Awaited);
    }

    pub(super) fn record_step(&mut self, peer: PeerIndex, step: u64) {
        self.update(peer, |state| state.step = state.step.max(step));
    }

    pub(super) fn not_yet_at(&self, plan: &Plan, stage: Stage) -> Vec<PeerIndex> {
        let step = plan.step(stage);
        let is_late = |state: &Peer| match stage {
            Stage::Gathering => state.presence != Presence::Here,
            // Do not wait for a disconnected peer in the last stage. That peer already has its keys, and has probably finished.
            Stage::Leaving => state.step < step && state.presence != Presence::Gone,
            _ => state.step < step,
        };
        self.0.iter().filter(|(_, state)| is_late(state)).map(|(index, _)| *index).collect()
    }

    fn update(&mut self, peer: PeerIndex, change: impl FnOnce(&mut Peer)) {
        if let Some(state) = self.0.get_mut(&peer) {
            change(state);
        }
    }
}
