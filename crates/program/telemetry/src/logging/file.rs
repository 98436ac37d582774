//! The log file for `--log-output-path`. It is reopened after log rotation, whether or not the process gets a signal.

use std::fs::{self, File, Metadata, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

/// Appends each line to whichever file is currently at the log path. Append mode also avoids a hole in a file that was truncated.
pub(super) struct LogFile {
    path: PathBuf,
    file: File,
}

impl LogFile {
    pub(super) fn open(path: &Path) -> io::Result<LogFile> {
        Ok(LogFile { path: path.to_owned(), file: OpenOptions::new().create(true).append(true).open(path)? })
    }

    fn has_its_name(&self) -> bool {
        let identity = |found: io::Result<Metadata>| found.ok().map(|file| (file.dev(), file.ino()));
        identity(fs::metadata(&self.path)) == identity(self.file.metadata())
    }
}

impl Write for LogFile {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        // If only the log rotation tool can create the new file, keep writing to the old one until it does.
        if !self.has_its_name()
            && let Ok(next) = LogFile::open(&self.path)
        {
            *self = next;
        }
        self.file.write(line)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_line_after_a_rotation_begins_the_file_of_the_old_name() {
        let rotations: [fn(&Path) -> io::Result<()>; 4] = [
            |path| fs::rename(path, path.with_extension("1")),
            |path| fs::rename(path, path.with_extension("1")).and_then(|()| fs::write(path, "")),
            |path| fs::write(path, ""),
            |path| fs::remove_file(path),
        ];
        for rotate in rotations {
            let place = tempfile::tempdir().expect("a directory");
            let path = place.path().join("node.log");
            let mut file = LogFile::open(&path).expect("a file");
            file.write_all(b"before\n").expect("written");
            rotate(&path).expect("rotated");
            file.write_all(b"after\n").expect("written");
            assert_eq!(fs::read_to_string(&path).expect("it is there"), "after\n");
        }
    }

    #[test]
    fn no_line_is_lost_while_the_next_file_cannot_be_created() {
        let place = tempfile::tempdir().expect("a directory");
        let (logs, moved) = (place.path().join("logs"), place.path().join("moved"));
        fs::create_dir(&logs).expect("a directory");
        let mut file = LogFile::open(&logs.join("node.log")).expect("a file");
        fs::rename(&logs, &moved).expect("moved");
        file.write_all(b"a line\n").expect("written");
        assert_eq!(fs::read_to_string(moved.join("node.log")).expect("it is there"), "a line\n");
    }
}
