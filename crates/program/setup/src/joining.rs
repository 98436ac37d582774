//! Sets up a cluster with invitations: the operators join the first one, and agree on the definition before any key is
//! made (docs/protocol/joining.md).
//!
//! ```text
//!   First: terms, an invitation for each ◄── requests and answers ──► Other: an invitation
//!                    │                       net::joining                      │
//!                    ▼                                                         ▼
//!          terms + all node records = definition ── each operator confirms ── the same
//!                    │                                                         │
//!                    └──────────────► the key ceremony (`ceremony`) ◄──────────┘
//! ```
//!
//! An operator joins a cluster that runs already with the same kind of invitation ([`Newcomer`], [`Inviter`]).
//!
//! Whatever an operator has agreed to is on disk first. A node that is stopped goes on where it was.

mod beacon_node;
mod creator;
mod invitation;
mod invitee;
mod message;
mod params;
mod places;
mod running;
mod saved;

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use cluster::{Definition, Network, NodePublicKey, OperatorName};
use error_help::Explanation;
use net::{PeerAddress, RelaySource};
use qbft::PeerIndex;
use tokio::sync::oneshot;

use crate::Error;
use message::Member;

pub use beacon_node::{BeaconNodes, public_ip};
pub use creator::Creator;
pub use invitation::{Invitation, InvitationError, MAX_MESSAGE_BYTES};
pub use invitee::Invitee;
pub use message::is_usable_address;
pub use params::{ClusterParams, fingerprint};
pub use places::publication;
pub use running::{Admission, Inviter, Newcomer, PendingInvitation};

/// How long a node goes on trying to tell the others that the set-up has ended. One of them may be restarting.
const FAREWELL: Duration = Duration::from_secs(60);

/// How this node finds the others while the cluster is set up.
#[derive(Clone, Debug, Default)]
pub struct Connection {
    /// Where to listen for peers.
    pub listen: Vec<SocketAddr>,
    /// The addresses under which others reach this node, where they differ: `host:port`, or a multiaddr.
    pub external: Vec<String>,
    /// This machine's public address, if anyone knows it.
    pub public_ip: Option<Ipv4Addr>,
    /// What the router has made of the request to open the port.
    pub mapping: net::Mapping,
    /// What the router makes of that request later.
    pub later_mapping: Option<tokio::sync::watch::Receiver<net::Mapping>>,
    /// Relays through which nodes meet.
    pub relays: Vec<RelaySource>,
    /// What the operator wants to be called; may be empty.
    pub nickname: String,
}

/// What all operators have agreed on.
#[derive(Clone, Debug)]
pub struct AgreedDefinition {
    /// The definition, with the records of all nodes.
    pub definition: Definition,
    /// The chain.
    pub network: Network,
    /// Where the others are.
    pub peers: Vec<PeerAddress>,
    /// The relays of the first operator and this one.
    pub relays: Vec<RelaySource>,
    /// The keys of the invitations, which nobody uses any more. Only the first operator knows them.
    pub invitations: BTreeMap<PeerIndex, NodePublicKey>,
}

/// What is shown to the operator.
#[derive(Clone, Debug)]
pub enum Progress {
    /// The first operator sends these to the others.
    Invitations(BTreeMap<PeerIndex, Invitation>),
    /// What the first operator proposes.
    Params(ClusterParams),
    /// These operators have not joined yet.
    Missing(Vec<OperatorName>),
    /// These operators have not confirmed yet.
    Unconfirmed(Vec<OperatorName>),
    /// This node waits for the others until this time, in Unix seconds.
    Until(u64),
    /// The others may be unable to reach the first operator's node, with what to do then.
    Advice(String),
    /// The first operator's node does not answer.
    NoResponse(String),
    /// The set-up has ended for all, and the others are being informed.
    Ended(String),
}

/// The operator at the terminal, or a test in that role.
pub trait Operator: Send {
    /// Shows progress.
    fn show(&mut self, progress: Progress);

    /// Why this machine cannot run a node on the cluster's chain, if it cannot. An invited node asks before it takes its place.
    fn objection(&self, network: &Network) -> Option<String>;

    /// Shows the definition that everybody would agree on. The receiver gets the decision; if it gets none, the node stops
    /// without one.
    fn confirm(&mut self, definition: &Definition) -> oneshot::Receiver<bool>;
}

/// Operators in a sentence. Those without a nickname share the word.
pub fn listed(operators: &[OperatorName]) -> String {
    let are_plain =
        operators.len() > 1 && operators.iter().all(|name| *name == OperatorName::at(name.position()));
    let word = |name: &OperatorName| if are_plain { name.position().to_string() } else { name.to_string() };
    let words = operators.iter().map(word).collect::<Vec<_>>();
    let head = if are_plain { "operators " } else { "" };
    match words.split_last() {
        Some((last, others)) if !others.is_empty() => format!("{head}{} and {last}", others.join(", ")),
        _ => words.concat(),
    }
}

fn failed(why: impl Into<Explanation>) -> Error {
    Error::Joining { why: why.into() }
}

/// The definition that follows from the terms and all nodes.
fn definition(params: &ClusterParams, members: &[Member]) -> Result<Definition, Error> {
    let enrs = members.iter().map(|member| member.clone().read().map(|(_, record)| record));
    let enrs = enrs.collect::<Result<Vec<_>, String>>().map_err(failed)?;
    params.definition(&enrs).map_err(|why| failed(format!("cannot create a cluster from these nodes: {why}")))
}

/// Where the others are. The addresses are filtered here too, because the first operator's node may have kept others.
fn peer_addresses(members: &[Member], me: PeerIndex) -> Vec<PeerAddress> {
    let others = (0..=u8::MAX).map(PeerIndex).zip(members).filter(|(peer, _)| *peer != me);
    let addresses = |(peer, member): (PeerIndex, &Member)| {
        let address = move |address: &String| PeerAddress { peer: peer.0, address: address.clone() };
        member
            .addresses
            .iter()
            .filter(|address| is_usable_address(address))
            .take(message::MAX_ADDRESSES)
            .map(address)
            .collect::<Vec<_>>()
    };
    others.flat_map(addresses).collect()
}

/// Waits for the operator's decision. Never resolves while no decision is pending.
async fn decided(deciding: &mut Option<oneshot::Receiver<bool>>) -> Result<bool, Error> {
    let Some(decision) = deciding else { return std::future::pending().await };
    let decision = decision.await;
    *deciding = None;
    decision.map_err(|_| failed("the operator has not confirmed yet"))
}

#[cfg(test)]
mod tests {
    use cluster::{Enr, NodeKey};

    use super::*;

    #[test]
    fn operators_are_listed_with_the_nicknames_that_are_known() {
        let [one, two, three] = [1_u8, 2, 3].map(OperatorName::at);
        assert_eq!(listed(std::slice::from_ref(&one)), "operator 1");
        assert_eq!(listed(&[one.clone(), two.clone(), three]), "operators 1, 2 and 3");
        assert_eq!(listed(&[one, two.nickname("anna")]), "operator 1 and operator 2 (anna)");
    }

    #[test]
    fn only_plain_addresses_that_can_be_dialled_are_kept_of_another_operator() {
        let usable =
            ["192.0.2.1:3610", "[2001:db8::1]:3610", "node.example.org:1", "/ip4/192.0.2.1/udp/1/quic-v1"];
        let others = [
            "/ip4/192.0.2.1/tcp/1/http-path/a,b",
            "/dns/a,b/tcp/1",
            "/dns/a\u{7f}/tcp/1",
            "/dns/a\0/tcp/1",
            "/dns/a b/tcp/1",
            "/unix/socket",
            "/ip4/192.0.2.1",
            "",
        ];
        let record = Enr::new(&NodeKey::from_bytes(&[1; 32]).expect("a key"), None, None).to_string();
        let addresses = others.iter().chain(&usable).map(ToString::to_string).collect();
        let member = Member { record, addresses, nickname: String::new() };
        assert_eq!(member.clone().read().expect("the record is valid").0.addresses, usable);
        // An invited node has the members as the first operator's node sent them.
        let peers = peer_addresses(&[member], PeerIndex(1));
        assert_eq!(peers.iter().map(|peer| peer.address.as_str()).collect::<Vec<_>>(), usable);
    }
}
