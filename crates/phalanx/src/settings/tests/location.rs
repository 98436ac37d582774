//! Every command finds its node by the same rule. The tests that depend on the working directory are in `tests/it/settings.rs`.

use super::*;

fn commands_of_a_node() -> impl Iterator<Item = String> {
    flags(|flag| flag.get_id() == "lock_file").into_iter().map(|(command, ..)| command)
}

#[test]
fn no_command_mixes_the_named_directory_with_another_nodes_lock() {
    let ((other, _), (_place, data_dir)) = (directory(&[]), directory(&[]));
    fs::write(other.path().join(names::CONFIGURATION), of_up(&other.path().display().to_string(), ""))
        .expect("written");

    for command in commands_of_a_node() {
        for data_dir in [data_dir.as_str(), "--data-dir=/no/such/node"] {
            let (_, error) = resolved(&command, &[data_dir, &config_file(&other)]);
            assert!(error.contains("point to different nodes"), "{command}: {error}");
        }
    }
}

#[test]
fn the_paths_in_a_nodes_file_do_not_choose_between_two_copies() {
    let (original, _) = directory(&[(names::PRIVATE_KEY, "")]);
    let key = format!("private-key-file = \"{}\"\n", original.path().join(names::PRIVATE_KEY).display());
    let text = of_up(&original.path().display().to_string(), &key);
    let (copy, data_dir) = directory(&[(names::CONFIGURATION, &text), (names::PRIVATE_KEY, "")]);
    let named = config_file(&copy);
    let assert_uses = |node: &TempDir, words: &[&str]| {
        let (settings, _) = resolved("run", words);
        assert_eq!(settings.path("lock-file"), Some(node.path().join(names::LOCK)), "{words:?}");
        assert_eq!(
            settings.path("validator-keys-dir"),
            Some(node.path().join(names::KEYSTORES)),
            "{words:?}"
        );
    };

    assert!(resolved("run", &[&named]).1.contains("its lock-file points to another"));
    assert_uses(&copy, &[&data_dir]);
    assert_uses(&copy, &[&data_dir, &named]);

    fs::write(original.path().join(names::LOCK), "another lock").expect("written");
    assert_uses(&original, &[&named]);
    assert_uses(&copy, &[&data_dir]);
    assert!(warns(&resolved("run", &[&data_dir]).0, "ignoring lock-file in"));

    // Its disk may not be mounted.
    drop(original);
    assert!(resolved("run", &[&named]).1.contains("its lock-file points to another"));
    assert_uses(&copy, &[&data_dir, &named]);
}

#[test]
fn a_node_does_not_start_in_the_directory_of_a_later_release() {
    let (_place, data_dir) = directory(&[(names::VERSION, "2\n")]);
    assert!(resolved("run", &[&data_dir, "--beacon-node=http://a"]).1.contains("upgrade Phalanx"));
    assert_eq!(resolved("status", &[&data_dir]).1, "");
}
