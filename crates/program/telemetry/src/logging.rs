//! Sets up logging in console, logfmt or JSON format, and counts warnings and errors by topic.

mod file;
mod output;
mod repeats;
mod short_keys;

use std::collections::BTreeMap;
use std::fmt::{self, Write as _};
use std::io::{IsTerminal, Write as _};
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use error_help::Explanation;
use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::registry::Registry;
use tracing::field::{Field, Visit};
use tracing::{Event, Level, Subscriber};
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::time::{FormatTime, SystemTime};
use tracing_subscriber::fmt::{FmtContext, FormatEvent, FormatFields};
use tracing_subscriber::layer::{Context, SubscriberExt};
use tracing_subscriber::registry::LookupSpan;
use tracing_subscriber::util::SubscriberInitExt;
use tracing_subscriber::{EnvFilter, Layer, Registry as Registered, fmt as layer};

use self::file::LogFile;
use self::output::Output;
use self::repeats::Repeats;
use self::short_keys::ShortKeys;

/// How long an exiting process waits for each log destination to be flushed.
const LAST_LINES_TIMEOUT: Duration = Duration::from_secs(2);

/// The destinations of the log once it has started: standard error, and perhaps a file.
static OUTPUTS: OnceLock<Vec<Arc<Output>>> = OnceLock::new();

/// The log file's path and format. They can be set before logging is initialised, so that an early fatal error still reaches the file.
static FILE: OnceLock<(PathBuf, Format)> = OnceLock::new();

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    Console,
    Logfmt,
    /// One JSON object per line.
    Json,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Color {
    /// Use colour if the output is a terminal.
    Auto,
    /// Always use colour.
    Force,
    /// Never use colour.
    Disable,
}

#[derive(Clone, Debug)]
pub struct Options {
    pub format: Format,
    /// `debug`, `info`, `warn`, `error`, or a filter by target in the syntax of `tracing`.
    pub level: String,
    pub color: Color,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct OfTopic {
    topic: String,
}

/// Counts warnings and errors by topic, and dropped log lines.
#[derive(Clone, Debug, Default)]
pub struct Counters {
    warnings: Family<OfTopic, Counter>,
    errors: Family<OfTopic, Counter>,
    dropped: Counter,
    /// The `[warnings, errors]` logged since the last [`Counters::take_new_counts`], keyed by the log lines' `topic` field.
    new_counts: Arc<parking_lot::Mutex<BTreeMap<String, [u64; 2]>>>,
}

impl Counters {
    /// Returns and resets the `[warnings, errors]` counts since the last call, keyed by the log lines' `topic` field, which names the
    /// subsystem.
    ///
    /// A sandboxed node runs as two processes. The one that holds the key shares sends these counts to the other, which serves the metrics.
    pub fn take_new_counts(&self) -> BTreeMap<String, [u64; 2]> {
        std::mem::take(&mut self.new_counts.lock())
    }

    /// Adds the warning and error counts reported by another process.
    pub fn add(&self, new_counts: BTreeMap<String, [u64; 2]>) {
        for (topic, counts) in new_counts {
            for (family, count) in
                [&self.warnings, &self.errors].into_iter().zip(counts).filter(|(_, count)| *count > 0)
            {
                family.get_or_create(&OfTopic { topic: topic.clone() }).inc_by(count);
            }
        }
    }

    pub fn register(&self, registry: &mut Registry) {
        registry.register("app_log_warn", "Warnings logged", self.warnings.clone());
        registry.register("app_log_error", "Errors logged", self.errors.clone());
        registry.register("phalanx_log_lines_dropped", "Log lines dropped", self.dropped.clone());
    }
}

/// Starts logging to standard error and, if given, to a file. Call this once, and call [`flush`] or [`last_words`] before the process
/// exits.
///
/// # Errors
/// The level is invalid, the file cannot be written, or logging was already started.
pub fn start(options: &Options, file: Option<&Path>) -> Result<Counters, Explanation> {
    if let Some(path) = file {
        name_file(path, options.format);
    }
    let filter = filter(&options.level)?;
    let counters = Counters::default();
    let ansi = match options.color {
        Color::Auto => std::io::stderr().is_terminal(),
        Color::Force => true,
        Color::Disable => false,
    };
    // When debugging, repeated lines matter too.
    let level = options.level.trim_end_matches(MISSED_DUTIES).to_ascii_lowercase();
    let reports_all = ["debug", "trace"].contains(&level.as_str());
    let lines = |writer: Arc<Output>, ansi: bool| -> Box<dyn Layer<Registered> + Send + Sync> {
        let lines = layer::layer().with_writer(writer);
        let lines: Box<dyn Layer<Registered> + Send + Sync> = match options.format {
            Format::Console => Box::new(lines.map_writer(ShortKeys).with_target(false).with_ansi(ansi)),
            Format::Logfmt => Box::new(lines.event_format(Logfmt)),
            Format::Json => Box::new(lines.json().flatten_event(true)),
        };
        let repeats = if reports_all { None } else { Some(Repeats::default()) };
        Box::new(lines.with_filter(repeats))
    };
    let stderr = output("standard error", std::io::stderr(), &counters)?;
    let file = file.map(|path| output("--log-output-path", open(path)?, &counters)).transpose()?;
    let outputs: Vec<_> = std::iter::once(stderr).chain(file).collect();
    let layers: Vec<_> =
        outputs.iter().cloned().zip([ansi, false]).map(|(to, ansi)| lines(to, ansi)).collect();
    let started = tracing_subscriber::registry().with(layers).with(filter).with(counters.clone()).try_init();
    started.map_err(|error| error.to_string())?;
    OUTPUTS.get_or_init(|| outputs);
    Ok(counters)
}

fn output(
    name: &'static str,
    destination: impl std::io::Write + Send + 'static,
    counters: &Counters,
) -> Result<Arc<Output>, Explanation> {
    let report = move |lines: u64| {
        tracing::warn!(
            topic = "log",
            lines,
            destination = name,
            help = "check the disk, or the program that reads the log",
            "Log lines dropped"
        );
    };
    Output::start(destination, counters.dropped.clone(), report)
        .map_err(|error| format!("failed to start the log writer thread: {error}").into())
}

/// Waits until all queued log lines are written, giving up if their reader has stalled.
pub fn flush() {
    let Some(outputs) = OUTPUTS.get() else { return };
    for output in outputs {
        output.drain(LAST_LINES_TIMEOUT);
    }
}

/// Sets the log file to which [`last_words`] writes why the process is exiting. This lets that message reach the file even if logging has
/// not started. Only the first call has an effect.
pub fn name_file(path: &Path, format: Format) {
    FILE.get_or_init(|| (path.to_owned(), format));
}

/// Writes why the process is exiting, after all queued lines and regardless of the log level: `shown` to standard error, and `logged` to
/// the log file.
///
/// An output can block, for example if standard error is a pipe that nobody reads. Once logging has started, the function gives up after a
/// timeout, so that the process can still exit. Before that, it writes directly and has no timeout.
pub fn last_words(shown: &str, logged: &str) {
    let line = format!("{shown}\n").into_bytes();
    let in_file = FILE.get().map(|(path, format)| (path, error_line(logged, *format).into_bytes()));
    match OUTPUTS.get() {
        Some(outputs) => {
            let lines = std::iter::once(line).chain(in_file.map(|(_, line)| line));
            outputs.iter().zip(lines).for_each(|(output, line)| output.insist(line));
        }
        // There is no place left to report a failure.
        None => {
            let _ = in_file.map(|(path, line)| LogFile::open(path)?.write_all(&line));
            let _ = std::io::stderr().write_all(&line);
        }
    }
    flush();
}

/// Formats an error as a log line, so that programs which parse the log file can read it too.
fn error_line(text: &str, format: Format) -> String {
    let time = timestamp();
    match format {
        Format::Console => format!("{time} ERROR {text}\n"),
        Format::Logfmt => format!("ts={time} level=error msg={text:?}\n"),
        Format::Json => {
            format!("{}\n", serde_json::json!({ "timestamp": time, "level": "ERROR", "message": text }))
        }
    }
}

fn timestamp() -> String {
    let mut time = String::new();
    // Writing to a string cannot fail.
    let _ = SystemTime.format_time(&mut Writer::new(&mut time));
    time
}

/// Maps a crate name to the other crates and modules that count as its parts in a log filter, and so get the same log level. For example,
/// `node=debug` also applies to `store`.
const PARTS: [(&str, &[&str]); 3] = [
    ("node", &["store", "telemetry", "setup", "signer::signers", "net::peers", "custody::ledger_thread"]),
    ("store", &["custody::ledger_thread"]),
    ("signer", &["custody::keyring", "custody::keystore", "custody::ledger_file"]),
];

/// Checks that a log level or filter is valid.
///
/// # Errors
/// The error that [`start`] would return for it.
pub fn check_level(level: &str) -> Result<(), String> {
    filter(level).map(drop)
}

/// A filter directive that the operator can append to the log level, as in `info,missed_duty=debug`. It makes the node log every missed
/// duty, including those whose warning is suppressed as a repeat.
const MISSED_DUTIES: &str = ",missed_duty=debug";

/// Builds a log filter from a level. Libraries log only errors, unless the operator names them. `yamux` is silenced, because it logs an
/// error whenever a peer disconnects.
fn filter(level: &str) -> Result<EnvFilter, String> {
    // This directive adds to any level. Other directives replace the defaults of a plain level.
    let (level, missed_duties) = match level.strip_suffix(MISSED_DUTIES) {
        Some(level) => (level, MISSED_DUTIES),
        None => (level, ""),
    };
    let lower = level.to_ascii_lowercase();
    let is_plain = ["trace", "debug", "info", "warn", "error"].contains(&lower.as_str());
    let crates = [
        "node",
        "store",
        "telemetry",
        "setup",
        "net",
        "beacon",
        "signer",
        "custody",
        "validator_client",
        "mockchain",
        "devnet",
        "phalanx",
    ];
    // `tracing` would take an unknown word for a target, and log nothing else.
    let is_word = |part: &&str| part.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
    let is_known = |word: &str| {
        let is_crate = crates.contains(&word);
        is_crate || word.is_empty() || word.parse::<tracing::level_filters::LevelFilter>().is_ok()
    };
    if let Some(word) = level.split(',').filter(is_word).find(|word| !is_known(word)) {
        return Err(format!(
            "--log-level {level:?}: unknown level {word:?}. Use debug, info, warn or error, or a filter such as net=debug,info"
        ));
    }
    let directives = if is_plain {
        // A peer can cause warnings of libp2p at will, and would fill the disk.
        crates.iter().fold("warn,libp2p=error,quinn=error,yamux=off".to_owned(), |all, name| {
            format!("{all},{name}={lower}")
        })
    } else {
        // A directive that names one of the parts comes later, and wins.
        let parts = PARTS.iter().flat_map(|(whole, parts)| {
            let of_whole = level.split(',').filter_map(move |part| part.strip_prefix(whole));
            let levels = of_whole.filter(|rest| rest.is_empty() || rest.starts_with('='));
            levels.flat_map(move |rest| parts.iter().map(move |name| format!("{name}{rest},")))
        });
        parts.collect::<String>() + level
    };
    EnvFilter::try_new(directives + missed_duties).map_err(|error| format!("--log-level {level:?}: {error}"))
}

/// Checks that the log could be written to this file, without creating the file.
///
/// The check may run as another user than the node, such as root. If the check created the file, that user would own it, and the node might
/// be unable to write its log.
///
/// # Errors
/// The error that [`start`] would return for the file.
pub fn try_file(path: &Path) -> Result<(), Explanation> {
    let tried = if path.is_dir() {
        Err(rustix::io::Errno::ISDIR)
    } else if path.exists() {
        rustix::fs::access(path, rustix::fs::Access::WRITE_OK)
    } else {
        rustix::fs::access(Path::new(".").join(path.with_file_name("")), rustix::fs::Access::WRITE_OK)
    };
    tried.map_err(|error| cannot_write(path, &error.into()))
}

fn open(path: &Path) -> Result<LogFile, Explanation> {
    LogFile::open(path).map_err(|error| cannot_write(path, &error))
}

fn cannot_write(path: &Path, error: &std::io::Error) -> Explanation {
    let help = store::help(error).unwrap_or("Choose a file in an existing directory");
    Explanation::new(format!("--log-output-path: cannot write {}: {error}", path.display()))
        .help(help)
        .about_file(path)
}

impl<S: Subscriber> Layer<S> for Counters {
    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        let (family, position) = match *event.metadata().level() {
            Level::WARN => (&self.warnings, 0),
            Level::ERROR => (&self.errors, 1),
            _ => return,
        };
        let topic = Topic::of(event);
        self.new_counts.lock().entry(topic.clone()).or_default()[position] += 1;
        family.get_or_create(&OfTopic { topic }).inc();
    }
}

/// The topic of a log line: its `topic` field, or else the crate that logged it.
struct Topic(String);

impl Topic {
    fn of(event: &Event<'_>) -> String {
        let mut topic = Topic(event.metadata().target().split(':').next().unwrap_or_default().to_owned());
        event.record(&mut topic);
        topic.0
    }
}

impl Visit for Topic {
    fn record_str(&mut self, field: &Field, value: &str) {
        if field.name() == "topic" {
            value.clone_into(&mut self.0);
        }
    }

    fn record_debug(&mut self, _: &Field, _: &dyn fmt::Debug) {}
}

/// Formats log lines as `key=value` pairs.
struct Logfmt;

impl<S, N> FormatEvent<S, N> for Logfmt
where
    S: Subscriber + for<'a> LookupSpan<'a>,
    N: for<'a> FormatFields<'a> + 'static,
{
    fn format_event(
        &self,
        _: &FmtContext<'_, S, N>,
        mut writer: Writer<'_>,
        event: &Event<'_>,
    ) -> fmt::Result {
        let time = timestamp();
        let level = event.metadata().level().as_str().to_lowercase();
        write!(writer, "ts={time} level={level}")?;
        let mut pairs = Pairs { writer: &mut writer, result: Ok(()) };
        event.record(&mut pairs);
        pairs.result?;
        writeln!(writer)
    }
}

struct Pairs<'a, 'w> {
    writer: &'a mut Writer<'w>,
    result: fmt::Result,
}

impl Pairs<'_, '_> {
    fn pair(&mut self, field: &Field, value: &str) {
        let key = if field.name() == "message" { "msg" } else { field.name() };
        let needs_quotes = |c: char| c.is_whitespace() || c.is_control() || matches!(c, '"' | '=');
        let is_bare = !value.is_empty() && !value.contains(needs_quotes);
        let written = if is_bare {
            write!(self.writer, " {key}={value}")
        } else {
            write!(self.writer, " {key}={value:?}")
        };
        self.result = self.result.and(written);
    }
}

impl Visit for Pairs<'_, '_> {
    fn record_str(&mut self, field: &Field, value: &str) {
        self.pair(field, value);
    }

    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        let mut text = String::new();
        // Writing to a string fails only if the value's `Debug` does.
        if write!(text, "{value:?}").is_ok() {
            self.pair(field, &text);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io;
    use std::sync::Mutex;

    #[derive(Clone, Default)]
    struct Page(Arc<Mutex<Vec<u8>>>);

    impl io::Write for Page {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            self.0.lock().expect("not poisoned").extend_from_slice(bytes);
            Ok(bytes.len())
        }
        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    #[test]
    fn logfmt_quotes_what_needs_it() {
        let page = Page::default();
        let writer = page.clone();
        let lines = layer::layer().with_writer(move || writer.clone()).event_format(Logfmt);
        tracing::subscriber::with_default(tracing_subscriber::registry().with(lines), || {
            tracing::warn!(topic = "qbft", duty = %"5/attester", text = "two words", count = 3, "round timed out");
        });
        let text = String::from_utf8(page.0.lock().expect("not poisoned").clone()).expect("text");
        let (_, after_time) = text.split_once(" level=").expect("a level");
        let expected = "warn msg=\"round timed out\" topic=qbft duty=5/attester text=\"two words\" count=3\n";
        assert_eq!(after_time, expected);
    }

    #[test]
    fn warnings_are_counted_by_topic() {
        let counters = Counters::default();
        tracing::subscriber::with_default(tracing_subscriber::registry().with(counters.clone()), || {
            tracing::warn!(topic = "qbft", "one");
            tracing::warn!(topic = "qbft", "two");
            tracing::info!(topic = "qbft", "not counted");
        });
        let counted = counters.warnings.get_or_create(&OfTopic { topic: "qbft".to_owned() }).get();
        assert_eq!(counted, 2);
    }

    #[test]
    fn a_level_or_a_filter_is_accepted() {
        assert!(filter("debug").is_ok());
        assert!(filter("net=trace,warn").is_ok());
        assert!(filter("INFO").is_ok() && filter("off").is_ok() && filter("net,libp2p_swarm=debug").is_ok());
        for level in ["node=loud", "warning", "verbose", "net=debug,warning"] {
            let refused = filter(level).expect_err(level);
            assert!(refused.contains("--log-level"), "{refused}");
        }
    }

    #[test]
    fn the_directive_for_missed_duties_keeps_the_defaults_of_a_plain_level() {
        let directives = filter("info,missed_duty=debug").expect("a filter").to_string();
        for expected in ["missed_duty=debug", "node=info", "libp2p=error"] {
            assert!(directives.split(',').any(|directive| directive == expected), "{directives}");
        }
    }

    #[test]
    fn a_filter_for_the_node_covers_the_crates_of_its_parts() {
        let directives = filter("node=debug,store=trace,warn").expect("a filter").to_string();
        let directives: Vec<&str> = directives.split(',').collect();
        for expected in
            ["node=debug", "setup=debug", "telemetry=debug", "store=trace", "custody::ledger_thread=trace"]
        {
            assert!(directives.contains(&expected), "{directives:?}");
        }
        assert!(!directives.contains(&"store=debug"), "{directives:?}");
    }
}
