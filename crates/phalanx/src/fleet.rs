//! A fleet is a directory that holds the data directories of many nodes, their shared settings, and their port assignments
//! (docs/operate/fleet.md).

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, UdpSocket};
use std::path::{Path, PathBuf};

use anyhow::{Context, ensure};
use cluster::NodePublicKey;
use error_help::Explanation;
use store::{cluster_files, directory, names};

/// The file with the settings shared by all nodes. Its presence makes a directory a fleet.
pub(crate) const SETTINGS: &str = "fleet.toml";

/// The file that assigns ports to one operator's nodes in several clusters. It maps each node's directory name, which serves as the
/// cluster's name, to a number `n`. That node's ports are `21000 + n`, `22000 + n` and `23000 + n`.
const PORTS: &str = "fleet-ports.json";

/// The subdirectory into which `fleet remove` moves the data directories of removed clusters.
const REMOVED: &str = ".removed";

pub(crate) const MOST_CLUSTERS: u16 = 999;
const NAME_CHARACTERS: usize = 40;

pub(crate) struct Fleet(PathBuf);

/// One node in a fleet, which is one operator's nodes in several clusters. A fleet has one node per cluster, so the cluster's name
/// identifies the node.
pub(crate) struct Member {
    pub(crate) name: String,
    pub(crate) directory: PathBuf,
}

/// The P2P, monitoring and validator API ports of one of the nodes that an operator runs on the same machine. Each node is assigned a
/// number from 1 to `MOST_CLUSTERS`, which this type holds, and all three ports are derived from it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Ports(u16);

impl Ports {
    pub(crate) fn numbered(number: u16) -> Option<Ports> {
        if (1..=MOST_CLUSTERS).contains(&number) { Some(Ports(number)) } else { None }
    }

    pub(crate) fn number(self) -> u16 {
        self.0
    }

    /// Returns the set of node ports that contains `port`. For example, 22007 belongs to the set 21007 (P2P), 22007 (monitoring) and 23007
    /// (validator API). Returns `None` if `port` is never assigned automatically.
    pub(crate) fn around(port: u16) -> Option<Ports> {
        if (21_000..24_000).contains(&port) { Ports::numbered(port % 1_000) } else { None }
    }

    pub(crate) fn peers(self) -> SocketAddr {
        (Ipv4Addr::UNSPECIFIED, 21_000 + self.0).into()
    }

    pub(crate) fn monitoring(self) -> SocketAddr {
        (Ipv4Addr::LOCALHOST, 22_000 + self.0).into()
    }

    pub(crate) fn validator_api(self) -> SocketAddr {
        (Ipv4Addr::LOCALHOST, 23_000 + self.0).into()
    }

    pub(crate) fn are_free(self) -> bool {
        let all = [self.peers(), self.monitoring(), self.validator_api()];
        all.iter().all(|address| TcpListener::bind(address).is_ok()) && UdpSocket::bind(self.peers()).is_ok()
    }
}

impl Member {
    /// Returns the node's identity key. `None` before setup, or if the key cannot be read.
    pub(crate) fn identity(&self) -> Option<NodePublicKey> {
        Some(cluster_files::load_key(&self.directory.join(names::PRIVATE_KEY)).ok()?.public_key())
    }

    /// Returns true if the cluster's data directory does not exist. The cluster may still have ports assigned in `fleet-ports.json`.
    pub(crate) fn is_missing(&self) -> bool {
        matches!(self.directory.try_exists(), Ok(false))
    }
}

impl Fleet {
    pub(crate) fn open(path: &Path) -> anyhow::Result<Fleet> {
        let settings = path.join(SETTINGS);
        ensure!(
            settings.try_exists().with_context(|| format!("cannot read {}", settings.display()))?,
            Explanation::new(format!(
                "{} is not a fleet directory: {SETTINGS} not found",
                std::path::absolute(path)?.display()
            ))
            .help("Set the fleet directory with --fleet-dir, or create that file to start a fleet. It can be empty")
        );
        Ok(Fleet(path.to_owned()))
    }

    /// If the data directory `node` is directly inside a fleet directory, which holds one operator's nodes in several clusters, returns
    /// that fleet. Also returns the name of `node`, which serves as its cluster's name.
    pub(crate) fn around(node: &Path) -> Option<(Fleet, String)> {
        let node = std::path::absolute(node).ok()?;
        // The default directory of a single node may lie anywhere.
        let name = node.file_name()?.to_str().filter(|name| !name.starts_with('.'))?;
        let parent = node.parent().filter(|parent| parent.join(SETTINGS).symlink_metadata().is_ok())?;
        Some((Fleet(parent.to_owned()), name.to_owned()))
    }

    pub(crate) fn settings_file(&self) -> PathBuf {
        self.0.join(SETTINGS)
    }

    pub(crate) fn ports_file(&self) -> PathBuf {
        self.0.join(PORTS)
    }

    pub(crate) fn member(&self, name: &str) -> Member {
        Member { name: name.to_owned(), directory: self.0.join(name) }
    }

    /// Returns the operator's nodes, one per cluster, sorted by cluster name. These are the subdirectories of `--fleet-dir` that contain a
    /// node's files, plus any other nodes listed in `fleet-ports.json`. If `named` is not empty, returns only the nodes of those clusters.
    pub(crate) fn members(&self, named: &[String]) -> anyhow::Result<Vec<Member>> {
        let ports = self.ports()?;
        let mut members = Vec::new();
        for entry in fs::read_dir(&self.0)
            .with_context(|| format!("cannot read the fleet directory {}", self.0.display()))?
        {
            let (name, directory) =
                entry.map(|entry| (entry.file_name().to_string_lossy().into_owned(), entry.path()))?;
            // A directory that cannot be entered may be a node too.
            let may_have = |file: &str| !matches!(directory.join(file).try_exists(), Ok(false));
            let is_node = ports.contains_key(&name)
                || [names::LOCK, names::PRIVATE_KEY, names::LEDGER, ".charon"].into_iter().any(may_have);
            if directory.is_dir() && !name.starts_with('.') && name != "lost+found" && is_node {
                members.push(Member { name, directory });
            }
        }
        members.extend(ports.keys().map(|name| self.member(name)).filter(Member::is_missing));
        if let Some(unknown) = named.iter().find(|name| members.iter().all(|member| member.name != **name)) {
            anyhow::bail!(
                "no cluster named {unknown:?} in the fleet. `phalanx fleet status` lists the clusters"
            );
        }
        members.retain(|member| named.is_empty() || named.contains(&member.name));
        members.sort_by(|one, other| one.name.cmp(&other.name));
        Ok(members)
    }

    pub(crate) fn ports(&self) -> anyhow::Result<BTreeMap<String, Ports>> {
        let path = self.ports_file();
        if !path.try_exists().with_context(|| format!("cannot read {}", path.display()))? {
            return Ok(BTreeMap::new());
        }
        let json = cluster_files::read("port list", &path, "Delete the link", 1 << 20)?;
        let damaged = || {
            format!(
                "{} is corrupt. It must map each cluster to a number from 1 to {MOST_CLUSTERS}, as in {{\"first\": 1}}",
                path.display()
            )
        };
        let numbers: BTreeMap<String, u16> = cluster::text::from_json(&json).ok().with_context(damaged)?;
        ensure!(numbers.values().all(|number| (1..=MOST_CLUSTERS).contains(number)), damaged());
        Ok(numbers.into_iter().map(|(name, number)| (name, Ports(number))).collect())
    }

    /// Removes a member from the fleet and frees its ports. Key shares cannot be recreated, so the directory is moved rather than deleted.
    /// Returns its new path.
    pub(crate) fn remove(&self, member: &Member) -> anyhow::Result<Option<PathBuf>> {
        let _claim = self.claim()?;
        let mut all = self.ports()?;
        let mut moved_to = None;
        if !member.is_missing() {
            let removed = self.0.join(REMOVED);
            let place = removed.join(format!("{}-{}", member.name, store::clock::unix_now()));
            fs::create_dir_all(&removed)
                .with_context(|| format!("cannot create directory {}", removed.display()))?;
            directory::give_to_owner_of_parent(&removed);
            fs::rename(&member.directory, &place).with_context(|| {
                format!("cannot move {} to {}", member.directory.display(), place.display())
            })?;
            moved_to = Some(place);
        }
        if all.remove(&member.name).is_some() {
            self.write_ports(&all)?;
        }
        Ok(moved_to)
    }

    /// Returns true if a node with this name was removed earlier, judging by the archive to which [`Fleet::remove`] moves a node's data
    /// directory. Also true if the archive exists but cannot be read, since a removal then cannot be ruled out.
    pub(crate) fn has_removed(&self, name: &str) -> bool {
        let is_of_name = |entry: fs::DirEntry| {
            entry.file_name().to_string_lossy().rsplit_once('-').is_some_and(|(its, _time)| its == name)
        };
        match fs::read_dir(self.0.join(REMOVED)) {
            Ok(entries) => entries.flatten().any(is_of_name),
            Err(error) => error.kind() != std::io::ErrorKind::NotFound,
        }
    }

    /// Locks the fleet directory until the returned file is closed, so that other commands cannot change `fleet-ports.json`, which assigns
    /// ports to the nodes. Has no effect on a file system without locks.
    pub(crate) fn claim(&self) -> anyhow::Result<File> {
        let claim = File::open(&self.0)
            .with_context(|| format!("cannot read the fleet directory {}", self.0.display()))?;
        // Some file systems have no locks.
        let _ = claim.lock();
        Ok(claim)
    }

    pub(crate) fn write_ports(&self, all: &BTreeMap<String, Ports>) -> anyhow::Result<()> {
        let numbers: BTreeMap<&String, u16> = all.iter().map(|(name, ports)| (name, ports.0)).collect();
        Ok(directory::replace_file(&self.ports_file(), &serde_json::to_vec_pretty(&numbers)?, 0o644)?)
    }
}

/// Checks that a cluster name is safe to use as a directory name and a service name.
pub(crate) fn require_name(name: &str) -> anyhow::Result<()> {
    let is_plain = |letter: char| letter.is_ascii_alphanumeric() || "-_".contains(letter);
    ensure!(
        name.starts_with(|first: char| first.is_ascii_alphanumeric())
            && name.chars().all(is_plain)
            && name.len() <= NAME_CHARACTERS,
        Explanation::new(format!("{name:?} is not a valid cluster name")).help(format!(
            "Use up to {NAME_CHARACTERS} letters, digits, `-` and `_`, starting with a letter or digit"
        ))
    );
    Ok(())
}

/// Returns the error message for a directory that has the same identity key as `other`, another node of the fleet.
pub(crate) fn same_key(other: &str) -> String {
    format!(
        "this directory has the same private key as {other}, and running two nodes with one key puts the stake at risk. Move one of \
         them out of the fleet"
    )
}
