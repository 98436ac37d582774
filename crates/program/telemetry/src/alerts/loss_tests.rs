//! Tests that lose each kind of duty at each stage, and each fee-related message. The verdict (whose findings `check` prints), the alerts
//! and the metrics must show the loss with its cause, and clear when it ends.

use std::collections::BTreeSet;

use cluster::GroupKey;
use diagnosis::losses::{RULES, Rule};
use diagnosis::risk::Degradation;
use diagnosis::samples::healthy;
use diagnosis::status::Level;
use diagnosis::{Facts, Identity, Observations};
use duty::beacon_nodes::Condition;
use duty::{Duty, DutyKind, DutyReport, EngineEvent, Input, Reason, Time};
use eth::{Fork, Genesis, Preset, PublicKeyBytes, Root, Slot, Spec, Version};
use prometheus_client::registry::Registry;
use qbft::PeerIndex;

use super::situation::{Situation, Sources};
use crate::metrics::Metrics;

const KEY: GroupKey = GroupKey(PublicKeyBytes([7; 48]));

#[derive(Clone, Copy, Debug, PartialEq)]
enum Fate {
    Included,
    LeftOut,
    Missed(Reason),
}

const STAGES: [Reason; 6] = [
    Reason::BeaconNodeSilent,
    Reason::Undecided,
    Reason::LedgerUnavailable,
    Reason::ValidatorClientSilent,
    Reason::PartialsMissing,
    Reason::PublicationFailed,
];

struct Node {
    spec: Spec,
    status: Observations,
    registry: Registry,
    metrics: Metrics,
    slot: u64,
}

impl Node {
    fn new() -> Node {
        let genesis = Genesis {
            genesis_time: 0,
            genesis_validators_root: Root::ZERO,
            genesis_fork_version: Version([1; 4]),
        };
        let mut registry = Registry::default();
        let metrics = Metrics::register(&mut registry, &Identity::default(), 0);
        let spec = Spec::local(Preset::Mainnet, genesis, 12_000, Fork::Gloas);
        Node { spec, status: Observations::new(0, Time(0)), registry, metrics, slot: 96 }
    }

    fn now(&self) -> Time {
        Time(self.spec.slot_start_ns(Slot(self.slot)))
    }

    fn run(&mut self, kind: DutyKind, fate: Fate, slots: u64) {
        for _ in 0..slots {
            let (duty, now, history) =
                (Duty::new(Slot(self.slot), kind), self.now(), &mut self.status.history);
            history.note_event(&EngineEvent::Expected { duty, key: KEY }, PeerIndex(0), now, &self.spec);
            if let Fate::Missed(reason) = fate {
                let (participants, absent) = (Vec::new(), Vec::new());
                let report = DutyReport {
                    duty,
                    key: KEY,
                    missed: Some(reason),
                    rejection: None,
                    participants,
                    absent,
                };
                history.note_event(&EngineEvent::Over(report), PeerIndex(0), now, &self.spec);
            } else {
                history.happened(
                    &Input::Published { duty, assignments: vec![KEY.into()], accepted: true },
                    now,
                    &self.spec,
                );
                let found = usize::from(fate == Fate::Included);
                history.note_inclusion(duty, |inclusion| inclusion.add(duty.slot, found, 1 - found));
            }
            self.slot += 1;
        }
        // The newest votes are published, and no block follows for a while.
        if matches!(kind, DutyKind::Attester | DutyKind::SyncMessage) && fate == Fate::LeftOut {
            let (duty, history) = (Duty::new(Slot(self.slot), kind), &mut self.status.history);
            let now = Time(self.spec.slot_start_ns(duty.slot));
            history.note_event(&EngineEvent::Expected { duty, key: KEY }, PeerIndex(0), now, &self.spec);
            history.happened(
                &Input::Published { duty, assignments: vec![KEY.into()], accepted: true },
                now,
                &self.spec,
            );
            self.slot += 10;
        }

        let now = self.now().plus_ms(10_000);
        self.status.client_seen_at = now;
        let alone = Identity { peers: vec!["a".to_owned()], ..Identity::default() };
        diagnosis::review(&alone, 0, &mut self.status, now, &self.spec);
    }

    fn facts(&self) -> Facts {
        let seen = Facts::gather(&Identity::default(), 0, &self.status, self.now(), &self.spec);
        let mut facts = Facts {
            blocks: seen.blocks,
            other_duties: seen.other_duties,
            degradations: seen.degradations,
            failures: seen.failures,
            ..healthy(4)
        };
        facts.attestations.splice(..0, seen.attestations);
        facts
    }

    /// Returns the help text of the finding with this key, and asserts that all views agree on the finding. `alert` is the prefix of its
    /// alert's key.
    fn shown(&self, key: &str, alert: &str) -> Option<String> {
        let verdict = diagnosis::diagnose(&self.facts());
        let finding = verdict.problems.iter().find(|finding| String::from(finding.key) == key);
        assert!(finding.is_none() || verdict.level == Level::Poor, "{key}: {}", verdict.title);

        crate::monitor::show_losses(&verdict, Slot(0), &self.metrics);
        let mut page = String::new();
        prometheus_client::encoding::text::encode(&mut page, &self.registry).expect("text");
        let what = key.trim_end_matches("/0");
        assert!(
            page.contains(&format!("phalanx_losing{{what=\"{what}\"}} {}", u8::from(finding.is_some()))),
            "{key}"
        );

        let situation = Situation::of(Sources {
            facts: self.facts(),
            peer_names: &[],
            spec: &self.spec,
            slot: Slot(self.slot),
            blind_until: Slot(0),
            earnings: None,
            fees: Vec::new(),
            validators: &[],
            own_exits: BTreeSet::new(),
        });
        let is_block = alert != key;
        let events =
            situation.events.iter().map(|(_, alert)| alert).filter(|_| is_block && finding.is_some());
        let sent = situation
            .concerns
            .iter()
            .map(|concern| &concern.alert)
            .chain(events)
            .find(|it| it.key.starts_with(alert));
        assert_eq!(sent.is_some(), finding.is_some(), "{key}");
        assert!(
            sent.zip(finding).is_none_or(|(sent, finding)| sent.help.contains(&finding.cause)
                || sent.title == finding.title && sent.help.ends_with(&finding.help)),
            "{key}"
        );
        finding.map(|finding| finding.help.clone())
    }
}

#[test]
fn each_duty_that_is_lost_at_any_stage_is_shown_with_its_cause_until_it_succeeds_again() {
    for Rule { kind, .. } in &RULES {
        let key = diagnosis::status::Subject::Loss(*kind).name();
        let is_looked_for = matches!(kind, DutyKind::Proposer | DutyKind::Attester | DutyKind::SyncMessage);
        let alert = if *kind == DutyKind::Proposer { "block/" } else { key };
        for fate in STAGES.map(Fate::Missed).into_iter().chain(is_looked_for.then_some(Fate::LeftOut)) {
            let mut node = Node::new();
            assert_eq!(node.shown(key, alert), None);
            node.run(*kind, fate, 8);
            let cause = match fate {
                Fate::Missed(reason) => reason.text(),
                _ => "It was published but not included on chain.",
            };
            let help = node.shown(key, alert).unwrap_or_default();
            assert!(help.starts_with(cause), "{kind}, {fate:?}: {help}");
            node.run(*kind, Fate::Included, 3);
            assert_eq!(node.shown(key, alert), None, "{kind}, {fate:?}");
        }
    }
}

#[test]
fn single_sync_committee_messages_may_be_lost_but_not_every_second_one() {
    for (good_slots, is_shown) in [(7, false), (1, true)] {
        let mut node = Node::new();
        for _ in 0..8 {
            node.run(DutyKind::SyncMessage, Fate::Missed(Reason::HeadsDiffer), 1);
            node.run(DutyKind::SyncMessage, Fate::Included, good_slots);
        }
        assert_eq!(node.shown("sync_messages", "sync_messages").is_some(), is_shown);
    }
}

#[test]
fn each_message_about_fees_that_is_refused_is_shown_until_it_is_taken() {
    for (degradation, key) in
        [(Degradation::FeeRecipients(0), "fee_recipients/0"), (Degradation::Registrations, "registrations")]
    {
        let mut node = Node::new();
        node.status.note_degradation(degradation, Some("it answers 500".to_owned()));
        assert!(node.shown(key, key).is_some_and(|help| help.contains("it answers 500")), "{key}");
        let mut facts = node.facts();
        facts.beacon_nodes[0].1 = Condition::Down;
        assert!(
            diagnosis::diagnose(&facts).problems.iter().all(|finding| String::from(finding.key) != key),
            "one cause is one trouble"
        );
        node.status.note_degradation(degradation, None);
        assert_eq!(node.shown(key, key), None);
    }
}

#[test]
fn the_gauge_of_a_lost_block_ends_although_the_finding_stays() {
    let node = Node::new();
    let mut verdict = diagnosis::diagnose(&node.facts());
    let key = diagnosis::status::Subject::Loss(DutyKind::Proposer);
    verdict.problems.push(diagnosis::status::Finding {
        key,
        failed_slot: Some(Slot(7)),
        ..Default::default()
    });

    for (recent, value) in [(7, 1), (8, 0)] {
        crate::monitor::show_losses(&verdict, Slot(recent), &node.metrics);
        let mut page = String::new();
        prometheus_client::encoding::text::encode(&mut page, &node.registry).expect("text");
        assert!(page.contains(&format!("phalanx_losing{{what=\"blocks\"}} {value}")), "{page}");
    }
}

#[test]
fn the_counters_of_losses_exist_before_the_first_one() {
    let mut page = String::new();
    prometheus_client::encoding::text::encode(&mut page, &Node::new().registry).expect("text");
    for series in [
        r#"core_tracker_failed_duty_reasons_total{duty="proposer",reason="beacon_node_silent"} 0"#,
        r#"phalanx_signatures_left_out_total{duty="sync_message"} 0"#,
        r#"phalanx_ledger_refusals_total{duty="attester",reason="double_vote"} 0"#,
        r#"phalanx_block_fees_total{outcome="unknown"} 0"#,
    ] {
        assert!(page.contains(series), "{series}");
    }
}
