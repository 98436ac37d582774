//! Operators that lie while keys are made with Pedersen's algorithm.

use std::sync::Arc;

use bls::{Commitment, PublicKey, SecretKey};
use cluster::Enr;
use dkg::{
    Announcement, Cause, Change, Compatibility, Deals, Failure, Justifications, Output, PedersenMessage,
    Responses, Seed, SignatureSet,
};
use qbft::PeerIndex;

use sim::ceremony::{Simulation, ceremony_key, cluster, new_operator, sign};

const LIAR: PeerIndex = PeerIndex(2);

pub(crate) fn falsified(set: &SignatureSet) -> Arc<SignatureSet> {
    let mut set = set.clone();
    set.signatures[0].1[95] ^= 1;
    Arc::new(set)
}

fn lie(mut simulation: Simulation, mut change: impl FnMut(PeerIndex, &mut PedersenMessage)) -> Simulation {
    let key = ceremony_key(&simulation.node(LIAR).seed);
    simulation.run_with(&mut |from, output| match output {
        Output::Pedersen { to, message } if from == LIAR => {
            let mut changed = (*message).clone();
            change(to, &mut changed);
            let is_changed = changed != *message;
            let message = if is_changed { Arc::new(sign(changed, &key)) } else { message };
            vec![Output::Pedersen { to, message }]
        }
        other => vec![other],
    });
    simulation
}

fn deals(mut change: impl FnMut(PeerIndex, &mut Deals)) -> impl FnMut(PeerIndex, &mut PedersenMessage) {
    move |to, message| {
        if let PedersenMessage::Deals(deals) = message {
            change(to, deals);
        }
    }
}

fn failures(simulation: &Simulation) -> Vec<Failure> {
    let honest = || simulation.nodes.iter().filter(|node| node.plan.me() != LIAR);
    assert!(honest().all(|node| node.made.is_none()), "nobody gets keys");
    honest().filter_map(|node| node.failure.clone()).collect()
}

fn all_name_the_liar(simulation: &Simulation, is_expected: impl Fn(&Cause) -> bool) {
    let failures = failures(simulation);
    assert_eq!(failures.len(), 3, "{failures:?}");
    for failure in failures {
        assert_eq!(failure.culprits, [LIAR], "{failure:?}");
        assert!(is_expected(&failure.cause), "{failure:?}");
    }
}

fn new_cluster() -> Simulation {
    Simulation::with(4, 2, "pedersen")
}

fn reshare() -> Simulation {
    Simulation::change(&cluster(4, 2), &[], &Change::Reshare, Compatibility::PhalanxOnly)
}

#[test]
fn a_share_that_cannot_be_read_is_shown_and_all_goes_on() {
    for simulation in [new_cluster(), reshare()] {
        lie(simulation, deals(|_, deals| deals.deals[0].sealed[60] ^= 1)).agreed();
    }
}

#[test]
fn a_complaint_without_reason_changes_nothing() {
    for simulation in [new_cluster(), reshare()] {
        let simulation = lie(simulation, |_, message| {
            if let PedersenMessage::Responses(responses) = message {
                responses.responses[0].is_right = false;
            }
        });
        simulation.agreed();
    }
}

#[test]
fn who_shows_a_wrong_share_after_a_complaint_is_named() {
    for simulation in [new_cluster(), reshare()] {
        let simulation = lie(simulation, |_, message| match message {
            PedersenMessage::Deals(deals) => deals.deals[0].sealed[60] ^= 1,
            PedersenMessage::Justifications(shown) => shown.justifications[0].share[31] ^= 1,
            _ => {}
        });
        all_name_the_liar(&simulation, |why| *why == Cause::Justification(0));
    }
}

#[test]
fn who_gives_nobody_its_share_is_named() {
    let spoil = deals(|_, deals| deals.deals.iter_mut().for_each(|deal| deal.sealed[60] ^= 1));
    all_name_the_liar(&lie(new_cluster(), spoil), |why| *why == Cause::TooManyComplaints(0));
}

#[test]
fn commitments_of_another_degree_or_of_no_points_are_refused() {
    let mut identity = [0; 48];
    identity[0] = 0xc0;
    let change: [fn(&mut Deals, [u8; 48]); 3] = [
        |deals, _| deals.commitment.truncate(2),
        |deals, identity| deals.commitment.push(identity),
        |deals, identity| deals.commitment[1] = identity,
    ];
    for change in change {
        let simulation = lie(new_cluster(), deals(|_, deals| change(deals, identity)));
        all_name_the_liar(&simulation, |why| matches!(why, Cause::Commitment { validator: 0, .. }));
    }
}

#[test]
fn who_shares_out_something_else_than_its_share_is_named() {
    let other = stranger_point();
    let simulation = lie(reshare(), deals(|_, deals| deals.commitment[0] = other.to_bytes()));
    all_name_the_liar(&simulation, |why| matches!(why, Cause::OldShare(0 | 1)));
}

#[test]
fn who_speaks_for_others_is_named() {
    let changes: [fn(&mut PedersenMessage); 4] = [
        |message| {
            if let PedersenMessage::Deals(deals) = message {
                deals.dealer = 1
            }
        },
        |message| {
            if let PedersenMessage::Deals(deals) = message {
                deals.deals[2].member = 4
            }
        },
        |message| {
            if let PedersenMessage::Responses(responses) = message {
                responses.member = 1
            }
        },
        |message| {
            if let PedersenMessage::Responses(responses) = message {
                responses.responses[3].dealer = 9
            }
        },
    ];
    for change in changes {
        all_name_the_liar(&lie(new_cluster(), |_, message| change(message)), |why| {
            *why == Cause::OperatorIndex
        });
    }
}

#[test]
fn what_is_not_signed_or_of_another_ceremony_is_refused() {
    let mut simulation = new_cluster();
    simulation.run_with(&mut |from, output| match output {
        Output::Pedersen { to, message } if from == LIAR => {
            let mut message = (*message).clone();
            if let PedersenMessage::Deals(deals) = &mut message {
                deals.deals[1].sealed[7] ^= 1;
            }
            vec![Output::Pedersen { to, message: message.into() }]
        }
        other => vec![other],
    });
    all_name_the_liar(&simulation, |why| *why == Cause::Unsigned);
    let simulation = lie(new_cluster(), deals(|_, deals| deals.session[0] ^= 1));
    all_name_the_liar(&simulation, |why| *why == Cause::Session);
    let mut simulation = new_cluster();
    simulation.run_with(&mut |from, output| match output {
        Output::Pedersen { to, .. } if from == LIAR => vec![Output::Shares { to, shares: Vec::new() }],
        other => vec![other],
    });
    all_name_the_liar(&simulation, |why| *why == Cause::Algorithm);
}

#[test]
fn who_says_two_things_to_one_peer_is_named() {
    let mut simulation = new_cluster();
    let key = ceremony_key(&simulation.node(LIAR).seed);
    simulation.run_with(&mut |from, output| match output {
        Output::Pedersen { to, message } if from == LIAR => {
            let mut other = (*message).clone();
            if let PedersenMessage::Deals(deals) = &mut other {
                deals.deals[0].sealed[60] ^= 1;
            }
            let other = Arc::new(sign(other, &key));
            vec![Output::Pedersen { to, message }, Output::Pedersen { to, message: other }]
        }
        other => vec![other],
    });
    all_name_the_liar(&simulation, |why| *why == Cause::Contradiction(0));
}

/// Adds (1 − x)² to a commitment. It is zero at 1, so the share of operator 0 still matches, and no other does.
fn change_commitment(deals: &mut Deals) {
    // Modulo the group's order.
    let minus_two = [
        0x73, 0xed, 0xa7, 0x53, 0x29, 0x9d, 0x7d, 0x48, 0x33, 0x39, 0xd8, 0x08, 0x09, 0xa1, 0xd8, 0x05, 0x53,
        0xbd, 0xa4, 0x02, 0xff, 0xfe, 0x5b, 0xfe, 0xff, 0xff, 0xff, 0xfe, 0xff, 0xff, 0xff, 0xff,
    ];
    let point = |bytes: &[u8]| SecretKey::from_wide_be(bytes).expect("not zero").public_key();
    let hidden = Commitment::new(vec![point(&[1]), point(&minus_two), point(&[1])]).expect("points");
    let points = deals.commitment.iter().map(|point| PublicKey::from_bytes(point).expect("points"));
    let true_one = Commitment::new(points.collect()).expect("points");
    let sum = Commitment::sum(&[&true_one, &hidden]).expect("points");
    deals.commitment = sum.points().iter().map(PublicKey::to_bytes).collect();
}

/// These shares can be decrypted, and the liar reveals the same after the complaints.
#[test]
fn who_deals_shares_of_another_polynomial_is_named() {
    let simulation = lie(new_cluster(), deals(|_, deals| change_commitment(deals)));
    all_name_the_liar(&simulation, |cause| *cause == Cause::Justification(0));
}

#[test]
fn two_things_to_two_peers_end_it_and_nobody_can_know_who_lied() {
    let simulation = lie(
        new_cluster(),
        deals(|to, deals| {
            if to == PeerIndex(0) {
                change_commitment(deals);
            }
        }),
    );
    let failures = failures(&simulation);
    assert_eq!(failures.len(), 1, "the others heard the same, and wait for it");
    assert!(
        failures[0].culprits.is_empty() && matches!(failures[0].cause, Cause::ShareKeys(_)),
        "{failures:?}"
    );
}

#[test]
fn a_copied_key_is_detected_and_nobody_can_know_whose_it_was() {
    let mut simulation = new_cluster();
    let stolen = ceremony_key(&Seed::new([1; 32])).public_key().to_bytes();
    simulation.run_with(&mut |from, output| match output {
        Output::Encode(Announcement::PedersenKeys(mut keys)) if from == LIAR => {
            keys.key = stolen;
            vec![Output::Encode(Announcement::PedersenKeys(keys))]
        }
        other => vec![other],
    });
    let cause = Cause::SameKey(PeerIndex(0), LIAR);
    assert_eq!(failures(&simulation), vec![Failure { culprits: Vec::new(), cause }; 3]);
}

#[test]
fn who_claims_other_shares_than_the_lock_says_is_named() {
    let new = new_operator(1);
    let replace = Change::ReplaceOperator { leaving: PeerIndex(0), joining: Enr::new(&new, None, None) };
    let mut simulation = Simulation::change(&cluster(4, 2), &[new], &replace, Compatibility::WithCharon);
    simulation.run_with(&mut |from, output| match output {
        Output::Encode(Announcement::PedersenKeys(mut keys)) if from == LIAR => {
            keys.shares[1] = stranger_point().to_bytes();
            vec![Output::Encode(Announcement::PedersenKeys(keys))]
        }
        other => vec![other],
    });
    all_name_the_liar(&simulation, |why| *why == Cause::OldShares);
}

fn stranger_point() -> PublicKey {
    SecretKey::from_wide_be(&[5]).expect("not zero").public_key()
}

#[test]
fn a_repeated_message_is_no_contradiction() {
    for mut simulation in [new_cluster(), reshare()] {
        simulation.run_with(&mut |_, output| match &output {
            Output::Pedersen { message, .. } if !matches!(**message, PedersenMessage::ShareKey(_)) => {
                vec![output.clone(), output]
            }
            _ => vec![output],
        });
        simulation.agreed();
    }
}

/// All operators have its keys by then, so there is nothing left to compare the message with.
#[test]
fn what_an_operator_sends_for_a_completed_validator_changes_nothing() {
    let mut sent: Vec<Responses> = Vec::new();
    let mut simulation = Simulation::with(4, 3, "pedersen");
    simulation.run_with(&mut |from, output| {
        let Output::Pedersen { to: to @ PeerIndex(0), message } = &output else { return vec![output] };
        let PedersenMessage::Responses(responses) = &**message else { return vec![output] };
        if from != LIAR {
            return vec![output];
        }
        sent.push(responses.clone());
        let mut late = sent[0].clone();
        late.responses[0].is_right = false;
        let late = Output::Pedersen { to: *to, message: Arc::new(PedersenMessage::Responses(late)) };
        // Whoever responds for the third validator has the deals of all peers, which have completed the first.
        if sent.len() == 3 { vec![output, late] } else { vec![output] }
    });
    assert_eq!(sent.len(), 3);
    simulation.agreed();
}

/// The member that does not mention a dealer may not have its share, so the dealer reveals it.
#[test]
fn a_dealer_that_a_member_does_not_mention_is_accused() {
    let mut revealed: Vec<(PeerIndex, Vec<u32>)> = Vec::new();
    let key = ceremony_key(&new_cluster().node(LIAR).seed);
    let mut simulation = Simulation::with(4, 1, "pedersen");
    simulation.run_with(&mut |from, output| {
        let Output::Pedersen { to, message } = &output else { return vec![output] };
        match &**message {
            PedersenMessage::Responses(responses) if from == LIAR => {
                let mut responses = responses.clone();
                responses.responses.remove(0);
                let message = Arc::new(sign(PedersenMessage::Responses(responses), &key));
                return vec![Output::Pedersen { to: *to, message }];
            }
            PedersenMessage::Justifications(shown) => {
                revealed.push((from, shown.justifications.iter().map(|shown| shown.member).collect()));
            }
            _ => {}
        }
        vec![output]
    });
    simulation.agreed();
    assert_eq!(revealed, vec![(PeerIndex(0), vec![u32::from(LIAR.0)]); 3], "to each peer");
}

#[test]
fn a_dealer_that_does_not_respond_to_every_complaint_ends_the_ceremony() {
    let simulation = lie(Simulation::with(4, 1, "pedersen"), |_, message| match message {
        PedersenMessage::Deals(deals) => {
            deals.deals[0].sealed[60] ^= 1;
            deals.deals[1].sealed[60] ^= 1;
        }
        PedersenMessage::Justifications(shown) => shown.justifications.truncate(1),
        _ => {}
    });
    let cause = Cause::UnansweredComplaint(LIAR, PeerIndex(1));
    assert_eq!(failures(&simulation), vec![Failure { culprits: Vec::new(), cause }; 3]);
}

#[test]
fn only_a_dealer_reveals_shares_and_only_its_own() {
    let new = new_operator(1);
    let joining = Enr::new(&new, None, None);
    let replace = Change::ReplaceOperator { leaving: LIAR, joining };
    let joins = Simulation::change(&cluster(4, 1), &[new], &replace, Compatibility::PhalanxOnly);
    for (mut simulation, dealer) in [(Simulation::with(4, 1, "pedersen"), 1), (joins, u32::from(LIAR.0))] {
        let key = ceremony_key(&simulation.node(LIAR).seed);
        simulation.run_with(&mut |from, output| match &output {
            Output::Pedersen { to, message } if from == LIAR => {
                let PedersenMessage::Responses(responses) = &**message else { return vec![output] };
                let (session, signature) = (responses.session, [0; 96]);
                let shown = Justifications { dealer, justifications: Vec::new(), session, signature };
                let shown = Arc::new(sign(PedersenMessage::Justifications(shown), &key));
                vec![Output::Pedersen { to: *to, message: shown }, output]
            }
            _ => vec![output],
        });
        all_name_the_liar(&simulation, |cause| *cause == Cause::OperatorIndex);
    }
}

#[test]
fn a_message_with_more_entries_than_operators_is_refused() {
    let changes: [fn(&mut PedersenMessage); 2] = [
        |message| {
            if let PedersenMessage::Responses(responses) = message {
                responses.responses.push(responses.responses[3]);
            }
        },
        |message| {
            if let PedersenMessage::Deals(deals) = message {
                deals.commitment = vec![deals.commitment[0]; 5];
            }
        },
    ];
    for change in changes {
        let simulation = lie(Simulation::with(4, 1, "pedersen"), |_, message| change(message));
        all_name_the_liar(&simulation, |cause| *cause == Cause::OperatorIndex);
    }
}
