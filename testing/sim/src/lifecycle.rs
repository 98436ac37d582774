//! Simulates the lifecycle of a cluster epoch by epoch: changes, backups, restores, snapshots, exits, imports, exports, the brake, kills,
//! failing disks, home networks without an open port, and a liar (docs/protocol/simulator.md).
//!
//! Each node runs the production `reconfiguration::start`, `reconfiguration::switch` and `reconfiguration::lifecycle::Lifecycle`, with its
//! replacement proofs, share bundles, waits and ledger. Ceremonies and duties are abstract, disks are plain values, and backups are copies
//! of them.

mod changes;
mod checker;
mod disk;
mod duties;
mod events;
mod exports;
mod fixes;
mod homes;
mod invariant;
mod links;
mod network;
mod other_clients;
mod process;
mod start;
mod traces;
mod world;

use std::mem::Discriminant;

pub use invariant::Invariant;
use reconfiguration::lifecycle::{Fix, SharesState};
use world::World;
pub use world::{Counts, Flaw};

/// The epochs of a world in which things happen.
const EVENTFUL_EPOCHS: usize = 80;

/// The epochs without a waiting lock that nodes get to recover by themselves, and again after their operators' help.
const QUIET_EPOCHS: usize = 8;

/// The most epochs that nodes get for their switches meanwhile.
const SWITCH_EPOCHS: usize = 80;

/// How many fixes in a row a node may need. Restoring a backup can bring back an older problem.
const FIX_ROUNDS: usize = 4;

#[derive(Debug, PartialEq, Eq)]
pub struct Outcome {
    /// The first invariant that did not hold.
    pub broken: Option<Invariant>,
    pub lines: Vec<String>,
    /// How often the cases of interest came up.
    pub counts: Counts,
    pub states: Vec<Discriminant<SharesState>>,
    /// The fixes that the operators applied after the faults.
    pub fixes: Vec<Fix>,
    pub trace: crate::trace::Trace,
}

pub fn run(seed: u64, flaw: Option<Flaw>) -> Outcome {
    let mut world = World::new(seed, flaw);
    let broken = play(&mut world).err();
    let World { lines, counts, states, fixes, trace, .. } = world;
    Outcome { broken, lines, counts, states, fixes, trace }
}

fn play(world: &mut World) -> Result<(), Invariant> {
    world.trace_lock(0);
    for _ in 0..EVENTFUL_EPOCHS {
        world.draw_events();
        pass_epoch(world)?;
    }
    world.end_faults();
    world.is_quiet = true;
    come_to_rest(world)?;
    world.check_nodes_have_learned()?;
    world.is_helped = true;
    world.open_ports();
    come_to_rest(world)?;
    for _ in 0..FIX_ROUNDS {
        if !world.apply_fixes() {
            break;
        }
        come_to_rest(world)?;
    }
    world.confirm_and_release();
    come_to_rest(world)?;
    world.check_fixes_have_worked()?;
    world.check_cluster_attests()
}

fn come_to_rest(world: &mut World) -> Result<(), Invariant> {
    let mut quiet = 0;
    for _ in 0..SWITCH_EPOCHS {
        pass_epoch(world)?;
        let is_resting =
            world.machines.iter().all(|machine| machine.process.is_none() || machine.disk.next.is_none());
        quiet = if is_resting { quiet + 1 } else { 0 };
        if quiet == QUIET_EPOCHS {
            return Ok(());
        }
    }
    Err(Invariant::SwitchHappens)
}

fn pass_epoch(world: &mut World) -> Result<(), Invariant> {
    world.epoch.0 += 1;
    let all = 0..world.machines.len();
    all.clone().for_each(|at| world.start(at));
    world.restart_one_at_once();
    all.clone().for_each(|at| world.live(at, false));
    world.talk_all();
    all.clone().for_each(|at| world.live(at, false));
    // A waiting node relies on what its peers report after they have acted on this epoch's updates.
    world.waiting_nodes().into_iter().for_each(|at| world.live(at, false));
    world.export_removed_shares();
    world.do_duties();
    world.check_deeds()?;
    all.for_each(|at| world.live(at, true));
    world.check_safety()
}
