//! The files in a node's data directory, and how each is treated by backups, by the sandbox, and by a switch to a new lock. Operators and
//! earlier releases rely on the names, so they never change.
//!
//! Names that contain an amount or an index are not listed here. `cluster` makes the names of deposit files (`deposit-data-1eth.json`, or
//! plain `deposit-data.json`). `custody` makes the names of keystores and passwords (`keystore-0.json`, `keystore-0.txt`).

use crate::row::{Access::*, Backup::*, Place::*, Row, Shape::*, Switch::*, Writer::*};

/// Declares each name, and its row of [`TABLE`].
macro_rules! table {
    ($($(#[$about:meta])* $visibility:vis $constant:ident = $name:literal:
        place: $place:expr, shape: $shape:expr, writer: $writer:expr, backup: $backup:ident $((since_format: $format:literal))?,
        switch: $switch:expr, access: $access:expr $(, damaged: $loss:literal)?;)*) => {
        $($(#[$about])* $visibility const $constant: &str = $name;)*

        /// What a running node's directory holds.
        pub const TABLE: &[Row] = &[$(Row {
            name: $name, place: $place, shape: $shape, writer: $writer, backup: $backup $(($format))?, switch: $switch, access: $access,
            loss: concat!($($loss)?),
        }),*];
    };
}

// Each entry below has a file's name and the fields of its `Row`. The module `row` explains the fields and their values.
//
// - `writer: Both` means the node and the operator's commands.
// - `since_format` is the first version of the backup format that includes the file.
// - `access` is what a sandboxed node may do with the file.
table! {
    /// The cluster lock.
    pub LOCK = "cluster-lock.json":
        place: Flag, shape: File, writer: SetUp, backup: Built(since_format: 1), switch: Replaced, access: Read;
    /// The node's private key.
    pub PRIVATE_KEY = "charon-enr-private-key":
        place: Flag, shape: File, writer: SetUp, backup: Built(since_format: 1), switch: Stays, access: Read;
    /// The directory with the keystores of the node's key shares.
    pub KEYSTORES = "validator_keys":
        place: Flag, shape: Directory, writer: SetUp, backup: Built(since_format: 1), switch: Replaced, access: Closed;
    /// The builder registrations that replace those in the lock. Charon uses the same name.
    pub FEE_OVERRIDES = "builder_registrations_overrides.json":
        place: Flag, shape: File, writer: Both, backup: Built(since_format: 1), switch: Stays, access: Write;
    /// The slashing ledger.
    pub LEDGER = "slashing-ledger.sqlite":
        place: Flag, shape: File, writer: Both, backup: Rebuilt, switch: Replaced, access: Closed;
    /// The declared signing history, which the first start imports into the ledger.
    pub SIGNING_HISTORY = "signing-history.json":
        place: Lock, shape: File, writer: Both, backup: Built(since_format: 1), switch: Replaced, access: Closed;
    /// Marks that the key shares were split from existing validator keys.
    pub KEYS_SPLIT = "keys-split":
        place: Lock, shape: File, writer: SetUp, backup: Copied(since_format: 1), switch: Stays, access: Closed;
    /// The node's configuration file, with values for its command-line flags.
    pub CONFIGURATION = "phalanx.toml":
        place: Lock, shape: File, writer: SetUp, backup: Copied(since_format: 1), switch: Stays, access: Closed;
    /// The settings with which the node last started.
    pub LAST_START = "last-start.toml":
        place: Lock, shape: File, writer: Node, backup: Copied(since_format: 1), switch: Stays, access: Closed;
    /// The directory for restored files that originally lay outside the data directory. Each of these files was configured with its own
    /// command-line flag, and is named after that flag here.
    pub NAMED_FILES = "named-files":
        place: Lock, shape: Directory, writer: SetUp, backup: Built(since_format: 1), switch: Stays, access: Closed;
    /// The directory with the suggested changes of the cluster.
    pub CHANGES = "changes":
        place: Ledger, shape: Directory, writer: Both, backup: Omitted, switch: Removed, access: Parts;
    /// The directory with the next lock and its keystores, until the node switches to them.
    pub NEXT = ".phalanx.next":
        place: Ledger, shape: Directory, writer: Both, backup: Built(since_format: 2), switch: Replaced, access: Closed;
    /// The epoch at which the node's new key shares begin. The file exists until the node first starts with them.
    pub FIRST_EPOCH = "first-epoch.json":
        place: Ledger, shape: File, writer: Both, backup: Omitted, switch: Replaced, access: Delete;
    /// The addresses of the operators that are new to the cluster, or whose position in the lock has changed.
    pub PEER_ADDRESSES = "peer-addresses.json":
        place: Ledger, shape: File, writer: Node, backup: Copied(since_format: 1), switch: Brought, access: Read,
        damaged: "the node lacks the addresses of operators that have joined";
    /// The addresses that the node has learned from its connections.
    pub LEARNED_ADDRESSES = "learned-addresses.json":
        place: Ledger, shape: File, writer: Node, backup: Omitted, switch: Stays, access: Write;
    /// The directory with former locks, their ledgers and, for a time, their keystores.
    pub FORMER_LOCKS = "former-locks":
        place: Ledger, shape: Directory, writer: Both, backup: Omitted, switch: Replaced, access: Parts;
    /// The operators' signed reports which prove that a lock of this node was replaced.
    pub ENDS = "lock-ends.json":
        place: Ledger, shape: File, writer: Both, backup: Copied(since_format: 3), switch: Replaced, access: Write,
        damaged: "the node cannot tell former nodes that their key shares have ended";
    /// Marks that the operator has left the cluster.
    pub LEFT = "left-cluster":
        place: Ledger, shape: File, writer: Node, backup: Omitted, switch: Stays, access: Read;
    /// The chain's constants and forks.
    pub CHAIN = "chain.json":
        place: Ledger, shape: File, writer: Both, backup: Copied(since_format: 1), switch: Stays, access: Read;
    /// Marks that the node has verified its cluster lock.
    pub(crate) VERIFIED_LOCK = "verified-lock":
        place: Ledger, shape: File, writer: Node, backup: Omitted, switch: Brought, access: Write;
    /// Marks that the node has run confined, and says whether it last did so as root.
    pub RAN_CONFINED = "ran-confined":
        place: Ledger, shape: File, writer: Node, backup: Omitted, switch: Stays, access: Closed;
    /// Marks that the node has migrated from Charon, so that the ledger may still lack what Charon signed.
    pub AFTER_CHARON = "after-charon":
        place: Ledger, shape: File, writer: Both, backup: Copied(since_format: 1), switch: Stays, access: Delete;
    /// Exists while the doppelganger check runs. That check watches the chain for another client that signs with the validators' keys.
    pub KEYS_WATCHED = "keys-watched":
        place: Ledger, shape: File, writer: Both, backup: Rebuilt, switch: Replaced, access: Delete;
    /// Marks that the node was restored from a backup, and has yet to pass the rollback check or the doppelganger check.
    pub(crate) RESTORED = "restored":
        place: Ledger, shape: File, writer: Both, backup: Rebuilt, switch: Replaced, access: Delete;
    /// The validators whose slashing has made the node halt signing. That halt is called the brake.
    pub BRAKE = "brake.json":
        place: Ledger, shape: File, writer: Node, backup: Copied(since_format: 4), switch: Stays, access: Write;
    /// The validators whose slashing the operator has acknowledged, so that the node may sign again.
    pub BRAKE_ACKNOWLEDGED = "brake-acknowledged.json":
        place: Ledger, shape: File, writer: Commands, backup: Copied(since_format: 4), switch: Stays, access: Read;
    /// A lock hash, and when the operator confirmed that the restored key shares have not expired.
    pub(crate) SHARES_CONFIRMED = "shares-confirmed":
        place: Ledger, shape: File, writer: Commands, backup: Omitted, switch: Stays, access: Delete;
    /// The public recovery keys of this node's backups.
    pub RECOVERY_KEYS = "recovery-keys.json":
        place: Ledger, shape: File, writer: Commands, backup: Built(since_format: 3), switch: Stays, access: Read,
        damaged: "earlier backups do not restore after the next change of the cluster";
    /// Records when the present key shares took over. The file has the hash of these shares, and the last epoch of the previous shares.
    pub SHARES_BEGIN = "shares-begin":
        place: Ledger, shape: File, writer: Node, backup: Copied(since_format: 3), switch: Replaced, access: Read;
    /// The directory with a restored node's recovery secret. The directory also holds the parcel and the lock from `restore --parcel`, if
    /// any. The node deletes the directory once the node has caught up with the cluster's newest lock.
    pub RECOVERY = "recovery":
        place: Ledger, shape: Directory, writer: Both, backup: Built(since_format: 3), switch: Stays, access: Closed;
    /// The directory with the parcels of this node and of its peers.
    pub PARCELS = "parcels":
        place: Ledger, shape: Directory, writer: Node, backup: Omitted, switch: Stays, access: Write;
    /// The hash of the cluster lock in the latest backup.
    pub(crate) LAST_BACKUP = "last-backup":
        place: Ledger, shape: File, writer: Commands, backup: Rebuilt, switch: Stays, access: Read;
    /// One lock hash per line. A lock is listed if the latest backup has all of this node's key shares for it.
    pub(crate) BACKED_UP_SHARES = "backed-up-shares":
        place: Ledger, shape: File, writer: Commands, backup: Rebuilt, switch: Stays, access: Read;
    /// The watermarks of the peers' signatures that this node has seen.
    pub PEER_WATERMARKS = "witness.json":
        place: Ledger, shape: File, writer: Node, backup: Omitted, switch: Replaced, access: Write;
    /// The directory with this node's partial exits that are not published yet.
    pub EXITS = "exits":
        place: Ledger, shape: Directory, writer: Both, backup: Copied(since_format: 1), switch: Replaced, access: Write,
        damaged: "this operator's signature of that exit is lost";
    /// The directory with the exits that enough operators have signed. Each exit is kept until its validator has exited.
    pub COMPLETE_EXITS = "complete-exits":
        place: Ledger, shape: Directory, writer: Node, backup: Copied(since_format: 2), switch: Stays, access: Write,
        damaged: "this node does not publish that exit";
    /// The record of who has received signatures of exits.
    pub EXIT_RECORD = "exit-record.json":
        place: Ledger, shape: File, writer: Both, backup: Copied(since_format: 6), switch: Stays, access: Write,
        damaged: "commands do not tell who has exit files";
    /// The secret key that decrypts the partial exit signatures which other operators send as files. Exists only if this operator has
    /// requested such files. Only the command that combines the signatures reads this key.
    pub EXIT_FILES_KEY = "exit-files-key":
        place: Ledger, shape: File, writer: Commands, backup: Omitted, switch: Stays, access: Closed;
    /// The directory with the partial selection proofs of the current and the next epochs.
    pub(crate) SELECTIONS = "selections":
        place: Ledger, shape: Directory, writer: Node, backup: Omitted, switch: Replaced, access: Write;
    /// The time until which the node accepts blocks that pay each former fee recipient.
    pub FORMER_FEE_RECIPIENTS = "former-fee-recipients.json":
        place: Ledger, shape: File, writer: Both, backup: Copied(since_format: 1), switch: Stays, access: Write,
        damaged: "the node may refuse blocks shortly after a change of fee recipients";
    /// The builders on which the operators have agreed (Gloas).
    pub BUILDERS = "builders.json":
        place: Ledger, shape: File, writer: Node, backup: Copied(since_format: 6), switch: Stays, access: Write,
        damaged: "the node lacks the cluster's builders until its peers tell them";
    /// The proposer preferences that the cluster has published (Gloas).
    pub(crate) PROPOSER_PREFERENCES = "published-preferences.json":
        place: Ledger, shape: File, writer: Node, backup: Omitted, switch: Stays, access: Write;
    /// What the node has told its operator in alerts.
    pub ALERTS = "alerts.json":
        place: Ledger, shape: File, writer: Node, backup: Omitted, switch: Stays, access: Write;
    /// The history of what the validators have earned. No duty depends on it.
    pub EARNINGS = "earnings.sqlite":
        place: Ledger, shape: File, writer: Node, backup: Omitted, switch: Stays, access: Write;
    /// The directory with the recordings of the engine's inputs.
    pub RECORD = "record":
        place: Ledger, shape: Directory, writer: Node, backup: Omitted, switch: Stays, access: Write;
}

// Other files that the creation of a cluster writes.

/// The definition of a cluster whose keys are yet to be made. Charon uses the same name.
pub const DEFINITION: &str = "cluster-definition.json";

/// The directory of the deposits still to be made. Exists only once some deposits are done; the original files would repeat those.
pub const REMAINING_DEPOSITS: &str = "remaining-deposits";

// Files that exist while a cluster is set up or changed.

/// The working directory of `phalanx up`, used until the keys are made.
pub const SET_UP: &str = ".phalanx.setup";

/// The saved state of the operator who starts a new cluster and invites the others. The file holds the invitations and this operator's
/// confirmations while the others join.
pub const FIRST_OPERATOR: &str = "first.json";

/// The saved state of an invited operator, while it joins a new cluster. It has what the operator has learned and confirmed about that
/// cluster.
pub const INVITED_OPERATOR: &str = "invited.json";

/// The saved state of an operator that joins a running cluster. It has the suggestion to admit this operator, and whether this operator has
/// confirmed that suggestion.
pub const NEWCOMER: &str = "newcomer.json";

/// A copy of the cluster lock, which a new operator keeps while joining a running cluster. This lock does not list the new operator yet.
pub const RUNNING_LOCK: &str = "running-lock.json";

/// The file to which the operator can copy the new lock by hand, if this node has missed the end of a ceremony.
pub const FINISHED_LOCK: &str = "finished-lock.json";

/// The invitation that the node serves to an operator who is about to join. The file is in the directory of suggestions.
pub const INVITATION: &str = "invitation.json";

/// The inputs of a key ceremony that is not over.
pub const CEREMONY_JOURNAL: &str = "ceremony-journal.sqlite";

/// The journal of an unfinished ceremony that changes a cluster. The journal holds the ceremony's inputs.
pub const CHANGE_JOURNAL: &str = "change-journal.sqlite";

/// The hash of the suggestion that is being carried out. The file is in the directory of the next lock.
pub const SUGGESTION: &str = "suggestion";

/// The name of a temporary subdirectory for unfinished output. It is used if the output directory cannot be replaced by a rename.
pub(crate) const DRAFT: &str = ".phalanx.draft";

// Temporary files, and files inside the directories listed above.

/// The secret recovery key of the restored backup.
pub const RECOVERY_SECRET: &str = "recovery/secret";

/// The parcel that the operator has supplied with `restore --parcel`.
pub const BROUGHT_PARCEL: &str = "recovery/parcel.json";

/// The cluster lock that belongs to the supplied parcel.
pub const BROUGHT_LOCK: &str = "recovery/cluster-lock.json";

/// The last epoch in which former keystores could sign. The file lies beside these keystores.
pub const LAST_EPOCH: &str = "last-epoch";

/// The temporary file to which the peers' watermarks are written before the rename.
pub const PEER_WATERMARKS_DRAFT: &str = "witness.draft";

// Endings that are appended to another file's name.

/// The suffix that SQLite appends to the ledger's name for its write-ahead log.
pub const LEDGER_LOG_SUFFIX: &str = "-wal";

/// The path of a running node's control socket is the ledger's path with this suffix.
pub(crate) const CONTROL_SOCKET_SUFFIX: &str = ".door";

/// If the lock's directory is read-only, a declared signing history is stored at the ledger's path with this suffix.
pub(crate) const SIGNING_HISTORY_SUFFIX: &str = ".signing-history.json";

/// The suffix that marks a declared signing history as imported into the ledger.
pub(crate) const IMPORTED_SUFFIX: &str = ".imported";
