//! A transport wrapper that dials host names. Each dial uses the system's resolver, as beacon node requests do. So a node can start without
//! a name server, and a fix to `/etc/hosts` or `/etc/resolv.conf` takes effect at the next dial. A slow or failed lookup falls back to the
//! name's last good addresses.

use std::io;
use std::net::IpAddr;
use std::pin::Pin;
use std::sync::{Arc, LazyLock};
use std::task::{Context, Poll};
use std::time::Duration;

use futures::future::BoxFuture;
use futures::{FutureExt, TryFutureExt};
use https::dns::Resolver;
use libp2p::core::muxing::StreamMuxerBox;
use libp2p::core::transport::{Boxed, DialOpts, ListenerId, TransportEvent};
use libp2p::multiaddr::Protocol;
use libp2p::{Multiaddr, PeerId, Transport, TransportError, dns};
use parking_lot::Mutex;

/// The prefix of a failed lookup's error message. It identifies such errors, because libp2p's upper layers keep only an error's text.
pub(crate) const UNRESOLVED: &str = "cannot resolve the host name";

/// Maximum number of addresses dialled per host name.
const ADDRESSES: usize = 16;

/// The resolver for peers' host names. Peers choose those names, so this resolver has its own cache, apart from the one that the HTTP
/// clients use for beacon nodes and signers.
///
/// It waits up to two seconds for a lookup before it falls back to cached addresses, which is longer than the HTTP clients' resolver waits.
/// Peers' dynamic addresses change often, and a dial to a stale one is slow to fail.
static RESOLVER: LazyLock<Resolver> = LazyLock::new(|| Resolver::new(Duration::from_secs(2)));

type Connection = (PeerId, StreamMuxerBox);

/// Wraps a transport for IP addresses so that it can also dial host names.
#[derive(Clone)]
pub(crate) struct WithNames(Arc<Mutex<Boxed<Connection>>>);

impl WithNames {
    pub(crate) fn new(transport: Boxed<Connection>) -> WithNames {
        WithNames(Arc::new(Mutex::new(transport)))
    }

    /// Resolves a host name, and dials its addresses of the wanted IP family in sequence. If all fail, returns the first error.
    async fn dial_name(
        self,
        (name, is_wanted): (String, fn(&IpAddr) -> bool),
        address: Multiaddr,
        options: DialOpts,
    ) -> io::Result<Connection> {
        let mut first_error = None;
        for ip in look_up(name).await?.into_iter().filter(is_wanted).take(ADDRESSES) {
            let resolved = std::iter::once(ip.into()).chain(address.iter().skip(1)).collect();
            let dial = self.0.lock().dial(resolved, options);
            let error = match dial {
                Ok(dial) => match dial.await {
                    Ok(connection) => return Ok(connection),
                    Err(error) => error,
                },
                Err(error) => io::Error::other(error),
            };
            first_error.get_or_insert(error);
        }
        Err(first_error.unwrap_or_else(|| unresolved("no address for this IP version")))
    }
}

impl Transport for WithNames {
    type Output = Connection;
    type Error = io::Error;
    type ListenerUpgrade = BoxFuture<'static, io::Result<Connection>>;
    type Dial = BoxFuture<'static, io::Result<Connection>>;

    fn listen_on(&mut self, id: ListenerId, address: Multiaddr) -> Result<(), TransportError<io::Error>> {
        self.0.lock().listen_on(id, address)
    }

    fn remove_listener(&mut self, id: ListenerId) -> bool {
        self.0.lock().remove_listener(id)
    }

    fn dial(
        &mut self,
        address: Multiaddr,
        options: DialOpts,
    ) -> Result<Self::Dial, TransportError<io::Error>> {
        let wanted: (String, fn(&IpAddr) -> bool) = match address.iter().next() {
            Some(Protocol::Dns(name)) => (name.into_owned(), |_| true),
            Some(Protocol::Dns4(name)) => (name.into_owned(), IpAddr::is_ipv4),
            Some(Protocol::Dns6(name)) => (name.into_owned(), IpAddr::is_ipv6),
            // These are TXT records, which the system's resolver does not look up.
            Some(Protocol::Dnsaddr(_)) => {
                let records = dns::tokio::Transport::system(self.clone());
                let mut records = records.map_err(|error| TransportError::Other(unresolved(error)))?;
                let dial =
                    records.dial(address.clone(), options).map_err(|error| error.map(io::Error::other))?;
                return Ok(dial.map_err(io::Error::other).boxed());
            }
            _ => return self.0.lock().dial(address.clone(), options),
        };
        Ok(self.clone().dial_name(wanted, address, options).boxed())
    }

    fn poll(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<TransportEvent<Self::ListenerUpgrade, io::Error>> {
        Transport::poll(Pin::new(&mut *self.0.lock()), context)
    }
}

/// Resolves a host name, with IPv4 addresses first.
async fn look_up(name: String) -> io::Result<Vec<IpAddr>> {
    let sockets = RESOLVER.addresses(&name).await.map_err(unresolved)?;
    let mut addresses: Vec<IpAddr> = sockets.iter().map(|socket| socket.ip()).collect();
    addresses.sort_by_key(IpAddr::is_ipv6);
    Ok(addresses)
}

fn unresolved(why: impl std::fmt::Display) -> io::Error {
    io::Error::other(format!("{UNRESOLVED}: {why}"))
}
