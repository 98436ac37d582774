//! The steps of operator 0 in a cluster of four. Epochs have 32 slots of 12 seconds.

use cluster::{GroupKey, NodeKey};
use eth::{Fork, Genesis, Preset, PublicKeyBytes, Root, ValidatorIndex, Version, VoluntaryExit};

use super::*;
use crate::node_state::{Markers, NodeState};
use crate::share_bundle::{Generation, Label, RecoveryKey, RecoveryKeys, recipients_hash};
use crate::{Body, Content, Evidence, Id, LockSummary, ReplacementProofs, SignedMessage, Suggestion};

const SLOT_NS: i64 = 12_000_000_000;
const SWITCH: Action = Action::Keys(KeyAction::Switch);

fn key(operator: u8) -> NodeKey {
    NodeKey::from_bytes(&[operator + 1; 32]).expect("a valid key")
}

fn lock(number: u8, threshold: u64) -> OwnLock {
    let (hash, nodes) = (Root([number; 32]), (0..4).map(|operator| key(operator).public_key()).collect());
    let generation = Generation { lock: hash, shares: hash, last_old_epoch: None, validators: 1 };
    OwnLock { summary: LockSummary { hash, shares: hash, nodes }, generation, threshold }
}

struct Node {
    lifecycle: Lifecycle,
    disk: Disk,
    proofs: ReplacementProofs,
    operators: BTreeMap<PeerIndex, Operator>,
    brake: BrakeRecord,
    proposals: BTreeSet<Slot>,
    attestations: BTreeMap<Slot, usize>,
    leaves_after: Option<Epoch>,
}

impl Node {
    fn new(markers: Markers) -> Node {
        let genesis = Genesis {
            genesis_time: 0,
            genesis_validators_root: Root::ZERO,
            genesis_fork_version: Version([1; 4]),
        };
        let peer = Operator {
            is_connected: true,
            lock: Some(Root([1; 32])),
            has_backup: true,
            ..Operator::default()
        };
        Node {
            lifecycle: Lifecycle::new(
                PeerIndex(0),
                lock(1, 3),
                Spec::local(Preset::Mainnet, genesis, 12_000, Fork::Fulu),
                markers.is_restored,
            ),
            disk: Disk {
                node_state: NodeState::of(markers),
                next: None,
                promised: None,
                is_ceremony_over: true,
                confirmed_at: None,
                has_backup: true,
                old_shares: Vec::new(),
                recovery_keys: RecoveryKeys::default(),
                has_secret: false,
                needs_restart: false,
                share_bundles: Vec::new(),
                has_bundle_at_peer: false,
                uncarried_exits: BTreeSet::new(),
                brake: Some(BrakeRecord::default()),
            },
            proofs: ReplacementProofs::open(lock(1, 3).summary, key(0), &[]),
            operators: (0..4)
                .map(|at| (PeerIndex(at), if at == 0 { Operator::default() } else { peer }))
                .collect(),
            brake: BrakeRecord::default(),
            proposals: BTreeSet::new(),
            attestations: BTreeMap::new(),
            leaves_after: None,
        }
    }

    fn with_next(last_epoch: Option<u64>, threshold: u64, is_recovered: bool) -> Node {
        let mut node = Node::new(Markers { has_next_lock: true, is_recovered, ..Markers::default() });
        node.disk.next =
            Some(Next { lock: lock(2, threshold), last_epoch: last_epoch.map(Epoch), is_verified: true });
        node
    }

    fn operator(&mut self, at: u8) -> &mut Operator {
        self.operators.get_mut(&PeerIndex(at)).expect("one of four")
    }

    fn step(&mut self, now: Time) -> Step {
        let Node { lifecycle, disk, proofs, operators, brake, proposals, attestations, leaves_after } = self;
        lifecycle.step(&Facts {
            now,
            unix_s: 0,
            disk,
            proofs,
            operators,
            is_idle: false,
            proposals,
            attestations,
            brake,
            leaves_after: *leaves_after,
        })
    }

    fn actions(&mut self, epoch: i64) -> Vec<Action> {
        self.step(Time(epoch * 32 * SLOT_NS)).actions
    }

    fn learn_replacement(&mut self, last_epoch: Option<Epoch>) {
        let report = |at| {
            SignedMessage::sign(
                Root([1; 32]),
                PeerIndex(at),
                Body::Changed { id: Id(Root::ZERO), last_epoch },
                &key(at),
            )
        };
        self.proofs.take(&[report(1), report(2)]).expect("they are signed");
    }
}

/// The moment after the duties of this slot.
fn quiet(slot: i64) -> Time {
    Time(slot * SLOT_NS + SLOT_NS * 5 / 6)
}

#[test]
fn a_node_switches_after_the_duties_of_the_last_slot_and_only_to_a_verified_lock() {
    let mut node = Node::with_next(Some(9), 3, false);
    let early = node.step(Time(quiet(319).0 - 1));
    assert_eq!((early.actions, early.wake), (vec![], Some(quiet(319))));
    assert_eq!(node.step(quiet(319)).actions, [SWITCH]);
    node.disk.next.iter_mut().for_each(|next| next.is_verified = false);
    assert_eq!(node.actions(100), [Action::VerifyNext]);
}

#[test]
fn the_ledger_gets_a_proven_end_and_that_of_a_recovered_lock_once() {
    let expire = |last| [Action::Keys(KeyAction::Expire(Epoch(last)))];
    let mut node = Node::with_next(Some(9), 3, true);
    assert_eq!(node.actions(1), expire(9));
    node.learn_replacement(Some(Epoch(7)));
    assert_eq!((node.actions(1), node.actions(1)), (expire(7).to_vec(), vec![]));
}

#[test]
fn exits_are_carried_until_the_last_epoch_unless_the_threshold_falls() {
    let exits = BTreeSet::from([(
        GroupKey(PublicKeyBytes([1; 48])),
        VoluntaryExit { epoch: Epoch(0), validator_index: ValidatorIndex(5) },
    )]);
    for threshold in [2, 3, 4] {
        let mut node = Node::with_next(Some(9), threshold, false);
        node.disk.uncarried_exits = exits.clone();
        let step = node.step(quiet(300));
        let carried =
            Vec::from_iter((threshold > 2).then(|| Action::Keys(KeyAction::CarryExits(exits.clone()))));
        assert_eq!((step.actions, step.findings.loses_exits), (carried, threshold == 2));
        assert_eq!(node.actions(10), [SWITCH]);
    }
}

#[test]
fn a_node_lets_two_turns_pass_while_the_cluster_needs_it() {
    let mut node = Node::with_next(None, 3, false);
    node.disk.is_ceremony_over = false;
    assert_eq!([0, 9].map(|epoch| node.step(quiet(epoch * 32)).findings.waiting), [None; 2]);
    assert_eq!(node.step(quiet(10 * 32)).wake, Some(Time(12 * 32 * SLOT_NS)));
    node.operator(1).is_unable = true;
    for epoch in [12, 16] {
        assert_eq!((node.actions(epoch), node.actions(epoch)), (vec![Action::QueryPeers], vec![]));
        let step = node.step(quiet(epoch * 32));
        assert_eq!(
            (step.actions, step.findings.waiting),
            (vec![], Some(Waiting::Turn(Slot(epoch as u64 * 32 + 128))))
        );
    }
    assert_eq!(node.step(quiet(20 * 32)).actions, [Action::QueryPeers, SWITCH]);

    let mut node = Node::with_next(None, 3, false);
    assert_eq!(
        (node.actions(1), node.step(quiet(4 * 32)).actions),
        (vec![], vec![Action::QueryPeers, SWITCH])
    );
    assert_eq!(Node::with_next(None, 3, true).actions(1), [SWITCH], "a recovered lock waits for no turn");
}

#[test]
fn a_node_that_the_cluster_needs_loads_added_validators_before_the_slots_with_the_fewest_duties() {
    // It has run out of postponements in slot 384.
    let mut node = Node::with_next(None, 3, false);
    node.operator(1).is_unable = true;
    let count = |slot| usize::from(![395, 396].contains(&slot));
    node.attestations = (384..448).map(|slot| (Slot(slot), count(slot))).collect();

    assert_eq!((32..448).find(|slot| node.step(quiet(*slot)).actions.contains(&SWITCH)), Some(394));
}

#[test]
fn an_operator_leaves_when_the_last_epoch_is_over() {
    let mut node = Node::new(Markers::default());
    node.leaves_after = Some(Epoch(9));
    assert_eq!(
        (node.step(quiet(319)).actions, node.actions(10)),
        (vec![], vec![Action::Keys(KeyAction::Leave)])
    );
}

#[test]
fn a_restored_node_with_one_silent_peer_counts_no_quiet_epoch() {
    let mut node = Node::new(Markers { is_restored: true, ..Markers::default() });
    assert_eq!(node.actions(0), [Action::PassSharesConfirmed(true)]);
    assert_eq!(node.actions(0), []);
    node.operator(2).is_connected = false;
    assert!(node.actions(0).contains(&Action::PassSharesConfirmed(false)));
    (1..3).for_each(|at| node.operator(at).other_shares = Some([2; 8]));
    assert_eq!(
        [0, 4_999, 5_000].map(|ms| node.step(Time(0).plus_ms(ms)).findings.are_shares_replaced),
        [false, false, true]
    );
}

#[test]
fn each_lack_of_each_operator_keeps_the_old_shares() {
    let safe = || {
        let mut node = Node::new(Markers::default());
        node.disk.old_shares = vec![Some(Epoch(3)), Some(Epoch(9))];
        (0..4).for_each(|at| node.operator(at).attested_in = Some(Epoch(264)));
        node
    };
    assert_eq!(
        (safe().actions(265), safe().actions(266)),
        (vec![], vec![Action::Keys(KeyAction::DeleteOldShares)])
    );
    let lacks: [fn(&mut Node, u8); 5] = [
        |node, at| node.operator(at).attested_in = Some(Epoch(263)),
        |node, at| node.operator(at).is_unable = true,
        |node, at| if at == 0 { node.disk.has_backup = false } else { node.operator(at).has_backup = false },
        |node, at| node.operator(at.max(1)).is_connected = false,
        |node, _| node.disk.old_shares.push(None),
    ];
    for (number, (lack, at)) in lacks.iter().flat_map(|lack| (0..4).map(move |at| (lack, at))).enumerate() {
        let mut node = safe();
        lack(&mut node, at);
        assert_eq!(node.actions(266), [], "case {number}");
    }
}

#[test]
fn the_secret_stays_while_a_newer_bundle_may_be_needed() {
    let with_secret = |mut node: Node| {
        node.disk.has_secret = true;
        node.actions(0).contains(&Action::Keys(KeyAction::ForgetSecret))
    };
    let (mut ended, mut alone) = (Node::new(Markers::default()), Node::new(Markers::default()));
    ended.learn_replacement(None);
    (1..3).for_each(|at| alone.operator(at).lock = Some(Root([2; 32])));
    let restored = Node::new(Markers { is_restored: true, ..Markers::default() });
    assert_eq!([ended, alone, restored, Node::with_next(Some(9), 3, true)].map(with_secret), [false; 4]);
    assert!(with_secret(Node::new(Markers::default())));
}

#[test]
fn a_bundle_is_sealed_for_the_backups_of_other_locks_and_none_is_swept_while_the_next_lock_cannot_be_read() {
    let mut node = Node::with_next(Some(9), 3, false);
    node.disk.recovery_keys.add(RecoveryKey { recipient: "first".to_owned(), lock: Root([1; 32]) });
    assert_eq!(node.actions(0), [Action::Keys(KeyAction::Seal(Root([2; 32]), vec!["first".to_owned()]))]);
    let label = |operator| Label {
        generation: lock(2, 3).generation,
        node: key(operator).public_key(),
        lock_bytes: 0,
        recipients: recipients_hash(&["first"]),
    };
    node.disk.share_bundles = vec![label(0), label(9)];
    assert_eq!(node.actions(0), [Action::SweepBundles]);
    node.disk.next = None;
    assert_eq!(node.actions(0), []);
}

#[test]
fn the_brake_is_stored_until_the_disk_has_it_and_an_acknowledgement_reaches_the_engine() {
    let mut node = Node::new(Markers::default());
    node.brake.slashed.insert(ValidatorIndex(7));
    let mut stored = node.brake.clone();
    for brake in [None, Some(BrakeRecord::default())] {
        node.disk.brake = brake;
        assert_eq!(node.actions(0), [Action::StoreBrake(stored.clone())]);
    }
    for acknowledged in [BTreeSet::new(), node.brake.slashed.clone()] {
        stored.acknowledged = acknowledged;
        node.disk.brake = Some(stored.clone());
        assert_eq!((node.actions(0), node.actions(0)), (vec![Action::PassBrake(stored.clone())], vec![]));
    }
}

/// The first slot in whose quiet moment the node restarts.
fn restart_slot(node: &mut Node, from: i64) -> Option<i64> {
    (from..from + 60).find(|slot| node.step(quiet(*slot)).actions.contains(&Action::Restart))
}

#[test]
fn operators_who_approve_at_once_restart_two_slots_apart_and_not_while_they_are_needed() {
    let approving = |me: u8, threshold| {
        let mut node = Node::new(Markers::default());
        node.lifecycle =
            Lifecycle::new(PeerIndex(me), lock(1, threshold), node.lifecycle.spec.clone(), false);
        node.operator(0).is_connected = true;
        node.disk.needs_restart = true;
        node
    };
    assert_eq!(
        [0, 1, 2, 3].map(|me| restart_slot(&mut approving(me, 3), 98)),
        [104, 106, 100, 102].map(Some)
    );
    let mut needed = approving(2, 3);
    needed.operator(1).is_connected = false;
    assert_eq!(restart_slot(&mut needed, 98), Some(116), "two turns pass");
    assert_eq!(restart_slot(&mut approving(2, 4), 98), Some(100), "no later turn would be better");
    for (proposals, threshold, expected) in
        [(101..102, 3, 108), (102..103, 4, 108), (100..101, 3, 100), (0..200, 3, 116)]
    {
        let mut proposing = Node { proposals: proposals.map(Slot).collect(), ..approving(2, threshold) };
        assert_eq!(restart_slot(&mut proposing, 98), Some(expected));
    }
    let mut declining = approving(2, 3);
    assert_eq!(declining.step(quiet(98)).findings.waiting, Some(Waiting::Restart(Slot(100))));
    declining.disk.needs_restart = false;
    assert_eq!(restart_slot(&mut declining, 99), None);
}

#[test]
fn a_node_that_the_cluster_needs_restarts_in_the_turn_with_the_fewest_duties() {
    // Its turns are every eighth slot, and it has run out of postponements in slot 120.
    let node = |known_until: u64, quiet_slots: &[u64]| {
        let mut node = Node::new(Markers::default());
        node.disk.needs_restart = true;
        node.operator(1).is_connected = false;
        let count = |slot| if quiet_slots.contains(&slot) { 1 } else { 3 };
        node.attestations = (96..known_until).map(|slot| (Slot(slot), count(slot))).collect();
        node
    };

    for (known_until, quiet_slots, expected, why) in [
        (192, &[][..], 120, "no turn is better"),
        (192, &[129, 137, 138, 145, 146], 136, "the first of the best"),
        (192, &[133, 134], 120, "another node's turn"),
        (192, &[161, 162], 120, "more than an epoch away"),
        (128, &[], 120, "unknown duties are not few"),
    ] {
        assert_eq!(restart_slot(&mut node(known_until, quiet_slots), 98), Some(expected), "{why}");
    }

    let mut proposing = Node { proposals: [Slot(137)].into(), ..node(192, &[129, 137, 138]) };
    assert_eq!(restart_slot(&mut proposing, 98), Some(128));

    let mut moved_once = node(192, &[129, 161, 162]);
    assert_eq!(restart_slot(&mut moved_once, 98), Some(128));

    let mut spare = node(192, &[113, 114]);
    spare.operator(1).is_connected = true;
    assert_eq!(restart_slot(&mut spare, 98), Some(104));
}

#[test]
fn a_node_stops_while_more_peers_announce_unknown_shares_than_may_lie() {
    let mut node = Node::new(Markers::default());
    node.operator(1).other_shares = Some([2; 8]);
    assert_eq!(node.actions(0), [], "one of four may lie");
    node.operator(2).other_shares = Some([3; 8]);
    let step = node.step(Time(0));
    assert_eq!(step.actions, [Action::SetEngineStopped(true)]);
    assert_eq!(step.findings.shares, SharesState::Contradicted(vec![PeerIndex(1), PeerIndex(2)]));
    assert_eq!(node.actions(0), []);
    node.operator(2).other_shares = None;
    assert_eq!(node.actions(0), [Action::SetEngineStopped(false)]);
}

#[test]
fn the_stop_lasts_until_the_ledger_has_the_proven_end() {
    let mut node = Node::new(Markers::default());
    (1..3).for_each(|at| node.operator(at).other_shares = Some([2; 8]));
    assert_eq!(node.actions(20), [Action::SetEngineStopped(true)]);
    node.learn_replacement(Some(Epoch(9)));
    assert_eq!(node.actions(20), [Action::Keys(KeyAction::Expire(Epoch(9)))]);
    node.disk.promised = Some(Epoch(9));
    assert_eq!(node.actions(20), [Action::SetEngineStopped(false)]);
}

#[test]
fn peers_that_are_behind_or_that_switch_early_stop_nobody() {
    let mut ahead = Node::new(Markers::default());
    ahead.proofs = ReplacementProofs::open(lock(7, 3).summary, key(0), &[]);
    ahead.proofs.begin(lock(1, 3).summary);
    let mut promised = Node::new(Markers::default());
    promised.disk.promised = Some(Epoch(9));
    for mut node in [ahead, promised] {
        (1..4).for_each(|at| node.operator(at).other_shares = Some([7; 8]));
        assert_eq!(node.actions(0), []);
    }
}

#[test]
fn a_peer_that_has_promised_an_end_confirms_no_restored_shares() {
    let mut node = Node::new(Markers { is_restored: true, ..Markers::default() });
    node.operator(2).has_promised = true;
    let step = node.step(Time(0));
    assert!(step.doubts_shares());
    assert_eq!(step.findings.restored, Some(RestoredShares::Unconfirmed(vec![PeerIndex(2)])));
}

#[test]
fn a_restored_node_doubts_peers_with_a_promise_that_it_lacks() {
    let mut node = Node::new(Markers { is_restored: true, ..Markers::default() });
    node.operator(2).has_promised = true;
    node.operator(3).lock = None;
    assert_eq!(node.actions(0), [Action::PassDoubtedPeers([PeerIndex(2), PeerIndex(3)].into())]);
    assert_eq!(node.actions(0), []);
    node.disk.promised = Some(Epoch(9));
    assert_eq!(node.actions(0), [Action::PassDoubtedPeers(BTreeSet::new())]);
}

#[test]
fn a_promise_without_a_lock_gets_its_fix_eight_epochs_before_the_stop() {
    let mut node = Node::new(Markers { has_begun_change: true, ..Markers::default() });
    node.disk.promised = Some(Epoch(20));
    let shares = node.step(Time(0)).findings.shares;
    assert_eq!(shares, SharesState::Promised(Epoch(20)));
    assert_eq!([11, 12].map(|now| shares.fix(Epoch(now))), [None, Some(Fix::SettleCeremony)]);
    node.learn_replacement(Some(Epoch(20)));
    assert_eq!(node.step(Time(0)).findings.shares, SharesState::LacksLock(Epoch(20)));
}

/// The proof that operator 1 has had these operators removed after epoch 9.
fn removal_of(leaving: Vec<u8>) -> Evidence {
    let content = Content::RemoveOperators { leaving, helping: Vec::new(), threshold: None };
    let sign = |at, body| SignedMessage::sign(Root([1; 32]), PeerIndex(at), body, &key(at));
    let suggestion = sign(1, Body::Suggestion(Suggestion { created: 0, expires: 1, content }));
    let report = |at| sign(at, Body::Changed { id: suggestion.id(), last_epoch: Some(Epoch(9)) });
    Evidence { reports: vec![report(1), report(2)], removals: vec![suggestion] }
}

#[test]
fn only_the_suggestion_that_the_reports_name_makes_a_node_leave() {
    let (own, other) = (removal_of(vec![0]), removal_of(vec![3]));
    let mixed = Evidence { reports: other.reports.clone(), removals: own.removals.clone() };
    let unproven = Evidence { reports: own.reports[..1].to_vec(), removals: own.removals.clone() };
    for (evidence, expected) in [
        (own, SharesState::Removed(Epoch(9))),
        (other, SharesState::Behind(Epoch(9))),
        (mixed, SharesState::Behind(Epoch(9))),
        (unproven, SharesState::Current),
    ] {
        let mut node = Node::new(Markers::default());
        node.proofs.take_evidence(&evidence).expect("they are signed");
        node.proofs = ReplacementProofs::open(lock(1, 3).summary, key(0), &node.proofs.to_json());
        let step = node.step(quiet(400));
        assert_eq!(
            step.actions.contains(&Action::Keys(KeyAction::Leave)),
            expected == SharesState::Removed(Epoch(9))
        );
        assert_eq!(step.findings.shares, expected);
    }
}

#[test]
fn a_node_offers_the_whole_proof_until_the_other_node_has_it() {
    let mut knowing = ReplacementProofs::open(lock(1, 3).summary, key(1), &[]);
    let mut removed = ReplacementProofs::open(lock(1, 3).summary, key(0), &[]);
    assert_eq!(knowing.proofs_for(&removed.unsettled()), None);
    knowing.take_evidence(&removal_of(vec![0])).expect("they are signed");
    let mut next = lock(2, 2).summary;
    next.nodes.remove(0);
    knowing.begin(next);
    assert_eq!(knowing.recently_removed_nodes(Epoch(9 + 6_750)), [key(0).public_key()].into());
    assert_eq!(knowing.recently_removed_nodes(Epoch(9 + 6_751)), [].into());
    let proof = knowing.proofs_for(&removed.unsettled()).expect("the other node lacks it");
    assert_eq!(removed.take_evidence(&proof), Ok(true));
    assert!(removed.is_removed());
    assert_eq!(knowing.proofs_for(&removed.unsettled()), None);
}

#[test]
fn an_old_node_beside_a_new_one_does_not_hide_the_change_from_a_node_without_the_promise() {
    let mut node = Node::new(Markers::default());
    (1..3).for_each(|at| node.operator(at).second_shares = Some([2; 8]));
    assert_eq!(node.actions(0), [], "the second nodes may be the outdated ones");
    (1..3).for_each(|at| node.operator(at).has_promised = true);
    assert_eq!(node.actions(0), [Action::SetEngineStopped(true)]);
    node.disk.promised = Some(Epoch(9));
    assert_eq!(node.actions(0), [Action::SetEngineStopped(false)]);
}

#[test]
fn a_node_whose_next_lock_cannot_be_read_is_not_advised_to_restore() {
    let mut node = Node::new(Markers { has_next_lock: true, ..Markers::default() });
    node.learn_replacement(Some(Epoch(9)));
    assert_eq!(node.step(Time(0)).findings.shares, SharesState::HandingOver(Epoch(9)));
}

#[test]
fn a_node_that_has_only_the_reports_goes_on_querying_who_has_left() {
    let (mut proofs, removal) =
        (ReplacementProofs::open(lock(1, 3).summary, key(0), &[]), removal_of(vec![0]));
    proofs.take(&removal.reports).expect("they are signed");
    assert_eq!((proofs.unsettled(), proofs.locks_to_query()), (vec![], vec![Root([1; 32])]));
    proofs.take_evidence(&removal).expect("they are signed");
    assert_eq!(proofs.locks_to_query(), []);
}

#[test]
fn a_node_queries_a_lock_until_its_key_shares_have_ended() {
    let mut node = Node::new(Markers::default());
    node.learn_replacement(None);
    assert_eq!(node.proofs.unsettled(), [Root([1; 32])], "added validators leave the key shares valid");
    node.proofs.begin(LockSummary { shares: Root([1; 32]), ..lock(2, 3).summary });
    assert_eq!(node.proofs.locks_to_query(), [Root([2; 32]), Root([1; 32])]);
    node.learn_replacement(Some(Epoch(9)));
    assert_eq!(node.proofs.unsettled(), [Root([2; 32])]);
}

#[test]
fn a_restored_node_doubts_shares_that_peers_report_as_replaced() {
    for confirmed_at in [None, Some(0)] {
        let mut node = Node::new(Markers { is_restored: true, ..Markers::default() });
        node.disk.confirmed_at = confirmed_at;
        for peer in [1, 2] {
            node.operator(peer).other_shares = Some([2; 8]);
        }
        let step = node.step(Time(0));
        assert_eq!(step.findings.restored, Some(RestoredShares::Replaced(vec![PeerIndex(1), PeerIndex(2)])));
        assert!(step.doubts_shares());
        assert!(!step.actions.contains(&Action::PassSharesConfirmed(true)));
    }
}
