//! Remembers when each current problem was first seen, so that the status can show its start time.

use std::mem::{Discriminant, discriminant};

use crate::status::{Finding, Subject};
use crate::step::Step;

/// The start times of the current problems, in Unix seconds. They are not stored, so a restart resets them.
#[derive(Debug, Default)]
pub struct Onsets(Vec<(Problem, u64)>);

/// Identifies a problem over time, by what it is about (`Subject`) and the kind of fix that is suggested to the operator (`Step`). The fix
/// distinguishes problems about the same thing, such as a peer that was offline and is now unable to sign.
type Problem = (Subject, Option<Discriminant<Step>>);

fn problem(finding: &Finding) -> Problem {
    // An outage stays the same outage when its advice changes.
    (finding.key, (finding.key != Subject::Standstill).then(|| discriminant(&finding.action)))
}

impl Onsets {
    pub fn update(&mut self, problems: &[Finding], now: u64) {
        self.0 = problems.iter().map(|finding| (problem(finding), self.of(finding, now))).collect();
    }

    /// Returns when the problem in `finding` was first seen, or `now` if `update` has not recorded that problem yet.
    pub(crate) fn of(&self, finding: &Finding, now: u64) -> u64 {
        let wanted = problem(finding);
        self.0.iter().find(|(known, _)| *known == wanted).map_or(now, |(_, since)| *since)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::diagnose;
    use crate::samples::healthy;

    #[test]
    fn a_problem_keeps_its_start_time_until_it_ends_or_turns_into_another() {
        let mut onsets = Onsets::default();
        let mut since = |now: u64, is_connected: bool, says_unable: bool| {
            let mut facts = healthy(4);
            (facts.nodes[3].is_connected, facts.nodes[3].says_unable) = (is_connected, says_unable);
            let problems = diagnose(&facts).problems;
            onsets.update(&problems, now);
            problems.first().map(|finding| onsets.of(finding, now + 1))
        };

        assert_eq!(since(10, false, false), Some(10));
        assert_eq!(since(20, false, false), Some(10));
        assert_eq!(since(30, true, true), Some(30), "online again, but unable to sign");
        assert_eq!(since(40, true, false), None);
        assert_eq!(since(50, true, true), Some(50), "it has failed again");
    }
}
