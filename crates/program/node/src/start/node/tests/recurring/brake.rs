//! Makes the job that stores the brake due again and again, and lets it fail once.

use std::fmt::Debug;
use std::fs;
use std::sync::atomic::{AtomicBool, Ordering};

use eth::ValidatorIndex;
use fixtures::attempts::{OUTCOMES, Outcome, assert_comes, until};
use store::{DataDirectory, names};
use tracing::field::Field;
use tracing::span::{Attributes, Id, Record};
use tracing::{Event, Level, Metadata, Subscriber};

/// Whether a failure of the job has been logged. Nothing else exposes that failure.
static HAS_FAILED: AtomicBool = AtomicBool::new(false);

const SLASHED: ValidatorIndex = ValidatorIndex(2);

/// Gives a node that has not started a slashing to remember. Its operator has acknowledged it, so the duties go on.
pub(super) fn store_earlier_slashing(data: &DataDirectory) {
    let record =
        duty::BrakeRecord { slashed: [SLASHED].into(), acknowledged: [SLASHED].into(), ..Default::default() };
    store::brake::write_causes(data, &record).expect("it is stored");
    store::brake::write_acknowledged(data, &record).expect("it is stored");
}

pub(super) async fn assert_stored_again(action: &str, data: DataDirectory) {
    tracing::subscriber::set_global_default(ErrorLog).expect("no other test reads the log");
    let file = data.path(names::BRAKE);
    let draft = file.with_file_name(format!(".{}.draft-{}", names::BRAKE, std::process::id()));
    for (attempt, outcome) in OUTCOMES.into_iter().enumerate() {
        if outcome == Outcome::Failure {
            fs::create_dir(&draft).expect("a directory takes the place of the next draft");
        }
        // The job is due whenever the file lacks the slashed validator. After a failure it is still due.
        let follows_failure = OUTCOMES[..attempt].last() == Some(&Outcome::Failure);
        if !follows_failure {
            fs::remove_file(&file).expect("it was stored");
        }
        if outcome == Outcome::Failure {
            assert_comes(action, attempt, until(|| HAS_FAILED.load(Ordering::SeqCst))).await;
            fs::remove_dir(&draft).expect("it is empty");
            continue;
        }
        assert_comes(action, attempt, until(|| file.exists())).await;
        assert_eq!(store::brake::read(&data).expect("it is whole").slashed, [SLASHED].into());
    }
}

/// Reads the errors in the log, and sets [`HAS_FAILED`].
struct ErrorLog;

impl Subscriber for ErrorLog {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        *metadata.level() == Level::ERROR
    }

    fn event(&self, event: &Event<'_>) {
        event.record(&mut |_: &Field, value: &dyn Debug| {
            if format!("{value:?}").starts_with("Failed to save the list of slashed validators") {
                HAS_FAILED.store(true, Ordering::SeqCst);
            }
        });
    }

    fn new_span(&self, _: &Attributes<'_>) -> Id {
        Id::from_u64(1)
    }

    fn record(&self, _: &Id, _: &Record<'_>) {}

    fn record_follows_from(&self, _: &Id, _: &Id) {}

    fn enter(&self, _: &Id) {}

    fn exit(&self, _: &Id) {}
}
