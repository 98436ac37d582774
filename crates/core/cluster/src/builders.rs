//! The builders that a cluster asks for bids from Gloas on, and how far it trusts each of them.
//!
//! A bid pays in two ways. The chain takes the bid's *value* from the builder's stake. A payment inside the payload is only a
//! *promise*. Anybody can register a builder and promise any amount, so a promise counts only if a listed key has signed the bid.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use eth::{BuilderBid, DomainType, PublicKeyBytes, Slot, Spec, signing_root};
use serde::{Deserialize, Serialize};

use crate::words::eth;

/// The most builders that a proposer asks for a bid.
pub const BUILDERS_MAX: usize = 8;

/// The most keys of one builder. Finding the signer of a bid takes one signature check for each key.
pub const KEYS_MAX: usize = 4;

/// The most characters of a listed builder's address.
pub const URL_MAX: usize = 255;

/// The most bytes of the data that a proposer signs for a builder. A host name has at most 253.
pub const DATA_MAX: usize = 255;

/// The most that a cluster can trust a builder with in one block: 10,000 ETH. No block has paid a tenth of this.
pub const TRUSTED_GWEI_MAX: u64 = 10_000_000_000_000;

/// A builder or a relay that proposers ask for a bid.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Builder {
    /// Where the beacon node sends the request: to the builder, or to a sidecar such as MEV-Boost.
    pub url: String,
    /// What the proposer signs in its request. That is the builder's host name, unless the builder wants something else. A sidecar
    /// chooses the relay by this data.
    #[serde(with = "const_hex::serde")]
    pub data: Vec<u8>,
    /// The keys with which the builder signs its bids. Without any, the beacon node takes a bid of any key.
    pub keys: Vec<PublicKeyBytes>,
    /// How much of a promised payment counts, in Gwei.
    pub trusted_gwei: u64,
}

/// The builders on which a cluster's operators have agreed. Of two lists, the greater one in this type's order is in effect.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct BuilderList {
    /// When the list was suggested, in Unix seconds. It is 0 until the operators have agreed on a list.
    pub timestamp: u64,
    /// The builders. The operators may agree on none.
    pub builders: Vec<Builder>,
}

/// Why a list of builders cannot be used. Whoever has written the list causes these errors.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidBuilder {
    /// The list is too long.
    #[error("a cluster can list at most {BUILDERS_MAX} builders")]
    TooMany,
    /// Two builders have the same data, so they are one builder.
    #[error("the builder {0} is listed twice")]
    Repeated(String),
    /// The address is no plain URL.
    #[error(
        "a builder URL must start with http:// or https:// and be at most {URL_MAX} characters long. All operators can see it, so it \
         must not contain a username, password or query"
    )]
    Url,
    /// The data is empty or too long.
    #[error("a builder's signing data must be 1 to {DATA_MAX} bytes long")]
    Data,
    /// The builder has too many keys, or one that is no point of the curve.
    #[error("a builder can have at most {KEYS_MAX} keys, and each must be a BLS public key")]
    Keys,
    /// The trust is beyond the limit.
    #[error("a builder can be trusted with at most {} ETH", eth(TRUSTED_GWEI_MAX))]
    TooMuchTrust,
    /// The builder is trusted, but no node could recognise its bids.
    #[error("to trust a builder, you must also give the key that signs its bids")]
    TrustWithoutKey,
}

impl Builder {
    /// The builder's name in messages: its data if that looks like a host name, and otherwise that data in hexadecimal.
    pub fn name(&self) -> String {
        let is_plain = |byte: &u8| byte.is_ascii_alphanumeric() || b".-_:/[]".contains(byte);
        if self.data.iter().all(is_plain) {
            String::from_utf8_lossy(&self.data).into_owned()
        } else {
            const_hex::encode_prefixed(&self.data)
        }
    }

    /// Checks that a cluster can list this builder.
    ///
    /// # Errors
    /// The first thing that is wrong with it.
    pub fn check(&self) -> Result<(), InvalidBuilder> {
        if !is_plain_url(&self.url) {
            return Err(InvalidBuilder::Url);
        }
        if !(1..=DATA_MAX).contains(&self.data.len()) {
            return Err(InvalidBuilder::Data);
        }
        if self.keys.len() > KEYS_MAX
            || self.keys.iter().any(|key| bls::PublicKey::from_bytes(&key.0).is_err())
        {
            return Err(InvalidBuilder::Keys);
        }
        if self.trusted_gwei > TRUSTED_GWEI_MAX {
            return Err(InvalidBuilder::TooMuchTrust);
        }
        if self.trusted_gwei > 0 && self.keys.is_empty() {
            return Err(InvalidBuilder::TrustWithoutKey);
        }
        Ok(())
    }

    fn has_signed(&self, bid: &BuilderBid, spec: &Spec, slot: Slot) -> bool {
        let Ok(signature) = bls::Signature::from_bytes(&bid.signature.0) else { return false };
        let root = signing_root(bid.root, spec.domain(DomainType::BeaconBuilder, spec.epoch_of(slot)));
        let mut keys = self.keys.iter().filter_map(|key| bls::PublicKey::from_bytes(&key.0).ok());
        keys.any(|key| signature.verify(root.as_bytes(), &key))
    }
}

impl BuilderList {
    /// Whether the operators have agreed on this list. Otherwise it stands for the lack of one.
    pub fn is_agreed(&self) -> bool {
        self.timestamp > 0
    }

    /// Checks that a cluster can use this list.
    ///
    /// # Errors
    /// The first thing that is wrong with it.
    pub fn check(&self) -> Result<(), InvalidBuilder> {
        if self.builders.len() > BUILDERS_MAX {
            return Err(InvalidBuilder::TooMany);
        }
        let mut seen = BTreeSet::new();
        for builder in &self.builders {
            builder.check()?;
            if !seen.insert(&builder.data) {
                return Err(InvalidBuilder::Repeated(builder.name()));
            }
        }
        Ok(())
    }

    /// The listed builder whose key has signed the bid for a block of this slot. If builders share that key, the most trusted one.
    /// Each key that is tried takes about a millisecond.
    pub fn signer_of(&self, bid: &BuilderBid, spec: &Spec, slot: Slot) -> Option<&Builder> {
        let mut by_trust: Vec<&Builder> =
            self.builders.iter().filter(|builder| !builder.keys.is_empty()).collect();
        by_trust.sort_by_key(|builder| Reverse(builder.trusted_gwei));
        by_trust.into_iter().find(|builder| builder.has_signed(bid, spec, slot))
    }

    /// What a bid is worth to the cluster, in Gwei: its value, and its promise as far as the cluster trusts the signer.
    pub fn worth_gwei(&self, bid: &BuilderBid, spec: &Spec, slot: Slot) -> u64 {
        if bid.promised_gwei == 0 {
            return bid.value_gwei;
        }
        let trusted_gwei = self.signer_of(bid, spec, slot).map_or(0, |builder| builder.trusted_gwei);
        bid.value_gwei.saturating_add(bid.promised_gwei.min(trusted_gwei))
    }

    /// The builders that a node asks if its operator has named `own` in the node's settings.
    ///
    /// An own builder with the data of a listed one changes only that builder's address, for example to the operator's sidecar. The
    /// other own builders follow the listed ones, as far as there is room.
    pub fn with_own(&self, own: &[Builder]) -> Vec<Builder> {
        let mut requested = self.builders.clone();
        for builder in own {
            match self.builders.iter().position(|listed| listed.data == builder.data) {
                Some(position) => requested[position].url.clone_from(&builder.url),
                None => requested.push(builder.clone()),
            }
        }
        requested.truncate(BUILDERS_MAX);
        requested
    }
}

/// Whether a URL names a host and a path, and nothing else. Such a URL holds no password, and cannot imitate a screen.
fn is_plain_url(url: &str) -> bool {
    let Some(rest) = url.strip_prefix("https://").or_else(|| url.strip_prefix("http://")) else {
        return false;
    };
    let is_allowed = |letter: char| letter.is_ascii_alphanumeric() || ".-_~:/[]%".contains(letter);
    let has_host = !rest.is_empty() && !rest.starts_with(['/', ':']);
    url.len() <= URL_MAX && has_host && rest.chars().all(is_allowed)
}

#[cfg(test)]
mod tests;
