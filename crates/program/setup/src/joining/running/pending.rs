//! The invitation that a running node serves: a file that `phalanx suggest` begins and the node completes.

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

/// A node's invitation to its running cluster. Whoever writes it has the claim of the board.
#[derive(Clone, Serialize, Deserialize)]
pub struct PendingInvitation {
    #[serde(with = "const_hex::serde")]
    pub(super) secret: Secret,
    /// The operator whose place the newcomer takes; `None` adds a place.
    pub replaces: Option<u8>,
    /// When it expires unless it is used, in Unix seconds.
    pub expires: u32,
    /// How long the suggestion will wait for approvals, in seconds.
    pub lifetime_s: u64,
    /// This machine's public address, if anyone knows it.
    pub public_ip: Option<Ipv4Addr>,
    /// The text for the newcomer, once the node has put its addresses into it.
    pub line: Option<String>,
    /// Why the node cannot serve it.
    #[serde(rename = "obstacle")]
    pub blocker: Option<String>,
    /// The suggestion that the node has made for the newcomer that used it.
    pub suggestion: Option<Id>,
}

impl PendingInvitation {
    /// An invitation with a new secret, for a suggestion that will wait for `lifetime`.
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

    /// The invitation of this board's node, in whatever state.
    ///
    /// # Errors
    /// Its file is damaged.
    pub fn load(stored: &StoredPool) -> Result<Option<PendingInvitation>, Error> {
        saved::load(&path(stored))
    }

    /// The invitation of this board's node, if it waits for its newcomer. One that is damaged serves nobody.
    pub fn unused(stored: &StoredPool) -> Option<PendingInvitation> {
        PendingInvitation::load(stored).ok().flatten().filter(PendingInvitation::is_unused)
    }

    /// Whether it waits for its newcomer.
    pub fn is_unused(&self) -> bool {
        self.suggestion.is_none() && unix_now() < u64::from(self.expires)
    }

    /// Stores it in the place of any other.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn save(&self, stored: &StoredPool) -> Result<(), Error> {
        saved::save(&path(stored), self).map(|()| directory::give_to_owner_of_parent(&path(stored)))
    }

    /// Ends the invitation of this board's node.
    ///
    /// # Errors
    /// The file cannot be deleted.
    pub fn remove(stored: &StoredPool) -> Result<(), Error> {
        saved::remove(&path(stored))
    }

    /// The change with a made-up newcomer, to check beforehand whether it is possible.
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

    /// The key with which the newcomer connects.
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
