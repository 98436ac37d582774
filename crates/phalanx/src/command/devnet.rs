//! `phalanx devnet`: runs a local test cluster, and reports on its duties.

mod demo;

use std::fmt::Display;
use std::process::ExitCode;

use anyhow::Context;
use devnet::pace::Pace;
use devnet::run::{Distance, Options, Report, SignedBy};
use eth::{Epoch, Preset, Slot, ValidatorIndex};
use tokio_util::sync::CancellationToken;

use crate::arguments::{Devnet, DevnetSigner, PresetName};
use crate::environment::{runtime, start_log, terminal_log};
use crate::signals::StopSignals;
use crate::terminal;

/// Runs a cluster and prints a report. The exit code is 0 only if there were no missed duties or problems.
pub(crate) fn run(mut arguments: Devnet) -> anyhow::Result<ExitCode> {
    start_log(&terminal_log(&arguments.log))?;
    let is_demo = arguments.demo;
    if is_demo {
        demo::complete(&mut arguments);
    }

    let is_json = arguments.json;
    let paces_itself = arguments.slot_ms.is_none() && arguments.beacon_node.is_none();
    let mut options = options(arguments)?;
    if paces_itself {
        options.check()?;
        let pace = Pace::measure(options.nodes, options.validators, options.pace_factor, options.slot_ms);
        options.slot_ms = pace.slot_ms;
        print_progress(&pace);
    }

    let dead = options.most_dead();
    let runtime = runtime()?;
    let report = runtime.block_on(async {
        let shutdown = CancellationToken::new();
        tokio::spawn(StopSignals::listen()?.cancel(shutdown.clone()));
        devnet::run::run(options, shutdown, |progress| print_progress(&progress))
            .await
            .map_err(anyhow::Error::from)
    })?;

    if is_json {
        crate::json::set_result(report.to_json());
    } else {
        terminal::say(&format!("\n{report}"))?;
    }
    if is_demo && !report.interrupted {
        terminal::say(&demo::closing_words(&report, dead))?;
    }
    Ok(code(&report))
}

/// Prints a progress line. A closed terminal does not stop the run, because its exit code still matters.
fn print_progress(progress: &impl Display) {
    drop(terminal::say(&progress.to_string()));
}

fn code(report: &Report) -> ExitCode {
    if report.is_clean() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

fn options(arguments: Devnet) -> anyhow::Result<Options> {
    let program = std::env::current_exe().context("cannot find the phalanx executable to start the nodes")?;
    let mut options = Options::new(program);
    options.nodes = arguments.nodes.parse().context("--nodes must be a number")?;
    options.preset = match arguments.preset {
        PresetName::Minimal => Preset::Minimal,
        PresetName::Mainnet => Preset::Mainnet,
    };
    options.slots_per_epoch = arguments.slots_per_epoch;
    options.forks = arguments.fork.unwrap_or_default();
    if let Some(izar) = options.izar() {
        let slots_per_epoch = options.slots_per_epoch.unwrap_or(options.preset.slots_per_epoch());
        (options.validators, options.slots) = (4, izar.0.saturating_add(3).saturating_mul(slots_per_epoch));
    }
    options.validators = arguments.validators.unwrap_or(options.validators);
    options.slots = arguments.slots.unwrap_or(options.slots);
    options.foreign = arguments.foreign;
    options.relay_only = arguments.relay_only;
    options.relay = arguments.relay.map(|url| url.0);
    options.ceremony = arguments.ceremony;
    options.signed_by = match arguments.signer {
        DevnetSigner::Client => SignedBy::Client,
        DevnetSigner::Own => SignedBy::Own,
        DevnetSigner::Web3signer => SignedBy::RemoteSigner,
        DevnetSigner::Mixed => SignedBy::Mixed,
    };
    options.builder = arguments.builder;
    options.blobs = arguments.blobs;
    options.payload_kib = arguments.payload_kib;
    options.distance = Distance {
        round_trip_ms: arguments.round_trip_ms,
        uplink_mbit: arguments.uplink_mbit,
        slow_node: arguments.slow_node,
        head_spread_ms: arguments.head_spread_ms,
        seed: arguments.seed.unwrap_or(0),
        block_at_ms: arguments.block_at_ms,
        build_ms: arguments.build_ms,
        bad_blocks: arguments.bad_blocks,
        beacon_nodes: arguments.beacon_nodes,
        beacon_faults: arguments.beacon_fault,
    };
    options.clients = arguments.clients;
    options.node_flags =
        arguments.node_flags.iter().flat_map(|flags| flags.split_whitespace()).map(str::to_owned).collect();
    options.switches = at_slots(arguments.switch);
    options.kills = at_slots(arguments.kill);
    options.restarts = at_slots(arguments.restart);
    options.reorg = arguments.reorg.map(Slot);
    options.last_justified = arguments.last_justified.map(Epoch);
    options.one_subcommittee_from = arguments.one_subcommittee_from.map(ValidatorIndex);
    options.no_sync_duties = arguments.no_sync_duties;
    options.replace = arguments.replace.map(Slot);
    options.slot_ms = arguments.slot_ms.unwrap_or_else(|| options.good_slot_ms());
    options.pace_factor = arguments.pace_factor;
    options.dir = arguments.dir.as_deref().map(Into::into);
    options.beacon_node = arguments.beacon_node.map(|url| url.0);
    options.exits = exits(arguments.exit, &options);
    options.log_level = arguments.log.log_level;
    Ok(options)
}

/// Returns the voluntary exits to schedule in the devnet, as pairs of validator index and slot.
///
/// If none are given, the default is to exit the highest-numbered validator halfway through the run. There is no default exit with an
/// external beacon node, with only one validator, or with Izar.
fn exits(given: Vec<(u64, u64)>, options: &Options) -> Vec<(ValidatorIndex, Slot)> {
    if given.is_empty() && options.beacon_node.is_none() && options.validators > 1 && options.izar().is_none()
    {
        let last = options.validators.saturating_sub(1);
        let middle = options.slots.div_ceil(2);
        return vec![(ValidatorIndex(last), Slot(middle))];
    }
    given.into_iter().map(|(validator, slot)| (ValidatorIndex(validator), Slot(slot))).collect()
}

fn at_slots(events: Vec<(usize, u64)>) -> Vec<(usize, Slot)> {
    events.into_iter().map(|(node, slot)| (node, Slot(slot))).collect()
}
