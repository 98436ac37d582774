//! Detects when recent attestations earn too little of their possible reward. Thresholds are measured in attestations rather than time, so
//! the same rule works for one validator and for a thousand.
//!
//! The rule is a cumulative sum (CUSUM; Page, 1954). An epoch that loses more than usual starts a *stretch*. Over that stretch, the losses
//! above the usual rate are added up and compared with a threshold. A large loss therefore shows within a few duties, and a small one
//! within a day.

use eth::Epoch;

/// The number of recent epochs that are checked for low attestation rewards: two days on mainnet.
pub const ASSESSED_EPOCHS: u64 = 450;

/// One attestation's full reward. Losses are measured in thousandths of this reward. A missed attestation is a loss of 1,740: the reward of
/// 1,000, plus 740 in penalties.
const WHOLE: i64 = 1_000;

/// The highest average loss per attestation that still counts as normal, in thousandths of the ideal reward. So 40 means 4%.
const USUAL_LOSS: i64 = 40;

/// The total loss that triggers a low-rewards warning: the reward for four attestations.
///
/// The total covers a period that starts with an epoch that loses more than 4% of its reward. Only losses beyond 4% count, and an epoch
/// that loses less reduces the total. The period's two worst epochs are left out, so that a single incident, which can span two epochs, is
/// not reported.
///
/// For example, a missed attestation costs about 1.7 rewards, including penalties. With one validator, a warning therefore takes at least
/// five misses: two are left out, and the other three add up to 5.1.
const POOR_EXCESS: i64 = 4 * WHOLE;

/// Sets how many good epochs in a row are needed to clear a low-rewards warning, as a multiple of the average interval between poor epochs.
/// For example, if every fifth epoch was poor, 15 good ones are needed. So a pause between bursts of losses does not look like a recovery.
///
/// The `RECOVERY` condition must also be met.
const GAP_FACTOR: usize = 3;

/// The recovery score that must be reached to clear a low-rewards warning, in thousandths of an attestation's reward.
///
/// The score rises while current losses are below a third of the average for the low-rewards period. Otherwise the score falls, but not
/// below zero. Each attestation scores the average loss minus three times its own loss. So if the average loss is 10%, a perfect
/// attestation scores 100.
///
/// Clearing the warning also takes enough good epochs in a row (see `GAP_FACTOR`).
const RECOVERY: i64 = 10 * WHOLE;

/// The maximum weight of one epoch when reward losses are summed. An epoch adds its average loss per attestation, multiplied by the number
/// of attestations up to this limit.
///
/// Attestations in the same slot succeed or fail together. Without the limit, one bad slot in a large cluster would count as many separate
/// failures. An epoch has 32 slots, so it provides at most 32 independent results.
const MOST_DUTIES: i64 = 32;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct EpochRewards {
    pub epoch: Epoch,
    /// The number of attestations due from the cluster's unslashed validators, whether or not the chain included them.
    pub attestations: i64,
    /// The reward that the attestations would have earned without any loss.
    pub possible_gwei: i64,
    /// How much less the attestations earned than the ideal reward, including penalties.
    ///
    /// Losses that the cluster could not avoid are left out. Those are rewards that less than 80% of the network earned, and rewards that
    /// empty slots made impossible.
    pub lost_gwei: i64,
}

impl EpochRewards {
    /// Returns the average loss per attestation, in thousandths of the ideal reward. Penalties can take it above 1,000.
    fn loss(&self) -> i64 {
        (self.lost_gwei.saturating_mul(WHOLE) / self.possible_gwei.max(1)).clamp(0, 2 * WHOLE)
    }
}

/// An assessment of recent attestation rewards, based on the node's record of what the chain paid.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Earning {
    /// The number of epochs whose attestation rewards were checked for losses. Epochs with no attestations due or no possible reward do not
    /// count.
    pub epochs: usize,
    /// The size of the loss, if attestation rewards are persistently low enough to warn the operator. Otherwise `None`.
    ///
    /// `POOR_EXCESS` defines when the warning starts. `RECOVERY` and `GAP_FACTOR` define when rewards count as having recovered.
    pub shortfall: Option<Shortfall>,
    /// The size of a persistent loss of attestation rewards, assuming that the latest outage is over. `None` if the loss is then too small
    /// for a warning. Use this field instead of `shortfall` when the validators have just resumed attesting.
    ///
    /// An outage has its own alert, so a finished outage counts as only one lost epoch. But reward data lags by a few epochs. Until the
    /// data shows the recovery, `shortfall` still counts every epoch of the outage.
    pub shortfall_after_stop: Option<Shortfall>,
}

/// An ongoing loss of attestation rewards that is large enough to warn the operator about (see `POOR_EXCESS`).
///
/// The figures cover all the cluster's validators, from the epoch in which rewards dropped to the latest epoch with reward data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Shortfall {
    /// How many attestations were due since rewards dropped, whether or not they were missed. For an outage that is over, only the
    /// attestations of its first epoch are counted.
    pub attestations: u64,
    /// The percentage of the possible attestation rewards that the validators lost during this period of low rewards. Capped at 100,
    /// although penalties can make the real loss larger.
    pub lost_percent: i64,
}

#[derive(Default)]
struct Stretch {
    attestations: u64,
    duties: i64,
    lost: i64,
    epochs: usize,
    poor_epochs: usize,
    good_epochs_in_a_row: usize,
    /// The losses of the two worst epochs in this period, smaller first. They are subtracted from the period's total loss before that total
    /// is compared with `POOR_EXCESS`. So one incident, which can span two epochs, does not trigger a warning.
    ///
    /// An epoch's entry is its average loss beyond `USUAL_LOSS`, times its number of attestations. An epoch counts as at most 32
    /// attestations (`MOST_DUTIES`).
    worst_excesses: [i64; 2],
    spared: i64,
    is_poor: bool,
}

impl Stretch {
    fn add(&mut self, rewards: &EpochRewards) {
        let duties = rewards.attestations.min(MOST_DUTIES);
        let loss = rewards.loss();
        self.attestations = self.attestations.saturating_add(rewards.attestations.unsigned_abs());
        self.epochs += 1;
        self.duties += duties;
        self.lost += duties * loss;
        self.worst_excesses[0] = self.worst_excesses[0].max(duties * (loss - USUAL_LOSS));
        self.worst_excesses.sort_unstable();

        // Only losses below a third of the stretch's rate speak for a recovery.
        self.spared = (self.spared + duties * (self.lost / self.duties - 3 * loss)).max(0);
        if loss > USUAL_LOSS {
            self.poor_epochs += 1;
            self.good_epochs_in_a_row = 0;
        } else {
            self.good_epochs_in_a_row += 1;
        }

        let excess = self.lost - self.duties * USUAL_LOSS;
        // A loss that comes in bursts has not ended just because it is in one of its usual gaps.
        let usual_gap = (self.epochs - self.good_epochs_in_a_row) / self.poor_epochs.max(1);
        let has_recovered =
            self.is_poor && self.spared >= RECOVERY && self.good_epochs_in_a_row >= GAP_FACTOR * usual_gap;
        if excess <= 0 || has_recovered {
            *self = Stretch::default();
        } else if excess - self.worst_excesses.iter().sum::<i64>() > POOR_EXCESS {
            self.is_poor = true;
        }
    }
}

impl Earning {
    /// Checks whether the attestation rewards in `epochs` are persistently below normal. If they are, the result's `shortfall` gives the
    /// loss. `epochs` must be ordered oldest first.
    pub fn of(epochs: &[EpochRewards]) -> Earning {
        let paid: Vec<_> = epochs.iter().filter(|it| it.attestations > 0 && it.possible_gwei > 0).collect();
        Earning {
            epochs: paid.len(),
            shortfall: shortfall(&paid, false),
            shortfall_after_stop: shortfall(&paid, true),
        }
    }
}

fn shortfall(paid: &[&EpochRewards], has_latest_stop_ended: bool) -> Option<Shortfall> {
    // A stop that is over has had its own alarm. It counts as one lost epoch, however long it has lasted.
    let mut stretch = Stretch::default();
    let mut runs =
        paid.chunk_by(|earlier, later| earlier.loss() >= WHOLE && later.loss() > USUAL_LOSS).peekable();
    while let Some(run) = runs.next() {
        let is_over = runs.peek().is_some() || has_latest_stop_ended;
        let counted = if is_over { &run[..1] } else { run };
        for rewards in counted {
            stretch.add(rewards);
        }
    }

    stretch.is_poor.then(|| Shortfall {
        attestations: stretch.attestations,
        lost_percent: (100 * stretch.lost / (stretch.duties * WHOLE)).min(100),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const MISSED: i64 = 174;
    const WRONG_HEAD: i64 = 26;

    /// The epochs after which there is a finding, if each loses so many percent.
    fn poor_epochs(attestations: i64, percents: &[i64]) -> Vec<usize> {
        let epochs: Vec<_> = percents
            .iter()
            .map(|lost| EpochRewards { epoch: Epoch(0), attestations, possible_gwei: 100, lost_gwei: *lost })
            .collect();
        (1..=epochs.len()).filter(|end| Earning::of(&epochs[..*end]).shortfall.is_some()).collect()
    }

    #[test]
    fn a_lasting_loss_is_found_within_a_day_and_stays_found() {
        let one_in_17 = [[MISSED].as_slice(), &[0; 16]].concat();
        for pattern in [&[10][..], &[WRONG_HEAD, 0], &[MISSED, 0, 0], &[MISSED], &one_in_17] {
            let poor = poor_epochs(1, &pattern.repeat(450)[..450]);
            assert!(poor[0] < 130 && poor.len() == 451 - poor[0], "{pattern:?}: {poor:?}");
        }
    }

    #[test]
    fn a_thousand_validators_show_a_loss_and_its_end_within_three_epochs() {
        assert_eq!(poor_epochs(1_000, &[WRONG_HEAD, WRONG_HEAD, WRONG_HEAD, 0, 0, 0, 0]), [3, 4, 5]);
    }

    #[test]
    fn the_same_small_loss_is_found_at_any_size_also_if_it_comes_in_bursts() {
        let one_in_17 = [[MISSED].as_slice(), &[0; 16]].concat();
        for validators in [1, 4, 32, 1_000] {
            for pattern in [&[10][..], &[50, 0, 0, 0, 0], &one_in_17] {
                assert!(
                    !poor_epochs(validators, &pattern.repeat(225)[..225]).is_empty(),
                    "{validators}: {pattern:?}"
                );
            }
        }
    }

    #[test]
    fn one_incident_is_no_finding_once_it_is_over() {
        for validators in [1, 1_000] {
            assert!(poor_epochs(validators, &[0, 50, MISSED, 0, 0, 6, 0, 7]).is_empty());

            let stop = [[50].as_slice(), &[MISSED; 20], &[50, 0, 0]].concat();
            assert_eq!(poor_epochs(validators, &stop).last(), Some(&22));
        }
    }

    #[test]
    fn a_stop_loses_all_rewards_at_most_and_is_no_shortfall_once_it_has_ended() {
        let missed = EpochRewards { epoch: Epoch(0), attestations: 1, possible_gwei: 100, lost_gwei: MISSED };
        let earning = Earning::of(&[missed; 6]);
        assert_eq!(earning.shortfall, Some(Shortfall { attestations: 6, lost_percent: 100 }));
        assert_eq!(earning.shortfall_after_stop, None);

        let wrong_heads = Earning::of(&[EpochRewards { lost_gwei: WRONG_HEAD, ..missed }; 40]);
        assert_eq!(wrong_heads.shortfall_after_stop, Some(Shortfall { attestations: 40, lost_percent: 26 }));
    }

    #[test]
    fn an_epoch_without_attestations_or_possible_rewards_does_not_count() {
        let epochs = [(1, 100), (0, 100), (1, 0)].map(|(attestations, possible_gwei)| EpochRewards {
            epoch: Epoch(0),
            attestations,
            possible_gwei,
            lost_gwei: 0,
        });
        assert_eq!(Earning::of(&epochs).epochs, 1);
    }
}
