//! The two processes of a node.
#![cfg(target_os = "linux")]

use std::fs;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;

use serde_json::Value;

use crate::beacon_node::{self, HOODI};
use crate::process::wait_until;
use crate::program::{Running, finish, node_directory, phalanx, run_in};
use crate::run_ends::{free_address, get};

fn require_confinement() {
    if let Some(why) = sandbox::blocker().expect("the system has threads") {
        panic!("this machine cannot confine a node: {why}");
    }
}

/// A running keeper, and the process of its node.
fn start(command: &mut Command) -> (Running, u32) {
    let mut keeper = Running::start(command);
    keeper.wait_for("Sandbox enabled");
    keeper.wait_for("Node started");
    let node = store::usage::with_children(keeper.id())[1];
    (keeper, node)
}

fn send(signal: &str, process: u32) {
    assert!(
        Command::new("kill")
            .args(["-s", signal, &process.to_string()])
            .status()
            .expect("kill is there")
            .success()
    );
}

/// Returns true if the process has exited. Zombies count, because init may take a long time to reap an orphan.
fn has_ended(process: u32) -> bool {
    fs::read_to_string(format!("/proc/{process}/status")).map_or(true, |status| status.contains("State:\tZ"))
}

fn check(directory: &Path, flags: &[&str]) -> String {
    let output = phalanx().args(["check", "--json", "--data-dir"]).arg(directory).args(flags).output();
    let findings: Vec<Value> = serde_json::from_slice(&output.expect("it runs").stdout).expect("JSON");
    let finding = findings.iter().find(|finding| finding["subject"] == "confinement").expect("a finding");
    ["verdict", "text"].map(|key| finding[key].as_str().expect(key)).join(": ")
}

#[test]
#[ignore = "needs Landlock and seccomp"]
fn both_processes_end_and_stop_together_and_a_signal_to_both_counts_once() {
    require_confinement();
    let place = node_directory();
    let mut command = run_in(place.path(), &beacon_node::start(HOODI));
    let (keeper, node) = start(&mut command);
    assert_eq!(keeper.end("KILL").0, None);
    wait_until(|| has_ended(node));

    let (mut keeper, node) = start(&mut command);
    send("KILL", node);
    keeper.wait_for("error: the node's sandboxed process exited (signal: 9 (SIGKILL))");
    assert_eq!(keeper.ended(), Some(1));
    assert!(!place.path().join("slashing-ledger.sqlite-wal").exists(), "the keeper has closed the ledger");

    let (keeper, node) = start(&mut command);
    let is_stopped = || {
        fs::read_to_string(format!("/proc/{node}/status")).is_ok_and(|status| status.contains("State:\tT"))
    };
    send("STOP", keeper.id());
    wait_until(is_stopped);
    send("CONT", keeper.id());
    wait_until(|| !is_stopped());
    assert_eq!(keeper.end("TERM").0, Some(0));

    // systemd sends its signal to both.
    let (keeper, node) = start(&mut command);
    send("TERM", node);
    let (code, said) = keeper.end("TERM");
    assert!(code == Some(0) && said.contains("Node stopped") && has_ended(node), "{said}");
}

#[test]
#[ignore = "needs Landlock and seccomp"]
fn the_log_the_metrics_and_the_check_say_whether_a_node_is_confined() {
    require_confinement();
    let (place, address, beacon_node) = (node_directory(), free_address(), beacon_node::start(HOODI));
    let gauge = || {
        let page = get(&address, "/metrics").1;
        page.lines().find(|line| line.starts_with("phalanx_confined")).and_then(|line| line.chars().last())
    };
    let command = || {
        let mut command = run_in(place.path(), &beacon_node);
        command.arg(format!("--monitoring-address={address}"));
        command
    };
    let (keeper, _) = start(&mut command());
    assert_eq!(gauge(), Some('1'));
    let expected = match node::process::is_root() {
        true => {
            "poor: networking code is sandboxed, but the sandbox offers no protection when running as root"
        }
        false => "good: networking code is sandboxed and cannot read the key shares",
    };
    assert!(check(place.path(), &[]).starts_with(expected));
    keeper.end("TERM");

    let mut open = Running::start(command().arg("--confine=false"));
    open.wait_for("in the same process as the key shares because of --confine=false");
    open.wait_for("Node started");
    assert_eq!((gauge(), store::usage::with_children(open.id()).len()), (Some('0'), 1));
    assert!(check(place.path(), &[]).ends_with("because of --confine=false"));
    open.end("TERM");

    // An outdated service unit refuses these calls. A node that has run confined does not start then.
    let mut refusing = command();
    refusing.arg("--confine=true");
    // SAFETY: the function makes only system calls.
    finish(unsafe { refusing.pre_exec(|| refuse(libc::SYS_seccomp)) })
        .refused(&["was sandboxed on its last start", "--confine=false"]);
    fs::remove_file(place.path().join("ran-confined")).expect("a confined start has made it");
    for (call, named) in [
        (libc::SYS_landlock_create_ruleset, "not support Landlock"),
        (libc::SYS_seccomp, "not support seccomp"),
    ] {
        let mut command = command();
        // SAFETY: the function makes only system calls.
        let mut open = Running::start(unsafe { command.pre_exec(move || refuse(call)) });
        assert!(open.wait_for("in the same process as the key shares").contains(named));
        open.wait_for("Node started");
        assert!(check(place.path(), &[]).starts_with("poor: networking code is running unsandboxed"));
        assert_eq!(open.end("TERM").0, Some(0));
    }
}

/// Lets this system call fail in this process and its children.
fn refuse(call: libc::c_long) -> std::io::Result<()> {
    use libc::{BPF_ABS, BPF_JEQ, BPF_JMP, BPF_LD, BPF_RET, BPF_W};
    let step = |code: u32, jf, k| libc::sock_filter { code: code as u16, jt: 0, jf, k };
    let mut steps = [
        step(BPF_LD | BPF_W | BPF_ABS, 0, 0),
        step(BPF_JMP | BPF_JEQ, 1, call as u32),
        step(BPF_RET, 0, libc::SECCOMP_RET_ERRNO | libc::EPERM as u32),
        step(BPF_RET, 0, libc::SECCOMP_RET_ALLOW),
    ];
    let filter = libc::sock_fprog { len: 4, filter: steps.as_mut_ptr() };
    // SAFETY: the filter outlives the calls.
    let result = unsafe {
        libc::prctl(libc::PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0)
            | libc::prctl(libc::PR_SET_SECCOMP, libc::SECCOMP_MODE_FILTER, &raw const filter)
    };
    if result == 0 { Ok(()) } else { Err(std::io::Error::last_os_error()) }
}

#[test]
fn only_a_keeper_starts_the_confined_process() {
    finish(phalanx().arg("--confined")).refused(&["for internal use by a running node"]);
}

#[test]
#[ignore = "needs Landlock and seccomp"]
fn a_node_finds_its_files_after_its_working_directory_is_renamed() {
    require_confinement();
    for (command_name, started_in, flags) in
        [("run", ".", &["--data-dir=node0"][..]), ("run", "node0", &[]), ("up", "node0", &[])]
    {
        let (_place, cluster) = crate::program::create(&[]);
        let mut command = phalanx();
        command.current_dir(cluster.join(started_in)).arg(command_name).args(flags);
        command.args(["--beacon-node-endpoints", &beacon_node::start(HOODI), "--p2p-port-mapping=false"]);
        let monitoring = free_address();
        command.args(["--monitoring-address", &monitoring, "--validator-api-address=127.0.0.1:0"]);
        command.args(["--p2p-tcp-address", &free_address()]);
        let (mut keeper, _) = start(&mut command);

        // The node creates its earnings database after it has started. SQLite uses an absolute path for as long as the file is open, so a
        // rename at that moment would fail the write.
        wait_until(|| {
            let status: Value = serde_json::from_str(&get(&monitoring, "/status.json").1).unwrap_or_default();
            status["earnings"].is_object()
        });

        let renamed = cluster.with_file_name("renamed");
        fs::rename(&cluster, &renamed).expect("renamed");

        let suggestion = ["suggest", "fee-recipient", "--gas-limit=61000000", "--yes"];
        finish(phalanx().current_dir(renamed.join("node0")).args(suggestion)).well();
        keeper.wait_for("Suggestion to change the fee recipient");
        assert_eq!(keeper.end("TERM").0, Some(0));
    }
}
