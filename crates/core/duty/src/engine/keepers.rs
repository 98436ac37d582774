//! Has the keeper sign each duty from Izar on, and publishes the signatures. No validator client takes part.

use std::collections::BTreeMap;
use std::sync::Arc;

use cluster::GroupKey;
use eth::izar::{self, XmssSignature};
use eth::{Epoch, ProposerPreferences, Root, Slot, XmssSignedPayload};
use qbft::PeerIndex;
use slashing::Watermark;

use super::{Engine, rollback, share_of};
use crate::keepers::KeeperSigning;
use crate::kinds::{self, randao_reveal};
use crate::partial::SigningRoots;
use crate::{
    Content, DoppelgangerEnd, Duty, DutyKind, EngineEvent, KeeperNews, KeeperReport, KeeperRequest, Output,
    Publication, Reason, Signed, XmssPublication,
};

impl Engine {
    pub(super) fn has_bls(&self, duty: Duty) -> bool {
        let slot = if duty.kind == DutyKind::Exit { self.slot_at(self.now) } else { duty.slot };
        self.window.spec().has_bls(slot)
    }

    /// Asks the keeper for the RANDAO reveal of a proposal, unless the engine has it.
    pub(super) fn request_reveal(&self, slot: Slot, out: &mut Vec<Output>) {
        if let Some(proposer) = self.schedule.proposer(&self.window, slot)
            && !self.window.spec().has_bls(slot)
            && randao_reveal(self.view(), slot, &proposer.key).is_none()
        {
            out.push(Output::Reveal { slot, key: proposer.key });
        }
    }

    pub(super) fn handle_reveal(&mut self, slot: Slot, key: GroupKey, root: Root, out: &mut Vec<Output>) {
        let duty = Duty::new(slot, DutyKind::Proposer);
        if self.window.admits(duty, self.now) {
            self.duties.state(duty).reveal = Some((key, root));
            self.fetch_own_value(duty, out);
            self.validate_open_values(duty, out);
        }
    }

    /// Preferences need no consensus, since nodes with the same chain and settings want the same ones.
    pub(super) fn sign_preferences(&mut self, preferences: ProposerPreferences, out: &mut Vec<Output>) {
        let duty = Duty::new(preferences.proposal_slot, DutyKind::ProposerPreferences);
        if let Ok(key) = kinds::preferring_proposer(self.view(), &preferences) {
            self.ask_keeper(duty, vec![(key, Signed::ProposerPreferences(preferences))], out);
        }
    }

    /// Has the keeper sign whatever of the duty's decision may be signed by now. A repeated call adds nothing twice.
    pub(super) fn sign_decision(&mut self, duty: Duty, out: &mut Vec<Output>) {
        if self.has_bls(duty) {
            return;
        }

        let messages = match self.decision(duty) {
            Some(Content::Attester(set)) => Vec::from_iter(set.iter().map(|(key, datum)| {
                let (validator, committee) = (Some(datum.duty.validator_index), datum.duty.committee_index);
                (*key, Signed::Attestation { data: datum.data, validator, committee })
            })),
            Some(Content::PayloadAttestation(votes)) => {
                Vec::from_iter(votes.iter().filter_map(|(key, data)| {
                    Some((
                        *key,
                        Signed::PayloadAttestation { data: *data, validator: self.schedule.index_of(key)? },
                    ))
                }))
            }
            Some(Content::Proposer { key, proposal }) => vec![(*key, Signed::Block(Arc::clone(proposal)))],
            _ => return,
        };
        self.ask_keeper(duty, messages, out);
    }

    /// The envelope follows the block's signature, so that all keepers take their leaves in the same order.
    pub(super) fn sign_payload(&mut self, slot: Slot, out: &mut Vec<Output>) {
        let proposing = Duty::new(slot, DutyKind::Proposer);
        if let Some(&Content::Proposer { key, ref proposal }) = self.decision(proposing)
            && self.signing(proposing, &key).is_some_and(|signing| signing.is_signed)
            && let Ok(payload) = kinds::decided_payload(self.view(), slot, proposal.block_root())
        {
            self.ask_keeper(
                Duty::new(slot, DutyKind::Payload),
                vec![(key, Signed::Payload { slot, root: payload.root() })],
                out,
            );
        }
    }

    /// Passes the same gate as a validator client's signatures.
    fn ask_keeper(&mut self, duty: Duty, messages: Vec<(GroupKey, Signed)>, out: &mut Vec<Output>) {
        if self.has_bls(duty) || !self.window.admits(duty, self.now) {
            return;
        }

        let proposers = self.schedule.proposers_from(Slot(duty.slot.0.saturating_add(1)));
        let mut roots = SigningRoots::new(self.window.spec());
        let mut admitted = Vec::new();
        for (key, signed) in messages {
            let root = roots.of(&signed);
            let is_new = self.signing(duty, &key).is_none_or(|signing| signing.needs_request(root));

            if is_new
                && self.is_ours(&key)
                && self.admit_signature(duty, &key, root).is_ok()
                && self.may_send(&key, &signed)
            {
                admitted.push((root, KeeperRequest { key, signed, has_proposal: proposers.contains(&key) }));
            }
        }

        for (root, KeeperRequest { key, signed, .. }) in &admitted {
            let signing = self.duties.state(duty).keepers.entry(*key).or_default();
            (signing.requested, signing.refusal, signing.is_signed) =
                (Some((*root, signed.clone())), None, false);
            self.note_own_signature(*key, signed);
        }
        if !admitted.is_empty() {
            out.push(Output::SignWithKeepers {
                duty,
                requests: admitted.into_iter().map(|(_, request)| request).collect(),
            });
        }
    }

    pub(super) fn handle_keeper_reports(&mut self, reports: Vec<KeeperReport>, out: &mut Vec<Output>) {
        let mut votes: BTreeMap<(Duty, PeerIndex), usize> = BTreeMap::new();
        let mut signatures: BTreeMap<Duty, Vec<(GroupKey, XmssSignature)>> = BTreeMap::new();

        for KeeperReport { duty, key, signing_root, news } in reports {
            if self.has_bls(duty) || !self.is_ours(&key) || !self.window.admits(duty, self.now) {
                continue;
            }

            let signing = self.duties.state(duty).keepers.entry(key).or_default();
            let is_requested = signing.requested.as_ref().is_some_and(|(root, _)| *root == signing_root);
            match news {
                KeeperNews::Voted { operator, source } if usize::from(operator.0) < self.config.peers => {
                    if signing.voters.insert(operator) {
                        *votes.entry((duty, operator)).or_default() += 1;
                    }
                    self.note_vote(duty, key, operator, source, out);
                }
                KeeperNews::Signed(signature) if is_requested => {
                    signing.is_signed = true;
                    signatures.entry(duty).or_default().push((key, signature));
                }
                KeeperNews::NoLeaf if is_requested => signing.refusal = Some(Reason::NoFreeLeaf),
                KeeperNews::NoKey if is_requested => signing.refusal = Some(Reason::PqKeyUnavailable),
                _ => {}
            }
        }

        for ((duty, operator), count) in votes {
            out.push(Output::Event(EngineEvent::PartialsStored { duty, share: share_of(operator), count }));
        }
        for (duty, signatures) in signatures {
            self.note_time(duty, |times| &mut times.complete);
            // These two get a leaf only if a quorum can spare one, and are no missed duty otherwise.
            if matches!(duty.kind, DutyKind::PayloadAttestation | DutyKind::ProposerPreferences) {
                self.expect_assignments(duty, signatures.iter().map(|(key, _)| (*key).into()).collect(), out);
            }
            self.publish_keepers_signatures(duty, signatures, out);
        }
    }

    /// A peer's vote tells the guards all that its verified partial signature does before Izar.
    fn note_vote(
        &mut self,
        duty: Duty,
        key: GroupKey,
        operator: PeerIndex,
        source: Epoch,
        out: &mut Vec<Output>,
    ) {
        let epoch = self.window.spec().epoch_of(duty.slot);
        if operator == self.config.me {
            return;
        }

        let watermark = match duty.kind {
            DutyKind::Attester if source <= epoch => {
                Watermark::of(slashing::Signable::Attestation { source, target: epoch })
            }
            DutyKind::Proposer => Watermark::of(slashing::Signable::Block { slot: duty.slot }),
            _ => return,
        };
        self.guards.rollback.see(operator, key, watermark);

        let (faults, threshold) = (qbft::faults(self.config.peers), self.config.threshold);
        self.update_check(DoppelgangerEnd::PeersSign, out, |check| {
            check.note_signing_peer(operator, &key, faults, threshold)
        });
        if self.samples_shares(duty.kind) {
            self.handle_verified_share(operator, epoch, &[true], out);
        }
    }

    pub(super) fn note_own_signature(&mut self, key: GroupKey, signed: &Signed) {
        if let Some(highest) = rollback::watermark_of(signed) {
            self.guards.rollback.note_sent(key, highest);
            if let Some((gap, vote)) = self.guards.gap.as_mut().zip(highest.vote) {
                gap.note_attested(vote.target);
            }
        }
    }

    fn publish_keepers_signatures(
        &mut self,
        duty: Duty,
        signatures: Vec<(GroupKey, XmssSignature)>,
        out: &mut Vec<Output>,
    ) {
        let (mut attestations, mut votes, mut preferences) = (Vec::new(), Vec::new(), Vec::new());
        let assignments = Vec::from_iter(signatures.iter().map(|(key, _)| (*key).into()));

        for (key, signature) in signatures {
            let Some((_, signed)) = self.signing(duty, &key).and_then(|signing| signing.requested.clone())
            else {
                continue;
            };
            match signed {
                Signed::Attestation { data, validator, committee } => {
                    // The indices are not signed, so those from the local beacon node take precedence over the leader's.
                    let known = self.view().attesters(duty.slot).and_then(|on_duty| on_duty.get(&key));
                    let (attester_index, committee_index) = known
                        .map_or((validator.unwrap_or_default(), committee), |known| {
                            (known.validator_index, known.committee_index)
                        });

                    attestations.push(izar::SingleAttestation {
                        committee_index,
                        attester_index,
                        data,
                        signature,
                    });
                    self.guards.own_messages.note_combined(key, data);
                }
                Signed::PayloadAttestation { data, validator } => {
                    votes.push(izar::PayloadAttestationMessage {
                        validator_index: validator,
                        data,
                        signature,
                    });
                }
                Signed::ProposerPreferences(message) => preferences.push(izar::Signed { message, signature }),
                Signed::Payload { slot, .. } => {
                    let payload = kinds::whole_block(self.view(), slot).and_then(|block| block.own_payload());
                    let signed = payload.map(|payload| {
                        XmssPublication::Payload(Box::new(XmssSignedPayload { payload, signature }))
                    });
                    out.extend(signed.map(|what| publish(duty, vec![key.into()], what)));
                }
                _ => {
                    self.duties.state(duty).keepers.entry(key).or_default().unpublished = Some(signature);
                    self.publish_keepers_block(duty, out);
                    self.send_payload(duty, out);
                    self.plan_to_request_block(duty);
                    self.sign_payload(duty.slot, out);
                }
            }
        }

        let what = match duty.kind {
            DutyKind::Attester => XmssPublication::Attestations(attestations),
            DutyKind::PayloadAttestation => XmssPublication::PayloadAttestations(votes),
            DutyKind::ProposerPreferences => XmssPublication::ProposerPreferences(preferences),
            _ => return,
        };
        out.push(publish(duty, assignments, what));
    }

    /// Publishes the signed block, if this node has its attestations.
    pub(super) fn publish_keepers_block(&mut self, duty: Duty, out: &mut Vec<Output>) {
        let Some(&Content::Proposer { key, ref proposal }) = self.decision(duty) else { return };
        let decided = Arc::clone(proposal);

        let state = self.duties.state(duty);
        if let Some(block) = state.whole_blocks.with_attestations(&decided)
            && let Some(signature) =
                state.keepers.get_mut(&key).and_then(|signing| signing.unpublished.take())
            && let Some(signed) = eth::Proposal::clone(block).sign_with_xmss(signature)
        {
            out.push(publish(duty, vec![key.into()], XmssPublication::Block(Box::new(signed))));
        }
    }

    pub(super) fn signing(&self, duty: Duty, key: &GroupKey) -> Option<&KeeperSigning> {
        self.duties.get(&duty)?.keepers.get(key)
    }
}

fn publish(duty: Duty, assignments: Vec<crate::Assignment>, what: XmssPublication) -> Output {
    Output::Publish { duty, assignments, what: Publication::Xmss(what) }
}
