//! Ends the process when any of its threads or tasks panics, so that the service manager restarts it.
//!
//! Otherwise the process would live on without its ledger, its network or its signing, and seem healthy. No task has to be
//! registered for this. The exception is work that serves one connection or message of somebody else: a panic there costs only
//! that, or others could end the node at will.

use std::backtrace::{Backtrace, BacktraceStatus};
use std::panic::PanicHookInfo;

use net::Vital;

use crate::logging;

/// Lets a panic end the process with code 1, for as long as a node, a ceremony or a relay runs in it.
///
/// It ends at once, as if it were killed. Nothing is lost by that: whatever was released has been synced before.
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
