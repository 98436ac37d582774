//! Invariants of group signatures: each has a threshold of partial signatures, and is published once.

use std::collections::{BTreeMap, BTreeSet};

use duty::{Assignment, Duty, DutyKind, Publication, Signed};
use eth::{Root, SignatureBytes, Spec, ValidatorIndex};

use super::invariant::{Invariant, Verdict, ensure};
use crate::world::chain::validator_index;
use crate::world::cryptography::Cryptography;

/// A node between two restarts: its operator and how often it has restarted.
type Process = (usize, u32);

#[derive(Debug, Default)]
pub(crate) struct Combination {
    cryptography: Cryptography,
    signed: BTreeMap<(Duty, Assignment), BTreeMap<Root, BTreeSet<usize>>>,
    /// The root that a node has signed for each assignment since its last restart.
    once: BTreeMap<(Process, Duty, Assignment), Root>,
    completed: BTreeSet<(Process, Duty, Assignment)>,
    published: BTreeMap<(Duty, Assignment), (Root, BTreeSet<usize>)>,
}

pub(crate) struct Item {
    assignment: Assignment,
    validator: ValidatorIndex,
    root: Root,
    signature: SignatureBytes,
}

impl Combination {
    pub(crate) fn new(cryptography: Cryptography) -> Combination {
        Combination { cryptography, ..Combination::default() }
    }

    pub(crate) fn cryptography(&self) -> &Cryptography {
        &self.cryptography
    }

    pub(crate) fn signed(
        &mut self,
        process: Process,
        duty: Duty,
        assignment: Assignment,
        root: Root,
    ) -> Verdict {
        let first = self.once.entry((process, duty, assignment)).or_insert(root);
        // A reorganisation changes the block that a proposer's preferences name.
        let may_change = duty.kind == DutyKind::ProposerPreferences;
        ensure(*first == root || may_change, Invariant::SignedOnce, || {
            format!("node {} signed twice for {duty} of {assignment:?}", process.0)
        })?;
        self.signed.entry((duty, assignment)).or_default().entry(root).or_default().insert(process.0);
        Ok(())
    }

    /// A group signature has one root and a threshold of shares. A node completes it once between two restarts.
    pub(crate) fn completed(
        &mut self,
        process: Process,
        duty: Duty,
        items: &[Item],
        could_complete: impl Fn(&BTreeSet<usize>) -> bool,
    ) -> Verdict {
        for Item { assignment, validator, root, signature } in items {
            let is_first = self.completed.insert((process, duty, *assignment));
            ensure(is_first || duty.kind == DutyKind::ProposerPreferences, Invariant::PublishedOnce, || {
                format!("node {} publishes {duty} of {assignment:?} twice", process.0)
            })?;
            ensure(
                *validator == validator_index(assignment.key.0.0[0]),
                Invariant::DecisionsMatchTheirDuty,
                || format!("{duty} of {assignment:?} names {validator:?}"),
            )?;
            self.complete(duty, *assignment, *root, signature, &could_complete)?;
        }
        Ok(())
    }

    /// The signature verifies, and a threshold of nodes released partial signatures of its root.
    pub(crate) fn complete(
        &self,
        duty: Duty,
        assignment: Assignment,
        root: Root,
        signature: &SignatureBytes,
        could_complete: impl Fn(&BTreeSet<usize>) -> bool,
    ) -> Verdict {
        ensure(
            *signature == self.cryptography.group_sign(&assignment.key, root),
            Invariant::GroupSignaturesVerify,
            || format!("the signature of {duty} of {assignment:?} is wrong"),
        )?;
        let over_root = self.signed.get(&(duty, assignment)).and_then(|signed| signed.get(&root));
        let nodes = over_root.cloned().unwrap_or_default();
        ensure(could_complete(&nodes), Invariant::CompletedByAThreshold, || {
            format!("{duty} of {assignment:?} was completed though only nodes {nodes:?} signed it")
        })
    }

    pub(crate) fn published(&mut self, node: usize, duty: Duty, items: &[Item]) -> Verdict {
        for Item { assignment, root, .. } in items {
            let (known, nodes) =
                self.published.entry((duty, *assignment)).or_insert((*root, BTreeSet::new()));
            // A restarted client may see another head than before. Sync committee messages are not slashable, nor are
            // preferences.
            let may_change = matches!(duty.kind, DutyKind::SyncMessage | DutyKind::ProposerPreferences);
            let is_one = *known == *root || may_change;
            nodes.insert(node);
            ensure(is_one, Invariant::PublishedOnce, || {
                format!("two signatures were published for {duty} of {assignment:?}")
            })?;
        }
        Ok(())
    }

    pub(crate) fn roots(&self, duty: Duty, assignment: Assignment) -> BTreeSet<Root> {
        self.signed.get(&(duty, assignment)).into_iter().flat_map(BTreeMap::keys).copied().collect()
    }

    pub(crate) fn publishers(&self, duty: Duty, assignment: Assignment) -> usize {
        self.published.get(&(duty, assignment)).map_or(0, |(_, nodes)| nodes.len())
    }

    pub(crate) fn has_published(&self, node: usize, duty: Duty, assignment: Assignment) -> bool {
        self.published.get(&(duty, assignment)).is_some_and(|(_, nodes)| nodes.contains(&node))
    }

    pub(crate) fn all_published(&self) -> impl Iterator<Item = (Duty, Assignment)> {
        self.published.keys().copied()
    }

    pub(crate) fn published_assignments(&self, duty: Duty) -> impl Iterator<Item = Assignment> {
        self.published.keys().filter(move |(of, _)| *of == duty).map(|(_, assignment)| *assignment)
    }
}

pub(crate) fn items(
    spec: &Spec,
    assignments: &[Assignment],
    what: &Publication,
) -> Result<Vec<Item>, super::Violation> {
    let signed = signed(what, assignments);
    ensure(assignments.len() == signed.len(), Invariant::PublishedOnce, || {
        format!("{} signatures for {} seats", signed.len(), assignments.len())
    })?;
    let item = |(assignment, (signed, validator, signature)): (&Assignment, (Signed, ValidatorIndex, _))| {
        ensure(signed.assignment(assignment.key) == *assignment, Invariant::DecisionsMatchTheirDuty, || {
            format!("{assignment:?} is named for {signed:?}")
        })?;
        Ok(Item { assignment: *assignment, validator, root: signed.signing_root(spec), signature })
    };
    assignments.iter().zip(signed).map(item).collect()
}

fn signed(what: &Publication, assignments: &[Assignment]) -> Vec<(Signed, ValidatorIndex, SignatureBytes)> {
    match what {
        Publication::Attestations(attestations) => {
            let item = |single: &eth::SingleAttestation| {
                let (data, validator) = (single.data, single.attester_index);
                let signed = Signed::Attestation { data, validator: None, committee: single.committee_index };
                (signed, validator, single.signature)
            };
            attestations.iter().map(item).collect()
        }
        Publication::Block(block) => {
            let proposal = block.proposal().clone();
            vec![(Signed::Block(proposal.clone().into()), proposal.proposer_index(), block.signature())]
        }
        Publication::Aggregates(aggregates) => {
            let item = |aggregate: &eth::SignedAggregateAndProof| {
                let (message, signature) = aggregate.clone().into_parts();
                let validator = message.aggregator_index();
                (Signed::Aggregate(message.into()), validator, signature)
            };
            aggregates.iter().map(item).collect()
        }
        Publication::SyncMessages(messages) => {
            let item = |message: &eth::SyncCommitteeMessage| {
                let eth::SyncCommitteeMessage { slot, beacon_block_root: block, validator_index, signature } =
                    *message;
                (Signed::SyncMessage { slot, block, validator: validator_index }, validator_index, signature)
            };
            messages.iter().map(item).collect()
        }
        Publication::Contributions(contributions) => {
            let item = |contribution: &eth::SignedContributionAndProof| {
                let (message, signature) = contribution.clone().into_parts();
                let validator = message.aggregator_index();
                (Signed::Contribution(message.into()), validator, signature)
            };
            contributions.iter().map(item).collect()
        }
        Publication::Payload(signed) => {
            let payload = signed.payload();
            let item = Signed::Payload { slot: payload.slot(), root: payload.root() };
            vec![(item, payload.proposer_index(), signed.signature())]
        }
        Publication::PayloadAttestations(votes) => {
            let item = |vote: &eth::PayloadAttestationMessage| {
                let eth::PayloadAttestationMessage { validator_index: validator, data, signature } = *vote;
                (Signed::PayloadAttestation { data, validator }, validator, signature)
            };
            votes.iter().map(item).collect()
        }
        Publication::ProposerPreferences(preferences) => {
            let item = |one: &eth::SignedProposerPreferences| {
                (Signed::ProposerPreferences(one.message), one.message.validator_index, one.signature)
            };
            preferences.iter().map(item).collect()
        }
        Publication::BuilderRequests(requests) => {
            // They name no validator.
            let item = |(one, assignment): (&eth::SignedBuilderRequestAuth, &Assignment)| {
                let signed = Signed::BuilderRequest(one.message.clone());
                (signed, validator_index(assignment.key.0.0[0]), one.signature)
            };
            requests.iter().zip(assignments).map(item).collect()
        }
        Publication::Xmss(_) => unreachable!("the worlds end before Izar"),
        Publication::Exit(exit) => {
            vec![(Signed::Exit(exit.message), exit.message.validator_index, exit.signature)]
        }
    }
}

#[cfg(test)]
mod tests {
    use eth::Slot;

    use super::*;
    use crate::world::fake::key;

    #[test]
    fn a_group_signature_without_a_threshold_is_found() {
        let mut combination = Combination::default();
        let (duty, assignment, root) =
            (Duty::new(Slot(7), DutyKind::Attester), Assignment::from(key(1)), Root([1; 32]));
        let right = combination.cryptography().group_sign(&assignment.key, root);
        let mut broken = |signer: usize, signature: &SignatureBytes| {
            combination.signed((signer, 0), duty, assignment, root).expect("each signs once");
            let verdict = combination.complete(duty, assignment, root, signature, |nodes| nodes.len() >= 3);
            verdict.err().map(|violation| violation.invariant)
        };
        assert_eq!(broken(0, &right), Some(Invariant::CompletedByAThreshold));
        assert_eq!(broken(1, &right), Some(Invariant::CompletedByAThreshold));
        assert_eq!(broken(2, &right), None);
        assert_eq!(broken(3, &SignatureBytes([9; 96])), Some(Invariant::GroupSignaturesVerify));
    }
}
