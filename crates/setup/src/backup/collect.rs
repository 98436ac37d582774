//! Gathers the files of a node, whether it runs or not.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::num::NonZeroU64;
use std::path::{Path, PathBuf};

use cluster::Lock;
use eth::{KnownChain, PublicKeyBytes};
use signer::{Keystore, KeystoreDirectory, Passphrase};
use store::chain_file::ChainFile;
use store::ledger_control::{self, LedgerContents};
use store::ledger_page::Detail;
use store::ledger_setup::{self, exists};
use store::succession::{self, Succession};
use store::{cluster_files, names};
use zeroize::Zeroizing;

use super::content::{
    BESIDE_LEDGER, BESIDE_LOCK, Backup, KEYSTORES_PASSPHRASE, LEDGER_HISTORY, Manifest, Promise, format_for,
    is_known, named_file,
};
use super::error::Error;

/// Longest file that is copied. No lock may be longer.
const MAX_FILE_BYTES: usize = 256 << 20;

/// Where a node's files are.
#[derive(Clone, Debug)]
pub struct Sources {
    /// The cluster lock. Its directory has the settings and the deposit files.
    pub lock_file: PathBuf,
    /// The node's private key.
    pub private_key_file: PathBuf,
    /// The slashing ledger.
    pub ledger_file: PathBuf,
    /// The changed fee recipients.
    pub overrides_file: PathBuf,
    /// The directory of the keystores. It may be missing.
    pub keystores: Option<PathBuf>,
    /// The files of those [`NAMED_FILES`](super::content::NAMED_FILES) that are set.
    pub named_files: Vec<(&'static str, PathBuf)>,
}

/// A backup, and what the operator has to know of it.
pub struct Collected {
    /// The backup.
    pub backup: Backup,
    /// The node's position among the operators.
    pub operator: usize,
    /// The number of the lock's validators.
    pub validators: usize,
    /// How many of them have no keystore in the backup.
    pub without_keystore: usize,
    /// Whether keystores need a passphrase that is not in the backup.
    pub lacks_passphrase: bool,
}

#[derive(Default)]
struct Files(BTreeMap<String, Zeroizing<Vec<u8>>>);

/// Reads all that a node needs.
///
/// # Errors
/// A file cannot be read, or the files do not belong together. Or the node is about to switch to another lock.
pub async fn collect(sources: &Sources) -> Result<Collected, Error> {
    let Sources { lock_file, ledger_file, .. } = sources;
    let lock = cluster_files::load_lock(lock_file)?;
    let key = cluster_files::load_key(&sources.private_key_file)?;
    let share = lock.share_index(&key.public_key()).map_err(|why| store::Error::ForeignKey {
        key: sources.private_key_file.clone(),
        lock: lock_file.clone(),
        why: why.to_string(),
    })?;
    let operator = usize::from(share.number() - 1);

    let mut files = Files::default();
    files.copy(names::LOCK, lock_file)?;
    files.copy(names::PRIVATE_KEY, &sources.private_key_file)?;
    files.copy_if_there(names::FEE_OVERRIDES, &sources.overrides_file)?;
    for (beside, names) in [(lock_file, BESIDE_LOCK.as_slice()), (ledger_file, &BESIDE_LEDGER)] {
        names.iter().try_for_each(|name| files.copy_if_there(name, &beside.with_file_name(name)))?;
    }
    files.copy_all(&Path::new(".").join(lock_file).with_file_name(""), "", "deposit-data")?;
    for exits in [names::EXITS, names::COMPLETE_EXITS] {
        files.copy_all(&ledger_file.with_file_name(exits), &format!("{exits}/"), "")?;
    }
    // A pipe gave its passphrase once, and is not read again.
    let named =
        sources.named_files.iter().filter(|(flag, path)| *flag != KEYSTORES_PASSPHRASE || path.is_file());
    for (flag, path) in named {
        files.copy(&named_file(flag), path)?;
    }
    let (without_keystore, lacks_passphrase) = files.copy_keystores(sources, &lock, operator)?;

    // A first start creates the ledger before it takes the declaration away, so in this order one of the two is found.
    let declared = ledger_setup::declared(ledger_file, &lock_file.with_file_name(names::SIGNING_HISTORY))?;
    let ledger = match exists(ledger_file)? {
        true => Some(ledger_control::read(ledger_file, Detail::Highest).await?),
        false if declared.is_some() => None,
        false => return Err(store::Error::NoLedger { path: ledger_file.clone() }.into()),
    };
    require_settled(sources, &lock, ledger.as_ref())?;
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
        format: format_for(files.0.keys()),
        made_at: store::clock::unix_now(),
        lock_hash: lock.lock_hash,
        handover,
    };
    let (backup, validators) = (Backup { manifest, files: files.0 }, lock.validators.len());
    Ok(Collected { backup, operator, validators, without_keystore, lacks_passphrase })
}

/// Checks, when all is read, that no change of the cluster has begun its ceremony or has ended meanwhile. A backup from that hour
/// would have only the shares that are about to expire.
fn require_settled(sources: &Sources, lock: &Lock, ledger: Option<&LedgerContents>) -> Result<(), Error> {
    let handover = ledger.and_then(|ledger| ledger.handover);
    if let Some(next) = Succession::beside(&sources.ledger_file).next_lock()? {
        let chain = ChainFile::beside(&sources.ledger_file).known(lock.definition.fork_version)?;
        let when = match next.last_epoch.zip(chain) {
            Some((last, KnownChain { spec, .. })) => {
                let epoch_ms = spec.slots_per_epoch.saturating_mul(spec.slot_duration_ms);
                let since_genesis = last.0.saturating_add(1).saturating_mul(epoch_ms).div_ceil(1_000);
                format!("at {}", cluster::utc_time(spec.genesis.genesis_time.saturating_add(since_genesis)))
            }
            None => "shortly".to_owned(),
        };
        return Err(Error::Unfit(format!(
            "the cluster is being changed, and the running node switches to its new key shares {when}. Make the backup after that"
        )));
    }
    Succession::beside(&sources.ledger_file).require_none()?;
    if succession::left_lock(&sources.ledger_file) == Some(lock.lock_hash) {
        return Err(Error::Unfit("this operator has left the cluster, and needs none".to_owned()));
    }
    if cluster_files::load_lock(&sources.lock_file)?.lock_hash != lock.lock_hash {
        return Err(Error::Unfit("the cluster lock has just changed. Run this command again".to_owned()));
    }
    let Some(ledger) = ledger.filter(|ledger| ledger.lock_hash != lock.lock_hash) else { return Ok(()) };
    // A stopped node whose lock has got more validators takes over its ledger at the next start.
    let known = ledger.history.keys();
    let is_related = lock.validators.iter().any(|validator| known.contains(&validator.group_key.0));
    match is_related && handover.is_none() && !ledger.is_node_running {
        true => Ok(()),
        false => Err(Error::Unfit(format!(
            "the slashing ledger {} is used with another cluster lock than {}. Name the node's own files, or restart the node if \
             its lock was replaced",
            sources.ledger_file.display(),
            sources.lock_file.display()
        ))),
    }
}

/// Checks that a keystore opens as it would at a start, and holds one of the node's key shares.
fn require_share(
    (path, keystore, password): &(&Path, &Keystore, Passphrase),
    passphrase: Option<&Passphrase>,
    shares: &BTreeSet<PublicKeyBytes>,
) -> Result<(), Error> {
    // A password file may be left over from the time before the passphrase.
    let opened = keystore
        .decrypt(password.expose())
        .or_else(|fault| passphrase.and_then(|other| keystore.decrypt(other.expose()).ok()).ok_or(fault));
    let why = match opened {
        Ok(secret) if shares.contains(&PublicKeyBytes(secret.public_key().to_bytes())) => return Ok(()),
        Ok(_) => "holds no key share of this node. Move it out of the directory".to_owned(),
        Err(fault) => format!(
            "does not open with its password file ({fault}). Put the right password there, or delete that file if a passphrase has \
             replaced it"
        ),
    };
    Err(Error::Unfit(format!("the keystore {} {why}", path.display())))
}

impl Files {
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

    /// Copies the files of a directory whose names begin so, and which a backup can have under this prefix.
    fn copy_all(&mut self, directory: &Path, prefix: &str, start: &str) -> Result<(), Error> {
        if !exists(directory)? {
            return Ok(());
        }
        let entries = fs::read_dir(directory).and_then(Iterator::collect::<Result<Vec<_>, _>>);
        let cannot_read = |cause| store::Error::Read {
            what: "the directory",
            path: directory.to_owned(),
            cause,
            remedy: "Try again",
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

    /// Copies the keystores and their passwords, from whatever layout, into that of Phalanx. Returns how many validators have no
    /// keystore, and whether a passphrase is missing.
    fn copy_keystores(
        &mut self,
        sources: &Sources,
        lock: &Lock,
        operator: usize,
    ) -> Result<(usize, bool), Error> {
        let shares = lock.validators.iter().filter_map(|validator| Some(validator.shares.get(operator)?.0));
        let shares: BTreeSet<_> = shares.collect();
        let mut missing = shares.clone();
        let Some(directory) = sources.keystores.as_ref().filter(|directory| directory.exists()) else {
            return Ok((missing.len(), false));
        };
        let file =
            sources.named_files.iter().find(|(flag, path)| *flag == KEYSTORES_PASSPHRASE && path.is_file());
        let passphrase = file.map(|(_, path)| Passphrase::read(path)).transpose()?;
        let (found, broken) = KeystoreDirectory::read(directory, passphrase.as_ref())?;
        let (mut number, mut undeclared) = (0, 0);
        let mut with_password = Vec::new();
        for ((path, _), keystore) in found.declared().zip(found.with_passwords()) {
            let (keystore, password) = keystore?;
            // A validator client's directory may have keys of other clusters, and whole keys.
            match keystore.public_key() {
                Some(key) if !missing.remove(&key) => continue,
                Some(_) => {}
                None => undeclared += 1,
            }
            let name = format!("{}/keystore-{number}", names::KEYSTORES);
            self.add(&format!("{name}.json"), keystore.to_json().into_bytes());
            if let Some(password) = password {
                self.add(&format!("{name}.txt"), password.expose().as_bytes().to_vec());
                with_password.push((path, keystore, password));
            }
            number += 1;
        }
        // Each takes about a second, so the first and the last stand for all.
        let mut rest = with_password.iter();
        for sample in [rest.next(), rest.next_back()].into_iter().flatten() {
            require_share(sample, passphrase.as_ref(), &shares)?;
        }
        let without_keystore = missing.len().saturating_sub(undeclared);
        match broken.into_iter().next().filter(|_| without_keystore > 0) {
            Some(error) => Err(error.into()),
            None => Ok((without_keystore, number > 0 && !found.accepts_passphrase())),
        }
    }
}
