//! Client support for relays: servers that connect two nodes when neither can reach the other directly.
//!
//! A node reaches a peer over a *circuit*: a connection through a relay that both are connected to. The peer must have a *reservation*
//! there, the relay's promise to accept circuits for it. The relay sees only encrypted bytes.

mod contained;
mod query;
mod source;

pub(crate) use contained::Contained;
pub(crate) use query::Queries;
pub use source::{RelaySource, RelaySourceError};

use libp2p::{Multiaddr, PeerId};

/// The relays that a host uses, and the TLS settings for looking up their addresses.
#[derive(Clone, Default)]
pub struct RelayConfig {
    pub sources: Vec<RelaySource>,
    /// The TLS configuration for `https://` sources. Without it, they cannot be queried.
    pub tls: Option<rustls::ClientConfig>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RelayInfo {
    pub(crate) id: PeerId,
    pub(crate) addresses: Vec<Multiaddr>,
}
