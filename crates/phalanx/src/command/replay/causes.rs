//! Groups the missed duties in recordings by cause, as `phalanx status` does.

use std::collections::{BTreeMap, BTreeSet};

use duty::{Duty, DutyKind, DutyReport, EngineEvent, Output, Reason};
use eth::Slot;
use qbft::PeerIndex;
use recording::replay::Step;
use serde::Serialize;
use slashing::Rejection;

/// The missed duties found so far in a replay, grouped by the reason for the miss. If the slashing DB refused to allow signing, they are
/// also grouped by its error code.
#[derive(Default)]
pub(super) struct Causes {
    groups: BTreeMap<(Reason, Option<&'static str>), Group>,
    /// The only duty to look at, if any.
    only: Option<Duty>,
    pub(super) unrecorded: u64,
}

#[derive(Serialize)]
pub(super) struct Cause {
    reason: &'static str,
    stopped_at: &'static str,
    rejection: Option<&'static str>,
    text: &'static str,
    duties: BTreeMap<&'static str, usize>,
    first_slot: u64,
    last_slot: u64,
    /// The argument of `--duty` for the latest one.
    last_duty: String,
    missing_operators: Vec<u8>,
}

struct Group {
    first: Slot,
    latest: Duty,
    by_kind: BTreeMap<DutyKind, usize>,
    /// The peers whose partial signature was missing from every one of the duties that were missed for this cause.
    absent: BTreeSet<PeerIndex>,
}

impl Causes {
    pub(super) fn new(only: Option<Duty>) -> Causes {
        Causes { only, ..Causes::default() }
    }

    pub(super) fn note(&mut self, step: &Step<'_>) {
        self.unrecorded += step.lost;
        for output in step.outputs {
            if let Output::Event(EngineEvent::Over(report)) = output
                && self.only.is_none_or(|duty| duty == report.duty)
            {
                self.add(&step.as_logged(report));
            }
        }
    }

    fn add(&mut self, DutyReport { duty, missed, rejection, absent, .. }: &DutyReport) {
        let Some(reason) = *missed else { return };
        let new = || Group {
            first: duty.slot,
            latest: *duty,
            by_kind: BTreeMap::new(),
            absent: absent.iter().copied().collect(),
        };
        let group = self.groups.entry((reason, rejection.as_ref().map(Rejection::code))).or_insert_with(new);
        group.first = group.first.min(duty.slot);
        if duty.slot >= group.latest.slot {
            group.latest = *duty;
        }
        *group.by_kind.entry(duty.kind).or_default() += 1;
        group.absent.retain(|peer| absent.contains(peer));
    }

    /// Returns the causes. That of the most recent miss comes last.
    pub(super) fn list(&self) -> Vec<Cause> {
        let mut causes = Vec::new();
        for ((reason, rejection), group) in &self.groups {
            causes.push(Cause {
                reason: reason.code(),
                stopped_at: reason.step().name(),
                rejection: *rejection,
                text: reason.text(),
                duties: group.by_kind.iter().map(|(kind, number)| (kind.name(), *number)).collect(),
                first_slot: group.first.0,
                last_slot: group.latest.slot.0,
                last_duty: group.latest.to_string(),
                missing_operators: group.absent.iter().map(|peer| peer.0).collect(),
            });
        }
        causes.sort_by_key(|cause| cause.last_slot);
        causes
    }

    /// Returns one paragraph per cause of missed duties, with the affected duties and slots, the reason, and the peers that did not sign.
    /// The cause of the most recent miss comes last.
    pub(super) fn lines(&self) -> Vec<String> {
        let mut groups = Vec::from_iter(&self.groups);
        groups.sort_by_key(|(_, group)| group.latest.slot);
        let entry = |((reason, code), Group { first, latest, by_kind, absent }): (
            &(Reason, Option<&str>),
            &Group,
        )| {
            let kinds: Vec<String> =
                by_kind.iter().map(|(kind, number)| format!("{number} {}", kind.name())).collect();
            let slots = if *first == latest.slot {
                format!("slot {first}")
            } else {
                format!("slots {first} to {}", latest.slot)
            };
            format!(
                "MISSED {} in {slots}\n  stopped at: {}\n  reason: {}{}\n  missing partial signatures: {}\n  {}\n  Run `phalanx replay \
                 --duty {latest}` to see each step of the most recent one.",
                kinds.join(", "),
                reason.step().name(),
                reason.code(),
                code.map(|code| format!(" ({code})")).unwrap_or_default(),
                super::peers(&Vec::from_iter(absent.iter().copied())),
                reason.text()
            )
        };
        let gap = if self.unrecorded > 0 {
            Some(format!("! {} inputs were not recorded", self.unrecorded))
        } else {
            None
        };
        gap.into_iter().chain(groups.into_iter().map(entry)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_standstill_of_any_length_is_one_entry() {
        let mut causes = Causes::default();
        for slot in 10..500 {
            let kind = if slot == 20 { DutyKind::Proposer } else { DutyKind::Attester };
            causes.add(&DutyReport {
                duty: Duty::new(Slot(slot), kind),
                key: cluster::GroupKey(eth::PublicKeyBytes([7; 48])),
                missed: (slot < 499).then_some(Reason::PartialsMissing),
                rejection: None,
                participants: Vec::new(),
                absent: if slot == 30 {
                    vec![PeerIndex(1), PeerIndex(2), PeerIndex(3)]
                } else {
                    vec![PeerIndex(2), PeerIndex(3)]
                },
            });
        }
        assert_eq!(
            causes.lines(),
            [format!(
                "MISSED 1 proposer, 488 attester in slots 10 to 498\n  stopped at: exchange\n  reason: partials_missing\n  missing \
                 partial signatures: peers 2, 3\n  {}\n  Run `phalanx replay --duty 498/attester` to see each step of the most recent \
                 one.",
                Reason::PartialsMissing.text()
            )]
        );
        assert_eq!(
            serde_json::json!(causes.list()),
            serde_json::json!([{
                "reason": "partials_missing", "stopped_at": "exchange", "rejection": null, "text": Reason::PartialsMissing.text(),
                "duties": { "attester": 488, "proposer": 1 }, "first_slot": 10, "last_slot": 498, "last_duty": "498/attester",
                "missing_operators": [2, 3],
            }])
        );
    }
}
