//! The validators' balances, statuses and exit signatures. They use the same metric names as Charon.
//!
//! A scrape gets their sums, unless it asks for a series per validator. Those labels are generated at scrape time, because stored labels
//! would take more memory than the validator data from which they are derived.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use beacon::api::Validator;
use cluster::GroupKey;
use parking_lot::Mutex;
use prometheus_client::encoding::{EncodeMetric, MetricEncoder, NoLabelSet, text};
use prometheus_client::metrics::MetricType;
use prometheus_client::registry::Registry;

#[derive(Clone, Copy, Debug, Default)]
pub(crate) enum Detail {
    #[default]
    Sums,
    PerValidator,
}

/// The source of the validators' metrics. Clones share the same data.
#[derive(Clone, Debug, Default)]
pub(super) struct ValidatorSeries {
    data: Arc<Mutex<Data>>,
    /// Held during a scrape, because a registry cannot pass the scrape's `Detail` to its metrics.
    scrape: Arc<Mutex<()>>,
}

#[derive(Clone, Debug, Default)]
struct Data {
    validators: Arc<Vec<Validator>>,
    exit_signatures: Arc<BTreeMap<GroupKey, u64>>,
    detail: Detail,
}

impl ValidatorSeries {
    pub(super) fn register(&self, registry: &mut Registry) {
        for (name, help, shown) in [
            ("core_scheduler_validator_balance_gwei", "Validator balances in Gwei", Shown::Balance),
            ("core_scheduler_validator_status", "Validators in each status", Shown::Status),
            ("core_parsigdb_exit", "Partial exit signatures", Shown::ExitSignatures),
        ] {
            registry.register(name, help, Metric(shown, self.clone()));
        }
    }

    pub(super) fn set(&self, validators: Arc<Vec<Validator>>) {
        self.data.lock().validators = validators;
    }

    pub(super) fn count_exit_signature(&self, key: GroupKey) {
        *Arc::make_mut(&mut self.data.lock().exit_signatures).entry(key).or_default() += 1;
    }

    pub(super) fn encode(&self, registry: &Registry, detail: Detail) -> Result<String, fmt::Error> {
        let _scrape = self.scrape.lock();
        self.data.lock().detail = detail;

        let mut page = String::new();
        text::encode(&mut page, registry).map(|()| page)
    }
}

#[derive(Debug)]
enum Shown {
    Balance,
    Status,
    ExitSignatures,
}

#[derive(Debug)]
struct Metric(Shown, ValidatorSeries);

impl Data {
    fn encode_sums(&self, shown: &Shown, mut encoder: MetricEncoder<'_>) -> fmt::Result {
        match shown {
            Shown::Balance => {
                encoder.encode_gauge(&self.validators.iter().map(balance).fold(0, i64::saturating_add))
            }
            Shown::ExitSignatures => {
                encoder.encode_counter::<NoLabelSet, u64, u64>(&self.exit_signatures.values().sum(), None)
            }
            Shown::Status => {
                let mut counts = BTreeMap::<&str, i64>::new();
                for validator in self.validators.iter() {
                    *counts.entry(validator.status.name()).or_default() += 1;
                }
                counts.iter().try_for_each(|(status, count)| {
                    encoder.encode_family(&[("status", *status)])?.encode_gauge(count)
                })
            }
        }
    }

    fn encode_each(&self, shown: &Shown, mut encoder: MetricEncoder<'_>) -> fmt::Result {
        if let Shown::ExitSignatures = shown {
            // Two keys can have the same short form.
            let mut counts = BTreeMap::<String, u64>::new();
            for (key, count) in self.exit_signatures.iter() {
                *counts.entry(short(&key.to_string())).or_default() += count;
            }
            return counts.iter().try_for_each(|(key, count)| {
                encoder
                    .encode_family(&[("pubkey", key.as_str())])?
                    .encode_counter::<NoLabelSet, u64, u64>(count, None)
            });
        }

        for validator in self.validators.iter() {
            let full = validator.pubkey.to_string();
            let short = short(&full);
            let mut labels = vec![("pubkey_full", full.as_str()), ("pubkey", short.as_str())];
            let value = if let Shown::Status = shown {
                labels.push(("status", validator.status.name()));
                1
            } else {
                balance(validator)
            };
            encoder.encode_family(&labels)?.encode_gauge(&value)?;
        }
        Ok(())
    }
}

impl EncodeMetric for Metric {
    fn encode(&self, encoder: MetricEncoder<'_>) -> fmt::Result {
        let data = self.1.data.lock().clone();
        match data.detail {
            Detail::Sums => data.encode_sums(&self.0, encoder),
            Detail::PerValidator => data.encode_each(&self.0, encoder),
        }
    }

    fn metric_type(&self) -> MetricType {
        match self.0 {
            Shown::Balance | Shown::Status => MetricType::Gauge,
            Shown::ExitSignatures => MetricType::Counter,
        }
    }

    fn is_empty(&self) -> bool {
        let data = self.1.data.lock();
        match self.0 {
            Shown::Balance | Shown::Status => data.validators.is_empty(),
            Shown::ExitSignatures => data.exit_signatures.is_empty(),
        }
    }
}

fn balance(validator: &Validator) -> i64 {
    i64::try_from(validator.balance).unwrap_or(i64::MAX)
}

/// Abbreviates a key the way Charon does: `b82_97f`.
fn short(key: &str) -> String {
    let digits = key.trim_start_matches("0x");
    format!("{}_{}", &digits[..3], &digits[digits.len() - 4..digits.len() - 1])
}

#[cfg(test)]
mod tests {
    use beacon::api::ValidatorStatus;
    use eth::{PublicKeyBytes, ValidatorIndex};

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
            let text = series.encode(&registry, Detail::PerValidator).expect("a string takes all");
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

    #[test]
    fn the_series_grow_with_the_validators_only_on_request() {
        let (series, mut registry) = (ValidatorSeries::default(), Registry::default());
        series.register(&mut registry);
        let validator = |number: u8| Validator {
            index: ValidatorIndex(number.into()),
            pubkey: PublicKeyBytes([number; 48]),
            status: ValidatorStatus::ActiveExiting,
            balance: 32,
            activation_epoch: None,
            details: Default::default(),
        };
        series.set(Arc::new((0..100).map(validator).collect()));
        (0..100).for_each(|number| series.count_exit_signature(GroupKey(PublicKeyBytes([number; 48]))));

        let scrape = |detail| {
            let text = series.encode(&registry, detail).expect("a string takes all");
            Vec::from_iter(text.lines().filter(|line| !line.starts_with('#')).map(str::to_owned))
        };
        assert_eq!(scrape(Detail::PerValidator).len(), 300);
        assert_eq!(
            scrape(Detail::Sums),
            [
                "core_scheduler_validator_balance_gwei 3200",
                r#"core_scheduler_validator_status{status="active_exiting"} 100"#,
                "core_parsigdb_exit_total 100"
            ]
        );
    }
}
