//! An error as a value: its cause, its remedies, and what it is about.
//!
//! An error stays an [`Explanation`] until it is shown. The terminal gets a `help:` line for each remedy, and a log, an alert or a table
//! gets one line. No code reads those words again: a caller that acts on an error matches on its type, or on [`About`].
//!
//! Never here: the words of any particular error, and printing.

#![forbid(unsafe_code)]

use std::fmt;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

/// An error that can tell its remedies apart from its cause. Its `Display` is that of the explanation.
pub trait Explain {
    /// The cause and the remedies.
    fn explain(&self) -> Explanation;
}

/// What has gone wrong, and what the operator can do.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Explanation {
    /// What has gone wrong.
    pub cause: String,
    /// Each is a sentence, or a phrase that begins with a small letter. None ends with a full stop.
    #[serde(rename = "remedies")]
    pub help_lines: Vec<String>,
    /// What has failed. The box keeps small the errors that contain an explanation.
    pub about: Box<About>,
}

/// What has failed, as far as the exit code or a better remedy depends on it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum About {
    /// This file or directory cannot be used.
    File(PathBuf),
    /// There is no slashing ledger at this path.
    MissingLedger(PathBuf),
    /// Another program listens at an address.
    TakenPort,
    /// No node answers at the monitoring address.
    MissingStatus,
    /// Anything else.
    Other,
}

impl Explanation {
    /// A cause without a remedy.
    pub fn new(cause: impl Into<String>) -> Explanation {
        Explanation { cause: cause.into(), help_lines: Vec::new(), about: Box::new(About::Other) }
    }

    /// Adds a remedy.
    #[must_use]
    pub fn help(mut self, help: impl Into<String>) -> Explanation {
        self.help_lines.push(help.into());
        self
    }

    /// Says what has failed.
    #[must_use]
    pub fn about(self, about: About) -> Explanation {
        Explanation { about: Box::new(about), ..self }
    }

    /// Says which file has failed. Bytes that are no text are replaced, so that the value can pass between processes.
    #[must_use]
    pub fn about_file(self, path: &Path) -> Explanation {
        self.about(About::File(path.to_string_lossy().into_owned().into()))
    }

    /// The same error as the cause of a larger failure.
    #[must_use]
    pub fn within(&self, failure: impl fmt::Display) -> Explanation {
        Explanation { cause: format!("{failure}: {}", self.cause), ..self.clone() }
    }

    /// Adds the error that has led to this one, unless this one quotes it already.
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

    /// The file that has failed.
    pub fn file(&self) -> Option<&Path> {
        match &*self.about {
            About::File(path) | About::MissingLedger(path) => Some(path),
            About::TakenPort | About::MissingStatus | About::Other => None,
        }
    }
}

/// All in one line. A sentence follows a full stop, and a phrase follows a colon.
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
