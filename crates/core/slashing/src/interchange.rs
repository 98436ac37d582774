//! The EIP-3076 interchange format, version 5, which moves a signing history from one client to another.

mod wrapped;

use std::collections::{BTreeMap, BTreeSet};

use eth::{Epoch, PublicKeyBytes, Root, Slot};
use serde::{Deserialize, Serialize};

use crate::{Error, Record, Signable};

/// The only format version in use.
const VERSION: &str = "5";

/// An EIP-3076 interchange file: validators' signing histories in a format that other clients can import.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Interchange {
    /// The file's format version and network.
    pub metadata: Metadata,
    /// The validators' signing histories. A key may appear more than once.
    pub data: Vec<ValidatorHistory>,
}

/// The format version and network of an interchange file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Metadata {
    /// The version of the format, which must be `"5"`.
    pub interchange_format_version: String,
    /// The genesis validators root, which identifies the network.
    pub genesis_validators_root: Root,
}

/// One validator's signed blocks and attestations in an interchange file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ValidatorHistory {
    /// The validator's public key.
    pub pubkey: PublicKeyBytes,
    /// The validator's signed blocks, in any order.
    pub signed_blocks: Vec<SignedBlock>,
    /// The validator's signed attestations, in any order.
    pub signed_attestations: Vec<SignedAttestation>,
}

/// An entry of `signed_blocks` in an EIP-3076 interchange file. It records that the validator signed a block for a slot, without the block
/// itself.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SignedBlock {
    /// The slot of the block.
    pub slot: Slot,
    /// The signing root, if known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub signing_root: Option<Root>,
}

/// A signed attestation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SignedAttestation {
    /// Epoch of the source checkpoint.
    pub source_epoch: Epoch,
    /// Epoch of the target checkpoint.
    pub target_epoch: Epoch,
    /// The signing root, if known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub signing_root: Option<Root>,
}

impl Interchange {
    /// Creates an interchange file with these histories for the given network.
    pub fn new(genesis_validators_root: Root, data: Vec<ValidatorHistory>) -> Interchange {
        let interchange_format_version = VERSION.to_owned();
        Interchange { metadata: Metadata { interchange_format_version, genesis_validators_root }, data }
    }

    /// Parses an interchange file. Also accepts the response of the keymanager API's `DELETE /eth/v1/keystores`, which contains such a
    /// file. Fields that EIP-3076 does not define are ignored.
    ///
    /// # Errors
    /// The file is not valid EIP-3076 JSON, or its version is not 5.
    pub fn parse(json: &[u8]) -> Result<Interchange, Error> {
        let json = wrapped::unwrap(json)?;
        let interchange: Interchange =
            cluster::text::from_json(json.as_bytes()).map_err(|error| Error::Malformed(error.to_string()))?;
        let found = &interchange.metadata.interchange_format_version;
        if found != VERSION {
            return Err(Error::UnsupportedVersion { found: found.clone() });
        }
        Ok(interchange)
    }

    /// Merges several interchange files into one. The result lists each key once, with the records from all inputs. A genesis validators
    /// root of zero matches any network.
    ///
    /// # Errors
    /// [`Error::SeveralNetworks`] if the files are for different networks.
    pub fn join(histories: impl IntoIterator<Item = Interchange>) -> Result<Interchange, Error> {
        let mut network = Root::ZERO;
        let mut records = BTreeMap::<_, BTreeSet<Record>>::new();
        for history in histories {
            let found = history.metadata.genesis_validators_root;
            if network.is_zero() {
                network = found;
            } else if !found.is_zero() && found != network {
                return Err(Error::SeveralNetworks { one: network, other: found });
            }
            for validator in history.data {
                records.entry(validator.pubkey).or_default().extend(validator.records());
            }
        }
        let data = records.into_iter().map(|(key, records)| ValidatorHistory::from_records(key, records));
        Ok(Interchange::new(network, data.collect()))
    }

    /// Returns the keys that the file lists, including keys without any blocks or attestations.
    pub fn keys(&self) -> BTreeSet<PublicKeyBytes> {
        self.data.iter().map(|validator| validator.pubkey).collect()
    }

    /// Returns the highest target epoch of any attestation. Considers only the keys for which `is_chosen` returns true.
    pub fn last_target(&self, is_chosen: impl Fn(&PublicKeyBytes) -> bool) -> Option<Epoch> {
        let validators = self.data.iter().filter(|validator| is_chosen(&validator.pubkey));
        validators.flat_map(|validator| &validator.signed_attestations).map(|each| each.target_epoch).max()
    }

    /// Drops the entries that list no block and no attestation. An empty entry would be taken to mean that the validator has never signed.
    /// But some clients export empty entries even for validators that have signed.
    pub fn drop_empty(&mut self) {
        self.data.retain(|validator| !validator.is_empty());
    }

    /// Adds an empty entry for each key, which declares that the key has never signed.
    pub fn add_never_signed(&mut self, keys: impl IntoIterator<Item = PublicKeyBytes>) {
        self.data.extend(keys.into_iter().map(|key| ValidatorHistory::from_records(key, [])));
    }

    /// Returns the file as indented JSON.
    pub fn to_json(&self) -> String {
        serde_json::to_string_pretty(self).expect("strings and lists always serialize")
    }
}

impl ValidatorHistory {
    /// Whether the history has no blocks and no attestations.
    fn is_empty(&self) -> bool {
        self.signed_blocks.is_empty() && self.signed_attestations.is_empty()
    }

    /// Returns the validator's attestations and blocks as ledger records.
    pub(crate) fn records(&self) -> impl Iterator<Item = Record> + '_ {
        let votes = self.signed_attestations.iter().map(|vote| Record {
            what: Signable::Attestation { source: vote.source_epoch, target: vote.target_epoch },
            signing_root: vote.signing_root,
        });
        let blocks = self.signed_blocks.iter().map(|block| Record {
            what: Signable::Block { slot: block.slot },
            signing_root: block.signing_root,
        });
        votes.chain(blocks)
    }

    /// Builds a validator's history from ledger records.
    pub(crate) fn from_records(
        pubkey: PublicKeyBytes,
        records: impl IntoIterator<Item = Record>,
    ) -> ValidatorHistory {
        let mut history = ValidatorHistory { pubkey, signed_blocks: vec![], signed_attestations: vec![] };
        for Record { what, signing_root } in records {
            match what {
                Signable::Attestation { source, target } => {
                    let vote = SignedAttestation { source_epoch: source, target_epoch: target, signing_root };
                    history.signed_attestations.push(vote);
                }
                Signable::Block { slot } => history.signed_blocks.push(SignedBlock { slot, signing_root }),
            }
        }
        history
    }
}
