//! The inputs that drive a consensus instance.

use crate::{Hash, Message, PeerIndex, Round};

/// An input to [`Instance::step`](crate::Instance::step).
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Input {
    /// Starts the instance when its duty starts. Messages that arrived earlier take effect now.
    Start,
    /// Sets the value that this node proposes when it leads. A later value replaces it, because values go stale while other nodes lead.
    Propose(Hash),
    /// Sets a value for this node to PREPARE in round 1 without waiting for a leader's proposal. This saves a message delay if the nodes
    /// have the same value. It is safe, because QBFT already tolerates a leader that proposes a different value to each node.
    ///
    /// The PREPARE is sent as soon as a [verdict](Input::Verdict) accepts the value. The instance does not request that verdict with
    /// `Output::Check`, so the caller must pass it anyway. This input has no effect after round 1, or once this node has sent its round 1
    /// PREPARE.
    PrepareOwn(Hash),
    /// A peer requests to skip ahead to a later round. If the peer is this node, the instance sends the request to the others with
    /// [`Output::Skip`](crate::Output::Skip). A skip request is not binding until a quorum has made it.
    Skip {
        /// The node that requests the skip: this node, or a peer authenticated by its connection.
        from: PeerIndex,
        /// The round to skip to.
        round: Round,
    },
    /// Delivers a message for this instance. The caller must have verified the signatures of the message and of its justification. This
    /// node's own broadcasts also count only once they are signed and passed back this way.
    Receive(Message),
    /// Reports whether a value is valid, either in response to [`Output::Check`](crate::Output::Check) or unprompted. The latest verdict on
    /// a value wins.
    ///
    /// Reject only values that no honest node should sign. If one honest peer has prepared a value that f + 1 others always reject, no
    /// decision is possible.
    Verdict {
        /// The hash of the value that was checked.
        value: Hash,
        /// Whether this node would sign the value.
        accept: bool,
    },
    /// Rejects a value, and cancels the extra time that a round gets when its leader proposes that value. The round then ends at its normal
    /// deadline, as if nothing had been proposed. A later [`Input::Verdict`] overrides the rejection.
    Dismiss(Hash),
    /// Reports that an honest peer is known to have decided this value, although its proof has not arrived. This node decides the value
    /// too, but has no proof to send to others.
    Follow(Hash),
    /// A peer has reconnected, and may have missed messages from this node.
    Connected(PeerIndex),
    /// Turns the slow timer on or off, for networks that are too slow for the normal round length.
    ///
    /// The slow timer skips most timeouts. It fires only at the normal deadline of every kth round, for a fixed k, and then ends all rounds
    /// up to that one. Nodes with the normal timer leave that round at the same moment, so all nodes enter the next round together.
    SlowTimer(bool),
    /// The [deadline](crate::Instance::deadline) has passed.
    Tick,
}
