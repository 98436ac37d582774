//! Builds new validator registrations that change the fee recipient or gas limit, and checks them before this node's key shares sign them.
//! This is used both when the signatures are written to a file, and when the change is suggested to the other operators.

use std::collections::BTreeMap;

use anyhow::{bail, ensure};
use cluster::create::DEFAULT_GAS_LIMIT;
use cluster::{GroupKey, Lock};
use diagnosis::lido;
use eth::{Address, PublicKeyBytes, ValidatorRegistration};
use setup::suggestion::warnings::{outdated_fees, returning_fees};
use staking::burn::{self, Money};
use store::cluster_files;
use store::fees::{self, LastPaid};

use super::changes::{in_words, require_kept_recipients, require_sound};
use super::holding::Holding;
use crate::arguments::NodeFiles;
use crate::arguments::values::GAS_LIMITS;

/// A change of fee recipient or gas limit, as the new builder registrations to sign. All operators must sign exactly the same
/// registrations, or their partial signatures cannot be combined.
#[derive(Default)]
pub(in crate::command) struct Change {
    pub(in crate::command) messages: Vec<ValidatorRegistration>,
    /// For a change of only the gas limit, the timestamp of each validator's previous builder registration. Empty for other changes.
    ///
    /// Such a change keeps the fee recipient by copying it from the previous registration. If a later registration has set another address,
    /// the change would revert that address. The timestamp lets other operators detect this case and reject the change.
    pub(in crate::command) fee_recipients_as_of: BTreeMap<PublicKeyBytes, u64>,
}

/// The old and new values, and any warnings, that the operator sees before signing a change of fee recipient or gas limit.
pub(in crate::command) struct Review {
    /// The text shown to the operator. It lists each distinct change to the registrations, with the old value and the new value.
    pub(in crate::command) text: String,
    pub(in crate::command) pairs: Vec<(ValidatorRegistration, ValidatorRegistration)>,
    pub(in crate::command) warnings: Vec<String>,
    /// Whether the change reverts to a previous fee recipient, perhaps by mistake.
    pub(in crate::command) is_return: bool,
}

/// The validators' fee recipients and gas limits, as read from a node's files. Holds both the configured values and the fee recipients that
/// the node last recorded as being in use.
pub(in crate::command) struct Fees<'a> {
    lock: &'a Lock,
    holding: Holding,
    paid: LastPaid,
}

impl<'a> Fees<'a> {
    /// Reads the node's fee recipients and gas limits, and warns about ignored entries.
    pub(in crate::command) fn read(node: &NodeFiles, lock: &'a Lock) -> anyhow::Result<Fees<'a>> {
        let keys = cluster_files::key_table(lock, &node.lock_file)?;
        let holding = Holding::read(lock, &keys, node.overrides())?;
        holding.warn();
        Ok(Fees { lock, holding, paid: fees::last_paid(&node.data()) })
    }

    pub(in crate::command) fn holding(&self) -> &BTreeMap<GroupKey, ValidatorRegistration> {
        &self.holding.registrations
    }

    /// Builds a change that applies the given fee recipient and gas limit, where set, to the `named` validators, or to all if `named` is
    /// empty.
    pub(in crate::command) fn change(
        &self,
        named: &[GroupKey],
        fee_recipient: Option<Address>,
        gas_limit: Option<u64>,
    ) -> anyhow::Result<Change> {
        let wanted = if named.is_empty() { self.holding().keys().copied().collect() } else { named.to_vec() };
        self.change_each(wanted.into_iter().map(|key| (key, fee_recipient)), gas_limit)
    }

    pub(in crate::command) fn change_each(
        &self,
        wanted: impl Iterator<Item = (GroupKey, Option<Address>)>,
        gas_limit: Option<u64>,
    ) -> anyhow::Result<Change> {
        if gas_limit == Some(DEFAULT_GAS_LIMIT) {
            eprintln!(
                "note: {DEFAULT_GAS_LIMIT} is the default, so after the Gloas fork it will follow the network's gas limit schedule. \
                 Any other value stays fixed"
            );
        }
        let now = store::clock::unix_now();
        let mut change = Change::default();
        for (key, fee_recipient) in wanted {
            let known = self.holding.known(key.0)?;
            change.messages.push(ValidatorRegistration {
                fee_recipient: fee_recipient.unwrap_or(known.fee_recipient),
                gas_limit: gas_limit.unwrap_or(known.gas_limit),
                // The newest one counts, also if the clock of an earlier signer was a little ahead.
                timestamp: now.max(known.timestamp.saturating_add(1)),
                pubkey: key.0,
            });
            if fee_recipient.is_none() {
                change.fee_recipients_as_of.insert(key.0, known.timestamp);
            }
        }
        Ok(change)
    }

    /// Checks new builder registrations before they are signed, and returns the summary and warnings to show the operator. Fails if they
    /// must not be signed.
    ///
    /// One warning is for going back to an earlier fee recipient, which may be a mistake. `names_address` skips that warning. Set it if the
    /// operator running this command entered the fee recipient themselves.
    pub(in crate::command) fn review(&self, change: &Change, names_address: bool) -> anyhow::Result<Review> {
        let Fees { lock, holding, paid } = self;
        let messages = &change.messages;
        require_sound(messages, store::clock::unix_now())?;
        require_kept_recipients(messages, &change.fee_recipients_as_of, holding, paid)?;
        let pair = |new: &ValidatorRegistration| Ok((holding.known(new.pubkey)?, *new));
        let pairs = messages.iter().map(pair).collect::<anyhow::Result<Vec<_>>>()?;
        for (known, ValidatorRegistration { gas_limit, .. }) in &pairs {
            if *gas_limit != known.gas_limit && !GAS_LIMITS.contains(gas_limit) {
                bail!(
                    "{gas_limit} is not a realistic gas limit: start over with --gas-limit in units of gas, such as {DEFAULT_GAS_LIMIT}"
                );
            }
        }
        let redirected = pairs.iter().filter(|(known, new)| known.fee_recipient != new.fee_recipient);
        let burning = burn::check(
            lock.definition.fork_version,
            redirected.map(|(_, new)| (Money::Fees, new.fee_recipient)),
        )?;
        let withdrawals: BTreeMap<_, _> = lock
            .validators
            .iter()
            .map(|one| one.group_key.0)
            .zip(lido::withdrawal_addresses(&lock.definition))
            .collect();
        let against_lido = lido::fee_warnings(
            lock.definition.fork_version,
            messages.iter().filter_map(|new| Some((*withdrawals.get(&new.pubkey)?, new.fee_recipient))),
        );
        let outdated = outdated_fees(messages, &holding.registrations);
        let returning = if names_address {
            None
        } else {
            returning_fees(messages, lock, &holding.registrations, paid, &holding.missing_changes(paid))
        };
        let is_return = returning.is_some();
        Ok(Review {
            text: in_words(&pairs),
            pairs,
            warnings: outdated.into_iter().chain(returning).chain(burning).chain(against_lido).collect(),
            is_return,
        })
    }

    pub(in crate::command) fn require_difference(&self, change: &Change) -> anyhow::Result<()> {
        ensure!(
            change.messages.iter().any(|new| self.differs(new)),
            "nothing to change: the validators already have these values"
        );
        Ok(())
    }

    /// Leaves out the validators that already have their new values.
    pub(in crate::command) fn only_differences(&self, mut change: Change) -> Change {
        change.messages.retain(|new| self.differs(new));
        change
    }

    fn differs(&self, new: &ValidatorRegistration) -> bool {
        let values = |one: &ValidatorRegistration| (one.fee_recipient, one.gas_limit);
        self.holding.of(new).map(values) != Some(values(new))
    }
}
