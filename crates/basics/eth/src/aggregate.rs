//! Attestation and aggregate types that work with both the mainnet and the minimal preset.

use crate::collection::Bitlist;
use crate::containers::{mainnet, minimal};
use crate::fork::AttestationForm;
use crate::of_preset::{OfPreset, either, of_preset};
use crate::{
    AttestationData, CommitteeIndex, Container, DecodeError, Fork, Preset, Root, SignatureBytes,
    ValidatorIndex,
};

/// Gives the container `$name` a `root_in(fork)` method, which returns its hash tree root under that fork's rules. This is for containers
/// that Gloas hashes differently from Electra.
macro_rules! root_in {
    ($name:ident) => {
        impl $name {
            /// Returns the hash tree root under the rules of `fork`. [`Self::root`] returns the root for Electra and Fulu.
            ///
            /// # Errors
            /// [`DecodeError::UnsupportedFork`]: this release does not support the fork's containers.
            pub fn root_in(&self, fork: Fork) -> Result<Root, DecodeError> {
                match (fork.attestations()?, self.preset()) {
                    (AttestationForm::Electra, _) => Ok(self.root()),
                    (AttestationForm::Gloas, Preset::Mainnet) => {
                        root_of::<mainnet::gloas::$name>(&self.to_ssz())
                    }
                    (AttestationForm::Gloas, Preset::Minimal) => {
                        root_of::<minimal::gloas::$name>(&self.to_ssz())
                    }
                }
            }
        }
    };
}

of_preset! {
    /// An attestation by validators from one or more committees, in the Electra and Fulu format (EIP-7549). The type hides the preset,
    /// which determines its sizes. Gloas uses the same encoding but a different root: see [`Attestation::root_in`].
    Attestation = attestation
}
root_in!(Attestation);

of_preset! {
    /// An aggregate attestation with its selection proof, which the aggregator signs in the
    /// [`AggregateAndProof`](crate::DomainType::AggregateAndProof) domain. The root to sign depends on the fork: see
    /// [`AggregateAndProof::root_in`].
    AggregateAndProof = attestation
}
root_in!(AggregateAndProof);

of_preset! {
    /// An aggregate with its aggregator's signature, which is not verified here.
    SignedAggregateAndProof = attestation
}
root_in!(SignedAggregateAndProof);

impl Attestation {
    /// Creates an attestation for a single committee, by the members set in `aggregation_bits`.
    ///
    /// Cluster nodes also use this format to send each other a single validator's attestation. In that case they leave the aggregation bits
    /// empty.
    ///
    /// # Errors
    /// [`DecodeError::OutOfRange`]: the committee's index or size exceeds the preset's limit.
    pub fn of_committee(
        preset: Preset,
        committee: CommitteeIndex,
        aggregation_bits: &[bool],
        data: AttestationData,
        signature: SignatureBytes,
    ) -> Result<Attestation, DecodeError> {
        let mut attestation = Attestation::empty(preset);
        let out_of_range = |what| move |_| DecodeError::OutOfRange { what, preset };
        let committee = usize::try_from(committee.0).unwrap_or(usize::MAX);
        either!(&mut attestation.0, inner => {
            inner.aggregation_bits =
                Bitlist::from_bits(aggregation_bits).map_err(out_of_range("a committee's size"))?;
            inner.committee_bits.set(committee).map_err(out_of_range("a committee's index"))?;
            inner.data = data;
            inner.signature = signature;
        });
        Ok(attestation)
    }

    /// Returns the attestation data that the validators sign.
    pub fn data(&self) -> &AttestationData {
        either!(&self.0, inner => &inner.data)
    }

    /// Returns the aggregate signature of the attesting validators.
    pub fn signature(&self) -> SignatureBytes {
        either!(&self.0, inner => inner.signature)
    }

    /// Returns a copy of this attestation with a different signature.
    pub fn with_signature(&self, signature: SignatureBytes) -> Attestation {
        let mut attestation = self.clone();
        either!(&mut attestation.0, inner => inner.signature = signature);
        attestation
    }

    /// Returns one bit per committee member, with the committees concatenated in order. A set bit means that the member attested.
    pub fn aggregation_bits(&self) -> Vec<bool> {
        either!(&self.0, inner => inner.aggregation_bits.iter().collect())
    }

    /// Returns the indices of the included committees, in ascending order.
    pub fn committees(&self) -> Vec<CommitteeIndex> {
        either!(&self.0, inner => inner.committee_bits.ones().map(|index| CommitteeIndex(index as u64)).collect())
    }

    fn empty(preset: Preset) -> Attestation {
        Attestation(match preset {
            Preset::Mainnet => OfPreset::Mainnet(Default::default()),
            Preset::Minimal => OfPreset::Minimal(Default::default()),
        })
    }
}

impl AggregateAndProof {
    /// Creates the message that an aggregator signs from an aggregate and the aggregator's selection proof.
    pub fn new(
        aggregator_index: ValidatorIndex,
        aggregate: Attestation,
        selection_proof: SignatureBytes,
    ) -> AggregateAndProof {
        AggregateAndProof(match aggregate.0 {
            OfPreset::Mainnet(aggregate) => OfPreset::Mainnet(mainnet::attestation::AggregateAndProof {
                aggregator_index,
                aggregate,
                selection_proof,
            }),
            OfPreset::Minimal(aggregate) => OfPreset::Minimal(minimal::attestation::AggregateAndProof {
                aggregator_index,
                aggregate,
                selection_proof,
            }),
        })
    }

    /// The aggregator.
    pub fn aggregator_index(&self) -> ValidatorIndex {
        either!(&self.0, inner => inner.aggregator_index)
    }

    /// Returns a copy of the aggregated attestation, without the aggregator's index and selection proof.
    pub fn aggregate(&self) -> Attestation {
        Attestation(match &self.0 {
            OfPreset::Mainnet(inner) => OfPreset::Mainnet(inner.aggregate.clone()),
            OfPreset::Minimal(inner) => OfPreset::Minimal(inner.aggregate.clone()),
        })
    }

    /// Returns the attestation data of the aggregate.
    pub fn data(&self) -> &AttestationData {
        either!(&self.0, inner => &inner.aggregate.data)
    }

    /// The total number of validators in the committees that the aggregate covers, whether or not they attested.
    pub fn size(&self) -> usize {
        either!(&self.0, inner => inner.aggregate.aggregation_bits.len())
    }

    /// The selection proof: the slot, signed in the domain [`SelectionProof`](crate::DomainType::SelectionProof).
    pub fn selection_proof(&self) -> SignatureBytes {
        either!(&self.0, inner => inner.selection_proof)
    }

    /// Attaches the aggregator's signature to this message.
    pub fn sign(self, signature: SignatureBytes) -> SignedAggregateAndProof {
        SignedAggregateAndProof(match self.0 {
            OfPreset::Mainnet(message) => {
                OfPreset::Mainnet(mainnet::attestation::SignedAggregateAndProof { message, signature })
            }
            OfPreset::Minimal(message) => {
                OfPreset::Minimal(minimal::attestation::SignedAggregateAndProof { message, signature })
            }
        })
    }
}

impl SignedAggregateAndProof {
    /// Splits this into the unsigned message and its signature.
    pub fn into_parts(self) -> (AggregateAndProof, SignatureBytes) {
        let signature = self.signature();
        let message = AggregateAndProof(match self.0 {
            OfPreset::Mainnet(inner) => OfPreset::Mainnet(inner.message),
            OfPreset::Minimal(inner) => OfPreset::Minimal(inner.message),
        });
        (message, signature)
    }

    /// Returns the index of the validator that made and signed this aggregate.
    pub fn aggregator_index(&self) -> ValidatorIndex {
        either!(&self.0, inner => inner.message.aggregator_index)
    }

    /// Returns the attestation data of the aggregate.
    pub fn data(&self) -> &AttestationData {
        either!(&self.0, inner => &inner.message.aggregate.data)
    }

    /// The aggregator's signature.
    pub fn signature(&self) -> SignatureBytes {
        either!(&self.0, inner => inner.signature)
    }
}

fn root_of<T: Container>(ssz: &[u8]) -> Result<Root, DecodeError> {
    Ok(T::from_ssz(ssz)?.root())
}
