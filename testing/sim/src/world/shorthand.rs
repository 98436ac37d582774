//! Short ways to name duties, leaders and inputs in tests.

use duty::beacon_nodes::SyncStatus;
use duty::{BeaconNodeId, ConsensusMessage, Duty, DutyKind, Head, Input};
use eth::Slot;
use qbft::PeerIndex;

pub fn attesting(slot: u64) -> Duty {
    Duty::new(Slot(slot), DutyKind::Attester)
}

pub fn proposing(slot: u64) -> Duty {
    Duty::new(Slot(slot), DutyKind::Proposer)
}

pub fn of_kind(slot: u64, kind: DutyKind) -> Duty {
    Duty::new(Slot(slot), kind)
}

pub fn leader(duty: Duty, round: u64, nodes: usize) -> usize {
    usize::try_from((duty.leader_offset() + round) % nodes as u64).expect("a few nodes")
}

pub fn index(node: usize) -> PeerIndex {
    PeerIndex(u8::try_from(node).expect("a few nodes"))
}

pub fn from_signer(message: ConsensusMessage) -> Input {
    Input::Consensus { from: message.message.source, message }
}

/// The input of a head that the first beacon node has announced.
pub fn head_event(head: Head) -> Input {
    Input::Head { source: BeaconNodeId(0), head }
}

/// The input of the first beacon node's sync status.
pub fn head_slot(slot: u64) -> Input {
    let status = SyncStatus { head_slot: Slot(slot), ..SyncStatus::default() };
    Input::SyncStatus { source: BeaconNodeId(0), status: Some(status) }
}
