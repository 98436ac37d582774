//! The status of the check for an outdated slashing DB, as shown to the operator: why the check passed, or what it is still waiting for.

use eth::{Epoch, Slot};
use qbft::PeerIndex;

/// Why this node accepts its slashing DB as up to date, rather than an old copy that lacks some signatures.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TrustReason {
    /// The chain has not reached genesis, so nothing has been signed that could be missing from the slashing DB.
    BeforeGenesis,
    /// The cluster has only this node, so there are no peers to check the slashing DB against.
    Alone,
    /// The operator passed `--trust-ledger`, which declares that the slashing DB is up to date.
    Operator,
    /// The slashing DB was checked against the highest epochs and slots that these peers have seen this node sign.
    Peers(Vec<PeerIndex>),
    /// Too few peers reported what they had seen this node sign, so the node waited for two epochs instead. Any signatures missing from the
    /// slashing DB are now too old to conflict with a current duty.
    Waited,
}

/// The progress of the startup check that the slashing DB is not an outdated copy, and when signing will start.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StartCheck {
    /// How many peers have sent a report of this node's signatures that goes back far enough to check the slashing DB.
    ///
    /// The peer must have been running and in contact with this node since at least one epoch before the check began. Otherwise the peer
    /// may have missed recent signatures. A silence of up to 1.5 slots, as in a quick restart of this node, does not break the contact.
    pub response_count: usize,
    /// How many peers must report what they saw this node sign, to confirm that the slashing DB is up to date. This is one more than the
    /// number of faulty nodes tolerated.
    pub needed: usize,
    /// Whether this node's clock has been confirmed as correct, by comparing it with the peers' clocks and with the slot of the beacon
    /// node's head.
    pub is_time_confirmed: bool,
    /// The first slot for which the node may sign a block. For earlier slots, it may already have signed a block that is missing from the
    /// slashing DB.
    ///
    /// This can move earlier if more peers report what they have seen this node sign.
    pub blocks_from: Slot,
    /// The first epoch in which the node may sign attestations after startup. For earlier epochs, the node may already have signed an
    /// attestation that is missing from the slashing DB.
    ///
    /// From this epoch until `all_from`, the node still refuses any attestation that could surround a missing attestation.
    pub votes_from: Epoch,
    /// The first whole epoch in which the startup check no longer restricts attestations. The check lasts up to two epochs, or three in a
    /// cluster of fewer than four nodes.
    ///
    /// For example, one of four nodes starts in the middle of epoch 100. Its slashing DB may lack an attestation with source 99 and target
    /// 100. A new attestation with source 98 would surround that one. So the node refuses any source below 99 until the middle of epoch
    /// 102, and this field is 103.
    pub all_from: Epoch,
}
