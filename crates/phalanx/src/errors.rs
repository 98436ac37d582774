//! Extracts the cause and the help text from a command's error, and prints them in cargo's `error:` and `help:` format.

use std::error::Error;
use std::io;

use error_help::{Explain, Explanation};

use crate::json::{self, FailureKind};
use crate::terminal::one_line;

/// An error caused by an invalid flag or setting. The program exits with code 2.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(crate) struct WrongUsage(pub(crate) Explanation);

/// Creates a [`WrongUsage`] error for an invalid flag or setting, which makes the program exit with code 2.
pub(crate) fn wrong_usage(why: impl Into<Explanation>) -> anyhow::Error {
    WrongUsage(why.into()).into()
}

/// A refusal that ends by itself, when another change has finished.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(crate) struct Busy(pub(crate) Explanation);

/// Tells a refusal that is worth another try from any other failure.
pub(crate) fn kind(error: &anyhow::Error) -> FailureKind {
    let is_conflict = matches!(error.downcast_ref(), Some(reconfiguration::Rejection::Conflict(_)));
    if is_conflict || error.is::<Busy>() { FailureKind::Busy } else { FailureKind::Failed }
}

/// Extension trait that adds a `help:` line to a result's error.
pub(crate) trait Help<T> {
    fn help(self, help: impl Into<String>) -> anyhow::Result<T>;
}

impl<T> Help<T> for anyhow::Result<T> {
    fn help(self, help: impl Into<String>) -> anyhow::Result<T> {
        self.map_err(|error| explain(&error).help(help).into())
    }
}

pub(crate) fn explain(error: &anyhow::Error) -> Explanation {
    let mut explanation = explain_alone(error.as_ref());
    for source in error.chain().skip(1) {
        explanation.add_source(explain_alone(source));
    }
    explanation
}

/// Explains a single error, ignoring its sources. The standard `Error` trait cannot carry help text, so every error type that has some is
/// listed here. `cargo xtask tidy` checks the list.
fn explain_alone(error: &(dyn Error + 'static)) -> Explanation {
    fn of<T: Explain + Error + 'static>(error: &(dyn Error + 'static)) -> Option<Explanation> {
        error.downcast_ref().map(T::explain)
    }

    if let Some(explanation) = error.downcast_ref::<Explanation>() {
        return explanation.clone();
    }
    if let Some(WrongUsage(explanation)) = error.downcast_ref() {
        return explanation.clone();
    }
    if let Some(Busy(explanation)) = error.downcast_ref() {
        return explanation.clone();
    }
    if let Some(help) = error.downcast_ref::<io::Error>().and_then(custody::help) {
        return Explanation::new(error.to_string()).help(help);
    }

    of::<node::Error>(error)
        .or_else(|| of::<cluster::Error>(error))
        .or_else(|| of::<cluster::EnrError>(error))
        .or_else(|| of::<cluster::text::NotText>(error))
        .or_else(|| of::<dkg::ChangeError>(error))
        .or_else(|| of::<reconfiguration::Rejection>(error))
        .or_else(|| of::<slashing::Error>(error))
        .or_else(|| of::<https::execution::Error>(error))
        .or_else(|| of::<staking::burn::Burned>(error))
        .or_else(|| of::<store::Error>(error))
        .or_else(|| of::<custody::Error>(error))
        .or_else(|| of::<custody::ExportError>(error))
        .or_else(|| of::<custody::SignerError>(error))
        .or_else(|| of::<custody::KeystoreFault>(error))
        .or_else(|| of::<beacon::Error>(error))
        .or_else(|| of::<beacon::server::TlsError>(error))
        .or_else(|| of::<net::peers::ListenError>(error))
        .or_else(|| of::<setup::Error>(error))
        .or_else(|| of::<setup::backup::Error>(error))
        .or_else(|| of::<setup::monitoring::Error>(error))
        .or_else(|| of::<setup::joining::InvitationError>(error))
        .unwrap_or_else(|| Explanation::new(error.to_string()))
}

/// Formats an error with its causes and help text on one line, for use in a warning, the log or a table.
pub(crate) fn in_full(error: &anyhow::Error) -> String {
    one_line(&explain(error).to_string())
}

/// Formats an error as one `error:` line followed by its `help:` lines. Control characters are escaped, so text from a user or a peer
/// cannot inject a line.
pub(crate) fn lines(error: &Explanation) -> String {
    with_help_lines(format!("error: {}", one_line(&error.cause)), &error.help_lines)
}

pub(crate) fn with_help_lines(mut message: String, help_lines: &[String]) -> String {
    for help in help_lines {
        message.push_str(&format!("\nhelp: {}", one_line(help)));
    }
    message
}

/// Prints an error to stderr, for commands that continue afterwards or choose their own exit code.
pub(crate) fn print(error: &anyhow::Error) {
    let explanation = explain(error);
    json::set_error(kind(error), &explanation);
    eprintln!("{}", lines(&explanation));
}

#[cfg(test)]
mod tests {
    use anyhow::Context;

    use super::*;

    #[test]
    fn help_gets_its_line_from_its_place_and_never_from_its_words() {
        let missing = store::Error::NotEmpty { path: "disk 2: copy 1. Stop it".into() };
        let error =
            Err::<(), _>(missing).context("cannot restore").help("do not go on").expect_err("it fails");
        assert_eq!(
            lines(&explain(&error)),
            "error: cannot restore: disk 2: copy 1. Stop it exists and is not empty: existing keys are never overwritten\nhelp: Choose \
             a different directory\nhelp: do not go on"
        );
    }

    #[test]
    fn no_text_can_add_a_line() {
        assert_eq!(lines(&Explanation::new("a\nhelp: b").help("c\nd")), "error: a\\nhelp: b\nhelp: c\\nd");
    }

    #[test]
    fn no_cause_is_repeated() {
        let disk = io::Error::other("the disk is full");
        let error = anyhow::Error::new(disk).context("cannot write a: the disk is full").context("stopped");
        assert_eq!(in_full(&error), "stopped: cannot write a: the disk is full");
    }

    #[test]
    fn the_help_follows_from_the_systems_error() {
        let said = |kind: io::ErrorKind| {
            in_full(&anyhow::Error::new(io::Error::from(kind)).context("cannot read a"))
        };
        assert!(said(io::ErrorKind::PermissionDenied).contains("change the owner or mode"));
        assert!(said(io::ErrorKind::IsADirectory).contains("pass the path of the file inside it"));
        assert!(!said(io::ErrorKind::ConnectionRefused).contains(". "));
    }

    #[test]
    fn a_file_name_cannot_add_lines() {
        let error = anyhow::Error::msg("cannot read a\nerror: all is lost\u{1b}[2J");
        assert_eq!(in_full(&error), "cannot read a\\nerror: all is lost\\u{1b}[2J");
    }
}
