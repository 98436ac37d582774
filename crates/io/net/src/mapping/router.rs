//! A router that maps ports, in whichever protocol it speaks.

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
    /// One for each of the gateway's services. A router may list several, of which only one is connected.
    pub(super) async fn with_upnp(gateway: Gateway) -> Vec<Router> {
        Service::find(gateway)
            .await
            .into_iter()
            .map(|service| Router { gateway, protocol: Protocol::Upnp(service) })
            .collect()
    }

    /// One if the gateway answers NAT-PMP or PCP.
    pub(super) async fn with_pmp(gateway: Gateway) -> Vec<Router> {
        Pmp::find(gateway)
            .await
            .into_iter()
            .map(|pmp| Router { gateway, protocol: Protocol::Pmp(pmp) })
            .collect()
    }

    /// Maps a port of this machine or renews that, if possible from the preferred outer port.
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

    /// Whether this connection of the router says that it is down, or has a private address. Another may be the one to the internet.
    pub(super) async fn is_second_choice(&self) -> bool {
        match &self.protocol {
            Protocol::Upnp(service) => service.is_second_choice().await,
            Protocol::Pmp(_) => false,
        }
    }

    /// Whether it speaks NAT-PMP or PCP, which know only one connection to the outside.
    pub(super) fn has_one_connection(&self) -> bool {
        matches!(self.protocol, Protocol::Pmp(_))
    }

    /// Whether a mapping is still there, at the same outer address. The question changes nothing in the router.
    pub(super) async fn still_has(&self, lease: &Lease) -> bool {
        match &self.protocol {
            Protocol::Upnp(service) => service.still_has(self.gateway, lease).await,
            Protocol::Pmp(pmp) => pmp.still_has(self.gateway, lease).await,
        }
    }

    /// Removes a mapping. If that fails, the mapping ends with its lease.
    pub(super) async fn remove(&self, lease: Lease) {
        match &self.protocol {
            _ if !lease.is_ours => {}
            Protocol::Upnp(service) => service.remove(lease).await,
            Protocol::Pmp(pmp) => pmp.remove(self.gateway, lease).await,
        }
    }
}
