//! The rollback check detects two dangers: a slashing ledger that was replaced by an old copy, and a node that runs twice. For this, each
//! node remembers what its peers have signed (docs/protocol/rollback-check.md).
//!
//! The parts are independent. `links` tracks how long each peer has been in unbroken contact with this node. `duplicates` finds peers that
//! run twice. `own_duplicates` decides whether this node runs twice. `trust` decides when the local ledger can be trusted. It also decides
//! what may be signed before then.

pub(crate) mod duplicates;
mod links;
pub(crate) mod own_duplicates;
pub(crate) mod trust;

use std::collections::BTreeMap;

use cluster::GroupKey;
use eth::Epoch;
use qbft::{PeerIndex, Time};
use slashing::{Item, Kind, Signable, Watermark};

use crate::Reason;
use crate::window::Window;
use duplicates::DuplicateDetector;
use links::Links;
use own_duplicates::{OwnDuplicates, REPORT_TIMEOUT_SLOTS};
use trust::{Clearance, Trust};

/// The highest source epoch, target epoch and block slot seen in one node's signatures, for each validator.
pub type Watermarks = BTreeMap<GroupKey, Watermark>;

/// The watermarks of each peer.
pub type PeerWatermarks = BTreeMap<PeerIndex, Watermarks>;

/// A node's record of its peers' signatures, in the form that is stored on disk.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PeerMemory {
    /// For each peer and validator, the highest epochs and slot that the peer was seen to sign.
    pub seen: PeerWatermarks,
    /// The time since which the node has been running and recording its peers' signatures. A short restart does not reset it.
    pub since: Time,
    /// The time since which each peer's messages have arrived without a gap. Lists only the peers that were still in contact when this
    /// record was saved.
    pub linked: BTreeMap<PeerIndex, Time>,
    /// When this `PeerMemory` was saved. Signatures that peers sent after this time are not in `seen`.
    pub until: Time,
}

/// Identifies one process of a node, from its start to its end. The older of two processes sorts first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct InstanceId {
    /// When the process started, by its own clock.
    pub began: Time,
    /// A value that is unique to this process.
    pub nonce: [u8; 16],
}

/// Requests what the recipient has seen from this node: the highest signed epochs and slot, and any duplicate process. The rollback check
/// sends this query to each peer twice a slot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WatermarkQuery {
    /// The process that sends the query.
    pub instance: InstanceId,
    /// The timestamp from the recipient's last reply, echoed back. Only a process that received that reply can know it, so it proves that
    /// the sender was running at that time.
    pub echo: Option<Time>,
    /// Whether the reply should include the highest epochs and slot that the recipient has seen the sender sign. The sender checks its own
    /// slashing ledger against them.
    pub wants_watermarks: bool,
}

/// A peer's report of what it has seen from the querying node: the highest signed epochs and slots (*watermarks*), and any second process
/// with that node's identity. The querying node uses it to detect an outdated slashing ledger, or that it is running twice.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WatermarkReply {
    /// When the peer replied, by the peer's clock. The next query repeats this time.
    pub at: Time,
    /// The highest epochs and slots that the peer has seen the querying node sign. `None` unless the query set `wants_watermarks`.
    pub seen: Option<Watermarks>,
    /// The time since which the replying peer has been running and recording signatures. Older releases do not report it.
    pub since: Option<Time>,
    /// The start of the replying peer's uninterrupted contact with the querying node. Older releases do not report this.
    pub linked_since: Option<Time>,
    /// The ID of another process that is running with the querying node's identity, if any. If there are several, this is the oldest.
    pub duplicate: Option<InstanceId>,
}

/// Identifies a query, so that the reply can be matched to it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct WatermarkQueryId(pub u64);

/// The state of the rollback check, which detects an outdated slashing ledger or a second process with this node's keys. Holds the highest
/// signatures seen from each peer, and what the peers have reported about this node's own signatures and processes.
#[derive(Debug)]
pub(crate) struct RollbackCheck {
    pub(crate) instance: InstanceId,
    /// For each peer and validator, the highest epochs and slot that the peer was seen to sign. Only partial signatures that passed this
    /// node's checks count, so the size is bounded by peers × validators.
    seen: PeerWatermarks,
    /// The time since which this node has been running and recording its peers' signatures. A short restart does not reset it.
    recording_since: Time,
    links: Links,
    /// The start time of each peer's current process, as reported by that process.
    peers_began: BTreeMap<PeerIndex, Time>,
    /// For each validator, the highest epochs and slot of the partial signatures that this process has sent to peers.
    sent: Watermarks,
    /// For each validator, the highest epochs and slot that another process has signed with this node's key shares. Peers reported these
    /// signatures, and the ledger was updated from their reports.
    foreign: Watermarks,
    pub(crate) duplicates: DuplicateDetector,
    pub(crate) trust: Trust,
    /// What this node was allowed to sign when `poll_clearance_change` last ran.
    previous_clearance: Clearance,
    /// Whether the latest attestation was withheld because of a low source epoch. The ledger may have lost an earlier attestation, and the
    /// new one could surround it, which is slashable. The risk ends once the chain justifies a later epoch.
    awaits_justification: bool,
    pub(crate) own_duplicates: OwnDuplicates,
    /// The timestamp in each peer's latest reply, by that peer's clock. The next query echoes it, which proves to the peer that this
    /// process was running at that time. The peer uses this to detect two processes of this node that run at once.
    reply_timestamps: BTreeMap<PeerIndex, Time>,
    query_at: Time,
}

impl RollbackCheck {
    pub(crate) fn new(instance: InstanceId, trust: Trust, peers: usize, window: &Window) -> RollbackCheck {
        RollbackCheck {
            instance,
            seen: PeerWatermarks::new(),
            recording_since: instance.began,
            links: Links::new(window.slot_ns()),
            peers_began: BTreeMap::new(),
            sent: Watermarks::new(),
            foreign: Watermarks::new(),
            duplicates: DuplicateDetector::new(2 * window.slot_ns()),
            previous_clearance: trust.clearance(),
            trust,
            awaits_justification: false,
            own_duplicates: OwnDuplicates::new(
                instance,
                qbft::faults(peers),
                REPORT_TIMEOUT_SLOTS * window.slot_ns(),
            ),
            reply_timestamps: BTreeMap::new(),
            query_at: instance.began,
        }
    }

    /// Loads the highest epochs and slots that this node had seen each peer sign, as saved before the restart.
    ///
    /// This node also tells its peers since when its record has no gaps, so that they know how far back they can rely on it. If the node
    /// was down for at most `max_downtime_ns`, the peers resend the signatures that it missed, so that time stays `memory.since`. After a
    /// longer downtime, it is the time of the restart.
    pub(crate) fn restore_memory(&mut self, memory: PeerMemory, max_downtime_ns: i64) {
        let PeerMemory { seen, since, linked, until } = memory;
        for (peer, watermarks) in seen {
            for (key, highest) in watermarks {
                self.see(peer, key, highest);
            }
        }
        let downtime_ns = self.instance.began.0.saturating_sub(until.0);
        if downtime_ns <= max_downtime_ns {
            self.recording_since = self.recording_since.min(since);
            self.links.resume(linked, self.instance.began);
        }
    }

    /// Records a peer's signature by raising that peer's watermark for the validator.
    pub(crate) fn see(&mut self, peer: PeerIndex, key: GroupKey, highest: Watermark) {
        raise(self.seen.entry(peer).or_default(), key, highest);
    }

    /// Records a peer's query. The query shows that the link to the peer is alive, and identifies the peer's running process.
    pub(crate) fn record_query(&mut self, peer: PeerIndex, query: &WatermarkQuery, now: Time) {
        self.duplicates.note_query(peer, query, now);
        self.links.record_query(peer, now);
        self.peers_began.insert(peer, query.instance.began);
    }

    /// Stores two times from a peer's reply: when the peer started recording signatures (`peer_recording_since`), and since when it has
    /// been in uninterrupted contact with this node (`linked_since`). The peer has seen everything that this node signed after both times.
    pub(crate) fn note_peer_coverage(
        &mut self,
        peer: PeerIndex,
        peer_recording_since: Option<Time>,
        linked_since: Option<Time>,
        clocks_agree: bool,
    ) {
        // Older releases do not report `peer_recording_since`. Use the start time of the peer's process instead.
        let peer_process_start = self.peers_began.get(&peer).copied();
        // A time from the peer's clock is useless if that clock disagrees with the local clock.
        let recording_since = if clocks_agree { peer_recording_since.or(peer_process_start) } else { None };
        self.trust.set_recording_since(peer, recording_since);
        self.trust.set_linked_since(peer, linked_since);
    }

    /// Records the epochs or slot of a partial signature that this process sends to its peers. When a peer later reports that signature, it
    /// is then not mistaken for another process's.
    pub(crate) fn note_sent(&mut self, key: GroupKey, highest: Watermark) {
        raise(&mut self.sent, key, highest);
    }

    /// Stores a peer's claim: the highest signatures that the peer has seen from this node.
    ///
    /// `limit` is the highest epoch and slot that this node can have signed. A higher claim is false, and is capped at `limit` before it is
    /// stored. Returns true if the claim had to be capped.
    pub(crate) fn take_claims(
        &mut self,
        peer: PeerIndex,
        claimed: Watermarks,
        limit: trust::ChainTime,
        now: Time,
    ) -> bool {
        self.trust.take_claims(peer, claimed, &self.sent, limit, now)
    }

    /// Notes what another process signed with this node's shares.
    pub(crate) fn note_foreign(&mut self, key: GroupKey, highest: Watermark) {
        raise(&mut self.foreign, key, highest);
    }

    /// Whether `what` could conflict with a message that another process has signed with this node's key shares.
    pub(crate) fn conflicts_with_other_process(&self, key: &GroupKey, what: Signable) -> bool {
        self.foreign.get(key).is_some_and(|foreign| foreign.conflicts_with(what))
    }

    /// Rebuilds the maps of watermarks to save memory. `collect` packs the B-tree nodes tightly, so each map then needs about half as much
    /// memory.
    pub(crate) fn compact(&mut self) {
        for marks in self.seen.values_mut().chain([&mut self.sent]) {
            *marks = std::mem::take(marks).into_iter().collect();
        }
    }

    /// Returns this node's record of its peers' signatures. The record is saved, so that it survives a restart.
    pub(crate) fn memory(&self, now: Time) -> PeerMemory {
        let linked = self.links.unbroken(now);
        PeerMemory { seen: self.seen.clone(), since: self.recording_since, linked, until: now }
    }

    pub(crate) fn all_seen(&self) -> &PeerWatermarks {
        &self.seen
    }

    /// Returns for how many (peer, validator) pairs this node stores the highest signed epochs and slot.
    pub(crate) fn watermark_count(&self) -> usize {
        self.seen.values().map(Watermarks::len).sum()
    }

    /// Builds the reply to a peer's rollback check query. It reports any duplicate process of that peer and, if requested, the highest
    /// epochs and slot that this node has seen the peer sign.
    pub(crate) fn reply(&self, to: PeerIndex, query: &WatermarkQuery, now: Time) -> WatermarkReply {
        let wants_watermarks = query.wants_watermarks;
        // The watermarks are the peer's highest signatures that this node has seen.
        let watermarks = || self.seen.get(&to).cloned().unwrap_or_default();
        // `linked_since` is the start of our uninterrupted contact with the peer. If the peer is silent, use `now`.
        let linked_since = self.links.since(to, now).unwrap_or(now);
        // If a second process of the peer is running, report that process's ID to the peer.
        let duplicate = self.duplicates.other_process_of(to, &query.instance, now);
        WatermarkReply {
            at: now,
            seen: if wants_watermarks { Some(watermarks()) } else { None },
            // The time at which this node began to record its peers' signatures.
            since: Some(self.recording_since),
            linked_since: Some(linked_since),
            duplicate,
        }
    }

    /// Builds the periodic rollback check query for a peer. `wants_watermarks` is true until the peer has reported what it saw this node
    /// sign.
    ///
    /// `echo` repeats the timestamp of the peer's last reply. Only a process that received that reply can know the timestamp, so the echo
    /// proves that this process was running then. If two processes of this node echo overlapping time ranges, the peer knows that both ran
    /// at once.
    pub(crate) fn query(&self, to: PeerIndex) -> WatermarkQuery {
        WatermarkQuery {
            instance: self.instance,
            echo: self.reply_timestamps.get(&to).copied(),
            wants_watermarks: self.trust.awaits_claim_of(to),
        }
    }

    /// Stores the timestamp of the peer's reply, which is by the peer's clock. The next query echoes it, to prove to the peer that this
    /// process was running at that time. The peer uses this to tell a restart from two processes that run at once.
    pub(crate) fn note_reply_time(&mut self, peer: PeerIndex, at: Time) {
        self.reply_timestamps.insert(peer, at);
    }

    /// Returns true if it is time to query the peers, and then schedules the next query.
    ///
    /// Queries go out twice a slot. They go out twelve times a slot while the rollback check forbids all attestations and blocks.
    pub(crate) fn poll_query_timer(&mut self, now: Time, window: &Window) -> bool {
        if now < self.query_at {
            return false;
        }
        let is_urgent = self.trust.clearance() == Clearance::Nothing;
        let delay_ns = if is_urgent { window.slot_ns() / 12 } else { window.slot_ns() / 2 };
        self.query_at = Time(now.0.saturating_add(delay_ns.max(1)));
        true
    }

    /// Returns whether the set of messages that this node may sign has changed since the previous call.
    pub(crate) fn poll_clearance_change(&mut self) -> bool {
        let clearance = self.trust.clearance();
        let has_changed = clearance != self.previous_clearance;
        self.previous_clearance = clearance;
        has_changed
    }

    /// Checks whether the attestations or blocks in `items` may be signed. There are two reasons to refuse:
    ///
    /// - [`Reason::RunTwice`]: an older process of this node is running.
    /// - [`Reason::LedgerUnwitnessed`]: an item could conflict with a signature that the ledger has lost.
    pub(crate) fn check_signing(&mut self, items: &[Item]) -> Result<(), Reason> {
        if self.own_duplicates.forbids_signing() {
            return Err(Reason::RunTwice);
        }
        let clearance = self.trust.clearance();
        let refused = items.iter().find(|item| !clearance.allows(item.what));
        // An attestation with an old source epoch could surround an attestation that the ledger has lost. Note whether the first refused
        // item is refused only for that reason. If so, the node is waiting for the chain to justify a later epoch.
        if items.iter().any(|item| item.what.kind() == Kind::Attestation) {
            self.awaits_justification = refused.is_some_and(|item| clearance.awaits_later_source(item.what));
        }
        if refused.is_some() {
            return Err(Reason::LedgerUnwitnessed);
        }
        Ok(())
    }

    /// Returns why the node must not sign attestations of `epoch`, or `None` if it may sign. [`Reason::LedgerUnwitnessed`] means that an
    /// attestation could conflict with a signature that the ledger has lost.
    pub(crate) fn withholding_reason(&self, epoch: Epoch) -> Option<Reason> {
        if self.own_duplicates.forbids_signing() {
            return Some(Reason::RunTwice);
        }
        let may_conflict_with_lost_signature = match self.trust.clearance() {
            Clearance::Nothing => true,
            Clearance::Above(lost_signatures, _) => {
                let could_be_double_vote = epoch <= lost_signatures.last_target();
                // A new attestation could surround a lost one. That risk ends when the justified epoch reaches the source epoch of the lost
                // attestation.
                let could_be_surround_vote = self.awaits_justification;
                could_be_double_vote || could_be_surround_vote
            }
            Clearance::Everything => false,
        };
        if may_conflict_with_lost_signature { Some(Reason::LedgerUnwitnessed) } else { None }
    }

    /// Returns the next time at which the check must run even if no input arrives.
    pub(crate) fn deadline(&self, now: Time, window: &Window) -> Time {
        self.trust.deadline(now, window).map_or(self.query_at, |at| at.min(self.query_at))
    }
}

/// Raises the validator's watermark in `watermarks` to at least `highest`.
fn raise(watermarks: &mut Watermarks, key: GroupKey, highest: Watermark) {
    let known = watermarks.entry(key).or_default();
    *known = known.raised_to(highest);
}
