//! The steps of honest nodes.

use crate::Value;

/// One step of the honest `node` of that number, with the round and the value it speaks of.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    /// Sends PRE_PREPARE in the round it leads.
    Propose {
        node: usize,
        value: Value,
    },
    /// Accepts a proposal of its round or a later one, or its own value in a first round without a leader: sends PREPARE.
    Prepare {
        node: usize,
        round: usize,
        value: Value,
    },
    /// Saw a quorum of PREPAREs in its round, or in a later one whose proposal it saw: sends COMMIT.
    Commit {
        node: usize,
        round: usize,
        value: Value,
    },
    /// Enters a later round by its timer, by a quorum of SKIPs, or as others did: sends ROUND_CHANGE.
    GiveUp {
        node: usize,
        round: usize,
    },
    Decide {
        node: usize,
        value: Value,
    },
    /// The ledger permits the decided value; the record is on disk.
    Record {
        node: usize,
    },
    Release {
        node: usize,
    },
    Restart {
        node: usize,
    },
    /// Ends the round for all nodes. Only in the order by rounds.
    Close,
}
