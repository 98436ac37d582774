//! What an operator must know before approving post-quantum keys.

use cluster::words::{count, duration, size};
use cluster::{Lock, Roster};
use eth::Spec;
use threshold_xmss::{Plan, Size};

const MAINNET_EPOCH_MS: u64 = 384_000;
pub const YEAR_S: u64 = 365 * 86_400;

pub fn epoch_ms(spec: Option<&Spec>) -> u64 {
    spec.map_or(MAINNET_EPOCH_MS, |spec| spec.slot_duration_ms * spec.slots_per_epoch)
}

/// How long the plan's keys last if they sign as often as `size` says.
pub fn lifetime_s(plan: &Plan, size: Size, spec: Option<&Spec>) -> u64 {
    size.epochs_of(plan.leaves) * epoch_ms(spec) / 1_000
}

fn lifetime(plan: &Plan, size: Size, spec: Option<&Spec>) -> String {
    match lifetime_s(plan, size, spec) {
        seconds if seconds >= 2 * YEAR_S => format!("{:.1} years", seconds as f64 / YEAR_S as f64),
        seconds => duration(seconds),
    }
}

pub fn lines(plan: &Plan, lock: &Lock, roster: &Roster, spec: Option<&Spec>) -> Vec<String> {
    let (operators, stock) = (lock.definition.operators.len(), plan.stock_bytes());
    let duties = match plan.size {
        Size::Small => "outside the core",
        Size::Core => "in the core, without payload votes",
        Size::PayloadVotes => "in the core, with payload votes",
        Size::TestNetwork => "on a test network",
    };

    vec![
        format!("dealer     {}", roster.name(plan.dealer)),
        format!("threshold  {} of {operators} operators", qbft::quorum(operators)),
        format!(
            "lifetime   {} from today, {duties} ({} for each key)",
            lifetime(plan, plan.size, spec),
            count(plan.leaves, "signature")
        ),
        format!("disk       {} at each operator", size(stock)),
        format!(
            "traffic    the dealer uploads up to {}, and each other operator downloads {}",
            size(stock * (operators as u64 - 1)),
            size(stock)
        ),
    ]
}

pub fn warnings(plan: &Plan, roster: &Roster, spec: Option<&Spec>) -> Vec<String> {
    let mut warnings = vec![format!(
        "the machine of {} will SEE THE FULL KEYS while it makes them, and a registered key can never be changed after Izar",
        roster.name(plan.dealer)
    )];

    if lifetime_s(plan, Size::Core, spec) < 2 * YEAR_S {
        warnings.push(format!(
            "nobody knows yet which validators will be in the core. There, these keys are used up after {}, and the validator must exit",
            lifetime(plan, Size::Core, spec)
        ));
    }
    warnings.push(
        "the operators of these keys cannot be changed yet, and no cryptographer has reviewed this protocol"
            .to_owned(),
    );
    warnings
}
