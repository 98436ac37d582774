//! The connection from a node to its keeper, which holds the key shares and the slashing protection database. It is a function call if both
//! run in one process, and otherwise a socket.
//!
//! A message on the socket is a 4-byte length followed by JSON. The JSON holds a request number, and either the request or its response.
//! Bytes after the JSON are an *attachment*, which saves encoding the hundreds of gigabytes of a key ceremony.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use custody::{CustodyHandle, pq_keys};
use eth::Spec;
use futures::FutureExt;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufReader};
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinSet;

use super::request::{Request, Response};
use crate::error::Failure;

/// The size limit of a message between the node and the process that holds its key shares. For comparison, listing the highest signed
/// epochs and slot of 100,000 validators takes 20 MB.
const MAX_BYTES: u32 = 64 << 20;

/// How many of the node's requests, such as for signatures, the process that holds the key shares handles concurrently. A node makes only a
/// few requests per slot.
const MAX_CONCURRENT_REQUESTS: usize = 256;
/// The maximum number of requests or responses queued for writing to the socket between the node and the process that holds the key shares.
const MAX_QUEUED_MESSAGES: usize = 256;

type Reply = Result<Response, Failure>;

/// A node's connection to its keeper, which holds the key shares and the slashing protection database. Clones share the connection.
#[derive(Clone)]
pub(crate) struct Link(Arc<dyn Fn(Request) -> BoxFuture<'static, Reply> + Send + Sync>);

impl Link {
    /// Creates the node's connection to the process that holds its key shares and slashing DB. The connection passes each request, such as
    /// one for a signature, to `handler` and returns its reply.
    pub(crate) fn new(
        handler: impl Fn(Request) -> BoxFuture<'static, Reply> + Send + Sync + 'static,
    ) -> Link {
        Link(Arc::new(handler))
    }

    /// Creates a link that sends requests over a socket. The process that holds the key shares calls [`Link::serve`] on the socket's other
    /// end.
    pub(crate) fn over(socket: impl AsyncRead + AsyncWrite + Send + 'static) -> Link {
        let (reader, writer) = tokio::io::split(socket);
        // The requests that await a reply, by number. The map becomes `None` when the keeper closes the socket.
        let waiting = Arc::new(Mutex::new(Some(BTreeMap::<u64, oneshot::Sender<Reply>>::new())));
        let waiting_for_reader = Arc::clone(&waiting);
        let sender = start_writing(writer);
        let numbers = AtomicU64::new(0);
        tokio::spawn(async move {
            let mut reader = BufReader::new(reader);
            while let Ok((number, reply)) = read::<Reply>(&mut reader).await {
                let reply_sender =
                    waiting_for_reader.lock().as_mut().and_then(|waiting| waiting.remove(&number));
                if let Some(reply_sender) = reply_sender {
                    let _ = reply_sender.send(reply);
                }
            }
            waiting_for_reader.lock().take();
        });
        Link::new(move |request| {
            let number = numbers.fetch_add(1, Ordering::Relaxed);
            let sender = sender.clone();
            let waiting = Arc::clone(&waiting);
            let send = async move {
                let (reply_sender, reply) = oneshot::channel();
                let queue_slot = sender.reserve().await.ok()?;
                waiting.lock().as_mut()?.insert(number, reply_sender);
                queue_slot.send(encode_numbered(number, request));
                reply.await.ok()
            };
            send.map(|reply| reply.unwrap_or_else(|| Err(Failure::new("the key process has exited")))).boxed()
        })
    }

    /// Serves the requests that arrive on the socket, until it closes or a message is invalid. The process at the other end may be
    /// controlled by an attacker.
    pub(crate) async fn serve(&self, socket: impl AsyncRead + AsyncWrite + Send + 'static) -> io::Error {
        let (reader, writer) = tokio::io::split(socket);
        let mut reader = BufReader::new(reader);
        let sender = start_writing(writer);
        let mut tasks = JoinSet::new();
        loop {
            let (number, request) = match read::<Request>(&mut reader).await {
                Ok(message) => message,
                Err(error) => return error,
            };
            // Remove the finished tasks, and wait if too many are still running.
            while tasks.try_join_next().is_some() {}
            if tasks.len() >= MAX_CONCURRENT_REQUESTS {
                tasks.join_next().await;
            }
            let reply = self.request(request);
            let sender = sender.clone();
            tasks.spawn(async move {
                let message = encode_numbered(number, reply.await);
                let _ = sender.send(message).await;
            });
        }
    }

    pub(crate) fn request(&self, request: Request) -> BoxFuture<'static, Reply> {
        self.0(request)
    }

    /// Sends a request to the process that holds the key shares, and waits for the response. Returns only whether the request succeeded.
    pub(crate) async fn notify(&self, request: Request) -> Result<(), Failure> {
        self.request(request).await.map(drop)
    }

    /// Returns a handle for signing and for accessing the slashing protection database. It sends its requests over this link to the keeper,
    /// the process that holds the key shares and the database.
    pub(crate) fn custody(&self, spec: Arc<Spec>) -> CustodyHandle {
        let link = self.clone();
        let custody_response = |reply| match reply {
            Ok(Response::Custody(response)) => response,
            _ => None,
        };
        let call_keeper =
            move |request| link.request(Request::Custody(request)).map(custody_response).boxed();
        CustodyHandle::new(call_keeper, spec)
    }
}

/// Spawns the task that writes queued messages to the socket. With a separate task, a cancelled caller cannot leave a half-written message.
fn start_writing(writer: impl AsyncWrite + Send + 'static) -> mpsc::Sender<Vec<u8>> {
    let (sender, mut messages) = mpsc::channel::<Vec<u8>>(MAX_QUEUED_MESSAGES);
    tokio::spawn(async move {
        let mut writer = std::pin::pin!(writer);
        while let Some(message) = messages.recv().await {
            if writer.write_all(&message).await.is_err() {
                break;
            }
        }
    });
    sender
}

/// A message whose JSON may leave out one field.
trait Attached {
    fn attachment(&mut self) -> Option<&mut Vec<u8>>;
}

impl Attached for Request {
    fn attachment(&mut self) -> Option<&mut Vec<u8>> {
        if let Request::PqKeys(pq_keys::Call::Deliver(_, bytes)) = self { Some(bytes) } else { None }
    }
}

impl Attached for Reply {
    fn attachment(&mut self) -> Option<&mut Vec<u8>> {
        if let Ok(Response::PqKeys(pq_keys::Reply::Message(bytes))) = self { Some(bytes) } else { None }
    }
}

fn encode_numbered(number: u64, mut message: impl Attached + Serialize) -> Vec<u8> {
    let attachment = message.attachment().map(std::mem::take).unwrap_or_default();
    encode(&(number, message), &attachment)
}

/// Encodes a message as JSON, preceded by the whole length in four bytes.
pub(super) fn encode(message: &impl Serialize, attachment: &[u8]) -> Vec<u8> {
    let mut bytes = vec![0; 4];
    serde_json::to_writer(&mut bytes, message).expect("these messages always make JSON");
    bytes.extend_from_slice(attachment);
    let length = u32::try_from(bytes.len() - 4).unwrap_or(u32::MAX);
    bytes[..4].copy_from_slice(&length.to_be_bytes());
    bytes
}

async fn read<T: Attached + DeserializeOwned>(reader: &mut (impl AsyncRead + Unpin)) -> io::Result<(u64, T)> {
    let length = reader.read_u32().await?;
    if length > MAX_BYTES {
        return Err(io::Error::new(
            io::ErrorKind::InvalidData,
            format!("message of {length} bytes exceeds the limit of {MAX_BYTES}"),
        ));
    }
    let mut bytes = vec![0; length as usize];
    reader.read_exact(&mut bytes).await?;

    let mut json = serde_json::Deserializer::from_slice(&bytes).into_iter::<(u64, T)>();
    let (number, mut message) = json
        .next()
        .and_then(Result::ok)
        .ok_or_else(|| io::Error::new(io::ErrorKind::InvalidData, "invalid message"))?;

    if let Some(attachment) = message.attachment() {
        *attachment = bytes[json.byte_offset()..].to_vec();
    }
    Ok((number, message))
}
