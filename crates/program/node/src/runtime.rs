//! The node's runtime, which feeds the duty engine its inputs and executes its outputs. It makes no decisions.
//!
//! One task owns the engine. Anything slow (beacon node requests, the ledger, cryptography) runs in a separate task, and its result comes
//! back as an input.

mod builder_setting;
mod inputs;
mod jobs;
mod outputs;
mod priorities;
mod upkeep;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use custody::CustodyHandle;
use duty::{
    ClientResponse, ConsensusMessage, Engine, Input, Output, PartialSet, PeerMemory, RequestId,
    WatermarkQueryId,
};
use eth::SignedVoluntaryExit;
use recording::Recorder;
use signer::KeyTable;
use store::DataDirectory;
use store::clock::Clock;
use store::exits::ExitStore;
use store::selections::SelectionStore;
use telemetry::metrics::Metrics;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::backend::EngineRequest;
use crate::chain::ChainClient;
use crate::fees::PeerQueues;
use crate::restart::RestartRequest;
use crate::signing::OwnSigning;
use crate::status::Status;

/// The capacity of the channel that carries job results to the engine.
const RESULTS: usize = 4_096;

/// How often a node that is shutting down gracefully checks whether the engine may stop.
const LEAVE_CHECK: Duration = Duration::from_millis(20);

/// Everything that the runtime needs: the duty engine (the state machine that runs validator duties), and the network, beacon node and
/// storage handles that perform its I/O.
pub(crate) struct Components {
    pub(crate) engine: Engine,
    pub(crate) clock: Clock,
    pub(crate) spec: Arc<eth::Spec>,
    pub(crate) me: qbft::PeerIndex,
    pub(crate) key: Arc<cluster::NodeKey>,
    pub(crate) host: net::Host,
    pub(crate) chain: ChainClient,
    pub(crate) ledger: CustodyHandle,
    pub(crate) exits: ExitStore,
    pub(crate) selections: SelectionStore,
    /// The partial selection proofs that an earlier run of the node saved to disk, each set with the peer that signed it.
    pub(crate) stored_selections: Vec<(qbft::PeerIndex, PartialSet)>,
    pub(crate) data: DataDirectory,
    /// The slot in which the node's key shares start signing, if this is its first start since a key ceremony replaced them. Otherwise
    /// `None`.
    pub(crate) new_shares_begin: Option<eth::Slot>,
    /// The channel to the task that saves the peers' watermarks to disk. These are the highest epochs and slots that this node has seen
    /// each peer sign.
    pub(crate) peer_watermarks: watch::Sender<parking_lot::Mutex<PeerMemory>>,
    /// The state of the brake. The channel starts with the state loaded from disk. The runtime sends each change on it to the task that
    /// saves it.
    pub(crate) brake: watch::Sender<duty::BrakeRecord>,
    pub(crate) recorder: Option<Recorder>,
    pub(crate) keys: Arc<KeyTable>,
    pub(crate) metrics: Metrics,
    pub(crate) status: Arc<Status>,
    pub(crate) peer_reports: crate::peer_reports::PeerReports,
    pub(crate) restart: RestartRequest,
    /// The built-in validator client, if the node signs with its own keystores or remote signers.
    pub(crate) own_signing: Option<OwnSigning>,
    pub(crate) pq_signer: crate::pq_signing::PqSigner,
    /// The validators whose fee settings at startup differ from those in the cluster lock, each with its current configuration.
    pub(crate) changed_fees: BTreeMap<cluster::GroupKey, duty::ValidatorConfig>,
    /// The queues that pass the peers' builder registrations to the fee recipient task.
    pub(crate) fee_updates: PeerQueues,
    pub(crate) builder_setting: duty::BuilderSetting,
}

/// The event loop that owns the duty engine, feeds it inputs and executes its outputs.
pub(crate) struct Runtime {
    parts: Components,
    waiting: BTreeMap<RequestId, oneshot::Sender<ClientResponse>>,
    next_request: u64,
    /// The peer's query that the duty engine is currently handling, with the channel for the response.
    ///
    /// The peer asks, "What are the highest epochs and slots that you have seen me sign?" The peer uses the response to detect a rollback
    /// of its own slashing protection database.
    query: Option<(WatermarkQueryId, net::WatermarkResponder)>,
    next_query: u64,
    began: duty::Time,
    /// What the status shows.
    holds: duty::Holds,
    gathers_proofs: bool,
    /// This node's own consensus messages, which the engine receives like those of peers.
    own_messages: VecDeque<ConsensusMessage>,
    results: mpsc::Receiver<Input>,
    result_sender: mpsc::Sender<Input>,
    tasks: TaskTracker,
    slot: eth::Slot,
    /// How far the system time was ahead of the node's monotonic clock, in nanoseconds, as last reported to the duty engine.
    wall_ahead_ns: i64,
    is_clock_wrong: bool,
    clock_checked: Instant,
    /// When the last clock drift warning was logged.
    clock_warned: Option<Instant>,
    /// When a fault was last logged for each peer.
    peer_fault_logged: BTreeMap<qbft::PeerIndex, Instant>,
    /// The peers that have announced on their current connection that they are shutting down.
    leaving_peers: BTreeSet<qbft::PeerIndex>,
    /// Voluntary exits with this node's partial signature, loaded from disk at startup. Each is resubmitted to the duty engine once its
    /// validator has been found on the chain.
    stored_exits: Vec<SignedVoluntaryExit>,
    /// The versions, protocols and block types that the cluster has negotiated, as last logged. Kept so that only changes are logged.
    common: Option<priorities::Common>,
    /// The new chain head, if the node switched to one while the duty engine (the state machine that runs the duties) handled the current
    /// input.
    ///
    /// Afterwards, the runtime checks whether that block is one of the cluster's own proposals. Another cluster node may have published it
    /// first, and the engine must be told so that it does not count the proposal as missed.
    followed: Option<duty::Head>,
    published: telemetry::event_log::PublishedLog,
}

impl Runtime {
    pub(crate) fn new(parts: Components) -> Runtime {
        let (result_sender, results) = mpsc::channel(RESULTS);
        let stored_exits = parts.exits.load();
        Runtime {
            began: parts.clock.now(),
            published: telemetry::event_log::PublishedLog::new(parts.engine.threshold()),
            holds: duty::Holds::default(),
            parts,
            gathers_proofs: false,
            waiting: BTreeMap::new(),
            next_request: 0,
            query: None,
            next_query: 0,
            own_messages: VecDeque::new(),
            results,
            result_sender,
            tasks: TaskTracker::new(),
            slot: eth::Slot(u64::MAX),
            wall_ahead_ns: 0,
            is_clock_wrong: false,
            clock_checked: Instant::now(),
            clock_warned: None,
            peer_fault_logged: BTreeMap::new(),
            leaving_peers: BTreeSet::new(),
            stored_exits,
            common: None,
            followed: None,
        }
    }

    /// Returns a sender through which tasks outside the runtime can send inputs to the engine.
    pub(crate) fn input_sender(&self) -> mpsc::Sender<Input> {
        self.result_sender.clone()
    }

    /// Runs the event loop until `shutdown` is cancelled or the network host stops. Cancelling `leave` requests a graceful shutdown, which
    /// waits until no block proposal is in progress.
    pub(crate) async fn run(
        mut self,
        mut requests: mpsc::Receiver<EngineRequest>,
        mut events: mpsc::Receiver<net::Event>,
        (leave, shutdown): (CancellationToken, CancellationToken),
    ) {
        let mut clock_check = store::ticks::now();
        self.step(Input::Tick);
        let brake = self.parts.brake.borrow().clone();
        if brake != duty::BrakeRecord::default() {
            self.step(Input::Brake(brake));
        }
        let changed_fees = std::mem::take(&mut self.parts.changed_fees);
        if !changed_fees.is_empty() {
            self.step(Input::FeeRecipients(changed_fees));
        }
        // The engine has them already, but a replay needs them too.
        let joining = self.parts.chain.joining();
        if !joining.is_empty() {
            self.step(Input::Joined(joining));
        }

        let mut builders = self.parts.chain.config.builders.list.subscribe();
        if builders.borrow().is_agreed() {
            builders.mark_changed();
        }
        for (from, set) in std::mem::take(&mut self.parts.stored_selections) {
            self.step(Input::Partials { from, set });
        }
        let chain = self.parts.chain.clone();
        let mut quiet_moment = Box::pin(chain.quiet_moment());
        let mut searched = None;
        let mut is_leaving = false;
        loop {
            if self.parts.engine.may_stop() {
                shutdown.cancel();
            }
            let wake = self.parts.clock.instant(self.parts.engine.deadline());
            tokio::select! {
                () = shutdown.cancelled() => break,
                () = leave.cancelled(), if !is_leaving => {
                    is_leaving = true;
                    tracing::info!(topic = "app", "Shutting down once no block proposal is in progress");
                    self.step(Input::Leave);
                }
                () = async { tokio::time::sleep(LEAVE_CHECK).await }, if is_leaving => self.step(Input::Tick),
                () = tokio::time::sleep_until(Instant::from_std(wake)) => self.step(Input::Tick),
                Some(input) = self.results.recv() => self.on_job_result(input),
                Ok(()) = builders.changed() => self.step(Input::Builders(chain.config.builders.list())),
                Some(request) = requests.recv() => self.on_client_request(request),
                event = events.recv() => match event {
                    Some(event) => self.on_peer_event(event),
                    None => break,
                },
                slot = &mut quiet_moment => {
                    quiet_moment.set(chain.quiet_moment());
                    // After a correction of the clock the same moment can come twice.
                    if searched != Some(slot) {
                        searched = Some(slot);
                        let open = self.parts.engine.open_duties();
                        self.tasks.spawn(chain.clone().search_block(slot, open, self.input_sender()));
                    }
                }
                () = &mut clock_check => {
                    clock_check = store::ticks::next(upkeep::CLOCK_CHECK);
                    self.check_clock();
                    self.report_ability();
                }
            }
        }
        store::ticks::allow_rest(None);
        self.tasks.close();
        self.parts.peer_watermarks.send_replace(self.parts.engine.memory().into());
    }

    /// Passes `input` to the duty engine. If the engine broadcasts consensus messages as a result, passes those back in too, because this
    /// node also counts as a recipient.
    fn step(&mut self, input: Input) {
        self.step_from(None, input);
    }

    /// Feeds the engine an input, and then the consensus messages that it sent to itself. `from` is the peer that sent the input, if any.
    fn step_from(&mut self, from: Option<qbft::PeerIndex>, input: Input) {
        // A resting node has no regular clock check, but must not start a duty without a recent one.
        if self.clock_checked.elapsed() > upkeep::CLOCK_CHECK {
            self.check_clock();
        }

        let mut outputs = Vec::new();
        self.feed_engine(from, input, &mut outputs);
        while let Some(message) = self.own_messages.pop_front() {
            self.feed_engine(None, Input::Consensus { from: self.parts.me, message }, &mut outputs);
        }
        self.note_slot();
        self.note_holds();
        self.note_clock();
    }

    fn feed_engine(&mut self, from: Option<qbft::PeerIndex>, input: Input, outputs: &mut Vec<Output>) {
        let Components { engine, clock, recorder, chain, .. } = &mut self.parts;
        if let Input::FeeRecipients(changed) = &input {
            chain.note_fee_recipients(changed);
        }
        let now = clock.now();
        if let Some(recorder) = recorder {
            recorder.record(now, engine.next_job().0, from, &input);
        }
        engine.step(now, input, outputs);
        for output in outputs.drain(..) {
            // Proofs that no peer has just sent were read from the disk, and are not stored twice.
            if from.is_some() || !matches!(output, Output::StoreSelections { .. }) {
                self.carry_out(output);
            }
        }
    }

    /// Saves `set` to disk if it is a set of partial selection proofs, and ignores any other set.
    ///
    /// A peer sends its selection proofs only once per epoch. Without the saved proofs, a restarted node might not learn which validators
    /// are aggregators until the next epoch.
    fn store_selections(&self, from: qbft::PeerIndex, set: &PartialSet) {
        let Components { selections, host, spec, clock, .. } = &self.parts;
        selections.store(from, set, host.codec(), spec, spec.epoch_of(spec.slot_at_ns(clock.now().0)));
    }
}
