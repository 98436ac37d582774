//! The explorer finds mistakes.

use model::{Action, Agreement, HONEST, Mistake, Order, Property, Scope, Value, explore, refute};

/// The broken property and the fewest steps to it, if honest nodes make `mistake`.
fn broken(scope: Scope, mistake: Mistake) -> (Property, usize) {
    let right = explore(&Scope { mistake: None, ..scope });
    assert!(right.counterexample.is_none(), "nothing breaks without the mistake");
    let wrong = explore(&Scope { mistake: Some(mistake), ..scope });
    let found = wrong.counterexample.unwrap_or_else(|| panic!("{mistake:?} breaks nothing"));
    (found.property, found.path.len())
}

fn two_rounds(liar_leads: usize) -> Scope {
    Scope { rounds: 2, order: Order::Any, signing: false, ..Scope::whole(liar_leads) }
}

/// Two rounds of nodes that prepare their own values, under honest leaders.
fn two_fast_rounds() -> Scope {
    Scope { fast: [true; HONEST], ..two_rounds(3) }
}

fn without_agreement() -> Scope {
    Scope { agreement: Agreement::Broken, order: Order::Any, ..Scope::whole(1) }
}

#[test]
fn two_prepares_in_a_round_break_agreement() {
    assert_eq!(broken(two_rounds(1), Mistake::TwoPrepares).0, Property::Agreement);
}

#[test]
fn a_proposal_without_justification_breaks_agreement() {
    assert_eq!(broken(two_rounds(2), Mistake::UnjustifiedProposal).0, Property::Agreement);
}

#[test]
fn a_proposal_of_another_than_the_highest_prepared_value_breaks_agreement_in_the_third_round() {
    assert!(
        explore(&Scope { mistake: Some(Mistake::NotTheHighest), ..two_rounds(1) }).counterexample.is_none()
    );
    let three = Scope { signing: false, ..Scope::whole(3) };
    assert_eq!(broken(three, Mistake::NotTheHighest).0, Property::Agreement);
}

#[test]
fn a_round_change_that_hides_what_was_prepared_breaks_agreement() {
    assert_eq!(broken(two_rounds(1), Mistake::PreparedUnreported).0, Property::Agreement);
}

#[test]
fn a_quorum_of_two_breaks_agreement() {
    assert_eq!(broken(two_rounds(1), Mistake::SmallQuorum).0, Property::Agreement);
}

#[test]
fn a_node_that_votes_again_after_a_restart_breaks_agreement() {
    let one_round = Scope { rounds: 1, order: Order::Any, ..Scope::whole(1) };
    assert_eq!(broken(one_round, Mistake::AmnesiacVotes).0, Property::Agreement);
}

#[test]
fn a_threshold_of_two_makes_two_group_signatures_once_agreement_is_broken() {
    assert_eq!(broken(without_agreement(), Mistake::SmallThreshold).0, Property::OneSignature);
}

#[test]
fn a_partial_signature_before_its_record_is_found_at_once() {
    assert_eq!(broken(without_agreement(), Mistake::ReleaseBeforeRecord), (Property::RecordedFirst, 2));
}

#[test]
fn a_lost_ledger_lets_a_node_sign_both_values() {
    let found = broken(without_agreement(), Mistake::LedgerLost).0;
    assert_eq!(found, Property::RecordedFirst, "what was released is no more on disk");
}

#[test]
fn a_second_prepare_for_a_new_own_value_breaks_agreement_even_under_honest_leaders() {
    let led = Scope { mistake: Some(Mistake::TwoPrepares), ..two_rounds(3) };
    assert!(explore(&led).counterexample.is_none(), "an honest leader offers only one value");
    assert_eq!(broken(two_fast_rounds(), Mistake::TwoPrepares).0, Property::Agreement);
}

#[test]
fn a_prepare_without_a_proposal_in_round_two_breaks_validity_and_then_agreement() {
    let mistake = Mistake::LeaderlessSecondRound;
    assert_eq!(broken(two_fast_rounds(), mistake).0, Property::Validity);
    let path = refute(&Scope { mistake: Some(mistake), ..two_fast_rounds() }, Property::Agreement);
    let is_proposal = |action: &Action| matches!(action, Action::Propose { .. });
    assert!(!path.expect("two values can be decided").iter().any(is_proposal));
}

/// The shortest path to a state from which the honest nodes cannot sign, if the mistake breaks that property and no other.
fn path_to_a_lost_duty(mistake: Mistake) -> Vec<Action> {
    let scope = Scope { rounds: 2, mistake: Some(mistake), ..Scope::whole_fast(3) };
    for property in Property::ALL.into_iter().filter(|property| *property != Property::Completion) {
        assert_eq!(refute(&scope, property), None, "the ledgers keep {property:?}");
    }
    refute(&scope, Property::Completion).expect("the duty can be lost")
}

#[test]
fn a_partial_signature_with_the_commit_is_safe_but_can_lose_the_duty() {
    let path = path_to_a_lost_duty(Mistake::PartialWithCommit);
    let commit = |action: &Action| match *action {
        Action::Commit { round, value, .. } => Some((round, value)),
        _ => None,
    };
    let commits: Vec<(usize, Value)> = path.iter().filter_map(commit).collect();
    assert_eq!(
        commits,
        [(1, Value::A), (2, Value::B)],
        "a node has signed A, and later leaders are bound to B"
    );
}

#[test]
fn a_partial_signature_of_the_own_view_is_safe_but_two_views_lose_the_duty() {
    let prepare = |node, value| Action::Prepare { node, round: 1, value };
    assert_eq!(path_to_a_lost_duty(Mistake::PartialOfOwnView), [prepare(0, Value::A), prepare(1, Value::B)]);
}
