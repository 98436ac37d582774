//! `phalanx keys new-recipient` and `export`: hand removed validators over to whoever runs them next.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::path::Path;
use std::process::ExitCode;

use anyhow::{Context, bail, ensure};
use cluster::GroupKey;
use cluster::hash::hash_bytes;
use cluster::words::count;
use custody::{EnvelopeKey, ShareDirectory, ShareExport};
use error_help::Explanation;
use eth::{Epoch, Root};
use reconfiguration::removed::{Departure, StillSigned};
use setup::joining::fingerprint;
use store::chain_file::ChainFile;
use store::clock::EpochClock;
use store::exits::ExitStore;
use store::{DataDirectory, backups, cluster_files, directory, names, recovery};

use super::removed::{self, Removal};
use crate::arguments::{KeysExport, NodeFiles};
use crate::errors::Help;
use crate::{passphrase, terminal};

/// A public key has about 2,000 characters.
const MAX_RECIPIENT_BYTES: usize = 16 << 10;

const ASK_FOR_PUBLIC_KEY: &str = "Ask the recipient for the .pub file from `phalanx keys new-recipient`";

pub(super) fn new_recipient(file: &Path) -> anyhow::Result<ExitCode> {
    let public_file = file.with_added_extension("pub");
    require_new(file)?;
    require_new(&public_file)?;

    let secret = EnvelopeKey::generate();
    let recipient = EnvelopeKey::parse(&secret).context("cannot generate a key pair")?.recipient();
    directory::write_file(file, secret.as_bytes(), 0o600)?;
    directory::write_file(&public_file, format!("{recipient}\n").as_bytes(), 0o644)?;

    let code = verification_code(&recipient);
    crate::json::set_result(
        serde_json::json!({ "file": file.to_string_lossy(), "public_file": public_file.to_string_lossy(), "number": code }),
    );
    terminal::say(&format!(
        "Wrote the secret key to {}. Keep it private: you need it for `phalanx combine`.\nSend {} to the operators, and read them this \
         verification code by phone or in person:\n\n    {code}",
        file.display(),
        public_file.display()
    ))?;
    Ok(ExitCode::SUCCESS)
}

pub(super) fn export(arguments: &KeysExport) -> anyhow::Result<ExitCode> {
    require_new(&arguments.file)?;
    let recipient = read_recipient(&arguments.recipient_file)?;

    let node = &arguments.removed.node;
    let present = node.lock()?;
    let removals = latest_only(removed::find(&arguments.removed, &present)?);
    let chain = ChainFile::of(&node.data()).known(present.definition.fork_version)?;
    let spec = chain.context("this node does not know its network yet").help("Start the node once")?.spec;
    let now = EpochClock::of(&spec).current_epoch();

    let code = verification_code(&recipient);
    if !arguments.replace_recipient {
        require_no_other_recipient(&removals, &code)?;
    }

    let mut export = ShareExport::new(&spec);
    for removal in &removals {
        let last_epoch = last_signed(removal, &node.data(), &present, now)?;
        let path = removal.shares.keystores();
        let passphrase = passphrase::for_keystores(&path, arguments.validator_keys_password_file.as_deref())?;
        let keystores = ShareDirectory { path: &path, passphrase: passphrase.as_ref(), key_cache: None };
        export.add(keystores, &removal.lock, &removal.validators, last_epoch)?;
    }

    let exported = BTreeSet::from_iter(removals.iter().flat_map(|removal| &removal.validators).copied());
    let with_exits = with_signed_exits(node, &exported);
    export.note_signed_exits(&with_exits);
    terminal::warn(
        with_exits
            .iter()
            .map(|key| format!("an exit has been signed for {key}, and stays valid after the hand-over")),
    );

    let lines = removed::lines(&removals);
    let validators = count(lines.len(), "validator");
    eprintln!(
        "This will export your key shares of {validators}:\n{}\nWith a threshold of exports, the recipient has the FULL KEYS and can \
         exit these validators or get them slashed.\nFirst destroy all backups from before the removal: a cluster restored from \
         those could sign for these validators again.\nExport them for one recipient only, and compare this verification code with the \
         recipient by phone or in person:\n\n    {code}\n",
        lines.join("\n")
    );
    if !arguments.removed.yes {
        terminal::confirm("Does the recipient see the same code, and do you want to export?", "export")?;
    }

    let sealed = export.seal(&recipient).context("cannot encrypt the key shares")?;
    // In this order, a crash leaves no export that the node does not know of.
    for removal in &removals {
        removal.shares.note_export(&removal.validators, &code)?;
    }
    directory::write_file(&arguments.file, &sealed, 0o600)?;

    crate::json::set_result(
        serde_json::json!({ "file": arguments.file.to_string_lossy(), "validators": exported, "number": code }),
    );
    terminal::say(&format!(
        "Wrote the key shares of {validators} to {}. Send this file to the recipient; nobody else can decrypt it.",
        arguments.file.display()
    ))?;
    Ok(ExitCode::SUCCESS)
}

/// Two holders of one key get it slashed.
fn require_no_other_recipient(removals: &[Removal], code: &str) -> anyhow::Result<()> {
    for removal in removals {
        let exports = removal.shares.exports()?;
        for (key, recipients) in exports.iter().filter(|(key, _)| removal.validators.contains(key)) {
            // An operator who has confirmed this recipient once may repeat the export.
            if let Some(other) = recipients.first().filter(|_| !recipients.contains(code)) {
                bail!(
                    Explanation::new(format!(
                        "you have already exported {key} for the recipient with the verification code {other}. If both run it, it \
                         will be slashed"
                    ))
                    .help("Add --replace-recipient only if that recipient has lost or destroyed its key")
                );
            }
        }
    }
    Ok(())
}

/// Returns the validators that somebody other than their new holder may be able to exit.
fn with_signed_exits(node: &NodeFiles, validators: &BTreeSet<GroupKey>) -> BTreeSet<GroupKey> {
    let record = crate::command::exit::record::read(node);
    let stored = ExitStore::complete(&node.data()).by_validator().into_iter().map(|(key, _)| key);
    let recorded = validators.iter().copied().filter(|key| !record.holders_of(key).is_empty());
    stored.filter(|key| validators.contains(key)).chain(recorded).collect()
}

/// Keeps only the last removal of a validator that has left the cluster more than once. The shares of different removals do not combine.
fn latest_only(mut removals: Vec<Removal>) -> Vec<Removal> {
    removals.sort_by_key(|removal| Reverse(removal.lock.definition.removals()));

    let mut seen = BTreeSet::new();
    for removal in &mut removals {
        removal.validators.retain(|key| seen.insert(*key));
    }
    removals.retain(|removal| !removal.validators.is_empty());
    removals
}

/// Returns the last epoch in which the cluster can have signed for these validators. Fails if it may still sign for one.
fn last_signed(
    removal: &Removal,
    data: &DataDirectory,
    present: &cluster::Lock,
    now: Epoch,
) -> anyhow::Result<Epoch> {
    ensure!(
        !data.node_state().is_restored(),
        Explanation::new(
            "this node was restored from a backup, and does not know yet whether its cluster lock is current"
        )
        .help("Start the node, and run this command again once `phalanx status` shows that it is signing")
    );

    let in_lock =
        present.validators.iter().map(|one| one.group_key).find(|key| removal.validators.contains(key));
    let has_imported_since = present.definition.imports() > removal.lock.definition.imports();
    let departure = Departure {
        is_in_lock: in_lock.is_some(),
        last_epoch: removal.shares.last_epoch(),
        possible_return_until: recovery::generation(data, present)
            .last_old_epoch
            .filter(|_| has_imported_since),
        is_backed_up: backups::due(data, present.lock_hash, None).is_none(),
    };

    match (departure.last_signed(now), in_lock) {
        (Ok(last), _) => Ok(last),
        (Err(StillSigned::InLock), Some(key)) => bail!(removed::still_in_cluster(key)),
        (Err(StillSigned::Until(last)), _) => bail!(
            Explanation::new(format!("the cluster signs for these validators until the end of epoch {last}"))
                .help("Run this command again after that epoch")
        ),
        (Err(StillSigned::InBackup), _) => bail!(
            Explanation::new("this node has no backup of its current cluster lock, and older backups still list these validators")
                .help("Run `phalanx backup`, destroy the older backups, then run this command again")
        ),
        (Err(_), _) => bail!(
            Explanation::new(format!(
                "{} is missing or damaged, so the signing history is unknown",
                removal.shares.directory.join(names::LAST_EPOCH).display()
            ))
            .help("Copy that file from another operator")
        ),
    }
}

fn read_recipient(file: &Path) -> anyhow::Result<String> {
    let bytes = cluster_files::read("the recipient file", file, ASK_FOR_PUBLIC_KEY, MAX_RECIPIENT_BYTES)?;

    // Mail programs wrap long lines.
    let recipient: String = cluster::text::decode(&bytes).unwrap_or_default().split_whitespace().collect();
    ensure!(
        EnvelopeKey::is_recipient(&recipient),
        Explanation::new(format!("{} does not contain a recipient's public key", file.display()))
            .help(ASK_FOR_PUBLIC_KEY)
    );
    Ok(recipient.to_lowercase())
}

fn verification_code(recipient: &str) -> String {
    fingerprint(&Root(hash_bytes(recipient.as_bytes())))
}

fn require_new(file: &Path) -> anyhow::Result<()> {
    ensure!(
        file.symlink_metadata().is_err(),
        Explanation::new(format!("{} already exists", file.display())).help("Choose another file name")
    );
    Ok(())
}
