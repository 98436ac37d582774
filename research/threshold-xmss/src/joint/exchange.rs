//! The contents of one round's messages, and the comparison of each value with its hashes.

use std::collections::BTreeMap;

use super::plan::{Plan, Transfer};
use crate::error::Error;
use crate::operators::OperatorSet;

const HASH_BYTES: usize = blake3::OUT_LEN;

impl Transfer {
    /// The bytes that this transfer adds to the message from `sender` to `recipient`.
    fn bytes(&self, sender: usize, recipient: usize, value_bytes: usize) -> usize {
        if !self.knowers.contains(sender) || !self.recipients.contains(recipient) {
            0
        } else if sender == self.sender {
            value_bytes
        } else {
            HASH_BYTES
        }
    }
}

pub(crate) fn content_bytes(plan: &Plan, round: usize, sender: usize, recipient: usize) -> usize {
    let transfers = plan.transfers(round);
    transfers.iter().map(|transfer| transfer.bytes(sender, recipient, plan.value_bytes(round))).sum()
}

/// The content for each other participant. `known` has the transfers whose values `operator` knows, in the plan's order.
pub(crate) fn pack(plan: &Plan, operator: usize, known: &[(Transfer, Vec<u8>)]) -> BTreeMap<usize, Vec<u8>> {
    let peers = plan.participants.without(operator);
    let mut contents: BTreeMap<usize, Vec<u8>> = peers.iter().map(|peer| (peer, Vec::new())).collect();
    for (transfer, value) in known {
        let hash;
        let part = if transfer.sender == operator {
            value.as_slice()
        } else {
            hash = blake3::hash(value);
            hash.as_bytes()
        };
        for recipient in transfer.recipients.iter() {
            contents.entry(recipient).or_default().extend_from_slice(part);
        }
    }
    contents
}

/// The values for `operator`, each with its term. `contents` has a content of the right length from each other participant.
///
/// The comparison cannot wait for a later round: messages that depend on a wrong value would reveal secrets to its sender.
pub(crate) fn unpack<'a>(
    plan: &Plan,
    round: usize,
    operator: usize,
    contents: &'a BTreeMap<usize, Vec<u8>>,
) -> Result<Vec<(OperatorSet, &'a [u8])>, Error> {
    let mut unread: BTreeMap<usize, &[u8]> =
        contents.iter().map(|(sender, content)| (*sender, &content[..])).collect();
    let mut values = Vec::new();
    for transfer in plan.transfers(round) {
        if !transfer.recipients.contains(operator) {
            continue;
        }
        let mut read_part = |sender: usize| {
            let (part, rest) =
                unread[&sender].split_at(transfer.bytes(sender, operator, plan.value_bytes(round)));
            unread.insert(sender, rest);
            part
        };
        let value = read_part(transfer.sender);
        let hash = blake3::hash(value);
        for witness in transfer.knowers.without(transfer.sender).iter() {
            if hash != *read_part(witness) {
                let suspects = OperatorSet::default().with(transfer.sender).with(witness);
                return Err(Error::Mismatch { round, suspects });
            }
        }
        values.push((transfer.term, value));
    }
    Ok(values)
}
