//! Records the progress and outcome of each duty in recent epochs, step by step.

mod planned;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use cluster::GroupKey;
use duty::{Assignment, BeaconNodeId, Duty, DutyKind, EngineEvent, Input, Lead, Reason, Time};
use eth::{Epoch, PublicKeyBytes, Slot, Spec, ValidatorIndex};
use qbft::PeerIndex;
use serde::{Deserialize, Serialize};

pub(crate) use self::planned::Planned;
use crate::status::Outcome;

/// Epochs whose duties are kept: the current one and the two before.
const EPOCHS: u64 = 3;

/// The minimum number of attestation duties (one per slot) that `History` keeps, however old they are. The check for missed attestations
/// looks at a fixed number of recent duties, not at a time window.
pub(crate) const KEPT_ATTESTATIONS: usize = 4;

/// The kinds of duties that are shown to the operator. Supporting duties, such as signing the RANDAO reveal for a block, are left out.
pub(crate) const KINDS: [DutyKind; 8] = [
    DutyKind::Proposer,
    DutyKind::Attester,
    DutyKind::Aggregator,
    DutyKind::SyncMessage,
    DutyKind::SyncContribution,
    DutyKind::Payload,
    DutyKind::PayloadAttestation,
    DutyKind::ProposerPreferences,
];

/// A node's record of its recent and planned duties, and of its validators' state on the chain.
#[derive(Debug, Default)]
pub struct History {
    /// The progress and outcome of each duty in the current epoch and the two before it.
    pub duties: BTreeMap<Duty, Steps>,
    pub(crate) planned: BTreeMap<Epoch, Planned>,
    pub(crate) validators: Arc<[ChainValidator]>,
    pub(crate) slashed: BTreeSet<PublicKeyBytes>,
    /// The validators under the doppelganger check.
    pub(crate) unchecked: std::sync::Arc<BTreeSet<GroupKey>>,
    pub acknowledged: BTreeSet<ValidatorIndex>,
    pub(crate) started: Option<Time>,
}

/// One of the cluster's validators, as last reported by a beacon node.
#[derive(Clone, Debug)]
pub struct ChainValidator {
    pub index: ValidatorIndex,
    pub key: PublicKeyBytes,
    pub status: &'static str,
    pub balance_gwei: u64,
    pub is_active: bool,
    /// The activation epoch, if the validator is still waiting for it.
    pub activates_in: Option<Epoch>,
    pub is_slashed: bool,
}

impl ChainValidator {
    /// Returns true if the validator's activation epoch has started. The stored status may not show that yet, because the beacon node is
    /// queried only once per epoch.
    pub(crate) fn has_activated(&self, now: Epoch) -> bool {
        self.activates_in.is_some_and(|epoch| epoch <= now)
    }
}

/// The progress of one duty. Times are in milliseconds from the start of its slot.
#[derive(Clone, Debug, Default)]
pub struct Steps {
    /// When the beacon node first returned the duty's data to sign, in milliseconds from the start of the slot.
    pub fetched: Option<i64>,
    /// When the cluster reached consensus on the data to sign, in milliseconds from the start of the slot.
    pub decided: Option<i64>,
    /// The round in which the cluster reached consensus.
    pub round: Option<u64>,
    /// The node that led the QBFT round in which the cluster agreed on the block. `None` until then, and for duties other than block
    /// proposals.
    pub leader: Option<PeerIndex>,
    /// When this node produced its first partial signature for the duty, in milliseconds from the start of the slot.
    pub signed: Option<i64>,
    /// When this node first combined a threshold of partial signatures into a full signature for the duty, in milliseconds from the start
    /// of the slot.
    pub complete: Option<i64>,
    /// When the first of the duty's signed messages was known to be published, in milliseconds from the start of the slot. Either a beacon
    /// node accepted the message from this node, or this node found the message on chain after a peer had published it.
    pub published: Option<i64>,
    /// Whether the signed block was a builder's before Gloas, whose payload only an MEV relay has.
    pub needs_relay: bool,
    /// The number of signatures that the duty needs: one per validator, or one for each of a validator's subcommittees.
    pub expected: usize,
    /// How many of the expected signatures belong to slashed or unchecked validators. Their misses are no fault of the cluster.
    pub excused: usize,
    /// How many of the duty's signed messages, such as attestations, a beacon node has accepted.
    pub done: usize,
    /// Which of the duty's signed messages have been published, identified by validator and, where relevant, sync subcommittee.
    ///
    /// The set keeps `done` from counting a message twice, as when this node first finds the message on chain and then also publishes it.
    /// Once the duty has ended with all messages published, the set is cleared to save memory. `done` keeps the final count.
    pub done_assignments: BTreeSet<Assignment>,
    /// True if the duty has ended and a beacon node accepted all of its signed messages. The `done_assignments` field, which has one entry
    /// per message, is then cleared to save memory in large clusters.
    pub is_closed_whole: bool,
    /// The reasons why the cluster missed this duty for some or all of its validators, as reported by this node's duty engine.
    pub missed: BTreeSet<Reason>,
    /// The indices of the peers that sent a partial signature for this duty.
    pub signers: BTreeSet<u8>,
    /// When each node's first partial signature for the duty arrived, in milliseconds from the start of the slot. Keyed by operator index,
    /// and includes this node.
    pub signed_by: BTreeMap<u8, i64>,
    /// True if peers are not to blame for missing partial signatures of this duty. For example, consensus finished too late for them to
    /// sign, or this node was not yet running to receive their signatures.
    pub are_peers_excused: bool,
    /// Counts of the duty's signed messages, such as attestations, that were included in blocks or left out.
    pub inclusion: Inclusion,
    /// The public key of the first validator recorded for this duty.
    ///
    /// It stands in for all of the duty's validators when a signing success or failure is attributed to a signer. That signer is whichever
    /// holds the validator's key share: the local keystores, a remote signer, or the validator client.
    pub first_key: Option<GroupKey>,
    pub builds: BTreeMap<BeaconNodeId, Build>,
    /// For a block proposal, a pair of nodes: the one whose turn it was to lead consensus, and the one that actually first proposed the
    /// agreed block. They differ if another node took over as leader.
    pub lead: Option<Lead>,
    /// The consensus leader that originally chose the block. `None` if unknown, for example if this node saw only re-proposals. QBFT can
    /// force later leaders to re-propose a block.
    pub author: Option<PeerIndex>,
    /// Whether the slashing protection database permitted this node to sign the block.
    pub is_permitted: bool,
    /// Whether this node could see the duty's outcome. True if, when the duty ended, this node was able to perform duties and was connected
    /// to a quorum. If false, the peers may have completed the duty without this node noticing.
    ///
    /// `None` until the node reviews the duty after its end. Always `None` for attestations.
    pub is_witnessed: Option<bool>,
    /// True if this node could not see the duty's outcome, because its beacon nodes were failing or it was cut off from its peers. The
    /// peers may have completed the duty without it.
    pub is_unobserved: bool,
    /// The other operators who did not respond or could not sign during the slot. Only recorded for blocks.
    pub away: Option<String>,
}

/// The timing and result of requesting a block proposal from one beacon node. Times are in milliseconds from the start of the slot.
#[derive(Clone, Copy, Debug, Default)]
pub struct Build {
    /// When the block was first requested from this beacon node, in milliseconds from the start of the slot.
    pub requested_at: i64,
    /// When this beacon node first returned a block for the duty, in milliseconds from the start of the slot.
    pub built: Option<i64>,
    /// True if a failure to build this block is not recorded against the beacon node. That applies in two cases:
    ///
    /// - The beacon node was already known to be unhealthy.
    /// - The beacon node was asked for the block too late: after the cluster had agreed on a block, or more than halfway to the attestation
    ///   deadline.
    pub is_excused: bool,
    /// True if the beacon node's block has no transactions.
    pub is_empty: bool,
    /// True if the block's fee recipient differs from the cluster's.
    pub pays_other_address: bool,
}

impl Steps {
    /// Returns this duty's outcome so far. `slot` is the duty's slot, and `now` is the current slot.
    pub(crate) fn outcome(&self, slot: Slot, now: Slot) -> Outcome {
        let is_over = slot.0 + 1 < now.0 || !self.missed.is_empty() || self.inclusion.left_out > 0;
        match self.succeeded() {
            _ if self.expected == 0 => Outcome::None,
            all if all == self.expected => Outcome::Done,
            _ if !is_over => Outcome::Open,
            _ if self.is_unobserved && self.inclusion.left_out == 0 => Outcome::Unknown,
            0 => Outcome::Missed,
            _ => Outcome::Part,
        }
    }

    /// Returns how many of the duty's signed messages, such as attestations, were published. Excludes those that the chain is known not to
    /// have included.
    pub(crate) fn succeeded(&self) -> usize {
        self.done.saturating_sub(self.inclusion.left_out).min(self.expected)
    }

    /// Returns the step at which an unfinished duty is stuck, such as consensus. This explains a missed duty to the operator until the duty
    /// engine reports a `Reason` for the miss.
    pub(crate) fn stalled_at(&self, kind: DutyKind) -> Stall {
        if self.complete.is_some() {
            Stall::Publication
        } else if self.signed.is_some() {
            Stall::PeersSignatures
        } else if self.decided.is_some() || !kind.has_consensus() {
            Stall::OwnSignature
        } else if self.fetched.is_some() {
            Stall::Consensus
        } else {
            Stall::Fetch
        }
    }

    /// Returns how late the partial signature from `peer` arrived, in milliseconds after the median arrival time for this duty. The result
    /// is negative for an early signature, and `None` if no signature came from `peer`.
    ///
    /// Comparing with the median cancels out delays that affect all nodes equally, such as a late block.
    pub fn delay_of(&self, peer: u8) -> Option<i64> {
        let at = self.signed_by.get(&peer)?;
        let mut times: Vec<i64> = self.signed_by.values().copied().collect();
        times.sort_unstable();
        Some(at - times[(times.len() - 1) / 2])
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Stall {
    #[default]
    Fetch,
    Consensus,
    OwnSignature,
    PeersSignatures,
    /// The duty is waiting for a beacon node to accept the signed message.
    Publication,
}

/// Counts how many of a duty's published messages, such as attestations, were included on the chain, and how many are overdue. A message
/// whose outcome is not known is in neither count.
#[derive(Clone, Copy, Debug, Default)]
pub struct Inclusion {
    /// How many of the duty's signed messages, such as attestations, have been found in blocks.
    pub included: usize,
    /// The slot of the first block that includes any of the signed messages, such as attestations, that were published for the duty.
    pub included_in: Option<Slot>,
    /// How many of the duty's published messages, such as attestations, should be in a block by now but are not.
    pub left_out: usize,
}

impl Inclusion {
    /// Records the result of searching the block at slot `block` for the duty's signed messages, such as attestations.
    ///
    /// `found` is the number of messages newly found in that block, and is added to `self.included`. `left_out` is the total number of
    /// messages that should be on the chain by now but are not, and replaces `self.left_out`.
    pub fn add(&mut self, block: Slot, found: usize, left_out: usize) {
        self.included += found;
        if found > 0 {
            self.included_in.get_or_insert(block);
        }
        self.left_out = left_out;
    }
}

impl History {
    pub(crate) fn since(started: Time) -> History {
        History { started: Some(started), ..History::default() }
    }

    pub fn note_event(&mut self, event: &EngineEvent, me: PeerIndex, now: Time, spec: &Spec) {
        match event {
            EngineEvent::Expected { duty, key } => {
                let is_excused = self.slashed.contains(&key.0) || self.unchecked.contains(key);
                self.step(*duty, now, spec, |steps, _| {
                    steps.expected += 1;
                    steps.first_key.get_or_insert(*key);
                    steps.excused += usize::from(is_excused);
                });
            }
            EngineEvent::Decided { duty, round, leader, .. } => self.step(*duty, now, spec, |steps, at| {
                steps.decided.get_or_insert(at);
                steps.round = Some(round.number());
                if duty.kind == DutyKind::Proposer {
                    steps.leader = Some(*leader);
                }
            }),
            EngineEvent::BlockLed { duty, lead } => {
                self.step(*duty, now, spec, |steps, _| steps.lead = Some(*lead))
            }
            EngineEvent::BlockChosen { duty, leader } => {
                self.step(*duty, now, spec, |steps, _| steps.author = Some(*leader))
            }
            EngineEvent::PartialsStored { duty, share, .. } => self.step(*duty, now, spec, |steps, at| {
                let peer = share.number() - 1;
                steps.signers.insert(peer);
                steps.signed_by.entry(peer).or_insert(at);
                if peer == me.0 {
                    steps.signed.get_or_insert(at);
                }
            }),
            EngineEvent::Aggregated { duty, .. } => {
                self.step(*duty, now, spec, |steps, at| {
                    steps.complete.get_or_insert(at);
                });
            }
            // The cluster may well have done it without this node. Only a block is looked for on the chain.
            EngineEvent::Over(report)
                if report.missed == Some(Reason::StartedLate) && report.duty.kind != DutyKind::Proposer =>
            {
                self.duties.remove(&report.duty);
            }
            EngineEvent::Over(report) => {
                if let Some(reason) = report.missed {
                    self.step(report.duty, now, spec, |steps, _| {
                        steps.missed.insert(reason);
                        steps.are_peers_excused |= !reason.peers_could_sign();
                    });
                }
            }
            EngineEvent::Closed(tally) => {
                if let Some(steps) =
                    self.duties.get_mut(&tally.duty).filter(|steps| steps.done >= steps.expected)
                {
                    steps.is_closed_whole = true;
                    steps.done_assignments.clear();
                }
            }
            _ => {}
        }
    }

    /// Updates the record of recent and planned duties with an input that the duty engine received at `now`, such as the result of
    /// publishing an attestation.
    pub fn happened(&mut self, input: &Input, now: Time, spec: &Spec) {
        match input {
            Input::Fetched { duty, info, .. } if !info.is_optimistic => {
                self.step(*duty, now, spec, |steps, at| {
                    steps.fetched.get_or_insert(at);
                });
            }
            Input::Published { duty, assignments, accepted: true } => {
                self.step(*duty, now, spec, |steps, at| {
                    steps.published.get_or_insert(at);
                    if !steps.is_closed_whole {
                        steps.done_assignments.extend(assignments);
                        steps.done = steps.done_assignments.len();
                    }
                })
            }
            Input::Permitted { duty, permit: Ok(permit) } if duty.kind == DutyKind::Proposer => {
                self.step(*duty, now, spec, |steps, _| steps.is_permitted = !permit.granted().is_empty());
            }
            Input::Resolved(duties) => self.plan(duties),
            _ => {}
        }
    }

    /// Updates a duty's inclusion counts with `note`. Does nothing if the duty is no longer in the history.
    pub fn note_inclusion(&mut self, duty: Duty, note: impl FnOnce(&mut Inclusion)) {
        if let Some(steps) = self.duties.get_mut(&duty) {
            note(&mut steps.inclusion);
        }
    }

    pub fn set_validators(&mut self, validators: Arc<[ChainValidator]>) {
        self.slashed = validators
            .iter()
            .filter(|validator| validator.is_slashed)
            .map(|validator| validator.key)
            .collect();
        self.validators = validators;
    }

    pub fn validators(&self) -> Arc<[ChainValidator]> {
        Arc::clone(&self.validators)
    }

    pub fn leader_of_block(&self, slot: Slot) -> Option<PeerIndex> {
        self.duties.get(&Duty::new(slot, DutyKind::Proposer))?.leader
    }

    pub(crate) fn step(&mut self, duty: Duty, now: Time, spec: &Spec, note: impl FnOnce(&mut Steps, i64)) {
        // What became of a duty before the start is unknown here. Only a block is looked for on the chain, and must not go unnoticed.
        // Proposer preferences are signed up to two epochs before their slot.
        let is_ahead = duty.kind == DutyKind::ProposerPreferences;
        let first = Slot(duty.slot.0.saturating_sub(if is_ahead { 2 * spec.slots_per_epoch } else { 0 }));
        let is_before_start = self.started.is_some_and(|started| spec.slot_start_ns(first) < started.0);
        if !KINDS.contains(&duty.kind) || (is_before_start && duty.kind != DutyKind::Proposer) {
            return;
        }
        let at_ms = now.0.saturating_sub(spec.slot_start_ns(duty.slot)) / 1_000_000;
        if !self.duties.contains_key(&duty) {
            let oldest = oldest_shown(spec.slot_at_ns(now.0), spec);
            if duty.slot < oldest {
                return;
            }
            // How far ahead duties may be is bounded by the engine.
            let attestations = self.duties.keys().rev().filter(|duty| duty.kind == DutyKind::Attester);
            let kept: Vec<Duty> = attestations.take(KEPT_ATTESTATIONS).copied().collect();
            self.duties.retain(|duty, _| duty.slot >= oldest || kept.contains(duty));
        }
        let steps = self.duties.entry(duty).or_default();
        steps.are_peers_excused |= is_before_start || is_ahead;
        note(steps, at_ms);
    }
}

/// Returns the first slot of the oldest epoch that the node's duty history still covers in full. The history covers the current epoch and
/// the two before it.
pub(crate) fn oldest_shown(now: Slot, spec: &Spec) -> Slot {
    spec.first_slot(Epoch(spec.epoch_of(now).0.saturating_sub(EPOCHS - 1)))
}

#[cfg(test)]
mod tests {
    use bls::ShareIndex;
    use cluster::GroupKey;
    use duty::DutyReport;
    use eth::{Fork, Genesis, Preset, PublicKeyBytes, Root, Version};

    use super::*;

    #[test]
    fn an_operator_is_late_by_comparison_with_the_others() {
        let steps = Steps { signed_by: [(0, 4_000), (1, 4_050), (3, 6_050)].into(), ..Steps::default() };
        assert_eq!([0, 1, 2, 3].map(|peer| steps.delay_of(peer)), [Some(-50), Some(0), None, Some(2_000)]);
    }

    #[test]
    fn of_the_duties_before_the_start_only_a_block_is_kept_and_no_peer_is_blamed_for_it() {
        let genesis = Genesis {
            genesis_time: 0,
            genesis_validators_root: Root::ZERO,
            genesis_fork_version: Version([1; 4]),
        };
        let spec = Spec::local(Preset::Mainnet, genesis, 12_000, Fork::Fulu);
        let (now, key) = (Time(spec.slot_start_ns(Slot(5))).plus_ms(1), GroupKey(PublicKeyBytes([7; 48])));
        let mut history = History::since(now);
        let duties = [(5, DutyKind::Attester), (5, DutyKind::Proposer), (6, DutyKind::Attester)];
        let duties = duties.map(|(slot, kind)| Duty::new(Slot(slot), kind));
        for duty in duties {
            history.note_event(&EngineEvent::Expected { duty, key }, PeerIndex(0), now, &spec);
        }
        let excused = duties.map(|duty| history.duties.get(&duty).map(|steps| steps.are_peers_excused));
        assert_eq!(excused, [None, Some(true), Some(false)]);
    }

    #[test]
    fn a_signature_that_is_published_twice_counts_once() {
        let genesis = eth::Genesis {
            genesis_time: 0,
            genesis_validators_root: eth::Root([7; 32]),
            genesis_fork_version: eth::Version([0, 0, 0, 1]),
        };
        let (spec, mut history) =
            (Spec::local(eth::Preset::Minimal, genesis, 6_000, Fork::Fulu), History::default());
        let duty = Duty::new(Slot(5), DutyKind::Attester);
        for (key, done) in [(1, 1), (1, 1), (2, 2)] {
            let assignments = vec![Assignment::from(GroupKey(PublicKeyBytes([key; 48])))];
            history.happened(&Input::Published { duty, assignments, accepted: true }, Time(0), &spec);
            assert_eq!(history.duties[&duty].done, done);
        }
    }

    #[test]
    fn a_missed_duty_keeps_its_steps_and_its_reason_until_it_is_old() {
        let genesis = Genesis {
            genesis_time: 1_700_000_000,
            genesis_validators_root: Root([1; 32]),
            genesis_fork_version: Version([1, 0, 0, 0]),
        };
        let spec = Spec::local(Preset::Mainnet, genesis, 12_000, Fork::Fulu);
        let time = |slot, ms: i64| Time(spec.slot_start_ns(Slot(slot)) + ms * 1_000_000);
        let mut history = History::default();
        let mut event = |event, at| history.note_event(&event, PeerIndex(0), at, &spec);

        let duty = Duty::new(Slot(70), DutyKind::Attester);
        let key = GroupKey(PublicKeyBytes([7; 48]));
        event(EngineEvent::Expected { duty, key }, time(64, 0));
        for (number, ms) in [(2, 4_010), (1, 4_020)] {
            let share = ShareIndex::new(number).expect("not zero");
            event(EngineEvent::PartialsStored { duty, share, count: 1 }, time(70, ms));
        }
        let missed = Some(Reason::PartialsMissing);
        event(
            EngineEvent::Over(DutyReport {
                duty,
                key,
                missed,
                participants: vec![],
                absent: vec![],
                rejection: None,
            }),
            time(102, 0),
        );
        let steps = history.duties[&duty].clone();
        assert_eq!((steps.expected, steps.done, steps.signed), (1, 0, Some(4_020)));
        assert_eq!(steps.signers, BTreeSet::from([0, 1]));
        assert_eq!(steps.missed, BTreeSet::from([Reason::PartialsMissing]));

        // An old attestation is kept until there are enough later ones to assess.
        for epochs in 3..=7 {
            assert!(history.duties.contains_key(&duty), "before epoch {epochs}");
            let later = Duty::new(Slot(70 + epochs * 32), DutyKind::Attester);
            let expected = EngineEvent::Expected { duty: later, key };
            history.note_event(&expected, PeerIndex(0), time(later.slot.0, 0), &spec);
        }
        assert!(!history.duties.contains_key(&duty));
    }

    #[test]
    fn a_block_that_another_node_publishes_is_open_until_it_is_seen_and_then_done() {
        let genesis = Genesis {
            genesis_time: 0,
            genesis_validators_root: Root::ZERO,
            genesis_fork_version: Version([1, 0, 0, 0]),
        };
        let (spec, mut history) =
            (Spec::local(Preset::Mainnet, genesis, 12_000, Fork::Fulu), History::default());
        let (slot, key) = (Slot(5), GroupKey(PublicKeyBytes([7; 48])));
        let (duty, time) =
            (Duty::new(slot, DutyKind::Proposer), |ms| Time(spec.slot_start_ns(slot)).plus_ms(ms));
        let (value, round, leader) = (qbft::Hash([1; 32]), qbft::Round::FIRST, PeerIndex(2));
        for event in [
            EngineEvent::Expected { duty, key },
            EngineEvent::Decided { duty, value, round, leader, duration_ns: None },
        ] {
            history.note_event(&event, PeerIndex(0), time(500), &spec);
        }
        assert_eq!(history.duties[&duty].outcome(slot, slot), Outcome::Open);
        history.happened(
            &Input::Published { duty, assignments: vec![key.into()], accepted: true },
            time(900),
            &spec,
        );
        let steps = history.duties[&duty].clone();
        assert_eq!((steps.published, steps.outcome(slot, slot)), (Some(900), Outcome::Done));
        assert_eq!(history.leader_of_block(slot), Some(leader));
    }
}
