//! Runs all of a node's duties in one deterministic engine: events go in, and actions come out.
//!
//! A duty passes through these stages. The first column names the module.
//!
//! ```text
//!   module         communicates with    job
//!   schedule       beacon node          gets the duties and heads, and starts each duty once, in slot order
//!   agreement      beacon node, peers   gets a value and runs consensus, with one QBFT instance per slot and kind of duty
//!                                       (`validation` checks each value first)
//!   permit         slashing ledger      has the decided value checked, and recorded on disk before anything else happens
//!   engine/serve   validator client     responds to its requests with the permitted decision, or with a reason at the deadline
//!   partials       validator client,    collects partial signatures until a threshold of shares has signed the same root; a worker
//!                  peers                then combines and verifies them, and the result is published through the beacon node
//! ```
//!
//! Two modules work alongside these stages. `missed` works out why an expected duty was not done. `rollback` exchanges with the peers the
//! highest messages that each node has seen the others sign, and no permit is granted before peers have replied.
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
//! Terms: a *duty* is one kind of work that the cluster's validators have in a slot; a *value* is what the nodes agree to sign; a *partial*
//! is one key share's signature; an *assignment* is a validator and, in the sync committee, its subcommittee; a *reason* says why something
//! was not done, and comes from a closed list.
//!
//! Where to look: a duty's state is its `DutyState` (`state.rs`), which `duties.rs` creates and drops. Kind-specific logic is in `kinds/`,
//! one file per kind (to add one, see docs/develop/adding-a-duty.md). `engine.rs` routes each input to its handler in `engine/`. The
//! documentation of [`Engine`] describes the contract with its caller.
//!
//! Only `engine/gate.rs` decides whether this node may sign. Every timer is listed in `timers.rs` or `engine/timers.rs`.
//!
//! `agreement.rs` holds one duty's consensus instance, with the cluster's rules in `agreement/rules.rs` and the proposed values in
//! `agreement/values.rs`. `validation.rs` decides which values are accepted, `chain.rs` which beacon node responses are used, and
//! `beacon_nodes.rs` what several beacon nodes confirm together. The fast protocol's messages are in `peer_message.rs`, the peer state
//! derived from them in `presence.rs`, and its rules for rounds in `engine/hasten.rs`. `rollback.rs` decides whether the ledger may be
//! trusted, `clocks.rs` whether the time may be trusted, and `doppelganger.rs` whether another client is still attesting with the
//! validators' keys.

#![forbid(unsafe_code)]

mod agreement;
pub mod beacon_nodes;
mod brake;
mod builder_setting;
pub mod chain;
mod clocks;
mod config;
mod doppelganger;
mod duties;
mod duty;
mod engine;
mod event;
mod held_payload;
mod input;
mod kinds;
mod leader_shares;
mod missed;
mod output;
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
mod selections;
mod state;
mod sync_heads;
mod timers;
mod validation;
mod value;
pub mod waits;
mod window;

pub use agreement::{ConsensusRules, MOST_NAMED_BYTES, Protocol};
pub use brake::{BrakeRecord, MOST_REPORTED_SLASHINGS};
pub use builder_setting::{BuilderSetting, BuilderStance};
pub use clocks::ClockSample;
pub use config::{Config, ValidatorConfig};
pub use doppelganger::DoppelgangerEnd;
pub use duty::{Duty, DutyKind};
pub use engine::{Engine, Holdings, OpenDuty};
pub use event::{DutyFault, DutyReport, EngineEvent, SkipCause, Tally};
pub use input::{
    BeaconNodeId, BlockPosition, BlockStatus, ClientQuery, ClientResponse, Combination, EpochDuties,
    FetchInfo, Head, HeadPayload, Input, JobId, PayloadMember, ProposerSlot, RequestId, Submission,
    SyncMember,
};
pub use leader_shares::{Lead, LeaderShare};
pub use output::{Combine, Fetch, Marker, Output, Publication, To, Verify, WantedContribution};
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
pub use slashing::{AttestationEpochs, Watermark};
pub use value::{
    AggregateSet, AttesterDatum, AttesterSet, ConsensusMessage, Content, ContributionSet,
    PayloadAttestationSet, Value,
};
