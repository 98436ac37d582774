//! Finds world-readable secrets, which can result from a copy that did not preserve file modes.
//!
//! Group access is treated as deliberate: Kubernetes grants it with `fsGroup`, and operators grant it to a validator client.

use std::collections::BTreeSet;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use custody::{KeystoreDirectory, Passphrase};
use rustix::fs::{StatVfsMountFlags, statvfs};

use crate::{DataDirectory, names};

const OTHERS_READ: u32 = 0o004;
const OTHERS_ENTER: u32 = 0o001;

/// The files with a node's secrets.
#[derive(Debug, Default)]
pub struct SecretFiles {
    /// The node's private key file and its passphrase file, if any. A warning about permissions lists each of these individually.
    single: Vec<PathBuf>,
    /// One path per key share: its password file, or the keystore itself if there is no password file. There may be thousands, so a warning
    /// about permissions names their directories instead.
    shares: Vec<PathBuf>,
}

impl SecretFiles {
    /// Collects the paths of the node's secret files. `keystores` is the keystore directory, or `None` if the node does not sign with key
    /// shares itself. The default directory is then searched, because it may hold key shares for an external validator client.
    pub fn find(
        data: &DataDirectory,
        node_key: &Path,
        keystores: Option<&Path>,
        passphrase: Option<&Passphrase>,
    ) -> SecretFiles {
        let single = [Some(node_key), passphrase.and_then(Passphrase::file)];
        let mut files = SecretFiles {
            single: single.into_iter().flatten().map(Path::to_owned).collect(),
            shares: Vec::new(),
        };

        // Phalanx and Charon write readable keystores, and protect only their random passwords. A passphrase may be guessed.
        let directory = keystores.map_or_else(|| data.path(names::KEYSTORES), Path::to_owned);
        if let Ok((found, _)) = KeystoreDirectory::read(&directory, None) {
            files.shares =
                found.files().map(|(keystore, password)| password.unwrap_or(keystore).to_owned()).collect();
        }
        files
    }

    /// Returns the files and directories whose permissions need tightening. Empty if other users cannot read any secret.
    pub fn exposed(&self) -> Vec<String> {
        let files = self.single.iter().filter_map(|file| exposed(file));
        let directories = self.shares.iter().filter_map(|file| Some(exposed(file)?.parent()?.to_owned()));

        let paths: BTreeSet<PathBuf> = files.chain(directories).collect();
        paths.iter().map(|path| path.display().to_string()).collect()
    }
}

/// The file's real path, if other users can reach and read it.
fn exposed(file: &Path) -> Option<PathBuf> {
    let grants = |path: &Path, bit| path.metadata().is_ok_and(|found| found.mode() & bit != 0);
    if !grants(file, OTHERS_READ) || !file.is_file() {
        return None;
    }

    let file = file.canonicalize().ok()?;
    let is_reachable = file.ancestors().skip(1).all(|directory| grants(directory, OTHERS_ENTER));

    // Containers mount their secrets read-only and readable, from a directory that is closed on the host.
    let is_mounted_secret =
        statvfs(&file).is_ok_and(|mount| mount.f_flag.contains(StatVfsMountFlags::RDONLY));
    (is_reachable && !is_mounted_secret).then_some(file)
}

#[cfg(test)]
mod tests {
    use std::fs::{self, Permissions};
    use std::os::unix::fs::{PermissionsExt, symlink};

    use super::*;

    #[test]
    fn a_secret_is_exposed_only_if_others_can_enter_every_directory_above_its_real_path() {
        // The default directory for temporary files may be private.
        let place = tempfile::tempdir_in("/tmp").expect("a directory");
        let home = place.path().canonicalize().expect("a path");
        let (keys, secret, link) = (home.join("keys"), home.join("keys/secret"), home.join("link"));
        fs::create_dir(&keys).expect("created");
        fs::write(&secret, "").expect("written");
        symlink(&secret, &link).expect("linked");

        let files = SecretFiles { single: vec![link], shares: vec![secret.clone(), home.join("deleted")] };
        let exposed_with = |modes: [u32; 3]| {
            for (path, mode) in [&home, &keys, &secret].into_iter().zip(modes) {
                fs::set_permissions(path, Permissions::from_mode(mode)).expect("changed");
            }
            files.exposed()
        };

        let both = [&keys, &secret].map(|path| path.display().to_string());
        assert_eq!(exposed_with([0o755, 0o755, 0o644]), both);
        assert_eq!(exposed_with([0o711, 0o711, 0o444]), both, "the names are easy to guess");

        for (modes, setup) in [
            ([0o755, 0o755, 0o400], "as written"),
            ([0o755, 0o750, 0o644], "after the advised chmod"),
            ([0o700, 0o755, 0o644], "Docker, DAppNode and systemd"),
            ([0o2777, 0o2775, 0o660], "a Kubernetes volume with fsGroup"),
            ([0o3777, 0o755, 0o440], "the Helm chart's Secrets"),
        ] {
            assert!(exposed_with(modes).is_empty(), "{setup}");
        }
    }
}
