//! The event loop of the node that creates a new cluster and invites the other operators. It runs until all operators have joined and
//! confirmed the cluster configuration, or know that setup was aborted.

use std::collections::BTreeSet;
use std::time::Duration;

use cluster::{NodePublicKey, OperatorName, utc_time, words};
use dkg::Plan;
use error_help::Explanation;
use net::joining::{Host, Query as Incoming};
use net::{PeerId, peers};
use qbft::PeerIndex;
use store::clock::unix_now;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::{Creator, InvitedOperator, ended};
use crate::Error;
use crate::ceremony::{self, TIMEOUT, used_twice};
use crate::joining::message::{Member, Request, Response};
use crate::joining::{
    AgreedDefinition, Connection, FAREWELL, Operator, Progress, decided, failed, listed, places,
};

/// Capacity of the queue that reports the peer IDs of rejected connections.
///
/// This node reads the queue to learn which operators have confirmed the cluster configuration. An invited node first connects with its
/// invitation's key. Once its operator confirms, it reconnects for the key ceremony with its identity key. During setup, this node rejects
/// that key, so the peer ID appears in the queue.
///
/// An overflow is harmless, because the peer reconnects and is reported again.
const REFUSED: usize = 64;

/// How long the node that creates a cluster waits before it exits with an error, if it cannot ask its own operator to confirm the cluster
/// configuration, for example because there is nobody to prompt.
///
/// The delay lets the invited nodes fetch the list of nodes first. They need it to compute the verification code that operators compare.
const UNDECIDED: Duration = Duration::from_secs(10);

/// How long to wait before shutting down the P2P host, so that a pending response to an invited node can still be sent.
const LAST_RESPONSE_TIMEOUT: Duration = Duration::from_millis(500);

/// The longest expected interval between an invited node's requests or connection attempts to the node that creates the cluster. After
/// cluster setup is aborted, the creating node waits this long to hear from all invited nodes that are running.
const ROUND: Duration = Duration::from_secs(2);

/// How long the node that creates the cluster waits for the first join request. If none arrives and the node seems to be behind a NAT, it
/// shows its operator advice on making it reachable.
const SILENCE: Duration = Duration::from_secs(15);

const TICK: Duration = Duration::from_millis(250);

impl Creator {
    /// Invites the other operators, and returns when all have joined the new cluster and confirmed its configuration.
    ///
    /// # Errors
    /// Fails if setup was aborted, if it timed out waiting for others, if this node was stopped, or if it cannot listen or write.
    pub async fn agree(
        &mut self,
        connection: &Connection,
        operator: &mut dyn Operator,
        stop: CancellationToken,
    ) -> Result<AgreedDefinition, Error> {
        let _vital = net::Vital::begin();
        if !self.saved.is_agreed || self.stopped().is_some() {
            peers::require_free(&connection.listen)?;
            self.renew_expired()?;
            let mut gathering = Gathering {
                me: places::of_this_node(&self.key, connection),
                connection,
                later_mapping: connection.later_mapping.clone(),
                confirmed: BTreeSet::new(),
                deciding: None,
                shown: None,
                informed: BTreeSet::new(),
                last_informed: Instant::now(),
                called_off: self.saved.informed.iter().copied().map(PeerIndex).collect(),
                confirmed_by: None,
                undecided: None,
                farewell_ends: None,
                advice: None,
                creator: self,
            };
            gathering.run(operator, &stop).await?;
        }
        self.agreement(connection)?.ok_or_else(|| failed("not all operators have joined"))
    }
}

/// Whether the node that is creating a new cluster accepts another node's request to join it.
enum Admission {
    Member,
    /// The node is rejected, because another node has already used its invitation to join the cluster. This aborts the cluster's setup.
    Stranger,
    /// The node cannot join, for the given reason.
    Refused(String),
}

/// What the node that creates the cluster does next, after it stops serving join requests.
enum Next {
    /// All operators have confirmed, so the ceremony starts.
    Ceremony,
    /// Notify these operators that setup was aborted. They are already waiting in the key ceremony, so they can only be reached over the
    /// ceremony's P2P connections. The server for join requests uses the same port, and must be shut down first.
    CallOff(BTreeSet<PeerIndex>),
}

/// The in-memory state of the node that creates a new cluster, while it waits for the invited operators to join and to confirm the cluster
/// configuration.
struct Gathering<'a> {
    creator: &'a mut Creator,
    /// The details that this node announces to the other operators: its ENR, network addresses and nickname.
    me: Member,
    connection: &'a Connection,
    later_mapping: Option<watch::Receiver<net::Mapping>>,
    /// The invited operators that have confirmed the cluster configuration.
    ///
    /// An invited node connects to the creator with its invitation's key, and switches to its own identity key only after its operator has
    /// confirmed. So a connection with the identity key counts as the confirmation.
    confirmed: BTreeSet<PeerIndex>,
    /// Receives whether this node's operator accepts the cluster configuration. Set while the confirmation prompt is open.
    deciding: Option<oneshot::Receiver<bool>>,
    /// The content of the latest "waiting for" message, as `(have_joined, operators)`. If `have_joined` is true, the message said that
    /// `operators` have yet to confirm the cluster configuration. Otherwise it said that they have yet to join.
    shown: Option<(bool, Vec<PeerIndex>)>,
    /// The invited operators that were sent the outcome of their join request: either the list of all the cluster's nodes, or the reason
    /// why setup was aborted.
    informed: BTreeSet<PeerIndex>,
    last_informed: Instant,
    /// Operators that need no further notice that cluster setup was aborted. An operator is added when its node acknowledges the abort by
    /// leaving the key ceremony. After a restart, the set starts with the operators that the previous run had notified.
    called_off: BTreeSet<PeerIndex>,
    /// The deadline for all operators to confirm the cluster configuration. Set once all have joined.
    confirmed_by: Option<Instant>,
    /// Set if this node's operator can neither confirm nor decline the cluster configuration, for example because there is nobody to
    /// prompt. Holds the resulting error and a deadline.
    ///
    /// Returning the error stops this node. But the other operators first need the list of all joined nodes from it, to verify the
    /// configuration. So the error is held back until they all have the list, or the deadline passes.
    undecided: Option<(Error, Instant)>,
    /// When the node stops trying to notify the others that setup was aborted.
    farewell_ends: Option<Instant>,
    /// When to show advice on making this node reachable, and the text of that advice. Cleared if an invited node gets through before then.
    advice: Option<(Instant, String)>,
}

impl Gathering<'_> {
    async fn run(&mut self, operator: &mut dyn Operator, stop: &CancellationToken) -> Result<(), Error> {
        let mut invitations = self.creator.invitations(&self.me, self.connection)?;
        loop {
            let (sender, refused) = mpsc::channel(REFUSED);
            let (host, requests) = Host::start(self.creator.network(self.connection, sender)?).await?;
            if !invitations.is_empty() && self.creator.stopped().is_none() {
                operator.show(Progress::Invitations(std::mem::take(&mut invitations)));
                // Invitations that lead nowhere should not even be sent.
                let timeout =
                    if places::is_surely_unreachable(self.connection) { Duration::ZERO } else { SILENCE };
                self.advice =
                    places::advice(self.connection).map(|advice| (Instant::now() + timeout, advice));
            }
            let next = self.serve(operator, (requests, refused), stop).await;
            if !matches!(next, Ok(Next::Ceremony)) {
                tokio::time::sleep(LAST_RESPONSE_TIMEOUT).await;
            }
            host.shutdown().await;
            match next? {
                Next::Ceremony => return Ok(()),
                Next::CallOff(waiting) => self.call_off(&waiting).await?,
            }
        }
    }

    /// Checks whether the router has set up automatic port forwarding for this node since the invitations were shown. Invitations contain
    /// this node's addresses, so if it has gained a public address, shows updated versions of the unused ones.
    fn follow_router(&mut self, operator: &mut dyn Operator) -> Result<(), Error> {
        let Some(router) = &mut self.later_mapping else { return Ok(()) };
        if !router.has_changed().unwrap_or(false) {
            return Ok(());
        }
        let mapping = router.borrow_and_update().clone();
        // Once all have joined, this node's record is part of what they confirm.
        let is_settled = self.creator.saved.me.is_some() || self.creator.stopped().is_some();
        if is_settled || !matches!(mapping, net::Mapping::Open { .. }) {
            return Ok(());
        }
        let me = places::of_this_node(&self.creator.key, &Connection { mapping, ..self.connection.clone() });
        if me.addresses.iter().all(|address| self.me.addresses.contains(address)) {
            return Ok(());
        }
        self.me = me;
        self.advice = None;
        operator.show(Progress::Advice(format!(
            "Your router has now forwarded the port, so your node's addresses are {}. Send these invitations instead of the earlier ones.",
            self.me.addresses.join(", ")
        )));
        operator.show(Progress::Invitations(self.creator.invitations(&self.me, self.connection)?));
        Ok(())
    }

    async fn serve(
        &mut self,
        operator: &mut dyn Operator,
        (mut requests, mut refused): (mpsc::Receiver<Incoming>, mpsc::Receiver<PeerId>),
        stop: &CancellationToken,
    ) -> Result<Next, Error> {
        let began = Instant::now();
        loop {
            let next = match self.creator.stopped().map(str::to_owned) {
                Some(why) => self.take_leave(operator, &why, began, stop.is_cancelled())?,
                None if stop.is_cancelled() => return Err(Error::CeremonyStopped),
                None => self.advance(operator)?,
            };
            if let Some(next) = next {
                return Ok(next);
            }
            self.follow_router(operator)?;
            if let Some((_, advice)) = self.advice.take_if(|(due, _)| *due <= Instant::now()) {
                operator.show(Progress::Advice(advice));
            }
            tokio::select! {
                Some(query) = requests.recv() => {
                    self.advice = None;
                    self.respond(query)?;
                }
                Some(peer) = refused.recv() => self.note_confirmation(&peer),
                is_accepted = decided(&mut self.deciding) => {
                    match is_accepted {
                        Ok(true) => self.creator.saved.is_accepted = true,
                        Ok(false) => {
                            let me = OperatorName::at(0_u8).nickname(&self.me.nickname);
                            self.stop(format!("{me} declined the cluster configuration"));
                        }
                        Err(why) => self.undecided = Some((why, Instant::now() + UNDECIDED)),
                    }
                    self.creator.save()?;
                }
                () = tokio::time::sleep(TICK) => {}
            }
        }
    }

    /// Advances the setup. Once all operators have joined, prompts this operator to confirm the cluster configuration. Returns the next
    /// step when all have confirmed, or an error if a deadline passes.
    fn advance(&mut self, operator: &mut dyn Operator) -> Result<Option<Next>, Error> {
        let unconfirmed: Vec<PeerIndex> =
            self.members().filter(|member| !self.confirmed.contains(member)).collect();
        if let Some((_, until)) = &self.undecided {
            let may_leave =
                *until <= Instant::now() || unconfirmed.iter().all(|member| self.informed.contains(member));
            return self.undecided.take_if(|_| may_leave).map_or(Ok(None), |(why, _)| Err(why));
        }
        if let Some((expires, left)) = self.next_expiry() {
            let missing = self.creator.invitees().filter(|(_, invitee)| invitee.member.is_none());
            let missing: Vec<PeerIndex> = missing.map(|(operator, _)| operator).collect();
            if left == 0 {
                return Err(failed(
                    Explanation::new(format!(
                        "{} did not join before the invitations expired at {}",
                        listed(&self.names(&missing)),
                        utc_time(expires.into())
                    ))
                    .help(
                        "Run the same command again to create new invitations. Operators who have already joined keep their places",
                    ),
                ));
            }
            self.show_waiting(operator, false, missing);
            return Ok(None);
        }
        if *self.confirmed_by.get_or_insert_with(|| Instant::now() + TIMEOUT) <= Instant::now() {
            return Err(failed(format!(
                "not all operators confirmed within {}. Agree on a time with them and run the same command again",
                words::duration(TIMEOUT.as_secs())
            )));
        }
        if !self.creator.saved.is_accepted {
            if self.deciding.is_none() {
                let (definition, members) = self.creator.definition()?.expect("all have joined");
                let nicknames = members.into_iter().map(|member| member.nickname).collect();
                self.deciding = Some(operator.confirm(&definition, nicknames));
            }
            return Ok(None);
        }
        if unconfirmed.is_empty() {
            self.creator.saved.is_agreed = true;
            return self.creator.save().map(|()| Some(Next::Ceremony));
        }
        self.show_waiting(operator, true, unconfirmed);
        Ok(None)
    }

    /// Decides the next step in telling the other operators that setup was aborted. Call it repeatedly until it returns an error.
    ///
    /// Operators that are still joining learn of the abort from the responses to their requests. Operators that are already waiting in the
    /// key ceremony must be told through the ceremony's protocol. This node alternates between the two groups:
    ///
    /// - `Ok(None)`: keep serving join requests. While a joining operator has not been told, serving lasts at least `ROUND` from `began`.
    /// - `Next::CallOff`: stop serving, and tell the listed operators in the ceremony.
    /// - An error, which reports the abort and is the normal outcome: everyone knows, time has run out, or `is_stopped` is true.
    fn take_leave(
        &mut self,
        operator: &mut dyn Operator,
        why: &str,
        began: Instant,
        is_stopped: bool,
    ) -> Result<Option<Next>, Error> {
        let until = *self.farewell_ends.get_or_insert_with(|| {
            operator.show(Progress::Ended(why.to_owned()));
            Instant::now() + FAREWELL
        });
        let knows = |member: &PeerIndex| self.informed.contains(member) || self.called_off.contains(member);
        let (informed, uninformed): (Vec<PeerIndex>, Vec<PeerIndex>) = self.members().partition(knows);
        // An operator may have confirmed while our response was in flight. Its node then connects for the ceremony.
        let is_done = uninformed.is_empty() && self.last_informed.elapsed() >= ROUND;
        if is_done || is_stopped || until <= Instant::now() {
            self.creator.saved.informed = informed.iter().map(|member| member.0).collect();
            self.creator.save()?;
            return Err(ended(why, &self.names(&uninformed)));
        }
        let waiting: BTreeSet<PeerIndex> =
            uninformed.iter().copied().filter(|member| self.confirmed.contains(member)).collect();
        let is_their_turn = waiting.len() == uninformed.len() || began.elapsed() >= ROUND;
        if waiting.is_empty() || !is_their_turn {
            return Ok(None);
        }
        Ok(Some(Next::CallOff(waiting)))
    }

    async fn call_off(&mut self, waiting: &BTreeSet<PeerIndex>) -> Result<(), Error> {
        let agreed =
            self.creator.agreement(self.connection)?.expect("operators confirm only when all have joined");
        let plan = Plan::new(agreed.definition, agreed.network, self.creator.key.clone());
        let plan = plan.map_err(|error| failed(error.to_string()))?;
        let Connection { listen, external, .. } = self.connection;
        let network = ceremony::network_of(&plan, (listen, external), &agreed.relays, &agreed.peers)?;
        let why = self.creator.stopped().unwrap_or_default().to_owned();
        self.called_off.extend(ceremony::call_off(network, &why, waiting).await?);
        // Whoever was away gets another turn when its node connects again.
        self.confirmed.clear();
        Ok(())
    }

    fn show_waiting(&mut self, operator: &mut dyn Operator, have_joined: bool, whom: Vec<PeerIndex>) {
        if self.shown.as_ref() == Some(&(have_joined, whom.clone())) {
            return;
        }
        let names = self.names(&whom);
        operator.show(if have_joined { Progress::Unconfirmed(names) } else { Progress::Missing(names) });
        if let Some(until) = self.confirmed_by
            && !matches!(self.shown, Some((true, _)))
        {
            operator.show(Progress::Until(
                unix_now() + until.saturating_duration_since(Instant::now()).as_secs(),
            ));
        }
        self.shown = Some((have_joined, whom));
    }

    fn members(&self) -> impl Iterator<Item = PeerIndex> {
        self.creator.invitees().filter(|(_, invitee)| invitee.member.is_some()).map(|(operator, _)| operator)
    }

    fn names(&self, operators: &[PeerIndex]) -> Vec<OperatorName> {
        operators.iter().map(|operator| self.creator.name(*operator)).collect()
    }

    /// Returns the earliest expiry among the invitations of operators who have not joined yet, as (Unix time in seconds, seconds
    /// remaining). Returns `None` if all have joined.
    fn next_expiry(&self) -> Option<(u32, u32)> {
        let unused = self.creator.saved.invitees.iter().filter(|invitee| invitee.member.is_none());
        let expires = unused.map(|invitee| invitee.expires).min()?;
        Some((expires, expires.saturating_sub(u32::try_from(unix_now()).unwrap_or(u32::MAX))))
    }

    fn stop(&mut self, why: String) {
        self.informed.clear();
        self.deciding = None;
        self.creator.saved.stopped = Some(why);
    }

    /// If `peer` is the identity of an invited operator's node, records that this operator has confirmed the cluster configuration. An
    /// invited node switches from the invitation's key to its own identity key only after its operator has confirmed.
    fn note_confirmation(&mut self, peer: &PeerId) {
        let is_its_key =
            |invitee: &InvitedOperator| invitee.key().is_some_and(|key| net::peer_id(&key) == *peer);
        let who =
            self.creator.invitees().find(|(_, invitee)| is_its_key(invitee)).map(|(operator, _)| operator);
        if let Some(operator) = who
            && self.creator.saved.me.is_some()
        {
            self.confirmed.insert(operator);
            self.informed.remove(&operator);
        }
    }

    fn respond(&mut self, query: Incoming) -> Result<(), Error> {
        let from = query.from;
        let response = match serde_json::from_slice::<Request>(&query.bytes) {
            Ok(request) => {
                let knows_params = request.knows_params;
                let (is_member, refused) = match self.admit(from, request)? {
                    Admission::Member => (true, None),
                    Admission::Refused(why) => (false, Some(why)),
                    Admission::Stranger => (false, None),
                };
                let members = std::iter::once(self.creator.saved.me.clone().or_else(|| Some(self.me.clone())));
                let others = self.creator.saved.invitees.iter().map(|invitee| invitee.member.clone());
                let is_final = self.creator.stopped().is_some() || self.creator.saved.me.is_some();
                if is_member && is_final && self.informed.insert(from) {
                    self.last_informed = Instant::now();
                }
                Response {
                    params: if knows_params { None } else { Some(self.creator.saved.params.text()) },
                    members: members.chain(others).collect(),
                    stopped: self.creator.saved.stopped.clone(),
                    refused,
                    expires_in: self.next_expiry().map(|(_, left)| left),
                }
            }
            Err(_) => Response {
                refused: Some(
                    "the first operator's node is running a different Phalanx release: all operators must run the same one".to_owned(),
                ),
                ..Response::default()
            },
        };
        query.respond(serde_json::to_vec(&response).expect("it is representable in JSON"));
        Ok(())
    }

    /// Decides whether to admit the requesting node to the new cluster. The admission is saved to disk before the node gets its response.
    fn admit(&mut self, from: PeerIndex, request: Request) -> Result<Admission, Error> {
        let (member, record) = match request.member.read() {
            Ok(read) => read,
            Err(why) => return Ok(Admission::Refused(why)),
        };
        let key = record.public_key;
        let position = usize::from(from.0) - 1;
        let keys: Vec<Option<NodePublicKey>> =
            self.creator.saved.invitees.iter().map(InvitedOperator::key).collect();
        let is_free = keys[position].is_none();
        if !is_free && keys[position] != Some(key) {
            if self.creator.stopped().is_none() {
                self.stop(used_twice(from));
                self.creator.save()?;
            }
            return Ok(Admission::Stranger);
        }
        if self.creator.stopped().is_some() {
            return Ok(Admission::Member);
        }
        if is_free && self.creator.saved.invitees[position].is_expired() {
            let why = "the invitation has expired: ask the first operator for a new one";
            return Ok(Admission::Refused(why.to_owned()));
        }
        if is_free && (key == self.creator.key.public_key() || keys.contains(&Some(key))) {
            let why = "another operator has the same node key: each machine needs its own data directory";
            return Ok(Admission::Refused(why.to_owned()));
        }
        let known = &mut self.creator.saved.invitees[position].member;
        // Once all have joined, no member changes any more, so that all operators get the same definition.
        let is_changed = self.creator.saved.me.is_none() && known.as_ref() != Some(&member);
        if is_changed {
            *known = Some(member);
            if self.creator.saved.invitees.iter().all(|invitee| invitee.member.is_some()) {
                self.creator.saved.me = Some(self.me.clone());
            }
        }
        if request.declines && request.differs {
            self.stop(format!(
                "operator {from} sees a different cluster configuration or node list. Their invitation may have been altered in \
                 transit: start over with new invitations and send them through a different channel"
            ));
        } else if request.declines {
            self.stop(format!("{} declined the cluster configuration", self.creator.name(from)));
        }
        if is_changed || request.declines {
            self.creator.save()?;
        }
        Ok(Admission::Member)
    }
}
