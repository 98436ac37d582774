//! Protocol violations by peers. The node logs them and continues.

use wire::Reject;

use crate::class::Class;
use crate::frame::FrameError;

/// A protocol violation by a peer. It is reported to the node as an event.
#[derive(Debug, thiserror::Error)]
pub enum PeerFault {
    #[error("{}: {error}", .class.name())]
    Frame {
        /// The kind of message that the stream carried, such as consensus messages or partial signatures.
        class: Class,
        /// Why the length-prefixed frame could not be read.
        error: FrameError,
    },
    /// The peer opened a stream, but its message did not arrive in time.
    #[error("{}: the message did not arrive within the receive deadline", .0.name())]
    Stalled(Class),
    /// The peer sent more messages of this kind (`Class`) than this node could handle in time, so one was dropped.
    #[error("{}: too many messages to handle in time", .0.name())]
    Overrun(Class),
    /// This node rejected a peer's whole message, because it failed decoding or verification.
    #[error("{}: {reject}", .class.name())]
    Message {
        /// The kind of message that was rejected, such as a consensus message or partial signatures.
        class: Class,
        /// Why the message failed decoding or verification.
        reject: Reject,
    },
    /// This node rejected one partial signature (an entry) in a peer's batch. The other signatures in the batch were kept.
    #[error("{}: entry {entry:?}: {reject}", .class.name())]
    Entry {
        /// The kind of message that contained the rejected entry.
        class: Class,
        /// The validator public key that the peer sent with the rejected partial signature. The key is truncated for display.
        entry: String,
        reject: Reject,
    },
    /// Decoding panicked. This is a Phalanx bug that the peer's message triggered.
    #[error("{}: a message crashed the decoder; please report this bug", .0.name())]
    BrokeDecoder(Class),
}

impl PeerFault {
    /// Returns true if the peer is to blame. That excludes broken connections, and unknown duties or messages, which another version may
    /// support.
    pub(crate) fn is_peer_fault(&self) -> bool {
        match self {
            PeerFault::Frame { error, .. } => !matches!(error, FrameError::Io(_)),
            PeerFault::Message { reject, .. } => {
                !matches!(reject, Reject::UnsupportedDuty(_) | Reject::DutyType(_) | Reject::FrameType(_))
            }
            _ => true,
        }
    }

    /// Returns the kind of message that caused the fault, such as a consensus message or partial signatures.
    pub fn class(&self) -> Class {
        match self {
            PeerFault::Frame { class, .. }
            | PeerFault::Message { class, .. }
            | PeerFault::Entry { class, .. } => *class,
            PeerFault::Stalled(class) | PeerFault::Overrun(class) | PeerFault::BrokeDecoder(class) => *class,
        }
    }
}
