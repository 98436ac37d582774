//! Warns that a validator still has deposits in the chain's queue, which its balance does not include yet. The warning is shown before the
//! user confirms an exit, a withdrawal, a consolidation or a switch to compounding.

use cluster::GroupKey;
use cluster::words::eth;

use super::facts::{Facts, named};
use super::rules::sum;

/// Explains what happens to a queued deposit if its validator exits, or is the source of a consolidation.
pub(super) const PAID_BACK: &str = "It will earn nothing: the chain holds it until the validator has exited, then pays it to the withdrawal address.";

/// Explains a queued deposit to the user, if its validator is neither exiting nor being consolidated into another. The text follows a
/// warning such as "32 ETH for validator 7 is still in the deposit queue."
pub(super) const ADDED_LATER: &str = "It is not included in the balance yet.";

/// Returns a warning about the queued deposits for these validators, if any. `fate` explains what will happen to the deposits.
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
