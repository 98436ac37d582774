//! The built-in validator client: requests from a Phalanx node what to sign, has it signed, and submits the signatures.
//!
//! For each duty, the `Client` takes these steps:
//!
//! 1. It requests what to sign from the `Node`: attestation data, a block, a payload, an aggregate or a contribution. The node also
//!    supplies the combined selection proofs.
//! 2. For a block or an attestation, it gets the slashing protection database's permission to sign (`Permits`).
//! 3. It has the `Signer` sign, with key shares in this process or in a remote signer.
//! 4. It submits the partial signatures to the `Node`.
//!
//! The node may be in this process or behind HTTP. The code that starts the client supplies the duties ([`Duties`]) and the chain's heads
//! ([`Client::saw`]).
//!
//! Never here: this crate must not run consensus, decide what is safe to sign, hold keys, or contact a beacon node.
//!
//! Read next: [`Node`], then `attesting.rs`.

#![forbid(unsafe_code)]
#![allow(clippy::disallowed_types, reason = "this crate waits for slots and needs a clock")]

mod attesting;
mod clock;
mod duties;
mod failure;
mod heads;
mod payload_attesting;
mod proposing;
mod selecting;
mod signing;
mod sync_committee;

use std::fmt;
use std::sync::Arc;

use beacon::server::{ApiError, Backend};
use custody::Signer;
use eth::{PublicKeyBytes, Root, SignedBuilderRequestAuth, Slot, Spec};
use tokio::sync::watch;
use tokio::task::JoinSet;

pub use clock::{Clock, WallClock};
pub use duties::{Attesters, Duties};
pub use failure::{Failure, node_stopping, optimistic_head};
pub use heads::Head;
pub use signing::Permits;

/// The point in a slot, in percent, at which the client signs the RANDAO reveal and selection proofs for the next slot.
///
/// There may be hundreds of proofs, so this is a quiet moment: the current slot's block and attestations are done, and its aggregates are
/// not yet due.
const QUIET_PART: i64 = 40;

/// The Phalanx node as the validator client sees it. Like a beacon node, it supplies the data to sign and receives the signatures.
///
/// An implementation must identify each validator by the same public key as the [`Signer`] does.
pub trait Node: Backend {
    /// Returns the block root of the chain's head. If the execution client has not verified that block yet, fails with [`optimistic_head`].
    /// Other failures, such as an unreachable beacon node, give their own errors.
    fn head(&self) -> impl Future<Output = Result<Root, ApiError>> + Send;

    /// Returns the block root that sync committee members sign in the slot. This is normally `local`, this node's verified head. If the
    /// cluster's nodes have different heads, it may be a peer's head, because partial signatures only combine for the same root.
    fn sync_head(&self, _slot: Slot, local: Root) -> impl Future<Output = Root> + Send {
        async move { local }
    }

    /// Resolves when the node has published attestations for the slot, or immediately if the node has no way to know.
    fn attestations_published(&self, _slot: Slot) -> impl Future<Output = ()> + Send {
        async {}
    }

    /// Submits this node's partial signatures of the messages with which a proposer authenticates its bid requests to a builder (Gloas).
    /// Each item is the proposer's public key and one such message. Returns one result per item, in the same order.
    fn submit_to_builders(
        &self,
        items: Vec<(PublicKeyBytes, SignedBuilderRequestAuth)>,
    ) -> impl Future<Output = Vec<Result<(), ApiError>>> + Send {
        self.submit_builder_requests(items.into_iter().map(|(_, request)| request).collect())
    }
}

/// The dependencies and settings from which a validator client is built.
pub struct Parts<N> {
    /// The node that supplies the messages to sign, and receives the signatures.
    pub node: N,
    pub signer: Arc<dyn Signer>,
    /// The slashing protection database, which must permit each block and attestation before it is signed.
    pub permits: Arc<dyn Permits>,
    pub spec: Arc<Spec>,
    /// The clock, which measures time since genesis.
    pub clock: Arc<dyn Clock>,
    /// Whether RANDAO reveals and selection proofs are submitted to the node a slot early, so that no duty has to wait for them.
    pub signs_ahead: bool,
}

/// A validator client, which performs the duties of the validators whose key shares its signer holds.
pub struct Client<N> {
    parts: Parts<N>,
    duties: Duties,
    heads: watch::Sender<Head>,
    /// The latest slot in which this client had attestation duties and has finished them.
    attested: watch::Sender<Slot>,
    contributors: selecting::Contributors,
}

impl<N: Node> Client<N> {
    /// Creates a client. It does nothing until it is given duties and [runs](Client::run).
    pub fn new(parts: Parts<N>) -> Arc<Client<N>> {
        let duties = Duties::default();
        let heads = watch::Sender::new(Head::default());
        let attested = watch::Sender::new(Slot::default());
        Arc::new(Client { parts, duties, heads, attested, contributors: selecting::Contributors::default() })
    }

    /// Returns the client's duty cache, which the caller keeps up to date.
    pub fn duties(&self) -> &Duties {
        &self.duties
    }

    pub fn saw(&self, head: Head) {
        // The head may also go back to another branch.
        self.heads.send_if_modified(|known| std::mem::replace(known, head) != head);
    }

    pub fn heads(&self) -> watch::Receiver<Head> {
        self.heads.subscribe()
    }

    /// Performs all duties, starting with the first slot after this call. The future never completes, and dropping it stops the work.
    pub fn run(self: Arc<Self>) -> impl Future<Output = ()> + Send {
        let first = self.next_slot();
        self.run_from(first)
    }

    /// Performs all duties from the slot `first` on, even if that slot has already begun. The future never completes.
    ///
    /// Use this only for key shares that have never signed. With other shares, an earlier process may already have signed in that slot, so
    /// use [`Client::run`].
    ///
    /// The client decides only once per slot which validators to sign for. So it first waits until the duties are known and the signer has
    /// loaded `validators` key shares. A quarter of the way into `first`, it stops waiting and starts with what it has.
    pub async fn run_with_new_shares(self: Arc<Self>, first: Slot, validators: usize) {
        let Parts { spec, clock, signer, .. } = &self.parts;
        let last_moment = spec.slot_start_ns(first) + spec.slot_duration_ns() / 4;
        let is_ready = || {
            self.duties.attesters(spec.epoch_of(first)).is_some() && signer.validators().len() >= validators
        };
        while !is_ready() && clock.now_ns() < last_moment {
            clock.until(clock.now_ns() + spec.slot_duration_ns() / 200).await;
        }
        self.run_from(first).await;
    }

    async fn run_from(self: Arc<Self>, first: Slot) {
        let mut tasks = JoinSet::new();
        let mut slot = first;
        if self.parts.signs_ahead {
            tasks.spawn(proposing::propose(Arc::clone(&self), slot));
        }
        loop {
            self.parts.clock.until(self.parts.spec.slot_start_ns(slot)).await;
            if self.parts.spec.check_known(self.parts.spec.epoch_of(slot)).is_err()
                || !self.parts.spec.has_bls(slot)
            {
                // The previous slot's tasks still finish.
                return std::future::pending().await;
            }

            // The aggregates of a slot that was decided late may be signed two slots after it.
            self.duties.forget_attesters_before(self.parts.spec.epoch_of(Slot(slot.0.saturating_sub(2))));
            let next = Slot(slot.0 + 1);
            let proposing = if self.parts.signs_ahead { next } else { slot };
            tasks.spawn(proposing::propose(Arc::clone(&self), proposing));
            tasks.spawn(attesting::attest(Arc::clone(&self), slot));
            tasks.spawn(Arc::clone(&self).serve_sync_committee(slot));
            tasks.spawn(payload_attesting::attest(Arc::clone(&self), slot));
            while tasks.try_join_next().is_some() {}
            // After a late wake-up it goes on with the current slot.
            slot = next.max(self.slot_now());
        }
    }

    /// The time since genesis, in nanoseconds.
    pub fn now_ns(&self) -> i64 {
        self.parts.clock.now_ns()
    }

    /// Waits until `time_ns`, in nanoseconds since genesis.
    pub async fn until(&self, time_ns: i64) {
        self.parts.clock.until(time_ns).await;
    }

    pub async fn until_slot(&self, slot: Slot) {
        self.parts.clock.until(self.parts.spec.slot_start_ns(slot)).await;
    }

    /// Calls `find` now and whenever the duties change, until it returns a value or the slot `end` starts.
    async fn find_duties<T>(&self, end: Slot, find: impl Fn() -> Option<T>) -> Option<T> {
        let mut changes = self.duties.changes();
        loop {
            if let Some(found) = find() {
                return Some(found);
            }
            tokio::select! {
                _ = changes.changed() => {}
                () = self.until_slot(end) => return None,
            }
        }
    }

    pub async fn until_part(&self, percent: i64) {
        let spec = &self.parts.spec;
        let slot = self.slot_now();
        let begun = spec.slot_start_ns(slot);
        let length = spec.slot_start_ns(Slot(slot.0 + 1)) - begun;
        self.parts.clock.until(begun + length / 100 * percent).await;
    }

    /// The first slot that has not begun.
    fn next_slot(&self) -> Slot {
        let now = self.parts.clock.now_ns();
        if now < 0 { Slot(0) } else { Slot(self.parts.spec.slot_at_ns(now).0 + 1) }
    }

    /// The current slot; slot 0 before genesis.
    fn slot_now(&self) -> Slot {
        self.parts.spec.slot_at_ns(self.parts.clock.now_ns())
    }
}

impl<N> fmt::Debug for Client<N> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Client").field("signer", &self.parts.signer).finish_non_exhaustive()
    }
}
