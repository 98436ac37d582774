//! The headers that Charon's encoding puts before SSZ data to identify its fork (docs/protocol/wire.md 4.7 and 5.2).

use eth::{DecodeError, Fork};

use crate::reject::Reject;

/// The header that precedes an encoded block. On the wire it has the fork, a byte that gives the block's `BlockForm`, such as full or
/// blinded, and the offset at which the block starts.
pub(super) struct BlockHeader {
    pub(super) fork: Fork,
    pub(super) form: BlockForm,
}

/// Whether an encoded block is full or blinded. The discriminants are the wire values.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum BlockForm {
    Full = 0,
    Blinded = 1,
    /// A block from which a cluster node has removed the execution payload and blobs, so that it is quick to send to the peers for
    /// consensus. That node holds on to them in order to publish them. Used only between Phalanx nodes, never with Charon.
    Held = 2,
}

/// The error for an invalid `BlockHeader`, the prefix that Charon's encoding puts before a block. This is unrelated to a beacon block
/// header.
///
/// The prefix says which form of the block follows, such as full or blinded. This error is also used if the message does not allow that
/// form.
pub(super) const BAD_BLOCK_HEADER: Reject = Reject::Malformed("block header");

/// The size, in bytes, of the wire prefix before an encoded block: 8 for the fork, 1 for the `BlockForm` and 4 for the block's offset. The
/// block follows the prefix directly, so that offset always equals this size.
const BLOCK_HEADER: u32 = 13;

impl BlockHeader {
    pub(super) fn encode(&self) -> Vec<u8> {
        let offset = BLOCK_HEADER.to_le_bytes();
        [&self.fork.number().to_le_bytes()[..], &[self.form as u8], &offset].concat()
    }

    /// Decodes the header at the start of `bytes`, and returns it with the remaining bytes.
    pub(super) fn decode(bytes: &[u8]) -> Result<(BlockHeader, &[u8]), Reject> {
        let header = bytes.split_first_chunk::<8>().and_then(|(version, rest)| {
            let (form, rest) = rest.split_first()?;
            let (offset, block) = rest.split_first_chunk::<4>()?;
            Some((u64::from_le_bytes(*version), *form, u32::from_le_bytes(*offset), block))
        });
        let Some((version, form, BLOCK_HEADER, block)) = header else { return Err(BAD_BLOCK_HEADER) };
        let forms = [BlockForm::Full, BlockForm::Blinded, BlockForm::Held];
        let form = forms.into_iter().find(|known| *known as u8 == form).ok_or(BAD_BLOCK_HEADER)?;
        Ok((BlockHeader { fork: fork_of_block(version)?, form }, block))
    }
}

/// The size of the header that precedes an attestation or aggregate, in bytes. It holds the fork and an offset.
const AGGREGATE_HEADER: u32 = 12;

/// Prepends the fork header to an SSZ-encoded attestation or aggregate.
pub(super) fn encode_aggregate(fork: Fork, ssz: &[u8]) -> Vec<u8> {
    [&fork.number().to_le_bytes()[..], &AGGREGATE_HEADER.to_le_bytes(), ssz].concat()
}

/// Checks and strips the 12-byte header (the fork number and an offset) before an aggregate, and returns the SSZ bytes. Signed payload
/// attestations have the same header, and use this function too.
pub(super) fn aggregate(bytes: &[u8]) -> Result<&[u8], Reject> {
    after_header(bytes, fork_of_aggregate)
}

/// Strips the same header, if `check` accepts its fork number.
pub(super) fn after_header(bytes: &[u8], check: fn(u64) -> Result<Fork, Reject>) -> Result<&[u8], Reject> {
    let header = bytes.split_first_chunk::<8>().and_then(|(version, rest)| {
        let (offset, ssz) = rest.split_first_chunk::<4>()?;
        Some((u64::from_le_bytes(*version), u32::from_le_bytes(*offset), ssz))
    });
    match header {
        Some((version, AGGREGATE_HEADER, ssz)) => check(version).map(|_| ssz),
        _ => Err(Reject::Malformed("aggregate header")),
    }
}

/// Converts the fork number in the header of an attestation or aggregate (5 is Electra, 6 is Fulu, and so on) to a `Fork`. Fails if the
/// fork is not supported. Attestations and aggregates are serialised in the same way in all supported forks.
pub(super) fn fork_of_aggregate(number: u64) -> Result<Fork, Reject> {
    Ok(fork(number)?.with_aggregates().map_err(DecodeError::from)?)
}

/// Converts a block's fork number to a `Fork`. If Phalanx cannot sign that fork's blocks yet, the error names the fork.
pub(crate) fn fork_of_block(number: u64) -> Result<Fork, Reject> {
    Ok(fork(number)?.supported().map_err(DecodeError::from)?)
}

fn fork(number: u64) -> Result<Fork, Reject> {
    Ok(Fork::try_from(number)?)
}
