//! The start of `phalanx up`: what it reads, what it refuses at once, and how it begins again.

use std::fs::{self, File};
use std::io::Write;
use std::net::TcpListener;
use std::path::Path;

use serde_json::{Value, json};
use setup::joining::Invitation;

use super::{INSTRUCTION, Machines, Terminal, written};
use crate::beacon_node;
use crate::program::{Running, finish, json as read_json};

const PROMPT: &str = "Type \"yes\" or \"no\"";
const SEPOLIA: eth::Version = eth::Version([0x90, 0, 0, 0x69]);

#[test]
fn the_last_screen_of_a_new_cluster_has_the_invitations_and_the_instructions() {
    let machines = Machines::new();
    let first = Terminal::start(&machines.first(&[]));
    let all = first.shows("waiting for operators 1, 2 and 3 to join");
    let below = &all[all.find("Operator 1:").expect("a label")..];
    let rows: usize = below.lines().map(|line| line.chars().count().div_ceil(80).max(1)).sum();
    assert!(rows < 24 && below.matches("PHALANX1").count() == 3, "{below}");
    for part in
        ["1 validator on hoodi with 4 nodes", "The invitations expire at 20", " UTC, in ", INSTRUCTION]
    {
        assert!(below.contains(part), "{part}: {below}");
    }
    first.stop();
}

#[test]
#[ignore = "takes over five seconds"]
fn an_invitation_is_taken_as_it_arrives_by_every_way() {
    let machines = Machines::new();
    let first = Terminal::start(&machines.first(&[]));
    let invitations = first.invitations();
    let message = |number: usize| {
        let (one, two) = invitations[number].split_at(70);
        format!("Operator {}:\r\n\r\n> `{one}\u{200b}\r\n> {}`\r\n\r\nno\r\n", number + 1, two.to_lowercase())
    };
    let file = machines.data(1).join("from Windows.txt");
    fs::create_dir(machines.data(1)).expect("made");
    fs::write(&file, invitations.join("\n")).expect("written");
    finish(&mut machines.up(1, &[&file.display().to_string()])).refused(&["several invitations"]);
    finish(&mut machines.up(2, &["missing.txt"])).refused(&["not an existing file", "not an invitation"]);
    finish(machines.up(2, &[]).stdin(File::open("/dev/zero").expect("it is there")))
        .refused(&["longer than 64 KiB"]);
    // The pipe stays open.
    let (input, mut pipe) = std::io::pipe().expect("a pipe");
    pipe.write_all(&invitations[1].as_bytes()[..100]).expect("written");
    finish(machines.up(2, &[]).stdin(input)).refused(&["is incomplete"]);

    let utf16: Vec<u8> =
        format!("\u{feff}{}", message(0)).encode_utf16().flat_map(u16::to_le_bytes).collect();
    fs::write(&file, utf16).expect("written");
    Running::start(&mut machines.up(1, &[&file.display().to_string()]))
        .wait_for("waiting for operators 2 and 3");
    Running::start(&mut machines.up(2, &[&message(1)])).wait_for("waiting for operator 3");
    let mut third = Terminal::start(&machines.up(3, &[]));
    third.answer("Paste the invitation", &invitations[2][..120]);
    third.answer("is incomplete", &message(2));
    third.answer(PROMPT, "yes");
    // The line "no" in the pasted message was not mistaken for a reply to the prompt.
    third.shows("waiting for all operators");
    [first, third].into_iter().for_each(Terminal::stop);
}

#[test]
#[ignore = "takes over five seconds"]
fn what_would_fail_after_the_ceremony_is_refused_before_anybody_is_invited() {
    let machines = Machines::new();
    let refused = |flags: &[&str], parts: &[&str]| {
        let said = finish(&mut machines.first(flags)).refused(parts);
        assert!(
            said.stdout.is_empty() && !machines.data(0).join(".phalanx.setup").exists(),
            "{}",
            said.stdout
        );
    };
    let fallbacks = format!("{},{}", beacon_node::nowhere(), beacon_node::start(SEPOLIA));
    refused(
        &["--fallback-beacon-node-endpoints", &fallbacks],
        &["on hoodi, but the beacon node is on sepolia"],
    );
    for flag in ["--nickname", "--graffiti"] {
        let said = finish(&mut machines.first(&[flag, &"n".repeat(33)])).wrong(&[flag]);
        assert!(said.stdout.is_empty() && !machines.data(0).join(".phalanx.setup").exists());
    }
    for (port, flag) in [(0, "--p2p-tcp-address"), (4, "--monitoring-address")] {
        let _used = TcpListener::bind(("127.0.0.1", machines.ports[port])).expect("it is free");
        refused(&[], &["cannot listen", flag]);
    }
    fs::create_dir(machines.data(0)).expect("made");
    for name in ["notes.txt", "charon-enr-private-key"] {
        fs::write(machines.data(0).join(name), "mine").expect("written");
        refused(&[], &["is not empty", name]);
        fs::remove_file(machines.data(0).join(name)).expect("it is still there");
    }

    let first = Terminal::start(&machines.first(&[]));
    let invitations = first.invitations();
    finish(&mut machines.first(&[])).refused(&["another `phalanx up`"]);
    let elsewhere = Machines { beacon_node: beacon_node::start(SEPOLIA), ..Machines::new() };
    finish(&mut elsewhere.up(1, &[&invitations[0]]))
        .refused(&["on hoodi, but the beacon node is on sepolia"]);
    finish(&mut machines.up(2, &[&invitations[0], "--network=mainnet"]))
        .refused(&["but --network is mainnet"]);
    // Those nodes have taken no place, so another one can use the invitation.
    Running::start(&mut machines.up(1, &[&invitations[0]])).wait_for("waiting for operators 2 and 3");
    first.stop();
}

#[test]
#[ignore = "takes over five seconds"]
fn after_a_no_all_end_and_begin_again_with_nothing_to_remove() {
    let machines = Machines::new();
    let mut terminals = vec![Terminal::start(&machines.first(&[]))];
    for (invitation, machine) in terminals[0].invitations().iter().zip(1..) {
        terminals.push(Terminal::start(
            &machines.up(machine, &[invitation, "--nickname", &format!("name{machine}")]),
        ));
    }
    terminals[..3].iter_mut().for_each(|terminal| terminal.answer(PROMPT, "yes"));
    terminals[0].shows("waiting for operator 3 (name3) to confirm");
    terminals[1].shows("waiting for all operators");
    terminals[2].shows("waiting for all operators");
    terminals[3].answer(PROMPT, "no");
    for (machine, terminal) in terminals.into_iter().enumerate() {
        let who = if machine == 3 { "you" } else { "operator 3 (name3)" };
        let screen =
            terminal.shows(&format!("{who} declined the cluster configuration. No keys were generated"));
        assert!(!screen.contains("could not notify"), "{screen}");
        terminal.running.ended();
    }

    let assignments = machines.data(0).join("seats");
    let mut nodes =
        vec![Running::start(&mut machines.first(&["--seats", &assignments.display().to_string()]))];
    for machine in 1..4 {
        let assignment = assignments.join(format!("seat{machine}.txt"));
        written(&assignment, |text| text.ends_with('\n'));
        nodes.push(Running::start(&mut machines.up(machine, &["--seat", &assignment.display().to_string()])));
    }
    machines.check(&mut nodes);
}

#[test]
#[ignore = "takes over five seconds"]
fn an_operator_who_missed_the_end_after_confirming_joins_the_next_attempt() {
    let machines = Machines::new();
    begun_by_8878174(&machines);
    let mut waiting = Running::start(&mut machines.up(1, &["--accept-terms", NUMBER]));
    waiting.wait_for("waiting for all operators");
    waiting.end("KILL");
    let next = Machines::new();
    let first = Terminal::start(&next.first(&[]));
    Running::start(&mut machines.up(1, &[&first.invitations()[0]])).wait_for("waiting for operators 2 and 3");
    first.stop();
}

/// The number that release 8878174 showed for the sample.
const NUMBER: &str = "36656-93792-02915-06687-01867";

/// Puts the sample beside the machines' directories, with their ports in place of the sample's.
fn begun_by_8878174(machines: &Machines) {
    let address = |machine: usize| format!("127.0.0.1:{}", machines.ports[machine]);
    let sample = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/samples/8878174-set-up");
    for machine in 0..4 {
        let name = format!("node{machine}-setup");
        let (from, to) = (sample.join(&name), machines.place.path().join(&name));
        fs::create_dir(&to).expect("made");
        for file in ["charon-enr-private-key", "cluster-definition.json"] {
            fs::copy(from.join(file), to.join(file)).expect("copied");
        }
        let file = if machine == 0 { "first.json" } else { "invited.json" };
        let moved = |text: String, machine| {
            text.replace(&format!("127.0.0.1:3331{machine}\""), &format!("{}\"", address(machine)))
        };
        let text = (0..4).fold(read_json(&from.join(file)).to_string(), moved);
        let mut saved: Value = serde_json::from_str(&text).expect("JSON");
        if let Some(line) = saved["invitation"].as_str() {
            let mut invitation: Invitation = line.parse().expect("an invitation of that release");
            assert_eq!(invitation.to_string(), line);
            invitation.addresses = vec![address(0)];
            saved["invitation"] = json!(invitation.to_string());
        }
        fs::write(to.join(file), saved.to_string()).expect("written");
    }
}

#[test]
#[ignore = "takes over five seconds"]
fn a_set_up_that_8878174_began_beside_the_directory_goes_on() {
    let machines = Machines::new();
    begun_by_8878174(&machines);
    machines.check(
        &mut [0, 1, 2, 3]
            .map(|machine| Running::start(&mut machines.up(machine, &["--accept-terms", NUMBER]))),
    );
}
