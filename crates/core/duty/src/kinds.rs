//! The logic that is specific to each kind of duty, with one file per kind or pair of related kinds.
//!
//! The duty engine treats all kinds alike: it reaches consensus, asks the slashing DB for permission to sign, collects signatures and
//! publishes. For anything kind-specific it calls the kind's [`Steps`], which only read the node's state and return what to do.

mod aggregator;
mod attester;
mod builder_requests;
mod contribution;
mod exit;
mod info_sync;
mod payload;
mod payload_attestation;
mod preferences;
mod proposer;
mod sync_message;

use std::collections::{BTreeMap, BTreeSet};

use bls::ShareIndex;
use cluster::GroupKey;
use eth::{AttesterDuty, Fork, Root, SignatureBytes, Slot, Spec, SubcommitteeIndex, ValidatorIndex};
use qbft::{PeerIndex, Time};

use crate::agreement::Agreement;
use crate::config::Config;
use crate::duties::Duties;
use crate::partials::Complete;
use crate::presence::Presence;
use crate::priority::CommonPriorities;
use crate::schedule::Schedule;
use crate::validation::Validity;
use crate::window::Window;
use crate::{
    Assignment, BlockStatus, ClientQuery, ClientResponse, Content, Duty, DutyKind, Fetch, ProposerSlot,
    Publication, Reason, Signed, SyncMember,
};

/// A read-only view of the duty engine's state. It is passed to the `Steps` trait, which each kind of duty implements with its own logic.
#[derive(Clone, Copy)]
pub(crate) struct View<'a> {
    pub(crate) config: &'a Config,
    pub(crate) window: &'a Window,
    pub(crate) schedule: &'a Schedule,
    pub(crate) duties: &'a Duties,
    /// Whether each peer accepts a consensus proposal with several sync contributions for one validator, one per subcommittee. A peer has
    /// no entry until it has reported its supported formats.
    pub(crate) plural_readers: &'a BTreeMap<PeerIndex, bool>,
    /// The versions, protocols and block types that the nodes support in common, once the cluster has agreed on them.
    pub(crate) common: Option<&'a CommonPriorities>,
    pub(crate) presence: &'a Presence,
    pub(crate) now: Time,
}

/// The behaviour that differs between kinds of duty, such as which data to fetch, how to validate it, and what to publish.
///
/// Each kind overrides the methods for the steps that it has. The default methods suit a kind that lacks the step.
pub(crate) trait Steps: Sync {
    /// Returns one `Assignment` for each validator signature that the duty should produce.
    ///
    /// That is usually one per validator, but can be several. For example, a validator signs a separate sync contribution for each
    /// subcommittee that it aggregates.
    fn assignments(&self, _view: View<'_>, _slot: Slot) -> Vec<Assignment> {
        Vec::new()
    }

    /// Whether this node is sure that none of the cluster's validators has this kind of duty in `_slot`. False while the slot's duties are
    /// still unknown.
    fn has_no_validator(&self, _view: View<'_>, _slot: Slot) -> bool {
        false
    }

    /// Returns why the duty cannot proceed, if it still needs a result from another duty, such as a selection proof. `_assignment` limits
    /// the check to one validator (and sync subcommittee, if any). If it is `None`, the whole duty is checked.
    fn missing(&self, _view: View<'_>, _slot: Slot, _assignment: Option<&Assignment>) -> Option<Reason> {
        None
    }

    /// Returns which data to request from the beacon node for the duty in `_slot`. `None` while something that the request needs is
    /// missing, such as the RANDAO reveal for a block.
    fn fetch(&self, _view: View<'_>, _slot: Slot) -> Option<Fetch> {
        None
    }

    /// Checks data proposed in consensus, such as a block or attestation data, against the duty and this node's view of the chain. The
    /// result says whether to vote for it, reject it, or wait for more information.
    fn validate(&self, _view: View<'_>, _slot: Slot, _proposed: &Proposed<'_>) -> Validity {
        Validity::Refuse(Reason::WrongKindOfValue)
    }

    /// Builds the response to a validator client's request for something to sign, from the data that consensus decided on. For blocks and
    /// attestations, `_permitted` has the signing root that the slashing protection database allows each validator to sign.
    fn response(
        &self,
        _decision: &Content,
        _permitted: &BTreeMap<GroupKey, Root>,
        _query: &ClientQuery,
    ) -> Result<ClientResponse, Reason> {
        Err(Reason::NotTheDecidedValue)
    }

    /// Returns why `_query`, a validator client's request for data to sign, can never be fulfilled, for example because no validator is an
    /// aggregator. `None` if it may still succeed.
    fn why_it_cannot_come(&self, _view: View<'_>, _slot: Slot, _query: &ClientQuery) -> Option<Reason> {
        None
    }

    /// Whether `_signed` is a message that validator `_key` could sign for this kind of duty in `_slot`. Used to screen the partial
    /// signatures that peers send.
    ///
    /// Each kind of duty checks the message's type and slot, and may add checks of its own. The signature is not verified, and consensus
    /// need not have decided yet.
    fn is_signed(&self, _view: View<'_>, _slot: Slot, _key: &GroupKey, _signed: &Signed) -> bool {
        false
    }

    /// Returns the validators for which key share `_share` has used up its quota of stored partial signatures.
    ///
    /// Only voluntary exits have a quota, because they never expire and could pile up. Each key share may sign `MAX_EXITS` exits per
    /// validator.
    ///
    /// `_slot` is the first slot of the epoch of the exit that is being added. A stored exit for the same epoch does not count against the
    /// quota, so resending is always allowed.
    fn used_up(&self, _view: View<'_>, _slot: Slot, _share: ShareIndex) -> BTreeSet<GroupKey> {
        BTreeSet::new()
    }

    /// Builds the messages to publish from the combined signatures. Each message is returned with the validators (and subcommittees) whose
    /// signatures it contains.
    fn publications(
        &self,
        _view: View<'_>,
        _slot: Slot,
        _complete: Vec<(Assignment, Complete)>,
    ) -> Vec<(Vec<Assignment>, Publication)> {
        Vec::new()
    }
}

/// A proposed consensus value, with the context needed to validate it.
pub(crate) struct Proposed<'a> {
    pub(crate) content: &'a Content,
    pub(crate) hash: qbft::Hash,
    /// This node's working state for the duty's consensus. Validation reads from it, for example, this node's own data for the duty, and
    /// whether a local beacon node has verified the block that `content` builds on or attests to.
    pub(crate) agreement: &'a Agreement,
    /// Whether consensus has taken so long that validation is relaxed to tolerate honest differences between beacon nodes. See
    /// [`Agreement::is_late`].
    pub(crate) is_late: bool,
    /// Whether at least f + 1 nodes have proposed or voted for this value. At most f nodes are faulty, so an honest node has then accepted
    /// the value.
    pub(crate) is_vouched_for: bool,
    /// Whether to accept the attestation data in `content` although its target differs from the one that this node fetched. Targets differ
    /// when an epoch's first block is late, and only some nodes have seen it. True in two cases:
    ///
    /// - `content` targets the late block, and this node's beacon nodes have since verified that block.
    /// - `content` targets the block before the late one, and a quorum has already voted for `content`.
    pub(crate) is_target_tolerated: bool,
}

/// A message that the validator client has signed and submitted for one validator.
pub(crate) struct Submitted {
    pub(crate) duty: Duty,
    pub(crate) key: GroupKey,
    pub(crate) signed: Signed,
    pub(crate) signature: SignatureBytes,
    /// The selection proof inside an aggregate or a sync contribution, as (the message that the proof signs, the proof itself). `None` for
    /// other messages.
    pub(crate) selection: Option<(Signed, SignatureBytes)>,
}

/// Stands in for the duty kinds that have nothing to agree on, sign or publish. It keeps all the default methods of the `Steps` trait.
struct Other;

impl Steps for Other {}

pub(crate) fn steps(kind: DutyKind) -> &'static dyn Steps {
    match kind {
        DutyKind::Proposer => &proposer::Proposer,
        DutyKind::Attester => &attester::Attester,
        DutyKind::Exit => &exit::Exit,
        DutyKind::Randao => &proposer::Randao,
        DutyKind::PrepareAggregator => &aggregator::PrepareAggregator,
        DutyKind::Aggregator => &aggregator::Aggregator,
        DutyKind::SyncMessage => &sync_message::SyncMessage,
        DutyKind::PrepareSyncContribution => &contribution::PrepareSyncContribution,
        DutyKind::SyncContribution => &contribution::SyncContribution,
        DutyKind::InfoSync => &info_sync::InfoSync,
        DutyKind::PayloadAttestation => &payload_attestation::PayloadAttestation,
        DutyKind::ProposerPreferences => &preferences::Preferences,
        DutyKind::Payload => &payload::Payload,
        DutyKind::BuilderRequests => &builder_requests::BuilderRequests,
        DutyKind::Signature | DutyKind::BuilderRegistration => &Other,
    }
}

pub(crate) use aggregator::submitted as submitted_aggregate;
pub(crate) use attester::{decided_attestation, submitted as submitted_attestation};
pub(crate) use builder_requests::submitted as submitted_builder_request;
pub(crate) use contribution::submitted as submitted_contribution;
pub(crate) use exit::submitted as submitted_exit;
pub(crate) use payload::{decided_payload, submitted as submitted_payload, whole as whole_block};
pub(crate) use payload_attestation::submitted as submitted_payload_vote;
pub(crate) use preferences::{proposer as preferring_proposer, submitted as submitted_preferences};
pub(crate) use proposer::{randao_reveal, submitted as submitted_block};
pub(crate) use sync_message::submitted as submitted_sync_message;

impl<'a> View<'a> {
    pub(crate) fn spec(self) -> &'a Spec {
        self.window.spec()
    }

    pub(crate) fn fork(self, slot: Slot) -> Fork {
        self.spec().fork_at(self.spec().epoch_of(slot))
    }

    /// Returns the cluster's validators that attest in the slot, or `None` if the duties are not known yet.
    pub(crate) fn attesters(self, slot: Slot) -> Option<&'a BTreeMap<GroupKey, AttesterDuty>> {
        self.schedule.attesters(self.window, slot)
    }

    /// Returns the cluster's validator that proposes in the slot, if one is known.
    pub(crate) fn proposer(self, slot: Slot) -> Option<&'a ProposerSlot> {
        self.schedule.proposer(self.window, slot)
    }

    /// Returns the cluster's members of the slot's payload timeliness committee, or `None` if they are not known yet.
    pub(crate) fn payload_committee(self, slot: Slot) -> Option<&'a BTreeMap<GroupKey, ValidatorIndex>> {
        self.schedule.payload_committee(self.window, slot)
    }

    pub(crate) fn sync_members(self, slot: Slot) -> &'a BTreeMap<GroupKey, SyncMember> {
        self.schedule.sync_members(self.window, slot)
    }

    pub(crate) fn knows(self, slot: Slot, kind: DutyKind) -> bool {
        self.schedule.knows(self.window, Duty::new(slot, kind))
    }

    pub(crate) fn key_of(self, validator: eth::ValidatorIndex) -> Result<GroupKey, Reason> {
        if !self.schedule.knows_validators() {
            return Err(Reason::DutiesUnknown);
        }
        self.schedule.key_of(validator).ok_or(Reason::NotOurDuty)
    }

    /// Returns the validator signatures that have been combined from partial signatures for a duty so far, each with the signed message,
    /// ready to publish.
    pub(crate) fn complete(
        self,
        slot: Slot,
        kind: DutyKind,
    ) -> impl Iterator<Item = (&'a Assignment, &'a Complete)> {
        let state = self.duties.get(&Duty::new(slot, kind));
        state.into_iter().flat_map(|state| state.signatures.all_complete())
    }

    /// Returns the validator signatures that have been combined from partial signatures for a duty so far. Unlike `complete`, it returns
    /// the signatures without the messages that they sign.
    pub(crate) fn signatures(
        self,
        slot: Slot,
        kind: DutyKind,
    ) -> impl Iterator<Item = (&'a Assignment, &'a eth::SignatureBytes)> {
        let state = self.duties.get(&Duty::new(slot, kind));
        state.into_iter().flat_map(|state| state.signatures.signatures())
    }

    /// Whether this node has combined partial signatures into a validator signature for the duty. `assignment` selects the validator, and
    /// the subcommittee for sync contributions. If it is `None`, any validator's signature counts.
    fn is_complete(self, slot: Slot, kind: DutyKind, assignment: Option<&Assignment>) -> bool {
        match assignment {
            Some(assignment) => self.duties.signature(Duty::new(slot, kind), assignment).is_some(),
            None => self.signatures(slot, kind).next().is_some(),
        }
    }

    /// Returns whether the local beacon node knows the block `root` and has verified it, or `None` until the beacon node has responded.
    ///
    /// If the latest head event announced this block as verified, no request is needed. A block that was announced as optimistic must still
    /// be queried, because no event reports when it becomes verified.
    fn block_status(self, slot: Slot, agreement: &Agreement, root: &Root) -> Option<BlockStatus> {
        let head = self.schedule.head().filter(|head| head.root == *root && !head.is_optimistic);
        let announced = head.map(|head| BlockStatus::Known { is_of_slot: head.slot == slot });
        announced.or_else(|| agreement.own.blocks.get(root).copied().flatten())
    }
}

/// Returns the duty that produces the selection proofs for an aggregation duty.
pub(crate) fn proving(aggregating: Duty) -> Duty {
    let kind = match aggregating.kind {
        DutyKind::Aggregator => DutyKind::PrepareAggregator,
        _ => DutyKind::PrepareSyncContribution,
    };
    Duty::new(aggregating.slot, kind)
}

/// Given a duty that produces selection proofs (`proving`), returns the aggregation duty that uses them. For example, `PrepareAggregator`
/// maps to `Aggregator` in the same slot.
pub(crate) fn aggregating(proving: Duty) -> Duty {
    let kind = match proving.kind {
        DutyKind::PrepareAggregator => DutyKind::Aggregator,
        _ => DutyKind::SyncContribution,
    };
    Duty::new(proving.slot, kind)
}

/// Whether `subcommittee` is a valid sync subcommittee index, that is, below `SYNC_SUBCOMMITTEES`.
pub(crate) fn is_subcommittee(subcommittee: SubcommitteeIndex) -> bool {
    subcommittee.0 < eth::SYNC_SUBCOMMITTEES
}

/// Bundles a duty's combined signatures into one `Publication`. `signed` turns each signature into a signed message, or returns `None` to
/// leave it out. `publication` wraps the list of messages.
///
/// Returns one entry, which pairs the `Publication` with the validators (and subcommittees) that it covers. Returns an empty list if there
/// are no messages.
fn together<T>(
    complete: Vec<(Assignment, Complete)>,
    signed: impl Fn(&Assignment, Complete) -> Option<T>,
    publication: impl FnOnce(Vec<T>) -> Publication,
) -> Vec<(Vec<Assignment>, Publication)> {
    let signed = complete
        .into_iter()
        .filter_map(|(assignment, complete)| Some((assignment, signed(&assignment, complete)?)));
    let (assignments, items): (Vec<Assignment>, Vec<T>) = signed.unzip();
    if assignments.is_empty() { Vec::new() } else { vec![(assignments, publication(items))] }
}

#[cfg(test)]
mod tests;
