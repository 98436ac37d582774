//! Detects a leaked invitation to a new cluster. An invited node connects with a key derived from its invitation only while it is joining.
//! A connection with that key after all operators have joined means that someone else has a copy.

use std::collections::BTreeMap;

use cluster::NodePublicKey;
use net::{HostConfig, PeerId};
use qbft::PeerIndex;
use tokio::sync::mpsc;

use super::call_off::used_twice;

/// The capacity of the queue of peer IDs whose connections were rejected. `UsedInvitations` reads the queue to detect a leaked invitation.
///
/// If the queue is full, an ID is dropped. That is harmless, because the ID is queued again when that peer next connects.
const REFUSED: usize = 16;

/// Watches for connections that use the key from an invitation to this cluster after the invited operator has joined. That operator's node
/// uses its own identity key by then, so such a connection means that someone else has a copy of the invitation.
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

    /// Waits until someone connects with an invitation that an operator has already used, which means that the invitation has leaked.
    ///
    /// Returns the reason for aborting the cluster's setup, as a message for the operators. The message says whose invitation it was.
    pub(super) async fn used_again(&mut self) -> String {
        while let Some(refused) = self.refused.recv().await {
            if let Some(operator) = self.operators.get(&refused) {
                return used_twice(*operator);
            }
        }
        std::future::pending().await
    }
}
