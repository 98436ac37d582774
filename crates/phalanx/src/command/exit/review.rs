//! Which exits can be signed, and what an operator sees before that, for `phalanx exit sign` and for suggestions.

use anyhow::{bail, ensure};
use cluster::words::count;
use cluster::{GroupKey, Lock};
use eth::{Epoch, ValidatorIndex, VoluntaryExit};
use remedy::Explanation;
use staking::chain_view::{ChainView, Validator, ValidatorStatus};

use super::forecast::forecast;

/// The named validators that can exit, with their indices. The others are listed and left out.
pub(in crate::command) fn able(
    lock: &Lock,
    chain: &ChainView,
    is_named: impl Fn(&GroupKey) -> bool,
    can_wait: bool,
) -> anyhow::Result<Vec<(GroupKey, ValidatorIndex)>> {
    let mut able = Vec::new();
    let mut left_out = Vec::new();
    for key in lock.validators.iter().map(|validator| validator.group_key).filter(is_named) {
        let known = chain.validators.get(&key).ok_or_else(|| "is not on the chain yet".to_owned());
        match known.and_then(|known| obstacle(known, chain, can_wait).map_or(Ok(known.index), Err)) {
            Ok(index) => able.push((key, index)),
            Err(why) => left_out.push(format!("  {key} {why}")),
        }
    }
    if able.is_empty() && left_out.is_empty() {
        let count = count(lock.validators.len(), "validator");
        bail!("none of the cluster's {count} matches; `phalanx exit list` shows them");
    }
    if able.is_empty() {
        eprintln!("{}", left_out.join("\n"));
        bail!("there is nothing to sign");
    }
    if !left_out.is_empty() {
        eprintln!("{} cannot exit now:\n{}", count(left_out.len(), "validator"), left_out.join("\n"));
    }
    Ok(able)
}

/// Refuses exits for an epoch that is still to come.
pub(super) fn require_begun(epoch: Epoch, chain: &ChainView) -> anyhow::Result<()> {
    ensure!(
        epoch <= chain.epoch(),
        "epoch {epoch} has not begun; the current one is {}. Beacon nodes accept no exits for later epochs",
        chain.epoch()
    );
    Ok(())
}

/// Refuses exits that another operator has made up for an epoch to come, or with indices that this one's beacon node does not confirm.
pub(in crate::command) fn require_indices(
    exits: &[(GroupKey, VoluntaryExit)],
    chain: &ChainView,
) -> anyhow::Result<()> {
    for (key, VoluntaryExit { epoch, validator_index }) in exits {
        require_begun(*epoch, chain)?;
        ensure!(
            chain.validators.get(key).is_some_and(|known| known.index == *validator_index),
            Explanation::new(format!(
                "the suggestion says that {key} has the index {validator_index}, but your beacon \
                 node does not"
            ))
            .help("If that is synced, decline the suggestion")
        );
    }
    Ok(())
}

/// Compares the exits that another operator has made up with this one's own beacon node. Returns a warning for each validator that
/// cannot exit now.
pub(in crate::command) fn compare(
    exits: &[(GroupKey, VoluntaryExit)],
    chain: &ChainView,
) -> anyhow::Result<Vec<String>> {
    require_indices(exits, chain)?;
    let unable = |(key, exit): &(GroupKey, VoluntaryExit)| {
        Some(format!(
            "validator {} {}",
            exit.validator_index,
            obstacle(chain.validators.get(key)?, chain, false)?
        ))
    };
    let mut warnings: Vec<String> = exits.iter().filter_map(unable).collect();
    ensure!(
        warnings.len() < exits.len(),
        "there is nothing to sign: {}",
        warnings.first().map_or("", String::as_str)
    );
    if !warnings.is_empty() {
        warnings.push(
            "your approval signs these exits too, and the nodes publish each as soon as the chain takes it"
                .to_owned(),
        );
    }
    Ok(warnings)
}

/// Why a validator's exit cannot be signed now, if so. A file can wait until the chain accepts the exit. Nodes of
/// Charon and of earlier releases give up when a beacon node refuses it.
fn obstacle(validator: &Validator, chain: &ChainView, can_wait: bool) -> Option<String> {
    use ValidatorStatus::{
        ActiveExiting, ActiveOngoing, ActiveSlashed, ExitedSlashed, ExitedUnslashed, PendingInitialized,
        PendingQueued, WithdrawalDone, WithdrawalPossible,
    };
    match validator.status {
        PendingInitialized | PendingQueued => Some("waits for its activation".to_owned()),
        ActiveExiting => Some("is exiting already".to_owned()),
        ActiveSlashed => Some("was slashed, and exits by itself".to_owned()),
        ExitedUnslashed | ExitedSlashed | WithdrawalPossible | WithdrawalDone => {
            Some("has exited already".to_owned())
        }
        ActiveOngoing => {
            let first = validator.activation_epoch?.0.saturating_add(chain.spec.shard_committee_period);
            if first <= chain.epoch().0 || can_wait {
                return None;
            }
            Some(format!(
                "is too young: the chain accepts its exit from epoch {first} on. Sign then, or now with \
                 `phalanx exit sign --output-dir`"
            ))
        }
    }
}

/// The validators that end, and what follows from that.
pub(in crate::command) async fn consequences(
    exits: &[(GroupKey, VoluntaryExit)],
    chain: &ChainView,
) -> String {
    let mut lines = vec!["An exit cannot be undone. It ends these validators:".to_owned()];
    lines.extend(exits.iter().map(|(key, exit)| format!("  {}  {key}", exit.validator_index)));
    lines.extend(forecast(chain, &exits.iter().map(|(key, _)| *key).collect::<Vec<_>>()).await);
    lines.join("\n")
}
