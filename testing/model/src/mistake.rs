//! Rules broken on purpose, to test that the explorer finds mistakes.

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mistake {
    /// A second PREPARE in a round, for another proposal of a leader that contradicts itself, or after the node's own value has changed.
    TwoPrepares,
    /// A node of the fast protocol prepares its own value in round 2 too, without a proposal.
    LeaderlessSecondRound,
    /// A partial signature is recorded and leaves with the COMMIT.
    PartialWithCommit,
    /// A node of the fast protocol records and signs the value that it prepares in round 1.
    PartialOfOwnView,
    /// A proposal of a later round is accepted without its justification.
    UnjustifiedProposal,
    /// A proposal may take any prepared value that is proven, not only the highest.
    NotTheHighest,
    /// A ROUND_CHANGE lacks the prepared value of its sender.
    PreparedUnreported,
    /// Two messages are a quorum.
    SmallQuorum,
    /// A restarted node votes again without its memory.
    AmnesiacVotes,
    /// Two partial signatures make a group signature.
    SmallThreshold,
    /// A partial signature leaves before its record is on disk.
    ReleaseBeforeRecord,
    /// The ledger's disk is empty after a restart.
    LedgerLost,
}
