//! Tests that a node's record of its backup matches what the encrypted file really holds, for every way in which keystores can be missing.
//! Peers delete their old key shares based on that record.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use cluster::{Lock, NewCluster};
use custody::{Keystore, Passphrase, Protection};
use eth::{Address, PublicKeyBytes, Root};
use reconfiguration::{Content, NewValidators};
use store::lock_rotation::{LockRotation, NodePaths};
use store::{DataDirectory, backups, directory, names};

use super::{HANDOVER, Node, QUICK, next_cluster, passphrase, write_node};
use crate::backup::archive::seal;
use crate::backup::collect::collect;
use crate::backup::content::Backup;
use crate::backup::restore::restore;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Flaw {
    Without(&'static [usize]),
    /// No directory is set, as with a remote signer.
    NotSet,
    NoDirectory,
    /// The number of files is right, but one is the copy of another.
    Doubled,
    /// The number of files is right, but they are those of another operator.
    Foreign,
    Damaged,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Next {
    None,
    NewShares,
    MoreValidators,
}

fn keystore(directory: &Path, number: usize, ending: &str) -> PathBuf {
    directory.join(format!("keystore-insecure-{number}.{ending}"))
}

impl Node {
    fn keystores(&self) -> PathBuf {
        self.place.path().join("node").join(names::KEYSTORES)
    }

    fn suffer(&mut self, flaw: Flaw) {
        let place = self.keystores();
        let remove = |number| fs::remove_file(keystore(&place, number, "json")).expect("it was there");
        match flaw {
            Flaw::Without(numbers) => numbers.iter().copied().for_each(remove),
            Flaw::NotSet => self.sources.keystores = None,
            Flaw::NoDirectory => fs::remove_dir_all(&place).expect("it was there"),
            Flaw::Doubled => {
                for ending in ["json", "txt"] {
                    fs::remove_file(keystore(&place, 2, ending)).expect("it was there");
                    fs::copy(keystore(&place, 0, ending), keystore(&place, 2, ending)).expect("copied");
                }
            }
            Flaw::Foreign => {
                fs::remove_dir_all(&place).expect("it was there");
                fs::create_dir(&place).expect("made");
                custody::write_directory(&place, &self.cluster.nodes[1].shares, Protection::Insecure)
                    .expect("written");
            }
            Flaw::Damaged => {
                remove(1);
                fs::write(keystore(&place, 1, "json"), "{").expect("written");
            }
        }
    }

    fn change(&self, next: Next, passphrase: Option<&Passphrase>) -> Vec<Lock> {
        let (cluster, history) = match next {
            Next::None => return vec![self.cluster.lock.clone()],
            Next::NewShares => (next_cluster(), HANDOVER.history(self.keys())),
            Next::MoreValidators => (with_a_fourth_validator(), directory::empty_history()),
        };
        let lock_rotation = LockRotation::of(&self.sources.data);
        lock_rotation.begin(reconfiguration::Id(Root([1; 32])), &self.cluster.lock).expect("written");
        write_node(&lock_rotation.output(), &cluster, &history, passphrase);
        vec![self.cluster.lock.clone(), cluster.lock]
    }
}

fn with_a_fourth_validator() -> NewCluster {
    let (mut more, mut other) = (fixtures::cluster(), next_cluster());
    let mut added = other.lock.validators.remove(2);
    added.group_key.0 = added.shares[2].0;
    let group = NewValidators { count: 1, fee_recipient: Address([1; 20]), withdrawal: Address([2; 20]) };
    let definition = Content::Validators(vec![group]).new_definition(&more.lock).expect("it is possible");
    (more.lock.definition, more.lock.lock_hash) = (definition.expect("the lock changes"), Root([8; 32]));
    more.lock.validators.push(added);
    more.nodes[2].shares.push(other.nodes[2].shares.remove(2));
    more
}

/// For each lock, whether all shares of node 2 come out of the backup's keystores. It trusts no count, name or declared key.
fn held(backup: &Backup, typed: Option<&Passphrase>, locks: &[Lock]) -> Vec<bool> {
    let open = |name: &String| {
        let own = backup.file(&format!("{}.txt", name.strip_suffix(".json")?));
        let password = own.and_then(|bytes| str::from_utf8(bytes).ok()).or(typed.map(Passphrase::expose))?;
        let share = Keystore::from_json(backup.file(name)?).ok()?.decrypt(password).ok()?;
        Some(PublicKeyBytes(share.public_key().to_bytes()))
    };
    let shares: BTreeSet<PublicKeyBytes> = backup.files.keys().filter_map(open).collect();
    let has_all =
        |lock: &Lock| lock.validators.iter().all(|validator| shares.contains(&validator.shares[2].0));
    locks.iter().map(has_all).collect()
}

fn noted(data: &DataDirectory, locks: &[Lock]) -> Vec<bool> {
    locks.iter().map(|lock| backups::has_shares(data, lock.lock_hash)).collect()
}

/// Makes a backup in the place of a whole one, restores it, and checks the notes of both nodes. Returns [`held`], or `None` if the
/// backup is refused.
async fn back_up_and_compare(node: &Node, locks: &[Lock], case: &str) -> Option<Vec<bool>> {
    let (data, hashes) = (&node.sources.data, Vec::from_iter(locks.iter().map(|lock| lock.lock_hash)));
    backups::note_backup(data, hashes[0], &hashes).expect("written");
    let collected = collect(&node.sources).await.ok()?;
    backups::note_backup(data, collected.backup.manifest.lock_hash, &collected.with_shares).expect("written");
    let sealed = seal(&collected.backup, &passphrase(), QUICK).expect("sealed");
    let (backup, new) = (sealed.open(&passphrase()).expect("it opens"), node.place.path().join("new"));
    restore(&backup, &new).expect("restored");

    let held = held(&backup, node.sources.passphrase.as_ref(), locks);
    // A backup that is missing a share of one lock is recorded for neither lock, so the operator is prompted for another backup.
    let expected = vec![!held.contains(&false); locks.len()];
    for data in [data, &DataDirectory::at(&new)] {
        assert_eq!(noted(data, locks), expected, "{case}: the file has {held:?}");
        assert!(!backups::has_shares(data, Root([77; 32])), "{case}: a later lock counts");
        if let Some(next) = hashes.get(1) {
            assert_eq!(backups::due(data, hashes[0], Some(*next)).is_none(), expected[1], "{case}");
        }
    }
    Some(held)
}

#[tokio::test]
#[ignore = "takes over five seconds"]
async fn whichever_keystores_are_lacking_the_note_names_only_locks_whose_shares_the_file_holds() {
    let lost: [&[usize]; 5] = [&[], &[0], &[2], &[0, 1], &[0, 1, 2]];
    let others = [Flaw::NotSet, Flaw::NoDirectory, Flaw::Doubled, Flaw::Foreign, Flaw::Damaged];
    for flaw in lost.map(Flaw::Without).into_iter().chain(others) {
        for next in [Next::None, Next::NewShares, Next::MoreValidators] {
            let (mut node, case) = (Node::new(None), format!("{flaw:?} {next:?}"));
            let locks = node.change(next, None);
            node.suffer(flaw);
            let is_whole = flaw == Flaw::Without(&[]);
            let expected = match next {
                Next::None => vec![is_whole],
                Next::NewShares => vec![is_whole, true],
                Next::MoreValidators => vec![is_whole; 2],
            };
            let held = back_up_and_compare(&node, &locks, &case).await;
            assert_eq!(held, (flaw != Flaw::Damaged).then_some(expected), "{case}");
        }
    }
}

#[tokio::test]
#[ignore = "takes over five seconds"]
async fn whichever_keystores_stay_locked_the_note_names_only_locks_whose_shares_have_opened() {
    let (right, wrong) = (passphrase(), Passphrase::new("another".to_owned()));
    for next in [Next::NewShares, Next::MoreValidators] {
        for (of_present, of_next) in
            [(Some(&right), None), (None, Some(&right)), (Some(&right), Some(&right))]
        {
            for (name, typed) in [("none", None), ("wrong", Some(&wrong)), ("right", Some(&right))] {
                let mut node = Node::new(of_present);
                node.sources.passphrase = typed.cloned();
                let locks = node.change(next, of_next);
                let case = format!("{next:?} {} {} {name}", of_present.is_some(), of_next.is_some());
                let held = back_up_and_compare(&node, &locks, &case).await.expect(&case);
                assert_eq!(held == [true; 2], name == "right", "{case}");
            }
        }
    }
}

/// An operator can unpack a backup with `age` and `tar`, and pack it again.
#[tokio::test]
async fn a_backup_that_has_lost_any_keystore_is_not_restored_as_a_whole_one() {
    for (next, keystores) in [(Next::None, 3), (Next::NewShares, 6), (Next::MoreValidators, 4)] {
        let node = Node::new(None);
        let (locks, mut backup) = (node.change(next, None), node.backup().await);
        let is_keystore = |name: &&String| name.contains("/keystore-") && name.ends_with(".json");
        let all: Vec<String> = backup.files.keys().filter(is_keystore).cloned().collect();
        assert_eq!(all.len(), keystores);
        for (number, name) in all.into_iter().enumerate() {
            let (lost, new) = (backup.files.remove(&name), node.place.path().join(number.to_string()));
            assert_eq!(restore(&backup, &new).is_err(), name.starts_with(names::NEXT), "{name}");
            assert!(!noted(&DataDirectory::at(&new), &locks).contains(&true), "{name}");
            backup.files.insert(name, lost.expect("it was there"));
        }
    }
}

#[tokio::test]
async fn after_the_switch_only_a_backup_that_was_made_after_the_ceremony_counts() {
    for next in [Next::NewShares, Next::MoreValidators] {
        for is_repeated in [false, true] {
            let node = Node::new(None);
            let mut collected = collect(&node.sources).await.expect("a backup");
            let (data, locks) = (&node.sources.data, node.change(next, None));
            if is_repeated {
                collected = collect(&node.sources).await.expect("a backup");
            }
            backups::note_backup(data, locks[0].lock_hash, &collected.with_shares).expect("written");
            let paths = NodePaths::new(data, Some(&node.keystores()));
            LockRotation::of(data).switch(&paths, &node.cluster.nodes[2].key).expect("it switches");
            let held = held(&collected.backup, None, &locks);
            assert_eq!((&noted(data, &locks), &held), (&held, &vec![true, is_repeated]), "{next:?}");
            assert_eq!(backups::due(data, locks[1].lock_hash, None).is_none(), is_repeated, "{next:?}");
        }
    }
}
