//! Containers with read-only inputs, and with mounts as output directories.

use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};

use crate::beacon_node::{HOODI, start};
use crate::ceremony::{Operators, all};
use crate::program::{Running, create_arguments, finish, node_directory, phalanx, run_in};

/// Runs the command with these paths mounted onto themselves, writable or not.
fn with_mounts(mounts: &[(&Path, bool)], command: &Command) -> Command {
    let namespace = ["-m", "-rm"].into_iter().find(|flags| {
        let tried = Command::new("unshare").args([flags, "mount", "--bind", "/tmp", "/tmp"]).output();
        tried.is_ok_and(|tried| tried.status.success())
    });
    let flags = namespace.expect("this user may mount in a namespace of its own");
    let mount = |(place, is_writable): &(&Path, bool)| {
        let place = place.display();
        // A mount inside a read-only one is read-only at first.
        let mode = if *is_writable { "rw" } else { "ro" };
        format!("mount --bind '{place}' '{place}' && mount -o remount,bind,{mode} '{place}' && ")
    };
    let script: String = mounts.iter().map(mount).collect::<String>() + "exec \"$@\"";
    let mut wrapped = Command::new("unshare");
    wrapped.args([flags, "sh", "-c", &script, "sh"]).arg(command.get_program()).args(command.get_args());
    wrapped.env_clear().envs(crate::program::variables(command));
    wrapped.stdin(Stdio::null());
    wrapped
}

/// A node with its lock and key on a read-only disk, and an empty directory for its ledger.
struct Volumes {
    lock: tempfile::TempDir,
    data: tempfile::TempDir,
}

impl Volumes {
    fn new(is_declared: bool) -> Volumes {
        let lock = node_directory();
        if !is_declared {
            fs::remove_file(lock.path().join("signing-history.json")).expect("there was one");
        }
        Volumes { lock, data: tempfile::tempdir().expect("a temporary directory") }
    }

    fn mounted(&self, command: &mut Command) -> Command {
        let ledger = self.data.path().join("slashing-ledger.sqlite");
        command.arg("--slashing-ledger-file").arg(ledger);
        with_mounts(&[(self.lock.path(), false)], command)
    }

    fn slashing(&self, arguments: &[&str]) -> Command {
        let mut command = phalanx();
        command.arg("slashing").args(arguments);
        command.arg("--lock-file").arg(self.lock.path().join("cluster-lock.json"));
        self.mounted(&mut command)
    }

    fn run(&self) -> Command {
        self.mounted(&mut run_in(self.lock.path(), &start(HOODI)))
    }

    /// Runs the node until it is started, and stops it.
    fn runs(&self) {
        let mut running = Running::start(&mut self.run());
        running.wait_for("Node started");
        running.end("TERM");
    }
}

#[test]
#[ignore = "needs mount namespaces"]
fn lock_and_key_may_be_read_only() {
    let volumes = Volumes::new(false);
    let mut init = volumes.slashing(&["init", "--no-signing-history"]);
    finish(&mut init).well();
    volumes.runs();
    volumes.runs();
    fs::remove_file(volumes.data.path().join("slashing-ledger.sqlite")).expect("a ledger");
    finish(&mut volumes.run()).refused(&["no slashing protection database found", "restore the database"]);
}

#[test]
#[ignore = "needs mount namespaces"]
fn a_ledger_on_a_read_only_disk_is_refused_with_help() {
    let node = node_directory();
    fs::remove_file(node.path().join("signing-history.json")).expect("there was one");
    let mut init = phalanx();
    init.args(["slashing", "init", "--no-signing-history", "--lock-file"]);
    init.arg(node.path().join("cluster-lock.json"));
    let mut mounted = with_mounts(&[(node.path(), false)], &init);
    finish(&mut mounted).refused(&["--slashing-ledger-file", "Read-only"]);
}

#[test]
#[ignore = "needs mount namespaces"]
fn a_declaration_that_cannot_be_marked_creates_no_ledger() {
    let volumes = Volumes::new(true);
    let mut run = volumes.run();
    let help = ["cannot be marked as imported", "phalanx slashing import"];
    finish(&mut run).refused(&help);
    let ledger = volumes.data.path().join("slashing-ledger.sqlite");
    assert!(!ledger.exists());
    let declaration = volumes.lock.path().join("signing-history.json").display().to_string();
    let import = |more: &[&str]| {
        let arguments = [&["import", &declaration], more].concat();
        finish(&mut volumes.slashing(&arguments))
    };
    // The file names no validators, so its import needs a confirmation.
    import(&[]).refused(&["--others-never-signed"]);
    import(&["--others-never-signed"]).well();
    volumes.runs();
    fs::remove_file(&ledger).expect("a ledger");
    finish(&mut volumes.run()).refused(&help);
}

#[test]
#[ignore = "needs mount namespaces"]
fn a_declaration_that_is_mounted_by_itself_creates_no_ledger() {
    let node = node_directory();
    let declaration = node.path().join("signing-history.json");
    let command = run_in(node.path(), &start(HOODI));
    let mut run = with_mounts(&[(&declaration, true)], &command);
    finish(&mut run).refused(&["cannot be marked as imported"]);
    assert!(!node.path().join("slashing-ledger.sqlite").exists());
}

#[test]
#[ignore = "needs mount namespaces"]
fn a_ledger_can_be_shown_from_a_read_only_disk() {
    let node = node_directory();
    let mut running = Running::start(&mut run_in(node.path(), &start(HOODI)));
    running.wait_for("Node started");
    running.end("TERM");
    let mut show = phalanx();
    show.args(["slashing", "show", "--lock-file"]).arg(node.path().join("cluster-lock.json"));
    let mut mounted = with_mounts(&[(node.path(), false)], &show);
    assert_eq!(finish(&mut mounted).well().stdout, finish(&mut show).well().stdout);
}

#[test]
#[ignore = "needs mount namespaces"]
fn a_cluster_can_be_created_in_a_mount() {
    let place = tempfile::tempdir().expect("a temporary directory");
    let cluster = place.path().join("cluster");
    // A freshly formatted disk contains this directory.
    fs::create_dir_all(cluster.join("lost+found")).expect("a directory");
    let mut create = phalanx();
    create.args(create_arguments(&cluster));
    let mut mounted = with_mounts(&[(&cluster, true)], &create);
    finish(&mut mounted).well();
    let mut names: Vec<_> =
        fs::read_dir(&cluster).expect("a directory").map(|it| it.expect("an entry").file_name()).collect();
    names.sort();
    assert_eq!(names, ["lost+found", "node0", "node1", "node2", "node3"]);
    finish(&mut mounted).refused(&["exists and is not empty"]);

    let closed = place.path().join("closed");
    fs::create_dir(&closed).expect("a directory");
    for directory in [closed.clone(), closed.join("new")] {
        let mut create = phalanx();
        create.args(create_arguments(&directory));
        let mut mounted = with_mounts(&[(&closed, false)], &create);
        finish(&mut mounted).refused(&["cannot write", "Read-only"]);
    }
}

#[test]
#[ignore = "needs mount namespaces"]
fn a_ceremony_can_end_in_a_mount_and_keep_its_journal_elsewhere() {
    let operators = Operators::new(1);
    let (result, data) = (operators.result(0), operators.directory(0));
    fs::create_dir(&result).expect("a directory");
    let journal = operators.result(0).with_file_name("journal.sqlite");
    let mut dkg = operators.dkg(0);
    dkg.arg("--journal-file").arg(&journal);
    // The command fails before it waits for peers.
    let closed = with_mounts(&[(&result, false), (&data, false)], &dkg);
    all([closed]).remove(0).refused(&["cannot write", "Read-only"]);
    let mounted = with_mounts(&[(&result, true), (&data, false)], &dkg);
    let said = all([mounted].into_iter().chain((1..4).map(|node| operators.dkg(node))));
    said.into_iter().for_each(|said| drop(said.well()));
    operators.check();
    assert!(!journal.exists() && fs::read_dir(&result).expect("a directory").count() >= 5);
}

#[test]
#[ignore = "needs mount namespaces"]
fn a_file_that_is_mounted_by_itself_is_replaced_even_in_a_read_only_directory() {
    let (_place, cluster) = crate::program::create(&[]);
    let lock = format!("--lock-file={}", cluster.join("node0/cluster-lock.json").display());
    let signed = [0, 1, 2].map(|node| cluster.join(format!("signed-{node}.json")));
    for (node, output) in signed.iter().enumerate() {
        let mut sign = phalanx();
        sign.args(["fee-recipient", "sign", &lock, "--output"]).arg(output);
        sign.arg("--validator-keys-dir").arg(cluster.join(format!("node{node}/validator_keys")));
        match node {
            0 => sign.args(["--all", "--fee-recipient", "0x1111111111111111111111111111111111111111"]),
            _ => sign.arg(&signed[0]),
        };
        finish(&mut sign).well();
    }
    let directory = cluster.join("overrides");
    let file = directory.join("overrides.json");
    fs::create_dir(&directory).expect("a directory");
    let mut apply = phalanx();
    apply.args(["fee-recipient", "apply", &lock, "--overrides-file"]).arg(&file).args(&signed);
    let mut closed = with_mounts(&[(&directory, false)], &apply);
    finish(&mut closed).refused(&["overrides.json: Read-only"]);
    for is_directory_writable in [true, false] {
        fs::write(&file, "").expect("an empty file");
        let mounts = [(directory.as_path(), is_directory_writable), (file.as_path(), true)];
        finish(&mut with_mounts(&mounts, &apply)).well();
        assert!(crate::program::json(&file)[0].to_string().contains("0x1111"));
        assert_eq!(fs::read_dir(&directory).expect("a directory").count(), 1, "no draft is left");
    }
}

#[test]
#[ignore = "needs mount namespaces"]
fn a_node_starts_without_a_name_server() {
    let (node, empty) = (node_directory(), tempfile::NamedTempFile::new().expect("a file"));
    let run = run_in(node.path(), &start(HOODI));
    let mut command = Command::new("sh");
    command.args(["-c", "mount --bind \"$0\" /etc/resolv.conf && exec \"$@\""]).arg(empty.path());
    command.arg(run.get_program()).args(run.get_args());
    command.envs(crate::program::variables(&run));
    let mut private = with_mounts(&[], &command);
    Running::start(&mut private).wait_for("Node started");
}
