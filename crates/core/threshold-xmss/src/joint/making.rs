//! One keeper's part in making all batches of a plan. It begins and joins attempts.

mod batches;
mod exchange;

use std::collections::{BTreeMap, BTreeSet};

use eth::Root;
use serde::{Deserialize, Serialize};

use super::attempt::{Attempt, Invitation, Message};
use super::attempts::{Attempts, PER_KING};
use super::candidates::Candidates;
use super::kept::Kept;
use super::link::Link;
use super::members::{Accusations, Members};
use super::speed::Speed;
use super::status::{Request, Status};
use super::table::Table;
use crate::batch::BATCH_LEAVES;
use crate::derive::{Secret, hash};
use crate::host::Host;
use crate::plan::Terms;
use crate::scheme::Parameter;
use crate::seeds::Seeds;

/// A larger step of the clock may mean that this process was resumed from a memory image, and would answer a round twice.
const GAP_MS: u64 = 20_000;

/// A peer is away if it has sent no status for this long.
const AWAY_MS: u64 = 90_000;

/// How often timeouts are checked, and how long a king waits after a refusal at most.
const TICK_MS: u64 = 500;

/// What only the network process knows. It affects nothing but speed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Network {
    /// The peers with a connection that can carry the attempts.
    pub reachable: BTreeSet<u8>,
    /// How long this keeper's messages wait to be sent.
    pub backlog_ms: u32,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MakingProgress {
    pub leaves_per_hour: u64,
    /// Until the last batch, at that speed.
    pub seconds_left: Option<u64>,
    /// The operator whose uploads wait clearly longer than all others'.
    pub slowest: Option<u8>,
    /// The sets of operators that have failed a trial.
    pub failed_trials: usize,
    /// The operators that are implicated in the most failed trials.
    pub suspects: Vec<u8>,
}

struct Peer {
    link: Link,
    /// Without its claims.
    status: Status,
    heard_ms: u64,
    /// How much of its log this keeper has read, and whether that was all.
    read: usize,
    is_read: bool,
}

pub(crate) struct Making {
    ceremony: Root,
    me: u8,
    operators: u8,
    batches: u32,
    keys: Vec<(Parameter, Seeds)>,
    seeds: Root,
    /// The source of this run's name and its parts of the links.
    run: Secret,
    now_ms: u64,
    ticked_ms: u64,
    rests_until_ms: u64,
    network: Network,
    peers: BTreeMap<u8, Peer>,
    /// What each peer was last asked, and how often it has been asked for anything but its status since.
    asked: BTreeMap<u8, (Request, u8)>,
    pub(crate) attempts: Attempts,
    candidates: Candidates,
    table: Table,
    /// The entries of [`Host::read_draft`] until all are checked, and the next one's job.
    unchecked: (Vec<u8>, u32),
    /// The jobs that were stored so recently that the peers may not have claimed them yet.
    recent: BTreeMap<u32, u64>,
    /// As in [`Kept`], and the present one.
    drafts: BTreeSet<Vec<Root>>,
    draft: Option<Vec<Root>>,
    /// The manifests' hashes that peers have stored for good.
    stored: BTreeMap<u8, Vec<Root>>,
    speed: Speed,
}

impl Making {
    pub(crate) fn new(
        terms: &Terms,
        me: u8,
        keys: Vec<(Parameter, Seeds)>,
        Kept { accusations, drafts }: Kept,
        host: &mut impl Host,
    ) -> Making {
        let (operators, batches) = (terms.operators, terms.plan.batches());
        let commitments = Vec::from_iter(keys.iter().flat_map(|(_, seeds)| seeds.commitment().0));

        Making {
            ceremony: terms.id,
            me,
            operators,
            batches,
            seeds: hash("commitments", &[&commitments]),
            run: Secret(host.random()),
            now_ms: host.now_ms(),
            ticked_ms: 0,
            rests_until_ms: 0,
            network: Network::default(),
            peers: BTreeMap::new(),
            asked: BTreeMap::new(),
            attempts: Attempts::default(),
            candidates: Candidates::default(),
            table: Table::new(operators, keys.len() as u32 * batches, accusations),
            unchecked: (host.read_draft(), 0),
            recent: BTreeMap::new(),
            drafts,
            draft: None,
            stored: BTreeMap::new(),
            speed: Speed::default(),
            keys,
        }
    }

    /// Returns what to store before anything else is answered, unless that is `stored`.
    pub(crate) fn changed_since(&self, stored: Option<&Kept>) -> Option<Kept> {
        let is_stored =
            stored.is_some_and(|it| it.accusations == *self.accusations() && it.drafts == self.drafts);
        (!is_stored).then(|| Kept { accusations: self.accusations().clone(), drafts: self.drafts.clone() })
    }

    /// Returns the suspects, if every set of operators has failed a trial.
    pub(crate) fn hopeless(&self) -> Option<Members> {
        let is_hopeless = self.accusations().barred() == Members::all(self.operators).count();
        is_hopeless.then(|| self.accusations().suspects(self.operators))
    }

    pub(crate) fn set_network(&mut self, network: Network) {
        for peer in self.network.reachable.difference(&network.reachable) {
            self.attempts.leave(*peer, self.now_ms);
        }
        self.network = network;
    }

    /// Returns whether more work is due at once.
    pub(crate) fn work<H: Host>(&mut self, host: &mut H) -> Result<bool, H::Error> {
        self.read_clock(host);
        if self.check_draft(host) {
            return Ok(true);
        }

        if self.now_ms.abs_diff(self.ticked_ms) >= TICK_MS {
            self.ticked_ms = self.now_ms;
            self.examine_trials();
            self.update_draft(host)?;
            self.attempts.expire(self.me, self.now_ms);
            self.candidates.expire(usize::from(self.operators) - 1, self.now_ms);
            self.recent.retain(|_, until_ms| self.now_ms < *until_ms);

            if self.is_informed() {
                self.speed.note(self.now_ms, self.table.jobs() - self.table.unmade.len() as u32);
            }
        }
        Ok(self.lead(host).is_some())
    }

    /// Returns the messages to send, each with its receiver.
    pub(crate) fn take_messages(&mut self, host: &mut impl Host) -> Vec<(u8, Vec<u8>)> {
        self.read_clock(host);
        let seal = |(peer, message): (u8, Message)| {
            Some((peer, self.peers.get_mut(&peer)?.link.seal(self.ceremony, &message)))
        };
        self.attempts.outbox.drain(..).filter_map(seal).collect()
    }

    pub(crate) fn deliver<H: Host>(&mut self, peer: u8, bytes: &[u8], host: &mut H) -> Result<(), H::Error> {
        self.read_clock(host);
        let Some((message, has_lost)) = self.peers.get_mut(&peer).and_then(|it| it.link.open(bytes)) else {
            return Ok(());
        };
        if has_lost {
            self.attempts.leave(peer, self.now_ms);
        }

        if !self.attempts.knows(&message.attempt)
            && let Some(invitation) = message.invitation()
        {
            if !self.admits(&invitation, peer) {
                self.attempts.outbox.push((peer, Message::give_up(message.attempt)));
                return Ok(());
            }
            self.join(invitation, host);
        }

        match self.attempts.receive(peer, message, self.now_ms) {
            Ok(None) => {}
            Ok(Some((job, batch))) => self.add_candidate(job, batch, host)?,
            // Two kings may have chosen one job.
            Err(_) => self.rests_until_ms = self.now_ms + u64::from(host.random()[0]) * TICK_MS / 256,
        }
        Ok(())
    }

    /// The peers with which this keeper cannot make batches.
    pub(crate) fn absent(&self) -> Vec<u8> {
        let is_absent =
            |peer: &u8| !self.is_linked(self.me, *peer) || self.attempts.avoided.contains_key(peer);
        (0..self.operators).filter(|peer| *peer != self.me).filter(is_absent).collect()
    }

    pub(crate) fn stored_batches(&self) -> u32 {
        self.table.settled()
    }

    pub(crate) fn progress(&self) -> MakingProgress {
        let (per_hour, left) = (self.speed.batches_per_hour(), self.table.unmade.len() as u64);

        let peers = self.present().map(|(operator, peer)| (peer.status.backlog_ms, operator));
        let mut backlogs = Vec::from_iter(peers.chain([(self.network.backlog_ms, self.me)]));
        backlogs.sort_unstable();
        let slowest =
            backlogs.last_chunk().filter(|[(next, _), (most, _)]| most / 2 > next.saturating_add(25));

        MakingProgress {
            leaves_per_hour: per_hour * u64::from(BATCH_LEAVES),
            seconds_left: (left * 3_600).checked_div(per_hour).filter(|_| left > 0),
            slowest: slowest.map(|[_, (_, operator)]| *operator),
            failed_trials: self.accusations().barred(),
            suspects: self.accusations().suspects(self.operators).iter().collect(),
        }
    }

    fn accusations(&self) -> &Accusations {
        &self.table.accusations
    }

    /// Call this before anything is sent or answered.
    fn read_clock(&mut self, host: &mut impl Host) {
        let now_ms = host.now_ms();
        if now_ms.abs_diff(std::mem::replace(&mut self.now_ms, now_ms)) > GAP_MS {
            self.run = Secret(host.random());
            self.peers.keys().for_each(|peer| self.table.forget(*peer));
            (self.peers, self.attempts, self.candidates, self.recent, self.speed) = Default::default();
            self.rests_until_ms = 0;
        }
    }

    fn run_name(&self) -> Root {
        Root(self.run.derive("run", &[]).0)
    }

    fn present(&self) -> impl Iterator<Item = (u8, &Peer)> {
        let peers = self.peers.iter().map(|(operator, peer)| (*operator, peer));
        peers.filter(|(operator, peer)| {
            self.network.reachable.contains(operator) && self.now_ms < peer.heard_ms + AWAY_MS
        })
    }

    /// Whether both can reach each other, and have each other's latest part.
    fn is_linked(&self, a: u8, b: u8) -> bool {
        let status =
            |operator| self.present().find(|(other, _)| *other == operator).map(|(_, peer)| &peer.status);
        let run = |operator| {
            if operator == self.me { Some(self.run_name()) } else { status(operator).map(|it| it.run) }
        };
        let knows = |from, to| {
            from == self.me || status(from).is_some_and(|it| it.links.get(&to).copied() == run(to))
        };
        run(a).is_some() && run(b).is_some() && knows(a, b) && knows(b, a)
    }

    /// Whether this keeper knows what enough of its peers have made.
    fn is_informed(&self) -> bool {
        self.present().filter(|(_, peer)| peer.is_read).count() + 1 >= super::members::size(self.operators)
    }

    fn is_free(&self, job: u32) -> bool {
        self.table.unmade.contains(&job) && !self.recent.contains_key(&job) && !self.candidates.has_job(job)
    }

    fn admits(&self, invitation: &Invitation, sender: u8) -> bool {
        let members = || invitation.members.iter().copied();
        invitation.is_valid(self.operators)
            && [self.me, sender].iter().all(|member| invitation.members.contains(member))
            && invitation.members[0] != self.me
            && members().all(|member| member == self.me || self.peers.contains_key(&member))
            && !self.accusations().bars(Members::of(members()))
            && self.is_free(invitation.job)
            && self.attempts.admits(invitation)
    }

    /// Begins one attempt as its king. It picks among the first free jobs at random, so that kings seldom pick the same.
    fn lead(&mut self, host: &mut impl Host) -> Option<()> {
        let is_due = self.attempts.led_by(self.me) < PER_KING && self.now_ms >= self.rests_until_ms;
        if !is_due || self.candidates.are_piling_up() || !self.is_informed() {
            return None;
        }

        let free =
            self.table.unmade.iter().filter(|job| self.is_free(**job) && !self.attempts.has_job(**job));
        let free = Vec::from_iter(free.take(8 * usize::from(self.operators)).copied());
        let job = free[usize::from(host.random()[0]).checked_rem(free.len())?];

        let linked = BTreeSet::from_iter(
            (0..self.operators)
                .flat_map(|a| (0..a).map(move |b| (a, b)))
                .filter(|(a, b)| self.is_linked(*a, *b)),
        );
        let choose = |avoids: bool| {
            let is_welcome = |operator| !avoids || !self.attempts.avoided.contains_key(&operator);
            let is_linked = |a: u8, b: u8| is_welcome(a) && linked.contains(&(a.max(b), a.min(b)));
            self.accusations().choose(self.me, self.operators, is_linked)
        };

        let members = choose(true).or_else(|| choose(false));
        if members.is_none() {
            self.rests_until_ms = self.now_ms + TICK_MS;
        }

        self.join(Invitation { job, members: members?, nonce: Root(host.random()) }, host);
        Some(())
    }

    fn join(&mut self, invitation: Invitation, host: &mut impl Host) {
        let (key, number) = self.place(invitation.job);
        let (parameter, seeds) = &self.keys[key];

        let attempt = Attempt::new(
            invitation,
            (self.me, self.operators),
            (*parameter, number),
            seeds,
            Secret(host.random()),
        );
        self.attempts.begin(attempt, self.now_ms);
    }

    /// The job's key, and its batch in that key.
    fn place(&self, job: u32) -> (usize, u32) {
        ((job / self.batches) as usize, job % self.batches)
    }
}
