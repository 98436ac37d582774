//! Finds the configuration that a node follows, and watches whether its beacon nodes schedule other forks.
//!
//! Only the main beacon nodes are believed, and only about forks that are not settled ([`KnownChain`] has the rules). A fallback
//! or a spare is often a provider that several operators share, so it never changes anything.

use std::collections::BTreeMap;
use std::time::Duration;

use beacon::EndpointFailure;
use beacon::client::Client;
use eth::{Epoch, FAR_FUTURE_EPOCH, KnownChain, Spec};
use futures::future::join_all;
use store::chain_file::{self, ChainFile};
use store::clock::EpochClock;

use crate::Error;
use crate::restart::{RestartReason, RestartRequest};

/// Answers in a row that must report another schedule before the node restarts.
const ANSWERS: u32 = 3;

/// The chain configuration that an endpoint reports.
type ReportedSpec = Result<Spec, EndpointFailure>;

/// A node's beacon nodes.
#[derive(Clone)]
pub(crate) struct BeaconNodes {
    pub(crate) client: Client,
    /// How many of the client's endpoints are main ones. The fallbacks and spares come after them.
    pub(crate) main: usize,
    pub(crate) file: ChainFile,
}

/// Why a node cannot begin to follow a chain.
pub(crate) enum NoChain {
    /// No usable beacon node answers, for this reason.
    NotYet(String),
    /// Waiting does not help.
    Refused(Box<Error>),
}

impl BeaconNodes {
    /// Asks the beacon nodes once. If that yields a chain, the client follows it from then on.
    pub(crate) async fn find_chain(&self, known: Option<&KnownChain>) -> Result<KnownChain, NoChain> {
        // A hung beacon node does not delay the start once a main one confirms the known schedule. Anything else is decided only when
        // all have had their time, as in `watch`, or by the first main one if nothing is known.
        let is_enough = |told: &[Option<&Spec>]| match known {
            Some(known) => known
                .follow_at_start(&told[..self.main], present(&known.spec))
                .is_some_and(|spec| known.spec.require_same(&spec, FAR_FUTURE_EPOCH).is_ok()),
            None => told[0].is_some(),
        };
        let told = self.client.specs_until(is_enough).await;
        let Some(mut chain) = choose(known, &answers(&told[..self.main]), &answers(&told[self.main..]))
        else {
            return Err(self.explain(known, told));
        };
        self.client.follow(&chain.spec);
        self.settle(&mut chain, &told).await;
        Ok(chain)
    }

    fn explain(&self, known: Option<&KnownChain>, mut told: Vec<ReportedSpec>) -> NoChain {
        let has_fallbacks = told.len() > self.main;
        if known.is_none() {
            told.truncate(self.main);
        }
        let failure = |(told, endpoint): (ReportedSpec, String)| match told {
            Err(failure) => Some(failure),
            Ok(spec) => {
                let known = known?;
                let same = known.admit(&spec).and(known.spec.require_same(&spec, present(&known.spec)));
                Some(EndpointFailure { endpoint, problem: beacon::Problem::OtherChain(same.err()?.into()) })
            }
        };
        let failures = told.into_iter().zip(self.client.endpoints()).filter_map(failure).collect();
        let cause = beacon::Error::Failed { request: "spec", failures };
        if cause.is_wrong_network() {
            let stored = self.file.path().exists().then(|| self.file.path().to_owned());
            return NoChain::Refused(Box::new(match stored {
                Some(path) => Error::OtherChain { cause, path },
                None => cause.into(),
            }));
        }
        NoChain::NotYet(match known.is_none() && has_fallbacks {
            true => format!("{cause}. A fallback cannot stand in before the chain's constants are stored"),
            false => cause.to_string(),
        })
    }

    /// Settles the forks that all main beacon nodes have finalized. The client does not use a beacon node whose forks differ, so
    /// that node reports no finalized epoch. Therefore nothing is settled while the main beacon nodes disagree, or while one of
    /// them is unreachable and might disagree.
    async fn settle(&self, chain: &mut KnownChain, told: &[ReportedSpec]) {
        if told[..self.main].iter().any(Result::is_err) {
            return;
        }
        let is_admitted =
            |position: &usize| told[*position].as_ref().is_ok_and(|spec| chain.admit(spec).is_ok());
        let asked =
            (0..self.main).filter(is_admitted).map(|position| self.client.finalized_epoch_at(position));
        if let Some(finalized) = join_all(asked).await.into_iter().min().flatten() {
            chain.settle(finalized, present(&chain.spec));
        }
    }

    /// Stores the chain that the node begins to follow. To be called when the slashing ledger has accepted its network, and
    /// before anything is signed.
    ///
    /// # Errors
    /// The disk fails, and the constants are neither built in nor stored yet.
    pub(crate) fn store_at_start(&self, chain: &KnownChain) -> Result<(), Error> {
        let is_built_in = chain_file::built_in(chain.spec.genesis.genesis_fork_version).is_some();
        match self.file.write(chain) {
            Err(error) if is_built_in || self.file.path().exists() => warn_of_disk(&error),
            written => written?,
        }
        Ok(())
    }

    /// Asks the beacon nodes once a slot, and requests a restart when the main ones have another fork schedule.
    pub(crate) async fn watch(self, mut chain: KnownChain, restart: RestartRequest) {
        let mut ticks = tokio::time::interval(Duration::from_millis(chain.spec.slot_duration_ms));
        ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        let (mut changed, mut warned, mut settled_in) = (0, BTreeMap::new(), present(&chain.spec));
        let mut reported = chain.spec.clone();
        loop {
            ticks.tick().await;
            let told = self.client.specs().await;
            let epoch = present(&chain.spec);
            if chain.spec.fork_at(epoch) != chain.spec.fork_at(settled_in) {
                self.client.recheck_idle_spares();
            }
            // A restart is due exactly when a start would choose another schedule.
            let main = answers(&told[..self.main]);
            let followed = chain.follow_at_start(&main, epoch);
            if let Some(spec) =
                followed.filter(|spec| chain.spec.require_same(spec, FAR_FUTURE_EPOCH).is_err())
            {
                changed =
                    if reported.require_same(&spec, FAR_FUTURE_EPOCH).is_ok() { changed + 1 } else { 1 };
                reported = spec.clone();
                if changed == ANSWERS {
                    // The next start may not wait for this schedule if a main one confirms the old one. Otherwise it waits for all, and
                    // one that is away now keeps its say.
                    if main.iter().flatten().any(|told| chain.spec.require_same(told, epoch).is_ok()) {
                        self.store(KnownChain { spec, settled: chain.settled }).await;
                    }
                    restart.request(RestartReason::Forks);
                }
                continue;
            }
            changed = 0;
            self.warn_of_other_forks(&chain.spec, &told, epoch, &mut warned);
            if std::mem::replace(&mut settled_in, epoch) != epoch {
                self.settle_and_store(&mut chain, &told).await;
            }
        }
    }

    async fn settle_and_store(&self, chain: &mut KnownChain, told: &[ReportedSpec]) {
        let before = chain.settled;
        self.settle(chain, told).await;
        if chain.settled != before {
            self.store(chain.clone()).await;
        }
    }

    async fn store(&self, chain: KnownChain) {
        let file = self.file.clone();
        if let Ok(Err(error)) = tokio::task::spawn_blocking(move || file.write(&chain)).await {
            warn_of_disk(&error);
        }
    }

    /// Warns once of each endpoint that agrees with the followed chain now, but schedules a future fork differently.
    fn warn_of_other_forks(
        &self,
        followed: &Spec,
        told: &[ReportedSpec],
        epoch: Epoch,
        warned: &mut BTreeMap<usize, String>,
    ) {
        for (position, (spec, endpoint)) in told.iter().zip(self.client.endpoints()).enumerate() {
            let Some(spec) = spec.as_ref().ok().filter(|spec| followed.require_same(spec, epoch).is_ok())
            else {
                continue;
            };
            let Err(difference) = followed.require_same(spec, FAR_FUTURE_EPOCH) else {
                warned.remove(&position);
                continue;
            };
            if warned.insert(position, difference.key.clone()).as_ref() != Some(&difference.key) {
                let eth::Difference { key, known, told } = difference;
                tracing::warn!(
                    topic = "app",
                    endpoint,
                    key,
                    told,
                    followed = known,
                    "this beacon node schedules other forks than the node follows, and is not used once they differ. Only \
                     --beacon-node-endpoints teach forks: check that all beacon nodes are up to date"
                );
            }
        }
    }
}

/// The chain to follow, if the answers yield one.
fn choose(
    known: Option<&KnownChain>,
    main: &[Option<&Spec>],
    fallbacks: &[Option<&Spec>],
) -> Option<KnownChain> {
    let first = || Some(KnownChain { spec: (*main.iter().flatten().next()?).clone(), settled: Epoch(0) });
    let known = known.cloned().or_else(first)?;
    let epoch = present(&known.spec);
    if let Some(spec) = known.follow_at_start(main, epoch) {
        return Some(KnownChain { spec, ..known });
    }
    // A fallback that agrees with what is known lets the node start with that.
    let agrees = |told: &Spec| known.admit(told).is_ok() && known.spec.require_same(told, epoch).is_ok();
    fallbacks.iter().copied().flatten().any(agrees).then_some(known)
}

fn answers(told: &[ReportedSpec]) -> Vec<Option<&Spec>> {
    told.iter().map(|told| told.as_ref().ok()).collect()
}

fn present(spec: &Spec) -> Epoch {
    EpochClock::of(spec).current_epoch()
}

fn warn_of_disk(error: &store::Error) {
    tracing::warn!(topic = "app", %error, "cannot store the chain's forks; the next start learns them from a beacon node again");
}

#[cfg(test)]
mod tests;
