//! The actions that an operator is advised to take about a diagnosed problem. Code should match on the `Step` variants; their text is only
//! for display.

use std::fmt;

use duty::beacon_nodes::Condition;
use duty::{DutyKind, Reason};
use serde::{Deserialize, Serialize};

use crate::readiness::Readiness;

pub const SPLIT_ADVICE: &str = "Read docs/operate/chain-splits.md before changing anything.";

/// The kind of a suggested cluster change. Only the kinds that the diagnosis may advise an operator to suggest, with `phalanx suggest`,
/// have their own variant.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ChangeKind {
    Builders,
    ReplaceOperator,
    /// Any other kind of cluster change. Also used if the node's status does not give the kind.
    #[default]
    #[serde(other)]
    Other,
}

/// What the operator should do next about a diagnosed problem (`Finding`). Variants that concern another operator hold that operator's
/// display name.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Step {
    /// A beacon node is down, so the operator should check that it is running and reachable.
    StartBeaconNode,
    AwaitSync,
    /// A beacon node has fallen behind, so the operator should find out why it is not importing blocks.
    CatchUp,
    /// A beacon node has fallen behind during a chain split, in which the cluster's beacon nodes are on different forks. The operator
    /// should find out why it is not importing blocks.
    CatchUpInSplit,
    /// None of the cluster's beacon nodes is importing blocks, so the operator should check in a block explorer whether the chain is still
    /// advancing.
    CompareWithExplorer,
    /// Restore the P2P connectivity of a beacon node that is stuck without peers.
    ReconnectBeaconNode {
        /// True if all of this node's main (primary) beacon nodes are stuck without peers. The operator should then add another to
        /// `--beacon-node-endpoints`. A fallback beacon node would not help, because it does not take over while a main one still responds.
        needs_second_main: bool,
    },
    /// A beacon node returns no usable responses and may be overloaded, so the operator should check its log and system load.
    RelieveBeaconNode,
    /// Make sure that the execution client is running and synced, so that it can verify blocks.
    RepairExecutionClient,
    /// Find out which side of a chain split is right.
    SettleSplit,
    /// Find out why a beacon node imports blocks late.
    SpeedUpHeads,
    /// Check the beacon node and its peer count, because messages that it accepted were not included on chain. It may be too poorly
    /// connected to broadcast them.
    ConnectBeaconNode,
    AllowBlockSearch,
    /// Find out why a beacon node fails to build blocks.
    RepairBuilding,
    /// Find out why a beacon node builds blocks slowly.
    SpeedUpBuilding,
    /// A beacon node has built a block with no transactions, so the operator should check the execution client's peer count, transaction
    /// pool and minimum gas price.
    FillTransactionPool,
    /// The operator should make sure that nothing overrides the cluster's fee recipient in the blocks that a beacon node builds.
    CorrectFeeRecipient,
    StartSigner,
    /// This node's signer or validator client is running, but failed to sign a duty such as a block. The operator should look for the error
    /// in its log.
    ReadSignerLog,
    CheckOwnNetwork,
    CallOperators,
    /// Ask this operator to check that their node is running and online.
    StartPeer(String),
    /// Ask this operator to run `phalanx status` and follow its advice.
    CheckPeerStatus(String),
    /// Other operators' beacon nodes have fallen behind during a chain split, so the local operator should ask those operators to run
    /// `phalanx status`. Holds the names of one or more operators.
    CheckPeerStatusInSplit(String),
    /// Ask this operator to run `phalanx status` and check their signer, because their node is not signing.
    FixPeerSigning(String),
    /// Two nodes are running with the same identity key, so stop one of them. Holds the name of the affected operator, or `None` if the key
    /// is this node's.
    StopSecondNode(Option<String>),
    /// A node cannot attest, because its `--two-client-rule` flag requires two different consensus clients and two different execution
    /// clients, and the cluster does not have them. The operator should add a beacon node that runs different client software, or remove
    /// the flag.
    SettleTwoClientRule,
    /// Change nothing until the chain finalizes.
    AwaitFinality,
    /// Find and stop whatever got a validator slashed, then acknowledge the slashing so that this node resumes signing. The string lists
    /// the slashed validators, as the argument for `phalanx slashing resume --slashed`.
    ReleaseBrake(String),
    /// Run `phalanx report` to see the cause of each loss of rewards.
    ReadReport,
    /// The operator should fix the problem that keeps this node from being ready to sign. The field identifies that problem.
    BecomeReady(Readiness),
    /// The operator should fix the cause of a missed duty. The fields are the reason for the miss and the kind of duty, which together
    /// select the advice text.
    EndReason(Reason, DutyKind),
    /// Suggest a cluster change of this kind. The string holds the instructions.
    Suggest(ChangeKind, String),
    /// Advice given as plain text. Used for advice that no code needs to match on, and so has no variant of its own.
    Described(String),
    /// A placeholder in a `Finding` that was deserialised from JSON. The JSON omits the `Step` enum, and has only the text that tells the
    /// operator what to do. That text is in the string field `Finding::step`.
    #[default]
    Unreported,
}

impl Step {
    /// Returns the step that fixes a beacon node's condition, or `None` if nothing is wrong.
    pub const fn of_condition(condition: Condition) -> Option<Step> {
        Some(match condition {
            Condition::Healthy | Condition::Idle => return None,
            Condition::Syncing => Step::AwaitSync,
            Condition::Behind => Step::CatchUp,
            Condition::Unreliable => Step::RelieveBeaconNode,
            Condition::NoExecution => Step::RepairExecutionClient,
            Condition::OtherFork => Step::SettleSplit,
            Condition::Down => Step::StartBeaconNode,
        })
    }

    pub(crate) fn suggest_builders(words: impl Into<String>) -> Step {
        Step::Suggest(ChangeKind::Builders, words.into())
    }
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let words: &str = match self {
            Step::StartBeaconNode => "Check that the beacon node is running and reachable.",
            Step::AwaitSync => "Wait for the beacon node to sync.",
            Step::CatchUp => "Check its execution client and peer count, even if it reports being synced.",
            Step::CatchUpInSplit => &format!(
                "Check the logs of that beacon node and its execution client to see why it is not importing blocks. {SPLIT_ADVICE}"
            ),
            Step::CompareWithExplorer => {
                "Compare with a block explorer. If the chain is advancing, check the beacon node's execution client and peer count."
            }
            // The valid side of a real split loses its peers too.
            Step::ReconnectBeaconNode { needs_second_main } => &format!(
                "Check its P2P port, firewall and network. If its log shows invalid blocks, read docs/operate/chain-splits.md before \
                 changing anything.{}",
                if *needs_second_main {
                    " Otherwise, add a second main beacon node to --beacon-node-endpoints: a fallback does not take over while the \
                     main one still responds."
                } else {
                    ""
                }
            ),
            Step::RelieveBeaconNode => "Check the beacon node's log and system load.",
            Step::RepairExecutionClient => "Check that the execution client is running and synced.",
            Step::SettleSplit => SPLIT_ADVICE,
            Step::SpeedUpHeads => {
                "Check the beacon node's peer count and bandwidth, and how long its execution client takes to process a block."
            }
            Step::ConnectBeaconNode => "Check the beacon node and its peer count.",
            Step::AllowBlockSearch => {
                "Allow requests for blocks, headers, committees and the previous epoch's attester duties in any proxy, or add another \
                 beacon node."
            }
            Step::RepairBuilding => {
                "Look for the error in the logs of that beacon node and its execution client."
            }
            Step::SpeedUpBuilding => {
                "Check the load on the beacon node and its execution client, and how quickly its builders respond."
            }
            Step::FillTransactionPool => {
                "Check the execution client's peer count, transaction pool and minimum gas price."
            }
            Step::CorrectFeeRecipient => {
                "Make sure that no other validator client or setting overrides the fee recipient for these validators."
            }
            Step::StartSigner => "check that the signer is running and has all of this node's key shares",
            Step::ReadSignerLog => {
                "Look for the error in the signer's log or this node's log, and update the signer if it is outdated. If there is no \
                 error, the machine or its network may have stalled."
            }
            Step::CheckOwnNetwork => {
                "Check this node's network connection first, then contact the other operators."
            }
            Step::CallOperators => {
                "Contact the operators of the failed nodes now. Never start a second copy of a node."
            }
            Step::StartPeer(operator) => {
                &format!("Ask {operator} to check that their node is running and online.")
            }
            Step::CheckPeerStatus(operator) => {
                &format!("Ask {operator} to run `phalanx status` and follow its advice.")
            }
            Step::CheckPeerStatusInSplit(operator) => {
                &format!("Ask {operator} to run `phalanx status`. {SPLIT_ADVICE}")
            }
            Step::FixPeerSigning(operator) => {
                &format!("Ask {operator} to run `phalanx status` and check their validator client or signer.")
            }
            Step::StopSecondNode(None) => "Stop one of the two nodes.",
            Step::StopSecondNode(Some(operator)) => &format!("Ask {operator} to stop one of the two nodes."),
            Step::SettleTwoClientRule => {
                "Add a beacon node with different clients to the cluster, or remove --two-client-rule."
            }
            Step::AwaitFinality => {
                "Keep all nodes running, and postpone restarts and cluster changes until the chain finalizes. See \
                 docs/operate/chain-splits.md."
            }
            Step::ReleaseBrake(arguments) => &format!(
                "work with the other operators to find what else is signing with these keys, and stop it. Only then should each \
                 operator run `phalanx slashing resume {arguments}`"
            ),
            Step::ReadReport => "Run `phalanx report` to see the cause of each loss.",
            Step::BecomeReady(readiness) => readiness.step(),
            Step::EndReason(reason, kind) => {
                reason.step_for(*kind).unwrap_or("run `phalanx replay --missed` to see each step")
            }
            Step::Suggest(_, words) | Step::Described(words) => words,
            Step::Unreported => "",
        };
        f.write_str(words)
    }
}

impl From<&str> for Step {
    fn from(words: &str) -> Step {
        Step::Described(words.to_owned())
    }
}

impl From<String> for Step {
    fn from(words: String) -> Step {
        Step::Described(words)
    }
}
