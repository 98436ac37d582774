//! `last-start.toml`: the settings that the node last started with, and where they came from.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use crate::config_file::{self, SyntaxError, quoted};
use crate::migrations::{self, KeptFlags};
use crate::{Error, cluster_files, directory, names};

const HEAD: &str =
    "# Written at each start of the node, for the other commands. Put your own settings in phalanx.toml.\n";

const STARTED_BY: &str = "started-by";
const FROM_FLAGS: &str = "from-flags";
const FROM_FILES: &str = "from-files";

/// The content of `last-start.toml`. Does not implement `Debug`, because values may be secrets.
#[derive(Clone, Default)]
pub struct LastStart {
    /// The values by flag name. Relative paths start in the node's directory.
    pub values: BTreeMap<String, String>,
    /// True for `phalanx up`, false for `phalanx run`.
    pub is_by_up: bool,
    /// The names of the settings that came from a command line.
    pub from_flags: BTreeSet<String>,
    /// The names of the settings that came from a source that is read again at each start, such as a config file.
    pub from_files: BTreeSet<String>,
    pub(crate) kept: KeptFlags,
}

impl LastStart {
    /// Returns `None` if the node has never started in this directory.
    ///
    /// # Errors
    /// The file exists, but cannot be read or parsed.
    pub fn read(directory: &Path) -> Result<Option<LastStart>, Error> {
        let path = directory.join(names::LAST_START);
        if path.symlink_metadata().is_err() {
            return Ok(None);
        }

        match LastStart::parse(&config_file::read(&path)?) {
            Ok(start) => Ok(Some(start)),
            Err(why) => Err(cluster_files::invalid("config file", &path, why.to_string())),
        }
    }

    /// Treats a missing or unreadable file as empty.
    pub fn read_or_default(directory: &Path) -> LastStart {
        LastStart::read(directory).ok().flatten().unwrap_or_default()
    }

    pub(crate) fn parse(text: &str) -> Result<LastStart, SyntaxError> {
        let mut start = LastStart::default();
        let mut started_by = None;
        for entry in config_file::parse(&migrations::escape_del(text))? {
            match entry.name.as_str() {
                STARTED_BY => started_by = Some(entry.value()),
                FROM_FLAGS => start.from_flags.extend(entry.items),
                FROM_FILES => start.from_files.extend(entry.items),
                _ if entry.value().is_empty() => {}
                _ => start.values.extend([(entry.name.clone(), entry.value())]),
            }
        }

        start.is_by_up = started_by.as_deref() == Some("up");
        migrations::complete_last_start(&mut start, text, started_by.is_some());
        Ok(start)
    }

    /// Whether the flag has yet to be migrated, and so applies to every `phalanx up`.
    pub fn is_kept(&self, name: &str) -> bool {
        self.kept.contains(name)
    }

    /// Writes the file for its owner only, because URLs and headers may contain secrets.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn write(&self, directory: &Path) -> Result<(), Error> {
        write_private(&directory.join(names::LAST_START), &self.to_toml())
    }

    pub(crate) fn to_toml(&self) -> String {
        let mut text = HEAD.to_owned();
        text += &line(STARTED_BY, if self.is_by_up { "up" } else { "run" });
        text += &list_line(FROM_FLAGS, &self.from_flags);
        text += &list_line(FROM_FILES, &self.from_files);
        text += &self.kept.to_toml();
        text.extend(self.values.iter().map(|(name, value)| line(name, value)));
        text
    }
}

pub(crate) fn line(name: &str, value: &str) -> String {
    format!("{name} = {}\n", quoted(value))
}

pub(crate) fn list_line(name: &str, items: &BTreeSet<String>) -> String {
    format!("{name} = [{}]\n", Vec::from_iter(items.iter().map(|item| quoted(item))).join(", "))
}

pub(crate) fn write_private(path: &Path, text: &str) -> Result<(), Error> {
    // A file that is mounted by itself is overwritten in place, and would keep its mode.
    let _ = fs::set_permissions(path, fs::Permissions::from_mode(0o600));
    directory::replace_file(path, text.as_bytes(), 0o600)?;
    directory::give_to_owner_of_parent(path);
    Ok(())
}
