//! Remembers the result of each component's latest attempt at each kind of work.
//!
//! A validator proposes only about every 140 days, so the passing of time does not show that a block production fault is fixed. A failure
//! stays until the component succeeds or is removed, or the operator dismisses the failure. This affects only findings, never duties or
//! readiness.
//!
//! The node stores the attempts as JSON, so the serialized names of fields and variants must never change.

#[cfg(test)]
mod tests;

use duty::DutyKind;
use eth::Slot;
use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::gloas::Gap;
use crate::history::Stall;

/// The maximum number of stored results, one for each component and kind of work. A ten-node cluster with all its components has fewer than
/// 200.
const MOST_ATTEMPTS: usize = 1_024;

/// A part of the system whose successes and failures are recorded, such as a beacon node or a signer. Components are identified by name,
/// because their positions in the configuration can change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Component {
    /// The cluster as a whole, rather than any one node.
    Cluster,
    /// One of this node's beacon nodes.
    BeaconNode(String),
    /// This node's keystores, or one of its remote signers.
    Signer(String),
    /// This node's validator client.
    ValidatorClient,
    /// A node of the cluster.
    Peer(String),
    /// One of this node's configured builders.
    Builder(String),
    /// All of this node's configured builders together.
    Builders(Vec<String>),
}

/// A task whose latest success or failure is recorded for each `Component`, such as a beacon node or a signer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Work {
    /// Working on a duty of this kind, for example building the block (a beacon node) or signing it (a signer).
    Duty(#[serde(serialize_with = "write_kind", deserialize_with = "read_kind")] DutyKind),
    /// Publishing a block or a payload.
    Publishing(#[serde(serialize_with = "write_kind", deserialize_with = "read_kind")] DutyKind),
    /// Signing the named kind of Gloas message.
    Message(String),
    /// Requesting builders' bids for a block.
    Bids,
    /// Delivering a proposed block's fees in full to the validator's fee recipient.
    Fees,
}

/// How an attempt failed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Fault {
    /// The duty was missed: its result is not on the chain.
    Missed(Miss),
    /// A beacon node failed to build a good block.
    Building(BuildFault),
    /// A beacon node did not accept a block or a payload.
    Publishing {
        /// The HTTP status, or `None` if the beacon node did not respond.
        status: Option<u16>,
    },
    /// A signer, validator client or peer should have supplied a signature, but never did.
    Unsigned,
    /// A block was built without builder bids, which may have cost fees. The field says why the bids were lost.
    Bids(LostBids),
    /// A block did not pay its fees in full.
    Fees(FeeLoss),
    /// An actual duty, as opposed to a readiness test, showed that the component is not ready for Gloas.
    Gloas(Vec<Gap>),
}

/// Why a duty was missed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Miss {
    /// The duty engine reported why the duty was missed. Holds the code of that `Reason`.
    Reason(String),
    /// The duty got stuck at this step.
    Stalled(Stall),
    /// The duty's result was published, but not included on the chain.
    LeftOut,
    /// The block was published late, this many milliseconds into its slot.
    Late(i64),
    /// Too few nodes were connected during the duty's slot.
    TooFewNodes,
    /// This node never saw the duty. The miss is known only from the node's record of on-chain rewards.
    Unseen,
}

/// What was wrong with a beacon node's block.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum BuildFault {
    /// The beacon node returned an error, or did not respond.
    NoBlock,
    /// The block took too long to build: this many milliseconds.
    Slow(i64),
    /// The block has no transactions.
    Empty,
    /// The block has the wrong fee recipient.
    FeeRecipient,
}

/// Why a block was built without bids from the node's configured builders.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum LostBids {
    /// Too few nodes signed the bid requests for the named builders.
    Unsigned(Vec<String>),
    /// The beacon node returned a usable block only when the request listed no builders, so the block was built without their bids.
    Spoiled,
}

/// How a block's fees were lost.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum FeeLoss {
    /// The fees went to a different address.
    Diverted,
    /// The block paid much less than a locally built one would have.
    Underpaid,
    /// The block earned no fees: it has no transactions, or the chain continued without its payload.
    Missing,
    /// The named builder paid less than it promised.
    BrokenPromise(String),
}

/// A component's latest attempt at one kind of work.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Attempt {
    /// The component that attempted `work`, such as a beacon node or a signer.
    #[serde(rename = "party")]
    pub component: Component,
    /// What was attempted.
    pub work: Work,
    /// The slot of the duty that the attempt belongs to.
    pub slot: Slot,
    /// How the attempt failed, or `None` if it succeeded.
    pub fault: Option<Fault>,
    /// The number of consecutive failures before this attempt.
    pub failures_before: u8,
    /// True if the failure was cleared, either by the operator or because the component was removed.
    pub is_dismissed: bool,
}

impl Attempt {
    /// Returns true if this failure should be reported to the operator. Frequent duties must fail several times in a row, because even a
    /// healthy cluster misses one occasionally.
    pub fn is_failure(&self) -> bool {
        let tolerated = match self.work {
            Work::Duty(DutyKind::SyncMessage) => 5,
            Work::Duty(DutyKind::PayloadAttestation | DutyKind::Aggregator | DutyKind::SyncContribution) => 2,
            _ => 0,
        };
        self.has_open_fault() && self.failures_before >= tolerated
    }

    /// Returns true if this attempt failed and the failure still stands. It is cleared when the operator dismisses it, or when the failed
    /// component is removed.
    pub fn has_open_fault(&self) -> bool {
        self.fault.is_some() && !self.is_dismissed
    }
}

/// The latest attempt of each component at each kind of work.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Attempts(Vec<Attempt>);

impl Attempts {
    /// Restores the attempts that an earlier run stored: whether each component, such as a beacon node or a signer, last succeeded or
    /// failed at each kind of work.
    ///
    /// Attempts after slot `last` are dropped. They come from a wrong clock, and would cause real attempts to be ignored as older.
    pub fn restore(stored: Vec<Attempt>, last: Slot) -> Attempts {
        let mut attempts = Attempts::default();
        for attempt in stored.into_iter().take(MOST_ATTEMPTS) {
            if attempt.slot <= last && attempts.latest(&attempt.component, &attempt.work).is_none() {
                attempts.0.push(attempt);
            }
        }
        attempts
    }

    /// All attempts, as they are stored.
    pub fn all(&self) -> &[Attempt] {
        &self.0
    }

    /// Returns the failures to report to the operator, from each component's latest attempt at each kind of work.
    pub fn failures(&self) -> impl Iterator<Item = &Attempt> {
        self.0.iter().filter(|attempt| attempt.is_failure())
    }

    /// Returns the component's latest attempt at this kind of work.
    pub fn latest(&self, component: &Component, work: &Work) -> Option<&Attempt> {
        self.0.iter().find(|attempt| attempt.component == *component && attempt.work == *work)
    }

    /// Records the result of an attempt. It overwrites a result for the same slot, and is ignored if a later slot already has one.
    pub fn note(&mut self, component: Component, work: Work, slot: Slot, fault: Option<Fault>) {
        let Some(latest) = self.0.iter_mut().find(|known| known.component == component && known.work == work)
        else {
            if self.0.len() >= MOST_ATTEMPTS {
                self.0.sort_by_key(|attempt| (attempt.is_failure(), attempt.slot));
                self.0.remove(0);
            }
            self.0.push(Attempt { component, work, slot, fault, failures_before: 0, is_dismissed: false });
            return;
        };
        if slot < latest.slot {
            return;
        }

        if slot > latest.slot {
            latest.failures_before =
                if latest.has_open_fault() { latest.failures_before.saturating_add(1) } else { 0 };
            latest.is_dismissed = false;
            latest.slot = slot;
        }
        latest.fault = fault;
    }

    /// Dismisses the failures that match `applies`. A component's next failure counts again.
    pub fn dismiss(&mut self, applies: impl Fn(&Attempt) -> bool) {
        for attempt in &mut self.0 {
            if attempt.fault.is_some() && applies(attempt) {
                attempt.is_dismissed = true;
            }
        }
    }

    /// Returns the latest slot in which this node's signer or validator client failed to sign. Only counts failures that the operator has
    /// since dismissed as fixed, or whose component was removed. The slot is reported to peers, which then clear their own record of that
    /// failure.
    pub fn repaired_slot(&self) -> Option<Slot> {
        self.0
            .iter()
            .filter(|attempt| matches!(attempt.component, Component::Signer(_) | Component::ValidatorClient))
            .filter(|attempt| attempt.fault == Some(Fault::Unsigned) && attempt.is_dismissed)
            .map(|attempt| attempt.slot)
            .max()
    }
}

fn write_kind<S: Serializer>(kind: &DutyKind, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(kind.name())
}

fn read_kind<'de, D: Deserializer<'de>>(deserializer: D) -> Result<DutyKind, D::Error> {
    let name = String::deserialize(deserializer)?;
    DutyKind::ALL
        .into_iter()
        .find(|kind| kind.name() == name)
        .ok_or_else(|| D::Error::custom("unknown duty type"))
}
