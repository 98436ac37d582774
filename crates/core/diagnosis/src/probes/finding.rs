//! Constructors and builder methods for the `Finding`s that `phalanx check` shows as its test results.

use crate::forks::Gap;
use crate::status::{Finding, Level, Subject, Topic};
use crate::step::Step;
use crate::words::{Advice, sentence};

impl Finding {
    /// Creates a probe's finding. `title` names what was probed, and `seen` describes the result.
    pub(super) fn probed(title: impl Into<String>, level: Level, seen: impl Into<String>) -> Finding {
        let cause = seen.into();
        Finding {
            key: Subject::Probe,
            level,
            title: title.into(),
            help: cause.clone(),
            cause,
            ..Finding::default()
        }
    }

    pub(super) fn of_fork(advice: &Advice) -> Finding {
        let finding = Finding::probed("next fork", Level::Poor, &advice.cause).with_step(advice.step.clone());
        Finding { key: Subject::ForkReadiness, topic: Topic::Forks, help: advice.sentences(), ..finding }
    }

    pub(super) fn with_step(self, step: impl Into<Step>) -> Finding {
        let advice = Advice::new(&self.cause, step);
        Finding { help: advice.text(), step: sentence(&advice.step.to_string()), action: advice.step, ..self }
    }

    /// Assigns this test result to `topic`. `phalanx check` prints one row per topic, such as "Keys" or "Peers".
    pub(super) fn under(self, topic: Topic) -> Finding {
        Finding { topic, ..self }
    }

    /// Sets a short summary of this test result, such as "clock synchronised". `phalanx check` groups its results into rows, and shows the
    /// summary if the row has no problems.
    pub(super) fn in_brief(self, brief: impl Into<String>) -> Finding {
        Finding { brief: brief.into(), ..self }
    }

    /// Adds a failed or inconclusive fork readiness test (`gap`) to this check result's help text, and raises its level to at least a
    /// warning. Does nothing if `gap` is `None`.
    pub(super) fn with_gap(self, gap: Option<&Gap>) -> Finding {
        let Some(gap) = gap else { return self };
        Finding { level: self.level.max(Level::Poor), help: format!("{}. {}", self.help, gap.text()), ..self }
    }
}
