//! The engine's top level: routes each input to its handler, and cleans up expired duties.

mod aggregate;
mod agree;
mod beacon_nodes;
mod bids;
mod block_copy;
mod brake;
mod chain;
mod delays;
mod doppelganger;
mod evidence;
mod fan_out;
mod follow;
mod freshness;
mod gap;
mod gate;
mod gather;
mod hasten;
mod holdings;
mod keepers;
mod leaving;
mod notes;
mod pace;
mod payloads;
mod proofs;
mod publish;
mod report;
mod rollback;
mod select;
mod serve;
mod statuses;
mod submit;
mod sync_head;
mod timers;
mod unanimous;
mod values;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bls::ShareIndex;
use cluster::GroupKey;
use eth::{Root, Slot};
use qbft::{PeerIndex, Role, Time};

pub use self::holdings::Holdings;
use crate::agreement::Agreement;
use crate::chain::Heads;
use crate::clocks::{ClockAction, Clocks};
use crate::config::{Config, share_of};
use crate::duties::Duties;
use crate::guards::{Guarded, Guards};
use crate::kinds::{View, randao_reveal, steps};
use crate::missed::{Progress, miss_cause};
use crate::presence::Presence;
use crate::priority::CommonPriorities;
use crate::schedule::Schedule;
use crate::selections::SelectionRequest;
use crate::selections::Selections;
use crate::start_state::StartState;
use crate::state::DutyState;
use crate::window::Window;
use crate::{
    Assignment, ClientQuery, ClientResponse, Content, Duty, DutyKind, EngineEvent, Input, JobId, Output,
    Partial, Reason, RequestId,
};

/// The maximum number of concurrent background jobs that verify or combine signatures. At this limit, new signatures that the validator
/// client submits are rejected.
const MAX_JOBS: usize = 4_096;

/// How many slots the duty engine waits for a background job, which verifies or combines signatures, before it treats the job as lost.
const JOB_TIMEOUT_SLOTS: u64 = 2;

/// A duty that this node expects, and has reported neither as done nor as missed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OpenDuty {
    pub duty: Duty,
    /// The validators that have not completed the duty yet.
    pub keys: BTreeSet<GroupKey>,
    /// The root of the block that the cluster has decided on. `None` if the duty is not a block proposal, if this node does not know the
    /// decision, or if this node has rejected the block.
    pub decided_block: Option<Root>,
}

/// The deterministic state machine that runs all of a node's duties, from their start to their publication. The caller passes each event to
/// [`step`](Engine::step) as an input, and performs the I/O that the outputs request.
///
/// # Startup
///
/// 1. Create the engine with [`new`](Engine::new), from the [`StartState`] that the node's files give.
/// 2. Pass in [`Input::Tick`], which makes the engine request the duties.
/// 3. Pass in the rest of the saved state: the record of slashed validators ([`Input::Brake`]), changed fee recipients
///    ([`Input::FeeRecipients`]), and aggregator selection proofs ([`Input::Partials`]).
///
/// # What the caller must do
///
/// - Execute the outputs in order.
/// - Sign each consensus message addressed to all peers, and feed it back as [`Input::Consensus`] before the next event.
/// - After every event, read [`deadline`](Engine::deadline) again. Pass in [`Input::Tick`] at that time if nothing else has happened.
/// - Respond to each output with the input given in its documentation, even after a failure. A missing response can stall the duty or the
///   doppelganger check. The engine has no timeout for beacon node queries ([`Output::Fetch`], [`Output::CheckBlock`],
///   [`Output::CheckLiveness`], [`Output::SearchBlocks`], [`Output::VerifySighting`]) or slashing DB queries ([`Output::Consult`],
///   [`Output::Permit`]).
/// - Authenticate the peer named in an input, and verify the signatures of consensus messages and their justifications. Partial signatures
///   need not be verified beforehand.
/// - Give each validator client request a new [`RequestId`].
/// - Ensure that the hash, bytes and content of each consensus [`Value`](crate::Value) match each other.
///
/// # What the engine promises
///
/// - It performs no I/O and reads no clock. The same configuration, saved state, inputs and times give the same outputs.
/// - It sends a partial signature of an attestation or a block only after the slashing DB has allowed that signing root
///   ([`Input::Permitted`]).
/// - It responds to each validator client request with an [`Output::Respond`], which is a rejection if the request timed out.
/// - It does not wait forever for signatures to be verified or combined. If such a job starts in slot n, the engine abandons the job in
///   slot n + 2, and ignores a later result.
/// - It sends no consensus votes for a slot that started before the engine was created, since the previous run may have voted in that slot.
pub struct Engine {
    config: Config,
    window: Window,
    now: Time,
    /// When this process started. The node does not vote in consensus instances that may have started earlier, because it could contradict
    /// votes that its previous process sent.
    began: Time,
    first_connected: Option<Time>,
    /// When the graceful shutdown began, or `None` if none was requested. During the shutdown, the node tells its peers not to wait for it
    /// as consensus leader, and stays up briefly to finish any block proposal.
    leaves_since: Option<Time>,
    schedule: Schedule,
    heads: Heads,
    beacon: beacon_nodes::BeaconWatch,
    clocks: Clocks,
    guards: Guards,
    duties: Duties,
    connected: BTreeSet<PeerIndex>,
    presence: Presence,
    announced: statuses::Announced,
    pace: pace::Pace,
    /// For each duty kind, how many times to double the base round timeout when the next consensus instance starts.
    ///
    /// Within an instance, the timeout doubles when rounds keep timing out. If every instance started from the base timeout again, each
    /// would lose its first rounds on a slow network. So an instance inherits the count from the previous one of its kind.
    doublings: BTreeMap<DutyKind, u32>,
    /// Whether each peer accepts a consensus proposal with several sync contributions for one validator, one per subcommittee. A peer has
    /// no entry until it has reported which formats it supports.
    plural_readers: BTreeMap<PeerIndex, bool>,
    /// The versions, protocols and block types that the nodes last agreed they have in common. They negotiate these by exchanging ranked
    /// lists of what each supports, which Charon calls the priority protocol.
    common: Option<Arc<CommonPriorities>>,
    selections: Selections,
    gathering: unanimous::Gathering,
    /// The running background jobs that verify or combine signatures, each with the slot in which it started.
    jobs: BTreeMap<JobId, (Slot, Job)>,
    next_job: u64,
    swept: Slot,
}

/// A signature verification or combination that the engine has handed to a worker. Holds what the engine needs to process the result.
enum Job {
    /// Combining the duty's partial signatures into complete ones. `assignments` names the validator (and sync subcommittee, if any) of
    /// each signature to produce. `since` is when the job started.
    Combine { duty: Duty, assignments: Vec<Assignment>, since: Time },
    /// Verifying the partial signatures that the validator client has submitted to this node.
    Submission { request: RequestId, items: Vec<SubmittedItem> },
    /// Verifying the partial RANDAO reveal in the validator client's request for a block.
    Randao { request: RequestId, slot: Slot, key: GroupKey, partial: Box<Partial> },
    /// Verifying the fully signed (not partial) selection proofs found in a peer's aggregates or sync contributions. From these, a node
    /// that missed the partial proofs learns which validators are aggregators.
    Proofs(Vec<proofs::ShownProof>),
    /// Verifying one of a peer's partial signatures from `epoch` against its public key share in this node's cluster lock. After a gap or a
    /// restore from backup, this shows whether the peer is signing with the same key shares.
    Share { peer: PeerIndex, epoch: eth::Epoch },
    /// Verifying the aggregator selection proofs that the validator client signed with this node's key shares. The client submits these
    /// partial proofs to get the cluster's combined proofs in return.
    Selections {
        request: RequestId,
        selection_request: SelectionRequest,
        items: Vec<(Duty, GroupKey, Partial)>,
    },
}

/// One item of a validator client's submission: rejected, already known, or waiting for signature verification.
#[expect(clippy::large_enum_variant, reason = "of a submission nearly every item is of the large kind")]
enum SubmittedItem {
    Refused(Reason),
    Known,
    Verifying {
        duty: Duty,
        key: GroupKey,
        signing_root: Root,
        partial: Partial,
        /// The selection proof embedded in a submitted aggregate or sync contribution, which needs verifying too. `None` if there is none,
        /// or if it equals the combined selection proof that this node already has.
        proof: Option<Box<submit::EmbeddedProof>>,
    },
}

impl Engine {
    /// Creates an engine that starts at `now`. It produces no outputs until the first [`step`](Engine::step).
    ///
    /// # Panics
    /// Panics if the threshold is below [`qbft::minimum_threshold`] for the number of peers.
    pub fn new(config: Config, start: &StartState, now: Time) -> Engine {
        assert!(
            config.threshold >= qbft::minimum_threshold(config.peers),
            "a threshold below the quorum lets an equivocating peer complete two signatures"
        );
        let window = Window::new(config.spec.clone());
        let validators = config.validators.keys().copied().collect();
        let node = Guarded { me: config.me, peers: config.peers, validators, nonce: config.nonce };

        let mut engine = Engine {
            guards: Guards::new(&node, start, &window, now),
            beacon: beacon_nodes::BeaconWatch::new(&config, &window),
            presence: Presence::new(config.peers, window.slot_ns()),
            announced: statuses::Announced::default(),
            pace: pace::Pace::default(),
            doublings: BTreeMap::new(),
            window,
            config,
            now,
            began: now,
            first_connected: None,
            leaves_since: None,
            schedule: Schedule::default(),
            heads: Heads::default(),
            clocks: Clocks::default(),
            duties: Duties::default(),
            connected: BTreeSet::new(),
            plural_readers: BTreeMap::new(),
            common: None,
            selections: Selections::default(),
            gathering: unanimous::Gathering::default(),
            jobs: BTreeMap::new(),
            next_job: 0,
            swept: Slot(0),
        };
        engine.list_unchecked();
        engine
    }

    /// Sets the next job ID, to replay a recording that begins in the middle of a run.
    pub fn numbering_jobs_from(mut self, next: JobId) -> Engine {
        self.next_job = next.0;
        self
    }

    /// Returns the ID that the engine will give to its next request to verify or combine signatures. Calling this does not use up the ID.
    pub fn next_job(&self) -> JobId {
        JobId(self.next_job)
    }

    /// Handles the input, then everything that is due at `now`, and appends the resulting outputs to `out`.
    ///
    /// If `now` is earlier than in a previous step, the engine keeps the later time.
    pub fn step(&mut self, now: Time, input: Input, out: &mut Vec<Output>) {
        self.now = self.now.max(now);
        match input {
            Input::Tick => {}
            Input::Leave => self.begin_leaving(out),
            Input::FeeRecipients(mut changed) => {
                changed.retain(|key, _| self.is_ours(key));
                self.config.validators.extend(changed);
            }
            Input::Joined(joined) => {
                for (key, config) in joined {
                    self.config.validators.entry(key).or_insert(config);
                }
            }
            Input::Revealed { slot, key, root } => self.handle_reveal(slot, key, root, out),
            Input::Prefer(preferences) => self.sign_preferences(preferences, out),
            Input::Keeper(reports) => self.handle_keeper_reports(reports, out),
            Input::Builders(builders) => self.config.builders = builders,
            Input::TakesBuilders(takes_builders) => self.config.takes_builders = takes_builders,
            Input::GathersProofs(is_allowed) => self.gathering.is_allowed = is_allowed,
            Input::Slashed(slashed) => self.handle_seen_slashings(slashed, out),
            Input::Brake(stored) => self.handle_stored_brake(stored, out),
            Input::SharesContradicted(are_contradicted) => {
                self.set_shares_contradicted(are_contradicted, out)
            }
            Input::DoubtedPeers(peers) => self.doubt_peers(peers),
            Input::SharesConfirmed(are_confirmed) => self.confirm_shares(are_confirmed),
            Input::Resolved(duties) => self.handle_epoch_duties(duties, out),
            Input::ResolveFailed(epoch) => self.schedule.note_lack(&self.window, self.now, epoch, true),
            Input::Head { source, head } => self.handle_head_event(source, head, out),
            Input::SyncStatus { source, status } => self.handle_sync_status(source, status),
            Input::Clients { source, clients } => self.beacon.local.note_clients(source, clients),
            Input::CheckpointsPolled { source, slot, data } => {
                self.handle_checkpoints_response(source, slot, data, out)
            }
            Input::Fetched { duty, value, info } => self.handle_fetched_value(duty, value, info, out),
            Input::Liveness { epoch, liveness } => self.handle_liveness(epoch, liveness, out),
            Input::BlocksSearched(result) => self.handle_search_result(result, out),
            Input::Balances(balances) => self.note_balances(balances),
            Input::Sighted(sighting) => self.handle_sighting(sighting, out),
            Input::SightingVerified { evidence, is_valid } => {
                self.handle_verified_sighting(evidence, is_valid, out)
            }
            Input::Priorities { slot, value } => self.handle_exchanged_priorities(slot, value, out),
            Input::FetchFailed { duty, source } => self.finish_fetch(duty, source, None, out),
            Input::HeadPayload { duty, payload } => self.note_head_payload(duty, payload, out),
            Input::BlockChecked { duty, block, status, position, .. } => {
                self.handle_block_check(duty, block, status, position, out)
            }
            Input::Published { duty, assignments, accepted } => {
                self.handle_publication_result(duty, &assignments, accepted, out)
            }
            Input::Consensus { from, message } => {
                self.presence.note_activity(from, self.now);
                self.handle_consensus_message(from, message, out);
            }
            Input::Message { from, message } => self.handle_peer_message(from, message, out),
            Input::Partials { from, set } => {
                self.presence.note_activity(from, self.now);
                self.note_signing_peer(from, &set, out);
                self.handle_peer_partials(from, set, out);
            }
            Input::Connected(peer) => self.handle_peer_connected(peer, out),
            Input::Disconnected(peer) => self.handle_peer_disconnected(peer, out),
            Input::PeerClock { peer, sample } => self.clocks.set_sample(peer, sample),
            Input::WallTime { ahead_ns } => self.handle_wall_time(ahead_ns, out),
            Input::PeerInfo { peer, reads_plural_contributions } => {
                self.plural_readers.insert(peer, reads_plural_contributions);
            }
            Input::Query { request, query: client_query } => self.serve_request(request, client_query, out),
            Input::Submit { request, submission } => self.handle_submission(request, submission, out),
            Input::Consulted { duty, value, refused } => {
                self.handle_ledger_verdict(duty, value, &refused, out)
            }
            Input::Permitted { duty, permit } => self.handle_permit_response(duty, permit, out),
            Input::Verified { job, good } => self.handle_verification(job, &good, out),
            Input::Combined { job, outcomes } => self.handle_combinations(job, outcomes, out),
            Input::WatermarkQuery { from, id, query } => self.handle_watermark_query(from, id, &query, out),
            Input::WatermarkReply { from, reply } => self.handle_watermark_reply(from, reply, out),
            Input::WatermarksUnsupported(peer) => self.handle_unsupported_watermarks(peer),
            Input::FastForwarded(behind) => self.handle_raised_floors(behind, out),
        }
        self.run_due_work(out);
    }

    /// Clears the engine's caches: which duties are waiting, and when the next timer fires. This must not change any output or deadline,
    /// which the simulator checks.
    pub fn forget_cached_times(&mut self) {
        self.schedule.forget_cached_times();
        self.duties.forget_cached_times();
    }

    /// Completes `duties`, a beacon node's response for one epoch, with any duties that an earlier response listed under the same dependent
    /// root. So an incomplete response cannot remove a known duty.
    ///
    /// [`Input::Resolved`] is completed in the same way. If other code also reads the response, call this method before that code does, so
    /// that it sees the same duties as the engine.
    pub fn add_omitted_duties(&self, duties: &mut crate::EpochDuties) {
        self.schedule.add_omitted(duties);
    }

    /// Returns the duties that are neither done nor missed yet. If the caller finds one on chain, because peers published it, it should
    /// pass [`Input::Published`] to `Engine::step`.
    pub fn open_duties(&self) -> Vec<OpenDuty> {
        let open = |(duty, state): (&Duty, &DutyState)| {
            let mut keys: BTreeSet<GroupKey> =
                state.expected().filter(|(_, done)| !done).map(|(assignment, _)| assignment.key).collect();
            let decided_block = match state.decision() {
                Some(Content::Proposer { key: proposer, proposal }) => {
                    // The block does nothing for another validator, which a beacon node with wrong duties has named.
                    keys.retain(|key| key == proposer);
                    Some(proposal.block_root())
                }
                _ => None,
            };
            if keys.is_empty() {
                return None;
            }
            Some(OpenDuty { duty: *duty, keys, decided_block })
        };
        self.duties.iter().filter_map(open).collect()
    }

    /// Returns the number of partial signatures needed for a group signature.
    pub fn threshold(&self) -> usize {
        self.config.threshold
    }

    pub fn is_connected(&self, peer: PeerIndex) -> bool {
        peer == self.config.me || self.connected.contains(&peer)
    }

    pub fn slot_at(&self, now: Time) -> Slot {
        self.window.slot_at(now)
    }

    fn current_epoch(&self) -> eth::Epoch {
        self.window.spec().epoch_of(self.slot_at(self.now))
    }

    /// Whether most peers' clocks are so far from this machine's that duties are missed.
    pub fn is_clock_wrong(&self) -> bool {
        self.clocks.is_contradicted(qbft::quorum(self.config.peers) - 1)
    }

    fn handle_wall_time(&mut self, ahead_ns: i64, out: &mut Vec<Output>) {
        match self.clocks.compare_wall_time(ahead_ns, qbft::faults(self.config.peers), &self.window) {
            ClockAction::Nothing => {}
            ClockAction::MeasurePeers => out.push(Output::MeasureClocks),
            ClockAction::CatchUp => {
                out.push(Output::TakeUpWallTime { ahead_ns });
                out.push(Output::MeasureClocks);
            }
            ClockAction::Restart => out.push(Output::Restart),
        }
    }

    /// Rejects the duty's timed-out validator client requests, with a reason that shows how far the duty got.
    fn expire_requests(&mut self, duty: Duty, out: &mut Vec<Output>) {
        let proposer = self.schedule.proposer(&self.window, duty.slot);
        let progress = Progress {
            duties_known: self.schedule.knows(&self.window, duty),
            randao_incomplete: proposer
                .is_some_and(|proposer| randao_reveal(self.view(), duty.slot, &proposer.key).is_none()),
            prerequisite: steps(duty.kind).missing(self.view(), duty.slot, None),
            delays: self.delays(duty, None),
            ..Progress::default()
        };
        let reason = miss_cause(duty, None, self.duties.get(&duty), progress).reason;
        self.refuse_held_requests(duty, reason, out);
    }

    fn refuse_held_requests(&mut self, duty: Duty, why: Reason, out: &mut Vec<Output>) {
        for (request, _) in self.duties.release(duty) {
            refuse(request, why, out);
        }
    }

    /// Holds a validator client request until its duty is decided or the request times out.
    fn hold_request(&mut self, duty: Duty, request: RequestId, query: ClientQuery, out: &mut Vec<Output>) {
        if !self.duties.hold(duty, request, query) {
            refuse(request, Reason::TooManyRequests, out);
        }
    }

    /// Reports missed duties and drops all expired state. This is the only place that drops it.
    fn sweep(&mut self, out: &mut Vec<Output>) {
        let now = self.now;
        let mut to_report = Vec::new();
        for (duty, state) in self.duties.iter() {
            if state.expected().len() > 0 && now >= self.window.reported_at(*duty) {
                to_report.push(*duty);
            }
        }
        for duty in to_report {
            self.report_missed(duty, out);
        }
        self.abandon_jobs(out);
        self.request_reveal(Slot(self.slot_at(now).0.saturating_add(1)), out);
        self.note_epoch_without_attesters(out);
        self.list_unchecked();
        self.sweep_rollback_check(out);
        self.sweep_evidence();
        for duty in self.duties.waiting(DutyState::is_agreeing) {
            if now >= self.window.deadline(duty) {
                out.push(Output::Event(EngineEvent::Undecided(duty)));
            }
        }
        self.duties.sweep(now, &self.window);
        self.schedule.evict(&self.window, now);
    }

    /// Abandons the signature verification and combination jobs that workers have not finished in time. Rejects any validator client
    /// request that is waiting for such a verification, and retries each combination.
    fn abandon_jobs(&mut self, out: &mut Vec<Output>) {
        let slot = self.window.slot_at(self.now);
        let over = self.jobs.iter().filter(|(_, (since, _))| slot.0 >= since.0 + JOB_TIMEOUT_SLOTS);
        for id in over.map(|(id, _)| *id).collect::<Vec<_>>() {
            match self.jobs.remove(&id) {
                Some((_, Job::Submission { request, items })) => submit::abandon(request, &items, out),
                Some((_, Job::Randao { request, .. } | Job::Selections { request, .. })) => {
                    refuse(request, Reason::Expired, out);
                }
                Some((_, Job::Combine { duty, assignments, .. })) => {
                    self.combine_partials_again(duty, &assignments, out)
                }
                Some((_, Job::Proofs(_) | Job::Share { .. })) | None => {}
            }
        }
    }

    /// Returns when the duty expires and its messages become useless.
    pub fn deadline_of(&self, duty: Duty) -> Time {
        self.window.deadline(duty)
    }

    fn register_job(&mut self, job: Job) -> JobId {
        let id = JobId(self.next_job);
        self.next_job += 1;
        self.jobs.insert(id, (self.window.slot_at(self.now), job));
        id
    }

    fn view(&self) -> View<'_> {
        View {
            config: &self.config,
            window: &self.window,
            schedule: &self.schedule,
            duties: &self.duties,
            plural_readers: &self.plural_readers,
            common: self.common.as_deref(),
            presence: &self.presence,
            now: self.now,
        }
    }

    fn my_share(&self) -> ShareIndex {
        share_of(self.config.me)
    }

    fn is_ours(&self, key: &GroupKey) -> bool {
        self.config.validators.contains_key(key)
    }

    /// Returns the duty's consensus state, creating it on first use.
    fn agreement(&mut self, duty: Duty) -> &mut Agreement {
        let Engine { duties, config, window, began, first_connected, guards, doublings, .. } = self;
        duties.state(duty).agreement.get_or_insert_with(|| {
            // A restarted node has forgotten its votes, and a second process of this node may be voting. In both cases a vote could
            // be an equivocation, so the node only observes the instance.
            let observes_until = rollback::observes_until(config.peers, *began, *first_connected, window);
            let is_too_late = window.slot_start(duty.slot) <= observes_until;
            let is_observer = is_too_late || guards.rollback.own_duplicates.forbids_signing();
            let role = if is_observer { Role::Observer } else { Role::Voter };
            let instance = config.rules.instance(duty, config.peers, role, window);
            let doublings = doublings.get(&duty.kind).copied().unwrap_or(0);
            Box::new(Agreement::new(duty, config.me, instance, config.rules.protocol, doublings, window))
        })
    }

    /// Starts tracking the signatures that `duty` should produce, and emits `EngineEvent::Expected` for each new one. An `Assignment`
    /// identifies one signature, by validator and sync subcommittee.
    ///
    /// Just after startup, this node may combine and publish its peers' partial signatures before it has fetched its own duties. An
    /// assignment can therefore be published already, and is then marked as done at once.
    fn expect_assignments(&mut self, duty: Duty, assignments: Vec<Assignment>, out: &mut Vec<Output>) {
        for assignment in assignments {
            let state = self.duties.state(duty);
            if state.expect(assignment) {
                out.push(Output::Event(EngineEvent::Expected { duty, key: assignment.key }));
            }
            if state.is_published(&assignment) {
                self.mark_done(duty, assignment, out);
            }
        }
    }
}

fn refuse(request: RequestId, reason: Reason, out: &mut Vec<Output>) {
    out.push(Output::Respond { request, response: ClientResponse::Refused(reason) });
}
