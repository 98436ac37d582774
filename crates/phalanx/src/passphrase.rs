//! Obtains the single passphrase for a node's keystores from a file, a systemd credential or the terminal, in that order.
//!
//! The passphrase never appears in an argument, an environment variable or any output. If its source cannot be read twice, it is cached for
//! the lifetime of the process, and passed through a pipe when the process restarts itself.

#![allow(unsafe_code, reason = "for an inherited descriptor, and the terminal's process group")]

use std::fs::{File, OpenOptions};
use std::io::{self, IsTerminal, Read, Write};
use std::os::fd::{AsRawFd, FromRawFd, IntoRawFd, RawFd};
use std::os::unix::fs::FileTypeExt;
use std::path::{Path, PathBuf};
use std::sync::{LazyLock, Mutex, MutexGuard, PoisonError};

use anyhow::{Context, bail, ensure};
use custody::{KeystoreDirectory, Passphrase};
use error_help::Explanation;
use rustix::io::{FdFlags, fcntl_setfd};
use rustix::termios::{LocalModes, OptionalActions, SpecialCodeIndex, tcgetattr, tcsetattr};
use zeroize::Zeroizing;

use crate::errors::Help;

/// The name of the systemd credential that holds the passphrase of the node's keystores.
const CREDENTIAL: &str = "validator-keys-password";

/// The environment variable that tells the node where to read the keystore passphrase after it has restarted itself with `exec`. Its value
/// is `pid:descriptor`, where the descriptor is that of a pipe.
///
/// `exec` keeps the process ID. Child processes inherit the variable too, but ignore it because their IDs differ.
const PIPE: &str = "_PHALANX_PASSPHRASE_PIPE";

/// The maximum length of a passphrase that the node passes on through a pipe when it restarts itself. The pipe has no reader until after
/// the restart, and any pipe can buffer this much. A terminal does not accept longer lines either.
const MAX_BYTES: usize = 4_096;

/// A new passphrase with fewer characters gets a warning.
const ADVISED_LENGTH: usize = 12;

const ATTEMPTS: usize = 3;
const CONTROL_C: u8 = 3;

/// Returns the passphrase for reading the keystores in a directory. If none was supplied, prompts for it, but only if none of the keystores
/// has its own password file.
///
/// If only some have one, returns `None` without prompting. The remaining password files may have been lost, and a prompt would then leave
/// an unattended node waiting for input.
pub(crate) fn for_keystores(directory: &Path, file: Option<&Path>) -> anyhow::Result<Option<Passphrase>> {
    if let Some(passphrase) = at_hand(file)? {
        return Ok(Some(passphrase));
    }
    // Whoever reads the keystores reports what is wrong with the directory.
    let read = |passphrase: Option<&Passphrase>| {
        KeystoreDirectory::read(directory, passphrase).ok().map(|(found, _)| found)
    };
    let Some(terminal) = Terminal::open() else { return Ok(None) };
    if !read(None).is_some_and(|found| matches!(found.own_passwords(), (0, 1..))) {
        return Ok(None);
    }
    let prompt = format!(
        "Passphrase for the keystores in {}: ",
        crate::terminal::one_line(&directory.display().to_string())
    );
    for _ in 0..ATTEMPTS {
        let typed = terminal.prompt(&prompt)?;
        if read(Some(&typed)).is_some_and(|found| found.accepts_passphrase()) {
            return Ok(Some(keep(typed)));
        }
        eprintln!("Wrong passphrase.");
    }
    bail!("wrong passphrase for the keystores in {} ({ATTEMPTS} attempts)", directory.display())
}

/// Returns the passphrase for the keystores in `directory`, prompting if necessary as `for_keystores` does. Use this in a command that
/// reads several directories: a passphrase typed for an earlier directory is reused only if it also opens this one.
pub(crate) fn for_further_keystores(
    directory: &Path,
    file: Option<&Path>,
) -> anyhow::Result<Option<Passphrase>> {
    let is_wrong = |typed: &mut Passphrase| {
        source(file).is_none()
            && KeystoreDirectory::read(directory, Some(typed))
                .is_ok_and(|(found, _)| !found.accepts_passphrase())
    };
    kept().take_if(is_wrong);
    for_keystores(directory, file)
}

/// Returns the passphrase for encrypting new keystores, or `None` if each keystore should get a password file. If `should_prompt` is true,
/// prompts the operator to choose one.
pub(crate) fn for_new_keystores(
    file: Option<&Path>,
    should_prompt: bool,
) -> anyhow::Result<Option<Passphrase>> {
    if let Some(source) = source(file)
        && should_prompt
    {
        bail!(
            Explanation::new(format!(
                "--ask-passphrase: a passphrase is already provided in {}",
                source.display()
            ))
            .help("Use only one of the two")
        );
    }
    let passphrase = if should_prompt {
        Some(keep(choose("--validator-keys-password-file")?))
    } else {
        at_hand(file)?.map(accept_new).transpose()?
    };
    if passphrase.is_some() {
        eprintln!(
            "No password files will be written for the keystores. Keep a copy of the passphrase: without it, these key shares are lost."
        );
    }
    Ok(passphrase)
}

/// Returns the passphrase if it is available without prompting: from the file, the systemd credential or the cache.
pub(crate) fn at_hand(file: Option<&Path>) -> anyhow::Result<Option<Passphrase>> {
    let known = kept().clone();
    Ok(match source(file) {
        Some(path) if path.is_file() => Some(Passphrase::read(&path)?),
        // A pipe, as from a password manager, has its content only once.
        Some(path) if known.is_none() => Some(keep(Passphrase::read(&path)?)),
        _ => known,
    })
}

pub(crate) fn can_prompt() -> bool {
    Terminal::open().is_some()
}

/// Prompts the operator twice for a new keystore passphrase. If there is no terminal, the error suggests using `flag` instead.
pub(crate) fn choose(flag: &str) -> anyhow::Result<Passphrase> {
    choose_for("the keystores", flag)
}

/// Prompts the operator twice for a new passphrase that protects `what`. If there is no terminal, the error suggests using `flag` instead.
pub(crate) fn choose_for(what: &str, flag: &str) -> anyhow::Result<Passphrase> {
    let terminal = Terminal::require(flag)?;
    for _ in 0..ATTEMPTS {
        let typed = terminal.prompt(&format!("New passphrase for {what}: "))?;
        if typed.length() == 0 {
            eprintln!("The passphrase cannot be empty.");
        } else if typed.is_same(&terminal.prompt("Repeat the passphrase: ")?) {
            return accept_new(typed);
        } else {
            eprintln!("The passphrases do not match.");
        }
    }
    bail!("no passphrase was set, so nothing was changed")
}

/// Prompts for a passphrase until `open` accepts one. Returns `None` after `ATTEMPTS` wrong passphrases.
pub(crate) fn prompt_until<T>(
    what: &str,
    flag: &str,
    open: impl Fn(&Passphrase) -> Option<T>,
) -> anyhow::Result<Option<T>> {
    let terminal = Terminal::require(flag)?;
    for _ in 0..ATTEMPTS {
        if let Some(opened) = open(&terminal.prompt(&format!("Passphrase for {what}: "))?) {
            return Ok(Some(opened));
        }
        eprintln!("Wrong passphrase.");
    }
    Ok(None)
}

/// Validates a new passphrase. Rejects an empty one, and warns if it is short or has whitespace that may be unintended.
pub(crate) fn accept_new(passphrase: Passphrase) -> anyhow::Result<Passphrase> {
    let place = passphrase.file().map(|file| format!(" in {}", file.display())).unwrap_or_default();
    ensure!(
        passphrase.length() > 0,
        Explanation::new(format!("the passphrase{place} is empty")).help("add a passphrase to the file")
    );
    let text = passphrase.expose().trim_matches(char::is_control);
    if passphrase.length() < ADVISED_LENGTH {
        crate::terminal::warning(&format!(
            "the passphrase{place} is shorter than {ADVISED_LENGTH} characters and could be guessed"
        ));
    }
    if text.trim() != text || text.contains('\n') {
        crate::terminal::warning(&format!(
            "the passphrase{place} spans several lines, or starts or ends with a space. Everything except line endings counts \
             as part of it"
        ));
    }
    Ok(passphrase)
}

/// Passes the cached keystore passphrase, if any, to the process that `command` will start.
///
/// A node restarts itself with `exec`. The new process cannot read the passphrase again from a one-time source, such as the terminal
/// prompt. So this writes the passphrase into a pipe that the new process inherits.
pub(crate) fn hand_on(command: &mut std::process::Command) -> anyhow::Result<()> {
    command.env_remove(PIPE);
    let Some(passphrase) = kept().clone() else { return Ok(()) };
    let failed = "cannot pass the passphrase to the restarted process; start the node manually";
    ensure!(
        passphrase.expose().len() <= MAX_BYTES,
        "{failed}: the passphrase is longer than {MAX_BYTES} bytes"
    );
    let (reader, mut writer) = io::pipe().context(failed)?;
    writer.write_all(passphrase.expose().as_bytes()).context(failed)?;
    // Without flags, the descriptor stays open in the next program.
    fcntl_setfd(&reader, FdFlags::empty()).context(failed)?;
    command.env(PIPE, format!("{}:{}", std::process::id(), reader.into_raw_fd()));
    Ok(())
}

/// Reads the keystore passphrase from the pipe that this process left open before it restarted itself with `exec`. `variable` is the value
/// of `_PHALANX_PASSPHRASE_PIPE`, in the form `pid:descriptor`.
fn handed_on(variable: String) -> Option<Passphrase> {
    let descriptor: RawFd = variable.strip_prefix(&format!("{}:", std::process::id()))?.parse().ok()?;
    if descriptor <= 2 {
        return None;
    }
    // SAFETY: `hand_on` has left this descriptor open in this very process, and this function runs once.
    let mut pipe = unsafe { File::from_raw_fd(descriptor) };
    if !pipe.metadata().is_ok_and(|file| file.file_type().is_fifo()) {
        std::mem::forget(pipe);
        return None;
    }
    let mut bytes = Zeroizing::new(vec![0; MAX_BYTES]);
    let length = pipe.read(&mut bytes).ok()?;
    Some(Passphrase::new(str::from_utf8(&bytes[..length]).ok()?.to_owned()))
}

fn kept() -> MutexGuard<'static, Option<Passphrase>> {
    static KEPT: LazyLock<Mutex<Option<Passphrase>>> =
        LazyLock::new(|| Mutex::new(std::env::var(PIPE).ok().and_then(handed_on)));
    KEPT.lock().unwrap_or_else(PoisonError::into_inner)
}

fn keep(passphrase: Passphrase) -> Passphrase {
    kept().insert(passphrase).clone()
}

fn source(file: Option<&Path>) -> Option<PathBuf> {
    let credential = || Some(Path::new(&std::env::var_os("CREDENTIALS_DIRECTORY")?).join(CREDENTIAL));
    file.map(Path::to_owned).or_else(|| credential().filter(|path| path.is_absolute() && path.exists()))
}

/// The controlling terminal (`/dev/tty`), for passphrase prompts. Stdin is not used, because other input for the command may be piped to
/// it.
struct Terminal(File);

impl Terminal {
    fn open() -> Option<Terminal> {
        let is_attended = io::stdin().is_terminal() || io::stderr().is_terminal();
        if !is_attended {
            return None;
        }
        let file = OpenOptions::new().read(true).write(true).open("/dev/tty").ok()?;
        // A background job would be stopped when it prompts. In a PID namespace both groups may be 0, which rustix cannot represent.
        // SAFETY: these calls touch no memory.
        let is_in_foreground = unsafe { libc::tcgetpgrp(file.as_raw_fd()) == libc::getpgrp() };
        if is_in_foreground { Some(Terminal(file)) } else { None }
    }

    fn require(flag: &str) -> anyhow::Result<Terminal> {
        Terminal::open()
            .context("cannot prompt for a passphrase without a terminal")
            .help(format!("put the passphrase in a file and pass it with {flag}"))
    }

    /// Shows the prompt and reads a line with echo turned off.
    fn prompt(&self, prompt: &str) -> anyhow::Result<Passphrase> {
        let mut bytes = Zeroizing::new(vec![0; MAX_BYTES]);
        let length = self.read_unseen(prompt, &mut bytes).context("cannot prompt for the passphrase")?;
        let line = bytes[..length].strip_suffix(b"\n").context("cancelled: no passphrase entered")?;
        let text = str::from_utf8(line)
            .ok()
            .context("the terminal input is not valid UTF-8")
            .help("put the passphrase in a file")?;
        Ok(Passphrase::new(text.to_owned()))
    }

    fn read_unseen(&self, prompt: &str, bytes: &mut [u8]) -> io::Result<usize> {
        let mut file = &self.0;
        let usual = tcgetattr(file)?;
        let mut unseen = usual.clone();

        // Ctrl-C ends the line and not the process, which would leave the terminal without its echo.
        unseen.local_modes.insert(LocalModes::ICANON);
        unseen.local_modes.remove(LocalModes::ECHO | LocalModes::ISIG);
        unseen.special_codes[SpecialCodeIndex::VEOL] = CONTROL_C;

        tcsetattr(file, OptionalActions::Now, &unseen)?;
        let length = file.write_all(prompt.as_bytes()).and_then(|()| file.read(bytes));
        tcsetattr(file, OptionalActions::Now, &usual)?;
        file.write_all(b"\n").and(length)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_typed_passphrase_reaches_the_restarted_program_and_no_variable() {
        keep(Passphrase::new("typed wörds".to_owned()));
        let mut command = std::process::Command::new("phalanx");
        hand_on(&mut command).expect("a pipe");
        kept().take();
        let variables: Vec<_> = command.get_envs().collect();
        let [(_, Some(value))] = variables[..] else { panic!("{variables:?}") };
        let value = value.to_str().expect("text");
        assert!(!value.contains("typed") && command.get_args().next().is_none());
        assert!(handed_on(format!("1{value}")).is_none(), "another process takes nothing");
        assert_eq!(handed_on(value.to_owned()).expect("it arrives").expose(), "typed wörds");
    }
}
