//! The actions and events that a consensus instance returns to its caller.

use crate::{Draft, Hash, Kind, PeerIndex, Round};

/// An action for the caller to perform, or an event to report. Outputs must be handled in order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Output {
    /// Sign this draft, send it to every peer, and immediately feed it back as [`Input::Receive`](crate::Input::Receive).
    Broadcast(Draft),
    /// Sign the message and send it only to the given peer. It may be a copy of a message that this node has already broadcast.
    Send(PeerIndex, Draft),
    /// Notify every peer that this node wants to enter the given round without waiting for the current one to time out. Unlike a broadcast,
    /// this request is not signed, and the caller does not pass it back to the instance as an input.
    Skip(Round),
    /// Asks the caller to validate a proposed value. Emitted once per value. This node sends no PREPARE for the value until the caller
    /// accepts it.
    ///
    /// The caller accepts or rejects the value with `Input::Verdict`. A proposal normally postpones its round's deadline to leave time for
    /// voting. A rejection keeps that extra time, in case the caller accepts the value later. To reject the value and cancel the extra
    /// time, respond with `Input::Dismiss` instead.
    Check {
        /// The hash of the value that a leader proposed, which the caller must validate.
        value: Hash,
        /// The round in which this node first saw `value` proposed. It tells the caller which leader made the proposal.
        round: Round,
    },
    /// The instance has decided. Emitted once, and final.
    Decide {
        /// The value agreed on.
        value: Hash,
        /// The round whose COMMITs decided the value.
        round: Round,
        /// The leader of the deciding round. It normally proposed the value. The exception is round 1, where nodes may [vote for their own
        /// values](crate::Input::PrepareOwn) without waiting for a proposal.
        leader: PeerIndex,
    },
    /// A peer broke a rule. Its message was dropped.
    Fault(Fault),
    /// This node entered a new round. Informational only.
    RoundStarted {
        /// The round that was entered.
        round: Round,
        /// The peer that should propose in the new round.
        leader: PeerIndex,
        /// Why the node entered the round.
        cause: Cause,
    },
    /// A round ended without a decision. Informational only.
    RoundTimedOut {
        /// The round that timed out.
        round: Round,
        /// The peer that should have proposed in the round.
        leader: PeerIndex,
        /// What the node was still waiting for when the round timed out.
        missing: Missing,
    },
}

/// Why a node entered a round.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Cause {
    /// The node entered round 1 because this consensus instance started.
    Start,
    /// The previous round timed out.
    Timeout,
    /// The round's leader sent a proposal which proves that a quorum has entered the round.
    Proposal,
    /// The node entered the round to catch up with its peers. At least f + 1 of them sent a ROUND_CHANGE for that round or a later one,
    /// where f is the number of faulty nodes tolerated.
    RoundChanges,
    /// The node entered the round early, because a quorum asked to skip ahead to it or to a later round. Such skip requests are an
    /// extension to QBFT that avoids waiting for the round timer.
    Skips,
}

/// What a node was still waiting for when a round timed out.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Missing {
    /// The leader's proposal had not arrived.
    Proposal,
    /// The round timed out before this node had accepted the leader's proposal. The node was still validating it, or had rejected it.
    Verdict,
    /// The round timed out while the node was still waiting for a quorum of PREPAREs.
    Prepares,
    /// The node was still waiting for a quorum of COMMITs.
    Commits,
}

/// A protocol violation by a peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Fault {
    /// The peer that signed the message.
    pub peer: PeerIndex,
    /// The rule that the message broke.
    pub kind: FaultKind,
}

/// The rules a message can break.
///
/// A message's signature does not cover its justification (the earlier messages attached as evidence), so a peer that forwards the message
/// can alter that part. Blame the signer for an invalid justification only if the message came directly from the signer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FaultKind {
    /// The signer is not a member of this cluster.
    UnknownPeer,
    /// The message has no `value`, the hash of the data to agree on. Every kind of message except ROUND_CHANGE needs one.
    NoValue,
    /// The message is a proposal for a round that another peer leads.
    NotLeader,
    /// The signer sent two conflicting messages of the same kind and round. The two signatures prove it.
    Equivocation(Kind, Round),
    /// The justification has more entries than any valid message needs.
    TooManyJustifications,
    /// A proposal without a justified quorum of ROUND_CHANGEs, or for a value that those ROUND_CHANGEs do not allow.
    UnjustifiedPrePrepare,
    /// A ROUND_CHANGE without the quorum of PREPAREs that it claims.
    UnjustifiedRoundChange,
    /// A DECIDED without its quorum of COMMITs.
    UnjustifiedDecided,
    /// The message validly proves a decision for a different value than the one that this node has seen decided. The cluster must then have
    /// more Byzantine peers than QBFT tolerates, but the sender may be honest.
    ConflictingDecision,
}
