//! What goes wrong without a missed duty. The part of the node that meets such a fault reports it, since nothing else would show it.

/// Less free space than this is worth a warning, in bytes. A ledger and the recordings need a few hundred megabytes.
pub const LITTLE_SPACE: u64 = 2 << 30;
/// With less free space than this the ledger is about to fail.
pub const TOO_LITTLE_SPACE: u64 = 200 << 20;

/// Something that a beacon node fails to do, although it is healthy otherwise. Beacon nodes go by their positions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Degradation {
    /// It has not acknowledged the fee recipients, or the proposer preferences.
    FeeRecipients(usize),
    /// None of them has accepted the builder registrations.
    Registrations,
    /// It gets blocks, and their events do not arrive.
    Events(usize),
    /// All that are synced reject the liveness requests of the doppelganger check.
    Liveness,
}

/// A lasting risk. The costliest comes first. Peers, signers and receivers go by their positions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Risk {
    /// The doppelganger check has found another client that attests with the validators' whole keys.
    OtherClient,
    /// The chain has a block of one of the validators on which the cluster has not decided.
    ForeignBlock,
    /// A second node with this node's key was started later than this one.
    SecondNode,
    /// Two nodes run with this peer's key.
    PeerRunsTwice(usize),
    /// This peer has sent partial signatures that do not verify.
    WrongSignatures(usize),
    /// The file of changed fee recipients cannot be read, or has a change that does not count.
    FeeChangeIgnored,
    /// The keymanager lacks keystores that the node tries to give it.
    Keymanager,
    /// This remote signer does not list its keys.
    RemoteSigner(usize),
    /// The node cannot write or read this file.
    Unstored(StoredFile),
    /// The latest alert has not reached this receiver.
    AlertUndelivered(usize),
}

/// What a running node keeps on disk beside the slashing ledger.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum StoredFile {
    /// The slashed validators that hold the brake.
    Brake,
    /// What the peers have signed. The node writes this file in every epoch, so it also shows a directory that takes no writes.
    Watermarks,
    /// The suggested changes and their answers.
    Suggestions,
    /// The changed fee recipients.
    FeeRecipients,
}
