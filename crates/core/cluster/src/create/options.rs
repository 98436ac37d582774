//! The options of a new cluster, and their checks.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;

use bls::SecretKey;
use eth::{Address, PublicKeyBytes};

use super::Randomness;
use crate::definition::MAX_VALIDATORS;
use crate::{Error, Network, ValidatorAddresses};

pub const DEFAULT_GAS_LIMIT: u64 = 60_000_000;
/// The smallest cluster that keeps signing while one node is offline. Tolerating a malicious node takes four nodes.
const MIN_NODES: u8 = 3;

/// The settings for creating a cluster, such as its size, signing threshold, network and withdrawal addresses.
#[derive(Clone, Debug)]
pub struct Options {
    /// The cluster's name; may be empty.
    pub name: String,
    /// The number of nodes, at least 3.
    pub nodes: u8,
    /// The number of partial signatures needed for a full signature. The default, and the minimum, is two thirds of `nodes`, rounded up.
    pub threshold: Option<u8>,
    /// The fee recipients: either one address for all validators, or one address per validator.
    pub fee_recipients: Vec<Address>,
    /// The withdrawal addresses: either one address for all validators, or one address per validator.
    pub withdrawals: Vec<Address>,
    pub network: Network,
    /// The deposits to sign for each new validator, in Gwei. Empty means the defaults, which include 32 ETH.
    pub deposit_amounts: Vec<u64>,
    pub gas_limit: u64,
    /// Whether validators compound their rewards (0x02 withdrawal credentials).
    pub compounding: bool,
    /// The preferred consensus protocol; may be empty.
    pub consensus_protocol: String,
    /// The current time in Unix seconds.
    pub timestamp: u64,
    /// The public address to put into each node's ENR. The list has one entry per node, or is empty.
    pub endpoints: Vec<Endpoint>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Endpoint {
    pub ip: Ipv4Addr,
    pub tcp: u16,
}

/// Where a new cluster's validator secret keys come from: either they are generated, or existing keys are supplied.
#[derive(Debug)]
pub enum Secrets {
    /// Generate this many new keys, and sign deposits to activate them.
    New(usize),
    /// Split these existing keys. Their validators are already funded, and an accidental second deposit would lock up funds. So `create`
    /// signs no deposits for them.
    Existing(Vec<SecretKey>),
}

impl Options {
    /// Returns the default options for a cluster of `nodes` nodes, whose validators all use the given addresses.
    pub fn new(network: Network, nodes: u8, fee_recipient: Address, withdrawal: Address) -> Options {
        Options {
            name: String::new(),
            nodes,
            threshold: None,
            fee_recipients: vec![fee_recipient],
            withdrawals: vec![withdrawal],
            network,
            deposit_amounts: Vec::new(),
            gas_limit: DEFAULT_GAS_LIMIT,
            compounding: false,
            consensus_protocol: String::new(),
            timestamp: 0,
            endpoints: Vec::new(),
        }
    }

    /// Returns the signing threshold. The minimum is two thirds of the nodes, rounded up, which is also used if `self.threshold` is unset
    /// or zero. Fails if the threshold is below that minimum or above the number of nodes.
    pub(super) fn threshold(&self) -> Result<u8, Error> {
        let nodes = usize::from(self.nodes);
        let minimum = qbft::minimum_threshold(nodes);
        let threshold = match self.threshold {
            None | Some(0) => minimum,
            Some(requested) => usize::from(requested),
        };
        let out_of_range = || Error::Threshold { threshold: threshold as u64, nodes, minimum };
        if !(minimum..=nodes).contains(&threshold) {
            return Err(out_of_range());
        }
        u8::try_from(threshold).map_err(|_| out_of_range())
    }

    pub(super) fn check(&self) -> Result<(), Error> {
        if self.nodes < MIN_NODES {
            return Err(Error::NodeCount(self.nodes.into()));
        }
        let found = self.endpoints.len();
        let nodes = usize::from(self.nodes);
        if found != 0 && found != nodes {
            return Err(Error::EndpointCount { found, nodes });
        }
        Ok(())
    }

    pub(super) fn addresses(&self, validators: usize) -> Result<Vec<ValidatorAddresses>, Error> {
        let fee_recipients = one_for_each("fee recipient", &self.fee_recipients, validators)?;
        let withdrawals = one_for_each("withdrawal", &self.withdrawals, validators)?;
        let pairs = fee_recipients.into_iter().zip(withdrawals);
        Ok(pairs
            .map(|(fee_recipient, withdrawal)| ValidatorAddresses {
                fee_recipient: fee_recipient.into(),
                withdrawal: withdrawal.into(),
            })
            .collect())
    }
}

impl Secrets {
    pub(super) fn into_keys(self, randomness: Randomness<'_>) -> Result<Vec<SecretKey>, Error> {
        let count = match &self {
            Secrets::New(count) => *count,
            Secrets::Existing(keys) => keys.len(),
        };
        if !(1..=MAX_VALIDATORS).contains(&count) {
            return Err(Error::NewValidatorCount(count));
        }
        match self {
            Secrets::New(_) => {
                (0..count).map(|_| SecretKey::random(randomness).map_err(Error::Split)).collect()
            }
            Secrets::Existing(keys) => refuse_duplicates(keys),
        }
    }
}

fn refuse_duplicates(keys: Vec<SecretKey>) -> Result<Vec<SecretKey>, Error> {
    let mut seen = BTreeSet::new();
    for key in &keys {
        let key = PublicKeyBytes(key.public_key().to_bytes());
        if !seen.insert(key) {
            return Err(Error::SameSecret { key });
        }
    }
    Ok(keys)
}

/// Expands `given` to one address per validator. `what` names the kind of address in errors.
fn one_for_each(what: &'static str, given: &[Address], validators: usize) -> Result<Vec<Address>, Error> {
    if given.contains(&Address::ZERO) {
        return Err(Error::ZeroAddress { what });
    }
    match given {
        [address] => Ok(vec![*address; validators]),
        addresses if addresses.len() == validators => Ok(addresses.to_vec()),
        _ => Err(Error::NewAddressCount { what, found: given.len(), validators }),
    }
}
