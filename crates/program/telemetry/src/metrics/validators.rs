//! The balance and status gauges of each validator. They use the same metric names as Charon, Obol's distributed validator client.
//!
//! Their labels are generated at scrape time, because stored labels would take more memory than the validator data from which they are
//! derived.

use std::fmt;
use std::sync::Arc;

use beacon::api::Validator;
use parking_lot::Mutex;
use prometheus_client::encoding::{EncodeMetric, MetricEncoder};
use prometheus_client::metrics::MetricType;
use prometheus_client::registry::Registry;

/// The validators for which per-validator series are exported. Clones share the same list.
#[derive(Clone, Debug, Default)]
pub(super) struct ValidatorSeries(Arc<Mutex<Arc<Vec<Validator>>>>);

impl ValidatorSeries {
    pub(super) fn register(&self, registry: &mut Registry) {
        let balance = "Validator balances in Gwei";
        registry.register(
            "core_scheduler_validator_balance_gwei",
            balance,
            Gauges(Shown::Balance, self.clone()),
        );
        let status = "1 for each validator's current status";
        registry.register("core_scheduler_validator_status", status, Gauges(Shown::Status, self.clone()));
    }

    pub(super) fn set(&self, validators: Arc<Vec<Validator>>) {
        *self.0.lock() = validators;
    }

    fn get(&self) -> Arc<Vec<Validator>> {
        Arc::clone(&self.0.lock())
    }
}

#[derive(Debug)]
enum Shown {
    Balance,
    Status,
}

/// A metric with one gauge per validator. `Shown` selects whether it reports the balance or the status.
#[derive(Debug)]
struct Gauges(Shown, ValidatorSeries);

impl EncodeMetric for Gauges {
    fn encode(&self, mut encoder: MetricEncoder<'_>) -> fmt::Result {
        let Gauges(shown, validators) = self;
        for validator in validators.get().iter() {
            let full = validator.pubkey.to_string();
            let short = short(&full);
            let mut labels = vec![("pubkey_full", full.as_str()), ("pubkey", short.as_str())];
            let value = match shown {
                Shown::Balance => i64::try_from(validator.balance).unwrap_or(i64::MAX),
                Shown::Status => {
                    labels.push(("status", validator.status.name()));
                    1
                }
            };
            encoder.encode_family(&labels)?.encode_gauge(&value)?;
        }
        Ok(())
    }

    fn metric_type(&self) -> MetricType {
        MetricType::Gauge
    }

    fn is_empty(&self) -> bool {
        self.1.get().is_empty()
    }
}

/// Abbreviates a key the way Charon does: `b82_97f`.
pub(super) fn short(key: &str) -> String {
    let digits = key.trim_start_matches("0x");
    format!("{}_{}", &digits[..3], &digits[digits.len() - 4..digits.len() - 1])
}

#[cfg(test)]
mod tests {
    use beacon::api::ValidatorStatus;
    use eth::{PublicKeyBytes, ValidatorIndex};
    use prometheus_client::encoding::text::encode;

    use super::*;

    #[test]
    fn keys_are_shortened_as_charon_does() {
        let key = format!("0xb82{}97f5", "0".repeat(89));
        assert_eq!((key.len(), short(&key).as_str()), (98, "b82_97f"));
    }

    #[test]
    fn a_validator_has_its_balance_and_only_its_latest_status() {
        let (series, mut registry) = (ValidatorSeries::default(), Registry::default());
        series.register(&mut registry);
        let scrape = || {
            let mut text = String::new();
            encode(&mut text, &registry).expect("a string takes all");
            text.lines().filter(|line| !line.starts_with("# HELP")).collect::<Vec<_>>().join("\n")
        };
        assert_eq!(scrape(), "# EOF");
        let pubkey = PublicKeyBytes([0xab; 48]);
        for status in [ValidatorStatus::PendingQueued, ValidatorStatus::ActiveOngoing] {
            let (index, details) = (ValidatorIndex(7), Default::default());
            series.set(Arc::new(vec![Validator {
                index,
                pubkey,
                status,
                balance: 32,
                activation_epoch: None,
                details,
            }]));
        }
        let key = format!(r#"pubkey_full="{pubkey}",pubkey="aba_aba""#);
        let expected = format!(
            r#"# TYPE core_scheduler_validator_balance_gwei gauge
core_scheduler_validator_balance_gwei{{{key}}} 32
# TYPE core_scheduler_validator_status gauge
core_scheduler_validator_status{{{key},status="active_ongoing"}} 1
# EOF"#
        );
        assert_eq!(scrape(), expected);
    }
}
