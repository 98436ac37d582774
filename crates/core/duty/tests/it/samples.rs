//! One sample of every kind of duty. The matches are exhaustive, so a new kind has to get a sample, and then every test that goes
//! through all kinds covers it.

use std::collections::BTreeMap;
use std::sync::Arc;

use cluster::GroupKey;
use duty::priority::{CommonPriorities, PROPOSALS, PeerPriorities, SignedPriorities, Topic, score};
use duty::{ClientQuery, Content, Duty, DutyKind, Fetch, Signed, Value, WantedContribution};
use eth::{
    AggregateAndProof, AttesterDuty, BuilderRequestAuth, Container, ContributionAndProof, Fork,
    ProposerPreferences, Root, Slot, SyncAggregatorSelectionData, ValidatorIndex, VoluntaryExit,
};
use sim::world::beacon::{Beacon, value};
use sim::world::chain::{block_root, validator_index};
use sim::world::fake::{group_sign, hash, key};

use crate::node::{Node, data, vote_of};

/// A slot in the middle of an epoch, in which a peer leads the first round of every kind.
pub(crate) const SLOT: u64 = 12;

#[derive(Clone, Debug)]
pub(crate) struct Sample {
    pub(crate) duty: Duty,
    /// What is agreed on, if anything.
    pub(crate) value: Option<Value>,
    pub(crate) signed: Vec<(GroupKey, Signed)>,
}

pub(crate) fn every_kind() -> impl Iterator<Item = (Fork, DutyKind)> {
    let forks = |kind| match kind {
        DutyKind::Signature | DutyKind::BuilderRegistration => &[][..],
        DutyKind::PayloadAttestation
        | DutyKind::ProposerPreferences
        | DutyKind::Payload
        | DutyKind::BuilderRequests => &[Fork::Gloas],
        DutyKind::Proposer
        | DutyKind::Attester
        | DutyKind::Exit
        | DutyKind::Randao
        | DutyKind::PrepareAggregator
        | DutyKind::Aggregator
        | DutyKind::SyncMessage
        | DutyKind::PrepareSyncContribution
        | DutyKind::SyncContribution
        | DutyKind::InfoSync => &[Fork::Fulu, Fork::Gloas],
    };
    DutyKind::ALL.into_iter().flat_map(move |kind| forks(kind).iter().map(move |fork| (*fork, kind)))
}

pub(crate) fn agreed_kinds() -> impl Iterator<Item = (Fork, DutyKind)> {
    every_kind().filter(|(_, kind)| kind.has_consensus())
}

pub(crate) fn signed_kinds() -> impl Iterator<Item = (Fork, DutyKind)> {
    every_kind().filter(|(_, kind)| kind.is_signed())
}

pub(crate) fn prerequisites(kind: DutyKind) -> &'static [DutyKind] {
    match kind {
        DutyKind::Proposer => &[DutyKind::Randao],
        DutyKind::Aggregator => &[DutyKind::PrepareAggregator, DutyKind::Attester],
        DutyKind::SyncContribution => &[DutyKind::PrepareSyncContribution, DutyKind::SyncMessage],
        DutyKind::Payload => &[DutyKind::Proposer],
        DutyKind::Attester
        | DutyKind::Signature
        | DutyKind::Exit
        | DutyKind::BuilderRegistration
        | DutyKind::Randao
        | DutyKind::PrepareAggregator
        | DutyKind::SyncMessage
        | DutyKind::PrepareSyncContribution
        | DutyKind::InfoSync
        | DutyKind::PayloadAttestation
        | DutyKind::ProposerPreferences
        | DutyKind::BuilderRequests => &[],
    }
}

/// Milliseconds into a slot of twelve seconds at which a kind is due. They are the basis points of the consensus specification's
/// configuration: 3333 and 6667 before Gloas, 2500 and 5000 since.
pub(crate) fn due_ms(fork: Fork, kind: DutyKind) -> i64 {
    let is_gloas = fork >= Fork::Gloas;
    match kind {
        DutyKind::Attester | DutyKind::SyncMessage if is_gloas => 3_000,
        DutyKind::Attester | DutyKind::SyncMessage => 4_000,
        DutyKind::Aggregator | DutyKind::SyncContribution if is_gloas => 6_000,
        DutyKind::Aggregator | DutyKind::SyncContribution => 8_000,
        DutyKind::PayloadAttestation => 6_000,
        DutyKind::BuilderRegistration => 9_000,
        DutyKind::Proposer
        | DutyKind::Signature
        | DutyKind::Exit
        | DutyKind::Randao
        | DutyKind::PrepareAggregator
        | DutyKind::PrepareSyncContribution
        | DutyKind::InfoSync
        | DutyKind::ProposerPreferences
        | DutyKind::Payload
        | DutyKind::BuilderRequests => 0,
    }
}

impl Sample {
    pub(crate) fn new(node: &Node, slot: u64, kind: DutyKind) -> Sample {
        Sample::seen_by(node, slot, kind, &Beacon::default())
    }

    pub(crate) fn seen_by(node: &Node, slot: u64, kind: DutyKind, beacon: &Beacon) -> Sample {
        let (slot, epoch) = (Slot(slot), node.spec.epoch_of(Slot(slot)));
        let duty = Duty::new(if kind == DutyKind::Exit { node.spec.first_slot(epoch) } else { slot }, kind);
        let value = agreed_value(node, duty, beacon);
        let signed = match &value {
            Some(value) => required_by(node, value),
            None => signed_without_agreement(node, duty, beacon),
        };
        Sample { duty, value, signed }
    }

    pub(crate) fn with_value(&self, node: &Node, value: Value) -> Sample {
        Sample { duty: self.duty, signed: required_by(node, &value), value: Some(value) }
    }

    pub(crate) fn value(&self) -> &Value {
        self.value.as_ref().expect("the kind is agreed on")
    }

    /// Returns the query with which a validator client gets the value, or `None` if the duty needs no query.
    pub(crate) fn query(&self, node: &Node) -> Option<ClientQuery> {
        let slot = self.duty.slot;
        let (key, signed) = self.signed.first()?;
        match signed {
            Signed::Attestation { committee, .. } => {
                Some(ClientQuery::AttestationData { slot, committee: *committee })
            }
            // The client requests the payload once it has the block.
            Signed::Block(_) | Signed::Payload { .. } => {
                let reveal = Signed::Randao { epoch: node.spec.epoch_of(slot) };
                Some(ClientQuery::Block { slot, randao_reveal: node.partial(0, key, reveal).signature })
            }
            Signed::Aggregate(message) => {
                let (data_root, committee) = (message.data().root(), message.aggregate().committees()[0]);
                Some(ClientQuery::Aggregate { slot, data_root, committee })
            }
            Signed::Contribution(message) => {
                let block = message.contribution().beacon_block_root();
                Some(ClientQuery::Contribution { slot, subcommittee: message.subcommittee_index(), block })
            }
            Signed::PayloadAttestation { .. } => Some(ClientQuery::PayloadAttestationData { slot }),
            Signed::Randao { .. }
            | Signed::BlockRoot { .. }
            | Signed::CommitteeSelection { .. }
            | Signed::SyncMessage { .. }
            | Signed::SyncSelection { .. }
            | Signed::Exit(_)
            | Signed::ProposerPreferences(_)
            | Signed::BuilderRequest(_) => None,
        }
    }
}

fn agreed_value(node: &Node, duty: Duty, beacon: &Beacon) -> Option<Value> {
    let (chain, slot) = (&node.chain, duty.slot);
    let what = match duty.kind {
        DutyKind::Attester => Fetch::Attestation(chain.attesters(slot)),
        DutyKind::Proposer => {
            let key = chain.proposer(slot).expect("one of ours proposes in every slot").key;
            let reveal = Signed::Randao { epoch: node.spec.epoch_of(slot) }.signing_root(&node.spec);
            Fetch::Block {
                key,
                randao_reveal: group_sign(&key, reveal).into(),
                from_builders: false,
                has_old_peer: false,
                blind: false,
            }
        }
        DutyKind::Aggregator => {
            let votes = agreed_value(node, Duty::new(slot, DutyKind::Attester), beacon)?;
            let mut committees: BTreeMap<_, Vec<GroupKey>> = BTreeMap::new();
            for aggregator in chain.aggregators(slot) {
                committees.entry(aggregator.committee_index).or_default().push(GroupKey(aggregator.pubkey));
            }
            Fetch::Aggregates { data_root: data(&votes).root(), committees }
        }
        DutyKind::SyncContribution => {
            let block = block_root(slot, beacon.head);
            let assignments = chain.contributors(slot).into_iter().map(|(assignment, _)| assignment);
            let wanted = assignments.map(|assignment| WantedContribution {
                key: assignment.key,
                subcommittee: assignment.subcommittee,
                block,
            });
            Fetch::Contributions(wanted.collect())
        }
        DutyKind::PayloadAttestation => {
            Fetch::PayloadAttestation(chain.payload_members(slot).iter().map(|member| member.key).collect())
        }
        DutyKind::InfoSync => return Some(common_preferences(duty)),
        kind => {
            assert!(!kind.has_consensus(), "{kind} needs a sample value");
            return None;
        }
    };
    Some(chain.value(duty, &what, beacon).expect("the beacon node has a value"))
}

fn common_preferences(duty: Duty) -> Value {
    let topics = vec![Topic { topic: PROPOSALS.to_owned(), priorities: vec!["full".to_owned()] }];
    let of_node = |node: u8| PeerPriorities { peer_id: node.to_string(), duty, topics: topics.clone() };
    let reported: Vec<PeerPriorities> = (0..4).map(of_node).collect();
    let topics = score(&reported, 3, |topic| hash(&[topic.as_bytes()])).expect("sound preferences");
    let reported =
        reported.into_iter().map(|preferences| SignedPriorities { preferences, signature: Vec::new() });
    value(Content::Priorities(Arc::new(CommonPriorities { reports: reported.collect(), topics })))
}

fn index_of(key: &GroupKey) -> ValidatorIndex {
    validator_index(key.0.0[0])
}

fn required_by(node: &Node, value: &Value) -> Vec<(GroupKey, Signed)> {
    let proof = |key: &GroupKey, selection: Signed| group_sign(key, selection.signing_root(&node.spec));
    match &value.content {
        Content::Attester(set) => set.iter().map(|(key, one)| (*key, vote_of(one.data, &one.duty))).collect(),
        Content::Proposer { key, proposal } => vec![(*key, Signed::Block(Arc::clone(proposal)))],
        Content::Aggregator(set) => {
            let signed = set.iter().map(|(key, aggregate)| {
                let (slot, validator) = (aggregate.data().slot, index_of(key));
                let proof = proof(key, Signed::CommitteeSelection { slot, validator });
                (*key, Signed::Aggregate(AggregateAndProof::new(validator, aggregate.clone(), proof).into()))
            });
            signed.collect()
        }
        Content::SyncContribution(set) => {
            let assignments = set.iter().flat_map(|(key, all)| all.iter().map(move |one| (key, one)));
            let signed = assignments.map(|(key, one)| {
                let (slot, subcommittee_index, validator) =
                    (one.slot(), one.subcommittee_index(), index_of(key));
                let data = SyncAggregatorSelectionData { slot, subcommittee_index };
                let proof = proof(key, Signed::SyncSelection { data, validator });
                (*key, Signed::Contribution(ContributionAndProof::new(validator, one.clone(), proof).into()))
            });
            signed.collect()
        }
        Content::PayloadAttestation(votes) => {
            let signed = |key: &GroupKey, data| Signed::PayloadAttestation { data, validator: index_of(key) };
            votes.iter().map(|(key, data)| (*key, signed(key, *data))).collect()
        }
        Content::Priorities(_) => Vec::new(),
    }
}

fn signed_without_agreement(node: &Node, duty: Duty, beacon: &Beacon) -> Vec<(GroupKey, Signed)> {
    let (chain, slot, epoch) = (&node.chain, duty.slot, node.spec.epoch_of(duty.slot));
    let proposer = chain.proposer(slot).expect("one of ours proposes in every slot");
    let of_proposer = match duty.kind {
        DutyKind::Randao => Signed::Randao { epoch },
        DutyKind::Payload => {
            let block =
                agreed_value(node, Duty::new(slot, DutyKind::Proposer), beacon).map(|value| value.content);
            let Some(Content::Proposer { proposal, .. }) = block else { panic!("it is a block: {block:?}") };
            Signed::Payload { slot, root: proposal.own_payload_root().expect("the proposer built it") }
        }
        DutyKind::ProposerPreferences => Signed::ProposerPreferences(ProposerPreferences {
            dependent_root: Root([1; 32]),
            proposal_slot: slot,
            validator_index: proposer.validator,
            fee_recipient: beacon.fee_recipient,
            target_gas_limit: 60_000_000,
        }),
        DutyKind::BuilderRequests => {
            let data = b"one.example".to_vec().try_into().expect("a short name");
            Signed::BuilderRequest(BuilderRequestAuth { data, slot })
        }
        DutyKind::Exit => {
            return vec![(
                key(0),
                Signed::Exit(VoluntaryExit { epoch, validator_index: validator_index(0) }),
            )];
        }
        DutyKind::PrepareAggregator => {
            let selection = |one: AttesterDuty| {
                (GroupKey(one.pubkey), Signed::CommitteeSelection { slot, validator: one.validator_index })
            };
            return chain.attesters(slot).into_iter().map(selection).collect();
        }
        DutyKind::SyncMessage => {
            let block = block_root(slot, beacon.head);
            let members = chain.signing_members(slot).into_iter();
            return members
                .map(|one| (one.key, Signed::SyncMessage { slot, block, validator: one.validator }))
                .collect();
        }
        DutyKind::PrepareSyncContribution => {
            let selections = chain.contributors(slot).into_iter().map(|(assignment, validator)| {
                let data = SyncAggregatorSelectionData { slot, subcommittee_index: assignment.subcommittee };
                (assignment.key, Signed::SyncSelection { data, validator })
            });
            return selections.collect();
        }
        kind => panic!("{kind} needs a sample of what is signed"),
    };
    vec![(proposer.key, of_proposer)]
}
