//! Detects whether two processes are running as this node. It relies on the peers, whose replies to this node's periodic queries
//! (`WatermarkReply`) say whether they see a second process.

use std::collections::BTreeMap;

use qbft::{PeerIndex, Time};

use super::InstanceId;

/// The number of slots until a peer's report expires. The report says that a second process is running with the same node key as this one.
pub(super) const REPORT_TIMEOUT_SLOTS: i64 = 2;

/// Whether two processes are running with this node's identity at the same time, according to its peers' reports.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum DuplicateStatus {
    /// No peer reports a second process running with the same node key as this one.
    #[default]
    Single,
    /// Some peers report a second process with this node's identity. But they are no more than the number of faulty nodes that the cluster
    /// tolerates, so all of them may be lying.
    Unconfirmed,
    /// Two processes are running as this node. This process is the older one, and continues to sign.
    Older,
    /// This node is running as two processes, and this process is the newer one. It signs no blocks and no attestations.
    Newer,
}

/// Tracks whether a second process is running with the same node key as this one. Each peer says in its periodic `WatermarkReply` whether
/// it sees one, and only its latest reply counts.
#[derive(Debug)]
pub(crate) struct OwnDuplicates {
    me: InstanceId,
    faults: usize,
    reports: BTreeMap<PeerIndex, (InstanceId, Time)>,
    status: DuplicateStatus,
    /// This process signs no attestation or block before this time. Set when peers report that another process, started earlier, is running
    /// with this node's identity.
    ///
    /// The wait continues even if the reports stop. A peer that has just restarted may stop reporting that process although it is still
    /// running.
    silent_until: Option<Time>,
    timeout_ns: i64,
}

impl OwnDuplicates {
    pub(crate) fn new(me: InstanceId, faults: usize, timeout_ns: i64) -> OwnDuplicates {
        OwnDuplicates {
            me,
            faults,
            reports: BTreeMap::new(),
            status: DuplicateStatus::Single,
            silent_until: None,
            timeout_ns,
        }
    }

    /// Records whether `peer` currently sees a second process running as this node, according to the peer's latest `WatermarkReply`. This
    /// replaces whatever the peer said before.
    ///
    /// `other` is the second process's ID. `None`, or this process's own ID, means that the peer sees no second process.
    pub(crate) fn note_reply(&mut self, peer: PeerIndex, other: Option<InstanceId>, now: Time) {
        match other {
            Some(other) if other != self.me => {
                self.reports.insert(peer, (other, now));
            }
            _ => {
                self.reports.remove(&peer);
            }
        }
    }

    /// Recomputes whether a second process is running with this node's identity, from the peers' reports of having seen one. Drops expired
    /// reports first. Returns the new status if it has changed.
    pub(crate) fn update(&mut self, now: Time) -> Option<DuplicateStatus> {
        let timeout_ns = self.timeout_ns;
        self.reports.retain(|_, (_, at)| now.0.saturating_sub(at.0) < timeout_ns);
        // An older process has a lower ID.
        let reports_of_older_process = || self.reports.values().filter(|(other, _)| *other < self.me);
        // Up to `self.faults` peers may lie, so require reports from more peers than that.
        let does_older_process_run = reports_of_older_process().count() > self.faults;
        if does_older_process_run {
            // This process must not sign while an older one runs. A peer that restarts may briefly stop reporting the older process,
            // although that process still runs. So stay silent for one slot after the latest report.
            let slot_ns = timeout_ns / REPORT_TIMEOUT_SLOTS;
            let latest_report_ns = reports_of_older_process().map(|(_, at)| at.0).max();
            self.silent_until = latest_report_ns.map(|at_ns| Time(at_ns.saturating_add(slot_ns)));
        }
        let must_stay_silent = self.silent_until.is_some_and(|until| now < until);
        let status = if does_older_process_run || must_stay_silent {
            DuplicateStatus::Newer
        } else if self.reports.len() > self.faults {
            DuplicateStatus::Older
        } else if self.reports.is_empty() {
            DuplicateStatus::Single
        } else {
            DuplicateStatus::Unconfirmed
        };
        if status == self.status {
            return None;
        }
        self.status = status;
        Some(status)
    }

    /// Whether this process must sign no attestation or block, because peers have recently seen a second copy of this node running, and
    /// that copy started first.
    pub(crate) fn forbids_signing(&self) -> bool {
        self.status == DuplicateStatus::Newer
    }

    /// Whether two processes are known to be running with this node's identity. Faulty peers may lie, so the number of peers that report
    /// the other process must exceed the number of faulty nodes tolerated.
    pub(crate) fn runs_twice(&self) -> bool {
        matches!(self.status, DuplicateStatus::Older | DuplicateStatus::Newer)
    }

    /// Returns the peers that report a second process running with this node's identity.
    pub(crate) fn reporters(&self) -> Vec<PeerIndex> {
        self.reports.keys().copied().collect()
    }

    /// Returns the ID of another process that uses this node's identity key, if any peer has reported one. If there are several, returns
    /// the one that started first.
    pub(crate) fn other(&self) -> Option<InstanceId> {
        self.reports.values().map(|(other, _)| *other).min()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn id(number: u8) -> InstanceId {
        InstanceId { began: Time(i64::from(number)), nonce: [number; 16] }
    }

    /// The fifth process of a node, of whose peers these report those processes.
    fn reports(reporters: &[(u8, u8)]) -> OwnDuplicates {
        let mut duplicates = OwnDuplicates::new(id(5), 1, 100);
        for (peer, other) in reporters {
            duplicates.note_reply(PeerIndex(*peer), Some(id(*other)), Time(0));
        }
        duplicates
    }

    #[test]
    fn more_than_can_lie_must_report_before_a_process_stops_signing() {
        for (reporters, status, still) in [
            (&[(1, 3)][..], DuplicateStatus::Unconfirmed, false),
            (&[(1, 3), (2, 3)], DuplicateStatus::Newer, true),
            (&[(1, 7), (2, 7)], DuplicateStatus::Older, false),
            (&[(1, 3), (2, 7)], DuplicateStatus::Older, false),
            (&[(1, 3), (2, 4), (3, 7)], DuplicateStatus::Newer, true),
        ] {
            let mut duplicates = reports(reporters);
            assert_eq!(duplicates.update(Time(0)), Some(status), "{reporters:?}");
            assert_eq!(duplicates.update(Time(0)), None, "it is said once");
            assert_eq!(duplicates.forbids_signing(), still, "{reporters:?}");
        }
        assert_eq!(reports(&[]).update(Time(0)), None);
        assert_eq!(reports(&[(1, 5), (2, 5)]).update(Time(0)), None, "that is this process itself");
    }

    #[test]
    fn it_is_over_when_peers_take_it_back_or_fall_silent() {
        let mut duplicates = reports(&[(1, 3), (2, 3)]);
        assert_eq!(duplicates.update(Time(99)), Some(DuplicateStatus::Newer));
        duplicates.note_reply(PeerIndex(2), None, Time(99));
        assert_eq!(duplicates.update(Time(99)), Some(DuplicateStatus::Unconfirmed));
        assert_eq!(duplicates.update(Time(100)), Some(DuplicateStatus::Single));
        assert!(duplicates.reporters().is_empty());
    }

    #[test]
    fn a_peer_that_takes_it_back_may_only_have_forgotten() {
        let mut duplicates = reports(&[(1, 3), (2, 3)]);
        assert_eq!(duplicates.update(Time(0)), Some(DuplicateStatus::Newer));
        duplicates.note_reply(PeerIndex(2), None, Time(1));
        assert_eq!(duplicates.update(Time(49)), None, "it keeps still");
        assert_eq!(duplicates.update(Time(50)), Some(DuplicateStatus::Unconfirmed));
    }
}
