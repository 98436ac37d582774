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
    /// The PREPARE is sent once the caller reports the value as valid with [`Input::Verdict`]. The caller must do so unprompted, because
    /// this input triggers no `Output::Check`. This input has no effect after round 1, or once this node has sent its round 1 PREPARE.
    PrepareOwn(Hash),
    /// The node `from` asks to move to a later round before the current one times out. This is an extension to QBFT.
    ///
    /// If `from` is this node, the instance emits [`Output::Skip`](crate::Output::Skip) to tell the peers. A node that has asked keeps
    /// voting in its current round. The skip happens only once a quorum has asked.
    Skip {
        /// The node that wants to skip ahead to `round`: this node, or a peer authenticated by its connection.
        from: PeerIndex,
        /// The later round that `from` wants to enter without waiting for the current round to time out.
        round: Round,
    },
    /// Delivers a message for this instance. The caller must have verified the signatures of the message and of its justification. This
    /// node's own broadcasts also count only once they are signed and passed back this way.
    Receive(Message),
    /// Reports whether a value is valid, either in response to [`Output::Check`](crate::Output::Check) or unprompted. The latest verdict on
    /// a value wins.
    ///
    /// Reject only values that no honest node should sign. Once an honest peer has seen a quorum of PREPAREs for a value, later leaders may
    /// have to propose that value again. If f + 1 nodes keep rejecting it, consensus is stuck (f is the number of faulty nodes tolerated).
    Verdict {
        /// The hash of the value that was checked.
        value: Hash,
        /// True if this node finds the proposed `value` valid and would sign it, and false if it rejects it.
        accept: bool,
    },
    /// Rejects a value, and also denies extra time to any round in which that value is proposed.
    ///
    /// A leader's proposal normally doubles its round's timeout, to leave time for voting. A rejection with [`Input::Verdict`] keeps the
    /// extra time, which suits a value that this node may yet accept. Use `Dismiss` when waiting would only delay consensus. A later
    /// `Verdict` on the value replaces the dismissal.
    Dismiss(Hash),
    /// Reports that an honest peer is known to have decided this value, although its proof has not arrived. This node decides the value
    /// too, but has no proof to send to others.
    Follow(Hash),
    /// A peer has reconnected, and may have missed messages from this node.
    Connected(PeerIndex),
    /// Turns the slow timer on or off. The slow timer is for networks on which a round cannot finish in the normal time. It helps only if
    /// the nodes needed for a quorum use it.
    ///
    /// The slow timer fires once per period of at least 13 normal rounds, depending on the cluster size. With a period of 13, round 1 lasts
    /// until round 13 would normally end. The node then jumps to round 14, and is back in step with any node on the normal timer.
    SlowTimer(bool),
    /// The [deadline](crate::Instance::deadline) has passed.
    Tick,
}
