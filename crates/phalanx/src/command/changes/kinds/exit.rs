//! An exit of validators, which the nodes publish.

use cluster::GroupKey;
use reconfiguration::{Content, Exiting};
use staking::chain_view::ValidatorStatus::{ActiveOngoing, PendingInitialized, PendingQueued};
use staking::validator_status::Named;

use crate::command::changes::node::OpenedNode;
use crate::command::changes::review::{Draft, Exits, InFleet, Review, ToSign};
use crate::command::exit;

/// Exits the `named` validators, or else all that can exit.
pub(in crate::command) fn draft(node: &OpenedNode<'_>, named: &[Named]) -> anyhow::Result<Draft> {
    let (chain, keys, positions) = (node.chain()?, node.keys(named)?, node.positions());
    let is_meant = |key: &GroupKey| named.is_empty() || keys.contains(key);

    let is_leaving = |key: &GroupKey| {
        let status = chain.validators.get(key).map(|validator| validator.status);
        !matches!(status, None | Some(PendingInitialized | PendingQueued | ActiveOngoing))
    };
    if positions.keys().filter(|key| is_meant(key)).all(is_leaving) {
        return Ok(Draft::Unchanged("Nothing to exit: these validators are already exiting or have exited."));
    }

    let able = exit::able(node.lock(), chain, is_meant, false)?;
    let validators =
        able.iter().map(|(key, index)| Exiting { position: positions[key], index: *index }).collect();
    Ok(Draft::of(Content::Exit { epoch: chain.epoch(), validators }, review))
}

pub(super) fn review(node: &OpenedNode<'_>, content: &Content) -> anyhow::Result<Review> {
    let (chain, exits) = (node.chain()?, content.exits(node.lock()));
    chain.check_signed_exits()?;
    let warnings = exit::compare(&exits, chain)?;
    let to_sign = ToSign::Exits(Exits::new(node, exits.clone())?);

    let lines = vec![node.changes.runtime.block_on(exit::consequences(&exits, chain))];
    let in_fleet = InFleet::of_lines(&lines);
    Ok(Review { lines, warnings, word: Some("exit"), in_fleet, to_sign, ..Review::default() })
}
