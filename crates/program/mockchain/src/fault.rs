//! The faults that can be injected into a mock beacon node, from outright failures to merely worse performance.

use std::str::FromStr;

use eth::Slot;

/// The maximum configurable delay for blocks or responses.
const DELAY_MS_AT_MOST: u64 = 60_000;

/// A way in which a mock beacon node deviates from a healthy one. Several faults may apply at once. The node still broadcasts what is
/// published to it, unless it is hung, is down or has `KeepsBlocks`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// The beacon node sees and announces each block this many milliseconds late.
    Later(u32),
    /// Each response takes this many milliseconds. Events are not delayed.
    Slow(u32),
    /// The beacon node responds with 503 to the first request on each route in each slot.
    RefusesOnce,
    /// The first request to each Beacon API route suffers the given fault. Later requests to that route are served normally.
    TransientFault(TransientFault),
    /// The beacon node accepts connections but never responds, and its event streams are silent.
    Hung,
    /// The beacon node stops seeing new blocks. It still reports that it is synced and that its execution client is online, and serves
    /// duties from its old head.
    Stale,
    /// The beacon node follows the chain without verifying payloads. It reports that it is optimistic, and serves nothing that a validator
    /// would sign.
    Optimistic,
    /// The beacon node stops seeing new blocks, reports that it is syncing, and serves no duties.
    Syncing,
    /// The beacon node looks healthy, but follows a fork that the chain does not accept. The fork has a block at the start of each slot,
    /// and justifies its own checkpoints. Beacon nodes that leave the chain in the same slot are on the same fork.
    OtherFork,
    /// At the start of each slot, the beacon node announces a head that it cannot serve.
    PhantomHeads,
    /// The beacon node alternates between up and down every three eighths of a slot. While it is down, its event streams end and it
    /// responds with 503.
    Flapping,
    /// The beacon node announces its head about a thousand times per second. With `PhantomHeads`, it announces a new head each time.
    Flooding,
    /// Response bodies never end, and neither does the first line of an event stream.
    Endless,
    /// The beacon node claims the highest possible value for its blocks.
    Overstating,
    /// The beacon node reports this many Gwei as the payload value of each block that it produces. Without this fault, it reports the
    /// builder's bid, or 1 Gwei if there is none.
    Value(u64),
    /// The beacon node's aggregates and contributions contain signatures from only this percentage of a committee.
    Fullness(u8),
    /// The beacon node does not support `/eth/v2/node/version`.
    V1Only,
    /// The beacon node accepts a self-built block but does not broadcast it, as if it had just lost its peers.
    KeepsBlocks,
    /// The beacon node imitates the quirks of the consensus client that it claims to run.
    Habits,
    /// Requests to produce a block go wrong as the given `BuildFault` describes.
    Build(BuildFault),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TransientFault {
    /// The request has no effect, and never gets a response.
    Lost,
    /// The mock beacon node delays its response to this one request by a quarter of a slot.
    Late,
    /// The request fails with status 500.
    Refused,
    /// The request has no effect, and the connection breaks in the middle of the response.
    CutOff,
    /// The request appears to succeed, but a list comes back empty, any other response has no body, and a submission is discarded.
    Empty,
}

/// A beacon node fault that affects only block production requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BuildFault {
    /// The beacon node never responds to a block production request.
    Silent,
    WrongFeeRecipient,
    /// The block builds on a parent that no other beacon node knows.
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

/// A mock beacon node's view of the chain: up to date, stuck at a slot, or on a separate fork.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum View {
    /// The beacon node is up to date: it is neither stuck at a slot nor on a separate fork.
    #[default]
    Current,
    /// The beacon node sees only the chain's blocks before this slot.
    Frozen(Slot),
    /// The beacon node follows the chain before this slot, and then a separate fork that starts in this slot.
    Forked(Slot),
}

/// The combined effect of a beacon node's faults. The default is healthy, and [`Endpoint::add`](crate::Endpoint::add) adds faults.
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
    /// Returns this mock beacon node behaviour with `fault` added, which started in slot `from`. If two faults conflict, such as two
    /// `Fault::Slow` with different delays, the one added last wins.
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

    /// Whether the beacon node reliably follows the canonical head: it sends an event for each new block, and serves attestation data that
    /// votes for it.
    pub fn serves_the_head(&self) -> bool {
        self.view == View::Current
            && !(self.is_hung || self.is_optimistic || self.is_flapping || self.is_endless)
    }
}

/// Parses a fault name such as `hung`, or a name with a number such as `later:300`.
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
