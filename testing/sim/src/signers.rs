//! Worlds with long outages, with or without a second signer. Each runs twice: with nodes that watch the chain, and with nodes that do not,
//! like Charon.
//!
//! Without a second signer, no node may brake, and watching may cost only the waits that docs/protocol/second-signer.md lists. With one,
//! the cluster must stay silent or brake, and it must fail to do so without watching.
//!
//! Worlds with a doppelganger check run only once. No node may bar a validator without a second signer, and all must bar it with one.

mod script;

use std::collections::{BTreeMap, BTreeSet};

use duty::{Assignment, Duty, DutyKind, EngineEvent, EvidenceReport, Input, PeerMessage};
use eth::Slot;

use self::script::{Action, SLOTS_PER_EPOCH};
pub use self::script::{Kind, Script};
use crate::checker::Violation;
use crate::faults::Fault;
use crate::world::World;
use crate::world::beacon::BlockReading;

const BEFORE_SLOT_MS: i64 = 500;

/// The random streams with which a lost duty must repeat.
const STREAMS: u64 = 4;

/// How a duty of a validator differs between the two worlds without a second signer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Difference {
    /// It completes in both worlds.
    None,
    /// Whether it completes depends on the random stream.
    Chance,
    /// It waited for a beacon node that serves no blocks.
    Unsearched,
    /// It waited because a beacon node had shown attestations that do not exist.
    Misled,
    /// It waited for attestations whose signers have lost their records, or are gone.
    Forgotten,
    /// A returning node waited because more than f nodes were faulty, so that fewer than f + 1 of its peers were signing.
    Outnumbered,
}

#[derive(Debug, Default)]
pub struct Outcome {
    pub counts: BTreeMap<Difference, u64>,
    pub has_gap: bool,
    pub has_braked: bool,
    pub has_barred: bool,
}

/// Runs the script with both kinds of nodes.
///
/// # Errors
/// Says which rule was broken.
pub fn compare(script: &Script) -> Result<Outcome, String> {
    if matches!(script.kind, Kind::Checked | Kind::PreviousClient) {
        let finished = run(script, true, 0, false).map_err(|violation| violation.to_string())?;
        finished.check_bars(script)?;
        return Ok(finished.outcome());
    }

    let pair = |stream| -> Result<(Finished, Finished), String> {
        let run =
            |is_watchful| run(script, is_watchful, stream, false).map_err(|violation| violation.to_string());
        Ok((run(false)?, run(true)?))
    };
    let (old, new) = pair(0)?;
    let mut outcome = new.outcome();

    if script.kind != Kind::NoSecondSigner {
        new.check_protection(script)?;
        return match old.check_protection(script) {
            Ok(()) => Err("the cluster is safe even without watching the chain".to_owned()),
            Err(_) => Ok(outcome),
        };
    }

    let completed = old.published().count() as u64;
    let mut lost: BTreeSet<_> = old.published().filter(|(duty, one)| !new.has_done(*duty, *one)).collect();
    outcome.counts.insert(Difference::None, completed - lost.len() as u64);
    let mut count = |difference| *outcome.counts.entry(difference).or_default() += 1;

    lost.retain(|(duty, _)| new.listed_wait(script, *duty).map(&mut count).is_none());
    for stream in (1..STREAMS).take_while(|_| !lost.is_empty()).collect::<Vec<_>>() {
        let (old, new) = pair(stream)?;
        let by_chance =
            lost.extract_if(.., |(duty, one)| !old.has_done(*duty, *one) || new.has_done(*duty, *one));
        by_chance.for_each(|_| count(Difference::Chance));
    }

    let lost: BTreeSet<String> = lost.iter().map(|(duty, _)| duty.to_string()).collect();
    if lost.is_empty() { Ok(outcome) } else { Err(format!("watching the chain costs {lost:?}")) }
}

pub struct Finished {
    pub world: World,
}

/// Runs the script with one of the random streams. Unless `is_watchful`, no node watches the chain.
///
/// # Errors
/// [`Violation`]: the broken invariant, such as a brake without a cause.
pub fn run(script: &Script, is_watchful: bool, stream: u64, keep_lines: bool) -> Result<Finished, Violation> {
    let mut settings = script.settings.clone();
    settings.paired = Some(stream);
    if !is_watchful {
        settings.unwatchful_nodes = (0..settings.nodes).collect();
    }
    let mut world = World::new(settings);
    if keep_lines {
        world.log.keep_lines();
    }

    for slot in 0..script.end {
        world.try_run_until(world.at(slot, -BEFORE_SLOT_MS))?;
        for (_, action) in script.actions.iter().filter(|(at, _)| *at == slot) {
            world.log.remark(world.now, &format!("{action:?}"));
            world.act(*action);
        }
        world.confirm_any_evidence();
        world.try_run_until(world.at(slot, 5_500))?;
        world.confirm_any_evidence();
    }
    world.try_run_until(world.at(script.end + 1, 0))?;
    Ok(Finished { world })
}

impl World {
    fn act(&mut self, action: Action) {
        match action {
            Action::Fault(node, fault) => _ = self.inject_fault(fault, node),
            Action::BlockReading(node, reading) => self.nodes[node].beacon.block_reading = reading,
            Action::InclusionDelay(delay) => self.on_chain.inclusion_delay = delay,
            Action::SecondSigner(is_running) => self.on_chain.has_second_signer = is_running,
            Action::RestoreWithCommand(node) => self.restore_with_command(node),
            Action::ReleaseBars(node) => self.release_bars(node),
            Action::SwitchShares { node, has_new_shares } => self.switch_shares(node, has_new_shares),
        }
    }

    /// The liars confirm whatever an honest node has found, unless it is true.
    fn confirm_any_evidence(&mut self) {
        let events = self.nodes.iter().flat_map(|node| node.events.iter().rev().take(200));
        let found = events.filter_map(|(_, event)| match event {
            EngineEvent::EvidenceFound(evidence) if !self.on_chain.supports(*evidence) => Some(*evidence),
            _ => None,
        });
        let found: BTreeSet<_> = found.collect();
        if found.is_empty() {
            return;
        }

        let report = EvidenceReport { seen: found.clone(), confirmed: found };
        for liar in self.checks.liars.clone() {
            for node in self.peers_of(liar) {
                let message = PeerMessage::Evidence(report.clone());
                self.inject(node, Input::Message { from: self.peer(liar), message });
            }
        }
    }
}

impl Finished {
    fn published(&self) -> impl Iterator<Item = (Duty, Assignment)> {
        self.world
            .checks
            .all_published()
            .filter(|(duty, _)| duty.kind.is_slashable() || duty.kind == DutyKind::SyncMessage)
    }

    fn has_done(&self, duty: Duty, assignment: Assignment) -> bool {
        self.world.checks.is_published(duty, assignment) || self.world.has_voted_elsewhere(duty, assignment)
    }

    fn outcome(&self) -> Outcome {
        Outcome {
            counts: BTreeMap::new(),
            has_gap: self.world.nodes.iter().any(|node| node.searches > 0),
            has_braked: self.has_braked(),
            has_barred: self.world.nodes.iter().any(|node| node.markers.has_barred),
        }
    }

    fn check_bars(&self, script: &Script) -> Result<(), String> {
        let world = &self.world;
        let is_misled =
            |node| (0..script.end).any(|slot| script.block_reading(node, slot) == BlockReading::Forged);
        let released_in = script.released_in();

        for node in (0..world.settings.nodes).filter(|node| world.is_honest(*node) && !is_misled(*node)) {
            match (world.nodes[node].markers.has_barred, released_in) {
                (true, None) => return Err(format!("node {node} bars a validator without a second signer")),
                (false, Some(_)) => {
                    return Err(format!("node {node} has not barred the previous client's validators"));
                }
                _ => {}
            }
        }

        let Some(released_in) = released_in else { return Ok(()) };
        match self.published().map(|(duty, _)| duty.slot).min() {
            Some(first) if first.0 > released_in => Ok(()),
            Some(first) => Err(format!("the cluster signs for a barred validator in slot {first}")),
            None => Err("the cluster does not sign after the release".to_owned()),
        }
    }

    fn has_braked(&self) -> bool {
        let world = &self.world;
        let is_honest = |node: &usize| !world.checks.liars.contains(&world.nodes[*node].peer);
        let running = (0..world.settings.nodes).filter(|node| world.nodes[*node].engine.is_some());
        running.filter(is_honest).all(|node| world.nodes[node].brake.stored.is_engaged())
    }

    fn check_protection(&self, script: &Script) -> Result<(), String> {
        let conflicts = &self.world.on_chain.conflicts;
        if let Some(slot) = conflicts.iter().find(|slot| slot.0 >= script.silent_from) {
            return Err(format!("the cluster signs beside the second signer in slot {slot}"));
        }
        if script.must_brake && !self.has_braked() {
            return Err("an honest node has not braked".to_owned());
        }
        Ok(())
    }

    /// Returns the documented wait that has kept a node from signing the duty, if any. An attestation can be signed for an epoch.
    fn listed_wait(&self, script: &Script, duty: Duty) -> Option<Difference> {
        let lifetime = if duty.kind == DutyKind::Attester { SLOTS_PER_EPOCH } else { 0 };
        (duty.slot.0..=duty.slot.0 + lifetime).find_map(|slot| self.listed_wait_in(script, Slot(slot)))
    }

    fn listed_wait_in(&self, script: &Script, slot: Slot) -> Option<Difference> {
        let is_recent = |reading: BlockReading, epochs: u64, node: usize| {
            let earliest = (slot.0 / SLOTS_PER_EPOCH).saturating_sub(epochs) * SLOTS_PER_EPOCH;
            (earliest..=slot.0).any(|slot| script.block_reading(node, slot) == reading)
        };
        let has_forgotten = script
            .actions
            .iter()
            .any(|(at, action)| *at <= slot.0 && matches!(action, Action::Fault(_, Fault::Restore)));

        (0..self.world.settings.nodes).find_map(|node| match self.world.gap_wait_in(node, slot)? {
            duty::GapWait::Unsearched => {
                is_recent(BlockReading::Refused, 0, node).then_some(Difference::Unsearched)
            }
            _ if is_recent(BlockReading::WrongCommittees, 2, node)
                || is_recent(BlockReading::Forged, 2, node) =>
            {
                Some(Difference::Misled)
            }
            _ if has_forgotten => Some(Difference::Forgotten),
            _ => script.exceeds_faults_with_liars(slot.0).then_some(Difference::Outnumbered),
        })
    }
}

impl World {
    /// The node's wait for the gap check as the slot ended. Nodes report a wait only then.
    fn gap_wait_in(&self, node: usize, slot: Slot) -> Option<duty::GapWait> {
        let waits = || {
            self.nodes[node].events.iter().filter_map(|(at, event)| match event {
                EngineEvent::GapWait(wait) => Some((*at, *wait)),
                _ => None,
            })
        };
        let until = |ms| waits().rfind(|(at, _)| *at <= self.at(slot.0, ms)).and_then(|(_, wait)| wait);
        until(11_000).or(until(12_100))
    }
}
