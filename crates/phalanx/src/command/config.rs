//! `phalanx config check`.

use std::fmt::Write;
use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::bail;
use clap::parser::ValueSource;
use clap::{Arg, ArgMatches};
use net::RelaySource;
use url::Url;

use crate::arguments::Secret;
use crate::{config_file, terminal};

/// Shows the settings of `phalanx run` that are not defaults, and where each comes from.
pub(crate) fn check() -> anyhow::Result<ExitCode> {
    let command = crate::environment::command();
    let run = command.find_subcommand("run").expect("there is `phalanx run`").clone();
    let arguments: Vec<Arg> =
        run.get_arguments().filter(|argument| !argument.is_hide_set()).cloned().collect();
    let matches = match run.try_get_matches_from(["phalanx run"]) {
        Ok(matches) => matches,
        Err(error) => {
            let why = error.to_string();
            let why = why.split("\n\n").next().unwrap_or_default().trim_start_matches("error: ");
            let why = why.split_whitespace().collect::<Vec<_>>().join(" ");
            bail!("`phalanx run` would not start with this configuration: {why}");
        }
    };
    let mut page = String::new();
    for argument in &arguments {
        if let Some(line) = line(argument, &matches) {
            writeln!(page, "{line}")?;
        }
    }
    if page.is_empty() {
        page.push_str("all settings have their defaults\n");
    }
    terminal::say(page.trim_end())?;
    Ok(ExitCode::SUCCESS)
}

/// The flag with its value and source; `None` for defaults.
fn line(argument: &Arg, matches: &ArgMatches) -> Option<String> {
    let (id, flag) = (argument.get_id().as_str(), argument.get_long()?);
    if matches.value_source(id)? != ValueSource::EnvVariable {
        return None;
    }
    let variable = argument.get_env()?.to_string_lossy().into_owned();
    let values = shown(id, matches)?;
    let from_file = config_file::from_files().iter().find(|(name, _)| *name == variable);
    let source =
        from_file.map_or(variable.clone(), |(_, path): &(String, PathBuf)| path.display().to_string());
    Some(terminal::one_line(&format!("--{flag} {}    from {source}", values.join(","))))
}

/// The values without secrets. Their type says what they are: the text may have quotes, or lack a scheme.
fn shown(id: &str, matches: &ArgMatches) -> Option<Vec<String>> {
    let relay = |relay: &RelaySource| match relay {
        RelaySource::Url(url) => address(url),
        RelaySource::Address(address) => address.to_string(),
    };
    secrets(id, matches, address)
        .or_else(|| secrets(id, matches, relay))
        .or_else(|| secrets(id, matches, |(name, _): &(String, String)| format!("{name}=…")))
        .or_else(|| secrets(id, matches, |_: &String| "…".to_owned()))
        .or_else(|| Some(matches.get_raw(id)?.map(|value| value.to_string_lossy().into_owned()).collect()))
}

fn secrets<T: Clone + Send + Sync + 'static>(
    id: &str,
    matches: &ArgMatches,
    show: impl Fn(&T) -> String,
) -> Option<Vec<String>> {
    Some(matches.try_get_many::<Secret<T>>(id).ok()??.map(|secret| show(&secret.0)).collect())
}

fn address(url: &Url) -> String {
    let has_secret = !url.username().is_empty() || url.password().is_some() || url.query().is_some();
    let (shown, root) = (https::web::shown(url), if url.path() == "/" { "/" } else { "" });
    if has_secret { format!("{shown}{root} (with a secret)") } else { shown }
}
