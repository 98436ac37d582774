//! Tracks peers that cannot be reached, why dials to them fail, and when to warn the operator.

use std::collections::BTreeMap;
use std::error::Error;
use std::io;
use std::time::Duration;

use cluster::text::shown;
use libp2p::Multiaddr;
use libp2p::multiaddr::Protocol;
use libp2p::swarm::DialError;
use qbft::PeerIndex;
use tokio::time::Instant;

use crate::address::is_circuit;
use crate::name_lookup::UNRESOLVED;

/// How long a peer may be disconnected before a warning is logged. A restart takes less than this.
const UNREACHABLE_AFTER: Duration = Duration::from_secs(60);

/// How long a peer may be disconnected before a warning is logged, if dial errors point to a misconfiguration. It is shorter than the usual
/// `UNREACHABLE_AFTER`, but still long enough to ride out one lost DNS response.
const MISCONFIGURED_AFTER: Duration = Duration::from_secs(15);

/// The interval between repeated warnings about the same peer.
const REMIND_EVERY: Duration = Duration::from_secs(3600);

/// Tracks each disconnected peer's outage: when it started, why dials fail, and when it was last logged.
#[derive(Debug, Default)]
pub(crate) struct UnreachablePeers(BTreeMap<PeerIndex, Outage>);

#[derive(Debug)]
struct Outage {
    since: Instant,
    /// Why the last dial of each address failed.
    causes: BTreeMap<Multiaddr, Cause>,
    warned_at: Option<Instant>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Cause {
    UnknownName(String),
    Refused,
    Timeout,
    OtherKey,
    OwnKey,
    NotAtRelay,
    Other(String),
}

impl Cause {
    fn text(&self) -> String {
        match self {
            Cause::UnknownName(why) => format!("{why}; check its spelling, /etc/hosts and /etc/resolv.conf"),
            Cause::Refused => {
                "connection refused; the peer's node is not running or its port is wrong".to_owned()
            }
            Cause::Timeout => "timed out; a firewall or router may be blocking the connection".to_owned(),
            Cause::OtherKey => {
                "a node with a different key responded; the address is wrong or the operator changed their key"
                    .to_owned()
            }
            Cause::OwnKey => "this address belongs to this node".to_owned(),
            Cause::NotAtRelay => "the peer is not connected to this relay".to_owned(),
            Cause::Other(why) => why.clone(),
        }
    }

    fn is_misconfiguration(&self) -> bool {
        matches!(self, Cause::UnknownName(_) | Cause::OtherKey | Cause::OwnKey)
    }
}

impl Outage {
    fn due(&self) -> Instant {
        let is_misconfigured =
            !self.causes.is_empty() && self.causes.values().all(Cause::is_misconfiguration);
        let delay = if is_misconfigured { MISCONFIGURED_AFTER } else { UNREACHABLE_AFTER };
        self.warned_at.map_or(self.since + delay, |warned_at| warned_at + REMIND_EVERY)
    }

    fn describe(&self) -> String {
        if self.causes.is_empty() {
            return "no known address, and the peer has not connected; set its address with --p2p-peers, or a P2P relay with --p2p-relays"
                .to_owned();
        }
        // A DNS name is dialled for IPv4 and IPv6. One of the two results is enough.
        let is_duplicate = |address: &Multiaddr| {
            let Some(Protocol::Dns6(name)) = address.iter().next() else { return false };
            let first = Protocol::Dns(name.into_owned().into());
            let rest = address.iter().skip(1).map(Protocol::acquire);
            let ipv4: Multiaddr = std::iter::once(first).chain(rest).collect();
            self.causes.contains_key(&ipv4)
        };
        let causes = self.causes.iter().filter(|(address, _)| !is_duplicate(address));
        causes.map(|(address, cause)| format!("{address}: {}", cause.text())).collect::<Vec<_>>().join("; ")
    }
}

impl UnreachablePeers {
    /// Records the start of a peer's outage, unless one is already being tracked.
    pub(crate) fn disconnected(&mut self, peer: PeerIndex, now: Instant) {
        self.0.entry(peer).or_insert(Outage { since: now, causes: BTreeMap::new(), warned_at: None });
    }

    /// Records that the peer is connected. If a warning was logged about its outage, returns the outage's duration.
    pub(crate) fn connected(&mut self, peer: PeerIndex, now: Instant) -> Option<Duration> {
        let outage = self.0.remove(&peer)?;
        outage.warned_at.map(|_| now - outage.since)
    }

    pub(crate) fn dial_failed(&mut self, peer: PeerIndex, error: &DialError) {
        let Some(outage) = self.0.get_mut(&peer) else { return };
        let causes: Vec<(Multiaddr, Cause)> = match error {
            DialError::WrongPeerId { address, .. } => vec![(plain(address), Cause::OtherKey)],
            DialError::LocalPeerId { address } => vec![(plain(address), Cause::OwnKey)],
            DialError::Transport(failed) => {
                failed.iter().map(|(address, error)| (plain(address), cause(address, error))).collect()
            }
            _ => Vec::new(),
        };
        if let Some((address, _)) = causes.first() {
            // Results of addresses that are no longer dialled are outdated. Direct dials and those through relays are
            // separate.
            let is_relayed = is_circuit(address);
            outage.causes.retain(|address, _| is_circuit(address) != is_relayed);
            outage.causes.extend(causes);
        }
    }

    /// Records why `peer` is unreachable: its `addresses` all point back to this node's own listen addresses, so libp2p did not dial them.
    pub(crate) fn only_own_addresses(&mut self, peer: PeerIndex, addresses: &[Multiaddr]) {
        if let Some(outage) = self.0.get_mut(&peer) {
            outage.causes = addresses.iter().map(|address| (plain(address), Cause::OwnKey)).collect();
        }
    }

    pub(crate) fn next(&self) -> Option<Instant> {
        self.0.values().map(Outage::due).min()
    }

    /// The peers to warn about now, with how long they were disconnected and why.
    pub(crate) fn take_due(&mut self, now: Instant) -> Vec<(PeerIndex, Duration, String)> {
        let mut due = Vec::new();
        for (peer, outage) in self.0.iter_mut().filter(|(_, outage)| outage.due() <= now) {
            outage.warned_at = Some(now);
            due.push((*peer, now - outage.since, outage.describe()));
        }
        due
    }
}

fn plain(address: &Multiaddr) -> Multiaddr {
    address.iter().filter(|part| !matches!(part, Protocol::P2p(_))).collect()
}

fn cause(address: &Multiaddr, error: &(dyn Error + 'static)) -> Cause {
    let mut chain = vec![error];
    let mut next = error.source();
    while let Some(source) = next {
        chain.push(source);
        next = source.source();
    }
    let kinds = chain.iter().filter_map(|error| error.downcast_ref::<io::Error>()).map(io::Error::kind);
    let text = shown(&chain.last().unwrap_or(&error).to_string());
    // Some layers show the text of the error below them, and others only name it as their source.
    let says = |word: &str| chain.iter().any(|error| error.to_string().to_lowercase().contains(word));
    let kinds: Vec<io::ErrorKind> = kinds.collect();
    if is_circuit(address) {
        // The address is the relay's, and the relay is connected.
        let is_missing = text.contains("no reservation") || says("no reservation");
        return if is_missing { Cause::NotAtRelay } else { Cause::Other(text) };
    }
    if kinds.contains(&io::ErrorKind::ConnectionRefused) || says("connection refused") {
        Cause::Refused
    } else if kinds.contains(&io::ErrorKind::TimedOut) || says("timeout has been reached") {
        Cause::Timeout
    } else if says(UNRESOLVED) {
        Cause::UnknownName(text)
    } else {
        Cause::Other(text)
    }
}

#[cfg(test)]
mod tests {
    use libp2p::TransportError;

    use super::*;

    const PEER: PeerIndex = PeerIndex(1);

    fn failure(address: &str, error: io::Error) -> DialError {
        let address = address.parse().expect("a multiaddr");
        DialError::Transport(vec![(address, TransportError::Other(error))])
    }

    fn absent() -> (UnreachablePeers, Instant) {
        let (mut unreachable, now) = (UnreachablePeers::default(), Instant::now());
        unreachable.disconnected(PEER, now);
        (unreachable, now)
    }

    #[test]
    fn an_unreachable_peer_is_logged_after_a_minute_and_then_hourly() {
        let (mut unreachable, now) = absent();
        unreachable
            .dial_failed(PEER, &failure("/ip4/10.0.0.1/tcp/3610", io::ErrorKind::ConnectionRefused.into()));
        let mut warned_at = Vec::new();
        for second in 0..7_300 {
            unreachable.disconnected(PEER, now);
            let due = unreachable.take_due(now + Duration::from_secs(second));
            warned_at.extend(due.into_iter().map(|(_, _, why)| (second, why)));
        }
        let seconds: Vec<u64> = warned_at.iter().map(|(second, _)| *second).collect();
        assert_eq!(seconds, [60, 3_660, 7_260]);
        assert_eq!(
            warned_at[0].1,
            "/ip4/10.0.0.1/tcp/3610: connection refused; the peer's node is not running or its port is wrong"
        );
        assert_eq!(
            unreachable.connected(PEER, now + Duration::from_secs(8_000)),
            Some(Duration::from_secs(8_000))
        );
        assert_eq!(unreachable.next(), None);
    }

    #[test]
    fn a_restarting_peer_is_not_logged() {
        let (mut unreachable, now) = absent();
        assert!(unreachable.take_due(now + Duration::from_secs(59)).is_empty());
        assert_eq!(unreachable.connected(PEER, now + Duration::from_secs(59)), None);
    }

    #[test]
    fn a_wrong_configuration_is_logged_sooner_and_a_name_once() {
        let (mut unreachable, now) = absent();
        let unknown = || TransportError::Other(io::Error::other(format!("{UNRESOLVED}: no such name")));
        let addresses = ["/dns/charon1.invalid/tcp/3610", "/dns6/charon1.invalid/tcp/3610"];
        let failed = addresses.map(|address| (address.parse().expect("a multiaddr"), unknown()));
        unreachable.dial_failed(PEER, &DialError::Transport(failed.into()));
        let [(PEER, _, why)] = &unreachable.take_due(now + Duration::from_secs(15))[..] else {
            panic!("one")
        };
        assert_eq!(
            why,
            "/dns/charon1.invalid/tcp/3610: cannot resolve the host name: no such name; check its spelling, /etc/hosts and \
             /etc/resolv.conf"
        );
    }

    #[test]
    fn a_name_that_resolves_is_not_blamed() {
        let address = "/dns/peer/tcp/3610".parse().expect("a multiaddr");
        let of = |text: &str| cause(&address, &TransportError::Other(io::Error::other(text.to_owned())));
        assert_eq!(of("Connection refused (os error 111)"), Cause::Refused);
        assert_eq!(of("Handshake failed"), Cause::Other("Handshake failed".to_owned()));
    }

    #[test]
    fn each_cause_has_its_message() {
        let (mut unreachable, now) = absent();
        let why = |unreachable: &mut UnreachablePeers, error: DialError| {
            unreachable.dial_failed(PEER, &error);
            unreachable.0[&PEER].describe()
        };
        let address: Multiaddr = "/ip4/10.0.0.1/tcp/3610".parse().expect("a multiaddr");
        let timeout = failure("/ip4/10.0.0.1/tcp/3610", io::ErrorKind::TimedOut.into());
        assert!(why(&mut unreachable, timeout).contains("timed out"));
        let missing = io::Error::other("Relay has no reservation for destination.");
        let both = why(&mut unreachable, failure("/dns/relay.example.org/tcp/3610/p2p-circuit", missing));
        assert!(both.contains("timed out") && both.contains("not connected to this relay"), "{both}");
        let obtained = libp2p::PeerId::random();
        let other = DialError::WrongPeerId { obtained, address: address.clone() };
        assert!(why(&mut unreachable, other).contains("a node with a different key"));
        let own = DialError::LocalPeerId { address };
        assert!(why(&mut unreachable, own).contains("belongs to this node"));
        unreachable.connected(PEER, now);
        unreachable.disconnected(PEER, now);
        assert!(unreachable.0[&PEER].describe().contains("--p2p-peers"));
    }
}
