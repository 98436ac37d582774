//! New key shares: for the same operators, or with operators that join or leave.

use anyhow::Context;
use cluster::Definition;
use qbft::PeerIndex;
use reconfiguration::Content;
use setup::suggestion::warnings::signed_exits;
use setup::suggestion::{lost_margin, operators, signers, whole_keys};
use store::exits::ExitStore;
use store::lock_rotation::RemovedShares;

use super::ceremony;
use crate::arguments::values::Operator;
use crate::command::changes::node::OpenedNode;
use crate::command::changes::review::{Draft, InFleet, Review};
use crate::command::exit;

const REMOVED_SHARES_STAY: &str = "this change does not reshare the keys of removed validators. Exiting them or handing them over still takes the operators \
     who held them at their removal, and their old key shares stay valid. See `phalanx keys list-removed`";

const PARTIAL_EXITS_ARE_DROPPED: &str = "Partial exit signatures do not carry over to the lower threshold. Anyone who still wants an exit must sign it again after the key \
     rotation.";

const NO_CURE_FOR_THEFT: &str = "Resharing does not protect against a stolen disk or backup. If one has been stolen, run `phalanx suggest replace-operator`.";

pub(in crate::command::changes) fn require_free_operators(
    node: &OpenedNode<'_>,
) -> Result<(), error_help::Explanation> {
    store::pq_keys::require_none(&node.data(), "this release cannot move them to other operators")
}

/// For the same operators. A change with a newcomer is drafted by the node, when its invitation is used.
pub(in crate::command) fn draft() -> Draft {
    Draft::of(Content::NewShares, review)
}

/// Removes the `leaving` operators. Resharing needs a threshold of the old key shares, so if fewer operators remain, some of the `leaving`
/// ones help. Unless `helping` names them, this operator is preferred, whose node is known to work.
pub(in crate::command) fn draft_without(
    node: &OpenedNode<'_>,
    leaving: &[Operator],
    helping: &[Operator],
    is_unattended: bool,
) -> anyhow::Result<Draft> {
    let numbers = |named| node.changes.numbers(named, &node.settings.running, is_unattended);
    let (mut leaving, mut helping) = (numbers(leaving)?, numbers(helping)?);

    if helping.is_empty() {
        let definition = &node.lock().definition;
        let remaining = definition.operators.len().saturating_sub(leaving.len());
        helping.clone_from(&leaving);
        helping.sort_by_key(|operator| (*operator != node.me().0, *operator));
        helping.truncate((definition.threshold as usize).saturating_sub(remaining));
    }

    leaving.sort_unstable();
    helping.sort_unstable();
    Ok(Draft::of(Content::RemoveOperators { leaving, helping, threshold: None }, review))
}

pub(super) fn review(node: &OpenedNode<'_>, content: &Content) -> anyhow::Result<Review> {
    if *content != Content::NewShares {
        require_free_operators(node)?;
    }
    ceremony::require_ready_if_needed(node, content)?;
    let (lock, roster) = (node.lock(), node.roster());
    let after = content.new_definition(lock)?.context("this change does not produce a new cluster lock")?;

    let warnings = whole_keys(&lock.definition, &after, roster);
    let mut review = Review {
        lines: operators(lock, content, &after, roster),
        word: (!warnings.is_empty()).then_some("whole keys"),
        warnings,
        in_fleet: InFleet::of_lines(&people(node, content, &after)),
        ..Review::default()
    };

    // Kept partial exits could complete an exit with fewer signatures than their signers expected.
    if !reconfiguration::switch::carries_exits(lock.definition.threshold, after.threshold) {
        review.notes.push(PARTIAL_EXITS_ARE_DROPPED.to_owned());
    }
    let partial_exits = ExitStore::partial(&node.data());
    if !content.removes(node.me()) {
        partial_exits.require_readable()?;
    }
    let record = exit::record::read(&node.settings.node);
    review
        .warnings
        .extend(signed_exits(lock, content, roster, node.me(), &record, || partial_exits.by_validator()));

    if !RemovedShares::all(&node.data())?.is_empty() {
        review.warnings.push(REMOVED_SHARES_STAY.to_owned());
    }
    if *content == Content::NewShares {
        review.notes.push(NO_CURE_FOR_THEFT.to_owned());
    }
    review.notes.push(format!(
        "The nodes will generate new key shares, which take effect {} later. The old key shares are kept until the new ones are safe.",
        ceremony::notice_period(node)
    ));

    ceremony::add_new_keystores(&mut review, node, content);
    review.warnings.extend(lost_margin(&lock.definition, &after));
    Ok(review)
}

/// Says who leaves and joins, without positions and ports, and how that changes the threshold.
fn people(node: &OpenedNode<'_>, content: &Content, after: &Definition) -> Vec<String> {
    let lock = node.lock();
    let mut lines = Vec::new();
    for position in (0..=u8::MAX).take(lock.definition.operators.len()) {
        if content.removes(PeerIndex(position)) {
            lines.push(format!("{} leaves", node.roster().person(position.into())));
        }
    }
    for (_, newcomer) in content.newcomers(lock) {
        let mut hosts: Vec<&str> = newcomer.addresses.iter().map(|address| without_port(address)).collect();
        hosts.dedup();
        if hosts.is_empty() {
            lines.push("a new operator joins, with no open port".to_owned());
        } else {
            lines.push(format!("a new operator joins from {}", hosts.join(", ")));
        }
    }
    lines.extend(signers(&lock.definition, after));
    lines
}

fn without_port(address: &str) -> &str {
    if address.starts_with('/') {
        return address.split('/').nth(2).unwrap_or(address);
    }
    address.rsplit_once(':').map_or(address, |(host, _port)| host)
}
