//! Asks the [guards](crate::guards) whether this node may sign. An attestation or a block is checked at three points:
//!
//! 1. [`request_permit`](Engine::request_permit): before asking the slashing DB for permission to sign the decided value. No other code
//!    asks for that permission.
//! 2. [`admit_signature`](Engine::admit_signature): when the validator client submits a signature, or before the keeper is asked for one.
//! 3. [`may_send`](Engine::may_send): when that signature has been verified, just before it is sent.

use std::collections::BTreeSet;

use cluster::GroupKey;
use eth::Root;
use slashing::{Item, Permit, Rejection};

use super::Engine;
use super::rollback::slashable;
use crate::guards::Verdict;
use crate::permit::{self, PermitStatus};
use crate::state::{DutyState, Phase};
use crate::{Content, Duty, EngineEvent, Holds, Output, Reason, Signed};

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
            Verdict::Open(unchecked) => {
                self.note_permit_requested(duty);
                self.duties.state(duty).unchecked = unchecked;
                self.duties.state(duty).phase = Phase::Decided(PermitStatus::Requested);
                out.push(Output::Permit { duty, request });
            }
            Verdict::Wait(reason) => {
                self.duties.state(duty).phase = Phase::Decided(PermitStatus::Withheld(reason))
            }
            Verdict::Closed(refused) => {
                out.extend(signing_refused(duty, &refused));
                self.duties.state(duty).phase =
                    Phase::Decided(PermitStatus::Denied(refused.into_iter().collect()));
                self.respond_to_held_requests(duty, out);
            }
        }
    }

    /// Decides whether to ask the ledger for `items`, the duty's attestations or block. Leaves only those in it that may be asked for.
    fn check_request(&mut self, duty: Duty, items: &mut Vec<Item>, out: &mut Vec<Output>) -> Verdict {
        if let Some(reason) = self.guards.halt_reason() {
            return self.guards.withhold(reason);
        }
        self.note_decided_block(duty);
        if let Some(reason) = self.reason_to_doubt_source(duty, out) {
            // The beacon nodes' next checkpoints repeat this request anyway.
            return Verdict::Wait(reason);
        }

        let verdict = self.guards.screen(items);
        if !matches!(verdict, Verdict::Open(_)) || self.guards.gap.is_none() {
            return verdict;
        }

        if let Some(Content::Proposer { proposal, .. }) = self.decision(duty) {
            let parent = proposal.parent_root();
            self.guards.search.note_agreed_head(parent);
        }
        match self.guards.wait_for_gap_check(duty, self.slot_at(self.now), &self.window) {
            Some(wait) => self.guards.withhold(wait.reason()),
            None => verdict,
        }
    }

    /// Halts (`true`) or resumes (`false`) the signing of attestations and blocks. Requests that arrive during the halt are retried when it
    /// ends.
    ///
    /// Pass `true` while more peers report an unknown cluster lock than the cluster tolerates as faulty. This node may then have missed a
    /// resharing, and be holding obsolete key shares.
    pub(super) fn set_shares_contradicted(&mut self, are_shares_contradicted: bool, out: &mut Vec<Output>) {
        self.guards.are_shares_contradicted = are_shares_contradicted;
        if self.guards.has_withheld && !are_shares_contradicted {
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
        self.guards.has_withheld = false;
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
        self.sign_decision(duty, out);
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
        if let Some(reason) = self.guards.holds_back(duty.kind, key) {
            return Err(reason);
        }
        if !duty.kind.is_slashable() {
            return Ok(());
        }
        if let Some(reason) = self.guards.halt_reason() {
            return Err(reason);
        }
        let Some(permit_status) = self.permit_status(duty) else { return Err(Reason::NotTheDecidedValue) };
        permit_status.allows(key, signing_root)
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
                if keys.contains(&key) && self.guards.rollback.conflicts_with_other_process(&key, what) {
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
        let may_conflict =
            |item: &&Item| self.guards.rollback.conflicts_with_other_process(&item.key, item.what);
        permit.granted().iter().filter(may_conflict).map(|item| item.key).collect()
    }

    pub(super) fn may_send(&self, key: &GroupKey, signed: &Signed) -> bool {
        slashable(signed).is_none_or(|what| self.guards.may_send(key, what))
    }

    /// Returns why this node does not sign at present.
    pub fn holds(&self) -> Holds {
        self.guards.holds(self.current_epoch(), &self.clocks, &self.window)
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
