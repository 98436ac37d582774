//! Forecasts what happens if validators exit now: what delays the exit, how long the nodes must keep running, and when and where the funds
//! arrive.

use std::collections::BTreeMap;

use beacon::api::Validator;
use cluster::words::eth;
use cluster::{GroupKey, shown_address};
use eth::{Address, Epoch};

use super::facts::{Facts, named};
use super::rules::{after, sum};
use super::stages::balance_of;
use super::top_ups::{PAID_BACK, queued_top_ups};

/// The tail of the exit queue: its last epoch, and the churn that is left in that epoch.
struct Queue {
    epoch: Epoch,
    /// How much more stake, in Gwei, can exit in the queue's last epoch (`self.epoch`) before the churn limit is reached.
    room: u64,
    per_epoch: u64,
}

impl Queue {
    /// Computes the exit queue's last epoch, and the churn that is left in that epoch. Counts exits and partial withdrawals, but not
    /// consolidations, which have their own queue.
    ///
    /// Returns `None` if `facts` lacks the number of active validators or the list of exiting ones.
    fn of(facts: &Facts) -> Option<Queue> {
        let per_epoch = facts.churn()?.exits;
        let is_source = |index| facts.consolidations.as_ref().is_some_and(|all| all.contains_key(index));
        let exits = facts.exiting.as_ref()?.iter().filter(|validator| !is_source(&validator.index));
        let exits = exits.filter_map(|one| Some((one.details.exit_epoch?, balance_of(one).effective)));
        let delay = facts.rules.withdrawal_delay();
        let withdrawals = facts.withdrawals.iter().flatten();
        let withdrawals =
            withdrawals.map(|one| (Epoch(one.withdrawable_epoch.0.saturating_sub(delay)), one.amount));
        let leaving: Vec<(Epoch, u64)> = exits.chain(withdrawals).collect();
        let epoch = leaving.iter().map(|(epoch, _)| *epoch).max().unwrap_or_default();
        let used = sum(leaving.iter().filter(|(last, _)| *last == epoch).map(|(_, amount)| *amount));
        Some(Queue { epoch, room: per_epoch.saturating_sub(used), per_epoch })
    }

    /// Appends `gwei` to the queue and returns its exit epoch, like `compute_exit_epoch_and_update_churn` in the spec.
    fn join(&mut self, earliest: Epoch, gwei: u64) -> Epoch {
        if self.epoch < earliest {
            self.epoch = earliest;
            self.room = self.per_epoch;
        }
        let more = gwei.saturating_sub(self.room).div_ceil(self.per_epoch);
        self.epoch = after(self.epoch, more);
        self.room = self.room.saturating_add(more.saturating_mul(self.per_epoch)) - gwei;
        self.epoch
    }
}

/// The first epoch in which a validator is old enough to exit, to withdraw or to be consolidated.
pub(super) fn of_age(facts: &Facts, validator: &Validator) -> Option<Epoch> {
    Some(after(validator.activation_epoch?, facts.rules.spec.shard_committee_period))
}

/// Estimates the epoch in which the last of these partial withdrawals becomes withdrawable, if all are requested now. `amounts` are in
/// Gwei. Returns `None` if there are no amounts, or if the state of the exit queue is unknown.
pub(super) fn withdrawn_from(facts: &Facts, amounts: impl IntoIterator<Item = u64>) -> Option<Epoch> {
    let mut queue = Queue::of(facts)?;
    let earliest = facts.rules.in_effect(facts.epoch());
    let last = amounts.into_iter().map(|gwei| queue.join(earliest, gwei)).max()?;
    Some(after(last, facts.rules.withdrawal_delay()))
}

/// Returns what an operator should know before these validators exit, as one note per line.
pub fn exit_forecast(facts: &Facts, keys: &[GroupKey]) -> Vec<String> {
    let known = keys.iter().filter_map(|key| facts.validators.get(key));
    let validators: Vec<&Validator> = known.filter(|known| known.details.exit_epoch.is_none()).collect();
    if validators.is_empty() {
        return Vec::new();
    }
    let now = facts.epoch();
    let too_young = |validator: &Validator| of_age(facts, validator).filter(|epoch| *epoch > now);
    let withdrawing =
        |validator: &Validator| facts.withdrawing(validator.index).map(|(_, last)| after(last, 1));
    let mut lines = Vec::new();
    let mut warn = |until: &dyn Fn(&Validator) -> Option<Epoch>, why: &str| {
        let held = || validators.iter().filter_map(|validator| Some((validator.index, until(validator)?)));
        if let Some(last) = held().map(|(_, until)| until).max() {
            let who = named(held().map(|(index, _)| index));
            let when = facts.when(last);
            lines.push(format!("Warning: the chain will reject an exit of {who} until about {when}: {why}."));
        }
    };
    warn(&too_young, "a validator must be active for a minimum period first");
    warn(&withdrawing, "a pending partial withdrawal must be paid out first");
    if facts.withdrawals.is_none() {
        lines.push(
            "Warning: the beacon node did not report whether a partial withdrawal is pending. The chain rejects exits while one is."
                .to_owned(),
        );
    }

    let accepted =
        |validator: &Validator| now.max(too_young(validator).max(withdrawing(validator)).unwrap_or(now));
    let mut order: Vec<(Epoch, u64)> = validators
        .iter()
        .map(|one| (facts.rules.in_effect(accepted(one)), balance_of(one).effective))
        .collect();
    order.sort_unstable();
    let last = Queue::of(facts)
        .and_then(|mut queue| order.iter().map(|(from, gwei)| queue.join(*from, *gwei)).max());
    let at_least = order.last().map_or(now, |(from, _)| *from);
    lines.push(match last {
        Some(last) => format!(
            "Based on the exit queue, duties will continue until epoch {last}, at about {}. Keep the nodes running until `phalanx \
             validators` shows \"exited\".",
            facts.when(last)
        ),
        None => format!(
            "Duties will continue until at least {}, and for weeks longer if the exit queue is long (the beacon node did not report \
             its length). Keep the nodes running until `phalanx validators` shows \"exited\".",
            facts.when(at_least)
        ),
    });
    let exits: Vec<_> = validators.iter().map(|validator| (*validator, last.unwrap_or(at_least))).collect();
    lines.extend(sync_committee_warning(facts, &exits));
    lines.extend(validators.iter().filter_map(|target| consolidation_warning(facts, target)));
    lines.extend(payments(facts, &validators, last.ok_or(at_least)));
    lines.extend(queued_top_ups(facts, keys, PAID_BACK));
    lines
}

/// Returns a warning if other validators are waiting to be consolidated into `target`, because exiting `target` would withdraw their stake
/// too.
fn consolidation_warning(facts: &Facts, target: &Validator) -> Option<String> {
    let sources = facts.consolidations.iter().flatten().filter(|(_, into)| **into == target.index);
    let sources: Vec<_> = sources.map(|(source, _)| *source).collect();
    if sources.is_empty() {
        return None;
    }
    Some(format!(
        "Warning: a consolidation of {} into validator {} is pending. That stake will also be withdrawn by this exit, in addition to \
         the amount below.",
        named(sources.into_iter()),
        target.index
    ))
}

/// Returns a warning if these validators may have sync committee duties after their exit epochs. The warning says how long those duties can
/// last.
///
/// This can happen because a committee is chosen a whole period before it serves, from the validators that are active then.
pub fn sync_committee_warning(facts: &Facts, exits: &[(&Validator, Epoch)]) -> Option<String> {
    let now = facts.epoch();
    let period = facts.rules.spec.epochs_per_sync_committee_period;
    let serves = |(validator, exit): &(&Validator, Epoch)| {
        let until = *facts.sync_members.as_ref()?.get(&validator.index)?;
        if until > *exit { Some((validator.index, until)) } else { None }
    };
    let members: Vec<_> = exits.iter().filter_map(serves).collect();
    let last_choice = exits.iter().map(|(_, exit)| exit.0.saturating_sub(1) / period * period).max()?;
    let is_open = last_choice > now.0 || facts.sync_members.is_none();
    let possible =
        Some(after(Epoch(last_choice), period.saturating_mul(2))).filter(|until| is_open && *until > now);
    let certain = members.iter().map(|(_, until)| *until).max().map(|until| {
        format!(
            "Warning: sync committee duties for {} continue after the exit, until {}. Keep the nodes running until then to avoid \
             penalties.",
            named(members.iter().map(|(index, _)| *index)),
            facts.when(until)
        )
    });
    let possible = possible.map(|until| {
        format!(
            "A validator can still be selected for a sync committee that serves after its exit, until {} at the latest. `phalanx \
             validators` will show if that happens.",
            facts.when(until)
        )
    });
    [certain, possible].into_iter().flatten().reduce(|one, other| format!("{one} {other}"))
}

/// Describes when and where the validators' balances will be paid out. `exit` is the expected epoch of the last exit, or `Err` with the
/// earliest possible epoch if that is unknown.
fn payments(facts: &Facts, validators: &[&Validator], exit: Result<Epoch, Epoch>) -> Vec<String> {
    let first = after(exit.unwrap_or_else(|earliest| earliest), facts.rules.withdrawal_delay());
    let when = match facts.active {
        Some(active) if exit.is_ok() => {
            format!("by about {}", facts.when(after(first, facts.rules.sweep_epochs(active))))
        }
        _ => format!("no earlier than {}", facts.when(first)),
    };
    let mut by_address: BTreeMap<Option<Address>, Vec<&Validator>> = BTreeMap::new();
    for validator in validators {
        let address = validator.details.withdrawal_credentials.as_ref().and_then(cluster::withdrawal_address);
        by_address.entry(address).or_default().push(validator);
    }
    let line = |(address, own): (Option<Address>, Vec<&Validator>)| {
        let amount = eth(sum(own.iter().map(|validator| validator.balance)));
        match address {
            Some(address) => format!("{amount} ETH will arrive at {} {when}.", shown_address(address)),
            None => format!(
                "Warning: no withdrawal address is set for {}. {amount} ETH will stay on the beacon chain until the owner sets one.",
                named(own.iter().map(|validator| validator.index))
            ),
        }
    };
    by_address.into_iter().map(line).collect()
}
