//! Errors that prevent a host from starting. A peer's misbehaviour is not an error, but a [`PeerFault`](crate::PeerFault).

use libp2p::Multiaddr;
use qbft::PeerIndex;

/// An error that prevents the network from starting, caused by the configuration or the machine.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The peers are not numbered 0, 1, 2, … in order, or there are too many.
    #[error(
        "peers must be numbered from 0 without gaps, up to 256 peers: found peer {found} at position {expected}"
    )]
    PeerOrder {
        /// The index that the misnumbered peer should have, which is its zero-based position in the configured peer list.
        expected: usize,
        /// The misnumbered peer's index. It should equal the peer's position in the configured peer list.
        found: PeerIndex,
    },
    #[error("two peers have the number {0}; each operator needs a unique number")]
    SameNumber(PeerIndex),
    #[error("peers {0} and {1} have the same node key; each operator needs its own")]
    SameKey(PeerIndex, PeerIndex),
    /// The node's key does not match its entry in the cluster's peer list.
    #[error(
        "the node key does not match peer {0} in the cluster lock; use the key that the cluster was created with"
    )]
    ForeignKey(PeerIndex),
    /// The host's `Limits` are unusable, for example because a stream limit is zero. The string states the rule that they break.
    #[error("limits: {0}")]
    Limits(&'static str),
    #[error("cannot listen on {address}: the port is in use; stop the other program or choose another port")]
    PortInUse {
        /// The listen address whose port is already in use.
        address: Multiaddr,
    },
    #[error("cannot listen on {address}: {reason}")]
    Listen { address: Multiaddr, reason: String },
    /// A task such as a key ceremony could not start using the running node's connections. The string gives the reason, for example that
    /// the task's `Subprotocol` name is already in use.
    #[error("cannot open a channel to the peers: {0}")]
    Subprotocol(&'static str),
    /// The secure transport could not be set up.
    #[error("cannot set up the secure transport: {0}")]
    Transport(String),
}
