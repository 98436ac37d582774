//! Operators that lie while keys are made with FROST, or while shares and nodes sign: they are named, and no operator gets
//! keys.

use bls::{Polynomial, Proof, SecretKey};
use dkg::{
    Announcement, Cause, Ceremony, Change, Compatibility, EncodedAnnouncement, Failure, Input, LEAVING,
    Output, SignedObject,
};
use qbft::PeerIndex;

use sim::ceremony::{Simulation, cluster, encode, randomness};

const LIAR: PeerIndex = PeerIndex(2);

/// Runs a ceremony in which the liar's outputs are changed. Returns the failures of the others.
fn cheat(mut change: impl FnMut(Output) -> Output) -> Vec<(Vec<PeerIndex>, Cause)> {
    let mut simulation = Simulation::new(4, 2);
    simulation.run_with(&mut |from, output| vec![if from == LIAR { change(output) } else { output }]);
    let honest = simulation.peers().into_iter().filter(|peer| *peer != LIAR);
    let honest: Vec<usize> = honest.map(|peer| usize::from(peer.0)).collect();
    assert!(honest.iter().all(|node| simulation.nodes[*node].made.is_none()), "nobody gets keys");
    let failures = honest.iter().filter_map(|node| simulation.nodes[*node].failure.clone());
    failures.map(|failure| (failure.culprits, failure.cause)).collect()
}

/// Changes what the liar announces, before it is encoded.
fn announce(mut change: impl FnMut(&mut Announcement)) -> Vec<(Vec<PeerIndex>, Cause)> {
    cheat(|output| match output {
        Output::Encode(mut content) => {
            change(&mut content);
            Output::Encode(content)
        }
        other => other,
    })
}

fn all_name_the_liar(failures: &[(Vec<PeerIndex>, Cause)], is_expected: impl Fn(&Cause) -> bool) {
    assert_eq!(failures.len(), 3, "{failures:?}");
    for (culprits, cause) in failures {
        assert_eq!(culprits, &[LIAR], "{cause}");
        assert!(is_expected(cause), "{cause}");
    }
}

#[test]
fn a_wrong_share_names_its_dealer() {
    let failures = cheat(|output| match output {
        Output::Shares { to: PeerIndex(0), mut shares } => {
            shares[1].secret[31] ^= 1;
            Output::Shares { to: PeerIndex(0), shares }
        }
        other => other,
    });
    assert_eq!(failures, [(vec![LIAR], Cause::Share(1))], "only who got it can tell");
}

#[test]
fn a_commitment_of_another_degree_is_refused() {
    for longer in [true, false] {
        let failures = announce(|content| {
            let Announcement::FrostCommitments(openings) = content else { return };
            let length = if longer { 4 } else { 2 };
            let first = openings[0].commitment[0];
            openings[0].commitment.resize(length, first);
        });
        all_name_the_liar(&failures, |why| matches!(why, Cause::Commitment { validator: 0, .. }));
    }
}

#[test]
fn points_outside_the_group_are_refused() {
    let identity = {
        let mut point = [0; 48];
        point[0] = 0xc0;
        point
    };
    // On the curve, but not in the subgroup: x = 4 (its square root exists, its order is another).
    let small = {
        let mut point = [0; 48];
        (point[0], point[47]) = (0x80, 4);
        point
    };
    for point in [identity, small, [0xff; 48]] {
        let failures = announce(|content| {
            let Announcement::FrostCommitments(openings) = content else { return };
            openings[1].commitment[2] = point;
        });
        all_name_the_liar(&failures, |why| matches!(why, Cause::Commitment { validator: 1, .. }));
    }
}

#[test]
fn a_key_chosen_to_cancel_the_others_out_cannot_be_proved() {
    let rogue = Polynomial::random(3, &mut randomness(99)).expect("good randomness");
    let point = rogue.commitment().expect("points").constant().to_bytes();
    let failures = announce(|content| {
        let Announcement::FrostCommitments(openings) = content else { return };
        openings[0].commitment[0] = point;
    });
    all_name_the_liar(&failures, |why| *why == Cause::Proof(0));
    let failures = announce(|content| {
        let Announcement::FrostCommitments(openings) = content else { return };
        openings[1].proof = Proof { challenge: [1; 32], response: [1; 32] };
    });
    all_name_the_liar(&failures, |why| *why == Cause::Proof(1));
}

#[test]
fn validators_left_out_or_listed_twice_are_refused() {
    for change in [0, 1] {
        let failures = announce(|content| {
            let Announcement::FrostCommitments(openings) = content else { return };
            if change == 0 { openings.truncate(1) } else { openings[1].validator = 0 }
        });
        all_name_the_liar(&failures, |why| matches!(why, Cause::Validators(_)));
    }
}

#[test]
fn other_keys_than_were_made_are_refused() {
    let other = SecretKey::random(&mut randomness(5)).expect("good randomness").public_key().to_bytes();
    for field in [0, 1] {
        let failures = announce(|content| {
            let Announcement::FrostKeys(keys) = content else { return };
            if field == 0 { keys[1].group = other } else { keys[1].share = other }
        });
        all_name_the_liar(&failures, |why| *why == Cause::Keys(1));
    }
}

#[test]
fn one_thing_to_one_peer_and_another_to_the_next_is_noticed() {
    let mut simulation = Simulation::new(4, 1);
    let twist = |announcement: EncodedAnnouncement| {
        let Announcement::FrostCommitments(mut openings) = announcement.content else { return announcement };
        openings[0].proof.response[0] ^= 1;
        encode(Announcement::FrostCommitments(openings))
    };
    simulation.run_with(&mut |from, output| match output {
        Output::RequestEndorsement { of: PeerIndex(0), announcement } if from == LIAR => {
            let other = twist(announcement.clone());
            vec![
                Output::RequestEndorsement { of: PeerIndex(0), announcement: other },
                Output::RequestEndorsement { of: PeerIndex(0), announcement },
            ]
        }
        other => vec![other],
    });
    let failure = simulation.nodes[0].failure.clone().expect("the lie was told to this one");
    assert_eq!(failure.culprits, [LIAR]);
    assert!(matches!(failure.cause, Cause::Equivocation(_)));
    assert!(simulation.nodes.iter().all(|node| node.made.is_none()), "nobody gets keys");
}

#[test]
fn an_announcement_not_everybody_signed_is_not_believed() {
    let failures = cheat(|output| match output {
        Output::Announce { to, announcement } => {
            let mut announcement = (*announcement).clone();
            announcement.signatures[0][5] ^= 1;
            Output::Announce { to, announcement: announcement.into() }
        }
        other => other,
    });
    all_name_the_liar(&failures, |why| matches!(why, Cause::NotEndorsed(_)));
}

#[test]
fn wrong_signatures_name_who_made_them() {
    let mut simulation = Simulation::new(4, 2);
    simulation.run();
    let foreign =
        simulation.nodes[0].made.as_ref().expect("a result").shares[0].sign(b"something else").to_bytes();
    for object in [SignedObject::Deposits(1), SignedObject::Registrations, SignedObject::LockHash] {
        let failures = cheat(|output| match output {
            Output::Signatures { to, set } if set.object == object => {
                let mut set = (*set).clone();
                set.signatures[0].1 = foreign;
                Output::Signatures { to, set: set.into() }
            }
            other => other,
        });
        all_name_the_liar(&failures, |why| *why == Cause::Signatures(object));
    }
}

/// Three of four signatures are enough, so one of the two liars would not be needed.
#[test]
fn what_is_no_signature_names_all_who_sent_it() {
    let senders = [PeerIndex(1), PeerIndex(3)];
    let mut simulation = Simulation::new(4, 2);
    simulation.run_with(&mut |from, output| match output {
        Output::Signatures { to, set }
            if senders.contains(&from) && set.object == SignedObject::Deposits(0) =>
        {
            let mut set = (*set).clone();
            set.signatures[0].1 = [0xff; 96];
            vec![Output::Signatures { to, set: set.into() }]
        }
        other => vec![other],
    });
    for node in [0, 2] {
        let failure = simulation.nodes[node].failure.as_ref().expect("nobody gets keys");
        assert_eq!(failure.culprits, senders);
        assert_eq!(failure.cause, Cause::Signatures(SignedObject::Deposits(0)));
    }
}

#[test]
fn a_node_that_signs_another_lock_is_named() {
    let failures = announce(|content| {
        let Announcement::NodeSignature(signature) = content else { return };
        signature[7] ^= 1;
    });
    all_name_the_liar(&failures, |why| *why == Cause::NodeSignature);
}

#[test]
fn whoever_gives_up_ends_it_for_all() {
    let mut simulation = Simulation::new(4, 1);
    for peer in simulation.peers() {
        let why = "no space left on the disk".to_owned();
        simulation.in_flight.push_back((peer, Input::GaveUp { peer: LIAR, why }));
    }
    simulation.run();
    assert!(simulation.nodes.iter().all(|node| node.failure.is_some() && node.made.is_none()));
}

/// The lock proves that every operator has its share, so no signature may be missing or wrong.
#[test]
fn the_lock_needs_the_right_signature_of_every_share() {
    let mut simulation = Simulation::new(4, 1);
    simulation.run();
    let foreign =
        simulation.nodes[0].made.as_ref().expect("a result").shares[0].sign(b"something else").to_bytes();
    for liar in simulation.peers() {
        let mut simulation = Simulation::new(4, 1);
        simulation.run_with(&mut |from, output| match output {
            Output::Signatures { to, set } if from == liar && set.object == SignedObject::LockHash => {
                let mut set = (*set).clone();
                set.signatures[0].1 = foreign;
                vec![Output::Signatures { to, set: set.into() }]
            }
            other => vec![other],
        });
        for node in simulation.nodes.iter().filter(|node| node.plan.me() != liar) {
            let failure = Failure { culprits: vec![liar], cause: Cause::Signatures(SignedObject::LockHash) };
            assert_eq!((node.failure.as_ref(), &node.made), (Some(&failure), &None));
        }
    }
}

#[test]
fn all_dealers_of_wrong_shares_are_named() {
    let liars = [PeerIndex(1), PeerIndex(3)];
    let mut simulation = Simulation::new(4, 1);
    simulation.run_with(&mut |from, output| match output {
        Output::Shares { to, mut shares } if liars.contains(&from) => {
            shares[0].secret[30] ^= 1 + from.0;
            vec![Output::Shares { to, shares }]
        }
        other => vec![other],
    });
    for node in [0, 2] {
        let failure = Failure { culprits: liars.to_vec(), cause: Cause::Share(0) };
        assert_eq!(simulation.nodes[node].failure, Some(failure));
    }
}

/// Otherwise a peer could replace them after they were checked.
#[test]
fn the_first_shares_and_signatures_of_a_peer_count() {
    let mut simulation = Simulation::new(4, 1);
    simulation.run_with(&mut |from, output| {
        let other = match &output {
            Output::Shares { to, shares } if from == LIAR => {
                let mut shares = shares.clone();
                shares[0].secret[31] ^= 1;
                Output::Shares { to: *to, shares }
            }
            Output::Signatures { to, set } if from == LIAR => {
                let mut set = (**set).clone();
                set.signatures[0].1[95] ^= 1;
                Output::Signatures { to: *to, set: set.into() }
            }
            _ => return vec![output],
        };
        vec![output, other]
    });
    simulation.agreed();
}

#[test]
fn shares_and_keys_are_needed_for_each_validator_and_no_other() {
    for repeated in [true, false] {
        let failures = cheat(|output| match output {
            Output::Shares { to, mut shares } => {
                if repeated {
                    shares[1].validator = 0
                } else {
                    shares.truncate(1)
                }
                Output::Shares { to, shares }
            }
            other => other,
        });
        all_name_the_liar(&failures, |cause| matches!(cause, Cause::Validators(_)));
        let failures = announce(|content| {
            let Announcement::FrostKeys(keys) = content else { return };
            if repeated { keys[1] = keys[0] } else { keys.truncate(1) }
        });
        all_name_the_liar(&failures, |cause| matches!(cause, Cause::Validators(_)));
    }
}

/// The caller may not have checked the definition. Without this check, the nodes would write a lock that does not verify.
#[test]
fn a_definition_with_a_wrong_hash_gives_no_lock() {
    let mut simulation = Simulation::new(4, 1);
    for node in &mut simulation.nodes {
        node.plan.definition.name.push('!');
        node.ceremony = Ceremony::new(node.plan.clone(), node.seed.clone());
    }
    simulation.run();
    for node in &simulation.nodes {
        let failure = node.failure.as_ref().expect("the lock is wrong");
        assert!(failure.culprits.is_empty() && matches!(failure.cause, Cause::Result(_)), "{failure:?}");
    }
}

#[test]
fn what_is_no_number_of_the_group_is_no_share() {
    for secret in [[0; 32], [0xff; 32]] {
        let failures = cheat(|output| match output {
            Output::Shares { to, mut shares } => {
                *shares[1].secret = secret;
                Output::Shares { to, shares }
            }
            other => other,
        });
        all_name_the_liar(&failures, |cause| *cause == Cause::Share(1));
    }
}

/// An operator that leaves sends this instead of its signature; one that gets shares may not.
#[test]
fn only_an_operator_that_leaves_need_not_sign_the_lock() {
    let failures = announce(|content| {
        let Announcement::NodeSignature(signature) = content else { return };
        *signature = LEAVING.to_vec();
    });
    all_name_the_liar(&failures, |cause| *cause == Cause::NodeSignature);
    let leaving = vec![LIAR];
    let remove = Change::RemoveOperators { leaving: leaving.clone(), helping: leaving, threshold: None };
    let mut simulation = Simulation::change(&cluster(4, 1), &[], &remove, Compatibility::PhalanxOnly);
    simulation.run_with(&mut |from, output| match output {
        Output::Encode(Announcement::NodeSignature(_)) if from == LIAR => {
            vec![Output::Encode(Announcement::NodeSignature(vec![1; 65]))]
        }
        other => vec![other],
    });
    for node in simulation.nodes.iter().filter(|node| node.plan.me() != LIAR) {
        assert_eq!(node.failure, Some(Failure { culprits: vec![LIAR], cause: Cause::NodeSignature }));
    }
}

#[test]
fn signatures_are_needed_for_each_validator_and_no_other() {
    for object in [SignedObject::Registrations, SignedObject::LockHash] {
        for change in [0, 1, 2] {
            let failures = cheat(|output| match output {
                Output::Signatures { to, set } if set.object == object => {
                    let mut set = (*set).clone();
                    match change {
                        0 => set.signatures.truncate(1),
                        1 => set.signatures.push(set.signatures[1]),
                        _ => set.signatures[1] = set.signatures[0],
                    }
                    Output::Signatures { to, set: set.into() }
                }
                other => other,
            });
            all_name_the_liar(&failures, |cause| *cause == Cause::Signatures(object));
        }
    }
}
