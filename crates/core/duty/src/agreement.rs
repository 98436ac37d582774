//! The consensus state of one duty: its QBFT instance, its candidate values, and what the local beacon node has reported for it.

mod fan_out;
mod requests;
mod round_timeout;
mod rules;
mod values;

use std::collections::{BTreeMap, BTreeSet};

use eth::{AttestationData, Root};
use qbft::{Cause, Config, Hash, Instance, Kind, Message, PeerIndex, Role, Round, Time};
use retry::Backoff;
use slashing::Rejection;

use crate::validation::{Alternative, OwnBlock};
use crate::window::Window;
use crate::{BlockPosition, BlockStatus, Content, Duty, Fetch, FetchInfo, HeadPayload, Reason, Value};

pub(crate) use self::fan_out::FanOut;
use self::requests::ValueRequests;
pub(crate) use self::requests::{Reply, Search};
use self::round_timeout::RoundTimeout;
pub use self::rules::{ConsensusRules, Protocol};
pub use self::values::MOST_NAMED_BYTES;
pub(crate) use self::values::{Excess, ValueStatus, ValueStore, namer_in, signer_names_stray_value};

/// The backoff between retries of a beacon node request for a duty's data. It applies only while a validator client may still be waiting
/// for that data. After that, `LATE_RETRY_DELAY_MS` applies.
const BACKOFF: Backoff = Backoff::between_ms(250, 1_000);

/// The delay before this node retries a failed beacon node request for a duty's data, once the validator client has stopped waiting for
/// that data.
///
/// The node keeps retrying because consensus may still need the data. Consensus on one attestation can last a whole epoch, so undecided
/// duties can pile up. Frequent retries for all of them would flood a struggling beacon node.
const LATE_RETRY_DELAY_MS: i64 = 8_000;

/// How long after the start of the slot this node waits for its beacon node to build a block. That block is the reference for checking that
/// the consensus leader's block has the right parent and pays enough.
///
/// The timeout must allow for a beacon node that waits a full second for builders. It must also end before attestations are due, which is
/// three seconds into the slot from Gloas on.
const OWN_BLOCK_TIMEOUT_MS: i64 = 2_000;

/// How long after the start of the slot a node waits for its own beacon node's block, once a request for that block has failed. The node
/// wants the block in order to compare it with the consensus leader's.
///
/// This is shorter than the normal wait (`OWN_BLOCK_TIMEOUT_MS`), so that half a second of the first consensus round is left for voting.
const FAILED_BLOCK_TIMEOUT_MS: i64 = 1_000;

pub(crate) struct Agreement {
    pub(crate) instance: Instance,
    config: Config,
    pub(crate) role: Role,
    pub(crate) started: Option<Time>,
    pub(crate) round: Round,
    /// The round leaders that have had a chance to propose: they did propose, or a quorum entered their round with enough time left. May
    /// include the current leader.
    ///
    /// Once there are f + 1 of them, an honest leader has had its turn. This node may then start to accept proposals that differ from its
    /// own beacon node's view.
    turns: BTreeSet<PeerIndex>,
    round_changes: BTreeMap<PeerIndex, Round>,
    pub(crate) decided: Option<Hash>,
    /// When to try to infer the consensus decision from the peers' partial signatures, in case this node misses their COMMITs. This works
    /// because an honest peer signs only the decided value.
    pub(crate) follow_at: Option<Time>,
    pub(crate) own: OwnView,
    /// Why slashing protection rejected the data proposed in consensus: the reason code for the missed duty, and the slashing DB's own
    /// error. Set only if none of the validators involved may sign the data. Cleared when slashing protection accepts another proposal.
    pub(crate) refused: Option<(Reason, Rejection)>,
    pub(crate) values: ValueStore,
    pub(crate) requests: ValueRequests,
    pub(crate) round_timeout: RoundTimeout,
    /// The hash of the value that this node has chosen to vote for in a leaderless round 1. `Some` does not mean that the vote was sent,
    /// because the value must first pass validation.
    ///
    /// In Phalanx's fast protocol, round 1 of an attestation has no leader. Each node votes for the data from its own beacon node.
    pub(crate) own_vote: Option<Hash>,
    /// True if one of this node's consensus messages has yet to be sent to the peers that speak only the protocol of Charon. They need the
    /// full value attached for every hash in the message, and this node was missing one of those values.
    pub(crate) owes_old_peers: bool,
    /// Whether nodes may agree to end a stalled consensus round before its timer expires. If so, a high round number does not imply that
    /// much time has passed.
    may_skip: bool,
    /// When this node's validation of proposals may become more lenient, so that it must recheck the proposals that it has not accepted.
    /// The time can fall in the middle of a round.
    ///
    /// At first, the node normally accepts only proposals that match its beacon node's view of the chain. If consensus is still undecided
    /// at this time, the node may also accept others, such as an attestation to an unknown head (see `Agreement::is_late`).
    pub(crate) relax_at: Option<Time>,
    /// When a validator client's request for this duty's data times out, if it is still unanswered.
    respond_by: Time,
}

/// The data that this node has fetched from its beacon nodes for one duty, such as a block or attestation data, and the state of the
/// requests for it. The node proposes this data in consensus, and checks its peers' proposals against it.
#[derive(Debug, Default)]
pub(crate) struct OwnView {
    /// The data that this node proposes in consensus, such as a block or attestation data.
    pub(crate) value: Option<Value>,
    pub(crate) attestation: Option<AttestationData>,
    /// Whether the beacon node knows and has verified each block that a consensus proposal builds on or attests to. An entry is `None`
    /// until the beacon node responds.
    pub(crate) blocks: BTreeMap<Root, Option<BlockStatus>>,
    /// What the beacon node's chain shows about the blocks that consensus proposals refer to, keyed by block root:
    ///
    /// - For the parent of a proposed block: how many later blocks the proposal would orphan.
    /// - For the head that a proposed attestation votes for: the target checkpoint on its branch.
    pub(crate) positions: BTreeMap<Root, BlockPosition>,
    /// A summary of the block that the local beacon node built: its parent, the execution payload that it builds on, and what it pays the
    /// fee recipient. The block that the consensus leader proposes is checked against these.
    pub(crate) block: Option<OwnBlock>,
    /// What the builder bid in each candidate block for this duty is worth in Gwei, keyed by block root. A builder may promise a payment on
    /// top of the one that the chain enforces. That promise counts only up to the builder's `trusted_gwei` in the cluster's builder list.
    pub(crate) bids_gwei: BTreeMap<Root, u64>,
    /// For the head block of each local beacon node, the hash of its execution payload and whether that payload has arrived. Keyed by block
    /// root. From Gloas on, a payload travels separately from its block, and may never arrive.
    pub(crate) head_payloads: BTreeMap<Root, HeadPayload>,
    /// When to stop waiting for the local beacon node to build a block. Set only while this node needs that block for comparison, to check
    /// that the consensus leader's block builds on the right payload and pays enough.
    pub(crate) compare_at: Option<Time>,
    /// Why the latest data from the local beacon node, such as a block or attestation data, failed this node's own validation.
    pub(crate) refused: Option<Reason>,
    /// For a payload attestation: the consensus round and time at which this node first had data to vote for. That can be well after round
    /// 1, because the node does not vote that a payload or its blobs are missing while they may still arrive.
    ///
    /// For a fixed number of rounds, a node rejects proposals that differ from its own data. For this duty, those rounds are counted from
    /// the round stored here.
    pub(crate) votes_since: Option<(Round, Time)>,
    /// When this node's first attempt to fetch the duty's data succeeded, failed or became overdue. `None` until then.
    pub(crate) responded_at: Option<Time>,
    /// When this node will request a block from its beacon node, if it has postponed that request. It postpones the request when its clock
    /// is ahead of its peers', because the slot has not started for them yet.
    pub(crate) postponed_to: Option<Time>,
    /// When the beacon node request for the duty's data becomes overdue. This node then tells its peers to run consensus without waiting
    /// for it. The request is not cancelled, and a late response is still used.
    ///
    /// Not set for a block proposal, because the timer would fire too late for a peer to propose a block instead. Also not set if several
    /// beacon nodes are queried in parallel, since those requests have their own timer, `fan_out.check_at`.
    pub(crate) overdue_at: Option<Time>,
    /// Whether this node is currently fetching the duty's data to sign, from one beacon node or from several in parallel.
    pub(crate) fetching: bool,
    /// The latest request that this node sent to its beacon node for aggregates or sync contributions.
    ///
    /// More validators may be selected as aggregators while the request is in flight. So when the response arrives, this node compares the
    /// stored request with the one that it would send now. If they differ, the response is incomplete.
    pub(crate) requested: Option<Fetch>,
    /// A beacon node response that lacks some validators' aggregates, kept as a fallback.
    ///
    /// This node learns that a validator is an aggregator only once enough nodes have signed the validator's selection proof. If that
    /// happens after the aggregates were requested, this node requests them again for all aggregators. It uses the incomplete response only
    /// if the second request fails or is overdue.
    pub(crate) incomplete: Option<(Value, FetchInfo)>,
    /// The pending requests and the responses so far, when several beacon nodes are queried in parallel for the duty's block or attestation
    /// data.
    pub(crate) fan_out: FanOut,
    pub(crate) retry_at: Option<Time>,
    /// How many retries of the request for the duty's data have been scheduled, which determines the backoff. Reset when the beacon node
    /// announces a new head.
    failures: u32,
    /// True if fetching the duty's data from the beacon node is still failing after the deadline for responding to the validator client.
    ///
    /// Consensus may still need the data, so retries continue, but with a long fixed delay. That keeps old, undecided duties from flooding
    /// a struggling beacon node.
    is_late: bool,
}

impl OwnView {
    /// True if this node has no value of its own to propose, and is no longer waiting for its beacon node's first response. For example,
    /// the request failed or timed out, or this node rejected the returned data.
    pub(crate) fn has_failed(&self) -> bool {
        self.responded_at.is_some() && self.value.is_none()
    }

    /// Whether this node postponed asking its beacon node for a block, and has no block yet.
    ///
    /// A node whose clock is ahead of its peers' clocks would ask too early. So the node postpones the request until the slot is about to
    /// start for a quorum of the cluster.
    pub(crate) fn awaits_postponed_block(&self) -> bool {
        self.postponed_to.is_some() && self.value.is_none()
    }
}

impl Agreement {
    /// Creates the consensus state for `duty`.
    ///
    /// `doublings` sets the initial skip timeout, which is how long the node waits in a stalled round before it asks its peers to move to a
    /// later round. For example, 2 means four times the base timeout. The caller passes the number that it saved from the last decided duty
    /// of this kind, so that a slow network starts with a longer timeout.
    pub(crate) fn new(
        duty: Duty,
        me: PeerIndex,
        config: Config,
        protocol: Protocol,
        doublings: u32,
        window: &Window,
    ) -> Agreement {
        Agreement {
            instance: Instance::new(config, me),
            config,
            role: config.role,
            started: None,
            round: Round::FIRST,
            turns: BTreeSet::new(),
            round_changes: BTreeMap::new(),
            decided: None,
            follow_at: None,
            own: OwnView::default(),
            refused: None,
            values: ValueStore::new(config.peers),
            requests: ValueRequests::default(),
            round_timeout: RoundTimeout::new(qbft::faults(config.peers), doublings),
            own_vote: None,
            owes_old_peers: false,
            may_skip: protocol == Protocol::Fast,
            relax_at: None,
            respond_by: window.respond_by(duty),
        }
    }

    pub(crate) fn leader(&self) -> PeerIndex {
        self.leader_of(self.round)
    }

    pub(crate) fn leader_of(&self, round: Round) -> PeerIndex {
        self.config.leader(round)
    }

    /// Records that consensus has entered `round`, for the reason given in `cause`.
    ///
    /// Also counts the leader's turn if the leader has already proposed in `round`, or has a quorum and enough time to propose. After
    /// enough leaders' turns, this node validates proposals more leniently.
    pub(crate) fn enter_round(&mut self, round: Round, cause: Cause, now: Time) {
        self.round = round;
        self.relax_at = self.strict_until().filter(|until| round > Round::FIRST && now < *until);
        if cause == Cause::Proposal {
            self.count_turn(round);
        }
        self.count_turn_if_open(now);
    }

    /// Records that `peer` has sent a ROUND_CHANGE for `round`. Returns true if one more leader now counts as having had a turn to propose.
    ///
    /// The current round's leader counts once a quorum has entered the round, with at least 40% of a round length left.
    fn count_round_change(&mut self, peer: PeerIndex, round: Round, now: Time) -> bool {
        let turns = self.turns.len();
        if usize::from(peer.0) < self.config.peers {
            let latest = self.round_changes.entry(peer).or_insert(round);
            *latest = round.max(*latest);
            self.count_turn_if_open(now);
        }
        self.turns.len() > turns
    }

    /// Adds the current round's leader to `turns`, the leaders that have had a chance to propose. Does so only if at least
    /// `rules::least_turn_ms` remain until the round's deadline. From round 2 on, a quorum must also have entered the round.
    ///
    /// This node validates proposals more leniently after f + 1 leaders' turns. Byzantine peers can make this node time out and enter a
    /// round alone, by withholding a proposal from it. Without the quorum rule, they could make this node lenient before any honest leader
    /// had a real chance.
    fn count_turn_if_open(&mut self, now: Time) {
        let arrived = self.round_changes.values().filter(|round| **round >= self.round).count();
        let has_quorum = self.round == Round::FIRST || arrived >= qbft::quorum(self.config.peers);
        if has_quorum
            && now.plus_ms(rules::least_turn_ms(&self.config))
                <= self.config.timer.deadline(self.round, false)
        {
            self.count_turn(self.round);
        }
    }

    /// Records that the leader of `round` has had its turn: it proposed a value, or had enough time to do so.
    ///
    /// At most f nodes are faulty, so after f + 1 leaders' turns, an honest leader has tried too. If consensus is still undecided, this
    /// node may then accept proposals that differ from its beacon node's view.
    pub(crate) fn count_turn(&mut self, round: Round) {
        self.turns.insert(self.config.leader(round));
    }

    /// Records which round the sender is in, and which nodes support which value in the message and its justification.
    ///
    /// Returns true if the caller should validate again the values that this node has not accepted. That is so after either of two events,
    /// which can make validation more lenient:
    ///
    /// - Such a value has just gained the support of f + 1 nodes, or of a quorum.
    /// - One more leader has had a turn to propose, because a quorum has entered that leader's round in time.
    pub(crate) fn note_message(&mut self, message: &Message, now: Time) -> bool {
        let is_new_turn =
            message.kind == Kind::RoundChange && self.count_round_change(message.source, message.round, now);
        let has_new_support = self.values.note_supporters(message);
        has_new_support || is_new_turn
    }

    /// Whether consensus has taken so long that this node may accept the value even if it differs from its beacon node's view, for example
    /// by attesting to an unknown head.
    ///
    /// At least f + 1 rounds and f + 1 seconds must have passed, where f is the number of faulty nodes tolerated. Byzantine peers could
    /// cause that delay by themselves, so one of these must also hold:
    ///
    /// - f + 1 leaders, and so at least one honest leader, have had a chance to propose.
    /// - f + 1 nodes, and so at least one honest node, have proposed the value or voted for it.
    pub(crate) fn is_late(&self, hash: &Hash, now: Time) -> bool {
        let faults = qbft::faults(self.config.peers);
        let first = self.own.votes_since.map_or(Round::FIRST, |(round, _)| round);
        self.round.number() >= first.number() + rules::strict_rounds(&self.config)
            && self.strict_until().is_none_or(|until| now >= until)
            && (self.turns.len() > faults || self.values.is_vouched_for(hash))
    }

    /// Returns the time before which `is_late` must stay false, however many rounds have passed. Returns `None` if the protocol cannot skip
    /// rounds, and so needs no such limit.
    ///
    /// This node insists on its own beacon node's view for a fixed number of consensus rounds, before it may accept a proposal that
    /// differs. Skipping could make those rounds pass almost at once. So the node also waits until the time at which they were scheduled to
    /// end.
    fn strict_until(&self) -> Option<Time> {
        if !self.may_skip {
            return None;
        }
        let timer = self.config.timer;
        let round_began = self.own.votes_since.map(|(_, since)| since.plus_ms(-i64::from(timer.round_ms)));
        let delay_ns = round_began.map_or(0, |began| began.0.saturating_sub(timer.anchor.0).max(0));
        Some(Time(rules::strict_until(&self.config).0.saturating_add(delay_ns)))
    }

    /// Whether this node has the full data of the current round's proposal, not just its hash, and has not rejected it.
    pub(crate) fn has_unrefused_proposal(&self) -> bool {
        self.instance.proposal().is_some_and(|hash| {
            self.values.get(&hash).is_some()
                && !matches!(self.values.status(&hash), Some(ValueStatus::Refused(_)))
        })
    }

    /// Whether consensus is still early enough for this node to reject a block for its low builder bid. Later, the node may accept such a
    /// block so as not to miss the proposal.
    ///
    /// True in round 1. If round skipping is on, round 1 can end early. The result then stays true in later rounds, until round 1's
    /// scheduled deadline.
    pub(crate) fn is_first_round(&self, now: Time) -> bool {
        self.round == Round::FIRST
            || (self.round_timeout.is_on && now < self.config.timer.deadline(Round::FIRST, false))
    }

    /// Returns a summary of the block that the local beacon node built, to compare with the consensus leader's block. If there is no local
    /// block, the result is `Awaited` while this node is still waiting for one, and `Missing` once the wait has timed out.
    pub(crate) fn alternative(&self, now: Time) -> Alternative {
        match self.own.block {
            Some(block) => Alternative::Built(block),
            None if now < self.own_block_by() => Alternative::Awaited,
            None => Alternative::Missing,
        }
    }

    /// Returns what a block's builder bid is worth in Gwei, or `None` if the block has no builder bid.
    ///
    /// A bid has a payment that the chain deducts from the builder's stake, and may promise a further one that the chain does not enforce.
    /// The promise counts only once `Engine::appraise_bid` has identified the builder, and only up to that builder's `trusted_gwei` in the
    /// cluster's builder list.
    pub(crate) fn bid_gwei(&self, proposal: &eth::Proposal) -> Option<u64> {
        self.own.bids_gwei.get(&proposal.block_root()).copied().or(proposal.bid_gwei())
    }

    /// Returns the time at which this node stops waiting for its beacon node to build a block.
    ///
    /// The node compares that block with the consensus leader's. The comparison shows whether the leader's block skips its parent's
    /// payload, or pays the validator too little. After this time, the node validates the leader's block without a comparison.
    pub(crate) fn own_block_by(&self) -> Time {
        let timeout_ms = if self.own.has_failed() { FAILED_BLOCK_TIMEOUT_MS } else { OWN_BLOCK_TIMEOUT_MS };
        self.own.postponed_to.unwrap_or(self.config.timer.anchor).plus_ms(timeout_ms)
    }

    /// Returns where `block` lies in the local beacon node's chain. The result has one field for each kind of proposal:
    ///
    /// - `later_blocks`, if `block` is the parent of a proposed block: how many blocks the proposal would orphan.
    /// - `checkpoint`, if `block` is the head in a proposed attestation: the target checkpoint on that head's branch.
    ///
    /// Until the lookup has finished, the fields are 0 and `None`, which never causes a proposal to be rejected.
    pub(crate) fn position(&self, block: &Root) -> BlockPosition {
        self.own.positions.get(block).copied().unwrap_or_default()
    }

    /// Records that consensus decided on the value with this hash. Drops the other candidate values, any requests for them, and the data
    /// from the local beacon node.
    pub(crate) fn decide(&mut self, hash: Hash) {
        self.decided = Some(hash);
        self.values.keep_only(hash);
        self.requests.keep_only(hash);
        let fetching = self.own.fetching && self.own.fan_out.since.is_none();
        self.own = OwnView { fetching, responded_at: self.own.responded_at, ..OwnView::default() };
    }

    /// The content of the decided value, once it has arrived.
    pub(crate) fn decision(&self) -> Option<&Content> {
        self.values.get(self.decided.as_ref()?).map(|value| &value.content)
    }

    /// Returns the consensus value with this hash if it must be validated again. That is the case if validation is waiting for information,
    /// or has rejected it for a temporary reason, such as an unknown head. Always `None` once the duty is decided.
    pub(crate) fn open_value(&self, hash: &Hash) -> Option<&Value> {
        if self.decided.is_some() {
            return None;
        }
        self.values.get_open(hash)
    }

    /// Copies the data from this node's beacon node into `values`, if peers have already voted for that data and `values` has only its
    /// hash. Returns true if it copied the data.
    ///
    /// Consensus votes carry only a hash, so a vote can arrive before this node has the data itself.
    pub(crate) fn supply_own_value(&mut self) -> bool {
        let Some(own) = &self.own.value else { return false };
        if !self.values.is_missing(&own.hash) {
            return false;
        }
        self.values.hold(own.clone());
        true
    }

    /// Records that the beacon node request for the duty's data has ended.
    ///
    /// For attestations and payload attestations, a peer's vote may name a hash whose data this node lacks. This node waits briefly before
    /// asking its peers for that data, because its own beacon node will probably return the same. This function ends that wait early.
    pub(crate) fn note_response(&mut self, duty: Duty, now: Time) {
        self.own.fetching = false;
        self.own.overdue_at = None;
        self.own.responded_at.get_or_insert(now);
        if duty.kind.is_leaderless_at_first() {
            self.requests.hurry(now);
        }
    }

    /// Schedules a retry of the beacon node request for the duty's data, such as a block. Does nothing if the duty is decided, a retry is
    /// already scheduled, or a request is in flight.
    pub(crate) fn schedule_retry(&mut self, now: Time) {
        let own = &mut self.own;
        if self.decided.is_none() && own.retry_at.is_none() && !own.fetching {
            let left = crate::window::time_between(now, self.respond_by);
            let delay_ms = if own.is_late {
                LATE_RETRY_DELAY_MS
            } else {
                BACKOFF.after(own.failures, left).as_millis() as i64
            };
            own.retry_at = Some(now.plus_ms(delay_ms));
            own.failures = own.failures.saturating_add(1);
            own.is_late = left.is_zero();
        }
    }

    /// If a retry of the beacon node request for the duty's data is scheduled, brings it forward to `now`. Also resets the backoff. Call
    /// this when the beacon node has new information.
    pub(crate) fn retry_now(&mut self, now: Time) {
        if self.own.retry_at.is_some() {
            self.own.retry_at = Some(now);
        }
        self.own.failures = 0;
        self.own.is_late = false;
    }
}

#[cfg(test)]
mod tests {
    use eth::{Fork, Genesis, Preset, Slot, Spec, Version};

    use super::*;
    use crate::DutyKind;

    fn agreement() -> (Agreement, Time) {
        let genesis = Genesis {
            genesis_time: 0,
            genesis_validators_root: Root::ZERO,
            genesis_fork_version: Version([0; 4]),
        };
        let window = Window::new(Spec::local(Preset::Minimal, genesis, 12_000, Fork::Fulu));
        let duty = Duty::new(Slot(10), DutyKind::Attester);
        let config = ConsensusRules::CHARON.instance(duty, 4, Role::Voter, &window);
        (Agreement::new(duty, PeerIndex(0), config, Protocol::Charon, 0, &window), window.respond_by(duty))
    }

    #[test]
    fn a_request_is_planned_once_and_only_while_its_response_is_of_use() {
        let (mut agreement, _) = agreement();
        agreement.own.fetching = true;
        agreement.schedule_retry(Time(0));
        assert_eq!(agreement.own.retry_at, None, "the answer is on its way");
        agreement.own.fetching = false;
        agreement.schedule_retry(Time(0));
        let planned = Some(Time(0).plus_ms(250));
        agreement.schedule_retry(Time(7));
        assert_eq!(agreement.own.retry_at, planned);
        agreement.retry_now(Time(9));
        assert_eq!(agreement.own.retry_at, Some(Time(9)));
        agreement.decide(Hash([1; 32]));
        agreement.schedule_retry(Time(10));
        agreement.retry_now(Time(10));
        assert_eq!(agreement.own.retry_at, None, "it is decided");
    }

    #[test]
    fn delays_double_up_to_a_second_shrink_near_the_end_and_are_long_once_no_client_waits() {
        let (mut agreement, respond_by) = agreement();
        let mut delay = |now: Time| {
            agreement.schedule_retry(now);
            agreement.own.retry_at.take().map(|at| (at.0 - now.0) / 1_000_000)
        };
        let last = Time(respond_by.0 - 1);
        assert_eq!([respond_by.plus_ms(-3_000); 4].map(&mut delay), [250, 500, 1_000, 1_000].map(Some));
        assert_eq!([respond_by.plus_ms(-1_500), last].map(&mut delay), [500, 250].map(Some));
        assert_eq!([respond_by; 2].map(&mut delay), [250, 8_000].map(Some));
        agreement.schedule_retry(last);
        agreement.retry_now(last);
        agreement.own.retry_at = None;
        agreement.schedule_retry(last);
        assert_eq!(agreement.own.retry_at, Some(last.plus_ms(250)), "after news the first pause comes first");
    }
}
