//! Tracks the evidence about one beacon node: its announced heads, its sync status and its attestation data.

use std::collections::{BTreeMap, VecDeque};

use eth::{AttestationData, Checkpoint, Epoch, Root, Slot};
use qbft::Time;

use super::clients::Clients;
use super::condition::{Condition, Steady};
use super::report::{Checkpoints, Role, SyncStatus};
use crate::window::Window;
use crate::{BeaconNodeId, Head};

/// How many of each beacon node's latest head events are remembered, for comparing the beacon nodes' chains. Older heads are not needed, on
/// the assumption that a beacon node refuses to serve attestation data once it lags that far.
const REMEMBERED_HEADS: usize = 64;

/// The maximum age, in slots, at which information from a beacon node counts as recent. It has two uses:
///
/// - A head event is evidence of a fork only if its block was at most this old on arrival. A beacon node that is catching up announces
///   older blocks.
/// - When this node takes a vote among its beacon nodes, attestation data of at most this age counts even if its beacon node has since
///   failed. The same limit applies to the last response of a failing beacon node that may be on another fork.
const GRACE_SLOTS: u64 = 2;

/// The maximum age, in epochs, of a head block that can show that a beacon node is on a different fork from the others. A beacon node with
/// an older head may not be following a live fork at all, and may simply have stopped importing blocks.
const FORK_EPOCHS: u64 = 2;

/// Everything that this node has observed about one of its beacon nodes.
#[derive(Debug)]
pub(super) struct Endpoint {
    pub(super) role: Role,
    pub(super) clients: Clients,
    pub(super) steady: Steady,
    /// The heads that the beacon node has announced, latest first.
    heads: VecDeque<Head>,
    pub(super) tip: Option<Tip>,
    pub(super) status: Option<SyncStatus>,
    pub(super) has_no_status: bool,
    /// True if the last two sync statuses both reported an unverified head or an offline execution client. If there has been only one
    /// status, that one decides. Two are needed because under Gloas a healthy beacon node may be optimistic for a moment in each slot.
    pub(super) keeps_lacking_execution: bool,
    votes: BTreeMap<Epoch, AttestationData>,
    /// The slot for which attestation data was last requested. Includes the root of that slot's block, if the block was announced before
    /// the request.
    requested: Option<(Slot, Option<Root>)>,
    /// When the pending attestation data request was sent, if there is one.
    waiting_since: Option<Time>,
    /// When the attestation data requests started failing, if they are still failing.
    failing_since: Option<Time>,
    /// The first and last slot of the current run of failed attestation data requests.
    failed_slots: (Slot, Slot),
    /// Whether the beacon node's latest event or sync status was optimistic.
    is_optimistic: bool,
    /// True if the beacon node announced one block in a head event, but then served attestation data that votes for a different block.
    ///
    /// The beacon node then counts as unreliable, and its head events are not trusted while another beacon node is healthy.
    pub(super) is_unserved: bool,
    last_response_at: Option<Time>,
    /// A moving average of the response time for attestation data.
    pub(super) latency_ns: Option<i64>,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Tip {
    pub(super) root: Root,
    /// The other local beacon nodes that are known to have had this head block in their chain. One bit per `BeaconNodeId`. The beacon node
    /// whose head this is does not count.
    sharers: u64,
    /// The slot of the block `root`, if the beacon node announced that block as its head within `GRACE_SLOTS` slots. `None` otherwise.
    ///
    /// The slot is used to detect forks. If another beacon node passes this slot without importing the block, the two are on different
    /// forks. A late announcement is no such evidence, because a beacon node announces old heads while it catches up.
    timely_slot: Option<Slot>,
}

impl Tip {
    pub(super) fn share_with(&mut self, other: BeaconNodeId) {
        self.sharers |= 1 << other.0;
    }

    pub(super) fn is_shared_with(&self, other: BeaconNodeId) -> bool {
        self.sharers & 1 << other.0 != 0
    }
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
            keeps_lacking_execution: false,
            votes: BTreeMap::new(),
            requested: None,
            waiting_since: None,
            failing_since: None,
            failed_slots: (Slot(0), Slot(0)),
            is_optimistic: false,
            is_unserved: false,
            last_response_at: None,
            latency_ns: None,
        }
    }

    pub(super) fn note_head(&mut self, head: Head, now: Time, window: &Window) {
        self.last_response_at = Some(now);
        self.heads.retain(|known| known.root != head.root);
        self.heads.push_front(head);
        self.heads.truncate(REMEMBERED_HEADS);
        self.is_optimistic = head.is_optimistic;
        if !head.is_optimistic {
            let is_timely = window.slot_at(now).0 <= head.slot.0.saturating_add(GRACE_SLOTS);
            let timely_slot = if is_timely { Some(head.slot) } else { None };
            self.set_tip(head.root, timely_slot);
        }
    }

    fn set_tip(&mut self, root: Root, timely_slot: Option<Slot>) {
        let tip = self.tip.filter(|tip| tip.root == root).unwrap_or(Tip { root, sharers: 0, timely_slot });
        self.tip = Some(Tip { timely_slot: tip.timely_slot.or(timely_slot), ..tip });
    }

    pub(super) fn note_status(&mut self, status: Option<SyncStatus>, now: Time) {
        self.has_no_status = status.is_none();
        if let Some(reported) = status {
            self.keeps_lacking_execution =
                reported.lacks_execution && self.status.is_none_or(|previous| previous.lacks_execution);
            self.status = status;
            self.last_response_at = Some(now);
            self.is_optimistic = reported.lacks_execution;
        }
    }

    /// Calls a spare (backup) beacon node into service if `is_needed`, and otherwise makes it idle.
    ///
    /// In both cases, its recorded heads and sync status are cleared. An idle beacon node is not monitored, so those records would miss the
    /// blocks from its idle period.
    pub(super) fn call(&mut self, is_needed: bool) {
        self.steady = Steady::new(if is_needed { Condition::Healthy } else { Condition::Idle });
        self.status = None;
        self.tip = None;
        self.heads.clear();
    }

    /// Whether `block` might still be optimistic on this beacon node. True if its latest head event or sync status was optimistic, and it
    /// has not announced `block` as verified.
    ///
    /// The beacon node may have verified the block since. It sends no event for that, so only the next sync status would show it.
    pub(super) fn may_lack_verdict_on(&self, block: Root) -> bool {
        self.is_optimistic && self.announced(block).is_none_or(|head| head.is_optimistic)
    }

    pub(super) fn note_request(&mut self, slot: Slot, now: Time) {
        if !self.was_queried_after(slot) {
            self.requested = Some((slot, self.head().filter(|head| head.slot == slot).map(|head| head.root)));
            self.waiting_since.get_or_insert(now);
        }
    }

    /// Records the beacon node's response to an attestation data request for `slot`. `data` is `None` if the request failed.
    ///
    /// A failure is ignored if the beacon node has already returned data for this slot or a later one, because many beacon nodes reject
    /// requests for past slots.
    pub(super) fn note_vote(
        &mut self,
        slot: Slot,
        data: Option<AttestationData>,
        now: Time,
        window: &Window,
    ) {
        let epoch = window.spec().epoch_of(slot);
        let latest = self.latest_vote().map(|vote| vote.slot);
        let is_latest = latest <= Some(slot);
        let since = if is_latest { self.waiting_since.take() } else { None };
        // Late in an epoch's last slot, Lodestar has been seen to name the source of the next epoch.
        let is_of_slot = |data: &AttestationData| {
            data.slot == slot && data.target.epoch == epoch && data.source.epoch.0 < epoch.0.max(1)
        };
        let Some(data) = data.filter(is_of_slot) else {
            if latest < Some(slot) {
                let first_failed = if self.failing_since.is_some() { self.failed_slots.0 } else { slot };
                self.failed_slots = (first_failed, slot);
                self.failing_since.get_or_insert(since.unwrap_or(now));
            }
            return;
        };
        self.last_response_at = Some(now);
        if self.votes.get(&epoch).is_none_or(|vote| vote.slot <= slot) {
            self.votes.insert(epoch, data);
            self.votes.retain(|kept, _| kept.0.saturating_add(1) >= epoch.0);
        }
        if !is_latest {
            return;
        }
        let root = data.beacon_block_root;
        let expected = self.requested.filter(|(requested, _)| *requested == slot).and_then(|(_, root)| root);
        self.is_unserved = expected.is_some_and(|expected| expected != root)
            && self.head().is_some_and(|head| head.root != root);
        self.failing_since = None;
        if let Some(took_ns) = since.map(|since| now.0.saturating_sub(since.0)) {
            self.latency_ns = Some(self.latency_ns.map_or(took_ns, |previous| previous.midpoint(took_ns)));
        }
        if self.announced(root).is_none() {
            self.set_tip(root, None);
        }
    }

    pub(super) fn head(&self) -> Option<&Head> {
        self.heads.front()
    }

    pub(super) fn announced(&self, block: Root) -> Option<&Head> {
        self.heads.iter().find(|head| head.root == block)
    }

    /// Returns the blocks that the beacon node announced as its head in `slot`, except the one that its latest attestation data, if any,
    /// votes for. Optimistic heads are ignored. Returns nothing unless the beacon node announced at least two heads for `slot`.
    ///
    /// If no other local beacon node has seen one of these blocks, the caller treats this beacon node as unreliable.
    pub(super) fn rival_heads(&self, slot: Slot) -> impl Iterator<Item = Root> {
        let of_slot = move || self.heads.iter().filter(move |head| head.slot == slot && !head.is_optimistic);
        let has_several = of_slot().count() > 1;
        let served = self.latest_vote().map(|vote| vote.beacon_block_root);
        of_slot().map(|head| head.root).filter(move |root| has_several && Some(*root) != served)
    }

    /// Returns the number of non-optimistic heads after `slot` that the beacon node has announced.
    pub(super) fn heads_after(&self, slot: Slot) -> usize {
        self.heads.iter().filter(|head| head.slot > slot && !head.is_optimistic).count()
    }

    /// Whether the beacon node recently had `block` in its chain, even if a reorg has since removed the block. True if the beacon node
    /// announced the block as a non-optimistic head, or named it in its latest attestation data.
    pub(super) fn has_had(&self, block: Root) -> bool {
        let names = |vote: &AttestationData| {
            [vote.beacon_block_root, vote.target.root, vote.source.root].contains(&block)
        };
        self.announced(block).is_some_and(|head| !head.is_optimistic) || self.votes.values().any(names)
    }

    pub(super) fn vote(&self, epoch: Epoch) -> Option<&AttestationData> {
        self.votes.get(&epoch)
    }

    /// Returns the beacon node's current source and target checkpoints for `epoch`, based on its latest attestation data. `None` if it has
    /// returned no data for that epoch.
    ///
    /// If the epoch's first block was late, that data still has an earlier block as its target. Some beacon nodes keep serving such stale
    /// data for the rest of the slot. So once the beacon node has announced the late block as verified, this returns that block as the
    /// target.
    pub(super) fn present_checkpoints(&self, epoch: Epoch, window: &Window) -> Option<Checkpoints> {
        let vote = self.vote(epoch)?;
        let first_slot = window.spec().first_slot(epoch);
        let mut since_target = self.heads.iter().take_while(|head| head.root != vote.target.root);
        let late = since_target.find(|head| head.slot == first_slot && !head.is_optimistic);
        let root = match late {
            Some(head) if vote.beacon_block_root == vote.target.root => head.root,
            _ => vote.target.root,
        };
        Some(Checkpoints { source: vote.source, target: Checkpoint { epoch, root } })
    }

    /// Whether `target` could have been this beacon node's attestation target until the first block of `target.epoch` arrived.
    ///
    /// Until an epoch's first block arrives, a beacon node uses its head from an earlier epoch as the checkpoint root. So the result is
    /// true if `target.root` is a block from before `target.epoch`, and the beacon node announced that block as a non-optimistic head.
    pub(super) fn had_as_target(&self, target: Checkpoint, window: &Window) -> bool {
        let first_slot = window.spec().first_slot(target.epoch);
        self.announced(target.root).is_some_and(|head| head.slot < first_slot && !head.is_optimistic)
    }

    pub(super) fn latest_vote(&self) -> Option<&AttestationData> {
        self.votes.values().next_back()
    }

    /// Whether attestation data for `slot` or later was requested from this beacon node, or received from it. Responses count too, because
    /// some requests are not addressed to a specific beacon node, and only the response shows which one handled them.
    pub(super) fn was_queried_for(&self, slot: Slot) -> bool {
        self.requested.map(|(requested, _)| requested).max(self.latest_vote().map(|vote| vote.slot))
            >= Some(slot)
    }

    fn was_queried_after(&self, slot: Slot) -> bool {
        self.requested.is_some_and(|(requested, _)| requested > slot)
    }

    /// Whether the beacon node can be expected to return attestation data. False in two cases:
    ///
    /// - The beacon node looks hung. A request has been pending for a whole slot, and no response or event has arrived for a slot and a
    ///   half.
    /// - The latest request for attestation data failed.
    ///
    /// The second case allows a second chance while a new request is pending. For that, all failures since the last success must be in one
    /// slot, and the beacon node must still report its sync status.
    pub(super) fn is_responsive(&self, now: Time, window: &Window) -> bool {
        let is_overdue = |since: Time| now.0.saturating_sub(since.0) >= window.slot_ns();
        // The errors of one slot do not end the wait for the next request.
        let has_second_chance = self.failed_slots.0 == self.failed_slots.1 && self.waiting_since.is_some();
        (self.failing_since.is_none() || (has_second_chance && !self.has_no_status))
            && (!self.waiting_since.is_some_and(is_overdue)
                || is_within_timeout(self.last_response_at, now, window))
    }

    /// Whether this beacon node takes part in the vote among the local beacon nodes on the checkpoints for `epoch`. It does in any of these
    /// cases:
    ///
    /// - It is responsive.
    /// - It has returned attestation data for `epoch`, and either that data is at most `GRACE_SLOTS` old or `epoch` is over.
    /// - It began to fail less than a slot and a half ago, and still reports its sync status.
    /// - It may be on a different fork from the others, and has sent some response within `GRACE_SLOTS`. A beacon node on a fork with few
    ///   blocks may believe that it is syncing and return errors, although its fork is the valid one.
    ///
    /// `insists` must return true if the beacon node may be on a different fork.
    pub(super) fn counts(
        &self,
        epoch: Epoch,
        insists: impl Fn() -> bool,
        now: Time,
        window: &Window,
    ) -> bool {
        let present = window.slot_at(now);
        let is_recent = |slot: Slot| present.0 <= slot.0.saturating_add(GRACE_SLOTS);
        let is_recently = |at: Option<Time>| at.is_some_and(|at| is_recent(window.slot_at(at)));
        let has_said =
            |vote: &AttestationData| is_recent(vote.slot) || epoch < window.spec().epoch_of(present);
        self.is_responsive(now, window)
            || self.vote(epoch).is_some_and(has_said)
            || (is_within_timeout(self.failing_since, now, window) && !self.has_no_status)
            || (is_recently(self.last_response_at) && insists())
    }

    /// Whether this beacon node and `other` are on different forks. They are if this beacon node has a recent, verified head block, and
    /// `other` has reached that block's slot without importing the block.
    ///
    /// To show that `other` skipped the block, its head events must include one for an earlier slot, and one for the same or a later slot.
    /// Without both events, `in_doubt` decides.
    ///
    /// If this beacon node announced its head late or not at all, only the head slot from its sync status is used. The result is then true
    /// if `other` announced heads before and after that slot, but none for that slot.
    pub(super) fn is_apart_from(
        &self,
        (id, other): (BeaconNodeId, &Endpoint),
        in_doubt: bool,
        now: Time,
        window: &Window,
    ) -> bool {
        let oldest = window.slot_at(now).0.saturating_sub(FORK_EPOCHS * window.spec().slots_per_epoch);
        let reached = other.head().map(|head| head.slot).max(other.status.map(|status| status.head_slot));
        let is_passed = |slot: Slot| oldest <= slot.0 && Some(slot) <= reached;
        // A stream that has fallen silent says nothing of later blocks.
        let was_received = |slot: Slot| {
            other.heads.iter().any(|head| head.slot < slot)
                && other.heads.iter().any(|head| head.slot >= slot)
        };
        if self.head().is_some_and(|head| head.is_optimistic && other.has_had(head.root)) {
            return false;
        }
        if let Some((tip, slot)) = self.tip.and_then(|tip| Some((tip, tip.timely_slot?))) {
            return is_passed(slot) && !tip.is_shared_with(id) && (in_doubt || was_received(slot));
        }
        let reported = self.status.filter(|status| !status.lacks_execution).map(|status| status.head_slot);
        reported.is_some_and(|slot| {
            is_passed(slot) && was_received(slot) && other.heads.iter().all(|head| head.slot != slot)
        })
    }

    pub(super) fn lacks_execution(&self) -> bool {
        self.status.is_some_and(|status| status.lacks_execution)
    }

    /// Whether the beacon node's head events should not be trusted. There are two cases:
    ///
    /// - The beacon node responds, but returns no attestation data for the heads that it announces.
    /// - The beacon node is on a different branch of the chain from this node's other beacon nodes.
    pub(super) fn is_suspect(&self) -> bool {
        let misleads = |condition| matches!(condition, Condition::OtherFork | Condition::Unreliable);
        self.is_unserved || misleads(self.steady.condition) || misleads(self.steady.seen)
    }

    /// Whether the beacon node shows no sign of a problem, such as syncing, lagging or being on another fork. All of these must hold:
    ///
    /// - Its condition in the latest slot was `Healthy`.
    /// - Its longer-term condition, which changes only after several slots, is `Healthy` too.
    /// - Its attestation data matches the head that it announced.
    pub(super) fn is_sound(&self) -> bool {
        [self.steady.condition, self.steady.seen] == [Condition::Healthy; 2] && !self.is_unserved
    }

    /// Whether the beacon node has not responded to any request in `slot` or the slot before.
    pub(super) fn is_down(&self, slot: Slot) -> bool {
        let has_voted = self.latest_vote().is_some_and(|vote| vote.slot.0.saturating_add(1) >= slot.0);
        self.has_no_status && (self.failing_since.is_some() || !has_voted)
    }

    pub(super) fn is_unreliable(&self) -> bool {
        self.failing_since.is_some() || self.is_unserved
    }
}

/// Whether `since` is less than a slot and a half ago. False for `None`.
///
/// A slot and a half is how long this node keeps waiting for attestation data from a hung or failing beacon node. The time must be longer
/// than the normal gap between two sync status responses, about one slot. It must also be shorter than a validator client's wait for
/// attestation data, so that the duty can still go ahead.
fn is_within_timeout(since: Option<Time>, now: Time, window: &Window) -> bool {
    since.is_some_and(|since| now.0.saturating_sub(since.0) < window.slot_ns() / 2 * 3)
}

#[cfg(test)]
mod tests;
