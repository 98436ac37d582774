//! The import of validators with existing keys, which their author splits.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use anyhow::{Context, bail, ensure};
use cluster::{GroupKey, shown_address};
use custody::{FullKeys, KeystoreDirectory, Owner, Passphrase};
use error_help::Explanation;
use eth::Address;
use reconfiguration::import::{Import, ImportedValidator, history_ahead};
use reconfiguration::{Content, State};
use slashing::Interchange;
use staking::burn;
use staking::chain_view::{Validator, ValidatorStatus};
use store::clock::unix_now;
use store::ledger_setup;

use super::ceremony;
use super::new_validators::{Addresses, with_default_addresses};
use crate::arguments::ExistingKeys;
use crate::command::changes::node::OpenedNode;
use crate::command::changes::review::{Draft, InFleet, Review};
use crate::command::create_cluster::{fee_settings, split};
use crate::command::histories;
use crate::errors::Help;

const NEVER_RUN_THE_ORIGINALS: &str = "THE ORIGINAL KEYS MUST NEVER RUN AGAIN. If you use a validator client or remote signer, it will need the new keystores.";

const KEYS_STAY_ON_DISK: &str = "Your node keeps a copy of the full keys until the change has ended. Keep the original keystores until the \
     validators attest and every operator has a new backup.";

const LEAVE_IT_OUT: &str = "Only active validators and those awaiting activation can be imported. Take its keystore out of the directory";

pub(in crate::command) struct OpenedKeys {
    keys: FullKeys,
    directory: PathBuf,
    /// `None` if the operator says that the keys have never signed.
    history: Option<Interchange>,
    history_files: Vec<PathBuf>,
    others_never_signed: bool,
}

struct OnChain {
    validator: Validator,
    /// `None` for BLS withdrawal credentials.
    withdrawal: Option<Address>,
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
            directory: directory.to_owned(),
            history,
            history_files: files.clone(),
            others_never_signed: flags.others_never_signed,
        })
    }

    pub(in crate::command) fn validators(&self) -> impl Iterator<Item = GroupKey> {
        self.keys.validators()
    }

    /// Checks that the history is for this network and these keys, and that the cluster's slashing protection will cover all of it.
    fn check_history(&self, node: &OpenedNode<'_>) -> anyhow::Result<()> {
        let chain = node.chain()?;
        let Some(mut history) = self.history.clone() else { return Ok(()) };
        let owner = Owner {
            genesis_validators_root: chain.spec.genesis.genesis_validators_root,
            lock_hash: node.lock().lock_hash,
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

pub(in crate::command) fn draft(
    node: &OpenedNode<'_>,
    opened: OpenedKeys,
    addresses: Addresses,
) -> anyhow::Result<Draft> {
    let (keys, present) = (Vec::from_iter(opened.validators()), node.positions());
    if keys.iter().all(|key| present.contains_key(key)) {
        return Ok(Draft::Unchanged("Nothing to import: these validators are already in the cluster."));
    }

    let on_chain = look_up(node, &keys)?;
    opened.check_history(node)?;

    let mut fee_recipients = BTreeMap::new();
    let mut validators = Vec::new();
    for public_key in keys {
        // If the flag contradicts the chain, the check of the suggestion says so.
        let withdrawal = addresses.withdrawal.or(on_chain[&public_key].withdrawal).with_context(|| {
            format!("{public_key} has no withdrawal address on chain, so set --withdrawal-address to the one it will get")
        })?;
        let fee_recipient = match fee_recipients.get(&withdrawal) {
            Some(known) => *known,
            None => {
                with_default_addresses(node, 1, Addresses { withdrawal: Some(withdrawal), ..addresses })?
                    .fee_recipient
            }
        };

        fee_recipients.insert(withdrawal, fee_recipient);
        validators.push(ImportedValidator { public_key, fee_recipient, withdrawal });
    }

    let new_recipients = validators.iter().map(|validator| (validator.public_key.0, validator.fee_recipient));
    let replaced = fee_settings::replaced(&opened.directory, new_recipients);

    let import = Import { dealer: node.me().0, timestamp: unix_now(), validators };
    Ok(Draft::of(Content::ImportValidators(import.clone()), move |node, content| {
        let mut review = review(node, content, &import, Some(opened.keys))?;
        review.warnings.extend(replaced);
        Ok(review)
    }))
}

/// `keys` is set if this operator is suggesting the import now.
pub(super) fn review(
    node: &OpenedNode<'_>,
    content: &Content,
    import: &Import,
    keys: Option<FullKeys>,
) -> anyhow::Result<Review> {
    ceremony::require_bls(node)?;
    let lock = node.lock();
    let on_chain = look_up(node, &Vec::from_iter(import.keys()))?;
    let (mut lines, mut warnings) = describe(import, &on_chain, node.roster())?;

    let before = lock.validators.len();
    lines.insert(0, format!("validators: {before} → {}", before + import.validators.len()));
    warnings.extend(burn::validator_warnings(
        lock.definition.fork_version,
        &setup::suggestion::imported_addresses(import),
    ));

    let when = format!(
        "The doppelganger check for these validators begins {} after the last approval. They miss their duties until they have been \
         offline for two more epochs.",
        ceremony::notice_period(node)
    );
    let (notes, in_fleet) = (vec![when, NEVER_RUN_THE_ORIGINALS.to_owned()], InFleet::of_lines(&lines));
    let mut review = Review { lines, notes, warnings, word: Some("import"), in_fleet, ..Review::default() };
    ceremony::add_joint_restart(&mut review, node, content)?;

    if import.dealer == node.me().0 {
        let passphrase = keystore_passphrase(node)?;
        match keys {
            Some(keys) => review.keys_to_import = Some((keys, passphrase)),
            None => require_stored_keys(node, import, passphrase.as_ref())?,
        }
        review.notes.push(KEYS_STAY_ON_DISK.to_owned());
    }
    Ok(review)
}

/// Returns the passphrase of the node's keystores, if they need one. Only then is the running node sure to know it.
fn keystore_passphrase(node: &OpenedNode<'_>) -> anyhow::Result<Option<Passphrase>> {
    let (keystores, _) = KeystoreDirectory::read(&ceremony::paths(node).keystores, None)?;
    let (_, without_password) = keystores.own_passwords();

    let sources = node.settings.signing.sources(&node.settings.node, node.lock())?;
    Ok(sources.passphrase.filter(|_| without_password > 0))
}

fn require_stored_keys(
    node: &OpenedNode<'_>,
    import: &Import,
    passphrase: Option<&Passphrase>,
) -> anyhow::Result<()> {
    const WHY: &str = "this node is to split the keys, but does not have them";
    const HELP: &str = "Decline or retract the suggestion, then suggest the import again";

    let stored = store::keys_to_import::read(&node.data(), passphrase).context(WHY).help(HELP)?;
    let stored: BTreeSet<GroupKey> = stored.validators().collect();
    ensure!(import.keys().all(|key| stored.contains(&key)), Explanation::new(WHY).help(HELP));
    Ok(())
}

/// Looks the validators up on this operator's own beacon nodes. Fails unless each has duties now or later.
fn look_up(node: &OpenedNode<'_>, keys: &[GroupKey]) -> anyhow::Result<BTreeMap<GroupKey, OnChain>> {
    let found = node.changes.runtime.block_on(node.chain()?.others(keys.iter().copied()))?;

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
fn describe(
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
pub(in crate::command) fn present_and_expected(node: &OpenedNode<'_>) -> BTreeSet<GroupKey> {
    let mut keys: BTreeSet<_> = node.positions().into_keys().collect();

    for entry in node.changes.pool().entries() {
        if let Content::ImportValidators(import) = entry.content()
            && matches!(entry.state(unix_now()), State::Open | State::Agreed | State::Done)
        {
            keys.extend(import.keys());
        }
    }
    keys
}
