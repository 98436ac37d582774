//! Keccak on one participant's terms of the shared states. There is one state for each chain of each leaf.
//!
//! XOR and rotation apply to each term by itself. An AND also needs the products of different terms, and only those cause messages.

use std::collections::BTreeMap;

use zeroize::Zeroizing;

use super::plan::{Group, Plan, Transfer};
use crate::bytes::{Secret, keyed_hash, xor_into};
use crate::keccak_round::{LANES, ROUND_CONSTANTS, ROUNDS, chi, linear_steps, to_lanes, write_lanes};
use crate::operators::OperatorSet;
use crate::scheme::STATE_BYTES;
use crate::secrets::Secrets;

/// The terms that a participant holds of one shared string.
pub(crate) type Share = BTreeMap<OperatorSet, Zeroizing<Vec<u8>>>;

/// The two inputs of all AND gates of a round.
pub(crate) struct Factors {
    pub(crate) left: Share,
    pub(crate) right: Share,
}

pub(crate) struct Shares {
    secrets: Secrets,
    computation: [u8; 32],
    states: Share,
    pub(crate) factors: Factors,
    /// The stored form. It begins as the masks, and each value of a chain is added when it is known.
    stored: Share,
}

impl Shares {
    pub(crate) fn new(plan: &Plan, secrets: &Secrets, computation: [u8; 32]) -> Shares {
        let zeros = |length: usize| -> Share {
            let held_terms = plan.terms.iter().filter(|term| !term.contains(secrets.operator()));
            held_terms.map(|term| (*term, Zeroizing::new(vec![0; length]))).collect()
        };
        let mut stored = zeros(plan.chunk.stored_bytes());
        for (name, seed) in &secrets.seeds {
            // All participants hold the seed that an operator outside the computation lacks, so its masks join the first term.
            let term = if plan.terms.contains(name) { name } else { &plan.terms[0] };
            if let Some(masks) = stored.get_mut(term) {
                xor_into(masks, &plan.chunk.mask_term(seed));
            }
        }
        let state_bytes = plan.value_bytes(0);
        let factors = Factors { left: zeros(state_bytes), right: zeros(state_bytes) };
        Shares { secrets: secrets.clone(), computation, states: zeros(state_bytes), factors, stored }
    }

    /// Does this participant's part of a round. Returns the transfers whose values it knows.
    pub(crate) fn begin_round(&mut self, plan: &Plan, round: usize) -> Vec<(Transfer, Vec<u8>)> {
        if round.is_multiple_of(ROUNDS) {
            self.reach_position(plan, round / ROUNDS);
        }
        if round == plan.last_round() {
            let known = |transfer: Transfer| Some((transfer, self.stored.get(&transfer.term)?.to_vec()));
            return plan.transfers(round).into_iter().filter_map(known).collect();
        }
        self.apply_round_to_each_term(plan, round);
        self.add_cross_products(plan, round)
    }

    /// Adds a group's padded sum, which has been compared with its hashes.
    pub(crate) fn add_received(&mut self, term: OperatorSet, value: &[u8]) {
        xor_into(self.states.get_mut(&term).expect("a recipient holds the term"), value);
    }

    /// The stored form, from the terms that this participant lacks.
    pub(crate) fn open(&self, plan: &Plan, lacking: &[(OperatorSet, &[u8])]) -> Vec<u8> {
        let mut values = vec![0; plan.chunk.stored_bytes()];
        for term in self.stored.values() {
            xor_into(&mut values, term);
        }
        for (_, term) in lacking {
            xor_into(&mut values, term);
        }
        values
    }

    /// Adds each chain's value at this position to the stored form, and makes it the input of the next hash.
    fn reach_position(&mut self, plan: &Plan, position: usize) {
        let hasher = &plan.chunk.hasher;
        let scheme = hasher.scheme();
        for ((term, states), stored) in self.states.iter_mut().zip(self.stored.values_mut()) {
            let mut states = states.chunks_mut(STATE_BYTES);
            for (leaf, form) in plan.chunk.leaves.iter().zip(stored.chunks_mut(scheme.stored_bytes())) {
                for (chain, state) in states.by_ref().take(scheme.chains).enumerate() {
                    let masked = &mut form[scheme.stored_range(chain, position)];
                    // A chain starts at its first mask.
                    let source = if position == 0 { &*masked } else { &state[..scheme.hash_bytes] };
                    let value = Zeroizing::new(source.to_vec());
                    xor_into(masked, &value);
                    if position == scheme.steps() {
                        continue;
                    }
                    let block = hasher.chain_block(*leaf, chain, position);
                    // A public value is added to one term only.
                    if *term == plan.terms[0] {
                        state.copy_from_slice(&block.state);
                    } else {
                        state.fill(0);
                    }
                    state[block.gap..][..value.len()].copy_from_slice(&value);
                }
            }
        }
    }

    /// Applies a whole round to each term, and keeps the inputs of the AND gates. The results lack only the products of different terms.
    fn apply_round_to_each_term(&mut self, plan: &Plan, round: usize) {
        let factors = self.factors.left.values_mut().zip(self.factors.right.values_mut());
        for ((term, states), (left, right)) in self.states.iter_mut().zip(factors) {
            let constant = if *term == plan.terms[0] { ROUND_CONSTANTS[round % ROUNDS] } else { 0 };
            let factors = left.as_chunks_mut().0.iter_mut().zip(right.as_chunks_mut().0);
            for (state, (left, right)) in states.as_chunks_mut().0.iter_mut().zip(factors) {
                let rows = linear_steps(&to_lanes(state));
                write_lanes(&shift_rows(&rows, 1), left);
                write_lanes(&shift_rows(&rows, 2), right);
                let mut lanes = chi(&rows);
                lanes[0] ^= constant;
                write_lanes(&lanes, state);
            }
        }
    }

    /// Spreads each group's sum of products over the terms that the whole group holds. All terms but one get a pad from their seed.
    /// The last term gets the padded sum, which its holders outside the group must be sent.
    pub(crate) fn add_cross_products(&mut self, plan: &Plan, round: usize) -> Vec<(Transfer, Vec<u8>)> {
        let mut known = Vec::new();
        let mut pad = vec![0; plan.value_bytes(round)];
        for (group, transfer) in plan.groups.iter().zip(plan.transfers(round)) {
            let mut padded_sum = None;
            if group.members.contains(self.secrets.operator()) {
                padded_sum = Some(self.factors.sum_of_products(group, pad.len()));
            }
            for term in group.common_terms.iter().filter(|term| **term != transfer.term) {
                let Some(states) = self.states.get_mut(term) else { continue };
                fill_pad(&mut pad, &self.secrets.seeds[term], &self.computation, round, group);
                xor_into(states, &pad);
                if let Some(sum) = &mut padded_sum {
                    xor_into(sum, &pad);
                }
            }
            if let Some(sum) = padded_sum {
                self.add_received(transfer.term, &sum);
                known.push((transfer, sum));
            }
        }
        known
    }
}

impl Factors {
    fn sum_of_products(&self, group: &Group, length: usize) -> Vec<u8> {
        let mut sum = vec![0; length];
        for (left, right) in &group.products {
            for (byte, (left, right)) in
                sum.iter_mut().zip(self.left[left].iter().zip(self.right[right].iter()))
            {
                *byte ^= left & right;
            }
        }
        sum
    }
}

/// The state in which each lane is the one `distance` places further along its row.
#[inline(always)]
fn shift_rows(rows: &[[u64; 5]; 5], distance: usize) -> [u64; LANES] {
    let mut lanes = [0; LANES];
    for y in 0..5 {
        for x in 0..5 {
            lanes[x + 5 * y] = rows[y][(x + distance) % 5];
        }
    }
    lanes
}

/// The label names all that the padded sum depends on. So a pad is used again only for the same sum, and a retry needs no state.
fn fill_pad(pad: &mut [u8], seed: &Secret, computation: &[u8; 32], round: usize, group: &Group) {
    let label = [&computation[..], &(round as u64).to_le_bytes(), &group.members.to_bytes()];
    keyed_hash(seed, "pad", &label).finalize_xof().fill(pad);
    #[cfg(test)]
    crate::probe::observe_pad(pad);
}
