//! Builds `/status.json` from a node's observations.

mod beacon_nodes;
mod outlook;

use duty::{ClusterProtocol, Duty, DutyKind, Reason, Time};
use eth::{Epoch, Slot, Spec};
use qbft::PeerIndex;

use crate::explanation::readiness_text;
use crate::facts::Facts;
use crate::findings::backup_advice;
use crate::gather::{operators, roster};
use crate::history::{ChainValidator, History, Steps};
use crate::identity::Identity;
use crate::losses::{TOO_FEW_NODES, is_missed};
use crate::observations::{Observations, Program};
use crate::protocol;
use crate::status::{
    BeaconNodes, DutyStatus, Finding, Node, NodeStatus, Outcome, Outlook, Peer, Protocol, Ready, Restart,
    Subject, Validator,
};
use crate::validator_status::Stage;
use crate::verdict::diagnose;

/// An operator's partial signature counts as late if it arrives more than 1/`LATE_PART` of a slot after the median of all operators'
/// signatures for that duty. That is one second on mainnet.
const LATE_PART: u64 = 12;

const LEFT_OUT: &str = "Published but not included on chain. If it was published late, check its timeline and look for slow operators. Otherwise check \
     that the beacon node is synced and has enough peers.";

impl NodeStatus {
    /// Builds the status of this node, whose peer index is `me`. Leaves the optional `validators` field as `None`.
    pub fn of(identity: &Identity, me: usize, observed: &Observations, now: Time, spec: &Spec) -> NodeStatus {
        let facts = Facts::gather(identity, me, observed, now, spec);
        let mut verdict = diagnose(&facts);
        // A remembered failure names its own time.
        for finding in verdict.problems.iter_mut().filter(|finding| finding.failed_slot.is_none()) {
            let seen = observed.onsets.of(finding, facts.now);
            finding.since_s = Some(first_miss(finding, &facts, spec).map_or(seen, |missed| missed.min(seen)));
        }

        let operators = operators(identity, me, observed);
        let slot = spec.slot_at_ns(now.0);
        let mut peers = peers(identity, me, observed, slot, spec.slot_duration_ms);
        if let Some(own) = peers.get_mut(me) {
            let program = Program::new("Phalanx", &identity.version, &identity.git_hash);
            own.program = Some(program.to_string());
            own.version = Some(program.short_version());
            own.lock_hash = Some(identity.lock_hash);
            own.is_able = observed.is_able(now, spec, identity.validators);
            own.has_backup = Some(observed.has_backup);
        }
        let mut beacon_nodes = BeaconNodes::of(observed, &operators, me);
        if verdict.margin.able + verdict.margin.starting < verdict.margin.nodes
            && let Some(beacon_nodes) = &mut beacon_nodes
        {
            beacon_nodes.note_failed_nodes();
        }
        // A deposit in the queue is still at least six epochs away from its first duty.
        let is_idle = facts.has_no_duties() && !facts.stages.has([Stage::Activating]);
        let next = Outlook::of(&observed.history, slot, spec, Restart::of(&verdict, &facts), is_idle);

        let mut duties = Vec::new();
        // Older attestations are kept only to be counted, and other old duties only until a new one comes.
        let latest = observed.history.duties.keys().next_back().filter(|_| facts.have_duties_ended());
        let oldest = crate::history::oldest_shown(latest.map_or(slot, |duty| duty.slot.min(slot)), spec);
        for (duty, steps) in observed.history.duties.iter().rev() {
            if duty.slot < oldest {
                continue;
            }
            let mut status = duty_status(*duty, steps, slot, &observed.history, identity, &operators);
            if status.outcome == Outcome::Missed && observed.outages.covers(duty.slot, spec) {
                status.cause = Some(TOO_FEW_NODES.to_owned());
            }
            // Proposer preferences are done long before their slot, and have no place in its time line unless they were missed.
            if duty.kind != DutyKind::ProposerPreferences || status.outcome == Outcome::Missed {
                duties.push(status);
            }
        }
        NodeStatus {
            node: Node {
                name: identity.peer_name.clone(),
                operator: Some(facts.operator(me)),
                version: identity.version.clone(),
                commit: identity.git_hash.clone(),
                network: identity.network.clone(),
                cluster: identity.cluster.clone(),
                is_in_fleet: identity.is_in_fleet,
                threshold: identity.threshold,
                is_confined: observed.is_confined,
                is_reached_from_outside: observed.is_reached_from_outside,
            },
            ready: Ready {
                code: facts.readiness as i64,
                is_ready: facts.readiness.is_ready(),
                text: readiness_text(&facts),
            },
            slot,
            epoch: facts.epoch.0,
            slots_per_epoch: spec.slots_per_epoch,
            slot_ms: spec.slot_duration_ms,
            genesis_time: spec.genesis.genesis_time,
            validators: None,
            changes: facts.changes,
            backup_due: facts.backup_need.map(|need| backup_advice(need).sentences()),
            old_shares: observed.old_shares.clone(),
            removed_validators: observed.removed.as_deref().unwrap_or_default().to_vec(),
            pq_keys: observed.pq_keys.as_deref().cloned(),
            recovery: observed.recovery.clone(),
            promise_broken_by: facts.broken_trust.map(|broken| broken.builder),
            peers,
            protocol: observed.protocol.as_ref().map(|used| Protocol::of(used, identity, &operators)),
            beacon_nodes,
            next,
            duties,
            verdict,
        }
    }

    /// Adds the list of on-chain validators. It is the only part of the status that grows with the validator count.
    pub fn list_validators(&mut self, validators: &[ChainValidator]) {
        let listed = |validator: &ChainValidator| {
            let status =
                if validator.has_activated(Epoch(self.epoch)) { "active_ongoing" } else { validator.status };
            Validator {
                index: validator.index,
                key: validator.key.to_string(),
                status: status.to_owned(),
                balance_gwei: validator.balance_gwei,
                is_slashed: validator.is_slashed,
            }
        };
        self.validators = Some(validators.iter().map(listed).collect());
    }
}

/// Returns when the present run of missed duties began, in Unix seconds. A finding about them appears only after several misses.
fn first_miss(finding: &Finding, facts: &Facts, spec: &Spec) -> Option<u64> {
    let tallies = match finding.key {
        Subject::Duties => facts.tallies(DutyKind::Attester),
        Subject::Loss(kind) => facts.tallies(kind),
        _ => return None,
    };

    let first = tallies.iter().take_while(|tally| is_missed(tally) && !tally.is_unknown).last()?;
    Some(spec.genesis.genesis_time.saturating_add_signed(spec.slot_start_ns(first.slot) / 1_000_000_000))
}

impl Protocol {
    fn of(used: &ClusterProtocol, identity: &Identity, operators: &[String]) -> Protocol {
        let name = |node| name_of(&identity.peers, node);
        let mut lines = vec![format!("The cluster is using {}.", protocol::title(used))];
        lines.extend(protocol::fixes(used, |node| name_of(operators, node)));
        Protocol {
            name: String::from(if protocol::is_fast(used) { "fast" } else { "charon" }),
            old_peers: used.old_peers.iter().copied().map(name).collect(),
            full_block_nodes: used.full_block_nodes.iter().copied().map(name).collect(),
            lines,
        }
    }
}

fn peers(identity: &Identity, me: usize, observed: &Observations, slot: Slot, slot_ms: u64) -> Vec<Peer> {
    // Of a duty that nobody signed, or that is being signed, no peer is missing.
    let past = observed.history.duties.iter().filter(|(duty, _)| duty.slot < slot).map(|(_, steps)| steps);
    let counted: Vec<&Steps> =
        past.filter(|steps| !steps.signers.is_empty() && !steps.are_peers_excused).collect();
    let mut peers = Vec::new();
    for (index, operator) in (0..=u8::MAX).map(PeerIndex).zip(roster(identity, me, observed).all()) {
        let delays: Vec<i64> = counted.iter().filter_map(|steps| steps.delay_of(index.0)).collect();
        let mut peer = Peer {
            name: name_of(&identity.peers, index),
            operator: Some(operator.to_string()),
            nickname: operator.chosen_name().unwrap_or_default().to_owned(),
            program: observed.peers.program(index).map(ToString::to_string),
            version: observed.peers.program(index).map(Program::short_version),
            is_me: usize::from(index.0) == me,
            is_connected: observed.connected.contains(&index),
            signed: delays.len(),
            expected: counted.len(),
            late: delays.iter().filter(|delay| **delay > (slot_ms / LATE_PART) as i64).count(),
            ..Peer::default()
        };
        let ping = observed
            .pings
            .get(&index)
            .filter(|_| peer.is_connected && observed.liveness.is_responding(index));
        peer.ping_ms = ping.map(|ping| (ping.as_secs_f64() * 1_000.0).round() as u64);
        peer.problem = problem(&peer).map(str::to_owned);
        if let Some(report) = observed.peers.get(index) {
            let awaits_our_lock =
                report.lock_hash != identity.lock_hash && report.next_lock_hash == Some(identity.lock_hash);
            peer.is_switching =
                peer.is_connected && awaits_our_lock && !observed.other_locks.contains(&index);
            peer.lock_hash = Some(report.lock_hash);
            peer.is_able = report.is_able.filter(|_| peer.is_connected);
            peer.has_backup = report.has_backup;
            peer.moves_validators = report.moves_validators;
            peer.makes_pq_keys = report.makes_pq_keys;
            peer.builder_api = Some(report.builder_api);
        }
        peers.push(peer);
    }
    peers
}

fn problem(peer: &Peer) -> Option<&'static str> {
    if !peer.is_me && !peer.is_connected {
        Some("not connected")
    } else if 4 * peer.signed < 3 * peer.expected {
        Some("misses duties")
    } else if 4 * peer.late > peer.signed {
        Some("late")
    } else {
        None
    }
}

fn name_of(names: &[String], node: PeerIndex) -> String {
    names.get(usize::from(node.0)).cloned().unwrap_or_default()
}

fn duty_status(
    duty: Duty,
    steps: &Steps,
    now: Slot,
    history: &History,
    identity: &Identity,
    operators: &[String],
) -> DutyStatus {
    // The reasons only say where this node stopped. Readers take them as proof that the duty was missed.
    let outcome = steps.outcome(duty.slot, now);
    let missed = if outcome == Outcome::Unknown { &Default::default() } else { &steps.missed };

    let has_leader_failed = missed.contains(&Reason::LeaderDidNotPublish);
    let failed_leader = if has_leader_failed { history.leader_of_block(duty.slot) } else { None };
    // A node that has just started may publish for validators before it knows their duties.
    let done = steps.done.min(steps.expected);
    DutyStatus {
        slot: duty.slot,
        kind: duty.kind.name().to_owned(),
        outcome,
        fetched: steps.fetched,
        decided: steps.decided,
        round: steps.round,
        signed: steps.signed,
        complete: steps.complete,
        published: steps.published,
        expected: steps.expected,
        done,
        missed: missed.iter().map(|reason| reason.code().to_owned()).collect(),
        signers: steps.signers.clone(),
        signed_by: steps.signed_by.clone(),
        included: Some(steps.inclusion.included.min(done)),
        included_in: steps.inclusion.included_in,
        left_out: Some(steps.inclusion.left_out),
        left_out_help: if steps.inclusion.left_out > 0 { Some(LEFT_OUT.to_owned()) } else { None },
        cause: None,
        reasons: missed
            .iter()
            .map(|reason| (reason.code().to_owned(), reason.text_for(duty.kind).to_owned()))
            .collect(),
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
        let signed_by = std::collections::BTreeMap::from([(0, 4_000), (1, 4_900), (2, 6_000)]);
        let steps = Steps { signers: signed_by.keys().copied().collect(), signed_by, ..Steps::default() };
        let mut observed = Observations::new(0, Time(0));
        observed.history.duties.insert(Duty::new(Slot(7), DutyKind::Attester), steps);
        observed.connected = [1, 2, 3].map(PeerIndex).into();
        let peers = peers(&identity, 0, &observed, Slot(8), 12_000);
        let problems: Vec<_> = peers.iter().map(|peer| peer.problem.as_deref()).collect();
        assert_eq!(problems, [None, None, Some("late"), Some("misses duties"), Some("not connected")]);
    }

    #[test]
    fn the_protocol_names_who_holds_the_cluster_back_and_the_fix() {
        let identity = Identity { peers: ["a", "b", "<c>"].map(String::from).into(), ..Identity::default() };
        let operators = operators(&identity, 0, &Observations::new(0, Time(0)));
        let shown = |used| serde_json::to_value(Protocol::of(&used, &identity, &operators)).expect("JSON");
        let lines = ["The cluster is using the fast protocol."];
        assert_eq!(
            shown(ClusterProtocol::default()),
            serde_json::json!({ "name": "fast", "old_peers": [], "full_block_nodes": [], "lines": lines })
        );
        let lines = [
            "The cluster is using Charon's protocol.",
            "Running Charon: operator 1 (b), operator 2 (<c>). Once they upgrade, the cluster will switch to the \
             fast protocol automatically.",
            "Full blocks are required by: operator 0 (a). Blocks with many blobs may be late. They should remove --full-blocks once \
             their validator client can sign blinded blocks.",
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
    fn missed_duties_date_from_the_first_miss_in_a_row() {
        use crate::samples::{healthy, spec, tally};

        let facts = Facts { attestations: vec![tally(30, 0), tally(20, 0), tally(10, 1)], ..healthy(4) };
        let since = |key| first_miss(&Finding { key, ..Finding::default() }, &facts, &spec());
        let time = spec().genesis.genesis_time + 20 * spec().slot_duration_ms / 1_000;
        assert_eq!([since(Subject::Loss(DutyKind::Attester)), since(Subject::Backup)], [Some(time), None]);
    }

    #[test]
    fn no_more_is_done_or_included_than_was_expected() {
        let inclusion = crate::history::Inclusion { included: 3, ..Default::default() };
        let steps = Steps { expected: 2, done: 3, inclusion, ..Steps::default() };
        let duty = Duty::new(Slot(7), DutyKind::Attester);
        let shown = duty_status(duty, &steps, Slot(9), &History::default(), &Identity::default(), &[]);
        assert_eq!((shown.done, shown.included), (2, Some(2)));
    }

    #[test]
    fn an_unobserved_duty_is_unknown_and_has_no_reasons_unless_the_chain_lacks_it() {
        let shown = |done, left_out| {
            let inclusion = crate::history::Inclusion { left_out, ..Default::default() };
            let missed = [Reason::PublicationFailed].into();
            let steps =
                Steps { expected: 2, done, missed, inclusion, is_unobserved: true, ..Steps::default() };
            let duty = Duty::new(Slot(7), DutyKind::Attester);
            let status = duty_status(duty, &steps, Slot(9), &History::default(), &Identity::default(), &[]);
            let json = serde_json::to_value(status).expect("JSON");
            format!("{} {}", json["outcome"], json["missed"])
        };

        assert_eq!([shown(0, 0), shown(1, 0)], [r#""unknown" null"#; 2]);
        assert_eq!(shown(1, 1), r#""missed" ["publication_failed"]"#);
    }

    #[test]
    fn a_leader_is_named_only_if_it_did_not_publish() {
        let identity = Identity { peers: ["a", "b"].map(String::from).into(), ..Identity::default() };
        let [block, payload] = [DutyKind::Proposer, DutyKind::Payload].map(|kind| Duty::new(Slot(7), kind));
        let led = Steps { leader: Some(PeerIndex(1)), ..Steps::default() };
        let known = History { duties: [(block, led)].into(), ..History::default() };
        for (reason, leader) in [(Reason::LeaderDidNotPublish, Some("b")), (Reason::PartialsMissing, None)] {
            let steps = Steps { missed: [reason].into(), ..Steps::default() };
            assert_eq!(
                duty_status(payload, &steps, Slot(9), &known, &identity, &[]).failed_leader.as_deref(),
                leader
            );
        }
    }
}
