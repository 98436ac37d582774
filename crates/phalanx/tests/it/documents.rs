//! The guides in `docs/operate` name only existing commands, flags and metrics, and the book has every page.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use crate::help::{COMMANDS, flags};
use crate::program::{Said, phalanx};

pub(crate) fn book() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs")
}

fn pages(directory: &str) -> impl Iterator<Item = String> {
    let entries = fs::read_dir(book().join(directory)).expect("a directory");
    let names = entries.map(|entry| entry.expect("an entry").file_name().to_string_lossy().into_owned());
    names.filter(|name| name.ends_with(".md"))
}

/// All pages for operators, except the one that the program writes from its flags.
fn guides() -> impl Iterator<Item = String> {
    pages("operate").filter(|name| name != "flags.md")
}

pub(crate) fn document(name: &str) -> String {
    let path = book().join("operate").join(name);
    fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

pub(crate) struct Metric {
    pub(crate) name: String,
    pub(crate) kind: String,
    pub(crate) labels: BTreeSet<String>,
}

pub(crate) fn documented_metrics() -> Vec<Metric> {
    let text = document("monitoring.md");
    let (_, section) = text.split_once("\n### Metric names\n").expect("the page has that section");

    let mut metrics = Vec::new();
    for list in section.split("\n**").skip(1) {
        let (kind, entries) = list.split_once("s**").expect("a title such as Gauges");
        for entry in entries.split('`').skip(1).step_by(2) {
            let mut words = entry.split_terminator(['{', ',', '}']).map(str::to_owned);
            let name = words.next().expect("a name");
            metrics.push(Metric { name, kind: kind.to_lowercase(), labels: words.collect() });
        }
    }
    metrics
}

pub(crate) fn block_lines(page: &str) -> Vec<String> {
    let page = page.replace("\\\n", " ");
    let blocks = page.split("```sh\n").skip(1).filter_map(|rest| rest.split("```").next());
    blocks.flat_map(str::lines).map(str::trim).filter(|line| !line.is_empty()).map(str::to_owned).collect()
}

fn commands(page: &str) -> Vec<String> {
    block_lines(page).iter().filter_map(|line| arguments(line)).collect()
}

/// What a line passes to the program, also through a container.
fn arguments(line: &str) -> Option<String> {
    let words = line.split_whitespace().skip_while(|word| word.contains('='));
    let words: Vec<&str> = words.take_while(|word| !["#", ">", "|", "&&"].contains(word)).collect();
    let command = match words.as_slice() {
        ["./ethd", "cmd", "exec", _, command @ ..] => command,
        ["./ethd", "cmd", "run", ..] | ["kubectl", "exec", ..] => {
            &words[words.iter().position(|word| *word == "phalanx")?..]
        }
        command => command,
    };
    Some(command.strip_prefix(&["phalanx"])?.join(" "))
}

/// Puts values where the reader would.
fn filled(arguments: &str) -> String {
    let record = "enr:-HW4QDIRMAuNVVwarcb4TRJ8MGoycQS6ajkDX7zOMItOvLQQQtSYhZSlJ465ecrw4Ph8G7x4qMyf7Jij6O4WLaZCPw2Agmlk\
                  gnY0iXNlY3AyNTZrMaEDeNsYxP-Ewqy9kaf1NdWhEQd8Ki1AMN_JS9WlgNaBYCw";
    let hex = |bytes| format!("0x{}", "11".repeat(bytes));
    arguments
        .replace("key 0x…", &format!("key {}", hex(48)))
        .replace("keys 0x…", &format!("keys {}", hex(48)))
        .replace("validators 0x…", &format!("validators {}", hex(48)))
        .replace("signature 0x…", &format!("signature {}", hex(65)))
        .replace("0x…", &hex(20))
        .replace("enr:…", record)
        .replace("16Uiu2HA…", "16Uiu2HAmCge1MCtSGYsadDPDm1Su5nNBDnjiJvEyiuLBmXUwQVL5")
}

/// Has the program parse its arguments, and do nothing. It refuses an unusable proxy after the parsing and before any command, whereas
/// `--help` would hide missing and conflicting arguments.
fn parse(arguments: &str) -> Result<(), String> {
    let place = tempfile::tempdir().expect("a temporary directory");
    let mut program = phalanx();
    program
        .current_dir(&place)
        .args(arguments.split(' ').filter(|word| *word != "--use-proxy"))
        .arg("--use-proxy")
        .env("ALL_PROXY", "unusable://");
    // The reader's node remembers its beacon node.
    program.env("PHALANX_BEACON_NODE_ENDPOINTS", "http://127.0.0.1:0");
    let said = Said::from(program.output().expect("the program starts"));
    if said.stderr.contains("error: --use-proxy: ALL_PROXY") { Ok(()) } else { Err(said.stderr) }
}

#[test]
#[ignore = "takes over five seconds"]
fn the_program_parses_every_command_in_the_guides() {
    parse("version").expect("the proxy stops a command, or those below would really run");
    for wrong in ["stauts", "version --all", "restore", "suggest validators many"] {
        assert!(parse(wrong).is_err(), "{wrong}");
    }
    let mut refused = Vec::new();
    for name in guides() {
        for command in commands(&document(&name)) {
            refused.extend(
                parse(&filled(&command)).err().map(|why| format!("{name}: phalanx {command}\n{why}")),
            );
        }
    }
    assert!(refused.is_empty(), "{}", refused.join("\n"));
}

#[test]
fn commands_are_found_in_lists_and_containers() {
    let page = "phalanx is prose\n  ```sh\n  A=b phalanx up \\\n --new # first\nsudo -iu phalanx\n\
                ./ethd cmd exec phalanx phalanx status > file\nkubectl exec pod -- phalanx approve\n```\nphalanx too";
    assert_eq!(commands(page), ["up --new", "status", "approve"]);
    assert!(!commands(&document("create-cluster.md")).is_empty());
}

#[test]
fn the_book_has_every_page() {
    let summary = fs::read_to_string(book().join("SUMMARY.md")).expect("the table of contents");
    for directory in ["operate", "protocol", "develop", "decisions"] {
        for name in pages(directory) {
            assert!(
                summary.contains(&format!("({directory}/{name})")),
                "SUMMARY.md lacks {directory}/{name}"
            );
        }
    }
}

#[test]
#[ignore = "takes over five seconds"]
fn every_flag_in_the_guides_exists() {
    let about_other_programs = ["clients.md", "eth-docker.md", "kubernetes.md", "mev-boost.md", "reasons.md"];
    let of_other_programs = "backup-dir check datadir decrypt detach entrypoint file follow http http-host-allowlist ignore-missing \
                             import-all-attestations input subscribe-all-subnets \
                             key-manager-api-enabled list local-block-value-boost locked mode now owner path repo rest-api-host-allowlist \
                             rm slashing-protection-export-dir stateless target volumes wallet-dir";
    let own = COMMANDS
        .into_iter()
        .chain([&["report"][..], &["fleet", "status"], &["fleet", "restart"]])
        .chain([&["suggest", "remove-validators"][..], &["keys", "export"], &["keys", "drop-removed"]])
        .flat_map(flags);
    let known: BTreeSet<String> = own.chain(of_other_programs.split(' ').map(str::to_owned)).collect();
    let mut unknown = Vec::new();
    for name in guides().filter(|name| !about_other_programs.contains(&name.as_str())) {
        let text = document(&name);
        let words = text.split(|c: char| c.is_whitespace() || matches!(c, '`' | '(' | ')' | ',' | '='));
        for flag in words.filter_map(|word| word.strip_prefix("--")) {
            let flag = flag.trim_end_matches(['.', ':', ';']);
            if flag.starts_with(char::is_alphabetic) && !known.contains(flag) {
                unknown.push(format!("{name} names --{flag}"));
            }
        }
    }
    assert!(unknown.is_empty(), "{unknown:#?}");
}

#[test]
fn the_table_lists_exactly_the_metrics_of_the_source() {
    let crates = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let files = [
        "program/telemetry/src/health.rs",
        "program/telemetry/src/metrics.rs",
        "program/telemetry/src/metrics/beacon_nodes.rs",
        "program/telemetry/src/metrics/blocks.rs",
        "program/telemetry/src/metrics/consensus.rs",
        "program/telemetry/src/metrics/status.rs",
        "program/telemetry/src/usage.rs",
        "program/telemetry/src/metrics/tracker.rs",
        "program/telemetry/src/metrics/rollback.rs",
        "program/telemetry/src/metrics/upstream.rs",
        "program/telemetry/src/metrics/validators.rs",
        "program/telemetry/src/logging.rs",
        "io/net/src/metrics.rs",
        "io/beacon/src/client/metrics.rs",
        "io/beacon/src/server/metrics.rs",
    ];
    let sources: String =
        files.iter().map(|file| fs::read_to_string(crates.join(file)).expect("a source file")).collect();
    let is_metric = |text: &&str| {
        ["app_", "cluster_", "core_", "p2p_", "phalanx_", "process_"]
            .iter()
            .any(|prefix| text.starts_with(prefix))
            && text.chars().all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '_')
    };
    // Counters are registered without the end that they are shown with.
    let registered = |name: &str| name.trim_end_matches("_total").to_owned();
    let named: BTreeSet<String> = sources.split('"').filter(is_metric).map(registered).collect();
    let written: BTreeSet<String> =
        documented_metrics().iter().map(|metric| registered(&metric.name)).collect();
    assert_eq!(written, named);
}
