//! The final report of a devnet run, and its text format.

mod json;

use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;
use std::time::Duration;

use duty::DutyKind;
use eth::Slot;
use mockchain::{ChainStatus, WrongVotes};

use super::embedded::ChainChecks;
use super::load::Load;
use super::overload::Overload;
use super::programs::ProgramRecord;
use super::reasons;
use super::record::Fraction;
use super::tally::{Duties, Missed, Tally};
use super::timing::Timing;
use crate::vc::Kind;

/// The results of a devnet run: completed and missed duties, timings and problems. `Display` prints a table.
#[derive(Clone, Debug)]
pub struct Report {
    pub interrupted: bool,
    pub nodes: u8,
    pub validators: u64,
    pub builder: bool,
    pub slot_ms: u64,
    pub first: Slot,
    /// The duty totals over all completed slots.
    pub tally: Tally,
    /// Why each duty in [`Tally::missed`] was missed, according to the nodes' logs. Both lists have the same order.
    pub missed: Vec<String>,
    /// A description of the duties that could not be observed on this chain, if any.
    pub not_observed: Option<&'static str>,
    pub chain_status: ChainStatus,
    /// The duties for which the validator clients received different data to sign.
    pub disagreements: Vec<(Slot, Kind)>,
    pub heads_that_differ: Vec<Slot>,
    /// Messages about other problems, such as nodes that exited unexpectedly.
    pub problems: Vec<String>,
    /// The slots in which the devnet itself ran late, which suggests that the whole machine stalled, each with the delay. This may explain
    /// missed duties.
    pub stalls: Vec<(Slot, Duration)>,
    /// The directory with the cluster's files, if they were kept.
    pub directory: Option<PathBuf>,
    pub(super) overload: Option<Overload>,
    /// Latency and traffic measurements. Only present if the run simulated network or beacon node conditions, such as delays or limited
    /// bandwidth (see `Distance`).
    pub(super) timing: Option<Timing>,
    /// How many requests each beacon node received, and how many published blocks it built. `None` if the run used an external beacon node
    /// instead of the mock chain.
    pub(super) load: Option<Load>,
    pub(super) checks: Option<ChainChecks>,
    /// Statistics for each program that ran nodes, keyed by program name.
    pub(super) programs: BTreeMap<String, ProgramRecord>,
}

/// The maximum number of rejected messages listed in the report.
const REJECTIONS_SHOWN: usize = 16;

/// The duty kind and label of each row in the report's table of duties, in the order of the duties in a slot.
const ROWS: [(DutyKind, &str); 11] = [
    (DutyKind::Proposer, "proposals"),
    (DutyKind::Attester, "attestations"),
    (DutyKind::Aggregator, "aggregates"),
    (DutyKind::SyncMessage, "sync messages"),
    (DutyKind::SyncContribution, "contributions"),
    (DutyKind::Payload, "payloads"),
    (DutyKind::PayloadAttestation, "PTC votes"),
    (DutyKind::ProposerPreferences, "preferences"),
    (DutyKind::BuilderRequests, "builder requests"),
    (DutyKind::BuilderRegistration, "registrations"),
    (DutyKind::Exit, "exits"),
];

impl Report {
    /// Whether there were no missed duties, no late blocks and no problems.
    pub fn is_clean(&self) -> bool {
        let Tally { slots, duties, sync_bits, .. } = &self.tally;
        *slots > 0
            && duties.values().all(Duties::is_whole)
            && sync_bits.is_whole()
            && self.are_blocks_right()
            && self.timing.as_ref().is_none_or(|timing| timing.late.is_empty())
            && self.slashable() == 0
            && self.other_fork_votes() == 0
            && self.rejected() == 0
            && self.disagreements.is_empty()
            && self.problems.is_empty()
    }

    /// Returns true if all blocks have the right fee recipient, and there are builder blocks exactly if the cluster used builders.
    fn are_blocks_right(&self) -> bool {
        let blocks = &self.tally.blocks;
        let has_none = blocks.blinded + blocks.full == 0;
        let sees_builders = self.not_observed.is_none();
        blocks.fees_right.is_whole() && (has_none || !sees_builders || self.builder == (blocks.blinded > 0))
    }

    pub fn slashable(&self) -> u64 {
        self.checks.as_ref().map_or(0, |checks| checks.counts.slashable)
    }

    /// Returns the number of attestations whose source or target is on a simulated non-canonical branch, which only faulty mock beacon
    /// nodes follow.
    pub fn other_fork_votes(&self) -> u64 {
        self.checks.as_ref().map_or(0, |checks| checks.counts.other_fork)
    }

    pub fn rejected(&self) -> u64 {
        self.checks.as_ref().map_or(0, |checks| checks.counts.rejected)
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Report { nodes, validators, slot_ms, tally, .. } = self;
        if let Some(overload) = &self.overload {
            writeln!(f, "! {overload}\n")?;
        }
        let cut = if self.interrupted { ", interrupted" } else { "" };
        let last = self.first.0 + tally.slots.saturating_sub(1);
        writeln!(
            f,
            "{nodes} nodes, {validators} validators, slots {} to {last} ({slot_ms} ms each){cut}",
            self.first
        )?;
        writeln!(f)?;
        writeln!(
            f,
            "duty           expected     done   missed     late   included   end to end p50      p99"
        )?;
        for (kind, name) in ROWS {
            if let Some(duties) = tally.duties.get(&kind) {
                row(f, name, duties)?;
            }
        }
        if let Some(not_observed) = self.not_observed {
            writeln!(f, "not measured: {not_observed}")?;
        }
        writeln!(f)?;
        self.chain_lines(f)?;
        self.validation_lines(f)?;
        for line in self.grouped_problem_lines() {
            writeln!(f, "! {line}")?;
        }
        if let Some(directory) = &self.directory {
            writeln!(f, "files              {}", directory.display())?;
        }
        write!(f, "{}", if self.is_clean() { "CLEAN: no missed duties, no errors" } else { "NOT CLEAN" })
    }
}

impl Report {
    fn chain_lines(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ChainStatus { head, justified, finalized } = self.chain_status;
        let tally = &self.tally;
        writeln!(
            f,
            "chain              head {head}, justified epoch {justified}, finalized epoch {finalized}"
        )?;
        let blocks = &tally.blocks;
        if self.not_observed.is_none() {
            write!(f, "blocks             {} full, {} blinded; ", blocks.full, blocks.blinded)?;
        } else {
            write!(f, "blocks             {}; ", blocks.full)?;
        }
        writeln!(f, "{} blobs; {} paid the cluster's fee recipient", blocks.blobs, blocks.fees_right)?;
        if let Some(right) = tally.right_heads {
            writeln!(f, "correct head       {right} attestations")?;
        }
        if let Some(WrongVotes { head, target, source }) = tally.wrong_votes {
            writeln!(
                f,
                "incorrect votes    {head} wrong head, {target} wrong target, {source} wrong source"
            )?;
        }
        if tally.sync_bits != Fraction::default() {
            let differ = self.heads_that_differ.len();
            writeln!(
                f,
                "sync aggregates    {} signatures included; heads differed in {differ} slots",
                tally.sync_bits
            )?;
        }
        self.timing.iter().try_for_each(|timing| write!(f, "{timing}"))?;
        self.load.iter().try_for_each(|load| write!(f, "{load}"))?;
        self.programs.iter().try_for_each(|(name, program)| program_lines(f, name, program))
    }

    fn validation_lines(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Some(ChainChecks { counts, .. }) = &self.checks else { return Ok(()) };
        writeln!(
            f,
            "signatures         {} checked, {} invalid; {} duplicates",
            counts.signatures_checked, counts.signatures_wrong, counts.duplicates
        )?;
        writeln!(f, "rejected           {} messages", counts.rejected)?;
        writeln!(f, "slashable          {}", counts.slashable)
    }

    /// Lists the run's problems for the JSON report.
    ///
    /// Duties that were missed while the machine was overloaded are summarised in one line. Every other missed duty gets its own line, up
    /// to `MAX_LINES`.
    fn problem_lines(&self) -> Vec<String> {
        const MAX_LINES: usize = 64;

        let mut missed = Vec::from_iter(self.overload.as_ref().map(Overload::to_string));
        let named = Vec::from_iter(self.unexplained_misses().take(MAX_LINES));
        let explained = self.overload.as_ref().map_or(0, |overload| overload.missed);
        missed.extend(named.iter().map(|(missed, cause)| reasons::words(missed, cause)));
        missed.extend(self.unnamed_misses(named.len() as u64 + explained));
        for (slot, bits) in self.unexplained_sync_gaps() {
            missed.push(format!("slot {slot}: {bits} sync committee signatures included"));
        }
        self.problem_lines_around(missed)
    }

    /// Returns the text report's lines about what went wrong in the run, with missed duties grouped by cause. They do not include the
    /// notice that the machine was overloaded, which goes in the report's first line.
    fn grouped_problem_lines(&self) -> Vec<String> {
        // A busy machine can hide a bug, so the nodes' reasons are shown for its slots too.
        let mut missed = reasons::lines_by_cause(self.tally.missed.iter().zip(&self.missed));
        missed.extend(self.unnamed_misses(self.missed.len() as u64));
        let gaps: Vec<String> = self.unexplained_sync_gaps().map(|(slot, _)| slot.to_string()).collect();
        if !gaps.is_empty() {
            missed.push(format!(
                "sync committee signatures were not included for these slots: {}",
                gaps.join(", ")
            ));
        }
        self.problem_lines_around(missed)
    }

    /// Returns true if misses in this slot are attributed to the machine, because it was overloaded in this slot or the one before.
    fn is_explained(&self, slot: Slot) -> bool {
        self.overload.as_ref().is_some_and(|overload| overload.explains(slot))
    }

    fn unexplained_misses(&self) -> impl Iterator<Item = (&Missed, &String)> {
        self.tally.missed.iter().zip(&self.missed).filter(|(missed, _)| !self.is_explained(missed.duty.slot))
    }

    fn unexplained_sync_gaps(&self) -> impl Iterator<Item = &(Slot, Fraction)> {
        self.tally.sync_gaps.iter().filter(|(slot, _)| !self.is_explained(*slot))
    }

    /// Returns an "and N more" line for the missed duties that the report does not list, if there are any. `accounted` is the number that
    /// it does list.
    fn unnamed_misses(&self, accounted: u64) -> Option<String> {
        match self.tally.missed_count().saturating_sub(accounted) {
            0 => None,
            unnamed => Some(format!("and {unnamed} more missed duties")),
        }
    }

    /// Returns all of the report's problems, one per line. The caller supplies the lines about missed duties in `missed`, and they are
    /// placed just before the timing problems.
    fn problem_lines_around(&self, missed: Vec<String>) -> Vec<String> {
        let mut problem_lines = self.problems.clone();
        if let votes @ 1.. = self.other_fork_votes() {
            problem_lines.push(format!("{votes} attestations have a source or target from a different fork"));
        }
        problem_lines.extend(missed);
        problem_lines.extend(self.timing.iter().flat_map(Timing::problems));
        let stall = |(slot, late): &(Slot, Duration)| {
            format!("slot {slot}: the machine ran {:.1} s late", late.as_secs_f64())
        };
        problem_lines.extend(self.stalls.iter().filter(|(slot, _)| !self.is_explained(*slot)).map(stall));
        let disagreement =
            |(slot, kind): &(Slot, Kind)| format!("slot {slot}: clients got different data ({kind:?})");
        problem_lines.extend(self.disagreements.iter().map(disagreement));
        let rejections = self.checks.iter().flat_map(|checks| checks.rejections.iter());
        problem_lines
            .extend(rejections.take(REJECTIONS_SHOWN).map(|rejection| format!("rejected: {rejection}")));
        problem_lines
    }
}

fn row(f: &mut fmt::Formatter<'_>, name: &str, duties: &Duties) -> fmt::Result {
    let percentile = |percent| match duties.latencies.percentile_ms(percent) {
        Some(ms) => format!("{ms} ms"),
        None => "-".to_owned(),
    };
    let Duties { expected, done, late, included, .. } = duties;
    let included = included.map_or("-".to_owned(), |included| included.part.to_string());
    let (missed, p50, p99) = (duties.missed(), percentile(50), percentile(99));
    writeln!(f, "{name:<13} {expected:>9} {done:>8} {missed:>8} {late:>8} {included:>10} {p50:>16} {p99:>8}")
}

fn program_lines(f: &mut fmt::Formatter<'_>, name: &str, program: &ProgramRecord) -> fmt::Result {
    let ProgramRecord { nodes, processor, memory, sent, decisions } = program;
    for duty in decisions.duties() {
        let bound = |percent| at_most(decisions.percentile_ms(duty, percent));
        writeln!(f, "consensus          {duty} on {name}: p50 {}, p99 {}", bound(50), bound(99))?;
    }
    if *nodes == 0 || processor.is_zero() {
        return Ok(());
    }
    let mebibytes = |bytes: u64| (bytes / u64::from(*nodes)) as f64 / f64::from(1 << 20);
    let (seconds, memory, sent) = ((*processor / *nodes).as_secs_f64(), mebibytes(*memory), mebibytes(*sent));
    writeln!(
        f,
        "resources per node {seconds:.2} s CPU, {memory:.0} MiB memory, {sent:.1} MiB sent ({name}, {nodes} running)"
    )
}

/// Formats a percentile as an upper bound, since a histogram only records its bucket bounds.
fn at_most(bound_ms: Option<u64>) -> String {
    match bound_ms {
        None => "-".to_owned(),
        Some(u64::MAX) => "above the highest bucket".to_owned(),
        Some(ms) => format!("≤ {ms} ms"),
    }
}

#[cfg(test)]
mod tests;
