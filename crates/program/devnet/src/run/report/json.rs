//! The JSON format of the devnet's report.

use serde_json::{Map, Value, json};

use super::super::latency::Latencies;
use super::super::load::Load;
use super::{ROWS, Report};

impl Report {
    /// Returns the report's figures as JSON. Values that were not measured are null.
    pub fn to_json(&self) -> Value {
        let row = |(kind, name): &(_, &str)| {
            let duties = self.tally.duties.get(kind)?;
            let row = json!({
                "expected": duties.expected,
                "done": duties.done,
                "missed": duties.missed(),
                "late": duties.late,
                "included": duties.included.map(|included| included.part),
                "end_to_end": percentiles(&duties.latencies),
            });
            Some((name.replace(' ', "_"), row))
        };
        let programs = self.programs.iter().map(|(name, program)| {
            let each = |total: u64| total.checked_div(program.nodes.into());
            let used = json!({
                "nodes": program.nodes,
                "processor_ms": each(program.processor.as_millis() as u64),
                "memory_bytes": each(program.memory),
                "sent_bytes": each(program.sent),
            });
            (name.clone(), used)
        });
        let distance = self.timing.as_ref().map(|timing| {
            json!({
                "attestations_after_head": percentiles(&timing.attestations),
                "blocks_after_build": percentiles(&timing.blocks),
                "late_blocks": timing.late.len(),
                "sent_bytes_per_slot": timing.sent_per_slot,
            })
        });
        let wrong_votes = self.tally.wrong_votes.map(|wrong| {
            json!({ "head": wrong.head, "target": wrong.target, "source": wrong.source, "other_fork": self.other_fork_votes() })
        });
        json!({
            "clean": self.is_clean(),
            "interrupted": self.interrupted,
            "nodes": self.nodes,
            "validators": self.validators,
            "slots": self.tally.slots,
            "slot_ms": self.slot_ms,
            "duties": ROWS.iter().filter_map(row).collect::<Map<_, _>>(),
            "wrong_votes": wrong_votes,
            "distance": distance,
            "beacon_nodes": self.load.as_ref().map(Load::to_json),
            "used_by_a_node": programs.collect::<Map<_, _>>(),
            "refused": self.rejected(),
            "slashable": self.slashable(),
            "problems": self.problem_lines(),
        })
    }
}

fn percentiles(latencies: &Latencies) -> Option<Value> {
    latencies.median_and_p99_ms().map(|(p50, p99)| json!({ "p50_ms": p50, "p99_ms": p99 }))
}
