//! Asks the home's router to pass the node's port on to this machine (docs/operate/network.md).
//!
//! Only the gateway of this machine's traffic is asked, and nothing that it answers leads to another host. The work has a thread of its own, so a slow
//! router delays no duty, and one mapping outlasts all hosts of a set-up.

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

/// How long all requests of one attempt may take.
const ATTEMPT: Duration = Duration::from_secs(45);
/// How long a set-up waits for the router without a word, and how long the end of the program waits for the removal.
const TIMEOUT: Duration = Duration::from_secs(3);

/// What the router has made of the request.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Mapping {
    /// No router was asked, or none has answered.
    #[default]
    None,
    /// The node can be reached at the router's public address.
    Open {
        /// That address.
        ip: Ipv4Addr,
        /// The outer port for TCP.
        tcp: u16,
        /// The outer port for QUIC.
        udp: Option<u16>,
    },
    /// The router's outer address is a private one: the provider, or a second router, translates it again.
    Translated(Ipv4Addr),
    /// The router names no outer address. Many do so in place of naming a private one.
    NoAddress,
    /// The router does not open the port, for this reason.
    Refused(String),
}

impl Mapping {
    /// The addresses that the mapping gives this node.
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

/// Keeps the node's port mapped. Dropping it removes the mapping, and waits a moment for that.
pub struct PortMapping {
    state: watch::Receiver<Mapping>,
    /// Tells the thread whether to remove the mapping.
    stop: Option<oneshot::Sender<bool>>,
    /// Gets a message after each attempt, and closes when the thread ends.
    progress: mpsc::Receiver<()>,
}

impl PortMapping {
    /// Maps the port that a host will open for these addresses. Call it before that host starts: a UDP port that is in use belongs to
    /// another program. With only loopback addresses, or none, it sends nothing.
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

    /// Blocks until the first attempt is over. That takes three seconds without a router. After each such time it asks `keeps_waiting`.
    pub fn first_response(&self, mut keeps_waiting: impl FnMut() -> bool) -> Mapping {
        while self.progress.recv_timeout(TIMEOUT) == Err(mpsc::RecvTimeoutError::Timeout) {
            if !keeps_waiting() {
                break;
            }
        }
        self.state.borrow().clone()
    }

    /// Follows the router's answers.
    pub fn watch(&self) -> watch::Receiver<Mapping> {
        self.state.clone()
    }

    /// Leaves the mapping in place for the next run of this program, whose peers should find the port open at once.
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
