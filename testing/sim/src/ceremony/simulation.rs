//! All operators' ceremonies, and the messages between them.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use bls::SharePublicKey;
use cluster::create::Options;
use cluster::{Definition, GroupKey, Lock, Network, NewCluster, NodeKey, create};
use dkg::{
    Announcement, Ceremony, CeremonyResult, Change, Compatibility, EncodedAnnouncement, Failure, Input,
    Output, Plan, RequestId, RunningCluster, Seed,
};
use eth::{Address, Epoch};
use qbft::PeerIndex;
use sha2::{Digest, Sha256};

use super::Signer;

pub type Delivery = (PeerIndex, Input);

/// All nodes that take part, and the messages between them.
pub struct Simulation {
    /// The nodes, by ascending operator.
    pub nodes: Vec<Node>,
    /// The inputs on their way, in the order in which they were sent.
    pub in_flight: VecDeque<Delivery>,
    requests: BTreeMap<RequestId, (PeerIndex, dkg::Topic)>,
}

pub struct Node {
    pub plan: Plan,
    /// Its seed.
    pub seed: Seed,
    pub ceremony: Ceremony,
    pub journal: Vec<Input>,
    /// The peers it has connected to since it started.
    met: BTreeSet<PeerIndex>,
    pub step: u64,
    pub old: Signer,
    pub made: Option<CeremonyResult>,
    /// Whether it waits for no peer any more.
    pub is_finished: bool,
    pub failure: Option<Failure>,
    /// Whether it has left for good.
    pub is_gone: bool,
    interruption: Option<Interruption>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Interruption {
    /// The disk of its ledger failed. It restarts.
    Disk,
    /// Its ledger refuses to take part.
    Refused,
}

/// Changes the outputs of a node before they are carried out.
pub type Interceptor<'a> = &'a mut dyn FnMut(PeerIndex, Output) -> Vec<Output>;

/// Random bytes that follow from the seed.
pub fn randomness(seed: u64) -> impl FnMut(&mut [u8]) {
    let mut counter = seed << 32;
    move |bytes| {
        for chunk in bytes.chunks_mut(32) {
            counter += 1;
            chunk.copy_from_slice(&Sha256::digest(counter.to_le_bytes())[..chunk.len()]);
        }
    }
}

pub fn cluster(nodes: u8, validators: usize) -> NewCluster {
    let network = Network::from_name("hoodi").expect("a known network");
    let options = Options::new(network, nodes, Address([1; 20]), Address([2; 20]));
    let cluster = create::create(&options, create::Secrets::New(validators), &mut randomness(nodes.into()));
    cluster.expect("these options are good")
}

/// The key of a node that is not in any cluster yet.
pub fn new_operator(number: u64) -> NodeKey {
    NodeKey::generate(&mut randomness(1000 + number)).expect("good randomness")
}

impl Simulation {
    pub fn new(nodes: u8, validators: usize) -> Simulation {
        Simulation::with(nodes, validators, "default")
    }

    pub fn with(nodes: u8, validators: usize, algorithm: &str) -> Simulation {
        Simulation::defined_by(&cluster(nodes, validators), algorithm)
    }

    pub fn defined_by(like: &NewCluster, algorithm: &str) -> Simulation {
        Simulation::of(Simulation::plans(like, algorithm), &[])
    }

    pub(super) fn plans(like: &NewCluster, algorithm: &str) -> Vec<Plan> {
        let definition = like.lock.definition.clone();
        let definition = Definition { dkg_algorithm: algorithm.to_owned(), ..definition };
        let definition = definition.with_hashes().expect("a good definition");
        let plan = |node: &cluster::NewNode| {
            Plan::new(definition.clone(), like.network.clone(), node.key.clone()).expect("an operator's key")
        };
        like.nodes.iter().map(plan).collect()
    }

    /// A change of a running cluster, with these joining nodes. Nodes that do not take part are left out.
    pub fn change(
        running: &NewCluster,
        joining: &[NodeKey],
        change: &Change,
        compatibility: Compatibility,
    ) -> Simulation {
        let keys: Vec<GroupKey> =
            running.lock.validators.iter().map(|validator| validator.group_key).collect();
        Simulation::of(Simulation::plans_of_change(running, joining, change, compatibility), &keys)
    }

    pub(super) fn plans_of_change(
        running: &NewCluster,
        joining: &[NodeKey],
        change: &Change,
        compatibility: Compatibility,
    ) -> Vec<Plan> {
        let old = running.nodes.iter().map(|node| (node.key.clone(), node.shares.clone()));
        let new = joining.iter().map(|key| (key.clone(), Vec::new()));
        let plan = |(key, shares)| {
            let (lock, network) = (running.lock.clone(), running.network.clone());
            Plan::change(RunningCluster { lock, shares, network, key }, change.clone(), compatibility)
        };
        let with_keys = |plan: Plan| match plan.import() {
            Some(import) if import.dealer == plan.me() => {
                plan.with_full_keys((1..=3).map(existing_key).collect())
            }
            _ => plan,
        };
        old.chain(new).filter_map(|node| plan(node).ok()).map(with_keys).collect()
    }

    /// A ceremony with these plans. The old shares are of these keys.
    pub(super) fn of(plans: Vec<Plan>, keys: &[GroupKey]) -> Simulation {
        let node = |plan: Plan| {
            let seed = Seed::new([plan.me().0 + 1; 32]);
            Node::new(plan, seed, Signer::new(keys))
        };
        let mut nodes: Vec<Node> = plans.into_iter().map(node).collect();
        nodes.sort_by_key(|node| node.plan.me());
        let mut simulation = Simulation { nodes, in_flight: VecDeque::new(), requests: BTreeMap::new() };
        simulation.meet();
        simulation
    }

    /// Starts over, without journals and with other seeds. Old shares and their ledgers stay.
    pub(super) fn start_over(&mut self, attempt: u8) {
        self.in_flight.clear();
        let old = std::mem::take(&mut self.nodes).into_iter();
        let node = |Node { plan, old, .. }: Node| {
            let seed = Seed::new([plan.me().0 + 1 + 100 * attempt; 32]);
            Node::new(plan, seed, old)
        };
        self.nodes = old.map(node).collect();
        self.meet();
    }

    fn meet(&mut self) {
        for me in self.peers() {
            let others = self.peers().into_iter().filter(|peer| *peer != me);
            self.in_flight.extend(others.map(|peer| (me, Input::Joined(peer))));
        }
    }

    pub fn peers(&self) -> Vec<PeerIndex> {
        self.nodes.iter().map(|node| node.plan.me()).collect()
    }

    /// The node of an operator.
    ///
    /// # Panics
    /// The operator does not take part.
    pub fn node(&mut self, peer: PeerIndex) -> &mut Node {
        self.nodes.iter_mut().find(|node| node.plan.me() == peer).expect("a seat at the table")
    }

    /// The results of a successful ceremony: one verified lock, and each node's shares.
    ///
    /// # Panics
    /// The ceremony was not successful.
    pub fn agreed(&self) -> Vec<CeremonyResult> {
        for node in &self.nodes {
            assert_eq!(node.failure, None);
            assert!(node.is_finished, "{:?} waits: {:?}", node.plan.me(), node.ceremony.waiting());
        }
        let made: Vec<CeremonyResult> = self.nodes.iter().filter_map(|node| node.made.clone()).collect();
        let keys = made[0].lock.verify().expect("the lock verifies");
        made[0].lock.check_deposits().expect("so do its deposits");
        for (position, one) in made.iter().enumerate() {
            assert_eq!((&one.lock, one.last_old_epoch), (&made[0].lock, made[0].last_old_epoch));
            assert_eq!(one.shares.len(), keys.len());
            for (share, keys) in one.shares.iter().zip(&keys) {
                assert_eq!(SharePublicKey(share.public_key()), keys.shares[position]);
            }
        }
        assert_eq!(made.len(), made[0].lock.definition.operators.len());
        made
    }

    /// Delivers all messages, until there are no more.
    pub fn run(&mut self) {
        self.run_with(&mut |_, output| vec![output]);
    }

    /// Delivers all messages in a random order.
    pub fn run_shuffled(&mut self, number: u64) {
        let mut randomness = randomness(number);
        while !self.in_flight.is_empty() {
            let mut drawn = [0; 8];
            randomness(&mut drawn);
            let position = u64::from_le_bytes(drawn) % self.in_flight.len() as u64;
            let (to, input) = self.in_flight.remove(position as usize).expect("it is there");
            self.deliver(to, input, &mut |_, output| vec![output]);
        }
    }

    /// Delivers all messages, and lets a test change outputs.
    pub fn run_with(&mut self, intercept: Interceptor<'_>) {
        while let Some((to, input)) = self.in_flight.pop_front() {
            self.deliver(to, input, intercept);
        }
    }

    pub fn deliver(&mut self, to: PeerIndex, input: Input, intercept: Interceptor<'_>) {
        let mut out = Vec::new();
        let node = self.node(to);
        if node.is_gone {
            return;
        }
        let met = match input {
            Input::Joined(peer) => node.met.insert(peer).then_some((peer, node.step)),
            Input::Left(peer) => {
                node.met.remove(&peer);
                None
            }
            _ => None,
        };
        node.journal.push(input.clone());
        node.ceremony.step(input, &mut out);
        self.in_flight.extend(met.map(|(peer, step)| (peer, Input::Reached { peer: to, step })));
        for output in out.into_iter().flat_map(|output| intercept(to, output)) {
            self.carry(to, output);
        }
        match self.node(to).interruption.take() {
            Some(Interruption::Disk) => self.restart(to),
            Some(Interruption::Refused) => self.leave(to),
            None => {}
        }
    }

    /// A node ends for good. Its earlier messages still arrive.
    pub fn leave(&mut self, victim: PeerIndex) {
        self.in_flight.retain(|(to, _)| *to != victim);
        self.node(victim).is_gone = true;
        self.miss(victim);
    }

    pub(super) fn miss(&mut self, victim: PeerIndex) {
        let others = self.peers().into_iter().filter(|peer| *peer != victim);
        self.in_flight.extend(others.map(|peer| (peer, Input::Left(victim))));
    }

    /// Kills a node, and restarts it from its journal. Messages to it are lost, and so is the step that it has reported.
    pub fn restart(&mut self, victim: PeerIndex) {
        let is_word = |input: &Input| matches!(input, Input::Reached { peer, .. } if *peer == victim);
        self.in_flight.retain(|(to, input)| *to != victim && !is_word(input));
        let node = self.node(victim);
        node.met.clear();
        node.step = 0;
        // A node that was killed while it waited for others to leave waits again.
        node.is_finished = false;
        let unsynced_survives = node.journal.len().is_multiple_of(2);
        node.old.power_goes(unsynced_survives);
        node.journal.push(Input::Restarted);
        node.ceremony = Ceremony::new(node.plan.clone(), node.seed.clone());
        let mut out = Vec::new();
        for input in &node.journal {
            node.ceremony.step(input.clone(), &mut out);
        }
        node.ceremony.resume(&mut out);
        out.into_iter().for_each(|output| self.carry(victim, output));
        for peer in self.peers().into_iter().filter(|peer| *peer != victim) {
            if self.node(peer).is_gone {
                continue;
            }
            let met =
                [(peer, Input::Left(victim)), (peer, Input::Joined(victim)), (victim, Input::Joined(peer))];
            self.in_flight.extend(met);
        }
    }

    /// Two nodes lose their connection and the messages between them, and connect again.
    pub fn disconnect(&mut self, one: PeerIndex, other: PeerIndex) {
        if self.node(one).is_gone || self.node(other).is_gone {
            return;
        }
        let is_lost = |to: PeerIndex, input: &Input| {
            sender(input).is_some_and(|from| (from, to) == (one, other) || (from, to) == (other, one))
        };
        self.in_flight.retain(|(to, input)| !is_lost(*to, input));
        for (here, there) in [(one, other), (other, one)] {
            self.in_flight.extend([(here, Input::Left(there)), (here, Input::Joined(there))]);
        }
    }

    fn carry(&mut self, from: PeerIndex, output: Output) {
        match output {
            // Its host has stopped.
            _ if self.node(from).is_finished => {}
            Output::Step(step) => {
                let node = self.node(from);
                node.step = step;
                let met = node.met.clone();
                self.in_flight.extend(met.into_iter().map(|to| (to, Input::Reached { peer: from, step })));
            }
            Output::Encode(content) => self.in_flight.push_front((from, Input::Encoded(encode(content)))),
            Output::RequestEndorsement { of, announcement } => {
                let request_id = RequestId(self.requests.len() as u64);
                self.requests.insert(request_id, (from, announcement.content.topic()));
                self.in_flight.push_back((of, Input::Endorse { from, announcement, request_id }));
            }
            Output::Endorse { request_id, signature } => {
                let (to, topic) = self.requests[&request_id];
                self.in_flight
                    .push_back((to, Input::Endorsement { by: from, topic, signature: signature.to_vec() }));
            }
            Output::Announce { to, announcement } => {
                self.in_flight
                    .push_back((to, Input::Announced { from, announcement: (*announcement).clone() }));
            }
            Output::Shares { to, shares } => self.in_flight.push_back((to, Input::Shares { from, shares })),
            Output::Pedersen { to, message } => {
                self.in_flight.push_back((to, Input::Pedersen { from, message: (*message).clone() }));
            }
            Output::RequestSignedUpTo => match self.node(from).old.signed_up_to() {
                Some(epoch) => self.in_flight.push_back((from, Input::SignedUpTo(epoch))),
                None => self.node(from).interruption = Some(Interruption::Refused),
            },
            Output::PromiseHandover(last) => {
                let response = match self.node(from).old.promise_handover(last) {
                    Ok(Ok(())) => Input::HandoverPromised,
                    Ok(Err(signed)) => Input::HandoverTooLate(signed),
                    Err(_) => return self.node(from).interruption = Some(Interruption::Disk),
                };
                self.in_flight.push_back((from, response));
            }
            Output::WithdrawHandover => {
                if self.node(from).old.withdraw_handover().is_err() {
                    self.node(from).interruption = Some(Interruption::Disk);
                }
            }
            Output::Signatures { to, set } => {
                self.in_flight.push_back((to, Input::Signatures { from, set: (*set).clone() }));
            }
            Output::Store(made) => match self.node(from).bind(made.last_old_epoch) {
                Ok(()) => {
                    self.node(from).made = Some(*made);
                    self.in_flight.push_back((from, Input::Stored));
                }
                Err(interruption) => self.node(from).interruption = Some(interruption),
            },
            Output::Finished => self.node(from).is_finished = true,
            Output::Failed(failure) => self.node(from).failure = Some(failure),
        }
    }
}

impl Node {
    fn new(plan: Plan, seed: Seed, old: Signer) -> Node {
        Node {
            ceremony: Ceremony::new(plan.clone(), seed.clone()),
            plan,
            seed,
            journal: Vec::new(),
            met: BTreeSet::new(),
            step: 0,
            old,
            made: None,
            is_finished: false,
            failure: None,
            is_gone: false,
            interruption: None,
        }
    }

    /// The old ledger promises the handover again before new shares are used, because its operator may have withdrawn the
    /// promise.
    fn bind(&mut self, last_old_epoch: Option<Epoch>) -> Result<(), Interruption> {
        match last_old_epoch.map(|last| self.old.promise_handover(last)) {
            None | Some(Ok(Ok(()))) => Ok(()),
            Some(Ok(Err(_))) => Err(Interruption::Refused),
            Some(Err(_)) => Err(Interruption::Disk),
        }
    }

    pub(super) fn finish_with(&mut self, lock: &Lock) -> bool {
        let Some(shares) = self.ceremony.shares_of(lock) else { return false };
        let last_old_epoch = self.ceremony.last_old_epoch();
        let is_bound = self.bind(last_old_epoch).is_ok();
        self.made = is_bound.then(|| CeremonyResult { lock: lock.clone(), shares, last_old_epoch });
        is_bound
    }
}

pub(super) fn sender(input: &Input) -> Option<PeerIndex> {
    match input {
        Input::Endorse { from, .. }
        | Input::Endorsement { by: from, .. }
        | Input::Announced { from, .. }
        | Input::Shares { from, .. }
        | Input::Pedersen { from, .. }
        | Input::Signatures { from, .. }
        | Input::Reached { peer: from, .. } => Some(*from),
        _ => None,
    }
}

pub fn encode(content: Announcement) -> EncodedAnnouncement {
    let wire: Arc<[u8]> = format!("{content:?}").into_bytes().into();
    EncodedAnnouncement { content, digest: Sha256::digest(&wire).into(), wire }
}

/// A validator key that exists outside the cluster. The dealer of a simulated import has the keys 1 to 3.
fn existing_key(number: u8) -> bls::SecretKey {
    bls::SecretKey::from_wide_be(&[number; 16]).expect("not zero")
}

pub fn existing_validator(number: u8) -> GroupKey {
    GroupKey(eth::PublicKeyBytes(existing_key(number).public_key().to_bytes()))
}

pub fn import(dealer: u8, numbers: &[u8]) -> Change {
    let address = || eth::Address([7; 20]).into();
    let addresses = cluster::ValidatorAddresses { fee_recipient: address(), withdrawal: address() };
    Change::ImportValidators(dkg::Import {
        dealer: PeerIndex(dealer),
        validators: numbers.iter().map(|number| (existing_validator(*number), addresses.clone())).collect(),
        registered_at: 2_000_000_000,
    })
}
