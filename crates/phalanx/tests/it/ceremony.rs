//! `phalanx dkg`: real processes that make keys together.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::mpsc::channel;

use cluster::{Addresses, Definition, FormatVersion, Lock, ValidatorAddresses, WalletSignature};
use eth::Address;
use tempfile::TempDir;

use crate::cluster_files::execution_node;
use crate::pace::step_limit;
use crate::program::{Running, Said, create, finish, phalanx, run, run_in};
use crate::run_ends::free_address;
use crate::web::{HttpResponse, serve};

#[test]
fn a_node_without_any_reachable_peer_does_not_wait() {
    let (_place, cluster) = create(&[]);
    let node = cluster.join("node0");
    fs::write(node.join("cluster-definition.json"), lock(&node).definition.to_json()).expect("written");
    let mut dkg = phalanx();
    dkg.args(["dkg", "--insecure-keys"]).arg("--data-dir").arg(&node);
    let said: Said = dkg.arg("--output-dir").arg(node.join("new")).output().expect("it starts").into();
    said.refused(&["--p2p-tcp-address", "--p2p-peers"]);
}

/// Operators with their keys and a common definition, in `node0` to `node3`.
pub(crate) struct Operators {
    place: TempDir,
    addresses: Vec<String>,
}

impl Operators {
    pub(crate) fn new(validators: usize) -> Operators {
        let free = devnet::run::ports::free(4).expect("free ports");
        let addresses: Vec<String> = free.iter().map(ToString::to_string).collect();
        let reported = format!("--p2p-addresses={}", addresses.join(","));
        let (place, cluster) = create(&[&reported, &format!("--num-validators={validators}")]);
        for node in 0..4 {
            let directory = cluster.join(format!("node{node}"));
            let definition = lock(&directory).definition.to_json();
            fs::write(directory.join("cluster-definition.json"), definition).expect("written");
        }
        Operators { place, addresses }
    }

    pub(crate) fn directory(&self, node: usize) -> PathBuf {
        self.place.path().join(format!("cluster/node{node}"))
    }

    pub(crate) fn result(&self, node: usize) -> PathBuf {
        self.place.path().join(format!("result{node}"))
    }

    pub(crate) fn dkg(&self, node: usize) -> Command {
        let mut command = phalanx();
        command.args(["dkg", "--insecure-keys", "--p2p-tcp-address", &self.addresses[node]]);
        command.arg("--data-dir").arg(self.directory(node)).arg("--output-dir").arg(self.result(node));
        command
    }

    /// All operators have the same lock and their own shares, and no other files are left.
    pub(crate) fn check(&self) -> Lock {
        let first = lock(&self.result(0));
        first.verify().expect("hashes and signatures are right");
        first.check_deposits().expect("and those of deposits");
        for node in 0..4 {
            assert_eq!(lock(&self.result(node)), first);
            let keystores =
                custody::load_directory(&self.result(node).join("validator_keys")).expect("they decrypt");
            let held: Vec<_> = keystores.iter().map(|found| found.secret.public_key().to_bytes()).collect();
            let shares: Vec<_> =
                first.validators.iter().map(|validator| validator.shares[node].0.0).collect();
            assert_eq!(held, shares, "node {node}");
            assert!(
                !self.directory(node).join("ceremony-journal.sqlite").exists(),
                "the journal has done its work"
            );
        }
        first
    }
}

fn lock(directory: &Path) -> Lock {
    Lock::parse(&fs::read(directory.join("cluster-lock.json")).expect("a lock")).expect("a lock")
}

/// Runs commands at the same time until all have ended.
pub(crate) fn all(commands: impl IntoIterator<Item = Command>) -> Vec<Said> {
    let (sender, ended) = channel();
    let mut count = 0;
    for (number, mut command) in commands.into_iter().enumerate() {
        let child =
            command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().expect("the program starts");
        let sender = sender.clone();
        std::thread::spawn(move || sender.send((number, child.wait_with_output())));
        count += 1;
    }
    let mut said: Vec<(usize, Said)> = (0..count)
        .map(|_| {
            let (number, output) = ended.recv_timeout(step_limit()).expect("the DKG comes to its end");
            (number, output.expect("it ends").into())
        })
        .collect();
    said.sort_by_key(|(number, _)| *number);
    said.into_iter().map(|(_, said)| said).collect()
}

#[test]
#[ignore = "takes over five seconds"]
fn four_operators_make_a_cluster() {
    let operators = Operators::new(2);
    let said = all((0..4).map(|node| operators.dkg(node)));
    let lock = operators.check();
    for said in said {
        let said = said.well();
        assert!(said.stdout.contains(&format!("Created cluster {}", lock.lock_hash)), "{}", said.stdout);
        assert!(said.stdout.contains("phalanx run --lock-file"), "what comes next: {}", said.stdout);
        assert!(said.stderr.contains("Withdrawal address:"), "{}", said.stderr);
        assert!(said.stdout.contains("Do not deposit yet"), "{}", said.stdout);
        assert!(said.stderr.contains("waiting for all operators"), "progress: {}", said.stderr);
    }
    // The second run overwrites nothing.
    finish(&mut operators.dkg(0)).refused(&["exists and is not empty"]);
}

#[test]
#[ignore = "takes over five seconds"]
fn the_validator_client_gets_its_keystores() {
    let operators = Operators::new(5);
    let (sender, imported) = channel();
    let manager = serve(move |body| {
        if body.is_empty() {
            return HttpResponse::good(r#"{"data":[]}"#);
        }
        let body: serde_json::Value = serde_json::from_str(body).expect("JSON");
        let list = |name: &str| body[name].as_array().expect("a list").clone();
        let (keystores, passwords) = (list("keystores"), list("passwords"));
        assert_eq!(keystores.len(), passwords.len());
        let verdicts: Vec<_> = keystores.iter().map(|_| r#"{"status":"imported"}"#).collect();
        for keystore in keystores {
            sender.send(keystore.as_str().expect("a keystore is text").to_owned()).expect("the test listens");
        }
        HttpResponse::good(format!(r#"{{"data":[{}]}}"#, verdicts.join(",")))
    });
    let give = |mut command: Command| {
        command.args(["--keymanager-address", &manager, "--keymanager-auth-token", "secret"]);
        command
    };
    let said = all((0..4).map(|node| if node == 2 { give(operators.dkg(2)) } else { operators.dkg(node) }));
    said.into_iter().for_each(|said| drop(said.well()));
    let lock = operators.check();
    let keys = lock.validators.iter().map(|validator| validator.shares[2].to_string());
    let got: Vec<String> = imported.try_iter().collect();
    assert_eq!(got.len(), 5);
    for (keystore, key) in got.iter().zip(keys) {
        assert!(keystore.contains(key.trim_start_matches("0x")), "the keystore of {key}");
    }
}

#[test]
fn a_validator_client_that_refuses_the_token_is_reported_before_keys_are_made() {
    let operators = Operators::new(1);
    let manager =
        serve(|_| HttpResponse { status: "401 Unauthorized", ..HttpResponse::good("who are you?") });
    let mut command = operators.dkg(0);
    command.args(["--keymanager-address", &manager, "--keymanager-auth-token", "wrong"]);
    finish(&mut command).refused(&["the keymanager at", "401 Unauthorized"]);
}

#[test]
#[ignore = "takes over five seconds"]
fn a_smart_contract_wallet_approves_a_cluster_that_is_made_and_run() {
    let operators = Operators::new(1);
    let contract = Address([0xcc; 20]);
    let file = |node| operators.directory(node).join("cluster-definition.json");
    let mut definition = Definition::parse(&fs::read(file(0)).expect("a file")).expect("a definition");
    definition.version = FormatVersion::V1_11;
    definition.creator.address = contract.into();
    definition.put_signature(WalletSignature::Creator, vec![0xab; 130]);
    let definition = definition.with_hashes().expect("hashes").to_json();
    (0..4).for_each(|node| fs::write(file(node), &definition).expect("written"));
    finish(&mut operators.dkg(0)).refused(&["--execution-client-rpc-endpoint"]);

    let node = format!("--execution-client-rpc-endpoint={}", execution_node(contract));
    let dkg = |number| {
        let mut command = operators.dkg(number);
        command.arg(&node);
        command
    };
    all((0..4).map(dkg)).into_iter().for_each(|said| drop(said.well()));
    let mut run = run_in(&operators.result(0), "http://127.0.0.1:1");
    finish(&mut run).refused(&["creator.config_signature", "--execution-client-rpc-endpoint"]);
    Running::start(run.arg(&node)).wait_for("Waiting for a beacon node");
}

/// Adds validators, then replaces all key shares. The ledgers promise when the old shares expire.
#[test]
#[ignore = "takes over five seconds"]
fn a_cluster_gets_more_validators_and_new_key_shares() {
    let operators = Operators::new(1);
    all((0..4).map(|node| operators.dkg(node))).into_iter().for_each(|said| drop(said.well()));
    let first = operators.check();
    let change = |from: &'static str, to: &'static str, what: &[&str]| {
        let command = |node: usize| {
            let directory = operators.place.path().join(format!("{from}{node}"));
            let mut command = phalanx();
            command.args(["edit", what[0], "--insecure-keys", "--node-is-stopped"]).args(&what[1..]);
            command.args(["--p2p-tcp-address", &operators.addresses[node]]);
            command.arg("--lock-file").arg(directory.join("cluster-lock.json"));
            command.arg("--private-key-file").arg(directory.join("charon-enr-private-key"));
            command.arg("--output-dir").arg(operators.place.path().join(format!("{to}{node}")));
            command
        };
        let said = all((0..4).map(command)).into_iter().map(Said::well).collect::<Vec<_>>();
        let locks: Vec<Lock> =
            (0..4).map(|node| lock(&operators.place.path().join(format!("{to}{node}")))).collect();
        assert!(locks.iter().all(|lock| *lock == locks[0]));
        locks[0].verify().expect("hashes and signatures are right");
        (locks[0].clone(), said)
    };
    let addresses = ["--fee-recipient-addresses", "--withdrawal-addresses"]
        .map(|flag| format!("{flag}=0x{}", "11".repeat(20)));
    let (more, said) = change("result", "more", &["add-validators", &addresses[0], &addresses[1]]);
    assert_eq!((more.validators.len(), &more.validators[0]), (2, &first.validators[0]));
    assert!(said[0].stdout.contains("keep their slashing protection database"), "{}", said[0].stdout);

    let past = |validator: &cluster::Validator| serde_json::json!({ "pubkey": validator.group_key, "signed_blocks": [], "signed_attestations": [] });
    let root = crate::beacon_node::GENESIS_VALIDATORS_ROOT;
    let history = serde_json::json!({
        "metadata": { "interchange_format_version": "5", "genesis_validators_root": root },
        "data": more.validators.iter().map(past).collect::<Vec<_>>(),
    });
    for node in 0..4 {
        let directory = operators.place.path().join(format!("more{node}"));
        let file = directory.join("past.json");
        fs::write(&file, history.to_string()).expect("written");
        let [file, lock] = [file, directory.join("cluster-lock.json")].map(|path| path.display().to_string());
        run(["slashing", "import", "--others-never-signed", &file, "--lock-file", &lock]).well();
    }
    let brake = |directory: &str| operators.place.path().join(directory).join("brake.json");
    fs::write(brake("more0"), r#"{"validators":["7"]}"#).expect("written");
    let (reshared, said) = change("more", "reshared", &["reshare"]);
    assert_eq!(fs::read_to_string(brake("reshared0")).expect("a copy"), r#"{"validators":["7"]}"#);
    assert!(!brake("reshared1").exists());
    for (old, new) in more.validators.iter().zip(&reshared.validators) {
        assert_eq!(old.group_key, new.group_key);
        assert!(old.shares.iter().zip(&new.shares).all(|(old, new)| old != new));
    }
    assert!(said[0].stdout.contains("old key shares sign through epoch"), "{}", said[0].stdout);
}

#[test]
#[ignore = "takes over five seconds"]
fn a_killed_node_resumes_the_ceremony() {
    let operators = Operators::new(10);
    let others: Vec<Running> =
        [0, 1, 2].map(|node| Running::start(&mut operators.dkg(node))).into_iter().collect();
    let mut victim = Running::start(&mut operators.dkg(3));
    victim.wait_for("generating keys");
    let (code, _) = victim.end("KILL");
    assert_eq!(code, None, "it was killed in the middle");
    assert!(!operators.result(3).exists());
    all([operators.dkg(3)]).remove(0).well();
    for running in others {
        assert_eq!(running.ended(), Some(0));
    }
    operators.check();
}

#[test]
fn nodes_with_different_definitions_refuse_each_other() {
    let operators = Operators::new(1);
    let other = operators.directory(0).join("cluster-definition.json");
    let text = fs::read_to_string(&other).expect("a definition");
    let mut definition = Definition::parse(text.as_bytes()).expect("a definition");
    definition.name = "another".to_owned();
    fs::write(&other, definition.with_hashes().expect("hashes").to_json()).expect("written");
    let mut changed = Running::start(&mut operators.dkg(0));
    let mut honest = Running::start(&mut operators.dkg(1));
    changed.wait_for("rejected this node");
    honest.wait_for("rejected this node");
    let (code, said) = honest.end("INT");
    assert_eq!(code, Some(1));
    assert!(said.contains("run the same command again to resume"), "{said}");
    // It had only waited, so nothing is in the way of the other definition.
    fs::copy(&other, operators.directory(1).join("cluster-definition.json")).expect("copied");
    Running::start(&mut operators.dkg(1)).wait_for("waiting for all operators");
}

#[test]
fn a_ceremony_that_could_not_end_here_is_refused_before_any_other_operator_has_come() {
    let operators = Operators::new(1);
    let used = std::net::TcpListener::bind(&operators.addresses[0]).expect("it is free");
    finish(&mut operators.dkg(0)).refused(&["cannot listen", "--p2p-tcp-address"]);
    assert!(!operators.directory(0).join("ceremony-journal.sqlite").exists());
    drop(used);
    finish(operators.dkg(0).arg("--journal-file").arg(operators.result(0).join("journal")))
        .refused(&["cannot contain the journal"]);

    // No node has run, so there is no ledger that could promise an end of the old shares.
    let mut reshare = phalanx();
    reshare.args(["edit", "reshare", "--insecure-keys", "--p2p-tcp-address", &operators.addresses[0]]);
    reshare.arg("--lock-file").arg(operators.directory(0).join("cluster-lock.json"));
    reshare.arg("--private-key-file").arg(operators.directory(0).join("charon-enr-private-key"));
    finish(reshare.arg("--output-dir").arg(operators.result(0))).refused(&["ledger"]);
}

#[test]
fn a_refused_definition_or_key_is_explained() {
    let operators = Operators::new(1);
    let definition = operators.directory(0).join("cluster-definition.json");
    let text = fs::read_to_string(&definition).expect("a definition");
    fs::write(&definition, text.replacen("\"threshold\": 3", "\"threshold\": 4", 1)).expect("written");
    finish(&mut operators.dkg(0)).refused(&["hash", "edited or is corrupt"]);
    let mut lost = Definition::parse(text.as_bytes()).expect("a definition");
    let (fee_recipient, withdrawal) = (Address([1; 20]).into(), Address([0; 20]).into());
    lost.addresses = Addresses::Each(vec![ValidatorAddresses { fee_recipient, withdrawal }]);
    fs::write(&definition, lost.with_hashes().expect("hashes").to_json()).expect("written");
    finish(&mut operators.dkg(0)).refused(&["withdrawal address is the zero address"]);
    fs::remove_file(&definition).expect("removed");
    finish(&mut operators.dkg(0)).refused(&["cannot read cluster definition", "phalanx create dkg"]);
    fs::write(&definition, text).expect("written");
    let place = tempfile::tempdir().expect("a temporary directory");
    run(["create", "enr", "--data-dir", &place.path().display().to_string()]).well();
    fs::copy(&definition, place.path().join("cluster-definition.json")).expect("copied");
    let mut foreign = phalanx();
    foreign.arg("dkg").arg("--data-dir").arg(place.path()).arg("--output-dir").arg(place.path().join("node"));
    finish(&mut foreign).refused(&["cannot take part"]);
}

/// Nobody opens a port: the operators meet through a relay.
#[test]
#[ignore = "takes over five seconds"]
fn operators_meet_through_a_relay() {
    let operators = Operators::new(1);
    let place = tempfile::tempdir().expect("a directory");
    let http = free_address();
    let mut relay = phalanx();
    relay.current_dir(place.path()).args(["relay", "--data-dir=relay", "--p2p-tcp-address=127.0.0.1:0"]);
    let mut relay = Running::start(relay.arg(format!("--http-address={http}")));
    relay.wait_for("Relay started");
    let dkg = |node: usize| {
        let mut command = phalanx();
        command.args(["dkg", "--insecure-keys", &format!("--p2p-relays=http://{http}")]);
        // The definition has addresses at which nobody listens.
        command.arg("--data-dir").arg(operators.directory(node));
        command.arg("--output-dir").arg(operators.result(node));
        command
    };
    for said in all((0..4).map(dkg)) {
        let said = said.well();
        assert!(said.stdout.contains(&format!("--p2p-relays http://{http}")), "{}", said.stdout);
    }
    operators.check();
    assert_eq!(relay.end("TERM").0, Some(0));
}
