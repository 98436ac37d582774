//! Runs the fork readiness checks, and keeps their results in the node's status up to date (docs/operate/gloas.md). The checks run
//! concurrently, and never block a duty. Those that need no running node are in `setup::fork_readiness`.

mod builders;
mod client;
mod schedule;
#[cfg(test)]
mod tests;
mod trust;

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use custody::Signer as _;
use diagnosis::attempts::{Component, Work};
use diagnosis::forks::{Gap, Grade};
use diagnosis::observations::ForkTest;
use futures::future::join_all;
use setup::fork_readiness::{
    BuilderKeys, gap_of_signer, test_beacon_node, test_execution_client, test_signer,
};
use signer::RemoteSigner;
use url::Url;

use self::schedule::Schedule;
use crate::chain::ChainClient;
use crate::chain::pace::Pace;

/// How many epochs to wait before querying a beacon node again, after it has passed a check that it is ready for the forks.
const BEACON_NODE_EPOCHS: u64 = 8;

/// How many epochs to wait before repeating a fork readiness test that has passed, such as the test of a remote signer. Tests that query a
/// beacon node use `BEACON_NODE_EPOCHS` instead.
const OTHER_EPOCHS: u64 = 2;

/// Keeps testing whether the beacon nodes, the validator client, the builders and the execution client are ready for the forks. Never
/// returns.
///
/// `history` resolves to the path of the earnings database once that file is safe to read. Its records show which builders have won bids,
/// and whether they paid.
pub(crate) async fn watch(
    chain: ChainClient,
    execution_node: Option<Url>,
    history: impl Future<Output = PathBuf>,
) {
    // The node restarts when its beacon nodes schedule a fork.
    if chain.config.spec.fork_epoch(eth::Fork::Gloas).is_none() {
        return std::future::pending().await;
    }
    let config = &chain.config;
    let beacon_nodes: Vec<_> =
        (0..config.client.endpoints().len()).map(|position| watch_beacon_node(&chain, position)).collect();
    let known_keys =
        || (config.builders.list(), BuilderKeys::can_be_known(&config.spec, chain.current_slot()));
    let list = || config.builders.list();
    let reachable_builders = builders::Reachable::default();
    let execution_client =
        || async { test_execution_client(execution_node.as_ref(), &list(), &config.spec).await };
    let payments = async {
        let history = history.await;
        let stored = builders::stored_fees(history.clone(), u32::MAX).await;
        tokio::join!(builders::watch_wins(&chain, history), trust::watch(&chain, stored));
    };
    tokio::join!(
        join_all(beacon_nodes),
        client::watch(&chain),
        repeat(&chain, ForkTest::BuilderKeys, known_keys, || builders::test_keys(&chain)),
        repeat(&chain, ForkTest::BuildersRespond, list, || builders::test_responses(
            &chain,
            &reachable_builders
        )),
        payments,
        repeat(&chain, ForkTest::ExecutionClient, list, execution_client),
    );
}

/// Keeps testing whether a remote signer can sign the messages of the scheduled forks. `position` is its index among the configured
/// remote signers. Never returns.
pub(crate) async fn watch_signer(chain: ChainClient, position: usize, signer: Arc<RemoteSigner>) {
    let status = &chain.config.status;
    let component = Component::Signer(signer.name());
    let has_failed_test = AtomicBool::new(false);
    let test = || async {
        let gap = test_signer(&signer, &chain.config.spec).await;
        if gap.as_ref().is_some_and(|gap| gap.grade() == Grade::Unmet) {
            has_failed_test.store(true, Ordering::Relaxed);
        }
        // A signer that passes after a failure has been upgraded, so its earlier rejections no longer apply.
        if gap.is_none() && has_failed_test.swap(false, Ordering::Relaxed) {
            status.update(|state| {
                state.attempts.dismiss(|it| it.component == component && matches!(it.work, Work::Message(_)))
            });
        }
        gap
    };

    let has_refused = || status.read(|state| state.attempts.failures().any(|it| it.component == component));
    tokio::join!(
        repeat(&chain, ForkTest::RemoteSigner(position), has_refused, test),
        note_real_responses(&chain, &signer)
    );
}

/// Once per slot, records in the node's status whether the remote signer has signed or rejected the messages that duties needed.
/// Never returns.
///
/// The node also tests the signer with dummy requests. But a signer can pass that test and still reject real messages.
async fn note_real_responses(chain: &ChainClient, signer: &RemoteSigner) {
    loop {
        let slot = chain.quiet_moment().await;
        for (fork, kind, support) in signer.take_fork_responses() {
            let gaps = Vec::from_iter(gap_of_signer(&signer.name(), fork, support));
            chain.config.status.note_fork_attempt(
                Component::Signer(signer.name()),
                Work::Message(kind.to_owned()),
                slot,
                gaps,
            );
        }
    }
}

async fn watch_beacon_node(chain: &ChainClient, position: usize) {
    let config = &chain.config;
    let signs = || {
        (
            config.status.read(|state| state.fork_dissent.clone()),
            config.client.missing_gloas_routes(position),
            config.client.has_accepted_preferences(position),
        )
    };
    let test = || test_beacon_node(&config.client, position, &config.spec);
    repeat(chain, ForkTest::BeaconNode(position), signs, test).await;
}

/// Calls `run` repeatedly to test whether a component, such as a beacon node or signer, is ready for the forks. The test runs every
/// few epochs, or sooner after a failure, in the quiet part of a slot.
///
/// `signs` returns cached facts about the component, which serve as signs that it has changed. It makes no request. If its result changes,
/// the test is due immediately.
async fn repeat<S, F>(chain: &ChainClient, test: ForkTest, signs: impl Fn() -> S, run: impl Fn() -> F)
where
    S: PartialEq,
    F: Future<Output: IntoIterator<Item = Gap>>,
{
    let requests_beacon_node = matches!(test, ForkTest::BeaconNode(_) | ForkTest::BuilderKeys);
    let epochs = if requests_beacon_node { BEACON_NODE_EPOCHS } else { OTHER_EPOCHS };
    let mut schedule = Schedule::new(epochs * chain.config.spec.slots_per_epoch);
    chain.config.status.update(|state| state.forks.expect(test));

    let mut pace = Pace::new(chain.clone());
    loop {
        let slot = pace.next_slot().await;
        if !schedule.is_due(slot, signs()) {
            continue;
        }
        let gaps = Vec::from_iter(run().await);
        if schedule.accept(slot, &gaps) {
            chain.config.status.note_fork_gaps(test, &gaps);
        }
    }
}
