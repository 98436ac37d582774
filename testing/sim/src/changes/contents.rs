//! What operators suggest, and whose approval that needs. The latter is computed here independently of the product.

use std::collections::BTreeSet;

use cluster::Enr;
use eth::{Address, Epoch, SignatureBytes, ValidatorIndex};
use qbft::PeerIndex;
use reconfiguration::import::{Import, ImportedValidator};
use reconfiguration::{Content, Exiting, FeeGroup, Id, NewValidators, Newcomer};

use crate::ceremony::{existing_validator, new_operator};
use crate::world::fake::{Random, hash};

/// Any change of a cluster with so many nodes.
pub(super) fn draw(nodes: u8, now: u64, random: &mut Random) -> Content {
    let one = random.below(nodes.into()) as u8;
    match random.below(12) {
        0 => Content::Validators(vec![NewValidators {
            count: 1,
            fee_recipient: address(random),
            withdrawal: address(random),
        }]),
        1 => Content::NewShares,
        2 => replace(one),
        3 => Content::AddOperators(vec![newcomer()]),
        4 => {
            let helping = if random.one_in(2) { vec![one] } else { Vec::new() };
            Content::RemoveOperators { leaving: vec![one], helping, threshold: None }
        }
        5 | 6 => {
            let validators = vec![Exiting { position: 0, index: ValidatorIndex(7) }];
            Content::Exit { epoch: Epoch(random.number() % 1000), validators }
        }
        7 if one.is_multiple_of(2) => Content::RemoveValidators(vec![random.below(2) as u32]),
        7 => {
            let validator = ImportedValidator {
                public_key: existing_validator(1),
                fee_recipient: address(random),
                withdrawal: address(random),
            };
            Content::ImportValidators(Import { dealer: one, timestamp: now, validators: vec![validator] })
        }
        _ => fees(now, random),
    }
}

pub(super) fn fees(now: u64, random: &mut Random) -> Content {
    let group = FeeGroup {
        fee_recipient: address(random),
        gas_limit: 30_000_000 + random.number() % 1000,
        validators: vec![0],
    };
    Content::Fees { timestamp: now, groups: vec![group] }
}

pub(super) fn replace(leaving: u8) -> Content {
    Content::ReplaceOperator { leaving, joining: newcomer() }
}

fn newcomer() -> Newcomer {
    Newcomer { record: Enr::new(&new_operator(1), None, None).to_string(), addresses: Vec::new() }
}

fn address(random: &mut Random) -> Address {
    Address([1 + random.below(200) as u8; 20])
}

/// The operators whose approval counts, and how many of them are needed.
pub(super) fn needed(content: &Content, nodes: u8) -> (BTreeSet<PeerIndex>, usize) {
    let is_absent = |operator: &u8| match content {
        Content::ReplaceOperator { leaving, .. } => leaving == operator,
        Content::RemoveOperators { leaving, helping, .. } => {
            leaving.contains(operator) && !helping.contains(operator)
        }
        _ => false,
    };
    let operators: BTreeSet<PeerIndex> = (0..nodes).filter(|one| !is_absent(one)).map(PeerIndex).collect();
    let count = match content {
        Content::Fees { .. } | Content::Exit { .. } => (2 * usize::from(nodes)).div_ceil(3),
        _ => operators.len(),
    };
    (operators, count)
}

pub(super) fn signatures(id: Id, operator: PeerIndex) -> Vec<SignatureBytes> {
    let mut bytes = [0; 96];
    bytes[..32].copy_from_slice(&hash(&[&id.0.0, &[operator.0]]));
    vec![SignatureBytes(bytes)]
}

/// The last epoch of the old shares, if the change makes new ones.
pub(super) fn last_epoch(content: &Content) -> Option<Epoch> {
    (!matches!(content, Content::Validators(_))).then_some(Epoch(1000))
}
