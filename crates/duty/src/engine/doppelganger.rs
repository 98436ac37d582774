//! Runs the doppelganger check: requests the validators' liveness, and ends the check.

use std::collections::BTreeSet;

use cluster::GroupKey;
use eth::Epoch;
use qbft::PeerIndex;

use super::Engine;
use crate::{DoppelgangerEnd, Duty, DutyKind, Marker, Notice, Output};

impl Engine {
    /// Whether the doppelganger check keeps this node from signing attestations and blocks.
    pub fn is_checking_for_doppelgangers(&self) -> bool {
        self.doppelganger.is_some()
    }

    pub(super) fn advance_doppelganger_check(&mut self, out: &mut Vec<Output>) {
        let due = self.doppelganger.as_mut().and_then(|check| check.take_due(self.now, &self.window));
        out.extend(due.map(Output::CheckLiveness));
    }

    pub(super) fn liveness(&mut self, epoch: Epoch, live: Option<BTreeSet<GroupKey>>, out: &mut Vec<Output>) {
        let Some(check) = self.doppelganger.as_mut().filter(|check| check.awaits(epoch)) else { return };
        if check.take_liveness(live.as_ref()) {
            return self.end_doppelganger_check(DoppelgangerEnd::Quiet, out);
        }
        if let Some(validators) = live.filter(|live| !live.is_empty()) {
            let epochs = self.config.doppelganger_epochs;
            out.push(Output::Notice(Notice::DoppelgangerFound { epoch, validators, epochs }));
        }
    }

    /// Notes that a peer has sent partial signatures for the duty.
    pub(super) fn note_signing_peer(&mut self, peer: PeerIndex, duty: Duty, out: &mut Vec<Output>) {
        let faults = qbft::faults(self.config.peers);
        if duty.kind == DutyKind::Attester
            && self.is_other(peer)
            && self.doppelganger.as_mut().is_some_and(|check| check.note_signing_peer(peer, faults))
        {
            self.end_doppelganger_check(DoppelgangerEnd::PeersSign, out);
        }
    }

    fn end_doppelganger_check(&mut self, why: DoppelgangerEnd, out: &mut Vec<Output>) {
        self.doppelganger = None;
        out.push(Output::DeleteMarker(Marker::Doppelganger));
        out.push(Output::Notice(Notice::DoppelgangerCheckEnded(why)));
    }
}
