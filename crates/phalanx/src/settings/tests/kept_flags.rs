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
