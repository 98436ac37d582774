//! The deterministic simulator: runs the engines of a whole cluster in one thread.
//!
//! ```text
//!   seed ──► Plan: settings, faults at their times ──────────────┐ inject_fault
//!                                                                ▼
//!   queue: (time, event) ──► Engine::step ──► outputs ──► world: network, beacon nodes, clients, disks, clocks
//!             ▲                                  │           │
//!             └──────────────────────────────────┼───────────┘ new events
//!                                                ▼
//!                        checker: every invariant, after every event ──► Outcome: violation, log hash
//! ```
//!
//! Key ceremonies have a simulator of their own, without time ([`ceremony`]), and so have suggestions and approvals
//! ([`changes`]). A cluster's whole [`lifecycle`] is played by epochs. [`leaves`] runs the keepers' rules for post-quantum keys.
//!
//! `cargo sim -- SEED` runs one world, `cargo sim -- --seeds N` many; a failure is reported with the faults that are
//! needed for it and the command that repeats it.
//!
//! Never here: a socket, a file, a clock but the one that measures a sweep, or randomness that the seed does not decide;
//! nor a crate that does I/O.
//!
//! Words: a *world* is a simulated cluster with its network, beacon nodes, clients and disks; a *plan* has its settings and
//! faults; an *invariant* is a property that is checked after every event; a *liar* is a Byzantine node, which runs a program of
//! `byzantine/`; a *duplicate* is a second process with the key of an operator's node.
//!
//! Read next: [`plan`], [`faults`], [`checker`] with its invariants, then [`world`].

#![forbid(unsafe_code)]

pub mod byzantine;
pub mod ceremony;
pub mod changes;
pub mod checker;
pub mod cost;
pub mod coverage;
pub mod faults;
pub mod known_bugs;
pub mod leaves;
pub mod lifecycle;
pub mod log;
pub mod paired;
pub mod plan;
pub mod routine_fault;
pub mod run;
pub mod signers;
pub mod test_sweep;
pub mod trace;
pub mod world;
