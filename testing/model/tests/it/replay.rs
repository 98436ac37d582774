//! A cluster with a liar, whose honest nodes are pairs of core and model. Each of their messages must be a step of the explored model.

use model::{Action, HONEST, ROUNDS, Scope, State, Value, actions, apply};
use qbft::{Kind, Message};

use crate::pair::{NodePair, value_of};

/// Three pairs, all their messages, and the state of the explored model.
pub(crate) struct Cluster {
    pub(crate) liar: usize,
    scope: Scope,
    pairs: Vec<NodePair>,
    pub(crate) sent: Vec<Message>,
    state: State,
    restarted: [bool; 3],
}

impl Cluster {
    /// The liar leads the round after `liar`. `fast` has the honest nodes that use the fast protocol.
    pub(crate) fn new(liar: usize, fast: [bool; HONEST]) -> Cluster {
        let pairs = (0..4)
            .filter(|peer| *peer != liar)
            .zip(fast)
            .map(|(peer, is_fast)| NodePair::new(peer, is_fast))
            .collect();
        let scope = Scope { fast, order: model::Order::Any, ..Scope::whole(liar + 1) };
        Cluster { liar, scope, pairs, sent: Vec::new(), state: State::FIRST, restarted: [false; 3] }
    }

    pub(crate) fn pair(&self, node: usize) -> &NodePair {
        &self.pairs[node]
    }

    pub(crate) fn step(&mut self, node: usize, happen: impl FnOnce(&mut NodePair) -> Vec<Message>) {
        let before = self.pairs[node].decided;
        let said = happen(&mut self.pairs[node]);
        for message in &said {
            self.follow_vote(node, message);
        }
        self.sent.extend(said);
        if let Some((round, value)) = self.pairs[node].decided.filter(|_| before.is_none()) {
            self.follow_decision(node, round, value);
        }
    }

    /// Restarts a node with only its ledger. Once for each node.
    pub(crate) fn restart(&mut self, node: usize) {
        if std::mem::replace(&mut self.restarted[node], true) {
            return;
        }
        self.pairs = std::mem::take(&mut self.pairs)
            .into_iter()
            .enumerate()
            .map(|(number, pair)| if number == node { pair.restarted() } else { pair })
            .collect();
        self.follow(Action::Restart { node });
    }

    /// The value that was decided, which must be one.
    pub(crate) fn decision(&self) -> Option<Value> {
        let mut values = self.pairs.iter().filter_map(|pair| pair.decided).map(|(_, value)| value);
        let first = values.next();
        assert!(values.all(|value| Some(value) == first), "two decisions");
        first
    }

    fn follow_vote(&mut self, node: usize, message: &Message) {
        let round = message.round.number() as usize;
        if round > ROUNDS {
            return;
        }
        let action = match (message.kind, message.value.map(value_of)) {
            (Kind::PrePrepare, Some(value)) => Action::Propose { node, value },
            (Kind::Prepare, Some(value)) => Action::Prepare { node, round, value },
            (Kind::Commit, Some(value)) => Action::Commit { node, round, value },
            (Kind::RoundChange, None) => Action::GiveUp { node, round },
            _ => panic!("an honest node broadcast {message:?}"),
        };
        self.follow(action);
    }

    /// The decided value is recorded and signed, and no other.
    fn follow_decision(&mut self, node: usize, round: u64, value: Value) {
        let other = if value == Value::A { Value::B } else { Value::A };
        assert!(self.pairs[node].sign(value), "the decided value is recorded, before a restart or now");
        assert!(!self.pairs[node].sign(other), "the other one is refused");
        if round as usize > ROUNDS {
            return;
        }
        self.follow(Action::Decide { node, value });
        for action in [Action::Record { node }, Action::Release { node }] {
            if actions(&self.scope, &self.state).contains(&action) {
                self.follow(action);
            }
        }
    }

    fn follow(&mut self, action: Action) {
        let possible = actions(&self.scope, &self.state);
        assert!(possible.contains(&action), "the model does not allow {action:?}, only {possible:?}");
        self.state = apply(&self.scope, &self.state, action);
    }
}
