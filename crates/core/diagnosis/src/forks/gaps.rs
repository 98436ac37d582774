//! Defines fork readiness gaps. A *gap* is a failed or inconclusive test of a program that the node relies on, such as a beacon node or a
//! signer. It may cost blocks or fees after a fork (docs/operate/gloas.md).

use eth::{Address, Epoch, Fork, PublicKeyBytes};
use serde::{Deserialize, Serialize};

/// A program that a node's block proposals depend on. The discriminants are bit positions in the `GapKinds` bit set that nodes send to
/// their peers, so they must never change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Component {
    /// Any of the node's beacon nodes, including its backup ones.
    BeaconNode = 0,
    ValidatorClient = 1,
    /// An external signing service, such as Web3Signer, that holds key shares for this node.
    RemoteSigner = 2,
    Builder = 3,
    /// The execution client that the node queries to check that builders really paid what their bids promised.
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

    /// Returns the lower-case name of this kind of program, such as "beacon node", for use within a sentence.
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

/// Why a component, such as a beacon node, does not count as ready for a fork: it failed a requirement, or could not be tested.
///
/// The discriminants are bit offsets in the `GapKinds` bit set. Each grade has a range of 16 bits, with one bit per `Component`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Grade {
    /// The component, such as a beacon node, is known to fail a requirement of a fork.
    Unmet = 0,
    /// It is unknown whether the component meets the requirement, because it hung or returned an unusable response.
    Unknown = 16,
}

/// A requirement of a fork that is unmet or could not be tested. Gaps appear in alerts, so the only text from a component's response
/// is the reason for a refusal, without URLs or secrets.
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
    /// The validator client did not sign the bid requests for the named builders. From Gloas on, a proposer must sign each request to
    /// authenticate itself to the builder.
    ClientSignsNoRequests(Vec<String>),
    /// Phalanx could not parse the validator client's proposer preparations (`prepare_beacon_proposer`) or builder registrations.
    ClientUnreadable,
    /// The validator client has not sent this node any fee recipient, although its validators have been active for several epochs.
    ///
    /// To count as ready for Gloas, the client must use the cluster's fee recipient. The node cannot check that until the client sends one.
    ClientSilent,
    /// A remote signer refuses to sign some kinds of a fork's messages. The fields are the signer's name, the names of those kinds, and
    /// the fork.
    SignerRefuses(String, Vec<String>, #[serde(default = "stored_without_fork")] Fork),
    /// This remote signer, or a proxy in front of it, rejects requests as large as a payload.
    SignerLimitsSize(String),
    /// The test of whether a remote signer can sign a fork's messages was inconclusive. The fields are the signer's name and its response.
    SignerUntested(String, TestResponse),
    /// This beacon node has not scheduled this fork for this epoch.
    BeaconNodeLacksFork(String, Fork, Epoch),
    /// This beacon node does not serve these API routes.
    BeaconNodeLacksRoutes(String, Vec<String>),
    /// This beacon node rejected a test request with an empty list of proposer preferences, which may mean that it does not have that
    /// endpoint.
    BeaconNodeRefusesTest(String),
    /// This beacon node has refused the cluster's proposer preferences, for this reason.
    BeaconNodeRefusesPreferences(String, String),
    /// The cluster has signed the first gas limit, because too few nodes know that the network has scheduled the second.
    GasScheduleUnshared(u64, u64),
    /// The test of whether a beacon node supports a fork was inconclusive. The fields are the beacon node's name and its response.
    BeaconNodeUntested(String, TestResponse),
    /// The cluster runs on a public network, but a builder's URL is invalid or uses a reserved domain such as `.example`. The fields are
    /// the builder's name and the network's name.
    BuilderWithoutAddress(String, String),
    /// The builder, or the beacon node on the way to it, has refused the cluster's preferences. The fields are both names and the reason.
    BuilderRefusesPreferences(String, String, String),
    /// This builder does not respond to status requests.
    BuilderSilent(String),
    /// Some configured builders won none of the cluster's latest block proposals. The fields are those builders' names and the number of
    /// blocks examined.
    BuildersNeverWin(Vec<String>, usize),
    /// A public key that is configured for a builder does not belong to an active builder on the chain. The fields are the builder's name
    /// and that key.
    BuilderKeyInactive(String, PublicKeyBytes),
    /// The public keys configured for the named builder could not be checked against the builders registered on chain, because no beacon
    /// node serves that registry.
    BuilderKeysNotServed(String),
    /// The public keys that the cluster lists for this builder could not be checked, because the beacon nodes returned no usable list of
    /// on-chain builders. Holds the builder's name.
    BuilderKeysUnusable(String),
    /// The cluster trusts some builders' promised payments, but this node has no execution client configured. The chain does not enforce
    /// such a promise, so the node needs an execution client to check afterwards that the payment arrived.
    NoExecutionClient,
    /// The node cannot use its execution client to check that builders make the payments promised in their bids. The fields are the
    /// client's address, for display, and the reason.
    ExecutionClient(String, ExecutionProblem),
}

/// What came back from a readiness test, when the outcome showed neither support nor the lack of it. The tested service is, for
/// example, a beacon node or a remote signer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum TestResponse {
    /// The test request got no response.
    Nothing,
    /// The test request got a response with this HTTP status.
    Status(u16),
    /// The test request got a response that could not be parsed.
    Unusable,
}

/// Why an execution client cannot be used to check builder payments. A bid may promise a payment that the chain does not enforce, so the
/// node queries account balances afterwards to see whether it arrived.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ExecutionProblem {
    Refuses,
    NotOn(String),
    /// The execution client gave no usable response to a test query for a balance or its chain ID. So it is unknown whether the node can
    /// use it to check that builders paid what their bids promised.
    Untested,
}

/// Before Heze, a stored refusal did not name its fork.
fn stored_without_fork() -> Fork {
    Fork::Gloas
}

impl Gap {
    /// Returns the fork from which on this gap costs blocks or fees. `next` stands in where a test has not shown which.
    pub(crate) fn fork(&self, next: Fork) -> Fork {
        match self {
            Gap::SignerRefuses(.., fork) | Gap::BeaconNodeLacksFork(_, fork, _) => *fork,
            Gap::SignerUntested(..) | Gap::BeaconNodeUntested(..) => next,
            _ => Fork::Gloas,
        }
    }

    /// Returns the kind of program that has this gap, such as a beacon node or a remote signer.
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
            | Gap::BeaconNodeRefusesPreferences(..)
            | Gap::GasScheduleUnshared(..)
            | Gap::BeaconNodeUntested(..) => Component::BeaconNode,
            Gap::BuilderWithoutAddress(..)
            | Gap::BuilderRefusesPreferences(..)
            | Gap::BuilderSilent(..)
            | Gap::BuildersNeverWin(..)
            | Gap::BuilderKeyInactive(..)
            | Gap::BuilderKeysNotServed(..)
            | Gap::BuilderKeysUnusable(..) => Component::Builder,
            Gap::NoExecutionClient | Gap::ExecutionClient(..) => Component::ExecutionClient,
        }
    }

    /// Returns true if this gap may be a false alarm.
    ///
    /// There is one such case. The node tests a beacon node by sending it an empty list of proposer preferences. A beacon node may reject
    /// the empty list even though it supports Gloas. The operator could do nothing about that, so the rejection raises no alert.
    pub fn is_inconclusive(&self) -> bool {
        matches!(self, Gap::BeaconNodeRefusesTest(_))
    }

    /// Returns true if reporting `other` after `self` would tell the operator nothing new.
    ///
    /// Normally the two gaps must be equal. But a gap can list the message types that a remote signer refuses. For the same signer, `self`
    /// then covers `other` if `self` lists every type that `other` lists.
    pub(crate) fn covers(&self, other: &Gap) -> bool {
        match (self, other) {
            (Gap::SignerRefuses(name, kinds, fork), Gap::SignerRefuses(other_name, others, other_fork)) => {
                (name, fork) == (other_name, other_fork) && others.iter().all(|kind| kinds.contains(kind))
            }
            _ => self == other,
        }
    }

    /// Returns `Grade::Unmet` if this problem shows that the component is not ready, or `Grade::Unknown` if the test was
    /// inconclusive.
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

/// A bit set that says which of a node's components are not ready for the forks, and which could not be tested. Peers learn only this, never an
/// address or any text.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct GapKinds(pub u32);

impl GapKinds {
    /// Summarises `gaps` as a bit set. It records only which kinds of component are affected, and whether they
    /// are not ready or could not be tested.
    pub fn of(gaps: &[Gap]) -> GapKinds {
        // That gap is in other operators' beacon nodes.
        let own = gaps.iter().filter(|gap| !matches!(gap, Gap::GasScheduleUnshared(..)));
        GapKinds(own.fold(0, |bits, gap| bits | bit(gap.component(), gap.grade())))
    }

    /// Returns every pair of a component type (beacon node, builder and so on) and a grade. The pairs with `Grade::Unmet`
    /// (not ready) come first, then those with `Grade::Unknown` (could not be tested).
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
            Gap::BeaconNodeLacksFork(String::new(), Fork::Heze, Epoch(1)),
        ];
        assert_eq!(GapKinds::of(&gaps), GapKinds(0x4_0001));
    }
}
