//! The inputs and outputs of a keeper.

use crate::channel::Envelope;
use crate::combine::Opened;
use crate::error::Error;
use crate::handover::HandoverKeys;
use crate::ledger::{Ledger, Rejection};
use crate::root::TreeRoot;
use crate::scheme::Leaf;

/// What happens to a keeper.
#[derive(Clone, Debug)]
pub enum Input {
    /// Sign a message that the rules against slashing permit. Repeating this input sends vote and release again.
    Sign {
        /// The index of a bottom leaf.
        index: u32,
        /// The signing root.
        message: Vec<u8>,
    },
    /// Sign the root of a bottom tree with that tree's top leaf. Repeating this input sends vote and release again.
    Certify(TreeRoot),
    /// An envelope has arrived. The keeper trusts nothing about it.
    Receive(Envelope),
    /// The write with this sequence number is durable. This input must not come from the network process.
    Written(u64),
    /// Bind no further leaf, and cede the unused leaves to the next generation. Repeating this input sends the reports again.
    ///
    /// The operators must have agreed on that generation, and its secrets must be durable: a keeper never takes another successor.
    /// The reports go to that generation's keepers. They stay valid, so the node keeps them for a keeper that is absent.
    Retire(HandoverKeys),
}

/// What a keeper asks for or tells.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Output {
    /// Replace the ledger on disk, and answer with [`Input::Written`]. Writes must be made in order.
    Write {
        /// The write's number, which starts at 1 in each new [`super::Keeper`].
        sequence: u64,
        /// The whole new ledger.
        ledger: Ledger,
    },
    /// Deliver this envelope.
    Send(Envelope),
    /// The masks of a signature are known.
    Opened(Opened),
    /// The keeper does not vote.
    Refused(Rejection),
    /// An operator has sent a wrong term. The keeper knows that, but cannot prove it to others.
    Liar {
        /// The operator's index.
        operator: usize,
        /// The leaf of the wrong term.
        leaf: Leaf,
    },
    /// The input had no effect, for this reason.
    Ignored(Error),
}
