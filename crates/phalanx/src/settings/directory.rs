//! Locates the node's data directory, and fills in the remaining settings from the files in it.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use anyhow::{Context, ensure};
use error_help::Explanation;
use store::names;

use super::file::is_same;
use super::rules::Rule;
use super::{Origin, Setting, Settings};
use crate::arguments::P2P_PORT;

/// The default data directory, relative to the working directory. It has the same name as Charon's.
const DEFAULT: &str = ".charon";

/// The node's data directory, and the settings that led to it. The directory is normally `data-dir`, or the parent directory of
/// `lock-file`. Here a setting counts as set only if the operator gave it, not if it has its default value.
struct Directory {
    path: PathBuf,
    /// The directory that the operator gave as `data-dir`, if any. It is searched for node files, such as the private key, that no setting
    /// locates.
    ///
    /// This is not always the data directory in use (`self.path`). If `lock-file` is set too, every command except `phalanx up` uses the
    /// lock's directory.
    named: Option<PathBuf>,
    /// The `.charon` directory, where earlier releases looked for the node's files, such as its private key. For compatibility, it is
    /// searched for files that no setting locates.
    ///
    /// `None` if the node is located by `data-dir` alone. It stays set if the operator gives `lock-file`, or if the command has discarded
    /// `data-dir` in favour of a node in `.charon`.
    legacy: Option<PathBuf>,
    /// Whether `lock-file` or `private-key-file` was given.
    has_named_files: bool,
    /// Whether the operator pointed at this data directory, by running the command inside it or by naming it with `data-dir`. False, for
    /// example, if the command merely fell back to the default, `.charon`.
    is_chosen: bool,
}

impl Directory {
    /// Returns the path of the file `name` in the first of `places` that contains it, falling back to the data directory.
    fn find<'a>(&self, name: &str, places: impl IntoIterator<Item = &'a PathBuf>) -> PathBuf {
        let mut paths = places.into_iter().map(|place| place.join(name));
        paths.find(|path| path.exists()).unwrap_or_else(|| self.path.join(name))
    }

    fn other_places(&self) -> impl Iterator<Item = &PathBuf> {
        self.named.iter().chain(&self.legacy)
    }

    /// Returns true if the directory looks like Charon's. That means that `data-dir` was not given, and that the directory has a cluster
    /// lock but no `phalanx.toml` from `phalanx up`.
    fn is_of_charon(&self) -> bool {
        let has = |name| self.path.join(name).exists();
        self.named.is_none() && has(names::LOCK) && !has(names::CONFIGURATION)
    }
}

impl Settings {
    pub(super) fn read_directory(&mut self) -> anyhow::Result<()> {
        self.prefer_named_directory()?;
        let directory = self.choose_directory()?;
        if self.follows(Rule::TakesAnyClusterFile) && !self.other_words.is_empty() {
            return self.offer_migrated_lines();
        }
        self.read_node_file(&directory.path)?;
        self.read_fleet(&directory.path)?;
        let repeats = self.read_last_start(&directory.path)?;
        self.offer_migrated_lines()?;
        self.offer(self.fleet_ports.clone())?;
        self.offer(self.package_defaults.clone())?;
        self.set_default("private-key-file", &directory.find(names::PRIVATE_KEY, directory.other_places()));
        self.is_like_up = self.follows(Rule::SetsUpNode)
            || (self.follows(Rule::FollowsLastStart) && self.was_started_by_up())
            || (self.follows(Rule::AssumesSetUp)
                && !(repeats || directory.has_named_files || directory.is_of_charon()));
        if self.is_like_up {
            self.set_default("p2p-tcp-address", format!("0.0.0.0:{P2P_PORT}").as_ref());
        }
        let is_needed = |path: &PathBuf| self.get("web3signer-url").is_none() || custody::has_keystores(path);
        if let Some(keystores) = self.default_keystores(&directory, repeats).filter(is_needed) {
            self.set_default("validator-keys-dir", &keystores);
        }
        self.warn_of_dropped_settings(&directory.path, repeats);
        Ok(())
    }

    /// Determines the data directory, and sets `data-dir` and `lock-file` accordingly.
    fn choose_directory(&mut self) -> anyhow::Result<Directory> {
        let path = self.directory()?;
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
        // Earlier releases of `phalanx run` ignored a variable or a key, which is often there for other commands.
        let is_only_way = !names_lock && !is_same(&path, Path::new(DEFAULT));
        let is_pointed_at = |named: &Setting| {
            is_same(named.value.as_ref(), &path) && (named.origin == Origin::Flag || is_only_way)
        };
        let is_chosen = is_same(&path, Path::new(".")) || self.get("data-dir").is_some_and(is_pointed_at);
        let legacy = if named.is_none() || names_lock { Some(PathBuf::from(DEFAULT)) } else { None };
        let has_named_files = names_lock || self.get("private-key-file").is_some();
        if named.as_ref() != Some(&path) {
            self.remove("data-dir");
        }
        self.set_default("data-dir", &path);
        self.set_default("lock-file", &path.join(names::LOCK));
        Ok(Directory { path, named, legacy, has_named_files, is_chosen })
    }

    /// Reads `phalanx.toml` from the node's directory, unless it has already been read.
    ///
    /// An invalid value in the file is normally ignored with a warning. Earlier releases did not read the file, so an error would break
    /// commands that used to work.
    ///
    /// The exception is if `directory` is the working directory and `--config-file` is not set. The file is then the default config file,
    /// and an invalid value is an error.
    fn read_node_file(&mut self, directory: &Path) -> anyhow::Result<()> {
        let own = directory.join(names::CONFIGURATION);
        if !own.is_file() || self.files.iter().any(|read| is_same(read, &own)) {
            return Ok(());
        }
        let is_explicit = is_same(directory, Path::new(".")) && self.get("config-file").is_none();
        self.read_file(if is_explicit { Origin::File(own) } else { Origin::NodeFile(own) })
    }

    /// Returns the default for `validator-keys-dir`, if any.
    ///
    /// `phalanx run` normally has none, because it leaves signing to a separate validator client. It defaults to the node's own keystores
    /// only if all of these hold:
    ///
    /// - `phalanx up` set the node up to sign by itself.
    /// - The operator selected the node's directory, through `data-dir` or by running the command there.
    /// - The command is not reusing the settings from the node's last start (`repeats_last_start`), which already say where the keystores
    ///   are.
    fn default_keystores(&self, directory: &Directory, repeats_last_start: bool) -> Option<PathBuf> {
        if !self.describes_node() {
            return Some(
                directory
                    .find(names::KEYSTORES, [&directory.path].into_iter().chain(directory.other_places())),
            );
        }
        let runs_node_of_up = self.has_keystores_of_up
            && directory.is_chosen
            && !repeats_last_start
            && !self.is_settled("validator-keys-dir");
        if self.is_like_up || runs_node_of_up { Some(directory.path.join(names::KEYSTORES)) } else { None }
    }

    /// Lets the `--data-dir` flag override a `lock-file` or `private-key-file` from an environment variable or config file. Those paths may
    /// be meant for another node.
    ///
    /// If `--data-dir` contains a private key, that key wins. What happens to a `lock-file` outside `--data-dir` depends on the command:
    ///
    /// - `up`, `check` and `enr` drop the setting if `--data-dir` contains a lock. `up` and `check` also drop a setting that equals the
    ///   default, `.charon/cluster-lock.json`.
    /// - Other commands drop the setting with a warning if it equals that default. They fail for any other path.
    fn prefer_named_directory(&mut self) -> anyhow::Result<()> {
        let Some(named) = self.get("data-dir").cloned() else { return Ok(()) };
        let is_overruled = |setting: &Setting| named.origin == Origin::Flag && setting.origin != Origin::Flag;
        let had_flag = self.follows(Rule::AlwaysTakesDataDir);
        if let Some(lock) = self.get("lock-file").filter(|lock| !had_flag && is_overruled(lock)).cloned()
            && !is_same(
                &Path::new(".").join(&lock.value).with_file_name(""),
                &Path::new(".").join(&named.value),
            )
        {
            ensure!(
                lock.value == Path::new(DEFAULT).join(names::LOCK),
                Explanation::new(format!("{lock} and --data-dir point to different nodes"))
                    .help("remove one of them")
            );
            let is_of_default = |setting: &mut Setting| {
                is_overruled(setting) && Path::new(&setting.value).starts_with(DEFAULT)
            };
            let dropped = self.taken.extract_if(.., is_of_default);
            self.warnings.extend(dropped.map(|setting| format!("{setting} is overridden by {named}")));
        }
        for (flag, name) in [("lock-file", names::LOCK), ("private-key-file", names::PRIVATE_KEY)] {
            let Some(setting) = self.get(flag).cloned() else { continue };
            let own = Path::new(&named.value).join(name);
            let is_default =
                self.follows(Rule::DropsDefaultPaths) && setting.value == Path::new(DEFAULT).join(name);
            if is_default || (is_overruled(&setting) && own.exists() && (had_flag || flag != "lock-file")) {
                self.remove(flag);
                if !is_same(setting.value.as_ref(), &own) {
                    self.warnings.push(format!("{setting} is overridden by {named}"));
                }
            }
        }
        Ok(())
    }

    fn directory(&mut self) -> anyhow::Result<PathBuf> {
        // The whole path reads better in messages. But a node keeps running when its directory is renamed, and has to find its files then.
        let starts_node = self.follows(Rule::StartsNode);
        let current = || {
            if starts_node {
                return Ok(PathBuf::from("."));
            }
            std::env::current_dir().context("cannot find the current directory")
        };
        let default = Path::new(DEFAULT);
        let is_up = self.follows(Rule::SetsUpNode);
        let has_lock = |directory: &Path| directory.join(names::LOCK).exists();
        let named = self.get("data-dir").cloned();
        if (!is_up || named.is_none())
            && let Some(lock) = self.get("lock-file").cloned()
        {
            let parent = Path::new(&lock.value).parent().filter(|parent| *parent != Path::new(""));
            let parent = parent.map_or_else(current, |parent| Ok(parent.to_owned()))?;
            if let Some(named) = named.filter(|named| !is_same(named.value.as_ref(), &parent)) {
                self.warnings.push(format!(
                    "{named} is not used as the data directory, because {lock} points to a different directory"
                ));
            }
            return Ok(parent);
        }
        if let Some(named) = named {
            if named.origin == Origin::Flag && self.follows(Rule::NeedsNamedDirectory) {
                let path = Path::new(&named.value);
                ensure!(path.is_dir(), "--data-dir: directory {} does not exist", path.display());
            }
            // Earlier releases ran the other commands in the default directory, whatever the variable or the key said.
            let always_counted = named.origin == Origin::Flag || self.follows(Rule::AlwaysTakesDataDir);
            if always_counted || is_same(named.value.as_ref(), default) || !has_lock(default) {
                return Ok(named.value.into());
            }
            let is_node = has_lock(named.value.as_ref());
            ensure!(
                !(is_node && self.follows(Rule::RefusesTwoNodes)),
                Explanation::new(format!("{named} points to one node, but {DEFAULT} contains another"))
                    .help("choose one with --data-dir")
            );
            self.warnings.push(if is_node {
                format!("ignoring {named} and using the node in {DEFAULT}. To choose, pass --data-dir")
            } else {
                format!("{named} points to a directory with no cluster lock; using {DEFAULT} instead")
            });
            self.remove("data-dir");
        }
        // An operator who joins may have a copy of some lock lying around.
        let may_join = is_up
            && (!Path::new(names::PRIVATE_KEY).exists()
                || default.exists()
                || Path::new(".charon-setup").exists());
        if has_lock(Path::new("")) && !has_lock(default) && !may_join {
            current()
        } else {
            Ok(default.into())
        }
    }

    fn set_default(&mut self, name: &str, value: &Path) {
        if self.flag(name).is_some() && self.get(name).is_none() {
            self.taken.push(Setting::new(name, value, Origin::Default));
        }
    }
}
