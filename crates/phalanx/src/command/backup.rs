//! `phalanx backup` writes a node's key shares and configuration to a backup file. `phalanx restore` recreates the node from such a file.

use std::fs::{self, OpenOptions};
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::process::ExitCode;

use anyhow::{Context, bail, ensure};
use cluster::words::count;
use cluster::{OperatorName, utc_time};
use custody::Passphrase;
use error_help::Explanation;
use indicatif::ProgressBar;
use serde::Serialize;
use setup::backup::{self, Collected, Sealed, Sources};
use store::recovery::{self, RecoveryKeys};
use store::{backups, directory, names};

use super::report::transfer::{self, Carried};
use crate::arguments::values::PathToWrite;
use crate::arguments::{Backup, Restore};
use crate::environment::runtime;
use crate::settings::{Origin, Settings, moved};
use crate::{json, passphrase, terminal};

const PASSWORD_FLAG: &str = "--password-file";

#[derive(Serialize)]
struct BackedUp {
    file: String,
    operator: usize,
    validators: usize,
    validators_without_key_shares: usize,
    /// Whether all key shares were decrypted, without which the peers do not count the backup.
    are_key_shares_verified: bool,
    lacks_keystore_passphrase: bool,
    earnings: Carried,
}

#[derive(Serialize)]
struct Restored {
    data_dir: String,
    operator: usize,
    validators: usize,
    validators_without_key_shares: usize,
    made_at: u64,
    earnings: Carried,
}

pub(crate) fn backup(arguments: &Backup, settings: &Settings) -> anyhow::Result<ExitCode> {
    let Backup { node, signing, .. } = arguments;
    // A pipe among the node's settings gave its passphrase once, and is not read again.
    let is_flag =
        settings.given(backup::KEYSTORES_PASSPHRASE).is_some_and(|setting| setting.origin == Origin::Flag);
    let named = signing.validator_keys_password_file.as_deref().filter(|file| is_flag || file.is_file());
    // Do not prompt when a script supplies the backup's passphrase.
    let of_keystores = match (&signing.validator_keys_dir, &arguments.password_file) {
        (Some(directory), None) => passphrase::for_keystores(directory, named)?,
        _ => passphrase::at_hand(named)?,
    };
    let sources = Sources {
        private_key_file: node.private_key_file.clone(),
        data: node.data(),
        overrides_file: node.overrides(),
        keystores: signing.validator_keys_dir.clone(),
        passphrase: of_keystores,
        named_files: backup::NAMED_FILES
            .into_iter()
            .filter_map(|flag| Some((flag, settings.path(flag)?)))
            .collect(),
    };
    let spinner = ProgressBar::new_spinner().with_message("decrypting keystores (up to a second each)");
    spinner.enable_steady_tick(std::time::Duration::from_millis(200));
    let collected = runtime()?.block_on(backup::collect(&sources));
    spinner.finish_and_clear();
    let mut collected = collected?;
    let has_remote_signer = !signing.remote_signers().is_empty();
    ensure!(
        collected.without_keystore == 0 || has_remote_signer || arguments.without_key_shares,
        Explanation::new(format!(
            "backup failed: cannot find the key shares for {}, and a restored node could not sign without them",
            count(collected.without_keystore, "validator")
        ))
        .help(
            "Set the keystore directory with --validator-keys-dir, even if a validator client holds the keystores"
        )
        .help("If you back up the key shares separately, add --without-key-shares")
    );
    let path = PathToWrite::new_file(arguments.file.as_ref(), &usual_name(&collected), "after `backup`")?;
    let directory = Path::new(".").join(&path).with_file_name("");
    let home = sources.data.lock().canonicalize().ok().and_then(|lock| Some(lock.parent()?.to_owned()));
    let is_home = |place: &Path| {
        home.as_ref().is_some_and(|home| place.canonicalize().is_ok_and(|place| place.starts_with(home)))
    };
    if is_home(&directory) {
        let why =
            format!("{} is inside the node's data directory and would be lost along with it", path.display());
        // A service or a container runs in that directory, and can write nowhere else.
        ensure!(
            is_home(Path::new(".")),
            Explanation::new(format!("backup failed: {why}"))
                .help("Choose a path outside the data directory")
        );
        eprintln!("note: {}. Copy it to another machine now", terminal::one_line(&why));
    }
    let passphrase = match &arguments.password_file {
        Some(file) => passphrase::accept_new(Passphrase::read(file)?)?,
        None => passphrase::choose_for("the backup", PASSWORD_FLAG)?,
    };
    let mut recovery_keys =
        if arguments.only_this { RecoveryKeys::default() } else { recovery::read_keys(&sources.data) };
    collected.backup.add_recovery_key(&mut recovery_keys);
    let earnings = transfer::back_up(&sources.data.path(names::EARNINGS), &mut collected.backup);
    let sealed = backup::seal(&collected.backup, &passphrase, backup::WORK_FACTOR)?;
    write_new(&path, &sealed)?;
    let read_back = || {
        let is_same = Sealed::read(&path)?.open(&passphrase)? == collected.backup;
        ensure!(
            is_same,
            Explanation::new(format!(
                "verification of {} failed: the data read back differs from what was written",
                path.display()
            ))
            .help("check the disk")
        );
        Ok(())
    };
    read_back().inspect_err(|_| drop(fs::remove_file(&path)))?;

    let has_recovery_key = recovery::write_keys(&sources.data, &recovery_keys)
        .inspect_err(|error| {
            terminal::warning(&format!(
                "this backup will not be able to restore the node after a resharing: {error}"
            ))
        })
        .is_ok();
    if let Err(error) =
        backups::note_backup(&sources.data, collected.backup.manifest.lock_hash, &collected.with_shares)
    {
        terminal::warning(&format!(
            "failed to record the backup, so the node will keep reminding you to make one: {error}"
        ));
    }
    for directory in &collected.pq_keys {
        if let Err(error) = directory.note_backup() {
            terminal::warning(&format!(
                "failed to record the backup of post-quantum keys, so they cannot be registered: {error}"
            ));
        }
    }
    warn_of_gaps(&collected, has_remote_signer);
    json::set_result(BackedUp {
        file: path.to_string_lossy().into_owned(),
        operator: collected.operator,
        validators: collected.validators,
        validators_without_key_shares: collected.without_keystore,
        are_key_shares_verified: !collected.with_shares.is_empty(),
        lacks_keystore_passphrase: collected.lacks_passphrase,
        earnings,
    });

    let lifetime = if collected.backup.has_next_lock() {
        "It includes the new key shares, so it stays valid after the key rotation"
    } else if has_recovery_key {
        "It can still be restored after a cluster change, with help from one other operator"
    } else {
        "It stays valid until the cluster reshares its keys or adds validators"
    };
    terminal::say(&format!(
        "Backed up {} with {} to {}.\nStore the file on another machine, and keep its passphrase separately. {lifetime}.",
        OperatorName::at(collected.operator),
        count(collected.validators, "validator"),
        terminal::one_line(&path.display().to_string())
    ))?;
    Ok(ExitCode::SUCCESS)
}

fn usual_name(collected: &Collected) -> String {
    let time = cluster::file_stamp(collected.backup.manifest.made_at);
    format!("phalanx-operator{}-{time}.tar.age", collected.operator)
}

/// Writes a new file, and leaves none behind on failure. Permissions are not changed after creation, because a USB stick's file system
/// would reject that.
pub(super) fn write_new(path: &Path, sealed: &Sealed) -> anyhow::Result<()> {
    let cannot_write = || format!("cannot write {}", path.display());
    let mut file =
        OpenOptions::new().write(true).create_new(true).mode(0o600).open(path).with_context(cannot_write)?;
    if let Err(error) = file.write_all(sealed.bytes()).and_then(|()| file.sync_all()) {
        let _ = fs::remove_file(path);
        return Err(error).with_context(cannot_write);
    }
    // Some file systems cannot sync a directory.
    let _ = custody::durable::sync_name(path);
    Ok(())
}

/// Warns about anything that the node needs but the backup does not include.
fn warn_of_gaps(collected: &Collected, has_remote_signer: bool) {
    if collected.without_keystore > 0 {
        let place = if has_remote_signer {
            "They are in the remote signer, so back that up too"
        } else {
            "Back them up separately, because a restored node needs them"
        };
        let validators = count(collected.without_keystore, "validator");
        terminal::warning(&format!("the backup does not include the key shares for {validators}. {place}"));
    }
    for error in &collected.unusable {
        terminal::warning(&format!("fix this problem, then make a new backup: {}", error));
    }
    if collected.lacks_passphrase {
        terminal::warning(
            "the backup does not include the keystore passphrase. Store it safely too, because a restored node needs it",
        );
    }
    if collected.without_keystore == 0 && collected.with_shares.is_empty() {
        terminal::warning(&format!(
            "the keystores could not be verified because the keystore passphrase is missing or wrong, so your peers will not \
             count this backup. Make a new one with the correct --validator-keys-password-file, or omit {PASSWORD_FLAG} to be prompted"
        ));
    }
    warn_of_expiry(&collected.backup);
}

fn warn_of_expiry(backup: &backup::Backup) {
    if let Some(promise) = backup.manifest.handover
        && !backup.has_next_lock()
    {
        terminal::warning(&format!(
            "the cluster has reshared its keys or removed validators, and the key shares in this backup expire after epoch {}. \
             From then on you need a backup of the new key shares",
            promise.last_epoch
        ));
    }
}

pub(crate) fn restore(arguments: &Restore) -> anyhow::Result<ExitCode> {
    let Restore { file, password_file, parcel: bundle, parcel_lock_file: bundle_lock_file, data_dir, .. } =
        arguments;
    let cannot_restore = || format!("failed to restore from {}", file.display());
    let sealed = Sealed::read(file).with_context(cannot_restore)?;
    let bundle =
        bundle.as_deref().map(store::share_bundles::read).transpose().with_context(cannot_restore)?;
    let next = bundle_lock_file
        .as_deref()
        .map(store::cluster_files::load_lock)
        .transpose()
        .with_context(cannot_restore)?;
    match directory::require_free(data_dir) {
        Err(store::Error::NotEmpty { path }) => bail!(
            Explanation::new(format!(
                "{} is not empty, and a restore never overwrites files",
                path.display()
            ))
            .help("Move it aside, or choose another directory with --data-dir")
        ),
        is_free => is_free?,
    }
    let opened = match password_file {
        Some(file) => {
            let passphrase = Passphrase::read(file)?;
            let text = passphrase.expose().trim_matches(char::is_control);
            let opened = sealed.open(&passphrase);
            if matches!(opened, Err(backup::Error::WrongPassphrase)) && text.trim() != text {
                terminal::warning(&format!(
                    "the passphrase in {PASSWORD_FLAG} starts or ends with a space, which counts as part of the passphrase"
                ));
            }
            opened
        }
        None => passphrase::prompt_until("the backup", PASSWORD_FLAG, |typed| match sealed.open(typed) {
            Err(backup::Error::WrongPassphrase) => None,
            opened => Some(opened),
        })?
        .unwrap_or(Err(backup::Error::WrongPassphrase)),
    };
    let mut backup = opened.with_context(cannot_restore)?;
    if let Some((bundle, next)) = bundle.as_ref().zip(next.as_ref()) {
        backup.add_bundle(bundle, next).with_context(cannot_restore)?;
    }
    let mut warnings = moved::adapt(&mut backup);
    let meant_for = owner(data_dir);
    let restored = backup::restore(&backup, data_dir).with_context(cannot_restore)?;
    let earnings = transfer::restore(&backup, &data_dir.join(names::EARNINGS));
    json::set_result(Restored {
        data_dir: data_dir.to_string_lossy().into_owned(),
        operator: restored.operator,
        validators: restored.validators,
        validators_without_key_shares: restored.validators.saturating_sub(backup.keystores()),
        made_at: backup.manifest.made_at,
        earnings,
    });

    // Root does not give key shares away unasked, least of all through a directory that another user can change meanwhile.
    if let (Some(user @ 1..), Some(0)) = (meant_for, owner(&data_dir.join(store::names::LOCK))) {
        warnings.push(format!(
            "the restored files are owned by root, but the directory is owned by user {user}. If the node runs as that user, first run \
             `chown -R {user}` on {}",
            data_dir.display()
        ));
    }

    warnings.iter().for_each(|warning| terminal::warning(warning));
    if backup.keystores() < restored.validators {
        let validators = count(restored.validators - backup.keystores(), "validator");
        terminal::warning(&format!(
            "the backup contains no key shares for {validators}, so you need a remote signer or validator client to sign"
        ));
    }
    match &next {
        Some(next) => terminal::say(&format!(
            "The encrypted share bundle contains key shares for {}. The node will switch to them after it starts.",
            count(next.validators.len(), "validator")
        ))?,
        None => warn_of_expiry(&backup),
    }
    let directory = terminal::one_line(&data_dir.display().to_string());
    let flag =
        if data_dir == Path::new(".charon") { String::new() } else { format!(" --data-dir {directory}") };
    let (flags, settings) = match backup.file(names::LAST_START) {
        Some(_) => (
            "",
            format!(
                "\n\nThe node will use the beacon node and other settings saved in {directory}/{}.",
                names::LAST_START
            ),
        ),
        None => (" --beacon-node URL", String::new()),
    };
    terminal::say(&format!(
        "Restored {} with {} to {directory} from the backup made at {}.\nMake sure the old node never runs again, then start this \
         one:\n\n  phalanx up{flag}{flags}{settings}",
        OperatorName::at(restored.operator),
        count(restored.validators, "validator"),
        utc_time(backup.manifest.made_at),
    ))?;
    Ok(ExitCode::SUCCESS)
}

/// Returns the user ID that owns this path, or its nearest existing ancestor.
fn owner(path: &Path) -> Option<u32> {
    let nearest = std::path::absolute(path).ok()?.ancestors().find_map(|place| place.metadata().ok())?;
    Some(std::os::unix::fs::MetadataExt::uid(&nearest))
}
