//! Creates a whole cluster on one machine, with the same result as a key ceremony.

mod define;
mod options;
mod timestamp;

use bls::SecretKey;
use eth::{PublicKeyBytes, Root, SignatureBytes, SignedValidatorRegistration, ValidatorRegistration};

use crate::{
    BatchContext, Check, Definition, Enr, Error, GroupKey, Lock, Network, NodeKey, OperatorEntry, Sequential,
    ShareKey, Validator,
};

use define::define;

pub use define::{DefinitionOptions, new_definition};
pub use options::{DEFAULT_GAS_LIMIT, Endpoint, Options, Secrets};
pub use timestamp::{file_stamp, utc_date, utc_minute, utc_minute_of_day, utc_time, utc_time_of_day};

/// A cryptographically secure source of randomness, which fills the whole buffer that it is given.
pub type Randomness<'a> = &'a mut dyn FnMut(&mut [u8]);

/// A newly created cluster. The nodes' keys and shares are secret, but the lock with its deposits is public.
#[derive(Debug)]
pub struct NewCluster {
    /// The cluster lock, which holds the cluster's definition and public keys. Its hashes, keys and signatures have been verified.
    pub lock: Lock,
    /// The nodes, in operator order.
    pub nodes: Vec<NewNode>,
    pub network: Network,
}

#[derive(Debug)]
pub struct NewNode {
    pub key: NodeKey,
    pub enr: Enr,
    /// The node's share of each validator key, in the lock's order.
    pub shares: Vec<SecretKey>,
}

/// Creates a cluster of version v1.10, with its keys, ENRs, deposits, registrations and cluster lock. Every key share and every node signs
/// the lock.
///
/// Verifies the lock before it returns.
///
/// # Errors
/// An option is invalid, a secret key is given twice, or the random source is broken.
pub fn create(options: &Options, secrets: Secrets, randomness: Randomness<'_>) -> Result<NewCluster, Error> {
    options.check()?;
    let threshold = options.threshold()?;
    let are_keys_new = matches!(secrets, Secrets::New(_));
    let secret_keys = secrets.into_keys(randomness)?;
    let mut nodes = make_nodes(options, randomness)?;
    let operators = nodes
        .iter()
        .map(|node| OperatorEntry { enr: node.enr.to_string(), ..OperatorEntry::default() })
        .collect();
    let definition = define(options, secret_keys.len(), operators, randomness)?.with_hashes()?;
    // The registration of a new key is dated at genesis, the earliest time that relays accept. The registration of an existing key gets the
    // current time, so that it supersedes the earlier one.
    let genesis_time = options.network.genesis_time;
    let registered_at = if are_keys_new { genesis_time } else { genesis_time.max(options.timestamp) };
    let mut validators = Vec::new();
    for (position, secret) in secret_keys.iter().enumerate() {
        let shares = distribute_shares(secret, threshold, &mut nodes, randomness)?;
        validators.push(validator_entry(
            &definition,
            &options.network,
            position,
            secret,
            shares,
            are_keys_new,
            registered_at,
        )?);
    }
    let lock = sign_lock(definition, validators, &nodes)?;
    let mut seed = [0; 32];
    randomness(&mut seed);
    lock.verify_batched(&Check::ALL, &BatchContext { workers: &Sequential, seed })?;
    Ok(NewCluster { lock, nodes, network: options.network.clone() })
}

/// Generates each node's identity key and ENR. The nodes have no shares yet.
fn make_nodes(options: &Options, randomness: Randomness<'_>) -> Result<Vec<NewNode>, Error> {
    (0..usize::from(options.nodes))
        .map(|position| {
            let key = NodeKey::generate(randomness)?;
            let endpoint = options.endpoints.get(position);
            let enr =
                Enr::new(&key, endpoint.map(|endpoint| endpoint.ip), endpoint.map(|endpoint| endpoint.tcp));
            Ok(NewNode { key, enr, shares: Vec::new() })
        })
        .collect()
}

/// Splits a secret key, and gives each node its share. Returns the shares' public keys.
fn distribute_shares(
    secret: &SecretKey,
    threshold: u8,
    nodes: &mut [NewNode],
    randomness: Randomness<'_>,
) -> Result<Vec<ShareKey>, Error> {
    let count = u8::try_from(nodes.len()).map_err(|_| Error::NodeCount(nodes.len()))?;
    let shares = bls::split(secret, threshold, count, randomness).map_err(Error::Split)?;
    let keys =
        shares.iter().map(|(_, share)| ShareKey(PublicKeyBytes(share.public_key().to_bytes()))).collect();
    for (node, (_, share)) in nodes.iter_mut().zip(shares) {
        node.shares.push(share);
    }
    Ok(keys)
}

/// Builds a validator's entry in the lock. `secret` is the validator's whole key, and signs the builder registration. If the key is new, it
/// also signs the deposits.
fn validator_entry(
    definition: &Definition,
    network: &Network,
    position: usize,
    secret: &SecretKey,
    shares: Vec<ShareKey>,
    are_keys_new: bool,
    registered_at: u64,
) -> Result<Validator, Error> {
    let key = GroupKey(PublicKeyBytes(secret.public_key().to_bytes()));
    let messages = definition.activation_messages(position, key, network)?;
    let sign_root = |root: Root| SignatureBytes(secret.sign(root.as_bytes()).to_bytes());
    let mut deposits = Vec::new();
    if are_keys_new {
        for message in &messages.deposits {
            let deposit_signature = sign_root(network.deposit_root(message));
            deposits.push(message.sign(deposit_signature));
        }
    }
    let message = ValidatorRegistration { timestamp: registered_at, ..messages.registration };
    let signature = sign_root(network.registration_root(&message));
    let registration = SignedValidatorRegistration { message, signature };
    Ok(definition.validator(position, key, shares, deposits, registration))
}

/// Hashes the cluster lock. Signs the hash with every key share and with every node's key.
fn sign_lock(definition: Definition, validators: Vec<Validator>, nodes: &[NewNode]) -> Result<Lock, Error> {
    let mut lock = Lock::unsigned(definition, validators)?;
    let hash = lock.lock_hash.as_bytes();
    // Add up the key shares and sign once. The result is the same as signing with each share and adding up the signatures.
    let sum = SecretKey::sum(nodes.iter().flat_map(|node| &node.shares)).map_err(Error::Split)?;
    lock.signature_aggregate = sum.sign(hash).to_bytes().to_vec();
    lock.node_signatures = nodes.iter().map(|node| node.key.sign(hash).to_vec()).collect();
    Ok(lock)
}
