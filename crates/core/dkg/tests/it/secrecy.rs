//! Nothing that can be derived from what a ceremony says to all equals a secret or opens an envelope.
//!
//! ```text
//!  a ceremony ─┬─ transcript.rs  all that is said in the clear or to everybody ──► listener.rs  what follows from it
//!              └─ secrets.rs     all that is to stay secret, and whose it is ────────────► is anything of it there?
//! ```

mod listener;
mod number;
mod secrets;
mod transcript;

use std::fmt::Write;

use bls::SecretKey;
use cluster::{Enr, NewCluster};
use dkg::{Change, Compatibility, Output, PedersenMessage};
use qbft::PeerIndex;
use sha2::{Digest as _, Sha256};

use listener::Listener;
use number::Number;
use secrets::Secrets;
use sim::ceremony::{Simulation, ceremony_key, cluster, new_operator, sign};
use transcript::Transcript;

/// What a listener finds with the help of these operators.
fn found(transcript: &Transcript, secrets: &Secrets, friends: &[PeerIndex]) -> Vec<String> {
    let mut listener = Listener::new(transcript, secrets, friends);
    listener.compute();
    if friends.is_empty() {
        listener.read_plain(secrets);
        listener.try_keys(secrets);
    }
    listener.found.into_iter().collect()
}

fn replace(running: &NewCluster) -> Simulation {
    let new = new_operator(1);
    let change = Change::ReplaceOperator { leaving: PeerIndex(1), joining: Enr::new(&new, None, None) };
    Simulation::change(running, &[new], &change, Compatibility::PhalanxOnly)
}

fn remove(running: &NewCluster) -> Simulation {
    let leaving = vec![PeerIndex(1)];
    let change = Change::RemoveOperators { leaving: leaving.clone(), helping: leaving, threshold: None };
    Simulation::change(running, &[], &change, Compatibility::PhalanxOnly)
}

/// Ceremonies of each kind, with the cluster that ran before.
fn ceremonies(validators: usize) -> Vec<(Simulation, Option<NewCluster>)> {
    let running = || cluster(4, validators);
    vec![
        (Simulation::new(4, validators), None),
        (Simulation::with(4, validators, "pedersen"), None),
        (Simulation::change(&running(), &[], &Change::Reshare, Compatibility::PhalanxOnly), Some(running())),
        (replace(&running()), Some(running())),
        (remove(&running()), Some(running())),
    ]
}

#[test]
#[ignore = "takes over five seconds"]
fn what_everybody_receives_reveals_no_secret() {
    for (mut simulation, running) in ceremonies(2) {
        let transcript = Transcript::of(&mut simulation);
        simulation.agreed();
        let secrets = Secrets::of(&simulation, &transcript, running.as_ref());
        assert_eq!(found(&transcript, &secrets, &[]), Vec::<String>::new());
    }
}

/// Two of four are one too few for a signature, before and after the change, and so is one of three.
#[test]
#[ignore = "takes over five seconds"]
fn fewer_than_a_threshold_learn_nothing_of_the_others() {
    for (mut simulation, running) in ceremonies(1) {
        let transcript = Transcript::of(&mut simulation);
        let threshold = simulation.agreed()[0].lock.definition.threshold;
        let secrets = Secrets::of(&simulation, &transcript, running.as_ref());
        let groups = groups(&simulation.peers(), threshold as usize - 1);
        // Computing with points is slow, so two disjoint groups stand for all there.
        let step = if transcript.deals.is_empty() { 1 } else { groups.len() - 1 };
        for friends in groups.iter().step_by(step) {
            assert_eq!(found(&transcript, &secrets, friends), Vec::<String>::new(), "{friends:?}");
        }
        // With one more operator the listener finds the key, which shows that it searches properly.
        let members = simulation.nodes.iter().filter(|node| node.made.is_some()).map(|node| node.plan.me());
        let enough: Vec<PeerIndex> = members.take(threshold as usize).collect();
        let found = found(&transcript, &secrets, &enough);
        assert!(found.iter().any(|found| found.starts_with("the key of validator 0 = ")), "{found:?}");
    }
}

/// An operator complains without reason and gets a share that it knows already. The others learn nothing else.
#[test]
fn a_complaint_reveals_one_share_and_no_more() {
    let liar = PeerIndex(2);
    let running = cluster(4, 1);
    let mut simulation = Simulation::change(&running, &[], &Change::Reshare, Compatibility::PhalanxOnly);
    let key: SecretKey = ceremony_key(&simulation.node(liar).seed);
    let mut transcript = Transcript::default();
    simulation.run_with(&mut |from, output| {
        let output = match output {
            Output::Pedersen { to, message } if from == liar => {
                let mut message = (*message).clone();
                if let PedersenMessage::Responses(responses) = &mut message {
                    responses.responses[0].is_right = false;
                }
                Output::Pedersen { to, message: sign(message, &key).into() }
            }
            other => other,
        };
        transcript.receive(from, &output);
        vec![output]
    });
    simulation.agreed();
    assert_eq!(transcript.shown.len(), 1);
    let secrets = Secrets::of(&simulation, &transcript, Some(&running));
    for friends in [vec![], vec![liar], vec![liar, PeerIndex(1)]] {
        assert_eq!(found(&transcript, &secrets, &friends), Vec::<String>::new(), "{friends:?}");
    }
}

/// Transcripts are changed so that they reveal a secret, and the listener finds it.
#[test]
fn a_listener_detects_what_reveals_a_secret() {
    let mut simulation = Simulation::new(4, 1);
    let received = Transcript::of(&mut simulation);
    let secrets = Secrets::of(&simulation, &received, None);
    let secret = |name: &str| {
        let secret = secrets.numbers.iter().find(|secret| secret.what == name);
        secret.unwrap_or_else(|| panic!("there is {name}")).value
    };
    let (key, nonce) = (secret("what 0 deals of validator 0"), secret("the nonce of 0 for validator 0"));
    let dealer = PeerIndex(0);
    let finds = |change: &dyn Fn(&mut Transcript), name: &str| {
        let mut transcript = Transcript::of(&mut Simulation::new(4, 1));
        change(&mut transcript);
        let found = found(&transcript, &secrets, &[]);
        assert!(found.iter().any(|found| found.starts_with(name)), "{name}: {found:?}");
    };
    let coefficient = secret("coefficient 1 of 0's polynomial 0").to_bytes();
    finds(
        &|transcript| _ = transcript.fields.insert([&[1, 2, 3][..], &coefficient].concat()),
        "coefficient 1 of 0's polynomial 0, said as it is",
    );
    let respond = |challenge: Number, nonce: Number| nonce.add(challenge.multiply(key)).to_bytes();
    finds(
        &|transcript| {
            let proof = &mut transcript.openings.get_mut(&(dealer, 0)).expect("it deals").proof;
            proof.response = respond(Number::from_bytes(&proof.challenge), Number::ZERO);
        },
        "what 0 deals of validator 0 = ",
    );
    finds(
        &|transcript| {
            let mut again = transcript.openings[&(dealer, 0)].clone();
            again.proof.challenge = [9; 32];
            again.proof.response = respond(Number::from_bytes(&[9; 32]), nonce);
            transcript.openings.insert((dealer, 1), again);
        },
        "what 0 deals of validator 0 = the difference of two proofs",
    );
}

fn groups(peers: &[PeerIndex], size: usize) -> Vec<Vec<PeerIndex>> {
    let all = (0..1u32 << peers.len()).filter(|group| group.count_ones() as usize == size);
    let members =
        |group: u32| peers.iter().enumerate().filter(move |(position, _)| group >> position & 1 == 1);
    all.map(|group| members(group).map(|(_, peer)| *peer).collect()).collect()
}

/// Reusing a nonce, an ephemeral key or a coefficient would leak a secret. [`Secrets::of`] computes all of them and rejects duplicates. It
/// also decrypts every share, as the wire format specifies.
#[test]
fn no_secret_is_used_twice() {
    for algorithm in ["default", "pedersen"] {
        let mut simulation = Simulation::with(4, 2, algorithm);
        let transcript = Transcript::of(&mut simulation);
        let secrets = Secrets::of(&simulation, &transcript, None);
        assert!(secrets.numbers.len() > 50, "it finds them");
    }
}

/// Logs have what nodes do and keep, as `Debug` writes it.
#[test]
fn no_secret_is_in_the_debug_text() {
    for mut simulation in [Simulation::new(4, 1), Simulation::with(4, 1, "pedersen")] {
        let mut text = String::new();
        let mut shares = Vec::new();
        simulation.run_with(&mut |_, output| {
            write!(text, "{output:?}").expect("memory");
            if let Output::Shares { shares: dealt, .. } = &output {
                shares.extend(dealt.iter().map(|share| share.secret.to_vec()));
            }
            vec![output]
        });
        for node in &simulation.nodes {
            write!(text, "{:?}{:?}", node.ceremony, node.seed).expect("memory");
            shares.extend([node.seed.to_bytes().to_vec(), ceremony_key(&node.seed).to_bytes().to_vec()]);
            let made = node.made.as_ref().expect("a result");
            shares.extend(made.shares.iter().map(|share| share.to_bytes().to_vec()));
        }
        for secret in shares {
            let hexadecimal: String = secret.iter().map(|byte| format!("{byte:02x}")).collect();
            let list = format!("{secret:?}");
            assert!(!text.contains(&hexadecimal) && !text.contains(list.trim_matches(['[', ']'])));
        }
    }
}

/// A node that is updated during a ceremony replays its journal with the new version, and has to send the same as before.
#[test]
fn the_same_seeds_give_the_same_messages_in_later_versions() {
    let mut simulation = Simulation::new(4, 1);
    let mut hash = Sha256::new();
    for commitment in Transcript::of(&mut simulation).openings.values() {
        hash.update(commitment.proof.challenge);
        hash.update(commitment.proof.response);
        commitment.commitment.iter().for_each(|point| hash.update(point));
    }
    let reshare = || Simulation::change(&cluster(4, 1), &[], &Change::Reshare, Compatibility::PhalanxOnly);
    for mut simulation in [Simulation::with(4, 2, "pedersen"), reshare()] {
        for deals in Transcript::of(&mut simulation).deals.values() {
            deals.deals.iter().for_each(|deal| hash.update(deal.sealed));
            deals.commitment.iter().for_each(|point| hash.update(point));
        }
    }
    let hash: String = hash.finalize().iter().map(|byte| format!("{byte:02x}")).collect();
    assert_eq!(hash, "7365b3ee7000e7cf0ffab2122f440816426bdfbe4ea72b5ed8c0e9fc69af5307");
}
