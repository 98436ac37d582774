//! Tells whether the node was running and recording during a slot.

use std::ops::Range;
use std::path::Path;

use duty::Time;
use eth::Slot;
use recording::replay::Step;
use serde::Serialize;

/// The maximum number of missed blocks that `phalanx replay` lists. `phalanx report --json` lists all of them.
const SHOWN_BLOCKS: usize = 10;

/// How far back `phalanx replay` looks for missed blocks, in seconds.
const SEARCHED_S: u64 = 366 * 86_400;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Coverage {
    Recorded,
    PartlyRecorded,
    NodeDown,
    NotKept,
    Future,
}

impl Coverage {
    pub(super) fn text(self) -> Option<&'static str> {
        match self {
            Coverage::Recorded => None,
            Coverage::PartlyRecorded => {
                Some("The recording lacks a part of this slot, because the node stopped or started.")
            }
            Coverage::NodeDown => Some(NODE_DOWN),
            Coverage::NotKept => Some(
                "The recordings do not include this slot. Only the latest ones are kept, and those around a missed block.",
            ),
            Coverage::Future => Some("This slot has not started yet."),
        }
    }
}

const NODE_DOWN: &str = "This node was down during this slot, or had recording turned off. Ask another operator to run the same command.";

pub(super) struct Search {
    slot: Slot,
    /// The slot's time, in Unix seconds. Known from the first step on.
    time: Range<u64>,
    is_recorded: bool,
    last_recorded: Slot,
    /// When the recordings would have the slot if the node were still running, in Unix seconds.
    flushed_by: u64,
}

impl Search {
    pub(super) fn new(slot: Slot) -> Search {
        Search { slot, time: 0..0, is_recorded: false, last_recorded: Slot(0), flushed_by: 0 }
    }

    /// `start` is the start of the step's recording. Its first steps repeat earlier inputs.
    pub(super) fn note(&mut self, start: Option<Time>, step: &Step<'_>) {
        let spec = step.spec;
        let time = |slots_later: u64| {
            let ms = self.slot.0.saturating_add(slots_later).saturating_mul(spec.slot_duration_ms);
            spec.genesis.genesis_time.saturating_add(ms / 1_000)
        };
        (self.time, self.flushed_by) = (time(0)..time(1), time(3));

        let slot = spec.slot_at_ns(step.at.0);
        self.is_recorded |= (spec.slot_at_ns(start.unwrap_or(step.at).0)..=slot).contains(&self.slot);
        self.last_recorded = self.last_recorded.max(slot);
    }

    /// `now` is in Unix seconds, and `None` if later recordings may exist elsewhere.
    pub(super) fn coverage(&self, downtimes: &[Range<u64>], now: Option<u64>) -> Coverage {
        match now {
            _ if was_down(downtimes, &self.time) && self.is_recorded => Coverage::PartlyRecorded,
            _ if was_down(downtimes, &self.time) => Coverage::NodeDown,
            _ if self.is_recorded => Coverage::Recorded,
            Some(now) if now < self.time.start => Coverage::Future,
            Some(now) if self.last_recorded < self.slot && self.flushed_by <= now => Coverage::NodeDown,
            _ => Coverage::NotKept,
        }
    }
}

fn was_down(downtimes: &[Range<u64>], time: &Range<u64>) -> bool {
    downtimes.iter().any(|down| down.start < time.end && time.start < down.end)
}

#[derive(Serialize)]
pub(super) struct MissedBlock {
    #[serde(flatten)]
    block: earnings::MissedBlock,
    /// Known for a week.
    was_node_down: bool,
}

impl MissedBlock {
    /// Reads the latest missed blocks from the earnings history, oldest first. It keeps their timelines for longer than the recordings last.
    pub(super) fn latest(history: &Path, downtimes: &[Range<u64>]) -> Vec<MissedBlock> {
        let read = earnings::Reader::open(history, store::clock::unix_now())
            .and_then(|reader| reader.missed_blocks(SEARCHED_S, SHOWN_BLOCKS));
        let blocks = read.unwrap_or_else(|error| {
            crate::terminal::warning(&format!("skipped {}: {error}", history.display()));
            Vec::new()
        });

        let with_downtime = |block: earnings::MissedBlock| MissedBlock {
            was_node_down: was_down(downtimes, &(block.time..block.time.saturating_add(1))),
            block,
        };
        blocks.into_iter().rev().map(with_downtime).collect()
    }

    pub(super) fn text(&self) -> String {
        let why = match &self.block.steps {
            _ if self.was_node_down => NODE_DOWN.to_owned(),
            Some(steps) => steps.text(),
            None => "This node has no record of the proposal.".to_owned(),
        };
        format!("Missed the block at slot {}.\n  {why}", self.block.slot)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slot_without_a_recording_is_told_apart_by_when_the_node_ran() {
        let search = |is_recorded, last| Search {
            time: 120..132,
            is_recorded,
            last_recorded: Slot(last),
            flushed_by: 156,
            ..Search::new(Slot(10))
        };
        let (before, during) = ([10..50, 60..120], [10..50, 125..500]);

        assert_eq!(search(true, 99).coverage(&before, Some(999)), Coverage::Recorded);
        assert_eq!(search(true, 99).coverage(&during, Some(999)), Coverage::PartlyRecorded);
        assert_eq!(search(false, 99).coverage(&during, Some(999)), Coverage::NodeDown);
        assert_eq!(search(false, 99).coverage(&before, Some(999)), Coverage::NotKept);
        assert_eq!(
            [Some(119), Some(125), Some(156), None].map(|now| search(false, 9).coverage(&[], now)),
            [Coverage::Future, Coverage::NotKept, Coverage::NodeDown, Coverage::NotKept]
        );
    }
}
