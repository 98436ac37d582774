//! What has been seen of one beacon node.

use std::collections::{BTreeMap, VecDeque};

use eth::{AttestationData, Epoch, Root, Slot};
use qbft::Time;

use super::clients::Clients;
use super::condition::{Condition, Steady};
use super::report::{Role, SyncStatus};
use crate::Head;
use crate::window::Window;

/// How many announced heads are remembered. A beacon node that is further behind gives no attestation data.
const REMEMBERED_HEADS: usize = 64;

/// For so many slots the checkpoints of a beacon node count after it has stopped answering, and its last sign of life counts as recent.
const GRACE_SLOTS: u64 = 2;

/// One beacon node.
#[derive(Debug)]
pub(super) struct Endpoint {
    pub(super) role: Role,
    pub(super) clients: Clients,
    pub(super) steady: Steady,
    /// The heads that it has announced, the latest first.
    heads: VecDeque<Head>,
    pub(super) tip: Option<Tip>,
    /// Its latest sync status.
    pub(super) status: Option<SyncStatus>,
    /// Whether the latest request for the sync status has failed.
    has_no_status: bool,
    /// Its latest attestation data of the present epoch and of the one before.
    votes: BTreeMap<Epoch, AttestationData>,
    /// The latest request for attestation data: its slot, and the block of that slot that had been announced by then.
    asked: Option<(Slot, Option<Root>)>,
    /// Since when a request for attestation data is without a response.
    waiting_since: Option<Time>,
    has_failed: bool,
    /// Whether its latest attestation data lacked the head that it had announced.
    is_unserved: bool,
    /// Whether it contradicts another beacon node, and has blocks of its own.
    pub(super) insists: bool,
    heard_at: Option<Time>,
    /// How long its attestation data takes, as a moving average.
    pub(super) latency_ns: Option<i64>,
}

/// The latest verified head of a beacon node.
#[derive(Clone, Copy, Debug)]
pub(super) struct Tip {
    pub(super) root: Root,
    /// Whether another beacon node has had this block on its chain.
    pub(super) is_shared: bool,
    /// Whether the block was announced while it was new. The heads of a beacon node that catches up are old.
    is_timely: bool,
}

impl Endpoint {
    pub(super) fn new(role: Role) -> Endpoint {
        Endpoint {
            role,
            clients: Clients::default(),
            steady: Steady::new(if role == Role::Spare { Condition::Idle } else { Condition::Healthy }),
            heads: VecDeque::new(),
            tip: None,
            status: None,
            has_no_status: false,
            votes: BTreeMap::new(),
            asked: None,
            waiting_since: None,
            has_failed: false,
            is_unserved: false,
            insists: false,
            heard_at: None,
            latency_ns: None,
        }
    }

    pub(super) fn note_head(&mut self, head: Head, now: Time, window: &Window) {
        self.heard_at = Some(now);
        self.heads.retain(|known| known.root != head.root);
        self.heads.push_front(head);
        self.heads.truncate(REMEMBERED_HEADS);
        if !head.is_optimistic {
            self.set_tip(head.root, window.slot_at(now).0 <= head.slot.0.saturating_add(GRACE_SLOTS));
        }
    }

    fn set_tip(&mut self, root: Root, is_timely: bool) {
        let tip =
            self.tip.filter(|tip| tip.root == root).unwrap_or(Tip { root, is_shared: false, is_timely });
        self.tip = Some(Tip { is_timely: tip.is_timely || is_timely, ..tip });
    }

    pub(super) fn note_status(&mut self, status: Option<SyncStatus>, now: Time) {
        self.has_no_status = status.is_none();
        if status.is_some() {
            (self.status, self.heard_at) = (status, Some(now));
        }
    }

    pub(super) fn note_request(&mut self, slot: Slot, now: Time) {
        if !self.was_asked_after(slot) {
            self.asked = Some((slot, self.head().filter(|head| head.slot == slot).map(|head| head.root)));
            self.waiting_since.get_or_insert(now);
        }
    }

    /// Takes the response to a request for the slot's attestation data. Many beacon nodes refuse past slots, which says nothing of them.
    pub(super) fn note_vote(
        &mut self,
        slot: Slot,
        data: Option<AttestationData>,
        now: Time,
        window: &Window,
    ) {
        let (epoch, latest) = (window.spec().epoch_of(slot), self.latest_vote().map(|vote| vote.slot));
        let is_latest = latest <= Some(slot);
        let since = self.waiting_since.take_if(|_| is_latest);
        let Some(data) = data.filter(|data| data.slot == slot && data.target.epoch == epoch) else {
            self.has_failed |= latest < Some(slot);
            return;
        };
        self.heard_at = Some(now);
        if self.votes.get(&epoch).is_none_or(|vote| vote.slot <= slot) {
            self.votes.insert(epoch, data);
            self.votes.retain(|kept, _| kept.0.saturating_add(1) >= epoch.0);
        }
        if !is_latest {
            return;
        }
        let root = data.beacon_block_root;
        let expected = self.asked.filter(|(asked, _)| *asked == slot).and_then(|(_, root)| root);
        self.is_unserved = expected.is_some_and(|expected| expected != root)
            && self.head().is_some_and(|head| head.root != root);
        self.has_failed = false;
        if let Some(took_ns) = since.map(|since| now.0.saturating_sub(since.0)) {
            self.latency_ns = Some(self.latency_ns.map_or(took_ns, |former| former.midpoint(took_ns)));
        }
        if self.announced(root).is_none() {
            self.set_tip(root, false);
        }
    }

    pub(super) fn head(&self) -> Option<&Head> {
        self.heads.front()
    }

    pub(super) fn announced(&self, block: Root) -> Option<&Head> {
        self.heads.iter().find(|head| head.root == block)
    }

    /// How many verified heads it has announced after the slot.
    pub(super) fn heads_after(&self, slot: Slot) -> usize {
        self.heads.iter().filter(|head| head.slot > slot && !head.is_optimistic).count()
    }

    /// Whether the block has been on its chain, as far as its events and its attestation data show.
    pub(super) fn has_had(&self, block: Root) -> bool {
        let names = |vote: &AttestationData| {
            [vote.beacon_block_root, vote.target.root, vote.source.root].contains(&block)
        };
        self.announced(block).is_some_and(|head| !head.is_optimistic) || self.votes.values().any(names)
    }

    pub(super) fn vote(&self, epoch: Epoch) -> Option<&AttestationData> {
        self.votes.get(&epoch)
    }

    pub(super) fn latest_vote(&self) -> Option<&AttestationData> {
        self.votes.values().next_back()
    }

    pub(super) fn was_asked_for(&self, slot: Slot) -> bool {
        self.asked.is_some_and(|(asked, _)| asked >= slot)
    }

    fn was_asked_after(&self, slot: Slot) -> bool {
        self.asked.is_some_and(|(asked, _)| asked > slot)
    }

    /// Whether attestation data can be expected of it. A slow beacon node is told from a hung one by any sign of life within a slot.
    pub(super) fn answers(&self, now: Time, window: &Window) -> bool {
        let silent_since = self.waiting_since.map(|since| self.heard_at.map_or(since, |at| at.max(since)));
        !self.has_failed && silent_since.is_none_or(|since| now.0.saturating_sub(since.0) < window.slot_ns())
    }

    /// Whether it has a vote on the epoch's checkpoints. One that insists keeps its vote while it lives, also if it gives no attestation
    /// data, because a client that rightly stays on a fork with few blocks calls itself syncing.
    pub(super) fn counts(&self, epoch: Epoch, now: Time, window: &Window) -> bool {
        let is_recent = |slot: Slot| window.slot_at(now).0 <= slot.0.saturating_add(GRACE_SLOTS);
        self.answers(now, window)
            || self.vote(epoch).is_some_and(|vote| is_recent(vote.slot))
            || (self.insists && self.heard_at.is_some_and(|at| is_recent(window.slot_at(at))))
    }

    /// Whether its head is a new block that no other beacon node has had.
    pub(super) fn has_own_branch(&self) -> bool {
        self.tip.is_some_and(|tip| tip.is_timely && !tip.is_shared)
    }

    pub(super) fn lacks_execution(&self) -> bool {
        self.status.is_some_and(|status| status.lacks_execution)
    }

    /// Whether its announcements are in doubt.
    pub(super) fn is_suspect(&self) -> bool {
        let misleads = |condition| matches!(condition, Condition::OtherFork | Condition::Unreliable);
        self.is_unserved || misleads(self.steady.condition) || misleads(self.steady.seen)
    }

    /// Whether nothing at all speaks against it.
    pub(super) fn is_sound(&self) -> bool {
        [self.steady.condition, self.steady.seen] == [Condition::Healthy; 2] && !self.is_unserved
    }

    /// Whether it has responded to nothing in the slot or the one before.
    pub(super) fn is_down(&self, slot: Slot) -> bool {
        let has_voted = self.latest_vote().is_some_and(|vote| vote.slot.0.saturating_add(1) >= slot.0);
        self.has_no_status && (self.has_failed || !has_voted)
    }

    pub(super) fn is_unreliable(&self) -> bool {
        self.has_failed || self.is_unserved
    }
}
