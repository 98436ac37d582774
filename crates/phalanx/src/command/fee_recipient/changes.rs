//! Validates registration changes before they are signed, and formats them for the operator.
//!
//! A registration contains both the gas limit and the fee recipient. So a gas limit change has to repeat the fee recipient, and must not
//! accidentally revert it to an old address.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::bail;
use cluster::{GroupKey, shown_address};
use error_help::Explanation;
use eth::{PublicKeyBytes, ValidatorRegistration};
use store::fees::{CLOCK_TOLERANCE_S, LastPaid, too_early};

use super::holding::Holding;

/// The summary of a fee recipient or gas limit change lists the affected validators' keys only if there are at most this many. Otherwise it
/// shows only their count.
const MAX_LISTED: usize = 3;

/// Checks new builder registrations for obvious mistakes, such as a zero fee recipient or a future timestamp. `now` is in Unix seconds.
pub(super) fn require_sound(messages: &[ValidatorRegistration], now: u64) -> anyhow::Result<()> {
    if messages.is_empty() {
        bail!("the change includes no validators: start over with `phalanx fee-recipient sign`");
    }
    let mut seen = BTreeSet::new();
    for message in messages {
        let key = message.pubkey;
        if !seen.insert(key) {
            bail!(
                Explanation::new(format!(
                    "{key} is listed twice, but a validator can only have one registration"
                ))
                .help("list each validator once")
            );
        }
        if message.fee_recipient.is_zero() {
            bail!(
                "the fee recipient for {key} would be the zero address, so the fees would be lost: start over with a different \
                 --fee-recipient"
            );
        }
        if message.timestamp > now.saturating_add(CLOCK_TOLERANCE_S) {
            bail!(
                Explanation::new(format!(
                    "{}. Builders would reject it, and it would override any later correction",
                    too_early(message, now)
                ))
                .help(
                    "Check the clock on this machine and on the one that started the change, then start over"
                )
            );
        }
    }
    Ok(())
}

/// Describes the changes of fee recipient and gas limit, grouping validators that have the same old and new values. `pairs` holds each
/// validator's current builder registration and its replacement.
pub(super) fn in_words(pairs: &[(ValidatorRegistration, ValidatorRegistration)]) -> String {
    let mut changes: BTreeMap<_, Vec<PublicKeyBytes>> = BTreeMap::new();
    for (old, new) in pairs {
        let change = ((old.fee_recipient, new.fee_recipient), (old.gas_limit, new.gas_limit));
        changes.entry(change).or_default().push(new.pubkey);
    }
    let is_split = has_several_new_recipients(pairs);
    let mut lines = Vec::new();
    for ((recipients, gas_limits), keys) in changes {
        lines.push(format!(
            "{}: fee recipient {}, gas limit {}",
            cluster::words::count(keys.len(), "validator"),
            step((shown_address(recipients.0), shown_address(recipients.1))),
            step(gas_limits)
        ));
        if keys.len() <= MAX_LISTED || is_split {
            lines.extend(keys.iter().map(|key| format!("  {key}")));
        }
    }
    lines.join("\n")
}

/// Whether validators move to different fee recipients. An approver then has to see which validator gets which.
pub(in crate::command) fn has_several_new_recipients(
    pairs: &[(ValidatorRegistration, ValidatorRegistration)],
) -> bool {
    let redirected = pairs.iter().filter(|(old, new)| old.fee_recipient != new.fee_recipient);
    redirected.map(|(_, new)| new.fee_recipient).collect::<BTreeSet<_>>().len() > 1
}

fn step<T: PartialEq + std::fmt::Display>((old, new): (T, T)) -> String {
    if old == new { format!("{old} (unchanged)") } else { format!("{old} → {new}") }
}

/// Fails if a gas limit change would revert a validator's fee recipient to an old address.
///
/// A builder registration holds both values. So each of the new `messages` copies its fee recipient from an earlier registration, whose
/// timestamp is in `as_of`. The copied address is compared with two sources:
///
/// - `holding` has the registrations on disk. A registration dated after `as_of` must have the same address.
/// - `paid` has the addresses that the running node uses. If `holding` does not know such an address, the copied address must match it.
///   This catches a command that was given the wrong `--overrides-file`.
pub(super) fn require_kept_recipients(
    messages: &[ValidatorRegistration],
    as_of: &BTreeMap<PublicKeyBytes, u64>,
    holding: &Holding,
    paid: &LastPaid,
) -> anyhow::Result<()> {
    let missing = holding.missing_changes(paid);
    for message in messages {
        let Some(as_of) = as_of.get(&message.pubkey) else { continue };
        let key = message.pubkey;
        let known = holding.known(message.pubkey)?;
        if known.timestamp > *as_of && known.fee_recipient != message.fee_recipient {
            bail!(
                "this gas limit change would revert the fee recipient for {key} from {} to {}, because the operator who started it did \
                 not have the latest change. Start the change again from this node",
                known.fee_recipient,
                message.fee_recipient
            );
        }
        if let Some(paid) = missing.get(&GroupKey(key)).filter(|paid| **paid != message.fee_recipient) {
            bail!(
                Explanation::new(format!(
                    "this node sends fees for {key} to {paid}, but that change is missing from {}, so the fee recipient would revert \
                     to {}",
                    holding.file.display(),
                    message.fee_recipient
                ))
                .help("Pass the node's file with --overrides-file, or set the fee recipient as well")
            );
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use eth::Address;

    use super::*;

    fn message(validator: u8, recipient: u8, gas_limit: u64) -> ValidatorRegistration {
        let (fee_recipient, pubkey) = (Address([recipient; 20]), PublicKeyBytes([validator; 48]));
        ValidatorRegistration { fee_recipient, gas_limit, timestamp: 1_000, pubkey }
    }

    #[test]
    fn one_other_address_among_many_validators_has_a_line_of_its_own() {
        let recipient = |validator| if validator == 77 { 2 } else { 1 };
        let pairs: Vec<_> =
            (0..200).map(|one| (message(one, 1, 60), message(one, recipient(one), 61))).collect();
        let (old, new, key) = (Address([1; 20]), Address([2; 20]), PublicKeyBytes([77; 48]));
        let expected = format!(
            "199 validators: fee recipient {old} (unchanged), gas limit 60 → 61\n1 validator: fee recipient {old} → {new}, gas limit \
             60 → 61\n  {key}"
        );
        assert_eq!(in_words(&pairs), expected);
    }

    #[test]
    fn every_validator_is_listed_if_they_move_to_different_addresses() {
        let pairs: Vec<_> = (0..10).map(|one| (message(one, 1, 60), message(one, 2 + one % 2, 60))).collect();
        assert_eq!(in_words(&pairs).lines().count(), 2 + 10);
    }

    #[test]
    fn clocks_may_differ_by_a_minute_and_not_more() {
        assert_eq!([940, 939].map(|now| require_sound(&[message(1, 1, 60)], now).is_ok()), [true, false]);
    }
}
