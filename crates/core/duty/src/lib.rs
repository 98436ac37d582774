//! Runs all of a node's duties in one deterministic engine: events go in, and actions come out. The documentation of [`Engine`] describes
//! the contract with its caller.
//!
//! A *duty* is one kind of work that the cluster's validators have in a slot. The nodes agree on a *value* to sign, and each node signs it
//! with its key share to make a *partial* signature. An *assignment* is a validator and, in the sync committee, its subcommittee. The
//! *ledger* is the slashing protection database, and a *permit* is its permission to sign.
//!
//! A duty passes through these stages:
//!
//! ```text
//!   module         communicates with    job
//!   schedule       beacon node          gets the duties and heads, and starts each duty once, in slot order
//!   agreement      beacon node, peers   gets a value and runs consensus, with one QBFT instance per slot and kind of duty
//!                                       (`validation` checks each value first)
//!   permit         ledger               has the decided value checked, and recorded on disk before anything else happens
//!   engine/serve   validator client     responds to its requests with the permitted decision, or with a reason at the deadline
//!   partials       validator client,    collects partial signatures until a threshold of shares has signed the same root; a worker
//!                  peers                then combines and verifies them, and the result is published through the beacon node
//! ```
//!
//! Never here: clocks, sockets, disks, keys, signature verification, hashing of values, randomness, or anything that blocks. Slow work
//! leaves as an [`Output`], and its result comes back as an [`Input`].
//!
//! These invariants hold for any input:
//!
//! - A partial signature of an attestation or a block is sent only after the ledger has permitted that exact signing root.
//! - A value is prepared only after this node has validated it.
//! - No peer's partial signature displaces another's.
//! - Memory is bounded by live duties × peers × validators ([`Holdings`]).
//!
//! Where to look:
//!
//! - `engine.rs` routes each input to its handler in `engine/`. Only `guards.rs` decides whether this node may sign, and `engine/gate.rs` asks it.
//! - `state.rs` holds one duty's state, which `duties.rs` creates and drops. Every timer is listed in `timers.rs` or `engine/timers.rs`.
//! - `kinds/` has one file per kind of duty. To add a kind, see docs/develop/adding-a-duty.md.
//! - `agreement.rs` holds one duty's consensus instance, and `validation.rs` decides which values are accepted.
//! - `chain.rs` decides which beacon node responses are used, and `beacon_nodes.rs` what several beacon nodes confirm together.
//! - `peer_message.rs`, `presence.rs` and `engine/hasten.rs` implement the *fast protocol*: shortcuts in consensus that only Phalanx nodes
//!   support.
//! - `rollback.rs` detects a ledger that was replaced by an old copy. It asks the peers for the highest epochs and slots at which they have
//!   seen this node sign, and signing waits for their replies.
//! - `clocks.rs` decides whether the time may be trusted.
//! - `gap.rs` and `doppelganger.rs` keep the node from starting beside another signer, and `brake.rs` stops it if one appears.
//! - `missed.rs` works out why an expected duty was not done, as a *reason* from a closed list.

#![forbid(unsafe_code)]

mod agreement;
mod balances;
pub mod beacon_nodes;
mod brake;
mod builder_setting;
pub mod chain;
mod client;
mod clocks;
mod config;
mod doppelganger;
mod duties;
mod duty;
mod engine;
mod event;
mod gap;
mod guards;
mod held_payload;
mod input;
mod keepers;
mod kinds;
mod leader_shares;
mod missed;
mod output;
mod own_messages;
mod partial;
mod partials;
mod peer_message;
mod permit;
mod preferred;
mod presence;
pub mod priority;
mod reason;
mod rejections;
mod rollback;
mod schedule;
mod search;
mod selections;
mod start_state;
mod state;
mod sync_heads;
mod timers;
mod validation;
mod value;
mod window;

pub use agreement::{ConsensusRules, MOST_NAMED_BYTES, Protocol};
pub use balances::Balances;
pub use brake::{Brake, EvidenceReport, MOST_REPORTED_EVIDENCE, MOST_REPORTED_SLASHINGS};
pub use builder_setting::{BuilderSetting, BuilderStance};
pub use client::{ClientQuery, ClientResponse, Submission};
pub use clocks::ClockSample;
pub use config::{Config, ValidatorConfig};
pub use doppelganger::{DoppelgangerCheck, DoppelgangerEnd, Liveness};
pub use duty::{Duty, DutyKind};
pub use engine::{Engine, Holdings, OpenDuty};
pub use event::{BrakeCauses, DutyFault, DutyReport, EngineEvent, SkipCause, Tally};
pub use gap::GapWait;
pub use guards::{Guarded, Guards, Holds, Unchecked};
pub use input::{
    BeaconNodeId, BlockPosition, BlockStatus, Combination, EpochDuties, FetchInfo, Head, HeadPayload, Input,
    JobId, PayloadMember, ProposerSlot, RequestId, SyncMember,
};
pub use keepers::{KeeperNews, KeeperReport, KeeperRequest, XmssPublication};
pub use leader_shares::{Lead, LeaderShare};
pub use output::{Combine, Fetch, Marker, Output, Publication, To, Verification, Verify, WantedContribution};
pub use partial::{Assignment, Partial, PartialSet, Signed};
pub use peer_message::{ClusterProtocol, PeerMessage, PeerStatus, SyncHead};
pub use preferred::Preferred;
pub use qbft::Time;
pub use reason::{Reason, Step};
pub use rejections::REJECTIONS;
pub use rollback::own_duplicates::DuplicateStatus;
pub use rollback::trust::{StartCheck, TrustReason};
pub use rollback::{
    InstanceId, PeerMemory, PeerWatermarks, WatermarkQuery, WatermarkQueryId, WatermarkReply, Watermarks,
};
pub use search::{BlockSearch, IncludedAttestation, SearchResult, Sighting};
pub use slashing::{AttestationEpochs, BrakeRecord, Evidence, EvidenceKind, Watermark};
pub use start_state::StartState;
pub use value::{
    AggregateSet, AttesterDatum, AttesterSet, ConsensusMessage, Content, ContributionSet,
    PayloadAttestationSet, Value,
};
pub use window::{Window, heartbeat_ns};
