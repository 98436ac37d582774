//! Parses signing requests and computes their signing roots, following the remote signing API specification.

use eth::{
    AggregateAndProof, AttestationData, BeaconBlockHeader, BuilderRequestAuth, Container,
    ContributionAndProof, DomainType, Epoch, Fork, ForkVersions, PayloadAttestationData, PayloadEnvelope,
    ProposerPreferences, Root, Slot, Spec, SyncAggregatorSelectionData, ValidatorRegistration, VoluntaryExit,
    compute_domain, epoch_root, signing_root, slot_root,
};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::value::RawValue;
use slashing::Signable;

/// A parsed signing request that conforms to the API specification.
#[derive(Debug)]
pub(super) struct Request {
    /// The request's type name in the API, such as `ATTESTATION`.
    pub(super) kind: &'static str,
    pub(super) signing_root: Root,
    /// The block or attestation data that slashing protection checks. `None` for messages that are not slashable.
    pub(super) slashable: Option<Signable>,
}

#[derive(Deserialize)]
struct Envelope {
    #[serde(rename = "type")]
    kind: String,
    /// The fork and genesis validators root, which determine the signing domain. A request without them is rejected, except for validator
    /// registrations and `BUILDER_REQUEST_AUTH` requests, whose domains do not depend on them.
    fork_info: Option<ForkInfo>,
    /// The signing root that the client computed, if given. Web3Signer accepts both `signingRoot` and `signing_root` as the field name.
    #[serde(rename = "signingRoot", alias = "signing_root")]
    signing_root: Option<Root>,
}

#[derive(Deserialize)]
struct ForkInfo {
    fork: ForkVersions,
    genesis_validators_root: Root,
}

/// The root of the message to sign, and the inputs for its signing domain.
struct Content {
    purpose: DomainType,
    epoch: Epoch,
    root: Root,
    slashable: Option<Signable>,
}

type Reader = fn(&[u8], &Spec) -> Result<Content, String>;

const TYPES: [(&str, Reader); 15] = [
    ("ATTESTATION", attestation),
    ("BLOCK_V2", block),
    ("RANDAO_REVEAL", randao_reveal),
    ("AGGREGATION_SLOT", aggregation_slot),
    ("AGGREGATE_AND_PROOF", aggregate),
    ("AGGREGATE_AND_PROOF_V2", versioned_aggregate),
    ("SYNC_COMMITTEE_MESSAGE", sync_message),
    ("SYNC_COMMITTEE_SELECTION_PROOF", sync_selection),
    ("SYNC_COMMITTEE_CONTRIBUTION_AND_PROOF", contribution),
    ("VOLUNTARY_EXIT", exit),
    ("VALIDATOR_REGISTRATION", registration),
    ("EXECUTION_PAYLOAD_ENVELOPE", payload),
    ("PAYLOAD_ATTESTATION_MESSAGE", payload_vote),
    ("PROPOSER_PREFERENCES", preferences),
    ("BUILDER_REQUEST_AUTH", builder_request),
];

impl Request {
    /// Parses and validates a request body.
    ///
    /// # Errors
    /// Returns the request type, or `UNKNOWN`, and a description of the problem.
    pub(super) fn read(body: &[u8], spec: &Spec) -> Result<Request, (&'static str, String)> {
        let envelope: Envelope = read(body).map_err(|why| ("UNKNOWN", why))?;
        let Some((kind, reader)) = TYPES.into_iter().find(|(kind, _)| *kind == envelope.kind) else {
            return Err(("UNKNOWN", format!("unknown type {:?}", envelope.kind)));
        };
        let fault = |why: String| (kind, why);
        let content = reader(body, spec).map_err(fault)?;
        let domain = match (content.purpose, &envelope.fork_info) {
            (DomainType::ApplicationBuilder | DomainType::BuilderRequestAuth, _) => {
                spec.domain(content.purpose, content.epoch)
            }
            (_, None) => return Err(fault("missing field `fork_info`".to_owned())),
            (_, Some(info)) if info.genesis_validators_root != spec.genesis.genesis_validators_root => {
                return Err(fault("genesis_validators_root is that of another network".to_owned()));
            }
            // The network's own, whatever the request says (EIP-7044).
            (DomainType::VoluntaryExit, _) => spec.domain(content.purpose, content.epoch),
            (purpose, Some(info)) => {
                compute_domain(purpose, info.fork.version_at(content.epoch), info.genesis_validators_root)
            }
        };
        let signing_root = signing_root(content.root, domain);
        match envelope.signing_root {
            Some(claimed) if claimed != signing_root => Err(fault(format!(
                "signingRoot {claimed} does not follow from the data, which have {signing_root}"
            ))),
            _ => Ok(Request { kind, signing_root, slashable: content.slashable }),
        }
    }
}

fn read<T: DeserializeOwned>(body: &[u8]) -> Result<T, String> {
    serde_json::from_slice(body).map_err(|error| error.to_string())
}

fn harmless(purpose: DomainType, epoch: Epoch, root: Root) -> Result<Content, String> {
    Ok(Content { purpose, epoch, root, slashable: None })
}

fn check_version(version: &str, epoch: Epoch, spec: &Spec) -> Result<Fork, String> {
    let fork = spec.fork_at(epoch);
    let expected = fork.name().to_uppercase();
    if version == expected {
        Ok(fork)
    } else {
        Err(format!("version is {version:?} where {expected} is in force"))
    }
}

fn attestation(body: &[u8], _: &Spec) -> Result<Content, String> {
    #[derive(Deserialize)]
    struct Body {
        attestation: AttestationData,
    }
    let data = read::<Body>(body)?.attestation;
    let (source, target) = (data.source.epoch, data.target.epoch);
    let slashable = Some(Signable::Attestation { source, target });
    Ok(Content { purpose: DomainType::BeaconAttester, epoch: target, root: data.root(), slashable })
}

fn block(body: &[u8], spec: &Spec) -> Result<Content, String> {
    #[derive(Deserialize)]
    struct Body {
        beacon_block: Block,
    }
    #[derive(Deserialize)]
    struct Block {
        version: String,
        block_header: BeaconBlockHeader,
    }
    let Block { version, block_header: header } = read::<Body>(body)?.beacon_block;
    let epoch = spec.epoch_of(header.slot);
    check_version(&version, epoch, spec)?;
    let slashable = Some(Signable::Block { slot: header.slot });
    Ok(Content { purpose: DomainType::BeaconProposer, epoch, root: header.root(), slashable })
}

fn randao_reveal(body: &[u8], _: &Spec) -> Result<Content, String> {
    #[derive(Deserialize)]
    struct Body {
        randao_reveal: Reveal,
    }
    #[derive(Deserialize)]
    struct Reveal {
        epoch: Epoch,
    }
    let epoch = read::<Body>(body)?.randao_reveal.epoch;
    harmless(DomainType::Randao, epoch, epoch_root(epoch))
}

fn aggregation_slot(body: &[u8], spec: &Spec) -> Result<Content, String> {
    #[derive(Deserialize)]
    struct Body {
        aggregation_slot: AggregationSlot,
    }
    #[derive(Deserialize)]
    struct AggregationSlot {
        slot: Slot,
    }
    let slot = read::<Body>(body)?.aggregation_slot.slot;
    harmless(DomainType::SelectionProof, spec.epoch_of(slot), slot_root(slot))
}

fn aggregate(body: &[u8], spec: &Spec) -> Result<Content, String> {
    #[derive(Deserialize)]
    struct Body {
        aggregate_and_proof: Box<RawValue>,
    }
    aggregate_in(&read::<Body>(body)?.aggregate_and_proof, None, spec)
}

fn versioned_aggregate(body: &[u8], spec: &Spec) -> Result<Content, String> {
    #[derive(Deserialize)]
    struct Body {
        aggregate_and_proof: Versioned,
    }
    #[derive(Deserialize)]
    struct Versioned {
        version: String,
        data: Box<RawValue>,
    }
    let Versioned { version, data } = read::<Body>(body)?.aggregate_and_proof;
    aggregate_in(&data, Some(&version), spec)
}

fn aggregate_in(json: &RawValue, version: Option<&str>, spec: &Spec) -> Result<Content, String> {
    let aggregate =
        AggregateAndProof::from_json(spec.preset, json.get().as_bytes()).map_err(|why| why.to_string())?;
    let epoch = spec.epoch_of(aggregate.data().slot);
    let fork = version.map_or(Ok(spec.fork_at(epoch)), |version| check_version(version, epoch, spec))?;
    let root = aggregate.root_in(fork).map_err(|why| why.to_string())?;
    harmless(DomainType::AggregateAndProof, epoch, root)
}

fn sync_message(body: &[u8], spec: &Spec) -> Result<Content, String> {
    #[derive(Deserialize)]
    struct Body {
        sync_committee_message: Message,
    }
    #[derive(Deserialize)]
    struct Message {
        beacon_block_root: Root,
        slot: Slot,
    }
    let message = read::<Body>(body)?.sync_committee_message;
    harmless(DomainType::SyncCommittee, spec.epoch_of(message.slot), message.beacon_block_root)
}

fn sync_selection(body: &[u8], spec: &Spec) -> Result<Content, String> {
    #[derive(Deserialize)]
    struct Body {
        sync_aggregator_selection_data: SyncAggregatorSelectionData,
    }
    let data = read::<Body>(body)?.sync_aggregator_selection_data;
    harmless(DomainType::SyncCommitteeSelectionProof, spec.epoch_of(data.slot), data.root())
}

fn contribution(body: &[u8], spec: &Spec) -> Result<Content, String> {
    #[derive(Deserialize)]
    struct Body {
        contribution_and_proof: Box<RawValue>,
    }
    let json = read::<Body>(body)?.contribution_and_proof;
    let contribution = ContributionAndProof::from_json(spec.preset, json.get().as_bytes());
    let contribution = contribution.map_err(|why| why.to_string())?;
    harmless(DomainType::ContributionAndProof, spec.epoch_of(contribution.slot()), contribution.root())
}

fn exit(body: &[u8], _: &Spec) -> Result<Content, String> {
    #[derive(Deserialize)]
    struct Body {
        voluntary_exit: VoluntaryExit,
    }
    let exit = read::<Body>(body)?.voluntary_exit;
    harmless(DomainType::VoluntaryExit, exit.epoch, exit.root())
}

fn registration(body: &[u8], _: &Spec) -> Result<Content, String> {
    #[derive(Deserialize)]
    struct Body {
        validator_registration: ValidatorRegistration,
    }
    let registration = read::<Body>(body)?.validator_registration;
    harmless(DomainType::ApplicationBuilder, Epoch(0), registration.root())
}

/// A message with its fork name. All request types introduced by Gloas use this wrapper.
#[derive(Deserialize)]
struct OfFork<T> {
    version: String,
    data: T,
}

fn payload(body: &[u8], spec: &Spec) -> Result<Content, String> {
    #[derive(Deserialize)]
    struct Body {
        execution_payload_envelope: OfFork<Box<RawValue>>,
    }
    let OfFork { version, data } = read::<Body>(body)?.execution_payload_envelope;
    let fork = version.parse().map_err(|why: eth::UnknownFork| why.to_string())?;
    let data = PayloadEnvelope::from_json(fork, data.get().as_bytes()).map_err(|why| why.to_string())?;
    let epoch = spec.epoch_of(data.slot());
    check_version(&version, epoch, spec)?;
    harmless(DomainType::BeaconBuilder, epoch, data.root())
}

fn payload_vote(body: &[u8], spec: &Spec) -> Result<Content, String> {
    #[derive(Deserialize)]
    struct Body {
        payload_attestation_message: OfFork<PayloadAttestationData>,
    }
    let OfFork { version, data } = read::<Body>(body)?.payload_attestation_message;
    let epoch = spec.epoch_of(data.slot);
    check_version(&version, epoch, spec)?;
    harmless(DomainType::PtcAttester, epoch, data.root())
}

fn preferences(body: &[u8], spec: &Spec) -> Result<Content, String> {
    #[derive(Deserialize)]
    struct Body {
        proposer_preferences: OfFork<ProposerPreferences>,
    }
    let OfFork { version, data } = read::<Body>(body)?.proposer_preferences;
    let epoch = spec.epoch_of(data.proposal_slot);
    check_version(&version, epoch, spec)?;
    harmless(DomainType::ProposerPreferences, epoch, data.root())
}

fn builder_request(body: &[u8], spec: &Spec) -> Result<Content, String> {
    #[derive(Deserialize)]
    struct Body {
        builder_request_auth: OfFork<BuilderRequestAuth>,
    }
    let OfFork { version, data } = read::<Body>(body)?.builder_request_auth;
    check_version(&version, spec.epoch_of(data.slot), spec)?;
    harmless(DomainType::BuilderRequestAuth, Epoch(0), data.root())
}
