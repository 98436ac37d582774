//! The JSON body of a signing request. It contains the whole message, so that the signer can compute the signing root itself.

use cluster::Signed;
use custody::{Message, OrderedMessage};
use eth::{
    AggregateAndProof, AttestationData, BeaconBlockHeader, BuilderRequestAuth, ContributionAndProof,
    DepositMessage, DomainType, Epoch, Fork, ForkVersions, PayloadAttestationData, PayloadEnvelope,
    ProposerPreferences, Root, Slot, Spec, SyncAggregatorSelectionData, ValidatorRegistration, Version,
    VoluntaryExit,
};
use serde::{Serialize, Serializer};

#[derive(Serialize)]
pub(super) struct Request<'a> {
    /// The fork and genesis validators root that determine the signing domain. `None` for deposits, registrations and builder requests,
    /// which are valid in every fork.
    #[serde(skip_serializing_if = "Option::is_none")]
    fork_info: Option<ForkInfo>,
    #[serde(rename = "signingRoot")]
    signing_root: Root,
    #[serde(flatten)]
    content: Content<'a>,
}

#[derive(Clone, Copy, Serialize)]
struct ForkInfo {
    fork: ForkVersions,
    genesis_validators_root: Root,
}

#[derive(Serialize)]
#[serde(tag = "type", rename_all = "SCREAMING_SNAKE_CASE")]
enum Content<'a> {
    Attestation {
        attestation: &'a AttestationData,
    },
    BlockV2 {
        beacon_block: Block<'a>,
    },
    RandaoReveal {
        randao_reveal: OfEpoch,
    },
    AggregationSlot {
        aggregation_slot: OfSlot,
    },
    /// The older request type for signing an aggregate attestation. Used for signers that do not support `AggregateAndProofV2`.
    AggregateAndProof {
        aggregate_and_proof: &'a AggregateAndProof,
    },
    AggregateAndProofV2 {
        aggregate_and_proof: Versioned<&'a AggregateAndProof>,
    },
    SyncCommitteeMessage {
        sync_committee_message: SyncCommitteeMessage,
    },
    SyncCommitteeSelectionProof {
        sync_aggregator_selection_data: &'a SyncAggregatorSelectionData,
    },
    SyncCommitteeContributionAndProof {
        contribution_and_proof: &'a ContributionAndProof,
    },
    VoluntaryExit {
        voluntary_exit: &'a VoluntaryExit,
    },
    ValidatorRegistration {
        validator_registration: &'a ValidatorRegistration,
    },
    Deposit {
        deposit: Deposit<'a>,
    },
    ExecutionPayloadEnvelope {
        execution_payload_envelope: Versioned<Box<PayloadEnvelope>>,
    },
    PayloadAttestationMessage {
        payload_attestation_message: Versioned<&'a PayloadAttestationData>,
    },
    ProposerPreferences {
        proposer_preferences: Versioned<&'a ProposerPreferences>,
    },
    BuilderRequestAuth {
        builder_request_auth: Versioned<&'a BuilderRequestAuth>,
    },
}

/// A block, represented by its header, as the API specifies since Bellatrix. Blocks of older forks are not supported.
#[derive(Serialize)]
struct Block<'a> {
    #[serde(serialize_with = "in_capitals")]
    version: Fork,
    block_header: &'a BeaconBlockHeader,
}

#[derive(Serialize)]
struct Deposit<'a> {
    #[serde(flatten)]
    message: &'a DepositMessage,
    genesis_fork_version: Version,
}

#[derive(Serialize)]
struct Versioned<T> {
    #[serde(serialize_with = "in_capitals")]
    version: Fork,
    data: T,
}

#[derive(Serialize)]
struct OfEpoch {
    epoch: Epoch,
}

#[derive(Serialize)]
struct OfSlot {
    slot: Slot,
}

#[derive(Serialize)]
struct SyncCommitteeMessage {
    beacon_block_root: Root,
    slot: Slot,
}

impl<'a> Request<'a> {
    /// Builds the request for a message. Returns `None` if this release cannot have the message signed remotely, or if `spec` is needed but
    /// missing. Only deposits and registrations need no `spec`.
    pub(super) fn new(message: &'a OrderedMessage, spec: Option<&Spec>) -> Option<Request<'a>> {
        let (content, domain) = match message.message() {
            Message::Duty(Signed::BuilderRequest(request)) => {
                let builder_request_auth =
                    Versioned { version: spec?.fork_at(spec?.epoch_of(request.slot)), data: request };
                (Content::BuilderRequestAuth { builder_request_auth }, None)
            }
            Message::Duty(signed) => {
                let (content, purpose, epoch) = content(signed, spec?)?;
                (content, Some((purpose, epoch)))
            }
            Message::Payload(payload) => {
                let execution_payload_envelope =
                    Versioned { version: payload.fork(), data: Box::new(payload.envelope()) };
                let domain = (DomainType::BeaconBuilder, spec?.epoch_of(payload.slot()));
                (Content::ExecutionPayloadEnvelope { execution_payload_envelope }, Some(domain))
            }
            Message::Registration(registration) => {
                (Content::ValidatorRegistration { validator_registration: registration }, None)
            }
            Message::Deposit(message, genesis) => {
                (Content::Deposit { deposit: Deposit { message, genesis_fork_version: *genesis } }, None)
            }
        };
        let fork_info = domain.zip(spec).map(|((purpose, epoch), spec)| ForkInfo {
            fork: spec.fork_versions(purpose, epoch),
            genesis_validators_root: spec.genesis.genesis_validators_root,
        });
        Some(Request { fork_info, signing_root: message.signing_root(), content })
    }

    /// Converts an `AggregateAndProofV2` request to the older type, for signers that do not support V2. Returns `None` for other requests.
    pub(super) fn older_form(&self) -> Option<Request<'a>> {
        let Content::AggregateAndProofV2 { aggregate_and_proof: Versioned { data, .. } } = self.content
        else {
            return None;
        };
        let content = Content::AggregateAndProof { aggregate_and_proof: data };
        Some(Request { fork_info: self.fork_info, signing_root: self.signing_root, content })
    }

    /// Returns the fork that the request names and the operator-facing name of its kind of message, if that fork is Gloas or a later one.
    pub(super) fn fork_and_kind(&self) -> Option<(Fork, &'static str)> {
        match &self.content {
            Content::BlockV2 { beacon_block: it } if it.version >= Fork::Gloas => {
                Some((it.version, "blocks"))
            }
            Content::AggregateAndProofV2 { aggregate_and_proof: it } if it.version >= Fork::Gloas => {
                Some((it.version, "aggregates"))
            }
            Content::ExecutionPayloadEnvelope { execution_payload_envelope: it } => {
                Some((it.version, "payloads"))
            }
            Content::PayloadAttestationMessage { payload_attestation_message: it } => {
                Some((it.version, "payload attestations"))
            }
            Content::ProposerPreferences { proposer_preferences: it } => {
                Some((it.version, "proposer preferences"))
            }
            Content::BuilderRequestAuth { builder_request_auth: it } => {
                Some((it.version, "builder requests"))
            }
            _ => None,
        }
    }

    pub(super) fn to_json(&self) -> Vec<u8> {
        serde_json::to_vec(self).expect("containers are always writable")
    }

    pub(super) fn is_payload(&self) -> bool {
        matches!(self.content, Content::ExecutionPayloadEnvelope { .. })
    }
}

/// Returns the request content for a message, with the type and epoch of its signing domain.
fn content<'a>(signed: &'a Signed, spec: &Spec) -> Option<(Content<'a>, DomainType, Epoch)> {
    Some(match signed {
        Signed::Attestation { data, .. } => {
            (Content::Attestation { attestation: data }, DomainType::BeaconAttester, data.target.epoch)
        }
        // Only peers send a bare root, and a signer must see the header.
        Signed::BlockRoot { .. } => return None,
        Signed::Block(proposal) => {
            let beacon_block = Block { version: proposal.fork(), block_header: proposal.header() };
            (Content::BlockV2 { beacon_block }, DomainType::BeaconProposer, spec.epoch_of(proposal.slot()))
        }
        Signed::Randao { epoch } => {
            (Content::RandaoReveal { randao_reveal: OfEpoch { epoch: *epoch } }, DomainType::Randao, *epoch)
        }
        Signed::CommitteeSelection { slot, .. } => {
            let content = Content::AggregationSlot { aggregation_slot: OfSlot { slot: *slot } };
            (content, DomainType::SelectionProof, spec.epoch_of(*slot))
        }
        Signed::Aggregate(aggregate) => {
            let epoch = spec.epoch_of(aggregate.data().slot);
            let aggregate_and_proof = Versioned { version: spec.fork_at(epoch), data: &**aggregate };
            (Content::AggregateAndProofV2 { aggregate_and_proof }, DomainType::AggregateAndProof, epoch)
        }
        Signed::SyncMessage { slot, block, .. } => {
            let vote = SyncCommitteeMessage { beacon_block_root: *block, slot: *slot };
            let content = Content::SyncCommitteeMessage { sync_committee_message: vote };
            (content, DomainType::SyncCommittee, spec.epoch_of(*slot))
        }
        Signed::SyncSelection { data, .. } => {
            let content = Content::SyncCommitteeSelectionProof { sync_aggregator_selection_data: data };
            (content, DomainType::SyncCommitteeSelectionProof, spec.epoch_of(data.slot))
        }
        Signed::Contribution(contribution) => {
            let content = Content::SyncCommitteeContributionAndProof { contribution_and_proof: contribution };
            (content, DomainType::ContributionAndProof, spec.epoch_of(contribution.slot()))
        }
        Signed::Exit(exit) => {
            (Content::VoluntaryExit { voluntary_exit: exit }, DomainType::VoluntaryExit, exit.epoch)
        }
        // The API wants the whole payload, of which only the root is here: that is a message of its own. A request to a builder
        // has no domain of an epoch.
        Signed::Payload { .. } | Signed::BuilderRequest(_) => return None,
        Signed::PayloadAttestation { data, .. } => {
            let epoch = spec.epoch_of(data.slot);
            let payload_attestation_message = Versioned { version: spec.fork_at(epoch), data };
            (
                Content::PayloadAttestationMessage { payload_attestation_message },
                DomainType::PtcAttester,
                epoch,
            )
        }
        Signed::ProposerPreferences(preferences) => {
            let epoch = spec.epoch_of(preferences.proposal_slot);
            let proposer_preferences = Versioned { version: spec.fork_at(epoch), data: preferences };
            (Content::ProposerPreferences { proposer_preferences }, DomainType::ProposerPreferences, epoch)
        }
    })
}

/// Serializes a fork name in upper case, such as `FULU`, the only form that Web3Signer accepts.
fn in_capitals<S: Serializer>(fork: &Fork, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(&fork.name().to_uppercase())
}
