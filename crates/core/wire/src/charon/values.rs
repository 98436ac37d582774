//! Encodes, decodes and hashes consensus values, which are sets of unsigned duty data keyed by validator (docs/protocol/wire.md 4.7). The
//! per-duty entry encodings are in `duties/`.

use std::collections::BTreeMap;

use cluster::GroupKey;
use cluster::hash::hash_bytes;
use duty::{Content, DutyKind, Value};
use eth::{PublicKeyBytes, Spec};
use qbft::Hash;

use super::duties::{aggregator, attester, payload, proposer, sync_committee};
use super::{Codec, json, priorities};
use crate::fields::{Field, Fields, map_entry, put_map_entry};
use crate::reject::Reject;

/// The maximum number of per-validator entries in one message, such as a consensus value or a set of partial signatures. No cluster has
/// this many validators.
pub(crate) const MAX_ENTRIES: usize = 16_384;

/// The size limit for a JSON consensus value from a peer is `MOST_JSON * ssz_size + ROOM` bytes, where `ssz_size` is the size of the same
/// content in SSZ. `ROOM` allows for field names. Anything larger is rejected as padded.
const MOST_JSON: usize = 8;
const ROOM: usize = 4096;

/// Creates a consensus value by encoding and hashing `content`. Aggregate attestations and payload attestations are encoded according to
/// their fork, which `spec` determines.
pub fn value(spec: &Spec, content: Content) -> Value {
    let set: BTreeMap<String, Vec<u8>> = match &content {
        Content::Priorities(common) => return priorities::value(common.clone()),
        Content::Attester(data) => entries(data.iter(), attester::encode_value),
        Content::Proposer { key, proposal } => [(key.to_string(), proposer::encode_value(proposal))].into(),
        Content::Aggregator(set) => {
            entries(set.iter(), |aggregate| aggregator::encode_value(spec, aggregate))
        }
        Content::SyncContribution(set) => {
            entries(set.iter(), |contributions| sync_committee::encode_value(contributions))
        }
        Content::PayloadAttestation(set) => {
            entries(set.iter(), |vote| payload::encode_attestation_value(spec, vote))
        }
    };
    let bytes = encode_set(set.iter().map(|(key, value)| (key.as_bytes(), value.as_slice())));
    Value { hash: Hash(hash(&bytes)), content, bytes: bytes.into() }
}

/// Encodes one of Charon's data sets as deterministic protobuf. A set is a map from a validator's public key, as text, to that validator's
/// encoded duty data. The entries must be sorted by key.
pub fn encode_set<'a>(entries: impl IntoIterator<Item = (&'a [u8], &'a [u8])>) -> Vec<u8> {
    let mut out = Vec::new();
    for (key, value) in entries {
        put_map_entry(1, key, value, &mut out);
    }
    out
}

/// Hashes the deterministic protobuf encoding of a message, such as a consensus value. The hash is the SSZ Merkle root of the bytes, split
/// into 32-byte chunks, without the length mixed in (docs/protocol/wire.md 4.2).
pub fn hash(encoding: &[u8]) -> [u8; 32] {
    hash_bytes(encoding)
}

impl Codec {
    /// Decodes a received consensus value. The hash is computed over the deterministic encoding, so the order of the received entries does
    /// not matter.
    ///
    /// # Errors
    /// The value is malformed or padded, or this kind of duty has no consensus values.
    pub fn value(&self, kind: DutyKind, received: &[u8]) -> Result<Value, Reject> {
        if let Some(known) = self.cache().value(kind, received) {
            return Ok(known);
        }
        if kind == DutyKind::InfoSync {
            let value = self.common_priorities(received)?;
            self.cache().remember(kind, value.clone());
            return Ok(value);
        }
        let set = read_set(received)?;
        let content = self.decode_content(kind, &set)?;
        if set.values().any(|entry| json::is_text(entry)) {
            // JSON needs a few times the bytes of SSZ. More is padding, which every node that votes for the value would
            // forward.
            let plain = self::value(&self.spec, content.clone()).bytes.len();
            if received.len() > MOST_JSON * plain + ROOM {
                return Err(Reject::Malformed("value: it is padded"));
            }
        }
        let bytes = encode_set(set.iter().map(|(key, value)| (*key, *value)));
        let value = Value { hash: Hash(hash(&bytes)), content, bytes: bytes.into() };
        self.cache().remember(kind, value.clone());
        Ok(value)
    }

    /// Frees the cached copies of blocks and other large values. A value that arrives again is decoded again.
    pub fn forget_large_values(&self) {
        self.cache().forget_large_values();
    }

    fn decode_content(&self, kind: DutyKind, set: &BTreeMap<&[u8], &[u8]>) -> Result<Content, Reject> {
        let preset = self.spec.preset;
        match kind {
            DutyKind::Attester => {
                let data: BTreeMap<_, _> = decode_entries(set, attester::decode_value)?;
                Ok(Content::Attester(data.into()))
            }
            DutyKind::Proposer => {
                let (Some((key, bytes)), 1) = (set.first_key_value(), set.len()) else {
                    return Err(Reject::ProposalCount(set.len()));
                };
                let proposal = proposer::decode_value(preset, bytes)?.into();
                Ok(Content::Proposer { key: group_key(key)?, proposal })
            }
            DutyKind::Aggregator => {
                let aggregates = decode_entries(set, |bytes| aggregator::decode_value(preset, bytes))?;
                Ok(Content::Aggregator(aggregates.into()))
            }
            DutyKind::SyncContribution => {
                let contributions = decode_entries(set, |bytes| sync_committee::decode_value(preset, bytes))?;
                Ok(Content::SyncContribution(contributions.into()))
            }
            DutyKind::PayloadAttestation => Ok(Content::PayloadAttestation(
                decode_entries(set, payload::decode_attestation_value)?.into(),
            )),
            other => Err(Reject::UnsupportedDuty(other)),
        }
    }

    pub(super) fn cache(&self) -> std::sync::MutexGuard<'_, super::cache::Cache> {
        // A panic cannot leave the cache inconsistent, because every change is a single call.
        self.cache.lock().unwrap_or_else(std::sync::PoisonError::into_inner)
    }
}

fn entries<'a, T: 'a>(
    set: impl Iterator<Item = (&'a GroupKey, &'a T)>,
    encode: impl Fn(&T) -> Vec<u8>,
) -> BTreeMap<String, Vec<u8>> {
    set.map(|(key, content)| (key.to_string(), encode(content))).collect()
}

fn decode_entries<T>(
    set: &BTreeMap<&[u8], &[u8]>,
    decode: impl Fn(&[u8]) -> Result<T, Reject>,
) -> Result<BTreeMap<GroupKey, T>, Reject> {
    set.iter().map(|(key, bytes)| Ok((group_key(key)?, decode(bytes)?))).collect()
}

/// Decodes a consensus value, which is a protobuf map from validator public key to encoded duty data. The map is field 1. Any other field
/// is rejected, because it means that the message has a different type or a newer version.
fn read_set(set: &[u8]) -> Result<BTreeMap<&[u8], &[u8]>, Reject> {
    let mut entries = BTreeMap::new();
    for field in Fields::of(set) {
        let Field::Bytes(1, entry) = field? else {
            return Err(Reject::NotCanonical("a value"));
        };
        let (key, value) = map_entry(entry)?;
        if entries.insert(key, value).is_some() {
            return Err(Reject::TwiceTheKey);
        }
        if entries.len() > MAX_ENTRIES {
            return Err(Reject::TooManyEntries { limit: MAX_ENTRIES });
        }
    }
    if entries.is_empty() { Err(Reject::EmptySet) } else { Ok(entries) }
}

/// Parses a validator's public key as it appears in Charon's per-validator maps of values and partial signatures: `0x` and 96 lower-case
/// hex digits.
pub(crate) fn group_key(text: &[u8]) -> Result<GroupKey, Reject> {
    let text = std::str::from_utf8(text).map_err(|_| Reject::Key)?;
    let key: PublicKeyBytes = text.parse().map_err(|_| Reject::Key)?;
    if key.to_string() == text { Ok(GroupKey(key)) } else { Err(Reject::Key) }
}
