//! [`Custody`] owns a node's key shares and the thread that runs its slashing protection database.
//!
//! A [`Request`] may come from an untrusted caller. No sequence of requests can obtain a slashable pair of signatures or a signed exit. If
//! the key shares have been set to expire after some epoch, no request can obtain a signature for a later block or attestation either.
//!
//! Privileged operations, such as removing that expiry, are methods of [`Custody`], and no request can trigger them. Only the process that
//! holds the key shares calls these methods, on its own initiative or to execute a command from its control socket.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock};

use cluster::GroupKey;
use eth::{Root, Spec};
use futures::FutureExt;
use slashing::{DutyId, Item, Ledger, Rejection};
use tokio::sync::{mpsc, oneshot};

use crate::epoch_clock::EpochClock;
use crate::handle::CustodyHandle;
use crate::handover::{Command, Reply};
use crate::keyring::Keyring;
use crate::ledger_page::{Page, PageRequest};
use crate::ledger_thread::{self, Message};
use crate::node_keyring::NodeKeyring;
use crate::permit::LedgerStore;
use crate::request::{Denial, Point, ReducedMessage, Request, Response, Signatures};

/// The privileged interface to a node's key shares and its ledger. Unlike a `CustodyHandle`, it can set the chain spec from which signing
/// roots are computed. It can also execute a key ceremony's commands, which set or remove the last epoch in which the shares may sign
/// before new shares take over. Clones share the same state.
#[derive(Clone, Debug)]
pub struct Custody {
    state: SharedState,
    handle: CustodyHandle,
}

#[derive(Clone, Debug)]
struct SharedState {
    requests: mpsc::Sender<Message>,
    keyring: Arc<OnceLock<Arc<Keyring>>>,
    spec: Arc<OnceLock<Arc<Spec>>>,
}

impl Custody {
    /// Starts the thread that owns `ledger`, the slashing protection database. The database reads the current slot from `clock`, and
    /// refuses future slots. After a failure, the thread calls `reopen` to open the database file again.
    pub fn start<S, F, E>(ledger: Ledger<S>, clock: EpochClock, reopen: F) -> Custody
    where
        S: LedgerStore + Send + 'static,
        F: Fn() -> Result<Ledger<S>, E> + Send + 'static,
        E: std::fmt::Display,
    {
        Custody::with_ledger_thread(ledger_thread::spawn(ledger, clock, reopen))
    }

    /// Creates a `Custody` that sends its ledger requests over `requests` to a ledger thread that is already running.
    fn with_ledger_thread(requests: mpsc::Sender<Message>) -> Custody {
        let state = SharedState { requests, keyring: Arc::default(), spec: Arc::default() };
        let state_for_handle = state.clone();
        // The handle calls this closure for each request. The returned future owns a clone of the state, so the future can outlive the
        // call.
        let send = move |request| state_for_handle.clone().respond(request).boxed();
        let handle = CustodyHandle { transport: Arc::new(send), spec: Arc::clone(&state.spec) };
        Custody { state, handle }
    }

    /// Sets the key shares to sign with, and the chain spec from which signing roots are computed. `keyring` may still be empty, because
    /// shares that are added to it later are used too. Only the first call has an effect.
    pub fn set_keyring_and_spec(&self, keyring: &NodeKeyring, spec: Arc<Spec>) {
        self.state.spec.get_or_init(|| spec);
        self.state.keyring.get_or_init(|| keyring.shared());
    }

    /// Returns the validators whose key shares are currently available.
    pub fn validators(&self) -> BTreeSet<GroupKey> {
        self.state.keyring.get().map(crate::Signer::validators).unwrap_or_default()
    }

    /// Returns a handle through which code in this process can request signatures and slashing protection checks. It calls this `Custody`
    /// directly, without the socket that another process would need.
    pub fn handle(&self) -> CustodyHandle {
        self.handle.clone()
    }

    /// Handles a `CustodyHandle`'s request to sign messages or to use the slashing DB. The sender may be another process, and is not
    /// trusted. Returns `None` if the slashing DB is closed.
    pub async fn respond(&self, request: Request) -> Option<Response> {
        self.state.clone().respond(request).await
    }

    /// Executes an operation that a key ceremony requests on the node's secrets or slashing protection database.
    pub async fn execute(&self, command: Command, clock: EpochClock) -> Reply {
        let reply = self.state.request(|response| Message::Command(command, clock, response)).await;
        reply.unwrap_or_else(|| Reply::Refused(Rejection::LedgerClosed.to_string()))
    }

    /// Adds validators to the ledger that are not in the cluster lock. Returns whether that is on disk.
    pub async fn register(&self, validators: BTreeSet<GroupKey>) -> bool {
        self.state.request(|response| Message::Register(validators, response)).await == Some(true)
    }

    /// Returns for each message and validator whether it may be signed: the ledger has recorded it, or it is harmless.
    pub(crate) async fn permits(
        &self,
        wanted: &[(ReducedMessage, Root, Vec<GroupKey>)],
    ) -> impl Fn(&ReducedMessage, Root, GroupKey) -> bool + use<> {
        let granted = self.state.recorded_items(wanted).await;
        move |message, root, key| is_permitted(&granted, message, root, key)
    }

    /// Returns one page of the ledger's signing histories.
    ///
    /// # Errors
    /// The ledger cannot be opened.
    pub async fn page(&self, request: PageRequest) -> Result<Page, Rejection> {
        self.state.request(|response| Message::Page(request, response)).await.ok_or(Rejection::LedgerClosed)
    }

    /// Waits until the thread that owns the slashing protection database has exited.
    pub async fn ended(&self) {
        self.state.requests.closed().await;
    }

    /// Closes the slashing protection database. Unless the disk fails, this leaves a single database file and no write-ahead log.
    pub async fn close(&self) {
        self.state.request(Message::Close).await;
    }
}

impl std::ops::Deref for Custody {
    type Target = CustodyHandle;

    fn deref(&self) -> &CustodyHandle {
        &self.handle
    }
}

impl SharedState {
    async fn respond(self, request: Request) -> Option<Response> {
        let notify = async |message| {
            self.requests.send(message).await.ok()?;
            Some(Response::Done)
        };
        match request {
            Request::Check(items) => {
                self.request(|reply| Message::Check(items, reply)).await.map(Response::Checked)
            }
            // Records the items in the ledger.
            Request::Permit(items) => {
                self.request(|reply| Message::Permit(items, reply)).await.map(Response::Permit)
            }
            // Checks that the items are recorded, and writes nothing.
            Request::PermitToSign(items) => {
                let result = self.request(|reply| Message::PermitToSign(items, reply)).await?;
                Some(Response::PermitToSign(result.map(|permit| (permit.granted, permit.refused))))
            }
            Request::Sign(messages) => self.sign(messages).await.map(Response::Signed),
            Request::SetSlashed(validators) => notify(Message::Slashed(validators)).await,
            Request::Expire(last) => notify(Message::Expire(last)).await,
            Request::FastForward(watermarks) => {
                self.request(|reply| Message::FastForward(watermarks, reply)).await.map(Response::Behind)
            }
            Request::PromisedHandover => {
                self.request(Message::PromisedHandover).await.map(Response::Handover)
            }
            Request::Compact => notify(Message::Compact).await,
        }
    }

    /// Signs each message with the shares of its validators. Returns `None` if the keyring or the chain's spec is not set yet, or if
    /// signing panics.
    ///
    /// The caller is not trusted. This function computes the signing roots itself, and signs a block or an attestation only if the ledger
    /// has recorded it on disk.
    async fn sign(&self, wanted: Vec<(ReducedMessage, Vec<GroupKey>)>) -> Option<Vec<Signatures>> {
        let keyring = Arc::clone(self.keyring.get()?);
        let spec = self.spec.get()?;
        let with_roots: Vec<_> =
            wanted.into_iter().map(|(message, keys)| (message, message.signing_root(spec), keys)).collect();
        let recorded = self.recorded_items(&with_roots).await;
        let sign_all = move || {
            with_roots
                .iter()
                .map(|(message, root, keys)| sign_if_permitted(&keyring, &recorded, message, *root, keys))
                .collect()
        };
        tokio::task::spawn_blocking(sign_all).await.ok()
    }

    /// Returns the blocks and attestations in `wanted` that may be signed: the slashing DB has already recorded them on disk, and still
    /// allows them. Each entry of `wanted` holds a message, its signing root, and the validators to sign with.
    async fn recorded_items(&self, wanted: &[(ReducedMessage, Root, Vec<GroupKey>)]) -> Granted {
        let mut by_duty: BTreeMap<DutyId, Vec<Item>> = BTreeMap::new();
        for (message, signing_root, keys) in wanted {
            let Some((duty, what)) = message.ledger_entry() else { continue };
            let items = keys.iter().map(|key| Item { key: *key, what, signing_root: *signing_root });
            by_duty.entry(duty).or_default().extend(items);
        }
        let mut granted = BTreeSet::new();
        for (duty, items) in by_duty {
            let request = slashing::Request { duty, items };
            // `PermitToSign` records nothing. Its response lists the items that the ledger has already recorded and still permits. If the
            // request fails, none of the duty's items is added to `granted`, so none is signed.
            if let Some(Ok(permit)) = self.request(|response| Message::PermitToSign(request, response)).await
            {
                granted.extend(permit.granted.iter().map(|item| (item.key, item.what, item.signing_root)));
            }
        }
        granted
    }

    /// Sends a message to the ledger's thread, and waits for the response.
    async fn request<T>(&self, message: impl FnOnce(oneshot::Sender<T>) -> Message) -> Option<T> {
        let (response, receiver) = oneshot::channel();
        self.requests.send(message(response)).await.ok()?;
        receiver.await.ok()
    }
}

/// The blocks and attestations that the ledger allows to be signed, each with its validator and its signing root.
type Granted = BTreeSet<(GroupKey, slashing::Signable, Root)>;

fn is_permitted(granted: &Granted, message: &ReducedMessage, root: Root, key: GroupKey) -> bool {
    match message.ledger_entry() {
        Some((_, signable)) => granted.contains(&(key, signable, root)),
        None => message.is_harmless(),
    }
}

/// Signs `message` with the key share of each validator in `keys` that may sign it. The others get `Denial::NotPermitted`. `root` is the
/// message's signing root.
///
/// A block or an attestation is signed only if it is in `granted`, which holds the messages that the slashing protection database has
/// approved. Any other message is signed only if it cannot get a validator slashed, make it exit, or move funds.
fn sign_if_permitted(
    keyring: &Keyring,
    granted: &Granted,
    message: &ReducedMessage,
    root: Root,
    keys: &[GroupKey],
) -> Signatures {
    let is_permitted = |key: &GroupKey| is_permitted(granted, message, root, *key);
    let permitted_keys = keys.iter().filter(|key| is_permitted(key));
    let (hashed, signatures) = keyring.sign_root(root, permitted_keys);
    // `signatures` has one entry per permitted key (`None` if the keyring lacks the share). Add an entry for each refused key, so that the
    // result follows the order of `keys`.
    let mut signatures = signatures.into_iter();
    let mut results = Vec::with_capacity(keys.len());
    for key in keys {
        if is_permitted(key) {
            let signature = signatures.next().flatten();
            results.push(signature.map(Point).ok_or(Denial::NoShare));
        } else {
            results.push(Err(Denial::NotPermitted));
        }
    }
    Signatures { hashed: hashed.map(|hashed| Point(hashed.to_point())), each: results }
}
