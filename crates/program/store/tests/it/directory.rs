//! A new cluster is written completely or not at all.

use std::fs;
use std::path::Path;
use std::sync::atomic::AtomicBool;

use cluster::{Network, NewCluster, Options, Secrets};
use custody::Protection;
use store::Error;
use store::directory::{
    NodeFiles, WriteOptions, empty_history, replace_file, write_cluster, write_file, write_new, write_node,
};

fn new_cluster() -> NewCluster {
    let options = Options {
        name: "proof".to_owned(),
        nodes: 4,
        threshold: None,
        fee_recipients: vec![eth::Address([1; 20])],
        withdrawals: vec![eth::Address([1; 20])],
        network: Network::from_name("hoodi").expect("a known network"),
        deposit_amounts: vec![],
        gas_limit: 30_000_000,
        compounding: false,
        consensus_protocol: String::new(),
        timestamp: 0,
        endpoints: vec![],
    };
    let mut next = 1_u8;
    let mut randomness = |bytes: &mut [u8]| {
        bytes.fill(next);
        next += 1;
    };
    cluster::create(&options, Secrets::New(1), &mut randomness).expect("a cluster")
}

fn write(directory: &Path, go_on: bool) -> Result<(), Error> {
    let history = empty_history();
    let progress = &mut |done, of| {
        assert!(done <= of);
        go_on
    };
    write_cluster(
        directory,
        &new_cluster(),
        WriteOptions {
            history: &history,
            is_split: false,
            protection: Protection::Insecure,
            passphrase: None,
            progress,
        },
    )
}

fn entries(directory: &Path) -> usize {
    fs::read_dir(directory).expect("a directory").count()
}

#[test]
fn a_cluster_is_written_completely() {
    let place = tempfile::tempdir().expect("a temporary directory");
    let directory = place.path().join("a/b/cluster");
    write(&directory, true).expect("it is written");
    assert_eq!(entries(&directory), 4);
    assert_eq!(entries(&place.path().join("a/b")), 1, "no draft is left");
    assert!(matches!(write(&directory, true), Err(Error::NotEmpty { .. })));
}

#[test]
fn a_stopped_run_leaves_no_files() {
    let place = tempfile::tempdir().expect("a temporary directory");
    let error = write(&place.path().join("cluster"), false).expect_err("stopped");
    assert!(matches!(error, Error::Stopped { .. }), "{error}");
    assert_eq!(entries(place.path()), 0);
}

#[test]
fn the_draft_of_a_killed_run_is_reported_and_kept() {
    let place = tempfile::tempdir().expect("a temporary directory");
    let draft = place.path().join(".cluster.draft");
    fs::create_dir(&draft).expect("a directory");
    let error = write(&place.path().join("cluster"), true).expect_err("a leftover");
    assert!(matches!(&error, Error::Leftover { path } if *path == draft), "{error}");
    assert!(draft.exists(), "it may be another run's");
}

#[test]
fn a_failed_run_leaves_no_files() {
    let place = tempfile::tempdir().expect("a temporary directory");
    let directory = place.path().join("cluster");
    let history = empty_history();
    // Another process takes the name while the nodes are written.
    let progress = &mut |_, _| fs::write(&directory, "in the way").is_ok();
    let writing = WriteOptions {
        history: &history,
        is_split: false,
        protection: Protection::Insecure,
        passphrase: None,
        progress,
    };
    let error = write_cluster(&directory, &new_cluster(), writing).expect_err("the place is taken");
    assert!(matches!(error, Error::Write { .. }), "{error}");
    assert_eq!(entries(place.path()), 1, "only what was in the way");
    assert_eq!(fs::read(&directory).expect("a file"), b"in the way");
}

#[test]
fn a_file_is_never_overwritten() {
    let place = tempfile::tempdir().expect("a temporary directory");
    let path = place.path().join("key");
    write_file(&path, b"first", 0o600).expect("new");
    assert!(matches!(write_file(&path, b"second", 0o600), Err(Error::Write { .. })));
    assert_eq!(fs::read(&path).expect("a file"), b"first");
}

#[test]
fn a_directory_behind_a_link_is_filled_in_place() {
    let place = tempfile::tempdir().expect("a temporary directory");
    let (real, link) = (place.path().join("real"), place.path().join("link"));
    fs::create_dir(&real).and_then(|()| std::os::unix::fs::symlink(&real, &link)).expect("a link");
    let error = write(&link, false).expect_err("stopped");
    assert!(matches!(error, Error::Stopped { .. }), "{error}");
    assert_eq!(entries(&real), 0, "nothing is left");
    write(&link, true).expect("it is written");
    assert_eq!([entries(&real), entries(place.path())], [4, 2], "no draft is left");
    assert!(matches!(write(&link, true), Err(Error::NotEmpty { .. })));

    fs::remove_dir_all(&real).expect("removed");
    assert!(matches!(write(&link, true), Err(Error::NoPlace { .. })), "a link to nothing");
}

#[test]
fn a_nodes_directory_is_completed_after_a_killed_attempt() {
    let place = tempfile::tempdir().expect("a temporary directory");
    let (real, link) = (place.path().join("real"), place.path().join("link"));
    fs::create_dir(&real).and_then(|()| std::os::unix::fs::symlink(&real, &link)).expect("a link");
    let cluster = new_cluster();
    let node = NodeFiles {
        lock: &cluster.lock,
        new_validators: 1,
        network: &cluster.network,
        key: &cluster.nodes[0].key,
        shares: &cluster.nodes[0].shares.clone().into(),
        history: None,
        protection: Protection::Insecure,
        passphrase: None,
    };
    // The killed attempt had moved some of its files and half written another one.
    fs::create_dir_all(real.join("validator_keys")).expect("a directory");
    fs::write(real.join("validator_keys/keystore-0.json"), "half").expect("a file");
    fs::create_dir_all(real.join(".phalanx.draft")).expect("a directory");
    fs::write(real.join(".phalanx.draft/deposit-data.json"), "half").expect("a file");
    assert!(
        matches!(write(&link, true), Err(Error::Leftover { .. })),
        "another run's keys are no business of ours"
    );
    write_node(&link, &node).expect("it is written");
    assert!(!real.join(".phalanx.draft").exists() && real.join("cluster-lock.json").exists());
    assert_eq!(custody::load_directory(&real.join("validator_keys")).expect("keystores").len(), 1);
}

#[test]
fn stopped_writing_of_keys_leaves_none() {
    let place = tempfile::tempdir().expect("a temporary directory");
    let key = bls::SecretKey::from_bytes(&[7; 32]).expect("a key");
    let error = write_new(&place.path().join("keys"), &[], &[key], None, &AtomicBool::new(true))
        .expect_err("stopped");
    assert!(matches!(error, Error::Stopped { .. }), "{error}");
    assert_eq!(entries(place.path()), 0);
}

#[test]
fn a_file_is_replaced_despite_the_draft_of_a_killed_run() {
    let place = tempfile::tempdir().expect("a temporary directory");
    let (file, draft) = (place.path().join("exit.json"), format!(".exit.json.draft-{}", std::process::id()));
    fs::write(place.path().join(&draft), "half").expect("writes");
    for content in ["old", "new"] {
        replace_file(&file, content.as_bytes(), 0o644).expect("replaces");
        assert_eq!(fs::read_to_string(&file).expect("reads"), content);
    }
    assert!(!place.path().join(draft).exists());
}
