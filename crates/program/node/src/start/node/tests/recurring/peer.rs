//! Runs operator 0 as a peer that counts the node's queries, and ignores some of them.

use std::sync::Arc;

use cluster::{NewCluster, NodeKey};
use eth::{Root, Spec};
use fixtures::attempts::{Attempts, Outcome};
use net::joining::{self, QueryLimits};
use net::peers::PeerAddress;
use prometheus_client::registry::Registry;
use qbft::PeerIndex;
use reconfiguration::{Body, Content, SignedMessage, Suggestion};
use store::cluster_files::Membership;

use crate::Config;
use crate::start::settings;

const ME: PeerIndex = PeerIndex(0);

#[derive(Clone, Copy, Debug)]
pub(super) enum Subprotocol {
    Proofs,
    Changes,
}

pub(super) struct Peer {
    host: net::Host,
    key: NodeKey,
    peers: Vec<net::PeerConfig>,
    lock_hash: Root,
}

impl Peer {
    pub(super) async fn start(cluster: &NewCluster, node: &Config, spec: &Spec) -> Peer {
        let membership = Membership::load(&node.membership()).expect("the files are sound");
        let mut peers = Vec::new();
        for (index, member) in (0..).map(PeerIndex).zip(&cluster.nodes) {
            let public_key = member.key.public_key();
            peers.push(net::PeerConfig { index, public_key, addresses: Vec::new(), name: None });
        }
        let mut config =
            settings::network(node, &membership, peers.clone(), Vec::new(), &Arc::new(spec.clone()));
        let key = cluster.nodes[0].key.clone();
        config.host.key = key.clone();
        config.host.me = ME;
        config.host.listen = vec!["/ip4/127.0.0.1/tcp/0".parse().expect("a multiaddr")];
        let started = net::Host::start(config, &mut Registry::default()).await;
        let (host, mut events) = started.expect("the peer starts");
        // A host whose events nobody takes makes its peers wait.
        tokio::spawn(async move { while events.recv().await.is_some() {} });
        Peer { host, key, peers, lock_hash: cluster.lock.lock_hash }
    }

    pub(super) fn address(&self) -> PeerAddress {
        PeerAddress { peer: ME.0, address: self.host.listening()[0].to_string() }
    }

    pub(super) async fn count_queries(&self, subprotocol: Subprotocol, attempts: Attempts) {
        let name = match subprotocol {
            Subprotocol::Proofs => "line/1",
            Subprotocol::Changes => "changes/1",
        };
        let config = net::HostConfig {
            key: self.key.clone(),
            me: ME,
            peers: self.peers.clone(),
            listen: Vec::new(),
            external: Vec::new(),
            relays: net::peers::relays(&[]),
            limits: net::Limits::default(),
            refused: None,
            subprotocol: Some(net::Subprotocol { name: name.to_owned(), carrier: Some(self.host.carrier()) }),
        };
        let limits = QueryLimits { query_bytes: 1 << 20, response_bytes: 1 << 20 };
        let (host, mut queries) = joining::Host::start_with(config, limits).await.expect("the lane opens");
        let key = self.key.clone();
        let lock_hash = self.lock_hash;
        tokio::spawn(async move {
            let _open_subprotocol = host;
            let mut responses = 0;
            while let Some(query) = queries.recv().await {
                if attempts.count() == Outcome::Failure {
                    continue;
                }
                responses += 1;
                query.respond(match subprotocol {
                    Subprotocol::Proofs => br#"{"reports":[]}"#.to_vec(),
                    Subprotocol::Changes => response_with_update(lock_hash, &key, responses),
                });
            }
        });
    }
}

/// Builds a response with a suggestion that is new to the node. After a response with nothing new, the node would wait a minute.
fn response_with_update(lock_hash: Root, key: &NodeKey, number: u64) -> Vec<u8> {
    let created = store::clock::unix_now();
    let suggestion = Suggestion { created, expires: created + 3_600 + number, content: Content::NewShares };
    let message = SignedMessage::sign(lock_hash, ME, Body::Suggestion(suggestion), key);
    serde_json::to_vec(&[message]).expect("statements always make JSON")
}
