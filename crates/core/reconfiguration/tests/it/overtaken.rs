//! Suggestions that can no longer take effect.

use cluster::GroupKey;
use cluster::builders::BuilderList;
use eth::{SignatureBytes, ValidatorRegistration};
use reconfiguration::{Action, Content, Id, InEffect, Rejection, State};

use crate::scene::{NOW, Scene, exit, exit_files, fees};

fn with_fees(scene: &Scene, content: &Content, timestamp: u64) -> InEffect {
    let mut in_effect = InEffect::default();
    for registration in content.registrations(&scene.lock) {
        in_effect
            .registrations
            .insert(GroupKey(registration.pubkey), ValidatorRegistration { timestamp, ..registration });
    }
    in_effect
}

fn is_overtaken(scene: &Scene, id: Id, in_effect: &InEffect) -> bool {
    scene.pools[0].overtaken(|| in_effect.clone(), NOW).contains(&id)
}

fn release_a_threshold(scene: &mut Scene, id: Id) {
    scene.approve(&[1, 2, 3], id);
    for pool in &mut scene.pools[1..] {
        pool.release(id, vec![SignatureBytes([1; 96])], NOW).expect("it is agreed");
    }
    scene.spread();
}

#[test]
fn a_fee_change_is_overtaken_if_a_validator_would_keep_other_values_or_none_would_change() {
    let mut scene = Scene::new();
    let id = scene.suggest(0, fees(5, &[0, 1]));
    for (present, timestamp, expected) in [
        (fees(6, &[0, 1]), NOW + 1, true),
        (fees(6, &[0, 1]), NOW, true),
        (fees(6, &[1]), NOW + 1, true),
        (fees(5, &[0, 1]), NOW + 1, true),
        (fees(6, &[0, 1]), NOW - 1, false),
        (fees(6, &[2]), NOW + 1, false),
        (fees(5, &[1]), NOW + 1, false),
        // A faster peer has sent the result of this very suggestion.
        (fees(5, &[0, 1]), NOW, false),
    ] {
        assert_eq!(
            is_overtaken(&scene, id, &with_fees(&scene, &present, timestamp)),
            expected,
            "{present:?} at {timestamp}"
        );
    }
}

#[test]
fn an_overtaken_suggestion_binds_nobody_and_is_not_carried_out() {
    let mut scene = Scene::new();
    let content = fees(5, &[0]);
    let id = scene.suggest(0, content.clone());
    scene.approve(&[0], id);
    release_a_threshold(&mut scene, id);
    assert!(scene.pools[0].actions(NOW).contains(&Action::Combine(id)));

    scene.pools[0].note_overtaken(id);
    let pool = &scene.pools[0];
    assert_eq!(scene.state(0, id), State::Overtaken);
    assert_eq!(pool.actions(NOW), []);
    assert_eq!(pool.check_approval(id, NOW), Err(Rejection::Closed));
    assert_eq!(pool.check_conflicts(&content, None, NOW), Ok(()));
    assert!(pool.repeated_by(&content, NOW).is_none());
}

#[test]
fn only_a_later_list_overtakes_a_list_and_never_one_that_was_in_effect() {
    let mut scene = Scene::new();
    let list = |timestamp| BuilderList { timestamp, builders: Vec::new() };
    let with_list = |timestamp| InEffect { builders: list(timestamp), ..InEffect::default() };
    let id = scene.suggest(0, Content::Builders(list(NOW)));
    assert_eq!(
        [NOW - 1, NOW, NOW + 1].map(|time| is_overtaken(&scene, id, &with_list(time))),
        [false, false, true]
    );

    scene.pools[0].finish(id);
    assert!(!is_overtaken(&scene, id, &with_list(NOW + 1)));
}

#[test]
fn an_exit_is_overtaken_if_its_validators_leave_before_it_is_signed() {
    let mut scene = Scene::new();
    let id = scene.suggest(0, exit());
    let [other, own] = [0, 1].map(|position| InEffect {
        leaving: [scene.lock.validators[position].group_key].into(),
        ..InEffect::default()
    });
    assert!(!is_overtaken(&scene, id, &other) && is_overtaken(&scene, id, &own));

    release_a_threshold(&mut scene, id);
    assert!(!is_overtaken(&scene, id, &own));
}

#[test]
fn signatures_that_come_after_the_validators_have_left_still_complete_the_exit() {
    let mut scene = Scene::new();
    let id = scene.suggest(0, exit());
    release_a_threshold(&mut scene, id);

    scene.pools[0].note_overtaken(id);
    assert!(scene.pools[0].actions(NOW).contains(&Action::Combine(id)));
}

#[test]
fn a_new_lock_overtakes_all_that_waits_for_approvals_except_exits() {
    let mut scene = Scene::new();
    let waiting =
        [fees(5, &[0]), exit_files(), Content::NewShares, exit()].map(|content| scene.suggest(1, content));
    let made = scene.suggest(0, Content::NewShares);
    scene.approve(&[0, 1, 2, 3], made);
    assert_eq!(scene.pools[0].overtaken(InEffect::default, NOW), []);

    scene.pools[0].finish(made);
    assert_eq!(waiting.map(|id| is_overtaken(&scene, id, &InEffect::default())), [true, true, true, false]);
}
