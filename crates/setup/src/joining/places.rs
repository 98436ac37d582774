//! The addresses under which others may reach this node.

use std::net::{IpAddr, SocketAddr};

use cluster::{Enr, NodeKey};

use super::Connection;
use super::message::Member;

/// Addresses that a node announces, at most.
const MAX_ADDRESSES: usize = 4;

/// This node, as it presents itself to the others.
pub(super) fn of_this_node(key: &NodeKey, connection: &Connection) -> Member {
    let interfaces = || {
        let found = if_addrs::get_if_addrs().inspect_err(|error| tracing::debug!(%error, "no interfaces"));
        let shared =
            found.unwrap_or_default().into_iter().filter(|interface| !is_local_bridge(&interface.name));
        shared.map(|interface| interface.ip()).collect()
    };
    let addresses = addresses(connection, interfaces);
    let socket = addresses.iter().find_map(|address| address.parse().ok());
    let (ip, port) = match socket {
        Some(SocketAddr::V4(socket)) => (Some(*socket.ip()), Some(socket.port())),
        _ => (None, None),
    };
    Member { record: Enr::new(key, ip, port).to_string(), addresses, nickname: connection.nickname.clone() }
}

/// The addresses that the operator names. Otherwise those that are listened on, the public one first.
fn addresses(connection: &Connection, interfaces: impl Fn() -> Vec<IpAddr>) -> Vec<String> {
    let mut addresses = connection.external.clone();
    if addresses.is_empty() {
        let mut sockets = Vec::new();
        for socket in &connection.listen {
            if !socket.ip().is_unspecified() {
                sockets.push(*socket);
                continue;
            }
            let public = connection.public_ip.map(IpAddr::V4);
            let others = interfaces().into_iter().filter(|ip| ip.is_ipv4() == socket.is_ipv4());
            sockets.extend(public.into_iter().chain(others).map(|ip| SocketAddr::new(ip, socket.port())));
        }
        // An address of this machine alone is of use only if there is no other.
        if sockets.iter().any(|socket| is_known_elsewhere(socket.ip())) {
            sockets.retain(|socket| is_known_elsewhere(socket.ip()));
        }
        addresses.extend(sockets.iter().map(SocketAddr::to_string));
    }
    let mut once: Vec<String> = Vec::new();
    for address in addresses {
        if !once.contains(&address) && once.len() < MAX_ADDRESSES {
            once.push(address);
        }
    }
    once
}

/// Whether the interface leads only to this machine's containers or virtual machines. Other machines have the same address on theirs,
/// and would find themselves there. A bridge that an operator has named, such as `br0` or `br-lan`, may be the way out.
fn is_local_bridge(name: &str) -> bool {
    let is_id = |id: &str| id.len() == 12 && id.bytes().all(|digit| digit.is_ascii_hexdigit());
    ["docker", "podman", "cni", "flannel", "virbr", "lxcbr", "lxdbr", "incusbr"]
        .iter()
        .any(|begin| name.starts_with(begin))
        || name.strip_prefix("br-").is_some_and(is_id)
}

fn is_known_elsewhere(ip: IpAddr) -> bool {
    match ip {
        IpAddr::V4(ip) => !ip.is_loopback() && !ip.is_link_local(),
        IpAddr::V6(ip) => !ip.is_loopback() && !ip.is_unicast_link_local(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn told(listen: &str, external: &[&str], public: Option<[u8; 4]>) -> String {
        let connection = Connection {
            listen: vec![listen.parse().expect("a socket")],
            external: external.iter().map(ToString::to_string).collect(),
            public_ip: public.map(Into::into),
            ..Connection::default()
        };
        let machine =
            || ["127.0.0.1", "10.0.0.5", "fe80::1", "::1"].map(|ip| ip.parse().expect("an IP")).to_vec();
        addresses(&connection, machine).join(" ")
    }

    #[test]
    fn only_the_bridges_of_container_engines_are_local() {
        assert!(["docker0", "br-3f9a61c2e0b7", "podman1", "cni0", "virbr0"].into_iter().all(is_local_bridge));
        assert!(
            !["eth0", "enp3s0", "br0", "br-lan", "vmbr0", "wg0", "tailscale0"]
                .into_iter()
                .any(is_local_bridge)
        );
    }

    #[test]
    fn others_are_told_the_addresses_that_they_can_use() {
        assert_eq!(told("0.0.0.0:3610", &[], None), "10.0.0.5:3610");
        assert_eq!(told("0.0.0.0:3610", &[], Some([198, 51, 100, 7])), "198.51.100.7:3610 10.0.0.5:3610");
        assert_eq!(
            told("0.0.0.0:3610", &["node.example.org:1"], Some([198, 51, 100, 7])),
            "node.example.org:1"
        );
        assert_eq!(told("127.0.0.1:3610", &[], Some([198, 51, 100, 7])), "127.0.0.1:3610");
    }
}
