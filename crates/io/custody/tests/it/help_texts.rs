//! Tests that file errors include advice for the operator.

use std::io::{self, ErrorKind};

use custody::{Error, help};
use rusqlite::ffi;

#[test]
fn each_reason_of_the_system_has_its_help() {
    for (kind, part) in [
        (ErrorKind::PermissionDenied, "change the owner or mode"),
        (ErrorKind::IsADirectory, "pass the path of the file inside it"),
        (ErrorKind::NotADirectory, "check the path"),
        (ErrorKind::ReadOnlyFilesystem, "remount it as writable"),
        (ErrorKind::StorageFull, "Free up disk space"),
        (ErrorKind::QuotaExceeded, "Free up disk space"),
    ] {
        let advice = help(&io::Error::from(kind)).unwrap_or_default();
        assert!(advice.contains(part), "{kind:?}: {advice}");
        let error = Error::Io { path: "here".into(), action: "write", cause: kind.into() }.to_string();
        assert!(error.starts_with("cannot write here: ") && error.ends_with(advice), "{error}");
    }
    assert_eq!(help(&ErrorKind::Interrupted.into()), None);
}

#[test]
fn each_failure_of_sqlite_has_its_help() {
    for (code, part) in [
        (ffi::SQLITE_FULL, "Free up disk space"),
        (ffi::SQLITE_CANTOPEN, "The current user needs write access to the file and its directory"),
        (ffi::SQLITE_READONLY, "The current user needs write access to the file and its directory"),
        (ffi::SQLITE_IOERR, "Check the disk's free space, health and permissions"),
    ] {
        let cause = rusqlite::Error::SqliteFailure(ffi::Error::new(code), None);
        let error = Error::LedgerDisk { path: "here".into(), cause }.to_string();
        assert!(error.ends_with(part), "{error}");
    }
}
