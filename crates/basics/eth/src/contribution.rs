//! Sync committee contribution types that work with both presets. A contribution aggregates the signatures of one sync subcommittee.

use crate::containers::{mainnet, minimal};
use crate::of_preset::{OfPreset, either, of_preset};
use crate::{DecodeError, Preset, Root, SignatureBytes, Slot, SubcommitteeIndex, ValidatorIndex};

of_preset! {
    /// The aggregated signatures of one sync subcommittee. Subcommittees differ in size between the mainnet and minimal presets, so this
    /// type wraps the container of either preset.
    SyncCommitteeContribution = sync
}

of_preset! {
    /// A contribution with its selection proof, which the aggregator signs in the domain
    /// [`ContributionAndProof`](crate::DomainType::ContributionAndProof).
    ContributionAndProof = sync
}

of_preset! {
    /// A contribution with its aggregator's signature, which is not verified here.
    SignedContributionAndProof = sync
}

impl SyncCommitteeContribution {
    /// Creates a contribution by the members at `participants`, which are positions within the subcommittee.
    ///
    /// # Errors
    /// [`DecodeError::OutOfRange`]: a position is beyond the preset's subcommittee size.
    pub fn new(
        preset: Preset,
        slot: Slot,
        beacon_block_root: Root,
        subcommittee_index: SubcommitteeIndex,
        participants: &[usize],
        signature: SignatureBytes,
    ) -> Result<SyncCommitteeContribution, DecodeError> {
        let mut contribution = SyncCommitteeContribution(match preset {
            Preset::Mainnet => OfPreset::Mainnet(Default::default()),
            Preset::Minimal => OfPreset::Minimal(Default::default()),
        });
        either!(&mut contribution.0, inner => {
            inner.slot = slot;
            inner.beacon_block_root = beacon_block_root;
            inner.subcommittee_index = subcommittee_index;
            inner.signature = signature;
            for place in participants {
                let what = "a place in a sync subcommittee";
                inner.aggregation_bits.set(*place).map_err(|_| DecodeError::OutOfRange { what, preset })?;
            }
        });
        Ok(contribution)
    }

    /// Returns the slot of the sync committee messages that were aggregated.
    pub fn slot(&self) -> Slot {
        either!(&self.0, inner => inner.slot)
    }

    /// Returns the block root that the members signed.
    pub fn beacon_block_root(&self) -> Root {
        either!(&self.0, inner => inner.beacon_block_root)
    }

    /// Returns which of the sync committee's four subcommittees (subnets) the aggregated signatures come from.
    pub fn subcommittee_index(&self) -> SubcommitteeIndex {
        either!(&self.0, inner => inner.subcommittee_index)
    }

    /// Returns the subcommittee positions of the members that signed, in ascending order.
    pub fn participants(&self) -> Vec<usize> {
        either!(&self.0, inner => inner.aggregation_bits.ones().collect())
    }

    /// Aggregate of the members' signatures.
    pub fn signature(&self) -> SignatureBytes {
        either!(&self.0, inner => inner.signature)
    }
}

impl ContributionAndProof {
    /// Creates the message that an aggregator signs from a contribution and the aggregator's selection proof.
    pub fn new(
        aggregator_index: ValidatorIndex,
        contribution: SyncCommitteeContribution,
        selection_proof: SignatureBytes,
    ) -> ContributionAndProof {
        ContributionAndProof(match contribution.0 {
            OfPreset::Mainnet(contribution) => OfPreset::Mainnet(mainnet::sync::ContributionAndProof {
                aggregator_index,
                contribution,
                selection_proof,
            }),
            OfPreset::Minimal(contribution) => OfPreset::Minimal(minimal::sync::ContributionAndProof {
                aggregator_index,
                contribution,
                selection_proof,
            }),
        })
    }

    /// The aggregator.
    pub fn aggregator_index(&self) -> ValidatorIndex {
        either!(&self.0, inner => inner.aggregator_index)
    }

    /// Returns a copy of the aggregated sync subcommittee signatures that the aggregator is publishing.
    pub fn contribution(&self) -> SyncCommitteeContribution {
        SyncCommitteeContribution(match &self.0 {
            OfPreset::Mainnet(inner) => OfPreset::Mainnet(inner.contribution.clone()),
            OfPreset::Minimal(inner) => OfPreset::Minimal(inner.contribution.clone()),
        })
    }

    /// The contribution's slot.
    pub fn slot(&self) -> Slot {
        either!(&self.0, inner => inner.contribution.slot)
    }

    /// The contribution's subcommittee.
    pub fn subcommittee_index(&self) -> SubcommitteeIndex {
        either!(&self.0, inner => inner.contribution.subcommittee_index)
    }

    /// Returns the proof that the validator was selected as an aggregator. This is its signature over the slot and the subcommittee index,
    /// in the [`SyncCommitteeSelectionProof`](crate::DomainType::SyncCommitteeSelectionProof) domain.
    pub fn selection_proof(&self) -> SignatureBytes {
        either!(&self.0, inner => inner.selection_proof)
    }

    /// Attaches the aggregator's signature to this message.
    pub fn sign(self, signature: SignatureBytes) -> SignedContributionAndProof {
        SignedContributionAndProof(match self.0 {
            OfPreset::Mainnet(message) => {
                OfPreset::Mainnet(mainnet::sync::SignedContributionAndProof { message, signature })
            }
            OfPreset::Minimal(message) => {
                OfPreset::Minimal(minimal::sync::SignedContributionAndProof { message, signature })
            }
        })
    }
}

impl SignedContributionAndProof {
    /// Splits this into the unsigned message and its signature.
    pub fn into_parts(self) -> (ContributionAndProof, SignatureBytes) {
        let signature = self.signature();
        let message = ContributionAndProof(match self.0 {
            OfPreset::Mainnet(inner) => OfPreset::Mainnet(inner.message),
            OfPreset::Minimal(inner) => OfPreset::Minimal(inner.message),
        });
        (message, signature)
    }

    /// Returns the index of the validator that aggregated the contribution and signed this message.
    pub fn aggregator_index(&self) -> ValidatorIndex {
        either!(&self.0, inner => inner.message.aggregator_index)
    }

    /// The aggregator's signature.
    pub fn signature(&self) -> SignatureBytes {
        either!(&self.0, inner => inner.signature)
    }
}
