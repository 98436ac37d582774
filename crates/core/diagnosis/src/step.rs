//! What an operator does next. Code matches on the variants, and only screens use the words.

use std::fmt;

use duty::beacon_nodes::Condition;
use duty::{DutyKind, Reason};
use serde::{Deserialize, Serialize};

use crate::readiness::Readiness;

/// What a split asks of an operator.
pub const SPLIT_ADVICE: &str = "Read docs/operate/chain-splits.md before changing anything.";

/// The kinds of suggestions that a finding can advise.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ChangeKind {
    /// A list of builders.
    Builders,
    /// The replacement of an operator.
    ReplaceOperator,
    /// Any other kind, or one that the node does not tell.
    #[default]
    #[serde(other)]
    Other,
}

/// The next step of a finding. Operators go by their names.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Step {
    /// Get a beacon node to answer.
    StartBeaconNode,
    /// Wait for a beacon node that is syncing.
    AwaitSync,
    /// Find out why a beacon node imports no blocks.
    CatchUp,
    /// The same while the beacon nodes have split.
    CatchUpInSplit,
    /// The same if no beacon node of the cluster imports blocks.
    CompareWithExplorer,
    /// Get peers to a beacon node that is stuck without any.
    ReconnectBeaconNode {
        /// Whether the node has no other main beacon node to go on with.
        needs_second_main: bool,
    },
    /// Find out why a beacon node gives no usable answers.
    RelieveBeaconNode,
    /// Get an execution client to verify blocks.
    RepairExecutionClient,
    /// Find out which side of a split is right.
    SettleSplit,
    /// Get blocks to a beacon node sooner.
    SpeedUpHeads,
    /// Get a beacon node to pass on what it accepts.
    ConnectBeaconNode,
    /// Get a beacon node to serve liveness requests.
    EnableLiveness,
    /// Find out why a beacon node builds no block.
    RepairBuilding,
    /// Get a beacon node to build faster.
    SpeedUpBuilding,
    /// Get transactions to an execution client.
    FillTransactionPool,
    /// Get a beacon node to build for the cluster's fee recipient.
    CorrectFeeRecipient,
    /// Get whatever signs for this node to run, with all key shares.
    StartSigner,
    /// Find out why a signer that runs leaves out one kind of duty.
    ReadSignerLog,
    /// Connect this node.
    CheckOwnNetwork,
    /// Call the operators of all failed nodes.
    CallOperators,
    /// Have this operator start and connect its node.
    StartPeer(String),
    /// Have this operator follow its own finding.
    CheckPeerStatus(String),
    /// The same while the beacon nodes have split.
    CheckPeerStatusInSplit(String),
    /// The same for a node that does not sign.
    FixPeerSigning(String),
    /// Stop a second node with the key of this node, or of that operator.
    StopSecondNode(Option<String>),
    /// Give the two-client rule a second client, or remove it.
    SettleTwoClientRule,
    /// Change nothing until the chain finalizes.
    AwaitFinality,
    /// Acknowledge the slashing of these validators.
    ReleaseBrake(String),
    /// Read the losses in the report.
    ReadReport,
    /// End what keeps the node from being ready.
    BecomeReady(Readiness),
    /// End the reason for which a duty of this kind was missed.
    EndReason(Reason, DutyKind),
    /// Suggest a change of this kind, as these words describe.
    Suggest(ChangeKind, String),
    /// A step on which no code depends.
    Described(String),
    /// The finding has come as JSON, which has only the words.
    #[default]
    Unreported,
}

impl Step {
    /// What ends a beacon node's condition. `None` if nothing is wrong.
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
            Step::EnableLiveness => {
                "Enable liveness tracking on a beacon node (Teku: --beacon-liveness-tracking-enabled, Grandine: --track-liveness), and \
                 allow /eth/v1/validator/liveness in any proxy."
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
            Step::ReleaseBrake(validators) => &format!(
                "work with the other operators to find what else is signing with these keys, and stop it. Only then should each \
                 operator run `phalanx slashing resume --slashed {validators}`"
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
