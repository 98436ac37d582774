//! When a node acts.

use eth::{Epoch, SignatureBytes};
use reconfiguration::exit_record::Holder;
use reconfiguration::limits::{AFTER_EXPIRY_S, USUAL_LIFETIME_S};
use reconfiguration::{Action, Body, Content, Query, Rejection, State, SuggestionPool};

use crate::scene::{NOW, Scene, exit, fees, newcomer};

const SIGNATURE: SignatureBytes = SignatureBytes([1; 96]);

#[test]
fn signatures_are_released_after_a_threshold_of_approvals_and_only_by_those_who_approved() {
    let mut scene = Scene::new();
    let id = scene.suggest(0, exit());
    scene.approve(&[0, 1], id);
    assert!(scene.pools.iter().all(|pool| pool.actions(NOW).is_empty()));
    assert_eq!(scene.pools[0].release(id, vec![SIGNATURE], NOW), Err(Rejection::Closed));
    scene.approve(&[2], id);
    for pool in &mut scene.pools[..3] {
        assert_eq!(pool.actions(NOW), [Action::Release(id)]);
        pool.release(id, vec![SIGNATURE], NOW).expect("it is due");
    }
    assert_eq!(scene.pools[3].actions(NOW), []);
    assert_eq!(scene.pools[0].decline(id, NOW), Err(Rejection::TooLate));
    assert_eq!(
        scene.pools[0].check_conflicts(&Content::NewShares, None, NOW),
        Ok(()),
        "nothing is left to wait for"
    );
    scene.spread();
    assert!(scene.pools.iter().all(|pool| pool.actions(NOW) == [Action::Combine(id)]));
    scene.pools[3].finish(id);
    assert_eq!((scene.state(3, id), scene.pools[3].actions(NOW)), (State::Done, vec![]));
}

#[test]
fn an_approval_that_comes_back_from_a_peer_does_not_make_a_node_act() {
    let mut scene = Scene::new();
    let id = scene.suggest(0, Content::NewShares);
    scene.approve(&[0, 1, 2, 3], id);
    scene.pools[2] = SuggestionPool::new(scene.lock.clone(), scene.keys[2].clone()).expect("an operator");
    scene.spread();
    let restored = &mut scene.pools[2];
    assert!(restored.waits_for_me(restored.entry(id).expect("it came back"), NOW));
    assert_eq!(restored.actions(NOW), []);
    restored.approve(id, NOW).expect("its operator says so again");
    assert_eq!(restored.actions(NOW), [Action::Begin(id)]);
}

#[test]
fn a_ceremony_needs_every_operator_whose_shares_take_part() {
    let removal = |leaving: &[u8], helping: &[u8]| Content::RemoveOperators {
        leaving: leaving.to_vec(),
        helping: helping.to_vec(),
        threshold: None,
    };
    let lock = Scene::new().lock;
    let needed = |content: Content| {
        let needed = content.check(&lock, NOW).ok()?;
        assert_eq!(needed.count, needed.operators.len());
        Some(needed.operators.iter().map(|operator| operator.0).collect::<Vec<_>>())
    };
    assert_eq!(needed(Content::NewShares), Some(vec![0, 1, 2, 3]));
    assert_eq!(needed(Content::RemoveValidators(vec![0])), Some(vec![0, 1, 2, 3]));
    assert_eq!(needed(Content::AddOperators(vec![newcomer()])), Some(vec![0, 1, 2, 3]));
    assert_eq!(needed(Content::ReplaceOperator { leaving: 1, joining: newcomer() }), Some(vec![0, 2, 3]));
    assert_eq!(needed(removal(&[3], &[])), Some(vec![0, 1, 2]));
    assert_eq!(needed(removal(&[2, 3], &[])), None);
    assert_eq!(needed(removal(&[2, 3], &[2])), Some(vec![0, 1, 2]));
}

#[test]
fn nothing_is_due_after_a_withdrawal_a_revoked_approval_or_the_expiry() {
    let agreed = || {
        let mut scene = Scene::new();
        let id = scene.suggest(3, fees(5, &[0]));
        scene.approve(&[0, 1, 2], id);
        (scene, id)
    };
    for (declining, state) in [(&[3][..], State::Withdrawn), (&[1], State::Open), (&[1, 2], State::Declined)]
    {
        let (mut scene, id) = agreed();
        for operator in declining {
            scene.pools[*operator].decline(id, NOW).expect("nothing is released");
        }
        scene.spread();
        assert_eq!((scene.state(0, id), scene.pools[0].actions(NOW)), (state, vec![]));
        assert_eq!(scene.pools[declining[0]].approve(id, NOW), Err(Rejection::Closed));
    }
    let (mut scene, id) = agreed();
    let expires = NOW + USUAL_LIFETIME_S;
    assert_eq!(scene.pools[0].actions(expires - 1), [Action::Release(id)]);
    assert_eq!(scene.pools[0].actions(expires), []);
    assert_eq!(scene.pools[0].sweep(expires + AFTER_EXPIRY_S), [id]);
    let replayed = Query::of(&scene.pools[0]).response(&scene.pools[1])[0].clone();
    assert_eq!(scene.pools[0].take(replayed, expires + AFTER_EXPIRY_S), Err(Rejection::Time));
}

#[test]
fn an_operator_has_one_of_two_conflicting_suggestions_approved_at_a_time() {
    let mut scene = Scene::new();
    let (first, overlapping) = (scene.suggest(0, fees(5, &[0])), scene.suggest(1, fees(6, &[0, 1])));
    let (apart, reshare) = (scene.suggest(1, fees(6, &[1])), scene.suggest(1, Content::NewShares));
    scene.approve(&[2], first);
    let pool = &mut scene.pools[2];
    for conflicting in [overlapping, reshare] {
        assert_eq!(pool.approve(conflicting, NOW), Err(Rejection::Conflict(first.to_string())));
    }
    assert_eq!(pool.check_approval(apart, NOW), Ok(()));
    pool.decline(first, NOW).expect("it is open");
    pool.approve(reshare, NOW).expect("nothing is in its way");
    assert_eq!(pool.approve(apart, NOW), Err(Rejection::Conflict(reshare.to_string())));
}

#[test]
fn a_ceremony_is_called_off_when_an_approver_leaves_and_blocks_other_ceremonies_until_it_has_ended() {
    let mut scene = Scene::new();
    let (id, other) = (scene.suggest(0, Content::NewShares), scene.suggest(1, exit()));
    scene.approve(&[0, 1, 2, 3], id);
    scene.pools[0].set_ceremony(Some(id));
    assert_eq!(scene.pools[0].actions(NOW), []);
    scene.pools[3].decline(id, NOW).expect("it has no lock");
    scene.spread();
    assert_eq!(scene.pools[0].actions(NOW), [Action::CallOff(id)]);
    assert_eq!(
        scene.pools[0].check_conflicts(&Content::NewShares, None, NOW),
        Err(Rejection::Conflict(id.to_string()))
    );
    assert_eq!(scene.pools[0].check_approval(other, NOW), Ok(()));
    assert_eq!(scene.pools[0].sweep(u64::MAX), [other]);
}

#[test]
fn an_operator_leaves_on_the_word_of_more_operators_than_may_lie() {
    let mut scene = Scene::new();
    let id = scene.suggest(0, Content::ReplaceOperator { leaving: 3, joining: newcomer() });
    let changed = |scene: &Scene, operator, last| {
        scene.signed(operator, Body::Changed { id, last_epoch: Some(Epoch(last)) })
    };
    let lie = changed(&scene, 0, 1);
    assert_eq!(scene.pools[3].take(lie.clone(), NOW), Err(Rejection::Misplaced));
    assert_eq!(scene.pools[3].approve(id, NOW), Err(Rejection::NotRequired));
    scene.approve(&[0, 1, 2], id);
    for (message, due) in [
        (lie, vec![]),
        (changed(&scene, 1, 20), vec![]),
        (changed(&scene, 2, 20), vec![Action::Leave(Epoch(20))]),
    ] {
        scene.pools[3].take(message, NOW).expect("it is signed");
        assert_eq!(scene.pools[3].actions(NOW), due);
    }
}

#[test]
fn an_exit_is_carried_out_beside_a_change_of_the_lock_that_is_agreed_or_finished() {
    for is_finished in [false, true] {
        let mut scene = Scene::new();
        let change = scene.suggest(0, Content::NewShares);
        scene.approve(&[0, 1, 2, 3], change);
        scene.pools[0].set_ceremony(Some(change));
        for pool in scene.pools.iter_mut().filter(|_| is_finished) {
            pool.report_change(change, Some(Epoch(9)), NOW).expect("it is agreed");
        }
        let id = scene.suggest(1, exit());
        scene.approve(&[0, 1, 2], id);
        assert!(scene.pools[..3].iter().all(|pool| pool.actions(NOW).contains(&Action::Release(id))));
    }
}

#[test]
fn no_node_combines_exits_for_files_and_they_stay_open_until_their_author_has_them() {
    let mut scene = Scene::new();
    let id = scene.suggest(0, crate::scene::exit_files());
    assert_eq!(scene.pools[0].entry(id).expect("it is known").content().exits(&scene.lock), []);
    scene.approve(&[0, 1, 2], id);
    assert_eq!(scene.pools[1].release(id, vec![SIGNATURE; 34], NOW), Err(Rejection::Misplaced));
    // If one of the first three has lied, the fourth still helps.
    scene.approve(&[3], id);
    for node in 1..4 {
        assert_eq!(scene.pools[node].actions(NOW), [Action::Release(id)]);
        scene.pools[node].release(id, vec![SIGNATURE; 4], NOW).expect("it is due");
        scene.spread();
    }
    assert!(
        (0..4)
            .all(|node| scene.pools[node].actions(NOW).is_empty() && scene.state(node, id) == State::Agreed)
    );
    scene.pools[0].release(id, vec![SIGNATURE; 4], NOW).expect("its command has the exits");
    scene.spread();
    assert!(
        (0..4).all(|node| scene.pools[node].actions(NOW).is_empty() && scene.state(node, id) == State::Done)
    );
}

/// A node that is restored from an older backup has lost its record, and learns the holder again from its peers' signed messages.
#[test]
fn every_node_names_the_holder_of_exit_files_and_their_author_only_once_it_has_them() {
    let holder_at = |scene: &Scene, node: usize, id| {
        let pool: &SuggestionPool = &scene.pools[node];
        Holder::of_suggestion(pool.entry(id).expect("it is known"), &scene.lock, pool.me())
    };
    let mut scene = Scene::new();
    let author = Some(Holder::Operator(scene.keys[0].public_key()));
    let id = scene.suggest(0, crate::scene::exit_files());
    scene.approve(&[0, 1, 2], id);
    assert_eq!([0, 1, 2, 3].map(|node| holder_at(&scene, node, id)), [None; 4]);
    for node in [1, 2] {
        scene.pools[node].release(id, vec![SIGNATURE; 4], NOW).expect("it is due");
        scene.spread();
    }
    assert_eq!([0, 1, 2, 3].map(|node| holder_at(&scene, node, id)), [None, author, author, author]);
    scene.pools[0].release(id, vec![SIGNATURE; 4], NOW).expect("its command has the exits");
    assert_eq!(holder_at(&scene, 0, id), author);
}

fn builders(timestamp: u64) -> reconfiguration::Content {
    reconfiguration::Content::Builders(cluster::builders::BuilderList { timestamp, builders: Vec::new() })
}

#[test]
fn a_list_of_builders_holds_at_every_node_once_a_threshold_cannot_decline_it_any_more() {
    let mut scene = Scene::new();
    let id = scene.suggest(0, builders(NOW));
    scene.approve(&[0, 1, 2], id);
    for node in 0..3 {
        assert_eq!(scene.pools[3].actions(NOW), []);
        assert_eq!(scene.pools[node].actions(NOW), [Action::Release(id)]);
        assert_eq!(scene.pools[node].release(id, vec![SIGNATURE], NOW), Err(Rejection::Misplaced));
        scene.pools[node].release(id, Vec::new(), NOW).expect("it is due");
        assert_eq!(scene.pools[node].decline(id, NOW), Err(Rejection::TooLate));
        scene.spread();
    }
    assert!((0..4).all(|node| scene.pools[node].actions(NOW) == [Action::Combine(id)]));
}

#[test]
fn a_list_of_builders_that_no_later_one_could_replace_is_refused() {
    let mut scene = Scene::new();
    for timestamp in [0, NOW + 61, u64::MAX] {
        assert!(matches!(
            scene.pools[0].suggest(builders(timestamp), NOW, 60),
            Err(Rejection::Impossible(_))
        ));
    }
}

#[test]
fn one_of_three_operators_cannot_make_another_one_leave() {
    let mut scene = Scene::of(3);
    let id = scene.suggest(0, Content::ReplaceOperator { leaving: 2, joining: newcomer() });
    scene.approve(&[0, 1], id);
    for (operator, state, due) in
        [(0, State::Agreed, vec![]), (1, State::Done, vec![Action::Leave(Epoch(20))])]
    {
        let report = scene.signed(operator, Body::Changed { id, last_epoch: Some(Epoch(20)) });
        scene.pools[2].take(report, NOW).expect("it is signed");
        assert_eq!(scene.state(2, id), state);
        assert_eq!(scene.pools[2].actions(NOW), due);
    }
}

#[test]
fn a_suggestion_is_repeated_only_by_its_backers_and_only_while_it_stands() {
    let mut scene = Scene::new();
    let id = scene.suggest(0, fees(7, &[0]));
    scene.approve(&[0, 1], id);
    let Content::Fees { groups, .. } = fees(7, &[0]) else { unreachable!() };
    let later = Content::Fees { timestamp: NOW + 5, groups };
    let repeats = |scene: &Scene, operator: usize, content: &Content| {
        scene.pools[operator].repeated_by(content, NOW).is_some()
    };
    assert_eq!([0, 1, 2].map(|operator| repeats(&scene, operator, &later)), [true, true, false]);
    assert!(!repeats(&scene, 0, &fees(8, &[0])) && !repeats(&scene, 0, &fees(7, &[0, 1])));
    scene.pools[0].decline(id, NOW).expect("it waits");
    scene.pools[1].finish(id);
    assert!(!repeats(&scene, 0, &later) && !repeats(&scene, 1, &later));
}
