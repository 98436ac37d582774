//! Detects a connection that uses an invitation's key after all operators have joined. That means someone else has a copy of the
//! invitation.

use std::collections::BTreeMap;

use cluster::NodePublicKey;
use net::{HostConfig, PeerId};
use qbft::PeerIndex;
use tokio::sync::mpsc;

use super::call_off::used_twice;

/// Capacity of the queue that passes the peer IDs of rejected connections to `UsedInvitations`, which checks them for a reused invitation.
/// If the queue is full, the ID is dropped. That is harmless, because the peer is reported again when it reconnects.
const REFUSED: usize = 16;

/// Watches for connections that use an invitation after its operator has joined. The operator's own node no longer uses the invitation, so
/// such a connection means that someone else has a copy.
pub(super) struct UsedInvitations {
    operators: BTreeMap<PeerId, PeerIndex>,
    refused: mpsc::Receiver<PeerId>,
}

impl UsedInvitations {
    /// Configures `host` to report rejected connections, to detect a leaked invitation. `invitations` holds the public key of each
    /// invitation that an operator has already used to join. A new connection with one of these keys means that someone else has a copy.
    pub(super) fn watch(
        invitations: &BTreeMap<PeerIndex, NodePublicKey>,
        host: &mut HostConfig,
    ) -> UsedInvitations {
        let (sender, refused) = mpsc::channel(REFUSED);
        host.refused = Some(sender);
        let operators = invitations.iter().map(|(operator, key)| (net::peer_id(key), *operator)).collect();
        UsedInvitations { operators, refused }
    }

    /// Waits until someone connects with an invitation that has already been used. Returns an error message that names the operator for
    /// whom the invitation was issued.
    pub(super) async fn used_again(&mut self) -> String {
        while let Some(refused) = self.refused.recv().await {
            if let Some(operator) = self.operators.get(&refused) {
                return used_twice(*operator);
            }
        }
        std::future::pending().await
    }
}
