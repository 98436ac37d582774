//! All duties of a node as one deterministic engine: what happened goes in, what to do about it comes out.
//!
//! ```text
//!   beacon node: duties, heads ──► schedule ─── begins each duty, once, in rising slot order
//!                                     │
//!   beacon node: a value ─────────────▼
//!   peers: consensus ◄──────────► agreement ─── one qbft instance per slot and kind; values are judged first (judge)
//!                                     │ decided
//!   ledger: check, permit ◄──────► permit ───── recorded on disk before anything else
//!                                     │ permitted
//!   validator client: requests ◄──► requests ── answered with the decision, or with a reason at the deadline
//!   validator client: signs ──────────┐
//!   peers: partial signatures ◄──────► partials ── a threshold of shares over one root
//!                                     │ combined and verified by a worker
//!   beacon node: publication ◄────────┘         missed: why an expected duty was not done
//!   peers: highest signed ◄─────────► rollback ─── what each has seen the others sign; no permit before peers have replied
//! ```
//!
//! Never here: a clock, a socket, a disk, a key, a signature check, a hash of a value, randomness, or anything that
//! waits. What takes time leaves as an [`Output`] and comes back as an [`Input`].
//!
//! What must hold, whatever comes in: a partial signature over an attestation or a block leaves only if the ledger's
//! permit for that very signing root came first; a value is prepared only after this node's own judgement; no peer's partial
//! signature displaces another's; all that is held is bounded by duties alive × peers × validators ([`Holdings`]).
//!
//! Words: a *duty* is what all validators of the cluster have to do in a slot, of one kind; a *value* is what they agree to
//! sign; a *partial* is one share's signature; a *seat* is a validator and, in the sync committee, its subcommittee; a
//! *reason* is why something was not done, from a closed list.
//!
//! Where to look: all that is known of one duty is its `DutyState` (`state.rs`), which begins and ends in `duties.rs`. What
//! differs from kind to kind is in `kinds/`, one file for each (a new kind: docs/develop/adding-a-duty.md). `engine.rs`
//! routes each input to its handler in `engine/`. The documentation of [`Engine`] has the contract with its caller.
//!
//! Whether this node may sign is decided in `engine/gate.rs` alone. Every timer has a name in `timers.rs` or `engine/timers.rs`.
//!
//! `agreement.rs` holds one duty's consensus instance, with the cluster's rules in `agreement/rules.rs` and the proposed values in
//! `agreement/values.rs`. `judge.rs` decides which values are accepted, `chain.rs` which responses of a beacon node count, and
//! `beacon_nodes.rs` what several of them confirm.
//! The fast protocol's messages are in `peer_message.rs`, what they say of the peers in `presence.rs`, and its rules for rounds in
//! `engine/hasten.rs`. `rollback.rs` decides whether the ledger may be trusted, `clocks.rs` whether the time may be trusted, and
//! `doppelganger.rs` whether another client still attests with the validators' keys.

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
