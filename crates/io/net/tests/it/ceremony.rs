//! Key ceremonies over loopback.

mod carried;
mod changing;
mod hostile;
mod hosts;
mod making;
mod node;

use ::cluster::create::{Options, Secrets, create};
use ::cluster::{Network, NewCluster};
use eth::Address;
use fixtures::samples::key;
use net::ceremony::{Config, Event, Host};
use net::{HostConfig, Limits, PeerConfig};
use qbft::PeerIndex;
use sha2::{Digest, Sha256};
use tokio::sync::mpsc;
use wire::ceremony::CharonVersion;

use crate::cluster::TIMEOUT;

pub(crate) struct Operator {
    pub(crate) host: Host,
    pub(crate) events: mpsc::Receiver<Event>,
}

/// The configuration of operator `me` of `count`, without addresses of peers.
pub(crate) fn config(me: u8, count: u8) -> Config {
    let peer = |index| PeerConfig {
        index: PeerIndex(index),
        public_key: key(index).public_key(),
        addresses: Vec::new(),
        name: None,
    };
    let host = HostConfig {
        key: key(me),
        me: PeerIndex(me),
        peers: (0..count).map(peer).collect(),
        listen: vec!["/ip4/127.0.0.1/tcp/0".parse().expect("a multiaddr")],
        external: Vec::new(),
        relays: net::RelayConfig::default(),
        limits: Limits::default(),
        refused: None,
        subprotocol: None,
    };
    Config {
        host,
        definition_hash: [7; 32],
        session: [7; 32],
        charon_version: CharonVersion::V1_11,
        nickname: format!("operator {me}"),
    }
}

pub(crate) fn with_host(mut config: Config, change: impl FnOnce(&mut HostConfig)) -> Config {
    change(&mut config.host);
    config
}

pub(crate) async fn start(config: Config) -> Operator {
    let (host, events) = Host::start(config).await.expect("the host starts");
    Operator { host, events }
}

/// Starts them one after another; each knows where those before it listen.
pub(crate) async fn start_all(configs: impl IntoIterator<Item = Config>) -> Vec<Operator> {
    let mut operators: Vec<Operator> = Vec::new();
    for mut config in configs {
        for (peer, operator) in config.host.peers.iter_mut().zip(&operators) {
            peer.addresses = operator.host.listening().to_vec();
        }
        operators.push(start(config).await);
    }
    operators
}

pub(crate) fn running(nodes: u8, validators: usize) -> NewCluster {
    let network = Network::from_name("hoodi").expect("a known network");
    let options = Options::new(network, nodes, Address([1; 20]), Address([2; 20]));
    let mut counter = 0u16;
    let mut randomness = |bytes: &mut [u8]| {
        counter += 1;
        let drawn = Sha256::digest(counter.to_be_bytes());
        bytes.iter_mut().zip(drawn.iter().cycle()).for_each(|(byte, drawn)| *byte = *drawn);
    };
    create(&options, Secrets::New(validators), &mut randomness).expect("these options are good")
}

impl Operator {
    /// The first event that `wanted` accepts. Drops the others.
    pub(crate) async fn wait_for<T>(&mut self, mut wanted: impl FnMut(Event) -> Option<T>) -> T {
        let search = async {
            loop {
                let event = self.events.recv().await.expect("the host runs");
                if let Some(found) = wanted(event) {
                    return found;
                }
            }
        };
        tokio::time::timeout(TIMEOUT, search).await.expect("the event comes in time")
    }

    pub(crate) async fn expect(&mut self, expected: Event) {
        self.wait_for(|event| (event == expected).then_some(())).await;
    }
}
