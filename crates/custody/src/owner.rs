//! A node's custody itself: the ledger's thread and the key shares.
//!
//! No sequence of [requests](Request) gets a slashable pair, an exit or a signature after a promised handover. What could do that is
//! only in the other methods of [`Custody`], which the keeper and the control socket have.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock};

use cluster::GroupKey;
use eth::{Root, Spec};
use futures::FutureExt;
use slashing::{DutyId, Item, Ledger, Refusal};
use tokio::sync::{mpsc, oneshot};

use crate::epoch_clock::EpochClock;
use crate::handle::CustodyHandle;
use crate::handover::{Command, Reply};
use crate::keyring::Keyring;
use crate::ledger_page::{Page, PageRequest};
use crate::ledger_thread::{self, Message};
use crate::node_keyring::NodeKeyring;
use crate::permit::LedgerStore;
use crate::request::{Answer, Bare, Denial, Point, Request, Signatures};

/// A node's custody for its owner, which names the chain, and makes and withdraws promises. Clones share it.
#[derive(Clone, Debug)]
pub struct Custody {
    held: Held,
    handle: CustodyHandle,
}

#[derive(Clone, Debug)]
struct Held {
    requests: mpsc::Sender<Message>,
    keyring: Arc<OnceLock<Arc<Keyring>>>,
    spec: Arc<OnceLock<Arc<Spec>>>,
}

impl Custody {
    /// Starts the thread. Nothing is permitted beyond the present of `clock`. `reopen` opens the ledger again from its file.
    pub fn start<S, F, E>(ledger: Ledger<S>, clock: EpochClock, reopen: F) -> Custody
    where
        S: LedgerStore + Send + 'static,
        F: Fn() -> Result<Ledger<S>, E> + Send + 'static,
        E: std::fmt::Display,
    {
        Custody::of(ledger_thread::spawn(ledger, clock, reopen))
    }

    fn of(requests: mpsc::Sender<Message>) -> Custody {
        let held = Held { requests, keyring: Arc::default(), spec: Arc::default() };
        let answering = held.clone();
        let ask = move |request| answering.clone().answer(request).boxed();
        Custody { handle: CustodyHandle { ask: Arc::new(ask), spec: Arc::clone(&held.spec) }, held }
    }

    /// Signs with this keyring from now on, while its keystores may still be decrypted. Only the first call counts.
    pub fn hold(&self, keyring: &NodeKeyring, spec: Arc<Spec>) {
        self.held.spec.get_or_init(|| spec);
        self.held.keyring.get_or_init(|| keyring.shared());
    }

    /// The validators of which there is a key share now.
    pub fn validators(&self) -> BTreeSet<GroupKey> {
        self.held.keyring.get().map(crate::Signer::validators).unwrap_or_default()
    }

    /// A handle in this process.
    pub fn handle(&self) -> CustodyHandle {
        self.handle.clone()
    }

    /// Answers the request of anybody. `None` if the ledger is closed.
    pub async fn answer(&self, request: Request) -> Option<Answer> {
        self.held.clone().answer(request).await
    }

    /// Executes a command of a ceremony.
    pub async fn execute(&self, command: Command, clock: EpochClock) -> Reply {
        let reply = self.held.ask(|answer| Message::Command(command, clock, answer)).await;
        reply.unwrap_or_else(|| Reply::Refused(Refusal::LedgerClosed.to_string()))
    }

    /// A page of the histories.
    ///
    /// # Errors
    /// The ledger cannot be opened.
    pub async fn page(&self, request: PageRequest) -> Result<Page, Refusal> {
        self.held.ask(|answer| Message::Page(request, answer)).await.ok_or(Refusal::LedgerClosed)
    }

    /// Returns when the thread has ended.
    pub async fn ended(&self) {
        self.held.requests.closed().await;
    }

    /// Closes the ledger. If the disk allows, the ledger is then a single file without a write-ahead log.
    pub async fn close(&self) {
        self.held.ask(Message::Close).await;
    }
}

impl std::ops::Deref for Custody {
    type Target = CustodyHandle;

    fn deref(&self) -> &CustodyHandle {
        &self.handle
    }
}

impl Held {
    async fn answer(self, request: Request) -> Option<Answer> {
        let tell = async |message| self.requests.send(message).await.ok().map(|()| Answer::Done);
        match request {
            Request::Check(request) => {
                self.ask(|answer| Message::Check(request, answer)).await.map(Answer::Checked)
            }
            Request::Permit(request) => {
                self.ask(|answer| Message::Permit(request, answer)).await.map(Answer::Permit)
            }
            Request::PermitToSign(request) => {
                let permit = self.ask(|answer| Message::PermitToSign(request, answer)).await?;
                Some(Answer::PermitToSign(permit.map(|permit| (permit.granted, permit.refused))))
            }
            Request::Sign(wanted) => self.sign(wanted).await.map(Answer::Signed),
            Request::SetSlashed(validators) => tell(Message::Slashed(validators)).await,
            Request::Expire(last) => tell(Message::Expire(last)).await,
            Request::FastForward(seen) => {
                self.ask(|answer| Message::FastForward(seen, answer)).await.map(Answer::Behind)
            }
            Request::PromisedHandover => self.ask(Message::PromisedHandover).await.map(Answer::Handover),
            Request::Compact => tell(Message::Compact).await,
        }
    }

    /// Takes no caller's word: it computes the signing roots itself, and signs a block or an attestation only if the ledger's file has it
    /// on record.
    async fn sign(&self, wanted: Vec<(Bare, Vec<GroupKey>)>) -> Option<Vec<Signatures>> {
        let keyring = Arc::clone(self.keyring.get()?);
        let spec = self.spec.get()?;
        let wanted: Vec<_> =
            wanted.into_iter().map(|(bare, keys)| (bare, bare.signing_root(spec), keys)).collect();
        let mut by_duty: BTreeMap<DutyId, Vec<Item>> = BTreeMap::new();
        for (bare, signing_root, keys) in &wanted {
            let Some((duty, what)) = bare.record() else { continue };
            by_duty.entry(duty).or_default().extend(keys.iter().map(|key| Item {
                key: *key,
                what,
                signing_root: *signing_root,
            }));
        }
        let mut granted = BTreeSet::new();
        for (duty, items) in by_duty {
            let permit =
                self.ask(|answer| Message::PermitToSign(slashing::Request { duty, items }, answer)).await;
            let items = permit.into_iter().flatten().flat_map(|permit| permit.granted);
            granted.extend(items.map(|item| (item.key, item.what, item.signing_root)));
        }
        let sign = move |(bare, root, keys): (Bare, Root, Vec<GroupKey>)| {
            let is_permitted = |key: &GroupKey| match bare.record() {
                Some((_, what)) => granted.contains(&(*key, what, root)),
                None => bare.is_harmless(),
            };
            let (hashed, made) = keyring.sign_root(root, keys.iter().filter(|key| is_permitted(key)));
            let mut made = made.into_iter();
            let each = keys.iter().map(|key| {
                if !is_permitted(key) {
                    return Err(Denial::NotPermitted);
                }
                made.next().flatten().map(Point).ok_or(Denial::NoShare)
            });
            Signatures { hashed: hashed.map(|hashed| Point(hashed.to_point())), each: each.collect() }
        };
        tokio::task::spawn_blocking(move || wanted.into_iter().map(sign).collect()).await.ok()
    }

    /// Sends the ledger's thread a message, and waits for its answer.
    async fn ask<T>(&self, message: impl FnOnce(oneshot::Sender<T>) -> Message) -> Option<T> {
        let (answer, answered) = oneshot::channel();
        self.requests.send(message(answer)).await.ok()?;
        answered.await.ok()
    }
}
