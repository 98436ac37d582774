//! Creating a ledger from a declaration, with crashes in between.

use std::fs;
use std::path::PathBuf;

use cluster::GroupKey;
use custody::{Owner, SqliteStore};
use eth::{Epoch, PublicKeyBytes, Root, Slot};
use slashing::{Interchange, Ledger, SignedAttestation, SignedBlock, Strategy, ValidatorHistory};
use store::{DataDirectory, Error, directory, ledger_setup};
use tempfile::TempDir;

const KEYS: [GroupKey; 2] = [GroupKey(PublicKeyBytes([1; 48])), GroupKey(PublicKeyBytes([2; 48]))];
const NETWORK: Root = Root([7; 32]);

struct Place {
    _place: TempDir,
    data: DataDirectory,
    ledger: PathBuf,
    declaration: PathBuf,
}

fn place() -> Place {
    let place = tempfile::tempdir().expect("a temporary directory");
    let (ledger, declaration) =
        (place.path().join("ledger.sqlite"), place.path().join("signing-history.json"));
    Place { data: DataDirectory::new(place.path().join("lock"), &ledger), _place: place, ledger, declaration }
}

fn owner(keys: &[GroupKey]) -> Owner {
    Owner { genesis_validators_root: NETWORK, lock_hash: Root([8; 32]), validators: keys.to_vec() }
}

fn history(network: Root, keys: &[GroupKey]) -> Interchange {
    let signed = |key: &GroupKey| ValidatorHistory {
        pubkey: key.0,
        signed_blocks: vec![SignedBlock { slot: Slot(640), signing_root: None }],
        signed_attestations: vec![SignedAttestation {
            source_epoch: Epoch(18),
            target_epoch: Epoch(19),
            signing_root: None,
        }],
    };
    Interchange::new(network, keys.iter().map(signed).collect())
}

impl Place {
    fn declare(&self, history: &Interchange) {
        fs::write(&self.declaration, history.to_json()).expect("a file");
    }

    fn open(&self, keys: &[GroupKey]) -> Result<Ledger<SqliteStore>, Error> {
        ledger_setup::open_ledger(&self.data, &owner(keys))
    }

    fn target(&self, key: &GroupKey) -> Option<Epoch> {
        let ledger = self.open(&KEYS).expect("it opens");
        ledger.watermark(key).expect("a validator of it").vote.map(|vote| vote.target)
    }

    fn marked(&self) -> PathBuf {
        self.declaration.with_file_name("signing-history.json.imported")
    }
}

#[test]
fn without_a_ledger_and_a_declaration_nothing_starts() {
    let place = place();
    assert!(matches!(ledger_setup::require(&place.data), Err(Error::NoLedger { .. })));
    assert!(matches!(place.open(&KEYS), Err(Error::NoLedger { .. })));
    assert!(!place.ledger.exists());
}

#[test]
fn a_ledger_beside_the_lock_is_named_if_the_setting_names_none() {
    let place = tempfile::tempdir().expect("a directory");
    let data =
        store::DataDirectory::new(place.path().join("cluster-lock.json"), place.path().join("mistyped"));
    fs::write(place.path().join(store::names::LEDGER), "").expect("written");
    let rejection = ledger_setup::require(&data).expect_err("no ledger").to_string();
    assert!(rejection.ends_with("remove the --slashing-ledger-file setting"), "{rejection}");
}

#[test]
fn a_declaration_is_imported_once() {
    let place = place();
    place.declare(&history(NETWORK, &KEYS));
    ledger_setup::require(&place.data).expect("there is a declaration");
    drop(place.open(&KEYS).expect("it opens"));
    assert!(place.marked().exists() && !place.declaration.exists());
    assert_eq!(place.target(&KEYS[1]), Some(Epoch(19)));
    fs::remove_file(&place.ledger).expect("it was there");
    assert!(matches!(place.open(&KEYS), Err(Error::NoLedger { .. })), "a deleted ledger does not look new");
}

#[test]
fn an_empty_declaration_covers_all_validators() {
    let place = place();
    place.declare(&directory::empty_history());
    drop(place.open(&KEYS).expect("it opens"));
    assert_eq!(place.target(&KEYS[0]), None);
}

#[test]
fn a_crash_before_the_import_loses_nothing() {
    let place = place();
    place.declare(&history(NETWORK, &KEYS));
    drop(SqliteStore::create(&place.ledger, &owner(&KEYS)).expect("made, then the power went"));
    assert_eq!(place.target(&KEYS[0]), Some(Epoch(19)));
    assert!(place.marked().exists());
}

#[test]
fn a_crash_before_the_declaration_was_marked_loses_nothing() {
    let place = place();
    place.declare(&history(NETWORK, &KEYS));
    drop(place.open(&KEYS).expect("it opens"));
    fs::rename(place.marked(), &place.declaration).expect("as if it had not been renamed");
    assert_eq!(place.target(&KEYS[0]), Some(Epoch(19)));
    assert!(place.marked().exists() && !place.declaration.exists());
}

#[test]
fn a_declaration_without_one_of_the_validators_creates_no_ledger() {
    let place = place();
    place.declare(&history(NETWORK, &KEYS[..1]));
    assert!(matches!(place.open(&KEYS), Err(Error::NoHistory { key, .. }) if key == KEYS[1]));
    assert!(!place.ledger.exists() && place.declaration.exists());
}

#[test]
fn an_export_without_keys_does_not_count_as_never_signed() {
    let place = place();
    place.declare(&history(NETWORK, &[]));
    assert!(matches!(place.open(&KEYS), Err(Error::NoHistory { .. })));
    assert!(!place.ledger.exists());
}

#[test]
fn a_declaration_of_another_network_creates_no_ledger() {
    let place = place();
    place.declare(&history(Root([9; 32]), &KEYS));
    let error = place.open(&KEYS).expect_err("a different network");
    assert!(matches!(error, Error::Invalid { .. }), "{error}");
    assert!(error.to_string().contains("a different network"), "{error}");
    assert!(!place.ledger.exists() && place.declaration.exists());
}

#[test]
fn a_new_validator_needs_a_declared_history() {
    let place = place();
    place.declare(&directory::empty_history());
    drop(place.open(&KEYS[..1]).expect("it opens"));
    for _ in 0..2 {
        assert!(matches!(place.open(&KEYS), Err(Error::NoHistory { key, .. }) if key == KEYS[1]));
    }
    place.declare(&history(NETWORK, &KEYS[1..]));
    assert_eq!(place.target(&KEYS[1]), Some(Epoch(19)));
    assert_eq!(place.target(&KEYS[0]), None);
}

#[test]
fn an_import_creates_a_ledger_from_a_declaration() {
    let place = place();
    let history = history(NETWORK, &KEYS);
    let imported = ledger_setup::import(&place.data, &owner(&KEYS), &history, Strategy::Complete);
    assert_eq!(imported.expect("it is taken in").imported.validators, KEYS);
    assert!(place.marked().exists());
    assert_eq!(place.target(&KEYS[0]), Some(Epoch(19)));
}

#[test]
fn an_import_before_the_first_start_keeps_the_doppelganger_check_of_split_keys() {
    for is_split in [false, true] {
        let (place, history) = (place(), history(NETWORK, &KEYS));
        if is_split {
            fs::write(place.declaration.with_file_name(store::names::KEYS_SPLIT), "").expect("a file");
        }
        let watches_after_import = || {
            ledger_setup::import(&place.data, &owner(&KEYS), &history, Strategy::Complete)
                .expect("it is taken in");
            ledger_setup::begin_doppelganger_check(&place.data, Epoch(30)).expect("readable")
        };
        assert_eq!(watches_after_import(), is_split);
        ledger_setup::remove_doppelganger_marker(&place.data).expect("removed");
        assert!(!watches_after_import(), "the check has ended");
    }
}

#[test]
fn an_import_adds_to_earlier_ones() {
    let place = place();
    let first = GroupKey(PublicKeyBytes([3; 48]));
    place.declare(&directory::empty_history());
    drop(place.open(&[first]).expect("it opens"));
    place.declare(&history(NETWORK, &KEYS[..1]));
    let import = |keys: &[GroupKey]| {
        let (owner, history) = (owner(&[first, KEYS[0], KEYS[1]]), history(NETWORK, keys));
        ledger_setup::import(&place.data, &owner, &history, Strategy::Complete)
    };
    for _ in 0..2 {
        assert_eq!(import(&KEYS[..1]).expect("it is kept").missing, KEYS[1..]);
    }
    assert_eq!(import(&KEYS[1..]).expect("now both are told").missing, []);
    assert_eq!([place.target(&KEYS[0]), place.target(&KEYS[1])], [Some(Epoch(19)); 2]);
}

/// The declaration may still exist when the ledger is lost.
#[test]
fn an_incomplete_declaration_contains_only_unknown_validators() {
    let place = place();
    place.declare(&history(NETWORK, &KEYS[..1]));
    drop(place.open(&KEYS[..1]).expect("it opens"));
    let third = GroupKey(PublicKeyBytes([3; 48]));
    let (owner, history) = (owner(&[KEYS[0], KEYS[1], third]), history(NETWORK, &KEYS));
    let taken = ledger_setup::import(&place.data, &owner, &history, Strategy::Complete);
    assert_eq!(taken.expect("it is kept").missing, [third]);
    fs::remove_file(&place.ledger).expect("lost");
    assert!(matches!(place.open(&KEYS[..1]), Err(Error::NoHistory { .. })), "the first has signed since");
}

#[test]
fn an_import_refuses_an_earlier_declaration_of_another_network() {
    let place = place();
    place.declare(&history(Root([6; 32]), &KEYS[..1]));
    let history = history(NETWORK, &KEYS[1..]);
    let imported = ledger_setup::import(&place.data, &owner(&KEYS), &history, Strategy::Complete);
    assert!(matches!(imported, Err(Error::Invalid { path, .. }) if path == place.declaration));
    assert!(!place.ledger.exists());
}
