//! The names of what the checker demands.

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Invariant {
    /// Old and new shares never both reach a threshold in one epoch.
    OneThreshold,
    /// A node does not attest with ended shares while it can meet a peer that has the proof, or more peers with newer shares than may lie.
    WarnedNodeStops,
    /// A node skips the rollback check only on its operator's word or at the first use of its shares, and never with a ledger that is known
    /// to lack signatures.
    TrustIsEarned,
    /// A node runs only with the keystores and the ledger of its lock.
    SwitchIsWhole,
    /// No honest ledger has another end than the true one, or one that its operator has not declared void yet.
    TrueReplacement,
    /// Of some lock with all paid validators, a threshold of shares can be had. They are enough for an exit.
    KeysExist,
    /// A node keeps its key share of each validator that it has run and that its lock no longer lists.
    RemovedSharesAreKept,
    /// Once an honest operator has exported its share of a validator, the cluster attests no more for it. The exported history covers the
    /// validator's last epoch.
    ExportIsSafe,
    /// The cluster never attests for a validator in an epoch in which another client with the full key does.
    OneSigner,
    /// As many operators have signed a published exit as each of them expected, and the publishing one has not dropped it.
    ExitHasConsent,
    /// A node whose brake has engaged attests only after its operator's release, also after a restart.
    BrakeHolds,
    /// After the faults, every running node switches to its next lock.
    SwitchHappens,
    /// After the faults, a node with ended shares knows that if one of its peers was there.
    ReplacementIsLearned,
    /// After the faults, a restored node that knows that its lock was replaced has the latest lock, if one of its peers has its share
    /// bundle.
    NodeCatchesUp,
    /// After the operators have applied the recommended fixes, every running node has the latest lock, and none believes that this lock was
    /// replaced.
    FixWorks,
    /// In the end the cluster attests, unless too many of its latest shares are lost.
    ClusterAttests,
}
