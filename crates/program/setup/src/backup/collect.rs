//! Collects a node's files for a backup, whether or not the node is running.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::num::NonZeroU64;
use std::path::{Path, PathBuf};

use cluster::words::count;
use cluster::{Lock, NodePublicKey};
use custody::Passphrase;
use custody::ledger_page::Detail;
use custody::pq_keys::{self, CeremonyDirectory};
use error_help::Explanation;
use eth::{PublicKeyBytes, Root};
use store::ledger_control::{self, LedgerContents};
use store::ledger_setup::{self, exists};
use store::lock_rotation::{LockRotation, RemovedShares, own_shares};
use store::row::{Backup as Fate, Shape};
use store::{DataDirectory, cluster_files, names};
use zeroize::Zeroizing;

use super::content::{
    BESIDE_RESULT, Backup, FORMAT, IN_RESULT, KEYMANAGER_TOKEN, KEYSTORES_PASSPHRASE, LEDGER_HISTORY,
    Manifest, Promise, in_result, is_known, named_file,
};
use super::error::Error;
use super::keystores::Keystores;

/// Maximum size of a file that is copied into a backup. A cluster lock may not be larger than this.
const MAX_FILE_BYTES: usize = 256 << 20;

/// The locations of the files that go into a node's backup.
#[derive(Clone, Debug)]
pub struct Sources {
    pub data: DataDirectory,
    pub private_key_file: PathBuf,
    /// The file of fee recipient overrides.
    pub overrides_file: PathBuf,
    /// The keystore directory, which need not exist.
    pub keystores: Option<PathBuf>,
    /// The keystore passphrase, if no passphrase file is among the files to back up (the `named_files` field). It is only used to check the
    /// keystores, and is not backed up.
    pub passphrase: Option<Passphrase>,
    /// Additional files that the node needs in order to start or sign, such as TLS keys, as pairs of flag name and path. Has an entry for
    /// each flag in [`NAMED_FILES`](super::content::NAMED_FILES) that the operator has set.
    pub named_files: Vec<(&'static str, PathBuf)>,
}

/// A newly collected backup, with the details to report to the operator.
pub struct Collected {
    /// The collected files and their manifest, not yet encrypted.
    pub backup: Backup,
    /// The node's zero-based operator index.
    pub operator: usize,
    pub validators: usize,
    /// The number of validators that have no keystore in the backup.
    pub without_keystore: usize,
    /// True if at least one keystore in the backup is encrypted with a passphrase that the backup does not contain. The operator then needs
    /// that keystore passphrase after a restore, in addition to the backup's own passphrase.
    pub lacks_passphrase: bool,
    /// The hashes of the cluster locks for which the backup holds all of the node's key shares.
    pub with_shares: Vec<Root>,
    /// Problems found in files that are copied verbatim. They are not errors, because they must not prevent a backup of the key shares.
    pub unusable: Vec<String>,
    /// The ceremonies whose post-quantum keys are in the backup, and have opened.
    pub pq_keys: Vec<CeremonyDirectory>,
}

#[derive(Default)]
struct Files(BTreeMap<String, Zeroizing<Vec<u8>>>);

/// Reads all files that are needed to restore the node.
///
/// # Errors
/// Fails if a file cannot be read, if the files are inconsistent, or if the node is in a ceremony or is switching to a new lock.
pub async fn collect(sources: &Sources) -> Result<Collected, Error> {
    let data = &sources.data;
    let lock_file = sources.data.lock();
    let ledger_file = sources.data.ledger();
    let lock = cluster_files::load_lock(lock_file)?;
    let key = cluster_files::load_key(&sources.private_key_file)?;
    let share = lock.share_index(&key.public_key()).map_err(|why| store::Error::ForeignKey {
        key: sources.private_key_file.clone(),
        lock: lock_file.to_owned(),
        why: why.to_string(),
    })?;
    let operator = usize::from(share.number() - 1);
    let lock_rotation = LockRotation::of(data);
    let next = lock_rotation.next_lock()?.map(|next| next.lock);
    // Decrypting the keystores may take minutes, so fail early if possible.
    require_settled(sources, &lock, next.is_some(), None)?;

    let mut files = Files::default();
    files.copy(names::LOCK, lock_file)?;
    files.copy(names::PRIVATE_KEY, &sources.private_key_file)?;
    files.copy_if_there(names::FEE_OVERRIDES, &sources.overrides_file)?;
    for row in names::TABLE.iter().filter(|row| matches!(row.backup, Fate::Copied)) {
        match row.shape {
            Shape::File => files.copy_if_there(row.name, &data.path(row.name))?,
            Shape::Directory => files.copy_all(&data.path(row.name), &format!("{}/", row.name), "")?,
        }
    }
    files.copy_all(&Path::new(".").join(lock_file).with_file_name(""), "", "deposit-data")?;
    // A pipe gave its passphrase once, and is not read again. A client writes its token only when it has run.
    let may_lack = |flag: &str| [KEYSTORES_PASSPHRASE, KEYMANAGER_TOKEN].contains(&flag);
    let named = sources.named_files.iter().filter(|(flag, path)| !may_lack(flag) || path.is_file());
    for (flag, path) in named {
        files.copy(&named_file(flag), path)?;
    }
    let file =
        sources.named_files.iter().find(|(flag, path)| *flag == KEYSTORES_PASSPHRASE && path.is_file());
    let passphrase =
        file.map(|(_, path)| Passphrase::read(path)).transpose()?.or_else(|| sources.passphrase.clone());
    let shares = own_shares(&lock, &key.public_key());
    let key_cache = data.path(names::KEY_CACHE);
    let Keystores { files: keystores, missing: without_keystore, mut are_locked, mut needs_passphrase } =
        Keystores::read(sources.keystores.as_deref(), &shares, passphrase.as_ref(), Some(&key_cache))?;
    files.add_all(names::KEYSTORES, keystores);
    if let Some(next) = &next {
        let new_shares = &own_shares(next, &key.public_key()) - &shares;
        let copied = files.copy_next(&lock_rotation, &new_shares, passphrase.as_ref());
        // If the switch has taken the files away meanwhile, that is the cause to name.
        require_settled(sources, &lock, true, None)?;
        let copied = copied?;
        are_locked |= copied.are_locked;
        needs_passphrase |= copied.needs_passphrase;
        files.add_all(&in_result(names::KEYSTORES), copied.files);
    }
    let is_whole = without_keystore == 0 && !are_locked;

    let mut unusable = Vec::new();
    for removed in RemovedShares::all(data)? {
        match files.copy_removed(&removed, &key.public_key(), passphrase.as_ref()) {
            Ok(copied) => {
                are_locked |= copied.are_locked;
                needs_passphrase |= copied.needs_passphrase;
            }
            Err(error) => unusable.push(format!(
                "the key shares in {} are not in this backup: {error}",
                removed.directory.display()
            )),
        }
    }

    let mut pq_keys = Vec::new();
    for directory in store::pq_keys::directories(data)? {
        match files.copy_pq_keys(&directory, passphrase.as_ref()) {
            Ok(Some(true)) => pq_keys.push(directory),
            Ok(opens) => are_locked |= opens.is_some(),
            Err(error) => unusable.push(format!("some post-quantum keys are not in this backup: {error}")),
        }
    }

    let lacks_passphrase = are_locked || (needs_passphrase && file.is_none());
    let with_shares = if is_whole {
        [&lock].into_iter().chain(&next).map(|lock| lock.lock_hash).collect()
    } else {
        Vec::new()
    };

    // A first start creates the ledger before it takes the declaration away, so in this order one of the two is found.
    let declared = ledger_setup::declared(data)?;
    let ledger = if exists(ledger_file)? {
        Some(ledger_control::read(ledger_file, Detail::Highest).await?)
    } else if declared.is_some() {
        None
    } else {
        return Err(ledger_setup::missing(data).into());
    };
    require_settled(sources, &lock, next.is_some(), ledger.as_ref())?;
    if let Some((_, history)) = declared {
        files.add(names::SIGNING_HISTORY, history.to_json().into_bytes());
    }
    if let Some(ledger) = &ledger {
        files.add(LEDGER_HISTORY, ledger.history.to_json().into_bytes());
    }
    let handover = ledger.and_then(|ledger| ledger.handover).map(|handover| Promise {
        last_epoch: handover.last_epoch,
        slots_per_epoch: NonZeroU64::new(handover.slots_per_epoch).unwrap_or(NonZeroU64::MIN),
    });
    let manifest = Manifest {
        format: FORMAT,
        made_at: store::clock::unix_now(),
        lock_hash: lock.lock_hash,
        handover,
        shares_verified: is_whole,
    };
    let backup = Backup { manifest, files: files.0 };
    let validators = lock.validators.len();
    let chain = store::chain_file::ChainFile::of(data).known(lock.definition.fork_version);
    unusable.extend(store::damage::find_blockers(data));
    unusable.extend(store::damage::find_damaged_files(data, &sources.overrides_file));
    unusable.extend(chain.err().map(|error| error.to_string()));
    Ok(Collected {
        backup,
        operator,
        validators,
        without_keystore,
        lacks_passphrase,
        with_shares,
        unusable,
        pq_keys,
    })
}

/// Checks that no cluster change would make the backup incomplete. Fails if the node is still waiting for new key shares, or is in the
/// middle of switching its files to a new cluster lock.
///
/// Also fails if the node has left the cluster, or if the slashing protection database belongs to a different cluster lock and cannot be
/// carried over to `lock`.
fn require_settled(
    sources: &Sources,
    lock: &Lock,
    has_next_lock: bool,
    ledger: Option<&LedgerContents>,
) -> Result<(), Error> {
    let handover = ledger.and_then(|ledger| ledger.handover);
    let lock_rotation = LockRotation::of(&sources.data);
    let node_state = sources.data.node_state();
    if node_state.phase == reconfiguration::node_state::Phase::Switching {
        return Err(Error::Unfit(
            Explanation::new("the node is switching to a new cluster lock")
                .help("Start the node if it is not running, then run this command again"),
        ));
    }
    if let Some(id) = lock_rotation.suggestion()
        && !has_next_lock
    {
        return Err(Error::Unfit(
            Explanation::new(format!(
                "this node is applying suggestion {id} and has not received its new key shares yet"
            ))
            .help("Run this command again when `phalanx status` asks for a backup"),
        ));
    }
    if node_state.has_left(lock.lock_hash) {
        return Err(Error::Unfit("you have left this cluster, so no backup is needed".to_owned().into()));
    }
    if cluster_files::load_lock(sources.data.lock())?.lock_hash != lock.lock_hash {
        return Err(Error::Unfit(
            Explanation::new("the cluster lock has just changed").help("Run this command again"),
        ));
    }
    let Some(ledger) = ledger.filter(|ledger| ledger.lock_hash != lock.lock_hash) else { return Ok(()) };
    // A stopped node whose lock has got more validators takes over its ledger at the next start.
    let known = ledger.history.keys();
    let is_related = lock.validators.iter().any(|validator| known.contains(&validator.group_key.0));
    if is_related && handover.is_none() && !ledger.is_node_running {
        Ok(())
    } else {
        Err(Error::Unfit(
            Explanation::new(format!(
                "the slashing DB {} belongs to a different cluster lock than {}",
                sources.data.ledger().display(),
                sources.data.lock().display()
            ))
            .help("Use this node's own files, or restart the node if its cluster lock was replaced"),
        ))
    }
}

impl Files {
    /// Returns whether the passphrase opens the seeds, or `None` if the keys are not complete.
    fn copy_pq_keys(
        &mut self,
        directory: &CeremonyDirectory,
        passphrase: Option<&Passphrase>,
    ) -> std::io::Result<Option<bool>> {
        let Some((state, opens)) = directory.for_backup(passphrase)? else { return Ok(None) };
        let prefix = format!("{}/{}", names::PQ_KEYS, const_hex::encode(directory.id.0));

        self.0.insert(format!("{prefix}/{}", pq_keys::STATE), state);
        self.add(&format!("{prefix}/{}", pq_keys::BACKED_UP), Vec::new());
        Ok(Some(opens))
    }

    fn add(&mut self, name: &str, bytes: Vec<u8>) {
        self.0.insert(name.to_owned(), Zeroizing::new(bytes));
    }

    fn copy(&mut self, name: &str, path: &Path) -> Result<(), Error> {
        self.add(name, cluster_files::read("the file", path, "Check the node's settings", MAX_FILE_BYTES)?);
        Ok(())
    }

    fn copy_if_there(&mut self, name: &str, path: &Path) -> Result<(), Error> {
        match self.copy(name, path) {
            Err(Error::Store(store::Error::Read { cause, .. }))
                if cause.kind() == std::io::ErrorKind::NotFound =>
            {
                Ok(())
            }
            copied => copied,
        }
    }

    /// Copies the files in `directory` whose names start with `start` into the backup, under the path `prefix`. Skips files that are not
    /// allowed in a backup.
    fn copy_all(&mut self, directory: &Path, prefix: &str, start: &str) -> Result<(), Error> {
        if !exists(directory)? {
            return Ok(());
        }
        let entries = fs::read_dir(directory).and_then(Iterator::collect::<Result<Vec<_>, _>>);
        let cannot_read = |cause| store::Error::Read {
            what: "the directory",
            path: directory.to_owned(),
            cause,
            help: "Try again",
        };
        for entry in entries.map_err(cannot_read)? {
            let name = entry.file_name().to_string_lossy().into_owned();
            let path = format!("{prefix}{name}");
            if name.starts_with(start) && is_known(&path) {
                self.copy_if_there(&path, &entry.path())?;
            }
        }
        Ok(())
    }

    fn add_all(&mut self, directory: &str, files: Vec<(String, Zeroizing<Vec<u8>>)>) {
        self.0.extend(files.into_iter().map(|(name, bytes)| (format!("{directory}/{name}"), bytes)));
    }

    /// Adds the key shares of the validators that one change has removed. Returns what is known about their passphrase.
    fn copy_removed(
        &mut self,
        removed: &RemovedShares,
        node: &NodePublicKey,
        passphrase: Option<&Passphrase>,
    ) -> Result<Keystores, Error> {
        let lock = removed.lock()?;
        let mut keystores =
            Keystores::read(Some(&removed.keystores()), &own_shares(&lock, node), passphrase, None)?;

        let prefix = format!("{}/{}", names::REMOVED_VALIDATORS, reconfiguration::Id(lock.lock_hash));
        for name in [names::LOCK, names::LAST_EPOCH, names::EXPORTS] {
            self.copy_if_there(&format!("{prefix}/{name}"), &removed.directory.join(name))?;
        }
        self.add_all(&format!("{prefix}/{}", names::KEYSTORES), std::mem::take(&mut keystores.files));
        Ok(keystores)
    }

    /// Adds to the backup the result of a key ceremony that the node has not switched to yet: the new cluster lock, and related files such
    /// as the signing history and exits.
    ///
    /// The new keystores are not added, but returned for the caller to add.
    fn copy_next(
        &mut self,
        lock_rotation: &LockRotation,
        new_shares: &BTreeSet<PublicKeyBytes>,
        passphrase: Option<&Passphrase>,
    ) -> Result<Keystores, Error> {
        let directory = lock_rotation.directory();
        let result = lock_rotation.output();
        for name in BESIDE_RESULT {
            let copy = if name == names::PEER_ADDRESSES { Files::copy_if_there } else { Files::copy };
            copy(self, &format!("{}/{name}", names::NEXT), &directory.join(name))?;
        }
        IN_RESULT.iter().try_for_each(|name| self.copy(&in_result(name), &result.join(name)))?;
        self.copy_all(&directory.join(names::EXITS), &format!("{}/{}/", names::NEXT, names::EXITS), "")?;
        let place = result.join(names::KEYSTORES);
        let keystores = Keystores::read(Some(&place), new_shares, passphrase, None)?;
        if keystores.missing > 0 {
            return Err(Error::Unfit(
                Explanation::new(format!(
                    "{} is missing {}",
                    place.display(),
                    count(keystores.missing, "new keystore")
                ))
                .help("Copy the missing keystores back into that directory"),
            ));
        }
        Ok(keystores)
    }
}
