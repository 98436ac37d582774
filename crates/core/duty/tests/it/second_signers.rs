//! Evidence of a second signer engages the brake, and nothing else does.

use duty::{BrakeRecord, Evidence, EvidenceKind, EvidenceReport, Input, Output, PeerMessage, Reason};
use eth::Slot;
use qbft::PeerIndex;
use sim::world::chain::validator_index;
use sim::world::{Settings, World, attesting};

use crate::doppelganger::attests;
use crate::gaps::{is_permitted, returning, searched};
use crate::node::{Node, Outputs};

fn evidence(slot: u64, kind: EvidenceKind) -> Evidence {
    Evidence { slot: Slot(slot), validator: validator_index(0), kind }
}

fn reports(node: &mut Node, peer: u8, seen: &[Evidence], confirmed: &[Evidence]) -> bool {
    let report = EvidenceReport {
        seen: seen.iter().copied().collect(),
        confirmed: confirmed.iter().copied().collect(),
    };
    node.step(Input::Message { from: PeerIndex(peer), message: PeerMessage::Evidence(report) });
    node.engine.holds().withholds() == Some(Reason::Brake)
}

fn suspicion(outputs: &Outputs) -> Option<Evidence> {
    outputs.0.iter().find_map(|output| match output {
        Output::VerifySighting { evidence, .. } => Some(*evidence),
        _ => None,
    })
}

#[test]
fn proof_takes_two_of_four_operators_and_an_unsigned_attestation_takes_three() {
    for (kind, needed) in [
        (EvidenceKind::DoubleVote, 2),
        (EvidenceKind::ForeignBlock, 2),
        (EvidenceKind::ForeignAttestation, 3),
    ] {
        let (mut node, _) = returning(Some(10));
        let braked_by = (1..4).find(|peer| reports(&mut node, *peer, &[evidence(79, kind)], &[]));
        assert_eq!(braked_by, Some(needed), "{kind:?}");
    }
}

/// The node may have missed its peers' partial signatures, so that the attestation is the cluster's own.
#[test]
fn a_liar_cannot_confirm_that_an_attestation_which_this_node_has_not_signed_is_foreign() {
    let (mut node, _) = returning(None);
    assert!(!is_permitted(&mut node, 86));
    let unsigned = evidence(86, EvidenceKind::ForeignAttestation);
    assert_eq!(suspicion(&node.step(searched(&node, 87, Some(86)))), Some(unsigned));
    node.step(Input::SightingVerified { evidence: unsigned, is_valid: true });

    assert!(!reports(&mut node, 1, &[unsigned], &[unsigned]));
    assert!(reports(&mut node, 2, &[unsigned], &[]));
}

#[test]
fn a_node_claims_not_to_have_signed_only_what_it_still_withholds_and_its_previous_process_could_not_sign() {
    for (slot, is_decided) in [(81, true), (86, false)] {
        let (mut node, _) = returning(None);
        node.at(slot, 4_000);
        assert!(!(is_decided && is_permitted(&mut node, slot)));
        assert_eq!(suspicion(&node.step(searched(&node, slot + 1, Some(slot)))), None, "{slot}");
    }

    let (mut node, _) = returning(None);
    assert!(!is_permitted(&mut node, 86));
    let unsigned = suspicion(&node.step(searched(&node, 87, Some(86)))).expect("the duty is withheld");
    (1..3).for_each(|peer| _ = attests(&mut node, peer, 86, true));
    node.step(Input::SightingVerified { evidence: unsigned, is_valid: true });
    assert!(!(1..3).any(|peer| reports(&mut node, peer, &[unsigned], &[])));
}

#[test]
fn a_sighting_with_an_invalid_signature_is_no_evidence() {
    let (mut node, _) = returning(None);
    assert!(!is_permitted(&mut node, 86));
    let unsigned = suspicion(&node.step(searched(&node, 87, Some(86)))).expect("the duty is withheld");
    node.step(Input::SightingVerified { evidence: unsigned, is_valid: false });
    assert!(!(1..3).any(|peer| reports(&mut node, peer, &[unsigned], &[])));
}

#[test]
fn an_acknowledgement_releases_the_brake_until_there_is_later_evidence() {
    let (mut node, _) = returning(Some(10));
    let is_braked_by = |node: &mut Node, slot| {
        let confirmed = [evidence(slot, EvidenceKind::DoubleVote)];
        [1, 2].map(|peer| reports(node, peer, &[], &confirmed))[1]
    };
    assert!(is_braked_by(&mut node, 70));

    node.step(Input::Brake(BrakeRecord { acknowledged_until: Some(Slot(75)), ..BrakeRecord::default() }));
    assert!(!is_braked_by(&mut node, 70) && !is_braked_by(&mut node, 75));
    assert!(is_braked_by(&mut node, 76));
}

#[test]
fn a_cluster_brakes_for_a_second_signer_stays_braked_after_a_restart_and_resumes_after_two_quiet_epochs() {
    let mut world =
        World::new(Settings { rules: duty::ConsensusRules::FAST, propose_every: 0, ..Settings::default() });
    let has_attested = |world: &World, slot| !world.checks.published_assignments(attesting(slot)).is_empty();
    world.run_until(world.at(10, -500));
    world.on_chain.has_second_signer = true;
    world.run_until_slot(13);

    (0..4).for_each(|node| world.crash(node));
    (0..4).for_each(|node| world.start(node));
    world.run_until(world.at(39, 11_000));
    for node in &world.nodes {
        assert!(
            node.brake
                .stored
                .open_evidence()
                .eq([Evidence { validator: validator_index(1), ..evidence(10, EvidenceKind::DoubleVote) }])
        );
    }

    world.on_chain.has_second_signer = false;
    for node in 0..4 {
        world.nodes[node].brake.stored.acknowledged_until = Some(Slot(39));
        world.inject(node, Input::Brake(world.nodes[node].brake.stored.clone()));
    }
    world.run_until_slot(58);
    assert!(!(12..56).any(|slot| has_attested(&world, slot)) && has_attested(&world, 56));
}
