//! Combines the signatures that operators have released, and uses the result: registrations hold, and exits are published.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bls::ShareIndex;
use change::{Entry, Id};
use cluster::GroupKey;
use duty::{Combine, Signed};
use eth::{Root, SignatureBytes, SignedValidatorRegistration, SignedVoluntaryExit};
use tokio::task::JoinSet;

use super::context::Context;
use crate::fees::PeerNews;

/// How often a job looks whether registrations hold.
const HOLD_CHECK: Duration = Duration::from_secs(1);

/// The jobs that combine, at most one for each suggestion.
pub(super) struct Combining {
    context: Arc<Context>,
    jobs: JoinSet<(Id, bool)>,
    /// For each suggestion, how many operators' signatures its latest job has, and whether that job still runs.
    tried: BTreeMap<Id, (usize, bool)>,
}

impl Combining {
    pub(super) fn new(context: Arc<Context>) -> Combining {
        Combining { context, jobs: JoinSet::new(), tried: BTreeMap::new() }
    }

    /// Starts a job, unless one has had the same signatures.
    pub(super) fn start(&mut self, entry: &Entry) {
        let count = entry.signatures().count();
        if self.tried.get(&entry.id).is_some_and(|(tried, is_running)| *is_running || *tried == count) {
            return;
        }
        self.tried.insert(entry.id, (count, true));
        let context = Arc::clone(&self.context);
        let entry = entry.clone();
        self.jobs.spawn(async move {
            let left = Duration::from_secs(entry.suggestion.expires.saturating_sub(store::clock::unix_now()));
            (entry.id, tokio::time::timeout(left, carry_out(&context, &entry)).await.ok().flatten().is_some())
        });
    }

    /// The suggestions that are carried out since the last call.
    pub(super) fn finished(&mut self) -> Vec<Id> {
        let mut finished = Vec::new();
        while let Some(Ok((id, is_done))) = self.jobs.try_join_next() {
            if is_done {
                self.tried.remove(&id);
                finished.push(id);
            }
            self.tried.entry(id).and_modify(|(_, is_running)| *is_running = false);
        }
        finished
    }
}

/// `None` if too few of the signatures are right.
async fn carry_out(context: &Arc<Context>, entry: &Entry) -> Option<()> {
    let registrations = entry.content().registrations(&context.lock);
    let exits = entry.content().exits(&context.lock);
    let fork_version = context.lock.definition.fork_version;
    let roots = registrations.iter().map(|one| (GroupKey(one.pubkey), store::fees::root(one, fork_version)));
    let roots =
        roots.chain(exits.iter().map(|(key, exit)| (*key, Signed::Exit(*exit).signing_root(&context.spec))));
    let signatures = combine(context, entry, roots.collect()).await?;
    if exits.is_empty() {
        let signed = |(message, signature)| SignedValidatorRegistration { message, signature };
        hold(context, registrations.into_iter().zip(signatures).map(signed).collect()).await;
    } else {
        let signed = |((key, message), signature)| (key, SignedVoluntaryExit { message, signature });
        context.chain.publish_exits(exits.into_iter().zip(signatures).map(signed).collect()).await;
    }
    Some(())
}

async fn combine(
    context: &Arc<Context>,
    entry: &Entry,
    roots: Vec<(GroupKey, Root)>,
) -> Option<Vec<SignatureBytes>> {
    let item = |(position, (key, signing_root)): (usize, (GroupKey, Root))| {
        let partials = entry.signatures().filter_map(|(operator, signatures)| {
            Some((ShareIndex::new(operator.0 + 1)?, *signatures.get(position)?))
        });
        Combine { key, signing_root, partials: partials.collect() }
    };
    let (items, keys): (Vec<_>, _) =
        (roots.into_iter().enumerate().map(item).collect(), Arc::clone(&context.keys));
    let results = tokio::task::spawn_blocking(move || keys.combine(&items)).await.ok()?;
    let culprits: std::collections::BTreeSet<_> =
        results.iter().flat_map(|result| &result.culprits).collect();
    for share in culprits {
        let peer = context.host.operator(qbft::PeerIndex(share.number() - 1));
        tracing::warn!(topic = "change", id = %entry.id, peer, "an operator has released wrong signatures");
    }
    results.into_iter().map(|result| result.signature).collect()
}

/// Hands registrations to the node's fee recipients, which store them and tell the peers. Waits until they or later ones hold.
async fn hold(context: &Context, registrations: Vec<SignedValidatorRegistration>) {
    let in_lock = store::fees::in_lock(&context.lock);
    let holds = |new: &SignedValidatorRegistration| {
        let key = GroupKey(new.message.pubkey);
        let known =
            context.registrations.changed_of(&key).map(|known| known.message).or(in_lock.get(&key).copied());
        known.is_some_and(|known| known.timestamp >= new.message.timestamp)
    };
    context.fee_news.push(context.me, PeerNews::Sent(registrations.clone()));
    while !registrations.iter().all(holds) {
        tokio::time::sleep(HOLD_CHECK).await;
    }
}
