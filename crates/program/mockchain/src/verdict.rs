//! What the chain of a rehearsal has seen of the validators that came by a deposit.

use std::collections::{BTreeMap, VecDeque};

use eth::Address;
use serde::{Deserialize, Serialize};

use crate::constants::EPOCHS_KEPT;

/// Missed duties that are listed. All are counted.
const MISSES_KEPT: usize = 64;

/// What the chain has seen of the validators that came by a deposit.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Verdict {
    /// The present epoch.
    pub epoch: u64,
    /// The finalized epoch.
    pub finalized_epoch: u64,
    /// The duties of the slots before this one are counted.
    pub counted_until_slot: u64,
    /// How many validators have each status of the Beacon API, or are `deposited`: their first deposit waits in the queue.
    pub validators: BTreeMap<String, u64>,
    /// How many of them are at each stage, by the names of `phalanx validators`.
    #[serde(default)]
    pub stages: BTreeMap<String, u64>,
    /// All duties so far.
    pub duties: Tally,
    /// The latest epochs with duties.
    pub epochs: VecDeque<EpochTally>,
    /// The latest missed duties.
    pub misses: VecDeque<Miss>,
    /// How many slashable messages came.
    pub slashable: u64,
    /// The latest refused messages with the reason, slashable ones included.
    pub refused: Vec<String>,
    /// Who got the fees of the validators' blocks, in the order of their first blocks.
    pub fee_recipients: Vec<FeeRecipient>,
    /// The validators that have an exit epoch, by index.
    pub exits: Vec<Departure>,
}

/// Numbers of duties.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tally {
    /// Their messages came by the end of the next slot.
    pub done: u64,
    /// The others.
    pub missed: u64,
}

/// The kinds of duties that are counted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Duty {
    /// An attestation.
    Attestation,
    /// A block on the branch of the head.
    Block,
    /// A sync committee message.
    SyncMessage,
    /// An aggregate of attestations, or a contribution of sync committee messages.
    Aggregate,
}

/// The duties of an epoch.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EpochTally {
    /// The epoch.
    pub epoch: u64,
    /// Its duties by kind.
    pub duties: BTreeMap<Duty, Tally>,
}

/// A missed duty.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Miss {
    /// Its slot.
    pub slot: u64,
    /// The validator's index.
    pub validator: u64,
    /// Its kind.
    pub duty: Duty,
}

/// The blocks that paid one address.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FeeRecipient {
    /// The address.
    pub address: Address,
    /// How many blocks.
    pub blocks: u64,
    /// The slot of the first.
    pub first_slot: u64,
    /// The slot of the latest.
    pub last_slot: u64,
}

/// A validator's exit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Departure {
    /// The validator's index.
    pub validator: u64,
    /// Its first epoch without attestations.
    pub exit_epoch: u64,
    /// Where its stake goes.
    pub withdrawal_address: Option<Address>,
    /// What has gone there so far.
    pub withdrawn_gwei: u64,
}

impl Verdict {
    /// Whether no duty was missed and nothing slashable came.
    pub fn is_clean(&self) -> bool {
        self.duties.missed == 0 && self.slashable == 0
    }

    /// Counts a duty of the latest epoch, or of a new one.
    pub(crate) fn count(&mut self, epoch: u64, duty: Miss, is_done: bool) {
        if self.epochs.back().is_none_or(|latest| latest.epoch != epoch) {
            self.epochs.push_back(EpochTally { epoch, duties: BTreeMap::new() });
        }
        let of_epoch = self.epochs.back_mut().expect("there is one now").duties.entry(duty.duty).or_default();
        for tally in [of_epoch, &mut self.duties] {
            *(if is_done { &mut tally.done } else { &mut tally.missed }) += 1;
        }
        self.misses.extend((!is_done).then_some(duty));
        self.misses.drain(..self.misses.len().saturating_sub(MISSES_KEPT));
        self.epochs.drain(..self.epochs.len().saturating_sub(EPOCHS_KEPT as usize));
    }

    pub(crate) fn pay(&mut self, address: Address, slot: u64) {
        match self.fee_recipients.iter_mut().find(|known| known.address == address) {
            Some(known) => (known.blocks, known.last_slot) = (known.blocks + 1, slot),
            None => self.fee_recipients.push(FeeRecipient {
                address,
                blocks: 1,
                first_slot: slot,
                last_slot: slot,
            }),
        }
    }
}
