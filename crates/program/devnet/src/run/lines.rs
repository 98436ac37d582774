//! Simulated network links: TCP proxies that delay a node's traffic and limit it to the node's upload bandwidth. Packet loss, slow start
//! and packet headers are not simulated.
//!
//! A node's bytes take this path to a peer or a relay:
//!
//! 1. A reading thread takes them from the proxy's socket buffer.
//! 2. They wait for the node's uplink, whose bandwidth all of the node's connections share.
//! 3. They are held back for the link's latency.
//! 4. A writing thread forwards them.
//!
//! Dedicated threads forward the bytes, because tokio's timers only have millisecond resolution and its workers are busy with blocks.

mod uplink;

use std::io::{self, Read, Write};
use std::net::{Ipv4Addr, Shutdown, SocketAddr, TcpStream};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::net::{TcpListener, TcpSocket};
use tokio::task::JoinSet;

use self::uplink::Uplink;
use super::distance::Distance;
use crate::Error;

/// The receive buffer size for the TCP proxies that simulate network links. The system's default buffer would absorb megabytes at once, so
/// a node would appear to send them instantly.
const SOCKET_BYTES: u32 = 128 << 10;
/// The capacity of the queue in which a simulated network link delays data, counted in chunks (one per socket read). Each direction of a
/// connection has its own queue.
///
/// A chunk stays queued for the link's latency, so a higher latency needs a longer queue. This capacity is more than the highest simulated
/// latency needs.
const TURNS_ON_THE_WAY: usize = 1024;
/// The source address for outgoing connections of the TCP proxies that simulate network latency and bandwidth. Nothing listens on this
/// loopback address. So if a node dials the address that a peer's connection came from, the dial fails instead of bypassing the proxies.
const SOURCE: Ipv4Addr = Ipv4Addr::new(127, 0, 0, 2);
/// The delay before retrying a failed `accept`, for example when file descriptors run out.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(100);

/// The simulated network links of all nodes. Dropping this stops accepting connections. An open connection lasts until one of its two
/// programs exits.
pub(super) struct Lines {
    ends: Vec<Arc<End>>,
    /// The listen addresses of the nodes and relays. Nodes must reach them only through the TCP proxies that simulate the network.
    targets: Mutex<Vec<SocketAddr>>,
    proxies: Mutex<JoinSet<()>>,
}

/// One node's simulated internet access, with its latency and upload bandwidth. All of the node's connections share it.
struct End {
    /// This node's contribution to a link's one-way latency. The latency between two nodes is the sum of their two values.
    delay: Duration,
    uplink: Mutex<Uplink>,
    sent: AtomicU64,
}

impl End {
    fn new(delay: Duration, mbit: Option<u32>) -> Arc<End> {
        Arc::new(End {
            delay,
            uplink: Mutex::new(Uplink::new(mbit, Instant::now())),
            sent: AtomicU64::new(0),
        })
    }
}

impl Lines {
    pub(super) fn new(distance: &Distance, nodes: usize) -> Lines {
        let ends = (0..nodes).map(|node| End::new(distance.delay(node), distance.uplink(node))).collect();
        Lines { ends, targets: Mutex::default(), proxies: Mutex::default() }
    }

    /// Opens a simulated link from `node` to `target`, and returns the address for the node to dial. `target` is the listen address of the
    /// node `peer`. If `peer` is `None`, `target` is a relay, which is simulated as lying halfway between the nodes.
    pub(super) fn open(
        &self,
        node: usize,
        peer: Option<usize>,
        target: SocketAddr,
    ) -> Result<SocketAddr, Error> {
        let any = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
        let listen = || {
            let socket = socket()?;
            socket.bind(any)?;
            Ok((socket.local_addr()?, socket.listen(16)?))
        };
        let (address, listener) = listen().map_err(|why| Error::Listen { address: any, why })?;
        let far = peer.map_or_else(|| End::new(Duration::ZERO, None), |peer| Arc::clone(&self.ends[peer]));
        self.targets.lock().push(target);
        self.proxies.lock().spawn(serve(listener, target, [Arc::clone(&self.ends[node]), far]));
        Ok(address)
    }

    /// The bytes that each node has sent so far.
    pub(super) fn sent(&self) -> Vec<u64> {
        self.ends.iter().map(|end| end.sent.load(Ordering::Relaxed)).collect()
    }

    /// Returns the listen address of a node or relay that some process has connected to directly, bypassing the proxies that simulate the
    /// network. `None` if there is no such connection. Only works on Linux.
    pub(super) fn bypassed(&self) -> Option<SocketAddr> {
        bypassed(&std::fs::read_to_string("/proc/net/tcp").ok()?, &self.targets.lock())
    }
}

/// Searches `table`, the content of `/proc/net/tcp`, for a connection to one of `targets` that bypasses the proxies which simulate network
/// links. Each row has a number, the local address, the remote address and the state (01 is established).
fn bypassed(table: &str, targets: &[SocketAddr]) -> Option<SocketAddr> {
    let address = |text: &str| {
        let (ip, port) = text.split_once(':')?;
        let ip = u32::from_str_radix(ip, 16).ok()?.to_ne_bytes();
        Some(SocketAddr::from((ip, u16::from_str_radix(port, 16).ok()?)))
    };
    table.lines().find_map(|row| {
        let mut fields = row.split_whitespace().skip(1);
        let (local, remote, state) = (address(fields.next()?)?, address(fields.next()?)?, fields.next()?);
        (state == "01" && remote.ip() != SOURCE && targets.contains(&local)).then_some(local)
    })
}

fn socket() -> io::Result<TcpSocket> {
    let socket = TcpSocket::new_v4()?;
    socket.set_recv_buffer_size(SOCKET_BYTES)?;
    Ok(socket)
}

async fn serve(listener: TcpListener, target: SocketAddr, ends: [Arc<End>; 2]) {
    loop {
        match listener.accept().await {
            // If nobody listens at the target, the dialler sees its connection closed, and tries again.
            Ok((dialler, _)) => drop(join(dialler, target, &ends).await),
            Err(_) => tokio::time::sleep(ACCEPT_RETRY_DELAY).await,
        }
    }
}

async fn join(
    dialler: tokio::net::TcpStream,
    target: SocketAddr,
    [near, far]: &[Arc<End>; 2],
) -> io::Result<()> {
    let socket = socket()?;
    // Some systems have only one address on loopback.
    let _ = socket.bind((SOURCE, 0).into());
    let blocking = |stream: tokio::net::TcpStream| -> io::Result<Arc<TcpStream>> {
        let stream = stream.into_std()?;
        stream.set_nonblocking(false)?;
        stream.set_nodelay(true)?;
        Ok(Arc::new(stream))
    };
    let (dialler, dialled) = (blocking(dialler)?, blocking(socket.connect(target).await?)?);
    let delay = near.delay + far.delay;
    carry(Arc::clone(&dialler), Arc::clone(&dialled), Arc::clone(near), delay)?;
    carry(dialled, dialler, Arc::clone(far), delay)
}

/// Spawns the threads that forward one direction of a connection until it closes.
fn carry(from: Arc<TcpStream>, to: Arc<TcpStream>, sender: Arc<End>, delay: Duration) -> io::Result<()> {
    let (sent, on_the_way) = mpsc::sync_channel::<(Instant, Vec<u8>)>(TURNS_ON_THE_WAY);
    let thread = || std::thread::Builder::new().name("line".to_owned());
    thread().spawn(move || {
        for (arrival, bytes) in on_the_way {
            sleep_until(arrival);
            if (&*to).write_all(&bytes).is_err() {
                break;
            }
        }
        // An error means that the connection has already ended.
        let _ = to.shutdown(Shutdown::Write);
    })?;
    thread().spawn(move || {
        let mut buffer = vec![0; sender.uplink.lock().turn_bytes()];
        while let Ok(length @ 1..) = (&*from).read(&mut buffer) {
            let turn = sender.uplink.lock().send(Instant::now(), length);
            sender.sent.fetch_add(length as u64, Ordering::Relaxed);
            if sent.send((turn.left + delay, buffer[..length].to_vec())).is_err() {
                return;
            }
            sleep_until(turn.next);
        }
        // The end of the connection has the same way as its bytes.
        sleep_until(Instant::now() + delay);
    })?;
    Ok(())
}

fn sleep_until(time: Instant) {
    std::thread::sleep(time.saturating_duration_since(Instant::now()));
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    use super::*;

    /// Two nodes, of which the second listens, and the address at which the first reaches it.
    async fn line() -> (Lines, TcpListener, SocketAddr) {
        let lines = Lines::new(
            &Distance { round_trip_ms: Some(4), uplink_mbit: Some(100), ..Distance::default() },
            2,
        );
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let address = lines.open(0, Some(1), listener.local_addr().expect("bound")).expect("a free port");
        (lines, listener, address)
    }

    #[tokio::test]
    async fn a_line_carries_all_bytes_and_the_end_in_both_directions_and_counts_them_for_their_senders() {
        let (lines, listener, address) = line().await;
        let block: Vec<u8> = (0..500_000_u32).map(|at| (at % 251) as u8).collect();
        let exchange = async |mut stream: tokio::net::TcpStream, bytes: &[u8]| {
            stream.write_all(bytes).await.expect("it is open");
            stream.shutdown().await.expect("it is open");
            let mut received = Vec::new();
            stream.read_to_end(&mut received).await.expect("it ends");
            received
        };
        let dialler = tokio::net::TcpStream::connect(address).await.expect("the line listens");
        let (dialled, _) = listener.accept().await.expect("the line connects");
        let (response, received) = tokio::join!(exchange(dialler, &block), exchange(dialled, b"vote"));
        assert!(received == block && response == b"vote");
        assert_eq!(lines.sent(), [500_000, 4]);
    }

    #[cfg(target_os = "linux")]
    #[tokio::test]
    async fn only_a_connection_beside_the_line_is_a_bypass() {
        let (lines, listener, address) = line().await;
        let target = listener.local_addr().expect("bound");
        let _dialler = tokio::net::TcpStream::connect(address).await.expect("the line listens");
        let _dialled = listener.accept().await.expect("the line connects");
        assert_eq!(lines.bypassed(), None);
        let _direct = tokio::net::TcpStream::connect(target).await.expect("the node listens");
        let _taken = listener.accept().await.expect("a connection");
        // The table is no snapshot: a row can be skipped while other programs open and close sockets.
        assert_eq!((0..10).find_map(|_| lines.bypassed()), Some(target));
    }
}
