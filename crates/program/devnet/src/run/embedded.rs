//! Starts the embedded chain, a mock beacon chain inside the devnet's process, and records which duties the cluster completed on it.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use bls::SecretKey;
use cluster::GroupKey;
use duty::DutyKind;
use eth::{Fork, Slot, Spec, SubcommitteeIndex, ValidatorIndex};
use mockchain::{
    BeaconNode, Chain, ChainConfig, ChainStatus, Counts, Endpoint, Proposed, Reorg, Scenario, SlotOutcome,
};
use url::Url;

use super::files::{FEE_RECIPIENT, Files, WITHDRAWAL};
use super::load::{EndpointLoad, Load};
use super::record::{BlockRecord, Due, Fraction, Record};
use super::timing::Moments;
use super::{Foreign, Options, selected};
use crate::{Error, pace};

/// The number of slots to wait before tallying a slot's duties. An aggregate may be included in either of the next two blocks, so the tally
/// waits for both.
pub(super) const LAG: u64 = 2;
/// The minimum time between starting the nodes and genesis, in seconds. More is added for the number of nodes and validators. The value
/// suits a machine with two idle CPUs, and is scaled up if the benchmark in `pace.rs` finds this machine slower.
const HEADSTART_SECONDS: u64 = 8;
/// Extra time before genesis for the nodes to find each other. It is added if they can connect only through a relay, or if some run an
/// implementation other than Phalanx, such as Charon.
const HEADSTART_DISCOVERY_SECONDS: u64 = 22;
/// Extra time before genesis if the devnet injects a beacon node fault from the start, so that the nodes are still ready for the first
/// slot.
///
/// On its first start, a Phalanx node waits six seconds for a faulty primary beacon node before giving up on it. This value doubles that
/// for a margin.
const HEADSTART_PAST_FAULT_SECONDS: u64 = 12;
/// Genesis is delayed by this many times the longest simulated round-trip time. With a margin, that lets the nodes connect and check their
/// slashing DBs against their peers' before the first slot.
const HEADSTART_ROUND_TRIPS: u64 = 30;
/// Genesis is delayed by one second per this many validators, to allow for a slower startup. All nodes decrypt their keystores at once,
/// which also slows down the mock chain on the same machine.
const VALIDATORS_A_SECOND: u64 = 400;

/// The mock beacon chain that runs inside the devnet's process. The chain schedules most of the cluster's duties. This struct also tracks
/// the expected duties that it does not schedule, such as requested exits and sync committee aggregations.
pub(super) struct Embedded {
    chain: Chain,
    pub(super) beacon_nodes: Vec<Vec<Endpoint>>,
    pub(super) load: Load,
    spec: Spec,
    keys: Vec<GroupKey>,
    secrets: Arc<Vec<SecretKey>>,
    /// Whether this devnet run uses builders. If so, the devnet expects builder registrations from the nodes, and counts a missing
    /// registration as a missed duty.
    builder: bool,
    /// The slot whose block is orphaned by the simulated reorg, or `None` if the run has no reorg.
    left_behind: Option<Slot>,
    has_sync_duties: bool,
    exits: BTreeMap<Slot, Vec<ValidatorIndex>>,
    contributors: BTreeMap<Slot, BTreeMap<SubcommitteeIndex, BTreeSet<ValidatorIndex>>>,
}

/// The results of the mock chain's validation of the messages that the cluster submitted, such as blocks and attestations.
#[derive(Clone, Debug)]
pub(crate) struct ChainChecks {
    pub(crate) counts: Counts,
    pub(crate) rejections: Vec<String>,
}

/// Returns the time to allow between starting the nodes and genesis, in seconds.
async fn headstart_seconds(options: &Options, validators: usize) -> u64 {
    let computing =
        HEADSTART_SECONDS + u64::from(options.nodes) / 2 + validators as u64 / VALIDATORS_A_SECOND;
    let measuring =
        tokio::task::spawn_blocking(move || pace::measure_time_for(Duration::from_secs(computing)));
    let mut seconds = measuring.await.expect("the measurement does not panic").as_secs();
    seconds *= u64::from(options.pace_factor);

    let is_plain = options.foreign.iter().all(Foreign::is_phalanx) && !options.relay_only;
    if !is_plain {
        seconds += HEADSTART_DISCOVERY_SECONDS;
    }
    seconds += HEADSTART_ROUND_TRIPS * u64::from(options.distance.longest_round_trip_ms()) / 1000;
    if options.distance.beacon_faults.iter().any(|fault| fault.from.is_none()) {
        seconds += HEADSTART_PAST_FAULT_SECONDS;
    }
    seconds
}

impl Embedded {
    /// Starts the mock chain, with genesis far enough ahead for the nodes to be ready. As on a large network, its blocks include an
    /// attestation only if an aggregator submitted it.
    ///
    /// `making` is how long it took to create the cluster's files. Genesis is delayed by that much, because with many validators or a slow
    /// machine, the nodes need about as long to verify the files and fetch their first duties.
    pub(super) async fn start(options: &Options, files: &Files, making: Duration) -> Result<Embedded, Error> {
        let keys = files.group_keys().to_vec();
        let headstart = headstart_seconds(options, keys.len()).await;
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
        let config = ChainConfig {
            preset: options.preset,
            slot_ms: options.slot_ms,
            genesis_time: now + headstart + making.as_secs(),
            validators: keys.iter().map(|key| key.0).collect(),
            withdrawal_credentials: vec![cluster::withdrawal_credentials(WITHDRAWAL, false); keys.len()],
            listen: SocketAddr::from(([127, 0, 0, 1], 0)),
            scenario: Scenario {
                only_aggregates: true,
                builder: options.builder,
                blobs: options.blobs,
                payload_kib: options.payload_kib,
                reorg: options.reorg.map(|at| Reorg { at, depth: 1 }),
                last_justified: options.last_justified,
                one_subcommittee_from: options.one_subcommittee_from,
                hides_sync_duties: options.no_sync_duties,
                slots_per_epoch: options.slots_per_epoch,
                forks: options.forks,
                ..Scenario::default()
            },
        };
        let spec = config.spec();
        let chain = Chain::start(config).await?;
        let mut beacon_nodes = Vec::new();
        for node in 0..usize::from(options.nodes) {
            let mut endpoints = Vec::new();
            for at in 0..options.distance.endpoints() {
                let clients = Some(options.clients_at(node, at));
                let endpoint = chain
                    .add_beacon_node(BeaconNode { clients, ..options.distance.beacon_node(node, at) })
                    .await?;
                for (fault, slots) in options.distance.faults(node, at) {
                    endpoint.add_during(fault, slots);
                }
                endpoints.push(endpoint);
            }
            beacon_nodes.push(endpoints);
        }
        let unused = vec![EndpointLoad::default(); options.distance.endpoints()];
        let load = Load { slots: 0, endpoints: vec![unused; beacon_nodes.len()] };
        let left_behind = options.reorg.map(|at| Slot(at.0 - 1));
        let (exits, contributors) = (BTreeMap::new(), BTreeMap::new());
        let secrets = files.secrets();
        Ok(Embedded {
            has_sync_duties: !options.no_sync_duties,
            chain,
            beacon_nodes,
            load,
            spec,
            keys,
            secrets,
            builder: options.builder,
            left_behind,
            exits,
            contributors,
        })
    }

    pub(super) fn url(&self) -> Url {
        self.chain.url()
    }

    pub(super) fn spec(&self) -> Spec {
        self.spec.clone()
    }

    pub(super) fn key(&self, validator: ValidatorIndex) -> Option<GroupKey> {
        self.keys.get(usize::try_from(validator.0).ok()?).copied()
    }

    pub(super) fn status(&self) -> ChainStatus {
        self.chain.status()
    }

    pub(super) fn checks(&self) -> ChainChecks {
        let messages = self.chain.messages();
        let rejections = messages.rejections().map(str::to_owned).collect();
        ChainChecks { counts: messages.counts(), rejections }
    }

    pub(super) async fn stop(self) {
        self.chain.stop().await;
    }

    pub(super) fn expect_exit(&mut self, slot: Slot, validator: ValidatorIndex) {
        self.exits.entry(slot).or_default().push(validator);
    }

    /// Resets the beacon nodes' request counters, so that startup requests are not attributed to a slot.
    pub(super) fn begin_load(&self) {
        self.beacon_nodes.iter().flatten().for_each(|endpoint| drop(endpoint.take_requests()));
    }

    /// Adds the slot that just ended to the load statistics: each beacon node's requests, and which one built the block.
    pub(super) fn add_load(&mut self, slot: Slot) {
        let built_by = self.chain.slot(slot).built_by;
        self.load.slots += 1;
        for (endpoint, load) in
            self.beacon_nodes.iter().flatten().zip(self.load.endpoints.iter_mut().flatten())
        {
            load.blocks += u64::from(built_by == Some(endpoint.node_in(slot).number));
            for (route, count) in endpoint.take_requests() {
                *load.requests.entry(route).or_default() += count;
            }
        }
    }

    /// Computes the slot's sync committee aggregators. This is slow for large committees, so it runs on a blocking thread.
    pub(super) async fn find_contributors(&mut self, slot: Slot) {
        if !self.has_sync_duties || !self.spec.has_bls(Slot(slot.0 + 1)) {
            return;
        }

        let (spec, positions) = (self.spec.clone(), self.chain.sync_committee(slot));
        let secrets = Arc::clone(&self.secrets);
        let work = move || selected::contributors(&spec, slot, &positions, &secrets);
        let contributors = tokio::task::spawn_blocking(work).await.expect("signing does not panic");
        self.contributors.insert(slot, contributors);
        while self.contributors.len() as u64 > LAG + 1 {
            self.contributors.pop_first();
        }
    }

    /// Builds a slot's duty record from the chain's message log. If the devnet's scheduled reorg drops a block, that does not count as a
    /// failure of the block's proposer or its attesters.
    pub(super) fn record(&self, slot: Slot) -> Record {
        let outcome = self.chain.slot(slot);
        let mut due = Vec::new();
        self.add_votes(slot, &outcome, &mut due);
        if self.has_sync_duties {
            self.add_sync(slot, &outcome, &mut due);
        }
        self.add_registrations(slot, &mut due);
        self.add_exits(slot, &mut due);
        self.add_payload(slot, &outcome, &mut due);
        let votes = outcome.attesters.iter().filter_map(|attester| attester.attested);
        let right = votes.clone().filter(|vote| Some(vote.head) == outcome.right_head).count() as u64;
        Record {
            due,
            block: outcome.proposal.map(|proposal| block(&proposal)),
            sync_bits: self.sync_bits(slot, &outcome),
            right_heads: self.is_kept(slot).then(|| Fraction { part: right, whole: votes.count() as u64 }),
            wrong_votes: self.is_kept(slot).then_some(outcome.wrong_votes),
            is_timed: true,
        }
    }

    pub(super) fn moments(&self, slot: Slot) -> Moments {
        let SlotOutcome { built_ns, proposal, attesters, .. } = self.chain.slot(slot);
        let of_node =
            |endpoints: &Vec<Endpoint>| endpoints.iter().map(|endpoint| endpoint.node_in(slot)).collect();
        Moments {
            beacon_nodes: self.beacon_nodes.iter().map(of_node).collect(),
            built_ns,
            block_ns: proposal.map(|proposal| (proposal.arrived_ns, proposal.imported_ns)),
            attestations_ns: attesters
                .iter()
                .filter_map(|attester| Some(attester.attested?.arrived_ns))
                .collect(),
        }
    }

    /// Appends the slot's expected proposal, attestation and aggregation duties to the list `due`, each with its result from `outcome`.
    fn add_votes(&self, slot: Slot, outcome: &SlotOutcome, due: &mut Vec<Due>) {
        due.push(Due {
            kind: DutyKind::Proposer,
            validator: Some(self.chain.proposer(slot)),
            begin_ns: Some(0),
            arrived_ns: outcome.proposal.map(|proposal| proposal.arrived_ns),
            included: self
                .is_kept(slot)
                .then(|| outcome.proposal.is_some_and(|proposal| outcome.right_head == Some(proposal.root))),
        });
        let is_last_with_bls = self.spec.has_bls(slot) && !self.spec.has_bls(Slot(slot.0 + 1));
        let begin_ns = Some(head_or(outcome, self.spec.attestation_due_ns(slot)));
        due.extend(outcome.attesters.iter().map(|attester| Due {
            kind: DutyKind::Attester,
            validator: Some(attester.validator),
            begin_ns,
            arrived_ns: attester.attested.map(|attested| attested.arrived_ns),
            included: (!is_last_with_bls).then_some(attester.included.is_some()),
        }));
        due.extend(outcome.aggregates.iter().map(|aggregate| Due {
            kind: DutyKind::Aggregator,
            validator: aggregate.aggregator,
            begin_ns: Some(self.spec.aggregate_due_ns(slot)),
            arrived_ns: aggregate.aggregated.map(|aggregated| aggregated.arrived_ns),
            included: None,
        }));
    }

    /// Adds the slot's Gloas duties to `due`:
    ///
    /// - The proposer preferences.
    /// - The proposer's signed authentication for requesting bids, if the cluster uses builders.
    /// - The execution payload, if the cluster built it. A builder reveals its own payload.
    /// - The payload attestations.
    fn add_payload(&self, slot: Slot, outcome: &SlotOutcome, due: &mut Vec<Due>) {
        if self.spec.fork_at(self.spec.epoch_of(slot)) < Fork::Gloas {
            return;
        }
        // Nobody can sign the preferences for the first slot of Izar in time.
        if self.spec.has_bls(Slot(slot.0.saturating_sub(1))) == self.spec.has_bls(slot) {
            due.push(Due {
                kind: DutyKind::ProposerPreferences,
                validator: Some(self.chain.proposer(slot)),
                begin_ns: None,
                // They come before the slot.
                arrived_ns: outcome.preferences.map(|_| 0),
                included: None,
            });
        }
        if self.builder && self.spec.has_bls(slot) {
            let is_shown = self.chain.messages().builder_requests(slot).next().is_some();
            due.push(Due {
                kind: DutyKind::BuilderRequests,
                validator: Some(self.chain.proposer(slot)),
                begin_ns: None,
                arrived_ns: is_shown.then_some(0),
                included: None,
            });
        }
        if let Some(payload) = outcome.payload.filter(|payload| payload.is_own) {
            due.push(Due {
                kind: DutyKind::Payload,
                validator: Some(self.chain.proposer(slot)),
                begin_ns: outcome.proposal.map(|proposal| proposal.arrived_ns),
                arrived_ns: payload.revealed.map(|revealed| revealed.arrived_ns),
                included: payload.is_built_on.filter(|_| self.is_kept(slot)),
            });
        }
        due.extend(outcome.payload_voters.iter().map(|voter| Due {
            kind: DutyKind::PayloadAttestation,
            validator: Some(voter.validator),
            begin_ns: Some(self.spec.payload_due_ns()),
            arrived_ns: voter.voted.map(|voted| voted.arrived_ns),
            included: voter.is_included.filter(|_| self.is_kept(slot)),
        }));
    }

    /// Returns true unless the scenario's reorg drops this slot's block.
    fn is_kept(&self, slot: Slot) -> bool {
        self.left_behind != Some(slot)
    }

    /// Appends the slot's expected sync committee messages and contributions to the list `due`, each with its result from `outcome`.
    fn add_sync(&self, slot: Slot, outcome: &SlotOutcome, due: &mut Vec<Due>) {
        let begin_ns = Some(head_or(outcome, self.spec.sync_message_due_ns(slot)));
        due.extend(outcome.sync_members.iter().map(|member| Due {
            kind: DutyKind::SyncMessage,
            validator: Some(member.validator),
            begin_ns,
            arrived_ns: member.signed.map(|signed| signed.arrived_ns),
            included: None,
        }));
        let done = outcome.contributions.iter().filter_map(|contribution| {
            let place = (contribution.subcommittee, contribution.aggregator?);
            Some((place, contribution.contributed?.arrived_ns))
        });
        let done: BTreeMap<(SubcommitteeIndex, ValidatorIndex), i64> = done.collect();
        for (subcommittee, members) in self.contributors.get(&slot).into_iter().flatten() {
            due.extend(members.iter().map(|member| Due {
                kind: DutyKind::SyncContribution,
                validator: Some(*member),
                begin_ns: Some(self.spec.contribution_due_ns(slot)),
                arrived_ns: done.get(&(*subcommittee, *member)).copied(),
                included: None,
            }));
        }
    }

    /// If `slot` is the first of its epoch, adds one builder registration per active validator to `due`, the list of duties expected in
    /// that slot. Adds nothing if builders are not used, or from Gloas on.
    fn add_registrations(&self, slot: Slot, due: &mut Vec<Due>) {
        let epoch = self.spec.epoch_of(slot);
        // Since Gloas builders read preferences instead.
        let is_over = self.spec.fork_at(epoch) >= Fork::Gloas;
        if !self.builder || is_over || self.spec.first_slot(epoch) != slot {
            return;
        }
        let messages = self.chain.messages();
        let came: BTreeMap<ValidatorIndex, i64> = messages
            .registrations(epoch)
            .map(|(validator, registered)| (validator, registered.arrived_ns))
            .collect();
        let validators = (0..self.keys.len() as u64).map(ValidatorIndex);
        due.extend(validators.filter(|validator| self.chain.is_active(*validator, epoch)).map(|validator| {
            Due {
                kind: DutyKind::BuilderRegistration,
                validator: Some(validator),
                begin_ns: None,
                arrived_ns: came.get(&validator).copied(),
                included: None,
            }
        }));
    }

    fn add_exits(&self, slot: Slot, due: &mut Vec<Due>) {
        let Some(requested) = self.exits.get(&slot) else { return };
        let messages = self.chain.messages();
        for validator in requested {
            let exited =
                messages.exits().find(|(leaving, _)| leaving == validator).map(|(_, exited)| *exited);
            due.push(Due {
                kind: DutyKind::Exit,
                validator: Some(*validator),
                begin_ns: None,
                arrived_ns: exited.map(|_| 0),
                included: Some(exited.is_some_and(|exited| exited.included.is_some())),
            });
        }
    }

    /// Returns the fraction of the slot's sync committee bits that were included. Subcommittees without a selected aggregator are not
    /// counted.
    fn sync_bits(&self, slot: Slot, outcome: &SlotOutcome) -> Option<Fraction> {
        let size = self.spec.preset.sync_subcommittee_size();
        let contributors = self.contributors.get(&slot).filter(|_| self.is_kept(slot))?;
        let gathered = contributors.values().filter(|members| !members.is_empty()).count() as u64;
        Some(Fraction { part: outcome.sync_positions_included? as u64, whole: gathered * size })
    }
}

fn block(proposal: &Proposed) -> BlockRecord {
    let Proposed { blinded, blobs, fee_recipient, .. } = *proposal;
    BlockRecord { blinded, blobs, fees_right: fee_recipient == FEE_RECIPIENT }
}

/// Returns when an attestation or sync message duty starts: when the slot's block is imported, or at `due_ns` if that is earlier or there
/// is no block. Both `due_ns` and the result are in nanoseconds into the slot.
fn head_or(outcome: &SlotOutcome, due_ns: i64) -> i64 {
    outcome.proposal.map_or(due_ns, |proposal| proposal.imported_ns.min(due_ns))
}
