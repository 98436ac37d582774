//! What can be wrong with a beacon node, or merely worse than at another.

use std::str::FromStr;

use eth::Slot;

/// The longest delay of blocks or answers.
const DELAY_MS_AT_MOST: u64 = 60_000;

/// A way in which a beacon node departs from a healthy one. Several may hold at once. Unless it hangs, is down or keeps blocks, it
/// still passes on what is published to it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// It sees and announces each block this many milliseconds later.
    Later(u32),
    /// Each answer takes this many milliseconds. Its events are in time.
    Slow(u32),
    /// It answers the first request of each route in each slot with 503.
    RefusesOnce,
    /// The first request of each route goes wrong in this way, and all later ones succeed.
    TransientFault(TransientFault),
    /// It accepts connections and answers nothing, and its event streams are silent.
    Hung,
    /// It sees no more blocks. It calls itself synced, with its execution client online, and serves duties on its old head.
    Stale,
    /// It follows the chain without verifying payloads. It says so, and serves nothing that a validator would sign.
    Optimistic,
    /// It sees no more blocks. It says so, and serves no duties.
    Syncing,
    /// It looks healthy, but follows a fork that the chain does not know. The fork has a block at the start of each slot, and justifies
    /// checkpoints of its own. Beacon nodes that leave the chain in the same slot are on the same fork.
    OtherFork,
    /// At the start of each slot it announces a head that it cannot serve.
    PhantomHeads,
    /// It is up and down in turns of three eighths of a slot. While it is down, its event streams end and it answers with 503.
    Flapping,
    /// It announces its head about a thousand times a second; with phantom heads, a new one each time.
    Flooding,
    /// Its answers never end, and neither does the first line of its event streams.
    Endless,
    /// It claims the highest possible value for its blocks.
    Overstating,
    /// Its payloads are worth this many Gwei instead of one.
    Value(u64),
    /// Its aggregates and contributions have the signatures of only this percentage of a committee.
    Fullness(u8),
    /// It lacks the second version of the request for its clients.
    V1Only,
    /// It accepts a self-built block and passes it on to nobody, as one that has just lost its peers.
    KeepsBlocks,
    /// It has the habits of the consensus client that it claims to run.
    Habits,
    /// It fails at building blocks.
    Build(BuildFault),
}

/// What goes wrong with a single request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TransientFault {
    /// It has no effect, and is never answered.
    Lost,
    /// Its answer takes a quarter of a slot.
    Late,
    /// It is answered with status 500.
    Refused,
    /// It has no effect, and the connection breaks during the answer.
    CutOff,
    /// It seems to succeed. But a list has no items, another answer has no content, and a submission reaches nobody.
    Empty,
}

/// A fault that shows only when a beacon node is asked for a block.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BuildFault {
    /// It never answers.
    Silent,
    /// The block pays another address.
    WrongFeeRecipient,
    /// The block builds on one that no other beacon node knows.
    UnknownParent,
}

const WITHOUT_NUMBER: [(&str, Fault); 22] = [
    ("hung", Fault::Hung),
    ("stale", Fault::Stale),
    ("optimistic", Fault::Optimistic),
    ("syncing", Fault::Syncing),
    ("fork", Fault::OtherFork),
    ("phantom-heads", Fault::PhantomHeads),
    ("flapping", Fault::Flapping),
    ("flooding", Fault::Flooding),
    ("endless", Fault::Endless),
    ("overstating", Fault::Overstating),
    ("v1-only", Fault::V1Only),
    ("keeps-blocks", Fault::KeepsBlocks),
    ("refuses-once", Fault::RefusesOnce),
    ("first-lost", Fault::TransientFault(TransientFault::Lost)),
    ("first-late", Fault::TransientFault(TransientFault::Late)),
    ("first-refused", Fault::TransientFault(TransientFault::Refused)),
    ("first-cut", Fault::TransientFault(TransientFault::CutOff)),
    ("first-empty", Fault::TransientFault(TransientFault::Empty)),
    ("habits", Fault::Habits),
    ("silent", Fault::Build(BuildFault::Silent)),
    ("fee-recipient", Fault::Build(BuildFault::WrongFeeRecipient)),
    ("parent", Fault::Build(BuildFault::UnknownParent)),
];

/// The blocks that a beacon node follows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum View {
    /// Those of the chain.
    #[default]
    Current,
    /// Those of the chain before this slot.
    Frozen(Slot),
    /// Those of the chain before this slot, and then those of the fork that begins in it.
    Forked(Slot),
}

/// The sum of a beacon node's faults. The default has none; [`Endpoint::add`](crate::Endpoint::add) adds them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Behaviour {
    pub(crate) view: View,
    pub(crate) later_ms: u32,
    pub(crate) slow_ms: u32,
    pub(crate) refuses_once: bool,
    pub(crate) transient_fault: Option<TransientFault>,
    pub(crate) is_hung: bool,
    pub(crate) is_optimistic: bool,
    pub(crate) is_syncing: bool,
    pub(crate) has_phantom_heads: bool,
    pub(crate) is_flapping: bool,
    pub(crate) is_flooding: bool,
    pub(crate) is_endless: bool,
    pub(crate) is_overstating: bool,
    pub(crate) value_gwei: Option<u64>,
    pub(crate) fullness_percent: Option<u8>,
    pub(crate) is_v1_only: bool,
    pub(crate) keeps_blocks: bool,
    pub(crate) has_habits: bool,
    pub(crate) build_fault: Option<BuildFault>,
}

impl Behaviour {
    /// With one more fault, which began in a slot. Of two faults that contradict each other, the one that is added later holds.
    pub(crate) fn with(mut self, fault: Fault, from: Slot) -> Behaviour {
        match fault {
            Fault::Later(ms) => self.later_ms = ms,
            Fault::Slow(ms) => self.slow_ms = ms,
            Fault::RefusesOnce => self.refuses_once = true,
            Fault::TransientFault(transient_fault) => self.transient_fault = Some(transient_fault),
            Fault::Hung => self.is_hung = true,
            Fault::Stale | Fault::Syncing => {
                // Every beacon node has the genesis block.
                (self.view, self.is_syncing) = (View::Frozen(from.max(Slot(1))), fault == Fault::Syncing);
            }
            Fault::Optimistic => self.is_optimistic = true,
            Fault::OtherFork => (self.view, self.is_syncing) = (View::Forked(from), false),
            Fault::PhantomHeads => self.has_phantom_heads = true,
            Fault::Flapping => self.is_flapping = true,
            Fault::Flooding => self.is_flooding = true,
            Fault::Endless => self.is_endless = true,
            Fault::Overstating => self.is_overstating = true,
            Fault::Value(gwei) => self.value_gwei = Some(gwei),
            Fault::Fullness(percent) => self.fullness_percent = Some(percent),
            Fault::V1Only => self.is_v1_only = true,
            Fault::KeepsBlocks => self.keeps_blocks = true,
            Fault::Habits => self.has_habits = true,
            Fault::Build(fault) => self.build_fault = Some(fault),
        }
        self
    }

    /// Whether it announces every block of the chain, and serves attestation data for it.
    pub fn serves_the_head(&self) -> bool {
        self.view == View::Current
            && !(self.is_hung || self.is_optimistic || self.is_flapping || self.is_endless)
    }
}

/// A name such as `hung`, or a name with a number such as `later:300`.
impl FromStr for Fault {
    type Err = String;

    fn from_str(text: &str) -> Result<Fault, String> {
        if let Some((_, fault)) = WITHOUT_NUMBER.iter().find(|(name, _)| *name == text) {
            return Ok(*fault);
        }
        let (name, number) = text.split_once(':').unwrap_or((text, ""));
        let up_to = |most: u64, unit: &str| {
            let number = number.parse().ok().filter(|number| *number <= most);
            number.ok_or_else(|| format!("{text:?} is not of the form {name}:{unit}, with 0 to {most}"))
        };
        match name {
            "later" => Ok(Fault::Later(up_to(DELAY_MS_AT_MOST, "MS")? as u32)),
            "slow" => Ok(Fault::Slow(up_to(DELAY_MS_AT_MOST, "MS")? as u32)),
            "value" => Ok(Fault::Value(up_to(u64::MAX, "GWEI")?)),
            "fullness" => Ok(Fault::Fullness(up_to(100, "PERCENT")? as u8)),
            _ => Err(format!(
                "{text:?} is no fault of a beacon node; known are {}, later:MS, slow:MS, value:GWEI and fullness:PERCENT",
                WITHOUT_NUMBER.map(|(name, _)| name).join(", ")
            )),
        }
    }
}

impl FromStr for BuildFault {
    type Err = String;

    fn from_str(text: &str) -> Result<BuildFault, String> {
        match text.parse() {
            Ok(Fault::Build(fault)) => Ok(fault),
            _ => Err(format!(
                "{text:?} is no fault of a beacon node; known are silent, fee-recipient and parent"
            )),
        }
    }
}
