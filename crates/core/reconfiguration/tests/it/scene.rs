//! A test fixture with one suggestion pool for each operator in a cluster lock.

use std::sync::Arc;

use cluster::{Enr, Lock, Network, NodeKey, Secrets};
use eth::{Address, Epoch, ValidatorIndex};
use qbft::PeerIndex;
use reconfiguration::limits::USUAL_LIFETIME_S;
use reconfiguration::{
    Body, Content, Exiting, FeeGroup, Id, Newcomer, Query, SignedMessage, State, SuggestionPool,
};

pub(crate) const NOW: u64 = 1_800_000_000;

pub(crate) struct Scene {
    pub(crate) lock: Arc<Lock>,
    pub(crate) keys: Vec<NodeKey>,
    pub(crate) pools: Vec<SuggestionPool>,
}

impl Scene {
    pub(crate) fn new() -> Scene {
        Scene::of(4)
    }

    pub(crate) fn of(nodes: u8) -> Scene {
        let cluster = cluster(nodes);
        let (lock, keys): (_, Vec<_>) =
            (Arc::new(cluster.lock), cluster.nodes.into_iter().map(|node| node.key).collect());
        let pools = keys
            .iter()
            .map(|key| SuggestionPool::new(Arc::clone(&lock), key.clone()).expect("an operator"))
            .collect();
        Scene { lock, keys, pools }
    }

    pub(crate) fn suggest(&mut self, author: usize, content: Content) -> Id {
        let id = self.pools[author].suggest(content, NOW, USUAL_LIFETIME_S).expect("it is possible").id();
        self.spread();
        id
    }

    pub(crate) fn approve(&mut self, operators: &[usize], id: Id) {
        for operator in operators {
            self.pools[*operator].approve(id, NOW).expect("it waits");
        }
        self.spread();
    }

    /// Makes every node query every other node once.
    pub(crate) fn spread(&mut self) {
        let nodes = self.pools.len();
        for (requester, requested) in
            (0..nodes).flat_map(|requester| (0..nodes).map(move |requested| (requester, requested)))
        {
            let query = Query::of(&self.pools[requester]);
            for message in query.response(&self.pools[requested]).into_iter().cloned().collect::<Vec<_>>() {
                self.pools[requester].take(message, NOW).expect("an honest node sends what can be taken");
            }
        }
    }

    pub(crate) fn signed(&self, operator: u8, body: Body) -> SignedMessage {
        SignedMessage::sign(self.lock.lock_hash, PeerIndex(operator), body, &self.keys[usize::from(operator)])
    }

    pub(crate) fn state(&self, node: usize, id: Id) -> State {
        self.pools[node].entry(id).expect("it is known").state(NOW)
    }
}

pub(crate) fn fees(recipient: u8, validators: &[u32]) -> Content {
    let group = FeeGroup {
        fee_recipient: Address([recipient; 20]),
        gas_limit: 60_000_000,
        validators: validators.to_vec(),
    };
    Content::Fees { timestamp: NOW, groups: vec![group] }
}

pub(crate) fn exit() -> Content {
    Content::Exit { epoch: Epoch(9), validators: vec![Exiting { position: 1, index: ValidatorIndex(77) }] }
}

pub(crate) fn exit_files() -> Content {
    let validators = vec![Exiting { position: 0, index: ValidatorIndex(7) }];
    Content::ExitFiles { epoch: Epoch(5), validators, recipient: "age1x".to_owned() }
}

pub(crate) fn newcomer() -> Newcomer {
    let key = NodeKey::from_bytes(&[9; 32]).expect("a key");
    Newcomer { record: Enr::new(&key, None, None).to_string(), addresses: vec!["192.0.2.9:3610".to_owned()] }
}

fn cluster(nodes: u8) -> cluster::NewCluster {
    let mut counter = 0u8;
    let mut randomness = |bytes: &mut [u8]| {
        for byte in bytes {
            counter = counter.wrapping_mul(5).wrapping_add(7);
            *byte = counter;
        }
    };
    let network = Network::from_name("hoodi").expect("it is known");
    let options = cluster::Options::new(network, nodes, Address([1; 20]), Address([2; 20]));
    let keys = (1..=3).map(|number| bls::SecretKey::from_wide_be(&[number]).expect("not zero")).collect();
    cluster::create(&options, Secrets::Existing(keys), &mut randomness).expect("a cluster")
}
