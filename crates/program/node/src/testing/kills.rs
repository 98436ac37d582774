//! Tests that the node's files survive the process being killed at any moment.
//!
//! The test starts a copy of itself as a writer process, which changes one file as fast as it can, using the node's own code. The changes
//! are numbered from 1, and the latest number can be read back from the file. The test kills the writer, and then reads the file.
//!
//! A kill loses no data that has reached the kernel, so this does not simulate a power cut. Only `cargo xtask crash-sweep` covers that.

mod files;

use std::io::{BufRead, BufReader, Lines, Read, Write};
use std::ops::RangeInclusive;
use std::process::{Child, ChildStderr, Command, Stdio};
use std::time::{Duration, Instant};

use store::names::{self, TABLE};
use store::row::Writer;

use self::files::{Change, Scene};

/// One case of the crash test: a file that a running node updates repeatedly, with the functions to write and read it.
struct Kept {
    name: &'static str,
    promise: Promise,
    /// Opens the file as a starting node does. Returns a closure that writes one numbered change to it.
    open: fn(&Scene) -> Change<'_>,
    /// Reads the file, and returns the sequence number of the latest change written to it, or 0 if the file is missing. A damaged file
    /// gives 0 or a panic.
    read: fn(&Scene) -> u8,
}

/// A store's guarantee about when a write reaches its file.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Promise {
    /// The data is in the store's file when the write call returns.
    AtReturn,
    /// The data is in the store's file when the write call returns. However, no other process can read that file while the writing process
    /// runs.
    AtReturnAndLocked,
    /// The data reaches the store's file soon after the write call returns, even if no further write follows.
    InBackground,
}

const fn kept(
    name: &'static str,
    promise: Promise,
    open: fn(&Scene) -> Change<'_>,
    read: fn(&Scene) -> u8,
) -> Kept {
    Kept { name, promise, open, read }
}

const KEPT: &[Kept] = &[
    kept(names::LEDGER, Promise::AtReturnAndLocked, files::open_ledger, files::read_ledger),
    kept(names::FEE_OVERRIDES, Promise::AtReturn, files::open_fees, files::read_fee_overrides),
    kept(
        names::PREVIOUS_FEE_RECIPIENTS,
        Promise::AtReturn,
        files::open_fees,
        files::read_previous_fee_recipients,
    ),
    kept("published-preferences.json", Promise::AtReturn, files::open_preferences, files::read_preferences),
    kept(names::BUILDERS, Promise::AtReturn, files::open_builders, files::read_builders),
    kept(
        names::BUILDER_REQUESTS,
        Promise::AtReturn,
        files::open_builder_requests,
        files::read_builder_requests,
    ),
    kept(names::CHANGES, Promise::AtReturn, files::open_pool, files::read_pool),
    kept(names::REPLACEMENT_PROOFS, Promise::AtReturn, files::open_proofs, files::read_proofs),
    kept(names::SHARE_BUNDLES, Promise::AtReturn, files::open_bundles, files::read_bundles),
    kept(names::BRAKE, Promise::AtReturn, files::open_brake, files::read_brake),
    kept(names::CHAIN, Promise::AtReturn, files::open_chain, files::read_chain),
    kept(names::LEARNED_ADDRESSES, Promise::AtReturn, files::open_addresses, files::read_addresses),
    kept(names::EXITS, Promise::AtReturn, files::open_partial_exits, files::read_partial_exits),
    kept(names::COMPLETE_EXITS, Promise::AtReturn, files::open_complete_exits, files::read_complete_exits),
    kept(names::EXIT_RECORD, Promise::AtReturn, files::open_exit_record, files::read_exit_record),
    kept(names::PEER_WATERMARKS, Promise::InBackground, files::open_watermarks, files::read_watermarks),
    kept("selections", Promise::InBackground, files::open_selections, files::read_selections),
];

const BY_SWITCH: &str =
    "the switch to the next lock writes it, and the tests of `store::succession` interrupt that switch";
const MARKER: &str =
    "it is a marker that a running node only deletes, and a lost deletion repeats a precaution";

/// The other files that a node writes, each with the reason why it has no row in [`KEPT`].
const NOT_COVERED: &[(&str, &str)] = &[
    (names::SIGNING_HISTORY, BY_SWITCH),
    (names::FIRST_EPOCH, BY_SWITCH),
    (names::PEER_ADDRESSES, BY_SWITCH),
    (names::PREVIOUS_LOCKS, BY_SWITCH),
    (names::SHARES_BEGIN, BY_SWITCH),
    (names::AFTER_CHARON, MARKER),
    (names::KEYS_WATCHED, MARKER),
    ("restored", MARKER),
    (names::NEXT, "a DKG writes it, and the program's tests kill nodes in DKGs"),
    (names::LEFT, "it is written once, when the node stops for good"),
    (names::RECOVERY, "a restore makes it, and a running node only deletes it"),
    (names::RAN_CONFINED, "the keeper writes it before each confined start, and only its presence protects"),
    (names::LEARNED_BUILDER_API, "it holds one bit, which the peers tell again"),
    (names::VC_CONFIG, "the keeper derives it from other files at each start"),
    (names::LAST_START, "it is written once at each start, and a node runs without it"),
    ("verified-lock", "it is written once for each lock, and a start without it verifies the lock again"),
    (
        names::KEY_CACHE,
        "a start without it derives the keys again, and the tests of `custody` damage each of its bytes",
    ),
    (names::ALERTS, "its writer is private to `telemetry`, and a lost change only repeats an alert"),
    (names::ATTEMPTS, "no duty depends on it, and a node runs with a damaged one"),
    (names::EARNINGS, "no duty depends on it, and its writer needs a chain with rewards"),
    (names::RECORD, "a node never reads it, and a recording may lack its end"),
];

#[test]
fn each_file_that_a_node_writes_has_a_row_or_a_reason() {
    for row in TABLE {
        let rows = KEPT.iter().filter(|kept| kept.name == row.name).count();
        let reasons = NOT_COVERED.iter().filter(|(name, _)| *name == row.name).count();
        let is_written_by_node = matches!(row.writer, Writer::Node | Writer::Both);
        let name = row.name;
        assert_eq!(
            rows + reasons,
            usize::from(is_written_by_node),
            "{name} needs one row in KEPT or in NOT_COVERED exactly if a node writes it"
        );
    }
}

/// The name of the test that kills a process while it writes each of the node's files. The test runs itself as that child process, with the
/// environment variable [`ORDER`] set.
const WRITER_TEST: &str =
    "testing::kills::each_file_has_its_latest_change_after_a_kill_and_is_whole_at_any_moment";

/// The environment variable that tells the test's child process what to write. It holds the sequence numbers of the first and last write,
/// the name of the file under test, and the directory.
const ORDER: &str = "PHALANX_TEST_WRITER";

/// The prefix of the line that the test's child process prints after each write call returns. The write's sequence number follows the
/// prefix.
const RETURNED: &str = "returned ";

/// The highest sequence number that the child process in `kill_at_work` may write, if it is not killed first. It starts at 3, because an
/// earlier child process has made writes 1 and 2.
const LAST_CHANGE: u8 = 30;

/// The test kills the child process that is still writing as soon as it sees the write with this sequence number.
const KILLED_AFTER: u8 = 12;

const TIMEOUT: Duration = Duration::from_secs(60);

#[test]
fn each_file_has_its_latest_change_after_a_kill_and_is_whole_at_any_moment() {
    if let Ok(order) = std::env::var(ORDER) {
        return write_until_killed(&order);
    }
    for kept in KEPT {
        let place = tempfile::tempdir().expect("a directory");
        let scene = Scene::create(place.path());
        kill_after_two_changes(kept, &scene);
        kill_at_work(kept, &scene);
    }
}

fn kill_after_two_changes(kept: &Kept, scene: &Scene) {
    let mut writer = WriterProcess::start(kept, scene, 1..=2);
    writer.wait_for_return(2);
    if kept.promise == Promise::InBackground {
        watch_until(kept, scene, 0..=2);
    }
    writer.kill();
    assert_eq!((kept.read)(scene), 2, "{} lacks the second of two changes", kept.name);
}

/// Kills a child process while it makes numbered writes to the file under test, `kept`. Starts from the file that `kill_after_two_changes`
/// left behind.
///
/// Then checks that the file holds the last write that returned, or the one after it. A store that writes in the background may be further
/// behind, but must have reached write `KILLED_AFTER`.
fn kill_at_work(kept: &Kept, scene: &Scene) {
    let mut writer = WriterProcess::start(kept, scene, 3..=LAST_CHANGE);
    if kept.promise != Promise::AtReturnAndLocked {
        watch_until(kept, scene, 2..=KILLED_AFTER);
    }
    writer.wait_for_return(KILLED_AFTER);
    let returned = writer.kill();
    let oldest = if kept.promise == Promise::InBackground { KILLED_AFTER } else { returned };
    let found = (kept.read)(scene);
    let name = kept.name;
    assert!(
        (oldest..=returned + 1).contains(&found),
        "{name} has change {found}, and {returned} has returned"
    );
}

/// Reads the file under test in a tight loop, until it holds the write with the last sequence number in `changes`. Each read sees what a
/// kill at that moment would leave behind. So the number must never decrease, or be below the start of `changes`.
fn watch_until(kept: &Kept, scene: &Scene, changes: RangeInclusive<u8>) {
    let limit = Instant::now() + TIMEOUT;
    let mut latest = *changes.start();
    while latest < *changes.end() {
        let found = (kept.read)(scene);
        assert!(found >= latest, "{} has fallen back from change {latest} to {found}", kept.name);
        assert!(Instant::now() < limit, "{} never gets further than change {found}", kept.name);
        latest = found;
        std::thread::yield_now();
    }
}

struct WriterProcess {
    name: &'static str,
    child: Child,
    lines: Lines<BufReader<ChildStderr>>,
    /// The sequence number of the latest write to the file under test that the child process has reported as complete. It is 0 until the
    /// first report.
    returned: u8,
    /// What else the process has printed, such as a panic.
    other_lines: Vec<String>,
}

impl WriterProcess {
    fn start(kept: &Kept, scene: &Scene, changes: RangeInclusive<u8>) -> WriterProcess {
        let order = format!("{} {} {} {}", changes.start(), changes.end(), kept.name, scene.place.display());
        let mut command = Command::new(std::env::current_exe().expect("this program has a path"));
        command.args([WRITER_TEST, "--exact", "--include-ignored", "--nocapture"]).env(ORDER, order);
        command.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::piped());
        let mut child = command.spawn().expect("the writer starts");
        let lines = BufReader::new(child.stderr.take().expect("a pipe")).lines();
        WriterProcess { name: kept.name, child, lines, returned: 0, other_lines: Vec::new() }
    }

    /// Reads and records one line from the writer process's standard error. Returns false if there are no more lines.
    fn read_line(&mut self) -> bool {
        let Some(Ok(line)) = self.lines.next() else { return false };
        match line.strip_prefix(RETURNED) {
            Some(number) => self.returned = number.parse().expect("a number"),
            None => self.other_lines.push(line),
        }
        true
    }

    fn wait_for_return(&mut self, change: u8) {
        while self.returned < change {
            assert!(self.read_line(), "the writer of {} has ended: {:#?}", self.name, self.other_lines);
        }
    }

    /// Kills the writer process. Returns the number of the latest change that it reported as written.
    fn kill(mut self) -> u8 {
        self.child.kill().expect("the writer is ours");
        self.child.wait().expect("the writer ends");
        while self.read_line() {}
        self.returned
    }
}

fn write_until_killed(order: &str) {
    let [first, last, name, place] = order.splitn(4, ' ').collect::<Vec<_>>()[..] else { panic!("{order}") };
    let changes: RangeInclusive<u8> = first.parse().expect("a number")..=last.parse().expect("a number");
    let kept = KEPT.iter().find(|kept| kept.name == name).expect("a row");
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build();
    let runtime = runtime.expect("a runtime");
    let _in_runtime = runtime.enter();
    let scene = Scene::at(place.as_ref());
    let mut change = (kept.open)(&scene);
    for number in changes {
        change(number);
        // One write makes the whole line, so that no kill cuts a number off.
        std::io::stderr().write_all(format!("{RETURNED}{number}\n").as_bytes()).expect("the test listens");
    }
    // Nothing is dropped before the kill, since a drop might write. If the test fails, its end of the pipe closes.
    let _ = std::io::stdin().read(&mut [0]);
}
