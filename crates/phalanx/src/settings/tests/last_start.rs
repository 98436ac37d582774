//! What a start takes over from the previous one.

use super::*;

pub(super) const A: &str = "--beacon-node=http://a";

pub(super) struct Node {
    pub(super) place: TempDir,
    pub(super) data_dir: String,
}

impl Node {
    pub(super) fn with(files: &[(&str, &str)]) -> Node {
        let (place, data_dir) = directory(&[files, &[(names::KEYSTORES, "")]].concat());
        Node { place, data_dir }
    }

    pub(super) fn resolve(&self, command: &str, words: &[&str]) -> Settings {
        let (settings, error) = resolved(command, &[&[self.data_dir.as_str()], words].concat());
        assert_eq!(error, "");
        assert!(!warns(&settings, "secret"), "{:?}", settings.warnings);
        settings
    }

    pub(super) fn up(&self, words: &[&str]) -> Settings {
        let settings = self.resolve("up", words);
        settings.save();
        settings
    }

    pub(super) fn own_file(&self) -> PathBuf {
        self.place.path().join(names::CONFIGURATION)
    }

    pub(super) fn own_text(&self) -> String {
        fs::read_to_string(self.own_file()).unwrap_or_default()
    }
}

pub(super) fn is_dropped(settings: &Settings, name: &str) -> bool {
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
fn an_ambiguous_or_invalid_graffiti_is_a_mistake_that_does_not_stop_the_node() {
    for (list, why) in [
        (r#"["8=Bolt", "7=Acme"]"#, "\"8\" is not a validator's public key"),
        (r#"["the first pool's name,the second pool's name"]"#, "limited to 32 bytes"),
    ] {
        let node = Node::with(&[(names::CONFIGURATION, &format!("graffiti = {list}"))]);
        let settings = node.up(&[A]);
        assert_eq!(settings.text("graffiti"), None);
        assert!(settings.mistakes[0].contains(why), "{:?}", settings.mistakes);
    }
}

#[test]
fn an_emptied_flag_leaves_no_trace() {
    let node = Node::with(&[(names::LAST_START, "beacon-node-endpoints = \"http://a\"\nnickname = \"\"")]);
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
    fs::write(&path, format!("# From flags: graffiti\n{text}")).expect("written");

    let settings = node.up(&[A]);
    assert!(settings.given("notify").is_some() && is_dropped(&settings, "graffiti"));
}
