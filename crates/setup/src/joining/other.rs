//! The node of an invited operator: it asks the first operator's node until all have joined.

use std::path::{Path, PathBuf};
use std::time::Duration;

use bytes::Bytes;
use cluster::{Enr, NodeKey};
use net::joining::{Host, Unanswered};
use net::{HostConfig, PeerAddress, peers};
use qbft::PeerIndex;
use serde::{Deserialize, Serialize};
use store::names;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep_until};
use tokio_util::sync::CancellationToken;

use super::message::{Member, Request, Response, is_usable_address};
use super::{
    AgreedDefinition, Connection, Invitation, Operator, Progress, Terms, decided, failed, peer_addresses,
    places, saved,
};
use crate::Error;

/// The first operator's node.
const FIRST: PeerIndex = PeerIndex(0);

/// The pause between two requests.
const PAUSE: Duration = Duration::from_millis(500);

/// How long the first operator's node may be silent before that is shown to the operator.
const SILENCE: Duration = Duration::from_secs(5);

/// How long to try to inform the first operator's node that this operator declines.
const FAREWELL: Duration = Duration::from_secs(10);

/// An invited operator's part, with all that it has promised.
pub struct Other {
    path: PathBuf,
    key: NodeKey,
    invitation: Invitation,
    saved: Saved,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct Saved {
    invitation: String,
    terms: Option<Terms>,
    /// All nodes, when all have joined.
    members: Option<Vec<Member>>,
    /// Whether this operator has confirmed. From then on its node no longer uses the invitation.
    is_accepted: bool,
}

impl Other {
    /// Goes on with what is in the directory, if there is anything.
    ///
    /// # Errors
    /// Its files cannot be read.
    pub fn load(directory: &Path) -> Result<Option<Other>, Error> {
        let path = directory.join(names::INVITED_OPERATOR);
        let Some(saved) = saved::load::<Saved>(&path)? else { return Ok(None) };
        let invitation = saved.invitation.parse();
        let invitation = invitation.map_err(|error: super::InvitationError| failed(error.to_string()))?;
        Ok(Some(Other { path, key: saved::node_key(directory)?, invitation, saved }))
    }

    /// Begins with an invitation.
    ///
    /// # Errors
    /// The directory cannot be written.
    pub fn create(directory: &Path, invitation: Invitation) -> Result<Other, Error> {
        let key = saved::node_key(directory)?;
        let saved =
            Saved { invitation: invitation.to_string(), terms: None, members: None, is_accepted: false };
        let other = Other { path: directory.join(names::INVITED_OPERATOR), key, invitation, saved };
        other.save()?;
        Ok(other)
    }

    /// Goes on with another invitation. One that only names other addresses of the first node keeps what was agreed.
    ///
    /// # Errors
    /// This operator has confirmed another cluster, whose keys may exist already. Or the directory cannot be written.
    pub fn replace_invitation(&mut self, invitation: Invitation) -> Result<(), Error> {
        let identity = |invitation: &Invitation| (invitation.key().public_key(), invitation.terms);
        if identity(&invitation) != identity(&self.invitation) {
            if self.saved.is_accepted {
                return Err(failed(format!(
                    "you have confirmed the cluster of an earlier invitation. To go on with it, leave this invitation out. If \
                     the first operator has started over, remove {}",
                    self.path.parent().unwrap_or(&self.path).display()
                )));
            }
            (self.saved.terms, self.saved.members) = (None, None);
        }
        self.saved.invitation = invitation.to_string();
        self.invitation = invitation;
        self.save()
    }

    /// The invitation.
    pub fn invitation(&self) -> &Invitation {
        &self.invitation
    }

    /// The node's key.
    pub fn key(&self) -> &NodeKey {
        &self.key
    }

    /// Joins, and returns when this operator has confirmed what all agree on. The key ceremony waits for the others.
    ///
    /// # Errors
    /// The invitation is not accepted, the set-up has ended for all operators, this node was stopped, or it cannot listen or
    /// write.
    pub async fn agree(
        &mut self,
        connection: &Connection,
        operator: &mut dyn Operator,
        stop: CancellationToken,
    ) -> Result<AgreedDefinition, Error> {
        let _vital = telemetry::panics::Vital::begin();
        if !self.saved.is_accepted {
            peers::require_free(&connection.listen)?;
            let (host, _requests) = Host::start(self.network(connection)?).await?;
            let me = places::of_this_node(&self.key, connection);
            let mut joining = Joining {
                other: self,
                me,
                host: &host,
                deciding: None,
                missing: None,
                heard: Instant::now(),
                was_answered: false,
                shown: None,
            };
            let ended = joining.run(operator, stop).await;
            // The invitation is not used any more once the node's own key is.
            host.shutdown().await;
            ended?;
        }
        self.agreement(connection)
    }

    fn agreement(&self, connection: &Connection) -> Result<AgreedDefinition, Error> {
        let agreed = self.saved.terms.as_ref().zip(self.saved.members.as_ref());
        let (terms, members) = agreed.ok_or_else(|| failed("the saved set-up is incomplete: start over"))?;
        let mut peers = peer_addresses(members, self.invitation.operator);
        let known = |address: &&String| !members[0].addresses.contains(address) && is_usable_address(address);
        let more = self.invitation.addresses.iter().filter(known);
        peers.extend(more.map(|address| PeerAddress { peer: FIRST.0, address: address.clone() }));
        Ok(AgreedDefinition {
            definition: super::definition(terms, members)?,
            network: terms.network().map_err(failed)?,
            peers,
            relays: self.relays(connection),
            invitations: Default::default(),
        })
    }

    fn relays(&self, connection: &Connection) -> Vec<net::RelaySource> {
        let mut relays = self.invitation.relays.clone();
        relays.extend(
            connection.relays.iter().filter(|relay| !self.invitation.relays.contains(relay)).cloned(),
        );
        relays
    }

    fn save(&self) -> Result<(), Error> {
        saved::save(&self.path, &self.saved)
    }

    fn network(&self, connection: &Connection) -> Result<HostConfig, Error> {
        let key = self.invitation.key();
        let address = |address: &String| PeerAddress { peer: FIRST.0, address: address.clone() }.multiaddr();
        let addresses =
            self.invitation.addresses.iter().map(address).collect::<Result<_, _>>().map_err(failed)?;
        let first =
            net::PeerConfig { index: FIRST, public_key: self.invitation.first, addresses, name: None };
        let me = self.invitation.operator;
        let invited =
            net::PeerConfig { index: me, public_key: key.public_key(), addresses: Vec::new(), name: None };
        Ok(HostConfig {
            key,
            me,
            peers: vec![first, invited],
            listen: connection.listen.iter().copied().map(net::tcp_address).collect(),
            external: peers::external(&connection.external)?,
            relays: peers::relays(&self.relays(connection)),
            limits: net::Limits::default(),
            refused: None,
        })
    }
}

/// An invited operator's state until that operator has confirmed.
struct Joining<'a> {
    other: &'a mut Other,
    /// This node with its current addresses.
    me: Member,
    host: &'a Host,
    /// This operator's decision.
    deciding: Option<oneshot::Receiver<bool>>,
    /// The operators that were last shown as missing.
    missing: Option<Vec<PeerIndex>>,
    /// When the first operator's node last answered.
    heard: Instant,
    was_answered: bool,
    /// The message about that node's silence that was last shown.
    shown: Option<String>,
}

/// Why a node does not go on to the key ceremony.
enum End {
    /// Its operator does not accept. That ends the set-up for all.
    Declined,
    /// The first operator's node contradicts the invitation, or itself. That ends the set-up for all too.
    Differs(String),
    /// The failure concerns only this node, or the others know of it already.
    Failed(Error),
}

impl From<Error> for End {
    fn from(error: Error) -> End {
        End::Failed(error)
    }
}

fn differs(how: &str) -> End {
    End::Differs(format!("the first operator's node {how}"))
}

impl Joining<'_> {
    async fn run(&mut self, operator: &mut dyn Operator, stop: CancellationToken) -> Result<(), Error> {
        let (differs, why) = match self.ask_until_confirmed(operator, stop).await {
            Ok(()) => return Ok(()),
            Err(End::Failed(error)) => return Err(error),
            Err(End::Declined) => {
                (false, "you do not accept what all would agree on: no keys are made".to_owned())
            }
            Err(End::Differs(how)) => (
                true,
                format!(
                    "{how}. No keys are made: tell the first operator, and ask for a new invitation another way"
                ),
            ),
        };
        self.end_for_all(Request { declines: true, differs, ..self.request() }).await;
        Err(self.forget(&why))
    }

    async fn ask_until_confirmed(
        &mut self,
        operator: &mut dyn Operator,
        stop: CancellationToken,
    ) -> Result<(), End> {
        if let Some(terms) = &self.other.saved.terms {
            operator.tell(Progress::Terms(terms.clone()));
        }
        if let Some(members) = self.other.saved.members.clone() {
            self.take_members(members, operator)?;
        }
        let mut next = Instant::now();
        loop {
            let request = self.request().to_bytes();
            let asking = async {
                sleep_until(next).await;
                self.host.ask(FIRST, &request).await
            };
            tokio::select! {
                () = stop.cancelled() => return Err(Error::CeremonyStopped.into()),
                is_accepted = decided(&mut self.deciding) => {
                    if is_accepted? {
                        self.other.saved.is_accepted = true;
                        return Ok(self.other.save()?);
                    }
                    return Err(End::Declined);
                }
                answer = asking => {
                    match answer {
                        Ok(answer) => self.take(&answer, operator)?,
                        Err(why) => self.show_silence(why, operator)?,
                    }
                    next = Instant::now() + PAUSE;
                }
            }
        }
    }

    fn request(&self) -> Request {
        let knows_terms = self.other.saved.terms.is_some();
        Request { member: self.me.clone(), knows_terms, declines: false, differs: false }
    }

    /// Sends the request on which the first operator's node ends the set-up for all operators.
    async fn end_for_all(&self, request: Request) {
        let (until, request) = (Instant::now() + FAREWELL, request.to_bytes());
        while self.host.ask(FIRST, &request).await.is_err() && Instant::now() < until {
            tokio::time::sleep(PAUSE).await;
        }
    }

    /// Ends with this reason. The next start needs another invitation, or tries this one again.
    fn forget(&self, why: &str) -> Error {
        saved::remove(&self.other.path).err().unwrap_or_else(|| failed(why))
    }

    fn take(&mut self, answer: &Bytes, operator: &mut dyn Operator) -> Result<(), End> {
        let answer: Response = serde_json::from_slice(answer).map_err(|_| {
            failed("the first operator's node runs another release: all operators need the same one")
        })?;
        (self.heard, self.was_answered, self.shown) = (Instant::now(), true, None);
        if let Some(why) = answer.stopped.or(answer.refused) {
            return Err(self.forget(&cluster::text::shown(&why)).into());
        }
        if let Some(text) = &answer.terms {
            self.take_terms(text, operator)?;
        }
        let Some(terms) = &self.other.saved.terms else { return Ok(()) };
        if answer.members.len() != usize::from(terms.nodes) {
            return Err(differs("names another number of nodes than its terms"));
        }
        let places = (0..=u8::MAX).map(PeerIndex).zip(&answer.members);
        let missing: Vec<PeerIndex> =
            places.filter(|(_, member)| member.is_none()).map(|(operator, _)| operator).collect();
        if missing.is_empty() {
            let members = answer.members.into_iter().flatten().collect();
            return self.take_members(members, operator);
        }
        if self.missing.as_ref() != Some(&missing) {
            operator.tell(Progress::Missing(missing.clone()));
            self.missing = Some(missing);
        }
        Ok(())
    }

    /// Takes the terms if they are those of the invitation.
    fn take_terms(&mut self, text: &str, operator: &mut dyn Operator) -> Result<(), End> {
        let terms = Terms::parse(text).map_err(End::Differs)?;
        if terms.hash() != self.other.invitation.terms || terms.text() != text {
            return Err(differs("has other terms than the invitation, which was changed on its way"));
        }
        operator.tell(Progress::Terms(terms.clone()));
        self.other.saved.terms = Some(terms);
        Ok(self.other.save()?)
    }

    /// Asks this operator about the definition with these nodes, once. They may not change afterwards.
    fn take_members(&mut self, members: Vec<Member>, operator: &mut dyn Operator) -> Result<(), End> {
        let terms = self.other.saved.terms.as_ref().expect("it has the terms");
        let definition = super::definition(terms, &members).map_err(|why| End::Differs(why.to_string()))?;
        let me = usize::from(self.other.invitation.operator.0);
        let mine: Option<Enr> = members.get(me).and_then(|member| member.record.parse().ok());
        if mine.is_none_or(|record| record.public_key != self.other.key.public_key()) {
            return Err(differs("names another node in this one's place"));
        }
        match &self.other.saved.members {
            Some(known) if super::definition(terms, known)?.definition_hash != definition.definition_hash => {
                return Err(differs("names other nodes than before"));
            }
            Some(_) => {}
            None => {
                self.other.saved.members = Some(members);
                self.other.save()?;
            }
        }
        if self.deciding.is_none() {
            self.deciding = Some(operator.ask(&definition));
        }
        Ok(())
    }

    /// Shows the operator why there is no response, if the silence lasts.
    fn show_silence(&mut self, why: Unanswered, operator: &mut dyn Operator) -> Result<(), Error> {
        if self.heard.elapsed() < SILENCE {
            return Ok(());
        }
        let invitation = &self.other.invitation;
        if !self.was_answered && invitation.valid_for().is_none() {
            return Err(self.forget("the invitation has expired: ask the first operator for a new one"));
        }
        let places =
            invitation.addresses.iter().cloned().chain(invitation.relays.iter().map(ToString::to_string));
        let places = places.collect::<Vec<_>>().join(", ");
        let text = match why {
            Unanswered::Refused if !self.was_answered => format!(
                "the first operator's node ({places}) refuses the invitation. If you have a newer one, give it as an argument. \
                 Otherwise somebody else has used yours: tell the first operator"
            ),
            _ => format!(
                "the first operator's node does not answer ({places}). Does it run, and can its port be reached? This node \
                 keeps trying"
            ),
        };
        if self.shown.as_ref() != Some(&text) {
            operator.tell(Progress::NoAnswer(text.clone()));
            self.shown = Some(text);
        }
        Ok(())
    }
}
