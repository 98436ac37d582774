//! Turns a command's error into its cause and its remedies, and prints them as cargo does.

use std::error::Error;
use std::io;

use error_help::{Explain, Explanation};

use crate::terminal::one_line;

/// A wrong flag or setting. It ends the program with code 2.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(crate) struct WrongUsage(pub(crate) Explanation);

/// Makes a [`WrongUsage`].
pub(crate) fn wrong_usage(why: impl Into<Explanation>) -> anyhow::Error {
    WrongUsage(why.into()).into()
}

/// Adds a remedy to the error of a result.
pub(crate) trait Help<T> {
    fn help(self, help: impl Into<String>) -> anyhow::Result<T>;
}

impl<T> Help<T> for anyhow::Result<T> {
    fn help(self, help: impl Into<String>) -> anyhow::Result<T> {
        self.map_err(|error| explain(&error).help(help).into())
    }
}

/// The error with all that has led to it.
pub(crate) fn explain(error: &anyhow::Error) -> Explanation {
    let mut explanation = explain_alone(error.as_ref());
    for source in error.chain().skip(1) {
        explanation.add_source(explain_alone(source));
    }
    explanation
}

/// The standard `Error` trait has no place for help text, so each type that has some is listed here. `cargo xtask tidy` checks the list.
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

/// An error with its causes and its remedies on one line, for a warning, the log or a table.
pub(crate) fn in_full(error: &anyhow::Error) -> String {
    one_line(&explain(error).to_string())
}

/// One line for what has happened, and one for each remedy. No text of a user or a peer can add a line.
pub(crate) fn lines(error: &Explanation) -> String {
    with_help_lines(format!("error: {}", one_line(&error.cause)), &error.help_lines)
}

/// Adds a line for each remedy to a finished message.
pub(crate) fn with_help_lines(mut message: String, help_lines: &[String]) -> String {
    for help in help_lines {
        message.push_str(&format!("\nhelp: {}", one_line(help)));
    }
    message
}

/// Prints an error after which the command goes on, or chooses its own exit code.
pub(crate) fn print(error: &anyhow::Error) {
    eprintln!("{}", lines(&explain(error)));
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
