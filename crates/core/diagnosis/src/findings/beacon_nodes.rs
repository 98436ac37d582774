//! Findings about the beacon nodes and the chain that they report.

use std::collections::BTreeMap;

use duty::beacon_nodes::Condition;
use eth::{Difference, Epoch};

use crate::beacon_nodes as words;
use crate::explanation::{MAX_QUOTED_CHARS, beacon_node_problem, search_failure};
use crate::facts::{Blocker, Facts, ForkDissent, Isolation, Wait};
use crate::nodes::Nodes;
use crate::risk::Degradation;
use crate::status::{Finding, Level, Subject};
use crate::step::Step;

/// The inactivity leak begins once the finalized epoch is more than this many epochs behind the current one. The spec's
/// `MIN_EPOCHS_TO_INACTIVITY_PENALTY` is one less, because it counts from the previous epoch.
const LEAK_AFTER_EPOCHS: u64 = 5;

/// The chain counts as stalled after this many slots without a block. A working chain never has this many empty slots in a row.
const STALLED_AFTER_SLOTS: u64 = 16;

/// Returns the finding for a chain split. It is an alarm even while every duty succeeds, since the cluster may be on the wrong side.
pub(super) fn split(facts: &Facts) -> Option<Finding> {
    if !facts.is_split || facts.isolation.explains_split {
        return None;
    }
    let consequence = "Attesting on the wrong side of a split can cost a large part of the stake.";
    let with_step =
        |step: Step| Finding::new(Subject::Split, Level::Wrong, "Chain split detected", consequence, step);
    // A stalled beacon node looks like one that rejects an invalid block, and only its log can distinguish them.
    let (lagging, step) = if let Some((name, _)) =
        facts.beacon_nodes.iter().find(|(_, condition)| *condition == Condition::Behind)
    {
        (name.clone(), Step::CatchUpInSplit)
    } else if let Some(operators) = facts.operators(|node| node.beacon_node == Some(Condition::Behind)) {
        (format!("the beacon node of {operators}"), Step::CheckPeerStatusInSplit(operators))
    } else {
        return Some(with_step(Step::SettleSplit));
    };
    let cause = format!("The cluster's beacon nodes disagree about the chain, and {lagging} is behind");
    Some(naming_unused_fallback(with_step(step).because(&cause), facts))
}

fn naming_unused_fallback(mut finding: Finding, facts: &Facts) -> Finding {
    if let Some((name, _)) =
        facts.isolation.unused_fallback.and_then(|position| facts.beacon_nodes.get(position))
    {
        finding.replace_step(format!(
            "{} Your fallback {name} has the newer blocks, but cannot vote while a main beacon node responds. Once you know that its \
             chain is valid, move it to the front of --beacon-node-endpoints and restart.",
            finding.step
        ));
    }
    finding
}

/// Returns the finding for a cluster whose beacon nodes have all stopped receiving blocks. None of them then appears to be behind, and each
/// keeps accepting attestations that no block includes.
pub(super) fn stall(facts: &Facts) -> Option<Finding> {
    let looks_healthy = facts.beacon_nodes.iter().any(|(_, condition)| *condition == Condition::Healthy);
    if facts.slots_without_block < STALLED_AFTER_SLOTS || !looks_healthy || facts.active == 0 {
        return None;
    }
    let title = "The cluster's beacon nodes are not receiving new blocks";
    let step = Step::CompareWithExplorer;
    let finding =
        Finding::new(Subject::Stall, Level::Poor, title, "Attestations are earning little or nothing.", step);
    Some(finding.because(&format!(
        "None of the cluster's beacon nodes has received a block for {} slots",
        facts.slots_without_block
    )))
}

/// Returns a warning if blocks keep arriving after the attestation deadline. Skipped while a beacon node's event stream is down, because
/// the node then only polls for blocks, and the broken stream has its own warning.
pub(super) fn late_heads(facts: &Facts) -> Option<Finding> {
    let lacks_events =
        facts.degradations.keys().any(|degradation| matches!(degradation, Degradation::Events(_)));
    if !facts.are_heads_late || lacks_events || !facts.readiness.is_ready() || facts.active == 0 {
        return None;
    }

    let title = "Blocks keep arriving late at this node's beacon nodes, after the attestation deadline";
    let consequence = "An attestation with the wrong head loses a quarter of its reward.";
    Some(Finding::new(Subject::LateHeads, Level::Poor, title, consequence, Step::SpeedUpHeads))
}

pub(super) fn two_client_rule(facts: &Facts) -> Option<Finding> {
    let operators = facts.operators(|node| node.lacks_second_client)?;
    let title =
        format!("The two-client rule set by {operators} requires a second client, but the cluster has none");
    let consequence = "Nodes with that rule will not approve any attestation.";
    let step = Step::SettleTwoClientRule;
    Some(Finding::new(Subject::TwoClientRule, Level::Poor, &title, consequence, step))
}

pub(super) fn unhealthy(facts: &Facts) -> impl Iterator<Item = Finding> {
    let has_healthy = facts.beacon_nodes.iter().any(|(_, condition)| words::next_step(*condition).is_none());
    let consequence = if has_healthy {
        "This node is relying on its other beacon nodes."
    } else {
        "The cluster cannot rely on this node."
    };
    (0..facts.beacon_nodes.len()).filter_map(move |position| {
        let (problem, step) = beacon_node_problem(facts, position)?;
        let Isolation { positions, covers_all_main, explains_split, unused_fallback } = &facts.isolation;
        let is_behind = facts.beacon_nodes[position].1 == Condition::Behind;

        // This finding then replaces the alarm of a split.
        let (level, consequence) = if *covers_all_main && *explains_split && positions.contains(&position) {
            (Level::Wrong, "This node cannot attest with the cluster, even if it has a healthy fallback.")
        } else if unused_fallback.is_some() && is_behind {
            (
                Level::Poor,
                "This node still votes with it, because a fallback only takes over if it stops responding.",
            )
        } else {
            (Level::Poor, consequence)
        };
        let title = format!("Beacon node {problem}");
        let finding = Finding::new(Subject::BeaconNode(position), level, &title, consequence, step);
        Some(if is_behind { naming_unused_fallback(finding, facts) } else { finding })
    })
}

pub(super) fn no_finality(facts: &Facts) -> Option<Finding> {
    if facts.epochs_without_finality <= LEAK_AFTER_EPOCHS {
        return None;
    }
    let consequence =
        "Attestations earn no rewards until the chain finalizes, and downtime costs more with every epoch.";
    let step = Step::AwaitFinality;
    let finding =
        Finding::new(Subject::Finality, Level::Poor, "The chain is not finalizing", consequence, step);
    Some(finding.because(&format!(
        "The chain has not finalized for at least {} epochs",
        facts.epochs_without_finality
    )))
}

/// Returns a finding if no beacon node serves the block search.
///
/// The doppelganger check then ends only when enough peers sign. If they are able to, that should happen soon, so the finding is a warning.
/// Otherwise it is a failure. The gap check only delays signing.
pub(super) fn block_search(facts: &Facts, nodes: &Nodes) -> Option<Finding> {
    let advice = search_failure(facts)?;
    let is_in_check = matches!(facts.wait, Some(Wait::OtherClient | Wait::RestoredShares))
        || matches!(facts.blocker, Some(Blocker::RestoredShares(_)));
    let (level, consequence) = if !is_in_check {
        (Level::Poor, "After an outage, this node waits at least two more epochs before it signs.")
    } else if nodes.able >= facts.needed {
        (Level::Poor, "This node will not sign until it has seen its peers attest.")
    } else {
        (
            Level::Wrong,
            "This node will not sign until this is fixed, or until enough peers attest without it.",
        )
    };

    let title = "Cannot search recent blocks for a second signer";
    let finding =
        Finding::new(Subject::Degradation(Degradation::BlockSearch), level, title, consequence, advice.step);
    Some(finding.because(&advice.cause))
}

/// Returns a finding for each task that an otherwise healthy beacon node fails at: streaming events, accepting fee recipients, or accepting
/// builder registrations. Unhealthy beacon nodes are skipped, because their condition already explains such failures.
pub(super) fn degradations(facts: &Facts) -> impl Iterator<Item = Finding> {
    let healthy = |position: usize| match facts.beacon_nodes.get(position) {
        Some((name, Condition::Healthy)) => Some(name),
        _ => None,
    };
    facts.degradations.iter().filter_map(move |(degradation, response)| {
        let (title, consequence, step) = match *degradation {
            Degradation::Events(position) => (
                format!("Not receiving events from beacon node {}", healthy(position)?),
                "This node will be slower to notice new blocks, reorgs and slashings.",
                "Disable buffering for /eth/v1/events in any proxy in front of the beacon node.".to_owned(),
            ),
            Degradation::FeeRecipients(position) => (
                format!("Beacon node {} is rejecting the fee recipients", healthy(position)?),
                "If it builds a block, the fees would be lost.",
                format!("Check the beacon node's log ({response:.MAX_QUOTED_CHARS$})."),
            ),
            // It can stop the node, so `block_search` ranks higher.
            Degradation::BlockSearch => return None,
            Degradation::Registrations => {
                (0..facts.beacon_nodes.len()).find_map(healthy)?;
                (
                    "No beacon node is accepting builder registrations".to_owned(),
                    "Builders may not offer blocks for these validators.",
                    format!("Check the beacon node's connection to its builder or MEV-boost, and the MEV relays ({response:.MAX_QUOTED_CHARS$})."),
                )
            }
        };
        Some(Finding::new(Subject::Degradation(*degradation), Level::Poor, &title, consequence, step))
    })
}

/// Returns the finding for conflicting fork schedules. It does not say which side is right: a beacon node may be missing a new fork, or
/// still have one that was withdrawn.
pub(super) fn fork_schedule(facts: &Facts) -> Option<Finding> {
    let mut sides: BTreeMap<Epoch, Vec<&str>> = BTreeMap::new();
    for (position, node) in facts.nodes.iter().enumerate() {
        if let Some(epoch) = node.last_fork_epoch
            && (position == facts.me || node.is_connected)
        {
            sides.entry(epoch).or_default().push(&node.operator);
        }
    }
    let mut causes = Vec::from_iter(facts.fork_dissent.as_ref().map(fork_dissent_text));
    if sides.len() > 1 {
        let sides: Vec<String> =
            sides.iter().map(|(epoch, nodes)| format!("epoch {epoch} for {}", nodes.join(", "))).collect();
        causes.push(format!("The last scheduled fork is at {}.", sides.join("; ")));
    }
    if causes.is_empty() {
        return None;
    }
    let title = "The beacon nodes disagree about the fork schedule";
    let consequence = "A node with the wrong schedule will miss all duties after that fork.";
    let step =
        "Look up the network's current fork schedule, and update any beacon node that does not have it.";
    Some(
        Finding::new(Subject::ForkSchedule, Level::Poor, title, consequence, step).because(&causes.join(" ")),
    )
}

/// Describes both sides of a fork schedule disagreement in full sentences.
pub fn fork_dissent_text(ForkDissent { differing, agreeing }: &ForkDissent) -> String {
    let side = if agreeing.is_empty() {
        "from an earlier response".to_owned()
    } else {
        format!("matching {}", agreeing.join(", "))
    };
    let sentence = |(name, Difference { key, known, reported }): &(String, Difference)| {
        format!("Beacon node {name} reports {key} = {reported}, but this node uses {known}, {side}.")
    };
    differing.iter().map(sentence).collect::<Vec<_>>().join(" ")
}
