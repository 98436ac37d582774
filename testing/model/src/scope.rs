//! The scope of an exploration: rounds, order and assumptions.

use crate::{HONEST, Mistake, ROUNDS};

#[derive(Clone, Copy, Debug)]
pub struct Scope {
    /// Rounds that nodes may enter, 1 to [`ROUNDS`].
    pub rounds: usize,
    /// The round that the liar leads, from 1; above [`ROUNDS`] when it leads none of them.
    pub liar_leads: usize,
    /// The honest nodes that use the fast protocol: in round 1 they may prepare a value that nobody has proposed.
    pub fast: [bool; HONEST],
    /// If set, the liar sends nothing, and this honest node leads the last round. The check of [`Completion`](crate::Property::Completion)
    /// sets it for the round that it adds.
    pub alone_under: Option<usize>,
    pub agreement: Agreement,
    pub signing: bool,
    pub order: Order,
    pub mistake: Option<Mistake>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Agreement {
    Qbft,
    /// None: every node may decide any value at any time. Signatures must still be safe.
    Broken,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Order {
    Any,
    /// One of all interleavings that lead to the same messages, without the past: see `order.rs`.
    ByRound,
}

impl Scope {
    /// QBFT with a leader in each round, and signing, without mistakes and in the short order.
    pub fn whole(liar_leads: usize) -> Scope {
        Scope {
            rounds: ROUNDS,
            liar_leads,
            fast: [false; HONEST],
            alone_under: None,
            agreement: Agreement::Qbft,
            signing: true,
            order: Order::ByRound,
            mistake: None,
        }
    }

    /// The same if all honest nodes use the fast protocol.
    pub fn whole_fast(liar_leads: usize) -> Scope {
        Scope { fast: [true; HONEST], ..Scope::whole(liar_leads) }
    }

    /// Every choice of the honest nodes that use the fast protocol, from none to all.
    pub fn mixes() -> impl Iterator<Item = [bool; HONEST]> {
        (0..1 << HONEST).map(|bits| std::array::from_fn(|node| bits >> node & 1 == 1))
    }

    /// The honest node that leads `round`, if it is one: the leader turns, and honest nodes are numbered in the order
    /// in which they lead.
    pub fn honest_leader(&self, round: usize) -> Option<usize> {
        if self.alone_under.is_some() && round == self.rounds {
            return self.alone_under;
        }
        let node = if round < self.liar_leads { round - 1 } else { round.wrapping_sub(2) };
        (round != self.liar_leads && node < HONEST).then_some(node)
    }

    pub(crate) fn makes(&self, mistake: Mistake) -> bool {
        self.mistake == Some(mistake)
    }

    /// Whether the messages of so many honest nodes are a quorum, together with the liar's.
    pub(crate) fn is_quorum(&self, honest: usize) -> bool {
        self.with_the_liar(honest) >= if self.makes(Mistake::SmallQuorum) { 2 } else { 3 }
    }

    /// Whether the partial signatures of so many honest nodes make a group signature, together with the liar's.
    pub(crate) fn is_threshold(&self, honest: usize) -> bool {
        self.with_the_liar(honest) >= if self.makes(Mistake::SmallThreshold) { 2 } else { 3 }
    }

    fn with_the_liar(&self, honest: usize) -> usize {
        honest + usize::from(self.alone_under.is_none())
    }
}
