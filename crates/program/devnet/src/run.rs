//! Runs a complete devnet: creates the cluster's files, starts the chain, the node processes and the validator clients, kills and restarts
//! nodes on schedule, and produces a report.
//!
//! 1. The options determine the cluster's files and the chain. The chain is either embedded, or a real one behind a beacon node.
//! 2. The nodes start from those files, each with its validator client.
//! 3. In each slot, the run performs the scheduled kills and restarts, reports one line of progress, and updates the duty totals (`Tally`).
//! 4. At the end, the totals go into the report.

mod access;
mod ceremony;
mod decisions;
mod distance;
mod embedded;
mod endpoints;
pub mod files;
mod foreign;
mod latency;
mod lines;
mod load;
pub mod nodes;
mod observed_chain;
mod options;
mod overload;
pub mod ports;
mod pq_keys;
mod programs;
mod progress;
pub mod readiness;
mod reasons;
mod record;
mod relay;
mod remote;
mod replacement;
mod report;
mod selected;
mod signed_by;
mod signing;
mod tally;
mod timing;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use duty::DutyKind;
use eth::{Slot, Spec};
use futures::future::join_all;
use tokio_util::sync::CancellationToken;

pub use distance::{BadBlocks, Distance, SlowNode};
pub use endpoints::{BeaconFault, NamedClients};
pub use foreign::{Foreign, PLACEHOLDERS};
pub use latency::Latencies;
pub use options::Options;
pub use progress::{Progress, SlotLine};
pub use record::Fraction;
pub use report::Report;
pub use signed_by::SignedBy;
pub use tally::{Blocks, Duties, Missed, Tally};

use mockchain::{ChainConfig, Clock};

use self::access::Access;
use self::embedded::Embedded;
use self::files::Files;
use self::lines::Lines;
use self::nodes::Nodes;
use self::observed_chain::ObservedChain;
use self::overload::{Delay, Overload, Setting, WaitMeter};
use self::relay::Relay;
use self::replacement::Replacement;
use self::signing::Signing;
use self::timing::Timing;
use crate::Error;
use crate::vc::UnsignedDataLog;

/// The maximum number of stalls (late wake-ups of the devnet itself) listed in the report.
const STALLS_KEPT: usize = 16;

/// Runs a cluster for the configured number of slots and returns a report. If `shutdown` is cancelled, the report covers the completed
/// slots. The nodes are always killed and reaped. Files are removed unless the options specify a directory.
///
/// # Errors
/// The options are invalid, a resource is unavailable (a port, a file, the executable), or the nodes do not become ready. A missed duty is
/// not an error: it appears in the report.
pub async fn run(
    options: Options,
    shutdown: CancellationToken,
    mut progress: impl FnMut(Progress),
) -> Result<Report, Error> {
    options.check()?;
    tokio::select! {
        // After a shutdown, `finish` still returns a report of the completed slots.
        biased;
        result = Run::start(&options, &mut progress) => {
            let run = result?;
            run.finish(&options, &shutdown, &mut progress).await
        }
        () = shutdown.cancelled() => Err(Error::Interrupted),
    }
}

struct Run {
    spec: Spec,
    clock: Clock,
    first: Slot,
    chain: ObservedChain,
    nodes: Nodes,
    access: Access,
    timing: Timing,
    /// The nodes that were running in each slot that has not been tallied yet.
    running: BTreeMap<Slot, Vec<usize>>,
    /// An address that one of the devnet's nodes connected to directly, bypassing the simulated network links. The final report lists this
    /// as a problem, because it distorts the run's timings and byte counts.
    bypassed: Option<SocketAddr>,
    signing: Signing,
    unsigned_data: Arc<UnsignedDataLog>,
    stalls: Vec<(Slot, Duration)>,
    wait_meter: WaitMeter,
    /// For each slot in which the machine was overloaded, how long the nodes waited for a CPU and how late the devnet's main loop woke up.
    delays: BTreeMap<Slot, Delay>,
    replacement: Option<Replacement>,
    pq_keys: Option<pq_keys::Preparation>,
    _relay: Option<Relay>,
    /// The cluster's files. Declared after `nodes`, so that they are removed only after the nodes have stopped.
    files: Files,
    /// The files of the clusters from before each operator replacement, oldest first.
    ///
    /// The first entry must live until the run ends. Dropping it deletes the original cluster's directory if that is temporary, and all
    /// later clusters are inside that directory.
    previous: Vec<Files>,
}

impl Run {
    async fn start(options: &Options, progress: &mut impl FnMut(Progress)) -> Result<Run, Error> {
        let remote = match &options.beacon_node {
            Some(url) => Some(remote::Remote::connect(url.clone()).await?),
            None => None,
        };
        progress(Progress::Preparing { nodes: options.nodes, validators: options.validators });
        let begun = Instant::now();
        let fork_version = match &remote {
            Some(remote) => remote.spec().genesis.genesis_fork_version,
            None => ChainConfig::genesis_fork_version(options.preset),
        };
        let files = files::create(options, fork_version).await?;
        let making = begun.elapsed();
        let chain = match remote {
            Some(remote) => {
                ObservedChain::Remote(Box::new(remote.with_validators(files.group_keys()).await?))
            }
            None => ObservedChain::Embedded(Box::new(Embedded::start(options, &files, making).await?)),
        };
        let relay = match options.needs_relay() {
            true => Some(Relay::start(options, files.directory()).await?),
            false => None,
        };
        let relay_url = options.relay.clone().or(relay.as_ref().map(Relay::url));
        let mut access = Access::new(&options.distance, &chain.beacon_nodes(options.nodes), relay_url);
        if let Some(relay) = &relay {
            access.lead_to_relay(relay.address, &relay.identity)?;
        }
        let mut nodes = Nodes::prepare_with(options, &files, &access)?;
        let (unsigned_data, spec) = (Arc::new(UnsignedDataLog::default()), chain.spec());
        files.describe_chain(options, &spec)?;
        let signing = Signing::start(options, &files, &mut nodes, &spec, &unsigned_data).await?;
        nodes.start_all()?;
        let clock = Clock::Wall { genesis_time: spec.genesis.genesis_time };
        progress(Progress::Starting { beacon_node: chain.url(), directory: files.directory().to_owned() });
        readiness::wait(&mut nodes, &signing.clients, &clock, options.beacon_node.is_none()).await?;
        let first =
            Slot(spec.slot_at_ns(clock.now_ns()).0 + if options.beacon_node.is_some() { 2 } else { 1 });
        let until_ns = spec.slot_start_ns(first).saturating_sub(clock.now_ns());
        let until = Duration::from_nanos(until_ns.max(0).unsigned_abs());
        progress(Progress::Ready { first, until, dashboard: nodes.monitor(0) });
        let pq_keys = options.izar().map(|_| {
            progress(Progress::MakingPqKeys);
            pq_keys::Preparation::begin(options, &files, &nodes, &chain.url(), &spec)
        });

        Ok(Run {
            pq_keys,
            spec,
            clock,
            first,
            chain,
            nodes,
            access,
            timing: Timing::default(),
            running: BTreeMap::new(),
            bypassed: None,
            signing,
            unsigned_data,
            stalls: Vec::new(),
            wait_meter: WaitMeter::default(),
            delays: BTreeMap::new(),
            replacement: None,
            _relay: relay,
            files,
            previous: Vec::new(),
        })
    }

    async fn finish(
        mut self,
        options: &Options,
        shutdown: &CancellationToken,
        progress: &mut impl FnMut(Progress),
    ) -> Result<Report, Error> {
        let mut tally = Tally::default();
        let finished = tokio::select! {
            result = self.slots(options, &mut tally, progress) => Some(result?),
            () = shutdown.cancelled() => None,
        };
        let programs = programs::collect(&self.nodes).await;
        let missed = tokio::select! {
            missed = reasons::explain(&self.nodes, &self.chain, &tally) => missed,
            () = shutdown.cancelled() => Vec::new(),
        };
        let mut problems = self.signing.problems();
        self.signing.stop().await;
        self.nodes.kill_all().await;
        problems.extend_from_slice(self.nodes.problems());
        problems.extend(self.bypassed.map(|address| {
            format!("a program connected to {address} and bypassed the simulated network links, so this run's timings and byte counts are \
                 invalid")
        }));
        if options.replace.is_some() && self.previous.is_empty() && finished.is_some() {
            problems.push(
                "no operator was replaced: the new key shares were not active by the last slot".to_owned(),
            );
        }
        let setting = Setting {
            slot_ms: self.spec.slot_duration_ms,
            is_embedded: options.beacon_node.is_none(),
            is_optimised: !cfg!(debug_assertions),
        };
        // A cluster without a quorum misses its duties on any machine.
        let has_quorum = usize::from(options.nodes).saturating_sub(options.most_dead()) >= self.files.quorum;
        let overload =
            if has_quorum { Overload::find(setting, &self.delays, &tally.missed_by_slot) } else { None };
        let report = Report {
            overload,
            timing: options.distance.is_given().then_some(self.timing),
            load: self.chain.embedded().map(|chain| chain.load.clone()),
            interrupted: finished.is_none(),
            nodes: options.nodes,
            validators: options.validators,
            builder: options.builder,
            slot_ms: self.spec.slot_duration_ms,
            first: self.first,
            tally,
            missed,
            not_observed: self.chain.not_observed(),
            chain_status: self.chain.status(),
            checks: self.chain.checks(),
            programs,
            disagreements: self.unsigned_data.disagreements(),
            heads_that_differ: self.unsigned_data.heads_that_differ(),
            problems,
            stalls: self.stalls,
            directory: options.dir.as_ref().map(|_| self.files.directory().to_owned()),
        };
        self.chain.stop().await;
        Ok(report)
    }

    /// Runs all slots, then waits a few more, because only later blocks show which of a slot's duties were included.
    async fn slots(
        &mut self,
        options: &Options,
        tally: &mut Tally,
        progress: &mut impl FnMut(Progress),
    ) -> Result<(), Error> {
        let lag = self.chain.lag();
        self.nodes.begin_usage();
        let mut sent_before = Vec::new();
        for number in 1..=options.slots + lag {
            let slot = Slot(self.first.0 + number - 1);
            self.clock.until(self.spec.slot_start_ns(slot)).await;
            if number == 1 {
                // The waiting during the nodes' start belongs to no slot.
                self.wait_meter.read(&self.nodes.process_ids());
                sent_before = self.sent();
                if let Some(chain) = self.chain.embedded() {
                    chain.begin_load();
                }
            }
            self.kill_and_restart(options, Slot(number), progress).await?;
            let running = self.nodes.monitors().into_iter().map(|(node, _)| node);
            self.running.insert(slot, running.collect());
            self.replace(options, slot, Slot(number), progress).await?;
            self.exit(options, Slot(number), progress).await;
            self.follow_pq_keys(slot, progress).await?;
            let end_ns = self.spec.slot_start_ns(Slot(slot.0 + 1));
            // The nodes are idle then. At the end of the slot this work would delay the next block and its votes.
            self.clock.until(end_ns - self.spec.slot_duration_ns() / 6).await;
            self.chain.prepare(slot).await;
            self.bypassed = self.bypassed.or_else(|| self.access.lines.as_ref()?.bypassed());
            let has_slept = self.clock.now_ns() < end_ns;
            self.clock.until(end_ns).await;
            self.measure_delay(slot, end_ns, has_slept, progress);
            self.nodes.detect_exits(progress);
            self.chain.observe(slot).await;
            if number <= options.slots {
                if let Some(chain) = self.chain.embedded() {
                    chain.add_load(slot);
                }
                progress(Progress::Slot(self.line(slot)));
                let sent = self.sent().into_iter().zip(&sent_before);
                self.timing.sent_per_slot = sent.map(|(sent, before)| (sent - before) / number).collect();
            }
            if number > lag {
                let over = Slot(slot.0 - lag);
                tally.add(over, &self.chain.record(over), &self.spec);
                if let Some(running) = self.running.remove(&over).filter(|_| options.distance.is_given()) {
                    self.timing.add(&self.spec, over, &self.chain.moments(over), &running, self.files.quorum);
                }
            }
        }
        Ok(())
    }

    /// Returns the bytes that each node has sent over the simulated network links.
    fn sent(&self) -> Vec<u64> {
        self.access.lines.as_ref().map(Lines::sent).unwrap_or_default()
    }

    /// Measures how much an overloaded machine delayed a slot. `due_ns` is when the devnet's main loop should have woken up.
    ///
    /// `has_slept` says whether the loop finished its work in time to sleep until then. If not, its lateness does not count as overload,
    /// because it may have been waiting for a slow beacon node.
    fn measure_delay(
        &mut self,
        slot: Slot,
        due_ns: i64,
        has_slept: bool,
        progress: &mut impl FnMut(Progress),
    ) {
        let late_ns = self.clock.now_ns().saturating_sub(due_ns);
        let late = Duration::from_nanos(late_ns.max(0).unsigned_abs());
        let delay = Delay {
            waited: self.wait_meter.read(&self.nodes.process_ids()),
            late: if has_slept { late } else { Duration::ZERO },
        };
        if delay.overloads(self.spec.slot_duration_ms) {
            self.delays.insert(slot, delay);
        }
        if late_ns > self.spec.slot_duration_ns() / 4 {
            if self.stalls.len() < STALLS_KEPT {
                self.stalls.push((slot, late));
            }
            progress(Progress::Stalled { slot, late });
        }
    }

    async fn kill_and_restart(
        &mut self,
        options: &Options,
        number: Slot,
        progress: &mut impl FnMut(Progress),
    ) -> Result<(), Error> {
        for (node, _) in options.kills.iter().filter(|(_, at)| *at == number) {
            self.nodes.kill(*node).await;
            progress(Progress::Killed { node: *node });
        }
        for (node, _) in options.switches.iter().filter(|(_, at)| *at == number) {
            self.nodes.switch(*node).await?;
            progress(Progress::Switched { node: *node, program: self.nodes.program(*node) });
        }
        for (node, _) in options.restarts.iter().filter(|(_, at)| *at == number) {
            self.nodes.restart(*node)?;
            progress(Progress::Restarted { node: *node });
        }
        Ok(())
    }

    /// Takes the next step in replacing the highest-numbered operator with a new one, if `options.replace` asks for that. The steps are to
    /// run the key ceremony, start the new cluster and stop the old one. Called once per slot.
    async fn replace(
        &mut self,
        options: &Options,
        slot: Slot,
        number: Slot,
        progress: &mut impl FnMut(Progress),
    ) -> Result<(), Error> {
        if options.replace == Some(number) {
            self.replacement = Some(Replacement::begin(options, &self.files, &self.spec));
            progress(Progress::Replacing);
        }
        let epoch = self.spec.epoch_of(slot);
        match self.replacement.take() {
            Some(Replacement::Waiting(next)) if next.first <= epoch => {
                // The old nodes have no more duties.
                std::mem::replace(&mut self.signing, next.signing).stop().await;
                std::mem::replace(&mut self.nodes, next.nodes).kill_all().await;
                self.previous.push(std::mem::replace(&mut self.files, next.files));
                progress(Progress::TakenOver);
            }
            Some(held @ Replacement::Ceremony(_)) => {
                let next = held.proceed(options, &self.access, &self.spec, &self.unsigned_data).await?;
                if let Replacement::Waiting(next) = &next {
                    progress(Progress::Waiting { first: next.first });
                }
                self.replacement = Some(next);
            }
            waiting => self.replacement = waiting,
        }
        Ok(())
    }

    async fn follow_pq_keys(&mut self, slot: Slot, progress: &mut impl FnMut(Progress)) -> Result<(), Error> {
        let Some(preparation) = &mut self.pq_keys else { return Ok(()) };

        if let Some(outcome) = preparation.outcome().await {
            self.pq_keys = None;
            return outcome.map(|()| progress(Progress::RegisteredPqKeys));
        }
        if !self.spec.has_bls(slot) {
            let why = "Izar has begun before the post-quantum keys were registered. Making them needs every node: schedule the fork later, \
                       or use fewer validators";
            return Err(Error::NotReady(why.to_owned()));
        }
        Ok(())
    }

    /// Submits the validator exits scheduled for this slot through all running nodes.
    async fn exit(&mut self, options: &Options, number: Slot, progress: &mut impl FnMut(Progress)) {
        let slot = Slot(self.first.0 + number.0 - 1);
        let epoch = self.spec.epoch_of(slot);
        for (validator, _) in options.exits.iter().filter(|(_, at)| *at == number) {
            self.chain.expect_exit(slot, *validator);
            let submitted =
                join_all(self.signing.clients.iter().map(|client| client.exit(*validator, epoch))).await;
            let taken = submitted.into_iter().filter(Result::is_ok).count();
            progress(Progress::Exiting { validator: *validator, taken });
        }
    }

    fn line(&self, slot: Slot) -> SlotLine {
        let record = self.chain.record(slot);
        // On a real chain, the latest known votes are those of the previous slot.
        let votes =
            if record.is_timed { &record } else { &self.chain.record(Slot(slot.0.saturating_sub(1))) };
        let proposals = record.completed(DutyKind::Proposer);
        SlotLine {
            slot,
            epoch: self.spec.epoch_of(slot),
            proposed: (proposals.whole > 0).then(|| proposals.is_whole()),
            attestations: votes.completed(DutyKind::Attester),
            aggregates: votes.completed(DutyKind::Aggregator),
            sync_messages: votes.completed(DutyKind::SyncMessage),
            contributions: votes.completed(DutyKind::SyncContribution),
            chain_status: self.chain.status(),
            nodes_up: self.nodes.up(),
            nodes: self.nodes.count(),
        }
    }
}
