//! Every file in a node's data directory, and what becomes of it. Operators and earlier releases rely on the names, so they never change.
//!
//! The numbered file names are not listed here. `cluster` makes the names of deposit files (`deposit-data.json`, `deposit-data-1eth.json`),
//! and `custody` makes the names of keystores and passwords (`keystore-0.json`, `keystore-0.txt`).

use crate::row::{Access::*, Backup::*, Place::*, Row, Shape::*, Switch::*, Writer::*};

/// Declares each name, and its row of [`TABLE`].
macro_rules! table {
    ($($(#[$about:meta])* $visibility:vis $constant:ident = $name:literal:
        $place:expr, $shape:expr, $writer:expr, $backup:expr, $switch:expr, $access:expr $(, damaged: $loss:literal)?;)*) => {
        $($(#[$about])* $visibility const $constant: &str = $name;)*

        /// What a running node's directory holds.
        pub const TABLE: &[Row] = &[$(Row {
            name: $name, place: $place, shape: $shape, writer: $writer, backup: $backup, switch: $switch, access: $access,
            loss: concat!($($loss)?),
        }),*];
    };
}

// The columns are the fields of `Row`: the file's location, whether it is a directory, who writes it, how backups treat it, how a switch of
// the lock treats it, and what a confined node may do with it.
table! {
    /// The cluster lock.
    pub LOCK = "cluster-lock.json": Flag, File, SetUp, Built(1), Replaced, Read;
    /// The node's private key.
    pub PRIVATE_KEY = "charon-enr-private-key": Flag, File, SetUp, Built(1), Stays, Read;
    /// The directory with the keystores of the node's key shares.
    pub KEYSTORES = "validator_keys": Flag, Directory, SetUp, Built(1), Replaced, Closed;
    /// The builder registrations that replace those in the lock. Charon uses the same name.
    pub FEE_OVERRIDES = "builder_registrations_overrides.json": Flag, File, Both, Built(1), Stays, Write;
    /// The slashing ledger.
    pub LEDGER = "slashing-ledger.sqlite": Flag, File, Both, Rebuilt, Replaced, Closed;
    /// The declared signing history, which the first start imports into the ledger.
    pub SIGNING_HISTORY = "signing-history.json": Lock, File, Both, Built(1), Replaced, Closed;
    /// Marks that the key shares were split from existing validator keys.
    pub KEYS_SPLIT = "keys-split": Lock, File, SetUp, Copied(1), Stays, Closed;
    /// The node's flags.
    pub CONFIGURATION = "phalanx.toml": Lock, File, SetUp, Copied(1), Stays, Closed;
    /// The settings with which the node last started.
    pub LAST_START = "last-start.toml": Lock, File, Node, Copied(1), Stays, Closed;
    /// The directory into which a restore puts files from outside the data directory. The backed-up node's flags pointed to these files.
    /// Each file is named after its flag.
    pub NAMED_FILES = "named-files": Lock, Directory, SetUp, Built(1), Stays, Closed;
    /// The directory with the suggested changes of the cluster.
    pub CHANGES = "changes": Ledger, Directory, Both, Omitted, Removed, Parts;
    /// The directory with the next lock and its keystores, until the node switches to them.
    pub NEXT = ".phalanx.next": Ledger, Directory, Both, Built(2), Replaced, Closed;
    /// The epoch at which the node's new key shares begin. The file exists until the node first starts with them.
    pub FIRST_EPOCH = "first-epoch.json": Ledger, File, Both, Omitted, Replaced, Delete;
    /// The addresses of the operators that are new to the cluster, or whose position in the lock has changed.
    pub PEER_ADDRESSES = "peer-addresses.json": Ledger, File, Node, Copied(1), Brought, Read,
        damaged: "the node lacks the addresses of operators that have joined";
    /// The addresses that the node has learned from its connections.
    pub LEARNED_ADDRESSES = "learned-addresses.json": Ledger, File, Node, Omitted, Stays, Write;
    /// The directory with former locks, their ledgers and, for a time, their keystores.
    pub FORMER_LOCKS = "former-locks": Ledger, Directory, Both, Omitted, Replaced, Parts;
    /// The operators' signed reports which prove that a lock of this node was replaced.
    pub ENDS = "lock-ends.json": Ledger, File, Both, Copied(3), Replaced, Write,
        damaged: "the node cannot tell former nodes that their key shares have ended";
    /// Marks that the operator has left the cluster.
    pub LEFT = "left-cluster": Ledger, File, Node, Omitted, Stays, Read;
    /// The chain's constants and forks.
    pub CHAIN = "chain.json": Ledger, File, Both, Copied(1), Stays, Read;
    /// Marks that the node has verified its cluster lock.
    pub(crate) VERIFIED_LOCK = "verified-lock": Ledger, File, Node, Omitted, Brought, Write;
    /// Marks that the node has run confined, and says whether it last did so as root.
    pub RAN_CONFINED = "ran-confined": Ledger, File, Node, Omitted, Stays, Closed;
    /// Marks that the ledger began after Charon, and may still lack what Charon signed.
    pub AFTER_CHARON = "after-charon": Ledger, File, Both, Copied(1), Stays, Delete;
    /// Exists while the doppelganger check runs. That check watches the chain for another client that signs with the validators' keys.
    pub KEYS_WATCHED = "keys-watched": Ledger, File, Both, Rebuilt, Replaced, Delete;
    /// Marks that the node was restored from a backup, and that the precautions of its start are not over.
    pub(crate) RESTORED = "restored": Ledger, File, Both, Rebuilt, Replaced, Delete;
    /// The slashed validators for which the node's brake has engaged.
    pub BRAKE = "brake.json": Ledger, File, Node, Copied(4), Stays, Write;
    /// The slashed validators that the operator has acknowledged.
    pub BRAKE_ACKNOWLEDGED = "brake-acknowledged.json": Ledger, File, Commands, Copied(4), Stays, Read;
    /// The hash of a lock, and the time at which a restored node's operator confirmed that its key shares have not expired.
    pub(crate) SHARES_CONFIRMED = "shares-confirmed": Ledger, File, Commands, Omitted, Stays, Delete;
    /// The public recovery keys of this node's backups.
    pub RECOVERY_KEYS = "recovery-keys.json": Ledger, File, Commands, Built(3), Stays, Read,
        damaged: "earlier backups do not restore after the next change of the cluster";
    /// Records when the present key shares took over. The file has the hash of these shares, and the last epoch of the previous shares.
    pub SHARES_BEGIN = "shares-begin": Ledger, File, Node, Copied(3), Replaced, Read;
    /// The directory with a restored node's recovery secret. The directory also holds the parcel and the lock from `restore --parcel`, if
    /// any. The node deletes the directory once it runs the cluster's present lock.
    pub RECOVERY = "recovery": Ledger, Directory, Both, Built(3), Stays, Closed;
    /// The directory with the parcels of this node and of its peers.
    pub PARCELS = "parcels": Ledger, Directory, Node, Omitted, Stays, Write;
    /// The hash of the cluster lock in the latest backup.
    pub(crate) LAST_BACKUP = "last-backup": Ledger, File, Commands, Rebuilt, Stays, Read;
    /// The hashes of the locks for which the latest backup has all of this node's key shares, one per line.
    pub(crate) BACKED_UP_SHARES = "backed-up-shares": Ledger, File, Commands, Rebuilt, Stays, Read;
    /// The watermarks of the peers' signatures that this node has seen.
    pub PEER_WATERMARKS = "witness.json": Ledger, File, Node, Omitted, Replaced, Write;
    /// The directory with this node's partial exits that are not published yet.
    pub EXITS = "exits": Ledger, Directory, Both, Copied(1), Replaced, Write,
        damaged: "this operator's signature of that exit is lost";
    /// The directory with the exits that enough operators have signed, until their validators have exited.
    pub COMPLETE_EXITS = "complete-exits": Ledger, Directory, Node, Copied(2), Stays, Write,
        damaged: "this node does not publish that exit";
    /// The record of who has received signatures of exits.
    pub EXIT_RECORD = "exit-record.json": Ledger, File, Both, Copied(6), Stays, Write,
        damaged: "commands do not tell who has exit files";
    /// The secret key with which this operator's command decrypts the other operators' signatures for exit files.
    pub EXIT_FILES_KEY = "exit-files-key": Ledger, File, Commands, Omitted, Stays, Closed;
    /// The directory with the partial selection proofs of the current and the next epochs.
    pub(crate) SELECTIONS = "selections": Ledger, Directory, Node, Omitted, Replaced, Write;
    /// Until when blocks may pay former fee recipients.
    pub FORMER_FEE_RECIPIENTS = "former-fee-recipients.json": Ledger, File, Both, Copied(1), Stays, Write,
        damaged: "the node may refuse blocks shortly after a change of fee recipients";
    /// The builders on which the operators have agreed (Gloas).
    pub BUILDERS = "builders.json": Ledger, File, Node, Copied(6), Stays, Write,
        damaged: "the node lacks the cluster's builders until its peers tell them";
    /// The proposer preferences that the cluster has published (Gloas).
    pub(crate) PROPOSER_PREFERENCES = "published-preferences.json": Ledger, File, Node, Omitted, Stays, Write;
    /// What the node has told its operator in alerts.
    pub ALERTS = "alerts.json": Ledger, File, Node, Omitted, Stays, Write;
    /// The history of what the validators have earned. No duty depends on it.
    pub EARNINGS = "earnings.sqlite": Ledger, File, Node, Omitted, Stays, Write;
    /// The directory with the recordings of the engine's inputs.
    pub RECORD = "record": Ledger, Directory, Node, Omitted, Stays, Write;
}

// Other files that the creation of a cluster writes.

/// The definition of a cluster whose keys are yet to be made. Charon uses the same name.
pub const DEFINITION: &str = "cluster-definition.json";

/// The directory with the deposits that are still to be made. The directory exists only if the deposit files beside the lock also contain
/// deposits that were made already.
pub const REMAINING_DEPOSITS: &str = "remaining-deposits";

// Files that exist while a cluster is set up or changed.

/// The directory with all that `phalanx up` needs until the keys are made.
pub const SET_UP: &str = ".phalanx.setup";

/// What the first operator has proposed and promised while the others join.
pub const FIRST_OPERATOR: &str = "first.json";

/// What an invited operator has learned and confirmed.
pub const INVITED_OPERATOR: &str = "invited.json";

/// What a newcomer to a running cluster has learned and confirmed.
pub const NEWCOMER: &str = "newcomer.json";

/// The lock of a running cluster, as it was before the newcomer joined.
pub const RUNNING_LOCK: &str = "running-lock.json";

/// The file to which the operator can copy the new lock by hand, if this node has missed the end of a ceremony.
pub const FINISHED_LOCK: &str = "finished-lock.json";

/// The invitation of a newcomer that the node serves. The file is in the directory of suggestions.
pub const INVITATION: &str = "invitation.json";

/// The inputs of a key ceremony that is not over.
pub const CEREMONY_JOURNAL: &str = "ceremony-journal.sqlite";

/// The journal of an unfinished ceremony that changes a cluster. The journal holds the ceremony's inputs.
pub const CHANGE_JOURNAL: &str = "change-journal.sqlite";

/// The hash of the suggestion that is being carried out. The file is in the directory of the next lock.
pub const SUGGESTION: &str = "suggestion";

/// The name of a temporary subdirectory for unfinished output. It is used if the output directory cannot be replaced by a rename.
pub(crate) const DRAFT: &str = ".phalanx.draft";

// Temporary files, and files that lie inside the directories of the table.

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
