//! Compares the messages on chain with the cluster's own, to find evidence of a second signer for the brake or for a bar.
//!
//! An attestation names its validators only by their positions in the committees, and a reorg can change those. So nothing counts as
//! evidence until its signature has been verified.

use cluster::GroupKey;
use eth::{Epoch, Slot};
use slashing::{Evidence, EvidenceKind};

use super::Engine;
use crate::partials::Complete;
use crate::{Assignment, Content, Duty, EngineEvent, IncludedAttestation, Output, Sighting, Signed};

/// The maximum number of sightings that are verified at once. On mainnet, one can need the public keys of 30,000 validators.
const MOST_VERIFICATIONS: usize = 2;

/// For how many past epochs the cluster's own messages are remembered. An attestation can be included until the end of the next epoch.
const REMEMBERED_EPOCHS: u64 = 2;

/// For how many epochs this node reports evidence that too few peers confirm.
const UNCONFIRMED_EPOCHS: u64 = 16;

impl Engine {
    pub(super) fn note_combined(&mut self, complete: &[(Assignment, Complete)]) {
        for (assignment, Complete { signed, .. }) in complete {
            if let Signed::Attestation { data, .. } = signed {
                self.guards.own_messages.note_combined(assignment.key, *data);
            }
        }
    }

    /// Remembers the decided block, unless the previous client may still be proposing for its validator.
    pub(super) fn note_decided_block(&mut self, duty: Duty) {
        if let Some(Content::Proposer { key, proposal }) = self.decision(duty)
            && self.guards.check_holding(key).is_none()
        {
            let (key, root) = (*key, proposal.block_root());
            self.guards.own_messages.note_decided_block(duty.slot, key, root);
        }
    }

    pub(super) fn handle_sighting(&mut self, sighting: Sighting, out: &mut Vec<Output>) {
        let suspicion = match sighting {
            Sighting::Attestation(ref attestation) => self.examine_attestation(attestation),
            Sighting::Block { slot, root } => {
                let proposer = self.guards.own_messages.proposer_of_other_block(slot, root);
                proposer.and_then(|key| {
                    let validator = self.schedule.index_of(&key)?;
                    Some((key, Evidence { slot, validator, kind: EvidenceKind::ForeignBlock }))
                })
            }
        };

        let Some((key, evidence)) = suspicion else { return };
        if (self.guards.brake.needs(&evidence) || self.guards.check_holding(&key).is_some())
            && self.guards.verifying.len() < MOST_VERIFICATIONS
            && !self.guards.verifying.contains_key(&evidence)
        {
            self.guards.verifying.insert(evidence, self.guards.check_holding(&key).map(|_| key));
            out.push(Output::VerifySighting { sighting, key, evidence });
        }
    }

    /// Tells the gap check and the doppelganger check that the validators have attested. Returns the evidence that the attestation would
    /// be. It names the lowest validator index, so that all nodes report the same.
    fn examine_attestation(&mut self, attestation: &IncludedAttestation) -> Option<(GroupKey, Evidence)> {
        let IncludedAttestation { data, validators, .. } = attestation;
        let (slot, epoch) = (data.slot, self.window.spec().epoch_of(data.slot));
        // A later epoch would prolong the waits.
        if slot > self.slot_at(self.now) {
            return None;
        }

        let unconnected = self.config.peers.saturating_sub(1 + self.connected.len());
        let unseen = unconnected + qbft::faults(self.config.peers);

        let mut suspicions = Vec::new();
        let mut doppelganger = None;
        for &validator in validators {
            let Some(key) = self.schedule.key_of(validator) else { continue };

            // The previous client may attest until its validator has passed the doppelganger check.
            if let Some(check) = self.guards.doppelganger.as_mut().filter(|check| check.holds(&key)) {
                check.note_on_chain(key, epoch);
                if check.suspect(&key, epoch, unseen, self.config.threshold) {
                    doppelganger.get_or_insert((
                        key,
                        Evidence { slot, validator, kind: EvidenceKind::ForeignAttestation },
                    ));
                }
                continue;
            }
            if let Some(gap) = &mut self.guards.gap {
                gap.note_on_chain(epoch);
            }
            let kind = self.guards.own_messages.contradicts(&key, data);
            suspicions.extend(kind.map(|kind| (key, Evidence { slot, validator, kind })));
        }

        suspicions.retain(|(_, evidence)| self.can_vouch_for(evidence));
        suspicions.into_iter().min_by_key(|(_, evidence)| *evidence).or(doppelganger)
    }

    /// Whether this node can be sure of its own part in the evidence. To claim that it has not signed an attestation, it must still be
    /// withholding it, and the slot must be too late for its previous process.
    fn can_vouch_for(&self, evidence: &Evidence) -> bool {
        evidence.kind != EvidenceKind::ForeignAttestation
            || (self.guards.own_messages.has_withheld_attestations(evidence.slot)
                && evidence.slot.0 > self.slot_at(self.began).0.saturating_add(1))
    }

    pub(super) fn handle_verified_sighting(
        &mut self,
        evidence: Evidence,
        is_valid: bool,
        out: &mut Vec<Output>,
    ) {
        let Some(unchecked) = self.guards.verifying.remove(&evidence).filter(|_| is_valid) else { return };

        if let Some(key) = unchecked {
            self.bar_suspects(&key, evidence.slot, out);
        } else if self.can_vouch_for(&evidence) {
            out.push(Output::Event(EngineEvent::EvidenceFound(evidence)));
            self.handle_own_evidence(evidence, out);
        }
    }

    pub(super) fn sweep_evidence(&mut self) {
        let epoch = self.current_epoch();
        let ago = |epochs| -> Slot { self.window.spec().first_slot(Epoch(epoch.0.saturating_sub(epochs))) };
        self.guards.own_messages.forget_before(ago(REMEMBERED_EPOCHS));
        self.guards.brake.forget_evidence_until(ago(UNCONFIRMED_EPOCHS));
    }
}
