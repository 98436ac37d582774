//! Maps the cluster's peers to their indices, libp2p identities and names.

use std::collections::{BTreeMap, BTreeSet};

use cluster::{NodeKey, NodePublicKey, OperatorName};
use libp2p::PeerId;
use libp2p::identity::{Keypair, PublicKey, secp256k1};
use parking_lot::Mutex;
use qbft::PeerIndex;

use crate::Error;
use crate::config::{HostConfig, PeerConfig};
use crate::peer_name::peer_names;

/// The indices, peer IDs and names of a host's peers, including this node.
#[derive(Debug)]
pub(crate) struct PeerMap {
    pub(crate) me: PeerIndex,
    peers: BTreeMap<PeerIndex, (PeerId, String)>,
    indices: BTreeMap<PeerId, PeerIndex>,
    /// The peers that last reported running software other than Phalanx.
    other_programs: Mutex<BTreeSet<PeerIndex>>,
    /// The nickname that each node last reported.
    nicknames: Mutex<BTreeMap<PeerIndex, String>>,
}

/// Checks that each peer's index equals its position in the list, as a running cluster requires.
pub(crate) fn require_order(peers: &[PeerConfig]) -> Result<(), Error> {
    let is_elsewhere = |(position, peer): &(usize, &PeerConfig)| usize::from(peer.index.0) != *position;
    match peers.iter().enumerate().find(is_elsewhere) {
        Some((expected, peer)) => Err(Error::PeerOrder { expected, found: peer.index }),
        None => Ok(()),
    }
}

impl PeerMap {
    pub(crate) fn new(host: &HostConfig) -> Result<PeerMap, Error> {
        let mut ids = BTreeMap::new();
        let mut indices = BTreeMap::new();
        for peer in &host.peers {
            let id = peer_id(&peer.public_key);
            if ids.insert(peer.index, id).is_some() {
                return Err(Error::SameNumber(peer.index));
            }
            if let Some(other) = indices.insert(id, peer.index) {
                return Err(Error::SameKey(other, peer.index));
            }
        }
        let mine = peer_id(&host.key.public_key());
        if indices.get(&mine) != Some(&host.me) {
            return Err(Error::ForeignKey(host.me));
        }
        let names = peer_names(&ids.values().copied().collect::<Vec<_>>());
        let given = |index| host.peers.iter().find(|peer| peer.index == index)?.name.clone();
        let peers =
            ids.into_iter().zip(names).map(|((peer, id), name)| (peer, (id, given(peer).unwrap_or(name))));
        Ok(PeerMap {
            me: host.me,
            peers: peers.collect(),
            indices,
            other_programs: Mutex::default(),
            nicknames: Mutex::default(),
        })
    }

    pub(crate) fn all(&self) -> impl Iterator<Item = PeerIndex> + '_ {
        self.peers.keys().copied()
    }

    /// All peers but this node.
    pub(crate) fn others(&self) -> impl Iterator<Item = PeerIndex> + '_ {
        self.all().filter(|peer| *peer != self.me)
    }

    pub(crate) fn id(&self, peer: PeerIndex) -> Option<PeerId> {
        self.peers.get(&peer).map(|(id, _)| *id)
    }

    pub(crate) fn index(&self, id: &PeerId) -> Option<PeerIndex> {
        self.indices.get(id).copied()
    }

    pub(crate) fn set_program(&self, peer: PeerIndex, is_phalanx: bool) {
        let mut others = self.other_programs.lock();
        if is_phalanx {
            others.remove(&peer)
        } else {
            others.insert(peer)
        };
    }

    /// Returns true if the peer has reported running software other than Phalanx. This is known one round trip after it connects.
    pub(crate) fn runs_other_program(&self, peer: PeerIndex) -> bool {
        self.other_programs.lock().contains(&peer)
    }

    pub(crate) fn set_nickname(&self, peer: PeerIndex, nickname: &str) {
        self.nicknames.lock().insert(peer, nickname.to_owned());
    }

    /// Returns a label that identifies a peer to a human reader, such as `operator 2 (Zoë, iron-horse)`. In this example, `Zoë` is the
    /// nickname that the peer reported, and `iron-horse` is the name that metrics use for the peer.
    pub(crate) fn operator(&self, peer: PeerIndex) -> String {
        self.operator_name(peer).to_string()
    }

    pub(crate) fn roster(&self) -> cluster::Roster {
        (0..=u8::MAX)
            .take(self.others().count() + 1)
            .map(|peer| self.operator_name(PeerIndex(peer)))
            .collect()
    }

    fn operator_name(&self, peer: PeerIndex) -> OperatorName {
        let nickname = self.nicknames.lock().get(&peer).cloned().unwrap_or_default();
        OperatorName::at(peer.0).nickname(&nickname).peer_name(self.name(peer))
    }

    /// The name of a peer; empty for an unknown index.
    pub(crate) fn name(&self, peer: PeerIndex) -> &str {
        self.peers.get(&peer).map_or("", |(_, name)| name)
    }
}

/// The libp2p identity of a node key (docs/protocol/wire.md 2.1).
pub fn peer_id(key: &NodePublicKey) -> PeerId {
    public_key(key).to_peer_id()
}

/// The libp2p public key of a node.
pub(crate) fn public_key(key: &NodePublicKey) -> PublicKey {
    let key = secp256k1::PublicKey::try_from_bytes(&key.to_bytes());
    PublicKey::from(key.expect("a node public key is a point of the curve"))
}

/// The libp2p key pair of a node key.
pub(crate) fn key_pair(key: &NodeKey) -> Keypair {
    let mut bytes = key.to_bytes();
    let secret = secp256k1::SecretKey::try_from_bytes(bytes.as_mut_slice())
        .expect("a node key is in the curve's range");
    secp256k1::Keypair::from(secret).into()
}
