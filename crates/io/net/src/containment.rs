//! Keeps a panic in code that handles network input from stopping the node.
//!
//! A panic normally ends the process. But a peer or relay might send bytes that make a decoder or library panic. So all code that handles
//! such bytes runs inside one of this module's wrappers. The wrapper sets a task-local flag, which tells the panic hook not to exit. The
//! panic is then caught, and costs only one message, stream or connection.

use std::panic::{AssertUnwindSafe, catch_unwind};

use futures::future::BoxFuture;

tokio::task_local! {
    static CONTAINED: ();
}

/// Returns true if a panic in the calling code would be caught, and would cost only one connection or message instead of ending the
/// process.
pub fn is_contained() -> bool {
    CONTAINED.try_with(|()| ()).is_ok()
}

/// Runs `work` with panics contained. Returns `None` if it panics.
pub(crate) fn contain<T>(work: impl FnOnce() -> T) -> Option<T> {
    CONTAINED.sync_scope((), || catch_unwind(AssertUnwindSafe(work)).ok())
}

/// Wraps a task that serves one stream or connection, so that a panic in it ends only that task. A panic in any other task stops the node.
pub(crate) fn contained<F: Future>(task: F) -> impl Future<Output = F::Output> {
    CONTAINED.scope((), task)
}

/// Returns a swarm configuration that catches panics in each connection's task, so that a panic closes only that connection.
pub(crate) fn swarm_config() -> libp2p::swarm::Config {
    libp2p::swarm::Config::with_executor(|connection: BoxFuture<'static, ()>| {
        tokio::spawn(contained(connection));
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn only_the_marked_work_is_contained() {
        assert_eq!(contain(is_contained), Some(true));
        assert_eq!(contain(|| panic!("a decoder's mistake")), None::<()>);
        assert!(contained(async { is_contained() }).await);
        assert!(!is_contained(), "neither a panic nor a task leaves the mark behind");
    }
}
