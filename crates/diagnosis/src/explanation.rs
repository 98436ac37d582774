//! Says why a node is not ready, and what its operator does next. Each text has the present case only.

use std::collections::BTreeMap;

use change::lifecycle::PeerLock;
use cluster::GroupKey;
use cluster::words::count;
use duty::StartCheck;
use eth::ValidatorIndex;
use qbft::PeerIndex;

use crate::beacon_nodes;
use crate::facts::{Facts, Obstacle};
use crate::readiness::Readiness;
use crate::risk::Lapse;
use crate::step::Step;
use crate::words::{Advice, listed};

/// How many validators an explanation names.
const NAMED: usize = 3;

/// What a restored node waits for.
pub const WAITS_AFTER_RESTORE: &str = "this node was restored from a backup, and signs once it is sure that its key shares are still the cluster's";

/// The text of `/readyz`. Programs compare it, so a readiness without details keeps its own words.
pub fn readiness_text(facts: &Facts) -> String {
    match details(facts) {
        Some(advice) => advice.text(),
        None => facts.readiness.text().to_owned(),
    }
}

/// Why the node is not ready, as exactly as it knows.
pub fn explain(facts: &Facts) -> Advice {
    let general = || Advice::new(facts.readiness.cause(), Step::BecomeReady(facts.readiness));

    // The usual advice for a wait is to keep the node running, which would not end this one.
    let endless_wait = facts.wait.and_then(|_| liveness_rejected(facts));
    endless_wait.or_else(|| details(facts)).or_else(|| failing_beacon_node(facts)).unwrap_or_else(general)
}

/// `None` while a beacon node's outage is the present problem.
pub(crate) fn liveness_rejected(facts: &Facts) -> Option<Advice> {
    let response = facts.lapses.get(&Lapse::Liveness).filter(|_| !facts.readiness.blames_beacon_node())?;
    let cause = format!(
        "the doppelganger check needs liveness requests, and every synced beacon node rejects them ({response})"
    );
    Some(Advice::new(cause, Step::EnableLiveness))
}

fn details(facts: &Facts) -> Option<Advice> {
    if facts.readiness == Readiness::SharesExpired {
        return facts.shares_notice().map(|notice| notice.advice);
    }
    Some(match facts.obstacle.as_ref()? {
        Obstacle::KeystoresLocked => keystores_locked(),
        Obstacle::Brake(slashed) => brake(slashed),
        Obstacle::RollbackCheck(check) => rollback_check(check),
        Obstacle::Unsigned(by_signer) => unsigned(by_signer),
        Obstacle::RestoredShares(_) if facts.wait.is_some() => Advice::new(
            WAITS_AFTER_RESTORE,
            "keep it running. That takes one epoch, or three if the cluster stands still",
        ),
        Obstacle::RestoredShares(Some(peers)) => Advice::new(WAITS_AFTER_RESTORE, whom_to_ask(facts, peers)),
        Obstacle::RestoredShares(None) => Advice::new(
            WAITS_AFTER_RESTORE,
            "connect it to every peer that attests: open its port, and send those operators its address for --p2p-peers",
        ),
    })
}

/// The engine's review knows more of a beacon node than its sync status does.
fn failing_beacon_node(facts: &Facts) -> Option<Advice> {
    if !facts.readiness.blames_beacon_node() {
        return None;
    }
    (0..facts.beacon_nodes.len()).find_map(|position| {
        let (problem, step) = beacon_node_problem(facts, position)?;
        Some(Advice::new(format!("{}: {problem}", facts.readiness.cause()), step))
    })
}

/// The name of one of this node's beacon nodes with what is wrong there, and the fix. `None` if nothing is wrong.
pub(crate) fn beacon_node_problem(facts: &Facts, position: usize) -> Option<(String, Step)> {
    let (name, condition) = facts.beacon_nodes.get(position)?;
    if facts.isolation.positions.contains(&position) {
        let step = Step::ReconnectBeaconNode { needs_second_main: facts.isolation.covers_all_main };
        return Some((format!("{name} has no peers, and is stuck at an old block"), step));
    }
    Some((format!("{name} is {}", beacon_nodes::condition(*condition)), beacon_nodes::remedy(*condition)?))
}

/// What is wrong when none of the node's keystores opens.
pub fn keystores_locked() -> Advice {
    Advice::new(
        "none of this node's keystores opens: their passphrase is missing or wrong",
        "name its file with --validator-keys-password-file, and restart the node",
    )
}

/// Why the brake holds, and how to release it.
pub fn brake(validators: &[ValidatorIndex]) -> Advice {
    let named: Vec<String> = validators.iter().take(NAMED).map(ToString::to_string).collect();
    let (who, argument) = match validators.len() {
        1 => (format!("validator {} is", named.concat()), named.concat()),
        ..=NAMED => (format!("the validators {} are", named.join(", ")), named.join(",")),
        all => {
            (format!("the validators {} and {} more are", named.join(", "), all - NAMED), "all".to_owned())
        }
    };
    Advice::new(
        format!("{who} slashed, so this node signs no attestation and no block for any validator"),
        Step::ReleaseBrake(argument),
    )
}

/// What a starting node waits for, and until when.
pub fn rollback_check(check: &StartCheck) -> Advice {
    let StartCheck { answered, needed, is_time_confirmed, blocks_from, votes_from, all_from } = *check;
    let cause = format!(
        "this node checks its slashing protection with its peers, and has {} of {needed} reports",
        answered.min(needed)
    );
    if !is_time_confirmed {
        let step = format!(
            "connect it to {} and a synced beacon node, which have to confirm the time",
            count(needed, "peer")
        );
        return Advice::new(cause, step);
    }
    let mut step = format!(
        "keep it running. It signs blocks from slot {blocks_from} on and attestations from epoch {votes_from} on"
    );
    if all_from > votes_from {
        step.push_str(&format!(", or from epoch {all_from} on if the chain does not finalize"));
    }
    Advice::new(cause, step)
}

fn unsigned(by_signer: &BTreeMap<String, Vec<GroupKey>>) -> Advice {
    let mut parts = Vec::new();
    for (signer, keys) in by_signer {
        let named: Vec<String> = keys.iter().take(NAMED).map(GroupKey::to_string).collect();
        let mut part = format!("{signer} should sign for {}", named.join(", "));
        if keys.len() > NAMED {
            part.push_str(&format!(" and {} more", keys.len() - NAMED));
        }
        parts.push(part);
    }
    Advice::new(format!("nobody signs for these validators: {}", parts.join("; ")), Step::StartSigner)
}

/// The operator of a restored node has to find out whether the key shares were replaced since the backup.
fn whom_to_ask(facts: &Facts, peers: &[(PeerIndex, PeerLock)]) -> String {
    let with_cause = |(peer, lock): &(PeerIndex, PeerLock)| {
        let name = facts.operator(peer.0.into());
        match lock {
            PeerLock::OtherShares => format!("{name}, WHOSE NODE HAS OTHER KEY SHARES,"),
            PeerLock::Other | PeerLock::FormerShares => format!("{name}, whose node runs another lock,"),
            // A peer with this node's lock withholds its confirmation only if its key shares have a last epoch.
            PeerLock::Same => format!("{name}, WHOSE KEY SHARES HAVE AN END,"),
            PeerLock::Unknown => format!("{name}, whose node is not connected,"),
        }
    };
    let ask = if peers.is_empty() {
        "Find out".to_owned()
    } else {
        format!("Ask {}", listed(peers.iter().map(with_cause)))
    };
    format!(
        "{ask} whether the cluster has changed its key shares or its operators since the backup. Only if it has not, run `phalanx \
         slashing resume --no-new-shares`: a wrong answer can get the validators slashed"
    )
}
