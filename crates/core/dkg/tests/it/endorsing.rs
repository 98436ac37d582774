//! An announcement counts only with the right signatures of all operators.

use std::sync::Arc;

use dkg::{Announcement, Cause, Ceremony, EndorsedAnnouncement, Failure, Input, Output, RequestId, Topic};
use qbft::PeerIndex;

use sim::ceremony::{Simulation, encode};

const LIAR: PeerIndex = PeerIndex(2);

/// Changes the signatures of the liar's first announcement, in their order.
fn announce(change: impl Fn(&mut Vec<Vec<u8>>)) -> Vec<Failure> {
    let mut simulation = Simulation::new(4, 1);
    simulation.run_with(&mut |from, output| match output {
        Output::Announce { to, announcement } if from == LIAR => {
            let mut announcement = EndorsedAnnouncement::clone(&announcement);
            change(&mut announcement.signatures);
            vec![Output::Announce { to, announcement: Arc::new(announcement) }]
        }
        other => vec![other],
    });
    assert!(simulation.nodes.iter().all(|node| node.made.is_none()), "no operator gets keys");
    simulation.nodes.into_iter().filter_map(|node| node.failure).collect()
}

#[test]
fn one_right_signature_of_each_operator_is_needed() {
    let changes: [fn(&mut Vec<Vec<u8>>); 8] = [
        Vec::clear,
        |signatures| _ = signatures.pop(),
        |signatures| _ = signatures.remove(0),
        |signatures| signatures.push(signatures[0].clone()),
        // The liar's own signature for all, or for one.
        |signatures| *signatures = vec![signatures[2].clone(); 4],
        |signatures| signatures[3] = signatures[2].clone(),
        |signatures| signatures.swap(0, 1),
        |signatures| signatures[1].truncate(64),
    ];
    for (number, change) in changes.into_iter().enumerate() {
        let cause = Cause::NotEndorsed(Topic::FrostCommitments);
        assert_eq!(announce(change), vec![Failure { culprits: vec![LIAR], cause }; 3], "change {number}");
    }
}

#[test]
fn a_wrong_endorsement_names_its_operator() {
    let changes: [fn(&mut [u8; 65]); 2] = [|signature| signature[40] ^= 1, |signature| *signature = [0; 65]];
    for change in changes {
        let mut simulation = Simulation::new(4, 1);
        simulation.run_with(&mut |from, output| match output {
            Output::Endorse { request_id, mut signature } if from == LIAR => {
                change(&mut signature);
                vec![Output::Endorse { request_id, signature }]
            }
            other => vec![other],
        });
        for node in simulation.nodes.iter().filter(|node| node.plan.me() != LIAR) {
            let cause = Cause::Endorsement(Topic::FrostCommitments);
            assert_eq!(node.failure, Some(Failure { culprits: vec![LIAR], cause }));
        }
    }
}

/// The proof of knowledge names its dealer. If it did not, a liar could repeat another dealer's commitment and proof, and with
/// the right share of it choose the sum.
#[test]
fn another_dealers_commitments_and_proofs_are_refused() {
    let mut copied = None;
    Simulation::new(4, 1).run_with(&mut |from, output| {
        if let (PeerIndex(0), Output::Encode(content @ Announcement::FrostCommitments(_))) = (from, &output) {
            copied = Some(content.clone());
        }
        vec![output]
    });
    let copied = copied.expect("every operator deals");
    let mut simulation = Simulation::new(4, 1);
    simulation.run_with(&mut |from, output| match output {
        Output::Encode(Announcement::FrostCommitments(_)) if from == LIAR => {
            vec![Output::Encode(copied.clone())]
        }
        other => vec![other],
    });
    for node in simulation.nodes.iter().filter(|node| node.plan.me() != LIAR) {
        assert_eq!(node.failure, Some(Failure { culprits: vec![LIAR], cause: Cause::Proof(0) }));
    }
}

/// With two endorsed announcements, an operator could announce one thing to some peers and another thing to others.
#[test]
fn an_operator_endorses_one_announcement_of_each_topic() {
    let simulation = Simulation::new(4, 1);
    let node = &simulation.nodes[0];
    let mut ceremony = Ceremony::new(node.plan.clone(), node.seed.clone());
    let mut send = |signature: u8, request: u64| {
        let announcement = encode(Announcement::NodeSignature(vec![signature; 65]));
        let (digest, request_id) = (announcement.digest, RequestId(request));
        let mut out = Vec::new();
        ceremony.step(Input::Endorse { from: LIAR, announcement, request_id }, &mut out);
        (digest, out)
    };
    for request in 0..2 {
        let (digest, out) = send(1, request);
        let [Output::Endorse { request_id, signature }] = &out[..] else { panic!("{out:?}") };
        assert_eq!(*request_id, RequestId(request));
        assert!(node.plan.node(PeerIndex(0)).expect("it takes part").verify(&digest, signature));
    }
    let (_, out) = send(2, 2);
    let cause = Cause::Equivocation(Topic::NodeSignature);
    assert_eq!(out, vec![Output::Failed(Failure { culprits: vec![LIAR], cause })]);
}
