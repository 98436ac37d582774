//! Which changes of registrations may be signed, and how the operator sees them.
//!
//! A registration always names a fee recipient, so a change of the gas limit must be kept from naming an outdated one.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::bail;
use cluster::{GroupKey, shown_address};
use eth::{PublicKeyBytes, ValidatorRegistration};
use remedy::Explanation;
use store::fees::{CLOCK_TOLERANCE_S, LastPaid, too_early};

use super::holding::Holding;

/// The most validators that are listed under a change. Of more, only the number is shown.
const MAX_LISTED: usize = 3;

/// Refuses what no owner wants. `now` is in Unix seconds.
pub(super) fn require_sound(messages: &[ValidatorRegistration], now: u64) -> anyhow::Result<()> {
    if messages.is_empty() {
        bail!("the change names no validator: begin again with `phalanx fee-recipient sign`");
    }
    let mut seen = BTreeSet::new();
    for message in messages {
        let key = message.pubkey;
        if !seen.insert(key) {
            bail!(
                Explanation::new(format!("{key} is named twice, but only one registration can hold"))
                    .help("name each validator once")
            );
        }
        if message.fee_recipient.is_zero() {
            bail!(
                "{key} would pay the zero address, which no one controls, so the fees would be lost: begin again with \
                 another --fee-recipient"
            );
        }
        if message.timestamp > now.saturating_add(CLOCK_TOLERANCE_S) {
            bail!(
                Explanation::new(format!(
                    "{}. Builders refuse it, and it would outrank every correction",
                    too_early(message, now)
                ))
                .help(
                    "Check this clock and that of the operator who began the change, and begin \
                     again"
                )
            );
        }
    }
    Ok(())
}

/// Each distinct change once, from pairs of what holds and what is to be signed.
pub(super) fn in_words(pairs: &[(ValidatorRegistration, ValidatorRegistration)]) -> String {
    let mut changes: BTreeMap<_, Vec<PublicKeyBytes>> = BTreeMap::new();
    for (old, new) in pairs {
        let change = ((old.fee_recipient, new.fee_recipient), (old.gas_limit, new.gas_limit));
        changes.entry(change).or_default().push(new.pubkey);
    }
    let mut lines = Vec::new();
    for ((recipients, gas_limits), keys) in changes {
        lines.push(format!(
            "{}: fee recipient {}, gas limit {}",
            cluster::words::count(keys.len(), "validator"),
            step((shown_address(recipients.0), shown_address(recipients.1))),
            step(gas_limits)
        ));
        if keys.len() <= MAX_LISTED {
            lines.extend(keys.iter().map(|key| format!("  {key}")));
        }
    }
    lines.join("\n")
}

fn step<T: PartialEq + std::fmt::Display>((old, new): (T, T)) -> String {
    if old == new { format!("stays {old}") } else { format!("{old} → {new}") }
}

/// Refuses a change of the gas limit alone that would undo a change of the fee recipient. `as_of` is the operators' files'
/// `fee_recipients_as_of`.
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
                "this change of the gas limit would take the fees of {key} from {} back to {}: the operator who began it lacked \
                 the last change. Begin it again here",
                known.fee_recipient,
                message.fee_recipient
            );
        }
        if let Some(paid) = missing.get(&GroupKey(key)).filter(|paid| **paid != message.fee_recipient) {
            bail!(
                Explanation::new(format!(
                    "this node pays the fees of {key} to {paid}, but {} lacks that change, so the \
                     fees would go back to {}",
                    holding.file.display(),
                    message.fee_recipient
                ))
                .help("Name the node's file with --overrides-file, or name the fee recipient too")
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
            "199 validators: fee recipient stays {old}, gas limit 60 → 61\n\
             1 validator: fee recipient {old} → {new}, gas limit 60 → 61\n  {key}"
        );
        assert_eq!(in_words(&pairs), expected);
    }

    #[test]
    fn clocks_may_differ_by_a_minute_and_not_more() {
        assert_eq!([940, 939].map(|now| require_sound(&[message(1, 1, 60)], now).is_ok()), [true, false]);
    }
}
