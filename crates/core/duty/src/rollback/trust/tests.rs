//! Whether the own ledger may be trusted, and what may be signed until then: the rules, one by one.

use eth::{Fork, Genesis, Preset, PublicKeyBytes, Root, Spec, Version};
use slashing::{AttestationEpochs, Signable};

use super::*;

const KEY: GroupKey = GroupKey(PublicKeyBytes([1; 48]));
const SLOT_NS: i64 = 12_000_000_000;
const EPOCH_NS: i64 = 8 * SLOT_NS;

/// A moment in the middle of epoch 10, when the node starts.
const START: Time = Time(83 * SLOT_NS);
/// The grace period, after which the node stops waiting for the remaining peers' responses.
const GRACE: i64 = SLOT_NS / 12;
/// When peers began that have been there for long.
const LONG_AGO: Time = Time(0);

fn window() -> Window {
    let genesis = Genesis {
        genesis_time: 0,
        genesis_validators_root: Root::ZERO,
        genesis_fork_version: Version([0; 4]),
    };
    Window::new(Spec::local(Preset::Minimal, genesis, 12_000, Fork::Fulu))
}

struct Starting {
    trust: Trust,
    time: Clocks,
}

impl Starting {
    /// Among so many others, of whom so many may lie.
    fn among(others: usize, faults: usize) -> Starting {
        Starting { trust: Trust::new(ClusterSize { others, faults }, START, None), time: Clocks::default() }
    }

    /// The same, when all peers' clocks and the chain agree with the own clock.
    fn in_time(others: usize, faults: usize) -> Starting {
        let mut node = Starting::among(others, faults);
        (1..=others).for_each(|peer| node.time.set_clock(PeerIndex(peer as u8), 0));
        node.time.set_head(Slot(82));
        node
    }

    fn receive(&mut self, peer: u8, since: Time, highest: Option<Watermark>) {
        self.trust.set_recording_since(PeerIndex(peer), Some(since));
        self.trust.set_linked_since(PeerIndex(peer), Some(since));
        let seen = highest.map(|highest| (KEY, highest)).into_iter().collect();
        let is_false = self.trust.take_claims(PeerIndex(peer), seen, &Watermarks::new(), present(), START);
        assert!(!is_false, "an honest claim");
    }

    fn settle(&mut self, after_ns: i64) -> Option<TrustReason> {
        self.trust.settle(&mut self.time, Time(START.0 + after_ns), &window())
    }

    /// The ledger takes the floors that are due, and was not behind.
    fn store(&mut self, after_ns: i64) -> Option<Watermark> {
        let floor = floor(&mut self.trust, after_ns);
        self.trust.finish_raising(Some(vec![]), Time(START.0 + after_ns), &window());
        floor
    }

    /// Whether it may sign a block of that slot, and that vote.
    fn allows(&self, slot: u64, (source, target): (u64, u64)) -> (bool, bool) {
        let clearance = self.trust.clearance();
        let vote = Signable::Attestation { source: Epoch(source), target: Epoch(target) };
        (clearance.allows(Signable::Block { slot: Slot(slot) }), clearance.allows(vote))
    }
}

fn up_to(source: u64, target: u64, slot: u64) -> Watermark {
    let vote = AttestationEpochs { source: Epoch(source), target: Epoch(target) };
    Watermark { vote: Some(vote), block: Some(Slot(slot)) }
}

fn present() -> ChainTime {
    ChainTime { epoch: Epoch(10), slot: Slot(85) }
}

/// The floors that the ledger is given.
fn floor(trust: &mut Trust, after_ns: i64) -> Option<Watermark> {
    let floors = trust.take_floors([KEY].into_iter(), Time(START.0 + after_ns), &window())?;
    floors.first().map(|(_, floor)| *floor)
}

#[test]
fn all_peers_are_waited_for_a_moment_and_no_longer() {
    let mut node = Starting::among(6, 2);
    (1..=5).for_each(|peer| node.receive(peer, LONG_AGO, None));
    assert_eq!(node.settle(1), None);
    assert_eq!(node.trust.deadline(START, &window()), Some(Time(START.0 + GRACE)));
    let by = (1..=5).map(PeerIndex).collect();
    assert_eq!(node.settle(GRACE), Some(TrustReason::Peers(by)));
    assert_eq!(node.trust.clearance(), Clearance::Everything);
    assert_eq!(node.trust.deadline(Time(START.0 + GRACE), &window()), None);
    assert_eq!(node.settle(GRACE), None, "it is said once");

    let mut node = Starting::among(6, 2);
    (1..=6).for_each(|peer| node.receive(peer, LONG_AGO, None));
    assert!(node.settle(1).is_some(), "nobody else is to be waited for");

    let mut node = Starting::among(6, 2);
    (1..=5).for_each(|peer| node.receive(peer, LONG_AGO, None));
    node.trust.mark_unsupported(PeerIndex(6));
    assert!(node.settle(1).is_some(), "nor who cannot answer");
}

#[test]
fn who_has_listened_since_before_genesis_has_missed_nothing() {
    for (since, is_trusted) in [(-1, true), (0, false)] {
        let start = Time(5 * SLOT_NS);
        let mut node = Starting::among(3, 1);
        node.trust = Trust::new(ClusterSize { others: 3, faults: 1 }, start, None);
        (1..=3).for_each(|peer| node.receive(peer, Time(since), None));
        assert_eq!(node.trust.settle(&mut node.time, start, &window()).is_some(), is_trusted);
    }
}

#[test]
fn clocks_that_agree_may_still_differ_by_a_third_of_a_slot() {
    let last = |after_ns| highest_signable_by(Time(START.0 + after_ns), &window()).last_slot();
    assert_eq!((last(2 * SLOT_NS / 3 - 1), last(2 * SLOT_NS / 3)), (Slot(84), Slot(85)));
}

#[test]
fn the_word_of_those_who_may_all_lie_is_not_enough() {
    for (response, cannot, is_enough) in
        [(2, 0, false), (3, 0, true), (2, 4, false), (3, 3, true), (0, 6, false)]
    {
        let mut node = Starting::among(6, 2);
        (1..=response).for_each(|peer| node.receive(peer, LONG_AGO, None));
        (response + 1..=response + cannot).for_each(|peer| node.trust.mark_unsupported(PeerIndex(peer)));
        assert_eq!(node.settle(GRACE).is_some(), is_enough, "{response} answer, {cannot} cannot");
    }
}

#[test]
fn a_peer_that_was_restored_or_whose_clock_is_wrong_confirms_nothing() {
    let mut node = Starting::among(3, 1);
    node.receive(1, LONG_AGO, None);
    node.receive(2, Time(START.0 - SLOT_NS), None);
    node.receive(3, LONG_AGO, None);
    node.trust.set_recording_since(PeerIndex(3), None);
    assert_eq!(node.settle(GRACE), None);
    assert_eq!(node.trust.clearance(), Clearance::Nothing, "nor is the time known");
    node.trust.set_recording_since(PeerIndex(3), Some(LONG_AGO));
    assert!(node.settle(GRACE).is_some());
}

#[test]
fn peers_that_have_just_started_themselves_vouch_for_what_came_later() {
    let mut node = Starting::in_time(3, 1);
    let since = Time(START.0 - EPOCH_NS);
    (1..=3).for_each(|peer| node.receive(peer, since, None));
    assert_eq!(node.settle(1), None);
    assert_eq!(node.store(1), Some(up_to(0, 9, 76)), "what they may have missed is over");
    assert_eq!(node.allows(84, (8, 10)), (true, true), "nothing of this epoch is missing");
    assert_eq!(node.allows(76, (7, 10)), (false, false));
    assert!(node.settle(EPOCH_NS).is_some());
}

#[test]
fn who_can_query_nobody_signs_above_all_that_can_have_been_signed() {
    let mut node = Starting::in_time(3, 1);
    (1..=3).for_each(|peer| node.trust.mark_unsupported(PeerIndex(peer)));
    assert_eq!(node.settle(0), None);
    assert_eq!(node.store(0), None, "the running slot and epoch are not over");
    assert_eq!(node.allows(85, (9, 11)), (false, false), "no floor is stored yet");
    assert_eq!(node.settle(2 * SLOT_NS), None);
    assert_eq!(node.store(2 * SLOT_NS), Some(Watermark { vote: None, block: Some(Slot(84)) }));
    assert_eq!((node.allows(85, (9, 10)), node.allows(84, (9, 11))), ((true, false), (false, false)));
    assert_eq!(node.settle(5 * SLOT_NS), None);
    assert_eq!(node.store(5 * SLOT_NS), Some(up_to(0, 10, 84)));
    assert_eq!(node.allows(88, (9, 11)), (true, true));
    let lagging = Signable::Attestation { source: Epoch(8), target: Epoch(11) };
    assert!(!node.trust.clearance().allows(lagging) && node.trust.clearance().awaits_later_source(lagging));
    assert_eq!(node.settle(2 * EPOCH_NS - 1), None);
    assert_eq!(node.settle(2 * EPOCH_NS), Some(TrustReason::Waited));
    assert!(node.trust.clearance().allows(lagging), "after two epochs votes follow the chain");
}

#[test]
fn nothing_is_signed_nor_stored_before_the_time_is_confirmed() {
    let mut node = Starting::among(3, 1);
    (1..=3).for_each(|peer| node.trust.mark_unsupported(PeerIndex(peer)));
    assert_eq!(node.settle(3 * EPOCH_NS), None);
    assert_eq!((node.trust.clearance(), node.store(3 * EPOCH_NS)), (Clearance::Nothing, None));
    (1..=2).for_each(|peer| node.time.set_clock(PeerIndex(peer), 0));
    node.time.set_head(Slot(83 + 24));
    assert_eq!(node.settle(3 * EPOCH_NS), Some(TrustReason::Waited), "it was there all the time");

    for (slots, stored) in [(4, up_to(0, 10, 87)), (12, up_to(0, 11, 95))] {
        let (then, next) = (slots * SLOT_NS, (slots + 1) * SLOT_NS);
        let mut late = Starting::among(3, 1);
        (1..=2).for_each(|peer| late.time.set_clock(PeerIndex(peer), 0));
        late.time.set_head(window().slot_at(Time(START.0 + then)));
        assert_eq!((late.settle(then), late.store(then)), (None, None));
        late.settle(next);
        assert_eq!(late.store(next), Some(stored), "a clock may have been set until then");
    }
}

/// A previous process that ended in the last slot of epoch 10 may have attested in epoch 11.
#[test]
fn what_the_chain_may_still_take_is_ruled_out_before_the_ledger_is_trusted() {
    let started = 4 * SLOT_NS;
    let mut node = Starting::in_time(3, 1);
    node.trust = Trust::new(ClusterSize { others: 3, faults: 1 }, Time(START.0 + started), None);
    (1..=3).for_each(|peer| node.trust.mark_unsupported(PeerIndex(peer)));
    assert_eq!((node.settle(started), node.store(started)), (None, None));
    let later = started + 2 * EPOCH_NS;
    assert_eq!(node.settle(later), Some(TrustReason::Waited));
    assert_eq!(node.store(later), Some(up_to(0, 11, 88)));
}

#[test]
fn a_cluster_that_tolerates_no_faulty_node_waits_two_epochs() {
    let mut node = Starting::in_time(2, 0);
    assert_eq!((node.settle(0), node.settle(2 * EPOCH_NS - 1)), (None, None));
    assert_eq!(node.trust.clearance(), Clearance::Nothing);
    assert_eq!(node.settle(2 * EPOCH_NS), None);
    assert!(node.store(2 * EPOCH_NS).is_some());
    assert_eq!(node.allows(99, (11, 12)), (true, true));
    assert_eq!(node.settle(3 * EPOCH_NS), Some(TrustReason::Waited));
    let mut node = Starting::among(2, 0);
    node.receive(1, LONG_AGO, None);
    assert!(node.settle(GRACE).is_some(), "no peer lies there");
}

#[test]
fn a_mute_peer_that_comes_again_is_queried_again() {
    let mut trust = Starting::among(6, 2).trust;
    trust.mark_unsupported(PeerIndex(2));
    trust.note_disconnect(PeerIndex(2));
    assert!(trust.awaits_claim_of(PeerIndex(2)) && !trust.lacks_support(PeerIndex(2)));
}

#[test]
fn one_honest_peer_catches_a_rollback() {
    let mut node = Starting::in_time(6, 2);
    node.receive(1, LONG_AGO, Some(up_to(8, 9, 70)));
    node.receive(2, LONG_AGO, None);
    node.receive(3, LONG_AGO, Some(up_to(1, 2, 3)));
    let deadline = |node: &Starting, after_ns| node.trust.deadline(Time(START.0 + after_ns), &window());
    assert_eq!(deadline(&node, 0), Some(Time(START.0 + GRACE)), "what is due already is no deadline");
    assert_eq!(deadline(&node, GRACE), Some(Time(START.0 + SLOT_NS)));
    assert!(node.settle(GRACE).is_some());
    assert_eq!(node.trust.clearance(), Clearance::Nothing, "the ledger does not know yet");
    assert_eq!(floor(&mut node.trust, GRACE), Some(up_to(0, 9, 70)), "of sources three must speak");
    assert_eq!(floor(&mut node.trust, GRACE), None, "it is under way");
    let behind = Behind { key: KEY, ledger: up_to(3, 4, 20), seen: up_to(0, 9, 70) };
    let found = node.trust.finish_raising(Some(vec![behind]), Time(START.0 + GRACE), &window());
    assert_eq!(found, Found { behind: vec![behind], claimants: vec![PeerIndex(1)] });
    // There may be more that nobody has seen.
    assert_eq!(node.settle(5 * SLOT_NS), None);
    node.store(5 * SLOT_NS);
    assert_eq!([(8, 11), (9, 10), (9, 11)].map(|vote| node.allows(88, vote).1), [false, false, true]);
    assert!(matches!(node.settle(2 * EPOCH_NS), Some(TrustReason::Peers(_))));
}

#[test]
fn a_source_is_disputed_also_if_a_liar_has_raised_the_target_before() {
    let mut ledger = slashing::Ledger::open(slashing::MemoryStore::new(Root::ZERO)).expect("it opens");
    ledger.register([KEY]).expect("it is written");
    ledger.fast_forward(&[(KEY, up_to(7, 8, 70))]).expect("it is written");
    let mut ledger = slashing::Ledger::open(ledger.into_store()).expect("it opens");
    let mut node = Starting::in_time(3, 1);
    for (peer, claim) in [(1, Some(up_to(0, 10, 70))), (2, None), (3, Some(up_to(9, 10, 70)))] {
        node.receive(peer, LONG_AGO, claim);
        if let Some(seen) = floor(&mut node.trust, 1) {
            let behind = ledger.reconcile(&[(KEY, seen)]).expect("it is written");
            let found = node.trust.finish_raising(Some(behind), Time(START.0 + 1), &window());
            assert_eq!(found.behind.len(), usize::from(peer == 1), "the ledger is reported once");
        }
    }
    assert_eq!([GRACE, 5 * SLOT_NS].map(|after_ns| node.settle(after_ns)), [None, None]);
    node.store(5 * SLOT_NS);
    assert_eq!([(8, 11), (9, 11)].map(|vote| node.allows(88, vote).1), [false, true]);
}

#[test]
fn an_old_ledger_is_no_matter_two_epochs_after_the_start() {
    let mut node = Starting::among(3, 1);
    (1..=2).for_each(|peer| node.receive(peer, LONG_AGO, None));
    assert!(node.settle(GRACE).is_some());
    // The ledger held the source 3: only a vote from a later one may surround what it permits.
    for (later, source, is_trusted) in
        [(2 * EPOCH_NS, 8, true), (2 * EPOCH_NS - 1, 3, true), (2 * EPOCH_NS - 1, 8, false)]
    {
        node.receive(3, LONG_AGO, Some(up_to(source, 9, 70)));
        assert!(floor(&mut node.trust, later).is_some());
        let behind = Behind { key: KEY, ledger: up_to(3, 4, 20), seen: up_to(0, 9, 70) };
        node.trust.finish_raising(Some(vec![behind]), Time(START.0 + later), &window());
        assert_eq!(node.trust.clearance() == Clearance::Everything, is_trusted);
        node.trust.reset_claims();
    }
}

#[test]
fn a_source_is_raised_to_what_an_honest_peer_must_have_seen() {
    let mut node = Starting::among(6, 2);
    for (peer, source) in [(1, 9), (2, 9), (3, 7), (4, 7), (5, 6)] {
        node.receive(peer, LONG_AGO, Some(up_to(source, 9, 70)));
    }
    assert_eq!(floor(&mut node.trust, 1), Some(up_to(7, 9, 70)));
}

#[test]
fn a_claim_ends_where_a_previous_process_can_have_signed_and_is_taken_once() {
    let mut trust = Starting::among(6, 2).trust;
    let claim = |target| Watermarks::from([(KEY, up_to(target, target, 1 << 40))]);
    assert!(trust.take_claims(PeerIndex(1), claim(1 << 50), &Watermarks::new(), present(), START));
    assert_eq!(floor(&mut trust, 1), Some(up_to(0, 10, 84)));
    assert_eq!(trust.finish_raising(Some(vec![]), START, &window()), Found::default());
    let later = ChainTime { epoch: Epoch(11), slot: Slot(93) };
    assert!(!trust.take_claims(PeerIndex(1), claim(10), &Watermarks::new(), later, START));
    assert_eq!(floor(&mut trust, 1), None);
}

#[test]
fn a_ledger_that_cannot_write_is_retried() {
    let mut node = Starting::among(6, 2);
    (1..=6).for_each(|peer| node.receive(peer, LONG_AGO, Some(up_to(8, 9, 70))));
    assert!(node.settle(1).is_some());
    assert!(floor(&mut node.trust, 1).is_some());
    node.trust.finish_raising(None, START, &window());
    let again = START.plus_ms(RETRY_MS);
    assert_eq!(node.trust.clearance(), Clearance::Nothing);
    assert_eq!(node.trust.deadline(START, &window()), Some(again));
    assert!(floor(&mut node.trust, again.0 - START.0).is_some());
    node.trust.finish_raising(Some(vec![]), again, &window());
    assert_eq!(node.trust.clearance(), Clearance::Everything);
}

#[test]
fn what_is_reported_while_the_ledger_writes_is_not_lost() {
    let mut node = Starting::among(6, 2);
    node.receive(1, LONG_AGO, Some(up_to(8, 9, 70)));
    assert!(floor(&mut node.trust, 1).is_some());
    node.receive(2, LONG_AGO, Some(up_to(8, 9, 80)));
    node.trust.finish_raising(Some(vec![]), START, &window());
    assert_eq!(floor(&mut node.trust, 1), Some(up_to(0, 9, 80)));
}

#[test]
fn doubt_begins_everything_anew() {
    let mut node = Starting::among(6, 2);
    (1..=6).for_each(|peer| node.receive(peer, LONG_AGO, None));
    assert!(node.settle(1).is_some());
    node.trust.doubt(Time(START.0 + 50));
    assert!(node.trust.clearance() == Clearance::Nothing && node.trust.awaits_claim_of(PeerIndex(1)));
    (1..=6).for_each(|peer| node.receive(peer, LONG_AGO, None));
    assert!(node.settle(51).is_some());
}

#[test]
fn the_operator_is_shown_from_when_on_the_node_signs() {
    let reported = |others, faults, slot: i64| {
        let trust = Trust::new(ClusterSize { others, faults }, Time(slot * SLOT_NS), None);
        let check = trust.progress(&Clocks::default(), &window()).expect("it does not trust its ledger");
        assert_eq!((check.response_count, check.is_time_confirmed), (0, false));
        (check.needed, check.blocks_from.0, check.votes_from.0, check.all_from.0)
    };
    assert_eq!(reported(3, 1, 83), (2, 85, 11, 13), "the limits end in the middle of epoch 12");
    assert_eq!(reported(3, 1, 87), (2, 89, 12, 13), "the next slot is of the next epoch");
    // If the cluster tolerates no faulty node, the previous process is given two epochs to end.
    assert_eq!(reported(2, 0, 83), (1, 99, 12, 14));
    assert_eq!(reported(2, 0, 87), (1, 103, 13, 14));

    let mut node = Starting::in_time(3, 1);
    node.receive(1, LONG_AGO, None);
    node.settle(0);
    assert_eq!(node.trust.progress(&node.time, &window()).map(|check| check.response_count), Some(1));
    node.receive(2, Time(START.0 - EPOCH_NS + 1), None);
    let check = node.trust.progress(&node.time, &window()).expect("one may lie");
    assert_eq!(
        (check.response_count, check.is_time_confirmed),
        (1, true),
        "the other has not been there for an epoch"
    );
    node.receive(3, LONG_AGO, None);
    assert!(node.settle(0).is_some());
    assert_eq!(node.trust.progress(&node.time, &window()), None, "it trusts its ledger");
}

#[test]
fn a_vote_waits_for_the_chain_only_if_nothing_but_its_source_is_too_early() {
    let missing = PreviousSignatures::by(Slot(83), 8);
    let vote = |(source, target)| Signable::Attestation { source: Epoch(source), target: Epoch(target) };
    let waits = |stored, votes: [(u64, u64); 4]| {
        votes.map(|one| Clearance::Above(missing, stored).awaits_later_source(vote(one)))
    };
    let votes = [(8, 11), (9, 11), (8, 10), (9, 10)];
    assert_eq!(waits(up_to(0, 10, 84), votes), [true, false, false, false]);
    assert_eq!(waits(up_to(0, 9, 84), votes), [false; 4], "the ledger does not refuse the others yet");
    let block = Signable::Block { slot: Slot(84) };
    assert!(!Clearance::Above(missing, up_to(0, 10, 84)).awaits_later_source(block));
}

#[test]
fn what_lies_after_the_start_is_believed_only_of_more_peers_than_may_lie() {
    let mut node = Starting::among(6, 2);
    assert_eq!(floor(&mut node.trust, 0), None);
    let later = ChainTime { epoch: Epoch(14), slot: Slot(115) };
    for (peer, claim, believed) in [
        (1, up_to(0, 14, 115), up_to(0, 10, 84)),
        (2, up_to(0, 13, 110), up_to(0, 10, 84)),
        (3, up_to(0, 12, 100), up_to(0, 12, 100)),
    ] {
        node.trust.take_claims(PeerIndex(peer), [(KEY, claim)].into(), &Watermarks::new(), later, START);
        assert_eq!(node.store(4 * EPOCH_NS), Some(believed));
    }
}

#[test]
fn a_peer_vouches_only_for_the_time_of_its_link_unless_all_have_responded() {
    let mut node = Starting::in_time(3, 1);
    for (peer, linked) in [(1, LONG_AGO), (2, START)] {
        node.receive(peer, LONG_AGO, None);
        node.trust.set_linked_since(PeerIndex(peer), Some(linked));
    }
    assert_eq!(node.settle(GRACE), None);
    assert_eq!(node.allows(84, (9, 10)), (false, false));
    node.receive(3, START, None);
    assert_eq!(node.settle(GRACE), None, "it may have been restored too");
    node.trust.set_recording_since(PeerIndex(3), Some(LONG_AGO));
    node.trust.set_linked_since(PeerIndex(3), Some(START));
    assert!(node.settle(GRACE).is_some());
}

#[test]
fn a_peer_that_does_not_say_since_when_it_was_linked_vouches_for_nothing() {
    let mut node = Starting::in_time(3, 1);
    [1, 2].into_iter().for_each(|peer| node.receive(peer, LONG_AGO, None));
    node.trust.set_linked_since(PeerIndex(2), None);

    assert_eq!(node.settle(GRACE), None);
    assert_eq!(node.allows(84, (9, 10)), (false, false));
}

#[test]
fn a_peer_that_restarts_does_not_take_back_what_it_has_vouched_for() {
    let mut node = Starting::in_time(3, 1);
    let an_epoch_ago = Time(START.0 - EPOCH_NS);
    [1, 2].into_iter().for_each(|peer| node.receive(peer, an_epoch_ago, None));
    node.settle(GRACE);
    node.store(GRACE);
    assert_eq!(node.allows(84, (9, 10)), (true, true));
    node.trust.set_recording_since(PeerIndex(2), Some(Time(START.0 + GRACE)));
    node.settle(2 * GRACE);
    assert_eq!(node.allows(84, (9, 10)), (true, true));
    node.trust.doubt(Time(START.0 + 2 * GRACE));
    node.settle(4 * GRACE);
    assert_eq!(node.allows(84, (9, 10)), (false, false), "after a doubt peers have to vouch anew");
}
