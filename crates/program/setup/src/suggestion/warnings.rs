//! Warnings for an operator who is asked to approve a suggested cluster change. These warnings depend on more than the cluster lock: on
//! other suggested changes, the node's files, or the chain. So they can change while the approval is pending.
//!
//! `phalanx approve` and the dashboard both use this module, because an operator without shell access decides from the dashboard alone.

use std::collections::{BTreeMap, BTreeSet};

use cluster::words::count;
use cluster::{GroupKey, Lock, Roster, shown_address};
use eth::{Address, Epoch, SignedVoluntaryExit, Spec, ValidatorRegistration, VoluntaryExit};
use qbft::PeerIndex;
use reconfiguration::exit_record::{ExitRecord, Holder};
use reconfiguration::{Content, Entry, State, SuggestionPool};
use staking::chain_view::{Validator, exit_blocker};
use store::fees::{self, LastPaid};

pub type Registrations = BTreeMap<GroupKey, ValidatorRegistration>;

/// Returns a warning for each other suggested cluster change that conflicts with `entry`. Two changes conflict if they cannot be executed
/// together, or if one may cancel the other.
pub fn conflicts(pool: &SuggestionPool, entry: &Entry, roster: &Roster, now: u64) -> Vec<String> {
    let conflicts = |other: &&Entry| {
        let counts = match other.state(now) {
            State::Open | State::Agreed => true,
            state => state == State::Done && other.content().changes_lock(),
        };
        other.id != entry.id && counts && other.content().conflicts_with(entry.content())
    };
    let warning = |other: &Entry| {
        let consequence = match (entry.content().publishes_exits(), other.content().publishes_exits()) {
            (true, _) => {
                "changes the cluster lock. If this exit is not fully approved before the nodes switch to the new lock, suggest it again"
            }
            (_, true) => {
                "is also pending. If it is not fully approved before the nodes switch to the new cluster lock, it must be suggested again"
            }
            _ => "is also pending, and you can approve only one of the two at a time",
        };
        format!(
            "suggestion {} by {} ({}) {consequence}",
            other.id,
            roster.name(other.author.0),
            other.content().title(roster)
        )
    };
    pool.entries().into_iter().filter(conflicts).map(warning).collect()
}

/// Returns warnings about how replacing the key shares affects voluntary exits that are already signed. Returns none if `content` does not
/// replace or remove any shares.
///
/// `partial_exits` loads the exits that this operator, `me`, has signed and that are still incomplete.
pub fn signed_exits(
    lock: &Lock,
    content: &Content,
    roster: &Roster,
    me: PeerIndex,
    record: &ExitRecord,
    partial_exits: impl FnOnce() -> Vec<(GroupKey, SignedVoluntaryExit)>,
) -> Vec<String> {
    if matches!(content, Content::Validators(_) | Content::ImportValidators(_)) {
        return Vec::new();
    }
    if matches!(content, Content::RemoveValidators(_)) {
        let removed = BTreeSet::from_iter(content.removed_validators(lock));
        let dropped = partial_exits().into_iter().filter(|(key, _)| removed.contains(key));
        let holders = record.in_words(lock, roster, |key| removed.contains(key)).into_iter();
        let stay_valid = holders.map(|holder| format!("{holder}. That stays valid after the removal"));
        return pending_exits(dropped.collect(), false).into_iter().chain(stay_valid).collect();
    }
    let Ok(Some(after)) = content.new_definition(lock) else { return Vec::new() };

    let mut warnings = leaving_with_exit_files(lock, content, roster, record);
    if !content.removes(me) {
        let are_carried = reconfiguration::switch::carries_exits(lock.definition.threshold, after.threshold);
        warnings.extend(pending_exits(partial_exits(), are_carried));
    }
    warnings
}

/// Returns a warning for each leaving operator who holds exit files. Such a file is a fully signed exit, which its holder can publish at
/// any time.
fn leaving_with_exit_files(
    lock: &Lock,
    content: &Content,
    roster: &Roster,
    record: &ExitRecord,
) -> Vec<String> {
    let mut warnings = Vec::new();
    for (position, operator) in (0..=u8::MAX).zip(lock.operators().unwrap_or_default()) {
        let has_files = !record.validators_of(Holder::Operator(operator.public_key)).is_empty();
        if has_files && content.removes(PeerIndex(position)) {
            // An ejector publishes exit files on request, so whoever takes it over needs exit files of their own.
            warnings.push(format!(
                "{} is leaving with EXIT FILES and can still exit those validators at any time. If that operator runs your validator \
                 ejector, another operator must collect exit files now",
                roster.name(position)
            ));
        }
    }
    warnings
}

/// Returns a warning that lists the incomplete voluntary exits that this operator has signed, or `None` if there are none. It is shown
/// before a change that replaces the key shares with which they were signed.
///
/// `are_carried` says whether the node will sign these exits again with its new shares, or delete them.
fn pending_exits(mut exits: Vec<(GroupKey, SignedVoluntaryExit)>, are_carried: bool) -> Option<String> {
    if exits.is_empty() {
        return None;
    }

    exits.sort_by_key(|(_, exit)| (exit.message.validator_index, exit.message.epoch));
    let line = |(key, exit): &(GroupKey, SignedVoluntaryExit)| {
        format!("\n  {}  {key}  for epoch {}", exit.message.validator_index, exit.message.epoch)
    };
    let fate = if are_carried {
        "will sign again with its new key shares. To prevent this, run `phalanx exit drop` before the key rotation"
    } else {
        "will delete at the key rotation"
    };
    Some(format!(
        "you have signed {}, which your node {fate}:{}",
        count(exits.len(), "pending exit"),
        exits.iter().map(line).collect::<String>()
    ))
}

/// Returns a warning for each of the validators that cannot exit in `epoch`.
pub fn blocked_exits<'a>(
    exits: &[(GroupKey, VoluntaryExit)],
    on_chain: impl Fn(&GroupKey) -> Option<&'a Validator>,
    spec: &Spec,
    epoch: Epoch,
) -> Vec<String> {
    let warning = |(key, exit): &(GroupKey, VoluntaryExit)| {
        let blocker = exit_blocker(on_chain(key)?, spec, epoch, false)?;
        Some(format!("validator {} {blocker}", exit.validator_index))
    };
    exits.iter().filter_map(warning).collect()
}

/// A warning for an operator who is asked to approve voluntary exits, some of which the chain would reject for now. For example, a
/// validator may not have been active long enough.
///
/// Approving makes the node sign all the exits, including the blocked ones. This text follows the warnings from [`blocked_exits`], which
/// list the blocked exits.
pub const BLOCKED_EXITS_ARE_SIGNED: &str = "your approval also signs these exits, and the nodes will publish each one as soon as the chain accepts it";

/// Finds the first registration in `messages` that cannot take effect: it differs from the validator's current registration, but its
/// timestamp is not newer. Returns it together with the current registration.
pub fn first_outdated<'a>(
    messages: &'a [ValidatorRegistration],
    present: &'a Registrations,
) -> Option<(&'a ValidatorRegistration, &'a ValidatorRegistration)> {
    let mut pairs =
        messages.iter().filter_map(|message| Some((message, present.get(&GroupKey(message.pubkey))?)));
    pairs.find(|(message, known)| message != known && message.timestamp <= known.timestamp)
}

/// Returns a warning if a suggested fee recipient or gas limit change is outdated. That is the case if one of its builder registrations
/// (`messages`) is superseded by a newer one that is already in effect (`present`).
pub fn outdated_fees(messages: &[ValidatorRegistration], present: &Registrations) -> Option<String> {
    let (message, _) = first_outdated(messages, present)?;
    Some(format!(
        "a newer registration for {} is already in effect, so this change cannot be applied",
        message.pubkey
    ))
}

/// Returns a warning if a suggested builder registration in `messages` changes the gas limit and also reverts the fee recipient to an
/// earlier one. A registration contains both values, so an author with outdated data can revert the recipient by accident.
///
/// - `present` has the current registrations.
/// - `paid_instead` has the fee recipients that the running node actually uses, where they differ from `present`.
/// - `paid` has the recently used fee recipients, and `lock` has the original ones.
///
/// The check does not rely on a suggestion's "gas limit only" label, because the label is unsigned and optional.
pub fn returning_fees(
    messages: &[ValidatorRegistration],
    lock: &Lock,
    present: &Registrations,
    paid: &LastPaid,
    paid_instead: &BTreeMap<GroupKey, Address>,
) -> Option<String> {
    let in_lock = fees::in_lock(lock);
    let returning = messages.iter().find(|message| {
        let key = GroupKey(message.pubkey);
        let address = message.fee_recipient;
        let Some(known) = present.get(&key) else { return false };

        let mut previous = paid.validators.get(&key).into_iter().flat_map(|one| &one.previous_recipients);
        let was_paid = address == known.fee_recipient
            || in_lock.get(&key).is_some_and(|first| first.fee_recipient == address)
            || previous.any(|(previous, _)| *previous == address);
        let current = paid_instead.get(&key).unwrap_or(&known.fee_recipient);
        message.gas_limit != known.gas_limit && address != *current && was_paid
    })?;

    Some(format!(
        "besides changing the gas limit, this reverts the fee recipient of {} to the previous address {}. Ask the operator who started \
         the change whether this is intended",
        returning.pubkey,
        shown_address(returning.fee_recipient)
    ))
}
