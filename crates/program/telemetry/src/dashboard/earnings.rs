//! The part of the earnings history that the dashboard shows. Its size grows neither with time nor with the number of validators.

use diagnosis::BlockSteps;
use serde::Serialize;

use earnings::{
    Cause, Day, EpochEarnings, LastDay, Loss, PaidDuty, Participation, Period, Proposal, Summary, by_cause,
    reason_text,
};

const DAYS: usize = 30;
/// The maximum length of three lists on the dashboard: the latest block proposals, the latest duties that earned less than the full reward,
/// and the causes of those lost rewards.
const LISTED: usize = 6;

/// The earnings as the dashboard shows them. The fields correspond to those of [`Summary`].
#[derive(Serialize)]
pub(super) struct Earnings {
    since: Option<u64>,
    until: Option<u64>,
    note: Option<String>,
    today: Period,
    week: Period,
    month: Period,
    all: Period,
    days: Vec<Day>,
    epochs: Vec<EpochEarnings>,
    last_day: LastDay,
    proposals: Vec<ExplainedProposal>,
    losses: Vec<ExplainedLoss>,
    /// The last 50 records of lost rewards, grouped by cause. At most `LISTED` causes are included.
    causes: Vec<Cause>,
    operators: Vec<Participation>,
}

#[derive(Serialize)]
struct ExplainedLoss {
    #[serde(flatten)]
    loss: Loss,
    /// A description of the lost duties, such as `2 attestations`.
    what: String,
    why: &'static str,
}

#[derive(Serialize)]
struct ExplainedProposal {
    #[serde(flatten)]
    proposal: Proposal,
    /// Why the block was missed and how far it got, in the words of `phalanx report`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    explanation: Vec<String>,
}

impl ExplainedProposal {
    fn of(proposal: &Proposal, losses: &[Loss]) -> ExplainedProposal {
        let mut explanation = Vec::new();
        if proposal.is_missed {
            let loss = losses.iter().find(|loss| loss.duty == PaidDuty::Block && loss.slot == proposal.slot);
            explanation.extend(loss.map(|loss| reason_text(&loss.reason).to_owned()));
            explanation.extend(proposal.steps.as_ref().map(BlockSteps::text));
        }
        ExplainedProposal { proposal: proposal.clone(), explanation }
    }
}

impl Earnings {
    pub(super) fn of(summary: &Summary) -> Earnings {
        let explained = |loss: &Loss| ExplainedLoss {
            loss: loss.clone(),
            what: cluster::words::count(loss.count, loss.duty.noun()),
            why: reason_text(&loss.reason),
        };
        Earnings {
            since: summary.since,
            until: summary.until,
            note: summary.note.clone(),
            today: summary.today,
            week: summary.week,
            month: summary.month,
            all: summary.all,
            days: summary.days[summary.days.len().saturating_sub(DAYS)..].to_vec(),
            epochs: summary.epochs.clone(),
            last_day: summary.last_day.clone(),
            proposals: summary
                .proposals
                .iter()
                .take(LISTED)
                .map(|it| ExplainedProposal::of(it, &summary.losses))
                .collect(),
            losses: summary.losses.iter().take(LISTED).map(explained).collect(),
            causes: by_cause(&summary.losses, &summary.operators).into_iter().take(LISTED).collect(),
            operators: summary.operators.clone(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn of_a_year_the_page_gets_the_last_days_and_the_newest_losses_in_words() {
        let loss = |slot| Loss {
            slot,
            time: 0,
            duty: PaidDuty::Attestation,
            count: 2,
            validator: None,
            lost_gwei: 9,
            reason: "not_included".to_owned(),
            missing: Vec::new(),
        };
        let shown = Earnings::of(&Summary {
            days: (0..365).map(|time| Day { time, ..Day::default() }).collect(),
            losses: (0..50).rev().map(loss).collect(),
            ..Summary::default()
        });
        assert_eq!((shown.days.len(), shown.days[0].time, shown.losses.len()), (30, 335, 6));
        assert_eq!(Vec::from_iter(shown.causes.iter().map(|cause| &cause.what)), ["100 attestations"]);
        assert_eq!(
            serde_json::json!(shown.losses[0]),
            serde_json::json!({
                "slot": 49, "time": 0, "duty": "attestation", "count": 2, "validator": null, "lost_gwei": 9, "reason": "not_included",
                "missing": [], "what": "2 attestations", "why": reason_text("not_included"),
            })
        );
    }
}
