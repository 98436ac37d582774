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
pub use timestamp::utc_time;

/// A cryptographically secure random source. It fills its whole argument.
pub type Randomness<'a> = &'a mut dyn FnMut(&mut [u8]);

/// A new cluster. All of it is secret except the lock and the deposits.
#[derive(Debug)]
pub struct NewCluster {
    /// The lock, verified.
    pub lock: Lock,
    /// The nodes, in operators' order.
    pub nodes: Vec<NewNode>,
    /// The chain on which it validates.
    pub network: Network,
}

/// The keys and the record of one node.
#[derive(Debug)]
pub struct NewNode {
    /// The node key.
    pub key: NodeKey,
    /// The node record, as in the lock.
    pub enr: Enr,
    /// The node's share of each validator key, in the lock's order.
    pub shares: Vec<SecretKey>,
}

/// Makes a cluster of version v1.10: keys, records, deposits, registrations and a lock signed by all of them.
///
/// Verifies the lock before it returns.
///
/// # Errors
/// An option is invalid, a secret key is given twice, or the random source is broken.
pub fn create(options: &Options, secrets: Secrets, randomness: Randomness<'_>) -> Result<NewCluster, Error> {
    options.check()?;
    let threshold = options.threshold()?;
    let with_deposits = matches!(secrets, Secrets::New(_));
    let secrets = secrets.into_keys(randomness)?;
    let mut nodes = make_nodes(options, randomness)?;
    let operators = nodes
        .iter()
        .map(|node| OperatorEntry { enr: node.enr.to_string(), ..OperatorEntry::default() })
        .collect();
    let definition = define(options, secrets.len(), operators, randomness)?.with_hashes()?;
    let validators = secrets
        .iter()
        .enumerate()
        .map(|(position, secret)| {
            let shares = distribute_shares(secret, threshold, &mut nodes, randomness)?;
            // Relays already have a registration of an existing key and ignore an older one. They refuse one from before the genesis.
            let registered_at =
                options.network.genesis_time.max(if with_deposits { 0 } else { options.timestamp });
            validator(
                &definition,
                &options.network,
                (position, secret),
                shares,
                (with_deposits, registered_at),
            )
        })
        .collect::<Result<Vec<_>, Error>>()?;
    let lock = sign_lock(definition, validators, &nodes)?;
    let mut seed = [0; 32];
    randomness(&mut seed);
    lock.verify_batched(&Check::ALL, &BatchContext { workers: &Sequential, seed })?;
    Ok(NewCluster { lock, nodes, network: options.network.clone() })
}

fn make_nodes(options: &Options, randomness: Randomness<'_>) -> Result<Vec<NewNode>, Error> {
    (0..usize::from(options.nodes))
        .map(|position| {
            let key = NodeKey::generate(randomness)?;
            let endpoint = options.endpoints.get(position);
            let enr = Enr::new(&key, endpoint.map(|at| at.ip), endpoint.map(|at| at.tcp));
            Ok(NewNode { key, enr, shares: Vec::new() })
        })
        .collect()
}

/// Splits a secret key and gives each node its share.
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

/// The lock's entry for a validator, with its activation messages signed by the whole key.
fn validator(
    definition: &Definition,
    network: &Network,
    (position, secret): (usize, &SecretKey),
    shares: Vec<ShareKey>,
    (with_deposits, registered_at): (bool, u64),
) -> Result<Validator, Error> {
    let key = GroupKey(PublicKeyBytes(secret.public_key().to_bytes()));
    let messages = definition.activation_messages(position, key, network)?;
    let sign = |root: Root| SignatureBytes(secret.sign(root.as_bytes()).to_bytes());
    let deposits = messages.deposits.iter().filter(|_| with_deposits);
    let deposits = deposits.map(|message| message.sign(sign(network.deposit_root(message)))).collect();
    let message = ValidatorRegistration { timestamp: registered_at, ..messages.registration };
    let signature = sign(network.registration_root(&message));
    let registration = SignedValidatorRegistration { message, signature };
    Ok(definition.validator(position, key, shares, deposits, registration))
}

/// Hashes the lock and has every share and every node sign the hash.
fn sign_lock(definition: Definition, validators: Vec<Validator>, nodes: &[NewNode]) -> Result<Lock, Error> {
    let mut lock = Lock::unsigned(definition, validators)?;
    let hash = lock.lock_hash.as_bytes();
    // The sum of all shares' signatures equals the signature by the sum of the shares.
    let sum = SecretKey::sum(nodes.iter().flat_map(|node| &node.shares)).map_err(Error::Split)?;
    lock.signature_aggregate = sum.sign(hash).to_bytes().to_vec();
    lock.node_signatures = nodes.iter().map(|node| node.key.sign(hash).to_vec()).collect();
    Ok(lock)
}
