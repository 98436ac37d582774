//! Networking for a key ceremony: carries `dkg` messages between the operators' nodes.
//!
//! - Sending: the node calls `send`, and `Codec` encodes the message. `CeremonySender` opens one stream per message, and retries until the
//!   peer has read it.
//! - Receiving: `CeremonyReceiver` reads the peers' streams into the `Inbox`, where a peer's newer message replaces its older one on the
//!   same subject.
//! - Reporting this node's state: `send(Step)`, `give_up` and `leave` update `LocalStatus`. `SyncClient` reports it to each peer ten times
//!   a second.
//! - Tracking the peers' state: `SyncServer` reads each peer's reports from one long-lived stream. `PeerTable` records which peers have
//!   joined, and their steps.
//!
//! `forward_events` passes the messages in the `Inbox` and the changes in the `PeerTable` to the node, each as an `Event`.
//!
//! Peers report their current step to each other, and each report gets a response. A peer has *joined* when its reports reach us and it
//! accepts ours. Messages to a peer that disconnects are dropped, and the ceremony resends them when the peer rejoins.
//!
//! **Never here:** message encodings (`wire::ceremony`), what a message means for the ceremony (`dkg`), journals and files (`setup`).
//!
//! **Read next:** [`Host`], then [`Codec`], then `sync.rs`.

mod endorsement_requests;
mod host;
mod inbox;
mod peer_table;
mod receive;
mod registrations;
mod send;
mod sync;

use qbft::PeerIndex;
use wire::ceremony::{CharonVersion, Codec, IncomingMessage};

use crate::config::HostConfig;

pub use host::Host;

/// The configuration of this node's libp2p networking for a key ceremony.
pub struct Config {
    /// The node's key, addresses and peers. The peer list has only the ceremony's participants, and each keeps its operator index. So if
    /// operator 2 of a running cluster does not take part, the indices may be 0, 1 and 3.
    pub host: HostConfig,
    /// The cluster definition's hash. Operators with a different hash are in a different ceremony.
    pub definition_hash: [u8; 32],
    /// The session ID that is included in the signed digest of each broadcast, to bind the broadcast to this key ceremony
    /// (docs/protocol/wire.md 6.3). It is the cluster definition's hash when generating new keys, or the current cluster lock's hash when
    /// replacing the shares of existing keys.
    pub session: [u8; 32],
    /// The Charon protocol version, which all operators' nodes must share.
    pub charon_version: CharonVersion,
    /// The operator's name for this node. Peers receive its first 32 characters.
    pub nickname: String,
}

impl Config {
    pub fn codec(&self) -> Codec {
        let participants = self.host.peers.iter().map(|peer| peer.index);
        Codec::new(self.host.me, participants, (self.definition_hash, self.session), self.charon_version)
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    Joined(PeerIndex),
    /// A peer disconnected, possibly only briefly.
    Left(PeerIndex),
    /// A peer is now at a different step of the key ceremony than it last reported.
    Reached {
        /// The peer whose progress in the key ceremony has changed.
        peer: PeerIndex,
        /// The step of the key ceremony that the peer has reached. It may be lower than before if the peer has restarted.
        step: u64,
    },
    /// A key ceremony message from a peer, such as its secret shares for this node. It has not been decoded yet.
    Message(IncomingMessage),
    GaveUp {
        peer: PeerIndex,
        why: String,
    },
    /// A peer is connected, but is running a different key ceremony (distributed key generation or resharing) or none. This node keeps
    /// retrying.
    Refused {
        /// The peer. It is listed as a participant, but is running a different key ceremony or none.
        peer: PeerIndex,
        /// Why the peer is not in this node's ceremony, as reported by the peer or determined by this node.
        why: String,
    },
    Named {
        peer: PeerIndex,
        /// The nickname that the peer's operator chose. May be empty.
        nickname: String,
        /// The Charon release whose ceremony protocol the peer speaks, as reported by the peer.
        version: String,
    },
}
