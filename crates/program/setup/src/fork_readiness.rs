//! Tests whether the components that a node depends on are ready for the forks (docs/operate/gloas.md). `phalanx check` runs these tests
//! once, and a running node repeats them. Each test ends within seconds, and returns the gap that it found, if any.

use std::collections::BTreeSet;

use beacon::{Client, Problem};
use cluster::builders::{Builder, BuilderList};
use custody::{EpochClock, Signer as _};
use diagnosis::forks::{ExecutionProblem, Gap, TestResponse, public_network, to_test};
use eth::{Address, Fork, PublicKeyBytes, ScheduledFork, Slot, Spec};
use https::execution::Rpc;
use https::web;
use serde_json::json;
use signer::{ForkSupport, RemoteSigner};
use url::Url;

/// Maximum size of a builder's status response, which should be empty.
const STATUS_BYTES: usize = 64 << 10;

/// How many slots after the Gloas fork to wait before looking up builders. By then the head should be a Gloas block. A state from before
/// the fork has no builder registry.
const FIRST_BLOCK_SLOTS: u64 = 2;

/// Tests whether a remote signer supports the messages of the active fork and of each later one, from Gloas until Izar.
pub async fn test_signer(signer: &RemoteSigner, spec: &Spec) -> Option<Gap> {
    let forks = to_test(spec, EpochClock::of(spec).current_epoch());
    for ScheduledFork { fork, epoch, .. } in forks.filter(|scheduled| scheduled.fork.has_bls()) {
        if let Some(gap) = gap_of_signer(&signer.name(), fork, signer.test_fork(spec, epoch).await) {
            return Some(gap);
        }
    }
    None
}

/// Returns the gap to report unless the remote signer `name` fully supports `fork`.
pub fn gap_of_signer(name: &str, fork: Fork, support: ForkSupport) -> Option<Gap> {
    let response = match support {
        ForkSupport::Complete => return None,
        ForkSupport::Lacks(kinds) => {
            return Some(Gap::SignerRefuses(
                name.to_string(),
                kinds.into_iter().map(String::from).collect(),
                fork,
            ));
        }
        ForkSupport::LimitsSize => return Some(Gap::SignerLimitsSize(name.to_string())),
        ForkSupport::Unknown { status } => status.map_or(TestResponse::Nothing, TestResponse::Status),
    };
    Some(Gap::SignerUntested(name.to_string(), response))
}

/// Tests whether the beacon node at `position` is ready for the forks from Gloas on. It must schedule them for the same epochs as `spec`,
/// and serve the Gloas routes.
pub async fn test_beacon_node(client: &Client, position: usize, spec: &Spec) -> Option<Gap> {
    let forks: Vec<ScheduledFork> = to_test(spec, EpochClock::of(spec).current_epoch()).collect();
    let first = forks.first()?.fork;
    let name = client.endpoints().swap_remove(position);
    let unknown = |problem| Gap::BeaconNodeUntested(name.clone(), behaviour(&problem));
    let reported = match client.reported_spec_at(position).await {
        Ok(reported) => reported,
        Err(problem) => return Some(unknown(problem)),
    };
    let lacking = forks.iter().find(|ours| reported.fork_epoch(ours.fork) != Some(ours.epoch));
    if let Some(lacking) = lacking {
        return Some(Gap::BeaconNodeLacksFork(name, lacking.fork, lacking.epoch));
    }

    let tested = client.test_gloas_routes(position, first).await;
    let missing = Vec::from_iter(client.missing_gloas_routes(position));
    if !missing.is_empty() {
        return Some(Gap::BeaconNodeLacksRoutes(name, missing.into_iter().map(String::from).collect()));
    }
    match tested {
        Ok(true) => None,
        Ok(false) => Some(Gap::BeaconNodeRefusesTest(name)),
        Err(problem) => Some(unknown(problem)),
    }
}

/// Reduces a failed beacon node request to one of three outcomes: an HTTP status code, no response, or an unusable response. The result
/// contains no text from the beacon node.
fn behaviour(problem: &Problem) -> TestResponse {
    match problem {
        Problem::Status { code, .. } | Problem::NoGenesis { code, .. } => TestResponse::Status(*code),
        Problem::Unreachable(_) | Problem::Certificate(_) | Problem::Broke(_) | Problem::TimedOut(_) => {
            TestResponse::Nothing
        }
        _ => TestResponse::Unusable,
    }
}

/// The result of checking whether the builder public keys that the cluster has configured are registered on the beacon chain.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BuilderKeys {
    /// The builders' keys were not looked up, because the chain has no builder registry until the Gloas fork has taken effect.
    TooEarly,
    /// The keys could not be looked up, because no beacon node serves the Beacon API endpoint that lists a state's builders. Even some
    /// healthy beacon nodes do not implement it.
    NotServed,
    /// It is unknown whether the keys belong to registered builders, because the beacon nodes timed out or returned unusable responses.
    Unknown,
    /// Those of the cluster's configured builder keys that are registered on the beacon chain and have not exited.
    Registered(BTreeSet<PublicKeyBytes>),
}

impl BuilderKeys {
    /// Returns true if builder keys can be looked up on the beacon chain in slot `now`. That is from `FIRST_BLOCK_SLOTS` slots after the
    /// Gloas fork. Until then the head may still be a pre-Gloas block, whose state has no builder registry.
    pub fn can_be_known(spec: &Spec, now: Slot) -> bool {
        let earlier = spec.epoch_of(Slot(now.0.saturating_sub(FIRST_BLOCK_SLOTS)));
        spec.fork_epoch(Fork::Gloas).is_some_and(|first| first <= earlier)
    }

    /// Queries the beacon nodes in turn until all keys in `list` are found, because a lagging one may not know a new builder yet.
    pub async fn look_up(clients: &[Client], list: &BuilderList, spec: &Spec, now: Slot) -> BuilderKeys {
        if !BuilderKeys::can_be_known(spec, now) {
            return BuilderKeys::TooEarly;
        }
        let keys: BTreeSet<PublicKeyBytes> =
            list.builders.iter().flat_map(|builder| builder.keys.clone()).collect();
        // A request without keys would return all builders of the chain.
        if keys.is_empty() {
            return BuilderKeys::Registered(keys);
        }
        let mut registered: Option<BTreeSet<PublicKeyBytes>> = None;
        let mut without_response = BuilderKeys::NotServed;
        for client in clients {
            for position in client.positions() {
                if client.is_idle(position) || registered.as_ref() == Some(&keys) {
                    continue;
                }
                match client.registered_builders_at(position, &keys).await {
                    Ok(Some(found)) => registered.get_or_insert_default().extend(found),
                    Ok(None) => {}
                    Err(_) => without_response = BuilderKeys::Unknown,
                }
            }
        }
        registered.map_or(without_response, BuilderKeys::Registered)
    }

    /// Checks that each of `builder`'s configured public keys belongs to a builder on chain that has not exited. Returns the problem to
    /// show the operator if a key fails this check, or if the keys could not be looked up.
    ///
    /// Before Gloas there is nothing to check, so the result is `None`.
    pub fn gap(&self, builder: &Builder) -> Option<Gap> {
        if builder.keys.is_empty() {
            return None;
        }
        let name = builder.name();
        match self {
            BuilderKeys::TooEarly => None,
            BuilderKeys::NotServed => Some(Gap::BuilderKeysNotServed(name)),
            BuilderKeys::Unknown => Some(Gap::BuilderKeysUnusable(name)),
            BuilderKeys::Registered(registered) => {
                let key = builder.keys.iter().find(|key| !registered.contains(key))?;
                Some(Gap::BuilderKeyInactive(name, *key))
            }
        }
    }
}

/// Requests the status of the builder at `address`.
///
/// # Errors
/// The builder does not return a success response. The text gives the cause, and never contains the address.
pub async fn query_builder(address: &Url) -> Result<(), String> {
    let mut url = address.clone();
    url.set_path(&format!("{}/eth/v1/builder/status", address.path().trim_end_matches('/')));
    web::get(&url, STATUS_BYTES).await.map(drop)
}

/// Tests whether the execution client at `address` can be used to verify builder payments. The client must serve `eth_getBalance`, and on a
/// public network it must report the right chain ID. Returns the problem found, or `None` if the test passes. A missing `address` is a
/// problem too.
///
/// A Gloas bid can promise a payment inside the execution payload. The protocol does not enforce that promise, so the node checks the
/// payment itself. The test is skipped, and returns `None`, if Gloas is not scheduled or the cluster trusts no such promise from any
/// builder in `list`.
pub async fn test_execution_client(address: Option<&Url>, list: &BuilderList, spec: &Spec) -> Option<Gap> {
    if spec.fork_epoch(Fork::Gloas).is_none() || list.builders.iter().all(|builder| builder.trusted_gwei == 0)
    {
        return None;
    }
    let Some(address) = address else { return Some(Gap::NoExecutionClient) };
    let gap = |problem| Some(Gap::ExecutionClient(web::shown(address), problem));
    let rpc = Rpc(address.clone());
    match rpc.call("eth_getBalance", json!([Address::ZERO, "latest"])).await {
        Ok(Ok(balance)) if quantity(&balance).is_some() => {}
        Ok(Err(_)) => return gap(ExecutionProblem::Refuses),
        _ => return gap(ExecutionProblem::Untested),
    }
    let network = public_network(spec)?;
    let Ok(Ok(chain_id)) = rpc.call("eth_chainId", json!([])).await else {
        return gap(ExecutionProblem::Untested);
    };
    if quantity(&chain_id) != Some(network.chain_id.into()) {
        return gap(ExecutionProblem::NotOn(network.name.to_string()));
    }
    None
}

fn quantity(text: &str) -> Option<u128> {
    u128::from_str_radix(text.strip_prefix("0x")?, 16).ok()
}
