//! A mock beacon node that serves the responses a node needs at startup.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Mutex};
use std::time::{SystemTime, UNIX_EPOCH};

use eth::{Genesis, Root, Spec, Version};
use serde_json::{Value, json};

/// Hoodi's genesis fork version, the network of the test clusters.
pub(crate) const HOODI: Version = Version([0x10, 0, 0x09, 0x10]);

pub(crate) const GENESIS_VALIDATORS_ROOT: Root = Root([
    0x21, 0x2f, 0x13, 0xfc, 0x4d, 0xf0, 0x78, 0xb6, 0xcb, 0x7d, 0xb2, 0x28, 0xf1, 0xc8, 0x30, 0x75, 0x66,
    0xdc, 0xec, 0xf9, 0x00, 0x86, 0x74, 0x01, 0xa9, 0x20, 0x23, 0xd7, 0xba, 0x99, 0xcb, 0x5f,
]);

/// The mock refuses exits of this epoch as too early.
pub(crate) const TOO_EARLY: &str = "2";

/// With this after its URL, a mock has a head that is 20 slots old, and still calls itself synced.
pub(crate) const BEHIND: &str = "/behind";

/// With this after its URL, a mock is behind a proxy that takes requests of up to 1 MiB.
pub(crate) const LIMITED: &str = "/limited";

struct World {
    genesis: Genesis,
    validators: Vec<Value>,
    /// The deposit queue, if the mock serves one.
    queue: Option<Vec<Value>>,
    exits: Arc<Mutex<Vec<Value>>>,
    reported: ReportedSpec,
}

type ReportedSpec = Arc<Mutex<Option<Spec>>>;

/// Hoodi's configuration. Nodes refuse a beacon node of Hoodi that has another.
pub(crate) fn hoodi() -> Spec {
    store::chain_file::built_in(HOODI).expect("it is built in").spec
}

fn current_slot() -> u64 {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).expect("after 1970").as_secs();
    (now - hoodi().genesis.genesis_time) / 12
}

pub(crate) fn current_epoch() -> u64 {
    current_slot() / 32
}

/// Starts a mock and returns its URL. It runs as long as the test program.
pub(crate) fn start(fork_version: Version) -> String {
    start_with(fork_version, Vec::new()).0
}

/// Starts a mock whose chain has active validators with these public keys and the indices 1000, 1001 and so on. Also
/// returns the exits that it receives.
pub(crate) fn start_with(fork_version: Version, validators: Vec<String>) -> (String, Arc<Mutex<Vec<Value>>>) {
    let exits = Arc::new(Mutex::new(Vec::new()));
    let active = |(key, index): (&String, u64)| validator(index, key, "active_ongoing", None);
    let validators = validators.iter().zip(1_000..).map(active).collect();
    (serve_all(fork_version, validators, None, Arc::clone(&exits), Arc::default()), exits)
}

pub(crate) fn start_of(fork_version: Version, validators: Vec<Value>) -> String {
    serve_all(fork_version, validators, None, Arc::default(), Arc::default())
}

pub(crate) fn start_with_queue(validators: Vec<Value>, queue: Vec<Value>) -> String {
    serve_all(HOODI, validators, Some(queue), Arc::default(), Arc::default())
}

/// Starts a mock that reports this configuration, until the test replaces it.
pub(crate) fn start_reporting(spec: Spec) -> (String, ReportedSpec) {
    let (fork_version, reported) = (spec.genesis.genesis_fork_version, Arc::new(Mutex::new(Some(spec))));
    (serve_all(fork_version, Vec::new(), None, Arc::default(), Arc::clone(&reported)), reported)
}

fn serve_all(
    fork_version: Version,
    validators: Vec<Value>,
    queue: Option<Vec<Value>>,
    exits: Arc<Mutex<Vec<Value>>>,
    reported: ReportedSpec,
) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let url = format!("http://{}", listener.local_addr().expect("an address"));
    let genesis = Genesis { genesis_fork_version: fork_version, ..hoodi().genesis };
    let world = Arc::new(World { genesis, validators, queue, exits, reported });
    std::thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            let world = Arc::clone(&world);
            std::thread::spawn(move || serve(stream, &world));
        }
    });
    url
}

/// Starts a mock behind a proxy that refuses all requests. Returns its URL.
pub(crate) fn start_locked() -> String {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let url = format!("http://{}", listener.local_addr().expect("an address"));
    std::thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            let head = BufReader::new(&stream).lines().map_while(Result::ok);
            // The request must be read, or the response is lost when the connection closes.
            head.take_while(|line| !line.is_empty()).for_each(drop);
            let _ = (&stream)
                .write_all(b"HTTP/1.1 401 Unauthorized\r\nContent-Length: 0\r\nConnection: close\r\n\r\n");
        }
    });
    url
}

/// An address without a listener. It is not an ephemeral port, which the kernel could give to another test's server.
pub(crate) fn nowhere() -> String {
    format!("http://{}", devnet::run::ports::free(1).expect("a free port")[0])
}

fn serve(stream: TcpStream, world: &World) {
    let mut reader = BufReader::new(&stream);
    let mut request = String::new();
    if reader.read_line(&mut request).is_err() {
        return;
    }
    let mut length = 0;
    loop {
        let mut header = String::new();
        match reader.read_line(&mut header) {
            Ok(0) | Err(_) => return,
            Ok(_) if header == "\r\n" => break,
            Ok(_) => {
                if let Some(value) = header.to_ascii_lowercase().strip_prefix("content-length:") {
                    length = value.trim().parse().expect("a length");
                }
            }
        }
    }
    let mut body = vec![0; length];
    if reader.read_exact(&mut body).is_err() {
        return;
    }
    let path = request.split(' ').nth(1).unwrap_or_default();
    let (status, response) = response(path.split('?').next().unwrap_or_default(), &body, world);
    let length = response.len();
    let head = format!(
        "HTTP/1.1 {status}\r\nContent-Type: application/json\r\nContent-Length: {length}\r\nConnection: close\r\n\r\n"
    );
    // The client may have closed the connection.
    let _ = (&stream).write_all(head.as_bytes()).and_then(|()| (&stream).write_all(response.as_bytes()));
}

fn response(path: &str, body: &[u8], world: &World) -> (&'static str, String) {
    let reported = world.reported.lock().expect("no test panics here").clone();
    let spec = reported.unwrap_or_else(|| Spec { genesis: world.genesis, ..hoodi() });
    let genesis = spec.genesis;
    let path = match path.strip_prefix(LIMITED) {
        Some(_) if body.len() > 1 << 20 => return ("413 Request Entity Too Large", String::new()),
        Some(path) => path,
        None => path,
    };
    let (path, lag) = path.strip_prefix(BEHIND).map_or((path, 0), |path| (path, 20));
    let slot = current_slot() - lag;
    let data = match path {
        "/eth/v1/beacon/genesis" => json!({
            "genesis_time": genesis.genesis_time.to_string(),
            "genesis_validators_root": genesis.genesis_validators_root.to_string(),
            "genesis_fork_version": genesis.genesis_fork_version.to_string(),
        }),
        "/eth/v1/config/spec" => json!(spec.to_api()),
        "/eth/v1/node/syncing" => json!({
            "head_slot": slot.to_string(), "sync_distance": "0", "is_syncing": false, "is_optimistic": false,
            "el_offline": false,
        }),
        "/eth/v1/beacon/headers/head" => {
            let message = json!({ "slot": slot.to_string(), "parent_root": Root([2; 32]) });
            json!({ "root": Root([3; 32]), "header": { "message": message } })
        }
        // Without this, a node would call the mock unreliable after two slots, and stop being ready.
        "/eth/v1/validator/attestation_data" => {
            let checkpoint = |epoch: u64| json!({ "epoch": epoch.to_string(), "root": Root([3; 32]) });
            json!({
                "slot": current_slot().to_string(), "index": "0", "beacon_block_root": Root([3; 32]),
                "source": checkpoint(current_epoch() - 1), "target": checkpoint(current_epoch()),
            })
        }
        "/eth/v1/node/peer_count" => json!({
            "connected": "5", "connecting": "0", "disconnected": "0", "disconnecting": "0",
        }),
        "/eth/v1/beacon/states/head/validators" => json!(world.validators),
        "/eth/v1/beacon/states/head/pending_deposits" if world.queue.is_some() => json!(world.queue),
        "/eth/v1/beacon/states/head/pending_partial_withdrawals"
        | "/eth/v1/beacon/states/head/pending_consolidations" => json!([]),
        "/eth/v1/beacon/states/head/committees" if world.queue.is_some() => {
            json!([{ "index": "0", "slot": slot.to_string(), "validators": vec!["0"; 30_000] }])
        }
        "/eth/v1/beacon/pool/voluntary_exits" => {
            let exit: Value = serde_json::from_slice(body).expect("an exit in JSON");
            if exit["message"]["epoch"] == TOO_EARLY {
                return ("400 Bad Request", r#"{"code":400,"message":"too young"}"#.to_owned());
            }
            world.exits.lock().expect("no test panics here").push(exit);
            json!(null)
        }
        path if path.starts_with("/eth/v1/validator/duties/") => json!([]),
        _ => return ("404 Not Found", r#"{"code":404,"message":"not here"}"#.to_owned()),
    };
    let response = json!({
        "data": data, "execution_optimistic": false, "finalized": true, "dependent_root": Root([1; 32]).to_string(),
    });
    ("200 OK", response.to_string())
}

/// A validator on the chain. Some beacon nodes do not report the activation epoch.
pub(crate) fn validator(index: u64, key: &str, status: &str, activation_epoch: Option<u64>) -> Value {
    json!({
        "index": index.to_string(), "balance": "32000000000", "status": status,
        "validator": {
            "pubkey": key, "activation_epoch": activation_epoch.map(|epoch| epoch.to_string()),
            "effective_balance": "32000000000",
            "withdrawal_credentials": format!("0x01{}{}", "00".repeat(11), &crate::program::ADDRESS[2..]),
        },
    })
}
