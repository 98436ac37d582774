//! A mistake stops a starting node, but not the commands that its operator then needs.

use super::last_start::A;
use super::*;

const STARTS: [&str; 3] = ["up", "run", "config check"];

#[test]
fn a_node_does_not_start_with_an_unreadable_file_or_an_invalid_value() {
    for (line, part) in [
        ("nickname = anna", "not valid TOML: line 3"),
        ("[node]\nnickname = \"anna\"", "must be a value or a list"),
        ("record-minutes = \"all\"", "invalid"),
        ("confine = \"sure\"", "invalid"),
        ("p2p-udp-address = \"node0\"", "invalid"),
        ("vc-tls-cert-file = \"a\\u0000\"", "NUL"),
        ("vc-tls-cert-file = \"a\"\nvc-tls-key-file = \"b\"\nvc-tls-client-ca-file = \"\"", "is empty"),
    ] {
        let (place, data_dir) = directory(&[(names::CONFIGURATION, &of_up(".charon", line))]);
        for word in [data_dir, config_file(&place)] {
            for command in STARTS {
                let (_, error) = resolved(command, &[&word, A]);
                assert!(error.contains(part), "{command} {line}: {error}");
            }
            for command in ["status", "exit list --beacon-node=http://a", "backup"] {
                let (settings, error) = resolved(command, &[&word]);
                assert_eq!(
                    (error.as_str(), settings.path("lock-file")),
                    ("", Some(place.path().join(names::LOCK)))
                );
            }
        }
    }
}

#[test]
fn a_link_to_a_missing_file_is_unreadable() {
    for name in [names::CONFIGURATION, names::LAST_START] {
        let (place, data_dir) = directory(&[]);
        std::os::unix::fs::symlink("unmounted/file", place.path().join(name)).expect("linked");

        assert!(resolved("run", &[&data_dir]).1.contains("cannot read config file"), "{name}");
        assert_eq!(resolved("status", &[&data_dir]).1, "");
        // The saved settings do not matter to a start that names its beacon node.
        assert_eq!(resolved("run", &[&data_dir, A]).1.is_empty(), name == names::LAST_START);
    }
}

#[test]
fn harmless_values_unknown_keys_and_addresses_of_peers_stop_no_node() {
    for line in [
        "builder-apy = true",
        "heartbeat = \"soon:\"",
        "p2p-peers = [\"1=\\u0000\"]",
        "p2p-relays = [\"::\"]",
    ] {
        let (place, data_dir) = directory(&[(names::CONFIGURATION, &of_up(".charon", line))]);
        for word in [data_dir, config_file(&place)] {
            let (settings, error) = resolved("run", &[&word, A]);
            assert!(error.is_empty() && !settings.warnings.is_empty(), "{line}: {error}");
        }
    }
    assert!(with_file("run", "builder-apy = true").1.contains("unknown flag"));
}

#[test]
fn other_commands_keep_the_intact_lines() {
    let intact = "monitoring-address = \"127.0.0.1:9\"\nbeacon-node-endpoints = [\n  \"http://a\",\n]\n";
    for text in [format!("nickname = anna\n{intact}"), format!("{intact}notify = [\n")] {
        let (_place, data_dir) = directory(&[(names::CONFIGURATION, &text)]);
        for (settings, error) in [resolved("status", &[&data_dir]), with_file("status", &text)] {
            assert_eq!((error.as_str(), settings.text("monitoring-address")), ("", Some("127.0.0.1:9")));
            assert!(warns(&settings, "not valid TOML"));
        }
        assert_eq!(resolved("exit list", &[&data_dir]).0.text("beacon-node-endpoints"), Some("http://a"));
    }

    let text = "beacon-node-endpoints = http://a\nbeacon-node-headers = \"Key=secret\"";
    let (_place, data_dir) = directory(&[(names::CONFIGURATION, text)]);
    assert!(
        resolved("exit list", &[&data_dir, "--beacon-node=http://b"]).0.get("beacon-node-headers").is_none()
    );
}

#[test]
fn no_command_skips_a_line_that_changes_what_it_does() {
    for (command, line) in [
        ("exit sign", "output-dir = exits"),
        ("exit sign", "output-dri = \"exits\""),
        ("backup", "data-dir = /srv/node"),
        ("create cluster", "nickname = anna"),
    ] {
        let (_, error) = with_file(command, line);
        assert!(error.contains("not valid TOML") || error.contains("unknown flag"), "{line}: {error}");
    }
}

#[test]
fn an_empty_client_ca_is_no_error_without_tls() {
    assert_eq!(with_file("run --beacon-node=http://a", "vc-tls-client-ca-file = \"\"").1, "");
}
