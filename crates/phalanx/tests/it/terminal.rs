//! Runs the program on a terminal of its own.

use std::fs::File;
use std::io;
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
