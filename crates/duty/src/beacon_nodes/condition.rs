//! The condition of a beacon node, which changes only on repeated evidence.

/// Good slots in a row after which a beacon node is healthy again, unless it has relapsed lately.
const FIRST_PROBATION: u32 = 2;

/// The most good slots that are demanded of a beacon node that keeps relapsing.
const LONGEST_PROBATION: u32 = 32;

/// Healthy slots after which earlier relapses are forgotten.
const FORGIVEN_AFTER: u32 = 64;

/// Slots in a row in which another trouble must be seen before it replaces the present one.
const OTHER_TROUBLE_AFTER: u32 = 3;

/// What has been seen of a beacon node, from the best to the worst.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Condition {
    /// Nothing speaks against it.
    #[default]
    Healthy,
    /// It is a spare, and is not asked because another beacon node is healthy.
    Idle,
    /// It says that it is syncing.
    Syncing,
    /// Its head is two slots or more behind that of other beacon nodes or of the peers, whatever it says of itself.
    Behind,
    /// It answers, but gives no attestation data, or none for the heads that it announces.
    Unreliable,
    /// Its execution client is offline, or has not verified its head.
    NoExecution,
    /// Its checkpoints or its blocks are not those that this node's other beacon nodes confirm.
    OtherFork,
    /// It does not answer.
    Down,
}

impl Condition {
    /// Every condition.
    pub const ALL: [Condition; 8] = [
        Condition::Healthy,
        Condition::Idle,
        Condition::Syncing,
        Condition::Behind,
        Condition::Unreliable,
        Condition::NoExecution,
        Condition::OtherFork,
        Condition::Down,
    ];

    /// The name in logs, metrics and JSON.
    pub const fn name(self) -> &'static str {
        match self {
            Condition::Healthy => "healthy",
            Condition::Idle => "idle",
            Condition::Syncing => "syncing",
            Condition::Behind => "behind",
            Condition::Unreliable => "unreliable",
            Condition::NoExecution => "no_execution",
            Condition::OtherFork => "other_fork",
            Condition::Down => "down",
        }
    }
}

/// A condition that follows the observations of each slot without flapping.
#[derive(Clone, Copy, Debug)]
pub(super) struct Steady {
    pub(super) condition: Condition,
    /// The latest observation.
    pub(super) seen: Condition,
    /// In how many slots in a row it was made.
    streak: u32,
    /// One bit for each of the last four slots, set if trouble was seen.
    troubles: u8,
    probation: u32,
    has_recovered: bool,
}

impl Steady {
    pub(super) fn new(condition: Condition) -> Steady {
        Steady {
            condition,
            seen: condition,
            streak: 0,
            troubles: 0,
            probation: FIRST_PROBATION,
            has_recovered: false,
        }
    }

    /// Takes the observation of a slot. Trouble counts once it was seen in two of four slots.
    pub(super) fn observe(&mut self, seen: Condition) {
        self.streak = if seen == self.seen { self.streak.saturating_add(1) } else { 1 };
        self.seen = seen;
        self.troubles = (self.troubles << 1 | u8::from(seen != Condition::Healthy)) & 0b1111;
        match (self.condition, seen) {
            (Condition::Healthy, Condition::Healthy) if self.streak >= FORGIVEN_AFTER => {
                (self.probation, self.has_recovered) = (FIRST_PROBATION, false);
            }
            (Condition::Healthy, Condition::Healthy) => {}
            (Condition::Healthy, _) if self.troubles.count_ones() >= 2 => {
                if self.has_recovered {
                    self.probation = (2 * self.probation).min(LONGEST_PROBATION);
                }
                self.condition = seen;
            }
            (Condition::Healthy, _) => {}
            (_, Condition::Healthy) if self.streak >= self.probation => {
                (self.condition, self.troubles, self.has_recovered) = (seen, 0, true);
            }
            (_, Condition::Healthy) => {}
            _ if self.streak >= OTHER_TROUBLE_AFTER => self.condition = seen,
            _ => {}
        }
    }
}
