//! Compares a node's local beacon nodes with each other, to decide which checkpoints they confirm, which head to follow, and which beacon
//! node to query first.

use eth::{AttestationData, Checkpoint, Epoch, Root, Slot};
use qbft::Time;

use super::clients::Clients;
use super::condition::Condition;
use super::election::{Ballot, elect};
use super::endpoint::Endpoint;
use super::report::{BeaconReport, BeaconRules, Checkpoints, EndpointReport, Role, SyncStatus};
use crate::window::Window;
use crate::{BeaconNodeId, Head};

/// A beacon node counts as behind if its head lags by this many slots. A lag of one is normal while a block propagates.
const BEHIND_SLOTS: u64 = 2;

/// If there is no peer to compare with, a head counts as behind once it is this many epochs old. A shorter gap may just be empty slots.
const BEHIND_CLOCK_EPOCHS: u64 = 2;

/// How far a beacon node's clock may be ahead of this node's. This is the clock disparity that the gossip rules allow.
const CLOCK_DISPARITY_MS: i64 = 500;

/// A beacon node is ranked as slow if its latency is above 2 × the fastest beacon node's latency + this many nanoseconds.
const SLOW_NS: i64 = 200_000_000;

/// The order in which to try the beacon nodes, for requests that may go to any of them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Ranking {
    /// The beacon nodes to query first, best first.
    pub preferred: Vec<BeaconNodeId>,
    /// The beacon nodes to try, best first, after a request has failed or timed out on all of the `preferred` ones. A "block not found"
    /// response is an answer rather than a failure, so the request then does not go to these.
    pub reserve: Vec<BeaconNodeId>,
    /// The beacon nodes that are on a different fork from the one that most of this node's beacon nodes follow. They receive submissions,
    /// but no queries about the chain. All of them also appear in the `reserve` field, which lists the beacon nodes to try last.
    pub contradicted: Vec<BeaconNodeId>,
    /// Whether to subscribe to and poll the spare beacon nodes too. Main and fallback beacon nodes are always polled. Spares are those
    /// whose provider limits requests, so they are used only while too few others are healthy.
    pub needs_spares: bool,
}

/// The state of a local beacon node, including details that are not shared with peers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EndpointDetail {
    /// The part of the beacon node's state that is shared with peers.
    pub report: EndpointReport,
    pub head_slot: Option<Slot>,
    /// How many slots the head lags behind the best head of the local beacon nodes or the peers.
    pub slots_behind: u64,
    pub latency_ns: Option<i64>,
}

/// Says which attestation target is outdated, when a peer's proposed target differs from this node's only because of timing. The target
/// changes when the epoch's first block arrives, so data fetched before and after that block can differ harmlessly.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OtherTarget {
    /// The peer's target is up to date, and this node's is outdated. This node fetched its attestation data before the epoch's first block
    /// was verified. Its beacon nodes have since verified that block, so their present target matches the peer's.
    Present,
    /// The attestation target that a peer proposed in consensus is outdated, and this node's is current. This node's beacon nodes had the
    /// same target as the peer until they received the epoch's first block.
    Previous,
}

/// Tracks the health, heads and checkpoints of this node's beacon nodes, so that one faulty beacon node can be outvoted.
#[derive(Debug)]
pub(crate) struct LocalBeaconNodes {
    endpoints: Vec<Endpoint>,
    rules: BeaconRules,
    window: Window,
    followed: Option<(BeaconNodeId, Head)>,
    needs_spares: bool,
}

impl LocalBeaconNodes {
    pub(crate) fn new(rules: &BeaconRules, window: &Window) -> LocalBeaconNodes {
        LocalBeaconNodes {
            endpoints: rules.roles.iter().take(BeaconRules::MOST).copied().map(Endpoint::new).collect(),
            rules: rules.clone(),
            window: Window::new(window.spec().clone()),
            followed: None,
            needs_spares: false,
        }
    }

    pub(crate) fn len(&self) -> usize {
        self.endpoints.len()
    }

    pub(crate) fn ids(&self) -> impl Iterator<Item = BeaconNodeId> + use<> {
        (0..=u8::MAX).take(self.len()).map(BeaconNodeId)
    }

    fn all(&self) -> impl Iterator<Item = (BeaconNodeId, &Endpoint)> {
        self.ids().zip(&self.endpoints)
    }

    fn others(&self, id: BeaconNodeId) -> impl Iterator<Item = &Endpoint> {
        self.all().filter(move |(other, _)| *other != id).map(|(_, endpoint)| endpoint)
    }

    fn get(&self, id: BeaconNodeId) -> Option<&Endpoint> {
        self.endpoints.get(usize::from(id.0))
    }

    /// Applies `change` to the state of beacon node `id`. Then records, for each beacon node's latest non-optimistic head, which other
    /// local beacon nodes have had that block as a head or checkpoint.
    ///
    /// That record tells lag from a fork. If another beacon node has had the block and moved on, the beacon node that still has the block
    /// as its head is merely lagging.
    fn update(&mut self, id: BeaconNodeId, change: impl FnOnce(&mut Endpoint, &Window)) {
        let Some(endpoint) = self.endpoints.get_mut(usize::from(id.0)) else { return };
        change(endpoint, &self.window);
        for id in self.ids() {
            let Some(mut tip) = self.get(id).and_then(|endpoint| endpoint.tip) else { continue };
            for (other, endpoint) in self.all() {
                if other != id && !tip.is_shared_with(other) && endpoint.has_had(tip.root) {
                    tip.share_with(other);
                }
            }
            self.endpoints[usize::from(id.0)].tip = Some(tip);
        }
    }

    pub(crate) fn note_status(&mut self, id: BeaconNodeId, status: Option<SyncStatus>, now: Time) {
        self.update(id, |endpoint, _| endpoint.note_status(status, now));
    }

    /// Records which clients a beacon node runs. A known client is kept if the update omits it, because some beacon nodes report their
    /// execution client only while it is responding.
    pub(crate) fn note_clients(&mut self, id: BeaconNodeId, clients: Clients) {
        self.update(id, |endpoint, _| endpoint.clients = clients.or(endpoint.clients));
    }

    pub(crate) fn note_request(&mut self, id: BeaconNodeId, slot: Slot, now: Time) {
        self.update(id, |endpoint, _| endpoint.note_request(slot, now));
    }

    /// Records the result of requesting attestation data from beacon node `id`. `data` is `None` if the request failed, or if the beacon
    /// node may not have verified the attested block's execution payload. Both count as failures.
    pub(crate) fn note_vote(
        &mut self,
        id: BeaconNodeId,
        slot: Slot,
        data: Option<AttestationData>,
        now: Time,
    ) {
        self.update(id, |endpoint, window| endpoint.note_vote(slot, data, now, window));
    }

    pub(crate) fn may_lack_verdict_on(&self, id: BeaconNodeId, block: Root) -> bool {
        self.get(id).is_some_and(|endpoint| endpoint.may_lack_verdict_on(block))
    }

    /// Records a head event from beacon node `id`. Returns true if this node adopts it as its current chain head, which it chooses among
    /// the heads of all its beacon nodes.
    pub(crate) fn note_head(&mut self, id: BeaconNodeId, head: Head, now: Time) -> bool {
        let is_alone = self.len() <= 1;
        let is_early = head.slot > self.window.slot_at(now.plus_ms(CLOCK_DISPARITY_MS));
        if !is_alone && (is_early || self.get(id).is_none()) {
            return false;
        }
        self.update(id, |endpoint, window| endpoint.note_head(head, now, window));
        let is_followed = is_alone || (self.is_believed(id) && self.is_better(id, &head));
        if is_followed {
            self.followed = Some((id, head));
        }
        is_followed
    }

    /// Returns true if this node should adopt `head`, just announced by beacon node `id`, as its current chain head.
    ///
    /// In general, a block with a later slot wins as soon as one beacon node has it. Between two blocks with the same slot, a verified
    /// block beats an optimistic one. After that, the block that more beacon nodes have wins.
    fn is_better(&self, id: BeaconNodeId, head: &Head) -> bool {
        let may_verify =
            |other: &Endpoint| other.is_sound() && other.head().is_some_and(|own| own.root != head.root);
        if head.is_optimistic && self.others(id).any(may_verify) {
            return false;
        }
        let Some((source, present)) = self.followed else { return true };
        if head.root == present.root {
            return *head != present && (source == id || (present.is_optimistic && !head.is_optimistic));
        }
        let support = |root: Root| {
            let has_it = |id: &BeaconNodeId| self.head(*id).is_some_and(|head| head.root == root);
            self.ids().filter(|id| has_it(id) && self.is_believed(*id)).count()
        };
        let rank = |head: &Head| (head.slot, !head.is_optimistic, support(head.root));
        support(present.root) == 0 || rank(head) > rank(&present)
    }

    /// Whether the heads that this beacon node announces are trusted.
    ///
    /// - If it is on another fork right now, they are not. That fork may have more blocks, which would make the other beacon nodes look
    ///   permanently behind.
    /// - If it is unreliable, or was recently on another fork, they are trusted only if no other beacon node is healthy.
    /// - Otherwise, they are trusted.
    pub(crate) fn is_believed(&self, id: BeaconNodeId) -> bool {
        self.get(id).filter(|endpoint| endpoint.is_suspect()).is_none_or(|suspect| {
            suspect.steady.seen != Condition::OtherFork && !self.others(id).any(Endpoint::is_sound)
        })
    }

    pub(crate) fn head(&self, id: BeaconNodeId) -> Option<&Head> {
        self.get(id)?.head()
    }

    pub(crate) fn slot_of(&self, block: Root) -> Option<Slot> {
        self.endpoints.iter().find_map(|endpoint| endpoint.announced(block)).map(|head| head.slot)
    }

    /// Returns the slot of the beacon node's head. This is the later of:
    ///
    /// - The slot in its latest head event.
    /// - The slot of the block that its latest attestation data votes for. If that slot is unknown or the beacon node is unreliable, the
    ///   head slot in its sync status is used instead.
    pub(crate) fn head_slot(&self, id: BeaconNodeId) -> Option<Slot> {
        let endpoint = self.get(id)?;
        let served = match endpoint.latest_vote() {
            Some(vote) if !endpoint.is_unreliable() => self.slot_of(vote.beacon_block_root),
            _ => None,
        };
        endpoint.head().map(|head| head.slot).max(served.or(endpoint.status.map(|status| status.head_slot)))
    }

    /// Returns the highest head slot in the latest sync statuses of the beacon nodes that respond. This can be older than the last head
    /// event, because a beacon node may restart from an earlier head.
    pub(crate) fn stated_head_slot(&self) -> Option<Slot> {
        let responding = self.endpoints.iter().filter(|endpoint| !endpoint.has_no_status);
        responding.filter_map(|endpoint| Some(endpoint.status?.head_slot)).max()
    }

    /// Whether the beacon node's head is at least as new as the head that this node currently follows. A healthy beacon node that sends no
    /// head events is assumed to be current.
    pub(crate) fn is_current(&self, id: BeaconNodeId) -> bool {
        let Some((_, followed)) = self.followed else { return true };
        let sends_no_events = self.head(id).is_none() && self.get(id).is_some_and(Endpoint::is_sound);
        sends_no_events || self.head_slot(id) >= Some(followed.slot)
    }

    pub(crate) fn is_responsive(&self, id: BeaconNodeId, now: Time) -> bool {
        self.get(id).is_some_and(|endpoint| endpoint.is_responsive(now, &self.window))
    }

    /// Whether no beacon node in use was healthy at the last health check, which runs once per slot. If so, this node's view of the chain
    /// may be incomplete.
    pub(crate) fn are_all_unhealthy(&self) -> bool {
        let is_well = |endpoint: &Endpoint| {
            endpoint.steady.seen == Condition::Healthy && endpoint.steady.condition != Condition::Idle
        };
        !self.endpoints.is_empty() && !self.endpoints.iter().any(is_well)
    }

    pub(crate) fn is_idle(&self, id: BeaconNodeId) -> bool {
        self.get(id).is_some_and(|endpoint| endpoint.steady.condition == Condition::Idle)
    }

    /// Returns the beacon nodes that still have to be asked for this slot's attestation data, to learn their source and target checkpoints.
    pub(crate) fn unqueried(&self, slot: Slot, now: Time) -> Vec<BeaconNodeId> {
        let has_other = self.ids().any(|id| !self.is_idle(id) && self.is_responsive(id, now));
        let is_due = |(id, endpoint): &(BeaconNodeId, &Endpoint)| {
            !endpoint.was_queried_for(slot) && (!has_other || !self.is_idle(*id))
        };
        self.all().filter(is_due).map(|(id, _)| id).collect()
    }

    fn ballots<T>(
        &self,
        epoch: Epoch,
        now: Time,
        choice: impl Fn(&Endpoint) -> Option<T>,
    ) -> impl Iterator<Item = (BeaconNodeId, Ballot<T>)> {
        // Beside a spare that has just been called, a beacon node that can verify blocks may be the one that is right.
        let insists = move |id: BeaconNodeId| {
            self.is_apart(id, self.get(id).is_some_and(|endpoint| !endpoint.lacks_execution()), now)
        };
        let counting = self
            .all()
            .filter(move |(id, endpoint)| endpoint.counts(epoch, || insists(*id), now, &self.window));
        counting.map(move |(id, endpoint)| {
            let lacks_execution = endpoint.steady.condition == Condition::NoExecution && !insists(id);
            let is_stalled = self.is_stalled(id, endpoint);
            (id, Ballot { role: endpoint.role, lacks_execution, is_stalled, choice: choice(endpoint) })
        })
    }

    /// Whether beacon node `id` is on a different fork from another local beacon node. That is the case if `id` has a recent block, and a
    /// second beacon node has passed that block's slot without importing the block.
    fn has_own_branch(&self, id: BeaconNodeId, now: Time) -> bool {
        self.is_apart(id, false, now)
    }

    fn is_apart(&self, id: BeaconNodeId, in_doubt: bool, now: Time) -> bool {
        let is_apart = |other: (BeaconNodeId, &Endpoint)| {
            self.get(id).is_some_and(|endpoint| endpoint.is_apart_from(other, in_doubt, now, &self.window))
        };
        self.all().filter(|(other, endpoint)| *other != id && !endpoint.is_unserved).any(is_apart)
    }

    fn checkpoint_ballots(&self, epoch: Epoch, now: Time) -> Vec<Ballot<Checkpoints>> {
        let choice = |endpoint: &Endpoint| endpoint.vote(epoch).map(Checkpoints::from);
        self.ballots(epoch, now, choice).map(|(_, ballot)| ballot).collect()
    }

    /// Returns the source and target checkpoints for `epoch` that win the vote among this node's beacon nodes, based on their attestation
    /// data.
    ///
    /// A beacon node that stops responding is eventually left out. But data that it has already returned counts for `GRACE_SLOTS` more
    /// slots, or without limit if `epoch` is over.
    ///
    /// Returns `None` if no beacon node has returned data, if a pending response could still change the result, or if fewer beacon nodes
    /// agree than the configured quorum.
    pub(crate) fn confirmed(&self, epoch: Epoch, now: Time) -> Option<Checkpoints> {
        elect(&self.checkpoint_ballots(epoch, now), self.rules.quorum)
    }

    /// Checks whether a proposed attestation's target differs from this node's only because of timing. The target changes when the epoch's
    /// first block arrives, so two honest nodes can briefly disagree. `checkpoints` holds the proposed source and target.
    ///
    /// - `Present`: the proposed target is what the local beacon nodes would return now, so this node's data is outdated.
    /// - `Previous`: the proposed target is what they had before that block, so the proposal is outdated.
    /// - `None`: timing does not explain the difference, or the sources differ too.
    ///
    /// If the local beacon nodes disagree, they vote as in `confirmed`. So two of them can outvote one that has imported an invalid block.
    pub(crate) fn other_target(&self, checkpoints: Checkpoints, now: Time) -> Option<OtherTarget> {
        let epoch = checkpoints.target.epoch;
        if self.confirmed(epoch, now)?.source != checkpoints.source {
            return None;
        }
        let is_elected = |holds: &dyn Fn(&Endpoint) -> bool| self.is_elected(epoch, now, holds);
        if is_elected(&|endpoint| endpoint.present_checkpoints(epoch, &self.window) == Some(checkpoints)) {
            return Some(OtherTarget::Present);
        }
        if is_elected(&|endpoint| endpoint.had_as_target(checkpoints.target, &self.window)) {
            return Some(OtherTarget::Previous);
        }
        None
    }

    /// Whether the local beacon nodes now favour a different attestation target for the epoch of `target`. This is inferred from their
    /// latest attestation data and head events, without a new request.
    pub(crate) fn is_outdated(&self, target: Checkpoint, now: Time) -> bool {
        let present = |endpoint: &Endpoint| endpoint.present_checkpoints(target.epoch, &self.window);
        self.is_elected(target.epoch, now, |endpoint| {
            present(endpoint).is_some_and(|present| present.target != target)
        })
    }

    /// Takes a yes-or-no vote among this node's beacon nodes, and returns true if yes wins. A beacon node votes yes if its state satisfies
    /// the predicate `holds`.
    ///
    /// The voters, the tie-break and the quorum are the same as in the vote on the checkpoints for `epoch` (see `confirmed`). So a beacon
    /// node votes only once it has returned attestation data for `epoch`. The result is false while a pending response could change the
    /// winner.
    fn is_elected(&self, epoch: Epoch, now: Time, holds: impl Fn(&Endpoint) -> bool) -> bool {
        let choice = |endpoint: &Endpoint| endpoint.vote(epoch).map(|_| holds(endpoint));
        let ballots: Vec<_> = self.ballots(epoch, now, choice).map(|(_, ballot)| ballot).collect();
        elect(&ballots, self.rules.quorum) == Some(true)
    }

    /// Returns true if every local beacon node has dropped out of the vote on the checkpoints for `epoch`, as in an outage. This node then
    /// does not wait for its beacon nodes to confirm the source checkpoint before it signs what the cluster decided.
    ///
    /// Always false if `BeaconRules::quorum` is set, so that an outage does not waive that source check. The check runs only if the signing
    /// threshold is above the consensus quorum.
    pub(crate) fn has_no_opinion(&self, epoch: Epoch, now: Time) -> bool {
        self.rules.quorum.is_none() && self.checkpoint_ballots(epoch, now).is_empty()
    }

    /// Whether the beacon node is stuck at an old block. True if another beacon node once had that same block, and has since announced at
    /// least `BEHIND_SLOTS` newer heads.
    ///
    /// If no other beacon node has had the block, the result is false. The beacon node may then be following a different fork, rather than
    /// failing to import blocks.
    fn is_stalled(&self, id: BeaconNodeId, endpoint: &Endpoint) -> bool {
        let Some((slot, tip)) = self.head_slot(id).zip(endpoint.tip) else { return false };
        let mut sharers = self.all().filter(|(other, _)| tip.is_shared_with(*other));
        sharers.any(|(_, other)| !other.is_unreliable() && other.heads_after(slot) as u64 >= BEHIND_SLOTS)
    }

    /// Whether the beacon node is merely lagging: its head is at least `BEHIND_SLOTS` behind the newest head of a reliable local beacon
    /// node, and it is not on a different fork.
    fn is_trailing(&self, id: BeaconNodeId, now: Time) -> bool {
        let reliable = self.all().filter(|(_, other)| !other.is_unreliable());
        let newest = reliable.filter_map(|(other, _)| self.head_slot(other)).max();
        lag(self.head_slot(id), newest) >= BEHIND_SLOTS && !self.has_own_branch(id, now)
    }

    /// Returns the highest head slot among the local beacon nodes, ignoring slots in the future. Beacon nodes that `is_believed` rejects,
    /// for being unreliable or on another fork, are left out.
    fn best_slot(&self, now: Time) -> Option<Slot> {
        let believed = self.ids().filter(|id| self.is_believed(*id));
        believed.filter_map(|id| self.head_slot(id)).filter(|slot| *slot <= self.window.slot_at(now)).max()
    }

    /// Whether the local beacon nodes lag the peers: even their newest head is at least `BEHIND_SLOTS` behind `of_peers`. Heads that this
    /// node does not trust are left out. False if either slot is unknown.
    ///
    /// `of_peers` is a slot that several peers' heads have reached: two peers in a cluster of four.
    pub(crate) fn are_behind(&self, of_peers: Option<Slot>, now: Time) -> bool {
        lag(self.best_slot(now), of_peers) >= BEHIND_SLOTS
    }

    /// Returns the slot that a healthy beacon node's head should have reached. This is the later of the newest local head and `of_peers`, a
    /// slot that an honest peer's head has reached. Returns `None` if both are unknown.
    ///
    /// Without `of_peers`, only the clock can show that all local beacon nodes are behind. So in that case, if the newest local head is at
    /// least `BEHIND_CLOCK_EPOCHS` epochs old, the result is the current slot.
    fn expected_slot(&self, of_peers: Option<Slot>, now: Time) -> Option<Slot> {
        let best = self.best_slot(now);
        let present = self.window.slot_at(now);
        let is_old = lag(best, Some(present)) >= BEHIND_CLOCK_EPOCHS * self.window.spec().slots_per_epoch;
        match of_peers {
            Some(slot) => best.max(Some(slot.min(present))),
            None if is_old => best.max(Some(present)),
            None => best,
        }
    }

    /// Reassesses each beacon node's health from the latest observations, and returns the beacon nodes whose health changed. Called once
    /// per slot.
    ///
    /// `of_peers` is a slot that an honest peer's head has reached, if one is known. It is used to detect beacon nodes that have fallen
    /// behind.
    pub(crate) fn review(&mut self, of_peers: Option<Slot>, now: Time) -> Vec<(BeaconNodeId, Condition)> {
        let before: Vec<Condition> =
            self.endpoints.iter().map(|endpoint| endpoint.steady.condition).collect();
        let epoch = self.window.spec().epoch_of(self.window.slot_at(now));
        let contradicted = self.contradicted(epoch, now);
        let expected = self.expected_slot(of_peers, now);
        let observe = |(id, endpoint): (BeaconNodeId, &Endpoint)| match endpoint.status {
            _ if endpoint.is_down(self.window.slot_at(now)) => Condition::Down,
            _ if contradicted.contains(&id) => Condition::OtherFork,
            Some(_) if endpoint.keeps_lacking_execution => Condition::NoExecution,
            Some(status) if status.is_syncing => Condition::Syncing,
            _ if lag(self.head_slot(id), expected) >= BEHIND_SLOTS => Condition::Behind,
            _ if endpoint.is_unreliable() || self.has_phantom(id, endpoint, now) => Condition::Unreliable,
            _ => Condition::Healthy,
        };
        let observations: Vec<Condition> = self.all().map(observe).collect();
        for (endpoint, seen) in self.endpoints.iter_mut().zip(observations) {
            if endpoint.steady.condition != Condition::Idle {
                endpoint.steady.observe(seen);
            }
        }
        self.call_spares();
        let conditions = self.all().map(|(id, endpoint)| (id, endpoint.steady.condition));
        conditions.zip(before).filter(|((_, now), before)| now != before).map(|(change, _)| change).collect()
    }

    /// Whether the beacon node has announced several heads for the current slot, one of which is a *phantom*. That is a block that no other
    /// local beacon node has seen, and that this beacon node's own attestation data does not vote for.
    ///
    /// The beacon node then counts as unreliable. Comparing attestation data alone would not reveal such a block.
    fn has_phantom(&self, id: BeaconNodeId, endpoint: &Endpoint, now: Time) -> bool {
        let mut rivals = endpoint.rival_heads(self.window.slot_at(now));
        rivals.any(|block| !self.others(id).any(|other| other.has_had(block)))
    }

    /// Returns the local beacon nodes that disagree with the majority, by having different checkpoints or being on a different fork. Two
    /// beacon nodes are on different forks if one has a block, and the other has passed that block's slot without importing the block.
    ///
    /// A beacon node that lags by at least `BEHIND_SLOTS` on the same chain is not listed. A view that only such lagging beacon nodes hold
    /// does not get the others listed either. A lag of one slot is not excused.
    fn contradicted(&self, epoch: Epoch, now: Time) -> Vec<BeaconNodeId> {
        let is_abreast = |id: BeaconNodeId| !self.is_trailing(id, now);
        let of = |endpoint: &Endpoint| endpoint.vote(epoch).map(Checkpoints::from);
        let confirmed = elect(&self.checkpoint_ballots(epoch, now), None).filter(|confirmed| {
            self.all().any(|(id, endpoint)| is_abreast(id) && of(endpoint) == Some(*confirmed))
        });
        let tips = self.ballots(epoch, now, |endpoint| endpoint.tip.map(|tip| tip.root));
        let tips: Vec<_> = tips.filter(|(id, _)| is_abreast(*id)).map(|(_, ballot)| ballot).collect();
        let head = elect(&tips, None);
        let is_contradicted = |(id, endpoint): &(BeaconNodeId, &Endpoint)| {
            let is_outvoted = |head: Root| {
                endpoint
                    .tip
                    .is_some_and(|tip| tip.root != head && self.slot_of(head) >= self.slot_of(tip.root))
            };
            let has_passed_by = |(other, holder): (BeaconNodeId, &Endpoint)| {
                holder
                    .tip
                    .is_some_and(|tip| Some(tip.root) == head && !endpoint.may_lack_verdict_on(tip.root))
                    && other != *id
                    && !holder.is_unserved
                    && holder.is_apart_from((*id, endpoint), false, now, &self.window)
            };
            let dissents = of(endpoint).zip(confirmed).is_some_and(|(own, confirmed)| own != confirmed);
            let is_on_other_branch = (self.has_own_branch(*id, now) && head.is_some_and(is_outvoted))
                || self.all().any(has_passed_by);
            is_abreast(*id) && (dissents || is_on_other_branch)
        };
        self.all().filter(is_contradicted).map(|(id, _)| id).collect()
    }

    /// Activates the spare beacon nodes while too few of the others are healthy, and deactivates them afterwards.
    fn call_spares(&mut self) {
        let is_healthy = |endpoint: &&Endpoint| {
            endpoint.role != Role::Spare && endpoint.steady.condition == Condition::Healthy
        };
        let needs_spares =
            self.endpoints.iter().filter(is_healthy).count() < self.rules.quorum.map_or(1, usize::from);
        if needs_spares != std::mem::replace(&mut self.needs_spares, needs_spares) {
            for spare in self.endpoints.iter_mut().filter(|endpoint| endpoint.role == Role::Spare) {
                spare.call(needs_spares);
            }
        }
    }

    /// Returns the order in which to query the beacon nodes, healthiest first. Among equally healthy ones, those that have the head that
    /// this node follows come first.
    ///
    /// A beacon node that has just recovered still ranks as unhealthy for 2 to 32 slots, depending on how often it has failed. That delay
    /// applies only while another beacon node is healthy.
    pub(crate) fn ranking(&self) -> Ranking {
        let quickest = self.endpoints.iter().filter_map(|endpoint| endpoint.latency_ns).min().unwrap_or(0);
        let followed = self.followed.map(|(_, head)| head.root);
        let has_healthy =
            self.endpoints.iter().any(|endpoint| endpoint.steady.condition == Condition::Healthy);
        let rank = |(id, endpoint): (BeaconNodeId, &Endpoint)| {
            let lacks_head = endpoint.head().map(|head| head.root) != followed;
            let is_slow = endpoint.latency_ns > Some(quickest.saturating_mul(2).saturating_add(SLOW_NS));
            let is_steady = has_healthy && endpoint.steady.seen != Condition::OtherFork;
            let condition = if is_steady { endpoint.steady.condition } else { endpoint.steady.seen };
            (condition, (!endpoint.is_sound(), lacks_head, endpoint.role, is_slow), id)
        };
        let mut ranked: Vec<_> = self.all().map(rank).collect();
        ranked.sort_unstable();
        let preferred = ranked.iter().take_while(|(condition, ..)| *condition == ranked[0].0).count();
        let mut preferred_ids: Vec<BeaconNodeId> = ranked.iter().map(|(.., id)| *id).collect();
        let reserve = preferred_ids.split_off(preferred);
        let is_contradicted = |id: &BeaconNodeId| {
            self.get(*id).is_some_and(|endpoint| endpoint.steady.seen == Condition::OtherFork)
        };
        let contradicted = reserve.iter().copied().filter(is_contradicted).collect();
        Ranking { preferred: preferred_ids, reserve, contradicted, needs_spares: self.needs_spares }
    }

    fn endpoint_report(&self, (id, endpoint): (BeaconNodeId, &Endpoint), now: Time) -> EndpointReport {
        let epoch = self.window.spec().epoch_of(self.window.slot_at(now));
        let is_degraded = !matches!(endpoint.steady.seen, Condition::Healthy | Condition::OtherFork);
        EndpointReport {
            role: endpoint.role,
            clients: endpoint.clients,
            condition: endpoint.steady.condition,
            checkpoints: endpoint.vote(epoch).map(Checkpoints::from),
            is_trailing: self.is_trailing(id, now) || (is_degraded && !self.has_own_branch(id, now)),
        }
    }

    /// Builds the report that tells peers about this node's beacon nodes: their roles, clients, health and checkpoints, and the slot of the
    /// newest head.
    pub(crate) fn report(&self, now: Time) -> BeaconReport {
        let epoch = self.window.spec().epoch_of(self.window.slot_at(now));
        let endpoints = self.all().take(BeaconReport::MOST_ENDPOINTS);
        BeaconReport {
            endpoints: endpoints.map(|endpoint| self.endpoint_report(endpoint, now)).collect(),
            confirmed: self.confirmed(epoch, now),
            head_slot: self.best_slot(now),
            quorum: self.rules.quorum,
            two_clients: self.rules.two_clients,
        }
    }

    /// Returns the state of each beacon node, for display to the operator. `of_peers` is a slot that the peers' heads have reached, and is
    /// used to compute how far each beacon node lags.
    pub(crate) fn details(&self, of_peers: Option<Slot>, now: Time) -> Vec<EndpointDetail> {
        let expected = self.expected_slot(of_peers, now);
        let detail = |(id, endpoint): (BeaconNodeId, &Endpoint)| EndpointDetail {
            report: self.endpoint_report((id, endpoint), now),
            head_slot: self.head_slot(id),
            slots_behind: lag(self.head_slot(id), expected),
            latency_ns: endpoint.latency_ns,
        };
        self.all().map(detail).collect()
    }
}

/// Returns how many slots `slot` is behind `newest`, or 0 if either is unknown.
fn lag(slot: Option<Slot>, newest: Option<Slot>) -> u64 {
    slot.zip(newest).map_or(0, |(slot, newest)| newest.0.saturating_sub(slot.0))
}

#[cfg(test)]
mod tests;
