//! With four peers one of them leads rounds 3, 7, 15, …, and each of these follows the one before if that is doubled.

use qbft::{Config, Extra, Input, Output, Timer};

use crate::script::*;

const HONEST: [u8; 3] = [0, 1, 3];

/// When a node that shortens repeated turns ends the round after its proposal has arrived.
fn doubled_end_ms(config: Config, number: u64) -> Option<i64> {
    let config = Config { shortens_repeated_turns: true, ..config };
    let peers: Vec<u8> = (0..config.peers as u8).collect();
    let mut node = Node::new(config, 0);
    node.step(Input::Start);
    node.receive_all(round_changes(&peers[1..], number).into_iter().filter(|_| number > 1));
    let justification = if number > 1 { round_changes(&peers, number) } else { Vec::new() };
    let source = config.leader(round(number));
    node.receive(qbft::Message { source, ..pre_prepare(number, B, justification) });
    node.deadline_ms()
}

#[test]
fn only_a_round_whose_leader_would_lead_again_ends_a_second_early() {
    let ends = |peers| [1, 2, 3, 4, 6, 7].map(|number| doubled_end_ms(config(peers), number));
    assert_eq!(ends(4), [2_000, 4_000, 5_000, 8_000, 12_000, 13_000].map(Some));
    assert_eq!(ends(7), [2_000, 4_000, 6_000, 8_000, 11_000, 14_000].map(Some));
    assert_eq!(doubled_end_ms(config(2), 1), Some(2_000), "round 1 is never shortened");
}

#[test]
fn a_shortened_round_of_a_block_leaves_half_a_second_to_the_next_leader() {
    let timer = Timer { extra: Extra::EveryRound(500), ..config(4).timer };
    assert_eq!(doubled_end_ms(Config { timer, ..config(4) }, 3), Some(6_000));
    assert_eq!(timer.deadline(round(6), false), qbft::Time(0).plus_ms(6_500));
}

/// Runs the honest peers for a minute from round 3 on, of which so many shorten repeated turns. Peer 2 proposes a value that they do
/// not accept whenever it leads, and is silent otherwise. Returns the rounds that it has led, and the second and round of each decision.
fn run_with_a_lying_leader(shortening: usize) -> (Vec<u64>, Vec<(i64, u64)>) {
    let mut nodes: Vec<Node> = Vec::new();
    for (place, me) in HONEST.into_iter().enumerate() {
        let mut node = Node::new(Config { shortens_repeated_turns: place < shortening, ..config(4) }, me);
        node.step(Input::Start);
        node.at_ms(2_000);
        node.accept(A);
        node.step(Input::Propose(A));
        nodes.push(node);
    }
    let (mut led, mut decisions) = (Vec::new(), Vec::new());
    for second in 2..=60 {
        let ticks = nodes.iter_mut().map(|node| (node.me.0, node.at_ms(1_000 * second))).collect();
        decisions.extend(deliver(&mut nodes, ticks).into_iter().map(|number| (second, number)));
        let common = nodes[0]
            .instance
            .round()
            .filter(|round| nodes.iter().all(|node| node.instance.round() == Some(*round)));
        if let Some(number) =
            common.map(qbft::Round::number).filter(|number| number % 4 == 3 && !led.contains(number))
        {
            led.push(number);
            for node in &mut nodes {
                node.receive(pre_prepare(number, B, round_changes(&HONEST, number)));
            }
        }
    }
    (led, decisions)
}

/// Delivers the broadcasts in the outputs, and all that they cause. Returns the rounds of the decisions.
fn deliver(nodes: &mut [Node], mut outputs: Vec<(u8, Vec<Output>)>) -> Vec<u64> {
    let mut decisions = Vec::new();
    while let Some((source, out)) = outputs.pop() {
        decisions.extend(decision(&out).map(|(_, number)| number));
        for draft in broadcasts(&out) {
            let others = nodes.iter_mut().filter(|node| node.me.0 != source);
            outputs.extend(others.map(|node| (node.me.0, node.receive(sign(draft.clone(), source)))));
        }
    }
    decisions
}

#[test]
fn a_lying_leader_holds_the_instance_while_at_most_f_nodes_shorten_its_turn() {
    for shortening in [0, 1] {
        assert_eq!(run_with_a_lying_leader(shortening), (vec![3, 7, 15, 31], vec![]));
    }
}

#[test]
fn f_plus_one_nodes_that_shorten_its_turn_take_all_to_another_leader() {
    for shortening in [2, 3] {
        assert_eq!(run_with_a_lying_leader(shortening), (vec![3], vec![(5, 6); 3]));
    }
}
