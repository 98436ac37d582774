//! The one account of what is being lost now, and why. The verdict, `check`, the alerts and the metric `phalanx_losing` all show it.
//! It follows from the history of the duties, whose notices also give the report its reasons.

use duty::{DutyKind, Reason};
use eth::Slot;

use crate::status::TOO_FEW_NODES;
use crate::verdict::{Facts, Tally};

/// When a kind of duty counts as being lost: in `lost` of the latest `of` slots with it, one of which is among the `recent` last.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Rule {
    pub(crate) kind: DutyKind,
    /// Its name for programs.
    pub(crate) key: &'static str,
    /// What is lost, as the beginning of a sentence.
    pub(crate) what: &'static str,
    lost: usize,
    of: usize,
    recent: usize,
}

const fn rule(
    kind: DutyKind,
    key: &'static str,
    what: &'static str,
    (lost, of, recent): (usize, usize, usize),
) -> Rule {
    Rule { kind, key, what, lost, of, recent }
}

/// A healthy cluster loses single votes and aggregates, and a sync committee message whenever a block is late. All that belongs to a
/// proposal is rare, and counts at once.
pub(crate) static RULES: [Rule; 8] = [
    rule(DutyKind::Proposer, "blocks", "Blocks", (1, 1, 1)),
    rule(DutyKind::Payload, "payloads", "Payloads", (1, 1, 1)),
    rule(DutyKind::SyncMessage, "sync_messages", "Sync committee messages", (6, 16, 3)),
    rule(DutyKind::Attester, "votes", "Attestations", (2, 4, 1)),
    rule(DutyKind::ProposerPreferences, "preferences", "Proposer preferences", (1, 1, 1)),
    rule(DutyKind::PayloadAttestation, "payload_votes", "Payload attestations", (3, 4, 1)),
    rule(DutyKind::Aggregator, "aggregates", "Aggregates", (3, 4, 1)),
    rule(DutyKind::SyncContribution, "contributions", "Sync committee contributions", (3, 4, 1)),
];

/// The names of the losses that are about fees.
pub(crate) const FEES: &str = "fees";
pub(crate) const FEE_RECIPIENTS: &str = "fee_recipients";
pub(crate) const REGISTRATIONS: &str = "registrations";

const LEFT_OUT: &str =
    "It was published, but the chain does not include it. Check the beacon node and its peers.";

/// A kind of duty that is being lost.
#[derive(Debug)]
pub(crate) struct Loss {
    pub(crate) rule: &'static Rule,
    cause: &'static str,
}

impl Loss {
    pub(crate) fn title(&self) -> String {
        format!("{} are being missed", self.rule.what)
    }

    pub(crate) fn remedy(&self) -> String {
        format!("{} `phalanx status` lists the missed duties.", self.cause).trim_start().to_owned()
    }
}

/// Every name that a loss can have.
pub(crate) fn names() -> impl Iterator<Item = &'static str> {
    RULES.iter().map(|rule| rule.key).chain([FEES, FEE_RECIPIENTS, REGISTRATIONS])
}

/// What is being lost, by the duties after this slot. The costliest comes first.
pub(crate) fn losses(facts: &Facts, after: Slot) -> impl Iterator<Item = Loss> {
    RULES.iter().filter_map(move |rule| {
        // What follows from another loss is told with that one.
        let is_consequence = |tally: &Tally| {
            [Reason::AttestationUndecided, Reason::SyncMessageIncomplete]
                .iter()
                .any(|it| tally.reason == Some(it.code()))
        };
        let judged = |tally: &&Tally| tally.slot > after && !tally.is_awaited && !is_consequence(tally);
        let latest: Vec<&Tally> = facts.tallies(rule.kind).iter().filter(judged).take(rule.of).collect();
        // Too few nodes are one trouble, whatever they cost.
        let is_lost = |tally: &&&Tally| is_missed(tally) && !tally.is_in_outage;
        let lost: Vec<&&Tally> = latest.iter().filter(is_lost).collect();
        (lost.len() >= rule.lost && latest.iter().take(rule.recent).any(|tally| is_lost(&tally))).then(|| {
            Loss {
                rule,
                cause: lost.iter().find_map(|tally| cause(tally, rule.kind)).unwrap_or(lost[0].last_step),
            }
        })
    })
}

/// Whether more than a tenth of a slot's signatures failed. The chain leaves single ones out now and then.
pub(crate) fn is_missed(tally: &Tally) -> bool {
    10 * tally.succeeded < 9 * tally.expected
}

/// Why signatures of a duty were lost. The engine names a reason only when the duty expires.
pub(crate) fn cause(tally: &Tally, kind: DutyKind) -> Option<&'static str> {
    let named = Reason::ALL.iter().find(|reason| Some(reason.code()) == tally.reason);
    let outage = tally.is_in_outage.then_some(TOO_FEW_NODES);
    outage.or(named.map(|reason| reason.text_for(kind))).or(tally.is_left_out.then_some(LEFT_OUT))
}
