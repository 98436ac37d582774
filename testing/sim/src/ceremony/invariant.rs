//! What must hold in every ceremony, whatever fails and whoever lies.

use std::fmt;

use bls::SharePublicKey;
use dkg::{Cause, CeremonyResult, Failure};
use qbft::PeerIndex;

use super::{End, Node, Simulation};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Invariant {
    /// Honest operators that get a lock get the same one.
    OneLock,
    /// The lock verifies, and every operator that has it has its own shares.
    EveryoneHasItsShares,
    /// If one honest operator has keys, every other one has them, too, or can get them with the lock.
    AllOrNobody,
    /// No honest operator is called a culprit.
    OnlyLiarsAreNamed,
    /// If liars broke a ceremony, one of them is named.
    ALiarIsNamed,
    /// Without liars all operators get keys, whatever was killed or lost.
    HonestOperatorsGetKeys,
    /// Without liars no operator goes on waiting when all have keys.
    EveryoneFinishes,
    /// Before any operator can have a new lock, each old ledger that takes part has promised the handover. It keeps the
    /// promise, and new shares sign only after it.
    HandoverIsKept,
    /// An operator that fails before there can be a new lock withdraws its promise.
    HandoverIsWithdrawn,
    /// No epoch has signatures of both old and new shares.
    EpochsAreSeparate,
    /// New shares sign after the handover.
    NewSharesSign,
}

impl fmt::Display for Invariant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Invariant::OneLock => "honest operators that get a lock get the same one",
            Invariant::EveryoneHasItsShares => {
                "the lock verifies, and every operator that has it has its own shares"
            }
            Invariant::AllOrNobody => {
                "if one honest operator has keys, every other one has them or can get them with the lock"
            }
            Invariant::OnlyLiarsAreNamed => "no honest operator is called a culprit",
            Invariant::ALiarIsNamed => "if liars broke a ceremony, one of them is named",
            Invariant::HonestOperatorsGetKeys => {
                "without liars all operators get keys, whatever was killed or lost"
            }
            Invariant::EveryoneFinishes => "without liars no operator goes on waiting when all have keys",
            Invariant::HandoverIsKept => {
                "before a new lock can exist every old ledger that takes part has promised when its shares stop, and no share \
                 signs on the others' side of the handover"
            }
            Invariant::HandoverIsWithdrawn => {
                "an operator that fails before there can be a new lock lets its old shares go on"
            }
            Invariant::EpochsAreSeparate => "old and new shares of a key never sign in the same epoch",
            Invariant::NewSharesSign => "new shares sign after the handover",
        })
    }
}

/// How the ceremony ended, and the first broken invariant. If a node is missing until the end, the others need not finish.
pub(super) fn check(
    simulation: &Simulation,
    is_liar: &dyn Fn(PeerIndex) -> bool,
    is_complete: bool,
) -> (End, Option<(Invariant, String)>) {
    let honest: Vec<&Node> = simulation.nodes.iter().filter(|node| !is_liar(node.plan.me())).collect();
    let end = if honest.iter().all(|node| node.made.is_some() || node.ceremony.is_leaving()) {
        End::Keys
    } else if honest.iter().any(|node| node.failure.is_some()) {
        End::Aborted
    } else {
        End::Stuck
    };
    let broken = locks(simulation, &honest).or_else(|| named(simulation, &honest, is_liar));
    let somebody_lies = honest.len() < simulation.nodes.len();
    let broken = broken
        .or_else(|| if somebody_lies && end == End::Aborted { unnamed(&honest, is_liar) } else { None });
    let broken = broken.or_else(|| {
        let invariant = match end {
            _ if somebody_lies => return None,
            End::Keys | End::Stuck if !is_complete => return None,
            End::Aborted if honest.iter().any(|node| is_late(node)) => return None,
            End::Keys if honest.iter().all(|node| node.is_finished) => return None,
            End::Keys => Invariant::EveryoneFinishes,
            End::Aborted | End::Stuck => Invariant::HonestOperatorsGetKeys,
        };
        let waiting: Vec<_> = honest.iter().map(|node| node.ceremony.waiting()).collect();
        Some((invariant, format!("it ended {end:?}: {waiting:?}")))
    });
    (end, broken)
}

fn locks(simulation: &Simulation, honest: &[&Node]) -> Option<(Invariant, String)> {
    // A liar's lock counts, too: it needs the signatures of the others.
    let first = simulation.nodes.iter().find_map(|node| node.made.as_ref())?;
    let Ok(keys) = first.lock.verify() else {
        return Some((Invariant::EveryoneHasItsShares, "the lock does not verify".to_owned()));
    };
    for node in honest.iter().filter(|node| !node.ceremony.is_leaving()) {
        let me = node.plan.me();
        let Some(CeremonyResult { lock, shares, .. }) = &node.made else {
            if node.ceremony.shares_of(&first.lock).is_none() {
                return Some((
                    Invariant::AllOrNobody,
                    format!("operator {me} has nothing: {:?}", node.failure),
                ));
            }
            continue;
        };
        if lock != &first.lock {
            return Some((Invariant::OneLock, format!("operator {me} has another")));
        }
        let Ok(place) = lock.definition.share_index(&node.plan.key.public_key()) else {
            return Some((Invariant::EveryoneHasItsShares, format!("operator {me} is not in its lock")));
        };
        let is_its = |(share, keys): (&bls::SecretKey, &cluster::ValidatorKeys)| {
            keys.shares[usize::from(place.number()) - 1] == SharePublicKey(share.public_key())
        };
        if shares.len() != keys.len() || !shares.iter().zip(&keys).all(is_its) {
            return Some((Invariant::EveryoneHasItsShares, format!("operator {me} has others")));
        }
    }
    None
}

/// Most honest operators only learn that another one has failed. The first one knows the cause.
fn unnamed(honest: &[&Node], is_liar: &dyn Fn(PeerIndex) -> bool) -> Option<(Invariant, String)> {
    let failures: Vec<&Failure> = honest.iter().filter_map(|node| node.failure.as_ref()).collect();
    let is_named = failures.iter().flat_map(|failure| &failure.culprits).any(|culprit| is_liar(*culprit));
    // If two operators contradict each other, it is unknown which one lies. Nobody is at fault for a delay.
    let is_open = |failure: &&Failure| {
        matches!(
            failure.cause,
            Cause::ShareKeys(_)
                | Cause::UnansweredComplaint(..)
                | Cause::SameKey(..)
                | Cause::HandoverTooLate { .. }
        )
    };
    (!is_named && !failures.iter().any(is_open))
        .then(|| (Invariant::ALiarIsNamed, format!("they say {failures:?}")))
}

pub(super) fn is_late(node: &Node) -> bool {
    node.failure.as_ref().is_some_and(|failure| matches!(failure.cause, Cause::HandoverTooLate { .. }))
}

/// Whether an honest operator is named. That a peer ended the ceremony does not count.
fn named(
    simulation: &Simulation,
    honest: &[&Node],
    is_liar: &dyn Fn(PeerIndex) -> bool,
) -> Option<(Invariant, String)> {
    let reproaches = honest.iter().filter_map(|node| Some((node.plan.me(), node.failure.as_ref()?)));
    let mut reproaches = reproaches.filter(|(_, failure)| !matches!(failure.cause, Cause::GaveUp(_)));
    // As many liars as the threshold can accuse any operator.
    let is_believed = |failure: &Failure| {
        let threshold = honest.first().map_or(0, |node| usize::from(node.plan.threshold()));
        matches!(failure.cause, Cause::TooManyComplaints(_))
            && simulation.nodes.len() - honest.len() >= threshold
    };
    let is_wrong = |failure: &Failure| {
        failure.culprits.iter().any(|culprit| !is_liar(*culprit)) && !is_believed(failure)
    };
    let (by, failure) = reproaches.find(|(_, failure)| is_wrong(failure))?;
    Some((Invariant::OnlyLiarsAreNamed, format!("operator {by} says {failure:?}")))
}
