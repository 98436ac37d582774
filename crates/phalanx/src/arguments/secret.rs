//! Arguments that may contain a secret: addresses with passwords or access keys, headers, tokens.
//!
//! Errors about a [`Secret`] never repeat its value, and its `Debug` shows nothing. A test below checks that every
//! flag that accepts secrets uses this type.

use std::ffi::OsStr;
use std::fmt;

use clap::builder::{TypedValueParser, ValueParserFactory};
use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::{Arg, Command, Error};
use url::Url;

use super::values::{bare, service};

/// The placeholder shown instead of a secret value.
const HIDDEN: &str = "…";

/// An argument value that never appears in errors or `Debug` output.
#[derive(Clone)]
pub(crate) struct Secret<T>(pub(crate) T);

impl<T> Secret<T> {
    /// Unwraps a list of secrets into their plain values.
    pub(crate) fn all(secrets: Vec<Secret<T>>) -> Vec<T> {
        secrets.into_iter().map(|secret| secret.0).collect()
    }
}

impl<T> fmt::Debug for Secret<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(HIDDEN)
    }
}

/// A type that can be parsed as a [`Secret`]. Its errors must not repeat any of the text.
pub(crate) trait Readable: Clone + Send + Sync + Sized + 'static {
    fn read(text: &str) -> Result<Self, String>;
}

/// Parses a [`Secret`].
#[derive(Clone)]
pub(crate) struct Parser<T>(fn(&str) -> Result<T, String>);

impl<T: Readable> ValueParserFactory for Secret<T> {
    type Parser = Parser<T>;

    fn value_parser() -> Parser<T> {
        Parser(T::read)
    }
}

impl<T: Readable> TypedValueParser for Parser<T> {
    type Value = Secret<T>;

    fn parse_ref(&self, command: &Command, arg: Option<&Arg>, value: &OsStr) -> Result<Secret<T>, Error> {
        self.0.parse_ref(command, arg, value).map(Secret).map_err(|mut error| {
            error.insert(ContextKind::InvalidValue, ContextValue::String(HIDDEN.to_owned()));
            error
        })
    }
}

/// Redacts anything in a clap error that may be a misplaced secret.
pub(crate) fn without_secrets(error: Error) -> Error {
    without_password(without_stray_word(error))
}

/// Redacts the argument in an "unexpected argument" error, because it may be the rest of a secret that contains a space.
fn without_stray_word(error: Error) -> Error {
    match error.get(ContextKind::InvalidArg) {
        Some(ContextValue::String(word))
            if error.kind() == ErrorKind::UnknownArgument && !word.starts_with('-') =>
        {
            let place =
                std::env::args_os().position(|argument| argument == word.as_str()).unwrap_or_default();
            let why = format!(
                "unexpected argument at position {place}. Put its flag in front of it (see --help), and quote values that contain \
                 spaces\n"
            );
            Error::raw(ErrorKind::UnknownArgument, why)
        }
        _ => error,
    }
}

/// If the clap `error` quotes a rejected argument that contains `user:password@`, returns an error that omits that argument. An example is
/// a service URL pasted after the wrong flag. Other errors are returned unchanged.
fn without_password(error: Error) -> Error {
    let has_password = |value: &str| value.split_once('@').is_some_and(|(user, _)| user.contains(':'));
    match (error.get(ContextKind::InvalidArg), error.get(ContextKind::InvalidValue)) {
        (Some(ContextValue::String(flag)), Some(ContextValue::String(value))) if has_password(value) => {
            Error::raw(
                error.kind(),
                format!("'{flag}' does not accept an address with a username and password\n"),
            )
        }
        _ => error,
    }
}

impl Readable for super::values::NamedBuilders {
    fn read(text: &str) -> Result<Self, String> {
        Self::parse(text)
    }
}

/// Parses the URL of a web service.
impl Readable for Url {
    fn read(text: &str) -> Result<Url, String> {
        service(text)
    }
}

/// Parses a libp2p relay's multiaddr or URL. It is treated as a secret, because the URL may contain a password or an access key.
impl Readable for net::RelaySource {
    fn read(text: &str) -> Result<net::RelaySource, String> {
        let text = bare(text);
        let text = if text.starts_with('/') { text.to_owned() } else { service(text)?.into() };
        text.parse().map_err(|why: net::RelaySourceError| why.to_string())
    }
}

/// Parses an HTTP header: `name=value`, or `name: value` as in curl.
impl Readable for (String, String) {
    fn read(text: &str) -> Result<(String, String), String> {
        let (name, value) = bare(text).split_once(['=', ':']).ok_or(
            "write a header as name=value or name: value. Commas separate headers, so a value cannot contain one",
        )?;
        Ok((name.trim().to_owned(), bare(value).to_owned()))
    }
}

/// Accepts any text as a secret, such as an access token or an invitation. Only strips the surrounding spaces and quotes.
impl Readable for String {
    fn read(text: &str) -> Result<String, String> {
        Ok(bare(text).to_owned())
    }
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;

    use super::*;

    const SECRET: &str = "Hunter2";

    /// The error about this value of a flag. `None` if the flag accepts it.
    fn complaint(path: &[String], flag: &str, value: &str) -> Option<String> {
        thread_local!(static PROGRAM: RefCell<Command> = RefCell::new(crate::arguments::help::command(false)));
        let typed = path.iter().cloned().chain([format!("--{flag}={value}")]);
        let error = PROGRAM.with_borrow_mut(|program| program.try_get_matches_from_mut(typed)).err()?;
        let is_about_it = matches!(error.kind(), ErrorKind::ValueValidation | ErrorKind::InvalidValue);
        is_about_it.then(|| without_password(error).to_string())
    }

    /// Every flag that takes a value, with the command it belongs to.
    fn flags(command: &Command, path: &[String]) -> Vec<(Vec<String>, Arg)> {
        let path = [path, &[command.get_name().to_owned()]].concat();
        let own =
            command.get_arguments().filter(|arg| arg.get_long().is_some() && arg.get_action().takes_values());
        let mut found: Vec<_> = own.map(|arg| (path.clone(), arg.clone())).collect();
        found.extend(command.get_subcommands().flat_map(|sub| flags(sub, &path)));
        found
    }

    #[test]
    fn flags_that_accept_secrets_never_repeat_them() {
        let secrets = ["http://alice:Hunter2@127.0.0.1", "Authorization=Hunter2", "Hunter2"];
        let mistyped = [
            "http://alice:Hunter2#@127.0.0.1:1",
            "http://alice:1#Hunter2@127.0.0.1",
            "//alice:Hunter2@127.0.0.1",
            "Authorization Hunter2",
            "Hunter2",
        ];
        let mut refused = 0;
        for (path, arg) in flags(&crate::arguments::help::command(false), &[]) {
            let flag = arg.get_long().expect("they have one");
            if !secrets.iter().any(|secret| complaint(&path, flag, secret).is_none()) {
                continue;
            }
            for complaint in mistyped.iter().filter_map(|value| complaint(&path, flag, value)) {
                assert!(!complaint.contains(SECRET), "{path:?} --{flag}: {complaint}");
                refused += 1;
            }
        }
        assert!(refused > 20, "there are addresses and headers among them: {refused}");
    }

    #[test]
    fn no_flag_repeats_the_password_of_an_address_that_it_refuses() {
        let flags = flags(&crate::arguments::help::command(false), &[]);
        let rejection = |(path, arg): &(Vec<String>, Arg)| {
            complaint(path, arg.get_long()?, "http://alice:Hunter2@host:1")
        };
        let rejections: Vec<String> = flags.iter().filter_map(rejection).collect();
        assert!(rejections.len() > 100, "most flags take no address: {}", rejections.len());
        assert_eq!(rejections.iter().find(|rejection| rejection.contains(SECRET)), None);
    }

    #[test]
    fn items_of_lists_may_have_spaces_and_quotes_around_them() {
        let key = cluster::NodeKey::from_bytes(&[1; 32]).expect("a key");
        let items = [
            "http://127.0.0.1:1",
            "name=value",
            "0=127.0.0.1:1",
            "127.0.0.1:1",
            "0x00000000219ab540356cbb839cbe05303d7705fa",
            &format!("0x{}", "ab".repeat(48)),
            &cluster::Enr::new(&key, None, None).to_string(),
            "32",
        ];
        let mut lists = 0;
        for (path, arg) in flags(&crate::arguments::help::command(false), &[]) {
            let flag = arg.get_long().expect("they have one");
            if arg.get_value_delimiter().is_none() {
                continue;
            }
            let item = items.iter().find(|item| complaint(&path, flag, item).is_none());
            let item = item.unwrap_or_else(|| panic!("{path:?} --{flag}: say what it takes"));
            assert_eq!(complaint(&path, flag, &format!("{item}, \"{item}\" ,'{item}'\r")), None);
            lists += 1;
        }
        assert!(lists > 20, "{lists}");
    }

    #[test]
    fn headers_may_be_written_as_for_curl() {
        let header = |name: &str, value: &str| Ok((name.to_owned(), value.to_owned()));
        assert_eq!(Readable::read("Authorization: Bearer x=y"), header("Authorization", "Bearer x=y"));
        assert_eq!(Readable::read("Authorization=Basic a:b="), header("Authorization", "Basic a:b="));
        assert_eq!(Readable::read(" \"X-Key: 1\""), header("X-Key", "1"));
        assert!(<(String, String)>::read("Authorization").is_err());
    }

    #[test]
    fn addresses_with_ambiguous_passwords_are_refused() {
        for good in ["http://a:b%23c@host", "http://a:p@ss@host", "https://host/@me", "https://host?key=a@b"]
        {
            assert!(Url::read(good).is_ok(), "{good}");
        }
        for bad in ["http://a:1#2@host", "http://a:1?2@host", "http://a:b#c@host", "http://a:b/c@host"] {
            assert!(Url::read(bad).expect_err(bad).contains("%23"), "{bad}");
        }
    }

    #[test]
    fn debug_shows_nothing() {
        assert_eq!(format!("{:?}", Secret(SECRET)), "…");
    }
}
