//! The results of `phalanx check` for the host machine: its clock, the disk that holds the slashing protection database, and any proxy for
//! outgoing requests.

use std::time::Duration;

use super::running_node::RunningNode;
use crate::explanation::in_general;
use crate::readiness::Readiness;
use crate::risk::{LITTLE_SPACE, TOO_LITTLE_SPACE};
use crate::status::{Finding, Level};

/// The median disk write time above which the disk check gives a warning. Before the node signs a block or an attestation, it waits for the
/// slashing protection database to record the message on disk.
const SLOW_WRITE: Duration = Duration::from_millis(30);
const TOO_SLOW_WRITE: Duration = Duration::from_millis(200);

pub struct Machine {
    /// Whether the system clock is synchronised. `None` if the system does not report it.
    pub is_clock_synchronised: Option<bool>,
    pub disk: Disk,
    /// The proxy set in the environment, if any.
    pub proxy: Option<Proxy>,
}

/// The probe results for a disk. Errors hold the operating system's message.
pub struct Disk {
    pub directory: String,
    pub free_bytes: Result<u64, String>,
    /// How long durable writes to the disk take.
    pub writes: Result<WriteTimes, String>,
}

/// The measured durations of several durable writes.
pub struct WriteTimes {
    pub median: Duration,
    pub slowest: Duration,
}

pub struct Proxy {
    pub is_used: bool,
    /// A description of the proxy that the environment sets for outgoing requests, with secrets removed.
    pub text: String,
}

impl Machine {
    pub(super) fn findings(&self, node: Option<&RunningNode>) -> Vec<Finding> {
        let mut findings = vec![self.clock(node), self.disk.space(), self.disk.speed()];
        if let Some(Proxy { is_used, text }) = &self.proxy {
            findings.push(Finding::probed("proxy", if *is_used { Level::Good } else { Level::Poor }, text));
        }
        findings
    }

    fn clock(&self, node: Option<&RunningNode>) -> Finding {
        const TITLE: &str = "clock";
        if node.is_some_and(|node| node.is(Readiness::ClockWrong)) {
            return Finding::probed(TITLE, Level::Wrong, in_general(Readiness::ClockWrong).text());
        }

        match self.is_clock_synchronised {
            Some(true) => Finding::probed(TITLE, Level::Good, "synchronised").in_brief("clock synchronised"),
            Some(false) => Finding::probed(TITLE, Level::Wrong, "not synchronised")
                .with_step("enable time synchronisation (`timedatectl set-ntp true`)"),
            None => Finding::probed(
                TITLE,
                Level::Poor,
                "could not determine whether the system clock is synchronised",
            )
            .with_step("make sure that NTP is enabled"),
        }
    }
}

impl Disk {
    fn space(&self) -> Finding {
        const TITLE: &str = "disk space";
        let free = match &self.free_bytes {
            Ok(free) => *free,
            Err(error) => {
                return Finding::probed(TITLE, Level::Wrong, format!("{}: {error}", self.directory))
                    .with_step("check the path, and that its disk is mounted");
            }
        };

        let seen = format!("{:.1} GB free", free as f64 / 1e9);
        if free >= LITTLE_SPACE {
            return Finding::probed(TITLE, Level::Good, &seen).in_brief(seen);
        }
        let level = if free < TOO_LITTLE_SPACE { Level::Wrong } else { Level::Poor };
        Finding::probed(TITLE, level, seen).with_step("free up disk space")
    }

    fn speed(&self) -> Finding {
        const TITLE: &str = "disk sync";
        let WriteTimes { median, slowest } = match &self.writes {
            Ok(times) => times,
            Err(error) => {
                return Finding::probed(
                    TITLE,
                    Level::Wrong,
                    format!("cannot write to {}: {error}", self.directory),
                )
                .with_step("check the path, and run this command as the node's user");
            }
        };

        let seen =
            format!("median {:.1} ms, max {:.1} ms", median.as_secs_f64() * 1e3, slowest.as_secs_f64() * 1e3);
        if *median <= SLOW_WRITE {
            return Finding::probed(TITLE, Level::Good, seen);
        }
        let level = if *median > TOO_SLOW_WRITE { Level::Wrong } else { Level::Poor };
        Finding::probed(TITLE, level, format!("{seen}: slow writes delay every attestation"))
            .with_step("move the slashing protection database to a faster disk")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn levels(free_bytes: u64, median_ms: u64) -> [Level; 2] {
        let writes = WriteTimes { median: Duration::from_millis(median_ms), slowest: Duration::from_secs(1) };
        let disk = Disk { directory: ".".to_owned(), free_bytes: Ok(free_bytes), writes: Ok(writes) };
        [disk.space().level, disk.speed().level]
    }

    #[test]
    fn a_disk_is_graded_by_its_free_space_and_its_usual_write() {
        assert_eq!(levels(LITTLE_SPACE, 30), [Level::Good; 2]);
        assert_eq!(levels(TOO_LITTLE_SPACE, 200), [Level::Poor; 2]);
        assert_eq!(levels(TOO_LITTLE_SPACE - 1, 201), [Level::Wrong; 2]);
    }
}
