//! The switch to a lock that lacks some validators, or has imported ones.

use super::*;

impl Changing {
    fn removed(&self) -> RemovedShares {
        let all = RemovedShares::all(&self.data()).expect("readable");
        let [only] = &all[..] else { panic!("one removal: {all:?}") };
        only.clone()
    }

    fn key(&self, position: usize) -> GroupKey {
        self.cluster.lock.validators[position].group_key
    }

    fn require_removed(&self) {
        let shares = &self.cluster.nodes[2].shares;
        assert_eq!(self.shares(), [shares[1].public_key().to_bytes()].into());
        assert_eq!(last_old_epoch(&self.file(names::SIGNING_HISTORY)).expect("it is declared"), Some(LAST));
        assert!(!self.file(names::LEDGER).exists());

        let removed = self.removed();
        let id = Id(self.cluster.lock.lock_hash);
        assert_eq!(removed.directory, self.file(&format!("removed-validators/{id}")));
        assert_eq!(fs::read_to_string(removed.directory.join("last-epoch")).expect("it is noted"), "12\n");
        assert_eq!(removed.lock().expect("a lock"), self.cluster.lock);
        let kept = custody::load_directory(&removed.directory.join("validator_keys")).expect("they open");
        assert!(kept.iter().map(|loaded| &loaded.secret).eq([&shares[0], &shares[2]]));

        // The node deletes only what this lists.
        assert_eq!(OldShares::all(&self.data(), self.next.lock_hash).expect("readable"), []);
    }
}

#[test]
fn a_switch_keeps_the_removed_shares_apart_and_forgets_what_peers_signed_for_them() {
    let changing = Changing::removing();
    let watermarks = |lock: &Lock| WatermarkFile::of(&changing.data(), lock.lock_hash);
    let signed = slashing::Watermark { vote: None, block: Some(eth::Slot(5)) };
    let seen = |positions: &[usize]| {
        [(PeerIndex(1), positions.iter().map(|position| (changing.key(*position), signed)).collect())].into()
    };
    let memory = PeerMemory { seen: seen(&[0, 1, 2]), ..PeerMemory::default() };
    watermarks(&changing.cluster.lock).write(&memory).expect("written");

    changing.switch().expect("it switches");
    changing.require_removed();
    assert_eq!(watermarks(&changing.next).load().seen, seen(&[1]));
}

#[test]
fn an_interrupted_switch_loses_no_removed_share() {
    for name in [
        "cluster-lock.json",
        "last-epoch",
        "validator_keys/keystore-insecure-0.json",
        "validator_keys/keystore-insecure-2.txt",
    ] {
        let changing = Changing::removing();
        let blocker =
            changing.file(&format!("removed-validators/{}/{name}", Id(changing.cluster.lock.lock_hash)));
        fs::create_dir_all(blocker.join("x")).expect("made");
        assert!(changing.switch().is_err() && changing.lock_rotation().is_switching(), "{name}");

        fs::remove_dir_all(&blocker).expect("removed");
        changing.switch().expect("it goes on");
        changing.require_removed();
    }
}

#[test]
fn only_the_named_shares_are_deleted_and_the_directory_goes_with_the_last() {
    let changing = Changing::removing();
    changing.switch().expect("it switches");
    let (removed, lock) = (changing.removed(), &changing.cluster.lock);

    removed.delete(lock, &[changing.key(0)].into()).expect("deleted");
    assert!(removed.validators(lock).expect("readable").into_keys().eq([changing.key(2)]));
    assert_eq!(custody::load_directory(&removed.keystores()).expect("it opens").len(), 1);

    removed.delete(lock, &[changing.key(2)].into()).expect("deleted");
    assert!(!removed.directory.exists());
    assert_eq!(changing.shares().len(), 1);
}

#[test]
fn a_switch_puts_only_the_imported_validator_under_the_doppelganger_check() {
    let mut cluster = fixtures::cluster();
    let (mut next, shares) = (cluster.lock.clone(), cluster.nodes[2].shares.clone());
    next.lock_hash = Root([9; 32]);
    next.definition.count_import();

    let imported = cluster.lock.validators.pop().expect("three validators").group_key;
    cluster.nodes[2].shares.pop();
    let uuid = cluster.lock.definition.uuid.clone();
    cluster.lock.definition.remove_validators(&[2].into());
    cluster.lock.definition.uuid = uuid;

    let changing = Changing::to(cluster, next, shares);
    fs::create_dir(changing.file(names::KEYS_TO_IMPORT)).expect("made");
    changing.switch().expect("it switches");

    assert_eq!(ledger_setup::unchecked_validators(&changing.data()), Some([imported].into()));
    assert_eq!(changing.shares().len(), 3);
    assert!(!changing.file(names::KEYS_TO_IMPORT).exists());
}
