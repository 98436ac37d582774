//! Whole ceremonies: `dkg` of several operators over real hosts.

use std::collections::VecDeque;
use std::time::Duration;

use dkg::{Ceremony, CeremonyResult, Input, Output, Plan, Seed};
use eth::Epoch;
use futures::future::join_all;
use net::ceremony::{Config, Event};
use net::{Multiaddr, PeerConfig};
use qbft::PeerIndex;
use wire::ceremony::{CharonVersion, IncomingMessage};

use super::{Operator, config, start, start_all, with_host};
use crate::cluster::TIMEOUT;

/// One operator's node. Its journal holds all inputs, messages as received.
struct Node {
    operator: Operator,
    plan: Plan,
    ceremony: Ceremony,
    journal: Vec<Entry>,
    inputs: VecDeque<Input>,
    result: Option<CeremonyResult>,
}

enum Entry {
    Message(IncomingMessage),
    Input(Input),
}

/// Runs a ceremony. The first operator is killed when its journal has `killed_after` entries. Returns the results of
/// all operators that get shares, and checks that they have the same valid lock.
pub(crate) async fn run(
    mut plans: Vec<Plan>,
    charon_version: CharonVersion,
    killed_after: usize,
) -> Vec<CeremonyResult> {
    plans.sort_by_key(Plan::me);
    let operators = start_all(plans.iter().map(|plan| config_of(plan, charon_version))).await;
    run_on(plans, operators, charon_version, killed_after).await
}

/// Like [`run`], on hosts that have started, in the order of the plans.
pub(super) async fn run_on(
    plans: Vec<Plan>,
    operators: Vec<Operator>,
    charon_version: CharonVersion,
    killed_after: usize,
) -> Vec<CeremonyResult> {
    let first = plans[0].me();
    let take_part = |(plan, operator): (&Plan, Operator)| {
        let killed_after = if plan.me() == first { killed_after } else { usize::MAX };
        Node::new(operator, plan.clone()).take_part(killed_after, charon_version)
    };
    let parts = join_all(plans.iter().zip(operators).map(take_part));
    let made = tokio::time::timeout(2 * TIMEOUT, parts).await;
    let made = made.unwrap_or_else(|_| panic!("the DKG ends, killed after {killed_after}"));
    let made: Vec<CeremonyResult> = made.into_iter().flatten().collect();
    made[0].lock.verify().expect("the lock verifies");
    assert!(made.iter().all(|other| other.lock == made[0].lock));
    assert_eq!(made.len(), made[0].lock.definition.operators.len());
    made
}

pub(super) fn config_of(plan: &Plan, charon_version: CharonVersion) -> Config {
    let peer = |index| PeerConfig {
        index,
        public_key: *plan.node(index).expect("it takes part"),
        addresses: Vec::new(),
        name: None,
    };
    let mut config = config(0, 1);
    config.host.key = plan.key.clone();
    config.host.me = plan.me();
    config.host.peers = plan.participants().map(peer).collect();
    Config {
        definition_hash: plan.definition.definition_hash.0,
        session: plan.session().0,
        charon_version,
        ..config
    }
}

fn seed(me: PeerIndex) -> Seed {
    Seed::new([me.0 + 1; 32])
}

impl Node {
    fn new(operator: Operator, plan: Plan) -> Node {
        let ceremony = Ceremony::new(plan.clone(), seed(plan.me()));
        Node { operator, plan, ceremony, journal: Vec::new(), inputs: VecDeque::new(), result: None }
    }

    async fn next(&mut self) -> Entry {
        loop {
            if let Some(input) = self.inputs.pop_front() {
                return Entry::Input(input);
            }
            return Entry::Input(match self.operator.events.recv().await.expect("the host runs") {
                Event::Joined(peer) => Input::Joined(peer),
                Event::Left(peer) => Input::Left(peer),
                Event::Reached { peer, step } => Input::Reached { peer, step },
                Event::GaveUp { peer, why } => Input::GaveUp { peer, why },
                Event::Message(message) => return Entry::Message(message),
                Event::Refused { .. } | Event::Named { .. } => continue,
            });
        }
    }

    fn read(&self, entry: &Entry) -> Input {
        match entry {
            Entry::Message(message) => self.operator.host.codec().input(message).expect("all are honest"),
            Entry::Input(input) => input.clone(),
        }
    }

    /// Executes the outputs; true when the ceremony is over. The ledger's last epoch is 1000, and it accepts every
    /// promise.
    fn carry(&mut self, outputs: Vec<Output>) -> bool {
        let mut is_finished = false;
        for output in outputs {
            match output {
                Output::Encode(content) => {
                    let sealed = self.operator.host.codec().encode(&content);
                    self.inputs.push_back(Input::Encoded(sealed));
                }
                Output::RequestSignedUpTo => self.inputs.push_back(Input::SignedUpTo(Epoch(1000))),
                Output::PromiseHandover(_) => self.inputs.push_back(Input::HandoverPromised),
                Output::Store(made) => {
                    self.result = Some(*made);
                    self.inputs.push_back(Input::Stored);
                }
                Output::Finished => is_finished = true,
                Output::Failed(failure) => panic!("{failure:?}"),
                output => self.operator.host.send(&output),
            }
        }
        is_finished
    }

    /// Takes part until the ceremony is over. Restarts once, when the journal has `killed_after` entries. Returns
    /// nothing if the operator leaves the cluster.
    async fn take_part(
        mut self,
        killed_after: usize,
        charon_version: CharonVersion,
    ) -> Option<CeremonyResult> {
        let mut is_finished = false;
        while !is_finished {
            let entry = self.next().await;
            let mut out = Vec::new();
            self.ceremony.step(self.read(&entry), &mut out);
            self.journal.push(entry);
            // Outputs that were not executed before the kill are lost.
            is_finished = if self.journal.len() == killed_after {
                self.restart(config_of(&self.plan, charon_version)).await
            } else {
                self.carry(out)
            };
        }
        self.operator.host.leave(TIMEOUT).await;
        self.result
    }

    /// Restarts with the journal; true if the ceremony was over already.
    async fn restart(&mut self, config: Config) -> bool {
        let listen: Vec<Multiaddr> = self.operator.host.listening().to_vec();
        self.operator.host.leave(Duration::ZERO).await;
        self.operator = start(with_host(config, |host| host.listen = listen)).await;
        self.inputs.clear();
        self.ceremony = Ceremony::new(self.plan.clone(), seed(self.plan.me()));
        let mut out = Vec::new();
        for entry in &self.journal {
            self.ceremony.step(self.read(entry), &mut out);
        }
        // All other outputs were executed before or are repeated on resume.
        out.retain(|output| *output == Output::Finished);
        self.ceremony.resume(&mut out);
        self.carry(out)
    }
}
