//! A first-come, first-served lock for writing large messages to a peer. Each message takes a *ticket*, a place in the queue. Messages are
//! then written in ticket order, regardless of which task is scheduled first.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;

use futures::FutureExt;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// Messages of at least this many bytes are written to a peer one at a time, in order. If they shared the bandwidth instead, none would
/// arrive until all were nearly sent.
///
/// The order matters in Charon's wire format. There, each QBFT vote repeats the whole proposed value, and the leader's proposal must arrive
/// before the votes on it (docs/protocol/wire.md 4.1).
pub(crate) const LARGE: usize = 128 << 10;

/// A fair lock that is granted in the order in which tickets were issued. Clones share the lock.
#[derive(Clone)]
pub(crate) struct TicketLock(Arc<Semaphore>);

/// A position in the lock's queue. Dropping it releases the lock, or leaves the queue.
pub(crate) struct LockTicket(State);

enum State {
    Waiting(Pin<Box<dyn Future<Output = OwnedSemaphorePermit> + Send>>),
    Acquired { _permit: OwnedSemaphorePermit },
}

impl TicketLock {
    pub(crate) fn new() -> TicketLock {
        TicketLock(Arc::new(Semaphore::new(1)))
    }

    /// Joins the queue for this lock, which ensures that large messages to a peer are written one at a time. Returns a ticket, the place in
    /// the queue for a message of `bytes` bytes. Returns `None` for a message smaller than `LARGE`, which can be written without the lock.
    pub(crate) fn ticket(&self, bytes: usize) -> Option<LockTicket> {
        if bytes >= LARGE { Some(self.next()) } else { None }
    }

    fn next(&self) -> LockTicket {
        let permit = Arc::clone(&self.0).acquire_owned();
        let mut waiting = permit.map(|permit| permit.expect("the semaphore is never closed")).boxed();
        // The first poll puts the task into the semaphore's queue, so it has to happen here.
        LockTicket(match (&mut waiting).now_or_never() {
            Some(permit) => State::Acquired { _permit: permit },
            None => State::Waiting(waiting),
        })
    }
}

impl LockTicket {
    /// Waits until all earlier tickets are dropped.
    pub(crate) async fn acquire(&mut self) {
        if let State::Waiting(permit) = &mut self.0 {
            self.0 = State::Acquired { _permit: permit.await };
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_acquired(ticket: &mut LockTicket) -> bool {
        ticket.acquire().now_or_never().is_some()
    }

    fn tickets() -> [LockTicket; 3] {
        let line = TicketLock::new();
        [LARGE, LARGE + 1, usize::MAX].map(|bytes| line.ticket(bytes).expect("it is large"))
    }

    #[test]
    fn the_lock_is_acquired_in_the_order_of_the_tickets() {
        let [mut first, mut second, mut third] = tickets();
        assert!(!is_acquired(&mut third) && !is_acquired(&mut second) && is_acquired(&mut first));
        assert!(is_acquired(&mut first), "it keeps the lock");
        drop(first);
        assert!(!is_acquired(&mut third) && is_acquired(&mut second));
        drop(second);
        assert!(is_acquired(&mut third));
    }

    #[test]
    fn a_ticket_dropped_early_does_not_change_the_order() {
        let [mut first, second, mut third] = tickets();
        drop(second);
        assert!(is_acquired(&mut first) && !is_acquired(&mut third));
        drop(first);
        assert!(is_acquired(&mut third));
    }

    #[test]
    fn small_messages_need_no_ticket() {
        assert!(TicketLock::new().ticket(LARGE - 1).is_none());
    }
}
