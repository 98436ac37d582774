//! The keeper's side of a ceremony's directory.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::{FileExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::time::{SystemTime, UNIX_EPOCH};

use threshold_xmss::{BATCH_BYTES, Ceremony, Code, DRAFT_ENTRY_BYTES, Host, MAX_VALIDATORS, Record};

use super::directory::{BACKED_UP, CeremonyDirectory, STATE, about};
use super::state_file::{self, FileKey, StateFile};
use crate::{Passphrase, durable};

/// The stock is synced this often while it grows. A sync of gigabytes would hold up the slashing ledger on the same disk.
const SYNC_BATCHES: u32 = 64;

const DRAFT: &str = "draft";

pub(super) struct Disk {
    pub(super) directory: CeremonyDirectory,
    key: Option<FileKey>,
    unsynced: u32,
}

impl Disk {
    /// Returns `None` if the ceremony has stored nothing yet. With `encrypts`, plain seeds get the passphrase.
    pub(super) fn load(
        directory: &CeremonyDirectory,
        passphrase: Option<&Passphrase>,
        encrypts: bool,
    ) -> io::Result<Option<Ceremony<Disk>>> {
        let Some(state) = directory.state()? else { return Ok(None) };
        let load = || {
            let (secrets, key) = state.open(passphrase)?;
            let is_exposed = encrypts && key.is_none();
            let key = key.or_else(|| passphrase.filter(|_| encrypts).map(FileKey::fresh));

            let mut disk = Disk { directory: directory.clone(), key, unsynced: 0 };
            if is_exposed {
                disk.save(&state.record()?, &secrets)?;
            }
            Ceremony::load(disk, state.record()?, &secrets).ok_or_else(state_file::damaged)
        };
        load().map(Some).map_err(about(&directory.file(STATE)))
    }

    /// Returns `None` if the operator has not approved the ceremony.
    pub(super) fn begin(
        directory: &CeremonyDirectory,
        me: u8,
        passphrase: Option<&Passphrase>,
    ) -> io::Result<Option<Ceremony<Disk>>> {
        let Some(terms) = directory.terms()?.filter(|terms| terms.id == directory.id) else {
            return Ok(None);
        };
        let disk = Disk { directory: directory.clone(), key: passphrase.map(FileKey::fresh), unsynced: 0 };
        Ceremony::begin(disk, terms, me).map(Some).map_err(io::Error::other)
    }

    fn stock(&self, key: usize) -> PathBuf {
        stock(&self.directory, key)
    }
}

fn stock(directory: &CeremonyDirectory, key: usize) -> PathBuf {
    directory.file(&format!("{key}.stock"))
}

pub(super) fn read_batch(directory: &CeremonyDirectory, key: usize, number: u32) -> Option<Vec<u8>> {
    let (file, mut bytes) = (File::open(stock(directory, key)).ok()?, vec![0; BATCH_BYTES]);
    file.read_exact_at(&mut bytes, offset(number)).ok().map(|()| bytes)
}

fn vrf_cache(key: usize) -> String {
    format!("{key}.vrf")
}

fn manifest(key: usize) -> String {
    format!("{key}.manifest")
}

fn offset(number: u32) -> u64 {
    u64::from(number) * BATCH_BYTES as u64
}

fn write_at(path: &Path, bytes: &[u8], offset: u64) -> io::Result<File> {
    let file = File::options().write(true).create(true).truncate(false).mode(0o600).open(path)?;
    file.write_all_at(bytes, offset).map(|()| file)
}

fn delete(path: &Path) -> io::Result<()> {
    match fs::remove_file(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(about(path)(error)),
        _ => Ok(()),
    }
}

impl Host for Disk {
    type Error = io::Error;

    fn random(&mut self) -> [u8; 32] {
        state_file::random()
    }

    fn now_ms(&mut self) -> u64 {
        SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_millis() as u64
    }

    fn confirmed_code(&mut self) -> Option<Code> {
        self.directory.confirmed_code()
    }

    fn has_backup(&mut self) -> bool {
        self.directory.file(BACKED_UP).exists()
    }

    fn save(&mut self, record: &Record, secrets: &[u8]) -> io::Result<()> {
        self.directory.write(STATE, &StateFile::seal(record, secrets, self.key.as_ref()).to_bytes())
    }

    fn read_manifest(&mut self, key: usize) -> Option<Vec<u8>> {
        Some(self.directory.read(&manifest(key)).ok()??.to_vec())
    }

    fn read_batch(&mut self, key: usize, number: u32) -> Option<Vec<u8>> {
        read_batch(&self.directory, key, number)
    }

    fn read_vrf_cache(&mut self, key: usize) -> Option<Vec<u8>> {
        Some(self.directory.read(&vrf_cache(key)).ok()??.to_vec())
    }

    fn write_vrf_cache(&mut self, key: usize, bytes: &[u8]) -> io::Result<()> {
        self.directory.write(&vrf_cache(key), bytes)
    }

    fn write_manifest(&mut self, key: usize, bytes: &[u8]) -> io::Result<()> {
        self.directory.write(&manifest(key), bytes)
    }

    fn write_batch(&mut self, key: usize, number: u32, bytes: &[u8]) -> io::Result<()> {
        let path = self.stock(key);
        self.unsynced = (self.unsynced + 1) % SYNC_BATCHES;

        let write = || {
            let file = write_at(&path, bytes, offset(number))?;
            if self.unsynced == 0 { file.sync_data() } else { Ok(()) }
        };
        write().map_err(about(&path))
    }

    fn sync(&mut self, key: usize) -> io::Result<()> {
        let path = self.stock(key);
        durable::sync(&path).and_then(|()| durable::sync_name(&path)).map_err(about(&path))
    }

    fn read_draft(&mut self) -> Vec<u8> {
        self.directory.read(DRAFT).ok().flatten().map(|bytes| bytes.to_vec()).unwrap_or_default()
    }

    fn write_draft(&mut self, job: u32, entry: &[u8]) -> io::Result<()> {
        let path = self.directory.file(DRAFT);
        write_at(&path, entry, u64::from(job) * DRAFT_ENTRY_BYTES as u64).map(drop).map_err(about(&path))
    }

    fn delete_draft(&mut self) -> io::Result<()> {
        delete(&self.directory.file(DRAFT))
    }

    fn delete_stock(&mut self) -> io::Result<()> {
        let files = |key| {
            [self.stock(key), self.directory.file(&manifest(key)), self.directory.file(&vrf_cache(key))]
        };
        (0..MAX_VALIDATORS).flat_map(files).try_for_each(|path| delete(&path))
    }
}
