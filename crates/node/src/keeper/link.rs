//! The way from a node to its keeper: a call in one process, or a socket between two.
//!
//! A message on the socket has its length in four bytes, and then JSON: a number and the request, or that number and the answer.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use custody::CustodyHandle;
use eth::Spec;
use futures::FutureExt;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufReader};
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinSet;

use super::request::{Answer, Request};
use crate::error::Failure;

/// The longest message. The watermarks of 100,000 validators take 20 MB.
const MAX_BYTES: u32 = 64 << 20;

/// Requests that a keeper works on at once, and messages that wait for the socket. A node has a handful in each slot.
const AT_ONCE: usize = 256;

type Reply = Result<Answer, Failure>;

/// A node's way to its keeper. Clones share it.
#[derive(Clone)]
pub(crate) struct Link(Arc<dyn Fn(Request) -> BoxFuture<'static, Reply> + Send + Sync>);

impl Link {
    pub(crate) fn to(answer: impl Fn(Request) -> BoxFuture<'static, Reply> + Send + Sync + 'static) -> Link {
        Link(Arc::new(answer))
    }

    /// The link over a socket whose other end is [served](Link::serve).
    pub(crate) fn over(socket: impl AsyncRead + AsyncWrite + Send + 'static) -> Link {
        let (reader, writer) = tokio::io::split(socket);
        let waiting = Arc::new(Mutex::new(Some(BTreeMap::<u64, oneshot::Sender<Reply>>::new())));
        let answered = Arc::clone(&waiting);
        let sender = start_writing(writer);
        let numbers = AtomicU64::new(0);
        tokio::spawn(async move {
            let mut reader = BufReader::new(reader);
            while let Ok((number, reply)) = read::<(u64, Reply)>(&mut reader).await {
                let asker = answered.lock().as_mut().and_then(|waiting| waiting.remove(&number));
                let _ = asker.map(|asker| asker.send(reply));
            }
            answered.lock().take();
        });
        Link::to(move |request| {
            let number = numbers.fetch_add(1, Ordering::Relaxed);
            let sender = sender.clone();
            let waiting = Arc::clone(&waiting);
            let ask = async move {
                let ((asker, reply), room) = (oneshot::channel(), sender.reserve().await.ok()?);
                waiting.lock().as_mut()?.insert(number, asker);
                room.send(encode(&(number, request)));
                reply.await.ok()
            };
            ask.map(|reply| reply.unwrap_or_else(|| Err(Failure::new("the keeper has gone")))).boxed()
        })
    }

    /// Passes on the requests that come over this socket, until it ends or carries something else. The sender may be an intruder.
    pub(crate) async fn serve(&self, socket: impl AsyncRead + AsyncWrite + Send + 'static) -> io::Error {
        let (reader, writer) = tokio::io::split(socket);
        let mut reader = BufReader::new(reader);
        let sender = start_writing(writer);
        let mut tasks = JoinSet::new();
        loop {
            let (number, request) = match read::<(u64, Request)>(&mut reader).await {
                Ok(message) => message,
                Err(error) => return error,
            };
            while tasks.try_join_next().is_some() {}
            if tasks.len() >= AT_ONCE {
                tasks.join_next().await;
            }
            let reply = self.ask(request);
            let sender = sender.clone();
            tasks.spawn(async move { drop(sender.send(encode(&(number, reply.await))).await) });
        }
    }

    pub(crate) fn ask(&self, request: Request) -> BoxFuture<'static, Reply> {
        self.0(request)
    }

    /// Asks for something whose answer has no content.
    pub(crate) async fn tell(&self, request: Request) -> Result<(), Failure> {
        self.ask(request).await.map(drop)
    }

    /// The keeper's ledger and key shares.
    pub(crate) fn custody(&self, spec: Arc<Spec>) -> CustodyHandle {
        let link = self.clone();
        let answer = |reply| if let Ok(Answer::Custody(answer)) = reply { answer } else { None };
        CustodyHandle::through(move |request| link.ask(Request::Custody(request)).map(answer).boxed(), spec)
    }
}

/// A task writes, so that a caller who gives up leaves no half message.
fn start_writing(writer: impl AsyncWrite + Send + 'static) -> mpsc::Sender<Vec<u8>> {
    let (sender, mut messages) = mpsc::channel::<Vec<u8>>(AT_ONCE);
    tokio::spawn(async move {
        let mut writer = std::pin::pin!(writer);
        while let Some(message) = messages.recv().await
            && writer.write_all(&message).await.is_ok()
        {}
    });
    sender
}

pub(super) fn encode(message: &impl Serialize) -> Vec<u8> {
    let mut bytes = vec![0; 4];
    serde_json::to_writer(&mut bytes, message).expect("these messages always make JSON");
    let length = u32::try_from(bytes.len() - 4).unwrap_or(u32::MAX);
    bytes[..4].copy_from_slice(&length.to_be_bytes());
    bytes
}

async fn read<T: DeserializeOwned>(reader: &mut (impl AsyncRead + Unpin)) -> io::Result<T> {
    let length = reader.read_u32().await?;
    if length > MAX_BYTES {
        return Err(io::Error::new(
            io::ErrorKind::InvalidData,
            format!("a message has {length} bytes, and the limit is {MAX_BYTES}"),
        ));
    }
    let mut json = vec![0; length as usize];
    reader.read_exact(&mut json).await?;
    serde_json::from_slice(&json).map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))
}
