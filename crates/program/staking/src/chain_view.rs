//! Fetches a snapshot of the chain for commands, and submits voluntary exits.

use std::collections::BTreeMap;
use std::time::Duration;

use beacon::client::{Client, ClientConfig, Ranking};
use cluster::{GroupKey, Lock};
use eth::{Epoch, KnownChain, SignedVoluntaryExit, Spec};
use prometheus_client::registry::Registry;
use store::DataDirectory;
use store::chain_file::{self, ChainFile};
use store::clock::EpochClock;
use url::Url;

use crate::Error;

pub use beacon::api::{Validator, ValidatorStatus};

/// The connection settings for beacon nodes, or other servers of the Beacon API.
///
/// It does not implement `Debug`, because addresses and headers may contain secrets.
#[derive(Clone)]
pub struct Endpoints {
    /// The base URLs of the Beacon API servers, usually beacon nodes, in order of preference.
    pub urls: Vec<Url>,
    pub headers: Vec<(String, String)>,
    /// The timeout for each request.
    pub timeout: Duration,
}

/// A snapshot of the chain's configuration and the cluster's validators, with a client for further requests.
pub struct ChainView {
    pub(crate) client: Client,
    pub spec: Spec,
    pub validators: BTreeMap<GroupKey, Validator>,
}

impl ChainView {
    /// Fetches the chain's configuration, and the on-chain state of the validators in the cluster lock. If the chain's constants are built
    /// in, or a node has stored them in `data`, rejects any endpoint that reports different ones.
    ///
    /// # Errors
    /// No endpoint responds, or all are on a different network than the cluster lock.
    pub async fn fetch(endpoints: Endpoints, lock: &Lock, data: &DataDirectory) -> Result<ChainView, Error> {
        let known = ChainFile::of(data).known(lock.definition.fork_version)?;
        let client = client_of(endpoints, lock, known)?;
        let spec = client.spec().await?;
        let mut keys: Vec<_> = lock.validators.iter().map(|validator| validator.group_key.0).collect();

        client.expect_izar(&spec);
        if !spec.fork_at(EpochClock::of(&spec).current_epoch()).has_bls() {
            let own = store::pq_keys::keys(data);
            client.set_xmss_keys(own.iter().map(|key| (eth::Bytes40(key.public_key.0), key.validator.0)));
            keys.extend(own.iter().filter(|key| key.joins_with.is_some()).map(|key| key.validator.0));
        }

        let noting = client.noting_source();
        let validators = noting.validators_by_pubkey(&keys).await?;
        // The queues are only requested from the first beacon node, so put one that responds first.
        let mut preferred = client.positions();
        preferred.sort_by_key(|position| Some(*position) != noting.source().map(usize::from));
        client.rank(Ranking {
            preferred,
            reserve: Vec::new(),
            contradicted: Vec::new(),
            needs_spares: false,
        });
        let by_key = validators.into_iter().map(|validator| (GroupKey(validator.pubkey), validator));
        Ok(ChainView { client, spec, validators: by_key.collect() })
    }

    /// Fetches the on-chain state of validators outside the cluster. The result lacks those that are not on the chain.
    ///
    /// # Errors
    /// No endpoint responds.
    pub async fn others(
        &self,
        keys: impl Iterator<Item = GroupKey>,
    ) -> Result<BTreeMap<GroupKey, Validator>, Error> {
        let keys: Vec<_> = keys.map(|key| key.0).collect();
        let validators = self.client.validators_by_pubkey(&keys).await?;
        Ok(validators.into_iter().map(|validator| (GroupKey(validator.pubkey), validator)).collect())
    }

    pub fn epoch(&self) -> Epoch {
        EpochClock::of(&self.spec).current_epoch()
    }

    pub fn has_bls(&self) -> bool {
        self.spec.fork_at(self.epoch()).has_bls()
    }

    /// Returns a warning for an exit that is kept for later, if Izar is scheduled.
    ///
    /// # Errors
    /// Izar has begun.
    pub fn check_signed_exits(&self) -> Result<Option<String>, error_help::Explanation> {
        if !self.has_bls() {
            return Err(error_help::Explanation::new("the chain takes no signed exits since the Izar fork")
                .help("`phalanx validators exit` prints the transaction with which the withdrawal address exits a validator"));
        }
        Ok(izar_date(&self.spec).map(|date| format!("signed exits become void at the Izar fork, on {date}")))
    }

    /// Publishes a complete exit.
    ///
    /// # Errors
    /// No beacon node accepts it.
    pub async fn submit_exit(&self, exit: &SignedVoluntaryExit) -> Result<(), Error> {
        Ok(self.client.submit_exit(exit).await?)
    }
}

/// Returns the reason why a validator's exit cannot be signed in `epoch`, if any.
///
/// `can_wait` allows a validator that has not been active long enough. Set it if the exit is written to a file, which can be submitted
/// later. Other exits must be valid immediately, because Charon does not retry an exit that a beacon node has rejected.
pub fn exit_blocker(validator: &Validator, spec: &Spec, epoch: Epoch, can_wait: bool) -> Option<String> {
    use ValidatorStatus::{
        ActiveExiting, ActiveOngoing, ActiveSlashed, ExitedSlashed, ExitedUnslashed, PendingInitialized,
        PendingQueued, WithdrawalDone, WithdrawalPossible,
    };
    match validator.status {
        PendingInitialized | PendingQueued => Some("is awaiting activation".to_owned()),
        ActiveExiting => Some("is already exiting".to_owned()),
        ActiveSlashed => Some("was slashed and will exit automatically".to_owned()),
        ExitedUnslashed | ExitedSlashed | WithdrawalPossible | WithdrawalDone => {
            Some("has already exited".to_owned())
        }
        ActiveOngoing => {
            let first = validator.activation_epoch?.0.saturating_add(spec.shard_committee_period);
            if first <= epoch.0 || can_wait {
                return None;
            }
            Some(format!(
                "has not been active long enough: it can exit from epoch {first}. Sign the exit then, or sign it now with `phalanx \
                 exit sign --output-dir`"
            ))
        }
    }
}

/// Submits an exit that is signed with one key share to a node of the cluster, through its validator API.
///
/// # Errors
/// The node does not respond, or rejects the exit.
pub async fn submit_exit_to_node(
    node: Endpoints,
    lock: &Lock,
    exit: &SignedVoluntaryExit,
) -> Result<(), Error> {
    // The node has checked its chain itself.
    Ok(client_of(node, lock, None)?.post_exit(exit).await?)
}

/// Creates a client for these endpoints. It rejects servers that are on a different network than the lock, or whose constants differ from
/// the built-in ones.
pub(crate) fn client(endpoints: Endpoints, lock: &Lock) -> Result<Client, Error> {
    client_of(endpoints, lock, chain_file::built_in(lock.definition.fork_version))
}

fn client_of(endpoints: Endpoints, lock: &Lock, chain: Option<KnownChain>) -> Result<Client, Error> {
    let Endpoints { urls, headers, timeout } = endpoints;
    let config = ClientConfig {
        endpoints: urls,
        headers,
        genesis_fork_version: Some(lock.definition.fork_version),
        chain,
        timeout,
        submit_timeout: timeout,
        ..ClientConfig::default()
    };
    Ok(Client::new(config, &mut Registry::default())?)
}

/// The fork's date, if it is scheduled.
pub fn izar_date(spec: &Spec) -> Option<String> {
    spec.fork_epoch(eth::Fork::Izar).map(|epoch| cluster::utc_time(spec.unix_time_of(epoch)))
}

/// Returns a warning for a deposit, if Izar is scheduled.
///
/// # Errors
/// Izar has begun.
pub fn check_deposits(spec: &Spec) -> Result<Option<String>, String> {
    if !spec.fork_at(EpochClock::of(spec).current_epoch()).has_bls() {
        return Err("since the Izar fork, the chain refunds deposits to the old contract, and this release cannot use the new one".to_owned());
    }
    Ok(izar_date(spec)
        .map(|date| format!("a deposit that is still in the queue at the Izar fork, on {date}, is refunded")))
}
