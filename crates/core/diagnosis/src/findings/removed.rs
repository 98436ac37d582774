//! Findings about validators that have left the cluster, and of which this node still has key shares.

use cluster::GroupKey;
use cluster::words::count;

use crate::explanation::first_keys;
use crate::facts::Facts;
use crate::removed::RemovedState;
use crate::status::{Finding, Level, Subject};

fn keys(facts: &Facts, is_wanted: impl Fn(RemovedState) -> bool) -> Option<Vec<GroupKey>> {
    let wanted =
        facts.removed.iter().flat_map(|all| all.iter()).filter(|validator| is_wanted(validator.state));
    Some(Vec::from_iter(wanted.map(|validator| validator.public_key))).filter(|keys| !keys.is_empty())
}

pub(super) fn silent(facts: &Facts) -> Option<Finding> {
    let keys = keys(facts, |state| state == RemovedState::Silent)?;

    let title = format!("Nobody attests for {}", count(keys.len(), "removed validator"));
    let consequence = "An active validator loses ETH in every epoch that it misses.";
    let step = "Hand each one over with `phalanx keys export`, and have its recipient start it. Or exit it with `phalanx exit sign`.";
    let cause = format!("nobody attests for {} since the cluster has removed it", first_keys(keys.iter()));
    Some(Finding::new(Subject::RemovedValidator, Level::Poor, &title, consequence, step).because(&cause))
}

pub(super) fn needless_shares(facts: &Facts) -> Option<Finding> {
    let keys = keys(facts, RemovedState::is_settled)?;

    let title = format!("Key shares of {} can be deleted", count(keys.len(), "removed validator"));
    let consequence = "A threshold of these key shares gives the full key.";
    let step =
        "Once the new holder has a backup, or the validator has exited, run `phalanx keys drop-removed`.";
    Some(Finding::new(Subject::RemovedShares, Level::Poor, &title, consequence, step))
}
