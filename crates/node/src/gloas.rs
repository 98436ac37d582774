//! Keeps the readiness for Gloas in the node's status up to date (docs/operate/gloas-readiness.md). `setup::gloas` has the tests that
//! need no running node. The tests run side by side, and no duty waits for one.

mod builders;
mod client;
mod schedule;
#[cfg(test)]
mod tests;
mod trust;

use std::path::PathBuf;
use std::sync::Arc;

use diagnosis::gloas::{Gap, first_epoch};
use diagnosis::observations::GloasTest;
use futures::future::join_all;
use setup::gloas::{BuilderKeys, test_beacon_node, test_execution_client, test_signer};
use signer::RemoteSigner;
use url::Url;

use self::schedule::Schedule;
use crate::chain::ChainClient;
use crate::chain::pace::Pace;

/// The epochs after which a passed test is repeated, if it asks a beacon node.
const BEACON_NODE_EPOCHS: u64 = 8;

/// The same for all other tests.
const OTHER_EPOCHS: u64 = 2;

/// Tests all parties except the remote signers. `history` yields the file of earnings once that may be read. Never returns.
pub(crate) async fn watch(
    chain: ChainClient,
    execution_node: Option<Url>,
    history: impl Future<Output = PathBuf>,
) {
    // The node restarts when its beacon nodes schedule a fork.
    if first_epoch(&chain.config.spec).is_none() {
        return std::future::pending().await;
    }
    let config = &chain.config;
    let beacon_nodes: Vec<_> =
        (0..config.client.endpoints().len()).map(|position| watch_beacon_node(&chain, position)).collect();
    let known_keys =
        || (config.builders.list(), BuilderKeys::can_be_known(&config.spec, chain.current_slot()));
    let list = || config.builders.list();
    let execution_client =
        || async { test_execution_client(execution_node.as_ref(), &list(), &config.spec).await };
    let payments = async {
        let stored = builders::stored_fees(history.await).await;
        tokio::join!(builders::watch_wins(&chain, stored.clone()), trust::watch(&chain, stored));
    };
    tokio::join!(
        join_all(beacon_nodes),
        client::watch(&chain),
        repeat(&chain, GloasTest::BuilderKeys, known_keys, || builders::test_keys(&chain)),
        repeat(&chain, GloasTest::BuilderAnswers, list, || builders::test_answers(&chain)),
        payments,
        repeat(&chain, GloasTest::ExecutionClient, list, execution_client),
    );
}

/// Tests the remote signer at this position. Never returns.
pub(crate) async fn watch_signer(chain: ChainClient, position: usize, signer: Arc<RemoteSigner>) {
    let test = || test_signer(&signer, &chain.config.spec);
    repeat(&chain, GloasTest::RemoteSigner(position), || signer.has_refused_gloas(), test).await;
}

async fn watch_beacon_node(chain: &ChainClient, position: usize) {
    let config = &chain.config;
    let signs = || {
        (config.status.read(|state| state.fork_dissent.clone()), config.client.missing_gloas_routes(position))
    };
    let test = || test_beacon_node(&config.client, position, &config.spec);
    repeat(chain, GloasTest::BeaconNode(position), signs, test).await;
}

/// Runs a test whenever it is due, in the quiet part of a slot. `signs` returns what the node knows of the party without a request. If
/// that changes, the test is due at once.
async fn repeat<S, F>(chain: &ChainClient, test: GloasTest, signs: impl Fn() -> S, run: impl Fn() -> F)
where
    S: PartialEq,
    F: Future<Output: IntoIterator<Item = Gap>>,
{
    let asks_beacon_node = matches!(test, GloasTest::BeaconNode(_) | GloasTest::BuilderKeys);
    let epochs = if asks_beacon_node { BEACON_NODE_EPOCHS } else { OTHER_EPOCHS };
    let mut schedule = Schedule::new(epochs * chain.config.spec.slots_per_epoch);
    chain.config.status.update(|state| state.gloas.expect(test));

    let mut pace = Pace::new(chain.clone());
    loop {
        let slot = pace.next_slot().await;
        if !schedule.is_due(slot, signs()) {
            continue;
        }
        let gaps = Vec::from_iter(run().await);
        if schedule.accept(slot, &gaps) {
            chain.config.status.note_gloas_gaps(test, &gaps);
        }
    }
}
