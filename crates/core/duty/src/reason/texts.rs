//! For each `Reason` why a duty or request can fail, defines a machine-readable code, such as `too_many_requests`, and the explanation
//! shown to the operator.

use super::Reason;
use crate::DutyKind;

/// The code, cause and suggested next step for one `Reason`.
pub(super) struct Entry {
    pub(super) code: &'static str,
    pub(super) cause: &'static str,
    pub(super) step: Option<&'static str>,
    /// The full message: the cause, followed by the next step if there is one.
    pub(super) text: &'static str,
}

/// Builds the `Entry` that describes a `Reason`, from its machine-readable code, its cause and optional advice for the operator. This is a
/// macro because `concat!` only accepts literals.
macro_rules! entry {
    ($code:literal, $cause:literal) => {
        Entry { code: $code, cause: $cause, step: None, text: $cause }
    };
    ($code:literal, $cause:literal, $step:literal) => {
        Entry { code: $code, cause: $cause, step: Some($step), text: concat!($cause, ". ", $step) }
    };
}

impl Reason {
    /// Returns the machine-readable code and the operator's message for a duty of `kind` that failed with this reason. Most reasons have
    /// the same message for every kind of duty.
    pub(super) const fn entry_for(self, kind: DutyKind) -> Entry {
        match (self, kind) {
            // Where a selection is to be proved, a silent client most often runs and signs all else.
            (
                Reason::ValidatorClientSilent,
                DutyKind::PrepareAggregator | DutyKind::PrepareSyncContribution,
            ) => entry!(
                "validator_client_silent",
                "This node's validator client did not request this selection proof, so it will not aggregate",
                "If it is running, enable its distributed mode: --distributed for Lighthouse, Lodestar, Nimbus and Prysm, or \
                 --Xobol-dvt-integration-enabled=true for Teku. Vouch and Vero have no such mode. Lighthouse 8.1 requests no selection \
                 proofs for an epoch if none of its validators attests in the first slot."
            ),
            _ => self.entry(),
        }
    }

    pub(super) const fn entry(self) -> Entry {
        match self {
            Reason::NotOurDuty => entry!(
                "not_our_duty",
                "No validator in this cluster has this duty in this slot",
                "No action needed, unless the validator client has keys from another cluster."
            ),
            Reason::TooEarly => entry!(
                "too_early",
                "The slot is too far in the future for this duty",
                "Check the clocks on this machine and on the validator client."
            ),
            Reason::Expired => {
                entry!("expired", "The duty's deadline has passed", "Check the clocks and the system load.")
            }
            Reason::UnknownFork => entry!(
                "unknown_fork",
                "The slot belongs to a fork that this release does not support",
                "Upgrade Phalanx."
            ),
            Reason::BlsEnded => entry!(
                "bls_ended",
                "The chain takes no BLS signatures since the Izar fork",
                "Stop the validator client, since the node signs by itself. To exit, run `phalanx validators exit`."
            ),
            Reason::NoFreeLeaf => entry!(
                "no_free_leaf",
                "The validator's post-quantum key had no free signature",
                "This is normal after a crash. If it repeats, `phalanx pq-keys` shows whether the key is too small or used up."
            ),
            Reason::PqKeyUnavailable => entry!(
                "pq_key_unavailable",
                "This node could not use the validator's post-quantum key",
                "Run `phalanx pq-keys`, and check the log for disk errors."
            ),
            Reason::AwaitsDuty => entry!(
                "awaits_duty",
                "After an outage, the node let this duty pass to see whether somebody else signs",
                "No action needed: it signs again after the cluster's next attestation duty."
            ),
            Reason::BeaconNodeSilent => entry!(
                "beacon_node_silent",
                "The beacon node did not provide the duty data",
                "Check that it is running, synced and responsive."
            ),
            Reason::Undecided => entry!(
                "undecided",
                "The cluster did not reach consensus in time: too few peers were reachable, or their beacon nodes disagree",
                "Check the peer connections and this node's beacon node."
            ),
            Reason::RandaoIncomplete => entry!(
                "randao_incomplete",
                "Too few partial RANDAO reveals arrived, so no block could be requested",
                "Check that enough peers are online and signing."
            ),
            Reason::LedgerRefused => entry!(
                "ledger_refused",
                "Slashing protection blocked signing the agreed value",
                "The accompanying code and message show which rule applied."
            ),
            Reason::LedgerUnavailable => entry!(
                "ledger_unavailable",
                "Writing to the slashing protection database failed or took too long",
                "Check the disk's free space, load and health; nothing will be signed until it recovers. The node retries automatically."
            ),
            Reason::ValidatorClientSilent => entry!(
                "validator_client_silent",
                "The cluster reached consensus, but this node's key share did not sign",
                "The log and /readyz show the signer and the cause. Check that the signer is running, can reach this node, and has \
                 this node's key shares."
            ),
            Reason::PartialsMissing => entry!(
                "partials_missing",
                "Too few partial signatures arrived to reach the threshold",
                "Check the peers listed as missing."
            ),
            Reason::PublicationFailed => entry!(
                "publication_failed",
                "This node's beacon nodes rejected the signed message or did not respond (see the log)",
                "Peers also publish it, unless only this node has the block, so it may still be on chain."
            ),
            Reason::WrongSignature => entry!(
                "wrong_signature",
                "The signature does not match this node's key share for the validator",
                "Check that the signer has only this node's key shares and is set to the right network."
            ),
            Reason::NotTheDecidedValue => entry!(
                "not_the_decided_value",
                "The signed data differs from what the cluster agreed on",
                "Unless it is a sync committee contribution, make sure that the validator client is not using any other beacon node."
            ),
            Reason::TooManyRequests => entry!(
                "too_many_requests",
                "Too many requests are pending on this node",
                "Reduce how often the validator client polls."
            ),
            Reason::WrongKindOfValue => entry!(
                "wrong_kind_of_value",
                "The leader proposed an empty value, or a value for a different duty type."
            ),
            Reason::ForeignValidator => entry!(
                "foreign_validator",
                "The leader's value includes a validator that has no duty in this slot."
            ),
            Reason::OmitsValidators => entry!(
                "omits_validators",
                "The leader's value omits validators that have a duty in this slot."
            ),
            Reason::WrongCommittee => entry!(
                "wrong_committee",
                "The leader's value assigns a validator to a different committee or position than this node's beacon node does."
            ),
            Reason::WrongSlot => entry!("wrong_slot", "The leader's value is for a different slot."),
            Reason::WrongEpoch => {
                entry!(
                    "wrong_epoch",
                    "The source or target epoch in the leader's value does not match the slot."
                )
            }
            Reason::CheckpointsUnconfirmed => entry!(
                "checkpoints_unconfirmed",
                "This node's beacon nodes have not confirmed the source and target: a required one is slow, too few agree for \
                 --beacon-node-quorum, or no second client agrees for --two-client-rule",
                "Run `phalanx status` to see each beacon node."
            ),
            Reason::SourceContradicted => entry!(
                "source_contradicted",
                "The cluster agreed on a source that this node's beacon nodes contradict, and the node will not sign it because the \
                 threshold is above the quorum",
                "Run `phalanx status` to see which nodes are on which fork."
            ),
            Reason::CheckpointsDiffer => entry!(
                "checkpoints_differ",
                "The source or target in the leader's value differs from this node's beacon node",
                "If this happens often, one of the beacon nodes is on a different fork."
            ),
            Reason::DutiesUnknown => entry!(
                "duties_unknown",
                "The beacon node has not returned the duties for this slot yet, or returned wrong ones, so the validator may not have \
                 had this duty",
                "Check that the beacon node is synced."
            ),
            Reason::OwnViewMissing => entry!(
                "own_view_missing",
                "This node's beacon node did not provide its own duty data, so the leader's value cannot be checked."
            ),
            Reason::WrongProposer => {
                entry!("wrong_proposer", "The block is from the wrong proposer for this slot.")
            }
            Reason::ParentUnknown => entry!(
                "parent_unknown",
                "This node's beacon node does not know the parent of the leader's block."
            ),
            Reason::WrongRandao => {
                entry!("wrong_randao", "The RANDAO reveal in the leader's block is not from the validator.")
            }
            Reason::WrongFeeRecipient => entry!(
                "wrong_fee_recipient",
                "A block or the proposer preferences have a different fee recipient than `phalanx fee-recipient list` shows",
                "Check the fee recipient on the leader's beacon node or, for proposer preferences, in the client that signs them."
            ),
            Reason::NoPreferences => entry!(
                "no_preferences",
                "Too few nodes signed the proposer preferences, so the beacon nodes did not build a usable block",
                "Each operator should run `phalanx check` to confirm that their signer or client is ready for Gloas."
            ),
            Reason::LedgerRefusesValue => entry!(
                "would_be_slashable",
                "Slashing protection blocked the leader's value for every validator in it",
                "The accompanying code and message show which rule applied."
            ),
            Reason::StartedLate => entry!(
                "started_late",
                "This node started while the duty may already have been in progress, so it only follows the result and does not vote."
            ),
            Reason::Switch => entry!(
                "switch",
                "The duty was in the first slot after a key rotation, and too few nodes had finished restarting",
                "No action needed if later slots succeed."
            ),
            Reason::SelectionsMissing => entry!(
                "selections_missing",
                "Too few partial selection proofs arrived, so the aggregators could not be determined",
                "Check that enough peers sign them: a peer that uses an external client must enable its distributed validator mode."
            ),
            Reason::NotAnAggregator => {
                entry!("not_an_aggregator", "The validator was not selected to aggregate in this slot.")
            }
            Reason::AttestationUndecided => entry!(
                "attestation_undecided",
                "The cluster did not agree on the attestation in time, so there was nothing to aggregate."
            ),
            Reason::HeadsDiffer => entry!(
                "heads_differ",
                "Enough nodes signed a sync committee message, but for different head blocks",
                "This happens when a block is late. If it happens often, one of the beacon nodes is lagging."
            ),
            Reason::SyncMessageIncomplete => entry!(
                "sync_message_incomplete",
                "The validator's sync committee message was not fully signed when contributions were due, so the block to contribute \
                 for was unknown."
            ),
            Reason::OtherBlock => entry!(
                "other_block",
                "The leader's contribution is for a different block than the cluster's sync committee message."
            ),
            Reason::AggregatesDiffer => entry!(
                "aggregates_differ",
                "The leader's value has different aggregates for validators in the same committee, or an aggregate with no attestations."
            ),
            Reason::ThinAggregate => entry!(
                "thin_aggregate",
                "The leader's aggregate has fewer than half of the attestations that this node's beacon node has seen."
            ),
            Reason::SignedOtherwise => entry!(
                "signed_otherwise",
                "This node's key share already signed something else for the same duty",
                "Make sure that only one program signs with these keys."
            ),
            Reason::BuilderNotWanted => entry!(
                "builder_not_wanted",
                "The leader's block is from a builder, but this node has builder blocks disabled",
                "Use the same builder API setting on all nodes."
            ),
            Reason::TooManyExits => entry!(
                "too_many_exits",
                "Too many exits for this validator are waiting for signatures",
                "Have all operators sign the exit for the same epoch."
            ),
            Reason::LedgerUnwitnessed => entry!(
                "ledger_unwitnessed",
                "This node has just started, and too few peers have reported its past signatures to rule out an outdated slashing \
                 protection database",
                "/readyz shows when it will start signing, usually in the next epoch. Check the peer connections and the clock."
            ),
            Reason::RunTwice => entry!(
                "run_twice",
                "Peers see two nodes with this node's key, and this one was started later",
                "Stop one of them. This node resumes signing three slots after the other one stops."
            ),
            Reason::Brake => entry!(
                "brake",
                "A validator in this cluster was slashed or has a second signer, so this node has paused all duties",
                "Find and stop whatever else is signing with the keys, then run `phalanx status` to see how to resume."
            ),
            Reason::AttestedElsewhere => entry!(
                "attested_elsewhere",
                "The validators have recently attested without this node, and too few peers are signing to rule out a second signer",
                "Make sure that no other client or copy of the cluster is running. Signing starts after two epochs without attestations."
            ),
            Reason::BlocksUnsearched => entry!(
                "blocks_unsearched",
                "This node has not attested for two epochs, and is waiting to search recent blocks for a second signer",
                "Run `phalanx check` to test the beacon node. Signing starts within two epochs."
            ),
            Reason::SharesExpired => entry!(
                "turn_over",
                "This node's key shares expired in a cluster change, or its peers are using different key shares",
                "Run `phalanx status` for the next step."
            ),
            Reason::HeadUnknown => entry!(
                "head_unknown",
                "The head block in the leader's attestation is too old, or unknown to this node's beacon node",
                "If this happens often, the beacon node is receiving blocks late. If it happens with only one leader, contact that \
                 operator."
            ),
            Reason::SelectionIncomplete => entry!(
                "selection_incomplete",
                "The validator client used its own partial selection proof instead of requesting the full one from the cluster, so its \
                 aggregate is unusable",
                "Its keys are fine. Enable its distributed mode; Vouch and Vero have no such mode."
            ),
            Reason::BlockOptimistic => entry!(
                "block_optimistic",
                "This node's execution client has not yet verified the block being attested to or built on, so the node is waiting and \
                 retrying",
                "If this persists, check that the execution client is running and synced."
            ),
            Reason::PayloadDiffers => entry!(
                "payload_differs",
                "The leader's beacon node and this node's disagree on whether the attested block's payload was available",
                "Nodes receive payloads at different times. If this happens often, one of the beacon nodes is receiving them late."
            ),
            Reason::PayloadTooEarly => entry!(
                "payload_too_early",
                "The attestation marks the payload of a block in its own slot as available, which the network rejects",
                "The leader's beacon node is faulty: ask its operator to update it."
            ),
            Reason::WrongPriorities => entry!(
                "wrong_preferences",
                "The common preferences proposed by the leader do not match what the nodes reported",
                "No duties are affected. Ask the leader's operator to update their node."
            ),
            Reason::BlobsMissing => entry!(
                "blobs_missing",
                "The blobs and proofs in the leader's block do not match its number of commitments, so nobody could import it",
                "The leader's beacon node is faulty: tell its operator."
            ),
            Reason::StaleParent => entry!(
                "stale_parent",
                "The leader's block skips a block that this node's beacon node received on time, or skips two blocks, so it would \
                 probably be orphaned",
                "A node also rejects its own block while its peers' heads are two slots ahead. The leader's beacon node may be behind \
                 or have no peers: tell its operator."
            ),
            Reason::ParentPayloadDropped => entry!(
                "parent_payload_dropped",
                "The leader's block skips the previous block's payload, which this node's beacon node has",
                "The block would probably be orphaned. Ask the leader's operator to check their beacon node's peers and execution client."
            ),
            Reason::PaysTooLittle => entry!(
                "pays_too_little",
                "The leader's block has a bid below --builder-min-bid, or a bid or empty payload worth clearly less than this node's \
                 own block",
                "Use the same builder flags on all nodes, and ask the leader's operator to check their execution client."
            ),
            Reason::HeadOffTarget => entry!(
                "head_off_target",
                "The head in the leader's attestation does not descend from its target, so the network would reject it",
                "If this happens again with the same leader, tell its operator."
            ),
            Reason::PayloadMissing => entry!(
                "payload_missing",
                "The leader's block commits to a payload that was not included and that no builder has, so nobody could publish it",
                "The leader's beacon node is faulty: tell its operator."
            ),
            Reason::NoBlock => entry!(
                "no_block",
                "This node's beacon node has not seen a block for this slot, so no payload attestation was made",
                "This is normal, unless it happens in slots that have a block."
            ),
            Reason::BlockLate => entry!(
                "block_late",
                "This node's beacon node built the block too slowly to leave time for consensus and signing",
                "Check the load on the beacon node and its execution client, and the builders' response times."
            ),
            Reason::DecidedLate => entry!(
                "decided_late",
                "The cluster reached consensus too close to the deadline to sign in time",
                "The log shows which rounds timed out and who led them: check those nodes and their beacon nodes."
            ),
            Reason::PartialsLate => entry!(
                "partials_late",
                "Enough peers signed, but some partial signatures arrived after the deadline",
                "Check this machine's clock and load, and the latency between the nodes."
            ),
            Reason::HeadOptimistic => entry!(
                "head_optimistic",
                "This node's execution client has not verified the head block, and sync committee duties cannot be signed until it has",
                "Check that the execution client is running and synced."
            ),
            Reason::LeaderDidNotPublish => entry!(
                "leader_did_not_publish",
                "The cluster agreed on a block, but the node that built it and holds its payload did not publish it",
                "Ask the operator who led the round to check their node and its beacon nodes."
            ),
            Reason::PublicationUnseen => entry!(
                "publication_unseen",
                "The cluster signed a block for another node to publish, but this node has not seen it because its beacon nodes are \
                 down or behind",
                "The block is probably on chain. Check this node's beacon nodes."
            ),
            Reason::ValidatorSlashed => entry!(
                "validator_slashed",
                "The validator has been slashed, so it no longer performs duties",
                "It will be exited automatically."
            ),
        }
    }
}
