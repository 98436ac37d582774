//! Explains why a node is not ready, and what its operator should do next. Each text covers only the current situation.

use std::collections::BTreeMap;

use cluster::GroupKey;
use cluster::words::count;
use duty::StartCheck;
use duty::{BrakeCauses, GapWait};
use eth::ValidatorIndex;
use qbft::PeerIndex;
use reconfiguration::lifecycle::PeerLock;

use crate::beacon_nodes;
use crate::facts::{Blocker, Facts};
use crate::readiness::Readiness;
use crate::risk::Degradation;
use crate::step::Step;
use crate::words::{Advice, listed};

/// The maximum number of validators that an explanation lists.
const NAMED: usize = 3;

/// The explanation shown while a node restored from a backup is waiting to sign.
pub const WAITS_AFTER_RESTORE: &str = "this node was restored from a backup and will not sign until it has confirmed that the cluster still uses its key shares";

/// The maximum number of characters of a beacon node's response that a finding quotes.
pub(crate) const MAX_QUOTED_CHARS: usize = 200;

/// Returns the text of `/readyz`: the specific cause and advice if they are known, and otherwise the readiness state's fixed text. Other
/// programs match on those fixed texts.
pub fn readiness_text(facts: &Facts) -> String {
    match details(facts) {
        Some(advice) => advice.text(),
        None => facts.readiness.text().to_owned(),
    }
}

/// Returns the most specific known reason why the node is not ready, and the next step.
pub fn explain(facts: &Facts) -> Advice {
    // The usual advice for a wait is to keep the node running, which would not end this one.
    let endless_wait = facts.wait.and_then(|_| search_failure(facts));
    endless_wait
        .or_else(|| details(facts))
        .or_else(|| failing_beacon_node(facts))
        .unwrap_or_else(|| in_general(facts.readiness))
}

/// Returns the generic reason and next step for a readiness state, for when no details are known.
pub fn in_general(readiness: Readiness) -> Advice {
    Advice::new(readiness.cause(), Step::BecomeReady(readiness))
}

/// Returns advice for the operator if no synced beacon node serves the block search.
///
/// Returns `None` otherwise. Also returns `None` while the beacon nodes are down, syncing or far behind, because that is then the real
/// problem.
pub(crate) fn search_failure(facts: &Facts) -> Option<Advice> {
    let error = facts
        .degradations
        .get(&Degradation::BlockSearch)
        .filter(|_| !facts.readiness.blames_beacon_node())?;
    let cause =
        format!("no beacon node serves the recent blocks and committees ({error:.MAX_QUOTED_CHARS$})");
    Some(Advice::new(cause, Step::AllowBlockSearch))
}

fn details(facts: &Facts) -> Option<Advice> {
    if facts.readiness == Readiness::SharesExpired {
        return facts.shares_message().map(|message| message.advice);
    }
    Some(match facts.blocker.as_ref()? {
        Blocker::KeystoresLocked => keystores_locked(),
        Blocker::Brake(causes) => brake(causes),
        Blocker::Gap(wait) => gap(*wait),
        Blocker::RollbackCheck(check) => rollback_check(check),
        Blocker::Unsigned(by_signer) => unsigned(by_signer),
        Blocker::RestoredShares(_) if facts.wait.is_some() => Advice::new(
            WAITS_AFTER_RESTORE,
            "keep the node running. The check takes one epoch, or three if the cluster is down",
        ),
        Blocker::RestoredShares(Some(peers)) => {
            Advice::new(WAITS_AFTER_RESTORE, whom_to_contact(facts, peers))
        }
        Blocker::RestoredShares(None) => Advice::new(
            WAITS_AFTER_RESTORE,
            "connect this node to every attesting peer: open its P2P port, and send those operators its address for --p2p-peers",
        ),
    })
}

/// Returns the problem and the fix for the first unhealthy beacon node, if beacon nodes are the reason why this node is not ready. Returns
/// `None` if there is another reason or none, or if no particular beacon node has a known problem.
fn failing_beacon_node(facts: &Facts) -> Option<Advice> {
    if !facts.readiness.blames_beacon_node() {
        return None;
    }
    (0..facts.beacon_nodes.len()).find_map(|position| {
        let (problem, step) = beacon_node_problem(facts, position)?;
        Some(match facts.beacon_nodes.len() {
            1 => Advice::new(format!("beacon node {problem}"), step),
            _ => Advice::new(format!("{}: {problem}", facts.readiness.cause()), step),
        })
    })
}

/// Returns what is wrong with this node's beacon node at index `position`, and how to fix it. The description starts with the beacon node's
/// name, as in "NAME has no peers and is stuck at an old block". `None` if nothing is wrong.
pub(crate) fn beacon_node_problem(facts: &Facts, position: usize) -> Option<(String, Step)> {
    let (name, condition) = facts.beacon_nodes.get(position)?;
    if facts.isolation.positions.contains(&position) {
        let step = Step::ReconnectBeaconNode { needs_second_main: facts.isolation.covers_all_main };
        return Some((format!("{name} has no peers and is stuck at an old block"), step));
    }
    Some((format!("{name} is {}", beacon_nodes::condition(*condition)), beacon_nodes::next_step(*condition)?))
}

/// Returns the advice for a node that cannot decrypt any of its keystores.
pub fn keystores_locked() -> Advice {
    Advice::new(
        "cannot decrypt any of this node's keystores: the passphrase is missing or wrong",
        "pass the passphrase file with --validator-keys-password-file and restart the node",
    )
}

/// Explains why a node that has not attested for two epochs is not signing yet, and when it will.
pub fn gap(wait: GapWait) -> Advice {
    match wait {
        GapWait::Attested { epoch, until } => Advice::new(
            format!(
                "the validators attested without this node in epoch {epoch}, and too few peers are signing to rule out a second signer"
            ),
            format!(
                "make sure that no other client or copy of this cluster is running. Unless they attest again, signing starts in epoch {until}"
            ),
        ),
        GapWait::AwaitsDuty => Advice::new(
            "this node was away, and none of the validators has had to attest since, so the chain cannot rule out a second signer yet",
            "no action needed: the node lets the next attestation pass, and then signs again. Outside the core, that can take a day",
        ),
        GapWait::Unsearched => Advice::new(
            "this node has not attested for two epochs, and no beacon node has served the latest blocks to rule out a second signer",
            "run `phalanx check`. Without the blocks, signing starts once the validators have lost ETH in two more epochs",
        ),
    }
}

/// Explains what made this node stop signing for all validators (the slashing brake), and how to resume signing.
pub fn brake(causes: &BrakeCauses) -> Advice {
    match causes.evidence.last() {
        Some(evidence) if causes.slashed.is_empty() => Advice::new(
            format!(
                "the chain has {evidence}, so this node has stopped signing attestations and blocks for all validators"
            ),
            Step::ReleaseBrake("--second-signer".to_owned()),
        ),
        _ => slashing(&causes.slashed),
    }
}

fn slashing(validators: &[ValidatorIndex]) -> Advice {
    let named: Vec<String> = validators.iter().take(NAMED).map(ToString::to_string).collect();
    let (who, argument) = match validators.len() {
        1 => (format!("validator {} has", named.concat()), named.concat()),
        ..=NAMED => (format!("validators {} have", named.join(", ")), named.join(",")),
        all => (format!("validators {} and {} more have", named.join(", "), all - NAMED), "all".to_owned()),
    };
    Advice::new(
        format!(
            "{who} been slashed, so this node has stopped signing attestations and blocks for all validators"
        ),
        Step::ReleaseBrake(format!("--slashed {argument}")),
    )
}

/// Explains why a node that has just started is not signing yet, and when it will. The node is checking with its peers that its slashing
/// protection database was not rolled back to an older state.
pub fn rollback_check(check: &StartCheck) -> Advice {
    let StartCheck {
        response_count: responded,
        needed,
        is_time_confirmed,
        blocks_from,
        votes_from,
        all_from,
    } = *check;
    let cause = format!(
        "this node is verifying its slashing protection database with its peers ({} of {needed} responses)",
        responded.min(needed)
    );
    if !is_time_confirmed {
        let step = format!(
            "connect this node to {} and a synced beacon node, which must confirm the current time",
            count(needed, "peer")
        );
        return Advice::new(cause, step);
    }
    let mut step = format!(
        "keep the node running. It will sign blocks from slot {blocks_from} and attestations from epoch {votes_from}"
    );
    if all_from > votes_from {
        step.push_str(&format!(", or from epoch {all_from} if the chain is not finalizing"));
    }
    Advice::new(cause, step)
}

fn unsigned(by_signer: &BTreeMap<String, Vec<GroupKey>>) -> Advice {
    let part = |(signer, keys): (&String, &Vec<GroupKey>)| {
        format!("{signer} should be signing for {}", first_keys(keys.iter()))
    };
    let parts: Vec<String> = by_signer.iter().map(part).collect();
    Advice::new(format!("some validators have no working signer: {}", parts.join("; ")), Step::StartSigner)
}

/// Names the first few validators, and counts the others.
pub(crate) fn first_keys<'a>(keys: impl ExactSizeIterator<Item = &'a GroupKey>) -> String {
    let others = keys.len().saturating_sub(NAMED);
    let named = keys.take(NAMED).map(GroupKey::to_string).collect::<Vec<_>>().join(", ");
    if others == 0 { named } else { format!("{named} and {others} more") }
}

/// Returns the advice for a node that was restored from a backup: which operators to ask whether the cluster has replaced its key shares
/// since that backup.
fn whom_to_contact(facts: &Facts, peers: &[(PeerIndex, PeerLock)]) -> String {
    let with_cause = |(peer, lock): &(PeerIndex, PeerLock)| {
        let name = facts.operator(peer.0.into());
        match lock {
            PeerLock::OtherShares => format!("{name}, WHOSE NODE HAS DIFFERENT KEY SHARES,"),
            PeerLock::Other | PeerLock::OldShares => {
                format!("{name}, whose node has a different cluster lock,")
            }
            // A peer with this node's lock withholds its confirmation only if its key shares have a last epoch.
            PeerLock::Same => format!("{name}, WHOSE KEY SHARES ARE SET TO EXPIRE,"),
            PeerLock::Unknown => format!("{name}, whose node is offline,"),
        }
    };
    let send = if peers.is_empty() {
        "Find out".to_owned()
    } else {
        format!("Ask {}", listed(peers.iter().map(with_cause)))
    };
    format!(
        "{send} whether the cluster has reshared its keys, changed operators or removed validators since the backup. Run `phalanx \
         slashing resume --no-new-shares` only if it has not: getting this wrong can get the validators slashed"
    )
}
