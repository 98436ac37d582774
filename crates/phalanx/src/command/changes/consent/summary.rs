//! Summarises a suggested cluster change for an operator who approves it in several clusters at once. Equivalent changes must read
//! identically in every cluster, so the text avoids keys, ports and operator positions.

use std::collections::BTreeMap;

use cluster::{Definition, shown_address};
use qbft::PeerIndex;
use reconfiguration::Content;

use super::CheckedSuggestion;
use crate::command::changes::screen;
use crate::command::fee_recipient::has_several_new_recipients;

/// The summary of one suggested cluster change. `phalanx fleet` shows it when the operator approves changes in several clusters at once.
pub(in crate::command) struct Summary {
    /// A short description of the type of cluster change, such as "exit validators" or "replace an operator".
    pub(in crate::command) kind: &'static str,
    pub(in crate::command) consequences: Vec<Consequence>,
}

/// One effect of a suggested cluster change, such as a new fee recipient, as shown to the operator who approves it.
pub(in crate::command) struct Consequence {
    pub(in crate::command) meaning: String,
    /// The number of affected validators, if the effect applies to only some of them.
    pub(in crate::command) validators: Option<usize>,
}

impl Consequence {
    fn of_cluster(meaning: String) -> Consequence {
        Consequence { meaning, validators: None }
    }

    fn of_validators((meaning, validators): (String, usize)) -> Consequence {
        Consequence { meaning, validators: Some(validators) }
    }
}

impl CheckedSuggestion<'_> {
    pub(in crate::command) fn summary(&self) -> anyhow::Result<Summary> {
        let roster = &self.checked.roster;
        let lock = &self.pending_changes.lock;
        let content = self.entry.content();
        let mut consequences = Vec::new();
        if self.new.is_none() {
            let author = roster.person(self.entry.author.0.into());
            consequences.push(Consequence::of_cluster(format!("suggested by {author}")));
        }
        consequences.extend(self.for_validators().into_iter().map(Consequence::of_validators));

        let mut lines = Vec::new();
        let mut warnings = self.checked.warnings.clone();
        match content {
            // The list of builders is the same everywhere, and each exit, import or removal has to be read.
            Content::Builders(_)
            | Content::Exit { .. }
            | Content::ImportValidators(_)
            | Content::RemoveValidators(_) => lines.extend(self.checked.lines.clone()),
            // The operator has to see which validators they are, unless all of the cluster's get the same fees.
            Content::Fees { .. }
                if content.validator_positions().len() < lock.validators.len()
                    || has_several_new_recipients(&self.checked.fee_changes) =>
            {
                lines.extend(self.checked.lines.clone());
            }
            Content::Fees { .. } | Content::ExitFiles { .. } | Content::Validators(_) => {}
            _ => {
                if let Some(after) = content.new_definition(lock)? {
                    lines.extend(self.for_operators(&after));
                    warnings.extend(screen::lost_margin(&lock.definition, &after));
                }
            }
        }
        lines.extend(self.checked.notes.clone());
        let pool = self.pending_changes.pool();
        warnings.extend(setup::suggestion::warnings::conflicts(
            pool,
            &self.entry,
            roster,
            store::clock::unix_now(),
        ));
        warnings.iter().for_each(|warning| crate::json::add_warning(warning));
        lines.extend(warnings.iter().map(|warning| format!("warning: {}", roster.by_person(warning))));
        consequences.extend(lines.into_iter().map(Consequence::of_cluster));
        Ok(Summary { kind: content.action(), consequences })
    }

    /// Describes each effect that the suggested cluster change has on validators, such as a new gas limit. Maps each description to the
    /// number of validators affected.
    fn for_validators(&self) -> BTreeMap<String, usize> {
        let mut counts: BTreeMap<String, usize> = BTreeMap::new();
        let mut add = |meaning: String, validators: usize| *counts.entry(meaning).or_default() += validators;
        for (old, new) in &self.checked.fee_changes {
            if old.fee_recipient != new.fee_recipient {
                add(format!("the fee recipient changes to {}", shown_address(new.fee_recipient)), 1);
            }
            if old.gas_limit != new.gas_limit {
                add(format!("the gas limit changes to {}", new.gas_limit), 1);
            }
        }
        match self.entry.content() {
            Content::ExitFiles { validators, .. } => {
                add("the author receives exit files".to_owned(), validators.len())
            }
            Content::Validators(groups) => {
                for group in groups {
                    let added = group.count as usize;
                    add(
                        format!("new validators use fee recipient {}", shown_address(group.fee_recipient)),
                        added,
                    );
                    add(
                        format!("new validators use withdrawal address {}", shown_address(group.withdrawal)),
                        added,
                    );
                }
            }
            _ => {}
        }
        counts
    }

    /// Describes which operators leave and join, and how that changes the threshold.
    fn for_operators(&self, after: &Definition) -> Vec<String> {
        let lock = &self.pending_changes.lock;
        let content = self.entry.content();
        let mut lines = Vec::new();
        for position in (0..=u8::MAX).take(lock.definition.operators.len()) {
            if content.removes(PeerIndex(position)) {
                lines.push(format!("{} leaves", self.checked.roster.person(position.into())));
            }
        }
        for (_, newcomer) in content.newcomers(lock) {
            let mut hosts: Vec<&str> =
                newcomer.addresses.iter().map(|address| without_port(address)).collect();
            hosts.dedup();
            if hosts.is_empty() {
                lines.push("a new operator joins, with no open port".to_owned());
            } else {
                lines.push(format!("a new operator joins from {}", hosts.join(", ")));
            }
        }
        lines.extend(screen::signers(&lock.definition, after));
        lines
    }
}

fn without_port(address: &str) -> &str {
    if address.starts_with('/') {
        return address.split('/').nth(2).unwrap_or(address);
    }
    address.rsplit_once(':').map_or(address, |(host, _port)| host)
}
