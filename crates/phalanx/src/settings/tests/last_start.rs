//! What a start takes over from the previous one, and the migration from 0.7.0.

use std::os::unix::fs::PermissionsExt;

use super::*;
use crate::settings::beacon_nodes::{ENDPOINTS, FALLBACKS, HEADERS};
use crate::settings::last_start::record::mark_restored;

const A: &str = "--beacon-node=http://a";
const B: &str = "--beacon-node=http://b";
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

/// That node's command line.
const SERVICE: [&str; 2] = ["--beacon-node=http://a,http://b", "--nickname=anna"];

const MOVED: &str = r#"# Flags that Phalanx 0.7.0 kept from earlier starts. Delete a line to turn its setting off.
beacon-node-quorum = "2" # migrated: 610e2b91 f94d2205 e04d1354 276d4fdb
graffiti = "say \"hi\"" # migrated: 4b7ab5cf
slashing-ledger-file = "./ledger" # migrated: c32211ea
"#;

struct Node {
    place: TempDir,
    data_dir: String,
}

impl Node {
    fn with(files: &[(&str, &str)]) -> Node {
        let (place, data_dir) = directory(&[files, &[(names::KEYSTORES, "")]].concat());
        Node { place, data_dir }
    }

    /// A node that 0.7.0 started with beacon node `a` and these flags.
    fn of_0_7(flags: &[(&str, &str)], comments: &str, own_file: &str) -> Node {
        let names = Vec::from_iter(flags.iter().map(|(name, _)| *name)).join(" ");
        let lines: String = flags.iter().map(|(name, value)| format!("{name} = \"{value}\"\n")).collect();
        let last = format!(
            "# Started by `phalanx up`.\n# From flags: {names}\n{comments}\nbeacon-node-endpoints = \"http://a\"\n{lines}"
        );
        Node::with(&[(names::LAST_START, &last), (names::CONFIGURATION, own_file)])
    }

    /// The same node after its first start with this release.
    fn migrated(flags: &[(&str, &str)]) -> Node {
        let node = Node::of_0_7(flags, "", "");
        node.up(&[A]);
        node
    }

    fn edit(&self, from: &str, to: &str) {
        assert!(self.own_text().contains(from));
        fs::write(self.own_file(), self.own_text().replace(from, to)).expect("written");
    }

    fn is_outdated(&self, settings: &Settings, name: &str) -> bool {
        settings.given(name).is_none()
            && warns(settings, &format!("{name} in {} is ignored", self.own_file().display()))
    }

    fn resolve(&self, command: &str, words: &[&str]) -> Settings {
        let (settings, error) = resolved(command, &[&[self.data_dir.as_str()], words].concat());
        assert_eq!(error, "");
        assert!(!warns(&settings, "secret"), "{:?}", settings.warnings);
        settings
    }

    fn up(&self, words: &[&str]) -> Settings {
        let settings = self.resolve("up", words);
        settings.save();
        settings
    }

    fn own_file(&self) -> PathBuf {
        self.place.path().join(names::CONFIGURATION)
    }

    fn own_text(&self) -> String {
        fs::read_to_string(self.own_file()).unwrap_or_default()
    }
}

fn is_dropped(settings: &Settings, name: &str) -> bool {
    settings.given(name).is_none()
        && warns(settings, &format!("not reusing --{name} from the last start"))
        && warns(settings, &format!("To make it permanent, set {name} in "))
}

#[test]
fn a_start_that_names_a_beacon_node_keeps_only_the_alert_flags() {
    let dropped = [
        ("beacon-node-quorum", "2"),
        ("beacon-node-headers", "key=secret"),
        ("builder-boost-factor", "0"),
        ("fallback-beacon-node-endpoints", "http://f/secret"),
        ("no-validator-api", "true"),
        ("web3signer-url", "http://s"),
    ];
    let first = dropped.map(|(name, value)| format!("--{name}={value}"));
    let mut first: Vec<&str> = first.iter().map(String::as_str).collect();
    first.extend([A, "--notify=http://n/secret", "--heartbeat=http://h/"]);

    for (own_file, words) in [("", &[A][..]), ("beacon-node-endpoints = \"http://a\"", &[])] {
        let node = Node::with(&[(names::CONFIGURATION, own_file)]);
        node.up(&first);

        for settings in [node.resolve("config check", words), node.up(words)] {
            assert!(dropped.iter().all(|(name, _)| is_dropped(&settings, name)), "{:?}", settings.warnings);
            assert_eq!(settings.warnings.len(), dropped.len());
        }

        let again = node.up(words);
        assert_eq!(
            (again.text("notify"), again.text("heartbeat")),
            (Some("http://n/secret"), Some("http://h/"))
        );
        assert_eq!(again.warnings, [""; 0]);
        assert_eq!(node.own_text(), own_file);

        assert!(is_dropped(&node.resolve("run", words), "notify"));
        node.up(&[A, "--notify="]);
        assert_eq!(node.up(words).text("notify"), None);
    }
}

#[test]
fn a_dropped_flag_is_reported_if_another_source_has_another_value() {
    let node = Node::with(&[(names::CONFIGURATION, "default-nickname = \"bob\"\ngraffiti = \"same\"")]);
    node.up(&[A, "--nickname=anna", "--graffiti=same"]);

    let settings = node.up(&[A]);
    assert!(warns(&settings, "--nickname from the last start") && !warns(&settings, "graffiti"));
}

#[test]
fn a_plain_start_reuses_all_but_what_turns_a_protection_off() {
    for command in ["up", "run"] {
        let node = Node::with(&[]);
        let off = ["--confine=no", "--doppelganger-epochs=00", "--beacon-node-quorum=1"];
        node.up(&[&off[..], &[A, "--no-verify", "--trust-ledger", "--after-charon", "--graffiti=0"]].concat());
        assert_eq!(node.resolve("check", &[]).text("confine"), Some("no"), "it examines the running node");

        let plain = node.resolve(command, &[]);
        assert_eq!(plain.text("graffiti"), Some("0"));
        for name in ["confine", "doppelganger-epochs", "beacon-node-quorum"] {
            assert!(is_dropped(&plain, name), "{command} {name}");
        }
        assert!(["no-verify", "trust-ledger", "after-charon"].iter().all(|name| plain.get(name).is_none()));

        node.up(&[A, "--doppelganger-epochs=4", "--require-confinement", "--two-client-rule"]);
        let plain = node.resolve(command, &[]);
        for name in ["doppelganger-epochs", "require-confinement", "two-client-rule"] {
            assert!(plain.given(name).is_some(), "{command} {name}");
        }
    }
}

#[test]
fn an_emptied_flag_leaves_no_trace() {
    let node = Node::of_0_7(&[("nickname", "")], "", "");
    assert_eq!(node.resolve("config check", &[]).warnings, [""; 0]);

    node.up(&[A, "--graffiti=hello"]);
    node.up(&["--graffiti="]);
    let checked = node.resolve("config check", &[]);
    assert_eq!((checked.text("graffiti"), checked.warnings.len()), (None, 0));
}

#[test]
fn comments_in_a_current_file_have_no_effect() {
    let node = Node::with(&[]);
    node.up(&[A, "--notify=http://n/", "--graffiti=hello"]);
    let path = node.place.path().join(names::LAST_START);
    let text = fs::read_to_string(&path).expect("saved");
    assert!(text.contains("\n# Started by `phalanx up`.\n# From flags: "), "0.7.0 needs them");

    let lines: Vec<&str> = text.lines().filter(|line| !line.starts_with('#')).collect();
    fs::write(&path, lines.join("\n")).expect("written");
    let settings = node.up(&[A]);
    assert!(settings.given("notify").is_some() && is_dropped(&settings, "graffiti"));
}

#[test]
fn flags_kept_by_0_7_move_into_the_nodes_file_once() {
    for own_file in [None, Some("# Mine\nlog-level = 'debug' # why")] {
        let mut files = vec![(names::LAST_START, OF_0_7)];
        files.extend(own_file.map(|text| (names::CONFIGURATION, text)));
        let node = Node::with(&files);
        let expected = own_file.map(|text| format!("{text}\n\n")).unwrap_or_default() + MOVED;

        assert!(warns(&node.resolve("config check", &SERVICE), "still in effect: --beacon-node-quorum, "));
        assert!(is_dropped(&node.resolve("up", &SERVICE), "confine"));
        for round in 0..3 {
            let settings = node.up(&SERVICE);
            assert_eq!(settings.text("graffiti"), Some("say \"hi\""));
            assert_eq!(settings.text("notify"), Some("http://n/secret"));
            assert_eq!(settings.path("slashing-ledger-file"), Some(node.place.path().join("ledger")));
            assert_eq!(node.own_text(), expected);
            assert_eq!(settings.unmigrated.is_empty(), round > 0);

            // A crash between the two writes.
            if round == 0 {
                fs::write(node.place.path().join(names::LAST_START), OF_0_7).expect("written");
            }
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
    let set_mode =
        |mode| fs::set_permissions(node.own_file(), fs::Permissions::from_mode(mode)).expect("set");
    set_mode(0o444);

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

    set_mode(0o644);
    node.up(&SERVICE);
    assert_eq!(node.own_text(), MOVED);
}

#[test]
fn the_migration_changes_no_line_and_follows_no_link() {
    let flags = [("record-minutes", "5"), ("fallback-beacon-node-endpoints", "http://f")];
    let text = "Record_Minutes = \"all\"\nbeacon-node = \"http://other\"\n";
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
fn migrated_headers_go_to_no_other_beacon_node() {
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
fn migrated_beacon_nodes_never_outrank_the_last_start() {
    for mode in [0o600, 0o400] {
        let node = Node::migrated(&[(HEADERS, "key=secret")]);
        fs::set_permissions(node.own_file(), fs::Permissions::from_mode(mode)).expect("set");
        let before = node.own_text();

        assert!(node.is_outdated(&node.up(&[B, "--builder-api"]), HEADERS));
        for _ in 0..2 {
            let plain = node.up(&[]);
            assert_eq!((plain.text(ENDPOINTS), plain.text(HEADERS)), (Some("http://b"), None));
            assert!(plain.given("builder-api").is_some());
            assert_eq!(node.is_outdated(&plain, HEADERS), mode == 0o400);
        }
        assert_eq!(node.own_text() == before, mode == 0o400);

        node.up(&[B, "--beacon-node-headers=key=new"]);
        assert_eq!(node.up(&[]).text(HEADERS), Some("key=new"));
    }
}

#[test]
fn a_migrated_line_ends_for_good_where_0_7_dropped_its_flag() {
    let fallback = (FALLBACKS, "http://f");
    for (flags, words) in [
        (&[(HEADERS, "key=secret")][..], &[B][..]),
        (&[(HEADERS, "key=secret")], &["--fallback-beacon-node-endpoints=http://g"]),
        (&[(QUORUM, "2"), fallback], &[B]),
        (&[(QUORUM, "2"), fallback], &[A, "--fallback-beacon-node-endpoints="]),
        (&[(QUORUM, "2"), fallback], &[A, "--beacon-node-headers=key=secret"]),
        (&[fallback], &[B, "--beacon-node-headers=key=secret"]),
        (
            &[("web3signer-ca-file", names::LOCK), ("web3signer-url", "http://s")],
            &[A, "--web3signer-url=http://t"],
        ),
        (&[("no-validator-api", "true")], &[A, "--validator-api-address=127.0.0.1:9"]),
        (&[("require-confinement", "true")], &[A, "--confine=false"]),
    ] {
        let node = Node::migrated(flags);
        let (name, before) = (flags[0].0, node.own_text());

        assert!(node.is_outdated(&node.resolve("config check", words), name), "{name} {words:?}");
        for same in [&[A][..], &[], &[A]] {
            let settings = node.up(same);
            assert!(flags.iter().all(|(name, _)| settings.given(name).is_some()), "{name} {same:?}");
            assert_eq!(node.own_text(), before);
        }

        assert!(node.is_outdated(&node.up(words), name), "{name} {words:?}");
        assert!(node.own_text().contains(&format!("\n# {name} = \"")));
        for later in [&[][..], &[A]] {
            let settings = node.up(later);
            assert!(settings.given(name).is_none() && !warns(&settings, "0.7.0"), "{name} {later:?}");
        }
    }
}

#[test]
fn migrated_lines_survive_changes_that_expose_no_secret() {
    let flags = [(HEADERS, "key=secret"), (FALLBACKS, "http://f")];
    let has_both = |settings: Settings| flags.iter().all(|(name, value)| settings.text(name) == Some(value));

    let node = Node::migrated(&flags);
    assert!(has_both(node.up(&[A, "--fallback-beacon-node-endpoints=http://f"])));
    assert!(has_both(node.up(&[A, "--beacon-node-headers=key=secret"])));
    assert!(has_both(node.up(&[A])));
    assert_eq!(node.up(&[B]).text(FALLBACKS), Some("http://f"));

    for (deleted, (name, value)) in [(FALLBACKS, flags[0]), (HEADERS, flags[1]), (ENDPOINTS, flags[0])] {
        let node = Node::migrated(&flags);
        node.edit(&format!("\n{deleted} ="), "\n#");
        assert_eq!(node.up(&[]).text(name), Some(value));
        assert_eq!(node.up(&[B]).text(HEADERS), None);
    }
}

#[test]
fn an_edited_line_belongs_to_the_operator() {
    for (from, to, value) in [("http://f", "http://g", "http://g"), (" # migrated", " # mine", "http://f")] {
        let node = Node::migrated(&[(FALLBACKS, "http://f")]);
        node.edit(from, to);
        let before = node.own_text();
        assert_eq!(node.up(&[B, "--beacon-node-headers=key=secret"]).text(FALLBACKS), Some(value));
        assert_eq!(node.own_text(), before);
    }

    let node = Node::migrated(&[(HEADERS, "key=secret")]);
    node.edit("http://a", "http://b");
    let settings = node.up(&[]);
    assert!(settings.text(ENDPOINTS) == Some("http://b") && node.is_outdated(&settings, HEADERS));

    node.edit("# beacon-node-headers", HEADERS);
    assert_eq!(node.up(&[]).text(HEADERS), Some("key=secret"));
}

#[test]
fn migrated_headers_stay_with_their_beacon_nodes_after_an_edit_and_in_a_named_file() {
    for key in ["key=secret", "key=secret2"] {
        let node = Node::migrated(&[(HEADERS, "key=secret")]);
        node.edit("key=secret", key);
        assert_eq!(node.up(&[]).text(HEADERS), Some(key));

        let named = format!("--config-file={}", node.own_file().display());
        for command in ["up", "run", "check"] {
            assert!(node.is_outdated(&node.resolve(command, &[B, &named]), HEADERS), "{command}");
        }
        for words in [&[B][..], &[], &[]] {
            let settings = node.up(words);
            assert_eq!((settings.text(ENDPOINTS), settings.text(HEADERS)), (Some("http://b"), None));
        }
    }
}

#[test]
fn after_a_restore_only_a_plain_start_reuses_the_migrated_addresses() {
    for is_plain in [false, true] {
        let node = Node::migrated(&[
            ("p2p-external-ip", "10.9.9.9"),
            ("monitoring-address", "10.9.9.9:1"),
            ("web3signer-ca-file", names::LOCK),
            ("web3signer-url", "http://s"),
        ]);
        node.edit("10.9.9.9:1", "127.0.0.1:1");

        let last_start_file = node.place.path().join(names::LAST_START);
        let mut last_start = fs::read_to_string(&last_start_file).expect("saved");
        let place_of = |_: &str| Some(names::KEYSTORES.to_owned());
        let (mut own, _) = moved::adapted(&node.own_text(), place_of).expect("it is TOML");
        assert_eq!(moved::unmigrate_addresses(Some(&mut own.clone()), None), ["p2p-external-ip"]);
        assert_eq!(moved::unmigrate_addresses(Some(&mut own), Some(&mut last_start)), [""; 0]);
        mark_restored(&mut last_start);
        fs::write(node.own_file(), own).expect("written");
        fs::write(last_start_file, last_start).expect("written");

        if is_plain {
            assert_eq!(node.up(&[]).text("p2p-external-ip"), Some("10.9.9.9"));
        }
        let settings = node.up(&[A, "--web3signer-url=http://t"]);
        assert_eq!(is_dropped(&settings, "p2p-external-ip"), !is_plain);
        assert_eq!(node.up(&[A]).text("p2p-external-ip"), is_plain.then_some("10.9.9.9"));
        assert_eq!(settings.text("monitoring-address"), Some("127.0.0.1:1"));
        assert!(node.is_outdated(&settings, "web3signer-ca-file"));
    }
}

#[test]
fn a_migrated_line_ends_when_a_flag_clears_it_but_outlasts_another_value() {
    for (word, is_kept) in [("--graffiti=", false), ("--graffiti=other", true), ("--graffiti=old", true)] {
        let node = Node::migrated(&[("graffiti", "old"), ("builder-api", "true")]);
        node.resolve("config check", &[A, word]);
        assert_eq!(node.up(&[A]).text("graffiti"), Some("old"));

        node.up(&[A, word, "--builder-api"]);
        let settings = node.up(&[A]);
        assert_eq!(settings.text("graffiti"), is_kept.then_some("old"), "{word}");
        assert!(settings.given("builder-api").is_some());
    }

    let node = Node::migrated(&[("builder-boost-factor", "500")]);
    node.up(&[A, "--builder-boost-factor=1"]);
    let applies = format!("so builder-boost-factor in {} applies", node.own_file().display());
    assert!(warns(&node.up(&[A]), &applies));

    node.up(&[A, "--builder-boost-factor="]);
    assert_eq!(node.up(&[A]).text("builder-boost-factor"), None);
}

#[test]
fn what_0_7_would_have_dropped_is_not_migrated() {
    let tls =
        [("validator-api-address", "0.0.0.0:9"), ("vc-tls-cert-file", "gone"), ("vc-tls-key-file", "gone")];
    for (flags, comments, word) in [
        (&[("doppelganger-epochs", "0")][..], "", A),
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
fn plain_starts_only_postpone_the_migration() {
    let node = Node::with(&[(names::LAST_START, OF_0_7)]);
    for words in [&["--log-level=debug"][..], &[]] {
        assert!(node.up(words).given("graffiti").is_some());
        assert!(!node.own_file().exists());
    }

    assert!(is_dropped(&node.up(&SERVICE), "log-level"));
    assert_eq!(node.own_text(), MOVED);
}

#[test]
fn an_unusable_builder_in_the_nodes_file_does_not_stop_the_start() {
    let node = Node::with(&[(names::CONFIGURATION, "builder-urls = [\"https://a.example#x%y\"]")]);
    let settings = node.up(&[A]);
    assert!(settings.given("builder-urls").is_none() && warns(&settings, "is ignored"));
}
