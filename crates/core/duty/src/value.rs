//! The values that the cluster agrees on in consensus, and the messages that carry them.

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

/// A consensus value: its content, its encoding, and its hash as defined by the wire protocol.
///
/// Whoever creates a value (`wire` when decoding, the node after a fetch) guarantees that the hash, bytes and content match. The engine
/// never hashes.
#[derive(Clone, Debug)]
pub struct Value {
    pub hash: Hash,
    /// The data that the nodes are to agree on, such as attestation data or a block, decoded from `bytes`.
    pub content: Content,
    /// The encoded value, which is sent to peers unchanged. The engine never reads it.
    pub bytes: Arc<[u8]>,
}

/// The decoded content of a consensus value, by kind of duty.
#[derive(Clone, Debug)]
pub enum Content {
    /// Attestation data for each validator of the cluster that attests in the slot.
    Attester(AttesterSet),
    Proposer {
        key: GroupKey,
        proposal: Arc<Proposal>,
    },
    Aggregator(AggregateSet),
    /// The sync committee contributions for each of the cluster's validators that is a sync committee aggregator in the slot. Each
    /// validator's list is sorted by subcommittee index.
    SyncContribution(ContributionSet),
    PayloadAttestation(PayloadAttestationSet),
    /// The versions, protocols and block types that the peers support in common, ranked by preference.
    Priorities(Arc<CommonPriorities>),
}

impl Content {
    /// Returns the attestation data, or `None` if this is not `Content::Attester`. Takes the first validator's data, because validation
    /// requires all validators to have the same.
    pub(crate) fn attestation_data(&self) -> Option<&AttestationData> {
        match self {
            Content::Attester(set) => set.values().next().map(|datum| &datum.data),
            _ => None,
        }
    }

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

    /// Returns the chain block that this content depends on: the attested head for attestations, or the parent for a block proposal. `None`
    /// for other duties.
    pub(crate) fn basis(&self) -> Option<Root> {
        match self {
            Content::Proposer { proposal, .. } => Some(proposal.parent_root()),
            Content::Attester(set) => set.values().next().map(|datum| datum.data.beacon_block_root),
            _ => None,
        }
    }

    /// Returns how many partial signatures each node creates if consensus decides on this data: one per validator, or one per validator and
    /// subcommittee for sync committee contributions.
    pub(crate) fn signatures(&self) -> usize {
        match self {
            Content::SyncContribution(set) => set.values().map(Vec::len).sum(),
            other => other.validators(),
        }
    }

    /// Whether `signed` matches the attestation, block or other duty data that `self` holds for `validator` to sign.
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

/// The aggregate attestation for each aggregator, keyed by the aggregator's public key. Cheap to clone.
pub type AggregateSet = Arc<BTreeMap<GroupKey, Attestation>>;

/// Sync committee contributions, keyed by the aggregating validator. Each list is sorted by subcommittee index. Cheap to clone.
pub type ContributionSet = Arc<BTreeMap<GroupKey, Vec<SyncCommitteeContribution>>>;

/// Payload attestation data by validator. Cheap to clone.
pub type PayloadAttestationSet = Arc<BTreeMap<GroupKey, PayloadAttestationData>>;

/// The attestation data that the cluster runs consensus on, by validator. Cheap to clone, because it is passed along with every consensus
/// message that refers to it.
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

/// The attestation data for one validator to sign, with its attester duty: which beacon committee it is in, and its index within that
/// committee.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AttesterDatum {
    pub data: AttestationData,
    /// The validator's beacon committee, and its index within that committee. `duty.pubkey` is the validator's public key, not that of a
    /// node's key share.
    pub duty: AttesterDuty,
}

/// A verified QBFT message, with any duty data (such as attestation data or a block) that was attached to it.
#[derive(Clone, Debug)]
pub struct ConsensusMessage {
    pub duty: crate::Duty,
    /// The QBFT message, which refers to the proposed duty data only by hash.
    pub message: qbft::Message,
    /// The full duty data, such as blocks, for the hashes that appear in `message` or its justification. A message in Charon's wire format
    /// carries the data for every hash. One in Phalanx's own format may leave some out.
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

    /// Asserts that the content requires its one validator to sign `right`, and requires nothing else of any validator.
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
