//! Accepts connections from invited operators that have not joined the cluster yet.

use std::convert::Infallible;
use std::sync::Arc;

use setup::joining::{Connection, Inviter};

use super::context::Context;

/// Accepts connections from the operators who were invited to join the cluster with `phalanx suggest`. Runs until the task is aborted.
pub(super) async fn serve(context: Arc<Context>) -> Infallible {
    let config = &context.config;
    let inviter = Inviter {
        lock: Arc::clone(&context.lock),
        key: context.key.clone(),
        data: config.data.clone(),
        overrides_file: config.overrides_file.clone(),
        connection: Connection {
            listen: config.p2p_tcp_addresses.clone(),
            external: config.p2p_external.clone(),
            relays: config.p2p_relays.clone(),
            ..Connection::default()
        },
        carrier: context.host.carrier(),
    };
    inviter.serve().await
}
