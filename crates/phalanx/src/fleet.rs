//! A fleet: a directory with the directories of many nodes, their common settings, and the ports of each (docs/operate/fleet.md).

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, UdpSocket};
use std::path::{Path, PathBuf};

use anyhow::{Context, ensure};
use cluster::NodePublicKey;
use error_help::Explanation;
use store::{cluster_files, directory, names};

/// The settings of all nodes. This file makes a directory a fleet.
pub(crate) const SETTINGS: &str = "fleet.toml";

/// The number of each cluster by its name, from which its ports follow.
const PORTS: &str = "fleet-ports.json";

/// The directory with the directories of clusters that `fleet remove` has removed.
const REMOVED: &str = ".removed";

pub(crate) const MOST_CLUSTERS: u16 = 999;
const NAME_CHARACTERS: usize = 40;

pub(crate) struct Fleet(PathBuf);

/// A cluster's node in a fleet.
pub(crate) struct Member {
    pub(crate) name: String,
    pub(crate) directory: PathBuf,
}

/// The addresses of a node in a fleet.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Ports(u16);

impl Ports {
    pub(crate) fn numbered(number: u16) -> Option<Ports> {
        if (1..=MOST_CLUSTERS).contains(&number) { Some(Ports(number)) } else { None }
    }

    pub(crate) fn number(self) -> u16 {
        self.0
    }

    /// The three ports among which this one is.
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
    /// The node's identity. `None` before its set-up, or if its key cannot be read.
    pub(crate) fn identity(&self) -> Option<NodePublicKey> {
        Some(cluster_files::load_key(&self.directory.join(names::PRIVATE_KEY)).ok()?.public_key())
    }

    /// Whether the list of ports still has the cluster, and its directory is gone.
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

    /// The fleet that has the node with this directory, and the name of its cluster there.
    pub(crate) fn around(node: &Path) -> Option<(Fleet, String)> {
        let node = std::path::absolute(node).ok()?;
        // The default directory of a single node may lie anywhere.
        let name = node.file_name()?.to_str().filter(|name| !name.starts_with('.'))?;
        let parent = node.parent().filter(|parent| parent.join(SETTINGS).is_file())?;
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

    /// All clusters that have ports, or a directory with a file of a node, by name. With `named` only those.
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

    /// Ends a membership, and frees its ports. Nobody can make key shares again, so the directory is only moved. Returns its new place.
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

    /// Whether [`Fleet::remove`] may have moved a directory of this name away. If its archive cannot be read, it may have moved any.
    pub(crate) fn has_removed(&self, name: &str) -> bool {
        let is_of_name = |entry: fs::DirEntry| {
            entry.file_name().to_string_lossy().rsplit_once('-').is_some_and(|(its, _time)| its == name)
        };
        match fs::read_dir(self.0.join(REMOVED)) {
            Ok(entries) => entries.flatten().any(is_of_name),
            Err(error) => error.kind() != std::io::ErrorKind::NotFound,
        }
    }

    /// Keeps other commands from changing the list of ports, until the file is closed.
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

/// A cluster's name becomes that of a directory and of a service.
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

/// What is wrong with a directory that has the key of another.
pub(crate) fn same_key(other: &str) -> String {
    format!(
        "this directory has the same private key as {other}, and running two nodes with one key puts the stake at risk. Move one of \
         them out of the fleet"
    )
}
