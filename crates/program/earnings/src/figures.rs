//! The earnings figures that the dashboard, alerts and reports read from the history. Amounts are in Gwei, times are in Unix seconds, and
//! days are UTC.

use cluster::GroupKey;
use diagnosis::BlockSteps;
use diagnosis::rewards::Earning;
use serde::Serialize;

/// The summary of the earnings history that a running node shows. It is rebuilt whenever the node adds to the history.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct Summary {
    /// The start of the first epoch with known earnings, in Unix seconds. `None` if there is no such epoch yet.
    pub since: Option<u64>,
    /// The end of the last epoch with known earnings, in Unix seconds. `None` if there is no such epoch yet.
    pub until: Option<u64>,
    /// A sentence for the operator that explains why there is no data yet, or why collection has stopped.
    pub note: Option<String>,
    pub today: Period,
    /// The totals for the last 7 days, including today.
    pub week: Period,
    /// The totals for the last 30 days, including today.
    pub month: Period,
    pub all: Period,
    /// One entry per day of the last year, oldest first.
    pub days: Vec<Day>,
    /// The last 64 epochs, the oldest first.
    pub epochs: Vec<EpochEarnings>,
    /// The attestation counts per epoch, and the total earnings, for the last 24 hours.
    pub last_day: LastDay,
    /// Whether recent attestation rewards are normal. It reports a shortfall if they persistently fall more than 4% short of the maximum.
    #[serde(skip)]
    pub earning: Earning,
    /// Each validator's totals for the last 30 days, sorted by index.
    pub validators: Vec<ValidatorEarnings>,
    /// The last 50 proposals, including missed ones, newest first.
    pub proposals: Vec<Proposal>,
    /// The last 50 records of duties that earned less than the maximum reward, newest first.
    pub losses: Vec<Loss>,
    /// All losses of the last 30 days by cause, newest first.
    pub causes: Vec<Cause>,
    /// The fee checks of the last 50 checked blocks, newest first.
    pub fees: Vec<crate::fees::Fee>,
    /// What each builder has paid in the last 30 days.
    pub builders: Vec<crate::builders::BuilderTotals>,
    /// How many of the cluster's attestations each operator signed in the last 30 days. Current operators come first, in cluster lock
    /// order, followed by departed ones.
    pub operators: Vec<Participation>,
}

/// Attestation results and earnings for the latest 24 hours that the chain has paid for. This lags about two epochs behind the current
/// time.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, serde::Deserialize)]
#[serde(default)]
pub struct LastDay {
    /// The epoch that `attestations[0]` describes. Each further element describes the next epoch.
    pub first_epoch: u64,
    /// Three attestation counts for each epoch: `[due, included, included but late or incorrect]`. `None` if this node has no data for the
    /// epoch.
    pub attestations: Vec<Option<[i64; 3]>>,
    pub earned_gwei: i64,
    /// The consensus rewards that the cluster would have earned in these 24 hours if it had performed every duty perfectly.
    pub possible_gwei: i64,
    /// The slots of the blocks that were missed in the 24 hours up to now, newest first. These do not lag.
    pub missed_blocks: Vec<u64>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct MissedBlock {
    pub slot: u64,
    /// The slot's start time, in Unix seconds.
    pub time: u64,
    /// How far the proposal got on this node. `None` if the node has no record of it.
    pub steps: Option<BlockSteps>,
}

/// The earnings history for a range of days, as shown by `phalanx report`.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct Report {
    /// The start of the history in Unix seconds, if it starts after the beginning of the requested range.
    pub history_begins: Option<u64>,
    pub last_epoch: Option<u64>,
    pub total: Period,
    /// One entry per day in the range, oldest first. Days before the history began are omitted.
    pub days: Vec<Day>,
    /// Each validator's totals, sorted by index.
    pub validators: Vec<ValidatorEarnings>,
    /// The cluster's block proposals in the report's time range, newest first.
    pub proposals: Vec<Proposal>,
    /// For each of the cluster's blocks, the result of checking whether it paid the fee recipient, newest first. Blocks that this node has
    /// not checked are omitted.
    pub fees: Vec<crate::fees::Fee>,
    /// The records of duties in the report's time range that earned less than the maximum reward, newest first.
    pub losses: Vec<Loss>,
    /// Each operator's participation: current operators by position, then departed ones.
    pub operators: Vec<Participation>,
    /// The epoch ranges with missing or incomplete data, oldest first.
    pub gaps: Vec<Gap>,
    /// The number of unreadable rows in the history file. The report omits what they held.
    pub damaged_rows: usize,
}

/// A run of consecutive epochs whose earnings data is missing or incomplete.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct Gap {
    /// The first of the consecutive epochs whose earnings data is missing or incomplete.
    pub epoch: u64,
    /// The start of the first epoch with missing or incomplete earnings data, in Unix seconds.
    pub time: u64,
    pub epochs: u64,
}

/// Reward amounts and duty counts, summed over a set of validators and epochs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Totals {
    /// Consensus rewards for attestations, sync committees and blocks, minus the penalties for those duties.
    pub earned_gwei: i64,
    /// The consensus rewards that would have been earned with no losses. A missed block's value is an estimate.
    pub possible_gwei: i64,
    /// The part of `earned_gwei` for sync committees.
    pub sync_gwei: i64,
    /// The part of `earned_gwei` for blocks.
    pub block_gwei: i64,
    /// Execution rewards paid to the fee recipient. The amount is verified on chain where possible, and otherwise is what this node's
    /// beacon node reported. Not included in `earned_gwei`, which covers only consensus rewards.
    pub execution_reported_gwei: i64,
    /// Execution rewards for blocks whose value this node could only estimate. Not included in `earned_gwei`.
    pub execution_estimated_gwei: i64,
    pub attestations: i64,
    pub included: i64,
    /// The number of attestations that could have earned a head reward. The chain pays no head rewards during an inactivity leak, so
    /// attestations from such a period are not counted.
    pub heads_due: i64,
    /// The number of attestations that had the correct head and were included in the next slot.
    pub correct_heads: i64,
    pub blocks: i64,
    pub missed_blocks: i64,
    /// The execution rewards that this node has verified on the chain as paid to the fee recipient. They are also counted in
    /// `execution_reported_gwei`.
    pub verified_fees_gwei: i64,
    /// The execution rewards that the fee recipient was owed but did not receive. Not included in `possible_gwei`, which covers only
    /// consensus rewards.
    pub lost_fees_gwei: i64,
    /// The number of blocks on the chain whose execution rewards this node could neither find nor estimate.
    pub blocks_with_unknown_fees: i64,
}

impl Totals {
    /// The names of the stored fields, which are also their column names in the database and in CSV.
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

    /// Returns the stored fields in the order of `NAMES`.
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
        self.blocks_with_unknown_fees =
            self.blocks_with_unknown_fees.saturating_add(other.blocks_with_unknown_fees);
    }

    /// Returns earned rewards as a percentage of possible rewards. Negative if penalties outweigh rewards, and `None` if no reward was
    /// possible.
    pub fn earned_percent(&self) -> Option<f64> {
        percent(self.earned_gwei, self.possible_gwei)
    }

    pub fn included_percent(&self) -> Option<f64> {
        percent(self.included, self.attestations)
    }

    pub fn correct_heads_percent(&self) -> Option<f64> {
        percent(self.correct_heads, self.heads_due)
    }
}

/// The cluster's totals for a range of days, and how complete the data is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Period {
    #[serde(flatten)]
    pub totals: Totals,
    pub known_epochs: u64,
    /// The number of epochs with missing or incomplete data. The totals omit whatever is unknown about them.
    pub gap_epochs: u64,
}

impl Period {
    pub fn of(days: &[Day]) -> Period {
        let mut sum = Period::default();
        for Day { period, .. } in days {
            sum.totals.add(period.totals);
            sum.known_epochs += period.known_epochs;
            sum.gap_epochs += period.gap_epochs;
        }
        sum
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Day {
    /// The date, as in `2026-11-21`.
    pub date: String,
    /// The start of the day, in Unix seconds.
    pub time: u64,
    #[serde(flatten)]
    pub period: Period,
    pub source: Source,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Source {
    /// This node collected them.
    #[default]
    Own,
    /// They come from another operator's export.
    Imported,
    Missing,
}

impl Source {
    pub fn name(self) -> &'static str {
        match self {
            Source::Own => "own",
            Source::Imported => "imported",
            Source::Missing => "missing",
        }
    }
}

/// The rewards paid in one epoch: for its blocks and sync committee messages, and for the previous epoch's attestations.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct EpochEarnings {
    pub epoch: u64,
    /// The epoch's start time, in Unix seconds.
    pub time: u64,
    pub is_gap: bool,
    /// The consensus rewards earned, net of penalties.
    pub earned_gwei: i64,
    /// The consensus rewards that would have been earned with no losses.
    pub possible_gwei: i64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct ValidatorEarnings {
    pub index: u64,
    pub public_key: GroupKey,
    /// The sums of this validator's duties and rewards over the reported period.
    #[serde(flatten)]
    pub totals: Totals,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Proposal {
    pub slot: u64,
    /// The slot's start time, in Unix seconds.
    pub time: u64,
    pub validator: u64,
    /// Whether the block is missing from the chain. A [`Loss`] with the same slot gives the reason.
    pub is_missed: bool,
    /// The block's consensus reward. `None` if the block was missed, or if the beacon node did not report the reward.
    pub consensus_gwei: Option<i64>,
    /// The amount that the payload pays the fee recipient, if this node knows or can estimate it.
    pub execution_gwei: Option<i64>,
    /// Whether `execution_gwei` is only an estimate. Two examples:
    ///
    /// - The cluster chose another node's block, so this node uses the value of a block that it fetched itself.
    /// - The chain shows a transfer to the fee recipient, but not whether the transfer succeeded. The amount is then an upper bound.
    pub is_execution_estimated: bool,
    /// Whether this node has verified on the chain that the fee recipient received the amount in the `execution_gwei` field.
    pub is_execution_verified: bool,
    /// The proposal's timeline as this node observed it: when the block was requested, agreed on, signed and published. `None` if the node
    /// has no record of it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub steps: Option<BlockSteps>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum PaidDuty {
    /// Attesting, which each active validator does once per epoch.
    Attestation,
    SyncMessage,
    Block,
}

impl PaidDuty {
    pub fn noun(self) -> &'static str {
        match self {
            PaidDuty::Attestation => "attestation",
            PaidDuty::SyncMessage => "sync committee message",
            PaidDuty::Block => "block",
        }
    }
}

/// A group of duties in one epoch that earned less than the maximum reward. They have the same reason for the loss, and the same set of
/// operators who did not take part.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Loss {
    /// The slot of the earliest duty that this `Loss` covers.
    ///
    /// The chain reports attestation rewards per epoch, so an attestation's slot comes from this node's own records. If the node has no
    /// such record, for example because it was offline, the epoch's first slot is used.
    pub slot: u64,
    /// The start time of `slot`, in Unix seconds.
    pub time: u64,
    /// The kind of duty that lost rewards: attestation, sync committee message or block proposal.
    pub duty: PaidDuty,
    /// How many duties earned less than the maximum reward for this `reason`. A `Loss` groups such duties within one epoch.
    pub count: u64,
    /// The index of the validator that lost the rewards. `None` unless all duties grouped in this `Loss` belong to one validator.
    pub validator: Option<u64>,
    /// The maximum reward for the duties in this group, minus what they earned.
    pub lost_gwei: i64,
    pub reason: String,
    /// The names of the operators who did not take part in the duty, as observed by this node.
    pub missing: Vec<String>,
}

/// The rewards lost to one cause, summed over all duties that have the same failure reason and the same set of absent operators.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Cause {
    /// A description of the affected duties, such as `1 block, 2 attestations`.
    pub what: String,
    /// The machine-readable code for why these duties lost rewards. It is `too_few_nodes` if they failed because too few of the cluster's
    /// nodes took part.
    pub reason: String,
    pub why: &'static str,
    /// The names of the operators who did not sign these duties or were offline for them, as seen by this node.
    pub missing: Vec<String>,
    /// The Unix time of the first duty that lost rewards for this reason.
    pub since: u64,
    /// The Unix time, in seconds, of the latest duty that lost rewards for this reason.
    pub time: u64,
    /// The index of the validator that lost the rewards. `None` unless all duties in this group belong to one validator.
    pub validator: Option<u64>,
    /// The maximum possible rewards minus the earned rewards, summed over the duties in this group.
    pub lost_gwei: i64,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Participation {
    pub name: String,
    /// The operator's zero-based index in the current cluster lock, or `None` if they have left the cluster.
    pub position: Option<usize>,
    /// The public key of the operator's node, in hex. It identifies the operator across cluster changes.
    pub node_key: String,
    /// The number of attestations that this operator was expected to sign. These are the cluster's attestations for which this node
    /// received a quorum of partial signatures while the operator was a member.
    pub attestations: i64,
    /// How many of the attestations counted in the `attestations` field the operator signed. A partial signature counts only if it reached
    /// this node within one epoch of the attestation's slot.
    pub signed: i64,
    /// How many of the cluster's duties lost rewards while this operator was absent from them. A duty lost rewards if it earned less than
    /// the maximum. The operator was absent if the local node did not see them take part in that duty.
    pub missing_in_losses: i64,
}

impl Participation {
    /// Returns the percentage of the cluster's attestations that the operator signed: `signed` out of `attestations`. `None` if there were
    /// none.
    pub fn percent(&self) -> Option<f64> {
        percent(self.signed, self.attestations)
    }
}

fn percent(part: i64, whole: i64) -> Option<f64> {
    (whole > 0).then(|| part as f64 * 100.0 / whole as f64)
}
