//! Confines a process on Linux, using Landlock and seccomp.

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
pub use self::handler::take_refused_calls;
pub use self::pulse::{PULSE, send_pulse, start_pulse_watchdog};
use crate::Right;

/// The Landlock version of Linux 5.13. The sandbox uses no newer features, so that the confinement is the same on every kernel.
const LANDLOCK: ABI = ABI::V1;

/// Tests whether this system can confine a process, by trying Landlock and seccomp on a temporary thread.
///
/// Returns `None` if both work. Returns an explanation if one of their system calls is missing or forbidden.
///
/// # Errors
/// The test failed for any other reason, such as a lack of memory. An intruder could cause such a failure, so the caller must not turn
/// confinement off after an error.
pub fn blocker() -> io::Result<Option<String>> {
    let trial = std::thread::Builder::new().spawn(try_confining_thread)?;
    trial.join().map_err(|_| io::Error::other("the sandbox self-test panicked"))?
}

/// Applies Landlock and seccomp to the calling thread. Returns an explanation if either mechanism is unavailable.
fn try_confining_thread() -> io::Result<Option<String>> {
    // A failure means that the kernel lacks the mechanism, or that systemd or the container runtime blocks its system calls.
    if let Err(error) = restrict_file_access(&[]) {
        let why = "the kernel does not support Landlock, or the service's or container's system call filter blocks it";
        return explain_if_unavailable(error, why);
    }
    if let Err(error) = filter::try_out() {
        let why = "the kernel does not support seccomp, or the service's or container's system call filter blocks it";
        return explain_if_unavailable(error, why);
    }
    Ok(None)
}

/// Returns `Ok(Some(why))` if `error` means that a system call is missing or forbidden. Any other error is returned as it is.
///
/// An error without an operating system code counts as a missing system call.
fn explain_if_unavailable(error: io::Error, why: &str) -> io::Result<Option<String>> {
    match error.raw_os_error() {
        None | Some(libc::ENOSYS | libc::EOPNOTSUPP | libc::EINVAL | libc::EPERM | libc::EACCES) => {
            Ok(Some(why.to_owned()))
        }
        Some(_) => Err(error),
    }
}

/// Creates the socket pair that connects a sandboxed process to its broker, which runs in another process and opens files on its behalf.
///
/// # Errors
/// Fails if the system is out of resources.
pub fn broker_pair() -> io::Result<(OwnedFd, OwnedFd)> {
    Ok(rustix::net::socketpair(AddressFamily::UNIX, SocketType::SEQPACKET, SocketFlags::CLOEXEC, None)?)
}

/// Names this child process, and detaches it from everything but its parent.
///
/// The child loses its terminal and all descriptors except the three standard ones. The child ignores SIGINT, SIGTERM and SIGHUP, which the
/// parent handles. The kernel kills the child when the thread that started it ends.
///
/// Call this function before the process opens any file.
///
/// # Errors
/// The system refuses one of these steps.
pub fn detach(name: &CStr) -> io::Result<()> {
    for signal in [libc::SIGINT, libc::SIGTERM, libc::SIGHUP] {
        // SAFETY: no handler is installed, and the call touches no memory.
        unsafe { libc::signal(signal, libc::SIG_IGN) };
    }
    // SAFETY: the arguments are integers, and a string that outlives the calls.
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
    pulse::block_pulse_signal()?;
    // Close all inherited descriptors, because Landlock does not restrict files that are already open. An inherited descriptor could be the
    // pipe that carries a passphrase.
    let listing = std::fs::read_dir("/proc/self/fd")?.map(|entry| Ok(entry?.file_name()));
    for file_name in listing.collect::<io::Result<Vec<_>>>()? {
        let number: Option<libc::c_int> = file_name.to_str().and_then(|text| text.parse().ok());
        if let Some(descriptor) = number
            && descriptor > libc::STDERR_FILENO
        {
            // SAFETY: no Rust value owns a descriptor yet. The list includes the descriptor of `read_dir`, which is already closed. Closing
            // it again gives a harmless EBADF.
            unsafe { libc::close(descriptor) };
        }
    }
    Ok(())
}

/// Sandboxes this process irreversibly. The process can still read the files beneath `readable`. Any other file access is sent as a request
/// over `broker`, a socket to the unsandboxed process that checks and performs it.
///
/// # Errors
/// Fails if the system does not support the sandbox (see [`blocker`]). Also fails if the process has a second thread, because Landlock
/// restricts only the calling thread.
pub fn enter(broker: OwnedFd, readable: &[PathBuf]) -> io::Result<()> {
    if std::fs::read_dir("/proc/self/task")?.count() != 1 {
        return Err(io::Error::other("the process has more than one thread"));
    }
    let open = |path| rustix::fs::open(path, OFlags::PATH | OFlags::CLOEXEC, Mode::empty());
    // No system has all of the usual library directories, so skip any path that cannot be opened.
    let places: Vec<OwnedFd> = readable.iter().filter_map(|path| open(path.as_path()).ok()).collect();
    // `/proc/self/cwd` opens the working directory even if the user has no permission to enter it.
    handler::install(broker, open("/proc/self/cwd".as_ref())?)?;
    restrict_file_access(&places)?;
    // `readable` may include a `/proc` entry. If nothing holds that entry open, the kernel can evict it from memory, and its Landlock rule
    // is lost. So keep the descriptors open forever.
    std::mem::forget(places);
    filter::apply()
}

/// Forks this process, which must have only one thread. The child is sandboxed, and returns from this function. The parent performs the
/// child's file operations for it, and finally exits with the child's status. `access_to` returns what the child may do with a path.
///
/// If the system does not support the sandbox, this function returns without forking.
///
/// # Errors
/// Fails if the system is out of resources, or if the child is killed or cannot be sandboxed.
pub fn confine_if_supported(access_to: impl Fn(&Path) -> Option<Right> + Sync) -> io::Result<()> {
    if blocker()?.is_some() {
        return Ok(());
    }
    let (broker_end, child_end) = broker_pair()?;
    // SAFETY: the caller has no second thread that could hold a lock.
    let child = match unsafe { libc::fork() } {
        -1 => return Err(io::Error::last_os_error()),
        0 => {
            // This is the child. The `prctl` call makes the kernel kill the child when the parent ends.
            drop(broker_end);
            // SAFETY: the call takes only integers.
            unsafe { libc::prctl(libc::PR_SET_PDEATHSIG, libc::SIGKILL as libc::c_ulong) };
            return enter(child_end, &[]);
        }
        child => child,
    };
    drop(child_end);
    serve(&broker_end, access_to, |_| {});
    let mut status = 0;
    // SAFETY: the call writes only to `status`, which outlives it.
    let ended_process = unsafe { libc::waitpid(child, &raw mut status, 0) };
    let has_exited = ended_process == child && libc::WIFEXITED(status);
    if !has_exited {
        return Err(io::Error::other("the sandboxed test process was killed"));
    }
    std::process::exit(libc::WEXITSTATUS(status))
}

/// Restricts file access with Landlock. Afterwards, this thread and its future children can only read the files beneath `readable`.
fn restrict_file_access(readable: &[OwnedFd]) -> io::Result<()> {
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
