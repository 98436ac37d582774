//! Determines the addresses that this node announces to other operators, and gives advice if they may be unreachable.

use std::net::{IpAddr, Ipv6Addr, SocketAddr, SocketAddrV4};

use cluster::{Enr, NodeKey};
use net::{Mapping, is_known_elsewhere, is_public_ip};

use super::Connection;
use super::message::Member;

/// Maximum number of addresses that a node announces, because each one lengthens the invitation text that other operators paste to join the
/// cluster. `MAX_IPV6` limits the IPv6 ones.
const MAX_ADDRESSES: usize = 6;
const MAX_IPV6: usize = 2;

/// Builds this node's description for the other operators: its ENR, addresses and nickname.
pub(super) fn of_this_node(key: &NodeKey, connection: &Connection) -> Member {
    let addresses = addresses(connection, &interfaces());
    let (ip, port) =
        lasting_address(connection, &addresses).map(|socket| (*socket.ip(), socket.port())).unzip();
    Member { record: Enr::new(key, ip, port).to_string(), addresses, nickname: connection.nickname.clone() }
}

/// Picks the IPv4 address for the node's ENR, which cannot change once signed. If external addresses are configured, only those are
/// considered. So if they are all host names, this returns `None` rather than a local address.
fn lasting_address(connection: &Connection, addresses: &[String]) -> Option<SocketAddrV4> {
    let candidates = if connection.external.is_empty() { addresses } else { &connection.external };
    candidates.iter().find_map(|address| address.parse().ok())
}

/// Returns a message that tells this node's operator which network addresses will be shared with the other operators. Returns `None` if no
/// other machine can use those addresses.
pub fn publication(connection: &Connection) -> Option<String> {
    publication_of(connection, &addresses(connection, &interfaces()))
}

fn publication_of(connection: &Connection, addresses: &[String]) -> Option<String> {
    let is_local =
        |address: &String| address.parse::<SocketAddr>().is_ok_and(|socket| !is_known_elsewhere(socket.ip()));
    if addresses.iter().all(is_local) {
        return None;
    }
    let mut text =
        format!("Your node will share these addresses with the other operators: {}.", addresses.join(", "));
    if let Some(lasting) = lasting_address(connection, addresses) {
        text.push_str(&format!(" {} will be stored permanently in the cluster lock.", lasting.ip()));
    }
    if connection.external.is_empty() {
        text.push_str(" To publish a different address, press Ctrl-C and pass it with --p2p-external-ip or --p2p-external-hostname.");
    }
    Some(text)
}

/// Returns advice for the operator who creates a cluster, if the invited operators may be unable to reach this node, for example because it
/// is behind a router. This is only a guess, because this machine cannot test whether its port is reachable from outside.
pub(super) fn advice(connection: &Connection) -> Option<String> {
    advice_with(connection, &interfaces())
}

fn advice_with(connection: &Connection, interfaces: &[IpAddr]) -> Option<String> {
    let own = listened(&Connection { public_ip: None, ..connection.clone() }, interfaces);
    let port = own.iter().find(|socket| is_known_elsewhere(socket.ip()))?.port();
    // A public IPv6 address says little, since routers filter IPv6 too, and not every operator has it.
    if !connection.relays.is_empty() || own.iter().any(|socket| socket.is_ipv4() && is_public_ip(socket.ip()))
    {
        return None;
    }
    let router = match &connection.mapping {
        Mapping::None => "This machine is behind a router or a VPN.".to_owned(),
        Mapping::Refused(why) => {
            format!("This machine is behind a router that did not forward the port automatically: {why}.")
        }
        Mapping::Translated(ip) => {
            return Some(behind_provider(&format!("has the private IP address {ip}"), port));
        }
        Mapping::NoAddress => return Some(behind_provider("reports no public IP address", port)),
        Mapping::Open { ip, tcp, .. } => format!(
            "Your router reports that it forwards {ip}:{tcp} to this machine. Check this machine's firewall."
        ),
    };
    let reach = if own.iter().any(|socket| is_public_ip(socket.ip())) {
        "on the local network and over IPv6"
    } else {
        "on the local network"
    };
    let lacks_address = if lacks_public_address(connection) {
        format!(
            "Its public IPv4 address is unknown, so the invitations only work {reach}. For operators elsewhere, run the command again \
             with --p2p-external-ip or --p2p-external-hostname and send the new invitations. "
        )
    } else {
        String::new()
    };
    Some(format!(
        "{router} {lacks_address}If the others see that your node is not responding, {}",
        ways_out(&format!("forward port {port} (TCP and UDP) to this machine on your router"))
    ))
}

/// Returns a message that tells the operator how to create a cluster if their router is itself behind a NAT. `symptom` completes the
/// sentence "Your router …", for example with "reports no public IP address".
fn behind_provider(symptom: &str, port: u16) -> String {
    format!(
        "Your router {symptom}, so you are behind your ISP's NAT (CGNAT) or a second router. Port forwarding does not work behind \
         CGNAT: let an operator with an open port create the cluster, create it with a P2P relay in --p2p-relays, or ask your ISP for \
         a public IPv4 address. If you have a second router, forward port {port} (TCP and UDP) there too, and pass its address with \
         --p2p-external-ip"
    )
}

/// Returns true if the node already knows that remote operators cannot reach it over IPv4.
pub(super) fn is_surely_unreachable(connection: &Connection) -> bool {
    let is_translated = matches!(connection.mapping, Mapping::Translated(_) | Mapping::NoAddress);
    lacks_public_address(connection) || (is_translated && connection.external.is_empty())
}

fn lacks_public_address(connection: &Connection) -> bool {
    connection.public_ip.is_none() && connection.external.is_empty() && mapped(connection).is_none()
}

fn mapped(connection: &Connection) -> Option<SocketAddr> {
    if let Mapping::Open { ip, tcp, .. } = connection.mapping { Some((ip, tcp).into()) } else { None }
}

/// Lists the possible fixes when the creator's node is unreachable. The list starts with `forward`, the advice to forward a port. The
/// caller supplies that text because it differs for the creator and the invitees.
pub(super) fn ways_out(forward: &str) -> String {
    format!(
        "{forward}, let an operator with an open port create the cluster, or create it with a P2P relay in --p2p-relays"
    )
}

/// Returns the IP addresses of this machine that may be announced to other operators. A public address is included only if outgoing traffic
/// already reveals it. So a machine behind a VPN does not disclose its home address.
fn interfaces() -> Vec<IpAddr> {
    let found = if_addrs::get_if_addrs()
        .inspect_err(|error| tracing::debug!(%error, "Failed to list network interfaces"));
    let shared = found.unwrap_or_default().into_iter().filter(|interface| !is_local_bridge(&interface.name));
    let mut all: Vec<IpAddr> = shared.map(|interface| interface.ip()).collect();
    let exposure = net::Exposure::now([]);
    all.retain(|ip| exposure.allows(*ip));
    let passing = passing_addresses(&std::fs::read_to_string("/proc/self/net/if_inet6").unwrap_or_default());
    all.sort_by_key(|ip| (ip.is_ipv6(), ip.is_ipv6() && !is_public_ip(*ip), passing.contains(ip)));
    all
}

/// Returns the temporary and deprecated addresses in Linux's IPv6 address table. Such addresses disappear within days.
fn passing_addresses(table: &str) -> Vec<IpAddr> {
    const TEMPORARY_OR_DEPRECATED: u32 = 0x01 | 0x20;
    let passing = |line: &str| {
        let mut columns = line.split_whitespace();
        let address = u128::from_str_radix(columns.next()?, 16).ok()?;
        let flags = u32::from_str_radix(columns.nth(3)?, 16).ok()?;
        if flags & TEMPORARY_OR_DEPRECATED != 0 { Some(Ipv6Addr::from_bits(address).into()) } else { None }
    };
    table.lines().filter_map(passing).collect()
}

/// Returns the addresses that the node listens on. A wildcard such as `0.0.0.0` is expanded to the machine's own IP addresses, with public
/// ones first.
fn listened(connection: &Connection, interfaces: &[IpAddr]) -> Vec<SocketAddr> {
    let public = if connection.external.is_empty() { connection.public_ip.map(IpAddr::V4) } else { None };
    let of_listener = |socket: &SocketAddr| {
        let of_ipv6 = interfaces.iter().filter(|ip| ip.is_ipv6() && is_known_elsewhere(**ip)).take(MAX_IPV6);
        let mut others: Vec<IpAddr> =
            interfaces.iter().filter(|ip| ip.is_ipv4()).chain(of_ipv6).copied().collect();
        others.sort_by_key(|ip| !is_public_ip(*ip));
        if socket.ip().is_unspecified() {
            public.into_iter().chain(others).map(|ip| SocketAddr::new(ip, socket.port())).collect()
        } else {
            vec![*socket]
        }
    };
    connection.listen.iter().flat_map(of_listener).collect()
}

/// Returns the addresses to announce: the configured external ones, then the listen addresses. The latter are needed because many routers
/// do not support NAT hairpinning for peers on the same LAN.
fn addresses(connection: &Connection, interfaces: &[IpAddr]) -> Vec<String> {
    let mut sockets = listened(connection, interfaces);
    // The same port at the router's address is only a guess, and may lead to a housemate. Another address stays, in case the router lies.
    if let Some(mapped) = mapped(connection) {
        sockets.retain(|socket| socket.ip() != mapped.ip());
        sockets.insert(0, mapped);
    }
    // An operator who names an address wants no other public one known. The router may have given the named one another port.
    if !connection.external.is_empty() {
        let named: Vec<SocketAddr> =
            connection.external.iter().filter_map(|address| address.parse().ok()).collect();
        let is_chosen = |ip: IpAddr| named.iter().chain(&connection.listen).any(|socket| socket.ip() == ip);
        sockets.retain(|socket| !is_public_ip(socket.ip()) || is_chosen(socket.ip()));
    }
    // An address of this machine alone is of use only if there is no other.
    if !connection.external.is_empty() || sockets.iter().any(|socket| is_known_elsewhere(socket.ip())) {
        sockets.retain(|socket| is_known_elsewhere(socket.ip()));
    }
    // Container engines hand out 172.16.0.0/12, where other operators would find their own containers.
    let is_of_container = |socket: &SocketAddr| matches!(socket.ip(), IpAddr::V4(ip) if ip.is_private() && ip.octets()[0] == 172);
    sockets.retain(|socket| connection.external.is_empty() || !is_of_container(socket));
    let addresses = connection.external.iter().cloned().chain(sockets.iter().map(SocketAddr::to_string));
    let mut once: Vec<String> = Vec::new();
    for address in addresses {
        if !once.contains(&address) && once.len() < MAX_ADDRESSES {
            once.push(address);
        }
    }
    once
}

/// Returns true if `name` looks like a bridge for this machine's containers or virtual machines, such as `docker0`. Peers cannot use such a
/// bridge's IP address, which may even lead to a bridge on their own machine.
///
/// Returns false for a manually named bridge such as `br0` or `br-lan`, which may be the real uplink.
fn is_local_bridge(name: &str) -> bool {
    let is_id = |id: &str| id.len() == 12 && id.bytes().all(|digit| digit.is_ascii_hexdigit());
    ["docker", "podman", "cni", "flannel", "virbr", "lxcbr", "lxdbr", "incusbr"]
        .iter()
        .any(|begin| name.starts_with(begin))
        || name.strip_prefix("br-").is_some_and(is_id)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reported(listen: &str, external: &[&str], public: Option<[u8; 4]>) -> String {
        let connection = Connection {
            listen: vec![listen.parse().expect("a socket")],
            external: external.iter().map(ToString::to_string).collect(),
            public_ip: public.map(Into::into),
            ..Connection::default()
        };
        let machine =
            ["127.0.0.1", "10.0.0.5", "172.18.0.2", "fe80::1", "::1"].map(|ip| ip.parse().expect("an IP"));
        addresses(&connection, &machine).join(" ")
    }

    #[test]
    fn only_a_first_operator_behind_a_router_is_advised() {
        let advice = |listen: &str, interface: &str, change: fn(&mut Connection)| {
            let mut connection =
                Connection { listen: vec![listen.parse().expect("a socket")], ..Connection::default() };
            change(&mut connection);
            advice_with(&connection, &[interface.parse().expect("an IP")]).unwrap_or_default()
        };
        let known = advice("0.0.0.0:7", "192.168.1.5", |it| it.public_ip = Some([198, 51, 100, 7].into()));
        assert!(
            known.contains("forward port 7 (TCP and UDP)")
                && known.contains("--p2p-relays")
                && !known.contains("external"),
            "{known}"
        );
        assert!(advice("0.0.0.0:7", "100.64.1.2", |_| ()).contains("--p2p-external-ip"));
        assert!(
            !advice("0.0.0.0:7", "10.0.0.5", |it| it.external = vec!["a.example:7".into()])
                .contains("external")
        );
        assert_eq!(advice("0.0.0.0:7", "198.51.100.7", |_| ()), "");
        assert_eq!(advice("127.0.0.1:7", "10.0.0.5", |_| ()), "");
        assert_eq!(
            advice("0.0.0.0:7", "10.0.0.5", |it| it.relays = vec!["http://a".parse().expect("a relay")]),
            ""
        );
    }

    #[test]
    fn an_address_for_all_interfaces_names_both_ip_versions() {
        let machine = ["127.0.0.1", "10.0.0.5", "2001:db8::1", "2001:db8::2", "2001:db8::3", "::1"]
            .map(|ip| ip.parse().expect("an IP"));
        for listen in ["0.0.0.0:7", "[::]:7"] {
            let connection =
                Connection { listen: vec![listen.parse().expect("a socket")], ..Connection::default() };
            assert_eq!(
                addresses(&connection, &machine),
                ["[2001:db8::1]:7", "[2001:db8::2]:7", "10.0.0.5:7"]
            );
            assert!(
                advice_with(&connection, &machine)
                    .expect("advice")
                    .contains("only work on the local network and over IPv6")
            );
        }
        let table = "20010db8000000000000000000000001 02 40 00 01 eth0\n20010db8000000000000000000000002 02 40 00 80 eth0\n\
                     20010db8000000000000000000000003 02 40 00 20 eth0\n";
        assert_eq!(passing_addresses(table), [machine[2], machine[4]]);
    }

    #[test]
    fn the_address_that_the_router_names_displaces_none_but_the_guess_at_its_port() {
        let reported = |external: &[&str], public: [u8; 4]| {
            let connection = Connection {
                listen: vec!["0.0.0.0:7".parse().expect("a socket")],
                external: external.iter().map(ToString::to_string).collect(),
                public_ip: Some(public.into()),
                mapping: Mapping::Open { ip: [192, 0, 2, 1].into(), tcp: 8, udp: None },
                ..Connection::default()
            };
            addresses(&connection, &[[10, 0, 0, 5].into()]).join(" ")
        };
        assert_eq!(reported(&[], [192, 0, 2, 1]), "192.0.2.1:8 10.0.0.5:7");
        assert_eq!(reported(&[], [192, 0, 2, 2]), "192.0.2.1:8 192.0.2.2:7 10.0.0.5:7");
        assert_eq!(reported(&["a.example:7"], [192, 0, 2, 1]), "a.example:7 10.0.0.5:7");
        assert_eq!(reported(&["192.0.2.1:7"], [192, 0, 2, 2]), "192.0.2.1:7 192.0.2.1:8 10.0.0.5:7");
    }

    #[test]
    fn a_named_address_replaces_those_of_ipv6_too_and_the_operator_reads_what_is_published() {
        let machine = ["10.0.0.5", "2001:db8::1"].map(|ip| ip.parse().expect("an IP"));
        let listen = vec!["0.0.0.0:7".parse().expect("a socket")];
        let connection =
            Connection { listen, external: vec!["192.0.2.9:7".to_owned()], ..Connection::default() };
        assert_eq!(
            publication_of(&connection, &addresses(&connection, &machine)).expect("there are addresses"),
            "Your node will share these addresses with the other operators: 192.0.2.9:7, 10.0.0.5:7. 192.0.2.9 will be stored \
             permanently in the cluster lock."
        );
        assert_eq!(publication_of(&Connection::default(), &["127.0.0.1:7".to_owned()]), None);
    }

    #[test]
    fn behind_a_provider_the_advice_says_that_forwarding_does_not_help() {
        for mapping in [Mapping::NoAddress, Mapping::Translated([192, 0, 0, 2].into())] {
            let listen = vec!["0.0.0.0:7".parse().expect("a socket")];
            let connection = Connection {
                listen,
                mapping,
                public_ip: Some([192, 0, 2, 1].into()),
                ..Connection::default()
            };
            let advice = advice_with(&connection, &[[10, 0, 0, 5].into()]).expect("there is advice");
            assert!(
                advice.contains("Port forwarding does not work behind CGNAT")
                    && is_surely_unreachable(&connection),
                "{advice}"
            );
        }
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
    fn others_are_sent_the_addresses_that_they_can_use() {
        assert_eq!(reported("0.0.0.0:3610", &[], None), "10.0.0.5:3610 172.18.0.2:3610");
        assert_eq!(
            reported("0.0.0.0:3610", &[], Some([198, 51, 100, 7])),
            "198.51.100.7:3610 10.0.0.5:3610 172.18.0.2:3610"
        );
        assert_eq!(
            reported("0.0.0.0:3610", &["node.example.org:1"], Some([198, 51, 100, 7])),
            "node.example.org:1 10.0.0.5:3610"
        );
        assert_eq!(reported("127.0.0.1:3610", &[], Some([198, 51, 100, 7])), "127.0.0.1:3610");
    }
}
