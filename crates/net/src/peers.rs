//! The addresses and names of the operators' nodes.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use cluster::{Enr, Operator};
use qbft::PeerIndex;

use crate::{Error, PeerAddress, config};

/// The addresses of the operators' nodes. An address from `--p2p-peers` replaces the one in the operator's record:
/// while a cluster is changed, another program of the operator may listen there.
pub(crate) fn configured<'a>(
    operators: impl IntoIterator<Item = (PeerIndex, &'a Operator)>,
    known: &[PeerAddress],
) -> Result<Vec<net::PeerConfig>, Error> {
    let peer = |(index, operator): (PeerIndex, &Operator)| net::PeerConfig {
        index,
        public_key: operator.public_key,
        addresses: enr_address(&operator.enr).into_iter().collect(),
        name: None,
    };
    let mut peers: Vec<net::PeerConfig> = operators.into_iter().map(peer).collect();
    let mut told = BTreeSet::new();
    for known in known {
        let setting = |why| Error::Setting { flag: "--p2p-peers", why };
        let address = known.multiaddr().map_err(setting)?;
        let last = peers.last().map_or(0, |peer| peer.index.0);
        let missing = || setting(format!("there is no operator {}, only 0 to {last}", known.peer));
        let peer = peers.iter_mut().find(|peer| peer.index.0 == known.peer);
        let peer = peer.ok_or_else(missing)?;
        if told.insert(peer.index) {
            peer.addresses.clear();
        }
        peer.addresses.push(address);
    }
    Ok(peers)
}

/// The addresses to listen on for peers.
pub(crate) fn listen(tcp: &[SocketAddr], udp: &[SocketAddr]) -> Vec<net::Multiaddr> {
    let quic = udp.iter().copied().map(net::quic_address);
    tcp.iter().copied().map(net::tcp_address).chain(quic).collect()
}

/// The configured relays. A relay that cannot be asked for its address must not stop the node.
pub(crate) fn relays(sources: &[net::RelaySource]) -> net::RelayConfig {
    let is_secure =
        |source: &net::RelaySource| matches!(source, net::RelaySource::Url(url) if url.scheme() == "https");
    let tls = sources.iter().any(is_secure).then(https::client_tls).transpose();
    let tls = tls.unwrap_or_else(|why| {
        tracing::warn!(topic = "p2p", why, "relays with an https:// address cannot be asked");
        None
    });
    net::RelayConfig { sources: sources.to_vec(), tls }
}

/// Warns of peers that this node cannot dial, if it has no relay either. If they dial this node, all is well.
pub(crate) fn warn_of_unknown(peers: &[net::PeerConfig], me: PeerIndex, has_relays: bool) {
    if has_relays {
        return;
    }
    for peer in peers.iter().filter(|peer| peer.index != me && peer.addresses.is_empty()) {
        tracing::warn!(
            topic = "p2p", index = %peer.index,
            "this node knows no address of the peer and waits until they meet. Set one with --p2p-peers, or a relay with --p2p-relays"
        );
    }
}

/// The addresses under which peers reach this node.
pub(crate) fn external(addresses: &[String]) -> Result<Vec<net::Multiaddr>, Error> {
    let setting = |why| Error::Setting { flag: "--p2p-external-hostname", why };
    addresses.iter().map(|address| config::multiaddr(address).map_err(setting)).collect()
}

/// The names of the operators' nodes in logs and metrics, in the lock's order: the given ones, if there is one for each.
pub(crate) fn names(operators: &[Operator], given: &[String]) -> Vec<String> {
    if given.len() == operators.len() {
        return given.to_vec();
    }
    let ids: Vec<_> = operators.iter().map(|operator| net::peer_id(&operator.public_key)).collect();
    net::peer_names(&ids)
}

/// Gives the peers the operator's names, if there are any. They become labels of metrics, so they are plain and distinct.
pub(crate) fn name(peers: &mut [net::PeerConfig], names: &[String]) -> Result<(), Error> {
    let refuse = |why| Err(Error::Setting { flag: "--peer-names", why });
    let is_plain = |name: &str| {
        (1..=64).contains(&name.len()) && name.chars().all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c))
    };
    if let Some(name) = names.iter().find(|name| !is_plain(name)) {
        return refuse(format!("{name:?} is no name: use 1 to 64 letters, digits, `-`, `_` and `.`"));
    }
    let distinct = names.iter().collect::<BTreeSet<_>>().len();
    if !names.is_empty() && (names.len() != peers.len() || distinct != peers.len()) {
        return refuse(format!(
            "give {} different names, one for each node in the order of the cluster lock",
            peers.len()
        ));
    }
    peers.iter_mut().zip(names).for_each(|(peer, name)| peer.name = Some(name.clone()));
    Ok(())
}

/// Checks that the addresses for peers are free. They are bound only after a beacon node has answered, and the
/// operator should not have to wait for the error.
pub(crate) fn require_free(addresses: &[SocketAddr]) -> Result<(), Error> {
    for address in addresses {
        let listen =
            |cause| Error::Listen { what: "peers", flag: "--p2p-tcp-address", address: *address, cause };
        std::net::TcpListener::bind(address).map(drop).map_err(listen)?;
    }
    Ok(())
}

/// The address in an operator's record.
fn enr_address(enr: &Enr) -> Option<net::Multiaddr> {
    Some(net::tcp_address((enr.ip?, enr.tcp?).into()))
}
