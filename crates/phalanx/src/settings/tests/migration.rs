//! The migration of the flags that 0.7.0 kept, and of the marked lines that 0.8.0 made from them.

use std::os::unix::fs::PermissionsExt;

use super::last_start::{A, Node, is_dropped};
use super::*;
use crate::settings::beacon_nodes::{ENDPOINTS, HEADERS};

const B: &str = "--beacon-node=http://b";
const FALLBACKS: &str = "fallback-beacon-node-endpoints";
const QUORUM: &str = "beacon-node-quorum";

/// Written by 0.7.0 for a node with two beacon nodes.
const OF_0_7: &str = r#"# Written at each start of the node, for the other commands. Your own settings belong into phalanx.toml.
# Started by `phalanx up`.
# From flags: beacon-node-endpoints beacon-node-quorum confine graffiti nickname notify slashing-ledger-file
from-files = []
beacon-node-endpoints = "http://a,http://b"
beacon-node-quorum = "2"
confine = "false"
graffiti = "say \"hi\""
nickname = "anna"
notify = "http://n/secret"
p2p-tcp-address = "0.0.0.0:3610"
private-key-file = "./charon-enr-private-key"
slashing-ledger-file = "./ledger"
"#;

const SERVICE: [&str; 2] = ["--beacon-node=http://a,http://b", "--nickname=anna"];

const MOVED: &str = r#"# Flags that Phalanx 0.7.0 kept from earlier starts. Delete a line to turn its setting off.
beacon-node-quorum = "2"
graffiti = "say \"hi\""
slashing-ledger-file = "./ledger"
"#;

/// The files that 0.8.0 wrote at its first start with beacon node `a`, for flags that 0.7.0 had kept.
const MARKED: &str = include_str!("../../../tests/samples/5988985f-marked/phalanx.toml");
const OF_0_8: &str = include_str!("../../../tests/samples/5988985f-marked/last-start.toml");

/// The marked lines that depend on other settings, and one that does not.
const IN_EFFECT: [&str; 6] =
    [HEADERS, FALLBACKS, QUORUM, "no-validator-api", "require-confinement", "graffiti"];

impl Node {
    /// A node that 0.7.0 started with beacon node `a` and these flags.
    fn of_0_7(flags: &[(&str, &str)], comments: &str, own_file: &str) -> Node {
        let names = Vec::from_iter(flags.iter().map(|(name, _)| *name)).join(" ");
        let lines: String = flags.iter().map(|(name, value)| format!("{name} = \"{value}\"\n")).collect();
        let last = format!(
            "# Started by `phalanx up`.\n# From flags: {names}\n{comments}\nbeacon-node-endpoints = \"http://a\"\n{lines}"
        );
        Node::with(&[(names::LAST_START, &last), (names::CONFIGURATION, own_file)])
    }

    fn of_0_8() -> Node {
        Node::with(&[(names::CONFIGURATION, MARKED), (names::LAST_START, OF_0_8)])
    }

    fn edit(&self, from: &str, to: &str) {
        assert!(self.own_text().contains(from));
        fs::write(self.own_file(), self.own_text().replace(from, to)).expect("written");
    }

    fn is_outdated(&self, settings: &Settings, name: &str) -> bool {
        settings.given(name).is_none()
            && warns(settings, &format!("{name} in {} is ignored", self.own_file().display()))
    }

    fn file(&self, name: &str) -> PathBuf {
        self.place.path().join(name)
    }

    fn set_mode(&self, mode: u32) {
        fs::set_permissions(self.own_file(), fs::Permissions::from_mode(mode)).expect("set");
    }
}

fn missing(settings: &Settings) -> Vec<&'static str> {
    IN_EFFECT.into_iter().filter(|name| settings.given(name).is_none()).collect()
}

#[test]
fn marked_lines_give_the_settings_that_0_8_gave_and_keep_them_once_they_are_ordinary() {
    for (words, ignored) in [
        (&[A][..], &[][..]),
        (&[], &[]),
        (&[B], &[HEADERS, QUORUM]),
        (&[A, "--fallback-beacon-node-endpoints=http://g"], &[HEADERS, QUORUM]),
        (&[A, "--fallback-beacon-node-endpoints="], &[FALLBACKS, QUORUM]),
        (&[A, "--beacon-node-headers=key=new"], &[FALLBACKS, QUORUM]),
        (&[A, "--validator-api-address=127.0.0.1:9"], &["no-validator-api"]),
        (&[A, "--confine=false"], &["require-confinement"]),
    ] {
        let node = Node::of_0_8();
        assert_eq!(missing(&node.resolve("config check", words)), ignored, "{words:?}");
        assert!(node.own_text() == MARKED && !node.file(names::VERSION).exists());

        for _ in 0..2 {
            assert_eq!(missing(&node.up(words)), ignored, "{words:?}");
            assert!(!node.own_text().contains("migrated") && node.file(names::VERSION).exists());
        }
        assert_eq!(missing(&node.up(&[A])), ignored, "an inactive line stays inactive: {words:?}");
    }
}

#[test]
fn a_crash_after_any_write_changes_nothing() {
    for before in
        [vec![(names::LAST_START, OF_0_7)], vec![(names::LAST_START, OF_0_8), (names::CONFIGURATION, MARKED)]]
    {
        let words: &[&str] = if before.len() == 1 { &SERVICE } else { &[A] };
        let finished = Node::with(&before);
        finished.up(words);
        let content = |node: &Node, name| fs::read_to_string(node.file(name)).expect("it is there");

        let order = [names::CONFIGURATION, names::LAST_START, names::VERSION];
        for writes in 1..=order.len() {
            let crashed = Node::with(&before);
            for name in &order[..writes] {
                fs::copy(finished.file(name), crashed.file(name)).expect("copied");
            }
            crashed.up(words);
            assert_eq!(order.map(|name| content(&crashed, name)), order.map(|name| content(&finished, name)));
        }
    }
}

#[test]
fn migrated_headers_stay_with_their_beacon_nodes_also_if_edited_named_or_read_only() {
    for (key, mode) in
        [("key=secret", 0o600), ("key=secret2", 0o600), ("key=secret", 0o400), ("key=secret2", 0o400)]
    {
        let node = Node::of_0_8();
        node.edit("key=secret", key);
        node.set_mode(mode);
        let named = format!("--config-file={}", node.own_file().display());

        for _ in 0..2 {
            for command in ["up", "run", "check", "exit list"] {
                assert!(node.is_outdated(&node.resolve(command, &[B, &named]), HEADERS), "{command}");
                assert_eq!(node.resolve(command, &[]).text(HEADERS), Some(key), "{command}");
            }
            assert_eq!(node.up(&[]).text(HEADERS), Some(key));
        }
        assert_eq!(node.file(names::VERSION).exists(), mode == 0o600);

        // The file's beacon node never outranks the saved one.
        for words in [&[B][..], &[], &[]] {
            let settings = node.up(words);
            assert_eq!((settings.text(ENDPOINTS), settings.text(HEADERS)), (Some("http://b"), None));
        }
        node.up(&[B, "--beacon-node-headers=key=new"]);
        assert_eq!(node.up(&[]).text(HEADERS), Some("key=new"));
    }
}

#[test]
fn a_migrated_fallback_gets_no_headers_that_are_meant_for_other_beacon_nodes() {
    let node = Node::of_0_8();
    node.up(&[A]);
    assert!(!node.own_text().lines().any(|line| line.starts_with(HEADERS)), "0.8.0 would send them anywhere");

    assert_eq!(node.up(&[B]).text(FALLBACKS), Some("http://f"));
    for words in [&[B, "--beacon-node-headers=key=new"][..], &[]] {
        assert!(node.is_outdated(&node.up(words), FALLBACKS), "{words:?}");
    }
}

#[test]
fn an_edit_during_the_start_is_kept_and_migrated_at_the_next() {
    let node = Node::of_0_8();
    let starting = node.resolve("up", &[A]);
    node.edit("graffiti", "nickname = \"late\"\ngraffiti");

    starting.save();
    assert!(node.own_text().contains("late") && !node.file(names::VERSION).exists());

    assert_eq!(node.up(&[A]).text("nickname"), Some("late"));
    assert!(node.file(names::VERSION).exists());
}

#[test]
fn a_marked_line_below_a_saved_value_does_not_rise_above_it() {
    let node = Node::of_0_8();
    fs::write(node.file(names::LAST_START), format!("{OF_0_8}no-validator-api = \"false\"\n"))
        .expect("written");
    for _ in 0..2 {
        assert_eq!(node.up(&[]).text("no-validator-api"), Some("false"));
    }
}

#[test]
fn comments_mean_nothing_in_a_migrated_directory() {
    let node = Node::with(&[(names::CONFIGURATION, MARKED), (names::VERSION, "1\n")]);
    assert_eq!(node.up(&["--confine=false"]).text("require-confinement"), Some("true"));
    assert_eq!(node.own_text(), MARKED);
}

#[test]
fn after_a_restore_only_a_plain_start_reuses_the_marked_addresses() {
    for is_plain in [false, true] {
        let (mut own, mut last_start) = (MARKED.to_owned(), OF_0_8.to_owned());
        assert_eq!(store::migrations::for_restore(&mut own.clone(), &mut String::new()), ["p2p-external-ip"]);
        assert_eq!(store::migrations::for_restore(&mut own, &mut last_start), [""; 0]);

        let node = Node::with(&[(names::CONFIGURATION, &own), (names::LAST_START, &last_start)]);
        let settings = node.up(if is_plain { &[] } else { &[A] });
        assert_eq!(settings.text("p2p-external-ip"), is_plain.then_some("10.9.9.9"));
        assert_eq!((is_dropped(&settings, "p2p-external-ip"), missing(&settings)), (!is_plain, vec![]));
        assert_eq!(node.up(&[B]).text(HEADERS), None);
    }
}

#[test]
fn flags_kept_by_0_7_move_into_the_nodes_file_once() {
    for own_file in [None, Some("# Mine\nlog-level = 'debug' # why")] {
        let mut files = vec![(names::LAST_START, OF_0_7)];
        files.extend(own_file.map(|text| (names::CONFIGURATION, text)));
        let node = Node::with(&files);
        let expected = own_file.map(|text| format!("{text}\n\n")).unwrap_or_default() + MOVED;

        assert_eq!(node.resolve("config check", &SERVICE).text(QUORUM), Some("2"));
        assert!(is_dropped(&node.resolve("up", &SERVICE), "confine"));
        for _ in 0..3 {
            let settings = node.up(&SERVICE);
            assert_eq!(settings.text("graffiti"), Some("say \"hi\""));
            assert_eq!(settings.text("notify"), Some("http://n/secret"));
            assert_eq!(settings.path("slashing-ledger-file"), Some(node.place.path().join("ledger")));
            assert_eq!(node.own_text(), expected);
        }
        assert_eq!(fs::metadata(node.own_file()).expect("written").permissions().mode() & 0o777, 0o600);
    }
}

#[test]
fn a_migrated_line_that_is_deleted_stays_deleted() {
    for words in [&SERVICE[..], &[]] {
        let node = Node::with(&[(names::LAST_START, OF_0_7)]);
        node.up(&SERVICE);
        fs::write(node.own_file(), "").expect("written");

        assert_eq!(node.up(words).text("beacon-node-quorum"), None);
        assert_eq!(node.own_text(), "");
    }
}

#[test]
fn flags_that_cannot_be_moved_stay_in_effect_until_they_can() {
    let node = Node::with(&[(names::LAST_START, OF_0_7), (names::CONFIGURATION, "")]);
    node.set_mode(0o444);

    node.up(&SERVICE);
    let saved = fs::read_to_string(node.place.path().join(names::LAST_START)).expect("saved");
    assert!(
        saved.contains(
            "\nunmigrated-flags = [\"beacon-node-quorum\", \"graffiti\", \"slashing-ledger-file\"]\n"
        )
    );

    let settings = node.up(&SERVICE[..1]);
    assert!(settings.given("graffiti").is_some() && is_dropped(&settings, "nickname"));
    assert_eq!(node.own_text(), "");

    node.set_mode(0o644);
    node.up(&SERVICE);
    assert_eq!(node.own_text(), MOVED);
}

#[test]
fn the_migration_changes_no_line_and_follows_no_link() {
    let flags = [(FALLBACKS, "http://f")];
    let text = "beacon-node = \"http://other\"\n";
    let conflicting = Node::of_0_7(&flags, "", text);

    let linked = Node::of_0_7(&flags, "", "");
    let shared = linked.place.path().join("shared.toml");
    fs::rename(linked.own_file(), &shared).expect("moved");
    std::os::unix::fs::symlink(shared, linked.own_file()).expect("linked");

    for (node, text) in [(conflicting, text), (linked, "")] {
        for _ in 0..2 {
            let settings = node.up(&[A]);
            assert!(flags.iter().all(|(name, value)| settings.text(name) == Some(value)));
            assert_eq!(node.own_text(), text);
        }
    }
}

#[test]
fn kept_headers_go_to_no_other_beacon_node() {
    let fallback = |host| format!("fallback-beacon-node-endpoints = \"http://{host}\"\n");
    let note = format!("# In phalanx.toml: {}", fallback("f"));
    let node = |host| Node::of_0_7(&[(HEADERS, "key=secret")], &note, &fallback(host));

    assert!(is_dropped(&node("other").up(&[A]), HEADERS));
    assert!(is_dropped(&node("f").up(&["--beacon-node=http://b"]), HEADERS));

    let node = node("f");
    for _ in 0..2 {
        assert_eq!(node.up(&[A]).text(HEADERS), Some("key=secret"));
    }

    node.up(&[A, "--nickname=anna"]);
    for _ in 0..2 {
        assert_eq!(node.up(&[]).text("nickname"), Some("anna"), "a plain start still reuses the last one");
    }
    assert_eq!(node.up(&["--beacon-node=http://b"]).text(HEADERS), None);
}

#[test]
fn what_0_7_would_have_dropped_is_not_migrated() {
    let tls =
        [("validator-api-address", "0.0.0.0:9"), ("vc-tls-cert-file", "gone"), ("vc-tls-key-file", "gone")];
    for (flags, comments, word) in [
        (&[("doppelganger-epochs", "0")][..], "", A),
        (&[(QUORUM, "1")], "", A),
        (&[("p2p-external-ip", "10.9.9.9")], "# Restored from a backup.", A),
        (&[("no-validator-api", "true")], "", "--validator-api-address=127.0.0.1:9"),
        (&[("require-confinement", "true")], "", "--confine=false"),
        (&[("fallback-beacon-node-endpoints", "http://f")], "", "--beacon-node-headers=key=secret"),
        (&tls, "", A),
    ] {
        let node = Node::of_0_7(flags, comments, "");
        let settings = if word == A { node.up(&[A]) } else { node.up(&[A, word]) };
        assert!(flags.iter().all(|(name, _)| is_dropped(&settings, name)), "{flags:?}");
        assert_eq!(node.own_text(), "");
    }
}

#[test]
fn nothing_is_migrated_from_0_6() {
    let of_0_6: Vec<&str> = OF_0_7.lines().filter(|line| !line.starts_with("# From flags")).collect();
    let node = Node::with(&[(names::LAST_START, &of_0_6.join("\n"))]);
    let settings = node.up(&SERVICE);
    assert!(settings.given("notify").is_some() && is_dropped(&settings, "graffiti"));
    assert!(!node.own_file().exists());
}

#[test]
fn a_plain_start_moves_the_kept_flags_but_not_the_beacon_nodes_and_run_moves_nothing() {
    let node = Node::with(&[(names::LAST_START, OF_0_7)]);
    assert!(node.up(&["--nickname=anna"]).given("graffiti").is_some());
    assert_eq!(node.own_text(), MOVED);

    let node = Node::with(&[(names::LAST_START, OF_0_7)]);
    node.resolve("run", &SERVICE).save();
    assert!(!node.own_file().exists() && node.resolve("up", &SERVICE).given("graffiti").is_none());
}
