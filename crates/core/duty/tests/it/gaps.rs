//! The gap check: a node that has not attested for two epochs makes sure that nobody else has taken over.

use duty::{
    Content, EngineEvent, GapWait, IncludedAttestation, Input, Output, Reason, SearchResult, Signed,
    StartState, Value,
};
use eth::{Epoch, Root, Slot};
use sim::world::beacon::value;
use sim::world::chain::{FEE_RECIPIENT, validator_index};
use sim::world::fake::{group_sign, key};
use sim::world::{attesting, proposing};

use crate::doppelganger::attests;
use crate::node::{Node, Outputs, settings};

/// A node that has started in slot 80, which begins epoch 10. Returns the outputs of learning its duties too.
pub(crate) fn returning(last_attested: Option<u64>) -> (Node, Outputs) {
    let start =
        StartState { checks_gaps: true, last_attested: last_attested.map(Epoch), ..StartState::trusting() };
    let mut node = Node::started_from(&start, &settings(), (80, 6_000), |config| {
        config.rules = duty::ConsensusRules::FAST
    });
    let outputs = node.resolve(10);
    (node, outputs)
}

fn searches(outputs: &Outputs) -> bool {
    outputs.0.iter().any(|output| matches!(output, Output::SearchBlocks(_)))
}

pub(crate) fn searched(node: &Node, head: u64, attested: Option<u64>) -> Input {
    let included = |slot| IncludedAttestation {
        included_in: Slot(slot + 1),
        data: node.chain.attestation_data(Slot(slot), &Default::default()),
        validators: vec![validator_index(0)],
    };
    let attestations = attested.map(included).into_iter().collect();
    Input::BlocksSearched(Some(SearchResult {
        first_duty: None,
        since: Slot(72),
        head: Root::ZERO,
        head_slot: Slot(head),
        attestations,
    }))
}

/// Goes to the slot, and responds to the search in flight and to the next one.
fn follow(node: &mut Node, slot: u64, response: impl Fn(&Node) -> Input) {
    node.at(slot, 0);
    node.resolve(slot / 8);
    for _ in 0..2 {
        node.step(response(node));
    }
}

pub(crate) fn is_permitted(node: &mut Node, slot: u64) -> bool {
    node.at(slot, 4_000);
    !node.decided(attesting(slot), &node.vote(slot, 0)).permits().is_empty()
}

#[test]
fn only_a_node_without_an_attestation_in_the_last_two_epochs_searches_and_waits() {
    for (last_attested, has_gap) in [(Some(10), false), (Some(8), false), (Some(7), true), (None, true)] {
        let (mut node, outputs) = returning(last_attested);
        assert_eq!(
            (searches(&outputs), is_permitted(&mut node, 82)),
            (has_gap, !has_gap),
            "{last_attested:?}"
        );
    }
}

#[test]
fn a_gap_also_begins_while_the_node_runs() {
    let (mut node, _) = returning(Some(8));
    node.resolve(11);
    assert!(!searches(&node.at(87, 0)) && searches(&node.at(88, 0)));
    assert!(!is_permitted(&mut node, 88));
    assert_eq!(node.step(searched(&node, 87, None)).permits().len(), 1);
}

#[test]
fn an_attestation_on_chain_is_followed_by_two_quiet_epochs_and_is_reported_once_it_costs_a_duty() {
    let (mut node, _) = returning(None);
    node.step(searched(&node, 80, Some(75)));
    assert!(!is_permitted(&mut node, 82) && node.engine.holds().withholds().is_none());

    let wait = GapWait::Attested { epoch: Epoch(9), until: Epoch(12) };
    assert!(node.at(83, 0).has(&EngineEvent::GapWait(Some(wait))));
    assert_eq!(node.engine.holds().withholds(), Some(Reason::AttestedElsewhere));

    follow(&mut node, 95, |node| searched(node, 95, None));
    assert!(!is_permitted(&mut node, 95));
    assert!(node.at(96, 0).permits().is_empty(), "the other signer could still sign for that epoch");
    follow(&mut node, 96, |node| searched(node, 96, None));
    assert!(is_permitted(&mut node, 96) && node.engine.holds().withholds().is_none());
}

#[test]
fn more_peers_than_may_lie_end_the_wait_but_only_with_the_shares_of_this_lock() {
    let (mut node, _) = returning(None);
    node.step(searched(&node, 80, Some(75)));
    assert!(!is_permitted(&mut node, 82));

    assert!(attests(&mut node, 1, 82, true).permits().is_empty());
    assert!(attests(&mut node, 2, 82, false).permits().is_empty());
    assert_eq!(attests(&mut node, 3, 82, true).permits().len(), 1);
    assert!(!searches(&node.at(83, 0)));
}

#[test]
fn a_chain_without_new_blocks_delays_signing_by_two_epochs() {
    let (mut node, _) = returning(None);
    for (slot, is_due) in [(82, false), (95, false), (96, true)] {
        follow(&mut node, slot, |node| searched(node, 70, None));
        assert_eq!(is_permitted(&mut node, slot), is_due, "{slot}");
    }
}

#[test]
fn without_a_search_the_node_signs_only_after_all_balances_have_fallen_twice_in_a_row() {
    // Validator 0 always loses ETH. These are the balances of validator 1.
    for (case, balances, first_due) in [
        ("idle", [9, 8, 7, 6, 5], Some(12)),
        ("attesting", [5, 6, 7, 8, 9], None),
        ("attesting, with a withdrawal", [8, 9, 2, 3, 4], None),
        ("no rewards without finality", [5; 5], None),
        ("topped up", [5, 4, 9, 8, 7], Some(14)),
    ] {
        let (mut node, _) = returning(None);
        let due = (10..).zip(balances).find(|&(epoch, gwei)| {
            follow(&mut node, 8 * epoch + 2, |_| Input::BlocksSearched(None));
            node.step(Input::Balances([(key(0), 100 - epoch), (key(1), gwei)].into()));
            is_permitted(&mut node, 8 * epoch + 2)
        });
        assert_eq!(due.map(|(epoch, _)| epoch), first_due, "{case}");
    }
}

/// Returns the cluster's block of the slot, and its parent.
fn block_of(node: &Node, slot: u64) -> (Value, Root) {
    let (slot, parent) = (Slot(slot), Root([5; 32]));
    let key = node.chain.proposer(slot).expect("one proposes in every fourth slot").key;
    let reveal =
        group_sign(&key, Signed::Randao { epoch: node.spec.epoch_of(slot) }.signing_root(&node.spec));
    let proposal = node.chain.block(slot, reveal, parent, FEE_RECIPIENT).into();
    (value(Content::Proposer { key, proposal }), parent)
}

#[test]
fn empty_slots_cost_no_block_that_builds_on_the_searched_head() {
    // The search is up to date in slot 83, or only begins later.
    for (was_current, head, slot, is_parent, is_due) in [
        (true, 82, 88, true, true),
        (true, 82, 88, false, false),
        (true, 82, 92, true, false),
        (false, 80, 84, true, true),
        (false, 79, 84, true, false),
    ] {
        let (mut node, _) = returning(None);
        node.resolve(11);
        if was_current {
            follow(&mut node, 83, |node| searched(node, head, None));
        } else {
            follow(&mut node, 81, |_| Input::BlocksSearched(None));
        }

        let (block, parent) = block_of(&node, slot);
        let root = if is_parent { parent } else { Root([9; 32]) };
        let result = SearchResult {
            first_duty: None,
            since: Slot(72),
            head: root,
            head_slot: Slot(head),
            attestations: Vec::new(),
        };
        follow(&mut node, slot, |_| Input::BlocksSearched(Some(result.clone())));

        let permits = node.decided(proposing(slot), &block).permits().len();
        assert_eq!(permits == 1, is_due, "head {head} in slot {slot}, parent: {is_parent}");
    }
}

#[test]
fn an_attestation_for_an_old_head_waits_for_the_next_block() {
    let (mut node, _) = returning(None);
    follow(&mut node, 81, |_| Input::BlocksSearched(None));
    let head = crate::node::data(&node.vote(86, 0)).beacon_block_root;
    let result = SearchResult {
        first_duty: None,
        since: Slot(72),
        head,
        head_slot: Slot(80),
        attestations: Vec::new(),
    };
    follow(&mut node, 86, |_| Input::BlocksSearched(Some(result.clone())));
    assert!(!is_permitted(&mut node, 86));
}

#[test]
fn the_wait_for_the_search_does_not_run_out_during_an_outage() {
    let (mut node, _) = returning(None);
    for slot in [82, 130] {
        follow(&mut node, slot, |node| searched(node, 70, None));
        assert!(!is_permitted(&mut node, slot), "{slot}");
    }
}

#[test]
fn a_late_attestation_waits_for_one_on_chain_only_if_that_is_newer_than_the_nodes_own() {
    for (last_attested, is_signed) in [(8, true), (7, false)] {
        let (mut node, _) = returning(Some(last_attested));
        follow(&mut node, 88, |node| searched(node, 88, Some(68)));

        let permits = node.decided(attesting(87), &node.vote(87, 0)).permits().len();
        assert_eq!(permits == 1, is_signed, "{last_attested}");

        attests(&mut node, 1, 87, true);
        assert_eq!(
            attests(&mut node, 2, 87, true).permits().len(),
            usize::from(!is_signed),
            "peers end the wait"
        );
    }
}
