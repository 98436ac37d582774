//! The list of builders from which a cluster requests bids after the Gloas fork, and how far it trusts each of them.
//!
//! A bid can offer two payments:
//!
//! - The *value*, which the chain deducts from the builder's stake.
//! - A *promise* to pay inside the payload, which the chain does not enforce.
//!
//! Anybody can register a builder and promise any amount. So when bids are compared, a promise counts only if a key in the list has signed
//! the bid.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use eth::{BuilderBid, DomainType, PublicKeyBytes, Slot, Spec, signing_root};
use serde::{Deserialize, Serialize};

use crate::words::eth;

/// The maximum number of builders from which a proposer requests bids.
pub const BUILDERS_MAX: usize = 8;

/// The maximum number of keys per builder. Finding a bid's signer takes one signature check per key.
pub const KEYS_MAX: usize = 4;

/// The maximum length of a listed builder's URL, in characters.
pub const URL_MAX: usize = 255;

/// The maximum size, in bytes, of `Builder::data`, which identifies a builder in the bid requests that a proposer signs. It is usually the
/// builder's host name, which has at most 253 bytes.
pub const DATA_MAX: usize = 255;

/// The upper limit for a builder's `trusted_gwei`, the payment per block that the cluster accepts on the builder's promise alone. The limit
/// is 10,000 ETH, and no block has paid a tenth of that.
pub const TRUSTED_GWEI_MAX: u64 = 10_000_000_000_000;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Builder {
    /// Where the beacon node sends the request: to the builder, or to a sidecar such as MEV-Boost.
    pub url: String,
    /// The bytes that a proposer signs in each bid request, to show which builder the request is for. They are the builder's host name,
    /// unless the builder requires another value. If `url` points to a sidecar such as MEV-Boost, the sidecar uses them to decide where to
    /// forward the request.
    #[serde(with = "const_hex::serde")]
    pub data: Vec<u8>,
    /// The keys with which the builder signs its bids. If empty, the beacon node accepts a bid signed by any key.
    pub keys: Vec<PublicKeyBytes>,
    /// The largest payment per block that the cluster accepts on this builder's word, in Gwei.
    ///
    /// A bid can promise a payment inside the execution payload, which the chain does not enforce. When bids are compared, the promise
    /// counts only up to this amount.
    pub trusted_gwei: u64,
}

/// The block builders that a cluster's operators have agreed to request bids from.
///
/// Operators change the list by agreeing on a new one. The agreed list with the latest `timestamp` takes effect, so `Ord` compares that
/// field first.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct BuilderList {
    /// When an operator suggested this builder list to the other operators, in Unix seconds. 0 means that the operators have not agreed on
    /// any builder list yet.
    pub timestamp: u64,
    /// The builders to request bids from. May be empty even after the operators have agreed on a list.
    pub builders: Vec<Builder>,
}

/// Why a builder list is invalid. These errors are mistakes by the list's author.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidBuilder {
    #[error("a cluster can list at most {BUILDERS_MAX} builders")]
    TooMany,
    /// The named builder is listed twice. Two entries count as the same builder if they have the same `Builder::data`, which is usually the
    /// host name.
    #[error("the builder {0} is listed twice")]
    Repeated(String),
    /// The builder's address is not a plain HTTP or HTTPS URL.
    #[error(
        "a builder URL must start with http:// or https:// and be at most {URL_MAX} characters long. All operators can see it, so it \
         must not contain a username, password or query"
    )]
    Url,
    /// A builder's identifier (`Builder::data`, usually its host name) is empty or longer than `DATA_MAX` bytes.
    #[error("a builder's signing data must be 1 to {DATA_MAX} bytes long")]
    Data,
    /// The builder has too many keys, or a key that is not a valid curve point.
    #[error("a builder can have at most {KEYS_MAX} keys, and each must be a BLS public key")]
    Keys,
    /// A builder's `trusted_gwei` exceeds `TRUSTED_GWEI_MAX`. That field is the largest payment per block that the cluster accepts on the
    /// builder's promise alone.
    #[error("a builder can be trusted with at most {} ETH", eth(TRUSTED_GWEI_MAX))]
    TooMuchTrust,
    /// The cluster would trust a builder's promised payments (`trusted_gwei` is above 0), but the builder's entry lists no public key.
    /// Without one, no node could verify that a bid comes from that builder.
    #[error("to trust a builder, you must also give the key that signs its bids")]
    TrustWithoutKey,
}

impl Builder {
    /// Returns the builder's display name. This is its `data` field, which identifies the builder in signed bid requests and is normally
    /// its host name. Data that does not look like a host name is shown in hexadecimal.
    pub fn name(&self) -> String {
        let is_plain = |byte: &u8| byte.is_ascii_alphanumeric() || b".-_:/[]".contains(byte);
        if self.data.iter().all(is_plain) {
            String::from_utf8_lossy(&self.data).into_owned()
        } else {
            const_hex::encode_prefixed(&self.data)
        }
    }

    /// Checks that this builder is valid for a cluster's builder list.
    ///
    /// # Errors
    /// Returns the first problem found.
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
    /// Returns true if the cluster's operators have agreed on this list of block builders. Returns false for the default list (`timestamp`
    /// 0), which is used until they agree on their first one.
    pub fn is_agreed(&self) -> bool {
        self.timestamp > 0
    }

    /// Checks that a cluster can use this list.
    ///
    /// # Errors
    /// Returns the first problem found.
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

    /// Returns the listed builder whose key signed this bid for `slot`. If several builders share the key, returns the one with the highest
    /// `trusted_gwei` setting. Takes about a millisecond per key tried.
    pub fn signer_of(&self, bid: &BuilderBid, spec: &Spec, slot: Slot) -> Option<&Builder> {
        let mut by_trust: Vec<&Builder> =
            self.builders.iter().filter(|builder| !builder.keys.is_empty()).collect();
        by_trust.sort_by_key(|builder| Reverse(builder.trusted_gwei));
        by_trust.into_iter().find(|builder| builder.has_signed(bid, spec, slot))
    }

    /// Returns a bid's worth to the cluster, in Gwei. This is the sum of two payments:
    ///
    /// - The bid's value, which the chain deducts from the builder's stake.
    /// - The payment that the builder promises to make inside the payload. The chain does not enforce it, so it counts only up to the
    ///   builder's `trusted_gwei` limit. It does not count at all unless a listed builder signed the bid.
    pub fn worth_gwei(&self, bid: &BuilderBid, spec: &Spec, slot: Slot) -> u64 {
        if bid.promised_gwei == 0 {
            return bid.value_gwei;
        }
        let trusted_gwei = self.signer_of(bid, spec, slot).map_or(0, |builder| builder.trusted_gwei);
        bid.value_gwei.saturating_add(bid.promised_gwei.min(trusted_gwei))
    }

    /// Returns the builders to request bids from: this list merged with `own`, the builders in the node's local settings.
    ///
    /// A local builder with the same identifier (`Builder::data`) as a listed one overrides only the URL, for example to go through the
    /// operator's MEV-Boost. The other local builders are appended, up to `BUILDERS_MAX` builders in total.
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

/// Returns true if a URL consists of only a host and a path. Such a URL holds no password, and cannot spoof output when it is displayed.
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
