//! Finds the node's data directory, by one rule for all commands. The first of these decides:
//!
//! 1. `lock-file`, as in Charon.
//! 2. `data-dir`.
//! 3. `.charon`, or the working directory if only that contains a node.
//!
//! Settings that point to two different nodes are an error.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use anyhow::{Context, bail, ensure};
use error_help::Explanation;
use store::config_file::is_same;
use store::names;

use super::role::Role;
use super::{Origin, Setting, Settings};

/// The default data directory, relative to the working directory. It has the same name as Charon's.
const DEFAULT: &str = ".charon";

pub(super) const CHOOSE: &str = "choose one with --data-dir";

pub(super) struct Directory {
    pub(super) path: PathBuf,
    /// Where else to look for a private key or keystores. With `lock-file`, Charon still takes them from `.charon`.
    other_places: Vec<PathBuf>,
    /// Whether the operator pointed at the directory, with `data-dir` or by running the command inside it.
    pub(super) is_chosen: bool,
    /// Whether the node seems to be run as Charon is: its files are named one by one, or it has a lock but no `phalanx.toml`.
    pub(super) is_like_charons: bool,
}

impl Directory {
    pub(super) fn private_key(&self) -> PathBuf {
        self.find(names::PRIVATE_KEY, &self.other_places)
    }

    pub(super) fn keystores(&self) -> PathBuf {
        self.find(names::KEYSTORES, [&self.path].into_iter().chain(&self.other_places))
    }

    fn find<'a>(&self, name: &str, places: impl IntoIterator<Item = &'a PathBuf>) -> PathBuf {
        let mut paths = places.into_iter().map(|place| place.join(name));
        paths.find(|path| path.exists()).unwrap_or_else(|| self.path.join(name))
    }
}

impl Settings {
    /// Determines the data directory, and sets `data-dir` and `lock-file` accordingly.
    pub(super) fn locate(&mut self) -> anyhow::Result<Directory> {
        self.prefer_typed_directory();
        let path = match (self.get("lock-file").cloned(), self.get("data-dir").cloned()) {
            (Some(lock), named) => self.directory_of_lock(&lock, named)?,
            (None, Some(named)) => self.named_directory(&named)?,
            (None, None) => self.default_directory()?,
        };

        // It is no error, because a command may have all that it needs in its flags.
        if path.join(names::LOCK).try_exists().is_err_and(|error| error.kind() == ErrorKind::PermissionDenied)
        {
            self.warnings.push(format!(
                "permission denied for {}, so the node's files and settings cannot be read. Run the command as the node's user",
                path.display()
            ));
        }

        let named = self.path("data-dir");
        let names_lock = self.get("lock-file").is_some();
        // A variable or a key that changes nothing is often there for Charon's other commands.
        let is_only_way = !names_lock && !is_same(&path, Path::new(DEFAULT));
        let is_pointed_at =
            self.get("data-dir").is_some_and(|named| named.origin == Origin::Flag || is_only_way);
        let directory = Directory {
            other_places: named
                .iter()
                .cloned()
                .chain((named.is_none() || names_lock).then(|| DEFAULT.into()))
                .collect(),
            is_chosen: is_pointed_at || is_same(&path, Path::new(".")),
            is_like_charons: names_lock
                || self.get("private-key-file").is_some()
                || (named.is_none() && has_lock(&path) && !path.join(names::CONFIGURATION).exists()),
            path,
        };

        if named.as_ref() != Some(&directory.path) {
            self.remove("data-dir");
        }
        self.set_default("data-dir", &directory.path);
        self.set_default("lock-file", &directory.path.join(names::LOCK));
        Ok(directory)
    }

    /// Lets `--data-dir` override the paths in variables and config files that only spell out Charon's defaults, and another private key.
    fn prefer_typed_directory(&mut self) {
        let Some(named) = self.get("data-dir").filter(|named| named.origin == Origin::Flag).cloned() else {
            return;
        };
        let directory = Path::new(&named.value);
        let has_key = directory.join(names::PRIVATE_KEY).exists();
        let has_default_lock = !is_same(&Path::new(".").join(directory), &Path::new(".").join(DEFAULT))
            && self.get("lock-file").is_some_and(|lock| {
                lock.origin != Origin::Flag && lock.value == Path::new(DEFAULT).join(names::LOCK)
            });

        let overridden = self.taken.extract_if(.., |setting| {
            let is_default = has_default_lock && Path::new(&setting.value).starts_with(DEFAULT);
            setting.origin != Origin::Flag && (is_default || (has_key && setting.name == "private-key-file"))
        });
        let differing = overridden
            .filter(|setting| !is_same(setting.value.as_ref(), &directory.join(names::PRIVATE_KEY)));
        self.warnings.extend(differing.map(|setting| format!("{setting} is overridden by {named}")));
    }

    fn directory_of_lock(&mut self, lock: &Setting, named: Option<Setting>) -> anyhow::Result<PathBuf> {
        let parent = Path::new(&lock.value).parent().filter(|parent| *parent != Path::new(""));
        let parent = parent.map_or_else(|| self.working_directory(), |parent| Ok(parent.to_owned()))?;

        if let Some(named) = named.filter(|named| !is_same(named.value.as_ref(), &parent)) {
            // Charon's `data-dir` is only where its key ceremony writes.
            let is_one_off =
                lock.origin == Origin::Flag && named.origin != Origin::Flag && !self.starts_node();
            ensure!(
                named.origin.is_charons() || is_one_off,
                Explanation::new(format!("{lock} and {named} point to different nodes"))
                    .help("remove one of them")
            );
            self.warnings.push(format!("ignoring {named}, because {lock} points to a different directory"));
        }
        Ok(parent)
    }

    fn named_directory(&mut self, named: &Setting) -> anyhow::Result<PathBuf> {
        let path = PathBuf::from(&named.value);
        if named.origin == Origin::Flag {
            // These work without a lock, and would describe the node at the default addresses.
            let needs_directory = self.is_one_of(&["status", "config check"]);
            ensure!(
                path.is_dir() || !needs_directory,
                "--data-dir: directory {} does not exist",
                path.display()
            );
            return Ok(path);
        }
        if !has_lock(DEFAULT.as_ref()) || is_same(&path, DEFAULT.as_ref()) {
            return Ok(path);
        }

        if !named.origin.is_charons() || has_lock(&path) || path.join(names::PRIVATE_KEY).exists() {
            bail!(
                Explanation::new(format!("{named} points to one node, but {DEFAULT} contains another"))
                    .help(CHOOSE)
            );
        }
        self.warnings
            .push(format!("{named} points to a directory with no cluster lock; using {DEFAULT} instead"));
        self.remove("data-dir");
        Ok(DEFAULT.into())
    }

    fn default_directory(&self) -> anyhow::Result<PathBuf> {
        let default = Path::new(DEFAULT);
        if self.is_inside_node {
            ensure!(
                !has_lock(default),
                Explanation::new(format!("this directory contains one node, and {DEFAULT} contains another"))
                    .help(CHOOSE)
            );
            return self.working_directory();
        }

        // An operator who joins may have a copy of some lock lying around.
        let may_join = self.role() == Role::Up
            && (!Path::new(names::PRIVATE_KEY).exists()
                || default.exists()
                || store::migrations::set_up_beside(default).is_some());
        if has_lock("".as_ref()) && !has_lock(default) && !may_join {
            self.working_directory()
        } else {
            Ok(default.into())
        }
    }

    fn working_directory(&self) -> anyhow::Result<PathBuf> {
        // The whole path reads better in messages. But a node keeps running when its directory is renamed, and has to find its files then.
        if self.starts_node() {
            return Ok(PathBuf::from("."));
        }
        std::env::current_dir().context("cannot find the current directory")
    }
}

fn has_lock(directory: &Path) -> bool {
    directory.join(names::LOCK).exists()
}
