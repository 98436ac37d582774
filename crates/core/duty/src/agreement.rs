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

/// The backoff between retries of a beacon node request, while a validator client is waiting for the duty.
const BACKOFF: Backoff = Backoff::between_ms(250, 1_000);

/// The retry delay once no validator client is waiting. An attestation may stay undecided for an epoch, and a struggling beacon node must
/// not get a stream of requests for each such duty.
const LATE_RETRY_DELAY_MS: i64 = 8_000;

/// How long after the start of the slot a node waits for its own block, to compare it with the leader's. A beacon node may wait a full
/// second for builders before it builds. From Gloas on, attestations are due three seconds into the slot, one second after this timeout.
const OWN_BLOCK_TIMEOUT_MS: i64 = 2_000;

/// How long after the start of the slot a node waits for its own block, once a request for that block has failed. This is shorter than
/// `OWN_BLOCK_TIMEOUT_MS`, so that half a second of the first consensus round is left for voting.
const FAILED_BLOCK_TIMEOUT_MS: i64 = 1_000;

/// This node's consensus state for one duty.
pub(crate) struct Agreement {
    pub(crate) instance: Instance,
    config: Config,
    pub(crate) role: Role,
    pub(crate) started: Option<Time>,
    pub(crate) round: Round,
    /// The leaders that have had a chance to propose: they proposed, or a quorum entered their round with at least `least_turn_ms` left.
    /// May include the current leader. Once there are f + 1 of them, validation may become lenient (see `is_late`).
    turns: BTreeSet<PeerIndex>,
    /// The latest round for which each peer has sent a ROUND_CHANGE.
    round_changes: BTreeMap<PeerIndex, Round>,
    pub(crate) decided: Option<Hash>,
    /// When to check whether peers have already signed a value, which would show that they have decided it.
    pub(crate) follow_at: Option<Time>,
    pub(crate) own: OwnView,
    /// The reason why slashing protection rejected a proposed value. Set only if none of the value's validators may sign it. Cleared when
    /// slashing protection accepts another value.
    pub(crate) refused: Option<(Reason, Rejection)>,
    pub(crate) values: ValueStore,
    pub(crate) requests: ValueRequests,
    pub(crate) round_timeout: RoundTimeout,
    /// The hash of this node's own value, if the node sent a PREPARE for it in round 1 without waiting for a leader's proposal.
    pub(crate) own_vote: Option<Hash>,
    /// True if a consensus message must still be sent to the peers that support only Charon's protocol. That protocol attaches every
    /// referenced value to the message, and this node was missing one when it sent the message to the others.
    pub(crate) owes_old_peers: bool,
    /// Whether nodes may skip a round before its timer expires. If so, a high round number does not imply that much time has passed.
    may_skip: bool,
    /// When strict validation can end, and the pending values must be validated again. This can be in the middle of a round. Afterwards,
    /// this node may accept a value that differs from its beacon node's view, such as an attestation to an unknown head (see `is_late`).
    pub(crate) relax_at: Option<Time>,
    /// The time until which a validator client waits for the duty.
    respond_by: Time,
}

/// What the local beacon node has reported for the duty.
#[derive(Debug, Default)]
pub(crate) struct OwnView {
    /// The value that this node proposes.
    pub(crate) value: Option<Value>,
    /// The attestation data that this node would sign.
    pub(crate) attestation: Option<AttestationData>,
    /// The status of each block that a value builds on or attests to; `None` until the beacon node responds.
    pub(crate) blocks: BTreeMap<Root, Option<BlockStatus>>,
    /// How each block in `blocks` relates to the beacon node's chain: how many later blocks a proposal on it would skip, or which target
    /// checkpoint its branch has.
    pub(crate) positions: BTreeMap<Root, BlockPosition>,
    /// The properties of the local beacon node's block, against which a leader's block is compared.
    pub(crate) block: Option<OwnBlock>,
    /// The value of each block's builder bid, keyed by block root. A promised payment counts only as far as this node's builder list trusts
    /// the builder.
    pub(crate) bids_gwei: BTreeMap<Root, u64>,
    /// The execution payload to which each local beacon node's head block has committed (Gloas), keyed by the head's root.
    pub(crate) head_payloads: BTreeMap<Root, HeadPayload>,
    /// When to stop waiting for the local block. Set only while the validation of a leader's block is waiting to compare the two.
    pub(crate) compare_at: Option<Time>,
    /// Why this node rejected the local beacon node's latest value.
    pub(crate) refused: Option<Reason>,
    /// For a payload attestation: the consensus round and time at which the beacon node first returned data that can no longer change.
    /// Until then, the payload or its blobs might still arrive, which may take several rounds.
    ///
    /// For some rounds after this point, the node rejects values that differ from that data (see `Agreement::is_late`).
    pub(crate) votes_since: Option<(Round, Time)>,
    /// When this node stopped waiting for its beacon node's first response with the data to sign. The request either succeeded, failed or
    /// became overdue.
    pub(crate) responded_at: Option<Time>,
    /// The time to which the block request was postponed, because this node's clock is fast.
    pub(crate) postponed_to: Option<Time>,
    /// When to tell peers not to wait for this node, if its beacon node still has not responded for this duty.
    ///
    /// Not set for a block, because it would be too late to save the block. Also not set if several beacon nodes are queried, since
    /// `fan_out` has its own timer.
    pub(crate) overdue_at: Option<Time>,
    /// Whether a request or a fan-out to several beacon nodes is in progress.
    pub(crate) fetching: bool,
    /// The latest request for aggregates or sync contributions. It is kept to detect whether more validators were selected as aggregators
    /// while the request was in flight.
    pub(crate) requested: Option<Fetch>,
    /// A response with aggregates for only some aggregators, because more were selected while it was being fetched. It is proposed if the
    /// repeated request, which covers all aggregators, fails or is overdue.
    pub(crate) incomplete: Option<(Value, FetchInfo)>,
    /// The state of the requests for this duty's value, when several beacon nodes are queried.
    pub(crate) fan_out: FanOut,
    /// When to retry the request to the beacon node.
    pub(crate) retry_at: Option<Time>,
    /// How many retries of the request for the duty's data have been scheduled, which determines the backoff. Reset when the beacon node
    /// announces a new head.
    failures: u32,
    /// True if the latest beacon node request failed after the validator client had stopped waiting for this duty.
    ///
    /// Retries continue, because the duty may still be decided, but with a long fixed delay. Otherwise every undecided duty would keep
    /// sending frequent requests to a struggling beacon node.
    is_late: bool,
}

impl OwnView {
    /// Whether the request to the local beacon node has ended, but this node has nothing to propose.
    pub(crate) fn has_failed(&self) -> bool {
        self.responded_at.is_some() && self.value.is_none()
    }

    /// Whether this node postponed its block request, and has no block yet. If this node's clock is ahead of its peers', its slot starts
    /// too early. It then postpones the request until the slot is about to start by the clocks of a quorum.
    pub(crate) fn awaits_postponed_block(&self) -> bool {
        self.postponed_to.is_some() && self.value.is_none()
    }
}

impl Agreement {
    /// Creates the consensus state for `duty`. `doublings` is the number of times that earlier instances had to double the round timeout.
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

    /// The peer that leads the current round.
    pub(crate) fn leader(&self) -> PeerIndex {
        self.leader_of(self.round)
    }

    pub(crate) fn leader_of(&self, round: Round) -> PeerIndex {
        self.config.leader(round)
    }

    /// Makes `round` the current round.
    pub(crate) fn enter_round(&mut self, round: Round, cause: Cause, now: Time) {
        self.round = round;
        self.relax_at = self.strict_until().filter(|until| round > Round::FIRST && now < *until);
        if cause == Cause::Proposal {
            self.count_turn(round);
        }
        self.count_turn_if_open(now);
    }

    /// Records a peer's ROUND_CHANGE. If a quorum has now entered the current round with enough time left, counts its leader as having had
    /// a chance to propose. Validation may become lenient after f + 1 such leaders (see `is_late`).
    ///
    /// Returns true if a new leader was counted.
    fn count_round_change(&mut self, peer: PeerIndex, round: Round, now: Time) -> bool {
        let turns = self.turns.len();
        if usize::from(peer.0) < self.config.peers {
            let latest = self.round_changes.entry(peer).or_insert(round);
            *latest = round.max(*latest);
            self.count_turn_if_open(now);
        }
        self.turns.len() > turns
    }

    /// Counts the current leader as having had a chance to propose, if a quorum has entered the round and at least `least_turn_ms` is left.
    ///
    /// Any f + 1 leaders include an honest one. After that many, this node may accept values that differ from its beacon node's view (see
    /// `is_late`).
    ///
    /// Timeouts alone prove nothing. Byzantine peers can withhold a proposal from one node, so that only that node times out and changes
    /// rounds.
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

    /// Records that the leader of `round` was given a fair chance to propose. Either it has proposed a value, or the round started with
    /// enough time for it to do so.
    pub(crate) fn count_turn(&mut self, round: Round) {
        self.turns.insert(self.config.leader(round));
    }

    /// Records the sender's round, and which nodes support which value in the message and its justification.
    ///
    /// Returns true if pending values should be validated again, because validation may have become more lenient (see `is_late`). That is
    /// the case if a pending value has just reached f + 1 supporters or a quorum. It is also the case if a ROUND_CHANGE shows that one more
    /// leader has had a chance to propose.
    pub(crate) fn note_message(&mut self, message: &Message, now: Time) -> bool {
        let is_new_turn =
            message.kind == Kind::RoundChange && self.count_round_change(message.source, message.round, now);
        let has_new_support = self.values.note_supporters(message);
        has_new_support || is_new_turn
    }

    /// Whether consensus has taken so long that this value's validation may tolerate honest differences between beacon nodes.
    ///
    /// At least f + 1 rounds and f + 1 seconds must have passed. To show that Byzantine peers alone did not cause the delay, one of these
    /// must also hold:
    ///
    /// - f + 1 leaders have had a chance to propose, so an honest leader has failed or is leading now.
    /// - An honest peer has accepted the value.
    pub(crate) fn is_late(&self, hash: &Hash, now: Time) -> bool {
        let faults = qbft::faults(self.config.peers);
        let first = self.own.votes_since.map_or(Round::FIRST, |(round, _)| round);
        self.round.number() >= first.number() + rules::strict_rounds(&self.config)
            && self.strict_until().is_none_or(|until| now >= until)
            && (self.turns.len() > faults || self.values.is_vouched_for(hash))
    }

    /// Returns the earliest time at which this node may accept values that differ from its beacon node's view.
    ///
    /// This is the normal deadline of the last of the `strict_rounds`, so that skipping rounds cannot end strict validation early. Returns
    /// `None` if rounds cannot be skipped, because counting rounds is then enough.
    fn strict_until(&self) -> Option<Time> {
        if !self.may_skip {
            return None;
        }
        let timer = self.config.timer;
        let round_began = self.own.votes_since.map(|(_, since)| since.plus_ms(-i64::from(timer.round_ms)));
        let delay_ns = round_began.map_or(0, |began| began.0.saturating_sub(timer.anchor.0).max(0));
        Some(Time(rules::strict_until(&self.config).0.saturating_add(delay_ns)))
    }

    /// Whether the value of the current proposal has arrived, and this node has not rejected it.
    pub(crate) fn has_unrefused_proposal(&self) -> bool {
        self.instance.proposal().is_some_and(|hash| {
            self.values.get(&hash).is_some()
                && !matches!(self.values.status(&hash), Some(ValueStatus::Refused(_)))
        })
    }

    /// Whether validation should apply its rules for the first round. True in round 1. If rounds are being skipped, it is also true in
    /// later rounds until round 1's normal deadline, because little time has passed.
    pub(crate) fn is_first_round(&self, now: Time) -> bool {
        self.round == Round::FIRST
            || (self.round_timeout.is_on && now < self.config.timer.deadline(Round::FIRST, false))
    }

    /// Returns the local beacon node's block, or whether it may still arrive. Validation compares the leader's block with it.
    pub(crate) fn alternative(&self, now: Time) -> Alternative {
        match self.own.block {
            Some(block) => Alternative::Built(block),
            None if now < self.own_block_by() => Alternative::Awaited,
            None => Alternative::Missing,
        }
    }

    /// Returns the value of a block's bid in Gwei, or `None` if the block has no builder bid.
    ///
    /// At first, this is only the payment that the chain enforces. Once this node has checked the bid, it also includes any promised
    /// payment, up to the amount that the builder list trusts that builder with.
    pub(crate) fn bid_gwei(&self, proposal: &eth::Proposal) -> Option<u64> {
        self.own.bids_gwei.get(&proposal.block_root()).copied().or(proposal.bid_gwei())
    }

    /// Returns the deadline for the local beacon node's block. Until then, this node delays validating a leader's block, so that it can
    /// compare the two.
    pub(crate) fn own_block_by(&self) -> Time {
        let timeout_ms = if self.own.has_failed() { FAILED_BLOCK_TIMEOUT_MS } else { OWN_BLOCK_TIMEOUT_MS };
        self.own.postponed_to.unwrap_or(self.config.timer.anchor).plus_ms(timeout_ms)
    }

    /// Returns how `block` relates to the local beacon node's chain: how many later blocks a proposal on it would skip, or which target
    /// checkpoint its branch has. Returns the default if the block has not been checked.
    pub(crate) fn position(&self, block: &Root) -> BlockPosition {
        self.own.positions.get(block).copied().unwrap_or_default()
    }

    /// Sets the decision, and drops everything but the decided value.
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

    /// Returns the value with this hash if the duty is undecided, and the value's validation is waiting for information or ended in a
    /// temporary rejection. Such a value must be validated again.
    pub(crate) fn open_value(&self, hash: &Hash) -> Option<&Value> {
        if self.decided.is_some() {
            return None;
        }
        self.values.get_open(hash)
    }

    /// Stores the local beacon node's value if votes refer to its hash and no peer has delivered it. Returns true if the value was stored.
    pub(crate) fn supply_own_value(&mut self) -> bool {
        let Some(own) = &self.own.value else { return false };
        if !self.values.is_missing(&own.hash) {
            return false;
        }
        self.values.hold(own.clone());
        true
    }

    /// Records that a request to the local beacon node has ended. This node may have delayed asking peers for a missing value, in case the
    /// beacon node returned the same one. Any such request is sent right away.
    pub(crate) fn note_response(&mut self, duty: Duty, now: Time) {
        self.own.fetching = false;
        self.own.overdue_at = None;
        self.own.responded_at.get_or_insert(now);
        if duty.kind.is_leaderless_at_first() {
            self.requests.hurry(now);
        }
    }

    /// Schedules a retry of the beacon node request, unless one is already scheduled or a request is in flight.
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

    /// Brings a scheduled retry forward to `now` and resets the backoff, because the beacon node has new information.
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
