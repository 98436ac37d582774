//! Detects a peer that runs twice, as two processes with the same node key.
//!
//! Seeing two process IDs is not enough, because messages from an old process can arrive after a restart. So this node puts a timestamp
//! into each reply, and the peer echoes it in its next query. A process can only echo a timestamp if it was running at that time.
//!
//! Each process was therefore running from its first echoed timestamp to its last. If these intervals overlap for two processes, both ran
//! at once.

use std::collections::BTreeMap;

use qbft::{PeerIndex, Time};

use super::{InstanceId, WatermarkQuery};

/// The maximum number of processes to track per peer. A peer normally runs one, but more are seen if it restarts or is started twice by
/// mistake. Beyond this limit, the process that has been silent the longest is evicted.
const MAX_PROCESSES: usize = 4;

/// Detects a peer that is running twice. Tracks each peer's processes by the process ID in their periodic queries (`WatermarkQuery`).
#[derive(Debug)]
pub(crate) struct DuplicateDetector {
    processes_by_peer: BTreeMap<PeerIndex, Vec<Process>>,
    /// A peer's process counts as stopped once no `WatermarkQuery` has arrived from it for this many nanoseconds. That query serves as a
    /// heartbeat: a running process sends one twice a slot.
    timeout_ns: i64,
}

#[derive(Clone, Copy, Debug)]
struct Process {
    id: InstanceId,
    /// When this running copy of the peer's node last sent a `WatermarkQuery`, which serves as its heartbeat. This is the time of arrival.
    last_query_at: Time,
    /// The period in which this process is proven to have been running, or `None` if there is no proof yet. If the periods of two processes
    /// overlap, the peer is running twice.
    ///
    /// Each reply to the process carries a timestamp, which the process echoes in its next query. Only a process that was alive to receive
    /// the reply can echo the timestamp. So the period runs from the earliest echoed timestamp to the latest.
    running_span: Option<(Time, Time)>,
}

impl DuplicateDetector {
    pub(crate) fn new(timeout_ns: i64) -> DuplicateDetector {
        DuplicateDetector { processes_by_peer: BTreeMap::new(), timeout_ns }
    }

    /// Records a peer's periodic query, to detect an operator who runs the same node twice.
    ///
    /// The query carries the ID of the sending process, and echoes the timestamp of this node's last reply. The echo proves that the
    /// process was running at that time. Two processes of one peer are duplicates if their proven running times overlap.
    pub(crate) fn note_query(&mut self, peer: PeerIndex, query: &WatermarkQuery, now: Time) {
        let processes = self.processes_by_peer.entry(peer).or_default();
        // A query echoes the timestamp of this node's last reply. The echo proves that the querying process was running at that time. A
        // timestamp in the future cannot come from this node, and is ignored.
        let echo = query.echo.filter(|echo| *echo <= now);
        if let Some(known) = processes.iter_mut().find(|known| known.id == query.instance) {
            known.last_query_at = now;
            if let Some(echo) = echo {
                known.running_span = Some(extend_span(known.running_span, echo));
            }
            return;
        }
        if processes.len() >= MAX_PROCESSES
            && let Some(longest_silent) =
                (0..processes.len()).min_by_key(|index| processes[*index].last_query_at)
        {
            processes.remove(longest_silent);
        }
        processes.push(Process {
            id: query.instance,
            last_query_at: now,
            running_span: echo.map(|echo| (echo, echo)),
        });
    }

    /// Returns the ID of a duplicate of process `id`, if there is one. `id` is a process of the node `peer`. A duplicate is another process
    /// that runs at the same time with the same node identity. If there are several duplicates, returns the oldest.
    pub(crate) fn other_process_of(&self, peer: PeerIndex, id: &InstanceId, now: Time) -> Option<InstanceId> {
        let processes = self.processes_by_peer.get(&peer)?;
        let this = processes.iter().find(|known| known.id == *id)?;
        let runs_concurrently =
            |other: &&Process| other.id != *id && self.is_running(other, now) && overlap(this, other);
        // IDs sort by start time, so the lowest ID belongs to the oldest process.
        processes.iter().filter(runs_concurrently).map(|other| other.id).min()
    }

    /// Returns each peer that has two running processes, with their IDs as (older, newer). IDs sort by start time.
    pub(crate) fn found(&self, now: Time) -> BTreeMap<PeerIndex, (InstanceId, InstanceId)> {
        let mut found = BTreeMap::new();
        for (&peer, processes) in &self.processes_by_peer {
            for process in processes.iter().filter(|process| self.is_running(process, now)) {
                if let Some(other) = self.other_process_of(peer, &process.id, now)
                    && other < process.id
                {
                    found.insert(peer, (other, process.id));
                    break;
                }
            }
        }
        found
    }

    /// Forgets the peers' processes that have stopped. A running process sends a `WatermarkQuery` twice a slot, so a process counts as
    /// stopped after `timeout_ns` without one.
    pub(crate) fn sweep(&mut self, now: Time) {
        let timeout_ns = self.timeout_ns;
        for processes in self.processes_by_peer.values_mut() {
            processes.retain(|known| is_recent(known.last_query_at, now, timeout_ns));
        }
        self.processes_by_peer.retain(|_, processes| !processes.is_empty());
    }

    fn is_running(&self, known: &Process, now: Time) -> bool {
        is_recent(known.last_query_at, now, self.timeout_ns)
    }

    #[cfg(test)]
    fn peers(&self) -> Vec<PeerIndex> {
        self.processes_by_peer.keys().copied().collect()
    }
}

fn is_recent(last: Time, now: Time, timeout_ns: i64) -> bool {
    now.0.saturating_sub(last.0) < timeout_ns
}

/// Extends `known`, the period in which a peer's process is proven to have run, to include the time `echo`. Overlapping periods reveal a
/// peer that is running twice.
///
/// `echo` is a timestamp that this node sent to the process and got back from it, so the process was running then.
fn extend_span(known: Option<(Time, Time)>, echo: Time) -> (Time, Time) {
    known.map_or((echo, echo), |(first, last)| (first.min(echo), last.max(echo)))
}

/// Whether two processes of one peer are proven to have run at the same time. Each process proves when it was running by echoing timestamps
/// that this node sent to it. Returns false if either process has not echoed one yet.
fn overlap(one: &Process, other: &Process) -> bool {
    match (one.running_span, other.running_span) {
        (Some((first, last)), Some((other_first, other_last))) => first <= other_last && other_first <= last,
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PEER: PeerIndex = PeerIndex(2);
    const TIMEOUT: i64 = 240;

    fn id(number: u8) -> InstanceId {
        InstanceId { began: Time(i64::from(number)), nonce: [number; 16] }
    }

    /// A peer process that repeatedly sends a query and receives the reply.
    struct Node {
        id: InstanceId,
        echo: Option<Time>,
    }

    impl Node {
        fn new(number: u8) -> Node {
            Node { id: id(number), echo: None }
        }

        fn query(&self) -> WatermarkQuery {
            WatermarkQuery { instance: self.id, echo: self.echo, wants_watermarks: false }
        }

        /// The other process that the reply names.
        fn speaks(&mut self, duplicates: &mut DuplicateDetector, now: i64) -> Option<InstanceId> {
            duplicates.note_query(PEER, &self.query(), Time(now));
            self.echo = Some(Time(now));
            duplicates.other_process_of(PEER, &self.id, Time(now))
        }
    }

    #[test]
    fn two_processes_side_by_side_are_detected_from_the_second_query_of_each() {
        let (mut duplicates, mut old, mut new) =
            (DuplicateDetector::new(TIMEOUT), Node::new(1), Node::new(2));
        for now in [0, 60, 120] {
            assert_eq!(old.speaks(&mut duplicates, now), None);
        }
        assert_eq!(new.speaks(&mut duplicates, 130), None, "it may be a restart");
        assert_eq!(old.speaks(&mut duplicates, 180), None, "it may have been on its way for long");
        assert_eq!(new.speaks(&mut duplicates, 190), None);
        assert!(duplicates.found(Time(190)).is_empty());
        assert_eq!(old.speaks(&mut duplicates, 240), Some(id(2)));
        assert_eq!(new.speaks(&mut duplicates, 250), Some(id(1)));
        assert_eq!(duplicates.found(Time(250)), BTreeMap::from([(PEER, (id(1), id(2)))]));
    }

    #[test]
    fn a_restart_is_none_whatever_arrives_late() {
        let (mut duplicates, mut old, mut new) =
            (DuplicateDetector::new(TIMEOUT), Node::new(1), Node::new(2));
        old.speaks(&mut duplicates, 0);
        old.speaks(&mut duplicates, 60);
        let late = old.query();
        for now in [70, 130, 190, 250] {
            assert_eq!(new.speaks(&mut duplicates, now), None);
            duplicates.note_query(PEER, &late, Time(now + 1));
            assert!(duplicates.found(Time(now + 1)).is_empty());
        }
    }

    #[test]
    fn the_first_query_of_a_previous_process_may_be_the_last_to_arrive() {
        let (mut duplicates, old, mut new) = (DuplicateDetector::new(TIMEOUT), Node::new(1), Node::new(2));
        new.speaks(&mut duplicates, 10);
        duplicates.note_query(PEER, &old.query(), Time(20));
        for now in [70, 130] {
            assert_eq!(new.speaks(&mut duplicates, now), None, "the former process has proved nothing");
        }
    }

    #[test]
    fn it_is_over_when_the_other_was_silent_for_two_slots() {
        let (mut duplicates, mut old, mut new) =
            (DuplicateDetector::new(TIMEOUT), Node::new(1), Node::new(2));
        for now in [0, 60, 120] {
            old.speaks(&mut duplicates, now);
            new.speaks(&mut duplicates, now + 1);
        }
        assert_eq!(new.speaks(&mut duplicates, 359), Some(id(1)));
        assert_eq!(new.speaks(&mut duplicates, 360), None);
        assert!(duplicates.found(Time(360)).is_empty());
        duplicates.sweep(Time(400));
        assert_eq!(duplicates.peers(), [PEER], "the new one is still there");
        duplicates.sweep(Time(600));
        assert_eq!(duplicates.peers(), []);
    }

    #[test]
    fn of_one_peer_no_more_than_four_processes_are_kept() {
        let mut duplicates = DuplicateDetector::new(TIMEOUT);
        for number in 0..100 {
            Node::new(number).speaks(&mut duplicates, i64::from(number));
        }
        assert_eq!(duplicates.processes_by_peer[&PEER].len(), MAX_PROCESSES);
    }

    #[test]
    fn a_time_that_was_never_sent_in_a_reply_proves_nothing() {
        let (mut duplicates, mut old) = (DuplicateDetector::new(TIMEOUT), Node::new(1));
        old.speaks(&mut duplicates, 0);
        old.speaks(&mut duplicates, 60);
        duplicates.note_query(
            PEER,
            &WatermarkQuery { instance: id(2), echo: Some(Time(1_000)), wants_watermarks: false },
            Time(61),
        );
        assert!(duplicates.found(Time(61)).is_empty());
    }
}
