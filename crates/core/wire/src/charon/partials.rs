//! Encodes and decodes sets of partial signatures in Charon's format (docs/protocol/wire.md 5). The per-duty entry encodings are in
//! `duties/`.

use std::collections::{BTreeMap, BTreeSet};

use cluster::GroupKey;
use duty::{Duty, DutyKind, Partial, PartialSet, Signed};
use eth::{SignatureBytes, Slot};
use prost::Message as _;
use qbft::PeerIndex;

use super::duties::{aggregator, attester, exit, payload, proposer, sync_committee};
use super::values::{MAX_ENTRIES, group_key};
use super::versioned::BAD_BLOCK_HEADER;
use super::{Codec, proto};
use crate::fields::{Field, Fields, map_entry, put_bytes, put_map_entry};
use crate::reject::Reject;

/// A decoded set of partial signatures from a peer, split into valid and rejected entries.
#[derive(Debug)]
pub struct DecodedPartials {
    /// The valid entries. Their signatures are not verified.
    pub set: PartialSet,
    /// The validator key of each rejected entry, truncated for display, with the reason.
    pub refused: Vec<(String, Reject)>,
}

/// The maximum number of invalid entries that are reported for one received set of partial signatures, which has an entry per validator.
/// More would only repeat the same error.
const MAX_REFUSED: usize = 16;

impl DecodedPartials {
    pub(crate) fn new(duty: Duty) -> DecodedPartials {
        DecodedPartials { set: PartialSet { duty, partials: BTreeMap::new() }, refused: Vec::new() }
    }

    pub(crate) fn refuse(&mut self, key: impl FnOnce() -> String, reject: Reject) {
        if self.refused.len() < MAX_REFUSED {
            self.refused.push((key(), reject));
        }
    }

    /// Rebuilds the map to halve its memory use while the set is queued for the engine. Collecting into a `BTreeMap` packs its tree
    /// tightly, whereas inserting entries one by one leaves unused space.
    pub(crate) fn compacted(mut self) -> DecodedPartials {
        self.set.partials = self.set.partials.into_iter().collect();
        self
    }
}

impl Codec {
    /// Encodes this node's partial signatures for one duty as one message. A `PartialSet` holds at most one signature per validator, so a
    /// validator in several sync subcommittees needs several messages (docs/protocol/wire.md 5.4).
    pub fn encode_partials(&self, set: &PartialSet) -> Vec<u8> {
        let mut entries = Vec::new();
        for (key, partial) in &set.partials {
            let entry = proto::PartialSignature {
                data: self.encode_signed(partial),
                signature: partial.signature.as_bytes().to_vec(),
                share_index: i32::from(partial.share.number()),
            };
            put_map_entry(1, key.to_string().as_bytes(), &entry.encode_to_vec(), &mut entries);
        }
        write_set(&proto::Duty { slot: set.duty.slot.0, r#type: i32::from(set.duty.kind.number()) }, &entries)
    }

    /// Decodes a set of partial signatures that the peer `from` sent in the encoding of Charon.
    ///
    /// Unlike `partial_set`, this refuses any block signature that comes with only the block's root. Charon's protocol requires the whole
    /// block. The root-only form exists just for this node's own recordings.
    ///
    /// # Errors
    /// As for [`Codec::partial_set`].
    pub fn received_partial_set(&self, bytes: &[u8], from: PeerIndex) -> Result<DecodedPartials, Reject> {
        let mut decoded = self.partial_set(bytes, from)?;
        let is_root =
            |_: &GroupKey, partial: &mut Partial| matches!(partial.signed, Signed::BlockRoot { .. });
        let roots: Vec<GroupKey> = decoded.set.partials.extract_if(.., is_root).map(|(key, _)| key).collect();
        for key in roots {
            decoded.refuse(|| key.to_string(), BAD_BLOCK_HEADER);
        }
        Ok(decoded)
    }

    /// Decodes a set of partial signatures from the peer `from`, as written by [`Codec::encode_partials`]. Each entry is checked on its
    /// own, so an invalid one does not affect the others.
    ///
    /// # Errors
    /// The set is malformed, is empty, or is for an unknown duty.
    pub fn partial_set(&self, bytes: &[u8], from: PeerIndex) -> Result<DecodedPartials, Reject> {
        let (duty, entries) = read_set(bytes)?;
        let duty = Duty::new(Slot(duty.slot), signed_kind(duty.r#type)?);
        let mut decoded = DecodedPartials::new(duty);
        let mut seen = BTreeSet::new();
        for entry in entries {
            let (key, entry) = entry?;
            let partial = if seen.insert(key) {
                self.decode_entry(duty.kind, from, key, entry)
            } else {
                Err(Reject::TwiceTheKey)
            };
            match partial {
                Ok((key, partial)) => drop(decoded.set.partials.insert(key, partial)),
                Err(reject) => decoded.refuse(|| shown(key), reject),
            }
        }
        if seen.is_empty() { Err(Reject::EmptySet) } else { Ok(decoded.compacted()) }
    }

    fn decode_entry(
        &self,
        kind: DutyKind,
        from: PeerIndex,
        key: &[u8],
        entry: &[u8],
    ) -> Result<(GroupKey, Partial), Reject> {
        let key = group_key(key)?;
        let entry = proto::PartialSignature::decode(entry)?;
        let share = self.shares.bind_sender(from, i64::from(entry.share_index))?;
        let (signed, signature) = self.decode_signed(kind, &entry.data)?;
        Ok((key, Partial { share, signed, signature }))
    }

    fn encode_signed(&self, partial: &Partial) -> Vec<u8> {
        let signature = partial.signature;
        match &partial.signed {
            Signed::Attestation { data, validator, committee } => {
                attester::encode_signed(&self.spec, data, *validator, *committee, signature)
            }
            Signed::Block(proposal) => proposer::encode_signed(proposal, signature),
            Signed::BlockRoot { slot, root } => proposer::encode_root(*slot, *root, signature),
            Signed::Randao { epoch } => proposer::encode_randao(*epoch, signature),
            Signed::CommitteeSelection { slot, validator } => {
                aggregator::encode_selection(*slot, *validator, signature)
            }
            Signed::Aggregate(aggregate) => aggregator::encode_signed(&self.spec, aggregate, signature),
            Signed::SyncMessage { slot, block, validator } => {
                sync_committee::encode_message(*slot, *block, *validator, signature)
            }
            Signed::SyncSelection { data, validator } => {
                sync_committee::encode_selection(*data, *validator, signature)
            }
            Signed::Contribution(contribution) => sync_committee::encode_signed(contribution, signature),
            Signed::Exit(exit) => exit::encode_signed(*exit, signature),
            Signed::Payload { slot, root } => payload::encode_envelope(*slot, *root, signature),
            Signed::PayloadAttestation { data, validator } => {
                payload::encode_signed_attestation(&self.spec, *data, *validator, signature)
            }
            Signed::ProposerPreferences(preferences) => {
                proposer::encode_proposer_preferences(*preferences, signature)
            }
            Signed::BuilderRequest(request) => proposer::encode_builder_request(request, signature),
        }
    }

    fn decode_signed(&self, kind: DutyKind, data: &[u8]) -> Result<(Signed, SignatureBytes), Reject> {
        let preset = self.spec.preset;
        match kind {
            DutyKind::Proposer => {
                proposer::decode_root(data).map_or_else(|| proposer::decode_signed(preset, data), Ok)
            }
            DutyKind::Attester => attester::decode_signed(preset, data),
            DutyKind::Exit => exit::decode_signed(data),
            DutyKind::Randao => proposer::decode_randao(data),
            DutyKind::PrepareAggregator => aggregator::decode_selection(data),
            DutyKind::Aggregator => aggregator::decode_signed(preset, data),
            DutyKind::SyncMessage => sync_committee::decode_message(data),
            DutyKind::PrepareSyncContribution => sync_committee::decode_selection(preset, data),
            DutyKind::SyncContribution => sync_committee::decode_signed(preset, data),
            DutyKind::Payload => payload::decode_envelope(data),
            DutyKind::PayloadAttestation => payload::decode_signed_attestation(data),
            DutyKind::ProposerPreferences => proposer::decode_proposer_preferences(data),
            DutyKind::BuilderRequests => proposer::decode_builder_request(data),
            DutyKind::Signature | DutyKind::BuilderRegistration | DutyKind::InfoSync => {
                Err(Reject::UnsupportedDuty(kind))
            }
        }
    }
}

/// Converts a duty type number to a `DutyKind`, if nodes exchange partial signatures for that kind outside key ceremonies. Builder
/// registrations are excluded, because they are signed when the cluster is created (docs/protocol/wire.md 3.4).
pub(crate) fn signed_kind(number: i32) -> Result<DutyKind, Reject> {
    let kind = DutyKind::from_number(i64::from(number)).ok_or(Reject::DutyType(number))?;
    if kind.is_signed() { Ok(kind) } else { Err(Reject::UnsupportedDuty(kind)) }
}

/// Encodes a partial signature set from its duty and its already encoded entries. Each entry must have been written by [`put_map_entry`] as
/// field 1.
pub(crate) fn write_set(duty: &proto::Duty, entries: &[u8]) -> Vec<u8> {
    let mut out = Vec::with_capacity(entries.len() + 32);
    put_bytes(1, &duty.encode_to_vec(), &mut out);
    put_bytes(2, entries, &mut out);
    out
}

/// Splits an encoded partial signature set into its duty and its key-value entries. Rejects more entries than a cluster can have
/// validators.
#[allow(clippy::type_complexity)]
pub(crate) fn read_set(
    bytes: &[u8],
) -> Result<(proto::Duty, impl Iterator<Item = Result<(&[u8], &[u8]), Reject>>), Reject> {
    let mut duty = None;
    let mut set = None;
    for field in Fields::of(bytes) {
        match field? {
            Field::Bytes(1, bytes) => duty = Some(bytes),
            Field::Bytes(2, bytes) => set = Some(bytes),
            _ => {}
        }
    }
    let duty = proto::Duty::decode(duty.ok_or(Reject::Missing("duty"))?)?;
    let set = set.ok_or(Reject::Missing("data_set"))?;
    if Fields::of(set).count() > MAX_ENTRIES {
        return Err(Reject::TooManyEntries { limit: MAX_ENTRIES });
    }
    let entries = Fields::of(set).filter_map(|field| match field {
        Ok(Field::Bytes(1, entry)) => Some(map_entry(entry)),
        Ok(_) => None,
        Err(reject) => Some(Err(reject)),
    });
    Ok((duty, entries))
}

fn shown(key: &[u8]) -> String {
    String::from_utf8_lossy(key).chars().take(100).collect()
}
