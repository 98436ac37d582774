//! An error type, [`Explanation`], that keeps an error's cause separate from the advice on how to fix it.
//!
//! The two parts are joined only for display. The terminal prints each piece of advice on its own `help:` line, while logs, alerts and
//! tables use a single line.
//!
//! No code parses that text. A caller that must react to an error matches on the error's type, or on its [`About`] tag, which identifies
//! cases such as an unusable file or a port in use.
//!
//! Never here (out of scope for this crate): the text of specific errors, and the code that prints them.

#![warn(missing_docs, clippy::missing_errors_doc)]
#![forbid(unsafe_code)]

mod printable;

use std::fmt;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

pub use printable::printable;

/// An error that can tell the operator what went wrong and, separately, how to fix it. The error's `Display` output should be the same as
/// that of `self.explain()`, which puts both parts on one line.
pub trait Explain {
    /// Returns the error's cause and help lines.
    fn explain(&self) -> Explanation;
}

/// An error for the operator: what went wrong, and what they can do about it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Explanation {
    /// A description of what went wrong.
    pub cause: String,
    /// Advice on how to fix the error. Each line is a sentence, or a phrase that starts in lower case, and has no trailing full stop.
    #[serde(rename = "remedies")]
    pub help_lines: Vec<String>,
    /// What failed, such as a file or a listening port. Callers use it to choose an exit code or to add more specific help. It is boxed so
    /// that errors which contain an explanation stay small.
    pub about: Box<About>,
}

/// A machine-readable tag for what went wrong, such as an unusable file or a port that is already in use. Callers match on the tag to
/// choose an exit code or to add more specific help.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum About {
    /// The error is about the file or directory at this path, which cannot be used.
    File(PathBuf),
    /// The slashing ledger was not found at this path.
    MissingLedger(PathBuf),
    /// The port to listen on is already in use by another program.
    TakenPort,
    /// The node's status could not be fetched from the monitoring address.
    MissingStatus,
    /// A failure that none of the other variants describes.
    Other,
}

impl Explanation {
    /// Creates an explanation with a cause and no help lines.
    pub fn new(cause: impl Into<String>) -> Explanation {
        Explanation { cause: cause.into(), help_lines: Vec::new(), about: Box::new(About::Other) }
    }

    /// Appends a help line.
    #[must_use]
    pub fn help(mut self, help: impl Into<String>) -> Explanation {
        self.help_lines.push(help.into());
        self
    }

    /// Records what failed, such as a file or a listening port. Callers match on this to choose an exit code or to add more specific help.
    #[must_use]
    pub fn about(self, about: About) -> Explanation {
        Explanation { about: Box::new(about), ..self }
    }

    /// Records which file the failure concerns. Invalid UTF-8 in the path is replaced, so that the error can be sent between processes.
    #[must_use]
    pub fn about_file(self, path: &Path) -> Explanation {
        self.about(About::File(path.to_string_lossy().into_owned().into()))
    }

    /// Returns a copy of this error with `failure` prefixed to its cause as context.
    #[must_use]
    pub fn within(&self, failure: impl fmt::Display) -> Explanation {
        Explanation { cause: format!("{failure}: {}", self.cause), ..self.clone() }
    }

    /// Merges in the underlying error that caused this one. Its cause and help lines are appended unless this error already contains them.
    pub fn add_source(&mut self, source: Explanation) {
        if !self.cause.contains(&source.cause) {
            self.cause = format!("{}: {}", self.cause, source.cause);
        }
        for help in source.help_lines {
            if !self.help_lines.contains(&help) {
                self.help_lines.push(help);
            }
        }
        if *self.about == About::Other {
            self.about = source.about;
        }
    }

    /// Returns the path that the failure concerns, if any.
    pub fn file(&self) -> Option<&Path> {
        match &*self.about {
            About::File(path) | About::MissingLedger(path) => Some(path),
            About::TakenPort | About::MissingStatus | About::Other => None,
        }
    }
}

/// Formats the cause and all help lines on one line. A help sentence is joined with a full stop, and a lower-case phrase with a colon.
impl fmt::Display for Explanation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.cause)?;
        for help in &self.help_lines {
            let mark = if help.starts_with(char::is_uppercase) { '.' } else { ':' };
            write!(f, "{mark} {help}")?;
        }
        Ok(())
    }
}

impl std::error::Error for Explanation {}

impl From<String> for Explanation {
    fn from(cause: String) -> Explanation {
        Explanation::new(cause)
    }
}

impl From<&str> for Explanation {
    fn from(cause: &str) -> Explanation {
        Explanation::new(cause)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_line_has_the_cause_and_all_help_lines() {
        let error = Explanation::new("it is full").help("wait a day").help("If that is too long, make room");
        assert_eq!(
            error.within("cannot write").to_string(),
            "cannot write: it is full: wait a day. If that is too long, make room"
        );
    }

    #[test]
    fn a_source_adds_only_what_is_new() {
        let source = Explanation::new("it is full").help("Make room").about_file(Path::new("a"));
        let mut error = Explanation::new("stopped");
        error.add_source(source.clone());
        error.add_source(source.clone());
        assert_eq!(error, source.within("stopped"));
    }
}
