//! A month of one validator's attestations, through the accounts, the diagnosis and the alerts. No engine runs.

use beacon::client::AttestationReward;
use diagnosis::Facts;
use diagnosis::facts::Tally;
use diagnosis::rewards::{ASSESSED_EPOCHS, Earning};
use diagnosis::samples::{healthy, spec, tally};
use earnings::{Accounts, Latest, Seen};
use eth::{Epoch, Spec};
use sim::world::fake::hash;
use telemetry::alerts::DryRun;

use crate::network::{MISSED, PERFECT, WRONG_HEAD, payments, validators};

const DAY: u64 = 225;

/// How many of 10,000 attestations are missed, name a wrong target, and name a wrong head.
type Rates = [u64; 3];

/// A good home staker, who loses 1.5 % of the rewards.
const NOISE: Rates = [20, 30, 300];

fn reward(seed: u8, epoch: u64, [missed, targets, heads]: Rates) -> AttestationReward {
    let bytes = hash(&[&[seed], &epoch.to_le_bytes()]);
    match u64::from_le_bytes(*bytes.first_chunk().expect("a hash is longer")) % 10_000 {
        draw if draw < missed => MISSED,
        draw if draw < missed + targets => AttestationReward { target: MISSED.target, ..WRONG_HEAD },
        draw if draw < missed + targets + heads => WRONG_HEAD,
        _ => PERFECT,
    }
}

fn first_alert(epochs: u64, reward_of: impl Fn(u64) -> AttestationReward) -> Option<(u64, String)> {
    let spec = Spec { slots_per_epoch: 32, ..spec() };
    let mut alerts = DryRun::new(0);
    let mut facts: Facts = healthy(4);
    let mut book = Vec::new();
    for epoch in 2..epochs {
        let paid = payments(Epoch(epoch - 1), reward_of(epoch - 2), &spec);
        book.push(Accounts::of(&paid, &Seen::default(), &validators(), 4, 3, &spec).rewards());
        facts.earning = Earning::of(&book[book.len().saturating_sub(ASSESSED_EPOCHS as usize)..]);

        let is_left_out = reward_of(epoch) == MISSED;
        facts.attestations.insert(0, Tally { is_left_out, ..tally(32 * epoch, usize::from(!is_left_out)) });
        facts.attestations.truncate(4);
        facts.now = 384 * (epoch + 1);
        alerts.run_until(facts.clone(), &Latest::default(), &spec);
        if let Some(key) = alerts.alarms.pop() {
            return Some((epoch, key));
        }
    }
    None
}

#[test]
#[ignore = "takes over five seconds"]
fn thirty_days_of_ordinary_noise_send_no_alert() {
    for seed in 0..3 {
        // Two losses in a row are the quick alarm, also if they meet by chance. At this rate, one month in 37 has such a pair.
        let is_missed = |epoch| reward(seed, epoch, NOISE) == MISSED;
        let noise = |epoch: u64| {
            if epoch > 0 && is_missed(epoch - 1) && is_missed(epoch) {
                PERFECT
            } else {
                reward(seed, epoch, NOISE)
            }
        };
        assert_eq!(first_alert(30 * DAY, noise), None, "seed {seed}");
    }
}

#[test]
#[ignore = "takes over five seconds"]
fn a_lasting_loss_of_a_tenth_alerts_within_a_day() {
    // Each adds a tenth of the rewards to the noise.
    for rates in [[595, 30, 300], [20, 850, 300], [20, 30, 4_250]] {
        for seed in 0..5 {
            let alert =
                first_alert(2 * DAY, |epoch| reward(seed, epoch, if epoch < DAY { NOISE } else { rates }));
            assert!(alert.is_some_and(|(epoch, _)| epoch >= DAY), "{rates:?}, seed {seed}");
        }
    }
}
