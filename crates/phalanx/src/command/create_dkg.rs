//! `phalanx create dkg`: writes the cluster definition for a key ceremony.

use std::fs;
use std::process::ExitCode;

use anyhow::{Context, bail};
use cluster::{Definition, DefinitionOptions, Options};
use error_help::Explanation;
use staking::burn;
use store::{directory, names};

use super::cluster_files::recipients;
use super::create_cluster::{network, now, randomness};
use crate::arguments::CreateDkg;
use crate::terminal;

pub(crate) fn run(arguments: CreateDkg) -> anyhow::Result<ExitCode> {
    let path = arguments.output_dir.join(names::DEFINITION);
    if path.try_exists().with_context(|| format!("cannot access {}", path.display()))? {
        bail!(
            Explanation::new(format!(
                "{} already exists and will not be overwritten, because operators may have signed it",
                path.display()
            ))
            .help("Choose another directory with --output-dir")
        );
    }
    let definition =
        cluster::new_definition(&options(&arguments)?, &definition_options(&arguments), &mut randomness())?;
    terminal::warn(burn::check_cluster(&definition)?);
    fs::create_dir_all(&arguments.output_dir)
        .with_context(|| format!("cannot create directory {}", arguments.output_dir.display()))?;
    directory::write_file(&path, &definition.to_json(), 0o644)?;
    terminal::say(&format!(
        "Created {}.\n{}.\n{}\n{}",
        path.display(),
        diagnosis::tolerance::tolerance_of(&definition),
        recipients(&definition),
        next_step(&definition)
    ))?;
    Ok(ExitCode::SUCCESS)
}

fn options(arguments: &CreateDkg) -> anyhow::Result<Options> {
    Ok(Options {
        name: arguments.name.clone(),
        nodes: 0, // as many as there are records
        threshold: arguments.threshold,
        fee_recipients: arguments.fee_recipient_addresses.clone(),
        withdrawals: arguments.withdrawal_addresses.clone(),
        network: network(&arguments.network, &arguments.testnet)?,
        deposit_amounts: arguments.deposit_amounts.iter().map(|amount| amount.0).collect(),
        gas_limit: arguments.target_gas_limit.0,
        compounding: arguments.compounding,
        consensus_protocol: arguments.consensus_protocol.clone(),
        timestamp: now()?,
        endpoints: Vec::new(),
    })
}

fn definition_options(arguments: &CreateDkg) -> DefinitionOptions {
    DefinitionOptions {
        version: arguments.definition_version,
        dkg_algorithm: arguments.dkg_algorithm.as_str().to_owned(),
        validators: arguments.num_validators,
        enrs: arguments.operator_enrs.clone(),
        wallets: arguments.operator_addresses.clone(),
        creator: arguments.creator_address,
    }
}

fn next_step(definition: &Definition) -> String {
    let first = if definition.wallet_claims().is_empty() {
        "Send a copy to every operator."
    } else {
        "Sign it with every wallet (`phalanx cluster sign`), merge the signatures (`phalanx cluster merge`), and send the result to \
         every operator."
    };
    format!(
        "{first} Then all operators run `phalanx dkg` at the same time. Use --p2p-tcp-address for your node's listen address and \
         --p2p-peers for the other nodes' addresses."
    )
}
