//! Checks existing keys, their history and their state on chain before they are imported, and describes the import for its approvers.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use anyhow::{Context, bail, ensure};
use cluster::{GroupKey, shown_address};
use custody::{FullKeys, Owner, Passphrase};
use error_help::Explanation;
use eth::Address;
use reconfiguration::import::{Import, history_ahead};
use reconfiguration::{Content, State};
use slashing::Interchange;
use staking::chain_view::{ChainView, Validator, ValidatorStatus};
use store::clock::unix_now;
use store::ledger_setup;

use super::pending_changes::PendingChanges;
use crate::arguments::{ExistingKeys, NodeFiles};
use crate::command::create_cluster::split;
use crate::command::histories;

const LEAVE_IT_OUT: &str = "Only active validators and those awaiting activation can be imported. Take its keystore out of the directory";

pub(in crate::command) struct OpenedKeys {
    pub(super) keys: FullKeys,
    /// `None` if the operator says that the keys have never signed.
    history: Option<Interchange>,
    history_files: Vec<PathBuf>,
    others_never_signed: bool,
}

pub(super) struct OnChain {
    validator: Validator,
    /// `None` for BLS withdrawal credentials.
    pub(super) withdrawal: Option<Address>,
}

impl OpenedKeys {
    pub(in crate::command) fn open(flags: &ExistingKeys) -> anyhow::Result<OpenedKeys> {
        let directory =
            flags.split_keys_dir.as_deref().context("--split-existing-keys needs --split-keys-dir")?;
        let files = &flags.signing_history;
        split::require_history(files, flags.no_signing_history)?;
        let history = (!files.is_empty()).then(|| split::read_history(files)).transpose()?;

        let password = flags.split_keys_password_file.as_deref().map(Passphrase::read).transpose()?;
        let keys = split::load(directory, password.as_ref(), flags.no_signing_history)
            .context("cannot use the keystores in --split-keys-dir. Their password is in a .txt file, or in --split-keys-password-file")?;

        Ok(OpenedKeys {
            keys: keys.into(),
            history,
            history_files: files.clone(),
            others_never_signed: flags.others_never_signed,
        })
    }

    pub(in crate::command) fn validators(&self) -> impl Iterator<Item = GroupKey> {
        self.keys.validators()
    }

    /// Checks that the history is for this network and these keys, and that the cluster's slashing protection will cover all of it.
    pub(super) fn check_history(
        &self,
        pending_changes: &PendingChanges<'_>,
        chain: &ChainView,
    ) -> anyhow::Result<()> {
        let Some(mut history) = self.history.clone() else { return Ok(()) };
        let owner = Owner {
            genesis_validators_root: chain.spec.genesis.genesis_validators_root,
            lock_hash: pending_changes.lock.lock_hash,
            validators: self.validators().collect(),
        };

        let own_keys: BTreeSet<_> = owner.validators.iter().map(|key| key.0).collect();
        history.data.retain(|validator| own_keys.contains(&validator.pubkey));
        if history.metadata.genesis_validators_root.is_zero() {
            history.metadata.genesis_validators_root = owner.genesis_validators_root;
        }
        let imported = ledger_setup::check_import(&owner, &history)
            .with_context(|| format!("cannot use {}", histories::names(&self.history_files)))?;
        histories::warn_of(&imported.conflicts);

        let now = chain.epoch();
        if let Some((key, last)) = history_ahead(&history, now, chain.spec.slots_per_epoch) {
            bail!(
                Explanation::new(format!(
                    "the signing history of {key} extends to epoch {last}, but the current epoch is {now}"
                ))
                .help("Check this machine's clock. If it is right, wait for that epoch")
            );
        }

        history.drop_empty();
        let with_history = history.keys();
        let without: Vec<_> =
            owner.validators.into_iter().filter(|key| !with_history.contains(&key.0)).collect();
        histories::confirm_never_signed(&without, self.others_never_signed)
    }
}

/// Looks the validators up on this operator's own beacon nodes. Fails unless each has duties now or later.
pub(super) fn look_up(
    pending_changes: &PendingChanges<'_>,
    chain: &ChainView,
    keys: &[GroupKey],
) -> anyhow::Result<BTreeMap<GroupKey, OnChain>> {
    let found = pending_changes.runtime.block_on(chain.others(keys.iter().copied()))?;

    let on_chain = |key: &GroupKey| {
        let Some(validator) = found.get(key).cloned() else {
            bail!(Explanation::new(format!("{key} is not a validator on this chain")).help(
                "Check the network. If you have just made the deposit, wait until the chain has processed it"
            ))
        };
        let blocker = match validator.status {
            ValidatorStatus::PendingInitialized
            | ValidatorStatus::PendingQueued
            | ValidatorStatus::ActiveOngoing => None,
            ValidatorStatus::ActiveSlashed | ValidatorStatus::ExitedSlashed => Some("was slashed"),
            ValidatorStatus::ActiveExiting => Some("is exiting"),
            ValidatorStatus::ExitedUnslashed
            | ValidatorStatus::WithdrawalPossible
            | ValidatorStatus::WithdrawalDone => Some("has exited"),
        };
        if let Some(blocker) = blocker {
            bail!(
                Explanation::new(format!("validator {} ({key}) {blocker}", validator.index))
                    .help(LEAVE_IT_OUT)
            );
        }

        let credentials = validator.details.withdrawal_credentials;
        let credentials = credentials
            .with_context(|| format!("the beacon node did not report the withdrawal credentials of {key}"))?;
        Ok((*key, OnChain { validator, withdrawal: cluster::withdrawal_address(&credentials) }))
    };
    keys.iter().map(on_chain).collect()
}

/// Returns the lines and the warnings for the approval screen. Fails if the suggestion has another withdrawal address than the chain.
pub(super) fn describe(
    import: &Import,
    on_chain: &BTreeMap<GroupKey, OnChain>,
    roster: &cluster::Roster,
) -> anyhow::Result<(Vec<String>, Vec<String>)> {
    let (mut lines, mut warnings) = (Vec::new(), vec![setup::suggestion::knows_full_keys(import, roster)]);

    for imported in &import.validators {
        let OnChain { validator, withdrawal } = &on_chain[&imported.public_key];
        let (index, suggested) = (validator.index, shown_address(imported.withdrawal));

        let withdrawal = match withdrawal {
            Some(address) => {
                ensure!(
                    *address == imported.withdrawal,
                    "validator {index} has the withdrawal address {} on chain, not {suggested}",
                    shown_address(*address)
                );
                format!("{suggested} (on chain)")
            }
            None => {
                warnings.push(format!(
                    "validator {index} has BLS (0x00) withdrawal credentials. Whoever has its withdrawal key can choose any address"
                ));
                format!("none on chain yet; the cluster lock will expect {suggested}")
            }
        };
        lines.push(format!(
            "  {index}  {}\n    withdrawal address  {withdrawal}\n    fee recipient       {}",
            imported.public_key,
            shown_address(imported.fee_recipient)
        ));
    }
    Ok((lines, warnings))
}

/// Returns the validators in this node's cluster, and those that a pending or finished suggestion imports into it.
pub(in crate::command) fn present_and_expected(node: &NodeFiles) -> anyhow::Result<BTreeSet<GroupKey>> {
    let pending_changes = PendingChanges::open(node)?;
    let mut keys: BTreeSet<_> =
        pending_changes.lock.validators.iter().map(|validator| validator.group_key).collect();

    for entry in pending_changes.pool().entries() {
        if let Content::ImportValidators(import) = entry.content()
            && matches!(entry.state(unix_now()), State::Open | State::Agreed | State::Done)
        {
            keys.extend(import.keys());
        }
    }
    Ok(keys)
}
