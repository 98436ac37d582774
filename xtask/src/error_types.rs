//! Checks that no error type loses its `help:` lines.
//!
//! The standard `Error` trait has no place for help text, so the command line finds it by downcasting to each type in a list. The compiler
//! cannot check that this list is complete.

use std::collections::BTreeSet;
use std::path::Path;

use crate::sources::sources;
use crate::{name, packages, read};

const LIST: &str = "crates/phalanx/src/errors.rs";

pub(crate) fn check(root: &Path, complaints: &mut Vec<String>) {
    let list = read(&root.join(LIST));
    for package in packages(root) {
        let code: String = sources(&package.join("src")).iter().map(|file| read(file)).collect();
        let crate_name = match name(&package).as_str() {
            "phalanx" => "crate".to_owned(),
            other => other.replace('-', "_"),
        };

        for missing in missing_types(&crate_name, &code, &list) {
            complaints.push(format!(
                "`{missing}` of `{}` implements `Explain`: add it to {LIST}, or it prints no help lines",
                name(&package)
            ));
        }
    }
}

/// The types that implement `Explain` in a crate's `code` and are not in `list`. A crate may have several types of one name, and each
/// needs its own entry.
fn missing_types<'a>(crate_name: &str, code: &'a str, list: &str) -> Vec<&'a str> {
    let paths: BTreeSet<&str> =
        list.split("of::<").skip(1).filter_map(|rest| rest.split('>').next()).collect();
    let mut listed: Vec<&str> = paths
        .into_iter()
        .filter(|path| path.split("::").next() == Some(crate_name))
        .filter_map(|path| path.rsplit("::").next())
        .collect();

    let mut missing = Vec::new();
    for implementation in code.split("Explain for ").skip(1) {
        let type_name = implementation.split([' ', '<']).next().unwrap_or_default();
        match listed.iter().position(|listed| *listed == type_name) {
            Some(index) => _ = listed.swap_remove(index),
            None => missing.push(type_name),
        }
    }
    missing
}

#[cfg(test)]
mod tests {
    use super::missing_types;

    #[test]
    fn each_type_needs_its_own_entry_under_its_own_crate() {
        let code =
            "impl Explain for Error {}\nimpl error_help::Explain for Error {}\nimpl Explain for Other {}";
        let list = "of::<setup::Error>(e), of::<setup::backup::Error>(e), of::<setup::Other>(e)";

        assert_eq!(missing_types("setup", code, list), [""; 0]);
        assert_eq!(missing_types("setup", code, &list.replace("backup::", "")), ["Error"]);
        assert_eq!(missing_types("setup", code, &list.replace("setup::Other", "node::Other")), ["Other"]);
    }
}
