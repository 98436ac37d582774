//! Rebuilds the summary that the status, the dashboard and the metrics show. Each task that adds earnings to the history calls it, so that
//! they agree with `phalanx report`.

use std::sync::Arc;

use earnings::{FileError, HistoryFile, Reader, Summary};

use crate::chain::ChainClient;

/// Rereads the summary from the history, and keeps the duty traces of the missed blocks in it. `note` gets the new summary and the previous
/// note, and returns the note to show.
pub(super) async fn rebuild(
    chain: &ChainClient,
    file: &HistoryFile,
    note: impl FnOnce(&Summary, Option<String>) -> Option<String> + Send + 'static,
) -> Result<(), FileError> {
    let (config, path) = (Arc::clone(&chain.config), file.path().to_owned());
    let rebuild = move || {
        let status = &config.status;
        status.earnings.in_turn(|| {
            let unix_time = |ns: i64| config.spec.genesis.genesis_time.saturating_add_signed(ns / 1_000_000_000);
            let summary = Reader::open(&path, unix_time(config.clock.now().0))?.summary()?;

            for slot in &summary.last_day.missed_blocks {
                let time = unix_time(config.spec.slot_start_ns(eth::Slot(*slot)));
                if let Err(error) = recording::retention::keep_missed_block(&config.recordings, time) {
                    tracing::debug!(topic = "record", slot, %error, "Failed to keep the duty trace of a missed block");
                }
            }

            let previous = status.earnings.summary().and_then(|shown| shown.note.clone());
            status.set_earnings(Summary { note: note(&summary, previous), ..summary });
            Ok(())
        })
    };
    tokio::task::spawn_blocking(rebuild).await.map_err(std::io::Error::from)?
}
