//! The state of a node in one JSON document.

use std::collections::BTreeMap;

use duty::{ClusterProtocol, Duty, DutyKind, Reason, Time};
use eth::{Slot, Spec, ValidatorIndex};
use qbft::PeerIndex;
use serde::Serialize;

use super::beacon_nodes::BeaconNodes;
use super::chart::COLOURS;
use super::earnings::Earnings;
use super::outlook::Outlook;
use super::validators::Stake;
use crate::changes::ChangeView;
use crate::history::{Known, Outcome, Steps};
use crate::metrics::Identity;
use crate::protocol;
use crate::status::{PeerReport, Readiness, Status, TOO_FEW_NODES, program};
use crate::verdict::{Verdict, operators};

/// The part of a slot by which a signature may come after the others without being late: a second on mainnet.
const LATE_PART: u64 = 12;

const LEFT_OUT: &str = "It was published, but the chain does not include it. If it was published late, look at its time line and \
                        at late operators; otherwise check that the beacon node is synced and has enough peers.";

#[derive(Serialize)]
pub(super) struct Snapshot<'a> {
    node: Node<'a>,
    ready: Ready,
    verdict: Verdict,
    slot: Slot,
    epoch: u64,
    slots_per_epoch: u64,
    slot_ms: u64,
    genesis_time: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    validators: Option<Vec<ValidatorState>>,
    stake: Stake,
    /// `None` until the node has read its history.
    earnings: Option<Earnings>,
    changes: Vec<ChangeView>,
    backup_due: Option<String>,
    /// What becomes of the key shares from before a change.
    #[serde(skip_serializing_if = "Option::is_none")]
    former_shares: Option<String>,
    /// Who keeps the parcel of this node, or how far a restored one is with it.
    #[serde(skip_serializing_if = "Option::is_none")]
    recovery: Option<String>,
    peers: Vec<Peer<'a>>,
    /// Missing until a peer has connected and shown what it speaks.
    #[serde(skip_serializing_if = "Option::is_none")]
    protocol: Option<Protocol>,
    /// Missing in the node's first slot.
    #[serde(skip_serializing_if = "Option::is_none")]
    beacon_nodes: Option<BeaconNodes>,
    next: Outlook,
    /// Of the charts' lines, in their order.
    colours: &'static [(u8, u8, u8)],
    /// The duties of the last epochs, the latest first.
    duties: Vec<DutyState>,
}

#[derive(Serialize)]
struct Node<'a> {
    name: &'a str,
    operator: String,
    version: &'a str,
    commit: &'a str,
    network: &'a str,
    #[serde(skip_serializing_if = "str::is_empty")]
    cluster: &'a str,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    is_in_fleet: bool,
    threshold: usize,
}

#[derive(Serialize)]
struct Ready {
    code: i64,
    is_ready: bool,
    text: String,
}

#[derive(Serialize)]
struct ValidatorState {
    index: ValidatorIndex,
    key: String,
    status: &'static str,
    balance_gwei: u64,
    is_slashed: bool,
}

#[derive(Serialize)]
struct Peer<'a> {
    /// Its name in the labels of metrics.
    name: &'a str,
    /// What people read: its operator's number, its nickname and that name.
    operator: String,
    /// Its program and version, once it has reported them.
    #[serde(skip_serializing_if = "Option::is_none")]
    program: Option<String>,
    is_me: bool,
    is_connected: bool,
    /// Whether it still runs the former lock, and waits for its turn to take this node's.
    is_switching: bool,
    /// How many duties of the last epochs this peer signed, of the `expected` ones that any node signed.
    signed: usize,
    expected: usize,
    /// How many of these it signed late.
    late: usize,
    /// Whether the peer is disconnected now, or missed or signed late more than a quarter of the duties.
    #[serde(skip_serializing_if = "Option::is_none")]
    trouble: Option<&'static str>,
    /// The peer's lock and whether it can do its duties, once the peer has reported them.
    #[serde(flatten)]
    report: Option<PeerReport>,
}

#[derive(Serialize)]
struct Protocol {
    /// fast or charon.
    name: &'static str,
    old_peers: Vec<String>,
    full_block_nodes: Vec<String>,
    /// The same in sentences, with what to do.
    lines: Vec<String>,
}

impl Protocol {
    fn of(used: &ClusterProtocol, identity: &Identity, operators: &[String]) -> Protocol {
        let name = |node| name_of(&identity.peers, node);
        let mut lines = vec![format!("The cluster uses {}.", protocol::title(used))];
        lines.extend(protocol::remedies(used, |node| name_of(operators, node)));
        Protocol {
            name: if protocol::is_fast(used) { "fast" } else { "charon" },
            old_peers: used.old_peers.iter().copied().map(name).collect(),
            full_block_nodes: used.full_block_nodes.iter().copied().map(name).collect(),
            lines,
        }
    }
}

#[derive(Serialize)]
struct DutyState {
    slot: Slot,
    kind: &'static str,
    outcome: Outcome,
    /// What to do if the chain lacks what was published.
    #[serde(skip_serializing_if = "Option::is_none")]
    left_out_remedy: Option<&'static str>,
    #[serde(flatten)]
    steps: Steps,
    /// What explains a missed duty better than its reasons, which only name the step where it stopped.
    #[serde(skip_serializing_if = "Option::is_none")]
    cause: Option<&'static str>,
    /// Remedies by reason code.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    reasons: BTreeMap<&'static str, &'static str>,
    /// The name of the leader, if the duty was missed because it did not publish.
    #[serde(skip_serializing_if = "Option::is_none")]
    failed_leader: Option<String>,
    /// The same as people read it.
    #[serde(skip_serializing_if = "Option::is_none")]
    failed_operator: Option<String>,
}

impl<'a> Snapshot<'a> {
    pub(super) fn take(
        identity: &'a Identity,
        me: usize,
        status: &Status,
        readiness: Readiness,
        now: Time,
        spec: &Spec,
    ) -> Snapshot<'a> {
        let text = status.explain(readiness, now, spec);
        let operators = operators(identity, me, status);
        let verdict = Verdict::now(identity, me, status, now, spec);
        // Duties wait for the lock of the history, so whatever needs no history comes before it.
        let stake = Stake::of(identity.validators, &status.validators());
        let earnings = status.earnings().as_deref().map(Earnings::of);
        let has_backup = Some(status.has_backup());
        let mut known = status.history.known();
        let slot = spec.slot_at_ns(now.0);
        known.activate(spec.epoch_of(slot));
        let mut peers = peers(identity, me, &known, slot, spec.slot_duration_ms);
        let is_able = status.is_able(now, spec, identity.validators);
        for ((index, peer), operator) in (0..=u8::MAX).zip(&mut peers).zip(&operators) {
            peer.operator.clone_from(operator);
            let own = peer.is_me.then_some(PeerReport {
                lock_hash: identity.lock_hash,
                is_able,
                has_backup,
                ..PeerReport::default()
            });
            peer.report = own.or_else(|| status.peers.get(PeerIndex(index)));
            peer.is_switching = peer.is_connected
                && !status.has_other_lock(PeerIndex(index))
                && peer.report.is_some_and(|it| {
                    it.lock_hash != identity.lock_hash && it.next_lock_hash == Some(identity.lock_hash)
                });
            let own = peer.is_me.then(|| program("Phalanx", &identity.version, &identity.git_hash));
            peer.program = own.or_else(|| status.peers.program(PeerIndex(index)));
        }
        let duty_state = |(duty, steps): (&Duty, &Steps)| {
            let state = duty_state(*duty, steps, slot, &known, identity, &operators);
            let is_explained = state.outcome == Outcome::Missed && status.outages.covers(duty.slot, spec);
            DutyState { cause: is_explained.then_some(TOO_FEW_NODES), ..state }
        };
        // Proposer preferences are done long before their slot, and have no place in its time line unless they were missed.
        let is_shown = |duty: &DutyState| {
            duty.kind != DutyKind::ProposerPreferences.name() || duty.outcome == Outcome::Missed
        };
        let next = Outlook::of(&known, slot, spec, verdict.restart(me));
        let mut beacon_nodes = BeaconNodes::of(status, &operators);
        if verdict.margin.able + verdict.margin.starting < verdict.margin.nodes {
            beacon_nodes.iter_mut().for_each(BeaconNodes::note_failed_nodes);
        }
        Snapshot {
            node: Node {
                name: &identity.peer_name,
                operator: operators.get(me).cloned().unwrap_or_default(),
                version: &identity.version,
                commit: &identity.git_hash,
                network: &identity.network,
                cluster: &identity.cluster,
                is_in_fleet: identity.is_in_fleet,
                threshold: identity.threshold,
            },
            verdict,
            ready: Ready { code: readiness as i64, is_ready: readiness.is_ready(), text },
            slot,
            epoch: spec.epoch_of(slot).0,
            slots_per_epoch: spec.slots_per_epoch,
            slot_ms: spec.slot_duration_ms,
            genesis_time: spec.genesis.genesis_time,
            validators: None,
            stake,
            earnings,
            changes: status.changes(),
            backup_due: status.backup_due(),
            former_shares: status.former_shares(),
            recovery: status.recovery(),
            peers,
            protocol: status.protocol().map(|used| Protocol::of(&used, identity, &operators)),
            beacon_nodes,
            colours: &COLOURS,
            next,
            duties: known.duties.iter().rev().map(duty_state).filter(is_shown).collect(),
        }
    }

    /// The same with the list of all validators on the chain.
    pub(super) fn with_validators(self, status: &Status) -> Snapshot<'a> {
        Snapshot { validators: Some(validators(&status.history.known())), ..self }
    }
}

fn validators(known: &Known) -> Vec<ValidatorState> {
    let state = |validator: &beacon::api::Validator| ValidatorState {
        index: validator.index,
        key: validator.pubkey.to_string(),
        status: validator.status.name(),
        balance_gwei: validator.balance,
        is_slashed: validator.status.is_slashed(),
    };
    known.validators.iter().map(state).collect()
}

fn peers<'a>(identity: &'a Identity, me: usize, known: &Known, slot: Slot, slot_ms: u64) -> Vec<Peer<'a>> {
    // Of a duty that nobody signed, or that is being signed, no peer is missing.
    let counted = || {
        known
            .duties
            .iter()
            .filter(|(duty, steps)| duty.slot < slot && !steps.signers.is_empty() && !steps.are_peers_excused)
    };
    let peer = |(index, name): (u8, &'a String)| {
        let delays: Vec<i64> = counted().filter_map(|(_, steps)| steps.delay_of(index)).collect();
        let late = delays.iter().filter(|delay| **delay > (slot_ms / LATE_PART) as i64).count();
        let (signed, expected) = (delays.len(), counted().count());
        let (is_me, is_connected) = (usize::from(index) == me, known.connected.contains(&PeerIndex(index)));
        let trouble = match () {
            () if !is_me && !is_connected => Some("not connected"),
            () if 4 * signed < 3 * expected => Some("misses duties"),
            () if 4 * late > signed => Some("late"),
            () => None,
        };
        Peer {
            name,
            operator: String::new(),
            program: None,
            is_me,
            is_connected,
            is_switching: false,
            signed,
            expected,
            late,
            trouble,
            report: None,
        }
    };
    (0..=u8::MAX).zip(&identity.peers).map(peer).collect()
}

fn name_of(names: &[String], node: PeerIndex) -> String {
    names.get(usize::from(node.0)).cloned().unwrap_or_default()
}

fn duty_state(
    duty: Duty,
    steps: &Steps,
    now: Slot,
    known: &Known,
    identity: &Identity,
    operators: &[String],
) -> DutyState {
    let has_leader_failed = steps.missed.contains(Reason::LeaderDidNotPublish.code());
    let failed_leader = known.leader_of_block(duty.slot).filter(|_| has_leader_failed);
    let reasons = Reason::ALL.iter().filter(|reason| steps.missed.contains(reason.code()));
    // A node that has just started may publish for validators before it knows their duties.
    let mut shown = Steps { done: steps.done.min(steps.expected), ..steps.clone() };
    shown.inclusion.included = shown.inclusion.included.min(shown.done);
    DutyState {
        slot: duty.slot,
        kind: duty.kind.name(),
        outcome: steps.outcome(duty.slot, now),
        left_out_remedy: (steps.inclusion.left_out > 0).then_some(LEFT_OUT),
        steps: shown,
        cause: None,
        reasons: reasons.map(|reason| (reason.code(), reason.text_for(duty.kind))).collect(),
        failed_leader: failed_leader.map(|leader| name_of(&identity.peers, leader)),
        failed_operator: failed_leader.map(|leader| name_of(operators, leader)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn operators_that_are_late_silent_or_gone_are_named() {
        let identity = Identity { peers: vec![String::new(); 5], ..Identity::default() };
        let signed_by = BTreeMap::from([(0, 4_000), (1, 4_900), (2, 6_000)]);
        let steps = Steps { signers: signed_by.keys().copied().collect(), signed_by, ..Steps::default() };
        let known = Known {
            duties: [(Duty::new(Slot(7), DutyKind::Attester), steps)].into(),
            connected: [1, 2, 3].map(PeerIndex).into(),
            ..Known::default()
        };
        let troubles: Vec<_> =
            peers(&identity, 0, &known, Slot(8), 12_000).iter().map(|peer| peer.trouble).collect();
        assert_eq!(troubles, [None, None, Some("late"), Some("misses duties"), Some("not connected")]);
    }

    #[test]
    fn the_protocol_names_who_holds_the_cluster_back_and_the_remedy() {
        let identity = Identity { peers: ["a", "b", "<c>"].map(String::from).into(), ..Identity::default() };
        let operators = operators(&identity, 0, &Status::new(0, Time(0)));
        let shown = |used| serde_json::to_value(Protocol::of(&used, &identity, &operators)).expect("JSON");
        let lines = ["The cluster uses the fast protocol."];
        assert_eq!(
            shown(ClusterProtocol::default()),
            serde_json::json!({ "name": "fast", "old_peers": [], "full_block_nodes": [], "lines": lines })
        );
        let lines = [
            "The cluster uses Charon's protocol.",
            "Charon or an earlier Phalanx runs at: operator 1 (b), operator 2 (<c>). Ask for an upgrade there; the cluster then \
             changes to the fast protocol by itself.",
            "Full blocks are required by: operator 0 (a). Blocks with many blobs may be late. Remove --full-blocks there once the \
             validator client signs blinded blocks.",
        ];
        assert_eq!(
            shown(ClusterProtocol {
                old_peers: vec![PeerIndex(1), PeerIndex(2)],
                full_block_nodes: vec![PeerIndex(0)]
            }),
            serde_json::json!({ "name": "charon", "old_peers": ["b", "<c>"], "full_block_nodes": ["a"], "lines": lines })
        );
    }

    #[test]
    fn no_more_is_done_or_included_than_was_expected() {
        let inclusion = crate::history::Inclusion { included: 3, ..Default::default() };
        let steps = Steps { expected: 2, done: 3, inclusion, ..Steps::default() };
        let duty = Duty::new(Slot(7), DutyKind::Attester);
        let shown = duty_state(duty, &steps, Slot(9), &Known::default(), &Identity::default(), &[]).steps;
        assert_eq!((shown.done, shown.inclusion.included), (2, 2));
    }

    #[test]
    fn a_leader_is_named_only_if_it_did_not_publish() {
        let identity = Identity { peers: ["a", "b"].map(String::from).into(), ..Identity::default() };
        let [block, payload] = [DutyKind::Proposer, DutyKind::Payload].map(|kind| Duty::new(Slot(7), kind));
        let led = Steps { leader: Some(PeerIndex(1)), ..Steps::default() };
        let known = Known { duties: [(block, led)].into(), ..Known::default() };
        for (reason, leader) in [(Reason::LeaderDidNotPublish, Some("b")), (Reason::PartialsMissing, None)] {
            let steps = Steps { missed: [reason.code()].into(), ..Steps::default() };
            assert_eq!(
                duty_state(payload, &steps, Slot(9), &known, &identity, &[]).failed_leader.as_deref(),
                leader
            );
        }
    }
}
