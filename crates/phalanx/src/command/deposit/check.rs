//! `phalanx deposit check`: checks the nodes and the chain, and tells the operator which deposits to make, if any.

use std::process::ExitCode;

use anyhow::Context;
use cluster::funding;
use staking::deposits::ClusterView;
use store::lock_rotation::LockRotation;

use super::advice::{self, Reader};
use super::lido::Split;
use crate::arguments::DepositCheck;
use crate::command::lido::Payouts;
use crate::environment::runtime;
use crate::terminal;

/// Prints which deposits to make. For Lido validators, which Lido funds, it prints which keys to upload to Lido instead. Exits with a
/// failure code if there is nothing to deposit or upload, or if it is not safe to do so yet.
pub(crate) fn check(arguments: &DepositCheck) -> anyhow::Result<ExitCode> {
    let lock = arguments.node.lock()?;
    lock.verify_all_but_wallets()
        .with_context(|| format!("invalid cluster lock {}", arguments.node.lock_file.display()))?;
    let data = &arguments.node.data_dir;
    advice::remove_remaining(data);
    terminal::warn(Payouts::read(&lock, &arguments.node.lock_file, &arguments.node.overrides()).warnings());
    let next = LockRotation::of(&arguments.node.data()).next_lock()?;
    if next.as_ref().is_some_and(|next| !lock.removed_by(&next.lock).is_empty()) {
        terminal::say(
            "Do not deposit yet: validators are being removed from this cluster. `phalanx status` shows when. Check again then.",
        )?;
        return Ok(ExitCode::FAILURE);
    }
    if next.is_some_and(|next| next.lock.validators.len() > lock.validators.len()) {
        terminal::say(
            "Do not deposit yet: this node has not loaded the new validators. `phalanx status` shows when it will. Check again then.",
        )?;
        return Ok(ExitCode::FAILURE);
    }
    let runtime = runtime()?;
    let address = arguments.running.monitoring_address;
    let status: diagnosis::NodeStatus = runtime.block_on(setup::monitoring::fetch_status(address))?;
    let no_node = || setup::monitoring::Error::NoStatus {
        address,
        why: "another program is listening on that address".to_owned(),
    };
    let operators: Vec<String> = status.operators().iter().map(|name| terminal::one_line(name)).collect();
    let say = |text: &str| terminal::say(&diagnosis::with_nicknames(text, &operators));
    let view = ClusterView::of(status).ok_or_else(no_node)?;
    if let Some((operators, time)) = view.switching() {
        say(&format!(
            "Do not deposit yet: the nodes are restarting one at a time to load the new validators.\nStill to restart: {}.\nCheck \
             again after {}.",
            setup::joining::listed(&operators),
            cluster::utc_time(time)
        ))?;
        return Ok(ExitCode::FAILURE);
    }
    let chain = runtime
        .block_on(terminal::waiting_for_chain(view.observe_chain(&arguments.beacon.endpoints(), &lock)));
    let nodes = view.nodes(&lock);
    let advised = funding::advise(&lock, &nodes, &chain.observations);
    let withheld = advice::backups_first(&advised, &nodes, &view.with_backup(&lock, Some(false)));
    if let Some(text) = withheld
        && !arguments.without_backups
    {
        say(&advice::with_lido_warning(&lock.definition, text))?;
        return Ok(ExitCode::FAILURE);
    }
    let text = match &advised {
        Ok(advice) => advice::advice_text(advice, &lock, &nodes, &chain.problems, Reader::Requester, data)?,
        Err(blocker) => advice::blocker_text(blocker, &lock, &nodes, &chain.problems),
    };
    say(&(advice::unreported_backups(&advised, &view.with_backup(&lock, None)) + &text))?;
    Ok(if advised.is_ok_and(|advice| Split::of(&advice, &lock).has_next_step()) {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    })
}
