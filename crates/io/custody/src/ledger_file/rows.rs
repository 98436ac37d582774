//! Reads the validators and their signing histories from the slashing protection database, and verifies these rows against the checksum
//! stored in the file.

use std::collections::BTreeMap;

use cluster::GroupKey;
use eth::{Epoch, PublicKeyBytes, Root, Slot};
use slashing::{Contents, Floor, Record, Signable};

use super::SqliteStore;
use super::digest::{Digest, Row};
use super::handover;
use super::schema::{floor_from_columns, floor_to_columns, from_sql_number, root_of};
use crate::Error;

/// A row of the slashing protection database's `validators` table: the row ID, and the validator's lower bound for signing (`floor`).
#[derive(Clone, Copy, Debug)]
pub(super) struct Validator {
    pub(super) id: i64,
    pub(super) floor: Floor,
}

impl Validator {
    /// Returns this validator's row in the form that is hashed into the slashing DB's checksum. The row holds the validator's ID, its
    /// public key, and the epochs and slot below which it may not sign.
    pub(super) fn row<'a>(&self, key: &'a GroupKey) -> Row<'a> {
        // `set_floor` has already refused numbers that do not fit into a column. So this conversion cannot fail.
        let floors = floor_to_columns(&self.floor).unwrap_or_default();
        Row::Validator { id: self.id, group_key: key.0.as_bytes(), floors }
    }
}

impl SqliteStore {
    /// Reads all rows of the database, and fails if they do not match the checksum that is stored in the file.
    pub(super) fn read_all(&mut self) -> Result<Contents, Error> {
        let (contents, validators, digest) =
            self.read_rows().map_err(|error| super::open::ledger_error(&self.path, error))?;
        if digest != self.digest {
            return Err(self.corrupt("its records do not match its checksum".to_owned()));
        }
        self.validators = validators;
        self.handover = contents.handover;
        Ok(contents)
    }

    fn corrupt(&self, what: String) -> Error {
        Error::LedgerCorrupt { path: self.path.clone(), what }
    }

    fn read_rows(&self) -> rusqlite::Result<(Contents, BTreeMap<GroupKey, Validator>, Digest)> {
        let mut digest = Digest::default();
        digest.toggle(Row::Header {
            genesis_validators_root: self.genesis_validators_root.as_bytes(),
            lock_hash: self.lock_hash.as_bytes(),
        });
        let validators = self.read_validators(&mut digest)?;
        let key_of: BTreeMap<i64, GroupKey> =
            validators.iter().map(|(key, validator)| (validator.id, *key)).collect();
        let mut records = self.read_attestations(&mut digest, &key_of)?;
        records.extend(self.read_blocks(&mut digest, &key_of)?);
        let floors = validators.iter().map(|(key, validator)| (*key, validator.floor)).collect();
        let handover = handover::read(&self.connection, &mut digest)?;
        let genesis_validators_root = self.genesis_validators_root;
        Ok((Contents { genesis_validators_root, validators: floors, records, handover }, validators, digest))
    }

    /// Reads each validator with its *floor*, the lower bound below which nothing is signed. Adds each row to `digest`.
    fn read_validators(&self, digest: &mut Digest) -> rusqlite::Result<BTreeMap<GroupKey, Validator>> {
        let query = "SELECT id, group_key, floor_source, floor_target, floor_slot FROM validators";
        let mut message = self.connection.prepare(query)?;
        let mut rows = message.query([])?;
        let mut validators = BTreeMap::new();
        while let Some(row) = rows.next()? {
            let key = GroupKey(PublicKeyBytes(row.get(1)?));
            let floors = [row.get(2)?, row.get(3)?, row.get(4)?];
            let validator = Validator { id: row.get(0)?, floor: floor_from_columns(floors) };
            digest.toggle(Row::Validator { id: validator.id, group_key: key.0.as_bytes(), floors });
            validators.insert(key, validator);
        }
        Ok(validators)
    }

    fn read_attestations(
        &self,
        digest: &mut Digest,
        key_of: &BTreeMap<i64, GroupKey>,
    ) -> rusqlite::Result<Vec<(GroupKey, Record)>> {
        let query =
            "SELECT id, validator, source_epoch, target_epoch, signing_root FROM attestations ORDER BY id";
        let mut message = self.connection.prepare(query)?;
        let mut rows = message.query([])?;
        let mut records = vec![];
        while let Some(row) = rows.next()? {
            let id = row.get(0)?;
            let validator = row.get(1)?;
            let source = row.get(2)?;
            let target = row.get(3)?;
            let root = root_of(row, 4)?;
            let signing_root = root.as_ref().map(Root::as_bytes);
            digest.toggle(Row::Attestation { id, validator, source, target, signing_root });
            let what = Signable::Attestation {
                source: Epoch(from_sql_number(source)),
                target: Epoch(from_sql_number(target)),
            };
            records.push((owner_of(key_of, validator)?, Record { what, signing_root: root }));
        }
        Ok(records)
    }

    fn read_blocks(
        &self,
        digest: &mut Digest,
        key_of: &BTreeMap<i64, GroupKey>,
    ) -> rusqlite::Result<Vec<(GroupKey, Record)>> {
        let query = "SELECT id, validator, slot, signing_root FROM blocks ORDER BY id";
        let mut message = self.connection.prepare(query)?;
        let mut rows = message.query([])?;
        let mut records = vec![];
        while let Some(row) = rows.next()? {
            let id = row.get(0)?;
            let validator = row.get(1)?;
            let slot = row.get(2)?;
            let root = root_of(row, 3)?;
            digest.toggle(Row::Block {
                id,
                validator,
                slot,
                signing_root: root.as_ref().map(Root::as_bytes),
            });
            let what = Signable::Block { slot: Slot(from_sql_number(slot)) };
            records.push((owner_of(key_of, validator)?, Record { what, signing_root: root }));
        }
        Ok(records)
    }
}

fn owner_of(key_of: &BTreeMap<i64, GroupKey>, validator: i64) -> rusqlite::Result<GroupKey> {
    key_of.get(&validator).copied().ok_or(rusqlite::Error::QueryReturnedNoRows)
}
