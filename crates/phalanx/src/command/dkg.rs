//! `phalanx dkg`: takes part in the key ceremony of a new cluster.

use std::path::Path;
use std::process::ExitCode;

use anyhow::Context;
use cluster::{Definition, DefinitionCheck, Lock};
use dkg::Plan;
use setup::ceremony::Options;
use staking::burn;
use store::{cluster_files, names};

use crate::arguments::{Dkg, PeerFlags};
use crate::command::ceremony;
use crate::command::cluster_files::{recipients, require_signed};
use crate::command::deposit::advice::not_yet;
use crate::environment::{runtime, start_log, terminal_log};
use crate::terminal;

pub(crate) fn run(arguments: Dkg) -> anyhow::Result<ExitCode> {
    start_log(&terminal_log(&arguments.log))?;
    let output = arguments.output_dir.clone();
    let lock = ceremony::take_part(options(&arguments)?, &arguments.ceremony.keymanager, |_| {})?;
    print_result(&lock.context("the key ceremony produced no cluster lock")?, &output, &arguments)?;
    Ok(ExitCode::SUCCESS)
}

fn options(arguments: &Dkg) -> anyhow::Result<Options> {
    let given = arguments.definition_file.clone().map(|file| file.0);
    let in_data_dir = || arguments.data_dir.join(names::DEFINITION).display().to_string();
    let definition = definition(&given.unwrap_or_else(in_data_dir), arguments)?;
    arguments.wallets.testnet.require_genesis()?;
    if definition.dkg_algorithm == "pedersen" {
        eprintln!(
            "WARNING: the cluster definition specifies the Pedersen DKG algorithm. In the variant Charon uses, a few colluding \
             operators (two of four) can choose and learn the validator keys. FROST does not have this weakness."
        );
    }
    let network = ceremony::network(definition.fork_version, &arguments.wallets.testnet)?;
    let key = cluster_files::load_key(&arguments.data_dir.join(names::PRIVATE_KEY))?;
    eprintln!("Network: {}\n{}", terminal::one_line(&network.name), recipients(&definition));
    terminal::warn(burn::check_cluster(&definition)?);
    let plan =
        Plan::new(definition, network, key).context("this node cannot take part in the key ceremony")?;
    let journal = ceremony::journal(&arguments.ceremony, arguments.data_dir.join(names::CEREMONY_JOURNAL));
    let options = ceremony::options(plan, journal, arguments.output_dir.to_path_buf(), &arguments.ceremony)?;
    Ok(Options { passphrase: arguments.keystores.passphrase()?, ..options })
}

fn definition(source: &str, arguments: &Dkg) -> anyhow::Result<Definition> {
    let runtime = runtime()?;
    let definition = runtime.block_on(cluster_files::load_definition(source))?;
    if !arguments.no_verify {
        definition.check_hashes()?;
        // `Plan::new` finds all other problems.
        definition.check(DefinitionCheck::Addresses)?;
        runtime.block_on(require_signed(&definition, &arguments.wallets))?;
    }
    Ok(definition)
}

fn print_result(lock: &Lock, directory: &Path, arguments: &Dkg) -> anyhow::Result<()> {
    let definition = &lock.definition;
    let common = &arguments.ceremony;
    let place = directory.display();
    let nodes = definition.operators.len();
    let mut lines = vec![
        format!("Created cluster {}; this node's files are in {place}", lock.lock_hash),
        format!("  {nodes} nodes, {} needed to sign", definition.threshold),
        format!("  {}.", diagnosis::tolerance::tolerance_of(definition)),
    ];
    lines.extend(lock.validators.iter().map(|validator| format!("  validator {}", validator.group_key)));
    lines.extend([recipients(definition), not_yet(definition)]);
    lines.push(format!(
        "Make a backup with `phalanx backup --data-dir {place}`. Then run the node{}:",
        ceremony::signing_hint(&common.keymanager)
    ));
    lines.push(format!(
        "  phalanx run{}{} --beacon-node-endpoints http://…{}",
        ceremony::node_flags(directory, &common.keymanager),
        ceremony::passphrase_flag(arguments.keystores.validator_keys_password_file.as_deref()),
        peer_flags(&common.peers)
    ));
    terminal::say(&lines.join("\n"))
}

/// Returns the flags that let the node find its peers the same way as the ceremony did. The node may need them, because the peers' ENRs do
/// not always contain an address.
pub(super) fn peer_flags(peers: &PeerFlags) -> String {
    let listen = peers.p2p_tcp_address.iter().map(ToString::to_string);
    let known = peers.p2p_peers.iter().map(|known| format!("{}={}", known.peer, known.address));
    let relays = peers.p2p_relays.iter().map(|relay| relay.0.to_string());
    [
        ("--p2p-tcp-address", listen.collect::<Vec<_>>()),
        ("--p2p-peers", known.collect()),
        ("--p2p-relays", relays.collect()),
    ]
    .into_iter()
    .filter(|(_, values)| !values.is_empty())
    .map(|(flag, values)| format!(" {flag} {}", values.join(",")))
    .collect()
}
