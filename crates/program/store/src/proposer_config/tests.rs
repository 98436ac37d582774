//! Tests the format of the proposer config, its checksum, and the comparison of foreign files.

use eth::PublicKeyBytes;
use serde_json::{Value, json};

use super::*;

const OURS: Address = Address([0x11; 20]);
const OTHER: Address = Address([0x22; 20]);

fn builder(url: &str) -> Builder {
    crate::builders::from_url(&url.parse().expect("a URL")).expect("a builder")
}

fn settings(validators: u16) -> Settings {
    let validator = |number: u16| {
        let key = |filler| {
            let mut bytes = [filler; 48];
            bytes[..2].copy_from_slice(&number.to_be_bytes());
            PublicKeyBytes(bytes)
        };
        ValidatorSettings {
            key: GroupKey(key(0xaa)),
            share: ShareKey(key(0xbb)),
            fee_recipient: OURS,
            gas_limit: 60_000_000,
            is_gas_limit_known: true,
        }
    };
    let validators = (0..validators).map(validator).collect();
    Settings { validators, builders: Vec::new(), min_bid: 0, boost_factor: 100 }
}

fn problem(settings: &Settings, file: &Value) -> Option<Problem> {
    settings.problem_with(&Existing::Foreign(file.to_string().into_bytes()), Path::new("file"), true)
}

#[test]
fn the_stored_format_never_changes() {
    let mut settings =
        Settings { builders: vec![builder("https://relay.example")], min_bid: 5, ..settings(3) };
    settings.validators[1].fee_recipient = OTHER;
    settings.validators[2].gas_limit = 45_000_000;

    let sample = include_str!("sample.json");
    assert_eq!(String::from_utf8_lossy(&settings.to_json()), sample);
    assert!(has_valid_checksum(sample.as_bytes()));
    assert!(has_valid_checksum(include_bytes!("sample-0.8.0.json")), "so it is rewritten after an upgrade");
}

#[test]
fn a_written_file_gives_each_validator_its_settings() {
    for count in [1, 1_000] {
        let mut settings =
            Settings { builders: vec![builder("http://127.0.0.1:18550#a.example")], ..settings(count) };
        for validator in settings.validators.iter_mut().skip(1).step_by(10) {
            validator.fee_recipient = OTHER;
        }

        let file: Value = serde_json::from_slice(&settings.to_json()).expect("JSON");
        assert_eq!(
            file["proposer_config"].as_object().map(|entries| entries.len()),
            Some(usize::from(count / 10))
        );
        assert_eq!(problem(&settings, &file), None);
    }
}

#[test]
fn a_builder_url_yields_the_signed_data_and_holds_no_secret() {
    for (url, expected) in [
        ("https://user:secret@relay.example:9443/secret?key=secret", "https://relay.example:9443"),
        ("http://127.0.0.1:18550#relay.example", "https://relay.example"),
        ("http://user:secret@127.0.0.1:18550#0x00ff", "http://127.0.0.1:18550#0x00ff"),
        ("http://127.0.0.1:18550#Relay/A", "http://127.0.0.1:18550#0x52656c61792f41"),
        ("https://a;b", "https://builder.invalid#0x613b62"),
    ] {
        assert_eq!(client_url(&builder(url)), expected);
        assert_eq!(builder(expected).data, builder(url).data);
    }
}

#[test]
fn only_an_unedited_regular_file_is_ours() {
    let place = tempfile::tempdir().expect("a directory");
    let path = place.path().join("vc-config/proposer-config.json");
    let json = settings(1).to_json();
    assert_eq!(read(&path), Existing::Missing);

    write(&path, &json).expect("written");
    assert_eq!(read(&path), Existing::Ours(json.clone()));

    let link = place.path().join("link");
    std::os::unix::fs::symlink(&path, &link).expect("linked");
    assert_eq!(read(&link), Existing::Foreign(json.clone()));

    let edited = String::from_utf8_lossy(&json).replace("60000000", "60000001").into_bytes();
    for content in [edited, json[..40].to_vec(), Vec::new()] {
        fs::write(&path, &content).expect("written");
        assert_eq!(read(&path), Existing::Foreign(content));
    }

    fs::File::create(&path).and_then(|file| file.set_len(MAX_BYTES as u64 + 1)).expect("written");
    assert_eq!(read(&path), Existing::Unreadable("it exceeds the limit of 32 MiB".to_owned()));

    fs::remove_file(&path).expect("removed");
    assert!(matches!(read(&link), Existing::Unreadable(_)), "a dangling link");
    assert!(matches!(read(place.path()), Existing::Unreadable(_)), "a directory");
}

#[test]
fn a_differing_fee_recipient_is_reported_with_the_command_that_adopts_it() {
    let settings = settings(1_000);
    let ValidatorSettings { key, share, .. } = settings.validators[7];

    let default =
        problem(&settings, &json!({ "default_config": { "fee_recipient": OTHER } })).expect("it differs");
    assert!(default.cause.ends_with(&format!("fee recipient {OTHER} instead of {OURS} for all validators")));
    assert!(default.help.contains(&format!("`phalanx suggest fee-recipient {OTHER}`")), "{default:?}");

    for entry in [share.0.to_string(), share.0.to_string().replace('b', "B"), key.0.to_string()] {
        let file = json!({
            "version": "v1.0.0",
            "signatures": [],
            "proposer_config": { entry: { "fee_recipient": OTHER } },
            "default_config": { "fee_recipient": OURS, "gas_limit": 60_000_000 },
        });
        let one = problem(&settings, &file).expect("it differs");
        assert!(one.help.contains(&format!("fee-recipient {OTHER} --validators {}`", key.0)), "{one:?}");
    }

    for file in [json!({}), json!({ "default_config": { "fee_recipient": Address::ZERO } })] {
        let unset = problem(&settings, &file).expect("it differs");
        assert!(unset.help.starts_with("delete the file"), "{unset:?}");
    }
}

#[test]
fn other_differences_are_reported_without_urls() {
    let mut settings = settings(1);
    let file = json!({ "default_config": { "fee_recipient": OURS, "gas_limit": "200000000", "builder": {
        "min_bid": "7", "builder_boost_factor": "100", "max_execution_payment": "9",
        "builders": [{ "url": "https://user:secret@relay.example/secret" }],
    } } });

    let found = format!("{:?}", problem(&settings, &file));
    for part in ["--gas-limit 200000000`", "[relay.example] instead of []", "--builder-min-bid 7", "9 Gwei"] {
        assert!(found.contains(part), "{found}");
    }
    assert!(!found.contains("secret") && !found.contains("boost"), "{found}");

    settings.validators[0].is_gas_limit_known = false;
    assert!(!format!("{:?}", problem(&settings, &file)).contains("gas"));
}

#[test]
fn a_malformed_file_is_reported_without_its_content_if_a_client_may_read_it() {
    let file = Existing::Foreign(br#"{"default_config": "secret"}"#.to_vec());
    let found = settings(1).problem_with(&file, Path::new("file"), true).expect("it is malformed");
    assert_eq!(found.cause, "cannot check the fee recipients in file: invalid JSON at line 1, column 27");
    assert_eq!(settings(1).problem_with(&file, Path::new("file"), false), None);
}
