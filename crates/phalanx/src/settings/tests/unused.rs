//! `config check` reports every key that has no effect on a running node.

use std::collections::BTreeSet;

use super::*;

fn checked(started_by: &str, is_own_file: bool, text: &str) -> Settings {
    checked_or_refused(started_by, is_own_file, text).0
}

fn checked_or_refused(started_by: &str, is_own_file: bool, text: &str) -> (Settings, String) {
    let name = if is_own_file { names::CONFIGURATION } else { "other.toml" };
    let (place, data_dir) = directory(&[(names::KEYSTORES, "")]);
    resolved(started_by, &[&data_dir, "--beacon-node=http://a"]).0.save();
    fs::write(place.path().join(name), text).expect("written");

    let config_file = format!("--config-file={}", place.path().join(name).display());
    let words = [data_dir.as_str(), &config_file];
    resolved("config check", &words[..if is_own_file { 1 } else { 2 }])
}

#[test]
fn every_flag_of_every_other_command_is_reported_with_advice() {
    let node = resolved("run", &[]).0;
    let mut keys = BTreeSet::new();
    for (_, name, flag) in flags(|_| true) {
        keys.extend(flag.get_all_aliases().unwrap_or_default().into_iter().map(str::to_owned));
        keys.insert(name);
    }
    keys.retain(|key| node.flag(key).is_none() && key != "json");
    assert!(keys.len() > 100);
    let text: String = keys.iter().map(|key| format!("{key} = \"secret\"\n")).collect();

    for (started_by, is_own_file) in [("up", true), ("up", false), ("run", true), ("run", false)] {
        let settings = checked(started_by, is_own_file, &text);
        for key in &keys {
            let warning = settings.warnings.iter().find(|warning| warning.starts_with(&format!("{key} in ")));
            let warning = warning.unwrap_or_else(|| panic!("{started_by}: {key} is not reported"));
            assert!(
                warning.contains("on a running node. ") || warning.contains(" is ignored: "),
                "{warning}"
            );
        }
        assert!(!warns(&settings, "secret"));
    }
}

#[test]
fn every_flag_of_a_node_counts_or_is_reported_or_refused() {
    let node = resolved("run", &[]).0;
    let keys: Vec<&str> = node.flags.iter().filter_map(Arg::get_long).collect();

    for key in keys {
        let (settings, error) = checked_or_refused("up", true, &format!("{key} = \"1\""));
        let counts = settings.given(key).is_some_and(|setting| matches!(setting.origin, Origin::NodeFile(_)));
        assert!(counts || warns(&settings, &format!("{key} in ")) || error.contains(key), "{key}: {error}");
    }
}

#[test]
fn a_key_that_looks_like_a_node_setting_fails_the_check_and_names_its_replacement() {
    for (key, advice) in [
        ("beacon-nodes", "Use beacon-node-endpoints"),
        ("builder", "Use builder-api"),
        ("fee-recipient", "phalanx suggest fee-recipient ADDRESS"),
        ("fee-recipient-addresses", "phalanx suggest fee-recipient ADDRESS"),
        ("target-gas-limit", "--gas-limit GAS"),
    ] {
        for is_own_file in [true, false] {
            let mistakes = checked("up", is_own_file, &format!("{key} = 1")).mistakes;
            assert!(matches!(&mistakes[..], [mistake] if mistake.contains(advice)), "{key}: {mistakes:?}");
        }
    }

    for (key, advice) in
        [("notifiy", "closest match is notify"), ("suggested-fee-recipient", "phalanx suggest")]
    {
        assert!(checked("up", true, &format!("{key} = 1")).mistakes.concat().contains(advice), "{key}");
    }
}

#[test]
fn a_key_that_another_command_reads_from_the_same_file_is_only_a_warning() {
    for (is_own_file, key) in [(false, "cluster-dir"), (false, "network"), (true, "network")] {
        let settings = checked("up", is_own_file, &format!("{key} = 1"));
        assert!(settings.mistakes.is_empty() && warns(&settings, key), "{key}");
    }
    assert_eq!(checked("up", true, "cluster-dir = 1").mistakes.len(), 1);
}
