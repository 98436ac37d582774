//! A change of fee recipients or gas limits.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context, ensure};
use cluster::{GroupKey, shown_address};
use error_help::Explanation;
use eth::Address;
use reconfiguration::{Content, FeeGroup};
use staking::validator_status::Named;

use crate::command::changes::fee_table::Row;
use crate::command::changes::node::OpenedNode;
use crate::command::changes::review::{Draft, InFleet, Review, ToSign};
use crate::command::fee_recipient::{self, Change, has_several_new_recipients};

const UNCHANGED: Draft = Draft::Unchanged("Nothing to change: the validators already have these values.");

/// Gives the `named` validators, or else all, the same values.
pub(in crate::command) fn draft(
    node: &OpenedNode<'_>,
    named: &[Named],
    address: Option<Address>,
    gas_limit: Option<u64>,
) -> anyhow::Result<Draft> {
    ensure!(
        address.is_some() || gas_limit.is_some(),
        Explanation::new("there is nothing to change")
            .help("add an address, --gas-limit or both, or use --from-csv")
    );
    ensure!(address != Some(Address::ZERO), "no one controls the zero address, so the fees would be lost");

    let keys = Vec::from_iter(node.keys(named)?);
    let fees = node.fees()?;
    let change = fees.change(&keys, address, gas_limit)?;
    let differences = fees.review(&change, address.is_some())?;
    if fees.require_difference(&change).is_err() {
        return Ok(UNCHANGED);
    }
    Ok(draft_of(node, &change, differences))
}

/// Gives each validator in `rows` its fee recipient. Leaves out the validators for which nothing changes.
pub(in crate::command) fn draft_table(
    node: &OpenedNode<'_>,
    rows: &[Row],
    gas_limit: Option<u64>,
) -> anyhow::Result<Draft> {
    let positions = node.positions();
    let mut by_key = BTreeMap::<GroupKey, &Row>::new();
    for row in rows {
        let key = node.key_of(row.validator, &positions).with_context(|| format!("line {}", row.line))?;
        let first = by_key.entry(key).or_insert(row);
        ensure!(
            first.fee_recipient == row.fee_recipient,
            Explanation::new(format!(
                "lines {} and {} give {} different fee recipients",
                first.line, row.line, row.validator
            ))
            .help("Delete one of them")
        );
    }

    let fees = node.fees()?;
    let change =
        fees.change_each(by_key.iter().map(|(key, row)| (*key, Some(row.fee_recipient))), gas_limit)?;
    if fees.require_difference(&change).is_err() {
        return Ok(UNCHANGED);
    }

    let change = fees.only_differences(change);
    Ok(draft_of(node, &change, fees.review(&change, true)?))
}

fn draft_of(node: &OpenedNode<'_>, change: &Change, differences: fee_recipient::Review) -> Draft {
    let positions = node.positions();
    let mut groups = BTreeMap::<_, BTreeSet<u32>>::new();
    for message in &change.messages {
        let group = groups.entry((message.fee_recipient, message.gas_limit)).or_default();
        group.extend(positions.get(&GroupKey(message.pubkey)));
    }
    let group = |((fee_recipient, gas_limit), validators): (_, BTreeSet<u32>)| FeeGroup {
        fee_recipient,
        gas_limit,
        validators: validators.into_iter().collect(),
    };
    let timestamp = change.messages.iter().map(|message| message.timestamp).max().unwrap_or_default();
    let content = Content::Fees { timestamp, groups: groups.into_iter().map(group).collect() };
    Draft::of(content, |node, content| describe(node, content, differences))
}

pub(super) fn review(node: &OpenedNode<'_>, content: &Content) -> anyhow::Result<Review> {
    let change = Change { messages: content.registrations(node.lock()), ..Change::default() };
    let is_address_typed = false;
    describe(node, content, node.fees()?.review(&change, is_address_typed)?)
}

fn describe(
    node: &OpenedNode<'_>,
    content: &Content,
    differences: fee_recipient::Review,
) -> anyhow::Result<Review> {
    let fee_recipient::Review { text, warnings, pairs, .. } = differences;
    let registrations = content.registrations(node.lock());
    let signer = node.signer(registrations.iter().map(|registration| GroupKey(registration.pubkey)))?;

    let mut in_fleet = InFleet::default();
    for (old, new) in &pairs {
        if old.fee_recipient != new.fee_recipient {
            in_fleet.count(format!("the fee recipient changes to {}", shown_address(new.fee_recipient)), 1);
        }
        if old.gas_limit != new.gas_limit {
            in_fleet.count(format!("the gas limit changes to {}", new.gas_limit), 1);
        }
    }
    // The operator has to see which validators they are, unless all of the cluster's get the same fees.
    if registrations.len() < node.lock().validators.len() || has_several_new_recipients(&pairs) {
        in_fleet.lines.push(text.clone());
    }

    let to_sign = ToSign::Registrations(signer, registrations);
    Ok(Review { lines: vec![text], warnings, in_fleet, to_sign, ..Review::default() })
}
