//! The approval of a reviewed change: the command shows it, prompts for confirmation, and then signs and stores the approval.

mod confirmation;
pub(super) mod summary;
mod texts;

use anyhow::{Context, bail};
use error_help::Explanation;
use reconfiguration::{Entry, Id, SignedMessage};
use setup::suggestion::warnings::conflicts;
use store::clock::unix_now;
use store::exits::ExitStore;

use self::confirmation::prompt_for_confirmation;
pub(in crate::command) use self::confirmation::{print_for_decision, warn_if_short};
pub(super) use self::texts::describe_next_steps;
use super::node::OpenedNode;
use super::outcome::Outcome;
use super::review::Review;
use super::{kinds, screen};
use crate::terminal;

/// The number of leading hex digits of an ID that safely identify a suggested cluster change. An attacker cannot compute a second change
/// whose hash starts with the same digits.
pub(in crate::command) const SAFE_DIGITS: usize = 32;

/// A suggested change that has passed this node's checks, and waits for the operator's confirmation.
pub(in crate::command) struct CheckedSuggestion<'a> {
    pub(super) node: OpenedNode<'a>,
    pub(super) entry: Entry,
    /// The signed suggestion, if the operator is making it now and it is not stored yet.
    pub(super) new: Option<SignedMessage>,
    pub(super) review: Review,
}

/// The flags that confirm a cluster change without a prompt: `--yes`, and `--number` for the verification code.
#[derive(Clone, Copy, Default)]
pub(super) struct ConsentFlags<'a> {
    pub(super) yes: bool,
    pub(super) number: Option<&'a str>,
}

impl<'a> CheckedSuggestion<'a> {
    /// Checks that this operator may approve a stored suggestion, and reviews it.
    pub(super) fn of(node: OpenedNode<'a>, entry: Entry) -> anyhow::Result<CheckedSuggestion<'a>> {
        let id = entry.id;
        node.changes.require_current_lock_for(entry.content())?;
        node.changes.pool().check_approval(id, unix_now()).with_context(|| format!("cannot approve {id}"))?;

        Ok(CheckedSuggestion { review: kinds::review(&node, entry.content())?, node, entry, new: None })
    }

    /// Returns the verification code if an operator joins. If all operators see the same one, nobody else has used the invitation.
    pub(in crate::command) fn number(&self) -> Option<String> {
        screen::number(self.node.lock(), &self.entry)
    }

    /// Returns the word that the operator types to approve.
    pub(in crate::command) fn word(&self) -> &'static str {
        self.review.word.unwrap_or("yes")
    }

    fn needs_our_approval(&self) -> bool {
        self.entry.needed.operators.contains(&self.node.me())
    }

    /// Returns all warnings, and adds them to the command's JSON.
    fn warnings(&self) -> Vec<String> {
        let mut warnings = self.review.warnings.clone();
        warnings.extend(conflicts(self.node.changes.pool(), &self.entry, self.node.roster(), unix_now()));

        warnings.iter().for_each(|warning| crate::json::add_warning(warning));
        warnings
    }

    /// Prints the full description, and returns the verification code in it. `will_prompt` says that a confirmation prompt follows.
    pub(super) fn show(&self, will_prompt: bool) -> anyhow::Result<Option<String>> {
        let number = self.number();
        let warnings = Vec::from_iter(self.warnings().iter().map(|warning| format!("warning: {warning}")));

        let mut parts = vec![screen::head(self.node.changes.pool(), &self.entry, self.node.roster())];
        parts.extend([&self.review.lines, &self.review.notes, &warnings].map(|lines| lines.join("\n")));
        parts.extend(number.as_deref().map(screen::comparison));
        parts.retain(|part| !part.is_empty());

        print_for_decision(&parts.join("\n\n"), will_prompt)?;
        Ok(number)
    }

    /// Shows the suggestion, prompts for confirmation, and stores the approval.
    pub(super) fn approve(mut self, responses: ConsentFlags<'_>) -> anyhow::Result<Id> {
        let (id, number) = (self.entry.id, self.show(!responses.yes)?);
        if let Err(error) =
            prompt_for_confirmation(self.word(), number.as_deref(), responses, self.needs_our_approval())
        {
            // A "no" at the prompt does not close a stored suggestion.
            if self.new.is_none() && error.is::<terminal::Declined>() {
                let verb = if self.entry.author == self.node.me() { "retract" } else { "decline" };
                bail!(
                    Explanation::new("not approved; the suggestion is still open")
                        .help(format!("To close it, run `phalanx {verb} {id}`"))
                );
            }
            return Err(error);
        }
        self.sign_and_store()?;

        let (outcome, done) = if self.needs_our_approval() {
            (Outcome::Approved, "You have approved this change.")
        } else {
            (Outcome::Suggested, "Suggestion created. It does not need your approval.")
        };
        let changes = &self.node.changes;
        let updated = changes.pool().entry(id).context("the suggestion no longer exists")?;
        outcome.report(changes, id);
        terminal::say(&format!("\n{done} {}", describe_next_steps(changes, updated)))?;
        changes.warn_unless_running();
        Ok(id)
    }

    /// Signs and stores the approval. The caller must have obtained the operator's confirmation.
    pub(in crate::command) fn commit(mut self) -> anyhow::Result<Id> {
        self.sign_and_store()?;
        self.node.changes.warn_unless_running();
        Ok(self.entry.id)
    }

    /// Stores a new suggestion, and the approval with its partial signatures unless the operator has no say in this change.
    fn sign_and_store(&mut self) -> anyhow::Result<()> {
        let (needs_our_approval, data) = (self.needs_our_approval(), self.node.data());
        let changes = &mut self.node.changes;
        let signatures = changes.runtime.block_on(self.review.to_sign.sign())?;

        // The node decides nothing while the directory is claimed. The pool validates the messages before they go to disk.
        let _claim = changes.claim()?;
        let (pool, now) = (&mut changes.stored.pool, unix_now());
        if let Some(suggestion) = &self.new {
            pool.take(suggestion.clone(), now).context("cannot suggest this change")?;
        }
        let approval = needs_our_approval.then(|| pool.approve(self.entry.id, now)).transpose();
        let approval = approval.context("cannot approve this suggestion")?;

        if let Some((keys, passphrase)) = &self.review.keys_to_import {
            store::keys_to_import::write(&data, keys, passphrase.as_ref())?;
        }
        if let Some(terms) = self.review.pq_terms.clone() {
            let terms = threshold_xmss::Terms { id: self.entry.id.0, ..terms };
            custody::pq_keys::CeremonyDirectory::approve(&data.path(store::names::PQ_KEYS), &terms)?;
        }
        if let Some(suggestion) = &self.new {
            changes.stored.store(suggestion)?;
        }
        if let Some(approval) = approval {
            changes.stored.store_approval(&approval, &signatures)?;

            // An earlier `exit drop` may have left notes that forbid these exits.
            let partial_exits = ExitStore::partial(&data);
            for (key, exit) in self.entry.content().exits(&changes.lock) {
                partial_exits.want_again(&key, exit.epoch);
            }
        }
        Ok(())
    }
}
