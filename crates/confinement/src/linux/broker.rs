//! Opens, renames and deletes files for a confined process, whose every request may be hostile.
//!
//! The broker never looks into a file. A path is judged as it is written, so no link and no `..` leads to a right that the path itself
//! lacks, and the process can create no link. Each request gets a thread that is idle, so a slow file delays no other.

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

/// The flags that change no file.
const READING: OFlags = OFlags::CLOEXEC
    .union(OFlags::DIRECTORY)
    .union(OFlags::LARGEFILE)
    .union(OFlags::NOCTTY)
    .union(OFlags::NOFOLLOW)
    .union(OFlags::NONBLOCK);
const APPENDING: OFlags = READING.union(OFlags::WRONLY).union(OFlags::APPEND).union(OFlags::CREATE);
const WRITING: OFlags = APPENDING.union(OFlags::RDWR).union(OFlags::EXCL).union(OFlags::TRUNC);

/// No file of a confined process becomes a program.
const FILE_MODES: u32 = 0o666;

/// The most requests that are carried out at once.
const MOST_THREADS: usize = 64;

/// Serves a confined process until it ends or the socket fails. `right` gets absolute paths without `.`, and `refused` the files that
/// lacked the right.
pub fn serve(
    socket: &OwnedFd,
    right: impl Fn(&Path) -> Option<Right> + Sync,
    refused: impl Fn(&Path) + Sync,
) {
    let workers = Workers {
        socket,
        broker: Broker { right: &right, refused: &refused },
        all: AtomicUsize::new(1),
        idle: AtomicUsize::new(1),
    };
    std::thread::scope(|scope| workers.work(scope));
}

/// The threads that wait at the socket. The kernel gives each request to one of them.
struct Workers<'a> {
    socket: &'a OwnedFd,
    broker: Broker<'a>,
    all: AtomicUsize,
    idle: AtomicUsize,
}

impl Workers<'_> {
    fn work<'scope>(&'scope self, scope: &'scope Scope<'scope, '_>) {
        let mut buffer = vec![0; message::MAX_BYTES];
        while let Ok((request, [answer_to, file])) = message::receive(self.socket, &mut buffer)
            && request != Some(&[])
        {
            if self.idle.fetch_sub(1, Ordering::SeqCst) == 1 {
                self.add_thread(scope);
            }
            let outcome =
                request.ok_or(Errno::NAMETOOLONG).and_then(|request| self.broker.carry_out(request, file));
            self.idle.fetch_add(1, Ordering::SeqCst);
            if let Some(answer_to) = answer_to {
                send_answer(&answer_to, outcome);
            }
        }
        // This ends the other threads too, and fails all later requests.
        let _ = net::shutdown(self.socket, Shutdown::Both);
    }

    /// If the system has no thread to spare, later requests wait for the present ones.
    fn add_thread<'scope>(&'scope self, scope: &'scope Scope<'scope, '_>) {
        if self.all.fetch_add(1, Ordering::SeqCst) >= MOST_THREADS {
            self.all.fetch_sub(1, Ordering::SeqCst);
            return;
        }
        self.idle.fetch_add(1, Ordering::SeqCst);
        let thread = std::thread::Builder::new().name("files".to_owned());
        if thread.spawn_scoped(scope, move || self.work(scope)).is_err() {
            self.idle.fetch_sub(1, Ordering::SeqCst);
            self.all.fetch_sub(1, Ordering::SeqCst);
        }
    }
}

/// If the answer cannot be sent at once, the process sees its socket close, and only this request fails.
fn send_answer(socket: &OwnedFd, outcome: Result<Option<OwnedFd>, Errno>) {
    let code = outcome.as_ref().map_or_else(|error| error.raw_os_error(), |_| 0).to_ne_bytes();
    let file = outcome.ok().flatten();
    let file = file.as_ref().map(AsFd::as_fd);
    let _ = message::send(socket, &[IoSlice::new(&code)], file.as_slice(), SendFlags::DONTWAIT);
}

struct Broker<'a> {
    right: &'a (dyn Fn(&Path) -> Option<Right> + Sync),
    refused: &'a (dyn Fn(&Path) + Sync),
}

impl Broker<'_> {
    fn carry_out(&self, request: &[u8], file: Option<OwnedFd>) -> Result<Option<OwnedFd>, Errno> {
        let (numbers, paths) = request.split_at_checked(12).ok_or(Errno::INVAL)?;
        let [operation, first, second] = [0, 1, 2].map(|at| u32::from_ne_bytes(numbers.as_chunks().0[at]));
        let mut paths = paths.splitn(2, |byte| *byte == 0);
        let mut path = |rights: &[Right]| self.permitted(paths.next().unwrap_or_default(), rights);
        match operation {
            OPEN => {
                let flags = OFlags::from_bits_retain(first);
                return open(&path(rights_to_open(flags))?, flags, second).map(Some);
            }
            CONNECT => return connect(&path(&[Right::Connect])?).map(Some),
            DELETE => fs::unlink(path(&[Right::Delete, Right::Write])?),
            RENAME => fs::rename(path(&[Right::Write])?, path(&[Right::Write])?),
            MAKE_DIRECTORY => fs::mkdir(path(&[Right::Directory])?, Mode::from_raw_mode(first & 0o777)),
            SET_MODE => fs::fchmod(writable(file)?, Mode::from_raw_mode(first & FILE_MODES)),
            SET_OWNER => {
                // The system call takes the highest number for "leave it as it is".
                let given = |id: u32| if id == u32::MAX { None } else { Some(id) };
                let user = given(first).map(Uid::from_raw);
                let group = given(second).map(Gid::from_raw);
                match file {
                    Some(_) => fs::fchown(writable(file)?, user, group),
                    None => fs::chownat(
                        fs::CWD,
                        path(&[Right::Write, Right::Directory])?,
                        user,
                        group,
                        fs::AtFlags::SYMLINK_NOFOLLOW,
                    ),
                }
            }
            _ => Err(Errno::INVAL),
        }
        .map(|()| None)
    }

    /// The path, if it has one of these rights.
    fn permitted(&self, path: &[u8], rights: &[Right]) -> Result<PathBuf, Errno> {
        let path = std::path::absolute(OsStr::from_bytes(path)).map_err(|_| Errno::NOENT)?;
        let path: PathBuf = path.components().collect();
        if (self.right)(&path).is_some_and(|right| rights.contains(&right)) {
            return Ok(path);
        }
        // The C library tries several local services for a name, and goes on without those that refuse.
        if rights != [Right::Connect] {
            (self.refused)(&path);
        }
        Err(Errno::ACCESS)
    }
}

fn rights_to_open(flags: OFlags) -> &'static [Right] {
    match flags {
        _ if READING.contains(flags) => &[Right::Read, Right::Directory, Right::Delete, Right::Write],
        _ if APPENDING.contains(flags) && flags.contains(OFlags::WRONLY | OFlags::APPEND) => {
            &[Right::Append, Right::Write]
        }
        _ if WRITING.contains(flags) => &[Right::Write],
        _ => &[],
    }
}

/// A named pipe without its other end must not hold up the broker.
fn open(path: &Path, flags: OFlags, mode: u32) -> Result<OwnedFd, Errno> {
    let own = OFlags::CLOEXEC | OFlags::NOCTTY | OFlags::NONBLOCK;
    let file = fs::open(path, flags | own, Mode::from_raw_mode(mode & FILE_MODES))?;
    fs::fcntl_setfl(&file, flags).map(|()| file)
}

/// A stream that is connected can never be connected elsewhere. A service that accepts nobody must not hold up the broker.
fn connect(path: &Path) -> Result<OwnedFd, Errno> {
    let flags = SocketFlags::CLOEXEC | SocketFlags::NONBLOCK;
    let socket = net::socket_with(AddressFamily::UNIX, SocketType::STREAM, flags, None)?;
    net::connect(&socket, &SocketAddrUnix::new(path)?)?;
    Ok(socket)
}

/// The file, if it is a plain one that the process can write anyway.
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
