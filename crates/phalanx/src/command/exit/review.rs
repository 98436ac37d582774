//! Decides which exits can be signed, and builds the text that the operator reviews first. Used by `phalanx exit sign`, and for exits that
//! are proposed with `phalanx suggest`.

use anyhow::{bail, ensure};
use cluster::words::count;
use cluster::{GroupKey, Lock};
use error_help::Explanation;
use eth::{Epoch, ValidatorIndex, VoluntaryExit};
use setup::suggestion::warnings::{BLOCKED_EXITS_ARE_SIGNED, blocked_exits};
use staking::chain_view::{ChainView, exit_blocker};

use super::forecast::forecast;

/// Returns the selected validators that can exit, with their indices. The others are reported and skipped.
pub(in crate::command) fn able(
    lock: &Lock,
    chain: &ChainView,
    is_named: impl Fn(&GroupKey) -> bool,
    can_wait: bool,
) -> anyhow::Result<Vec<(GroupKey, ValidatorIndex)>> {
    let mut able = Vec::new();
    let mut left_out = Vec::new();
    for key in lock.validators.iter().map(|validator| validator.group_key).filter(is_named) {
        let known = chain.validators.get(&key).ok_or_else(|| "is not on chain yet".to_owned());
        let blocker = |known| exit_blocker(known, &chain.spec, chain.epoch(), can_wait);
        match known.and_then(|known| blocker(known).map_or(Ok(known.index), Err)) {
            Ok(index) => able.push((key, index)),
            Err(why) => left_out.push(format!("  {key} {why}")),
        }
    }
    if able.is_empty() && left_out.is_empty() {
        let count = count(lock.validators.len(), "validator");
        bail!("no match among the cluster's {count}; see `phalanx exit list`");
    }
    if able.is_empty() {
        eprintln!("{}", left_out.join("\n"));
        bail!("none of these validators can exit now, so there is nothing to sign");
    }
    if !left_out.is_empty() {
        eprintln!("{} cannot exit now:\n{}", count(left_out.len(), "validator"), left_out.join("\n"));
        left_out.iter().for_each(|line| crate::json::add_warning(line.trim_start()));
    }
    Ok(able)
}

pub(super) fn require_begun(epoch: Epoch, chain: &ChainView) -> anyhow::Result<()> {
    ensure!(
        epoch <= chain.epoch(),
        "epoch {epoch} is in the future (the current epoch is {}). Beacon nodes reject exits for future epochs",
        chain.epoch()
    );
    Ok(())
}

/// Checks voluntary exits that another operator has proposed. Each exit comes with the public key of the validator that it claims to be
/// for.
///
/// Fails if an exit's epoch is in the future. Also fails unless this operator's beacon node confirms that the public key has the validator
/// index in the exit.
pub(in crate::command) fn require_indices(
    exits: &[(GroupKey, VoluntaryExit)],
    chain: &ChainView,
) -> anyhow::Result<()> {
    for (key, VoluntaryExit { epoch, validator_index }) in exits {
        require_begun(*epoch, chain)?;
        ensure!(
            chain.validators.get(key).is_some_and(|known| known.index == *validator_index),
            Explanation::new(format!(
                "the suggestion says that {key} has index {validator_index}, but your beacon node disagrees"
            ))
            .help("If your beacon node is synced, decline the suggestion")
        );
    }
    Ok(())
}

/// Checks exits suggested by another operator against this operator's beacon node. Returns a warning for each validator that cannot exit
/// now.
pub(in crate::command) fn compare(
    exits: &[(GroupKey, VoluntaryExit)],
    chain: &ChainView,
) -> anyhow::Result<Vec<String>> {
    require_indices(exits, chain)?;
    let mut warnings = blocked_exits(exits, |key| chain.validators.get(key), &chain.spec, chain.epoch());
    ensure!(
        warnings.len() < exits.len(),
        "there is nothing to sign: {}",
        warnings.first().map_or("", String::as_str)
    );
    if !warnings.is_empty() {
        warnings.push(BLOCKED_EXITS_ARE_SIGNED.to_owned());
    }
    Ok(warnings)
}

pub(in crate::command) async fn consequences(
    exits: &[(GroupKey, VoluntaryExit)],
    chain: &ChainView,
) -> String {
    let mut lines = vec!["An exit cannot be undone. These validators will exit:".to_owned()];
    lines.extend(exits.iter().map(|(key, exit)| format!("  {}  {key}", exit.validator_index)));
    lines.extend(forecast(chain, &exits.iter().map(|(key, _)| *key).collect::<Vec<_>>()).await);
    lines.join("\n")
}
