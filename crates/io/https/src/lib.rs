//! Code shared by all of the node's HTTP connections: certificate verification, client configuration and error descriptions.
//!
//! [`web`] sends one-off requests with size and time limits, and [`execution`] builds JSON-RPC calls on them. [`retries`] retries requests,
//! and [`dns`] resolves host names. A client that outlives one request belongs in a [`Pool`].
//!
//! **Never here:** server URLs or the meaning of a response. Those belong to the crates that talk to beacon nodes, signers and relays.

#![forbid(unsafe_code)]
#![allow(clippy::disallowed_types, clippy::disallowed_methods, reason = "this crate does I/O")]

mod certificates;
pub mod dns;
pub mod execution;
mod pool;
pub mod proxy;
pub mod retries;
mod retry_after;
mod system_roots;
pub mod web;

use std::error::Error;

use reqwest::redirect::Policy;
use reqwest::{Client, ClientBuilder, Response};
use rustls::ClientConfig;

pub use certificates::{
    CERTIFICATE_HELP, certificate_rejection, client_tls, client_tls_trusting, client_verifier,
    config_trusting, config_trusting_system, is_marked_as_authority, tls_error,
};
pub use pool::Pool;
pub use retry_after::retry_after;
pub use system_roots::{certificate_bundles, keep_system_certificates, system_certificates};

/// Returns a builder for a client that contacts only the requested server: it follows no redirects and uses no proxy. If `tls` is `None`,
/// every `https://` server is rejected.
pub fn client(tls: Option<ClientConfig>) -> ClientBuilder {
    Client::builder()
        .tls_backend_preconfigured(tls.unwrap_or_else(certificates::trusting_none))
        .redirect(Policy::none())
        .no_proxy()
        .dns_resolver(dns::for_http())
        .user_agent(concat!("phalanx/", env!("CARGO_PKG_VERSION")))
}

/// Returns an HTTP client builder like [`client`], but with the [`proxy`] from the environment variables if the operator has passed
/// `--use-proxy`. Never use it for remote signers or the keymanager API, whose requests must not go through a proxy.
pub fn outward_client(tls: Option<ClientConfig>) -> ClientBuilder {
    proxy::enabled().fold(client(tls), ClientBuilder::proxy)
}

/// Returns the innermost cause of a failed request. The text never contains the URL, which may include credentials.
pub fn innermost(error: &reqwest::Error) -> String {
    let mut cause: &dyn Error = error;
    while let Some(source) = cause.source() {
        cause = source;
    }
    if std::ptr::addr_eq(cause, error) { "the request failed".to_owned() } else { cause.to_string() }
}

#[derive(Debug)]
pub enum BodyError {
    /// The body exceeds the size limit.
    TooLarge,
    /// The connection broke, or the body cannot be decoded.
    Broken(reqwest::Error),
}

/// Reads a whole body of at most `max_bytes`, counted after decompression.
///
/// # Errors
/// See [`BodyError`].
pub async fn read_body(mut response: Response, max_bytes: usize) -> Result<Vec<u8>, BodyError> {
    if response.content_length().is_some_and(|length| length > max_bytes as u64) {
        return Err(BodyError::TooLarge);
    }
    let mut body = Vec::with_capacity(response.content_length().unwrap_or(0) as usize);
    while let Some(chunk) = response.chunk().await.map_err(BodyError::Broken)? {
        if body.len() + chunk.len() > max_bytes {
            return Err(BodyError::TooLarge);
        }
        body.extend_from_slice(&chunk);
    }
    // A block keeps this buffer for a slot. If the response stated no length, the buffer may have grown to twice the body's size.
    body.shrink_to_fit();
    Ok(body)
}

#[cfg(test)]
mod tests {
    use std::io::{Read, Write};
    use std::net::TcpListener;

    use super::*;

    async fn send_request(response: &'static str) -> Result<Response, reqwest::Error> {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
        let url = format!("http://user:secret@{}/key", listener.local_addr().expect("it listens"));
        let server = std::thread::spawn(move || {
            let (mut stream, _) = listener.accept().expect("the client connects");
            let _ = stream.read(&mut [0; 1024]);
            stream.write_all(response.as_bytes()).expect("the client reads");
        });
        let result = client(None).build().expect("a client").get(url).send().await;
        server.join().expect("it has answered");
        result
    }

    #[tokio::test]
    async fn a_body_is_read_up_to_its_limit() {
        for response in [
            "HTTP/1.1 200 OK\r\ncontent-length: 4\r\n\r\nbody",
            "HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n2\r\nbo\r\n2\r\ndy\r\n0\r\n\r\n",
        ] {
            let whole = read_body(send_request(response).await.expect("an answer"), 4).await;
            assert_eq!(whole.expect("as long as allowed"), b"body");
            let longer = read_body(send_request(response).await.expect("an answer"), 3).await;
            assert!(matches!(longer, Err(BodyError::TooLarge)), "{longer:?}");
        }
    }

    #[tokio::test]
    async fn redirects_are_not_followed_and_errors_reveal_no_address() {
        let redirect = "HTTP/1.1 307 Moved\r\nlocation: http://192.0.2.1/\r\ncontent-length: 0\r\n\r\n";
        assert_eq!(send_request(redirect).await.expect("the redirect itself").status().as_u16(), 307);
        let error = send_request("nonsense\r\n\r\n").await.expect_err("no HTTP");
        let text = innermost(&error);
        assert!(!text.is_empty() && !text.contains("secret") && !text.contains("127.0.0.1"), "{text}");
    }
}
