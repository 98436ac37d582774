//! The cluster parameters that the creator proposes. Together with all node records they determine the cluster definition, which the
//! operators compare by its fingerprint.

use cluster::{Definition, DefinitionOptions, Enr, FormatVersion, Network, NodeKey, Options};
use eth::{Address, Root, Version};
use scrypt::Params;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

/// The parameters of a new cluster. Each invitation contains their hash.
///
/// Unknown fields are rejected, because they may be conditions that an older release would not honour.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ClusterParams {
    /// The name of the cluster; may be empty.
    pub name: String,
    /// A random ID, so that no two clusters have the same parameters.
    pub id: Root,
    /// When the parameters were created, in Unix seconds.
    pub created: u64,
    /// The Ethereum network on which the cluster will run, in enough detail for a node that does not know it by name.
    pub network: ChainParams,
    pub nodes: u8,
    /// The number of nodes needed to produce a signature.
    pub threshold: u8,
    pub validators: usize,
    /// The deposit amounts to sign for each validator, in Gwei. If empty, the defaults apply.
    pub deposit_amounts: Vec<u64>,
    pub compounding: bool,
    pub gas_limit: u64,
    /// The addresses that receive the stake after an exit: one for all validators, or one per validator.
    pub withdrawal_addresses: Vec<Address>,
    /// The addresses that receive the fees: one for all validators, or one per validator.
    pub fee_recipient_addresses: Vec<Address>,
}

/// Describes a chain in enough detail for a node that does not know it by name.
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
    /// Parses and validates a new cluster's parameters, as sent by the node that is creating the cluster.
    ///
    /// # Errors
    /// The text is not in this release's format, or the parameters do not describe a valid cluster.
    pub fn parse(text: &str) -> Result<ClusterParams, String> {
        let params: ClusterParams = serde_json::from_str(text).map_err(|error| {
            format!("this release cannot read the cluster configuration ({error}): all operators must run the same Phalanx release")
        })?;
        params.check()?;
        Ok(params)
    }

    /// Checks that these parameters describe a valid cluster.
    ///
    /// # Errors
    /// Returns the reason if they do not.
    pub fn check(&self) -> Result<(), String> {
        // Any records do for this.
        let key = |number: u8| NodeKey::from_bytes(&[number; 32]).expect("a small number is a key");
        let enrs = (1..=self.nodes).map(|number| Enr::new(&key(number), None, None)).collect::<Vec<_>>();
        self.definition(&enrs).map(|_| ())
    }

    /// Returns each validator's withdrawal address and fee recipient, or a single entry if all validators share them.
    pub fn addresses(&self) -> Vec<cluster::ValidatorAddresses> {
        let entries = self.withdrawal_addresses.len().max(self.fee_recipient_addresses.len());
        let pairs = self.withdrawal_addresses.iter().cycle().zip(self.fee_recipient_addresses.iter().cycle());
        let entry = |(withdrawal, fee_recipient): (&Address, &Address)| cluster::ValidatorAddresses {
            withdrawal: (*withdrawal).into(),
            fee_recipient: (*fee_recipient).into(),
        };
        pairs.take(entries).map(entry).collect()
    }

    /// Returns the parameters as JSON, which is the input to their hash.
    pub fn text(&self) -> String {
        serde_json::to_string(self).expect("they are representable in JSON")
    }

    /// Returns the hash of these cluster parameters. Each invitation contains it, so that the invitee can verify the parameters that it
    /// receives.
    pub fn hash(&self) -> Root {
        Root(Sha256::new().chain_update(b"phalanx terms\n").chain_update(self.text()).finalize().into())
    }

    /// Returns the cluster's network.
    ///
    /// # Errors
    /// The parameters use a known chain's name or fork version for a different chain, or the chain is not supported.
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

    /// Builds the cluster definition with these node records. Every node derives it from the parameters, so it is never sent.
    ///
    /// # Errors
    /// Returns the reason if these nodes cannot form this cluster.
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

/// The number of five-digit groups in the verification code, which operators compare during setup to check that they have the same cluster
/// definition.
const GROUPS: usize = 5;
const BYTES: usize = 8;
const GROUP: u64 = 100_000;

/// The scrypt cost parameter (log₂ N) for the verification code, which operators compare to check that they all have the same cluster
/// definition. Computing one code takes 128 MiB and a third of a second.
const LOG_N: u8 = 17;

/// Returns the verification code for a definition: 25 digits, or 83 bits.
///
/// An attacker could show operators two different definitions with the same code. By the birthday bound, finding such a pair takes about
/// 2⁴¹ attempts. The code uses scrypt to make that impractical: each attempt costs a third of a second and 128 MiB.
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
