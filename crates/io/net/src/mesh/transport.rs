//! Builds a host's transports: TCP, QUIC and relayed circuits. Each is encrypted, multiplexed and subject to per-peer limits.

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

/// Maximum streams per connection, which is more than both sides together ever keep open.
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

/// Builds the QUIC transport, with a receive window of `window` bytes per connection. QUIC may buffer that much unread data, so each
/// connection reserves the whole window from the peer's buffer limit in `quotas`. If too little is left, the connection is rejected.
fn quic(keys: &Keypair, quotas: Quotas, window: usize) -> Secured {
    let mut config = quic::Config::new(keys);
    config.max_connection_data = u32::try_from(window).unwrap_or(u32::MAX);
    config.max_stream_data = config.max_connection_data / 2;
    // Pings keep a connection open and notice its death. A peer with a shorter idle timeout sends keep-alives of its own.
    (config.keep_alive_interval, config.max_idle_timeout) = (std::time::Duration::from_secs(20), 45_000);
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
