//! Decides which files the node's sandboxed network process may read or write. The rights for each file in the data directory are listed in
//! `store::names`.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use parking_lot::Mutex;
use sandbox::Right;
use store::names;
use store::row::{Access, Shape};

use crate::Config;

/// System files that the C library reads, mostly to resolve host names. The file broker in the parent process opens them on behalf of the
/// sandboxed node.
///
/// A Landlock rule could allow direct access instead. But such a rule is bound to an inode, and stops applying when DHCP replaces the file.
const SYSTEM_FILES: [&str; 10] = [
    "/etc/resolv.conf",
    "/etc/hosts",
    "/etc/host.conf",
    "/etc/nsswitch.conf",
    "/etc/gai.conf",
    "/etc/mdns.allow",
    "/etc/services",
    "/etc/ld.so.cache",
    "/dev/urandom",
    "/proc/sys/vm/overcommit_memory",
];

/// The sockets of local services that resolve host names for the C library: Avahi, systemd-resolved and nscd. The paths are relative to
/// `/run` or `/var/run`.
const NAME_SERVICES: [&str; 3] = ["avahi-daemon/socket", "systemd/resolve/io.systemd.Resolve", "nscd/socket"];

/// The paths that the sandboxed node may read directly, without having its parent process open them: its own `/proc` entries and
/// executable, its CPU limits, and the libraries for name resolution.
const READABLE: [&str; 9] = [
    "/proc/self",
    "/proc/self/exe",
    "/sys/fs/cgroup",
    "/sys/devices/system/cpu",
    "/lib",
    "/lib64",
    "/usr/lib",
    "/usr/lib64",
    "/nix/store",
];

/// The file access rights of a sandboxed node, kept up to date if its working directory is renamed.
///
/// The rights are stored by absolute path. Renaming the working directory changes what relative paths in the configuration resolve to, so
/// the rights are then derived again. The node itself cannot rename a directory.
pub(super) struct CurrentFiles {
    config: Config,
    log: Option<PathBuf>,
    /// A cache of which paths the sandboxed node may access, with the working directory for which the cache was built (`None` if unknown).
    /// The paths come from `config` and may be relative there, so the cache is rebuilt if the working directory changes.
    derived: Mutex<(Option<PathBuf>, Files)>,
}

impl CurrentFiles {
    pub(super) fn new(config: &Config, log: Option<PathBuf>) -> CurrentFiles {
        let working_directory = std::env::current_dir().ok();
        let files = Files::of(config, log.as_deref());
        CurrentFiles { config: config.clone(), log, derived: Mutex::new((working_directory, files)) }
    }

    /// Returns the kind of access that the sandboxed node has to `path`, or `None` if it has no access.
    pub(super) fn right(&self, path: &Path) -> Option<Right> {
        let mut derived = self.derived.lock();
        let (derived_in, files) = &mut *derived;
        let working_directory = std::env::current_dir().ok();
        if working_directory != *derived_in {
            *derived_in = working_directory;
            *files = Files::of(&self.config, self.log.as_deref());
        }
        files.right(path)
    }
}

/// The file access rights of the node's sandboxed network process. All paths are absolute.
struct Files {
    rights_by_path: BTreeMap<PathBuf, Right>,
    /// Directories whose files the node may write.
    writable_directories: Vec<PathBuf>,
    changes: PathBuf,
    previous_locks: PathBuf,
}

impl Files {
    /// Determines which files the sandboxed node may access, and how, from its configuration and from the table in `store::names`.
    fn of(config: &Config, log: Option<&Path>) -> Files {
        let data = &config.data;
        let path_of = |name| match name {
            names::PRIVATE_KEY => absolute(&config.private_key_file),
            names::FEE_OVERRIDES => absolute(&config.overrides_file),
            _ => absolute(&data.path(name)),
        };
        let mut rights_by_path = BTreeMap::new();
        for file in tls_files(config) {
            rights_by_path.insert(absolute(file), Right::Read);
        }
        for file in https::certificate_bundles() {
            rights_by_path.insert(absolute(&file), Right::Read);
        }
        for file in SYSTEM_FILES {
            rights_by_path.insert(absolute(Path::new(file)), Right::Read);
        }
        rights_by_path.extend(log.map(|log| (absolute(log), Right::Append)));
        for directory in ["/run", "/var/run"] {
            rights_by_path
                .extend(NAME_SERVICES.map(|socket| (Path::new(directory).join(socket), Right::Connect)));
        }
        let mut writable_directories = Vec::new();
        for row in names::TABLE {
            let right = match (row.access, row.shape) {
                (Access::Closed, _) => continue,
                (Access::Read, _) => Right::Read,
                (Access::Delete, _) => Right::Delete,
                (Access::Write, Shape::File) => Right::Write,
                (Access::Write, Shape::Directory) => Right::Directory,
                // In a `Parts` directory, each file has its own access right (see `Files::right`). This entry covers only the directory
                // itself.
                (Access::Parts, _) => Right::Directory,
            };
            if matches!((row.access, row.shape), (Access::Write, Shape::Directory)) {
                writable_directories.push(path_of(row.name));
            }
            rights_by_path.insert(path_of(row.name), right);
        }
        // The node also writes files that are not in the table: the temporary file for the peers' watermarks, and the earnings files.
        let watermarks = path_of(names::PEER_WATERMARKS);
        let watermarks_directory = watermarks.parent().unwrap_or(&watermarks);
        rights_by_path.insert(watermarks_directory.join(names::PEER_WATERMARKS_DRAFT), Right::Write);
        for file in earnings::files(&path_of(names::EARNINGS)) {
            rights_by_path.insert(file, Right::Write);
        }
        // To make a write durable, the node has to open and sync the file's directory. So allow it to read the directory of each writable
        // file.
        let writable_files = rights_by_path.iter().filter(|(_, right)| **right == Right::Write);
        let parents: Vec<PathBuf> =
            writable_files.filter_map(|(path, _)| path.parent()).map(Path::to_owned).collect();
        for parent in parents {
            rights_by_path.entry(parent).or_insert(Right::Read);
        }
        Files {
            rights_by_path,
            writable_directories,
            changes: path_of(names::CHANGES),
            previous_locks: path_of(names::PREVIOUS_LOCKS),
        }
    }

    /// Returns what the sandboxed node may do with `path`, such as read or write it. Returns `None` if it has no access.
    fn right(&self, path: &Path) -> Option<Right> {
        if let Some(right) = self.rights_by_path.get(path) {
            return Some(*right);
        }
        // `file_name` is `None` for a path that ends with `..`, so such a path gets no right.
        let parent = path.parent()?;
        let name = path.file_name()?.to_str()?;
        // If the parent ends with `..`, then `parent.parent()` is not the real grandparent. Treat such a path as having no grandparent.
        let grandparent = if parent.file_name().is_some() { parent.parent() } else { None };
        if self.writable_directories.iter().any(|directory| directory == parent) {
            return Some(Right::Write);
        }
        // A *draft* is a temporary file that will replace a target file. If the target is writable, so is the draft.
        let target_of_draft = store::directory::drafted(name).map(|target_name| parent.join(target_name));
        let is_draft_of_writable =
            target_of_draft.is_some_and(|file| self.rights_by_path.get(&file) == Some(&Right::Write));
        if is_draft_of_writable {
            return Some(Right::Write);
        }
        // `self.changes` is the directory of suggested changes. The node may create subdirectories there.
        if parent == self.changes {
            return Some(Right::Directory);
        }
        if grandparent == Some(&self.changes) {
            // A consent file proves the operator's approval, so the confined node must not write one. Deleting the file is harmless, and
            // the node has to do so when a suggestion is closed.
            return Some(if store::changes::is_consent(name) { Right::Delete } else { Right::Write });
        }
        // Only the public files of a previous lock are readable. The old keystores and ledgers in the same directory are not.
        let is_public = [names::LOCK, names::SUGGESTION, names::LAST_EPOCH].contains(&name);
        if grandparent == Some(&self.previous_locks) && is_public {
            return Some(Right::Read);
        }
        None
    }
}

/// Returns the certificates and TLS keys of the validator API and of the connections to remote signers.
fn tls_files(config: &Config) -> Vec<&PathBuf> {
    let mut files = Vec::new();
    if let Some(tls) = &config.validator_api_tls {
        files.extend([&tls.certificate, &tls.key]);
        files.extend(&tls.client_authority);
    }
    for signer in &config.remote_signers {
        files.extend(&signer.certificate_authority);
        if let Some((certificate, key)) = &signer.client_certificate {
            files.extend([certificate, key]);
        }
    }
    files
}

/// Returns the system paths that the sandboxed node may read directly, without asking its parent process to open them.
///
/// Access to a directory covers everything inside it, which could expose secrets that the operator stores there. So a path is left out if
/// it contains the keystores, the cluster lock, `chain.json` or one of `secrets`.
pub(super) fn readable(config: &Config, secrets: &[PathBuf]) -> Vec<PathBuf> {
    let node_files =
        [config.replaced_paths().keystores, config.data.lock().to_owned(), config.data.path(names::CHAIN)];
    // `canonicalize` needs a path that exists. If the path does not exist, use its nearest existing ancestor.
    let resolve =
        |path: &PathBuf| path.ancestors().find_map(|ancestor| absolute(ancestor).canonicalize().ok());
    let protected: Vec<PathBuf> = node_files.iter().chain(secrets).filter_map(resolve).collect();
    let mut allowed = Vec::new();
    for candidate in READABLE.map(PathBuf::from) {
        // Skip a path that this system does not have.
        let Ok(resolved) = candidate.canonicalize() else { continue };
        let contains_protected_file = protected.iter().any(|file| file.starts_with(&resolved));
        if !contains_protected_file {
            allowed.push(candidate);
        }
    }
    allowed
}

fn absolute(path: &Path) -> PathBuf {
    std::path::absolute(path).unwrap_or_else(|_| path.to_owned())
}
