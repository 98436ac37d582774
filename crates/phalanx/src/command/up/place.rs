//! A node's data directory, and the subdirectory that holds the setup state until the keys are generated.

use std::fs::{self, File, TryLockError};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use anyhow::{Context, bail};
use cluster::Definition;
use error_help::Explanation;
use store::{cluster_files, directory, names};

use crate::errors::Help;

/// The name of the directory that the key ceremony writes its result to, inside `.phalanx.setup`, the working directory of `phalanx up`.
///
/// After the ceremony, the files move one by one to the node's data directory. A half-emptied output directory would look like an
/// unfinished ceremony. So the directory is first renamed to `node-moving`, which tells a restart to finish the move.
const OUTPUT: &str = "node";
const MOVING: &str = "node-moving";

/// The paths of a node's data directory and setup directory.
#[derive(Clone, Debug)]
pub(super) struct Place {
    data: PathBuf,
    setup: PathBuf,
}

impl Place {
    pub(super) fn new(data: &Path) -> anyhow::Result<Place> {
        let inside = data.join(names::SET_UP);
        let setup =
            if exists(&inside)? { inside } else { store::migrations::set_up_beside(data).unwrap_or(inside) };
        Ok(Place { data: data.to_owned(), setup })
    }

    pub(super) fn data(&self) -> &Path {
        &self.data
    }

    /// Returns the directory in which `phalanx up` keeps its progress while it creates or joins a cluster, until the keys are generated. It
    /// is also a valid `--data-dir` for `phalanx dkg`, so that command can resume an interrupted key ceremony.
    pub(super) fn setup(&self) -> &Path {
        &self.setup
    }

    /// Returns the directory to which the key ceremony writes the cluster lock and this node's key shares.
    pub(super) fn output(&self) -> PathBuf {
        if self.setup.ends_with(names::SET_UP) { self.setup.join(OUTPUT) } else { self.data.clone() }
    }

    /// Returns the path to which the setup directory is renamed just before it is deleted. That way, an interrupted deletion leaves nothing
    /// that looks like an unfinished cluster setup.
    fn rest(&self) -> PathBuf {
        let mut path = self.setup.clone().into_os_string();
        path.push("-removed");
        path.into()
    }

    pub(super) fn journal(&self) -> PathBuf {
        self.setup.join(names::CEREMONY_JOURNAL)
    }

    /// Returns the path of `phalanx.toml` in the data directory of the node that `phalanx up` is setting up.
    pub(super) fn configuration(&self) -> PathBuf {
        self.data.join(names::CONFIGURATION)
    }

    pub(super) fn prepared_configuration(&self) -> PathBuf {
        self.setup.join(names::CONFIGURATION)
    }

    /// Locks the setup directory against other processes for as long as the returned file is open. Returns `None` if no setup has started.
    pub(super) fn claim(&self) -> anyhow::Result<Option<File>> {
        let Ok(directory) = File::open(&self.setup) else { return Ok(None) };
        // Some file systems have no locks.
        if let Err(TryLockError::WouldBlock) = directory.try_lock() {
            bail!(
                Explanation::new(format!(
                    "another `phalanx up` is already setting up a node in {}",
                    self.data.display()
                ))
                .help("stop it, or choose another directory with --data-dir")
            );
        }
        Ok(Some(directory))
    }

    /// Fails if the data directory cannot hold a new node's keys. Before cluster setup starts, it must be empty apart from TOML or YAML
    /// config files, `lost+found`, and the paths in `named`. Those are the files given on the command line, such as a password file.
    pub(super) fn require_usable(&self, named: &[&Path]) -> anyhow::Result<()> {
        let data = self.data.display();
        let output = self.output();
        if !exists(&output.join(names::LOCK))? {
            directory::require_free_for_node(&output)
                .with_context(|| format!("--data-dir: cannot store the keys in {data}"))?;
        }
        let Ok(entries) = fs::read_dir(&self.data) else { return Ok(()) };
        if output == self.data {
            return Ok(());
        }
        let named: Vec<PathBuf> = named.iter().filter_map(|path| path.canonicalize().ok()).collect();
        let has_begun = exists(&self.setup)?;
        let is_in_the_way = |path: &PathBuf| {
            let is_of_a_node = [names::LOCK, names::PRIVATE_KEY, names::KEYSTORES, names::LEDGER]
                .iter()
                .any(|name| path.ends_with(name));
            let has_settings =
                path.extension().is_some_and(|end| ["toml", "yaml", "yml"].iter().any(|known| end == *known));
            let is_named =
                path.canonicalize().is_ok_and(|path| named.iter().any(|named| named.starts_with(&path)));
            is_of_a_node || !(has_begun || has_settings || is_named || path.ends_with("lost+found"))
        };
        match entries.flatten().map(|entry| entry.path()).filter(is_in_the_way).min() {
            Some(_) if self.data.join(names::KEYSTORES).exists() && !self.data.join(names::LOCK).exists() => {
                bail!(
                    Explanation::new(format!(
                        "--data-dir: {data} is not empty: it contains key shares, but no {}",
                        names::LOCK
                    ))
                    .help("To run that node, copy the cluster lock into the directory")
                    .help("For a new cluster, choose another directory")
                )
            }
            Some(found) => bail!(
                Explanation::new(format!(
                    "--data-dir: {data} is not empty, and existing files are never overwritten"
                ))
                .help(format!(
                    "Choose another directory, or move {} and everything else out of this one",
                    found.display()
                ))
            ),
            None => Ok(()),
        }
    }

    /// Returns true if cluster setup is complete: the data directory has a cluster lock, and the setup directory is gone.
    pub(super) fn is_set_up(&self) -> anyhow::Result<bool> {
        // A killed run may have left it.
        let _ = fs::remove_dir_all(self.rest());
        Ok(exists(&self.data.join(names::LOCK))? && !exists(&self.setup)?)
    }

    /// Returns true if the key ceremony is over for this node: it has its key shares, and no other node still needs anything from it.
    pub(super) fn has_keys(&self) -> anyhow::Result<bool> {
        if exists(&self.setup.join(MOVING))? {
            return Ok(true);
        }
        let path = self.output().join(names::LOCK);
        if !exists(&path)? || exists(&self.journal())? {
            return Ok(false);
        }
        let made = cluster_files::load_lock(&path)?.definition.definition_hash;
        let agreed = cluster_files::read_definition(&self.setup.join(names::DEFINITION));
        if agreed.is_ok_and(|agreed| agreed.definition_hash == made) {
            return Ok(true);
        }
        bail!(
            Explanation::new(format!(
                "{} contains a different cluster from the one being set up in {}",
                self.data.display(),
                self.setup.display()
            ))
            .help("choose another directory with --data-dir")
        )
    }

    pub(super) fn write_definition(&self, definition: &Definition) -> anyhow::Result<()> {
        Ok(directory::replace_file(&self.setup.join(names::DEFINITION), &definition.to_json(), 0o644)?)
    }

    /// Moves the key ceremony's output into the node's directory, and removes the setup files. If a crash interrupts this, calling it again
    /// finishes the job.
    pub(super) fn finish(&self) -> anyhow::Result<()> {
        if self.output() != self.data {
            self.move_result()
                .with_context(|| format!("cannot move the node's files out of {}", self.setup.display()))
                .help("Fix the problem and run the same command again")?;
        }
        self.complete_configuration().context("cannot write the node's config file")?;
        // A half removed directory would be neither set up nor finished.
        let cannot_remove = || format!("cannot remove {}", self.setup.display());
        fs::rename(&self.setup, self.rest()).with_context(cannot_remove)?;
        fs::remove_dir_all(self.rest()).with_context(cannot_remove)
    }

    /// Moves the key ceremony's output into the node's directory. `cluster-lock.json` is moved last, so its presence implies that all other
    /// files are there.
    fn move_result(&self) -> anyhow::Result<()> {
        let moving = self.setup.join(MOVING);
        if !exists(&moving)? {
            custody::durable::rename(&self.output(), &moving)?;
        }
        // If another user owns the directory, the permissions of the files have to suffice.
        let _ = fs::set_permissions(&self.data, fs::Permissions::from_mode(0o700));
        let mut files = fs::read_dir(&moving)?
            .map(|entry| Ok(entry?.file_name()))
            .collect::<std::io::Result<Vec<_>>>()?;
        files.sort_by_key(|name| name == names::LOCK);
        for name in files {
            let target = self.data.join(&name);
            if target.symlink_metadata().is_ok() {
                bail!("{} already exists", target.display());
            }
            custody::durable::rename(&moving.join(&name), &target)?;
        }
        Ok(())
    }

    /// Merges the settings that `phalanx up` generated while creating or joining the cluster into the node's `phalanx.toml`. If the
    /// operator has already written that file, its values take precedence.
    fn complete_configuration(&self) -> anyhow::Result<()> {
        let path = self.configuration();
        let prepared = fs::read_to_string(self.prepared_configuration())?;
        let own = if exists(&path)? { fs::read(&path)? } else { Vec::new() };
        let own = cluster::text::decode(&own)?;
        let key = |line: &str| {
            line.split('=').next().unwrap_or_default().trim().trim_matches(['"', '\'']).replace('_', "-")
        };
        let new = prepared.split_inclusive('\n').filter(|line| own.lines().all(|own| key(own) != key(line)));
        Ok(directory::replace_file(&path, new.chain([&*own]).collect::<String>().as_bytes(), 0o600)?)
    }
}

fn exists(path: &Path) -> anyhow::Result<bool> {
    path.try_exists().with_context(|| format!("cannot access {}", path.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_move_that_was_interrupted_goes_on_and_overwrites_nothing() {
        let directory = tempfile::tempdir().expect("a directory");
        let place = Place::new(directory.path()).expect("it can be read");
        let write = |path: PathBuf, text: &str| fs::write(path, text).expect("written");
        let read = |name: &str| fs::read_to_string(place.data().join(name)).ok();
        fs::create_dir_all(place.output()).expect("made");
        [names::LOCK, names::PRIVATE_KEY]
            .into_iter()
            .for_each(|name| write(place.output().join(name), "new"));
        write(place.journal(), "");
        write(place.prepared_configuration(), "# Head\np2p-peers = [\"1=a:1\"]\np2p-relays = []\n");
        write(place.configuration(), "p2p_relays = [\"https://own\"]");
        write(place.data().join(names::PRIVATE_KEY), "old");
        assert!(place.finish().is_err());
        assert_eq!((read(names::PRIVATE_KEY).as_deref(), read(names::LOCK)), (Some("old"), None));
        assert!(place.has_keys().expect("it can be read"));

        fs::remove_file(place.data().join(names::PRIVATE_KEY)).expect("removed");
        place.finish().expect("it goes on");
        assert_eq!(read(names::PRIVATE_KEY).as_deref(), Some("new"));
        let configuration = "# Head\np2p-peers = [\"1=a:1\"]\np2p_relays = [\"https://own\"]";
        assert_eq!(read(names::CONFIGURATION).as_deref(), Some(configuration));
        assert!(place.is_set_up().expect("it can be read"));
    }
}
