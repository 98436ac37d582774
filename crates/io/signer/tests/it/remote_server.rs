//! A mock remote signer whose responses are scripted by the test.

use std::io;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use rustls::ServerConfig;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpListener;
use tokio::task::JoinHandle;
use tokio_rustls::TlsAcceptor;
use url::Url;

#[derive(Clone, Debug)]
pub(crate) struct Received {
    pub(crate) head: String,
    pub(crate) body: String,
    pub(crate) before: usize,
}

pub(crate) enum Reply {
    Response(String),
    /// Sends the response headers, followed by an infinite body.
    Endless,
    Silence,
    Close,
}

type Script = dyn Fn(&Received) -> Reply + Send + Sync;

pub(crate) struct Server {
    pub(crate) url: Url,
    state: Arc<State>,
    task: JoinHandle<()>,
}

struct State {
    script: Box<Script>,
    received: Mutex<Vec<Received>>,
    connections: AtomicUsize,
}

pub(crate) fn response(status: u16, body: &str) -> Reply {
    Reply::Response(format!("HTTP/1.1 {status} Said\r\ncontent-length: {}\r\n\r\n{body}", body.len()))
}

impl Server {
    pub(crate) async fn start(script: impl Fn(&Received) -> Reply + Send + Sync + 'static) -> Server {
        Server::start_with(None, script).await
    }

    pub(crate) async fn start_with(
        tls: Option<ServerConfig>,
        script: impl Fn(&Received) -> Reply + Send + Sync + 'static,
    ) -> Server {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let scheme = if tls.is_some() { "https" } else { "http" };
        let url = format!("{scheme}://{}", listener.local_addr().expect("an address"));
        let state =
            State { script: Box::new(script), received: Mutex::default(), connections: AtomicUsize::new(0) };
        let state = Arc::new(state);
        let task = tokio::spawn(accept(
            listener,
            tls.map(|tls| TlsAcceptor::from(Arc::new(tls))),
            Arc::clone(&state),
        ));
        Server { url: url.parse().expect("a URL"), state, task }
    }

    pub(crate) fn received(&self) -> Vec<Received> {
        self.state.received.lock().expect("no panic").clone()
    }

    pub(crate) fn connections(&self) -> usize {
        self.state.connections.load(Ordering::Relaxed)
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.task.abort();
    }
}

async fn accept(listener: TcpListener, tls: Option<TlsAcceptor>, state: Arc<State>) {
    while let Ok((stream, _)) = listener.accept().await {
        let (tls, state) = (tls.clone(), Arc::clone(&state));
        tokio::spawn(async move {
            state.connections.fetch_add(1, Ordering::Relaxed);
            match tls {
                Some(tls) => serve(tls.accept(stream).await?, &state).await,
                None => serve(stream, &state).await,
            }
        });
    }
}

/// Ends when either side closes the connection.
async fn serve(mut stream: impl AsyncRead + AsyncWrite + Unpin, state: &State) -> io::Result<()> {
    for before in 0.. {
        let received = read(&mut stream, before).await?;
        state.received.lock().expect("no panic").push(received.clone());
        match (state.script)(&received) {
            Reply::Response(response) => stream.write_all(response.as_bytes()).await?,
            Reply::Endless => {
                stream.write_all(b"HTTP/1.1 200 OK\r\n\r\n[").await?;
                loop {
                    stream.write_all(&[b' '; 65_536]).await?;
                }
            }
            Reply::Silence => std::future::pending().await,
            Reply::Close => return Ok(()),
        }
    }
    Ok(())
}

async fn read(stream: &mut (impl AsyncRead + Unpin), before: usize) -> io::Result<Received> {
    let mut head = Vec::new();
    while !head.ends_with(b"\r\n\r\n") {
        head.push(stream.read_u8().await?);
    }
    let head = String::from_utf8(head).expect("text");
    let length = head.lines().find_map(|line| line.strip_prefix("content-length: "));
    let mut body = vec![0; length.map_or(0, |length| length.parse().expect("a number"))];
    stream.read_exact(&mut body).await?;
    Ok(Received { head, body: String::from_utf8(body).expect("text"), before })
}
