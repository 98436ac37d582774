//! The files of a released version open without loss.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::{SystemTime, UNIX_EPOCH};

use eth::{Fork, Genesis, Preset, Spec, Version};
use tempfile::TempDir;

use crate::beacon_node::start_reporting;
use crate::program::{Running, finish, json, phalanx, run, run_in, variables};

/// Copies a sample, because opening a ledger writes to it.
fn copy_of(release: &str) -> TempDir {
    let sample = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/samples").join(release);
    let place = tempfile::tempdir().expect("a directory");
    copy(&sample, place.path());
    place
}

fn copy(from: &Path, to: &Path) {
    for entry in fs::read_dir(from).expect("it is there") {
        let entry = entry.expect("readable");
        let target = to.join(entry.file_name());
        if entry.file_type().expect("readable").is_dir() {
            fs::create_dir(&target).expect("a directory");
            copy(&entry.path(), &target);
        } else {
            fs::copy(entry.path(), &target).expect("a file");
        }
    }
}

#[test]
fn the_directory_of_a_released_node_opens_whole() {
    for (release, steps) in [
        ("b3f0f0c", 110),
        ("8878174", 216),
        ("0d8c6f81", 740),
        ("f95269ef", 806),
        ("49037a91", 1306),
        ("479c7cf0", 1959),
    ] {
        opens_whole(&copy_of(release), steps);
    }
}

#[test]
fn the_earnings_of_release_0_7_0_give_the_totals_that_it_reported() {
    let place = copy_of("479c7cf0");
    let directory = place.path().display().to_string();

    let report =
        run(["report", "--data-dir", &directory, "--from", "2027-01-01", "--to", "2027-01-31", "--json"]);
    let report: serde_json::Value = serde_json::from_str(&report.well().stdout).expect("JSON");

    let total = &report["total"];
    assert_eq!([&total["earned_gwei"], &total["included"], &total["blocks"]], [5_990_948, 4, 9]);
}

fn opens_whole(place: &TempDir, steps: usize) {
    let path = |name: &str| place.path().join(name).display().to_string();
    let lock = path("cluster-lock.json");

    let verified = run(["cluster", "verify", &lock]).well();
    assert!(verified.stdout.ends_with("all checks passed\n"), "{}", verified.stdout);

    let exported = path("again.json");
    run(["slashing", "export", "--lock-file", &lock, &exported]).well();
    let (now, then) = (json(exported.as_ref()), json(path("exported-history.json").as_ref()));
    assert_eq!(now, then, "the ledger holds all that it held");

    let replayed = run(["replay", &path("record")]).well();
    assert!(replayed.stderr.contains(&format!("{steps} steps")), "{}", replayed.stderr);
}

#[test]
fn recordings_of_every_release_are_replayed() {
    for (release, steps) in [("b3f0f0c", 110), ("da49d79", 144), ("format-3", 458)] {
        let replayed = run(["replay", &copy_of(release).path().join("record").display().to_string()]).well();
        assert!(replayed.stderr.contains(&format!("{steps} steps")), "{release}: {}", replayed.stderr);
        assert!(replayed.stdout.contains("duties for epoch 0 received"), "{release}");
    }
}

/// That release stored no constants. Its chain is not a public one, so the first start takes them from the beacon node.
#[test]
fn a_node_starts_in_a_released_directory_and_holds_to_its_chain_from_then_on() {
    let place = copy_of("8878174");
    let path = |name: &str| place.path().join(name);
    let (history, previous) =
        (json(&path("exported-history.json")), json(&path("former-fee-recipients.json")));
    // The chain is about to begin, so that nothing in the directory is out of date.
    let genesis = Genesis {
        genesis_time: SystemTime::now().duration_since(UNIX_EPOCH).expect("after 1970").as_secs() + 1,
        genesis_validators_root: serde_json::from_value(
            history["metadata"]["genesis_validators_root"].clone(),
        )
        .expect("a root"),
        genesis_fork_version: Version([0, 0, 0, 1]),
    };
    let spec = Spec::local(Preset::Minimal, genesis, 60_000, Fork::Fulu);
    let (url, reported) = start_reporting(spec.clone());
    fs::remove_dir_all(path("record")).expect("it was there");
    let mut running = Running::start(&mut run_in(place.path(), &url));
    running.wait_for("Node started");
    let (code, said) = running.end("TERM");
    assert_eq!((code, said.contains("cannot read")), (Some(0), false), "{said}");

    let lock = format!("--lock-file={}", path("cluster-lock.json").display());
    let exported = run(["slashing", "export", &lock, "-"]).well().stdout;
    assert_eq!(serde_json::from_str::<serde_json::Value>(&exported).expect("JSON"), history);
    let ledger = fs::read(path("slashing-ledger.sqlite")).expect("it is there");
    assert_eq!(ledger[60..64], [0, 0, 0, 3], "that release refuses this schema version");
    assert_eq!(run(["fee-recipient", "list", &lock]).well().stdout.matches(&"22".repeat(20)).count(), 2);
    assert_eq!(json(&path("former-fee-recipients.json")), previous);
    let witness = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/samples/8878174/witness.json");
    assert_eq!(json(&path("witness.json"))["peers"], json(&witness)["peers"]);

    *reported.lock().expect("the mock does not panic") = Some(Spec { slot_duration_ms: 30_000, ..spec });
    let difference = "SLOT_DURATION_MS is 30000, but the chain has 60000";
    finish(&mut run_in(place.path(), &url)).refused(&[difference, "chain.json"]);
    run(["exit", "list", &lock, "--beacon-node-endpoints", &url]).refused(&[difference]);
}

/// Starts the node of this directory. It migrates the directory, and then waits for a beacon node that is not there.
fn node_in(place: &TempDir) -> Command {
    let mut command = phalanx();
    command.current_dir(place.path()).args([
        "run",
        "--data-dir=.",
        "--no-validator-api",
        "--validator-keys-dir=validator_keys",
    ]);
    command.args(["--monitoring-address=127.0.0.1:0", "--beacon-node=http://127.0.0.1:1"]);
    command
}

fn migrate(place: &TempDir) {
    let mut running = Running::start(&mut node_in(place));
    running.wait_for(WAITING);
    running.end("TERM");
}

const SUGGESTED_AT: u64 = 1_799_405_029;

const WAITING: &str = "Waiting for a beacon node";

/// Returns all that the operator can see of the sample `5988985f`.
fn contents(place: &TempDir) -> [String; 6] {
    let typed = |line: &str| finish(phalanx().current_dir(place.path()).args(line.split(' '))).stdout;
    let data = store::DataDirectory::at(place.path());
    let lock = store::cluster_files::load_lock(data.lock()).expect("it opens");
    let key =
        store::cluster_files::load_key(&place.path().join(store::names::PRIVATE_KEY)).expect("it opens");
    let pool =
        store::changes::StoredPool::open(&data, lock.into(), key, SUGGESTED_AT).expect("it opens").pool;

    let settings: serde_json::Value =
        serde_json::from_str(&typed("config check --json --beacon-node=http://127.0.0.1:1")).expect("JSON");
    [
        typed("slashing export -"),
        format!(
            "{:?}",
            Vec::from_iter(pool.entries().iter().map(|entry| (entry.content(), entry.has_consent())))
        ),
        format!("{:?}", store::brake::read(&data).expect("it opens").slashed),
        format!("{:?}", store::exits::ExitStore::partial(&data).load().len()),
        settings["settings"]["graffiti"]["values"].to_string(),
        settings["settings"]["beacon-node-headers"].to_string(),
    ]
}

#[test]
fn a_directory_of_0_8_keeps_its_side_files_and_settings_through_the_migration() {
    let place = copy_of("5988985f");
    let before = contents(&place);
    let [history, changes, brake, exits, graffiti, headers] = &before;
    assert_eq!(
        serde_json::from_str::<serde_json::Value>(history).expect("JSON"),
        json(&place.path().join("exported-history.json"))
    );
    assert!(
        changes.contains("Fees") && changes.contains("true") && brake != "{}" && exits == "2",
        "{before:#?}"
    );
    assert_eq!([graffiti, headers], [r#"["kept"]"#, "null"], "the headers were for another beacon node");
    assert!(!place.path().join(store::names::VERSION).exists(), "only a starting node migrates");

    migrate(&place);

    assert_eq!(contents(&place), before);
    assert_eq!(fs::read_to_string(place.path().join(store::names::VERSION)).expect("it is there"), "1\n");
}

#[test]
#[ignore = "needs strace"]
fn a_node_that_is_killed_at_any_write_of_the_migration_finishes_it_at_the_next_start() {
    let undisturbed = copy_of("5988985f");
    migrate(&undisturbed);
    let outcome = |place: &TempDir| {
        let files = [store::names::CONFIGURATION, store::names::LAST_START, store::names::VERSION];
        (contents(place), files.map(|name| fs::read_to_string(place.path().join(name)).expect("it is there")))
    };
    let expected = outcome(&undisturbed);

    let mut kills = 0;
    for calls in
        ["pwrite64", "fsync,fdatasync", "?rename,?renameat,renameat2", "?unlink,unlinkat", "ftruncate"]
    {
        for number in 1.. {
            let place = copy_of("5988985f");
            let (node, mut traced) = (node_in(&place), Command::new("sh"));
            traced.args(["-c", r#""$@"; echo "strace has ended" >&2"#, "sh", "strace", "-f", "-o/dev/null"]);
            traced.args([format!("--trace={calls}"), format!("--inject={calls}:signal=KILL:when={number}")]);
            traced
                .arg(node.get_program())
                .args(node.get_args())
                .envs(variables(&node))
                .current_dir(place.path());

            let mut running =
                Running::start(std::os::unix::process::CommandExt::process_group(&mut traced, 0));
            let has_finished = running.wait_for_any(&[WAITING, "strace has ended"]).contains(WAITING);
            Command::new("kill")
                .args(["-s", "KILL", "--", &format!("-{}", running.id())])
                .output()
                .expect("kill is there");
            if has_finished {
                break;
            }

            kills += 1;
            migrate(&place);
            assert_eq!(outcome(&place), expected, "killed at {calls} {number}");
        }
    }
    assert!(kills >= 10, "only {kills} runs were killed");
}
