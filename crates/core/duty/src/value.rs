//! What the cluster agrees on.

use std::collections::BTreeMap;
use std::ops::Deref;
use std::sync::Arc;

use cluster::GroupKey;
use eth::{
    Attestation, AttestationData, AttesterDuty, PayloadAttestationData, Proposal, Root,
    SyncCommitteeContribution,
};
use qbft::Hash;

use crate::Signed;
use crate::priority::CommonPriorities;

/// A consensus value: its content, and its hash as the wire defines it.
///
/// The maker of a value (the wire when it decodes, the node when it has fetched) guarantees that hash, bytes and content
/// belong together. The engine never hashes.
#[derive(Clone, Debug)]
pub struct Value {
    /// The hash the consensus messages name.
    pub hash: Hash,
    /// What it means.
    pub content: Content,
    /// Its encoding, sent to peers as it is; the engine never reads it.
    pub bytes: Arc<[u8]>,
}

/// The meaning of a consensus value.
#[derive(Clone, Debug)]
pub enum Content {
    /// Attestation data for each validator of the cluster that attests in the slot.
    Attester(AttesterSet),
    /// The block of the one validator that proposes in the slot.
    Proposer {
        /// The proposing validator.
        key: GroupKey,
        /// Its block, not yet signed.
        proposal: Arc<Proposal>,
    },
    /// The aggregate of its committee for each validator of the cluster that aggregates in the slot.
    Aggregator(AggregateSet),
    /// The contributions for each validator of the cluster that aggregates sync messages in the slot, by ascending
    /// subcommittee.
    SyncContribution(ContributionSet),
    /// The payload attestation data for each validator of the cluster in the payload timeliness committee.
    PayloadAttestation(PayloadAttestationSet),
    /// What the peers' priorities have in common.
    Priorities(Arc<CommonPriorities>),
}

impl Content {
    /// The attestation data, which is the same for all validators of a valid value.
    pub(crate) fn attestation_data(&self) -> Option<&AttestationData> {
        match self {
            Content::Attester(set) => set.values().next().map(|datum| &datum.data),
            _ => None,
        }
    }

    /// How many validators it is for.
    pub fn validators(&self) -> usize {
        match self {
            Content::Attester(set) => set.len(),
            Content::Proposer { .. } => 1,
            Content::Aggregator(set) => set.len(),
            Content::SyncContribution(set) => set.len(),
            Content::PayloadAttestation(set) => set.len(),
            Content::Priorities(_) => 0,
        }
    }

    /// The block that the attestations are for, or that the block builds on.
    pub(crate) fn basis(&self) -> Option<Root> {
        match self {
            Content::Proposer { proposal, .. } => Some(proposal.parent_root()),
            Content::Attester(set) => set.values().next().map(|datum| datum.data.beacon_block_root),
            _ => None,
        }
    }

    /// How many signatures each node makes for it.
    pub(crate) fn signatures(&self) -> usize {
        match self {
            Content::SyncContribution(set) => set.values().map(Vec::len).sum(),
            other => other.validators(),
        }
    }

    /// Whether this content requires the validator to sign `signed`.
    pub(crate) fn requires(&self, validator: &GroupKey, signed: &Signed) -> bool {
        match (self, signed) {
            (Content::Attester(set), Signed::Attestation { data, .. }) => {
                set.get(validator).is_some_and(|datum| datum.data == *data)
            }
            (Content::Proposer { key, proposal }, Signed::Block(_) | Signed::BlockRoot { .. }) => {
                (key, proposal.block_root()) == (validator, signed.root())
            }
            (Content::Aggregator(set), Signed::Aggregate(signed)) => {
                set.get(validator) == Some(&signed.aggregate())
            }
            (Content::SyncContribution(set), Signed::Contribution(signed)) => {
                set.get(validator).is_some_and(|all| all.contains(&signed.contribution()))
            }
            (Content::PayloadAttestation(votes), Signed::PayloadAttestation { data, .. }) => {
                votes.get(validator) == Some(data)
            }
            _ => false,
        }
    }
}

/// Aggregates by aggregating validator. Cheap to clone.
pub type AggregateSet = Arc<BTreeMap<GroupKey, Attestation>>;

/// Contributions by aggregating validator, each validator's in ascending order of subcommittees. Cheap to clone.
pub type ContributionSet = Arc<BTreeMap<GroupKey, Vec<SyncCommitteeContribution>>>;

/// Payload attestation data by validator. Cheap to clone.
pub type PayloadAttestationSet = Arc<BTreeMap<GroupKey, PayloadAttestationData>>;

/// Attestation data by validator. Cheap to clone: a value is passed on with every message that names it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AttesterSet(Arc<BTreeMap<GroupKey, AttesterDatum>>);

impl Deref for AttesterSet {
    type Target = BTreeMap<GroupKey, AttesterDatum>;

    fn deref(&self) -> &Self::Target {
        &self.0
    }
}

impl From<BTreeMap<GroupKey, AttesterDatum>> for AttesterSet {
    fn from(set: BTreeMap<GroupKey, AttesterDatum>) -> AttesterSet {
        AttesterSet(Arc::new(set))
    }
}

impl FromIterator<(GroupKey, AttesterDatum)> for AttesterSet {
    fn from_iter<I: IntoIterator<Item = (GroupKey, AttesterDatum)>>(data: I) -> AttesterSet {
        AttesterSet(Arc::new(data.into_iter().collect()))
    }
}

/// What one validator attests to, and as which committee member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AttesterDatum {
    /// The data to sign.
    pub data: AttestationData,
    /// The validator's place in the slot's committees; `pubkey` is the group key.
    pub duty: AttesterDuty,
}

/// A verified consensus message, with the values that came with it.
#[derive(Clone, Debug)]
pub struct ConsensusMessage {
    /// The instance it belongs to.
    pub duty: crate::Duty,
    /// The message itself.
    pub message: qbft::Message,
    /// Values whose hashes are in the message or its justification: all of them if it came in Charon's encoding.
    pub values: Vec<Value>,
}

#[cfg(test)]
mod tests {
    use eth::{
        AggregateAndProof, CommitteeIndex, ContributionAndProof, Preset, PublicKeyBytes, Root,
        SignatureBytes, Slot, SubcommitteeIndex, ValidatorIndex,
    };

    use super::*;

    const KEY: GroupKey = GroupKey(PublicKeyBytes([1; 48]));
    const PROOF: SignatureBytes = SignatureBytes([2; 96]);

    /// Checks that the content asks its one validator for the first, and nobody for anything else.
    fn requires_only(content: &Content, right: &Signed, wrong: &Signed) {
        assert!(content.requires(&KEY, right), "{content:?}");
        assert!(!content.requires(&KEY, wrong), "{content:?}");
        assert!(!content.requires(&GroupKey(PublicKeyBytes([9; 48])), right), "{content:?}");
        assert!(!content.requires(&KEY, &Signed::Randao { epoch: eth::Epoch(0) }), "{content:?}");
    }

    #[test]
    fn aggregates_require_their_own_votes() {
        let aggregate = |bits: &[bool]| {
            Attestation::of_committee(
                Preset::Minimal,
                CommitteeIndex(0),
                bits,
                AttestationData::default(),
                PROOF,
            )
            .expect("every preset has a committee 0")
        };
        let signed = |bits| {
            Signed::Aggregate(Arc::new(AggregateAndProof::new(ValidatorIndex(1), aggregate(bits), PROOF)))
        };
        let content = Content::Aggregator(Arc::new([(KEY, aggregate(&[true, true]))].into()));
        requires_only(&content, &signed(&[true, true]), &signed(&[true, false]));
        assert_eq!(content.signatures(), 1);
    }

    #[test]
    fn contributions_require_a_signature_in_each_subcommittee() {
        let contribution = |part| {
            SyncCommitteeContribution::new(
                Preset::Minimal,
                Slot(1),
                Root::ZERO,
                SubcommitteeIndex(part),
                &[0],
                PROOF,
            )
            .expect("a subcommittee has eight places")
        };
        let signed = |part| {
            Signed::Contribution(Arc::new(ContributionAndProof::new(
                ValidatorIndex(1),
                contribution(part),
                PROOF,
            )))
        };
        let content =
            Content::SyncContribution(Arc::new([(KEY, vec![contribution(0), contribution(2)])].into()));
        requires_only(&content, &signed(2), &signed(1));
        assert_eq!((content.validators(), content.signatures()), (1, 2));
    }

    #[test]
    fn votes_on_a_payload_require_their_data() {
        let vote = |payload_present| PayloadAttestationData { payload_present, ..Default::default() };
        let signed =
            |present| Signed::PayloadAttestation { data: vote(present), validator: ValidatorIndex(1) };
        let content = Content::PayloadAttestation(Arc::new([(KEY, vote(true))].into()));
        requires_only(&content, &signed(true), &signed(false));
    }
}
