//! Complete selection proofs that a node learns from what its peers sign: it was away when they sent their partial ones.

use std::sync::Arc;

use cluster::GroupKey;
use duty::{ClientQuery, ClientResponse, Duty, DutyKind, Signed};
use eth::{
    AggregateAndProof, AttestationData, AttesterDuty, BeaconCommitteeSelection, CommitteeIndex,
    ContributionAndProof, Preset, Root, SignatureBytes, Slot, SubcommitteeIndex, SyncAggregatorSelectionData,
    SyncCommitteeSelection,
};
use sim::world::beacon::{aggregate, contribution};
use sim::world::chain::validator_index;
use sim::world::fake::{group_sign, key};

use crate::node::{Node, Outputs};

const SLOT: Slot = Slot(10);

fn aggregating(peer: u8, node: &mut Node, duty: &AttesterDuty, proof: SignatureBytes) -> Outputs {
    let data = AttestationData { slot: SLOT, ..AttestationData::default() };
    let votes = aggregate(Preset::Minimal, data, CommitteeIndex(0), vec![true; 4]);
    let message = AggregateAndProof::new(duty.validator_index, votes, proof);
    let key = GroupKey(duty.pubkey);
    node.signed(peer, Duty::new(SLOT, DutyKind::Aggregator), key, Signed::Aggregate(Arc::new(message)))
}

#[test]
fn a_peers_aggregate_serves_a_client_that_waits_for_the_proof() {
    let mut node = Node::before(SLOT.0);
    node.at(SLOT.0, 8_100);
    let duty = node.chain.attesters(SLOT)[0];
    let (key, validator) = (GroupKey(duty.pubkey), duty.validator_index);
    let signed = Signed::CommitteeSelection { slot: SLOT, validator };
    let proof = group_sign(&key, signed.signing_root(&node.spec));
    let own = node.partial(0, &key, signed).signature;
    let query = BeaconCommitteeSelection { validator_index: validator, slot: SLOT, selection_proof: own };
    let requested = node.request(ClientQuery::CommitteeSelections(vec![query]));
    assert!(node.carry_out(&requested).responses().is_empty(), "its own proof is the only one");

    let lie = aggregating(1, &mut node, &duty, SignatureBytes([7; 96]));
    assert!(node.carry_out(&lie).responses().is_empty(), "a wrong proof counts for nothing");
    let shown = aggregating(2, &mut node, &duty, proof);
    let outputs = node.carry_out(&shown);
    let [ClientResponse::CommitteeSelections(reported)] = outputs.responses()[..] else {
        panic!("{outputs:?}")
    };
    assert_eq!(reported[..], [BeaconCommitteeSelection { selection_proof: proof, ..query }]);
    let known = aggregating(3, &mut node, &duty, proof);
    assert!(node.carry_out(&known).responses().is_empty() && known.verifications() == 0, "it is known");
}

#[test]
fn a_proof_that_two_peers_show_at_once_is_reported_once() {
    let mut node = Node::before(SLOT.0);
    node.at(SLOT.0, 8_100);
    let duty = node.chain.attesters(SLOT)[0];
    let (key, validator) = (GroupKey(duty.pubkey), duty.validator_index);
    let signed = Signed::CommitteeSelection { slot: SLOT, validator };
    let proof = group_sign(&key, signed.signing_root(&node.spec));
    let shown = [1, 2].map(|peer| aggregating(peer, &mut node, &duty, proof));
    assert!(
        shown.iter().all(|outputs| outputs.verifications() == 1),
        "both come before the first is verified"
    );
    let [first, second] = shown.map(|outputs| node.carry_out(&outputs).0.len());
    assert!(first > 0 && second == 0, "{first} and {second} outputs");
}

#[test]
fn a_peers_contribution_does_the_same() {
    let mut node = Node::before(SLOT.0);
    node.at(SLOT.0, 8_100);
    let (key, validator_index) = (key(0), validator_index(0));
    let data = SyncAggregatorSelectionData { slot: SLOT, subcommittee_index: SubcommitteeIndex(0) };
    let signed = Signed::SyncSelection { data, validator: validator_index };
    let proof = group_sign(&key, signed.signing_root(&node.spec));
    let messages = contribution(SLOT, Root([1; 32]), SubcommitteeIndex(0), 3);
    let message = ContributionAndProof::new(validator_index, messages, proof);
    let contributing = Duty::new(SLOT, DutyKind::SyncContribution);
    let shown = node.signed(1, contributing, key, Signed::Contribution(Arc::new(message)));
    node.carry_out(&shown);
    let (slot, subcommittee_index) = (SLOT, SubcommitteeIndex(0));
    let own = node.partial(0, &key, signed).signature;
    let query = SyncCommitteeSelection { validator_index, slot, subcommittee_index, selection_proof: own };
    let outputs = node.request(ClientQuery::SyncSelections(vec![query]));
    let [ClientResponse::SyncSelections(reported)] = outputs.responses()[..] else { panic!("{outputs:?}") };
    assert_eq!(reported[0].selection_proof, proof);
}
