//! What a keeper stores about a ceremony. The [`Record`] is public, and the [`Secrets`] are not.

use std::collections::BTreeMap;

use eth::{PublicKeyBytes, Root};
use serde::{Deserialize, Serialize};

use crate::derive::{Secret, hash};
use crate::joint::{Kept, Members};
use crate::pairing::{Code, Paired};
use crate::plan::Terms;
use crate::scheme::{PublicKey, VrfRoot};
use crate::seeds::Seeds;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Record {
    pub terms: Terms,
    /// This keeper's operator.
    pub me: u8,
    pub outcome: Outcome,
    pub(crate) paired: Option<Paired>,
    /// Whether the operator has confirmed the code of `paired`, which then never changes.
    pub(crate) is_confirmed: bool,
    /// The keys that have a manifest, in the order of the plan's validators.
    pub(crate) keys: Vec<KeyRecord>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) making: Option<Kept>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Outcome {
    Unfinished,
    /// All keys have passed every keeper's audit. The record never changes again.
    Complete,
    /// The seeds and the stock are deleted.
    Failed(Failure),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Failure {
    Abandoned,
    PeerFailed(u8),
    BadDeal,
    DifferentKey(u8),
    UnequalTerms,
    SpoiledLeaf,
    /// With the suspects, one bit for each.
    Spoiled(u16),
}

impl Failure {
    pub fn text(self) -> String {
        match self {
            Failure::Abandoned => "the suggestion ended before the keys were finished".to_owned(),
            Failure::PeerFailed(peer) => format!("the node of operator {peer} gave up"),
            Failure::BadDeal => "the dealer sent seeds or leaves that do not match its manifest".to_owned(),
            Failure::DifferentKey(peer) => format!("operator {peer} has a different key"),
            Failure::UnequalTerms => "the operators' seeds gave different values in the audit".to_owned(),
            Failure::SpoiledLeaf => "a leaf could not sign in the audit".to_owned(),
            Failure::Spoiled(suspects) => {
                let suspects = Vec::from_iter(Members(suspects).iter().map(|operator| operator.to_string()));
                format!("every quorum has made spoiled leaves. Suspected operators: {}", suspects.join(", "))
            }
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct KeyRecord {
    /// The only manifest that this keeper ever accepts for this P. An audited leaf would open again in a second tree.
    pub(crate) manifest: Root,
    /// The commitment to all seeds.
    pub(crate) seeds: Root,
    /// Present once this keeper has checked every batch.
    pub(crate) roots: Option<Roots>,
    pub(crate) passed: Option<Passed>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Roots {
    pub(crate) public_key: PublicKey,
    pub(crate) vrf_root: VrfRoot,
}

/// The result of an audit.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Passed {
    pub(crate) shuffle: Root,
    #[serde(with = "const_hex::serde")]
    pub(crate) proof: Vec<u8>,
    /// The randomizers of the audit's signatures, in a row. Slower peers need their terms, so they stay until all have passed.
    #[serde(with = "const_hex::serde")]
    pub(crate) randomizers: Vec<u8>,
}

impl KeyRecord {
    /// What all keepers must agree on before a leaf opens.
    pub(crate) fn statement(&self) -> Option<Root> {
        let Roots { public_key, vrf_root } = self.roots?;
        Some(hash("statement", &[&self.manifest.0, &self.seeds.0, &public_key.0, &vrf_root.0]))
    }
}

/// A finished key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Key {
    pub validator: PublicKeyBytes,
    pub public_key: PublicKey,
    pub vrf_root: VrfRoot,
    /// The proof of possession.
    pub proof: Vec<u8>,
}

impl Record {
    pub fn code(&self) -> Option<Code> {
        self.paired.as_ref().map(Paired::code)
    }

    /// The code that the operator has yet to compare with all others.
    pub fn unconfirmed_code(&self) -> Option<Code> {
        self.code().filter(|_| self.outcome == Outcome::Unfinished && !self.is_confirmed)
    }

    /// Empty until the ceremony is complete.
    pub fn keys(&self) -> Vec<Key> {
        let key = |(validator, record): (&PublicKeyBytes, &KeyRecord)| {
            let Roots { public_key, vrf_root } =
                record.roots.filter(|_| self.outcome == Outcome::Complete)?;
            Some(Key {
                validator: *validator,
                public_key,
                vrf_root,
                proof: record.passed.as_ref()?.proof.clone(),
            })
        };
        self.terms.plan.validators.iter().zip(&self.keys).filter_map(key).collect()
    }
}

#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct Secrets {
    /// By peer.
    pub(crate) channel_keys: BTreeMap<u8, Secret>,
    /// By key. The dealer has all seeds until the ceremony is complete.
    pub(crate) seeds: Vec<Seeds>,
    /// Without a dealer, this keeper draws its seeds from this until the manifests are stored.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) source: Option<Secret>,
}
