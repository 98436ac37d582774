//! Path arguments that a command writes to, and home directory expansion. A path that is only read is a plain [`PathBuf`].

use std::ffi::OsString;
use std::ops::Deref;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use anyhow::ensure;
use clap::builder::{PathBufValueParser, TypedValueParser, ValueParser, ValueParserFactory};
use error_help::Explanation;

/// The path of a file or directory that a command creates.
#[derive(Clone, Debug, Default)]
pub(crate) struct PathToWrite(PathBuf);

impl PathToWrite {
    /// Returns the path for a new output file. Fails if the file already exists, or its directory does not.
    ///
    /// `named` is the path that the user gave, and `usual` is the default file name. The default name is used if `named` is a directory, or
    /// in the current directory if `named` is `None`.
    ///
    /// `place` is text for the end of the error hint, and says how to pass another path. An example is "with --output".
    pub(crate) fn new_file(named: Option<&PathToWrite>, usual: &str, place: &str) -> anyhow::Result<PathBuf> {
        let is_directory = |path: &Path| path.is_dir() || path.as_os_str().as_bytes().ends_with(b"/");
        let path = match named {
            Some(PathToWrite(file)) if !is_directory(file) => file.clone(),
            Some(PathToWrite(directory)) => directory.join(usual),
            None => usual.into(),
        };
        let directory = path.with_file_name("");
        ensure!(
            Path::new(".").join(&directory).is_dir(),
            "directory {} does not exist: mount the disk, create the directory, or give another path {place}",
            directory.display()
        );
        ensure!(
            path.symlink_metadata().is_err(),
            Explanation::new(format!("{} already exists and will not be overwritten", path.display()))
                .help(format!("give another file name {place}"))
        );
        Ok(path)
    }
}

impl ValueParserFactory for PathToWrite {
    type Parser = ValueParser;

    fn value_parser() -> ValueParser {
        PathBufValueParser::new().map(PathToWrite).into()
    }
}

impl Deref for PathToWrite {
    type Target = Path;

    fn deref(&self) -> &Path {
        &self.0
    }
}

impl AsRef<Path> for PathToWrite {
    fn as_ref(&self) -> &Path {
        &self.0
    }
}

/// Returns the rest of a path that starts with an unexpanded `~` or `$HOME`.
pub(crate) fn below_home(path: &Path) -> Option<&Path> {
    ["~", "$HOME", "${HOME}"].iter().find_map(|home| path.strip_prefix(home).ok())
}

/// Expands a leading `~` or `$HOME` in an argument, unless a file with that literal name exists.
pub(crate) fn at_home(word: &OsString) -> OsString {
    if let Some(rest) = below_home(word.as_ref())
        && !Path::new(word).exists()
        && let Some(home) = std::env::home_dir()
    {
        return whole(&home, rest, word.as_ref()).into();
    }
    word.clone()
}

/// Expands a path under the home directory. `written` is the path as the user wrote it, such as `~/keys/`, and `rest` is the part after
/// `~/`. Returns `home` joined with `rest`, and keeps any trailing slash of `written`, because it marks a directory.
pub(crate) fn whole(home: &Path, rest: &Path, written: &Path) -> PathBuf {
    if written.as_os_str().as_bytes().ends_with(b"/") { home.join(rest).join("") } else { home.join(rest) }
}
