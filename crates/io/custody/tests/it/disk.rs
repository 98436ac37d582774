//! Simulates power losses: SQLite's own file layer, which also records what each sync makes durable.
//!
//! A power loss leaves every file as it was when it was last synced, so commits without a sync are lost. Files that the program
//! syncs without SQLite, a new ledger and its directory, count as they were when SQLite opened them.

use std::collections::BTreeMap;
use std::ffi::{CStr, OsStr, c_char, c_int};
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};
use std::sync::{Once, OnceLock};

use parking_lot::{Mutex, MutexGuard};
use rusqlite::ffi;

/// The unit in which a power loss keeps or loses data.
const SECTOR_BYTES: usize = 512;

/// Files with their contents.
type Files = BTreeMap<PathBuf, Vec<u8>>;

/// A directory with simulated power losses.
pub(crate) struct Disk(tempfile::TempDir);

/// The recorded state of a directory.
#[derive(Default)]
struct Notes {
    /// The durable files.
    durable: Files,
    /// The files after a power loss just before each sync: every other sector of the unsynced writes.
    torn: Vec<Files>,
}

/// By directory.
static NOTES: Mutex<BTreeMap<PathBuf, Notes>> = Mutex::new(BTreeMap::new());
/// The open files of these directories, by the address of SQLite's handle.
static HANDLES: Mutex<BTreeMap<usize, PathBuf>> = Mutex::new(BTreeMap::new());

impl Disk {
    pub(crate) fn new() -> Disk {
        install();
        let disk = Disk(crate::setting::fast_directory());
        lock(&NOTES).insert(disk.directory(), Notes::default());
        disk
    }

    /// The path of the ledger.
    pub(crate) fn ledger(&self) -> PathBuf {
        self.directory().join("ledger.sqlite")
    }

    /// Opens the ledger as it is after a power loss.
    pub(crate) fn after_power_loss<T>(&self, look: impl FnOnce(&Path) -> T) -> T {
        let durable = lock(&NOTES)[&self.directory()].durable.clone();
        show(&durable, look)
    }

    /// The same for a power loss just before each sync since the last call.
    pub(crate) fn after_each_power_loss<T>(&self, look: impl Fn(&Path) -> T) -> Vec<T> {
        let torn = lock(&NOTES).get_mut(&self.directory()).map(|notes| std::mem::take(&mut notes.torn));
        torn.unwrap_or_default().iter().map(|files| show(files, &look)).collect()
    }

    fn directory(&self) -> PathBuf {
        self.0.path().canonicalize().expect("it exists")
    }
}

impl Drop for Disk {
    fn drop(&mut self) {
        lock(&NOTES).remove(&self.directory());
    }
}

/// Writes the files to another directory and opens the ledger there.
fn show<T>(files: &Files, look: impl FnOnce(&Path) -> T) -> T {
    let copy = crate::setting::fast_directory();
    for (path, bytes) in files {
        let name = path.file_name().expect("a file");
        std::fs::write(copy.path().join(name), bytes).expect("writes");
    }
    look(&copy.path().join("ledger.sqlite"))
}

impl Notes {
    fn about_to_sync(&mut self, path: &Path) {
        let mut torn = self.durable.clone();
        let before = torn.entry(path.to_owned()).or_default();
        let written = std::fs::read(path).expect("readable");
        for (number, sector) in written.chunks(SECTOR_BYTES).enumerate() {
            let at = number * SECTOR_BYTES;
            if before.len() < at + sector.len() {
                before.resize(at + sector.len(), 0);
            }
            if number % 2 == 0 {
                before[at..at + sector.len()].copy_from_slice(sector);
            }
        }
        self.torn.push(torn);
    }

    fn synced(&mut self, path: &Path) {
        self.durable.insert(path.to_owned(), std::fs::read(path).expect("readable"));
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock()
}

/// Calls `note` if the file is in a recorded directory.
fn with_notes(path: &Path, note: impl FnOnce(&mut Notes)) -> bool {
    let mut notes = lock(&NOTES);
    let notes = path.parent().and_then(|directory| notes.get_mut(directory));
    notes.map(note).is_some()
}

type Open = unsafe extern "C" fn(
    *mut ffi::sqlite3_vfs,
    ffi::sqlite3_filename,
    *mut ffi::sqlite3_file,
    c_int,
    *mut c_int,
) -> c_int;

/// SQLite's own function to open a file.
static OPEN: OnceLock<Open> = OnceLock::new();
/// SQLite's own function to sync a file.
static SYNC: OnceLock<unsafe extern "C" fn(*mut ffi::sqlite3_file, c_int) -> c_int> = OnceLock::new();
/// SQLite's file methods with this layer's sync, by the address of the original methods. Databases and logs have different ones.
static METHODS: Mutex<BTreeMap<usize, &'static ffi::sqlite3_io_methods>> = Mutex::new(BTreeMap::new());

/// Makes this layer SQLite's default in this process. Other files work as before.
fn install() {
    static INSTALLED: Once = Once::new();
    INSTALLED.call_once(|| {
        // SAFETY: SQLite's own layer exists as long as the process, and so does the registered copy.
        let registered = unsafe {
            let own = *ffi::sqlite3_vfs_find(std::ptr::null());
            OPEN.get_or_init(|| own.xOpen.expect("it opens files"));
            let name = c"noted".as_ptr();
            let noted = ffi::sqlite3_vfs { zName: name, xOpen: Some(open), ..own };
            ffi::sqlite3_vfs_register(Box::leak(Box::new(noted)), 1)
        };
        assert_eq!(registered, ffi::SQLITE_OK);
    });
}

unsafe extern "C" fn open(
    layer: *mut ffi::sqlite3_vfs,
    name: *const c_char,
    file: *mut ffi::sqlite3_file,
    flags: c_int,
    opened_flags: *mut c_int,
) -> c_int {
    let own = OPEN.get().expect("installed");
    // SAFETY: these are the arguments that SQLite has for it.
    let result = unsafe { own(layer, name, file, flags, opened_flags) };
    if result != ffi::SQLITE_OK || name.is_null() {
        return result;
    }
    // SAFETY: a name ends with a zero and is there as long as the file is open.
    let path = PathBuf::from(OsStr::from_bytes(unsafe { CStr::from_ptr(name) }.to_bytes()));
    let note = |notes: &mut Notes| {
        notes.durable.entry(path.clone()).or_insert_with(|| std::fs::read(&path).expect("readable"));
    };
    if with_notes(&path, note) {
        // SAFETY: a file that was opened has methods, which are constants.
        unsafe {
            let own = (*file).pMethods;
            SYNC.get_or_init(|| (*own).xSync.expect("it syncs files"));
            let noted = ffi::sqlite3_io_methods { xSync: Some(sync), ..*own };
            (*file).pMethods =
                *lock(&METHODS).entry(own.addr()).or_insert_with(|| Box::leak(Box::new(noted)));
        }
        lock(&HANDLES).insert(file.addr(), path);
    }
    result
}

unsafe extern "C" fn sync(file: *mut ffi::sqlite3_file, flags: c_int) -> c_int {
    let path = lock(&HANDLES).get(&file.addr()).cloned().expect("only files that are noted come here");
    with_notes(&path, |notes| notes.about_to_sync(&path));
    let own = SYNC.get().expect("a file was opened");
    // SAFETY: these are the arguments that SQLite has for it.
    let result = unsafe { own(file, flags) };
    if result == ffi::SQLITE_OK {
        with_notes(&path, |notes| notes.synced(&path));
    }
    result
}
