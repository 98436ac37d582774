//! `phalanx devnet` refuses a distance that it cannot simulate, before it starts anything.

use crate::program::{Said, run};

fn devnet(flags: &[&str]) -> Said {
    run(["devnet"].iter().chain(flags))
}

#[test]
fn a_value_of_the_wrong_form_is_refused_with_the_right_one() {
    for (flag, expected) in [
        ("--slow-node=3", "NODE=MS,MBIT"),
        ("--slow-node=3=200,2.5", "whole numbers"),
        ("--bad-blocks=silent", "NODE=FAULT"),
        ("--bad-blocks=1=late", "silent, fee-recipient and parent"),
        ("--round-trip-ms=80ms", "--round-trip-ms"),
        ("--seed=1", "--head-spread-ms"),
        ("--foreign=1=older --flag={run}", "{run} as a whole argument"),
    ] {
        let said = devnet(&[flag]);
        assert!(said.code == Some(2) && said.stderr.contains(expected), "{flag}: {}", said.stderr);
    }
}

#[test]
fn an_impossible_distance_is_refused_with_the_reason() {
    let cases: [(&[&str], &str); 11] = [
        (&["--round-trip-ms=2001"], "0 to 2000"),
        (&["--uplink-mbit=0"], "1 to 10000"),
        (&["--slow-node=1=200,0"], "1 to 10000"),
        (&["--slow-node=4=200,5"], "no node 4"),
        (&["--slow-node=1=50,5", "--round-trip-ms=80"], "shorter round trip"),
        (&["--block-at-ms=11900", "--head-spread-ms=100"], "12000 ms into a slot of 12000 ms"),
        (&["--bad-blocks=300=silent"], "no node 300"),
        (&["--bad-blocks=1=silent", "--bad-blocks=1=parent"], "two faults"),
        (&["--round-trip-ms=80", "--foreign=1=other {relay}"], "--relay-only"),
        (&["--switch=1@2"], "no other program"),
        (&["--switch=1@99", "--foreign=1=older {run}"], "slot 99"),
    ];
    for (flags, reason) in cases {
        assert_eq!(devnet(flags).refused(&[reason]).stdout, "", "{flags:?}");
    }
}
