//! The first operator's node: it invites the others, and sends each of them the terms and the nodes.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::Duration;

use cluster::{Definition, Enr, NodeKey, NodePublicKey};
use net::joining::{Host, Question as Incoming};
use net::{HostConfig, PeerId, peers};
use qbft::PeerIndex;
use serde::{Deserialize, Serialize};
use store::clock::unix_now;
use store::names;
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::invitation::{self, Secret};
use super::message::{Member, Request, Response};
use super::{
    AgreedDefinition, Connection, Invitation, Operator, Progress, Terms, decided, failed, peer_addresses,
    places, saved, used_twice,
};
use crate::Error;

/// Refused connections that wait to be looked at. Whoever is refused connects again.
const REFUSED: usize = 64;

/// How long the node goes on to answer when the set-up has ended, so that all nodes learn of the end.
const FAREWELL: Duration = Duration::from_secs(10);

/// How long the last answer may take to leave.
const LAST_ANSWER: Duration = Duration::from_millis(500);

/// The first operator's part, with all that it has promised.
pub struct First {
    path: PathBuf,
    key: NodeKey,
    saved: Saved,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct Saved {
    terms: Terms,
    /// How long an invitation is valid, in seconds.
    valid_for: u32,
    /// The others, from position 1 on.
    others: Vec<Invitee>,
    /// This node as all others know it. It is there as soon as all have joined.
    me: Option<Member>,
    /// Whether this operator has confirmed.
    is_accepted: bool,
    /// Whether all others have too, so that the key ceremony can begin.
    is_agreed: bool,
    /// Why the set-up has ended.
    stopped: Option<String>,
}

/// An invited operator.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct Invitee {
    /// The secret of its invitation, in hex.
    secret: String,
    expires: u32,
    /// The node that has joined with the invitation.
    member: Option<Member>,
}

impl First {
    /// Goes on with what is in the directory, if there is anything.
    ///
    /// # Errors
    /// Its files cannot be read.
    pub fn load(directory: &Path) -> Result<Option<First>, Error> {
        let path = directory.join(names::FIRST_OPERATOR);
        let Some(saved) = saved::load(&path)? else { return Ok(None) };
        Ok(Some(First { path, key: saved::node_key(directory)?, saved }))
    }

    /// Begins with these terms.
    ///
    /// # Errors
    /// No cluster can be made with them, or the directory cannot be written.
    pub fn create(directory: &Path, terms: Terms, valid_for: Duration) -> Result<First, Error> {
        terms.check().map_err(failed)?;
        let key = saved::node_key(directory)?;
        let valid_for = u32::try_from(valid_for.as_secs()).unwrap_or(u32::MAX);
        let others = (1..terms.nodes).map(|_| Invitee::new(valid_for)).collect();
        let saved =
            Saved { terms, valid_for, others, me: None, is_accepted: false, is_agreed: false, stopped: None };
        let first = First { path: directory.join(names::FIRST_OPERATOR), key, saved };
        first.save()?;
        Ok(first)
    }

    /// The terms.
    pub fn terms(&self) -> &Terms {
        &self.saved.terms
    }

    /// Whether another operator has joined, and so knows the terms.
    pub fn has_members(&self) -> bool {
        self.saved.others.iter().any(|invitee| invitee.member.is_some())
    }

    /// The node's key.
    pub fn key(&self) -> &NodeKey {
        &self.key
    }

    /// What all have agreed on. It is there before the others have confirmed, and even if the set-up has ended then.
    ///
    /// # Errors
    /// The saved records cannot be used.
    pub fn agreement(&self, connection: &Connection) -> Result<Option<AgreedDefinition>, Error> {
        let Some((definition, members)) = self.definition()? else { return Ok(None) };
        let invitations = self.saved.others.iter().zip(1..).map(|(invitee, operator)| {
            let operator = PeerIndex(operator);
            Ok((operator, self.invitee_key(operator, invitee)?.public_key()))
        });
        Ok(Some(AgreedDefinition {
            definition,
            network: self.saved.terms.network().map_err(failed)?,
            peers: peer_addresses(&members, PeerIndex(0)),
            relays: connection.relays.clone(),
            invitations: invitations.collect::<Result<_, Error>>()?,
        }))
    }

    /// Invites the others, and returns when all have joined and confirmed.
    ///
    /// # Errors
    /// The set-up has ended for all operators, this node was stopped, or it cannot listen or write.
    pub async fn agree(
        &mut self,
        connection: &Connection,
        operator: &mut dyn Operator,
        stop: CancellationToken,
    ) -> Result<AgreedDefinition, Error> {
        let _vital = telemetry::panics::Vital::begin();
        if !self.saved.is_agreed {
            peers::require_free(&connection.listen)?;
            self.renew_expired()?;
            let me = places::of_this_node(&self.key, connection);
            let (sender, refused) = mpsc::channel(REFUSED);
            let (host, requests) = Host::start(self.network(connection, sender)?).await?;
            let mut gathering = Gathering {
                first: self,
                me,
                connection,
                confirmed: BTreeSet::new(),
                deciding: None,
                shown: None,
                informed: BTreeSet::new(),
                leaving: None,
                has_shown_end: false,
            };
            let ended = gathering.run(operator, (requests, refused), stop).await;
            if ended.is_err() {
                tokio::time::sleep(LAST_ANSWER).await;
            }
            host.shutdown().await;
            ended?;
        }
        self.agreement(connection)?.ok_or_else(|| failed("not all operators have joined"))
    }

    /// Why the set-up has ended for all, if it has.
    pub fn stopped(&self) -> Option<&str> {
        self.saved.stopped.as_deref()
    }

    fn save(&self) -> Result<(), Error> {
        saved::save(&self.path, &self.saved)
    }

    /// Makes new invitations for places that nobody has taken in time.
    fn renew_expired(&mut self) -> Result<(), Error> {
        let valid_for = self.saved.valid_for;
        let mut expired =
            self.saved.others.iter_mut().filter(|invitee| invitee.member.is_none() && invitee.is_expired());
        let mut is_changed = false;
        expired.by_ref().for_each(|invitee| {
            *invitee = Invitee::new(valid_for);
            is_changed = true;
        });
        if is_changed { self.save() } else { Ok(()) }
    }

    fn invitee_key(&self, operator: PeerIndex, invitee: &Invitee) -> Result<NodeKey, Error> {
        Ok(invitation::key(&self.key.public_key(), operator, &invitee.secret()?))
    }

    fn network(&self, connection: &Connection, refused: mpsc::Sender<PeerId>) -> Result<HostConfig, Error> {
        let peer =
            |index, public_key| net::PeerConfig { index, public_key, addresses: Vec::new(), name: None };
        let mut known = vec![peer(PeerIndex(0), self.key.public_key())];
        for (invitee, operator) in self.saved.others.iter().zip(1..) {
            let operator = PeerIndex(operator);
            known.push(peer(operator, self.invitee_key(operator, invitee)?.public_key()));
        }
        Ok(HostConfig {
            key: self.key.clone(),
            me: PeerIndex(0),
            peers: known,
            listen: connection.listen.iter().copied().map(net::tcp_address).collect(),
            external: peers::external(&connection.external)?,
            relays: peers::relays(&connection.relays),
            limits: net::Limits::default(),
            refused: Some(refused),
        })
    }

    fn invitations(
        &self,
        me: &Member,
        connection: &Connection,
    ) -> Result<BTreeMap<PeerIndex, Invitation>, Error> {
        let free = self.saved.others.iter().zip(1..).filter(|(invitee, _)| invitee.member.is_none());
        let invitation = |(invitee, operator): (&Invitee, u8)| {
            let invitation = Invitation {
                first: self.key.public_key(),
                operator: PeerIndex(operator),
                expires: invitee.expires,
                terms: self.saved.terms.hash(),
                addresses: me.addresses.clone(),
                relays: connection.relays.clone(),
                secret: invitee.secret()?,
            };
            Ok((PeerIndex(operator), invitation))
        };
        free.map(invitation).collect()
    }

    /// The definition and all nodes, if all have joined.
    fn definition(&self) -> Result<Option<(Definition, Vec<Member>)>, Error> {
        let others = self.saved.others.iter().map(|invitee| invitee.member.clone());
        let Some(members) = std::iter::once(self.saved.me.clone()).chain(others).collect::<Option<Vec<_>>>()
        else {
            return Ok(None);
        };
        super::definition(&self.saved.terms, &members).map(|definition| Some((definition, members)))
    }
}

impl Invitee {
    fn new(valid_for: u32) -> Invitee {
        let mut secret = Secret::default();
        saved::fill(&mut secret);
        let now = u32::try_from(unix_now()).unwrap_or(u32::MAX);
        Invitee { secret: const_hex::encode(secret), expires: now.saturating_add(valid_for), member: None }
    }

    fn secret(&self) -> Result<Secret, Error> {
        const_hex::decode_to_array(&self.secret)
            .map_err(|_| failed("a saved invitation is damaged: start over"))
    }

    fn is_expired(&self) -> bool {
        u64::from(self.expires) <= unix_now()
    }

    fn key(&self) -> Option<NodePublicKey> {
        Some(self.member.as_ref()?.record.parse::<Enr>().ok()?.public_key)
    }
}

/// What the first operator's node makes of a node that wants to join.
enum Admission {
    /// It has its place.
    Member,
    /// It uses an invitation with which another node has joined.
    Stranger,
    /// It cannot join, for this reason.
    Refused(String),
}

/// The first operator's state until all operators have confirmed.
struct Gathering<'a> {
    first: &'a mut First,
    /// This node with its current addresses.
    me: Member,
    connection: &'a Connection,
    /// The operators that have confirmed: their nodes connect with their own keys, for the ceremony.
    confirmed: BTreeSet<PeerIndex>,
    /// This operator's decision.
    deciding: Option<oneshot::Receiver<bool>>,
    /// The operators that were last shown as missing or unconfirmed.
    shown: Option<(bool, Vec<PeerIndex>)>,
    /// The operators that have received the final state: the list of all nodes, or the end of the set-up.
    informed: BTreeSet<PeerIndex>,
    /// Why this node leaves as soon as all are informed, and when at the latest.
    leaving: Option<(String, Instant)>,
    /// Whether this operator knows that the set-up has ended.
    has_shown_end: bool,
}

impl Gathering<'_> {
    async fn run(
        &mut self,
        operator: &mut dyn Operator,
        (mut requests, mut refused): (mpsc::Receiver<Incoming>, mpsc::Receiver<PeerId>),
        stop: CancellationToken,
    ) -> Result<(), Error> {
        let invitations = self.first.invitations(&self.me, self.connection)?;
        if !invitations.is_empty() && self.first.stopped().is_none() {
            operator.tell(Progress::Invitations(invitations));
        }
        loop {
            self.advance(operator)?;
            if let Some((why, until)) = &self.leaving
                && (*until <= Instant::now()
                    || self.waiting().iter().all(|operator| self.informed.contains(operator)))
            {
                return Err(failed(why));
            }
            if self.first.saved.is_agreed {
                return Ok(());
            }
            let leaves = self.leaving.as_ref().map(|(_, until)| *until);
            tokio::select! {
                () = stop.cancelled() => return Err(Error::CeremonyStopped),
                Some(asked) = requests.recv() => self.answer(asked)?,
                Some(peer) = refused.recv() => self.note_confirmation(&peer),
                is_accepted = decided(&mut self.deciding) => {
                    match is_accepted {
                        Ok(true) => self.first.saved.is_accepted = true,
                        Ok(false) => self.stop("operator 0 does not accept what all would agree on".to_owned()),
                        Err(undecided) => self.leave(undecided.to_string()),
                    }
                    self.first.save()?;
                }
                () = tokio::time::sleep_until(leaves.unwrap_or_else(Instant::now)), if leaves.is_some() => {}
            }
        }
    }

    /// Asks this operator when all have joined, and ends when all have confirmed.
    fn advance(&mut self, operator: &mut dyn Operator) -> Result<(), Error> {
        if let Some(why) = self.first.stopped().map(str::to_owned) {
            if !self.has_shown_end {
                self.has_shown_end = true;
                operator.tell(Progress::Ended(why.clone()));
            }
            if self.leaving.is_none() {
                self.leave(why);
            }
        }
        if self.leaving.is_some() {
            return Ok(());
        }
        let others = (1..=u8::MAX).map(PeerIndex).zip(&self.first.saved.others);
        let missing: Vec<PeerIndex> =
            others.filter(|(_, invitee)| invitee.member.is_none()).map(|(operator, _)| operator).collect();
        if !missing.is_empty() {
            self.show_waiting(operator, false, missing);
            return Ok(());
        }
        if !self.first.saved.is_accepted {
            if self.deciding.is_none() {
                let (definition, _) = self.first.definition()?.expect("all have joined");
                self.deciding = Some(operator.ask(&definition));
            }
            return Ok(());
        }
        let unconfirmed = self.waiting();
        if unconfirmed.is_empty() {
            self.first.saved.is_agreed = true;
            return self.first.save();
        }
        self.show_waiting(operator, true, unconfirmed);
        Ok(())
    }

    fn show_waiting(&mut self, operator: &mut dyn Operator, have_joined: bool, whom: Vec<PeerIndex>) {
        if self.shown.as_ref() != Some(&(have_joined, whom.clone())) {
            operator.tell(match have_joined {
                true => Progress::Unconfirmed(whom.clone()),
                false => Progress::Missing(whom.clone()),
            });
            self.shown = Some((have_joined, whom));
        }
    }

    /// The operators that have joined and not confirmed.
    fn waiting(&self) -> Vec<PeerIndex> {
        let others = (1..=u8::MAX).map(PeerIndex).zip(&self.first.saved.others);
        let joined = others.filter(|(_, invitee)| invitee.member.is_some()).map(|(operator, _)| operator);
        joined.filter(|operator| !self.confirmed.contains(operator)).collect()
    }

    /// Ends the set-up for all operators.
    fn stop(&mut self, why: String) {
        self.informed.clear();
        self.leave(why.clone());
        self.first.saved.stopped = Some(why);
    }

    fn leave(&mut self, why: String) {
        self.leaving = Some((why, Instant::now() + FAREWELL));
    }

    /// An operator that has confirmed connects with its node's own key.
    fn note_confirmation(&mut self, peer: &PeerId) {
        let is_complete = self.first.saved.me.is_some();
        let others = (1..=u8::MAX).map(PeerIndex).zip(&self.first.saved.others);
        let who = others
            .filter(|_| is_complete)
            .find(|(_, invitee)| invitee.key().is_some_and(|key| net::peer_id(&key) == *peer));
        if let Some((operator, _)) = who {
            self.confirmed.insert(operator);
        }
    }

    fn answer(&mut self, asked: Incoming) -> Result<(), Error> {
        let from = asked.from;
        let answer = match serde_json::from_slice::<Request>(&asked.bytes) {
            Ok(request) => {
                let knows_terms = request.knows_terms;
                let (is_member, refused) = match self.admit(from, request)? {
                    Admission::Member => (true, None),
                    Admission::Refused(why) => (false, Some(why)),
                    Admission::Stranger => (false, None),
                };
                let members = std::iter::once(self.first.saved.me.clone().or_else(|| Some(self.me.clone())));
                let others = self.first.saved.others.iter().map(|invitee| invitee.member.clone());
                if is_member && (self.first.stopped().is_some() || self.first.saved.me.is_some()) {
                    self.informed.insert(from);
                }
                Response {
                    terms: (!knows_terms).then(|| self.first.saved.terms.text()),
                    members: members.chain(others).collect(),
                    stopped: self.first.saved.stopped.clone(),
                    refused,
                }
            }
            Err(_) => Response {
                refused: Some(
                    "the first operator's node runs another release: all need the same one".to_owned(),
                ),
                ..Response::default()
            },
        };
        asked.answer(serde_json::to_vec(&answer).expect("it is representable in JSON"));
        Ok(())
    }

    /// Lets a node take its place, which is on disk before the node gets its response.
    fn admit(&mut self, from: PeerIndex, request: Request) -> Result<Admission, Error> {
        let (member, record) = match request.member.read() {
            Ok(read) => read,
            Err(why) => return Ok(Admission::Refused(why)),
        };
        let (key, position) = (record.public_key, usize::from(from.0) - 1);
        let keys: Vec<Option<NodePublicKey>> = self.first.saved.others.iter().map(Invitee::key).collect();
        let is_free = keys[position].is_none();
        if !is_free && keys[position] != Some(key) {
            if self.first.stopped().is_none() {
                self.stop(used_twice(from));
                self.first.save()?;
            }
            return Ok(Admission::Stranger);
        }
        if self.first.stopped().is_some() {
            return Ok(Admission::Member);
        }
        if is_free && self.first.saved.others[position].is_expired() {
            let why = "the invitation has expired: ask the first operator for a new one";
            return Ok(Admission::Refused(why.to_owned()));
        }
        if is_free && (key == self.first.key.public_key() || keys.contains(&Some(key))) {
            let why = "another operator has the same node key: each machine needs a directory of its own";
            return Ok(Admission::Refused(why.to_owned()));
        }
        let known = &mut self.first.saved.others[position].member;
        // Once all have joined, no member changes any more, so that all operators get the same definition.
        let is_changed = self.first.saved.me.is_none() && known.as_ref() != Some(&member);
        if is_changed {
            *known = Some(member);
            if self.first.saved.others.iter().all(|invitee| invitee.member.is_some()) {
                self.first.saved.me = Some(self.me.clone());
            }
        }
        if request.declines && request.differs {
            self.stop(format!(
                "the terms or the nodes differ at operator {from}. Its invitation may have been changed on its way: start \
                 over with new invitations, and send them another way"
            ));
        } else if request.declines {
            self.stop(format!("operator {from} does not accept what all would agree on"));
        }
        if is_changed || request.declines {
            self.first.save()?;
        }
        Ok(Admission::Member)
    }
}
