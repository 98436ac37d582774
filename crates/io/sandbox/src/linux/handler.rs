//! The SIGSYS handler for the system calls that the seccomp filter traps. The handler forwards file operations to the broker. Most other
//! calls fail and are recorded for the log.
//!
//! The handler runs on the thread of the trapped call, possibly inside `malloc`. So the handler must not allocate memory or change `errno`.

#![allow(unsafe_code, reason = "a signal handler reads the call's arguments and writes its result")]

use std::ffi::CStr;
use std::io::{self, IoSlice};
use std::mem::ManuallyDrop;
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, FromRawFd, IntoRawFd, OwnedFd};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};

use libc::{AT_FDCWD, c_int, c_long, c_void, siginfo_t, ucontext_t};
use rustix::fs::{Mode, OFlags};
use rustix::io::{DupFlags, Errno, FdFlags};
use rustix::net::{AddressFamily, SendFlags, SocketFlags, SocketType};

use super::filter::{INTERNET_ADDRESS_BYTES, MODIFYING_FLAGS, SOCKET_TYPE_MASK};
use super::message::{self, CONNECT, DELETE, MAKE_DIRECTORY, OPEN, RENAME, SET_MODE, SET_OWNER};

/// The `si_code` of a signal that a seccomp filter has raised (`SYS_SECCOMP`).
const FROM_FILTER: c_int = 1;

/// The file descriptors with which the `SIGSYS` handler emulates the file operations that the seccomp filter has trapped.
struct Descriptors {
    working_directory: OwnedFd,
    /// The socket to the broker, the unsandboxed process that checks and performs file operations for this one.
    broker: OwnedFd,
}

static DESCRIPTORS: OnceLock<Descriptors> = OnceLock::new();

/// A bit set of the system call numbers that were refused.
static REFUSED: [AtomicU64; 16] = [const { AtomicU64::new(0) }; 16];

/// The leading fields of `siginfo_t` for `SIGSYS`.
#[repr(C)]
struct Trap {
    signal: c_int,
    error: c_int,
    code: c_int,
    address: *mut c_void,
    call: c_int,
}

/// Returns the system calls that the sandbox has refused since this function was last called. Each is listed once, by its system call
/// number.
pub fn take_refused_calls() -> Vec<u32> {
    let mut calls = Vec::new();
    for (word_index, word) in (0..).zip(&REFUSED) {
        let bits = word.swap(0, Ordering::Relaxed);
        for bit in 0..64 {
            if bits & (1 << bit) != 0 {
                calls.push(64 * word_index + bit);
            }
        }
    }
    calls
}

pub(super) fn install(broker: OwnedFd, working_directory: OwnedFd) -> io::Result<()> {
    DESCRIPTORS.get_or_init(|| Descriptors { working_directory, broker });
    // SAFETY: all zeros is a valid value of both structures, which outlive the calls. `on_trap` has the signature that `SA_SIGINFO`
    // requires.
    let results = unsafe {
        let (mut action, mut signals): (libc::sigaction, libc::sigset_t) = std::mem::zeroed();
        action.sa_sigaction = on_trap as *const () as usize;
        action.sa_flags = libc::SA_SIGINFO;
        [
            libc::sigaction(libc::SIGSYS, &raw const action, std::ptr::null_mut()),
            libc::sigaddset(&raw mut signals, libc::SIGSYS),
            libc::sigprocmask(libc::SIG_UNBLOCK, &raw const signals, std::ptr::null_mut()),
        ]
    };
    if results.contains(&-1) { Err(io::Error::last_os_error()) } else { Ok(()) }
}

/// Handles SIGSYS: reads the trapped system call from the saved registers, emulates the call, and writes the result back.
extern "C" fn on_trap(_: c_int, trap: *mut siginfo_t, context: *mut c_void) {
    // SAFETY: the kernel passes both structures to this thread alone.
    let (trap, context) = unsafe { (&*trap.cast::<Trap>(), &mut *context.cast::<ucontext_t>()) };
    if trap.code != FROM_FILTER {
        return;
    }
    #[cfg(target_arch = "x86_64")]
    let (registers, argument_registers, result_register) = (
        &mut context.uc_mcontext.gregs,
        [libc::REG_RDI, libc::REG_RSI, libc::REG_RDX, libc::REG_R10].map(|register| register as usize),
        libc::REG_RAX as usize,
    );
    #[cfg(target_arch = "aarch64")]
    let (registers, argument_registers, result_register) = (&mut context.uc_mcontext.regs, [0, 1, 2, 3], 0);
    let (call, arguments) =
        newer_form(trap.call.into(), argument_registers.map(|register| registers[register] as usize));
    // SAFETY: the arguments belong to the trapped call. The kernel's signal mask is the first 64 bits of the C library's `sigset_t`.
    let result = unsafe { emulate_call(call, arguments, &mut *(&raw mut context.uc_sigmask).cast()) };
    let return_value = result.unwrap_or_else(|error| -error.raw_os_error());
    registers[result_register] = i64::from(return_value) as _;
}

/// Translates a legacy x86-64 system call, such as `open`, into its `*at` form. Returns other calls unchanged.
fn newer_form(call: c_long, arguments: [usize; 4]) -> (c_long, [usize; 4]) {
    #[cfg(target_arch = "x86_64")]
    {
        let cwd = AT_FDCWD as usize;
        match (call, arguments) {
            (libc::SYS_open, [name, flags, mode, _]) => return (libc::SYS_openat, [cwd, name, flags, mode]),
            (libc::SYS_unlink, [name, ..]) => return (libc::SYS_unlinkat, [cwd, name, 0, 0]),
            (libc::SYS_mkdir, [name, mode, ..]) => return (libc::SYS_mkdirat, [cwd, name, mode, 0]),
            // The fifth argument, `AT_SYMLINK_NOFOLLOW`, is left out: the handler never reads the flags of `fchownat`.
            (libc::SYS_lchown, [name, user, group, _]) => {
                return (libc::SYS_fchownat, [cwd, name, user, group]);
            }
            (libc::SYS_rename, [from, to, ..]) => return (RENAME_AT, [cwd, from, cwd, to]),
            _ => {}
        }
    }
    (call, arguments)
}

/// The number of the `renameat` system call, which the `libc` crate lacks for some targets.
const RENAME_AT: c_long = if cfg!(target_arch = "x86_64") { 264 } else { 38 };

/// Emulates a trapped system call, and returns its result.
///
/// `mask` holds the thread's saved signal mask, which the kernel restores when the signal handler returns. To emulate `rt_sigprocmask`,
/// this function reads and updates `mask`. Other calls leave it unchanged.
///
/// # Safety
/// The pointers and descriptors among the arguments must be valid for the system call.
unsafe fn emulate_call(call: c_long, arguments: [usize; 4], mask: &mut u64) -> Result<c_int, Errno> {
    let is_cwd = |directory: usize| directory as c_int == AT_FDCWD;
    // SAFETY: the caller guarantees that a path argument points to a C string.
    let path = |pointer: usize| unsafe { CStr::from_ptr(pointer as *const _) };
    // SAFETY: the caller guarantees that a descriptor argument is valid.
    let file = |descriptor: usize| Some(unsafe { BorrowedFd::borrow_raw(descriptor as c_int) });
    let is_descriptor = |argument: usize| argument as c_int >= 0;
    // Forwards an operation to the broker, which performs it on behalf of this confined process.
    let forward = |operation, numbers: [usize; 2], paths, descriptor| {
        call_broker(operation, numbers, paths, descriptor).map(|_| 0)
    };
    // If a match guard fails, the call falls through to the last arm, which refuses it.
    match (call, arguments) {
        (libc::SYS_openat, [directory, name, flags, mode]) if is_cwd(directory) => {
            open(path(name), flags, mode).map(IntoRawFd::into_raw_fd)
        }
        (libc::SYS_unlinkat, [directory, name, flags, _]) if is_cwd(directory) && flags as c_int == 0 => {
            forward(DELETE, [0, 0], [path(name), c""], None)
        }
        (libc::SYS_mkdirat, [directory, name, mode, _]) if is_cwd(directory) => {
            forward(MAKE_DIRECTORY, [mode, 0], [path(name), c""], None)
        }
        (RENAME_AT, [old_directory, old_name, new_directory, new_name])
            if is_cwd(old_directory) && is_cwd(new_directory) =>
        {
            forward(RENAME, [0, 0], [path(old_name), path(new_name)], None)
        }
        (libc::SYS_fchmod, [descriptor, mode, ..]) if is_descriptor(descriptor) => {
            forward(SET_MODE, [mode, 0], [c"", c""], file(descriptor))
        }
        (libc::SYS_fchown, [descriptor, user, group, _]) if is_descriptor(descriptor) => {
            forward(SET_OWNER, [user, group], [c"", c""], file(descriptor))
        }
        (libc::SYS_fchownat, [directory, name, user, group]) if is_cwd(directory) => {
            forward(SET_OWNER, [user, group], [path(name), c""], None)
        }
        (libc::SYS_rt_sigprocmask, [how, new_set, old_set, _]) => {
            let before = *mask;
            // SAFETY: the caller guarantees that the pointer to the new signal set is null or valid.
            let signals = unsafe { (new_set as *const u64).as_ref() };
            *mask = changed_signal_mask(before, how as c_int, signals.copied());
            // SAFETY: the caller guarantees that the pointer for the old signal set is null or valid.
            if let Some(old_mask) = unsafe { (old_set as *mut u64).as_mut() } {
                *old_mask = before;
            }
            Ok(0)
        }
        // The filter cannot inspect the flags of `clone3`. On `ENOSYS`, the C library falls back to `clone`.
        (libc::SYS_clone3, _) => Err(Errno::NOSYS),
        // The C library opens Unix sockets to resolve host names through local services.
        (libc::SYS_socket, [family, kind, ..]) if family as c_int == libc::AF_UNIX => {
            placeholder_socket(kind).map(IntoRawFd::into_raw_fd)
        }
        (libc::SYS_connect, [descriptor, pointer, length, _])
            if is_descriptor(descriptor) && pointer != 0 =>
        {
            // SAFETY: the caller guarantees that the address is valid for the given length.
            let address = unsafe { std::slice::from_raw_parts(pointer as *const u8, length as u32 as usize) };
            // SAFETY: the caller guarantees that the descriptor is valid. `ManuallyDrop` keeps the descriptor open.
            let mut socket = ManuallyDrop::new(unsafe { OwnedFd::from_raw_fd(descriptor as c_int) });
            connect(&mut socket, address).map(|()| 0)
        }
        _ => {
            record_denial(call);
            Err(Errno::PERM)
        }
    }
}

/// Returns the signal mask that `sigprocmask` would set, but with SIGSYS unblocked.
///
/// The C library sometimes blocks all signals. With SIGSYS blocked, the kernel would kill the thread at its next trapped call.
fn changed_signal_mask(before: u64, how: c_int, given: Option<u64>) -> u64 {
    let wanted = match (given, how) {
        (None, _) => before,
        (Some(signals), libc::SIG_BLOCK) => before | signals,
        (Some(signals), libc::SIG_UNBLOCK) => before & !signals,
        (Some(signals), _) => signals,
    };
    let sigsys_bit: u64 = 1 << (libc::SIGSYS - 1);
    wanted & !sigsys_bit
}

/// Marks the system call as refused, by setting its bit in `REFUSED`. If `REFUSED` has too few bits for the call's number, the bit index
/// wraps around.
fn record_denial(call: c_long) {
    let number = call as usize % (64 * REFUSED.len());
    REFUSED[number / 64].fetch_or(1 << (number % 64), Ordering::Relaxed);
}

/// Opens a file by asking the broker, the unsandboxed process that checks and performs file operations for this one. For read-only access,
/// first tries to open the file directly, and asks the broker only if that is denied.
fn open(path: &CStr, flags: usize, mode: usize) -> Result<OwnedFd, Errno> {
    let Descriptors { working_directory, .. } = DESCRIPTORS.get().ok_or(Errno::ACCESS)?;
    if flags as c_int & MODIFYING_FLAGS == 0 {
        match rustix::fs::openat(
            working_directory,
            path,
            OFlags::from_bits_retain(flags as u32),
            Mode::empty(),
        ) {
            Err(Errno::ACCESS) => {}
            opened => return opened,
        }
    }
    // A response without a descriptor means that this process has reached its limit of open files.
    call_broker(OPEN, [flags, mode], [path, c""], None)?.ok_or(Errno::MFILE)
}

/// Emulates a trapped `socket` call by returning a Unix socket whose other end is closed. The sandboxed process may not connect to Unix
/// sockets itself, so [`connect`] later replaces this placeholder with a connection made outside the sandbox. Refuses every `kind` except a
/// stream socket.
fn placeholder_socket(kind: usize) -> Result<OwnedFd, Errno> {
    let socket_type = (kind as u64) & SOCKET_TYPE_MASK;
    if socket_type != libc::SOCK_STREAM as u64 {
        return Err(Errno::ACCESS);
    }
    let flags = SocketFlags::from_bits_truncate(kind as u32);
    let (socket, _) = rustix::net::socketpair(AddressFamily::UNIX, SocketType::STREAM, flags, None)?;
    Ok(socket)
}

/// Emulates a `connect` call that the seccomp filter has trapped. The filter is meant to catch Unix sockets, but it can see only an
/// address's length. So it traps every address that is longer than an IP socket address.
///
/// For a Unix socket, the unsandboxed broker process makes the connection, which then replaces `socket`. Any other address is treated as an
/// IP address in an oversized buffer, and is connected directly.
fn connect(socket: &mut OwnedFd, address: &[u8]) -> Result<(), Errno> {
    let (family, path) = address.split_first_chunk().ok_or(Errno::INVAL)?;
    if c_int::from(libc::sa_family_t::from_ne_bytes(*family)) != libc::AF_UNIX {
        return connect_to_internet(socket.as_fd(), address);
    }
    // Copy the path into a zeroed buffer, because a socket's path need not end with a zero byte.
    let mut terminated = [0; size_of::<libc::sockaddr_un>()];
    let length = path.len().min(terminated.len() - 1);
    terminated[..length].copy_from_slice(&path[..length]);
    let path = CStr::from_bytes_until_nul(&terminated).map_err(|_| Errno::INVAL)?;
    // A response without a descriptor means that this process has reached its limit of open files.
    let connected = call_broker(CONNECT, [0, 0], [path, c""], None)?.ok_or(Errno::MFILE)?;
    // `socket` is only a placeholder from `placeholder_socket`. Replace it with the broker's connection, and keep its flags.
    rustix::fs::fcntl_setfl(&connected, rustix::fs::fcntl_getfl(&*socket)?)?;
    let closes_on_exec = rustix::io::fcntl_getfd(&*socket)?.contains(FdFlags::CLOEXEC);
    rustix::io::dup3(&connected, socket, if closes_on_exec { DupFlags::CLOEXEC } else { DupFlags::empty() })
}

/// Repeats a trapped `connect` to an IP address, with a shorter address length. Leaves `errno` unchanged.
///
/// The seccomp filter recognises Unix sockets by their address length, so it traps any address longer than `sockaddr_in6`. That also
/// catches an IP address in an oversized buffer, such as a `sockaddr_storage`. Without the unused bytes, the filter allows the call.
fn connect_to_internet(socket: BorrowedFd<'_>, address: &[u8]) -> Result<(), Errno> {
    let length = address.len().min(INTERNET_ADDRESS_BYTES as usize) as libc::socklen_t;
    // SAFETY: `address` has at least `length` bytes, and `errno` belongs to this thread.
    unsafe {
        let errno = libc::__errno_location();
        let before = *errno;
        let result = libc::connect(socket.as_raw_fd(), address.as_ptr().cast(), length);
        let code = *errno;
        *errno = before;
        if result == 0 { Ok(()) } else { Err(Errno::from_raw_os_error(code)) }
    }
}

/// Asks the broker, the unsandboxed process that serves this one, to perform a file or socket operation, and waits for the result. Returns
/// the file descriptor that the response carries, if any.
fn call_broker(
    operation: u32,
    numbers: [usize; 2],
    paths: [&CStr; 2],
    file: Option<BorrowedFd<'_>>,
) -> Result<Option<OwnedFd>, Errno> {
    let Descriptors { broker, .. } = DESCRIPTORS.get().ok_or(Errno::ACCESS)?;
    // Each request has its own socket pair for the response. One end goes to the broker with the request.
    let (our_end, broker_end) =
        rustix::net::socketpair(AddressFamily::UNIX, SocketType::STREAM, SocketFlags::CLOEXEC, None)?;
    let header = [operation, numbers[0] as u32, numbers[1] as u32].map(u32::to_ne_bytes);
    // The first path keeps its zero byte, which separates the two paths.
    let parts = [header.as_flattened(), paths[0].to_bytes_with_nul(), paths[1].to_bytes()];
    let descriptors: &[BorrowedFd<'_>] = match file {
        Some(file) => &[broker_end.as_fd(), file],
        None => &[broker_end.as_fd()],
    };
    message::send(broker, &parts.map(IoSlice::new), descriptors, SendFlags::empty())?;
    // Close our copy of `broker_end`. Otherwise `receive` below would wait forever if the broker dropped the request.
    drop(broker_end);
    let mut buffer = [0; 4];
    let (response, [opened, _]) = message::receive(&our_end, &mut buffer)?;
    // The response is an error code of exactly four bytes. Any other length is an I/O error.
    let code_bytes = response.unwrap_or_default().try_into().map_err(|_| Errno::IO)?;
    match i32::from_ne_bytes(code_bytes) {
        0 => Ok(opened),
        code => Err(Errno::from_raw_os_error(code)),
    }
}
