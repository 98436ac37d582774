//! Runs the node in a sandboxed child process. Its parent, the keeper, holds the key shares, starts the child and serves its requests. The
//! child enters the sandbox by itself. This module has the code of both sides.
//!
//! The child's standard input is the socket for its requests. Its standard output is a socket to the file broker, a thread in the parent
//! that opens files on the child's behalf. Its standard error is a pipe for the log.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::io::{self, BufRead, Read, Write};
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;

use serde::de::DeserializeOwned;
use tokio::io::AsyncWriteExt;
use tokio::sync::oneshot;
use tokio_util::sync::CancellationToken;

use super::files::{self, CurrentFiles};
use super::link::{self, Link};
use crate::Config;

/// The environment variables that the node inherits. They configure proxies, certificates, name resolution, libraries and diagnostics. A
/// name that ends with an underscore is a prefix.
const VARIABLES: &str = "HOME HTTP_PROXY HTTPS_PROXY ALL_PROXY NO_PROXY SSL_CERT_ RES_OPTIONS LOCALDOMAIN LD_ MALLOC_ GLIBC_TUNABLES \
                         RUST_ TOKIO_ NO_COLOR FAKETIME FAKETIME_";

/// How long the node may take to stop, for example to finish a block proposal. Must be shorter than the 30 seconds after which the service
/// manager kills the packaged service.
const STOP_TIMEOUT: Duration = Duration::from_secs(25);

/// How long the sandboxed child process may take to exit after it has closed its sockets to this parent process.
const EXIT_TIMEOUT: Duration = Duration::from_secs(5);

/// How long this parent process waits for the remaining log lines after the node's process has exited.
const LAST_LINES_TIMEOUT: Duration = Duration::from_secs(2);

/// The maximum number of bytes that the parent process reads at once from a line of the sandboxed node's log. Longer lines are forwarded in
/// pieces.
const LINE_BYTES: u64 = 1 << 16;

/// The maximum number of distinct paths that are logged when the sandboxed node is denied access to a file.
const MAX_LOGGED_DENIALS: usize = 32;

/// The settings for starting the node as a sandboxed child process. They are used by the parent process, which holds the key shares.
pub struct Program {
    /// The command-line arguments for the child process, which runs the same executable as this process.
    pub arguments: Vec<OsString>,
    /// Startup data for the sandboxed child process, such as the node's settings. The parent sends it as its first message, and
    /// [`Child::begin`] returns it in the child.
    pub greeting: serde_json::Value,
    /// The log file to which the sandboxed node process may append. `None` if the node has no log file.
    pub log: Option<PathBuf>,
}

/// Runs the node as a sandboxed child process, and passes its requests, such as for signatures, to the handler `keeper`. Returns a
/// description of how the child ended.
///
/// The kernel kills the child when the calling thread ends.
pub(crate) async fn run(
    config: &Config,
    program: Program,
    keeper: Link,
    stop: &CancellationToken,
) -> io::Result<String> {
    // The child gets three descriptors. Its stdin is a socket for its requests. Its stdout is a socket to the *broker* thread, which opens
    // files for the child. Its stderr is a pipe to the log.
    let (requests, their_requests) = UnixStream::pair()?;
    let (broker, their_broker) = sandbox::broker_pair()?;
    let (log, their_log) = io::pipe()?;
    // Run `/proc/self/exe` instead of the program's path, because an update may have replaced the file at that path.
    let mut command = tokio::process::Command::new("/proc/self/exe");
    let variables =
        std::env::vars_os().filter(|(name, _)| is_inherited(&name.to_string_lossy().to_ascii_uppercase()));
    command.arg0("phalanx-node").args(program.arguments).env_clear().envs(variables).kill_on_drop(true);
    let mut child = command
        .stdin(OwnedFd::from(their_requests))
        .stdout(their_broker)
        .stderr(Stdio::from(their_log))
        .spawn()?;
    // `command` still holds copies of the child's sockets and pipe. Close these copies, so that we see end-of-file when the child exits.
    drop(command);

    let files = CurrentFiles::new(config, program.log);
    // These channels carry no message. Each thread drops its sender when it ends, which wakes the receiver.
    let (files_alive, files_have_ended) = oneshot::channel::<()>();
    std::thread::Builder::new().name("files".to_owned()).spawn(move || {
        serve_files(&broker, &files);
        drop(files_alive);
    })?;
    let (log_alive, log_has_ended) = oneshot::channel::<()>();
    std::thread::Builder::new().name("node's log".to_owned()).spawn(move || {
        forward_log(log, io::stderr());
        drop(log_alive);
    })?;
    requests.set_nonblocking(true)?;
    let mut requests = tokio::net::UnixStream::from_std(requests)?;
    // A failed write means that the child has already ended. The child's log then shows the cause.
    let _ = requests.write_all(&link::encode(&program.greeting, &[])).await;
    // Serve the requests in a spawned task, which is faster. Tokio's worker threads then handle a request without waking this thread.
    let mut serving = tokio::spawn(async move { keeper.serve(requests).await });
    let reason_if_service_fails = async {
        let cannot_serve =
            |service: &str| format!("killed because the key process could no longer serve {service}");
        let reason = tokio::select! {
            _ = files_have_ended => cannot_serve("its files"),
            ended = &mut serving => match ended {
                Ok(error) if error.kind() == io::ErrorKind::InvalidData => {
                    // The child sent an invalid request, so do not wait for it to exit.
                    return format!("killed after sending an invalid request ({error})");
                }
                _ => cannot_serve("its requests"),
            },
        };
        // The broker or the request server may have ended only because the child exited. Wait a moment, so that the child's exit status is
        // reported instead of `reason`.
        tokio::time::sleep(EXIT_TIMEOUT).await;
        reason
    };
    let overdue = async {
        stop.cancelled().await;
        tokio::time::sleep(STOP_TIMEOUT).await;
    };
    let pulse = child.id().map(start_pulse).transpose()?;
    let exit_reason = tokio::select! {
        // This branch never completes. It only keeps releasing unused memory to the operating system.
        never = crate::memory::release_each_minute() => match never {},
        never = delete_abandoned_keys(&config.data) => match never {},
        status = child.wait() => status?.to_string(),
        exit_reason = reason_if_service_fails => exit_reason,
        () = overdue => "killed because it did not stop in time".to_owned(),
    };
    drop(pulse);
    // Make sure that the child is dead. The node may later run unconfined. A compromised child that is still alive could then read the
    // node's key shares.
    child.kill().await?;
    serving.abort();
    let _ = tokio::time::timeout(LAST_LINES_TIMEOUT, log_has_ended).await;
    Ok(exit_reason)
}

/// Deletes the full keys of an import that was declined or has expired. The child cannot reach them.
async fn delete_abandoned_keys(data: &store::DataDirectory) -> std::convert::Infallible {
    loop {
        tokio::time::sleep(Duration::from_secs(60)).await;
        store::keys_to_import::remove_if_abandoned(data, store::clock::unix_now());
    }
}

/// Sends the child a heartbeat, without which it suspends itself, until the result is dropped. The pulse has its own thread, because others
/// can block, for example when they log to a paused terminal.
fn start_pulse(child: u32) -> io::Result<mpsc::Sender<()>> {
    let (running, dropped) = mpsc::channel();
    let beat = move || {
        while dropped.recv_timeout(sandbox::PULSE) == Err(RecvTimeoutError::Timeout) {
            sandbox::send_pulse(child);
        }
    };

    std::thread::Builder::new().name("pulse".to_owned()).spawn(beat)?;
    Ok(running)
}

/// Whether the sandboxed child process inherits the environment variable `name` from this parent process. `name` must be in upper case.
fn is_inherited(name: &str) -> bool {
    VARIABLES.split(' ').any(|listed| {
        let is_prefix = listed.ends_with('_');
        if is_prefix { name.starts_with(listed) } else { name == listed }
    })
}

/// Opens files on behalf of the sandboxed node, which requests them over `socket`, if `files` allows the access. Logs each refused path
/// once, up to `MAX_LOGGED_DENIALS` paths.
fn serve_files(socket: &OwnedFd, files: &CurrentFiles) {
    let logged_paths = parking_lot::Mutex::new(BTreeSet::new());
    let log_rejection = |path: &Path| {
        let mut logged_paths = logged_paths.lock();
        if logged_paths.len() >= MAX_LOGGED_DENIALS {
            return;
        }
        let is_new = logged_paths.insert(path.to_owned());
        if is_new {
            tracing::warn!(
                topic = "keeper",
                ?path,
                help = "if something fails, please report it",
                "Sandbox blocked a file access"
            );
        }
    };
    sandbox::serve(socket, |path| files.right(path), log_rejection);
}

/// Copies the node's log line by line, and escapes control characters. Returns when the log ends or cannot be read.
fn forward_log(from: impl Read, mut to: impl Write) {
    let mut from = io::BufReader::new(from);
    let mut line = Vec::new();
    loop {
        let read = from.by_ref().take(LINE_BYTES).read_until(b'\n', &mut line);
        if matches!(read, Ok(0) | Err(_)) {
            return;
        }
        // Ignore write errors, because the node must keep running even without a log.
        let _ = to.write_all(crate::error::as_text(&String::from_utf8_lossy(&line)).as_bytes());
        line.clear();
    }
}

/// The node's child process at startup, before it enters the sandbox and runs the node. Its parent is the keeper, which holds the key
/// shares.
pub struct Child {
    requests: UnixStream,
    broker: OwnedFd,
}

impl Child {
    /// Detaches this child process from the terminal and from inherited file descriptors. Then reads the first message from its parent, the
    /// keeper process that holds the key shares. Must be called before the process opens a file or starts a thread.
    ///
    /// # Errors
    /// No keeper has started this process.
    pub fn begin<T: DeserializeOwned>() -> io::Result<(Child, T)> {
        // Check that a keeper started this process: a keeper passes a socket as standard input.
        rustix::net::getsockname(io::stdin())?;
        sandbox::detach(c"phalanx-node")?;
        // The keeper has connected standard input to its request socket, and standard output to its file broker.
        let mut requests = UnixStream::from(io::stdin().as_fd().try_clone_to_owned()?);
        let mut length = [0; 4];
        requests.read_exact(&mut length)?;
        let greeting = serde_json::from_reader((&requests).take(u32::from_be_bytes(length).into()))?;
        let broker = io::stdout().as_fd().try_clone_to_owned()?;
        Ok((Child { requests, broker }, greeting))
    }

    /// Puts the calling process, which will run the node, into the sandbox. The sandbox denies it access to the keystores and to the files
    /// listed in `secrets`.
    ///
    /// Returns the socket for requests to the parent process, to be passed to [`run_confined`](crate::run_confined).
    ///
    /// # Errors
    /// The process has a second thread, or the system fails to set up the sandbox.
    pub fn confine(self, config: &Config, secrets: &[PathBuf]) -> io::Result<UnixStream> {
        https::keep_system_certificates();
        let system_paths_without_secrets = files::readable(config, secrets);
        sandbox::enter(self.broker, &system_paths_without_secrets)?;
        sandbox::start_pulse_watchdog()?;
        Ok(self.requests)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_log_of_a_node_keeps_its_colours_and_cannot_steer_a_terminal() {
        let mut shown = Vec::new();
        forward_log(&b"\x1b[33m WARN\x1b[0m a\tb\n\x1b]52;c;AA\x07\x1b[6n\r\xc2\x9b2J\n"[..], &mut shown);
        assert_eq!(
            String::from_utf8_lossy(&shown),
            "\x1b[33m WARN\x1b[0m a\tb\n\\u{1b}]52;c;AA\\u{7}\\u{1b}[6n\\r\\u{9b}2J\n"
        );
    }
}
