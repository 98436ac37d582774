//! Opens, renames and deletes files for a confined process. Any request may be hostile.
//!
//! The broker never reads a file's content. Paths are compared literally with the allowed paths; links and `..` are not resolved. The
//! confined process cannot create links.
//!
//! Each request goes to an idle thread, so a slow file does not delay other requests.

use std::ffi::OsStr;
use std::io::IoSlice;
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread::Scope;

use rustix::fs::{self, Gid, Mode, OFlags, Uid};
use rustix::io::Errno;
use rustix::net::{self, AddressFamily, SendFlags, Shutdown, SocketAddrUnix, SocketFlags, SocketType};

use super::message::{self, CONNECT, DELETE, MAKE_DIRECTORY, OPEN, RENAME, SET_MODE, SET_OWNER};
use crate::Right;

/// The `open` flags that cannot modify a file.
const READING: OFlags = OFlags::CLOEXEC
    .union(OFlags::DIRECTORY)
    .union(OFlags::LARGEFILE)
    .union(OFlags::NOCTTY)
    .union(OFlags::NOFOLLOW)
    .union(OFlags::NONBLOCK);
const APPENDING: OFlags = READING.union(OFlags::WRONLY).union(OFlags::APPEND).union(OFlags::CREATE);
const WRITING: OFlags = APPENDING.union(OFlags::RDWR).union(OFlags::EXCL).union(OFlags::TRUNC);

/// The permission bits that a confined process may set. The execute bits are left out, so the process cannot create a program.
const FILE_MODES: u32 = 0o666;

/// The maximum number of worker threads, and so of concurrent requests.
const MOST_THREADS: usize = 64;

/// Serves the file requests of a confined process until the process ends or the socket fails.
///
/// `right` returns what the process may do with a path. That path is always absolute and has no `.` components. `refused` is called with
/// each path to which access is denied. Refused connections to sockets are not reported.
pub fn serve(
    socket: &OwnedFd,
    right: impl Fn(&Path) -> Option<Right> + Sync,
    refused: impl Fn(&Path) + Sync,
) {
    let workers = Workers {
        socket,
        broker: Broker { right: &right, refused: &refused },
        thread_count: AtomicUsize::new(1),
        idle_count: AtomicUsize::new(1),
    };
    std::thread::scope(|scope| workers.work(scope));
}

/// The thread pool of the broker, which performs file operations for the sandboxed process. All idle threads wait on the socket, and the
/// kernel gives each request to one thread.
struct Workers<'a> {
    socket: &'a OwnedFd,
    broker: Broker<'a>,
    thread_count: AtomicUsize,
    idle_count: AtomicUsize,
}

impl Workers<'_> {
    /// Serves requests on this thread until the confined process closes the socket.
    fn work<'scope>(&'scope self, scope: &'scope Scope<'scope, '_>) {
        let mut buffer = vec![0; message::MAX_BYTES];
        while let Ok((request, [response_to, file])) = message::receive(self.socket, &mut buffer) {
            let is_socket_closed = request.is_some_and(<[u8]>::is_empty);
            if is_socket_closed {
                break;
            }
            let was_last_idle_thread = self.idle_count.fetch_sub(1, Ordering::SeqCst) == 1;
            if was_last_idle_thread {
                self.add_thread(scope);
            }
            let outcome = match request {
                Some(bytes) => self.broker.carry_out(bytes, file),
                // The request did not fit into the buffer.
                None => Err(Errno::NAMETOOLONG),
            };
            self.idle_count.fetch_add(1, Ordering::SeqCst);
            if let Some(response_to) = response_to {
                send_response(&response_to, outcome);
            }
        }
        // Shutting the socket down ends the other worker threads, and makes all later requests fail.
        let _ = net::shutdown(self.socket, Shutdown::Both);
    }

    /// Starts another worker thread, up to `MOST_THREADS`. If no thread can be started, later requests wait for a busy thread.
    fn add_thread<'scope>(&'scope self, scope: &'scope Scope<'scope, '_>) {
        // Count the new thread before it starts, so that two workers cannot both pass the limit. Undo the count if no thread starts.
        if self.thread_count.fetch_add(1, Ordering::SeqCst) >= MOST_THREADS {
            self.thread_count.fetch_sub(1, Ordering::SeqCst);
            return;
        }
        self.idle_count.fetch_add(1, Ordering::SeqCst);
        let thread = std::thread::Builder::new().name("files".to_owned());
        if thread.spawn_scoped(scope, move || self.work(scope)).is_err() {
            self.idle_count.fetch_sub(1, Ordering::SeqCst);
            self.thread_count.fetch_sub(1, Ordering::SeqCst);
        }
    }
}

/// Sends the result of a request without blocking. Each request has its own response `socket`. If sending fails, the confined process sees
/// that socket close, and other requests are not affected.
fn send_response(socket: &OwnedFd, outcome: Result<Option<OwnedFd>, Errno>) {
    let (code, file) = match outcome {
        Ok(file) => (0, file),
        Err(error) => (error.raw_os_error(), None),
    };
    let code = code.to_ne_bytes();
    let file = file.as_ref().map(AsFd::as_fd);
    let _ = message::send(socket, &[IoSlice::new(&code)], file.as_slice(), SendFlags::DONTWAIT);
}

struct Broker<'a> {
    right: &'a (dyn Fn(&Path) -> Option<Right> + Sync),
    refused: &'a (dyn Fn(&Path) + Sync),
}

impl Broker<'_> {
    /// Decodes a request, checks its access rights and performs it. Returns the new descriptor if the request opens a file or a socket.
    fn carry_out(&self, request: &[u8], file: Option<OwnedFd>) -> Result<Option<OwnedFd>, Errno> {
        // A request starts with three 4-byte numbers: the operation and two arguments. Up to two paths follow, separated by a zero byte.
        let (numbers, path_bytes) = request.split_at_checked(12).ok_or(Errno::INVAL)?;
        let number_at = |position: usize| u32::from_ne_bytes(numbers.as_chunks().0[position]);
        let operation = number_at(0);
        let arguments = [number_at(1), number_at(2)];
        let mut paths = path_bytes.splitn(2, |byte| *byte == 0);
        // Takes the request's next path. The confined process must have at least one of `rights` to that path.
        let mut next_path = |rights: &[Right]| self.permitted_path(paths.next().unwrap_or_default(), rights);
        let mut opened = None;
        match operation {
            OPEN => {
                let [flag_bits, mode] = arguments;
                let flags = OFlags::from_bits_retain(flag_bits);
                opened = Some(open(&next_path(rights_to_open(flags))?, flags, mode)?);
            }
            CONNECT => opened = Some(connect(&next_path(&[Right::Connect])?)?),
            DELETE => fs::unlink(next_path(&[Right::Delete, Right::Write])?)?,
            RENAME => fs::rename(next_path(&[Right::Write])?, next_path(&[Right::Write])?)?,
            MAKE_DIRECTORY => {
                let [mode, _] = arguments;
                fs::mkdir(next_path(&[Right::Directory])?, Mode::from_raw_mode(mode & 0o777))?;
            }
            SET_MODE => {
                let [mode, _] = arguments;
                fs::fchmod(writable(file)?, Mode::from_raw_mode(mode & FILE_MODES))?;
            }
            SET_OWNER => {
                let [user_id, group_id] = arguments;
                // For `chown`, an ID of `u32::MAX` means "do not change".
                let given = |id: u32| if id == u32::MAX { None } else { Some(id) };
                let user = given(user_id).map(Uid::from_raw);
                let group = given(group_id).map(Gid::from_raw);
                if file.is_some() {
                    fs::fchown(writable(file)?, user, group)?;
                } else {
                    let path = next_path(&[Right::Write, Right::Directory])?;
                    fs::chownat(fs::CWD, path, user, group, fs::AtFlags::SYMLINK_NOFOLLOW)?;
                }
            }
            _ => return Err(Errno::INVAL),
        }
        Ok(opened)
    }

    /// Checks that the confined process has one of `rights` to the `requested` path. Returns the absolute path, or denies access.
    fn permitted_path(&self, requested: &[u8], rights: &[Right]) -> Result<PathBuf, Errno> {
        let absolute = std::path::absolute(OsStr::from_bytes(requested)).map_err(|_| Errno::NOENT)?;
        // Rebuilding the path from its components removes `.` and extra slashes, but keeps `..`.
        let path: PathBuf = absolute.components().collect();
        let granted = (self.right)(&path);
        if granted.is_some_and(|right| rights.contains(&right)) {
            return Ok(path);
        }
        // Do not report refused connections. They are normal: to resolve a host name, the C library tries several local services until one
        // accepts.
        if rights != [Right::Connect] {
            (self.refused)(&path);
        }
        Err(Errno::ACCESS)
    }
}

/// Returns each `Right` that lets the sandboxed process open a path with `flags`. The process needs only one of these rights on the path.
/// An empty list means that the flags are never allowed.
fn rights_to_open(flags: OFlags) -> &'static [Right] {
    let uses_only = |allowed: OFlags| allowed.contains(flags);
    let is_appending = flags.contains(OFlags::WRONLY | OFlags::APPEND);
    if uses_only(READING) {
        &[Right::Read, Right::Directory, Right::Delete, Right::Write]
    } else if is_appending && uses_only(APPENDING) {
        &[Right::Append, Right::Write]
    } else if uses_only(WRITING) {
        &[Right::Write]
    } else {
        &[]
    }
}

/// Opens a file on behalf of the sandboxed process, without blocking on a named pipe.
///
/// Opening a named pipe normally blocks until someone opens its other end, which would stall this thread. So the file is always opened with
/// `O_NONBLOCK`. That flag is then cleared again, unless `flags` includes it.
fn open(path: &Path, flags: OFlags, mode: u32) -> Result<OwnedFd, Errno> {
    let broker_flags = OFlags::CLOEXEC | OFlags::NOCTTY | OFlags::NONBLOCK;
    let file = fs::open(path, flags | broker_flags, Mode::from_raw_mode(mode & FILE_MODES))?;
    fs::fcntl_setfl(&file, flags)?;
    Ok(file)
}

/// Connects to the Unix socket at `path` on behalf of the sandboxed process. Does not block, so that an unresponsive service cannot stall
/// this process.
///
/// The sandboxed process cannot use the returned socket to reach another path, because a connected stream socket cannot be connected again.
fn connect(path: &Path) -> Result<OwnedFd, Errno> {
    let flags = SocketFlags::CLOEXEC | SocketFlags::NONBLOCK;
    let socket = net::socket_with(AddressFamily::UNIX, SocketType::STREAM, flags, None)?;
    net::connect(&socket, &SocketAddrUnix::new(path)?)?;
    Ok(socket)
}

/// Returns the descriptor if it is a regular file that is open for writing. Fails otherwise.
fn writable(file: Option<OwnedFd>) -> Result<OwnedFd, Errno> {
    let file = file.ok_or(Errno::BADF)?;
    let is_plain = fs::FileType::from_raw_mode(fs::fstat(&file)?.st_mode).is_file();
    if !is_plain || !fs::fcntl_getfl(&file)?.intersects(OFlags::WRONLY | OFlags::RDWR) {
        return Err(Errno::PERM);
    }
    Ok(file)
}

#[cfg(test)]
mod tests;
