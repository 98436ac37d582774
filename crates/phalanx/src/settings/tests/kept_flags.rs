//! Which flags of its last start `phalanx up` keeps.

use super::*;

#[test]
fn a_flag_of_up_changes_its_setting_and_keeps_the_others_until_they_are_dropped() {
    let (place, data_dir) = directory(&[(names::KEYSTORES, "")]);
    let start = |command, words: &[&str]| {
        let (settings, error) = resolved(command, &[&[data_dir.as_str()], words].concat());
        assert!(error.is_empty(), "{error}");
        settings.save();
        settings
    };
    let first = [
        "--beacon-node=http://a",
        "--notify=http://n/",
        "--no-validator-api",
        "--beacon-node-headers=key=secret",
    ];
    start("up", &first);

    for _ in 0..2 {
        let second = start("up", &["--beacon-node=http://a,http://b"]);
        assert_eq!((second.text("notify"), second.text("beacon-node-headers")), (Some("http://n/"), None));
        let kept = second.kept_flags(place.path()).expect("it says what it keeps");
        assert!(
            kept.contains("keeps --no-validator-api, --notify from") && kept.contains("--notify="),
            "{kept}"
        );
    }
    let checked = resolved("config check", &[&data_dir, "--beacon-node=http://c"]).0;
    assert_eq!(checked.text("notify"), Some("http://n/"));

    let opposite = start("up", &["--beacon-node=http://a", "--validator-api-address=127.0.0.1:9"]);
    assert_eq!(opposite.text("no-validator-api"), None);
    start("up", &["--beacon-node=http://a", "--notify="]);
    assert_eq!(start("up", &["--beacon-node=http://a"]).text("notify"), None);

    start("up", &first);
    assert_eq!(start("run", &["--beacon-node=http://a"]).text("notify"), None);
}

#[test]
fn a_kept_flag_sends_no_secret_elsewhere_and_opens_nothing() {
    let second_start = |first: &[&str], second: &[&str], own_file: &str| {
        let (place, data_dir) = directory(&[(names::CONFIGURATION, own_file)]);
        let file = place.path().join("pem");
        fs::write(&file, "").expect("written");
        let first: Vec<String> =
            first.iter().map(|word| word.replace("FILE", &file.to_string_lossy())).collect();
        let mut words = vec![data_dir.as_str(), "--beacon-node=http://a"];
        resolved("up", &words.iter().copied().chain(first.iter().map(String::as_str)).collect::<Vec<_>>())
            .0
            .save();

        fs::remove_file(&file).expect("removed");
        words.extend(second);
        let (settings, error) = resolved("up", &words);
        assert!(error.is_empty(), "{error}");
        settings
    };
    let (headers, fallback) =
        ("--beacon-node-headers=key=secret", "--fallback-beacon-node-endpoints=http://f");
    assert!(second_start(&[headers], &[fallback], "").get("beacon-node-headers").is_none());
    assert!(second_start(&[fallback], &[headers], "").get("fallback-beacon-node-endpoints").is_none());
    assert!(second_start(&[fallback, headers], &[], "").get("beacon-node-headers").is_some());

    let own_address = "validator-api-address = \"127.0.0.1:9\"";
    assert!(second_start(&["--no-validator-api"], &[], own_address).get("no-validator-api").is_some());
    let tls = ["--validator-api-address=0.0.0.0:9", "--vc-tls-cert-file=FILE", "--vc-tls-key-file=FILE"];
    assert!(second_start(&tls, &[], "").get("validator-api-address").is_none());
}

#[test]
fn of_a_start_by_an_earlier_release_up_keeps_all_flags_but_the_signer() {
    let last = "# Started by `phalanx up`.\nfrom-files = []\nbeacon-node-endpoints = \"http://a\"\nnotify = \"http://n/\"\n\
                web3signer-url = \"http://s\"\n";
    let (_place, data_dir) = directory(&[(names::LAST_START, last)]);
    let settings = resolved("up", &[&data_dir, "--beacon-node=http://b"]).0;
    assert_eq!((settings.text("notify"), settings.text("web3signer-url")), (Some("http://n/"), None));
}

/// The settings of `up` with a beacon node, after a last start with these lines.
fn after(lines: &str, own_file: &str) -> Settings {
    let last = format!("# Started by `phalanx up`.\n{lines}\nbeacon-node-endpoints = \"http://a\"\n");
    let (_place, data_dir) = directory(&[(names::CONFIGURATION, own_file), (names::LAST_START, &last)]);
    resolved("up", &[&data_dir, "--beacon-node=http://a"]).0
}

#[test]
fn a_shortcut_a_former_machines_address_and_a_possible_variable_are_dropped_with_a_warning() {
    for (lines, name) in [
        ("# From flags: confine\nconfine = \"false\"", "confine"),
        ("# From flags: doppelganger-epochs\ndoppelganger-epochs = \"0\"", "doppelganger-epochs"),
        (
            "# Restored from a backup.\n# From flags: p2p-external-ip\np2p-external-ip = \"10.9.9.9\"",
            "p2p-external-ip",
        ),
        ("builder-api = \"true\"", "builder-api"),
        ("web3signer-url = \"http://s\"", "web3signer-url"),
    ] {
        let settings = after(lines, "");
        assert!(settings.given(name).is_none(), "{name}");
        assert!(warns(&settings, &format!("--{name} of the last start is not kept")), "{name}");
    }

    let longer_check = after("# From flags: doppelganger-epochs\ndoppelganger-epochs = \"4\"", "");
    assert_eq!(longer_check.text("doppelganger-epochs"), Some("4"));
}

#[test]
fn the_headers_are_kept_until_the_nodes_file_names_another_beacon_node_however_old_that_file_is() {
    let fallback = |host| format!("fallback-beacon-node-endpoints = \"http://{host}\"\n");
    let (place, data_dir) = directory(&[(names::CONFIGURATION, &fallback("f"))]);
    resolved("up", &[&data_dir, "--beacon-node=http://a", "--beacon-node-headers=key=secret"]).0.save();
    let saved = fs::read_to_string(place.path().join(names::LAST_START)).expect("it is saved");
    assert!(saved.contains(&format!("\n# In phalanx.toml: {}", fallback("f"))), "{saved}");

    let own_file = place.path().join(names::CONFIGURATION);
    let start_with = |text: String| {
        fs::write(&own_file, text).expect("written");
        fs::File::open(&own_file)
            .and_then(|file| file.set_modified(std::time::UNIX_EPOCH))
            .expect("its time is set");
        resolved("up", &[&data_dir, "--beacon-node=http://a"]).0
    };
    assert!(start_with(fallback("f") + "log-level = \"debug\"").get("beacon-node-headers").is_some());
    assert!(start_with(fallback("other")).get("beacon-node-headers").is_none());
    assert!(start_with(String::new()).get("fallback-beacon-node-endpoints").is_none());
}

#[test]
fn an_unusable_builder_in_the_nodes_file_does_not_stop_the_start() {
    let settings = after("", "builder-urls = [\"https://a.example#x%y\"]");
    assert!(settings.given("builder-urls").is_none() && warns(&settings, "is not used"));
}
