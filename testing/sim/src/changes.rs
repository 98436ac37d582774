//! Simulates suggestions and approvals in a cluster's suggestion pools, with lost messages, crashes, wrong clocks and liars.
//!
//! ```text
//!   seed ──► operators suggest, approve and decline amid faults ──► the faults end, the liars continue ──► one more change
//!                                        an agreed change of key shares ──► a simulated ceremony (`ceremony`)
//! ```
//!
//! The operators' messages have real signatures. Key share signatures are just hashes, and a ceremony is reduced to its start, each node's
//! signature of the lock, and its end.

mod checker;
mod contents;
mod liar;
mod node;
mod world;

use std::sync::LazyLock;

use cluster::NewCluster;
use reconfiguration::Content;

use crate::ceremony;
use crate::world::fake::Random;
pub use checker::Invariant;
pub use node::Flaw;
use world::World;

#[derive(Clone, Debug)]
pub struct Outcome {
    /// The first broken invariant, with details.
    pub broken: Option<(Invariant, String)>,
    /// Changes of fees and exits that an honest node carried out.
    pub signed: usize,
    pub has_new_lock: bool,
    /// How the ceremony ended, if new shares were agreed.
    pub ceremony: Option<ceremony::End>,
    /// The number of signed messages that honest nodes rejected.
    pub refused: u64,
    pub hash: [u8; 32],
    /// A log of all events, if logging was requested.
    pub lines: Vec<String>,
}

/// Runs the world of this seed. With a flaw, its honest nodes break a rule.
pub fn run(seed: u64, flaw: Option<Flaw>, is_traced: bool) -> Outcome {
    static CLUSTERS: [LazyLock<NewCluster>; 2] =
        [LazyLock::new(|| ceremony::cluster(4, 2)), LazyLock::new(|| ceremony::cluster(7, 2))];
    let mut random = Random::new(seed ^ 0x00c4_a96e);
    let cluster = &*CLUSTERS[usize::from(random.one_in(4))];
    let mut world = World::new(cluster, random, flaw, is_traced);
    world.run();
    let World { checker, refused, hash, lines, .. } = world;
    let new_lock = checker.new_lock();
    let mut outcome = Outcome {
        broken: checker.broken.clone(),
        signed: checker.carried_out.len(),
        has_new_lock: new_lock.is_some(),
        ceremony: None,
        refused,
        hash,
        lines,
    };
    let new_shares = new_lock.filter(|content| !matches!(content, Content::Validators(_)));
    if let Some(content) = new_shares.filter(|_| flaw.is_none() && outcome.broken.is_none()) {
        let change = content.ceremony().ok().flatten().expect("the boards took it");
        let joining: Vec<_> = content.newcomers(&cluster.lock).into_iter().map(|(peer, _)| peer).collect();
        let held = ceremony::run_agreed(seed, cluster, &change, joining.first().copied(), is_traced);
        outcome.ceremony = Some(held.end);
        outcome.broken = held.broken.map(|(invariant, why)| (Invariant::Ceremony(invariant), why));
        outcome.lines.extend(held.lines);
    }
    outcome
}
