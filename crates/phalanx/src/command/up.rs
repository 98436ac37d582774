//! `phalanx up`: from an invitation to a running node.
//!
//! 1. All operators agree on the cluster definition (`setup::joining`).
//! 2. The key ceremony generates the keys (`setup::ceremony`). Until then, the working directory is `DATA_DIR/.phalanx.setup/`.
//! 3. The program restarts itself, and runs the node like `phalanx run`, with the new keys in `DATA_DIR/`.
//!
//! A node's stage is derived from its files alone, so rerunning the command resumes after any interruption.

mod addresses;
mod configuration;
mod deposits;
mod flags;
mod invitation;
mod machine;
mod newcomer;
mod person;
mod place;
mod role;
mod set_up;
mod text;
pub(crate) mod until;

use std::process::ExitCode;
use std::sync::atomic::Ordering;

use anyhow::Context;

use self::place::Place;
use self::role::Part;
use self::set_up::{make_keys, prepare};
use self::until::Until;
use crate::arguments::Up;
use crate::command::run;
use crate::environment::{start_log, terminal_log};
use crate::errors::wrong_usage;
use crate::settings::Settings;
use crate::signals;

/// Runs `phalanx up`. If the node has no key shares yet, first creates or joins a cluster and takes part in its key ceremony. Then runs the
/// node.
pub(crate) fn up(arguments: Up, settings: &mut Settings) -> anyhow::Result<ExitCode> {
    let place = Place::new(&arguments.run.node.data_dir)?;
    flags::require_usable(&arguments.run).map_err(|error| wrong_usage(crate::errors::explain(&error)))?;
    let until = Until::given();
    if place.is_set_up()? {
        if until.is_some() {
            return Ok(ExitCode::SUCCESS);
        }
        role::warn_of_another_cluster(&arguments);
        flags::warn_of_late(&arguments, settings);
        deposits::announce(&place, &arguments.run);
        return run::run(arguments.run, settings);
    }
    // The other operators must not have done their part for a node that then does not start.
    let config = run::config_without_passphrase(&arguments.run, Default::default())?;
    node::check_settings(&config)?;
    flags::warn_of_cluster_flags(&arguments, settings);
    settings.print_warnings();
    let program = std::env::current_exe().context("cannot find the phalanx executable")?;
    start_log(&terminal_log(&arguments.run.log))?;
    // Until the flag takes the signals, they end the program: also while it waits for an invitation to be pasted.
    let network = if settings.given("network").is_some() && !arguments.new {
        settings.text("network").map(str::to_owned)
    } else {
        None
    };
    let mut prepared = if place.has_keys()? { None } else { Some(prepare(&arguments, &place, network)?) };
    let stopped = signals::stop_flag()?;
    let mapping = prepared.as_mut().map(|(_, prepared)| {
        let mapping = node::map_port(&config);
        addresses::find_and_show(&mut prepared.connection, &mapping, &stopped);
        mapping
    });
    if stopped.load(Ordering::Relaxed) {
        eprintln!("stopped: run the same command to resume");
        return Ok(ExitCode::SUCCESS);
    }
    match prepared {
        Some((Part::Founder(role), prepared)) => make_keys(&arguments, &place, *role, prepared)?,
        Some((Part::Newcomer(joining), prepared)) if until == Some(Until::Number) => {
            return newcomer::show_number(&arguments, *joining, &prepared).map(|()| ExitCode::SUCCESS);
        }
        Some((Part::Newcomer(joining), prepared)) => newcomer::join(&arguments, &place, *joining, &prepared)?,
        None => {}
    }
    // The ceremony counts as a success if only others still need this node.
    if stopped.load(Ordering::Relaxed) {
        eprintln!("stopped: run the same command to resume");
        return Ok(ExitCode::SUCCESS);
    }
    newcomer::note_first_epoch(&arguments, &place)?;
    place.finish()?;
    if let Some(mapping) = mapping {
        mapping.leave();
    }
    if until.is_some() {
        return Ok(ExitCode::SUCCESS);
    }
    // A new process has none of the ceremony's secrets in its memory.
    Err(run::start_again(program))
}
