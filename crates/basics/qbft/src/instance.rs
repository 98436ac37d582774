//! Algorithm 1: the state of one process, its start, and the order of its rules.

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

/// One process of one consensus instance.
///
/// # What the caller must do
///
/// 1. Create the instance with [`new`](Instance::new). All peers must use the same number of peers, order of leaders and timer. An
///    instance stores nothing on disk, so a node that may have voted before a restart must join as a [`Role::Observer`].
/// 2. Pass [`Input::Start`] when the duty begins, and [`Input::Propose`] when this node has a value. Messages may be passed before the
///    start, and count once the instance has started.
/// 3. Verify the signatures of a message and of its justification, and that both belong to this instance, before [`Input::Receive`].
/// 4. Carry out the outputs of each [`step`](Instance::step) in their order. Sign each [`Output::Broadcast`] and return it as
///    [`Input::Receive`] at once. Respond to [`Output::Check`] with [`Input::Verdict`] or [`Input::Dismiss`].
/// 5. After every step, read [`deadline`](Instance::deadline) again, and pass [`Input::Tick`] at that time.
/// 6. Keep the instance after its decision, so that it can give the proof to peers that are behind. Drop it when the duty expires.
/// 7. If it passes [`Input::Skip`], repeat this node's [`wish`](Instance::wish) to a peer that connects. The instance repeats only votes.
///
/// # What the instance promises
///
/// - It outputs [`Output::Decide`] at most once. If at most f peers are Byzantine, all honest peers that decide have the same value,
///   provided that [`Input::Follow`] names only a value which an honest peer has decided.
/// - It sends a PREPARE only for a value that the caller has accepted. A quorum of COMMITs decides a value whatever the verdict.
/// - No message of a peer makes it fail or panic.
#[derive(Clone, Debug)]
pub struct Instance {
    config: Config,
    me: PeerIndex,
    started: bool,
    /// inputValue: this node's own value.
    input: Option<Hash>,
    /// The value that this node prepares in round 1 without a proposal.
    own_vote: Option<Hash>,
    /// By peer: the highest round that it has asked for, with a SKIP or a ROUND_CHANGE.
    wishes: Vec<Round>,
    /// r: the current round. It only grows.
    round: Round,
    /// Whether the timer of the round is doubled.
    doubled: bool,
    has_slow_timer: bool,
    /// pr and pv: the last quorum of PREPAREs of a round that was current.
    prepared: Option<Prepared>,
    /// The justified proposal of the highest round. It proves that a quorum has left earlier rounds.
    proposal: Option<Proposal>,
    /// The verdicts on proposed values.
    verdicts: BTreeMap<Hash, Verdict>,
    prepares: Ballots,
    commits: Ballots,
    round_changes: Ballots,
    /// Qcommit: the first quorum of COMMITs of one round and value.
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
    /// Whether this node has entered its round, doubled the timer, and requested a verdict.
    considered: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Verdict {
    Pending,
    Accepted,
    Rejected,
    /// Rejected, and its proposal adds no time to a round.
    Dismissed,
}

#[derive(Clone, Debug)]
struct Proof {
    round: Round,
    value: Hash,
    commits: Vec<Message>,
}

impl Instance {
    /// An instance that waits for [`Input::Start`]. `me` is the position of this node.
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

    /// Handles `input`, applies all rules, then ends the rounds that are over at `now`. Appends the outputs to `out`.
    ///
    /// # Panics
    /// [`Input::Propose`] names [`Hash::ZERO`], which stands for no value.
    pub fn step(&mut self, now: Time, input: Input, out: &mut Vec<Output>) {
        match input {
            Input::Start => self.start(out),
            Input::Propose(value) => self.propose(value),
            Input::PrepareOwn(value) => self.own_vote = Some(value),
            Input::Skip { from, round } => self.receive_skip(from, round, out),
            Input::Receive(message) => self.receive(message, out),
            Input::Verdict { value, accept } => self.set_validity(value, accept),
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

    /// When the current round ends. `None` before the start, after the decision, and for an observer.
    ///
    /// Every step can change this time. After a step it is later than that step's `now`.
    pub fn deadline(&self) -> Option<Time> {
        if !self.started || self.decided || self.config.role != Role::Voter {
            return None;
        }
        if self.has_slow_timer {
            return Some(self.config.slow_deadline(self.round));
        }
        Some(self.config.deadline(self.round, self.doubled && !self.is_proposal_dismissed()))
    }

    /// Whether [`Input::SlowTimer`] has made the timer slow.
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

    /// The PREPAREs of the current round: each peer with its value. There are none after the decision.
    pub fn prepares(&self) -> impl Iterator<Item = (PeerIndex, Hash)> {
        self.prepares.of(self.round).filter_map(|vote| Some((vote.source, vote.value?)))
    }

    fn is_proposal_dismissed(&self) -> bool {
        self.proposal().is_some_and(|value| self.verdicts.get(&value) == Some(&Verdict::Dismissed))
    }

    /// Algorithm 1:11, START: round 1 begins; its leader proposes by the rule `upon_leading`.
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

    fn set_validity(&mut self, value: Hash, accept: bool) {
        let verdict = if accept { Verdict::Accepted } else { Verdict::Rejected };
        self.verdicts.insert(value, verdict);
    }

    /// Keeps a message if it is justified and a rule may need it.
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

    /// Whether a rule may need the message. A quorum of COMMITs decides in any round.
    fn is_needed(&self, message: &Message) -> bool {
        match message.kind {
            Kind::Commit | Kind::Decided => true,
            Kind::PrePrepare | Kind::Prepare | Kind::RoundChange => {
                self.config.role == Role::Voter && message.round >= self.round
            }
        }
    }

    /// Votes are kept without justifications. One that a relay added would make this node's own justifications invalid.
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

    /// Applies the rules until none fits. They use all kept messages, so one of a later round counts as soon as that round begins.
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

    /// r ← `round`, with a new timer.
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

    /// Repeats to `peer` what it may have missed: the proof of the decision, or this node's latest messages.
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
