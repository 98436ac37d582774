//! The figures of the history, as the dashboard, the alerts and reports get them. Amounts are in Gwei, times in Unix seconds, and days
//! are those of UTC.

use cluster::GroupKey;
use diagnosis::BlockSteps;
use diagnosis::rewards::Earning;
use serde::Serialize;

/// What a running node shows of its history. It is made anew once an epoch.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct Summary {
    /// When the first epoch with known earnings began. `None` while there is none.
    pub since: Option<u64>,
    /// When the last epoch with known earnings ended.
    pub until: Option<u64>,
    /// Why nothing is known yet, or why earnings are not collected now, as a sentence for the operator.
    pub note: Option<String>,
    /// The current day.
    pub today: Period,
    /// The current day and the 6 before.
    pub week: Period,
    /// The current day and the 29 before.
    pub month: Period,
    /// All that is kept.
    pub all: Period,
    /// Each day since the history began, the oldest first.
    pub days: Vec<Day>,
    /// The last 64 epochs, the oldest first.
    pub epochs: Vec<EpochEarnings>,
    /// The attestations of the last 24 hours.
    pub last_day: LastDay,
    /// Whether the latest attestations earn enough.
    #[serde(skip)]
    pub earning: Earning,
    /// Each validator over the days of `month`, by index.
    pub validators: Vec<ValidatorEarnings>,
    /// The last 50 proposals, also missed ones, the newest first.
    pub proposals: Vec<Proposal>,
    /// The last 50 losses, the newest first.
    pub losses: Vec<Loss>,
    /// Each operator over the days of `month`: the current ones by position, then former ones.
    pub operators: Vec<Participation>,
}

/// The last 24 hours, as far as the chain has paid for them. It lags about two epochs behind the clock.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, serde::Deserialize)]
#[serde(default)]
pub struct LastDay {
    /// The epoch of the first entry of `attestations`.
    pub first_epoch: u64,
    /// For each epoch: how many attestations were due, how many were included, and how many of those were late or had a wrong vote.
    /// `None` if this node does not know.
    pub attestations: Vec<Option<[i64; 3]>>,
    /// What all duties have earned.
    pub earned_gwei: i64,
    /// What they would have earned without any loss.
    pub possible_gwei: i64,
}

/// What the history has of some days.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct Report {
    /// When the history begins, in Unix seconds, if it lacks the first of their epochs.
    pub history_begins: Option<u64>,
    /// The latest of their epochs of which anything is known.
    pub last_epoch: Option<u64>,
    /// The sums over all of them.
    pub total: Period,
    /// Each of them, from the day on which the history began, the oldest first.
    pub days: Vec<Day>,
    /// Each validator, by index.
    pub validators: Vec<ValidatorEarnings>,
    /// The proposals, the newest first.
    pub proposals: Vec<Proposal>,
    /// Whom the blocks have paid, the latest first. A block that this node has not checked is left out.
    pub fees: Vec<crate::fees::Fee>,
    /// The losses, the newest first.
    pub losses: Vec<Loss>,
    /// Each operator: the current ones by position, then former ones.
    pub operators: Vec<Participation>,
    /// The gaps, the oldest first.
    pub gaps: Vec<Gap>,
}

/// Epochs in a row of which something or all is unknown.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct Gap {
    /// The first of them.
    pub epoch: u64,
    /// When it began.
    pub time: u64,
    /// How many they are.
    pub epochs: u64,
}

/// Sums over validators and epochs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Totals {
    /// What the beacon chain has paid for attestations, sync committees and blocks, less its penalties for them.
    pub earned_gwei: i64,
    /// What it would have paid without any loss. The value of a missed block is an estimate.
    pub possible_gwei: i64,
    /// The part of `earned_gwei` for sync committees.
    pub sync_gwei: i64,
    /// The part of `earned_gwei` for blocks.
    pub block_gwei: i64,
    /// What payloads pay the fee recipient, as the chain or else this node's beacon node has reported it. It is no part of `earned_gwei`.
    pub execution_reported_gwei: i64,
    /// The same for blocks of which this node has only an estimate.
    pub execution_estimated_gwei: i64,
    /// The attestations that were due.
    pub attestations: i64,
    /// Those that the chain has included.
    pub included: i64,
    /// Those for which the chain paid heads at all. It does not while it fails to finalize.
    pub heads_due: i64,
    /// Those that named the correct head and were in the next block.
    pub correct_heads: i64,
    /// The blocks that the chain has.
    pub blocks: i64,
    /// The blocks that it lacks.
    pub missed_blocks: i64,
    /// The part of `execution_reported_gwei` that this node has verified on the chain.
    pub verified_fees_gwei: i64,
    /// What blocks have paid the fee recipient too little. It is no part of `possible_gwei`.
    pub lost_fees_gwei: i64,
}

impl Totals {
    /// The names of the stored fields, which are also those of their columns in the file and in CSV.
    pub(super) const NAMES: [&str; 12] = [
        "earned_gwei",
        "possible_gwei",
        "sync_gwei",
        "block_gwei",
        "execution_reported_gwei",
        "execution_estimated_gwei",
        "attestations",
        "included",
        "heads_due",
        "correct_heads",
        "blocks",
        "missed_blocks",
    ];

    /// The fields in the order of their names.
    pub(super) fn fields(&mut self) -> [&mut i64; 12] {
        [
            &mut self.earned_gwei,
            &mut self.possible_gwei,
            &mut self.sync_gwei,
            &mut self.block_gwei,
            &mut self.execution_reported_gwei,
            &mut self.execution_estimated_gwei,
            &mut self.attestations,
            &mut self.included,
            &mut self.heads_due,
            &mut self.correct_heads,
            &mut self.blocks,
            &mut self.missed_blocks,
        ]
    }

    pub(super) fn values(mut self) -> [i64; 12] {
        self.fields().map(|field| *field)
    }

    pub(super) fn add(&mut self, other: Totals) {
        self.fields().into_iter().zip(other.values()).for_each(|(sum, more)| *sum = sum.saturating_add(more));
        self.verified_fees_gwei = self.verified_fees_gwei.saturating_add(other.verified_fees_gwei);
        self.lost_fees_gwei = self.lost_fees_gwei.saturating_add(other.lost_fees_gwei);
    }

    /// Earned against possible, in percent. It is negative if penalties outweigh rewards, and `None` if nothing was possible.
    pub fn earned_percent(&self) -> Option<f64> {
        percent(self.earned_gwei, self.possible_gwei)
    }

    /// The attestations that the chain has included, in percent.
    pub fn included_percent(&self) -> Option<f64> {
        percent(self.included, self.attestations)
    }

    /// The attestations with the correct head, in percent.
    pub fn correct_heads_percent(&self) -> Option<f64> {
        percent(self.correct_heads, self.heads_due)
    }
}

/// The cluster's sums over some days, and how complete they are.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Period {
    /// The sums.
    #[serde(flatten)]
    pub totals: Totals,
    /// The epochs of which all is known.
    pub known_epochs: u64,
    /// The epochs of which something or all is unknown. The sums lack what was earned or lost in them.
    pub gap_epochs: u64,
}

impl Period {
    /// The sum over these days.
    pub(super) fn of(days: &[Day]) -> Period {
        let mut sum = Period::default();
        for Day { period, .. } in days {
            sum.totals.add(period.totals);
            sum.known_epochs += period.known_epochs;
            sum.gap_epochs += period.gap_epochs;
        }
        sum
    }
}

/// One day of the cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Day {
    /// The date, as in `2026-11-21`.
    pub date: String,
    /// When it began.
    pub time: u64,
    /// Its sums.
    #[serde(flatten)]
    pub period: Period,
}

/// What the chain has paid in one epoch: for its blocks and sync committees, and for the attestations of the epoch before.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct EpochEarnings {
    /// The epoch.
    pub epoch: u64,
    /// When it began.
    pub time: u64,
    /// Whether something or all of it is unknown.
    pub is_gap: bool,
    /// What was earned.
    pub earned_gwei: i64,
    /// What was possible.
    pub possible_gwei: i64,
}

/// The sums of one validator.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct ValidatorEarnings {
    /// Its index on the chain.
    pub index: u64,
    /// Its public key.
    pub public_key: GroupKey,
    /// Its sums.
    #[serde(flatten)]
    pub totals: Totals,
}

/// A slot in which a validator of the cluster had to propose.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Proposal {
    /// The slot.
    pub slot: u64,
    /// When it began.
    pub time: u64,
    /// The validator's index.
    pub validator: u64,
    /// Whether the chain lacks the block. A [`Loss`] with the same slot says why.
    pub is_missed: bool,
    /// What the beacon chain has paid for it. `None` if it is missed, or if the beacon node has not told.
    pub consensus_gwei: Option<i64>,
    /// What its payload pays the fee recipient, if this node knows anything of that.
    pub execution_gwei: Option<i64>,
    /// Whether `execution_gwei` is only the value of this node's own block for the slot, or the most that can have arrived.
    pub is_execution_estimated: bool,
    /// Whether this node has verified `execution_gwei` on the chain.
    pub is_execution_verified: bool,
    /// The block's way through this node, if the node has seen it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub steps: Option<BlockSteps>,
}

/// The kinds of duties that the chain pays for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum PaidDuty {
    /// An attestation.
    Attestation,
    /// A sync committee message.
    SyncMessage,
    /// A block.
    Block,
}

impl PaidDuty {
    /// Its name in a sentence.
    pub fn noun(self) -> &'static str {
        match self {
            PaidDuty::Attestation => "attestation",
            PaidDuty::SyncMessage => "sync committee message",
            PaidDuty::Block => "block",
        }
    }
}

/// Duties of one epoch that earned less than was possible, for one reason and with the same operators missing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Loss {
    /// The slot of the first of them. It is the first of their epoch if this node did not see them.
    pub slot: u64,
    /// When that slot began.
    pub time: u64,
    /// Their kind.
    pub duty: PaidDuty,
    /// How many they are.
    pub count: u64,
    /// The validator's index, if all are of one validator.
    pub validator: Option<u64>,
    /// Possible less earned.
    pub lost_gwei: i64,
    /// The code of the reason.
    pub reason: String,
    /// The names of the operators who were missing, as this node saw it.
    pub missing: Vec<String>,
}

/// How many of the cluster's attestations an operator has signed, as this node saw it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Participation {
    /// The operator's name.
    pub name: String,
    /// Its position in the current lock. `None` if it has left the cluster.
    pub position: Option<usize>,
    /// The public key of its node, in hex. It identifies the operator across changes of the cluster.
    pub node_key: String,
    /// The attestations for which a quorum of partial signatures reached this node, while the operator was in the cluster.
    pub attestations: i64,
    /// Those for which its own partial signature arrived, at most an epoch after their slot.
    pub signed: i64,
    /// The duties with a loss in which it was missing.
    pub missing_in_losses: i64,
}

impl Participation {
    /// The attestations that it has signed, in percent.
    pub fn percent(&self) -> Option<f64> {
        percent(self.signed, self.attestations)
    }
}

fn percent(part: i64, whole: i64) -> Option<f64> {
    (whole > 0).then(|| part as f64 * 100.0 / whole as f64)
}
