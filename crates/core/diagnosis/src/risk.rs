//! Faults that do not show up as a missed duty. The part of the node that encounters such a fault reports it, because nothing else would
//! reveal it.

/// Free disk space below this many bytes causes a warning. The ledger and the recordings need a few hundred megabytes.
pub const LITTLE_SPACE: u64 = 2 << 30;
/// With fewer free bytes than this, writes to the ledger are about to fail.
pub const TOO_LITTLE_SPACE: u64 = 200 << 20;

/// Something that an otherwise healthy beacon node fails to do. Beacon nodes are identified by their index.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Degradation {
    /// The beacon node has not acknowledged the fee recipients or the proposer preferences.
    FeeRecipients(usize),
    /// No beacon node has accepted the builder registrations.
    Registrations,
    /// The beacon node imports blocks, but its events for them do not arrive.
    Events(usize),
    /// All synced beacon nodes reject the doppelganger check's liveness requests.
    Liveness,
}

/// An ongoing risk that no missed duty would reveal, ordered costliest first. Peers, signers and alert receivers are identified by their
/// index.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Risk {
    /// The doppelganger check found another client attesting with the validators' full, unsplit keys.
    OtherClient,
    /// The chain contains a block from one of the validators that the cluster never agreed on.
    ForeignBlock,
    /// A second node is running with this node's identity key. Only the older of the two nodes reports this risk. The newer one reports
    /// that it is not ready.
    SecondNode,
    /// Two nodes run with this peer's key.
    PeerRunsTwice(usize),
    /// This peer has sent partial signatures that do not verify.
    WrongSignatures(usize),
    /// The file of fee recipient changes cannot be read, or contains an invalid change.
    FeeChangeIgnored,
    /// The keymanager is missing keystores that the node is trying to import into it.
    Keymanager,
    /// This remote signer does not list its keys.
    RemoteSigner(usize),
    /// The node cannot write or read this file.
    Unstored(StoredFile),
    /// The latest attempt to deliver an alert failed. Holds the destination's index in the list of configured alert receivers.
    AlertUndelivered(usize),
}

/// A file that a running node maintains in addition to the slashing ledger.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum StoredFile {
    /// The record of the slashed validators that made the node stop signing for all validators (the slashing brake).
    Brake,
    /// The file that records what the peers have signed. It is written every epoch, so a failure to write it also reveals an unwritable
    /// data directory.
    Watermarks,
    /// The suggested changes, and the operators' responses to them.
    Suggestions,
    /// The file of fee recipient changes that override the addresses in the cluster lock.
    FeeRecipients,
}
