//! Kills one node of a ceremony at one message after another, and restarts it.

use std::process::{Command, ExitStatus, Stdio};

use crate::ceremony::{Operators, all};
use crate::pace::claim_processor;
use crate::program::{Running, limit_life};

/// Sets the interval between the messages at which the node is killed. 1 takes about ten minutes.
const EVERY: &str = "PHALANX_KILL_EVERY";

const VICTIM: usize = 3;

#[test]
#[ignore = "needs strace"]
fn a_node_killed_at_any_message_resumes_the_ceremony() {
    require_strace();
    // The peers of a finished ceremony wait only ten seconds for the restart.
    claim_processor();
    let every: usize = std::env::var(EVERY).map_or(150, |text| text.parse().expect("a number"));
    // The system calls that send messages, and those that write the journal before.
    for (call, every) in [("writev", every), ("fsync", every.div_ceil(8))] {
        let reached = (1..).step_by(every).take_while(|at| is_killed(call, *at)).count();
        report(&format!("killed at {reached} calls of {call}"));
        assert!(reached > 1, "a DKG takes more than {every} calls of {call}");
    }
}

#[expect(clippy::print_stderr, reason = "a test says what it did, and what it left out")]
fn report(what: &str) {
    eprintln!("{what}");
}

/// Runs a ceremony whose last node is killed at this call of a thread. Returns whether the node reached it.
fn is_killed(call: &str, at: usize) -> bool {
    let operators = Operators::new(1);
    let others = [0, 1, 2].map(|node| Running::start(&mut operators.dkg(node)));
    let is_killed = killed(&operators.dkg(VICTIM), call, at).code().is_none();
    // If only the farewell was missing, the node had its result already.
    let journal = operators.directory(VICTIM).join("ceremony-journal.sqlite");
    if is_killed && (journal.exists() || !operators.result(VICTIM).exists()) {
        all([operators.dkg(VICTIM)]).remove(0).well();
    }
    for other in others {
        assert_eq!(other.ended(), Some(0), "{call} {at}");
    }
    operators.check();
    is_killed
}

fn killed(command: &Command, call: &str, at: usize) -> ExitStatus {
    let mut strace = Command::new("strace");
    strace.args(["-f", "-o", "/dev/null", "-e", &format!("trace={call}")]);
    strace.args(["-e", &format!("inject={call}:signal=SIGKILL:when={at}")]);
    // All connections belong to one thread, whose calls are counted.
    strace
        .env_clear()
        .envs(crate::program::variables(command))
        .env("PATH", "/usr/bin:/bin")
        .env("TOKIO_WORKER_THREADS", "1");
    strace.arg(command.get_program()).args(command.get_args());
    strace.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
    limit_life(&mut strace);
    strace.status().expect("strace starts")
}

/// Without this check, a strace that kills nothing would look like a ceremony with too few messages.
fn require_strace() {
    let mut shell = Command::new("sh");
    shell.args(["-c", "echo; echo"]);
    assert!(
        killed(&shell, "write", 2).code().is_none(),
        "strace cannot kill a process at a system call here"
    );
}
