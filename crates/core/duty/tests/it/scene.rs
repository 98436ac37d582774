//! A test harness: a node with everything that responds to it (beacon node, ledger and workers). They respond without any time passing, so
//! a test sees whether the engine reacts in the first possible step or only on a later timer. Each of them can be held back.

use std::collections::{BTreeMap, BTreeSet};

use cluster::GroupKey;
use duty::{
    ClientQuery, ClientResponse, Config, Duty, DutyKind, EngineEvent, Input, Output, PartialSet, Signed,
    StartState, Submission, Time, Value, WatermarkReply, Watermarks,
};
use eth::{
    BeaconCommitteeSelection, Fork, PayloadAttestationMessage, PayloadSignature, SignatureBytes,
    SignedBuilderRequestAuth, SignedProposerPreferences, SignedVoluntaryExit, SingleAttestation, Slot,
    SyncCommitteeMessage, SyncCommitteeSelection,
};
use qbft::{Hash, Kind, PeerIndex};
use sim::world::beacon::Beacon;
use sim::world::{Settings, leader};

use crate::node::{Node, Outputs, said, settings, spec};
use crate::samples::{Sample, due_ms, prerequisites};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Responder {
    Values,
    Blocks,
    Ledger,
    Workers,
}

fn responder_of(output: &Output) -> Option<Responder> {
    match output {
        Output::Fetch { .. } => Some(Responder::Values),
        Output::CheckBlock { .. } => Some(Responder::Blocks),
        Output::Consult { .. } | Output::Permit { .. } | Output::FastForward(_) => Some(Responder::Ledger),
        Output::Verify { .. } | Output::Combine { .. } => Some(Responder::Workers),
        _ => None,
    }
}

/// A slot in which this node leads the first round of the kind.
pub(crate) fn slot_as_leader(kind: DutyKind) -> u64 {
    (10..14).find(|slot| leader(Duty::new(Slot(*slot), kind), 1, 4) == 0).expect("one of four")
}

pub(crate) struct Scene {
    pub(crate) node: Node,
    pub(crate) beacon: Beacon,
    /// What the engine has put out, but for that which waits.
    pub(crate) log: Outputs,
    pub(crate) waiting: Outputs,
    held_back: BTreeSet<Responder>,
}

impl Scene {
    /// A node that started half a slot before that one and knows the duties. One of its validators proposes in every slot.
    pub(crate) fn before(fork: Fork, slot: u64) -> Scene {
        let mut scene = Scene::started(fork, slot, |_| {});
        scene.learn_duties();
        scene
    }

    /// The same node before it knows the duties.
    pub(crate) fn started(fork: Fork, slot: u64, change: impl FnOnce(&mut Config)) -> Scene {
        Scene::started_from(&StartState::trusting(), fork, slot, change)
    }

    pub(crate) fn started_from(
        start: &StartState,
        fork: Fork,
        slot: u64,
        change: impl FnOnce(&mut Config),
    ) -> Scene {
        let settings = Settings { propose_every: 1, ..settings() };
        let node = Node::started_from(start, &settings, (slot - 1, 6_000), |config| {
            config.spec = spec(fork);
            change(config);
        });
        let (log, waiting) = (Outputs(Vec::new()), Outputs(Vec::new()));
        let mut scene = Scene { node, beacon: Beacon::default(), log, waiting, held_back: BTreeSet::new() };
        for peer in (1..4).map(PeerIndex) {
            scene.step(Input::PeerInfo { peer, reads_plural_contributions: true });
        }
        scene
    }

    /// A node at the moment at which the duty is due, with all that the duty builds on.
    pub(crate) fn when_due(fork: Fork, slot: u64, kind: DutyKind) -> (Scene, Sample) {
        let mut scene = Scene::before(fork, slot);
        scene.jump_to(scene.node.time(slot, due_ms(fork, kind)));
        let sample = Sample::new(&scene.node, slot, kind);
        scene.prepare_for(&sample);
        (scene, sample)
    }

    /// Delivers the duties of the current epoch and the next two from the beacon node.
    pub(crate) fn learn_duties(&mut self) {
        let epoch = self.node.spec.epoch_of(self.node.engine.slot_at(self.node.now)).0;
        (epoch..epoch + 3).for_each(|epoch| self.with(|node| node.resolve(epoch)));
    }

    pub(crate) fn with(&mut self, action: impl FnOnce(&mut Node) -> Outputs) {
        let outputs = action(&mut self.node);
        self.waiting.0.extend(outputs.0);
        let is_ready = |held_back: &BTreeSet<Responder>, output: &Output| {
            responder_of(output).is_none_or(|responder| !held_back.contains(&responder))
        };
        while let Some(place) = self.waiting.0.iter().position(|output| is_ready(&self.held_back, output)) {
            let output = Outputs(vec![self.waiting.0.remove(place)]);
            let next = self.respond(&output);
            self.waiting.0.extend(next.0);
            self.log.0.extend(output.0);
        }
    }

    fn respond(&mut self, output: &Outputs) -> Outputs {
        let input = match &output.0[0] {
            Output::Fetch { duty, what, .. } => match self.node.chain.value(*duty, what, &self.beacon) {
                Some(value) if self.beacon.is_up => {
                    Input::Fetched { duty: *duty, value, info: duty::FetchInfo::default() }
                }
                _ => Input::FetchFailed { duty: *duty, source: None },
            },
            Output::CheckBlock { duty, block } => self.node.chain.check_block(*duty, *block, &[&self.beacon]),
            Output::FastForward(seen) => {
                Input::FastForwarded(Ok(self.node.ledger.reconcile(seen).expect("the store works")))
            }
            _ => return self.node.carry_out(output),
        };
        self.node.step(input)
    }

    pub(crate) fn step(&mut self, input: Input) {
        self.with(|node| node.step(input));
    }

    pub(crate) fn hold_back(&mut self, responder: Responder) {
        self.held_back.insert(responder);
    }

    /// Stops holding back the responder: it handles its waiting outputs, and responds immediately from now on.
    pub(crate) fn release(&mut self, responder: Responder) {
        self.held_back.remove(&responder);
        self.with(|_| Outputs(Vec::new()));
    }

    /// Responds to all waiting outputs. `choose` gets the number left, and picks the next one. The responders remain held back.
    pub(crate) fn respond_to_waiting(&mut self, mut choose: impl FnMut(usize) -> usize) {
        while !self.waiting.0.is_empty() {
            let output = Outputs(vec![self.waiting.0.remove(choose(self.waiting.0.len()))]);
            let next = self.respond(&output);
            self.log.0.extend(output.0);
            self.with(|_| next);
        }
    }

    /// Lets the time pass without waking the engine in between.
    pub(crate) fn jump_to(&mut self, time: Time) {
        self.node.now = time;
        self.step(Input::Tick);
    }

    /// Wakes the engine whenever it wants to be woken, up to and including that time.
    pub(crate) fn wake_through(&mut self, end: Time) {
        while self.node.engine.deadline() <= end {
            self.jump_to(self.node.engine.deadline());
        }
        self.node.now = end;
    }

    /// The same for so many milliseconds.
    pub(crate) fn wait(&mut self, ms: i64) {
        self.wake_through(self.node.now.plus_ms(ms));
    }

    pub(crate) fn prepare_for(&mut self, sample: &Sample) {
        for kind in prerequisites(sample.duty.kind) {
            self.fulfil(&Sample::new(&self.node, sample.duty.slot.0, *kind));
        }
    }

    /// The peers decide the duty, or complete its signatures if it is not agreed on.
    pub(crate) fn fulfil(&mut self, sample: &Sample) {
        match &sample.value {
            Some(value) => self.with(|node| node.decided(sample.duty, value)),
            None => self.peers_sign(&[1, 2, 3], sample.duty, &sample.signed),
        }
    }

    pub(crate) fn commits(&mut self, peer: u8, duty: Duty, value: &Value) {
        self.with(|node| node.receive(duty, said(Kind::Commit, peer, 1, Some(value.hash)), &[value]));
    }

    /// Returns the sets in which a node sends these signatures. A validator's second assignment needs a second set.
    pub(crate) fn sets_of(&self, peer: u8, duty: Duty, signed: &[(GroupKey, Signed)]) -> Vec<PartialSet> {
        let mut sets: Vec<PartialSet> = Vec::new();
        for (key, signed) in signed {
            let place = sets.iter().filter(|set| set.partials.contains_key(key)).count();
            if place == sets.len() {
                sets.push(PartialSet { duty, partials: BTreeMap::new() });
            }
            sets[place].partials.insert(*key, self.node.partial(peer, key, signed.clone()));
        }
        sets
    }

    pub(crate) fn peers_sign(&mut self, peers: &[u8], duty: Duty, signed: &[(GroupKey, Signed)]) {
        for peer in peers {
            for set in self.sets_of(*peer, duty, signed) {
                self.step(Input::Partials { from: PeerIndex(*peer), set });
            }
        }
    }

    /// Has the validator client request the sample's value, if that kind of duty has a query.
    pub(crate) fn client_requests(&mut self, sample: &Sample) {
        if let Some(query) = sample.query(&self.node) {
            self.with(|node| node.request(query));
        }
    }

    pub(crate) fn client_signs(&mut self, sample: &Sample) {
        for (key, signed) in &sample.signed {
            let signature = self.node.partial(0, key, signed.clone()).signature;
            self.client_hands_in(sample.duty.slot, signed, signature);
        }
    }

    pub(crate) fn client_hands_in(&mut self, slot: Slot, signed: &Signed, signature: SignatureBytes) {
        let submission = match signed.clone() {
            Signed::Randao { .. } => {
                return self.with(|node| node.request(ClientQuery::Block { slot, randao_reveal: signature }));
            }
            Signed::CommitteeSelection { slot, validator: validator_index } => {
                let selection =
                    BeaconCommitteeSelection { validator_index, slot, selection_proof: signature };
                return self.with(|node| node.request(ClientQuery::CommitteeSelections(vec![selection])));
            }
            Signed::SyncSelection { data, validator: validator_index } => {
                let (slot, subcommittee_index) = (data.slot, data.subcommittee_index);
                let selection = SyncCommitteeSelection {
                    validator_index,
                    slot,
                    subcommittee_index,
                    selection_proof: signature,
                };
                return self.with(|node| node.request(ClientQuery::SyncSelections(vec![selection])));
            }
            Signed::Attestation { data, validator, committee: committee_index } => {
                let attester_index = validator.expect("samples name their validator");
                Submission::Attestations(vec![SingleAttestation {
                    committee_index,
                    attester_index,
                    data,
                    signature,
                }])
            }
            Signed::Block(block) => Submission::Block(Box::new(block.as_ref().clone().sign(signature))),
            Signed::Aggregate(message) => {
                Submission::Aggregates(vec![message.as_ref().clone().sign(signature)])
            }
            Signed::SyncMessage { slot, block: beacon_block_root, validator: validator_index } => {
                let message = SyncCommitteeMessage { slot, beacon_block_root, validator_index, signature };
                Submission::SyncMessages(vec![message])
            }
            Signed::Contribution(message) => {
                Submission::Contributions(vec![message.as_ref().clone().sign(signature)])
            }
            Signed::Exit(message) => Submission::Exit(SignedVoluntaryExit { message, signature }),
            Signed::Payload { slot, root } => Submission::Payload(PayloadSignature { slot, root, signature }),
            Signed::PayloadAttestation { data, validator: validator_index } => {
                Submission::PayloadAttestations(vec![PayloadAttestationMessage {
                    validator_index,
                    data,
                    signature,
                }])
            }
            Signed::ProposerPreferences(message) => {
                Submission::ProposerPreferences(vec![SignedProposerPreferences { message, signature }])
            }
            Signed::BlockRoot { .. } => panic!("no client signs a bare root"),
            Signed::BuilderRequest(message) => {
                Submission::BuilderRequests(vec![SignedBuilderRequestAuth { message, signature }])
            }
        };
        self.with(|node| node.submit(submission));
    }

    /// Has a peer that has been recording since before genesis report the signatures that it has seen from this node.
    pub(crate) fn peer_reports(&mut self, peer: u8, seen: Watermarks) {
        let reply = WatermarkReply {
            at: self.node.now,
            seen: Some(seen),
            since: Some(Time(-1)),
            linked_since: Some(Time(-1)),
            duplicate: None,
        };
        self.step(Input::WatermarkReply { from: PeerIndex(peer), reply });
    }

    pub(crate) fn outputs(&self) -> impl Iterator<Item = &Output> {
        self.log.0.iter().chain(&self.waiting.0)
    }

    pub(crate) fn said(&self, duty: Duty, kind: Kind) -> Vec<Hash> {
        self.log.said(duty).into_iter().filter_map(|(said, value)| value.filter(|_| said == kind)).collect()
    }

    pub(crate) fn decision(&self, of: Duty) -> Option<Hash> {
        self.log.events().into_iter().find_map(|event| match event {
            EngineEvent::Decided { duty, value, .. } if *duty == of => Some(*value),
            _ => None,
        })
    }

    pub(crate) fn permits(&self, of: Duty) -> usize {
        self.outputs().filter(|output| matches!(output, Output::Permit { duty, .. } if *duty == of)).count()
    }

    /// Whether the validator client has been given anything to sign.
    pub(crate) fn has_shown_a_value(&self) -> bool {
        self.log
            .responses()
            .iter()
            .any(|response| !matches!(response, ClientResponse::Refused(_) | ClientResponse::Received(_)))
    }

    pub(crate) fn sent(&self, of: Duty) -> usize {
        self.log.sent().iter().filter(|set| set.duty == of).map(|set| set.partials.len()).sum()
    }

    /// Returns how many of the duty's assignments are done: the signature is published, or complete if it only serves another duty.
    pub(crate) fn done(&self, of: Duty) -> usize {
        let serves = matches!(
            of.kind,
            DutyKind::Randao | DutyKind::PrepareAggregator | DutyKind::PrepareSyncContribution
        );
        let assignments = self.log.0.iter().map(|output| match output {
            Output::Publish { duty, assignments, .. } if *duty == of => assignments.len(),
            Output::Event(EngineEvent::Aggregated { duty, count, .. }) if *duty == of && serves => *count,
            _ => 0,
        });
        assignments.sum()
    }
}
