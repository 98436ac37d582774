//! How much a peer may send ahead of time or too often while keys are made with Pedersen's algorithm.

use cluster::Enr;
use dkg::{
    Cause, Ceremony, Change, Compatibility, Failure, Input, Output, PedersenMessage, Response, Responses,
    Seed,
};
use qbft::PeerIndex;

use sim::ceremony::{Delivery, Simulation, cluster, new_operator};

const LIAR: PeerIndex = PeerIndex(2);
const OTHER: PeerIndex = PeerIndex(3);

fn message(number: usize) -> PedersenMessage {
    let mut session = [0; 32];
    session[..8].copy_from_slice(&number.to_le_bytes());
    let responses = vec![Response { dealer: 0, is_right: true }];
    PedersenMessage::Responses(Responses { member: 0, responses, session, signature: [0; 96] })
}

/// How many different messages a node takes from a peer before it knows the keys that they are checked with.
fn early_messages(simulation: &Simulation) -> usize {
    let plan = simulation.nodes[1].plan.clone();
    let mut ceremony = Ceremony::new(plan, Seed::new([1; 32]));
    let mut out = Vec::new();
    for number in 0..200 {
        // Repeated messages do not count, and other peers have their own limit.
        for from in [LIAR, LIAR, OTHER] {
            ceremony.step(Input::Pedersen { from, message: message(number) }, &mut out);
            if let Some(Output::Failed(failure)) = out.last() {
                assert_eq!(failure, &Failure { culprits: vec![LIAR], cause: Cause::OperatorIndex });
                return number;
            }
            assert!(out.is_empty(), "{out:?}");
        }
    }
    panic!("200 messages of one peer were taken")
}

/// Two for each validator that the peer may work on: one with Charon nodes, 64 without.
#[test]
fn a_peer_sends_at_most_two_early_messages_for_each_validator() {
    assert_eq!(early_messages(&Simulation::with(4, 1, "pedersen")), 2);
    let reshare = Simulation::change(&cluster(4, 1), &[], &Change::Reshare, Compatibility::PhalanxOnly);
    assert_eq!(early_messages(&reshare), 128);
}

/// The right key comes after as many others as there are validators, so it does not count.
#[test]
fn a_peer_that_announces_more_share_keys_than_validators_is_not_believed() {
    let mut simulation = Simulation::with(4, 1, "pedersen");
    let victim = PeerIndex(0);
    let mut held: Vec<Delivery> = Vec::new();
    while let Some((to, input)) = simulation.in_flight.pop_front() {
        // The victim completes the validator after it has all share keys.
        if to == victim
            && matches!(&input, Input::Pedersen { from: OTHER, message: PedersenMessage::Responses(_) })
        {
            held.push((to, input));
            continue;
        }
        simulation.deliver(to, input, &mut |from, output| {
            let Output::Pedersen { to, message } = &output else { return vec![output] };
            let is_first = matches!(**message, PedersenMessage::Deals(_));
            if from != LIAR || *to != victim || !is_first {
                return vec![output];
            }
            let wrong = PedersenMessage::ShareKey(Some([7; 48]));
            vec![Output::Pedersen { to: *to, message: wrong.into() }, output]
        });
    }
    assert_eq!(simulation.node(victim).failure, None);
    simulation.in_flight.extend(held);
    simulation.run();
    let failure = Failure { culprits: Vec::new(), cause: Cause::ShareKeys(LIAR) };
    assert_eq!(simulation.node(victim).failure, Some(failure));
}

/// With Charon nodes, operators work on one validator after the other. An operator that leaves has no share key and says so.
#[test]
fn no_operator_goes_on_to_the_next_validator_before_the_others_have_announced_their_share_keys() {
    let leaving = PeerIndex(1);
    let remove = Change::RemoveOperators { leaving: vec![leaving], helping: vec![leaving], threshold: None };
    for silent in [leaving, LIAR] {
        let mut simulation = Simulation::change(&cluster(4, 2), &[], &remove, Compatibility::WithCharon);
        let mut deals = 0;
        simulation.run_with(&mut |from, output| match &output {
            Output::Pedersen { message, .. } if from == silent => match **message {
                PedersenMessage::ShareKey(_) => Vec::new(),
                _ => vec![output],
            },
            Output::Pedersen { to, message } if *to == silent => {
                deals += usize::from(matches!(**message, PedersenMessage::Deals(_)));
                vec![output]
            }
            _ => vec![output],
        });
        assert_eq!(deals, 3, "the three others deal for the first validator alone");
        for node in simulation.nodes.iter().filter(|node| node.plan.me() != silent) {
            assert_eq!(node.ceremony.waiting().peers, [silent]);
        }
    }
}

/// Among Phalanx nodes, an operator that leaves need not say that it has no share key. In any case, it needs no signatures.
#[test]
fn an_operator_that_leaves_is_not_waited_for_and_needs_no_signatures() {
    let leaving = PeerIndex(1);
    let remove = Change::RemoveOperators { leaving: vec![leaving], helping: vec![leaving], threshold: None };
    for compatibility in [Compatibility::PhalanxOnly, Compatibility::WithCharon] {
        let mut simulation = Simulation::change(&cluster(4, 2), &[], &remove, compatibility);
        simulation.run_with(&mut |from, output| match &output {
            Output::Signatures { to, .. } if *to == leaving => Vec::new(),
            Output::Pedersen { message, .. }
                if from == leaving
                    && compatibility == Compatibility::PhalanxOnly
                    && **message == PedersenMessage::ShareKey(None) =>
            {
                Vec::new()
            }
            _ => vec![output],
        });
        assert_eq!(simulation.agreed().len(), 3);
    }
}

/// An operator that joins has no old shares to report about, and with Charon nodes there is no handover.
#[test]
fn only_old_operators_report_their_last_epoch() {
    let new = new_operator(1);
    let change = Change::ReplaceOperator { leaving: LIAR, joining: Enr::new(&new, None, None) };
    for (compatibility, liar) in [(Compatibility::PhalanxOnly, LIAR), (Compatibility::WithCharon, OTHER)] {
        let mut simulation =
            Simulation::change(&cluster(4, 1), std::slice::from_ref(&new), &change, compatibility);
        simulation.run_with(&mut |from, output| match output {
            Output::Encode(keys @ dkg::Announcement::PedersenKeys(_)) if from == liar => {
                let epoch = eth::Epoch(1000);
                let report = dkg::Announcement::SignedUpTo { epoch, session: [0; 32] };
                vec![Output::Encode(keys), Output::Encode(report)]
            }
            other => vec![other],
        });
        for node in simulation.nodes.iter().filter(|node| node.plan.me() != liar) {
            let failure = Failure { culprits: vec![liar], cause: Cause::OperatorIndex };
            assert_eq!(node.failure, Some(failure));
        }
    }
}
