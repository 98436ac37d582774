//! The two directories of a node: one while it is set up, and one with the result.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, bail};
use cluster::Definition;
use store::{cluster_files, directory, names};

use crate::arguments::Run;

/// Where a node's files are.
#[derive(Clone, Debug)]
pub(super) struct Place {
    data: PathBuf,
    setup: PathBuf,
    /// The directory of the set-up while it is removed.
    rest: PathBuf,
}

impl Place {
    pub(super) fn new(data: &Path) -> anyhow::Result<Place> {
        let name = data.file_name().with_context(|| {
            format!("--data-dir: {} has no name; name a directory that does not exist yet", data.display())
        })?;
        let beside = |end: &str| data.with_file_name(format!("{}-{end}", name.to_string_lossy()));
        Ok(Place { data: data.to_owned(), setup: beside("setup"), rest: beside("setup-removed") })
    }

    pub(super) fn data(&self) -> &Path {
        &self.data
    }

    /// The directory with everything until the keys are made. `phalanx dkg --data-dir` could go on with it.
    pub(super) fn setup(&self) -> &Path {
        &self.setup
    }

    pub(super) fn journal(&self) -> PathBuf {
        self.setup.join(names::CEREMONY_JOURNAL)
    }

    /// The configuration of the node, which the set-up prepares.
    pub(super) fn configuration(&self) -> PathBuf {
        self.data.join(names::CONFIGURATION)
    }

    pub(super) fn prepared_configuration(&self) -> PathBuf {
        self.setup.join(names::CONFIGURATION)
    }

    /// Has the node use the files of this place.
    pub(super) fn adopt(&self, run: &mut Run) -> anyhow::Result<()> {
        if names_files(run) {
            bail!(
                "--lock-file and --private-key-file are for `phalanx run`: here --data-dir says where the files are"
            );
        }
        run.lock_file = self.data.join(names::LOCK);
        run.private_key_file = self.data.join(names::PRIVATE_KEY);
        if run.validator_keys_dir.is_none() {
            run.validator_keys_dir = Some(self.data.join(names::KEYSTORES));
        }
        if run.p2p_tcp_address.is_empty() {
            run.p2p_tcp_address = vec![([0, 0, 0, 0], crate::command::run::P2P_PORT).into()];
        }
        if run.p2p_tcp_address.iter().any(|address| address.port() == 0) {
            bail!("--p2p-tcp-address: the other nodes have to know the port, so it cannot be 0");
        }
        Ok(())
    }

    /// Whether nothing is left to do but to run the node.
    pub(super) fn is_set_up(&self) -> anyhow::Result<bool> {
        // A killed run may have left it.
        let _ = fs::remove_dir_all(&self.rest);
        Ok(exists(&self.data.join(names::LOCK))? && !exists(&self.setup)?)
    }

    /// Whether the node has its keys, and the others do not need it any more.
    pub(super) fn has_keys(&self) -> anyhow::Result<bool> {
        let path = self.data.join(names::LOCK);
        if !exists(&path)? || exists(&self.journal())? {
            return Ok(false);
        }
        let made = cluster_files::load_lock(&path)?.definition.definition_hash;
        let agreed = cluster_files::read_definition(&self.setup.join(names::DEFINITION));
        if agreed.is_ok_and(|agreed| agreed.definition_hash == made) {
            return Ok(true);
        }
        bail!(
            "{} has another cluster than the one that {} sets up: name another directory with --data-dir",
            self.data.display(),
            self.setup.display()
        )
    }

    pub(super) fn write_definition(&self, definition: &Definition) -> anyhow::Result<()> {
        Ok(directory::replace_file(&self.setup.join(names::DEFINITION), &definition.to_json(), 0o644)?)
    }

    /// Removes what only the set-up needed.
    pub(super) fn finish(&self) -> anyhow::Result<()> {
        let prepared =
            fs::read(self.prepared_configuration()).context("cannot read the node's configuration")?;
        directory::replace_file(&self.configuration(), &prepared, 0o600)?;
        // A half removed directory would be neither set up nor finished.
        let cannot_remove = || format!("cannot remove {}", self.setup.display());
        fs::rename(&self.setup, &self.rest).with_context(cannot_remove)?;
        fs::remove_dir_all(&self.rest).with_context(cannot_remove)
    }
}

/// Whether the flags say where the lock or the node's key is.
pub(super) fn names_files(run: &Run) -> bool {
    let default = Path::new(".charon");
    run.lock_file != default.join(names::LOCK) || run.private_key_file != default.join(names::PRIVATE_KEY)
}

fn exists(path: &Path) -> anyhow::Result<bool> {
    path.try_exists().with_context(|| format!("cannot look for {}", path.display()))
}
