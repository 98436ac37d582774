//! The approval flow for a suggested change. The command verifies the change, shows it, and prompts for confirmation. It then signs and
//! stores the approval.

mod confirmation;
mod moves;
mod readiness;
pub(super) mod summary;
mod texts;

use anyhow::{Context, bail, ensure};
use cluster::GroupKey;
use cluster::Roster;
use custody::{Consent, EnvelopeKey, FullKeys, Passphrase};
use diagnosis::lido;
use error_help::Explanation;
use eth::{SignatureBytes, Spec, ValidatorRegistration};
use reconfiguration::exit_record::Holder;
use reconfiguration::{Content, Entry, NewValidators, SignedMessage};
use setup::suggestion::warnings::{conflicts, signed_exits};
use signer::ShareSigner;
use staking::burn;
use staking::chain_view::ChainView;
use store::clock::unix_now;
use store::exits::ExitStore;
use store::lock_rotation::RemovedShares;

use self::confirmation::prompt_for_confirmation;
pub(in crate::command) use self::confirmation::{print_for_decision, warn_if_short};
use self::readiness::require_ready_for_ceremony;
use self::texts::describe_group;
pub(super) use self::texts::{describe_next_steps, describe_notice_period};
use super::outcome::Outcome;
use super::pending_changes::PendingChanges;
use super::{builders, import, screen};
use crate::arguments::Approver;
use crate::command::fee_recipient::{Change, Fees, Review};
use crate::command::{exit, partials};
use crate::errors::Help;
use crate::terminal;

/// The number of leading hex digits of an ID that safely identify a suggested cluster change. An attacker cannot compute a second change
/// whose hash starts with the same digits.
pub(in crate::command) const SAFE_DIGITS: usize = 32;

/// A suggested cluster change, such as a new fee recipient or operator, that this node has checked and can execute. Includes the text to
/// show to the operator.
#[derive(Default)]
pub(super) struct CheckedChange {
    roster: Roster,
    /// The lines that describe the change to the operator. The lines about joining and departing operators are not stored here, but are
    /// added when the change is displayed.
    lines: Vec<String>,
    /// For a change of fees, one pair per affected validator: its current registration and its new registration.
    fee_changes: Vec<(ValidatorRegistration, ValidatorRegistration)>,
    notes: Vec<String>,
    warnings: Vec<String>,
    /// Whether the change lets someone reconstruct the validators' full private keys. There are three such cases:
    ///
    /// - The threshold drops to 1.
    /// - The departing operators together hold enough old key shares to reach the old threshold.
    /// - The threshold rises from 1, so each old share is still a full key.
    exposes_whole_keys: bool,
    /// Whether the change removes a validator that may still have duties.
    strands_validators: bool,
    keys_to_import: Option<(FullKeys, Option<Passphrase>)>,
    /// Signs with this node's key shares if the cluster change needs new builder registrations or voluntary exits. `None` for other
    /// changes.
    signer: Option<ShareSigner>,
    spec: Option<Spec>,
}

/// A suggested cluster change that waits for the operator's confirmation. It has already passed this node's checks.
pub(in crate::command) struct CheckedSuggestion<'a> {
    pub(super) pending_changes: PendingChanges<'a>,
    pub(super) entry: Entry,
    /// The signed message that suggests this cluster change, if it is new and still has to be stored. `None` if it is already stored.
    pub(super) new: Option<SignedMessage>,
    pub(super) checked: CheckedChange,
}

impl CheckedSuggestion<'_> {
    /// Returns the verification code for a change that adds an operator, or `None` if nobody joins. The existing operators compare it with
    /// the code that the invited operator sees. If the codes match, nobody else has used that operator's invitation.
    pub(in crate::command) fn number(&self) -> Option<String> {
        screen::number(&self.pending_changes.lock, &self.entry)
    }

    /// Returns the word that the operator must type to approve this cluster change. It is usually `yes`, but a risky change has its own
    /// word, such as `exit`, so that nobody approves it out of habit.
    pub(in crate::command) fn word(&self) -> &'static str {
        self.checked.word(self.entry.content())
    }

    /// Signs and stores this operator's approval of the suggested cluster change. The caller must have obtained the operator's
    /// confirmation.
    pub(in crate::command) fn commit(mut self) -> anyhow::Result<reconfiguration::Id> {
        self.checked.sign_and_store(&mut self.pending_changes, &self.entry, self.new)?;
        self.pending_changes.warn_unless_running();
        Ok(self.entry.id)
    }
}

/// The flags that confirm a cluster change without a prompt: `--yes`, and `--number` for the verification code.
#[derive(Clone, Copy, Default)]
pub(super) struct ConsentFlags<'a> {
    pub(super) yes: bool,
    pub(super) number: Option<&'a str>,
}

/// Fetches the state of the chain from this operator's own beacon nodes.
pub(super) fn chain(pending_changes: &PendingChanges<'_>, approver: &Approver) -> anyhow::Result<ChainView> {
    let endpoints = approver.beacon.endpoints();
    // Without `--beacon-node`, the URLs come from the settings that the node saves whenever it starts.
    ensure!(!endpoints.urls.is_empty(), texts::NO_SAVED_BEACON_NODE);
    let data = pending_changes.node.data();
    let fetch = ChainView::fetch(endpoints, &pending_changes.lock, &data);
    Ok(pending_changes.runtime.block_on(terminal::waiting_for_chain(fetch))?)
}

impl CheckedChange {
    fn new(pending_changes: &PendingChanges<'_>, approver: &Approver) -> CheckedChange {
        CheckedChange {
            roster: pending_changes.roster(&approver.running).clone(),
            ..CheckedChange::default()
        }
    }

    /// Validates a suggested cluster change of any kind, and collects the notes and warnings that the operator must see before approving
    /// it.
    pub(super) fn of(
        pending_changes: &PendingChanges<'_>,
        approver: &Approver,
        content: &Content,
    ) -> anyhow::Result<CheckedChange> {
        match content {
            Content::Fees { .. } => {
                let change =
                    Change { messages: content.registrations(&pending_changes.lock), ..Change::default() };
                // The new fee recipient comes from the suggestion. This operator has not typed that address.
                let is_address_typed = false;
                let review = Fees::read(pending_changes.node, &pending_changes.lock)?
                    .review(&change, is_address_typed)?;
                CheckedChange::of_fees(pending_changes, approver, content, review)
            }
            Content::Exit { .. } => {
                CheckedChange::of_exits(pending_changes, approver, content, chain(pending_changes, approver)?)
            }
            Content::ExitFiles { .. } => CheckedChange::of_exit_files(
                pending_changes,
                approver,
                content,
                chain(pending_changes, approver)?,
            ),
            Content::Builders(list) => {
                let builders::Review { lines, notes, warnings } =
                    builders::review(&pending_changes.builders(), list)?;
                Ok(CheckedChange { lines, notes, warnings, ..CheckedChange::new(pending_changes, approver) })
            }
            Content::RemoveValidators(_) => CheckedChange::of_removal(
                pending_changes,
                approver,
                content,
                &chain(pending_changes, approver)?,
            ),
            Content::ImportValidators(import) => {
                let keys: Vec<_> = import.keys().collect();
                let on_chain = import::look_up(pending_changes, &chain(pending_changes, approver)?, &keys)?;
                CheckedChange::of_import(pending_changes, approver, (content, import), &on_chain, None)
            }
            // All other changes add validators or replace the key shares, and so need a key ceremony.
            _ => CheckedChange::of_ceremony(pending_changes, approver, content),
        }
    }

    /// Prepares a change of fee recipient or gas limit for the operator's approval, using the description and warnings in the `Review`
    /// argument. Such a change needs newly signed builder registrations, so this also loads the signer for this node's key shares.
    pub(super) fn of_fees(
        pending_changes: &PendingChanges<'_>,
        approver: &Approver,
        content: &Content,
        Review { text, warnings, pairs, .. }: Review,
    ) -> anyhow::Result<CheckedChange> {
        let keys: Vec<_> = content
            .registrations(&pending_changes.lock)
            .iter()
            .map(|registration| GroupKey(registration.pubkey))
            .collect();
        let signer = Some(signer(pending_changes, approver, &keys)?);
        Ok(CheckedChange {
            lines: vec![text],
            fee_changes: pairs,
            warnings,
            signer,
            ..CheckedChange::new(pending_changes, approver)
        })
    }

    /// Prepares a suggested exit of validators for the operator's approval. Checks the voluntary exits against the chain, and loads the
    /// keystores or remote signers that will sign them with this node's key shares.
    pub(super) fn of_exits(
        pending_changes: &PendingChanges<'_>,
        approver: &Approver,
        content: &Content,
        chain: ChainView,
    ) -> anyhow::Result<CheckedChange> {
        let exits = content.exits(&pending_changes.lock);
        let warnings = exit::compare(&exits, &chain)?;
        let keys: Vec<_> = exits.iter().map(|(key, _)| *key).collect();
        let signer = Some(signer(pending_changes, approver, &keys)?);
        let lines = vec![pending_changes.runtime.block_on(exit::consequences(&exits, &chain))];
        Ok(CheckedChange {
            lines,
            warnings,
            signer,
            spec: Some(chain.spec),
            ..CheckedChange::new(pending_changes, approver)
        })
    }

    /// Checks an operator's request for exit files: pre-signed voluntary exits that are not broadcast now, and that only the requesting
    /// operator receives. Also loads the keystores or remote signers that will sign them with this node's key shares.
    pub(super) fn of_exit_files(
        pending_changes: &PendingChanges<'_>,
        approver: &Approver,
        content: &Content,
        chain: ChainView,
    ) -> anyhow::Result<CheckedChange> {
        let exits = content.exits_to_sign(&pending_changes.lock);
        exit::require_indices(&exits, &chain)?;
        let keys: Vec<_> = exits.iter().map(|(key, _)| *key).collect();
        let signer = Some(signer(pending_changes, approver, &keys)?);
        let lines = exits.iter().map(|(key, exit)| format!("  {}  {key}", exit.validator_index)).collect();
        let notes = [
            "Nothing is broadcast now. Only the author receives a signed exit file for each of these validators.",
            "ANYONE WITH AN EXIT FILE CAN EXIT THAT VALIDATOR AT ANY TIME, without the cluster. The stake then goes to the withdrawal \
             address.",
            "An exit file cannot be revoked. It stays valid through every cluster change, even after the author has left.",
            "Confirm this suggestion with its author outside Phalanx before you approve.",
        ];
        Ok(CheckedChange {
            lines,
            notes: notes.map(str::to_owned).into(),
            signer,
            spec: Some(chain.spec),
            ..CheckedChange::new(pending_changes, approver)
        })
    }

    /// Checks a cluster change that needs a key ceremony, such as a resharing, and describes its consequences for the operator. Fails if
    /// the change is invalid, or if this node has to take part but is not ready.
    fn of_ceremony(
        pending_changes: &PendingChanges<'_>,
        approver: &Approver,
        content: &Content,
    ) -> anyhow::Result<CheckedChange> {
        let me = pending_changes.pool().me();
        let needed_approvals = content.check(&pending_changes.lock, unix_now())?;
        // A ceremony needs the approval of exactly those operators who contribute key shares to it.
        let is_participant = needed_approvals.operators.contains(&me);
        if is_participant {
            require_ready_for_ceremony(pending_changes, approver)
                .context("this node cannot take part in the key ceremony")?;
        }
        let mut checked = CheckedChange::new(pending_changes, approver);
        if let Content::Validators(groups) = content {
            checked.describe_new_validators(pending_changes, groups)?;
        } else {
            checked.describe_new_shares(pending_changes, content)?;
        }
        checked.warnings.extend(setup::suggestion::restarts_below_threshold(&pending_changes.lock, content));
        checked.notes.push(texts::NODE_LEAVES_ITS_SANDBOX.to_owned());
        let last_note =
            if content.removes(me) { texts::NODE_WILL_STOP } else { texts::NEW_KEYSTORES_AND_BACKUP_NEEDED };
        checked.notes.push(last_note.to_owned());
        Ok(checked)
    }

    /// Fills in the description, warnings and notes that the operator sees before approving a change that adds validators.
    fn describe_new_validators(
        &mut self,
        pending_changes: &PendingChanges<'_>,
        groups: &[NewValidators],
    ) -> anyhow::Result<()> {
        let addresses = setup::suggestion::new_addresses(groups);
        self.warnings = burn::check_validators(pending_changes.lock.definition.fork_version, &addresses)?;
        let added: usize = groups.iter().map(|group| group.count as usize).sum();
        let before = pending_changes.lock.validators.len();
        self.lines.push(format!("validators: {before} → {}", before + added));
        self.lines.extend(groups.iter().map(describe_group));
        self.warnings.extend(setup::suggestion::unknown_withdrawal_addresses(&pending_changes.lock, groups));
        let me = Holder::Operator(pending_changes.key.public_key());
        let exit_file_record = exit::record::read(pending_changes.node);
        let holds_exit_files = !exit_file_record.validators_of(me).is_empty();
        if holds_exit_files {
            self.notes.push(
                "You hold exit files. Run `phalanx suggest exit-files` again after the deposits to get files for the new \
                 validators."
                    .to_owned(),
            );
        }
        self.notes
            .push("The nodes will generate the keys, then restart one at a time, an epoch apart.".to_owned());
        let withdrawals = groups.iter().map(|group| group.withdrawal);
        if !withdrawals.clone().all(lido::is_vault) {
            self.notes.push("Do not deposit until `phalanx deposit check` tells you to.".to_owned());
        }
        self.notes.extend(lido::deposit_warning(withdrawals).map(str::to_owned));
        Ok(())
    }

    /// Adds the warnings and notes for a change that replaces the key shares.
    fn describe_new_shares(
        &mut self,
        pending_changes: &PendingChanges<'_>,
        content: &Content,
    ) -> anyhow::Result<()> {
        let lock = &pending_changes.lock;
        let after =
            content.new_definition(lock)?.context("this change does not produce a new cluster lock")?;
        let whole_key_warnings = screen::whole_keys(&lock.definition, &after, &self.roster);
        self.exposes_whole_keys = !whole_key_warnings.is_empty();
        self.warnings = whole_key_warnings;
        // If the change lowers the threshold, the partial exits are dropped. Keeping them could complete an exit with fewer signatures than
        // its signers expected.
        let keeps_partial_exits =
            reconfiguration::switch::carries_exits(lock.definition.threshold, after.threshold);
        if !keeps_partial_exits {
            self.notes.push(texts::PARTIAL_EXITS_ARE_DROPPED.to_owned());
        }

        let me = pending_changes.pool().me();
        let partial_exits = ExitStore::partial(&pending_changes.node.data());
        if !content.removes(me) {
            partial_exits.require_readable()?;
        }
        let record = exit::record::read(pending_changes.node);
        self.warnings
            .extend(signed_exits(lock, content, &self.roster, me, &record, || partial_exits.by_validator()));

        if !RemovedShares::all(&pending_changes.node.data())?.is_empty() {
            self.warnings.push(texts::REMOVED_SHARES_STAY.to_owned());
        }

        if matches!(content, Content::NewShares) {
            let caveat = "Resharing does not protect against a stolen disk or backup. If one has been stolen, run `phalanx suggest \
                replace-operator`.";
            self.notes.push(caveat.to_owned());
        }
        let delay = describe_notice_period(pending_changes);
        self.notes.push(format!(
            "The nodes will generate new key shares, which take effect {delay} later. The old key shares are kept until the new ones \
             are safe."
        ));
        Ok(())
    }

    /// Returns three paragraphs for the operator: the description of the change, the notes on its consequences, and the warnings.
    fn paragraphs(&self, pending_changes: &PendingChanges<'_>, entry: &Entry) -> anyhow::Result<[String; 3]> {
        let lock = &pending_changes.lock;
        let content = entry.content();
        let mut lines = self.lines.clone();
        let mut warnings = self.warnings.clone();
        // Adding or removing validators also makes a new definition, but leaves the operators as they are.
        let may_change_operators = !matches!(
            content,
            Content::Validators(_) | Content::ImportValidators(_) | Content::RemoveValidators(_)
        );
        if let Some(new_definition) = content.new_definition(lock)?
            && may_change_operators
        {
            lines.extend(screen::operators(lock, content, &new_definition, &self.roster));
            warnings.extend(screen::lost_margin(&lock.definition, &new_definition));
        }
        warnings.extend(conflicts(pending_changes.pool(), entry, &self.roster, unix_now()));
        warnings.iter().for_each(|warning| crate::json::add_warning(warning));
        let warnings: Vec<_> = warnings.iter().map(|warning| format!("warning: {warning}")).collect();
        Ok([lines.join("\n"), self.notes.join("\n"), warnings.join("\n")])
    }

    /// Prints the full description of a suggested change. `will_prompt` is true if a confirmation prompt follows.
    ///
    /// If the change adds an operator, also prints and returns the verification code. The operators compare this code to detect a misused
    /// invitation.
    pub(super) fn show(
        &self,
        pending_changes: &PendingChanges<'_>,
        entry: &Entry,
        will_prompt: bool,
    ) -> anyhow::Result<Option<String>> {
        let number = screen::number(&pending_changes.lock, entry);
        let mut parts = vec![screen::head(pending_changes.pool(), entry, &self.roster)];
        parts.extend(self.paragraphs(pending_changes, entry)?);
        parts.extend(number.as_deref().map(screen::comparison));
        parts.retain(|part| !part.is_empty());
        print_for_decision(&parts.join("\n\n"), will_prompt)?;
        Ok(number)
    }

    /// Shows the suggestion, prompts for confirmation, and stores the approval.
    ///
    /// `new_suggestion` is `Some` if the operator is making the suggestion right now. It holds the signed suggestion, which is not on disk
    /// yet.
    pub(super) fn approve(
        self,
        pending_changes: &mut PendingChanges<'_>,
        (entry, new_suggestion): (&Entry, Option<SignedMessage>),
        responses: ConsentFlags<'_>,
    ) -> anyhow::Result<()> {
        let will_prompt = !responses.yes;
        let verification_number = self.show(pending_changes, entry, will_prompt)?;
        let needs_our_approval = entry.needed.operators.contains(&pending_changes.pool().me());
        let word_to_type = self.word(entry.content());
        let confirmation = prompt_for_confirmation(
            word_to_type,
            verification_number.as_deref(),
            responses,
            needs_our_approval,
        );
        if let Err(error) = confirmation {
            let is_already_on_disk = new_suggestion.is_none();
            if is_already_on_disk && error.is::<terminal::Declined>() {
                // The operator has answered no at the prompt. That does not close a stored suggestion, so explain how to close it.
                let verb = if entry.author == pending_changes.pool().me() { "retract" } else { "decline" };
                bail!(
                    Explanation::new("not approved; the suggestion is still open")
                        .help(format!("To close it, run `phalanx {verb} {}`", entry.id))
                );
            }
            return Err(error);
        }
        self.sign_and_store(pending_changes, entry, new_suggestion)?;
        let updated_entry =
            pending_changes.pool().entry(entry.id).context("the suggestion no longer exists")?;
        let (outcome, done) = if needs_our_approval {
            (Outcome::Approved, "You have approved this change.")
        } else {
            (Outcome::Suggested, "Suggestion created. It does not need your approval.")
        };
        outcome.report(pending_changes, entry.id);
        terminal::say(&format!("\n{done} {}", describe_next_steps(pending_changes, updated_entry)))?;
        pending_changes.warn_unless_running();
        Ok(())
    }

    /// Signs and stores this operator's approval of the cluster change in `entry`, with the partial signatures for any exits or builder
    /// registrations in the change. Call this only after the operator has confirmed the change. No approval is stored if the operator has
    /// no say in this change.
    ///
    /// If the operator is also the one proposing the change, pass the signed proposal as `new_suggestion`. The proposal is then stored too.
    fn sign_and_store(
        &self,
        pending_changes: &mut PendingChanges<'_>,
        entry: &Entry,
        new_suggestion: Option<SignedMessage>,
    ) -> anyhow::Result<()> {
        let needs_our_approval = entry.needed.operators.contains(&pending_changes.pool().me());
        let signatures = self.sign(pending_changes, entry.content())?;
        // Lock the directory of suggestions, so that the node decides nothing meanwhile.
        let directory_lock = pending_changes.claim()?;
        let now = unix_now();
        // Add the suggestion and the approval to the in-memory suggestion pool first, which validates them. Only then write them to disk.
        let pool = &mut pending_changes.stored.pool;
        if let Some(suggestion) = &new_suggestion {
            pool.take(suggestion.clone(), now).context("cannot suggest this change")?;
        }
        let approval = if needs_our_approval {
            Some(pool.approve(entry.id, now).context("cannot approve this suggestion")?)
        } else {
            None
        };
        if let Some((keys, passphrase)) = &self.keys_to_import {
            store::keys_to_import::write(&pending_changes.node.data(), keys, passphrase.as_ref())?;
        }
        if let Some(suggestion) = new_suggestion {
            pending_changes.stored.store(&suggestion)?;
        }
        if let Some(approval) = approval {
            pending_changes.stored.store_approval(&approval, &signatures)?;
            // The change may include validator exits. An earlier `exit drop` may have left notes that forbid those exits, so delete the
            // notes.
            let partial_exits = ExitStore::partial(&pending_changes.node.data());
            for (key, exit) in entry.content().exits(&pending_changes.lock) {
                partial_exits.want_again(&key, exit.epoch);
            }
        }
        drop(directory_lock);
        Ok(())
    }

    /// Returns the word that the operator must type to approve. A risky change needs its own word, so that nobody approves it by typing
    /// "yes" out of habit.
    fn word(&self, content: &Content) -> &'static str {
        match content {
            Content::Exit { .. } => "exit",
            Content::ExitFiles { .. } => "exit files",
            Content::Builders(list) if list.builders.iter().any(|builder| builder.trusted_gwei > 0) => {
                "trust"
            }
            Content::ImportValidators(_) => "import",
            _ if self.strands_validators => "remove",
            _ if self.exposes_whole_keys => "whole keys",
            _ => "yes",
        }
    }

    /// Signs the voluntary exits or validator registrations in a cluster change with this node's key shares.
    ///
    /// One kind of change gives the operator who suggested it pre-signed exits to keep (exit files). For that kind, the signatures are
    /// encrypted so that only that operator can read them.
    fn sign(
        &self,
        pending_changes: &PendingChanges<'_>,
        content: &Content,
    ) -> anyhow::Result<Vec<SignatureBytes>> {
        let PendingChanges { lock, runtime, .. } = pending_changes;
        // `signer` is set only for exits and fee changes, and `spec` only for exits.
        let signatures = match (&self.signer, &self.spec) {
            // Exits or exit files.
            (Some(signer), Some(spec)) => {
                let exits_to_sign = content.exits_to_sign(lock);
                runtime.block_on(signer.exits(&Consent::given_by_operator(&exits_to_sign), spec))?
            }
            // A change of fees.
            (Some(signer), None) => {
                let registrations = content.registrations(lock);
                runtime.block_on(signer.registrations(&Consent::given_by_operator(&registrations)))?
            }
            // Any other change needs no signatures of key shares.
            (None, _) => Vec::new(),
        };
        // For exit files, encrypt the signatures to the suggestion's author, so that not even our own node can read them.
        let Some(author_key) = content.recipient() else { return Ok(signatures) };
        EnvelopeKey::seal(author_key, &signatures)
            .context("the suggestion contains an invalid encryption key")
            .help("decline the suggestion")
    }
}

/// Opens the signer for these validators, and checks that it holds this node's own shares. Peers attribute the signatures to this node's
/// share number, so other shares would produce invalid signatures.
fn signer(
    pending_changes: &PendingChanges<'_>,
    approver: &Approver,
    keys: &[GroupKey],
) -> anyhow::Result<ShareSigner> {
    let signer = pending_changes.runtime.block_on(partials::signer(
        pending_changes.node,
        &approver.signing,
        &pending_changes.lock,
        keys,
    ))?;
    ensure!(
        signer.index() == pending_changes.lock.share_index(&pending_changes.key.public_key())?,
        Explanation::new(format!(
            "these key shares belong to {}, not to this node",
            cluster::OperatorName::of_share(signer.index().number())
        ))
        .help("set this node's keystore directory with --validator-keys-dir")
    );
    Ok(signer)
}
