//! Deposits that still wait in the chain's queue. Every screen before a step that cannot be undone names them.

use cluster::GroupKey;
use cluster::words::eth;

use super::facts::{Facts, named};
use super::rules::sum;

/// What becomes of a deposit for a validator that exits, or is the source of a consolidation.
pub(super) const PAID_BACK: &str = "It will earn nothing: the chain holds it until the validator has exited, then pays it to the withdrawal address.";

/// What becomes of a deposit for a validator that stays.
pub(super) const ADDED_LATER: &str = "It is not included in the balance yet.";

/// Names the deposits that wait for these validators. `fate` says what becomes of them.
pub(super) fn queued_top_ups(facts: &Facts, keys: &[GroupKey], fate: &str) -> Option<String> {
    let Some(top_ups) = &facts.top_ups else {
        return Some("The beacon node did not report whether more deposits are queued.".to_owned());
    };
    let waiting = keys.iter().filter_map(|key| Some((facts.validators.get(key)?.index, *top_ups.get(key)?)));
    let (indices, amounts): (Vec<_>, Vec<_>) = waiting.unzip();
    if indices.is_empty() {
        return None;
    }
    Some(format!(
        "Warning: {} ETH for {} is still in the deposit queue. {fate}",
        eth(sum(amounts)),
        named(indices)
    ))
}
