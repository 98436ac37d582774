//! The system calls that a confined process may make. Every other one goes to the handler.
//!
//! The list leaves out what Landlock does not judge before Linux 7.1: truncation by name, changes of mode and owner, Unix sockets with
//! an address, and signals. It also leaves out new processes, and whatever a node does not need.

use std::collections::BTreeMap;
use std::io;

use libc::*;
use seccompiler::SeccompCmpOp::{self, Eq, Le, MaskedEq, Ne};
use seccompiler::{
    BpfProgram, SeccompAction, SeccompCmpArgLen, SeccompCondition, SeccompFilter, SeccompRule,
};

/// The calls that pass with any arguments.
#[rustfmt::skip]
const FREE: &[c_long] = &[
    // Files that are open, and what anybody may know of a path.
    SYS_read, SYS_readv, SYS_pread64, SYS_write, SYS_writev, SYS_pwrite64, SYS_lseek, SYS_close, SYS_dup, SYS_dup3, SYS_pipe2, SYS_fsync,
    SYS_fdatasync, SYS_ftruncate, SYS_flock, SYS_getdents64, SYS_fstat, SYS_newfstatat, SYS_statx, SYS_statfs, SYS_fstatfs,
    SYS_readlinkat, SYS_faccessat, SYS_faccessat2, SYS_getcwd,
    // Sockets that are open.
    SYS_bind, SYS_listen, SYS_accept4, SYS_shutdown, SYS_getsockname, SYS_getpeername, SYS_getsockopt,
    SYS_sendto, SYS_sendmsg, SYS_sendmmsg, SYS_recvfrom, SYS_recvmsg, SYS_recvmmsg,
    // Waiting, and the time.
    SYS_futex, SYS_epoll_create1, SYS_epoll_ctl, SYS_epoll_pwait, SYS_eventfd2, SYS_ppoll, SYS_pselect6, SYS_nanosleep,
    SYS_clock_nanosleep, SYS_clock_gettime, SYS_clock_getres, SYS_gettimeofday, SYS_sched_yield, SYS_restart_syscall, SYS_rt_sigtimedwait,
    // The process itself.
    SYS_mmap, SYS_munmap, SYS_mremap, SYS_mprotect, SYS_madvise, SYS_brk, SYS_set_robust_list, SYS_rseq, SYS_sigaltstack,
    SYS_rt_sigaction, SYS_rt_sigreturn, SYS_exit, SYS_exit_group, SYS_getpid, SYS_gettid, SYS_getuid, SYS_geteuid, SYS_getgid,
    SYS_getegid, SYS_getrusage, SYS_sched_getaffinity, SYS_getrandom, SYS_uname, SYS_sysinfo,
];

/// Older forms of those calls, which arm64 lacks.
#[cfg(target_arch = "x86_64")]
const OLDER: &[c_long] = &[SYS_stat, SYS_lstat, SYS_access, SYS_readlink, SYS_poll, SYS_epoll_wait, SYS_time];
#[cfg(not(target_arch = "x86_64"))]
const OLDER: &[c_long] = &[];

/// The flags with which a file is opened for more than reading. Landlock lets `O_TRUNC` pass with `O_RDONLY` before Linux 6.2.
pub(super) const CHANGING: c_int = O_WRONLY | O_RDWR | O_CREAT | O_TRUNC;

/// The bits of a socket's type that are no flags.
pub(super) const SOCKET_TYPE: u64 = 0xf;

/// The length of the longest internet address of a socket.
pub(super) const INTERNET_ADDRESS_BYTES: c_int = size_of::<sockaddr_in6>() as c_int;

/// The options that attach a filter to a socket, as Linux numbers them on both architectures: `SO_ATTACH_FILTER`, `SO_ATTACH_BPF`, and the
/// two for a shared port. All filters of the machine share one limit of memory, so they could keep another node from confining itself.
const FILTER_OPTIONS: [c_int; 4] = [26, 50, 51, 52];

/// An argument's position, and how it has to compare with a value.
type Condition = (u8, SeccompCmpOp, c_int);

/// The calls that pass if all conditions of one of their rows hold.
fn conditional() -> Vec<(c_long, Vec<Condition>)> {
    let mut rows = vec![
        // The handler opens files so. An open by a library goes to the handler, which also asks the broker.
        (SYS_openat, vec![(0, Ne, AT_FDCWD), (2, MaskedEq(CHANGING as u64), 0)]),
        (SYS_clone, vec![(0, MaskedEq(CLONE_THREAD as u64), CLONE_THREAD)]),
        (SYS_tgkill, vec![(0, Eq, std::process::id().cast_signed())]),
        (SYS_prlimit64, vec![(0, Eq, 0)]),
        // The machine's addresses come through Netlink.
        (SYS_socket, vec![(0, Eq, AF_NETLINK), (2, Eq, NETLINK_ROUTE)]),
        // The handler has the broker connect to a local service. All local sockets of the process are connected from their beginning.
        (SYS_connect, vec![(2, Le, INTERNET_ADDRESS_BYTES)]),
        (SYS_setsockopt, vec![(1, Ne, SOL_SOCKET)]),
        (SYS_setsockopt, FILTER_OPTIONS.map(|option| (2, Ne, option)).into()),
        // A pair for datagrams could still send to any address.
        (SYS_socketpair, vec![(0, Eq, AF_UNIX), (1, MaskedEq(SOCKET_TYPE), SOCK_STREAM)]),
    ];
    for (family, kind) in
        [AF_INET, AF_INET6].into_iter().flat_map(|family| [(family, SOCK_STREAM), (family, SOCK_DGRAM)])
    {
        rows.push((SYS_socket, vec![(0, Eq, family), (1, MaskedEq(SOCKET_TYPE), kind)]));
    }
    let mut one_of = |call, position, values: &[c_int]| {
        rows.extend(values.iter().map(|value| (call, vec![(position, Eq, *value)])));
    };
    // `F_SETOWN` would let the kernel send signals to another process.
    one_of(SYS_fcntl, 1, &[F_GETFD, F_SETFD, F_GETFL, F_SETFL, F_DUPFD_CLOEXEC, F_GETLK, F_SETLK, F_SETLKW]);
    one_of(SYS_ioctl, 1, &[FIONBIO, FIONREAD, FIOCLEX, TCGETS].map(|request| request as c_int));
    one_of(SYS_ioctl, 1, &[SIOCGIFNAME, SIOCGIFINDEX, SIOCGIFFLAGS].map(|request| request as c_int));
    one_of(SYS_prctl, 0, &[PR_SET_NAME, PR_GET_NAME]);
    rows
}

/// Filters this thread and its later children.
pub(super) fn apply() -> io::Result<()> {
    // The kernel reads only the lower half of each of these arguments.
    let condition = |(position, comparison, value): Condition| {
        SeccompCondition::new(position, SeccompCmpArgLen::Dword, comparison, value.cast_unsigned().into())
    };
    let mut rules: BTreeMap<_, _> = FREE.iter().chain(OLDER).map(|call| (*call, Vec::new())).collect();
    for (call, conditions) in conditional() {
        let rule = conditions.into_iter().map(condition).collect::<Result<_, _>>().and_then(SeccompRule::new);
        rules.entry(call).or_default().push(rule.map_err(io::Error::other)?);
    }
    install(rules, SeccompAction::Trap, SeccompAction::Allow)
}

/// Gives this thread a filter that refuses nothing.
pub(super) fn try_out() -> io::Result<()> {
    install(BTreeMap::new(), SeccompAction::Allow, SeccompAction::Trap)
}

fn install(
    rules: BTreeMap<c_long, Vec<SeccompRule>>,
    others: SeccompAction,
    listed: SeccompAction,
) -> io::Result<()> {
    let filter =
        std::env::consts::ARCH.try_into().and_then(|arch| SeccompFilter::new(rules, others, listed, arch));
    let program = filter.and_then(BpfProgram::try_from).map_err(io::Error::other)?;
    seccompiler::apply_filter(&program).map_err(|error| match error {
        seccompiler::Error::Prctl(cause) | seccompiler::Error::Seccomp(cause) => cause,
        error => io::Error::other(error),
    })
}
