//! The report on how the deposited validators have performed in the local test cluster of `phalanx rehearsal`.

use std::collections::{BTreeMap, VecDeque};

use eth::Address;
use serde::{Deserialize, Serialize};

use crate::constants::EPOCHS_KEPT;

/// The number of recent missed duties that are listed individually. All misses are counted.
const MISSES_KEPT: usize = 64;

/// The mock chain's report on the user's validators in the local test cluster of `phalanx rehearsal`: their statuses, duties, fee
/// recipients and exits.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Verdict {
    pub epoch: u64,
    pub finalized_epoch: u64,
    /// This report's counts of performed and missed duties cover the slots before this one.
    pub counted_until_slot: u64,
    /// The number of validators with each Beacon API status. The extra status `deposited` means that the first deposit is still queued.
    pub validators: BTreeMap<String, u64>,
    /// The number of validators at each lifecycle stage, such as activating, active or exited. The keys are the stage names that `phalanx
    /// validators` uses.
    #[serde(default)]
    pub stages: BTreeMap<String, u64>,
    /// The totals of performed and missed duties so far.
    pub duties: Tally,
    /// The numbers of performed and missed duties in each recent epoch that had any duties.
    pub epochs: VecDeque<EpochTally>,
    pub misses: VecDeque<Miss>,
    pub slashable: u64,
    /// The last 64 messages that the mock chain rejected, each with the reason. Includes slashable ones.
    pub refused: Vec<String>,
    /// The fee recipients of the validators' blocks, in order of first appearance.
    pub fee_recipients: Vec<FeeRecipient>,
    /// The validators that have an exit epoch, sorted by validator index.
    pub exits: Vec<Departure>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tally {
    /// The number of duties whose message arrived by the end of the next slot.
    pub done: u64,
    /// The number of duties whose message did not arrive by the end of the next slot.
    pub missed: u64,
}

/// The kinds of duty that the mock chain's report (`Verdict`) counts as performed or missed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Duty {
    Attestation,
    /// A block proposal, which counts as performed only if the block is canonical.
    Block,
    SyncMessage,
    /// An aggregate of attestations, or a contribution of sync committee messages.
    Aggregate,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EpochTally {
    pub epoch: u64,
    pub duties: BTreeMap<Duty, Tally>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Miss {
    pub slot: u64,
    pub validator: u64,
    pub duty: Duty,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FeeRecipient {
    pub address: Address,
    pub blocks: u64,
    pub first_slot: u64,
    pub last_slot: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Departure {
    pub validator: u64,
    /// The first epoch in which the validator no longer attests.
    pub exit_epoch: u64,
    pub withdrawal_address: Option<Address>,
    /// The amount paid to the withdrawal address so far, in Gwei.
    pub withdrawn_gwei: u64,
}

impl Verdict {
    /// Whether no duty was missed and no slashable message was received.
    pub fn is_clean(&self) -> bool {
        self.duties.missed == 0 && self.slashable == 0
    }

    /// Counts one duty as performed if `is_done`, and as missed otherwise. `duty` describes the duty in either case, but is stored only if
    /// the duty was missed.
    ///
    /// `epoch` must not decrease from one call to the next, because an earlier epoch would get a second tally.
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
