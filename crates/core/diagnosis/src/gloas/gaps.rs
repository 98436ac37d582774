//! A *gap* is a condition for earning under Gloas that a party is not known to meet (docs/operate/gloas.md).

use eth::{Address, Epoch, PublicKeyBytes};
use serde::{Deserialize, Serialize};

/// A program on which a node's blocks depend. The numbers are positions of bits in the peer information, so they never change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Component {
    /// A beacon node, also a fallback or a spare.
    BeaconNode = 0,
    /// An external validator client.
    ValidatorClient = 1,
    /// A remote signer.
    RemoteSigner = 2,
    /// A builder or a relay that the node asks for bids.
    Builder = 3,
    /// The execution client through which the node checks promises.
    ExecutionClient = 4,
}

impl Component {
    const ALL: [Component; 5] = [
        Component::BeaconNode,
        Component::ValidatorClient,
        Component::RemoteSigner,
        Component::Builder,
        Component::ExecutionClient,
    ];

    /// Its name within a sentence.
    pub fn name(self) -> &'static str {
        match self {
            Component::BeaconNode => "beacon node",
            Component::ValidatorClient => "validator client",
            Component::RemoteSigner => "remote signer",
            Component::Builder => "builder",
            Component::ExecutionClient => "execution client",
        }
    }
}

/// What the evidence says of a condition. The number is added to the position of the party's bit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Grade {
    /// The party does not meet the condition.
    Unmet = 0,
    /// The party hangs or answers nonsense, so there is no evidence.
    Unknown = 16,
}

/// A condition that is unmet or unknown. It reaches alerts, so it never holds a party's own words.
///
/// Gaps that real duties have shown are stored, so the variants keep their names.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Gap {
    /// The validator client has the first fee recipient in place of the second.
    ClientFeeRecipient(Address, Address),
    /// The validator client has the first gas limit in place of the second.
    ClientGasLimit(u64, u64),
    /// The validator client has signed no preferences for its latest proposal.
    ClientSignsNoPreferences,
    /// The validator client has signed no requests to these builders.
    ClientSignsNoRequests(Vec<String>),
    /// The validator client's preparations or registrations cannot be read.
    ClientUnreadable,
    /// The validator client has sent no fee recipient.
    ClientSilent,
    /// This remote signer refuses these kinds of messages.
    SignerRefuses(String, Vec<String>),
    /// This remote signer, or a proxy before it, refuses a request of a payload's size.
    SignerLimitsSize(String),
    /// This remote signer cannot be tested.
    SignerUntested(String, TestResponse),
    /// This beacon node has not scheduled Gloas for this epoch.
    BeaconNodeLacksFork(String, Epoch),
    /// This beacon node lacks these routes.
    BeaconNodeLacksRoutes(String, Vec<String>),
    /// This beacon node refuses an empty list of proposer preferences.
    BeaconNodeRefusesTest(String),
    /// This beacon node cannot be tested.
    BeaconNodeUntested(String, TestResponse),
    /// This builder has no real address, although the chain is this public network.
    BuilderWithoutAddress(String, String),
    /// This builder does not tell its status.
    BuilderSilent(String),
    /// These builders have won none of so many blocks.
    BuildersNeverWin(Vec<String>, usize),
    /// This key of this builder is no active builder on the chain.
    BuilderKeyInactive(String, PublicKeyBytes),
    /// No beacon node lists the chain's builders, so the keys of this one are untested.
    BuilderKeysNotServed(String),
    /// The beacon nodes' lists are unusable, so the keys of this builder are untested.
    BuilderKeysUnusable(String),
    /// The cluster trusts promises, and this node has no execution client to check them.
    NoExecutionClient,
    /// This execution client cannot check promises.
    ExecutionClient(String, ExecutionProblem),
}

/// An answer that proves nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum TestResponse {
    /// None has come.
    Nothing,
    /// It has this HTTP status.
    Status(u16),
    /// It cannot be read.
    Unusable,
}

/// Why an execution client cannot check promises.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ExecutionProblem {
    /// It refuses to tell a balance.
    Refuses,
    /// It is not on the network with this name.
    NotOn(String),
    /// It gives no usable answer.
    Untested,
}

impl Gap {
    /// Who has to meet the condition.
    pub fn component(&self) -> Component {
        match self {
            Gap::ClientFeeRecipient(..)
            | Gap::ClientGasLimit(..)
            | Gap::ClientSignsNoPreferences
            | Gap::ClientSignsNoRequests(..)
            | Gap::ClientUnreadable
            | Gap::ClientSilent => Component::ValidatorClient,
            Gap::SignerRefuses(..) | Gap::SignerLimitsSize(_) | Gap::SignerUntested(..) => {
                Component::RemoteSigner
            }
            Gap::BeaconNodeLacksFork(..)
            | Gap::BeaconNodeRefusesTest(_)
            | Gap::BeaconNodeLacksRoutes(..)
            | Gap::BeaconNodeUntested(..) => Component::BeaconNode,
            Gap::BuilderWithoutAddress(..)
            | Gap::BuilderSilent(..)
            | Gap::BuildersNeverWin(..)
            | Gap::BuilderKeyInactive(..)
            | Gap::BuilderKeysNotServed(..)
            | Gap::BuilderKeysUnusable(..) => Component::Builder,
            Gap::NoExecutionClient | Gap::ExecutionClient(..) => Component::ExecutionClient,
        }
    }

    /// Whether a party that is ready may have this gap for good. The operator could not end an alert about it.
    pub fn is_inconclusive(&self) -> bool {
        matches!(self, Gap::BeaconNodeRefusesTest(_))
    }

    /// Whether it says all that the other gap does.
    pub(crate) fn covers(&self, other: &Gap) -> bool {
        match (self, other) {
            (Gap::SignerRefuses(name, kinds), Gap::SignerRefuses(other_name, others)) => {
                name == other_name && others.iter().all(|kind| kinds.contains(kind))
            }
            _ => self == other,
        }
    }

    /// What the evidence says.
    pub fn grade(&self) -> Grade {
        match self {
            Gap::ClientUnreadable
            | Gap::ClientSilent
            | Gap::SignerUntested(..)
            | Gap::BeaconNodeUntested(..)
            | Gap::BeaconNodeRefusesTest(_)
            | Gap::BuilderSilent(_)
            | Gap::BuilderKeysNotServed(_)
            | Gap::BuilderKeysUnusable(_)
            | Gap::ExecutionClient(_, ExecutionProblem::Untested) => Grade::Unknown,
            _ => Grade::Unmet,
        }
    }
}

/// The parties and grades of a node's gaps, as bits. Peers learn only this, and no address or text.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct GapKinds(pub u32);

impl GapKinds {
    /// The kinds of these gaps.
    pub fn of(gaps: &[Gap]) -> GapKinds {
        GapKinds(gaps.iter().fold(0, |bits, gap| bits | bit(gap.component(), gap.grade())))
    }

    /// Every kind that this release knows, the unmet ones first.
    pub(crate) fn all() -> impl Iterator<Item = (Component, Grade)> {
        [Grade::Unmet, Grade::Unknown]
            .into_iter()
            .flat_map(|grade| Component::ALL.map(|component| (component, grade)))
    }

    pub(crate) fn has(self, component: Component, grade: Grade) -> bool {
        self.0 & bit(component, grade) != 0
    }
}

fn bit(component: Component, grade: Grade) -> u32 {
    1 << (component as u32 + grade as u32)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_kind_of_gap_keeps_its_bit_on_the_wire() {
        let unmet = Component::ALL.map(|component| bit(component, Grade::Unmet));
        assert_eq!(unmet, [1, 2, 4, 8, 16]);
        let gaps = [
            Gap::SignerUntested(String::new(), TestResponse::Nothing),
            Gap::BeaconNodeLacksFork(String::new(), Epoch(1)),
        ];
        assert_eq!(GapKinds::of(&gaps), GapKinds(0x4_0001));
    }
}
