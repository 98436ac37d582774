//! Checks the system's clock synchronisation and proxy settings, and tests the disk that holds the slashing ledger.

use std::fs::File;
use std::io::Write as _;
use std::path::Path;
use std::process::Command;
use std::time::Instant;

use diagnosis::probes::machine::{Disk, Machine, Proxy, WriteTimes};
use store::disk::free_space;

/// The number of writes used to measure disk latency.
const WRITES: usize = 20;

/// Checks the machine's clock synchronisation and proxy settings, and tests the disk that holds `ledger`, the slashing protection database.
pub(super) fn probe(ledger: &Path) -> Machine {
    Machine {
        is_clock_synchronised: is_clock_synchronised(),
        disk: disk(ledger),
        proxy: https::proxy::describe().map(|text| Proxy { is_used: https::proxy::is_enabled(), text }),
    }
}

/// Checks the clock, the proxy settings and the disk of a machine that has not joined a cluster yet. `ledger` is the future path of the
/// slashing protection database. Its directory may not exist yet, so the disk is tested in the nearest ancestor that does.
pub(super) fn probe_before_joining(ledger: &Path) -> Machine {
    let missing = ledger.ancestors().take_while(|path| !path.as_os_str().is_empty() && !path.exists());
    probe(missing.last().unwrap_or(ledger))
}

fn is_clock_synchronised() -> Option<bool> {
    let output =
        Command::new("timedatectl").args(["show", "--property=NTPSynchronized", "--value"]).output().ok()?;
    if !output.status.success() {
        return None;
    }

    match String::from_utf8_lossy(&output.stdout).trim() {
        "yes" => Some(true),
        "no" => Some(false),
        _ => None,
    }
}

fn disk(ledger: &Path) -> Disk {
    let directory = match ledger.parent() {
        Some(parent) if !parent.as_os_str().is_empty() => parent,
        _ => Path::new("."),
    };

    let trial = directory.join(format!(".phalanx-check-{}", std::process::id()));
    let writes = measure_writes(&trial).map_err(|error| error.to_string());
    // It may not have been created.
    let _ = std::fs::remove_file(&trial);

    let free_bytes = free_space(directory).map_err(|error| error.to_string());
    Disk { directory: directory.display().to_string(), free_bytes, writes }
}

fn measure_writes(path: &Path) -> std::io::Result<WriteTimes> {
    let mut file = File::create_new(path)?;
    let mut times = Vec::new();
    for _ in 0..WRITES {
        let began = Instant::now();
        file.write_all(&[0; 4096])?;
        file.sync_data()?;
        times.push(began.elapsed());
    }

    times.sort_unstable();
    Ok(WriteTimes { median: times[WRITES / 2], slowest: times[WRITES - 1] })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_disk_is_left_as_it_was() {
        let place = tempfile::tempdir().expect("a directory");
        let tried = disk(&place.path().join("ledger"));
        assert!(tried.free_bytes.is_ok() && tried.writes.is_ok());
        assert_eq!(std::fs::read_dir(place.path()).expect("readable").count(), 0);

        let nowhere = disk(&place.path().join("missing/ledger"));
        assert!(nowhere.free_bytes.is_err() && nowhere.writes.is_err());
    }
}
