//! The packages name only flags, variables, metrics and labels that exist.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use serde_json::Value;

use crate::documents::{Metric, documented_metrics};
use crate::help::{COMMANDS, flags};
use crate::program::run;

const LABELS_OF_ALL: [&str; 8] =
    ["cluster_hash", "cluster_name", "cluster_network", "cluster_peer", "nickname", "instance", "job", "le"];

const DAPPNODE_COMPOSE: &str = "packaging/dappnode/docker-compose.yml";

fn path(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").join(name)
}

fn file(name: &str) -> String {
    fs::read_to_string(path(name)).unwrap_or_else(|error| panic!("{name}: {error}"))
}

fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|c: char| !(c.is_ascii_alphanumeric() || c == '_')).filter(|word| !word.is_empty())
}

#[test]
fn the_settings_are_valid_with_the_commented_ones_too() {
    let text = file("packaging/debian/phalanx.toml")
        .replace("\n#p2p", "\np2p")
        .replace("\n#notify", "\nnotify")
        .replace("\n#beacon", "\nbeacon");
    let place = tempfile::tempdir().expect("a place");
    let settings = place.path().join("phalanx.toml");
    fs::write(&settings, &text).expect("written");
    let said = run(["config", "check", "--config-file", &settings.display().to_string()]).well();
    let keys: Vec<&str> = text
        .lines()
        .filter_map(|line| line.split_once(" = "))
        .map(|(key, _)| key.trim_start_matches("default-"))
        .collect();
    assert!(keys.len() > 3, "{text}");
    for key in keys {
        assert!(said.stdout.contains(&format!("--{key} ")), "{key} in {}", said.stdout);
    }
}

#[test]
fn the_images_defaults_hide_no_file_and_a_removed_variable_is_gone() {
    let (place, beacon_node) =
        (crate::program::node_directory(), crate::beacon_node::start(crate::beacon_node::HOODI));
    let in_image = |words: &str| {
        let mut command = crate::program::phalanx();
        command.current_dir(place.path()).args(words.split(' '));
        command.env("PHALANX_CONFIG_FILE", path("packaging/debian/phalanx.toml"));
        command
    };
    let ports =
        "--monitoring-address=127.0.0.1:0 --validator-api-address=127.0.0.1:0 --p2p-tcp-address=127.0.0.1:0";
    let mut start = in_image(&format!("run --beacon-node={beacon_node} {ports}"));
    crate::program::Running::start(start.env("PHALANX_NICKNAME", "anna")).wait_for("Node started");
    let shown = || crate::program::finish(&mut in_image("config check")).well().stdout;
    assert!(shown().contains(&beacon_node) && !shown().contains("anna"), "{}", shown());
    fs::write(place.path().join("charon.yaml"), "beacon-node-endpoints: http://a.example").expect("written");
    assert!(shown().contains("http://a.example    from charon.yaml"), "{}", shown());
}

#[test]
#[ignore = "takes over five seconds"]
fn flags_and_variables_exist() {
    let known: BTreeSet<String> = COMMANDS.into_iter().flat_map(flags).collect();
    let service = file("packaging/debian/phalanx.service");
    let start = service.lines().find_map(|line| line.strip_prefix("ExecStart=")).expect("a command");
    let given: Vec<&str> = start.split(' ').filter_map(|word| word.strip_prefix("--")).collect();
    assert!(!given.is_empty() && given.iter().all(|flag| known.contains(*flag)), "{start}");

    let mut variables: BTreeSet<String> =
        known.iter().map(|flag| format!("PHALANX_{}", flag.to_uppercase().replace('-', "_"))).collect();
    // The build script reads this one.
    variables.insert("PHALANX_GIT_COMMIT".to_owned());
    for name in ["compose.yaml", "Dockerfile", DAPPNODE_COMPOSE, "packaging/dappnode/setup-wizard.yml"] {
        let text = file(name);
        let named: BTreeSet<&str> = words(&text).filter(|word| word.starts_with("PHALANX_")).collect();
        assert!(!named.is_empty(), "{name} names no variable");
        for variable in named {
            assert!(variables.contains(variable), "{name} names {variable}");
        }
    }
}

#[test]
fn no_dappnode_field_accepts_a_dollar_sign() {
    let wizard = file("packaging/dappnode/setup-wizard.yml");
    let is_text = |field: &&str| field.contains("type: environment") && !field.contains("enum:");
    for field in wizard.split("- id: ").filter(is_text) {
        let pattern = field.lines().find_map(|line| line.trim().strip_prefix("pattern: ")).expect(field);
        let matches = |text: &str| {
            let script = r#"printf '%s\n' "$2" | grep -Eq -- "$1""#;
            let status = std::process::Command::new("sh")
                .args(["-c", script, "sh", pattern.trim_matches('"'), text])
                .status();
            status.expect("grep runs").success()
        };
        assert!(matches("") && !["Gk7$wq2", "$1", "1$", "a$$b"].into_iter().any(matches), "{field}");
    }
}

#[test]
fn the_service_allows_no_core_dump_and_enough_open_files() {
    let service = file("packaging/debian/phalanx.service");
    for setting in ["LimitCORE=0", "LimitNOFILE=65536"] {
        assert!(service.lines().any(|line| line == setting), "{setting}");
    }
}

#[test]
fn versions_are_those_of_the_workspace() {
    let rust = format!("FROM rust:{}-", env!("CARGO_PKG_RUST_VERSION"));
    assert!(file("Dockerfile").contains(&rust), "the Dockerfile has no {rust}");
    let manifest = file("packaging/dappnode/dappnode_package.json");
    let manifest: Value = serde_json::from_str(&manifest).expect("JSON");
    assert_eq!(manifest["version"], env!("CARGO_PKG_VERSION"));
    let image = format!("dappnode.eth:{}\"", env!("CARGO_PKG_VERSION"));
    assert!(file(DAPPNODE_COMPOSE).contains(&image), "{DAPPNODE_COMPOSE} has no {image}");
}

#[test]
fn dappnode_restores_nothing_into_the_nodes_directory_and_still_takes_the_names_of_earlier_backups() {
    let manifest: Value =
        serde_json::from_str(&file("packaging/dappnode/dappnode_package.json")).expect("JSON");
    let items = manifest["backup"].as_array().expect("a list");
    assert!(items.iter().map(|item| &item["name"]).eq([
        "backups",
        "key-shares",
        "node-key",
        "cluster-lock",
        "peers"
    ]));
    assert!(items.iter().all(|item| !item["path"].to_string().contains(".charon")));
}

#[test]
#[ignore = "takes over five seconds"]
#[cfg(target_os = "linux")]
fn the_dappnode_package_restores_only_on_a_volume_without_a_node_and_marks_it_as_restored() {
    let (place, cluster) = crate::program::create(&[]);
    let at = |path: &str| place.path().join(path);
    let bring = |from: std::path::PathBuf, home: &str, name: &str| {
        fs::create_dir_all(at(home)).and_then(|()| fs::rename(from, at(home).join(name))).expect("moved");
    };
    // The next test is about the change of the user, which needs root.
    let script = file("packaging/dappnode/start")
        .replace(r#"setpriv --reuid "$user" --regid "$user" --clear-groups --no-new-privs"#, "env")
        .replace("\nchown ", "\n: ")
        .replace("sleep infinity", "echo waits");
    let programs = std::path::Path::new(env!("CARGO_BIN_EXE_phalanx")).with_file_name("");
    // Returns the record of the node that would start.
    let start = |home: &str| {
        let mut start = std::process::Command::new("/bin/sh");
        start.current_dir(at(home)).env("PATH", format!("{}:/usr/bin:/bin", programs.display()));
        start
            .env("BACKUP_NAME", format!("../{home} day"))
            .env("BACKUP_PASSPHRASE", "a sample, and no $secret");
        start.args([
            "-c",
            &script.replace("/var/lib/phalanx", &at(home).display().to_string()),
            "start",
            "enr",
        ]);
        crate::program::finish(&mut start).well().stdout.lines().last().expect("a record").to_owned()
    };
    bring(cluster.join("node0"), "first", ".charon");
    let record = start("first");
    bring(cluster.join("node1"), "first", "uploaded");
    assert_eq!(start("first"), record);
    assert!(at("first/backups/___first_day.tar.age").exists() && !at("first/uploaded").exists());

    bring(at("first/backups"), "second", "backups");
    bring(cluster.join("node2"), "third", "uploaded");
    for (home, is_same_node) in [("second", true), ("third", false)] {
        assert_eq!(start(home) == record, is_same_node);
        assert!(
            store::DataDirectory::at(&at(home).join(".charon")).node_state().waits_after_restore(),
            "{home}"
        );
    }

    bring(cluster.join("node3"), "fourth", "uploaded");
    bring(at("first/.charon/charon-enr-private-key"), "fourth/.charon", "charon-enr-private-key");
    assert_eq!(start("fourth"), "waits");
    fs::create_dir(at("fourth/.charon/.phalanx.setup")).expect("made");
    assert!(start("fourth") == record && at("fourth/uploaded").exists());
}

#[test]
#[ignore = "needs root"]
fn the_dappnode_package_reads_restored_files_and_does_not_run_as_root() {
    use std::os::unix::fs::{MetadataExt, PermissionsExt};

    let installed = "/usr/lib/phalanx/dappnode-start";
    assert!(file("Dockerfile").contains(&format!("COPY packaging/dappnode/start {installed}")));
    assert!(file(DAPPNODE_COMPOSE).contains(installed));
    let place = tempfile::tempdir().expect("a place");
    assert_eq!(
        place.path().metadata().expect("it is there").uid(),
        0,
        "only root can give files to another user"
    );
    let (home, program) = (place.path().join("home"), place.path().join("phalanx"));
    let key = home.join("validator_keys/key");
    fs::create_dir_all(home.join("validator_keys")).expect("made");
    fs::write(&key, "secret")
        .and_then(|()| fs::write(&program, "#!/bin/sh\nid -u\ncat \"$1\"\n"))
        .expect("written");
    std::os::unix::fs::symlink(&program, home.join("link")).expect("a link");
    for (path, mode) in
        [(place.path(), 0o755), (&program, 0o755), (&home.join("validator_keys"), 0o700), (&key, 0o600)]
    {
        fs::set_permissions(path, fs::Permissions::from_mode(mode)).expect("set");
    }
    let script = file("packaging/dappnode/start").replace("/var/lib/phalanx", &home.display().to_string());
    let mut start = std::process::Command::new("/bin/sh");
    start
        .env("PATH", format!("{}:/usr/bin:/bin", place.path().display()))
        .args(["-c", &script, "start"])
        .arg(&key);
    assert_eq!(crate::program::finish(&mut start).well().stdout, "3610\nsecret");
    assert_eq!(program.metadata().expect("it is there").uid(), 0, "a link gives away no other file");
}

/// Each metric as Prometheus names it, with its labels.
fn series() -> BTreeMap<String, BTreeSet<String>> {
    let mut series = BTreeMap::new();
    for Metric { name, kind, labels } in documented_metrics() {
        let suffixes: &[&str] = if kind == "histogram" { &["_bucket", "_sum", "_count"] } else { &[""] };
        series.extend(suffixes.iter().map(|suffix| (format!("{name}{suffix}"), labels.clone())));
    }
    series
}

fn check(query: &str, labels: &[&str], known: &BTreeMap<String, BTreeSet<String>>) {
    let is_metric = |word: &&str| {
        let starts = ["app_", "cluster_", "core_", "p2p_", "phalanx_"];
        starts.iter().any(|start| word.starts_with(start)) && !LABELS_OF_ALL.contains(word)
    };
    let named: Vec<&str> = words(query).filter(is_metric).collect();
    assert!(!named.is_empty(), "no metric in {query}");
    // `phalanx fleet targets` has Prometheus add one more.
    let mut had: BTreeSet<&str> = LABELS_OF_ALL.into_iter().chain(["fleet_cluster"]).collect();
    for name in named {
        let labels = known.get(name).unwrap_or_else(|| panic!("there is no {name}: {query}"));
        had.extend(labels.iter().map(String::as_str));
    }
    let grouped = ["by (", "on ("].iter().flat_map(|start| query.split(start).skip(1));
    let grouped = grouped.flat_map(|rest| words(rest.split(')').next().unwrap_or_default()));
    for label in grouped.chain(labels.iter().copied()) {
        assert!(had.contains(label), "no {label} in {query}");
    }
}

#[test]
fn the_alerts_name_metrics_and_labels_of_the_program() {
    let (text, known) = (file("packaging/monitoring/alerts.yml"), series());
    let alerts: Vec<&str> = text.split("- alert:").skip(1).collect();
    assert!(alerts.len() > 5);
    for alert in alerts {
        let (query, notes) = alert.split_once("labels:").expect("a severity");
        let labels: Vec<&str> =
            notes.split("$labels.").skip(1).filter_map(|rest| words(rest).next()).collect();
        check(query, &labels, &known);
    }
}

#[test]
fn the_dashboard_names_metrics_and_labels_of_the_program() {
    let dashboard: Value = serde_json::from_str(&file("packaging/monitoring/dashboard.json")).expect("JSON");
    let (panels, known) = (dashboard["panels"].as_array().expect("panels"), series());
    let targets: Vec<&Value> =
        panels.iter().filter_map(|panel| panel["targets"].as_array()).flatten().collect();
    assert!(targets.len() > 10);
    for target in targets {
        let legend = target["legendFormat"].as_str().expect("a legend");
        let labels: Vec<&str> = legend.split("{{").skip(1).filter_map(|rest| words(rest).next()).collect();
        check(target["expr"].as_str().expect("a query"), &labels, &known);
    }
}

#[test]
#[cfg(target_os = "linux")]
fn the_dappnode_package_gives_exactly_the_written_answer_and_only_once() {
    let (place, cluster) = crate::program::create(&[]);
    let home = place.path().join("home");
    let (node, author) = (home.join(".charon"), cluster.join("node1"));
    fs::create_dir(&home).and_then(|()| fs::rename(cluster.join("node0"), &node)).expect("moved");
    let at = |directory: &Path, words: &str| {
        let mut command = crate::program::phalanx();
        crate::program::finish(command.args(words.split(' ')).arg("--data-dir").arg(directory)).well().stdout
    };

    // The suggestion arrives as the nodes would pass it on.
    at(&author, "suggest builders https://builder.example --yes");
    let pool = fs::read_dir(author.join("changes")).expect("read").flatten().next().expect("one lock");
    let own_pool = node.join("changes").join(pool.file_name());
    fs::create_dir_all(&own_pool).expect("made");
    let mut hash = String::new();
    for file in fs::read_dir(pool.path()).expect("read").flatten() {
        if let Some(id) = file.file_name().to_string_lossy().strip_suffix(".suggestion-1.json") {
            id.clone_into(&mut hash);
            fs::copy(file.path(), own_pool.join(file.file_name())).expect("copied");
        }
    }

    let script = file("packaging/dappnode/start")
        .replace(r#"setpriv --reuid "$user" --regid "$user" --clear-groups --no-new-privs"#, "env")
        .replace("\nchown ", "\n: ")
        .replace("/var/lib/phalanx", &home.display().to_string());
    let programs = Path::new(env!("CARGO_BIN_EXE_phalanx")).with_file_name("");
    let start = |response: &str| {
        let mut start = std::process::Command::new("/bin/sh");
        start.current_dir(&home).env("PATH", format!("{}:/usr/bin:/bin", programs.display()));
        start.env("SUGGESTION_ANSWER", response).args(["-c", &script, "start", "enr"]);
        let said = crate::program::finish(&mut start).well();
        assert!(said.stdout.contains("enr:"), "the node starts whatever the answer is");
        said.stdout + &said.stderr
    };
    let has = |kind: &str| own_pool.join(format!("{hash}.{kind}-0.json")).exists();

    for wrong in [
        "approve".to_owned(),
        format!("approve {hash:.8}"),
        format!("exit {hash}"),
        format!("approve {}", "0".repeat(64)),
    ] {
        assert!(start(&wrong).contains("YOUR RESPONSE WAS NOT RECORDED") && !has("approval"), "{wrong}");
    }
    assert!(start(&format!("approve {hash}")).contains("You have approved this change") && has("approval"));
    assert!(!start(&format!("approve {hash}")).contains("approved"));
    start(&format!("decline {hash}"));
    assert!(has("decline"));
}
