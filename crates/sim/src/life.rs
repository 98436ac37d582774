//! Worlds that play the life of a cluster by epochs: changes, backups, lost disks, restores and a liar (docs/protocol/simulator.md).
//!
//! Ceremonies and duties are abstract, disks are values, and backups are their copies. The ends, parcels and waits follow the rules of
//! `change`, and each signature goes through the product's ledger.

mod checker;
mod events;
mod node;
mod world;

pub use checker::Invariant;
use world::World;
pub use world::{Counts, Flaw};

/// The epochs of a world in which things happen.
const EVENTFUL_EPOCHS: usize = 60;

/// The epochs that nodes get to recover by themselves, and again after their operators' help.
const QUIET_EPOCHS: usize = 8;

/// How a world has ended.
#[derive(Debug, PartialEq, Eq)]
pub struct Outcome {
    /// The first invariant that did not hold.
    pub broken: Option<Invariant>,
    /// What has happened, an event on each line.
    pub lines: Vec<String>,
    /// How often the cases of interest came up.
    pub counts: Counts,
}

/// Runs the world of this seed, with nodes that have this flaw.
pub fn run(seed: u64, flaw: Option<Flaw>) -> Outcome {
    let mut world = World::new(seed, flaw);
    let broken = play(&mut world).err();
    Outcome { broken, lines: world.lines, counts: world.counts }
}

fn play(world: &mut World) -> Result<(), Invariant> {
    let pass = |world: &mut World| {
        world.pass_epoch();
        world.check_safety()
    };
    for _ in 0..EVENTFUL_EPOCHS {
        world.draw_events();
        pass(world)?;
    }
    world.end_faults();
    world.is_quiet = true;
    (0..QUIET_EPOCHS).try_for_each(|_| pass(world))?;
    world.check_nodes_have_learned()?;
    world.help_by_hand();
    (0..QUIET_EPOCHS).try_for_each(|_| pass(world))?;
    world.check_cluster_attests()
}
