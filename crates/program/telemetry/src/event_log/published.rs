//! Logs published attestations and blocks. All attestations of a slot share one line, however many validators the cluster has.

use std::collections::{BTreeMap, BTreeSet};

use cluster::GroupKey;
use duty::{DutyKind, DutyReport, EngineEvent, Time};
use eth::{Slot, Spec, ValidatorIndex};

use crate::metrics::delay_ms;

/// The value of the `topic` field in log lines about published attestations.
///
/// Do not use this topic for warnings. The logger suppresses a repeated warning only until the next INFO line with the same topic. These
/// INFO lines are so frequent that the warning would keep reappearing.
const TOPIC: &str = "duty";

/// Collects per-validator results into the log lines for published attestations and blocks.
#[derive(Debug)]
pub struct PublishedLog {
    threshold: usize,
    /// The progress of each slot's attestations. An entry is removed once the deadline of that slot's attester duty has passed.
    slots: BTreeMap<Slot, Attestations>,
}

#[derive(Debug, Default)]
struct Attestations {
    expected: usize,
    published: usize,
    /// The operators that signed at least one of the slot's attestations.
    operators: BTreeSet<u8>,
    /// The delay of the slot's most recently published attestation, in milliseconds. It is measured from the point in the slot at which the
    /// spec says to attest.
    delay_ms: u64,
    is_logged: bool,
}

impl PublishedLog {
    /// Creates an empty log. `threshold` is the number of partial signatures needed for a full signature.
    pub fn new(threshold: usize) -> PublishedLog {
        PublishedLog { threshold, slots: BTreeMap::new() }
    }

    /// Processes one event from the duty engine. A published block is logged immediately. A slot's attestations are logged in one line,
    /// once all that the cluster owes in that slot are published, or else at their deadline.
    pub fn note(
        &mut self,
        event: &EngineEvent,
        now: Time,
        spec: &Spec,
        index_of: impl Fn(&GroupKey) -> Option<ValidatorIndex>,
    ) {
        match event {
            EngineEvent::Expected { duty, .. } if duty.kind == DutyKind::Attester => {
                self.slots.entry(duty.slot).or_default().expected += 1;
            }
            // With fewer partial signatures, this node has only found the peers' attestation on the chain.
            EngineEvent::Over(report @ DutyReport { duty, missed: None, participants, .. })
                if duty.kind == DutyKind::Attester && participants.len() >= self.threshold =>
            {
                let Some(attestations) = self.slots.get_mut(&duty.slot) else { return };
                attestations.published += 1;
                attestations.operators.extend(operators(report));
                attestations.delay_ms = delay_ms(spec, *duty, now);
                if attestations.published >= attestations.expected {
                    attestations.log_once(duty.slot);
                }
            }
            // This node saw nobody sign the block. Its peers have done so, or a second signer.
            EngineEvent::Over(DutyReport { duty, key, missed: None, participants, .. })
                if duty.kind == DutyKind::Proposer && participants.is_empty() =>
            {
                let validator = index_of(key).map(|index| index.0);
                tracing::info!(topic = "tracker", slot = duty.slot.0, validator, %duty, %key, "Found block on chain that this node did not sign");
            }
            EngineEvent::Over(report @ DutyReport { duty, key, missed: None, .. })
                if duty.kind == DutyKind::Proposer =>
            {
                tracing::info!(
                    topic = "tracker",
                    slot = duty.slot.0,
                    validator = index_of(key).map(|index| index.0),
                    operators = %list(operators(report)),
                    delay_ms = delay_ms(spec, *duty, now),
                    %duty,
                    %key,
                    "Published block"
                );
            }
            EngineEvent::Closed(tally) if tally.duty.kind == DutyKind::Attester => {
                if let Some(mut attestations) = self.slots.remove(&tally.duty.slot) {
                    attestations.log_once(tally.duty.slot);
                }
            }
            _ => {}
        }
    }

    /// Logs "Published attestations" for each slot before `slot` in which only some attestations were published. A slot is normally logged
    /// once all of them are published. Without this call, one stuck validator would delay that message until its duty expires, an epoch
    /// later.
    pub fn begin_slot(&mut self, slot: Slot) {
        for (earlier, attestations) in self.slots.range_mut(..slot) {
            attestations.log_once(*earlier);
        }
    }
}

impl Attestations {
    fn log_once(&mut self, slot: Slot) {
        if self.is_logged || self.published == 0 {
            return;
        }

        self.is_logged = true;
        tracing::info!(
            topic = TOPIC,
            slot = slot.0,
            count = self.published,
            operators = %list(self.operators.iter().copied()),
            delay_ms = self.delay_ms,
            "Published attestations"
        );
    }
}

fn operators(report: &DutyReport) -> impl Iterator<Item = u8> {
    report.participants.iter().map(|share| share.number() - 1)
}

/// Formats operator numbers for the `operators` log field, as in `[0, 1, 2]`, so that the field looks the same in all log lines.
fn list(operators: impl Iterator<Item = u8>) -> String {
    format!("{:?}", Vec::from_iter(operators))
}

#[cfg(test)]
mod tests {
    use duty::{Duty, Reason, Tally};
    use eth::{Fork, Genesis, Preset, PublicKeyBytes, Root, Version};

    use super::*;

    const KEY: GroupKey = GroupKey(PublicKeyBytes([7; 48]));

    /// A log with a threshold of 3, at a time when attestations of slot 5 have been due for 141 ms.
    struct Scene {
        log: PublishedLog,
        spec: Spec,
    }

    impl Scene {
        fn note(&mut self, event: &EngineEvent) {
            let now = Time(self.spec.slot_start_ns(Slot(5))).plus_ms(4_140);
            self.log.note(event, now, &self.spec, |_| Some(ValidatorIndex(42)));
        }

        fn expect(&mut self, validators: usize) {
            for _ in 0..validators {
                self.note(&EngineEvent::Expected { duty: Duty::new(Slot(5), DutyKind::Attester), key: KEY });
            }
        }

        fn finish(&mut self, kind: DutyKind, operators: &[u8], missed: Option<Reason>) {
            let share = |operator: &u8| bls::ShareIndex::new(operator + 1).expect("not zero");
            let participants = operators.iter().map(share).collect();
            let duty = Duty::new(Slot(5), kind);
            self.note(&EngineEvent::Over(DutyReport {
                duty,
                key: KEY,
                missed,
                rejection: None,
                participants,
                absent: Vec::new(),
            }));
        }

        fn close(&mut self) {
            let duty = Duty::new(Slot(5), DutyKind::Attester);
            self.note(&EngineEvent::Closed(Tally {
                duty,
                expected: 0,
                done: 0,
                missed: BTreeSet::new(),
                partials: Vec::new(),
            }));
            assert!(self.log.slots.is_empty());
        }
    }

    fn logged(play: impl FnOnce(&mut Scene)) -> Vec<String> {
        let genesis = Genesis {
            genesis_time: 0,
            genesis_validators_root: Root::ZERO,
            genesis_fork_version: Version([1; 4]),
        };
        let spec = Spec::local(Preset::Mainnet, genesis, 12_000, Fork::Fulu);
        let file = tempfile::NamedTempFile::new().expect("a file");
        let lines = tracing_subscriber::fmt().without_time().with_target(false).with_ansi(false);
        tracing::subscriber::with_default(lines.with_writer(file.reopen().expect("a file")).finish(), || {
            play(&mut Scene { log: PublishedLog::new(3), spec });
        });

        let text = std::fs::read_to_string(file.path()).expect("text");
        text.lines().map(|line| line.trim().replace('"', "")).collect()
    }

    #[test]
    fn a_thousand_attestations_share_one_line_that_does_not_wait_for_the_next_slot() {
        let lines = logged(|scene| {
            scene.expect(1_000);
            for _ in 0..999 {
                scene.finish(DutyKind::Attester, &[0, 1, 2], None);
            }
            scene.finish(DutyKind::Attester, &[0, 1, 3], None);
        });

        assert_eq!(
            lines,
            ["INFO Published attestations topic=duty slot=5 count=1000 operators=[0, 1, 2, 3] delay_ms=140"]
        );
    }

    #[test]
    fn an_incomplete_slot_is_logged_once_when_the_next_one_begins() {
        let lines = logged(|scene| {
            scene.expect(3);
            scene.finish(DutyKind::Attester, &[0, 1, 2], None);
            scene.log.begin_slot(Slot(5));
            scene.finish(DutyKind::Attester, &[0, 1, 2], None);
            scene.log.begin_slot(Slot(6));

            scene.finish(DutyKind::Attester, &[0, 1, 2], None);
            scene.log.begin_slot(Slot(7));
            scene.close();
        });

        assert_eq!(
            lines,
            ["INFO Published attestations topic=duty slot=5 count=2 operators=[0, 1, 2] delay_ms=140"]
        );
    }

    #[test]
    fn only_what_this_node_published_counts() {
        let lines = logged(|scene| {
            scene.expect(2);
            scene.finish(DutyKind::Attester, &[0, 1, 2], Some(Reason::PublicationFailed));
            scene.finish(DutyKind::Attester, &[0, 1], None);
            scene.finish(DutyKind::SyncMessage, &[0, 1, 2], None);
            scene.finish(DutyKind::Proposer, &[0, 1, 2], Some(Reason::PublicationFailed));
            scene.log.begin_slot(Slot(6));
            scene.close();
        });

        assert_eq!(lines, [""; 0]);
    }

    #[test]
    fn a_block_that_nobody_was_seen_to_sign_is_not_called_published() {
        let lines = logged(|scene| scene.finish(DutyKind::Proposer, &[], None));

        let fields = format!("topic=tracker slot=5 validator=42 duty=5/proposer key={KEY}");
        assert_eq!(lines, [format!("INFO Found block on chain that this node did not sign {fields}")]);
    }

    #[test]
    fn a_block_names_its_validator() {
        let lines = logged(|scene| scene.finish(DutyKind::Proposer, &[0, 1, 3], None));

        let fields = "slot=5 validator=42 operators=[0, 1, 3] delay_ms=4140 duty=5/proposer";
        assert_eq!(lines, [format!("INFO Published block topic=tracker {fields} key={KEY}")]);
    }
}
