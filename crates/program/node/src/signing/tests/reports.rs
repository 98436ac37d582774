//! Every combination of what a beacon node and a remote signer can report, against what the node concludes.

use std::sync::Mutex;

use axum::extract::State;
use axum::http::StatusCode;
use axum::routing::{get, post};
use axum::{Json, Router};
use cluster::{GroupKey, ShareKey};
use diagnosis::Readiness;
use duty::{ClientQuery, ClientResponse, Input, Submission, Time};
use eth::{PublicKeyBytes, SignatureBytes, Slot, ValidatorIndex};
use futures::future::{BoxFuture, join_all};
use serde_json::{Value, json};
use signer::RemoteSignerConfig;
use tokio::sync::{mpsc, watch};

use super::*;
use crate::backend::EngineRequest;
use crate::chain::tests::{chain_of, genesis, local_spec};
use crate::status::Status;

/// A field that may be absent, false or true.
const FLAGS: [Option<bool>; 3] = [None, Some(false), Some(true)];

const SLOT: Slot = Slot(9);
const BLOCK: Root = Root([4; 32]);
const SHARE: ShareKey = ShareKey(PublicKeyBytes([3; 48]));

fn with_flag(mut object: Value, name: &str, flag: Option<bool>) -> Value {
    if let Some(flag) = flag {
        object[name] = flag.into();
    }
    object
}

fn beacon_node() -> Router {
    Router::new().route("/eth/v1/beacon/genesis", get(Json(json!({ "data": genesis() }))))
}

/// The data that the mock beacon node returns for its sync status and its peers. `None` makes it respond with an error.
type Reports = Arc<Mutex<[Option<Value>; 2]>>;

/// The first such input that the engine gets of the beacon node.
async fn watch_until(chain: ChainClient, is_meant: impl Fn(&Input) -> bool) -> Input {
    let (sender, mut inputs) = mpsc::channel(1);
    let first = async {
        loop {
            if let Some(input) = inputs.recv().await.filter(&is_meant) {
                return input;
            }
        }
    };
    tokio::select! {
        () = chain.watch(sender) => panic!("it watches for ever"),
        input = first => input,
    }
}

/// The ready code after the node has polled its beacon node: while something signs for all validators, and while nothing does.
async fn ready_codes(chain: &ChainClient) -> [Readiness; 2] {
    let spec = chain.spec();
    let now = Time(spec.slot_start_ns(spec.first_slot(Epoch(3))));
    let status = Arc::new(Status::new(0, now));
    // The names of its clients are requested last.
    let is_polled =
        |input: &Input| matches!(input, Input::Clients { .. } | Input::SyncStatus { status: None, .. });
    watch_until(chain.anew(Arc::clone(&status)), is_polled).await;
    let signed = status.read(|state| state.readiness(now, &spec));
    (1..=2).for_each(|epoch| status.update(|state| state.signing.permitted(Epoch(epoch), [key()])));
    [signed, status.read(|state| state.readiness(now, &spec))]
}

#[tokio::test]
#[ignore = "takes over five seconds"]
async fn every_report_of_a_beacon_node_has_its_ready_code() {
    let reports = Reports::default();
    let report = |position: usize| {
        get(move |State(reports): State<Reports>| async move {
            let data = reports.lock().expect("no panic")[position].clone();
            data.map(|data| Json(json!({ "data": data }))).ok_or(StatusCode::SERVICE_UNAVAILABLE)
        })
    };
    let routes = Router::new()
        .route("/eth/v1/node/syncing", report(0))
        .route("/eth/v1/node/peer_count", report(1))
        .route("/eth/v1/node/version", get(Json(json!({ "data": { "version": "teku" } }))));
    let chain = chain_of(Fork::Fulu, beacon_node().merge(routes.with_state(Arc::clone(&reports)))).await;
    let flags = FLAGS.into_iter().flat_map(|a| FLAGS.into_iter().flat_map(move |b| FLAGS.map(|c| [a, b, c])));
    for flags @ [is_syncing, is_optimistic, el_offline] in flags {
        for (behind, peers) in
            [0, 320, 321].into_iter().flat_map(|a| [None, Some(0), Some(9)].map(|b| (a, b)))
        {
            let status = json!({ "head_slot": "24", "sync_distance": Slot(behind) });
            let status = with_flag(status, "is_syncing", is_syncing);
            let status =
                with_flag(with_flag(status, "is_optimistic", is_optimistic), "el_offline", el_offline);
            let count = peers.map(|peers| json!({ "connected": peers.to_string() }));
            *reports.lock().expect("no panic") = [Some(status.clone()), count];
            let expected = match () {
                // Every version of the API requires this field; the other two came later.
                () if is_syncing.is_none() => [Readiness::BeaconNodeDown; 2],
                () if behind > 320 => [Readiness::BeaconNodeFarBehind; 2],
                () if flags.contains(&Some(true)) => [Readiness::BeaconNodeSyncing; 2],
                () if peers == Some(0) => [Readiness::BeaconNodeAlone; 2],
                () => [Readiness::Ready, Readiness::KeysMissing],
            };
            assert_eq!(ready_codes(&chain).await, expected, "{status}, {peers:?} peers");
        }
    }
    *reports.lock().expect("no panic") = [None, None];
    assert_eq!(ready_codes(&chain).await, [Readiness::BeaconNodeDown; 2]);
}

/// What a beacon node reports about its head through one channel: an event, or a response to a query.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Said {
    Nothing,
    /// The value of `execution_optimistic`. The API defines its absence as false.
    Optimistic(Option<bool>),
}

impl Said {
    const ALL: [Said; 4] =
        [Said::Nothing, Said::Optimistic(None), Said::Optimistic(Some(false)), Said::Optimistic(Some(true))];

    fn is_verified(self) -> bool {
        matches!(self, Said::Optimistic(None | Some(false)))
    }

    fn with(self, object: Value) -> Option<Value> {
        let Said::Optimistic(flag) = self else { return None };
        Some(with_flag(object, "execution_optimistic", flag))
    }
}

#[derive(Clone, Copy, Debug)]
enum Holder {
    Keystores,
    /// A remote signer: the keys that it lists, and the status that it returns for a signing request.
    Remote(Listed, u16),
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Listed {
    Share,
    NoKey,
    ShareAndWholeKey,
    Down,
}

fn secret() -> SecretKey {
    SecretKey::from_bytes(&[1; 32]).expect("a secret key")
}

fn key() -> GroupKey {
    GroupKey(PublicKeyBytes(secret().public_key().to_bytes()))
}

/// Returns the signer, and the types of the messages that a remote one received for signing.
async fn signer_of(holder: Holder, spec: &Spec) -> (Arc<dyn Signer>, Arc<Mutex<Vec<Value>>>) {
    let requested = Arc::<Mutex<Vec<Value>>>::default();
    let Holder::Remote(listed, status) = holder else {
        return (Arc::new(Arc::new(custody::Keyring::of_whole_keys([secret()]))), requested);
    };
    let keys = match listed {
        Listed::Share => Ok(Json(json!([SHARE.0]))),
        Listed::NoKey => Ok(Json(json!([]))),
        Listed::ShareAndWholeKey => Ok(Json(json!([SHARE.0, key()]))),
        Listed::Down => Err(StatusCode::BAD_GATEWAY),
    };
    let noted = Arc::clone(&requested);
    let sign = move |Json(request): Json<Value>| async move {
        noted.lock().expect("no panic").push(request["type"].clone());
        (StatusCode::from_u16(status).expect("a status"), SignatureBytes([9; 96]).to_string())
    };
    let routes = Router::new()
        .route("/api/v1/eth2/publicKeys", get(|| async { keys }))
        .route("/api/v1/eth2/sign/{key}", post(sign));
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let url = format!("http://{}", listener.local_addr().expect("an address")).parse().expect("a URL");
    tokio::spawn(axum::serve(listener, routes).into_future());
    let config = RemoteSignerConfig { url, certificate_authority: None, client_certificate: None };
    let signer = RemoteSigner::new(config, &[(key(), SHARE)], spec.clone()).expect("a sound address");
    assert_eq!(signer.refresh().await.is_ok(), matches!(listed, Listed::Share | Listed::NoKey));
    (Arc::new(signer), requested)
}

/// A clock that jumps to each time that is waited for, but never reaches the end of the slot.
#[derive(Debug)]
struct JumpingClock {
    now_ns: watch::Sender<i64>,
    end_ns: i64,
}

impl validator_client::Clock for JumpingClock {
    fn now_ns(&self) -> i64 {
        *self.now_ns.borrow()
    }

    fn until(&self, time_ns: i64) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            if time_ns >= self.end_ns {
                return std::future::pending().await;
            }
            self.now_ns.send_modify(|now_ns| *now_ns = time_ns.max(*now_ns));
        })
    }
}

/// Whether the engine gets a selection proof and a message of the sync committee in a slot.
async fn signs(event: Said, response: Said, signer: Arc<dyn Signer>, spec: &Spec) -> [bool; 2] {
    let stream = event.with(json!({ "slot": SLOT, "block": BLOCK }));
    let stream = stream.map(|data| format!("event: head\ndata: {data}\n\n")).unwrap_or_default();
    let root =
        response.with(json!({ "data": { "root": BLOCK } })).map(Json).ok_or(StatusCode::SERVICE_UNAVAILABLE);
    let routes = beacon_node()
        .route("/eth/v1/events", get(|| async { stream }))
        .route("/eth/v1/beacon/blocks/head/root", get(|| async { root }));
    let chain = chain_of(Fork::Fulu, routes).await;
    let (to_engine, mut requests) = mpsc::channel(4);
    let (start_ns, end_ns) = (spec.slot_start_ns(SLOT), spec.slot_start_ns(Slot(SLOT.0 + 1)));
    let client = Client::new(Parts {
        node: EngineBackend::new(to_engine, chain.beacon_client(), Arc::clone(&chain.state.progress)),
        signer: Arc::new(Signers::new(vec![signer])),
        permits: Arc::new(crate::signing::ClientPermits {
            ledger: crate::testing::in_memory(&[key()]).handle(),
            shares: None,
        }),
        spec: Arc::new(spec.clone()),
        clock: Arc::new(JumpingClock { now_ns: watch::Sender::new(start_ns), end_ns }),
        signs_ahead: false,
    });
    let validator_sync_committee_indices = vec![SyncCommitteePosition(0)];
    let member =
        SyncDuty { pubkey: key().0, validator_index: ValidatorIndex(1), validator_sync_committee_indices };
    client.duties().set_sync(0, vec![member]);
    if event != Said::Nothing
        && let Input::Head { head, .. } =
            watch_until(chain, |input| matches!(input, Input::Head { .. })).await
    {
        client.saw(client_head(&head));
    }
    let mut signed = [false; 2];
    let engine = async {
        while let Some(request) = requests.recv().await {
            let (position, sender, response) = match request {
                EngineRequest::Query(ClientQuery::SyncSelections(_), sender) => {
                    (0, sender, ClientResponse::SyncSelections(Vec::new()))
                }
                EngineRequest::Submission(Submission::SyncMessages(items), sender) => {
                    assert_eq!(items[0].beacon_block_root, BLOCK);
                    (1, sender, ClientResponse::Received(vec![Ok(())]))
                }
                EngineRequest::Query(ClientQuery::SyncHead { local, .. }, sender) => {
                    sender.send(ClientResponse::SyncHead(local)).expect("the client waits");
                    continue;
                }
                _ => panic!("nothing else is due"),
            };
            signed[position] = true;
            sender.send(response).expect("the client waits");
        }
    };
    tokio::join!(client.serve_sync_committee(SLOT), engine);
    signed
}

#[tokio::test]
#[ignore = "takes over five seconds"]
async fn the_sync_committee_signs_exactly_if_the_head_is_verified_and_the_signer_is_able() {
    // Signers have until the end of the slot, in real time.
    let spec = Spec { slot_duration_ms: 24 * 60_000, ..local_spec(Fork::Fulu) };
    let lacking =
        [Listed::NoKey, Listed::ShareAndWholeKey, Listed::Down].map(|listed| Holder::Remote(listed, 200));
    // A status that may pass, such as 404 or 503, is tried again until the end of the slot. The tests of `signer` cover that.
    let listing = [200, 400, 412, 413].map(|status| Holder::Remote(Listed::Share, status));
    for holder in [Holder::Keystores].into_iter().chain(lacking).chain(listing) {
        let has_share = matches!(holder, Holder::Keystores | Holder::Remote(Listed::Share, _));
        let is_able = matches!(holder, Holder::Keystores | Holder::Remote(Listed::Share, 200));
        let row = async |(event, response): (Said, Said)| {
            let (signer, requested) = signer_of(holder, &spec).await;
            let is_verified = event.is_verified() || response.is_verified();
            let what = format!("event: {event:?}, answer: {response:?}, {holder:?}");
            assert_eq!(signs(event, response, signer, &spec).await, [is_verified && is_able; 2], "{what}");
            let is_requested = is_verified && has_share && matches!(holder, Holder::Remote(..));
            assert_eq!(requested.lock().expect("no panic").len(), if is_requested { 2 } else { 0 }, "{what}");
        };
        join_all(
            Said::ALL.into_iter().flat_map(|event| Said::ALL.map(|response| (event, response))).map(row),
        )
        .await;
    }
}
