//! The backup file format: a tar archive, encrypted with age under a passphrase.

use std::collections::BTreeMap;
use std::io::{self, Read, Write};
use std::path::Path;

use age::DecryptError;
use age::secrecy::SecretString;
use custody::Passphrase;
use error_help::Explanation;
use unicode_normalization::UnicodeNormalization;
use zeroize::Zeroizing;

use super::content::{Backup, EARNINGS_EXPORT, FORMAT, MANIFEST, Manifest, is_known};
use super::error::Error;

/// The scrypt work factor for new backups. It takes 256 MiB and about a second, like the `age` tool's default.
pub const WORK_FACTOR: u8 = 18;

/// The highest scrypt work factor that is accepted. It takes 1 GiB of memory.
const MAX_WORK_FACTOR: u8 = 20;

/// The maximum size of a backup file. Apart from its earnings, a backup of 10,000 validators is less than a tenth of this.
const MAX_BYTES: usize = 1 << 30;

/// The maximum number of entries in the archive. Each validator has at most a keystore, its password, and a few exits and notes.
const MAX_ENTRIES: usize = 100_000;

/// How many leading bytes are searched for the age header. A passphrase-encrypted file's header is 150 bytes long.
const MAX_HEADER_BYTES: usize = 1_024;

impl Backup {
    /// Adds an export of the earnings history. Returns false and leaves it out if the backup would become too large to restore.
    pub fn add_earnings(&mut self, export: Vec<u8>) -> bool {
        // This covers a file's tar headers and padding. The encryption adds one part in 4,096.
        const OVERHEAD_PER_FILE: usize = 2_048;

        let present: usize = self.files.values().map(|file| file.len() + OVERHEAD_PER_FILE).sum();
        let fits = present + export.len() < MAX_BYTES / 100 * 99 && self.files.len() + 1 < MAX_ENTRIES;
        if fits {
            self.files.insert(EARNINGS_EXPORT.to_owned(), Zeroizing::new(export));
        }
        fits
    }
}

/// Encrypts a backup.
///
/// # Errors
/// The backup exceeds the limits of [`Sealed::open`], or the system's random number generator fails.
pub fn seal(backup: &Backup, passphrase: &Passphrase, work_factor: u8) -> Result<Sealed, Error> {
    let write = || {
        let mut archive = tar::Builder::new(encrypting(passphrase, work_factor)?);
        let manifest = serde_json::to_vec_pretty(&backup.manifest)?;
        let files = backup.files.iter().map(|(name, bytes)| (name.as_str(), bytes.as_slice()));
        for (name, bytes) in std::iter::once((MANIFEST, manifest.as_slice())).chain(files) {
            let mut header = tar::Header::new_gnu();
            header.set_size(bytes.len() as u64);
            header.set_mode(0o600);
            header.set_uid(0);
            header.set_gid(0);
            header.set_mtime(backup.manifest.made_at);
            archive.append_data(&mut header, name, bytes)?;
        }
        archive.into_inner()?.finish()
    };
    let bytes = write().map_err(|error| Error::Unfit(format!("encryption failed: {error}").into()))?;
    if bytes.len() > MAX_BYTES || backup.files.len() >= MAX_ENTRIES {
        return Err(Error::Unfit(
            format!("the backup would exceed {MAX_BYTES} bytes or {MAX_ENTRIES} files").into(),
        ));
    }
    Ok(Sealed(bytes))
}

/// Encrypts arbitrary bytes in the same way as a backup. [`Sealed::open_bytes`] decrypts them.
///
/// # Errors
/// The system's random number generator fails.
pub fn seal_bytes(plain: &[u8], passphrase: &Passphrase, work_factor: u8) -> Result<Sealed, Error> {
    let write = || {
        let mut writer = encrypting(passphrase, work_factor)?;
        writer.write_all(plain)?;
        writer.finish()
    };
    write().map(Sealed).map_err(|error| Error::Unfit(format!("encryption failed: {error}").into()))
}

fn encrypting(passphrase: &Passphrase, work_factor: u8) -> io::Result<age::stream::StreamWriter<Vec<u8>>> {
    let mut recipient = age::scrypt::Recipient::new(secret(passphrase));
    recipient.set_work_factor(work_factor);
    let encryptor = age::Encryptor::with_recipients(std::iter::once(&recipient as _));
    encryptor.map_err(io::Error::other)?.wrap_output(Vec::new())
}

pub struct Sealed(Vec<u8>);

impl Sealed {
    /// Reads an encrypted backup file without decrypting it. Checks only the file's size and its `age` header.
    ///
    /// # Errors
    /// The file cannot be read, is too long, or is not encrypted with age under a passphrase.
    pub fn read(path: &Path) -> Result<Sealed, Error> {
        if path.metadata().is_ok_and(|file| file.len() > MAX_BYTES as u64) {
            return Err(Error::NoBackup(format!("the file is larger than {MAX_BYTES} bytes")));
        }
        let missing = "Use the file created by `phalanx backup`";
        Sealed::new(store::cluster_files::read("the backup", path, missing, MAX_BYTES)?)
    }

    pub(super) fn new(bytes: Vec<u8>) -> Result<Sealed, Error> {
        let start = &bytes[..bytes.len().min(MAX_HEADER_BYTES)];
        let has = |part: &[u8]| start.windows(part.len()).any(|window| window == part);
        match start.strip_prefix(b"age-encryption.org/v1\n") {
            _ if start.is_empty() => Err(Error::Damaged("the file is empty".to_owned())),
            None if has(b"age-encryption.org/v1") => Err(Error::Damaged(
                "the file was modified, for example by an editor or a text-mode transfer".to_owned(),
            )),
            None => Err(Error::NoBackup("the file is not age-encrypted".to_owned())),
            Some(rest) if rest.starts_with(b"-> ") && !rest.starts_with(b"-> scrypt ") && has(b"\n--- ") => {
                Err(Error::NoBackup("the file is encrypted to a key, not with a passphrase".to_owned()))
            }
            Some(_) if !has(b"\n--- ") => Err(Error::Damaged("the file header is incomplete".to_owned())),
            Some(_) => Ok(Sealed(bytes)),
        }
    }

    pub fn bytes(&self) -> &[u8] {
        &self.0
    }

    /// Decrypts and validates the whole backup.
    ///
    /// # Errors
    /// Returns [`Error::WrongPassphrase`] for a wrong passphrase. Also fails if the backup is corrupt, exceeds a limit, or is from a later
    /// release.
    pub fn open(&self, passphrase: &Passphrase) -> Result<Backup, Error> {
        unpack(&self.open_bytes(passphrase)?)
    }

    /// Decrypts the file to raw bytes. Systems encode accented characters in two ways, so the passphrase is tried as typed, then in NFC and
    /// NFD.
    ///
    /// # Errors
    /// Returns [`Error::WrongPassphrase`] for a wrong passphrase. Also fails if the file is corrupt or exceeds a limit.
    pub fn open_bytes(&self, passphrase: &Passphrase) -> Result<Zeroizing<Vec<u8>>, Error> {
        let typed = passphrase.expose();
        let others = [typed.nfc().collect(), typed.nfd().collect()].map(Passphrase::new);
        std::iter::once(passphrase)
            .chain(others.iter().filter(|other| other.expose() != typed))
            .map(|form| self.open_exactly(form))
            .find(|opened| !matches!(opened, Err(Error::WrongPassphrase)))
            .unwrap_or(Err(Error::WrongPassphrase))
    }

    fn open_exactly(&self, passphrase: &Passphrase) -> Result<Zeroizing<Vec<u8>>, Error> {
        let mut identity = age::scrypt::Identity::new(secret(passphrase));
        identity.set_max_work_factor(MAX_WORK_FACTOR);
        let decryptor = age::Decryptor::new_buffered(self.0.as_slice());
        let reader = decryptor.and_then(|decryptor| decryptor.decrypt(std::iter::once(&identity as _)));
        let mut reader = reader.map_err(|error| match error {
            DecryptError::DecryptionFailed | DecryptError::KeyDecryptionFailed => Error::WrongPassphrase,
            DecryptError::ExcessiveWork { required, .. } => Error::Unsupported(
                Explanation::new(format!(
                    "the file requires scrypt work factor {required}, but the limit is {MAX_WORK_FACTOR}. It was not created by \
                     `phalanx backup`"
                ))
                .help("try another copy"),
            ),
            _ => Error::Damaged("the file header is invalid".to_owned()),
        })?;
        // Only the end of the stream proves that nothing is missing, so nothing is used before it.
        let mut plain = Zeroizing::new(Vec::with_capacity(self.0.len()));
        reader.read_to_end(&mut plain).map_err(|_| {
            Error::Damaged("the passphrase is correct, but the contents are modified or truncated".to_owned())
        })?;
        Ok(plain)
    }
}

/// Converts the passphrase for the `age` encryption library, stripping control characters as EIP-2335 keystores do. Otherwise a password
/// file's trailing newline would be part of the passphrase, and nobody could type it at the `age` tool's prompt.
fn secret(passphrase: &Passphrase) -> SecretString {
    passphrase.expose().chars().filter(|character| !character.is_control()).collect::<String>().into()
}

pub(super) fn unpack(plain: &[u8]) -> Result<Backup, Error> {
    let no_archive = |_| Error::NoBackup("the contents are not a tar archive".to_owned());
    let mut archive = tar::Archive::new(plain);
    let mut files = BTreeMap::new();
    let mut strange = None;
    for (number, entry) in archive.entries().map_err(no_archive)?.enumerate() {
        if number >= MAX_ENTRIES {
            return Err(Error::NoBackup(format!("the archive has more than {MAX_ENTRIES} entries")));
        }
        let mut entry = entry.map_err(no_archive)?;
        let kind = entry.header().entry_type();
        let path = entry.path_bytes();
        // An archive that an operator has packed again with `tar` names its directories, and may begin each path with a dot.
        if kind.is_dir() {
            continue;
        }
        let name = String::from_utf8_lossy(path.strip_prefix(b"./").unwrap_or(&path)).into_owned();
        if !kind.is_file() || !(name == MANIFEST || is_known(&name)) || files.contains_key(&name) {
            strange.get_or_insert(name);
            continue;
        }
        let mut bytes = Zeroizing::new(Vec::with_capacity(entry.size().min(plain.len() as u64) as usize));
        if entry.read_to_end(&mut bytes).map_err(no_archive)? as u64 != entry.size() {
            return Err(Error::Damaged(format!("{name} is truncated")));
        }
        files.insert(name, bytes);
    }
    // The format comes first, since a later one explains other files.
    let manifest = files.remove(MANIFEST).ok_or_else(|| Error::NoBackup(format!("{MANIFEST} is missing")))?;
    let manifest = read_manifest(&manifest)?;
    match strange.map(|name| name.chars().take(80).collect::<String>()) {
        Some(name) => Err(Error::NoBackup(format!("unexpected or duplicate entry {name:?}"))),
        None => Ok(Backup { manifest, files }),
    }
}

fn read_manifest(json: &[u8]) -> Result<Manifest, Error> {
    #[derive(serde::Deserialize)]
    struct Version {
        format: u64,
    }
    let invalid = |_| Error::Damaged(format!("{MANIFEST} is invalid"));
    match serde_json::from_slice::<Version>(json).map_err(invalid)?.format {
        1..=FORMAT => serde_json::from_slice(json).map_err(invalid),
        format => Err(Error::Unsupported(
            Explanation::new(format!(
                "the backup uses format {format}, but this release supports only formats 1 to {FORMAT}"
            ))
            .help("install a newer release"),
        )),
    }
}
