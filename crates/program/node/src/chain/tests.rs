//! The chain client against beacon nodes that fail.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use axum::Router;
use axum::extract::Request;
use axum::http::StatusCode;
use axum::response::IntoResponse;
use axum::routing::get;
use beacon::client::ClientConfig;
use duty::Head;
use duty::{Assignment, BlockStatus, Duty, DutyKind, Fetch, Publication};
use eth::ValidatorIndex;
use eth::{
    AttestationData, Epoch, Fork, Genesis, Preset, PublicKeyBytes, Root, SingleAttestation, Slot, Version,
};
use prometheus_client::registry::Registry;
use serde_json::{Value, json};
use tokio::sync::watch;
use tokio::time::Instant;

mod blinded;
mod exits;
mod fetches;
mod first_responses;
mod gloas;
mod gloas_blocks;
mod liveness;
mod registrations;
mod search;
mod several;
mod upkeep;

use diagnosis::{Identity, Readiness};
use store::clock::Clock;

use super::*;

pub(crate) const KEYS: [GroupKey; 2] = [GroupKey(PublicKeyBytes([1; 48])), GroupKey(PublicKeyBytes([2; 48]))];
const DUTY: Duty = Duty { slot: Slot(5), kind: DutyKind::Attester };

pub(crate) fn genesis() -> Genesis {
    Genesis {
        genesis_time: 0,
        genesis_validators_root: Root([7; 32]),
        genesis_fork_version: Version([0, 0, 0, 1]),
    }
}

pub(crate) fn local_spec(fork: Fork) -> Spec {
    Spec::local(Preset::Minimal, genesis(), 6_000, fork)
}

/// Creates a client whose beacon node returns these attestation pool responses in order, and then repeats the last one.
async fn chain(pool: Vec<(u16, Value)>) -> ChainClient {
    let requested = AtomicUsize::new(0);
    chain_responding(move |path| match path {
        "/eth/v2/beacon/pool/attestations" => {
            let turn = requested.fetch_add(1, Ordering::SeqCst).min(pool.len() - 1);
            pool[turn].clone()
        }
        _ => starting(),
    })
    .await
}

fn starting() -> (u16, Value) {
    (503, json!({ "code": 503, "message": "starting" }))
}

/// Creates a client whose beacon node uses `response` for every path except genesis.
async fn chain_responding(response: impl Fn(&str) -> (u16, Value) + Send + Sync + 'static) -> ChainClient {
    let response = Arc::new(response);
    let response = move |request: Request| {
        let (status, body) = match request.uri().path() {
            "/eth/v1/beacon/genesis" => (200, json!({ "data": genesis() })),
            path => response(path),
        };
        async move { (StatusCode::from_u16(status).expect("a status"), axum::Json(body)).into_response() }
    };
    chain_at(Router::new().fallback(response)).await
}

async fn chain_at(beacon_node: Router) -> ChainClient {
    chain_of(Fork::Fulu, beacon_node).await
}

impl ChainClient {
    pub(crate) fn spec(&self) -> Arc<Spec> {
        Arc::clone(&self.config.spec)
    }

    pub(crate) fn status(&self) -> Arc<Status> {
        Arc::clone(&self.config.status)
    }

    pub(crate) fn beacon_client(&self) -> Client {
        self.config.client.clone()
    }

    /// A chain client of the same beacon nodes that knows nothing yet, and reports to this status.
    pub(crate) fn anew(&self, status: Arc<Status>) -> ChainClient {
        changed(chain_through(self.beacon_client(), self.spec()), |config| config.status = status)
    }
}

pub(crate) async fn chain_of(fork: Fork, beacon_node: Router) -> ChainClient {
    let endpoints = vec![serve(beacon_node).await];
    chain_with(fork, ClientConfig { endpoints, ..ClientConfig::default() })
}

impl ChainClient {
    /// Requests the epoch's duties, and returns the last input sent to the engine.
    async fn resolved(self, epoch: Epoch) -> Input {
        let (inputs, mut reported) = mpsc::channel(8);
        self.resolve(epoch, inputs).await;
        std::iter::from_fn(|| reported.try_recv().ok()).last().expect("the request was made")
    }

    /// Starts a publication, and returns the first input sent to the engine.
    async fn published(
        self,
        duty: Duty,
        assignments: Vec<Assignment>,
        what: Publication,
        until: Instant,
    ) -> Input {
        let (inputs, mut reported) = mpsc::channel(8);
        tokio::spawn(self.publish(duty, assignments, what, until, inputs));
        reported.recv().await.expect("every publication is reported")
    }
}

async fn serve(beacon_node: Router) -> url::Url {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let url = format!("http://{}", listener.local_addr().expect("an address"));
    tokio::spawn(axum::serve(listener, beacon_node).into_future());
    url.parse().expect("a URL")
}

fn chain_with(fork: Fork, config: ClientConfig) -> ChainClient {
    let client = Client::new(config, &mut Registry::default());
    chain_through(client.expect("a client"), Arc::new(local_spec(fork)))
}

fn chain_through(client: Client, spec: Arc<Spec>) -> ChainClient {
    ChainClient::new(ChainConfig {
        client,
        named_clients: Vec::new(),
        spec,
        clock: Clock::new(0),
        metrics: metrics(),
        status: Arc::new(Status::new(0, duty::Time(0))),
        fee_recipients: KEYS.into_iter().map(|key| (key, Address::ZERO)).collect(),
        builders: Builders::default(),
        graffiti: BTreeMap::new(),
        registrations: Registrations::trusted(Vec::new()),
        preferences: Default::default(),
        builder_requests: Default::default(),
        optional_requests: OptionalRequests::Recent,
        turn: pace::Turn { me: qbft::PeerIndex(0), nodes: 1 },
        complete_exits: ExitStore::complete(&store::DataDirectory::at("/dev/null".as_ref())),
        recordings: store::DataDirectory::at("/dev/null".as_ref()).path(store::names::RECORD),
        ledger: crate::testing::in_memory(&KEYS).handle(),
    })
}

/// The same chain with other settings, before anything has used it.
pub(crate) fn changed(mut chain: ChainClient, change: impl FnOnce(&mut ChainConfig)) -> ChainClient {
    change(Arc::get_mut(&mut chain.config).expect("it has no clone yet"));
    chain
}

fn with_short_slots(chain: ChainClient) -> ChainClient {
    changed(chain, |config| Arc::make_mut(&mut config.spec).slot_duration_ms = 50)
}

async fn until(condition: impl AsyncFn() -> bool) {
    let wait = async {
        while !condition().await {
            tokio::time::sleep(Duration::from_millis(2)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(60), wait).await.expect("it happens");
}

fn metrics() -> Metrics {
    let identity =
        Identity { network: String::new(), operators: 4, threshold: 3, validators: 2, ..Identity::default() };
    Metrics::register(&mut Registry::default(), &identity, 0)
}

async fn publish(pool: Vec<(u16, Value)>, timeout: Duration) -> (Vec<GroupKey>, bool) {
    let attestations = vec![SingleAttestation::default(); 2];
    let until = Instant::now() + timeout;
    let what = Publication::Attestations(attestations);
    match chain(pool).await.published(DUTY, KEYS.map(Assignment::from).to_vec(), what, until).await {
        Input::Published { duty, assignments, accepted } => {
            assert_eq!(duty, DUTY);
            (assignments.into_iter().map(|assignment| assignment.key).collect(), accepted)
        }
        other => panic!("expected a publication, not {other:?}"),
    }
}

fn refused(index: usize) -> (u16, Value) {
    let failures = json!([{ "index": index, "message": "bad signature" }]);
    (400, json!({ "code": 400, "message": "some are refused", "failures": failures }))
}

#[tokio::test]
async fn a_publication_is_repeated_until_the_beacon_node_takes_it() {
    let published = publish(vec![starting(), (200, json!({}))], Duration::from_secs(60)).await;
    assert_eq!(published, (KEYS.to_vec(), true));
}

#[tokio::test]
async fn publication_ends_when_the_signatures_are_useless() {
    let (_, accepted) = publish(vec![starting()], Duration::ZERO).await;
    assert!(!accepted);
}

#[tokio::test]
async fn a_refused_item_does_not_affect_the_others() {
    assert_eq!(publish(vec![refused(0)], Duration::from_secs(60)).await, (vec![KEYS[1]], true));
    assert_eq!(publish(vec![refused(1)], Duration::from_secs(60)).await, (vec![KEYS[0]], true));
}

#[tokio::test]
async fn an_item_is_offered_again_if_its_rejection_can_end() {
    let (_, mut unknown) = refused(0);
    unknown["failures"][0]["message"] = json!("UnknownHeadBlock");
    for (rejection, expected) in [((400, unknown), vec![KEYS[1], KEYS[0]]), (refused(0), vec![KEYS[1]])] {
        let what = Publication::Attestations(vec![SingleAttestation::default(); 2]);
        let (inputs, mut reported) = mpsc::channel(8);
        let until = Instant::now() + Duration::from_secs(60);
        let chain = chain(vec![rejection, (200, json!({}))]).await;
        chain.publish(DUTY, KEYS.map(Assignment::from).to_vec(), what, until, inputs).await;
        let mut published = Vec::new();
        while let Some(Input::Published { assignments, accepted: true, .. }) = reported.recv().await {
            published.extend(assignments.into_iter().map(|assignment| assignment.key));
        }
        assert_eq!(published, expected);
    }
}

#[tokio::test]
async fn items_that_could_not_be_sent_are_sent_again() {
    let (_, mut unsent) = refused(0);
    unsent["code"] = json!(500);
    let published = publish(vec![(500, unsent), (200, json!({}))], Duration::from_secs(60)).await;
    assert_eq!(published, (KEYS.to_vec(), true));
}

#[tokio::test]
async fn a_refused_kind_of_duties_affects_no_other_kind_and_then_the_readiness() {
    let validator = |(index, key): (usize, &GroupKey)| {
        json!({ "index": index.to_string(), "balance": "1", "status": "active_ongoing",
                "validator": { "pubkey": key.0 } })
    };
    let validators: Vec<Value> = KEYS.iter().enumerate().map(validator).collect();
    let duty = json!({ "pubkey": KEYS[1].0, "validator_index": "1", "committee_index": "0", "committee_length": "1",
                       "committees_at_slot": "1", "validator_committee_index": "0", "slot": "5" });
    let refuses = Arc::new(AtomicBool::new(true));
    let refusing = refuses.clone();
    let chain = chain_responding(move |path| match path {
        "/eth/v1/beacon/states/head/validators" => (200, json!({ "data": validators })),
        path if path.contains("duties/attester") => {
            (200, json!({ "dependent_root": Root([7; 32]), "data": [duty] }))
        }
        path if path.contains("duties/sync") => (200, json!({ "data": [] })),
        path if path.contains("duties/proposer") && !refusing.load(Ordering::SeqCst) => {
            (200, json!({ "dependent_root": Root([7; 32]), "data": [] }))
        }
        _ => (404, json!({ "code": 404, "message": "no such route" })),
    })
    .await;
    // The second slot of an epoch has begun, and lasts for an hour.
    let chain = changed(chain, |config| {
        Arc::make_mut(&mut config.spec).slot_duration_ms = 3_600_000;
        config.clock = Clock::new(store::clock::unix_now() - 3_601);
    });
    let spec = chain.config.spec.clone();
    let now = spec.epoch_of(spec.slot_at_ns(chain.config.clock.now().0));
    let send = || async {
        let Input::Resolved(duties) = chain.clone().resolved(now).await else { panic!("some are told") };
        assert_eq!(duties.attesters.len(), 1);
        let readiness = chain.config.status.read(|state| state.readiness(chain.config.clock.now(), &spec));
        (duties.unknown.into_iter().collect::<Vec<_>>(), readiness == Readiness::DutiesUnknown)
    };
    assert_eq!(send().await, (vec![DutyKind::Proposer], false));
    assert_eq!(send().await, (vec![DutyKind::Proposer], false), "the slot is not over");
    // The same lack has now lasted since the slot before.
    *chain.open_epochs() = Default::default();
    let begun = chain.open_epochs().begin(now, &[DutyKind::Proposer], spec.first_slot(now), None);
    chain.open_epochs().end(&begun, vec![(DutyKind::Proposer, None)], spec.first_slot(now));
    assert_eq!(send().await, (vec![DutyKind::Proposer], true));
    refuses.store(false, Ordering::SeqCst);
    assert_eq!(send().await, (vec![], false));
}

#[tokio::test]
async fn a_head_with_two_events_is_passed_on_once() {
    let root = |byte| Root([byte; 32]);
    let head = |slot: &str| {
        format!(
            r#"{{"slot":"{slot}","block":"{}","previous_duty_dependent_root":"{}","current_duty_dependent_root":"{}"}}"#,
            root(1),
            root(2),
            root(3)
        )
    };
    let head_v2 = |slot: &str| {
        format!(
            r#"{{"version":"gloas","data":{{"slot":"{slot}","block":"{}","current_epoch_dependent_root":"{}","next_epoch_dependent_root":"{}"}}}}"#,
            root(1),
            root(2),
            root(3)
        )
    };
    let events = [("head_v2", head_v2("5")), ("head", head("5")), ("head", head("6"))];
    let stream = events.map(|(topic, data)| format!("event: {topic}\ndata: {data}\n\n")).concat();
    let genesis = json!({ "data": genesis() });
    let routes = Router::new()
        .route("/eth/v1/beacon/genesis", get(|| async { axum::Json(genesis) }))
        .route("/eth/v1/events", get(|| async { stream }));
    let ((inputs, mut heads), chain) = (mpsc::channel(8), chain_at(routes).await);
    let watching = tokio::spawn(async move { chain.watch_heads(0, &inputs).await });
    for slot in [5, 6] {
        let Some(Input::Head { source: BeaconNodeId(0), head }) = heads.recv().await else {
            panic!("a head")
        };
        assert_eq!((head.slot, head.previous_dependent_root), (Slot(slot), root(2)));
    }
    watching.abort();
}

#[tokio::test]
async fn the_engine_learns_that_a_beacon_node_does_not_respond() {
    let silent = chain(vec![(503, json!({}))]).await;
    assert!(matches!(silent.clone().resolved(Epoch(3)).await, Input::ResolveFailed(Epoch(3))));
    let what = Fetch::Attestation(Vec::new());
    assert!(matches!(
        silent.clone().fetch(DUTY, what, None, None).await,
        Input::FetchFailed { duty: DUTY, source: None }
    ));
    let checked = silent.check_block(DUTY, Root([4; 32])).await;
    assert!(matches!(checked, Input::BlockChecked { status: BlockStatus::Unknown, .. }));
}

/// The beacon node attests to a head of this slot, which it has verified or not.
async fn attesting(head: Slot, is_optimistic: bool) -> ChainClient {
    let data = AttestationData { slot: DUTY.slot, beacon_block_root: HEAD, ..AttestationData::default() };
    let header = json!({
        "execution_optimistic": is_optimistic,
        "data": { "root": HEAD, "header": { "message": { "slot": head, "parent_root": Root([6; 32]) } } },
    });
    let header_path = format!("/eth/v1/beacon/headers/{HEAD}");
    chain_responding(move |path| match path {
        "/eth/v1/validator/attestation_data" => (200, json!({ "data": data })),
        _ if path == header_path => (200, header.clone()),
        _ => starting(),
    })
    .await
}

const HEAD: Root = Root([4; 32]);

#[tokio::test]
async fn the_engine_learns_that_a_block_is_not_verified() {
    let what = || Fetch::Attestation(vec![eth::AttesterDuty { pubkey: KEYS[0].0, ..Default::default() }]);
    let optimistic = attesting(DUTY.slot, true).await;
    let fetched = optimistic.clone().fetch(DUTY, what(), None, None).await;
    assert!(matches!(&fetched, Input::Fetched { info, .. } if info.is_optimistic), "{fetched:?}");
    for (head, is_optimistic, expected) in [
        (DUTY.slot, true, BlockStatus::Optimistic),
        (DUTY.slot, false, BlockStatus::Known { is_of_slot: true }),
        (Slot(4), false, BlockStatus::Known { is_of_slot: false }),
        (Slot(6), false, BlockStatus::Unknown),
    ] {
        let chain = attesting(head, is_optimistic).await;
        let Input::BlockChecked { status, .. } = chain.clone().check_block(DUTY, HEAD).await else {
            panic!("a block was checked")
        };
        assert_eq!(status, expected, "{head} {is_optimistic}");
        let fetched = chain.fetch(DUTY, what(), None, None).await;
        assert_eq!(
            matches!(&fetched, Input::Fetched { info, .. } if !info.is_optimistic),
            !is_optimistic,
            "{fetched:?}"
        );
    }
}

/// Blocks are numbered. The own chain is 6, 8, 9, 12 in the slots of these numbers, and slot 8 begins an epoch. 109 and 110
/// branch off after 8; 208 and 209 after 6, and so does 210 alone.
#[tokio::test]
async fn the_engine_learns_where_a_block_stands_in_the_own_chain() {
    let parents =
        [(6, 5), (8, 6), (9, 8), (12, 9), (109, 8), (110, 109), (208, 6), (209, 208), (210, 6), (211, 211)];
    let root = |number: u8| Root([number; 32]);
    let chain = chain_responding(move |path| {
        let name = path.rsplit('/').next().unwrap_or_default();
        let is_named = |number: u8| {
            [root(number).to_string(), number.to_string()].iter().any(|known| known == name)
                || (name, number) == ("head", 12)
        };
        let Some((number, parent)) = parents.into_iter().find(|(number, _)| is_named(*number)) else {
            return (404, json!({}));
        };
        let message = json!({ "slot": (number % 100).to_string(), "parent_root": root(parent) });
        (
            200,
            json!({ "data": { "root": root(number), "canonical": true, "header": { "message": message } } }),
        )
    })
    .await;
    let position =
        async |kind, block| match chain.clone().check_block(Duty { slot: Slot(14), kind }, root(block)).await
        {
            Input::BlockChecked { status: BlockStatus::Known { .. }, position, .. } => position,
            other => panic!("{other:?}"),
        };
    for (head, checkpoint) in
        [(9, None), (8, Some(8)), (6, Some(6)), (110, Some(8)), (209, Some(208)), (210, Some(6)), (211, None)]
    {
        assert_eq!(position(DutyKind::Attester, head).await.checkpoint, checkpoint.map(root), "{head}");
    }
    for (parent, later_blocks) in [(12, 0), (9, 1), (110, 1), (8, 2), (6, 2)] {
        assert_eq!(position(DutyKind::Proposer, parent).await.later_blocks, later_blocks, "{parent}");
    }
}

#[tokio::test]
async fn nothing_is_signed_for_a_slashed_validator() {
    let validator = |index: usize, status: &str| {
        let record = json!({
            "pubkey": KEYS[index], "withdrawal_credentials": Root::ZERO, "effective_balance": "32000000000",
            "slashed": status == "active_slashed", "activation_eligibility_epoch": "0", "activation_epoch": "0",
            "exit_epoch": "9", "withdrawable_epoch": "99",
        });
        json!({ "index": index.to_string(), "balance": "1", "status": status, "validator": record })
    };
    let chain = chain_responding(move |path| match path {
        "/eth/v1/beacon/states/head/validators" => {
            (200, json!({ "data": [validator(0, "active_ongoing"), validator(1, "active_slashed")] }))
        }
        _ => starting(),
    })
    .await;
    let ledger = chain.config.ledger.clone();
    chain.clone().resolved(Epoch(0)).await;
    assert_eq!([0, 1].map(|index| chain.state.progress.is_slashed(ValidatorIndex(index))), [false, true]);
    assert_eq!(crate::testing::vote(&ledger, KEYS[0], 1).await, Ok(()));
    assert_eq!(crate::testing::vote(&ledger, KEYS[1], 1).await, Err("validator_slashed"));
}

#[tokio::test]
async fn one_response_that_a_validator_is_slashed_counts_only_until_the_next() {
    let status = Arc::new(std::sync::Mutex::new("active_slashed"));
    let reported = Arc::clone(&status);
    let chain = chain_responding(move |path| match path {
        "/eth/v1/beacon/states/head/validators" => {
            let status = *reported.lock().expect("nothing panics");
            let record =
                json!({ "index": "0", "balance": "1", "status": status, "validator": { "pubkey": KEYS[0] } });
            (200, json!({ "data": [record] }))
        }
        _ => starting(),
    })
    .await;
    for (reported, verdict) in [("active_slashed", Err("validator_slashed")), ("active_ongoing", Ok(()))] {
        *status.lock().expect("nothing panics") = reported;
        // The statuses are refreshed beside the duties.
        let is_taken = async {
            while chain.indices().await.is_none()
                || crate::testing::vote(&chain.config.ledger, KEYS[0], 1).await != verdict
            {}
        };
        tokio::time::timeout(std::time::Duration::from_secs(60), is_taken)
            .await
            .expect("the ledger follows the answer");
        assert_eq!(chain.state.progress.is_slashed(ValidatorIndex(0)), verdict.is_err());
    }
}

#[tokio::test]
async fn attesters_that_vanish_are_believed_only_after_a_second_response() {
    let duty = json!({ "pubkey": KEYS[1].0, "validator_index": "1", "committee_index": "0", "committee_length": "1",
                       "committees_at_slot": "1", "validator_committee_index": "0", "slot": "5" });
    let counts = Arc::new(Mutex::new([1, 0, 1, 0, 0, 0].into_iter()));
    let left = Arc::clone(&counts);
    let chain = chain_responding(move |path| {
        let count = if path.contains("duties/attester") { counts.lock().next().unwrap_or(1) } else { 0 };
        if !path.contains("duties/") {
            return starting();
        }
        (200, json!({ "dependent_root": Root([7; 32]), "data": vec![&duty; count] }))
    })
    .await;
    chain.add_indices((0..).map(ValidatorIndex).zip(KEYS));
    for expected in [1, 1, 0, 0] {
        let Input::Resolved(duties) = chain.clone().resolved(Epoch(0)).await else { panic!("no duties") };
        assert_eq!(duties.attesters.len(), expected);
    }
    assert_eq!(left.lock().len(), 0);
}
