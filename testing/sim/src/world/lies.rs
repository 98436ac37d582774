//! Invalid values that a lying leader can propose.

use std::collections::BTreeMap;
use std::sync::Arc;

use cluster::GroupKey;
use duty::{AttesterDatum, AttesterSet, Content, Duty, PayloadAttestationSet, Value};
use eth::{
    Address, Attestation, AttestationData, CommitteeIndex, PayloadAttestationData, Preset, Root,
    SignatureBytes, Slot, SubcommitteeIndex, SyncCommitteeContribution,
};
use qbft::{Draft, Kind};

use super::beacon::{Builds, aggregate, contribution, value};
use super::chain::{Chain, FEE_RECIPIENT, ORPHANED, block_root, old_block};
use super::fake::key;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lie {
    /// It proposes nothing.
    Silence,
    /// It proposes different heads to two halves of the peers.
    TwoHeads,
    OmitsValidators,
    ForeignValidator,
    WrongCommittee,
    WrongTarget,
    /// The vote surrounds earlier ones.
    Surrounding,
    WrongSlot,
    /// No validator is named.
    Nothing,
    /// The fees go to the liar.
    WrongFeeRecipient,
    /// A builder's block that pays a third party.
    ForeignBuilder,
    /// The RANDAO reveal is not the cluster's.
    WrongRandao,
    /// The vote is for an unknown block, or the proposed block builds on one.
    UnknownBlock,
    WrongProposer,
    /// A validator aggregates that was not selected.
    NamesUnselected,
    /// An aggregate with few of the votes.
    Thin,
    /// An aggregate of votes for another block.
    OtherData,
    /// Aggregators of one committee get different ones, or one without votes.
    Different,
    /// Contributions for another block.
    OtherBlock,
    /// The block leaves out the last three blocks.
    StaleParent,
    /// The block has a commitment without its blob.
    MissingBlobs,
    /// The block's payload has no transactions.
    EmptyPayload,
    /// The block has a bid of one Gwei.
    TinyBid,
    /// The vote is for a block that does not descend from its target.
    OrphanedHead,
}

impl Lie {
    pub const ALL: [Lie; 24] = [
        Lie::Silence,
        Lie::TwoHeads,
        Lie::OmitsValidators,
        Lie::ForeignValidator,
        Lie::WrongCommittee,
        Lie::WrongTarget,
        Lie::Surrounding,
        Lie::WrongSlot,
        Lie::Nothing,
        Lie::WrongFeeRecipient,
        Lie::WrongRandao,
        Lie::ForeignBuilder,
        Lie::UnknownBlock,
        Lie::WrongProposer,
        Lie::NamesUnselected,
        Lie::Thin,
        Lie::OtherData,
        Lie::Different,
        Lie::OtherBlock,
        Lie::StaleParent,
        Lie::MissingBlobs,
        Lie::EmptyPayload,
        Lie::TinyBid,
        Lie::OrphanedHead,
    ];

    /// The invalid values that it proposes to its peers by turns. None if a prepared value binds it.
    pub fn false_proposals(
        self,
        chain: &Chain,
        duty: Duty,
        draft: &Draft,
        values: &[Value],
    ) -> Option<Vec<Value>> {
        let is_bound = draft.justification.iter().any(|entry| entry.kind == Kind::Prepare);
        if draft.kind != Kind::PrePrepare || is_bound {
            return None;
        }
        self.instead_of(chain, duty, values.first()?)
    }

    /// The invalid values instead of the correct one. None if this lie does not apply to the kind of value.
    pub(crate) fn instead_of(self, chain: &Chain, duty: Duty, right: &Value) -> Option<Vec<Value>> {
        let is_blinded =
            matches!(&right.content, Content::Proposer { proposal, .. } if proposal.is_payload_held());
        let in_same_form = |invalid: Value| match &invalid.content {
            Content::Proposer { key, proposal } if is_blinded => match proposal.blind() {
                Some(blinded) => value(Content::Proposer { key: *key, proposal: Arc::new(blinded) }),
                None => invalid,
            },
            _ => invalid,
        };
        Some(self.invalid_values(chain, duty, right)?.into_iter().map(in_same_form).collect())
    }

    fn invalid_values(self, chain: &Chain, duty: Duty, right: &Value) -> Option<Vec<Value>> {
        match &right.content {
            Content::Attester(set) => self.attestations(chain, duty, set),
            Content::Aggregator(set) => self.aggregates(chain, duty, set),
            Content::SyncContribution(set) => self.contributions(set),
            Content::PayloadAttestation(votes) => self.payload_votes(duty, votes),
            Content::Priorities(_) => None,
            Content::Proposer { key, proposal } => {
                let block = |slot, randao, parent, fees| {
                    let proposal = Arc::new(chain.block(slot, randao, parent, fees));
                    value(Content::Proposer { key: *key, proposal })
                };
                let (slot, randao, parent) = (
                    proposal.slot(),
                    proposal.randao_reveal().signature().expect("the worlds end before Izar"),
                    proposal.parent_root(),
                );
                let alone =
                    |proposal| vec![value(Content::Proposer { key: *key, proposal: Arc::new(proposal) })];
                let (fees, old_contents) = (proposal.fee_recipient(), |fees| {
                    chain.old_contents(slot, randao, parent, (fees, false))
                });
                Some(match self {
                    Lie::Silence => vec![],
                    Lie::StaleParent => {
                        vec![block(slot, randao, block_root(Slot(slot.0.checked_sub(4)?), 0), fees)]
                    }
                    Lie::MissingBlobs if !chain.is_gloas(slot) => {
                        let mut contents = old_contents(fees);
                        contents.block.body.blob_kzg_commitments.push(Default::default()).ok()?;
                        alone(old_block(&contents))
                    }
                    Lie::EmptyPayload => {
                        alone(chain.built(slot, randao, parent, (fees, Builds::EmptyPayload)))
                    }
                    Lie::TinyBid if chain.is_gloas(slot) => {
                        alone(chain.built(slot, randao, parent, (fees, Builds::Bid(1))))
                    }
                    Lie::TwoHeads => vec![
                        block(slot, randao, block_root(Slot(slot.0 - 1), 1), FEE_RECIPIENT),
                        block(slot, randao, block_root(Slot(slot.0 - 1), 2), FEE_RECIPIENT),
                    ],
                    Lie::WrongFeeRecipient => vec![block(slot, randao, parent, Address([6; 20]))],
                    Lie::ForeignBuilder => {
                        let proposal = Arc::new(chain.blinded_block(slot, randao, parent));
                        vec![value(Content::Proposer { key: *key, proposal })]
                    }
                    Lie::WrongRandao => vec![block(slot, SignatureBytes([6; 96]), parent, FEE_RECIPIENT)],
                    Lie::UnknownBlock => vec![block(slot, randao, Root([6; 32]), FEE_RECIPIENT)],
                    Lie::WrongSlot => vec![block(Slot(slot.0 + 1), randao, parent, FEE_RECIPIENT)],
                    // It promises a payload that is not there.
                    Lie::Nothing if chain.is_gloas(slot) => {
                        let proposal = Arc::new(proposal.as_ref().clone().without_payload());
                        vec![value(Content::Proposer { key: *key, proposal })]
                    }
                    // It has the form that blocks had before.
                    Lie::Different if chain.is_gloas(slot) => alone(old_block(&old_contents(fees))),
                    Lie::WrongProposer => {
                        let proposal = Arc::clone(proposal);
                        vec![value(Content::Proposer { key: crate::world::fake::key(200), proposal })]
                    }
                    _ => return None,
                })
            }
        }
    }

    fn attestations(self, chain: &Chain, duty: Duty, set: &AttesterSet) -> Option<Vec<Value>> {
        let set = BTreeMap::clone(set);
        let changed = |change: &dyn Fn(&mut AttesterDatum)| {
            let mut set = set.clone();
            set.values_mut().for_each(change);
            vec![value(Content::Attester(set.into()))]
        };
        Some(match self {
            Lie::Silence => vec![],
            Lie::TwoHeads => [1, 2]
                .into_iter()
                .flat_map(|branch| {
                    changed(&|datum| datum.data.beacon_block_root = block_root(duty.slot, branch))
                })
                .collect(),
            Lie::OmitsValidators => {
                let mut set = set.clone();
                set.pop_first();
                vec![value(Content::Attester(set.into()))]
            }
            Lie::ForeignValidator => {
                let mut set = set.clone();
                let data = set.values().next()?.data;
                set.insert(key(200), AttesterDatum { data, duty: chain.attester(200, duty.slot) });
                vec![value(Content::Attester(set.into()))]
            }
            Lie::WrongCommittee => changed(&|datum| datum.duty.committee_index.0 += 1),
            Lie::UnknownBlock => changed(&|datum| datum.data.beacon_block_root = Root([6; 32])),
            Lie::OrphanedHead => {
                changed(&|datum| datum.data.beacon_block_root = block_root(duty.slot, ORPHANED))
            }
            Lie::WrongTarget => changed(&|datum| datum.data.target.root = Root([6; 32])),
            Lie::Surrounding => changed(&|datum| {
                datum.data.source.epoch.0 = datum.data.source.epoch.0.saturating_sub(1);
                datum.data.target.epoch.0 += 1;
            }),
            Lie::WrongSlot => changed(&|datum| datum.data.slot.0 += 1),
            Lie::Nothing => vec![value(Content::Attester(BTreeMap::new().into()))],
            _ => return None,
        })
    }

    fn payload_votes(self, duty: Duty, right: &PayloadAttestationSet) -> Option<Vec<Value>> {
        let changed = |change: &dyn Fn(&mut PayloadAttestationData)| {
            let mut votes = BTreeMap::clone(right);
            votes.values_mut().for_each(change);
            value(Content::PayloadAttestation(Arc::new(votes)))
        };
        let mut votes = BTreeMap::clone(right);
        match self {
            Lie::Silence => return Some(vec![]),
            Lie::TwoHeads => {
                let of_branch =
                    |branch| changed(&|vote| vote.beacon_block_root = block_root(duty.slot, branch));
                return Some(vec![of_branch(1), of_branch(2)]);
            }
            Lie::Different => {
                return Some(vec![changed(&|vote| vote.payload_present = !vote.payload_present)]);
            }
            Lie::WrongSlot => return Some(vec![changed(&|vote| vote.slot.0 += 1)]),
            Lie::OmitsValidators if right.len() > 1 => _ = votes.pop_first(),
            Lie::ForeignValidator => _ = votes.insert(key(200), *right.values().next()?),
            Lie::Nothing => votes.clear(),
            _ => return None,
        }
        Some(vec![value(Content::PayloadAttestation(Arc::new(votes)))])
    }

    fn aggregates(
        self,
        chain: &Chain,
        duty: Duty,
        right: &BTreeMap<GroupKey, Attestation>,
    ) -> Option<Vec<Value>> {
        let mut set = right.clone();
        let data = *set.values().next()?.data();
        let remade = |old: &Attestation, data: AttestationData, bits: Vec<bool>| {
            aggregate(Preset::Minimal, data, old.committees()[0], bits)
        };
        let few = |old: &Attestation| (0..old.aggregation_bits().len()).map(|place| place < 3).collect();
        match self {
            Lie::Silence => return Some(vec![]),
            Lie::Nothing => set.clear(),
            Lie::OmitsValidators => _ = set.pop_first(),
            Lie::NamesUnselected => {
                let mut on_duty = chain.attesters(duty.slot).into_iter();
                let other = on_duty.find(|other| !right.contains_key(&GroupKey(other.pubkey)))?;
                let bits = set.values().next()?.aggregation_bits();
                let one = aggregate(Preset::Minimal, data, other.committee_index, bits);
                set.insert(GroupKey(other.pubkey), one);
            }
            Lie::WrongCommittee => set.values_mut().for_each(|one| {
                let other = CommitteeIndex((one.committees()[0].0 + 1) % 4);
                *one = aggregate(Preset::Minimal, data, other, one.aggregation_bits());
            }),
            Lie::ForeignValidator => _ = set.insert(key(200), set.values().next()?.clone()),
            Lie::Thin => set.values_mut().for_each(|one| *one = remade(one, data, few(one))),
            Lie::OtherData | Lie::TwoHeads | Lie::WrongSlot => {
                let mut data = data;
                data.beacon_block_root = Root([6; 32]);
                data.slot.0 += u64::from(self == Lie::WrongSlot);
                set.values_mut().for_each(|one| *one = remade(one, data, one.aggregation_bits()));
            }
            Lie::Different => {
                let one = set.values_mut().next()?;
                let mut bits = one.aggregation_bits();
                let last = bits.len() - 1;
                // A single aggregator gets one without votes.
                match right.len() {
                    1 => bits.fill(false),
                    _ => bits.swap(0, last.min(30)),
                }
                *one = remade(one, data, bits);
            }
            _ => return None,
        }
        Some(vec![value(Content::Aggregator(Arc::new(set)))])
    }

    fn contributions(self, right: &BTreeMap<GroupKey, Vec<SyncCommitteeContribution>>) -> Option<Vec<Value>> {
        let mut set = right.clone();
        let each =
            |set: &mut BTreeMap<GroupKey, Vec<SyncCommitteeContribution>>,
             change: &dyn Fn(&SyncCommitteeContribution) -> SyncCommitteeContribution| {
                set.values_mut().flatten().for_each(|one| *one = change(one));
            };
        let with = |old: &SyncCommitteeContribution, slot: u64, block, participants| {
            contribution(Slot(old.slot().0 + slot), block, old.subcommittee_index(), participants)
        };
        match self {
            Lie::Silence => return Some(vec![]),
            Lie::Nothing => set.clear(),
            Lie::OmitsValidators => _ = set.pop_first(),
            Lie::ForeignValidator => _ = set.insert(key(200), set.values().next()?.clone()),
            Lie::Different => each(&mut set, &|old| with(old, 0, old.beacon_block_root(), 0)),
            Lie::Thin => each(&mut set, &|old| with(old, 0, old.beacon_block_root(), 1)),
            Lie::WrongSlot => each(&mut set, &|old| with(old, 1, old.beacon_block_root(), 6)),
            Lie::OtherBlock | Lie::TwoHeads => {
                each(&mut set, &|old| with(old, 0, block_root(old.slot(), 1), 6));
            }
            Lie::WrongCommittee => {
                each(&mut set, &|old| {
                    let other = SubcommitteeIndex((old.subcommittee_index().0 + 1) % 4);
                    contribution(old.slot(), old.beacon_block_root(), other, 6)
                });
                set.values_mut().for_each(|contributions| contributions.truncate(1));
            }
            _ => return None,
        }
        Some(vec![value(Content::SyncContribution(Arc::new(set)))])
    }
}
