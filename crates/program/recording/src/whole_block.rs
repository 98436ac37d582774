//! Records the full version of a blinded block, but omits its blobs and blob proofs.
//!
//! The engine never reads blobs or blob proofs, and compressing megabytes would use up a CPU just as the block is being signed and
//! published. The omitted parts come last in the block's SSZ, so a replay fills them in with zeros.

use eth::{Fork, Proposal};

/// The maximum size in bytes of a block's blobs and blob proofs. A duty trace records only their length, and replaying it substitutes that
/// many zero bytes. No real block exceeds the limit, because the node rejects larger block responses from beacon nodes.
const MOST_BLOB_BYTES: usize = 128 << 20;

/// Cuts the blob proofs and blobs, which come last, off a full block's SSZ encoding, because they are too large for the duty trace. Returns
/// the remaining SSZ and the number of bytes that were cut off.
pub(super) fn cut(block: &Proposal) -> (&[u8], usize) {
    let ssz = block.to_ssz();
    if block.blinded() {
        return (ssz, 0);
    }
    // The SSZ begins with the offsets of the block, from Gloas on of the payload envelope, and of the proofs.
    let position = if block.fork() < Fork::Gloas { 1 } else { 2 };
    let proofs = ssz.as_chunks().0.get(position).map(|offset| u32::from_le_bytes(*offset) as usize);
    let (kept, left_out) = proofs.and_then(|proofs| ssz.split_at_checked(proofs)).unwrap_or((ssz, &[]));
    (kept, left_out.len())
}

/// Rebuilds a recorded full block for `phalanx replay`. `ssz` is its encoding after [`cut`] removed the blob proofs and blobs. A replay
/// never reads those, so `blob_bytes` zero bytes take their place. `blinded`, the same block in blinded form, supplies the fork and preset.
pub(super) fn restore(blinded: &Proposal, mut ssz: Vec<u8>, blob_bytes: usize) -> Result<Proposal, String> {
    if blob_bytes > MOST_BLOB_BYTES {
        return Err(format!("it has a block with {blob_bytes} bytes of blobs"));
    }
    ssz.resize(ssz.len() + blob_bytes, 0);
    // From Izar on, a builder's block has a whole form too: the one with the attestations.
    let is_builders = blinded.builder_bid().is_some();
    Proposal::from_ssz(blinded.preset(), blinded.fork(), is_builders, &ssz).map_err(|error| error.to_string())
}

#[cfg(test)]
mod tests {
    use eth::containers::minimal::fulu;

    use super::*;

    #[test]
    fn a_restored_block_differs_only_in_its_blobs() {
        let mut contents = fulu::BlockContents::default();
        contents.block.body.blob_kzg_commitments = vec![Default::default()].try_into().expect("one fits");
        contents.kzg_proofs = vec![eth::KzgProof([7; 48]); 128].try_into().expect("they fit");
        contents.blobs = vec![Default::default()].try_into().expect("one fits");
        let whole = Proposal::new(Fork::Fulu, &contents).expect("a block of Fulu");
        let blinded = whole.blind().expect("its blobs fit");
        let (kept, blob_bytes) = cut(&whole);
        assert_eq!(blob_bytes, 128 * 48 + (128 << 10));
        let restored = restore(&blinded, kept.to_vec(), blob_bytes).expect("it decodes");
        assert!(blinded.is_blinded_form_of(&restored) && restored != whole);
        assert!(restore(&blinded, kept.to_vec(), usize::MAX).is_err());
    }
}
