//! The pool of received aggregates that are waiting to be included in a block.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use bls::Signature;
use eth::{AttestationData, CommitteeIndex, SignatureBytes, Slot, ValidatorIndex};

use super::super::contents::Aggregate;
use super::super::schedule::Committees;

/// Accepted aggregates by slot, attestation data and committee.
#[derive(Debug, Default)]
pub(crate) struct AggregatePool {
    votes: BTreeMap<Slot, BTreeMap<AttestationData, ByCommittee>>,
}

type ByCommittee = BTreeMap<CommitteeIndex, Vec<Part>>;

/// One committee's aggregate: its participation bits and signature.
#[derive(Debug)]
struct Part {
    bits: Vec<bool>,
    signature: Signature,
}

impl AggregatePool {
    /// Adds a valid aggregate, unless the pool has one with the same data, committee and bits. Such duplicates are common, because most
    /// aggregators of a committee submit the same aggregate.
    pub(crate) fn add(
        &mut self,
        data: AttestationData,
        committee: CommitteeIndex,
        bits: Vec<bool>,
        signature: Signature,
    ) {
        let parts = self.votes.entry(data.slot).or_default().entry(data).or_default();
        let parts = parts.entry(committee).or_default();
        if parts.iter().all(|part| part.bits != bits) {
            parts.push(Part { bits, signature });
        }
    }

    pub(crate) fn forget_before(&mut self, slot: Slot) {
        self.votes = self.votes.split_off(&slot);
    }

    /// Returns the attestations for `slots` to include in a block, latest slot first.
    ///
    /// Each one merges one aggregate per committee, all with the same attestation data (EIP-7549). If a committee has several such
    /// aggregates, the one with the most attesters that pass the `wanted` filter is used.
    pub(crate) fn joined(
        &self,
        slots: Range<Slot>,
        committees: impl Fn(Slot) -> Arc<Committees>,
        wanted: impl Fn(&AttestationData, ValidatorIndex) -> bool,
    ) -> Vec<Aggregate> {
        let votes = self.votes.range(slots).rev().flat_map(|(_, votes)| votes);
        votes
            .filter_map(|(data, parts)| {
                let committees = committees(data.slot);
                let gain = |committee: CommitteeIndex, part: &Part| {
                    let voters = part.bits.iter().zip(committees.members(data.slot, committee));
                    voters.filter(|(bit, voter)| **bit && wanted(data, **voter)).count()
                };
                let best = parts.iter().filter_map(|(committee, parts)| {
                    let gains = parts.iter().map(|part| (gain(*committee, part), part));
                    let (gain, best) = gains.max_by_key(|(gain, _)| *gain)?;
                    (gain > 0).then_some((*committee, best))
                });
                join(*data, &best.collect::<Vec<_>>())
            })
            .collect()
    }
}

fn join(data: AttestationData, parts: &[(CommitteeIndex, &Part)]) -> Option<Aggregate> {
    let signatures: Vec<Signature> = parts.iter().map(|(_, part)| part.signature).collect();
    let signature = bls::aggregate(&signatures).ok()?;
    Some(Aggregate {
        data,
        committees: parts.iter().map(|(committee, _)| *committee).collect(),
        bits: parts.iter().flat_map(|(_, part)| part.bits.iter().copied()).collect(),
        signature: SignatureBytes(signature.to_bytes()),
    })
}
