//! Inserts a signature into a proposal's SSZ, or removes it, without decoding the block.
//!
//! The table lists each container's bytes from left to right. `<n>` is a four-byte SSZ offset with the value n.
//!
//! ```text
//!   container                  offsets of the three fields   data
//!   BlindedBeaconBlock                                       block
//!   SignedBlindedBeaconBlock                                 <100> signature block
//!   BlockContents              <12> <P>     <B>              block proofs blobs
//!   SignedBlockContents        <12> <P+100> <B+100>          <100> signature block proofs blobs
//! ```
//!
//! - 12 is where the first field starts, after the three offsets.
//! - P and B are where the KZG proofs and the blobs start in the unsigned `BlockContents`.
//! - 100 is where the block starts within a signed block, after its own offset (4 bytes) and the signature (96 bytes). Signing inserts
//!   these 100 bytes, so the proofs and the blobs move by as much. A leanXMSS signature adds 2,268 bytes instead.

use libssz::DecodeError as SszError;

use crate::{DecodeError, SignatureBytes};

/// The size of an SSZ offset, in bytes.
const OFFSET: usize = 4;
/// The number of bytes that signing adds: 4 for the block's offset, and 96 for the signature.
const SIGNED: u32 = 100;
/// The byte position at which the block starts in an SSZ-encoded `BlockContents` before Gloas. It follows three 4-byte offsets, for the
/// block, the KZG proofs and the blobs.
pub(super) const CONTENTS: u32 = 12;

/// Converts the SSZ of a valid unsigned proposal into the SSZ of the signed one, by inserting `signature`. The inverse of `open`. `blinded`
/// is true if `unsigned` is a block alone, and false if it is a `BlockContents` with proofs and blobs.
pub(super) fn close(blinded: bool, unsigned: &[u8], signature: &[u8]) -> Vec<u8> {
    let added = (OFFSET + signature.len()) as u32;
    let mut signed = Vec::with_capacity(unsigned.len() + added as usize);
    let mut block = unsigned;
    if !blinded {
        let [_, proofs, blobs] = offsets(&mut block).expect("sound block contents begin with three offsets");
        append(&mut signed, [CONTENTS, proofs + added, blobs + added]);
    }
    append(&mut signed, [added]);
    signed.extend_from_slice(signature);
    signed.extend_from_slice(block);
    signed
}

/// Returns the SSZ of a signed container whose message, of variable size, has the SSZ `message`.
pub(crate) fn with_signature(message: &[u8], signature: &[u8]) -> Vec<u8> {
    close(true, message, signature)
}

/// Splits a signed proposal's SSZ into the unsigned SSZ and the signature. Validates only the bytes that it removes, so the caller must
/// decode the rest.
pub(super) fn open(blinded: bool, signed: &[u8]) -> Result<(Vec<u8>, SignatureBytes), DecodeError> {
    let mut unsigned = Vec::with_capacity(signed.len());
    let mut rest = signed;
    if !blinded {
        let [block, proofs, blobs] = offsets(&mut rest)?;
        expect(block, CONTENTS)?;
        append(&mut unsigned, [CONTENTS, without_signature(proofs)?, without_signature(blobs)?]);
    }
    let [block] = offsets(&mut rest)?;
    expect(block, SIGNED)?;
    let (signature, block) = rest.split_first_chunk().ok_or(too_short(SIGNED as usize, signed.len()))?;
    unsigned.extend_from_slice(block);
    Ok((unsigned, SignatureBytes(*signature)))
}

fn without_signature(offset: u32) -> Result<u32, SszError> {
    offset.checked_sub(SIGNED).ok_or(SszError::OffsetsAreNotMonotonicallyIncreasing)
}

fn expect(found: u32, expected: u32) -> Result<(), SszError> {
    if found == expected {
        return Ok(());
    }
    Err(SszError::InvalidFirstOffset { expected: expected as usize, got: found as usize })
}

/// Reads `N` SSZ offsets from the front of `bytes`, and advances past them.
pub(super) fn offsets<const N: usize>(bytes: &mut &[u8]) -> Result<[u32; N], SszError> {
    let mut found = [0; N];
    for offset in &mut found {
        let (first, rest) = bytes.split_first_chunk::<OFFSET>().ok_or(too_short(OFFSET, bytes.len()))?;
        *offset = u32::from_le_bytes(*first);
        *bytes = rest;
    }
    Ok(found)
}

pub(super) fn append<const N: usize>(bytes: &mut Vec<u8>, offsets: [u32; N]) {
    for offset in offsets {
        bytes.extend_from_slice(&offset.to_le_bytes());
    }
}

fn too_short(expected: usize, got: usize) -> SszError {
    SszError::InvalidByteLength { expected, got }
}
