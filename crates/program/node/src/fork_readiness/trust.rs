//! Warns about a builder that paid less for one of the cluster's blocks than its bid promised.
//!
//! The protocol does not enforce such a promise, so the cluster relies on it only up to the builder's `trusted_gwei` setting. The operators
//! clear the warning by lowering that setting to what the builder actually paid, or less.
//!
//! The warning has no timeout, because the cluster's next block, and so the next chance to notice, may be months away.

use std::collections::BTreeMap;

use cluster::builders::Builder;
use cluster::words::eth;
use diagnosis::facts::BrokenTrust;
use earnings::{Fee, FeeOutcome};

use crate::chain::ChainClient;

/// Keeps checking whether a builder that the cluster is configured to use has paid less for a block than its bid promised. If so, puts a
/// warning in the node's status. Never returns.
///
/// `stored` holds the payment records of the cluster's earlier blocks. Records of later blocks are checked as they arrive.
pub(super) async fn watch(chain: &ChainClient, stored: Vec<Fee>) {
    let config = &chain.config;
    let mut broken: BTreeMap<u64, Fee> = stored.into_iter().map(|fee| (fee.slot, fee)).collect();
    loop {
        broken.extend(config.status.earnings.fees().into_iter().map(|fee| (fee.slot, fee)));
        broken.retain(|_, fee| fee.is_promise_broken());

        let breach = latest_breach(&broken, &config.builders.list().builders);
        config.status.update(|state| state.broken_trust = breach);
        chain.quiet_moment().await;
    }
}

/// Returns a warning about the latest block for which one of the cluster's builders (`listed`) broke its promise to pay.
///
/// The cluster relies on a promise only up to the builder's `trusted_gwei`. So a payment is a breach only if it is below both the promise
/// and `trusted_gwei`.
///
/// The warning has the slot, the builder, and a `phalanx suggest builders` command that sets `trusted_gwei` to zero for every builder with
/// a breach in `fees`.
fn latest_breach(fees: &BTreeMap<u64, Fee>, listed: &[Builder]) -> Option<BrokenTrust> {
    let latest = fees.values().rev().find(|fee| listed.iter().any(|builder| is_breach_by(builder, fee)))?;

    // Builders that share a key need the same trust.
    let offenders = listed.iter().filter(|builder| fees.values().any(|fee| is_breach_by(builder, fee)));
    let distrusted: Vec<_> = offenders.flat_map(|builder| &builder.keys).collect();
    let mut command = "phalanx suggest builders".to_owned();
    for builder in listed {
        let is_distrusted = builder.keys.iter().any(|key| distrusted.contains(&key));
        let trusted_gwei = if is_distrusted { 0 } else { builder.trusted_gwei };
        command.push_str(&format!(" '{}'", argument(builder, trusted_gwei)));
    }

    Some(BrokenTrust { slot: eth::Slot(latest.slot), builder: latest.builder.clone()?, command })
}

/// Returns true if the payment record `fee` shows that `builder` built the block and broke its promise to pay.
///
/// The cluster relies on a bid's promise only up to `builder.trusted_gwei`. So a breach is a payment below the smaller of the promise and
/// that limit. For example, with a promise of 5 ETH and a limit of 2 ETH, paying 3 ETH is no breach.
///
/// A missing payload is not a breach either. The cluster's block may have been late, and a builder may then withhold its payload.
fn is_breach_by(builder: &Builder, fee: &Fee) -> bool {
    fee.outcome == FeeOutcome::Underpaid
        && fee.promise_paid_gwei.is_some_and(|paid| paid < builder.trusted_gwei)
        && fee.builder == Some(builder.name())
}

/// Formats `builder` as an argument for `phalanx suggest builders`. `trusted_gwei` becomes the `trust=` option, the limit up to which a
/// payment that the builder promises counts towards the value of its bid.
///
/// The result is safe to put in shell quotes, because a builder's URL and name cannot contain a quote.
fn argument(builder: &Builder, trusted_gwei: u64) -> String {
    let mut argument = builder.url.clone();
    let address = builder.url.parse::<url::Url>().ok();
    let host = address.as_ref().and_then(url::Url::host_str);
    if builder.data.starts_with(b"0x") {
        argument.push_str("#0x");
        argument.extend(builder.data.iter().map(|byte| format!("{byte:02x}")));
    } else if host.map(str::as_bytes) != Some(&builder.data[..]) {
        argument.push_str(&format!("#{}", builder.name()));
    }

    for key in &builder.keys {
        argument.push_str(&format!(",key={key}"));
    }
    if trusted_gwei > 0 {
        argument.push_str(&format!(",trust={}", eth(trusted_gwei)));
    }
    argument
}

#[cfg(test)]
mod tests {
    use eth::PublicKeyBytes;

    use super::*;

    fn builder(url: &str, name: &str, key: u8, trusted_gwei: u64) -> Builder {
        Builder {
            url: url.to_owned(),
            data: name.into(),
            keys: vec![PublicKeyBytes([key; 48])],
            trusted_gwei,
        }
    }

    fn breach(outcome: FeeOutcome, listed: &[Builder]) -> Option<BrokenTrust> {
        let fee =
            Fee { outcome, builder: Some("a".to_owned()), promise_paid_gwei: Some(5), ..Fee::default() };
        latest_breach(&[(9, fee)].into(), listed)
    }

    #[test]
    fn a_broken_promise_counts_while_the_trust_exceeds_what_was_paid() {
        let counts =
            |outcome, name, trust| breach(outcome, &[builder("https://a", name, 1, trust)]).is_some();
        assert!(counts(FeeOutcome::Underpaid, "a", 6));
        assert!(!counts(FeeOutcome::Underpaid, "a", 5));
        assert!(!counts(FeeOutcome::Underpaid, "b", 6));
        assert!(!counts(FeeOutcome::Missing, "a", 6));
    }

    #[test]
    fn the_command_ends_the_trust_in_that_key_and_keeps_all_else() {
        let listed = [
            builder("https://a", "a", 1, 6),
            builder("http://127.0.0.1:18550", "twin", 1, 6),
            builder("https://b", "b", 2, 1_000_500_000_000),
        ];
        let [one, two] = [1, 2].map(|key| PublicKeyBytes([key; 48]));
        let command = format!(
            "phalanx suggest builders 'https://a,key={one}' 'http://127.0.0.1:18550#twin,key={one}' 'https://b,key={two},trust=1000.5'"
        );
        assert_eq!(
            breach(FeeOutcome::Underpaid, &listed),
            Some(BrokenTrust { slot: eth::Slot(0), builder: "a".to_owned(), command })
        );
    }
}
