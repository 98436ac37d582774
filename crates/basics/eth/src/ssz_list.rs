//! Splits SSZ lists without decoding their items, so that one invalid item does not affect the others.
//!
//! - Fixed-size items simply follow each other.
//! - A list of variable-size items starts with a four-byte offset for each item, which says where that item starts. The items follow. With
//!   three items, for example, the first offset is 12.

use libssz::DecodeError as SszError;

use crate::DecodeError;

/// Size of an offset in bytes.
const OFFSET: usize = 4;

/// Splits an SSZ list into the bytes of each item. `item_size` is the item type's [`Container::ssz_size`](crate::Container::ssz_size).
///
/// # Errors
/// [`DecodeError::Ssz`]: the bytes cannot be divided into items.
pub fn split_list(item_size: Option<usize>, ssz: &[u8]) -> Result<Vec<&[u8]>, DecodeError> {
    match item_size {
        Some(size) => split_fixed(size, ssz),
        None => split_offsets(ssz),
    }
}

/// Joins encoded items into the SSZ of a list.
pub fn join_list(item_size: Option<usize>, items: &[Vec<u8>]) -> Vec<u8> {
    let mut ssz = Vec::new();
    if item_size.is_none() {
        let mut offset = items.len() * OFFSET;
        for item in items {
            let written = u32::try_from(offset).expect("a list that is sent is below 4 GiB");
            ssz.extend_from_slice(&written.to_le_bytes());
            offset += item.len();
        }
    }
    ssz.extend(items.iter().flatten());
    ssz
}

fn split_fixed(size: usize, ssz: &[u8]) -> Result<Vec<&[u8]>, DecodeError> {
    let items = ssz.chunks_exact(size);
    match items.remainder().len() {
        0 => Ok(items.collect()),
        got => Err(SszError::InvalidByteLength { expected: size, got }.into()),
    }
}

fn split_offsets(ssz: &[u8]) -> Result<Vec<&[u8]>, DecodeError> {
    if ssz.is_empty() {
        return Ok(Vec::new());
    }
    let first = offset_at(ssz, 0)?;
    if first == 0 || !first.is_multiple_of(OFFSET) {
        return Err(SszError::InvalidFirstOffset { expected: OFFSET, got: first }.into());
    }
    let mut items = Vec::with_capacity(first.min(ssz.len()) / OFFSET);
    let mut begin = first;
    for position in (OFFSET..first).step_by(OFFSET) {
        let end = offset_at(ssz, position)?;
        items.push(between(ssz, begin, end)?);
        begin = end;
    }
    items.push(between(ssz, begin, ssz.len())?);
    Ok(items)
}

fn offset_at(ssz: &[u8], position: usize) -> Result<usize, SszError> {
    let bytes = ssz.get(position..).and_then(<[u8]>::first_chunk);
    let bytes = bytes.ok_or(SszError::OffsetOutOfBounds { offset: position, length: ssz.len() })?;
    Ok(u32::from_le_bytes(*bytes) as usize)
}

fn between(ssz: &[u8], begin: usize, end: usize) -> Result<&[u8], SszError> {
    if begin > ssz.len() || end > ssz.len() {
        return Err(SszError::OffsetOutOfBounds { offset: begin.max(end), length: ssz.len() });
    }
    ssz.get(begin..end).ok_or(SszError::OffsetsAreNotMonotonicallyIncreasing)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn joined_items_are_split_again() {
        for items in [vec![], vec![b"one".to_vec()], vec![b"one".to_vec(), b"two".to_vec()]] {
            for size in [Some(3), None] {
                let ssz = join_list(size, &items);
                assert_eq!(split_list(size, &ssz).expect("a list"), items);
            }
        }
        let of_any_size = [b"a".to_vec(), Vec::new(), b"bcd".to_vec()];
        let ssz = join_list(None, &of_any_size);
        assert_eq!(ssz, [12, 0, 0, 0, 13, 0, 0, 0, 13, 0, 0, 0, b'a', b'b', b'c', b'd']);
        assert_eq!(split_list(None, &ssz).expect("a list"), of_any_size);
    }

    #[test]
    fn invalid_lists_are_refused() {
        split_list(Some(3), b"four").expect_err("one byte too many");
        let hostile: [&[u8]; 7] = [
            &[0, 0, 0],
            &[0, 0, 0, 0],
            &[6, 0, 0, 0, 0, 0],
            &[8, 0, 0, 0],
            &[8, 0, 0, 0, 7, 0, 0, 0],
            &[8, 0, 0, 0, 9, 0, 0, 0],
            &[0xfc, 0xff, 0xff, 0xff, 0, 0, 0, 0],
        ];
        for ssz in hostile {
            split_list(None, ssz).expect_err("offsets that lead nowhere");
        }
    }
}
