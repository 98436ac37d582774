//! A checksum of the slashing protection database: the XOR of the hashes of all rows. Adding or removing one row updates the checksum in
//! constant time.

use sha2::{Digest as _, Sha256};

/// The XOR of the hashes of a set of rows. Adding and removing a row are the same operation.
///
/// The digest detects accidental damage only. An attacker who can write the file can also write the digest.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Digest(pub(super) [u8; 32]);

/// The values that one database row contributes to the ledger's checksum. The checksum is the XOR of all rows' hashes, so two equal rows
/// would cancel out. Unique ids ensure that no two rows are equal.
#[derive(Clone, Copy)]
pub(super) enum Row<'a> {
    Header { genesis_validators_root: &'a [u8; 32], lock_hash: &'a [u8; 32] },
    Validator { id: i64, group_key: &'a [u8; 48], floors: [Option<i64>; 3] },
    Attestation { id: i64, validator: i64, source: i64, target: i64, signing_root: Option<&'a [u8; 32]> },
    Block { id: i64, validator: i64, slot: i64, signing_root: Option<&'a [u8; 32]> },
    Handover { last_epoch: i64, slots_per_epoch: i64 },
}

impl Digest {
    /// XORs a database row's hash into this checksum of all rows. That adds the row, or removes it if the checksum already includes it.
    pub(super) fn toggle(&mut self, row: Row<'_>) {
        for (byte, other) in self.0.iter_mut().zip(row.hash()) {
            *byte ^= other;
        }
    }
}

impl Row<'_> {
    fn hash(&self) -> [u8; 32] {
        let mut hasher = Sha256::new();
        match *self {
            Row::Header { genesis_validators_root, lock_hash } => {
                hasher.update([0]);
                hasher.update(genesis_validators_root);
                hasher.update(lock_hash);
            }
            Row::Validator { id, group_key, floors } => {
                hasher.update([1]);
                hasher.update(id.to_be_bytes());
                hasher.update(group_key);
                floors.iter().for_each(|floor| hash_optional_number(&mut hasher, *floor));
            }
            Row::Attestation { id, validator, source, target, signing_root } => {
                hasher.update([2]);
                [id, validator, source, target].iter().for_each(|part| hasher.update(part.to_be_bytes()));
                hash_optional_root(&mut hasher, signing_root);
            }
            Row::Block { id, validator, slot, signing_root } => {
                hasher.update([3]);
                [id, validator, slot].iter().for_each(|part| hasher.update(part.to_be_bytes()));
                hash_optional_root(&mut hasher, signing_root);
            }
            Row::Handover { last_epoch, slots_per_epoch } => {
                hasher.update([4]);
                [last_epoch, slots_per_epoch].iter().for_each(|part| hasher.update(part.to_be_bytes()));
            }
        }
        hasher.finalize().into()
    }
}

fn hash_optional_number(hasher: &mut Sha256, value: Option<i64>) {
    hasher.update([u8::from(value.is_some())]);
    hasher.update(value.unwrap_or_default().to_be_bytes());
}

fn hash_optional_root(hasher: &mut Sha256, value: Option<&[u8; 32]>) {
    hasher.update([u8::from(value.is_some())]);
    hasher.update(value.unwrap_or(&[0; 32]));
}
