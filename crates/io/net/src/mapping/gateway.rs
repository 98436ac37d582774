//! The gateway through which this machine reaches the internet, and the types shared by all port mapping protocols.

use std::net::{Ipv4Addr, SocketAddrV4};
use std::time::Duration;

use tokio::time::Instant;

use crate::address::{Transport, is_public_ip};
use crate::route::WayOut;

/// The requested lifetime of a mapping, in seconds. Unless it is renewed, the port closes after this time, even after a crash.
pub(super) const LEASE_S: u32 = 600;

const SSDP_PORT: u16 = 1900;

/// The NAT router through which this machine reaches the internet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Gateway {
    pub(super) ip: Ipv4Addr,
    pub(super) local: Ipv4Addr,
    /// The destinations of a UPnP search: the multicast address and the router. Some routers listen only on the multicast address, and some
    /// firewalls only admit responses to a unicast request.
    pub(super) search: [SocketAddrV4; 2],
}

impl Gateway {
    /// Finds this machine's gateway. Returns `None` if the machine has a public address of its own, or if no gateway can be identified.
    pub(super) fn of_this_machine() -> Option<Gateway> {
        let way = WayOut::now()?;
        if is_public_ip(way.source.into()) {
            return None;
        }
        let ip = way.gateway?;
        let search = [Ipv4Addr::new(239, 255, 255, 250), ip].map(|ip| SocketAddrV4::new(ip, SSDP_PORT));
        Some(Gateway { ip, local: way.source, search })
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Lease {
    pub(super) transport: Transport,
    pub(super) inner: u16,
    pub(super) outer: SocketAddrV4,
    /// True if a Phalanx node requested this mapping. A port that the operator forwarded manually is used, but never changed or removed.
    pub(super) is_ours: bool,
    /// When the router granted the mapping. The mapping lasts for `lifetime_s` seconds from then.
    pub(super) granted: Instant,
    pub(super) lifetime_s: u32,
    /// The router's NAT-PMP or PCP epoch time when it granted the mapping. That clock resets when the router loses its mappings.
    pub(super) router_time_s: u32,
}

impl Lease {
    /// Returns when the lease is due for renewal, which is halfway through its lifetime (RFC 6886, section 3.3).
    pub(super) fn renewal(&self) -> Instant {
        self.granted + Duration::from_secs((self.lifetime_s.min(LEASE_S) / 2).into())
    }
}

/// The reason why a port could not be mapped. It never contains text from the router.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum Failure {
    #[error("it sent no usable response")]
    Silent,
    #[error("it does not know its public IP address")]
    NoAddress,
    #[error("the requested ports are already in use")]
    Taken,
    #[error("it returned UPnP error {0}")]
    Upnp(u16),
    #[error("it rejected the {0} request")]
    Refused(&'static str),
}
