//! Lets another process access a node's slashing ledger, whether the node is running or stopped. A ceremony uses this module to make the
//! old key shares expire. Commands use it to [`read`] the ledger.
//!
//! ```text
//!   ceremony ── LedgerControl ──► control socket ──► ControlServer ──► Custody ──► Ledger      node is running
//!                     └─────────► ledger file ────────────────────────────────────────► Ledger      node is stopped
//! ```
//!
//! A running node has locked its ledger file, so the ceremony has to go through the node.

mod codec;
mod reading;
mod server;

use custody::SqliteStore;
use custody::handover::{self, Command, Reply};
use error_help::Explanation;
use eth::{Epoch, Root};
use slashing::Ledger;

pub use reading::{LedgerContents, read};
pub use server::ControlServer;

use crate::clock::EpochClock;
use crate::ledger_setup::exists;
use crate::{DataDirectory, Error};

/// A client for reading and setting the expiry of a node's key shares: the last epoch in which they may sign. The expiry is stored in the
/// node's ledger, and a key ceremony sets it when it replaces the shares. The node may be running or stopped.
#[derive(Clone, Debug)]
pub struct LedgerControl {
    /// The node's data directory, which gives the path of its slashing protection database.
    pub data: DataDirectory,
    /// The hash of the cluster lock whose key shares are to expire. Reading or setting the expiry fails if the slashing protection database
    /// was last used with a different lock.
    pub lock_hash: Root,
    /// The chain's epoch clock. It is needed only if the node is stopped, because a running node uses its own clock.
    pub clock: Option<EpochClock>,
    /// Whether the operator confirms that the node is not running on any machine (`--node-is-stopped`). Only then may a key ceremony write
    /// the old key shares' expiry directly to the slashing protection database file.
    ///
    /// Without this confirmation, the node might be running on another machine with its own copy of the database. That node would not see
    /// the expiry, and would keep signing.
    pub is_node_stopped: bool,
}

impl LedgerControl {
    /// Returns the current epoch or the highest epoch in which the slashing protection database has allowed a signature, whichever is
    /// later. A key ceremony needs this to choose when the old key shares expire.
    ///
    /// This queries the running node. If none responds, it reads the database file instead. That requires the operator's confirmation that
    /// the node is stopped (`self.is_node_stopped`), and `self.clock` to tell the current epoch.
    ///
    /// # Errors
    /// - An earlier key ceremony has already set the shares to expire.
    /// - No node responds, and the file cannot be read or the requirements above are not met.
    pub async fn signed_up_to(&self) -> Result<Epoch, Error> {
        match self.execute(Command::SignedUpTo).await? {
            Reply::SignedUpTo(epoch) => Ok(epoch),
            other => Err(self.unexpected(other)),
        }
    }

    /// Makes the ledger refuse all blocks and attestations after the epoch `last`. This limit is stored on disk.
    ///
    /// Returns `Ok(Err(epoch))` and stores nothing if the ledger has already permitted a signature in an `epoch` after `last`.
    ///
    /// # Errors
    /// The ledger cannot be reached or written. The limit may have been stored anyway, and repeating the call is safe.
    pub async fn promise_handover(&self, last: Epoch) -> Result<Result<(), Epoch>, Error> {
        match self.execute(Command::Promise(last)).await? {
            Reply::Done => Ok(Ok(())),
            Reply::Late(signed) => Ok(Err(signed)),
            other => Err(self.unexpected(other)),
        }
    }

    /// Lets the current key shares keep signing, by removing the expiry epoch that a key ceremony stored in the ledger. Does nothing if
    /// there is none.
    ///
    /// Call this only if the ceremony has made no new key shares. Otherwise old and new shares could both sign, and get the validator
    /// slashed.
    ///
    /// # Errors
    ///
    /// The ledger cannot be reached or written. The expiry might then remain in the ledger, so repeat the call.
    pub async fn release(&self) -> Result<(), Error> {
        match self.execute(Command::Release).await? {
            Reply::Done => Ok(()),
            other => Err(self.unexpected(other)),
        }
    }

    /// Checks that no earlier key ceremony has begun to replace the node's key shares. A new ceremony must not start from such outdated
    /// shares or their cluster lock.
    ///
    /// A ceremony that replaces the shares records their expiry epoch in the slashing protection database, so the check looks for that
    /// expiry. It passes if the database's file does not exist.
    ///
    /// # Errors
    /// An expiry is set, or the database exists but cannot be queried.
    pub async fn require_unchanged(&self) -> Result<(), Error> {
        if !exists(self.data.ledger())? {
            return Ok(());
        }
        match self.execute(Command::Unchanged).await? {
            Reply::Done => Ok(()),
            other => Err(self.unexpected(other)),
        }
    }

    /// Whether a node listens on the ledger's control socket. A node that listens but fails to reply counts as running.
    pub async fn is_node_running(&self) -> bool {
        let socket = server::socket_path(self.data.ledger());
        // A read-only command serves as a ping.
        let reply = codec::request(&socket, self.lock_hash, Command::Unchanged).await;
        // `Ok(None)` is the only result which shows that no node listens.
        !matches!(reply, Ok(None))
    }

    /// Sends the command to the running node, or executes it on the ledger file if no node listens.
    async fn execute(&self, command: Command) -> Result<Reply, Error> {
        let reply = codec::request(&server::socket_path(self.data.ledger()), self.lock_hash, command).await;
        let reply = reply.map_err(|cause| {
            self.error(
                Explanation::new(format!("the node that uses it is not responding ({cause})"))
                    .help("Stop or restart the node"),
            )
        })?;
        if let Some(reply) = reply {
            return Ok(reply);
        }
        let control = self.clone();
        let reply = tokio::task::spawn_blocking(move || control.execute_on_file(command)).await;
        reply.unwrap_or_else(|panic| Err(self.error(panic.to_string())))
    }

    /// Executes the command directly on the ledger file. This is the fallback if no node is listening on the control socket. The call fails
    /// if a node is running anyway, because that node holds the file lock.
    fn execute_on_file(&self, command: Command) -> Result<Reply, Error> {
        let store = SqliteStore::open_unowned(self.data.ledger())?;
        if let Some(rejection) =
            server::refuse_during_own_ceremony(&crate::lock_rotation::LockRotation::of(&self.data), command)
        {
            return Ok(rejection);
        }
        if store.lock_hash() != self.lock_hash {
            return Err(self.error(
                Explanation::new(format!("it was last used with cluster lock {}", store.lock_hash()))
                    .help("Pass the slashing DB of the cluster that you are changing"),
            ));
        }
        let ledger_error = |cause| Error::LedgerRules { path: self.data.ledger().to_owned(), cause };
        let mut ledger = Ledger::open(store).map_err(ledger_error)?;
        // The node might be running elsewhere, and this file might be only a copy of its ledger.
        let is_unsafe_on_copy = match command {
            // A copy lacks whatever the node has signed since, so it could report too early an epoch.
            Command::SignedUpTo => true,
            // This command promises that the key shares sign no block or attestation after `last_epoch`. Writing that promise to a copy
            // would not stop the node from signing. So the command is safe only if the ledger already holds a promise for the same or an
            // earlier epoch.
            Command::Promise(last_epoch) => {
                let is_already_promised =
                    ledger.handover().is_some_and(|stored| stored.last_epoch <= last_epoch);
                !is_already_promised
            }
            Command::Unchanged | Command::Release => false,
        };
        if is_unsafe_on_copy && !self.is_node_stopped {
            return Err(self.error(
                Explanation::new(
                    "no running node is using this file, so it could be a copy, and changes to a copy would not protect the real node",
                )
                .help(
                    "Run this command on the machine where the node is running, or add --node-is-stopped if the node is not running \
                     anywhere",
                ),
            ));
        }
        match (&self.clock, command) {
            (Some(clock), _) => handover::execute(&mut ledger, command, clock).map_err(ledger_error),
            // `Command::Unchanged` needs no clock, because it only checks that the key shares have no expiry.
            (None, Command::Unchanged) => Ok(handover::require_no_promise(&ledger)),
            (None, _) => Err(self.error(
                Explanation::new(
                    "the node must be running, because this command gets the chain's epoch timing from it",
                )
                .help("Start the node"),
            )),
        }
    }

    fn unexpected(&self, reply: Reply) -> Error {
        self.error(match reply {
            Reply::Refused(reason) => Explanation::new(reason),
            other => Explanation::new(format!(
                "unexpected response from the node ({other:?}); it may be running a different release"
            ))
            .help("Stop the node"),
        })
    }

    fn error(&self, reason: impl Into<Explanation>) -> Error {
        Error::LedgerControl {
            ledger: self.data.ledger().to_owned(),
            lock: self.lock_hash,
            reason: reason.into(),
        }
    }
}
