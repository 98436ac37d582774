//! A node's own beacon nodes, compared with each other: which checkpoints they confirm, whose heads are followed, and whom to ask first.

use eth::{AttestationData, Checkpoint, Epoch, Root, Slot};
use qbft::Time;

use super::clients::Clients;
use super::condition::Condition;
use super::election::{Ballot, elect};
use super::endpoint::Endpoint;
use super::report::{BeaconReport, BeaconRules, Checkpoints, EndpointReport, Role, SyncStatus};
use crate::window::Window;
use crate::{BeaconNodeId, Head};

/// A beacon node is behind when it lacks so many slots. One block may always be on its way.
const BEHIND_SLOTS: u64 = 2;

/// Without a peer to compare with, a head is behind the clock after so many epochs. Until then the chain may just lack blocks.
const BEHIND_CLOCK_EPOCHS: u64 = 2;

/// How far the clock of a beacon node may be ahead, as the gossip rules allow it between any two.
const CLOCK_DISPARITY_MS: i64 = 500;

/// A beacon node is asked after others if it takes twice as long as the quickest, and this much more.
const SLOW_NS: i64 = 200_000_000;

/// The order in which beacon nodes get the requests whose receiver the engine does not name.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Ranking {
    /// Those that are asked, the best first.
    pub preferred: Vec<BeaconNodeId>,
    /// Those that are asked only when all preferred ones have failed, the best first. That a preferred one does not know a block is no
    /// failure.
    pub reserve: Vec<BeaconNodeId>,
    /// Those of the reserve that are on another fork. They get submissions, and no request about the chain.
    pub contradicted: Vec<BeaconNodeId>,
    /// Whether spares are listened to and polled like the others.
    pub needs_spares: bool,
}

/// What only the node itself knows of one of its beacon nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EndpointDetail {
    /// What peers are told of it.
    pub report: EndpointReport,
    /// The slot of its head.
    pub head_slot: Option<Slot>,
    /// How many slots that is behind the best head, here or at the peers.
    pub slots_behind: u64,
    /// How long its attestation data takes, in nanoseconds.
    pub latency_ns: Option<i64>,
}

/// How a target that the beacon nodes have not named in their attestation data stands to their chain.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OtherTarget {
    /// They would name it now.
    Present,
    /// They would have named it before they had the epoch's first block.
    Previous,
}

/// A node's beacon nodes.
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

    /// Changes what is known of a beacon node, and notes which heads turn out to be shared.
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

    /// Some beacon nodes name their execution client only while it answers, so a known name is kept.
    pub(crate) fn note_clients(&mut self, id: BeaconNodeId, clients: Clients) {
        self.update(id, |endpoint, _| endpoint.clients = clients.or(endpoint.clients));
    }

    pub(crate) fn note_request(&mut self, id: BeaconNodeId, slot: Slot, now: Time) {
        self.update(id, |endpoint, _| endpoint.note_request(slot, now));
    }

    /// Takes the attestation data of a beacon node, or its failure to give verified data.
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

    /// Takes a head event. True if the node follows this head from now on.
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

    /// The first beacon node that has a newer block is followed. Among blocks of one slot, that of more beacon nodes is.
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

    /// Whether the beacon node's heads count. One that is in doubt is believed only for want of a better one, and one that the others
    /// contradict not even then: beside its heads, those on a chain with few blocks would look behind for good.
    pub(crate) fn is_believed(&self, id: BeaconNodeId) -> bool {
        self.get(id).filter(|endpoint| endpoint.is_suspect()).is_none_or(|suspect| {
            suspect.steady.seen != Condition::OtherFork && !self.others(id).any(Endpoint::is_sound)
        })
    }

    /// The head that the beacon node has announced last.
    pub(crate) fn head(&self, id: BeaconNodeId) -> Option<&Head> {
        self.get(id)?.head()
    }

    /// The slot of a block that some beacon node has announced.
    pub(crate) fn slot_of(&self, block: Root) -> Option<Slot> {
        self.endpoints.iter().find_map(|endpoint| endpoint.announced(block)).map(|head| head.slot)
    }

    /// The slot of the beacon node's head. What it says of itself counts only if its attestation data names a block that nobody announced.
    pub(crate) fn head_slot(&self, id: BeaconNodeId) -> Option<Slot> {
        let endpoint = self.get(id)?;
        let served = match endpoint.latest_vote() {
            Some(vote) if !endpoint.is_unreliable() => self.slot_of(vote.beacon_block_root),
            _ => None,
        };
        endpoint.head().map(|head| head.slot).max(served.or(endpoint.status.map(|status| status.head_slot)))
    }

    /// The newest head that any beacon node has stated when last asked for its sync status. After a restart it can be older than
    /// the last head event.
    pub(crate) fn stated_head_slot(&self) -> Option<Slot> {
        let responding = self.endpoints.iter().filter(|endpoint| !endpoint.has_no_status);
        responding.filter_map(|endpoint| Some(endpoint.status?.head_slot)).max()
    }

    /// Whether the beacon node has a block as new as the followed head, or sends no events that could tell.
    pub(crate) fn is_current(&self, id: BeaconNodeId) -> bool {
        let Some((_, followed)) = self.followed else { return true };
        let sends_no_events = self.head(id).is_none() && self.get(id).is_some_and(Endpoint::is_sound);
        sends_no_events || self.head_slot(id) >= Some(followed.slot)
    }

    pub(crate) fn is_responsive(&self, id: BeaconNodeId, now: Time) -> bool {
        self.get(id).is_some_and(|endpoint| endpoint.is_responsive(now, &self.window))
    }

    /// Whether no beacon node in use was healthy at the last look, so that this node may not see what the chain has.
    pub(crate) fn are_all_unhealthy(&self) -> bool {
        let is_well = |endpoint: &Endpoint| {
            endpoint.steady.seen == Condition::Healthy && endpoint.steady.condition != Condition::Idle
        };
        !self.endpoints.is_empty() && !self.endpoints.iter().any(is_well)
    }

    pub(crate) fn is_idle(&self, id: BeaconNodeId) -> bool {
        self.get(id).is_some_and(|endpoint| endpoint.steady.condition == Condition::Idle)
    }

    /// The beacon nodes whose checkpoints are to be requested, because they have not been asked in this slot.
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

    /// Whether the beacon node has a recent block that another one has passed by.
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

    /// The epoch's checkpoints, if this node's own beacon nodes confirm any.
    pub(crate) fn confirmed(&self, epoch: Epoch, now: Time) -> Option<Checkpoints> {
        elect(&self.checkpoint_ballots(epoch, now), self.rules.quorum)
    }

    /// What the beacon nodes' verified heads say of checkpoints that are not the confirmed ones. The same beacon nodes decide as for
    /// those, so one that has verified an invalid block is outvoted here too. The source must be the confirmed one.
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

    /// Whether the beacon nodes would name another target than this one now.
    pub(crate) fn is_outdated(&self, target: Checkpoint, now: Time) -> bool {
        let present = |endpoint: &Endpoint| endpoint.present_checkpoints(target.epoch, &self.window);
        self.is_elected(target.epoch, now, |endpoint| {
            present(endpoint).is_some_and(|present| present.target != target)
        })
    }

    /// Whether the beacon nodes that decide on the epoch's checkpoints say so.
    fn is_elected(&self, epoch: Epoch, now: Time, holds: impl Fn(&Endpoint) -> bool) -> bool {
        let choice = |endpoint: &Endpoint| endpoint.vote(epoch).map(|_| holds(endpoint));
        let ballots: Vec<_> = self.ballots(epoch, now, choice).map(|(_, ballot)| ballot).collect();
        elect(&ballots, self.rules.quorum) == Some(true)
    }

    /// Whether no beacon node answers, and none has to.
    pub(crate) fn has_no_opinion(&self, epoch: Epoch, now: Time) -> bool {
        self.rules.quorum.is_none() && self.checkpoint_ballots(epoch, now).is_empty()
    }

    /// Whether the beacon node has stopped at a block that another one has had too, and has built on since. A single block of its own
    /// shows that it follows a fork instead.
    fn is_stalled(&self, id: BeaconNodeId, endpoint: &Endpoint) -> bool {
        let Some((slot, tip)) = self.head_slot(id).zip(endpoint.tip) else { return false };
        let mut sharers = self.all().filter(|(other, _)| tip.is_shared_with(*other));
        sharers.any(|(_, other)| !other.is_unreliable() && other.heads_after(slot) as u64 >= BEHIND_SLOTS)
    }

    /// Whether the beacon node lacks the latest blocks of another one, and has shown none of its own.
    fn is_trailing(&self, id: BeaconNodeId, now: Time) -> bool {
        let reliable = self.all().filter(|(_, other)| !other.is_unreliable());
        let newest = reliable.filter_map(|(other, _)| self.head_slot(other)).max();
        lag(self.head_slot(id), newest) >= BEHIND_SLOTS && !self.has_own_branch(id, now)
    }

    /// The slot of the newest head among the beacon nodes that are believed.
    fn best_slot(&self, now: Time) -> Option<Slot> {
        let believed = self.ids().filter(|id| self.is_believed(*id));
        believed.filter_map(|id| self.head_slot(id)).filter(|slot| *slot <= self.window.slot_at(now)).max()
    }

    /// Whether all beacon nodes lack blocks that peers have had for some time. `of_peers` is a slot that their heads have reached.
    pub(crate) fn are_behind(&self, of_peers: Option<Slot>, now: Time) -> bool {
        lag(self.best_slot(now), of_peers) >= BEHIND_SLOTS
    }

    /// The slot that a head should have reached. `of_peers` is one that an honest peer has reached.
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

    /// Judges each beacon node by what has been seen of it, once a slot. Returns those whose condition has changed.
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

    /// Whether the beacon node has announced, beside the slot's block, one that it has not served and that no other one has had. Its
    /// attestation data alone does not show that, because it names the real block.
    fn has_phantom(&self, id: BeaconNodeId, endpoint: &Endpoint, now: Time) -> bool {
        let mut rivals = endpoint.rival_heads(self.window.slot_at(now));
        rivals.any(|block| !self.others(id).any(|other| other.has_had(block)))
    }

    /// The beacon nodes that the others contradict, in their checkpoints, in a block of their own or in one that they have passed by. One
    /// that only trails contradicts nobody, and is contradicted by nobody.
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

    /// Has the spares stand in while too few other beacon nodes are healthy.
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

    /// The beacon nodes in the best condition are preferred, and among them those that have the followed head. One that has recovered is
    /// on probation only beside a healthy one.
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

    /// What the peers are told.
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

    /// What the operator is shown.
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

/// How many slots the first is before the second; none if one is not known.
fn lag(slot: Option<Slot>, newest: Option<Slot>) -> u64 {
    slot.zip(newest).map_or(0, |(slot, newest)| newest.0.saturating_sub(slot.0))
}

#[cfg(test)]
mod tests;
