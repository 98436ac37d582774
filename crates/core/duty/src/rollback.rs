//! The rollback check detects two dangers: a slashing DB that was replaced by an old copy, and two processes running as the same node. For
//! this, each node remembers what its peers have signed (docs/protocol/rollback-check.md).
//!
//! The submodules are independent:
//!
//! - `links` tracks how long each peer has been in unbroken contact with this node.
//! - `duplicates` finds peers that are running two processes.
//! - `own_duplicates` decides whether a second process is running as this node.
//! - `trust` decides when the local slashing DB counts as up to date, and what may be signed before then.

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

/// The highest source epoch, target epoch and block slot that one node has signed, for each validator. This is usually as observed by
/// another node, in the partial signatures that it received.
pub type Watermarks = BTreeMap<GroupKey, Watermark>;

/// The highest source epoch, target epoch and block slot that each peer was seen to sign, for each validator.
pub type PeerWatermarks = BTreeMap<PeerIndex, Watermarks>;

/// A node's saved record of the highest attestation epochs and block slots that it has seen its peers sign. The signatures themselves are
/// not kept.
///
/// Each peer asks for its own part of the record, to check that its slashing DB is up to date.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PeerMemory {
    /// For each peer and validator, the highest epochs and slot that the peer was seen to sign.
    pub seen: PeerWatermarks,
    /// When this node began recording what its peers sign. A peer cannot rely on the record for anything that it signed before then.
    ///
    /// This time survives a restart, if this node was down for at most one slot.
    pub since: Time,
    /// For each peer, the time since which this node has been in continuous contact with it, and so has received all its signatures. A
    /// short interruption does not count, because the peer resends its latest signatures.
    ///
    /// Lists only the peers that were still in contact when this `PeerMemory` was saved.
    pub linked: BTreeMap<PeerIndex, Time>,
    /// When this snapshot was taken. Anything that peers signed later is missing from it.
    pub until: Time,
}

/// Identifies one process of a node, from its start to its end. The older of two processes sorts first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct InstanceId {
    /// When the node process that this ID identifies started, by that process's own clock.
    pub began: Time,
    /// A value that is unique to this process.
    pub nonce: [u8; 16],
}

/// Asks a peer for the highest epochs and slot that it has seen this node sign, and whether it sees a second process running as this node.
/// Sent to each peer twice a slot, to detect an outdated slashing DB or a node that was started twice.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WatermarkQuery {
    /// Identifies the sending process. Two copies of a node that was started twice share the same node key, so the recipient needs this to
    /// tell them apart.
    pub instance: InstanceId,
    /// A copy of `at`, the peer's timestamp, from the last `WatermarkReply` that the sender got. `None` before the first reply.
    ///
    /// Echoing the timestamp proves that the sending process was running at that time. So the peer knows that each process ran from its
    /// first echoed timestamp to its last. If those periods overlap for two processes of one node, the node is running twice.
    pub echo: Option<Time>,
    /// Whether the querying node wants to know the highest epochs and slot that it has been seen to sign. It compares them with its
    /// slashing DB, to detect that the database is outdated.
    pub wants_watermarks: bool,
}

/// A peer's response to a `WatermarkQuery`.
///
/// It gives the highest epochs and slots that the peer has seen the querying node sign, which reveal an outdated slashing DB. It also says
/// whether the peer sees two processes running as that node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WatermarkReply {
    /// When the replying peer sent this reply, by its own clock.
    ///
    /// The querying process echoes the timestamp in its next query, as proof that it was running at that time. From these echoes, the peer
    /// learns the period in which each process ran. Overlapping periods reveal a node that is running twice.
    pub at: Time,
    /// The highest epochs and slots that the peer has seen the querying node sign. `None` unless the query set `wants_watermarks`.
    pub seen: Option<Watermarks>,
    /// The time since which the replying peer has been running and recording the querying node's signatures. This tells the querying node
    /// how far back the peer's records go. A peer that omits it vouches for nothing.
    pub since: Option<Time>,
    /// The time since which the replying peer has been in uninterrupted contact with the querying node. It may have missed that node's
    /// signatures before then. A peer that omits it vouches for nothing.
    pub linked_since: Option<Time>,
    /// The ID of another process that is running with the querying node's identity, if any. If there are several, this is the oldest.
    pub duplicate: Option<InstanceId>,
}

/// Identifies an incoming `WatermarkQuery`, so that this node's reply can be matched to it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct WatermarkQueryId(pub u64);

/// The state of the rollback check, which detects an outdated slashing DB or a second process with this node's keys.
///
/// Nodes run the check for each other. So this holds both the highest epochs and slot that each peer was seen to sign, and what the peers
/// have reported about this node.
#[derive(Debug)]
pub(crate) struct RollbackCheck {
    pub(crate) instance: InstanceId,
    /// For each peer and validator, the highest epochs and slot that the peer was seen to sign. Only partial signatures that passed this
    /// node's checks count, so the size is bounded by peers × validators.
    seen: PeerWatermarks,
    /// The time since which this node has been recording its peers' signatures. It tells peers how far back they can rely on the record
    /// when they check their slashing DBs. Downtime of up to one slot does not reset it.
    recording_since: Time,
    links: Links,
    /// For each validator, the highest attestation source epoch, attestation target epoch and block slot for which this process has sent
    /// peers a partial signature.
    sent: Watermarks,
    /// For each validator, the highest epochs and slot that another process has signed with this node's key shares, according to peers.
    /// That process may be an earlier run of this node, or a second running copy.
    ///
    /// The slashing DB has been given these values too, so it refuses new conflicting messages. But it may have permitted a conflicting
    /// message before then. This map is used to find and revoke such permits.
    foreign: Watermarks,
    pub(crate) duplicates: DuplicateDetector,
    pub(crate) trust: Trust,
    /// Which attestations and blocks this node was allowed to sign when it last checked. While the slashing DB might be outdated, that is
    /// either none, or only those after a certain epoch and slot.
    ///
    /// When the current `Clearance` differs from this one, duties that were held back are retried.
    previous_clearance: Clearance,
    /// Whether the latest attestation was held back because it could be a surround vote. Its source epoch was low enough to surround an
    /// earlier attestation that may be missing from the slashing DB. The risk ends once the chain justifies a later epoch.
    awaits_justification: bool,
    pub(crate) own_duplicates: OwnDuplicates,
    /// The timestamp in each peer's latest `WatermarkReply`, by that peer's clock.
    ///
    /// The next query echoes the timestamp, to prove that this process was running at that time. The peer uses such proofs to tell a
    /// restart from two copies of this node running at once.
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

    /// Loads the record of what the peers have signed, as saved before the restart. Peers query the record to check that their slashing DBs
    /// are up to date.
    ///
    /// Peers also need to know how far back the record is complete. They resend the signatures that this node missed in a short downtime.
    /// So after a downtime of at most `max_downtime_ns`, the record still counts as complete since `memory.since`. After a longer downtime,
    /// it counts as complete only since the restart.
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

    /// Records that `peer` signed an attestation or a block for the validator `key`. `highest` holds the attestation's source and target
    /// epochs, or the block's slot. Only the highest values seen are kept.
    pub(crate) fn see(&mut self, peer: PeerIndex, key: GroupKey, highest: Watermark) {
        raise(self.seen.entry(peer).or_default(), key, highest);
    }

    /// Records a peer's periodic query, with which it can ask what this node has seen it sign.
    ///
    /// The query shows that the peer is still in contact. It also identifies the sending process, so this node can detect that two
    /// processes are running as the same peer.
    pub(crate) fn record_query(&mut self, peer: PeerIndex, query: &WatermarkQuery, now: Time) {
        self.duplicates.note_query(peer, query, now);
        self.links.record_query(peer, now);
    }

    /// Stores the time since which `peer` has seen everything that this node signed. Before that time, the peer may have missed signatures,
    /// so its report cannot show that the slashing DB is up to date.
    ///
    /// The time is the later of two from the peer's `WatermarkReply`: when the peer began recording (`peer_recording_since`), and when its
    /// unbroken contact with this node began (`linked_since`).
    ///
    /// Both times are by the peer's clock. If one is missing, or `clocks_agree` is false, the peer vouches for no period.
    pub(crate) fn note_peer_coverage(
        &mut self,
        peer: PeerIndex,
        peer_recording_since: Option<Time>,
        linked_since: Option<Time>,
        clocks_agree: bool,
    ) {
        // A time from the peer's clock is useless if that clock disagrees with the local clock.
        let recording_since = peer_recording_since.filter(|_| clocks_agree && linked_since.is_some());
        self.trust.set_recording_since(peer, recording_since);
        self.trust.set_linked_since(peer, linked_since);
    }

    /// Records that this process sent its peers a partial signature for an attestation or a block. When a peer later reports that
    /// signature, it is then not mistaken for one made by another process with this node's key shares.
    pub(crate) fn note_sent(&mut self, key: GroupKey, highest: Watermark) {
        raise(&mut self.sent, key, highest);
    }

    /// Stores a peer's claim: for each validator, the highest attestation epochs and block slot that the peer says it has seen this node
    /// sign.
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

    /// Records that another process has signed with this node's key share for the validator `key`. That process is an earlier run of this
    /// node, or a second copy.
    ///
    /// `highest` has the attestation epochs and block slot that peers have seen signed, but that the slashing DB lacked. They are kept in
    /// memory for `conflicts_with_other_process`.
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

    /// Returns a snapshot of the highest epochs and slot that this node has seen each peer sign. It is saved across restarts, so that this
    /// node can still warn a peer whose slashing DB is outdated.
    pub(crate) fn memory(&self, now: Time) -> PeerMemory {
        let linked = self.links.unbroken(now);
        PeerMemory { seen: self.seen.clone(), since: self.recording_since, linked, until: now }
    }

    pub(crate) fn all_seen(&self) -> &PeerWatermarks {
        &self.seen
    }

    /// Returns the number of watermarks that this node stores for its peers. A watermark is the highest source epoch, target epoch and
    /// block slot that one peer has signed for one validator.
    pub(crate) fn watermark_count(&self) -> usize {
        self.seen.values().map(Watermarks::len).sum()
    }

    /// Builds the reply to a peer's `WatermarkQuery`. It says whether a second process is running with that peer's identity. If requested,
    /// it also gives the highest epochs and slot that this node has seen the peer sign.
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

    /// Builds the periodic query to the peer `to`. Until the peer has reported the highest epochs and slot that it has seen this node sign,
    /// the query asks for them.
    ///
    /// The query also lets the peer detect a second copy of this node. For that, it carries this process's ID and echoes the timestamp of
    /// the peer's last reply.
    pub(crate) fn query(&self, to: PeerIndex) -> WatermarkQuery {
        WatermarkQuery {
            instance: self.instance,
            echo: self.reply_timestamps.get(&to).copied(),
            wants_watermarks: self.trust.awaits_claim_of(to),
        }
    }

    /// Stores the timestamp from a peer's reply, to echo it in the next query to that peer.
    ///
    /// The echoes prove to the peer in which period this process was running. After a restart, the periods of the old and the new process
    /// follow each other. If two copies of the node run at once, their periods overlap.
    pub(crate) fn note_reply_time(&mut self, peer: PeerIndex, at: Time) {
        self.reply_timestamps.insert(peer, at);
    }

    /// Returns true if it is time to send the peers the next `WatermarkQuery`, which asks what they have seen this node sign. If so, also
    /// restarts the timer.
    ///
    /// Queries normally go out twice a slot. While the check for an outdated slashing DB blocks all attestations and blocks, the replies
    /// are urgent, so queries go out twelve times a slot.
    pub(crate) fn poll_query_timer(&mut self, now: Time, window: &Window) -> bool {
        if now < self.query_at {
            return false;
        }
        let is_urgent = self.trust.clearance() == Clearance::Nothing;
        self.query_at = if is_urgent {
            Time(now.0.saturating_add((window.slot_ns() / 12).max(1)))
        } else {
            window.next_beat(now)
        };
        true
    }

    /// Returns whether the limits on which attestations and blocks this node may sign (its `Clearance`) have changed since the previous
    /// call. The limits apply while the slashing DB might be outdated, and change as peers report what they have seen this node sign.
    pub(crate) fn poll_clearance_change(&mut self) -> bool {
        let clearance = self.trust.clearance();
        let has_changed = clearance != self.previous_clearance;
        self.previous_clearance = clearance;
        has_changed
    }

    /// Checks whether the attestations or blocks in `items` may be signed. There are two reasons to refuse:
    ///
    /// - [`Reason::RunTwice`]: another process is running as this node, and it started first.
    /// - [`Reason::LedgerUnwitnessed`]: the slashing DB may be an outdated copy, and an item could conflict with a signature that is
    ///   missing from it.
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

    /// Returns why the node must not sign attestations of `epoch`, or `None` if it may sign. [`Reason::LedgerUnwitnessed`] means that the
    /// slashing DB may be an outdated copy, and an attestation could conflict with one that is missing from it.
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

    /// Returns when the check for an outdated slashing DB next has timed work to do, such as querying the peers.
    pub(crate) fn deadline(&self, now: Time, window: &Window) -> Time {
        self.trust.deadline(now, window).map_or(self.query_at, |at| at.min(self.query_at))
    }
}

/// Raises the highest signed source epoch, target epoch and block slot that `watermarks` holds for the validator to at least those in
/// `highest`. None is ever lowered.
fn raise(watermarks: &mut Watermarks, key: GroupKey, highest: Watermark) {
    let known = watermarks.entry(key).or_default();
    *known = known.raised_to(highest);
}
