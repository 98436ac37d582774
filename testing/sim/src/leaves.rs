//! Keepers choose the leaves of a post-quantum key, without the cryptography. The invariant: no leaf opens for two messages.
//!
//! f operators lie: for safety they vote for everything, and for liveness they never release. Intruders in all network processes ask
//! keepers to sign whatever they like.

use std::collections::{BTreeMap, BTreeSet};

use eth::Root;
use fastrand::Rng;
use threshold_xmss::signing::{Dates, DatesFile, Kind, Moment, Rules, Subject, Vote, Voter};
use threshold_xmss::{Calendar, PublicKey, Rate};

const KEY: PublicKey = PublicKey([1; 40]);
const SLOT_MS: u64 = 12_000;

/// Wrong clocks stay after genesis.
const FIRST_EPOCH: u64 = 20;

/// A keeper's rule that the world disables, by deceiving the keeper.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Flaw {
    VotesAtFutureDates,
    ForgetsBindings,
    StartKeepsDates,
    IgnoresGaps,
    IgnoresStoredDate,
    KeepsNote,
    TakesOldNotes,
    UsesNoteAtOnce,
}

#[derive(Clone, Default)]
struct Disk {
    dates: Dates,
    keeps_note: bool,
}

impl DatesFile for Disk {
    fn save(&mut self, dates: &Dates) -> bool {
        let kept = self.dates.note.take().filter(|_| self.keeps_note);
        self.dates = Dates { note: dates.note.clone().or(kept), ..*dates };
        true
    }
}

#[derive(Clone)]
struct Keeper {
    voter: Voter,
    disk: Disk,
    /// In slots.
    clock_error: i64,
}

/// The honest keepers of one cluster.
struct World {
    random: Rng,
    flaw: Option<Flaw>,
    operators: usize,
    slots_per_epoch: u64,
    calendar: Calendar,
    slot: u64,
    ms: u64,
    keepers: Vec<Keeper>,
    voters: BTreeMap<(u32, Subject), BTreeSet<usize>>,
}

impl World {
    fn new(random: Rng, operators: usize, slots_per_epoch: u64, rate: Rate, flaw: Option<Flaw>) -> World {
        let calendar = Calendar { first_epoch: 0, positions: 100_000, rate };
        let slot = FIRST_EPOCH * slots_per_epoch;
        let mut world = World {
            random,
            flaw,
            operators,
            slots_per_epoch,
            calendar,
            slot,
            ms: 0,
            keepers: Vec::new(),
            voters: BTreeMap::new(),
        };

        for _ in qbft::faults(operators)..operators {
            let mut disk = Disk::default();
            world.keepers.push(Keeper { voter: world.start(slot, &mut disk), disk, clock_error: 0 });
        }
        world
    }

    fn has(&self, flaw: Flaw) -> bool {
        self.flaw == Some(flaw)
    }

    fn now(&self, keeper: usize) -> Moment {
        Moment { slot: self.slot.saturating_add_signed(self.keepers[keeper].clock_error), ms: self.ms }
    }

    fn start(&self, slot: u64, disk: &mut Disk) -> Voter {
        let (mut stored, mut begins) = (disk.dates.clone(), slot);
        disk.keeps_note = self.has(Flaw::KeepsNote);
        match (self.flaw, &mut stored.note) {
            (Some(Flaw::StartKeepsDates), _) => begins -= 3 * self.slots_per_epoch,
            (Some(Flaw::IgnoresStoredDate), _) => stored.newest = 0,
            (Some(Flaw::TakesOldNotes), Some(note)) => note.slot = slot,
            (Some(Flaw::UsesNoteAtOnce), Some(note)) if slot <= note.slot + 12 => {
                begins -= 16;
                (note.slot, stored.newest) = (begins, stored.newest.max((slot + 4) / self.slots_per_epoch));
            }
            _ => {}
        }

        let mut rules = Rules::start(self.slots_per_epoch, begins, stored, disk);
        rules.add_key(KEY, self.calendar);
        (begins..=slot).for_each(|slot| _ = rules.tick(slot));

        Voter::new(rules, self.operators, self.slots_per_epoch)
    }

    fn restart(&mut self, keeper: usize, mut disk: Disk) {
        self.keepers[keeper].voter = self.start(self.now(keeper).slot, &mut disk);
        self.keepers[keeper].disk = disk;
    }

    /// Returns the disk with the note.
    fn stop(&self, keeper: usize) -> Disk {
        let mut disk = self.keepers[keeper].disk.clone();
        self.keepers[keeper].voter.rules.clone().stop(self.now(keeper).slot, &mut disk);
        disk
    }

    fn next_slot(&mut self) {
        self.slot += 1;
        self.wait(SLOT_MS);
    }

    fn wait(&mut self, ms: u64) {
        self.ms += ms;
        let mut votes = Vec::new();
        for at in 0..self.keepers.len() {
            let (now, Keeper { voter, disk, .. }) = (self.now(at), &mut self.keepers[at]);
            votes.extend(voter.tick(now, disk).into_iter().map(|vote| (at, vote)));
        }
        self.spread(votes);
    }

    fn subject(&mut self, kind: Kind, slot: u64) -> Subject {
        Subject { slot, kind, source: 0, signing_root: Root(std::array::from_fn(|_| self.random.u8(..))) }
    }

    fn want(&mut self, at: usize, subject: Subject, has_proposal: bool) -> Vec<(usize, Vote)> {
        let (now, Keeper { voter, disk, .. }) = (self.now(at), &mut self.keepers[at]);
        voter.want(now, KEY, subject, has_proposal, disk).into_iter().map(|vote| (at, vote)).collect()
    }

    /// Delivers the votes in any order, with those that they cause.
    fn spread(&mut self, mut votes: Vec<(usize, Vote)>) {
        while !votes.is_empty() {
            let (from, vote) = votes.swap_remove(self.random.usize(..votes.len()));
            self.voters.entry((vote.position, vote.subject)).or_default().insert(from);

            for to in (0..self.keepers.len()).filter(|to| *to != from) {
                let (now, Keeper { voter, disk, .. }) = (self.now(to), &mut self.keepers[to]);
                votes.extend(voter.hear(now, from as u8, vote, disk).into_iter().map(|vote| (to, vote)));
            }

            if self.keepers.iter().filter(|keeper| keeper.voter.may_release(&vote)).count()
                >= qbft::quorum(self.operators)
            {
                self.keepers.iter_mut().for_each(|keeper| keeper.voter.note_signed(KEY, vote.subject));
            }
        }
    }

    /// The liars vote first, at other recent positions. Returns whether the message is signed within three seconds.
    fn duty(&mut self, kind: Kind, slot: u64, has_proposal: bool) -> bool {
        let subject = self.subject(kind, slot);
        for (liar, to) in (self.keepers.len()..self.operators)
            .flat_map(|liar| (0..self.keepers.len()).map(move |to| (liar, to)))
            .collect::<Vec<_>>()
        {
            let (now, Keeper { voter, disk, .. }) = (self.now(to), &mut self.keepers[to]);
            let position = voter.rules.free(&KEY, u64::MAX).nth(self.random.usize(..3)).unwrap_or(0);
            assert_eq!(voter.hear(now, liar as u8, Vote { key: KEY, subject, position }, disk), []);
        }

        let votes = (0..self.keepers.len()).flat_map(|at| self.want(at, subject, has_proposal)).collect();
        self.spread(votes);
        (0..15).for_each(|_| self.wait(200));
        self.keepers.iter().any(|keeper| keeper.voter.is_signed(&KEY, &subject))
    }

    /// Intruders ask some keepers to sign a new message.
    fn raid(&mut self) {
        let ahead = if self.has(Flaw::VotesAtFutureDates) { 2 * self.slots_per_epoch } else { 0 };
        let slot = self.now(0).slot + ahead + 2 - self.random.u64(..self.slots_per_epoch);
        let subject = self.subject(Kind::Block, slot);

        let mut votes = Vec::new();
        for at in 0..self.keepers.len() {
            if self.random.u8(..4) == 0 {
                continue;
            }

            let (now, before) =
                (self.now(at).slot, self.has(Flaw::ForgetsBindings).then(|| self.keepers[at].voter.clone()));
            (now..=now + ahead).for_each(|slot| _ = self.keepers[at].voter.rules.tick(slot));
            self.slot += ahead;
            votes.extend(self.want(at, subject, false));
            self.slot -= ahead;

            if let Some(before) = before {
                self.keepers[at].voter = before;
            }
        }
        self.spread(votes);
    }

    /// The positions at which two messages have a quorum, with the liars' votes.
    fn opened_twice(&self) -> usize {
        let needed = qbft::quorum(self.operators) - qbft::faults(self.operators);
        let opened = Vec::from_iter(
            self.voters
                .iter()
                .filter(|(_, voters)| voters.len() >= needed)
                .map(|((position, _), _)| *position),
        );
        opened.chunk_by(|first, second| first == second).filter(|subjects| subjects.len() > 1).count()
    }
}

/// Runs a world with crashes, clean stops and intruders, and returns how many leaves have opened twice.
///
/// In half of the worlds, any disks and memory images go back, and clocks are off by at most three slots from each other. In the others,
/// clocks jump by epochs.
pub fn leaves_opened_twice(seed: u64, flaw: Option<Flaw>) -> usize {
    let mut random = Rng::with_seed(seed);
    let (operators, has_rollbacks) = ([2, 3, 4, 4, 5, 6, 7, 10][random.usize(..8)], random.bool());
    let rate = Rate { positions: random.u64(1..=9), epochs: 2 };
    let mut world = World::new(random, operators, 8, rate, flaw);

    let mut disks: Vec<Vec<Disk>> = Vec::new();
    let mut images: Vec<(u64, Vec<Voter>)> = Vec::new();

    for _ in 0..240 {
        world.next_slot();
        let all = 0..world.keepers.len();
        let hits_all = world.random.bool();
        let hit = Vec::from_iter(all.clone().filter(|_| hits_all || world.random.bool()));

        match world.random.u8(..60) {
            0 => hit.into_iter().for_each(|at| world.restart(at, world.keepers[at].disk.clone())),
            1 | 2 => {
                disks.push(
                    all.map(
                        |at| if hit.contains(&at) { world.stop(at) } else { world.keepers[at].disk.clone() },
                    )
                    .collect(),
                );
                hit.into_iter().for_each(|at| world.restart(at, disks[disks.len() - 1][at].clone()));
            }
            3 => images.push((world.slot, world.keepers.iter().map(|keeper| keeper.voter.clone()).collect())),
            4..=6 if has_rollbacks => {
                let old = disks.iter().rev().nth(world.random.usize(..3));
                hit.into_iter()
                    .for_each(|at| world.restart(at, old.map(|old| old[at].clone()).unwrap_or_default()));
            }
            7 if has_rollbacks
                && let Some((then, voters)) = images.iter().rfind(|(then, _)| then + 6 <= world.slot) =>
            {
                for at in hit {
                    world.keepers[at].voter = voters[at].clone();
                    let unnoticed = *then..if world.has(Flaw::IgnoresGaps) { world.slot } else { 0 };
                    unnoticed.for_each(|slot| _ = world.keepers[at].voter.rules.tick(slot));
                }
            }
            4..=9 => {
                let error = if has_rollbacks {
                    world.random.i64(-1..=2)
                } else {
                    world.random.i64(-40..=40) * world.random.i64(0..=1)
                };
                hit.iter().for_each(|at| world.keepers[*at].clock_error = error);
                if world.random.bool() {
                    hit.into_iter().for_each(|at| world.restart(at, world.keepers[at].disk.clone()));
                }
            }
            10..=30 => world.raid(),
            _ => {}
        }
    }
    world.opened_twice()
}

/// Runs a validator in the core for 300 epochs, and returns how many of its duties were not signed, and of how many.
///
/// Without `upgrade_gap`, f operators lie. With it, all are honest, and every 10 epochs they stop cleanly and start again, so many slots apart.
pub fn missed_duties(seed: u64, operators: usize, upgrade_gap: Option<u64>) -> (usize, usize) {
    let mut world = World::new(Rng::with_seed(seed), operators, 32, Rate { positions: 9, epochs: 8 }, None);
    while upgrade_gap.is_some() && world.keepers.len() < operators {
        world.keepers.push(world.keepers[0].clone());
    }
    (0..32 * 32).for_each(|_| world.next_slot());

    let mut outcomes = Vec::new();
    for epoch in 0..300 {
        let (attests, proposes) = (world.random.u64(..32), (epoch % 40 == 9).then(|| world.random.u64(..32)));
        for place in 0..32 {
            let slot = world.slot;
            if epoch % 40 == 8 && place == 6 {
                outcomes.push(world.duty(Kind::Preferences, slot + 32, true));
            }
            if proposes == Some(place) {
                outcomes.extend([Kind::Block, Kind::Envelope].map(|kind| world.duty(kind, slot, true)));
            }
            if attests == place {
                outcomes.push(world.duty(Kind::Attestation, slot, epoch % 40 == 8 || proposes > Some(place)));
            }

            for at in 0..world.keepers.len() {
                if upgrade_gap.is_some_and(|gap| slot % 320 == at as u64 * gap) {
                    world.restart(at, world.stop(at));
                }
            }
            world.next_slot();
        }
    }
    (outcomes.iter().filter(|is_signed| !**is_signed).count(), outcomes.len())
}

#[cfg(test)]
mod tests {
    use super::*;

    const SEEDS: std::ops::Range<u64> = 0..2_000;

    #[test]
    fn no_leaf_opens_twice() {
        assert_eq!(SEEDS.into_iter().find(|seed| leaves_opened_twice(*seed, None) > 0), None);
    }

    #[test]
    fn the_same_worlds_detect_each_missing_rule() {
        use Flaw::*;
        for flaw in [
            VotesAtFutureDates,
            ForgetsBindings,
            StartKeepsDates,
            IgnoresGaps,
            IgnoresStoredDate,
            KeepsNote,
            TakesOldNotes,
            UsesNoteAtOnce,
        ] {
            assert!(SEEDS.into_iter().any(|seed| leaves_opened_twice(seed, Some(flaw)) > 0), "{flaw:?}");
        }
    }

    #[test]
    fn liars_cost_no_duty() {
        for (seed, operators) in (0..).zip([2, 4, 5, 7]) {
            assert_eq!(missed_duties(seed, operators, None), (0, 324), "{operators} operators");
        }
    }

    #[test]
    fn a_rolling_upgrade_costs_no_duty_unless_it_is_rushed() {
        assert_eq!(missed_duties(0, 4, Some(17)), (0, 324));
        assert!(missed_duties(0, 4, Some(2)).0 > 0);
    }
}
