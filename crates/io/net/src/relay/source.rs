//! Parses relay settings, and the addresses that relays publish over HTTP.

use std::fmt;
use std::str::FromStr;

use cluster::{Enr, NodePublicKey};
use libp2p::multiaddr::Protocol;
use libp2p::{Multiaddr, PeerId};
use reqwest::Url;

use super::RelayInfo;
use crate::address::{is_dialable, tcp_address};
use crate::peer_map::peer_id;

/// Maximum number of addresses kept per relay.
const ADDRESSES: usize = 8;

/// A relay as the operator configures it: a multiaddr, or a URL at which to look one up.
#[derive(Clone, PartialEq, Eq)]
pub enum RelaySource {
    /// A multiaddr that ends with the relay's peer ID.
    Address(Multiaddr),
    /// A URL that returns the relay's addresses.
    Url(Url),
}

#[derive(Debug, thiserror::Error)]
pub enum RelaySourceError {
    /// The text is neither an HTTP(S) URL nor a multiaddr that ends with a peer ID.
    #[error("a relay must be a URL (https://…) or a multiaddr that ends with /p2p/ and the relay's peer ID")]
    Form,
    #[error(
        "a relay address must use TCP or QUIC: /dns/HOST/tcp/PORT/p2p/ID or /dns/HOST/udp/PORT/quic-v1/p2p/ID"
    )]
    Transport,
}

impl RelaySource {
    /// Returns true if this relay is configured as a multiaddr whose peer ID belongs to `key`. Always false for a relay that is configured
    /// by URL.
    pub fn is_node(&self, key: &NodePublicKey) -> bool {
        matches!(self, RelaySource::Address(address) if split(address).is_some_and(|(id, _)| id == peer_id(key)))
    }
}

impl FromStr for RelaySource {
    type Err = RelaySourceError;

    fn from_str(text: &str) -> Result<RelaySource, RelaySourceError> {
        if !text.starts_with('/') {
            let url = Url::parse(text).map_err(|_| RelaySourceError::Form)?;
            let is_web = matches!(url.scheme(), "http" | "https") && url.has_host();
            return if is_web { Ok(RelaySource::Url(url)) } else { Err(RelaySourceError::Form) };
        }
        let address: Multiaddr = text.parse().map_err(|_| RelaySourceError::Form)?;
        let (_, place) = split(&address).ok_or(RelaySourceError::Form)?;
        if !is_dialable(&place) {
            return Err(RelaySourceError::Transport);
        }
        Ok(RelaySource::Address(address))
    }
}

/// Omits a URL's path, user name and password, which may be secret.
impl fmt::Display for RelaySource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            RelaySource::Address(address) => address.fmt(f),
            RelaySource::Url(url) => f.write_str(&url.origin().ascii_serialization()),
        }
    }
}

impl fmt::Debug for RelaySource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// Converts a multiaddr to a `RelayInfo`. Returns `None` if it does not end with a peer ID.
pub(super) fn from_address(address: &Multiaddr) -> Option<RelayInfo> {
    let (id, place) = split(address)?;
    Some(RelayInfo { id, addresses: vec![place] })
}

/// Parses a relay's HTTP response, which is a JSON list of multiaddrs or a node record (ENR).
///
/// One server is one relay, so only the first peer ID in a list is used, with those of its addresses that this node can dial.
pub(super) fn from_response(response: &[u8]) -> Result<RelayInfo, &'static str> {
    let text = std::str::from_utf8(response).map_err(|_| "the response is not text")?.trim();
    if text.starts_with("enr:") {
        let enr: Enr = text.parse().map_err(|_| "the relay's node record (ENR) is invalid")?;
        let socket = enr.ip.zip(enr.tcp).ok_or("the relay's node record (ENR) has no address")?;
        return Ok(RelayInfo { id: peer_id(&enr.public_key), addresses: vec![tcp_address(socket.into())] });
    }
    let list: Vec<String> = serde_json::from_str(text)
        .map_err(|_| "the response is neither an address list nor a node record (ENR)")?;
    let known = list.iter().filter_map(|address| split(&address.parse().ok()?));
    let mut known = known.filter(|(_, address)| is_dialable(address)).peekable();
    let id = known.peek().ok_or("the relay listed no address that this node can dial")?.0;
    let addresses = known.filter(|(other, _)| *other == id).map(|(_, address)| address);
    Ok(RelayInfo { id, addresses: addresses.take(ADDRESSES).collect() })
}

fn split(address: &Multiaddr) -> Option<(PeerId, Multiaddr)> {
    let mut place = address.clone();
    match place.pop() {
        Some(Protocol::P2p(id)) => Some((id, place)),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use super::*;

    const ID: &str = "16Uiu2HAmCge1MCtSGYsadDPDm1Su5nNBDnjiJvEyiuLBmXUwQVL5";

    fn error(text: &str) -> String {
        text.parse::<RelaySource>().expect_err(text).to_string()
    }

    #[test]
    fn a_relay_is_a_url_or_an_address_with_its_identity() {
        for text in [
            "https://0.relay.example.org",
            "http://127.0.0.1:3640/enr",
            &format!("/ip4/10.0.0.1/tcp/3610/p2p/{ID}"),
            &format!("/dns/relay.example.org/udp/3630/quic-v1/p2p/{ID}"),
        ] {
            assert!(text.parse::<RelaySource>().is_ok(), "{text}");
        }
        for text in ["", "relay.example.org", "ftp://a.example.org", "/ip4/10.0.0.1/tcp/3610", "/nonsense"] {
            assert!(error(text).contains("ends with /p2p/"), "{text}");
        }
        assert!(error(&format!("/ip4/10.0.0.1/tcp/1/ws/p2p/{ID}")).contains("TCP or QUIC"));
    }

    #[test]
    fn a_url_is_shown_without_what_may_be_secret() {
        let relay: RelaySource = "https://me:password@relay.example.org/token?key=1".parse().expect("a URL");
        assert_eq!(relay.to_string(), "https://relay.example.org");
        assert_eq!(format!("{relay:?}"), "https://relay.example.org");
    }

    #[test]
    fn a_list_of_addresses_names_one_relay() {
        let other = "16Uiu2HAmJb2e28qXXxZaC9YknjEQpVHVRWW4JFjAWnHUpd57pcPG";
        let list = serde_json::json!([
            format!("/ip4/10.0.0.1/tcp/80/ws/p2p/{ID}"),
            "nonsense",
            format!("/ip4/10.0.0.1/tcp/3610/p2p/{ID}"),
            format!("/ip4/10.0.0.2/tcp/3610/p2p/{other}"),
            format!("/ip4/10.0.0.1/udp/3630/quic-v1/p2p/{ID}"),
        ]);
        let relay = from_response(list.to_string().as_bytes()).expect("a relay");
        assert_eq!(relay.id.to_string(), ID);
        let addresses: Vec<String> = relay.addresses.iter().map(Multiaddr::to_string).collect();
        assert_eq!(addresses, ["/ip4/10.0.0.1/tcp/3610", "/ip4/10.0.0.1/udp/3630/quic-v1"]);
    }

    #[test]
    fn no_more_addresses_are_kept_than_the_limit() {
        let many: Vec<String> = (1..1000).map(|port| format!("/ip4/10.0.0.1/tcp/{port}/p2p/{ID}")).collect();
        let response = serde_json::to_vec(&many).expect("JSON");
        assert_eq!(from_response(&response).expect("a relay").addresses.len(), ADDRESSES);
    }

    #[test]
    fn a_node_record_names_a_relay() {
        let key = cluster::NodeKey::from_bytes(&[1; 32]).expect("a key");
        let record = |ip| Enr::new(&key, ip, Some(3610)).to_string();
        let relay = from_response(format!("{}\n", record(Some(Ipv4Addr::new(10, 0, 0, 1)))).as_bytes());
        let expected = "/ip4/10.0.0.1/tcp/3610".parse().expect("an address");
        assert_eq!(relay, Ok(RelayInfo { id: peer_id(&key.public_key()), addresses: vec![expected] }));
        assert_eq!(
            from_response(record(None).as_bytes()),
            Err("the relay's node record (ENR) has no address")
        );
    }

    #[test]
    fn other_responses_are_refused() {
        for response in
            [&b""[..], b"[]", b"{}", b"<html>", b"enr:x", b"[1]", b"\xff", b"[\"/ip4/10.0.0.1/tcp/1\"]"]
        {
            assert!(from_response(response).is_err(), "{response:?}");
        }
    }
}
