//! Optional conditions for an embedded chain, such as builders, blobs, a reorg or a later fork.

use eth::{Epoch, LocalForks, Slot, ValidatorIndex};

use super::constants::{
    BLOBS_AT_MOST, PAYLOAD_KIB_AT_MOST, REHEARSAL_WAIT_EPOCHS, WITHDRAWABILITY_DELAY_EPOCHS,
};
use crate::Error;

/// Optional conditions for the mock chain to simulate, such as builders, blobs or a reorg. The default enables none.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Scenario {
    /// If true, blocks include only the aggregates and sync contributions that aggregators submitted to the mock chain, as on a large
    /// network. If false, blocks also include unaggregated attestations and sync committee messages.
    pub only_aggregates: bool,
    /// Enables a mock builder, which builds the blocks of validators that have registered with it. A block request with
    /// `builder_boost_factor=0` still gets a locally built block.
    pub builder: bool,
    /// Blobs in each block, at most 32. Commitments and proofs are made up but have the right size.
    pub blobs: usize,
    /// The total size of the transactions in each payload, in KiB. At most 2048.
    pub payload_kib: usize,
    /// The spec's `MAX_SEED_LOOKAHEAD`, which delays exits and activations. An exit or activation that the chain processes in epoch `e`
    /// takes effect in epoch `e + 1 + exit_lookahead_epochs`.
    ///
    /// Must be at least 1, because the next epoch's duties are already fixed.
    pub exit_lookahead_epochs: u64,
    /// Schedules a reorg that orphans the most recent blocks at a given slot. `None` schedules no reorg.
    pub reorg: Option<Reorg>,
    /// If set, no later epoch is justified, as if too few validators attested after it.
    pub last_justified: Option<Epoch>,
    /// From this index on, each validator is in at most one sync subcommittee, as nearly all are on a large network. Validators with a
    /// lower index may be in several. With `None`, all validators may.
    pub one_subcommittee_from: Option<ValidatorIndex>,
    /// Makes the beacon nodes report no sync committee duties, which is the usual case for a cluster on a large network.
    pub hides_sync_duties: bool,
    /// Overrides the preset's number of slots per epoch.
    pub slots_per_epoch: Option<u64>,
    pub forks: LocalForks,
    /// Whether this is the local test chain on which operators practise with the `phalanx rehearsal` command, as configured by
    /// [`ChainConfig::rehearsal`](crate::ChainConfig::rehearsal).
    pub is_rehearsal: bool,
    /// Treats the deposited validators as a tiny part of the network. They attest once per epoch, are never in a sync committee, and
    /// propose only in slots assigned with [`Chain::give_block`](crate::Chain::give_block).
    pub is_cluster_tiny: bool,
}

/// A scheduled reorg, in which a block builds on an ancestor of the head. If that changes an epoch's dependent root, the epoch's duties are
/// reshuffled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Reorg {
    /// The first block at or after this slot causes the reorg. A reorg in an epoch's first slot changes the next epoch's duties.
    pub at: Slot,
    /// The reorg orphans the blocks in this many slots before `at`. Ranges from 1 to the number of slots per epoch.
    pub depth: u64,
}

impl Default for Scenario {
    fn default() -> Scenario {
        Scenario {
            only_aggregates: false,
            builder: false,
            blobs: 0,
            payload_kib: 0,
            exit_lookahead_epochs: 4,
            reorg: None,
            last_justified: None,
            one_subcommittee_from: None,
            hides_sync_duties: false,
            slots_per_epoch: None,
            forks: LocalForks::HEZE,
            is_rehearsal: false,
            is_cluster_tiny: false,
        }
    }
}

impl Scenario {
    /// Whether the chain takes wallet transactions, and answers as an execution client.
    pub(crate) fn has_wallet(&self) -> bool {
        self.is_rehearsal || !self.forks.last().0.has_bls()
    }

    /// Returns this chain's `MIN_VALIDATOR_WITHDRAWABILITY_DELAY`, in epochs.
    pub(crate) fn withdrawability_delay(&self) -> u64 {
        if self.is_rehearsal { REHEARSAL_WAIT_EPOCHS } else { WITHDRAWABILITY_DELAY_EPOCHS }
    }

    /// Validates the scenario, and fails if a value is out of range.
    pub(crate) fn check(&self, slots_per_epoch: u64) -> Result<(), Error> {
        let refuse = |why: String| Err(Error::Options(why));
        if slots_per_epoch == 0 {
            return refuse("an epoch has a slot at least".to_owned());
        }
        if self.blobs > BLOBS_AT_MOST {
            return refuse(format!("{} blobs; a block takes {BLOBS_AT_MOST} at most", self.blobs));
        }
        if self.payload_kib > PAYLOAD_KIB_AT_MOST {
            let kib = self.payload_kib;
            return refuse(format!(
                "{kib} KiB of transactions; a payload takes {PAYLOAD_KIB_AT_MOST} at most"
            ));
        }
        if self.exit_lookahead_epochs == 0 {
            return refuse("an exit takes effect an epoch later at the earliest".to_owned());
        }
        match self.reorg {
            Some(Reorg { depth, .. }) if depth == 0 || depth > slots_per_epoch => {
                refuse(format!("a reorg of {depth} slots; it takes 1 to an epoch's"))
            }
            Some(Reorg { at, depth }) if at.0 <= depth => {
                refuse(format!("a reorg of {depth} slots at slot {at} would drop genesis"))
            }
            _ => Ok(()),
        }
    }
}
