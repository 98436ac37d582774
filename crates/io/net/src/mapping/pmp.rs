//! Port mapping with NAT-PMP (RFC 6886) and its successor PCP (RFC 6887).

use std::net::{IpAddr, SocketAddrV4};
use std::num::NonZeroU16;
use std::time::Duration;

use crab_nat::{InternetProtocol, PortMappingOptions, PortMappingType, TimeoutConfig, natpmp, pcp};
use tokio::net::UdpSocket;
use tokio::time::{Instant, timeout};

use super::gateway::{Failure, Gateway, LEASE_S, Lease};
use crate::address::Transport;

/// The retry schedule for NAT-PMP and PCP requests: three attempts within two seconds.
const TRIES: Option<TimeoutConfig> = Some(TimeoutConfig {
    initial_timeout: Duration::from_millis(250),
    max_retries: 2,
    max_retry_timeout: None,
});

#[derive(Clone, Copy)]
pub(super) enum Pmp {
    NatPmp,
    Pcp,
}

impl Pmp {
    /// Detects the router's protocol with NAT-PMP's read-only external address request. A PCP-only router responds with its version.
    pub(super) async fn find(gateway: Gateway) -> Option<Pmp> {
        match natpmp::external_address(gateway.ip.into(), TRIES).await {
            Ok(_) | Err(natpmp::Failure::NetworkFailure) => Some(Pmp::NatPmp),
            Err(natpmp::Failure::Socket(_) | natpmp::Failure::Timeout) => None,
            Err(_) => Some(Pmp::Pcp),
        }
    }

    pub(super) async fn map(
        self,
        gateway: Gateway,
        transport: Transport,
        inner: u16,
        preferred: u16,
    ) -> Result<Lease, Failure> {
        let router = gateway.ip.into();
        let port = NonZeroU16::new(inner).ok_or(Failure::Silent)?;
        let options = PortMappingOptions {
            external_port: NonZeroU16::new(preferred),
            lifetime_seconds: Some(LEASE_S),
            timeout_config: TRIES,
        };
        let (ip, mapping) = match self {
            Pmp::NatPmp => {
                let failure = |failure| match failure {
                    natpmp::Failure::Socket(_) | natpmp::Failure::Timeout => Failure::Silent,
                    natpmp::Failure::NetworkFailure => Failure::NoAddress,
                    _ => Failure::Refused("NAT-PMP"),
                };
                let ip = natpmp::external_address(router, TRIES).await.map_err(failure)?;
                (
                    ip,
                    natpmp::port_mapping(router, protocol(transport), port, options)
                        .await
                        .map_err(failure)?,
                )
            }
            Pmp::Pcp => {
                let request =
                    pcp::BaseMapRequest::new(router, gateway.local.into(), protocol(transport), port);
                let mapping = pcp::port_mapping(request, Some(nonce(gateway, inner)), None, options)
                    .await
                    .map_err(|failure| match failure {
                        pcp::Failure::Socket(_) | pcp::Failure::Timeout => Failure::Silent,
                        pcp::Failure::NetworkFailure(_) => Failure::NoAddress,
                        _ => Failure::Refused("PCP"),
                    })?;
                let PortMappingType::Pcp { external_ip, .. } = mapping.mapping_type() else {
                    return Err(Failure::NoAddress);
                };
                let IpAddr::V4(ip) = external_ip.to_canonical() else { return Err(Failure::NoAddress) };
                (ip, mapping)
            }
        };
        if ip.is_unspecified() {
            return Err(Failure::NoAddress);
        }
        Ok(Lease {
            transport,
            inner,
            outer: SocketAddrV4::new(ip, mapping.external_port().get()),
            is_ours: true,
            granted: Instant::now(),
            lifetime_s: mapping.lifetime(),
            router_time_s: mapping.gateway_epoch(),
        })
    }

    /// Checks with a read-only request whether the router still has the mapping. The check needs the router's timestamp from the response,
    /// which `crab_nat` does not expose, so the request is built by hand.
    pub(super) async fn still_has(self, gateway: Gateway, lease: &Lease) -> bool {
        // NAT-PMP's external address request or PCP's ANNOUNCE, each with the offset of the clock in its response.
        let (request, clock_at) = match self {
            Pmp::NatPmp => (vec![0, 0], 4),
            Pmp::Pcp => {
                ([&[2, 0, 0, 0, 0, 0, 0, 0][..], &gateway.local.to_ipv6_mapped().octets()].concat(), 8)
            }
        };
        let Some(response) = send_request(gateway, &request).await else { return false };
        let is_success = response[..2] == [request[0], 128] && response[3] == 0;
        let has_same_address = matches!(self, Pmp::Pcp) || response[8..12] == lease.outer.ip().octets();
        let router_time_s = u32::from_be_bytes([0, 1, 2, 3].map(|byte| response[clock_at + byte]));
        // A router's clock may run an eighth slower, and be two seconds behind (RFC 6886, section 3.6).
        let expected_s = u64::from(lease.router_time_s) + lease.granted.elapsed().as_secs() * 7 / 8;
        is_success && has_same_address && u64::from(router_time_s) + 2 >= expected_s
    }

    pub(super) async fn remove(self, gateway: Gateway, lease: Lease) {
        // A request for port 0 would remove all mappings of this machine.
        let Some(internal_port) = NonZeroU16::new(lease.inner) else { return };
        let router = gateway.ip.into();
        let protocol = protocol(lease.transport);
        match self {
            Pmp::NatPmp => drop(natpmp::try_drop_mapping(router, protocol, Some(internal_port), TRIES).await),
            Pmp::Pcp => {
                let range = pcp::DropMappingRange::Single { internal_port, protocol };
                drop(
                    pcp::try_drop_mapping(
                        router,
                        gateway.local.into(),
                        nonce(gateway, lease.inner),
                        range,
                        TRIES,
                    )
                    .await,
                );
            }
        }
    }
}

/// Sends a raw request to the router, and returns the first twelve bytes of the response.
async fn send_request(gateway: Gateway, request: &[u8]) -> Option<[u8; 12]> {
    let socket = UdpSocket::bind((gateway.local, 0)).await.ok()?;
    socket.connect((gateway.ip, crab_nat::GATEWAY_PORT)).await.ok()?;
    socket.send(request).await.ok()?;
    let mut response = [0; 12];
    let length = timeout(Duration::from_secs(1), socket.recv(&mut response)).await.ok()?.ok()?;
    if length == response.len() { Some(response) } else { None }
}

fn protocol(transport: Transport) -> InternetProtocol {
    if transport == Transport::Tcp { InternetProtocol::Tcp } else { InternetProtocol::Udp }
}

/// Returns a deterministic PCP nonce. PCP renews a mapping only for the nonce that created it, so a restarted node needs the same one.
/// Others on the LAN could guess it, but UPnP and NAT-PMP have no nonce at all.
fn nonce(gateway: Gateway, inner: u16) -> pcp::Nonce {
    [u32::from_be_bytes(*b"phlx"), gateway.local.to_bits(), inner.into()]
}
