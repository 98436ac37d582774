//! The outputs of an instance.

use crate::{Draft, Hash, Kind, PeerIndex, Round};

/// What the caller has to do. The order of the outputs counts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Output {
    /// Sign this, send it to every peer, and give it back as [`Input::Receive`](crate::Input::Receive) at once.
    Broadcast(Draft),
    /// Sign this and send it to one peer. It may repeat an earlier broadcast.
    Send(PeerIndex, Draft),
    /// Tell every peer that this node would rather be in that round. The message is not signed, and does not return to this node.
    Skip(Round),
    /// Check whether this node would sign the value. Given once for each value. Without an answer the node never prepares it.
    Check {
        /// The value proposed.
        value: Hash,
        /// The round it was first proposed in.
        round: Round,
    },
    /// The decision. It is given once and is final.
    Decide {
        /// The value agreed on.
        value: Hash,
        /// The round whose COMMITs decided it.
        round: Round,
        /// The leader of that round. It has proposed the value, unless nodes [prepared their own](crate::Input::PrepareOwn) in round 1.
        leader: PeerIndex,
    },
    /// A peer broke a rule. Its message was dropped.
    Fault(Fault),
    /// Notice: this node entered a round.
    RoundStarted {
        /// The round.
        round: Round,
        /// The peer that is to propose in it.
        leader: PeerIndex,
        /// The cause.
        cause: Cause,
    },
    /// Notice: a round ended without a decision.
    RoundTimedOut {
        /// The round.
        round: Round,
        /// The peer that was to propose in it.
        leader: PeerIndex,
        /// What was missing.
        missing: Missing,
    },
}

/// The cause for which a node enters a round.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Cause {
    /// The instance began.
    Start,
    /// The round before timed out.
    Timeout,
    /// Its leader proved that a quorum had entered it.
    Proposal,
    /// f + 1 peers had entered it or a later one.
    RoundChanges,
    /// A quorum had asked to skip to it or to a later one.
    Skips,
}

/// What a round that timed out lacked.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Missing {
    /// A proposal of the leader.
    Proposal,
    /// This node's own verdict on the proposal.
    Verdict,
    /// A quorum of PREPAREs.
    Prepares,
    /// A quorum of COMMITs.
    Commits,
}

/// A rule that a peer broke.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Fault {
    /// The peer that signed the message.
    pub peer: PeerIndex,
    /// The rule.
    pub kind: FaultKind,
}

/// The rules a message can break.
///
/// A signature does not cover the justification. So the signer is to blame for an invalid justification only if it delivered the
/// message itself. Any other peer may have changed the justification.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FaultKind {
    /// The signer is not of this cluster.
    UnknownPeer,
    /// It lacks a value.
    NoValue,
    /// It proposes in a round that another peer leads.
    NotLeader,
    /// It contradicts another message of its signer, of the same kind and round. Two signatures prove it.
    Equivocation(Kind, Round),
    /// More justification than any message can need.
    TooManyJustifications,
    /// A proposal without a justified quorum of ROUND_CHANGEs, or of another value than they allow.
    UnjustifiedPrePrepare,
    /// A ROUND_CHANGE without the quorum of PREPAREs that it claims.
    UnjustifiedRoundChange,
    /// A DECIDED without its quorum of COMMITs.
    UnjustifiedDecided,
    /// A proof of another decision. More than f peers lie; the one that sent it may be honest.
    ConflictingDecision,
}
