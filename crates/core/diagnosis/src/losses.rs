//! Determines which kinds of duties are currently being missed, and why. It uses the node's record of recent duties. That record is built
//! from the duty engine's events, which also supply the reasons for misses in `phalanx report`.

use duty::{DutyKind, Reason};
use eth::Slot;

use crate::attempts::Miss;
use crate::facts::{Facts, Tally};
use crate::history::Stall;
use crate::risk::Degradation;
use crate::status::Subject;
use crate::step::Step;
use crate::words::{Advice, seconds};

/// The cause shown for every duty that was missed during an outage, regardless of the step at which it stopped.
pub const TOO_FEW_NODES: &str = "Too few nodes were online.";

/// How many epochs of reward history the node needs to detect scattered missed attestations from their effect on rewards.
///
/// Once it has that much history, the low-rewards warning covers scattered misses, so this module reports only misses in a row. Until then,
/// this module reports scattered misses too.
const ENOUGH_EPOCHS: usize = 32;

const PENALTY: &str = "and each one loses its reward and incurs a penalty";
const UNPAID: &str = "which costs no rewards but weakens the network";

/// The rule for when to report misses of one kind of duty. It looks only at slots with that duty, and needs both of these:
///
/// - At least `lost` misses in the latest `of` slots.
/// - At least one miss in the latest `recent` slots.
#[derive(Debug, PartialEq, Eq)]
pub struct Rule {
    pub kind: DutyKind,
    /// The plural name for this kind of duty, such as "Blocks", capitalised to start a sentence.
    pub what: &'static str,
    /// What it costs to miss this kind of duty, as a phrase that ends the warning to the operator. For example, "along with their fees"
    /// follows "Payloads are being missed".
    pub(crate) cost: &'static str,
    lost: usize,
    of: usize,
    recent: usize,
}

/// How many misses of each kind of duty it takes to report a problem, costliest duty first.
///
/// Frequent duties need several misses. Even a healthy cluster occasionally misses an attestation or an aggregate, and misses a sync
/// committee message whenever a block is late. Duties related to a proposal are rare, so a single miss counts.
pub static RULES: [Rule; 8] = [
    Rule {
        kind: DutyKind::Proposer,
        what: "Blocks",
        cost: "along with their rewards and fees",
        lost: 1,
        of: 1,
        recent: 1,
    },
    Rule {
        kind: DutyKind::Payload,
        what: "Payloads",
        cost: "along with their fees",
        lost: 1,
        of: 1,
        recent: 1,
    },
    Rule {
        kind: DutyKind::SyncMessage,
        what: "Sync committee messages",
        cost: PENALTY,
        lost: 6,
        of: 16,
        recent: 3,
    },
    Rule { kind: DutyKind::Attester, what: "Attestations", cost: PENALTY, lost: 2, of: 4, recent: 1 },
    Rule {
        kind: DutyKind::ProposerPreferences,
        what: "Proposer preferences",
        cost: "so builders cannot bid",
        lost: 1,
        of: 1,
        recent: 1,
    },
    Rule {
        kind: DutyKind::PayloadAttestation,
        what: "Payload attestations",
        cost: UNPAID,
        lost: 3,
        of: 4,
        recent: 1,
    },
    Rule { kind: DutyKind::Aggregator, what: "Aggregates", cost: UNPAID, lost: 3, of: 4, recent: 1 },
    Rule {
        kind: DutyKind::SyncContribution,
        what: "Sync committee contributions",
        cost: UNPAID,
        lost: 3,
        of: 4,
        recent: 1,
    },
];

/// A kind of duty that is currently being missed, with the cause and the next step.
#[derive(Debug)]
pub struct Loss {
    /// The rule that the recent misses have triggered. It names the kind of duty, and how many misses count as a problem.
    pub rule: &'static Rule,
    pub(crate) advice: Advice,
}

/// Returns the label values of the metric `phalanx_losing`: one for each way in which the validators can lose rewards or fees.
pub fn names() -> impl Iterator<Item = &'static str> {
    let of_fees = [
        Subject::Fees,
        Subject::Degradation(Degradation::FeeRecipients(0)),
        Subject::Degradation(Degradation::Registrations),
    ];
    RULES.iter().map(|rule| Subject::Loss(rule.kind)).chain(of_fees).map(Subject::name)
}

/// Returns the kinds of duty that are being missed repeatedly after slot `after`, in the order of `RULES` (costliest to miss first).
///
/// Covers only frequent duties, such as attestations, for which it takes several misses to report a problem. Rare duties, such as block
/// proposals, are tracked in `Attempts` instead, which remembers even a single failure.
pub fn losses(facts: &Facts, after: Slot) -> impl Iterator<Item = Loss> {
    RULES.iter().filter(|rule| rule.lost > 1).filter_map(move |rule| assess(rule, facts, after))
}

/// Returns true if this aggregate or sync contribution was missed only because the attestation or sync committee message that it builds on
/// failed. Only that first failure is reported to the operator.
pub(crate) fn is_consequence(tally: &Tally) -> bool {
    matches!(tally.reason, Some(Reason::AttestationUndecided | Reason::SyncMessageIncomplete))
}

fn assess(rule: &'static Rule, facts: &Facts, after: Slot) -> Option<Loss> {
    let tallies = facts.tallies(rule.kind);
    let must_be_in_a_row = rule.kind == DutyKind::Attester && facts.earning.epochs >= ENOUGH_EPOCHS;
    let latest = if must_be_in_a_row { rule.lost } else { rule.of };

    let assessed = tallies.iter().filter(|tally| {
        tally.slot > after && !tally.is_awaited && !tally.is_unknown && !is_consequence(tally)
    });
    // An outage is a single problem, however many duties it costs.
    let is_lost = |tally: &Tally| is_missed(tally) && !tally.is_in_outage;
    let lost: Vec<&Tally> = assessed.clone().take(latest).filter(|tally| is_lost(tally)).collect();
    if lost.len() < rule.lost || !assessed.take(rule.recent).any(is_lost) {
        return None;
    }
    let explained = lost.iter().find(|tally| cause(tally, rule.kind).is_some());
    Some(Loss { rule, advice: advice(explained.unwrap_or(&lost[0]), rule.kind) })
}

/// Returns true if a duty counts as missed: more than a tenth of the validator signatures due in its slot were not published, or are known
/// to be missing from the chain. Fewer are tolerated, because it is normal for the chain to omit one occasionally.
pub fn is_missed(tally: &Tally) -> bool {
    10 * tally.succeeded < 9 * tally.expected
}

/// Returns why a duty was missed. This covers messages that were never signed or published, and those that were published but not included
/// on chain.
///
/// Returns `None` if the cause is not known yet. The duty engine reports its reason only once the duty has expired.
pub fn cause(tally: &Tally, kind: DutyKind) -> Option<String> {
    match tally.reason {
        _ if tally.is_in_outage => {
            Some(tally.away.as_deref().map_or(TOO_FEW_NODES.to_owned(), without_operators))
        }
        _ if is_lost_at_relay(tally) => Some(lost_at_relay()),
        Some(reason) => Some(reason.text_for(kind).to_owned()),
        None if tally.is_left_out => Some(of_miss(&Miss::LeftOut, kind).sentences()),
        None => None,
    }
}

/// Returns why the duty whose result is `tally` was missed, and what the operator should do about it.
pub(crate) fn advice(tally: &Tally, kind: DutyKind) -> Advice {
    match tally.reason {
        _ if tally.is_in_outage => Advice::new(TOO_FEW_NODES, Step::CallOperators),
        _ if is_lost_at_relay(tally) => of_miss(&Miss::AtRelay, kind),
        Some(reason) => of_reason(reason, kind),
        None if tally.is_left_out => of_miss(&Miss::LeftOut, kind),
        None => of_stall(tally.stall),
    }
}

pub(crate) fn is_lost_at_relay(tally: &Tally) -> bool {
    tally.needs_relay && tally.reason.map_or(tally.is_left_out, |reason| reason == Reason::PublicationFailed)
}

pub(crate) fn of_miss(miss: &Miss, kind: DutyKind) -> Advice {
    match miss {
        Miss::Reason(code) => match Reason::with_code(code) {
            Some(reason) => of_reason(reason, kind),
            None => Advice::new("the cause is listed in the earnings report", Step::ReadReport),
        },
        Miss::Stalled(stall) => of_stall(*stall),
        Miss::LeftOut => Advice::new("it was published but not included on chain", Step::ConnectBeaconNode),
        Miss::AtRelay => Advice::new(
            "the cluster signed a builder's block, but the MEV relay did not get it on chain",
            "check MEV-boost's log for that slot, and remove the relay if it keeps failing. If the log has no request for the payload, \
             check your beacon node's log",
        ),
        Miss::Late(ms) => Advice::new(
            format!("it was published late, {} into its slot, and was orphaned", seconds(*ms)),
            "run `phalanx replay --missed` to see which step was slow",
        ),
        Miss::TooFewNodes => Advice::new(
            "too few nodes were online",
            "ask the other operators why their nodes were offline at that time",
        ),
        Miss::NodesAway(names) => {
            Advice::new(without_operators(names), "ask them why their nodes were offline at that time")
        }
        Miss::Unseen => Advice::new(
            "this node never saw the duty: either it was not running, or its beacon node did not report the proposer",
            "compare with the other operators' `phalanx report`",
        ),
    }
}

fn without_operators(names: &str) -> String {
    format!("Too few nodes were online: {names} did not respond or could not sign.")
}

/// Says that a builder's block was lost at the relay, and what to do.
pub fn lost_at_relay() -> String {
    of_miss(&Miss::AtRelay, DutyKind::Proposer).sentences()
}

fn of_reason(reason: Reason, kind: DutyKind) -> Advice {
    Advice::new(reason.cause_for(kind), Step::EndReason(reason, kind))
}

fn of_stall(stall: Stall) -> Advice {
    match stall {
        Stall::Fetch => Advice::new(
            "the beacon node did not return the data to sign",
            Step::EndReason(Reason::BeaconNodeSilent, DutyKind::Attester),
        ),
        Stall::Consensus => Advice::new(
            "the cluster did not reach consensus on what to sign",
            "check this node's peer connections and its beacon node",
        ),
        Stall::OwnSignature => Advice::new(
            "this node did not sign",
            "check this node's validator client or signer. The log shows which one failed",
        ),
        Stall::PeersSignatures => {
            Advice::new("too few nodes signed", "ask the other operators to run `phalanx status`")
        }
        Stall::Publication => {
            Advice::new("no beacon node accepted the signed messages", "check the beacon node's log")
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::samples::{healthy, tally};

    #[test]
    fn two_missed_attestations_are_a_loss_unless_one_is_too_old_awaited_or_unknown() {
        let older = || tally(8, 0);
        for (older, after, expected) in [
            (older(), 7, 1),
            (older(), 8, 0),
            (Tally { is_awaited: true, ..older() }, 7, 0),
            (Tally { is_unknown: true, ..older() }, 7, 0),
            (Tally { reason: Some(Reason::AttestationUndecided), ..older() }, 7, 0),
        ] {
            let facts = Facts { attestations: vec![tally(9, 0), older], ..healthy(4) };
            assert_eq!(
                losses(&facts, Slot(after)).count(),
                expected,
                "after {after}: {:?}",
                facts.attestations
            );
        }
    }
}
