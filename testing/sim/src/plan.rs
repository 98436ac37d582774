//! Plans: the settings and faults of a world, drawn from its seed.

mod beacon_nodes;
mod releases;

use duty::Time;
use eth::{Address, Epoch, Fork, LocalForks, Preset};

use crate::byzantine::Liar;
use crate::faults::Fault;
use crate::routine_fault::RoutineFault;
use crate::world::beacon::{Builds, FEE_RECIPIENT, InvalidData, SeenBlock};
use crate::world::client::Client;
use crate::world::fake::Random;
use crate::world::lies::Lie;
use crate::world::{Disk, Settings, SplitKeys};

/// Slots without faults at the end of a world. Lost selection proofs come back with the next epoch.
pub const QUIET_SLOTS: u64 = 16;

/// Slots that a world with split keys has more, once with faults and once without. A doppelganger check of one epoch that begins with
/// a start takes up to two epochs and a slot, and the peers that follow its end attest within another epoch.
const DOPPELGANGER_SLOTS: u64 = 24;

/// One in so many worlds may have more liars than the cluster tolerates. What each honest node does by itself must hold even
/// then.
const MANY_LIARS: u64 = 12;

/// The seed of a variant of a world: the world's own seed in the low half, the variant's number in the high half. A variant has
/// the world's settings and two of three of its faults; everything else is drawn again.
pub const fn variant(seed: u64, number: u64) -> u64 {
    number << 32 | seed & 0xffff_ffff
}

#[derive(Clone, Debug)]
pub struct Plan {
    pub settings: Settings,
    /// The faults, in the order of time.
    pub faults: Vec<Planned>,
    pub faults_end: u64,
    /// The slot from which the nodes recover. It is later than the end of the faults if doppelganger checks may still run.
    pub recovery: u64,
    pub end: u64,
    /// Nodes that stay dead after the faults have ended.
    pub dead: Vec<usize>,
    /// How these nodes lie instead, in some worlds.
    pub still_lying: Option<Liar>,
    /// An everyday problem of one of the other nodes after the faults have ended.
    pub routine_fault: Option<(RoutineFault, usize)>,
}

#[derive(Clone, Copy, Debug)]
pub struct Planned {
    /// Its number among the plan's faults; it does not change when others are left out.
    pub number: usize,
    pub at: Time,
    pub node: usize,
    pub fault: Fault,
}

/// Draws a fault of a kind. Each world uses only some kinds, so that rare combinations occur often enough.
type Draw = fn(&mut Random) -> Fault;

const KINDS: &[Draw] = &[
    |_| Fault::Crash,
    |random| Fault::CrashBetween(random.between(0, 12) as u32),
    |_| Fault::Isolated,
    |random| Fault::Split(random.number() as u16),
    |_| Fault::OneWayLoss,
    |_| Fault::ReceivesNothing,
    |_| Fault::BeaconDown,
    |random| Fault::BeaconSlow(random.between(200, 6_000)),
    |_| Fault::OtherFork,
    |_| Fault::OtherHead,
    |_| Fault::OtherDuties,
    |random| [Fault::NoAggregates, Fault::ThinAggregates][random.below(2)],
    |random| [Fault::NoParents, Fault::ForeignFees][random.below(2)],
    |random| Fault::InvalidData(InvalidData::ALL[random.below(InvalidData::ALL.len())]),
    |_| Fault::Reorganisation,
    |random| Fault::Disk([Disk::Full, Disk::Unreadable, Disk::Unsynced][random.below(3)]),
    |_| Fault::Disk(Disk::Good),
    |random| [Fault::Backup, Fault::Restore, Fault::Restore][random.below(3)],
    |random| Fault::Client(Client::ALL[random.below(Client::ALL.len())]),
    |_| Fault::Client(Client::Honest),
    |_| Fault::WorkersLost,
    |random| Fault::ClockJump(random.between(-2_000, 2_000)),
    |random| Fault::ClockDrift(random.between(-500, 500)),
    |random| Fault::Lie(Lie::ALL[random.below(Lie::ALL.len())]),
    |_| Fault::StopsLying,
    |random| Fault::Corrupt(Liar::ALL[random.below(Liar::ALL.len())]),
    |random| Fault::Network {
        delay_ms: [30, 300, 1_500][random.below(3)],
        duplicated: [0, 50, 300][random.below(3)],
        lost: [0, 5, 50][random.below(3)],
    },
];

/// Extra faults in every other world. They are drawn from a random stream of their own, so a new one does not change other worlds.
const EXTRA_KINDS: &[Draw] = &[
    |_| Fault::Unverified,
    |_| Fault::Exit,
    |_| Fault::Client(Client::OwnProofs),
    |_| Fault::Client(Client::SignsAhead),
    |_| Fault::Client(Client::LosesKeys),
    |random| Fault::Skips(1 + random.below(3) as u64),
    |random| Fault::Builds([Builds::EmptyPayload, Builds::Payload(None), Builds::Bid(1)][random.below(3)]),
];

/// What ends faults. Every world uses all of them.
const FIXES: &[Draw] = &[|_| Fault::Start, |_| Fault::Heal, |_| Fault::BeaconUp];

impl Plan {
    /// The plan of a seed for a world of so many slots. The last [`QUIET_SLOTS`] are without faults.
    pub fn new(seed: u64, slots: u64) -> Plan {
        let mut plan = Plan::of_single_beacon_nodes(seed, slots);
        plan.draw_beacon_nodes(variant(seed, 0));
        plan.draw_caches(variant(seed, 0));
        plan
    }

    /// The same plan before further beacon nodes and their faults are drawn.
    pub fn of_single_beacon_nodes(seed: u64, slots: u64) -> Plan {
        let mut plan = Plan::of_old_nodes(seed, slots);
        plan.draw_releases(variant(seed, 0));
        plan
    }

    /// The same plan before the releases of its nodes are drawn: all nodes are old, and no fault is aimed at the fast protocol.
    pub fn of_old_nodes(seed: u64, slots: u64) -> Plan {
        let base = variant(seed, 0);
        let mut random = Random::new(base ^ 0x0f00_f417);
        let mut settings = Settings { seed, ..settings(base, &mut random) };
        settings.split_keys = split_keys(base);
        // Encoding every message is slow, so only some worlds have the uplink of a home.
        settings.uplink_mbit = Random::new(base ^ 0x00b1_15ec).one_in(32).then_some(25);
        let checking = settings.split_keys.map_or(0, |_| DOPPELGANGER_SLOTS);
        let faults_end = slots.max(QUIET_SLOTS + 2) - QUIET_SLOTS + checking;
        let recovery = faults_end + checking;
        let end = recovery + QUIET_SLOTS;
        let own = (seed != base).then(|| Random::new(seed));
        let mut faults = faults(&mut random, own, settings.nodes, faults_end);
        let extra = extra_faults(base, &mut settings, faults_end, faults.len());
        faults.extend(extra);
        let of_forks = faults_of_forks(base, &mut settings, (faults_end, end), faults.len());
        faults.extend(of_forks);
        let lasting = lasting_faults(base, settings.nodes, faults_end, faults.len());
        faults.extend(lasting);
        faults.extend(faults_of_machines(base, settings.nodes, faults_end, faults.len()));
        faults.sort_by_key(|planned| planned.at);
        let count = random.below(qbft::faults(settings.nodes) + 1);
        let mut dead: Vec<usize> = (0..count).map(|_| random.below(settings.nodes)).collect();
        dead.sort_unstable();
        dead.dedup();
        let living: Vec<usize> = (0..settings.nodes).filter(|node| !dead.contains(node)).collect();
        let routine_fault = RoutineFault::draw(&mut random, !dead.is_empty());
        let routine_fault =
            routine_fault.map(|routine_fault| (routine_fault, living[random.below(living.len())]));
        Plan {
            settings,
            faults,
            faults_end,
            recovery,
            end,
            dead,
            still_lying: still_lying(base),
            routine_fault,
        }
    }

    pub fn only(&self, numbers: &[usize]) -> Plan {
        let mut plan = self.clone();
        plan.faults.retain(|planned| numbers.contains(&planned.number));
        plan
    }
}

/// In one world of three the last liars go on lying. False watermarks and floods exclude nodes for an epoch, which would leave
/// fewer than a quorum.
fn still_lying(seed: u64) -> Option<Liar> {
    let liar = Liar::ALL[(seed / 3) as usize % Liar::ALL.len()];
    (seed.is_multiple_of(3) && !matches!(liar, Liar::FalseWatermarks | Liar::Flooder)).then_some(liar)
}

/// The settings: mostly small clusters, some large ones, and all kinds of duties.
fn settings(seed: u64, random: &mut Random) -> Settings {
    let nodes = match random.below(40) {
        0..4 => 3,
        4..28 => 4,
        28..30 => 5,
        30..32 => 6,
        32..35 => 7,
        35 => 8,
        36 => 9,
        37 => 10,
        38 => [10, 11, 12][seed as usize % 3],
        _ => 13,
    };
    let most_liars = if random.one_in(MANY_LIARS) { nodes - 1 } else { qbft::faults(nodes) };
    Settings {
        nodes,
        validators: random.between(1, 12) as u8,
        propose_every: [0, 1, 2, 3, 5][random.below(5)],
        committee_length: [16, 64, 512][random.below(3)],
        sync_members: random.below(4) as u8,
        sync_period: [1, 2, 256][random.below(3)],
        takes_builders: random.one_in(2),
        one_selection_per_request: random.one_in(3),
        head_ms: [None, Some(1_000), Some(2_000), Some(3_000)][random.below(4)],
        gathers_proofs: seed.is_multiple_of(2),
        is_observed: false,
        most_liars,
        ..Settings::default()
    }
}

/// The faults of a world. A variant draws one of three again, from its own random stream.
fn faults(random: &mut Random, mut own: Option<Random>, nodes: usize, faults_end: u64) -> Vec<Planned> {
    let mut enabled: Vec<Draw> = KINDS.iter().filter(|_| random.one_in(3)).copied().collect();
    enabled.extend(FIXES);
    let slot_ms = 12_000;
    let longest_ms = [400, 2_000, 8_000, 30_000][random.below(4)];
    // Some worlds begin with a fault, others have a slot without any.
    let mut at_ms = random.between(-400, slot_ms);
    let mut planned = Vec::new();
    while at_ms < faults_end as i64 * slot_ms {
        let draw = |random: &mut Random| {
            let fault = enabled[random.below(enabled.len())](random);
            (fault, random.below(nodes))
        };
        let inherited = draw(random);
        let redrawn = own.as_mut().and_then(|own| own.one_in(3).then(|| draw(own)));
        let (fault, node) = redrawn.unwrap_or(inherited);
        planned.push(Planned { number: planned.len(), at: Time(0).plus_ms(at_ms), node, fault });
        at_ms += random.between(10, longest_ms);
    }
    planned
}

fn extra_faults(base: u64, settings: &mut Settings, faults_end: u64, first: usize) -> Vec<Planned> {
    let mut random = Random::new(base ^ 0x0be5_1e13);
    if random.one_in(2) {
        return Vec::new();
    }
    settings.queries_aggregators = random.one_in(3);
    let planned = (first..first + random.below(8)).map(|number| {
        let at = Time(0).plus_ms(random.between(0, faults_end as i64 * 12_000 - 1));
        let fault = EXTRA_KINDS[random.below(EXTRA_KINDS.len())](&mut random);
        Planned { number, at, node: random.below(settings.nodes), fault }
    });
    planned.collect()
}

/// Half of the chains start at the latest fork, a quarter stay at Fulu, and a quarter pass from Fulu through each later fork within the
/// epochs up to `last`. Two forks may begin in the same epoch.
pub(crate) fn draw_forks(random: &mut Random, last: u64) -> LocalForks {
    match random.below(4) {
        0 => {
            let mut forks = LocalForks::FULU;
            let mut epoch = 1;
            for fork in Fork::ALL.into_iter().filter(|fork| *fork > Fork::Fulu && fork.has_bls()) {
                epoch = random.between(epoch, epoch.max(last as i64));
                forks = forks.with(fork, Epoch(epoch as u64));
            }
            forks
        }
        1 => LocalForks::FULU,
        _ => LocalForks::HEZE,
    }
}

/// Draws the chain's forks. From Gloas on, beacon nodes may miss blocks and payloads. This has a random stream of its own, so the worlds
/// at Fulu are as they would be without it.
fn faults_of_forks(
    base: u64,
    settings: &mut Settings,
    (faults_end, end): (u64, u64),
    first: usize,
) -> Vec<Planned> {
    let mut random = Random::new(base ^ 0x0610_a500);
    let epochs = end / Preset::Minimal.slots_per_epoch();
    settings.forks = draw_forks(&mut random, epochs.saturating_sub(2));
    if settings.forks == LocalForks::FULU {
        return Vec::new();
    }
    let planned = (first..first + random.below(8)).map(|number| {
        let at = Time(0).plus_ms(random.between(0, faults_end as i64 * 12_000 - 1));
        let fault = Fault::Sees(SeenBlock::FAULTS[random.below(SeenBlock::FAULTS.len())]);
        Planned { number, at, node: random.below(settings.nodes), fault }
    });
    planned.collect()
}

/// One world of four loses finality, in one of four the fee recipient changes, and in one of four processes are suspended for up to
/// two epochs. This has a random stream of its own too.
fn lasting_faults(base: u64, nodes: usize, faults_end: u64, first: usize) -> Vec<Planned> {
    let mut random = Random::new(base ^ 0x0f1a_fee5);
    let end_ms = faults_end as i64 * 12_000;
    let mut faults = Vec::new();
    if random.one_in(4) {
        let at_ms = random.between(0, end_ms - 1);
        faults.push((at_ms, Fault::LosesFinality));
        if random.one_in(4) {
            faults.push((random.between(at_ms, end_ms - 1), Fault::RegainsFinality));
        }
    }
    if random.one_in(4) {
        for _ in 0..random.between(1, 3) {
            let address = [Address([0xa1; 20]), Address([0xa2; 20]), FEE_RECIPIENT][random.below(3)];
            faults.push((random.between(0, end_ms - 1), Fault::FeeRecipient(address)));
        }
    }
    if random.one_in(4) {
        for _ in 0..random.between(1, 3) {
            let at_ms = random.between(0, end_ms - 1);
            faults.push((at_ms, Fault::Suspended(random.between(1, (end_ms - at_ms).min(192_000)))));
        }
    }
    let planned = (first..).zip(faults).map(|(number, (at_ms, fault))| Planned {
        number,
        at: Time(0).plus_ms(at_ms),
        node: random.below(nodes),
        fault,
    });
    planned.collect()
}

/// In one world in twenty, the keys were split, and the previous validator client may keep attesting for some epochs.
fn split_keys(base: u64) -> Option<SplitKeys> {
    let mut random = Random::new(base ^ 0x05b1_17ed);
    let other_client_until = [None, Some(Epoch(1)), Some(Epoch(2))][random.below(3)];
    random.one_in(20).then_some(SplitKeys { quiet_epochs: 1, other_client_until })
}

/// In one world of four machines sleep, have a wrong wall time, or have a second or an untruthful beacon node.
fn faults_of_machines(base: u64, nodes: usize, faults_end: u64, first: usize) -> Vec<Planned> {
    const KINDS: &[Draw] = &[
        |random| Fault::Sleep(random.between(12_000, 24_000)),
        |random| Fault::WallTime([-15_000, 15_000][random.below(2)]),
        |_| Fault::RespondsWhileOptimistic,
        |_| Fault::ReportsSlashing,
        |_| Fault::Fallback,
    ];
    let mut random = Random::new(base ^ 0x0c10_c4ed);
    let count = if random.one_in(4) { 1 + random.below(4) } else { 0 };
    let planned = (first..first + count).map(|number| {
        // A machine wakes up before the faults end.
        let at = Time(0).plus_ms(random.between(0, (faults_end as i64 - 2).max(0) * 12_000));
        let fault = KINDS[random.below(KINDS.len())](&mut random);
        Planned { number, at, node: random.below(nodes), fault }
    });
    planned.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_variant_has_the_settings_and_most_faults_of_its_world() {
        let (world, other) = (Plan::new(9, 32), Plan::new(variant(9, 3), 32));
        assert_eq!(other.settings.seed, 9 + (3 << 32));
        assert_eq!((other.settings.nodes, &other.dead), (world.settings.nodes, &world.dead));
        let pairs = || world.faults.iter().zip(&other.faults);
        let kept = pairs().filter(|(one, other)| one.fault == other.fault).count();
        assert!(
            kept > world.faults.len() / 2 && kept < world.faults.len(),
            "{kept} of {}",
            world.faults.len()
        );
    }
}
