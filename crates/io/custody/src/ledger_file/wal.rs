//! Checks SQLite's write-ahead log for damage. SQLite itself reads the log only up to the first damage, and silently drops the rest.
//!
//! The log's format is public (sqlite.org/fileformat2.html, section 4). Every commit is synced before the next commit begins, so a crash or
//! power loss can damage only the newest transaction. Damage in any earlier transaction means that durable data was lost.

const HEADER_BYTES: usize = 32;
const FRAME_HEADER_BYTES: usize = 24;
const MAGIC_LITTLE_ENDIAN: u32 = 0x377f_0682;
const MAGIC_BIG_ENDIAN: u32 = 0x377f_0683;

/// The state of a write-ahead log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Wal {
    /// SQLite's write-ahead log is missing, or too short to hold a single frame (one changed database page).
    Empty,
    /// The log has intact commits, possibly followed by one interrupted transaction.
    Sound,
    /// A frame before the last transaction is damaged. SQLite would drop completed commits.
    Damaged,
    /// The header is damaged. SQLite would drop the whole log.
    HeaderDamaged,
}

/// Decides whether the bytes of a `-wal` file are sound. A crash can interrupt only the last transaction, so damage there is harmless.
/// Damage before that transaction means that a commit may be lost.
pub(super) fn examine(log: &[u8]) -> Wal {
    if log.len() <= HEADER_BYTES + FRAME_HEADER_BYTES {
        return Wal::Empty;
    }
    let Some(header) = Header::read(log) else { return Wal::HeaderDamaged };
    let Frames { frames, valid_count, committed_count } = header.frames(log);
    // The *tail* is everything after the last intact commit. If the tail is a single transaction, a crash explains any damage in it.
    let tail = &frames[committed_count..];
    let first_damaged_in_tail = valid_count - committed_count;
    if is_one_transaction(&header, tail, first_damaged_in_tail) { Wal::Sound } else { Wal::Damaged }
}

/// Applies the write-ahead log's complete commits to the database's bytes, as SQLite's checkpoint would. The log must not be
/// [`Wal::Empty`].
pub(super) fn merge(database: &mut Vec<u8>, log: &[u8]) {
    let Some(header) = Header::read(log) else { return };
    let Frames { frames, committed_count, .. } = header.frames(log);
    let committed_frames = &frames[..committed_count];
    let Some(last) = committed_frames.last() else { return };
    // The last commit frame states the database's size in pages. A damaged number could exhaust memory, so cap it at the combined size of
    // the database file and the log.
    let stated_size = (database_pages_of(last) as usize).saturating_mul(header.page_bytes);
    let size_limit = database.len() + log.len();
    database.resize(stated_size.min(size_limit), 0);
    let mut pages: Vec<&mut [u8]> = database.chunks_exact_mut(header.page_bytes).collect();
    for frame in committed_frames {
        // Page numbers start at 1.
        let Some(index) = (page_of(frame) as usize).checked_sub(1) else { continue };
        if let Some(page) = pages.get_mut(index) {
            page.copy_from_slice(&frame[FRAME_HEADER_BYTES..]);
        }
    }
}

/// Whether `tail` could be a single transaction that was interrupted by a crash. In such a transaction, the page numbers ascend, and only
/// the last frame may be a commit frame.
///
/// `tail` is the frames after the last undamaged commit, and `tail[damaged]` is the first damaged one. Frames with other salts are left
/// over from an earlier log, and are skipped.
fn is_one_transaction(header: &Header, tail: &[&[u8]], damaged: usize) -> bool {
    let mut last_page = 0;
    let mut has_seen_commit = false;
    for (index, frame) in tail.iter().enumerate() {
        if !header.has_same_salts(frame) {
            continue;
        }
        // A frame after a commit frame belongs to a second transaction.
        if has_seen_commit {
            return false;
        }
        has_seen_commit = is_commit(frame);
        // Skip the damaged frame: its page number cannot be trusted.
        if index != damaged {
            if page_of(frame) <= last_page {
                return false;
            }
            last_page = page_of(frame);
        }
    }
    true
}

/// SQLite's write-ahead log, split into its frames. Each frame is a header followed by one database page.
struct Frames<'a> {
    frames: Vec<&'a [u8]>,
    /// How many frames from the start are undamaged.
    valid_count: usize,
    /// The number of frames at the start of the log that are undamaged and fully committed.
    committed_count: usize,
}

struct Header {
    page_bytes: usize,
    salts: [u8; 8],
    sum: (u32, u32),
    is_big_endian: bool,
}

impl Header {
    /// Parses the log's header. Returns `None` if the header is damaged.
    fn read(log: &[u8]) -> Option<Header> {
        let is_big_endian = match word(log, 0) {
            MAGIC_BIG_ENDIAN => true,
            MAGIC_LITTLE_ENDIAN => false,
            _ => return None,
        };
        // The header has the page size at byte 8 and the salts at byte 16. The checksum of the first 24 bytes follows.
        let sum = checksum(is_big_endian, (0, 0), &log[..24]);
        let page_bytes = usize::try_from(word(log, 8)).ok()?;
        let stored_sum = (word(log, 24), word(log, 28));
        if sum != stored_sum {
            return None;
        }
        if !(512..=65_536).contains(&page_bytes) {
            return None;
        }
        let salts = log[16..24].try_into().ok()?;
        Some(Header { page_bytes, salts, sum, is_big_endian })
    }

    /// Splits the log into frames, and counts the valid and the committed frames.
    fn frames<'a>(&self, log: &'a [u8]) -> Frames<'a> {
        let frames: Vec<&[u8]> =
            log[HEADER_BYTES..].chunks_exact(FRAME_HEADER_BYTES + self.page_bytes).collect();
        let valid_count = self.valid_frames(&frames);
        let last_commit = frames[..valid_count].iter().rposition(|frame| is_commit(frame));
        let committed_count = last_commit.map_or(0, |index| index + 1);
        Frames { frames, valid_count, committed_count }
    }

    /// Counts the frames from the start, and stops at the first frame that is damaged or does not belong to this log.
    fn valid_frames(&self, frames: &[&[u8]]) -> usize {
        let mut sum = self.sum;
        for (number, frame) in frames.iter().enumerate() {
            match self.checksum_after(sum, frame) {
                Some(next) => sum = next,
                None => return number,
            }
        }
        frames.len()
    }

    /// The running checksum after a frame, if the frame belongs to this log and is undamaged.
    fn checksum_after(&self, previous: (u32, u32), frame: &[u8]) -> Option<(u32, u32)> {
        // The checksum covers the frame's first 8 bytes and its page. The frame stores the checksum at byte 16.
        let after_header = checksum(self.is_big_endian, previous, &frame[..8]);
        let computed = checksum(self.is_big_endian, after_header, &frame[FRAME_HEADER_BYTES..]);
        let stored = (word(frame, 16), word(frame, 20));
        if self.has_same_salts(frame) && computed == stored { Some(computed) } else { None }
    }

    /// Whether the frame's salts, at bytes 8 to 15, equal this log's salts. A frame with other salts is left over from an earlier log.
    fn has_same_salts(&self, frame: &[u8]) -> bool {
        frame[8..16] == self.salts
    }
}

/// Whether the frame ends a transaction. Only a commit frame has a non-zero database size in its second word.
fn is_commit(frame: &[u8]) -> bool {
    database_pages_of(frame) != 0
}

/// Returns the database's size in pages, as a commit frame states it. Returns zero for any other frame.
fn database_pages_of(frame: &[u8]) -> u32 {
    word(frame, 4)
}

fn page_of(frame: &[u8]) -> u32 {
    word(frame, 0)
}

fn checksum(is_big_endian: bool, start: (u32, u32), bytes: &[u8]) -> (u32, u32) {
    let read = |bytes: &[u8]| {
        let bytes = [bytes[0], bytes[1], bytes[2], bytes[3]];
        if is_big_endian { u32::from_be_bytes(bytes) } else { u32::from_le_bytes(bytes) }
    };
    bytes.as_chunks::<8>().0.iter().fold(start, |(s0, s1), pair| {
        let s0 = s0.wrapping_add(read(&pair[..4])).wrapping_add(s1);
        let s1 = s1.wrapping_add(read(&pair[4..])).wrapping_add(s0);
        (s0, s1)
    })
}

fn word(bytes: &[u8], at: usize) -> u32 {
    u32::from_be_bytes([bytes[at], bytes[at + 1], bytes[at + 2], bytes[at + 3]])
}

#[cfg(test)]
mod tests;
