//! Bugs that other clients had, each with a test that finds it: docs/protocol/known-bugs.md.
//!
//! The tests state what holds. `cargo xtask known-bugs` runs every one of them once more with its bug switched on, and it
//! must fail.

mod cases;
mod clients;
mod instance;
mod leaders;
mod ledgers;
mod liars;
mod lives;
mod partials;
mod patches;
mod payloads;
mod proof;
mod rounds;
mod votes;

use duty::Duty;
use sim::world::{Settings, World};

const SLOT: u64 = 9;

const fn duty() -> Duty {
    Duty::new(eth::Slot(SLOT), duty::DutyKind::Attester)
}

/// A world that only attests, and whose nodes all begin when the duty is due. With eight validators one attests in each slot.
fn quiet(nodes: usize, validators: u8) -> World {
    World::new(Settings {
        nodes,
        validators,
        propose_every: 0,
        sync_members: 0,
        head_ms: None,
        ..Settings::default()
    })
}
