//! `phalanx validators register`: checks a registration for the Izar fork, and prints its unsigned transactions.
//!
//! The keys come from the files that only the keeper writes. The running node could have been made to report others.

use std::collections::BTreeSet;
use std::path::Path;

use anyhow::{Context, ensure};
use cluster::shown_address;
use error_help::Explanation;
use serde_json::json;
use staking::execution::ExecutionNode;
use staking::validator_status::{Checked, PqAction, PqRequest};
use threshold_xmss::registration::{CONTRACT, VERIFIER};

use super::wallet;
use crate::arguments::{Secret, ValidatorsRegister};
use crate::command::pq_keys;
use crate::environment::runtime;
use crate::errors::Help;
use crate::terminal;

/// A registration takes up to 750,000 gas, and a transaction can have 16.7 million.
const MAX_IN_SAFE: usize = 16;

const WAIT_UNTIL_FINAL: &str = "A wallet reports success even if the chain ignores a registration. Wait until `phalanx pq-keys` shows it as final.";

pub(super) fn print(
    ValidatorsRegister { into, max_balance, safe, wallet: arguments }: &ValidatorsRegister,
) -> anyhow::Result<()> {
    wallet::require_few(arguments)?;
    let (lock, data) = (arguments.node.lock()?, arguments.node.data());
    let Secret(execution_url) = arguments
        .execution_client_rpc_endpoint
        .as_ref()
        .context("an execution client must confirm that the registration contract exists. Without it, the transaction would do nothing")
        .help("set --execution-client-rpc-endpoint")?;

    let mut request = PqRequest {
        action: into.map_or(PqAction::Register { max_balance_eth: *max_balance }, PqAction::Consolidate),
        validators: arguments.validators.clone(),
        keys: Default::default(),
    };
    for (directory, record) in store::pq_keys::records(&data)? {
        let why_not = pq_keys::ceremony(&directory, &record)
            .filter(|it| it.is_ready())
            .is_none()
            .then(|| pq_keys::text(&directory, &record));
        for key in record.keys() {
            request.keys.entry(cluster::GroupKey(key.validator)).or_default().push((key, why_not.clone()));
        }
    }

    let runtime = runtime()?;
    let checked = runtime.block_on(terminal::waiting_for_chain(request.check_on_chain(
        &arguments.beacon.endpoints(),
        &lock,
        &data,
    )));
    let mut checked = checked.map_err(anyhow::Error::msg)?;
    runtime.block_on(terminal::waiting_for("the execution client", try_out(execution_url, &checked)))?;

    if let Some(file) = safe.as_ref().filter(|_| !checked.transactions.is_empty()) {
        write_for_safe(file, &checked)?;
        checked.notes.push(format!("Load {} into the Safe's Transaction Builder.", file.display()));
    }
    checked.notes.push(WAIT_UNTIL_FINAL.to_owned());
    wallet::show(arguments, checked, (0, None), None)
}

async fn try_out(url: &url::Url, checked: &Checked) -> anyhow::Result<()> {
    let node = ExecutionNode::connect(url.clone(), checked.chain_id).await?;
    for address in [CONTRACT, VERIFIER] {
        ensure!(
            node.has_contract(address).await?,
            Explanation::new(format!(
                "there is no contract at {}, so a registration would do nothing",
                shown_address(address)
            ))
            .help(
                "Check that the execution client is synced, and that this is the latest release of Phalanx"
            )
        );
    }

    for transaction in &checked.transactions {
        ensure!(
            node.accepts(transaction.from.unwrap_or_default(), transaction.to, &transaction.data).await?,
            "the contract rejects the registration of {}. It may have closed",
            transaction.validator
        );
    }
    Ok(())
}

fn write_for_safe(file: &Path, Checked { chain_id, transactions, .. }: &Checked) -> anyhow::Result<()> {
    let owners = BTreeSet::from_iter(transactions.iter().filter_map(|transaction| transaction.from));
    ensure!(
        owners.len() == 1,
        "these validators have different withdrawal addresses, and a file is for one Safe"
    );
    ensure!(transactions.len() <= MAX_IN_SAFE, "a Safe can send at most {MAX_IN_SAFE} registrations at once");

    let calls = transactions.iter().map(|it| json!({ "to": shown_address(it.to), "value": "0", "data": const_hex::encode_prefixed(&it.data) }));
    let batch = json!({
        "version": "1.0",
        "chainId": chain_id.to_string(),
        "createdAt": store::clock::unix_now() * 1_000,
        "meta": { "name": "Post-quantum registration", "createdFromSafeAddress": owners.first().copied().map(shown_address) },
        "transactions": Vec::from_iter(calls),
    });
    Ok(store::directory::write_file(file, serde_json::to_string_pretty(&batch)?.as_bytes(), 0o644)?)
}
