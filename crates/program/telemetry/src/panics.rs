//! Exits the process when any of its threads or tasks panics, so that the service manager restarts it. Otherwise the process would keep
//! running without its ledger, networking or signing, and seem healthy. Tasks need no registration to be covered.
//!
//! The process does not exit if the panic is in code that handles one remote connection or message. Only that connection or message is
//! dropped. If such a panic ended the process, a remote party could crash the node at will.

use std::backtrace::{Backtrace, BacktraceStatus};
use std::panic::PanicHookInfo;

use net::Vital;

use crate::logging;

/// Makes any panic exit the process with code 1. Used while the process runs a node, a ceremony or a relay.
///
/// The process exits immediately, as if it were killed. This loses nothing, because the process syncs its state to disk before it sends
/// anything that depends on that state.
pub fn end_the_process() {
    let usual = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        if !Vital::exists() {
            usual(panic);
        } else if net::is_contained() || beacon::server::is_serving_connection() {
            let why = describe(panic);
            tracing::error!(
                topic = "app",
                why,
                help = "this is a bug, please report it",
                "Dropped a message or connection after an internal error"
            );
        } else {
            let mut words =
                format!("{}. This is a bug: please report it and restart Phalanx", describe(panic));
            let backtrace = Backtrace::capture();
            if backtrace.status() == BacktraceStatus::Captured {
                words = format!("{words}\n{backtrace}");
            }
            logging::last_words(&format!("error: {words}"), &words);
            std::process::exit(1);
        }
    }));
}

fn describe(panic: &PanicHookInfo<'_>) -> String {
    let thread = std::thread::current();
    let place = panic.location().map_or_else(|| "an unknown location".to_owned(), ToString::to_string);
    let message = panic.payload_as_str().unwrap_or_default();
    format!("the thread {:?} panicked at {place}: {message:?}", thread.name().unwrap_or_default())
}

#[cfg(test)]
mod tests;
