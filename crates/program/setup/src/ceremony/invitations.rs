//! Detects a connection with an invitation's key after all operators have joined. It shows that a third party has the invitation.

use std::collections::BTreeMap;

use cluster::NodePublicKey;
use net::{HostConfig, PeerId};
use qbft::PeerIndex;
use tokio::sync::mpsc;

use super::call_off::used_twice;

/// Refused connections that wait to be looked at. Whoever is refused connects again.
const REFUSED: usize = 16;

/// The invitations with which the operators joined. Their own nodes no longer use them.
pub(super) struct UsedInvitations {
    operators: BTreeMap<PeerId, PeerIndex>,
    refused: mpsc::Receiver<PeerId>,
}

impl UsedInvitations {
    /// Makes the host report the connections that it refuses.
    pub(super) fn watch(
        invitations: &BTreeMap<PeerIndex, NodePublicKey>,
        host: &mut HostConfig,
    ) -> UsedInvitations {
        let (sender, refused) = mpsc::channel(REFUSED);
        host.refused = Some(sender);
        let operators = invitations.iter().map(|(operator, key)| (net::peer_id(key), *operator)).collect();
        UsedInvitations { operators, refused }
    }

    /// Waits until somebody uses an invitation again, and says whose it is.
    pub(super) async fn used_again(&mut self) -> String {
        while let Some(refused) = self.refused.recv().await {
            if let Some(operator) = self.operators.get(&refused) {
                return used_twice(*operator);
            }
        }
        std::future::pending().await
    }
}
