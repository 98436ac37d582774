//! Determines the chain configuration that a node follows, and watches for changes in its beacon nodes' fork schedules.
//!
//! Only the operator's main beacon nodes can change the fork schedule, and a fork that is already finalized can never change
//! ([`KnownChain`] has the rules). Beacon nodes configured as backups (fallbacks or spares) have no say, because they are often a provider
//! that several operators share.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use beacon::EndpointFailure;
use beacon::client::Client;
use diagnosis::facts::ForkDissent;
use diagnosis::findings::fork_dissent_text;
use eth::{Difference, Epoch, FAR_FUTURE_EPOCH, KnownChain, Spec};
use futures::future::join_all;
use store::chain_file::{self, ChainFile};
use store::clock::{Clock, EpochClock};

use crate::Error;
use crate::keeper::link::Link;
use crate::keeper::request::Request;
use crate::restart::{RestartReason, RestartRequest};
use crate::status::Status;

/// How many consecutive polls must report the same new fork schedule, different from the one in use, before the node restarts to adopt it.
const CONFIRMATIONS: u32 = 3;

/// How often the beacon nodes are polled while they all respond, and the fork schedule stays the same. Otherwise they are polled each slot.
const POLLS_AN_EPOCH: u64 = 8;

/// How long a starting node waits for the beacon nodes to report their finalized epoch. The node uses that epoch to record which hard forks
/// can no longer be rescheduled.
///
/// The record is also updated in each epoch, so after this timeout the node starts anyway. The value equals the default time after which a
/// beacon node request counts as overdue.
const SETTLING_AT_START: Duration = Duration::from_secs(2);

type ReportedSpec = Result<Spec, EndpointFailure>;

/// Fetches the chain's constants and fork schedule from this node's beacon nodes, and watches the schedule for changes.
#[derive(Clone)]
pub(crate) struct BeaconNodes {
    pub(crate) client: Client,
    /// The number of main beacon nodes, which come first among the client's endpoints. The remaining endpoints are backups. Only a main
    /// beacon node can change the fork schedule that this node follows.
    pub(crate) main: usize,
    pub(crate) file: ChainFile,
    /// The link to the keeper, the process that holds the key shares. The node asks the keeper to save the chain's constants and fork
    /// schedule in `chain.json`.
    pub(crate) keeper: Link,
}

/// Why a node cannot start following a chain.
pub(crate) enum NoChain {
    /// No usable beacon node has responded yet. Holds the reason.
    NotYet(String),
    /// The beacon nodes are on the wrong network, so retrying does not help.
    Refused(Box<Error>),
}

impl BeaconNodes {
    /// Makes one attempt to get the chain's constants and fork schedule from the beacon nodes. On success, `self.client` uses that
    /// configuration from then on.
    ///
    /// `known` is the built-in or stored configuration, if there is one. A beacon node must match its constants and finalized forks, but
    /// may update its later forks.
    ///
    /// Fails if no beacon node reports a usable configuration.
    pub(crate) async fn find_chain(&self, known: Option<&KnownChain>) -> Result<KnownChain, NoChain> {
        // A hung beacon node does not delay the start once a main one confirms the known schedule. Anything else is decided only when
        // all have had their time, as in `watch`, or by the first main one if nothing is known.
        let names = self.main_names();
        let is_enough = |reported: &[Option<&Spec>]| match known {
            Some(known) => {
                let mut known = known.clone();
                let main = &reported[..self.main];
                known.record_forks(&names, main);
                let chosen = known.choose(&names, main, present(&known.spec));
                chosen.is_some_and(|spec| known.spec.require_same(&spec, FAR_FUTURE_EPOCH).is_ok())
            }
            None => reported[0].is_some(),
        };
        // The first round ends at the usual timeout, so that a hung beacon node does not hold up a start that the others can serve.
        let hurried = self.client.until(tokio::time::Instant::now());
        let mut reported = hurried.specs_until(is_enough).await;
        let is_late = |reported: &ReportedSpec| {
            reported.as_ref().is_err_and(|failure| matches!(failure.problem, beacon::Problem::TimedOut(_)))
        };
        if choose(known, &names, &responses(&reported)).is_none() && reported.iter().any(is_late) {
            reported = self.client.specs_until(is_enough).await;
        }
        let Some(mut chain) = choose(known, &names, &responses(&reported)) else {
            return Err(self.explain(known, reported));
        };
        self.client.follow(&chain.spec);
        // The running node settles the forks in each epoch, so a lost request must not hold up its start.
        let _ = tokio::time::timeout(SETTLING_AT_START, self.settle(&mut chain, &reported)).await;
        Ok(chain)
    }

    /// Returns a unique name for each main (neither fallback nor spare) beacon node, for use in the stored chain configuration,
    /// `chain.json`.
    ///
    /// A name is the node's URL without its secret parts, so two nodes can have the same one. A repeated name gets the node's position
    /// appended.
    fn main_names(&self) -> Vec<String> {
        let names = &self.client.endpoints()[..self.main];
        let distinct = |(position, name): (usize, &String)| {
            if names[..position].contains(name) { format!("{name} {position}") } else { name.clone() }
        };
        names.iter().enumerate().map(distinct).collect()
    }

    fn explain(&self, known: Option<&KnownChain>, mut reported: Vec<ReportedSpec>) -> NoChain {
        let has_fallbacks = reported.len() > self.main;
        if known.is_none() {
            reported.truncate(self.main);
        }
        let failure = |(reported, endpoint): (ReportedSpec, String)| match reported {
            Err(failure) => Some(failure),
            Ok(spec) => {
                let known = known?;
                let same = known.admit(&spec).and(known.spec.require_same(&spec, present(&known.spec)));
                Some(EndpointFailure { endpoint, problem: beacon::Problem::OtherChain(same.err()?.into()) })
            }
        };
        let failures = reported.into_iter().zip(self.client.endpoints()).filter_map(failure).collect();
        let cause = beacon::Error::Failed { request: "spec", failures };
        if cause.is_wrong_network() {
            let path = self.file.path();
            let error =
                if path.exists() { Error::OtherChain { cause, path: path.to_owned() } } else { cause.into() };
            return NoChain::Refused(Box::new(error));
        }
        NoChain::NotYet(if known.is_none() && has_fallbacks {
            format!("{cause}. Fallback beacon nodes cannot be used until the chain config has been saved")
        } else {
            cause.to_string()
        })
    }

    /// Makes the fork schedule permanent up to the epoch that all main (non-backup) beacon nodes have finalized. Returns the highest
    /// finalized epoch that one of them reported.
    ///
    /// Nothing is made permanent if a main beacon node is unreachable or its finalized epoch is unknown, because that beacon node might
    /// have a different schedule. But a beacon node is ignored if it contradicts the chain's constants or a fork that is already permanent.
    async fn settle(&self, chain: &mut KnownChain, reported: &[ReportedSpec]) -> Option<Epoch> {
        if reported[..self.main].iter().any(Result::is_err) {
            return None;
        }
        let is_admitted =
            |position: &usize| reported[*position].as_ref().is_ok_and(|spec| chain.admit(spec).is_ok());
        let requested =
            (0..self.main).filter(is_admitted).map(|position| self.client.finalized_epoch_at(position));
        let responses = join_all(requested).await;
        if let Some(finalized) = responses.iter().copied().min().flatten() {
            chain.settle(finalized, present(&chain.spec));
        }
        responses.into_iter().max().flatten()
    }

    /// Polls the beacon nodes, and requests a restart of this node when the main (non-fallback) beacon nodes report a new
    /// fork schedule. The cluster's nodes restart in turns, so that they are not all offline at once: `wait_for_turn` receives the new
    /// schedule, and completes when this node may restart.
    pub(crate) async fn watch<F: Future<Output = ()>>(
        self,
        mut chain: KnownChain,
        restart: RestartRequest,
        status: Arc<Status>,
        wait_for_turn: impl Fn(Spec) -> F,
    ) {
        let slot = Duration::from_millis(chain.spec.slot_duration_ms);
        let mut ticks = Clock::new(chain.spec.genesis.genesis_time).on_heartbeats(slot, &chain.spec);
        let (mut changed, mut slots_to_skip) = (0, 0);
        let mut dissent = BTreeMap::new();
        let mut settled_in = present(&chain.spec);
        let mut reported = chain.spec.clone();
        let names = self.main_names();
        loop {
            ticks.tick().await;
            if slots_to_skip > 0 {
                slots_to_skip -= 1;
                continue;
            }

            let announced = self.client.specs().await;
            let epoch = present(&chain.spec);
            if chain.spec.fork_at(epoch) != chain.spec.fork_at(settled_in) {
                self.client.recheck_idle_spares();
            }
            // A restart is due exactly when a start would choose another schedule.
            let main = responses(&announced[..self.main]);
            if chain.record_forks(&names, &main) {
                self.store(chain.clone()).await;
            }
            let followed = chain.choose(&names, &main, epoch);
            if let Some(spec) =
                followed.filter(|spec| chain.spec.require_same(spec, FAR_FUTURE_EPOCH).is_err())
            {
                changed =
                    if reported.require_same(&spec, FAR_FUTURE_EPOCH).is_ok() { changed + 1 } else { 1 };
                reported = spec.clone();
                if changed == CONFIRMATIONS {
                    // The next start may not wait for this schedule if a main one confirms the old one. Otherwise it waits for all, and
                    // one that is away now keeps its say.
                    if main
                        .iter()
                        .flatten()
                        .any(|announced| chain.spec.require_same(announced, epoch).is_ok())
                    {
                        self.store(KnownChain { spec, ..chain.clone() }).await;
                    }
                    wait_for_turn(reported.clone()).await;
                    restart.request(RestartReason::Forks);
                }
                continue;
            }
            changed = 0;
            if announced.iter().all(Result::is_ok) {
                slots_to_skip = (chain.spec.slots_per_epoch / POLLS_AN_EPOCH).saturating_sub(1);
            }
            let found = self.find_dissent(&chain, &announced, &mut dissent);
            status.update(|state| state.fork_dissent = found);
            if std::mem::replace(&mut settled_in, epoch) != epoch {
                let finalized = self.settle_and_store(&mut chain, &announced).await;
                status.update(|state| state.finality = finalized.map(|finalized| (epoch, finalized)));
            }
        }
    }

    async fn settle_and_store(&self, chain: &mut KnownChain, reported: &[ReportedSpec]) -> Option<Epoch> {
        let before = chain.settled;
        let finalized = self.settle(chain, reported).await;
        if chain.settled != before {
            self.store(chain.clone()).await;
        }
        finalized
    }

    async fn store(&self, chain: KnownChain) {
        if let Err(error) = self.keeper.notify(Request::StoreChain(chain_file::to_json(&chain))).await {
            chain_file::warn_of_disk(&error);
        }
    }

    /// Returns the beacon nodes whose fork schedule differs from this node's, or `None` if there are none. Logs a warning whenever the
    /// differences change.
    ///
    /// `dissent` holds each beacon node's last reported difference, and the caller keeps it between calls. A beacon node that becomes
    /// unreachable thus stays in the result.
    fn find_dissent(
        &self,
        chain: &KnownChain,
        reported: &[ReportedSpec],
        dissent: &mut BTreeMap<usize, Difference>,
    ) -> Option<ForkDissent> {
        let endpoints = self.client.endpoints();
        let before = dissent.clone();
        let mut agreeing = Vec::new();
        for (position, reported) in reported.iter().enumerate() {
            let Ok(spec) = reported else { continue };
            match chain.spec.require_same(spec, FAR_FUTURE_EPOCH) {
                // A beacon node on another chain is a separate problem.
                Err(difference) if chain.admit(spec).is_ok() => _ = dissent.insert(position, difference),
                Err(_) => _ = dissent.remove(&position),
                Ok(()) => {
                    dissent.remove(&position);
                    agreeing.push(endpoints[position].clone());
                }
            }
        }
        if dissent.is_empty() {
            return None;
        }
        let differing =
            dissent.iter().map(|(position, difference)| (endpoints[*position].clone(), difference.clone()));
        let found = ForkDissent { differing: differing.collect(), agreeing };
        if *dissent != before {
            let sides = fork_dissent_text(&found);
            tracing::warn!(
                topic = "app",
                sides,
                help = "it will not be used once the schedules diverge. Look up the network's current fork schedule and update any \
                        beacon node that is out of date",
                "Beacon node has a different fork schedule"
            );
        }
        Some(found)
    }
}

/// Chooses the chain configuration for the node to start with.
///
/// The main (non-backup) beacon nodes decide, by the rules of `KnownChain::choose`. They may change the unfinalized forks of `known`, the
/// built-in or stored configuration. Without `known`, the first main beacon node that responded supplies that baseline.
///
/// If no main beacon node has a usable configuration, the baseline is returned, provided that some beacon node agrees with it. A backup is
/// enough for that. Otherwise the result is `None`.
///
/// `names` lists the main beacon nodes. `reported` has each beacon node's configuration if it responded, with the main ones first.
fn choose(known: Option<&KnownChain>, names: &[String], reported: &[Option<&Spec>]) -> Option<KnownChain> {
    let main = &reported[..names.len()];
    let first = || Some(KnownChain::new((*main.iter().flatten().next()?).clone(), Epoch(0)));
    let mut known = known.cloned().or_else(first)?;
    let epoch = present(&known.spec);
    known.record_forks(names, main);
    if let Some(spec) = known.choose(names, main, epoch) {
        return Some(KnownChain { spec, ..known });
    }
    // A fallback or an outdated beacon node that agrees with what is known lets the node start with that.
    let agrees =
        |reported: &Spec| known.admit(reported).is_ok() && known.spec.require_same(reported, epoch).is_ok();
    if reported.iter().copied().flatten().any(agrees) { Some(known) } else { None }
}

fn responses(reported: &[ReportedSpec]) -> Vec<Option<&Spec>> {
    reported.iter().map(|reported| reported.as_ref().ok()).collect()
}

fn present(spec: &Spec) -> Epoch {
    EpochClock::of(spec).current_epoch()
}

#[cfg(test)]
mod tests;
