//! What holds for every command and every flag. The tests walk the command line's definition, so they cover new ones too.

mod broken_files;
mod last_start;
mod location;
mod migration;
mod unused;

use std::fs;

use store::names;
use tempfile::TempDir;

use super::*;

/// All commands, each with its full name.
pub(super) fn commands() -> Vec<(String, Command)> {
    fn below(outer: &Command, path: &str) -> Vec<(String, Command)> {
        if !outer.has_subcommands() {
            return vec![(path.trim_start().to_owned(), outer.clone())];
        }
        outer
            .get_subcommands()
            .flat_map(|inner| below(inner, &format!("{path} {}", inner.get_name())))
            .collect()
    }
    below(&Arguments::command(), "")
}

fn flags(is_wanted: impl Fn(&Arg) -> bool) -> Vec<(String, String, Arg)> {
    let mut found = Vec::new();
    for (name, command) in commands() {
        let wanted = command.get_arguments().filter(|flag| is_wanted(flag));
        found.extend(
            wanted.filter_map(|flag| Some((name.clone(), flag.get_long()?.to_owned(), flag.clone()))),
        );
    }
    assert!(found.len() > 10);
    found
}

/// The settings, also if the command lacks other arguments, and the error.
fn resolved(command: &str, words: &[&str]) -> (Settings, String) {
    let mut settings = Settings::new();
    let words = ["phalanx"].into_iter().chain(command.split(' ')).chain(words.iter().copied());
    let error = settings.resolve(words.map(Into::into).collect()).err();
    (settings, error.map(|error| error.to_string()).unwrap_or_default())
}

fn with_file(command: &str, text: &str) -> (Settings, String) {
    let file = tempfile::NamedTempFile::new().expect("a file");
    fs::write(file.path(), text).expect("written");
    resolved(command, &["--config-file", &file.path().display().to_string()])
}

fn warns(settings: &Settings, part: &str) -> bool {
    settings.warnings.iter().any(|warning| warning.contains(part))
}

/// A node's directory with these files, and the flag that names it.
fn directory(files: &[(&str, &str)]) -> (TempDir, String) {
    let place = tempfile::tempdir().expect("a directory");
    for (name, text) in files.iter().chain(&[(names::LOCK, "")]) {
        fs::write(place.path().join(name), text).expect("written");
    }
    let flag = format!("--data-dir={}", place.path().display());
    (place, flag)
}

#[test]
#[ignore = "takes over five seconds"]
fn a_key_of_a_commands_flag_counts_or_is_named() {
    // These read no file. The first may be typed beside a real node, and the second by somebody who has none.
    let without_file = ["rehearsal start", "keys new-recipient"];
    for (command, name, _) in
        flags(|_| true).into_iter().filter(|(command, ..)| !without_file.contains(&&**command))
    {
        let (settings, error) = with_file(&command, &format!("{name} = \"1\""));
        assert!(
            settings.given(&name).is_some() || warns(&settings, &name) || error.contains(&name),
            "{command} {name}: {error}"
        );
    }
}

#[test]
fn a_node_names_every_key_of_other_commands() {
    let all: std::collections::BTreeSet<String> =
        flags(|_| true).into_iter().map(|(_, name, _)| name).collect();
    for command in ["run", "up", "check", "config check"] {
        // Without a node, `check` examines the one that `up` would make, so the keys of `up` are in effect.
        let (own, _) = resolved(if command == "check" { "up" } else { command }, &[]);
        let foreign: Vec<&String> = all.iter().filter(|name| own.flag(name).is_none()).collect();
        let (settings, _) =
            with_file(command, &foreign.iter().map(|name| format!("{name} = 1\n")).collect::<String>());
        for name in foreign {
            assert!(warns(&settings, &format!("{name} in ")), "{command} {name}");
        }
    }
}

#[test]
#[ignore = "takes over five seconds"]
fn a_word_after_any_switch_is_its_value() {
    for (command, name, _) in flags(Arg::is_require_equals_set) {
        for (words, meant) in [(&["false"][..], "false"), (&["Off"], "Off"), (&[], "true")] {
            let (settings, _) = resolved(&command, &[&[format!("--{name}").as_str()], words].concat());
            assert_eq!(
                (settings.text(&name), settings.other_words.len()),
                (Some(meant), 0),
                "{command} {name}"
            );
        }
    }
}

#[test]
#[ignore = "takes over five seconds"]
fn no_empty_value_passes_in_silence() {
    for (command, name, _) in flags(|flag| flag.get_env().is_some() && flag.get_long() != Some("output-dir"))
    {
        let (settings, error) = resolved(&command, &[&format!("--{name}=")]);
        let is_named =
            warns(&settings, &format!("--{name} is empty")) || error.contains(&format!("--{name} is empty"));
        if name == "validator-keys-dir" && !error.contains("is empty") {
            assert!(!is_named, "the manual tells {command} so that another program signs");
        } else {
            assert!(is_named || settings.text(&name) == Some(""), "{command} {name}");
        }
        let (settings, _) = with_file(&command, &format!("{name} = \"null\""));
        assert!(settings.given(&name).is_none() && warns(&settings, "is empty"), "{command} {name}");
    }
    assert!(
        resolved("exit sign", &["--all", "--output-dir="]).1.contains("is empty"),
        "the exit would be sent"
    );
}

#[test]
fn a_spelling_that_one_command_takes_is_taken_by_all() {
    let all = flags(|_| true);
    for (command, ..) in all.iter().filter(|(_, name, _)| name == "network") {
        assert_eq!(resolved(command, &["--network=Hoodi"]).0.text("network"), Some("hoodi"));
    }
    for command in ["up", "create cluster", "create dkg", "edit add-validators", "suggest validators"] {
        let (settings, _) = resolved(command, &[]);
        for name in ["withdrawal-addresses", "fee-recipient-addresses"] {
            assert!(settings.flag(name).is_some(), "{command} {name}");
        }
    }
}

#[test]
fn a_setting_without_effect_or_reason_is_named() {
    let (_place, data_dir) = directory(&[(names::LAST_START, "of-a-later-release = \"1\"")]);
    for (command, words, part) in [
        ("up", "--p2p-external-ip=2001:db8::7 --p2p-tcp-address=10.0.0.1:3610", "add [::]:3610"),
        ("relay", "--p2p-external-hostname=[2001:db8::7]:1 --p2p-tcp-address=10.0.0.1:3610", "add [::]:3610"),
        ("dkg", "--p2p-external-ip=192.0.2.1 --p2p-tcp-address=[fd00::1]:7", "add 0.0.0.0:7"),
        ("run", "--p2p-external-ip=192.0.2.1 --p2p-tcp-address=localhost:7", "add 0.0.0.0:7"),
        ("run", "--p2p-external-hostname=a.example", "add --p2p-tcp-address"),
        ("run", "--no-validator-api --vc-tls-cert-file=a", "no effect with"),
        ("run", "--no-validator-api --validator-api-address=:9", "no effect with"),
        ("run", "--testnet-chain-id=5", "without --testnet-fork-version"),
        ("run", "--web3signer-cert-file=a", "without --web3signer-url"),
        ("run", &data_dir, "this version does not support --of-a-later-release"),
        ("run", "--builder-boost-factor=1", "the unit is percent"),
        ("run", "--execution-client-rpc-endpoint=ws://a:8546", "is ignored"),
        ("suggest new-shares", "--valid-for=1m", "looks wrong"),
        ("up", "--invitation-validity=3650d", "looks wrong"),
    ] {
        assert!(
            warns(&resolved(command, &words.split(' ').collect::<Vec<_>>()).0, part),
            "{command} {words}"
        );
    }
    let both = ["--p2p-external-ip=2001:db8::7", "--p2p-tcp-address=:7"];
    assert!(!warns(&resolved("up", &both).0, "not listening"));
}

/// The format of the file, which later releases have to read.
const LAST_START: &str = include_str!("../../tests/samples/last-start.toml");

#[test]
fn every_command_of_a_node_knows_its_last_start() {
    let (place, data_dir) = directory(&[]);
    let ledger = format!("--slashing-ledger-file={}/ledger", place.path().display());
    let words = "--beacon-node http://a --beacon-node http://b --beacon-node-headers Key=secret --monitoring-address 127.0.0.1:1 \
                 --overrides-file /volume/overrides.json --p2p-tcp-address 127.0.0.1:2 --web3signer-url http://signer --trust-ledger";
    resolved("run", &words.split(' ').chain([data_dir.as_str(), &ledger]).collect::<Vec<_>>()).0.save();
    let written = fs::read_to_string(place.path().join(names::LAST_START)).expect("written");
    assert_eq!(written, LAST_START);

    // These run where no node is, or not yet.
    let without_node = [
        "create",
        "dkg",
        "relay",
        "combine",
        "restore",
        "devnet",
        "fleet",
        "rehearsal",
        "version",
        "completions",
        "manual",
    ];
    let of_other_files = ["cluster sign", "cluster typed-data", "cluster merge", "keys new-recipient"];
    for (command, _) in commands() {
        if command.split(' ').next().is_some_and(|first| without_node.contains(&first))
            || of_other_files.contains(&&*command)
        {
            continue;
        }
        let (settings, _) = resolved(&command, &[&data_dir]);
        assert_eq!(settings.path("lock-file"), Some(place.path().join(names::LOCK)), "{command}");
        assert_eq!(settings.path("slashing-ledger-file"), Some(place.path().join("ledger")), "{command}");
        for name in [
            "beacon-node-endpoints",
            "beacon-node-headers",
            "monitoring-address",
            "overrides-file",
            "web3signer-url",
        ] {
            assert_eq!(settings.given(name).is_some(), settings.flag(name).is_some(), "{command} {name}");
        }
        assert_eq!(
            settings.given("p2p-tcp-address").is_some(),
            settings.describes_node(),
            "{command}: the node has that port"
        );
        assert!(settings.get("trust-ledger").is_none(), "{command}");
    }
}

#[test]
fn another_beacon_node_gets_no_saved_header_and_a_start_with_one_nothing_that_run_has_saved() {
    let (_place, data_dir) = directory(&[(names::LAST_START, LAST_START)]);
    let has = |command, nodes: &str, name| {
        resolved(command, &[&data_dir, "--beacon-node", nodes]).0.get(name).is_some()
    };
    assert!(has("exit list", "http://a,http://b", "beacon-node-headers"));
    assert!(
        !has("exit list", "http://c", "beacon-node-headers")
            && has("exit list", "http://c", "overrides-file")
    );
    assert!(!has("up", "http://a,http://b", "web3signer-url") && !has("run", "http://c", "overrides-file"));
}

#[test]
fn for_run_a_beacon_node_in_a_file_drops_the_flags_of_the_last_start_with_a_warning() {
    let file = "beacon-node-endpoints = \"http://a\"\nmonitoring-address = \"127.0.0.1:9\"";
    let (_place, data_dir) = directory(&[(names::LAST_START, LAST_START), (names::CONFIGURATION, file)]);
    let dropped = [
        "beacon-node-headers",
        "overrides-file",
        "p2p-tcp-address",
        "slashing-ledger-file",
        "web3signer-url",
    ];
    for command in ["run", "config check"] {
        let settings = resolved(command, &[&data_dir]).0;
        for name in dropped {
            assert!(
                warns(&settings, &format!("not reusing --{name} from the last start")),
                "{command} {name}"
            );
        }
        assert!(!warns(&settings, "secret"), "{command}: {:?}", settings.warnings);
    }
    assert!(!warns(&resolved("check", &[&data_dir]).0, "not reusing"));
    resolved("up", &[&data_dir]).0.save();
    assert!(!warns(&resolved("up", &[&data_dir]).0, "not reusing"), "defaults are not dropped");
}

#[test]
fn a_default_of_a_package_yields_to_what_was_typed_and_pins_nothing() {
    let (place, data_dir) = directory(&[(names::KEYSTORES, "")]);
    let package = place.path().join("package.toml");
    let start = |text: &str, words: &[&str]| {
        fs::write(&package, text).expect("written");
        let (settings, error) =
            resolved("up", &[&[&data_dir, "--config-file", &*package.to_string_lossy()], words].concat());
        assert!(error.is_empty() && !warns(&settings, "not reusing"), "{error} {:?}", settings.warnings);
        settings.save();
        ["beacon-node-endpoints", "nickname"].map(|name| settings.text(name).unwrap_or("-")).join(" ")
    };
    let default = |url| format!("default-beacon-node-endpoints = \"{url}\"\n");
    assert_eq!(start(&(default("http://a") + "nickname = \"anna\""), &[]), "http://a anna");
    assert_eq!(start(&default("http://b"), &[]), "http://b -");
    assert_eq!(
        start(&default("http://b"), &["--beacon-node=http://typed", "--nickname=bob"]),
        "http://typed bob"
    );
    for _ in 0..2 {
        assert_eq!(start(&default("http://b"), &[]), "http://typed bob");
    }
    let (run, _) = resolved("run", &[&data_dir, "--config-file", &package.to_string_lossy()]);
    assert_eq!((run.text("nickname"), run.text("validator-keys-dir")), (Some("bob"), None));
}

#[test]
fn limits_on_bids_hold_whatever_switches_bids_on() {
    for switch in ["", "builder-api = false", "builder-api = true"] {
        let text = format!("builder-min-bid = 10000000\nbuilder-boost-factor = 90\n{switch}");
        let (_place, data_dir) = directory(&[(names::CONFIGURATION, &text)]);
        let (settings, error) = resolved("run", &[&data_dir, "--beacon-node=http://a"]);
        assert_eq!(error, "");
        assert_eq!(settings.text("builder-min-bid"), Some("10000000"));
        assert_eq!(settings.text("builder-boost-factor"), Some("90"));
        assert!(!warns(&settings, "builder"), "{:?}", settings.warnings);
    }
}

#[test]
fn a_builders_address_that_a_suggestion_refuses_gets_the_same_words_as_a_setting() {
    let with = |address: &str| resolved("run", &[&format!("--builder-urls={address}")]).0;
    for address in [
        "http://127.0.0.1:18550",
        "http://127.0.0.2:18550#",
        "http://localhost:18550",
        "http://[::1]:18550",
        "https://0xab@relay.example",
        "https://relay.example#trust=1",
        "https://a.example/https://b.example",
    ] {
        let rejection = crate::arguments::values::NamedBuilder::parse(address).expect_err(address);
        assert!(warns(&with(address), &rejection), "{address}");
    }
    assert!(!warns(&with("http://127.0.0.1:18550#relay.example,https://b.example"), "builder"));
}

#[test]
fn the_file_of_up_means_its_own_directory() {
    let text = "# Made by `phalanx up`. `phalanx run --config-file` takes it too.\nlock-file = \".charon/cluster-lock.json\"\n\
                private-key-file = \".charon/charon-enr-private-key\"\nvalidator-keys-dir = \".charon/validator_keys\"\n\
                builder-apy = true\nbuilder-min-bid = 10000000\nfull-blocks = true\n";
    let (place, data_dir) = directory(&[(names::CONFIGURATION, text), (names::KEYSTORES, "")]);
    for (command, word) in [("up", &data_dir), ("run", &data_dir)] {
        let (settings, error) = resolved(command, &[word, "--beacon-node=http://a"]);
        assert_eq!((error.as_str(), settings.text("full-blocks")), ("", Some("true")));
        assert_eq!(
            settings.path("validator-keys-dir"),
            Some(place.path().join(names::KEYSTORES)),
            "{command} {word}"
        );
        assert!(warns(&settings, "builder-apy"));
    }
    let lock = format!("--lock-file={}", place.path().join(names::LOCK).display());
    assert!(
        resolved("run", &[&lock]).0.get("validator-keys-dir").is_none(),
        "a validator client signs, as before"
    );
}

/// The file of `phalanx up` with paths into this directory, and further lines.
fn of_up(place: &str, more: &str) -> String {
    format!(
        "lock-file = \"{place}/cluster-lock.json\"\nvalidator-keys-dir = \"{place}/validator_keys\"\n{more}"
    )
}

fn config_file(place: &TempDir) -> String {
    format!("--config-file={}", place.path().join(names::CONFIGURATION).display())
}

#[test]
#[ignore = "takes over five seconds"]
fn no_list_loses_an_empty_item_in_silence() {
    for (command, name, _) in
        flags(|flag| flag.get_value_delimiter().is_some() && flag.get_num_args().is_none())
    {
        let (settings, _) = resolved(&command, &[&format!("--{name}=1,")]);
        let is_left_out = settings.is_of_run(&name) && warns(&settings, "ignoring an empty item");
        assert!(is_left_out || settings.text(&name) == Some("1,"), "{command} {name}");
    }
}

#[test]
fn a_ceremony_takes_the_peers_from_a_named_file_of_up() {
    let (place, _) = directory(&[(names::CONFIGURATION, &of_up(".charon", "p2p-peers = \"1=a:1\""))]);
    for (command, name, _) in flags(|_| true).into_iter().filter(|(_, name, _)| name == "p2p-peers") {
        assert_eq!(resolved(&command, &[&config_file(&place)]).0.text(&name), Some("1=a:1"), "{command}");
    }
}

#[test]
fn run_takes_the_keystores_only_if_it_is_pointed_at_the_directory() {
    let (place, data_dir) = directory(&[(names::CONFIGURATION, &of_up(".charon", ""))]);
    let shown = place.path().display();
    let signs = |settings: Settings| settings.get("validator-keys-dir").is_some();
    assert!(signs(resolved("run", &[&data_dir]).0));
    assert!(!signs(resolved("run", &[&data_dir, "--validator-keys-dir="]).0));
    for named in [shown.to_string(), "/nowhere".to_owned()] {
        assert!(!signs(
            with_file("run", &format!("data-dir = \"{named}\"\nlock-file = \"{shown}/{}\"", names::LOCK)).0
        ));
    }
}

#[test]
fn what_was_written_for_some_beacon_nodes_does_not_go_to_others_in_silence() {
    let text = "beacon-node-endpoints = [\"http://a\"]\nbeacon-node-headers = \"Key=secret\"\nbeacon-node-quorum = 1\n\
                beacon-node-clients = \"teku\"\nspare-beacon-node-endpoints = \"http://s\"\n";
    let (place, data_dir) = directory(&[(names::CONFIGURATION, text)]);
    let all =
        ["beacon-node-headers", "spare-beacon-node-endpoints", "beacon-node-quorum", "beacon-node-clients"];
    for (source, word, kept) in [
        (&data_dir, "--beacon-node=http://a", 4),
        (&data_dir, "--beacon-node=http://b", 0),
        (&data_dir, "--fallback-beacon-node-endpoints=http://b", 2),
        (&config_file(&place), "--beacon-node=http://b", 0),
    ] {
        let (settings, _) = resolved("run", &[source, word]);
        for (position, name) in all.iter().enumerate() {
            assert_eq!(settings.get(name).is_some(), position < kept, "{word} {name}");
            assert!(position < kept || warns(&settings, name), "{word} {name}");
        }
    }
}

#[test]
fn the_last_start_keeps_headers_and_empty_positions_and_no_pipe() {
    let (_place, data_dir) = directory(&[(names::CONFIGURATION, "beacon-node-endpoints = \"http://a\"")]);
    let words = [
        "--beacon-node-headers=Key=secret",
        "--beacon-node-clients=teku,,+besu",
        "--validator-keys-password-file=/dev/stdin",
    ];
    resolved("run", &[&[data_dir.as_str()], &words[..]].concat()).0.save();
    let (settings, _) = resolved("check", &[&data_dir]);
    assert_eq!(settings.text("beacon-node-headers"), Some("Key=secret"));
    assert_eq!(settings.text("beacon-node-clients"), Some("teku,,+besu"));
    assert!(resolved("keys encrypt", &[&data_dir]).0.get("validator-keys-password-file").is_none());
}

#[test]
#[ignore = "takes over five seconds"]
fn the_short_help_of_every_command_fits_a_screen_and_has_an_example() {
    let mut names: Vec<String> = commands().into_iter().map(|(name, _)| name).collect();
    names.extend(Arguments::command().get_subcommands().map(|group| group.get_name().to_owned()));
    for name in names.iter().map(String::as_str).chain(["-h"]) {
        let (_, help) = resolved(name, &["-h"]);
        let lines: usize = help.lines().map(|line| line.chars().count().div_ceil(80).max(1)).sum();
        let example = format!("Example:\n  phalanx {}", name.trim_start_matches("-h"));
        assert!(lines <= 40 && help.contains(&example), "{name} has {lines} lines:\n{help}");
    }
    for (command, name, _) in
        flags(|flag| flag.get_long() == Some("lock-file") || flag.get_long() == Some("log-level"))
    {
        assert!(resolved(&command, &["--help"]).1.contains(&format!("--{name} ")), "{command}");
    }
}

#[test]
fn unknown_and_invalid_lines_are_mistakes_and_overridden_ones_are_named() {
    let file =
        "notifiy = \"http://n/\"\nheartbeat = \"soon:\"\nnickname = \"anna\"\nfeature-set = \"stable\"";
    let (_place, data_dir) = directory(&[(names::CONFIGURATION, file)]);
    for command in ["up", "run", "config check"] {
        let (settings, error) = resolved(command, &[&data_dir, "--beacon-node=http://a", "--nickname=bob"]);
        assert!(error.is_empty(), "{command} goes on: {error}");
        let keys: Vec<_> = settings.mistakes.iter().filter_map(|mistake| mistake.split(' ').next()).collect();
        assert_eq!(keys, ["notifiy", "heartbeat"]);
        assert_eq!(warns(&settings, "is overridden by --nickname"), command == "config check");
    }
}

#[test]
fn deposits_that_may_be_one_number_are_named() {
    let said = |amounts| resolved("create cluster", &["--deposit-amounts", amounts]).0;
    assert!(warns(&said("1,500"), "is interpreted as 2 deposits: 1 ETH, 500 ETH"));
    assert!(!warns(&said("1,32"), "is interpreted as") && !warns(&said("500"), "is interpreted as"));
}
