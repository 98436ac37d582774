//! The seccomp filter, which allows the system calls that a node needs and traps the rest. For a trapped call, the kernel runs the `SIGSYS`
//! handler instead. The handler forwards file operations to the broker, an unsandboxed process that checks and performs them. Most other
//! trapped calls fail, including any attempt to start a process.
//!
//! The allowed calls deliberately exclude `truncate`, `chmod`, `chown`, connections to named Unix sockets, and signals to other processes.
//! Before Linux 7.1, Landlock restricts only some of these operations. So the filter does not rely on Landlock for any of them, whatever
//! the kernel version.

use std::collections::BTreeMap;
use std::io;

use libc::*;
use seccompiler::SeccompCmpOp::{self, Eq, Le, MaskedEq, Ne};
use seccompiler::{
    BpfProgram, SeccompAction, SeccompCmpArgLen, SeccompCondition, SeccompFilter, SeccompRule,
};

#[rustfmt::skip]
const ALWAYS_ALLOWED: &[c_long] = &[
    // Operations on open files, and queries of a path's metadata.
    SYS_read, SYS_readv, SYS_pread64, SYS_write, SYS_writev, SYS_pwrite64, SYS_lseek, SYS_close, SYS_dup, SYS_dup3, SYS_pipe2, SYS_fsync,
    SYS_fdatasync, SYS_ftruncate, SYS_flock, SYS_getdents64, SYS_fstat, SYS_newfstatat, SYS_statx, SYS_statfs, SYS_fstatfs,
    SYS_readlinkat, SYS_faccessat, SYS_faccessat2, SYS_getcwd,
    // Operations on open sockets.
    SYS_bind, SYS_listen, SYS_accept4, SYS_shutdown, SYS_getsockname, SYS_getpeername, SYS_getsockopt,
    SYS_sendto, SYS_sendmsg, SYS_sendmmsg, SYS_recvfrom, SYS_recvmsg, SYS_recvmmsg,
    // Waiting, and the time.
    SYS_futex, SYS_epoll_create1, SYS_epoll_ctl, SYS_epoll_pwait, SYS_eventfd2, SYS_ppoll, SYS_pselect6, SYS_nanosleep,
    SYS_clock_nanosleep, SYS_clock_gettime, SYS_clock_getres, SYS_gettimeofday, SYS_sched_yield, SYS_restart_syscall, SYS_rt_sigtimedwait,
    // The process's own memory, signals and identity, and information on the system.
    SYS_mmap, SYS_munmap, SYS_mremap, SYS_mprotect, SYS_madvise, SYS_brk, SYS_set_robust_list, SYS_rseq, SYS_sigaltstack,
    SYS_rt_sigaction, SYS_rt_sigreturn, SYS_exit, SYS_exit_group, SYS_getpid, SYS_gettid, SYS_getuid, SYS_geteuid, SYS_getgid,
    SYS_getegid, SYS_getrusage, SYS_sched_getaffinity, SYS_getrandom, SYS_uname, SYS_sysinfo,
];

/// Older variants of the calls in `ALWAYS_ALLOWED`. arm64 does not have these variants.
#[cfg(target_arch = "x86_64")]
const ALWAYS_ALLOWED_LEGACY: &[c_long] =
    &[SYS_stat, SYS_lstat, SYS_access, SYS_readlink, SYS_poll, SYS_epoll_wait, SYS_time];
#[cfg(not(target_arch = "x86_64"))]
const ALWAYS_ALLOWED_LEGACY: &[c_long] = &[];

/// The `open` flags that can modify a file. `O_TRUNC` is included because Landlock allows it with `O_RDONLY` before Linux 6.2.
pub(super) const MODIFYING_FLAGS: c_int = O_WRONLY | O_RDWR | O_CREAT | O_TRUNC;

/// The mask that removes the flags from a socket's type argument.
pub(super) const SOCKET_TYPE_MASK: u64 = 0xf;

/// The size of the largest IP socket address, which is that of IPv6.
pub(super) const INTERNET_ADDRESS_BYTES: c_int = size_of::<sockaddr_in6>() as c_int;

/// The socket options that attach a BPF filter: `SO_ATTACH_FILTER`, `SO_ATTACH_BPF` and their two `SO_REUSEPORT` variants. The numbers are
/// the same on `x86_64` and `aarch64`.
///
/// These options are forbidden because all BPF filters on a machine share one memory limit, seccomp filters included. An intruder who
/// exhausts that limit could keep another node from confining itself.
const FILTER_OPTIONS: [c_int; 4] = [26, 50, 51, 52];

/// A condition on a system call's argument: the argument's position, a comparison, and the value to compare with.
type Condition = (u8, SeccompCmpOp, c_int);

/// Returns the system calls that are allowed only with certain arguments. A call is allowed if it meets all conditions of one row. If the
/// call matches no row, the filter traps it, and this crate's `SIGSYS` handler takes over.
///
/// A condition is `(position, comparison, value)`. For example, `(0, Eq, 5)` means that the first argument must equal 5.
fn conditional_calls() -> Vec<(c_long, Vec<Condition>)> {
    let mut rows = vec![
        // Allow `openat` only for reading, and only with a directory descriptor. The handler calls it that way. Libraries pass `AT_FDCWD`
        // instead, so their calls trap to the handler.
        (SYS_openat, vec![(0, Ne, AT_FDCWD), (2, MaskedEq(MODIFYING_FLAGS as u64), 0)]),
        (SYS_clone, vec![(0, MaskedEq(CLONE_THREAD as u64), CLONE_THREAD)]),
        (SYS_tgkill, vec![(0, Eq, std::process::id().cast_signed())]),
        (SYS_prlimit64, vec![(0, Eq, 0)]),
        // The node lists the machine's IP addresses through Netlink.
        (SYS_socket, vec![(0, Eq, AF_NETLINK), (2, Eq, NETLINK_ROUTE)]),
        // Allow `connect` only for addresses up to the size of an IP socket address. For a Unix socket, libraries pass a full
        // `sockaddr_un`, which is larger. Such a call traps to the handler, which forwards it to the broker. A short Unix address gets
        // through the filter. That is harmless, because all Unix sockets of this process are already connected.
        (SYS_connect, vec![(2, Le, INTERNET_ADDRESS_BYTES)]),
        // Forbid only `FILTER_OPTIONS` at level `SOL_SOCKET`: allow any other level, or any other option.
        (SYS_setsockopt, vec![(1, Ne, SOL_SOCKET)]),
        (SYS_setsockopt, FILTER_OPTIONS.map(|option| (2, Ne, option)).into()),
        // Allow only stream pairs, because a datagram socket could send to any address.
        (SYS_socketpair, vec![(0, Eq, AF_UNIX), (1, MaskedEq(SOCKET_TYPE_MASK), SOCK_STREAM)]),
    ];
    for (family, kind) in
        [AF_INET, AF_INET6].into_iter().flat_map(|family| [(family, SOCK_STREAM), (family, SOCK_DGRAM)])
    {
        rows.push((SYS_socket, vec![(0, Eq, family), (1, MaskedEq(SOCKET_TYPE_MASK), kind)]));
    }
    let mut allow_values = |call, position, values: &[c_int]| {
        rows.extend(values.iter().map(|value| (call, vec![(position, Eq, *value)])));
    };
    // `F_SETOWN` is left out, because it would make the kernel send signals to another process.
    allow_values(
        SYS_fcntl,
        1,
        &[F_GETFD, F_SETFD, F_GETFL, F_SETFL, F_DUPFD_CLOEXEC, F_GETLK, F_SETLK, F_SETLKW],
    );
    allow_values(
        SYS_ioctl,
        1,
        &[FIONBIO, FIONREAD, FIOCLEX, TCGETS, TCGETS2].map(|request| request as c_int),
    );
    allow_values(SYS_ioctl, 1, &[SIOCGIFNAME, SIOCGIFINDEX, SIOCGIFFLAGS].map(|request| request as c_int));
    allow_values(SYS_prctl, 0, &[PR_SET_NAME, PR_GET_NAME]);
    rows
}

/// Installs the seccomp filter for this thread and its future children.
pub(super) fn apply() -> io::Result<()> {
    // A condition tests one argument of a system call. The kernel reads only the lower 32 bits of the tested arguments, so compare only
    // those bits.
    let condition = |(position, comparison, value): Condition| {
        SeccompCondition::new(position, SeccompCmpArgLen::Dword, comparison, value.cast_unsigned().into())
    };
    // A call with an empty list of rules is allowed with any arguments.
    let mut rules: BTreeMap<_, _> =
        ALWAYS_ALLOWED.iter().chain(ALWAYS_ALLOWED_LEGACY).map(|call| (*call, Vec::new())).collect();
    for (call, conditions) in conditional_calls() {
        let compiled: Result<Vec<_>, _> = conditions.into_iter().map(condition).collect();
        let rule = compiled.and_then(SeccompRule::new);
        rules.entry(call).or_default().push(rule.map_err(io::Error::other)?);
    }
    let default_action = SeccompAction::Trap;
    let action_if_listed = SeccompAction::Allow;
    install(rules, default_action, action_if_listed)
}

/// Tests whether seccomp is available, by installing an allow-all filter on this thread.
pub(super) fn try_out() -> io::Result<()> {
    // This filter allows every call. `install` requires an action for calls that match a rule. There are no rules, so that action (`Trap`)
    // never applies.
    install(BTreeMap::new(), SeccompAction::Allow, SeccompAction::Trap)
}

fn install(
    rules: BTreeMap<c_long, Vec<SeccompRule>>,
    default_action: SeccompAction,
    action_if_listed: SeccompAction,
) -> io::Result<()> {
    let filter = std::env::consts::ARCH
        .try_into()
        .and_then(|arch| SeccompFilter::new(rules, default_action, action_if_listed, arch));
    let program = filter.and_then(BpfProgram::try_from).map_err(io::Error::other)?;
    seccompiler::apply_filter(&program).map_err(|error| match error {
        seccompiler::Error::Prctl(cause) | seccompiler::Error::Seccomp(cause) => cause,
        error => io::Error::other(error),
    })
}
