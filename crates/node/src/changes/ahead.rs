//! Verifies the next lock while it waits, so that the switch has little left to do, and is never to a lock that cannot run.

use std::time::Duration;

use parking_lot::Mutex;
use store::succession::NextLock;
use tokio::sync::oneshot;

use super::context::Context;

/// Returns the next lock once the node's start would accept it. Until then `text` and the log say what is wrong with it.
pub(super) async fn verified_lock(context: &Context, text: &Mutex<Option<String>>) -> NextLock {
    let (usual, mut logged) = (text.lock().clone(), None);
    loop {
        let (membership, succession) = (context.config.membership(), context.succession());
        let (sender, verified) = oneshot::channel();
        let verify = move || drop(sender.send(succession.verified_next_lock(&membership)));
        // The process waits for its pool of threads when it ends, and a stop must not wait for this work.
        std::thread::Builder::new()
            .name("next-lock".to_owned())
            .spawn(verify)
            .expect("the system has threads");
        match verified.await {
            Ok(Ok(Some(next))) => {
                tracing::debug!(topic = "change", "the next cluster lock is verified");
                *text.lock() = usual;
                return next;
            }
            Ok(Err(error)) => {
                let said = format!(
                    "this node does not switch to its next lock, because it could not start with it: {error}. Put another operator's copy \
                     of the new cluster-lock.json into {}; the node then goes on by itself",
                    context.succession().output().display()
                );
                if logged.replace(said.clone()).as_ref() != Some(&said) {
                    tracing::error!(topic = "change", "{said}");
                }
                *text.lock() = Some(said);
            }
            Ok(Ok(None)) | Err(_) => {}
        }
        tokio::time::sleep(Duration::from_millis(context.spec.slot_duration_ms)).await;
    }
}
