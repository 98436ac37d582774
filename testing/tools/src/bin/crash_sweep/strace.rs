//! Traces the system calls of a running process with `strace`, and makes them fail.

use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::{Child, Command};
use tokio::time::timeout;

use crate::call::Call;
use devnet::Error;

const ATTACH_TIMEOUT: Duration = Duration::from_secs(5);

/// System calls that write to a file or a socket.
pub(crate) const OUTGOING: &[&str] = &[
    "write",
    "pwrite64",
    "writev",
    "pwritev",
    "sendto",
    "sendmsg",
    "sendmmsg",
    "fsync",
    "fdatasync",
    "sync_file_range",
    "rename",
    "renameat",
    "renameat2",
    "unlink",
    "unlinkat",
    "ftruncate",
    "fallocate",
];

#[derive(Clone, Debug)]
pub(crate) struct Watch {
    pub(crate) id: u32,
    pub(crate) whole_process: bool,
    /// Trace only calls on these files; all calls if empty.
    pub(crate) files: Vec<PathBuf>,
    /// `SYSCALLS:WHAT:when=EXPRESSION`
    pub(crate) inject: Option<String>,
}

/// An attached `strace`. It detaches when it is dropped.
pub(crate) struct Tracer {
    child: Child,
    trace: PathBuf,
}

impl Tracer {
    /// Attaches. Returns when the trace has begun.
    pub(crate) async fn attach(watch: &Watch, trace: PathBuf) -> Result<Tracer, Error> {
        let program = || PathBuf::from("strace");
        let mut command = Command::new("strace");
        command.args(["-ttt", "-yy", "-s", "0", "-e", "signal=none"]);
        command.arg("-e").arg(format!("trace={}", OUTGOING.join(",")));
        command.arg("-o").arg(&trace).arg("-p").arg(watch.id.to_string());
        if watch.whole_process {
            command.arg("-f");
        }
        for file in &watch.files {
            command.arg("-P").arg(file);
        }
        if let Some(inject) = &watch.inject {
            command.arg("-e").arg(format!("inject={inject}"));
        }
        command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::piped()).kill_on_drop(true);
        command.process_group(0);
        let mut child = command.spawn().map_err(|why| Error::Spawn { program: program(), why })?;
        attached(&mut child, watch.id).await?;
        Ok(Tracer { child, trace })
    }

    pub(crate) async fn end(mut self) -> Vec<Call> {
        if let Some(id) = self.child.id() {
            // With SIGTERM `strace` detaches properly; with SIGKILL it would not.
            let _ = Command::new("sh").arg("-c").arg(format!("kill -TERM {id}")).status().await;
        }
        if timeout(ATTACH_TIMEOUT, self.child.wait()).await.is_err() {
            let _ = self.child.kill().await;
        }
        Call::all_in(&read(&self.trace))
    }

    /// Waits until the traced process has ended, and returns the traced calls.
    pub(crate) async fn ended(mut self) -> Vec<Call> {
        if timeout(ATTACH_TIMEOUT, self.child.wait()).await.is_err() {
            let _ = self.child.kill().await;
        }
        Call::all_in(&read(&self.trace))
    }
}

fn read(trace: &Path) -> String {
    String::from_utf8_lossy(&std::fs::read(trace).unwrap_or_default()).into_owned()
}

async fn attached(child: &mut Child, id: u32) -> Result<(), Error> {
    let stderr = child.stderr.take().expect("it was asked for");
    let mut lines = BufReader::new(stderr).lines();
    let first = timeout(ATTACH_TIMEOUT, lines.next_line()).await;
    let said = match first {
        Ok(Ok(Some(line))) => line,
        _ => "it says nothing".to_owned(),
    };
    // Keep the pipe open: closing it would send SIGPIPE to `strace`.
    tokio::spawn(async move { while let Ok(Some(_)) = lines.next_line().await {} });
    if said.contains("attached") {
        return Ok(());
    }
    Err(Error::Tracing(format!("strace does not attach to {id}: {said}")))
}

fn may_trace_any_process() -> bool {
    const CAP_SYS_PTRACE: u64 = 1 << 19;
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let effective =
        status.lines().find_map(|line| u64::from_str_radix(line.strip_prefix("CapEff:")?.trim(), 16).ok());
    effective.is_some_and(|capabilities| capabilities & CAP_SYS_PTRACE != 0)
}

/// The reason why this machine cannot run a sweep, if there is one: `strace` is missing, or may not trace and kill.
pub(crate) async fn why_not(directory: &Path) -> Option<String> {
    if !cfg!(target_os = "linux") {
        return Some("strace watches processes of Linux only".to_owned());
    }
    if Command::new("strace").arg("-V").stdout(Stdio::null()).status().await.is_err() {
        return Some("strace is not installed".to_owned());
    }
    if !may_trace_any_process() {
        return Some(
            "only root may watch a node, because it keeps other processes out of its memory".to_owned(),
        );
    }
    let script = "while :; do echo; sleep 0.05; done";
    let mut command = Command::new("sh");
    command.arg("-c").arg(script).stdin(Stdio::null()).stdout(Stdio::null()).kill_on_drop(true);
    let Ok(mut victim) = command.spawn() else { return Some("there is no shell".to_owned()) };
    let id = victim.id().unwrap_or_default();
    let inject = Some("write:signal=SIGKILL:when=2".to_owned());
    let watch = Watch { id, whole_process: false, files: Vec::new(), inject };
    let tracer = match Tracer::attach(&watch, directory.join("probe.strace")).await {
        Ok(tracer) => tracer,
        Err(why) => return Some(why.to_string()),
    };
    let is_killed = timeout(ATTACH_TIMEOUT, victim.wait()).await.is_ok();
    tracer.end().await;
    (!is_killed).then(|| "strace attaches, but cannot kill a process at a system call".to_owned())
}
