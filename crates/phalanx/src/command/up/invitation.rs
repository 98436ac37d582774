//! Reads the invitation that an operator gives: from a file, the command line, or standard input.

use std::fs;
use std::io::{IsTerminal, Read, stdin};
use std::path::Path;
use std::sync::mpsc;
use std::time::Duration;

use anyhow::Context;
use setup::joining::{Invitation, InvitationError};

use crate::arguments::{Secret, Up};
use crate::terminal;

/// Longest file with an invitation.
const MAX_INVITATION_BYTES: u64 = 64 << 10;

/// Longest wait for standard input where the node can do without. A supervisor may keep it open and never write.
const PIPE_TIMEOUT: Duration = Duration::from_secs(2);

/// The invitation of a node that has none yet.
pub(super) fn required(arguments: &Up) -> anyhow::Result<Invitation> {
    let given =
        named(arguments).or_else(|| if stdin().is_terminal() { pasted() } else { piped() }.transpose());
    given.context("there is no invitation: give it as an argument, or add --new to begin a new cluster")?
}

/// The invitation that is given to a node that has saved one. Nobody is asked.
pub(super) fn offered(arguments: &Up) -> anyhow::Result<Option<Invitation>> {
    match named(arguments).or_else(piped_in_time).transpose() {
        // Its file may have been deleted after use, and the same command has to go on.
        Err(error)
            if error.downcast_ref::<InvitationError>().is_none_or(|why| *why == InvitationError::Prefix) =>
        {
            eprintln!("WARNING: {}", terminal::in_full(&error));
            Ok(None)
        }
        given => given,
    }
}

/// The invitation that the command line names.
pub(super) fn named(arguments: &Up) -> Option<anyhow::Result<Invitation>> {
    let from_file = |path: &Path| parse(&read_file(path)?, &path.display().to_string());
    if let Some(path) = &arguments.seat {
        return Some(from_file(path));
    }
    let Secret(given) = arguments.invitation.as_ref()?;
    let path = Path::new(given);
    Some(if given.len() < 256 && path.is_file() { from_file(path) } else { parse(given, "the argument") })
}

fn pasted() -> anyhow::Result<Option<Invitation>> {
    eprintln!(
        "Paste the invitation that the first operator sent you. To begin a new cluster: phalanx up --new"
    );
    let mut text = String::new();
    // A mail program may have broken the line, and pasting has no end.
    let is_incomplete = |text: &str| text.parse::<Invitation>() == Err(InvitationError::Checksum);
    while stdin().read_line(&mut text).context("cannot read the invitation")? > 1 && is_incomplete(&text) {}
    parse_input(&text)
}

fn piped() -> anyhow::Result<Option<Invitation>> {
    let mut text = String::new();
    let mut input = stdin().lock().take(MAX_INVITATION_BYTES);
    input.read_to_string(&mut text).context("cannot read the invitation from standard input")?;
    parse_input(&text)
}

fn piped_in_time() -> Option<anyhow::Result<Invitation>> {
    if stdin().is_terminal() {
        return None;
    }
    let (sender, read) = mpsc::sync_channel(1);
    std::thread::spawn(move || drop(sender.send(piped())));
    read.recv_timeout(PIPE_TIMEOUT).ok()?.transpose()
}

fn parse_input(text: &str) -> anyhow::Result<Option<Invitation>> {
    (!text.trim().is_empty()).then(|| parse(text, "standard input")).transpose()
}

fn read_file(path: &Path) -> anyhow::Result<String> {
    let cannot_read = || format!("cannot read the invitation {}", path.display());
    let mut text = String::new();
    let file = fs::File::open(path).with_context(cannot_read)?;
    file.take(MAX_INVITATION_BYTES).read_to_string(&mut text).with_context(cannot_read)?;
    Ok(text)
}

fn parse(text: &str, source: &str) -> anyhow::Result<Invitation> {
    text.parse().map_err(anyhow::Error::new).with_context(|| format!("cannot use {source}"))
}
