//! A common interface to a router's port mapping service, over UPnP, NAT-PMP or PCP.

use super::gateway::{Failure, Gateway, Lease};
use super::pmp::Pmp;
use super::upnp::Service;
use crate::address::Transport;

#[derive(Clone)]
pub(super) struct Router {
    pub(super) gateway: Gateway,
    protocol: Protocol,
}

#[derive(Clone)]
enum Protocol {
    Upnp(Service),
    Pmp(Pmp),
}

impl Router {
    /// Returns one `Router` for each of the gateway's UPnP services. A gateway may list several, of which only one is connected.
    pub(super) async fn with_upnp(gateway: Gateway) -> Vec<Router> {
        Service::find(gateway)
            .await
            .into_iter()
            .map(|service| Router { gateway, protocol: Protocol::Upnp(service) })
            .collect()
    }

    /// Returns one `Router` if the gateway responds to NAT-PMP or PCP, and none otherwise.
    pub(super) async fn with_pmp(gateway: Gateway) -> Vec<Router> {
        Pmp::find(gateway)
            .await
            .into_iter()
            .map(|pmp| Router { gateway, protocol: Protocol::Pmp(pmp) })
            .collect()
    }

    /// Creates or renews a mapping to the local port `inner`, using the `preferred` external port if possible.
    pub(super) async fn map(
        &self,
        transport: Transport,
        inner: u16,
        preferred: u16,
    ) -> Result<Lease, Failure> {
        match &self.protocol {
            Protocol::Upnp(service) => service.map(self.gateway, transport, inner, preferred).await,
            Protocol::Pmp(pmp) => pmp.map(self.gateway, transport, inner, preferred).await,
        }
    }

    /// Returns true if the internet (WAN) connection that this `Router` stands for is down or has a private address. A UPnP device may
    /// offer several connections, each as its own `Router`, so the others should then be preferred. Always false for NAT-PMP and PCP.
    pub(super) async fn is_second_choice(&self) -> bool {
        match &self.protocol {
            Protocol::Upnp(service) => service.is_second_choice().await,
            Protocol::Pmp(_) => false,
        }
    }

    /// Returns true if this router is controlled through NAT-PMP or PCP, which give access to only one internet uplink. UPnP may offer
    /// several uplinks. So if a mapping gets a private external address, only a UPnP router is worth another try.
    pub(super) fn has_one_connection(&self) -> bool {
        matches!(self.protocol, Protocol::Pmp(_))
    }

    /// Checks with read-only requests whether a mapping still exists with the same external address.
    pub(super) async fn still_has(&self, lease: &Lease) -> bool {
        match &self.protocol {
            Protocol::Upnp(service) => service.still_has(self.gateway, lease).await,
            Protocol::Pmp(pmp) => pmp.still_has(self.gateway, lease).await,
        }
    }

    /// Removes a mapping. If that fails, the mapping expires with its lease.
    pub(super) async fn remove(&self, lease: Lease) {
        match &self.protocol {
            _ if !lease.is_ours => {}
            Protocol::Upnp(service) => service.remove(lease).await,
            Protocol::Pmp(pmp) => pmp.remove(self.gateway, lease).await,
        }
    }
}
