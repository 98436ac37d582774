//! χ, the only step of Keccak that is not linear, among 2f + 1 members. Members are named by their positions, and the king's is 0.
//!
//! The state becomes the XOR of one *term* for each set of f members, which all others hold. Every pair of terms then has a common holder.

use std::collections::BTreeMap;

use super::keccak::{PLANE_BYTES, Wiped, add};
use crate::derive::Secret;

/// Names a term by the members who lack it, one bit for each.
pub(super) type TermName = u8;

fn holds(position: usize, name: TermName) -> bool {
    name >> position & 1 == 0
}

fn names(members: usize) -> impl Iterator<Item = TermName> {
    (0..1 << members).filter(move |name: &TermName| name.count_ones() as usize == members / 2)
}

/// The only term that comes from no seed. The king and the next f members hold it.
fn kings_term(members: usize) -> TermName {
    (1 << members) - (2 << (members / 2))
}

pub(super) fn gets_kings_term(position: usize, members: usize) -> bool {
    position <= members / 2
}

/// The seeded terms that `sender` draws, as their first holder, and that `receiver` holds.
pub(super) fn drawn_for(sender: usize, receiver: usize, members: usize) -> impl Iterator<Item = TermName> {
    let is_drawn =
        move |name: &TermName| name.trailing_ones() as usize == sender && *name != kings_term(members);
    names(members).filter(is_drawn).filter(move |name| receiver < members && holds(receiver, *name))
}

/// The key of a term's or a pad's streams in one attempt.
pub(crate) fn stream_key(seed: &Secret, salt: &[u8]) -> Secret {
    seed.derive("stream", &[salt])
}

pub(super) struct Multiplier {
    position: usize,
    members: usize,
    keys: BTreeMap<TermName, Secret>,
    /// With the other members but the king. They hide each share from the king, and cancel in the sum.
    pads: Vec<Secret>,
    /// For each term, those that this member multiplies it by.
    products: BTreeMap<TermName, Vec<TermName>>,
    /// Those of the present round.
    terms: BTreeMap<TermName, Wiped>,
}

impl Multiplier {
    pub(super) fn new(
        position: usize,
        members: usize,
        keys: BTreeMap<TermName, Secret>,
        pads: Vec<Secret>,
    ) -> Multiplier {
        // One member computes both products of a pair. Otherwise a king that sends differing terms could change χ itself.
        let mut products = BTreeMap::<_, Vec<_>>::new();
        for (first_at, first) in names(members).enumerate() {
            for (second_at, second) in names(members).enumerate() {
                let holders = Vec::from_iter((0..members).filter(|member| holds(*member, first | second)));
                if holders[(first_at + second_at) % holders.len()] == position {
                    products.entry(first).or_default().push(second);
                }
            }
        }
        Multiplier { position, members, keys, pads, products, terms: BTreeMap::new() }
    }

    /// Turns this member's additive share into its part of the king's term. `stream` must be new.
    pub(super) fn hide(&mut self, share: &mut [u8], stream: u32) {
        for name in drawn_for(self.position, self.position, self.members) {
            let term = self.term(name, stream, share.len());
            add(share, &term);
            self.terms.insert(name, term);
        }
        self.pads.iter().for_each(|pad| pad.add_stream(stream, share));
    }

    /// Returns an additive share of χ of the state that the members have hidden in this round.
    pub(super) fn chi(&mut self, kings: Wiped, stream: u32, planes: usize) -> Wiped {
        let mut terms = std::mem::take(&mut self.terms);
        terms.insert(kings_term(self.members), kings);
        for name in self.keys.keys() {
            terms.entry(*name).or_insert_with(|| self.term(*name, stream, planes * PLANE_BYTES));
        }

        // χ gives a ⊕ c ⊕ (b ∧ c), where b and c are the next two lanes of a's row.
        let (mut result, mut sum) = (Wiped::zeros(planes * PLANE_BYTES), Wiped::zeros(PLANE_BYTES));
        for a in 0..planes {
            let [b, c] = [1, 2].map(|ahead| a / 5 * 5 + (a + ahead) % 5);
            let result = result.plane_mut(a);

            for (name, partners) in &self.products {
                sum.copy_from_slice(terms[&partners[0]].plane(c));
                partners[1..].iter().for_each(|partner| add(&mut sum, terms[partner].plane(c)));

                let term = &terms[name];
                for (result, (b, c)) in result.iter_mut().zip(term.plane(b).iter().zip(&*sum)) {
                    *result ^= b & c;
                }
                if partners.contains(name) {
                    add(result, term.plane(a));
                    add(result, term.plane(c));
                }
            }
        }
        result
    }

    fn term(&self, name: TermName, stream: u32, length: usize) -> Wiped {
        let mut term = Wiped::zeros(length);
        self.keys[&name].add_stream(stream, &mut term);
        term
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn multipliers(members: usize, has_pads: bool) -> Vec<Multiplier> {
        let multiplier = |me: usize| {
            let held = (0..members).flat_map(|sender| drawn_for(sender, me, members));
            let others = (1..members).filter(|other| has_pads && me > 0 && *other != me);
            let pads = others.map(|other| Secret([128 | 1 << me | 1 << other; 32]));
            Multiplier::new(
                me,
                members,
                held.map(|name| (name, Secret([name; 32]))).collect(),
                pads.collect(),
            )
        };
        (0..members).map(multiplier).collect()
    }

    fn random(seed: u8) -> Wiped {
        let mut bytes = Wiped::zeros(5 * PLANE_BYTES);
        Secret([seed; 32]).add_stream(9, &mut bytes);
        bytes
    }

    /// Adds up the members' results. `copies` has the king's term for the king, and for the others.
    fn sum_of_chi(all: &mut [Multiplier], copies: [&Wiped; 2]) -> Vec<u8> {
        let mut sum = vec![0; copies[0].len()];
        for (position, member) in all.iter_mut().enumerate() {
            add(&mut sum, &member.chi(copies[position.min(1)].clone(), 1, 5));
        }
        sum
    }

    /// The result differs from that of an honest king only by a constant, which does not depend on the term that the king lacks.
    #[test]
    fn a_king_that_sends_differing_terms_adds_only_what_it_knows() {
        let error = |unknown: u8| {
            let mut all = multipliers(3, true);
            all[1..].iter_mut().for_each(|member| _ = member.keys.insert(0b001, Secret([unknown; 32])));

            let mut error = sum_of_chi(&mut all, [&random(1), &random(2)]);
            add(&mut error, &sum_of_chi(&mut all, [&random(2), &random(2)]));
            error
        };
        assert!(error(50) == error(51));
    }

    #[test]
    fn the_shares_add_up_to_chi() {
        let state = random(1);
        let plain = |at: usize| {
            let [a, b, c] = [0, 1, 2].map(|ahead| state[(at + ahead * PLANE_BYTES) % state.len()]);
            a ^ (!b & c)
        };
        for members in [3, 5, 7] {
            let (mut all, mut kings) = (multipliers(members, true), state.clone());
            all.iter_mut().for_each(|member| member.hide(&mut kings, 1));
            assert!(
                sum_of_chi(&mut all, [&kings; 2]).into_iter().eq((0..state.len()).map(plain)),
                "{members}"
            );
        }
    }

    /// All results are right without pads too.
    #[test]
    fn the_king_cannot_take_its_terms_off_a_members_share() {
        let seen = |has_pads| {
            let mut share = random(1);
            multipliers(3, has_pads)[2].hide(&mut share, 1);
            share.to_vec()
        };
        assert!(seen(false) == *random(1) && seen(true) != *random(1));
    }
}
