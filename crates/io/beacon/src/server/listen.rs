//! Accepts connections, with limits on their number, TLS handshake, headers and idle time.

use std::convert::Infallible;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::http::Request;
use axum::response::Response;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::{Service, service_fn};
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::service::TowerToHyperService;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use tokio_io_timeout::TimeoutWriter;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;
use tokio_util::sync::CancellationToken;

use super::body_budget::BodyBudget;
use super::connections::{Connection, ConnectionLimiter, ConnectionSlot};
use super::{ServerConfig, Tls};
use crate::api::ErrorBody;
use crate::client::json_body;

/// The maximum size of a request's line and headers, in bytes. Larger requests are rejected with 431.
const HEADERS_SIZE_MAX: usize = 64 << 10;
const HEADERS_MAX: usize = 100;
/// The delay after a failed accept, which happens when the open file limit is reached, for instance.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(100);

tokio::task_local! {
    /// Set inside each task that serves an HTTP connection, so that code can detect such a task. A panic there closes only that connection.
    static CONNECTION: ();
}

/// Whether the caller is running in a task that serves an HTTP connection. A panic in such a task closes only that connection.
pub fn is_serving_connection() -> bool {
    CONNECTION.try_with(|()| ()).is_ok()
}

/// Serves `router` until `shutdown` is cancelled. Requests in flight then have the drain timeout to finish.
///
/// # Errors
/// Currently never fails. A failed connection is only logged.
pub async fn serve(
    listener: TcpListener,
    router: Router,
    config: &ServerConfig,
    shutdown: CancellationToken,
) -> io::Result<()> {
    let mut tasks = JoinSet::new();
    let limiter = ConnectionLimiter::new(config.connections_max);
    let protocol = protocol(config.idle_timeout);
    let budget = BodyBudget::new(config.bodies_max);
    let handler = Arc::new(ConnectionHandler { protocol, config: config.clone(), router, budget });
    while let Some((stream, peer, slot)) = next_connection(&listener, &limiter, &shutdown).await {
        while tasks.try_join_next().is_some() {}
        let handler = handler.clone();
        let shutdown = shutdown.clone();
        let serving = async move { handler.handle(stream, peer, &slot.connection, &shutdown).await };
        tasks.spawn(CONNECTION.scope((), serving));
    }
    let drained = async { while tasks.join_next().await.is_some() {} };
    // Event streams never end by themselves. Dropping the set aborts what still runs.
    let _ = timeout(config.drain_timeout, drained).await;
    Ok(())
}

/// Accepts the next connection and waits until it fits within the connection limit. Returns `None` on shutdown.
async fn next_connection(
    listener: &TcpListener,
    limiter: &Arc<ConnectionLimiter>,
    shutdown: &CancellationToken,
) -> Option<(TcpStream, SocketAddr, ConnectionSlot)> {
    let next = async {
        let (stream, peer) = accept(listener).await;
        (stream, peer, limiter.acquire().await)
    };
    tokio::select! {
        () = shutdown.cancelled() => None,
        next = next => Some(next),
    }
}

async fn accept(listener: &TcpListener) -> (TcpStream, SocketAddr) {
    loop {
        match listener.accept().await {
            Ok(accepted) => return accepted,
            Err(error) => {
                tracing::warn!("Failed to accept HTTP connection: {error}");
                sleep(ACCEPT_RETRY_DELAY).await;
            }
        }
    }
}

/// Configures HTTP/1.1, which all tested validator clients use. The timeout for reading headers also runs between requests, so it serves as
/// the idle timeout.
fn protocol(idle_timeout: Duration) -> http1::Builder {
    let mut protocol = http1::Builder::new();
    protocol.timer(TokioTimer::new());
    protocol.header_read_timeout(idle_timeout);
    protocol.max_buf_size(HEADERS_SIZE_MAX);
    protocol.max_headers(HEADERS_MAX);
    protocol
}

/// Serves HTTP connections, and holds the configuration and limits that they share.
struct ConnectionHandler {
    protocol: http1::Builder,
    config: ServerConfig,
    router: Router,
    budget: Arc<BodyBudget>,
}

impl ConnectionHandler {
    /// Serves one connection until it ends or is evicted.
    async fn handle(
        &self,
        stream: TcpStream,
        peer: SocketAddr,
        connection: &Arc<Connection>,
        shutdown: &CancellationToken,
    ) {
        // Responses must not wait for more data. This fails only on a dead connection.
        let _ = stream.set_nodelay(true);
        let Some(tls) = &self.config.tls else { return self.serve(stream, connection, shutdown).await };
        let accepted = tokio::select! {
            () = shutdown.cancelled() => return,
            () = connection.evicted() => return,
            accepted = timeout(self.config.handshake_timeout, handshake(tls, stream)) => accepted,
        };
        match accepted {
            Ok(Ok(stream)) => self.serve(stream, connection, shutdown).await,
            Ok(Err(HandshakeError::Broke(why))) => {
                tracing::debug!(
                    "Validator API: {peer} closed the connection before the TLS handshake ({why})"
                );
            }
            Ok(Err(why)) => tracing::warn!("Validator API rejected a connection from {peer}: {why}"),
            Err(_) => tracing::debug!("Validator API: {peer} did not complete the TLS handshake in time"),
        }
    }

    async fn serve<S>(&self, stream: S, connection: &Arc<Connection>, shutdown: &CancellationToken)
    where
        S: AsyncRead + AsyncWrite + Send + 'static,
    {
        let mut stream = TimeoutWriter::new(stream);
        stream.set_timeout(Some(self.config.write_timeout));
        let stream = TokioIo::new(Box::pin(stream));
        let serving =
            self.protocol.serve_connection(stream, service_fn(|request| self.respond(connection, request)));
        tokio::pin!(serving);
        let ended: Result<(), hyper::Error> = tokio::select! {
            ended = serving.as_mut() => ended,
            () = connection.evicted() => {
                serving.as_mut().graceful_shutdown();
                if connection.is_idle() { return }
                serving.await
            }
            () = shutdown.cancelled() => {
                serving.as_mut().graceful_shutdown();
                serving.await
            }
        };
        if let Err(error) = ended {
            tracing::debug!("HTTP connection closed: {error}");
        }
    }

    async fn respond(
        &self,
        connection: &Arc<Connection>,
        request: Request<Incoming>,
    ) -> Result<Response, Infallible> {
        let active = connection.begin_request();
        let reservation = self.budget.reservation();
        let request = request.map(|body| reservation.count(body));
        let response = TowerToHyperService::new(self.router.clone()).call(request).await?;
        Ok(response.map(|body| active.until_written(body)))
    }
}

/// The first byte of a TLS connection: the content type of a handshake record (RFC 8446 5.1).
const HANDSHAKE_RECORD: u8 = 0x16;
/// The maximum number of bytes to read from a plain HTTP request on the TLS port before closing the connection.
const PLAIN_MAX: u64 = 64 << 10;

/// Why a TLS connection was not accepted.
#[derive(Debug, thiserror::Error)]
enum HandshakeError {
    #[error("connection lost ({0})")]
    Broke(#[from] std::io::Error),
    /// The client does not speak TLS.
    #[error("the client is not using TLS; use https:// in the validator client's URL for this node")]
    Plain,
    #[error("{0}; check the certificates on both sides")]
    Handshake(std::io::Error),
}

/// Does the TLS handshake. A client that sends plain HTTP gets an HTTP error that says what to do.
async fn handshake(tls: &Tls, mut stream: TcpStream) -> Result<TlsStream<TcpStream>, HandshakeError> {
    let mut first = [0];
    match stream.peek(&mut first).await? {
        0 => return Err(std::io::Error::from(std::io::ErrorKind::UnexpectedEof).into()),
        _ if first[0] == HANDSHAKE_RECORD => {}
        _ => {
            respond_to_plain_http(&mut stream).await?;
            return Err(HandshakeError::Plain);
        }
    }
    let tls = tls.clone();
    let config = tokio::task::spawn_blocking(move || tls.current()).await.map_err(std::io::Error::other)?;
    TlsAcceptor::from(config).accept(stream).await.map_err(HandshakeError::Handshake)
}

async fn respond_to_plain_http(stream: &mut TcpStream) -> std::io::Result<()> {
    let message =
        "this port requires TLS: use https:// in the validator client's URL for this node".to_owned();
    let body = json_body(&ErrorBody { code: 400, message, failures: Vec::new() });
    let head = format!(
        "HTTP/1.1 400 Bad Request\r\ncontent-type: application/json\r\ncontent-length: {}\r\nconnection: close\r\n\r\n",
        body.len()
    );
    stream.write_all(head.as_bytes()).await?;
    stream.write_all(&body).await?;
    stream.shutdown().await?;
    // Closing with unread bytes would reset the connection, and the client might not receive the response.
    tokio::io::copy(&mut stream.take(PLAIN_MAX), &mut tokio::io::sink()).await?;
    Ok(())
}
