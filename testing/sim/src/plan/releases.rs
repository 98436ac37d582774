//! Which protocols the nodes of a world speak, and the faults that are aimed at the fast one. They have a random stream of their own.

use duty::{ConsensusRules, Time};

use super::{Draw, Plan, Planned};
use crate::byzantine::Liar;
use crate::faults::Fault;
use crate::world::beacon::Builds;
use crate::world::fake::Random;

const KINDS: &[Draw] = &[
    |random| Fault::Corrupt(Liar::FAST[random.below(Liar::FAST.len())]),
    |random| Fault::BuildsSlowly(random.between(100, 1_500)),
    |random| Fault::LateBlocks {
        first_ms: random.between(2_500, 4_200),
        spread_ms: random.between(50, 1_500),
    },
    |_| Fault::Builds(Builds::Blobs(1)),
];

impl Plan {
    /// Of eight worlds five have only new nodes, two are mixed and have upgrades and downgrades, and one stays old.
    pub(super) fn draw_releases(&mut self, base: u64) {
        let mut random = Random::new(base ^ 0x0fa5_7fa5);
        let (kind, nodes) = (random.below(8), self.settings.nodes);
        if kind == 0 {
            return;
        }
        self.settings.rules = ConsensusRules::FAST;
        self.settings.event_driven_nodes = (0..nodes).filter(|_| random.one_in(4)).collect();
        self.settings.full_block_nodes = random.one_in(8).then(|| random.below(nodes)).into_iter().collect();
        let mut faults: Vec<Fault> =
            (0..random.below(5)).map(|_| KINDS[random.below(KINDS.len())](&mut random)).collect();
        if kind <= 2 {
            self.settings.old_nodes = (0..nodes).filter(|_| random.one_in(3)).collect();
            faults.extend(std::iter::repeat_n(Fault::OtherRelease, random.below(2 * nodes)));
        }
        for fault in faults {
            let at = Time(0).plus_ms(random.between(0, self.faults_end as i64 * 12_000 - 1));
            self.faults.push(Planned { number: self.faults.len(), at, node: random.below(nodes), fault });
        }
        self.faults.sort_by_key(|planned| planned.at);
        if self.still_lying.is_some() && random.one_in(2) {
            self.still_lying = Some(Liar::FAST[random.below(Liar::FAST.len())]);
        }
    }
}
