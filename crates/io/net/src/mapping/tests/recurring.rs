//! A mapping is checked and renewed in every protocol, and is made again when a router has been off.

use fixtures::attempts::{Attempts, OUTCOMES, Outcome, TIMEOUT};

use super::*;

fn routers() -> [(&'static str, Home); 4] {
    let permanent = Habits { lease_error: Some(725), ..Habits::default() };
    [
        ("UPnP", Home::with_upnp(Habits::default())),
        ("UPnP with only permanent leases", Home::with_upnp(permanent)),
        ("NAT-PMP", Home::with_pmp(0)),
        ("PCP", Home::with_pmp(2)),
    ]
}

#[tokio::test]
#[ignore = "a late answer looks like a router's restart"]
async fn a_router_rewrites_its_rules_only_for_a_renewal_and_after_its_restart() {
    for (protocol, home) in routers() {
        let mut mapper = Mapper::new(own_sockets());
        let leases_of_attempt = async |mapper: &mut Mapper| {
            assert_eq!(mapper.attempt(home.gateway).await, OPEN, "{protocol}");
            home.granted_leases.swap(0, Ordering::SeqCst)
        };
        assert!(leases_of_attempt(&mut mapper).await >= 2, "{protocol}");
        // The mock's clock stands still, and on a busy machine that would look like a restart.
        home.uptime_s.fetch_add(1_000, Ordering::SeqCst);
        assert_eq!(leases_of_attempt(&mut mapper).await, 0, "{protocol}");

        home.table.lock().clear();
        home.uptime_s.store(0, Ordering::SeqCst);
        assert!(leases_of_attempt(&mut mapper).await >= 2, "{protocol} after a restart");
        mapper.make_renewal_due();
        // A permanent mapping needs no renewal.
        assert_eq!(leases_of_attempt(&mut mapper).await >= 2, !protocol.contains("permanent"), "{protocol}");
    }
}

fn assert_renewed(protocol: &str, home: &Home) {
    let (silent, _socket) = Home::new();
    let attempts = Attempts::default();
    let working = home.gateway;
    let mapping = PortMapping::start_at(own_sockets(), move || match attempts.count() {
        Outcome::Success => Some(working),
        Outcome::Failure => Some(silent.gateway),
    });
    for (attempt, outcome) in OUTCOMES.into_iter().enumerate() {
        let context = format!("{protocol} after {:?}", &OUTCOMES[..attempt]);
        assert_eq!(mapping.progress.recv_timeout(TIMEOUT), Ok(()), "{context}: no attempt comes");
        let state = mapping.watch().borrow().clone();
        if outcome == Outcome::Failure {
            assert_eq!(state, Mapping::None, "{context}");
            // A router that restarts forgets its mappings.
            home.table.lock().clear();
            continue;
        }
        assert_eq!(state, OPEN, "{context}");
        assert_eq!(home.ports(), ["TCP 3610", "UDP 3610"], "{context}");
    }
    drop(mapping);
    assert_eq!(home.ports(), [""; 0], "{protocol}");
}

#[test]
#[ignore = "takes over five seconds"]
fn each_protocol_renews_its_mapping_and_makes_it_again_after_a_failure() {
    // The test uses the real delays, so the routers are tested in parallel.
    std::thread::scope(|scope| {
        for (protocol, home) in routers() {
            scope.spawn(move || assert_renewed(protocol, &home));
        }
    });
}
