//! Brings the files that outlive a lock from the old data directory into the new one, as `store::names::TABLE` says.

use std::fs;
use std::os::unix::fs::{DirBuilderExt, PermissionsExt};
use std::path::Path;

use anyhow::bail;
use store::clock::unix_now;
use store::exits::{self, ExitStore};
use store::row::Edit;
use store::{DataDirectory, directory, names};
use zeroize::Zeroizing;

/// The cluster change is already complete, so a failure only prints what to copy by hand.
pub(super) fn copy_files(old: &DataDirectory, new: &DataDirectory) {
    for row in names::TABLE {
        let result = match row.edit {
            Edit::Left | Edit::ByCeremony => continue,
            Edit::Taken => copy(&old.path(row.name), &new.path(row.name)),
            Edit::Converted => convert(row.name, old, new),
        };
        if let Err(error) = result {
            let (name, error) = (row.name, crate::errors::in_full(&error));
            eprintln!(
                "warning: failed to copy {name} to the new directory; copy it manually from the slashing protection database's \
                 directory: {error}"
            );
        }
    }

    if !ExitStore::complete(new).by_validator().is_empty() {
        eprintln!(
            "warning: the new node will broadcast the exits in {}. To drop one, run `phalanx exit drop` in both directories",
            new.path(names::COMPLETE_EXITS).display()
        );
    }
}

/// Copies a file or a directory, and overwrites nothing: the command may be repeated after the new node has started.
fn copy(from: &Path, to: &Path) -> anyhow::Result<()> {
    if from.is_dir() {
        fs::DirBuilder::new().recursive(true).mode(0o700).create(to)?;
        for entry in fs::read_dir(from)? {
            let name = entry?.file_name();
            copy(&from.join(&name), &to.join(&name))?;
        }
    } else if from.try_exists()? && !to.exists() {
        let mode = from.metadata()?.permissions().mode() & 0o777;
        directory::replace_file(to, &Zeroizing::new(fs::read(from)?), mode)?;
    }
    Ok(())
}

fn convert(name: &str, old: &DataDirectory, new: &DataDirectory) -> anyhow::Result<()> {
    match name {
        names::COMPLETE_EXITS => exits::copy_to_changed_cluster(old, new).map_err(|error| {
            anyhow::anyhow!("{error}. Also repeat any `phalanx exit drop` in the new directory")
        }),
        names::EARNINGS => copy_earnings(&old.path(name), &new.path(name)),
        _ => bail!("this release cannot convert it"),
    }
}

/// The old node may be writing to its database.
fn copy_earnings(from: &Path, to: &Path) -> anyhow::Result<()> {
    if !from.try_exists()? || to.exists() {
        return Ok(());
    }

    let mut export = Vec::new();
    earnings::Reader::open(from, unix_now())?.export(&mut export)?;
    earnings::restore_history(to, &export)?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn removed_key_shares_are_copied_and_the_ledger_is_not() {
        let [old, new] = [(); 2].map(|()| tempfile::tempdir().expect("a directory"));
        let keystore = "removed-validators/0a0b0c0d/validator_keys/keystore-0.json";
        fs::create_dir_all(old.path().join(keystore).with_file_name("")).expect("made");
        for name in [keystore, names::PAST_CHANGES, names::BUILDERS, names::LEDGER] {
            fs::write(old.path().join(name), "old").expect("written");
        }
        fs::write(new.path().join(names::BUILDERS), "new").expect("written");

        copy_files(&DataDirectory::at(old.path()), &DataDirectory::at(new.path()));

        let read = |name| fs::read_to_string(new.path().join(name)).unwrap_or_default();
        assert_eq!(
            [keystore, names::PAST_CHANGES, names::BUILDERS, names::LEDGER].map(read),
            ["old", "old", "new", ""]
        );
    }

    #[test]
    fn every_converted_file_has_its_code() {
        let place = tempfile::tempdir().expect("a directory");
        let data = DataDirectory::at(place.path());
        for row in names::TABLE.iter().filter(|row| row.edit == Edit::Converted) {
            convert(row.name, &data, &data).expect(row.name);
        }
    }
}
