//! A peer made of libp2p's transport alone, so that tests can send any bytes.

use std::pin::Pin;

use ::cluster::NodeKey;
use futures::future::poll_fn;
use futures::{AsyncReadExt, AsyncWriteExt};
use libp2p::core::muxing::{StreamMuxerBox, StreamMuxerExt, SubstreamBox};
use libp2p::core::transport::{Boxed, DialOpts, ListenerId, PortUse};
use libp2p::core::{Endpoint, Transport, upgrade::Version};
use libp2p::identity::{Keypair, secp256k1};
use libp2p::{PeerId, noise, tcp, yamux};
use net::Multiaddr;
use tokio::sync::{mpsc, oneshot};

/// A connection whose streams are opened on demand.
pub(crate) struct RawPeer {
    opens: mpsc::Sender<oneshot::Sender<SubstreamBox>>,
    /// The streams that the other side opened, in order.
    theirs: mpsc::UnboundedReceiver<SubstreamBox>,
    /// Streams of other protocols, kept open.
    unwanted: Vec<SubstreamBox>,
    closed: Option<oneshot::Receiver<()>>,
}

pub(crate) fn key_pair(key: &NodeKey) -> Keypair {
    let mut bytes = key.to_bytes();
    let secret = secp256k1::SecretKey::try_from_bytes(bytes.as_mut_slice()).expect("a key");
    secp256k1::Keypair::from(secret).into()
}

fn transport(key: &NodeKey) -> Boxed<(PeerId, StreamMuxerBox)> {
    tcp::tokio::Transport::new(tcp::Config::default())
        .upgrade(Version::V1)
        .authenticate(noise::Config::new(&key_pair(key)).expect("noise takes any key"))
        .multiplex(yamux::Config::default())
        .boxed()
}

pub(crate) struct RawListener {
    transport: Boxed<(PeerId, StreamMuxerBox)>,
    pub(crate) address: Multiaddr,
}

impl RawListener {
    pub(crate) async fn listen(key: &NodeKey) -> RawListener {
        let mut transport = transport(key);
        let anywhere = "/ip4/127.0.0.1/tcp/0".parse().expect("a multiaddr");
        transport.listen_on(ListenerId::next(), anywhere).expect("a TCP address");
        let event = poll_fn(|cx| Pin::new(&mut transport).poll(cx)).await;
        let address = event.into_new_address().expect("it listens first");
        RawListener { transport, address }
    }

    pub(crate) async fn accept(&mut self) -> RawPeer {
        let incoming = poll_fn(|cx| Pin::new(&mut self.transport).poll(cx));
        let event = tokio::time::timeout(crate::cluster::TIMEOUT, incoming).await.expect("one comes in time");
        let (upgrade, _) = event.into_incoming().expect("nothing else happens");
        let (_, muxer) = upgrade.await.expect("the handshake succeeds");
        RawPeer::over(muxer)
    }
}

impl RawPeer {
    pub(crate) async fn connect(key: &NodeKey, to: &Multiaddr) -> RawPeer {
        let mut transport = transport(key);
        let options = DialOpts { role: Endpoint::Dialer, port_use: PortUse::New };
        let dial = transport.dial(to.clone(), options).expect("a TCP address");
        let (_, muxer) = dial.await.expect("the handshake succeeds");
        RawPeer::over(muxer)
    }

    fn over(muxer: StreamMuxerBox) -> RawPeer {
        let (opens, wishes) = mpsc::channel(1);
        let (inbound, theirs) = mpsc::unbounded_channel();
        let (closing, closed) = oneshot::channel();
        tokio::spawn(drive(muxer, wishes, inbound, closing));
        RawPeer { opens, theirs, unwanted: Vec::new(), closed: Some(closed) }
    }

    /// Opens a stream and proposes a protocol, without waiting for the response.
    pub(crate) async fn open(&self, protocol: &str) -> SubstreamBox {
        let mut stream = self.open_bare().await.expect("the connection is open");
        for line in ["/multistream/1.0.0", protocol] {
            let length = u8::try_from(line.len() + 1).expect("short lines");
            let framed = [&[length], line.as_bytes(), b"\n"].concat();
            stream.write_all(&framed).await.expect("the connection is open");
        }
        stream.flush().await.expect("the connection is open");
        stream
    }

    /// Opens a stream without negotiating a protocol.
    async fn open_bare(&self) -> Option<SubstreamBox> {
        let (reply, stream) = oneshot::channel();
        self.opens.send(reply).await.ok()?;
        stream.await.ok()
    }

    pub(crate) async fn send(&self, protocol: &str, bytes: &[u8]) {
        let mut stream = self.open(protocol).await;
        stream.write_all(bytes).await.expect("the connection is open");
        stream.close().await.expect("the connection is open");
        let mut ignored = Vec::new();
        // The host has read the message when it closes or resets the stream.
        let _ = stream.read_to_end(&mut ignored).await;
    }

    /// Accepts the next stream that the other side opens for this protocol.
    pub(crate) async fn accept(&mut self, protocol: &str) -> SubstreamBox {
        let (mut stream, offer) = self.offered(protocol).await;
        stream.write_all(&offer).await.expect("the connection is open");
        stream.flush().await.expect("the connection is open");
        stream
    }

    /// Says of the next stream for this protocol that it does not speak it.
    pub(crate) async fn refuse(&mut self, protocol: &str) {
        let (mut stream, offer) = self.offered(protocol).await;
        let header = &offer[..offer.len() - protocol.len() - 2];
        stream.write_all(&[header, b"\x03na\n"].concat()).await.expect("the connection is open");
        stream.flush().await.expect("the connection is open");
        self.unwanted.push(stream);
    }

    /// Refuses the protocol of every stream, until the connection ends.
    pub(crate) async fn refuse_all(&mut self) {
        let rejection = [frame(b"/multistream/1.0.0\n"), frame(b"na\n")].concat();
        while let Some(mut stream) = self.theirs.recv().await {
            // The other side may have given the stream up already.
            let _ = stream.write_all(&rejection).await;
            let _ = stream.flush().await;
            self.unwanted.push(stream);
        }
    }

    /// Negotiates an incoming shared stream for `consensus` or `partials`. Accepts it, or rejects it as Charon does.
    pub(crate) async fn speak(&mut self, topic: &str, is_phalanx: bool) -> SubstreamBox {
        let shared = format!("/phalanx/{topic}/2.0.0");
        let (mut stream, offer) = self.offered(&shared).await;

        let rejection = [&offer[..offer.len() - shared.len() - 2], &frame(b"na\n")].concat();
        stream.write_all(if is_phalanx { &offer } else { &rejection }).await.expect("the connection is open");
        stream.flush().await.expect("the connection is open");
        stream
    }

    /// The next stream that the other side opens for this protocol, with its first two lines.
    pub(crate) async fn offered(&mut self, protocol: &str) -> (SubstreamBox, Vec<u8>) {
        loop {
            let next = tokio::time::timeout(crate::cluster::TIMEOUT, self.theirs.recv()).await;
            let mut stream = next.expect("it opens one in time").expect("the connection is open");
            let header = read_line(&mut stream).await;
            let wanted = read_line(&mut stream).await;
            if wanted[1..] == *format!("{protocol}\n").as_bytes() {
                return (stream, [header, wanted].concat());
            }
            self.unwanted.push(stream);
        }
    }

    pub(crate) async fn wait_until_closed(&mut self) {
        let closed = self.closed.take().expect("waited for once");
        let closed = tokio::time::timeout(crate::cluster::TIMEOUT, closed).await;
        closed.expect("the connection closes in time").expect("the driver says so");
    }
}

async fn read_line(stream: &mut SubstreamBox) -> Vec<u8> {
    let mut length = [0];
    stream.read_exact(&mut length).await.expect("lines are short");
    let mut line = vec![0; length[0].into()];
    stream.read_exact(&mut line).await.expect("the line is whole");
    [&length[..], &line].concat()
}

pub(crate) fn frame(message: &[u8]) -> Vec<u8> {
    let mut buffer = unsigned_varint::encode::usize_buffer();
    [unsigned_varint::encode::usize(message.len(), &mut buffer), message].concat()
}

async fn drive(
    mut muxer: StreamMuxerBox,
    mut wishes: mpsc::Receiver<oneshot::Sender<SubstreamBox>>,
    theirs: mpsc::UnboundedSender<SubstreamBox>,
    closing: oneshot::Sender<()>,
) {
    let mut wish: Option<oneshot::Sender<SubstreamBox>> = None;
    let broken = poll_fn(|cx| {
        loop {
            if muxer.poll_unpin(cx).map(|event| event.is_err()) == std::task::Poll::Ready(true) {
                return std::task::Poll::Ready(());
            }
            match muxer.poll_inbound_unpin(cx) {
                std::task::Poll::Ready(Ok(stream)) => drop(theirs.send(stream)),
                std::task::Poll::Ready(Err(_)) => return std::task::Poll::Ready(()),
                std::task::Poll::Pending => {}
            }
            if wish.is_none() {
                match wishes.poll_recv(cx) {
                    std::task::Poll::Ready(Some(next)) => wish = Some(next),
                    std::task::Poll::Ready(None) => return std::task::Poll::Ready(()),
                    std::task::Poll::Pending => return std::task::Poll::Pending,
                }
            }
            match Pin::new(&mut muxer).poll_outbound_unpin(cx) {
                std::task::Poll::Ready(Ok(stream)) => drop(wish.take().map(|wish| wish.send(stream))),
                std::task::Poll::Ready(Err(_)) => return std::task::Poll::Ready(()),
                std::task::Poll::Pending => return std::task::Poll::Pending,
            }
        }
    });
    broken.await;
    // The test may not wait for it.
    let _ = closing.send(());
}
