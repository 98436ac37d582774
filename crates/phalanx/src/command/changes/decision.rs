//! The commands that decide on a suggested cluster change. `phalanx approve` and `decline` accept or reject it, and `retract` lets its
//! author withdraw it.

use std::process::ExitCode;

use anyhow::{Context, bail, ensure};
use cluster::OperatorName;
use error_help::Explanation;
use reconfiguration::{Entry, Kind, State, SuggestionPool};
use setup::joining::PendingInvitation;
use store::clock::unix_now;
use store::past_changes::ChangeState;

use super::consent::{self, CheckedSuggestion, ConsentFlags};
use super::node::OpenedNode;
use super::outcome::{Listed, Outcome};
use super::pending_changes::{PendingChanges, prefix};
use super::{screen, wait};
use crate::arguments::{Approve, Approver, Decline};
use crate::errors::Help;
use crate::terminal;

/// Shows a suggested cluster change, prompts for confirmation, and approves it.
pub(crate) fn approve(Approve { chosen, number, approver }: &Approve) -> anyhow::Result<ExitCode> {
    let mut node = OpenedNode::open(approver)?;
    let digits = chosen.id.as_deref().map(|id| prefix(id, chosen.yes)).transpose()?;

    // The others' approvals were enough, or a script repeats its command.
    let known = digits.as_deref().and_then(|digits| Listed::find(&node.changes, digits));
    if let Some(done) = known.filter(|known| known.record.state == ChangeState::Done) {
        terminal::say(&format!(
            "Suggestion {:.8} is already in effect, so it needs no approval.",
            done.record.id
        ))?;
        Outcome::Unchanged.report_with(Some(done));
        return Ok(ExitCode::SUCCESS);
    }

    let none = match PendingInvitation::unused(&node.changes.stored) {
        Some(_) => {
            "the joining operator has not used the invitation yet, and no other suggestion needs your approval"
        }
        None => "no suggestion needs your approval",
    };
    let entry = node.changes.choose(chosen, |pool, entry| pool.waits_for_me(entry, unix_now()), none)?;
    let (id, is_done) = (entry.id, entry.state(unix_now()) == State::Done);
    if !is_done {
        require_open(&entry)?;
    }

    let has_approved = entry.has_consent() && entry.approved().contains(&node.me());
    if has_approved || is_done {
        let why =
            if has_approved { "You have already approved" } else { "Your approval is no longer needed for" };
        terminal::say(&format!("{why} {id}. {}", consent::describe_next_steps(&node.changes, &entry)))?;
        Outcome::Unchanged.report(&node.changes, id);
        node.changes.warn_unless_running();
    } else {
        if let Some(digits) = digits.filter(|_| chosen.yes) {
            consent::warn_if_short(&digits);
        }
        CheckedSuggestion::of(node, entry)?
            .approve(ConsentFlags { yes: chosen.yes, number: number.as_deref() })?;
    }

    if approver.wait {
        wait::for_outcome(&approver.node, id)?;
    }
    Ok(ExitCode::SUCCESS)
}

/// Returns the suggested cluster changes that await this operator's approval and that `is_meant` selects, for example by ID. Each goes
/// through the checks that precede an approval. If one change fails those checks, the whole call fails.
///
/// `is_meant` also sees the changes that do not await approval, so that the caller can tell which IDs the node does not know at all.
pub(in crate::command) fn waiting<'a>(
    approver: &'a Approver,
    is_meant: &mut dyn FnMut(&Entry) -> bool,
) -> anyhow::Result<Vec<CheckedSuggestion<'a>>> {
    let all = PendingChanges::open(&approver.node)?;
    let entries = all
        .pool()
        .entries()
        .into_iter()
        .filter(|entry| is_meant(entry) && all.pool().waits_for_me(entry, unix_now()));
    entries.map(|entry| CheckedSuggestion::of(OpenedNode::open(approver)?, entry.clone())).collect()
}

/// Declines a suggested cluster change, even if this operator has already approved it.
pub(crate) fn decline(arguments: &Decline) -> anyhow::Result<ExitCode> {
    let mut pending_changes = PendingChanges::open(&arguments.node)?;
    let fits = |pool: &SuggestionPool, entry: &Entry| {
        let me = pool.me();
        screen::is_open(entry) && entry.needed.operators.contains(&me) && !entry.against().contains(&me)
    };
    let entry = pending_changes.choose(&arguments.chosen, fits, "no suggestion needs your approval")?;
    say_no(&mut pending_changes, &entry, arguments)
}

/// Withdraws a cluster change that this operator suggested, or an unused invitation to a joining operator.
pub(crate) fn retract(arguments: &Decline) -> anyhow::Result<ExitCode> {
    let mut pending_changes = PendingChanges::open(&arguments.node)?;
    let chosen = &arguments.chosen;
    let fits = |pool: &SuggestionPool, entry: &Entry| screen::is_open(entry) && entry.author == pool.me();
    let has_only_invitation = PendingInvitation::unused(&pending_changes.stored).is_some()
        && !pending_changes.pool().entries().iter().any(|entry| fits(pending_changes.pool(), entry));
    if chosen.id.as_deref().map_or(has_only_invitation, |id| id == "invitation") {
        let _claim = pending_changes.claim()?;
        let unused = PendingInvitation::unused(&pending_changes.stored);
        unused
            .context("there is no pending invitation")
            .help("If the invitation has been used, retract the suggestion shown by `phalanx changes`")?;
        PendingInvitation::remove(&pending_changes.stored)?;
        terminal::say("Invitation retracted. It can no longer be used.")?;
        crate::json::set_result(Outcome::InvitationRetracted);
        return Ok(ExitCode::SUCCESS);
    }
    let none = "you have no open suggestion to retract";
    let entry = pending_changes.choose(chosen, fits, none)?;
    ensure!(
        entry.author == pending_changes.pool().me(),
        Explanation::new(format!(
            "only the author, {}, can retract this suggestion",
            OperatorName::at(entry.author.0)
        ))
        .help(format!("To decline it, run `phalanx decline {}`", entry.id))
    );
    say_no(&mut pending_changes, &entry, arguments)
}

fn say_no(
    pending_changes: &mut PendingChanges<'_>,
    entry: &Entry,
    arguments: &Decline,
) -> anyhow::Result<ExitCode> {
    let yes = arguments.chosen.yes;
    let id = entry.id;
    let me = pending_changes.pool().me();
    if entry.said(Kind::Decline).contains(&me) {
        terminal::say(&format!("You have already declined {id}."))?;
        Outcome::Unchanged.report(pending_changes, id);
        return Ok(ExitCode::SUCCESS);
    }
    require_open(entry)?;
    let (outcome, verb, prompt) = if entry.author == me {
        (Outcome::Retracted, "retract", "Permanently retract this suggestion for all operators?")
    } else {
        (Outcome::Declined, "decline", "Permanently decline this suggestion?")
    };
    let cannot = || format!("cannot {verb} {id}");
    pending_changes.pool().clone().decline(id, unix_now()).with_context(cannot)?;
    let mut head = screen::head(pending_changes.pool(), entry, pending_changes.roster(&arguments.running));
    for line in screen::named_values(entry.content()) {
        head.push_str(&format!("\n{line}"));
    }
    consent::print_for_decision(&head, !yes)?;
    if !yes {
        terminal::confirm(prompt, "yes")?;
    }
    let claim = pending_changes.claim()?;
    let decline = pending_changes.stored.pool.decline(id, unix_now()).with_context(cannot)?;
    pending_changes.stored.store(&decline)?;
    pending_changes.stored.drop_held_signatures(id);
    store::keys_to_import::remove_if_unused(&arguments.node.data(), unix_now());
    drop(claim);
    outcome.report(pending_changes, id);
    let after = pending_changes.pool().entry(id).context("the suggestion no longer exists")?;
    terminal::say(&if screen::is_open(after) {
        "\nDeclined. This node will not sign anything for this suggestion, but it can still go ahead if enough other operators approve."
            .to_owned()
    } else if after.needed.count > after.said(Kind::Approval).len() {
        format!("\nSuggestion status: {}.", after.state_text(unix_now()))
    } else {
        format!(
            "\nSuggestion status: {}. It already had enough approvals, so the nodes may still complete it. See `phalanx changes`.",
            after.state_text(unix_now())
        )
    })?;
    pending_changes.warn_unless_running();
    Ok(ExitCode::SUCCESS)
}

fn require_open(entry: &Entry) -> anyhow::Result<()> {
    if !screen::is_open(entry) {
        bail!("suggestion {} is no longer open: {}", entry.id, entry.state_text(unix_now()));
    }
    Ok(())
}
