//! Finds and removes other users' access to a node's files, which can result from a copy that did not preserve file modes.
//!
//! Group access is treated as deliberate: Kubernetes grants it with `fsGroup`, and operators grant it to a validator client.

use std::collections::BTreeSet;
use std::fs::{self, Permissions};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};

use custody::{KeystoreDirectory, Passphrase};
use eth::PublicKeyBytes;
use rustix::fs::{StatVfsMountFlags, statvfs};

use crate::{DataDirectory, names};

const OTHERS_READ: u32 = 0o004;
const OTHERS_WRITE: u32 = 0o002;
const OTHERS_ENTER: u32 = 0o001;
const OTHERS_ALL: u32 = 0o007;
const STICKY: u32 = 0o1000;

#[derive(Debug, Default)]
pub struct SecretFiles {
    node_key: PathBuf,
    passphrase: Option<PathBuf>,
    /// One path per key share: its password file, or the keystore itself if there is no password file. There may be thousands, so a warning
    /// about permissions names their directories instead.
    shares: Vec<ShareFile>,
    /// The directory with the keystores, if the node signs with them itself. Otherwise a validator client may use them as another user.
    own_keystores: Option<PathBuf>,
}

#[derive(Debug, Default)]
struct ShareFile {
    path: PathBuf,
    declared_key: Option<PublicKeyBytes>,
    /// False for a keystore without a password file, unless the node has a passphrase.
    can_be_opened: bool,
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
        let mut files = SecretFiles {
            node_key: node_key.to_owned(),
            passphrase: passphrase.and_then(Passphrase::file).map(Path::to_owned),
            shares: Vec::new(),
            own_keystores: keystores.map(Path::to_owned),
        };

        // Phalanx and Charon write readable keystores, and protect only their random passwords. A passphrase may be guessed.
        let directory = keystores.map_or_else(|| data.path(names::KEYSTORES), Path::to_owned);
        if let Ok((found, _)) = KeystoreDirectory::read(&directory, None) {
            for ((keystore, password), (_, declared_key)) in found.files().zip(found.declared()) {
                files.shares.push(ShareFile {
                    path: password.unwrap_or(keystore).to_owned(),
                    declared_key,
                    can_be_opened: password.is_some() || passphrase.is_some(),
                });
            }
        }
        files
    }

    /// Returns the files and directories whose permissions need tightening. Empty if other users cannot read any secret.
    pub fn exposed(&self) -> Vec<String> {
        let files = self.passphrase.iter().chain([&self.node_key]).filter_map(|file| exposed(file));
        let directories =
            self.shares.iter().filter_map(|file| Some(exposed(&file.path)?.parent()?.to_owned()));

        let paths: BTreeSet<PathBuf> = files.chain(directories).collect();
        paths.iter().map(|path| path.display().to_string()).collect()
    }

    /// Removes other users' access to the secrets that the node signs with, and their write access to its other files. `signer_keys` are
    /// the TLS keys for its remote signers. Keystores that it does not load may belong to a validator client. Returns the changed paths.
    ///
    /// Files that belong to another user or cannot be changed stay as they are, and [`exposed`](Self::exposed) still reports them.
    pub fn restrict<'a>(
        &self,
        data: &DataDirectory,
        signer_keys: impl Iterator<Item = &'a Path>,
        is_own_share: impl Fn(&PublicKeyBytes) -> bool,
    ) -> Vec<PathBuf> {
        // A link under one of these names may lead to a directory that is shared on purpose.
        let unless_linked =
            |name: &str| Some(data.path(name)).filter(|path| !path.is_symlink() || path.is_file());
        let is_loaded =
            |file: &&ShareFile| file.can_be_opened && file.declared_key.as_ref().is_none_or(&is_own_share);

        let mut secrets = vec![self.node_key.clone()];
        secrets.extend(signer_keys.map(Path::to_owned));
        secrets.extend(
            [names::KEY_CACHE, names::RECOVERY, names::EXIT_FILES_KEY].into_iter().filter_map(unless_linked),
        );
        if self.own_keystores.is_some() {
            secrets.extend(self.passphrase.clone());
            secrets.extend(self.shares.iter().filter(is_loaded).map(|file| file.path.clone()));
            secrets.extend(
                [
                    names::NEXT,
                    names::PREVIOUS_LOCKS,
                    names::REMOVED_VALIDATORS,
                    names::KEYS_TO_IMPORT,
                    names::NAMED_FILES,
                ]
                .into_iter()
                .filter_map(unless_linked),
            );
        }

        let mut ledger_log = data.ledger().as_os_str().to_owned();
        ledger_log.push(names::LEDGER_LOG_SUFFIX);
        let mut state = vec![data.lock().to_owned(), data.ledger().to_owned(), ledger_log.into()];
        state.extend([data.lock(), data.ledger()].map(|file| Path::new(".").join(file.with_file_name(""))));
        // Teku and Lodestar write lock files beside their keystores.
        let rows =
            names::TABLE.iter().filter(|row| ![names::KEYSTORES, names::VC_CONFIG].contains(&row.name));
        state.extend(rows.filter_map(|row| unless_linked(row.name)));
        state.extend(self.own_keystores.clone().filter(|_| self.shares.iter().all(|file| is_loaded(&file))));

        secrets.retain(|path| revoke(path, OTHERS_ALL));
        state.retain(|path| revoke(path, OTHERS_WRITE));
        [secrets, state].concat()
    }
}

/// Clears these permission bits of a file or directory that this user owns. Returns whether any was set.
fn revoke(path: &Path, bits: u32) -> bool {
    let Ok(found) = path.metadata() else { return false };
    // A sticky directory such as `/tmp` is shared on purpose, and nobody can replace another user's files in it.
    let is_private = found.is_file() || (found.is_dir() && found.mode() & STICKY == 0);

    is_private
        && found.mode() & bits != 0
        && found.uid() == rustix::process::geteuid().as_raw()
        && fs::set_permissions(path, Permissions::from_mode(found.mode() & !bits)).is_ok()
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
    use std::os::unix::fs::symlink;

    use super::*;

    #[test]
    fn only_a_node_that_signs_itself_closes_its_keystores_and_group_access_stays() {
        for (signs, is_own, home_mode, expected) in [
            (true, true, 0o777, [0o775, 0o775, 0o660, 0o660, 0o664, 0o664]),
            (false, true, 0o777, [0o775, 0o777, 0o666, 0o660, 0o664, 0o664]),
            (true, false, 0o777, [0o775, 0o777, 0o666, 0o660, 0o664, 0o664]),
            (true, true, 0o1777, [0o1777, 0o775, 0o660, 0o660, 0o664, 0o664]),
        ] {
            let home = tempfile::tempdir().expect("a directory");
            let paths = [
                "",
                names::KEYSTORES,
                "validator_keys/keystore-0.txt",
                names::PRIVATE_KEY,
                names::LEDGER,
                names::CONFIGURATION,
            ];
            let paths = paths.map(|name| home.path().join(name));
            fs::create_dir(&paths[1]).expect("created");
            paths[2..].iter().for_each(|path| fs::write(path, "").expect("written"));
            for (path, mode) in paths.iter().zip([home_mode, 0o777, 0o666, 0o666, 0o666, 0o666]) {
                fs::set_permissions(path, Permissions::from_mode(mode)).expect("changed");
            }

            let files = SecretFiles {
                node_key: paths[3].clone(),
                passphrase: None,
                shares: vec![ShareFile {
                    path: paths[2].clone(),
                    declared_key: Some(PublicKeyBytes([1; 48])),
                    can_be_opened: true,
                }],
                own_keystores: signs.then(|| paths[1].clone()),
            };
            let shared = tempfile::tempdir().expect("a directory");
            fs::set_permissions(&shared, Permissions::from_mode(0o755)).expect("changed");
            symlink(&shared, home.path().join(names::NAMED_FILES)).expect("linked");

            let restrict = || files.restrict(&DataDirectory::at(home.path()), std::iter::empty(), |_| is_own);
            assert!(!restrict().is_empty());
            assert_eq!(
                paths.each_ref().map(|path| path.metadata().expect("it exists").mode() & 0o7777),
                expected
            );
            assert!(restrict().is_empty(), "the next start changes nothing");
            assert_eq!(shared.path().metadata().expect("it exists").mode() & 0o777, 0o755);
        }
    }

    #[test]
    fn a_secret_is_exposed_only_if_others_can_enter_every_directory_above_its_real_path() {
        // The default directory for temporary files may be private.
        let place = tempfile::tempdir_in("/tmp").expect("a directory");
        let home = place.path().canonicalize().expect("a path");
        let (keys, secret, link) = (home.join("keys"), home.join("keys/secret"), home.join("link"));
        fs::create_dir(&keys).expect("created");
        fs::write(&secret, "").expect("written");
        symlink(&secret, &link).expect("linked");

        let files = SecretFiles {
            node_key: link,
            shares: [secret.clone(), home.join("deleted")]
                .map(|path| ShareFile { path, ..ShareFile::default() })
                .into(),
            ..SecretFiles::default()
        };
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
