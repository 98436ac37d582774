//! The conversion of settings is tested with the code that loads them, in `phalanx/src/settings/tests/migration.rs`.

use eth::Root;

use super::*;

#[test]
fn a_void_marker_counts_before_during_and_after_its_migration() {
    let place = tempfile::tempdir().expect("a directory");
    let (data, cluster) = (DataDirectory::at(place.path()), fixtures::cluster());
    let known = || replacement_proofs::read(&data, &cluster.lock, &cluster.nodes[0].key).expect("it is read");
    let (id, ceremony) = (Id(Root([7; 32])), place.path().join("former-locks/abandoned-07070707-void"));
    fs::create_dir_all(&ceremony).expect("made");
    fs::write(ceremony.join(names::SUGGESTION), id.0.to_string()).expect("written");

    // The second round follows a crash between the two writes.
    for _ in 0..2 {
        fs::write(ceremony.join(VOID), "").expect("written");
        assert!(known().void_changes().iter().eq([&id]));

        absorb_void_markers(&data, &known()).expect("written");
        assert!(!ceremony.join(VOID).exists() && known().void_changes().iter().eq([&id]));
    }
}

#[test]
fn a_later_version_is_refused_and_a_damaged_one_is_migrated_again() {
    let place = tempfile::tempdir().expect("a directory");
    let file = place.path().join(names::VERSION);
    assert!(!is_current(place.path()));

    record_version(place.path()).expect("written");
    assert_eq!(fs::read_to_string(&file).expect("read"), "1\n");
    assert!(is_current(place.path()) && require_known_version(place.path()).is_ok());

    fs::write(&file, "").expect("written");
    assert!(!is_current(place.path()) && require_known_version(place.path()).is_ok());

    fs::write(&file, "2\n").expect("written");
    assert!(require_known_version(place.path()).expect_err("unknown").to_string().contains("version 2"));
}
