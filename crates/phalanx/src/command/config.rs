//! `phalanx config check`: shows a node's settings, and tests whether the node would start with them.

use std::collections::BTreeMap;
use std::process::ExitCode;

use anyhow::ensure;
use clap::ArgMatches;
use indicatif::ProgressBar;
use net::RelaySource;
use serde::Serialize;
use store::names;
use telemetry::logging;
use url::Url;

use super::run::{config, verify_wallets};
use crate::arguments::{ConfigCheck, Log, Run, Secret};
use crate::environment::{runtime, start_log};
use crate::errors::WrongUsage;
use crate::settings::{Origin, Settings};
use crate::terminal;

pub(crate) const WOULD_NOT_START: &str = "the node would not start with this configuration";

/// The exit code if the node would start, but ignore some lines of its settings.
pub(super) const IGNORES_LINES: u8 = 3;

/// The maximum number of keystores listed in the error or warning about keystores that the node cannot use.
const NAMED_KEYSTORES: usize = 5;

/// The output of `--json`. Secrets are redacted.
#[derive(Serialize)]
struct Resolved {
    settings: BTreeMap<String, ResolvedSetting>,
}

#[derive(Serialize)]
struct ResolvedSetting {
    values: Vec<String>,
    /// `None` for a default.
    source: Option<String>,
}

/// Shows the node's settings and the source of each, then does a trial startup.
pub(crate) fn check(
    ConfigCheck { json, run: arguments }: ConfigCheck,
    settings: &Settings,
) -> anyhow::Result<ExitCode> {
    let mut resolved = BTreeMap::new();
    for setting in settings.taken.iter().filter(|setting| setting.name != "config-file") {
        let values = shown(&setting.name.replace('-', "_"), &settings.matches).unwrap_or_default();
        let source = (setting.origin != Origin::Default).then(|| setting.origin.to_string());
        resolved.insert(setting.name.clone(), ResolvedSetting { values, source });
    }

    if json {
        crate::json::set_result(Resolved { settings: resolved });
    } else {
        let lines = resolved.iter().filter_map(|(name, ResolvedSetting { values, source })| {
            Some(terminal::one_line(&format!("--{name} {}    from {}", values.join(","), source.as_ref()?)))
        });
        terminal::say(&Vec::from_iter(lines).join("\n"))?;
    }

    let is_named = settings.given("lock-file").is_some();
    // A node that has lost its lock is no node that is yet to be made.
    let has_begun =
        arguments.node.ledger().exists() || arguments.node.data_dir.join(names::KEYSTORES).exists();
    let has_cluster = is_named || has_begun || !matches!(arguments.node.lock_file.try_exists(), Ok(false));
    // The program's end gives a wrong setting this context.
    let in_context =
        |error: anyhow::Error| if error.is::<WrongUsage>() { error } else { error.context(WOULD_NOT_START) };
    let dropped = try_start(&arguments, has_cluster).map_err(in_context)?;
    require_keystores(&dropped, !arguments.signing.remote_signers().is_empty())?;
    if !settings.mistakes.is_empty() {
        let lines = cluster::words::count(settings.mistakes.len(), "line");
        let cause = format!(
            "the node would start, but would ignore {lines} in its settings: {}",
            settings.mistakes.join("; ")
        );
        let why = error_help::Explanation::new(cause).help("Fix or delete those lines");
        crate::errors::print(&why.into());
        return Ok(ExitCode::from(IGNORES_LINES));
    }
    if !has_cluster {
        eprintln!(
            "{} does not exist yet. `phalanx run` needs it, and `phalanx up` creates it. All other checks passed",
            arguments.node.lock_file.display()
        );
    }
    Ok(ExitCode::SUCCESS)
}

/// Does a dry run of the node's startup. Returns an error message for each keystore that the node needs but would have to skip.
fn try_start(arguments: &Run, has_cluster: bool) -> anyhow::Result<Vec<String>> {
    arguments.log.log_output_path.as_deref().map(logging::try_file).transpose()?;
    let config = config(arguments, start_log(&Log { log_output_path: None, ..arguments.log.clone() })?)?;
    runtime()?.block_on(async {
        if !has_cluster {
            node::check_settings(&config)?;
            return Ok(Vec::new());
        }
        let config = node::Config { wallets_verified: verify_wallets(arguments).await?.is_some(), ..config };
        let spinner =
            ProgressBar::new_spinner().with_message("testing startup (up to a second per keystore)");
        spinner.enable_steady_tick(std::time::Duration::from_millis(200));
        let dropped = node::check_start(&config).await;
        spinner.finish_and_clear();
        let dropped = dropped?;
        for damage in store::damage::find_damaged_files(&config.data, &config.overrides_file) {
            terminal::warning(&damage);
        }
        Ok(dropped)
    })
}

/// Fails the configuration check if some keystores are unusable. `dropped` holds the reason for each. The node would still start, but could
/// not sign for those validators.
///
/// A remote signer may sign for those validators instead. So with `has_remote_signer`, this prints a warning and succeeds.
fn require_keystores(dropped: &[String], has_remote_signer: bool) -> anyhow::Result<()> {
    let mut reasons: Vec<String> =
        dropped.iter().take(NAMED_KEYSTORES).map(|why| terminal::one_line(why)).collect();
    if dropped.len() > NAMED_KEYSTORES {
        reasons.push(format!("and {} more", dropped.len() - NAMED_KEYSTORES));
    }
    if !reasons.is_empty() {
        let why =
            format!("the node would start, but could not use all of its keystores: {}", reasons.join("; "));
        ensure!(has_remote_signer, why);
        terminal::warning(&why);
    }
    Ok(())
}

/// Returns the values of the setting `id` for display, with secrets redacted. Secrets are recognised by their parsed type, because the raw
/// text is unreliable: a URL may be wrapped in quotation marks, or lack its `https://`.
fn shown(id: &str, matches: &ArgMatches) -> Option<Vec<String>> {
    let relay = |relay: &RelaySource| match relay {
        RelaySource::Url(url) => address(url),
        RelaySource::Address(address) => address.to_string(),
    };
    if id == "heartbeat" {
        return secrets(id, matches, telemetry::alerts::shown_webhook);
    }
    secrets(id, matches, address)
        .or_else(|| secrets(id, matches, relay))
        .or_else(|| secrets(id, matches, telemetry::alerts::Receiver::to_string))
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
    let shown = https::web::shown(url);
    let root = if url.path() == "/" { "/" } else { "" };
    if has_secret { format!("{shown}{root} (credentials hidden)") } else { shown }
}
