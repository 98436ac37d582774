//! What an operator must know before approving post-quantum keys.

use cluster::words::{count, duration, size};
use cluster::{Lock, Roster};
use eth::Spec;
use threshold_xmss::{Plan, Size};

const MAINNET_EPOCH_MS: u64 = 384_000;
pub const YEAR_S: u64 = 365 * 86_400;

pub const DEFAULT_UPLOAD_MBIT: u32 = 10;

/// What each operator uploads for a leaf without a dealer, in a cluster of any size.
const LEAF_BYTES: u64 = 1_000_000;

/// For the audit, the backups, the owner's transaction and its finality.
const REGISTRATION_S: u64 = 2 * 86_400;

/// The nodes rest for half of each slot in which one of the cluster's `validators` attests.
fn making_s(leaves: u64, validators: usize) -> u64 {
    leaves * LEAF_BYTES * 8 / (u64::from(DEFAULT_UPLOAD_MBIT) * 1_000_000) * 64
        / (64 - validators.min(32) as u64)
}

/// Returns a warning if the keys would not be ready in `seconds`, when `what` happens. It names a size that would be.
pub fn too_slow(
    plan: &Plan,
    validators: usize,
    (seconds, what): (u64, &str),
    spec: Option<&Spec>,
) -> Option<String> {
    let (keys, available_s) =
        (plan.validators.len() as u64, seconds.saturating_sub(REGISTRATION_S.min(seconds / 2)));
    let fits = |leaves: u32| making_s(keys * u64::from(leaves), validators) <= available_s;
    if plan.dealer.is_some() || fits(plan.leaves) {
        return None;
    }

    let of_days = |days: &u64| plan.size.leaves_for(days * 86_400_000 / epoch_ms(spec));
    let choices = [
        (30..=4_000).rev().find(|days| fits(of_days(days))).map(|days| format!("--lifetime-days {days}")),
        fits(Size::Small.leaves_for(Size::Small.default_epochs())).then(|| "--size small".to_owned()),
        Some("--dealer".to_owned()),
    ];
    Some(format!(
        "THESE KEYS MAY BE TOO LATE: {what} in {}. Every operator can raise --pq-upload-mbit, or suggest them with {}",
        duration(seconds),
        Vec::from_iter(choices.into_iter().flatten()).join(" or ")
    ))
}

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

    let traffic = match plan.dealer {
        Some(_) => format!(
            "the dealer uploads up to {}, and each other operator downloads {}",
            size(stock * (operators as u64 - 1)),
            size(stock)
        ),
        None => format!(
            "each operator uploads {}, which takes {} at the default --pq-upload-mbit {DEFAULT_UPLOAD_MBIT}",
            size(plan.all_leaves() * LEAF_BYTES),
            duration(making_s(plan.all_leaves(), lock.validators.len()))
        ),
    };

    vec![
        format!(
            "dealer     {}",
            plan.dealer
                .map_or("none, so nobody sees the keys".to_owned(), |dealer| roster.name(dealer).to_string())
        ),
        format!("threshold  {} of {operators} operators", qbft::quorum(operators)),
        format!(
            "lifetime   {} from today, {duties} ({} for each key)",
            lifetime(plan, plan.size, spec),
            count(plan.leaves, "signature")
        ),
        format!("disk       {} at each operator", size(stock)),
        format!("traffic    {traffic}"),
    ]
}

pub fn warnings(plan: &Plan, roster: &Roster, spec: Option<&Spec>) -> Vec<String> {
    let mut warnings = Vec::from_iter(plan.dealer.map(|dealer| {
        format!(
            "the machine of {} will SEE THE FULL KEYS while it makes them, and a registered key can never be changed after Izar",
            roster.name(dealer)
        )
    }));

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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_that_would_be_late_get_a_size_that_is_not() {
        let plan = Plan {
            dealer: None,
            validators: vec![eth::PublicKeyBytes([1; 48])],
            joining: Default::default(),
            size: Size::Core,
            leaves: 280_000,
            first_epoch: 0,
            vrf_first_slot: 0,
            vrf_slots: 1,
        };
        let warning = |plan: &Plan, days: u64| too_slow(plan, 13, (days * 86_400, "Izar begins"), None);

        assert_eq!(warning(&plan, 6), None);
        assert_eq!(warning(&Plan { dealer: Some(0), ..plan.clone() }, 1), None);
        assert!(
            warning(&plan, 4)
                .is_some_and(|it| it.ends_with("with --lifetime-days 673 or --size small or --dealer"))
        );
        assert_eq!(warning(&Plan { leaves: Size::Core.leaves_for(673 * 225), ..plan }, 4), None);
    }
}
