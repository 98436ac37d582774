//! Tells the operator when a backup is due.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use eth::Root;
use store::backups;
use telemetry::status::Status;

/// How often the node looks. `phalanx backup` only leaves a note.
const PAUSE: Duration = Duration::from_secs(2);

/// Runs until it is aborted.
pub(crate) async fn watch(ledger: PathBuf, lock_hash: Root, status: Arc<Status>) {
    let mut logged = None;
    loop {
        let file = ledger.clone();
        let due = tokio::task::spawn_blocking(move || backups::due(&file, lock_hash)).await.unwrap_or(logged);
        status.set_backup_due(due.map(str::to_owned));
        if let Some(why) = due.filter(|_| due != logged) {
            tracing::warn!(topic = "backup", "{why}");
        }
        logged = due;
        tokio::time::sleep(PAUSE).await;
    }
}
