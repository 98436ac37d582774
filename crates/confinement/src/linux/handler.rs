//! Answers the system calls that the filter stops. It has the broker work on files, and fails and notes the other calls.
//!
//! The handler runs in place of the call, on its thread and perhaps inside `malloc`. So it allocates nothing and leaves `errno` alone.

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

use super::filter::{CHANGING, INTERNET_ADDRESS_BYTES, SOCKET_TYPE};
use super::message::{self, CONNECT, DELETE, MAKE_DIRECTORY, OPEN, RENAME, SET_MODE, SET_OWNER};

/// `si_code` of a signal that a filter has raised.
const FROM_FILTER: c_int = 1;

/// The working directory, and the socket to the broker.
static PLACES: OnceLock<(OwnedFd, OwnedFd)> = OnceLock::new();

/// One bit for the number of each call that was refused.
static REFUSED: [AtomicU64; 16] = [const { AtomicU64::new(0) }; 16];

/// The beginning of `siginfo_t` for `SIGSYS`.
#[repr(C)]
struct Trap {
    signal: c_int,
    error: c_int,
    code: c_int,
    address: *mut c_void,
    call: c_int,
}

/// The numbers of the system calls that were refused since the last call of this function.
pub fn refused_calls() -> Vec<u32> {
    let words = REFUSED.iter().map(|word| word.swap(0, Ordering::Relaxed)).zip(0..);
    words
        .flat_map(|(word, at)| (0..64).filter(move |bit| word >> bit & 1 == 1).map(move |bit| 64 * at + bit))
        .collect()
}

pub(super) fn install(broker: OwnedFd, working_directory: OwnedFd) -> io::Result<()> {
    PLACES.get_or_init(|| (working_directory, broker));
    // SAFETY: zero is valid for both structures, which outlive the calls, and the handler has the form that `SA_SIGINFO` asks for.
    let results = unsafe {
        let (mut action, mut signals): (libc::sigaction, libc::sigset_t) = std::mem::zeroed();
        (action.sa_sigaction, action.sa_flags) = (on_trap as *const () as usize, libc::SA_SIGINFO);
        [
            libc::sigaction(libc::SIGSYS, &raw const action, std::ptr::null_mut()),
            libc::sigaddset(&raw mut signals, libc::SIGSYS),
            libc::sigprocmask(libc::SIG_UNBLOCK, &raw const signals, std::ptr::null_mut()),
        ]
    };
    if results.contains(&-1) { Err(io::Error::last_os_error()) } else { Ok(()) }
}

extern "C" fn on_trap(_: c_int, trap: *mut siginfo_t, context: *mut c_void) {
    // SAFETY: the kernel passes both structures to this thread alone.
    let (trap, context) = unsafe { (&*trap.cast::<Trap>(), &mut *context.cast::<ucontext_t>()) };
    if trap.code != FROM_FILTER {
        return;
    }
    #[cfg(target_arch = "x86_64")]
    let (registers, taken, returned) = (
        &mut context.uc_mcontext.gregs,
        [libc::REG_RDI, libc::REG_RSI, libc::REG_RDX, libc::REG_R10].map(|register| register as usize),
        libc::REG_RAX as usize,
    );
    #[cfg(target_arch = "aarch64")]
    let (registers, taken, returned) = (&mut context.uc_mcontext.regs, [0, 1, 2, 3], 0);
    let (call, arguments) = newer_form(trap.call.into(), taken.map(|register| registers[register] as usize));
    // SAFETY: the arguments are those of that call, and the kernel's mask is the first 64 bits of the C library's.
    let result = unsafe { answer(call, arguments, &mut *(&raw mut context.uc_sigmask).cast()) };
    registers[returned] = i64::from(result.unwrap_or_else(|error| -error.raw_os_error())) as _;
}

/// The same call in the form that arm64 has too.
fn newer_form(call: c_long, arguments: [usize; 4]) -> (c_long, [usize; 4]) {
    #[cfg(target_arch = "x86_64")]
    {
        let ([first, second, third, _], here) = (arguments, AT_FDCWD as usize);
        match call {
            libc::SYS_open => return (libc::SYS_openat, [here, first, second, third]),
            libc::SYS_unlink => return (libc::SYS_unlinkat, [here, first, 0, 0]),
            libc::SYS_mkdir => return (libc::SYS_mkdirat, [here, first, second, 0]),
            libc::SYS_lchown => return (libc::SYS_fchownat, [here, first, second, third]),
            libc::SYS_rename => return (RENAME_AT, [here, first, here, second]),
            _ => {}
        }
    }
    (call, arguments)
}

/// The `libc` crate lacks this number for some targets.
const RENAME_AT: c_long = if cfg!(target_arch = "x86_64") { 264 } else { 38 };

/// Returns what the call is to return. `mask` has the signals that the thread blocks after the handler.
///
/// # Safety
/// Pointers and descriptors among the arguments are valid, as the call demands.
unsafe fn answer(
    call: c_long,
    [first, second, third, fourth]: [usize; 4],
    mask: &mut u64,
) -> Result<c_int, Errno> {
    let is_here = |directory: usize| directory as c_int == AT_FDCWD;
    // SAFETY: the caller's promise.
    let path = |pointer: usize| unsafe { CStr::from_ptr(pointer as *const _) };
    // SAFETY: the caller's promise.
    let file = || Some(unsafe { BorrowedFd::borrow_raw(first as c_int) });
    let done = |numbers: [usize; 2], operation, paths, file| ask(operation, numbers, paths, file).map(|_| 0);
    match call {
        libc::SYS_openat if is_here(first) => open(path(second), third, fourth).map(IntoRawFd::into_raw_fd),
        libc::SYS_unlinkat if is_here(first) && third as c_int == 0 => {
            done([0, 0], DELETE, [path(second), c""], None)
        }
        libc::SYS_mkdirat if is_here(first) => done([third, 0], MAKE_DIRECTORY, [path(second), c""], None),
        RENAME_AT if is_here(first) && is_here(third) => {
            done([0, 0], RENAME, [path(second), path(fourth)], None)
        }
        libc::SYS_fchmod if first as c_int >= 0 => done([second, 0], SET_MODE, [c"", c""], file()),
        libc::SYS_fchown if first as c_int >= 0 => done([second, third], SET_OWNER, [c"", c""], file()),
        libc::SYS_fchownat if is_here(first) => done([third, fourth], SET_OWNER, [path(second), c""], None),
        // The kernel would kill a thread that blocks `SIGSYS` at its next stopped call, and the C library blocks all signals at times.
        libc::SYS_rt_sigprocmask => {
            let before = *mask;
            // SAFETY: the caller's promise.
            let wanted =
                unsafe { (second as *const u64).as_ref() }.map_or(before, |signals| match first as c_int {
                    libc::SIG_BLOCK => before | signals,
                    libc::SIG_UNBLOCK => before & !signals,
                    _ => *signals,
                });
            *mask = wanted & !(1 << (libc::SIGSYS - 1));
            // SAFETY: the caller's promise.
            unsafe { (third as *mut u64).as_mut() }.into_iter().for_each(|former| *former = before);
            Ok(0)
        }
        // The C library then uses `clone`, whose flags the filter can see.
        libc::SYS_clone3 => Err(Errno::NOSYS),
        // The C library asks local services for names.
        libc::SYS_socket if first as c_int == libc::AF_UNIX => {
            placeholder(second).map(IntoRawFd::into_raw_fd)
        }
        libc::SYS_connect if first as c_int >= 0 && second != 0 => {
            // SAFETY: the caller's promise.
            let address = unsafe { std::slice::from_raw_parts(second as *const u8, third as u32 as usize) };
            // SAFETY: the caller's promise. The descriptor stays open.
            let mut socket = ManuallyDrop::new(unsafe { OwnedFd::from_raw_fd(first as c_int) });
            connect(&mut socket, address).map(|()| 0)
        }
        _ => {
            let number = call as usize % (64 * REFUSED.len());
            REFUSED[number / 64].fetch_or(1 << (number % 64), Ordering::Relaxed);
            Err(Errno::PERM)
        }
    }
}

/// Asks the broker only for what Landlock refuses, so a missing file costs no message.
fn open(path: &CStr, flags: usize, mode: usize) -> Result<OwnedFd, Errno> {
    let (here, _) = PLACES.get().ok_or(Errno::ACCESS)?;
    if flags as c_int & CHANGING == 0 {
        match rustix::fs::openat(here, path, OFlags::from_bits_retain(flags as u32), Mode::empty()) {
            Err(Errno::ACCESS) => {}
            opened => return opened,
        }
    }
    // The kernel drops a descriptor that the process has no room for.
    ask(OPEN, [flags, mode], [path, c""], None)?.ok_or(Errno::MFILE)
}

/// A local socket that leads nowhere. [`connect`] puts a real one in its place.
fn placeholder(kind: usize) -> Result<OwnedFd, Errno> {
    if kind as u64 & SOCKET_TYPE != libc::SOCK_STREAM as u64 {
        return Err(Errno::ACCESS);
    }
    let flags = SocketFlags::from_bits_truncate(kind as u32);
    let (socket, _) = rustix::net::socketpair(AddressFamily::UNIX, SocketType::STREAM, flags, None)?;
    Ok(socket)
}

/// Connects to an address that is too long for the filter. That is a local service, or an internet address in a large structure.
fn connect(socket: &mut OwnedFd, address: &[u8]) -> Result<(), Errno> {
    let (family, path) = address.split_first_chunk().ok_or(Errno::INVAL)?;
    if c_int::from(libc::sa_family_t::from_ne_bytes(*family)) != libc::AF_UNIX {
        return connect_to_internet(socket.as_fd(), address);
    }
    // The path need not end with a zero.
    let mut terminated = [0; size_of::<libc::sockaddr_un>()];
    let length = path.len().min(terminated.len() - 1);
    terminated[..length].copy_from_slice(&path[..length]);
    let path = CStr::from_bytes_until_nul(&terminated).map_err(|_| Errno::INVAL)?;
    let connected = ask(CONNECT, [0, 0], [path, c""], None)?.ok_or(Errno::MFILE)?;
    rustix::fs::fcntl_setfl(&connected, rustix::fs::fcntl_getfl(&*socket)?)?;
    let closes_on_exec = rustix::io::fcntl_getfd(&*socket)?.contains(FdFlags::CLOEXEC);
    rustix::io::dup3(&connected, socket, if closes_on_exec { DupFlags::CLOEXEC } else { DupFlags::empty() })
}

fn connect_to_internet(socket: BorrowedFd<'_>, address: &[u8]) -> Result<(), Errno> {
    let length = address.len().min(INTERNET_ADDRESS_BYTES as usize) as libc::socklen_t;
    // SAFETY: the address has that length, and `errno` belongs to this thread.
    unsafe {
        let errno = libc::__errno_location();
        let before = *errno;
        let result = libc::connect(socket.as_raw_fd(), address.as_ptr().cast(), length);
        let code = errno.replace(before);
        if result == 0 { Ok(()) } else { Err(Errno::from_raw_os_error(code)) }
    }
}

fn ask(
    operation: u32,
    numbers: [usize; 2],
    paths: [&CStr; 2],
    file: Option<BorrowedFd<'_>>,
) -> Result<Option<OwnedFd>, Errno> {
    let (_, broker) = PLACES.get().ok_or(Errno::ACCESS)?;
    let (answers, answer_to) =
        rustix::net::socketpair(AddressFamily::UNIX, SocketType::STREAM, SocketFlags::CLOEXEC, None)?;
    let numbers = [operation, numbers[0] as u32, numbers[1] as u32].map(u32::to_ne_bytes);
    let parts = [numbers.as_flattened(), paths[0].to_bytes_with_nul(), paths[1].to_bytes()];
    let descriptors = [answer_to.as_fd(), file.unwrap_or(answer_to.as_fd())];
    let descriptors = &descriptors[..1 + usize::from(file.is_some())];
    message::send(broker, &parts.map(IoSlice::new), descriptors, SendFlags::empty())?;
    // Now only the broker has that end, so the wait ends if the broker drops the request.
    drop(answer_to);
    let mut buffer = [0; 4];
    let (code, [opened, _]) = message::receive(&answers, &mut buffer)?;
    match i32::from_ne_bytes(code.unwrap_or_default().try_into().map_err(|_| Errno::IO)?) {
        0 => Ok(opened),
        code => Err(Errno::from_raw_os_error(code)),
    }
}
