//! Polls a remote signer to track which key shares it holds.

use std::sync::Arc;
use std::time::Duration;

use custody::Signer as _;
use diagnosis::risk::Risk;
use signer::RemoteSigner;

use crate::status::Status;

/// The interval between requests for the remote signer's keys, which may change when it restarts.
const POLL_INTERVAL: Duration = Duration::from_secs(12);

/// Polls a remote signer's keys, and calls `changed` whenever they change. Never returns.
pub(super) async fn watch(
    signer: Arc<RemoteSigner>,
    position: usize,
    status: Arc<Status>,
    changed: impl Fn(),
) {
    let mut known = None;
    let mut has_failed_before = false;
    loop {
        let listed = signer.refresh().await;
        status.note_risk(Risk::RemoteSigner(position), listed.is_err());
        // One lost request must not make the peers stop counting on this node.
        if listed.is_ok() {
            status.update(|state| state.silent_signers.remove(&signer.name()));
        } else if has_failed_before {
            status.update(|state| state.silent_signers.insert(signer.name()));
        }
        has_failed_before = listed.is_err();

        let validators = signer.validators();
        if let Err(why) = &listed {
            tracing::error!(topic = "sign", reason = why.code(), %why, "Remote signer unavailable");
        }
        if known.as_ref() != Some(&validators) {
            if let Ok(keys) = listed {
                let found = keys.found.len();
                let missing = keys.missing.len();
                tracing::info!(
                    topic = "sign",
                    signer = signer.name(),
                    found,
                    missing,
                    "Found key shares on remote signer"
                );
            }
            changed();
            if known.is_none() {
                status.update(|state| state.starting_signers -= 1);
            }
            known = Some(validators);
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}
