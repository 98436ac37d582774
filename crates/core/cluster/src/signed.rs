//! The messages that key shares sign for duties, and their signing roots.

use std::sync::Arc;

use eth::{
    AggregateAndProof, AttestationData, BuilderRequestAuth, CommitteeIndex, Container, ContributionAndProof,
    Domain, DomainType, Epoch, PayloadAttestationData, Proposal, ProposerPreferences, Root, Slot, Spec,
    SubcommitteeIndex, SyncAggregatorSelectionData, ValidatorIndex, VoluntaryExit,
};

use crate::GroupKey;

/// A message that key shares sign for a duty, such as an attestation or a block. The signature itself is kept separately.
///
/// Some variants also have fields that the signature does not cover, but that are needed to publish the message. An attestation's validator
/// index is one example.
#[derive(Clone, Debug)]
pub enum Signed {
    /// An attestation. The signature covers only `data`, and not the `validator` and `committee` indices.
    Attestation {
        data: AttestationData,
        /// The attesting validator, if the sender included it.
        validator: Option<ValidatorIndex>,
        committee: CommitteeIndex,
    },
    Block(Arc<Proposal>),
    /// A block root that came with a peer's partial signature, without the block itself. This node never signs this variant. To publish the
    /// block, the node takes it from the consensus decision.
    BlockRoot {
        /// The block's slot. The slot only selects the fork of the signing domain, so the signature does not prove the slot.
        slot: Slot,
        root: Root,
    },
    Randao {
        epoch: Epoch,
    },
    /// A selection proof, which decides whether a validator aggregates its committee's attestations. The signature does not cover the
    /// validator index.
    CommitteeSelection {
        slot: Slot,
        validator: ValidatorIndex,
    },
    Aggregate(Arc<AggregateAndProof>),
    /// A sync committee message, which votes for the head block. As in the consensus specification, the signed data is only the block root,
    /// and not `slot` or `validator`.
    SyncMessage {
        slot: Slot,
        block: Root,
        validator: ValidatorIndex,
    },
    /// A selection proof, which decides whether a validator aggregates for a sync subcommittee. The signature does not cover the validator
    /// index.
    SyncSelection {
        data: SyncAggregatorSelectionData,
        validator: ValidatorIndex,
    },
    Contribution(Arc<ContributionAndProof>),
    Exit(VoluntaryExit),
    /// An execution payload that the proposer built itself (Gloas). The signature covers the root of the payload envelope. The block's slot
    /// is stored only to select the signing domain.
    Payload {
        slot: Slot,
        root: Root,
    },
    /// A payload attestation. The signature covers only `data`, and not the validator's index.
    PayloadAttestation {
        data: PayloadAttestationData,
        /// The attesting validator, which is a member of the payload timeliness committee.
        validator: ValidatorIndex,
    },
    /// Proposer preferences: the fee recipient and gas limit that builders are to use.
    ProposerPreferences(ProposerPreferences),
    /// The message that a proposer signs to prove to a block builder that a bid request comes from the slot's proposer (Gloas).
    BuilderRequest(BuilderRequestAuth),
}

/// Identifies one of the signatures that a duty requires. A validator usually signs once per duty. It signs several times if it aggregates
/// for several sync subcommittees, or requests bids from several block builders.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Assignment {
    pub key: GroupKey,
    /// A number that tells apart the messages that one validator signs for the same duty:
    ///
    /// - For sync selections and contributions, the subcommittee index (docs/protocol/wire.md 5.4).
    /// - For bid requests, a builder ID, because a proposer signs one request per builder. The ID is derived from the hash of the request's
    ///   `data`.
    /// - For all other messages, 0.
    pub subcommittee: SubcommitteeIndex,
}

impl From<GroupKey> for Assignment {
    fn from(key: GroupKey) -> Assignment {
        Assignment { key, subcommittee: SubcommitteeIndex(0) }
    }
}

impl Signed {
    /// Returns the hash tree root of the signed object, before the signing domain is mixed in. Partial signatures of the same message are
    /// grouped by this root (docs/protocol/wire.md 3.1).
    pub fn root(&self) -> Root {
        match self {
            Signed::Attestation { data, .. } => data.root(),
            Signed::Block(proposal) => proposal.block_root(),
            Signed::Randao { epoch } => eth::epoch_root(*epoch),
            Signed::CommitteeSelection { slot, .. } => eth::slot_root(*slot),
            Signed::Aggregate(aggregate) => aggregate.root(),
            Signed::SyncMessage { block, .. } => *block,
            Signed::SyncSelection { data, .. } => data.root(),
            Signed::Contribution(contribution) => contribution.root(),
            Signed::Exit(exit) => exit.root(),
            Signed::BlockRoot { root, .. } | Signed::Payload { root, .. } => *root,
            Signed::PayloadAttestation { data, .. } => data.root(),
            Signed::ProposerPreferences(preferences) => preferences.root(),
            Signed::BuilderRequest(request) => request.root(),
        }
    }

    /// The message's signing domain on the chain of `spec` (docs/protocol/wire.md 5.3).
    pub fn domain(&self, spec: &Spec) -> Domain {
        let (purpose, epoch) = self.purpose(spec);
        spec.domain(purpose, epoch)
    }

    /// Returns the message's domain type, and the epoch that selects the domain's fork version.
    pub fn purpose(&self, spec: &Spec) -> (DomainType, Epoch) {
        match self {
            Signed::Attestation { data, .. } => (DomainType::BeaconAttester, data.target.epoch),
            Signed::Block(proposal) => (DomainType::BeaconProposer, spec.epoch_of(proposal.slot())),
            Signed::BlockRoot { slot, .. } => (DomainType::BeaconProposer, spec.epoch_of(*slot)),
            Signed::Randao { epoch } => (DomainType::Randao, *epoch),
            Signed::CommitteeSelection { slot, .. } => (DomainType::SelectionProof, spec.epoch_of(*slot)),
            Signed::Aggregate(aggregate) => {
                (DomainType::AggregateAndProof, spec.epoch_of(aggregate.data().slot))
            }
            Signed::SyncMessage { slot, .. } => (DomainType::SyncCommittee, spec.epoch_of(*slot)),
            Signed::SyncSelection { data, .. } => {
                (DomainType::SyncCommitteeSelectionProof, spec.epoch_of(data.slot))
            }
            Signed::Contribution(contribution) => {
                (DomainType::ContributionAndProof, spec.epoch_of(contribution.slot()))
            }
            // `Spec::domain` ignores this epoch, because an exit always uses the Capella fork version (EIP-7044).
            Signed::Exit(exit) => (DomainType::VoluntaryExit, exit.epoch),
            Signed::Payload { slot, .. } => (DomainType::BeaconBuilder, spec.epoch_of(*slot)),
            Signed::PayloadAttestation { data, .. } => (DomainType::PtcAttester, spec.epoch_of(data.slot)),
            Signed::ProposerPreferences(preferences) => {
                (DomainType::ProposerPreferences, spec.epoch_of(preferences.proposal_slot))
            }
            Signed::BuilderRequest(request) => (DomainType::BuilderRequestAuth, spec.epoch_of(request.slot)),
        }
    }

    /// Whether this message's signature may be sent only to peers that speak Phalanx's own peer protocol (the *fast protocol*).
    ///
    /// Peers that speak only Charon's protocol would mishandle two messages:
    ///
    /// - `Signed::BlockRoot`, which has a block's root in place of the block. They cannot decode it.
    /// - A blinded block that was built locally. They would try to publish it as a builder's block, but only the node that built the block
    ///   has the payload.
    pub fn is_for_fast_peers_only(&self) -> bool {
        match self {
            Signed::Block(proposal) => proposal.is_payload_held(),
            other => matches!(other, Signed::BlockRoot { .. }),
        }
    }

    /// Returns the identifier that distinguishes this message from the other messages of the same duty. The identifier, an [`Assignment`],
    /// consists of the validator's `key` and a number.
    ///
    /// The number is needed because a validator can sign several messages in one duty. It is the subcommittee index for sync committee
    /// aggregation. For a request to a builder, it is a hash that identifies the builder. Otherwise it is 0.
    pub fn assignment(&self, key: GroupKey) -> Assignment {
        let subcommittee = match self {
            Signed::SyncSelection { data, .. } => data.subcommittee_index,
            Signed::Contribution(contribution) => contribution.subcommittee_index(),
            Signed::BuilderRequest(request) => {
                // A builder request has no subcommittee, so the subcommittee field holds a builder ID instead. The ID is derived from the
                // hash of `request.data`. That data is either a host name or a value agreed with the builder.
                let builder_hash = request.data.root().0;
                let builder_id: [u8; 8] = std::array::from_fn(|index| builder_hash[index]);
                SubcommitteeIndex(u64::from_le_bytes(builder_id))
            }
            _ => SubcommitteeIndex(0),
        };
        Assignment { key, subcommittee }
    }

    /// The 32 bytes that the BLS signature is over.
    pub fn signing_root(&self, spec: &Spec) -> Root {
        eth::signing_root(self.object_root(spec), self.domain(spec))
    }

    /// Returns the message's hash tree root under the rules of its slot's fork. Signatures are computed from this root.
    ///
    /// The fork matters only for aggregates, whose hashing changes in Gloas. [`Signed::root`] always hashes an aggregate in the older way.
    pub fn object_root(&self, spec: &Spec) -> Root {
        match self {
            Signed::Aggregate(aggregate) => {
                let fork = spec.fork_at(spec.epoch_of(aggregate.data().slot));
                // `root_in` fails only for an unknown fork. The decoder refuses such aggregates, so the fallback is never used.
                aggregate.root_in(fork).unwrap_or_else(|_| aggregate.root())
            }
            other => other.root(),
        }
    }
}

#[cfg(test)]
mod tests {
    use eth::{Attestation, CommitteeIndex, Fork, Genesis, Preset, SignatureBytes, Version};

    use super::*;

    #[test]
    fn an_aggregate_is_hashed_as_its_fork_does() {
        let genesis = Genesis {
            genesis_time: 0,
            genesis_validators_root: Root::ZERO,
            genesis_fork_version: Version([0; 4]),
        };
        let (committee, data) = (CommitteeIndex(0), AttestationData::default());
        let attestation =
            Attestation::of_committee(Preset::Minimal, committee, &[true], data, SignatureBytes::ZERO)
                .expect("every preset has a committee 0");
        let aggregate = AggregateAndProof::new(ValidatorIndex(1), attestation, SignatureBytes::ZERO);
        let signed = Signed::Aggregate(Arc::new(aggregate.clone()));
        for fork in [Fork::Electra, Fork::Fulu, Fork::Gloas] {
            let spec = Spec::local(Preset::Minimal, genesis, 12_000, fork);
            let root = aggregate.root_in(fork).expect("aggregates of the fork are built in");
            let expected = eth::signing_root(root, spec.domain(DomainType::AggregateAndProof, Epoch(0)));
            assert_eq!(signed.signing_root(&spec), expected, "{fork}");
        }
    }
}
