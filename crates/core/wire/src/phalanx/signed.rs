//! Encodes the messages that validators sign, so that a bundle of partial signatures need not repeat them (docs/protocol/fast-wire.md).
//!
//! Many validators often sign nearly the same message. So each message is split into an *object*, such as the attestation data, and the
//! fields that are specific to one validator, such as its index. A bundle holds each distinct object once, followed by one *entry* for each
//! validator that signed it. An entry has the validator's own fields and its partial signature.

use std::sync::Arc;

use duty::{DutyKind, Signed};
use eth::{
    AggregateAndProof, Attestation, AttestationData, BuilderRequestAuth, CommitteeIndex, Container,
    ContributionAndProof, Epoch, PayloadAttestationData, Preset, ProposerPreferences, Root, SignatureBytes,
    Slot, SyncAggregatorSelectionData, SyncCommitteeContribution, ValidatorIndex, VoluntaryExit,
};

use super::reader::{Reader, put_number, put_optional, put_sized};
use crate::charon::checked_subcommittee;
use crate::reject::Reject;

/// The maximum size, in bytes, of a signed object, such as attestation data, in a message that bundles partial signatures. The largest
/// valid object is an aggregate attestation of 493 bytes.
///
/// The message holds the object once for all validators that signed it. Decoding copies it for each validator, so this limit bounds the
/// decoded size.
const LONGEST_OBJECT: usize = 512;

/// Encodes `signed` in two parts, so that a bundle of several validators' partial signatures need not repeat what they have in common.
///
/// Returns the common part, such as attestation data. Appends the part that is specific to this validator, such as its index, to `fields`.
pub(super) fn split(signed: &Signed, fields: &mut Vec<u8>) -> Vec<u8> {
    let slot_and_root = |slot: Slot, root: Root| [&slot.0.to_le_bytes()[..], &root.0].concat();
    match signed {
        Signed::Attestation { data, validator, committee } => {
            put_optional(validator.map(|validator| validator.0), fields);
            put_number(committee.0, fields);
            data.to_ssz()
        }
        Signed::Block(block) => slot_and_root(block.slot(), block.block_root()),
        Signed::BlockRoot { slot, root } | Signed::Payload { slot, root } => slot_and_root(*slot, *root),
        Signed::Randao { epoch } => epoch.0.to_le_bytes().to_vec(),
        Signed::CommitteeSelection { slot, validator } => {
            put_number(validator.0, fields);
            slot.0.to_le_bytes().to_vec()
        }
        Signed::Aggregate(aggregate) => {
            put_number(aggregate.aggregator_index().0, fields);
            fields.extend(aggregate.selection_proof().0);
            aggregate.aggregate().to_ssz()
        }
        Signed::SyncMessage { slot, block, validator } => {
            put_number(validator.0, fields);
            slot_and_root(*slot, *block)
        }
        Signed::SyncSelection { data, validator } => {
            put_number(validator.0, fields);
            data.to_ssz()
        }
        Signed::Contribution(contribution) => {
            put_number(contribution.aggregator_index().0, fields);
            fields.extend(contribution.selection_proof().0);
            contribution.contribution().to_ssz()
        }
        Signed::Exit(exit) => exit.to_ssz(),
        Signed::PayloadAttestation { data, validator } => {
            put_number(validator.0, fields);
            data.to_ssz()
        }
        Signed::ProposerPreferences(preferences) => preferences.to_ssz(),
        // It can be longer than an object.
        Signed::BuilderRequest(request) => {
            put_sized(&request.to_ssz(), fields);
            Vec::new()
        }
    }
}

/// A closure that rebuilds one validator's message from a received batch of partial signatures.
///
/// To save space, a batch splits each message in two. The shared part, such as attestation data, is sent once. The validator's own part,
/// such as its index, is sent per validator. The closure holds the shared part, and reads one validator's part from the `Reader`.
pub(super) type Join = Box<dyn Fn(&mut Reader<'_>) -> Result<Signed, Reject>>;

/// Decodes `bytes`, the data that several validators share in a batch of partial signatures, such as attestation data.
///
/// Returns a closure to call once per validator, with a `Reader` at that validator's entry in the batch. The closure reads the validator's
/// own fields, such as its index. It returns the complete message that the validator's signature is for.
pub(super) fn object(preset: Preset, kind: DutyKind, bytes: &[u8]) -> Result<Join, Reject> {
    if bytes.len() > LONGEST_OBJECT {
        return Err(Reject::Malformed("bundle: a signed object is too long"));
    }
    Ok(match kind {
        DutyKind::Attester => {
            let data = AttestationData::from_ssz(bytes)?;
            Box::new(move |entry| {
                let validator = entry.optional()?.map(ValidatorIndex);
                Ok(Signed::Attestation { data, validator, committee: CommitteeIndex(entry.number()?) })
            })
        }
        DutyKind::Proposer => {
            slot_and_root(bytes).map(|(slot, root)| whole(Signed::BlockRoot { slot, root }))?
        }
        DutyKind::Payload => {
            slot_and_root(bytes).map(|(slot, root)| whole(Signed::Payload { slot, root }))?
        }
        DutyKind::Randao => whole(Signed::Randao { epoch: Epoch(u64::from_ssz(bytes)?) }),
        DutyKind::PrepareAggregator => {
            let slot = Slot(u64::from_ssz(bytes)?);
            with_validator(move |validator| Signed::CommitteeSelection { slot, validator })
        }
        DutyKind::Aggregator => {
            let aggregate = Attestation::from_ssz(preset, bytes)?;
            with_proof(move |validator, proof| {
                Signed::Aggregate(Arc::new(AggregateAndProof::new(validator, aggregate.clone(), proof)))
            })
        }
        DutyKind::SyncMessage => {
            let (slot, block) = slot_and_root(bytes)?;
            with_validator(move |validator| Signed::SyncMessage { slot, block, validator })
        }
        DutyKind::PrepareSyncContribution => {
            let data = SyncAggregatorSelectionData::from_ssz(bytes)?;
            with_validator(move |validator| Signed::SyncSelection { data, validator })
        }
        DutyKind::SyncContribution => {
            let contribution = SyncCommitteeContribution::from_ssz(preset, bytes)?;
            with_proof(move |validator, proof| {
                Signed::Contribution(Arc::new(ContributionAndProof::new(
                    validator,
                    contribution.clone(),
                    proof,
                )))
            })
        }
        DutyKind::Exit => whole(Signed::Exit(VoluntaryExit::from_ssz(bytes)?)),
        DutyKind::PayloadAttestation => {
            let data = PayloadAttestationData::from_ssz(bytes)?;
            with_validator(move |validator| Signed::PayloadAttestation { data, validator })
        }
        DutyKind::ProposerPreferences => {
            whole(Signed::ProposerPreferences(ProposerPreferences::from_ssz(bytes)?))
        }
        DutyKind::BuilderRequests => {
            Reader::new("bundle", bytes).end()?;
            Box::new(|entry| Ok(Signed::BuilderRequest(BuilderRequestAuth::from_ssz(entry.sized()?)?)))
        }
        DutyKind::Signature | DutyKind::BuilderRegistration | DutyKind::InfoSync => {
            return Err(Reject::UnsupportedDuty(kind));
        }
    })
}

/// Rejects a signed message whose committee or sync subcommittee index is out of range. The same limits apply to messages that arrive in
/// the node's other wire format, that of Charon.
pub(super) fn check(preset: Preset, signed: &Signed) -> Result<(), Reject> {
    let subcommittee = match signed {
        Signed::Attestation { committee, .. } if committee.0 >= preset.committees_per_slot() => {
            return Err(Reject::Committee);
        }
        Signed::SyncSelection { data, .. } => data.subcommittee_index,
        Signed::Contribution(contribution) => contribution.subcommittee_index(),
        _ => return Ok(()),
    };
    Ok(checked_subcommittee(preset, subcommittee).map(drop)?)
}

fn slot_and_root(bytes: &[u8]) -> Result<(Slot, Root), Reject> {
    let mut reader = Reader::new("bundle", bytes);
    let parts = (Slot(u64::from_le_bytes(reader.array()?)), Root(reader.array()?));
    reader.end().map(|()| parts)
}

fn whole(signed: Signed) -> Join {
    Box::new(move |_| Ok(signed.clone()))
}

fn with_validator(join: impl Fn(ValidatorIndex) -> Signed + 'static) -> Join {
    Box::new(move |entry| Ok(join(ValidatorIndex(entry.number()?))))
}

fn with_proof(join: impl Fn(ValidatorIndex, SignatureBytes) -> Signed + 'static) -> Join {
    Box::new(move |entry| Ok(join(ValidatorIndex(entry.number()?), SignatureBytes(entry.array()?))))
}
