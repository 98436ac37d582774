//! `phalanx fleet`: thin wrappers that run another command for this operator's node in each of many clusters.

mod backups;
mod changes;
mod fronts;
mod imports;
mod join;
mod membership;
mod newcomers;
mod operators;
mod outcome;
mod restart;
mod rows;
mod screen;
mod status;

use std::path::Path;
use std::process::ExitCode;

use anyhow::ensure;
use error_help::Explanation;
use serde_json::json;

use crate::arguments::Fleet as Arguments;
use crate::fleet::Fleet;
use crate::settings::fleet::monitoring_address;
use crate::terminal;

pub(crate) fn run(arguments: &Arguments) -> anyhow::Result<ExitCode> {
    match arguments {
        Arguments::Add { name, fleet_dir } => membership::add(fleet_dir, name),
        Arguments::Remove { name, yes, fleet_dir } => membership::remove(fleet_dir, name, *yes),
        Arguments::Status(flags) => status::status(flags),
        Arguments::Check(flags) => fronts::check(flags),
        Arguments::Backup { directory, password_file, fleet } => {
            backups::backup(fleet, directory, password_file.as_deref())
        }
        Arguments::Restore { directory, password_file, fleet } => {
            backups::restore(fleet, directory, password_file.as_deref())
        }
        Arguments::Report { period, csv: None, fleet } => fronts::report(fleet, period),
        Arguments::Report { period, csv: Some(table), fleet } => {
            fronts::report_csv(&fleet.choice, period, *table)
        }
        Arguments::Suggest(suggest) => changes::suggest(suggest),
        Arguments::Approve { ids, number, consent } => {
            changes::approve(ids, number.as_deref(), (&consent.choice, consent.yes))
        }
        Arguments::Join { invitations, number, fleet_dir } => {
            join::join(fleet_dir, invitations, number.as_deref())
        }
        Arguments::Restart { no_check, fleet } => restart::restart(fleet, !no_check),
        Arguments::Targets { file, fleet_dir } => targets(fleet_dir, file.as_deref()),
    }
}

fn targets(fleet_dir: &Path, file: Option<&Path>) -> anyhow::Result<ExitCode> {
    let fleet = Fleet::open(fleet_dir)?;
    let ports = fleet.ports()?;
    let mut targets = Vec::new();
    for member in fleet.members(&[])? {
        let Some(mut address) = monitoring_address(&member.directory, ports.get(&member.name).copied())
        else {
            continue;
        };
        if address.ip().is_unspecified() {
            address.set_ip(std::net::Ipv4Addr::LOCALHOST.into());
        }
        targets.push(json!({ "targets": [address], "labels": { "fleet_cluster": member.name } }));
    }
    let json = serde_json::to_string_pretty(&targets)?;
    match file {
        Some(file) => {
            require_replaceable(file, "Prometheus targets", has_targets)?;
            store::directory::replace_file(file, json.as_bytes(), 0o644)?
        }
        None => terminal::say(&json)?,
    }
    Ok(ExitCode::SUCCESS)
}

/// Returns true if `path` holds Prometheus scrape targets that `phalanx fleet targets` wrote, and so is safe to overwrite. Such a file is
/// recognised by the `fleet_cluster` label on every target.
fn has_targets(path: &Path) -> bool {
    let file = super::partials::bytes(path, 4 << 20).ok();
    let targets = file.and_then(|file| serde_json::from_slice::<Vec<serde_json::Value>>(&file).ok());
    targets.is_some_and(|all| all.iter().all(|target| target["labels"]["fleet_cluster"].is_string()))
}

/// Fails unless `path` is missing, empty, or accepted by `is_of_kind` as the kind of file that the caller is about to write. This avoids
/// overwriting an unrelated file, such as a key or a config file. `kind` names the expected content in the error message.
fn require_replaceable(path: &Path, kind: &str, is_of_kind: impl Fn(&Path) -> bool) -> anyhow::Result<()> {
    let is_free = path.metadata().map_or(true, |file| file.is_file() && file.len() == 0);
    ensure!(
        is_free || is_of_kind(path),
        Explanation::new(format!("{} already exists and is not a list of {kind}", path.display()))
            .help("Choose a new file name")
    );
    Ok(())
}
