//! The router through which this machine reaches the internet, and what is common to all requests to it.

use std::net::{Ipv4Addr, SocketAddrV4};
use std::time::Duration;

use tokio::time::Instant;

use crate::address::{Transport, is_public_ip};
use crate::route::WayOut;

/// How long a router keeps a mapping that is not renewed, in seconds. So the port closes also after a crash.
pub(super) const LEASE_S: u32 = 600;

/// The port of UPnP's discovery.
const SSDP_PORT: u16 = 1900;

/// A router with this machine behind it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Gateway {
    pub(super) ip: Ipv4Addr,
    /// This machine's address in the router's network.
    pub(super) local: Ipv4Addr,
    /// Where a search for UPnP goes. Some routers hear only the multicast address, and some firewalls let only a direct answer in.
    pub(super) search: [SocketAddrV4; 2],
}

impl Gateway {
    /// `None` if the machine has a public address of its own, or if its traffic passes no router that it can name.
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

/// A port that the router passes on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Lease {
    pub(super) transport: Transport,
    pub(super) inner: u16,
    pub(super) outer: SocketAddrV4,
    /// Whether a node has asked for it. A port that the operator has forwarded is used, but never changed or removed.
    pub(super) is_ours: bool,
    /// When the router has granted it, and for how many seconds.
    pub(super) granted: Instant,
    pub(super) lifetime_s: u32,
    /// What the router's clock showed then, in NAT-PMP and PCP. That clock starts anew when the router loses its mappings.
    pub(super) router_time_s: u32,
}

impl Lease {
    /// A lease is renewed when half of it is over (RFC 6886, section 3.3).
    pub(super) fn renewal(&self) -> Instant {
        self.granted + Duration::from_secs((self.lifetime_s.min(LEASE_S) / 2).into())
    }
}

/// Why a port is not mapped. No text of the router gets into it.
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
