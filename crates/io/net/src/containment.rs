//! Panic containment: marks the work in which a panic only loses one message, stream or connection.
//!
//! A node exits when one of its tasks panics. A peer or relay that can make a decoder or library panic must not be able to stop the node,
//! so all code that handles their bytes runs contained.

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
