//! Finds the route by which this machine reaches the internet, to decide which of its IP addresses a node may publish.
//!
//! Behind a VPN, publishing the home IP address would undo the VPN's privacy. So a node only publishes addresses that its outgoing traffic
//! already reveals.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, UdpSocket};

use libp2p::Multiaddr;

use crate::address::{ip_of, is_public_ip};

/// Stand-ins for an arbitrary internet host in route lookups. They are reserved for documentation, and no packet is sent to them.
const ANY_IPV4: Ipv4Addr = Ipv4Addr::new(203, 0, 113, 77);
const ANY_IPV6: Ipv6Addr = Ipv6Addr::new(0x2001, 0xdb8, 0xffff, 0xffff, 0, 0, 0, 1);

/// The public IP addresses that this machine may announce to peers and relays. These are the addresses that its outgoing traffic already
/// reveals to any server, and the listen addresses that the operator chose. Any other address, such as a home IP address behind a VPN,
/// stays secret.
#[derive(Clone, Debug, Default)]
pub struct Exposure {
    shown: Vec<IpAddr>,
}

impl Exposure {
    /// Returns the public IP addresses that this machine may announce to peers and relays: those of the interfaces that its outgoing
    /// traffic currently uses, plus `chosen`, the listen addresses that the operator configured.
    pub fn now(chosen: impl IntoIterator<Item = IpAddr>) -> Exposure {
        let found = if_addrs::get_if_addrs().unwrap_or_default();
        let interfaces: Vec<(&str, IpAddr)> = found.iter().map(|one| (one.name.as_str(), one.ip())).collect();
        let sources: Vec<IpAddr> =
            [ANY_IPV4.into(), ANY_IPV6.into()].into_iter().filter_map(source_towards).collect();
        let mut shown = on_the_way_out(&interfaces, &sources);
        shown.extend(chosen);
        Exposure { shown }
    }

    /// Returns the public IP addresses that this machine may announce to peers and relays: those of the interfaces that its outgoing
    /// traffic currently uses, plus those in `listen`, which the operator configured.
    pub(crate) fn of_listener(listen: &[Multiaddr]) -> Exposure {
        Exposure::now(listen.iter().filter_map(ip_of))
    }

    /// Returns true if `ip`, one of this machine's addresses, may be announced to peers and relays. A public address is allowed only if
    /// outgoing traffic already reveals it, or the operator chose it. A private address is always allowed, because it does not reveal a
    /// location.
    pub fn allows(&self, ip: IpAddr) -> bool {
        !is_public_ip(ip) || self.shown.contains(&ip)
    }

    pub(crate) fn allows_address(&self, address: &Multiaddr) -> bool {
        ip_of(address).is_none_or(|ip| self.allows(ip))
    }
}

/// Returns all addresses of the network interfaces that carry outgoing traffic. `sources` holds the source addresses of that traffic, and
/// serves to identify the interfaces.
///
/// The IP versions are treated separately. For example, if `sources` has just one IPv6 address of `eth0`, the result has all IPv6 addresses
/// of `eth0`, but no IPv4 address.
fn on_the_way_out(interfaces: &[(&str, IpAddr)], sources: &[IpAddr]) -> Vec<IpAddr> {
    let is_way_out = |name: &str, ip: &IpAddr| {
        let mut of_version = sources.iter().filter(|source| source.is_ipv4() == ip.is_ipv4());
        of_version.any(|source| interfaces.contains(&(name, *source)))
    };
    let mut shown = Vec::new();
    for (name, ip) in interfaces {
        if is_way_out(name, ip) {
            shown.push(*ip);
        }
    }
    shown
}

/// Returns the source address that the system would use to reach `host`. Connecting a UDP socket applies all routing rules without sending
/// anything.
fn source_towards(host: IpAddr) -> Option<IpAddr> {
    let any: IpAddr =
        if host.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
    let socket = UdpSocket::bind((any, 0)).ok()?;
    socket.connect((host, 9)).ok()?;
    Some(socket.local_addr().ok()?.ip())
}

/// The route of this machine's outgoing IPv4 traffic: its source address, its gateway, and whether it appears to use a VPN.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct WayOut {
    /// The source address of outgoing IPv4 packets.
    pub(crate) source: Ipv4Addr,
    /// The next-hop router. `None` if Linux's main routing table lists none for the outgoing interface, as with a VPN tunnel that has no
    /// gateway or uses its own routing table.
    pub(crate) gateway: Option<Ipv4Addr>,
    /// True if this machine appears to use a VPN, because its IPv4 traffic to the internet goes through a tunnel or bypasses the default
    /// route. `is_tunnelled` returns this value.
    is_detour: bool,
}

/// The network interface through which this machine's internet traffic leaves. It is found by looking up which interface has that traffic's
/// source IP address.
struct Exit {
    name: String,
    is_tunnel: bool,
}

impl WayOut {
    pub(crate) fn now() -> Option<WayOut> {
        let table = std::fs::read_to_string("/proc/self/net/route").ok()?;
        let IpAddr::V4(source) = source_towards(ANY_IPV4.into())? else { return None };
        let interfaces = if_addrs::get_if_addrs().ok()?;
        let interface = interfaces.iter().find(|interface| interface.ip() == source)?;
        // A second address of an interface may have a name such as `eth0:1`.
        let name = interface.name.split(':').next()?.to_owned();
        Some(WayOut::of(&table, source, &Exit { name, is_tunnel: interface.is_p2p() }))
    }

    /// Determines how this machine's traffic reaches the internet. `table` is the text of Linux's main routing table. `source` and `exit`
    /// are the address and the interface that outgoing traffic actually uses.
    ///
    /// Looks up the table's route to an arbitrary internet address, and sets `is_detour` if there is any sign of a VPN:
    ///
    /// - `exit` is a tunnel, or the route has no gateway.
    /// - The route is not the default route. OpenVPN overrides the default with two `/1` routes.
    /// - The route does not use `exit`. wg-quick and Tailscale bypass the table with a policy rule.
    fn of(table: &str, source: Ipv4Addr, exit: &Exit) -> WayOut {
        let routes = table.lines().filter_map(Route::parse);
        let matching = routes.filter(|route| ANY_IPV4 & route.mask == route.destination);
        let best = matching.min_by_key(|route| (std::cmp::Reverse(route.mask), route.metric));
        match best {
            Some(route) if route.interface == exit.name && !route.gateway.is_unspecified() => {
                let is_default_route = route.mask.is_unspecified();
                WayOut {
                    source,
                    gateway: Some(route.gateway),
                    is_detour: exit.is_tunnel || !is_default_route,
                }
            }
            _ => WayOut { source, gateway: None, is_detour: true },
        }
    }
}

/// Returns true if this machine appears to use a VPN, because its IPv4 traffic goes through a tunnel or bypasses the default route.
///
/// In that case, do not take this node's public IP address from another machine, such as the beacon node's. That machine may be outside the
/// VPN, and report the address that the VPN hides.
pub fn is_tunnelled() -> bool {
    WayOut::now().is_some_and(|way| way.is_detour)
}

/// One row of Linux's IPv4 routing table.
struct Route<'a> {
    interface: &'a str,
    destination: Ipv4Addr,
    gateway: Ipv4Addr,
    metric: u32,
    mask: Ipv4Addr,
}

impl Route<'_> {
    fn parse(line: &str) -> Option<Route<'_>> {
        let address = |hex: &str| Some(Ipv4Addr::from(u32::from_str_radix(hex, 16).ok()?.to_ne_bytes()));
        let columns: Vec<&str> = line.split_whitespace().collect();
        let [interface, destination, gateway, _flags, _references, _uses, metric, mask, ..] = columns[..]
        else {
            return None;
        };
        Some(Route {
            interface,
            destination: address(destination)?,
            gateway: address(gateway)?,
            metric: metric.parse().ok()?,
            mask: address(mask)?,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOME: [u8; 4] = [192, 168, 1, 1];
    const VPN: [u8; 4] = [10, 8, 0, 1];

    fn route(interface: &str, to: [u8; 4], gateway: [u8; 4], metric: u32) -> String {
        // A default route and a route to the upper half both have their destination as their mask.
        let [to, gateway] = [to, gateway].map(|ip| format!("{:08X}", u32::from_ne_bytes(ip)));
        format!("{interface}\t{to}\t{gateway}\t0003\t0\t0\t{metric}\t{to}\t0\t0\t0\n")
    }

    /// The gateway, and whether the way is a detour, if traffic leaves through this interface.
    fn way(routes: &[&String], exit: &str) -> (Option<[u8; 4]>, bool) {
        let mut table =
            "Iface\tDestination\tGateway \tFlags\tRefCnt\tUse\tMetric\tMask\t\tMTU\tWindow\tIRTT\n"
                .to_owned();
        table.extend(routes.iter().map(|route| route.as_str()));
        let way = WayOut::of(
            &table,
            Ipv4Addr::LOCALHOST,
            &Exit { name: exit.to_owned(), is_tunnel: exit == "tun0" },
        );
        (way.gateway.map(|gateway| gateway.octets()), way.is_detour)
    }

    #[test]
    fn the_gateway_is_the_one_through_which_traffic_really_leaves() {
        let (all, upper_half) = ([0; 4], [128, 0, 0, 0]);
        let home = route("eth0", all, HOME, 100);
        assert_eq!(way(&[&home], "eth0"), (Some(HOME), false));
        assert_eq!(
            way(&[&route("wwan0", all, [192, 168, 8, 1], 700), &home], "eth0"),
            (Some(HOME), false),
            "a spare line"
        );
        assert_eq!(way(&[&home], "tun0"), (None, true), "the rule of wg-quick or Tailscale");
        assert_eq!(way(&[&home, &route("tun0", upper_half, VPN, 0)], "tun0"), (Some(VPN), true), "OpenVPN");
        assert_eq!(
            way(&[&route("tun0", all, VPN, 0)], "tun0"),
            (Some(VPN), true),
            "a replaced default route"
        );
        assert_eq!(
            way(&[&route("tun0", all, [0; 4], 0)], "tun0"),
            (None, true),
            "a tunnel without a gateway"
        );
        let appliance = [192, 168, 1, 9];
        assert_eq!(
            way(&[&home, &route("eth0", upper_half, appliance, 0)], "eth0"),
            (Some(appliance), true),
            "another machine's VPN"
        );
    }

    #[test]
    fn a_public_address_is_shown_only_if_traffic_of_its_version_leaves_through_its_interface() {
        let ip = |text: &str| text.parse::<IpAddr>().expect("an address");
        let all = [
            ("eth0", "198.51.100.7"),
            ("eth0", "2001:db8::1"),
            ("eth0", "2001:db8::2"),
            ("wg0", "10.8.0.2"),
            ("wg0", "fd00::2"),
        ];
        let interfaces = all.map(|(name, address)| (name, ip(address)));
        let public = |sources: &[&str]| {
            let sources: Vec<IpAddr> = sources.iter().map(|source| ip(source)).collect();
            on_the_way_out(&interfaces, &sources).into_iter().filter(|ip| is_public_ip(*ip)).count()
        };
        assert_eq!(public(&["198.51.100.7", "2001:db8::2"]), 3);
        assert_eq!(public(&["10.8.0.2", "fd00::2"]), 0);
        assert_eq!(public(&["10.8.0.2"]), 0, "the VPN blocks IPv6");
        assert_eq!(public(&["10.8.0.2", "2001:db8::2"]), 2, "the VPN lets IPv6 pass it by");
        assert_eq!(public(&[]), 0, "the VPN is down, and its kill switch has removed all routes");
    }
}
