//! Whatever a running node does again and again is done a second time, and again after a failure.
//!
//! One node runs on short slots against mocks, which end the attempts of each action as `attempts::OUTCOMES` says.

mod beacon_node;
mod brake;
mod peer;

use eth::{Epoch, SignatureBytes, SignedVoluntaryExit, ValidatorIndex, VoluntaryExit};
use fixtures::attempts::Attempts;
use futures::FutureExt;
use futures::future::join_all;

use self::beacon_node::BeaconNode;
use self::peer::{Peer, Subprotocol};
use super::*;

/// The engine has no name among the node's tasks.
const ENGINE: &str = "the engine";

/// Where a test sees the attempts of an action.
#[derive(Clone, Copy)]
enum Seen {
    /// In the requests to the beacon node whose paths begin with `path`. A request counts only if its body contains `text`.
    Request {
        path: &'static str,
        text: &'static str,
    },
    Query(Subprotocol),
    /// In the brake's file. Its job stands for all jobs of the node's lifecycle, which `changes::lifecycle::jobs` repeats alike.
    BrakeFile,
}

const fn request(path: &'static str, text: &'static str) -> Seen {
    Seen::Request { path, text }
}

const ACTIONS: &[(&str, Seen)] = &[
    (ENGINE, request("/eth/v1/validator/duties/attester/", "\"0\"")),
    (ENGINE, request("/eth/v1/validator/duties/proposer/", "")),
    (ENGINE, request("/eth/v1/validator/duties/sync/", "\"0\"")),
    (ENGINE, request("/eth/v1/validator/prepare_beacon_proposer", "\"fee_recipient\"")),
    (ENGINE, request("/eth/v1/validator/register_validator", "\"signature\"")),
    (ENGINE, request("/eth/v1/beacon/states/head/validators", "")),
    ("the beacon node task", request("/eth/v1/node/syncing", "")),
    ("the beacon node task", request("/eth/v1/node/peer_count", "")),
    (
        "the beacon node task",
        request("/eth/v1/validator/beacon_committee_subscriptions", "\"validator_index\""),
    ),
    (
        "the beacon node task",
        request("/eth/v1/validator/sync_committee_subscriptions", "\"validator_index\""),
    ),
    ("the exit publishing task", request("/eth/v1/beacon/pool/voluntary_exits", "\"signature\"")),
    ("the fork schedule task", request("/eth/v1/beacon/states/head/finality_checkpoints", "")),
    ("the recovery task", Seen::Query(Subprotocol::Proofs)),
    ("the suggested changes task", Seen::Query(Subprotocol::Changes)),
    ("the node lifecycle task", Seen::BrakeFile),
];

/// The tasks that have no row in [`ACTIONS`], each with the reason.
const WITHOUT_ACTION: &[(&str, &str)] = &[
    ("the inclusion check task", "it needs duties that the cluster has signed"),
    ("the block fee check task", "it needs blocks that the cluster has proposed"),
    ("the failure history task", "it needs duties that have failed"),
    ("the block timing task", "it needs blocks that the cluster has proposed"),
    ("the earnings task", "it needs a chain with rewards"),
    (
        "the post-quantum keys task",
        "it needs such keys, and `threshold_xmss` tests that any query may be lost",
    ),
    ("the post-quantum signing task", "it needs Izar, which `phalanx devnet --fork izar@N` reaches"),
    ("the removed validators task", "it needs a validator that the cluster has removed"),
    ("the gas limit schedule task", "its requests look like those for the fork schedule"),
    ("the validator status task", "it asks only while a validator waits in a queue"),
    ("the execution client task", "it pauses for ten minutes, and feeds only a metric"),
    ("the Gloas readiness task", "it needs that fork, and `fork_readiness::schedule` tests its repetition"),
    ("the invitation task", "it only answers"),
    ("the peer address task", "it learns no address on loopback"),
    ("the fee recipient task", "it sends only after a change or a new connection"),
    ("the peer ping task", "it only reads counters"),
    ("the disk space task", "it pauses for a minute, whatever the result"),
    ("the keymanager task", "it only copies the imports' results"),
    ("the proposer config task", "it only asks the keeper, whose tests cover the retries"),
    ("the file permissions task", "it pauses for a minute, and only asks the keeper"),
    ("the directory watch task", "it only wakes the other tasks, which also have timers"),
    ("the memory cleanup task", "nothing in it can fail"),
    ("the peer watermark task", "`testing::kills` has it write again and again"),
    ("the monitoring server", "it only answers"),
    ("the validator API server", "it only answers"),
];

#[tokio::test(flavor = "multi_thread")]
async fn each_task_of_a_node_has_a_recurring_action_in_the_table_or_a_reason() {
    let mut running = vec![ENGINE];
    let note_names = async |node: &Node, shutdown: &CancellationToken| {
        running.extend(all_tasks(node).map(|(name, _)| *name));
        shutdown.cancel();
    };
    end_after(note_names).await.expect("a shutdown is no error");
    let with_action = ACTIONS.iter().map(|(task, _)| *task);
    let listed: Vec<&str> = with_action.chain(WITHOUT_ACTION.iter().map(|(task, _)| *task)).collect();
    for task in &running {
        assert!(listed.contains(task), "{task} needs a row in ACTIONS or in WITHOUT_ACTION");
    }
    for task in &listed {
        assert!(running.contains(task), "{task} has a row, but the node has no such task");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "waits for slots"]
async fn each_recurring_action_is_tried_a_second_time_and_again_after_a_failure() {
    let place = tempfile::tempdir().expect("a directory");
    let cluster = cluster();
    let spec = Spec::local(Preset::Minimal, genesis(&cluster, 1_000), 250, Fork::Fulu);
    let mut config = config(place.path(), &cluster, &cluster.lock.to_json());
    let mut beacon_node = BeaconNode::new(&cluster, &spec);
    let peer = Peer::start(&cluster, &config, &spec).await;

    let mut checks = Vec::new();
    for (task, seen) in ACTIONS.iter().copied() {
        let attempts = Attempts::default();
        let action = match seen {
            Seen::Request { path, text } => {
                beacon_node.count_requests(path, text, attempts.clone());
                format!("{task}, {path}")
            }
            Seen::Query(subprotocol) => {
                peer.count_queries(subprotocol, attempts.clone()).await;
                format!("{task}, {subprotocol:?}")
            }
            Seen::BrakeFile => {
                brake::store_earlier_slashing(&config.data);
                checks.push(brake::assert_stored_again(task, config.data.clone()).boxed_local());
                continue;
            }
        };
        checks.push(async move { attempts.assert_all_are_made(&action).await }.boxed_local());
    }

    // The beacon node never shows this exit, so the node has to offer it in each epoch.
    let message = VoluntaryExit { epoch: Epoch(0), validator_index: ValidatorIndex(1) };
    let exit = SignedVoluntaryExit { message, signature: SignatureBytes([9; 96]) };
    let exits = ExitStore::complete(&config.data);
    exits.write(&cluster.lock.validators[1].group_key, exit).expect("it is stored");

    config.beacon_node_endpoints = vec![beacon_node.serve().await];
    config.beacon_node_timeout = Some(Duration::from_secs(60));
    config.beacon_node_submit_timeout = Some(Duration::from_secs(60));
    config.p2p_peers = vec![peer.address()];
    config.builder_api = Some(true);
    config.is_after_charon = true;
    let (node, restart, shutdown) = start_node(&config, spec).await.expect("the node starts");
    let check_all = async {
        join_all(checks).await;
        shutdown.cancel();
    };
    let run = async { node.run(shutdown.clone(), &restart).await.expect("the node runs until its shutdown") };
    tokio::join!(run, check_all);
}
