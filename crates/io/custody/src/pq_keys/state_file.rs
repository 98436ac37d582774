//! `state.json`: a ceremony's record and secrets. The secrets are encrypted if the node's keystores need a passphrase.

use std::io;

use aes_gcm::Aes256Gcm;
use aes_gcm::aead::{Aead as _, KeyInit as _, Payload};
use eth::Root;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use sha2::{Digest as _, Sha256};
use threshold_xmss::Record;
use zeroize::{Zeroize as _, Zeroizing};

use crate::Passphrase;

const FORMAT: u64 = 1;

#[derive(Serialize, Deserialize)]
pub(super) struct StateFile {
    format: u64,
    record: Box<RawValue>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    encryption: Option<Encryption>,
    #[serde(with = "const_hex::serde")]
    secrets: Vec<u8>,
    /// SHA-256 of `record` and `secrets`. Commands read the record without the passphrase.
    checksum: Root,
}

/// AES-256-GCM, under a key from scrypt with n = 2^18. It also authenticates the record.
#[derive(Clone, Copy, Serialize, Deserialize)]
struct Encryption {
    salt: Root,
    #[serde(with = "const_hex::serde")]
    nonce: [u8; 12],
}

/// A passphrase after scrypt, which takes a second.
pub(super) struct FileKey {
    salt: Root,
    cipher: Aes256Gcm,
}

impl FileKey {
    pub(super) fn fresh(passphrase: &Passphrase) -> FileKey {
        FileKey::new(passphrase, Root(random()))
    }

    fn new(passphrase: &Passphrase, salt: Root) -> FileKey {
        FileKey { salt, cipher: Aes256Gcm::new((&*passphrase.stretched(salt.0)).into()) }
    }
}

pub(super) fn random<const N: usize>() -> [u8; N] {
    let mut bytes = [0; N];
    getrandom::fill(&mut bytes).expect("the system has randomness");
    bytes
}

impl Drop for StateFile {
    fn drop(&mut self) {
        self.secrets.zeroize();
    }
}

impl StateFile {
    pub(super) fn seal(record: &Record, secrets: &[u8], key: Option<&FileKey>) -> StateFile {
        let record = serde_json::value::to_raw_value(record).expect("all keys are text");
        let nonce = random();

        let secrets = match key {
            Some(key) => {
                let payload = Payload { msg: secrets, aad: record.get().as_bytes() };
                key.cipher.encrypt((&nonce).into(), payload).expect("the secrets are short")
            }
            None => secrets.to_vec(),
        };
        let encryption = key.map(|key| Encryption { salt: key.salt, nonce });
        StateFile { format: FORMAT, checksum: checksum(&record, &secrets), record, encryption, secrets }
    }

    pub(super) fn parse(bytes: &[u8]) -> io::Result<StateFile> {
        #[derive(Deserialize)]
        struct Versioned {
            format: u64,
        }
        if serde_json::from_slice(bytes).is_ok_and(|Versioned { format }| format > FORMAT) {
            return Err(io::Error::other("it is from a newer release of Phalanx. Install that release"));
        }

        let file = serde_json::from_slice::<StateFile>(bytes).ok();
        file.filter(|file| file.checksum == checksum(&file.record, &file.secrets)).ok_or_else(damaged)
    }

    pub(super) fn to_bytes(&self) -> Zeroizing<Vec<u8>> {
        Zeroizing::new(serde_json::to_vec(self).expect("all keys are text"))
    }

    pub(super) fn record(&self) -> io::Result<Record> {
        serde_json::from_str(self.record.get()).map_err(|_| damaged())
    }

    /// Returns the secrets, and the key that has opened them.
    pub(super) fn open(
        &self,
        passphrase: Option<&Passphrase>,
    ) -> io::Result<(Zeroizing<Vec<u8>>, Option<FileKey>)> {
        let Some(Encryption { salt, nonce }) = self.encryption else {
            return Ok((Zeroizing::new(self.secrets.clone()), None));
        };
        let locked =
            || io::Error::other("it needs the keystores' passphrase. Set --validator-keys-password-file");

        let key = FileKey::new(passphrase.ok_or_else(locked)?, salt);
        let payload = Payload { msg: &self.secrets, aad: self.record.get().as_bytes() };
        let secrets = key.cipher.decrypt((&nonce).into(), payload).map_err(|_| locked())?;
        Ok((Zeroizing::new(secrets), Some(key)))
    }
}

fn checksum(record: &RawValue, secrets: &[u8]) -> Root {
    Root(Sha256::new().chain_update(record.get()).chain_update(secrets).finalize().into())
}

pub(super) fn damaged() -> io::Error {
    io::Error::other(
        "it is damaged. Restore your backup into an empty directory, and copy this file from there",
    )
}
