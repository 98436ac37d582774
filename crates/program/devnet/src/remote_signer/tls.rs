//! A TLS listener for the mock remote signer.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use axum::serve::Listener;
use rustls::ServerConfig;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;

/// The maximum number of connections that have completed the handshake and are queued for the server.
const WAITING: usize = 16;

/// An axum listener that yields the connections whose TLS handshake succeeded.
pub(super) struct Accepted {
    address: SocketAddr,
    connections: mpsc::Receiver<(TlsStream<TcpStream>, SocketAddr)>,
}

/// Accepts connections and runs each TLS handshake in its own task, until the returned listener is dropped.
pub(super) fn accept(mut listener: TcpListener, address: SocketAddr, config: ServerConfig) -> Accepted {
    let acceptor = TlsAcceptor::from(Arc::new(config));
    let (sender, connections) = mpsc::channel(WAITING);
    tokio::spawn(async move {
        loop {
            let (stream, peer) = tokio::select! {
                accepted = Listener::accept(&mut listener) => accepted,
                () = sender.closed() => return,
            };
            let (acceptor, sender) = (acceptor.clone(), sender.clone());
            tokio::spawn(async move {
                match acceptor.accept(stream).await {
                    // Nobody serves any more when it cannot be sent.
                    Ok(stream) => drop(sender.send((stream, peer)).await),
                    Err(error) => tracing::debug!("Remote signer rejected a connection: {error}"),
                }
            });
        }
    });
    Accepted { address, connections }
}

impl Listener for Accepted {
    type Io = TlsStream<TcpStream>;
    type Addr = SocketAddr;

    async fn accept(&mut self) -> (Self::Io, Self::Addr) {
        match self.connections.recv().await {
            Some(connection) => connection,
            None => std::future::pending().await,
        }
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        Ok(self.address)
    }
}
