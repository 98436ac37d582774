//! `phalanx fleet backup` and `restore`, for a fleet: one operator's nodes in several clusters. Each node gets its own backup, and one more
//! file holds the shared settings and the port assignments.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::{Context, ensure};
use cluster::words::count;
use cluster::{OperatorName, utc_time};
use custody::Passphrase;
use error_help::Explanation;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use setup::backup::{self, Sealed};
use store::clock::unix_now;
use store::{cluster_files, directory, names};

use super::fronts;
use super::membership;
use super::rows::{self, Level, Row};
use crate::arguments::FleetFlags;
use crate::errors::Help;
use crate::fleet::{self, Fleet, Member, Ports};
use crate::settings::fleet::merge;
use crate::{passphrase, terminal};

const FORMAT: u64 = 1;

/// The maximum size of `fleet.toml`, the settings file that an operator's nodes in several clusters share.
const SETTINGS_BYTES: usize = 1 << 20;

const PASSWORD_FLAG: &str = "--password-file";

/// The backup of what a fleet (one operator's nodes in several clusters) stores outside the nodes' directories: the shared settings and the
/// port assignments. It is encrypted, because the settings may contain secrets.
#[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
struct FleetFile {
    format: u64,
    /// The backed-up text of `fleet.toml`, the settings file that all of this operator's nodes share.
    settings: String,
    /// Maps the name of each cluster in the fleet to the port offset of this operator's node, or to `None` if the node has no ports
    /// assigned. Offsets start at 1. For example, offset 7 stands for ports 21007, 22007 and 23007.
    clusters: BTreeMap<String, Option<u16>>,
}

pub(super) fn backup(
    flags: &FleetFlags,
    directory: &Path,
    password_file: Option<&Path>,
) -> anyhow::Result<ExitCode> {
    let fleet = Fleet::open(&flags.choice.fleet_dir)?;
    fleet.members(&flags.choice.clusters)?;
    let place = directory.canonicalize().ok().filter(|place| place.is_dir());
    let place =
        place.with_context(|| format!("backup failed: directory {} does not exist", directory.display()))?;
    ensure!(
        !place.starts_with(flags.choice.fleet_dir.canonicalize()?),
        Explanation::new(format!(
            "backup failed: {} is inside the fleet directory and would be lost along with it",
            directory.display()
        ))
        .help("Choose a directory outside the fleet")
    );
    let passphrase = match password_file {
        Some(file) => passphrase::accept_new(Passphrase::read(file)?)?,
        None => passphrase::choose_for("the backups", PASSWORD_FLAG)?,
    };
    // Encrypting takes much memory, and the nodes run meanwhile.
    let rows = fronts::each(flags, 1, |member| {
        let own = place.join(&member.name);
        fs::create_dir_all(&own).with_context(|| format!("cannot create directory {}", own.display()))?;
        let words = ["backup".into(), "--password-file=/dev/stdin".into(), own.into_os_string()];
        row_of(fronts::json_at(member, &words, passphrase.expose())?)
    })?;
    let code = rows::show(rows, flags.json)?;
    let file =
        write_fleet_file(&fleet, &place, &passphrase).context("failed to back up the fleet's settings")?;
    if !flags.json {
        terminal::say(&format!(
            "\nBacked up the fleet's settings and ports to {}.",
            terminal::one_line(&file.display().to_string())
        ))?;
    }
    Ok(code)
}

fn row_of(details: Value) -> anyhow::Result<Row> {
    #[derive(Deserialize)]
    struct Common {
        operator: usize,
        validators: usize,
        #[serde(flatten)]
        done: Done,
        #[serde(default)]
        warnings: Vec<String>,
    }
    #[derive(Deserialize)]
    #[serde(untagged)]
    enum Done {
        Backup { file: String },
        Restore { data_dir: String, made_at: u64 },
    }

    let Common { operator, validators, done, warnings } = Common::deserialize(&details)?;
    let node = format!("{} with {}", OperatorName::at(operator), count(validators, "validator"));
    let text = match done {
        Done::Backup { file } => format!("Backed up {node} to {file}"),
        Done::Restore { data_dir, made_at } => {
            format!("Restored {node} to {data_dir} from the backup made at {}", utc_time(made_at))
        }
    };
    let level = if warnings.is_empty() { Level::Good } else { Level::Poor };
    Ok(Row { details, ..Row::new(level, text, warnings) })
}

fn write_fleet_file(fleet: &Fleet, place: &Path, passphrase: &Passphrase) -> anyhow::Result<PathBuf> {
    let ports = fleet.ports()?;
    let mut clusters = BTreeMap::new();
    for member in fleet.members(&[])? {
        let number = ports.get(&member.name).map(|ports| ports.number());
        clusters.insert(member.name, number);
    }
    let content = FleetFile { format: FORMAT, settings: read_settings(&fleet.settings_file())?, clusters };
    let sealed = backup::seal_bytes(&serde_json::to_vec(&content)?, passphrase, backup::WORK_FACTOR)?;
    let time = cluster::file_stamp(unix_now());
    let path = place.join(format!("phalanx-fleet-{time}.json.age"));
    crate::command::backup::write_new(&path, &sealed)?;
    let read_back = parse_fleet_file(&Sealed::read(&path)?.open_bytes(passphrase)?)?;
    ensure!(
        read_back == content,
        Explanation::new(format!(
            "verification of {} failed: the data read back differs from what was written",
            path.display()
        ))
        .help("check the disk")
    );
    Ok(path)
}

fn read_settings(path: &Path) -> anyhow::Result<String> {
    let bytes = cluster_files::read("the fleet's settings", path, "", SETTINGS_BYTES)?;
    let text = cluster::text::decode(&bytes).with_context(|| format!("cannot read {}", path.display()))?;
    Ok(text.into_owned())
}

fn parse_fleet_file(json: &[u8]) -> anyhow::Result<FleetFile> {
    let file: FleetFile = serde_json::from_slice(json).ok().context("not a backup of fleet settings")?;
    ensure!(
        file.format == FORMAT,
        Explanation::new(format!("unsupported backup format {}", file.format)).help("upgrade Phalanx")
    );
    Ok(file)
}

pub(super) fn restore(
    flags: &FleetFlags,
    directory: &Path,
    password_file: Option<&Path>,
) -> anyhow::Result<ExitCode> {
    let of_nodes = latest_of_nodes(directory)?;
    let of_fleet = latest(directory, ".json.age");
    let any = of_fleet
        .as_ref()
        .or(of_nodes.values().next())
        .with_context(|| format!("no fleet backup found in {}", directory.display()))
        .help("Use the directory written by `phalanx fleet backup`")?;
    let cannot_restore = || format!("failed to restore from {}", any.display());
    let (passphrase, plain) = unlock(any, password_file).with_context(cannot_restore)?;
    let backed_up = if of_fleet.is_some() {
        parse_fleet_file(&plain).with_context(cannot_restore)?
    } else {
        terminal::warn([format!(
            "these backups do not include the fleet's settings. Add the settings to {} again",
            fleet::SETTINGS
        )]);
        FleetFile {
            clusters: of_nodes.keys().map(|name| (name.clone(), None)).collect(),
            ..FleetFile::default()
        }
    };
    let mut chosen = flags.choice.clusters.clone();
    if let Some(unknown) = chosen.iter().find(|name| !of_nodes.contains_key(*name)) {
        anyhow::bail!("nothing was restored: {} contains no backup of {unknown:?}", directory.display());
    }
    let fleet = restore_settings(&flags.choice.fleet_dir, &backed_up.settings)?;
    // The node of a cluster that was removed from the fleet may run elsewhere, so its backups count only if they are named.
    if chosen.is_empty() {
        for name in backed_up.clusters.keys() {
            if fleet.member(name).is_missing() && fleet.has_removed(name) {
                terminal::warn([format!(
                    "skipping {name}, which you removed from the fleet. To restore it, select it with --clusters"
                )]);
            } else {
                chosen.push(name.clone());
            }
        }
    }

    let mut rows = Vec::new();
    for name in &chosen {
        let previous = backed_up.clusters.get(name).copied().flatten().and_then(Ports::numbered);
        let restored = restore_node(&fleet, &fleet.member(name), (of_nodes.get(name), &passphrase), previous);
        rows.push((
            name.clone(),
            restored.unwrap_or_else(|error| Row::failed("Not restored", crate::errors::in_full(&error))),
        ));
        rows::show_progress(rows.len(), chosen.len());
    }
    let restored = rows.iter().filter(|(_, row)| row.level != Level::Wrong);
    let services: Vec<String> = restored.map(|(name, _)| format!("phalanx@{name}")).collect();
    let code = rows::show(rows, flags.json)?;
    if !flags.json && !services.is_empty() {
        terminal::say(&format!(
            "\nMake sure the old nodes never run again. Then start the restored nodes and run `phalanx fleet check`. If you installed \
             the package:\n  sudo systemctl enable --now {}",
            services.join(" ")
        ))?;
    }
    Ok(code)
}

fn latest_of_nodes(directory: &Path) -> anyhow::Result<BTreeMap<String, PathBuf>> {
    let entries = fs::read_dir(directory).with_context(|| format!("cannot read {}", directory.display()))?;
    let mut found = BTreeMap::new();
    for entry in entries.flatten() {
        if let Some(file) = latest(&entry.path(), ".tar.age") {
            found.insert(entry.file_name().to_string_lossy().into_owned(), file);
        }
    }
    Ok(found)
}

/// Returns the newest file in `directory` that is named `phalanx-<owner>-<timestamp>` followed by `ending`. Compares the timestamps in the
/// names, because copying may change a file's date.
fn latest(directory: &Path, ending: &str) -> Option<PathBuf> {
    let dated = |entry: fs::DirEntry| {
        let name = entry.file_name().into_string().ok()?;
        let (_whose, time) = name.strip_prefix("phalanx-")?.strip_suffix(ending)?.split_once('-')?;
        Some((time.to_owned(), entry.path()))
    };
    let (_time, path) = fs::read_dir(directory).ok()?.flatten().filter_map(dated).max()?;
    Some(path)
}

/// Decrypts the backup file at `path`. Returns the passphrase that worked, and the contents.
fn unlock(
    path: &Path,
    password_file: Option<&Path>,
) -> anyhow::Result<(Passphrase, zeroize::Zeroizing<Vec<u8>>)> {
    let sealed = Sealed::read(path)?;
    let open =
        |passphrase: &Passphrase| sealed.open_bytes(passphrase).map(|plain| (passphrase.clone(), plain));
    if let Some(file) = password_file {
        return Ok(open(&Passphrase::read(file)?)?);
    }
    let opened = passphrase::prompt_until("the backups", PASSWORD_FLAG, |typed| match open(typed) {
        Err(backup::Error::WrongPassphrase) => None,
        opened => Some(opened),
    })?;
    Ok(opened.unwrap_or(Err(backup::Error::WrongPassphrase))?)
}

/// Restores `fleet.toml`, the settings that all nodes in `fleet_dir` share, from the text `backed_up`.
///
/// If the file already exists, its values are kept, and the settings that it lacks are added from the backup. But if the directory already
/// has nodes, that would change their configuration, so the missing settings are only listed in a warning.
fn restore_settings(fleet_dir: &Path, backed_up: &str) -> anyhow::Result<Fleet> {
    let path = fleet_dir.join(fleet::SETTINGS);
    if path.symlink_metadata().is_err() {
        ensure!(
            !fleet_dir.join(names::LOCK).exists(),
            Explanation::new(format!(
                "nothing was restored: {} is a node's data directory",
                fleet_dir.display()
            ))
            .help("Set the fleet directory with --fleet-dir")
        );
        fs::create_dir_all(fleet_dir)
            .with_context(|| format!("cannot create directory {}", fleet_dir.display()))?;
        directory::write_file(&path, backed_up.as_bytes(), 0o600)?;
        return Fleet::open(fleet_dir);
    }
    let fleet = Fleet::open(fleet_dir)?;
    let merged = merge(&read_settings(&path)?, backed_up)
        .with_context(|| format!("nothing was restored: {} or its backup is not valid TOML", path.display()))
        .help("Move that file aside")?;
    let file = fleet::SETTINGS;
    if !merged.differing.is_empty() {
        terminal::warn([format!(
            "{file} differs from the backup; keeping the current values for {}",
            merged.differing.join(", ")
        )]);
    }
    if merged.added.is_empty() {
        return Ok(fleet);
    }
    let added = merged.added.join(", ");
    if fleet.members(&[])?.is_empty() {
        directory::replace_file(&path.canonicalize()?, merged.text.as_bytes(), 0o600)?;
        eprintln!("Restored these settings to {file}: {}", terminal::one_line(&added));
    } else {
        terminal::warn([format!(
            "{file} was not changed, because this fleet already has clusters. These settings from the backup are missing from it: {added}"
        )]);
    }
    Ok(fleet)
}

fn restore_node(
    fleet: &Fleet,
    member: &Member,
    (file, passphrase): (Option<&PathBuf>, &Passphrase),
    previous: Option<Ports>,
) -> anyhow::Result<Row> {
    fleet::require_name(&member.name)?;
    let mut row = if member.directory.join(names::LOCK).exists() {
        Row::new(Level::Good, "Skipped: node already exists", Vec::new())
    } else {
        let file = std::path::absolute(file.context("no backup found for this cluster")?)?;
        let words = ["restore".into(), "--password-file=/dev/stdin".into(), file.into_os_string()];
        row_of(fronts::json_at(member, &words, passphrase.expose())?)?
    };
    fleet.admit_preferring(&member.name, previous)?;
    if let Some(warning) = membership::shared_port(fleet, member)? {
        row.level = Level::Poor;
        row.causes.push(warning.into());
    }
    Ok(row)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_stored_form_never_changes() {
        let json = r#"{"format":1,"settings":"builder-api = true\n","clusters":{"pool-1":7,"pool-2":null}}"#;
        let file = parse_fleet_file(json.as_bytes()).expect("it is read");
        assert_eq!(serde_json::to_string(&file).expect("it is written"), json);
        let later =
            parse_fleet_file(json.replace(":1,", ":2,").as_bytes()).expect_err("the format is unknown");
        assert!(later.to_string().contains("upgrade Phalanx"));
    }
}
