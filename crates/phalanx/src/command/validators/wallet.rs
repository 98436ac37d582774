//! `phalanx validators top-up|compound|consolidate|withdraw|exit`: checks a request, and prints its unsigned transactions.

use anyhow::{Context, ensure};
use cluster::shown_address;
use cluster::words::eth;
use eth::Address;
use serde::Serialize;
use serde_json::json;
use staking::execution::ExecutionNode;
use staking::validator_status::{Action, Checked, Request, fee_to_offer};

use crate::arguments::{ForWallet, Secret};
use crate::environment::runtime;
use crate::errors::Help;
use crate::terminal;

/// The maximum number of validators, and so of transactions, in one command. Consolidating 64 validators of 32 ETH reaches 2,048 ETH, the
/// maximum effective balance of a compounding (`0x02`) validator.
const MAX_VALIDATORS: usize = 64;

#[derive(Serialize)]
struct Unsigned {
    validator: cluster::GroupKey,
    chain_id: u64,
    from: Option<String>,
    to: String,
    /// The transaction's value in Wei. A string, because large JSON numbers lose precision.
    value_wei: String,
    data: String,
}

pub(super) fn print(
    arguments: &ForWallet,
    action: Action,
    stake_goes_to: Option<Address>,
) -> anyhow::Result<()> {
    require_few(arguments)?;
    let lock = arguments.node.lock()?;
    let runtime = runtime()?;
    let request = Request { action, validators: arguments.validators.clone(), stake_goes_to };
    let checked = runtime.block_on(terminal::waiting_for_chain(request.check_on_chain(
        &arguments.beacon.endpoints(),
        &lock,
        &arguments.node.data(),
    )));
    let mut checked = checked.map_err(anyhow::Error::msg)?;
    let fee = match action {
        Action::TopUp(_) => 0,
        _ => runtime.block_on(terminal::waiting_for("the execution client", fee(arguments, &mut checked)))?,
    };

    let launchpad = lock.definition.network().and_then(|network| network.launchpad());
    let top_up = if let Action::TopUp(gwei) = action { Some(gwei) } else { None };
    show(arguments, checked, (fee, top_up), launchpad.map(|site| format!("{site}/validator-actions")))
}

pub(super) fn require_few(arguments: &ForWallet) -> anyhow::Result<()> {
    ensure!(
        arguments.validators.len() <= MAX_VALIDATORS,
        "select at most {MAX_VALIDATORS} validators at a time"
    );
    Ok(())
}

/// `fee` is the value of a request in Wei, and `top_up` that of a deposit in Gwei.
pub(super) fn show(
    arguments: &ForWallet,
    Checked { chain_id, transactions, notes }: Checked,
    (fee, top_up): (u128, Option<u64>),
    launchpad: Option<String>,
) -> anyhow::Result<()> {
    let unsigned = transactions.iter().map(|one| Unsigned {
        validator: one.validator,
        chain_id,
        from: one.from.map(shown_address),
        to: shown_address(one.to),
        value_wei: one.deposit.unwrap_or(fee).to_string(),
        data: const_hex::encode_prefixed(&one.data),
    });
    let unsigned: Vec<Unsigned> = unsigned.collect();
    if arguments.json {
        crate::json::set_result(json!({ "transactions": unsigned, "notes": notes, "launchpad": launchpad }));
        return Ok(());
    }
    let mut lines: Vec<String> = notes.iter().map(|note| terminal::one_line(note)).collect();
    for Unsigned { validator, chain_id, from, to, value_wei, data } in unsigned {
        let in_eth = top_up.map(|gwei| format!(" ({} ETH)", eth(gwei))).unwrap_or_default();
        let from = from.unwrap_or_else(|| "any wallet".to_owned());
        lines.push(format!(
            "\nFor validator {validator}:\n  chain id  {chain_id}\n  from      {from}\n  to        {to}\n  \
             value     {value_wei} Wei{in_eth}\n  data      {data}"
        ));
    }
    lines.push("\nNothing has been sent. These checks reflect the current chain state, so send each transaction soon, and only once.".to_owned());
    lines.extend(
        launchpad.map(|page| format!("You can also do this with a browser wallet on the launchpad: {page}")),
    );
    terminal::say(&lines.join("\n"))
}

/// Returns the fee in Wei to send to the system contract with each withdrawal (EIP-7002) or consolidation (EIP-7251) request. Adds a note
/// to `checked` that explains how the fee was determined.
async fn fee(arguments: &ForWallet, checked: &mut Checked) -> anyhow::Result<u128> {
    let contract = checked.transactions[0].to;
    let count = checked.transactions.len();
    let (fee, note) = match &arguments.execution_client_rpc_endpoint {
        Some(Secret(url)) => {
            let fee = ExecutionNode::connect(url.clone(), checked.chain_id).await?.request_fee(contract).await?;
            (fee, format!("The contract's current fee is {fee} Wei. The value includes a margin in case it rises, and the excess is not refunded."))
        }
        None => (
            1,
            "The contract's fee was not checked: set --execution-client-rpc-endpoint, or send the contract an eth_call with no data. \
             If the fee exceeds the value, the transaction will fail and you only lose the gas."
                .to_owned(),
        ),
    };
    checked.notes.push(note);
    fee_to_offer(fee, count)
        .with_context(|| {
            format!("the contract's fee is {fee} Wei because many requests are queued. It will drop as the queue clears")
        })
        .help("try again later, or with fewer validators")
}
