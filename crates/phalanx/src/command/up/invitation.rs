//! Reads the invitation, the secret string with which an operator joins a cluster, from a file, the command line, standard input or the
//! terminal.

use std::fs::File;
use std::io::{self, IsTerminal, Read, stdin};
use std::os::fd::AsFd;
use std::path::Path;
use std::time::Duration;

use anyhow::Context;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use setup::joining::{Invitation, InvitationError, MAX_MESSAGE_BYTES};

use crate::arguments::{Secret, Up};
use crate::errors::Help;
use crate::settings::error_hints::RESTORE;

/// A pipe counts as closed after this long without input. A supervisor may keep it open and never write.
const PIPE_SILENCE: Duration = Duration::from_secs(2);

/// The timeout for a pipe that must supply the invitation. The program that feeds it may prompt for a password first.
const PIPE_TIMEOUT: Duration = Duration::from_secs(300);

/// A paste counts as complete after this long without input.
const PASTE_SILENCE: Duration = Duration::from_millis(300);

/// Reads the invitation, the secret string for joining a cluster, when the node has no setup in progress. Takes it from the arguments or
/// standard input, and fails if none is given.
pub(super) fn required(arguments: &Up) -> anyhow::Result<Invitation> {
    let given = named(arguments)
        .or_else(|| if stdin().is_terminal() { pasted() } else { piped_at_last() }.transpose());
    given
        .context("no invitation given")
        .help(format!("pass the invitation as an argument, or add --new to create a cluster. {RESTORE}"))?
}

/// Returns the invitation to join a cluster, if one was passed as an argument or piped to standard input. Never prompts.
///
/// Use this when an earlier `phalanx up` has already begun to create or join a cluster. That setup can resume without an invitation.
pub(super) fn offered(arguments: &Up) -> anyhow::Result<Option<Invitation>> {
    let from_pipe = || if stdin().is_terminal() { None } else { piped(PIPE_SILENCE).transpose() };
    match named(arguments).or_else(from_pipe).transpose() {
        // Its file may have been deleted after use, and the same command has to go on.
        Err(error)
            if error.downcast_ref::<InvitationError>().is_none_or(|why| *why == InvitationError::Prefix) =>
        {
            eprintln!("WARNING: {}", crate::errors::in_full(&error));
            Ok(None)
        }
        given => given,
    }
}

/// Returns the invitation given on the command line, either directly or as a file.
pub(super) fn named(arguments: &Up) -> Option<anyhow::Result<Invitation>> {
    if let Some(path) = &arguments.seat {
        return Some(from_file(path));
    }
    let Secret(given) = arguments.invitation.as_ref().filter(|given| given.0 != "-")?;
    Some(match given.parse() {
        Ok(invitation) => Ok(invitation),
        Err(_) if Path::new(given).exists() => from_file(Path::new(given)),
        // The message does not repeat the argument, which may be a secret.
        Err(why) => {
            Err(anyhow::Error::new::<InvitationError>(why).context("the argument is not an existing file"))
        }
    })
}

fn from_file(path: &Path) -> anyhow::Result<Invitation> {
    let mut bytes = Vec::new();
    let read =
        File::open(path).and_then(|file| file.take(MAX_MESSAGE_BYTES as u64 + 1).read_to_end(&mut bytes));
    read.with_context(|| format!("cannot read the invitation {}", path.display()))?;
    Invitation::from_bytes(&bytes).with_context(|| format!("cannot use {}", path.display()))
}

/// Prompts until it gets an invitation or an empty line. Consumes all pasted text, so that the rest of a pasted message cannot reach a
/// later prompt.
fn pasted() -> anyhow::Result<Option<Invitation>> {
    eprintln!(
        "Paste the invitation you received. To create a new cluster instead: phalanx up --new\n{RESTORE}"
    );
    let mut all = Vec::new();
    loop {
        let latest = input(None, PASTE_SILENCE)?;
        all.extend(&latest);
        match Invitation::from_bytes(&latest).or_else(|_| Invitation::from_bytes(&all)) {
            Ok(invitation) => return Ok(Some(invitation)),
            Err(_) if all.trim_ascii().is_empty() => return Ok(None),
            Err(why) if latest.trim_ascii().is_empty() || why == InvitationError::TooLong => {
                return Err(why.into());
            }
            Err(why @ InvitationError::Several) => {
                all.clear();
                eprintln!("{why}. Paste it and press Enter");
            }
            Err(why) => {
                eprintln!(
                    "{why}. Paste the rest, or the whole invitation, and press Enter. Enter an empty line to cancel"
                )
            }
        }
    }
}

fn piped_at_last() -> anyhow::Result<Option<Invitation>> {
    if !has_input(Some(PIPE_SILENCE))? {
        eprintln!(
            "waiting up to {} for the invitation on standard input",
            cluster::words::duration(PIPE_TIMEOUT.as_secs())
        );
    }
    piped(PIPE_TIMEOUT)
}

fn piped(timeout: Duration) -> anyhow::Result<Option<Invitation>> {
    let bytes = input(Some(timeout), PIPE_SILENCE)?;
    if bytes.trim_ascii().is_empty() {
        return Ok(None);
    }
    Invitation::from_bytes(&bytes).map(Some).context("no valid invitation on standard input")
}

/// Waits up to `timeout` for standard input, then reads until it ends, stays idle for `silence`, or is too long.
fn input(mut timeout: Option<Duration>, silence: Duration) -> anyhow::Result<Vec<u8>> {
    let failed = "cannot read the invitation from standard input";
    // The buffer of `stdin()` would hide input from `has_input`.
    let mut unbuffered = File::from(stdin().as_fd().try_clone_to_owned().context(failed)?);
    let mut bytes = Vec::new();
    let mut part = [0; 4096];
    while bytes.len() <= MAX_MESSAGE_BYTES && has_input(timeout).context(failed)? {
        match unbuffered.read(&mut part).context(failed)? {
            0 => break,
            length => bytes.extend(&part[..length]),
        }
        timeout = Some(silence);
    }
    Ok(bytes)
}

/// Returns true if standard input becomes readable, or ends, before the timeout `within`. `None` waits indefinitely.
///
/// This polls without reading. A thread blocked in a read would outlive the timeout, and consume input meant for later prompts.
fn has_input(within: Option<Duration>) -> io::Result<bool> {
    let input = stdin();
    let timeout = within.and_then(|within| Timespec::try_from(within).ok());
    let ready =
        rustix::io::retry_on_intr(|| poll(&mut [PollFd::new(&input, PollFlags::IN)], timeout.as_ref()))?;
    Ok(ready > 0)
}
