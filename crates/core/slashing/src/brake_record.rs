//! The stored state of the *brake*, which stops a cluster's duties after a slashing, or on evidence of a second signer.

use std::collections::BTreeSet;
use std::fmt;

use eth::{Slot, ValidatorIndex};
use serde::{Deserialize, Serialize};

/// What has engaged the brake, and what the operator has acknowledged with `phalanx slashing resume`.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct BrakeRecord {
    /// The slashed validators that have engaged the brake. None is ever removed.
    pub slashed: BTreeSet<ValidatorIndex>,
    /// The validators whose slashing the operator has acknowledged. None is ever removed.
    pub acknowledged: BTreeSet<ValidatorIndex>,
    /// The evidence of a second signer that last engaged the brake.
    pub evidence: BTreeSet<Evidence>,
    /// The slot in which the operator last confirmed that no second signer is running. Only evidence from later slots counts.
    pub acknowledged_until: Option<Slot>,
    /// The slot in which the operator last released the validators that the doppelganger check had barred. A release of the brake does not
    /// imply this, because a barred validator may have been handed over.
    pub bars_released_in: Option<Slot>,
}

/// A validly signed message on chain that did not come from the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Evidence {
    /// The slot of the attestation or block.
    pub slot: Slot,
    /// The validator that signed it.
    pub validator: ValidatorIndex,
    /// Why the cluster cannot have signed it.
    pub kind: EvidenceKind,
}

/// Why a message on chain cannot be the cluster's.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum EvidenceKind {
    /// The cluster combined a different attestation for the same validator and target.
    DoubleVote,
    /// The cluster decided on a different block.
    ForeignBlock,
    /// A quorum of nodes had not signed this attestation.
    ForeignAttestation,
}

impl BrakeRecord {
    /// Whether the brake is engaged.
    pub fn is_engaged(&self) -> bool {
        self.open().next().is_some() || self.open_evidence().next().is_some()
    }

    /// Returns the slashed validators that the operator has not acknowledged.
    pub fn open(&self) -> impl Iterator<Item = ValidatorIndex> {
        self.slashed.difference(&self.acknowledged).copied()
    }

    /// Returns the evidence that the operator has not acknowledged, oldest first.
    pub fn open_evidence(&self) -> impl Iterator<Item = Evidence> {
        self.evidence.iter().copied().filter(|evidence| !self.acknowledges(evidence.slot))
    }

    /// Whether the operator has acknowledged any evidence from this slot.
    pub fn acknowledges(&self, slot: Slot) -> bool {
        Some(slot) <= self.acknowledged_until
    }

    /// Whether `other` has a slashing or later evidence that this record lacks.
    pub fn lacks_causes_of(&self, other: &BrakeRecord) -> bool {
        !other.slashed.is_subset(&self.slashed) || other.evidence.last() > self.evidence.last()
    }

    /// Adds what `other` knows. Of two sets of evidence, the later one is kept, because it takes the later acknowledgement.
    pub fn merge(&mut self, other: BrakeRecord) {
        self.slashed.extend(other.slashed);
        self.acknowledged.extend(other.acknowledged);
        self.acknowledged_until = self.acknowledged_until.max(other.acknowledged_until);
        self.bars_released_in = self.bars_released_in.max(other.bars_released_in);
        if other.evidence.last() > self.evidence.last() {
            self.evidence = other.evidence;
        }
    }
}

impl fmt::Display for Evidence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Evidence { slot, validator, kind } = self;
        let (message, contrast) = match kind {
            EvidenceKind::DoubleVote => ("an attestation", "differs from the one that this cluster signed"),
            EvidenceKind::ForeignBlock => ("a block", "this cluster did not agree on"),
            EvidenceKind::ForeignAttestation => ("an attestation", "this cluster did not sign"),
        };
        write!(f, "{message} from validator {validator} for slot {slot} that {contrast}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with_evidence(slot: u64) -> BrakeRecord {
        let evidence =
            Evidence { slot: Slot(slot), validator: ValidatorIndex(7), kind: EvidenceKind::DoubleVote };
        BrakeRecord { evidence: [evidence].into(), ..BrakeRecord::default() }
    }

    #[test]
    fn an_acknowledgement_covers_only_earlier_evidence_and_an_old_file_undoes_nothing() {
        let mut record = with_evidence(10);
        assert!(record.is_engaged());

        record.merge(BrakeRecord { acknowledged_until: Some(Slot(10)), ..BrakeRecord::default() });
        assert!(!record.is_engaged());

        assert!(record.lacks_causes_of(&with_evidence(11)));
        record.merge(with_evidence(11));
        assert!(record.is_engaged() && !record.lacks_causes_of(&with_evidence(10)));
        record.merge(with_evidence(10));
        assert!(record.is_engaged());
    }
}
