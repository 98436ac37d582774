//! The file that stores an invitation for a new operator to join a running cluster. `phalanx suggest` creates the file on an existing
//! operator's node. That node then adds its own network addresses to the invitation, and handles the join requests that use it.

use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::time::Duration;

use cluster::{Enr, NodeKey, NodePublicKey};
use reconfiguration::{Content, Id, Newcomer};
use serde::{Deserialize, Serialize};
use store::changes::StoredPool;
use store::clock::unix_now;
use store::{directory, names};

use crate::Error;
use crate::joining::invitation::{self, OF_RUNNING_CLUSTER, Secret};
use crate::joining::saved;

/// An invitation that this node has issued for a new operator to join the running cluster, as stored on disk. Lock the directory with
/// `StoredPool::claim` before writing it.
#[derive(Clone, Serialize, Deserialize)]
pub struct PendingInvitation {
    #[serde(with = "const_hex::serde")]
    pub(super) secret: Secret,
    /// The operator that the joining operator replaces, or `None` to grow the cluster.
    pub replaces: Option<u8>,
    /// When the invitation expires if unused, in Unix seconds.
    pub expires: u32,
    /// How many seconds the cluster's operators have to approve adding the joining operator, once the invitation has been used.
    pub lifetime_s: u64,
    /// This machine's public IP address, if known.
    pub public_ip: Option<Ipv4Addr>,
    /// The encoded invitation to send to the joining operator. It contains this node's network addresses, so it is `None` until the running
    /// node has determined them.
    pub line: Option<String>,
    /// Why the running node could not produce the invitation text in `line`: it has no address or relay at which a joining node could reach
    /// it. `None` if there is no such problem.
    #[serde(rename = "obstacle")]
    pub blocker: Option<String>,
    /// The ID of the proposal to add the joining operator, which the existing operators must approve. `None` until the invitation has been
    /// used.
    pub suggestion: Option<Id>,
}

impl PendingInvitation {
    /// Creates an invitation with a new secret.
    ///
    /// - `replaces`: the index of the operator to replace, or `None` to grow the cluster.
    /// - `validity`: the time until the invitation expires.
    /// - `lifetime`: how long the cluster's operators have to approve the change, once the invitation has been used.
    pub fn new(replaces: Option<u8>, validity: Duration, lifetime: Duration) -> PendingInvitation {
        let mut secret = Secret::default();
        saved::fill(&mut secret);
        PendingInvitation {
            secret,
            replaces,
            expires: u32::try_from(unix_now().saturating_add(validity.as_secs())).unwrap_or(u32::MAX),
            lifetime_s: lifetime.as_secs(),
            public_ip: None,
            line: None,
            blocker: None,
            suggestion: None,
        }
    }

    /// Loads the saved invitation for a new operator, even if it is used or expired. Its file is in the directory where `stored` keeps the
    /// suggested cluster changes. Returns `None` if there is no such file.
    ///
    /// # Errors
    /// The invitation file is corrupt.
    pub fn load(stored: &StoredPool) -> Result<Option<PendingInvitation>, Error> {
        saved::load(&path(stored))
    }

    /// Returns the saved invitation for a new operator, if it is unused and unexpired. Its file is in the directory where `stored` keeps
    /// the suggested cluster changes. A corrupt file counts as no invitation.
    pub fn unused(stored: &StoredPool) -> Option<PendingInvitation> {
        PendingInvitation::load(stored).ok().flatten().filter(PendingInvitation::is_unused)
    }

    /// Returns true if the invitation has neither been used nor expired.
    pub fn is_unused(&self) -> bool {
        self.suggestion.is_none() && unix_now() < u64::from(self.expires)
    }

    pub fn save(&self, stored: &StoredPool) -> Result<(), Error> {
        saved::save(&path(stored), self).map(|()| directory::give_to_owner_of_parent(&path(stored)))
    }

    /// Deletes the saved invitation for a new operator. Its file is in the directory where `stored` keeps the suggested cluster changes.
    ///
    /// # Errors
    /// The file cannot be deleted.
    pub fn remove(stored: &StoredPool) -> Result<(), Error> {
        saved::remove(&path(stored))
    }

    /// Returns an example of the cluster change that this invitation leads to: adding an operator, or replacing one. It uses a placeholder
    /// for the joining operator, so that the change can be validated before anyone joins.
    pub fn example(&self, inviter: &NodePublicKey) -> Content {
        let record = Enr::new(&self.key(inviter), None, None).to_string();
        self.content(Newcomer { record, addresses: Vec::new() })
    }

    pub(super) fn content(&self, joining: Newcomer) -> Content {
        match self.replaces {
            Some(leaving) => Content::ReplaceOperator { leaving, joining },
            None => Content::AddOperators(vec![joining]),
        }
    }

    /// Returns the temporary private key that the joining node connects with, instead of its own identity key. Both sides derive it from
    /// the invitation's secret and the `inviter`'s public key.
    pub(super) fn key(&self, inviter: &NodePublicKey) -> NodeKey {
        invitation::key(inviter, OF_RUNNING_CLUSTER, &self.secret)
    }
}

pub(super) fn path(stored: &StoredPool) -> PathBuf {
    stored.directory().join(names::INVITATION)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_stored_form_never_changes() {
        let json = concat!(
            r#"{"secret":"0x04040404040404040404040404040404","replaces":2,"expires":1800000000,"#,
            r#""lifetime_s":60,"public_ip":"192.0.2.1","line":"PHALANX1A","obstacle":null,"suggestion":null}"#
        );
        let pending: PendingInvitation = serde_json::from_str(json).expect("it is read");
        assert_eq!(serde_json::to_string(&pending).expect("JSON"), json);
    }
}
