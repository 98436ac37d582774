//! The joining operator's side of joining a running cluster, from the invitation to the end of the ceremony.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cluster::{GroupKey, Lock, NodeKey, OperatorName, utc_time};
use error_help::Explanation;
use eth::ValidatorRegistration;
use net::joining::{Host, QueryError};
use net::{HostConfig, PeerAddress, PeerConfig, RelaySource, Subprotocol, peers};
use qbft::PeerIndex;
use reconfiguration::exit_record::ExitRecord;
use reconfiguration::{Entry, Kind, SignedMessage, State, SuggestionPool};
use serde::{Deserialize, Serialize};
use store::clock::unix_now;
use store::{cluster_files, directory, exit_record, fees, names};
use tokio::time::{Instant, sleep, timeout};

use super::messages::{
    Document, GUEST, INVITER, JoinResponse, LIMITS, PART_BYTES, Request, subprotocol_name, to_json,
};
use crate::Error;
use crate::joining::message::{MAX_ADDRESSES, Member, is_usable_address};
use crate::joining::{Connection, FAREWELL, Invitation, InvitationError, failed, listed, places, saved};

const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// How long the cluster node that issued the invitation may be unresponsive before the joining operator is warned.
const SILENCE: Duration = Duration::from_secs(5);

/// Maximum size of a document, such as the cluster lock or the fee recipient overrides, that is downloaded from the inviting node. It
/// equals the size limit of a cluster lock.
const DOCUMENT_BYTES: usize = 256 << 20;

/// The state of an operator who is joining a running cluster. The invitation and the operator's progress are saved on disk, so they survive
/// a restart.
pub struct Newcomer {
    directory: PathBuf,
    key: NodeKey,
    invitation: Invitation,
    saved: Saved,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
struct Saved {
    invitation: String,
    /// The suggested cluster change that adds this node, followed by the operators' signed responses to it, such as approvals.
    #[serde(rename = "statements")]
    messages: Vec<SignedMessage>,
    /// The peers' addresses, as (operator index, address) pairs.
    peers: Vec<(u8, String)>,
    /// Whether the joining operator has confirmed the cluster change that adds its node.
    is_accepted: bool,
}

/// A joining node that has obtained the cluster lock, and can now request admission and wait for the operators' approvals.
pub struct Admission {
    newcomer: Newcomer,
    call: Call,
    me: Member,
    pool: SuggestionPool,
}

/// The connection from a new operator's node to the node that invited it into the running cluster. Also remembers the last status message
/// that was shown to the new operator.
struct Call {
    host: Host,
    places: String,
    last_response: Instant,
    reported: Option<String>,
    report: fn(&str),
}

impl Newcomer {
    /// Loads the joining operator's saved state from `directory`. Returns `None` if there is none.
    ///
    /// # Errors
    /// The saved files cannot be read.
    pub fn load(directory: &Path) -> Result<Option<Newcomer>, Error> {
        let Some(saved) = saved::load::<Saved>(&directory.join(names::NEWCOMER))? else { return Ok(None) };
        let invitation =
            saved.invitation.parse().map_err(|error: InvitationError| failed(error.to_string()))?;
        Ok(Some(Newcomer {
            directory: directory.to_owned(),
            key: saved::node_key(directory)?,
            invitation,
            saved,
        }))
    }

    /// Creates the state for joining with this invitation, replacing any earlier one.
    ///
    /// # Errors
    /// The directory cannot be written.
    pub fn create(directory: &Path, invitation: Invitation) -> Result<Newcomer, Error> {
        // An earlier invitation may have been to another cluster.
        let reported_earlier = directory.join(names::EXIT_RECORD);
        if reported_earlier.exists() {
            saved::remove(&reported_earlier)?;
        }
        let saved = Saved { invitation: invitation.to_string(), ..Saved::default() };
        let newcomer =
            Newcomer { directory: directory.to_owned(), key: saved::node_key(directory)?, invitation, saved };
        newcomer.save().map(|()| newcomer)
    }

    pub fn invitation(&self) -> &Invitation {
        &self.invitation
    }

    /// Deletes the saved invitation and progress, but keeps the node's key.
    ///
    /// # Errors
    /// The directory cannot be written.
    pub fn forget(&self) -> Result<(), Error> {
        saved::remove(&self.directory.join(names::NEWCOMER))
    }

    /// Fetches the cluster lock that the invitation refers to. This does not ask to join yet, so the single-use invitation is not used up.
    /// `report` shows the operator what the node is waiting for.
    ///
    /// # Errors
    /// The invitation has expired, the lock is invalid or does not match the invitation, or the directory cannot be written.
    pub async fn meet(self, connection: &Connection, report: fn(&str)) -> Result<Admission, Error> {
        let (host, _queries) = Host::start_with(self.network(connection)?, LIMITS).await?;
        let Invitation { addresses, relays, params_hash, .. } = &self.invitation;
        let places = addresses.iter().cloned().chain(relays.iter().map(ToString::to_string));
        let places = places.collect::<Vec<_>>().join(", ");
        let mut call = Call { host, places, last_response: Instant::now(), reported: None, report };
        let stored = cluster_files::load_lock(&self.directory.join(names::RUNNING_LOCK));
        let lock = match stored.ok().filter(|lock| lock.lock_hash == *params_hash) {
            Some(lock) => lock,
            None => self.fetch_lock(&mut call).await?,
        };
        let mut pool = SuggestionPool::of_newcomer(Arc::new(lock), self.key.clone())
            .map_err(|error| failed(error.to_string()))?;
        // Keep the suggestion regardless of its age, so that the operator learns why it ended.
        pool.set_ceremony(self.saved.messages.first().map(SignedMessage::id));
        for message in &self.saved.messages {
            pool.take(message.clone(), unix_now())
                .map_err(|why| self.end(&format!("the saved suggestion is corrupt: {why}")))?;
        }
        let me = places::of_this_node(&self.key, connection);
        Ok(Admission { newcomer: self, call, me, pool })
    }

    async fn fetch_lock(&self, call: &mut Call) -> Result<Lock, Error> {
        let json = self.fetch(call, Document::Lock).await?;
        let is_that_of_invitation = |lock: &Lock| {
            lock.lock_hash == self.invitation.params_hash
                && lock.share_index(&self.invitation.creator).is_ok()
                && lock.verify_all_but_wallets().is_ok()
        };
        let lock = Lock::parse(&json).ok().filter(is_that_of_invitation);
        let lock = lock.ok_or_else(|| {
            self.end("the inviting node did not send a valid cluster lock that matches the invitation")
        })?;
        let offered = serde_json::from_slice(&self.fetch(call, Document::Fees).await?).unwrap_or_default();
        let path = self.directory.join(names::RUNNING_LOCK);
        let valid =
            fees::effective(&lock, &cluster_files::key_table(&lock, &path)?, offered, unix_now()).changed;
        let valid = fees::to_json(valid.into_values().collect());
        directory::replace_file(&self.directory.join(names::FEE_OVERRIDES), &valid, 0o644)?;
        directory::replace_file(&path, &json, 0o644)?;
        Ok(lock)
    }

    async fn fetch_exit_record(&self, call: &mut Call) -> Result<(), Error> {
        let json = self.fetch(call, Document::ExitRecord).await?;
        if json.len() > exit_record::MAX_BYTES || serde_json::from_slice::<ExitRecord>(&json).is_err() {
            return Err(self.end("the inviting node sent an invalid exit record"));
        }
        Ok(directory::replace_file(&self.directory.join(names::EXIT_RECORD), &json, 0o644)?)
    }

    async fn fetch(&self, call: &mut Call, document: Document) -> Result<Vec<u8>, Error> {
        let mut bytes = Vec::new();
        while bytes.len() <= DOCUMENT_BYTES {
            self.require_valid_invitation()?;
            let Some(part) = call.request(&Request::Part { document, from: bytes.len() }).await else {
                continue;
            };
            bytes.extend_from_slice(&part);
            if part.len() < PART_BYTES {
                return Ok(bytes);
            }
        }
        Err(self.end(&format!("the inviting node sent a file larger than {} MiB", DOCUMENT_BYTES >> 20)))
    }

    fn require_valid_invitation(&self) -> Result<(), Error> {
        let expired =
            || self.end(&format!("the invitation expired at {}", utc_time(self.invitation.expires.into())));
        self.invitation.valid_for().map(drop).ok_or_else(expired)
    }

    /// Gives up on joining the cluster, and returns an error that shows `why` to the operator.
    ///
    /// Deletes the saved invitation and progress, unless a key ceremony has started and left its journal (write-ahead log), which may hold
    /// key shares.
    fn end(&self, why: &str) -> Error {
        let forgotten =
            if self.directory.join(names::CEREMONY_JOURNAL).exists() { Ok(()) } else { self.forget() };
        let ended = || {
            failed(format!(
                "{why}. This node has not joined the cluster. When you have a new invitation, run `phalanx up` with it"
            ))
        };
        forgotten.err().unwrap_or_else(ended)
    }

    fn save(&self) -> Result<(), Error> {
        saved::save(&self.directory.join(names::NEWCOMER), &self.saved)
    }

    fn relays(&self, connection: &Connection) -> Vec<RelaySource> {
        let own = connection.relays.iter().filter(|relay| !self.invitation.relays.contains(relay));
        self.invitation.relays.iter().chain(own).cloned().collect()
    }

    /// Builds the P2P configuration for connecting to the node that issued the invitation. It has no listen address, so that this node's
    /// P2P port stays free for the key ceremony that follows.
    fn network(&self, connection: &Connection) -> Result<HostConfig, Error> {
        let key = self.invitation.key();
        let Invitation { creator: first, addresses, .. } = &self.invitation;
        let addresses = addresses
            .iter()
            .map(|address| peers::multiaddr(address))
            .collect::<Result<_, _>>()
            .map_err(failed)?;
        let peer = |index, public_key, addresses| PeerConfig { index, public_key, addresses, name: None };
        Ok(HostConfig {
            me: GUEST,
            peers: vec![peer(INVITER, *first, addresses), peer(GUEST, key.public_key(), Vec::new())],
            listen: Vec::new(),
            external: Vec::new(),
            relays: peers::relays(&self.relays(connection)),
            limits: net::Limits::default(),
            refused: None,
            subprotocol: Some(Subprotocol { name: subprotocol_name(&key.public_key()), carrier: None }),
            key,
        })
    }
}

impl Admission {
    pub fn lock(&self) -> &Arc<Lock> {
        self.pool.lock()
    }

    /// Returns the joining node's private P2P identity key.
    pub fn key(&self) -> &NodeKey {
        &self.newcomer.key
    }

    /// Returns the path of the file with the builder registrations that override those in the cluster lock. They were downloaded from the
    /// node that invited this one, and have been verified.
    pub fn overrides_file(&self) -> PathBuf {
        self.newcomer.directory.join(names::FEE_OVERRIDES)
    }

    /// Returns each validator's current builder registration. This is the one in the cluster lock, unless an updated one was downloaded
    /// from the node that invited this one.
    ///
    /// # Errors
    /// The file of downloaded registrations is corrupt.
    pub fn registrations(&self) -> Result<BTreeMap<GroupKey, ValidatorRegistration>, Error> {
        let mut all = fees::in_lock(self.lock());
        all.extend(
            fees::read(&self.overrides_file())?.iter().map(|one| (GroupKey(one.message.pubkey), one.message)),
        );
        Ok(all)
    }

    /// Returns the record of who may already hold partial or complete signatures of the validators' voluntary exits. It comes from the
    /// existing cluster node whose operator issued the invitation.
    ///
    /// # Errors
    /// The record's file is corrupt.
    pub fn exit_record(&self) -> Result<ExitRecord, Error> {
        Ok(exit_record::read_file(&self.newcomer.directory.join(names::EXIT_RECORD))?)
    }

    /// Returns true if the joining operator has confirmed the cluster change that adds its node.
    pub fn has_confirmed(&self) -> bool {
        self.newcomer.saved.is_accepted
    }

    /// Returns the proposal to add this node to the cluster, which the existing operators have to approve. Returns `None` until the node
    /// that issued the invitation has created the proposal.
    pub fn suggestion(&self) -> Option<&Entry> {
        self.pool.entries().first().copied()
    }

    /// Records that the joining operator has confirmed the cluster change that adds its node.
    ///
    /// # Errors
    /// The directory cannot be written.
    pub fn confirm(&mut self) -> Result<(), Error> {
        self.newcomer.saved.is_accepted = true;
        self.newcomer.save()
    }

    /// Declines to join the cluster. Asks the node that sent the invitation to withdraw the suggested change that adds this node.
    ///
    /// This always ends the attempt to join, so it returns the error to show to the operator.
    pub async fn decline(&mut self) -> Error {
        let request = Request::Join { member: self.me.clone(), declines: true };
        let reported =
            timeout(FAREWELL, async { while self.call.request(&request).await.is_none() {} }).await;
        self.end(match reported {
            Ok(()) => "you declined, so the suggestion has been withdrawn",
            Err(_) => "you declined, but the inviting node could not be notified: ask its operator to run `phalanx retract`",
        })
    }

    /// Gives up on joining the cluster, for example because this operator declined or the key ceremony failed. Returns an error that shows
    /// `why` to the operator.
    ///
    /// Deletes the saved invitation, unless a ceremony has left a journal, which may hold key shares. If the deletion fails, returns that
    /// error instead.
    pub fn end(&self, why: &str) -> Error {
        self.newcomer.end(why)
    }

    /// Asks the inviting node to propose a cluster change that adds this node, and then polls the state of that change. Returns the change,
    /// with the operators' messages about it, once `is_reached` accepts its state. The future can be cancelled at any time.
    ///
    /// # Errors
    /// Fails if the change is closed without being applied, or if the directory cannot be written. Also fails if the inviting node rejects
    /// this node, sends an invalid message, or switches to a different change.
    pub async fn follow(&mut self, is_reached: impl Fn(State) -> bool) -> Result<Entry, Error> {
        loop {
            match self.suggestion().cloned() {
                None => self.newcomer.require_valid_invitation()?,
                Some(entry) => match entry.state(unix_now()) {
                    state if is_reached(state) => return Ok(entry),
                    State::Open if self.has_confirmed() && self.call.last_response.elapsed() < SILENCE => {
                        let missing = names(entry.missing());
                        let until = utc_time(entry.suggestion.expires);
                        self.call
                            .say(format!("waiting for {missing} to run `phalanx approve` (expires {until})"));
                    }
                    State::Open | State::Agreed | State::Done => {}
                    state => {
                        let by = if state == State::Declined {
                            Some(format!(" by {}", names(entry.said(Kind::Decline))))
                        } else {
                            None
                        };
                        let text = entry.state_text(unix_now());
                        return Err(self.end(&format!(
                            "suggestion {} is closed: {text}{}",
                            entry.id,
                            by.unwrap_or_default()
                        )));
                    }
                },
            }
            if let Some(response) =
                self.call.request(&Request::Join { member: self.me.clone(), declines: false }).await
            {
                let join_response: JoinResponse = serde_json::from_slice(&response).map_err(|_| {
                    failed("the inviting node is running a different Phalanx release: all operators must run the same one")
                })?;
                // The exit record is part of what the operator confirms, so it must be stored before the suggestion.
                if join_response.has_exit_record && self.suggestion().is_none() {
                    self.newcomer.fetch_exit_record(&mut self.call).await?;
                }
                self.take(join_response)?;
                sleep(POLL_INTERVAL).await;
            }
        }
    }

    /// Returns the existing operators' addresses, and the P2P relays to use. If this node replaces an operator, that operator is left out.
    ///
    /// Each address is labelled with its operator's index in the current cluster lock. These operators keep their indices when this node
    /// joins, so the labels are also valid for the new lock.
    pub fn peers(&self, connection: &Connection) -> (Vec<PeerAddress>, Vec<RelaySource>) {
        let Newcomer { invitation, saved, .. } = &self.newcomer;
        let inviter = self.inviter().0;
        let of_inviter = invitation.addresses.iter().map(|address| (inviter, address.clone()));
        let known =
            of_inviter.chain(saved.peers.iter().cloned()).filter(|(_, address)| is_usable_address(address));
        let stays = |peer: u8| {
            self.suggestion().is_some_and(|entry| entry.needed.operators.contains(&PeerIndex(peer)))
        };
        let mut peers: Vec<PeerAddress> = Vec::new();
        for one in known.map(|(peer, address)| PeerAddress { peer, address }).filter(|one| stays(one.peer)) {
            let same_peer = || peers.iter().filter(|other| other.peer == one.peer);
            if same_peer().count() < MAX_ADDRESSES
                && same_peer().all(|other| other.multiaddr() != one.multiaddr())
            {
                peers.push(one);
            }
        }
        // Operators relay anyway, and one that leaves must not stay in the settings as a relay.
        let operators = self.lock().operators().unwrap_or_default();
        let mut relays = self.newcomer.relays(connection);
        relays.retain(|relay| !operators.iter().any(|operator| relay.is_node(&operator.public_key)));
        (peers, relays)
    }

    fn inviter(&self) -> PeerIndex {
        let share = self.lock().share_index(&self.newcomer.invitation.creator);
        PeerIndex(share.map_or(u8::MAX, |share| share.number() - 1))
    }

    fn take(&mut self, JoinResponse { messages, peers, refused, .. }: JoinResponse) -> Result<(), Error> {
        if let Some(why) = refused {
            return Err(self.end(&cluster::text::shown(&why)));
        }
        let mut pool = self.pool.clone();
        let mut saved = Saved { peers, ..self.newcomer.saved.clone() };
        for message in messages {
            match pool.take(message.clone(), unix_now()) {
                Ok(true) => saved.messages.push(message),
                Ok(false) => {}
                Err(reconfiguration::Rejection::Time) => {
                    return Err(failed(
                        Explanation::new("the suggestion is dated in the future")
                            .help("check this machine's clock"),
                    ));
                }
                Err(why) => {
                    return Err(self.end(&format!("the inviting node sent an invalid signed message: {why}")));
                }
            }
        }
        let is_of_this_node = |entry: &Entry| {
            let is_mine = |one: &reconfiguration::Newcomer| {
                one.enr().is_ok_and(|record| record.public_key == self.key().public_key())
            };
            entry.author == self.inviter()
                && matches!(entry.content().newcomers(self.lock())[..], [(_, one)] if is_mine(one))
        };
        if !matches!(pool.entries()[..], [only] if is_of_this_node(only)) {
            return Err(
                self.end("the inviting node suggested a different node, or a different change than before")
            );
        }
        self.pool = pool;
        if saved != self.newcomer.saved {
            self.newcomer.saved = saved;
            self.newcomer.save()?;
        }
        Ok(())
    }

    /// Stops warning that the cluster node which issued the invitation is unresponsive. The warning is redundant during the key ceremony,
    /// which reports missing operators itself.
    pub fn fall_silent(&mut self) {
        self.call.report = |_| {};
    }
}

impl Call {
    /// Sends a request once. On failure it sleeps for the poll interval, and warns the operator if the inviting node has been unresponsive
    /// for a while.
    async fn request(&mut self, request: &Request) -> Option<Bytes> {
        let why = match self.host.query(INVITER, &to_json(request)).await {
            Ok(response) => {
                self.last_response = Instant::now();
                return Some(response);
            }
            Err(why) => why,
        };
        if self.last_response.elapsed() >= SILENCE {
            let hint = match why {
                QueryError::Refused => {
                    "Is it running? The invitation may also have been withdrawn or replaced by a newer one."
                }
                QueryError::Unreachable => {
                    "Is it running, and is its port reachable? If not, another operator can invite you."
                }
            };
            self.say(format!("the inviting node is not responding ({}). {hint} Retrying", self.places));
        }
        sleep(POLL_INTERVAL).await;
        None
    }

    fn say(&mut self, text: String) {
        if self.reported.as_ref() != Some(&text) {
            (self.report)(&text);
            self.reported = Some(text);
        }
    }
}

fn names(operators: impl IntoIterator<Item = PeerIndex>) -> String {
    listed(&operators.into_iter().map(|operator| OperatorName::at(operator.0)).collect::<Vec<_>>())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_stored_form_never_changes() {
        let json = r#"{"invitation":"PHALANX1A","statements":[],"peers":[[1,"a:1"]],"is_accepted":true}"#;
        assert_eq!(to_json(&serde_json::from_str::<Saved>(json).expect("it is read")), json.as_bytes());
    }
}
