//! Searches the surroundings of the path that a user has named for the keys to split.

use std::collections::VecDeque;
use std::fs;
use std::io::Read;
use std::path::{Path, PathBuf};

use cluster::words::count;
use custody::KeystoreDirectory;

/// The maximum depth of the search below the keystore directory.
const MAX_DEPTH: usize = 6;
/// The maximum number of files and directories to visit while searching for keystores.
const MAX_ENTRIES: usize = 100_000;

/// The maximum number of other directories that are tried, and of those that are named.
const MAX_TRIED: usize = 200;
const MAX_NAMED: usize = 5;

/// Says where the keys are, if `named` has none but is one step away from them.
pub(super) fn hints(named: &Path) -> Vec<String> {
    let (mut entries, _) = entries_below(named);
    entries.push(named.to_owned());
    let mut hints = Vec::from_iter(
        entries.iter().filter(|path| path.is_file()).filter_map(|file| packed(file)).take(MAX_NAMED),
    );

    // The nearest directories come first, and stand for those below them.
    let mut candidates = Vec::from_iter(entries.into_iter().filter(|path| path != named && path.is_dir()));
    candidates.sort_by_key(|path| path.components().count());
    candidates.truncate(MAX_TRIED);
    candidates.extend(
        named
            .parent()
            .map(|parent| if parent.as_os_str().is_empty() { Path::new(".") } else { parent }.to_owned()),
    );

    let mut found: Vec<PathBuf> = Vec::new();
    for directory in candidates {
        if found.len() == MAX_NAMED
            || found.iter().any(|known| directory.starts_with(known) || known.starts_with(&directory))
        {
            continue;
        }
        let Ok((keystores, _)) = KeystoreDirectory::read(&directory, None) else { continue };

        let keystores = keystores.declared().count();
        if keystores > 0 {
            hints.push(format!(
                "For the {} there, use --split-keys-dir {}",
                count(keystores, "keystore"),
                directory.display()
            ));
            found.push(directory);
        }
    }
    hints
}

/// Says how to unpack a file that holds many keystores.
fn packed(file: &Path) -> Option<String> {
    let path = file.display();
    match file.extension()?.to_str()? {
        "zip" => Some(format!("If the keystores are in {path}, extract it first")),
        "json" => {
            let mut start = zeroize::Zeroizing::new(Vec::new());
            fs::File::open(file).ok()?.take(256).read_to_end(&mut start).ok()?;

            let field = b"\"voting_keystore\"";
            start.windows(field.len()).any(|part| part == field).then(|| {
                format!(
                    "{path} is from Lighthouse's validator manager. `lighthouse validator-manager import` turns it into ordinary \
                     keystores, in the validator client's directory"
                )
            })
        }
        _ => None,
    }
}

/// Returns the warning that a directory was not searched completely. Keystores in it may have been missed, and those will not be split.
fn incomplete_search_warning(directory: &Path) -> String {
    format!("could not search all of {} for skipped keystores: check it manually", directory.display())
}

/// Lists the files and directories below `root`, without following links. Also returns a warning for each directory that could not be
/// searched completely.
pub(super) fn entries_below(root: &Path) -> (Vec<PathBuf>, Vec<String>) {
    let mut found = Vec::new();
    let mut warnings = Vec::new();
    let mut queue = VecDeque::from([(root.to_owned(), 0)]);
    while found.len() < MAX_ENTRIES
        && let Some((directory, depth)) = queue.pop_front()
    {
        let listing = if depth < MAX_DEPTH { fs::read_dir(&directory).ok() } else { None };
        let is_skipped = listing.is_none();
        if let Some(entries) = listing {
            for entry in entries.flatten().take(MAX_ENTRIES - found.len()) {
                if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
                    queue.push_back((entry.path(), depth + 1));
                }
                found.push(entry.path());
            }
        }
        if is_skipped || found.len() == MAX_ENTRIES {
            warnings.push(incomplete_search_warning(&directory));
        }
    }
    found.sort();
    (found, warnings)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_directory_below_or_above_is_named_and_so_is_a_packed_file() {
        let place = tempfile::tempdir().expect("a directory");
        let keys = place.path().join("data/teku");
        fs::create_dir_all(keys.join("logs")).expect("made");
        let shares = custody::NodeShares::from(vec![bls::SecretKey::from_wide_be(&[1]).expect("not zero")]);
        shares.write_keystores(&keys, custody::Protection::Insecure, None).expect("written");

        let expected = [format!("For the 1 keystore there, use --split-keys-dir {}", keys.display())];
        for named in ["data", "data/teku/logs", "data/teku/keystore-insecure-0.json"] {
            assert_eq!(hints(&place.path().join(named)), expected, "{named}");
        }

        let packed = place.path().join("validators.json");
        fs::write(&packed, r#"[{"voting_keystore":"{}"}]"#).expect("written");
        assert!(hints(&packed)[0].contains("validator-manager import"));
    }
}
