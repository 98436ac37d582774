//! The collector against a beacon node that lacks routes, reorganises its chain, or is a spare.

use std::sync::Arc;
use std::time::Duration;

use axum::extract::Request;
use axum::http::StatusCode;
use axum::{Json, Router};
use beacon::api::{Details, Validator, ValidatorStatus};
use beacon::{Client, ClientConfig};
use eth::{Fork, Root, ValidatorIndex};
use parking_lot::Mutex;
use prometheus_client::registry::Registry;
use serde_json::{Value, json};
use tempfile::TempDir;

use super::*;
use crate::OptionalRequests;
use crate::chain::tests::{KEYS, chain_of, changed, genesis};

/// A mock beacon node. In each epoch, validator 10 proposes the third block and validator 11 misses the sixth. Validator 11 has two sync
/// committee positions.
#[derive(Default)]
struct BeaconNode {
    head: u64,
    /// The blocks of each branch have other roots, and pay their proposers 1,000 Gwei more.
    branch: u8,
    lacks_attestation_rewards: bool,
    lacks_proposers: bool,
    /// Whether it serves whole blocks, and sync rewards only for the newest. In the last one of an epoch validator 11 has not signed.
    has_blocks: bool,
    requested: Vec<String>,
}

impl BeaconNode {
    fn respond(&mut self, path: &str) -> Option<Value> {
        self.requested.push(path.to_owned());
        let (route, id) = path.trim_start_matches("/eth/v1/").rsplit_once('/')?;
        Some(match (route, id) {
            ("beacon", "genesis") => json!(genesis()),
            ("beacon/headers", _) => self.header(id)?,
            (_, "finality_checkpoints") => json!({ "finalized": { "epoch": "0", "root": Root::ZERO } }),
            (_, "sync_committees") => {
                json!({ "validators": ["11", "50", "11", "51", "52", "53", "54", "55"] })
            }
            ("/eth/v2/beacon/blocks", _) if self.has_blocks => {
                let bits = if id.parse::<Root>().ok()?.0[7] % 8 == 7 { "0xfa" } else { "0xff" };
                json!({ "message": { "slot": "0", "proposer_index": "50", "body": {
                    "attestations": [], "voluntary_exits": [], "blob_kzg_commitments": [],
                    "execution_payload": { "fee_recipient": eth::Address::ZERO },
                    "sync_aggregate": { "sync_committee_bits": bits },
                } } })
            }
            ("validator/duties/proposer", _) if !self.lacks_proposers => {
                let first = id.parse::<u64>().ok()? * 8;
                // The second slot is not of this epoch.
                let duty = |slot| json!({ "pubkey": KEYS[1], "validator_index": "11", "slot": Slot(slot) });
                json!([duty(first + 5), duty(first + 13)])
            }
            ("beacon/rewards/blocks", _) => {
                json!({ "total": (1_000 + 1_000 * u64::from(self.branch)).to_string() })
            }
            ("beacon/rewards/sync_committee", _)
                if self.has_blocks && id.parse::<Root>().ok()?.0[7] % 8 < 5 =>
            {
                return None;
            }
            ("beacon/rewards/sync_committee", _)
                if self.has_blocks && id.parse::<Root>().ok()?.0[7] % 8 == 7 =>
            {
                json!([{ "validator_index": "11", "reward": "-10" }])
            }
            ("beacon/rewards/sync_committee", _) => {
                json!([{ "validator_index": "11", "reward": "5" }, { "validator_index": "11", "reward": "5" }])
            }
            ("beacon/rewards/attestations", _) if !self.lacks_attestation_rewards => json!({
                "ideal_rewards": [attestation("effective_balance", "32000000000", ["14", "26", "14"])],
                "total_rewards": [
                    attestation("validator_index", "10", ["14", "26", "14"]),
                    attestation("validator_index", "11", ["0", "-26", "-14"]),
                ],
            }),
            _ => return None,
        })
    }

    fn header(&self, id: &str) -> Option<Value> {
        let slot = match id.parse::<Root>() {
            Ok(root) => u64::from_be_bytes(root.0[..8].try_into().ok()?),
            Err(_) if id == "head" => self.head,
            Err(_) => id.parse::<u64>().ok().filter(|slot| slot % 8 != 5)?,
        };
        let mut parent = [self.branch; 32];
        parent[..8].copy_from_slice(&(slot - if slot % 8 == 6 { 2 } else { 1 }).to_be_bytes());
        let proposer = if slot % 8 == 2 { "10" } else { "50" };
        Some(
            json!({ "header": { "message": { "slot": Slot(slot), "proposer_index": proposer, "parent_root": Root(parent) } } }),
        )
    }
}

struct Scene {
    beacon_node: Arc<Mutex<BeaconNode>>,
    chain: ChainClient,
    place: TempDir,
    now: Epoch,
}

impl Scene {
    async fn new() -> Scene {
        Scene::with(OptionalRequests::All).await
    }

    async fn with(setting: OptionalRequests) -> Scene {
        let beacon_node = Arc::new(Mutex::new(BeaconNode::default()));
        let chain = changed(chain_of(Fork::Fulu, routes(&beacon_node)).await, |config| {
            config.optional_requests = setting
        });
        let validator = |(index, key): (u64, cluster::GroupKey)| Validator {
            index: ValidatorIndex(index),
            pubkey: key.0,
            status: ValidatorStatus::ActiveOngoing,
            balance: 32_000_000_000,
            activation_epoch: Some(Epoch(0)),
            details: Details::default(),
        };
        chain.config.status.set_chain_validators((10..).zip(KEYS).map(validator).collect::<Vec<_>>().into());
        chain.config.status.set_removed_on_chain(Arc::default());
        let now = chain.config.spec.epoch_of(chain.current_slot());
        beacon_node.lock().head = now.0 * 8 + 1;
        Scene { beacon_node, chain, place: tempfile::tempdir().expect("a directory"), now }
    }

    fn collector(&self) -> Collector {
        let file = HistoryFile::new(self.place.path().join("history"), &self.chain.config.spec, Vec::new());
        Collector {
            pace: Pace::unlimited(self.chain.clone()),
            ..Collector::new(self.chain.clone(), file, 3, Vec::new)
        }
    }

    /// A collector that has started with a history which began so many epochs ago.
    async fn started(&self, epochs_ago: u64) -> Collector {
        let mut collector = self.collector();
        collector.file.prepare().expect("prepared");
        collector.file.begin(Epoch(self.now.0 - epochs_ago)).expect("begun");
        collector.show().await.expect("read");
        collector
    }

    /// Collects all due epochs without the delays between attempts, and returns the number of attempts.
    async fn catch_up(&self, collector: &mut Collector) -> usize {
        let (slot, validators, mut tries) =
            (Slot(self.now.0 * 8 + 1), collector.validators().expect("known"), 0);
        while let Some(epoch) = collector.wanted(slot) {
            collector.try_epoch(epoch, &validators).await.expect("stored");
            collector.unfinished.values_mut().for_each(|unfinished| unfinished.not_before = slot);
            collector.show().await.expect("read");
            tries += 1;
        }
        tries
    }

    fn summary(&self) -> Arc<Summary> {
        self.chain.config.status.earnings.summary().expect("a summary")
    }
}

fn attestation(key: &str, value: &str, [head, target, source]: [&str; 3]) -> Value {
    json!({ key: value, "head": head, "target": target, "source": source, "inclusion_delay": "" })
}

fn routes(beacon_node: &Arc<Mutex<BeaconNode>>) -> Router {
    let beacon_node = Arc::clone(beacon_node);
    Router::new().fallback(move |request: Request| {
        let response = beacon_node.lock().respond(request.uri().path());
        async move { response.map(|data| Json(json!({ "data": data }))).ok_or(StatusCode::NOT_FOUND) }
    })
}

/// The earnings of one epoch on the first branch: two attestations, seven blocks for two sync committee positions, and one proposal.
const EARNED: i64 = 54 - 40 + 7 * 10 + 1_000;

#[tokio::test]
async fn a_bounded_gap_is_filled_and_a_restart_counts_nothing_twice() {
    let scene = Scene::new().await;
    assert_eq!(scene.catch_up(&mut scene.started(20).await).await, 16);
    assert_eq!(scene.catch_up(&mut scene.started(20).await).await, 0);
    let summary = scene.summary();
    let totals = summary.all.totals;
    assert_eq!((totals.earned_gwei, totals.possible_gwei), (16 * EARNED, 16 * (EARNED + 94 + 1_000)));
    assert_eq!((totals.blocks, totals.missed_blocks, summary.all.known_epochs), (16, 16, 16));
    assert!(summary.epochs[..4].iter().all(|epoch| epoch.is_gap) && !summary.epochs[4].is_gap);
}

#[tokio::test]
async fn an_epoch_that_a_reorganisation_has_changed_is_counted_anew() {
    let scene = Scene::new().await;
    let mut collector = scene.started(1).await;
    for (branch, tries, earned) in [(0, 1, EARNED), (0, 0, EARNED), (1, 1, EARNED + 1_000)] {
        scene.beacon_node.lock().branch = branch;
        collector.review(scene.now).await.expect("reviewed");
        collector.show().await.expect("read");
        assert_eq!(scene.catch_up(&mut collector).await, tries);
        assert_eq!((scene.summary().all.totals.earned_gwei, scene.summary().proposals.len()), (earned, 2));
    }
}

#[tokio::test]
async fn a_missing_route_leaves_a_gap_with_a_note_and_only_it_is_retried() {
    let scene = Scene::new().await;
    scene.beacon_node.lock().lacks_attestation_rewards = true;
    assert_eq!(scene.catch_up(&mut scene.started(1).await).await, TRIES);
    let summary = scene.summary();
    assert_eq!((summary.all.totals.earned_gwei, summary.all.known_epochs), (1_070, 0));
    assert!(summary.note.as_ref().is_some_and(|note| note.contains("attestation_rewards")), "{summary:?}");
    let requested =
        |route: &str| scene.beacon_node.lock().requested.iter().filter(|path| path.contains(route)).count();
    assert_eq!(
        (requested("rewards/attestations"), requested("rewards/sync_committee"), requested("rewards/blocks")),
        (TRIES, 7, 2)
    );
}

#[tokio::test]
async fn unknown_proposers_leave_a_gap_that_a_restart_can_fill_and_cannot_widen() {
    let scene = Scene::new().await;
    for (lacks_proposers, lacks_attestation_rewards, tries, known) in
        [(true, false, TRIES, 0), (true, true, TRIES, 0), (false, false, 1, 1)]
    {
        scene.beacon_node.lock().lacks_proposers = lacks_proposers;
        scene.beacon_node.lock().lacks_attestation_rewards = lacks_attestation_rewards;
        assert_eq!(scene.catch_up(&mut scene.started(1).await).await, tries);
        let summary = scene.summary();
        assert_eq!((summary.all.totals.earned_gwei, summary.all.known_epochs), (EARNED, known));
    }
    assert_eq!(scene.summary().all.totals.missed_blocks, 1);
}

#[tokio::test]
async fn a_damaged_file_is_set_aside_and_one_that_cannot_be_written_only_leaves_a_note() {
    for is_writable in [true, false] {
        let scene = Scene::new().await;
        let path = scene.place.path().join("history");
        if is_writable { std::fs::write(&path, [9; 5_000]) } else { std::fs::create_dir(&path) }
            .expect("made");
        let running = tokio::spawn(scene.collector().run());
        while scene.chain.config.status.earnings.summary().is_none() && !running.is_finished() {
            tokio::time::sleep(Duration::from_millis(2)).await;
        }
        let note = scene.summary().note.clone().expect("a note");
        assert_eq!(
            (note.contains("is unusable"), path.with_extension("damaged").exists()),
            (!is_writable, is_writable)
        );
        assert!(!running.is_finished());
        running.abort();
    }
}

#[tokio::test]
async fn a_spare_is_never_queried_and_a_failure_does_not_count_against_a_beacon_node() {
    let failing = Router::new()
        .route("/eth/v1/beacon/genesis", axum::routing::get(Json(json!({ "data": genesis() }))))
        .fallback(async || StatusCode::INTERNAL_SERVER_ERROR);
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let url: url::Url =
        format!("http://{}", listener.local_addr().expect("an address")).parse().expect("a URL");
    tokio::spawn(axum::serve(listener, failing).into_future());
    let config = ClientConfig { endpoints: vec![url.clone(), url], spares: 1, ..ClientConfig::default() };
    let client = Client::new(config, &mut Registry::default()).expect("a client");
    for _ in 0..5 {
        let sources = client.reward_sources();
        assert_eq!(sources.iter().map(RewardSource::position).collect::<Vec<_>>(), [0]);
        assert!(sources[0].block_reward(Root::ZERO).await.is_err());
    }
    assert!(client.version().await.is_err());
    assert!(client.reward_sources().is_empty(), "the failure of another request does count");
}

#[tokio::test]
async fn finalized_epochs_stay_gaps_by_default_and_nothing_is_requested_if_the_operator_says_so() {
    let scene = Scene::with(OptionalRequests::Recent).await;
    let (mut collector, mut ages) = (scene.started(20).await, Vec::new());
    while let Some(epoch) = collector.wanted(Slot(scene.now.0 * 8 + 1)) {
        collector.progress.stored.insert(epoch);
        ages.push(scene.now.0 - epoch.0);
    }
    assert_eq!(ages, [1, 2]);

    let scene = Scene::with(OptionalRequests::Off).await;
    assert_eq!(scene.catch_up(&mut scene.started(20).await).await, 0);
    assert!(scene.summary().note.as_ref().is_some_and(|note| note.contains("--optional-requests is off")));
}

#[tokio::test]
async fn sync_rewards_are_requested_for_one_block_and_follow_from_the_bits_of_the_others() {
    let scene = Scene::new().await;
    scene.beacon_node.lock().has_blocks = true;
    assert_eq!(scene.catch_up(&mut scene.started(1).await).await, 1);
    assert_eq!(scene.summary().all.totals.earned_gwei, EARNED - 2 * 10);
    assert_eq!(
        scene.beacon_node.lock().requested.iter().filter(|path| path.contains("rewards/sync")).count(),
        1
    );
}

#[tokio::test]
async fn an_epoch_that_has_become_too_old_is_reported_once() {
    let scene = Scene::with(OptionalRequests::Recent).await;
    let mut collector = scene.started(5).await;
    collector.progress.stored.insert(Epoch(scene.now.0 - 4));

    let mut ages =
        |now: u64| Vec::from_iter(collector.take_new_gaps(Epoch(now)).iter().map(|gap| scene.now.0 - gap.0));
    assert_eq!([ages(scene.now.0), ages(scene.now.0), ages(scene.now.0 + 1)], [vec![5, 3], vec![], vec![2]]);
}

#[tokio::test]
async fn the_summary_has_a_fee_as_soon_as_the_history_does() {
    let scene = Scene::new().await;
    let mut collector = scene.started(1).await;
    scene.catch_up(&mut collector).await;

    let slot = (scene.now.0 - 1) * 8 + 2;
    let fee = earnings::Fee {
        slot,
        outcome: earnings::FeeOutcome::Paid,
        paid_gwei: Some(70),
        ..Default::default()
    };
    collector.fee_check(None).report(Root([1; 32]), fee).await;
    assert_eq!(scene.summary().all.totals.verified_fees_gwei, 70);
}
