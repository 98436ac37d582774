//! `phalanx up`: four programs, from nothing to running nodes.

mod routers;
mod start;

use std::fs::{self, File};
use std::io::Write;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Instant;

use cluster::Lock;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::beacon_node;
use crate::pace::step_limit;
use crate::program::{ADDRESS, Running, Said, finish, json as read_json, keys, phalanx};

struct Machines {
    place: TempDir,
    /// Those for peers, then those for monitoring.
    ports: Vec<u16>,
    beacon_node: String,
}

impl Machines {
    fn new() -> Machines {
        let free = devnet::run::ports::free(8).expect("free ports");
        Machines {
            place: tempfile::tempdir().expect("a directory"),
            ports: free.iter().map(SocketAddr::port).collect(),
            beacon_node: beacon_node::start(beacon_node::HOODI),
        }
    }

    fn data(&self, machine: usize) -> PathBuf {
        self.place.path().join(format!("node{machine}"))
    }

    /// What is typed on a machine, and where its test differs from a real one.
    fn up(&self, machine: usize, arguments: &[&str]) -> Command {
        let mut command = phalanx();
        command.arg("up").args(arguments).args(["--beacon-node", &self.beacon_node, "--insecure-keys"]);
        command.arg("--data-dir").arg(self.data(machine));
        command.arg(format!("--p2p-tcp-address=127.0.0.1:{}", self.ports[machine]));
        command.arg("--validator-api-address=127.0.0.1:0").arg(self.monitoring(machine));
        command
    }

    fn monitoring(&self, machine: usize) -> String {
        format!("--monitoring-address=127.0.0.1:{}", self.ports[4 + machine])
    }

    fn first(&self, arguments: &[&str]) -> Command {
        let new = ["--new", "--network=hoodi", "--nodes=4", "--withdrawal-addresses", ADDRESS];
        self.up(0, &[&new, arguments].concat())
    }

    /// Every node runs, has its own shares of the same cluster, and nothing is left of the set-up.
    fn check(&self, nodes: &mut [Running]) {
        for node in nodes {
            node.wait_for("Node started");
        }
        let lock = |machine| {
            Lock::parse(&fs::read(self.data(machine).join("cluster-lock.json")).expect("a lock"))
                .expect("a lock")
        };
        let first = lock(0);
        first.verify().expect("hashes and signatures are right");
        for machine in 0..4 {
            assert_eq!(lock(machine), first);
            assert!(!self.place.path().join(format!("node{machine}-setup")).exists());
            assert!(!self.data(machine).join(".phalanx.setup").exists());
            let keys =
                custody::load_directory(&self.data(machine).join("validator_keys")).expect("they decrypt");
            assert_eq!(keys[0].secret.public_key().to_bytes(), first.validators[0].shares[machine].0.0);
        }
    }
}

/// The last line of what the first operator reads with the invitations.
const INSTRUCTION: &str = "  phalanx up --beacon-node http://…";

fn written(path: &Path, is_complete: impl Fn(&str) -> bool) -> String {
    let until = Instant::now() + step_limit();
    loop {
        match fs::read_to_string(path) {
            Ok(text) if is_complete(&text) => return text,
            text if Instant::now() > until => panic!("{} never came: {text:?}", path.display()),
            _ => std::thread::sleep(std::time::Duration::from_millis(20)),
        }
    }
}

#[test]
#[ignore = "takes over five seconds"]
fn four_machines_of_one_owner_need_one_command_each() {
    let machines = Machines::new();
    let assignments = machines.place.path().join("seats");
    let mut nodes =
        vec![Running::start(&mut machines.first(&["--seats", &assignments.display().to_string()]))];
    for machine in 1..4 {
        let assignment = assignments.join(format!("seat{machine}.txt"));
        written(&assignment, |text| text.ends_with('\n'));
        nodes.push(Running::start(&mut machines.up(machine, &["--seat", &assignment.display().to_string()])));
    }
    // One is killed while keys are made, and started again with the same command.
    let mut victim = nodes.pop().expect("four");
    victim.wait_for("generating keys");
    victim.end("KILL");
    let assignment = assignments.join("seat3.txt").display().to_string();
    nodes.push(Running::start(&mut machines.up(3, &["--seat", &assignment])));
    machines.check(&mut nodes);
}

/// Every node is stopped after it has shown the number, and goes on.
#[test]
#[ignore = "takes over five seconds"]
fn operators_compare_a_number_before_keys_are_made() {
    let machines = Machines::new();
    let page = machines.place.path().join("page");
    let first = machines
        .first(&["--show-terms-hash"])
        .stdout(File::create(&page).expect("a file"))
        .spawn()
        .expect("it starts");
    let reported = written(&page, |text| text.contains(INSTRUCTION));
    let invitations: Vec<&str> = reported.lines().filter(|line| line.starts_with("PHALANX1")).collect();
    assert_eq!(invitations.len(), 3, "{reported}");
    assert!(reported.contains("fill every other seat and control the keys"), "{reported}");
    // As an argument, from a file, and on standard input.
    let file = machines.place.path().join("invitation");
    fs::write(&file, invitations[1]).expect("written");
    let mut third = machines.up(3, &[]);
    let piped = machines.place.path().join("piped");
    fs::write(&piped, invitations[2]).expect("written");
    third.stdin(File::open(&piped).expect("a file"));
    let others = [machines.up(1, &[invitations[0]]), machines.up(2, &[&file.display().to_string()]), third];
    let others = crate::ceremony::all(others);
    let first: Said = first.wait_with_output().expect("it ends").into();
    assert_eq!(first.code, Some(1));
    let number = |said: &Said| {
        let hint = said.stderr.split("--accept-terms ").nth(1).expect("what to do").to_owned();
        hint.split_whitespace().next().expect("the number").to_owned()
    };
    let numbers: Vec<String> = others.iter().map(number).collect();
    assert!(numbers.iter().all(|number| number.len() == 29 && *number == numbers[0]), "{numbers:?}");
    for said in others {
        said.refused(&["has not confirmed"]);
    }
    let accept = ["--accept-terms", &numbers[0]];
    finish(&mut machines.up(1, &["--accept-terms", "12345"])).refused(&["has not confirmed"]);
    let mut nodes = vec![Running::start(&mut machines.first(&accept))];
    nodes.extend((1..3).map(|machine| Running::start(&mut machines.up(machine, &accept))));
    // The configuration hash also works as confirmation, with a warning.
    let hash =
        reported.split_whitespace().skip_while(|word| *word != "--accept-terms:").nth(1).expect("the hash");
    nodes.push(Running::start(&mut machines.up(3, &["--accept-terms", hash])));
    nodes[3].wait_for("fill every other seat and control the keys");
    machines.check(&mut nodes);
}

/// A program at a terminal, which `script` of util-linux provides.
struct Terminal {
    running: Running,
    keyboard: std::io::PipeWriter,
    screen: tempfile::NamedTempFile,
}

impl Terminal {
    fn start(command: &Command) -> Terminal {
        let words = [command.get_program()].into_iter().chain(command.get_args());
        let words: Vec<String> = words.map(|word| format!("'{}'", word.to_string_lossy())).collect();
        let (input, keyboard) = std::io::pipe().expect("a pipe");
        let screen = tempfile::NamedTempFile::new().expect("a file");
        let mut script = Command::new("script");
        script.env_clear().envs(crate::program::variables(command)).args([
            "--quiet",
            "--flush",
            "--command",
            &format!("exec {}", words.join(" ")),
        ]);
        Terminal { running: Running::start(script.arg(screen.path()).stdin(input)), keyboard, screen }
    }

    fn shows(&self, part: &str) -> String {
        written(self.screen.path(), |text| text.contains(part))
    }

    fn answer(&mut self, prompt: &str, line: &str) {
        self.shows(prompt);
        writeln!(self.keyboard, "{line}").expect("it reads");
    }

    fn invitations(&self) -> Vec<String> {
        let screen = self.shows(INSTRUCTION);
        screen.lines().filter(|line| line.starts_with("PHALANX1")).map(str::to_owned).collect()
    }

    fn stop(mut self) {
        self.keyboard.write_all(b"\x03").expect("it reads");
        self.running.ended();
    }
}

/// The dark modules of the QR code below a line, on a dark terminal and without the quiet zone.
fn modules_below(line: &str, screen: &str, width: usize) -> Vec<bool> {
    let picture = screen.lines().skip_while(|shown| *shown != line).skip(1);
    let rows = picture.flat_map(|row| ['▀', '▄'].map(|half| (row, half))).skip(4).take(width);
    rows.flat_map(|(row, half)| row.chars().skip(4).take(width).map(move |lit| lit != '█' && lit != half))
        .collect()
}

#[test]
#[ignore = "takes over five seconds"]
fn operators_at_terminals_get_qr_codes_paste_them_and_type_yes() {
    let machines = Machines { beacon_node: beacon_node::start_with_queue(vec![], vec![]), ..Machines::new() };
    let mut terminals = vec![Terminal::start(&machines.first(&["--qr"]))];
    // Nobody has seen the number yet, so this declines nothing.
    terminals[0].answer(INSTRUCTION, "no");
    for (invitation, machine) in terminals[0].invitations().iter().zip(1..) {
        let code =
            qrcode::QrCode::with_error_correction_level(invitation, qrcode::EcLevel::L).expect("it fits");
        let dark: Vec<bool> =
            code.to_colors().into_iter().map(|color| color == qrcode::Color::Dark).collect();
        let heading = format!("QR code of the invitation for operator {machine}:");
        assert_eq!(modules_below(&heading, &terminals[0].shows(invitation), code.width()), dark);
        assert!(code.width() + 8 <= 80, "it fits a terminal");
        terminals.push(Terminal::start(&machines.up(machine, &[])));
        terminals[machine].answer("Paste the invitation", invitation);
    }
    let prompt = "Type \"yes\" or \"no\"";
    terminals[3].answer(prompt, "y");
    written(terminals[3].screen.path(), |text| text.matches(prompt).count() == 2);
    terminals[..3].iter_mut().for_each(|terminal| terminal.answer(prompt, "yes"));
    terminals[0].shows("waiting for operator 3 to confirm");
    assert!(
        !machines.data(0).join(".phalanx.setup/node").exists(),
        "no key is made before all have confirmed"
    );
    terminals[3].answer(prompt, "yes");
    for terminal in &terminals {
        terminal.shows("All 4 nodes are online and running the same cluster lock");
    }
    machines.check(&mut []);
    let shown =
        terminals[1].shows("All 4 nodes are online and running the same cluster lock").replace('\r', "");
    crate::dialogues::assert_dialogue(
        "create-cluster.md",
        "phalanx up --beacon-node http://127.0.0.1:5052",
        &shown,
    );

    // `phalanx check` finds the keystores, port and peers in the directory, and queries the running node.
    let mut check = phalanx();
    check.args(["check", "--json", "--beacon-node", &machines.beacon_node, &machines.monitoring(1)]);
    let said = finish(check.arg("--data-dir").arg(machines.data(1))).stdout;
    let findings: Vec<serde_json::Value> = serde_json::from_str(&said).expect("JSON");
    let is_good = |subject: &str| {
        findings.iter().any(|finding| {
            finding["subject"].as_str().is_some_and(|found| found.starts_with(subject))
                && finding["verdict"] == "good"
        })
    };
    for subject in ["keystores", "slashing ledger", "port"] {
        assert!(is_good(subject), "{subject}: {said}");
    }

    // How a ping is graded depends on the machine's load.
    assert_eq!(said.matches("connected, ping").count(), 3, "{said}");
    terminals.into_iter().for_each(Terminal::stop);
}

#[test]
#[ignore = "takes over five seconds"]
fn corrected_params_and_newer_invitations_count_until_somebody_relies_on_the_earlier_ones() {
    const OTHER: &str = "--withdrawal-addresses=0x1111111111111111111111111111111111111111";
    let machines = Machines::new();
    finish(&mut machines.up(0, &["--new", "--network=sepolia", OTHER])).refused(&["beacon node is on hoodi"]);
    assert!(!machines.data(0).exists(), "terms of another chain are not saved");
    let unsure = Terminal::start(&machines.up(3, &[]));
    unsure.shows("Paste the invitation");
    unsure.stop();
    let mut mistaken = machines.up(0, &["--new", "--network=hoodi", OTHER]);
    let first = Terminal::start(&mistaken);
    let earlier = first.invitations();
    let screen = first.shows(INSTRUCTION);
    assert!(
        ["█", "--seat", "--accept-terms"].iter().all(|unqueried| !screen.contains(unqueried)),
        "{screen}"
    );
    first.stop();

    let first = Terminal::start(&machines.first(&[]));
    first.shows("the cluster configuration has changed (--withdrawal-addresses");
    let newer = first.invitations();
    for machine in [1, 2] {
        let refused = Running::start(&mut machines.up(machine, &[&earlier[machine - 1]]));
        written(&machines.data(machine).join(".phalanx.setup/invited.json"), |_| true);
        refused.end("KILL");
    }
    finish(&mut machines.up(1, &[&newer[0][..100]])).refused(&["is incomplete"]);
    Running::start(&mut machines.up(1, &[&newer[0]])).wait_for("waiting for operators 2 and 3");
    let piped = machines.place.path().join("piped");
    fs::write(&piped, &newer[1]).expect("written");
    Running::start(machines.up(2, &[]).stdin(File::open(piped).expect("a file")))
        .wait_for("waiting for operator 3");
    Running::start(&mut machines.up(2, &["--seat=deleted.txt"])).wait_for("waiting for operator 3");
    first.stop();

    finish(&mut mistaken).refused(&["different cluster configuration (--withdrawal-addresses", "remove"]);
    finish(&mut machines.up(0, &[&newer[2]])).refused(&["its own cluster"]);
    finish(&mut machines.up(1, &["--new", OTHER])).refused(&["is already joining"]);
}

impl Machines {
    fn create(&self, directory: &Path, validators: usize) {
        let addresses: Vec<String> = self.ports[..4].iter().map(|port| format!("127.0.0.1:{port}")).collect();
        let mut create = crate::program::create_arguments(directory);
        create.extend([
            format!("--num-validators={validators}"),
            format!("--p2p-addresses={}", addresses.join(",")),
        ]);
        let said = crate::program::run(create).well().stdout;
        assert!(said.contains("Do not deposit yet") && said.to_lowercase().contains(ADDRESS), "{said}");
    }

    fn back_up(&self, machine: usize, into: &Path) -> Said {
        let passphrase = self.place.path().join("passphrase");
        fs::write(&passphrase, "a sample, and no secret").expect("written");
        let mut backup = phalanx();
        backup.arg("backup").arg(into).arg("--password-file").arg(passphrase);
        finish(backup.arg("--data-dir").arg(self.data(machine)))
    }

    /// `phalanx deposit check` on the first machine.
    fn check_deposits(&self, beacon_nodes: &str) -> Said {
        let mut check = phalanx();
        check.args(["deposit", "check", "--beacon-node-endpoints", beacon_nodes, &self.monitoring(0)]);
        finish(check.arg("--lock-file").arg(self.data(0).join("cluster-lock.json")))
    }

    /// The lock's deposit of 32 ETH for a validator, as an entry of the chain's queue.
    fn queued(&self, validator: usize) -> Value {
        let lock =
            Lock::parse(&fs::read(self.data(0).join("cluster-lock.json")).expect("a lock")).expect("a lock");
        json!(lock.validators[validator].deposits.last().expect("a deposit"))
    }
}

#[test]
#[ignore = "takes over five seconds"]
fn only_deposits_that_the_chain_has_not_seen_are_requested() {
    let mut machines = Machines::new();
    machines.create(machines.place.path(), 3);
    let keys = [0, 1, 2].map(|validator| keys(&machines.data(0), validator).0);
    let (active, queue) =
        (beacon_node::validator(0, &keys[0], "active_ongoing", None), [1, 2].map(|it| machines.queued(it)));
    // They start together so that they have the same genesis.
    let empty = beacon_node::start_with_queue(vec![], vec![]);
    let one_missing = beacon_node::start_with_queue(vec![active.clone()], queue[..1].to_vec());
    let complete = beacon_node::start_with_queue(vec![active], queue.to_vec());
    let without_queue = beacon_node::start(beacon_node::HOODI);
    machines.beacon_node.clone_from(&empty);
    (0..4).for_each(|machine| drop(machines.back_up(machine, machines.place.path()).well()));
    let _others = [1, 2, 3].map(|machine| Running::start(&mut machines.up(machine, &[])));
    let remaining = machines.data(0).join("remaining-deposits/deposit-data.json");
    let mut reported = |beacon_node: String, flags: &[&str], end: &str| {
        machines.beacon_node = beacon_node;
        let first = Terminal::start(&machines.up(0, flags));
        let screen = first.shows(end);
        first.stop();
        screen
    };
    let (now, end) = ("make the deposits now", "do not need to do anything.");

    let none = reported(empty, &["--withdrawal-addresses", ADDRESS], end);
    assert!(
        none.contains(now) && none.contains("node0/deposit-data.json") && !none.contains("no effect"),
        "{none}"
    );

    let some = reported(one_missing, &[], end);
    assert!(some.contains("remaining-deposits/") && !some.contains("node0/deposit-data.json"), "{some}");
    let entries = read_json(&remaining);
    assert!(entries[0]["pubkey"] == keys[2][2..] && entries.get(1).is_none(), "{entries}");

    let queued = reported(complete, &[], "No action needed.");
    assert!(
        queued.contains("2 of 3 validators are in the deposit queue")
            && !queued.contains(now)
            && !remaining.exists(),
        "{queued}"
    );

    let other = format!("--withdrawal-addresses=0x{}", "1".repeat(40));
    let unknown = reported(without_queue, &[&other], "block explorer");
    assert!(!unknown.contains(now) && !unknown.contains("deposit-data"), "{unknown}");
    assert!(unknown.contains("--withdrawal-addresses has no effect"), "{unknown}");
}

#[test]
#[ignore = "takes over five seconds"]
fn no_deposit_is_requested_that_could_be_lost() {
    let machines = Machines { beacon_node: beacon_node::start_with_queue(vec![], vec![]), ..Machines::new() };
    machines.create(machines.place.path(), 1);
    let rejection = |beacon_nodes: &str, part: &str| {
        let said = machines.check_deposits(beacon_nodes);
        assert!(said.code == Some(1) && said.stdout.contains(part), "{part}: {}{}", said.stdout, said.stderr);
        assert!(!said.stdout.contains("deposit-data") && !said.stdout.contains(" ETH"), "{}", said.stdout);
    };
    let first = Terminal::start(&machines.up(0, &[]));
    first.shows("Node started");
    rejection(&machines.beacon_node, "operator 3 is offline");
    (1..4).for_each(|machine| drop(machines.back_up(machine, machines.place.path()).well()));
    let _others = [1, 2, 3].map(|machine| Running::start(&mut machines.up(machine, &[])));
    assert!(!first.shows("--without-backups").contains("deposit-data"));
    rejection(&machines.beacon_node, "No backup reported by operator 0.");
    machines.back_up(0, &machines.data(0)).refused(&["inside the node's data directory"]);
    machines.back_up(0, machines.place.path()).well();
    first.shows("make the deposits now");
    assert!(machines.check_deposits(&machines.beacon_node).well().stdout.contains("node0/deposit-data.json"));

    let remaining = machines.data(0).join("remaining-deposits");
    fs::create_dir(&remaining).expect("made");
    rejection(&format!("{}{}", machines.beacon_node, beacon_node::BEHIND), "no beacon node is synced");
    assert!(!remaining.exists(), "the files of earlier advice are removed");
    let knows_more = beacon_node::start_with_queue(vec![], vec![machines.queued(0)]);
    rejection(&format!("{},{knows_more}", machines.beacon_node), "disagree about the validators");
    rejection(&knows_more, "All deposits have been made");

    let key = keys(&machines.data(0), 0).0;
    let waiting = |balance: u64, effective: u64| {
        let mut validator = beacon_node::validator(0, &key, "pending_initialized", None);
        validator["balance"] = json!(format!("{balance}000000000"));
        validator["validator"]["effective_balance"] = json!(format!("{effective}000000000"));
        validator
    };
    let mut foreign = waiting(1, 1);
    foreign["validator"]["withdrawal_credentials"] =
        json!(format!("0x01{}{}", "00".repeat(11), "22".repeat(20)));
    rejection(
        &beacon_node::start_with_queue(vec![foreign], vec![]),
        &format!("{key}: 0x{}", "22".repeat(20)),
    );

    let mut forged = machines.queued(0);
    forged["signature"] = json!(format!("0x{}", "00".repeat(96)));
    for (validators, queue, part) in [
        (vec![waiting(31, 31)], vec![], "add 2 ETH"),
        (vec![waiting(32, 31)], vec![], "add 1 ETH"),
        (vec![], vec![forged], "the chain will discard it"),
    ] {
        let said = machines.check_deposits(&beacon_node::start_with_queue(validators, queue)).well().stdout;
        assert!(said.contains(part) && !said.contains("All deposits have been made"), "{said}");
    }

    // The running nodes do not count for the lock of another cluster, as after `edit add-validators`.
    let other = machines.place.path().join("other");
    machines.create(&other, 1);
    fs::rename(other.join("node0/cluster-lock.json"), machines.data(0).join("cluster-lock.json"))
        .expect("moved");
    rejection(&machines.beacon_node, "operator 3 is running a different cluster lock");
    first.stop();
}

#[test]
fn a_new_cluster_on_mainnet_begins_with_a_warning() {
    let place = tempfile::tempdir().expect("a directory");
    let beacon = crate::beacon_node::start(eth::Version([0; 4]));
    let mut up = phalanx();
    up.args([
        "up",
        "--new",
        "--nodes=4",
        "--withdrawal-addresses",
        "0x1111111111111111111111111111111111111111",
        "--beacon-node",
        &beacon,
        "--no-validator-api",
    ]);
    let address = crate::beacon_node::nowhere().replace("http://", "").replace('/', "");
    up.args(["--monitoring-address=127.0.0.1:0", "--p2p-tcp-address", &address, "--data-dir"])
        .arg(place.path());
    Running::start(&mut up).wait_for("do not stake with Phalanx on mainnet yet");
}
