//! What a change means for whole keys and for exits.

use eth::{SignatureBytes, SignedVoluntaryExit, VoluntaryExit};
use store::exits::ExitStore;

use super::*;

#[test]
fn a_removal_names_who_holds_the_whole_keys_and_takes_no_habitual_yes() {
    let scene = Scene::new();
    for (response, stored) in [("yes\nno", 0), ("whole keys", 1)] {
        assert_has(
            &scene.typed(0, "suggest remove-operator 1 2 3", response),
            &[
                "operator 0 alone will hold the FULL KEYS",
                "operators 1, 2 and 3, including those in backups, can still be combined into the FULL KEYS",
            ],
        );
        assert_eq!(scene.listed(0).len(), stored);
    }
    assert!(!scene.suggest(1, "remove-operator 2 3").1.contains("FULL KEYS"));
}

#[test]
fn an_operator_is_removed_by_the_name_that_a_rejection_lists() {
    let scene = Scene::new();
    let said = scene.at(0, "suggest remove-operator anna").refused(&["Use the operator's number"]).stderr;
    let name = said.split("operator 2 (").nth(1).and_then(|rest| rest.split(')').next()).expect("its name");
    let (_, screen) = scene.suggest(0, &format!("remove-operator {}", name.to_uppercase()));
    assert_has(&screen, &["remove operator 2"]);
}

#[test]
fn the_screen_of_new_shares_lists_pending_exits_until_they_are_dropped() {
    let scene = Scene::new();
    let (data, lock) = (store::DataDirectory::at(&scene.node(1)), Arc::clone(scene.pool(1).pool.lock()));
    let stores = [ExitStore::partial(&data), ExitStore::complete(&data)];
    for ((index, validator), store) in (8..).zip(&lock.validators).zip(&stores) {
        let message = VoluntaryExit { epoch: Epoch(5), validator_index: ValidatorIndex(index) };
        store
            .write(&validator.group_key, SignedVoluntaryExit { message, signature: SignatureBytes([9; 96]) })
            .expect("written");
    }
    let screen = || scene.at(1, "suggest new-shares").refused(&["--yes"]).stdout;
    assert_has(
        &screen(),
        &[
            "1 pending exit",
            "phalanx exit drop",
            &format!("  8  {}  for epoch 5", lock.validators[0].group_key),
        ],
    );
    let removal = |node| scene.at(node, "suggest remove-operator 3").refused(&["--yes"]).stdout;
    assert_has(&removal(1), &["1 pending exit, which your node will delete at the key rotation"]);
    assert_has(&removal(2), &["Partial exit signatures do not carry over to the lower threshold"]);
    scene.at(1, "exit drop --validator-index 7").refused(&["has no such exit"]);
    assert_has(
        &scene.at(1, "exit drop --validator-index 8").well().stdout,
        &["validator 8: dropped your exit signature for epoch 5\nYour peers keep"],
    );
    assert!(!screen().contains("exit"));
    assert_has(
        &scene.at(1, "exit drop --all").well().stdout,
        &["validator 9: dropped the fully signed exit", "never expires"],
    );
    assert!(stores.iter().all(|store| store.load().is_empty()));
}

#[test]
fn an_operator_drops_an_exit_that_its_node_does_not_hold_until_it_approves_one() {
    let scene = Scene::new();
    let (lock, beacon) = (Arc::clone(scene.pool(1).pool.lock()), scene.beacon());
    let dropped = |node| {
        let notes = ExitStore::complete(&store::DataDirectory::at(&scene.node(node)));
        [0, 1].map(|at| notes.is_dropped(&lock.validators[at].group_key, Epoch(current_epoch())))
    };
    scene.at(1, &format!("exit drop --validator-index 7 {beacon}")).refused(&["is not in this cluster"]);
    scene
        .at(1, &format!("exit drop --validator-public-key 0x{}", "ab".repeat(48)))
        .refused(&["not a validator in this"]);
    assert_eq!(dropped(1), [false; 2]);
    let said = scene.at(1, &format!("exit drop --validator-index 1001 {beacon}")).well();
    assert_has(
        &said.stdout,
        &["This node will not broadcast an exit for this validator unless you sign or approve one"],
    );
    assert_has(
        &scene.at(2, "exit drop --all").well().stdout,
        &["not broadcast an exit for these 2 validators"],
    );
    assert_eq!([dropped(1), dropped(2)], [[false, true], [true, true]]);

    let (id, _) = scene.suggest(0, &format!("exit --validators 1001 {beacon}"));
    scene.at(2, &format!("approve {id} --yes {beacon}")).well();
    assert_eq!(dropped(2), [true, false]);
    let said = scene.at(2, "exit drop --validator-index 1001").well();
    assert_has(&said.stdout, &[&format!("suggestion {id}: your approval has been revoked")]);
    let stored = scene.pool(2);
    let entry = stored.pool.entries()[0];
    assert!(!entry.approved().contains(&PeerIndex(2)) && stored.held_signatures(entry.id).is_err());
}

#[test]
fn a_finished_change_ends_all_suggestions_but_exits_and_no_restored_node_can_deny_it() {
    let scene = Scene::new();
    let (id, _) = scene.suggest(0, "new-shares");
    (1..4).for_each(|node| drop(scene.at(node, &format!("approve {id} --yes")).well()));
    scene.exchange();
    for mut stored in [2, 3].map(|node| scene.pool(node)) {
        let id = stored.pool.entries()[0].id;
        let report = stored.pool.report_change(id, Some(Epoch(9)), unix_now()).expect("it is agreed");
        stored.store(&report).expect("written");
    }
    scene.exchange();
    scene.at(0, &format!("suggest fee-recipient {NEW} --yes")).refused(&["produced a new cluster lock"]);
    let (exit, screen) = scene.suggest(0, &format!("exit --all {}", scene.beacon()));
    assert_has(&screen, &["If this exit is not fully approved before the nodes switch"]);

    store::backups::mark_restored(&store::DataDirectory::at(&scene.node(1))).expect("written");
    scene.at(1, "slashing resume --no-new-shares").refused(&["the cluster reshared its keys"]);
    scene.at(1, &format!("approve {exit} --yes {}", scene.beacon())).well();
}

#[test]
fn a_void_change_blocks_no_other_one() {
    let scene = Scene::new();
    let (id, _) = scene.suggest(0, "new-shares");
    (1..4).for_each(|node| drop(scene.at(node, &format!("approve {id} --yes")).well()));
    scene.exchange();
    let id = scene.pool(0).pool.entries()[0].id;
    for (node, has_lock) in [(0, true), (3, true), (1, false)] {
        let mut stored = scene.pool(node);
        let said = match has_lock {
            true => stored.pool.report_change(id, Some(Epoch(9)), unix_now()),
            false => stored.pool.fail(id, unix_now()),
        };
        stored.store(&said.expect("it is agreed")).expect("written");
    }
    scene.exchange();
    scene.at(1, "suggest remove-operator 0 --yes").refused(&["produced a new cluster lock"]);
    for node in [1, 2] {
        let (directory, lock) = (scene.node(node), Arc::clone(scene.pool(node).pool.lock()));
        let owner = custody::Owner {
            genesis_validators_root: crate::beacon_node::GENESIS_VALIDATORS_ROOT,
            lock_hash: lock.lock_hash,
            validators: lock.validators.iter().map(|validator| validator.group_key).collect(),
        };
        let mut ledger = store::ledger_setup::open_ledger(&store::DataDirectory::at(&directory), &owner)
            .expect("it opens");
        ledger.expire(slashing::Handover { last_epoch: Epoch(9), slots_per_epoch: 32 }).expect("written");
    }
    scene.at(2, "slashing resume --no-new-shares --yes").refused(&["the cluster reshared its keys"]);
    scene.at(1, "slashing resume --no-new-shares").refused(&["GET THE VALIDATORS SLASHED", "--yes"]);
    assert_has(
        &scene.at(1, "slashing resume --no-new-shares --yes").well().stderr,
        &["run `phalanx backup`"],
    );
    assert_eq!(scene.listed(1)[0]["state"], "failed");
    scene.at(1, "suggest remove-operator 0 --yes").well();

    // The false proof has made the node archive a next lock. The command brings it back, although the proof is void already.
    let lock = Arc::clone(scene.pool(1).pool.lock());
    let rotation = store::lock_rotation::LockRotation::of(&store::DataDirectory::at(&scene.node(1)));
    let added_validators = reconfiguration::Id(eth::Root([7; 32]));
    rotation.begin(added_validators, &lock).expect("written");
    std::fs::create_dir(rotation.output()).expect("made");
    std::fs::write(rotation.output().join(store::names::LOCK), lock.to_json()).expect("written");
    let history = store::directory::empty_history().to_json();
    std::fs::write(rotation.output().join(store::names::SIGNING_HISTORY), history).expect("written");
    rotation.abandon(added_validators).expect("moved");
    assert_has(&scene.at(1, "slashing resume --no-new-shares").well().stdout, &["Restored the cluster lock"]);
    assert_eq!(rotation.suggestion(), Some(added_validators));
}
