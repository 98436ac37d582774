//! The switch to a next lock, also when it is interrupted.

mod removals;

use bls::SecretKey;
use cluster::{GroupKey, NewCluster, ShareKey};
use custody::{Protection, handover};
use duty::PeerMemory;
use qbft::PeerIndex;
use reconfiguration::Replacement;

use super::*;
use crate::peer_watermarks::WatermarkFile;
use crate::row::Switch;
use crate::{directory, replacement_proofs};

const LAST: Epoch = Epoch(12);

/// Operator 2 of the test cluster, with a next lock in which operator 0 has left and all shares are new.
struct Changing {
    place: tempfile::TempDir,
    cluster: NewCluster,
    next: Lock,
    new_shares: Vec<SecretKey>,
}

impl Changing {
    fn new() -> Changing {
        let cluster = fixtures::cluster();
        let new_shares: Vec<_> =
            (11..=13).map(|number| SecretKey::from_wide_be(&[number]).expect("not zero")).collect();
        let mut next = cluster.lock.clone();
        next.lock_hash = Root([9; 32]);
        next.definition.operators.remove(0);
        for (validator, share) in next.validators.iter_mut().zip(&new_shares) {
            validator.shares.remove(0);
            validator.shares[1] = ShareKey(PublicKeyBytes(share.public_key().to_bytes()));
        }
        Changing::to(cluster, next, new_shares)
    }

    /// The same operator, with a next lock that has only the second of the three validators.
    fn removing() -> Changing {
        let cluster = fixtures::cluster();
        let mut next = cluster.lock.clone();
        next.lock_hash = Root([9; 32]);
        next.definition.remove_validators(&[0, 2].into());
        next.validators = vec![next.validators[1].clone()];

        let kept = vec![cluster.nodes[2].shares[1].clone()];
        Changing::to(cluster, next, kept)
    }

    fn to(cluster: NewCluster, next: Lock, new_shares: Vec<SecretKey>) -> Changing {
        let changing =
            Changing { place: tempfile::tempdir().expect("a directory"), cluster, next, new_shares };
        let Changing { cluster, next, new_shares, .. } = &changing;
        changing.write(&changing.file(""), &cluster.lock, &cluster.nodes[2].shares, None);
        fs::write(changing.file(names::LEDGER), "old ledger").expect("written");
        changing.lock_rotation().begin(Id(Root([1; 32])), &cluster.lock).expect("written");
        let keys: Vec<GroupKey> = next.validators.iter().map(|validator| validator.group_key).collect();
        changing.write(
            &changing.lock_rotation().output(),
            next,
            new_shares,
            Some(&handover::initial_history(keys, LAST, 32)),
        );
        changing
    }

    fn write(&self, to: &Path, lock: &Lock, shares: &[SecretKey], history: Option<&slashing::Interchange>) {
        let (network, key, protection) =
            (&self.cluster.network, &self.cluster.nodes[2].key, Protection::Insecure);
        let files = NodeFiles {
            lock,
            new_validators: 0,
            network,
            key,
            shares: &shares.to_vec().into(),
            history,
            protection,
            passphrase: None,
        };
        directory::write_node(to, &files).expect("written");
    }

    fn file(&self, name: &str) -> PathBuf {
        self.place.path().join("node").join(name)
    }

    fn data(&self) -> DataDirectory {
        DataDirectory::new(self.file(names::LOCK), self.file(names::LEDGER))
    }

    fn paths(&self) -> NodePaths {
        NodePaths { data: self.data(), keystores: self.file(names::KEYSTORES) }
    }

    fn lock_rotation(&self) -> LockRotation {
        LockRotation::of(&self.data())
    }

    fn switch(&self) -> Result<(), Error> {
        self.lock_rotation().switch(&self.paths(), &self.cluster.nodes[2].key)
    }

    fn shares(&self) -> BTreeSet<[u8; 48]> {
        let loaded = custody::load_directory(&self.file(names::KEYSTORES)).expect("all open");
        loaded.iter().map(|loaded| loaded.secret.public_key().to_bytes()).collect()
    }

    fn require_switched(&self) {
        assert_eq!(
            cluster_files::load_lock(&self.file(names::LOCK)).expect("a lock").lock_hash,
            self.next.lock_hash
        );
        assert_eq!(
            self.shares(),
            self.new_shares.iter().map(|share| share.public_key().to_bytes()).collect()
        );
        assert_eq!(last_old_epoch(&self.file(names::SIGNING_HISTORY)).expect("it is declared"), Some(LAST));
        let previous = self.file(names::PREVIOUS_LOCKS).join(Id(self.cluster.lock.lock_hash).to_string());
        assert_eq!(fs::read_to_string(previous.join(names::LEDGER)).expect("it is kept"), "old ledger");
        assert!(!self.file(names::LEDGER).exists() && !self.lock_rotation().directory().exists());
        let kept = custody::load_directory(&previous.join(names::KEYSTORES)).expect("the old keystores open");
        assert!(kept.iter().map(|loaded| &loaded.secret).eq(&self.cluster.nodes[2].shares));
        assert_eq!(fs::read_to_string(previous.join("last-epoch")).expect("it is noted"), "12\n");
        let known =
            replacement_proofs::read(&self.data(), &self.next, &self.cluster.nodes[2].key).expect("readable");
        assert_eq!(known.reports(&[self.cluster.lock.lock_hash]).len(), 1);
        let begin = fs::read_to_string(self.file("shares-begin")).expect("it is noted");
        assert_eq!(begin, format!("{} 12\n", self.next.shares_hash()));
        let note = UnusedSharesMarker::of(&self.data());
        assert_eq!(
            [self.next.lock_hash, Root::ZERO]
                .map(|lock| note.read().filter(|(hash, _)| *hash == lock).map(|(_, last)| last)),
            [Some(LAST), None]
        );
    }
}

#[test]
fn a_switch_exchanges_shares_lock_and_ledger_and_moves_the_watermarks_with_their_operators() {
    let changing = Changing::new();
    let data = changing.data();
    let linked = |peers: &[(u8, i64)]| {
        peers.iter().map(|(peer, since)| (PeerIndex(*peer), duty::Time(*since))).collect()
    };
    let memory = PeerMemory { linked: linked(&[(0, 10), (1, 11), (3, 13)]), ..PeerMemory::default() };
    WatermarkFile::of(&data, changing.cluster.lock.lock_hash).write(&memory).expect("written");
    changing.paths().require_replaceable().expect("all can be written");
    changing.switch().expect("it switches");
    changing.require_switched();
    assert_eq!(WatermarkFile::of(&data, changing.next.lock_hash).load().linked, linked(&[(0, 11), (2, 13)]));
    let note = fs::read_to_string(changing.file(names::FIRST_EPOCH)).expect("it is there");
    assert_eq!(note, format!(r#"{{"lock_hash":"{}","last_old_epoch":"12"}}"#, changing.next.lock_hash));
}

#[test]
fn a_switch_that_is_interrupted_at_any_step_keeps_the_old_lock_and_goes_on() {
    // A file where a directory is needed, or the reverse, stops the switch at that step.
    let steps = [
        (names::PREVIOUS_LOCKS, false),
        ("validator_keys/keystore-1.txt", true),
        ("former-locks/ID/last-epoch", true),
        ("former-locks/ID/validator_keys/keystore-insecure-1.txt", true),
        ("former-locks/ID/validator_keys/keystore-insecure-1.json", true),
        (names::SELECTIONS, false),
        (names::FIRST_EPOCH, true),
        (names::CHANGES, false),
    ];
    for (name, is_directory) in steps {
        let changing = Changing::new();
        let blocker = changing.file(&name.replace("ID", &Id(changing.cluster.lock.lock_hash).to_string()));
        if is_directory { fs::create_dir_all(blocker.join("x")) } else { fs::write(&blocker, "") }
            .expect("made");
        assert!(changing.switch().is_err() && changing.lock_rotation().is_switching(), "{name}");
        let deletable = OldShares::all(&changing.data(), changing.cluster.lock.lock_hash);
        assert_eq!(deletable.unwrap_or_default(), [], "{name}");
        assert_eq!(
            cluster_files::load_lock(&changing.file(names::LOCK)).expect("a lock"),
            changing.cluster.lock
        );
        if is_directory { fs::remove_dir_all(&blocker) } else { fs::remove_file(&blocker) }.expect("removed");
        changing.switch().expect("it goes on");
        changing.require_switched();
    }
}

#[test]
fn only_the_own_expired_keystores_are_put_away() {
    let changing = Changing::new();
    let (foreign, elsewhere) =
        (SecretKey::from_wide_be(&[99]).expect("not zero"), changing.file("elsewhere"));
    fs::create_dir(&elsewhere).expect("made");
    custody::write_directory(&elsewhere, std::slice::from_ref(&foreign), Protection::Insecure)
        .expect("written");
    for ending in ["json", "txt"] {
        let target = changing.file(&format!("validator_keys/keystore-0.{ending}"));
        fs::rename(elsewhere.join(format!("keystore-insecure-0.{ending}")), target).expect("moved");
    }
    changing.switch().expect("it switches");
    assert_eq!(changing.shares().len(), 4);
    leave(&changing.paths(), &changing.next, &changing.cluster.nodes[2].key.public_key()).expect("it leaves");
    assert_eq!(changing.shares(), [foreign.public_key().to_bytes()].into());
    assert!(changing.data().node_state().has_left(changing.next.lock_hash));
    let kept = || OldShares::all(&changing.data(), changing.next.lock_hash).expect("readable");
    assert_eq!(
        kept().iter().map(|shares| shares.last_epoch).collect::<BTreeSet<_>>(),
        [None, Some(LAST)].into()
    );
    for shares in kept() {
        assert_eq!(custody::load_directory(&shares.keystores).expect("they open").len(), 3);
        shares.delete().expect("deleted");
    }
    assert_eq!(kept(), []);
}

#[test]
fn keystores_in_the_layout_of_a_validator_client_are_not_replaced() {
    let changing = Changing::new();
    let client = changing.file("client");
    fs::create_dir(&client).expect("made");
    fs::rename(changing.file(names::KEYSTORES), client.join("keys")).expect("moved");
    let error =
        NodePaths { keystores: client, ..changing.paths() }.require_replaceable().expect_err("it is refused");
    assert!(error.to_string().contains("another program's directory layout"), "{error}");
}

#[test]
fn nothing_is_deleted_while_a_new_keystore_is_missing() {
    let changing = Changing::new();
    let (keystore, away) = (
        changing.lock_rotation().output().join("validator_keys/keystore-insecure-1.json"),
        changing.file("away"),
    );
    fs::rename(&keystore, &away).expect("moved");
    let error = changing.switch().expect_err("it is refused").to_string();
    assert!(error.contains("is missing or corrupt"), "{error}");
    assert_eq!(changing.shares().len(), 3 + 2);
    fs::rename(away, keystore).expect("moved");
    changing.switch().expect("it goes on");
    changing.require_switched();
}

#[test]
fn a_ledger_behind_a_link_is_not_replaced() {
    let changing = Changing::new();
    std::os::unix::fs::symlink(changing.file(names::LEDGER), changing.file("link")).expect("made");
    let error = NodePaths {
        data: DataDirectory::new(changing.file(names::LOCK), changing.file("link")),
        ..changing.paths()
    }
    .require_replaceable()
    .expect_err("it is refused");
    assert!(error.to_string().contains("is a symlink"), "{error}");
    assert!(is_mount_point("/proc".as_ref()) || !cfg!(target_os = "linux"));
}

#[test]
fn neither_a_lone_password_nor_an_abandoned_journal_is_deleted() {
    let changing = Changing::new();
    let keystore = changing.lock_rotation().output().join("validator_keys/keystore-insecure-1.json");
    fs::rename(keystore, changing.file("validator_keys/keystore-7.json")).expect("moved");
    changing.switch().expect("it switches");
    let previous = changing.file(names::PREVIOUS_LOCKS).join(Id(changing.cluster.lock.lock_hash).to_string());
    fs::rename(previous.join("keystore-insecure-1.txt"), changing.file("validator_keys/keystore-7.txt"))
        .expect("it is kept");
    changing.require_switched();

    let lock_rotation = changing.lock_rotation();
    lock_rotation.begin(Id(Root([2; 32])), &changing.next).expect("written");
    fs::write(lock_rotation.journal(), "journal").expect("written");
    let kept = lock_rotation.abandon(Id(Root([2; 32]))).expect("moved");
    assert!(kept.ends_with("former-locks/abandoned-02020202-1") && kept.join(names::CHANGE_JOURNAL).exists());
    assert_eq!(lock_rotation.suggestion(), None);
}

#[test]
fn an_interrupted_switch_keeps_pending_and_complete_exits_and_does_not_bring_back_a_dropped_one() {
    (0..3).for_each(repeat_switch_with_exits);
}

fn repeat_switch_with_exits(steps: usize) {
    let changing = Changing::new();
    let (data, key) = (changing.data(), changing.next.validators[0].group_key);
    let exit = |epoch, signature| eth::SignedVoluntaryExit {
        message: eth::VoluntaryExit { epoch: Epoch(epoch), validator_index: eth::ValidatorIndex(8) },
        signature: eth::SignatureBytes([signature; 96]),
    };
    let (pending, copies, complete) =
        (ExitStore::partial(&data), changing.lock_rotation().exits(), ExitStore::complete(&data));
    for (store, exit) in
        [(&pending, exit(5, 1)), (&copies, exit(5, 2)), (&copies, exit(6, 2)), (&complete, exit(7, 3))]
    {
        store.write(&key, exit).expect("written");
    }
    fs::write(changing.file(names::SELECTIONS), "").expect("written");
    changing.switch().expect_err("a file is in the way");
    fs::remove_file(changing.file(names::SELECTIONS)).expect("removed");
    // These are the switch's next steps, and a kill may come after each of them.
    if steps > 0 {
        fs::remove_dir_all(changing.file(names::EXITS)).expect("removed");
    }
    if steps > 1 {
        let signed_again = changing.lock_rotation().directory().join(names::EXITS);
        fs::rename(signed_again, changing.file(names::EXITS)).expect("moved");
    }
    changing.switch().expect("it goes on");
    assert_eq!(pending.load(), [exit(5, 2)], "after {steps} steps");
    assert_eq!(
        fs::read_to_string(changing.file(&format!("complete-exits/{key}-7.json"))).expect("it is kept"),
        format!(r#"{{"message":{{"epoch":"7","validator_index":"8"}},"signature":"0x{}"}}"#, "03".repeat(96))
    );
}

#[test]
fn a_switch_to_a_lower_threshold_keeps_no_partial_exit_and_every_note_of_a_dropped_one() {
    let mut changing = Changing::new();
    changing.next.definition.threshold -= 1;
    replace_file(&changing.lock_rotation().output().join(names::LOCK), &changing.next.to_json(), 0o644)
        .expect("written");
    let [signed, dropped, staying] = [0, 1, 2].map(|at| changing.next.validators[at].group_key);
    let message = eth::VoluntaryExit { epoch: Epoch(5), validator_index: eth::ValidatorIndex(8) };
    let pending = ExitStore::partial(&changing.data());
    // A stored next lock may have exits that were signed again under any threshold.
    for store in [&pending, &changing.lock_rotation().exits()] {
        let signature = eth::SignatureBytes([1; 96]);
        store.write(&signed, eth::SignedVoluntaryExit { message, signature }).expect("written");
    }
    pending.note_dropped(&dropped, Epoch(5)).and(pending.note_staying(&[staying].into())).expect("written");
    changing.switch().expect("it switches");
    assert_eq!(pending.load(), []);
    assert_eq!([signed, dropped, staying].map(|key| pending.is_dropped(&key, Epoch(5))), [false, true, true]);
}

#[test]
fn a_lock_of_more_validators_is_put_away_if_its_shares_have_ended_and_only_an_abandoned_end_can_be_void() {
    let changing = Changing::new();
    let (data, NewCluster { lock, nodes, .. }) = (changing.data(), &changing.cluster);
    fs::write(
        changing.lock_rotation().output().join(names::SIGNING_HISTORY),
        directory::empty_history().to_json(),
    )
    .expect("written");
    for node in &nodes[..2] {
        let mut known = replacement_proofs::read(&data, lock, &node.key).expect("readable");
        known.report(Replacement { last_epoch: Some(LAST), id: Id(Root([1; 32])) });
        replacement_proofs::write(&data, &known).expect("written");
    }
    assert_eq!(replacement_proofs::abandoned(&data).count(), 0);
    changing.switch().expect("it goes on");
    assert_eq!(cluster_files::load_lock(&changing.file(names::LOCK)).expect("a lock"), *lock);
    let last = || replacement_proofs::read(&data, lock, &nodes[2].key).expect("readable").last_epoch();
    assert_eq!(last(), Some(LAST));
    let lock_rotation = changing.lock_rotation();
    let bring_back = |present| lock_rotation.bring_back_archived_lock(&data, present).expect("readable");
    assert!(!bring_back(&changing.next), "the archived lock builds on another one");
    assert!(bring_back(lock));
    assert_eq!(
        lock_rotation.next_lock().expect("readable").map(|next| next.lock.lock_hash),
        Some(changing.next.lock_hash)
    );
    changing.switch().expect("it goes on");
    assert!(!lock_rotation.directory().exists(), "the proof is not void yet, so the lock is put away again");
    // A marker that is not migrated yet counts, and the next write takes it over.
    let kept = replacement_proofs::abandoned(&data).next().expect("it is kept").1;
    fs::write(kept.join("void"), "").expect("written");
    assert_eq!(last(), None);
    let known = replacement_proofs::read(&data, lock, &nodes[2].key).expect("readable");
    replacement_proofs::write(&data, &known).and_then(|()| remove_directory(&kept)).expect("written");
    assert_eq!(
        replacement_proofs::read(&data, lock, &nodes[2].key).expect("readable").void_changes().len(),
        1
    );
}

#[test]
fn a_switch_leaves_alone_what_the_table_says_that_it_does() {
    let changing = Changing::new();
    let marks = names::TABLE
        .iter()
        .filter(|row| row.switch != Switch::Replaced && row.name != names::PRIVATE_KEY)
        .map(|row| {
            let path = changing.data().path(row.name);
            (row.switch, if row.shape == crate::row::Shape::Directory { path.join("mark") } else { path })
        });
    let marks: Vec<(Switch, PathBuf)> = marks.collect();
    for (_, mark) in &marks {
        fs::create_dir_all(mark.parent().expect("a directory"))
            .and_then(|()| fs::write(mark, "mark"))
            .expect("written");
    }
    changing.lock_rotation().switch(&changing.paths(), &changing.cluster.nodes[2].key).expect("it switches");
    for (fate, mark) in marks {
        assert_eq!(
            fs::read(&mark).is_ok_and(|text| text == b"mark"),
            fate != Switch::Removed,
            "{}",
            mark.display()
        );
    }
}

#[test]
fn the_key_cache_ends_with_its_key_shares() {
    for leaves in [false, true] {
        let changing = Changing::new();
        fs::write(changing.file(names::KEY_CACHE), "of the former key shares").expect("written");
        if leaves {
            let node = changing.cluster.nodes[1].key.public_key();
            leave(&changing.paths(), &changing.cluster.lock, &node).expect("it leaves");
        } else {
            changing.switch().expect("it switches");
        }
        assert!(!changing.file(names::KEY_CACHE).exists());
    }
}
