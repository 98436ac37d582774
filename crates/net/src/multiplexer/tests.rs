//! The limits of a connection, against another side that writes its frames by hand.

#![allow(clippy::disallowed_methods, reason = "the other side answers late on purpose")]

use std::cell::{Cell, RefCell};
use std::io::{self, Read};
use std::rc::Rc;
use std::time::Duration;

use super::*;

const DATA: u8 = 0;
const WINDOW_UPDATE: u8 = 1;
const PING: u8 = 2;
const SYN: u8 = 1;
const ACK: u8 = 2;
const FIRST_WINDOW: usize = yamux::DEFAULT_CREDIT as usize;

/// A socket in memory.
#[derive(Clone, Default)]
struct Socket {
    incoming: Rc<RefCell<VecDeque<u8>>>,
    written: Rc<RefCell<Vec<u8>>>,
    /// Whether the other side reads nothing.
    is_blocked: Rc<Cell<bool>>,
}

impl Socket {
    /// Lets a frame arrive. `number` is the length of data, a credit, or the number of a ping.
    fn deliver(&self, kind: u8, flags: u8, stream: u32, number: u32) {
        let data = vec![0; if kind == DATA { number as usize } else { 0 }];
        let frame = [&[0, kind, 0, flags][..], &stream.to_be_bytes(), &number.to_be_bytes(), &data].concat();
        self.incoming.borrow_mut().extend(&frame);
    }

    /// The numbers in the frames of this kind that were written since the last call. None of the frames has data.
    fn take(&self, kind: u8) -> Vec<u32> {
        let written = self.written.take();
        let frames = written.chunks(12).filter(|frame| frame[1] == kind);
        frames.map(|frame| u32::from_be_bytes(frame[8..].try_into().expect("a whole header"))).collect()
    }
}

impl AsyncRead for Socket {
    fn poll_read(self: Pin<&mut Self>, _: &mut Context<'_>, buffer: &mut [u8]) -> Poll<io::Result<usize>> {
        let mut incoming = self.incoming.borrow_mut();
        if incoming.is_empty() { Poll::Pending } else { Poll::Ready(incoming.read(buffer)) }
    }
}

impl AsyncWrite for Socket {
    fn poll_write(self: Pin<&mut Self>, _: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        if self.is_blocked.get() {
            return Poll::Pending;
        }
        self.written.borrow_mut().extend(bytes);
        Poll::Ready(Ok(bytes.len()))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_close(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }
}

fn over(socket: &Socket, unread: &Allowance) -> Connection<Socket> {
    Yamux { streams: 1024, unread: unread.clone() }.over(socket.clone(), Mode::Server)
}

#[test]
fn a_fast_sender_with_a_long_round_trip_gets_a_bounded_window() {
    let (socket, cx) = (Socket::default(), &mut Context::from_waker(Waker::noop()));
    let mut connection = over(&socket, &Allowance::of_its_own(usize::MAX));
    connection.exchange(cx).expect("it is open");
    let ping = socket.take(PING)[0];
    // A window doubles whenever half of it is read within two round trips.
    std::thread::sleep(Duration::from_millis(300));
    socket.deliver(PING, ACK, 0, ping);
    socket.deliver(DATA, SYN, 1, 0);
    let Poll::Ready(Ok(mut stream)) = Pin::new(&mut connection).poll_inbound(cx) else { panic!("no stream") };

    let (mut credit, mut most, mut buffer) = (FIRST_WINDOW, 0, vec![0; FIRST_WINDOW]);
    for _ in 0..4 * WINDOW_GROWTH / (FIRST_WINDOW / 2) {
        socket.deliver(DATA, 0, 1, yamux::DEFAULT_CREDIT / 2);
        credit -= FIRST_WINDOW / 2;
        connection.exchange(cx).expect("it is open");
        while Pin::new(&mut stream).poll_read(cx, &mut buffer).is_ready() {}
        connection.exchange(cx).expect("it is open");
        credit += socket.take(WINDOW_UPDATE).iter().sum::<u32>() as usize;
        most = most.max(credit);
    }
    assert!(most > FIRST_WINDOW && most <= FIRST_WINDOW + WINDOW_GROWTH, "a window of {most} bytes");
}

#[test]
fn streams_that_nobody_takes_do_not_pile_up() {
    let (socket, cx) = (Socket::default(), &mut Context::from_waker(Waker::noop()));
    let mut connection = over(&socket, &Allowance::of_its_own(usize::MAX));
    for number in 0..2_000 {
        socket.deliver(DATA, SYN, 2 * number + 1, 0);
        assert!(Pin::new(&mut connection).poll(cx).is_pending(), "the connection stays open");
    }
    let taken = (0..2_000).take_while(|_| Pin::new(&mut connection).poll_inbound(cx).is_ready());
    assert_eq!(taken.count(), BACKLOG);
}

const ALLOWANCE: usize = 1 << 20;
const PIECE: u32 = 100_000;

/// Opens a stream with a piece of data, and takes it. `None` if the connection has ended for the excess.
fn opened(socket: &Socket, connection: &mut Connection<Socket>, number: u32) -> Option<Stream> {
    let cx = &mut Context::from_waker(Waker::noop());
    socket.deliver(DATA, SYN, 2 * number + 1, PIECE);
    match Pin::new(&mut *connection).poll_inbound(cx) {
        Poll::Ready(Ok(stream)) => connection.exchange(cx).ok().map(|()| stream),
        Poll::Ready(Err(error)) if error.to_string().contains(EXCESS) => None,
        _ => panic!("neither a stream nor the excess"),
    }
}

#[test]
fn all_connections_of_a_peer_share_one_allowance_until_their_streams_are_gone() {
    let (allowances, peer) = (Allowances::new(ALLOWANCE), libp2p::PeerId::random());
    let fill = |peer, most| {
        let socket = Socket::default();
        let mut connection = over(&socket, &allowances.of(peer));
        (0..most).map_while(|number| opened(&socket, &mut connection, number)).collect::<Vec<Stream>>()
    };
    let first = fill(peer, 6);
    assert_eq!([first.len(), fill(peer, 99).len(), fill(libp2p::PeerId::random(), 99).len()], [6, 4, 10]);
    drop(first);
    assert_eq!(fill(peer, 99).len(), 10);
}

#[test]
fn what_was_read_or_dropped_counts_no_longer() {
    let (socket, cx) = (Socket::default(), &mut Context::from_waker(Waker::noop()));
    let (mut connection, mut kept) = (over(&socket, &Allowance::of_its_own(ALLOWANCE)), Vec::new());
    for number in 0..100 {
        let mut stream = opened(&socket, &mut connection, number).expect("nothing else is unread");
        if number % 2 == 0 {
            while Pin::new(&mut stream).poll_read(cx, &mut [0; 7_000]).is_ready() {}
            kept.push(stream);
        } else if number > 1 {
            socket.deliver(DATA, 0, 3, PIECE);
        }
    }
}

/// The multiplexer keeps a dropped stream, with its data, until it has written the stream's end.
#[test]
fn a_peer_that_reads_nothing_stays_charged_for_dropped_streams() {
    let socket = Socket::default();
    socket.is_blocked.set(true);
    let mut connection = over(&socket, &Allowance::of_its_own(ALLOWANCE));
    assert_eq!((0..100).map_while(|number| opened(&socket, &mut connection, number)).count(), 10);
}

#[test]
fn frames_of_one_byte_count_with_what_it_takes_to_keep_them() {
    let (socket, cx) = (Socket::default(), &mut Context::from_waker(Waker::noop()));
    let mut connection = over(&socket, &Allowance::of_its_own(ALLOWANCE));
    let _stream = opened(&socket, &mut connection, 0);
    (0..10_000).for_each(|_| socket.deliver(DATA, 0, 1, 1));
    assert!(connection.exchange(cx).is_err_and(|error| error.to_string().contains(EXCESS)));
}
