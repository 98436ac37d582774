//! Finds the router, requests a mapping for the node's port, and keeps that mapping alive.

use std::net::SocketAddr;
use std::sync::mpsc;
use std::time::Duration;

use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use retry::Backoff;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

use super::gateway::{Failure, Gateway, Lease};
use super::router::Router;
use super::{ATTEMPT, Mapping, TIMEOUT};
use crate::address::{Transport, is_public_ip};

/// How often the node checks that the router still forwards its P2P port. A router forgets port mappings on restart, and the ISP may change
/// the public address.
const CHECK: Duration = Duration::from_secs(20);
/// The initial retry delay while no router maps the port, and the minimum interval between checks of an existing mapping. Retries back off
/// up to `MAX_BACKOFF`. They are needed because the router may start later than the node after a power cut.
const INITIAL_BACKOFF: Duration = Duration::from_secs(5);
const MAX_BACKOFF: Duration = Duration::from_secs(60);

pub(super) struct Mapper {
    /// The node's IPv4 listen sockets.
    own: Vec<(Transport, SocketAddr)>,
    held: Option<Held>,
    /// The most recently mapped external port, which the peers already know.
    last_port: Option<u16>,
}

struct Held {
    router: Router,
    tcp: Lease,
    udp: Option<Lease>,
    /// True if the TCP port is mapped, but the router has not responded to the request for the QUIC port. The mapping is then requested
    /// again without waiting for its renewal.
    is_incomplete: bool,
}

impl Held {
    fn mapping(&self) -> Mapping {
        let ip = *self.tcp.outer.ip();
        if !is_public_ip(ip.into()) {
            return Mapping::Translated(ip);
        }
        Mapping::Open { ip, tcp: self.tcp.outer.port(), udp: self.udp.map(|lease| lease.outer.port()) }
    }

    fn renewal(&self) -> Instant {
        self.udp.map_or(self.tcp.renewal(), |udp| udp.renewal().min(self.tcp.renewal()))
    }
}

impl Mapper {
    pub(super) fn new(own: Vec<(Transport, SocketAddr)>) -> Mapper {
        Mapper { own, held: None, last_port: None }
    }

    pub(super) async fn keep_mapped(
        &mut self,
        gateway: impl Fn() -> Option<Gateway>,
        reported: &watch::Sender<Mapping>,
        report: &mpsc::SyncSender<()>,
    ) -> bool {
        let mut backoff = Backoff::new(INITIAL_BACKOFF, MAX_BACKOFF);
        loop {
            let gateway = gateway();
            // When a VPN comes up, the home's router must not keep a port open that leads to this node.
            if self.held.as_ref().is_some_and(|held| Some(held.router.gateway) != gateway) {
                let _ = timeout(TIMEOUT, self.remove()).await;
            }
            let mapping = match gateway {
                Some(gateway) => timeout(ATTEMPT, self.attempt(gateway)).await.unwrap_or_default(),
                None => Mapping::None,
            };
            if reported.send_replace(mapping.clone()) != mapping {
                mapping.log();
            }
            // A report that nobody has read yet says the same.
            let _ = report.try_send(());
            if let (Mapping::Open { .. }, Some(held)) = (&mapping, &self.held) {
                let until_renewal = held.renewal().saturating_duration_since(Instant::now());
                sleep(until_renewal.clamp(INITIAL_BACKOFF, CHECK)).await;
                backoff.reset();
            } else {
                sleep(backoff.next_delay()).await;
            }
        }
    }

    /// Makes one attempt to have the local router forward this node's P2P port. Returns the port mapping, or else the most informative
    /// failure.
    ///
    /// An existing mapping is kept if it has a public address. Otherwise this tries UPnP, NAT-PMP and PCP, as far as the router supports
    /// them.
    pub(super) async fn attempt(&mut self, gateway: Gateway) -> Mapping {
        let mut outcome = self.keep_held().await.unwrap_or_default();
        if matches!(outcome, Mapping::Open { .. }) {
            return outcome;
        }
        let mut found = FuturesUnordered::from_iter([
            Router::with_upnp(gateway).boxed(),
            Router::with_pmp(gateway).boxed(),
        ]);
        let mut second_choices = Vec::new();
        while let Some(routers) = found.next().await {
            for router in routers {
                if matches!(outcome, Mapping::Translated(_)) && router.has_one_connection() {
                    continue;
                }
                if router.is_second_choice().await {
                    second_choices.push(router);
                    continue;
                }
                outcome = more_informative(outcome, self.map(router).await);
                if matches!(outcome, Mapping::Open { .. }) {
                    return outcome;
                }
            }
        }
        // A mapping at a private address helps if the operator forwards the port in the outer router.
        for router in second_choices {
            if matches!(outcome, Mapping::None | Mapping::NoAddress) {
                outcome = more_informative(outcome, self.map(router).await);
            }
        }
        outcome
    }

    /// Keeps the current port mapping on the router alive, requesting it again if it is due for renewal, incomplete or lost. Returns the
    /// mapping, or `None` if there is no current one or the request fails.
    async fn keep_held(&mut self) -> Option<Mapping> {
        let held = self.held.as_ref()?;
        if Instant::now() < held.renewal() && !held.is_incomplete && held.router.still_has(&held.tcp).await {
            return Some(held.mapping());
        }
        self.map(held.router.clone()).await.ok()
    }

    async fn map(&mut self, router: Router) -> Result<Mapping, Failure> {
        let tcp_port = self.own_port(Transport::Tcp, router.gateway).ok_or(Failure::Silent)?;
        let udp_port = self.own_port(Transport::Quic, router.gateway);
        let tcp = router.map(Transport::Tcp, tcp_port, self.last_port.unwrap_or(tcp_port)).await?;
        self.last_port = Some(tcp.outer.port());
        // Store the lease now, so that a shutdown can remove it even before the next response arrives.
        let held = self.held.insert(Held { router, tcp, udp: None, is_incomplete: udp_port.is_some() });
        if let Some(udp_port) = udp_port {
            // Invitations name one port for both transports.
            let udp = held.router.map(Transport::Quic, udp_port, tcp.outer.port()).await;
            held.is_incomplete = udp == Err(Failure::Silent);
            held.udp = udp.ok();
        }
        Ok(held.mapping())
    }

    fn own_port(&self, transport: Transport, gateway: Gateway) -> Option<u16> {
        let is_behind_router =
            |socket: &SocketAddr| socket.ip().is_unspecified() || socket.ip() == gateway.local;
        let (_, socket) =
            self.own.iter().find(|(its, socket)| *its == transport && is_behind_router(socket))?;
        Some(socket.port())
    }

    pub(super) async fn remove(&mut self) {
        let Some(Held { router, tcp, udp, .. }) = self.held.take() else { return };
        for lease in [tcp].into_iter().chain(udp) {
            router.remove(lease).await;
        }
    }

    #[cfg(test)]
    pub(super) fn make_renewal_due(&mut self) {
        if let Some(held) = &mut self.held {
            held.tcp.lifetime_s = 0;
        }
    }
}

/// Returns whichever of two port forwarding attempts got further, as that outcome tells the operator more. For example, a rejection by the
/// router ranks above no response. On a tie, returns `earlier`.
fn more_informative(earlier: Mapping, later: Result<Mapping, Failure>) -> Mapping {
    let later = later.unwrap_or_else(|failure| match failure {
        Failure::Silent => Mapping::None,
        Failure::NoAddress => Mapping::NoAddress,
        failure => Mapping::Refused(failure.to_string()),
    });
    let rank = |mapping: &Mapping| match mapping {
        Mapping::None => 0,
        Mapping::NoAddress => 1,
        Mapping::Refused(_) => 2,
        Mapping::Translated(_) => 3,
        Mapping::Open { .. } => 4,
    };
    if rank(&later) > rank(&earlier) { later } else { earlier }
}
