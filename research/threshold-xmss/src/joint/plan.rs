//! Who computes which product, and who sends what in each round. All participants derive the same plan.

use crate::keccak_round::ROUNDS;
use crate::operators::OperatorSet;
use crate::scheme::STATE_BYTES;
use crate::stored::Chunk;

/// f + 1 participants, who all compute the same sum of products.
pub(crate) struct Group {
    pub(crate) members: OperatorSet,
    /// The pairs of different terms whose products belong to this group.
    pub(crate) products: Vec<(OperatorSet, OperatorSet)>,
    /// The terms that all members hold.
    pub(crate) common_terms: Vec<OperatorSet>,
}

/// A value that some participants know and others need.
#[derive(Clone, Copy)]
pub(crate) struct Transfer {
    /// The term to which the recipients add the value.
    pub(crate) term: OperatorSet,
    /// More than f participants who know the value, so one of them is honest.
    pub(crate) knowers: OperatorSet,
    /// The knower who sends the value. The other knowers send its hash.
    pub(crate) sender: usize,
    pub(crate) recipients: OperatorSet,
}

pub(crate) struct Plan {
    pub(crate) chunk: Chunk,
    pub(crate) participants: OperatorSet,
    /// The terms of a value that the participants share among themselves.
    pub(crate) terms: Vec<OperatorSet>,
    pub(crate) groups: Vec<Group>,
}

impl Plan {
    /// The plan for 3f + 1 participants.
    pub(crate) fn new(chunk: Chunk, participants: OperatorSet) -> Plan {
        let faults = qbft::faults(participants.count());
        let terms = participants.subsets(faults);
        let mut groups = Vec::new();
        for members in participants.subsets(faults + 1) {
            let common_terms = participants.minus(members).subsets(faults);
            groups.push(Group { members, products: Vec::new(), common_terms });
        }
        for left in &terms {
            for right in terms.iter().filter(|right| *right != left) {
                let holders = participants.minus(*left).minus(*right);
                let group = groups.iter_mut().find(|group| holders.includes(group.members));
                group
                    .expect("f + 1 of 3f + 1 participants hold any two terms")
                    .products
                    .push((*left, *right));
            }
        }
        Plan { chunk, participants, terms, groups }
    }

    /// The round that opens the stored form. Each earlier round is one round of Keccak.
    pub(crate) fn last_round(&self) -> usize {
        self.chunk.hasher.scheme().steps() * ROUNDS
    }

    /// The length of each value that is sent in this round.
    pub(crate) fn value_bytes(&self, round: usize) -> usize {
        if round == self.last_round() {
            return self.chunk.stored_bytes();
        }
        self.chunk.leaves.len() * self.chunk.hasher.scheme().chains * STATE_BYTES
    }

    /// One transfer for each group, or for each term in the last round.
    pub(crate) fn transfers(&self, round: usize) -> Vec<Transfer> {
        if round == self.last_round() {
            return self.terms.iter().map(|term| self.opening(*term)).collect();
        }
        self.groups.iter().map(|group| self.resharing(group, round)).collect()
    }

    /// Sender and term take turns, so that all participants have about the same traffic.
    fn resharing(&self, group: &Group, round: usize) -> Transfer {
        let members: Vec<usize> = group.members.iter().collect();
        let term = group.common_terms[round / members.len() % group.common_terms.len()];
        Transfer {
            term,
            knowers: group.members,
            sender: members[round % members.len()],
            recipients: self.participants.minus(term).minus(group.members),
        }
    }

    fn opening(&self, term: OperatorSet) -> Transfer {
        let knowers = self.participants.minus(term);
        // The next holder after the recipients sends, so that no participant sends all terms.
        let later_knowers = knowers.iter().filter(|knower| term.iter().all(|recipient| recipient < *knower));
        let sender = later_knowers.chain(knowers.iter()).next().expect("a term has holders");
        Transfer { term, knowers, sender, recipients: term }
    }
}
