//! The results of a sweep.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

/// The most violations whose text is kept. Further ones are only counted.
const KEPT: usize = 64;

#[derive(Clone, Debug, Default)]
pub(crate) struct Report {
    /// The system calls of a slot without kills and faults, by place.
    pub slot: BTreeMap<String, u64>,
    pub rows: BTreeMap<(String, String), Row>,
    /// Tests whose system call did not come in the slot.
    pub not_reached: u64,
    /// Slots that do not count, because the whole cluster was late.
    pub slow_slots: u64,
    /// The times from a restart until the victim was ready.
    pub ready: Spread,
    /// The number of released signatures and responses to the validator client that were checked.
    pub released: u64,
    pub violations: Vec<String>,
    /// Parts that this machine cannot do, and why.
    pub skipped: Vec<String>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Row {
    pub points: u64,
    pub violated: u64,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Spread(Vec<Duration>);

impl Spread {
    pub(crate) fn add(&mut self, duration: Duration) {
        self.0.push(duration);
    }

    pub(crate) fn percentile(&self, percent: usize) -> Option<Duration> {
        let mut sorted = self.0.clone();
        sorted.sort();
        sorted.get((sorted.len() * percent).div_ceil(100).max(1) - 1).copied()
    }
}

impl Report {
    /// Whether there are results and no violations.
    pub(crate) fn is_clean(&self) -> bool {
        self.violations.is_empty() && self.points() > 0 && self.released > 0
    }

    pub(crate) fn points(&self) -> u64 {
        self.rows.values().map(|row| row.points).sum()
    }

    pub(crate) fn note_counting(&mut self, place: &str) {
        *self.slot.entry(place.to_owned()).or_default() += 1;
    }

    pub(crate) fn point(&mut self, what: &str, place: &str, wrong: Vec<String>) {
        let row = self.rows.entry((what.to_owned(), place.to_owned())).or_default();
        row.points += 1;
        row.violated += u64::from(!wrong.is_empty());
        let known = KEPT.saturating_sub(self.violations.len());
        self.violations.extend(wrong.into_iter().take(known).map(|why| format!("{what} at {place}: {why}")));
    }

    pub(crate) fn violate(&mut self, place: &str, why: String) {
        self.violations.push(format!("{place}: {why}"));
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if !self.slot.is_empty() {
            let all = self.slot.values().sum::<u64>();
            writeln!(f, "{:<73} {all:>7}", "system calls of the victim in a slot")?;
        }
        for (place, count) in &self.slot {
            writeln!(f, "{:<28} {place:<44} {count:>7}", "")?;
        }
        writeln!(f, "{:<28} {:<44} {:>7} {:>9}", "what", "where", "points", "violated")?;
        for ((what, place), row) in &self.rows {
            writeln!(f, "{what:<28} {place:<44} {:>7} {:>9}", row.points, row.violated)?;
        }
        writeln!(f, "{:<73} {:>7}", "all", self.points())?;
        writeln!(f, "not reached in its slot: {}", self.not_reached)?;
        writeln!(f, "slots in which the machine was too slow to show anything: {}", self.slow_slots)?;
        if let (Some(middle), Some(longest)) = (self.ready.percentile(50), self.ready.percentile(100)) {
            let (middle, longest) = (middle.as_millis(), longest.as_millis());
            writeln!(f, "ready again after a kill: p50 {middle} ms, longest {longest} ms")?;
        }
        writeln!(f, "signatures and answers that left and were looked for on disk: {}", self.released)?;
        for why in &self.skipped {
            writeln!(f, "SKIPPED {why}")?;
        }
        for why in &self.violations {
            writeln!(f, "VIOLATION {why}")?;
        }
        match self.is_clean() {
            true => write!(f, "no violation"),
            false => write!(f, "NOT CLEAN"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sweep_that_did_nothing_is_not_clean() {
        let mut report = Report::default();
        assert!(!report.is_clean());
        report.point("kill", "ledger fdatasync", Vec::new());
        assert!(!report.is_clean(), "nothing left the victim");
        report.released = 1;
        assert!(report.is_clean());
        report.point("kill", "ledger fdatasync", vec!["it forgot".to_owned()]);
        assert!(!report.is_clean());
        let shown = report.to_string();
        assert!(shown.contains("VIOLATION kill at ledger fdatasync: it forgot"), "{shown}");
    }

    #[test]
    fn the_text_of_a_report_is_pinned() {
        let mut report = Report { not_reached: 1, slow_slots: 2, released: 246, ..Report::default() };
        report.note_counting("ledger fdatasync ledger's log");
        report.point("kill", "ledger fdatasync ledger's log", Vec::new());
        report.point("kill", "network writev peer", vec!["it forgot".to_owned()]);
        report.ready.add(Duration::from_millis(375));
        report.skipped.push("a disk that is full: it is not allowed".to_owned());
        let expected = [
            "system calls of the victim in a slot                                            1",
            "                             ledger fdatasync ledger's log                      1",
            "what                         where                                         points  violated",
            "kill                         ledger fdatasync ledger's log                      1         0",
            "kill                         network writev peer                                1         1",
            "all                                                                             2",
            "not reached in its slot: 1",
            "slots in which the machine was too slow to show anything: 2",
            "ready again after a kill: p50 375 ms, longest 375 ms",
            "signatures and answers that left and were looked for on disk: 246",
            "SKIPPED a disk that is full: it is not allowed",
            "VIOLATION kill at network writev peer: it forgot",
            "NOT CLEAN",
        ];
        assert_eq!(report.to_string().lines().collect::<Vec<_>>(), expected);
    }

    #[test]
    fn percentiles_are_of_what_was_added() {
        let mut spread = Spread::default();
        assert_eq!(spread.percentile(50), None);
        [3, 1, 2].into_iter().for_each(|ms| spread.add(Duration::from_millis(ms)));
        assert_eq!(spread.percentile(50), Some(Duration::from_millis(2)));
        assert_eq!(spread.percentile(100), Some(Duration::from_millis(3)));
    }
}
