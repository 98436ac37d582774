//! The process of a confined node: how the keeper starts and serves it, and how that process confines itself.
//!
//! Its standard input is the socket of requests, its standard output that of files, and its standard error a pipe for the log.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::io::{self, BufRead, Read, Write};
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use serde::de::DeserializeOwned;
use tokio::io::AsyncWriteExt;
use tokio::sync::oneshot;
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

use super::files::{self, Files};
use super::link::{self, Link};
use crate::Config;

/// The variables that the node inherits: those of proxies, certificates, name resolution, libraries and diagnostics. A name that ends with
/// an underscore stands for all that begin so.
const VARIABLES: &str = "HOME HTTP_PROXY HTTPS_PROXY ALL_PROXY NO_PROXY SSL_CERT_ RES_OPTIONS LOCALDOMAIN LD_ MALLOC_ GLIBC_TUNABLES \
                         RUST_ TOKIO_ NO_COLOR FAKETIME FAKETIME_";

/// How long the node may take to stop. It may finish a block first, and the packaged service is killed after 30 seconds.
const STOP_TIMEOUT: Duration = Duration::from_secs(25);

/// How long the process may take to exit after it has closed its sockets.
const EXIT_TIMEOUT: Duration = Duration::from_secs(5);

/// How long the last lines of the node's log may take.
const LAST_LINES_TIMEOUT: Duration = Duration::from_secs(2);

/// A longer line of the log is passed on in parts.
const LINE_BYTES: u64 = 1 << 16;

/// How many refused paths the log names.
const MOST_REFUSALS: usize = 32;

/// How the keeper starts the process of a confined node.
pub struct Program {
    /// The arguments with which this program is run again.
    pub arguments: Vec<OsString>,
    /// What [`Child::begin`] returns in that process.
    pub greeting: serde_json::Value,
    /// The file of the log.
    pub log: Option<PathBuf>,
}

/// Runs the process to its end, and passes its requests to `keeper`. Returns how it has ended, in words.
///
/// The kernel kills the process when the calling thread ends.
pub(crate) async fn run(
    config: &Config,
    program: Program,
    keeper: Link,
    stop: &CancellationToken,
) -> io::Result<String> {
    let ((requests, their_requests), (broker, their_broker)) =
        (UnixStream::pair()?, confinement::broker_pair()?);
    let (log, their_log) = io::pipe()?;
    // An update may have replaced the program's file.
    let mut command = tokio::process::Command::new("/proc/self/exe");
    let is_inherited = |name: &str| {
        VARIABLES.split(' ').any(|known| name == known || (known.ends_with('_') && name.starts_with(known)))
    };
    let variables =
        std::env::vars_os().filter(|(name, _)| is_inherited(&name.to_string_lossy().to_ascii_uppercase()));
    command.arg0("phalanx-node").args(program.arguments).env_clear().envs(variables).kill_on_drop(true);
    let mut child = command
        .stdin(OwnedFd::from(their_requests))
        .stdout(their_broker)
        .stderr(Stdio::from(their_log))
        .spawn()?;
    drop(command);

    let files = Files::of(config, program.log.as_deref());
    let (serves_files, files_have_ended) = oneshot::channel::<()>();
    std::thread::Builder::new().name("files".to_owned()).spawn(move || {
        serve_files(&broker, &files);
        drop(serves_files);
    })?;
    let (logging, log_has_ended) = oneshot::channel::<()>();
    std::thread::Builder::new()
        .name("node's log".to_owned())
        .spawn(move || (pass_on(log, io::stderr()), drop(logging)))?;
    requests.set_nonblocking(true)?;
    let mut requests = tokio::net::UnixStream::from_std(requests)?;
    // If that fails, the process has ended, and the log has the cause.
    let _ = requests.write_all(&link::encode(&program.greeting)).await;
    // As a task, it goes on where a message woke it.
    let mut serving = tokio::spawn(async move { keeper.serve(requests).await });
    let part_has_ended = async {
        let part = tokio::select! {
            _ = files_have_ended => "its files",
            ended = &mut serving => match ended {
                Ok(error) if error.kind() == io::ErrorKind::InvalidData => {
                    return format!("it was killed for a message that is no request ({error})");
                }
                _ => "its requests",
            },
        };
        // Both parts also end when the process does, whose status then says more.
        tokio::time::sleep(EXIT_TIMEOUT).await;
        format!("it was killed, because the keeper could no longer serve {part}")
    };
    let overdue = async {
        stop.cancelled().await;
        tokio::time::sleep(STOP_TIMEOUT).await;
    };
    // As a task, it goes on while this thread waits for a terminal.
    let id = child.id();
    let pulse = AbortOnDropHandle::new(tokio::spawn(async move {
        loop {
            id.into_iter().for_each(confinement::send_pulse);
            tokio::time::sleep(confinement::PULSE).await;
        }
    }));
    let how = tokio::select! {
        never = crate::memory::release_each_minute() => match never {},
        status = child.wait() => status?.to_string(),
        how = part_has_ended => how,
        () = overdue => "it did not stop in time, and was killed".to_owned(),
    };
    drop(pulse);
    // The next start may be open, and no intruder must be there to see it.
    child.kill().await?;
    serving.abort();
    let _ = tokio::time::timeout(LAST_LINES_TIMEOUT, log_has_ended).await;
    Ok(how)
}

fn serve_files(socket: &OwnedFd, files: &Files) {
    let named = parking_lot::Mutex::new(BTreeSet::new());
    let refused = |path: &Path| {
        let mut named = named.lock();
        if named.len() < MOST_REFUSALS && named.insert(path.to_owned()) {
            tracing::warn!(
                topic = "keeper",
                ?path,
                "the confined node may not use this file so. If something fails, please report it"
            );
        }
    };
    confinement::serve(socket, |path| files.right(path), refused);
}

/// Copies the node's log. A reader that stalls holds up the node's writer, which then counts the lines that it drops.
fn pass_on(from: impl Read, mut to: impl Write) {
    let mut from = io::BufReader::new(from);
    let mut line = Vec::new();
    while from.by_ref().take(LINE_BYTES).read_until(b'\n', &mut line).is_ok_and(|length| length > 0) {
        // The node has to go on without a log.
        let _ = to.write_all(crate::error::as_text(&String::from_utf8_lossy(&line)).as_bytes());
        line.clear();
    }
}

/// The process that a keeper has started, before it runs its node.
pub struct Child {
    requests: UnixStream,
    broker: OwnedFd,
}

impl Child {
    /// Returns the keeper's greeting. To be called before the process opens a file or starts a thread.
    ///
    /// # Errors
    /// No keeper has started this process.
    pub fn begin<T: DeserializeOwned>() -> io::Result<(Child, T)> {
        rustix::net::getsockname(io::stdin())?;
        confinement::detach(c"phalanx-node")?;
        let mut requests = UnixStream::from(io::stdin().as_fd().try_clone_to_owned()?);
        let mut length = [0; 4];
        requests.read_exact(&mut length)?;
        let greeting = serde_json::from_reader((&requests).take(u32::from_be_bytes(length).into()))?;
        Ok((Child { requests, broker: io::stdout().as_fd().try_clone_to_owned()? }, greeting))
    }

    /// Confines this process, and returns the socket for [`run_confined`](crate::run_confined). `secrets` are the files beside the
    /// keystores that the node must never read.
    ///
    /// # Errors
    /// The process has a second thread, or the system refuses.
    pub fn confine(self, config: &Config, secrets: &[PathBuf]) -> io::Result<UnixStream> {
        https::keep_system_certificates();
        confinement::enter(self.broker, &files::readable(config, secrets))?;
        confinement::stop_without_pulse()?;
        Ok(self.requests)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_log_of_a_node_keeps_its_colours_and_cannot_steer_a_terminal() {
        let mut shown = Vec::new();
        pass_on(&b"\x1b[33m WARN\x1b[0m a\tb\n\x1b]52;c;AA\x07\x1b[6n\r\xc2\x9b2J\n"[..], &mut shown);
        assert_eq!(
            String::from_utf8_lossy(&shown),
            "\x1b[33m WARN\x1b[0m a\tb\n\\u{1b}]52;c;AA\\u{7}\\u{1b}[6n\\r\\u{9b}2J\n"
        );
    }
}
