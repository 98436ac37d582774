//! The readiness codes that operators' alerts rely on, and the message for each code.

/// Whether the node is ready, and if not, why. The discriminants are the values of the `app_monitoring_readyz` metric.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Readiness {
    /// The node can do all duties.
    #[default]
    Ready = 1,
    /// No beacon node is responding.
    BeaconNodeDown = 2,
    BeaconNodeSyncing = 3,
    /// For the last several slots, this node has been connected to too few peers to form a quorum.
    TooFewPeers = 4,
    /// No validator client has sent a request for two epochs.
    ValidatorClientSilent = 5,
    /// For some validators, no keystore, remote signer or validator client is signing with this node's key share.
    KeysMissing = 6,
    /// The beacon node has no peers.
    BeaconNodeAlone = 7,
    /// The beacon node's head is more than 320 slots behind.
    BeaconNodeFarBehind = 8,
    /// A second instance of this node is running with the same P2P identity key, and was started before this one.
    RunsTwice = 9,
    /// The slashing protection database may have been rolled back to an older state. At startup, the node checks for this by asking its
    /// peers, and too few have responded so far.
    LedgerUnwitnessed = 10,
    /// This node's key shares may no longer sign, because a cluster change has replaced them or removed this operator.
    SharesExpired = 11,
    /// The chain is in a fork that this release does not know.
    ForkUnknown = 12,
    /// The slashing protection database cannot be written.
    LedgerClosed = 13,
    /// The beacon node does not return all duties of the current epoch.
    DutiesUnknown = 14,
    /// The clocks of most peers differ from this machine's.
    ClockWrong = 15,
    /// The node is ready for now, but this release will stop signing once an upcoming fork activates.
    ForkAhead = 16,
    /// Existing validator keys were split into shares for this cluster, and the node is still checking whether another client signs with
    /// the original keys.
    DoppelgangerCheck = 17,
    /// The operator has joined a running cluster, and their key shares are not active yet.
    SharesPending = 18,
    /// One of the cluster's validators was slashed, so this node has stopped signing attestations and blocks. It resumes once the operator
    /// acknowledges the slashing with `phalanx slashing resume --slashed`.
    Brake = 19,
}

impl Readiness {
    pub fn is_ready(self) -> bool {
        matches!(self, Readiness::Ready | Readiness::ForkAhead)
    }

    /// Whether the node is not ready because of its beacon nodes.
    pub(crate) fn blames_beacon_node(self) -> bool {
        matches!(
            self,
            Readiness::BeaconNodeDown | Readiness::BeaconNodeSyncing | Readiness::BeaconNodeFarBehind
        )
    }

    /// Describes this state for the status output and alerts.
    pub(crate) fn cause(self) -> &'static str {
        match self {
            Readiness::Ready => "this node is ready",
            Readiness::BeaconNodeDown => "no beacon node is responding",
            Readiness::BeaconNodeSyncing => "the beacon node or its execution client is syncing or offline",
            Readiness::TooFewPeers => "too few cluster peers are connected",
            Readiness::ValidatorClientSilent => "no validator client has sent a request for two epochs",
            Readiness::KeysMissing => "the validator client is only signing for some of the validators",
            Readiness::BeaconNodeAlone => "the beacon node has no peers",
            Readiness::BeaconNodeFarBehind => "the beacon node is more than 320 slots behind",
            Readiness::RunsTwice => {
                "another node with the same identity key was already running when this one started"
            }
            Readiness::LedgerUnwitnessed => {
                "too few peers have confirmed this node's signing history, so it is not signing attestations or blocks yet"
            }
            Readiness::LedgerClosed => {
                "cannot write to the slashing protection database, so this node is not signing attestations or blocks"
            }
            Readiness::ForkUnknown => {
                "this release does not support the current fork, so this node signs nothing"
            }
            Readiness::ClockWrong => "this machine's clock differs from most peers' by more than a second",
            Readiness::ForkAhead => "this release does not support an upcoming fork",
            Readiness::DutiesUnknown => {
                "the beacon node is not returning all duties for the current epoch, so some are being missed"
            }
            Readiness::DoppelgangerCheck => {
                "the doppelganger check is making sure that no other client is still attesting with these keys"
            }
            Readiness::SharesPending => {
                "this node's key shares are not active yet; it will start signing when they are"
            }
            Readiness::Brake => {
                "a validator in this cluster has been slashed or has a second signer, so this node has stopped signing attestations and blocks"
            }
            Readiness::SharesExpired => {
                "this node's key shares have expired, or its peers are using different ones"
            }
        }
    }

    /// Returns advice on what the operator should do while the node has this readiness state.
    pub(crate) fn step(self) -> &'static str {
        match self {
            Readiness::Ready
            | Readiness::SharesPending
            | Readiness::LedgerUnwitnessed
            | Readiness::DoppelgangerCheck => "keep the node running",
            Readiness::BeaconNodeDown => {
                "check that the beacon node is running and that --beacon-node-endpoints is correct"
            }
            Readiness::BeaconNodeSyncing | Readiness::BeaconNodeFarBehind => {
                "check that the execution client is running, and wait for both clients to sync"
            }
            Readiness::BeaconNodeAlone => "check the beacon node's internet connection and P2P port",
            Readiness::DutiesUnknown => "check the beacon node's log",
            Readiness::TooFewPeers => {
                "check this node's network connection first, then contact the other operators"
            }
            Readiness::ValidatorClientSilent => {
                "check that the validator client is running and uses this node as its beacon node"
            }
            Readiness::KeysMissing => "import all of this node's key shares into the validator client",
            Readiness::RunsTwice => "stop one of the two nodes",
            Readiness::LedgerClosed => {
                "check that the disk is writable and has free space. Never delete or replace the slashing protection database"
            }
            Readiness::ForkUnknown | Readiness::ForkAhead => "upgrade Phalanx",
            Readiness::ClockWrong => {
                "enable time synchronisation on this machine, for example with `timedatectl set-ntp true`"
            }
            Readiness::Brake | Readiness::SharesExpired => "check the node's log",
        }
    }

    /// The body of `/readyz`. Programs compare it, so it must not change.
    pub fn text(self) -> &'static str {
        match self {
            Readiness::Ready => "ok",
            Readiness::BeaconNodeDown => "no beacon node answers: check --beacon-node-endpoints",
            Readiness::BeaconNodeSyncing => "the beacon node or its execution client is syncing or offline",
            Readiness::TooFewPeers => "too few peers of the cluster are connected",
            Readiness::ValidatorClientSilent => "no validator client has sent a request for two epochs",
            Readiness::KeysMissing => {
                "the validator client signs for only some of the validators: import all key shares of this node into it"
            }
            Readiness::BeaconNodeAlone => "the beacon node has no peers",
            Readiness::BeaconNodeFarBehind => "the beacon node is more than 320 slots behind",
            Readiness::RunsTwice => {
                "another node runs with this node's key and was started earlier: stop one of the two"
            }
            Readiness::LedgerUnwitnessed => {
                "too few peers have reported yet which signatures they have seen of this node, so nothing slashable is signed"
            }
            Readiness::LedgerClosed => {
                "the slashing ledger cannot be written, so nothing slashable is signed: see the log, and check its disk"
            }
            Readiness::ForkUnknown => {
                "the chain is in a fork whose blocks this release cannot sign: install a newer release"
            }
            Readiness::ClockWrong => {
                "the clocks of most peers differ from this machine's by more than a second: check its time sync"
            }
            Readiness::ForkAhead => {
                "ok, but this release cannot sign the blocks of the next fork: install a newer release before it begins; the log names the epoch"
            }
            Readiness::DutiesUnknown => {
                "the beacon node does not return all duties of the current epoch, so some are missed: see the log"
            }
            Readiness::DoppelgangerCheck => {
                "the keys were split, so the node watches whether another client still attests with them before it signs: see the log"
            }
            Readiness::SharesPending => {
                "the key shares of this node have not begun yet, and it starts by itself when they do: the log names the time"
            }
            Readiness::Brake => {
                "a validator of the cluster is slashed, so this node signs no attestation and no block: run `phalanx status`"
            }
            Readiness::SharesExpired => {
                "the key shares of this node have expired, or its peers have other ones: `phalanx status` says what to do"
            }
        }
    }
}
