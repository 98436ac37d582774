//! The topics under which `phalanx check` groups its findings.

use super::subject::Subject;
use crate::risk::Risk::{Keymanager, RemoteSigner};

/// An area that `phalanx check` examines, such as backups or peers. Each topic gets one row of the output. The variants are in display
/// order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Topic {
    #[default]
    Node,
    Cluster,
    Backup,
    Keys,
    SlashingDb,
    BeaconNodes,
    Diversity,
    Peers,
    Builders,
    Fees,
    ExitFiles,
    Machine,
    Forks,
}

impl Topic {
    pub fn label(self) -> &'static str {
        match self {
            Topic::Node => "Node",
            Topic::Cluster => "Cluster",
            Topic::Backup => "Backup",
            Topic::Keys => "Keys",
            Topic::SlashingDb => "Slashing DB",
            Topic::BeaconNodes => "Beacon nodes",
            Topic::Diversity => "Diversity",
            Topic::Peers => "Peers",
            Topic::Builders => "Builders",
            Topic::Fees => "Fees",
            Topic::ExitFiles => "Exit files",
            Topic::Machine => "Machine",
            Topic::Forks => "Forks",
        }
    }

    /// Returns the heading under which `phalanx check` lists a problem of kind `subject` that the running node has reported. For example, a
    /// full disk goes under "Machine".
    pub fn of(subject: Subject) -> Topic {
        use Subject::*;

        match subject {
            Backup => Topic::Backup,
            Permissions
            | SharesEnd
            | RemovedValidator
            | RemovedShares
            | PqKeys
            | PqKeyFiles
            | PqKeyLife
            | PqRegistration
            | Risk(RemoteSigner(_) | Keymanager) => Topic::Keys,
            BeaconNode(_) | Building(_) | Publishing(_) | Degradation(_) | LateHeads | Split | Stall
            | Finality | ForkSchedule => Topic::BeaconNodes,
            TwoClientRule => Topic::Diversity,
            Peer(_) | PeerSigning(_) | Relayed | Relaying => Topic::Peers,
            Bids | BuilderSetting => Topic::Builders,
            Fees | LidoFees | ProposerConfig | GasLimit => Topic::Fees,
            Disk => Topic::Machine,
            Fork | ForkReadiness => Topic::Forks,
            Standstill | Slashed | Duties | Loss(_) | Rewards | Exit | Approval | Deposit | SyncCommittee => {
                Topic::Cluster
            }
            _ => Topic::Node,
        }
    }
}
