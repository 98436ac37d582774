//! The values that simulated beacon nodes produce, and their responses to queries about blocks.

mod state;
mod transient_fault;

use std::collections::BTreeMap;
use std::sync::Arc;

use cluster::GroupKey;
use duty::{AttesterDatum, Content, Duty, Fetch, Value, WantedContribution};
use eth::{
    Attestation, AttestationData, AttesterDuty, CommitteeIndex, Container, Preset, Root, SignatureBytes,
    Slot, SubcommitteeIndex, SyncCommitteeContribution,
};
use qbft::Hash;

use super::chain::Chain;
use super::fake::hash;

pub use self::state::{Beacon, BlockReading, Builds, FEE_RECIPIENT, InvalidData, PAYLOAD_GWEI, SeenBlock};
pub use self::transient_fault::{BeaconRequest, TransientFault};

impl Chain {
    /// The value that the beacon node proposes for a duty. None if it has none.
    pub fn value(&self, duty: Duty, what: &Fetch, beacon: &Beacon) -> Option<Value> {
        let content = match what {
            Fetch::Attestation(duties) => {
                let data = self.served_data(duty.slot, beacon)?;
                let datum =
                    |duty: &AttesterDuty| (GroupKey(duty.pubkey), AttesterDatum { data, duty: *duty });
                Content::Attester(duties.iter().map(datum).collect())
            }
            Fetch::Block { .. } if !beacon.serves_duties() || beacon.builds_nothing => return None,
            Fetch::Block { key, randao_reveal, .. } => {
                let parent = self.head_root(Slot(duty.slot.0.saturating_sub(1 + beacon.skips)), beacon);
                let block = self.built(
                    duty.slot,
                    randao_reveal.signature().expect("the worlds end before Izar"),
                    parent,
                    (beacon.fee_recipient, beacon.builds),
                );
                Content::Proposer { key: *key, proposal: Arc::new(block) }
            }
            Fetch::Aggregates { data_root, committees } if beacon.aggregates => {
                let data = self.attested(duty.slot, *data_root)?;
                let one = |committee| aggregate(self.spec.preset, data, committee, self.bits(beacon.votes));
                let of_committee = |(committee, keys): (&CommitteeIndex, &Vec<GroupKey>)| {
                    keys.iter().map(|key| (*key, one(*committee))).collect::<Vec<_>>()
                };
                Content::Aggregator(Arc::new(committees.iter().flat_map(of_committee).collect()))
            }
            Fetch::Contributions(wanted) if beacon.aggregates => {
                let mut set: BTreeMap<GroupKey, Vec<SyncCommitteeContribution>> = BTreeMap::new();
                for WantedContribution { key, subcommittee, block } in wanted {
                    let one = contribution(duty.slot, *block, *subcommittee, beacon.participants);
                    set.entry(*key).or_default().push(one);
                }
                Content::SyncContribution(Arc::new(set))
            }
            Fetch::Aggregates { .. } | Fetch::Contributions(_) => return None,
            Fetch::PayloadAttestation(members) => {
                let vote = self.payload_vote(duty.slot, beacon)?;
                Content::PayloadAttestation(Arc::new(members.iter().map(|key| (*key, vote)).collect()))
            }
        };
        Some(value(content))
    }

    pub(super) fn served_data(&self, slot: Slot, beacon: &Beacon) -> Option<AttestationData> {
        let mut data = self.attestation_data(slot, beacon);
        if let Some(invalid_data) = beacon.invalid_data {
            invalid_data.apply(&mut data);
        }
        if beacon.caches {
            data = beacon.cached.get().filter(|first| first.slot >= slot).unwrap_or(data);
            beacon.cached.set(Some(data));
        }
        (beacon.serves_duties() && !(beacon.caches && data.slot > slot)).then_some(data)
    }

    fn attested(&self, slot: Slot, data_root: Root) -> Option<AttestationData> {
        let views = (0..3).flat_map(|head| (0..2).map(move |fork| (head, fork)));
        let views =
            [None, Some(slot)].into_iter().flat_map(|lacks| views.clone().map(move |view| (view, lacks)));
        let kinds: &[SeenBlock] = if self.is_gloas(slot) { &SeenBlock::ALL } else { &[SeenBlock::Full] };
        let mut seen = views.flat_map(|((head, fork), lacks_block)| {
            let view =
                move |seen: &SeenBlock| Beacon { head, fork, lacks_block, seen: *seen, ..Beacon::default() };
            kinds.iter().map(move |seen| self.attestation_data(slot, &view(seen)))
        });
        seen.find(|data| data.root() == data_root)
    }

    fn bits(&self, votes: usize) -> Vec<bool> {
        let length = usize::try_from(self.attester(0, Slot(0)).committee_length).expect("a small one");
        (0..length).map(|place| place < votes).collect()
    }
}

pub fn aggregate(
    preset: Preset,
    data: AttestationData,
    committee: CommitteeIndex,
    bits: Vec<bool>,
) -> Attestation {
    Attestation::of_committee(preset, committee, &bits, data, SignatureBytes([7; 96]))
        .expect("the committee exists")
}

/// A contribution of so many subcommittee members.
pub fn contribution(
    slot: Slot,
    block: Root,
    subcommittee: SubcommitteeIndex,
    participants: usize,
) -> SyncCommitteeContribution {
    let places: Vec<usize> = (0..participants).collect();
    let signature = SignatureBytes([8; 96]);
    SyncCommitteeContribution::new(Preset::Minimal, slot, block, subcommittee, &places, signature)
        .expect("a subcommittee has eight places")
}

pub fn value(content: Content) -> Value {
    let bytes: Vec<u8> = match &content {
        Content::Attester(set) => {
            let entry = |(key, datum): (&GroupKey, &AttesterDatum)| {
                [key.0.0.to_vec(), datum.data.to_ssz(), datum.duty.to_ssz()].concat()
            };
            set.iter().flat_map(entry).collect()
        }
        Content::Proposer { key, proposal } => {
            let held = proposal.is_payload_held().then(|| format!("{:?}", proposal.envelope_summary()));
            [&key.0.0, proposal.to_ssz(), held.unwrap_or_default().as_bytes()].concat()
        }
        Content::Aggregator(set) => {
            set.iter().flat_map(|(key, aggregate)| [key.0.0.to_vec(), aggregate.to_ssz()].concat()).collect()
        }
        Content::SyncContribution(set) => {
            let entry = |(key, contributions): (&GroupKey, &Vec<SyncCommitteeContribution>)| {
                let contributions = contributions.iter().flat_map(SyncCommitteeContribution::to_ssz);
                key.0.0.into_iter().chain(contributions).collect::<Vec<u8>>()
            };
            set.iter().flat_map(entry).collect()
        }
        Content::PayloadAttestation(votes) => {
            votes.iter().flat_map(|(key, vote)| [key.0.0.to_vec(), vote.to_ssz()].concat()).collect()
        }
        Content::Priorities(common) => format!("{common:?}").into_bytes(),
    };
    Value { hash: Hash(hash(&[&bytes])), content, bytes: bytes.into() }
}
