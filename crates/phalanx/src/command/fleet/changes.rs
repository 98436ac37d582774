//! `phalanx fleet suggest` and `approve`: one review screen and one prompt for many clusters. Each cluster gets the same checks and consent
//! as with the single-cluster commands.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::path::Path;
use std::process::ExitCode;

use anyhow::{Context, bail, ensure};
use cluster::GroupKey;
use cluster::words::count;
use error_help::Explanation;
use reconfiguration::{Content, Id};
use staking::validator_status::Named;

use super::operators::require_unambiguous;
use super::outcome::{Answer, InCluster, Outcome};
use super::{imports, newcomers, rows, screen};
use crate::arguments::values::Operator;
use crate::arguments::{
    Command, FleetChoice, FleetConsent, FleetSuggest, InviteFlags, Suggest, SuggestFlags,
};
use crate::command::changes::exit_files::{self, Next, Progress};
use crate::command::changes::kinds::new_validators::Addresses;
use crate::command::changes::kinds::{builders, exit, fees, import, new_validators, removal, resharing};
use crate::command::changes::{
    self, CheckedSuggestion, Draft, Invited, OpenedNode, Prepared, Summary, fee_table,
};
use crate::fleet::Fleet;
use crate::settings::Settings;
use crate::terminal;

/// A cluster's name, and the settings of this operator's node in it.
type Resolved = (String, anyhow::Result<InviteFlags>);

pub(super) fn suggest(arguments: &FleetSuggest) -> anyhow::Result<ExitCode> {
    match arguments {
        FleetSuggest::FeeRecipient { address, gas_limit, table, consent } => {
            let gas_limit = gas_limit.map(|gas| gas.0);
            let Some(rows) = fee_table::read(table)? else {
                return suggest_in_all(consent, |node| fees::draft(node, &[], *address, gas_limit));
            };

            let keys = rows.iter().map(public_key_in).collect::<anyhow::Result<_>>()?;
            suggest_for(consent, keys, |node, own| {
                let is_own =
                    |row: &fee_table::Row| matches!(row.validator, Named::Key(key) if own.contains(&key));
                fees::draft_table(node, &Vec::from_iter(rows.iter().copied().filter(is_own)), gas_limit)
            })
        }
        FleetSuggest::Builders { list, consent } => {
            suggest_in_all(consent, |node| Ok(builders::draft(node, list)))
        }
        FleetSuggest::Exit { validators, consent, .. } => suggest_for_named(consent, validators, exit::draft),
        FleetSuggest::RemoveValidators { validators, consent, .. } => {
            suggest_for_named(consent, validators, removal::draft)
        }
        FleetSuggest::ExitFiles { directory, consent } => {
            let (clusters, mut earlier) = (resolve(&consent.choice)?, EarlierWork::default());
            let examined = examine(&clusters, |name, flags| {
                Ok(earlier.note_exit_files(name, exit_files::collect_or_draft(flags, directory, &[])?))
            });
            finish(consent, earlier, examined)
        }
        FleetSuggest::Validators { count, withdrawal_address, fee_recipient_address, existing, consent } => {
            let addresses =
                Addresses { withdrawal: *withdrawal_address, fee_recipient: *fee_recipient_address };
            if let Some(count) = *count {
                return suggest_in_all(consent, |node| new_validators::draft(node, count, addresses));
            }

            let fleet = FleetChoice { fleet_dir: consent.choice.fleet_dir.clone(), clusters: Vec::new() };
            let mut keys = Some(imports::open_keys(existing, &consent.choice, resolve(&fleet)?)?);
            suggest_in_all(consent, |node| {
                import::draft(node, keys.take().context("a key can only run in one cluster")?, addresses)
            })
        }
        FleetSuggest::NewShares(consent) => suggest_in_all(consent, |_| Ok(resharing::draft())),
        FleetSuggest::ReplaceOperator { leaving, invitations, no_wait, choice, .. } => {
            invite(choice, leaving, invitations, *no_wait)
        }
        FleetSuggest::RemoveOperator { leaving, consent } => {
            require_unambiguous(leaving, &consent.choice)?;
            let leaving = std::slice::from_ref(leaving);
            suggest_in_all(consent, |node| resharing::draft_without(node, leaving, &[], consent.yes))
        }
    }
}

fn public_key_in(row: &fee_table::Row) -> anyhow::Result<GroupKey> {
    match row.validator {
        Named::Key(key) => Ok(key),
        Named::Index(_) => bail!(
            Explanation::new(format!(
                "line {} has a validator index, but a fleet needs public keys",
                row.line
            ))
            .help("`phalanx validators` shows both")
        ),
    }
}

fn suggest_in_all(
    consent: &FleetConsent,
    mut draft: impl FnMut(&OpenedNode<'_>) -> anyhow::Result<Draft>,
) -> anyhow::Result<ExitCode> {
    suggest_for(consent, BTreeSet::new(), |node, _| draft(node))
}

/// Without `validators`, the kind of change chooses them in each cluster.
fn suggest_for_named(
    consent: &FleetConsent,
    validators: &[eth::PublicKeyBytes],
    draft: fn(&OpenedNode<'_>, &[Named]) -> anyhow::Result<Draft>,
) -> anyhow::Result<ExitCode> {
    let keys = validators.iter().copied().map(GroupKey).collect();
    suggest_for(consent, keys, |node, own| draft(node, &Vec::from_iter(own.iter().copied().map(Named::Key))))
}

/// Suggests a change in each cluster that has one of the `named` validators, or in all if none is named. `draft` gets the cluster's own.
fn suggest_for(
    consent: &FleetConsent,
    named: BTreeSet<GroupKey>,
    mut draft: impl FnMut(&OpenedNode<'_>, &BTreeSet<GroupKey>) -> anyhow::Result<Draft>,
) -> anyhow::Result<ExitCode> {
    let (clusters, mut earlier) = (resolve(&consent.choice)?, EarlierWork::default());
    let mut unfound = named.clone();

    let examined = examine(&clusters, |name, flags| {
        let lock = flags.approver.node.lock()?;
        let mut own = BTreeSet::from_iter(lock.validators.iter().map(|validator| validator.group_key));
        own.retain(|key| named.contains(key));
        unfound.retain(|key| !own.contains(key));
        if own.is_empty() && !named.is_empty() {
            return Ok(Vec::new());
        }

        let node = OpenedNode::open(&flags.approver)?;
        let draft = draft(&node, &own)?;
        Ok(earlier.note_draft(name, changes::prepare(node, draft, flags.valid_for)?))
    });

    if let Some(key) = unfound.first() {
        bail!("nothing was changed: {key} is not a validator in any of these clusters");
    }
    finish(consent, earlier, examined)
}

fn finish(
    consent: &FleetConsent,
    mut earlier: EarlierWork<'_>,
    (drafts, mut outcome): (Vec<Examined<'_>>, Outcome),
) -> anyhow::Result<ExitCode> {
    let has_reported = earlier.print()?;
    outcome.clusters.append(&mut earlier.clusters);
    if !has_reported || !drafts.is_empty() {
        outcome = decide(drafts, outcome, (consent.yes, None))?;
    }
    let ids = earlier.waiting_ids.iter().chain(&outcome.done);
    let digits: Vec<String> = ids.map(|id| id.hex()[..changes::SAFE_DIGITS].to_owned()).collect();
    if !digits.is_empty() {
        terminal::say(&format!(
            "Ask the other operators to run this on their fleets:\n  phalanx fleet approve {}",
            digits.join(" ")
        ))?;
    }
    Ok(outcome.finish())
}

/// The progress of a change that `phalanx fleet suggest` requests in several clusters, including the work of earlier runs of the same
/// command. Each list names the clusters at one stage. For example, `suggested` has the clusters where the change is pending, and `changed`
/// has those where it is done.
#[derive(Default)]
struct EarlierWork<'a> {
    new_files: usize,
    with_new_files: Vec<&'a str>,
    with_all_files: Vec<&'a str>,
    waiting_for_files: Vec<&'a str>,
    changed: Vec<&'a str>,
    suggested: Vec<&'a str>,
    /// The IDs of the cluster changes that an earlier run of this `phalanx fleet` command has already proposed, and that the other
    /// operators may still have to approve.
    waiting_ids: Vec<Id>,
    clusters: Vec<InCluster>,
}

impl<'a> EarlierWork<'a> {
    /// Sorts the cluster `name` by how far the requested change has got there. `draft` is the outcome of preparing the change in that
    /// cluster.
    ///
    /// - If the change needs this operator's approval, returns the suggestion to approve, as a list of one.
    /// - If the change has already been suggested and is waiting, adds the cluster to `self.suggested`.
    /// - If the change is done or would make no difference, adds the cluster to `self.changed`.
    fn note_draft(&mut self, name: &'a str, draft: Prepared<'a>) -> Vec<CheckedSuggestion<'a>> {
        match draft {
            Prepared::Approve(suggestion) => return vec![*suggestion],
            Prepared::Wait { id, .. } => {
                self.suggested.push(name);
                self.waiting_ids.push(id);
                self.clusters.push(InCluster::new(name, Answer::Unchanged { id: id.hex() }));
            }
            Prepared::Unchanged(_) => {
                self.changed.push(name);
                self.clusters.push(InCluster::new(name, Answer::AlreadyDone));
            }
        }
        Vec::new()
    }

    /// Records the outcome of collecting pre-signed exit files from the cluster `name`. `written` is the number of files just written.
    /// `next` says what remains to be done for validators that still lack a file.
    ///
    /// If the remaining step is to ask the other operators to sign exits, returns that request for this operator to approve, as a list of
    /// one. Otherwise returns an empty list.
    fn note_exit_files(
        &mut self,
        name: &'a str,
        Progress { written, next }: Progress<'a>,
    ) -> Vec<CheckedSuggestion<'a>> {
        if written > 0 {
            self.new_files += written;
            self.with_new_files.push(name);
        }
        match next {
            Next::Approve(proposal) => return vec![*proposal],
            Next::Wait { id, .. } => {
                self.waiting_for_files.push(name);
                self.waiting_ids.push(id);
                self.clusters.push(InCluster::new(name, Answer::Unchanged { id: id.hex() }));
            }
            Next::Nothing { .. } => {
                self.with_all_files.extend((written == 0).then_some(name));
                self.clusters.push(InCluster::new(name, Answer::AlreadyDone));
            }
        }
        Vec::new()
    }

    /// Prints the status of the clusters in which the requested change was already made or suggested before this command, and any exit
    /// files just written. Returns true if anything was printed.
    fn print(&self) -> anyhow::Result<bool> {
        let groups = [
            (
                &self.with_new_files,
                format!("{}. {}", count(self.new_files, "new exit file"), exit_files::KEEP_SAFE),
            ),
            (&self.changed, "this change has already been made.".to_owned()),
            (
                &self.suggested,
                "this change has already been suggested. `phalanx fleet status` shows what it is waiting for.".to_owned(),
            ),
            (&self.with_all_files, "no other validator is eligible for an exit file right now.".to_owned()),
            (
                &self.waiting_for_files,
                "your suggestion is waiting for approvals (see `phalanx fleet status`). Run this command again later."
                    .to_owned(),
            ),
        ];
        let mut has_reported = false;
        for (names, text) in groups.into_iter().filter(|(names, _)| !names.is_empty()) {
            terminal::say(&format!(
                "In {}: {text}\n  {}",
                count(names.len(), "cluster"),
                screen::listed(names)
            ))?;
            has_reported = true;
        }
        Ok(has_reported)
    }
}

/// Replaces the operator `leaving` in each cluster that `choice` selects. Writes one invitation per cluster to `file`, for the user to send
/// to the new operator. Then waits for that operator to use the invitations, and asks the user to approve the replacements. With `no_wait`,
/// or if prompting is not possible, it returns after writing the file.
fn invite(choice: &FleetChoice, leaving: &Operator, file: &Path, no_wait: bool) -> anyhow::Result<ExitCode> {
    newcomers::require_replaceable(file)?;
    require_unambiguous(leaving, choice)?;
    let clusters = resolve(choice)?;
    let mut outcome = Outcome::default();
    let mut invited = Vec::new();
    for (at, (name, settings)) in clusters.iter().enumerate() {
        let opened = match settings {
            Ok(flags) => Invited::open(flags, Some(leaving)),
            Err(error) => Err(anyhow::Error::msg(crate::errors::in_full(error))),
        };
        invited.extend(
            opened.inspect_err(|error| outcome.fail(name, error)).map(|opened| (name.as_str(), opened)),
        );
        rows::show_progress(at + 1, clusters.len());
    }
    ensure!(!invited.is_empty(), "none of the clusters can invite a new operator right now");
    newcomers::write_invitations(
        file,
        &invited.iter().map(|(name, invited)| (*name, invited.line())).collect(),
    )?;
    terminal::say(&format!(
        "{} contains {}. Send it to the joining operator over a private channel.\nKeep your nodes running. The joining operator runs \
         this on their fleet:\n  phalanx fleet join FILE\nThen all operators run:\n  phalanx fleet approve",
        file.display(),
        count(invited.len(), "invitation")
    ))?;
    if no_wait || !crate::passphrase::can_prompt() {
        outcome.clusters.extend(invited.iter().map(|(name, _)| InCluster::new(name, Answer::Invited)));
        return Ok(outcome.finish());
    }
    eprintln!("Waiting for the joining operator. If you press Ctrl-C, the invitations stay valid.");
    let joined = invited
        .into_iter()
        .filter_map(|(name, invited)| invited.joined().inspect_err(|error| outcome.fail(name, error)).ok());
    let ids: Vec<String> = joined.collect();
    ensure!(!ids.is_empty(), "the new operator did not join any cluster");
    let code = approve(&ids, None, (choice, false))?;
    Ok(if outcome.has_failed { ExitCode::FAILURE } else { code })
}

pub(super) fn approve(
    ids: &[String],
    number: Option<&str>,
    (choice, yes): (&FleetChoice, bool),
) -> anyhow::Result<ExitCode> {
    ensure!(
        !yes || !ids.is_empty() || number.is_some(),
        "--yes requires suggestion IDs, so that it cannot approve the wrong suggestion"
    );
    let prefixes = ids.iter().map(|id| changes::prefix(id, true)).collect::<anyhow::Result<Vec<_>>>()?;
    if yes && let Some(digits) = prefixes.iter().min_by_key(|prefix| prefix.len()) {
        changes::warn_if_short(digits);
    }
    let mut unknown = prefixes.clone();
    let mut is_meant = |entry: &reconfiguration::Entry| {
        let hash = entry.id.hex();
        let has_newcomer =
            matches!(entry.content(), Content::ReplaceOperator { .. } | Content::AddOperators(_));
        unknown.retain(|prefix| !hash.starts_with(prefix));
        // A number covers only the suggestions that have a newcomer.
        prefixes.iter().any(|prefix| hash.starts_with(prefix))
            || (prefixes.is_empty() && (number.is_none() || has_newcomer))
    };
    let clusters = resolve(choice)?;
    let (waiting, outcome) = examine(&clusters, |_, flags| changes::waiting(&flags.approver, &mut is_meant));
    let code = decide(waiting, outcome, (yes, number))?.finish();
    ensure!(
        unknown.is_empty(),
        "{} not found in any of these clusters. If the suggestion is new, try again in a moment",
        unknown.join(", ")
    );
    Ok(code)
}

/// Reads each node's settings, as if `--data-dir` named its directory. Every suggestion has the flags of an invitation, or fewer.
fn resolve(choice: &FleetChoice) -> anyhow::Result<Vec<Resolved>> {
    let fleet = Fleet::open(&choice.fleet_dir)?;
    let rejections = rows::rejections(&fleet.members(&[])?);
    let resolve = |name: &str, directory: &std::path::Path| {
        if let Some(rejection) = rejections.get(name) {
            bail!("{}", rejection.why);
        }
        let words = ["phalanx", "suggest", "add-operator", "--data-dir"].map(OsString::from);
        let words = words.into_iter().chain([std::path::absolute(directory)?.into()]).collect();

        let Command::Suggest(suggest) = Settings::new().resolve(words)?.command else {
            bail!("expected a suggestion")
        };
        let Suggest::AddOperator(flags) = *suggest else { bail!("expected an invitation") };
        Ok(flags)
    };
    Ok(fleet
        .members(&choice.clusters)?
        .into_iter()
        .map(|member| (member.name.clone(), resolve(&member.name, &member.directory)))
        .collect())
}

/// A proposed change to one of the clusters in which this operator has a node. It has been checked against that node's state, and is ready
/// for the operator's approval.
struct Examined<'a> {
    cluster: &'a str,
    proposal: CheckedSuggestion<'a>,
    summary: Summary,
}

/// Calls `find` for each cluster to get the suggested cluster change that awaits this operator's approval, and summarises it. A cluster
/// that fails, or has more than one such change, is reported and does not stop the others.
fn examine<'a>(
    clusters: &'a [Resolved],
    mut find: impl FnMut(&'a str, &'a SuggestFlags) -> anyhow::Result<Vec<CheckedSuggestion<'a>>>,
) -> (Vec<Examined<'a>>, Outcome) {
    let mut examine_one = |(cluster, settings): &'a Resolved| -> anyhow::Result<Option<Examined<'a>>> {
        let settings =
            settings.as_ref().map_err(|error| anyhow::Error::msg(crate::errors::in_full(error)))?;
        let mut found = find(cluster, &settings.common)?;
        // The screen groups consequences by cluster, so it could not distinguish two suggestions in one cluster.
        ensure!(
            found.len() <= 1,
            Explanation::new(format!("{} suggestions are waiting for approval in this cluster", found.len())).help(
                "Approve them one at a time: give a suggestion ID, or run `phalanx approve` with that cluster's --data-dir"
            )
        );
        let Some(proposal) = found.pop() else { return Ok(None) };
        Ok(Some(Examined { cluster, summary: proposal.summary(), proposal }))
    };
    let mut outcome = Outcome::default();
    let mut all = Vec::new();
    for (at, resolved) in clusters.iter().enumerate() {
        match examine_one(resolved) {
            Ok(examined) => all.extend(examined),
            Err(error) => outcome.fail(&resolved.0, &error),
        }
        rows::show_progress(at + 1, clusters.len());
    }
    (all, outcome)
}

/// Shows the suggested changes for all clusters on one screen, prompts once, and approves them.
fn decide(
    examined: Vec<Examined<'_>>,
    mut outcome: Outcome,
    (yes, given): (bool, Option<&str>),
) -> anyhow::Result<Outcome> {
    if examined.is_empty() {
        terminal::say("There is nothing to approve.")?;
        return Ok(outcome);
    }
    let mut proposals = Vec::new();
    let mut summaries = Vec::new();
    for Examined { cluster, proposal, summary } in examined {
        proposals.push((cluster, proposal));
        summaries.push((cluster, summary));
    }
    changes::print_for_decision(&screen::page(&summaries), !yes)?;
    let numbers: Vec<String> = proposals.iter().filter_map(|(_, proposal)| proposal.number()).collect();
    let clusters = numbers.len();
    let number = newcomers::number(numbers);
    if let Some(number) = &number {
        changes::print_for_decision(&format!("\n{}", newcomers::comparison(number, clusters)), !yes)?;
    }
    match (given, &number) {
        (Some(given), _) => newcomers::require_same(given, number.as_deref())?,
        (None, Some(_)) if yes => {
            bail!(
                Explanation::new("to approve a joining operator with --yes, you need the verification code that all operators compared")
                    .help("pass the verification code with --number")
            )
        }
        _ => {}
    }
    let prompt = if number.is_some() {
        "Do all operators, including the joining one, see this verification code, and do you approve"
    } else {
        "Approve"
    };
    // A habitual "yes" must not approve something irreversible, so prompt for each distinct confirmation word.
    let mut words: BTreeMap<&str, usize> = BTreeMap::new();
    proposals.iter().for_each(|(_, proposal)| *words.entry(proposal.word()).or_default() += 1);
    if !yes {
        for (word, number) in words {
            terminal::confirm(&format!("{prompt} {}?", count(number, "suggestion")), word)?;
        }
    }
    for (name, proposal) in proposals {
        match proposal.commit() {
            Ok(id) => outcome.note_approval(name, id),
            Err(error) => outcome.fail(name, &error),
        }
    }
    terminal::say(&format!(
        "\nApproved {}. `phalanx fleet status` shows what is still pending.",
        count(outcome.done.len(), "suggestion")
    ))?;
    Ok(outcome)
}
