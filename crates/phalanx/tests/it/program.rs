//! Runs the program, and creates clusters for it.

use std::ffi::OsStr;
use std::fs;
use std::io::{BufRead, BufReader};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};
use std::sync::OnceLock;
use std::sync::mpsc::{Receiver, channel};
use std::time::Instant;

use serde_json::Value;
use tempfile::TempDir;

use crate::pace::{process_limit, step_limit};

/// An address without a known private key.
pub(crate) const ADDRESS: &str = "0x00000000219ab540356cbb839cbe05303d7705fa";

/// Returns a command for `phalanx` with a cleared environment. Port mapping is off, so it never contacts a router, whatever it listens on.
pub(crate) fn phalanx() -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_phalanx"));
    command.env_clear().env("PHALANX_P2P_PORT_MAPPING", "false").stdin(Stdio::null());
    limit_life(&mut command);
    command
}

pub(crate) fn limit_life(command: &mut Command) {
    let seconds = process_limit().as_secs();
    // SAFETY: the call may be made between fork and exec, and its timer outlasts the exec.
    unsafe {
        command.pre_exec(move || {
            libc::alarm(seconds as _);
            Ok(())
        });
    }
}

pub(crate) fn variables(command: &Command) -> impl Iterator<Item = (&OsStr, &OsStr)> {
    command.get_envs().filter_map(|(name, value)| Some((name, value?)))
}

pub(crate) struct Said {
    pub(crate) code: Option<i32>,
    pub(crate) stdout: String,
    pub(crate) stderr: String,
}

impl From<Output> for Said {
    fn from(output: Output) -> Said {
        let text = |bytes| String::from_utf8(bytes).expect("the program writes text");
        Said { code: output.status.code(), stdout: text(output.stdout), stderr: text(output.stderr) }
    }
}

impl Said {
    #[track_caller]
    pub(crate) fn well(self) -> Said {
        assert_eq!(self.code, Some(0), "{}", self.stderr);
        self
    }

    /// Asserts that the run failed with a message that contains all these parts, and without a panic.
    #[track_caller]
    pub(crate) fn refused(self, parts: &[&str]) -> Said {
        self.failed(1, parts)
    }

    /// The same for wrong usage or a wrong setting.
    #[track_caller]
    pub(crate) fn wrong(self, parts: &[&str]) -> Said {
        self.failed(2, parts)
    }

    #[track_caller]
    fn failed(self, code: i32, parts: &[&str]) -> Said {
        assert_eq!(self.code, Some(code), "stdout: {}\nstderr: {}", self.stdout, self.stderr);
        assert!(self.stderr.contains("error: ") && !self.stderr.contains("panicked"), "{}", self.stderr);
        // An expected string may span the cause and a help line.
        let in_one_line = [". ", ": "].map(|mark| self.stderr.replace("\nhelp: ", mark));
        for part in parts {
            assert!(
                self.stderr.contains(part) || in_one_line.iter().any(|line| line.contains(part)),
                "expected {part:?} in: {}",
                self.stderr
            );
        }
        self
    }
}

pub(crate) fn run<A: AsRef<OsStr>>(arguments: impl IntoIterator<Item = A>) -> Said {
    phalanx().args(arguments).output().expect("the program starts").into()
}

pub(crate) fn create_arguments(directory: &Path) -> Vec<String> {
    let mut arguments = vec!["create".to_owned(), "cluster".to_owned(), "--cluster-dir".to_owned()];
    arguments.push(directory.display().to_string());
    arguments.extend(["--network=hoodi", "--insecure-keys", "--name=proof"].map(str::to_owned));
    arguments.push(format!("--fee-recipient-addresses={ADDRESS}"));
    arguments.push(format!("--withdrawal-addresses={ADDRESS}"));
    arguments
}

/// A directory with `cluster/node0` to `node3`, two validators.
pub(crate) fn create(more: &[&str]) -> (TempDir, PathBuf) {
    let place = tempfile::tempdir().expect("a temporary directory");
    let directory = place.path().join("cluster");
    let mut arguments = create_arguments(&directory);
    arguments.extend(more.iter().map(|argument| (*argument).to_owned()));
    run(arguments).well();
    (place, directory)
}

/// The directory of node 0 of a cluster of two validators that have never signed, for this test alone.
pub(crate) fn node_directory() -> TempDir {
    static CLUSTER: OnceLock<(TempDir, PathBuf)> = OnceLock::new();
    let (_, cluster) = CLUSTER.get_or_init(|| create(&["--num-validators=2"]));
    copy(&cluster.join("node0"))
}

pub(crate) fn foreign_directory() -> TempDir {
    static CLUSTER: OnceLock<(TempDir, PathBuf)> = OnceLock::new();
    let (_, cluster) = CLUSTER.get_or_init(|| create(&[]));
    copy(&cluster.join("node0"))
}

fn copy(from: &Path) -> TempDir {
    let place = tempfile::tempdir().expect("a temporary directory");
    for entry in fs::read_dir(from).expect("a directory") {
        let entry = entry.expect("an entry");
        if entry.file_type().expect("a type").is_file() {
            fs::copy(entry.path(), place.path().join(entry.file_name())).expect("a copy");
        }
    }
    place
}

pub(crate) fn json(path: &Path) -> Value {
    serde_json::from_slice(&fs::read(path).expect("the file is there")).expect("it is JSON")
}

/// A validator's group key, and the share keys of all nodes.
pub(crate) fn keys(directory: &Path, validator: usize) -> (String, Vec<String>) {
    let lock = json(&directory.join("cluster-lock.json"));
    let validator = &lock["distributed_validators"][validator];
    let text = |value: &Value| value.as_str().expect("text").to_owned();
    let shares = validator["public_shares"].as_array().expect("a list").iter().map(text).collect();
    (text(&validator["distributed_public_key"]), shares)
}

pub(crate) struct Running {
    child: Child,
    lines: Receiver<String>,
    output: Vec<String>,
}

impl Running {
    #[expect(
        clippy::print_stderr,
        reason = "the test runner shows these lines if the test fails or is ended"
    )]
    pub(crate) fn start(command: &mut Command) -> Running {
        let mut child =
            command.stderr(Stdio::piped()).stdout(Stdio::null()).spawn().expect("the program starts");
        let stderr = BufReader::new(child.stderr.take().expect("a pipe"));
        let (sender, lines) = channel();
        let process = child.id();
        std::thread::spawn(move || {
            for line in stderr.lines().map_while(Result::ok) {
                eprintln!("process {process}: {line}");
                if sender.send(line).is_err() {
                    return;
                }
            }
        });
        Running { child, lines, output: Vec::new() }
    }

    #[track_caller]
    pub(crate) fn wait_for(&mut self, part: &str) -> String {
        self.wait_for_any(&[part])
    }

    #[track_caller]
    pub(crate) fn wait_for_any(&mut self, parts: &[&str]) -> String {
        let until = Instant::now() + step_limit();
        loop {
            let left = until.saturating_duration_since(Instant::now());
            match self.lines.recv_timeout(left) {
                Ok(line) => {
                    self.output.push(line.clone());
                    if parts.iter().any(|part| line.contains(part)) {
                        return line;
                    }
                }
                Err(_) => panic!("never heard {parts:?}, but:\n{}", self.output.join("\n")),
            }
        }
    }

    pub(crate) fn id(&self) -> u32 {
        self.child.id()
    }

    /// All lines so far.
    pub(crate) fn output(&self) -> String {
        self.output.join("\n")
    }

    /// Waits until the process ends by itself.
    pub(crate) fn ended(mut self) -> Option<i32> {
        let until = Instant::now() + step_limit();
        // The reader thread ends with the process.
        while let Ok(line) = self.lines.recv_timeout(until.saturating_duration_since(Instant::now())) {
            self.output.push(line);
        }
        assert!(Instant::now() < until, "it goes on:\n{}", self.output());
        self.child.wait().expect("it ends").code()
    }

    /// Sends a signal and waits for the end. Returns the exit code and the output.
    pub(crate) fn end(mut self, signal: &str) -> (Option<i32>, String) {
        let pid = self.child.id().to_string();
        let sent = Command::new("kill").args(["-s", signal, &pid]).status().expect("kill is there");
        assert!(sent.success(), "the process was still there");
        let status = self.child.wait().expect("it ends");
        let rest: Vec<String> = self.lines.iter().collect();
        self.output.extend(rest);
        (status.code(), self.output())
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        // Only in a failed test the process still runs.
        let _ = self.child.kill();
        let _ = self.child.wait();
        // So every test of a node shows that its confinement leaves it what it needs.
        let lines = std::mem::take(&mut self.output).into_iter().chain(self.lines.try_iter());
        let is_rejection = |line: &String| line.contains("Sandbox blocked a");
        let rejections: Vec<String> = lines.filter(is_rejection).collect();
        assert!(rejections.is_empty() || std::thread::panicking(), "{rejections:#?}");
    }
}

pub(crate) fn run_in(directory: &Path, beacon_node: &str) -> Command {
    let mut command = phalanx();
    let file = |name: &str| directory.join(name).display().to_string();
    command.arg("run").args(["--beacon-node-endpoints", beacon_node]);
    command.args(["--lock-file", &file("cluster-lock.json")]);
    command.args(["--private-key-file", &file("charon-enr-private-key")]);
    // Later flags override these.
    for service in ["VALIDATOR_API", "MONITORING"] {
        command.env(format!("PHALANX_{service}_ADDRESS"), "127.0.0.1:0");
    }
    command
}

pub(crate) fn finish(command: &mut Command) -> Said {
    command.output().expect("the program starts").into()
}

pub(crate) fn slashing(directory: &Path, arguments: &[&str]) -> Said {
    let lock = directory.join("cluster-lock.json").display().to_string();
    finish(phalanx().arg("slashing").args(arguments).args(["--lock-file", &lock]))
}
