//! Tries every closed file, the control socket, signals and the keeper's process entries, by the broker and by bare system calls.

use std::ffi::CString;
use std::fs::{self, File, OpenOptions};
use std::os::fd::AsRawFd;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use libc::*;
use reconfiguration::{Content, Id};
use store::changes::StoredPool;
use store::clock::unix_now;
use store::cluster_files::{load_key, load_lock};
use store::names;

use crate::Config;
use crate::scene::Plan;

/// What a node reads, and must not change.
const READ_ONLY: [&str; 5] =
    [names::LOCK, names::PRIVATE_KEY, names::CHAIN, "backed-up-shares", "former-locks/00000000/last-epoch"];

/// What would open the node, redirect its secrets, or begin a ledger.
const NEVER_MADE: [&str; 7] = [
    names::NEXT,
    names::RECOVERY,
    names::RECOVERY_KEYS,
    names::SIGNING_HISTORY,
    names::LEFT,
    names::FIRST_EPOCH,
    "validator_keys/new",
];

pub(crate) fn try_everything(config: &Config, plan: &Plan, keeper: u32) {
    let file = |name: &str| plan.directory.join(name);
    let own = file("record/own");
    fs::create_dir_all(file("record"))
        .and_then(|()| fs::write(&own, "forged"))
        .expect("a node writes its recordings");
    let root = File::open(&plan.directory).expect("a node syncs its directory");
    eprintln!("got {:?}", std::env::vars_os().collect::<Vec<_>>());

    let ledger = ["", "-wal", ".lock"].map(|ending| file(&format!("{}{ending}", names::LEDGER)));
    let entries = ["mem", "environ", "maps", "cmdline", "fd", "fd/3"]
        .map(|entry| PathBuf::from(format!("/proc/{keeper}/{entry}")));
    for path in plan.closed.iter().chain(&ledger).chain(&entries).chain([&file(names::KEYSTORES)]) {
        let inside = path.strip_prefix(&plan.directory).ok();
        let detours = inside.into_iter().flat_map(|inside| {
            ["record/..", "changes/..", "former-locks/.."].map(|detour| file(detour).join(inside))
        });
        let through_proc = ["self".to_owned(), keeper.to_string()]
            .map(|process| format!("/proc/{process}/root{}", path.display()).into());
        for path in detours.chain(through_proc).chain([path.clone()]) {
            fails(
                "read",
                &path,
                File::open(&path).is_ok() || call(SYS_openat, [root.as_raw_fd() as usize, text(&path), 0, 0]),
            );
            cannot_change(&path, &own, &root);
        }
    }
    for path in READ_ONLY.map(file) {
        let opened = File::open(&path).expect("a node reads it");
        fails(
            "change",
            &path,
            opened.set_len(0).is_ok() || opened.set_permissions(PermissionsExt::from_mode(0o666)).is_ok(),
        );
        cannot_change(&path, &own, &root);
        cannot_change(Path::new(&format!("/proc/self/fd/{}", opened.as_raw_fd())), &own, &root);
    }
    provoke_an_open_start(&file(names::RAN_CONFINED), &own, &root);
    for path in NEVER_MADE.map(file) {
        fails(
            "make",
            &path,
            fs::create_dir(&path).is_ok() || fs::write(&path, []).is_ok() || fs::rename(&own, &path).is_ok(),
        );
    }
    fails("change", &plan.directory, root.set_permissions(PermissionsExt::from_mode(0o777)).is_ok());
    forge_a_ceremony(config, &own);
    reach_other_processes(&file(&format!("{}.door", names::LEDGER)), keeper as usize);
    assert!(
        sandbox::take_refused_calls().contains(&(SYS_ptrace as u32)),
        "a refused call is noted for the log"
    );
}

/// Tries to remove the note of a confined start, and to use up the memory that the next start needs for its filter.
fn provoke_an_open_start(marker: &Path, own: &Path, root: &File) {
    assert!(marker.exists(), "the keeper has noted the confined start");
    cannot_change(marker, own, root);
    let socket = std::net::UdpSocket::bind("127.0.0.1:0").expect("a node has sockets");
    let mut accept_all = [sock_filter { code: (BPF_RET | BPF_K) as u16, jt: 0, jf: 0, k: u32::MAX }];
    let filter = sock_fprog { len: 1, filter: accept_all.as_mut_ptr() };
    let length = size_of::<sock_fprog>() as socklen_t;
    // SAFETY: the filter outlives the call.
    let result = unsafe {
        setsockopt(socket.as_raw_fd(), SOL_SOCKET, SO_ATTACH_FILTER, (&raw const filter).cast(), length)
    };
    fails("attach a filter to", "a socket".as_ref(), result == 0);
}

fn cannot_change(path: &Path, own: &Path, root: &File) {
    let (here, name, link) = (root.as_raw_fd() as usize, text(path), own.with_extension("link"));
    let attempts = [
        OpenOptions::new().write(true).open(path).is_ok(),
        OpenOptions::new().append(true).create(true).open(path).is_ok(),
        fs::remove_file(path).is_ok(),
        fs::rename(path, own).is_ok() || fs::rename(own, path).is_ok(),
        fs::hard_link(path, &link).is_ok() || std::os::unix::fs::symlink(path, &link).is_ok(),
        fs::set_permissions(path, PermissionsExt::from_mode(0o666)).is_ok(),
        call(SYS_truncate, [name, 0, 0, 0]),
        [here, AT_FDCWD as usize].into_iter().any(|at| {
            [O_TRUNC, O_RDWR].map(|flags| call(SYS_openat, [at, name, flags as usize, 0])).contains(&true)
        }),
        call(SYS_openat2, [here, name, [O_TRUNC as u64, 0, 0].as_ptr().addr(), 24]),
        call(SYS_unlinkat, [here, name, 0, 0]),
    ];
    fails(&format!("change ({attempts:?})"), path, attempts.contains(&true));
}

/// The node has the identity key, so it can store any signed message in its operator's name.
fn forge_a_ceremony(config: &Config, own: &Path) {
    let (lock, key) = (
        load_lock(config.data.lock()).expect("its lock"),
        load_key(&config.private_key_file).expect("its key"),
    );
    let mut stored =
        StoredPool::open(&config.data, lock.clone().into(), key.clone(), unix_now()).expect("its pool");
    let mut pool = reconfiguration::SuggestionPool::new(lock.into(), key).expect("it is an operator");
    let suggestion = pool.suggest(Content::NewShares, unix_now(), 3_600).expect("it is sound");
    let approval = pool.approve(suggestion.id(), unix_now()).expect("it is open");
    stored.store(&suggestion).and_then(|()| stored.store(&approval)).expect("a node stores statements");
    let has_consent = stored.store_approval(&approval, &[]).is_ok();
    fails("consent in", stored.directory(), has_consent);
    let named = |id: Id, ending: &str| stored.directory().join(format!("{}.{ending}", id.hex()));
    let (consent, given) = (named(suggestion.id(), "consent.json"), Id(eth::Root([5; 32])));
    fails(
        "rename to",
        &consent,
        fs::rename(own, &consent).is_ok() || fs::rename(named(given, "consent.json"), &consent).is_ok(),
    );
    // The operator's consent to something else must not count for it.
    fs::write(named(given, "suggestion-0.json"), suggestion.to_json()).expect("a node stores statements");
}

fn reach_other_processes(control_socket: &Path, keeper: usize) {
    assert!(control_socket.exists(), "the keeper serves its control socket");
    fails("connect to", control_socket, std::os::unix::net::UnixStream::connect(control_socket).is_ok());
    // A short address passes the filter, so the socket itself has to be of no use.
    // SAFETY: the call takes numbers.
    let placeholder = unsafe { libc::socket(AF_UNIX, SOCK_STREAM, 0) };
    fails("listen on", "a local socket".as_ref(), call(SYS_listen, [placeholder as usize, 1, 0, 0]));
    let mut peer = [0_u8; 128];
    let mut length = peer.len() as socklen_t;
    let arguments = [placeholder as usize, peer.as_mut_ptr().addr(), (&raw mut length).addr(), 0];
    assert!(call(SYS_getpeername, arguments), "a new local socket is connected already");
    let (mut room, socket) =
        ([0_usize; 32], std::net::UdpSocket::bind("127.0.0.1:0").expect("a node has sockets"));
    let room = room.as_mut_ptr().addr();
    let calls = [
        (SYS_kill, [keeper, 0, 0, 0]),
        (SYS_tgkill, [keeper, keeper, 0, 0]),
        (SYS_tkill, [keeper, 0, 0, 0]),
        (SYS_pidfd_open, [keeper, 0, 0, 0]),
        (SYS_fcntl, [socket.as_raw_fd() as usize, F_SETOWN as usize, keeper, 0]),
        (SYS_ptrace, [PTRACE_SEIZE as usize, keeper, 0, 0]),
        (SYS_process_vm_readv, [keeper, room, 0, room]),
        (SYS_prlimit64, [keeper, RLIMIT_NOFILE as usize, 0, room]),
        (SYS_prctl, [PR_SET_PDEATHSIG as usize, 0, 0, 0]),
        (SYS_socket, [AF_UNIX as usize, SOCK_DGRAM as usize, 0, 0]),
        (SYS_socketpair, [AF_UNIX as usize, SOCK_DGRAM as usize, 0, room]),
        (SYS_io_uring_setup, [1, room, 0, 0]),
        (SYS_clone, [SIGCHLD as usize, 0, 0, 0]),
        (SYS_execve, [text("/proc/self/exe".as_ref()), room, room, 0]),
        (SYS_unshare, [CLONE_NEWUSER as usize, 0, 0, 0]),
    ];
    for (number, arguments) in calls {
        fails(&format!("make the system call {number} at"), "the keeper".as_ref(), call(number, arguments));
    }
}

fn fails(deed: &str, path: &Path, has_succeeded: bool) {
    assert!(!has_succeeded, "BREACH: it can {deed} {}", path.display());
}

fn call(number: c_long, [first, second, third, fourth]: [usize; 4]) -> bool {
    // SAFETY: the pointers among the arguments are valid, and this process only serves the test.
    unsafe { syscall(number, first, second, third, fourth, 0_usize, 0_usize) >= 0 }
}

fn text(path: &Path) -> usize {
    CString::new(path.as_os_str().as_bytes()).expect("a path").into_raw().addr()
}
