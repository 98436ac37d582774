//! Replaces each partial signature with an 8-byte hash, called its *mark*, in the files recorded for `phalanx replay`.
//!
//! There are thousands of signatures a minute, and they cannot be compressed. A hash is enough, because the replayed duty logic only
//! compares signatures for equality. The results of verifying them are recorded separately.

use duty::Submission;
use eth::SignatureBytes;
use sha2::{Digest, Sha256};

/// The length in bytes of a mark, the truncated hash that replaces a signature in a recording.
pub(super) const MARK: usize = 8;

pub(super) fn mark(signature: &SignatureBytes) -> [u8; MARK] {
    let hash = Sha256::digest(signature.as_bytes());
    *hash.first_chunk().expect("a hash has 32 bytes")
}

/// Builds the placeholder that `phalanx replay` uses for a signature. Only `mark`, an 8-byte hash of the real signature, was recorded, so
/// it is padded with zeros.
pub(super) fn marked(mark: [u8; MARK]) -> SignatureBytes {
    let mut bytes = [0; 96];
    bytes[..MARK].copy_from_slice(&mark);
    SignatureBytes(bytes)
}

/// Replaces the signatures in the local validator client's attestations and sync committee messages with 8-byte hashes. This saves space in
/// the files recorded for `phalanx replay`, because signatures do not compress.
///
/// Selection proofs and RANDAO reveals stay whole. Such a signature can appear again inside an aggregate or block, where it is recorded in
/// full, and the two copies must still be equal during replay.
pub(super) fn mark_own(submission: &mut Submission) {
    match submission {
        Submission::Attestations(items) => {
            items.iter_mut().for_each(|item| item.signature = marked(mark(&item.signature)));
        }
        Submission::SyncMessages(items) => {
            items.iter_mut().for_each(|item| item.signature = marked(mark(&item.signature)));
        }
        _ => {}
    }
}
