//! Errors about files tell the operator what to do.

use std::io::{self, ErrorKind};

use custody::{Error, remedy};
use rusqlite::ffi;

#[test]
fn each_reason_of_the_system_has_its_remedy() {
    for (kind, part) in [
        (ErrorKind::PermissionDenied, "change the owner or the mode"),
        (ErrorKind::IsADirectory, "name the file in it"),
        (ErrorKind::NotADirectory, "correct the path"),
        (ErrorKind::ReadOnlyFilesystem, "mount it writable"),
        (ErrorKind::StorageFull, "Make room"),
        (ErrorKind::QuotaExceeded, "Make room"),
    ] {
        let advice = remedy(&io::Error::from(kind)).unwrap_or_default();
        assert!(advice.contains(part), "{kind:?}: {advice}");
        let error = Error::Io { path: "here".into(), action: "write", cause: kind.into() }.to_string();
        assert!(error.starts_with("cannot write here: ") && error.ends_with(advice), "{error}");
    }
    assert_eq!(remedy(&ErrorKind::Interrupted.into()), None);
}

#[test]
fn each_failure_of_sqlite_has_its_remedy() {
    for (code, part) in [
        (ffi::SQLITE_FULL, "Make room on the disk"),
        (ffi::SQLITE_CANTOPEN, "allowed to write the file and its directory"),
        (ffi::SQLITE_READONLY, "allowed to write the file and its directory"),
        (ffi::SQLITE_IOERR, "Check the disk's space, health and permissions"),
    ] {
        let cause = rusqlite::Error::SqliteFailure(ffi::Error::new(code), None);
        let error = Error::LedgerDisk { path: "here".into(), cause }.to_string();
        assert!(error.ends_with(part), "{error}");
    }
}
