//! Decides whether the node is ready, and whether it reports to its peers that it can perform its duties.

use std::collections::{BTreeMap, BTreeSet};

use cluster::GroupKey;
use duty::{Reason, Time};
use eth::{Epoch, Spec};

use super::{BeaconNode, Observations};
use crate::readiness::Readiness;
use crate::validator_status::Stage;

/// How many slots the node may be without a quorum of peers before it stops being ready. A peer's restart must not trigger an alert.
const PEERLESS_SLOTS: i64 = 6;

/// If the beacon node is more than this many slots behind, this node reports that it is not ready (`Readiness::BeaconNodeFarBehind`).
const FAR_BEHIND_SLOTS: u64 = 320;

impl Observations {
    /// Returns `Readiness::Ready` if the node can do its duties now, or else the reason why it cannot.
    pub fn readiness(&self, now: Time, spec: &Spec) -> Readiness {
        self.assess_readiness(self.holds.withholds() == Some(Reason::LedgerUnwitnessed), now, spec)
    }

    /// Returns whether the node could perform the duties of all the cluster's validators if they were deposited now. `validators` is their
    /// number. The node must be ready, and have a key share and a signer for every validator.
    ///
    /// After a restart, a node delays signing while it checks its slashing protection database with its peers. That delay is ignored here,
    /// because it ends before a new validator can activate. But the check cannot end until peers have confirmed the current time. While
    /// that confirmation is missing, the result is `Some(false)`.
    ///
    /// Returns `None` if nothing is known to be wrong, but an external validator client does the signing. The node cannot check that client
    /// until a validator is active.
    pub fn is_able(&self, now: Time, spec: &Spec, validators: usize) -> Option<bool> {
        let may_wait_for_ever = self.holds.rollback_check.is_some_and(|check| !check.is_time_confirmed);
        if !self.assess_readiness(may_wait_for_ever, now, spec).is_ready() || self.lacks_signer() {
            return Some(false);
        }
        if let Some(signing) = self.pq_signing {
            return Some(spec.slot_at_ns(now.0) >= signing.usable_from);
        }
        self.signers.as_ref().map(|signers| signers.validator_count() >= validators)
    }

    /// Returns true if the node's signers are known to be unable to sign for at least one of the cluster's validators. `validators` is the
    /// total number of validators. This can be true even before a duty is missed.
    pub(crate) fn cannot_sign_for_all(&self, validators: usize) -> bool {
        if self.pq_signing.is_some() {
            return self.is_locked_out();
        }

        let may_client_sign = self.has_validator_api && self.silent_signers.is_empty();
        let is_loading = self.starting_signers > 0 || self.opened_keystores.is_some();
        self.lacks_signer()
            || (self.lacks_own_share(validators) && !is_loading && !may_client_sign && !self.has_signed)
    }

    /// Returns true if the node may be unable to sign even though it reports ready. There are three cases:
    ///
    /// - The node started in this slot, so it does not vote in the slot's duties (decision 3).
    /// - The node is still holding back some proposals or attestations after startup, in case its slashing protection database was rolled
    ///   back to an older state.
    /// - The node relies on a validator client that has not signed anything yet.
    pub(crate) fn is_unproven(&self, validators: usize, now: Time, spec: &Spec) -> bool {
        let slot = spec.slot_at_ns(now.0);
        let epoch = spec.epoch_of(slot);

        // Only a signature shows that a validator client runs, and has key shares.
        let has_duties = self.history.validators.iter().any(|it| it.is_active || it.has_activated(epoch));
        let awaits_signature = match self.pq_signing {
            Some(signing) => slot < signing.settled_from,
            None => has_duties && !self.has_signed && self.lacks_own_share(validators),
        };

        let is_limited = self.holds.rollback_check.is_some_and(|check| {
            let local = self.beacon_overview.iter().flat_map(|overview| &overview.local);
            let source = local.filter_map(|own| own.report.checkpoints).map(|seen| seen.source.epoch).max();
            // The engine finds out that the chain has justified too little only when it withholds an attestation.
            let is_source_too_old =
                source.is_some_and(|source| source.0.saturating_add(2) < check.votes_from.0);
            slot < check.blocks_from || (is_source_too_old && epoch < check.all_from)
        });
        let is_first_slot = has_duties && self.started >= Time(spec.slot_start_ns(slot));
        awaits_signature || is_limited || is_first_slot
    }

    /// Returns true if the node's keystores and remote signers lack the key share of an active or exiting validator, or hold no key shares
    /// at all. `validators` is the number of validators in the cluster.
    fn lacks_own_share(&self, validators: usize) -> bool {
        let Some(signers) = &self.signers else { return true };
        let mut with_duties =
            self.validators.iter().filter(|it| matches!(it.stage, Stage::Active | Stage::Exiting));
        signers.validator_count() < validators
            && (signers.validator_count() == 0 || with_duties.any(|it| !signers.has_share_of(&it.key)))
    }

    /// Returns true if some validator's key share is held only by signers that are not responding.
    pub(crate) fn lacks_signer(&self) -> bool {
        self.pq_signing.is_none()
            && !self.silent_signers.is_empty()
            && self.signers.as_ref().is_some_and(|own| own.depends_on(&self.silent_signers))
    }

    /// Returns the validators that nothing on this node is currently signing for. They are grouped by the name of the keystore, remote
    /// signer or validator client that should sign for them.
    pub fn unsigned(&self, now: Time, spec: &Spec) -> BTreeMap<String, Vec<GroupKey>> {
        let mut by_signer: BTreeMap<String, Vec<GroupKey>> = BTreeMap::new();
        for key in self.unsigned_keys(spec.epoch_of(spec.slot_at_ns(now.0))) {
            let signer = match &self.signers {
                Some(signers) => signers.name_for(&key),
                None => "the validator client".to_owned(),
            };
            by_signer.entry(signer).or_default().push(key);
        }
        by_signer
    }

    /// Returns the validators that this node is not signing for. A validator is listed in either of two cases:
    ///
    /// - This node's key share has not signed its attestations for two epochs. With an external validator client, this is the only
    ///   evidence, because the client does not report which key shares it has.
    /// - The validator has duties, all keystores and remote signers have reported that they do not have its key share, and the API for
    ///   external validator clients is off.
    fn unsigned_keys(&self, epoch: Epoch) -> BTreeSet<GroupKey> {
        if self.pq_signing.is_some() {
            return BTreeSet::new();
        }

        let mut keys = BTreeSet::from_iter(self.signing.unsigned(epoch));
        let are_all_shares_known = !self.has_validator_api && self.starting_signers == 0;
        if are_all_shares_known
            && let Some(signers) = &self.signers
            && signers.validator_count() != self.validators.len()
        {
            for validator in self.validators.iter() {
                let has_duties = matches!(validator.stage, Stage::Active | Stage::Exiting);
                if has_duties && !signers.has_share_of(&validator.key) {
                    keys.insert(validator.key);
                }
            }
        }
        keys
    }

    /// Returns true if the keystores cannot be decrypted, and no remote signer has key shares either.
    pub(crate) fn is_locked_out(&self) -> bool {
        if self.pq_signing.is_some() {
            return self.pq_keys.as_ref().is_some_and(|keys| keys.ceremonies.is_empty());
        }

        self.are_keystores_locked
            && self.signers.as_ref().is_none_or(|signers| signers.validator_count() == 0)
    }

    fn beacon_node_readiness(&self) -> Readiness {
        match self.beacon {
            Some(BeaconNode::Down) => Readiness::BeaconNodeDown,
            Some(BeaconNode::Up { behind, .. }) if behind > FAR_BEHIND_SLOTS => {
                Readiness::BeaconNodeFarBehind
            }
            Some(BeaconNode::Up { syncing: true, .. }) => Readiness::BeaconNodeSyncing,
            Some(BeaconNode::Up { peers: Some(0), .. }) => Readiness::BeaconNodeAlone,
            _ => Readiness::Ready,
        }
    }

    /// Returns whether the node is ready to sign, or else the main reason why not. Expired key shares outrank all other reasons, and a root
    /// cause outranks the problems that it leads to.
    ///
    /// Pass true for `is_unwitnessed` to count the node as not ready because its peers have yet to confirm its slashing protection database
    /// after a restart. The caller decides, because that wait is normally short and matters only for duties that are due now.
    fn assess_readiness(&self, is_unwitnessed: bool, now: Time, spec: &Spec) -> Readiness {
        let slot_ns = spec.slot_duration_ns();
        let epoch_ns = slot_ns.saturating_mul(spec.slots_per_epoch as i64);
        let epoch = spec.epoch_of(spec.slot_at_ns(now.0));
        let lacks_peers =
            self.connected.len() < self.needed && now.0 - self.quorum_at.0 > PEERLESS_SLOTS * slot_ns;
        if self.last_epoch.is_some_and(|last| epoch > last) || self.are_shares_replaced {
            Readiness::SharesExpired
        } else if self.holds.withholds() == Some(Reason::Brake) {
            Readiness::Brake
        } else if spec.check_known(epoch).is_err() {
            Readiness::ForkUnknown
        } else if self.is_ledger_closed {
            Readiness::LedgerClosed
        } else if self.is_locked_out() {
            Readiness::KeysMissing
        } else if !self.beacon_node_readiness().is_ready() {
            self.beacon_node_readiness()
        } else if self.is_clock_wrong {
            Readiness::ClockWrong
        } else if self.are_duties_unknown {
            Readiness::DutiesUnknown
        } else if lacks_peers {
            Readiness::TooFewPeers
        } else if self.holds.withholds() == Some(Reason::RunTwice) {
            Readiness::RunsTwice
        } else if is_unwitnessed {
            Readiness::LedgerUnwitnessed
        } else if self.holds.is_checking_all() || self.holds.gap.is_some() {
            Readiness::DoppelgangerCheck
        } else if self.pq_signing.is_none() && now.0 - self.client_seen_at.0 > 2 * epoch_ns {
            Readiness::ValidatorClientSilent
        } else if !self.unsigned_keys(epoch).is_empty() {
            Readiness::KeysMissing
        } else if spec.newer_fork.is_some() {
            Readiness::ForkAhead
        } else {
            Readiness::Ready
        }
    }
}
