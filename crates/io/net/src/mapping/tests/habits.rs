//! What real routers do against the standard, as the makers of other port mappers have reported it. Each opens the port nonetheless.

use super::*;

fn habits() -> Vec<(&'static str, Habits)> {
    let usual = Habits::default;
    vec![
        ("refuses leases with 725", Habits { lease_error: Some(725), ..usual() }),
        ("refuses leases with 402, as ARRIS does", Habits { lease_error: Some(402), ..usual() }),
        ("refuses leases with 501", Habits { lease_error: Some(501), ..usual() }),
        (
            "lists a private connection first, as MikroTik does",
            Habits { first_connection: Some(("10.20.30.40", "Connected")), ..usual() },
        ),
        (
            "lists a connection without an address first",
            Habits { first_connection: Some(("", "Connected")), ..usual() },
        ),
        (
            "lists a dead connection first",
            Habits { first_connection: Some(("203.0.113.9", "Disconnected")), ..usual() },
        ),
        (
            "has a floating address, as with CARP",
            Habits { is_floating: true, alias: Some("127.0.0.1"), ..usual() },
        ),
        ("calls itself by a host name", Habits { alias: Some("router.invalid"), ..usual() }),
        (
            "has version 2",
            Habits { service: Some("urn:schemas-upnp-org:service:WANIPConnection:2"), ..usual() },
        ),
        (
            "dials by PPP",
            Habits { service: Some("urn:schemas-upnp-org:service:WANPPPConnection:1"), ..usual() },
        ),
        (
            "has the DSL Forum's service",
            Habits { service: Some("urn:dslforum-org:service:WANIPConnection:1"), ..usual() },
        ),
        (
            "has the DSL Forum's service for PPP",
            Habits { service: Some("urn:dslforum-org:service:WANPPPConnection:1"), ..usual() },
        ),
        ("answers only a search for everything", Habits { search_target: Some("ssdp:all"), ..usual() }),
        (
            "answers only a search for its service",
            Habits { search_target: Some("service:WANIPConnection"), ..usual() },
        ),
        ("does not tell its status", Habits { unknown_action: Some("GetStatusInfo"), ..usual() }),
        (
            "does not show its mappings",
            Habits { unknown_action: Some("GetSpecificPortMappingEntry"), ..usual() },
        ),
        ("takes two seconds for each port", Habits { delay: Duration::from_secs(2), ..usual() }),
    ]
}

#[test]
#[ignore = "takes over five seconds"]
fn a_router_with_any_known_habit_has_opened_the_port_when_the_set_up_goes_on() {
    std::thread::scope(|scope| {
        for (habit, habits) in habits() {
            scope.spawn(move || {
                let home = Home::with_upnp(habits);
                let mapping = home.start();
                assert_eq!(mapping.first_response(|| true), OPEN, "a router that {habit}");
                assert_eq!(home.ports(), ["TCP 3610", "UDP 3610"], "a router that {habit}");
            });
        }
    });
}

#[test]
fn a_router_behind_a_provider_is_distinguished_from_one_that_refuses() {
    let of_ds_lite = Ipv4Addr::new(192, 0, 0, 2);
    for (outer, expected) in
        [(Ipv4Addr::UNSPECIFIED, Mapping::NoAddress), (of_ds_lite, Mapping::Translated(of_ds_lite))]
    {
        assert_eq!(Home::with_upnp(Habits { outer: Some(outer), ..Habits::default() }).map().0, expected);
    }
}
