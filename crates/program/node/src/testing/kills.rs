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

/// A file that a running node keeps up to date, with the functions to write and read it. This module's crash test kills a process in the
/// middle of writing each such file, and checks what survives.
struct Kept {
    name: &'static str,
    promise: Promise,
    /// Opens the file under test as a starting node does, and returns a closure that writes to it. The closure takes a number and stores it
    /// in the file, so that the test can later tell which write survived a kill.
    open: fn(&Scene) -> Change<'_>,
    /// Reads the file under test, and returns the number of the latest write that the file contains. The test numbers its writes from 1.
    ///
    /// Returns 0 if the file is missing. For a damaged file, the function may return 0 or panic. Either fails the test when it expects an
    /// earlier write to have survived.
    read: fn(&Scene) -> u8,
}

/// How soon a write reaches its file, and so survives the process being killed. Each file under test declares one of these guarantees, and
/// the kill test checks it.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Promise {
    /// A write is in the file by the time the write function returns, so the test requires every completed write to survive a kill. The
    /// test does not check for an fsync.
    AtReturn,
    /// Like `AtReturn`, every completed write must survive a kill. But the process that writes the file keeps it locked, so the test reads
    /// the file only after killing that process.
    AtReturnAndLocked,
    /// The storage code writes in the background: the data reaches its file soon after the write call returns, even if no further write
    /// follows.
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

/// The files that a node writes but that this kill test does not cover, each with the reason. [`KEPT`] lists the files that it does cover.
const NOT_COVERED: &[(&str, &str)] = &[
    (names::SIGNING_HISTORY, BY_SWITCH),
    (names::FIRST_EPOCH, BY_SWITCH),
    (names::PEER_ADDRESSES, BY_SWITCH),
    (names::PREVIOUS_LOCKS, BY_SWITCH),
    (names::REMOVED_VALIDATORS, BY_SWITCH),
    (names::SHARES_BEGIN, BY_SWITCH),
    (names::WATCHED_EPOCH, "it needs Izar, and a lost or torn file only causes a check for a second signer"),
    (
        names::PQ_KEYS,
        "`threshold_xmss` cuts the power at each write, and the program's tests kill nodes in its ceremony",
    ),
    (names::AFTER_CHARON, MARKER),
    (names::KEYS_WATCHED, "a lost or damaged list of unchecked validators only repeats a precaution"),
    ("restored", MARKER),
    (names::NEXT, "a DKG writes it, and the program's tests kill nodes in DKGs"),
    (names::LEFT, "it is written once, when the node stops for good"),
    (names::RECOVERY, "a restore makes it, and a running node only deletes it"),
    (names::RAN_CONFINED, "the keeper writes it before each confined start, and only its presence protects"),
    (names::LEARNED_BUILDER_API, "it holds one bit, which the peers tell again"),
    (names::VC_CONFIG, "the keeper derives it from other files at each start"),
    (names::VERSION, "the program's tests kill a node at each write of the migration"),
    (names::LAST_START, "it is written once at each start, and a node runs without it"),
    ("verified-lock", "it is written once for each lock, and a start without it verifies the lock again"),
    (
        names::KEY_CACHE,
        "a start without it derives the keys again, and the tests of `custody` damage each of its bytes",
    ),
    (names::ALERTS, "its writer is private to `telemetry`, and a lost change only repeats an alert"),
    (names::ATTEMPTS, "no duty depends on it, and a node runs with a damaged one"),
    (names::PAST_CHANGES, "no duty depends on it, and the node replaces a damaged one"),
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

/// The name of the test that kills a child process while it writes one of the node's files. The test starts that child by running the test
/// binary again with this name. The environment variable [`ORDER`] tells the child to act as the writer.
const WRITER_TEST: &str =
    "testing::kills::each_file_has_its_latest_change_after_a_kill_and_is_whole_at_any_moment";

/// The environment variable that tells the test's child process what to write. It holds the sequence numbers of the first and last write,
/// the name of the file under test, and the directory.
const ORDER: &str = "PHALANX_TEST_WRITER";

/// The prefix of the line that the test's child process prints after each write call returns. The write's sequence number follows the
/// prefix.
const RETURNED: &str = "returned ";

/// The `kill_at_work` test runs a child process that writes to a file repeatedly, numbering its writes. The child stops after the write
/// with this number, but is normally killed before then.
const LAST_CHANGE: u8 = 30;

/// The `kill_at_work` test runs a child process that makes a numbered series of writes to a file. It kills the child once the write with
/// this number has completed.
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

/// Tests that the file described by `kept` survives when the process that writes it is killed. Each write stores its own sequence number.
/// Call this after `kill_after_two_changes`, which makes writes 1 and 2.
///
/// A child process continues from write 3, and is killed soon after write `KILLED_AFTER`. The file may then hold the write that was in
/// progress. The oldest write that it may hold depends on `kept.promise`:
///
/// - With `Promise::InBackground`, write `KILLED_AFTER`, which the test saw in the file before the kill.
/// - Otherwise, the last write that returned.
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

/// Polls the file under test while another process writes increasing sequence numbers to it, until the file reaches the last number in
/// `changes`. Panics if the number ever decreases, or is below the start of `changes`.
///
/// Each read shows what would be left if the writer were killed at that moment.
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
    /// The lines on the child's stderr that do not report a completed write, such as a panic message.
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

    /// Kills the child process that writes increasing sequence numbers to the file under test. Returns the last number that it reported as
    /// written, or 0 if there was none.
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
