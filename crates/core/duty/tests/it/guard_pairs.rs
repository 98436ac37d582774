//! Two reasons against signing hold, and one of them ends: for every pair, in both orders, and wherever the decision falls.

use std::collections::BTreeSet;

use duty::beacon_nodes::Role;
use duty::{
    BeaconNodeId, BrakeRecord, DutyKind, Input, InstanceId, StartState, Time, WatermarkReply, Watermarks,
};
use eth::Fork;
use qbft::PeerIndex;
use sim::world::chain::validator_index;

use crate::node::data;
use crate::samples::{Sample, due_ms};
use crate::scene::{Responder, Scene};

/// The node starts in the slot before.
const SLOT: u64 = 10;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Guard {
    Brake,
    /// More peers than may lie announce other key shares.
    Contradicted,
    /// No peer has reported which of this node's signatures it has seen.
    Unwitnessed,
    /// Peers report an older process of this node.
    RunsTwice,
    /// The keys were split, and another client may still attest.
    Doppelganger,
    Restored,
    /// Every operator has a veto, and the own beacon node names another source.
    OtherSource,
    /// The ledger has not responded.
    SlowLedger,
}

use Guard::{Brake, Contradicted, Doppelganger, OtherSource, Restored, RunsTwice, SlowLedger, Unwitnessed};

const GUARDS: [Guard; 8] =
    [Brake, Contradicted, Unwitnessed, RunsTwice, Doppelganger, Restored, OtherSource, SlowLedger];

fn forbids(guard: Guard, kind: DutyKind) -> bool {
    match kind {
        DutyKind::Attester => true,
        DutyKind::Proposer => guard != OtherSource,
        _ => matches!(guard, Brake | Doppelganger | Restored),
    }
}

struct Guarded {
    scene: Scene,
    kind: DutyKind,
    holding: BTreeSet<Guard>,
}

impl Guarded {
    fn by(guards: [Guard; 2], kind: DutyKind) -> Guarded {
        let has = |guard| guards.contains(&guard);
        let start = StartState {
            trusts_ledger: !has(Unwitnessed),
            doppelganger_epochs: if has(Doppelganger) || has(Restored) { 2 } else { 0 },
            is_restored: has(Restored),
            unchecked: has(Restored).then(BTreeSet::new),
            ..StartState::default()
        };
        let mut scene = Scene::started_from(&start, Fork::Fulu, SLOT, |config| {
            if has(OtherSource) {
                (config.threshold, config.beacon_nodes.roles) = (4, vec![Role::Main]);
            }
        });
        scene.hold_back(Responder::Values);
        scene.learn_duties();
        scene.jump_to(scene.node.time(SLOT, due_ms(Fork::Fulu, kind)));
        let mut guarded = Guarded { scene, kind, holding: guards.into() };
        guarded.set_brake(has(Brake), false);
        guarded.scene.step(Input::SharesContradicted(has(Contradicted)));
        if has(RunsTwice) {
            guarded.peers_report(Some(InstanceId { began: Time(0), nonce: [9; 16] }));
        }
        if has(OtherSource) {
            guarded.beacon_node_names_source(false);
        }
        if has(SlowLedger) {
            guarded.scene.hold_back(Responder::Ledger);
        }
        guarded
    }

    fn set_brake(&mut self, is_slashed: bool, is_acknowledged: bool) {
        let [slashed, acknowledged] =
            [is_slashed, is_acknowledged].map(|is| is.then(|| validator_index(99)).into_iter().collect());
        self.scene.step(Input::Brake(BrakeRecord { slashed, acknowledged, ..BrakeRecord::default() }));
    }

    fn peers_report(&mut self, duplicate: Option<InstanceId>) {
        for from in (1..4).map(PeerIndex) {
            let reply = WatermarkReply {
                at: self.scene.node.now,
                seen: None,
                since: None,
                linked_since: None,
                duplicate,
            };
            self.scene.step(Input::WatermarkReply { from, reply });
        }
    }

    fn beacon_node_names_source(&mut self, is_decided_one: bool) {
        let mut data = data(&self.scene.node.vote(SLOT, 0));
        data.source.root.0[0] ^= u8::from(!is_decided_one);
        self.scene.step(Input::CheckpointsPolled {
            source: BeaconNodeId(0),
            slot: data.slot,
            data: Some(data),
        });
    }

    fn peers_witness(&mut self) {
        (1..4).for_each(|peer| self.scene.peer_reports(peer, Watermarks::new()));
    }

    fn end(&mut self, guard: Guard) {
        self.holding.remove(&guard);
        match guard {
            Brake => self.set_brake(true, true),
            Contradicted => self.scene.step(Input::SharesContradicted(false)),
            Unwitnessed => self.peers_witness(),
            RunsTwice => {
                self.peers_report(None);
                // The node stays silent for a slot, and then distrusts its ledger.
                self.scene.wait(12_000);
                if !self.holding.contains(&Unwitnessed) {
                    self.peers_witness();
                }
            }
            // Each validator passes on its own.
            Doppelganger => {
                let sample = Sample::new(&self.scene.node, SLOT, self.kind);
                self.scene.peers_sign(&[1, 2], sample.duty, &sample.signed);
            }
            Restored => {
                let earlier = Sample::new(&self.scene.node, SLOT - 1, DutyKind::Attester);
                self.scene.peers_sign(&[1, 2, 3], earlier.duty, &earlier.signed);
            }
            OtherSource => self.beacon_node_names_source(true),
            SlowLedger => self.scene.release(Responder::Ledger),
        }
    }

    /// Has the client request the duty and sign it. Returns whether a signature left the node.
    fn signs(&mut self, sample: &Sample) -> bool {
        self.scene.client_requests(sample);
        self.scene.client_signs(sample);
        self.scene.sent(sample.duty) > 0
    }
}

fn pairs() -> impl Iterator<Item = [Guard; 2]> {
    let all = GUARDS.into_iter().flat_map(|first| GUARDS.map(|second| [first, second]));
    // A node has one check for both causes. Three peers are too few to end a restored node's wait where all four must sign.
    let is_possible = |pair: &[Guard; 2]| {
        !pair.contains(&Restored) || !(pair.contains(&Doppelganger) || pair.contains(&OtherSource))
    };
    all.filter(|[first, second]| first != second).filter(is_possible)
}

#[test]
fn nothing_is_signed_until_both_reasons_have_ended() {
    for (pair, kind) in pairs().flat_map(|pair| {
        [DutyKind::Attester, DutyKind::Proposer, DutyKind::SyncMessage].map(|kind| (pair, kind))
    }) {
        for decided_after in 0..=2 {
            let mut guarded = Guarded::by(pair, kind);
            let sample = Sample::new(&guarded.scene.node, SLOT, kind);
            guarded.scene.prepare_for(&sample);
            for ended in 0..=2 {
                let what = format!("{kind}, {pair:?}, {ended} ended, decided after {decided_after}");
                if ended == decided_after && kind.is_slashable() {
                    guarded.scene.fulfil(&sample);
                }
                if ended >= decided_after {
                    let is_forbidden = guarded.holding.iter().any(|guard| forbids(*guard, kind));
                    // The doppelganger check refuses a duty for good, and only an attestation outlasts the silence of a slot.
                    let may_be_lost = pair[decided_after..].contains(&Doppelganger)
                        || (pair.contains(&RunsTwice) && kind != DutyKind::Attester);
                    let signs = guarded.signs(&sample);
                    assert!(!(signs && is_forbidden), "{what}: it is signed");
                    assert!(
                        signs || is_forbidden || may_be_lost,
                        "{what}: it is not signed: {:?}",
                        guarded.scene.log.received()
                    );
                    let is_recorded = guarded.scene.permits(sample.duty) > 0;
                    let is_gate_closed =
                        guarded.holding.iter().any(|guard| *guard != SlowLedger && forbids(*guard, kind));
                    assert!(!(is_recorded && is_gate_closed), "{what}: the ledger is asked");
                }
                pair.get(ended).into_iter().for_each(|guard| guarded.end(*guard));
            }
        }
    }
}

#[test]
fn a_brake_that_engages_after_the_decision_outlasts_every_other_reason() {
    for guard in GUARDS.into_iter().filter(|guard| *guard != Brake) {
        let mut guarded = Guarded::by([guard; 2], DutyKind::Attester);
        let sample = Sample::new(&guarded.scene.node, SLOT, DutyKind::Attester);
        guarded.scene.fulfil(&sample);
        guarded.set_brake(true, false);
        guarded.end(guard);
        assert!(!guarded.signs(&sample), "{guard:?}");
        guarded.end(Brake);
        assert_eq!(guarded.signs(&sample), guard != Doppelganger, "{guard:?}");
    }
}

#[test]
fn a_contradiction_that_begins_after_the_permit_keeps_the_signature_back() {
    let mut guarded = Guarded::by([SlowLedger; 2], DutyKind::Attester);
    let sample = Sample::new(&guarded.scene.node, SLOT, DutyKind::Attester);
    guarded.scene.fulfil(&sample);
    guarded.end(SlowLedger);
    guarded.scene.step(Input::SharesContradicted(true));
    assert!(!guarded.signs(&sample));
    guarded.end(Contradicted);
    assert!(guarded.signs(&sample));
}
