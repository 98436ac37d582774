//! Shows in the status whether other users can read the node's secret files. The node cannot see those files itself, so it queries the
//! keeper, the process that holds the key shares.

use std::sync::Arc;
use std::time::Duration;

use diagnosis::findings::of_exposed_secrets;

use super::Status;
use crate::keeper::link::Link;
use crate::keeper::request::{Request, Response};

const POLL_INTERVAL: Duration = Duration::from_secs(60);

/// The polling interval while secrets are readable by other users. It is short because the operator checks the status right after fixing
/// that.
const POLL_INTERVAL_WHILE_EXPOSED: Duration = Duration::from_secs(5);

/// Polls the keeper (the process that holds the key shares) for the paths of secret files that other users can read, and records the paths
/// in the status. Runs until the task is aborted.
pub(crate) async fn follow(status: Arc<Status>, keeper: Link) {
    let mut is_exposed = false;

    loop {
        if let Ok(Response::ExposedSecrets(paths)) = keeper.request(Request::ExposedSecrets).await {
            if !is_exposed && let Some(finding) = of_exposed_secrets(&paths) {
                tracing::warn!(topic = "app", help = %finding.help, "Insecure file permissions");
            }
            is_exposed = !paths.is_empty();
            status.update(|observed| observed.exposed_secrets = Some(paths));
        }

        tokio::time::sleep(if is_exposed { POLL_INTERVAL_WHILE_EXPOSED } else { POLL_INTERVAL }).await;
    }
}
