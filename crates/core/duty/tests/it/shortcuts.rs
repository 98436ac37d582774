//! Where the engine saves work because it has seen the same before, on items that differ in a single field.

use std::sync::Arc;

use cluster::GroupKey;
use duty::{DutyKind, Output, Signed, Submission};
use eth::{
    Address, AggregateAndProof, AttestationData, ContributionAndProof, Fork, PayloadAttestationData, Preset,
    ProposerPreferences, Root, SignatureBytes, Slot, SyncAggregatorSelectionData, VoluntaryExit,
};
use sim::world::beacon::{aggregate, contribution};

use crate::node::{Node, data};
use crate::samples::{SLOT, signed_kinds};
use crate::scene::Scene;

const OTHER: Root = Root([0x77; 32]);

fn nearly_the_vote(data: AttestationData) -> Vec<AttestationData> {
    let changes: [fn(&mut AttestationData); 7] = [
        |data| data.slot.0 += 1,
        |data| data.index.0 += 1,
        |data| data.beacon_block_root = OTHER,
        |data| data.source.epoch.0 += 1,
        |data| data.source.root = OTHER,
        |data| data.target.epoch.0 += 1,
        |data| data.target.root = OTHER,
    ];
    let changed = changes.map(|change| {
        let mut data = data;
        change(&mut data);
        data
    });
    changed.into()
}

fn nearly(node: &Node, signed: &Signed) -> Vec<Signed> {
    let next = |slot: Slot| Slot(slot.0 + 1);
    match signed.clone() {
        Signed::Attestation { data, validator, committee } => nearly_the_vote(data)
            .into_iter()
            .map(|data| Signed::Attestation { data, validator, committee })
            .collect(),
        Signed::Block(block) => {
            let (slot, reveal, parent, fees) =
                (block.slot(), block.randao_reveal(), block.parent_root(), block.fee_recipient());
            let blocks =
                [(SignatureBytes([7; 96]), parent), (reveal.signature().expect("a BLS reveal"), OTHER)];
            blocks
                .map(|(reveal, parent)| Signed::Block(node.chain.block(slot, reveal, parent, fees).into()))
                .into()
        }
        Signed::Randao { epoch } => vec![Signed::Randao { epoch: eth::Epoch(epoch.0 + 1) }],
        Signed::CommitteeSelection { slot, validator } => {
            vec![Signed::CommitteeSelection { slot: next(slot), validator }]
        }
        Signed::Aggregate(message) => {
            let right = message.aggregate();
            let (committee, bits) = (right.committees()[0], right.aggregation_bits());
            let votes = nearly_the_vote(*right.data()).into_iter().map(|data| (data, bits.clone()));
            let votes = votes.chain([(*right.data(), vec![true; bits.len()])]);
            let others = votes.map(|(data, bits)| aggregate(Preset::Minimal, data, committee, bits));
            let others = others.chain([right.with_signature(SignatureBytes([1; 96]))]);
            let proved =
                |other| AggregateAndProof::new(message.aggregator_index(), other, message.selection_proof());
            others.map(|other| Signed::Aggregate(Arc::new(proved(other)))).collect()
        }
        Signed::SyncMessage { slot, validator, .. } => {
            vec![Signed::SyncMessage { slot, block: OTHER, validator }]
        }
        Signed::SyncSelection { data, validator } => {
            vec![Signed::SyncSelection {
                data: SyncAggregatorSelectionData { slot: next(data.slot), ..data },
                validator,
            }]
        }
        Signed::Contribution(message) => {
            let right = message.contribution();
            let (slot, block, members) =
                (right.slot(), right.beacon_block_root(), right.participants().len());
            let others = [(next(slot), block, members), (slot, OTHER, members), (slot, block, members + 1)];
            let others = others
                .map(|(slot, block, members)| contribution(slot, block, right.subcommittee_index(), members));
            let proved = |other| {
                ContributionAndProof::new(message.aggregator_index(), other, message.selection_proof())
            };
            others.map(|other| Signed::Contribution(Arc::new(proved(other)))).into()
        }
        Signed::Exit(exit) => {
            vec![Signed::Exit(VoluntaryExit { epoch: eth::Epoch(exit.epoch.0 - 1), ..exit })]
        }
        Signed::Payload { slot, .. } => vec![Signed::Payload { slot, root: OTHER }],
        Signed::PayloadAttestation { data, validator } => {
            let others = [
                PayloadAttestationData { slot: next(data.slot), ..data },
                PayloadAttestationData { beacon_block_root: OTHER, ..data },
                PayloadAttestationData { payload_present: !data.payload_present, ..data },
                PayloadAttestationData { blob_data_available: !data.blob_data_available, ..data },
            ];
            others.map(|data| Signed::PayloadAttestation { data, validator }).into()
        }
        Signed::ProposerPreferences(right) => {
            let others = [
                ProposerPreferences { dependent_root: OTHER, ..right },
                ProposerPreferences { fee_recipient: Address([7; 20]), ..right },
                ProposerPreferences { target_gas_limit: right.target_gas_limit + 1, ..right },
            ];
            others.map(Signed::ProposerPreferences).into()
        }
        Signed::BlockRoot { .. } => panic!("no client signs a bare root"),
        Signed::BuilderRequest(mut request) => {
            request.data = b"one.exampld".to_vec().try_into().expect("a short name");
            vec![Signed::BuilderRequest(request)]
        }
    }
}

#[test]
fn a_signature_that_is_known_vouches_for_no_other_message_and_its_message_for_no_other_signature() {
    for (fork, kind) in signed_kinds() {
        let (mut scene, sample) = Scene::when_due(fork, SLOT, kind);
        sample.value.iter().for_each(|_| scene.fulfil(&sample));
        scene.client_signs(&sample);
        assert_eq!(scene.sent(sample.duty), sample.signed.len(), "{fork} {kind}");
        let (key, signed) = &sample.signed[0];
        let signature = |node| scene.node.partial(node, key, signed.clone()).signature;
        let mut wrong = vec![(signed.clone(), signature(1))];
        // A request for a block does not say which epoch its reveal is of.
        let others = nearly(&scene.node, signed).into_iter().filter(|_| kind != DutyKind::Randao);
        wrong.extend(others.map(|other| (other, signature(0))));
        for (signed, signature) in wrong {
            scene.log.0.clear();
            scene.client_hands_in(sample.duty.slot, &signed, signature);
            let is_refused =
                scene.log.rejections().len() == 1 || matches!(scene.log.received()[..], [Err(_)]);
            assert!(is_refused && scene.log.sent().is_empty(), "{fork}: {signed:?} gives {:?}", scene.log);
        }
    }
}

#[test]
fn a_client_cannot_sign_what_is_nearly_the_decision() {
    for (fork, kind) in signed_kinds().filter(|(_, kind)| kind.has_consensus() || *kind == DutyKind::Payload)
    {
        let (mut scene, sample) = Scene::when_due(fork, SLOT, kind);
        sample.value.iter().for_each(|_| scene.fulfil(&sample));
        let (key, signed) = &sample.signed[0];
        for other in nearly(&scene.node, signed) {
            let signature = scene.node.partial(0, key, other.clone()).signature;
            scene.client_hands_in(sample.duty.slot, &other, signature);
            assert_eq!(scene.log.sent().len(), 0, "{fork}: {other:?}");
        }
    }
}

#[test]
fn signatures_of_nearly_the_same_neither_combine_nor_show_a_decision() {
    for (fork, kind) in signed_kinds() {
        let (scene, sample) = Scene::when_due(fork, SLOT, kind);
        for other in nearly(&scene.node, &sample.signed[0].1) {
            let mut changed = sample.signed.clone();
            changed[0].1 = other.clone();

            let (mut scene, _) = Scene::when_due(fork, SLOT, kind);
            scene.log.0.clear();
            scene.peers_sign(&[1, 2], sample.duty, &sample.signed[..1]);
            scene.peers_sign(&[3], sample.duty, &changed[..1]);
            assert_eq!(scene.log.combined().len(), 0, "{fork}: {other:?}");

            let Some(value) = &sample.value else { continue };
            for honest in [&[][..], &[1]] {
                let (mut scene, _) = Scene::when_due(fork, SLOT, kind);
                scene.commits(1, sample.duty, value);
                scene.peers_sign(honest, sample.duty, &sample.signed);
                scene.peers_sign(&[2, 3][honest.len()..], sample.duty, &changed);
                scene.wait(250);
                assert_eq!(scene.decision(sample.duty), None, "{fork}: {other:?}");
            }
        }
    }
}

/// Votes that follow each other are hashed once if they are the same.
#[test]
fn each_vote_of_a_batch_has_the_signing_root_of_its_own_data() {
    for fork in [Fork::Fulu, Fork::Gloas] {
        let (scene, sample) = Scene::when_due(fork, SLOT, DutyKind::Attester);
        for (place, other) in (0..2).flat_map(|place| {
            nearly(&scene.node, &sample.signed[place].1).into_iter().map(move |other| (place, other))
        }) {
            let mut votes = sample.signed.clone();
            votes[place].1 = other.clone();
            let plain = |key: &GroupKey| {
                votes.iter().find(|(of, _)| of == key).map(|(_, vote)| vote.signing_root(&scene.node.spec))
            };

            let (mut of_peers, _) = Scene::when_due(fork, SLOT, DutyKind::Attester);
            of_peers.peers_sign(&[1, 2, 3], sample.duty, &votes);
            let jobs = of_peers.outputs().filter_map(|output| {
                if let Output::Combine { items, .. } = output { Some(items) } else { None }
            });
            let items: Vec<_> = jobs.flatten().collect();
            assert!(
                !items.is_empty() && items.iter().all(|item| Some(item.signing_root) == plain(&item.key)),
                "{other:?}"
            );

            let (mut of_client, _) = Scene::when_due(fork, SLOT, DutyKind::Attester);
            of_client.fulfil(&sample);
            let Submission::Attestations(mut batch) = of_client.node.attestations(data(sample.value()))
            else {
                panic!("votes")
            };
            let Signed::Attestation { data, .. } = other else { panic!("a vote") };
            batch[place].data = data;
            of_client.with(|node| node.submit(Submission::Attestations(batch)));
            let taken: Vec<bool> = of_client.log.received().iter().map(Result::is_ok).collect();
            assert_eq!(taken, [place != 0, place != 1], "{data:?}");
        }
    }
}
