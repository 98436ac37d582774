//! The five rules that keep a keeper from voting twice at one position, whatever happens to its disk or to its clock.
//!
//! 1. It votes only at positions whose date has come, by its clock plus one slot.
//! 2. It votes once at each position. These bindings live in memory.
//! 3. Each start gives up every date that has come, by the clock plus four slots. A gap in the clock counts as a start.
//! 4. The latest date of any vote is on disk before the vote leaves. A start gives up those dates too.
//! 5. A clean stop leaves a note of free positions. One start can take it, and may use it once no other start could.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::calendar::Calendar;
use crate::scheme::PublicKey;

const EARLY_SLOTS: u64 = 1;
const START_SLOTS: u64 = 4;
const GAP_SLOTS: u64 = 2;

/// For how long after a stop a start takes its note.
const NOTE_SLOTS: u64 = 12;
const NOTED_POSITIONS: usize = 64;

/// Beyond this, the oldest binding of a key is forgotten, and all positions up to it are given up.
const MAX_BINDINGS: usize = 1_024;

/// What a keeper stores between its runs.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Dates {
    /// The latest date of any vote.
    pub newest: u64,
    pub note: Option<Note>,
}

/// The positions at which a keeper could have voted when it stopped.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Note {
    pub slot: u64,
    pub free: BTreeMap<PublicKey, BTreeSet<u32>>,
}

pub trait DatesFile {
    /// Returns whether the dates are on disk.
    fn save(&mut self, dates: &Dates) -> bool;
}

#[derive(Clone)]
struct Positions {
    calendar: Calendar,
    bound: BTreeSet<u32>,
    /// The positions below this are given up.
    floor: u32,
}

/// Call [`Rules::tick`] in every slot, and before each other call.
#[derive(Clone)]
pub struct Rules {
    slots_per_epoch: u64,
    /// The clock's latest slot.
    seen: u64,
    /// The dates up to this one are given up.
    fence: u64,
    newest: u64,
    taken: Option<Note>,
    keys: BTreeMap<PublicKey, Positions>,
}

impl Rules {
    /// Without a file, pass the default `stored`: rule 3 covers any disk.
    pub fn start(slots_per_epoch: u64, slot: u64, stored: Dates, file: &mut impl DatesFile) -> Rules {
        let Dates { newest, note } = stored;
        let taken = note
            .filter(|_| file.save(&Dates { newest, note: None }))
            .filter(|note| slot <= note.slot.saturating_add(NOTE_SLOTS));

        let mut rules = Rules { slots_per_epoch, seen: slot, fence: 0, newest, taken, keys: BTreeMap::new() };
        rules.give_up_dates();
        rules
    }

    /// A key that is known keeps its calendar and its bindings.
    pub fn add_key(&mut self, key: PublicKey, calendar: Calendar) {
        self.keys.entry(key).or_insert(Positions { calendar, bound: BTreeSet::new(), floor: 0 });
    }

    /// Returns whether the clock has shown a gap.
    pub fn tick(&mut self, slot: u64) -> bool {
        let is_gap = slot > std::mem::replace(&mut self.seen, slot).saturating_add(GAP_SLOTS);
        if is_gap {
            self.taken = None;
            self.give_up_dates();
        }
        is_gap
    }

    pub fn allows(&self, key: &PublicKey, position: u32) -> bool {
        let Some(Positions { calendar, bound, floor }) = self.keys.get(key) else { return false };
        let is_own =
            |date| date > self.fence || self.inherited(key).is_some_and(|free| free.contains(&position));

        calendar.date(position).is_some_and(|date| date <= self.last_date() && is_own(date))
            && position >= *floor
            && !bound.contains(&position)
    }

    /// The positions that are allowed and dated no later than `epoch`, the newest first.
    pub fn free(&self, key: &PublicKey, epoch: u64) -> impl Iterator<Item = u32> {
        let dated = |dates| self.keys.get(key).map_or(0..0, |positions| positions.calendar.dated(dates));
        let (fresh, end) = (self.fence.saturating_add(1), epoch.min(self.last_date()).saturating_add(1));

        let floor = self.keys.get(key).map_or(0, |positions| positions.floor);
        let older = dated(0..fresh.min(end));
        let inherited =
            self.inherited(key).into_iter().flatten().copied().filter(move |it| older.contains(it));

        let newer = dated(fresh..end).rev().take_while(move |position| *position >= floor);
        newer.chain(inherited.rev()).filter(|position| self.allows(key, *position))
    }

    /// Returns whether a vote at this position may leave. No later call does so again.
    pub fn bind(&mut self, key: &PublicKey, position: u32, file: &mut impl DatesFile) -> bool {
        let is_allowed = self.allows(key, position);
        let Some(positions) = self.keys.get_mut(key).filter(|_| is_allowed) else { return false };

        let newest = positions.calendar.date(position).unwrap_or(0).max(self.newest);
        if newest > self.newest && !file.save(&Dates { newest, note: None }) {
            return false;
        }
        self.newest = newest;

        positions.bound.insert(position);
        if positions.bound.len() > MAX_BINDINGS {
            positions.floor = positions.bound.pop_first().map_or(0, |oldest| oldest + 1);
        }
        true
    }

    /// Leaves a note for the next start.
    pub fn stop(mut self, slot: u64, file: &mut impl DatesFile) {
        self.tick(slot);

        let free = |key| BTreeSet::from_iter(self.free(key, u64::MAX).take(NOTED_POSITIONS));
        let free = self.keys.keys().map(|key| (*key, free(key))).collect();
        file.save(&Dates { newest: self.newest, note: Some(Note { slot, free }) });
    }

    /// The slot from which this run has positions of a key that gets one in every epoch.
    pub fn usable_from(&self) -> u64 {
        let next_date = self.fence.saturating_add(1).saturating_mul(self.slots_per_epoch);
        self.taken.as_ref().map_or(next_date, |note| ripe_at(note).min(next_date))
    }

    /// The slot from which a stop loses none of the positions that this run has inherited.
    pub fn settled_from(&self) -> u64 {
        self.taken.as_ref().map_or(0, ripe_at).max(self.usable_from())
    }

    fn give_up_dates(&mut self) {
        let by_clock = self.seen.saturating_add(START_SLOTS) / self.slots_per_epoch;
        self.fence = self.fence.max(by_clock).max(self.newest);
    }

    fn last_date(&self) -> u64 {
        self.seen.saturating_add(EARLY_SLOTS) / self.slots_per_epoch
    }

    fn inherited(&self, key: &PublicKey) -> Option<&BTreeSet<u32>> {
        self.taken.as_ref().filter(|note| self.seen >= ripe_at(note))?.free.get(key)
    }
}

fn ripe_at(note: &Note) -> u64 {
    note.slot.saturating_add(NOTE_SLOTS + START_SLOTS)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::calendar::Rate;

    const KEY: PublicKey = PublicKey([1; 40]);

    impl DatesFile for Option<Dates> {
        fn save(&mut self, dates: &Dates) -> bool {
            self.as_mut().map(|stored| stored.clone_from(dates)).is_some()
        }
    }

    /// Position 256 + e has the date e.
    fn start(slot: u64, stored: Dates, file: &mut Option<Dates>) -> Rules {
        let mut rules = Rules::start(32, slot, stored, file);
        rules.add_key(
            KEY,
            Calendar { first_epoch: 0, positions: 5_000, rate: Rate { positions: 1, epochs: 1 } },
        );
        rules
    }

    fn run_to(rules: &mut Rules, slot: u64) -> Vec<u32> {
        (rules.seen..=slot).for_each(|slot| assert!(!rules.tick(slot)));
        rules.free(&KEY, u64::MAX).map(|position| position - 256).collect()
    }

    #[test]
    fn a_start_and_a_gap_give_up_the_dates_that_have_come() {
        let file = &mut Some(Dates::default());
        let mut rules = start(60, Dates::default(), file);
        assert_eq!((run_to(&mut rules, 94), rules.usable_from()), (vec![], 96));
        assert_eq!(run_to(&mut rules, 130), [4, 3]);

        assert!(!rules.tick(132) && rules.tick(135));
        assert_eq!(run_to(&mut rules, 160), [5]);
    }

    #[test]
    fn a_note_is_deleted_and_counts_16_slots_after_the_stop() {
        let file = &mut Some(Dates::default());
        let mut rules = start(0, Dates::default(), file);
        run_to(&mut rules, 100);
        assert!(rules.bind(&KEY, 258, file) && !rules.bind(&KEY, 258, file));
        rules.stop(100, file);

        let stored = file.clone().expect("written");
        let mut rules = start(112, stored.clone(), file);
        assert_eq!(*file, Some(Dates { newest: 2, note: None }));
        assert_eq!((run_to(&mut rules, 115), run_to(&mut rules, 116)), (vec![], vec![3, 1]));

        for (slot, mut file) in [(113, file.clone()), (112, None)] {
            assert!(run_to(&mut start(slot, stored.clone(), &mut file), 120).is_empty());
        }
    }

    #[test]
    fn no_vote_leaves_without_its_date_on_disk() {
        let mut rules = start(0, Dates::default(), &mut None);
        run_to(&mut rules, 40);
        assert!(!rules.bind(&KEY, 257, &mut None));
        assert!(rules.bind(&KEY, 257, &mut Some(Dates::default())));
    }

    #[test]
    fn a_forgotten_binding_stays_given_up() {
        let file = &mut Some(Dates::default());
        let mut rules = start(0, Dates::default(), file);
        run_to(&mut rules, 32 * 3_000);

        assert!((258..3_256).all(|position| rules.bind(&KEY, position, file)));
        assert_eq!(
            (run_to(&mut rules, 32 * 3_000), rules.keys[&KEY].bound.len()),
            (vec![3_000], MAX_BINDINGS)
        );
        assert!((0..3_256).all(|position| !rules.allows(&KEY, position)));
    }
}
