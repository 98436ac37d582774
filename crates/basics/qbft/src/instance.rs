//! The state of a consensus instance, how it starts, and the order in which its rules apply (algorithm 1 of the IBFT paper).

mod decision;
mod normal_case;
mod round_change;
mod skipping;

use std::collections::BTreeMap;

use crate::ballots::Ballots;
use crate::resends::Resends;
use crate::sent_messages::SentMessages;
use crate::{
    Cause, Config, Draft, Fault, FaultKind, Hash, Input, Kind, Message, Output, PeerIndex, Role, Round, Time,
    justification,
};

/// One node's state machine for one QBFT consensus instance.
///
/// # What the caller must do
///
/// 1. Create the instance with [`new`](Instance::new). All peers must use the same peer count, leader order and timer. An instance stores
///    nothing on disk, so a node that may have voted before a restart must join as a [`Role::Observer`].
/// 2. Pass [`Input::Start`] when the duty starts, and [`Input::Propose`] when this node has a value. Messages may be passed before the
///    start, and take effect once the instance has started.
/// 3. Before passing [`Input::Receive`], verify the signatures of the message and of its justification, and that both belong to this
///    instance.
/// 4. Execute the outputs of each [`step`](Instance::step) in order. Sign each [`Output::Broadcast`] and immediately pass it back as
///    [`Input::Receive`]. On [`Output::Check`], validate the proposed value, and report the result with [`Input::Verdict`] or
///    [`Input::Dismiss`].
/// 5. After every step, read [`deadline`](Instance::deadline) again, and pass [`Input::Tick`] at that time.
/// 6. Keep the instance after it decides, so that it can send the proof to peers that are behind. Drop it when the duty expires.
/// 7. Optionally, use [`Input::Skip`] to ask the peers to end a round before its deadline. If you do, resend this node's [pending skip
///    request](Instance::wish) to each peer that connects. The instance only resends votes.
///
/// # What the instance guarantees
///
/// - It outputs [`Output::Decide`] at most once. If fewer than a third of the peers are Byzantine, all honest peers that decide have the
///   same value. [`Input::Follow`] adopts a decision without proof, so this holds only if it is passed a value that an honest peer has
///   decided.
/// - It sends a PREPARE only for a value that the caller has accepted. A quorum of COMMITs decides a value even if the caller has not
///   accepted it.
/// - No message from a peer can make it fail or panic.
#[derive(Clone, Debug)]
pub struct Instance {
    config: Config,
    me: PeerIndex,
    started: bool,
    /// The value that this node proposes when it leads (`inputValue` in the IBFT paper).
    input: Option<Hash>,
    /// The value set by `Input::PrepareOwn`. This extension to QBFT lets the node PREPARE its own value in round 1, without a leader's
    /// proposal. If `None`, the node waits for the leader as usual.
    own_vote: Option<Hash>,
    /// The highest round that each peer has asked to move to, indexed by peer. A peer asks with a ROUND_CHANGE, or with a SKIP, which is
    /// this crate's non-binding request to end a round early.
    wishes: Vec<Round>,
    /// The current round (`r` in the IBFT paper). It never decreases.
    round: Round,
    /// Whether the current round's timeout is doubled. This happens when the leader's justified proposal arrives during the round, to leave
    /// time for voting on it.
    doubled: bool,
    has_slow_timer: bool,
    /// The latest quorum of PREPAREs that this node saw, with its round and value (the prepared round `pr` and prepared value `pv` in the
    /// IBFT paper). A quorum counts only if this node saw it while in that round.
    prepared: Option<Prepared>,
    /// The justified proposal (PRE_PREPARE) with the highest round so far. After round 1, a proposal is justified by a quorum of
    /// ROUND_CHANGEs, which proves that a quorum has left the earlier rounds.
    proposal: Option<Proposal>,
    /// The validation status of each proposed value.
    verdicts: BTreeMap<Hash, Verdict>,
    prepares: Ballots,
    commits: Ballots,
    round_changes: Ballots,
    /// The proof of the decision: the first quorum of COMMITs for one round and value (`Qcommit` in the IBFT paper).
    proof: Option<Proof>,
    decided: bool,
    sent: SentMessages,
    resends: Resends,
}

#[derive(Clone, Debug)]
struct Prepared {
    round: Round,
    value: Hash,
    quorum: Vec<Message>,
}

#[derive(Clone, Copy, Debug)]
struct Proposal {
    round: Round,
    value: Hash,
    /// True once this node has entered or extended the proposal's round, and has asked the caller to validate the value if the value is
    /// new. The flag keeps those steps from running twice. The validation may still be pending.
    considered: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Verdict {
    Pending,
    Accepted,
    Rejected,
    /// Like `Rejected`, except that a round in which the value is proposed does not get the usual extra time for voting. The caller chooses
    /// this verdict with `Input::Dismiss` when waiting would only delay consensus, for example if a leader withholds its block.
    ///
    /// A later `Input::Verdict` can still accept the value.
    Dismissed,
}

#[derive(Clone, Debug)]
struct Proof {
    round: Round,
    value: Hash,
    commits: Vec<Message>,
}

impl Instance {
    /// Creates an instance that waits for [`Input::Start`]. `me` is this node's peer index.
    ///
    /// # Panics
    /// The number of peers is not between 1 and 256, or `me` is not one of the peers.
    pub fn new(config: Config, me: PeerIndex) -> Instance {
        assert!((1..=256).contains(&config.peers), "a cluster has 1 to 256 peers");
        assert!(config.has(me), "this node must be one of the peers");
        Instance {
            config,
            me,
            started: false,
            input: None,
            own_vote: None,
            wishes: vec![Round::FIRST; config.peers],
            round: Round::FIRST,
            doubled: false,
            has_slow_timer: false,
            prepared: None,
            proposal: None,
            verdicts: BTreeMap::new(),
            prepares: Ballots::new(config.peers),
            commits: Ballots::new(config.peers),
            round_changes: Ballots::new(config.peers),
            proof: None,
            decided: false,
            sent: SentMessages::default(),
            resends: Resends::new(config.peers),
        }
    }

    /// Handles `input`, applies all rules, and then ends any rounds that have expired at `now`. Appends the outputs to `out`.
    ///
    /// # Panics
    /// [`Input::Propose`] contains [`Hash::ZERO`], which means "no value".
    pub fn step(&mut self, now: Time, input: Input, out: &mut Vec<Output>) {
        match input {
            Input::Start => self.start(out),
            Input::Propose(value) => self.propose(value),
            Input::PrepareOwn(value) => self.own_vote = Some(value),
            Input::Skip { from, round } => self.receive_skip(from, round, out),
            Input::Receive(message) => self.receive(message, out),
            Input::Verdict { value, accept } => self.set_verdict(value, accept),
            Input::Dismiss(value) => _ = self.verdicts.insert(value, Verdict::Dismissed),
            Input::Follow(value) => self.follow(value, out),
            Input::Connected(peer) => self.repeat_to(peer, out),
            Input::SlowTimer(is_slow) => self.has_slow_timer = is_slow,
            Input::Tick => {}
        }
        self.try_rules(out);
        while self.deadline().is_some_and(|deadline| deadline <= now) {
            self.upon_timeout(out);
            self.try_rules(out);
        }
    }

    /// Returns when the current round ends. Returns `None` before the start, after the decision, and for an observer.
    ///
    /// Any call to `step` can change the deadline. Afterwards, the deadline is always later than the `now` passed to that call.
    pub fn deadline(&self) -> Option<Time> {
        if !self.started || self.decided || self.config.role != Role::Voter {
            return None;
        }
        if self.has_slow_timer {
            return Some(self.config.slow_deadline(self.round));
        }
        Some(self.config.deadline(self.round, self.doubled && !self.is_proposal_dismissed()))
    }

    /// Whether rounds currently get extra time, for a network that is too slow for the normal round length. Set with [`Input::SlowTimer`].
    pub fn has_slow_timer(&self) -> bool {
        self.has_slow_timer
    }

    /// The round in which this node is voting. `None` before the start, after the decision, and for an observer.
    pub fn round(&self) -> Option<Round> {
        self.deadline().map(|_| self.round)
    }

    /// The value that the leader has proposed in the current round.
    pub fn proposal(&self) -> Option<Hash> {
        self.proposal.filter(|proposal| proposal.round == self.round).map(|proposal| proposal.value)
    }

    /// Returns the sender and value of each PREPARE in the current round. Returns nothing after the decision.
    pub fn prepares(&self) -> impl Iterator<Item = (PeerIndex, Hash)> {
        self.prepares.of(self.round).filter_map(|vote| Some((vote.source, vote.value?)))
    }

    fn is_proposal_dismissed(&self) -> bool {
        self.proposal().is_some_and(|value| self.verdicts.get(&value) == Some(&Verdict::Dismissed))
    }

    /// Starts round 1, unless the instance has already started. The round's leader then proposes in `upon_leading`. This is the START
    /// procedure of the IBFT paper (algorithm 1, line 11).
    fn start(&mut self, out: &mut Vec<Output>) {
        if !self.started {
            self.started = true;
            out.push(self.round_started(Cause::Start));
        }
    }

    fn propose(&mut self, value: Hash) {
        assert!(value != Hash::ZERO, "zero means no value");
        self.input = Some(value);
    }

    fn set_verdict(&mut self, value: Hash, accept: bool) {
        let verdict = if accept { Verdict::Accepted } else { Verdict::Rejected };
        self.verdicts.insert(value, verdict);
    }

    /// Handles a received message. Stores it if it can still affect consensus and passes validation, which includes checking the messages
    /// attached as its QBFT justification.
    fn receive(&mut self, message: Message, out: &mut Vec<Output>) {
        let source = message.source;
        if !self.config.has(source) {
            return blame(source, FaultKind::UnknownPeer, out);
        }
        if self.decided {
            return self.resend_decision(&message, out);
        }
        if source == self.me {
            self.sent.mark(message.kind, message.round);
        }
        if self.is_needed(&message) {
            self.keep(message, out).unwrap_or_else(|kind| blame(source, kind, out));
        }
    }

    /// Whether the message can still affect this instance. COMMITs always can, because a quorum of them decides in any round.
    fn is_needed(&self, message: &Message) -> bool {
        match message.kind {
            Kind::Commit | Kind::Decided => true,
            Kind::PrePrepare | Kind::Prepare | Kind::RoundChange => {
                self.config.role == Role::Voter && message.round >= self.round
            }
        }
    }

    /// Validates and stores a message.
    ///
    /// Any justification is stripped from a PREPARE or COMMIT, because a relaying peer could have attached one. This node may later cite
    /// the vote in its own justifications, and the attachment would make those messages invalid.
    fn keep(&mut self, message: Message, out: &mut Vec<Output>) -> Result<(), FaultKind> {
        justification::validate(&self.config, &message)?;
        match message.kind {
            Kind::PrePrepare => self.keep_pre_prepare(&message),
            Kind::Prepare => self.prepares.keep(message.bare()),
            Kind::Commit => self.keep_commit(message.bare()),
            Kind::RoundChange => self.keep_round_change(message, out),
            Kind::Decided => self.keep_decided(message),
        }
    }

    /// Applies the protocol's rules until none matches. The rules see all stored messages, so a message for a later round takes effect as
    /// soon as that round starts.
    fn try_rules(&mut self, out: &mut Vec<Output>) {
        while self.started && !self.decided && self.apply_a_rule(out) {}
    }

    fn apply_a_rule(&mut self, out: &mut Vec<Output>) -> bool {
        self.upon_quorum_of_commits(out)
            || self.config.role == Role::Voter
                && (self.upon_justified_pre_prepare(out)
                    || self.upon_accepted_own_vote(out)
                    || self.upon_accepted_proposal(out)
                    || self.upon_quorum_of_prepares(out)
                    || self.upon_round_changes_of_others(out)
                    || self.upon_wishes_of_others(out)
                    || self.upon_quorum_of_wishes(out)
                    || self.upon_leading(out))
    }

    /// Advances to `round`, and resets the round timer.
    fn enter(&mut self, round: Round, cause: Cause, out: &mut Vec<Output>) {
        assert!(round > self.round, "rounds only grow");
        self.round = round;
        self.doubled = false;
        self.prepares.forget_before(round);
        self.round_changes.forget_before(round);
        out.push(self.round_started(cause));
    }

    fn round_started(&self, cause: Cause) -> Output {
        Output::RoundStarted { round: self.round, leader: self.config.leader(self.round), cause }
    }

    fn broadcast(&mut self, draft: Draft, out: &mut Vec<Output>) {
        assert!(self.config.role == Role::Voter, "an observer sends no votes");
        self.sent.record(&draft);
        out.push(Output::Broadcast(draft));
    }

    /// Resends what `peer` may have missed: the proof of the decision, or else this node's latest messages.
    fn repeat_to(&mut self, peer: PeerIndex, out: &mut Vec<Output>) {
        if peer == self.me || !self.config.has(peer) {
            return;
        }
        if self.decided {
            return self.send_proof(peer, out);
        }
        let drafts = self.sent.latest().filter(|draft| match draft.kind {
            Kind::PrePrepare | Kind::Prepare => draft.round == self.round,
            Kind::Commit | Kind::RoundChange | Kind::Decided => true,
        });
        out.extend(drafts.cloned().map(|draft| Output::Send(peer, draft)));
    }
}

fn blame(peer: PeerIndex, kind: FaultKind, out: &mut Vec<Output>) {
    out.push(Output::Fault(Fault { peer, kind }));
}
