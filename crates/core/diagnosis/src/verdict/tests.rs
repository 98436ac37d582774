//! Tests of the verdict.

use duty::beacon_nodes::Condition;
use eth::{Difference, Epoch, Slot};
use reconfiguration::lifecycle::SharesState;

use super::*;
use crate::attempts::{Fault, Miss};
use crate::facts::{Age, ForkDissent, Move, NodeFacts, Way};
use crate::risk::Degradation;
use crate::samples::{fail, healthy, restart, tally};
use crate::status::Restart;
use crate::validator_status::NextStage;

fn shown(nodes: usize, change: impl FnOnce(&mut Facts)) -> String {
    let mut facts = healthy(nodes);
    change(&mut facts);
    let verdict = diagnose(&facts);
    format!(
        "{:?}, {}: {}",
        verdict.level,
        if verdict.is_working { "working" } else { "stopped" },
        verdict.title
    )
}

pub(super) fn advice(verdict: &Verdict) -> Vec<String> {
    verdict.to_do().map(|finding| finding.help.clone()).collect()
}

const NO_MARGIN: &str = "Poor, working: 3 of 4 nodes working, one more failure will stop the cluster";
const SAFE: &str = "Good, working: Healthy";

#[test]
fn the_verdict_keeps_its_keys_and_has_the_margin() {
    let mut facts = healthy(3);
    facts.nodes[2].is_connected = false;
    let node = |position, state, text| serde_json::json!({ "operator": format!("operator {position}"), "state": state, "text": text });
    let help = "Ask operator 2 to check that their node is running and online.";
    let margin = "2 of 3 nodes online, one more failure will stop the cluster";
    assert_eq!(
        serde_json::to_value(diagnose(&facts)).expect("JSON"),
        serde_json::json!({
            "level": "poor", "title": margin,
            "state": "working", "is_working": true, "is_earning": true, "can_sign": true,
            "facts": [
                "Operator 2 is offline", "1 validator active", "1 of 1 attestation succeeded in recent epochs",
                "Gloas fork: not scheduled on this network",
            ],
            "fork": "gloas", "gloas": "untested", "gloas_text": "not scheduled on this network",
            "margin": { "nodes": 3, "able": 2, "starting": 0, "needed": 2, "text": margin },
            "nodes": [node(0, "able", "works"), node(1, "able", "works"), node(2, "disconnected", "is offline")],
            "troubles": [{
                "key": "node/2", "level": "poor", "title": "Operator 2 is offline",
                "cause": "Operator 2 is offline.", "consequence": "One more failure will stop the cluster.",
                "step": help, "remedy": help,
            }],
            "tasks": [],
        })
    );
}

#[test]
fn the_margin_says_how_many_failures_are_left() {
    let text = |nodes, able: usize| {
        let mut facts = healthy(nodes);
        facts.nodes[able..].iter_mut().for_each(|node| node.is_connected = false);
        diagnose(&facts).margin.text
    };
    assert_eq!(text(4, 4), "4 of 4 nodes online, tolerates 1 failure");
    assert_eq!(text(10, 9), "9 of 10 nodes online, tolerates 2 more failures");
    assert_eq!(text(2, 2), "2 of 2 nodes online, one failure will stop the cluster");
    assert_eq!(text(4, 2), "2 of 4 nodes online, 3 needed");
    assert_eq!([1, 2, 4].map(|nodes| shown(nodes, |_| {})), [SAFE; 3]);
}

#[test]
fn a_peer_that_is_gone_frozen_unable_lagging_or_not_signing_costs_the_margin() {
    let faults: [fn(&mut NodeFacts); 5] = [
        |node| node.is_connected = false,
        |node| node.is_silent = true,
        |node| node.says_unable = true,
        |node| node.beacon_node = Some(Condition::Behind),
        |node| node.signed = vec![(Slot(9), false), (Slot(7), false), (Slot(6), true)],
    ];
    let offline = NO_MARGIN.replace("nodes working", "nodes online");
    assert_eq!(
        faults.map(|fault| shown(4, |facts| fault(&mut facts.nodes[2]))),
        [&offline, &offline, NO_MARGIN, NO_MARGIN, NO_MARGIN]
    );
    let two_lost = vec![(Slot(9), false), (Slot(8), false), (Slot(7), true), (Slot(6), false)];
    assert_eq!(shown(4, |facts| facts.nodes[2].signed = two_lost), SAFE);
}

#[test]
fn too_few_peers_stop_the_cluster_at_once_and_the_others_are_not_blamed() {
    for readiness in [Readiness::Ready, Readiness::TooFewPeers, Readiness::LedgerUnwitnessed] {
        let mut facts = Facts { readiness, ..healthy(4) };
        facts.nodes[1].says_unable = true;
        (facts.nodes[2].is_connected, facts.nodes[3].is_silent) = (false, true);
        let verdict = diagnose(&facts);
        assert_eq!(verdict.title, "Cluster down: 2 of 4 nodes online, 3 needed");
        assert_eq!((verdict.level, verdict.is_working), (Level::Wrong, false));
        let subjects: Vec<Subject> = verdict.problems.iter().map(|finding| finding.key).collect();
        assert_eq!(subjects, [Subject::Standstill, Subject::Peer(2), Subject::Peer(3)]);
    }
}

#[test]
fn a_node_without_any_peer_does_not_claim_to_know_that_the_cluster_stands_still() {
    let alone = |readiness| {
        shown(4, |facts| {
            facts.readiness = readiness;
            facts.nodes.iter_mut().for_each(|node| node.is_connected = false);
        })
    };
    assert!(
        alone(Readiness::Ready)
            .starts_with("Wrong, stopped: Either this node is disconnected or the cluster is down")
    );
    assert_eq!(alone(Readiness::SharesExpired), "Wrong, stopped: This node is not ready");
}

#[test]
fn lagging_beacon_nodes_have_stopped_the_cluster_only_once_a_vote_is_missed() {
    let with_latest = |succeeded| {
        shown(4, |facts| {
            facts.nodes[2..].iter_mut().for_each(|node| node.beacon_node = Some(Condition::Behind));
            facts.attestations.insert(0, tally(10, succeeded));
        })
    };
    assert_eq!(with_latest(1), "Wrong, working: The cluster may stop at any moment");
    assert_eq!(with_latest(0), "Wrong, stopped: Cluster down: 2 of 4 nodes working, 3 needed");
}

#[test]
fn the_worst_problem_gives_the_title() {
    assert_eq!(shown(4, |facts| facts.is_split = true), "Wrong, working: Chain split detected");
    assert_eq!(
        shown(4, |facts| (facts.is_split, facts.readiness) = (true, Readiness::BeaconNodeSyncing)),
        "Wrong, stopped: This node is not ready"
    );
    assert_eq!(
        shown(4, |facts| (facts.slashed, facts.is_split) = (1, true)),
        "Wrong, working: 1 of 1 validator slashed"
    );
    assert_eq!(
        shown(4, |facts| fail(facts, Fault::Missed(Miss::LeftOut))),
        "Poor, working: The last block proposal was missed"
    );
    assert_eq!(shown(4, |facts| facts.attestations.push(tally(8, 0))), "Good, working: Healthy");
    assert_eq!(shown(4, |facts| facts.attestations = vec![tally(8, 0)]), "Poor, working: Missed duties");
    assert_eq!(
        shown(4, |facts| facts.beacon_nodes.push(("http://two".to_owned(), Condition::Behind))),
        "Poor, working: Beacon node http://two is behind the chain"
    );
    assert_eq!(shown(4, |facts| facts.active = 0), "Poor, working: No active validators");
    assert_eq!(
        shown(4, |facts| facts.attestations.clear()),
        "Poor, working: Waiting for the first attestation"
    );
}

#[test]
fn a_peer_with_another_lock_counts_as_failed_on_both_sides() {
    for is_connected in [true, false] {
        let mut facts = healthy(4);
        (facts.nodes[2].has_other_lock, facts.nodes[2].is_connected) = (true, is_connected);
        let verdict = serde_json::to_value(diagnose(&facts)).expect("JSON");
        assert_eq!(verdict["title"], "3 of 4 nodes working, one more failure will stop the cluster");
        assert_eq!(verdict["nodes"][2]["state"], "other_lock");
        assert_eq!(verdict["troubles"][0]["title"], "Operator 2 is using a different cluster lock");
    }
    let outdated = shown(4, |facts| facts.nodes[1..].iter_mut().for_each(|node| node.has_other_lock = true));
    assert_eq!(outdated, "Wrong, working: This node's cluster lock differs from the one used by 3 peers");
}

#[test]
fn a_node_that_has_seen_no_attestation_yet_still_knows_that_the_cluster_stands_still() {
    let two_unable = shown(4, |facts| {
        facts.nodes[2..].iter_mut().for_each(|node| node.says_unable = true);
        facts.attestations.clear();
    });
    assert_eq!(two_unable, "Wrong, stopped: Cluster down: 2 of 4 nodes working, 3 needed");
}

#[test]
fn what_peers_said_during_an_outage_is_no_alarm_for_the_node_that_ends_it() {
    let back = shown(4, |facts| {
        restart(facts, &[0]);
        facts.nodes[1..3].iter_mut().for_each(|node| node.says_unable = true);
        facts.is_quorum_new = true;
    });
    assert_eq!(back, "Poor, stopped: Starting: attesting from 01:00:45 UTC");
}

#[test]
fn a_start_excuses_a_peer_only_for_a_while() {
    let state = |age, says_unable| {
        let mut facts = healthy(4);
        let signed = vec![(Slot(9), false), (Slot(1), false)];
        facts.nodes[1] = NodeFacts { age, says_unable, signed, ..facts.nodes[1].clone() };
        diagnose(&facts).nodes[1].state
    };
    let ages = [Age::Connecting, Age::Waiting, Age::Settled];
    assert_eq!(ages.map(|age| state(age, true)), [NodeState::Starting, NodeState::Unable, NodeState::Unable]);
    assert_eq!(
        ages.map(|age| state(age, false)),
        [NodeState::Starting, NodeState::Starting, NodeState::NotSigning]
    );
}

#[test]
fn the_words_of_each_scene_are_those_of_the_snapshot() {
    fn next(stage: Stage, time: u64, is_fixed: bool) -> Option<NextStage> {
        Some(NextStage { stage, time: Some(time), is_fixed })
    }
    fn idle(facts: &mut Facts, stage: Stage, next: Option<NextStage>) {
        (facts.active, facts.attestations, facts.stages) =
            (0, Vec::new(), [(stage, next)].into_iter().collect());
    }
    type Scene = (&'static str, fn(&mut Facts));
    let scenes: [Scene; 12] = [
        ("all is well", |_| {}),
        ("this node has just started, and has met one peer", |facts| {
            facts.nodes[2..]
                .iter_mut()
                .for_each(|node| (node.is_connected, node.has_reported) = (false, false));
            (facts.nodes[0].age, facts.attestations) = (Age::Connecting, Vec::new());
            (facts.readiness, facts.wait) = (Readiness::LedgerUnwitnessed, Some(Wait::Ledger(None)));
        }),
        ("this node waits for its first epoch", |facts| restart(facts, &[0])),
        ("it does so while a peer is dead", |facts| {
            restart(facts, &[0]);
            facts.nodes[3].is_connected = false;
        }),
        ("one peer was restarted", |facts| restart(facts, &[2])),
        ("two dead peers were restarted", |facts| {
            restart(facts, &[2, 3]);
            facts.attestations.insert(0, tally(10, 0));
        }),
        ("one peer is dead", |facts| facts.nodes[3].is_connected = false),
        ("two peers are dead", |facts| {
            facts.nodes[2..].iter_mut().for_each(|node| node.is_connected = false);
            (facts.attestations, facts.blocks) = (vec![tally(10, 0), tally(9, 1)], vec![tally(10, 0)]);
        }),
        ("the only beacon node is syncing", |facts| {
            (facts.readiness, facts.beacon_nodes[0].1) = (Readiness::BeaconNodeSyncing, Condition::Syncing);
        }),
        ("nothing was deposited", |facts| idle(facts, Stage::Unpaid, None)),
        ("the deposit is queued", |facts| idle(facts, Stage::Queued, next(Stage::Activating, 11_000, false))),
        ("the validators are in several stages", |facts| {
            let activating = |time| (Stage::Activating, next(Stage::Active, time, true));
            let others = [
                (Stage::Active, None),
                (Stage::Unknown, None),
                (Stage::Exiting, next(Stage::Exited, 0, true)),
            ];
            facts.stages = others.into_iter().chain([9_000, 3_900].map(activating)).collect();
        }),
    ];
    let words = |(name, change): Scene| {
        let mut facts = healthy(4);
        change(&mut facts);
        let verdict = diagnose(&facts);
        let (advice, Verdict { level, state, title, facts, .. }) = (advice(&verdict), verdict);
        let lines = facts
            .iter()
            .map(|fact| format!("  {fact}\n"))
            .chain(advice.iter().map(|it| format!("  > {it}\n")));
        format!("# {name}: {level:?}, {state:?}\n{title}\n{}", lines.collect::<String>())
    };
    let all = scenes.map(words).join("\n");
    assert!(all == include_str!("scenes.txt"), "scenes.txt differs from today's words:\n{all}");
}

#[test]
fn beacon_nodes_or_peers_that_disagree_about_a_fork_are_named_with_both_sides() {
    let help = |dissent: Option<&str>, epochs: [Option<u64>; 4]| {
        let mut facts = healthy(4);
        facts.fork_dissent = dissent.map(|name| {
            let difference =
                Difference { key: "GLOAS_FORK_EPOCH".into(), known: "9".into(), reported: "8".into() };
            ForkDissent { differing: vec![(name.to_owned(), difference)], agreeing: vec!["two".to_owned()] }
        });
        facts
            .nodes
            .iter_mut()
            .zip(epochs)
            .for_each(|(node, epoch)| node.last_fork_epoch = epoch.map(eth::Epoch));
        let finding = diagnose(&facts).problems.pop()?;
        assert_eq!(
            (&*String::from(finding.key), &*finding.title),
            ("fork_schedule", "The beacon nodes disagree about the fork schedule")
        );
        Some(finding.help)
    };
    assert_eq!(help(None, [Some(9), Some(9), None, Some(9)]), None);
    assert!(help(Some("one"), [Some(9); 4]).is_some_and(|text| {
        text.starts_with(
            "Beacon node one reports GLOAS_FORK_EPOCH = 8, but this node uses 9, matching two. Look up",
        )
    }));
    let sides =
        "The last scheduled fork is at epoch 9 for operator 0, operator 3; epoch 77 for operator 1. Look up";
    assert!(help(None, [Some(9), Some(77), None, Some(9)]).is_some_and(|text| text.starts_with(sides)));
}

#[test]
fn a_silent_stream_of_events_is_named_unless_the_beacon_node_has_a_worse_problem() {
    let mut facts = healthy(4);
    facts.degradations.insert(Degradation::Events(0), String::new());
    assert_eq!(diagnose(&facts).title, "Not receiving events from beacon node http://one");
    facts.beacon_nodes[0].1 = Condition::Down;
    assert!(
        diagnose(&facts)
            .problems
            .iter()
            .all(|finding| finding.key != Subject::Degradation(Degradation::Events(0)))
    );
}

#[test]
fn one_peer_or_relay_that_carries_the_quorum_is_named() {
    let (peer, relay) = (Way::Peer(1), Way::Relay("old-gate".to_owned()));
    let title = |nodes, sole: &[usize], way: &Way| {
        let mut facts = healthy(nodes);
        facts.ways.sole = sole.iter().map(|position| (*position, way.clone())).collect();
        let verdict = diagnose(&facts);
        assert_eq!(verdict.margin.text.contains("tolerates"), verdict.problems.is_empty());
        verdict.title
    };
    assert_eq!(title(4, &[2], &peer), "This node can only reach a quorum through operator 1");
    assert_eq!(title(4, &[2, 3], &relay), "This node can only reach a quorum through relay old-gate");
    assert_eq!(title(7, &[2, 3], &peer), "This node can only reach a quorum through operator 1");
    for (nodes, sole, way) in [(4, &[2][..], &relay), (7, &[2], &peer)] {
        assert!(!title(nodes, sole, way).contains("through"), "{nodes} nodes, {sole:?} through {way:?}");
    }
}

#[test]
fn a_node_that_carries_the_quorum_does_not_claim_that_its_restart_costs_nothing() {
    let restart = |nodes, claims: &[usize]| {
        let mut facts = healthy(nodes);
        facts.nodes[1..].iter_mut().zip(claims).for_each(|(node, claim)| node.reached_through_me = *claim);
        Restart::of(&diagnose(&facts), &facts)
    };
    assert_eq!(restart(4, &[2, 2, 2]), Some(Restart::AlwaysStops));
    assert_eq!(restart(4, &[1, 1]), Some(Restart::AlwaysStops));
    assert_eq!(restart(7, &[1, 1]), Some(Restart::Survived));
    assert_eq!(restart(7, &[255]), Some(Restart::Survived), "one liar");
}

#[test]
fn a_node_whose_home_has_moved_names_the_line_for_the_others() {
    let mut facts = healthy(4);
    facts.nodes.iter_mut().for_each(|node| node.is_connected = false);
    let to = "192.0.2.2:3610".parse().expect("a socket");
    facts.ways.moved = Some(Move { from: [192, 0, 2, 1].into(), to });
    assert!(advice(&diagnose(&facts))[0].contains("add 0=192.0.2.2:3610 to their --p2p-peers"));
}

#[test]
fn a_stop_that_lies_ahead_is_a_problem_with_its_deadline_until_it_has_come() {
    let with = |state: fn(Epoch) -> SharesState, readiness| {
        shown(4, |facts| {
            facts.shares.state = state(Epoch(9));
            facts.epoch = Epoch(8);
            facts.readiness = readiness;
        })
    };
    assert_eq!(with(SharesState::HandingOver, Readiness::Ready), "Good, working: Healthy");
    assert!(
        with(SharesState::PromisedElsewhere, Readiness::Ready)
            .starts_with("Poor, working: The cluster is being changed")
    );
    let alarm = with(SharesState::Promised, Readiness::Ready);
    assert!(
        alarm.starts_with("Wrong, working: The key ceremony") && alarm.contains("after epoch 9"),
        "{alarm}"
    );
    assert_eq!(
        with(SharesState::Promised, Readiness::SharesExpired),
        "Wrong, stopped: This node is not ready"
    );
}

#[test]
fn a_slow_start_shows_how_many_keystores_are_decrypted() {
    let wait = Wait::Keystores(OpenedKeystores { ready: 12, all: 48 });
    assert_eq!(
        shown(4, |facts| facts.wait = Some(wait)),
        "Poor, working: Starting: 12 of 48 keystores decrypted"
    );
}

#[test]
fn an_ignored_setting_is_shown_and_leaves_the_verdict_good() {
    let mut facts = healthy(4);
    facts.ignored_settings = vec!["notifiy in phalanx.toml has no effect".to_owned()];
    let verdict = diagnose(&facts);
    assert_eq!(verdict.level, Level::Good);
    assert!(
        advice(&verdict).iter().any(|step| step.contains("notifiy in phalanx.toml")),
        "{:?}",
        advice(&verdict)
    );
}

#[test]
fn a_proposer_config_mismatch_is_a_problem_and_an_update_is_only_a_task() {
    use crate::facts::ProposerConfigState;

    let mut facts = healthy(4);
    facts.proposer_config =
        ProposerConfigState::Problem { cause: "it differs".into(), help: "delete it".into() };
    let verdict = diagnose(&facts);
    assert_eq!(verdict.level, Level::Poor);
    assert_eq!(String::from(verdict.problems[0].key), "proposer_config");
    assert_eq!(advice(&verdict), ["It differs. Delete it."]);

    facts.proposer_config = ProposerConfigState::Rewritten;
    let verdict = diagnose(&facts);
    assert_eq!(verdict.level, Level::Good);
    assert_eq!(Vec::from_iter(verdict.tasks.iter().map(|task| task.key.name())), ["client_restart"]);
}

#[test]
fn without_rewards_many_attestations_show_a_steady_loss() {
    let with_epochs = |epochs| {
        shown(4, |facts| {
            facts.attestations = vec![crate::facts::Tally { succeeded: 28, expected: 30, ..tally(8, 0) }; 10];
            facts.earning.epochs = epochs;
        })
    };
    assert_eq!(with_epochs(0), "Poor, working: Missed duties");
    assert_eq!(with_epochs(40), "Good, working: Healthy");
}
