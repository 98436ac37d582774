//! Which files a confined node gets from its keeper. `store::names` decides for the data directory.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use confinement::Right;
use store::names;
use store::row::{Access, Shape};

use crate::Config;

/// What name resolution and the C library read. A rule of Landlock would be lost when DHCP replaces such a file.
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

/// What the node reads by itself: its own process entries and program, the limits of its processors, and the modules of name resolution.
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

/// The rights of one node. All paths are absolute.
pub(super) struct Files {
    named: BTreeMap<PathBuf, Right>,
    /// Directories whose files the node may write.
    writable: Vec<PathBuf>,
    changes: PathBuf,
    former_locks: PathBuf,
}

impl Files {
    pub(super) fn of(config: &Config, log: Option<&Path>) -> Files {
        let data = &config.data;
        let path = |name| match name {
            names::PRIVATE_KEY => absolute(&config.private_key_file),
            names::FEE_OVERRIDES => absolute(&config.overrides_file),
            name => absolute(&data.path(name)),
        };
        let tls = config
            .validator_api_tls
            .iter()
            .flat_map(|tls| [Some(&tls.certificate), Some(&tls.key), tls.client_authority.as_ref()]);
        let signers = config.remote_signers.iter().flat_map(|signer| {
            let (certificate, key) =
                signer.client_certificate.as_ref().map(|(certificate, key)| (certificate, key)).unzip();
            [signer.certificate_authority.as_ref(), certificate, key]
        });
        let readable = tls.chain(signers).flatten().map(PathBuf::as_path).chain(OF_SYSTEM.map(Path::new));
        let mut named: BTreeMap<_, _> = readable.map(|path| (absolute(path), Right::Read)).collect();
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
        // A write is durable only when its directory is synced.
        let written = named.iter().filter(|(_, right)| **right == Right::Write);
        for parent in written.filter_map(|(path, _)| Some(path.parent()?.to_owned())).collect::<Vec<_>>() {
            named.entry(parent).or_insert(Right::Read);
        }
        Files { named, writable, changes: path(names::CHANGES), former_locks: path(names::FORMER_LOCKS) }
    }

    pub(super) fn right(&self, path: &Path) -> Option<Right> {
        if let Some(right) = self.named.get(path) {
            return Some(*right);
        }
        // A path that ends with `..` has no name.
        let parent = path.parent()?;
        let name = path.file_name()?.to_str()?;
        let above = parent.file_name().and(parent.parent());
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
        if above == Some(&self.changes) {
            // A file of consent stands for the operator's approval, so the confined node must not be able to write one.
            return Some(if store::changes::is_consent(name) { Right::Delete } else { Right::Write });
        }
        // The former keystores and ledgers lie beside these files, and stay closed.
        let is_public = [names::LOCK, names::SUGGESTION, names::LAST_EPOCH].contains(&name);
        if above == Some(&self.former_locks) && is_public {
            return Some(Right::Read);
        }
        None
    }
}

/// The places that a node reads without its keeper. One that has a secret beneath it is left out. `secrets` are further ones.
pub(super) fn readable(config: &Config, secrets: &[PathBuf]) -> Vec<PathBuf> {
    let own =
        [config.replaced_paths().keystores, config.data.lock().to_owned(), config.data.path(names::CHAIN)];
    let real = |path: &PathBuf| path.ancestors().find_map(|known| absolute(known).canonicalize().ok());
    let secrets: Vec<PathBuf> = own.iter().chain(secrets).filter_map(real).collect();
    let is_harmless = |place: &PathBuf| {
        place.canonicalize().is_ok_and(|place| !secrets.iter().any(|secret| secret.starts_with(&place)))
    };
    READABLE.into_iter().map(PathBuf::from).filter(is_harmless).collect()
}

fn absolute(path: &Path) -> PathBuf {
    std::path::absolute(path).unwrap_or_else(|_| path.to_owned())
}
