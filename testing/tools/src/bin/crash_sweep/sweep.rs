//! A crash sweep kills one real node at each system call of a signing slot, or makes its ledger's disk fail there. Then
//! it checks that the ledger has a record of each signature that the node sent.
//!
//! ```text
//!               embedded chain ◄── three peers ──recordings──► observer ◄── data of its client
//!                     ▲               ▲                           │
//!                     └── victim ◄────┘                           ▼
//!       strace ──kill──►  │                      released ⊆ ledger as the kill left it
//!                         ▼                      released ⊆ ledger as a power cut had left it
//!                    its ledger ──copy──────────►
//! ```
//!
//! The victim is the released program with one worker thread. `strace` attaches to one of its threads just before a
//! slot begins and kills it at the entry of that thread's k-th call. The observer reads the recordings of the peers and
//! the data that the client received: nothing of it comes from the victim. A second `strace` traces the ledger's thread
//! to find writes that were not synced.

use std::path::Path;

use devnet::Error;

use crate::cluster::Cluster;
use crate::options::{Options, Part};
use crate::report::Report;
use crate::{checks, faults, full_disk, kills, self_test, strace};

#[derive(Debug)]
pub(crate) enum Outcome {
    Done(Box<Report>),
    /// This machine cannot run it, for this reason.
    Skipped(String),
}

/// Runs the sweep until its end or until `stopped`. It passes lines of progress to `progress`.
///
/// # Errors
/// The cluster does not start, or the machine fails. Violations are no error: they are in the report.
pub(crate) async fn sweep(
    options: &Options,
    stopped: impl Future<Output = ()>,
    mut progress: impl FnMut(&str),
) -> Result<Outcome, Error> {
    let temporary = tempfile::Builder::new().prefix("phalanx-crash-").tempdir();
    let temporary = temporary.map_err(|why| Error::File { path: std::env::temp_dir(), why })?;
    if let Some(why) = strace::why_not(temporary.path()).await {
        return Ok(Outcome::Skipped(why));
    }
    let mut cluster = Cluster::start(options).await?;
    let mut report = Report::default();
    let ended = tokio::select! {
        ended = rounds(options, &mut cluster, temporary.path(), &mut report, &mut progress) => {
            ended.map_err(|why| why.to_string())
        }
        () = stopped => Err("it received a signal".to_owned()),
    };
    if let Err(why) = ended {
        // The report has the results so far, but an incomplete sweep is not clean.
        report.violate("sweep", format!("it ended early: {why}"));
    }
    checks::end(&mut cluster, &mut report)?;
    Ok(Outcome::Done(Box::new(report)))
}

async fn rounds(
    options: &Options,
    cluster: &mut Cluster,
    scratch: &Path,
    report: &mut Report,
    progress: &mut impl FnMut(&str),
) -> Result<(), Error> {
    for round in 1..=options.rounds {
        if options.rounds > 1 {
            progress(&format!("round {round} of {}", options.rounds));
        }
        for part in &options.parts {
            match part {
                Part::Proof => self_test::sweep(cluster, scratch, report, progress).await?,
                Part::Kills => kills::sweep(options, cluster, scratch, report, progress).await?,
                Part::Faults => faults::sweep(options, cluster, scratch, report, progress).await?,
                Part::Disk => full_disk::sweep(cluster, scratch, report, progress).await?,
            }
        }
    }
    Ok(())
}
