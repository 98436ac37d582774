//! The part of the earnings history that the dashboard shows. Its size grows neither with time nor with the number of validators.

use serde::Serialize;

use earnings::{
    BuilderTotals, Cause, Day, EpochEarnings, Fee, LastDay, Loss, PaidDuty, Participation, Period, Proposal,
    Summary, reason_text,
};

const DAYS: usize = 30;
/// The maximum length of three lists on the dashboard: the latest block proposals, the latest duties that earned less than the full reward,
/// and the causes of those lost rewards.
const LISTED: usize = 6;
/// The maximum number of builders with blocks. Anybody can bid over the network.
const BUILDERS: usize = 64;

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
    /// The last year, seven days to an entry. The oldest entry may have fewer.
    weeks: Vec<Week>,
    epochs: Vec<EpochEarnings>,
    last_day: LastDay,
    proposals: Vec<ExplainedProposal>,
    losses: Vec<ExplainedLoss>,
    /// The latest causes of the last 30 days' losses, and how many more there are.
    causes: Vec<Cause>,
    more_causes: usize,
    builders: Vec<BuilderTotals>,
    operators: Vec<Participation>,
}

#[derive(Serialize)]
struct Week {
    time: u64,
    earned_gwei: i64,
    possible_gwei: i64,
    gap_epochs: u64,
}

impl Week {
    fn of(days: &[Day]) -> Week {
        let Period { totals, gap_epochs, .. } = Period::of(days);
        Week {
            time: days[0].time,
            earned_gwei: totals.earned_gwei,
            possible_gwei: totals.possible_gwei,
            gap_epochs,
        }
    }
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
    #[serde(skip_serializing_if = "Option::is_none")]
    fee: Option<Fee>,
    /// Why the block was missed or paid too little, in the words of `phalanx report`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    explanation: Vec<String>,
}

impl ExplainedProposal {
    fn of(proposal: &Proposal, summary: &Summary) -> ExplainedProposal {
        let fee = summary.fees.iter().find(|fee| fee.slot == proposal.slot);
        let mut explanation = Vec::from_iter(fee.filter(|fee| fee.outcome.is_fault()).map(Fee::text));

        if proposal.is_missed {
            let steps = proposal.steps.as_ref().map(diagnosis::BlockSteps::text);
            let loss =
                summary.losses.iter().find(|loss| loss.duty == PaidDuty::Block && loss.slot == proposal.slot);
            let reason = loss.map(|loss| reason_text(&loss.reason));

            let is_new = |reason: &&str| steps.as_ref().is_none_or(|steps| !steps.contains(reason));
            explanation.extend(reason.filter(is_new).map(str::to_owned));
            explanation.extend(steps);
        }
        ExplainedProposal { proposal: proposal.clone(), fee: fee.cloned(), explanation }
    }
}

impl Earnings {
    pub(super) fn of(summary: &Summary) -> Earnings {
        let explained = |loss: &Loss| ExplainedLoss {
            loss: loss.clone(),
            what: cluster::words::count(loss.count, loss.duty.noun()),
            why: reason_text(&loss.reason),
        };
        let mut builders = summary.builders.clone();
        builders.sort_by_key(|it| std::cmp::Reverse(it.blocks));
        builders.truncate(BUILDERS);

        Earnings {
            since: summary.since,
            until: summary.until,
            note: summary.note.clone(),
            today: summary.today,
            week: summary.week,
            month: summary.month,
            all: summary.all,
            days: summary.days[summary.days.len().saturating_sub(DAYS)..].to_vec(),
            weeks: summary.days.rchunks(7).rev().map(Week::of).collect(),
            epochs: summary.epochs.clone(),
            last_day: summary.last_day.clone(),
            proposals: summary
                .proposals
                .iter()
                .take(LISTED)
                .map(|it| ExplainedProposal::of(it, summary))
                .collect(),
            losses: summary.losses.iter().take(LISTED).map(explained).collect(),
            causes: summary.causes.iter().take(LISTED).cloned().collect(),
            more_causes: summary.causes.len().saturating_sub(LISTED),
            builders,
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
        assert_eq!((shown.weeks.len(), shown.weeks[1].time, shown.weeks[52].time), (53, 1, 358));
        assert_eq!(
            serde_json::json!(shown.losses[0]),
            serde_json::json!({
                "slot": 49, "time": 0, "duty": "attestation", "count": 2, "validator": null, "lost_gwei": 9, "reason": "not_included",
                "missing": [], "what": "2 attestations", "why": reason_text("not_included"),
            })
        );
    }

    #[test]
    fn a_missed_block_gives_its_reason_once() {
        let steps = diagnosis::BlockSteps { reason: Some("undecided".to_owned()), ..Default::default() };
        let loss = Loss {
            slot: 0,
            time: 0,
            duty: PaidDuty::Block,
            count: 1,
            validator: None,
            lost_gwei: 9,
            reason: "undecided".to_owned(),
            missing: Vec::new(),
        };
        let summary = Summary { losses: vec![loss], ..Summary::default() };

        for steps in [None, Some(steps)] {
            let missed = Proposal { is_missed: true, steps, ..Proposal::default() };
            let text = ExplainedProposal::of(&missed, &summary).explanation.join(" ");
            assert_eq!(text.matches(reason_text("undecided")).count(), 1, "{text}");
        }
    }
}
