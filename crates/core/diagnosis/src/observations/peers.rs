//! What the peers have reported about themselves.

use std::collections::BTreeMap;
use std::fmt;

use duty::Time;
use eth::{Epoch, Root, Slot};
use qbft::PeerIndex;
use wire::charon::{Ability, PeerInfo};

use crate::forks::GapKinds;

/// The most by which two `PeerInfo` reports from one peer can be reordered in transit. If a report's timestamp is further behind the
/// previous one, the peer's clock was set back.
const MAX_REORDERING_NS: i64 = 10_000_000_000;

/// What each peer last reported about itself, such as its cluster lock hash, ability to sign and nickname. Each new connection requests a
/// new report.
///
/// A report is kept when the peer disconnects, because this node may learn of a disconnection only after the peer has reconnected. Deleting
/// the report at that point would lose the new one.
#[derive(Debug, Default)]
pub struct PeerReports(BTreeMap<PeerIndex, (PeerReport, Details)>);

#[derive(Debug)]
struct Details {
    nickname: String,
    program: Program,
    sole_relays: Vec<u8>,
    shutdown: Option<Shutdown>,
    /// When the peer's process started, in Unix nanoseconds by the peer's own clock.
    started_at_ns: i64,
    /// When the peer sent the report, in Unix nanoseconds by its own clock.
    sent_at_ns: i64,
}

/// A peer's latest announcement that it is shutting down.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Shutdown {
    pub(crate) announced_at: Time,
    /// When the peer's process started, in Unix seconds by the peer's own clock. Distinguishes the process that announced the shutdown from
    /// a restarted one.
    pub(crate) started_s: u64,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct PeerReport {
    /// The hash of the peer's cluster lock, or zero if the value that the peer sent was not 32 bytes long.
    pub(crate) lock_hash: Root,
    /// Whether the peer reports that it is ready to sign, and has a key share and a signer for every validator in its cluster lock. `None`
    /// if the peer does not say, as with Charon.
    pub(crate) is_able: Option<bool>,
    /// Whether the peer can sign the next duty. Charon does not report this.
    pub(crate) ability: Option<Ability>,
    /// Whether the peer has a backup of all its key shares for its lock. Charon does not report this.
    pub(crate) has_backup: Option<bool>,
    /// The hash of the lock that the peer is waiting to switch to, or zero if it reports that there is none.
    pub(crate) next_lock_hash: Option<Root>,
    /// The epoch of the last fork in the peer's fork schedule. Charon does not report this.
    pub(crate) last_fork_epoch: Option<Epoch>,
    /// The peer's components that are not known to be ready for the forks.
    pub(crate) fork_gaps: GapKinds,
    /// The number of the newest fork that the peer's software supports.
    pub(crate) latest_fork: u64,
    /// The slot of the latest signing failure that the peer's operator has marked as fixed, with `phalanx status --dismiss`. This node
    /// stops warning about the peer's signing failures up to and including that slot.
    pub(crate) repaired_slot: Option<Slot>,
    pub(crate) moves_validators: bool,
    pub(crate) makes_pq_keys: bool,
    pub(crate) builder_api: bool,
    /// When the peer's process started, in Unix seconds by its own clock.
    pub(crate) started_s: u64,
}

impl PeerReports {
    /// Records what a peer reports about itself, unless a later report has already arrived. A peer sends reports both on request and
    /// unprompted. The two use separate streams, so they can overtake each other.
    pub fn insert(&mut self, peer: PeerIndex, info: &PeerInfo) {
        let is_outdated = self.0.get(&peer).is_some_and(|(_, latest)| {
            let age_ns = latest.sent_at_ns.saturating_sub(info.sent_at_ns);
            latest.started_at_ns == info.started_at_ns && (1..=MAX_REORDERING_NS).contains(&age_ns)
        });
        if is_outdated {
            return;
        }

        let root = |bytes: &[u8]| bytes.try_into().map_or(Root::ZERO, Root);
        let report = PeerReport {
            lock_hash: root(&info.lock_hash),
            is_able: info.is_able,
            ability: info.ability,
            has_backup: info.has_backup,
            next_lock_hash: info.next_lock_hash.as_deref().map(root),
            last_fork_epoch: info.last_fork_epoch.map(Epoch),
            fork_gaps: GapKinds(info.fork_gaps),
            latest_fork: info.latest_fork.unwrap_or(eth::Fork::Gloas.number()),
            repaired_slot: info.repaired_slot.map(Slot),
            moves_validators: info.moves_validators,
            makes_pq_keys: info.makes_pq_keys,
            builder_api: info.builder_api,
            started_s: u64::try_from(info.started_at_ns / 1_000_000_000).unwrap_or(0),
        };
        let program = match info.client.as_str() {
            "phalanx" => Program::new("Phalanx", &info.release, &info.git_hash),
            "" | "charon" => Program::new("Charon", &info.version, &info.git_hash),
            other => Program::new(other, "", &info.git_hash),
        };
        let details = Details {
            nickname: info.nickname.clone(),
            program,
            sole_relays: info.sole_relays.clone(),
            shutdown: self.shutdown(peer),
            started_at_ns: info.started_at_ns,
            sent_at_ns: info.sent_at_ns,
        };
        self.0.insert(peer, (report, details));
    }

    pub fn note_shutdown(&mut self, peer: PeerIndex, now: Time) {
        if let Some((report, details)) = self.0.get_mut(&peer) {
            details.shutdown = Some(Shutdown { announced_at: now, started_s: report.started_s });
        }
    }

    pub(crate) fn shutdown(&self, peer: PeerIndex) -> Option<Shutdown> {
        self.0.get(&peer)?.1.shutdown
    }

    /// Cluster nodes can relay traffic for each other. Returns the number of nodes that `peer` reports it can reach only with operator
    /// `position`'s node as the relay.
    pub(crate) fn reached_through(&self, peer: PeerIndex, position: usize) -> usize {
        let count = |relays: &[u8]| relays.iter().filter(|relay| usize::from(**relay) == position).count();
        self.0.get(&peer).map_or(0, |(_, more)| count(&more.sole_relays))
    }

    pub(crate) fn get(&self, peer: PeerIndex) -> Option<PeerReport> {
        self.0.get(&peer).map(|(report, _)| *report)
    }

    /// Returns the peer's nickname. Empty if the peer has none, or has not reported yet.
    pub(crate) fn nickname(&self, peer: PeerIndex) -> String {
        self.0.get(&peer).map(|(_, names)| names.nickname.clone()).unwrap_or_default()
    }

    pub(crate) fn program(&self, peer: PeerIndex) -> Option<&Program> {
        self.0.get(&peer).map(|(_, names)| &names.program)
    }

    pub(crate) fn runs_charon(&self, peer: PeerIndex) -> bool {
        self.program(peer).is_some_and(|program| program.name == "Charon")
    }

    /// Whether the peer has reported that it cannot do its duties.
    pub fn says_unable(&self, peer: PeerIndex) -> bool {
        self.get(peer).is_some_and(|report| match report.ability {
            Some(Ability::Unable) => true,
            Some(Ability::Waits) => false,
            // Only this field reveals a single missing key share before its validator has missed duties.
            Some(Ability::Signs) | None => report.is_able == Some(false),
        })
    }
}

/// A node's software, displayed as `Phalanx 0.8.0 (0123abc)`.
#[derive(Clone, Debug)]
pub(crate) struct Program {
    name: String,
    version: String,
    commit: String,
}

impl Program {
    /// The peer controls these strings, so they are truncated and reduced to the characters that occur in versions.
    pub(crate) fn new(name: &str, version: &str, commit: &str) -> Program {
        let is_kept = |character: &char| character.is_ascii_alphanumeric() || ".-+".contains(*character);
        let [name, version, commit] =
            [name, version, commit].map(|text| text.chars().filter(is_kept).take(24).collect());
        Program { name, version, commit }
    }

    /// Returns `0.8.0` for Phalanx. Other programs keep their name.
    pub(crate) fn short_version(&self) -> String {
        if self.name == "Phalanx" && !self.version.is_empty() {
            return self.version.clone();
        }
        joined(&[&self.name, &self.version])
    }
}

impl fmt::Display for Program {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let is_known = !self.commit.is_empty() && self.commit != "unknown";
        let commit = if is_known { format!("({})", self.commit) } else { String::new() };
        f.write_str(&joined(&[&self.name, &self.version, &commit]))
    }
}

fn joined(parts: &[&str]) -> String {
    Vec::from_iter(parts.iter().copied().filter(|part| !part.is_empty())).join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_overtaken_report_is_ignored_but_not_one_after_a_restart_or_a_clock_step() {
        const SENT_NS: i64 = 100_000_000_000;
        let report = |started_at_ns, sent_at_ns, ability| PeerInfo {
            started_at_ns,
            sent_at_ns,
            ability: Some(ability),
            ..PeerInfo::default()
        };

        for (started_at_ns, sent_at_ns, expected) in [
            (1, SENT_NS - 1, Ability::Signs),
            (1, SENT_NS + 1, Ability::Waits),
            (2, SENT_NS - 1, Ability::Waits),
            (1, SENT_NS - MAX_REORDERING_NS - 1, Ability::Waits),
        ] {
            let mut reports = PeerReports::default();
            reports.insert(PeerIndex(1), &report(1, SENT_NS, Ability::Signs));
            reports.insert(PeerIndex(1), &report(started_at_ns, sent_at_ns, Ability::Waits));

            let ability = reports.get(PeerIndex(1)).and_then(|report| report.ability);
            assert_eq!(ability, Some(expected), "{started_at_ns} {sent_at_ns}");
        }
    }

    #[test]
    fn a_program_is_named_with_what_is_known_of_its_version_and_nothing_else() {
        assert_eq!(Program::new("Phalanx", "0.8.0", "0123abc").to_string(), "Phalanx 0.8.0 (0123abc)");
        assert_eq!(Program::new("Phalanx", "", "unknown").to_string(), "Phalanx");
        assert_eq!(Program::new("Charon", "v1\n<b>\u{1b} ok", "").to_string(), "Charon v1bok");
    }
}
