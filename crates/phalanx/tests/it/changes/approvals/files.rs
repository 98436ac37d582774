//! All files below a directory at one moment.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Difference {
    Added,
    /// It has another content or other permissions.
    Changed,
    Deleted,
}

/// The permissions and the content of each file, by its path below the directory.
pub(super) struct Files(BTreeMap<String, (u32, Vec<u8>)>);

impl Files {
    /// Leaves out sockets, and the files that a running node deletes meanwhile.
    pub(super) fn read(root: &Path) -> Files {
        let mut files = BTreeMap::new();
        let mut directories = vec![root.to_owned()];
        while let Some(directory) = directories.pop() {
            for entry in fs::read_dir(directory).into_iter().flatten().flatten() {
                let path = entry.path();
                let Ok(metadata) = entry.metadata() else { continue };
                if metadata.is_dir() {
                    directories.push(path);
                } else if let Ok(content) = fs::read(&path) {
                    let name = path.strip_prefix(root).expect("it is below the root").display().to_string();
                    files.insert(name, (metadata.permissions().mode(), content));
                }
            }
        }
        Files(files)
    }

    pub(super) fn copy_to(&self, root: &Path) {
        for (name, (mode, content)) in &self.0 {
            let path = root.join(name);
            fs::create_dir_all(path.parent().expect("it is below the root")).expect("made");
            fs::write(&path, content).expect("written");
            fs::set_permissions(&path, Permissions::from_mode(*mode)).expect("it is ours");
        }
    }

    pub(super) fn differences_from(&self, before: &Files) -> BTreeSet<(Difference, String)> {
        let mut differences = BTreeSet::new();
        for name in self.0.keys().chain(before.0.keys()) {
            let difference = match (before.0.get(name), self.0.get(name)) {
                (None, _) => Difference::Added,
                (_, None) => Difference::Deleted,
                (old, new) if old != new => Difference::Changed,
                _ => continue,
            };
            differences.insert((difference, name.clone()));
        }
        differences
    }
}
