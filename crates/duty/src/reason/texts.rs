//! The code of each reason, and what it tells the operator.

use super::Reason;
use crate::DutyKind;

/// The words of one reason.
pub(super) struct Entry {
    pub(super) code: &'static str,
    pub(super) cause: &'static str,
    pub(super) step: Option<&'static str>,
    /// The cause and the step together.
    pub(super) text: &'static str,
}

/// A macro, because only literals can be joined into a constant.
macro_rules! entry {
    ($code:literal, $cause:literal) => {
        Entry { code: $code, cause: $cause, step: None, text: $cause }
    };
    ($code:literal, $cause:literal, $step:literal) => {
        Entry { code: $code, cause: $cause, step: Some($step), text: concat!($cause, ". ", $step) }
    };
}

impl Reason {
    /// The words for a duty of this kind that has stopped for this reason.
    pub(super) const fn entry_for(self, kind: DutyKind) -> Entry {
        match (self, kind) {
            // Where a selection is to be proved, a silent client most often runs and signs all else.
            (
                Reason::ValidatorClientSilent,
                DutyKind::PrepareAggregator | DutyKind::PrepareSyncContribution,
            ) => entry!(
                "validator_client_silent",
                "This node's validator client did not ask for this selection, so it will not aggregate",
                "Unless it is down, switch its distributed mode on: --distributed for Lighthouse, Lodestar, Nimbus and Prysm, \
                 --Xobol-dvt-integration-enabled=true for Teku. Vouch and Vero have none. Lighthouse 8.1 asks for no selections in \
                 epochs in whose first slot none of its validators attests."
            ),
            _ => self.entry(),
        }
    }

    pub(super) const fn entry(self) -> Entry {
        match self {
            Reason::NotOurDuty => entry!(
                "not_our_duty",
                "No validator of this cluster has this duty in this slot",
                "Nothing to do, unless the validator client holds keys of another cluster."
            ),
            Reason::TooEarly => entry!(
                "too_early",
                "The slot is further ahead than this duty may be",
                "Check the clocks of this machine and of the validator client."
            ),
            Reason::Expired => {
                entry!("expired", "The deadline of the duty has passed", "Check clocks and load.")
            }
            Reason::BeaconNodeSilent => entry!(
                "beacon_node_silent",
                "The beacon node did not deliver the data to agree on",
                "Check that it is up, synced and fast enough."
            ),
            Reason::Undecided => entry!(
                "undecided",
                "The cluster did not agree in time: too few peers were reachable, or their beacon nodes disagree",
                "Check the peers' connections and this node's beacon node."
            ),
            Reason::RandaoIncomplete => entry!(
                "randao_incomplete",
                "Fewer partial RANDAO reveals than the threshold arrived, so no block could be asked for",
                "Check that enough peers run and sign."
            ),
            Reason::LedgerRefused => entry!(
                "ledger_refused",
                "The slashing ledger refused to have the decided value signed",
                "Its own code and message, beside this one, name the rule."
            ),
            Reason::LedgerUnavailable => entry!(
                "ledger_unavailable",
                "The slashing ledger could not be written, or not in time",
                "Check free space, load and health of the disk; nothing is signed until it works again. The node tries by itself."
            ),
            Reason::ValidatorClientSilent => entry!(
                "validator_client_silent",
                "The cluster decided, but nothing signed with this node's key share",
                "The log and /readyz name the signer and the cause. Check that it runs, that it reaches this node, and that it holds \
                 this node's key shares."
            ),
            Reason::PartialsMissing => entry!(
                "partials_missing",
                "Fewer partial signatures than the threshold arrived",
                "Check the peers named as missing."
            ),
            Reason::PublicationFailed => entry!(
                "publication_failed",
                "This node's beacon nodes refused the complete signature or did not answer: see the log",
                "The peers publish it too, unless only this node has the block, so it may be on the chain all the same."
            ),
            Reason::WrongSignature => entry!(
                "wrong_signature",
                "The signature is not by this node's share of the validator's key",
                "Check that the signer holds the shares of this node and no others, and that it is on the right network."
            ),
            Reason::NotTheDecidedValue => entry!(
                "not_the_decided_value",
                "What was signed is not what the cluster decided",
                "Unless it is a sync committee contribution, make sure that the validator client uses no other beacon node."
            ),
            Reason::TooManyRequests => entry!(
                "too_many_requests",
                "More requests are waiting than this node holds",
                "Make the validator client poll less."
            ),
            Reason::WrongKindOfValue => entry!(
                "wrong_kind_of_value",
                "The leader proposed an empty value, or one of another kind than the duty."
            ),
            Reason::ForeignValidator => entry!(
                "foreign_validator",
                "The leader's value names a validator that is not on duty in this slot."
            ),
            Reason::OmitsValidators => entry!(
                "omits_validators",
                "The leader's value leaves out validators that are on duty in this slot."
            ),
            Reason::WrongCommittee => entry!(
                "wrong_committee",
                "The leader's value gives a validator another committee or position than this node's beacon node."
            ),
            Reason::WrongSlot => entry!("wrong_slot", "The leader's value is for another slot."),
            Reason::WrongEpoch => {
                entry!("wrong_epoch", "Source or target epoch of the leader's value are not the slot's.")
            }
            Reason::CheckpointsUnconfirmed => entry!(
                "checkpoints_unconfirmed",
                "This node's beacon nodes have not confirmed a source and target: one that counts is slow, too few agree for \
                 --beacon-node-quorum, or no second client agrees for --two-client-rule",
                "`phalanx status` shows each beacon node."
            ),
            Reason::SourceContradicted => entry!(
                "source_contradicted",
                "The cluster decided on a source that this node's beacon nodes contradict, and with a threshold above the quorum the \
                 node does not sign it",
                "`phalanx status` shows who is on which side."
            ),
            Reason::CheckpointsDiffer => entry!(
                "checkpoints_differ",
                "Source or target of the leader's value are not what this node's beacon node says",
                "If it happens often, one of the beacon nodes follows another fork."
            ),
            Reason::DutiesUnknown => entry!(
                "duties_unknown",
                "The beacon node has not told the duties of this slot yet, or has told wrong ones, so the validator may not have had \
                 this duty",
                "Check that the beacon node is synced."
            ),
            Reason::OwnViewMissing => entry!(
                "own_view_missing",
                "This node's beacon node has not said what it would sign, so the leader's value cannot be checked."
            ),
            Reason::WrongProposer => {
                entry!("wrong_proposer", "The block is by another proposer than the slot's.")
            }
            Reason::ParentUnknown => entry!(
                "parent_unknown",
                "The parent of the leader's block is unknown to this node's beacon node."
            ),
            Reason::WrongRandao => {
                entry!("wrong_randao", "The RANDAO reveal in the leader's block is not the validator's.")
            }
            Reason::WrongFeeRecipient => entry!(
                "wrong_fee_recipient",
                "A block or a proposer's preferences name another fee recipient than `phalanx fee-recipient list` shows",
                "Check the one set at the leader's beacon node, or for preferences in the program that signs them."
            ),
            Reason::NoPreferences => entry!(
                "no_preferences",
                "Too few nodes had signed the proposer preferences, so the beacon nodes built no usable block",
                "Each operator checks with `phalanx check` that its signer or client is ready for Gloas."
            ),
            Reason::LedgerRefusesValue => entry!(
                "would_be_slashable",
                "The slashing ledger refuses the leader's value for every validator in it",
                "Its own code and message, beside this one, name the rule."
            ),
            Reason::StartedLate => entry!(
                "started_late",
                "This node started while the duty may have been under way, so it does not vote in it; it only learns the decision."
            ),
            Reason::Switch => entry!(
                "switch",
                "The duty fell into the first slot of the cluster's new key shares, and too few nodes were back from their restart",
                "If later slots succeed, there is nothing to do."
            ),
            Reason::SelectionsMissing => entry!(
                "selections_missing",
                "Fewer partial selection proofs than the threshold arrived, so nobody can tell who aggregates",
                "Check that enough peers sign them: where another program signs for a peer, it needs its switch for distributed \
                 validators."
            ),
            Reason::NotAnAggregator => {
                entry!("not_an_aggregator", "The validator is not selected to aggregate in this slot.")
            }
            Reason::AttestationUndecided => entry!(
                "attestation_undecided",
                "The cluster did not decide in time what to attest to, so there was nothing to aggregate."
            ),
            Reason::HeadsDiffer => entry!(
                "heads_differ",
                "Enough nodes signed a sync committee message, but not for the same head block",
                "It happens when a block is late; if it happens often, one of the beacon nodes lags."
            ),
            Reason::SyncMessageIncomplete => entry!(
                "sync_message_incomplete",
                "The validator's sync committee message was not complete when contributions were due, so it is not known for which \
                 block to contribute."
            ),
            Reason::OtherBlock => entry!(
                "other_block",
                "The leader's contribution is for another block than the cluster's own sync committee message."
            ),
            Reason::AggregatesDiffer => entry!(
                "aggregates_differ",
                "The leader's value gives validators of one committee different aggregates, or none with an attestation."
            ),
            Reason::ThinAggregate => entry!(
                "thin_aggregate",
                "The leader's aggregate has less than half of the attestations that this node's beacon node knows."
            ),
            Reason::SignedOtherwise => entry!(
                "signed_otherwise",
                "This node's share has signed something else for the same duty before",
                "Let only one program sign with its keys."
            ),
            Reason::BuilderNotWanted => entry!(
                "builder_not_wanted",
                "The leader's block comes from a builder, but this node is configured to take none",
                "Set the builder API alike on all nodes."
            ),
            Reason::TooManyExits => entry!(
                "too_many_exits",
                "More exits of this validator wait for signatures than this node holds",
                "Let all operators sign for the same epoch."
            ),
            Reason::LedgerUnwitnessed => entry!(
                "ledger_unwitnessed",
                "This node has started, and too few peers have told yet what they have seen of its signatures, so an old slashing \
                 ledger could not be noticed",
                "/readyz says from when on it signs: mostly from the next epoch on. Check the connections to the peers, and the clock."
            ),
            Reason::RunTwice => entry!(
                "run_twice",
                "Peers hear two nodes with this node's key, and this one was started later",
                "Stop one of the two; this one signs again three slots after the other has gone."
            ),
            Reason::Brake => entry!(
                "brake",
                "A validator of the cluster is slashed, so this node does no duty for the others",
                "Find and stop whatever else signs with the keys. `phalanx status` then says how to go on."
            ),
            Reason::SharesExpired => entry!(
                "turn_over",
                "The key shares of this node have ended with a change of the cluster, or its peers have other shares",
                "`phalanx status` says what to do."
            ),
            Reason::HeadUnknown => entry!(
                "head_unknown",
                "The head block that the leader's value attests to is unknown to this node's beacon node, or too old",
                "If it happens often, the beacon node gets blocks late; if only with one leader, talk to its operator."
            ),
            Reason::SelectionIncomplete => entry!(
                "selection_incomplete",
                "The validator client did not ask the cluster for the complete selection proof and put the one of its own key share in \
                 its place, so what it aggregated is of no use",
                "Its keys are right. Switch its distributed mode on; Vouch and Vero have none."
            ),
            Reason::BlockOptimistic => entry!(
                "block_optimistic",
                "This node's execution client has not verified the block that is attested to or built on, so the node waits and asks \
                 again",
                "If it lasts, check that the execution client runs and is synced."
            ),
            Reason::PayloadDiffers => entry!(
                "payload_differs",
                "The leader's beacon node and this node's disagree on whether the payload of the block that is attested to was there",
                "Nodes see payloads at different moments; if it happens often, one of the beacon nodes gets them late."
            ),
            Reason::PayloadTooEarly => entry!(
                "payload_too_early",
                "The attestation says that the payload of a block of its own slot was there, which the network rejects",
                "The leader's beacon node is wrong: tell its operator to update it."
            ),
            Reason::WrongPriorities => entry!(
                "wrong_preferences",
                "What the leader says that the nodes' preferences have in common does not follow from them",
                "No duty depends on it; tell the leader's operator to update its node."
            ),
            Reason::BlobsMissing => entry!(
                "blobs_missing",
                "The leader's block does not come with as many blobs and proofs as it has commitments, so nobody could import it",
                "The leader's beacon node is wrong: tell its operator."
            ),
            Reason::StaleParent => entry!(
                "stale_parent",
                "The leader's block leaves out a block that this node's beacon node got in time, or two blocks, so the chain would \
                 probably orphan it",
                "A node also refuses its own block while its peers' heads are two slots ahead. The leader's beacon node may be behind \
                 or without peers: tell its operator."
            ),
            Reason::ParentPayloadDropped => entry!(
                "parent_payload_dropped",
                "The leader's block leaves out the payload of the block before it, which this node's beacon node has",
                "The chain would probably orphan the block. Have the leader's operator check its beacon node's peers and execution \
                 client."
            ),
            Reason::PaysTooLittle => entry!(
                "pays_too_little",
                "The leader's block has a bid below --builder-min-bid, or a bid or an empty payload that this node's own block clearly \
                 beats",
                "Set the flags for builders alike on all nodes, and have the leader's operator check its execution client."
            ),
            Reason::HeadOffTarget => entry!(
                "head_off_target",
                "The head of the leader's attestation does not descend from its target, so the network would reject it",
                "If this happens again with the same leader, tell its operator."
            ),
            Reason::PayloadMissing => entry!(
                "payload_missing",
                "The leader's block announces a payload that does not come with it and that no builder has, so nobody could publish it",
                "The leader's beacon node is wrong: tell its operator."
            ),
            Reason::NoBlock => entry!(
                "no_block",
                "This node's beacon node has seen no block of the slot, so its validators do not attest to a payload",
                "Nothing is wrong, unless it happens in slots that have a block."
            ),
            Reason::BlockLate => entry!(
                "block_late",
                "This node's beacon node took so long to build the block that too little time was left to agree on it and sign it",
                "Check the load of the beacon node and its execution client, and how long its builders take."
            ),
            Reason::DecidedLate => entry!(
                "decided_late",
                "The cluster agreed so close to the deadline that the nodes could not sign in time",
                "The log names the rounds that timed out and their leaders: check those nodes and their beacon nodes."
            ),
            Reason::PartialsLate => entry!(
                "partials_late",
                "Enough peers signed, but some partial signatures arrived after the deadline",
                "Check this machine's clock and load, and the delays between the nodes."
            ),
            Reason::HeadOptimistic => entry!(
                "head_optimistic",
                "This node's execution client has not verified the head block, and nothing of the sync committee may be signed until it \
                 has",
                "Check that the execution client runs and is synced."
            ),
            Reason::LeaderDidNotPublish => entry!(
                "leader_did_not_publish",
                "The cluster agreed on a block whose payload stays with the node that built it, and that node did not deliver it",
                "Ask the operator who led the round to check their node and its beacon nodes."
            ),
            Reason::PublicationUnseen => entry!(
                "publication_unseen",
                "The cluster signed a block that another node publishes, and this node's beacon nodes are down or behind, so it has not \
                 seen the block",
                "It is probably on the chain. Check this node's beacon nodes."
            ),
            Reason::ValidatorSlashed => entry!(
                "validator_slashed",
                "The validator is slashed, so no duty is done for it any more",
                "The chain makes it exit by itself."
            ),
        }
    }
}
