//! Why a host cannot start. A peer's misbehaviour is not an error, but a [`PeerFault`](crate::PeerFault).

use libp2p::Multiaddr;
use qbft::PeerIndex;

/// Why the network does not start. The cause is the configuration or the machine.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The peers are not numbered 0, 1, 2, … in order, or too many.
    #[error(
        "peers must be numbered from 0 without gaps, up to 256 peers: found peer {found} at position {expected}"
    )]
    PeerOrder {
        /// The position in the list.
        expected: usize,
        /// The number it has.
        found: PeerIndex,
    },
    /// Two peers have the same number.
    #[error("two peers have the number {0}; each operator needs a unique number")]
    SameNumber(PeerIndex),
    /// Two peers have the same key.
    #[error("peers {0} and {1} have the same node key; each operator needs its own")]
    SameKey(PeerIndex, PeerIndex),
    /// The node's key is not the one the cluster has for it.
    #[error(
        "the node key does not match peer {0} in the cluster lock; use the key that the cluster was created with"
    )]
    ForeignKey(PeerIndex),
    /// The limits contradict each other.
    #[error("limits: {0}")]
    Limits(&'static str),
    /// Another program listens there.
    #[error("cannot listen on {address}: the port is in use; stop the other program or choose another port")]
    PortInUse {
        /// The address.
        address: Multiaddr,
    },
    /// The address cannot be listened on.
    #[error("cannot listen on {address}: {reason}")]
    Listen {
        /// The address.
        address: Multiaddr,
        /// What the system says.
        reason: String,
    },
    /// A subprotocol cannot be opened.
    #[error("cannot open a channel to the peers: {0}")]
    Subprotocol(&'static str),
    /// The secure transport could not be set up.
    #[error("cannot set up the secure transport: {0}")]
    Transport(String),
}
