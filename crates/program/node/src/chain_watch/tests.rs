//! Tests of a node whose beacon nodes report their chain correctly or incorrectly.

use std::sync::{Arc, Mutex};
use std::time::{SystemTime, UNIX_EPOCH};

use axum::extract::State;
use axum::http::{StatusCode, Uri};
use axum::{Json, Router};
use beacon::ClientConfig;
use eth::{Fork, Genesis, NewerFork, Preset, Root, Version};
use prometheus_client::registry::Registry;
use serde_json::{Value, json};
use store::DataDirectory;
use tempfile::TempDir;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use url::Url;

use super::*;

const NETWORK: Version = Version([0, 0, 0, 1]);

/// A mock with this finalized epoch loses every request for it.
const NEVER_REPORTED: Epoch = FAR_FUTURE_EPOCH;

/// The correct spec. Slots are short, so that the node polls often, and genesis is long ago, so that there are plenty of past epochs.
fn truth() -> Spec {
    let genesis = Genesis {
        genesis_time: 1_700_000_000,
        genesis_validators_root: Root([7; 32]),
        genesis_fork_version: NETWORK,
    };
    Spec::local(Preset::Minimal, genesis, 20, Fork::Fulu)
}

fn gloas_at(epoch: Epoch) -> Spec {
    let mut spec = truth();
    let gloas = spec.forks.iter_mut().find(|scheduled| scheduled.fork == eth::Fork::Gloas);
    gloas.expect("a known fork").epoch = epoch;
    spec
}

fn ahead() -> Epoch {
    Epoch(1 << 50)
}

/// Each is of another chain than the true one.
fn lies() -> [Spec; 3] {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).expect("after 1970").as_secs();
    [
        Spec { slot_duration_ms: 10, ..gloas_at(ahead()) },
        Spec { newer_fork: Some(NewerFork { epoch: Epoch(1), name: "zeta".to_owned() }), ..truth() },
        Spec { genesis: Genesis { genesis_time: now, ..truth().genesis }, ..truth() },
    ]
}

/// A beacon node. Without a configuration it is down.
#[derive(Clone)]
struct Mock {
    url: Url,
    spec: Arc<Mutex<Option<Spec>>>,
    finalized: Arc<Mutex<Epoch>>,
    requested: watch::Sender<u32>,
}

impl Mock {
    async fn start(spec: Option<Spec>) -> Mock {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let url = format!("http://{}", listener.local_addr().expect("an address")).parse().expect("a URL");
        let (spec, finalized) = (Arc::new(Mutex::new(spec)), Arc::new(Mutex::new(Epoch(500))));
        let mock = Mock { url, spec, finalized, requested: watch::Sender::new(0) };
        let router = Router::new().fallback(respond).with_state(mock.clone());
        tokio::spawn(async move { axum::serve(listener, router).await });
        mock
    }

    fn report(&self, spec: Option<Spec>) {
        *self.spec.lock().expect("nothing panics") = spec;
    }

    /// Waits until the node has received more responses than a restart needs, or has requested a restart.
    async fn until_polled(&self, shutdown: &CancellationToken) {
        let (before, mut requested) = (*self.requested.borrow(), self.requested.subscribe());
        shutdown
            .run_until_cancelled(requested.wait_for(|requested| *requested > before + 3 * CONFIRMATIONS))
            .await;
    }
}

async fn respond(State(mock): State<Mock>, uri: Uri) -> Result<Json<Value>, StatusCode> {
    let spec = mock.spec.lock().expect("nothing panics").clone().ok_or(StatusCode::BAD_GATEWAY)?;
    let data = match uri.path().rsplit('/').next() {
        Some("genesis") => {
            mock.requested.send_modify(|requested| *requested += 1);
            json!(spec.genesis)
        }
        Some("spec") => json!(spec.to_api()),
        Some("version") => json!({ "version": mock.url.as_str() }),
        Some("finality_checkpoints") if *mock.finalized.lock().expect("nothing panics") == NEVER_REPORTED => {
            std::future::pending().await
        }
        Some("finality_checkpoints") => {
            json!({ "finalized": { "epoch": *mock.finalized.lock().expect("nothing panics"), "root": Root::ZERO } })
        }
        _ => return Err(StatusCode::NOT_FOUND),
    };
    Ok(Json(json!({ "data": data })))
}

struct Scene {
    place: TempDir,
    first: Mock,
    second: Mock,
    main: usize,
}

struct Started {
    client: Client,
    chain: KnownChain,
    shutdown: CancellationToken,
    status: Arc<Status>,
}

impl Scene {
    async fn new(first: Option<Spec>, second: Option<Spec>, main: usize) -> Scene {
        let place = tempfile::tempdir().expect("a directory");
        Scene { place, first: Mock::start(first).await, second: Mock::start(second).await, main }
    }

    fn file(&self) -> ChainFile {
        ChainFile::of(&DataDirectory::at(self.place.path()))
    }

    fn keeper(&self) -> Link {
        let file = self.file();
        Link::new(move |request| {
            let Request::StoreChain(json) = request else { panic!("the watch only stores chains") };
            file.write(&chain_file::parse(json.as_bytes(), NETWORK).expect("a chain"))
                .expect("the disk works");
            Box::pin(async { Ok(crate::keeper::request::Response::Done) })
        })
    }

    fn stored(&self) -> Option<KnownChain> {
        self.file().known(NETWORK).expect("it is intact")
    }

    async fn try_start(&self) -> Result<Started, NoChain> {
        let (known, endpoints) = (self.stored(), vec![self.first.url.clone(), self.second.url.clone()]);
        let with_long_timeouts = Duration::from_secs(30);
        let config = ClientConfig {
            endpoints,
            chain: known.clone(),
            timeout: with_long_timeouts,
            hedge_delay: with_long_timeouts,
            ..ClientConfig::default()
        };
        let client = Client::new(config, &mut Registry::default()).expect("usable endpoints");
        let nodes =
            BeaconNodes { client: client.clone(), main: self.main, file: self.file(), keeper: self.keeper() };
        let chain = nodes.find_chain(known.as_ref()).await?;
        self.file().write_at_start(&chain).expect("the disk works");
        let shutdown = CancellationToken::new();
        let status = Arc::new(Status::new(0, duty::Time(0)));
        let watching = nodes.watch(
            chain.clone(),
            RestartRequest::new(shutdown.clone(), shutdown.clone()),
            Arc::clone(&status),
            |_| async {},
        );
        tokio::spawn(shutdown.clone().run_until_cancelled_owned(watching));
        Ok(Started { client, chain, shutdown, status })
    }

    async fn start(&self) -> Started {
        self.try_start().await.unwrap_or_else(|_| panic!("the node starts"))
    }
}

impl Drop for Started {
    fn drop(&mut self) {
        self.shutdown.cancel();
    }
}

#[tokio::test]
async fn a_second_beacon_node_that_changes_is_named_and_not_used_and_restarts_nothing() {
    for (lie, main) in lies().into_iter().flat_map(|lie| [(lie.clone(), 1), (lie, 2)]) {
        let scene = Scene::new(Some(truth()), Some(truth()), main).await;
        let node = scene.start().await;
        scene.second.until_polled(&node.shutdown).await;
        scene.second.report(Some(lie));
        scene.first.until_polled(&node.shutdown).await;
        scene.first.report(None);
        scene.second.until_polled(&node.shutdown).await;
        let refused = node.client.version().await.expect_err("the only one that answers differs").to_string();
        let name = scene.second.url.as_str().trim_end_matches('/');
        assert!(refused.contains(&format!("{name} is not being used because its ")), "{refused}");
        assert!(!node.shutdown.is_cancelled(), "no restart");

        scene.second.report(Some(truth()));
        assert_eq!(node.client.version().await.expect("it agrees again"), scene.second.url.as_str());
    }
}

#[tokio::test]
async fn the_first_start_takes_the_constants_from_a_main_beacon_node_only() {
    for lie in lies() {
        let scene = Scene::new(None, Some(lie), 1).await;
        let Err(NoChain::NotYet(why)) = scene.try_start().await else { panic!("it waits") };
        assert!(why.contains("Fallback beacon nodes cannot be used"), "{why}");
        assert_eq!(scene.stored(), None);
        scene.first.report(Some(truth()));
        let node = scene.start().await;
        assert_eq!(scene.stored(), Some(KnownChain::new(truth(), Epoch(500))));
        scene.first.report(None);
        node.client.version().await.expect_err("the fallback is not used");
    }
}

#[tokio::test]
async fn later_starts_keep_the_stored_constants() {
    for lie in lies() {
        let scene = Scene::new(Some(truth()), Some(lie.clone()), 1).await;
        drop(scene.start().await);
        scene.first.report(None);
        assert!(matches!(scene.try_start().await, Err(NoChain::NotYet(_))), "the main one may come back");
        scene.first.report(Some(lie));
        let Err(NoChain::Refused(error)) = scene.try_start().await else { panic!("all differ") };
        assert!(error.to_string().contains("but the chain has") && error.to_string().contains("chain.json"));

        scene.second.report(Some(gloas_at(ahead())));
        let node = scene.start().await;
        assert_eq!(node.chain.spec, truth(), "a fallback that agrees so far is enough, and teaches nothing");
        assert_eq!(node.client.version().await.expect("an answer"), scene.second.url.as_str());
    }
}

#[tokio::test]
async fn a_fork_ahead_restarts_the_node_only_if_a_main_beacon_node_schedules_it() {
    let scene = Scene::new(Some(truth()), Some(gloas_at(ahead())), 1).await;
    let mut node = scene.start().await;
    scene.first.until_polled(&node.shutdown).await;
    assert!(!node.shutdown.is_cancelled());
    // It is scheduled, postponed, and dropped.
    for reported in [gloas_at(ahead()), gloas_at(Epoch(ahead().0 + 1)), truth()] {
        scene.first.report(Some(reported.clone()));
        scene.first.until_polled(&node.shutdown).await;
        assert!(node.shutdown.is_cancelled());
        node = scene.start().await;
        assert_eq!(node.chain.spec, reported);
    }
}

#[tokio::test]
async fn a_fork_that_was_missed_is_learned_and_stays_once_it_is_final() {
    let scene = Scene::new(Some(truth()), None, 1).await;
    drop(scene.start().await);
    scene.first.report(Some(gloas_at(Epoch(600))));
    let node = scene.start().await;
    assert_eq!(node.chain.spec, gloas_at(Epoch(600)));

    *scene.first.finalized.lock().expect("nothing panics") = Epoch(600);
    let settled = async {
        while scene.stored().is_some_and(|stored| stored.settled < Epoch(600)) {
            scene.first.until_polled(&node.shutdown).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(60), settled).await.expect("finality is stored");
    scene.first.report(Some(truth()));
    scene.first.until_polled(&node.shutdown).await;
    assert!(!node.shutdown.is_cancelled());
    node.client.version().await.expect_err("it has forgotten the fork");
}

#[tokio::test]
async fn nothing_is_settled_while_main_beacon_nodes_disagree_about_the_past() {
    let scene = Scene::new(Some(gloas_at(Epoch(400))), Some(truth()), 2).await;
    assert_eq!(scene.start().await.chain.settled, Epoch(0));
    scene.first.report(Some(truth()));
    let node = scene.start().await;
    assert_eq!((&node.chain.spec, node.chain.settled), (&truth(), Epoch(500)));
}

#[tokio::test]
async fn a_fork_that_one_main_beacon_node_invents_while_the_other_is_away_is_taken_back() {
    let scene = Scene::new(Some(truth()), Some(truth()), 2).await;
    drop(scene.start().await);
    scene.first.report(None);
    scene.second.report(Some(gloas_at(Epoch(600))));
    *scene.second.finalized.lock().expect("nothing panics") = Epoch(700);
    assert_eq!(scene.start().await.chain.settled, Epoch(500));
    scene.first.report(Some(truth()));
    scene.second.report(None);
    assert_eq!(scene.start().await.chain.spec, truth());
}

#[tokio::test]
async fn a_node_returns_to_the_fork_of_its_first_beacon_node_when_that_is_back() {
    let scene = Scene::new(Some(truth()), Some(truth()), 2).await;
    drop(scene.start().await);
    scene.first.report(None);
    let node = scene.start().await;
    scene.first.report(Some(gloas_at(Epoch(600))));
    scene.first.until_polled(&node.shutdown).await;
    assert!(node.shutdown.is_cancelled());
    assert_eq!(scene.start().await.chain.spec, gloas_at(Epoch(600)));
}

#[tokio::test]
async fn a_hung_main_beacon_node_does_not_hold_up_the_start() {
    let scene = Scene::new(None, Some(truth()), 2).await;
    let hung = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let url = format!("http://{}", hung.local_addr().expect("an address")).parse().expect("a URL");
    let (endpoints, never) = (vec![url, scene.second.url.clone()], Duration::from_secs(3_600));
    let config = ClientConfig { endpoints, timeout: never, ..ClientConfig::default() };
    let client = Client::new(config, &mut Registry::default()).expect("usable endpoints");
    let nodes = BeaconNodes { client, main: 2, file: scene.file(), keeper: scene.keeper() };
    let unsettled = KnownChain::new(truth(), Epoch(0));
    let found = tokio::time::timeout(Duration::from_secs(60), nodes.find_chain(Some(&unsettled))).await;
    assert_eq!(
        found.expect("it starts").ok().as_ref(),
        Some(&unsettled),
        "nothing is settled while a main one may disagree"
    );
}

#[tokio::test]
async fn a_new_schedule_survives_the_restart_although_its_beacon_node_is_not_reachable_then() {
    let scene = Scene::new(Some(truth()), Some(truth()), 1).await;
    let node = scene.start().await;
    scene.first.report(Some(gloas_at(ahead())));
    scene.first.until_polled(&node.shutdown).await;
    scene.first.report(None);
    assert_eq!(scene.start().await.chain.spec, gloas_at(ahead()));
}

#[tokio::test]
async fn the_first_start_waits_for_the_first_main_beacon_node() {
    let [.., previous_network] = lies();
    let scene = Scene::new(Some(truth()), Some(previous_network), 2).await;
    let late = async |state: State<Mock>, uri: Uri| {
        tokio::time::sleep(Duration::from_millis(200)).await;
        respond(state, uri).await
    };
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let url = format!("http://{}", listener.local_addr().expect("an address")).parse().expect("a URL");
    tokio::spawn(
        axum::serve(listener, Router::new().fallback(late).with_state(scene.first.clone())).into_future(),
    );
    let (endpoints, timeout) = (vec![url, scene.second.url.clone()], Duration::from_secs(30));
    let config = ClientConfig { endpoints, timeout, hedge_delay: Duration::ZERO, ..ClientConfig::default() };
    let client = Client::new(config, &mut Registry::default()).expect("usable endpoints");
    let found =
        BeaconNodes { client, main: 2, file: scene.file(), keeper: scene.keeper() }.find_chain(None).await;
    assert_eq!(found.ok().map(|chain| chain.spec), Some(truth()));
}

#[tokio::test]
async fn a_main_beacon_node_that_was_away_keeps_its_say_on_the_past_at_the_restart() {
    let scene = Scene::new(Some(truth()), Some(truth()), 2).await;
    let node = scene.start().await;
    scene.first.report(None);
    scene.second.report(Some(gloas_at(Epoch(600))));
    scene.second.until_polled(&node.shutdown).await;
    assert!(node.shutdown.is_cancelled());
    scene.first.report(Some(truth()));
    assert_eq!(scene.start().await.chain.spec, truth());
}

#[tokio::test]
async fn a_withdrawn_fork_is_dropped_beside_an_outdated_beacon_node_which_is_named_until_its_update() {
    for is_running in [true, false] {
        let scene = Scene::new(Some(gloas_at(ahead())), Some(gloas_at(ahead())), 2).await;
        let started = scene.start().await;
        let running = is_running.then_some(started);
        scene.first.report(Some(truth()));
        if let Some(node) = running {
            scene.first.until_polled(&node.shutdown).await;
            assert!(node.shutdown.is_cancelled());
        }
        let node = scene.start().await;
        assert_eq!(node.chain.spec, truth());
        scene.second.until_polled(&node.shutdown).await;
        let [first, second] =
            [&scene.first, &scene.second].map(|mock| mock.url.as_str().trim_end_matches('/'));
        let sides = format!(
            "Beacon node {second} reports GLOAS_FORK_EPOCH = {}, but this node uses none, matching {first}.",
            ahead()
        );
        assert_eq!(node.status.read(|state| state.fork_dissent.as_ref().map(fork_dissent_text)), Some(sides));

        scene.first.report(None);
        drop(node);
        let node = scene.start().await;
        assert_eq!(node.chain.spec, truth(), "the outdated one alone does not bring the fork back");
        scene.second.report(Some(truth()));
        scene.second.until_polled(&node.shutdown).await;
        assert!(
            node.status.read(|state| state.fork_dissent.as_ref().map(fork_dissent_text)).is_none()
                && !node.shutdown.is_cancelled()
        );
    }
}

#[tokio::test]
async fn a_lost_request_for_the_finalized_epoch_does_not_hold_up_a_start() {
    // The client would wait for a whole slot, which here outlasts the test.
    let slow = Spec { slot_duration_ms: 600_000, ..truth() };
    let scene = Scene::new(Some(slow), None, 1).await;
    *scene.first.finalized.lock().expect("nothing panics") = NEVER_REPORTED;
    let started = tokio::time::timeout(Duration::from_secs(25), scene.start())
        .await
        .expect("it starts before the request ends");
    assert_eq!(started.chain.settled, Epoch(0));
}
