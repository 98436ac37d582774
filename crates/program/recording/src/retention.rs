//! Decides which recordings to keep, and remembers when the node was down.
//!
//! Both use empty marker files beside the recordings, whose names hold Unix seconds: `missed-TIME` for a missed block, and `down-FROM-UNTIL`
//! for a time without a running recorder. A recording is named after its start, in nanoseconds since genesis.

use std::fs::{self, File};
use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::time::UNIX_EPOCH;

use duty::Time;

/// The number of latest recordings to keep, including the one being written.
const LATEST_FILES: usize = 2;

/// How long a marker lasts, in seconds.
const MARKER_S: u64 = 7 * 86_400;

/// The maximum number of markers of each kind. A node that keeps crashing makes one at each start.
const MOST_MARKERS: usize = 1_000;

/// The maximum total size of the older recordings that are kept for missed blocks.
const KEPT_BYTES: u64 = 256 << 20;

/// How many seconds before and after the start of its slot belong to a block proposal.
const AROUND_S: u64 = 24;

/// How long after a start the node may take to learn that it has missed a block while it was down.
const LEARNING_S: u64 = 3_600;

const MISSED: &str = "missed-";
const DOWN: &str = "down-";

/// Keeps the recordings around the block that was missed at `time`, in Unix seconds. Does nothing if the node has never recorded.
///
/// # Errors
/// The marker cannot be written.
pub fn keep_missed_block(directory: &Path, time: u64) -> io::Result<()> {
    let marker = directory.join(format!("{MISSED}{time}"));
    if directory.is_dir() && !marker.exists() {
        File::create(marker)?;
    }
    Ok(())
}

/// Returns the times of the last week in which the node was not recording, in Unix seconds.
pub fn downtimes(directory: &Path) -> Vec<Range<u64>> {
    markers(directory, DOWN).into_iter().map(|(time, _)| time).collect()
}

/// Returns when a recording begins, unless it has been renamed.
pub fn start_of(file: &Path) -> Option<Time> {
    let (digits, _) = file.file_name()?.to_str()?.split_once('.')?;
    digits.parse().ok().map(Time)
}

/// Returns the recordings in a directory, oldest first.
pub(super) fn recordings(directory: &Path) -> io::Result<Vec<PathBuf>> {
    let entries = fs::read_dir(directory)?.filter_map(|entry| Some(entry.ok()?.path()));
    // Format 2 had no `.zst`.
    let is_one = |path: &PathBuf| path.extension().is_some_and(|end| end == "jsonl" || end == "zst");
    let mut files: Vec<_> = entries.filter(is_one).collect();
    files.sort();
    Ok(files)
}

/// Notes the time since the last write of an earlier run. Call this before the first recording of a run begins.
pub(super) fn note_start(directory: &Path, now: u64) -> io::Result<()> {
    let Some(last) = recordings(directory)?.pop() else { return Ok(()) };
    let written = last.metadata()?.modified()?.duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();

    if written < now {
        File::create(directory.join(format!("{DOWN}{written}-{now}")))?;
    }
    Ok(())
}

/// Deletes expired markers, and all recordings but the latest and those around a missed block.
pub(super) fn drop_old(directory: &Path, genesis_time: u64, now: u64) -> io::Result<()> {
    drop_expired(directory, DOWN, now)?;
    let mut missed = drop_expired(directory, MISSED, now)?;
    let recent = downtimes(directory).into_iter().filter(|down| now.saturating_sub(down.end) < LEARNING_S);
    missed.extend(recent.map(|down| down.start));

    let files = recordings(directory)?;
    let start = |file: &PathBuf| {
        genesis_time.saturating_add_signed(start_of(file).map_or(0, |time| time.0 / 1_000_000_000))
    };
    let mut room = KEPT_BYTES;
    for file in files.iter().rev().skip(LATEST_FILES) {
        let metadata = file.metadata()?;
        let end = metadata.modified()?.duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();

        // A recording that ends just before a missed block shows why the node went down.
        let span = start(file).saturating_sub(AROUND_S)..=end.saturating_add(AROUND_S);
        if missed.iter().any(|time| span.contains(time)) && metadata.len() <= room {
            room -= metadata.len();
        } else {
            fs::remove_file(file)?;
        }
    }
    Ok(())
}

/// Deletes the expired markers of one kind, and returns the times of the others.
fn drop_expired(directory: &Path, prefix: &str, now: u64) -> io::Result<Vec<u64>> {
    let mut kept = Vec::new();
    for (time, path) in markers(directory, prefix) {
        if now.saturating_sub(time.end) > MARKER_S || kept.len() == MOST_MARKERS {
            fs::remove_file(path)?;
        } else {
            kept.push(time.start);
        }
    }
    Ok(kept)
}

/// Returns the markers of one kind, newest first.
fn markers(directory: &Path, prefix: &str) -> Vec<(Range<u64>, PathBuf)> {
    let marker = |entry: fs::DirEntry| {
        let name = entry.file_name().into_string().ok()?;
        let times = name.strip_prefix(prefix)?;
        let (from, until) = times.split_once('-').unwrap_or((times, times));
        Some((from.parse().ok()?..until.parse().ok()?, entry.path()))
    };

    let mut all: Vec<(Range<u64>, _)> =
        fs::read_dir(directory).into_iter().flatten().flatten().filter_map(marker).collect();
    all.sort_by_key(|(time, _)| std::cmp::Reverse(time.end));
    all
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    const GENESIS: u64 = 1_000_000;
    const HOUR: u64 = 3_600;

    /// Makes one sparse recording for each of these hours since genesis.
    fn record(directory: &Path, hours: Range<u64>, bytes: u64) {
        for hour in hours {
            let name = format!("{:020}.jsonl.zst", hour * HOUR * 1_000_000_000);
            let file = File::create(directory.join(name)).expect("created");
            file.set_len(bytes).expect("sized");
            file.set_modified(UNIX_EPOCH + Duration::from_secs(GENESIS + (hour + 1) * HOUR)).expect("dated");
        }
    }

    fn hours_kept(directory: &Path, now: u64) -> Vec<u64> {
        drop_old(directory, GENESIS, now).expect("cleaned");
        let hour = |file: &PathBuf| start_of(file).expect("named").0 as u64 / 1_000_000_000 / HOUR;
        recordings(directory).expect("listed").iter().map(hour).collect()
    }

    #[test]
    fn the_recordings_around_a_missed_block_are_kept_for_a_week() {
        let place = tempfile::tempdir().expect("a directory");
        record(place.path(), 0..9, 1);
        for time in [GENESIS + HOUR + 100, GENESIS + 4 * HOUR] {
            keep_missed_block(place.path(), time).expect("marked");
        }
        assert!(place.path().join("missed-1003700").exists());

        assert_eq!(hours_kept(place.path(), GENESIS + 9 * HOUR), [1, 3, 4, 7, 8]);
        assert_eq!(hours_kept(place.path(), GENESIS + 2 * HOUR + MARKER_S), [3, 4, 7, 8]);
        assert_eq!(hours_kept(place.path(), GENESIS + 5 * HOUR + MARKER_S), [7, 8]);
        assert_eq!(fs::read_dir(place.path()).expect("listed").count(), 2);
    }

    #[test]
    fn the_newest_missed_blocks_get_the_room() {
        let place = tempfile::tempdir().expect("a directory");
        record(place.path(), 0..9, KEPT_BYTES / 4);
        for hour in 0..9 {
            keep_missed_block(place.path(), GENESIS + hour * HOUR + 100).expect("marked");
        }

        assert_eq!(hours_kept(place.path(), GENESIS + 9 * HOUR), [3, 4, 5, 6, 7, 8]);
    }

    #[test]
    fn the_recording_before_a_crash_outlasts_further_starts_for_an_hour() {
        let place = tempfile::tempdir().expect("a directory");
        record(place.path(), 0..1, 1);
        note_start(place.path(), GENESIS + 3 * HOUR).expect("noted");
        record(place.path(), 3..5, 1);

        assert_eq!(hours_kept(place.path(), GENESIS + 4 * HOUR - 1), [0, 3, 4]);
        assert_eq!(hours_kept(place.path(), GENESIS + 4 * HOUR), [3, 4]);
    }

    #[test]
    fn a_start_notes_the_time_since_the_last_write() {
        let place = tempfile::tempdir().expect("a directory");
        note_start(place.path(), GENESIS).expect("nothing to note");
        record(place.path(), 0..1, 1);
        note_start(place.path(), GENESIS + 3 * HOUR).expect("noted");

        assert!(place.path().join("down-1003600-1010800").exists());
        assert_eq!(downtimes(place.path()), Vec::from_iter(Some(GENESIS + HOUR..GENESIS + 3 * HOUR)));
    }
}
