//! The inputs of an instance.

use crate::{Hash, Message, PeerIndex, Round};

/// An input of [`Instance::step`](crate::Instance::step).
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Input {
    /// The duty begins. Messages that arrived earlier count now.
    Start,
    /// The value that this node proposes when it leads. A later one replaces it, since values become stale while others lead.
    Propose(Hash),
    /// The value that this node prepares in round 1 without waiting for a proposal, as soon as a [verdict](Input::Verdict) accepts it.
    /// The instance does not request that verdict. The value changes nothing after this node's PREPARE of round 1, or in a later round.
    PrepareOwn(Hash),
    /// The peer would rather be in this round. If the peer is this node, the instance asks the others with
    /// [`Output::Skip`](crate::Output::Skip). A wish binds nobody until a quorum shares it.
    Skip {
        /// The peer, authenticated by its connection, or this node.
        from: PeerIndex,
        /// The round.
        round: Round,
    },
    /// A verified message of this instance. Its justification is verified, too. This node's own broadcasts also count only when they
    /// return this way, signed.
    Receive(Message),
    /// The response to [`Output::Check`](crate::Output::Check), or a verdict that was not requested. The latest one counts.
    ///
    /// Reject only values that no honest node should sign. If one honest peer has prepared a value that f + 1 others always reject, no
    /// decision is possible.
    Verdict {
        /// The value.
        value: Hash,
        /// Whether this node would sign it.
        accept: bool,
    },
    /// Rejects the value, and takes back the time that its proposal has added to the round: a leader that is refused then
    /// costs no more than a silent one. A later [`Input::Verdict`] replaces it.
    Dismiss(Hash),
    /// An honest peer is known to have decided this value, though its proof has not come. This node decides it too, and has no
    /// proof to give to others.
    Follow(Hash),
    /// A peer is reachable again, and may have missed messages of this node.
    Connected(PeerIndex),
    /// Whether the lines are too slow for the timer's rounds. A slow timer ends rounds only at every so many of its deadlines, and then all
    /// those that are over. So all nodes are in the same round at those moments, whichever timer they have.
    SlowTimer(bool),
    /// The [deadline](crate::Instance::deadline) has passed.
    Tick,
}
