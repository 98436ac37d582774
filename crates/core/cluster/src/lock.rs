//! The cluster lock file. It holds the cluster definition (the agreed operators and settings), the validators' public keys, and the proof
//! that every node has its key shares.

mod batched;
mod deposits;
mod hashing;
mod text;
mod verify;

use std::collections::BTreeSet;

use bls::{GroupPublicKey, ShareIndex, SharePublicKey};
use eth::{Address, DepositData, Root, SignedValidatorRegistration};

use crate::json::to_json;
use crate::text::from_json;
use crate::{Definition, Error, GroupKey, NodePublicKey, Operator, ShareKey};

pub use batched::BatchContext;
use text::LockText;
pub use verify::{CHECKS, Check};

/// A cluster lock of any version, as read from its file. Trust it only after [`Lock::verify`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Lock {
    pub definition: Definition,
    /// The cluster's validators, in the same order as their fee recipients and withdrawal addresses in `definition.addresses`.
    pub validators: Vec<Validator>,
    /// The aggregate of every key share's BLS signature over the lock hash.
    pub signature_aggregate: Vec<u8>,
    /// The stored hash of definition and validators: the cluster's identity.
    pub lock_hash: Root,
    /// Each node's signature of the lock hash, in operators' order (v1.7 and later).
    pub node_signatures: Vec<Vec<u8>>,
}

/// A distributed validator's entry in the cluster lock: its public keys, addresses, signed deposits and builder registration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Validator {
    pub group_key: GroupKey,
    /// The validator's share keys. Share number `i` is at index `i - 1`.
    pub shares: Vec<ShareKey>,
    pub fee_recipient: Option<Address>,
    pub withdrawal: Option<Address>,
    /// Signed deposits that can activate the validator (v1.6 and later; only one before v1.8).
    pub deposits: Vec<DepositData>,
    /// The validator's pre-signed builder registration (v1.7 and later).
    pub builder_registration: Option<SignedValidatorRegistration>,
}

/// One validator's public keys, decoded and checked to be valid curve points.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ValidatorKeys {
    /// The validator's public key on the beacon chain, which verifies the signatures combined from its key shares.
    pub group: GroupPublicKey,
    /// The validator's share keys. Share number `i` is at index `i - 1`.
    pub shares: Vec<SharePublicKey>,
}

impl Lock {
    /// Creates a lock that is hashed, but not yet signed by the key shares and nodes.
    ///
    /// # Errors
    /// A field does not fit the format: see [`Lock::compute_hash`].
    pub fn unsigned(definition: Definition, validators: Vec<Validator>) -> Result<Lock, Error> {
        let lock = Lock {
            definition,
            validators,
            signature_aggregate: Vec::new(),
            lock_hash: Root::ZERO,
            node_signatures: Vec::new(),
        };
        lock.with_hash()
    }

    /// Reads a lock file of any version.
    ///
    /// # Errors
    /// The file is not a lock, is damaged or inconsistent, or has an unknown version.
    pub fn parse(json: &[u8]) -> Result<Lock, Error> {
        let text: LockText = from_json(json).map_err(|problem| Error::unread("cluster lock", problem))?;
        Lock::try_from(text)
    }

    /// Returns a hash that identifies the current set of key shares, computed from the public keys of the first validator's shares.
    ///
    /// One validator is enough, because resharing replaces the shares of all validators at once. Removing or importing validators changes
    /// the hash too, so that nodes treat the earlier lock like one with replaced shares (docs/decisions/0021).
    pub fn shares_hash(&self) -> Root {
        let shares = self.validators.iter().take(1).flat_map(|validator| &validator.shares);
        let mut bytes: Vec<u8> = shares.flat_map(|share| share.0.0).collect();

        match (self.definition.removals(), self.definition.imports()) {
            (0, 0) => {}
            (removals, 0) => bytes.extend(removals.to_be_bytes()),
            (removals, imports) => bytes.extend([removals, imports].map(u32::to_be_bytes).as_flattened()),
        }
        Root(crate::hash::hash_bytes(&bytes))
    }

    /// Returns the validators that are in this lock, but not in `next`.
    pub fn removed_by(&self, next: &Lock) -> Vec<&Validator> {
        let staying: BTreeSet<GroupKey> =
            next.validators.iter().map(|validator| validator.group_key).collect();
        self.validators.iter().filter(|validator| !staying.contains(&validator.group_key)).collect()
    }

    pub fn to_json(&self) -> Vec<u8> {
        to_json(&LockText::from(self))
    }

    /// The operators' nodes in order; position `i` is peer `i` and holds share `i + 1`.
    ///
    /// # Errors
    /// A node record is invalid, or two operators have the same key.
    pub fn operators(&self) -> Result<Vec<Operator>, Error> {
        self.definition.nodes()
    }

    /// Returns the share index of the node with this key.
    ///
    /// # Errors
    /// [`Error::NotAnOperator`]: the key does not belong to this cluster. Other errors are those of [`Lock::operators`].
    pub fn share_index(&self, node: &NodePublicKey) -> Result<ShareIndex, Error> {
        self.definition.share_index(node)
    }

    /// Decodes the keys of all validators, in order: about 40 µs each.
    ///
    /// # Errors
    /// [`Error::GroupKey`] and [`Error::ShareKey`]: a key in the lock is not a valid point.
    pub fn keys(&self) -> Result<Vec<ValidatorKeys>, Error> {
        self.validators.iter().enumerate().map(|(position, validator)| validator.keys(position)).collect()
    }
}

impl Validator {
    fn keys(&self, validator: usize) -> Result<ValidatorKeys, Error> {
        let group = GroupPublicKey::from_bytes(self.group_key.0.as_bytes())
            .map_err(|problem| Error::GroupKey { validator, problem })?;
        let decode = |(position, key): (usize, &ShareKey)| {
            SharePublicKey::from_bytes(key.0.as_bytes()).map_err(|problem| Error::ShareKey {
                validator,
                share: position + 1,
                problem,
            })
        };
        let shares = self.shares.iter().enumerate().map(decode).collect::<Result<_, _>>()?;
        Ok(ValidatorKeys { group, shares })
    }
}
