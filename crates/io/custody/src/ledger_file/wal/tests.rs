//! Logs made by hand, as section 4 of SQLite's file format describes them.

use super::*;

const PAGE_BYTES: usize = 512;

/// A log of frames: each with its page, and whether it ends a transaction.
fn log(is_big_endian: bool, frames: &[(u32, bool)]) -> Vec<u8> {
    let magic = if is_big_endian { MAGIC_BIG_ENDIAN } else { MAGIC_LITTLE_ENDIAN };
    let mut log: Vec<u8> =
        [magic, 3_007_000, PAGE_BYTES as u32, 0, 11, 12].iter().flat_map(|word| word.to_be_bytes()).collect();
    let mut sum = checksum(is_big_endian, (0, 0), &log);
    log.extend([sum.0, sum.1].iter().flat_map(|word| word.to_be_bytes()));
    for (page, ends) in frames {
        let start: Vec<u8> =
            [*page, u32::from(*ends) * 9].iter().flat_map(|word| word.to_be_bytes()).collect();
        let content = [*page as u8; PAGE_BYTES];
        sum = checksum(is_big_endian, checksum(is_big_endian, sum, &start), &content);
        log.extend(start);
        log.extend([11, 12, sum.0, sum.1].iter().flat_map(|word: &u32| word.to_be_bytes()));
        log.extend(content);
    }
    log
}

/// The log with a flipped bit in the page of a frame.
fn damaged(mut log: Vec<u8>, frame: usize) -> Vec<u8> {
    log[HEADER_BYTES + frame * (FRAME_HEADER_BYTES + PAGE_BYTES) + FRAME_HEADER_BYTES + 5] ^= 1;
    log
}

#[test]
fn whole_transactions_are_sound_in_either_byte_order() {
    for is_big_endian in [false, true] {
        let log = log(is_big_endian, &[(2, false), (5, true), (3, true)]);
        assert_eq!(examine(&log), Wal::Sound);
        assert_eq!(examine(&log[..HEADER_BYTES + FRAME_HEADER_BYTES]), Wal::Empty);
        assert_eq!(examine(&log[..HEADER_BYTES + FRAME_HEADER_BYTES + 1]), Wal::Sound, "no whole frame");
    }
    assert_eq!(examine(&[]), Wal::Empty);
}

#[test]
fn a_damaged_header_is_found() {
    for byte in [0, 8, 17, 25] {
        let mut log = log(false, &[(2, true)]);
        log[byte] ^= 1;
        assert_eq!(examine(&log), Wal::HeaderDamaged, "byte {byte}");
    }
}

/// The newest transaction may be incomplete. No permit depended on it.
#[test]
fn damage_in_the_newest_transaction_is_harmless() {
    let log = log(false, &[(2, true), (3, false), (5, false), (7, true)]);
    for frame in 1..4 {
        assert_eq!(examine(&damaged(log.clone(), frame)), Wal::Sound, "frame {frame}");
    }
    assert_eq!(examine(&damaged(log, 0)), Wal::Damaged);
}

/// Pages rise within a transaction, so a lower one belongs to the next, and the damaged transaction had completed.
#[test]
fn damage_before_the_newest_transaction_is_found_without_its_end() {
    let log = log(false, &[(2, true), (5, false), (7, false), (3, false), (4, false)]);
    assert_eq!(examine(&damaged(log, 1)), Wal::Damaged);
}

/// The page number of a damaged frame may be wrong.
#[test]
fn the_page_of_the_damaged_frame_does_not_count() {
    let mut log = log(false, &[(2, true), (3, false), (5, true)]);
    log[HEADER_BYTES + FRAME_HEADER_BYTES + PAGE_BYTES] = 0xff;
    assert_eq!(examine(&log), Wal::Sound);
}
