//! Lists the files in a node's data directory. Each entry says how the file is treated by backups, by the sandbox, by a switch to a new
//! lock, and by `phalanx edit`. Operators and stored backups rely on the names, so they never change.
//!
//! Names that contain an amount or an index are not listed here. `cluster` makes the names of deposit files (`deposit-data-1eth.json`, or
//! plain `deposit-data.json`). `custody` makes the names of keystores and passwords (`keystore-0.json`, `keystore-0.txt`).

use crate::row::{Access::*, Backup::*, Edit::*, Place::*, Row, Shape::*, Switch::*, Writer::*};

/// Declares a constant for the name of each file in the data directory. Also builds [`TABLE`], which describes each file in a `Row`: where
/// it is, who writes it, whether it is backed up, and so on.
macro_rules! table {
    ($($(#[$about:meta])* $visibility:vis $constant:ident = $name:literal:
        place: $place:expr, shape: $shape:expr, writer: $writer:expr, backup: $backup:ident,
        switch: $switch:expr, edit: $edit:ident, access: $access:expr $(, damaged: $loss:literal)?;)*) => {
        $($(#[$about])* $visibility const $constant: &str = $name;)*

        /// All files and directories in a running node's data directory.
        pub const TABLE: &[Row] = &[$(Row {
            name: $name, place: $place, shape: $shape, writer: $writer, backup: $backup, switch: $switch, edit: $edit,
            access: $access, loss: concat!($($loss)?),
        }),*];
    };
}

// Each entry below has a file's name and the fields of its `Row`. The module `row` explains the fields and their values.
//
// - `writer: Both` means the node and the operator's commands.
// - `access` is what a sandboxed node may do with the file.
table! {
    /// The cluster lock, the signed file that lists the cluster's operators, its validators and their public key shares.
    pub LOCK = "cluster-lock.json":
        place: Flag, shape: File, writer: SetUp, backup: Built, switch: Replaced, edit: ByCeremony, access: Read;
    pub PRIVATE_KEY = "charon-enr-private-key":
        place: Flag, shape: File, writer: SetUp, backup: Built, switch: Stays, edit: ByCeremony, access: Read;
    /// The directory with the keystores of the node's key shares.
    pub KEYSTORES = "validator_keys":
        place: Flag, shape: Directory, writer: SetUp, backup: Built, switch: Replaced, edit: ByCeremony, access: Closed;
    /// The builder registrations that replace those in the cluster lock, after a change of fee recipient or gas limit. Charon uses the same
    /// file name.
    pub FEE_OVERRIDES = "builder_registrations_overrides.json":
        place: Flag, shape: File, writer: Both, backup: Built, switch: Stays, edit: ByCeremony, access: Write;
    /// The directory with the settings for an external validator client. Charon uses the same name. Only the process that holds the key
    /// shares writes there, never the sandboxed one.
    pub VC_CONFIG = "vc-config":
        place: Flag, shape: Directory, writer: Node, backup: Omitted, switch: Stays, edit: Left, access: Closed;
    /// The node's slashing protection database, which the code calls the ledger.
    pub LEDGER = "slashing-ledger.sqlite":
        place: Flag, shape: File, writer: Both, backup: Rebuilt, switch: Replaced, edit: Left, access: Closed;
    /// A signing history (EIP-3076) that the first start imports into the slashing protection database.
    pub SIGNING_HISTORY = "signing-history.json":
        place: Lock, shape: File, writer: Both, backup: Built, switch: Replaced, edit: ByCeremony, access: Closed;
    /// Marks that the key shares were split from existing validator keys.
    pub KEYS_SPLIT = "keys-split":
        place: Lock, shape: File, writer: SetUp, backup: Copied, switch: Stays, edit: Left, access: Closed;
    /// The node's configuration file, with values for its command-line flags.
    pub CONFIGURATION = "phalanx.toml":
        place: Lock, shape: File, writer: SetUp, backup: Copied, switch: Stays, edit: Left, access: Closed;
    /// The settings with which the node last started.
    pub LAST_START = "last-start.toml":
        place: Lock, shape: File, writer: Node, backup: Copied, switch: Stays, edit: Left, access: Closed;
    /// The version to which the directory has been migrated.
    pub VERSION = "directory-version":
        place: Lock, shape: File, writer: Node, backup: Omitted, switch: Stays, edit: Left, access: Closed;
    /// The directory for restored files that originally lay outside the data directory. Each file is named after the command-line flag that
    /// set its original path.
    pub NAMED_FILES = "named-files":
        place: Lock, shape: Directory, writer: SetUp, backup: Built, switch: Stays, edit: Left, access: Closed;
    /// The directory with the changes that operators have suggested for the cluster, such as a new fee recipient or operator, and their
    /// approvals.
    pub CHANGES = "changes":
        place: Ledger, shape: Directory, writer: Both, backup: Omitted, switch: Removed, edit: Left, access: Parts;
    /// The directory that holds the next cluster lock and its keystores until the node switches to that lock.
    pub NEXT = ".phalanx.next":
        place: Ledger, shape: Directory, writer: Both, backup: Built, switch: Replaced, edit: Left, access: Closed;
    /// A marker file whose presence shows that the node's new key shares from a resharing have never signed. It holds the old shares' last
    /// epoch, so the new shares may sign from the following epoch. The file exists until the node's first start with the new shares.
    pub FIRST_EPOCH = "first-epoch.json":
        place: Ledger, shape: File, writer: Both, backup: Omitted, switch: Replaced, edit: Left, access: Delete;
    /// The network addresses of the operators that are new to the cluster, or whose position in the cluster lock has changed. `--p2p-peers`
    /// identifies operators by position, so its entries no longer apply to them.
    pub PEER_ADDRESSES = "peer-addresses.json":
        place: Ledger, shape: File, writer: Node, backup: Copied, switch: Brought, edit: Left, access: Read,
        damaged: "the node is missing the addresses of operators who joined later";
    /// The network addresses of the node and its peers, as learned from their connections.
    pub LEARNED_ADDRESSES = "learned-addresses.json":
        place: Ledger, shape: File, writer: Node, backup: Omitted, switch: Stays, edit: Left, access: Write;
    /// The archive of the node's previous cluster locks and their slashing protection databases. Their keystores are kept here too, until
    /// every operator has working, backed-up new key shares.
    pub PREVIOUS_LOCKS = "former-locks":
        place: Ledger, shape: Directory, writer: Both, backup: Omitted, switch: Replaced, edit: Left, access: Parts;
    /// The directory with the key shares of validators that were removed from the cluster. Only the operator deletes them.
    pub REMOVED_VALIDATORS = "removed-validators":
        place: Ledger, shape: Directory, writer: Both, backup: Built, switch: Replaced, edit: Taken, access: Closed;
    /// The seeds and the stock of post-quantum keys. Backups have only the seeds of complete keys. `edit` refuses a node that has any.
    pub PQ_KEYS = "pq-keys":
        place: Ledger, shape: Directory, writer: Both, backup: Built, switch: Stays, edit: Left, access: Closed;
    /// The directory with the full keys of the validators that this operator has suggested importing. It exists until the change has ended.
    pub KEYS_TO_IMPORT = "keys-to-import":
        place: Ledger, shape: Directory, writer: Commands, backup: Omitted, switch: Removed, edit: Left, access: Closed;
    /// The operators' signed statements that a cluster lock has been replaced by a newer one. They prove to a node that still uses the old
    /// lock that it is outdated.
    pub REPLACEMENT_PROOFS = "lock-ends.json":
        place: Ledger, shape: File, writer: Both, backup: Copied, switch: Replaced, edit: ByCeremony, access: Write;
    /// Marks that the operator has left the cluster.
    pub LEFT = "left-cluster":
        place: Ledger, shape: File, writer: Node, backup: Omitted, switch: Stays, edit: Left, access: Read;
    /// The chain's constants and forks.
    pub CHAIN = "chain.json":
        place: Ledger, shape: File, writer: Both, backup: Copied, switch: Stays, edit: Taken, access: Read;
    /// Marks that the node has verified its cluster lock.
    pub(crate) VERIFIED_LOCK = "verified-lock":
        place: Ledger, shape: File, writer: Node, backup: Omitted, switch: Brought, edit: Left, access: Write;
    /// An encrypted cache of the keystores' derived decryption keys. It is used when each keystore has its own salt, and so needs its own
    /// slow key derivation. It is deleted when the key shares expire.
    pub KEY_CACHE = "key-cache":
        place: Ledger, shape: File, writer: Node, backup: Omitted, switch: Replaced, edit: Left, access: Closed;
    /// Marks that the node has run in the sandbox, and records whether the last such run was as root.
    pub RAN_CONFINED = "ran-confined":
        place: Ledger, shape: File, writer: Node, backup: Omitted, switch: Stays, edit: Left, access: Closed;
    /// Marks that the node has migrated from Charon. The slashing protection database may still lack some messages that Charon signed.
    pub AFTER_CHARON = "after-charon":
        place: Ledger, shape: File, writer: Both, backup: Copied, switch: Stays, edit: Left, access: Delete;
    /// Exists while the doppelganger check runs, and lists the validators that have not passed it. An empty file stands for all.
    pub KEYS_WATCHED = "keys-watched":
        place: Ledger, shape: File, writer: Both, backup: Copied, switch: Replaced, edit: Left, access: Write;
    /// Marks that the node was restored from a backup. The file is deleted once the node has passed both the doppelganger check and the
    /// rollback check, which asks peers for signatures that are missing from the slashing protection database.
    pub(crate) RESTORED = "restored":
        place: Ledger, shape: File, writer: Both, backup: Rebuilt, switch: Replaced, edit: Left, access: Delete;
    /// The slashed validators and the evidence of a second signer that have caused the node to halt signing. That halt is called the brake.
    pub BRAKE = "brake.json":
        place: Ledger, shape: File, writer: Node, backup: Copied, switch: Stays, edit: ByCeremony, access: Write;
    /// The slashings and the evidence that the operator has acknowledged. This acknowledgement lets the node sign again.
    pub BRAKE_ACKNOWLEDGED = "brake-acknowledged.json":
        place: Ledger, shape: File, writer: Commands, backup: Copied, switch: Stays, edit: ByCeremony, access: Read;
    /// The operator's confirmation that the cluster has not reshared its keys since the restored backup was taken. The file holds the hash
    /// of the cluster lock and the time of the confirmation.
    pub(crate) SHARES_CONFIRMED = "shares-confirmed":
        place: Ledger, shape: File, writer: Commands, backup: Omitted, switch: Stays, edit: Left, access: Delete;
    /// One public key for each backup of this node. Each backup contains the matching private key. The node encrypts its current key shares
    /// to these keys and stores the result with its peers, so that a node restored from an older backup can fetch and decrypt them.
    pub RECOVERY_KEYS = "recovery-keys.json":
        place: Ledger, shape: File, writer: Commands, backup: Built, switch: Stays, edit: Left, access: Read,
        damaged: "earlier backups cannot be restored after the next cluster change";
    /// Records when the current key shares replaced the previous ones. The file holds the hash of the current shares, and the last epoch in
    /// which the previous shares could sign.
    pub SHARES_BEGIN = "shares-begin":
        place: Ledger, shape: File, writer: Node, backup: Copied, switch: Replaced, edit: Left, access: Read;
    /// The directory with the files that a restored node needs if the cluster has reshared its keys since the backup.
    ///
    /// Each backup contains a secret key, which a restore puts here. Before it was lost, the node encrypted its newer key shares to that
    /// key, and gave the copy to its peers. If the operator supplies the copy by hand (`restore --parcel`), the copy and its cluster lock
    /// are here too.
    ///
    /// The node deletes the directory once it runs with the cluster's newest lock.
    pub RECOVERY = "recovery":
        place: Ledger, shape: Directory, writer: Both, backup: Built, switch: Stays, edit: Left, access: Closed;
    /// The directory with the share bundles (encrypted key share backups) of this node and its peers.
    pub SHARE_BUNDLES = "parcels":
        place: Ledger, shape: Directory, writer: Node, backup: Omitted, switch: Stays, edit: Left, access: Write;
    /// The hash of the cluster lock in the latest backup.
    pub(crate) LAST_BACKUP = "last-backup":
        place: Ledger, shape: File, writer: Commands, backup: Rebuilt, switch: Stays, edit: Left, access: Read;
    /// Records which key shares are backed up, as a list of cluster lock hashes, one per line. A cluster lock is listed if the latest
    /// backup holds this node's share of every validator in it.
    pub(crate) BACKED_UP_SHARES = "backed-up-shares":
        place: Ledger, shape: File, writer: Commands, backup: Rebuilt, switch: Stays, edit: Left, access: Read;
    /// The highest epochs and slots that this node has seen each peer sign.
    pub PEER_WATERMARKS = "witness.json":
        place: Ledger, shape: File, writer: Node, backup: Omitted, switch: Replaced, edit: Left, access: Write;
    /// The directory with the voluntary exits that this node has signed with its own key share (partial exits), and that are not published
    /// yet.
    pub EXITS = "exits":
        place: Ledger, shape: Directory, writer: Both, backup: Copied, switch: Replaced, edit: Left, access: Write,
        damaged: "your signature for that exit is lost";
    /// The directory with the exits that enough operators have signed. Each exit is kept until its validator has exited.
    pub COMPLETE_EXITS = "complete-exits":
        place: Ledger, shape: Directory, writer: Node, backup: Copied, switch: Stays, edit: Converted, access: Write,
        damaged: "this node will not publish that exit";
    /// Records who has been given partial or full signatures for voluntary exits, such as another operator, and so may be able to exit a
    /// validator. The record is informational: no decision to sign depends on it.
    pub EXIT_RECORD = "exit-record.json":
        place: Ledger, shape: File, writer: Both, backup: Copied, switch: Stays, edit: Taken, access: Write,
        damaged: "commands cannot show who holds exit files";
    /// The secret key for decrypting files with the other operators' partial exit signatures. The key exists only if this operator has
    /// requested such files. Only the command that combines the signatures reads this key.
    pub EXIT_FILES_KEY = "exit-files-key":
        place: Ledger, shape: File, writer: Commands, backup: Omitted, switch: Stays, edit: Left, access: Closed;
    /// The directory with the nodes' partial signatures for aggregator selection proofs, for the current and upcoming epochs.
    pub(crate) SELECTIONS = "selections":
        place: Ledger, shape: Directory, writer: Node, backup: Omitted, switch: Replaced, edit: Left, access: Write;
    /// The end of each previous fee recipient's grace period. Until then, the node still accepts blocks that pay that recipient.
    pub PREVIOUS_FEE_RECIPIENTS = "former-fee-recipients.json":
        place: Ledger, shape: File, writer: Both, backup: Copied, switch: Stays, edit: Taken, access: Write,
        damaged: "the node may reject blocks shortly after a fee recipient change";
    /// The builders from which the operators have agreed to request block bids (Gloas).
    pub BUILDERS = "builders.json":
        place: Ledger, shape: File, writer: Node, backup: Copied, switch: Stays, edit: Taken, access: Write,
        damaged: "the node has no builder list until its peers send it";
    /// Whether the cluster uses blocks from builders. A node without its own setting learns this from its peers.
    pub LEARNED_BUILDER_API = "learned-builder-api.json":
        place: Ledger, shape: File, writer: Node, backup: Omitted, switch: Stays, edit: Left, access: Write;
    /// The signed authorisations with which the cluster's upcoming proposers request bids from builders (Gloas).
    pub BUILDER_REQUESTS = "builder-requests.json":
        place: Ledger, shape: File, writer: Node, backup: Omitted, switch: Stays, edit: Left, access: Write;
    /// The proposer preferences that the cluster has published (Gloas).
    pub(crate) PROPOSER_PREFERENCES = "published-preferences.json":
        place: Ledger, shape: File, writer: Node, backup: Omitted, switch: Stays, edit: Left, access: Write;
    /// The alerts that the node has already sent to its operator.
    pub ALERTS = "alerts.json":
        place: Ledger, shape: File, writer: Node, backup: Omitted, switch: Stays, edit: Left, access: Write;
    /// From Izar on, the epoch up to which the node has had no gap, although its validators have not had to attest.
    pub WATCHED_EPOCH = "watched-epoch":
        place: Ledger, shape: File, writer: Node, backup: Omitted, switch: Stays, edit: Left, access: Write;
    /// The file that keeps failures visible after a restart. For each component, such as a beacon node or a signer, it has the latest
    /// result of each task, such as building a block. No duty depends on this file.
    pub ATTEMPTS = "attempts.json":
        place: Ledger, shape: File, writer: Node, backup: Omitted, switch: Stays, edit: Left, access: Write;
    /// The slots whose failures, such as a missed block, the operator has acknowledged with `phalanx status --dismiss`.
    pub DISMISSED = "dismissed-failures.json":
        place: Ledger, shape: File, writer: Commands, backup: Omitted, switch: Stays, edit: Left, access: Read;
    /// What became of each suggested change. No duty depends on it.
    pub PAST_CHANGES = "past-changes.json":
        place: Ledger, shape: File, writer: Node, backup: Omitted, switch: Stays, edit: Taken, access: Write;
    /// The history of what the validators have earned. No duty depends on it.
    pub EARNINGS = "earnings.sqlite":
        place: Ledger, shape: File, writer: Both, backup: Rebuilt, switch: Stays, edit: Converted, access: Write;
    /// The directory with the duty traces: recordings of everything that the duty engine received, which `phalanx replay` reads.
    pub RECORD = "record":
        place: Ledger, shape: Directory, writer: Node, backup: Omitted, switch: Stays, edit: Left, access: Write;
}

// Other files that the creation of a cluster writes.

/// The definition of a cluster whose keys have not been generated yet. Charon uses the same name.
pub const DEFINITION: &str = "cluster-definition.json";

/// The directory with deposit data files for the deposits that still have to be made. It is created only if the original files, next to the
/// cluster lock, are unusable, for example because they include deposits that were already made.
pub const REMAINING_DEPOSITS: &str = "remaining-deposits";

// Files that exist while a cluster is set up or changed.

/// The working directory of `phalanx up`, used until the keys are generated.
pub const SET_UP: &str = ".phalanx.setup";

/// The setup state of the operator who creates a new cluster. While the other operators join, this file holds their invitations and what
/// the creator has confirmed.
pub const FIRST_OPERATOR: &str = "first.json";

/// The state that an invited operator saves while joining a new cluster. The file holds what the operator has learned and confirmed about
/// that cluster.
pub const INVITED_OPERATOR: &str = "invited.json";

/// The file in which a node saves its progress while it joins a running cluster. It holds the suggested cluster change that adds the node,
/// and whether the node's own operator has confirmed that change.
pub const NEWCOMER: &str = "newcomer.json";

/// A copy of a running cluster's lock, which a joining operator saves so that an interrupted join does not have to fetch it again. This
/// lock does not list the joining operator yet.
pub const RUNNING_LOCK: &str = "running-lock.json";

/// The file from which a node reads the new cluster lock if it has missed the end of a key ceremony. The node's operator gets the lock from
/// another operator, and copies it to this file by hand. It is in the `NEXT` directory, or in the setup directory of a joining node.
pub const FINISHED_LOCK: &str = "finished-lock.json";

/// The file that holds the invitation that this node's operator has issued for a new operator to join the cluster. It is in the directory
/// of suggested cluster changes.
pub const INVITATION: &str = "invitation.json";

/// The journal of an unfinished key ceremony, which holds the ceremony's inputs.
pub const CEREMONY_JOURNAL: &str = "ceremony-journal.sqlite";

/// The journal of an unfinished ceremony that changes a cluster. The journal holds the ceremony's inputs.
pub const CHANGE_JOURNAL: &str = "change-journal.sqlite";

/// The file with the ID (hash) of the suggested cluster change that the node is applying. It is in `NEXT`, the directory that holds the new
/// cluster lock until the node switches to it.
pub const SUGGESTION: &str = "suggestion";

/// The name of the temporary subdirectory in which a new node's or cluster's files are written before they are moved up into the output
/// directory.
///
/// Normally, the files are written to a sibling of the output directory, which is then renamed into place. This subdirectory is used if
/// that is impossible, for example if the output directory is a mount point.
pub(crate) const DRAFT: &str = ".phalanx.draft";

// Temporary files, and files inside the directories listed above.

/// The fee recipients, gas limits and builders for an external validator client.
pub const PROPOSER_CONFIG: &str = "vc-config/proposer-config.json";

/// The private recovery key, which a restore extracts from the backup. A node encrypts its current key shares to this key and stores the
/// result with its peers. So a restored node can recover shares that are newer than its backup.
pub const RECOVERY_SECRET: &str = "recovery/secret";

/// The path at which `restore --parcel` stores the encrypted key shares that the operator has supplied.
///
/// A restored node needs such a copy if the cluster has reshared its keys since the backup. Normally the node fetches the copy from a peer
/// instead.
pub const SUPPLIED_SHARE_BUNDLE: &str = "recovery/parcel.json";

/// The path at which `phalanx restore --parcel` stores the cluster lock that the supplied key shares belong to. That lock is newer than the
/// backup's, and the restored node switches to it later.
pub const BROUGHT_LOCK: &str = "recovery/cluster-lock.json";

/// The last epoch in which a set of archived keystores could sign. The file is stored next to those keystores.
pub const LAST_EPOCH: &str = "last-epoch";

/// For whom the key shares of removed validators have been exported. The file is stored next to their keystores.
pub const EXPORTS: &str = "exports.json";

/// The temporary file for `PEER_WATERMARKS`, the record of the highest epochs and slots that each peer has signed. It is written first, and
/// then renamed into place.
pub const PEER_WATERMARKS_DRAFT: &str = "witness.draft";

// Endings that are appended to another file's name.

/// The suffix that SQLite appends to the ledger's name for its write-ahead log.
pub const LEDGER_LOG_SUFFIX: &str = "-wal";

/// The suffix that is appended to the slashing protection database's path to get the path of a running node's control socket.
pub(crate) const CONTROL_SOCKET_SUFFIX: &str = ".door";

/// Appended to the slashing protection database's path to name an EIP-3076 file that is waiting to be imported. That file normally goes
/// next to the cluster lock, and this is the fallback if the lock's directory is read-only.
pub(crate) const SIGNING_HISTORY_SUFFIX: &str = ".signing-history.json";

/// The suffix that a signing history file gets once it has been imported into the slashing protection database.
pub(crate) const IMPORTED_SUFFIX: &str = ".imported";
