//! Parses service URLs and listen addresses.

use std::borrow::Cow;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use url::Url;

use super::text::bare;

/// The help text on how to escape a password in a URL.
const ESCAPES: &str =
    "In a username or password, encode # as %23, / as %2F, : as %3A, ? as %3F, @ as %40 and % as %25";

/// Parses a service URL. Errors never quote the input, which may contain a secret.
pub(crate) fn service(text: &str) -> Result<Url, String> {
    let text = with_scheme(bare(text));
    let scheme = text.split_once("://").map(|(scheme, _)| scheme.to_lowercase());
    if !matches!(scheme.as_deref(), Some("http" | "https")) {
        return Err(
            "the URL must start with http:// or https://. Encode any comma inside a URL as %2C".to_owned()
        );
    }
    // The URL parser drops these characters, and would so make one address of two lines.
    if text.contains(['\n', '\r', '\t']) {
        return Err("a URL cannot contain line breaks or tabs".to_owned());
    }
    let url = Url::parse(&text)
        .map_err(|why| if text.contains('@') { format!("{why}. {ESCAPES}") } else { why.to_string() })?;
    // `http://user:12#3@host` is a valid address too, but of a host named `user`.
    let is_cut = |rest: Option<&str>| rest.is_some_and(|rest| rest.contains('@') && !rest.contains('='));
    if is_cut(url.fragment()) || is_cut(url.query()) { Err(ESCAPES.to_owned()) } else { Ok(url) }
}

/// Turns a bare `HOST:PORT`, which other clients accept, into a URL. The scheme is `https` for port 443, and `http` for any other port.
///
/// Any other text is returned unchanged. In particular, no scheme is guessed for an address with a path or a password, because a wrong
/// guess would send a secret unencrypted.
pub(crate) fn with_scheme(text: &str) -> Cow<'_, str> {
    let (host, port) = text.trim_end_matches('/').rsplit_once(':').unwrap_or_default();
    let is_host = url::Host::parse(host).is_ok() && !["http", "https"].contains(&host);
    match port.parse::<u16>() {
        Ok(443) if is_host => format!("https://{text}").into(),
        Ok(_) if is_host => format!("http://{text}").into(),
        _ => text.into(),
    }
}

/// Parses an address to listen on: `127.0.0.1:3600`, `[::1]:3600`, `localhost:3600`, or `:3600` for all IPv4
/// addresses.
pub(crate) fn listen_address(text: &str) -> Result<SocketAddr, String> {
    // The node prints some of its addresses as URLs, and operators paste them.
    let text = bare(text).strip_prefix("http://").map_or(bare(text), |rest| rest.trim_end_matches('/'));
    let port = |text: &str| text.parse::<u16>().ok();
    let short = match text.rsplit_once(':') {
        Some(("", given)) => port(given).map(|port| (Ipv4Addr::UNSPECIFIED, port).into()),
        Some(("localhost", given)) => port(given).map(|port| (Ipv4Addr::LOCALHOST, port).into()),
        _ => None,
    };
    let whole = || text.parse().map_err(|_| format!("expected IP:PORT, got {text:?}"));
    short.map_or_else(whole, Ok)
}

/// Parses an IP address. An IPv6 address may be enclosed in brackets.
pub(crate) fn ip_address(text: &str) -> Result<IpAddr, &'static str> {
    let inner = bare(text).strip_prefix('[').and_then(|rest| rest.strip_suffix(']'));
    let parsed = inner.unwrap_or(bare(text)).parse();
    parsed.map_err(
        |_| "expected an IP address without a port. For a hostname or HOST:PORT, use --p2p-external-hostname",
    )
}
