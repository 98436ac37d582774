//! Reviews finished duties, and records how the beacon nodes, signers, peers and the cluster as a whole performed. These results outlive
//! the duties' own records, which `History` drops after a few epochs.

use duty::{Duty, DutyKind, Reason, Time};
use eth::{Slot, Spec};
use qbft::PeerIndex;

use crate::attempts::{BuildFault, Component, Fault, Miss, Work};
use crate::facts::{Age, Facts, Tally};
use crate::history::{Build, KINDS, Steps};
use crate::identity::Identity;
use crate::losses::{is_consequence, is_missed};
use crate::nodes::Nodes;
use crate::observations::Observations;
use crate::status::NodeState;
use crate::words::listed;

/// The lower bound on the threshold above which building a block counts as slow, in milliseconds.
///
/// The threshold is normally three quarters of the attestation deadline, such as 3 s of 4 s. This bound keeps it reasonable on test chains
/// with very short slots.
const SLOW_BUILD_MS: i64 = 2_000;

/// For how many slots, starting at a duty's slot, this node must stay able to observe the duty's outcome. If the node loses sight of the
/// outcome within that time, for example because its beacon nodes fail, the duty counts as unknown instead of missed.
///
/// Seeing whether the duty was included on chain takes two slots. A beacon node failure in those slots can take two more slots to be
/// detected.
const OBSERVED_SLOTS: u64 = 4;

const BLOCK: Work = Work::Duty(DutyKind::Proposer);

struct Review<'a> {
    observed: &'a mut Observations,
    identity: &'a Identity,
    facts: &'a Facts,
    nodes: Nodes,
    now: Time,
    spec: &'a Spec,
}

/// Reviews the recent duties, and records in `observed` whether each beacon node, signer and peer, and the cluster as a whole, succeeded at
/// its part in them. `me` is this node's peer index. Called in the last third of each slot.
pub fn review(identity: &Identity, me: usize, observed: &mut Observations, now: Time, spec: &Spec) {
    let facts = Facts::gather(identity, me, observed, now, spec);
    let mut review = Review { observed, identity, facts: &facts, nodes: Nodes::assess(&facts), now, spec };
    review.note_outage();
    review.note_unobserved_duties();
    review.note_missed_attestation();
    review.note_who_is_away();
    review.assess_components();
    review.assess_cluster();
    review.follow_accounts();
    review.dismiss_removed_components();
    review.follow_peers();
}

impl Review<'_> {
    fn is_able(&self, position: usize) -> bool {
        self.nodes.all.get(position).is_some_and(|node| node.state == NodeState::Able)
    }

    /// Records the current slot as part of an outage if enough nodes are connected but too few can sign. This happens when a connected node
    /// has stopped responding, or is still starting.
    ///
    /// Outages with too few connections are recorded separately, by `Observations::set_connected`.
    fn note_outage(&mut self) {
        let Nodes { able, starting, has_quorum, .. } = self.nodes;
        let needed = self.facts.needed;
        let is_connected = self.observed.connected.len() + 1 >= needed;
        // The doppelganger check is the cause of its own misses.
        let waits_for_starting_nodes =
            able < needed && able + starting >= needed && !self.facts.may_peers_be_checking;
        if is_connected && (!has_quorum || waits_for_starting_nodes) {
            self.observed.outages.include(self.spec.slot_at_ns(self.now.0));
        }
    }

    /// Records who has been away in this slot, if it has a block. A short outage ends before it gets a finding that would name them.
    fn note_who_is_away(&mut self) {
        let slot = self.spec.slot_at_ns(self.now.0);
        let start_ns = self.spec.slot_start_ns(slot);
        let is_away = |(peer, position): &(u8, usize)| {
            let since = self.observed.liveness.responsive_since(PeerIndex(*peer), self.now);
            *position != self.facts.me
                && (!self.is_able(*position) || since.is_none_or(|since| since.0 > start_ns))
        };
        let away = (0..=u8::MAX).zip(0..self.facts.nodes.len()).filter(is_away);
        let names = listed(away.map(|(_, position)| self.facts.nodes[position].operator.clone()));

        if let Some(steps) = self.observed.history.duties.get_mut(&Duty::new(slot, DutyKind::Proposer)) {
            steps.away = Some(names).filter(|names| !names.is_empty());
        }
    }

    /// Sets `is_unobserved` on recent duties if this node cannot see their outcome, for example because its beacon nodes are failing. Peers
    /// may have completed such a duty without this node, so it counts as unknown instead of missed.
    fn note_unobserved_duties(&mut self) {
        let own = &self.facts.nodes[self.facts.me];
        let sees_chain = !self.facts.readiness.blames_beacon_node()
            && own.beacon_node.is_none_or(|condition| crate::beacon_nodes::next_step(condition).is_none());
        let sees_peers = !self.nodes.may_others_have_quorum();

        let now = self.spec.slot_at_ns(self.now.0);
        for (duty, steps) in &mut self.observed.history.duties {
            let is_searched_in_blocks =
                matches!(duty.kind, DutyKind::Proposer | DutyKind::Attester | DutyKind::SyncMessage);
            let is_recent = duty.slot <= now && now.0 < duty.slot.0 + OBSERVED_SLOTS;
            steps.is_unobserved |= is_recent && !(sees_chain && (sees_peers || is_searched_in_blocks));
        }
    }

    /// Remembers the slot of the latest missed attestation, so that a later drop in rewards can be matched to it. The on-chain rewards show
    /// the loss only after a few epochs, when `History` has already dropped the duty.
    fn note_missed_attestation(&mut self) {
        if let Some(missed) = self.facts.attestations.iter().find(|tally| is_missed(tally)) {
            self.observed.latest_missed_attestation = Some(missed.slot);
        }
    }

    /// Records how the beacon nodes and signers performed in each duty that has just ended.
    ///
    /// The assessment depends on which cluster nodes were able to sign during the duty, but only their current state is known. A later
    /// assessment could therefore use the wrong state. So each duty is assessed once, as soon as it ends.
    fn assess_components(&mut self) {
        let is_witness = self.is_able(self.facts.me) && self.nodes.has_quorum;
        let mut ended = Vec::new();
        for (duty, steps) in &mut self.observed.history.duties {
            if duty.kind != DutyKind::Attester
                && steps.is_witnessed.is_none()
                && is_over(*duty, self.now, self.spec)
            {
                steps.is_witnessed = Some(is_witness);
                ended.push((*duty, steps.clone()));
            }
        }

        for (duty, steps) in ended {
            self.assess_beacon_nodes(duty.slot, &steps);
            // Some validator clients cannot aggregate in a cluster at all, and their operators could not end that finding.
            if matches!(
                duty.kind,
                DutyKind::Proposer | DutyKind::Payload | DutyKind::SyncMessage | DutyKind::PayloadAttestation
            ) {
                self.assess_signers(duty, &steps);
            }
        }
    }

    fn assess_beacon_nodes(&mut self, slot: Slot, steps: &Steps) {
        for (source, build) in &steps.builds {
            let Some(name) = self.observed.beacon_endpoints.get(usize::from(source.0)) else { continue };
            let fault = self.fault_of(slot, build);
            // A beacon node may be right to refuse a block for a validator that a reorganisation has replaced.
            let is_excused = build.is_excused || steps.missed.contains(&Reason::DutiesUnknown);
            if fault.is_none() || !is_excused {
                self.observed.attempts.note(
                    Component::BeaconNode(name.clone()),
                    BLOCK,
                    slot,
                    fault.map(Fault::Building),
                );
            }
        }
    }

    fn fault_of(&self, slot: Slot, build: &Build) -> Option<BuildFault> {
        let Some(built) = build.built else { return Some(BuildFault::NoBlock) };
        let took_ms = built - build.requested_at;
        if build.pays_other_address {
            Some(BuildFault::FeeRecipient)
        } else if took_ms > late_from_ms(slot, self.spec).max(SLOW_BUILD_MS) {
            Some(BuildFault::Slow(took_ms))
        } else if build.is_empty && self.observed.expects_transactions {
            Some(BuildFault::Empty)
        } else {
            None
        }
    }

    fn assess_signers(&mut self, duty: Duty, steps: &Steps) {
        let Some(key) = steps.first_key else { return };
        for (peer, name) in (0..=u8::MAX).map(PeerIndex).zip(&self.identity.peers) {
            let component = match &self.observed.signers {
                _ if usize::from(peer.0) != self.facts.me => Component::Peer(name.clone()),
                Some(signers) if signers.has_share_of(&key) => Component::Signer(signers.name_for(&key)),
                _ => Component::ValidatorClient,
            };

            if steps.signers.contains(&peer.0) {
                self.observed.attempts.note(component, Work::Duty(duty.kind), duty.slot, None);
            } else if self.had_to_sign(peer, duty, steps) {
                self.observed.attempts.note(
                    component,
                    Work::Duty(duty.kind),
                    duty.slot,
                    Some(Fault::Unsigned),
                );
            }
        }
    }

    /// Returns true if `peer` was expected to sign the duty. A node that was down, starting or otherwise impaired is excused, because the
    /// operator was already warned about that separately.
    fn had_to_sign(&self, peer: PeerIndex, duty: Duty, steps: &Steps) -> bool {
        let position = usize::from(peer.0);
        let was_signable = steps.complete.is_some()
            || steps.missed.contains(&Reason::PartialsMissing)
            || steps.missed.contains(&Reason::ValidatorClientSilent);
        if !was_signable
            || steps.are_peers_excused
            || steps.is_witnessed != Some(true)
            || !self.is_able(position)
        {
            return false;
        }

        if duty.kind == DutyKind::Payload {
            let block = self.observed.history.duties.get(&Duty::new(duty.slot, DutyKind::Proposer));
            if block.is_none_or(|block| !block.signers.contains(&peer.0)) {
                return false;
            }
        }
        if position == self.facts.me {
            return duty.kind != DutyKind::Proposer || steps.is_permitted;
        }

        let node = &self.facts.nodes[position];
        let linked = self.observed.liveness.responsive_since(peer, self.now);
        let has_begun = node.age == Age::Settled
            || node.signed.iter().any(|(slot, has_signed)| *has_signed && *slot < duty.slot);
        has_begun && linked.is_some_and(|since| since.0 < self.spec.slot_start_ns(duty.slot))
    }

    /// Records in `observed.attempts` whether the cluster completed or missed each recent duty. Attestations are skipped, because a single
    /// missed attestation is not reported. The `losses` and `rewards` modules report repeated misses.
    ///
    /// This runs in every slot and updates earlier results, because a published message may still be left out of the chain.
    fn assess_cluster(&mut self) {
        for kind in KINDS.into_iter().filter(|kind| *kind != DutyKind::Attester) {
            for tally in self.facts.tallies(kind).iter().rev().filter(|tally| !tally.is_awaited) {
                if !is_missed(tally) {
                    self.observed.attempts.note(Component::Cluster, Work::Duty(kind), tally.slot, None);
                } else if let Some(miss) = self.certain_miss(kind, tally) {
                    self.observed.attempts.note(
                        Component::Cluster,
                        Work::Duty(kind),
                        tally.slot,
                        Some(Fault::Missed(miss)),
                    );
                }
            }
        }
    }

    /// Returns why a duty was missed, if this node is certain that the whole cluster missed it.
    ///
    /// Returns `None` if the other nodes may have completed the duty without this node seeing it. Also returns `None` if the cause has its
    /// own warning, as a cluster outage does.
    fn certain_miss(&self, kind: DutyKind, tally: &Tally) -> Option<Miss> {
        let steps = self.observed.history.duties.get(&Duty::new(tally.slot, kind))?;
        if steps.is_witnessed != Some(true) || tally.is_unknown || tally.is_in_outage || is_consequence(tally)
        {
            return None;
        }

        match (tally.reason, steps.published) {
            (
                Some(
                    Reason::StartedLate | Reason::Switch | Reason::DutiesUnknown | Reason::PublicationUnseen,
                ),
                _,
            ) => None,
            (None, Some(ms)) if kind == DutyKind::Proposer && ms > late_from_ms(tally.slot, self.spec) => {
                Some(Miss::Late(ms))
            }
            _ if crate::losses::is_lost_at_relay(tally) => Some(Miss::AtRelay),
            (Some(reason), _) => Some(Miss::Reason(reason.code().to_owned())),
            (None, _) if tally.is_left_out => Some(Miss::LeftOut),
            (None, _) => Some(Miss::Stalled(tally.stall)),
        }
    }

    /// Updates the recorded outcome of the cluster's latest block proposal to match the chain.
    ///
    /// The node first records an outcome from what it sees during the slot. Its earnings records later show whether the chain really
    /// included the block, and they take precedence. But a miss that is already recorded keeps its original cause.
    fn follow_accounts(&mut self) {
        let Some(block) = self.observed.latest_booked_block.clone() else { return };
        let attempts = &mut self.observed.attempts;
        let is_explained = attempts
            .latest(&Component::Cluster, &BLOCK)
            .is_some_and(|latest| latest.slot == block.slot && latest.fault.is_some());
        if block.miss.is_some() && is_explained {
            return;
        }

        // In an outage, the step at which the block has stopped is not the cause.
        let is_in_outage = self.observed.outages.covers(block.slot, self.spec);
        let steps = self.observed.history.duties.get(&Duty::new(block.slot, DutyKind::Proposer));
        let outage = steps.and_then(|steps| steps.away.clone()).map_or(Miss::TooFewNodes, Miss::NodesAway);
        let miss = block.miss.map(|miss| if is_in_outage { outage } else { miss });
        attempts.note(Component::Cluster, BLOCK, block.slot, miss.map(Fault::Missed));
    }

    fn dismiss_removed_components(&mut self) {
        let Observations { attempts, beacon_endpoints, signers, builders, has_validator_api, .. } =
            self.observed;
        let signs_for_all =
            signers.as_ref().is_some_and(|own| own.validator_count() >= self.identity.validators);
        attempts.dismiss(|attempt| match &attempt.component {
            Component::Cluster => false,
            Component::BeaconNode(name) => !beacon_endpoints.contains(name),
            Component::Signer(name) => signers.as_ref().is_none_or(|own| !own.includes(name)),
            Component::ValidatorClient => !*has_validator_api || signs_for_all,
            Component::Peer(name) => !self.identity.peers.contains(name),
            Component::Builder(name) => !builders.configured.contains(name),
            Component::Builders(names) => builders.configured != *names,
        });
    }

    /// Stops reporting a peer's missing partial signatures (`Fault::Unsigned`) once that peer says that it has fixed the cause. Only
    /// failures up to the slot in its report are cleared.
    ///
    /// Other faults are never cleared on the peer's word. Otherwise a dishonest peer could hide, for example, that it sent a block's fees
    /// to the wrong address.
    fn follow_peers(&mut self) {
        for (peer, name) in (0..=u8::MAX).map(PeerIndex).zip(&self.identity.peers) {
            let Some(slot) = self.observed.peers.get(peer).and_then(|report| report.repaired_slot) else {
                continue;
            };
            let component = Component::Peer(name.clone());
            self.observed.attempts.dismiss(|attempt| {
                attempt.component == component
                    && attempt.slot <= slot
                    && attempt.fault == Some(Fault::Unsigned)
            });
        }
    }
}

/// Returns true once it is too late for any further signature to count towards the duty.
fn is_over(duty: Duty, now: Time, spec: &Spec) -> bool {
    let half_slots = if duty.kind == DutyKind::Proposer { 1 } else { 3 };
    now.0 >= spec.slot_start_ns(duty.slot).saturating_add(half_slots * spec.slot_duration_ns() / 2)
}

/// Returns how many milliseconds into `slot` a published block starts to count as late. This is three quarters of the attestation deadline,
/// such as 3 s of 4 s. The block needs about the remaining quarter to reach the attesters.
fn late_from_ms(slot: Slot, spec: &Spec) -> i64 {
    spec.attestation_due_ns(slot) / 1_000_000 * 3 / 4
}
