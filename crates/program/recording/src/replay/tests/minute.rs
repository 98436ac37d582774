//! One node of four through the duties of a minute, in the fast protocol. Its engine is real, its peers do what it does, and
//! everything else is made up; what cannot be packed in reality is random.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bls::ShareIndex;
use cluster::{GroupKey, NodeKey};
use duty::{
    AttesterDatum, ClientQuery, ClientResponse, Combination, ConsensusMessage, Content, Duty, DutyKind,
    EpochDuties, Fetch, FetchInfo, Head, Input, Output, PeerMessage, PeerStatus, ProposerSlot, RequestId,
    Signed, Submission, SyncMember, Time, To, Value,
};
use eth::containers::mainnet::fulu::BlockContents;
use eth::{
    AggregateAndProof, Attestation, AttestationData, AttesterDuty, BeaconCommitteeSelection, Checkpoint,
    CommitteeIndex, ContributionAndProof, Epoch, Fork, Preset, Proposal, PublicKeyBytes, Root,
    SignatureBytes, SingleAttestation, Slot, Spec, SubcommitteeIndex, SyncCommitteeContribution,
    SyncCommitteeMessage, SyncCommitteeSelection, ValidatorIndex, is_aggregator,
    is_sync_committee_aggregator,
};
use qbft::{Draft, Kind, PeerIndex, Round};
use slashing::{Ledger, MemoryStore};
use wire::charon::{sign, value};

use super::{lock, recorder_config, spec, the_file, without_signatures};
use crate::input_copy::InputCopy;
use crate::writer::Writer;

const ME: PeerIndex = PeerIndex(1);
const NODES: u8 = 4;
const EPOCH: Epoch = Epoch(10);
const SLOTS: u64 = 5;
const COMMITTEE: u64 = 488;
/// What a block holds beside blobs, about as much as on mainnet.
const TRANSACTIONS: usize = 100_000;

enum Event {
    Input(Box<Input>),
    Client(Slot, Task),
}

#[derive(Clone, Copy)]
enum Task {
    SelectionProofs,
    SyncSelectionProofs,
    Block,
    Attest,
    SyncMessages,
    Aggregate,
}

pub(super) struct Minute {
    spec: Arc<Spec>,
    validators: Vec<GroupKey>,
    sync_members: usize,
    engine: duty::Engine,
    ledger: Ledger<MemoryStore>,
    writer: Writer,
    events: BTreeMap<(Time, u64), Event>,
    now: Time,
    next: u64,
    requested: BTreeMap<RequestId, Slot>,
    selected: Vec<(BeaconCommitteeSelection, CommitteeIndex)>,
    sync_selected: Vec<SyncCommitteeSelection>,
    random: u64,
    pub(super) published: BTreeMap<DutyKind, usize>,
    /// What came of each input, if somebody watches.
    pub(super) seen: Option<Vec<String>>,
}

impl Minute {
    /// Lets the minute in which an epoch begins pass, with a block in it, and returns the recording.
    pub(super) fn record(
        place: &Path,
        validators: usize,
        sync_members: usize,
        is_watched: bool,
    ) -> (Minute, PathBuf) {
        let spec = Arc::new(spec(Preset::Mainnet));
        let mut random = 1;
        let mut lock = lock();
        let one = lock.validators.remove(0);
        for _ in 0..validators {
            let mut bytes = [0; 48];
            fill(&mut random, &mut bytes);
            lock.validators
                .push(cluster::Validator { group_key: GroupKey(PublicKeyBytes(bytes)), ..one.clone() });
        }
        let validators: Vec<GroupKey> = lock.validators.iter().map(|validator| validator.group_key).collect();
        let began = Time(spec.slot_start_ns(spec.first_slot(EPOCH))).plus_ms(-20_000);
        let config = duty::Config {
            spec: Spec::clone(&spec),
            me: ME,
            peers: NODES.into(),
            threshold: 3,
            validators: store::cluster_files::validators(&lock),
            takes_builders: false,
            min_bid_gwei: 0,
            builders: Default::default(),
            nonce: [0; 16],
            rules: duty::ConsensusRules::FAST,
            beacon_nodes: Default::default(),
        };
        let mut ledger = Ledger::open(MemoryStore::new(Root([7; 32]))).expect("an empty store");
        ledger.register(validators.iter().copied()).expect("an empty store takes keys");
        let mut recording = recorder_config(place, lock);
        recording.spec = Arc::clone(&spec);
        (recording.began, recording.rules) = (began, config.rules);
        recording.peers = (0..NODES).map(|node| node_key(node).public_key()).collect();
        let mut minute = Minute {
            validators,
            sync_members,
            engine: duty::Engine::new(config, &duty::StartState::trusting(), began),
            ledger,
            writer: Writer::new(recording, Arc::default()),
            events: BTreeMap::new(),
            now: began,
            next: 0,
            requested: BTreeMap::new(),
            selected: Vec::new(),
            sync_selected: Vec::new(),
            random,
            published: BTreeMap::new(),
            seen: is_watched.then(Vec::new),
            spec,
        };
        minute.pass();
        (minute, the_file(place))
    }

    fn pass(&mut self) {
        for peer in (0..NODES).map(PeerIndex).filter(|peer| *peer != ME) {
            self.later(1, Input::Connected(peer));
            self.later(2, Input::PeerInfo { peer, reads_plural_contributions: true });
        }
        let first = self.spec.first_slot(EPOCH);
        self.client(first, 50, Task::SelectionProofs);
        self.client(Slot(first.0 + 2), 10, Task::Block);
        for slot in (first.0..first.0 + SLOTS).map(Slot) {
            let head = Head {
                slot,
                root: block_root(slot),
                previous_dependent_root: Root([4; 32]),
                current_dependent_root: Root([4; 32]),
                is_optimistic: false,
            };
            self.client(slot, 20, Task::SyncSelectionProofs);
            self.at(slot, 2_500, Event::Input(Input::Head { source: duty::BeaconNodeId(0), head }.into()));
            self.client(slot, 2_600, Task::Attest);
            self.client(slot, 2_700, Task::SyncMessages);
            self.client(slot, 8_050, Task::Aggregate);
        }
        let end = Time(self.spec.slot_start_ns(Slot(first.0 + SLOTS)));
        self.step(Input::Tick);
        loop {
            let wake = self.engine.deadline();
            let next = self.events.first_key_value().map_or(end, |((at, _), _)| *at);
            if next.min(wake) >= end {
                break;
            }
            if wake < next {
                self.now = wake.max(Time(self.now.0 + 1));
                self.step(Input::Tick);
                continue;
            }
            let ((at, _), event) = self.events.pop_first().expect("there is one");
            self.now = self.now.max(at);
            match event {
                Event::Input(input) => self.step(*input),
                Event::Client(slot, task) => self.works(slot, task),
            }
        }
        self.writer.end_file().expect("written");
    }

    fn at(&mut self, slot: Slot, after_ms: i64, event: Event) {
        self.next += 1;
        self.events.insert((Time(self.spec.slot_start_ns(slot)).plus_ms(after_ms), self.next), event);
    }

    fn client(&mut self, slot: Slot, after_ms: i64, task: Task) {
        self.at(slot, after_ms, Event::Client(slot, task));
    }

    fn later(&mut self, after_ms: i64, input: Input) {
        self.next += 1;
        self.events.insert((self.now.plus_ms(after_ms), self.next), Event::Input(input.into()));
    }

    fn step(&mut self, input: Input) {
        self.writer.write(self.now, self.engine.next_job().0, InputCopy::of(&input)).expect("written");
        let mut outputs = Vec::new();
        self.engine.step(self.now, input, &mut outputs);
        if let Some(seen) = &mut self.seen {
            seen.push(without_signatures(&outputs));
        }
        outputs.into_iter().for_each(|output| self.carry_out(output));
    }

    fn carry_out(&mut self, output: Output) {
        match output {
            Output::Resolve(epoch) => self.later(30, Input::Resolved(self.duties(epoch))),
            Output::Fetch { duty, what, .. } => {
                let (value, info) = self.value(duty, what);
                let leader =
                    u8::try_from((duty.leader_offset() + 1) % u64::from(NODES)).expect("a few nodes");
                if PeerIndex(leader) != ME {
                    let draft = Draft {
                        kind: Kind::PrePrepare,
                        round: Round::FIRST,
                        value: Some(value.hash),
                        prepared_round: 0,
                        prepared_value: None,
                        justification: Vec::new(),
                    };
                    let sent = (!duty.kind.is_leaderless_at_first()).then(|| value.clone());
                    self.says(leader, 40, duty, &draft, sent.as_slice());
                }
                self.later(20, Input::Fetched { duty, value, info });
            }
            Output::CheckBlock { duty, block } => {
                let status = duty::BlockStatus::Known { is_of_slot: block == block_root(duty.slot) };
                self.later(
                    2,
                    Input::BlockChecked {
                        duty,
                        block,
                        source: Some(duty::BeaconNodeId(0)),
                        status,
                        position: Default::default(),
                    },
                );
            }
            Output::Publish { duty, assignments, .. } => {
                *self.published.entry(duty.kind).or_default() += assignments.len();
                self.later(9, Input::Published { duty, assignments, accepted: true });
            }
            Output::Send { to: To::All, duty, draft, values, .. } => {
                self.says(ME.0, 0, duty, &draft, &values);
                for node in (0..NODES).filter(|node| *node != ME.0 && draft.kind != Kind::PrePrepare) {
                    self.says(node, 10 + i64::from(node), duty, &draft, &[]);
                }
            }
            Output::SendMessage { to: To::Peer(from), message: PeerMessage::Status(own) } => {
                let status = PeerStatus { echo: Some(own.sent_at), failed: Vec::new(), ..own };
                self.later(10, Input::Message { from, message: PeerMessage::Status(status) });
            }
            Output::SendMessage { to: To::All, message: message @ PeerMessage::SyncHead { .. } } => {
                for from in (0..NODES).map(PeerIndex).filter(|node| *node != ME) {
                    self.later(10, Input::Message { from, message: message.clone() });
                }
            }
            Output::SendPartials { to: To::All, set } => {
                for node in (0..NODES).filter(|node| PeerIndex(*node) != ME) {
                    let mut set = set.clone();
                    for partial in set.partials.values_mut() {
                        partial.share = ShareIndex::new(node + 1).expect("not 0");
                        partial.signature = self.signature();
                        if let Signed::Block(block) = &partial.signed {
                            partial.signed =
                                Signed::BlockRoot { slot: block.slot(), root: block.block_root() };
                        }
                    }
                    self.later(10 + i64::from(node), Input::Partials { from: PeerIndex(node), set });
                }
            }
            Output::Respond { request, response } => self.on_response(request, response),
            Output::Consult { duty, value, .. } => {
                self.later(1, Input::Consulted { duty, value, refused: Vec::new() });
            }
            Output::Permit { duty, request } => {
                let permit = self.ledger.permit(request);
                self.later(5, Input::Permitted { duty, permit });
            }
            Output::Verify { job, items } => {
                self.later(3, Input::Verified { job, good: vec![true; items.len()] })
            }
            Output::Combine { job, items } => {
                let complete = |_| Combination { signature: Some(self.signature()), culprits: Vec::new() };
                let outcomes = items.iter().map(complete).collect();
                self.later(4, Input::Combined { job, outcomes });
            }
            _ => {}
        }
    }

    fn says(&mut self, node: u8, after_ms: i64, duty: Duty, draft: &Draft, values: &[Value]) {
        let message = sign(&node_key(node), PeerIndex(node), duty, draft.clone());
        let message = ConsensusMessage { duty, message, values: values.to_vec() };
        self.later(after_ms, Input::Consensus { from: message.message.source, message });
    }

    fn signature(&mut self) -> SignatureBytes {
        let mut bytes = [0; 96];
        fill(&mut self.random, &mut bytes);
        SignatureBytes(bytes)
    }

    fn attesters(&self, epoch: Epoch) -> Vec<AttesterDuty> {
        let first = self.spec.first_slot(epoch).0;
        let duty = |(number, key): (u64, &GroupKey)| AttesterDuty {
            pubkey: key.0,
            slot: Slot(first + number % self.spec.slots_per_epoch),
            validator_index: index(number),
            committee_index: CommitteeIndex(number * 7 % 64),
            committee_length: COMMITTEE,
            committees_at_slot: 64,
            validator_committee_index: number * 31 % COMMITTEE,
        };
        (0..).zip(&self.validators).map(duty).collect()
    }

    fn members(&self) -> Vec<SyncMember> {
        let member = |(number, key): (u64, &GroupKey)| SyncMember {
            key: *key,
            validator: index(number),
            subcommittees: BTreeSet::from([SubcommitteeIndex(number % 4)]),
        };
        (0..).zip(&self.validators).take(self.sync_members).map(member).collect()
    }

    fn duties(&self, epoch: Epoch) -> EpochDuties {
        let proposer = ProposerSlot {
            slot: Slot(self.spec.first_slot(epoch).0 + 2),
            key: self.validators[3],
            validator: index(3),
        };
        EpochDuties {
            epoch,
            attester_dependent_root: Root([4; 32]),
            attesters: self.attesters(epoch),
            proposer_dependent_root: Root([4; 32]),
            proposers: vec![proposer],
            sync_members: self.members(),
            payload_committee: Vec::new(),
            validators: (0..).zip(&self.validators).map(|(number, key)| (index(number), *key)).collect(),
            unknown: BTreeSet::new(),
        }
    }

    fn value(&mut self, duty: Duty, what: Fetch) -> (Value, FetchInfo) {
        let (data, mut info) = (data(duty.slot), FetchInfo::default());
        let content = match what {
            Fetch::Attestation(duties) => Content::Attester(
                duties
                    .into_iter()
                    .map(|duty| (GroupKey(duty.pubkey), AttesterDatum { data, duty }))
                    .collect(),
            ),
            Fetch::Block { key, randao_reveal, blind, .. } => {
                let mut contents = BlockContents::default();
                let block = &mut contents.block;
                (block.slot, block.proposer_index) = (duty.slot, index(3));
                block.parent_root = block_root(Slot(duty.slot.0 - 1));
                block.body.randao_reveal = randao_reveal.signature().expect("a BLS reveal");
                block.body.execution_payload.fee_recipient = eth::Address([1; 20]);
                let mut transactions = vec![0; TRANSACTIONS];
                fill(&mut self.random, &mut transactions);
                let transactions = transactions.try_into().expect("not too long");
                block.body.execution_payload.transactions =
                    vec![transactions].try_into().expect("not too many");
                let proposal = Proposal::new(Fork::Fulu, &contents).expect("Fulu has these containers");
                let (proposal, whole_block) = duty::chain::block_to_propose(proposal, blind);
                info.whole_block = whole_block;
                Content::Proposer { key, proposal }
            }
            Fetch::Aggregates { committees, .. } => {
                let of_committee = |(committee, keys): (CommitteeIndex, Vec<GroupKey>)| {
                    let bits: Vec<bool> = (0..COMMITTEE).map(|member| member % 50 != 7).collect();
                    let signature = self.signature();
                    let aggregate =
                        Attestation::of_committee(Preset::Mainnet, committee, &bits, data, signature);
                    let aggregate = aggregate.expect("there is such a committee");
                    keys.into_iter().map(|key| (key, aggregate.clone())).collect::<Vec<_>>()
                };
                let aggregates: BTreeMap<_, _> = committees.into_iter().flat_map(of_committee).collect();
                Content::Aggregator(aggregates.into())
            }
            Fetch::Contributions(wanted) => {
                let mut known = BTreeMap::new();
                let mut contributions: BTreeMap<_, Vec<_>> = BTreeMap::new();
                for wanted in wanted {
                    let (place, members) = (wanted.subcommittee, (0..128).collect::<Vec<_>>());
                    let contribution = known.entry(place).or_insert_with(|| {
                        let (slot, signature) = (duty.slot, self.signature());
                        SyncCommitteeContribution::new(
                            Preset::Mainnet,
                            slot,
                            wanted.block,
                            place,
                            &members,
                            signature,
                        )
                        .expect("there is such a subcommittee")
                    });
                    contributions.entry(wanted.key).or_default().push(contribution.clone());
                }
                Content::SyncContribution(contributions.into())
            }
            Fetch::PayloadAttestation(_) => unreachable!("the chain is of Fulu"),
        };
        (value(&self.spec, content), info)
    }

    fn request(&mut self, slot: Slot, query: ClientQuery) {
        self.next += 1;
        let request = RequestId(self.next);
        self.requested.insert(request, slot);
        self.step(Input::Query { request, query });
    }

    fn hand_in(&mut self, submission: Submission) {
        self.next += 1;
        self.later(5, Input::Submit { request: RequestId(self.next), submission });
    }

    fn works(&mut self, slot: Slot, task: Task) {
        match task {
            Task::SelectionProofs => {
                let duties = self.attesters(EPOCH);
                let proof = |duty: AttesterDuty| BeaconCommitteeSelection {
                    validator_index: duty.validator_index,
                    slot: duty.slot,
                    selection_proof: self.signature(),
                };
                let proofs = duties.into_iter().map(proof).collect();
                self.request(slot, ClientQuery::CommitteeSelections(proofs));
            }
            Task::SyncSelectionProofs if self.sync_members > 0 => {
                let members = self.members();
                let proof = |member: SyncMember| SyncCommitteeSelection {
                    validator_index: member.validator,
                    slot,
                    subcommittee_index: *member.subcommittees.first().expect("one"),
                    selection_proof: self.signature(),
                };
                let proofs = members.into_iter().map(proof).collect();
                self.request(slot, ClientQuery::SyncSelections(proofs));
            }
            Task::Block => {
                let randao_reveal = self.signature();
                self.request(slot, ClientQuery::Block { slot, randao_reveal });
            }
            Task::Attest => {
                self.request(slot, ClientQuery::AttestationData { slot, committee: CommitteeIndex(0) })
            }
            Task::SyncMessages if self.sync_members > 0 => {
                self.request(slot, ClientQuery::SyncHead { slot, local: block_root(slot) });
                let members = self.members();
                let message = |member: SyncMember| SyncCommitteeMessage {
                    slot,
                    beacon_block_root: block_root(slot),
                    validator_index: member.validator,
                    signature: self.signature(),
                };
                let messages = members.into_iter().map(message).collect();
                self.hand_in(Submission::SyncMessages(messages));
            }
            Task::SyncSelectionProofs | Task::SyncMessages => {}
            Task::Aggregate => {
                let data_root = eth::Container::root(&data(slot));
                let selected = self.selected.iter().filter(|(proof, _)| proof.slot == slot);
                for committee in selected.map(|(_, committee)| *committee).collect::<BTreeSet<_>>() {
                    self.request(slot, ClientQuery::Aggregate { slot, data_root, committee });
                }
                let selected = self.sync_selected.iter().filter(|proof| proof.slot == slot);
                for subcommittee in selected.map(|proof| proof.subcommittee_index).collect::<BTreeSet<_>>() {
                    self.request(
                        slot,
                        ClientQuery::Contribution { slot, subcommittee, block: block_root(slot) },
                    );
                }
            }
        }
    }

    fn on_response(&mut self, request: RequestId, response: ClientResponse) {
        let Some(slot) = self.requested.remove(&request) else { return };
        match response {
            ClientResponse::AttestationData(data) => {
                let on_duty = self.attesters(EPOCH).into_iter().filter(|duty| duty.slot == slot);
                let attest = |duty: AttesterDuty| SingleAttestation {
                    committee_index: duty.committee_index,
                    attester_index: duty.validator_index,
                    data,
                    signature: self.signature(),
                };
                let attestations = on_duty.map(attest).collect();
                self.hand_in(Submission::Attestations(attestations));
            }
            ClientResponse::Block(proposal) => {
                let block = Proposal::clone(&proposal).sign(self.signature());
                self.hand_in(Submission::Block(Box::new(block)));
            }
            ClientResponse::CommitteeSelections(proofs) => {
                let committees: BTreeMap<_, _> = self
                    .attesters(EPOCH)
                    .into_iter()
                    .map(|duty| (duty.validator_index, duty.committee_index))
                    .collect();
                let selected =
                    proofs.into_iter().filter(|proof| is_aggregator(COMMITTEE, &proof.selection_proof));
                self.selected.extend(selected.map(|proof| (proof, committees[&proof.validator_index])));
            }
            ClientResponse::SyncSelections(proofs) => {
                let is_selected = |proof: &SyncCommitteeSelection| {
                    is_sync_committee_aggregator(Preset::Mainnet, &proof.selection_proof)
                };
                self.sync_selected.extend(proofs.into_iter().filter(is_selected));
            }
            ClientResponse::Aggregate(aggregate) => {
                let committee = aggregate.committees().pop();
                let selected: Vec<_> = self.selected.to_vec();
                let selected =
                    selected.into_iter().filter(|(proof, of)| proof.slot == slot && Some(*of) == committee);
                let sign = |(proof, _): (BeaconCommitteeSelection, _)| {
                    AggregateAndProof::new(proof.validator_index, (*aggregate).clone(), proof.selection_proof)
                        .sign(self.signature())
                };
                let aggregates = selected.map(sign).collect();
                self.hand_in(Submission::Aggregates(aggregates));
            }
            ClientResponse::Contribution(contribution) => {
                let place = contribution.subcommittee_index();
                let selected: Vec<_> = self.sync_selected.to_vec();
                let selected = selected
                    .into_iter()
                    .filter(|proof| proof.slot == slot && proof.subcommittee_index == place);
                let sign = |proof: SyncCommitteeSelection| {
                    ContributionAndProof::new(
                        proof.validator_index,
                        (*contribution).clone(),
                        proof.selection_proof,
                    )
                    .sign(self.signature())
                };
                let contributions = selected.map(sign).collect();
                self.hand_in(Submission::Contributions(contributions));
            }
            ClientResponse::SyncHead(head) => assert_eq!(head, block_root(slot)),
            ClientResponse::Aggregators(_) | ClientResponse::Received(_) => {}
            ClientResponse::Payload(_) | ClientResponse::PayloadAttestationData(_) => {
                unreachable!("the chain is of Fulu")
            }
            ClientResponse::Refused(reason) => panic!("refused in slot {slot}: {reason}"),
        }
    }
}

fn node_key(node: u8) -> NodeKey {
    NodeKey::from_bytes(&[node + 1; 32]).expect("a small number")
}

fn index(number: u64) -> ValidatorIndex {
    ValidatorIndex(1_000_000 + number)
}

fn block_root(slot: Slot) -> Root {
    let (mut root, mut random) = ([0; 32], slot.0);
    fill(&mut random, &mut root);
    Root(root)
}

fn data(slot: Slot) -> AttestationData {
    AttestationData {
        slot,
        beacon_block_root: block_root(slot),
        source: Checkpoint { epoch: Epoch(EPOCH.0 - 1), root: Root([1; 32]) },
        target: Checkpoint { epoch: EPOCH, root: Root([2; 32]) },
        ..AttestationData::default()
    }
}

/// Numbers that look like chance (splitmix64).
fn fill(random: &mut u64, bytes: &mut [u8]) {
    for chunk in bytes.chunks_mut(8) {
        *random = random.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut z = *random;
        z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        chunk.copy_from_slice(&(z ^ (z >> 31)).to_le_bytes()[..chunk.len()]);
    }
}
