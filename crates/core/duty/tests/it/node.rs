//! One engine without a world around it: a test gives it one input after the other, and looks at what comes out and in
//! which order.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use cluster::GroupKey;
use duty::{
    ClientQuery, ClientResponse, Config, ConsensusMessage, Content, Duty, Engine, EngineEvent, Fetch, Input,
    JobId, Output, Partial, PartialSet, Reason, RequestId, Signed, StartState, Submission, Time, To,
    ValidatorConfig, Value, Verify,
};
use eth::{AttestationData, Epoch, Fork, Genesis, Preset, Root, SingleAttestation, Slot, Spec, Version};
use qbft::{Hash, Kind, Message, PeerIndex, Round};
use slashing::{Ledger, MemoryStore, Rejection, Request};

use sim::world::Settings;
use sim::world::beacon::Beacon;
use sim::world::chain::{Chain, FEE_RECIPIENT};
use sim::world::client::share;
use sim::world::cryptography::Cryptography;
use sim::world::fake::{combine, keys, sign, verify};

/// The operator whose engine it is: the first of four.
pub(crate) const ME: PeerIndex = PeerIndex(0);

/// An engine, its ledger, and the chain as every beacon node sees it.
pub(crate) struct Node {
    pub(crate) engine: Engine,
    pub(crate) ledger: Ledger<MemoryStore>,
    pub(crate) chain: Chain,
    pub(crate) spec: Spec,
    pub(crate) now: Time,
    requests: u64,
}

/// Sixteen validators: two attest in each slot, all of them aggregate, and one proposes in every fourth slot.
pub(crate) fn settings() -> Settings {
    Settings { validators: 16, committee_length: 31, ..Settings::default() }
}

pub(crate) fn spec(fork: Fork) -> Spec {
    let genesis = Genesis {
        genesis_time: 0,
        genesis_validators_root: Root([7; 32]),
        genesis_fork_version: Version([0, 0, 0, 1]),
    };
    Spec::local(Preset::Minimal, genesis, 12_000, fork)
}

impl Node {
    /// A node that started half a slot before that one, knows the duties of the first three epochs and trusts its ledger.
    pub(crate) fn before(slot: u64) -> Node {
        let mut node = Node::started(&settings(), (slot - 1, 6_000), |_| {});
        (0..3).for_each(|epoch| _ = node.resolve(epoch));
        node
    }

    /// A node that started that many milliseconds into the slot and knows nothing yet.
    pub(crate) fn started(settings: &Settings, at: (u64, i64), change: impl FnOnce(&mut Config)) -> Node {
        Node::started_from(&StartState::trusting(), settings, at, change)
    }

    pub(crate) fn started_from(
        start: &StartState,
        settings: &Settings,
        (slot, ms): (u64, i64),
        change: impl FnOnce(&mut Config),
    ) -> Node {
        let validator = ValidatorConfig::paying(FEE_RECIPIENT);
        let mut config = Config {
            spec: spec(Fork::Fulu),
            me: ME,
            peers: 4,
            threshold: 3,
            rules: duty::ConsensusRules::CHARON,
            beacon_nodes: duty::beacon_nodes::BeaconRules::default(),
            validators: keys(settings.validators).map(|key| (key, validator.clone())).collect(),
            takes_builders: false,
            min_bid_gwei: 0,
            builders: Default::default(),
            nonce: [1; 16],
        };
        change(&mut config);
        let spec = config.spec.clone();
        let now = Time(spec.slot_start_ns(Slot(slot))).plus_ms(ms);
        let store = MemoryStore::new(spec.genesis.genesis_validators_root);
        let mut ledger = Ledger::open(store).expect("an empty store opens");
        ledger.register(config.validators.keys().copied()).expect("an empty store takes keys");
        let chain = Chain::new(spec.clone(), settings, Cryptography::Simulated);
        Node { engine: Engine::new(config, start, now), ledger, chain, spec, now, requests: 0 }
    }

    pub(crate) fn time(&self, slot: u64, ms: i64) -> Time {
        Time(self.spec.slot_start_ns(Slot(slot))).plus_ms(ms)
    }

    /// Gives the engine an input now. What it sends to all comes back to it at once, as in a node. After every step of every test
    /// the caches must be right, and the next wake-up must lie ahead, or the node would spin.
    pub(crate) fn step(&mut self, input: Input) -> Outputs {
        let (mut all, mut inputs) = (Vec::new(), VecDeque::from([input]));
        while let Some(input) = inputs.pop_front() {
            let mut outputs = Vec::new();
            self.engine.step(self.now, input, &mut outputs);
            assert_eq!(self.engine.stale_note(), None, "a cache or a note is stale at {:?}", self.now);
            let wake = self.engine.deadline();
            assert!(wake > self.now, "at {:?} the engine wants to be woken at {wake:?}", self.now);
            for output in &outputs {
                if let Output::Send { to: To::All, duty, draft, values, .. } = output {
                    let message = draft.clone().signed(ME, Arc::from([]));
                    let message = ConsensusMessage { duty: *duty, message, values: values.clone() };
                    inputs.push_back(sim::world::from_signer(message));
                }
            }
            all.extend(outputs);
        }
        Outputs(all)
    }

    /// Lets the time pass at once, without waking the engine in between.
    pub(crate) fn at(&mut self, slot: u64, ms: i64) -> Outputs {
        self.now = self.time(slot, ms);
        self.step(Input::Tick)
    }

    /// Wakes the engine whenever it wants to be woken, until something comes out that is meant; none if nothing does before
    /// that time.
    pub(crate) fn wake_until(&mut self, end: Time, is_meant: impl Fn(&Output) -> bool) -> Option<Outputs> {
        loop {
            let next = self.engine.deadline().max(Time(self.now.0 + 1));
            if next >= end {
                self.now = end;
                return None;
            }
            self.now = next;
            let outputs = self.step(Input::Tick);
            if outputs.0.iter().any(&is_meant) {
                return Some(outputs);
            }
        }
    }

    /// Wakes the engine whenever it wants to be woken; all that comes out before that time.
    pub(crate) fn wake_through(&mut self, end: Time) -> Outputs {
        let mut all = Vec::new();
        while let Some(outputs) = self.wake_until(end, |_| true) {
            all.extend(outputs.0);
        }
        Outputs(all)
    }

    pub(crate) fn resolve(&mut self, epoch: u64) -> Outputs {
        let duties = self.chain.duties(Epoch(epoch));
        self.step(Input::Resolved(duties))
    }

    pub(crate) fn request(&mut self, query: ClientQuery) -> Outputs {
        self.requests += 1;
        self.step(Input::Query { request: RequestId(self.requests), query })
    }

    pub(crate) fn submit(&mut self, submission: Submission) -> Outputs {
        self.requests += 1;
        self.step(Input::Submit { request: RequestId(self.requests), submission })
    }

    pub(crate) fn vote(&self, slot: u64, head: u8) -> Value {
        let duty = sim::world::attesting(slot);
        let what = Fetch::Attestation(self.chain.attesters(Slot(slot)));
        let beacon = Beacon { head, ..Beacon::default() };
        self.chain.value(duty, &what, &beacon).expect("the beacon node is up")
    }

    pub(crate) fn fetched(&mut self, duty: Duty, value: &Value) -> Outputs {
        let value = value.clone();
        self.step(match duty.kind {
            duty::DutyKind::InfoSync => Input::Priorities { slot: duty.slot, value },
            _ => Input::Fetched { duty, value, info: duty::FetchInfo::default() },
        })
    }

    pub(crate) fn receive(&mut self, duty: Duty, message: Message, values: &[&Value]) -> Outputs {
        let values = values.iter().copied().cloned().collect();
        self.step(sim::world::from_signer(ConsensusMessage { duty, message, values }))
    }

    /// The leader of the round proposes the value; after the first round a quorum has left the one before.
    pub(crate) fn proposed(&mut self, duty: Duty, round: u64, value: &Value) -> Outputs {
        let leader = u8::try_from(sim::world::leader(duty, round, 4)).expect("one of four");
        let proof = if round == 1 { vec![] } else { round_changes(round) };
        let message =
            Message { justification: proof, ..said(Kind::PrePrepare, leader, round, Some(value.hash)) };
        self.receive(duty, message, &[value])
    }

    pub(crate) fn decided(&mut self, duty: Duty, value: &Value) -> Outputs {
        let commits = (1..4).map(|peer| said(Kind::Commit, peer, 1, Some(value.hash))).collect();
        let message = Message { justification: commits, ..said(Kind::Decided, 1, 1, Some(value.hash)) };
        self.receive(duty, message, &[value])
    }

    pub(crate) fn carry_out(&mut self, outputs: &Outputs) -> Outputs {
        let mut all = Vec::new();
        for output in &outputs.0 {
            let input = match output {
                Output::Consult { duty, value, request } => {
                    let verdicts = request.items.iter().map(|item| item.key).zip(self.ledger.check(request));
                    let refused = verdicts.filter_map(|(key, verdict)| Some((key, verdict.err()?)));
                    Input::Consulted { duty: *duty, value: *value, refused: refused.collect() }
                }
                Output::Permit { duty, request } => {
                    Input::Permitted { duty: *duty, permit: self.ledger.permit(request.clone()) }
                }
                Output::Verify { job, items } => {
                    Input::Verified { job: *job, good: items.iter().map(verify).collect() }
                }
                Output::Combine { job, items } => {
                    let outcomes = items.iter().map(|item| combine(item, 3)).collect();
                    Input::Combined { job: *job, outcomes }
                }
                _ => continue,
            };
            all.extend(self.step(input).0);
        }
        Outputs(all)
    }

    pub(crate) fn refuse(&mut self, consulted: &Outputs, rejection: &Rejection) -> Outputs {
        let [(duty, value, request)] = consulted.consulted()[..] else { panic!("{consulted:?}") };
        let refused = request.items.iter().map(|item| (item.key, rejection.clone())).collect();
        self.step(Input::Consulted { duty, value, refused })
    }

    pub(crate) fn partial(&self, node: u8, key: &GroupKey, signed: Signed) -> Partial {
        let share = share(node.into());
        let signature = sign(key, share, signed.signing_root(&self.spec));
        Partial { share, signed, signature }
    }

    pub(crate) fn signed(&mut self, node: u8, duty: Duty, key: GroupKey, signed: Signed) -> Outputs {
        let partial = self.partial(node, &key, signed);
        self.step(Input::Partials { from: PeerIndex(node), set: PartialSet::single(duty, key, partial) })
    }

    /// All three peers send theirs, and the workers combine them.
    pub(crate) fn completed(&mut self, duty: Duty, key: GroupKey, signed: &Signed) -> Outputs {
        let sent: Vec<Output> =
            (1..4).flat_map(|peer| self.signed(peer, duty, key, signed.clone()).0).collect();
        self.carry_out(&Outputs(sent))
    }

    /// What the own validator client makes of the data, for each validator on duty.
    pub(crate) fn attestations(&self, data: AttestationData) -> Submission {
        let attestation = |duty: eth::AttesterDuty| {
            let signed = vote_of(data, &duty);
            SingleAttestation {
                committee_index: duty.committee_index,
                attester_index: duty.validator_index,
                data,
                signature: self.partial(0, &GroupKey(duty.pubkey), signed).signature,
            }
        };
        Submission::Attestations(self.chain.attesters(data.slot).into_iter().map(attestation).collect())
    }
}

pub(crate) fn vote_of(data: AttestationData, duty: &eth::AttesterDuty) -> Signed {
    Signed::Attestation { data, validator: Some(duty.validator_index), committee: duty.committee_index }
}

pub(crate) fn data(value: &Value) -> AttestationData {
    let Content::Attester(set) = &value.content else { panic!("it is an attester's: {value:?}") };
    set.values().next().expect("somebody attests").data
}

pub(crate) fn said(kind: Kind, peer: u8, round: u64, value: Option<Hash>) -> Message {
    Message {
        kind,
        source: PeerIndex(peer),
        round: Round::new(round).expect("rounds count from one"),
        value,
        prepared_round: 0,
        prepared_value: None,
        justification: vec![],
        wire: Arc::from([]),
    }
}

/// The three peers have given up the rounds before that one.
pub(crate) fn round_changes(round: u64) -> Vec<Message> {
    (1..4).map(|peer| said(Kind::RoundChange, peer, round, None)).collect()
}

/// What came out of an engine, in its order.
#[derive(Debug)]
pub(crate) struct Outputs(pub(crate) Vec<Output>);

impl Outputs {
    fn all<'a, T: 'a>(&'a self, pick: impl Fn(&'a Output) -> Option<T>) -> Vec<T> {
        self.0.iter().filter_map(pick).collect()
    }

    pub(crate) fn events(&self) -> Vec<&EngineEvent> {
        self.all(|output| if let Output::Event(event) = output { Some(event) } else { None })
    }

    pub(crate) fn has(&self, event: &EngineEvent) -> bool {
        self.events().contains(&event)
    }

    pub(crate) fn responses(&self) -> Vec<&ClientResponse> {
        self.all(|output| if let Output::Respond { response, .. } = output { Some(response) } else { None })
    }

    pub(crate) fn rejections(&self) -> Vec<Reason> {
        let rejection = |response: &&ClientResponse| {
            if let ClientResponse::Refused(why) = response { Some(*why) } else { None }
        };
        self.responses().iter().filter_map(rejection).collect()
    }

    pub(crate) fn received(&self) -> Vec<Result<(), Reason>> {
        let received = |response: &ClientResponse| {
            if let ClientResponse::Received(items) = response { items.clone() } else { vec![] }
        };
        self.responses().into_iter().flat_map(received).collect()
    }

    pub(crate) fn fetched(&self) -> Vec<(Duty, &Fetch)> {
        self.all(
            |output| if let Output::Fetch { duty, what, .. } = output { Some((*duty, what)) } else { None },
        )
    }

    pub(crate) fn verifications(&self) -> usize {
        self.all(|output| if let Output::Verify { items, .. } = output { Some(items.len()) } else { None })
            .iter()
            .sum()
    }

    pub(crate) fn checked_blocks(&self) -> Vec<Root> {
        self.all(|output| if let Output::CheckBlock { block, .. } = output { Some(*block) } else { None })
    }

    pub(crate) fn consulted(&self) -> Vec<(Duty, Hash, &Request)> {
        self.all(|output| match output {
            Output::Consult { duty, value, request } => Some((*duty, *value, request)),
            _ => None,
        })
    }

    pub(crate) fn permits(&self) -> Vec<&Request> {
        self.all(|output| if let Output::Permit { request, .. } = output { Some(request) } else { None })
    }

    pub(crate) fn verified(&self) -> Vec<(JobId, &[Verify])> {
        self.all(|output| match output {
            Output::Verify { job, items } => Some((*job, &items[..])),
            _ => None,
        })
    }

    pub(crate) fn combined(&self) -> Vec<Vec<Vec<u8>>> {
        let shares = |item: &duty::Combine| item.partials.iter().map(|(share, _)| share.number()).collect();
        self.all(|output| match output {
            Output::Combine { items, .. } => Some(items.iter().map(shares).collect()),
            _ => None,
        })
    }

    pub(crate) fn said(&self, of: Duty) -> Vec<(Kind, Option<Hash>)> {
        self.all(|output| match output {
            Output::Send { to: To::All, duty, draft, .. } if *duty == of => Some((draft.kind, draft.value)),
            _ => None,
        })
    }

    pub(crate) fn sent(&self) -> Vec<&PartialSet> {
        self.all(|output| if let Output::SendPartials { set, .. } = output { Some(set) } else { None })
    }

    /// What became of the duty, by validator: none where it was done.
    pub(crate) fn reported(&self, of: Duty) -> BTreeMap<GroupKey, Option<Reason>> {
        let reports = self.events().into_iter().filter_map(|event| match event {
            EngineEvent::Over(report) if report.duty == of => Some((report.key, report.missed)),
            _ => None,
        });
        reports.collect()
    }
}
