//! Tests with several beacon nodes, some of which hang, flood, flap or send endless responses.

use std::convert::Infallible;

use axum::Json;
use axum::body::Body;
use axum::response::Response;
use duty::beacon_nodes::{
    BeaconReport, ClientCode, Condition, EndpointDetail, EndpointReport, Layer, Overview, Ranking, Role,
};
use futures::{StreamExt, stream};

use super::*;

const SYNCING: &str = "/eth/v1/node/syncing";
const EVENTS: &str = "/eth/v1/events";
const DATA: &str = "/eth/v1/validator/attestation_data";
const FEES: &str = "/eth/v1/validator/prepare_beacon_proposer";

struct Endpoint {
    url: url::Url,
    requested: Arc<Mutex<Vec<String>>>,
}

impl Endpoint {
    /// Starts a beacon node that responds with `reply`, and hangs where that returns `None`.
    async fn start(reply: impl Fn(&str) -> Option<Response> + Send + Sync + 'static) -> Endpoint {
        let (requests, reply) = (Arc::new(Mutex::new(Vec::new())), Arc::new(reply));
        let noted = Arc::clone(&requests);
        let respond = move |request: Request| {
            noted.lock().push(request.uri().path().to_owned());
            let response = match request.uri().path() {
                "/eth/v1/beacon/genesis" => data(json!(genesis())),
                path => reply(path),
            };
            async move {
                let Some(response) = response else { return std::future::pending().await };
                response
            }
        };
        Endpoint { url: serve(Router::new().fallback(respond)).await, requested: requests }
    }

    fn count(&self, path: &str) -> usize {
        self.requested.lock().iter().filter(|requested| *requested == path).count()
    }
}

fn data(data: Value) -> Option<Response> {
    Some(Json(json!({ "data": data })).into_response())
}

fn head_event(slot: u64) -> String {
    format!("event: head\ndata: {}\n\n", json!({ "slot": slot.to_string(), "block": HEAD }))
}

/// A stream that stays open after these heads.
fn announcing(slots: std::ops::RangeInclusive<u64>) -> Option<Response> {
    let events = stream::iter(slots).map(|slot| Ok::<_, Infallible>(head_event(slot)));
    Some(Body::from_stream(events.chain(stream::pending())).into_response())
}

/// The responses of a healthy Prysm whose head is in slot 5.
fn sound(path: &str) -> Option<Response> {
    match path {
        SYNCING => data(json!({ "head_slot": "5", "sync_distance": "0", "is_syncing": false })),
        EVENTS => announcing(5..=5),
        DATA => {
            data(json!(AttestationData { slot: DUTY.slot, beacon_block_root: HEAD, ..Default::default() }))
        }
        FEES => Some(StatusCode::OK.into_response()),
        "/eth/v1/node/peer_count" => data(json!({ "connected": "7" })),
        "/eth/v1/node/version" => data(json!({ "version": "Prysm/v7" })),
        "/eth/v2/node/version" => data(json!({
            "beacon_node": { "code": "XX", "name": "Prysm" },
            "execution_client": { "code": "ZZ", "name": "new" },
        })),
        _ => Some(StatusCode::NOT_FOUND.into_response()),
    }
}

/// No request times out, so that a test which waits for a hung beacon node fails.
fn chain_over<const N: usize>(endpoints: [&Endpoint; N], spares: usize) -> ChainClient {
    let (endpoints, never) =
        (endpoints.map(|endpoint| endpoint.url.clone()).to_vec(), Duration::from_secs(3_600));
    let backoff = Duration::from_millis(1);
    let config = ClientConfig {
        endpoints,
        spares,
        timeout: never,
        submit_timeout: never,
        backoff,
        ..ClientConfig::default()
    };
    chain_with(Fork::Fulu, config)
}

/// The inputs that the engine gets while this lives.
struct Watched {
    inputs: Arc<Mutex<Vec<Input>>>,
    _tasks: JoinSet<()>,
}

impl Watched {
    fn start(chain: &ChainClient) -> Watched {
        let ((sender, mut receiver), mut tasks) = (mpsc::channel(8), JoinSet::new());
        let inputs = Arc::new(Mutex::new(Vec::new()));
        let noted = Arc::clone(&inputs);
        tasks.spawn(chain.clone().watch(sender));
        tasks.spawn(async move {
            while let Some(input) = receiver.recv().await {
                noted.lock().push(input);
            }
        });
        Watched { inputs, _tasks: tasks }
    }

    fn count(&self, is_meant: impl Fn(&Input) -> bool) -> usize {
        self.inputs.lock().iter().filter(|input| is_meant(input)).count()
    }

    async fn gets(&self, is_meant: impl Fn(&Input) -> bool) {
        until(async || self.count(&is_meant) > 0).await;
    }
}

fn is_head(position: usize, slot: u64) -> impl Fn(&Input) -> bool {
    move |input| matches!(input, Input::Head { source, head } if (*source, head.slot) == (id(position), Slot(slot)))
}

fn is_status(position: usize, responses: bool) -> impl Fn(&Input) -> bool {
    move |input| matches!(input, Input::SyncStatus { source, status } if (*source, status.is_some()) == (id(position), responses))
}

fn is_clients(position: usize, expected: Clients) -> impl Fn(&Input) -> bool {
    move |input| matches!(input, Input::Clients { source, clients } if (*source, *clients) == (id(position), expected))
}

fn readiness(chain: &ChainClient) -> Readiness {
    chain.config.status.read(|state| state.readiness(duty::Time(0), &chain.config.spec))
}

#[tokio::test]
async fn a_hung_a_flooding_and_an_endless_beacon_node_keep_nothing_of_a_sound_one_from_the_engine() {
    let hung = Endpoint::start(|_| None).await;
    let flooding =
        Endpoint::start(|path| if path == EVENTS { announcing(1..=5_000) } else { sound(path) }).await;
    let endless = Endpoint::start(|_| {
        Some(
            Body::from_stream(stream::repeat_with(|| Ok::<_, Infallible>(vec![b' '; 4_096]))).into_response(),
        )
    });
    let (endless, good) = (endless.await, Endpoint::start(sound).await);
    let chain = chain_over([&hung, &flooding, &endless, &good], 0);
    let watched = Watched::start(&chain);
    watched.gets(is_head(3, 5)).await;
    watched.gets(is_status(3, true)).await;
    watched.gets(is_status(2, false)).await;
    watched.gets(is_head(1, 5_000)).await;
    let heads = watched.count(|input| matches!(input, Input::Head { .. }));
    assert!(heads < 1_000, "{heads} of 5,000 heads reached the engine");
    assert_eq!(chain.head(), None, "the engine has followed none");
    assert_eq!(readiness(&chain), Readiness::Ready);
}

#[tokio::test]
async fn a_stream_that_flaps_reconnects_by_itself_and_its_names_are_requested_again() {
    let streams = AtomicUsize::new(0);
    let flapping = Endpoint::start(move |path| match path {
        EVENTS => match streams.fetch_add(1, Ordering::SeqCst) as u64 {
            number if number % 2 == 1 => Some(StatusCode::SERVICE_UNAVAILABLE.into_response()),
            number => Some(head_event(number).into_response()),
        },
        _ => sound(path),
    });
    let (flapping, good) = (flapping.await, Endpoint::start(sound).await);
    // Epochs so long that nothing but a reconnect makes the names due.
    let chain = changed(with_short_slots(chain_over([&flapping, &good], 0)), |config| {
        Arc::make_mut(&mut config.spec).slots_per_epoch = 1 << 20;
    });
    let watched = Watched::start(&chain);
    watched.gets(is_head(0, 4)).await;
    watched.gets(is_head(1, 5)).await;
    until(async || flapping.count("/eth/v2/node/version") > 1 && good.count(SYNCING) > 5).await;
    until(async || good.count("/eth/v2/node/version") > 0).await;
    let requested = [EVENTS, "/eth/v2/node/version", "/eth/v1/node/peer_count"].map(|path| good.count(path));
    assert_eq!(requested, [1, 1, 1], "each of these once, however many slots have passed");
}

#[tokio::test]
async fn the_operators_names_win_and_reach_the_engine_also_for_a_beacon_node_that_hangs() {
    let (hung, good) = (Endpoint::start(|_| None).await, Endpoint::start(sound).await);
    let older = Endpoint::start(|path| sound(if path == "/eth/v2/node/version" { "" } else { path })).await;
    let besu = Clients { consensus: None, execution: ClientCode::named(Layer::Execution, "besu") };
    let chain = chain_over([&hung, &good, &good, &older], 0);
    let watched = Watched::start(&changed(chain, |config| config.named_clients = vec![besu, besu]));
    let prysm = ClientCode::named(Layer::Consensus, "prysm");
    watched.gets(is_clients(0, besu)).await;
    watched.gets(is_clients(1, Clients { consensus: prysm, ..besu })).await;
    watched.gets(is_clients(2, Clients { consensus: prysm, execution: ClientCode::new(*b"ZZ") })).await;
    watched.gets(is_clients(3, Clients { consensus: prysm, execution: None })).await;
}

#[tokio::test]
async fn a_spare_is_listened_to_and_polled_only_while_it_is_needed() {
    let (main, spare) = (Endpoint::start(sound).await, Endpoint::start(sound).await);
    let chain = with_short_slots(chain_over([&main, &spare], 1));
    let watched = Watched::start(&chain);
    until(async || main.count(SYNCING) > 2).await;
    assert_eq!(chain.config.client.specs().await.len(), 1);
    assert_eq!(*spare.requested.lock(), [""; 0]);
    chain.rank(&Ranking {
        preferred: vec![id(1)],
        reserve: vec![id(0)],
        contradicted: Vec::new(),
        needs_spares: true,
    });
    watched.gets(is_head(1, 5)).await;
    watched.gets(is_status(1, true)).await;
    chain.rank(&Ranking {
        preferred: vec![id(0)],
        reserve: vec![id(1)],
        contradicted: Vec::new(),
        needs_spares: false,
    });
    let (of_main, of_spare) = (main.count(SYNCING), watched.count(is_status(1, true)));
    until(async || main.count(SYNCING) > of_main + 10).await;
    assert!(watched.count(is_status(1, true)) <= of_spare + 2, "only polls that had begun have ended");
}

#[tokio::test]
async fn a_named_beacon_node_is_the_only_one_queried_and_is_named_in_the_response() {
    let good = Endpoint::start(sound).await;
    let optimistic = Endpoint::start(|path| match path.contains("/headers/") {
        true => {
            let header =
                json!({ "root": HEAD, "header": { "message": { "slot": "5", "parent_root": Root::ZERO } } });
            Some(Json(json!({ "execution_optimistic": true, "data": header })).into_response())
        }
        false => sound(path),
    });
    // It announces a head that it cannot serve.
    let phantom = Endpoint::start(|path| sound(if path == DATA { "" } else { path })).await;
    let chain = chain_over([&good, &optimistic.await, &phantom], 0);
    let what = Fetch::Attestation(vec![eth::AttesterDuty { pubkey: KEYS[0].0, ..Default::default() }]);
    let fetched = chain.clone().fetch(DUTY, what.clone(), None, Some(id(1))).await;
    assert!(
        matches!(&fetched, Input::Fetched { info, .. } if info.source == id(1) && info.is_optimistic),
        "{fetched:?}"
    );
    let failed = chain.clone().fetch(DUTY, what, None, Some(id(2))).await;
    assert!(matches!(failed, Input::FetchFailed { duty: DUTY, source: Some(BeaconNodeId(2)) }), "{failed:?}");
    for (position, has_data) in [(1, true), (2, false)] {
        let Input::CheckpointsPolled { source, slot, data } =
            chain.clone().poll_checkpoints(id(position), DUTY.slot).await
        else {
            panic!("a survey")
        };
        assert_eq!((source, slot, data.is_some()), (id(position), DUTY.slot, has_data));
    }
    assert_eq!(*good.requested.lock(), [""; 0]);
}

#[tokio::test]
async fn a_block_value_that_is_too_large_to_be_true_is_no_value() {
    let building = Endpoint::start(|_| {
        let mut contents = eth::containers::minimal::fulu::BlockContents::default();
        contents.block.slot = Slot(5);
        let headers = [
            ("content-type", "application/octet-stream".to_owned()),
            ("eth-consensus-version", "fulu".to_owned()),
            ("eth-execution-payload-blinded", "false".to_owned()),
            ("eth-execution-payload-value", u128::MAX.to_string()),
            ("eth-consensus-block-value", "7000000001".to_owned()),
        ];
        Some((headers, eth::Container::to_ssz(&contents)).into_response())
    });
    let what = Fetch::Block {
        key: KEYS[0],
        randao_reveal: eth::SignatureBytes::ZERO.into(),
        from_builders: false,
        has_old_peer: false,
        blind: false,
    };
    let chain = chain_over([&building.await], 0);
    let fetched = chain.fetch(Duty::new(Slot(5), DutyKind::Proposer), what, None, None).await;
    let Input::Fetched { info, .. } = fetched else { panic!("{fetched:?}") };
    assert_eq!((info.payload_gwei, info.consensus_gwei), (None, Some(7)));
}

#[tokio::test]
async fn a_hung_beacon_node_does_not_keep_the_others_from_being_reminded_of_fee_recipients() {
    let (hung, good) = (Endpoint::start(|_| None).await, Endpoint::start(sound).await);
    let chain = with_short_slots(chain_over([&hung, &good], 0));
    chain.add_indices([(ValidatorIndex(1), KEYS[0])]);
    until(async || {
        chain.remind_of_fee_recipients();
        good.count(FEES) >= 3 && hung.count(FEES) > 0
    })
    .await;
    assert_eq!(hung.count(FEES), 1);
}

#[tokio::test]
async fn a_beacon_node_that_is_back_learns_the_fee_recipient_despite_a_backoff_and_before_the_block() {
    let is_up = Arc::new(std::sync::atomic::AtomicBool::new(false));
    let endpoint = Endpoint::start({
        let is_up = Arc::clone(&is_up);
        move |path| match is_up.load(std::sync::atomic::Ordering::SeqCst) {
            true => sound(path),
            false => Some((StatusCode::SERVICE_UNAVAILABLE, [("retry-after", "30")]).into_response()),
        }
    })
    .await;
    let chain = chain_over([&endpoint], 0);
    chain.add_indices([(ValidatorIndex(1), KEYS[0])]);
    let mut backing_off = JoinSet::new();
    backing_off.spawn({
        let chain = chain.clone();
        async move { chain.send_fee_recipients().await }
    });
    until(async || chain.may_lack_fees(0)).await;
    is_up.store(true, std::sync::atomic::Ordering::SeqCst);

    let failed = endpoint.count(FEES);
    chain.remind_before_block(None, Slot(5), &KEYS[0]).await;
    until(async || endpoint.count(FEES) == failed + 1).await;

    chain.remind_of_fee_recipients();
    until(async || !chain.may_lack_fees(0)).await;
    chain.remind_before_block(None, Slot(5), &KEYS[0]).await;
    assert_eq!(endpoint.count(FEES), failed + 2, "a beacon node that has them is not told again");
}

#[tokio::test]
async fn only_the_first_break_of_a_flapping_event_stream_suggests_a_restart() {
    let endpoint = Endpoint::start(sound).await;
    let chain = chain_over([&endpoint], 0);

    let doubts = [10, 10, 11, 13, 20].map(|slot| {
        chain.note_fees_acknowledged(0, true);
        chain.note_disconnected(0, Slot(slot));
        chain.may_lack_fees(0)
    });
    assert_eq!(doubts, [true, false, false, false, true]);
}

#[tokio::test]
async fn a_beacon_node_is_reminded_also_in_slots_without_a_block() {
    let endpoint = Endpoint::start(sound).await;
    let chain = with_short_slots(chain_over([&endpoint], 0));
    chain.add_indices([(ValidatorIndex(1), KEYS[0])]);
    let _watched = Watched::start(&chain);
    until(async || endpoint.count(FEES) >= 3).await;
    assert_eq!(chain.head(), None);
}

#[tokio::test]
async fn a_beacon_node_that_calls_itself_synced_is_not_ready_behind_the_peers() {
    let chain = chain_over([&Endpoint::start(sound).await], 0);
    Watched::start(&chain).gets(is_status(0, true)).await;
    let readiness_with = |condition, of_peers: Option<u64>| {
        let report = EndpointReport {
            role: Role::Main,
            clients: Clients::default(),
            condition,
            checkpoints: None,
            is_trailing: true,
        };
        chain.note_overview(&Arc::new(Overview {
            local: vec![EndpointDetail {
                report,
                head_slot: Some(Slot(5)),
                slots_behind: 10,
                latency_ns: None,
            }],
            reports: vec![Some(BeaconReport { head_slot: of_peers.map(Slot), ..BeaconReport::default() })],
            ..Overview::default()
        }));
        readiness(&chain)
    };
    assert_ne!(readiness_with(Condition::Behind, Some(15)), Readiness::Ready);
    assert_eq!(readiness_with(Condition::Behind, None), Readiness::Ready, "the chain may just lack blocks");
    assert_eq!(readiness_with(Condition::Healthy, Some(6)), Readiness::Ready);
}

#[tokio::test]
async fn attestations_that_only_a_spare_accepts_count_as_published_when_the_time_is_over() {
    let busy = Endpoint::start(|_| Some(StatusCode::SERVICE_UNAVAILABLE.into_response())).await;
    let spare = Endpoint::start(|_| Some(StatusCode::OK.into_response())).await;
    let what = Publication::Attestations(vec![SingleAttestation::default(); 2]);
    let published = chain_over([&busy, &spare], 1).published(
        DUTY,
        KEYS.map(Assignment::from).to_vec(),
        what,
        Instant::now(),
    );
    assert!(matches!(published.await, Input::Published { accepted: true, .. }));
}
