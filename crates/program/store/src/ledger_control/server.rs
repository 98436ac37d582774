//! The control socket server, through which other processes access a running node's ledger. The socket is next to the ledger file, and only
//! the user that runs the node can connect.

use std::os::unix::fs::{FileTypeExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fs, io};

use custody::Custody;
use custody::handover::{Command, Reply};
use eth::Root;
use tokio::net::{UnixListener, UnixSocket, UnixStream};
use tokio::task::JoinHandle;

use super::codec::{self, PageReply, Query};
use crate::clock::EpochClock;
use crate::lock_rotation::LockRotation;
use crate::{DataDirectory, names};

/// How many connections can queue while one is served.
const BACKLOG: u32 = 8;

/// The delay after the server fails to accept a connection. The failure means that the system is out of some resource, so an immediate
/// retry would fail too.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_secs(1);

pub(super) fn socket_path(ledger: &Path) -> PathBuf {
    let mut name = ledger.as_os_str().to_owned();
    name.push(names::CONTROL_SOCKET_SUFFIX);
    name.into()
}

/// The server of the control socket. It handles one connection at a time. Dropping this value stops the server.
#[derive(Debug)]
pub struct ControlServer(JoinHandle<()>);

impl ControlServer {
    /// Starts serving the control socket, a Unix socket through which other processes access this node's slashing protection database while
    /// the node runs.
    ///
    /// # Errors
    /// The socket cannot be created, or another file is at its path. The node can run without a control socket.
    pub fn start(
        data: &DataDirectory,
        lock_hash: Root,
        clock: EpochClock,
        ledger: Custody,
    ) -> io::Result<ControlServer> {
        let listener = listen(&socket_path(data.ledger()))?;
        let lock_rotation = LockRotation::of(data);
        let serve = async move {
            loop {
                match listener.accept().await {
                    Ok((stream, _)) => serve_one(stream, lock_hash, clock, &ledger, &lock_rotation).await,
                    Err(error) => {
                        tracing::warn!(topic = "ledger", %error, "Failed to accept a connection on the slashing DB control socket");
                        tokio::time::sleep(ACCEPT_RETRY_DELAY).await;
                    }
                }
            }
        };
        Ok(ControlServer(tokio::spawn(serve)))
    }
}

impl Drop for ControlServer {
    fn drop(&mut self) {
        // The socket file is not deleted, because a restarted node may already have replaced it with its own.
        self.0.abort();
    }
}

/// Creates the control socket. The caller has locked the ledger, so an existing socket is stale and is replaced. Fails if any other kind of
/// file is at `path`.
fn listen(path: &Path) -> io::Result<UnixListener> {
    if fs::symlink_metadata(path).is_ok_and(|found| found.file_type().is_socket()) {
        fs::remove_file(path)?;
    }
    let socket = UnixSocket::new_stream()?;
    socket.bind(path)?;
    // The permissions are set before `listen`, so that no other user can connect in between.
    fs::set_permissions(path, fs::Permissions::from_mode(0o600))?;
    socket.listen(BACKLOG)
}

/// Serves one request on a control socket connection.
///
/// The request either reads signing histories from the slashing protection database, or is a command from a key ceremony. Such a command
/// can check, set or clear the last epoch in which the node's key shares may sign.
async fn serve_one(
    mut stream: UnixStream,
    lock_hash: Root,
    clock: EpochClock,
    ledger: &Custody,
    lock_rotation: &LockRotation,
) {
    let is_this_node =
        stream.peer_cred().is_ok_and(|peer| peer.pid() == Some(std::process::id().cast_signed()));
    // Write errors are ignored, because a client that got no reply repeats its request.
    let request = match codec::read(&mut stream).await {
        Ok(request) => request,
        Err(error) => {
            let rejection = Reply::Refused(format!("the request cannot be read: {error}"));
            let _ = codec::write(&mut stream, &rejection).await;
            return;
        }
    };
    match request.query {
        // A client that only reads might not know the cluster lock, so the lock hash is not checked here.
        Query::Read(page_request) => {
            let reply = match ledger.page(page_request).await {
                Ok(page) => PageReply::Page { lock_hash, page },
                Err(rejection) => PageReply::Refused(rejection.to_string()),
            };
            let _ = codec::write(&mut stream, &reply).await;
        }
        Query::Handover(command) => {
            let reply = if request.lock_hash == lock_hash {
                execute_command(command, is_this_node, clock, ledger, lock_rotation).await
            } else {
                refuse_other_cluster(lock_hash)
            };
            let _ = codec::write(&mut stream, &reply).await;
        }
    }
}

/// Builds the rejection for a command that was meant for another cluster. `lock_hash` identifies this node's lock.
fn refuse_other_cluster(lock_hash: Root) -> Reply {
    Reply::Refused(format!(
        "the node is running cluster lock {lock_hash}. Pass the slashing DB of the cluster that you are changing"
    ))
}

/// Executes and logs a command about the key shares' expiry, which is the last epoch in which they may sign. A command can check, set or
/// clear the expiry in the slashing protection database.
///
/// While this node runs a key ceremony, other processes, such as the CLI, may only check whether an expiry is set. Anything else from them
/// is rejected.
async fn execute_command(
    command: Command,
    is_from_this_node: bool,
    clock: EpochClock,
    ledger: &Custody,
    lock_rotation: &LockRotation,
) -> Reply {
    let conflict = if is_from_this_node { None } else { refuse_during_own_ceremony(lock_rotation, command) };
    let reply = match conflict {
        Some(rejection) => rejection,
        None => ledger.execute(command, clock).await,
    };
    log(command, &reply);
    reply
}

/// Returns a rejection for another process's `command` if this node is running its own key ceremony. Returns `None` if the command may
/// proceed. The read-only `Command::Unchanged` always may.
///
/// A key ceremony uses these commands to choose and store the last epoch in which the old key shares may sign. The slashing DB does not
/// record which ceremony stored that epoch. So a second ceremony in another process could remove the epoch, or mistake it for its own.
pub(super) fn refuse_during_own_ceremony(lock_rotation: &LockRotation, command: Command) -> Option<Reply> {
    // `Command::Unchanged` only checks whether an expiry is stored, so it is always allowed.
    if command == Command::Unchanged {
        return None;
    }
    // When the node begins a ceremony, it stores the ID of the suggested change. Without that ID, no ceremony is running.
    let suggestion = lock_rotation.suggestion()?;
    Some(Reply::Refused(format!(
        "the node is applying suggestion {suggestion}. Wait for it to finish, or cancel it with `phalanx decline {suggestion}`"
    )))
}

fn log(command: Command, reply: &Reply) {
    match (command, reply) {
        (Command::Promise(last), Reply::Done) => {
            tracing::warn!(
                topic = "ledger", %last,
                "Key ceremony in progress: this node's key shares will not sign after the epoch shown"
            );
        }
        (Command::Release, Reply::Done) => {
            tracing::info!(topic = "ledger", "Cluster change cancelled, key shares will not expire");
        }
        _ => tracing::debug!(
            topic = "ledger",
            ?command,
            ?reply,
            "Handled slashing DB request from key ceremony"
        ),
    }
}
