//! Identifies what each diagnostic finding is about, such as an offline peer or a full disk. External programs match findings and alerts by
//! these subjects' names, so the names must never change.

use duty::DutyKind;
use serde::{Deserialize, Serialize};

use crate::risk::{Degradation, Risk, StoredFile};

/// What a diagnosed problem or check result (`Finding`) is about. Peers and beacon nodes are identified by their index.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(into = "String", from = "String")]
pub enum Subject {
    /// This node has stopped signing for all validators as a precaution (the brake), because one was slashed or has a second signer.
    Brake,
    Slashed,
    /// This node's cluster lock may be outdated. So many peers use a different one that at least one of them must be honest.
    OwnLock,
    /// A cluster change has set a last epoch in which this node's key shares may sign, and the node has no new shares to continue with.
    SharesEnd,
    /// The cluster is down, because too few nodes are working.
    Standstill,
    /// The problem is that this node cannot do its duties.
    NotReady,
    /// The beacon nodes are on different sides of a chain split.
    Split,
    /// A node runs with `--two-client-rule` and cannot attest, because the cluster lacks a second consensus client or a second execution
    /// client. With that flag, a node accepts checkpoints only if the cluster's beacon nodes that report them run two different clients of
    /// each kind.
    TwoClientRule,
    /// The chain is not finalizing.
    Finality,
    /// No beacon node is importing blocks.
    Stall,
    /// This node has too few direct connections for a quorum, and depends on a single peer or P2P relay to forward its messages to the
    /// others.
    Relayed,
    /// The other nodes can reach a quorum only because this node forwards their messages.
    Relaying,
    /// The cluster has missed all of its attestations in the last few epochs.
    ///
    /// Occasional misses normally show up in the reward data, and get a separate finding. If there is no reward data, this finding covers
    /// them too: it is raised if at least 100 recent attestations were due and fewer than 98% succeeded.
    Duties,
    /// The validators are earning much less than they could.
    Rewards,
    /// A block did not pay the expected fees.
    Fees,
    /// The problem is that a Lido validator's fee recipient is not Lido's rewards vault.
    LidoFees,
    /// The problem is that blocks are being built without bids from builders, which may cost fees.
    Bids,
    /// Most peers use builders, but this node is not configured to.
    BuilderSetting,
    /// A scheduled or active fork needs a newer release.
    Fork,
    /// The beacon nodes report different fork schedules, so they disagree on whether or when a network upgrade activates.
    ForkSchedule,
    /// A component or setting is not ready for a fork, so the validators may miss duties or lose fees after it.
    #[serde(rename = "Gloas")]
    ForkReadiness,
    /// The cluster has signed another gas limit than the one that the network has scheduled.
    GasLimit,
    /// A signed exit is not being included on chain.
    Exit,
    /// The disk is filling up.
    Disk,
    /// A suggested cluster change, such as an exit or a new operator, is waiting for this operator's approval.
    Approval,
    /// The operator should back up this node's key shares with `phalanx backup`.
    Backup,
    /// The settings contain unknown or invalid lines.
    Settings,
    /// Other users of the machine can read secrets.
    Permissions,
    /// The validator client's proposer config differs from the cluster's settings.
    ProposerConfig,
    /// The validator client needs a restart to read its new proposer config.
    ClientRestart,
    Deposit,
    /// The node has to keep running, because a validator that has exited still serves in a sync committee and would be penalised for going
    /// offline.
    SyncCommittee,
    /// The doppelganger check holds back some validators, while the node signs for the others.
    DoppelgangerCheck,
    /// A validator that has left the cluster is active, and nobody attests for it.
    RemovedValidator,
    /// The node has key shares of removed validators that no longer depend on them.
    RemovedShares,
    /// The operator's next step towards registered post-quantum keys.
    PqKeys,
    PqKeyFiles,
    /// A key is too small for its duties, or ends soon.
    PqKeyLife,
    /// A validator has no registration or a foreign one.
    PqRegistration,
    /// The node with this peer index is offline or unable to do its duties.
    Peer(usize),
    /// The node with this peer index is connected, but did not sign the latest attestations.
    PeerSigning(usize),
    /// One of this node's beacon nodes is not healthy.
    BeaconNode(usize),
    /// The beacon node at this index in the node's configuration failed its latest block request. It returned no block, was too slow, or
    /// returned a block that was empty or had the wrong fee recipient.
    Building(usize),
    /// One of this node's beacon nodes failed to publish the cluster's latest block or payload. Holds the index of that beacon node.
    Publishing(usize),
    /// A node did not contribute its partial signature to the cluster's latest block, payload, payload attestation or sync committee
    /// messages. Each of these four kinds of duty is tracked separately. Holds the node's peer index.
    Unsigned(usize),
    /// The chain's blocks keep arriving after the attestations are due.
    LateHeads,
    /// The problem is that an otherwise healthy beacon node fails at one specific task, such as sending block events.
    #[serde(rename = "Lapse")]
    Degradation(Degradation),
    Loss(DutyKind),
    /// An ongoing problem that can go unnoticed while duties succeed, such as a second node running with this node's identity key.
    Risk(Risk),
    /// The catch-all category for `phalanx check` results that no other variant covers.
    Probe,
    /// Block production is untested on a beacon node: no running node reports that the beacon node has built a block for a real proposal.
    ///
    /// `phalanx check` never requests a test block, since that request could disrupt a real proposal in the same slot.
    Untested,
    /// `phalanx check` found that the node is still starting, and is not working yet.
    Starting,
    /// `phalanx check` found that the node is not running, although validators are active.
    Stopped,
    /// A kind of finding that another release reported, and that this release does not recognise.
    #[default]
    Unknown,
}

/// Returns a table of every kind of problem, each with the name that identifies it in JSON and alerts.
///
/// Some variants need the index of a peer, beacon node or signer. `position` fills in that index, and does not affect the names.
fn names(position: usize) -> [(Subject, &'static str); 75] {
    [
        (Subject::Brake, "brake"),
        (Subject::Slashed, "slashed"),
        (Subject::OwnLock, "lock"),
        (Subject::SharesEnd, "shares_end"),
        (Subject::Standstill, "standstill"),
        (Subject::NotReady, "not_ready"),
        (Subject::Split, "split"),
        (Subject::TwoClientRule, "two_client_rule"),
        (Subject::Finality, "finality"),
        (Subject::Stall, "stall"),
        (Subject::Relayed, "relayed"),
        (Subject::Relaying, "relaying"),
        (Subject::Duties, "duties"),
        (Subject::Rewards, "rewards"),
        (Subject::Fees, "fees"),
        (Subject::LidoFees, "lido_fees"),
        (Subject::Bids, "bids"),
        (Subject::BuilderSetting, "builder_setting"),
        (Subject::Fork, "fork"),
        (Subject::ForkSchedule, "fork_schedule"),
        (Subject::ForkReadiness, "gloas"),
        (Subject::GasLimit, "gas_limit"),
        (Subject::Exit, "exit"),
        (Subject::Disk, "disk"),
        (Subject::Approval, "approval"),
        (Subject::Backup, "backup"),
        (Subject::Settings, "settings"),
        (Subject::Permissions, "permissions"),
        (Subject::ProposerConfig, "proposer_config"),
        (Subject::ClientRestart, "client_restart"),
        (Subject::Deposit, "deposit"),
        (Subject::SyncCommittee, "sync_committee"),
        (Subject::DoppelgangerCheck, "doppelganger_check"),
        (Subject::RemovedValidator, "removed_validator"),
        (Subject::RemovedShares, "removed_shares"),
        (Subject::PqKeys, "pq_keys"),
        (Subject::PqKeyFiles, "pq_key_files"),
        (Subject::PqKeyLife, "pq_key_life"),
        (Subject::PqRegistration, "pq_registration"),
        (Subject::Peer(position), "node"),
        (Subject::PeerSigning(position), "signing"),
        (Subject::BeaconNode(position), "beacon_node"),
        (Subject::Building(position), "building"),
        (Subject::Publishing(position), "publishing"),
        (Subject::Unsigned(position), "unsigned"),
        (Subject::LateHeads, "late_heads"),
        (Subject::Degradation(Degradation::Events(position)), "events"),
        (Subject::Degradation(Degradation::FeeRecipients(position)), "fee_recipients"),
        (Subject::Degradation(Degradation::Registrations), "registrations"),
        (Subject::Degradation(Degradation::BlockSearch), "block_search"),
        (Subject::Loss(DutyKind::Proposer), "blocks"),
        (Subject::Loss(DutyKind::Payload), "payloads"),
        (Subject::Loss(DutyKind::SyncMessage), "sync_messages"),
        (Subject::Loss(DutyKind::Attester), "votes"),
        (Subject::Loss(DutyKind::ProposerPreferences), "preferences"),
        (Subject::Loss(DutyKind::PayloadAttestation), "payload_votes"),
        (Subject::Loss(DutyKind::Aggregator), "aggregates"),
        (Subject::Loss(DutyKind::SyncContribution), "contributions"),
        (Subject::Risk(Risk::OtherClient), "other_client"),
        (Subject::Risk(Risk::SecondSigner), "second_signer"),
        (Subject::Risk(Risk::SecondNode), "second_node"),
        (Subject::Risk(Risk::PeerRunsTwice(position)), "runs_twice"),
        (Subject::Risk(Risk::WrongSignatures(position)), "wrong_signatures"),
        (Subject::Risk(Risk::FeeChangeIgnored), "fee_change"),
        (Subject::Risk(Risk::Keymanager), "keymanager"),
        (Subject::Risk(Risk::RemoteSigner(position)), "remote_signer"),
        (Subject::Risk(Risk::Unstored(StoredFile::Brake)), "brake_file"),
        (Subject::Risk(Risk::Unstored(StoredFile::Watermarks)), "watermarks_file"),
        (Subject::Risk(Risk::Unstored(StoredFile::Suggestions)), "suggestions_file"),
        (Subject::Risk(Risk::Unstored(StoredFile::FeeRecipients)), "fees_file"),
        (Subject::Risk(Risk::AlertUndelivered(position)), "receiver"),
        (Subject::Probe, "probe"),
        (Subject::Untested, "untested"),
        (Subject::Starting, "starting"),
        (Subject::Stopped, "stopped"),
    ]
}

impl Subject {
    /// Returns the stable name that identifies this kind of finding in JSON and alerts, such as `beacon_node`. It omits the index of the
    /// peer or beacon node.
    pub fn name(self) -> &'static str {
        let names = names(self.position().unwrap_or(0));
        names.into_iter().find(|(subject, _)| *subject == self).map_or("unknown", |(_, name)| name)
    }

    pub fn party(self) -> Option<Party> {
        match self {
            Subject::Peer(position)
            | Subject::PeerSigning(position)
            | Subject::Unsigned(position)
            | Subject::Risk(Risk::PeerRunsTwice(position) | Risk::WrongSignatures(position)) => {
                Some(Party::Operator(position))
            }
            Subject::BeaconNode(position)
            | Subject::Building(position)
            | Subject::Publishing(position)
            | Subject::Degradation(Degradation::Events(position) | Degradation::FeeRecipients(position)) => {
                Some(Party::BeaconNode(position))
            }
            Subject::Risk(Risk::RemoteSigner(position) | Risk::AlertUndelivered(position)) => {
                Some(Party::Endpoint(position))
            }
            _ => None,
        }
    }

    fn position(self) -> Option<usize> {
        let (Party::Operator(position) | Party::BeaconNode(position) | Party::Endpoint(position)) =
            self.party()?;
        Some(position)
    }
}

/// Whom a finding is about, by position in the lock or in this node's settings.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Party {
    Operator(usize),
    BeaconNode(usize),
    /// A remote signer or an alert receiver.
    Endpoint(usize),
}

impl From<Subject> for String {
    fn from(subject: Subject) -> String {
        match subject.position() {
            Some(position) => format!("{}/{position}", subject.name()),
            None => subject.name().to_owned(),
        }
    }
}

impl From<String> for Subject {
    fn from(key: String) -> Subject {
        let (wanted, position) = key.split_once('/').unwrap_or((&key, "0"));
        let Ok(position) = position.parse() else { return Subject::Unknown };
        names(position)
            .into_iter()
            .find(|(_, name)| *name == wanted)
            .map_or(Subject::Unknown, |(subject, _)| subject)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_subject_is_read_as_it_is_written() {
        for (subject, _) in names(3) {
            assert_eq!(Subject::from(String::from(subject)), subject);
        }
        for key in ["of_a_later_release", "node/x", ""] {
            assert_eq!(Subject::from(key.to_owned()), Subject::Unknown);
        }
    }

    #[test]
    fn the_keys_of_released_nodes_are_known() {
        let released = "brake slashed lock shares_end standstill not_ready split node/2 signing/2 relayed relaying duties fees \
            beacon_node/1 events/1 fee_recipients/1 registrations bids gloas fork fork_schedule blocks payloads sync_messages votes \
            preferences payload_votes aggregates contributions";
        for key in released.split(' ') {
            assert_eq!(String::from(Subject::from(key.to_owned())), key);
        }
    }
}
