//! The list of all parts of the program (SBOM), in the format CycloneDX: what a scanner for known weaknesses reads.

use std::collections::BTreeMap;
use std::path::PathBuf;

use serde_json::{Value, json};

use super::licences::Part;
use super::{Release, write};
use crate::read;

/// Writes `phalanx-VERSION.cdx.json`.
pub(super) fn pack(release: &Release, parts: &[Part]) -> Result<PathBuf, String> {
    let lock = read(&release.root.join("Cargo.lock"));
    let list = list(&release.version, parts, &checksums(&lock));
    let text = serde_json::to_string_pretty(&list).map_err(|error| error.to_string())? + "\n";
    let path = release.directory.join(format!("phalanx-{}.cdx.json", release.version));
    write(&path, text.as_bytes(), 0o644)?;
    Ok(path)
}

fn list(version: &str, parts: &[Part], checksums: &BTreeMap<(&str, &str), &str>) -> Value {
    let component = |part: &Part| {
        let package = format!("pkg:cargo/{}@{}", part.name, part.version);
        let mut component = json!({
            "type": "library", "bom-ref": package, "name": part.name, "version": part.version, "purl": package,
            // Older crates separate licences by a slash.
            "licenses": [{ "expression": part.licence.replace('/', " OR ") }],
        });
        if let Some(checksum) = checksums.get(&(part.name.as_str(), part.version.as_str())) {
            component["hashes"] = json!([{ "alg": "SHA-256", "content": checksum }]);
        }
        component
    };
    json!({
        "bomFormat": "CycloneDX",
        "specVersion": "1.5",
        "version": 1,
        "metadata": { "component": {
            "type": "application", "bom-ref": "phalanx", "name": "phalanx", "version": version,
            "licenses": [{ "expression": "MIT OR Apache-2.0" }],
        }},
        "components": parts.iter().map(component).collect::<Vec<_>>(),
    })
}

fn checksums(lock: &str) -> BTreeMap<(&str, &str), &str> {
    let packages = lock.split("[[package]]").filter_map(|package| {
        let find = |key| package.lines().find(|line| line.starts_with(key))?.split('"').nth(1);
        Some(((find("name = ")?, find("version = ")?), find("checksum = ")?))
    });
    packages.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_crate_has_its_licence_and_checksum() {
        let lock = "version = 4\n\n[[package]]\nname = \"a\"\nversion = \"1.0.0\"\nsource = \"x\"\nchecksum = \"ab01\"\n\n[[package]]\nname = \"ours\"\nversion = \"0.1.0\"\n";
        let part =
            Part { name: "a".to_owned(), version: "1.0.0".to_owned(), licence: "MIT/Apache-2.0".to_owned() };
        let list = list("0.1.0", &[part], &checksums(lock));
        let expected = json!([{
            "type": "library", "bom-ref": "pkg:cargo/a@1.0.0", "name": "a", "version": "1.0.0", "purl": "pkg:cargo/a@1.0.0",
            "licenses": [{ "expression": "MIT OR Apache-2.0" }], "hashes": [{ "alg": "SHA-256", "content": "ab01" }],
        }]);
        assert_eq!(list["components"], expected);
    }
}
