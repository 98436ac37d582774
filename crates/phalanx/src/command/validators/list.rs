//! `phalanx validators list`: shows each validator's stage, balance and addresses.

use std::collections::BTreeMap;

use cluster::words::{count, eth};
use cluster::{Lock, shown_address};
use diagnosis::lido;
use diagnosis::validator_status::{CredentialKind, Stage, ValidatorSummary};
use eth::Address;
use serde_json::json;
use staking::chain_view::ChainView;
use staking::validator_status::{Facts, summaries, sync_committee_warning};
use store::{cluster_files, fees};

use crate::arguments::ValidatorsList;
use crate::command::lido::Payouts;
use crate::environment::runtime;
use crate::terminal;

pub(super) fn list(arguments: &ValidatorsList) -> anyhow::Result<()> {
    let node = &arguments.node;
    let lock = arguments.node.lock()?;
    let keys = cluster_files::key_table(&lock, &node.lock_file)?;
    let changed = fees::effective(&lock, &keys, fees::read(&node.overrides())?, fees::latest_time()).changed;
    let mut registrations = fees::in_lock(&lock);
    registrations.extend(changed.into_iter().map(|(key, changed)| (key, changed.message)));
    let facts = runtime()?.block_on(async {
        let chain =
            terminal::waiting_for_chain(ChainView::fetch(arguments.beacon.endpoints(), &lock, &node.data()))
                .await?;
        Ok::<_, anyhow::Error>(terminal::waiting_for_chain(chain.facts_for_stages(&lock)).await)
    })?;
    let summaries = summaries(&lock, &facts, |key| {
        registrations.get(key).map(|one| one.fee_recipient).unwrap_or_default()
    });
    let mut notes = notes(&lock, &facts, &summaries);
    notes.extend(
        Payouts::new(&lock, &registrations).warnings().iter().map(|warning| format!("Warning: {warning}.")),
    );
    if arguments.json {
        let entry = |summary: &ValidatorSummary| {
            let withdrawal = summary.index.and_then(|index| facts.partial_withdrawal(index));
            let mut entry = json!(summary);
            entry["withdrawing_gwei"] = json!(withdrawal.map_or(0, |(gwei, _)| gwei));
            entry
        };
        let validators: Vec<_> = summaries.iter().map(entry).collect();
        crate::json::set_result(json!({ "validators": validators, "notes": notes }));
        Ok(())
    } else {
        terminal::say(&[table(&facts, &summaries), notes].concat().join("\n"))
    }
}

/// Formats the validators as a table, grouped by withdrawal credentials and fee recipient.
fn table(facts: &Facts, summaries: &[ValidatorSummary]) -> Vec<String> {
    let mut groups: BTreeMap<(Option<Address>, CredentialKind, Address), Vec<&ValidatorSummary>> =
        BTreeMap::new();
    let mut stages: BTreeMap<Stage, usize> = BTreeMap::new();
    for summary in summaries {
        groups
            .entry((summary.withdrawal_address, summary.credentials, summary.fee_recipient))
            .or_default()
            .push(summary);
        *stages.entry(summary.stage).or_default() += 1;
    }
    let mut lines = Vec::new();
    for ((address, kind, fee_recipient), group) in groups {
        lines.push(match (address.map(shown_address), kind) {
            (None, _) => "Withdrawal address: not set (0x00)".to_owned(),
            (Some(address), CredentialKind::Compounding) => {
                format!("Withdrawal address: {address} (0x02, compounding)")
            }
            (Some(address), _) => {
                format!("Withdrawal address: {address} (0x01, balance above 32 ETH is withdrawn)")
            }
        });
        lines.push(format!("Fee recipient:      {}", shown_address(fee_recipient)));
        lines.push(format!("{:>9}  {:<13}  {:<STAGE_WIDTH$}  {:>11}  next", "index", "key", "stage", "ETH"));
        lines.extend(group.into_iter().map(|summary| row(facts, summary)));
        lines.push(String::new());
    }
    let stages: Vec<String> =
        stages.iter().map(|(stage, number)| format!("{number} {}", stage.label())).collect();
    let total = summaries.iter().fold(0, |sum: u64, summary| sum.saturating_add(summary.balance));
    lines.push(format!(
        "{} with {} ETH: {}.",
        count(summaries.len(), "validator"),
        rounded(total),
        stages.join(", ")
    ));
    lines
}

/// The length of the longest label for a validator's lifecycle stage, such as active or exiting.
const STAGE_WIDTH: usize = 20;

/// Formats a Gwei amount as ETH with four decimals, rounded down.
fn rounded(gwei: u64) -> String {
    format!("{}.{:04}", gwei / 1_000_000_000, gwei % 1_000_000_000 / 100_000)
}

fn row(facts: &Facts, summary: &ValidatorSummary) -> String {
    let index = summary.index.map_or_else(|| "-".to_owned(), |index| index.to_string());
    let next = summary.next.map(|next| match (next.time.map(|time| facts.shown_time(time)), next.stage) {
        (None, stage) => format!("{}, time unknown", stage.label()),
        (Some(time), stage) if next.is_fixed => format!("{} at {time}", stage.label()),
        (Some(time), Stage::Withdrawn) => format!("withdrawn by about {time}"),
        (Some(time), stage) => format!("{} at about {time}", stage.label()),
    });
    let queued = if summary.queued > 0 {
        Some(format!("{} ETH in the deposit queue", eth(summary.queued)))
    } else {
        None
    };
    let target = summary.consolidates_into.map(|target| format!("consolidating into validator {target}"));
    let withdrawal = summary.index.and_then(|index| facts.partial_withdrawal(index));
    let withdrawal = withdrawal.map(|(gwei, time)| {
        format!("{} ETH will be withdrawn at about {}", eth(gwei), facts.shown_time(time))
    });
    let remarks: Vec<String> = [next, queued, withdrawal, target].into_iter().flatten().collect();
    let key = summary.key.0.to_string();
    let stage = summary.stage.label();
    let balance = rounded(summary.balance);
    format!("{index:>9}  {key:.12}…  {stage:<STAGE_WIDTH$}  {balance:>11}  {}", remarks.join("; "))
        .trim_end()
        .to_owned()
}

/// Returns the warnings and next steps to show below the validator list.
fn notes(lock: &Lock, facts: &Facts, summaries: &[ValidatorSummary]) -> Vec<String> {
    let mut notes = Vec::new();
    let is_foreign = |(position, summary): &(usize, &ValidatorSummary)| {
        let agreed =
            lock.definition.addresses_of(*position).and_then(|addresses| addresses.withdrawal.address());
        summary.withdrawal_address.is_some() && summary.withdrawal_address != agreed
    };
    match summaries.iter().enumerate().filter(is_foreign).count() {
        0 => {}
        foreign => notes.push(format!(
            "Warning: the withdrawal address of {} does not match the cluster lock.",
            count(foreign, "validator")
        )),
    }
    let unfunded = summaries.iter().filter(|summary| summary.stage <= Stage::Underpaid);
    let unfunded = unfunded.map(|summary| summary.withdrawal_address.unwrap_or_default());
    notes.extend(lido::deposit_warning(unfunded.clone()).map(str::to_owned));
    if !unfunded.clone().all(lido::is_vault) {
        notes.push(
            "Before anyone deposits, run `phalanx deposit check` to see whether depositing is safe and which deposits are missing."
                .to_owned(),
        );
    }
    if summaries.iter().any(|summary| summary.stage == Stage::Exiting) {
        notes.push("Keep the nodes running: a validator has duties until it has exited.".to_owned());
    }
    let known = summaries
        .iter()
        .filter(|summary| summary.stage != Stage::Slashed)
        .filter_map(|summary| facts.validators.get(&summary.key));
    let exits: Vec<_> = known.filter_map(|known| Some((known, known.details.exit_epoch?))).collect();
    notes.extend(sync_committee_warning(facts, &exits));
    let is_vague = |summary: &ValidatorSummary| {
        summary.stage == Stage::Unknown || summary.next.is_some_and(|next| next.time.is_none())
    };
    if summaries.iter().any(is_vague) || facts.is_stale {
        notes.extend(
            facts
                .problems
                .iter()
                .map(|problem| format!("Some data is unavailable: {}.", terminal::one_line(problem))),
        );
    }
    notes
}
