//! Finds the addresses that a new node advertises, and shows them to the operator before any peer sees them.

use std::io::IsTerminal;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use setup::joining::{Connection, publication};

use crate::terminal;

/// The delay before an automatically discovered IP address is shared with others. It gives the operator time to cancel with Ctrl-C.
const TIME_TO_OBJECT: Duration = Duration::from_secs(5);

const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Shows the operator which network addresses this node will share with the other operators. First waits for the router to respond to the
/// port mapping request, and stores the result in `connection`.
///
/// At a terminal, this then pauses so that the operator can object with Ctrl-C, unless an external address was configured. Setting
/// `stopped` ends both waits early.
pub(super) fn find_and_show(connection: &mut Connection, router: &net::PortMapping, stopped: &AtomicBool) {
    let is_stopped = || stopped.load(Ordering::Relaxed);
    let mut has_reported = false;
    connection.mapping = router.first_response(|| {
        if !has_reported {
            eprintln!("Still waiting for the router.");
            has_reported = true;
        }
        !is_stopped()
    });
    connection.later_mapping = Some(router.watch());
    let Some(addresses) = publication(connection) else { return };
    eprintln!("{}", terminal::one_line(&addresses));
    if !connection.external.is_empty() || !std::io::stderr().is_terminal() {
        return;
    }
    eprintln!("Continuing in {} seconds.", TIME_TO_OBJECT.as_secs());
    let mut waited = Duration::ZERO;
    while waited < TIME_TO_OBJECT && !is_stopped() {
        std::thread::sleep(POLL_INTERVAL);
        waited += POLL_INTERVAL;
    }
}
