//! Tests from the facts to the messages, second by second.

use std::collections::BTreeSet;

use cluster::GroupKey;
use diagnosis::facts::Tally;
use diagnosis::forks::{Component, Gap};
use diagnosis::samples::{healthy, restart, tally};
use diagnosis::status::Change;
use diagnosis::validator_status::CredentialKind;
use diagnosis::{Facts, Readiness};
use duty::Reason;
use duty::beacon_nodes::Condition;
use earnings::{Proposal, Summary};
use eth::{Fork, Genesis, Preset, Slot, Spec, ValidatorIndex};

use super::super::situation::Sources;
use super::*;

const START: u64 = 12_000;
const NOTHING: [&str; 0] = [];

/// A node of a healthy cluster of four. Slots have 12 seconds, and epochs 8 slots.
struct Node {
    scheduler: AlertScheduler,
    now: u64,
    started: u64,
    blind_until: Slot,
    facts: Facts,
    peer_names: [String; 4],
    earnings: Summary,
    validators: Vec<ValidatorSummary>,
    own_exits: BTreeSet<GroupKey>,
    messages: Vec<Message>,
}

impl Node {
    fn new() -> Node {
        Node {
            scheduler: AlertScheduler::new(None, START),
            now: START,
            started: 0,
            blind_until: Slot(0),
            facts: healthy(4),
            peer_names: ["a", "b", "c", "d"].map(String::from),
            earnings: Summary::default(),
            validators: Vec::new(),
            own_exits: BTreeSet::new(),
            messages: Vec::new(),
        }
    }

    fn run(&mut self, seconds: u64) -> Vec<String> {
        let genesis = Genesis {
            genesis_time: 0,
            genesis_validators_root: eth::Root::ZERO,
            genesis_fork_version: eth::Version([1; 4]),
        };
        let (spec, before) = (Spec::local(Preset::Minimal, genesis, 12_000, Fork::Fulu), self.messages.len());
        for _ in 0..seconds {
            self.now += 1;
            self.facts.nodes[0].is_too_new_to_assess = self.now < self.started + 6 * 12;
            let situation = Situation::of(Sources {
                facts: self.facts.clone(),
                peer_names: &self.peer_names,
                spec: &spec,
                slot: Slot(self.now / 12),
                blind_until: self.blind_until,
                earnings: Some(&self.earnings),
                fees: Vec::new(),
                validators: &self.validators,
                own_exits: self.own_exits.clone(),
            });
            self.blind_until = situation.blind_until;
            self.messages.extend(self.scheduler.step(self.now, &situation));
        }
        let titles = |message: &Message| {
            Vec::from_iter(message.alerts().iter().map(|alert| &alert.title[..])).join(" + ")
        };
        self.messages[before..].iter().map(titles).collect()
    }

    fn connect(&mut self, peers: &[usize], is_connected: bool) {
        peers.iter().for_each(|peer| self.facts.nodes[*peer].is_connected = is_connected);
    }

    fn restart(&mut self) {
        let stored = serde_json::to_string(self.scheduler.memory()).expect("JSON");
        (self.scheduler, self.started) =
            (AlertScheduler::new(serde_json::from_str(&stored).ok(), self.now), self.now);
    }

    fn last_text(&self) -> String {
        self.messages.last().expect("a message").text("me")
    }
}

#[test]
fn a_dead_peer_is_reported_once_with_the_margin_and_once_more_when_it_is_back() {
    let mut node = Node::new();
    node.facts.nodes[2].operator = "operator 2 (@all)".to_owned();
    node.connect(&[2], false);
    assert_eq!(node.run(24), ["Operator 2 (＠all) is offline"]);
    assert_eq!(
        node.last_text(),
        "3 of 4 nodes online, one more failure will stop the cluster.\nAsk operator 2 (＠all) to check that their node is running and \
         online.\nFrom me."
    );
    assert_eq!(node.run(7_200), NOTHING);
    node.connect(&[2], true);
    assert_eq!(node.run(13), ["Operator 2 (＠all) is back online"]);
    assert!(
        node.last_text().starts_with("4 of 4 nodes online, tolerates 1 failure.\nResolved after 2 hours")
    );
    assert_eq!(node.run(7_200), NOTHING);
}

#[test]
fn a_clean_restart_of_under_ten_slots_alerts_only_if_the_cluster_needs_that_peer() {
    for (offline, seconds, alerts) in [(&[2][..], 119, 0), (&[2], 150, 1), (&[2, 3], 30, 1)] {
        let mut node = Node::new();
        node.facts.nodes[2].may_be_restarting = true;
        node.connect(offline, false);
        assert_eq!(node.run(seconds).len(), alerts, "{offline:?} for {seconds} s");
    }
}

#[test]
fn a_peer_that_could_not_sign_is_not_back_just_because_either_node_has_restarted() {
    let mut node = Node::new();
    node.facts.nodes[1].says_unable = true;
    assert_eq!(node.run(60), ["Operator 1 is online but unable to sign"]);
    assert!(
        serde_json::to_string(node.scheduler.memory())
            .expect("JSON")
            .contains(r#""is_of_running_peer":true"#)
    );

    node.restart();
    node.facts.nodes[1].says_unable = false;
    restart(&mut node.facts, &[1]);
    assert_eq!(node.run(200), NOTHING);

    node.facts.nodes = healthy(4).nodes;
    assert_eq!(node.run(15), ["Operator 1 is back online"]);
}

#[test]
fn the_brake_is_reported_at_once_ends_no_other_problem_and_hides_no_dead_peer() {
    let mut node = Node::new();
    node.facts.nodes[1].says_unable = true;
    assert_eq!(node.run(60), ["Operator 1 is online but unable to sign"]);
    node.facts.readiness = Readiness::Brake;
    node.facts.nodes.iter_mut().for_each(|node| node.says_unable = true);
    assert_eq!(node.run(10), ["Slashing detected: this node has stopped attesting and proposing"]);
    assert_eq!(node.run(600), NOTHING);
    node.connect(&[2], false);
    assert_eq!(node.run(600), ["Operator 2 is offline"]);
}

#[test]
fn what_happens_together_is_one_message_with_the_worst_first() {
    let mut node = Node::new();
    node.connect(&[2], false);
    node.run(2);
    node.connect(&[3], false);
    assert_eq!(
        node.run(60),
        ["Cluster down: 2 of 4 nodes online, 3 needed + Operator 2 is offline + Operator 3 is offline"]
    );
}

#[test]
fn a_standstill_is_one_short_message_and_ends_only_when_the_restarted_nodes_sign() {
    let mut node = Node::new();
    with_stages(&mut node, &[Stage::Activating]);
    node.connect(&[2, 3], false);
    let lost = |slot| Tally { reason: Some(Reason::Undecided), is_in_outage: true, ..tally(slot, 0) };
    node.facts.attestations = vec![lost(1_006), lost(1_005)];
    node.run(30);
    assert_eq!(
        node.last_text(),
        "Contact the operators of the failed nodes now. Never start a second copy of a node.\n\
         Operator 2 is offline.\nOperator 3 is offline.\nFrom me."
    );
    assert_eq!(with_stages(&mut node, &[Stage::Active]), "");
    node.facts.blocks = vec![lost(1_006)];
    assert_eq!(node.run(60), ["Block missed in slot 1006"]);
    assert!(node.last_text().ends_with("\nToo few nodes were online.\nFrom me."));
    restart(&mut node.facts, &[2, 3]);
    assert_eq!(
        node.run(2 * 96),
        ["Validator 0 is now active", "Operator 2 is back online + Operator 3 is back online"]
    );
    node.facts.nodes = healthy(4).nodes;
    assert_eq!(node.run(600), ["The cluster is back online"]);
}

#[test]
fn a_start_is_reported_only_if_it_does_not_end() {
    for (nodes, title) in [
        (&[0][..], "This node cannot perform its duties"),
        (&[2, 3], "The cluster is still waiting for nodes to start"),
    ] {
        let mut node = Node::new();
        restart(&mut node.facts, nodes);
        assert_eq!(node.run(5 * 96), NOTHING);
        assert_eq!(node.run(10), [title]);
    }
}

#[test]
fn a_restart_of_all_nodes_causes_no_alarm_but_crashing_again_and_again_does() {
    let mut node = Node::new();
    node.restart();
    node.connect(&[1, 2, 3], false);
    node.facts.readiness = Readiness::LedgerUnwitnessed;
    node.run(15);
    node.connect(&[1, 2, 3], true);
    node.run(2 * 96);
    node.facts.readiness = Readiness::Ready;
    node.run(600);
    assert_eq!(node.messages, []);
    for _ in 0..4 {
        node.connect(&[1], false);
        node.run(8);
        node.connect(&[1], true);
        node.run(5);
    }
    assert_eq!(node.messages.len(), 1);
}

#[test]
fn a_restart_repeats_nothing_and_still_reports_the_end() {
    let mut node = Node::new();
    node.facts.is_split = true;
    node.earnings.proposals = vec![Proposal { slot: 1_001, time: START + 12, ..Proposal::default() }];
    assert_eq!(node.run(60), ["Block proposed in slot 1001", "Chain split detected"]);
    node.restart();
    // A node needs some slots to see a split.
    node.facts.is_split = false;
    assert_eq!(node.run(48), NOTHING);
    node.facts.is_split = true;
    assert_eq!(node.run(600), NOTHING);
    node.restart();
    node.facts.is_split = false;
    assert_eq!(node.run(600), ["The beacon nodes agree again"]);
}

#[test]
fn a_peer_that_did_not_sign_has_to_sign_before_that_problem_is_over() {
    let mut node = Node::new();
    node.facts.nodes[1].signed = vec![(Slot(9), false), (Slot(1), false)];
    assert_eq!(node.run(2 * 96), NOTHING, "it may have just started");
    assert_eq!(node.run(9), ["Operator 1 is not signing"]);
    node.restart();
    node.facts.nodes[1].signed.clear();
    assert_eq!(node.run(600), NOTHING);
    node.facts.nodes[1].signed.push((Slot(99), true));
    assert_eq!(node.run(20), ["Operator 1 is signing again"]);
}

#[test]
fn a_dead_peer_that_was_replaced_is_not_called_back() {
    let mut node = Node::new();
    node.connect(&[3], false);
    assert_eq!(node.run(60).len(), 1);
    node.restart();
    node.peer_names[3] = "e".to_owned();
    node.connect(&[3], true);
    assert_eq!(node.run(600), NOTHING);
}

#[test]
#[ignore = "takes over five seconds"]
fn flapping_at_any_pace_causes_few_messages() {
    for (down, up) in [(5, 5), (30, 20), (30, 100), (60, 600), (600, 1_900)] {
        let mut node = Node::new();
        while node.now < START + 4 * 3_600 {
            node.connect(&[1], false);
            node.run(down);
            node.connect(&[1], true);
            node.run(up);
        }
        node.run(3_700);
        assert!((2..=8).contains(&node.messages.len()), "{down} and {up}: {}", node.messages.len());
        assert_eq!(node.messages.last().map(Message::title), Some("Operator 1 is back online"));
    }
}

#[test]
fn a_storm_of_events_stays_within_the_daily_limit_loses_nothing_and_delays_no_standstill() {
    let mut node = Node::new();
    for slot in 1_001..1_301 {
        node.earnings.proposals.insert(0, Proposal { slot, time: node.now, ..Proposal::default() });
        node.earnings.proposals.truncate(50);
        node.run(30);
    }
    assert!(node.messages.len() as u64 <= BURST + 300 * 30 / REFILL_S);
    const { assert!(BURST + 86_400 / REFILL_S <= 250) };
    node.connect(&[1, 2], false);
    assert!(node.run(24).concat().contains("Cluster down"));
    let sent = node.messages.iter().flat_map(Message::alerts).filter(|alert| alert.state == State::Event);
    assert_eq!(sent.count(), 300);
}

#[test]
fn a_node_that_waits_for_its_only_beacon_node_says_so_once() {
    let mut node = Node::new();
    let waited = (START..START + 60).filter_map(|now| node.scheduler.step(now, &Situation::starting(false)));
    let texts: Vec<String> =
        waited.map(|message| format!("{}\n{}", message.title(), message.text("me"))).collect();
    assert_eq!(
        texts,
        [
            "This node cannot perform its duties\nNo beacon node is responding. Check that the beacon node is running and \
             that --beacon-node-endpoints is correct.\nFrom me."
        ]
    );
    node.now += 60;
    node.facts.beacon_nodes[0].1 = Condition::Behind;
    assert_eq!(node.run(600), NOTHING);
    node.facts.beacon_nodes[0].1 = Condition::Healthy;
    assert_eq!(node.run(20), ["This node is working again"]);
}

#[test]
fn one_lost_vote_is_no_alert_and_two_are() {
    let mut node = Node::new();
    node.facts.attestations.insert(0, tally(10, 0));
    assert_eq!(node.run(600), NOTHING);
    node.facts.attestations.insert(0, Tally { is_left_out: true, ..tally(11, 0) });
    assert_eq!(node.run(600), ["Attestations are being missed"]);
    assert!(node.last_text().contains("not included on chain"));
    node.facts.attestations.insert(0, tally(12, 1));
    assert_eq!(node.run(20), ["Attestations are succeeding again"]);
}

fn missed_block() -> Tally {
    Tally { reason: Some(Reason::PartialsMissing), ..tally(1_000, 0) }
}

#[test]
fn a_node_whose_beacon_node_lags_does_not_call_the_duties_of_its_peers_missed() {
    let mut node = Node::new();
    node.facts.blocks = vec![missed_block()];
    assert_eq!(node.run(48), NOTHING);
    node.facts.attestations = vec![tally(1_003, 0), tally(1_002, 0)];
    node.facts.nodes[0].beacon_node = Some(Condition::Behind);
    (node.facts.beacon_nodes[0].1, node.facts.readiness) = (Condition::Behind, Readiness::BeaconNodeSyncing);
    assert_eq!(node.run(60), ["This node cannot perform its duties"]);
    assert!(node.last_text().contains("Check its execution client and peer count"));
    node.facts = Facts { blocks: node.facts.blocks, attestations: node.facts.attestations, ..healthy(4) };
    assert_eq!(node.run(600), ["This node is working again"]);
}

#[test]
fn a_missed_block_names_who_was_away_or_the_relay() {
    let mut node = Node::new();
    let away = Some("operator 1 and operator 2".to_owned());
    node.facts.blocks = vec![Tally { is_in_outage: true, away, ..missed_block() }];
    assert_eq!(node.run(100), ["Block missed in slot 1000"]);
    assert!(node.last_text().contains("operator 1 and operator 2 did not respond"), "{}", node.last_text());

    let steps = diagnosis::BlockSteps { needs_relay: true, published_ms: Some(900), ..Default::default() };
    let (slot, steps) = (1_005, Some(steps));
    node.earnings.proposals =
        vec![Proposal { slot, time: 12 * slot, is_missed: true, steps, ..Proposal::default() }];
    assert_eq!(node.run(9_000), ["Block missed in slot 1005"]);
    assert!(node.last_text().contains("the MEV relay did not get it on chain"), "{}", node.last_text());
}

#[test]
fn a_block_is_reported_once_with_its_reason_or_its_reward() {
    let mut node = Node::new();
    node.facts.blocks = vec![tally(1_001, 1), missed_block()];
    assert_eq!(node.run(100), ["Block missed in slot 1000"]);
    assert!(node.last_text().contains(Reason::PartialsMissing.text()));
    let proposal = |slot| Proposal { slot, time: 12 * slot, validator: 7, ..Proposal::default() };
    node.earnings.proposals = vec![
        Proposal { consensus_gwei: Some(45_000_000), execution_gwei: Some(12_300_000), ..proposal(1_001) },
        Proposal { is_missed: true, ..proposal(1_000) },
        proposal(999),
    ];
    assert_eq!(node.run(9_000), ["Block proposed in slot 1001"]);
    assert!(
        node.last_text()
            .contains("Validator 7 earned 0.0450 ETH. The fee recipient should receive 0.0123 ETH.")
    );
}

#[test]
fn a_filling_disk_is_reported_again_when_it_is_nearly_full() {
    let mut node = Node::new();
    let mut with = |megabytes: u64| {
        node.facts.free_bytes = Some(megabytes * 1_000_000);
        node.run(60).concat()
    };
    assert_eq!(
        [2_000, 1_000, 100, 1_000, 3_000].map(&mut with),
        [
            "Low disk space: 2000 MB free",
            "",
            "Low disk space: 100 MB free",
            "",
            "Disk space is sufficient again"
        ]
    );
}

#[test]
fn a_change_and_a_backup_are_reported_when_they_wait_and_not_when_the_operator_has_acted() {
    let mut node = Node::new();
    node.facts.changes.push(Change {
        kind: Default::default(),
        stage: Default::default(),
        restarts_nodes: false,
        declined: Vec::new(),
        created_s: 0,
        id: "a".to_owned(),
        title: "exit\n@here".to_owned(),
        author: "operator 1".to_owned(),
        state: String::new(),
        is_closed: false,
        waits_for_me: true,
        approved: Vec::new(),
        ..Change::default()
    });
    assert_eq!(node.run(600), ["Approval needed: exit ＠here"]);
    assert!(node.last_text().contains("`phalanx approve "));
    node.facts.changes[0].waits_for_me = false;
    node.facts.backup_need = Some(diagnosis::facts::BackupNeed::NoBackup);
    assert_eq!(node.run(4_000), ["Backup needed"]);
    node.facts.backup_need = None;
    assert_eq!(node.run(600), NOTHING);
    assert!(node.scheduler.memory().problems.is_empty());
}

/// Sets the validators to these stages, and returns the alerts sent within the next minute.
fn with_stages(node: &mut Node, stages: &[Stage]) -> String {
    let validator = |(index, stage): (u64, &Stage)| ValidatorSummary {
        key: GroupKey(eth::PublicKeyBytes([index as u8; 48])),
        index: (*stage > Stage::Queued).then_some(ValidatorIndex(index)),
        stage: *stage,
        next: None,
        balance: 0,
        queued: 0,
        withdrawal_address: None,
        credentials: CredentialKind::Execution,
        consolidates_into: None,
        fee_recipient: eth::Address([0; 20]),
    };
    node.validators = (0..).zip(stages).map(validator).collect();
    node.run(60).concat()
}

#[test]
fn new_stages_are_reported_together_also_across_a_restart_and_a_gap() {
    let (mut node, with) = (Node::new(), with_stages);
    assert_eq!(with(&mut node, &[Stage::Queued, Stage::Queued, Stage::Active]), "");
    node.restart();
    assert_eq!(with(&mut node, &[]) + &with(&mut node, &[Stage::Unknown, Stage::Queued, Stage::Active]), "");
    assert_eq!(
        with(&mut node, &[Stage::Active, Stage::Active, Stage::Exiting, Stage::Unpaid]),
        "2 validators are now active + Validator 2 is now exiting"
    );
}

#[test]
fn a_payment_and_the_operators_own_exit_are_no_event_and_no_title_has_a_whole_key() {
    let mut node = Node::new();
    node.own_exits.insert(GroupKey(eth::PublicKeyBytes([0; 48])));
    let summary = [
        Stage::Unpaid,
        Stage::Underpaid,
        Stage::Queued,
        Stage::Activating,
        Stage::Active,
        Stage::Exiting,
        Stage::Exited,
    ];
    assert_eq!(
        summary.map(|stage| with_stages(&mut node, &[stage])),
        [
            "",
            "Validator 0x0000000000… is now partially deposited",
            "",
            "",
            "Validator 0 is now active",
            "",
            "Validator 0 is now exited"
        ]
    );
}

#[test]
fn the_stored_memory_keeps_its_format() {
    let sample = r#"{"since":1,"nodes":["a"],"troubles":{"node/2":{"began":2,"level":"poor","ending":"It is back"}},"news":{"block/9/missed":3},"stages":["active"]}"#;
    let memory: Memory = serde_json::from_str(sample).expect("it is read");
    assert_eq!(serde_json::to_string(&memory).expect("JSON"), sample);
}

#[test]
fn the_alert_for_gloas_comes_once_for_each_component_and_ends_with_the_last_gap() {
    let mut node = Node::new();
    node.facts.forks = diagnosis::samples::scheduled(&[(Fork::Gloas, 0)]);
    for (component, messages) in
        [(Component::Builder, 1), (Component::RemoteSigner, 1), (Component::Builder, 0)]
    {
        let name = "one".to_owned();
        let gap = if component == Component::Builder {
            Gap::BuildersNeverWin(vec![name], 9)
        } else {
            Gap::SignerRefuses(name, vec!["bids".to_owned()], Fork::Gloas)
        };
        node.facts.fork_gaps = vec![gap];
        assert_eq!(node.run(60).len(), messages, "{component:?}");
    }
    let stored = serde_json::json!(node.scheduler.memory());
    let causes = serde_json::json!(["builder", "own builder", "own remote signer", "remote signer"]);
    assert_eq!(stored["troubles"]["gloas"]["causes"], causes);
    node.facts.fork_gaps.clear();
    assert_eq!(node.run(60), ["No remaining problems found for the scheduled forks"]);
}

#[test]
fn an_unsupported_fork_gets_one_alert_before_it_and_one_when_it_begins() {
    let mut node = Node::new();
    node.facts.forks.unsupported = Some(diagnosis::samples::unsupported_fork(START + 86_400));
    (node.facts.now, node.facts.readiness) = (START, Readiness::ForkAhead);
    let [before] = &node.run(600)[..] else { panic!("{:?}", node.messages) };
    assert!(before.contains("Zeta fork, which begins on 1970-01-02"), "{before}");

    (node.facts.now, node.facts.readiness) = (START + 86_400, Readiness::ForkUnknown);
    let [after] = &node.run(1_200)[..] else { panic!("{:?}", node.messages) };
    assert!(after.contains("Zeta fork, which began on 1970-01-02"), "{after}");
}
