//! The protocol of the control socket: one line of JSON for the request, and one line for the reply. Both sides belong to the same
//! operator, but each still limits how much it reads and how long it waits.

use std::io;
use std::path::Path;
use std::time::Duration;

use custody::handover::{Command, Reply};
use custody::ledger_page::{Page, PageRequest};
use eth::Root;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::UnixStream;
use tokio::time::timeout;

const MAX_REQUEST_BYTES: u64 = 16 << 10;

/// The maximum size of a reply on the control socket. The largest reply is one page of a slashing protection export, which is under a
/// megabyte.
const MAX_REPLY_BYTES: u64 = 4 << 20;

/// The timeout for the node to read a request from its control socket, and for either side to write a request or reply.
const LINE_TIMEOUT: Duration = Duration::from_secs(5);

/// How long a reply may take: the disk may be slow, and other clients may be served first.
const REPLY_TIMEOUT: Duration = Duration::from_secs(60);

/// A request to a running node to read or update its slashing protection database. `lock_hash` is the hash of the cluster lock that the
/// client expects the node to use.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Request {
    pub(super) lock_hash: Root,
    #[serde(rename = "question")]
    pub(super) query: Query,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Query {
    /// Reads the signing histories of a range of validators (one page) from the slashing protection database. Unlike for other queries, the
    /// node does not check the enclosing `Request::lock_hash`, because the requesting process might not know the node's cluster lock.
    Read(PageRequest),
    /// A key ceremony's command to read, set or clear the expiry of the node's key shares. The expiry is the last epoch in which they may
    /// sign, and keeps them from signing at the same time as the new shares that replace them.
    #[serde(untagged)]
    Handover(Command),
}

/// The reply to [`Query::Read`]: one page of signing histories from the slashing protection database, or an error message.
///
/// [`PageReply::Refused`] has the same JSON encoding as [`Reply::Refused`], with which the node rejects an unreadable request.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum PageReply {
    Page {
        lock_hash: Root,
        #[serde(flatten)]
        page: Page,
    },
    Refused(String),
}

/// Sends a key ceremony's `command` to the node at `socket`, to read, set or clear the last epoch in which its key shares may sign. That
/// limit keeps the old shares from signing at the same time as the new ones. Returns `None` if no node listens there.
pub(super) async fn request(socket: &Path, lock_hash: Root, command: Command) -> io::Result<Option<Reply>> {
    exchange(socket, &Request { lock_hash, query: Query::Handover(command) }).await
}

/// Asks the node at `socket` for the signing histories of a range of validators (one page) from its slashing protection database. Returns
/// `None` if no node listens there.
pub(super) async fn request_page(socket: &Path, page: PageRequest) -> io::Result<Option<PageReply>> {
    // When a page is requested, the node ignores the lock hash. So send zero.
    exchange(socket, &Request { lock_hash: Root::ZERO, query: Query::Read(page) }).await
}

async fn exchange<T: DeserializeOwned>(socket: &Path, request: &Request) -> io::Result<Option<T>> {
    use io::ErrorKind::{ConnectionRefused, InvalidInput, NotFound};
    let mut stream = match UnixStream::connect(socket).await {
        Ok(stream) => stream,
        // No node listens: the socket is missing or stale, or its path is too long.
        Err(error) if matches!(error.kind(), NotFound | ConnectionRefused | InvalidInput) => return Ok(None),
        Err(error) => return Err(error),
    };
    write(&mut stream, request).await?;
    timeout(REPLY_TIMEOUT, read_line(&mut stream, MAX_REPLY_BYTES)).await?.map(Some)
}

/// Reads one request to the slashing protection database, a line of JSON, from a client of the control socket. Fails if the line is
/// invalid, too long, or does not arrive in time.
pub(super) async fn read(stream: &mut UnixStream) -> io::Result<Request> {
    timeout(LINE_TIMEOUT, read_line(stream, MAX_REQUEST_BYTES)).await?
}

async fn read_line<T: DeserializeOwned>(stream: &mut UnixStream, max_bytes: u64) -> io::Result<T> {
    let mut line = Vec::new();
    BufReader::new(stream.take(max_bytes)).read_until(b'\n', &mut line).await?;
    match line.last() {
        Some(b'\n') => Ok(serde_json::from_slice(&line)?),
        Some(_) => Err(io::Error::new(io::ErrorKind::InvalidData, "unterminated line")),
        None => Err(io::ErrorKind::UnexpectedEof.into()),
    }
}

pub(super) async fn write(stream: &mut UnixStream, message: &impl Serialize) -> io::Result<()> {
    let mut line = serde_json::to_vec(message)?;
    line.push(b'\n');
    timeout(LINE_TIMEOUT, stream.write_all(&line)).await?
}

#[cfg(test)]
mod tests {
    use eth::Epoch;

    use super::*;

    #[test]
    fn messages_are_those_of_released_nodes() {
        let json = |message: &Request| serde_json::to_string(message).expect("it makes JSON");
        let request = |command| Request { lock_hash: Root([1; 32]), query: Query::Handover(command) };
        let hash = Root([1; 32]);
        for (command, query) in [
            (Command::Unchanged, r#""unchanged""#),
            (Command::SignedUpTo, r#""signed_up_to""#),
            (Command::Promise(Epoch(3)), r#"{"promise":"3"}"#),
            (Command::Release, r#""release""#),
        ] {
            let expected = format!(r#"{{"lock_hash":"{hash}","question":{query}}}"#);
            assert_eq!(json(&request(command)), expected);
            assert_eq!(json(&serde_json::from_str(&expected).expect("it is read")), expected);
        }
        for (reply, expected) in [
            (Reply::SignedUpTo(Epoch(3)), r#"{"signed_up_to":"3"}"#),
            (Reply::Done, r#""done""#),
            (Reply::Late(Epoch(3)), r#"{"late":"3"}"#),
            (Reply::Refused("why".to_owned()), r#"{"refused":"why"}"#),
        ] {
            assert_eq!(serde_json::to_string(&reply).expect("it makes JSON"), expected);
        }
    }
}
