//! Runs the program on a terminal of its own.

use std::fs::File;
use std::io::{self, Read, Write};
use std::os::fd::FromRawFd;
use std::os::unix::process::CommandExt;
use std::process::{Child, Command};
use std::ptr::null_mut;

/// Returns the process, and the side of its terminal at which a person reads and types.
pub(crate) fn start(mut command: Command) -> (Child, File) {
    let (mut ours, mut theirs) = (0, 0);
    // SAFETY: the call writes two descriptors, which nothing else owns.
    let (terminal, side) = unsafe {
        assert_eq!(libc::openpty(&raw mut ours, &raw mut theirs, null_mut(), null_mut(), null_mut()), 0);
        (File::from_raw_fd(ours), File::from_raw_fd(theirs))
    };
    // Copies are closed in the programs of other tests.
    let copy = |file: &File| file.try_clone().expect("a copy");
    command.stdin(copy(&side)).stdout(copy(&side)).stderr(copy(&side));
    // SAFETY: both calls may be made between fork and exec.
    unsafe {
        command.pre_exec(|| match libc::setsid() < 0 || libc::ioctl(0, libc::TIOCSCTTY as _, 0) < 0 {
            true => Err(io::Error::last_os_error()),
            false => Ok(()),
        });
    }
    // The program must not inherit our side, or closing it would not end the terminal.
    let kept = copy(&terminal);
    drop((terminal, side));
    (command.spawn().expect("the program starts"), kept)
}

pub(crate) fn read_until(terminal: &mut File, words: &str) -> String {
    let (mut screen, mut byte) = (Vec::new(), [0]);
    while !screen.ends_with(words.as_bytes()) {
        assert!(
            terminal.read_exact(&mut byte).is_ok(),
            "no {words:?} in: {}",
            String::from_utf8_lossy(&screen)
        );
        screen.push(byte[0]);
    }
    String::from_utf8_lossy(&screen).into_owned()
}

/// Runs a command to completion, types these lines at its confirmation prompt, and returns the output up to the prompt.
pub(crate) fn answered(command: Command, lines: &str) -> String {
    let (mut child, mut terminal) = start(command);
    let screen = read_until(&mut terminal, "to continue: ");
    for (number, line) in lines.lines().enumerate() {
        if number > 0 {
            read_until(&mut terminal, "or \"no\": ");
        }
        writeln!(terminal, "{line}").expect("it is typed");
    }
    child.wait().expect("it ends");
    screen
}
