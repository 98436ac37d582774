//! Terminal helpers for commands: printing output and prompting the operator.

use std::fmt;
use std::io::{self, BufRead, BufReader, IsTerminal, Read, Write};
use std::os::fd::AsFd;
use std::time::Duration;

use anyhow::{Context, bail};
use error_help::Explanation;
use qrcode::render::unicode::Dense1x2;
use qrcode::{EcLevel, QrCode};
use rustix::termios::{QueueSelector, tcflush, tcgetpgrp};

/// How long a command waits before it prints a "Still waiting" message.
const SILENCE: Duration = Duration::from_secs(5);

/// Writes a line to stdout, or with `--json` to stderr. A closed pipe (`| head`) is not an error.
pub(crate) fn say(text: &str) -> anyhow::Result<()> {
    say_if_read(text).map(drop)
}

pub(crate) fn warn(warnings: impl IntoIterator<Item = String>) {
    for warning in warnings {
        crate::json::add_warning(&warning);
        eprintln!("WARNING: {}", one_line(&warning));
    }
}

/// Writes a warning to stderr, with a quieter label than [`warn`].
pub(crate) fn warning(text: &str) {
    crate::json::add_warning(text);
    eprintln!("warning: {}", one_line(text));
}

/// Awaits `work`, and prints that it is still waiting for `whom` if that takes unexpectedly long.
pub(crate) async fn waiting_for<T>(whom: &str, work: impl Future<Output = T>) -> T {
    let mut work = Box::pin(work);
    if let Ok(done) = tokio::time::timeout(SILENCE, &mut work).await {
        return done;
    }
    eprintln!("Still waiting for {whom}.");
    work.await
}

/// Awaits `work`. If that takes unexpectedly long, prints that the command is still waiting for the beacon nodes (see [`waiting_for`]).
pub(crate) async fn waiting_for_chain<T>(work: impl Future<Output = T>) -> T {
    waiting_for("the beacon nodes to respond; `phalanx check` shows which one is slow", work).await
}

/// Writes a line to stdout like [`say`], and returns false if the pipe is closed.
pub(crate) fn say_if_read(text: &str) -> anyhow::Result<bool> {
    let mut output: Box<dyn Write> =
        if crate::json::is_wanted() { Box::new(io::stderr().lock()) } else { Box::new(io::stdout().lock()) };
    match writeln!(output, "{text}").and_then(|()| output.flush()) {
        Err(error) if error.kind() != io::ErrorKind::BrokenPipe => {
            Err(error).context("cannot write to standard output")
        }
        written => Ok(written.is_ok()),
    }
}

/// Escapes control characters, so that the text prints as a single line.
pub(crate) fn one_line(text: &str) -> String {
    error_help::printable(text, usize::MAX)
}

/// The error returned when the operator declines a confirmation prompt.
#[derive(Debug)]
pub(crate) struct Declined;

impl fmt::Display for Declined {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("cancelled: nothing was done")
    }
}

/// Prompts for confirmation. The operator has to type `word` to continue.
pub(crate) fn confirm(question: &str, word: &str) -> anyhow::Result<()> {
    if !io::stdin().is_terminal() {
        bail!(
            Explanation::new("cannot prompt for confirmation without a terminal")
                .help("add --yes to confirm")
        );
    }
    let mut question = format!("{question} Type \"{word}\" to continue: ");
    drop_typed(io::stdin()).context("cannot use the terminal")?;
    loop {
        match prompt(io::stdin(), &question).context("cannot read your answer")?.as_deref() {
            Some(answer) if answer == word => return Ok(()),
            None | Some("" | "n" | "no") => bail!(Declined),
            Some(_) => question = format!("Type \"{word}\" to continue, or \"no\": "),
        }
    }
}

/// Discards input typed before a prompt, because the operator had not read the prompt yet.
pub(crate) fn drop_typed(keyboard: impl AsFd) -> io::Result<()> {
    Ok(tcflush(keyboard, QueueSelector::IFlush)?)
}

/// Returns true if a person, rather than a script, may be typing at the terminal `keyboard`. A script can supply input through a
/// pseudo-terminal.
///
/// A person is assumed if `keyboard` is the process's controlling terminal. A person is also assumed if stdout or stderr is a terminal,
/// because someone could then see a prompt.
pub(crate) fn is_attended(keyboard: impl AsFd) -> bool {
    io::stdout().is_terminal() || io::stderr().is_terminal()
        // The error stands for a foreground group in another PID namespace.
        || matches!(tcgetpgrp(keyboard), Ok(_) | Err(rustix::io::Errno::OPNOTSUPP))
}

/// Shows a prompt and returns the reply in lower case, or `None` at end of input.
pub(crate) fn prompt(keyboard: impl Read, question: &str) -> io::Result<Option<String>> {
    eprint!("{question}");
    let mut answer = String::new();
    let length = BufReader::new(keyboard).read_line(&mut answer)?;
    if length == 0 {
        return Ok(None);
    }
    Ok(Some(answer.trim().to_lowercase()))
}

/// Formats a future time in UTC, followed by the time remaining.
pub(crate) fn deadline(unix_seconds: u64) -> String {
    let left = unix_seconds.saturating_sub(store::clock::unix_now());
    format!("{}, in {}", cluster::utc_time(unix_seconds), time_left(left))
}

/// Formats a remaining duration in words. The formatter rounds down, so 1% is added first. Otherwise a seven-day countdown would show six
/// days after only one second.
pub(crate) fn time_left(seconds: u64) -> String {
    cluster::words::duration(seconds.saturating_add(seconds / 100))
}

/// Normalises a hash or code for comparison, by removing differences that arise in copying: case, a `0x` prefix, spaces and punctuation.
pub(crate) fn plain(name: &str) -> String {
    let name = name.trim().trim_start_matches("0x").to_lowercase();
    name.chars().filter(char::is_ascii_alphanumeric).collect()
}

/// Renders the text as a QR code of Unicode characters, light on dark to suit most terminals.
pub(crate) fn qr_code(line: &str) -> Option<String> {
    let code = QrCode::with_error_correction_level(line, EcLevel::L).ok()?;
    let picture = code.render::<Dense1x2>().dark_color(Dense1x2::Light).light_color(Dense1x2::Dark).build();
    Some(format!("{picture}\n"))
}
