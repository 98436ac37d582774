//! `phalanx create enr` generates a node's identity key and prints its ENR. `phalanx enr` prints the ENR of an existing key.

use std::path::Path;
use std::process::ExitCode;

use anyhow::{Context, bail};
use cluster::{Enr, NodeKey};
use store::{directory, names};

use crate::{arguments, terminal};

pub(crate) fn create(arguments: &arguments::Enr) -> anyhow::Result<ExitCode> {
    let key = create_key(&arguments.data_dir)?;
    terminal::say(&Enr::new(&key, None, None).to_string())?;
    Ok(ExitCode::SUCCESS)
}

pub(super) fn create_key(data_dir: &Path) -> anyhow::Result<NodeKey> {
    let path = data_dir.join(names::PRIVATE_KEY);
    if path.try_exists().with_context(|| format!("cannot access {}", path.display()))? {
        bail!(
            "{} already exists, and a node key is never overwritten. Run `phalanx enr` to show its ENR",
            path.display()
        );
    }
    let mut randomness = super::create_cluster::randomness();
    let key = NodeKey::generate(&mut randomness).context("failed to generate a key")?;
    std::fs::create_dir_all(data_dir)
        .with_context(|| format!("cannot create directory {}", data_dir.display()))?;
    directory::write_file(&path, key.to_text().as_bytes(), 0o600)?;
    Ok(key)
}

pub(crate) fn show(node: &arguments::NodeFiles) -> anyhow::Result<ExitCode> {
    let key = store::cluster_files::load_key(&node.private_key_file)?;
    let record = Enr::new(&key, None, None).to_string();
    terminal::say(&record)?;
    let in_lock = node.lock().ok().and_then(|lock| {
        let position = usize::from(lock.share_index(&key.public_key()).ok()?.number()) - 1;
        Some(lock.definition.operators.get(position)?.enr.clone())
    });
    if let Some(other) = in_lock.filter(|other| *other != record) {
        eprintln!(
            "The cluster lock contains a different ENR for the same key:\n{}",
            terminal::one_line(&other)
        );
    }
    Ok(ExitCode::SUCCESS)
}
