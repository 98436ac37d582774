//! Checks that a top-up, withdrawal, exit or consolidation would take effect before the user sends it from their wallet.
//!
//! The request contracts accept any request, but the beacon chain silently ignores one that fails a condition of
//! `process_withdrawal_request` or `process_consolidation_request`. The wallet would still report success. So a request is also rejected
//! here if a condition cannot be checked.

use std::collections::BTreeSet;
use std::fmt;

use beacon::api::{Validator, ValidatorStatus};
use cluster::network::{KNOWN, REHEARSAL};
use cluster::words::eth;
use cluster::{FULL_DEPOSIT, GroupKey, Lock, shown_address};
use diagnosis::lido;
use diagnosis::validator_status::CredentialKind;
use eth::{Address, Hash32, ValidatorIndex};

use super::exits::{exit_forecast, of_age, withdrawn_from};
use super::facts::{Facts, named};
use super::rules::{MAX_STAKE, sum};
use super::stages::{balance_of, still_queued};
use super::top_ups::{ADDED_LATER, PAID_BACK, queued_top_ups};
use super::transaction::Transaction;
use crate::burn::{self, Money};
use crate::contracts::DEPOSIT_CONTRACT;

/// A validator as the user identifies it, by public key or by index.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Named {
    Key(GroupKey),
    Index(ValidatorIndex),
}

impl fmt::Display for Named {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Named::Key(key) => write!(f, "validator {key}"),
            Named::Index(index) => write!(f, "validator {index}"),
        }
    }
}

/// An operation on a validator that is performed by sending a transaction from a wallet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    /// Add this many Gwei.
    TopUp(u64),
    Compound,
    /// Move the stake of the validators in `Request::validators` into the given target validator, which must belong to the cluster.
    Consolidate(Named),
    /// Withdraw this many Gwei.
    Withdraw(u64),
    /// Trigger the exit from the withdrawal address (EIP-7002), which needs no signature from the cluster.
    Exit,
}

/// An operation that the validators' owner wants to send from their wallet, such as a top-up or a withdrawal.
#[derive(Clone, Debug)]
pub struct Request {
    /// The operation to perform on each of `validators`, such as a top-up or a withdrawal.
    pub action: Action,
    /// The validators that `action` applies to. They must belong to the cluster, unless `action` is a consolidation. In that case, these
    /// are the source validators and may be outside the cluster. The target is given in `Action::Consolidate`.
    pub validators: Vec<Named>,
    /// The value of `--stake-goes-to`. A top-up or a consolidation moves ETH into a target validator. With this flag, the user confirms
    /// that validator's withdrawal address, where the ETH will end up.
    ///
    /// It is required if the target's withdrawal address differs from either of these:
    ///
    /// - the one that the cluster lock lists for the target;
    /// - in a consolidation, that of any source validator.
    pub stake_goes_to: Option<Address>,
}

/// The wallet transactions for an operation such as a top-up or a withdrawal, after `Request::check` has found that the beacon chain would
/// process them.
#[derive(Clone, Debug)]
pub struct Checked {
    pub chain_id: u64,
    /// The unsigned transactions that carry out the checked request, such as a top-up or a withdrawal, one per validator.
    pub transactions: Vec<Transaction>,
    /// Notes that tell the user what sending `transactions` will do, such as that a consolidation cannot be undone. Each is shown on its
    /// own line.
    pub notes: Vec<String>,
}

/// A validator whose withdrawal credentials contain an execution address. The holder of that address owns the stake, and can request
/// withdrawals and consolidations.
#[derive(Clone, Copy)]
struct Owned<'a> {
    key: GroupKey,
    known: &'a Validator,
    credentials: Hash32,
    address: Address,
}

impl Owned<'_> {
    /// From Izar on, the chain silently ignores a request with the BLS key.
    fn request_key(&self) -> GroupKey {
        self.known.details.xmss_key.map_or(self.key, |key| GroupKey(eth::PublicKeyBytes::of_xmss(key)))
    }

    fn compounds(&self) -> bool {
        CredentialKind::of(&self.credentials) == CredentialKind::Compounding
    }

    fn refuse<T>(&self, why: impl fmt::Display) -> Result<T, String> {
        Err(format!("validator {} {why}", self.known.index))
    }

    fn require_active(&self) -> Result<(), String> {
        match self.known.status {
            ValidatorStatus::ActiveOngoing => Ok(()),
            ValidatorStatus::PendingInitialized | ValidatorStatus::PendingQueued => {
                self.refuse("is not active yet; `phalanx validators` shows when it will be")
            }
            _ => self.refuse("is exiting or has exited"),
        }
    }

    fn require_of_age(&self, facts: &Facts) -> Result<(), String> {
        self.require_active()?;
        match of_age(facts, self.known) {
            Some(epoch) if epoch <= facts.epoch() => Ok(()),
            Some(epoch) => {
                self.refuse(format!("has not been active long enough: wait until {}", facts.when(epoch)))
            }
            None => self.refuse(
                "may not have been active long enough: the beacon node did not report its activation epoch",
            ),
        }
    }

    fn require_free_to_leave(&self, facts: &Facts) -> Result<(), String> {
        self.require_of_age(facts)?;
        match facts.withdrawing(self.known.index) {
            Some((gwei, epoch)) => self.refuse(format!(
                "has a pending partial withdrawal of {} ETH: wait until it is paid out, after {}",
                eth(gwei),
                facts.when(epoch)
            )),
            None => Ok(()),
        }
    }
}

impl Request {
    /// Checks that the beacon chain would process `self.action` for every listed validator, given the chain state in `facts`. Returns the
    /// transactions to send from the wallet.
    ///
    /// # Errors
    /// Returns a message about the first condition that does not hold or cannot be checked.
    pub fn check(&self, lock: &Lock, facts: &Facts) -> Result<Checked, String> {
        let is_consolidation = matches!(self.action, Action::Consolidate(_));
        let found = self.validators.iter().map(|name| find(lock, facts, *name, !is_consolidation));
        let validators: Vec<Owned<'_>> = found.collect::<Result<_, _>>()?;
        let mut seen = BTreeSet::new();
        if let Some(twice) = validators.iter().find(|one| !seen.insert(one.key)) {
            return twice.refuse("is listed twice");
        }
        if facts.withdrawals.is_none() && !matches!(self.action, Action::TopUp(_) | Action::Compound) {
            return Err(unknown(facts, "the pending partial withdrawals"));
        }
        let keys: Vec<GroupKey> = validators.iter().map(|one| one.key).collect();
        let (transactions, mut notes) = match self.action {
            Action::TopUp(gwei) => self.top_up(lock, facts, &validators, gwei)?,
            Action::Compound => compound(&validators)?,
            Action::Consolidate(target) => {
                self.consolidate(lock, facts, &validators, find(lock, facts, target, true)?)?
            }
            Action::Withdraw(gwei) => withdraw(facts, &validators, gwei)?,
            Action::Exit => {
                validators.iter().try_for_each(|one| one.require_free_to_leave(facts))?;
                let exits =
                    validators.iter().map(|one| Transaction::withdrawal(one.address, one.request_key(), 0));
                (
                    exits.collect(),
                    [vec!["An exit cannot be undone.".to_owned()], exit_forecast(facts, &keys)].concat(),
                )
            }
        };
        match self.action {
            Action::Compound | Action::Withdraw(_) => notes.extend(queued_top_ups(facts, &keys, ADDED_LATER)),
            Action::Consolidate(target) => {
                notes.extend(queued_top_ups(facts, &keys, PAID_BACK));
                notes.extend(queued_top_ups(facts, &[find(lock, facts, target, true)?.key], ADDED_LATER));
                notes.dedup();
            }
            // Their own notes name the queue.
            Action::TopUp(_) | Action::Exit => {}
        }
        Ok(Checked { chain_id: chain_id(lock, facts)?, transactions, notes })
    }

    /// Checks the withdrawal address of `target`, the validator that receives a top-up or consolidation. The funds can only ever be
    /// withdrawn to that address. `sources` are the validators to consolidate, and are empty for a top-up.
    ///
    /// The address must equal `--stake-goes-to` if that flag is given. Otherwise the address must match the cluster lock and every source's
    /// withdrawal address.
    ///
    /// If the address is a Lido vault, the sender would never get the ETH back. So even with the flag, only stake that already withdraws to
    /// that vault may move to `target`.
    fn require_owner(&self, lock: &Lock, target: &Owned<'_>, sources: &[Owned<'_>]) -> Result<(), String> {
        if let Err(burned) = burn::check(lock.definition.fork_version, [(Money::Stake, target.address)]) {
            return target.refuse(format!("must not receive funds: {}", burned.0));
        }
        let shown = shown_address(target.address);
        let position = lock.validators.iter().position(|validator| validator.group_key == target.key);
        let other = sources.iter().find(|source| source.address != target.address);
        // Only stake that is already Lido's may move into a Lido validator. A top-up has no sources.
        if lido::is_vault(target.address) && (sources.is_empty() || other.is_some()) {
            return target.refuse(format!(
                "withdraws to the Lido vault {shown}, so you would never get this ETH back. See docs/operate/pools.md"
            ));
        }
        let difference = match (self.stake_goes_to, other) {
            _ if target.address.is_zero() => return target.refuse("withdraws to the zero address"),
            (Some(typed), _) if typed == target.address => return Ok(()),
            (Some(_), _) => {
                return target.refuse(format!("withdraws to {shown}, not to the address in --stake-goes-to"));
            }
            (None, Some(other)) => {
                format!("validator {} withdraws to {}", other.known.index, shown_address(other.address))
            }
            _ if position.is_some_and(|at| lock.is_withdrawal(at, &target.credentials)) => return Ok(()),
            _ => "the cluster lock has a different address".to_owned(),
        };
        target.refuse(format!(
            "withdraws to {shown}, but {difference}. The funds would permanently belong to whoever controls the first address. If that \
             is intended, pass it with --stake-goes-to"
        ))
    }

    fn top_up(
        &self,
        lock: &Lock,
        facts: &Facts,
        validators: &[Owned<'_>],
        gwei: u64,
    ) -> Result<Made, String> {
        cluster::check_top_up(gwei, true).map_err(|error| error.to_string())?;
        let mut notes = Vec::from_iter(
            crate::chain_view::check_deposits(&facts.rules.spec)?
                .map(|warning| format!("Warning: {warning}.")),
        );
        let contract = match lock.definition.network().as_ref().map(|network| &*network.name) {
            Some("mainnet" | "hoodi") => DEPOSIT_CONTRACT,
            _ => {
                notes.push(
                    "Warning: the deposit contract address for this network comes only from the beacon node. Check it against the \
                     network's official documentation."
                        .to_owned(),
                );
                facts.rules.deposit_contract.ok_or_else(|| unknown(facts, "the deposit contract"))?
            }
        };
        for one in validators {
            let is_waiting = one.known.status == ValidatorStatus::PendingInitialized;
            if !is_waiting && one.known.status != ValidatorStatus::PendingQueued {
                one.require_active()?;
            }
            self.require_owner(lock, one, &[])?;
            let queued =
                still_queued(facts, &one.key).ok_or_else(|| unknown(facts, "the pending deposits"))?;
            let mut amounts: Vec<u64> = queued.iter().map(|(amount, _)| *amount).collect();
            let balance = balance_of(one.known);
            let waiting = sum(amounts.iter().copied());
            let index = one.known.index;
            let (most, help) = if one.compounds() {
                (MAX_STAKE, "")
            } else {
                (FULL_DEPOSIT, ". To raise the limit, run `phalanx validators compound` first")
            };
            let is_full =
                if one.compounds() { balance.effective >= most } else { balance.activates_with(&amounts) };
            if is_full {
                return one.refuse(format!(
                    "has reached its maximum of {} ETH, counting pending deposits, so another deposit would wait in the queue and then \
                     be paid back out{help}",
                    eth(most)
                ));
            }
            if waiting > 0 {
                notes.push(format!(
                    "Warning: {} ETH for validator {index} is already in the deposit queue.",
                    eth(waiting)
                ));
            }
            let surplus = sum([balance.actual, waiting, gwei]).saturating_sub(most);
            if surplus > 0 {
                notes.push(format!(
                    "Validator {index} can hold at most {} ETH, so {} ETH will be paid back out later.",
                    eth(most),
                    eth(surplus)
                ));
            }
            amounts.push(gwei);
            if is_waiting && !balance.activates_with(&amounts) {
                let missing = eth(balance.missing_after(&amounts));
                notes.push(format!(
                    "Warning: validator {index} will still need {missing} ETH more to be activated."
                ));
            }
            notes.push(format!(
                "Validator {index} will receive {} ETH once the deposit clears the queue. The funds can only be withdrawn to {}.",
                eth(gwei),
                shown_address(one.address)
            ));
        }
        notes.push(
            "If that address belongs to a staking pool, the funds would belong to the pool: see docs/operate/pools.md."
                .to_owned(),
        );
        let deposits =
            validators.iter().map(|one| Transaction::top_up(contract, one.key, one.credentials, gwei));
        Ok((deposits.collect(), notes))
    }

    fn consolidate(
        &self,
        lock: &Lock,
        facts: &Facts,
        sources: &[Owned<'_>],
        target: Owned<'_>,
    ) -> Result<Made, String> {
        if sources.iter().any(|source| source.key == target.key) {
            return target.refuse("is both a source and the target");
        }
        target.require_active()?;
        if !target.compounds() {
            return target.refuse("cannot hold more stake yet: run `phalanx validators compound` first");
        }
        sources.iter().try_for_each(|source| source.require_free_to_leave(facts))?;
        self.require_owner(lock, &target, sources)?;
        let pending =
            facts.consolidations.as_ref().ok_or_else(|| unknown(facts, "the pending consolidations"))?;
        if (pending.len() + sources.len()) as u64 > facts.rules.number("PENDING_CONSOLIDATIONS_LIMIT") {
            return Err("the consolidation queue is full: try again later".to_owned());
        }
        let index = target.known.index;
        let moved = sum(sources.iter().map(|one| balance_of(one.known).effective));
        let earlier = pending.iter().filter(|(_, into)| **into == index).map(|(source, _)| {
            let known = facts.validators.values().find(|known| known.index == *source);
            known.map_or(FULL_DEPOSIT, |known| balance_of(known).effective)
        });
        let total = sum(earlier.chain([balance_of(target.known).effective, moved]));
        let most = target.known.details.max_balance.unwrap_or(MAX_STAKE);
        if total > most {
            return target.refuse(format!(
                "would reach {} ETH, above the maximum of {}: choose fewer source validators",
                eth(total),
                eth(most)
            ));
        }
        let mut notes = vec![
            format!(
                "A consolidation cannot be undone. It exits {} and moves {} ETH into validator {index}, which withdraws to {}.",
                named(sources.iter().map(|source| source.known.index)),
                eth(moved),
                shown_address(target.address)
            ),
            "A source validator has duties until its exit epoch, so keep its validator client running. Its stake moves once it becomes \
             withdrawable, and earns nothing in between."
                .to_owned(),
        ];
        let active = facts.active.ok_or_else(|| unknown(facts, "the number of active validators"))?;
        let takes = |each: u64| facts.rules.takes_consolidations(active.saturating_mul(each), facts.epoch());
        if !takes(MAX_STAKE) {
            return Err("this chain has too little stake to allow consolidations".to_owned());
        }
        if !takes(FULL_DEPOSIT) {
            notes.push(
                "Warning: this chain may have too little stake to allow consolidations. If so, the request will be ignored and only \
                 the fee is lost."
                    .to_owned(),
            );
        }
        let requests = sources
            .iter()
            .map(|one| Transaction::consolidation(one.address, one.request_key(), target.request_key()));
        Ok((requests.collect(), notes))
    }
}

/// The transactions for an action, and the notes to show with them.
type Made = (Vec<Transaction>, Vec<String>);

/// Returns the built-in chain ID of the lock's network, or else the one that the beacon node reported.
pub(super) fn chain_id(lock: &Lock, facts: &Facts) -> Result<u64, String> {
    if let Some(known) = lock.definition.network() {
        return Ok(known.chain_id);
    }
    let reported = facts.rules.chain_id.ok_or_else(|| unknown(facts, "the chain ID"))?;
    // Many local chains have the id of the rehearsal, which has no real money.
    match KNOWN.into_iter().find(|known| known.chain_id == reported && *known != REHEARSAL) {
        Some(other) => Err(format!(
            "the beacon node reports chain ID {reported} ({}), but the cluster is on a different network. A wallet would send the \
             transaction to the wrong chain: fix DEPOSIT_CHAIN_ID in the beacon node's configuration",
            other.name
        )),
        None => Ok(reported),
    }
}

fn compound(validators: &[Owned<'_>]) -> Result<Made, String> {
    for one in validators {
        one.require_active()?;
        if one.compounds() {
            return one.refuse("is already compounding");
        }
        if one.known.details.xmss_key.is_some() {
            return one.refuse("cannot switch to compounding since the Izar fork");
        }
    }
    let note = format!(
        "Switching to compounding cannot be undone. Rewards of {} will stay staked, up to 2048 ETH, and can be withdrawn with `phalanx \
         validators withdraw`. The withdrawal address does not change.",
        named(validators.iter().map(|one| one.known.index))
    );
    let requests = validators.iter().map(|one| Transaction::consolidation(one.address, one.key, one.key));
    Ok((requests.collect(), vec![note]))
}

fn withdraw(facts: &Facts, validators: &[Owned<'_>], gwei: u64) -> Result<Made, String> {
    if gwei == 0 {
        return Err(
            "the chain treats a withdrawal of 0 ETH as an exit: enter a larger amount, or use `phalanx validators exit`"
                .to_owned(),
        );
    }
    let waiting = facts.withdrawals.as_ref().map_or(0, Vec::len);
    if (waiting + validators.len()) as u64 > facts.rules.number("PENDING_PARTIAL_WITHDRAWALS_LIMIT") {
        return Err("the partial withdrawal queue is full: try again later".to_owned());
    }
    for one in validators {
        if !one.compounds() {
            return one.refuse("is not compounding, so its balance above 32 ETH is withdrawn automatically");
        }
        one.require_of_age(facts)?;
        let balance = balance_of(one.known);
        let pending = facts.withdrawing(one.known.index).map_or(0, |(gwei, _)| gwei);
        let free = if balance.effective >= FULL_DEPOSIT {
            balance.actual.saturating_sub(sum([FULL_DEPOSIT, pending]))
        } else {
            0
        };
        if gwei > free {
            return one.refuse(format!(
                "can withdraw at most {} ETH, because 32 ETH must stay staked until it exits",
                eth(free)
            ));
        }
    }
    let when = withdrawn_from(facts, validators.iter().map(|_| gwei))
        .map_or_else(|| "after the exit queue".to_owned(), |epoch| format!("at about {}", facts.when(epoch)));
    let note = format!(
        "{} ETH each from {} will arrive at the withdrawal address {when}. Until then, the chain will reject an exit.",
        eth(gwei),
        named(validators.iter().map(|one| one.known.index))
    );
    let requests = validators.iter().map(|one| Transaction::withdrawal(one.address, one.request_key(), gwei));
    Ok((requests.collect(), vec![note]))
}

fn find<'a>(lock: &Lock, facts: &'a Facts, name: Named, must_be_ours: bool) -> Result<Owned<'a>, String> {
    let known = match name {
        Named::Key(key) => facts.validators.get(&key),
        Named::Index(index) => facts.validators.values().find(|known| known.index == index),
    };
    let key = known.map(|known| Named::Key(GroupKey(known.pubkey))).unwrap_or(name);
    // From Izar on, the facts also have the validators that have joined with a key alone.
    let has_joined = known.is_some_and(|known| known.details.xmss_key.is_some());
    if must_be_ours
        && !has_joined
        && !lock.validators.iter().any(|validator| Named::Key(validator.group_key) == key)
    {
        return Err(format!(
            "{name} is not in this cluster; run `phalanx validators` to list its validators"
        ));
    }
    let Some(known) = known else {
        let help = if must_be_ours { ". `phalanx deposit check` shows the next step" } else { "" };
        return Err(format!("{name} is not on chain{help}"));
    };
    let credentials =
        known.details.withdrawal_credentials.ok_or_else(|| unknown(facts, "the withdrawal credentials"))?;
    let address = cluster::withdrawal_address(&credentials)
        .ok_or_else(|| format!("{name} has no withdrawal address yet: its owner must set one first"))?;
    Ok(Owned { key: GroupKey(known.pubkey), known, credentials, address })
}

fn unknown(facts: &Facts, what: &str) -> String {
    let causes: String = facts.problems.iter().map(|problem| format!("; {problem}")).collect();
    format!("the beacon node did not return {what}{causes}")
}
