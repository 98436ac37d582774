//! Makes the finding of a probe.

use crate::gloas::Gap;
use crate::status::{Finding, Level, Subject, Topic};
use crate::step::Step;
use crate::words::{Advice, sentence};

impl Finding {
    /// What a probe has seen of the thing that `title` names.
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

    pub(super) fn of_gloas(advice: &Advice) -> Finding {
        let finding = Finding::probed("Gloas", Level::Poor, &advice.cause).with_step(advice.step.clone());
        Finding { key: Subject::Gloas, topic: Topic::Gloas, help: advice.sentences(), ..finding }
    }

    pub(super) fn with_step(self, step: impl Into<Step>) -> Finding {
        let advice = Advice::new(&self.cause, step);
        Finding { help: advice.text(), step: sentence(&advice.step.to_string()), action: advice.step, ..self }
    }

    /// The same finding in this row of the screen.
    pub(super) fn under(self, topic: Topic) -> Finding {
        Finding { topic, ..self }
    }

    /// The same finding, with the words that sum it up if all is well.
    pub(super) fn in_brief(self, brief: impl Into<String>) -> Finding {
        Finding { brief: brief.into(), ..self }
    }

    /// A party that is not known to be ready for Gloas is never good.
    pub(super) fn with_gap(self, gap: Option<&Gap>) -> Finding {
        let Some(gap) = gap else { return self };
        Finding { level: self.level.max(Level::Poor), help: format!("{}. {}", self.help, gap.text()), ..self }
    }
}
