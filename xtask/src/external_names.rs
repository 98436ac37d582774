//! Pins the external names that libraries derive from Rust identifiers, so that a rename cannot change one unnoticed.
//!
//! These are the names in serde formats (JSON, TOML, CSV, recordings, messages between the two processes), flags and their variables,
//! metric labels, log fields, and log targets, which `--log-level` filters match. Names that the code spells out in a string, such as SQL
//! columns and metric names, are safe from renames. Stored samples and the manual's tables pin those.

mod derives;
mod log_calls;

use std::collections::BTreeMap;
use std::path::Path;
use std::process::ExitCode;

use syn::{Attribute, Item};

use crate::sources::{is_test, sources};
use crate::{location, name, packages, read};

const LIST: &str = "xtask/external-names.txt";

const HEADER: &str = "\
# External names that are derived from Rust identifiers. `cargo xtask external-names` writes this file, and `tidy` checks it.
# Other programs and stored files depend on these names. Adding one is fine. Removing or changing one breaks compatibility.
";

/// Each line of the list, with a file that it comes from. The lines name no Rust type, because types may be renamed freely.
type Lines = BTreeMap<String, String>;

pub(crate) fn check(root: &Path, complaints: &mut Vec<String>) {
    let pinned = read(&root.join(LIST));
    let pinned: Vec<&str> = pinned.lines().filter(|line| !line.starts_with('#')).collect();
    let current = collect(root);

    for line in pinned.iter().filter(|line| !current.contains_key(**line)) {
        complaints.push(format!("{LIST} pins `{line}`, which the code no longer has: keep the old names"));
    }
    for (line, file) in current.iter().filter(|(line, _)| !pinned.contains(&line.as_str())) {
        complaints
            .push(format!("{file} has `{line}`: if that only adds names, run `cargo xtask external-names`"));
    }
}

pub(crate) fn write(root: &Path) -> ExitCode {
    let lines: String = collect(root).into_keys().map(|line| line + "\n").collect();
    match std::fs::write(root.join(LIST), HEADER.to_owned() + &lines) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("cannot write {LIST}: {error}");
            ExitCode::FAILURE
        }
    }
}

fn collect(root: &Path) -> Lines {
    let mut lines = Lines::new();
    for package in packages(root).into_iter().filter(|package| package.starts_with(root.join("crates"))) {
        for file in sources(&package.join("src")) {
            let module = file.strip_prefix(package.join("src")).expect("a source file lies in its crate");
            let module = module.with_extension("").display().to_string();
            if is_test(&module) {
                continue;
            }

            let crate_name = name(&package).replace('-', "_");
            let module_path = match module.as_str() {
                "lib" | "main" => crate_name,
                _ => format!("{crate_name}::{}", module.replace('/', "::")),
            };
            let shown = location(root, &file);
            lines.extend(lines_of(&module_path, &read(&file)).into_iter().map(|line| (line, shown.clone())));
        }
    }
    lines
}

/// A file that does not parse has no lines. The compiler reports it better.
fn lines_of(module_path: &str, source: &str) -> Vec<String> {
    let Ok(mut file) = syn::parse_file(source) else { return Vec::new() };
    file.items.retain(|item| !matches!(item, Item::Mod(module) if module.attrs.iter().any(is_cfg_test)));

    [derives::lines(&file), log_calls::lines(&file, module_path)].concat()
}

fn is_cfg_test(attribute: &Attribute) -> bool {
    attribute.path().is_ident("cfg") && attribute.parse_args::<syn::Ident>().is_ok_and(|name| name == "test")
}

#[cfg(test)]
mod tests {
    use super::lines_of;

    #[test]
    fn serde_names_follow_renames_and_ignore_the_type_name() {
        let before = r#"#[derive(Serialize)] #[serde(tag = "kind", rename_all = "snake_case")]
            enum Answer { NoAnswer { asked_at: u64 }, Done }"#;
        let after = r#"#[derive(Serialize)] #[serde(tag = "kind", rename_all = "snake_case")]
            enum Response { #[serde(rename = "no_answer")] Timeout { #[serde(rename = "asked_at")] sent_at: u64 }, Done }"#;

        assert_eq!(lines_of("a", before), ["serde: tag=kind no_answer{asked_at} done"]);
        assert_eq!(lines_of("a", after), lines_of("a", before));
        assert_ne!(lines_of("a", &before.replace("asked_at", "sent_at")), lines_of("a", before));
    }

    #[test]
    fn flags_and_metric_labels_are_pinned_but_plain_types_and_tests_are_not() {
        let source = r#"
            #[derive(clap::Args)] struct A { #[arg(long)] data_dir: u8, #[arg(long = "p2p-port")] port: u8 }
            fn f() { #[derive(Clone, EncodeLabelSet)] struct B { peer: u8 } }
            #[derive(Clone)] struct Plain { field: u8 }
            #[cfg(test)] mod tests { #[derive(Serialize)] struct C { field: u8 } }"#;

        assert_eq!(lines_of("a", source), ["clap: data_dir port(p2p-port)", "metric labels: peer"]);
    }

    #[test]
    fn log_fields_are_pinned_under_their_target() {
        let source = r#"
            const LOG_TARGET: &str = "old::path";
            fn f() {
                select! { _ = x => tracing::warn!(topic = "p2p", %peer, ?duty.slot, n = max(a, b), "Text {}", other) }
                debug!(target: LOG_TARGET, count, "Text");
                info!(target: "missed_duty", "Text");
            }"#;

        assert_eq!(
            lines_of("net::host", source),
            ["log missed_duty:", "log net::host: duty.slot n peer topic topic=p2p", "log old::path: count"]
        );
    }
}
