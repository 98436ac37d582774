//! Port mapping: asks the home router to forward the node's port to this machine (docs/operate/network.md).
//!
//! Requests go only to this machine's gateway, and no response can redirect them to another machine. The work runs on its own thread, so a
//! slow router delays no duty. The thread is independent of any libp2p host. So one mapping can last through cluster setup, in which
//! joining and the key ceremony each have their own host.

mod gateway;
mod mapper;
mod pmp;
mod router;
#[cfg(test)]
mod tests;
mod upnp;

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::mpsc;
use std::time::Duration;

use libp2p::Multiaddr;
use tokio::sync::{oneshot, watch};
use tokio::time::timeout;

use self::gateway::Gateway;
use self::mapper::Mapper;
use crate::address::{Transport, socket_of};
use crate::containment::contained;
use crate::listeners::{extras, try_port};

/// Timeout for one attempt to set up port forwarding on the local router, including all of the attempt's requests.
const ATTEMPT: Duration = Duration::from_secs(45);
/// How long to wait for the local router to handle a port forwarding request. After this time, setup prints that it is still waiting, and
/// shutdown stops waiting for the forwarding to be removed.
const TIMEOUT: Duration = Duration::from_secs(3);

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Mapping {
    /// No request was sent, or no router responded.
    #[default]
    None,
    /// The local router forwards the node's P2P port, so the node can be reached at the router's public address.
    Open {
        ip: Ipv4Addr,
        tcp: u16,
        /// The external UDP port for QUIC, if one is mapped.
        udp: Option<u16>,
    },
    /// The router's external address is private, so the ISP or a second router adds another layer of NAT.
    Translated(Ipv4Addr),
    /// The router reported no external address. Many routers do this instead of reporting a private one.
    NoAddress,
    Refused(String),
}

impl Mapping {
    /// Returns the public addresses that the local router forwards to this node. Empty unless `self` is `Open`.
    pub(crate) fn addresses(&self) -> Vec<Multiaddr> {
        let Mapping::Open { ip, tcp, udp } = *self else { return Vec::new() };
        let quic = udp.map(|port| Transport::Quic.address((ip, port).into()));
        std::iter::once(Transport::Tcp.address((ip, tcp).into())).chain(quic).collect()
    }

    fn log(&self) {
        match self {
            Mapping::None => {
                tracing::info!(topic = "p2p", "Router stopped responding to port mapping requests")
            }
            Mapping::Open { ip, tcp, udp } => {
                tracing::info!(topic = "p2p", %ip, tcp, udp, "P2P port mapped on router")
            }
            Mapping::Translated(ip) => {
                tracing::info!(topic = "p2p", %ip, "Router has no public IP address (CGNAT or double NAT)");
            }
            Mapping::NoAddress => {
                tracing::info!(
                    topic = "p2p",
                    "Router reported no public IP address (offline, CGNAT or double NAT)"
                );
            }
            Mapping::Refused(why) => {
                tracing::info!(topic = "p2p", why, "Router did not map the P2P port")
            }
        }
    }
}

/// Keeps the node's port mapped on the router. Dropping it removes the mapping, and blocks briefly until that is done.
pub struct PortMapping {
    state: watch::Receiver<Mapping>,
    /// Stops the mapping thread. Sending `true` also removes the mapping.
    stop: Option<oneshot::Sender<bool>>,
    /// Gets a message each time the background thread has tried to map the port. Closes when that thread ends.
    progress: mpsc::Receiver<()>,
}

impl PortMapping {
    /// Starts asking the router to forward the node's P2P port, taken from `listen`, to this machine. Sends nothing if `listen` is empty or
    /// has only loopback addresses.
    ///
    /// Call this before libp2p starts listening. The node also wants the UDP port of the same number for QUIC, but this function skips that
    /// port if it is already bound on this machine. The check cannot tell libp2p's own socket from another program's, so a later call would
    /// leave QUIC without a mapping.
    pub fn start(listen: &[Multiaddr]) -> PortMapping {
        let all =
            listen.iter().cloned().chain(extras(listen).into_iter().filter(|extra| try_port(extra).is_ok()));
        let is_shared =
            |socket: &SocketAddr| socket.is_ipv4() && !socket.ip().is_loopback() && socket.port() != 0;
        let own = all.filter_map(|address| socket_of(&address)).filter(|(_, socket)| is_shared(socket));
        PortMapping::start_at(own.collect(), Gateway::of_this_machine)
    }

    fn start_at(
        own: Vec<(Transport, SocketAddr)>,
        gateway: impl Fn() -> Option<Gateway> + Send + 'static,
    ) -> PortMapping {
        let (reported, state) = watch::channel(Mapping::None);
        let (stop, stopped) = oneshot::channel();
        let (report, progress) = mpsc::sync_channel(1);
        if !own.is_empty() {
            let mut mapper = Mapper::new(own);
            let work = async move {
                let removes = tokio::select! {
                    never = mapper.keep_mapped(gateway, &reported, &report) => never,
                    removes = stopped => removes.unwrap_or(true),
                };
                if removes {
                    let _ = timeout(TIMEOUT, mapper.remove()).await;
                }
            };
            let run = || {
                tokio::runtime::Builder::new_current_thread()
                    .enable_all()
                    .build()
                    .map(|it| it.block_on(contained(work)))
            };
            if let Err(error) = std::thread::Builder::new().name("port-mapping".to_owned()).spawn(run) {
                tracing::warn!(topic = "p2p", %error, "Failed to request port mapping from router");
            }
        }
        PortMapping { state, stop: Some(stop), progress }
    }

    /// Blocks until the first attempt to set up port forwarding on the local router ends, and returns the outcome. This takes three seconds
    /// if no router responds. Calls `keeps_waiting` every three seconds, and returns early if the result is false.
    pub fn first_response(&self, mut keeps_waiting: impl FnMut() -> bool) -> Mapping {
        while self.progress.recv_timeout(TIMEOUT) == Err(mpsc::RecvTimeoutError::Timeout) {
            if !keeps_waiting() {
                break;
            }
        }
        self.state.borrow().clone()
    }

    pub fn watch(&self) -> watch::Receiver<Mapping> {
        self.state.clone()
    }

    /// Stops without removing the mapping, so that peers find the port open as soon as this program runs again.
    pub fn leave(mut self) {
        self.stop.take().map(|stop| stop.send(false));
    }
}

impl Drop for PortMapping {
    fn drop(&mut self) {
        if self.stop.take().is_some_and(|stop| stop.send(true).is_ok()) {
            while self.progress.recv_timeout(TIMEOUT).is_ok() {}
        }
    }
}
