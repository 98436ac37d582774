//! `phalanx check`.

use std::process::ExitCode;

use node::check::{Finding, Verdict};

use crate::arguments::Check;
use crate::command::cluster_files::runtime;
use crate::terminal;

/// Examines everything that the node needs. The exit code is 0 if nothing is wrong.
pub(crate) fn check(mut arguments: Check) -> anyhow::Result<ExitCode> {
    let has_yet_to_join = super::up::complete_flags(&arguments.data_dir, &mut arguments.run)?;
    let config = super::run::config(arguments.run, node::logging::Counters::default())?;
    let findings = match has_yet_to_join {
        true => runtime()?.block_on(node::check::check_before_joining(&config)),
        false => runtime()?.block_on(node::check::check(&config)),
    };
    match arguments.json {
        true => terminal::say(&serde_json::to_string_pretty(&findings)?)?,
        false => findings.iter().try_for_each(|finding| terminal::say(&line(finding)))?,
    }
    let is_wrong = findings.iter().any(|finding| finding.verdict == Verdict::Wrong);
    Ok(if is_wrong { ExitCode::FAILURE } else { ExitCode::SUCCESS })
}

fn line(Finding { subject, verdict, text }: &Finding) -> String {
    let verdict = match verdict {
        Verdict::Good => "good ",
        Verdict::Poor => "poor ",
        Verdict::Wrong => "WRONG",
    };
    terminal::one_line(&format!("{verdict}  {subject}: {text}"))
}
