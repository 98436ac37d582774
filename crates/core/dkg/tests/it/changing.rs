//! Changes of a running cluster without liars.

use bls::{PublicKey, SecretKey, ShareIndex, recover};
use cluster::create::{Options, Secrets, create};
use cluster::{Enr, Lock, NewCluster, NodeKey, ValidatorAddresses};
use dkg::{CeremonyResult, Change, ChangeError, Compatibility, Plan, RunningCluster};
use eth::Address;
use qbft::PeerIndex;

use sim::ceremony::{Simulation, cluster, new_operator, randomness};

const BOTH: [Compatibility; 2] = [Compatibility::PhalanxOnly, Compatibility::WithCharon];

fn record(key: &NodeKey) -> Enr {
    Enr::new(key, None, None)
}

fn change(
    running: &NewCluster,
    joining: &[NodeKey],
    change: &Change,
    compatibility: Compatibility,
) -> Vec<CeremonyResult> {
    let mut simulation = Simulation::change(running, joining, change, compatibility);
    simulation.run();
    simulation.agreed()
}

/// The chain sees the same validators as before. Only the public keys of the shares are new.
fn only_shares_are_new(before: &Lock, after: &Lock) {
    assert_eq!(before.validators.len(), after.validators.len());
    for (old, new) in before.validators.iter().zip(&after.validators) {
        assert!(old.shares.iter().all(|share| !new.shares.contains(share)));
        let with_old_shares = cluster::Validator { shares: old.shares.clone(), ..new.clone() };
        assert_eq!(&with_old_shares, old);
    }
}

fn whole(shares: &[(u8, &SecretKey)]) -> PublicKey {
    let shares = shares
        .iter()
        .map(|(number, share)| (ShareIndex::new(*number).expect("not zero"), SecretKey::clone(share)));
    recover(&shares.collect::<Vec<_>>()).expect("some key").public_key()
}

#[test]
#[ignore = "takes over five seconds"]
fn the_same_operators_get_new_shares() {
    for (nodes, compatibility) in [
        (4, Compatibility::PhalanxOnly),
        (4, Compatibility::WithCharon),
        (7, Compatibility::PhalanxOnly),
        (10, Compatibility::PhalanxOnly),
    ] {
        let running = cluster(nodes, 2);
        let made = change(&running, &[], &Change::Reshare, compatibility);
        only_shares_are_new(&running.lock, &made[0].lock);
        assert_eq!(made[0].lock.definition.threshold, running.lock.definition.threshold);
    }
}

#[test]
fn old_and_new_shares_together_sign_nothing() {
    let running = cluster(4, 1);
    let made = change(&running, &[], &Change::Reshare, Compatibility::PhalanxOnly);
    let group = running.lock.keys().expect("points")[0].group.0;
    let (old, new) = (|node: usize| &running.nodes[node].shares[0], |node: usize| &made[node].shares[0]);
    assert_eq!(whole(&[(1, old(0)), (2, old(1)), (3, old(2))]), group);
    assert_eq!(whole(&[(1, new(0)), (2, new(1)), (3, new(2))]), group);
    for mixed in 1..7u8 {
        let share = |node: usize| if mixed >> node & 1 == 1 { old(node) } else { new(node) };
        assert_ne!(whole(&[(1, share(0)), (2, share(1)), (3, share(2))]), group, "{mixed:03b}");
    }
}

#[test]
#[ignore = "takes over five seconds"]
fn another_operator_takes_the_place_of_one_that_is_gone() {
    for (nodes, leaving) in [(4, 0), (4, 3), (7, 2), (10, 9)] {
        for compatibility in BOTH {
            let (running, new) = (cluster(nodes, 2), new_operator(1));
            let replace = Change::ReplaceOperator { leaving: PeerIndex(leaving), joining: record(&new) };
            let made = change(&running, std::slice::from_ref(&new), &replace, compatibility);
            only_shares_are_new(&running.lock, &made[0].lock);
            let operators = &made[0].lock.definition.operators;
            assert_eq!(operators[usize::from(leaving)].enr, record(&new).to_string());
            assert_eq!(made[0].lock.definition.threshold, running.lock.definition.threshold);
        }
    }
}

#[test]
#[ignore = "takes over five seconds"]
fn operators_are_added_after_those_there_are() {
    let new = [new_operator(1), new_operator(2), new_operator(3)];
    let add = |count: usize| Change::AddOperators(new[..count].iter().map(record).collect());
    // With a threshold of three among seven, two groups could sign different things.
    for (nodes, more, threshold) in [(4, 1, 4), (4, 3, 5), (7, 3, 7)] {
        let running = cluster(nodes, 1);
        let made = change(&running, &new[..more], &add(more), Compatibility::PhalanxOnly);
        only_shares_are_new(&running.lock, &made[0].lock);
        assert_eq!(made[0].lock.definition.threshold, threshold);
    }
    // Charon keeps the threshold, which is safe from five to six.
    let running = cluster(5, 1);
    assert_eq!(
        change(&running, &new[..1], &add(1), Compatibility::WithCharon)[0].lock.definition.threshold,
        4
    );
    assert!(matches!(
        plan(&cluster(4, 1), 0, &add(1), Compatibility::WithCharon),
        Err(ChangeError::KeptThreshold { .. })
    ));
}

#[test]
#[ignore = "takes over five seconds"]
fn operators_are_removed_and_numbers_close_up() {
    let remove = |leaving: &[u8], helping: &[u8], threshold| Change::RemoveOperators {
        leaving: leaving.iter().copied().map(PeerIndex).collect(),
        helping: helping.iter().copied().map(PeerIndex).collect(),
        threshold,
    };
    let cases = [
        (4, remove(&[0], &[], None), 2),
        (4, remove(&[1], &[1], None), 2),
        (7, remove(&[0, 3], &[], Some(4)), 4),
        // Fewer operators remain than the key needs, so two that leave have to help.
        (7, remove(&[0, 2, 4, 6], &[2, 6], None), 2),
        (10, remove(&[4], &[], None), 6),
    ];
    for (nodes, remove, threshold) in cases {
        for compatibility in BOTH {
            let running = cluster(nodes, 2);
            let made = change(&running, &[], &remove, compatibility);
            only_shares_are_new(&running.lock, &made[0].lock);
            assert_eq!(made[0].lock.definition.threshold, threshold);
        }
    }
    let alone = remove(&[0, 2, 4, 6], &[], None);
    let refused = plan(&cluster(7, 1), 1, &alone, Compatibility::PhalanxOnly).map(|_| ());
    assert_eq!(refused, Err(ChangeError::TooFewShares { present: 3, needed: 5 }));
    let low = remove(&[0], &[], Some(3));
    let refused = plan(&cluster(7, 1), 1, &low, Compatibility::PhalanxOnly).map(|_| ());
    assert_eq!(refused, Err(ChangeError::Threshold { threshold: 3, operators: 6, minimum: 4 }));
}

#[test]
fn more_validators_leave_the_shares_there_are_alone() {
    for algorithm in ["default", "pedersen"] {
        let mut running = cluster(4, 2);
        running.lock.definition.dkg_algorithm = algorithm.to_owned();
        let address = |byte| Address([byte; 20]).into();
        let more = vec![ValidatorAddresses { fee_recipient: address(7), withdrawal: address(8) }; 2];
        let made = change(&running, &[], &Change::AddValidators(more), Compatibility::PhalanxOnly);
        assert_eq!(made[0].lock.validators[..2], running.lock.validators);
        assert_eq!(made[0].lock.validators[3].fee_recipient, Some(Address([7; 20])));
        assert_eq!(made[0].lock.validators[3].deposits.len(), 2);
        assert_eq!(made[2].shares[..2], running.nodes[2].shares);
        assert_eq!(made[0].last_old_epoch, None, "the same shares sign as before");
    }
}

/// Messages on different streams overtake each other.
#[test]
#[ignore = "takes over five seconds"]
fn in_whatever_order_messages_come() {
    let (running, new) = (cluster(4, 3), new_operator(1));
    let replace = Change::ReplaceOperator { leaving: PeerIndex(1), joining: record(&new) };
    for number in 0..8 {
        for compatibility in BOTH {
            let mut simulation =
                Simulation::change(&running, std::slice::from_ref(&new), &replace, compatibility);
            simulation.run_shuffled(number);
            simulation.agreed();
        }
        let mut simulation = Simulation::with(4, 2, "pedersen");
        simulation.run_shuffled(number);
        simulation.agreed();
    }
}

#[test]
fn who_has_no_part_in_a_change_is_informed() {
    let running = cluster(4, 1);
    let replace = Change::ReplaceOperator { leaving: PeerIndex(1), joining: record(&new_operator(1)) };
    assert!(
        matches!(plan(&running, 1, &replace, Compatibility::PhalanxOnly), Err(ChangeError::Cluster(_))),
        "replaced"
    );
    assert!(plan(&running, 2, &replace, Compatibility::PhalanxOnly).is_ok());
    let unknown = Change::ReplaceOperator { leaving: PeerIndex(4), joining: record(&new_operator(1)) };
    let refused = plan(&running, 2, &unknown, Compatibility::PhalanxOnly).map(|_| ());
    assert_eq!(refused, Err(ChangeError::NoSuchOperator(PeerIndex(4))));
    let mut others = cluster(4, 1);
    others.nodes[2].shares = running.nodes[1].shares.clone();
    assert_eq!(
        plan(&others, 2, &replace, Compatibility::PhalanxOnly).map(|_| ()),
        Err(ChangeError::Shares(1))
    );
}

fn plan(
    running: &NewCluster,
    node: usize,
    change: &Change,
    compatibility: Compatibility,
) -> Result<Plan, ChangeError> {
    let node = &running.nodes[node];
    let (lock, network) = (running.lock.clone(), running.network.clone());
    let running = RunningCluster { lock, shares: node.shares.clone(), network, key: node.key.clone() };
    Plan::change(running, change.clone(), compatibility)
}

/// The plans alone, without their ceremonies.
#[test]
fn the_new_threshold_is_never_below_the_quorum() {
    let clusters = [4, 5, 7].map(|nodes| (nodes, cluster(nodes, 1)));
    let threshold = |nodes: u8, change: &Change, compatibility| {
        let (_, running) = clusters.iter().find(|(size, _)| *size == nodes).expect("one of these");
        let plan = plan(running, 1, change, compatibility);
        plan.map(|plan| (plan.threshold(), plan.new_definition().threshold))
    };
    let add = |count: u64| Change::AddOperators((1..=count).map(|new| record(&new_operator(new))).collect());
    for (nodes, more, expected) in [(4, 1, 4), (5, 1, 4), (4, 3, 5), (7, 3, 7)] {
        let found = threshold(nodes, &add(more), Compatibility::PhalanxOnly);
        assert_eq!(found, Ok((expected, expected.into())), "{nodes} + {more}");
    }
    assert_eq!(threshold(5, &add(1), Compatibility::WithCharon), Ok((4, 4)));
    let refused = threshold(4, &add(1), Compatibility::WithCharon);
    assert_eq!(refused, Err(ChangeError::KeptThreshold { operators: 5, minimum: 4 }));
    assert_eq!(threshold(4, &add(0), Compatibility::PhalanxOnly), Err(ChangeError::Nothing));
    let remove = |threshold| {
        let leaving = vec![PeerIndex(0)];
        Change::RemoveOperators { leaving, helping: Vec::new(), threshold }
    };
    for (wanted, expected) in [(None, 4), (Some(4), 4), (Some(5), 5)] {
        let found = threshold(7, &remove(wanted), Compatibility::PhalanxOnly);
        assert_eq!(found, Ok((expected, expected.into())));
    }
    for wanted in [3, 6] {
        let refused = ChangeError::Threshold { threshold: wanted, operators: 6, minimum: 4 };
        assert_eq!(threshold(7, &remove(Some(wanted)), Compatibility::PhalanxOnly), Err(refused));
    }
}

#[test]
fn a_cluster_has_at_most_255_operators() {
    let running = cluster(4, 1);
    let add = |count| Change::AddOperators(vec![record(&new_operator(1)); count]);
    let refused = |count| plan(&running, 1, &add(count), Compatibility::PhalanxOnly).map(|_| ());
    assert_eq!(refused(252), Err(ChangeError::Cluster(cluster::Error::NodeCount(256))));
    // These are not too many, but the same one again and again.
    assert_ne!(refused(251), Err(ChangeError::Cluster(cluster::Error::NodeCount(255))));
}

#[test]
fn a_joining_operator_comes_after_the_others_and_brings_no_shares() {
    let (running, new) = (cluster(4, 1), [new_operator(1), new_operator(2)]);
    let add = Change::AddOperators(new.iter().map(record).collect());
    let join = |key: &NodeKey, shares: &[SecretKey]| {
        let (lock, network) = (running.lock.clone(), running.network.clone());
        let running = RunningCluster { lock, shares: shares.to_vec(), network, key: key.clone() };
        Plan::change(running, add.clone(), Compatibility::PhalanxOnly)
    };
    for (key, position) in new.iter().zip(4..) {
        let plan = join(key, &[]).expect("it may join");
        assert_eq!((plan.me(), plan.operators()), (PeerIndex(position), 6));
    }
    let refused = join(&new[0], &running.nodes[0].shares).map(|_| ());
    assert_eq!(refused, Err(ChangeError::HasShares));
}

/// If all shares are needed, the replaced operator's is missing.
#[test]
fn a_change_needs_as_many_old_shares_as_the_key() {
    let network = cluster::Network::from_name("hoodi").expect("a known network");
    let options = Options::new(network, 4, Address([1; 20]), Address([2; 20]));
    let options = Options { threshold: Some(4), ..options };
    let running = create(&options, Secrets::New(1), &mut randomness(4)).expect("good options");
    let replace = Change::ReplaceOperator { leaving: PeerIndex(0), joining: record(&new_operator(1)) };
    let refused = plan(&running, 1, &replace, Compatibility::PhalanxOnly).map(|_| ());
    assert_eq!(refused, Err(ChangeError::TooFewShares { present: 3, needed: 4 }));
}

/// The dealers' old shares are compared with the lock's, so these have to belong to the validator's key.
#[test]
fn a_lock_whose_share_keys_do_not_fit_the_validator_is_refused() {
    let mut running = cluster(4, 1);
    running.lock.validators[0].shares.swap(2, 3);
    let refused = plan(&running, 1, &Change::Reshare, Compatibility::PhalanxOnly).map(|_| ());
    assert!(matches!(refused, Err(ChangeError::Cluster(cluster::Error::Sharing { .. }))), "{refused:?}");
}

#[test]
fn new_validators_have_their_own_addresses() {
    let running = cluster(4, 1);
    let addresses = |byte| ValidatorAddresses {
        fee_recipient: Address([byte; 20]).into(),
        withdrawal: Address([byte + 1; 20]).into(),
    };
    let more = Change::AddValidators([10, 20, 30].map(addresses).to_vec());
    let made = change(&running, &[], &more, Compatibility::PhalanxOnly);
    assert_eq!(made[0].lock.validators.len(), 4);
    let recipients = made[0].lock.validators[1..].iter().map(|validator| validator.fee_recipient);
    assert!(recipients.eq([10, 20, 30].map(|byte| Some(Address([byte; 20])))));
}
