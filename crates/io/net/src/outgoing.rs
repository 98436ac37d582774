//! An outgoing message and its cached encodings. It is encoded only when it is sent, because a peer's encoding may change when it
//! reconnects. Each encoding is computed once and shared by all peers that use it.

use std::sync::{Arc, OnceLock};

use duty::{ConsensusMessage, PartialSet, PeerMessage, Signed};
use wire::charon::{self, Codec};
use wire::phalanx;

use crate::class::Encoding;
use crate::frame::Frame;

pub(crate) enum Content {
    /// A QBFT consensus message, which refers to a proposed value by hash.
    ///
    /// The two wire formats differ in which values they attach. Charon's format always attaches this message's value, and the values of the
    /// earlier messages that justify it. Phalanx's own format (`Encoding::Fast`) attaches only this message's value, and only if
    /// `sends_value` is set.
    Vote {
        message: ConsensusMessage,
        sends_value: bool,
    },
    Message(PeerMessage),
    Partials(PartialSet, Arc<Codec>),
    /// An already encoded message, which is identical for every peer.
    Encoded(Frame),
}

/// An outgoing message with its cached frame for each encoding. Clones share the cache.
#[derive(Clone)]
pub(crate) struct Outgoing(Arc<Shared>);

struct Shared {
    content: Content,
    weight: usize,
    in_charon: OnceLock<Frame>,
    in_fast: OnceLock<Frame>,
}

/// The assumed size in bytes of one signed item in Charon's encoding, such as a consensus vote or a partial signature. Used to estimate how
/// large a message will be before serialising it.
const ENTRY_BYTES: usize = 400;

/// The estimated message size, in bytes, from which serialising to Charon's wire format runs on a blocking thread, so that it does not
/// delay other messages.
const HEAVY: usize = 128 << 10;

impl Outgoing {
    pub(crate) fn new(content: Content) -> Outgoing {
        let weight = content.weight();
        Outgoing(Arc::new(Shared { content, weight, in_charon: OnceLock::new(), in_fast: OnceLock::new() }))
    }

    /// Returns a rough size of the message in bytes: the size of any values or blocks in it, plus a fixed amount per signed entry. This one
    /// estimate stands for both the memory that the message occupies and its largest size on the wire.
    pub(crate) fn weight(&self) -> usize {
        self.0.weight
    }

    /// Returns true if the message is worth resending after it may have been lost. The periodic reports on this node's state, its beacon
    /// nodes and its brake are not, because the next report supersedes them.
    pub(crate) fn is_repeated(&self) -> bool {
        !matches!(
            self.0.content,
            Content::Message(
                PeerMessage::Status(_)
                    | PeerMessage::BeaconNodes(_)
                    | PeerMessage::Slashed(_)
                    | PeerMessage::Evidence(_)
            )
        )
    }

    /// Returns true if the message can be represented in `encoding`.
    pub(crate) fn exists_in(&self, encoding: Encoding) -> bool {
        encoding == Encoding::Fast
            || match &self.0.content {
                Content::Vote { message, .. } => charon::can_encode(message),
                Content::Message(_) => false,
                Content::Partials(set, _) => {
                    !set.partials.values().any(|partial| partial.signed.is_for_fast_peers_only())
                }
                Content::Encoded(_) => true,
            }
    }

    /// Returns the message serialised in the wire format `encoding`, with a length prefix. The message must be representable in that
    /// format.
    ///
    /// Returns `None` if serialising would take long enough to delay other messages. The caller should then send the message separately, on
    /// a stream of its own. This happens for an execution payload, and when `encoding` is Charon's format and the message's `weight` is at
    /// least `HEAVY`.
    pub(crate) fn quick_frame(&self, encoding: Encoding) -> Option<Frame> {
        let is_slow = match (&self.0.content, encoding) {
            // Taking out the blobs decodes and hashes the block again.
            (Content::Message(PeerMessage::Payload(_)), _) => true,
            (Content::Encoded(_), _) | (_, Encoding::Fast) => false,
            (_, Encoding::Charon) => self.weight() >= HEAVY,
        };
        if is_slow { None } else { Some(self.encoded(encoding)) }
    }

    /// Returns the encoded frame, using a blocking thread if encoding is slow. The message must be representable in `encoding`. Returns
    /// `None` if the runtime is shutting down.
    pub(crate) async fn frame(&self, encoding: Encoding) -> Option<Frame> {
        if let Some(frame) = self.quick_frame(encoding) {
            return Some(frame);
        }
        let message = self.clone();
        tokio::task::spawn_blocking(move || message.encoded(encoding)).await.ok()
    }

    fn encoded(&self, encoding: Encoding) -> Frame {
        let frame = if encoding == Encoding::Fast { &self.0.in_fast } else { &self.0.in_charon };
        frame.get_or_init(|| self.0.content.encode(encoding)).clone()
    }
}

impl Content {
    fn encode(&self, encoding: Encoding) -> Frame {
        Frame::new(&match (self, encoding) {
            (Content::Vote { message, .. }, Encoding::Charon) => charon::encode_consensus(message),
            (Content::Vote { message, sends_value }, Encoding::Fast) => {
                phalanx::encode_vote(message, *sends_value)
            }
            (Content::Message(message), _) => phalanx::encode_message(message),
            (Content::Partials(set, codec), Encoding::Charon) => codec.encode_partials(set),
            (Content::Partials(set, codec), Encoding::Fast) => codec.encode_bundle(set),
            (Content::Encoded(frame), _) => return frame.clone(),
        })
    }

    fn weight(&self) -> usize {
        let of_signed = |signed: &Signed| match signed {
            Signed::Block(block) => ENTRY_BYTES + block.to_ssz().len(),
            _ => ENTRY_BYTES,
        };
        match self {
            Content::Vote { message: ConsensusMessage { message, values, .. }, .. } => {
                let values: usize = values.iter().map(|value| value.bytes.len()).sum();
                values + ENTRY_BYTES * (1 + message.justification.len())
            }
            Content::Message(PeerMessage::Value { value, .. }) => value.bytes.len(),
            Content::Message(PeerMessage::Payload(block) | PeerMessage::WholeBlock(block)) => {
                block.to_ssz().len()
            }
            Content::Message(PeerMessage::Keeper { messages, .. }) => messages.iter().map(Vec::len).sum(),
            Content::Message(_) => ENTRY_BYTES,
            Content::Partials(set, _) => {
                set.partials.values().map(|partial| of_signed(&partial.signed)).sum()
            }
            Content::Encoded(frame) => frame.len(),
        }
    }
}
