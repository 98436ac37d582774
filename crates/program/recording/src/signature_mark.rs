//! Replaces each partial signature in a recording with an 8-byte hash, called its *mark*.
//!
//! There are thousands of signatures a minute, and they cannot be compressed. The engine only compares them for equality. Whether they are
//! valid is a separate input.

use duty::Submission;
use eth::SignatureBytes;
use sha2::{Digest, Sha256};

/// The length in bytes of a mark, the truncated hash that replaces a signature in a recording.
pub(super) const MARK: usize = 8;

pub(super) fn mark(signature: &SignatureBytes) -> [u8; MARK] {
    let hash = Sha256::digest(signature.as_bytes());
    *hash.first_chunk().expect("a hash has 32 bytes")
}

/// Builds the placeholder that stands in for a signature when a duty trace is replayed. It consists of `mark`, the real signature's
/// truncated hash, followed by zeros.
pub(super) fn marked(mark: [u8; MARK]) -> SignatureBytes {
    let mut bytes = [0; 96];
    bytes[..MARK].copy_from_slice(&mark);
    SignatureBytes(bytes)
}

/// Replaces the signatures in the local validator client's attestations and sync committee messages with 8-byte hashes (marks). This saves
/// space, because signatures do not compress.
///
/// Selection proofs and RANDAO reveals stay whole. A later aggregate or block may embed one of them, and the two copies must still match in
/// a replay.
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
