//! `phalanx suggest`: turns the command's arguments into a suggested cluster change, such as a new fee recipient, for the operators to
//! approve.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context, bail, ensure};
use cluster::builders::BuilderList;
use cluster::{GroupKey, shown_address};
use diagnosis::lido;
use error_help::Explanation;
use eth::Address;
use reconfiguration::import::{Import, ImportedValidator};
use reconfiguration::{Content, Entry, Exiting, FeeGroup, Id, NewValidators, State};
use staking::chain_view::{ChainView, ValidatorStatus};
use staking::validator_status::Named;
use store::clock::unix_now;

use super::builders;
use super::consent::{self, CheckedChange, CheckedSuggestion};
use super::fee_table::{self, Row};
use super::import::{self, OpenedKeys};
use super::outcome::Outcome;
use super::pending_changes::PendingChanges;
use crate::arguments::{Suggest, SuggestFlags};
use crate::command::exit;
use crate::command::fee_recipient::{Change, Fees, Review};

/// The result of preparing a cluster change that the operator has requested. It says whether the operator must approve the change, wait for
/// the rest of the cluster, or do nothing.
pub(in crate::command) enum Draft<'a> {
    /// The suggested cluster change has been checked, and now needs this operator's approval.
    Approve(Box<CheckedSuggestion<'a>>),
    /// The same cluster change has already been suggested under `id`, and needs nothing more from this operator. `text` tells the operator
    /// what the change is waiting for.
    Wait { id: Id, text: String },
    /// The cluster has already made this change, so there is nothing to suggest. `phalanx suggest` fails with the enclosed error, which
    /// says so. `phalanx fleet`, which requests a change in several clusters, counts this cluster as done.
    Needless(anyhow::Error),
}

#[derive(Clone, Copy)]
pub(in crate::command) struct Addresses {
    pub(in crate::command) withdrawal: Option<Address>,
    pub(in crate::command) fee_recipient: Option<Address>,
}

/// Returns true if the suggested cluster change sets the builder list to exactly the builders that the cluster has already agreed on.
pub(in crate::command) fn keeps_the_builders(suggestion: &CheckedSuggestion<'_>) -> bool {
    let Content::Builders(new) = suggestion.entry.content() else { return false };
    let present = suggestion.pending_changes.builders();
    // An agreed empty list is a decision, unlike the empty list with which a cluster begins.
    present != BuilderList::default() && present.builders == new.builders
}

/// Drafts and checks the cluster change that `arguments` request, without storing anything. Fails for adding or replacing an operator and
/// for requesting pre-signed exit files, which have their own code paths.
pub(in crate::command) fn draft(arguments: &Suggest) -> anyhow::Result<Draft<'_>> {
    match arguments {
        Suggest::FeeRecipient { address, gas_limit, validators, table, common } => {
            let gas_limit = gas_limit.map(|gas| gas.0);
            match fee_table::read(table)? {
                Some(rows) => draft_fee_table(common, &rows, gas_limit),
                None => fee_recipient(common, validators, *address, gas_limit),
            }
        }
        Suggest::Builders { list, common } => {
            let builders = list.all().map(|named| named.0.clone()).collect();
            checked(common, |pending_changes| {
                Ok(Content::Builders(builders::next_list(&pending_changes.node.data(), builders)))
            })
        }
        Suggest::Exit { validators, common, .. } => draft_exits(common, validators),
        Suggest::Validators { count, withdrawal_address, fee_recipient_address, existing, common } => {
            let addresses =
                Addresses { withdrawal: *withdrawal_address, fee_recipient: *fee_recipient_address };
            match *count {
                Some(count) => checked(common, |pending_changes| {
                    Ok(Content::Validators(vec![more_validators(pending_changes, count, addresses)?]))
                }),
                None => draft_import(common, OpenedKeys::open(existing)?, addresses),
            }
        }
        Suggest::RemoveValidators { validators, common, .. } => draft_removal(common, validators),
        Suggest::NewShares(common) => checked(common, |_| Ok(Content::NewShares)),
        Suggest::ReplaceOperator { .. } | Suggest::AddOperator(_) => {
            bail!("the joining operator must use an invitation first")
        }
        Suggest::ExitFiles(_) => bail!("exit files must be requested with `phalanx suggest exit-files`"),
        Suggest::RemoveOperator { leaving, helping, common } => checked(common, |pending_changes| {
            Ok(fewer_operators(
                pending_changes,
                &pending_changes.numbers(leaving, common)?,
                &pending_changes.numbers(helping, common)?,
            ))
        }),
    }
}

/// Prepares a suggestion of the cluster change `content` for this operator to confirm. Nothing is stored or sent yet.
///
/// A new suggestion must be valid, must not conflict with a pending change, and must pass `check`.
///
/// If the operator has already suggested or approved the same change, the result describes the existing suggestion instead. That suggestion
/// may need this operator's approval, be waiting for others, or be done.
fn submit_unless_repeated<'a>(
    pending_changes: PendingChanges<'a>,
    flags: &SuggestFlags,
    content: Content,
    check: impl FnOnce(&PendingChanges<'_>, &Content) -> anyhow::Result<CheckedChange>,
) -> anyhow::Result<Draft<'a>> {
    if let Some(earlier) = pending_changes.pool().repeated_by(&content, unix_now()).cloned() {
        return go_on_with(pending_changes, flags, earlier);
    }
    Ok(Draft::Approve(Box::new(submit(pending_changes, flags, content, check)?)))
}

fn go_on_with<'a>(
    pending_changes: PendingChanges<'a>,
    flags: &SuggestFlags,
    entry: Entry,
) -> anyhow::Result<Draft<'a>> {
    let now = unix_now();
    if let Err(has_new_lock) = pending_changes.require_current_lock_for(entry.content()) {
        if entry.state(now) == State::Done {
            return Ok(Draft::Needless(has_new_lock));
        }
        return Err(has_new_lock);
    }
    if !pending_changes.pool().waits_for_me(&entry, now) {
        pending_changes.warn_unless_running();
        Outcome::Unchanged.report(&pending_changes, entry.id);
        return Ok(Draft::Wait {
            id: entry.id,
            text: consent::describe_next_steps(&pending_changes, &entry),
        });
    }
    // The earlier command was interrupted before it had stored the approval, or the node has been restored since.
    pending_changes.pool().check_approval(entry.id, now).context("cannot suggest this change")?;
    let checked = CheckedChange::of(&pending_changes, &flags.approver, entry.content())?;
    Ok(Draft::Approve(Box::new(CheckedSuggestion { pending_changes, entry, new: None, checked })))
}

/// Builds, signs and checks the message that suggests the cluster change `content` to the other operators. Nothing is stored until the
/// operator confirms.
///
/// The message's validity and its conflicts with other pending changes are checked before `check` runs, because `check` may take minutes.
pub(super) fn submit<'a>(
    pending_changes: PendingChanges<'a>,
    flags: &SuggestFlags,
    content: Content,
    check: impl FnOnce(&PendingChanges<'_>, &Content) -> anyhow::Result<CheckedChange>,
) -> anyhow::Result<CheckedSuggestion<'a>> {
    pending_changes.require_current_lock_for(&content)?;
    let mut draft = pending_changes.pool().clone();
    let now = unix_now();
    let suggestion =
        draft.suggest(content, now, flags.valid_for.as_secs()).context("cannot suggest this change")?;
    let entry = draft.entry(suggestion.id()).context("the suggestion no longer exists")?;
    draft.check_conflicts(entry.content(), Some(entry.id), now).context("cannot suggest this change")?;
    let checked = check(&pending_changes, entry.content())?;
    Ok(CheckedSuggestion { pending_changes, entry: entry.clone(), new: Some(suggestion), checked })
}

/// Drafts a cluster change to suggest to the other operators. The closure `content` returns what is to be changed. The draft goes through
/// the same checks that the other operators will run before they approve it.
fn checked(
    flags: &SuggestFlags,
    content: impl FnOnce(&PendingChanges<'_>) -> anyhow::Result<Content>,
) -> anyhow::Result<Draft<'_>> {
    let pending_changes = PendingChanges::open(&flags.approver.node)?;
    let content = content(&pending_changes)?;
    submit_unless_repeated(pending_changes, flags, content, |pending_changes, content| {
        CheckedChange::of(pending_changes, &flags.approver, content)
    })
}

fn fee_recipient<'a>(
    flags: &'a SuggestFlags,
    named: &[Named],
    address: Option<Address>,
    gas_limit: Option<u64>,
) -> anyhow::Result<Draft<'a>> {
    ensure!(
        address.is_some() || gas_limit.is_some(),
        Explanation::new("there is nothing to change")
            .help("add an address, --gas-limit or both, or use --from-csv")
    );
    ensure!(address != Some(Address::ZERO), "no one controls the zero address, so the fees would be lost");
    let pending_changes = PendingChanges::open(&flags.approver.node)?;
    let has_index = named.iter().any(|one| matches!(one, Named::Index(_)));
    let chain = if has_index { Some(consent::chain(&pending_changes, &flags.approver)?) } else { None };
    let keys: Vec<GroupKey> = keys(&pending_changes, named, chain.as_ref())?.into_iter().collect();
    let fees = Fees::read(pending_changes.node, &pending_changes.lock)?;
    let change = fees.change(&keys, address, gas_limit)?;
    let review = fees.review(&change, address.is_some())?;
    if let Err(has_these_values) = fees.require_difference(&change) {
        return Ok(Draft::Needless(has_these_values));
    }
    submit_fees(pending_changes, flags, &change, review)
}

/// Drafts one suggestion that gives each validator in `rows` its fee recipient. Leaves out the validators for which nothing changes.
pub(in crate::command) fn draft_fee_table<'a>(
    flags: &'a SuggestFlags,
    rows: &[Row],
    gas_limit: Option<u64>,
) -> anyhow::Result<Draft<'a>> {
    let pending_changes = PendingChanges::open(&flags.approver.node)?;
    let has_index = rows.iter().any(|row| matches!(row.validator, Named::Index(_)));
    let chain = if has_index { Some(consent::chain(&pending_changes, &flags.approver)?) } else { None };

    let positions = positions(&pending_changes);
    let mut by_key = BTreeMap::<GroupKey, &Row>::new();
    for row in rows {
        let key = key_of(row.validator, &positions, chain.as_ref())
            .with_context(|| format!("line {}", row.line))?;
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

    let fees = Fees::read(pending_changes.node, &pending_changes.lock)?;
    let change =
        fees.change_each(by_key.iter().map(|(key, row)| (*key, Some(row.fee_recipient))), gas_limit)?;
    if let Err(has_these_values) = fees.require_difference(&change) {
        return Ok(Draft::Needless(has_these_values));
    }

    let change = fees.only_differences(change);
    let review = fees.review(&change, true)?;
    submit_fees(pending_changes, flags, &change, review)
}

fn submit_fees<'a>(
    pending_changes: PendingChanges<'a>,
    flags: &SuggestFlags,
    change: &Change,
    review: Review,
) -> anyhow::Result<Draft<'a>> {
    let positions = positions(&pending_changes);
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
    submit_unless_repeated(pending_changes, flags, content, |pending_changes, content| {
        CheckedChange::of_fees(pending_changes, &flags.approver, content, review)
    })
}

/// Drafts a suggestion to exit the `named` validators, or all validators that can exit if the list is empty.
pub(in crate::command) fn draft_exits<'a>(
    flags: &'a SuggestFlags,
    named: &[Named],
) -> anyhow::Result<Draft<'a>> {
    let pending_changes = PendingChanges::open(&flags.approver.node)?;
    let chain = consent::chain(&pending_changes, &flags.approver)?;
    let keys = keys(&pending_changes, named, Some(&chain))?;
    let positions = positions(&pending_changes);
    let able =
        exit::able(&pending_changes.lock, &chain, |key| named.is_empty() || keys.contains(key), false)?;
    let validators =
        able.iter().map(|(key, index)| Exiting { position: positions[key], index: *index }).collect();
    let content = Content::Exit { epoch: chain.epoch(), validators };
    submit_unless_repeated(pending_changes, flags, content, |pending_changes, content| {
        CheckedChange::of_exits(pending_changes, &flags.approver, content, chain)
    })
}

pub(in crate::command) fn draft_import(
    flags: &SuggestFlags,
    opened: OpenedKeys,
    addresses: Addresses,
) -> anyhow::Result<Draft<'_>> {
    let pending_changes = PendingChanges::open(&flags.approver.node)?;
    let keys: Vec<GroupKey> = opened.validators().collect();
    let present = positions(&pending_changes);
    if keys.iter().all(|key| present.contains_key(key)) {
        return Ok(Draft::Needless(anyhow::anyhow!(
            "nothing to import: these validators are already in the cluster"
        )));
    }

    let chain = consent::chain(&pending_changes, &flags.approver)?;
    let on_chain = import::look_up(&pending_changes, &chain, &keys)?;
    opened.check_history(&pending_changes, &chain)?;

    let mut fee_recipients = BTreeMap::new();
    let mut validators = Vec::new();
    for public_key in keys {
        // If the flag contradicts the chain, the check of the suggestion says so.
        let withdrawal = addresses.withdrawal.or(on_chain[&public_key].withdrawal).with_context(|| {
            format!("{public_key} has no withdrawal address on chain, so set --withdrawal-address to the one it will get")
        })?;
        let fee_recipient = match fee_recipients.get(&withdrawal) {
            Some(known) => *known,
            None => {
                more_validators(&pending_changes, 1, Addresses { withdrawal: Some(withdrawal), ..addresses })?
                    .fee_recipient
            }
        };

        fee_recipients.insert(withdrawal, fee_recipient);
        validators.push(ImportedValidator { public_key, fee_recipient, withdrawal });
    }

    let import = Import { dealer: pending_changes.pool().me().0, timestamp: unix_now(), validators };
    submit_unless_repeated(
        pending_changes,
        flags,
        Content::ImportValidators(import.clone()),
        |pending_changes, content| {
            CheckedChange::of_import(
                pending_changes,
                &flags.approver,
                (content, &import),
                &on_chain,
                Some(opened.keys),
            )
        },
    )
}

/// Drafts a suggestion to remove the `named` validators, or all withdrawn validators if the list is empty.
pub(in crate::command) fn draft_removal<'a>(
    flags: &'a SuggestFlags,
    named: &[Named],
) -> anyhow::Result<Draft<'a>> {
    let pending_changes = PendingChanges::open(&flags.approver.node)?;
    let chain = consent::chain(&pending_changes, &flags.approver)?;

    let mut keys = keys(&pending_changes, named, Some(&chain))?;
    if named.is_empty() {
        let withdrawn =
            chain.validators.iter().filter(|(_, one)| one.status == ValidatorStatus::WithdrawalDone);
        keys.extend(withdrawn.map(|(key, _)| *key));
    }

    let all = pending_changes.lock.validators.iter().zip(0..);
    let positions: Vec<u32> =
        all.filter(|(one, _)| keys.contains(&one.group_key)).map(|(_, at)| at).collect();
    if positions.is_empty() {
        return Ok(Draft::Needless(anyhow::anyhow!("nothing to remove: no validator has been withdrawn")));
    }

    let content = Content::RemoveValidators(positions);
    submit_unless_repeated(pending_changes, flags, content, |pending_changes, content| {
        CheckedChange::of_removal(pending_changes, &flags.approver, content, &chain)
    })
}

pub(super) fn keys(
    pending_changes: &PendingChanges<'_>,
    named: &[Named],
    chain: Option<&ChainView>,
) -> anyhow::Result<BTreeSet<GroupKey>> {
    let positions = positions(pending_changes);
    named.iter().map(|named| key_of(*named, &positions, chain)).collect()
}

fn key_of(
    named: Named,
    positions: &BTreeMap<GroupKey, u32>,
    chain: Option<&ChainView>,
) -> anyhow::Result<GroupKey> {
    match named {
        Named::Key(key) if positions.contains_key(&key) => Ok(key),
        Named::Key(key) => {
            bail!("{key} is not a validator in this cluster; see `phalanx validators`")
        }
        Named::Index(index) => {
            let found = chain.and_then(|chain| chain.validators.iter().find(|(_, one)| one.index == index));
            found.map(|(key, _)| *key).with_context(|| {
                format!("no validator in this cluster has index {index}; see `phalanx validators`")
            })
        }
    }
}

pub(super) fn positions(pending_changes: &PendingChanges<'_>) -> BTreeMap<GroupKey, u32> {
    pending_changes.lock.validators.iter().map(|validator| validator.group_key).zip(0..).collect()
}

fn more_validators(
    pending_changes: &PendingChanges<'_>,
    count: u32,
    Addresses { withdrawal, fee_recipient }: Addresses,
) -> anyhow::Result<NewValidators> {
    if let Some((withdrawal, fee_recipient)) = withdrawal.zip(fee_recipient) {
        return Ok(NewValidators { count, fee_recipient, withdrawal });
    }
    let fees = Fees::read(pending_changes.node, &pending_changes.lock)?;
    let pair = |(position, validator): (usize, &cluster::Validator)| {
        let withdrawal = pending_changes.lock.definition.addresses_of(position)?.withdrawal.address()?;
        Some((withdrawal, fees.holding().get(&validator.group_key)?.fee_recipient))
    };
    let pairs: Vec<_> = pending_changes.lock.validators.iter().enumerate().map(pair).collect();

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
    if let Some(vaults) = lido::vaults(pending_changes.lock.definition.fork_version)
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

/// Builds the cluster change that removes the operators in `leaving`. Resharing needs a threshold of the old key shares, so if fewer
/// operators remain, some departing ones must take part in the key ceremony. `helping` lists those. If it is empty, they are chosen
/// automatically, preferring this operator, whose node is known to work.
fn fewer_operators(pending_changes: &PendingChanges<'_>, leaving: &[u8], helping: &[u8]) -> Content {
    let definition = &pending_changes.lock.definition;
    let me = pending_changes.pool().me().0;
    let remaining = definition.operators.len().saturating_sub(leaving.len());
    let mut helping = helping.to_vec();
    if helping.is_empty() {
        helping = leaving.to_vec();
        helping.sort_by_key(|operator| (*operator != me, *operator));
        helping.truncate((definition.threshold as usize).saturating_sub(remaining));
    }
    let mut leaving = leaving.to_vec();
    [&mut leaving, &mut helping].into_iter().for_each(|operators| operators.sort_unstable());
    Content::RemoveOperators { leaving, helping, threshold: None }
}
