//! A node as a process: its memory, its open files, its ports and the reader of its log.
#![cfg(target_os = "linux")]

use std::fs;
use std::io::Write;
use std::net::{TcpListener, TcpStream};
use std::os::unix::fs::MetadataExt;
use std::os::unix::process::CommandExt;
use std::process::{Child, Command};
use std::time::Instant;

use crate::beacon_node::{self, HOODI};
use crate::pace::{sleep_after, step_limit};
use crate::program::{Running, finish, node_directory, run_in};
use crate::run_ends::{free_address, get};

#[track_caller]
pub(crate) fn wait_until(mut condition: impl FnMut() -> bool) {
    let until = Instant::now() + step_limit();
    let mut requested_at = Instant::now();
    while !condition() {
        assert!(Instant::now() < until, "it never happened");
        sleep_after(requested_at.elapsed());
        requested_at = Instant::now();
    }
}

fn metric(address: &str, name: &str) -> u64 {
    let page = get(address, "/metrics").1;
    let line = page.lines().find(|line| line.starts_with(name)).expect(name);
    line.rsplit(' ').next().and_then(|value| value.parse().ok()).expect("a number")
}

#[test]
#[ignore = "takes over five seconds"]
fn a_node_cannot_be_dumped_also_after_it_has_restarted_itself() {
    let (place, address) = (node_directory(), free_address());
    let mut spec = beacon_node::hoodi();
    let (url, reported) = beacon_node::start_reporting(spec.clone());
    let epoch = eth::Epoch(beacon_node::current_epoch() + 1_000);
    spec.forks.push(eth::ScheduledFork {
        epoch,
        version: eth::Version([0x80, 0, 0x09, 0x10]),
        fork: eth::Fork::Gloas,
    });
    let mut command = run_in(place.path(), &url);
    // Linux gives the files in /proc of such a process to root, so the process must not have root's ids itself.
    if place.path().metadata().expect("it exists").uid() == 0 {
        command.gid(1);
    }
    let mut running = Running::start(command.arg(format!("--monitoring-address={address}")));
    for _ in 0..2 {
        running.wait_for("Node started");
        let owner = fs::metadata(format!("/proc/{}/status", running.id())).expect("it runs");
        let of_dumpable = fs::metadata(format!("/proc/{}", running.id())).expect("it runs");
        assert_ne!((owner.uid(), owner.gid()), (of_dumpable.uid(), of_dumpable.gid()));
        assert!(metric(&address, "process_open_fds") > 3);
        *reported.lock().expect("the mock does not panic") = Some(spec.clone());
    }
}

#[test]
fn idle_connections_do_not_use_up_the_files() {
    const FILES: u64 = 128;
    let (place, api, monitoring) = (node_directory(), free_address(), free_address());
    let node = run_in(place.path(), &beacon_node::start(HOODI));
    let mut command = Command::new("/bin/sh");
    command.env_clear().envs(crate::program::variables(&node)).args([
        "-c",
        &format!("ulimit -n {FILES} && exec \"$@\""),
        "sh",
    ]);
    command.arg(node.get_program()).args(node.get_args());
    command.args([format!("--validator-api-address={api}"), format!("--monitoring-address={monitoring}")]);
    let mut running = Running::start(&mut command);
    running.wait_for("Node started");
    let before = metric(&monitoring, "process_open_fds");

    let connect = |address: &str, count| -> Vec<TcpStream> {
        (0..count).map(|_| TcpStream::connect(address).expect("it listens")).collect()
    };
    let _idle = [connect(&api, 90), connect(&monitoring, 20)];
    // These requests come last, so all other connections have been accepted by the time they complete.
    assert_eq!(get(&api, "/eth/v1/node/version").0, 200);
    let open = metric(&monitoring, "process_open_fds");
    // A quarter for the validator API, a sixteenth for monitoring, and a few that the node opens meanwhile.
    assert!(open <= before + FILES / 4 + FILES / 16 + 8, "{open} files, and {before} before");
    let (code, said) = running.end("TERM");
    assert!(code == Some(0) && !said.contains("Open file limit"), "{said}");
}

#[test]
fn the_validator_api_can_be_switched_off_if_something_else_signs() {
    let place = node_directory();
    // A node that listened there would not start.
    let taken = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let mut command = run_in(place.path(), &beacon_node::start(HOODI));
    command.arg(format!("--validator-api-address={}", taken.local_addr().expect("it is bound")));
    finish(command.arg("--no-validator-api"))
        .wrong(&["no keystores or remote signer to sign with", "--validator-keys-dir"]);

    let mut running = Running::start(command.args(["--web3signer-url", &beacon_node::nowhere()]));
    running.wait_for("Remote signer unavailable");
    let (code, said) = running.end("TERM");
    assert_eq!(code, Some(0), "{said}");
}

/// Kills the process if the test fails.
struct Killed(Child);

impl Drop for Killed {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

#[test]
#[ignore = "takes over five seconds"]
fn a_node_whose_log_nobody_reads_starts_responds_and_ends() {
    let (place, address) = (node_directory(), free_address());
    let (_never_read, mut pipe) = std::io::pipe().expect("a pipe");
    let mut command = run_in(place.path(), &beacon_node::start(HOODI));
    command.arg(format!("--monitoring-address={address}")).stderr(pipe.try_clone().expect("a second handle"));
    // It keeps the pipe full until the test ends.
    std::thread::spawn(move || while pipe.write_all(&[b'\n'; 1 << 16]).is_ok() {});
    let mut node = Killed(command.spawn().expect("the program starts"));

    // The endpoint listens before the ledger is made, and has the page once the node runs.
    wait_until(|| {
        place.path().join("slashing-ledger.sqlite").exists() && get(&address, "/status.json").0 != 404
    });
    assert_eq!(get(&address, "/status.json").0, 200);
    let id = node.0.id().to_string();
    assert!(Command::new("kill").arg(id).status().expect("kill is there").success());
    wait_until(|| node.0.try_wait().expect("it can be asked").is_some());
    assert_eq!(node.0.wait().expect("it has ended").code(), Some(0));
}
