//! Metrics for the money and the operator's tasks. Each scrape copies them from the data that `phalanx status` shows.

use diagnosis::NodeStatus;
use diagnosis::forks::{ForkDates, ForkReadiness};
use diagnosis::status::{Subject, Verdict};
use earnings::{LastDay, Period, Summary};
use eth::{Slot, Spec};
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;

type Gauges<const LABELS: usize> = Family<[(&'static str, &'static str); LABELS], Gauge>;

#[derive(Clone, Default)]
pub(crate) struct StatusMetrics {
    due: Gauges<1>,
    included: Gauges<1>,
    earned: Gauges<1>,
    possible: Gauges<1>,
    missed_blocks: Gauges<1>,
    gap_epochs: Gauges<1>,
    fees: Gauges<2>,
    next_proposal: Gauge,
    approvals: Gauge,
    backup: Gauge,
    fork_readiness: Family<[(&'static str, String); 2], Gauge>,
    pq_validators: Family<[(&'static str, &'static str); 1], Gauge>,
    fork_time: Family<[(&'static str, String); 1], Gauge>,
}

/// The figures that both the last 24 hours and the periods of whole days have.
struct Figures {
    due: i64,
    included: i64,
    earned_gwei: i64,
    possible_gwei: i64,
    missed_blocks: i64,
    gap_epochs: i64,
}

impl Figures {
    fn of_last_day(day: &LastDay) -> Figures {
        let sum = |column: usize| {
            day.attestations.iter().flatten().map(|counts| counts[column]).fold(0, i64::saturating_add)
        };
        Figures {
            due: sum(0),
            included: sum(1),
            earned_gwei: day.earned_gwei,
            possible_gwei: day.possible_gwei,
            missed_blocks: day.missed_blocks.len() as i64,
            gap_epochs: day.attestations.iter().filter(|counts| counts.is_none()).count() as i64,
        }
    }

    fn of(Period { totals, gap_epochs, .. }: &Period) -> Figures {
        Figures {
            due: totals.attestations,
            included: totals.included,
            earned_gwei: totals.earned_gwei,
            possible_gwei: totals.possible_gwei,
            missed_blocks: totals.missed_blocks,
            gap_epochs: *gap_epochs as i64,
        }
    }
}

impl StatusMetrics {
    pub(crate) fn register(registry: &mut Registry) -> StatusMetrics {
        let metrics = StatusMetrics::default();
        for (name, help, family) in [
            ("phalanx_attestations_due", "Attestations that were due", &metrics.due),
            ("phalanx_attestations_included", "Attestations that the chain included", &metrics.included),
            ("phalanx_rewards_earned_gwei", "Consensus rewards minus penalties, in Gwei", &metrics.earned),
            ("phalanx_rewards_possible_gwei", "Consensus rewards with no losses, in Gwei", &metrics.possible),
            ("phalanx_blocks_missed", "Missed block proposals", &metrics.missed_blocks),
            ("phalanx_earnings_gap_epochs", "Epochs whose earnings are unknown", &metrics.gap_epochs),
        ] {
            registry.register(name, help, family.clone());
        }
        registry.register(
            "phalanx_fork_timestamp_seconds",
            "Time of the fork, in Unix seconds",
            metrics.fork_time.clone(),
        );
        registry.register(
            "phalanx_pq_validators",
            "Validators by the state of their post-quantum registration",
            metrics.pq_validators.clone(),
        );
        registry.register("phalanx_fees_gwei", "Execution rewards, in Gwei", metrics.fees.clone());
        registry.register(
            "phalanx_fork_readiness",
            "1 for the cluster's readiness for the fork",
            metrics.fork_readiness.clone(),
        );
        for (name, help, gauge) in [
            (
                "phalanx_next_proposal_timestamp_seconds",
                "Time of the next proposal, or 0 if none is known",
                &metrics.next_proposal,
            ),
            (
                "phalanx_approvals_pending",
                "Suggested changes that need this operator's approval",
                &metrics.approvals,
            ),
            ("phalanx_backup_due", "1 if this node needs a new backup", &metrics.backup),
        ] {
            registry.register(name, help, gauge.clone());
        }
        metrics
    }

    pub(crate) fn show_status(&self, status: &NodeStatus, spec: &Spec) {
        let tasks = |subject| status.verdict.tasks.iter().filter(|task| task.key == subject).count() as i64;
        self.approvals.set(tasks(Subject::Approval));
        self.backup.set(tasks(Subject::Backup));

        let time_of =
            |slot: Slot| spec.genesis.genesis_time as i64 + spec.slot_start_ns(slot) / 1_000_000_000;
        self.next_proposal.set(status.next.proposals.first().map_or(0, |(slot, _)| time_of(*slot)));

        self.pq_validators.clear();
        for (registration, count) in status.pq_keys.iter().flat_map(|keys| &keys.registrations) {
            self.pq_validators.get_or_create(&[("registration", registration.name())]).set(*count as i64);
        }

        self.show_forks(status, &ForkDates::of(spec));
    }

    /// Shows the date of each fork, and the readiness for the next one.
    fn show_forks(&self, status: &NodeStatus, dates: &ForkDates) {
        let Verdict { fork: next, fork_readiness, .. } = &status.verdict;
        let known = dates.scheduled.iter().chain(&dates.missed).map(|date| (date.fork.name(), date.begins));
        let unsupported = dates.unsupported.iter().map(|it| (it.fork.name.as_str(), it.begins));

        self.fork_readiness.clear();
        for (fork, begins) in known.chain(unsupported) {
            let label = ("fork", fork.to_owned());
            self.fork_time
                .get_or_create(std::array::from_ref(&label))
                .set(i64::try_from(begins).unwrap_or(i64::MAX));
            if fork != next {
                continue;
            }

            for (readiness, name) in [
                (ForkReadiness::Ready, "ready"),
                (ForkReadiness::Untested, "untested"),
                (ForkReadiness::NotReady, "not_ready"),
            ] {
                let labels = [label.clone(), ("readiness", name.to_owned())];
                self.fork_readiness.get_or_create(&labels).set((*fork_readiness == readiness).into());
            }
        }
    }

    pub(crate) fn show_earnings(&self, summary: &Summary) {
        self.show("24h", &Figures::of_last_day(&summary.last_day));

        for (name, period) in [("today", &summary.today), ("7d", &summary.week), ("30d", &summary.month)] {
            self.show(name, &Figures::of(period));

            let totals = &period.totals;
            let all = totals.execution_reported_gwei.saturating_add(totals.execution_estimated_gwei);
            for (kind, gwei) in [
                ("verified", totals.verified_fees_gwei),
                ("unverified", all.saturating_sub(totals.verified_fees_gwei)),
                ("lost", totals.lost_fees_gwei),
            ] {
                self.fees.get_or_create(&[("period", name), ("kind", kind)]).set(gwei);
            }
        }
    }

    fn show(&self, period: &'static str, figures: &Figures) {
        for (family, value) in [
            (&self.due, figures.due),
            (&self.included, figures.included),
            (&self.earned, figures.earned_gwei),
            (&self.possible, figures.possible_gwei),
            (&self.missed_blocks, figures.missed_blocks),
            (&self.gap_epochs, figures.gap_epochs),
        ] {
            family.get_or_create(&[("period", period)]).set(value);
        }
    }
}

#[cfg(test)]
mod tests {
    use diagnosis::status::Finding;
    use eth::{Fork, Genesis, Preset, Root, ValidatorIndex, Version};
    use prometheus_client::encoding::text::encode;

    use super::*;

    #[test]
    fn the_money_and_the_tasks_are_those_of_the_status() {
        let mut registry = Registry::default();
        let metrics = StatusMetrics::register(&mut registry);

        let mut status = NodeStatus::default();
        let tasks = [Subject::Approval, Subject::Approval, Subject::Backup];
        status.verdict.tasks = tasks.map(|key| Finding { key, ..Finding::default() }).into();
        status.verdict.fork = "heze".to_owned();
        status.next.proposals = vec![(Slot(10), ValidatorIndex(1)), (Slot(20), ValidatorIndex(1))];
        let genesis = Genesis {
            genesis_time: 1_000,
            genesis_validators_root: Root::ZERO,
            genesis_fork_version: Version([1; 4]),
        };
        metrics.show_status(&status, &Spec::local(Preset::Mainnet, genesis, 12_000, Fork::Heze));

        let mut summary = Summary::default();
        summary.last_day.attestations = vec![Some([5, 4, 1]), None, Some([5, 5, 0])];
        summary.last_day.missed_blocks = vec![7];
        let week = &mut summary.week.totals;
        (week.earned_gwei, week.possible_gwei) = (-3, 8);
        (week.execution_reported_gwei, week.execution_estimated_gwei, week.verified_fees_gwei) =
            (100, 20, 70);
        metrics.show_earnings(&summary);

        let mut text = String::new();
        encode(&mut text, &registry).expect("a string takes all");
        for line in [
            "phalanx_approvals_pending 2",
            "phalanx_backup_due 1",
            "phalanx_next_proposal_timestamp_seconds 1120",
            r#"phalanx_fork_timestamp_seconds{fork="gloas"} 1000"#,
            r#"phalanx_fork_readiness{fork="heze",readiness="untested"} 1"#,
            r#"phalanx_fork_readiness{fork="heze",readiness="ready"} 0"#,
            r#"phalanx_attestations_due{period="24h"} 10"#,
            r#"phalanx_attestations_included{period="24h"} 9"#,
            r#"phalanx_earnings_gap_epochs{period="24h"} 1"#,
            r#"phalanx_blocks_missed{period="24h"} 1"#,
            r#"phalanx_rewards_earned_gwei{period="7d"} -3"#,
            r#"phalanx_rewards_possible_gwei{period="7d"} 8"#,
            r#"phalanx_fees_gwei{period="7d",kind="verified"} 70"#,
            r#"phalanx_fees_gwei{period="7d",kind="unverified"} 50"#,
        ] {
            assert!(text.lines().any(|shown| shown == line), "{line} is not in {text}");
        }
    }
}
