//! Which files a confined node gets from its keeper. `store::names` decides for the data directory.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use confinement::Right;
use store::names;
use store::row::{Access, Shape};

use crate::Config;

/// The system files that name resolution and the C library read. The broker opens these files, because a Landlock rule would stop applying
/// when DHCP replaces a file.
const OF_SYSTEM: [&str; 10] = [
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

/// The local services that the C library asks for host names: Avahi, systemd-resolved and the cache of names.
const NAME_SERVICES: [&str; 3] = ["avahi-daemon/socket", "systemd/resolve/io.systemd.Resolve", "nscd/socket"];

/// The paths that the node may read without the broker: its own `/proc` entries and executable, its CPU limits, and the libraries for name
/// resolution.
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

/// The file access rights of a confined node. All paths are absolute.
pub(super) struct Files {
    named: BTreeMap<PathBuf, Right>,
    /// Directories whose files the node may write.
    writable: Vec<PathBuf>,
    changes: PathBuf,
    former_locks: PathBuf,
}

impl Files {
    /// Derives the node's access rights from its configuration and from the table in `store::names`.
    pub(super) fn of(config: &Config, log: Option<&Path>) -> Files {
        let data = &config.data;
        let path = |name| match name {
            names::PRIVATE_KEY => absolute(&config.private_key_file),
            names::FEE_OVERRIDES => absolute(&config.overrides_file),
            name => absolute(&data.path(name)),
        };
        let mut named = BTreeMap::new();
        for file in tls_files(config) {
            named.insert(absolute(file), Right::Read);
        }
        for file in OF_SYSTEM {
            named.insert(absolute(Path::new(file)), Right::Read);
        }
        named.extend(log.map(|log| (absolute(log), Right::Append)));
        for directory in ["/run", "/var/run"] {
            named.extend(NAME_SERVICES.map(|socket| (Path::new(directory).join(socket), Right::Connect)));
        }
        let mut writable = Vec::new();
        for row in names::TABLE {
            let right = match (row.access, row.shape) {
                (Access::Closed, _) => continue,
                (Access::Read, _) => Right::Read,
                (Access::Delete, _) => Right::Delete,
                (Access::Write, Shape::File) => Right::Write,
                (Access::Write, Shape::Directory) => {
                    writable.push(path(row.name));
                    Right::Directory
                }
                (Access::Parts, _) => Right::Directory,
            };
            named.insert(path(row.name), right);
        }
        let watermarks = path(names::PEER_WATERMARKS);
        named.insert(
            watermarks.parent().unwrap_or(&watermarks).join(names::PEER_WATERMARKS_DRAFT),
            Right::Write,
        );
        named.extend(earnings::files(&path(names::EARNINGS)).into_iter().map(|file| (file, Right::Write)));
        // To make a write durable, the node has to open and sync the file's directory.
        let writable_files = named.iter().filter(|(_, right)| **right == Right::Write);
        let parents: Vec<PathBuf> =
            writable_files.filter_map(|(path, _)| path.parent()).map(Path::to_owned).collect();
        for parent in parents {
            named.entry(parent).or_insert(Right::Read);
        }
        Files { named, writable, changes: path(names::CHANGES), former_locks: path(names::FORMER_LOCKS) }
    }

    /// Returns the node's right to `path`, or `None` if the node has no access.
    pub(super) fn right(&self, path: &Path) -> Option<Right> {
        if let Some(right) = self.named.get(path) {
            return Some(*right);
        }
        // `file_name` is `None` for a path that ends with `..`, so such a path gets no right.
        let parent = path.parent()?;
        let name = path.file_name()?.to_str()?;
        let grandparent = parent.file_name().and(parent.parent());
        let drafted = store::directory::drafted(name).map(|name| parent.join(name));
        if self.writable.iter().any(|directory| directory == parent) {
            return Some(Right::Write);
        }
        let is_draft_of_writable = drafted.is_some_and(|file| self.named.get(&file) == Some(&Right::Write));
        if is_draft_of_writable {
            return Some(Right::Write);
        }
        if parent == self.changes {
            return Some(Right::Directory);
        }
        if grandparent == Some(&self.changes) {
            // A consent file proves the operator's approval, so the confined node must not be able to write a consent file.
            return Some(if store::changes::is_consent(name) { Right::Delete } else { Right::Write });
        }
        // Only the public files of a former lock are readable. The former keystores and ledgers in the same directory are not.
        let is_public = [names::LOCK, names::SUGGESTION, names::LAST_EPOCH].contains(&name);
        if grandparent == Some(&self.former_locks) && is_public {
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

/// Returns the paths that a node may read without the broker. Leaves out any path that contains the node's own files or one of `secrets`.
pub(super) fn readable(config: &Config, secrets: &[PathBuf]) -> Vec<PathBuf> {
    let node_files =
        [config.replaced_paths().keystores, config.data.lock().to_owned(), config.data.path(names::CHAIN)];
    // A path may not exist yet, so resolve the links of its nearest existing ancestor.
    let resolve =
        |path: &PathBuf| path.ancestors().find_map(|ancestor| absolute(ancestor).canonicalize().ok());
    let secrets: Vec<PathBuf> = node_files.iter().chain(secrets).filter_map(resolve).collect();
    let contains_no_secret = |place: &PathBuf| {
        place.canonicalize().is_ok_and(|place| !secrets.iter().any(|secret| secret.starts_with(&place)))
    };
    READABLE.into_iter().map(PathBuf::from).filter(contains_no_secret).collect()
}

fn absolute(path: &Path) -> PathBuf {
    std::path::absolute(path).unwrap_or_else(|_| path.to_owned())
}
