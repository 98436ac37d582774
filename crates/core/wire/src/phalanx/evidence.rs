//! Encodes and decodes a node's evidence of a second signer (docs/protocol/fast-wire.md).

use std::collections::BTreeSet;

use duty::{Evidence, EvidenceKind, EvidenceReport, MOST_REPORTED_EVIDENCE};
use eth::{Slot, ValidatorIndex};

use super::reader::{Reader, put_number};
use crate::reject::Reject;

const DOUBLE_VOTE: u8 = 1;
const FOREIGN_BLOCK: u8 = 2;
const FOREIGN_ATTESTATION: u8 = 3;

pub(super) fn put_evidence(report: &EvidenceReport, out: &mut Vec<u8>) {
    for list in [&report.seen, &report.confirmed] {
        let listed = list.iter().take(MOST_REPORTED_EVIDENCE);
        put_number(listed.len() as u64, out);
        for evidence in listed {
            out.push(match evidence.kind {
                EvidenceKind::DoubleVote => DOUBLE_VOTE,
                EvidenceKind::ForeignBlock => FOREIGN_BLOCK,
                EvidenceKind::ForeignAttestation => FOREIGN_ATTESTATION,
            });
            put_number(evidence.slot.0, out);
            put_number(evidence.validator.0, out);
        }
    }
}

pub(super) fn read_evidence(reader: &mut Reader<'_>) -> Result<EvidenceReport, Reject> {
    Ok(EvidenceReport { seen: read_list(reader)?, confirmed: read_list(reader)? })
}

/// Skips the kinds of evidence that a later release may add.
fn read_list(reader: &mut Reader<'_>) -> Result<BTreeSet<Evidence>, Reject> {
    let count = reader.count()?;
    if count > MOST_REPORTED_EVIDENCE {
        return Err(Reject::TooManyEntries { limit: MOST_REPORTED_EVIDENCE });
    }

    let mut list = BTreeSet::new();
    for _ in 0..count {
        let kind = match reader.byte()? {
            DOUBLE_VOTE => Some(EvidenceKind::DoubleVote),
            FOREIGN_BLOCK => Some(EvidenceKind::ForeignBlock),
            FOREIGN_ATTESTATION => Some(EvidenceKind::ForeignAttestation),
            _ => None,
        };
        let (slot, validator) = (Slot(reader.number()?), ValidatorIndex(reader.number()?));
        list.extend(kind.map(|kind| Evidence { slot, validator, kind }));
    }
    Ok(list)
}
