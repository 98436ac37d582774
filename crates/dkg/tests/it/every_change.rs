//! Every change of every cluster of up to seven operators is refused before it begins, or makes a lock that a start accepts.

use cluster::{Enr, Error, Lock, NewCluster, NewNode, NodeKey, ShareKey, ValidatorAddresses};
use dkg::{Change, ChangeError, Compatibility};
use eth::Address;
use qbft::PeerIndex;
use sim::ceremony::{Simulation, cluster, new_operator};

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

/// What release 0.3.0 has made of a cluster from which all operators but the first were removed.
fn single_operator() -> NewCluster {
    let mut running = cluster(3, 1);
    let shares = (1..).filter_map(bls::ShareIndex::new).zip(&running.nodes);
    let shares: Vec<_> = shares.map(|(share, node)| (share, node.shares[0].clone())).collect();
    let whole = bls::recover(&shares).expect("all shares are there");
    running.nodes.truncate(1);
    let mut definition = running.lock.definition;
    definition.operators.truncate(1);
    definition.threshold = 1;
    let mut validators = running.lock.validators;
    validators[0].shares = vec![ShareKey(validators[0].group_key.0)];
    running.lock = Lock::unsigned(definition.with_hashes().expect("it hashes"), validators).expect("a lock");
    let hash = running.lock.lock_hash;
    running.lock.signature_aggregate = whole.sign(hash.as_bytes()).to_bytes().to_vec();
    running.lock.node_signatures = vec![running.nodes[0].key.sign(hash.as_bytes()).to_vec()];
    running.nodes[0].shares = vec![whole];
    running
}

#[test]
fn every_change_of_up_to_seven_operators_is_refused_beforehand_or_makes_a_lock_that_verifies() {
    let pair = changed(&cluster(3, 1), &[], &removal(1, None)).expect("two operators may remain");
    let clusters = [single_operator(), pair].into_iter().chain((3..=7).map(|nodes| cluster(nodes, 1)));
    let new = [new_operator(1)];
    let address = || Address([7; 20]).into();
    let more =
        Change::AddValidators(vec![ValidatorAddresses { fee_recipient: address(), withdrawal: address() }]);
    for (size, running) in (1_u8..).zip(clusters) {
        let refusal = |joining: &[NodeKey], change: &Change| changed(&running, joining, change).err();
        let too_few = |remaining: u8| (remaining < 2).then_some(ChangeError::TooFewOperators);
        assert_eq!(refusal(&[], &Change::Reshare), too_few(size), "{size}");
        assert_eq!(refusal(&[], &more), too_few(size), "{size}");
        assert_eq!(refusal(&new, &Change::AddOperators(vec![record(&new[0])])), None, "{size}");
        let replace = Change::ReplaceOperator { leaving: PeerIndex(0), joining: record(&new[0]) };
        let lacks_shares = (size == 2).then_some(ChangeError::TooFewShares { present: 1, needed: 2 });
        assert_eq!(refusal(&new, &replace), too_few(size).or(lacks_shares), "{size}");
        for leaving in 1..=size {
            let remaining = size - leaving;
            assert_eq!(refusal(&[], &removal(leaving, None)), too_few(remaining), "{size} - {leaving}");
        }
    }
    assert_eq!(changed(&cluster(7, 1), &[], &removal(1, Some(5))).map(|made| made.nodes.len()), Ok(6));
}

#[test]
fn the_lock_of_a_single_operator_verifies_unless_it_has_a_validator_twice() {
    let mut lock = single_operator().lock;
    lock.verify().expect("a node that is alone already has to start");
    lock.validators.push(lock.validators[0].clone());
    assert!(matches!(lock.check(cluster::Check::Shares), Err(Error::DuplicateKey { validator: 1, .. })));
}
