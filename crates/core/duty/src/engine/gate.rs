//! All rules that decide whether this node signs. An attestation or a block is checked at three points:
//!
//! 1. [`request_permit`](Engine::request_permit): before asking the slashing DB for permission to sign the decided value. No other code
//!    asks for that permission.
//! 2. [`admit_signature`](Engine::admit_signature): when the validator client submits a signature.
//! 3. [`may_send`](Engine::may_send): when that signature has been verified, just before it is sent.
//!
//! Other modules detect the reasons to stop signing: an outdated slashing DB, another signer, or a slashed validator. Only this module acts
//! on them.

use std::collections::BTreeSet;

use cluster::GroupKey;
use eth::Root;
use slashing::{Item, Permit, Rejection};

use super::Engine;
use super::rollback::slashable;
use crate::permit::{self, PermitStatus};
use crate::state::{DutyState, Phase};
use crate::{Duty, DutyKind, EngineEvent, GapWait, Output, Reason, Signed};

/// Whether this node may ask the slashing DB for permission to sign an attestation or block that consensus has decided.
enum RequestVerdict {
    /// None of this module's rules blocks signing, so the slashing DB is asked for permission now. It may still refuse.
    Open,
    /// Signing is paused for the given `Reason`, so the request to the slashing DB is postponed. The duty engine checks again whenever that
    /// reason may no longer apply.
    Wait(Reason),
    /// These validators may not sign for this duty, so the slashing DB is not asked, now or later. Holds the reason for each validator.
    Closed(Vec<(GroupKey, Rejection)>),
}

impl Engine {
    /// Asks the slashing DB for permission (a permit) to sign the block or attestation data that the cluster agreed on. Does not ask while
    /// signing is blocked, for example by a doppelganger check or after a slashing. No signature leaves the node before the slashing DB has
    /// recorded the message on disk.
    pub(super) fn request_permit(&mut self, duty: Duty, out: &mut Vec<Output>) {
        let Some(content) = self.decision(duty) else { return };
        let mut request = permit::request(duty, content, self.window.spec());
        // The decided value may come from a peer, and may name validators that this node does not have.
        request.items.retain(|item| self.config.validators.contains_key(&item.key));
        match self.check_request(duty, &mut request.items, out) {
            RequestVerdict::Open => {
                self.note_permit_requested(duty);
                self.duties.state(duty).phase = Phase::Decided(PermitStatus::Requested);
                out.push(Output::Permit { duty, request });
            }
            RequestVerdict::Wait(reason) => {
                self.duties.state(duty).phase = Phase::Decided(PermitStatus::Withheld(reason))
            }
            RequestVerdict::Closed(refused) => {
                out.extend(signing_refused(duty, &refused));
                self.duties.state(duty).phase =
                    Phase::Decided(PermitStatus::Denied(refused.into_iter().collect()));
                self.respond_to_held_requests(duty, out);
            }
        }
    }

    /// Decides whether to ask the slashing DB for permission to sign `items`, the duty's attestations or block.
    ///
    /// - `Open`: ask now. Validators that have not passed the doppelganger check are removed from `items`.
    /// - `Wait`: signing is paused, for example until peers confirm that the DB is up to date. The request is retried when signing resumes,
    ///   for which this function sets `self.has_withheld` if needed.
    /// - `Closed`: never ask, because a doppelganger check will outlast the duty.
    fn check_request(&mut self, duty: Duty, items: &mut Vec<Item>, out: &mut Vec<Output>) -> RequestVerdict {
        if let Some(reason) = self.halt_reason() {
            self.has_withheld = true;
            return RequestVerdict::Wait(reason);
        }
        self.note_decided_block(duty);
        if let Some(reason) = self.reason_to_doubt_source(duty, out) {
            // This request is retried anyway when the beacon nodes next report their checkpoints. So `has_withheld` is not set here.
            return RequestVerdict::Wait(reason);
        }
        if let Err(reason) = self.rollback.check_signing(items) {
            self.has_withheld = true;
            return RequestVerdict::Wait(reason);
        }
        if let Some(verdict) = self.leave_out_unchecked(duty, items) {
            return verdict;
        }

        if let Some(wait) = self.wait_for_gap_check(duty) {
            self.has_withheld = true;
            return RequestVerdict::Wait(wait.reason());
        }
        RequestVerdict::Open
    }

    /// Removes the validators that the doppelganger check holds back. Returns the verdict if that leaves none.
    fn leave_out_unchecked(&mut self, duty: Duty, items: &mut Vec<Item>) -> Option<RequestVerdict> {
        let check = self.doppelganger.as_ref()?;
        let held = items.extract_if(.., |item| check.holds(&item.key));
        let unchecked: Vec<_> = held.map(|item| (item.key, check.rejection(&item.key))).collect();
        if !items.is_empty() {
            self.duties.state(duty).unchecked = unchecked;
            return None;
        }

        if check.is_restored() || check.has_signing_peers() {
            // The peers' signatures usually end the wait in time for this duty.
            self.has_withheld = true;
            return Some(RequestVerdict::Wait(check.reason()));
        }
        // Otherwise the check lasts for whole epochs. This duty cannot wait that long, so refuse it.
        Some(RequestVerdict::Closed(unchecked))
    }

    /// Returns why this node has stopped signing all attestations and blocks: the brake is engaged, or its key shares seem to have been
    /// replaced. Such a halt applies even to messages that the slashing DB has already allowed.
    fn halt_reason(&self) -> Option<Reason> {
        if self.brake.is_engaged() {
            return Some(Reason::Brake);
        }
        if self.are_shares_contradicted {
            // More than f peers announce other key shares, so this node's shares may have expired.
            return Some(Reason::SharesExpired);
        }
        None
    }

    /// Halts (`true`) or resumes (`false`) the signing of attestations and blocks. Requests that arrive during the halt are retried when it
    /// ends.
    ///
    /// Pass `true` while more peers report an unknown cluster lock than the cluster tolerates as faulty. This node may then have missed a
    /// resharing, and be holding obsolete key shares.
    pub(super) fn set_shares_contradicted(&mut self, are_shares_contradicted: bool, out: &mut Vec<Output>) {
        self.are_shares_contradicted = are_shares_contradicted;
        if self.has_withheld && !are_shares_contradicted {
            self.retry_withheld_permits(out);
        }
    }

    /// Returns why this node must not yet sign the attestation that the cluster agreed on, or `None` if it may. The other nodes can agree
    /// without this node's vote, so the source checkpoint must be checked against the local beacon nodes. They may contradict it, or may
    /// not have confirmed it yet. In the second case, this function polls them again.
    ///
    /// The check applies only if the signing threshold is higher than the consensus quorum. Otherwise the nodes that agreed can complete
    /// the signature on their own, so refusing would not stop the attestation.
    fn reason_to_doubt_source(&mut self, duty: Duty, out: &mut Vec<Output>) -> Option<Reason> {
        let source = self.decision(duty)?.attestation_data()?.source;
        let epoch = self.window.spec().epoch_of(duty.slot);
        let local = &self.beacon.local;
        let can_quorum_sign_without_us = self.config.threshold <= qbft::quorum(self.config.peers);
        if can_quorum_sign_without_us {
            return None;
        }
        match local.confirmed(epoch, self.now) {
            Some(confirmed) => self.beacon.disputes_source = confirmed.source != source,
            // No beacon node responded, and the settings allow signing without a response. Leave `disputes_source` unchanged.
            None if local.has_no_opinion(epoch, self.now) => {}
            // The responses so far are not enough to confirm any checkpoints, so poll the beacon nodes again.
            None => {
                self.request_checkpoints(duty.slot.min(self.slot_at(self.now)), out);
                return Some(Reason::CheckpointsUnconfirmed);
            }
        }
        if self.beacon.disputes_source { Some(Reason::SourceContradicted) } else { None }
    }

    /// Tries again to get the slashing DB's permission to sign, for each duty that was put on hold while this node's signing was paused.
    pub(super) fn retry_withheld_permits(&mut self, out: &mut Vec<Output>) {
        self.has_withheld = false;
        let is_withheld = |state: &DutyState| matches!(state.permit(), Some(PermitStatus::Withheld(_)));
        for duty in self.duties.waiting(is_withheld) {
            self.request_permit(duty, out);
        }
    }

    /// Handles the slashing DB's response, which grants or refuses permission to sign the duty's attestation or block. Then responds to the
    /// validator client's pending requests.
    pub(super) fn handle_permit_response(
        &mut self,
        duty: Duty,
        response: Result<Permit, Rejection>,
        out: &mut Vec<Output>,
    ) {
        if !matches!(self.permit_status(duty), Some(PermitStatus::Requested)) {
            return;
        }
        match &response {
            Ok(permit) => out.extend(signing_refused(duty, permit.refused())),
            Err(rejection) => {
                out.push(Output::Event(EngineEvent::SigningRefused {
                    duty,
                    key: None,
                    rejection: rejection.clone(),
                }));
            }
        }
        if response.is_ok() {
            self.note_time(duty, |times| &mut times.permitted);
        }
        // Another process of this node may have signed conflicting messages for some validators. Revoke the permit for those validators.
        let conflicting_keys =
            response.as_ref().map(|permit| self.keys_in_conflict(permit)).unwrap_or_default();
        let mut status = PermitStatus::from_permit(response, self.now, self.window.respond_by(duty));
        status.revoke(&conflicting_keys);
        let unchecked = std::mem::take(&mut self.duties.state(duty).unchecked);
        out.extend(signing_refused(duty, &unchecked));
        status.add_refused(unchecked);
        self.duties.state(duty).phase = Phase::Decided(status);
        self.respond_to_held_requests(duty, out);
    }

    /// Checks whether this node may release the validator client's partial signature of `signing_root`. The signature itself is not
    /// verified here.
    ///
    /// For an attestation or a block, the slashing DB must have permitted exactly this root for `key`, and signing must not be halted.
    /// Other duties always pass, unless a doppelganger check or a slashing holds back their kind.
    pub(super) fn admit_signature(
        &self,
        duty: Duty,
        key: &GroupKey,
        signing_root: Root,
    ) -> Result<(), Reason> {
        // Some non-slashable duties must stop during a doppelganger check, or after a slashing. So this test must come before the early
        // return for non-slashable duties.
        if let Some(reason) = self.holds_back(duty.kind, key) {
            return Err(reason);
        }
        if !duty.kind.is_slashable() {
            return Ok(());
        }
        if let Some(reason) = self.halt_reason() {
            return Err(reason);
        }
        let Some(permit_status) = self.permit_status(duty) else { return Err(Reason::NotTheDecidedValue) };
        permit_status.allows(key, signing_root)
    }

    /// Returns why this node must not sign this kind of non-slashable duty for the validator, or `None` if it may.
    ///
    /// Aggregates, sync committee duties and payload attestations are held back during a doppelganger check. Beacon nodes may count them as
    /// validator activity, so the check would mistake this node for a doppelganger and not end. They are also held back while signing is
    /// halted after a slashing. Sync committee messages also wait with the gap check for falling balances, which their rewards would hide.
    pub(super) fn holds_back(&self, kind: DutyKind, key: &GroupKey) -> Option<Reason> {
        let hides_penalties = kind == DutyKind::SyncMessage && self.awaits_balances();
        crate::waits::holds_back(&self.brake, self.check_holding(key), kind)
            .or(hides_penalties.then_some(Reason::BlocksUnsearched))
    }

    /// Stops this node from signing attestations and blocks that might conflict with signatures from a second process that uses the same
    /// key shares. The slashing DB may already have given its permission (a permit) for them, because it does not know of those signatures.
    ///
    /// Only the validators in `keys` are checked. Those without a possible conflict keep their permission.
    pub(super) fn revoke_conflicting_permits(&mut self, keys: &BTreeSet<GroupKey>) {
        let mut to_revoke = Vec::new();
        for (duty, state) in self.duties.iter() {
            let Some(decision) = state.decision() else { continue };
            let mut conflicting_keys = BTreeSet::new();
            for (key, what) in permit::signables(decision) {
                if keys.contains(&key) && self.rollback.conflicts_with_other_process(&key, what) {
                    conflicting_keys.insert(key);
                }
            }
            if !conflicting_keys.is_empty() {
                to_revoke.push((*duty, conflicting_keys));
            }
        }
        for (duty, conflicting_keys) in to_revoke {
            self.duties.revoke(duty, &conflicting_keys);
        }
    }

    /// Returns the validators in `permit` whose message could conflict with a signature from another process with this node's key shares.
    /// The conflict is judged from the epochs and slots that peers have seen that process sign.
    ///
    /// These validators must not sign. The slashing DB may have granted `permit` before it learned of the other process's signatures.
    fn keys_in_conflict(&self, permit: &Permit) -> BTreeSet<GroupKey> {
        let may_conflict = |item: &&Item| self.rollback.conflicts_with_other_process(&item.key, item.what);
        permit.granted().iter().filter(may_conflict).map(|item| item.key).collect()
    }

    /// Whether a verified partial signature may still be sent. During the verification, the node may have halted, or learned that another
    /// process has signed for the same epoch or slot.
    pub(super) fn may_send(&self, key: &GroupKey, signed: &Signed) -> bool {
        let Some(message) = slashable(signed) else { return true };
        if self.halt_reason().is_some() {
            return false;
        }
        !self.rollback.conflicts_with_other_process(key, message)
    }

    /// Returns the reason for which this node withholds attestations of the current epoch. Returns `None` if the node may sign them.
    pub fn withholds(&self) -> Option<Reason> {
        self.halt_reason()
            .or_else(|| self.rollback.withholding_reason(self.current_epoch()))
            .or(self.gap_wait.map(GapWait::reason))
    }
}

fn signing_refused(duty: Duty, refused: &[(GroupKey, Rejection)]) -> impl Iterator<Item = Output> {
    let event = move |(key, rejection): &(GroupKey, Rejection)| EngineEvent::SigningRefused {
        duty,
        key: Some(*key),
        rejection: rejection.clone(),
    };
    refused.iter().map(event).map(Output::Event)
}
