//! The licences of the crates in the program, which have to come with it.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

use super::program::sources;
use super::{Release, output};
use crate::crash_sweep::cargo;

const NAMES: [&str; 6] = ["license", "licence", "copying", "copyright", "notice", "unlicense"];

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Part {
    pub(super) name: String,
    pub(super) version: String,
    pub(super) licence: String,
}

/// The crates of others in the program, in order.
pub(super) fn parts(release: &Release) -> Result<Vec<Part>, String> {
    let mut tree = cargo(&release.root, ["tree", "--locked", "--package", "phalanx", "--edges", "normal"]);
    let tree = output(tree.args(["--prefix", "none", "--format", "{p}|{l}", "--target", &release.target]))?;
    let parts: BTreeSet<Part> = tree.lines().filter_map(part).collect();
    Ok(parts.into_iter().collect())
}

fn part(line: &str) -> Option<Part> {
    let (package, licence) = line.split_once('|')?;
    let (name, rest) = package.split_once(" v")?;
    // Our own crates have their path here, and macros a remark.
    let (version, remark) = rest.split_once(' ').unwrap_or((rest, ""));
    let is_ours = remark.starts_with("(/");
    let licence = licence.trim_end_matches(" (*)");
    let [name, version, licence] = [name, version, licence].map(str::to_owned);
    (!is_ours).then_some(Part { name, version, licence })
}

/// All licences, each text once, with the crates that it is for.
pub(super) fn collect(parts: &[Part]) -> Result<Vec<u8>, String> {
    let sources = sources()?;
    let mut page = "The program contains these crates, each under the licence it names:\n\n".to_owned();
    let mut texts = BTreeMap::<String, BTreeSet<String>>::new();
    for Part { name, version, licence } in parts {
        let name = format!("{name}-{version}");
        let directory = sources.iter().map(|source| source.join(&name)).find(|directory| directory.exists());
        let directory = directory.ok_or_else(|| format!("the source of {name} is missing: cargo fetch"))?;
        for text in texts_in(&directory) {
            texts.entry(text).or_default().insert(name.clone());
        }
        page.push_str(&format!("{name}: {licence}\n"));
    }
    for (text, names) in texts {
        let names = names.into_iter().collect::<Vec<_>>().join(", ");
        page.push_str(&format!("\n\n{}\n{names}\n\n{}\n", "=".repeat(80), text.trim()));
    }
    Ok(page.into_bytes())
}

fn texts_in(directory: &Path) -> Vec<String> {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    let is_licence = |path: &Path| {
        let name = crate::name(path).to_lowercase();
        path.is_file() && NAMES.iter().any(|start| name.starts_with(start))
    };
    let paths = entries.map(|entry| entry.path()).filter(|path| is_licence(path));
    paths.flat_map(fs::read).map(|text| String::from_utf8_lossy(&text).replace('\r', "")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_crates_of_registries_are_parts() {
        let found = |line| part(line).map(|part| format!("{} {} {}", part.name, part.version, part.licence));
        assert_eq!(found("ring v0.17.14|ISC (*)").as_deref(), Some("ring 0.17.14 ISC"));
        assert_eq!(found("syn v2.0.1 (proc-macro)|MIT").as_deref(), Some("syn 2.0.1 MIT"));
        assert_eq!(found("eth v0.1.0 (/home/me/phalanx/crates/basics/eth)|MIT"), None);
    }
}
