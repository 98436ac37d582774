//! The differences between the ceremony protocols of Charon v1.10 and v1.11 (docs/protocol/wire.md 2.3, 6.3).

use std::fmt;

use dkg::Digest;
use sha2::{Digest as _, Sha256};

use super::Channel;
use crate::charon::SuiteVersion;

/// The minor version of Charon whose protocol a ceremony follows. All operators must use the same one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CharonVersion {
    /// Charon v1.10, which uses `/charon/dkg/bcast/1.0.0` to send a message to all operators. Their signatures on such a message cover only
    /// its type and content.
    V1_10,
    /// Charon v1.11, which broadcasts with `/charon/dkg/bcast/2.0.0`.
    ///
    /// Every operator signs a broadcast, to confirm that all have received the same content. In v1.10, the signature covers only the
    /// content and its type. In v1.11, it also covers the ceremony's ID and the message's ID.
    V1_11,
}

impl CharonVersion {
    /// Whether a peer with this version can take part. Major and minor version have to match.
    pub fn matches(self, version: &str) -> bool {
        let minor = match self {
            CharonVersion::V1_10 => 10,
            CharonVersion::V1_11 => 11,
        };
        SuiteVersion::read(version).is_some_and(|version| version.numbers == (1, minor))
    }

    /// Returns the libp2p protocol name for `channel`, a kind of key ceremony message. `Endorse` (a request to sign a broadcast message)
    /// and `Endorsement` (its response) travel on the same stream, so they have the same name.
    pub fn protocol(self, channel: Channel) -> &'static str {
        match (channel, self) {
            (Channel::Endorse | Channel::Endorsement, CharonVersion::V1_10) => "/charon/dkg/bcast/1.0.0/sig",
            (Channel::Endorse | Channel::Endorsement, CharonVersion::V1_11) => "/charon/dkg/bcast/2.0.0/sig",
            (Channel::Announcement, CharonVersion::V1_10) => "/charon/dkg/bcast/1.0.0/msg",
            (Channel::Announcement, CharonVersion::V1_11) => "/charon/dkg/bcast/2.0.0/msg",
            (Channel::Shares, _) => "/charon/dkg/frost/2.0.0/round1/p2p",
            (Channel::Signatures, _) => "/charon/parsigex/2.0.0",
            (Channel::Deals, _) => "/charon/dkg/pedersen/1.0.0/deal_bundle",
            (Channel::Responses, _) => "/charon/dkg/pedersen/1.0.0/resp_bundle",
            (Channel::Justifications, _) => "/charon/dkg/pedersen/1.0.0/just_bundle",
            (Channel::ShareKeys, _) => "/charon/dkg/pedersen/1.0.0/val_pubkey_share",
        }
    }

    /// Computes the digest of a message that an operator wants to broadcast in a key ceremony. All operators sign this digest, which
    /// ensures that they all get the same message.
    pub(crate) fn digest(self, session: &[u8; 32], id: &str, type_url: &str, value: &[u8]) -> Digest {
        let mut hash = Sha256::new();
        match self {
            CharonVersion::V1_10 => {
                hash.update(type_url);
                hash.update(value);
            }
            CharonVersion::V1_11 => {
                for part in [session.as_slice(), id.as_bytes(), type_url.as_bytes(), value] {
                    hash.update((part.len() as u64).to_be_bytes());
                    hash.update(part);
                }
            }
        }
        hash.finalize().into()
    }
}

impl fmt::Display for CharonVersion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            CharonVersion::V1_10 => "v1.10",
            CharonVersion::V1_11 => "v1.11",
        })
    }
}
