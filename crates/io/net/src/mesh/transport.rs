//! The transports of a host: TCP, QUIC and circuits through relays, each secured, multiplexed and within the limits of its peer.

use std::io;

use futures::{AsyncRead, AsyncWrite};
use libp2p::core::muxing::StreamMuxerBox;
use libp2p::core::transport::Boxed;
use libp2p::core::upgrade::{SelectUpgrade, Version};
use libp2p::identity::Keypair;
use libp2p::{PeerId, Transport, noise, quic, relay, tcp, tls};

use super::old_name::{Multiplexer, Muxer};
use super::security::EitherHandshake;
use crate::error::Error;
use crate::handshakes::Handshakes;
use crate::limits::Limits;
use crate::multiplexer::{Quotas, Yamux};
use crate::name_lookup::WithNames;

/// Streams per connection. More than both sides keep open at once.
const STREAMS_PER_CONNECTION: usize = 1024;

type Secured = Boxed<(PeerId, StreamMuxerBox)>;

pub(super) fn build(
    keys: &Keypair,
    circuits: relay::client::Transport,
    handshakes: &Handshakes,
    limits: &Limits,
) -> Result<Secured, Error> {
    let quotas = Quotas::new(limits.unread_per_peer);
    let tcp = secured(tcp::tokio::Transport::new(tcp::Config::default()), keys, quotas.clone())?;
    let circuits = secured(circuits, keys, quotas.clone())?;
    let quic = quic(keys, quotas, limits.unread_per_peer / (2 * limits.connections_per_peer));
    let direct = WithNames::new(handshakes.limit(either(tcp, quic)).boxed());
    Ok(either(handshakes.limit(circuits).boxed(), direct.boxed()))
}

fn either(first: Secured, second: Secured) -> Secured {
    first.or_transport(second).map(|either, _| either.into_inner()).boxed()
}

fn secured<T>(transport: T, keys: &Keypair, quotas: Quotas) -> Result<Secured, Error>
where
    T: Transport<
            Output: AsyncRead + AsyncWrite + Send + Unpin,
            Error: Send + Sync,
            Dial: Send,
            ListenerUpgrade: Send,
        >,
    T: Send + Unpin + 'static,
{
    let failed = |error: &dyn std::fmt::Display| Error::Transport(error.to_string());
    let handshakes = SelectUpgrade::new(
        tls::Config::new(keys).map_err(|error| failed(&error))?,
        noise::Config::new(keys).map_err(|error| failed(&error))?,
    );
    Ok(transport
        .upgrade(Version::V1Lazy)
        .authenticate(EitherHandshake(handshakes))
        .multiplex_ext(move |peer, _| {
            Multiplexer(Yamux { streams: STREAMS_PER_CONNECTION, unread: quotas.of(*peer) })
        })
        .boxed())
}

/// QUIC bounds the unread bytes of a connection itself. That window counts against the peer's allowance as a whole.
fn quic(keys: &Keypair, quotas: Quotas, window: usize) -> Secured {
    let mut config = quic::Config::new(keys);
    config.max_connection_data = u32::try_from(window).unwrap_or(u32::MAX);
    config.max_stream_data = config.max_connection_data / 2;
    let counted = move |(peer, connection), _| {
        let reserved = quotas
            .of(peer)
            .reserve(window)
            .ok_or_else(|| io::Error::other("the peer has too many QUIC connections"));
        std::future::ready(
            reserved.map(|window| (peer, StreamMuxerBox::new(Muxer::with_window(connection, window)))),
        )
    };
    quic::tokio::Transport::new(config).and_then(counted).boxed()
}
