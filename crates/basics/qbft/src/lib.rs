//! One QBFT consensus instance as a deterministic state machine.
//!
//! ```text
//!    Input                    Instance                            Output
//!                 ┌─────────────────────────────────┐
//!   Receive ────► │ justification   (algorithm 4)   │ ────► Fault
//!                 │   │ valid messages only         │
//!                 │   ▼                             │
//!                 │ ballots         first per peer, │
//!                 │   │             round and kind  │
//!   Start         │   ▼                             │       Broadcast ──► signed ──► Receive
//!   Propose ────► │ rules           (algorithms     │ ────► Send
//!   Verdict       │   normal_case    1 to 3, tried  │       Check ──► Verdict
//!   Connected     │   round_change   until none     │       Skip
//!   Skip          │   skipping       applies)       │       Decide
//!   Tick ───────► │   decision                      │       RoundStarted, RoundTimedOut
//!                 └─────────────────────────────────┘
//! ```
//!
//! On the left are the main `Input` variants, and on the right are `Output` variants. The box shows the modules that a received message
//! passes through. `justification` checks the message's proof, and `ballots` stores each peer's first message per round and kind. The rules
//! in the other four modules then run until none applies.
//!
//! The caller feeds two outputs back in. It signs each `Broadcast` and passes it to `Receive`. For each `Check`, it validates a proposed
//! value and reports the result as a [`Verdict`](Input::Verdict).
//!
//! The algorithm is from the IBFT paper: H. Moniz, "The Istanbul BFT Consensus Algorithm" (2020, arXiv 2002.03613). Each rule cites the
//! algorithm and line that it implements, as in "algorithm 2:4".
//!
//! The messages, leaders and timers are those of Charon (`/charon/consensus/qbft/2.0.0`). This crate follows Charon's departures from the
//! paper only where the paper's correctness proof still holds. In particular, a node never sends a PREPARE for a value that it has not
//! validated, and never waives a justification.
//!
//! Two rules are specific to Phalanx, and apply only if the caller uses their inputs: [a first round without a leader](Input::PrepareOwn),
//! and [rounds that a quorum skips](Input::Skip). docs/protocol/fast-protocol.md shows why the proof holds for both.
//!
//! Never here (left to the caller): clocks, sockets, signatures, persistence, randomness and other instances. The crate sees only a value's
//! hash, never the value itself.
//!
//! Glossary: a *peer* is an operator's node. A *quorum* is ⌈2n/3⌉ distinct peers, and up to f = ⌊(n−1)/3⌋ peers may be faulty. The *leader*
//! of a round proposes a value. A value is *prepared* when a quorum has sent a PREPARE for it in one round. A message is *justified* when
//! it carries the messages that its kind requires as proof. An *observer* sends no votes.
//!
//! Read next: [`Input`] and [`Output`], then `instance.rs` and the algorithms in its submodules.

#![warn(missing_docs, clippy::missing_errors_doc)]
#![forbid(unsafe_code)]

mod ballots;
mod config;
mod input;
mod instance;
mod justification;
pub mod limits;
mod message;
mod output;
mod quorum;
mod resends;
mod sent_messages;
mod timer;

pub use config::{Config, LeaderOrder, Role};
pub use input::Input;
pub use instance::Instance;
pub use message::{Draft, Hash, Kind, Message, PeerIndex, Round, Time};
pub use output::{Cause, Fault, FaultKind, Missing, Output};
pub use quorum::{faults, minimum_threshold, quorum};
pub use timer::{Extra, Timer};
