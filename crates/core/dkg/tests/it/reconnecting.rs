//! What a node repeats: to a peer that reconnects, and to its own machine after a restart. At every moment it is all that may
//! be missing, and nothing else.

use cluster::Enr;
use dkg::{Change, Compatibility, Digest, Input, Output, PedersenMessage};
use qbft::PeerIndex;

use sim::ceremony::{Simulation, cluster, new_operator};

const WATCHED: PeerIndex = PeerIndex(1);
const PEER: PeerIndex = PeerIndex(2);

fn replace(validators: usize) -> Simulation {
    let new = new_operator(1);
    let change = Change::ReplaceOperator { leaving: PeerIndex(0), joining: Enr::new(&new, None, None) };
    Simulation::change(&cluster(4, validators), &[new], &change, Compatibility::PhalanxOnly)
}

fn is_for_peer(output: &Output) -> bool {
    match output {
        Output::RequestEndorsement { of: to, .. }
        | Output::Announce { to, .. }
        | Output::Shares { to, .. }
        | Output::Pedersen { to, .. }
        | Output::Signatures { to, .. } => *to == PEER,
        _ => false,
    }
}

fn same(left: &[Output], right: &[Output]) -> bool {
    left.len() == right.len() && left.iter().all(|output| right.contains(output))
}

/// Runs a ceremony, and compares after each input of one node what it would repeat to a peer with what it has to.
fn repeats_what_is_missing(mut simulation: Simulation) {
    let mut sent: Vec<Output> = Vec::new();
    while let Some((to, input)) = simulation.in_flight.pop_front() {
        simulation.deliver(to, input, &mut |from, output| {
            if from == WATCHED && is_for_peer(&output) {
                sent.push(output.clone());
            }
            vec![output]
        });
        let node = simulation.node(WATCHED);
        if to != WATCHED || node.is_finished || !node.journal.contains(&Input::Joined(PEER)) {
            continue;
        }
        let mut expected = announcements(&sent, &node.journal);
        expected.extend(pedersen_messages(&sent, &node.journal));
        let directly = |output: &&Output| matches!(output, Output::Shares { .. } | Output::Signatures { .. });
        expected.extend(sent.iter().filter(directly).cloned());
        let mut repeated = Vec::new();
        node.ceremony.step(Input::Joined(PEER), &mut repeated);
        assert!(same(&repeated, &expected), "{repeated:#?}\ninstead of {expected:#?}");
    }
    simulation.agreed();
}

/// Each announcement with all endorsements; before that, the request to a peer that has not endorsed it.
fn announcements(sent: &[Output], journal: &[Input]) -> Vec<Output> {
    let is_announced = |wanted| {
        let mut sent = sent.iter();
        sent.any(|output| matches!(output, Output::Announce { announcement, .. } if announcement.announcement.content.topic() == wanted))
    };
    let is_endorsed = |wanted| {
        let mut journal = journal.iter();
        journal.any(|input| matches!(input, Input::Endorsement { by: PEER, topic, .. } if *topic == wanted))
    };
    let is_missing = |output: &&Output| match output {
        Output::Announce { .. } => true,
        Output::RequestEndorsement { announcement, .. } => {
            let topic = announcement.content.topic();
            !is_announced(topic) && !is_endorsed(topic)
        }
        _ => false,
    };
    sent.iter().filter(is_missing).cloned().collect()
}

/// The messages for the current validator, and the last one for the validator before if the peer may still work on that one.
fn pedersen_messages(sent: &[Output], journal: &[Input]) -> Vec<Output> {
    let mut validators: Vec<(Digest, Vec<Output>)> = Vec::new();
    for output in sent {
        let Output::Pedersen { message, .. } = output else { continue };
        if let PedersenMessage::Deals(deals) = &**message {
            validators.push((deals.session, Vec::new()));
        }
        validators.last_mut().expect("a dealer begins with its deals").1.push(output.clone());
    }
    let Some((current, messages)) = validators.pop() else { return Vec::new() };
    let has_begun = journal.iter().any(|input| match input {
        Input::Pedersen { from: PEER, message: PedersenMessage::Deals(deals) } => deals.session == current,
        Input::Pedersen { from: PEER, message: PedersenMessage::Responses(responses) } => {
            responses.session == current
        }
        _ => false,
    });
    let last = validators.pop().and_then(|(_, mut messages)| messages.pop()).filter(|_| !has_begun);
    last.into_iter().chain(messages).collect()
}

#[test]
fn a_peer_that_reconnects_gets_all_that_it_may_have_missed() {
    repeats_what_is_missing(Simulation::new(4, 1));
}

#[test]
fn and_so_it_does_with_the_other_algorithm() {
    repeats_what_is_missing(Simulation::with(4, 2, "pedersen"));
}

#[test]
fn and_so_it_does_when_shares_are_replaced() {
    repeats_what_is_missing(replace(1));
}

/// Runs a ceremony, and compares after each event what a restarted node would do again with what is not done yet.
fn resumes_what_is_open(mut simulation: Simulation) {
    let mut open: Vec<Output> = Vec::new();
    while let Some((to, input)) = simulation.in_flight.pop_front() {
        if to == WATCHED {
            open.retain(|output| !is_response(&input, output));
        }
        simulation.deliver(to, input, &mut |from, output| {
            let is_local = matches!(
                output,
                Output::Encode(_) | Output::RequestSignedUpTo | Output::PromiseHandover(_) | Output::Store(_)
            );
            if from == WATCHED && is_local {
                open.push(output.clone());
            }
            vec![output]
        });
        let node = simulation.node(WATCHED);
        let mut resumed = vec![Output::Step(99), Output::WithdrawHandover];
        node.ceremony.resume(&mut resumed);
        let expected = [&[Output::Step(node.step), Output::WithdrawHandover][..], &open[..]].concat();
        assert_eq!(resumed[0], expected[0], "peers may wait for this step");
        assert!(same(&resumed, &expected), "{resumed:#?}\ninstead of {expected:#?}");
    }
    simulation.agreed();
}

fn is_response(input: &Input, output: &Output) -> bool {
    match (input, output) {
        (Input::Encoded(encoded), Output::Encode(content)) => encoded.content == *content,
        (Input::SignedUpTo(_), Output::RequestSignedUpTo)
        | (Input::HandoverPromised, Output::PromiseHandover(_))
        | (Input::Stored, Output::Store(_)) => true,
        _ => false,
    }
}

#[test]
fn a_restarted_node_does_again_what_was_not_done() {
    resumes_what_is_open(Simulation::new(4, 1));
    resumes_what_is_open(replace(1));
}
