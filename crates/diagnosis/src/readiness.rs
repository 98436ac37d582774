//! The codes of readiness that operators' alerts use, and their texts.

/// Whether the node is ready, and why not. The numbers are the values of `app_monitoring_readyz`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Readiness {
    /// The node can do all duties.
    #[default]
    Ready = 1,
    /// No beacon node answers.
    BeaconNodeDown = 2,
    /// The beacon node is syncing.
    BeaconNodeSyncing = 3,
    /// A quorum of peers has not been connected for some slots.
    TooFewPeers = 4,
    /// No validator client has sent a request for two epochs.
    ValidatorClientSilent = 5,
    /// Nothing signs for some validators.
    KeysMissing = 6,
    /// The beacon node has no peers.
    BeaconNodeAlone = 7,
    /// The beacon node is far behind.
    BeaconNodeFarBehind = 8,
    /// Another node runs with this node's key and was started earlier.
    RunsTwice = 9,
    /// The slashing ledger may be outdated: no peer has answered yet.
    LedgerUnwitnessed = 10,
    /// The key shares of this node have expired after a change of the cluster.
    SharesExpired = 11,
    /// The chain is in a fork that this release does not know, or whose blocks it cannot sign.
    ForkUnknown = 12,
    /// The slashing ledger cannot be written.
    LedgerClosed = 13,
    /// The beacon node does not return all duties of the current epoch.
    DutiesUnknown = 14,
    /// The clocks of most peers differ from this machine's.
    ClockWrong = 15,
    /// The node is ready, but this release cannot sign the blocks of a scheduled fork.
    ForkAhead = 16,
    /// The keys were split, and the node still watches whether another client signs with them.
    DoppelgangerCheck = 17,
    /// The operator has joined a running cluster, and its key shares have not begun yet.
    SharesPending = 18,
    /// A validator of the cluster is slashed, and the operator has not acknowledged that.
    Brake = 19,
}

struct Words {
    cause: &'static str,
    /// The cause with a short hint.
    text: &'static str,
}

/// A macro, because only literals can be joined into a constant.
macro_rules! words {
    ($cause:literal) => {
        Words { cause: $cause, text: $cause }
    };
    ($cause:literal, $hint:literal) => {
        Words { cause: $cause, text: concat!($cause, ": ", $hint) }
    };
}

impl Readiness {
    /// Whether the node can do its duties now.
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

    /// The reason alone. In [`Readiness::text`], a hint may follow it after a colon.
    pub(crate) fn cause(self) -> &'static str {
        self.words().cause
    }

    /// What the operator does next.
    pub(crate) fn step(self) -> &'static str {
        match self {
            Readiness::Ready
            | Readiness::SharesPending
            | Readiness::LedgerUnwitnessed
            | Readiness::DoppelgangerCheck => "keep the node running",
            Readiness::BeaconNodeDown => {
                "check that the beacon node runs, and that --beacon-node-endpoints names it"
            }
            Readiness::BeaconNodeSyncing | Readiness::BeaconNodeFarBehind => {
                "check that its execution client runs, and wait until both have synced"
            }
            Readiness::BeaconNodeAlone => "check the beacon node's network and its port for peers",
            Readiness::DutiesUnknown => "read the beacon node's log",
            Readiness::TooFewPeers => "check this node's network first, and then call the other operators",
            Readiness::ValidatorClientSilent => {
                "check that the validator client runs, and uses this node as its beacon node"
            }
            Readiness::KeysMissing => "import all key shares of this node into the validator client",
            Readiness::RunsTwice => "stop one of the two nodes",
            Readiness::LedgerClosed => {
                "check that its disk has room and takes writes. Never delete or replace the ledger"
            }
            Readiness::ForkUnknown | Readiness::ForkAhead => "install a newer release",
            Readiness::ClockWrong => {
                "switch this machine's time synchronisation on, as with `timedatectl set-ntp true`"
            }
            Readiness::Brake | Readiness::SharesExpired => "read the node's log",
        }
    }

    /// The reason in words, with what to do.
    pub fn text(self) -> &'static str {
        self.words().text
    }

    fn words(self) -> Words {
        match self {
            Readiness::Ready => words!("ok"),
            Readiness::BeaconNodeDown => words!("no beacon node answers", "check --beacon-node-endpoints"),
            Readiness::BeaconNodeSyncing => {
                words!("the beacon node or its execution client is syncing or offline")
            }
            Readiness::TooFewPeers => words!("too few peers of the cluster are connected"),
            Readiness::ValidatorClientSilent => {
                words!("no validator client has sent a request for two epochs")
            }
            Readiness::KeysMissing => words!(
                "the validator client signs for only some of the validators",
                "import all key shares of this node into it"
            ),
            Readiness::BeaconNodeAlone => words!("the beacon node has no peers"),
            Readiness::BeaconNodeFarBehind => words!("the beacon node is more than 320 slots behind"),
            Readiness::RunsTwice => words!(
                "another node runs with this node's key and was started earlier",
                "stop one of the two"
            ),
            Readiness::LedgerUnwitnessed => words!(
                "too few peers have reported yet which signatures they have seen of this node, so nothing slashable is signed"
            ),
            Readiness::LedgerClosed => words!(
                "the slashing ledger cannot be written, so nothing slashable is signed",
                "see the log, and check its disk"
            ),
            Readiness::ForkUnknown => words!(
                "the chain is in a fork whose blocks this release cannot sign",
                "install a newer release"
            ),
            Readiness::ClockWrong => words!(
                "the clocks of most peers differ from this machine's by more than a second",
                "check its time sync"
            ),
            Readiness::ForkAhead => words!(
                "ok, but this release cannot sign the blocks of the next fork",
                "install a newer release before it begins; the log names the epoch"
            ),
            Readiness::DutiesUnknown => words!(
                "the beacon node does not return all duties of the current epoch, so some are missed",
                "see the log"
            ),
            Readiness::DoppelgangerCheck => words!(
                "the keys were split, so the node watches whether another client still attests with them before it signs",
                "see the log"
            ),
            Readiness::SharesPending => words!(
                "the key shares of this node have not begun yet, and it starts by itself when they do",
                "the log names the time"
            ),
            Readiness::Brake => words!(
                "a validator of the cluster is slashed, so this node signs no attestation and no block",
                "run `phalanx status`"
            ),
            Readiness::SharesExpired => words!(
                "the key shares of this node have expired, or its peers have other ones",
                "`phalanx status` says what to do"
            ),
        }
    }
}
