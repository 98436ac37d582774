//! The progress events that a devnet run reports to its caller.

use std::fmt;
use std::path::PathBuf;
use std::time::Duration;

use eth::{Epoch, Slot, ValidatorIndex};
use mockchain::ChainStatus;
use url::Url;

use super::record::Fraction;

/// A progress event of a devnet run. `Display` prints it as one line.
#[derive(Clone, Debug)]
pub enum Progress {
    Preparing {
        nodes: u8,
        validators: u64,
    },
    Starting {
        /// The Beacon API URL of the chain that the devnet runs on, whether mock or real.
        beacon_node: Url,
        directory: PathBuf,
    },
    Ready {
        /// The first slot whose duties count towards the run's final report.
        first: Slot,
        /// The time until the first slot starts.
        until: Duration,
        /// The dashboard of the first node.
        dashboard: Url,
    },
    Slot(SlotLine),
    Killed {
        node: usize,
    },
    Restarted {
        node: usize,
    },
    /// A node was restarted with a different executable, such as another build of Phalanx.
    Switched {
        node: usize,
        program: String,
    },
    /// The key ceremony that replaces the highest-numbered operator with a new one has begun.
    Replacing,
    /// The key ceremony that replaces an operator has finished. The nodes with the new key shares are running, and waiting for the first
    /// epoch in which they may sign.
    Waiting {
        /// The first epoch in which the nodes sign with the new key shares, which the operator replacement has produced.
        first: Epoch,
    },
    /// The operator replacement is complete: the nodes with the new key shares are signing, and the old nodes have been stopped.
    TakenOver,
    MakingPqKeys,
    RegisteredPqKeys,
    /// The devnet's validator clients have submitted a voluntary exit for `validator` to their nodes.
    Exiting {
        validator: ValidatorIndex,
        /// The number of nodes that accepted the exit signature.
        taken: usize,
    },
    /// The devnet itself woke up late: the machine is overloaded, or was suspended. Duties missed now are not the
    /// cluster's fault.
    Stalled {
        /// The slot whose end the devnet's main loop was waiting for when it woke up late.
        slot: Slot,
        /// The time from the end of `slot` until the devnet's main loop got round to handling the end of that slot.
        late: Duration,
    },
    /// A node exited without being killed.
    Exited {
        node: usize,
        status: String,
        /// The last message in the node's log.
        log_end: String,
    },
}

#[derive(Clone, Debug)]
pub struct SlotLine {
    pub slot: Slot,
    pub epoch: Epoch,
    /// Whether the block arrived, or `None` if the proposer is not in the cluster.
    pub proposed: Option<bool>,
    pub attestations: Fraction,
    pub aggregates: Fraction,
    pub sync_messages: Fraction,
    /// Sync committee contributions received, out of those expected.
    pub contributions: Fraction,
    pub chain_status: ChainStatus,
    pub nodes_up: usize,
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
            Progress::MakingPqKeys => write!(f, "Making post-quantum keys, with node 0 as the dealer"),
            Progress::RegisteredPqKeys => write!(f, "The post-quantum keys are backed up and registered"),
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
