//! More validators, whose keys a ceremony makes.

use std::collections::BTreeSet;

use anyhow::{Context, bail, ensure};
use cluster::shown_address;
use cluster::words::count;
use diagnosis::lido;
use error_help::Explanation;
use eth::Address;
use reconfiguration::exit_record::Holder;
use reconfiguration::{Content, NewValidators};
use setup::suggestion::{new_addresses, unknown_withdrawal_addresses};
use staking::burn;

use super::ceremony;
use crate::command::changes::node::OpenedNode;
use crate::command::changes::review::{Draft, Review};
use crate::command::exit;

const MORE_EXIT_FILES: &str = "You hold exit files. Run `phalanx suggest exit-files` again after the deposits to get files for the new validators.";

/// The addresses that the author has named.
#[derive(Clone, Copy)]
pub(in crate::command) struct Addresses {
    pub(in crate::command) withdrawal: Option<Address>,
    pub(in crate::command) fee_recipient: Option<Address>,
}

pub(in crate::command) fn draft(
    node: &OpenedNode<'_>,
    count: u32,
    addresses: Addresses,
) -> anyhow::Result<Draft> {
    let group = with_default_addresses(node, count, addresses)?;
    Ok(Draft::of(Content::Validators(vec![group]), move |node, content| review(node, content, &[group])))
}

pub(super) fn review(
    node: &OpenedNode<'_>,
    content: &Content,
    groups: &[NewValidators],
) -> anyhow::Result<Review> {
    ceremony::require_bls(node)?;
    ceremony::require_ready_if_needed(node, content)?;
    let (lock, mut review) = (node.lock(), Review::default());
    review.warnings = burn::check_validators(lock.definition.fork_version, &new_addresses(groups))?;
    review.warnings.extend(unknown_withdrawal_addresses(lock, groups));

    let (before, added) =
        (lock.validators.len(), groups.iter().map(|group| group.count as usize).sum::<usize>());
    review.lines.push(format!("validators: {before} → {}", before + added));
    for group in groups {
        let [fee_recipient, withdrawal] = [group.fee_recipient, group.withdrawal].map(shown_address);
        let validators = count(group.count, "new validator");
        review.lines.push(format!(
            "{validators}:\n  fee recipient       {fee_recipient}\n  withdrawal address  {withdrawal}"
        ));
        review
            .in_fleet
            .count(format!("new validators use fee recipient {fee_recipient}"), group.count as usize);
        review
            .in_fleet
            .count(format!("new validators use withdrawal address {withdrawal}"), group.count as usize);
    }

    let me = Holder::Operator(node.changes.key.public_key());
    if !exit::record::read(&node.settings.node).validators_of(me).is_empty() {
        review.notes.push(MORE_EXIT_FILES.to_owned());
    }
    review
        .notes
        .push("The nodes will generate the keys, then restart one at a time, an epoch apart.".to_owned());

    let withdrawals = groups.iter().map(|group| group.withdrawal);
    if !withdrawals.clone().all(lido::is_vault) {
        review.notes.push("Do not deposit until `phalanx deposit check` tells you to.".to_owned());
    }
    review.notes.extend(lido::deposit_warning(withdrawals).map(str::to_owned));

    ceremony::add_new_keystores(&mut review, node, content);
    Ok(review)
}

/// Takes each address that the author has not named from the cluster's validators, if that is unambiguous.
pub(super) fn with_default_addresses(
    node: &OpenedNode<'_>,
    count: u32,
    Addresses { withdrawal, fee_recipient }: Addresses,
) -> anyhow::Result<NewValidators> {
    if let Some((withdrawal, fee_recipient)) = withdrawal.zip(fee_recipient) {
        return Ok(NewValidators { count, fee_recipient, withdrawal });
    }
    let fees = node.fees()?;
    let pair = |(position, validator): (usize, &cluster::Validator)| {
        let withdrawal = node.lock().definition.addresses_of(position)?.withdrawal.address()?;
        Some((withdrawal, fees.holding().get(&validator.group_key)?.fee_recipient))
    };
    let pairs: Vec<_> = node.lock().validators.iter().enumerate().map(pair).collect();

    let withdrawal = withdrawal.or_else(|| the_only(pairs.iter().map(|pair| Some(pair.as_ref()?.0)))?).context(
        "the cluster's validators use different withdrawal addresses, so set --withdrawal-address for the new ones",
    )?;
    if let Some(fee_recipient) = fee_recipient {
        return Ok(NewValidators { count, fee_recipient, withdrawal });
    }

    // Stake of one owner should not pay its fees to another by default.
    let of_owner: Vec<Address> =
        pairs.iter().flatten().filter(|pair| pair.0 == withdrawal).map(|pair| pair.1).collect();
    ensure!(!of_owner.is_empty(), "a different withdrawal address also requires --fee-recipient-address");
    let fee_recipient = the_only(of_owner).context(
        "the validators with this withdrawal address use different fee recipients, so set --fee-recipient-address for the new ones",
    )?;

    // New Lido validators must not inherit a fee recipient that Lido penalises.
    if let Some(vaults) = lido::vaults(node.lock().definition.fork_version)
        && withdrawal == vaults.withdrawal
        && fee_recipient != vaults.rewards
    {
        bail!(
            Explanation::new(format!(
                "the cluster's fee recipient {} is wrong for Lido validators",
                shown_address(fee_recipient)
            ))
            .help(format!(
                "add --fee-recipient-address {}, Lido's execution layer rewards vault",
                shown_address(vaults.rewards)
            ))
        );
    }
    Ok(NewValidators { count, fee_recipient, withdrawal })
}

/// Returns the value if all items are the same.
fn the_only<T: Ord>(items: impl IntoIterator<Item = T>) -> Option<T> {
    let mut distinct = BTreeSet::from_iter(items);
    distinct.pop_first().filter(|_| distinct.is_empty())
}
