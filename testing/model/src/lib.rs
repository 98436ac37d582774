//! Development only: agreement and signing of one slot as an abstract model, explored in full.
//!
//! ```text
//!   rules.rs      what an honest node may do, given all messages ◄── Mistake: rules broken on purpose
//!      │
//!      ▼
//!   explore.rs    every state, breadth first ──► Report, or the shortest path to a broken property
//!      │
//!   order.rs      the same states in far fewer steps: rounds in order, without the past
//!      │
//!   completion.rs whether the honest nodes can still complete a signature without the liar
//!
//!   process.rs    one node, message by message; the real core must do the same (tests/it/replay.rs)
//!
//!   start.rs      the start of a node whose ledger may be an old one: an exploration of its own
//! ```
//!
//! Three of the four nodes are honest. The fourth can send each peer anything that it can sign. A slot has two possible values,
//! and a key whose partial signatures combine at a threshold. Honest nodes may crash and restart. The model follows the paper
//! and the wire protocol, not the code that it is compared with. Any of the honest nodes may use the fast protocol, whose round 1 needs
//! no leader.
//!
//! Never here: a crate of the product (they are only test dependencies), and nothing of the product depends on this.
//!
//! Words: a *voter* takes part in agreement, an *observer* only learns its outcome; a value is *decidable* when a
//! quorum of COMMITs for it can exist; the *liar* is the Byzantine node.
//!
//! Read next: docs/protocol/model.md, then [`Action`] and `rules.rs`.

#![forbid(unsafe_code)]
#![allow(clippy::disallowed_types, reason = "the explorer looks states up and never iterates over the table")]

mod action;
mod completion;
mod explore;
mod mistake;
mod order;
mod process;
mod property;
mod quorums;
mod rules;
mod scope;
mod start;
mod state;

pub use action::Action;
pub use explore::{Counterexample, Report, explore, refute};
pub use mistake::Mistake;
pub use order::forget;
pub use process::{Body, Event, Message, Process, Vote};
pub use property::Property;
pub use rules::{actions, apply};
pub use scope::{Agreement, Order, Scope};
pub use start::{
    EPOCH, Message as StartMessage, StartAction, StartMistake, StartProperty, StartReport, StartScope,
    StartState, explore_start, may_sign_after_start,
};
pub use state::{Node, Prepared, Reports, State, Value, Values};

pub const HONEST: usize = 3;
pub const ROUNDS: usize = 3;
