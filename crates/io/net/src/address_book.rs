//! The address book: the known addresses of each peer, and which of them to dial.

use std::collections::{BTreeMap, BTreeSet};

use libp2p::Multiaddr;
use libp2p::multiaddr::Protocol;
use qbft::PeerIndex;
use tokio::time::Instant;

use crate::address::{Transport, is_dialable, is_public, once_each, quic_twin, socket_of, transport_of};

/// Stores each peer's addresses: the configured ones, which stay; the announced ones, which the peer may replace; and the last one
/// observed.
pub(crate) struct AddressBook {
    limit: usize,
    configured: BTreeMap<PeerIndex, Vec<Multiaddr>>,
    learned: BTreeMap<PeerIndex, Vec<Multiaddr>>,
    /// The public address seen on each peer's latest direct connection. Charon does not announce address changes, so its new address
    /// has to be observed.
    seen: BTreeMap<PeerIndex, Multiaddr>,
    /// Peers for which a learned address led to a node with the wrong peer ID. Their next TCP dial uses only their configured addresses, so
    /// that wrong addresses cannot keep them unreachable.
    doubted: BTreeSet<PeerIndex>,
    /// Addresses that are not dialled for a while, because the wrong program responded there. For example, an operator's key ceremony
    /// process has the same libp2p peer ID as their node, but cannot stand in for it.
    avoided: Vec<(PeerIndex, Multiaddr, Instant)>,
}

impl AddressBook {
    /// Creates an empty address book that keeps up to `limit` configured and `limit` announced addresses per peer.
    pub(crate) fn new(limit: usize) -> AddressBook {
        AddressBook {
            limit,
            configured: BTreeMap::new(),
            learned: BTreeMap::new(),
            seen: BTreeMap::new(),
            doubted: BTreeSet::new(),
            avoided: Vec::new(),
        }
    }

    /// Sets a peer's configured addresses, which come from the configuration or the peer's ENR.
    pub(crate) fn configure(&mut self, peer: PeerIndex, addresses: &[Multiaddr]) {
        let addresses = addresses.iter().take(self.limit).map(without_identity).flat_map(each_family);
        let addresses = addresses.collect();
        self.configured.insert(peer, addresses);
    }

    /// Adds to a peer's configured addresses. Once the peer has `self.limit` of them, further ones are ignored.
    pub(crate) fn add(&mut self, peer: PeerIndex, addresses: &[Multiaddr]) {
        let known = self.configured.entry(peer).or_default();
        for address in addresses.iter().map(without_identity).flat_map(each_family) {
            if known.len() < self.limit && !known.contains(&address) {
                known.push(address);
            }
        }
    }

    /// Stores the addresses that a peer announced, replacing its previous announcement. Keeps only TCP and QUIC addresses.
    ///
    /// The caller must have received the addresses from the peer itself, on an authenticated connection. The addresses are not verified
    /// here, so any dial to them must authenticate the peer again.
    pub(crate) fn learn(&mut self, peer: PeerIndex, addresses: &[Multiaddr]) {
        let addresses =
            addresses.iter().filter(|address| is_dialable(address)).take(self.limit).map(without_identity);
        self.learned.insert(peer, once_each(addresses.flat_map(each_family)));
    }

    /// Restores a peer's addresses from an earlier run. They are used until the peer announces its own.
    pub(crate) fn recall(&mut self, peer: PeerIndex, addresses: &[Multiaddr]) {
        if !self.learned.contains_key(&peer) {
            self.learn(peer, addresses);
        }
    }

    /// Records the remote address of a direct connection to the peer. An inbound TCP connection comes from an ephemeral port, so the port
    /// is taken from the peer's known addresses.
    pub(crate) fn see(&mut self, peer: PeerIndex, remote: &Multiaddr, is_dialled: bool) {
        let Some((transport, mut socket)) = socket_of(remote) else { return };
        if !is_public(remote) {
            return;
        }
        if transport == Transport::Tcp && !is_dialled {
            let known = self.of(peer).iter().filter_map(socket_of).find(|(known, _)| *known == transport);
            let Some((_, known)) = known else { return };
            socket.set_port(known.port());
        }
        self.seen.insert(peer, transport.address(socket));
    }

    /// Returns the peer's learned addresses: first the last observed one, then the announced ones.
    pub(crate) fn learned(&self, peer: PeerIndex) -> Vec<Multiaddr> {
        once_each(
            self.seen.get(&peer).into_iter().chain(self.learned.get(&peer).into_iter().flatten()).cloned(),
        )
    }

    pub(crate) fn forget(&mut self, peer: PeerIndex) {
        self.configured.remove(&peer);
        self.learned.remove(&peer);
        self.seen.remove(&peer);
        self.doubted.remove(&peer);
        self.avoided.retain(|(of, ..)| *of != peer);
    }

    /// Stops dialling `peer` at `address` until `until`. Used when something other than the peer's node responds there, such as a different
    /// node, or a key ceremony that the same operator is running.
    pub(crate) fn avoid(&mut self, peer: PeerIndex, address: &Multiaddr, until: Instant) {
        self.avoided.push((peer, without_identity(address), until));
    }

    /// Restricts the next dial to the peer's configured addresses. Called after a learned address led to a node with the wrong peer ID.
    ///
    /// A dial ends at the first address that responds. Without this restriction, whoever announced the wrong address could keep the peer
    /// unreachable, by announcing more wrong addresses that respond faster than the peer.
    pub(crate) fn doubt(&mut self, peer: PeerIndex) {
        self.doubted.insert(peer);
    }

    /// Returns true if dialling this address of the peer is currently suspended.
    pub(crate) fn is_avoided(&self, peer: PeerIndex, address: &Multiaddr, now: Instant) -> bool {
        let address = without_identity(address);
        self.avoided.iter().any(|(of, known, until)| *of == peer && *known == address && now < *until)
    }

    /// Returns the peer's addresses to dial over `transport`, without duplicates and with the configured addresses first.
    ///
    /// A configured TCP address is also tried over QUIC, with the same host and port. That is because such addresses come from ENRs and
    /// invitations, which give only one `host:port` and no separate QUIC address.
    pub(crate) fn dialable(&mut self, peer: PeerIndex, transport: Transport, now: Instant) -> Vec<Multiaddr> {
        self.avoided.retain(|(.., until)| now < *until);
        let configured = self.configured.get(&peer).into_iter().flatten();
        let is_doubted = transport == Transport::Tcp && self.doubted.remove(&peer);
        let learned = if is_doubted { Vec::new() } else { self.learned(peer) };
        let mut addresses =
            once_each(configured.clone().cloned().chain(configured.filter_map(quic_twin)).chain(learned));
        addresses
            .retain(|address| transport_of(address) == transport && !self.is_avoided(peer, address, now));
        addresses
    }

    /// Returns all known addresses of the peer, without duplicates and with configured ones first.
    pub(crate) fn of(&self, peer: PeerIndex) -> Vec<Multiaddr> {
        once_each(self.configured.get(&peer).into_iter().flatten().cloned().chain(self.learned(peer)))
    }
}

/// Adds an IPv6-only variant of a DNS address, so that both IP families are dialled in parallel. The transport tries a name's addresses in
/// sequence, so an unresponsive first one would use up the whole timeout.
fn each_family(address: Multiaddr) -> Vec<Multiaddr> {
    let Some(Protocol::Dns(name)) = address.iter().next() else { return vec![address] };
    let host = Protocol::Dns6(name.into_owned().into());
    let second = std::iter::once(host).chain(address.iter().skip(1).map(Protocol::acquire)).collect();
    vec![address, second]
}

/// Strips the trailing peer ID, which the peer map already has, so that equal addresses compare as equal.
fn without_identity(address: &Multiaddr) -> Multiaddr {
    let mut address = address.clone();
    if matches!(address.iter().last(), Some(Protocol::P2p(_))) {
        address.pop();
    }
    address
}

#[cfg(test)]
mod tests {
    use super::*;

    const PEER: PeerIndex = PeerIndex(1);

    fn address(text: &str) -> Multiaddr {
        text.parse().expect("a multiaddr")
    }

    #[test]
    fn announced_addresses_do_not_replace_configured_ones() {
        let mut book = AddressBook::new(3);
        book.configure(PEER, &[address("/ip4/10.0.0.1/tcp/3610")]);
        book.learn(PEER, &[address("/ip4/10.0.0.2/tcp/1"), address("/ip4/10.0.0.1/tcp/3610")]);
        book.learn(PEER, &[address("/ip4/10.0.0.3/tcp/2")]);
        assert_eq!(book.of(PEER), [address("/ip4/10.0.0.1/tcp/3610"), address("/ip4/10.0.0.3/tcp/2")]);
    }

    #[test]
    fn a_peer_is_looked_for_where_it_was_last_seen_and_where_an_earlier_run_knew_it() {
        let [configured, earlier, seen] =
            ["/ip4/192.0.2.1/tcp/7", "/ip4/192.0.2.2/tcp/7", "/ip4/192.0.2.3/tcp/7"].map(address);
        let mut book = AddressBook::new(3);
        book.configure(PEER, std::slice::from_ref(&configured));
        book.recall(PEER, std::slice::from_ref(&earlier));
        assert_eq!(book.of(PEER), [configured.clone(), earlier.clone()]);
        book.learn(PEER, &[]);
        book.recall(PEER, &[earlier]);
        book.see(PEER, &address("/ip4/192.0.2.3/tcp/50000"), false);
        book.see(PEER, &address("/ip4/10.0.0.1/tcp/7"), true);
        let both = [configured, seen];
        book.doubt(PEER);
        assert_eq!(book.dialable(PEER, Transport::Tcp, Instant::now()), both[..1]);
        assert_eq!(book.dialable(PEER, Transport::Tcp, Instant::now()), both);
    }

    #[test]
    fn a_dns_name_is_dialled_for_ipv4_and_ipv6_at_once() {
        let mut book = AddressBook::new(3);
        book.configure(PEER, &[address("/dns/home.example.org/tcp/3610")]);
        let both = ["/dns/home.example.org/tcp/3610", "/dns6/home.example.org/tcp/3610"].map(address);
        assert_eq!(book.of(PEER), both);
        book.learn(PEER, &[address("/dns/home.example.org/tcp/3610")]);
        assert_eq!(book.of(PEER), both);
    }

    #[test]
    fn an_address_of_another_program_is_avoided_for_a_while() {
        let mut book = AddressBook::new(4);
        let (node, ceremony) = (address("/ip4/10.0.0.1/tcp/3610"), address("/ip4/10.0.0.1/tcp/3611"));
        book.configure(PEER, &[node.clone(), ceremony.clone()]);
        let (now, later) = (Instant::now(), Instant::now() + std::time::Duration::from_secs(60));
        let dialled = node.clone().with(Protocol::P2p(libp2p::PeerId::random()));
        book.avoid(PEER, &dialled, later);
        assert_eq!(book.dialable(PEER, Transport::Tcp, now), std::slice::from_ref(&ceremony));
        assert_eq!(book.dialable(PeerIndex(2), Transport::Tcp, now), [] as [Multiaddr; 0]);
        assert_eq!(book.dialable(PEER, Transport::Tcp, later), [node, ceremony]);
    }

    #[test]
    fn a_peer_cannot_announce_more_addresses_than_the_limit() {
        let mut book = AddressBook::new(4);
        let many: Vec<_> = (1..100).map(|port| address(&format!("/ip4/10.0.0.1/tcp/{port}"))).collect();
        book.learn(PEER, &many);
        assert_eq!(book.of(PEER).len(), 4);
    }

    #[test]
    fn only_addresses_of_tcp_and_quic_are_learned() {
        let mut book = AddressBook::new(8);
        let (tcp, quic) = ("/ip4/10.0.0.1/tcp/1", "/ip4/10.0.0.1/udp/1/quic-v1");
        let id = libp2p::PeerId::random();
        let circuit = format!("{tcp}/p2p/{id}/p2p-circuit");
        let others = ["/ip4/10.0.0.1/tcp/1/ws", "/memory/1", "/ip4/10.0.0.1/udp/1", &circuit].map(address);
        book.learn(PEER, &others);
        assert!(book.of(PEER).is_empty());
        book.learn(PEER, &[address(tcp), address(quic)]);
        assert_eq!(book.of(PEER), [address(tcp), address(quic)]);
    }

    #[test]
    fn a_configured_address_is_dialled_over_quic_too_unless_it_is_of_this_machine() {
        let mut book = AddressBook::new(8);
        book.configure(
            PEER,
            &["/ip4/192.0.2.1/tcp/7", "/dns4/a.example/tcp/7", "/ip4/127.0.0.1/tcp/7"].map(address),
        );
        book.learn(PEER, &[address("/ip4/192.0.2.2/tcp/7"), address("/ip4/192.0.2.2/udp/8/quic-v1")]);
        let quic =
            ["/ip4/192.0.2.1/udp/7/quic-v1", "/dns4/a.example/udp/7/quic-v1", "/ip4/192.0.2.2/udp/8/quic-v1"];
        assert_eq!(book.dialable(PEER, Transport::Quic, Instant::now()), quic.map(address));
        assert_eq!(book.dialable(PEER, Transport::Tcp, Instant::now()).len(), 4);
    }
}
