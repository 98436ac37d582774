//! Remembers whether each component, such as a beacon node or a signer, last succeeded or failed at each task, such as building or signing
//! a block.
//!
//! A validator proposes only about every 140 days, so the passing of time does not show that a block production fault is fixed. A failure
//! stays until the component succeeds or is removed, or the operator dismisses the failure. This affects only the problems shown to the
//! operator, never duties or readiness.
//!
//! The node stores the attempts as JSON, so the serialized names of fields and variants must never change.

#[cfg(test)]
mod tests;

use duty::DutyKind;
use eth::Slot;
use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::forks::Gap;
use crate::history::Stall;

/// The maximum number of stored success or failure records. There is one for each component and task, such as a beacon node building a
/// block. A ten-node cluster with all its components has fewer than 200.
const MOST_ATTEMPTS: usize = 1_024;

/// A part of the system whose successes and failures are recorded, such as a beacon node or a signer. Components are identified by name,
/// because their positions in the configuration can change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Component {
    /// The cluster as a whole. Used for results that are not attributed to any one node, such as whether a duty was completed or missed.
    Cluster,
    BeaconNode(String),
    /// This node's keystores, or one of its remote signers. Holds the display name: "this node's keystores", or "the remote signer"
    /// followed by its address.
    Signer(String),
    ValidatorClient,
    Peer(String),
    Builder(String),
    /// The names of all of this node's configured builders, treated as one component. A failure of this component means that a block was
    /// built without bids from some of them.
    Builders(Vec<String>),
}

/// A task that a beacon node, signer or other `Component` can succeed or fail at, such as building or publishing a block. The latest result
/// is kept for each pair of component and task.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Work {
    /// The task that a beacon node, signer or other component performs for a duty of the given kind. For a block proposal, for example, a
    /// beacon node's task is to build the block, and a signer's task is to sign it.
    Duty(#[serde(serialize_with = "write_kind", deserialize_with = "read_kind")] DutyKind),
    /// A beacon node's task of publishing a signed block or execution payload. The duty kind says which of the two.
    Publishing(#[serde(serialize_with = "write_kind", deserialize_with = "read_kind")] DutyKind),
    /// A remote signer's task of signing one of the message types that Gloas adds or changes. Holds the name of the type, such as "proposer
    /// preferences".
    Message(String),
    Bids,
    /// Paying a proposed block's fees to the validator's fee recipient. This counts as failed if the recipient did not get them in full.
    Fees,
}

/// How a component, such as a beacon node or a signer, failed at a task, such as building or signing a block.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Fault {
    /// The duty was missed: its result is not on the chain. The field says why.
    Missed(Miss),
    /// A beacon node failed to build a block, was too slow, or built one that was empty or had the wrong fee recipient.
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
    /// The validator's fee recipient did not get the full fees for a proposed block.
    Fees(FeeLoss),
    /// A real duty showed that a component, such as a signer or validator client, is not ready for the Gloas fork. Holds the requirements
    /// that it failed.
    Gloas(Vec<Gap>),
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Miss {
    /// The duty engine, which runs this node's validator duties, reported why the duty was missed. Holds that reason's string identifier,
    /// from `Reason::code`.
    Reason(String),
    /// The duty never finished. Holds the step that it was waiting for, such as consensus or the peers' signatures.
    Stalled(Stall),
    /// The duty's result was published, but not included on the chain.
    LeftOut,
    /// The cluster signed a builder's block, but an MEV relay did not publish it.
    AtRelay,
    /// The block was published late, this many milliseconds into its slot.
    Late(i64),
    TooFewNodes,
    /// Too few nodes were online, because these operators were away.
    NodesAway(String),
    /// This node has no record of working on the duty, for example because it was not running. It learnt of the miss only later, from the
    /// validator's on-chain rewards.
    Unseen,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum BuildFault {
    /// The beacon node returned an error, or did not respond.
    NoBlock,
    /// The block took too long to build: this many milliseconds.
    Slow(i64),
    /// The block has no transactions, so it earns no fees. This counts as a fault only on networks that always have transactions.
    Empty,
    FeeRecipient,
}

/// Why a block was built without bids from the node's configured builders.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum LostBids {
    /// Too few cluster nodes signed the bid requests to some builders. Each request needs the proposer's signature, and so a threshold of
    /// partial signatures. Holds the names of those builders.
    Unsigned(Vec<String>),
    /// The block request that named the configured builders went wrong, so the node sent its beacon node a second request without builders.
    /// The first request failed, was too slow, or returned a bid that pays only by a promise that the cluster does not trust.
    Spoiled,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum FeeLoss {
    /// The fees went to an address other than the validator's fee recipient.
    Diverted,
    /// The block paid much less than a locally built one would have.
    Underpaid,
    /// The block earned no fees: it has no transactions, or the chain continued without its payload.
    Missing,
    /// The named builder paid less than it promised.
    BrokenPromise(String),
}

/// The result of the latest attempt by one component, such as a beacon node, at one task, such as building a block.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Attempt {
    #[serde(rename = "party")]
    pub component: Component,
    /// The task that the component attempted, such as building or publishing a block.
    pub work: Work,
    /// The slot of the duty that this attempt was part of, such as the slot of the block that a beacon node was asked to build.
    pub slot: Slot,
    /// How the attempt failed, or `None` if it succeeded.
    pub fault: Option<Fault>,
    /// How many times in a row `component` had failed at `work` just before this attempt.
    pub failures_before: u8,
    /// True if `fault` is no longer reported, because the operator dismissed it or `component` is no longer in use.
    pub is_dismissed: bool,
}

impl Attempt {
    /// Returns true if this attempt failed, and the failure should be reported to the operator. Dismissed failures are not reported. Sync
    /// committee duties, aggregations and payload attestations must fail several times in a row, because even a healthy cluster misses one
    /// occasionally.
    pub fn is_failure(&self) -> bool {
        let tolerated = match self.work {
            Work::Duty(DutyKind::SyncMessage) => 5,
            Work::Duty(DutyKind::PayloadAttestation | DutyKind::Aggregator | DutyKind::SyncContribution) => 2,
            _ => 0,
        };
        self.has_open_fault() && self.failures_before >= tolerated
    }

    /// Returns true if this attempt failed and the failure has not been dismissed.
    ///
    /// The operator can dismiss a failure. A failure is also dismissed when the component that failed, such as a beacon node, is no longer
    /// in use.
    pub fn has_open_fault(&self) -> bool {
        self.fault.is_some() && !self.is_dismissed
    }
}

/// The latest success or failure of each component, such as a beacon node or a signer, at each task, such as building or signing a block.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Attempts(Vec<Attempt>);

impl Attempts {
    /// Restores the results that were saved before a restart. Each records whether a component, such as a beacon node, succeeded at a task,
    /// such as building a block.
    ///
    /// Results for slots after `last` are dropped. They come from a wrong clock, and would make new results look outdated.
    pub fn restore(stored: Vec<Attempt>, last: Slot) -> Attempts {
        let mut attempts = Attempts::default();
        for attempt in stored.into_iter().take(MOST_ATTEMPTS) {
            if attempt.slot <= last && attempts.latest(&attempt.component, &attempt.work).is_none() {
                attempts.0.push(attempt);
            }
        }
        attempts
    }

    /// Returns the latest result, successful or not, for each component and task, such as a beacon node building a block.
    pub fn all(&self) -> &[Attempt] {
        &self.0
    }

    /// Returns the failed attempts to report to the operator, such as a beacon node's failure to build its latest block.
    ///
    /// Omits failures that the operator has dismissed, and failures of components that are no longer in use. Sync committee duties,
    /// aggregations and payload attestations must fail several times in a row, because even a healthy cluster misses one occasionally.
    pub fn failures(&self) -> impl Iterator<Item = &Attempt> {
        self.0.iter().filter(|attempt| attempt.is_failure())
    }

    pub fn latest(&self, component: &Component, work: &Work) -> Option<&Attempt> {
        self.0.iter().find(|attempt| attempt.component == *component && attempt.work == *work)
    }

    /// Records whether `component` succeeded at `work` in `slot`, such as a beacon node at building a block. `fault` is `None` for a
    /// success.
    ///
    /// Only one result is kept for each pair of `component` and `work`. The new result replaces it, unless the stored one is from a later
    /// slot.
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

    /// Marks the failed attempts that match `applies` as dismissed, so that they are no longer reported to the operator. The dismissal does
    /// not cover failures in later slots.
    pub fn dismiss(&mut self, applies: impl Fn(&Attempt) -> bool) {
        for attempt in &mut self.0 {
            if attempt.fault.is_some() && applies(attempt) {
                attempt.is_dismissed = true;
            }
        }
    }

    /// Returns the slot of the latest signing failure that this node's operator has dealt with, by marking it as fixed or by removing the
    /// signer or validator client that failed.
    ///
    /// The slot is sent to the peers, so that they stop warning their own operators about this node's signing failures up to that slot.
    pub fn repaired_slot(&self) -> Option<Slot> {
        self.0
            .iter()
            .filter(|attempt| matches!(attempt.component, Component::Signer(_) | Component::ValidatorClient))
            .filter(|attempt| attempt.fault == Some(Fault::Unsigned) && attempt.is_dismissed)
            .map(|attempt| attempt.slot)
            .max()
    }
}

/// Returns the component and the task under which a builder's response to the cluster's preferences is kept.
pub fn builder_preferences(builder: String) -> (Component, Work) {
    (Component::Builder(builder), Work::Message("preferences".to_owned()))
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
