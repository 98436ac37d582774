//! Runs the doppelganger check: requests the validators' liveness from the beacon node. The check ends, and signing starts, once the
//! validators have been inactive for enough epochs, or once enough peers are seen signing for them.

use std::collections::BTreeSet;

use cluster::GroupKey;
use eth::Epoch;
use qbft::PeerIndex;
use slashing::Rejection;

use super::{Engine, Job, MAX_JOBS};
use crate::doppelganger::is_sign_of_life;
use crate::missed::MissCause;
use crate::{DoppelgangerEnd, Duty, DutyKind, EngineEvent, Marker, Output, Partial, Reason, Verify};

impl Engine {
    /// Sets whether the node was restored from a backup. This affects only a running doppelganger check.
    ///
    /// Any doppelganger check ends early once enough peers are seen signing. A restore makes that rule stricter, because the cluster may
    /// have replaced its key shares since the backup. A signing threshold of peers must then send signatures that are valid under this
    /// node's cluster lock.
    pub fn restored(mut self, is_restored: bool) -> Engine {
        if let Some(check) = &mut self.doppelganger {
            check.is_restored = is_restored;
        }
        self
    }

    /// Whether the doppelganger check keeps this node from signing attestations and blocks.
    pub fn is_checking_for_doppelgangers(&self) -> bool {
        self.doppelganger.is_some()
    }

    /// Returns the doppelganger check as the cause of a missed duty, if the check held back the validator's signature.
    pub(super) fn doppelganger_miss_cause(&self, duty: Duty, key: &GroupKey) -> Option<MissCause<'static>> {
        let ended =
            self.doppelganger_ended.filter(|(slot, _)| duty.slot <= *slot && is_sign_of_life(duty.kind));
        let rejection = match self.doppelganger.as_ref().map(|check| check.rejection(key)) {
            Some(Rejection::SignedElsewhere) => &Rejection::SignedElsewhere,
            _ => &Rejection::DoppelgangerCheck,
        };
        let reason = self.holds_back(duty.kind).or(ended.map(|(_, reason)| reason))?;
        let rejection = if reason == Reason::LedgerRefused { Some(rejection) } else { None };
        Some(MissCause { reason, rejection })
    }

    pub(super) fn advance_doppelganger_check(&mut self, out: &mut Vec<Output>) {
        let Some(check) = &mut self.doppelganger else { return };
        if let Some(epoch) = check.take_due(self.now, &self.window) {
            out.push(Output::CheckLiveness(epoch));
        }
    }

    pub(super) fn handle_liveness(
        &mut self,
        epoch: Epoch,
        live: Option<BTreeSet<GroupKey>>,
        out: &mut Vec<Output>,
    ) {
        let Some(check) = self.doppelganger.as_mut().filter(|check| check.awaits(epoch)) else { return };
        let is_over = check.take_liveness(live.as_ref());
        if is_over {
            return self.end_doppelganger_check(DoppelgangerEnd::Quiet, out);
        }
        if let Some(validators) = live.filter(|live| !live.is_empty()) {
            let epochs = self.config.doppelganger_epochs;
            out.push(Output::Event(EngineEvent::DoppelgangerFound { epoch, validators, epochs }));
        }
    }

    pub(super) fn doubt_peers(&mut self, peers: BTreeSet<PeerIndex>) {
        if let Some(check) = &mut self.doppelganger {
            check.doubt_peers(peers);
        }
    }

    /// Tells the doppelganger check that `peer` has sent partial signatures for `duty`. Only attestations count.
    ///
    /// The check ends once f + 1 peers are signing, where f is the number of faulty nodes tolerated. One of those peers is honest and runs
    /// the same validators, so this node can rely on that peer's doppelganger check. This shortcut does not apply after a restore from
    /// backup.
    pub(super) fn note_signing_peer(&mut self, peer: PeerIndex, duty: Duty, out: &mut Vec<Output>) {
        if duty.kind != DutyKind::Attester || !self.is_other_peer(peer) {
            return;
        }
        let Some(check) = &mut self.doppelganger else { return };
        let is_over = check.note_signing_peer(peer, qbft::faults(self.config.peers));
        if is_over {
            self.end_doppelganger_check(DoppelgangerEnd::PeersSign, out);
        }
    }

    /// After a restore from backup, starts a background job that tests whether a peer still uses the same set of key shares as this node.
    /// The cluster may have replaced its shares since the backup.
    ///
    /// The job verifies the peer's partial attestation signature against the peer's public key share in this node's cluster lock. The
    /// validator's full signature would not do, because it is the same whichever set of shares produced it.
    ///
    /// To limit the work, only one signature per peer and slot is verified.
    pub(super) fn sample_share(
        &mut self,
        peer: PeerIndex,
        duty: Duty,
        key: GroupKey,
        partial: &Partial,
        out: &mut Vec<Output>,
    ) {
        let Some(check) = &mut self.doppelganger else { return };
        if duty.kind == DutyKind::Attester && self.jobs.len() < MAX_JOBS && check.samples(peer, duty.slot) {
            let signing_root = partial.signed.signing_root(self.window.spec());
            let item = Verify { key, share: Some(partial.share), signing_root, signature: partial.signature };
            let job = self.register_job(Job::Share { peer, epoch: self.window.spec().epoch_of(duty.slot) });
            out.push(Output::Verify { job, items: vec![item] });
        }
    }

    pub(super) fn handle_verified_share(
        &mut self,
        peer: PeerIndex,
        epoch: Epoch,
        good: &[bool],
        out: &mut Vec<Output>,
    ) {
        let Some(check) = &mut self.doppelganger else { return };
        if good != [true] {
            return;
        }
        let is_over = check.note_verified_peer(peer, epoch, self.config.threshold);
        if is_over {
            self.end_doppelganger_check(DoppelgangerEnd::PeersSign, out);
        }
    }

    fn end_doppelganger_check(&mut self, why: DoppelgangerEnd, out: &mut Vec<Output>) {
        let Some(check) = self.doppelganger.take() else { return };
        self.doppelganger_ended = Some((self.window.slot_at(self.now), check.reason()));
        out.push(Output::DeleteMarker(Marker::Doppelganger));
        out.push(Output::Event(EngineEvent::DoppelgangerCheckEnded(why)));
        if check.is_restored {
            self.retry_withheld_permits(out);
        }
    }
}
