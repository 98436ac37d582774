//! Startup of the devnet's validator client: loads the chain's configuration and the validators.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use cluster::GroupKey;
use custody::{Keyring, Signer as _, SigningPermit};
use eth::{Genesis, PublicKeyBytes, Spec, ValidatorIndex};
use futures::future::BoxFuture;
use mockchain::Clock;
use parking_lot::Mutex;
use serde::Deserialize;
use serde_json::{Value, json};
use slashing::{Ledger, MemoryStore, Rejection, Request};
use validator_client::{Client, Parts, Permits};

use super::api::{Api, Failure};
use super::node::HttpNode;
use super::{RETRY_DELAY, Session, ValidatorClientConfig, duties};

/// The request timeout to use until the slot duration is known.
const FIRST_TIMEOUT: Duration = Duration::from_secs(5);

/// Loads the chain's configuration and creates the session. Retries until the node responds.
pub(super) async fn start(config: ValidatorClientConfig) -> Session {
    let api = Api::new(config.node, FIRST_TIMEOUT);
    let spec = retry("genesis and spec", || spec(&api)).await;
    let spec = Arc::new(spec);
    let signer = Arc::new(Keyring::of_whole_keys(config.shares));
    let clock = config.clock.unwrap_or(Clock::Wall { genesis_time: spec.genesis.genesis_time });
    let node = HttpNode {
        api: api.with_timeout(Duration::from_millis(spec.slot_duration_ms)),
        spec: Arc::clone(&spec),
        distributed: config.distributed,
        builder: config.builder,
        fee_recipient: config.fee_recipient,
        unsigned_data: config.unsigned_data,
        payload: Arc::default(),
    };
    let ledger = Ledger::open(MemoryStore::new(spec.genesis.genesis_validators_root));
    let mut ledger = ledger.expect("an empty store in memory opens");
    ledger.register(signer.validators()).expect("memory can be written");
    let client = Client::new(Parts {
        node: node.clone(),
        signer: Arc::new(Arc::clone(&signer)),
        permits: Arc::new(OwnLedger { ledger: Mutex::new(ledger), keys: Arc::clone(&signer) }),
        spec: Arc::clone(&spec),
        clock: Arc::new(ChainClock(clock.clone())),
        signs_ahead: false,
    });
    Session { node, client, signer, spec, clock }
}

/// The client's own slashing protection, in memory.
#[derive(Debug)]
struct OwnLedger {
    ledger: Mutex<Ledger<MemoryStore>>,
    keys: Arc<Keyring>,
}

impl Permits for OwnLedger {
    fn permit(&self, request: Request) -> BoxFuture<'_, Result<SigningPermit, Rejection>> {
        let permit = self.ledger.lock().permit(request).map(|permit| self.keys.permit_whole_keys(&permit));
        Box::pin(std::future::ready(permit))
    }
}

/// Loads the validators and their first duties.
pub(super) async fn load_validators(session: &Session) {
    retry("validators", || find_validators(session)).await;
    let now = session.epoch_now();
    retry("duties", || async {
        duties::fetch_proposers(session, now).await?;
        duties::fetch_duties(session, now, false).await
    })
    .await;
}

async fn find_validators(session: &Session) -> Result<(), Failure> {
    let keys = session.signer.validators();
    let ids: Vec<&PublicKeyBytes> = keys.iter().map(|key| &key.0).collect();
    let path = "eth/v1/beacon/states/head/validators";
    let found: Vec<Known> = session.node.api.post_for_data(path, &json!({ "ids": ids })).await?;
    let own = found.into_iter().filter(|known| keys.contains(&GroupKey(known.validator.pubkey)));
    let own: BTreeMap<ValidatorIndex, PublicKeyBytes> =
        own.map(|known| (known.index, known.validator.pubkey)).collect();
    if own.is_empty() {
        return Err(Failure::InvalidResponse("none of the validator keys were found".to_owned()));
    }
    session.client.duties().set_validators(own);
    Ok(())
}

async fn spec(api: &Api) -> Result<Spec, Failure> {
    let genesis: Genesis = api.get("eth/v1/beacon/genesis").await?;
    let spec: BTreeMap<String, Value> = api.get("eth/v1/config/spec").await?;
    Spec::from_api(&spec, genesis).map_err(|why| Failure::InvalidResponse(why.to_string()))
}

/// Repeats an attempt until it succeeds.
async fn retry<T, F: Future<Output = Result<T, Failure>>>(what: &str, mut attempt: impl FnMut() -> F) -> T {
    loop {
        match attempt().await {
            Ok(value) => return value,
            Err(why) => tracing::debug!(topic = "vc", what, %why, "Retrying request"),
        }
        tokio::time::sleep(RETRY_DELAY).await;
    }
}

#[derive(Deserialize)]
struct Known {
    index: ValidatorIndex,
    validator: KnownKey,
}

#[derive(Deserialize)]
struct KnownKey {
    pubkey: PublicKeyBytes,
}

#[derive(Debug)]
struct ChainClock(Clock);

impl validator_client::Clock for ChainClock {
    fn now_ns(&self) -> i64 {
        self.0.now_ns()
    }

    fn until(&self, time_ns: i64) -> BoxFuture<'_, ()> {
        Box::pin(self.0.until(time_ns))
    }
}
