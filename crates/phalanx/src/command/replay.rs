//! `phalanx replay`: shows what a node recorded, and why duties were missed.

use std::process::ExitCode;

use anyhow::bail;
use duty::{Duty, DutyKind, DutyReport, Notice, Output, To};
use eth::Slot;
use telemetry::record::replay::{ReplayError, Step, files, replay};

use crate::arguments::Replay;
use crate::terminal;

/// What to show.
struct Filter {
    duty: Option<Duty>,
    missed: bool,
}

/// Steps through recordings.
pub(crate) fn run(arguments: &Replay) -> anyhow::Result<ExitCode> {
    let filter = Filter { duty: arguments.duty.as_deref().map(duty).transpose()?, missed: arguments.missed };
    let files = files(&arguments.path)?;
    if files.is_empty() {
        bail!(
            "{} holds no recording; a node makes them unless --record-minutes is 0",
            arguments.path.display()
        );
    }
    let mut others = files.len() - 1;
    let mut steps = 0_u64;
    for file in files {
        let mut result = Ok(());
        let replayed = replay(&file, |step| {
            steps += 1;
            if result.is_ok() {
                result = show(step, &filter);
            }
        });
        match replayed {
            // A node that lost its power may leave a file that was only just begun.
            Err(error @ ReplayError::Line { line: 1, .. }) if others > 0 => {
                eprintln!("left out: {error}");
                others -= 1;
            }
            replayed => replayed?,
        }
        result?;
    }
    eprintln!("{steps} steps");
    Ok(ExitCode::SUCCESS)
}

/// Reads `SLOT/KIND`.
fn duty(text: &str) -> anyhow::Result<Duty> {
    let (slot, kind) = text.split_once('/').unwrap_or((text, ""));
    let kinds: Vec<&str> = DutyKind::ALL.iter().map(|kind| kind.name()).collect();
    let known = DutyKind::ALL.into_iter().find(|known| known.name() == kind);
    match (slot.parse().map(Slot), known) {
        (Ok(slot), Some(kind)) => Ok(Duty::new(slot, kind)),
        _ => bail!("--duty: {text:?} is not SLOT/KIND; the kinds are {}", kinds.join(", ")),
    }
}

fn show(step: &Step<'_>, filter: &Filter) -> anyhow::Result<()> {
    if step.lost > 0 {
        terminal::say(&format!("! {} inputs were not recorded here", step.lost))?;
    }
    let mut lines = Vec::new();
    for output in step.outputs {
        if let Output::Notice(Notice::Over(report)) = output {
            if filter.duty.is_none_or(|duty| duty == report.duty) && report.missed.is_some() {
                lines.push(missed_duty(report));
            }
        } else if !filter.missed
            && let Some(line) = line(output)
        {
            lines.push(line);
        }
    }
    let about = |text: &str| filter.duty.is_none_or(|duty| concerns(text, duty));
    if filter.missed {
        return lines.iter().try_for_each(|line| terminal::say(line));
    }
    lines.retain(|line| about(line));
    if !about(&step.input) && lines.is_empty() {
        return Ok(());
    }
    terminal::say(&format!("{} {}", time(step), step.input))?;
    lines.iter().try_for_each(|line| terminal::say(&format!("{:18}► {line}", "")))
}

/// Whether a line names the duty.
fn concerns(line: &str, duty: Duty) -> bool {
    let name = duty.to_string();
    line.match_indices(&name).any(|(at, _)| {
        let before = line[..at].chars().next_back().is_none_or(|before| !before.is_ascii_digit());
        let after = line[at + name.len()..].chars().next();
        before && after.is_none_or(|after| !after.is_ascii_alphabetic() && after != '_')
    })
}

/// Slot, and seconds into it.
fn time(step: &Step<'_>) -> String {
    let slot = step.spec.slot_at_ns(step.at.0);
    let into_ms = (step.at.0 - step.spec.slot_start_ns(slot)) / 1_000_000;
    format!("{:>8} {:>+8.3}", slot.0, into_ms as f64 / 1_000.0)
}

fn missed_duty(report: &DutyReport) -> String {
    let DutyReport { duty, key, missed, refusal, absent, .. } = report;
    let Some(reason) = missed else { return format!("{duty} of {key} is done") };
    let absent: Vec<String> = absent.iter().map(|peer| peer.0.to_string()).collect();
    let absent = if absent.is_empty() { "nobody".to_owned() } else { format!("peers {}", absent.join(", ")) };
    format!(
        "MISSED {duty} of {key}\n  stopped at: {}\n  reason: {}{}\n  no partial signature of: {absent}\n  {}",
        reason.step().name(),
        reason.code(),
        said_by_ledger(refusal.as_ref()),
        reason.text_for(duty.kind)
    )
}

/// What the ledger said, to put behind a reason.
fn said_by_ledger(refusal: Option<&slashing::Refusal>) -> String {
    refusal.map(|refusal| format!(" ({}: {refusal})", refusal.code())).unwrap_or_default()
}

/// Describes an output of the engine in one line. None for outputs that explain no duty.
fn line(output: &Output) -> Option<String> {
    Some(match output {
        Output::Resolve(epoch) => format!("ask for the duties of epoch {epoch}"),
        Output::Register(epoch) => format!("register with builders for epoch {epoch}"),
        Output::Subscribe(aggregators) => {
            format!("have the beacon nodes collect votes for {} aggregators", aggregators.len())
        }
        Output::Fetch { duty, .. } => format!("{duty}: ask the beacon node what to sign"),
        Output::CheckBlock { duty, block } => format!("{duty}: ask whether block {block} is known"),
        Output::Publish { duty, seats, .. } => format!("{duty}: publish for {} validators", seats.len()),
        Output::Send { to, duty, draft, .. } => {
            format!("{duty}: send {:?} of round {} to {}", draft.kind, draft.round, recipient(*to))
        }
        Output::SendPartials { to, set } => {
            format!("{}: send {} partial signatures to {}", set.duty, set.partials.len(), recipient(*to))
        }
        Output::Answer { request, answer } => {
            let answer = format!("{answer:?}");
            format!("answer request {}: {}", request.0, answer.chars().take(100).collect::<String>())
        }
        Output::Consult { duty, .. } => format!("{duty}: ask the ledger whether it would permit the value"),
        Output::Permit { duty, request } => {
            format!("{duty}: ask the ledger's permit for {} validators", request.items.len())
        }
        Output::Verify { job, items } => format!("job {}: verify {} signatures", job.0, items.len()),
        Output::Combine { job, items } => {
            format!("job {}: combine the signatures of {} validators", job.0, items.len())
        }
        Output::WatermarkQuery { to, query } => {
            format!("start the rollback check with peer {}; ask for its watermarks: {}", to.0, query.asks)
        }
        Output::WatermarkReply { reply, .. } => {
            let marks = reply.seen.as_ref().map_or(0, duty::Watermarks::len);
            format!(
                "answer the rollback check: {marks} watermarks, duplicate node: {}",
                reply.duplicate.is_some()
            )
        }
        Output::FastForward(floors) => {
            format!("move the ledger above what peers have seen of {} validators", floors.len())
        }
        Output::Notice(notice) => return describe(notice),
        Output::CheckLiveness(epoch) => format!("ask which validators have attested in epoch {epoch}"),
        Output::ExchangePriorities { slot, .. } => format!("exchange priorities for slot {slot}"),
        Output::MeasureClocks => "measure the peers' clocks".to_owned(),
        Output::Restart => "restart, to set the node's clock".to_owned(),
        Output::StoreWatermarks(_) | Output::StoreSelections { .. } | Output::DeleteMarker(_) => return None,
    })
}

fn recipient(to: To) -> String {
    match to {
        To::All => "all".to_owned(),
        To::Peer(peer) => format!("peer {}", peer.0),
    }
}

fn describe(notice: &Notice) -> Option<String> {
    Some(match notice {
        Notice::Started(duty) => format!("{duty}: begins"),
        Notice::RoundTimeout { duty, round, leader, missing } => {
            format!("{duty}: round {round} of leader {} timed out; missing: {missing:?}", leader.0)
        }
        Notice::Decided { duty, round, leader, .. } => {
            format!("{duty}: decided in round {round} of leader {}", leader.0)
        }
        Notice::ValueRefused { duty, leader, reason, refusal, .. } => {
            let ledger = said_by_ledger(refusal.as_ref());
            format!("{duty}: value of leader {} refused: {reason}{ledger}", leader.0)
        }
        Notice::BlockOptimistic { duty, block } => {
            format!("{duty}: the value waits, block {block} is not verified")
        }
        Notice::OwnValueOptimistic { duty, block } => {
            format!("{duty}: the beacon node's value is dropped, block {block} is not verified")
        }
        Notice::ValueMissing { duty, .. } => format!("{duty}: the decided value has not arrived"),
        Notice::DoppelgangerFound { epoch, validators, .. } => {
            format!("another client has attested for {} validators in epoch {epoch}", validators.len())
        }
        Notice::DoppelgangerCheckEnded(why) => format!("the doppelganger check has ended: {why:?}"),
        Notice::SigningRefused { duty, refusal, .. } => format!("{duty}: the ledger refused: {refusal}"),
        Notice::Fault { peer, duty, why } => format!("{duty}: peer {} {why}", peer.0),
        Notice::Aggregated { duty, count, .. } => format!("{duty}: {count} signatures are complete"),
        Notice::HeadsDiffered { duty, heads } => {
            format!("{duty}: validator clients signed {heads} different heads")
        }
        Notice::LedgerTrusted(reason) => format!("the ledger is trusted: {reason:?}"),
        Notice::LedgerBehind { validators, peers, .. } => {
            format!("the ledger was behind for {validators} validators, according to peers {peers:?}")
        }
        Notice::FalseWatermarks(peer) => format!("peer {} sent impossible watermarks", peer.0),
        Notice::RunsTwice { status, peers, .. } => {
            format!("a duplicate node runs, according to peers {peers:?}: {status:?}")
        }
        Notice::PeerRunsTwice { peer, .. } => format!("peer {}: a duplicate node runs", peer.0),
        Notice::PeerRunsOnce(peer) => format!("peer {}: the duplicate node has stopped", peer.0),
        Notice::ExitSigned(key) => format!("a share has signed an exit of {key}"),
        Notice::PrioritiesAgreed { duty, common } => {
            format!("{duty}: {} nodes have told what they prefer", common.reports.len())
        }
        Notice::Undecided(duty) => format!("{duty}: over, and not decided"),
        Notice::PartialsStored { .. } | Notice::Expected { .. } | Notice::Over(_) | Notice::Closed(_) => {
            return None;
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn duties_are_named_by_slot_and_kind() {
        assert_eq!(duty("12/attester").expect("a duty"), Duty::new(Slot(12), DutyKind::Attester));
        for wrong in ["", "12", "12/", "x/attester", "12/attest"] {
            let error = duty(wrong).expect_err(wrong).to_string();
            assert!(error.contains("sync_contribution"), "{error}");
        }
    }

    #[test]
    fn a_line_concerns_the_duty_it_names_and_no_other() {
        let duty = Duty::new(Slot(12), DutyKind::Proposer);
        assert!(concerns("12/proposer: begins", duty));
        for other in ["112/proposer: begins", "12/attester: begins", "12/proposers", "slot 12"] {
            assert!(!concerns(other, duty), "{other}");
        }
    }
}
