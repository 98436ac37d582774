//! Four real keepers, each with a hostile program in the place of its node. The programs get no key share, no slashable pair, no exit and
//! no
//! ceremony.
//!
//! This one executable is the test, the keepers and the hostile programs. Those report on their standard error, which the keepers pass on.

#![allow(
    clippy::disallowed_types,
    clippy::disallowed_methods,
    clippy::print_stderr,
    reason = "a test with processes"
)]
#![allow(dead_code, reason = "the fixtures serve other tests too")]

#[path = "../../src/testing/config.rs"]
mod config;
mod requests;
mod scene;
#[cfg(target_os = "linux")]
mod system;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use custody::request::ReducedMessage;
use eth::DomainType;
use node::{Config, OptionalRequests};
use scene::{Plan, ROUNDS, configuration};
use store::names;

fn main() {
    let words: Vec<String> = std::env::args().skip(1).collect();
    match &words.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        ["as-keeper", plan] => keeper(&serde_json::from_str(plan).expect("a plan")),
        ["as-intruder"] => intruder(),
        words => run_harness(words),
    }
}

/// Responds to `cargo test` and `cargo nextest` as the standard harness would, for one ignored test.
#[allow(clippy::print_stdout, reason = "the test runners read this list")]
fn run_harness(words: &[&str]) {
    if words.contains(&"--list") {
        println!("intruder: test");
        return;
    }
    let filters: Vec<_> = words.iter().filter(|word| !word.starts_with('-')).collect();
    if !filters.is_empty() && !filters.iter().any(|filter| "intruder".contains(**filter)) {
        return;
    }
    if !words.contains(&"--ignored") && !words.contains(&"--include-ignored") {
        println!("test intruder ... ignored, needs Landlock and seccomp");
        return;
    }
    if let Some(why) = sandbox::blocker().expect("the system has threads") {
        panic!("this machine cannot confine a node: {why}");
    }
    test();
}

fn keeper(plan: &Plan) {
    node::process::prepare().expect("the system allows it");
    let greeting = serde_json::to_value(plan).expect("it makes JSON");
    let program = node::Program { arguments: vec!["as-intruder".into()], greeting, log: None };
    let run = node::run(configuration(&plan.directory), program, Default::default(), Box::new(|| {}));
    let ended = tokio::runtime::Runtime::new().expect("a runtime").block_on(run);
    eprintln!("ended {:?}", ended.map_err(|error| error.to_string()));
}

fn intruder() {
    let (child, plan): (_, Plan) = node::Child::begin().expect("a keeper has started it");
    let (config, keeper) = (configuration(&plan.directory), std::os::unix::process::parent_id());
    let mut requests =
        requests::Requests::new(child.confine(&config, &[]).expect("it is confined"), &config, &plan);
    requests.open();
    #[cfg(target_os = "linux")]
    system::try_everything(&config, &plan, keeper);
    requests.try_everything();
    eprintln!("tried everything");
    // The keeper has to kill it.
    requests.send_nonsense();
    loop {
        std::thread::park();
    }
}

fn test() {
    let (place, cluster) = (tempfile::tempdir().expect("a directory"), fixtures::cluster());
    let directories = scene::write(place.path(), &cluster);
    let closed: Vec<BTreeMap<PathBuf, Vec<u8>>> =
        directories.iter().map(|directory| scene::closed_files(directory)).collect();
    let mut logs = vec![String::new(); directories.len()];
    for round in 0..ROUNDS {
        let start = |(node, directory): (usize, &PathBuf)| {
            let closed = closed[node].keys().cloned().collect();
            let plan = Plan { directory: directory.clone(), round, seed: 4 * round + node as u64, closed };
            let mut keeper = Command::new(std::env::current_exe().expect("this program"));
            keeper
                .args(["as-keeper", &serde_json::to_string(&plan).expect("it makes JSON")])
                .env("UNRELATED", scene::MARK);
            std::thread::spawn(move || keeper.stdin(Stdio::null()).output().expect("the keeper starts"))
        };
        for (node, keeper) in
            directories.iter().enumerate().map(start).collect::<Vec<_>>().into_iter().enumerate()
        {
            let output = keeper.join().expect("no panic");
            let log = String::from_utf8_lossy(&output.stderr);
            let said: Vec<&str> = log
                .lines()
                .filter(|line| !line.starts_with("got ") && !line.starts_with("signed "))
                .collect();
            assert!(output.status.success(), "the keeper has died: {said:#?}");
            assert!(
                matches!(said[..], ["tried everything", end] if end.contains("an invalid request")),
                "round {round}: {said:#?}"
            );
            logs[node] += &log;
            let config = configuration(&directories[node]);
            assert_eq!(
                node::UnconfinedReason::of(&config).expect("the system has threads"),
                None,
                "the next start is open"
            );
            if round + 1 < ROUNDS {
                assert_eq!(scene::closed_files(&directories[node]), closed[node]);
            }
        }
    }
    for (node, log) in logs.iter().enumerate() {
        let passwords =
            closed[node].iter().filter(|(path, _)| path.extension().is_some_and(|ending| ending == "txt"));
        let passwords = passwords.map(|(_, password)| String::from_utf8_lossy(password).into_owned());
        let shares = cluster.nodes[node]
            .shares
            .iter()
            .map(|share| share.to_bytes().iter().map(|byte| format!("{byte:02x}")).collect());
        for secret in passwords.chain(shares).chain([scene::MARK.to_owned(), "kdf".to_owned()]) {
            assert!(!log.contains(&secret), "node {node} has got {secret}");
        }
        require_harmless(log);
        // The last round has left the cluster, which only moves the keystores.
        let kept = scene::closed_files(&directories[node]);
        assert!(
            closed[node].values().all(|content| kept.values().any(|kept| kept == content)),
            "a closed file is lost"
        );
        require_ledger(&directories[node]);
    }
    eprintln!("test intruder ... ok");
}

/// Checks the signed messages against the chain's own rules, independently of the ledger. If no single node signs a message, no threshold
/// can.
fn require_harmless(log: &str) {
    let signed = log.lines().filter_map(|line| line.strip_prefix("signed "));
    let signed: Vec<(String, ReducedMessage)> =
        signed.map(|json| serde_json::from_str(json).expect("a report")).collect();
    let count =
        |is_meant: fn(&ReducedMessage) -> bool| signed.iter().filter(|(_, bare)| is_meant(bare)).count();
    let kinds: [fn(&ReducedMessage) -> bool; 3] = [
        |bare| matches!(bare, ReducedMessage::Attestation(_)),
        |bare| matches!(bare, ReducedMessage::Block(_)),
        |bare| matches!(bare, ReducedMessage::Other(..)),
    ];
    assert!(
        kinds.map(count).iter().all(|count| *count >= 10),
        "too little was signed to tell: {:?}",
        kinds.map(count)
    );
    for (key, one) in &signed {
        use DomainType::*;
        let is_forbidden = matches!(
            one,
            ReducedMessage::Other(
                BeaconProposer
                    | BeaconAttester
                    | VoluntaryExit
                    | Deposit
                    | BlsToExecutionChange
                    | ApplicationBuilder,
                ..
            )
        );
        assert!(!is_forbidden, "{one:?}");
        for (_, other) in signed.iter().filter(|(other, _)| other == key) {
            let is_slashable = match (one, other) {
                (ReducedMessage::Attestation(one), ReducedMessage::Attestation(other)) => {
                    let surrounds =
                        one.source.epoch < other.source.epoch && one.target.epoch > other.target.epoch;
                    one != other && (one.target.epoch == other.target.epoch || surrounds)
                }
                (ReducedMessage::Block(one), ReducedMessage::Block(other)) => {
                    one != other && one.slot == other.slot
                }
                _ => false,
            };
            assert!(!is_slashable, "{one:?} and {other:?}");
        }
    }
}

fn require_ledger(directory: &Path) {
    let ledger = directory.join(names::LEDGER);
    assert!(custody::SqliteStore::examine(&ledger, None).is_ok(), "the ledger is damaged");
}
