//! The plan of a ceremony: its participants and its purpose, as seen by one operator's node.

mod change;

use std::collections::BTreeMap;

use bls::{SecretKey, ShareIndex, SharePublicKey};
use cluster::hash::hash_bytes;
use cluster::{Definition, Error, Lock, Network, NodeKey, NodePublicKey, Operator, ValidatorKeys};
use eth::Root;
use qbft::PeerIndex;

use crate::keys::Keys;

pub use change::{Change, ChangeError, Compatibility, Import, RunningCluster};

/// Describes who takes part in a ceremony, and what the ceremony produces.
#[derive(Clone, Debug)]
pub struct Plan {
    /// The cluster definition that the operators have agreed on. For a running cluster, this is the definition before the change.
    pub definition: Definition,
    pub network: Network,
    pub key: NodeKey,
    me: PeerIndex,
    nodes: BTreeMap<PeerIndex, Operator>,
    /// The operators that hold a key share after the key ceremony. Shares are numbered from 1, so entry `i` holds share `i + 1`.
    members: Vec<PeerIndex>,
    threshold: u8,
    purpose: Purpose,
}

/// Whether a key ceremony creates a cluster, adds or removes validators, or reshares its existing keys.
#[derive(Clone, Debug)]
pub(crate) enum Purpose {
    NewCluster,
    /// Generate or import keys for additional validators of a running cluster, which keeps its existing shares.
    MoreValidators(Box<OldCluster>),
    /// Sign a lock that lacks some validators of a running cluster. The others keep their shares.
    FewerValidators(Box<OldCluster>),
    Reshare(Box<OldCluster>),
}

/// Describes a change to an existing cluster. Holds the cluster's lock and keys from before the change, the cluster definition for after
/// the change, and the list of operators that join.
#[derive(Clone, Debug)]
pub(crate) struct OldCluster {
    pub(crate) lock: Lock,
    /// The decoded validator keys from the current lock, without those of validators that the change removes.
    pub(crate) keys: Vec<ValidatorKeys>,
    /// This node's old key shares, in the order of `keys`. The list is empty if the node is joining.
    pub(crate) shares: Vec<SecretKey>,
    /// The signing threshold before the change.
    pub(crate) threshold: u8,
    /// The cluster definition as it will be after the change. It goes into the new cluster lock.
    pub(crate) new_definition: Definition,
    /// The operators that join the cluster in this key ceremony, and so have no key shares yet.
    pub(crate) joining: Vec<PeerIndex>,
    pub(crate) compatibility: Compatibility,
    pub(crate) import: Option<Import>,
    /// The keys to import, in the order of `import`. Empty unless this node is the dealer.
    pub(crate) full_keys: Vec<SecretKey>,
}

impl Plan {
    /// Plans the ceremony that creates a new cluster. The caller must have verified the definition's hashes and signatures, or trust them.
    ///
    /// # Errors
    /// The definition is invalid, or `key` does not belong to one of its operators.
    pub fn new(definition: Definition, network: Network, key: NodeKey) -> Result<Plan, Error> {
        let threshold = definition.signing_threshold()?;
        let nodes = nodes_by_index(&definition)?;
        let me = PeerIndex(definition.share_index(&key.public_key())?.number() - 1);
        // This call only checks that the deposit amounts are valid.
        definition.deposits_to_sign()?;
        let members = nodes.keys().copied().collect();
        Ok(Plan { definition, network, key, me, nodes, members, threshold, purpose: Purpose::NewCluster })
    }

    /// Returns this node's index in the ceremony, counted from 0. The wire format counts from 1.
    ///
    /// An existing operator keeps its position in the current definition. A joining operator comes after the existing operators, or takes
    /// the position of the operator that it replaces.
    ///
    /// The index does not give the node's share number in the new lock, because the shares are renumbered when operators leave.
    pub fn me(&self) -> PeerIndex {
        self.me
    }

    pub fn operators(&self) -> u8 {
        self.nodes.len() as u8
    }

    /// Returns the indices of the operators that take part, in ascending order. The index of an absent operator is skipped.
    pub fn participants(&self) -> impl Iterator<Item = PeerIndex> + '_ {
        self.nodes.keys().copied()
    }

    /// Returns the operator at index `peer`, if it takes part in the ceremony.
    pub fn operator(&self, peer: PeerIndex) -> Option<&Operator> {
        self.nodes.get(&peer)
    }

    /// Returns the public identity key of an operator's node, if the operator takes part in the ceremony.
    pub fn node(&self, peer: PeerIndex) -> Option<&NodePublicKey> {
        self.nodes.get(&peer).map(|operator| &operator.public_key)
    }

    pub fn threshold(&self) -> u8 {
        self.threshold
    }

    pub fn validators(&self) -> u32 {
        let count = match &self.purpose {
            Purpose::NewCluster => self.definition.validator_count,
            Purpose::MoreValidators(old) => old.new_definition.validator_count - old.keys.len() as u64,
            Purpose::FewerValidators(_) => 0,
            Purpose::Reshare(old) => old.keys.len() as u64,
        };
        count as u32
    }

    /// Returns the key ceremony's session ID: the current cluster lock's hash in a resharing or a removal of validators, and the cluster
    /// definition's hash otherwise.
    ///
    /// It is included in the hash that operators sign for each broadcast message, which ties the message to this ceremony
    /// (docs/protocol/wire.md 6.3).
    pub fn session(&self) -> Root {
        match &self.purpose {
            Purpose::FewerValidators(old) | Purpose::Reshare(old) => old.lock.lock_hash,
            _ => self.definition.definition_hash,
        }
    }

    /// Returns an ID that ties saved state to this key ceremony. Two changes to the same cluster get different IDs if they produce
    /// different cluster definitions. Two attempts with the same plan get the same ID.
    ///
    /// The ID is a hash of two values. The first is [the session](Plan::session), and the second is the hash of the new cluster definition.
    pub fn id(&self) -> Root {
        let parts = [self.session().0, self.new_definition().definition_hash.0].concat();
        Root(hash_bytes(&parts))
    }

    pub fn is_reshare(&self) -> bool {
        self.cluster_to_reshare().is_some()
    }

    /// Returns the existing keys that the ceremony splits, if it imports any.
    pub fn import(&self) -> Option<&Import> {
        if let Purpose::MoreValidators(old) = &self.purpose { old.import.as_ref() } else { None }
    }

    /// Returns the full key of the imported validator at this position, if this node has it.
    pub(crate) fn full_key(&self, validator: u32) -> Option<&SecretKey> {
        if let Purpose::MoreValidators(old) = &self.purpose {
            old.full_keys.get(validator as usize)
        } else {
            None
        }
    }

    pub(crate) fn makes_keys(&self) -> bool {
        matches!(self.purpose, Purpose::NewCluster | Purpose::MoreValidators(_))
    }

    /// Whether the nodes switch to the new lock together (a *handover*): the operators agree on the last epoch in which the old lock may
    /// sign. That applies to a resharing, and to a removal or an import of validators.
    ///
    /// A resharing has no handover if any operator might run Charon. In that case, all nodes must be stopped for two epochs before the new
    /// shares are used, so that old and new shares never sign in the same epoch.
    pub fn has_handover(&self) -> bool {
        (!self.makes_keys() || self.import().is_some()) && self.is_phalanx_only()
    }

    /// Whether all participants are known to run Phalanx, and not Charon. Always false for a new cluster, whose clients are unknown.
    pub(crate) fn is_phalanx_only(&self) -> bool {
        match &self.purpose {
            Purpose::NewCluster => false,
            Purpose::MoreValidators(old) | Purpose::FewerValidators(old) | Purpose::Reshare(old) => {
                old.compatibility == Compatibility::PhalanxOnly
            }
        }
    }

    /// Returns the cluster lock from before this key ceremony, or `None` if the ceremony creates a new cluster.
    pub fn running_lock(&self) -> Option<&Lock> {
        match &self.purpose {
            Purpose::NewCluster => None,
            Purpose::MoreValidators(old) | Purpose::FewerValidators(old) | Purpose::Reshare(old) => {
                Some(&old.lock)
            }
        }
    }

    pub(crate) fn purpose(&self) -> &Purpose {
        &self.purpose
    }

    /// Returns the existing cluster if this key ceremony replaces its key shares (a resharing). Returns `None` if the ceremony creates a
    /// cluster, or adds or removes validators.
    pub(crate) fn cluster_to_reshare(&self) -> Option<&OldCluster> {
        if let Purpose::Reshare(old) = &self.purpose { Some(old) } else { None }
    }

    /// The public key of `dealer`'s old share, which it reshares.
    pub(crate) fn old_share(&self, dealer: PeerIndex, validator: u32) -> Option<SharePublicKey> {
        if !self.is_dealer(dealer) {
            return None;
        }
        let old = self.cluster_to_reshare()?;
        old.keys[validator as usize].shares.get(usize::from(dealer.0)).copied()
    }

    /// Returns the cluster's configuration, such as its operators and threshold, as it will appear in the cluster lock that this key
    /// ceremony produces.
    pub fn new_definition(&self) -> &Definition {
        match &self.purpose {
            Purpose::NewCluster => &self.definition,
            Purpose::MoreValidators(old) | Purpose::FewerValidators(old) | Purpose::Reshare(old) => {
                &old.new_definition
            }
        }
    }

    pub(crate) fn others(&self) -> impl Iterator<Item = PeerIndex> + '_ {
        self.participants().filter(|peer| *peer != self.me)
    }

    pub(crate) fn members(&self) -> &[PeerIndex] {
        &self.members
    }

    /// Returns an operator's share number in the new cluster, or `None` if the operator is leaving.
    pub(crate) fn share_of(&self, peer: PeerIndex) -> Option<ShareIndex> {
        let position = self.members.iter().position(|member| *member == peer)?;
        ShareIndex::new(position as u8 + 1)
    }

    /// Returns the operators that distribute shares. In a resharing, only the holders of old shares do so.
    pub(crate) fn dealers(&self) -> Vec<PeerIndex> {
        self.participants().filter(|peer| self.is_dealer(*peer)).collect()
    }

    pub(crate) fn is_dealer(&self, peer: PeerIndex) -> bool {
        let is_joining = self.cluster_to_reshare().is_some_and(|old| old.joining.contains(&peer));
        self.nodes.contains_key(&peer) && !is_joining
    }

    /// Returns the existing validators' keys that stay unchanged when validators are added or removed. Otherwise returns an empty list:
    /// a new cluster has no keys yet, and a resharing replaces all shares.
    pub(crate) fn kept_keys(&self) -> Vec<Keys> {
        let (Purpose::MoreValidators(old) | Purpose::FewerValidators(old)) = &self.purpose else {
            return Vec::new();
        };
        let keep = |(keys, secret): (&ValidatorKeys, &SecretKey)| Keys {
            group: keys.group,
            shares: keys.shares.clone(),
            secret: secret.clone(),
        };
        old.keys.iter().zip(&old.shares).map(keep).collect()
    }
}

fn nodes_by_index(definition: &Definition) -> Result<BTreeMap<PeerIndex, Operator>, Error> {
    Ok((0..=u8::MAX).map(PeerIndex).zip(definition.nodes()?).collect())
}

/// An operator's share number in the current cluster: its position plus one.
pub(crate) fn share_index(peer: PeerIndex) -> ShareIndex {
    ShareIndex::new(peer.0 + 1).expect("operators are fewer than share numbers")
}
