//! Bugs of other clients, where `cargo xtask known-bugs` has built them in: docs/protocol/known-bugs.md.

use std::thread;

/// Runs a function with one bug switched on, such as `qbft::DuplicatesCount`.
///
/// The patch of a bug is active in threads that have the bug's name.
///
/// # Errors
/// The function's panic.
pub fn during<T: Send>(bug: &str, act: impl FnOnce() -> T + Send) -> thread::Result<T> {
    thread::scope(|scope| {
        let thread = thread::Builder::new().name(bug.to_owned()).spawn_scoped(scope, act);
        thread.expect("the system starts a thread").join()
    })
}
