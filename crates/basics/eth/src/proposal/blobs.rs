//! Counts the blobs in SSZ-encoded block contents without decoding them. SSZ accepts any bytes as a blob, and decoding would allocate
//! megabytes while the proposal is time-critical.

use super::envelope::offsets;

/// The size of a blob: `FIELD_ELEMENTS_PER_BLOB` elements of 32 bytes.
pub(crate) const BLOB_BYTES: usize = 131_072;

/// The maximum number of blobs in a block's SSZ list: the spec's `MAX_BLOB_COMMITMENTS_PER_BLOCK`.
pub(crate) const MAX_BLOBS: usize = 4_096;

/// Splits the SSZ of a container that has `FIELDS` fields of variable size, the last of which is the list of blobs. Returns the SSZ of the
/// same container with an empty list, and the number of blobs.
///
/// If the list is invalid, the SSZ is returned whole, so that decoding it reports the error.
pub(crate) fn split_off_blobs<const FIELDS: usize>(ssz: &[u8]) -> (&[u8], usize) {
    let Ok(offsets) = offsets::<FIELDS>(&mut &ssz[..]) else { return (ssz, 0) };
    let Some((other_fields, blobs)) = ssz.split_at_checked(offsets[FIELDS - 1] as usize) else {
        return (ssz, 0);
    };
    let count = blobs.len() / BLOB_BYTES;
    if blobs.len() % BLOB_BYTES != 0 || count > MAX_BLOBS {
        return (ssz, 0);
    }
    (other_fields, count)
}

#[cfg(test)]
mod tests {
    use crate::containers::minimal::{electra, fulu, gloas};
    use crate::proposal::ProposalContainer;

    use super::*;

    /// Compares with decoding all fields, also for SSZ that is cut short, too long, or has a wrong offset of its blobs.
    fn assert_same_parts<C: ProposalContainer>(contents: &C, fields: usize) {
        let valid = contents.to_ssz();
        assert_eq!(C::parts_of_ssz(&valid).ok(), Some(contents.parts()));
        let mut variants = Vec::new();
        for length in [0, 7, valid.len() - 1, valid.len() + 1, valid.len() + BLOB_BYTES] {
            let mut resized = valid.clone();
            resized.resize(length, 0);
            variants.push(resized);
        }
        let last_offset = 4 * (fields - 1)..4 * fields;
        for offset in [0, valid.len().saturating_sub(BLOB_BYTES), valid.len(), valid.len() + 1] {
            let mut moved = valid.clone();
            moved[last_offset.clone()].copy_from_slice(&(offset as u32).to_le_bytes());
            variants.push(moved);
        }
        for ssz in variants {
            let decoded = C::from_ssz(&ssz).map(|contents| contents.parts());
            assert_eq!(C::parts_of_ssz(&ssz).ok(), decoded.ok(), "{} bytes", ssz.len());
        }
    }

    #[test]
    fn counting_the_blobs_gives_the_same_result_as_decoding_them() {
        for (commitment_count, blob_count) in [(0, 0), (1, 0), (1, 1), (1, 2), (2, 2)] {
            let blobs = electra::Blobs::try_from(vec![Default::default(); blob_count]).expect("they fit");
            let commitments = vec![crate::KzgCommitment::default(); commitment_count];
            let proofs = |per_blob: usize| vec![crate::KzgProof::default(); commitment_count * per_blob];

            let mut of_electra = electra::BlockContents { blobs: blobs.clone(), ..Default::default() };
            of_electra.block.body.blob_kzg_commitments = commitments.clone().try_into().expect("they fit");
            of_electra.kzg_proofs = proofs(1).try_into().expect("they fit");
            assert_eq!(of_electra.parts().blobs_fit, commitment_count == blob_count);
            assert_same_parts(&of_electra, 3);

            let kzg_proofs = proofs(128).try_into().expect("they fit");
            assert_same_parts(
                &fulu::BlockContents { block: of_electra.block, kzg_proofs, blobs: blobs.clone() },
                3,
            );

            let mut of_gloas = gloas::BlockContents { blobs, ..Default::default() };
            let bid = &mut of_gloas.block.body.signed_execution_payload_bid.message;
            bid.blob_kzg_commitments = commitments.into();
            of_gloas.kzg_proofs = proofs(128).try_into().expect("they fit");
            assert_same_parts(&of_gloas, 4);
        }
    }
}
