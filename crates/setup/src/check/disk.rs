//! The disk of the slashing ledger: free space, and how long it takes to keep something for good.

use std::fs::File;
use std::io::Write as _;
use std::path::Path;
use std::time::{Duration, Instant};

use diagnosis::risk::{LITTLE_SPACE, TOO_LITTLE_SPACE};
use store::disk::free_space;

use super::{Finding, Verdict};

/// Writes that are measured.
const WRITES: usize = 20;

/// Examines the disk of this file.
pub(super) fn check(ledger: &Path) -> Vec<Finding> {
    let directory = match ledger.parent() {
        Some(parent) if !parent.as_os_str().is_empty() => parent,
        _ => Path::new("."),
    };
    vec![space(directory), sync_time(directory)]
}

/// Examines the disk on which the directories of this file would be made.
pub(super) fn check_nearest(ledger: &Path) -> Vec<Finding> {
    let is_missing = |path: &&Path| !path.as_os_str().is_empty() && !path.exists();
    check(ledger.ancestors().take_while(is_missing).last().unwrap_or(ledger))
}

fn space(directory: &Path) -> Finding {
    match free_space(directory) {
        Err(error) => Finding::new(
            "disk space",
            Verdict::Wrong,
            format!("{}: {error}. Check the path, and that its disk is mounted", directory.display()),
        ),
        Ok(free) => {
            let verdict = match free {
                free if free < TOO_LITTLE_SPACE => Verdict::Wrong,
                free if free < LITTLE_SPACE => Verdict::Poor,
                _ => Verdict::Good,
            };
            let remedy = if verdict == Verdict::Good { "" } else { ": make room" };
            Finding::new("disk space", verdict, format!("{:.1} GB free{remedy}", free as f64 / 1e9))
        }
    }
}

/// Each duty waits for one such write.
fn sync_time(directory: &Path) -> Finding {
    let measured = measure(directory);
    match measured {
        Err(error) => Finding::new(
            "disk sync",
            Verdict::Wrong,
            format!(
                "cannot write in {}: {error}. Check the path, and run this as the node's user",
                directory.display()
            ),
        ),
        Ok(mut times) => {
            times.sort_unstable();
            let median = times[WRITES / 2];
            let slowest = times[WRITES - 1];
            let verdict = match median {
                median if median > Duration::from_millis(200) => Verdict::Wrong,
                median if median > Duration::from_millis(30) => Verdict::Poor,
                _ => Verdict::Good,
            };
            let remedy = match verdict {
                Verdict::Good => "",
                _ => ": every attestation waits for it. Put the slashing ledger on a faster disk",
            };
            let median = median.as_secs_f64() * 1e3;
            let slowest = slowest.as_secs_f64() * 1e3;
            Finding::new("disk sync", verdict, format!("{median:.1} ms, at most {slowest:.1} ms{remedy}"))
        }
    }
}

fn measure(directory: &Path) -> std::io::Result<Vec<Duration>> {
    let path = directory.join(format!(".phalanx-check-{}", std::process::id()));
    let write = || {
        let mut file = File::create_new(&path)?;
        (0..WRITES)
            .map(|_| {
                let began = Instant::now();
                file.write_all(&[0; 4096])?;
                file.sync_data()?;
                Ok(began.elapsed())
            })
            .collect()
    };
    let times = write();
    // It may not have been created.
    let _ = std::fs::remove_file(&path);
    times
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_disk_is_left_as_it_was() {
        let place = tempfile::tempdir().expect("a directory");
        let findings = check(&place.path().join("ledger"));
        assert_eq!(findings.len(), 2);
        assert_eq!(std::fs::read_dir(place.path()).expect("readable").count(), 0);
        let nowhere = check(&place.path().join("missing/ledger"));
        assert!(nowhere.iter().all(|finding| finding.verdict == Verdict::Wrong), "{nowhere:?}");
    }
}
