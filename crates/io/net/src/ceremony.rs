//! The network of a key ceremony: carries the messages of `dkg` between the operators' nodes.
//!
//! ```text
//!   node ── send ──► Codec ──► CeremonySender: repeats until read ──► one stream per message ──► peer
//!     ▲                                                                                           │
//!   Event ◄─ forward_events ◄┬─ Inbox: newest message of a subject ◄─ CeremonyReceiver ◄─ streams ┤
//!                            └─ PeerTable: joined peers and steps ◄── SyncServer ◄─ long stream ◄─┤
//!   node ── send(Step), give_up, leave ──► LocalStatus ──► SyncClient ──► ten reports a second ──►┘
//! ```
//!
//! Peers send each other reports about their step, and each report is answered. A peer has *joined* when its reports
//! reach us and it accepts ours. Messages to a peer that disconnects are dropped, and the ceremony sends them again
//! when the peer joins again.
//!
//! **Never here:** the encodings of messages (`wire::ceremony`), what a message means for the ceremony (`dkg`), journals and files
//! (`setup`).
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

/// The configuration of a key ceremony's host.
pub struct Config {
    /// The node's key, address and peers. When a running cluster is changed, indices may be missing among the peers.
    pub host: HostConfig,
    /// The hash of the definition. Operators with another hash take part in another ceremony.
    pub definition_hash: [u8; 32],
    /// What binds announcements to this ceremony: the definition hash when keys are made, the lock hash when only shares
    /// are new (docs/protocol/wire.md 6.3).
    pub session: [u8; 32],
    /// The protocol version of all operators' nodes.
    pub charon_version: CharonVersion,
    /// The operator's name for this node. Peers receive its first 32 characters.
    pub nickname: String,
}

impl Config {
    /// The codec for this ceremony's messages.
    pub fn codec(&self) -> Codec {
        let participants = self.host.peers.iter().map(|peer| peer.index);
        Codec::new(self.host.me, participants, (self.definition_hash, self.session), self.charon_version)
    }
}

/// Something happened.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    /// A peer takes part, perhaps again.
    Joined(PeerIndex),
    /// A peer has disconnected, perhaps only for a moment.
    Left(PeerIndex),
    /// A peer has come to another step.
    Reached {
        /// The peer.
        peer: PeerIndex,
        /// Its step. It may be lower than before, if the peer has restarted.
        step: u64,
    },
    /// A message for the ceremony.
    Message(IncomingMessage),
    /// A peer has ended the ceremony.
    GaveUp {
        /// The peer.
        peer: PeerIndex,
        /// Why, in its words.
        why: String,
    },
    /// A peer is connected, but takes part in another ceremony or none. This node keeps asking it.
    Refused {
        /// The peer.
        peer: PeerIndex,
        /// The reason, from the peer or this node.
        why: String,
    },
    /// A peer sent its name.
    Named {
        /// The peer.
        peer: PeerIndex,
        /// Its operator's name for it; may be empty.
        nickname: String,
        /// The version it speaks.
        version: String,
    },
}
