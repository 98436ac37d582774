//! The libp2p network between the nodes of a cluster.
//!
//! - Sending: consensus messages, partial signatures and other messages wait in an `Outbox`, one per peer and message class. It is bounded,
//!   and drops expired messages. `PeerSender` encodes each message and opens a stream for it. Small messages to Phalanx nodes share a
//!   stream.
//! - Receiving: `MessageReceiver` reads each message, within a deadline and per-peer limits on bytes and streams. `Decoder` decodes and
//!   verifies it. The node then gets it as an `Event`, from bounded queues (one per peer and class) that it reads round-robin.
//! - Connections: `Driver` owns the libp2p swarm, with its connection gate, identify protocol, and TCP, QUIC and relayed transports. It
//!   redials and pings peers, and tracks which are connected.
//!
//! The key ceremony ([`ceremony`]) and the setup of a new cluster ([`joining`]) have their own libp2p hosts, built on the same connection
//! layer. Either can instead borrow a running node's connections, through a [`Subprotocol`].
//!
//! **Never here:** message encodings (`wire`), what a message means for a duty (`duty`), consensus rules (`qbft`), partial signature
//! verification (`bls`), cluster files (`cluster`).
//!
//! **Glossary.**
//!
//! - A message [`Class`] is a kind of message with its own protocol and queues, such as partial signatures.
//! - A *stream slot* is a semaphore permit for one inbound stream from a peer. It is unrelated to beacon chain slots.
//! - A peer's *encoding* is the wire format of its current connection: Charon's, or Phalanx's own (the "fast protocol").
//! - A [`PeerFault`] is a peer's protocol violation. It is reported to the node, never returned as an error.
//!
//! **Read next:** [`Host`], then `receive.rs`, `mesh.rs` and `streams.rs`.

#![forbid(unsafe_code)]
#![allow(clippy::disallowed_types)] // This crate does I/O and needs a clock.

pub mod bulk;
pub mod ceremony;
#[cfg(feature = "fuzzing")]
pub mod fuzzing;
pub mod joining;
pub mod peers;

mod address;
mod address_book;
mod address_snapshot;
mod class;
mod config;
mod containment;
mod decode;
mod error;
mod event;
mod fault;
mod frame;
mod gate;
mod handshakes;
mod host;
mod limits;
mod listeners;
mod mapping;
mod mesh;
mod metrics;
mod multiplexer;
mod name_lookup;
mod outbox;
mod outgoing;
mod peer_map;
mod peer_name;
mod protocol;
mod rate_limit;
mod receive;
mod redial;
mod relay;
mod relay_host;
mod route;
mod send;
mod shared_stream;
mod streams;
mod subprotocol;
mod ticket_lock;
mod unreachable;
mod visitors;
mod vital;

pub use address::{ipv4_and_port, is_dialable, is_known_elsewhere, is_public_ip, tcp_address};
pub use address_snapshot::{AddressSnapshot, PeerAddresses, RendezvousPoint, Way};
pub use class::Class;
pub use config::{Config, HostConfig, NodeInfo, OtherShares, PeerConfig};
pub use containment::is_contained;
pub use error::Error;
pub use event::{Event, WatermarkResponder};
pub use fault::PeerFault;
pub use frame::FrameError;
pub use host::{Host, To};
pub use libp2p::{Multiaddr, PeerId};
pub use limits::Limits;
pub use mapping::{Mapping, PortMapping};
pub use metrics::PeerReading;
pub use peer_map::peer_id;
pub use peer_name::peer_names;
pub use peers::PeerAddress;
pub use protocol::watermarks::WatermarkQueryError;
pub use relay::{RelayConfig, RelaySource, RelaySourceError};
pub use relay_host::{RelayHost, RelayHostConfig, RelayLimits};
pub use route::{Exposure, is_tunnelled};
pub use subprotocol::{Carrier, Subprotocol};
pub use vital::Vital;
