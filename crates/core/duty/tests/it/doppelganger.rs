//! The doppelganger check: a node whose keys were split signs nothing slashable until no other client attests with them.

use std::collections::BTreeSet;
use std::sync::Arc;

use cluster::GroupKey;
use duty::{
    BrakeRecord, Content, DoppelgangerEnd, Duty, DutyKind, EngineEvent, IncludedAttestation, Input, Liveness,
    Marker, OpenDuty, Output, PartialSet, Reason, SearchResult, StartState,
};
use eth::{Epoch, Root, Slot};
use qbft::PeerIndex;
use sim::world::beacon::{FEE_RECIPIENT, value};
use sim::world::chain::validator_index;
use sim::world::fake::{key, keys};
use sim::world::{Settings, SplitKeys, World, attesting, proposing};

use crate::node::{Node, Outputs, data, settings, vote_of};

/// A node that started in epoch 1 and demands two quiet epochs.
fn checking() -> Node {
    checking_from(StartState::default())
}

fn checking_from(start: StartState) -> Node {
    let start = StartState { trusts_ledger: true, doppelganger_epochs: 2, ..start };
    let mut node = Node::started_from(&start, &settings(), (9, 6_000), |_| {});
    (1..3).for_each(|epoch| _ = node.resolve(epoch));
    node
}

/// The codes with which the node refuses to sign the slot's decided attestations. Empty if it requests a permit.
fn rejections(node: &mut Node, slot: u64) -> BTreeSet<&'static str> {
    node.at(slot, 4_000);
    node.resolve(slot / 8);
    let decided = node.decided(attesting(slot), &node.vote(slot, 0));
    let code = |event: &EngineEvent| match event {
        EngineEvent::SigningRefused { rejection, .. } => Some(rejection.code()),
        _ => None,
    };
    let codes: BTreeSet<_> = decided.events().into_iter().filter_map(code).collect();
    assert_eq!(codes.is_empty(), decided.permits().len() == 1, "{decided:?}");
    codes
}

/// Completes the block search once the epoch is over, with an attestation from each of `on_chain`.
fn search(node: &mut Node, epoch: u64, on_chain: &[u8]) -> Outputs {
    let head_slot = Slot(8 * epoch + 8);
    node.at(head_slot.0, 6_000);
    node.resolve(epoch + 1);

    let data = node.chain.attestation_data(Slot(8 * epoch), &Default::default());
    let validators = on_chain.iter().copied().map(validator_index).collect();
    let attestations = vec![IncludedAttestation { included_in: head_slot, data, validators }];
    node.step(Input::BlocksSearched(Some(SearchResult {
        first_duty: None,
        since: data.slot,
        head: Root::ZERO,
        head_slot,
        attestations,
    })))
}

fn assess(node: &mut Node, epoch: u64, liveness: Option<Liveness>) -> Outputs {
    let is_request = |output: &Output| matches!(output, Output::CheckLiveness(of) if *of == Epoch(epoch));
    node.wake_until(node.time(100, 0), is_request).expect("the liveness is requested");
    node.step(Input::Liveness { epoch: Epoch(epoch), liveness })
}

/// Finds nothing in the epoch's blocks, and reports that all validators were live, or that none was.
fn report(node: &mut Node, epoch: u64, have_attested: Option<bool>) -> Outputs {
    search(node, epoch, &[]);
    let live = keys(settings().validators).filter(|_| have_attested == Some(true)).collect();
    let outputs = assess(node, epoch, have_attested.map(|_| Liveness { live, ..Liveness::default() }));
    assert_eq!(node.now, node.time(8 * epoch + 9, 0), "when the first slot of the next epoch is over");
    outputs
}

/// Reports a quiet epoch, in which these validators were not active yet.
fn report_inactive(node: &mut Node, epoch: u64, inactive: &[u8]) -> Outputs {
    search(node, epoch, &[]);
    let inactive = inactive.iter().copied().map(key).collect();
    assess(node, epoch, Some(Liveness { inactive, ..Liveness::default() }))
}

fn stored_unchecked(outputs: &Outputs) -> Option<&BTreeSet<GroupKey>> {
    outputs.0.iter().find_map(|output| match output {
        Output::StoreUnchecked(validators) => Some(validators),
        _ => None,
    })
}

fn deletes_marker(outputs: &Outputs) -> bool {
    outputs.0.iter().any(|output| matches!(output, Output::DeleteMarker(Marker::Doppelganger)))
}

#[test]
fn the_node_signs_when_two_epochs_were_quiet() {
    let mut node = checking();
    assert_eq!(rejections(&mut node, 10), ["keys_watched"].into());
    assert!(!deletes_marker(&report(&mut node, 2, Some(false))));
    assert_eq!(rejections(&mut node, 26), ["keys_watched"].into());
    assert!(node.engine.holds().is_checking_all());
    let ended = report(&mut node, 3, Some(false));
    assert!(
        deletes_marker(&ended) && ended.has(&EngineEvent::DoppelgangerCheckEnded(DoppelgangerEnd::Quiet))
    );
    assert!(!node.engine.holds().is_checking_all());
    assert_eq!(rejections(&mut node, 34), [].into());
}

#[test]
fn the_node_keeps_still_while_another_client_attests() {
    let mut node = checking();
    report(&mut node, 2, Some(false));
    let found = report(&mut node, 3, Some(true));
    let is_named = |event: &EngineEvent| {
        matches!(event, EngineEvent::DoppelgangerFound { epoch: Epoch(3), epochs: 2, .. })
    };
    assert!(found.events().into_iter().any(is_named) && !deletes_marker(&found), "{found:?}");
    assert_eq!(rejections(&mut node, 34), ["signed_elsewhere"].into());
    assert!(!deletes_marker(&report(&mut node, 4, Some(false))), "the quiet epoch before does not count");
    assert!(deletes_marker(&report(&mut node, 5, Some(false))));
    assert_eq!(rejections(&mut node, 50), [].into());
}

#[test]
fn an_epoch_without_a_response_is_not_quiet_and_a_response_without_a_request_does_not_count() {
    let mut node = checking();
    for _ in 0..2 {
        assert!(!deletes_marker(
            &node.step(Input::Liveness { epoch: Epoch(2), liveness: Some(Liveness::default()) })
        ));
    }
    report(&mut node, 2, Some(false));
    for epoch in [2, 3].map(Epoch) {
        assert!(!deletes_marker(&node.step(Input::Liveness { epoch, liveness: Some(Liveness::default()) })));
    }
    report(&mut node, 3, None);
    assert!(!deletes_marker(&report(&mut node, 4, Some(false))));
    assert!(deletes_marker(&report(&mut node, 5, Some(false))));
}

#[test]
fn an_attestation_in_a_block_counts_although_the_liveness_api_shows_nothing() {
    let mut node = checking();
    report(&mut node, 2, Some(false));
    search(&mut node, 3, &[5]);

    let assessed = assess(&mut node, 3, Some(Liveness::default()));
    let found = EngineEvent::DoppelgangerFound { epoch: Epoch(3), validators: [key(5)].into(), epochs: 2 };
    assert!(assessed.has(&found), "{assessed:?}");
    assert_eq!(stored_unchecked(&assessed), Some(&[key(5)].into()));
}

/// Finds attestations of these validators in the epoch, and completes their verification. Returns what that has caused.
fn verify_on_chain(node: &mut Node, epoch: u64, on_chain: &[u8], is_valid: bool) -> Outputs {
    let evidence = search(node, epoch, on_chain).0.into_iter().find_map(|output| match output {
        Output::VerifySighting { evidence, .. } => Some(evidence),
        _ => None,
    });
    let verified = node.step(Input::SightingVerified { evidence: evidence.expect("requested"), is_valid });
    assess(node, epoch, Some(Liveness::default()));
    verified
}

fn connected(peers: u8) -> Node {
    let mut node = checking();
    (1..=peers).for_each(|peer| _ = node.step(Input::Connected(PeerIndex(peer))));
    node
}

fn release_in(node: &mut Node, slot: u64) -> Outputs {
    node.step(Input::Brake(BrakeRecord { bars_released_in: Some(Slot(slot)), ..BrakeRecord::default() }))
}

#[test]
fn a_verified_attestation_bars_its_validators_until_a_release_and_two_quiet_epochs() {
    let mut node = connected(2);
    assert!(stored_unchecked(&verify_on_chain(&mut node, 2, &[6, 7], true)).is_some());
    (3..7).for_each(|epoch| _ = report(&mut node, epoch, Some(false)));
    assert_eq!(*node.engine.holds().unchecked.barred, [key(6), key(7)].into());

    let acknowledged = BrakeRecord { acknowledged_until: Some(Slot(57)), ..BrakeRecord::default() };
    node.step(Input::Brake(acknowledged));
    for slot in [20, 1_000] {
        release_in(&mut node, slot);
        assert_eq!(node.engine.holds().unchecked.barred.len(), 2, "{slot}");
    }

    assert_eq!(stored_unchecked(&release_in(&mut node, 57)), Some(&[key(6), key(7)].into()));
    let ends = [7, 8, 9].map(|epoch| deletes_marker(&report(&mut node, epoch, Some(false))));
    assert_eq!(ends, [false, false, true]);
}

#[test]
fn an_attestation_that_is_false_or_early_or_may_be_the_clusters_own_bars_nothing() {
    let is_verification = |output: &Output| matches!(output, Output::VerifySighting { .. });
    assert!(!search(&mut connected(1), 2, &[6]).0.iter().any(is_verification));

    let mut node = connected(3);
    assert!(!search(&mut node, 1, &[6]).0.iter().any(is_verification));

    verify_on_chain(&mut node, 2, &[6], false);
    report(&mut node, 3, Some(false));
    assert!(deletes_marker(&report(&mut node, 4, Some(false))));
}

#[test]
fn no_epoch_is_quiet_unless_its_blocks_were_searched_up_to_its_end() {
    let stuck = SearchResult {
        first_duty: None,
        since: Slot(8),
        head: Root::ZERO,
        head_slot: Slot(15),
        attestations: Vec::new(),
    };
    for (mut node, result) in [(checking(), None), (restored(), None), (checking(), Some(stuck))] {
        for slot in 10..80 {
            let mut outputs = node.at(slot, 0);
            outputs.0.extend(node.resolve(slot / 8).0);
            outputs.0.extend(node.step(Input::BlocksSearched(result.clone())).0);
            for output in &outputs.0 {
                let &Output::CheckLiveness(epoch) = output else { continue };
                node.step(Input::Liveness { epoch, liveness: Some(Liveness::default()) });
            }
        }
        assert!(node.engine.holds().is_checking_all(), "{result:?}");
    }
}

#[test]
fn an_empty_slot_of_the_cluster_does_not_complete_the_search_of_the_epoch_before() {
    let mut node = checking();
    node.at(25, 0);
    node.resolve(3);
    assert!(node.chain.proposer(Slot(24)).is_some());

    let mut is_assessed_after = |slot, head_slot| {
        let mut outputs = node.at(slot, 0);
        let result = SearchResult {
            first_duty: None,
            since: Slot(8),
            head: Root::ZERO,
            head_slot: Slot(head_slot),
            attestations: Vec::new(),
        };
        outputs.0.extend(node.step(Input::BlocksSearched(Some(result))).0);
        outputs.0.iter().any(|output| matches!(output, Output::CheckLiveness(Epoch(2))))
    };
    assert!(!is_assessed_after(25, 23) && !is_assessed_after(25, 23));
    assert!(is_assessed_after(26, 25));
}

#[test]
fn no_block_is_built_for_a_validator_that_is_still_checked() {
    let split_keys = Some(SplitKeys { quiet_epochs: 2, other_client_until: None });
    let mut world = World::new(Settings { split_keys, propose_every: 1, ..Settings::default() });
    world.run_until_slot(32);

    let is_built = |slot| world.decided_in(0, proposing(slot)).is_some();
    assert!(!(0..24).any(is_built) && (27..32).all(is_built));
    let mut causes = world.nodes[0].events.iter().filter_map(|(_, event)| match event {
        EngineEvent::Over(report) if report.duty == proposing(12) => report.rejection.as_ref(),
        _ => None,
    });
    assert_eq!(causes.next().map(|rejection| rejection.code()), Some("keys_watched"));
}

#[test]
fn a_queued_validator_needs_two_active_epochs_while_the_others_sign() {
    let mut node = checking();
    report_inactive(&mut node, 2, &[6]);
    let passed = report_inactive(&mut node, 3, &[6]);
    assert!(!deletes_marker(&passed) && !node.engine.holds().is_checking_all());
    assert_eq!(stored_unchecked(&passed), Some(&[key(6)].into()));

    // Validators 6 and 14 attest in this slot.
    node.at(34, 4_000);
    let decided = node.decided(attesting(34), &node.vote(34, 0));
    let [request] = &decided.permits()[..] else { panic!("{decided:?}") };
    assert!(request.items.iter().map(|item| item.key).eq([key(14)]));

    assert!(!deletes_marker(&report_inactive(&mut node, 4, &[6])));
    assert!(!deletes_marker(&report_inactive(&mut node, 5, &[])));
    assert!(deletes_marker(&report_inactive(&mut node, 6, &[])));
}

#[test]
fn a_restart_checks_only_the_validators_that_had_not_passed() {
    let mut node = checking_from(StartState { unchecked: Some([key(0)].into()), ..StartState::default() });
    assert!(!node.engine.holds().is_checking_all());
    assert_eq!(rejections(&mut node, 10), [].into());
}

#[test]
fn a_validator_passes_when_more_peers_sign_for_it_than_may_be_byzantine() {
    let mut node = checking();
    node.at(10, 4_000);
    let mut signs = |peer, kind| {
        let duty = node.chain.attesters(Slot(10))[0];
        let key = GroupKey(duty.pubkey);
        let partial = node.partial(1, &key, vote_of(data(&node.vote(10, 0)), &duty));
        let set = PartialSet::single(Duty::new(Slot(10), kind), key, partial);
        stored_unchecked(&node.step(Input::Partials { from: PeerIndex(peer), set })).map(BTreeSet::len)
    };
    assert_eq!([signs(1, DutyKind::Attester), signs(1, DutyKind::Attester)], [None; 2], "one peer");
    assert_eq!(signs(2, DutyKind::Randao), None, "a node signs that during its own check");
    assert_eq!([signs(0, DutyKind::Attester), signs(4, DutyKind::Attester)], [None; 2], "neither is a peer");
    assert_eq!(signs(2, DutyKind::Attester), Some(15));

    // The next validator's duty is not refused, because the peers will probably sign it too.
    node.at(11, 4_000);
    assert!(node.decided(attesting(11), &node.vote(11, 0)).permits().is_empty());
    assert!(attests(&mut node, 1, 11, true).permits().is_empty());
    assert_eq!(attests(&mut node, 2, 11, true).permits().len(), 1);
}

#[test]
fn a_validator_that_was_queued_needs_a_threshold_of_peers_because_joiners_do_not_check_it() {
    let mut node = checking();
    node.at(17, 4_000);
    let mut duties = node.chain.duties(Epoch(3));
    duties.attesters.clear();
    node.step(Input::Resolved(duties));

    let have_passed = [1, 2, 3].map(|peer| stored_unchecked(&attests(&mut node, peer, 17, true)).is_some());
    assert_eq!(have_passed, [false, false, true]);
}

/// The node needs the decision to distinguish the cluster's block from one signed by the other client.
#[test]
fn a_block_that_is_not_signed_stays_open_with_its_decision() {
    let (mut node, duty) = (checking(), proposing(12));
    node.at(12, 0);
    let key = node.chain.proposer(duty.slot).expect("one proposes in every fourth slot").key;
    let open = |node: &Node| node.engine.open_duties().into_iter().find(|open| open.duty == duty);
    assert_eq!(open(&node), Some(OpenDuty { duty, keys: [key].into(), decided_block: None }));
    let proposal = Arc::new(node.chain.block(duty.slot, Default::default(), Root::ZERO, FEE_RECIPIENT));
    let decided_block = Some(proposal.block_root());
    assert!(node.decided(duty, &value(Content::Proposer { key, proposal })).permits().is_empty());
    assert_eq!(open(&node), Some(OpenDuty { duty, keys: [key].into(), decided_block }));
    node.step(Input::Published { duty, assignments: vec![key.into()], accepted: true });
    assert_eq!(open(&node), None);
}

#[test]
fn a_cluster_takes_over_from_the_previous_client_and_checks_only_once() {
    let split_keys = Some(SplitKeys { quiet_epochs: 2, other_client_until: Some(Epoch(1)) });
    let mut world = World::new(Settings { split_keys, ..Settings::default() });
    world.run_until_slot(33);
    assert!((0..4).all(|node| world.checks.releases(node) == 0));
    assert!(world.nodes[0].rejections.iter().any(|(_, _, reason)| *reason == Reason::LedgerRefused));
    world.run_until_slot(34);
    world.crash(0);
    world.start(0);
    assert!(!world.nodes[0].engine.as_ref().expect("it runs").holds().is_checking_all());
    world.run_until_slot(36);
    assert!((33..36).all(|slot| !world.checks.published_assignments(attesting(slot)).is_empty()));
}

/// The world's beacon nodes count all of these as signs of life.
#[test]
fn the_clusters_own_messages_do_not_prolong_the_check_and_no_client_is_blamed_for_them() {
    use DutyKind::{Aggregator, PayloadAttestation, SyncContribution, SyncMessage};
    let split_keys = Some(SplitKeys { quiet_epochs: 2, other_client_until: None });
    let mut world = World::new(Settings { split_keys, ..Settings::default() });
    world.run_until_slot(36);
    let is_published =
        |slot, kind| !world.checks.published_assignments(Duty::new(Slot(slot), kind)).is_empty();
    for kind in [DutyKind::Attester, Aggregator, SyncMessage, SyncContribution, PayloadAttestation] {
        assert!(!(0..24).any(|slot| is_published(slot, kind)), "{kind:?} during the check");
        assert!((25..36).any(|slot| is_published(slot, kind)), "{kind:?} after it");
    }
    let mut watched = BTreeSet::new();
    for (_, event) in &world.nodes[0].events {
        let EngineEvent::Over(report) = event else { continue };
        if matches!(report.duty.kind, Aggregator | SyncMessage | SyncContribution | PayloadAttestation) {
            assert_ne!(report.missed, Some(Reason::ValidatorClientSilent), "{report:?}");
        }
        if report.rejection.as_ref().is_some_and(|rejection| rejection.code() == "keys_watched") {
            watched.insert(report.duty.kind);
        }
    }
    assert!(watched.contains(&SyncMessage) && watched.contains(&PayloadAttestation), "{watched:?}");
}

fn after_restore() -> StartState {
    StartState { is_restored: true, unchecked: Some(BTreeSet::new()), ..StartState::default() }
}

fn unconfirmed() -> Node {
    checking_from(after_restore())
}

fn restored() -> Node {
    let mut node = unconfirmed();
    node.step(Input::SharesConfirmed(true));
    node
}

#[test]
fn after_a_restore_only_epochs_with_confirmed_shares_are_quiet() {
    let mut node = unconfirmed();
    (2..5).for_each(|epoch| assert!(!deletes_marker(&report(&mut node, epoch, Some(false)))));

    for (epoch, are_confirmed) in [(5, true), (6, false), (7, true)] {
        node.step(Input::SharesConfirmed(are_confirmed));
        assert!(!deletes_marker(&report(&mut node, epoch, Some(false))), "{epoch}");
    }
    assert!(deletes_marker(&report(&mut node, 8, Some(false))));
}

#[test]
fn with_shares_in_doubt_a_live_validator_shows_no_removal() {
    let mut node = unconfirmed();
    (2..6).for_each(|epoch| _ = report_on_chain(&mut node, epoch, &[6]));
    assert!(node.engine.holds().is_restored && node.engine.holds().unchecked.barred.is_empty());
}

#[test]
fn only_restored_ceremony_keys_do_not_wait_for_their_activation() {
    for (start, passes) in [(after_restore(), true), (StartState::default(), false)] {
        let mut node =
            checking_from(StartState { has_ceremony_keys: true, are_shares_confirmed: true, ..start });
        report_inactive(&mut node, 2, &[6]);
        assert_eq!(deletes_marker(&report_inactive(&mut node, 3, &[6])), passes);
    }
}

/// The peer attests in the slot, with its share of the node's lock or with another one. The outputs include those of the workers.
pub(crate) fn attests(node: &mut Node, peer: u8, slot: u64, has_same_shares: bool) -> Outputs {
    let duty = node.chain.attesters(Slot(slot))[0];
    let (key, signed) = (GroupKey(duty.pubkey), vote_of(data(&node.vote(slot, 0)), &duty));
    let mut partial = node.partial(peer, &key, signed.clone());
    if !has_same_shares {
        partial.signature = node.partial(0, &key, signed).signature;
    }
    let set = PartialSet::single(attesting(slot), key, partial);
    let mut outputs = node.step(Input::Partials { from: PeerIndex(peer), set });
    outputs.0.extend(node.carry_out(&outputs).0);
    outputs
}

#[test]
fn a_restored_node_signs_the_duty_that_a_threshold_of_peers_signs_with_its_shares() {
    let mut node = restored();
    node.at(10, 4_000);
    let decided = node.decided(attesting(10), &node.vote(10, 0));
    let is_rejection = |event: &EngineEvent| matches!(event, EngineEvent::SigningRefused { .. });
    assert!(decided.permits().is_empty() && !decided.events().into_iter().any(is_rejection));
    for peer in [1, 2] {
        assert!(!deletes_marker(&attests(&mut node, peer, 10, true)), "these may have expired shares too");
    }
    let ended = attests(&mut node, 3, 10, true);
    assert!(deletes_marker(&ended) && ended.permits().len() == 1, "{ended:?}");
}

#[test]
fn a_peer_that_has_promised_to_stop_does_not_end_the_wait() {
    let mut node = restored();
    node.at(10, 4_000);
    node.step(Input::DoubtedPeers([PeerIndex(2)].into()));
    for peer in 1..4 {
        assert!(!deletes_marker(&attests(&mut node, peer, 10, true)));
    }
    node.step(Input::DoubtedPeers([].into()));
    node.at(11, 4_000);
    assert!(deletes_marker(&attests(&mut node, 1, 11, true)));
}

#[test]
fn a_restored_node_never_signs_beside_new_key_shares() {
    let mut node = restored();
    node.at(10, 4_000);
    for peer in 1..4 {
        assert!(!deletes_marker(&attests(&mut node, peer, 10, false)));
        assert_eq!(attests(&mut node, peer, 10, true).verifications(), 0, "once a slot");
    }
    (2..5).for_each(|epoch| assert!(!deletes_marker(&report(&mut node, epoch, Some(true)))));
    node.at(42, 4_000);
    node.resolve(5);
    assert!(node.decided(attesting(42), &node.vote(42, 0)).permits().is_empty());
}

#[test]
fn a_node_gives_no_sign_of_life_that_it_would_take_for_another_signer() {
    for (mut node, reason) in [(restored(), Reason::LedgerUnwitnessed), (checking(), Reason::LedgerRefused)] {
        node.at(10, 4_000);
        let member = node.chain.sync_members(Epoch(1)).remove(0);
        let (slot, block, validator) = (Slot(10), Root([1; 32]), member.validator);
        let signed = duty::Signed::SyncMessage { slot, block, validator };
        let signature = node.partial(0, &member.key, signed).signature;
        let message = eth::SyncCommitteeMessage {
            slot,
            beacon_block_root: block,
            validator_index: validator,
            signature,
        };
        let outputs = node.submit(duty::Submission::SyncMessages(vec![message]));
        assert_eq!(outputs.received(), [Err(reason)]);
    }
}

#[test]
fn signatures_of_different_epochs_do_not_add_up_and_a_quiet_chain_ends_the_wait() {
    let mut node = restored();
    for (peer, slot) in [(1, 10), (2, 10), (3, 17)] {
        node.at(slot, 4_000);
        let outputs = attests(&mut node, peer, slot, true);
        assert!(outputs.verifications() == 1 && !deletes_marker(&outputs));
    }
    assert!(!deletes_marker(&report(&mut node, 2, Some(false))));
    assert!(deletes_marker(&report(&mut node, 3, Some(false))));
    assert_eq!(rejections(&mut node, 34), [].into());
}

#[test]
fn a_restore_does_not_end_the_check_of_split_keys_that_are_still_queued() {
    let mut node = checking_from(StartState { is_restored: true, ..StartState::default() });
    node.step(Input::SharesConfirmed(true));
    report_inactive(&mut node, 2, &[6]);

    let ended = report_inactive(&mut node, 3, &[6]);
    assert!(!node.engine.holds().is_restored && !deletes_marker(&ended));
    assert_eq!(stored_unchecked(&ended), Some(&[key(6)].into()));
}

/// Reports an epoch in which the blocks have attestations of these validators only.
fn report_on_chain(node: &mut Node, epoch: u64, on_chain: &[u8]) -> Outputs {
    search(node, epoch, on_chain);
    assess(node, epoch, Some(Liveness::default()))
}

#[test]
fn a_restored_cluster_never_signs_for_a_handed_over_validator_even_during_its_outage() {
    let mut node = restored();
    // The first search also finds what the cluster signed before the restore.
    search(&mut node, 1, &Vec::from_iter(0..settings().validators));
    report_on_chain(&mut node, 2, &[6]);
    assert!(node.engine.holds().is_restored);

    let ended = report_on_chain(&mut node, 3, &[6]);
    assert!(!node.engine.holds().is_restored, "the other validators sign again");
    assert_eq!(
        (stored_unchecked(&ended), (*node.engine.holds().unchecked.barred).clone()),
        (Some(&[key(6)].into()), [key(6)].into())
    );

    let (unchecked, barred) = (Some([key(6)].into()), [key(6)].into());
    let restarted = checking_from(StartState { unchecked, barred, ..StartState::default() });
    for (mut node, first) in [(node, 4), (restarted, 2)] {
        (first..8).for_each(|epoch| assert!(!deletes_marker(&report_on_chain(&mut node, epoch, &[]))));
    }
}

#[test]
fn a_cluster_that_fails_within_an_epoch_or_has_an_absent_operator_shows_no_removal() {
    let mut node = restored();
    report_on_chain(&mut node, 2, &[]);
    report_on_chain(&mut node, 3, &[5, 6]);
    report_on_chain(&mut node, 4, &[]);
    assert!(node.engine.holds().is_restored);
    assert!(deletes_marker(&report_on_chain(&mut node, 5, &[])));

    let mut node = restored();
    node.step(Input::DoubtedPeers([PeerIndex(2)].into()));
    (2..6).for_each(|epoch| _ = report_on_chain(&mut node, epoch, &[6]));
    assert!(node.engine.holds().is_restored);
}

#[test]
fn validators_that_all_attest_or_epochs_of_unknown_liveness_show_no_removal() {
    let all = Vec::from_iter(0..settings().validators);
    let (mut beside_new_shares, mut unconfirmed) = (restored(), restored());

    for epoch in 2..6 {
        report_on_chain(&mut beside_new_shares, epoch, &all);
        search(&mut unconfirmed, epoch, &[6]);
        assess(&mut unconfirmed, epoch, None);
    }
    assert!(beside_new_shares.engine.holds().is_restored && unconfirmed.engine.holds().is_restored);
}

#[test]
fn a_quiet_chain_does_not_clear_a_restored_validator_that_is_not_active_yet() {
    let mut node = restored();
    report_inactive(&mut node, 2, &[6]);
    assert_eq!(stored_unchecked(&report_inactive(&mut node, 3, &[6])), Some(&[key(6)].into()));
}
