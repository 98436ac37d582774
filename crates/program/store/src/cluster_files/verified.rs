//! A marker file records that this node has verified its cluster lock. The verification takes seconds for thousands of validators. While
//! the marker is valid, a starting node skips the verification.
//!
//! The marker is authenticated with the node's private key, and becomes invalid if any byte of the lock file changes. Without a valid
//! marker, the lock is verified again.

use std::fs::File;
use std::io::Read;
use std::path::PathBuf;

use cluster::NodeKey;
use hmac::{Hmac, KeyInit, Mac};
use sha2::{Digest, Sha256};

use crate::{DataDirectory, directory, names};

/// A marker file which records that this node has verified a specific cluster lock, so that later starts can skip the verification.
#[derive(Clone, Debug)]
pub(crate) struct VerifiedMarker {
    path: PathBuf,
    seal: [u8; 32],
}

impl VerifiedMarker {
    /// Computes the marker which records that this node has verified the cluster lock `json`, so that later starts can skip the
    /// verification. Writes nothing to disk. `with_wallets` is true if the verification includes the operators' wallet signatures.
    pub(super) fn new(
        data: &DataDirectory,
        key: &NodeKey,
        json: &[u8],
        with_wallets: bool,
    ) -> VerifiedMarker {
        let mut seal = Hmac::<Sha256>::new_from_slice(key.to_bytes().as_slice()).expect("any key will do");
        seal.update(b"phalanx verified lock");
        seal.update(&Sha256::digest(json));
        seal.update(&[u8::from(with_wallets)]);
        // Also hash the version of the checks and the version of Phalanx. If either changes, the lock is verified again.
        seal.update(&cluster::CHECKS.to_le_bytes());
        seal.update(env!("CARGO_PKG_VERSION").as_bytes());
        VerifiedMarker { path: data.path(names::VERIFIED_LOCK), seal: seal.finalize().into_bytes().into() }
    }

    /// Whether the marker file on disk shows that this node has already verified this cluster lock. The file must begin with the expected
    /// authentication tag, `seal`, in hex.
    pub(super) fn exists(&self) -> bool {
        let mut stored_text = String::new();
        let length = self.text().len() as u64;
        let read = File::open(&self.path).and_then(|file| file.take(length).read_to_string(&mut stored_text));
        read.is_ok() && stored_text == self.text()
    }

    /// Records on disk that the cluster lock has been verified, replacing the record for any earlier lock. A failure is only logged, and
    /// the next start verifies the lock again.
    pub(crate) fn write(&self) {
        if let Err(error) = directory::replace_file(&self.path, self.text().as_bytes(), 0o644) {
            let path = self.path.display();
            tracing::warn!(
                topic = "lock", %path, %error,
                "Failed to cache cluster lock verification, will verify again on the next start"
            );
        }
    }

    fn text(&self) -> String {
        const_hex::encode(self.seal)
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    fn key(number: u8) -> NodeKey {
        NodeKey::from_bytes(&[number; 32]).expect("a key")
    }

    #[test]
    fn a_marker_is_valid_for_one_lock_one_node_and_the_checks_that_were_made() {
        let place = tempfile::tempdir().expect("a directory");
        let data = DataDirectory::at(place.path());
        let marker = VerifiedMarker::new(&data, &key(1), b"lock", true);
        assert!(!marker.exists());
        marker.write();
        assert!(marker.exists());
        assert!(VerifiedMarker::new(&data, &key(1), b"lock", true).exists());
        assert!(!VerifiedMarker::new(&data, &key(1), b"lock", false).exists());
        assert!(!VerifiedMarker::new(&data, &key(1), b"lock ", true).exists());
        assert!(!VerifiedMarker::new(&data, &key(2), b"lock", true).exists());
        VerifiedMarker::new(&data, &key(1), b"other", true).write();
        assert!(!marker.exists(), "there is one marker");
    }

    #[test]
    fn a_damaged_marker_is_invalid() {
        let place = tempfile::tempdir().expect("a directory");
        let marker = VerifiedMarker::new(&DataDirectory::at(place.path()), &key(1), b"lock", true);
        marker.write();
        let whole = fs::read(&marker.path).expect("it is there");
        for length in 0..whole.len() {
            fs::write(&marker.path, &whole[..length]).expect("cut off");
            assert!(!marker.exists(), "{length} bytes");
        }
        for damage in [vec![0xff; 64], vec![b'0'; 64], vec![b'0'; 1 << 20]] {
            fs::write(&marker.path, damage).expect("damaged");
            assert!(!marker.exists());
        }
    }

    #[test]
    fn a_marker_that_cannot_be_written_is_no_error() {
        let place = tempfile::tempdir().expect("a directory");
        let marker =
            VerifiedMarker::new(&DataDirectory::at(&place.path().join("missing")), &key(1), b"lock", true);
        marker.write();
        assert!(!marker.exists());
    }
}
