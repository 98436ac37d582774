//! Every change of every cluster of up to seven operators is refused before it begins, or makes a lock that a start accepts.

use cluster::{Enr, Error, Lock, NewCluster, NewNode, NodeKey, ValidatorAddresses};
use dkg::{Change, ChangeError, Compatibility};
use eth::Address;
use qbft::PeerIndex;
use sim::ceremony::{Simulation, cluster, existing_validator, import, new_operator};

/// Carries the change out, and returns the changed cluster with its lock as a start reads it.
fn changed(running: &NewCluster, joining: &[NodeKey], change: &Change) -> Result<NewCluster, ChangeError> {
    let (definition, _) = change.preview(&running.lock.definition)?;
    let mut simulation = Simulation::change(running, joining, change, Compatibility::PhalanxOnly);
    simulation.run();
    let made = simulation.agreed();
    let lock = Lock::parse(&made[0].lock.to_json()).expect("the lock can be read");
    lock.verify().expect("a start accepts the lock");
    assert_eq!(lock.definition, definition, "the operators have approved this definition");
    let keys = running.nodes.iter().map(|node| &node.key).chain(joining);
    let keys = keys.filter(|key| lock.share_index(&key.public_key()).is_ok());
    let node = |key: &NodeKey| {
        let share = lock.share_index(&key.public_key()).expect("it is an operator");
        let shares = made[usize::from(share.number()) - 1].shares.clone();
        NewNode { key: key.clone(), enr: record(key), shares }
    };
    Ok(NewCluster { nodes: keys.map(node).collect(), lock, network: running.network.clone() })
}

fn record(key: &NodeKey) -> Enr {
    Enr::new(key, None, None)
}

/// The first operators leave, and all of them help.
fn removal(count: u8, threshold: Option<u8>) -> Change {
    let leaving: Vec<_> = (0..count).map(PeerIndex).collect();
    Change::RemoveOperators { helping: leaving.clone(), leaving, threshold }
}

fn single_operator() -> NewCluster {
    changed(&cluster(3, 1), &[], &removal(2, None)).expect("one operator may remain")
}

#[test]
#[ignore = "takes over five seconds"]
fn every_change_of_up_to_seven_operators_is_refused_beforehand_or_makes_a_lock_that_verifies() {
    let pair = changed(&cluster(3, 1), &[], &removal(1, None)).expect("two operators may remain");
    let clusters = [single_operator(), pair].into_iter().chain((3..=7).map(|nodes| cluster(nodes, 1)));
    let new = [new_operator(1)];
    let address = || Address([7; 20]).into();
    let more =
        Change::AddValidators(vec![ValidatorAddresses { fee_recipient: address(), withdrawal: address() }]);
    for (size, running) in (1_u8..).zip(clusters) {
        let rejection = |joining: &[NodeKey], change: &Change| changed(&running, joining, change).err();
        let single = || (size == 1).then_some(ChangeError::SingleOperator);
        assert_eq!(rejection(&[], &Change::Reshare), single(), "{size}");
        assert_eq!(rejection(&[], &more), single(), "{size}");
        assert_eq!(rejection(&new, &Change::AddOperators(vec![record(&new[0])])), None, "{size}");
        let replace = Change::ReplaceOperator { leaving: PeerIndex(0), joining: record(&new[0]) };
        let lacks_shares = (size == 2).then_some(ChangeError::TooFewShares { present: 1, needed: 2 });
        assert_eq!(rejection(&new, &replace), single().or(lacks_shares), "{size}");
        for leaving in 1..=size {
            let none_left = (leaving == size).then_some(ChangeError::NoOperator);
            assert_eq!(rejection(&[], &removal(leaving, None)), none_left, "{size} - {leaving}");
        }
    }
    assert_eq!(changed(&cluster(7, 1), &[], &removal(1, Some(5))).map(|made| made.nodes.len()), Ok(6));
}

#[test]
fn the_lock_of_a_single_operator_verifies_unless_it_has_a_validator_twice() {
    let mut lock = single_operator().lock;
    lock.verify().expect("a node that is alone has to start");
    lock.validators.push(lock.validators[0].clone());
    assert!(matches!(lock.check(cluster::Check::Shares), Err(Error::DuplicateKey { validator: 1, .. })));
}

#[test]
fn a_removal_keeps_the_other_validators_with_their_shares_and_ends_the_old_lock() {
    let running = cluster(4, 3);
    let remove = |position| Change::RemoveValidators([position].into());

    let mut simulation = Simulation::change(&running, &[], &remove(1), Compatibility::PhalanxOnly);
    simulation.run();
    assert!(simulation.agreed().iter().all(|made| made.last_old_epoch.is_some()));

    let two = changed(&running, &[], &remove(1)).expect("two remain");
    assert_eq!(two.lock.validators, [0, 2].map(|position| running.lock.validators[position].clone()));
    for (before, after) in running.nodes.iter().zip(&two.nodes) {
        assert_eq!(after.shares, [0, 2].map(|position| before.shares[position].clone()));
    }

    // The first validator and its shares are the same in all three locks.
    let one = changed(&two, &[], &remove(1)).expect("one remains");
    let hashes = [&running, &two, &one].map(|cluster| cluster.lock.shares_hash());
    assert!(hashes[0] != hashes[1] && hashes[1] != hashes[2] && hashes[0] != hashes[2]);

    let address = || Address([7; 20]).into();
    let more =
        Change::AddValidators(vec![ValidatorAddresses { fee_recipient: address(), withdrawal: address() }]);
    let grown = changed(&one, &[], &more).expect("it grows again");
    assert_eq!(grown.lock.shares_hash(), hashes[2]);

    let last = changed(&grown, &[], &remove(0)).expect("the added one remains");
    assert_eq!(last.lock.validators, grown.lock.validators[1..]);
    assert_eq!(last.lock.definition.addresses_of(0).map(|pair| &pair.withdrawal), Some(&address()));
}

#[test]
fn the_count_of_removals_keeps_its_form() {
    let mut lock = cluster(4, 3).lock;
    let uuid = lock.definition.uuid.clone();
    let shares: Vec<u8> = lock.validators[0].shares.iter().flat_map(|share| share.0.0).collect();
    assert_eq!(lock.shares_hash().0, cluster::hash::hash_bytes(&shares));

    (0..2).for_each(|_| lock.definition.remove_validators(&[1].into()));
    assert_eq!(lock.definition.uuid, format!("{uuid}#removals=2"));
    assert_eq!(lock.shares_hash().0, cluster::hash::hash_bytes(&[&shares[..], &[0, 0, 0, 2]].concat()));
}

#[test]
fn a_removal_of_no_validator_of_all_or_of_an_unknown_one_is_refused() {
    let definition = cluster(4, 2).lock.definition;
    let rejection = |positions: &[usize]| {
        Change::RemoveValidators(positions.iter().copied().collect()).preview(&definition).err()
    };

    assert_eq!(rejection(&[]), Some(ChangeError::Nothing));
    assert_eq!(rejection(&[0, 1]), Some(ChangeError::NoValidator));
    assert_eq!(rejection(&[0, 2]), Some(ChangeError::NoSuchValidator(2)));
}

#[test]
fn an_import_splits_exactly_the_approved_keys_and_ends_the_old_lock() {
    let running = cluster(4, 1);
    let mut simulation = Simulation::change(&running, &[], &import(2, &[3, 1]), Compatibility::PhalanxOnly);
    simulation.run();
    assert!(simulation.agreed().iter().all(|made| made.last_old_epoch.is_some()));

    let after = changed(&running, &[], &import(2, &[3, 1])).expect("it is possible");
    let [kept, imported @ ..] = &after.lock.validators[..] else { panic!("no validator") };
    assert_eq!(*kept, running.lock.validators[0]);
    assert!(imported.iter().map(|validator| validator.group_key).eq([3, 1].map(existing_validator)));
    assert_eq!(imported[0].builder_registration.map(|signed| signed.message.timestamp), Some(2_000_000_000));
    assert_ne!(after.lock.shares_hash(), running.lock.shares_hash());

    let shares = [0, 1, 3].map(|node| {
        (bls::ShareIndex::new(node + 1).expect("not zero"), after.nodes[usize::from(node)].shares[1].clone())
    });
    let key = bls::recover(&shares).expect("a threshold").public_key();
    assert_eq!(key.to_bytes(), existing_validator(3).0.0);
}

#[test]
fn a_dealer_that_splits_another_key_is_named_and_nobody_promises_anything() {
    let mut simulation =
        Simulation::change(&cluster(4, 1), &[], &import(2, &[1, 9]), Compatibility::PhalanxOnly);
    simulation.run();

    let blamed = dkg::Failure { culprits: vec![PeerIndex(2)], cause: dkg::Cause::ImportedKey(1) };
    assert!(simulation.nodes.iter().any(|node| node.failure.as_ref() == Some(&blamed)));
    assert!(simulation.nodes.iter().all(|node| node.made.is_none() && node.old.promised().is_none()));
}

#[test]
fn the_count_of_imports_keeps_its_form() {
    let mut lock = cluster(4, 3).lock;
    let uuid = lock.definition.uuid.clone();
    let shares: Vec<u8> = lock.validators[0].shares.iter().flat_map(|share| share.0.0).collect();

    lock.definition.count_import();
    assert_eq!(lock.definition.uuid, format!("{uuid}#imports=1"));
    assert_eq!(
        lock.shares_hash().0,
        cluster::hash::hash_bytes(&[&shares[..], &[0, 0, 0, 0, 0, 0, 0, 1]].concat())
    );

    lock.definition.remove_validators(&[1].into());
    lock.definition.count_import();
    assert_eq!(lock.definition.uuid, format!("{uuid}#removals=1#imports=2"));
    assert_eq!((lock.definition.original_uuid(), lock.definition.removals()), (&*uuid, 1));
}
