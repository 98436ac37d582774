//! Finds free loopback ports for the devnet's processes.

use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::sync::atomic::{AtomicU32, Ordering};

use crate::Error;

/// The start of the port range to allocate from. The range lies below the OS's ephemeral ports.
const FIRST: u32 = 22_000;
const COUNT: u32 = 10_000;

/// The number of ports handed out so far. No port is handed out twice, because its recipient only binds it later.
static GIVEN: AtomicU32 = AtomicU32::new(0);

/// Returns `count` free loopback addresses. Another program may still take one before a node binds it, in which case the node reports an
/// error.
///
/// # Errors
/// No port in the range is free.
pub fn free(count: usize) -> Result<Vec<SocketAddr>, Error> {
    (0..count).map(|_| next(&GIVEN)).collect()
}

fn next(given: &AtomicU32) -> Result<SocketAddr, Error> {
    // Devnets that run side by side begin at different places.
    let begin = std::process::id().wrapping_mul(97);
    let mut attempts = 0;
    loop {
        let offset = begin.wrapping_add(given.fetch_add(1, Ordering::Relaxed)) % COUNT;
        let port = u16::try_from(FIRST + offset).expect("all ports of the range have 16 bits");
        let address = SocketAddr::from((Ipv4Addr::LOCALHOST, port));
        attempts += 1;
        match TcpListener::bind(address) {
            Ok(_) => return Ok(address),
            Err(why) if attempts == COUNT => return Err(Error::Listen { address, why }),
            Err(_) => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_port_is_given_twice() {
        let mut ports = free(50).expect("there are free ports");
        ports.extend(free(50).expect("there are free ports"));
        ports.sort_unstable();
        ports.dedup();
        assert_eq!(ports.len(), 100);
    }

    #[test]
    fn a_port_in_use_is_not_given() {
        let first = next(&AtomicU32::new(0)).expect("there are free ports");
        let _in_use = TcpListener::bind(first).expect("it is free");
        assert_ne!(next(&AtomicU32::new(0)).expect("there are free ports"), first);
    }
}
