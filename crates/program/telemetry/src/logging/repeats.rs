//! Suppresses repeated log lines, so that a persistent problem does not hide other lines or fill the disk.

use std::collections::HashMap;
use std::fmt::{self, Write as _};
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use duty::DutyKind;
use parking_lot::Mutex;
use tracing::callsite::Identifier;
use tracing::field::{Field, Visit};
use tracing::{Event, Level, Metadata, Subscriber};
use tracing_subscriber::layer::{Context, Filter};

use super::Topic;

/// The initial delay before a repeated line is logged again. It doubles each time.
const INITIAL_BACKOFF: Duration = Duration::from_secs(600);
const MAX_BACKOFF: Duration = Duration::from_secs(6 * 3600);

/// The maximum number of distinct log lines tracked for repeats.
const MAX_LINES: usize = 1_024;

/// Log fields whose numeric values make a line distinct. Numbers in other fields are ignored when detecting repeats.
const IDENTIFYING_FIELDS: [&str; 2] = ["index", "validator"];

/// The log fields that say which duty a line is about. Their values are ignored when detecting repeated lines, because one cause can fail
/// many duties.
///
/// For example, a warning with `duty=6/attester` is a repeat of the same warning with `duty=5/attester`. The kind of duty, here `attester`,
/// must still match.
///
/// The values are compared in full if the line's `duty` is a block proposal, or if the line has the topic `tracker` and a `slot` field.
/// Such lines are thus logged for every block.
const OCCASIONS: [&str; 4] = ["duty", "slot", "epoch", "key"];

/// The log `topic` of lines that report the outcome of duties.
///
/// The filter that drops repeated warnings normally ignores a line's `slot` field. In this topic, the filter assumes that a line with a
/// `slot` is about a block proposal, and compares the slot too. So every block's outcome is logged.
const TRACKER: &str = "tracker";

/// The start of the ephemeral port range. Such ports change with each connection, so two log lines that differ only in them count as
/// repeats.
const CALLERS_PORTS: u16 = 32_768;

/// A log filter that drops repeated warnings and errors. A repeat has the same call site and text, ignoring details such as durations and
/// slots. A repeat is let through after 10 minutes, and that interval doubles up to 6 hours while the problem lasts.
///
/// An INFO line may mean that the problem is over, so it ends the wait early for lines with the same `topic`. Lines about a specific duty
/// are not affected by INFO lines.
#[derive(Debug, Default)]
pub(super) struct Repeats(Mutex<HashMap<(Identifier, String), Written>>);

#[derive(Debug)]
struct Written {
    topic: String,
    is_of_a_duty: bool,
    at: Instant,
    interval: Duration,
}

impl Repeats {
    fn is_new(&self, event: &Event<'_>, now: Instant) -> bool {
        let metadata = event.metadata();
        if *metadata.level() > Level::INFO {
            return true;
        }
        let topic = Topic::of(event);
        let mut written = self.0.lock();
        if *metadata.level() == Level::INFO {
            written.retain(|_, line| line.topic != topic || line.is_of_a_duty);
            return true;
        }
        let mut words = Words {
            is_of_a_block: topic == TRACKER && metadata.fields().field("slot").is_some(),
            ..Words::default()
        };
        event.record(&mut words);
        let is_of_a_duty = !words.occasion.is_empty();
        let words = if words.is_of_a_block { words.text + &words.occasion } else { words.text };
        if written.len() >= MAX_LINES {
            written.retain(|_, line| now < line.at + line.interval);
        }
        let is_full = written.len() >= MAX_LINES;
        match written.get_mut(&(metadata.callsite(), words.clone())) {
            Some(line) if now < line.at + line.interval => false,
            Some(line) => {
                let lasts = now < line.at + 2 * line.interval;
                line.interval = if lasts { (2 * line.interval).min(MAX_BACKOFF) } else { INITIAL_BACKOFF };
                line.at = now;
                true
            }
            None => {
                if !is_full {
                    let line = Written { topic, is_of_a_duty, at: now, interval: INITIAL_BACKOFF };
                    written.insert((metadata.callsite(), words), line);
                }
                true
            }
        }
    }
}

impl<S: Subscriber> Filter<S> for Repeats {
    fn enabled(&self, _: &Metadata<'_>, _: &Context<'_, S>) -> bool {
        true
    }

    fn event_enabled(&self, event: &Event<'_>, _: &Context<'_, S>) -> bool {
        self.is_new(event, Instant::now())
    }
}

/// The key by which repeated log lines are recognised. It is a line's text with the numbers that vary between repeats removed, such as
/// durations and attempt counts.
#[derive(Default)]
struct Words {
    text: String,
    /// The values of the log fields that identify which duty the log line is about: `duty`, `slot`, `epoch` and `key` (see [`OCCASIONS`]).
    occasion: String,
    is_of_a_block: bool,
}

impl Words {
    fn add(&mut self, field: &Field, value: &str) {
        self.text.push_str(field.name());
        if OCCASIONS.contains(&field.name()) {
            self.occasion.push_str(value);
            if field.name() == "duty"
                && let Some((_, kind)) = value.split_once('/')
            {
                self.text.push_str(kind);
                self.is_of_a_block |= kind == DutyKind::Proposer.name();
            }
            return;
        }
        if IDENTIFYING_FIELDS.contains(&field.name()) {
            self.text.push_str(value);
            return;
        }
        for word in value.split_whitespace() {
            self.text.push(' ');
            match word.trim_matches(|c: char| !c.is_alphanumeric()) {
                number if is_number(number) => {}
                word => match word.parse::<SocketAddr>() {
                    Ok(caller) if caller.port() >= CALLERS_PORTS => {
                        // Writing to a string cannot fail.
                        let _ = write!(self.text, "{}", caller.ip());
                    }
                    _ => self.text.push_str(word),
                },
            }
        }
    }
}

fn is_number(word: &str) -> bool {
    let number = word.trim_end_matches(['s', 'm', 'µ']);
    number.starts_with(|c: char| c.is_ascii_digit()) && number.parse::<f64>().is_ok()
}

impl Visit for Words {
    fn record_str(&mut self, field: &Field, value: &str) {
        self.add(field, value);
    }

    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        let mut text = String::new();
        if write!(text, "{value:?}").is_ok() {
            self.add(field, &text);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use tracing_subscriber::layer::SubscriberExt;
    use tracing_subscriber::{Layer, Registry};

    use super::*;

    /// Records which lines are new, at times that the test sets.
    #[derive(Clone, Default)]
    struct Reader {
        repeats: Arc<Repeats>,
        later: Arc<Mutex<Duration>>,
        new_lines: Arc<Mutex<Vec<bool>>>,
    }

    impl<S: Subscriber> Layer<S> for Reader {
        fn on_event(&self, event: &Event<'_>, _: tracing_subscriber::layer::Context<'_, S>) {
            let now = Instant::now() + *self.later.lock();
            self.new_lines.lock().push(self.repeats.is_new(event, now));
        }
    }

    /// Which of the lines that `say` writes are new. `say` gets a function that advances the time, in minutes.
    fn new_lines(say: impl Fn(&dyn Fn(u64))) -> Vec<bool> {
        let reader = Reader::default();
        let later = Arc::clone(&reader.later);
        let wait = |minutes: u64| *later.lock() += Duration::from_secs(60 * minutes);
        let new_lines = Arc::clone(&reader.new_lines);
        tracing::subscriber::with_default(Registry::default().with(reader), || say(&wait));
        new_lines.lock().clone()
    }

    fn warn(duty: &str, error: &str) {
        tracing::warn!(topic = "fetcher", duty, error, "the beacon node did not answer");
    }

    #[test]
    fn a_lasting_line_is_written_at_once_and_then_rarely() {
        let new_lines = new_lines(|wait| {
            for _ in 0..41 {
                warn("5/attester", "timed out after 2.013 s");
                wait(1);
            }
        });
        let written: Vec<usize> = (0..new_lines.len()).filter(|minute| new_lines[*minute]).collect();
        assert_eq!(written, [0, 10, 30]);
    }

    #[test]
    fn other_numbers_make_no_new_line_but_other_words_do() {
        let new_lines = new_lines(|_| {
            warn("5/attester", "timed out after 2.013 s");
            warn("5/attester", "timed out after 1.998 s");
            warn("5/aggregator", "timed out after 2.013 s");
            warn("5/attester", "http://10.0.0.1:5052 refused");
            warn("5/attester", "http://10.0.0.2:5052 refused");
            warn("5/attester", "10.0.0.3:41000 has no certificate");
            warn("5/attester", "10.0.0.3:41002 has no certificate");
        });
        assert_eq!(new_lines, [true, false, true, true, true, true, false]);
    }

    #[test]
    fn one_cause_is_one_line_for_all_slots_and_validators_but_each_block_has_its_own() {
        let new_lines = new_lines(|_| {
            for (duty, key) in [
                ("5/attester", "a"),
                ("5/attester", "b"),
                ("6/attester", "c"),
                ("5/proposer", "a"),
                ("6/proposer", "a"),
            ] {
                tracing::warn!(topic = "tracker", duty, key, "duty missed");
            }
            for slot in [5, 6] {
                tracing::warn!(topic = "tracker", slot, "the block is orphaned");
                tracing::warn!(topic = "sign", slot, "the signer is down");
            }
        });
        assert_eq!(new_lines, [true, false, false, true, true, true, true, true, false]);
    }

    #[test]
    fn published_attestations_are_never_suppressed_and_reset_no_warning() {
        let new_lines = new_lines(|_| {
            for slot in 0..3 {
                tracing::warn!(topic = "tracker", "Aggregator selection proof incomplete");
                tracing::info!(topic = "duty", slot, count = 1, "Published attestations");
            }
        });
        assert_eq!(new_lines, [true, true, false, true, false, true]);
    }

    #[test]
    fn an_information_line_resets_its_topic_except_for_lines_about_a_duty() {
        let new_lines = new_lines(|_| {
            let refused = || tracing::warn!(topic = "fetcher", "refused");
            refused();
            warn("5/attester", "refused");
            tracing::info!(topic = "other", "all is well");
            refused();
            tracing::info!(topic = "fetcher", "the beacon node answers again");
            refused();
            warn("5/attester", "refused");
        });
        assert_eq!(new_lines, [true, true, true, false, true, true, false]);
    }
}
