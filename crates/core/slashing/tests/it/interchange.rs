//! Imports and exports of EIP-3076 files.

use slashing::{Error, Interchange, Ledger, MemoryStore, Strategy};

#[test]
fn the_response_of_a_keymanager_is_read() {
    let file = file_with("\"5\"");
    let quoted = serde_json::to_string(&file).expect("text");
    let statuses = "{\"data\":[{\"status\":\"deleted\",\"message\":\"\"}]";
    let expected = Interchange::parse(file.as_bytes()).expect("valid");
    for response in [
        format!("{statuses},\"slashing_protection\":{quoted}}}"),
        format!("{statuses},\"slashing_protection\":{file}}}"),
        format!("{statuses},\"slashingProtection\":{quoted}}}"),
        format!(" {quoted}\n"),
    ] {
        assert_eq!(Interchange::parse(response.as_bytes()).expect("understood"), expected, "{response}");
    }
    let utf16 = file.encode_utf16().flat_map(u16::to_le_bytes);
    let saved_by_powershell: Vec<u8> = [0xff, 0xfe].into_iter().chain(utf16).collect();
    assert_eq!(Interchange::parse(&saved_by_powershell).expect("understood"), expected);
    for nothing in ["null", "\"\"", "\"{}\"", "{}"] {
        let response = format!("{statuses},\"slashing_protection\":{nothing}}}");
        let error = Interchange::parse(response.as_bytes()).expect_err("no history");
        assert!(matches!(error, Error::Malformed(_)), "{response}: {error}");
    }
}

#[test]
fn the_same_message_with_and_without_its_signing_root_is_no_conflict() {
    let (known, unknown) = (format!(",\"signing_root\":\"{}\"", root(1)), String::new());
    for (first, second) in [(&known, &unknown), (&unknown, &known)] {
        for strategy in [Strategy::Minimal, Strategy::Complete] {
            let files = [first, second].map(|root| {
                let vote = format!("{{\"source_epoch\":\"18\",\"target_epoch\":\"19\"{root}}}");
                let file = file_of(&vote, &format!("{{\"slot\":\"640\"{root}}}"));
                Interchange::parse(file.as_bytes()).expect("valid")
            });
            let mut one_by_one = ledger_of([key(0xaa)]);
            for file in &files {
                let imported = one_by_one.import(file, strategy).expect("imports");
                assert!(imported.conflicts.is_empty(), "{:?}", imported.conflicts);
            }
            let mut together = ledger_of([key(0xaa)]);
            let whole = Interchange::join(files).expect("one network");
            let imported = together.import(&whole, strategy).expect("imports");
            assert!(imported.conflicts.is_empty(), "{:?}", imported.conflicts);
            for ledger in [&mut one_by_one, &mut together] {
                // The other client may have signed another message, so nothing is repeated.
                assert_ne!(verdict(ledger, vote(key(0xaa), 18, 19, root(1))), "granted", "{strategy:?}");
                assert_ne!(verdict(ledger, block(key(0xaa), 640, root(1))), "granted", "{strategy:?}");
                assert_eq!(verdict(ledger, vote(key(0xaa), 19, 20, root(1))), "granted");
            }
        }
    }
}

#[test]
fn histories_of_one_network_are_joined() {
    let file = |network, pubkey| Interchange::new(network, vec![empty(pubkey)]);
    let whole = Interchange::join([file(NETWORK, 1), file(eth::Root::ZERO, 2), file(NETWORK, 1)]);
    let mut whole = whole.expect("one network");
    assert_eq!(whole.metadata.genesis_validators_root, NETWORK);
    assert_eq!(whole.keys().into_iter().collect::<Vec<_>>(), [key(1).0, key(2).0]);
    whole.drop_empty();
    assert!(whole.keys().is_empty());
    let error = Interchange::join([file(NETWORK, 1), file(root(9), 2)]).expect_err("two networks");
    assert!(error.to_string().contains(&root(9).to_string()), "{error}");
}

#[test]
fn the_last_target_is_that_of_the_chosen_keys() {
    let history = |number, targets: &[u64]| {
        let attestation = |target: &u64| slashing::SignedAttestation {
            source_epoch: eth::Epoch(0),
            target_epoch: eth::Epoch(*target),
            signing_root: None,
        };
        slashing::ValidatorHistory {
            signed_attestations: targets.iter().map(attestation).collect(),
            ..empty(number)
        }
    };
    let file = Interchange::new(NETWORK, vec![history(1, &[5, 3]), history(2, &[9]), empty(3)]);
    let last_of = |number| file.last_target(|pubkey| *pubkey == key(number).0).map(|epoch| epoch.0);
    assert_eq!([1, 2, 3].map(last_of), [Some(5), Some(9), None]);
    assert_eq!(file.last_target(|_| true), Some(eth::Epoch(9)));
}

fn empty(number: u8) -> slashing::ValidatorHistory {
    slashing::ValidatorHistory { pubkey: key(number).0, signed_blocks: vec![], signed_attestations: vec![] }
}

use crate::setting::*;

#[test]
fn a_file_of_another_network_is_refused_and_named() {
    let mut ledger = ledger_of([key(1)]);
    let file = Interchange::new(root(9), vec![]);
    let error = ledger.import(&file, Strategy::Complete).expect_err("another network");
    assert!(matches!(error, Error::WrongNetwork { .. }));
    assert!(error.to_string().contains(&root(9).to_string()), "{error}");
}

#[test]
fn other_versions_and_other_files_are_refused() {
    let version_4 = Interchange::new(NETWORK, vec![]).to_json().replace("\"5\"", "\"4\"");
    let error = Interchange::parse(version_4.as_bytes()).expect_err("version 4");
    assert!(matches!(error, Error::UnsupportedVersion { .. }), "{error}");
    for text in ["", "{}", "[]", "{\"metadata\":{}}", "\u{0}"] {
        let error = Interchange::parse(text.as_bytes()).expect_err("not an interchange");
        assert!(matches!(error, Error::Malformed(_)), "{text}: {error}");
    }
}

#[test]
fn a_history_round_trips_with_its_unknown_signing_roots() {
    let text = file_with("\"5\"");
    let file = Interchange::parse(text.as_bytes()).expect("valid");
    let mut ledger = ledger_of([key(0xaa)]);
    ledger.import(&file, Strategy::Complete).expect("imports");
    let exported = Interchange::parse(ledger.export().to_json().as_bytes()).expect("valid");
    assert_eq!(exported, file);
    assert_eq!(verdict(&mut ledger, vote(key(0xaa), 1, 2, root(1))), "double_vote", "root unknown");
    assert_eq!(verdict(&mut ledger, vote(key(0xaa), 2, 3, root(3))), "granted", "this very root");
}

#[test]
fn an_absurd_number_in_a_file_is_refused_and_imports_nothing() {
    let file =
        Interchange::parse(file_with("\"18446744073709551615\"").as_bytes()).expect("valid JSON of u64");
    let mut ledger = ledger_of([key(0xaa)]);
    let error = ledger.import(&file, Strategy::Minimal).expect_err("would end all duties");
    assert!(error.to_string().contains("18446744073709551615"), "{error}");
    assert!(!ledger.is_closed());
    assert_eq!(verdict(&mut ledger, vote(key(0xaa), 1, 2, root(1))), "granted");
}

#[test]
fn unknown_keys_are_reported_and_not_imported() {
    let file = Interchange::parse(file_with("\"5\"").as_bytes()).expect("valid");
    let mut ledger = ledger_of([key(1)]);
    let imported = ledger.import(&file, Strategy::Complete).expect("imports");
    assert_eq!(imported.unknown, vec![key(0xaa).0]);
    assert!(imported.validators.is_empty());
    assert_eq!(ledger.validators().count(), 1);
}

#[test]
fn importing_a_file_again_changes_nothing() {
    let file = Interchange::parse(file_with("\"5\"").as_bytes()).expect("valid");
    let mut ledger = ledger_of([key(0xaa)]);
    for strategy in [Strategy::Complete, Strategy::Complete] {
        let imported = ledger.import(&file, strategy).expect("imports");
        assert!(imported.conflicts.is_empty(), "{:?}", imported.conflicts);
    }
    assert_eq!(ledger.export(), file);
}

#[test]
fn slashable_records_are_reported_and_still_restrict() {
    let mut first = ledger_of([key(1)]);
    assert_eq!(verdict(&mut first, vote(key(1), 3, 4, root(1))), "granted");
    let mut second = ledger_of([key(1)]);
    assert_eq!(verdict(&mut second, vote(key(1), 2, 5, root(2))), "granted");
    let imported = first.import(&second.export(), Strategy::Complete).expect("imports");
    assert_eq!(imported.conflicts.len(), 1);
    assert_eq!(imported.conflicts[0].why.code(), "surrounding");
    assert_eq!(verdict(&mut first, vote(key(1), 3, 5, root(3))), "double_vote");
}

/// The own vote inside of an imported one is pruned first. From then on it no longer keeps the imported one from being repeated.
#[test]
fn an_imported_vote_around_our_own_is_never_signed_again() {
    let (mut ledger, mut other) = (ledger_of([key(1)]), ledger_of([key(1)]));
    let (ours, theirs) = (vote(key(1), 3, 4, root(1)), vote(key(1), 2, 5, root(2)));
    assert_eq!(verdict(&mut ledger, ours), "granted");
    assert_eq!(verdict(&mut other, theirs), "granted");
    let imported = ledger.import(&other.export(), Strategy::Complete).expect("imports");
    assert_eq!(imported.conflicts.len(), 1);
    for target in (6..).take(slashing::RETAINED_VOTES + 1) {
        assert_ne!(verdict(&mut ledger, theirs), "granted", "before the vote for epoch {target}");
        assert_eq!(verdict(&mut ledger, vote(key(1), target - 1, target, root(3))), "granted");
    }
}

#[test]
fn a_long_history_is_kept_as_its_newest_records_and_a_floor() {
    let mut text = String::new();
    for target in 1..=10_000 {
        let comma = if target == 1 { "" } else { "," };
        let source = target - 1;
        text += &format!("{comma}{{\"source_epoch\":\"{source}\",\"target_epoch\":\"{target}\"}}");
    }
    let file = Interchange::parse(file_of(&text, "").as_bytes()).expect("valid");
    let mut ledger = ledger_of([key(0xaa)]);
    ledger.import(&file, Strategy::Complete).expect("imports");
    let mut ledger = Ledger::<MemoryStore>::open(ledger.into_store()).expect("loads");
    let kept = ledger.export().data.remove(0).signed_attestations;
    assert!(kept.len() <= slashing::RETAINED_VOTES + 1, "{}", kept.len());
    assert_eq!(verdict(&mut ledger, vote(key(0xaa), 4_999, 5_000, root(1))), "source_below_watermark");
    assert_eq!(verdict(&mut ledger, vote(key(0xaa), 10_000, 10_001, root(1))), "granted");
}

#[test]
fn pruned_records_of_an_import_still_protect() {
    let mut ledger = ledger_of([key(0xaa)]);
    assert_eq!(verdict(&mut ledger, vote(key(0xaa), 0, 1, root(1))), "granted");
    let votes = (10..60).map(|target| format!("{{\"source_epoch\":\"9\",\"target_epoch\":\"{target}\"}}"));
    let file = file_of(&votes.collect::<Vec<_>>().join(","), "");
    ledger.import(&Interchange::parse(file.as_bytes()).expect("valid"), Strategy::Complete).expect("imports");
    for target in 10..60 {
        let again = verdict(&mut ledger, vote(key(0xaa), 9, target, root(2)));
        assert!(["target_below_watermark", "double_vote"].contains(&again), "{target}: {again}");
    }
}

#[test]
fn compaction_keeps_a_vote_that_the_floor_does_not_cover() {
    let votes = "{\"source_epoch\":\"3\",\"target_epoch\":\"10\"}";
    let inner = "{\"source_epoch\":\"8\",\"target_epoch\":\"9\"}";
    let mut ledger = ledger_of([key(0xaa)]);
    for votes in [votes, inner] {
        let file = Interchange::parse(file_of(votes, "").as_bytes()).expect("valid");
        ledger.import(&file, Strategy::Complete).expect("imports");
    }
    ledger.compact().expect("the store works");
    let mut ledger = Ledger::<MemoryStore>::open(ledger.into_store()).expect("loads");
    assert_eq!(verdict(&mut ledger, vote(key(0xaa), 4, 12, root(1))), "surrounding");
}

fn file_with(slot: &str) -> String {
    let one = "{\"source_epoch\":\"1\",\"target_epoch\":\"2\"}";
    let other = format!(
        "{{\"source_epoch\":\"2\",\"target_epoch\":\"3\",\"signing_root\":\"{}\"}}",
        root(3).to_string().to_uppercase().replacen("0X", "0x", 1)
    );
    file_of(&format!("{one},{other}"), &format!("{{\"slot\":{slot}}}"))
}

fn file_of(votes: &str, blocks: &str) -> String {
    format!(
        "{{\"metadata\":{{\"interchange_format_version\":\"5\",\"genesis_validators_root\":\"{NETWORK}\"}},\
         \"data\":[{{\"pubkey\":\"{}\",\"signed_blocks\":[{blocks}],\"signed_attestations\":[{votes}]}}]}}",
        key(0xaa)
    )
}

#[test]
fn records_that_an_import_forbids_are_not_repeated() {
    // The first block was recorded, but its sync failed. It was never signed, but its record may have reached the disk.
    for strategy in [Strategy::Minimal, Strategy::Complete] {
        for (ours, theirs) in [
            (block(key(1), 9, root(1)), block(key(1), 9, root(2))),
            (vote(key(1), 8, 9, root(1)), vote(key(1), 8, 9, root(2))),
            (vote(key(1), 7, 9, root(1)), vote(key(1), 6, 10, root(2))),
        ] {
            let mut ledger = ledger_of([key(1)]);
            assert_eq!(ledger.permit(request(vec![ours])).expect("the store works").granted(), [ours]);
            let mut other = ledger_of([key(1)]);
            sign(&mut other, theirs).expect("nothing is on record");
            ledger.import(&other.export(), strategy).expect("imports");
            let again = ledger.permit(request(vec![ours])).expect("the store works");
            assert_eq!(again.granted(), [], "{strategy:?}");
        }
    }
}
