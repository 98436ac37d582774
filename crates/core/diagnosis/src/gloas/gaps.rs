//! Defines Gloas readiness gaps. A *gap* is a requirement for earning under Gloas that a component is not known to meet
//! (docs/operate/gloas.md).

use eth::{Address, Epoch, PublicKeyBytes};
use serde::{Deserialize, Serialize};

/// A program that a node's block proposals depend on. The discriminants are bit positions in the peer info, so they must never change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Component {
    /// A beacon node in any role: main, fallback, or spare (used only while too few others are usable).
    BeaconNode = 0,
    /// An external validator client.
    ValidatorClient = 1,
    /// A remote signer.
    RemoteSigner = 2,
    /// A builder or relay from which the node requests bids.
    Builder = 3,
    /// The execution client with which the node verifies builders' promised payments.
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

    /// Returns the component's name for use within a sentence.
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

/// Whether a component, such as a beacon node or a signer, is known to fail a Gloas requirement, or could not be tested.
///
/// The discriminants are offsets into the `GapKinds` bit set. The bit index for a `Component` with a given grade is the sum of their two
/// discriminants.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Grade {
    /// The component does not meet the requirement.
    Unmet = 0,
    /// The component hangs or returns an unusable response, so there is no evidence either way.
    Unknown = 16,
}

/// A Gloas requirement that is unmet or could not be tested. Gaps appear in alerts, so they never contain text from a component's response.
///
/// Gaps revealed by real duties are stored on disk, so the variant names must not change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Gap {
    /// The validator client uses the wrong fee recipient. The fields are the actual address and the expected one.
    ClientFeeRecipient(Address, Address),
    /// The validator client uses the wrong gas limit. The fields are the actual limit and the expected one.
    ClientGasLimit(u64, u64),
    /// The validator client did not sign proposer preferences for its latest proposal.
    ClientSignsNoPreferences,
    /// The validator client did not sign bid requests for these builders.
    ClientSignsNoRequests(Vec<String>),
    /// Phalanx could not parse the validator client's proposer preparations (`prepare_beacon_proposer`) or builder registrations.
    ClientUnreadable,
    /// The validator client has sent no fee recipient.
    ClientSilent,
    /// This remote signer refuses these kinds of messages.
    SignerRefuses(String, Vec<String>),
    /// This remote signer, or a proxy in front of it, rejects requests as large as a payload.
    SignerLimitsSize(String),
    /// This remote signer cannot be tested.
    SignerUntested(String, TestResponse),
    /// This beacon node has not scheduled Gloas for this epoch.
    BeaconNodeLacksFork(String, Epoch),
    /// This beacon node does not serve these API routes.
    BeaconNodeLacksRoutes(String, Vec<String>),
    /// This beacon node rejected a test request with an empty list of proposer preferences, which may mean that it does not have that
    /// endpoint.
    BeaconNodeRefusesTest(String),
    /// This beacon node cannot be tested.
    BeaconNodeUntested(String, TestResponse),
    /// A builder has only a placeholder URL, although the cluster runs on a public network. The fields are the builder's name and the
    /// network's name.
    BuilderWithoutAddress(String, String),
    /// This builder does not respond to status requests.
    BuilderSilent(String),
    /// These builders won none of the given number of recent blocks.
    BuildersNeverWin(Vec<String>, usize),
    /// This builder's listed key does not belong to an active builder on the chain.
    BuilderKeyInactive(String, PublicKeyBytes),
    /// No beacon node serves the chain's builder list, so this builder's keys are untested.
    BuilderKeysNotServed(String),
    /// The beacon nodes returned no usable list of the builders on the chain, so this builder's configured keys could not be checked
    /// against it.
    BuilderKeysUnusable(String),
    /// The cluster trusts builders' promised payments, but this node has no execution client to verify them.
    NoExecutionClient,
    /// This execution client cannot verify builders' promised payments.
    ExecutionClient(String, ExecutionProblem),
}

/// An inconclusive response to a Gloas readiness test.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum TestResponse {
    /// No response arrived.
    Nothing,
    /// The response had this HTTP status.
    Status(u16),
    /// The response could not be parsed.
    Unusable,
}

/// Why an execution client cannot verify builders' promised payments.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ExecutionProblem {
    /// The execution client rejects balance queries.
    Refuses,
    /// The execution client is not on the named network.
    NotOn(String),
    /// The execution client gives no usable response.
    Untested,
}

impl Gap {
    /// Returns the component that must meet the requirement.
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

    /// Returns true if this failed Gloas readiness test may be a false alarm. That applies to a beacon node that rejects the empty test
    /// request, which it may do even if it supports Gloas. The operator could never clear an alert about it.
    pub fn is_inconclusive(&self) -> bool {
        matches!(self, Gap::BeaconNodeRefusesTest(_))
    }

    /// Returns true if this gap already reports everything that `other` does.
    pub(crate) fn covers(&self, other: &Gap) -> bool {
        match (self, other) {
            (Gap::SignerRefuses(name, kinds), Gap::SignerRefuses(other_name, others)) => {
                name == other_name && others.iter().all(|kind| kinds.contains(kind))
            }
            _ => self == other,
        }
    }

    /// Returns whether the requirement is known to be unmet, or just untested.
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

/// A bit set that says which of a node's components are not ready for Gloas, and which could not be tested. Peers learn only this, never an
/// address or any text.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct GapKinds(pub u32);

impl GapKinds {
    /// The kinds of these gaps.
    pub fn of(gaps: &[Gap]) -> GapKinds {
        GapKinds(gaps.iter().fold(0, |bits, gap| bits | bit(gap.component(), gap.grade())))
    }

    /// Returns every kind of Gloas readiness problem that this release knows: each component (beacon node, builder and so on), paired with
    /// each grade (not ready, or untested). The pairs with `Grade::Unmet` come first.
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
