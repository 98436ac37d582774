//! The inviting side of joining a running cluster. A task in the running node handles the requests of a new node that this node's operator
//! has invited.

use std::convert::Infallible;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use cluster::{Lock, NodeKey};
use net::joining::Host;
use net::{Carrier, RelaySource};
use qbft::PeerIndex;
use reconfiguration::{Entry, State};
use store::DataDirectory;
use store::changes::StoredPool;
use store::clock::unix_now;
use store::{fees, names};
use tokio::task::block_in_place;

use super::messages::{
    Document, GUEST, INVITER, JoinResponse, LIMITS, PART_BYTES, Request, subprotocol_name, to_json,
};
use super::pending::{self, PendingInvitation};
use super::rendezvous::{Rendezvous, in_subprotocol};
use crate::Error;
use crate::joining::invitation::OF_RUNNING_CLUSTER;
use crate::joining::message::{MAX_ADDRESSES, Member, is_usable_address};
use crate::joining::{Connection, Invitation, places};

/// How often the running node checks whether its operator has created or withdrawn an invitation for a new operator. `phalanx suggest`
/// passes the invitation to the node in a file.
const TICK: Duration = Duration::from_millis(500);

/// The backoff after a local failure, such as a disk error.
const RETRY: Duration = Duration::from_secs(10);

const UNREACHABLE: &str = "a joining operator could not reach this node: it has no listening port, no P2P relay and no peer that can relay the connection. \
     Ask another operator to suggest the change";

/// The task in a running node that handles requests from a new node that has been invited to join the cluster.
pub struct Inviter {
    /// The running cluster's current lock, which the joining node downloads. Invitations contain its hash.
    pub lock: Arc<Lock>,
    /// The inviting node's private P2P identity key. Invitations contain the public key.
    pub key: NodeKey,
    /// The node's data directory, which holds the suggested cluster changes, such as adding an operator.
    pub data: DataDirectory,
    /// The file of registrations that override those in the lock. It need not exist.
    pub overrides_file: PathBuf,
    /// The inviting node's network settings, such as its listen addresses and relays. They determine the addresses that go into an
    /// invitation.
    pub connection: Connection,
    /// A handle to the running node's P2P connections. Join requests from invited operators are served over a side channel on these
    /// connections.
    pub carrier: Carrier,
}

impl Inviter {
    /// Handles the join requests for each invitation that this operator creates. Also acts as a P2P relay for joining nodes that a peer has
    /// invited. Runs until the task is aborted.
    pub async fn serve(self) -> Infallible {
        let mut last = None;
        loop {
            let Err(error) = self.watch().await;
            if last.replace(error.to_string()) != last {
                tracing::warn!(topic = "change", %error, "Failed to serve invitation, retrying");
            }
            tokio::time::sleep(RETRY).await;
        }
    }

    async fn watch(&self) -> Result<Infallible, Error> {
        let keys = self.lock.operators().unwrap_or_default().into_iter().map(|operator| operator.public_key);
        let (rendezvous, queries) =
            Rendezvous::open(&self.carrier, &self.key, (0..=u8::MAX).map(PeerIndex).zip(keys).collect())
                .await?;
        tokio::select! {
            failed = self.watch_file(&rendezvous) => failed,
            never = rendezvous.serve(queries) => Ok(never),
        }
    }

    async fn watch_file(&self, rendezvous: &Rendezvous) -> Result<Infallible, Error> {
        let open = || {
            block_in_place(|| {
                StoredPool::open(&self.data, Arc::clone(&self.lock), self.key.clone(), unix_now())
            })
        };
        let file = pending::path(&open()?);
        loop {
            if file.exists() {
                self.serve_one(&mut open()?, rendezvous).await?;
            }
            store::ticks::next(TICK).await;
        }
    }

    /// Serves this node's current invitation: accepts the invited node's connection, and responds to its requests.
    ///
    /// Returns when the invitation is deleted or replaced, or has expired. An expired invitation is still served if the cluster change that
    /// adds the invited operator is pending or has been applied.
    async fn serve_one(&self, stored: &mut StoredPool, rendezvous: &Rendezvous) -> Result<(), Error> {
        let Some(found) = block_in_place(|| PendingInvitation::load(stored))? else { return Ok(()) };
        let guest = found.key(&self.key.public_key()).public_key();
        let is_new = found.line.is_none() && found.blocker.is_none();
        let places = if is_new { self.places(&found, rendezvous).await } else { Default::default() };
        let Some(pending) = block_in_place(|| self.complete(stored, &found, places))? else { return Ok(()) };
        let invitation = pending.line.as_ref().and_then(|line| line.parse::<Invitation>().ok());
        let relays = invitation.map(|invitation| invitation.relays).unwrap_or_default();
        tokio::select! {
            ended = self.respond(stored, &pending) => ended,
            never = rendezvous.hold_open(&guest, &relays) => match never {},
        }
    }

    /// Returns this node's addresses, and the relays through which it can be reached, to put into a new invitation.
    async fn places(
        &self,
        pending: &PendingInvitation,
        rendezvous: &Rendezvous,
    ) -> (Vec<String>, Vec<RelaySource>) {
        let snapshot = self.carrier.address_snapshot().await.unwrap_or_default();
        let public_ip = snapshot.seen_at.or(pending.public_ip);
        let mapping = snapshot.mapping.clone();
        let connection = Connection { public_ip, mapping, ..self.connection.clone() };
        let addresses = places::of_this_node(&self.key, &connection).addresses;
        let rendezvous = rendezvous
            .find(&pending.key(&self.key.public_key()).public_key(), &snapshot, addresses.is_empty())
            .await;
        (addresses, rendezvous.into_iter().chain(connection.relays).collect())
    }

    async fn respond(&self, stored: &mut StoredPool, pending: &PendingInvitation) -> Result<(), Error> {
        let me = self.key.public_key();
        let guest = pending.key(&self.key.public_key()).public_key();
        let subprotocol = in_subprotocol(
            &self.carrier,
            &self.key,
            subprotocol_name(&guest),
            [(INVITER, me), (GUEST, guest)],
        );
        let (host, mut queries) = Host::start_with(subprotocol, LIMITS).await?;
        let registrations = block_in_place(|| fees::read(&self.overrides_file)).unwrap_or_default();
        let (lock, fees) = block_in_place(|| (self.lock.to_json(), to_json(&registrations)));
        let mut exit_record = Vec::new();
        loop {
            let query = tokio::time::timeout(TICK, queries.recv()).await;
            let is_served =
                |latest: &PendingInvitation| latest.secret == pending.secret && is_of_use(latest, stored);
            if !block_in_place(|| PendingInvitation::load(stored))?.as_ref().is_some_and(is_served) {
                break;
            }
            let query = match query {
                Ok(Some(query)) => query,
                Ok(None) => break,
                Err(_) => {
                    block_in_place(|| stored.refresh(unix_now()))?;
                    continue;
                }
            };
            // It is safe to drop a request, because the joining node retries it.
            match serde_json::from_slice(&query.bytes) {
                Ok(Request::Part { document, from }) => {
                    let bytes = match document {
                        Document::Lock => &lock,
                        Document::Fees => &fees,
                        Document::ExitRecord => {
                            // The record may have grown while the invitation waited.
                            if from == 0 {
                                let record = block_in_place(|| store::exit_record::read(&self.data));
                                exit_record = to_json(&record.unwrap_or_default());
                            }
                            &exit_record
                        }
                    };
                    query.respond(bytes.iter().skip(from).take(PART_BYTES).copied().collect());
                }
                Ok(Request::Join { member, declines }) => {
                    let Some(mut join_response) =
                        block_in_place(|| admit(stored, pending, member, declines))?
                    else {
                        continue;
                    };
                    if join_response.refused.is_none() {
                        join_response.peers = self.peers().await;
                        join_response.has_exit_record =
                            block_in_place(|| self.data.path(names::EXIT_RECORD).exists());
                    }
                    query.respond(to_json(&join_response));
                }
                Err(_) => {}
            }
        }
        host.shutdown().await;
        Ok(())
    }

    /// Adds this node's addresses and relays to the invitation for a new operator, unless that was already done. Saves the invitation and
    /// returns it. `found` is the invitation as the caller last read it from disk.
    ///
    /// Returns `None` in these cases:
    ///
    /// - The node has no address or relay at which the new operator could reach it.
    /// - Another process has locked the directory of suggested cluster changes (`stored`).
    /// - The invitation on disk has been replaced or deleted since the caller read it.
    /// - The invitation has expired, and the change that adds the new operator is neither pending nor applied. The invitation is then
    ///   deleted.
    fn complete(
        &self,
        stored: &mut StoredPool,
        found: &PendingInvitation,
        (addresses, relays): (Vec<String>, Vec<RelaySource>),
    ) -> Result<Option<PendingInvitation>, Error> {
        let Some(_claim) = stored.try_claim(unix_now())? else { return Ok(None) };
        let Some(mut pending) =
            PendingInvitation::load(stored)?.filter(|latest| latest.secret == found.secret)
        else {
            return Ok(None);
        };
        if !is_of_use(&pending, stored) {
            return PendingInvitation::remove(stored).map(|()| None);
        }
        if pending.line.is_none() && pending.blocker.is_none() {
            let invitation = Invitation {
                creator: self.key.public_key(),
                operator: OF_RUNNING_CLUSTER,
                expires: pending.expires,
                params_hash: self.lock.lock_hash,
                addresses,
                relays,
                secret: pending.secret,
            };
            if invitation.addresses.is_empty() && invitation.relays.is_empty() {
                pending.blocker = Some(UNREACHABLE.to_owned())
            } else {
                pending.line = Some(invitation.to_string())
            }
            pending.save(stored)?;
        }
        Ok(Some(pending).filter(|pending| pending.line.is_some()))
    }

    async fn peers(&self) -> Vec<(u8, String)> {
        let mut all = Vec::new();
        for peer in (0..=u8::MAX).take(self.lock.definition.operators.len()) {
            let known = self.carrier.addresses_of(PeerIndex(peer)).await.into_iter();
            all.extend(
                known
                    .filter(|address| is_usable_address(address))
                    .take(MAX_ADDRESSES)
                    .map(|address| (peer, address)),
            );
        }
        all
    }
}

/// Returns true if the node should still respond to join requests that use this invitation.
///
/// The first request proposes a cluster change that adds the joining operator. That change can fail, for example if the other operators
/// decline it. So that the joining operator can learn of a failure, the node always responds until the invitation expires. After the
/// expiry, it responds only if the change awaits approval, is being applied or has been applied.
fn is_of_use(pending: &PendingInvitation, stored: &StoredPool) -> bool {
    let is_alive =
        |entry: &Entry| matches!(entry.state(unix_now()), State::Open | State::Agreed | State::Done);
    unix_now() < u64::from(pending.expires)
        || pending.suggestion.and_then(|id| stored.pool.entry(id)).is_some_and(is_alive)
}

/// Handles a request from `member` to join the running cluster. Returns the response to send, which may be a rejection. `served` is the
/// invitation that the request uses.
///
/// The first request creates a cluster change that would add `member`, for the operators to approve. Any other node that uses the
/// invitation is rejected. If `declines` is true, the joining operator has backed out, and the change is withdrawn.
///
/// Returns `None` if another process has locked `stored`, the on-disk pool of suggested changes. Also returns `None` if the invitation's
/// file has been deleted or replaced since `served` was read.
fn admit(
    stored: &mut StoredPool,
    served: &PendingInvitation,
    member: Member,
    declines: bool,
) -> Result<Option<JoinResponse>, Error> {
    let now = unix_now();
    let refuse = |why: String| Ok(Some(JoinResponse { refused: Some(why), ..JoinResponse::default() }));
    let Ok((member, record)) = member.read() else {
        return refuse("this node's record (ENR) is invalid".to_owned());
    };
    let Some(_claim) = stored.try_claim(now)? else { return Ok(None) };
    let Some(mut pending) = PendingInvitation::load(stored)?.filter(|latest| latest.secret == served.secret)
    else {
        return Ok(None);
    };
    if pending.suggestion.is_none() {
        let content = pending
            .content(reconfiguration::Newcomer { record: record.to_string(), addresses: member.addresses });
        let suggestion = match stored.pool.suggest(content, now, pending.lifetime_s) {
            Ok(suggestion) => suggestion,
            Err(why) => return refuse(format!("the inviting node cannot suggest adding this node: {why}")),
        };
        // The invitation is used up first, so that no crash lets it serve a second node.
        pending.suggestion = Some(suggestion.id());
        pending.save(stored)?;
        stored.store(&suggestion)?;
    }
    let Some(entry) = pending.suggestion.and_then(|id| stored.pool.entry(id)) else {
        return refuse("the invitation has already been used".to_owned());
    };
    let id = entry.id;
    let state = entry.state(now);
    let newcomers = entry.content().newcomers(stored.pool.lock());
    let is_first = newcomers
        .iter()
        .any(|(_, first)| first.enr().is_ok_and(|first| first.public_key == record.public_key));
    // Once all have compared the number, a second node shows nothing about the first.
    let why = match (is_first, state) {
        (true, State::Open | State::Agreed) if declines => Some("the joining operator declined"),
        (false, State::Open) => Some(
            "two nodes used the invitation, so someone else may have it. Send a new one through a different channel",
        ),
        _ => None,
    };
    if let Some(why) = why
        && let Ok(withdrawal) = stored.pool.decline(id, now)
    {
        stored.store(&withdrawal)?;
        tracing::warn!(topic = "change", %id, why, "Withdrew the suggestion to add an operator");
    }
    if !is_first {
        return refuse(
            "another node has already used this invitation. Tell the operator who sent it".to_owned(),
        );
    }
    let messages = stored.pool.entry(id).into_iter().flat_map(Entry::messages).cloned().collect();
    Ok(Some(JoinResponse { messages, ..JoinResponse::default() }))
}
