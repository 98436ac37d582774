//! Checks SQLite's write-ahead log for damage, since SQLite uses its valid prefix and silently drops the rest.
//!
//! The log's format is public (sqlite.org/fileformat2.html, section 4). Every commit is synced before the next commit begins, so a crash or
//! power loss can damage only the newest transaction. If the frames from the first damaged frame onwards belong to more than one
//! transaction, durable data has been lost.

const HEADER_BYTES: usize = 32;
const FRAME_HEADER_BYTES: usize = 24;
const MAGIC_LITTLE_ENDIAN: u32 = 0x377f_0682;
const MAGIC_BIG_ENDIAN: u32 = 0x377f_0683;

/// The state of a write-ahead log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Wal {
    /// The log is missing, or too short for a single frame.
    Empty,
    /// The log has intact commits, possibly followed by one interrupted transaction.
    Sound,
    /// Completed commits lie at or after a damaged frame. SQLite would drop them.
    Damaged,
    /// The header is damaged. SQLite would drop the whole log.
    HeaderDamaged,
}

/// Examines the bytes of a `-wal` file.
pub(super) fn examine(log: &[u8]) -> Wal {
    if log.len() <= HEADER_BYTES + FRAME_HEADER_BYTES {
        return Wal::Empty;
    }
    let Some(header) = Header::read(log) else { return Wal::HeaderDamaged };
    let (frames, valid, committed) = header.frames(log);
    if is_one_transaction(&header, &frames[committed..], valid - committed) {
        Wal::Sound
    } else {
        Wal::Damaged
    }
}

/// Applies the log's complete commits to the database's bytes, as SQLite's checkpoint would. The log must not be [`Wal::Empty`].
pub(super) fn merge(database: &mut Vec<u8>, log: &[u8]) {
    let Some(header) = Header::read(log) else { return };
    let (frames, _, committed) = header.frames(log);
    let Some(last) = frames[..committed].last() else { return };
    // The last commit frame states the database's size in pages. Limit that size to the two files' total, so that a damaged number cannot
    // exhaust memory.
    let bytes = (word(last, 4) as usize).saturating_mul(header.page_bytes).min(database.len() + log.len());
    database.resize(bytes, 0);
    let mut pages: Vec<&mut [u8]> = database.chunks_exact_mut(header.page_bytes).collect();
    for frame in &frames[..committed] {
        // Page numbers start at 1.
        let Some(index) = (page_of(frame) as usize).checked_sub(1) else { continue };
        if let Some(page) = pages.get_mut(index) {
            page.copy_from_slice(&frame[FRAME_HEADER_BYTES..]);
        }
    }
}

/// Whether `tail`, the frames after the last complete commit, can be a single interrupted transaction.
///
/// Within one transaction, the page numbers ascend, and only the last frame is a commit frame. `damaged` is the index of the first damaged
/// frame. Frames with other salts are left over from an earlier log, and are skipped.
fn is_one_transaction(header: &Header, tail: &[&[u8]], damaged: usize) -> bool {
    let mut last_page = 0;
    let mut is_complete = false;
    for (number, frame) in tail.iter().enumerate().filter(|(_, frame)| header.owns(frame)) {
        if is_complete {
            return false;
        }
        is_complete = is_commit(frame);
        // The page number of the damaged frame cannot be trusted.
        if number != damaged {
            if page_of(frame) <= last_page {
                return false;
            }
            last_page = page_of(frame);
        }
    }
    true
}

struct Header {
    page_bytes: usize,
    salts: [u8; 8],
    sum: (u32, u32),
    is_big_endian: bool,
}

impl Header {
    fn read(log: &[u8]) -> Option<Header> {
        let is_big_endian = match word(log, 0) {
            MAGIC_BIG_ENDIAN => true,
            MAGIC_LITTLE_ENDIAN => false,
            _ => return None,
        };
        let sum = checksum(is_big_endian, (0, 0), &log[..24]);
        let page_bytes = usize::try_from(word(log, 8)).ok()?;
        let is_sound = sum == (word(log, 24), word(log, 28)) && (512..=65_536).contains(&page_bytes);
        let salts = log[16..24].try_into().ok()?;
        if !is_sound {
            return None;
        }
        Some(Header { page_bytes, salts, sum, is_big_endian })
    }

    /// Splits the log into frames. Returns the frames, the number of leading valid frames, and the number of frames in complete commits.
    fn frames<'a>(&self, log: &'a [u8]) -> (Vec<&'a [u8]>, usize, usize) {
        let frames: Vec<&[u8]> =
            log[HEADER_BYTES..].chunks_exact(FRAME_HEADER_BYTES + self.page_bytes).collect();
        let valid = self.valid_frames(&frames);
        let committed = frames[..valid].iter().rposition(|frame| is_commit(frame)).map_or(0, |last| last + 1);
        (frames, valid, committed)
    }

    /// How many frames from the start belong to this log and are undamaged.
    fn valid_frames(&self, frames: &[&[u8]]) -> usize {
        let mut sum = self.sum;
        for (number, frame) in frames.iter().enumerate() {
            match self.sum_after(sum, frame) {
                Some(next) => sum = next,
                None => return number,
            }
        }
        frames.len()
    }

    /// The running checksum after a frame, if the frame belongs to this log and is undamaged.
    fn sum_after(&self, sum: (u32, u32), frame: &[u8]) -> Option<(u32, u32)> {
        let sum = checksum(self.is_big_endian, sum, &frame[..8]);
        let sum = checksum(self.is_big_endian, sum, &frame[FRAME_HEADER_BYTES..]);
        let is_sound = self.owns(frame) && sum == (word(frame, 16), word(frame, 20));
        if is_sound { Some(sum) } else { None }
    }

    fn owns(&self, frame: &[u8]) -> bool {
        frame[8..16] == self.salts
    }
}

/// Whether the frame ends a transaction. Only a commit frame has a non-zero database size in its second word.
fn is_commit(frame: &[u8]) -> bool {
    word(frame, 4) != 0
}

fn page_of(frame: &[u8]) -> u32 {
    word(frame, 0)
}

fn checksum(is_big_endian: bool, start: (u32, u32), bytes: &[u8]) -> (u32, u32) {
    let read = |bytes: &[u8]| {
        let bytes = [bytes[0], bytes[1], bytes[2], bytes[3]];
        if is_big_endian { u32::from_be_bytes(bytes) } else { u32::from_le_bytes(bytes) }
    };
    bytes.chunks_exact(8).fold(start, |(s0, s1), pair| {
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
