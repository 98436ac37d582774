//! Encodes and decodes the partial signatures that operators make with their new shares during a ceremony (docs/protocol/wire.md 6.6).
//!
//! The encoding is the one used for duties, but its slot field holds no real slot. It is a tag for what was signed: the lock hash, the
//! registrations or the deposits.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use cluster::GroupKey;
use dkg::{Input, SignatureSet, SignedObject};
use duty::DutyKind;
use prost::Message as _;
use qbft::PeerIndex;

use super::Codec;
use super::content::{share_number, sized};
use crate::charon::{group_key, proto, read_set, write_set};
use crate::fields::put_map_entry;
use crate::reject::Reject;

const LOCK_HASH: u64 = 101;
const REGISTRATIONS: u64 = 102;
/// The code that marks a key ceremony's partial signatures as being over deposit messages.
///
/// A ceremony sends partial signatures in the same message type as validator duties do. That type has a `slot` field, in which the ceremony
/// puts a code for what was signed. Code 200 means deposits of the cluster's smallest deposit amount, 201 the next larger amount, and so
/// on.
const DEPOSITS: u64 = 200;

fn slot(object: SignedObject) -> u64 {
    match object {
        SignedObject::LockHash => LOCK_HASH,
        SignedObject::Registrations => REGISTRATIONS,
        SignedObject::Deposits(amount) => DEPOSITS + u64::from(amount),
    }
}

fn signed(duty: &proto::Duty) -> Result<SignedObject, Reject> {
    if duty.r#type != i32::from(DutyKind::Signature.number()) {
        return Err(Reject::DutyType(duty.r#type));
    }
    match duty.slot {
        LOCK_HASH => Ok(SignedObject::LockHash),
        REGISTRATIONS => Ok(SignedObject::Registrations),
        slot => {
            let amount = slot.checked_sub(DEPOSITS).and_then(|amount| u8::try_from(amount).ok());
            amount.map(SignedObject::Deposits).ok_or(Reject::SignedSlot(slot))
        }
    }
}

/// Returns what the partial signatures in an encoded key ceremony message are for: the cluster lock's hash, the builder registrations, or
/// the deposits of one amount.
pub(super) fn object(set: &[u8]) -> Result<SignedObject, Reject> {
    signed(&read_set(set)?.0)
}

impl Codec {
    pub(super) fn write_signatures(&self, set: &SignatureSet) -> Vec<u8> {
        let mut entries = Vec::new();
        let share_index = i32::try_from(share_number(self.me)).expect("shares are few");
        for (key, signature) in &set.signatures {
            let data = format!("\"{}\"", BASE64.encode(signature)).into_bytes();
            let entry = proto::PartialSignature { data, signature: signature.to_vec(), share_index };
            put_map_entry(1, key.to_string().as_bytes(), &entry.encode_to_vec(), &mut entries);
        }
        let r#type = i32::from(DutyKind::Signature.number());
        write_set(&proto::Duty { slot: slot(set.object), r#type }, &entries)
    }

    pub(super) fn read_signatures(&self, from: PeerIndex, bytes: &[u8]) -> Result<Input, Reject> {
        let (duty, entries) = read_set(bytes)?;
        let object = signed(&duty)?;
        let mut signatures = BTreeMap::new();
        for entry in entries {
            let (key, entry) = entry?;
            let key = group_key(key)?;
            let signature = self.read_signature(from, entry)?;
            if signatures.insert(key, signature).is_some() {
                return Err(Reject::TwiceTheKey);
            }
        }
        let signatures: Vec<(GroupKey, [u8; 96])> = signatures.into_iter().collect();
        if signatures.is_empty() {
            return Err(Reject::EmptySet);
        }
        Ok(Input::Signatures { from, set: SignatureSet { object, signatures } })
    }

    fn read_signature(&self, from: PeerIndex, entry: &[u8]) -> Result<[u8; 96], Reject> {
        let entry = proto::PartialSignature::decode(entry)?;
        self.shares.bind_sender(from, i64::from(entry.share_index))?;
        let malformed = || Reject::Malformed("signature");
        let text: String = serde_json::from_slice(&entry.data).map_err(|_| malformed())?;
        sized(&BASE64.decode(text).map_err(|_| malformed())?, "signature")
    }
}
