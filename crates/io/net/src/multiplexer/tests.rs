//! The limits of a connection, against another side that writes its frames by hand.

#![allow(clippy::disallowed_methods, reason = "the other side answers late on purpose")]

use std::cell::{Cell, RefCell};
use std::io::{self, Read};
use std::rc::Rc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::Wake;
use std::time::Duration;

use super::*;

const DATA: u8 = 0;
const WINDOW_UPDATE: u8 = 1;
const PING: u8 = 2;
const SYN: u8 = 1;
const ACK: u8 = 2;
const FIRST_WINDOW: usize = yamux::DEFAULT_CREDIT as usize;

#[derive(Clone, Default)]
struct Socket {
    incoming: Rc<RefCell<VecDeque<u8>>>,
    written: Rc<RefCell<Vec<u8>>>,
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

fn over(socket: &Socket, unread: &Quota) -> Connection<Socket> {
    Yamux { streams: 1024, unread: unread.clone() }.over(socket.clone(), Mode::Server)
}

#[test]
fn a_fast_sender_with_a_long_round_trip_gets_a_bounded_window() {
    let (socket, cx) = (Socket::default(), &mut Context::from_waker(Waker::noop()));
    let mut connection = over(&socket, &Quota::of_its_own(usize::MAX));
    connection.exchange_frames(cx).expect("it is open");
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
        connection.exchange_frames(cx).expect("it is open");
        while Pin::new(&mut stream).poll_read(cx, &mut buffer).is_ready() {}
        connection.exchange_frames(cx).expect("it is open");
        credit += socket.take(WINDOW_UPDATE).iter().sum::<u32>() as usize;
        most = most.max(credit);
    }
    assert!(most > FIRST_WINDOW && most <= FIRST_WINDOW + WINDOW_GROWTH, "a window of {most} bytes");
}

#[test]
fn streams_that_nobody_takes_do_not_pile_up() {
    let (socket, cx) = (Socket::default(), &mut Context::from_waker(Waker::noop()));
    let mut connection = over(&socket, &Quota::of_its_own(usize::MAX));
    for number in 0..2_000 {
        socket.deliver(DATA, SYN, 2 * number + 1, 0);
        assert!(Pin::new(&mut connection).poll(cx).is_pending(), "the connection stays open");
    }
    let taken = (0..2_000).take_while(|_| Pin::new(&mut connection).poll_inbound(cx).is_ready());
    assert_eq!(taken.count(), BACKLOG);
}

const QUOTA: usize = 1 << 20;
const PIECE: u32 = 100_000;

/// Lets the connection work until nothing more changes, and takes the stream that the other side has opened.
fn settle(connection: &mut Connection<Socket>) -> Option<Stream> {
    let cx = &mut Context::from_waker(Waker::noop());
    (0..10).for_each(|_| connection.exchange_frames(cx).expect("it stays open"));
    connection.backlog.pop_front()
}

/// Opens a stream with so many bytes. `None` if the connection reads no more.
fn opened(socket: &Socket, connection: &mut Connection<Socket>, number: u32, bytes: u32) -> Option<Stream> {
    socket.deliver(DATA, SYN, 2 * number + 1, bytes);
    settle(connection)
}

/// The bytes that the stream holds. `None` if it was reset.
fn read(stream: &mut Stream) -> Option<usize> {
    let (cx, mut total) = (&mut Context::from_waker(Waker::noop()), 0);
    while let Poll::Ready(count) = Pin::new(&mut *stream).poll_read(cx, &mut [0; 7_000]) {
        total += count.ok()?;
    }
    Some(total)
}

#[test]
fn the_fullest_stream_of_any_connection_of_a_peer_is_reset_and_no_other() {
    let (quotas, peer) = (Quotas::new(QUOTA), libp2p::PeerId::random());
    let sockets = [(); 3].map(|()| Socket::default());
    let [mut first, mut second, mut of_other] = [(0, peer), (1, peer), (2, libp2p::PeerId::random())]
        .map(|(place, peer)| over(&sockets[place], &quotas.of(peer)));
    let mut streams =
        vec![opened(&sockets[2], &mut of_other, 0, 250_000), opened(&sockets[0], &mut first, 0, 2 * PIECE)];
    streams.extend((0..9).map(|number| opened(&sockets[1], &mut second, number, PIECE)));
    settle(&mut first);
    streams.push(opened(&sockets[1], &mut second, 9, PIECE));
    let held: Vec<_> = streams.iter_mut().map(|stream| read(stream.as_mut().expect("it opens"))).collect();
    assert_eq!(held, [vec![Some(250_000), None], vec![Some(PIECE as usize); 10]].concat());
    assert_eq!(quotas.of(peer).held(), 0);
}

/// A relay forwards what a stranger sends on a circuit, and must not lose its connection for that.
#[test]
fn frames_of_one_byte_count_with_what_it_takes_to_keep_them_and_cost_only_their_stream() {
    let socket = Socket::default();
    let mut connection = over(&socket, &Quota::of_its_own(QUOTA));
    let [mut good, mut circuit] =
        [0, 1].map(|number| opened(&socket, &mut connection, number, PIECE).expect("it opens"));
    (0..10_000).for_each(|_| socket.deliver(DATA, 0, 3, 1));
    socket.deliver(DATA, 0, 1, 7);
    settle(&mut connection);
    assert_eq!((read(&mut good), read(&mut circuit)), (Some(PIECE as usize + 7), None));
}

#[test]
fn what_was_dropped_counts_no_longer_also_after_its_connection() {
    let (socket, quota) = (Socket::default(), Quota::of_its_own(QUOTA));
    let mut connection = over(&socket, &quota);
    drop(opened(&socket, &mut connection, 0, PIECE));
    settle(&mut connection);
    socket.deliver(DATA, 0, 1, PIECE);
    settle(&mut connection);
    assert_eq!(quota.held(), 0);
    let [early, late] = [1, 2].map(|number| opened(&socket, &mut connection, number, PIECE));
    drop((early, connection));
    assert_eq!(quota.held() / PIECE as usize, 1);
    drop(late);
    assert_eq!(quota.held(), 0);
}

/// The multiplexer keeps a dropped stream, with its data, until it has written the stream's end.
#[test]
fn a_peer_that_reads_nothing_is_not_read_beyond_its_quota_until_it_does() {
    let socket = Socket::default();
    socket.is_blocked.set(true);
    let mut connection = over(&socket, &Quota::of_its_own(QUOTA));
    assert_eq!((0..100).map_while(|number| opened(&socket, &mut connection, number, PIECE)).count(), 11);
    socket.is_blocked.set(false);
    assert!(settle(&mut connection).is_some());
}

#[test]
fn a_stream_with_the_number_of_a_dropped_one_is_counted_too() {
    const RST: u8 = 8;
    let (socket, quota) = (Socket::default(), Quota::of_its_own(QUOTA));
    let mut connection = over(&socket, &quota);
    let first = opened(&socket, &mut connection, 0, 1);
    socket.deliver(DATA, RST, 1, 0);
    settle(&mut connection);
    drop(first);
    let _again = opened(&socket, &mut connection, 0, PIECE).expect("the number is free");
    socket.deliver(DATA, 0, 1, PIECE);
    settle(&mut connection);
    assert_eq!(quota.held() / PIECE as usize, 2);
}

#[test]
fn windows_leave_a_quarter_of_the_quota_to_streams() {
    let quota = Quota::of_its_own(QUOTA);
    let windows: Vec<Window> = (0..100).map_while(|_| quota.reserve(QUOTA / 8)).collect();
    assert_eq!(windows.len(), 6);
    drop(windows);
    assert_eq!(quota.held(), 0);
}

#[derive(Default)]
struct Task(AtomicBool);

impl Wake for Task {
    fn wake(self: Arc<Self>) {
        self.0.store(true, Ordering::Relaxed);
    }
}

/// The socket is blocked, as that of a dead connection is, so the closing never completes.
#[test]
fn closing_a_connection_ends_the_reads_and_writes_that_wait_on_it() {
    let socket = Socket::default();
    let mut connection = over(&socket, &Quota::of_its_own(QUOTA));
    let mut stream = opened(&socket, &mut connection, 0, 0).expect("it opens");
    let tasks = [(); 2].map(|()| Arc::new(Task::default()));
    let [reader, writer] = tasks.clone().map(Waker::from);
    let reader = &mut Context::from_waker(&reader);
    let writer = &mut Context::from_waker(&writer);
    while Pin::new(&mut stream).poll_write(writer, &[0; 8_192]).is_ready() {
        settle(&mut connection);
    }
    assert!(Pin::new(&mut stream).poll_read(reader, &mut [0]).is_pending());
    assert!(tasks.iter().all(|task| !task.0.load(Ordering::Relaxed)));

    socket.is_blocked.set(true);
    assert!(Pin::new(&mut connection).poll_close(&mut Context::from_waker(Waker::noop())).is_pending());

    assert_eq!(tasks.map(|task| task.0.load(Ordering::Relaxed)), [true, true]);
    assert!(matches!(Pin::new(&mut stream).poll_read(reader, &mut [0]), Poll::Ready(Err(_))));
    assert!(matches!(Pin::new(&mut stream).poll_write(writer, &[0]), Poll::Ready(Err(_))));
}
