//! A backup gives back what its node had, and nothing else is taken for one.

mod interruptions;
mod notes;
mod share_bundles;

use std::fs;
use std::io::Write;
use std::path::Path;

use cluster::{GroupKey, NewCluster};
use custody::{Owner, Passphrase, Protection};
use eth::{Epoch, Root, Slot};
use slashing::{AttestationEpochs, Handover, Ledger, Watermark};
use store::directory::{self, NodeFiles};
use store::exits::ExitStore;
use store::lock_rotation::{LockRotation, NodePaths, OldShares};
use store::{DataDirectory, backups, ledger_setup, names};
use tempfile::TempDir;

use super::archive::{Sealed, seal, unpack};
use super::collect::{Sources, collect};
use super::content::{Backup, KEYSTORES_PASSPHRASE};
use super::error::Error;
use super::restore::restore;

const QUICK: u8 = 2;
const SIGNED: Watermark = Watermark {
    vote: Some(AttestationEpochs { source: Epoch(4), target: Epoch(5) }),
    block: Some(Slot(170)),
};
const HANDOVER: Handover = Handover { last_epoch: Epoch(9), slots_per_epoch: 32 };

fn passphrase() -> Passphrase {
    Passphrase::new("six words that nobody can guess".to_owned())
}

/// Node 2 of the test cluster, before its first start.
struct Node {
    place: TempDir,
    cluster: NewCluster,
    sources: Sources,
}

fn write_node(
    directory: &Path,
    cluster: &NewCluster,
    history: &slashing::Interchange,
    passphrase: Option<&Passphrase>,
) {
    let files = NodeFiles {
        lock: &cluster.lock,
        new_validators: 3,
        network: &cluster.network,
        key: &cluster.nodes[2].key,
        shares: &cluster.nodes[2].shares.clone().into(),
        history: Some(history),
        protection: Protection::Insecure,
        passphrase,
    };
    directory::write_node(directory, &files).expect("written");
}

impl Node {
    fn new(passphrase: Option<&Passphrase>) -> Node {
        let (place, cluster) = (tempfile::tempdir().expect("a directory"), fixtures::cluster());
        let directory = place.path().join("node");
        write_node(&directory, &cluster, &directory::empty_history(), passphrase);
        fs::create_dir(place.path().join("volume")).expect("made");
        let sources = Sources {
            data: DataDirectory::new(directory.join(names::LOCK), place.path().join("volume/ledger")),
            private_key_file: directory.join(names::PRIVATE_KEY),
            overrides_file: place.path().join("fees.json"),
            keystores: Some(directory.join(names::KEYSTORES)),
            passphrase: None,
            named_files: Vec::new(),
        };
        Node { place, cluster, sources }
    }

    fn keys(&self) -> Vec<GroupKey> {
        self.cluster.lock.validators.iter().map(|validator| validator.group_key).collect()
    }

    fn open(&self, data: &DataDirectory) -> Ledger<custody::SqliteStore> {
        let lock_hash = self.cluster.lock.lock_hash;
        let owner = Owner { genesis_validators_root: Root([7; 32]), lock_hash, validators: self.keys() };
        ledger_setup::open_ledger(data, &owner).expect("it starts")
    }

    async fn backup(&self) -> Backup {
        collect(&self.sources).await.expect("it is complete").backup
    }
}

/// The test cluster with new shares for node 2.
fn next_cluster() -> NewCluster {
    let mut next = fixtures::cluster();
    next.lock.lock_hash = Root([9; 32]);
    for ((validator, share), number) in
        next.lock.validators.iter_mut().zip(&mut next.nodes[2].shares).zip(11..)
    {
        *share = bls::SecretKey::from_wide_be(&[number]).expect("not zero");
        validator.shares[2].0 = eth::PublicKeyBytes(share.public_key().to_bytes());
    }
    next
}

fn rejection<T>(result: Result<T, Error>) -> String {
    result.err().expect("it is refused").to_string()
}

#[tokio::test]
async fn a_restored_promise_counts_slots_as_its_chain_does() {
    for slots_per_epoch in [1, 8, 16, 32, 64] {
        let (node, promise) = (Node::new(None), Handover { slots_per_epoch, ..HANDOVER });
        assert_eq!(node.open(&node.sources.data).promise_handover(promise).expect("written"), Ok(()));
        let new = node.place.path().join("elsewhere");
        restore(&node.backup().await, &new).expect("restored");
        assert_eq!(node.open(&DataDirectory::at(&new)).handover(), Some(promise));
    }
}

#[tokio::test]
async fn a_restored_node_has_the_shares_the_history_and_the_promise_of_the_old_one() {
    let node = Node::new(None);
    let mut ledger = node.open(&node.sources.data);
    ledger.raise(&[(node.keys()[0], SIGNED)]).expect("written");
    assert_eq!(ledger.promise_handover(HANDOVER).expect("written"), Ok(()));
    drop(ledger);
    let exit = format!("exits/{}-300000.json", node.keys()[0]);
    for name in ["exits", "record", "changes"] {
        fs::create_dir(node.place.path().join("volume").join(name)).expect("made");
    }
    for name in
        [&exit, "exits/0x1.draft", "witness.json", "record/1", "changes/1.json", "peer-addresses.json"]
    {
        fs::write(node.place.path().join("volume").join(name), name).expect("written");
    }
    fs::write(&node.sources.overrides_file, "fees").expect("written");
    fs::write(node.sources.data.lock().with_file_name("deposit-data-1eth.json"), "[]").expect("written");

    let sealed = seal(&node.backup().await, &passphrase(), QUICK).expect("sealed");
    let from_file = Passphrase::new(format!("{}\r\n", passphrase().expose()));
    let backup =
        Sealed::new(sealed.bytes().to_vec()).and_then(|read| read.open(&from_file)).expect("it opens");
    let others: Vec<&str> =
        backup.files.keys().map(String::as_str).filter(|name| !name.contains("keystore-")).collect();
    let expected = format!(
        "builder_registrations_overrides.json charon-enr-private-key cluster-lock.json deposit-data-1eth.json \
         {exit} ledger-history.json peer-addresses.json"
    );
    assert_eq!(others.join(" "), expected);

    let new = node.place.path().join("elsewhere/node");
    let restored = restore(&backup, &new).expect("restored");
    assert_eq!((restored.operator, restored.validators), (2, 3));
    assert_eq!(fs::read_to_string(new.join(&exit)).expect("it is there"), exit);
    let shares = custody::load_directory(&new.join(names::KEYSTORES)).expect("they open");
    assert!(shares.iter().map(|loaded| &loaded.secret).eq(&node.cluster.nodes[2].shares));
    assert!(
        DataDirectory::at(&new).node_state().is_restored()
            && backups::due(&DataDirectory::at(&new), node.cluster.lock.lock_hash, None).is_none()
    );
    assert!(ledger_setup::begin_doppelganger_check(&DataDirectory::at(&new), Epoch(0)).expect("readable"));
    let ledger = node.open(&DataDirectory::at(&new));
    let marks: Vec<_> = node.keys().iter().filter_map(|key| ledger.watermark(key)).collect();
    assert_eq!(marks, [SIGNED, Watermark::default(), Watermark::default()]);
    assert_eq!(ledger.handover(), Some(HANDOVER));
    assert!(rejection(restore(&backup, &new)).contains("not empty"));
}

#[tokio::test]
async fn before_the_first_start_the_declared_history_takes_the_place_of_the_ledger() {
    let node = Node::new(None);
    let new = node.place.path().join("new");
    restore(&node.backup().await, &new).expect("restored");
    assert_eq!(node.open(&DataDirectory::at(&new)).validators().count(), 3);
    fs::remove_file(node.sources.data.lock().with_file_name(names::SIGNING_HISTORY)).expect("it was there");
    assert!(rejection(collect(&node.sources).await).contains("no slashing protection database"));
}

#[tokio::test]
async fn what_the_backup_lacks_is_reported() {
    let mut node = Node::new(Some(&passphrase()));
    let gaps = async |sources: &Sources| {
        let collected = collect(sources).await.expect("a backup");
        assert!(collected.without_keystore == 0 || collected.with_shares.is_empty());
        (collected.without_keystore, collected.lacks_passphrase)
    };
    assert_eq!(gaps(&node.sources).await, (0, true));
    let file = node.place.path().join("passphrase");
    node.sources.named_files.push((KEYSTORES_PASSPHRASE, file.clone()));
    for (text, is_wrong) in [("another", true), (passphrase().expose(), false)] {
        fs::write(&file, text).expect("written");
        assert_eq!(gaps(&node.sources).await, (0, is_wrong));
    }
    let keystore = node.place.path().join("node/validator_keys/keystore-insecure-1.json");
    fs::remove_file(&keystore).expect("it was there");
    assert_eq!(gaps(&node.sources).await, (1, false));
    fs::write(&keystore, "{").expect("written");
    assert!(rejection(collect(&node.sources).await).contains("keystore-insecure-1.json"));
    node.sources.keystores = None;
    assert_eq!(gaps(&node.sources).await, (3, false));
}

#[tokio::test]
async fn a_keystore_that_its_password_does_not_open_is_refused() {
    for number in 0..3 {
        let (node, name) = (Node::new(None), format!("keystore-insecure-{number}"));
        let password = node.place.path().join(format!("node/validator_keys/{name}.txt"));
        fs::remove_file(&password).expect("it was there");
        fs::write(&password, "another").expect("written");
        assert!(
            rejection(collect(&node.sources).await).contains(&format!("{name}.json cannot be decrypted"))
        );
    }
}

#[tokio::test]
async fn no_backup_is_made_until_a_ceremony_has_made_its_lock() {
    let node = Node::new(None);
    let lock_rotation = LockRotation::of(&node.sources.data);
    lock_rotation.begin(reconfiguration::Id(Root([1; 32])), &node.cluster.lock).expect("written");
    assert!(rejection(collect(&node.sources).await).contains("is applying suggestion"));
}

#[tokio::test]
async fn a_backup_of_the_handover_has_both_kinds_of_shares_and_its_switch_does_not_take_the_new_ones_for_unused()
 {
    let (node, next) = (Node::new(None), next_cluster());
    let lock_rotation = LockRotation::of(&node.sources.data);
    lock_rotation.begin(reconfiguration::Id(Root([1; 32])), &node.cluster.lock).expect("written");
    write_node(&lock_rotation.output(), &next, &HANDOVER.history(node.keys()), None);
    fs::write(lock_rotation.journal(), "journal").expect("written");
    let sealed = seal(&node.backup().await, &passphrase(), QUICK).expect("sealed");
    let (mut backup, new) = (sealed.open(&passphrase()).expect("it opens"), node.place.path().join("new"));
    restore(&backup, &new).expect("restored");

    let paths = NodePaths::new(&DataDirectory::at(&new), None);
    assert!(!LockRotation::of(&paths.data).journal().exists());
    // The node ends its wait with the old shares, and switches later.
    backups::remove_restored_marker(&paths.data);
    ledger_setup::remove_doppelganger_marker(&paths.data).expect("removed");
    LockRotation::of(&paths.data).switch(&paths, &next.nodes[2].key).expect("it switches");
    assert!(paths.data.node_state().waits_after_restore() && !new.join(names::FIRST_EPOCH).exists());
    assert!(backups::has_shares(&paths.data, next.lock.lock_hash));
    let old_shares = OldShares::all(&paths.data, next.lock.lock_hash).expect("readable");
    for (directory, cluster) in [(&paths.keystores, &next), (&old_shares[0].keystores, &node.cluster)] {
        let shares = custody::load_directory(directory).expect("they open");
        assert!(shares.iter().map(|loaded| &loaded.secret).eq(&cluster.nodes[2].shares));
    }

    backup.files.remove(".phalanx.next/node/validator_keys/keystore-1.json").expect("it is there");
    assert!(rejection(restore(&backup, &node.place.path().join("other"))).contains("is corrupt"));
    fs::remove_file(lock_rotation.output().join("validator_keys/keystore-insecure-1.json"))
        .expect("it was there");
    assert!(rejection(collect(&node.sources).await).contains("is missing 1 new keystore"));
    fs::write(lock_rotation.directory().join("switching"), "").expect("written");
    assert!(rejection(collect(&node.sources).await).contains("is switching"));
}

#[tokio::test]
async fn no_damage_and_no_other_passphrase_passes() {
    let backup = Node::new(None).backup().await;
    let sealed = seal(&backup, &passphrase(), QUICK).expect("sealed");
    assert!(matches!(sealed.open(&Passphrase::new("other".to_owned())), Err(Error::WrongPassphrase)));
    let (whole, open) = (sealed.bytes(), |bytes: Vec<u8>| Sealed::new(bytes)?.open(&passphrase()));
    for at in (0..190).chain([whole.len() / 2, whole.len() - 1]) {
        let mut changed = whole.to_vec();
        changed[at] ^= 4;
        assert!(open(changed).is_err() && open(whole[..at].to_vec()).is_err(), "{at}");
    }
    assert!(rejection(open([whole, b"\n"].concat())).contains("the passphrase is correct"));
    let header = String::from_utf8_lossy(&whole[..100]).into_owned();
    let at = header.find(" 2\n").expect("the work factor");
    assert!(rejection(open([&whole[..at], b" 40", &whole[at + 2..]].concat())).contains("work factor 40"));
}

/// An archive with a manifest of this format, and these entries, whose names no library has checked.
fn archive(format: u64, entries: &[(&str, tar::EntryType)]) -> Vec<u8> {
    let manifest =
        format!(r#"{{"format":{format},"made_at":1,"lock_hash":"{}","handover":null}}"#, Root::ZERO);
    let mut bytes = Vec::new();
    let rest = entries.iter().map(|(name, kind)| (*name, *kind, ""));
    for (name, kind, content) in
        [("./backup.json", tar::EntryType::Regular, &*manifest)].into_iter().chain(rest)
    {
        let mut header = tar::Header::new_gnu();
        header.as_old_mut().name[..name.len()].copy_from_slice(name.as_bytes());
        header.set_entry_type(kind);
        header.set_size(content.len() as u64);
        header.set_cksum();
        bytes.write_all(&[header.as_bytes(), content.as_bytes()].concat()).expect("memory");
        bytes.resize(bytes.len().next_multiple_of(512), 0);
    }
    bytes
}

#[test]
fn only_the_files_of_a_node_come_out_of_an_archive() {
    use tar::EntryType::{Directory, Link, Regular, Symlink};
    let known =
        unpack(&archive(1, &[("exits/", Directory), ("exits/0x1.json", Regular)])).expect("it is known");
    assert!(known.files.keys().eq(["exits/0x1.json"]));
    for entries in [
        &[("../cluster-lock.json", Regular)][..],
        &[("/cluster-lock.json", Regular)],
        &[("exits/0x/../../../a.json", Regular)],
        &[("witness.json", Regular)],
        &[(".phalanx.next/switching", Regular)],
        &[(".phalanx.next/node/validator_keys/../keystore-0.json", Regular)],
        &[("slashing-ledger.sqlite", Regular)],
        &[("phalanx.toml", Symlink)],
        &[("phalanx.toml", Link)],
        &[("phalanx.toml", Regular), ("./phalanx.toml", Regular)],
    ] {
        assert!(
            rejection(unpack(&archive(1, entries))).contains("unexpected or duplicate entry"),
            "{entries:?}"
        );
    }
    assert!(
        rejection(unpack(&archive(super::content::FORMAT + 1, &[("new.json", Regular)])))
            .contains("newer release")
    );
    assert!(rejection(unpack(&archive(1, &vec![("exits/", Directory); 100_000]))).contains("100000 entries"));
}

#[tokio::test]
async fn a_restore_that_fails_leaves_nothing() {
    let node = Node::new(None);
    drop(node.open(&node.sources.data));
    let parent = tempfile::tempdir().expect("a directory");
    // The last of these fails only when the other files are written.
    let mut impossible = Handover { last_epoch: Epoch(u64::MAX), ..HANDOVER }.history(node.keys());
    impossible.metadata.genesis_validators_root = Root([7; 32]);
    for (name, content) in [
        (names::LOCK, "{}".to_owned()),
        (names::PRIVATE_KEY, "01".repeat(32)),
        ("ledger-history.json", impossible.to_json()),
    ] {
        let mut backup = node.backup().await;
        backup.replace(name, content.into_bytes());
        assert!(restore(&backup, &parent.path().join("node")).is_err(), "{name}");
        assert_eq!(fs::read_dir(parent.path()).expect("readable").count(), 0, "{name}");
    }
}

#[tokio::test]
async fn complete_exits_are_restored() {
    let node = Node::new(None);
    let message = eth::VoluntaryExit { epoch: Epoch(5), validator_index: eth::ValidatorIndex(8) };
    let exit = eth::SignedVoluntaryExit { message, signature: eth::SignatureBytes([9; 96]) };
    ExitStore::complete(&node.sources.data).write(&node.keys()[0], exit).expect("written");
    let sealed = seal(&node.backup().await, &passphrase(), QUICK).expect("sealed");
    let (backup, new) = (sealed.open(&passphrase()).expect("it opens"), node.place.path().join("new"));
    assert_eq!(backup.manifest.format, 8);
    restore(&backup, &new).expect("restored");
    assert_eq!(ExitStore::complete(&DataDirectory::at(&new)).load(), [exit]);
}

#[tokio::test]
async fn keystores_count_as_backed_up_only_if_they_have_opened() {
    let mut node = Node::new(Some(&passphrase()));
    let wrong = Passphrase::new("another".to_owned());
    for (name, typed, counts) in
        [("none", None, false), ("wrong", Some(wrong), false), ("right", Some(passphrase()), true)]
    {
        node.sources.passphrase = typed;
        let (collected, new) =
            (collect(&node.sources).await.expect("a backup"), node.place.path().join(name));
        assert!(collected.lacks_passphrase && collected.with_shares.is_empty() != counts, "{name}");
        restore(&collected.backup, &new).expect("restored");
        assert_eq!(backups::has_shares(&DataDirectory::at(&new), node.cluster.lock.lock_hash), counts);
    }
}

#[tokio::test]
async fn a_file_that_the_node_cannot_use_is_named() {
    let node = Node::new(None);
    assert!(collect(&node.sources).await.expect("made").unusable.is_empty());
    fs::write(&node.sources.overrides_file, "[{").expect("written");
    assert!(collect(&node.sources).await.expect("made").unusable[0].to_string().contains("fees.json"));
}

#[tokio::test]
async fn an_accent_in_the_passphrase_may_be_written_in_either_way() {
    let backup = Node::new(None).backup().await;
    let forms = ["ma\u{f1}ana", "man\u{303}ana", "manana"].map(|text| Passphrase::new(text.to_owned()));
    for made_with in &forms[..2] {
        let sealed = seal(&backup, made_with, QUICK).expect("sealed");
        assert_eq!(forms.each_ref().map(|typed| sealed.open(typed).is_ok()), [true, true, false]);
    }
}
