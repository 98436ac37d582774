//! Carries out approved cluster changes that consist of validator registrations or voluntary exits. Combines the partial signatures that
//! the operators have sent, then starts using the registrations or publishes the exits.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bls::ShareIndex;
use cluster::GroupKey;
use duty::{Combine, Signed};
use eth::{Root, SignatureBytes, SignedValidatorRegistration, SignedVoluntaryExit};
use reconfiguration::{Entry, Id};
use tokio::task::JoinSet;

use super::context::Context;
use crate::fees::PeerUpdate;

/// How often to check whether this node has adopted and saved the new validator registrations from an approved cluster change, such as a
/// new fee recipient.
const REGISTRATION_POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The background jobs that combine the operators' partial signatures for approved cluster changes. Each change has at most one job.
pub(super) struct Combining {
    context: Arc<Context>,
    jobs: JoinSet<(Id, bool)>,
    /// The latest attempt to combine the operators' partial signatures over a cluster change's registrations or exits, by change ID. An
    /// entry is removed once its change has been carried out.
    attempts: BTreeMap<Id, Attempt>,
}

/// One run of the background job that combines the operators' partial signatures into the builder registrations or voluntary exits that
/// they have approved.
struct Attempt {
    /// How many operators had sent their partial signatures when this attempt to combine the signatures started. A failed attempt is
    /// repeated only after that number changes.
    signers: usize,
    is_running: bool,
}

impl Combining {
    pub(super) fn new(context: Arc<Context>) -> Combining {
        Combining { context, jobs: JoinSet::new(), attempts: BTreeMap::new() }
    }

    /// Starts a background job that combines the partial signatures for the suggested cluster change `entry`. Does nothing if the previous
    /// job for that change is still running, or if the number of signers has not changed since it started.
    pub(super) fn start(&mut self, entry: &Entry) {
        let signers = entry.signatures().count();
        if self.attempts.get(&entry.id).is_some_and(|latest| latest.is_running || latest.signers == signers) {
            return;
        }
        self.attempts.insert(entry.id, Attempt { signers, is_running: true });
        let context = Arc::clone(&self.context);
        let entry = entry.clone();
        self.jobs.spawn(async move {
            let until_expiry =
                Duration::from_secs(entry.suggestion.expires.saturating_sub(store::clock::unix_now()));
            let outcome = tokio::time::timeout(until_expiry, carry_out(&context, &entry)).await;
            let is_done = matches!(outcome, Ok(true));
            (entry.id, is_done)
        });
    }

    /// Collects the background jobs that have finished since the last call. Each job combines the partial signatures for one cluster
    /// change, then applies the resulting validator registrations or publishes the exits. Returns the IDs of the changes whose jobs
    /// succeeded.
    pub(super) fn take_finished(&mut self) -> Vec<Id> {
        let mut finished = Vec::new();
        while let Some(Ok((id, is_done))) = self.jobs.try_join_next() {
            if is_done {
                self.attempts.remove(&id);
                finished.push(id);
            } else if let Some(failed) = self.attempts.get_mut(&id) {
                failed.is_running = false;
            }
        }
        finished
    }
}

/// Combines the partial signatures for a suggested cluster change, then applies its validator registrations or publishes its exits. Returns
/// false if too few of the signatures are valid.
async fn carry_out(context: &Arc<Context>, entry: &Entry) -> bool {
    // A suggestion has either registrations or exits, never both. So `roots` is filled from only one of these two lists, and `signatures`
    // has the same order as that list.
    let registrations = entry.content().registrations(&context.lock);
    let exits = entry.content().exits(&context.lock);
    let fork_version = context.lock.definition.fork_version;
    let mut roots = Vec::new();
    for registration in &registrations {
        roots.push((GroupKey(registration.pubkey), store::fees::root(registration, fork_version)));
    }
    for (key, exit) in &exits {
        roots.push((*key, Signed::Exit(*exit).signing_root(&context.spec)));
    }
    let Some(signatures) = combine(context, entry, roots).await else { return false };
    if exits.is_empty() {
        let signed = |(message, signature)| SignedValidatorRegistration { message, signature };
        let signed_registrations = registrations.into_iter().zip(signatures).map(signed).collect();
        apply_registrations(context, signed_registrations).await;
    } else {
        let signed = |((key, message), signature)| (key, SignedVoluntaryExit { message, signature });
        let signed_exits = exits.into_iter().zip(signatures).map(signed).collect();
        context.chain.publish_exits(signed_exits).await;
    }
    true
}

/// Combines the operators' partial signatures for each signing root. Logs which operators sent invalid signatures. Returns `None` unless
/// every root gets a complete signature.
async fn combine(
    context: &Arc<Context>,
    entry: &Entry,
    roots: Vec<(GroupKey, Root)>,
) -> Option<Vec<SignatureBytes>> {
    let mut items = Vec::new();
    for (position, (key, signing_root)) in roots.into_iter().enumerate() {
        let partials = entry.signatures().filter_map(|(operator, signatures)| {
            let share = ShareIndex::new(operator.0 + 1)?;
            Some((share, *signatures.get(position)?))
        });
        items.push(Combine::new(key, signing_root, partials.collect()));
    }
    let keys = Arc::clone(&context.keys);
    let results = tokio::task::spawn_blocking(move || keys.combine(&items)).await.ok()?;
    let culprits: std::collections::BTreeSet<_> =
        results.iter().flat_map(|result| &result.culprits).collect();
    for share in culprits {
        let peer = context.host.operator(qbft::PeerIndex(share.number() - 1));
        tracing::warn!(topic = "change", id = %entry.id, peer, "Operator sent invalid signatures");
    }
    results.into_iter().map(|result| result.signature).collect()
}

/// Passes new validator registrations to the background task that manages the cluster's fee recipients, which stores them and sends them to
/// the peers. Waits until these registrations, or newer ones, are in effect and on disk.
async fn apply_registrations(context: &Context, registrations: Vec<SignedValidatorRegistration>) {
    let in_lock = store::fees::in_lock(&context.lock);
    let is_in_effect = |new: &SignedValidatorRegistration| {
        let key = GroupKey(new.message.pubkey);
        let latest_update = context.registrations.changed_of(&key).map(|registration| registration.message);
        let current = latest_update.or(in_lock.get(&key).copied());
        current.is_some_and(|message| message.timestamp >= new.message.timestamp)
    };
    // The fee task treats our own registrations like a peer's.
    context.fee_updates.push(context.me, PeerUpdate::Sent(registrations.clone()));
    while !registrations.iter().all(is_in_effect) || context.registrations.has_unstored_changes() {
        tokio::time::sleep(REGISTRATION_POLL_INTERVAL).await;
    }
}
