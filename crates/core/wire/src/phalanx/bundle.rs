//! Encodes and decodes the partial signature bundles of `/phalanx/partials/2.0.0` (docs/protocol/fast-wire.md). A bundle contains each
//! signed object once, followed by the validators that have signed it.

use std::collections::BTreeMap;

use cluster::GroupKey;
use duty::{Duty, Partial, PartialSet};
use eth::{PublicKeyBytes, SignatureBytes, Slot};
use qbft::PeerIndex;

use super::reader::{Reader, put_duty, put_number, put_sized};
use super::signed;
use crate::charon::{Codec, DecodedPartials, MAX_ENTRIES, signed_kind};
use crate::reject::Reject;

/// How many leading bytes of a validator's public key identify the validator in a bundle of partial signatures. An index into the cluster
/// lock would not work, because nodes have different locks while validators are being added.
const SHORT_ID: usize = 6;

/// The length of a validator's whole public key, in bytes.
///
/// A batch of partial signatures normally names each validator by the first `SHORT_ID` bytes of its key. The whole key is sent instead if
/// that prefix is not enough to identify the validator in the cluster.
const FULL_ID: usize = 48;

impl Codec {
    /// Encodes this node's partial signatures as a bundle. The share index is omitted, because the receiver knows it from the connection.
    pub fn encode_bundle(&self, set: &PartialSet) -> Vec<u8> {
        // The number and the bytes of the entries, by their object and by whether they have whole keys.
        let mut groups: BTreeMap<(Vec<u8>, bool), (u64, Vec<u8>)> = BTreeMap::new();
        let mut fields = Vec::new();
        for (key, partial) in &set.partials {
            let id = &key.0.0;
            let has_full_ids = self.validator(&id[..SHORT_ID]) != Some(*key);
            let object = signed::split(&partial.signed, &mut fields);
            let (count, entries) = groups.entry((object, has_full_ids)).or_default();
            *count += 1;
            entries.extend_from_slice(&id[..id_length(has_full_ids)]);
            entries.append(&mut fields);
            entries.extend_from_slice(&partial.signature.0);
        }
        let mut out = Vec::new();
        put_duty(set.duty, &mut out);
        for ((object, has_full_ids), (count, entries)) in groups {
            put_sized(&object, &mut out);
            put_number(2 * count + u64::from(has_full_ids), &mut out);
            out.extend(entries);
        }
        out
    }

    /// Decodes a batch of partial signatures for one duty (a *bundle*) from the peer `from`. An entry for an unknown validator or committee
    /// is refused, and does not affect the others.
    ///
    /// # Errors
    /// The bundle cannot be read, is empty, has too many entries, or is for an unknown duty.
    pub fn bundle(&self, bytes: &[u8], from: PeerIndex) -> Result<DecodedPartials, Reject> {
        let share = self.shares.share_of(from)?;
        let preset = self.spec.preset;
        let reader = &mut Reader::new("bundle", bytes);
        let kind = signed_kind(reader.byte()?.into())?;
        let mut decoded = DecodedPartials::new(Duty::new(Slot(reader.number()?), kind));
        let mut room = MAX_ENTRIES;
        loop {
            let object = reader.sized()?;
            let header = reader.count()?;
            let count = header / 2;
            let has_full_ids = header % 2 == 1;
            if count == 0 {
                return Err(Reject::EmptySet);
            }
            room = room.checked_sub(count).ok_or(Reject::TooManyEntries { limit: MAX_ENTRIES })?;
            let join = signed::object(preset, kind, object)?;
            for _ in 0..count {
                let id = reader.take(id_length(has_full_ids))?;
                let partial =
                    Partial { share, signed: join(reader)?, signature: SignatureBytes(reader.array()?) };
                if let Err(reject) = self.add_entry(id, partial, &mut decoded.set) {
                    decoded.refuse(|| const_hex::encode_prefixed(id), reject);
                }
            }
            if reader.is_empty() {
                return Ok(decoded.compacted());
            }
        }
    }

    fn add_entry(&self, id: &[u8], partial: Partial, set: &mut PartialSet) -> Result<(), Reject> {
        let whole = id.try_into().ok().map(|key| GroupKey(PublicKeyBytes(key)));
        let key = whole.or_else(|| self.validator(id)).ok_or(Reject::UnknownValidator)?;
        signed::check(self.spec.preset, &partial.signed)?;
        if set.partials.contains_key(&key) {
            return Err(Reject::TwiceTheKey);
        }
        set.partials.insert(key, partial);
        Ok(())
    }

    /// The validator whose key begins with these bytes, if there is exactly one.
    fn validator(&self, short_id: &[u8]) -> Option<GroupKey> {
        let first = self.validators.partition_point(|key| key.0.0[..SHORT_ID] < *short_id);
        let mut matching = self.validators[first..].iter().take_while(|key| key.0.0.starts_with(short_id));
        let key = *matching.next()?;
        let is_ambiguous = matching.next().is_some();
        if is_ambiguous { None } else { Some(key) }
    }
}

const fn id_length(is_full: bool) -> usize {
    if is_full { FULL_ID } else { SHORT_ID }
}
