//! What the first operator proposes. With the records of all nodes these terms make the definition, which the
//! operators compare by its fingerprint.

use cluster::{Definition, DefinitionOptions, Enr, FormatVersion, Network, NodeKey, Options};
use eth::{Address, Root, Version};
use scrypt::Params;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

/// What a new cluster shall be. The invitations contain its hash.
///
/// An unknown field is refused: it may be a condition that an older release would not honour.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ClusterParams {
    /// The name of the cluster; may be empty.
    pub name: String,
    /// Random, so that no two clusters have the same terms.
    pub id: Root,
    /// When they were made, in Unix seconds.
    pub created: u64,
    /// The chain.
    pub network: ChainParams,
    /// The number of nodes.
    pub nodes: u8,
    /// How many nodes make a signature.
    pub threshold: u8,
    /// The number of validators.
    pub validators: usize,
    /// The deposits to sign for each, in Gwei; empty: the defaults.
    pub deposit_amounts: Vec<u64>,
    /// Whether the validators compound their rewards.
    pub compounding: bool,
    /// The gas limit of builder registrations.
    pub gas_limit: u64,
    /// Who receives the stakes after an exit: one address, or one for each validator.
    pub withdrawal_addresses: Vec<Address>,
    /// Who receives the fees: one address, or one for each validator.
    pub fee_recipient_addresses: Vec<Address>,
}

/// A chain, with all that a node has to know of one without a known name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ChainParams {
    name: String,
    genesis_fork_version: Version,
    capella_fork_version: Version,
    chain_id: u64,
    genesis_time: u64,
}

impl From<&Network> for ChainParams {
    fn from(network: &Network) -> ChainParams {
        ChainParams {
            name: network.name.to_string(),
            genesis_fork_version: network.genesis_fork_version,
            capella_fork_version: network.capella_fork_version,
            chain_id: network.chain_id,
            genesis_time: network.genesis_time,
        }
    }
}

impl ClusterParams {
    /// Reads the first operator's terms.
    ///
    /// # Errors
    /// They are not as this release writes them, or no cluster can be made with them.
    pub fn parse(text: &str) -> Result<ClusterParams, String> {
        let params: ClusterParams = serde_json::from_str(text).map_err(|error| {
            format!("this release cannot read the cluster configuration ({error}): all operators must run the same Phalanx release")
        })?;
        params.check()?;
        Ok(params)
    }

    /// Checks that a cluster can be made with them.
    ///
    /// # Errors
    /// Why not.
    pub fn check(&self) -> Result<(), String> {
        // Any records do for this.
        let key = |number: u8| NodeKey::from_bytes(&[number; 32]).expect("a small number is a key");
        let enrs = (1..=self.nodes).map(|number| Enr::new(&key(number), None, None)).collect::<Vec<_>>();
        self.definition(&enrs).map(|_| ())
    }

    /// Each validator's addresses, or a single entry if all validators share them.
    pub fn addresses(&self) -> Vec<cluster::ValidatorAddresses> {
        let entries = self.withdrawal_addresses.len().max(self.fee_recipient_addresses.len());
        let pairs = self.withdrawal_addresses.iter().cycle().zip(self.fee_recipient_addresses.iter().cycle());
        let entry = |(withdrawal, fee_recipient): (&Address, &Address)| cluster::ValidatorAddresses {
            withdrawal: (*withdrawal).into(),
            fee_recipient: (*fee_recipient).into(),
        };
        pairs.take(entries).map(entry).collect()
    }

    /// As text, from which the hash is made.
    pub fn text(&self) -> String {
        serde_json::to_string(self).expect("they are representable in JSON")
    }

    /// The hash that the invitations contain.
    pub fn hash(&self) -> Root {
        Root(Sha256::new().chain_update(b"phalanx terms\n").chain_update(self.text()).finalize().into())
    }

    /// The chain.
    ///
    /// # Errors
    /// The terms give the name or the fork version of a known chain to another one, or nodes cannot run on it.
    pub fn network(&self) -> Result<Network, String> {
        let params = &self.network;
        let network = Network {
            name: params.name.clone().into(),
            genesis_fork_version: params.genesis_fork_version,
            capella_fork_version: params.capella_fork_version,
            chain_id: params.chain_id,
            genesis_time: params.genesis_time,
        };
        let is_similar = |known: &Network| {
            known.name == network.name || known.genesis_fork_version == network.genesis_fork_version
        };
        match cluster::network::KNOWN.into_iter().find(is_similar) {
            Some(known) if known != network => Err(format!(
                "the cluster configuration names {}, but describes a different chain",
                known.name
            )),
            _ if !network.can_be_run() => Err(format!("{} is not a supported network", network.name)),
            _ => Ok(network),
        }
    }

    /// The definition with these node records. It follows from the terms, so nobody has to send it.
    ///
    /// # Errors
    /// Why these nodes cannot form this cluster.
    pub(super) fn definition(&self, enrs: &[Enr]) -> Result<Definition, String> {
        let options = Options {
            name: self.name.clone(),
            nodes: self.nodes,
            threshold: Some(self.threshold),
            fee_recipients: self.fee_recipient_addresses.clone(),
            withdrawals: self.withdrawal_addresses.clone(),
            network: self.network()?,
            deposit_amounts: self.deposit_amounts.clone(),
            gas_limit: self.gas_limit,
            compounding: self.compounding,
            consensus_protocol: String::new(),
            timestamp: self.created,
            endpoints: Vec::new(),
        };
        let definition_options = DefinitionOptions {
            version: FormatVersion::V1_10,
            dkg_algorithm: "default".to_owned(),
            validators: self.validators,
            enrs: enrs.to_vec(),
            wallets: Vec::new(),
            creator: None,
        };
        // Only the definition's UUID is random.
        let mut randomness = |bytes: &mut [u8]| {
            bytes.iter_mut().zip(self.id.0.iter().cycle()).for_each(|(to, from)| *to = *from)
        };
        let definition = cluster::new_definition(&options, &definition_options, &mut randomness);
        let definition = definition.map_err(|error| error.to_string())?;
        staking::burn::check_cluster(&definition).map_err(|error| error.to_string())?;
        Ok(definition)
    }
}

/// Groups of digits, and bytes of the key from which each is made.
const GROUPS: usize = 5;
const BYTES: usize = 8;
const GROUP: u64 = 100_000;

/// Memory and time of one computation: 128 MiB, and a third of a second.
const LOG_N: u8 = 17;

/// Twenty-five digits that stand for a definition: 83 bits.
///
/// Whoever wants two definitions with the same number, to show each to another operator, has to compute 2⁴¹ of them on
/// average. Therefore one takes a third of a second and 128 MiB.
pub fn fingerprint(definition_hash: &Root) -> String {
    let params = Params::new(LOG_N, 8, 1).expect("scrypt takes these parameters");
    let mut key = [0; GROUPS * BYTES];
    scrypt::scrypt(&definition_hash.0, b"phalanx fingerprint", &params, &mut key)
        .expect("the length is allowed");
    let group = |bytes: &[u8]| {
        let number = bytes.iter().fold(0, |number: u64, byte| number << 8 | u64::from(*byte));
        format!("{:05}", number % GROUP)
    };
    key.chunks(BYTES).map(group).collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Operators with different releases compare it.
    #[test]
    fn the_number_never_changes() {
        assert_eq!(fingerprint(&Root([7; 32])), "62628 90783 28696 31203 62379");
        assert_ne!(fingerprint(&Root([7; 32])), fingerprint(&Root([8; 32])));
    }
}
