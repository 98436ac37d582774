//! `phalanx approve`, `decline` and `retract`.

use std::process::ExitCode;

use anyhow::{Context, bail, ensure};
use change::{Board, Entry, Kind};
use cluster::OperatorName;
use remedy::Explanation;
use setup::joining::PendingInvitation;
use store::clock::unix_now;

use super::consent::{self, CheckedChange, CheckedSuggestion, FlagAnswers};
use super::pending_changes::PendingChanges;
use super::screen;
use crate::arguments::{Approve, Approver, Decline};
use crate::errors::Help;
use crate::terminal;

/// Shows a suggestion, asks, and approves it.
pub(crate) fn approve(Approve { chosen, number, approver }: &Approve) -> anyhow::Result<ExitCode> {
    let mut pending_changes = PendingChanges::open(&approver.node)?;
    let none = match PendingInvitation::unused(&pending_changes.stored) {
        Some(_) => "the newcomer has not used its invitation yet, and no other suggestion waits for you",
        None => "no suggestion waits for you",
    };
    let entry = pending_changes.choose(chosen, |board, entry| board.waits_for_me(entry, unix_now()), none)?;
    let now = unix_now();
    let me = pending_changes.board().me();
    require_open(&entry)?;
    if entry.has_consent() && entry.approved().contains(&me) {
        terminal::say(&format!(
            "You have approved {} already. {}",
            entry.id,
            consent::describe_next_steps(&pending_changes, &entry)
        ))?;
        pending_changes.warn_unless_running();
        return Ok(ExitCode::SUCCESS);
    }
    if chosen.yes
        && let Some(digits) = &chosen.id
    {
        consent::warn_if_short(digits);
    }
    pending_changes.require_current_lock_for(entry.content())?;
    pending_changes
        .board()
        .check_approval(entry.id, now)
        .with_context(|| format!("cannot approve {}", entry.id))?;
    let checked = CheckedChange::of(&pending_changes, approver, entry.content())?;
    checked.approve(
        &mut pending_changes,
        (&entry, None),
        FlagAnswers { yes: chosen.yes, number: number.as_deref() },
    )?;
    Ok(ExitCode::SUCCESS)
}

/// Checks the suggestions that wait for this operator. `is_meant` gets every suggestion that the node knows.
pub(in crate::command) fn waiting<'a>(
    approver: &'a Approver,
    is_meant: &mut dyn FnMut(&Entry) -> bool,
) -> anyhow::Result<Vec<CheckedSuggestion<'a>>> {
    let all = PendingChanges::open(&approver.node)?;
    let entries = all
        .board()
        .entries()
        .into_iter()
        .filter(|entry| is_meant(entry) && all.board().waits_for_me(entry, unix_now()));
    let check = |entry: &Entry| {
        let pending_changes = PendingChanges::open(&approver.node)?;
        let id = entry.id;
        pending_changes.require_current_lock_for(entry.content())?;
        pending_changes
            .board()
            .check_approval(id, unix_now())
            .with_context(|| format!("cannot approve {id}"))?;
        Ok(CheckedSuggestion {
            checked: CheckedChange::of(&pending_changes, approver, entry.content())?,
            pending_changes,
            entry: entry.clone(),
            new: None,
        })
    };
    entries.map(check).collect()
}

/// Declines a suggestion, also one that this operator has approved.
pub(crate) fn decline(arguments: &Decline) -> anyhow::Result<ExitCode> {
    let mut pending_changes = PendingChanges::open(&arguments.node)?;
    let fits = |board: &Board, entry: &Entry| {
        let me = board.me();
        screen::is_open(entry) && entry.needed.operators.contains(&me) && !entry.against().contains(&me)
    };
    let entry = pending_changes.choose(&arguments.chosen, fits, "no suggestion waits for you")?;
    say_no(&mut pending_changes, &entry, arguments)
}

/// Withdraws this operator's own suggestion, or its invitation.
pub(crate) fn retract(arguments: &Decline) -> anyhow::Result<ExitCode> {
    let mut pending_changes = PendingChanges::open(&arguments.node)?;
    let chosen = &arguments.chosen;
    let fits = |board: &Board, entry: &Entry| screen::is_open(entry) && entry.author == board.me();
    let has_only_invitation = PendingInvitation::unused(&pending_changes.stored).is_some()
        && !pending_changes.board().entries().iter().any(|entry| fits(pending_changes.board(), entry));
    if chosen.id.as_deref().map_or(has_only_invitation, |id| id == "invitation") {
        let _claim = pending_changes.claim()?;
        let unused = PendingInvitation::unused(&pending_changes.stored);
        unused
            .context("no invitation waits")
            .help("If it was used, withdraw the suggestion that `phalanx changes` lists")?;
        PendingInvitation::remove(&pending_changes.stored)?;
        terminal::say("The invitation is withdrawn, and does not work any more.")?;
        return Ok(ExitCode::SUCCESS);
    }
    let none =
        "no suggestion of yours waits. This command moves no ETH: for that, see `phalanx validators --help`";
    let entry = pending_changes.choose(chosen, fits, none)?;
    ensure!(
        entry.author == pending_changes.board().me(),
        Explanation::new(format!("only its author, {}, can withdraw it", OperatorName::at(entry.author.0)))
            .help(format!("You can decline it: `phalanx decline {}`", entry.id))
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
    let me = pending_changes.board().me();
    if entry.said(Kind::Decline).contains(&me) {
        terminal::say(&format!("You have declined {id} already."))?;
        return Ok(ExitCode::SUCCESS);
    }
    require_open(entry)?;
    let (verb, question) = if entry.author == me {
        ("withdraw", "Withdraw it, for all operators and for good?")
    } else {
        ("decline", "Decline it for good?")
    };
    let cannot = || format!("cannot {verb} {id}");
    pending_changes.board().clone().decline(id, unix_now()).with_context(cannot)?;
    let mut head =
        screen::head(pending_changes.board(), entry, &pending_changes.operators(&arguments.running));
    for line in screen::named_values(entry.content()) {
        head.push_str(&format!("\n{line}"));
    }
    consent::print_for_decision(&pending_changes.with_nicknames(&head), !yes)?;
    if !yes {
        terminal::confirm(question, "yes")?;
    }
    let claim = pending_changes.claim()?;
    let decline = pending_changes.stored.board.decline(id, unix_now()).with_context(cannot)?;
    pending_changes.stored.store(&decline)?;
    pending_changes.stored.drop_held_signatures(id);
    drop(claim);
    let after = pending_changes.board().entry(id).context("the suggestion is gone")?;
    terminal::say(&if screen::is_open(after) {
        "\nYou have declined it, and this node signs nothing for it. Enough others can still carry it out."
            .to_owned()
    } else if after.needed.count > after.said(Kind::Approval).len() {
        format!("\nIt is {}.", after.state_text(unix_now()))
    } else {
        format!(
            "\nIt is {}, but it had enough approvals, so the nodes may complete it all the same. See `phalanx changes`.",
            after.state_text(unix_now())
        )
    })?;
    pending_changes.warn_unless_running();
    Ok(ExitCode::SUCCESS)
}

fn require_open(entry: &Entry) -> anyhow::Result<()> {
    if !screen::is_open(entry) {
        bail!("suggestion {} waits no more: {}", entry.id, entry.state_text(unix_now()));
    }
    Ok(())
}
