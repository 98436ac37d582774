//! `phalanx deposit check`: checks the nodes and the chain, and tells the operator which deposits to make, if any.

use std::process::ExitCode;

use anyhow::Context;
use cluster::funding;
use staking::deposits::ClusterView;
use store::lock_rotation::LockRotation;

use super::advice::{self, Reader};
use super::lido::Split;
use super::result::Checked;
use crate::arguments::DepositCheck;
use crate::command::lido::Payouts;
use crate::environment::runtime;
use crate::{json, terminal};

/// Prints which deposits to make. For Lido validators, which Lido funds, it prints which keys to upload to Lido instead. Exits with a
/// failure code if there is nothing to deposit or upload, or if it is not safe to do so yet.
pub(crate) fn check(arguments: &DepositCheck) -> anyhow::Result<ExitCode> {
    let lock = arguments.node.lock()?;
    lock.verify_all_but_wallets()
        .with_context(|| format!("invalid cluster lock {}", arguments.node.lock_file.display()))?;
    let data = &arguments.node.data_dir;
    advice::remove_remaining(data);
    terminal::warn(Payouts::read(&lock, &arguments.node.lock_file, &arguments.node.overrides()).warnings());
    if let Some(known) =
        store::chain_file::ChainFile::of(&arguments.node.data()).known(lock.definition.fork_version)?
    {
        terminal::warn(staking::chain_view::check_deposits(&known.spec).map_err(anyhow::Error::msg)?);
    }

    let next = LockRotation::of(&arguments.node.data()).next_lock()?;
    if next.as_ref().is_some_and(|next| !lock.removed_by(&next.lock).is_empty()) {
        return wait_for_change(
            "Do not deposit yet: validators are being removed from this cluster. `phalanx status` shows when. Check again then.",
        );
    }
    if next.is_some_and(|next| next.lock.validators.len() > lock.validators.len()) {
        return wait_for_change(
            "Do not deposit yet: this node has not loaded the new validators. `phalanx status` shows when it will. Check again then.",
        );
    }
    let runtime = runtime()?;
    let address = arguments.running.monitoring_address;
    let status: diagnosis::NodeStatus = runtime.block_on(setup::monitoring::fetch_status(address))?;
    let no_node = || setup::monitoring::Error::NoStatus {
        address,
        why: "another program is listening on that address".to_owned(),
    };
    let view = ClusterView::of(status).ok_or_else(no_node)?;
    if let Some((operators, time)) = view.switching() {
        let text = format!(
            "Do not deposit yet: the nodes are restarting one at a time to load the new validators.\nStill to restart: {}.\nCheck \
             again after {}.",
            setup::joining::listed(&operators),
            cluster::utc_time(time)
        );
        return wait_for_change(&text);
    }
    let chain = runtime
        .block_on(terminal::waiting_for_chain(view.observe_chain(&arguments.beacon.endpoints(), &lock)));
    let nodes = view.nodes(&lock);
    let advised = funding::advise(&lock, &nodes, &chain.observations);

    let lacking = view.with_backup(&lock, Some(false));
    if let Some(text) = advice::backups_first(&advised, &nodes, &view.roster, &lacking)
        && !arguments.without_backups
    {
        terminal::say(&advice::with_lido_warning(&lock.definition, text))?;
        json::set_result(Checked::backups_first(&lacking));
        return Ok(ExitCode::FAILURE);
    }

    let text = match &advised {
        Ok(advice) => advice::advice_text(
            advice,
            &lock,
            &nodes,
            &view.roster,
            &chain.problems,
            Reader::Requester,
            data,
        )?,
        Err(blocker) => advice::blocker_text(blocker, &lock, &nodes, &view.roster, &chain.problems),
    };
    let unreported = advice::unreported_backups(&advised, &view.with_backup(&lock, None));
    terminal::say(&format!("{unreported}{text}"))?;

    if json::is_wanted() {
        unreported.lines().for_each(json::add_warning);
        json::set_result(match &advised {
            Ok(advice) => {
                advice::cautions(advice, &lock, &nodes, &view.roster, &chain.problems)?
                    .iter()
                    .for_each(|caution| json::add_warning(caution));
                Checked::advised(advice, &lock, data)?
            }
            Err(blocker) => Checked::blocked(blocker),
        });
    }
    Ok(if advised.is_ok_and(|advice| Split::of(&advice, &lock).has_next_step()) {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    })
}

fn wait_for_change(text: &str) -> anyhow::Result<ExitCode> {
    terminal::say(text)?;
    json::set_result(Checked::change_in_progress());
    Ok(ExitCode::FAILURE)
}
