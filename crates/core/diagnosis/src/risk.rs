//! Faults that do not show up as a missed duty, such as a second node running with this node's key, or an unwritable file. The code that
//! encounters such a fault must record it in `Observations`, or the operator would never be warned.

/// Free disk space below this many bytes causes a warning. The ledger and the recordings need a few hundred megabytes.
pub const LITTLE_SPACE: u64 = 2 << 30;
/// With fewer free bytes than this, writes to the ledger are about to fail.
pub const TOO_LITTLE_SPACE: u64 = 200 << 20;

/// Something that an otherwise healthy beacon node fails to do. Beacon nodes are identified by their index.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Degradation {
    /// The beacon node with this index has not acknowledged the fee recipients or the proposer preferences.
    FeeRecipients(usize),
    /// No beacon node has accepted the builder registrations.
    Registrations,
    /// The beacon node with this index imports blocks, but its events for them do not arrive.
    Events(usize),
    /// No synced beacon node serves the requests with which the node searches recent blocks for a second signer.
    BlockSearch,
}

/// An ongoing problem that needs its own warning, because it would not show up as missed duties. The variants are ordered by how much they
/// could cost the validators, worst first.
///
/// A `usize` field is the index of the peer, remote signer or alert receiver that the variant is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Risk {
    /// The doppelganger check found another client attesting with the validators' full, unsplit keys.
    OtherClient,
    /// This node has proof of a second signer, but too few peers report it to engage the brake. Charon nodes never do.
    SecondSigner,
    /// A second node is running with this node's identity key. Only the older of the two nodes reports this risk. The newer one reports
    /// that it is not ready.
    SecondNode,
    /// Two nodes run with this peer's key.
    PeerRunsTwice(usize),
    /// This peer has sent partial signatures that do not verify.
    WrongSignatures(usize),
    /// The file of fee recipient changes cannot be read, or contains an invalid change.
    FeeChangeIgnored,
    /// The node failed to import its keystores into the validator client or remote signer at `--switch-keymanager-address`, through the
    /// keymanager API. That program cannot sign with the key shares until it has them.
    Keymanager,
    /// A remote signer failed a request to list its keys, so it may be unable to sign. Holds the signer's index in `--web3signer-url`.
    RemoteSigner(usize),
    /// The node cannot write or read this file.
    Unstored(StoredFile),
    /// The latest attempt to deliver an alert failed. Holds the destination's index in the list of configured alert receivers.
    AlertUndelivered(usize),
}

/// Identifies which file a running node failed to read or write, in `Risk::Unstored`. The slashing protection database is handled
/// separately.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum StoredFile {
    /// The record of what made the node stop signing for all validators (the slashing brake).
    Brake,
    /// The file that records the highest attestation epochs and block slot that each peer has signed for each validator. It is written
    /// every epoch, so these writes double as a regular check that the data directory is writable.
    Watermarks,
    Suggestions,
    /// The file of fee recipient changes that override the addresses in the cluster lock.
    FeeRecipients,
}
