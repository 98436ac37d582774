//! Finds the node's directory, and completes the settings with what is there.

use std::path::{Path, PathBuf};

use anyhow::{Context, ensure};
use store::names;

use super::file::is_same;
use super::rules::Rule;
use super::{Origin, Setting, Settings};
use crate::arguments::P2P_PORT;

/// The node's directory in its parent, as Charon names it.
const DEFAULT: &str = ".charon";

impl Settings {
    pub(super) fn read_directory(&mut self) -> anyhow::Result<()> {
        self.prefer_named_directory()?;
        let names_files = self.get("lock-file").or(self.get("private-key-file")).is_some();
        let directory = self.directory()?;
        // It is no error, because a command may have all that it needs in its flags.
        if directory
            .join(names::LOCK)
            .try_exists()
            .is_err_and(|error| error.kind() == std::io::ErrorKind::PermissionDenied)
        {
            self.warnings.push(format!(
                "this user has no permission to enter {}, so the node's files and settings are not read. Run the command as the node's user",
                directory.display()
            ));
        }
        let (named, own) = (self.path("data-dir"), directory.join(names::CONFIGURATION));
        // Earlier releases looked in the default directory for every file that was not named.
        let default =
            Some(PathBuf::from(DEFAULT)).filter(|_| named.is_none() || self.get("lock-file").is_some());
        let is_here = is_same(&directory, Path::new("."));
        // Earlier releases of `phalanx run` ignored a variable or a key, which is often there for other commands.
        let is_only_way = self.get("lock-file").is_none() && !is_same(&directory, Path::new(DEFAULT));
        let is_chosen = is_here
            || self.get("data-dir").is_some_and(|named| {
                is_same(named.value.as_ref(), &directory) && (named.origin == Origin::Flag || is_only_way)
            });
        if named.as_ref() != Some(&directory) {
            self.remove("data-dir");
        }
        self.set_default("data-dir", &directory);
        self.set_default("lock-file", &directory.join(names::LOCK));

        if self.follows(Rule::TakesAnyClusterFile) && !self.other_words.is_empty() {
            return Ok(());
        }
        if own.is_file() && !self.files.iter().any(|read| is_same(read, &own)) {
            let is_asked_for = is_here && self.get("config-file").is_none();
            self.read_file(if is_asked_for {
                Origin::File(own.clone())
            } else {
                Origin::NodeFile(own.clone())
            })?;
        }
        let repeats = self.read_last_start(&directory.join(names::LAST_START))?;

        let first = |places: &[Option<PathBuf>], name: &str| {
            let mut paths = places.iter().flatten().map(|place| place.join(name));
            paths.find(|path| path.exists()).unwrap_or_else(|| directory.join(name))
        };
        self.set_default("private-key-file", &first(&[named.clone(), default.clone()], names::PRIVATE_KEY));
        let is_of_charon = named.is_none() && directory.join(names::LOCK).exists() && !own.exists();
        let is_like_up = self.follows(Rule::SetsUpNode)
            || (self.follows(Rule::AssumesSetUp) && !(repeats || names_files || is_of_charon));
        if is_like_up {
            self.set_default("p2p-tcp-address", format!("0.0.0.0:{P2P_PORT}").as_ref());
        }
        let keystores = match self.describes_node() {
            true => (is_like_up || self.runs_node_of_up(is_chosen, repeats))
                .then(|| directory.join(names::KEYSTORES)),
            false => Some(first(&[Some(directory.clone()), named, default], names::KEYSTORES)),
        };
        if let Some(keystores) =
            keystores.filter(|path| self.get("web3signer-url").is_none() || custody::has_keystores(path))
        {
            self.set_default("validator-keys-dir", &keystores);
        }
        self.warn_of_dropped_settings(&directory);
        Ok(())
    }

    /// Whether `phalanx run` signs with the node's keystores although no setting names them. It leaves them to a validator client, unless
    /// the operator has chosen the directory of a node that `phalanx up` made. A start that repeats the last one has that one's settings.
    fn runs_node_of_up(&self, is_directory_chosen: bool, repeats_last_start: bool) -> bool {
        self.has_keystores_of_up
            && is_directory_chosen
            && !repeats_last_start
            && !self.is_settled("validator-keys-dir")
    }

    /// `--data-dir` on the command line never gets the files that a variable or a file names for another node.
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
                "{lock} names the lock of another node than --data-dir does: leave one of them out"
            );
            let is_of_default = |setting: &mut Setting| {
                is_overruled(setting) && Path::new(&setting.value).starts_with(DEFAULT)
            };
            let dropped = self.taken.extract_if(.., is_of_default);
            self.warnings.extend(dropped.map(|setting| format!("{setting} has no effect beside {named}")));
        }
        for (flag, name) in [("lock-file", names::LOCK), ("private-key-file", names::PRIVATE_KEY)] {
            let Some(setting) = self.get(flag).cloned() else { continue };
            let own = Path::new(&named.value).join(name);
            let is_default =
                self.follows(Rule::DropsDefaultPaths) && setting.value == Path::new(DEFAULT).join(name);
            if is_default || (is_overruled(&setting) && own.exists() && (had_flag || flag != "lock-file")) {
                self.remove(flag);
                if !is_same(setting.value.as_ref(), &own) {
                    self.warnings.push(format!("{setting} has no effect beside {named}"));
                }
            }
        }
        Ok(())
    }

    fn directory(&mut self) -> anyhow::Result<PathBuf> {
        let current = || std::env::current_dir().context("cannot find the current directory");
        let (default, is_up) = (Path::new(DEFAULT), self.follows(Rule::SetsUpNode));
        let has_lock = |directory: &Path| directory.join(names::LOCK).exists();
        let named = self.get("data-dir").cloned();
        if let Some(lock) = self.get("lock-file").filter(|_| !is_up || named.is_none()).cloned() {
            let parent = Path::new(&lock.value).parent().filter(|parent| *parent != Path::new(""));
            let parent = parent.map_or_else(current, |parent| Ok(parent.to_owned()))?;
            if let Some(named) = named.filter(|named| !is_same(named.value.as_ref(), &parent)) {
                self.warnings
                    .push(format!("{named} is not the node's directory: that is where {lock} has the lock"));
            }
            return Ok(parent);
        }
        if let Some(named) = named {
            if named.origin == Origin::Flag && self.follows(Rule::NeedsNamedDirectory) {
                let path = Path::new(&named.value);
                ensure!(path.is_dir(), "--data-dir: there is no directory {}", path.display());
            }
            // Earlier releases ran the other commands in the default directory, whatever the variable or the key said.
            let always_counted = named.origin == Origin::Flag || self.follows(Rule::AlwaysTakesDataDir);
            if always_counted || is_same(named.value.as_ref(), default) || !has_lock(default) {
                return Ok(named.value.into());
            }
            let is_node = has_lock(named.value.as_ref());
            ensure!(
                !(is_node && self.follows(Rule::RefusesTwoNodes)),
                "{named} names one node, and {DEFAULT} is another: say with --data-dir which is meant"
            );
            self.warnings.push(match is_node {
                true => format!("{named} has no effect, because {DEFAULT} has a node too, which is used. Choose with --data-dir"),
                false => format!("{named} names a directory without a cluster lock, so {DEFAULT} is used"),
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
