//! Counts the operators that report the same evidence of a second signer.
//!
//! A double vote or a foreign block is proof in itself, so one honest reporter is enough. An attestation that a node has merely not signed
//! may have come from its peers. It is proof only if a quorum has not signed it, because then too few nodes remain to reach the threshold,
//! even if f members of that quorum lie.

use std::collections::{BTreeMap, BTreeSet};

use eth::Slot;
use qbft::{PeerIndex, Time};
use slashing::{Evidence, EvidenceKind};

use super::REPORT_LIFETIME_MS;

/// The maximum length of each list in an [`EvidenceReport`]. One entry is enough to engage the brake.
pub const MOST_REPORTED_EVIDENCE: usize = 16;

/// A node's evidence of a second signer, without what its operator has acknowledged.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EvidenceReport {
    pub seen: BTreeSet<Evidence>,
    pub confirmed: BTreeSet<Evidence>,
}

impl EvidenceReport {
    pub(crate) fn is_empty(&self) -> bool {
        self.seen.is_empty() && self.confirmed.is_empty()
    }

    fn lists(&self, evidence: &Evidence) -> bool {
        self.seen.contains(evidence) || self.confirmed.contains(evidence)
    }

    fn proves(&self, evidence: &Evidence) -> bool {
        self.confirmed.contains(evidence)
            || (self.seen.contains(evidence) && evidence.kind != EvidenceKind::ForeignAttestation)
    }
}

#[derive(Debug, Default)]
pub(super) struct EvidenceTally {
    own: EvidenceReport,
    peers: BTreeMap<PeerIndex, (Time, EvidenceReport)>,
}

impl EvidenceTally {
    pub(super) fn seen(&self) -> &BTreeSet<Evidence> {
        &self.own.seen
    }

    pub(super) fn see(&mut self, evidence: Evidence) {
        self.own.seen.insert(evidence);
        if self.own.seen.len() > MOST_REPORTED_EVIDENCE {
            self.own.seen.pop_first();
        }
    }

    pub(super) fn forget_until(&mut self, slot: Slot) {
        self.own.seen.retain(|evidence| evidence.slot > slot);
    }

    pub(super) fn record_report(&mut self, peer: PeerIndex, mut report: EvidenceReport, now: Time) {
        for list in [&mut report.seen, &mut report.confirmed] {
            *list = list.iter().rev().take(MOST_REPORTED_EVIDENCE).copied().collect();
        }
        self.peers.insert(peer, (now, report));
    }

    pub(super) fn confirmed(&self, needed: usize, quorum: usize, now: Time) -> BTreeSet<Evidence> {
        let current = self.peers.values().filter(|(at, _)| now <= at.plus_ms(REPORT_LIFETIME_MS));
        let reports: Vec<&EvidenceReport> = current.map(|(_, report)| report).chain([&self.own]).collect();

        let is_confirmed = |evidence: &&Evidence| {
            reports.iter().filter(|report| report.proves(evidence)).count() >= needed
                || reports.iter().filter(|report| report.lists(evidence)).count() >= quorum
        };
        let listed = reports.iter().flat_map(|report| report.seen.iter().chain(&report.confirmed));
        listed.filter(is_confirmed).copied().collect()
    }
}
