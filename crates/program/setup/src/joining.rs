//! Sets up a cluster through invitations. The invitees join the creator, and all agree on the cluster definition before any key is
//! generated (docs/protocol/joining.md).
//!
//! 1. The `Creator` has the cluster's parameters and issues the invitations. Each `Invitee` uses its invitation to exchange requests and
//!    responses with the creator, over `net::joining`.
//! 2. The parameters and all nodes' records (ENRs) make up the cluster definition. Each operator confirms that same definition.
//! 3. All operators run the key ceremony (`ceremony`).
//!
//! An operator joins an already running cluster with the same kind of invitation ([`Newcomer`], [`Inviter`]).
//!
//! Whatever an operator agrees to is written to disk first, so a stopped node resumes where it left off.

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

/// How long a node keeps trying to notify the others that setup was aborted. One of them may be restarting.
const FAREWELL: Duration = Duration::from_secs(60);

/// This node's network settings and nickname during cluster setup.
#[derive(Clone, Debug, Default)]
pub struct Connection {
    pub listen: Vec<SocketAddr>,
    /// The addresses at which others reach this node, if they differ from `listen`. Each is `host:port` or a multiaddr.
    pub external: Vec<String>,
    /// This machine's public IP address, if known.
    pub public_ip: Option<Ipv4Addr>,
    /// The result of asking the router to forward this node's P2P port.
    pub mapping: net::Mapping,
    /// Receives updates to `mapping`, for example if the router forwards this node's port only after setup has started.
    pub later_mapping: Option<tokio::sync::watch::Receiver<net::Mapping>>,
    /// The P2P relays through which nodes can connect.
    pub relays: Vec<RelaySource>,
    /// The nickname that this node's operator has chosen, to show to the other operators. May be empty.
    pub nickname: String,
}

/// The cluster definition that all operators agreed on, with the network details needed to start the ceremony.
#[derive(Clone, Debug)]
pub struct AgreedDefinition {
    /// The cluster definition, including every node's ENR.
    pub definition: Definition,
    /// The Ethereum network on which the cluster will run, such as mainnet.
    pub network: Network,
    pub peers: Vec<PeerAddress>,
    /// The P2P relays through which to reach the other nodes: those configured on this node, and those of the operator who created the
    /// cluster.
    pub relays: Vec<RelaySource>,
    /// The temporary public key in each operator's invitation, kept to detect a leaked invitation. Empty except on the node that issued the
    /// invitations.
    ///
    /// An invited node uses that key only until the cluster definition is agreed, and then switches to its own. So any later connection
    /// with it means that someone else has a copy of the invitation.
    pub invitations: BTreeMap<PeerIndex, NodePublicKey>,
}

/// A progress update that is shown to the operator during cluster setup.
#[derive(Clone, Debug)]
pub enum Progress {
    /// The invitations that the creator must send to the other operators.
    Invitations(BTreeMap<PeerIndex, Invitation>),
    /// The new cluster's parameters, such as its size and threshold, as proposed by the operator who is creating it.
    Params(ClusterParams),
    /// These operators have not joined yet.
    Missing(Vec<OperatorName>),
    /// These operators have not confirmed the cluster definition yet.
    Unconfirmed(Vec<OperatorName>),
    /// The deadline for the other operators to join and confirm, in Unix seconds.
    Until(u64),
    /// Advice on what to do if the invited operators cannot reach the node that is creating the cluster.
    Advice(String),
    /// The creator's node is not responding.
    NoResponse(String),
    /// Cluster setup was aborted for all operators, and this node is notifying the other nodes. The string gives the reason.
    Ended(String),
}

/// The user interface of cluster setup: the operator at the terminal, or a test double.
pub trait Operator: Send {
    /// Tells the operator how cluster setup is going, such as who has not joined yet.
    fn show(&mut self, progress: Progress);

    /// Returns the reason if this machine cannot run a node on the cluster's chain. An invitee checks this before it joins.
    fn objection(&self, network: &Network) -> Option<String>;

    /// Prompts the operator to confirm `definition`, and returns a channel that delivers the decision. If the channel closes without a
    /// decision, setup stops without accepting or declining. `nicknames` are in operator order, and not part of the definition.
    fn confirm(&mut self, definition: &Definition, nicknames: Vec<String>) -> oneshot::Receiver<bool>;
}

/// Formats operators as a list for use in a sentence. If none has a nickname, the result is like "operators 1, 2 and 3".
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

fn definition(params: &ClusterParams, members: &[Member]) -> Result<Definition, Error> {
    let enrs = members.iter().map(|member| member.clone().read().map(|(_, record)| record));
    let enrs = enrs.collect::<Result<Vec<_>, String>>().map_err(failed)?;
    params.definition(&enrs).map_err(|why| failed(format!("cannot create a cluster from these nodes: {why}")))
}

/// Returns the other nodes' addresses, leaving out any that are not dialable or not safe to put in a configuration file. `members` comes
/// from the node that creates the cluster, which may not have removed them.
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

/// Waits for the operator to accept (true) or decline (false) the cluster definition. Never resolves if `deciding` is `None`, which means
/// that no prompt is open.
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
