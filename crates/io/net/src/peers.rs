//! Parses and validates the settings for peer addresses, peer names, listen addresses and relays.

use std::collections::BTreeSet;
use std::io;
use std::net::SocketAddr;

use cluster::{Enr, Operator, OperatorName};
use error_help::{About, Explain, Explanation};
use qbft::PeerIndex;

#[derive(Debug, thiserror::Error)]
#[error("{flag}: {why}")]
pub struct SettingError {
    flag: &'static str,
    why: String,
}

/// The error for a listen address that cannot be bound.
#[derive(Debug, thiserror::Error)]
#[error("{}", self.explain())]
pub struct ListenError {
    pub what: &'static str,
    pub flag: &'static str,
    /// The address that could not be bound.
    pub address: SocketAddr,
    pub cause: io::Error,
}

impl Explain for ListenError {
    fn explain(&self) -> Explanation {
        let ListenError { what, flag, address, cause } = self;
        let error = Explanation::new(format!("cannot listen on {address} for {what}: {cause}"));
        match cause.kind() {
            io::ErrorKind::AddrNotAvailable => error.help(format!(
                "This machine does not have that IP address: choose one of its addresses, or 0.0.0.0 for all, with {flag}"
            )),
            io::ErrorKind::PermissionDenied => {
                error.help(format!("Ports below 1024 require elevated privileges: choose a higher port with {flag}"))
            }
            _ => error.help(format!("Stop the program that is using the port, or choose another address with {flag}")).about(About::TakenPort),
        }
    }
}

/// A peer's address, as given with `--p2p-peers`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PeerAddress {
    /// The peer's operator index, starting at 0.
    pub peer: u8,
    pub address: String,
}

impl std::str::FromStr for PeerAddress {
    type Err = String;

    /// Reads `INDEX=HOST:PORT` or `INDEX=/ip4/…/tcp/…`.
    fn from_str(text: &str) -> Result<PeerAddress, String> {
        let expected = || format!("{text:?} is not in the form INDEX=HOST:PORT");
        let (peer, address) = text.split_once('=').ok_or_else(expected)?;
        let peer = peer.trim().parse().map_err(|_| expected())?;
        let address = PeerAddress { peer, address: address.trim().to_owned() };
        address.multiaddr().map(|_| address)
    }
}

impl PeerAddress {
    /// Converts the address to a libp2p multiaddr.
    ///
    /// # Errors
    /// The address is neither `host:port` nor a multiaddr. This cannot happen if the value was parsed from text.
    pub fn multiaddr(&self) -> Result<crate::Multiaddr, String> {
        multiaddr(&self.address)
    }
}

/// Parses `host:port` or a multiaddr into a libp2p multiaddr.
///
/// # Errors
/// The text is in neither form.
pub fn multiaddr(text: &str) -> Result<crate::Multiaddr, String> {
    let expected = || format!("{text:?} is neither HOST:PORT nor a multiaddr");
    if text.starts_with('/') {
        return text.parse().map_err(|_| expected());
    }
    if let Ok(socket) = text.parse() {
        return Ok(crate::tcp_address(socket));
    }
    let (host, port) = text.rsplit_once(':').ok_or_else(expected)?;
    let port: u16 = port.parse().map_err(|_| expected())?;
    let is_host = |c: char| c.is_ascii_alphanumeric() || c == '.' || c == '-' || c == '_';
    if host.is_empty() || !host.chars().all(is_host) {
        return Err(expected());
    }
    format!("/dns/{host}/tcp/{port}").parse().map_err(|_| expected())
}

/// Builds the peer configuration for the operators' nodes. An address in `known`, which comes from `--p2p-peers`, replaces the address in
/// the operator's ENR.
///
/// The ENR's address is not kept as a fallback. During a cluster change an operator may run both a node and a key ceremony with the same
/// peer ID, and that address could reach the wrong one.
///
/// # Errors
/// An address is invalid, or refers to an operator that does not exist.
pub fn configured<'a>(
    operators: impl IntoIterator<Item = (PeerIndex, &'a Operator)>,
    known: &[PeerAddress],
) -> Result<Vec<crate::PeerConfig>, SettingError> {
    let peer = |(index, operator): (PeerIndex, &Operator)| crate::PeerConfig {
        index,
        public_key: operator.public_key,
        addresses: enr_address(&operator.enr).into_iter().collect(),
        name: None,
    };
    let mut peers: Vec<crate::PeerConfig> = operators.into_iter().map(peer).collect();
    let mut replaced = BTreeSet::new();
    for known in known {
        let setting = |why| SettingError { flag: "--p2p-peers", why };
        let address = known.multiaddr().map_err(setting)?;
        let last = peers.last().map_or(0, |peer| peer.index.0);
        let missing =
            || setting(format!("operator {} does not exist; operators are numbered 0 to {last}", known.peer));
        let peer = peers.iter_mut().find(|peer| peer.index.0 == known.peer);
        let peer = peer.ok_or_else(missing)?;
        if replaced.insert(peer.index) {
            peer.addresses.clear();
        }
        peer.addresses.push(address);
    }
    Ok(peers)
}

pub fn listen(tcp: &[SocketAddr], udp: &[SocketAddr]) -> Vec<crate::Multiaddr> {
    let quic = udp.iter().map(|socket| crate::address::Transport::Quic.address(*socket));
    tcp.iter().copied().map(crate::tcp_address).chain(quic).collect()
}

/// Builds the relay configuration. A TLS setup failure is only logged, because a relay that cannot be queried must not stop the node.
pub fn relays(sources: &[crate::RelaySource]) -> crate::RelayConfig {
    let is_secure = |source: &crate::RelaySource| matches!(source, crate::RelaySource::Url(url) if url.scheme() == "https");
    let tls = if sources.iter().any(is_secure) { https::client_tls().map(Some) } else { Ok(None) };
    let tls = tls.unwrap_or_else(|why| {
        tracing::warn!(topic = "p2p", why, "Unable to query https:// relays");
        None
    });
    crate::RelayConfig { sources: sources.to_vec(), tls }
}

/// The default relays of `charon run`. Phalanx contacts them only if the operator configures them.
const CHARON_RELAYS: &str = "https://0.relay.obol.tech,https://1.relay.obol.tech,https://2.relay.obol.dev";

/// Warns about peers that have no known address, unless a relay is configured. Such peers can still dial this node.
pub fn warn_of_unknown(peers: &[crate::PeerConfig], me: PeerIndex, has_relays: bool) {
    if has_relays {
        return;
    }

    let mut has_unknown_peer = false;
    for peer in peers.iter().filter(|peer| peer.index != me && peer.addresses.is_empty()) {
        tracing::warn!(
            topic = "p2p", peer = OperatorName::at(peer.index.0).to_string(), index = %peer.index,
            help = "set its address with --p2p-peers, or a P2P relay with --p2p-relays",
            "No address for peer, waiting for it to connect"
        );
        has_unknown_peer = true;
    }

    if has_unknown_peer {
        tracing::warn!(
            topic = "p2p",
            help = format!("if your peers use Charon's default relays, add --p2p-relays {CHARON_RELAYS}"),
            "No P2P relay configured"
        );
    }
}

/// Parses the external addresses at which peers can reach this node.
///
/// # Errors
/// An address is invalid.
pub fn external(addresses: &[String]) -> Result<Vec<crate::Multiaddr>, SettingError> {
    let setting = |why| SettingError { flag: "--p2p-external-hostname", why };
    addresses.iter().map(|address| multiaddr(address).map_err(setting)).collect()
}

/// Returns the nodes' names for logs and metrics, in lock order. Uses `given` if it has one name per operator, and otherwise derives the
/// names from the keys.
pub fn names(operators: &[Operator], given: &[String]) -> Vec<String> {
    if given.len() == operators.len() {
        return given.to_vec();
    }
    let ids: Vec<_> = operators.iter().map(|operator| crate::peer_id(&operator.public_key)).collect();
    crate::peer_names(&ids)
}

/// Assigns the names from `--peer-names` to the peers, if any are given. They become metric labels, so they must be plain and unique.
///
/// # Errors
/// A name has an invalid length or character, or there is not exactly one unique name per node.
pub fn name(peers: &mut [crate::PeerConfig], names: &[String]) -> Result<(), SettingError> {
    let refuse = |why| Err(SettingError { flag: "--peer-names", why });
    let is_plain = |name: &str| {
        (1..=64).contains(&name.len()) && name.chars().all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c))
    };
    if let Some(name) = names.iter().find(|name| !is_plain(name)) {
        return refuse(format!("invalid name {name:?}: use 1 to 64 letters, digits, `-`, `_` and `.`"));
    }
    let distinct = names.iter().collect::<BTreeSet<_>>().len();
    if !names.is_empty() && (names.len() != peers.len() || distinct != peers.len()) {
        return refuse(format!(
            "expected {} unique names, one for each node in cluster lock order",
            peers.len()
        ));
    }
    for (peer, name) in peers.iter_mut().zip(names) {
        peer.name = Some(name.clone());
    }
    Ok(())
}

/// Checks early that the P2P listen addresses are free. They are only bound after a beacon node has responded, and the operator should not
/// have to wait that long for the error.
///
/// # Errors
/// An address cannot be bound.
pub fn require_free(addresses: &[SocketAddr]) -> Result<(), ListenError> {
    for address in addresses {
        let listen =
            |cause| ListenError { what: "peers", flag: "--p2p-tcp-address", address: *address, cause };
        std::net::TcpListener::bind(address).map(drop).map_err(listen)?;
    }
    Ok(())
}

/// Returns the TCP address in an operator's ENR, if it has one.
fn enr_address(enr: &Enr) -> Option<crate::Multiaddr> {
    Some(crate::tcp_address((enr.ip?, enr.tcp?).into()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn peers_are_given_by_position_and_address() {
        let peer: PeerAddress = "2=127.0.0.1:3610".parse().expect("valid");
        assert_eq!(peer.multiaddr().expect("valid").to_string(), "/ip4/127.0.0.1/tcp/3610");
        let peer: PeerAddress = "3=node.example.org:3610".parse().expect("valid");
        assert_eq!(peer.multiaddr().expect("valid").to_string(), "/dns/node.example.org/tcp/3610");
        for wrong in ["", "1", "x=1.2.3.4:5", "1=", "1=host", "1=host:99999", "1=/no/such", "1=a b:3"] {
            assert!(wrong.parse::<PeerAddress>().is_err(), "{wrong}");
        }
    }

    #[test]
    fn the_help_for_an_address_depends_on_the_cause() {
        let listen = |kind: io::ErrorKind| {
            let address = SocketAddr::from(([127, 0, 0, 1], 80));
            ListenError { what: "peers", flag: "--p2p-tcp-address", address, cause: kind.into() }.to_string()
        };
        for (kind, part) in [
            (io::ErrorKind::AddrInUse, "Stop the program"),
            (io::ErrorKind::AddrNotAvailable, "does not have that IP address"),
            (io::ErrorKind::PermissionDenied, "choose a higher port"),
        ] {
            assert!(
                listen(kind).contains(part) && listen(kind).ends_with("--p2p-tcp-address"),
                "{}",
                listen(kind)
            );
        }
    }
}
