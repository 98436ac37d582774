//! Messages of an earlier attempt, and messages after the lock is complete: neither changes the result.

use std::sync::Arc;

use cluster::Enr;
use dkg::{
    Announcement, Cause, Ceremony, Change, Compatibility, EndorsedAnnouncement, Input, Output, Seed,
    SignedObject, Stage, Topic,
};
use eth::Epoch;
use qbft::PeerIndex;

use crate::lying::falsified;
use sim::ceremony::{Simulation, cluster, new_operator};

const LIAR: PeerIndex = PeerIndex(2);
const VICTIM: PeerIndex = PeerIndex(1);

/// A change of operators, with a handover from old to new shares.
fn replace() -> Simulation {
    let new = new_operator(1);
    let change = Change::ReplaceOperator { leaving: PeerIndex(0), joining: Enr::new(&new, None, None) };
    Simulation::change(&cluster(4, 1), &[new], &change, Compatibility::PhalanxOnly)
}

/// The same operators start over with new seeds.
fn restarted(mut simulation: Simulation) -> Simulation {
    for node in &mut simulation.nodes {
        node.seed = Seed::new([100 + node.plan.me().0; 32]);
        node.ceremony = Ceremony::new(node.plan.clone(), node.seed.clone());
    }
    simulation
}

fn announced(mut simulation: Simulation, topic: Topic) -> Arc<EndorsedAnnouncement> {
    let mut kept = None;
    simulation.run_with(&mut |from, output| {
        if let Output::Announce { announcement, .. } = &output
            && from == LIAR
            && announcement.announcement.content.topic() == topic
        {
            kept = Some(Arc::clone(announcement));
        }
        vec![output]
    });
    kept.expect("it announced that")
}

#[test]
fn what_was_endorsed_in_an_earlier_attempt_is_not_believed_in_this_one() {
    let earlier = announced(Simulation::new(4, 1), Topic::FrostCommitments);
    let mut simulation = restarted(Simulation::new(4, 1));
    simulation.run_with(&mut |from, output| match output {
        Output::Announce { to, announcement }
            if (from, to) == (LIAR, VICTIM)
                && announcement.announcement.content.topic() == Topic::FrostCommitments =>
        {
            vec![Output::Announce { to, announcement: Arc::clone(&earlier) }]
        }
        other => vec![other],
    });
    let failure = simulation.node(VICTIM).failure.clone().expect("it noticed");
    assert_eq!(
        (&failure.culprits[..], failure.cause),
        (&[LIAR][..], Cause::EarlierAttempt(Topic::FrostCommitments))
    );
    assert!(simulation.nodes.iter().all(|node| node.made.is_none()));
}

/// The victim even endorses the old announcement again. If it were accepted, old and new shares would sign in the same epochs.
#[test]
fn the_last_epoch_of_old_shares_is_that_of_this_attempt() {
    let earlier = announced(replace(), Topic::SignedUpTo);
    let mut simulation = restarted(replace());
    simulation.run_with(&mut |from, output| match output {
        Output::RequestEndorsement { of, announcement }
            if (from, of) == (LIAR, VICTIM) && announcement.content.topic() == Topic::SignedUpTo =>
        {
            // The liar needs the victim's endorsement of the new announcement, too, to continue among the others.
            let old = Output::RequestEndorsement { of, announcement: earlier.announcement.clone() };
            vec![old, Output::Announce { to: of, announcement: Arc::clone(&earlier) }]
        }
        other => vec![other],
    });
    let failure = simulation.node(VICTIM).failure.clone().expect("it noticed");
    assert_eq!((&failure.culprits[..], failure.cause), (&[LIAR][..], Cause::Session));
    assert!(simulation.nodes.iter().all(|node| node.made.is_none() && node.old.promised().is_none()));
}

/// A liar that repeats one operator's report to some peers and another one's to others would make old and new shares sign in
/// the same epochs.
#[test]
fn nobody_can_say_another_ones_last_epoch_as_its_own() {
    let begin = || {
        let mut simulation = replace();
        simulation.node(VICTIM).old.sign(Epoch(1002), Epoch(1003));
        simulation
    };
    // The same ceremony runs once before, so that the liar knows the victim's report.
    let mut overheard = None;
    begin().run_with(&mut |from, output| {
        if let Output::Encode(said @ Announcement::SignedUpTo { .. }) = &output
            && from == VICTIM
        {
            overheard = Some(said.clone());
        }
        vec![output]
    });
    let overheard = overheard.expect("it said so");
    let mut simulation = begin();
    simulation.run_with(&mut |from, output| match output {
        Output::Encode(Announcement::SignedUpTo { .. }) if from == LIAR => {
            vec![Output::Encode(overheard.clone())]
        }
        other => vec![other],
    });
    for node in simulation.nodes.iter().filter(|node| node.plan.me() != LIAR) {
        let failure = node.failure.clone().expect("it noticed");
        assert_eq!((&failure.culprits[..], failure.cause), (&[LIAR][..], Cause::Session));
    }
}

/// One operator receives a wrong signature and fails before it signs the lock. The others are further, but have not signed
/// either, so there will be no lock.
#[test]
fn who_has_not_signed_the_lock_gives_up_with_the_others() {
    let mut simulation = replace();
    simulation.run_with(&mut |from, output| match output {
        Output::Signatures { to, set }
            if (from, to) == (LIAR, VICTIM) && set.object == SignedObject::LockHash =>
        {
            vec![Output::Signatures { to, set: falsified(&set) }]
        }
        other => vec![other],
    });
    assert!(simulation.node(VICTIM).failure.is_some());
    let waits = PeerIndex(3);
    assert_eq!(simulation.node(waits).ceremony.waiting().stage, Stage::NodeSignatures);
    assert!(simulation.node(waits).old.promised().is_some());
    let gave_up = Input::GaveUp { peer: VICTIM, why: "a wrong signature".to_owned() };
    simulation.deliver(waits, gave_up, &mut |_, output| vec![output]);
    assert!(simulation.node(waits).failure.is_some());
    assert_eq!(simulation.node(waits).old.promised(), None, "the old shares go on");
}

/// The lock needs no signature of an operator that leaves, so when it has reached that stage, the others may have signed.
#[test]
fn who_leaves_keeps_its_promise_as_soon_as_the_others_may_have_a_lock() {
    let [leaves, absent] = [LIAR, PeerIndex(0)];
    let change =
        Change::RemoveOperators { leaving: vec![absent, leaves], helping: vec![leaves], threshold: None };
    let mut simulation = Simulation::change(&cluster(7, 1), &[], &change, Compatibility::PhalanxOnly);
    while simulation.node(leaves).ceremony.waiting().stage < Stage::NodeSignatures {
        let (to, input) = simulation.in_flight.pop_front().expect("it comes to that");
        simulation.deliver(to, input, &mut |_, output| vec![output]);
    }
    assert!(
        !simulation.node(leaves).ceremony.waiting().peers.is_empty(),
        "others are late, as far as it knows"
    );
    let promised = simulation.node(leaves).old.promised();
    assert!(promised.is_some());
    let nonsense = Input::Unreadable { from: VICTIM, why: "nonsense".to_owned() };
    simulation.deliver(leaves, nonsense, &mut |_, output| vec![output]);
    assert!(simulation.node(leaves).failure.is_some());
    assert_eq!(simulation.node(leaves).old.promised(), promised);
}

#[test]
fn nothing_a_peer_says_takes_away_a_complete_lock() {
    let mut simulation = Simulation::new(4, 1);
    let mut reported = Vec::new();
    while let Some((to, input)) = simulation.in_flight.pop_front() {
        simulation.deliver(to, input, &mut |_, output| vec![output]);
        let has_it = |peer: &PeerIndex| !reported.contains(peer);
        let complete = simulation.nodes.iter().filter(|node| node.made.is_some()).map(|node| node.plan.me());
        for peer in complete.filter(has_it).collect::<Vec<_>>() {
            reported.push(peer);
            let nonsense = Input::Unreadable { from: LIAR, why: "nonsense".to_owned() };
            simulation.deliver(peer, nonsense, &mut |_, output| vec![output]);
        }
    }
    assert_eq!(reported.len(), 4);
    simulation.agreed();
}
