//! The invitee's side of cluster setup. It polls the creator's node until all operators have joined.

use std::path::{Path, PathBuf};
use std::time::Duration;

use bytes::Bytes;
use cluster::{Enr, NodeKey, OperatorName, utc_time};
use error_help::Explanation;
use net::joining::{Host, QueryError};
use net::{HostConfig, PeerAddress, peers};
use qbft::PeerIndex;
use serde::{Deserialize, Serialize};
use store::clock::unix_now;
use store::names;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep_until};
use tokio_util::sync::CancellationToken;

use super::message::{Member, Request, Response, is_usable_address};
use super::{
    AgreedDefinition, ClusterParams, Connection, FAREWELL, Invitation, Operator, Progress, decided, failed,
    listed, peer_addresses, places, saved,
};
use crate::Error;
use crate::ceremony::TIMEOUT;

const CREATOR: PeerIndex = PeerIndex(0);

const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// How long the node that is creating the cluster may be unresponsive before the invited operator is warned.
const SILENCE: Duration = Duration::from_secs(5);

/// How many seconds this node keeps waiting after the deadline for joining, which the cluster's creator sets. The last operator may join at
/// the last moment.
const GRACE: u64 = 5;

/// The setup state of an operator who was invited to a new cluster. What the operator has learned and confirmed is saved on disk, so that
/// setup can resume after a restart.
pub struct Invitee {
    path: PathBuf,
    key: NodeKey,
    invitation: Invitation,
    saved: Saved,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct Saved {
    invitation: String,
    /// The cluster parameters, once this node has joined.
    #[serde(rename = "terms")]
    params: Option<ClusterParams>,
    /// The ENR, addresses and nickname of every node in the cluster. `None` until all have joined.
    members: Option<Vec<Member>>,
    /// Whether this operator has confirmed the cluster definition. From then on, the node no longer uses the invitation.
    is_accepted: bool,
    /// This node's rejection of the proposed cluster configuration, kept until it has been delivered to the node that is creating the
    /// cluster.
    #[serde(default)]
    #[serde(rename = "refusal")]
    rejection: Option<Rejection>,
}

impl Saved {
    fn new(invitation: &Invitation) -> Saved {
        Saved {
            invitation: invitation.to_string(),
            params: None,
            members: None,
            is_accepted: false,
            rejection: None,
        }
    }
}

/// The reason why this node aborts setup for all operators.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct Rejection {
    why: String,
    /// Why this node rejected the setup:
    ///
    /// - True if the inviting node sent cluster parameters or a node list that contradict the invitation or its own earlier responses.
    /// - False if this operator declined the configuration.
    differs: bool,
}

impl Invitee {
    /// Loads the invitee's saved state from `directory`. Returns `None` if there is none.
    ///
    /// # Errors
    /// The saved files cannot be read.
    pub fn load(directory: &Path) -> Result<Option<Invitee>, Error> {
        let path = directory.join(names::INVITED_OPERATOR);
        let Some(saved) = saved::load::<Saved>(&path)? else { return Ok(None) };
        let invitation = saved.invitation.parse();
        let invitation = invitation.map_err(|error: super::InvitationError| failed(error.to_string()))?;
        Ok(Some(Invitee { path, key: saved::node_key(directory)?, invitation, saved }))
    }

    pub fn create(directory: &Path, invitation: Invitation) -> Result<Invitee, Error> {
        let key = saved::node_key(directory)?;
        let saved = Saved::new(&invitation);
        let invitee = Invitee { path: directory.join(names::INVITED_OPERATOR), key, invitation, saved };
        invitee.save()?;
        Ok(invitee)
    }

    /// Switches to another invitation. If it differs from the current one only in the addresses of the cluster's creator, the saved
    /// progress is kept. Otherwise joining starts afresh.
    ///
    /// # Errors
    ///
    /// - Joining would start afresh, but this operator has already confirmed the cluster that the new invitation is for.
    /// - Joining would start afresh, but an earlier key ceremony has left its journal file, which may hold key shares.
    /// - The directory cannot be written.
    pub fn replace_invitation(&mut self, invitation: Invitation) -> Result<(), Error> {
        let identity = |invitation: &Invitation| (invitation.key().public_key(), invitation.params_hash);
        if identity(&invitation) != identity(&self.invitation) {
            let journal = self.path.with_file_name(names::CEREMONY_JOURNAL);
            if self.saved.is_accepted && invitation.params_hash == self.invitation.params_hash {
                return Err(failed(
                    Explanation::new("you already confirmed this cluster with a different invitation")
                        .help("To continue, run the command without the new invitation"),
                ));
            }
            if journal.exists() {
                return Err(failed(
                    Explanation::new(format!(
                        "you already confirmed a cluster from an earlier invitation, and {} may hold your key shares for it",
                        journal.display()
                    ))
                    .help("To continue with that cluster, run the command without the new invitation")
                    .help("To join another cluster, choose a different directory with --data-dir"),
                ));
            }
            self.saved = Saved::new(&invitation);
        }
        self.saved.invitation = invitation.to_string();
        self.invitation = invitation;
        self.save()
    }

    pub fn invitation(&self) -> &Invitation {
        &self.invitation
    }

    /// Returns this node's own private identity key, not the temporary key derived from the invitation.
    pub fn key(&self) -> &NodeKey {
        &self.key
    }

    pub fn has_confirmed(&self) -> bool {
        self.saved.is_accepted
    }

    /// Returns true if this node has joined a new cluster's setup and has not rejected the cluster configuration. The other operators then
    /// cannot finish the setup without this node.
    pub fn is_member(&self) -> bool {
        self.saved.params.is_some() && self.saved.rejection.is_none()
    }

    /// Deletes the saved invitation and progress, but keeps the node's key.
    ///
    /// # Errors
    /// The directory cannot be written.
    pub fn forget(&self) -> Result<(), Error> {
        saved::remove(&self.path)
    }

    /// Deletes the saved state of an aborted setup, and returns the error to show to this operator.
    pub fn end(&self, why: &str) -> Error {
        let ended = || {
            failed(format!(
                "{why}. No keys were generated. When you have a new invitation, run `phalanx up` with it"
            ))
        };
        self.forget().err().unwrap_or_else(ended)
    }

    /// Joins the new cluster, and returns once this operator has confirmed its definition: the cluster parameters and the list of nodes.
    /// The key ceremony then waits for the other operators.
    ///
    /// # Errors
    /// Fails if the invitation is rejected, if setup was aborted, if it timed out waiting for others, if this node was stopped, or if it
    /// cannot listen or write.
    pub async fn agree(
        &mut self,
        connection: &Connection,
        operator: &mut dyn Operator,
        stop: CancellationToken,
    ) -> Result<AgreedDefinition, Error> {
        let _vital = net::Vital::begin();
        if let Some(params) = &self.saved.params
            && self.is_member()
        {
            require_no_objection(params, operator)?;
        }
        if !self.saved.is_accepted {
            peers::require_free(&connection.listen)?;
            let (host, _requests) = Host::start(self.network(connection)?).await?;
            let me = places::of_this_node(&self.key, connection);
            // The first operator may have renewed the invitations of the missing operators. Its node then says so.
            let valid_for = if self.saved.params.is_none() { self.invitation.valid_for() } else { None };
            let mut joining = Joining {
                has_seen_params: self.saved.params.is_some(),
                until: unix_now() + valid_for.unwrap_or(TIMEOUT).as_secs(),
                has_shown_until: false,
                invitee: self,
                me,
                host: &host,
                deciding: None,
                missing: None,
                last_response: Instant::now(),
                has_response: false,
                shown: None,
            };
            let ended = joining.run(operator, stop).await;
            // The invitation is not used any more once the node's own key is.
            host.shutdown().await;
            ended?;
        }
        self.agreement(connection)
    }

    /// Returns the cluster definition that this operator is prompted to confirm, with the peer addresses and relays for the key ceremony.
    ///
    /// # Errors
    /// Not all operators have joined.
    pub fn agreement(&self, connection: &Connection) -> Result<AgreedDefinition, Error> {
        let agreed = self.saved.params.as_ref().zip(self.saved.members.as_ref());
        let (params, members) = agreed.ok_or_else(|| {
            failed(Explanation::new("the saved set-up state is incomplete").help("start over"))
        })?;
        let mut peers = peer_addresses(members, self.invitation.operator);
        let known = |address: &&String| !members[0].addresses.contains(address) && is_usable_address(address);
        let more = self.invitation.addresses.iter().filter(known);
        peers.extend(more.map(|address| PeerAddress { peer: CREATOR.0, address: address.clone() }));
        Ok(AgreedDefinition {
            definition: super::definition(params, members)?,
            network: params.network().map_err(failed)?,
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
        let address =
            |address: &String| PeerAddress { peer: CREATOR.0, address: address.clone() }.multiaddr();
        let addresses =
            self.invitation.addresses.iter().map(address).collect::<Result<_, _>>().map_err(failed)?;
        let first =
            net::PeerConfig { index: CREATOR, public_key: self.invitation.creator, addresses, name: None };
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
            subprotocol: None,
        })
    }
}

/// The in-memory state of an invited node while it polls the node that is creating the cluster. It lasts until the invited operator
/// confirms the cluster configuration.
struct Joining<'a> {
    invitee: &'a mut Invitee,
    /// This node's ENR, nickname and current addresses, as sent to the cluster's creator.
    me: Member,
    host: &'a Host,
    /// Receives this operator's decision while the confirmation prompt is open.
    deciding: Option<oneshot::Receiver<bool>>,
    /// Whether the cluster parameters were received and passed the local checks, such as that the beacon node is on the same network. The
    /// node does not join before that.
    has_seen_params: bool,
    /// When this node stops waiting for the remaining operators to join, in Unix seconds.
    until: u64,
    has_shown_until: bool,
    /// The operators who had not joined yet, according to the latest progress message shown to the user. `None` before the first such
    /// message.
    missing: Option<Vec<OperatorName>>,
    last_response: Instant,
    has_response: bool,
    /// The last warning that was shown about the creator's node not responding.
    shown: Option<String>,
}

/// Why an invitee does not proceed to the key ceremony.
enum End {
    /// This operator declined the definition, which aborts setup for everyone.
    Declined,
    /// The creator's node sent cluster parameters or a node list that differ from the invitation or from its earlier responses. This aborts
    /// setup for everyone.
    Differs(String),
    /// This node stops with an error, and does not notify the cluster's creator. Either the problem is local, such as a failed disk write,
    /// or the others already know of it, such as a setup that the creator has aborted.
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

fn require_no_objection(params: &ClusterParams, operator: &dyn Operator) -> Result<(), Error> {
    operator.objection(&params.network().map_err(failed)?).map_or(Ok(()), |why| Err(failed(why)))
}

impl Joining<'_> {
    async fn run(&mut self, operator: &mut dyn Operator, stop: CancellationToken) -> Result<(), Error> {
        let rejection = match self.invitee.saved.rejection.clone() {
            Some(rejection) => rejection,
            None => match self.poll_until_confirmed(operator, &stop).await {
                Ok(()) => return Ok(()),
                Err(End::Failed(error)) => return Err(error),
                Err(End::Declined) => {
                    Rejection { why: "you declined the cluster configuration".to_owned(), differs: false }
                }
                Err(End::Differs(how)) => Rejection {
                    why: format!(
                        "{how}. Ask the first operator to send a new invitation through a different channel"
                    ),
                    differs: true,
                },
            },
        };
        self.invitee.saved.rejection = Some(rejection.clone());
        self.invitee.save()?;
        operator.show(Progress::Ended(rejection.why.clone()));
        let request = Request {
            member: self.me.clone(),
            knows_params: true,
            declines: true,
            differs: rejection.differs,
        };
        match stop.run_until_cancelled(tokio::time::timeout(FAREWELL, self.deliver(request))).await {
            Some(Ok(())) => Err(self.invitee.end(&rejection.why)),
            _ => Err(failed(
                Explanation::new(format!(
                    "{}. No keys were generated. The first operator's node could not be notified, so the others may still be waiting",
                    rejection.why
                ))
                .help("run the same command again when that node is online"),
            )),
        }
    }

    async fn poll_until_confirmed(
        &mut self,
        operator: &mut dyn Operator,
        stop: &CancellationToken,
    ) -> Result<(), End> {
        if let Some(params) = &self.invitee.saved.params {
            operator.show(Progress::Params(params.clone()));
        }
        if let Some(members) = self.invitee.saved.members.clone() {
            self.take_members(members, operator)?;
        }
        let mut next = Instant::now();
        loop {
            let request = self.request().to_bytes();
            let requesting = async {
                sleep_until(next).await;
                self.host.query(CREATOR, &request).await
            };
            tokio::select! {
                () = stop.cancelled() => return Err(Error::CeremonyStopped.into()),
                is_accepted = decided(&mut self.deciding) => {
                    if is_accepted? {
                        self.invitee.saved.is_accepted = true;
                        return Ok(self.invitee.save()?);
                    }
                    return Err(End::Declined);
                }
                response = requesting => {
                    match response {
                        Ok(response) => self.take(&response, operator)?,
                        Err(why) => self.show_silence(why, operator)?,
                    }
                    self.require_time_left()?;
                    next = Instant::now() + POLL_INTERVAL;
                }
            }
        }
    }

    fn request(&self) -> Request {
        let knows_params = self.invitee.saved.params.is_some();
        let member = if self.has_seen_params { self.me.clone() } else { Member::default() };
        Request { member, knows_params, declines: false, differs: false }
    }

    /// Sends `request` to the node that is creating the cluster, and retries until that node responds.
    async fn deliver(&self, request: Request) {
        let request = request.to_bytes();
        while self.host.query(CREATOR, &request).await.is_err() {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Deletes the saved invitation, and returns `why` as an error. The next start needs an invitation again, either this one or a new one.
    fn forget(&self, why: &str) -> Error {
        self.invitee.forget().err().unwrap_or_else(|| failed(why))
    }

    /// Fails if the deadline for joining the cluster and confirming its configuration has passed.
    ///
    /// A node that has already joined keeps its place. Its operator can run `phalanx up` again, which sets a new deadline.
    fn require_time_left(&self) -> Result<(), Error> {
        if unix_now() < self.until + GRACE {
            return Ok(());
        }
        let until = utc_time(self.until);
        Err(match &self.missing {
            _ if self.invitee.saved.params.is_none() => self.expired(),
            _ if self.deciding.is_some() => failed(
                Explanation::new(format!("you did not confirm by {until}"))
                    .help("Run the same command again"),
            ),
            Some(missing) => failed(format!(
                "{} did not join before the invitations expired at {until}. Once the first operator has sent new ones, run the same \
                 command again: you will keep your place",
                listed(missing)
            )),
            None => failed(format!(
                "the first operator's node did not respond by {until}. Run the same command again when it is online"
            )),
        })
    }

    fn expired(&self) -> Error {
        let expired = utc_time(self.invitee.invitation.expires.into());
        self.forget(&format!("the invitation expired at {expired}: ask the first operator for a new one"))
    }

    fn take(&mut self, response: &Bytes, operator: &mut dyn Operator) -> Result<(), End> {
        let response: Response = serde_json::from_slice(response).map_err(|_| {
            failed("the first operator's node is running a different Phalanx release: all operators must run the same one")
        })?;
        self.last_response = Instant::now();
        self.has_response = true;
        self.shown = None;
        if let Some(why) = response.stopped {
            return Err(self.invitee.end(&cluster::text::shown(&why)).into());
        }
        // A request without a node record is rejected, but the response still contains the parameters.
        if let Some(text) = &response.params
            && !self.has_seen_params
        {
            let params = self.read_params(text)?;
            operator.show(Progress::Params(params.clone()));
            require_no_objection(&params, operator)?;
            self.has_seen_params = true;
            return Ok(());
        }
        if let Some(why) = response.refused {
            return Err(self.forget(&cluster::text::shown(&why)).into());
        }
        if let Some(text) = &response.params {
            self.invitee.saved.params = Some(self.read_params(text)?);
            self.invitee.save()?;
        }
        let Some(params) = &self.invitee.saved.params else { return Ok(()) };
        if response.members.len() != usize::from(params.nodes) {
            return Err(differs("reports a different number of nodes than its cluster configuration"));
        }
        let free = response.members.iter().enumerate().filter(|(_, member)| member.is_none());
        let missing: Vec<OperatorName> = free.map(|(position, _)| OperatorName::at(position)).collect();
        if missing.is_empty() {
            let members = response.members.into_iter().flatten().collect();
            return self.take_members(members, operator);
        }
        if self.missing.as_ref() != Some(&missing) {
            operator.show(Progress::Missing(missing.clone()));
            self.missing = Some(missing);
        }
        if let Some(left) = response.expires_in {
            self.until = unix_now() + u64::from(left);
        }
        if !std::mem::replace(&mut self.has_shown_until, true) {
            operator.show(Progress::Until(self.until));
        }
        Ok(())
    }

    /// Parses the cluster parameters, and checks them against the hash in the invitation.
    fn read_params(&self, text: &str) -> Result<ClusterParams, End> {
        let params = ClusterParams::parse(text).map_err(End::Differs)?;
        if params.hash() != self.invitee.invitation.params_hash || params.text() != text {
            return Err(differs(
                "has a different cluster configuration than the invitation, which was altered in transit",
            ));
        }
        Ok(params)
    }

    /// Builds the cluster definition from `members`, the creator's list of all nodes, and prompts this operator once to confirm it. Fails
    /// if the list differs from one received earlier.
    fn take_members(&mut self, members: Vec<Member>, operator: &mut dyn Operator) -> Result<(), End> {
        let params = self.invitee.saved.params.as_ref().expect("it has the terms");
        let definition = super::definition(params, &members).map_err(|why| End::Differs(why.to_string()))?;
        let me = usize::from(self.invitee.invitation.operator.0);
        let mine: Option<Enr> = members.get(me).and_then(|member| member.record.parse().ok());
        if mine.is_none_or(|record| record.public_key != self.invitee.key.public_key()) {
            return Err(differs("lists a different node in your place"));
        }
        let nicknames = members.iter().map(|member| member.nickname.clone()).collect();
        match &self.invitee.saved.members {
            Some(known)
                if super::definition(params, known)?.definition_hash != definition.definition_hash =>
            {
                return Err(differs("lists different nodes than before"));
            }
            Some(_) => {}
            None => {
                self.invitee.saved.members = Some(members);
                self.invitee.save()?;
            }
        }
        if self.deciding.is_none() {
            self.deciding = Some(operator.confirm(&definition, nicknames));
            self.until = unix_now() + TIMEOUT.as_secs();
        }
        Ok(())
    }

    /// Warns the invited operator if the node that is creating the cluster has been unresponsive for a while, and explains the likely
    /// cause.
    fn show_silence(&mut self, why: QueryError, operator: &mut dyn Operator) -> Result<(), Error> {
        if self.last_response.elapsed() < SILENCE {
            return Ok(());
        }
        let invitation = &self.invitee.invitation;
        if self.invitee.saved.params.is_none() && invitation.valid_for().is_none() {
            return Err(self.expired());
        }
        let places =
            invitation.addresses.iter().cloned().chain(invitation.relays.iter().map(ToString::to_string));
        let places = places.collect::<Vec<_>>().join(", ");
        let text = match why {
            QueryError::Refused if !self.has_response => format!(
                "the first operator's node ({places}) rejected the invitation. If you have a newer one, pass it as an argument. \
                 Otherwise someone else has used yours: tell the first operator"
            ),
            // A node that has responded before is known to be reachable.
            _ if self.has_response => format!(
                "the first operator's node is not responding ({places}). Is it running? Retrying until {}",
                utc_time(self.until)
            ),
            _ => format!(
                "the first operator's node is not responding ({places}). If it is running, {}. Retrying until {}",
                places::ways_out("ask that operator to forward the port on their router"),
                utc_time(self.until)
            ),
        };
        if self.shown.as_ref() != Some(&text) {
            operator.show(Progress::NoResponse(text.clone()));
            self.shown = Some(text);
        }
        Ok(())
    }
}
