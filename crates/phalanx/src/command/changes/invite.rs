//! `phalanx suggest replace-operator` and `add-operator`. Both create an invitation, a secret string with which a new operator connects to
//! this node. The node then suggests to the existing operators that they admit the new one.

use std::io::IsTerminal;
use std::time::{Duration, Instant};

use anyhow::{Context, bail, ensure};
use cluster::{utc_time, words};
use error_help::Explanation;
use reconfiguration::limits::LIFETIME_S;
use reconfiguration::{Entry, Id};
use setup::joining::{BeaconNodes, PendingInvitation};
use store::clock::unix_now;

use super::consent::{self, CheckedSuggestion, ConsentFlags};
use super::node::OpenedNode;
use super::outcome::Outcome;
use super::pending_changes::{POLL_INTERVAL, PendingChanges};
use super::{kinds, screen};
use crate::arguments::InviteFlags;
use crate::arguments::values::Operator;
use crate::terminal;

/// How long to wait for the running node to add its network addresses to a new invitation.
const OPENING: Duration = Duration::from_secs(30);

/// Invites a new operator, either to replace an existing one or as an addition. Rerunning the command resumes a pending invitation.
/// Returns the suggestion, once the invitation has been used.
pub(super) fn invite(flags: &InviteFlags, replaces: Option<&Operator>) -> anyhow::Result<Option<Id>> {
    let Invited { mut node, pending, example } = Invited::open(flags, replaces)?;
    let pending_changes = &mut node.changes;
    let after = example.new_definition(&pending_changes.lock)?;
    if let Some(line) = &pending.line
        && pending.suggestion.is_none()
    {
        if let Some(gain) =
            after.and_then(|after| setup::suggestion::new_tolerance(&pending_changes.lock.definition, &after))
        {
            terminal::say(&format!(
                "Before you invite anyone, check how this affects fault tolerance. {gain}\n"
            ))?;
        }
        terminal::say(&invitation(line, pending.expires, flags.qr))?;
        if flags.no_wait {
            crate::json::set_result(Outcome::Invited {
                invitation: line.clone(),
                expires_s: pending.expires.into(),
            });
            terminal::say("Once the new operator has joined, run `phalanx approve`.")?;
            return Ok(None);
        }
        eprintln!(
            "waiting for the joining operator. If you press Ctrl-C, the invitation stays valid and you can continue later with \
             `phalanx approve`"
        );
    }
    let entry = joined(pending_changes, &pending, &example)?;
    let id = entry.id;

    let can_prompt = std::io::stdin().is_terminal() && !flags.no_wait;
    let should_approve = can_prompt && pending_changes.pool().waits_for_me(&entry, unix_now());
    let checked =
        CheckedSuggestion { review: kinds::review(&node, entry.content())?, node, entry, new: None };
    if should_approve {
        return checked.approve(ConsentFlags::default()).map(Some);
    }

    checked.show(false)?;
    Outcome::Suggested.report(&checked.node.changes, id);
    terminal::say(&consent::describe_next_steps(&checked.node.changes, &checked.entry))?;
    Ok(Some(id))
}

/// An open invitation to join the cluster. This operator's node is running, and waits for the invited operator to connect.
pub(in crate::command) struct Invited<'a> {
    node: OpenedNode<'a>,
    pending: PendingInvitation,
    /// A template of the cluster change that will admit the joining operator, with a placeholder for that operator. The real change, which
    /// the node reports later, is checked against this template.
    example: reconfiguration::Content,
}

impl<'a> Invited<'a> {
    pub(in crate::command) fn open(
        flags: &'a InviteFlags,
        replaces: Option<&Operator>,
    ) -> anyhow::Result<Invited<'a>> {
        let approver = &flags.common.approver;
        ensure!(
            flags.no_wait || !flags.common.yes,
            Explanation::new("--yes cannot approve an operator who has not joined yet")
                .help("Use --no-wait now, then `phalanx approve` with --yes and --number")
        );
        ensure!(
            flags.invitation_validity.as_secs() <= LIFETIME_S,
            "--invitation-validity cannot be longer than {}",
            words::duration(LIFETIME_S)
        );
        let mut node = OpenedNode::open(approver)?;
        super::kinds::resharing::require_free_operators(&node)?;
        let pending_changes = &node.changes;
        pending_changes.require_current_lock()?;
        let replaces = pending_changes.numbers(replaces, &approver.running, flags.common.yes)?.pop();
        let mut fresh = PendingInvitation::new(replaces, flags.invitation_validity, flags.common.valid_for);
        let example = fresh.example(&pending_changes.key.public_key());
        let earlier = waiting(pending_changes, replaces)?;
        if earlier.is_none() {
            pending_changes
                .pool()
                .clone()
                .suggest(example.clone(), unix_now(), fresh.lifetime_s)
                .context("cannot suggest this change")?;
            pending_changes
                .pool()
                .check_conflicts(&example, None, unix_now())
                .context("cannot suggest this change")?;
        }
        ensure!(
            pending_changes.is_node_running(),
            Explanation::new("your node is not running, and the new operator needs it to join")
                .help("start the node")
        );
        // The operator learns now if this node cannot take part. The approval checks the real change.
        kinds::review(&node, &example)?;

        let pending_changes = &mut node.changes;
        if earlier.is_none() {
            fresh.public_ip = pending_changes
                .runtime
                .block_on(terminal::waiting_for_chain(BeaconNodes::query(&approver.beacon.endpoints())))?
                .public_ip;
            let _claim = pending_changes.claim()?;
            if waiting(pending_changes, replaces)?.is_none() {
                fresh.save(&pending_changes.stored)?;
            }
        }
        Ok(Invited { pending: opened(pending_changes)?, node, example })
    }

    pub(in crate::command) fn line(&self) -> String {
        self.pending.line.clone().unwrap_or_default()
    }

    /// Waits until the joining operator has used the invitation. Returns the hex-encoded hash of the suggested cluster change that would
    /// admit that operator.
    pub(in crate::command) fn joined(mut self) -> anyhow::Result<String> {
        Ok(joined(&mut self.node.changes, &self.pending, &self.example)?.id.hex())
    }
}

/// Returns the invitation that this node has already issued for a joining operator, if it is still usable.
///
/// `replaces` is the position of the operator to replace, or `None` to add an operator. A node has one invitation at a time, so this fails
/// if the existing invitation has a different `replaces`.
fn waiting(
    pending_changes: &PendingChanges<'_>,
    replaces: Option<u8>,
) -> anyhow::Result<Option<PendingInvitation>> {
    let is_of_use = |pending: &PendingInvitation| match pending.suggestion {
        Some(id) => pending_changes.pool().entry(id).is_some_and(screen::is_open),
        None => pending.is_unused(),
    };
    let pending = PendingInvitation::load(&pending_changes.stored).ok().flatten().filter(is_of_use);
    ensure!(
        pending.as_ref().is_none_or(|pending| pending.replaces == replaces),
        Explanation::new(
            "you already have a pending invitation for a different change, and only one operator can join at a time"
        )
        .help("wait for that operator to join, or run `phalanx retract`")
    );
    Ok(pending)
}

/// Waits until the running node has added its own network addresses to the newly stored invitation, so that the joining operator can
/// connect to it. Returns the invitation.
fn opened(pending_changes: &mut PendingChanges<'_>) -> anyhow::Result<PendingInvitation> {
    let until = Instant::now() + OPENING;
    loop {
        let pending =
            PendingInvitation::load(&pending_changes.stored)?.context("the invitation was retracted")?;
        let why = match &pending.blocker {
            _ if pending.line.is_some() => return Ok(pending),
            Some(why) => why,
            None if Instant::now() < until => {
                std::thread::sleep(POLL_INTERVAL);
                continue;
            }
            None => {
                "the node has not picked up the invitation. If it is running an older version, restart it with this version"
            }
        };
        let _claim = pending_changes.claim()?;
        PendingInvitation::remove(&pending_changes.stored)?;
        bail!("{why}");
    }
}

/// Returns true if two cluster changes are of the same kind and remove the same operators. The operators that they add are not compared.
fn is_alike(one: &reconfiguration::Content, other: &reconfiguration::Content) -> bool {
    let mut operators = (0..=u8::MAX).map(qbft::PeerIndex);
    std::mem::discriminant(one) == std::mem::discriminant(other)
        && operators.all(|operator| one.removes(operator) == other.removes(operator))
}

/// Waits until a new operator has used the invitation, and the running node has asked the cluster to admit them. Returns that request,
/// which the existing operators have to approve.
///
/// Fails unless it matches `example`, the cluster change that the invitation was issued for, because a compromised node could report any
/// change.
fn joined(
    pending_changes: &mut PendingChanges<'_>,
    pending: &PendingInvitation,
    example: &reconfiguration::Content,
) -> anyhow::Result<Entry> {
    loop {
        let latest =
            PendingInvitation::load(&pending_changes.stored)?.filter(|latest| latest.line == pending.line);
        let latest = latest.context("the invitation was retracted, or the cluster has changed")?;
        pending_changes.stored.refresh(unix_now())?;
        if let Some(entry) = latest.suggestion.and_then(|id| pending_changes.pool().entry(id)) {
            ensure!(
                screen::is_open(entry),
                "the suggestion is no longer open: {}",
                entry.state_text(unix_now())
            );
            ensure!(
                is_alike(entry.content(), example),
                Explanation::new(format!(
                    "the node reports a different change from the one you sent the invitation for: {}",
                    entry.content().title(&pending_changes.known_roster())
                ))
                .help("Do not approve it. Run `phalanx retract`")
            );
            return Ok(entry.clone());
        }
        ensure!(
            unix_now() < u64::from(latest.expires),
            Explanation::new("the invitation has expired").help("run the same command to create a new one")
        );
        std::thread::sleep(POLL_INTERVAL);
    }
}

fn invitation(line: &str, expires: u32, has_picture: bool) -> String {
    let picture = if has_picture { terminal::qr_code(line) } else { None };
    format!(
        "{}Invitation:\n{line}\n\nSend it to the joining operator over a private channel. It works for one machine and expires at \
         {}.\nKeep your node running. The joining operator pastes the invitation into:\n  phalanx up --beacon-node http://…",
        picture.unwrap_or_default(),
        utc_time(expires.into())
    )
}
