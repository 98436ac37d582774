//! The result of each party's latest attempt at each kind of work.
//!
//! One validator proposes about every 140 days, so time says nothing about a fault on a block's way. A failure stays until the party
//! succeeds, the party is removed, or the operator dismisses the failure. Only findings depend on it: no duty does, and no readiness.
//!
//! The node stores the attempts as JSON, so the names of fields and variants never change.

#[cfg(test)]
mod tests;

use duty::DutyKind;
use eth::Slot;
use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::gloas::Gap;
use crate::history::Stall;

/// The most attempts that are kept. A cluster of ten with all its parties has fewer than 200.
const MOST_ATTEMPTS: usize = 1_024;

/// Who has made an attempt. Parties go by their names, because their positions change with the settings.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Component {
    /// All nodes together.
    Cluster,
    /// One of this node's beacon nodes.
    BeaconNode(String),
    /// This node's keystores, or one of its remote signers.
    Signer(String),
    /// This node's validator client.
    ValidatorClient,
    /// A node of the cluster.
    Peer(String),
    /// A builder that this node asks.
    Builder(String),
    /// All builders that this node asks.
    Builders(Vec<String>),
}

/// What a party has attempted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Work {
    /// Its part of a duty.
    Duty(#[serde(serialize_with = "write_kind", deserialize_with = "read_kind")] DutyKind),
    /// To publish a block or a payload.
    Publishing(#[serde(serialize_with = "write_kind", deserialize_with = "read_kind")] DutyKind),
    /// To sign this kind of message under Gloas.
    Message(String),
    /// To bid for a block.
    Bids,
    /// To pay a block's fees.
    Fees,
}

/// How an attempt has failed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Fault {
    /// The chain lacks the duty.
    Missed(Miss),
    /// A beacon node has built no good block.
    Building(BuildFault),
    /// A beacon node has not accepted a block or a payload.
    Publishing {
        /// The HTTP status, if it has responded.
        status: Option<u16>,
    },
    /// The party's signature was due, and has not come.
    Unsigned,
    /// A block was built without the builders' bids.
    Bids(LostBids),
    /// A block has not paid its fees in full.
    Fees(FeeLoss),
    /// A real duty has shown that the party is not ready for Gloas.
    Gloas(Vec<Gap>),
}

/// Why the chain lacks a duty.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Miss {
    /// The engine has named the reason with this code.
    Reason(String),
    /// The duty has not passed this step.
    Stalled(Stall),
    /// It was published.
    LeftOut,
    /// The block was published only so many milliseconds into its slot.
    Late(i64),
    /// Too few nodes were connected in its slot.
    TooFewNodes,
    /// Only the accounts show the loss.
    Unseen,
}

/// What was wrong with a beacon node's block.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum BuildFault {
    /// The beacon node has answered with an error, or not at all.
    NoBlock,
    /// It has taken so many milliseconds.
    Slow(i64),
    /// The block has no transactions.
    Empty,
    /// The block pays another address.
    FeeRecipient,
}

/// Why a block was built without the bids of builders that the node should ask.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum LostBids {
    /// Too few nodes had signed the requests to the builders with these names.
    Unsigned(Vec<String>),
    /// The beacon node gave a usable block only when the request named no builder.
    Spoiled,
}

/// How a block's fees were lost.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum FeeLoss {
    /// They have gone to another address.
    Diverted,
    /// The block has paid much less than this node's own would have.
    Underpaid,
    /// The block has no transactions, or the chain has gone on without its payload.
    Missing,
    /// The builder with this name has paid less than it promised.
    BrokenPromise(String),
}

/// A party's latest attempt at one kind of work.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Attempt {
    /// Who has made it.
    #[serde(rename = "party")]
    pub component: Component,
    /// What was attempted.
    pub work: Work,
    /// The slot of its duty.
    pub slot: Slot,
    /// `None` if it has succeeded.
    pub fault: Option<Fault>,
    /// How many attempts in a row had failed before it.
    pub failures_before: u8,
    /// Whether the operator's word or the party's removal has ended the failure.
    pub is_dismissed: bool,
}

impl Attempt {
    /// Whether the operator has to know of it. A healthy cluster loses single duties of the frequent kinds.
    pub fn is_failure(&self) -> bool {
        let tolerated = match self.work {
            Work::Duty(DutyKind::SyncMessage) => 5,
            Work::Duty(DutyKind::PayloadAttestation | DutyKind::Aggregator | DutyKind::SyncContribution) => 2,
            _ => 0,
        };
        self.has_open_fault() && self.failures_before >= tolerated
    }

    /// Whether it has failed, and nothing has ended that.
    pub fn has_open_fault(&self) -> bool {
        self.fault.is_some() && !self.is_dismissed
    }
}

/// The latest attempts of all parties.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Attempts(Vec<Attempt>);

impl Attempts {
    /// Takes what an earlier run has stored. An attempt after `last` comes of a wrong clock, and would hide all real ones.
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

    /// The attempts of which the operator has to know.
    pub fn failures(&self) -> impl Iterator<Item = &Attempt> {
        self.0.iter().filter(|attempt| attempt.is_failure())
    }

    /// The party's latest attempt at this work.
    pub fn latest(&self, component: &Component, work: &Work) -> Option<&Attempt> {
        self.0.iter().find(|attempt| attempt.component == *component && attempt.work == *work)
    }

    /// Takes a result. It corrects an earlier one of the same slot, and does not count if a later slot has one.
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

    /// Ends the failures to which this applies. The party's next failure counts again.
    pub fn dismiss(&mut self, applies: impl Fn(&Attempt) -> bool) {
        for attempt in &mut self.0 {
            if attempt.fault.is_some() && applies(attempt) {
                attempt.is_dismissed = true;
            }
        }
    }

    /// The latest slot for which this node's missing signature is dismissed. The peers then dismiss it too.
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
