//! Progress messages of a run.

use std::fmt;
use std::path::PathBuf;
use std::time::Duration;

use eth::{Epoch, Slot, ValidatorIndex};
use mockchain::ChainStatus;
use url::Url;

use super::record::Fraction;

/// A progress message. `Display` prints one line.
#[derive(Clone, Debug)]
pub enum Progress {
    /// Files are being made.
    Preparing {
        /// Nodes.
        nodes: u8,
        /// Validators.
        validators: u64,
    },
    /// Nodes and clients are starting.
    Starting {
        /// The chain's Beacon API.
        beacon_node: Url,
        /// Where the files are.
        directory: PathBuf,
    },
    /// All is ready.
    Ready {
        /// The first slot that counts.
        first: Slot,
        /// The time until then.
        until: Duration,
        /// The dashboard of the first node.
        dashboard: Url,
    },
    /// A slot is over.
    Slot(SlotLine),
    /// A node was killed.
    Killed {
        /// The node or validator.
        node: usize,
    },
    /// A killed node was started again.
    Restarted {
        /// The node or validator.
        node: usize,
    },
    /// A node changed its program.
    Switched {
        /// The node.
        node: usize,
        /// The name of its program from now on.
        program: String,
    },
    /// The ceremony that replaces the last operator has begun.
    Replacing,
    /// The new cluster is running and waits for its first epoch.
    Waiting {
        /// The first epoch in which it signs.
        first: Epoch,
    },
    /// The new cluster signs, and the old one is stopped.
    TakenOver,
    /// The clients have submitted a validator's exit.
    Exiting {
        /// The node or validator.
        validator: ValidatorIndex,
        /// The number of nodes that accepted it.
        taken: usize,
    },
    /// The devnet itself woke up late: the machine is overloaded, or was suspended. Duties missed now are not the
    /// cluster's fault.
    Stalled {
        /// The slot in which this happened.
        slot: Slot,
        /// How late it was.
        late: Duration,
    },
    /// A node exited without a kill.
    Exited {
        /// The node or validator.
        node: usize,
        /// Its exit status.
        status: String,
        /// The last line of its log.
        log_end: String,
    },
}

/// The duties of a slot.
#[derive(Clone, Debug)]
pub struct SlotLine {
    /// The slot.
    pub slot: Slot,
    /// Its epoch.
    pub epoch: Epoch,
    /// Whether the block arrived; none if the proposer is not in the cluster.
    pub proposed: Option<bool>,
    /// Received attestations.
    pub attestations: Fraction,
    /// Received aggregates.
    pub aggregates: Fraction,
    /// Received sync committee messages.
    pub sync_messages: Fraction,
    /// Received contributions.
    pub contributions: Fraction,
    /// The head and the checkpoints.
    pub chain_status: ChainStatus,
    /// Nodes that run.
    pub nodes_up: usize,
    /// Nodes there are.
    pub nodes: usize,
}

impl fmt::Display for Progress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Progress::Preparing { nodes, validators } => {
                write!(f, "Creating a cluster of {nodes} nodes with {validators} validators")
            }
            Progress::Starting { beacon_node, directory } => {
                write!(
                    f,
                    "Starting on {}, with files in {}",
                    https::web::shown(beacon_node),
                    directory.display()
                )
            }
            Progress::Ready { first, until, dashboard } => {
                let until = until.as_secs_f64();
                write!(
                    f,
                    "All nodes are ready. Slot {first} starts in {until:.1} s. Dashboard of node 0: {dashboard}"
                )
            }
            Progress::Slot(line) => line.fmt(f),
            Progress::Killed { node } => write!(f, "Killed node {node}"),
            Progress::Replacing => {
                write!(f, "Replacing the last operator: running a key ceremony to reshare the keys")
            }
            Progress::Waiting { first } => {
                write!(f, "New key shares are ready and become active in epoch {first}")
            }
            Progress::TakenOver => write!(f, "Key rotation complete, old nodes stopped"),
            Progress::Restarted { node } => write!(f, "Restarted node {node}"),
            Progress::Switched { node, program } => write!(f, "Switched node {node} to {program}"),
            Progress::Exiting { validator, taken } => {
                write!(f, "Exiting validator {validator}: {taken} nodes accepted its exit signature")
            }
            Progress::Stalled { slot, late } => {
                write!(f, "The machine ran {:.1} s late in slot {slot}", late.as_secs_f64())
            }
            Progress::Exited { node, status, log_end } => {
                write!(f, "Node {node} exited unexpectedly ({status}). Last log output: {log_end}")
            }
        }
    }
}

impl fmt::Display for SlotLine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let proposed = match self.proposed {
            Some(true) => "ok",
            Some(false) => "MISSED",
            None => "-",
        };
        let ChainStatus { head, justified, finalized } = self.chain_status;
        let text = |fraction: &Fraction| format!("{}/{}", fraction.part, fraction.whole);
        write!(
            f,
            "slot {:>4}  epoch {:>3}  block {proposed:<6}  attested {:>7}  aggregated {:>7}  sync {:>7}  contributed \
             {:>7}  head {head:>4}  justified {justified:>2}  final {finalized:>2}  nodes {}/{}",
            self.slot.0,
            self.epoch.0,
            text(&self.attestations),
            text(&self.aggregates),
            text(&self.sync_messages),
            text(&self.contributions),
            self.nodes_up,
            self.nodes
        )
    }
}
