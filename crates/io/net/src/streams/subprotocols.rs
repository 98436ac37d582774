//! Opens and accepts subprotocol streams (docs/protocol/lanes.md). A subprotocol is a named group of stream protocols, such as those of one
//! key ceremony, that shares the node's connections.
//!
//! libp2p negotiates the same protocol ID, `PROTOCOL`, for all these streams. The opener then sends the subprotocol's name and the stream
//! protocol that it wants, and the peer responds with one status byte.
//!
//! A single ID is used because libp2p's identify message lists every supported protocol ID. With one ID per name and protocol, a few
//! subprotocols would push that message over the peers' size limit.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use futures::{AsyncRead, AsyncReadExt, AsyncWriteExt};
use libp2p::{PeerId, Stream, StreamProtocol};
use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio::time::timeout;

use super::{Control, Inbound, OpenError, Slot};

pub(super) const PROTOCOL: StreamProtocol = StreamProtocol::new("/phalanx/lane/1");

const ACCEPTED: u8 = 0;
/// The status byte that rejects an inbound stream as unknown. The stream's opener names a task (a *subprotocol*), such as a key ceremony,
/// and the stream protocol that it wants to speak. This byte means that no task has that name, or that the task does not accept that stream
/// protocol or that peer.
const UNKNOWN: u8 = 1;
const BUSY: u8 = 2;

/// Maximum inbound streams per peer in one subprotocol, such as that of a key ceremony. A ceremony uses up to 32 parallel streams for
/// per-validator messages, and a dozen for other messages.
const SLOTS_PER_SUBPROTOCOL: usize = 48;
/// The maximum number of inbound streams per peer for all subprotocols together. A subprotocol carries the traffic of an extra task, such
/// as a key ceremony, over the node's connections.
///
/// The node's regular traffic, such as consensus messages, may use another 128 streams by default (`Limits::streams_per_peer`). The sum,
/// 232, stays below a QUIC connection's limit of 256 streams.
const SLOTS_PER_PEER: usize = 104;
/// Maximum number of outbound streams that are waiting for the peer to accept or reject them, per subprotocol and peer.
const OPENING: usize = 16;

/// Routes inbound streams to tasks that use the running node's connections instead of opening their own, such as a key ceremony. Each task
/// registers a subprotocol name, and a peer sends that name at the start of each stream. Clones share the registry.
#[derive(Clone, Default)]
pub(crate) struct Subprotocols(Arc<Mutex<BTreeMap<String, Entrance>>>);

struct Entrance {
    protocols: Vec<StreamProtocol>,
    /// Each peer's limits on open streams: one semaphore for this subprotocol (a named group of streams, such as a key ceremony's), and one
    /// shared by all subprotocols.
    slots: BTreeMap<PeerId, (Arc<Semaphore>, Arc<Semaphore>)>,
    inbound: mpsc::Sender<Inbound>,
}

impl Subprotocols {
    /// Registers a task, such as a key ceremony, under the subprotocol name `name`. Returns the receiver of the task's inbound streams.
    ///
    /// A peer starts each stream by sending a subprotocol name and the stream protocol that it wants to speak. The task gets the stream if
    /// the name is `name`, the stream protocol is in `protocols`, and the peer is in `peers`.
    pub(crate) fn open(
        &self,
        name: &str,
        protocols: Vec<StreamProtocol>,
        peers: impl Iterator<Item = PeerId>,
    ) -> mpsc::Receiver<Inbound> {
        let mut subprotocols = self.0.lock();
        let slots = |peer| {
            let shared = subprotocols
                .values()
                .find_map(|subprotocol| Some(Arc::clone(&subprotocol.slots.get(&peer)?.1)));
            let shared = shared.unwrap_or_else(|| Arc::new(Semaphore::new(SLOTS_PER_PEER)));
            (peer, (Arc::new(Semaphore::new(SLOTS_PER_SUBPROTOCOL)), shared))
        };
        let slots: BTreeMap<_, _> = peers.map(slots).collect();
        // One entry per slot.
        let (inbound, receiver) = mpsc::channel(slots.len().max(1) * SLOTS_PER_SUBPROTOCOL);
        subprotocols.insert(name.to_owned(), Entrance { protocols, slots, inbound });
        receiver
    }

    pub(crate) fn close(&self, name: &str) {
        self.0.lock().remove(name);
    }

    /// Reads two names at the start of an inbound stream: that of a task, such as a key ceremony, and that of a libp2p protocol. Passes the
    /// stream to that task. Rejects the stream if the task is unknown, or does not accept this protocol or peer.
    ///
    /// Also rejects it if the peer is at its limit of open streams. Waiting instead would hold up the streams that carry duty messages.
    pub(super) async fn accept(self, peer: PeerId, mut stream: Stream) -> io::Result<()> {
        let subprotocol = read_name(&mut stream).await?;
        let protocol = read_name(&mut stream).await?;
        match self.admit(&peer, &subprotocol, &protocol) {
            Ok((inbound, protocol, slot)) => {
                stream.write_all(&[ACCEPTED]).await?;
                stream.flush().await?;
                // This fails only if the subprotocol has closed in the meantime.
                let _ = inbound.try_send(Inbound { peer, protocol, stream, slot, traffic: None });
                Ok(())
            }
            Err(rejection) => {
                stream.write_all(&[rejection]).await?;
                stream.close().await
            }
        }
    }

    fn admit(
        &self,
        peer: &PeerId,
        subprotocol: &str,
        protocol: &str,
    ) -> Result<(mpsc::Sender<Inbound>, StreamProtocol, Slot), u8> {
        let subprotocols = self.0.lock();
        let subprotocol = subprotocols.get(subprotocol).ok_or(UNKNOWN)?;
        let protocol =
            subprotocol.protocols.iter().find(|known| known.as_ref() == protocol).ok_or(UNKNOWN)?;
        let (here, shared) = subprotocol.slots.get(peer).ok_or(UNKNOWN)?;
        let take = |slots: &Arc<Semaphore>| -> Result<OwnedSemaphorePermit, u8> {
            Arc::clone(slots).try_acquire_owned().map_err(|_| BUSY)
        };
        let slot = Slot { _own: take(here)?, _of_all_subprotocols: Some(take(shared)?) };
        Ok((subprotocol.inbound.clone(), protocol.clone(), slot))
    }
}

/// Opens outbound streams for one task that borrows the node's connections, such as a key ceremony. Each stream starts with the name of the
/// task's subprotocol, so that the peer can route it.
pub(super) struct Opener {
    name: String,
    opening: BTreeMap<PeerId, Semaphore>,
    deadline: Duration,
}

impl Opener {
    pub(super) fn new(name: &str, peers: impl Iterator<Item = PeerId>, deadline: Duration) -> Opener {
        let opening = peers.map(|peer| (peer, Semaphore::new(OPENING))).collect();
        Opener { name: name.to_owned(), opening, deadline }
    }

    /// Opens a stream to `peer`, and addresses it to the task that the peer has registered under this opener's name, such as a key
    /// ceremony. Tries `protocols` in order, and uses the first that the peer accepts.
    pub(super) async fn open(
        &self,
        control: &Control,
        peer: PeerId,
        protocols: Vec<StreamProtocol>,
    ) -> Result<(StreamProtocol, Stream), OpenError> {
        let _turn = self.opening.get(&peer).ok_or(OpenError::NotConnected)?.acquire().await;
        for protocol in protocols {
            let (_, mut stream) = control.negotiate(peer, vec![PROTOCOL]).await?;
            let response = timeout(self.deadline, self.introduce(&mut stream, &protocol)).await;
            match response.map_err(|_| OpenError::Timeout)? {
                Ok(ACCEPTED) => return Ok((protocol, stream)),
                Ok(BUSY) => return Err(OpenError::Busy),
                Ok(_) => {}
                // Charon refuses the protocol of subprotocols itself.
                Err(error) if super::is_rejection(&error) => break,
                Err(_) => return Err(OpenError::ConnectionClosed),
            }
        }
        Err(OpenError::Unsupported)
    }

    async fn introduce(&self, stream: &mut Stream, protocol: &StreamProtocol) -> io::Result<u8> {
        let mut header = Vec::new();
        for name in [self.name.as_str(), protocol.as_ref()] {
            header.push(u8::try_from(name.len()).map_err(io::Error::other)?);
            header.extend(name.as_bytes());
        }
        stream.write_all(&header).await?;
        stream.flush().await?;
        read_byte(stream).await
    }
}

async fn read_byte(stream: &mut (impl AsyncRead + Unpin)) -> io::Result<u8> {
    let mut byte = [0];
    stream.read_exact(&mut byte).await?;
    Ok(byte[0])
}

async fn read_name(stream: &mut (impl AsyncRead + Unpin)) -> io::Result<String> {
    let mut name = vec![0; read_byte(stream).await?.into()];
    stream.read_exact(&mut name).await?;
    String::from_utf8(name).map_err(io::Error::other)
}
