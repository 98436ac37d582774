//! Confinement on Linux.

#![allow(unsafe_code, reason = "signals, sessions and inherited descriptors are set through the C library")]

mod broker;
mod filter;
mod handler;
mod message;
mod pulse;

use std::ffi::CStr;
use std::io;
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};

use landlock::{ABI, Access, AccessFs, PathBeneath, Ruleset, RulesetAttr, RulesetCreatedAttr, RulesetStatus};
use rustix::fs::{FileType, Mode, OFlags};
use rustix::net::{AddressFamily, SocketFlags, SocketType};

pub use self::broker::serve;
pub use self::handler::refused_calls;
pub use self::pulse::{PULSE, send_pulse, stop_without_pulse};
use crate::Right;

/// Only the rights of Linux 5.13 are used, so a process is confined alike on every kernel.
const LANDLOCK: ABI = ABI::V1;

/// Why no process can be confined here, if so. A thread of its own tries both mechanisms.
///
/// # Errors
/// The trial fails with an error that means no missing or forbidden call. An intruder could cause that by using up a resource.
pub fn obstacle() -> io::Result<Option<String>> {
    let trial = || {
        let of_landlock =
            "the kernel has no Landlock, or a filter of the service or the container refuses its calls";
        let of_seccomp =
            "the kernel has no seccomp, or a filter of the service or the container refuses that call";
        let outcome = match close_files(&[]) {
            Ok(()) => filter::try_out().map_err(|error| (of_seccomp, error)),
            Err(error) => Err((of_landlock, error)),
        };
        let Err((why, error)) = outcome else { return Ok(None) };
        match error.raw_os_error() {
            None | Some(libc::ENOSYS | libc::EOPNOTSUPP | libc::EINVAL | libc::EPERM | libc::EACCES) => {
                Ok(Some(why.to_owned()))
            }
            Some(_) => Err(error),
        }
    };
    std::thread::Builder::new()
        .spawn(trial)?
        .join()
        .map_err(|_| io::Error::other("the trial has panicked"))?
}

/// The two ends of the socket between a broker and its confined process.
///
/// # Errors
/// The system lacks a resource.
pub fn broker_pair() -> io::Result<(OwnedFd, OwnedFd)> {
    Ok(rustix::net::socketpair(AddressFamily::UNIX, SocketType::SEQPACKET, SocketFlags::CLOEXEC, None)?)
}

/// Makes a child process depend on its parent alone. The child gets this name, has no terminal and only its three standard descriptors,
/// leaves the signals that stop a service to the parent, and is killed when the thread ends that has started it.
///
/// Call it before the process opens any file.
///
/// # Errors
/// The system refuses one of these steps.
pub fn detach(name: &CStr) -> io::Result<()> {
    for signal in [libc::SIGINT, libc::SIGTERM, libc::SIGHUP] {
        // SAFETY: no handler is installed, and the call touches no memory.
        unsafe { libc::signal(signal, libc::SIG_IGN) };
    }
    // SAFETY: the calls take numbers, and a name that outlives them.
    let results = unsafe {
        [
            libc::prctl(libc::PR_SET_PDEATHSIG, libc::SIGKILL as libc::c_ulong),
            libc::prctl(libc::PR_SET_NAME, name.as_ptr()),
            libc::setsid(),
        ]
    };
    if results.contains(&-1) {
        return Err(io::Error::last_os_error());
    }
    pulse::hold_back()?;
    // An inherited descriptor may be the pipe of a passphrase, and Landlock does not judge what is open already.
    let names = std::fs::read_dir("/proc/self/fd")?.map(|entry| Ok(entry?.file_name()));
    for name in names.collect::<io::Result<Vec<_>>>()? {
        if let Some(descriptor @ 3..) = name.to_str().and_then(|name| name.parse().ok()) {
            // SAFETY: nothing in this process owns a descriptor yet. That of the listing is closed already.
            unsafe { libc::close(descriptor) };
        }
    }
    Ok(())
}

/// Confines this process for good. It can still read what lies beneath `readable`, and asks the broker for all other files.
///
/// # Errors
/// The process has a second thread, which Landlock would leave out; or there is an [`obstacle`].
pub fn enter(broker: OwnedFd, readable: &[PathBuf]) -> io::Result<()> {
    if std::fs::read_dir("/proc/self/task")?.count() != 1 {
        return Err(io::Error::other("the process has more than one thread"));
    }
    let open = |path| rustix::fs::open(path, OFlags::PATH | OFlags::CLOEXEC, Mode::empty());
    // Each system lacks some of the places of libraries.
    let places: Vec<OwnedFd> = readable.iter().filter_map(|path| open(path.as_path()).ok()).collect();
    // This link also leads to a working directory that the user may not enter.
    handler::install(broker, open("/proc/self/cwd".as_ref())?)?;
    close_files(&places)?;
    // The kernel may drop an entry of `/proc` that nothing keeps open, and its rule with it.
    std::mem::forget(places);
    filter::apply()
}

/// Goes on in a confined copy of this process, which has one thread. The original serves the copy's files, and ends as the copy does.
/// Where no process can be confined, nothing changes.
///
/// # Errors
/// The system lacks a resource, or the process has a second thread.
pub fn go_on_confined(right: impl Fn(&Path) -> Option<Right> + Sync) -> io::Result<()> {
    if obstacle()?.is_some() {
        return Ok(());
    }
    let ((ours, theirs), mut status) = (broker_pair()?, 0);
    // SAFETY: the caller has no second thread that could hold a lock.
    let copy = match unsafe { libc::fork() } {
        -1 => return Err(io::Error::last_os_error()),
        0 => {
            drop(ours);
            // SAFETY: the call takes numbers.
            unsafe { libc::prctl(libc::PR_SET_PDEATHSIG, libc::SIGKILL as libc::c_ulong) };
            return enter(theirs, &[]);
        }
        copy => copy,
    };
    drop(theirs);
    serve(&ours, right, |_| {});
    // SAFETY: the call writes one number.
    let has_exited = unsafe { libc::waitpid(copy, &raw mut status, 0) } == copy && libc::WIFEXITED(status);
    if !has_exited {
        return Err(io::Error::other("its confined process was killed"));
    }
    std::process::exit(libc::WEXITSTATUS(status))
}

/// Lets this thread and its later children only read, and only beneath these places.
fn close_files(readable: &[OwnedFd]) -> io::Result<()> {
    let restrict = || {
        let mut rules = Ruleset::default().handle_access(AccessFs::from_all(LANDLOCK))?.create()?;
        for place in readable {
            let is_directory =
                rustix::fs::fstat(place).is_ok_and(|found| FileType::from_raw_mode(found.st_mode).is_dir());
            let rights =
                if is_directory { AccessFs::ReadFile | AccessFs::ReadDir } else { AccessFs::ReadFile.into() };
            rules = rules.add_rule(PathBeneath::new(place, rights))?;
        }
        rules.restrict_self()
    };
    match restrict() {
        Ok(status) if status.ruleset == RulesetStatus::FullyEnforced => Ok(()),
        Ok(_) => Err(io::Error::new(io::ErrorKind::Unsupported, "Landlock is not enforced")),
        Err(error) => Err(io::Error::from_raw_os_error(*landlock::Errno::from(error))),
    }
}
