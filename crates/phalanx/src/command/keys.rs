//! `phalanx keys`: changes how keystores are protected, and handles old key shares and those of removed validators.

mod export;
mod old_shares;
mod removed;

use std::path::Path;
use std::process::ExitCode;

use anyhow::Context;
use custody::{KeystoreDirectory, Passphrase};
use error_help::Explanation;
use indicatif::{ProgressBar, ProgressStyle};
use store::directory;

use crate::arguments::{Keys, KeysEncrypt, KeysPlace};
use crate::settings::Settings;
use crate::{passphrase, signals, terminal};

pub(crate) fn run(keys: Keys, settings: &Settings) -> anyhow::Result<ExitCode> {
    match &keys {
        Keys::Encrypt(encrypt) => protect(&encrypt.place, Some(encrypt), settings),
        Keys::PasswordFiles(place) => protect(place, None, settings),
        Keys::DropFormer(arguments) => old_shares::drop(arguments),
        Keys::ListRemoved { json, node } => removed::list(node, *json),
        Keys::DropRemoved { force, running, removed } => removed::drop(removed, running, *force),
        Keys::NewRecipient { file, .. } => export::new_recipient(file),
        Keys::Export(arguments) => export::export(arguments),
    }
}

/// Re-encrypts the keystores. If `encrypt` is `Some`, they all get one passphrase that the operator supplies. If it is `None`, each gets
/// its own password, stored unencrypted in a file next to it.
fn protect(
    place: &KeysPlace,
    encrypt: Option<&KeysEncrypt>,
    settings: &Settings,
) -> anyhow::Result<ExitCode> {
    if place.output_dir.is_none() {
        // Refuse while a change of the cluster is under way, because the next lock's keystores would keep the old passphrase.
        store::lock_rotation::LockRotation::of(&place.node.data()).require_no_change_under_way()?;
    }
    let from = &place.validator_keys_dir;
    let (found, broken) = KeystoreDirectory::read(from, None)?;
    if let Some(error) = broken.into_iter().next() {
        return Err(error.into());
    }
    if found.declared().next().is_none() {
        return Err(custody::Error::NoKeystores { directory: from.clone() }.into());
    }
    if let Some(output_dir) = &place.output_dir {
        directory::require_free(output_dir)?;
    }

    let old = passphrase::for_keystores(from, place.validator_keys_password_file.as_deref())?;
    let new = match encrypt {
        Some(encrypt) => Some(new_passphrase(encrypt.new_password_file.as_deref(), old.as_ref(), &found)?),
        None => None,
    };
    let count = match &place.output_dir {
        Some(to) => copy(from, to, old.as_ref(), new.as_ref())?,
        None => {
            // Convert the keystores of previous locks first. If the command is interrupted, the current keystores still have the old
            // passphrase, so the operator can rerun the same command.
            if settings.is_own_keystores(from) {
                convert_pq_keys(place, old.as_ref(), new.as_ref())?;
                convert_old_keystores(place, old.as_ref(), new.as_ref())?;
            }
            let count = convert(from, old.as_ref(), new.as_ref())?;
            if settings.is_own_keystores(from) {
                // The key cache opens only with the replaced keystores. If it cannot be deleted now, the node's next start does that.
                let _ = custody::remove_key_cache(&place.node.data().path(store::names::KEY_CACHE));
            }
            count
        }
    };
    print_result(place, count, new.as_ref())?;
    Ok(ExitCode::SUCCESS)
}

/// The running keeper would store an unfinished ceremony's seeds under the old passphrase again.
fn convert_pq_keys(
    place: &KeysPlace,
    old: Option<&Passphrase>,
    new: Option<&Passphrase>,
) -> anyhow::Result<()> {
    let records = store::pq_keys::records(&place.node.data())?;
    let is_approved = |directory: &custody::pq_keys::CeremonyDirectory| {
        directory.progress().is_some() && records.iter().all(|(other, _)| other != directory)
    };
    anyhow::ensure!(
        records.iter().all(|(_, record)| record.outcome != threshold_xmss::Outcome::Unfinished)
            && !store::pq_keys::directories(&place.node.data())?.iter().any(is_approved),
        crate::errors::Busy(
            Explanation::new("nothing was changed: this node is making post-quantum keys")
                .help("Run this command again when `phalanx pq-keys` shows them as complete")
        )
    );
    Ok(records.iter().try_for_each(|(directory, _)| directory.convert(old, new))?)
}

/// Returns the error hint for a failure to re-encrypt `directory`, which holds old keystores from before a cluster change.
///
/// The hint says that the current keystores are unchanged, which is true because they are re-encrypted last. It tells the operator to run
/// the command on `directory` alone first.
fn convert_separately_hint(directory: &Path) -> String {
    format!(
        "the current keystores were not changed, because the old keystores could not be converted along with them. Convert the old \
         ones first with --validator-keys-dir {}",
        directory.display()
    )
}

/// Re-encrypts the keystores of the node's previous cluster locks. Call this before converting the current keystores, so that a failure
/// here leaves those unchanged.
fn convert_old_keystores(
    place: &KeysPlace,
    old: Option<&Passphrase>,
    new: Option<&Passphrase>,
) -> anyhow::Result<()> {
    for directory in old_shares::directories(&place.node)? {
        convert(&directory, old, new).with_context(|| convert_separately_hint(&directory))?;
        eprintln!("Converted the old keystores in {}.", directory.display());
    }
    Ok(())
}

/// Prints how the keystores are now protected, and the next steps.
fn print_result(place: &KeysPlace, count: usize, new: Option<&Passphrase>) -> anyhow::Result<()> {
    let from = &place.validator_keys_dir;
    let to = place.output_dir.as_deref().unwrap_or(from).display();
    let mut text = match new {
        None => {
            format!("The keystores in {to} ({count} total) now have unencrypted password files next to them.")
        }
        Some(new) => format!(
            "The keystores in {to} ({count} total) are now encrypted with the passphrase {}. Keep a copy of the passphrase: without \
             it, these key shares are lost.\nThe node will need the passphrase every time it starts, from \
             --validator-keys-password-file, the systemd credential validator-keys-password, or a prompt. Set \
             validator-keys-password-file in the node's phalanx.toml to make it available to every command. A validator client that \
             used the password files can no longer open these keystores. Older copies of the keystores can still be opened with their \
             old passwords.",
            new.file().map_or("you entered".to_owned(), |file| format!("in {}", file.display()))
        ),
    };
    if place.output_dir.is_some() {
        text.push_str(&format!("\nThe keystores in {} are unchanged.", from.display()));
    } else {
        text.push_str("\nIf the node is running, update its settings and restart it now to confirm that it can open the keystores.");
    }
    terminal::say(&text)
}

/// Chooses the new passphrase. The first rule that applies decides:
///
/// - If `file` is given, read the passphrase from it.
/// - If some keystores still have password files, reuse `current`, so that all keystores share one passphrase.
/// - If there is no terminal, reuse `current`.
/// - Prompt the operator.
fn new_passphrase(
    file: Option<&Path>,
    current: Option<&Passphrase>,
    found: &KeystoreDirectory,
) -> anyhow::Result<Passphrase> {
    if let Some(path) = file {
        return passphrase::accept_new(Passphrase::read(path)?);
    }
    if let Some(current) = current {
        let (with_password_file, _) = found.own_passwords();
        if with_password_file > 0 || !passphrase::can_prompt() {
            return passphrase::accept_new(current.clone());
        }
    }
    passphrase::choose("--new-password-file")
}

/// Re-encrypts a directory's keystores in place, with a progress bar. Returns the number of keystores.
fn convert(directory: &Path, old: Option<&Passphrase>, new: Option<&Passphrase>) -> anyhow::Result<usize> {
    let style = ProgressStyle::with_template("converting keystores {bar:40} {percent}%")
        .context("cannot create the progress bar")?;
    let bar = ProgressBar::new(1).with_style(style);
    bar.tick();
    let converted = custody::convert_directory(directory, old, new, |done, all| {
        bar.set_length(all as u64);
        bar.set_position(done as u64);
    });
    bar.finish_and_clear();
    Ok(converted?)
}

/// Writes re-encrypted copies of the keystores to `to`, and checks them by reading them back. Returns the number of keystores.
fn copy(from: &Path, to: &Path, old: Option<&Passphrase>, new: Option<&Passphrase>) -> anyhow::Result<usize> {
    let spinner = ProgressBar::new_spinner().with_message("copying keystores (up to a second each)");
    spinner.enable_steady_tick(std::time::Duration::from_millis(200));
    let keys: Vec<_> =
        custody::load_directory_with(from, old)?.into_iter().map(|loaded| loaded.secret).collect();
    directory::write_new(to, &[], &keys, new, &*signals::stop_flag()?)?;
    let read_back = custody::load_directory_with(to, new)?;
    spinner.finish_and_clear();
    let is_same = read_back.iter().map(|loaded| &loaded.secret).eq(&keys);
    anyhow::ensure!(
        is_same,
        Explanation::new(format!(
            "verification of the keystores in {} failed: the data read back differs from what was written",
            to.display()
        ))
        .help("check the disk")
    );
    Ok(keys.len())
}
