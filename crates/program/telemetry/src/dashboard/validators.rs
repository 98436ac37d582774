//! The dashboard's validator data: a summary, and a paginated list. Neither response grows with the number of validators.

use std::collections::BTreeMap;

use cluster::{GroupKey, shown_address};
use diagnosis::validator_status::{CredentialKind, NextStage, Stage, ValidatorSummary};
use earnings::{Totals, ValidatorEarnings};
use eth::{Address, ValidatorIndex};
use serde::{Deserialize, Serialize};

/// The number of validators per page.
const PAGE: usize = 10;
/// How many withdrawal addresses, and how many fee recipients, the dashboard's validator summary lists. The most used ones are shown.
const NAMED: usize = 3;
/// The maximum length of a search string, which fits a public key with `0x`.
const SEARCH_MAX: usize = 98;

#[derive(Serialize)]
pub(super) struct Stake {
    /// The number of validators in the cluster. The other fields of `Stake` are empty or zero until a beacon node has responded.
    validators: usize,
    /// The number of validators in each lifecycle stage, such as active or exiting, in lifecycle order.
    stages: BTreeMap<Stage, usize>,
    /// The earliest upcoming activation or exit among the cluster's validators.
    #[serde(skip_serializing_if = "Option::is_none")]
    next: Option<NextStage>,
    balance_gwei: u64,
    queued_gwei: u64,
    withdrawal_addresses: Addresses,
    fee_recipients: Addresses,
}

#[derive(Serialize)]
struct Addresses {
    distinct: usize,
    /// The most used withdrawal addresses or fee recipients, each with its number of validators. `None` stands for validators without a
    /// withdrawal address.
    most_used: Vec<(Option<String>, usize)>,
}

impl Stake {
    pub(super) fn of(in_lock: usize, validators: &[ValidatorSummary]) -> Stake {
        Stake {
            validators: in_lock,
            stages: counted(validators.iter().map(|it| it.stage)),
            next: validators
                .iter()
                .filter_map(|it| it.next)
                .filter(|next| next.time.is_some() && next.stage != Stage::Withdrawn)
                .min_by_key(|next| next.time),
            balance_gwei: validators.iter().map(|it| it.balance).fold(0, u64::saturating_add),
            queued_gwei: validators.iter().map(|it| it.queued).fold(0, u64::saturating_add),
            withdrawal_addresses: Addresses::of(validators.iter().map(|it| it.withdrawal_address)),
            fee_recipients: Addresses::of(validators.iter().map(|it| Some(it.fee_recipient))),
        }
    }
}

impl Addresses {
    fn of(addresses: impl Iterator<Item = Option<Address>>) -> Addresses {
        let mut used: Vec<_> = counted(addresses).into_iter().collect();
        used.sort_by_key(|(_, validators)| std::cmp::Reverse(*validators));
        let named =
            used.iter().take(NAMED).map(|(address, validators)| (address.map(shown_address), *validators));
        Addresses { distinct: used.len(), most_used: named.collect() }
    }
}

fn counted<T: Ord>(items: impl Iterator<Item = T>) -> BTreeMap<T, usize> {
    let mut counts = BTreeMap::new();
    for item in items {
        *counts.entry(item).or_default() += 1;
    }
    counts
}

/// The query parameters with which the dashboard requests a page of validators.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Wanted {
    /// The search string: a prefix of an index, or part of a key or an address.
    search: String,
    stage: Option<Stage>,
    sort: Column,
    descending: bool,
    /// The zero-based page number. A page past the end returns the last one.
    page: usize,
}

#[derive(Clone, Copy, Default, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Column {
    #[default]
    Index,
    Stage,
    Balance,
    Earned,
    /// Reward efficiency: the earned rewards as a percentage of the possible rewards.
    Share,
}

#[derive(Serialize)]
pub(super) struct Page {
    found: usize,
    page: usize,
    page_size: usize,
    validators: Vec<Row>,
}

#[derive(Serialize)]
struct Row {
    index: Option<ValidatorIndex>,
    public_key: GroupKey,
    stage: Stage,
    next: Option<NextStage>,
    balance_gwei: u64,
    queued_gwei: u64,
    withdrawal_address: Option<String>,
    credentials: CredentialKind,
    consolidates_into: Option<ValidatorIndex>,
    fee_recipient: String,
    /// The validator's earnings over the last 30 days, if known.
    month: Option<Totals>,
}

impl Wanted {
    /// Returns the requested page of validators. `earnings` must be sorted by validator index.
    ///
    /// # Errors
    /// The search string is too long.
    pub(super) fn page(
        &self,
        validators: &[ValidatorSummary],
        earnings: &[ValidatorEarnings],
    ) -> Result<Page, &'static str> {
        let search = self.search.trim().to_ascii_lowercase();
        if search.chars().count() > SEARCH_MAX {
            return Err("a search can be at most 98 characters long, the length of a public key");
        }
        let month = |validator: &ValidatorSummary| {
            let index = validator.index?.0;
            earnings
                .binary_search_by_key(&index, |it| it.index)
                .ok()
                .map(|position| earnings[position].totals)
        };
        let mut found = matching(validators, &search);
        found.retain(|it| self.stage.is_none_or(|stage| stage == it.stage));
        found.sort_by_cached_key(|it| {
            let value: Option<i128> = match self.sort {
                Column::Index => it.index.map(|index| index.0.into()),
                Column::Stage => Some(it.stage as i128),
                Column::Balance => Some(it.balance.into()),
                Column::Earned => month(it).map(|totals| totals.earned_gwei.into()),
                Column::Share => month(it)
                    .and_then(|totals| totals.earned_percent())
                    .map(|percent| (percent * 1e6) as i128),
            };
            // Validators without a value come last in both directions.
            (value.is_none(), value.map(|value| if self.descending { -value } else { value }), it.index)
        });
        let page = self.page.min(found.len().saturating_sub(1) / PAGE);
        let row = |it: &&ValidatorSummary| Row {
            index: it.index,
            public_key: it.key,
            stage: it.stage,
            next: it.next,
            balance_gwei: it.balance,
            queued_gwei: it.queued,
            withdrawal_address: it.withdrawal_address.map(shown_address),
            credentials: it.credentials,
            consolidates_into: it.consolidates_into,
            fee_recipient: shown_address(it.fee_recipient),
            month: month(it),
        };
        let validators = found.iter().skip(page * PAGE).take(PAGE).map(row).collect();
        Ok(Page { found: found.len(), page, page_size: PAGE, validators })
    }
}

/// An index wins over keys and addresses, because nearly every key contains a short number somewhere.
fn matching<'a>(validators: &'a [ValidatorSummary], search: &str) -> Vec<&'a ValidatorSummary> {
    let has_index = |it: &&ValidatorSummary| {
        search.is_empty() || it.index.is_some_and(|index| index.0.to_string().starts_with(search))
    };
    let by_index = Vec::from_iter(validators.iter().filter(has_index));
    if !by_index.is_empty() {
        return by_index;
    }

    let has = |bytes: &[u8]| const_hex::encode_prefixed(bytes).contains(search);
    let has_digits = |it: &&ValidatorSummary| {
        has(&it.key.0.0) || has(&it.fee_recipient.0) || it.withdrawal_address.is_some_and(|it| has(&it.0))
    };
    validators.iter().filter(has_digits).collect()
}

#[cfg(test)]
mod tests {
    use eth::PublicKeyBytes;
    use serde_json::{Value, json};

    use super::*;

    /// Every tenth has no deposit. Each has a fee recipient of its own, and balances fall with the index.
    fn validators(count: u16) -> Vec<ValidatorSummary> {
        let validator = |number: u16| {
            let (mut key, mut fee_recipient) = ([0xab; 48], [0; 20]);
            key[46..].copy_from_slice(&number.to_be_bytes());
            fee_recipient[18..].copy_from_slice(&number.to_be_bytes());
            let is_paid = number % 10 != 9;
            ValidatorSummary {
                key: GroupKey(PublicKeyBytes(key)),
                index: is_paid.then_some(ValidatorIndex(number.into())),
                stage: if is_paid { Stage::Active } else { Stage::Unpaid },
                next: None,
                balance: if is_paid { 33_000_000_000 - u64::from(number) } else { 0 },
                queued: 0,
                withdrawal_address: Some(Address([if is_paid { 0x11 } else { 0xee }; 20])),
                credentials: CredentialKind::Execution,
                consolidates_into: None,
                fee_recipient: Address(fee_recipient),
            }
        };
        (0..count).map(validator).collect()
    }

    fn page(count: u16, wanted: Value) -> Value {
        let earned = |(index, earned_gwei, possible_gwei): (u64, i64, i64)| ValidatorEarnings {
            index,
            public_key: GroupKey(PublicKeyBytes([0; 48])),
            totals: Totals { earned_gwei, possible_gwei, ..Totals::default() },
        };
        let earnings = [(2, 90, 100), (5, -3, 10), (7, 10, 10)].map(earned);
        let wanted: Wanted = serde_json::from_value(wanted).expect("a query");
        json!(wanted.page(&validators(count), &earnings).expect("a page"))
    }

    /// How many of 200 are found, and the first indices.
    fn found(wanted: Value) -> String {
        let page = page(200, wanted);
        let rows = page["validators"].as_array().expect("a list");
        let indices: Vec<_> = rows.iter().take(4).map(|row| row["index"].as_str().unwrap_or("-")).collect();
        format!("{}: {}", page["found"], indices.join(" "))
    }

    #[test]
    fn a_search_finds_indices_keys_and_addresses() {
        assert_eq!(found(json!({ "search": " 12 " })), "10: 12 120 121 122");
        assert_eq!(found(json!({ "search": "1111111" })), "180: 0 1 2 3");
        assert_eq!(found(json!({ "search": "AB00C6" })), "1: 198");
        assert_eq!(found(json!({ "search": shown_address(Address([0xee; 20])) })), "20: - - - -");
        assert_eq!(found(json!({ "search": format!("0x{:040x}", 17) })), "1: 17");
        assert_eq!(found(json!({ "search": "0x1111", "stage": "unpaid", "page": 3 })), "0: ");
        assert!(Wanted { search: "a".repeat(99), ..Wanted::default() }.page(&[], &[]).is_err());
    }

    #[test]
    fn validators_without_a_value_come_last_in_both_directions() {
        assert_eq!(found(json!({ "descending": true })), "200: 198 197 196 195");
        assert_eq!(found(json!({ "sort": "earned", "descending": true })), "200: 2 7 5 -");
        assert_eq!(found(json!({ "sort": "share" })), "200: 5 2 7 -");
        assert_eq!(found(json!({ "sort": "balance", "stage": "active" })), "180: 198 197 196 195");
    }

    #[test]
    fn a_page_past_the_end_is_the_last_one() {
        let last = page(21, json!({ "page": usize::MAX, "stage": "active" }));
        assert_eq!((&last["page"], &last["validators"][8]["index"]), (&json!(1), &json!("20")));
    }

    #[test]
    fn the_summary_and_a_page_stay_small_with_ten_thousand_validators() {
        let stake = json!(Stake::of(10_000, &validators(10_000)));
        assert_eq!(stake["stages"], json!({ "unpaid": 1_000, "active": 9_000 }));
        assert_eq!(stake["fee_recipients"]["distinct"], 10_000);
        assert!(stake.to_string().len() < 1_000 && page(10_000, json!({})).to_string().len() < 8_000);
    }

    #[test]
    fn the_json_of_one_validator_is_pinned() {
        let (withdrawal, fees) = (format!("0x{}", "11".repeat(20)), format!("0x{}", "00".repeat(20)));
        assert_eq!(
            json!(Stake::of(1, &validators(1))),
            json!({
                "validators": 1, "stages": { "active": 1 }, "balance_gwei": 33_000_000_000_u64, "queued_gwei": 0,
                "withdrawal_addresses": { "distinct": 1, "most_used": [[withdrawal, 1]] },
                "fee_recipients": { "distinct": 1, "most_used": [[fees, 1]] },
            })
        );
        assert_eq!(
            page(1, json!({})),
            json!({ "found": 1, "page": 0, "page_size": 10, "validators": [{
                "index": "0", "public_key": format!("0x{}0000", "ab".repeat(46)), "stage": "active", "next": null,
                "balance_gwei": 33_000_000_000_u64, "queued_gwei": 0, "withdrawal_address": withdrawal,
                "credentials": "execution", "consolidates_into": null, "fee_recipient": fees, "month": null,
            }] })
        );
    }
}
