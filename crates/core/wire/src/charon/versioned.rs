//! Headers that name the fork of the data behind them (docs/protocol/wire.md 4.7 and 5.2).

use eth::{DecodeError, Fork};

use crate::reject::Reject;

/// The header of a block: fork, form, and the offset of the block behind it.
pub(super) struct BlockHeader {
    pub(super) fork: Fork,
    pub(super) form: BlockForm,
}

/// The forms of a block, with their numbers on the wire.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum BlockForm {
    Full = 0,
    Blinded = 1,
    /// Blinded by the node that holds its payload. Only the fast protocol has this form.
    Held = 2,
}

/// Why a header is refused, also one whose form has no place in the message.
pub(super) const BAD_BLOCK_HEADER: Reject = Reject::Malformed("block header");

/// Bytes of a block's header. The header's last four bytes repeat this number as an offset.
const BLOCK_HEADER: u32 = 13;

impl BlockHeader {
    pub(super) fn encode(&self) -> Vec<u8> {
        let offset = BLOCK_HEADER.to_le_bytes();
        [&self.fork.number().to_le_bytes()[..], &[self.form as u8], &offset].concat()
    }

    /// The header, and what follows it.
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

/// Bytes of the header of an attestation or aggregate: fork and offset.
const AGGREGATE_HEADER: u32 = 12;

/// An attestation or aggregate of that fork, behind its header.
pub(super) fn encode_aggregate(fork: Fork, ssz: &[u8]) -> Vec<u8> {
    [&fork.number().to_le_bytes()[..], &AGGREGATE_HEADER.to_le_bytes(), ssz].concat()
}

/// The SSZ of an attestation or aggregate, behind its header.
pub(super) fn aggregate(bytes: &[u8]) -> Result<&[u8], Reject> {
    let header = bytes.split_first_chunk::<8>().and_then(|(version, rest)| {
        let (offset, ssz) = rest.split_first_chunk::<4>()?;
        Some((u64::from_le_bytes(*version), u32::from_le_bytes(*offset), ssz))
    });
    match header {
        Some((version, AGGREGATE_HEADER, ssz)) => fork_of_aggregate(version).map(|_| ssz),
        _ => Err(Reject::Malformed("aggregate header")),
    }
}

/// The fork of an attestation or aggregate. All supported forks encode these in the same way.
pub(super) fn fork_of_aggregate(number: u64) -> Result<Fork, Reject> {
    Ok(fork(number)?.with_aggregates().map_err(DecodeError::from)?)
}

/// The fork of a block. Blocks that the program cannot sign yet are refused by name.
pub(crate) fn fork_of_block(number: u64) -> Result<Fork, Reject> {
    Ok(fork(number)?.supported().map_err(DecodeError::from)?)
}

/// The fork of that number.
fn fork(number: u64) -> Result<Fork, Reject> {
    Ok(Fork::try_from(number)?)
}
