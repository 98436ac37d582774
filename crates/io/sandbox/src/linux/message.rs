//! The messages between a confined process and its broker. Nothing here may allocate: this code runs in the signal handler for a trapped
//! `open`, which can come from inside `malloc`.
//!
//! A request starts with three 4-byte numbers: the operation and two arguments. A path, a zero byte and a second path follow. A request may
//! carry a file descriptor. Each request also carries its own response socket, so no request waits for another. A response is an error
//! number or zero, and may carry a file descriptor.

use std::io::{IoSlice, IoSliceMut};
use std::mem::MaybeUninit;
use std::os::fd::{BorrowedFd, OwnedFd};

use rustix::io::{Errno, retry_on_intr};
use rustix::net::{
    RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, ReturnFlags, SendAncillaryBuffer,
    SendAncillaryMessage, SendFlags,
};

/// The operation code with which the sandboxed process asks to open a file. The request carries the path, the `open` flags and the mode.
pub(super) const OPEN: u32 = 1;
/// The operation code with which the sandboxed process asks to delete a file. The request carries the path.
pub(super) const DELETE: u32 = 2;
/// The operation code with which the sandboxed process asks to rename a file. The request carries the old path, followed by the new path.
pub(super) const RENAME: u32 = 3;
/// The operation code with which the sandboxed process asks to create a directory. The request carries the path and the mode.
pub(super) const MAKE_DIRECTORY: u32 = 4;
/// The broker operation for `fchmod`. The request carries the file descriptor, and its first argument is the new mode.
pub(super) const SET_MODE: u32 = 5;
/// Changes the owner of the attached file, or of the path if no file is attached. The arguments are the user and the group.
pub(super) const SET_OWNER: u32 = 6;
/// The operation code with which the sandboxed process asks for a connection to a Unix socket. The request carries the socket's path.
pub(super) const CONNECT: u32 = 7;

/// The file descriptors attached to a message, in order.
pub(super) type Descriptors = [Option<OwnedFd>; 2];

/// The size of the longest request for a file operation that the sandboxed process can send: three 4-byte numbers and two paths.
pub(super) const MAX_BYTES: usize = 12 + 2 * libc::PATH_MAX as usize;

/// Sends the concatenation of `parts` as one message on `socket`, and attaches `descriptors`, which may hold at most two file descriptors.
pub(super) fn send(
    socket: &OwnedFd,
    parts: &[IoSlice<'_>],
    descriptors: &[BorrowedFd<'_>],
    flags: SendFlags,
) -> Result<(), Errno> {
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(2))];
    let mut control = SendAncillaryBuffer::new(&mut space);
    if !descriptors.is_empty() {
        control.push(SendAncillaryMessage::ScmRights(descriptors));
    }
    retry_on_intr(|| rustix::net::sendmsg(socket, parts, &mut control, flags | SendFlags::NOSIGNAL)).map(drop)
}

/// Receives one message, and up to two file descriptors sent with it. The returned message is an empty slice if the peer has closed the
/// socket. It is `None` if the message does not fit the buffer.
pub(super) fn receive<'a>(
    socket: &OwnedFd,
    buffer: &'a mut [u8],
) -> Result<(Option<&'a [u8]>, Descriptors), Errno> {
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(2))];
    let mut control = RecvAncillaryBuffer::new(&mut space);
    let received = retry_on_intr(|| {
        rustix::net::recvmsg(socket, &mut [IoSliceMut::new(buffer)], &mut control, RecvFlags::CMSG_CLOEXEC)
    })?;
    let descriptors = control.drain().find_map(|message| match message {
        RecvAncillaryMessage::ScmRights(mut files) => Some([files.next(), files.next()]),
        _ => None,
    });
    let is_whole = !received.flags.contains(ReturnFlags::TRUNC);
    let message = if is_whole { Some(&buffer[..received.bytes]) } else { None };
    Ok((message, descriptors.unwrap_or_default()))
}
