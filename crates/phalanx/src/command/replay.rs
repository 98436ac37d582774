//! `phalanx replay`: shows what a node recorded, and why duties were missed.

mod causes;
mod coverage;

use std::path::Path;
use std::process::ExitCode;

use anyhow::bail;
use diagnosis::explanation;
use diagnosis::{beacon_nodes, protocol};
use duty::beacon_nodes::Ranking;
use duty::{BeaconNodeId, Duty, DutyKind, DutyReport, EngineEvent, Output, PeerMessage, To};
use eth::Slot;
use qbft::{PeerIndex, Round};
use recording::replay::{ReplayError, Step, files, replay, shown_message};
use recording::retention;
use serde::Serialize;

use self::causes::{Cause, Causes};
use self::coverage::{Coverage, MissedBlock, Search};
use crate::arguments::Replay;
use crate::{json, terminal};

/// Selects which parts of a node's recorded duty trace `phalanx replay` shows.
struct Filter {
    duty: Option<Duty>,
    missed: bool,
}

#[derive(Serialize)]
struct Replayed {
    steps: u64,
    unrecorded_inputs: u64,
    causes: Vec<Cause>,
    missed_blocks: Vec<MissedBlock>,
    coverage: Option<Coverage>,
    timeline: Vec<ShownStep>,
}

/// An input of the duty engine, and what the node did in response.
#[derive(Serialize)]
struct ShownStep {
    slot: u64,
    /// The time since the start of `slot`.
    ms: i64,
    input: String,
    actions: Vec<String>,
}

/// Runs `phalanx replay`: replays the duty traces that a node has recorded, and prints what happened at each step of a duty, or why duties
/// were missed.
pub(crate) fn run(arguments: &Replay) -> anyhow::Result<ExitCode> {
    let filter = Filter { duty: arguments.duty.as_deref().map(duty).transpose()?, missed: arguments.missed };
    let is_overview = filter.missed && filter.duty.is_none();
    let path = arguments.path.clone().unwrap_or_else(|| arguments.node.data().path(store::names::RECORD));
    let history = arguments.node.data().path(store::names::EARNINGS);
    let reads_history = is_overview && arguments.path.is_none() && history.exists();
    let files = if reads_history && !path.exists() { Vec::new() } else { files(&path)? };
    let downtimes = retention::downtimes(&path);
    confine(&files, reads_history.then_some(&history))?;

    let missed_blocks = if reads_history { MissedBlock::latest(&history, &downtimes) } else { Vec::new() };
    if files.is_empty() && missed_blocks.is_empty() {
        let cause = format!(
            "no recordings found in {}; the node writes them unless --record-minutes is 0",
            path.display()
        );
        bail!(error_help::Explanation::new(cause).about_file(&path));
    }

    let mut others = files.len().saturating_sub(1);
    let (mut steps, mut timeline) = (0_u64, Vec::new());
    let mut causes = Causes::new(filter.duty);
    let mut search = filter.duty.map(|duty| Search::new(duty.slot));
    for file in files {
        let mut result = Ok(());
        let start = retention::start_of(&file);
        let replayed = replay(&file, |step| {
            steps += 1;
            causes.note(step);
            search.iter_mut().for_each(|search| search.note(start, step));
            if is_overview || result.is_err() {
                return;
            }
            match json::is_wanted() {
                true => timeline.extend(ShownStep::of(step, &filter)),
                false => result = show(step, &filter),
            }
        });
        match replayed {
            // A node that lost its power may leave a file that was only just begun.
            Err(error @ ReplayError::Line { line: 1, .. }) if others > 0 => {
                json::add_warning(&error.to_string());
                eprintln!("skipped: {error}");
                others -= 1;
            }
            replayed => replayed?,
        }
        result?;
    }

    // Only the node's own directory shows whether it has recorded anything since.
    let now = arguments.path.is_none().then(store::clock::unix_now);
    let coverage = search.map(|search| search.coverage(&downtimes, now));
    if is_overview {
        let blocks = missed_blocks.iter().map(MissedBlock::text);
        causes.lines().into_iter().chain(blocks).try_for_each(|line| terminal::say(&line))?;
    }
    if let Some(text) = coverage.and_then(Coverage::text) {
        terminal::say(text)?;
    }
    eprintln!("Replayed {steps} steps");

    let unrecorded_inputs = causes.unrecorded;
    json::set_result(Replayed {
        steps,
        unrecorded_inputs,
        causes: causes.list(),
        missed_blocks,
        coverage,
        timeline,
    });
    Ok(ExitCode::SUCCESS)
}

/// An intruder in the node may have written these files. SQLite writes to the history when it undoes an interrupted change.
fn confine(recordings: &[std::path::PathBuf], history: Option<&Path>) -> anyhow::Result<()> {
    let readable: Vec<_> = recordings.iter().map(std::path::absolute).collect::<Result<_, _>>()?;
    let writable = history.map(earnings::files).unwrap_or_default();
    sandbox::confine_if_supported(|path| {
        if writable.iter().any(|file| file == path) {
            return Some(sandbox::Right::Write);
        }
        if readable.iter().any(|file| file == path) { Some(sandbox::Right::Read) } else { None }
    })?;
    Ok(())
}

fn duty(text: &str) -> anyhow::Result<Duty> {
    let (slot, kind) = text.split_once('/').unwrap_or((text, ""));
    let kinds: Vec<&str> = DutyKind::ALL.iter().map(|kind| kind.name()).collect();
    let known = DutyKind::ALL.into_iter().find(|known| known.name() == kind);
    match (slot.parse().map(Slot), known) {
        (Ok(slot), Some(kind)) => Ok(Duty::new(slot, kind)),
        _ => bail!("--duty: expected SLOT/KIND, got {text:?}; KIND is one of {}", kinds.join(", ")),
    }
}

fn show(step: &Step<'_>, filter: &Filter) -> anyhow::Result<()> {
    if step.lost > 0 {
        terminal::say(&format!("! {} inputs were not recorded here", step.lost))?;
    }
    let Some(ShownStep { slot, ms, input, actions }) = ShownStep::of(step, filter) else { return Ok(()) };
    if filter.missed {
        return actions.iter().try_for_each(|line| terminal::say(line));
    }

    terminal::say(&format!("{slot:>8} {:>+8.3} {input}", ms as f64 / 1_000.0))?;
    actions.iter().try_for_each(|line| terminal::say(&format!("{:18}► {line}", "")))
}

impl ShownStep {
    /// Returns `None` if the filter leaves nothing of the step.
    fn of(step: &Step<'_>, filter: &Filter) -> Option<ShownStep> {
        if step.is_routine {
            return None;
        }

        let mut actions = Vec::new();
        for output in step.outputs {
            if let Output::Event(EngineEvent::Over(report)) = output {
                if filter.duty.is_none_or(|duty| duty == report.duty) && report.missed.is_some() {
                    actions.push(missed_duty(&step.as_logged(report)));
                }
            } else if !filter.missed {
                actions.extend(line(output, step.is_fast));
            }
        }
        if !filter.missed {
            actions.extend(review(step.outputs));
        }

        let about = |text: &str| filter.duty.is_none_or(|duty| concerns(text, duty));
        actions.retain(|line| about(line));
        if actions.is_empty() && (filter.missed || !about(&step.input)) {
            return None;
        }

        let slot = step.spec.slot_at_ns(step.at.0);
        let ms = (step.at.0 - step.spec.slot_start_ns(slot)) / 1_000_000;
        Some(ShownStep { slot: slot.0, ms, input: step.input.clone(), actions })
    }
}

fn concerns(line: &str, duty: Duty) -> bool {
    let name = duty.to_string();
    line.match_indices(&name).any(|(at, _)| {
        let before = line[..at].chars().next_back().is_none_or(|before| !before.is_ascii_digit());
        let after = line[at + name.len()..].chars().next();
        before && after.is_none_or(|after| !after.is_ascii_alphabetic() && after != '_')
    })
}

fn missed_duty(report: &DutyReport) -> String {
    let DutyReport { duty, key, missed, rejection, absent, .. } = report;
    let Some(reason) = missed else { return format!("{duty} for {key} completed") };
    let absent = peers(absent);
    format!(
        "MISSED {duty} for {key}\n  stopped at: {}\n  reason: {}{}\n  missing partial signatures: {absent}\n  {}",
        reason.step().name(),
        reason.code(),
        said_by_ledger(rejection.as_ref()),
        reason.text_for(duty.kind)
    )
}

fn peers(peers: &[PeerIndex]) -> String {
    let numbers: Vec<String> = peers.iter().map(|peer| peer.0.to_string()).collect();
    if numbers.is_empty() { "none".to_owned() } else { format!("peers {}", numbers.join(", ")) }
}

/// Formats why the slashing DB refused to allow a signature, as ` (code: message)`, for appending to the reason why a duty was missed.
/// Returns an empty string for `None`.
fn said_by_ledger(rejection: Option<&slashing::Rejection>) -> String {
    rejection.map(|rejection| format!(" ({}: {rejection})", rejection.code())).unwrap_or_default()
}

/// Describes an engine output in one line. Returns `None` for outputs that do not help to explain a duty.
fn line(output: &Output, is_fast: bool) -> Option<String> {
    Some(match output {
        Output::Resolve(epoch) => format!("request duties for epoch {epoch}"),
        Output::Register(epoch) => format!("register with builders for epoch {epoch}"),
        Output::Subscribe(aggregators) => {
            format!("subscribe to attestation subnets for {} aggregators", aggregators.len())
        }
        Output::Fetch { duty, source: None, .. } => {
            format!("{duty}: fetch the data to sign from the beacon node")
        }
        Output::Fetch { duty, source: Some(source), .. } => {
            format!("{duty}: fetch the data to sign from beacon node {}", source.0)
        }
        Output::PollCheckpoints { source, slot } => {
            format!("request checkpoints from beacon node {} for slot {slot}", source.0)
        }
        Output::FollowHead { source, head } => {
            format!("follow the head at slot {} from beacon node {}", head.slot, source.0)
        }
        Output::RankBeaconNodes(Ranking { preferred, reserve, needs_spares, .. }) => {
            let numbers = |ids: &[BeaconNodeId]| ids.iter().map(|id| id.0).collect::<Vec<_>>();
            let spares = if *needs_spares { "; spare beacon nodes needed" } else { "" };
            format!(
                "prefer beacon nodes {:?}, and keep {:?} in reserve{spares}",
                numbers(preferred),
                numbers(reserve)
            )
        }
        Output::CheckBlock { duty, block } => format!("{duty}: check whether block {block} is known"),
        Output::Publish { duty, assignments, .. } => {
            format!("{duty}: publish for {} validators", assignments.len())
        }
        Output::Send { to, duty, draft, .. } => {
            format!("{duty}: send {:?} for round {} to {}", draft.kind, draft.round, recipient(*to))
        }
        Output::SendMessage { message: PeerMessage::Status(_), .. } => return None,
        Output::SendMessage { to, message } => shown_message(message, &format!("to {}", recipient(*to))),
        Output::SendPartials { to, set } => {
            format!("{}: send {} partial signatures to {}", set.duty, set.partials.len(), recipient(*to))
        }
        Output::Respond { request, response } => {
            let response = format!("{response:?}");
            format!("respond to request {}: {}", request.0, response.chars().take(100).collect::<String>())
        }
        Output::Consult { duty, .. } => format!("{duty}: check the value against the slashing DB"),
        Output::Permit { duty, request } => {
            format!("{duty}: request slashing DB approval for {} validators", request.items.len())
        }
        Output::Reveal { slot, key } => format!("request the VRF reveal of {key} for slot {slot}"),
        Output::SignWithKeepers { duty, requests } => {
            format!("{duty}: sign with the keepers for {} validators", requests.len())
        }
        Output::StoreWatched(_) => return None,
        Output::Verify { job, items } => format!("job {}: verify {} signatures", job.0, items.len()),
        Output::Combine { job, items } => {
            format!("job {}: combine signatures for {} validators", job.0, items.len())
        }
        Output::WatermarkQuery { to, query } => {
            format!(
                "start the rollback check with peer {}; request watermarks: {}",
                to.0, query.wants_watermarks
            )
        }
        Output::WatermarkReply { reply, .. } => {
            let marks = reply.seen.as_ref().map_or(0, duty::Watermarks::len);
            format!(
                "respond to the rollback check: {marks} watermarks, duplicate node: {}",
                reply.duplicate.is_some()
            )
        }
        Output::FastForward(floors) => {
            format!("advance the slashing DB past the peer watermarks for {} validators", floors.len())
        }
        Output::Event(event) => return describe(event, is_fast),
        Output::CheckLiveness(epoch) => format!("check which validators attested in epoch {epoch}"),
        Output::SearchBlocks(search) => format!("search blocks for attestations since slot {}", search.since),
        Output::VerifySighting { evidence, .. } => format!("verify {evidence}"),
        Output::ExchangePriorities { slot, .. } => format!("exchange priorities for slot {slot}"),
        Output::AnnounceHead(head) => format!("announce the peers' head {} to validator clients", head.root),
        Output::TakeUpWallTime { ahead_ns } => format!("move the clock {} ms forward", ahead_ns / 1_000_000),
        Output::MeasureClocks => "measure peer clock offsets".to_owned(),
        Output::Restart => "restart to reset the node's clock".to_owned(),
        Output::StoreBrake(_)
        | Output::StoreUnchecked(_)
        | Output::StoreWatermarks(_)
        | Output::StoreSelections { .. }
        | Output::DeleteMarker(_) => return None,
    })
}

/// Formats two kinds of event in the duty engine's `outputs` as lines of text:
///
/// - The cluster's beacon nodes start to disagree on checkpoints, switch sides, or agree again.
/// - The cluster's client diversity risk changes, meaning the harm that a bug in a single client could do.
fn review(outputs: &[Output]) -> Vec<String> {
    let mut overview = None;
    let mut lines = Vec::new();
    let name = |peer: PeerIndex| format!("peer {}", peer.0);
    for output in outputs {
        match (output, overview) {
            (Output::Event(EngineEvent::BeaconNodes(reviewed)), _) => overview = Some(&**reviewed),
            (Output::Event(EngineEvent::Split(_)), Some(overview)) => {
                lines.extend(beacon_nodes::split(overview, name))
            }
            (Output::Event(EngineEvent::Exposure(_)), Some(overview)) => {
                lines.extend(beacon_nodes::exposure(overview, name))
            }
            _ => {}
        }
    }
    lines
}

fn recipient(to: To) -> String {
    match to {
        To::All => "all".to_owned(),
        To::Peer(peer) => format!("peer {}", peer.0),
    }
}

fn describe(event: &EngineEvent, is_fast: bool) -> Option<String> {
    let led = |duty: &Duty, round: &Round, leader: &PeerIndex, is_fast| {
        let leader = protocol::leader_of(*duty, *round, *leader, is_fast);
        leader.map_or("(no leader)".to_owned(), |leader| format!("(leader {})", leader.0))
    };
    Some(match event {
        EngineEvent::Brake(causes) if causes.is_empty() => "slashing brake released".to_owned(),
        EngineEvent::Brake(causes) => format!("slashing brake engaged: {}", explanation::brake(causes).cause),
        EngineEvent::EvidenceFound(evidence) => format!("found {evidence}"),
        EngineEvent::GapWait(Some(wait)) => format!("not signing: {}", explanation::gap(*wait).cause),
        EngineEvent::GapWait(None) => "no longer waiting to rule out a second signer".to_owned(),
        EngineEvent::ValidatorsChecked { remaining } => {
            format!("doppelganger check continues for {remaining} validators")
        }
        EngineEvent::BlockChosen { duty, leader } => {
            format!("{duty}: chose the block from peer {}", leader.0)
        }
        EngineEvent::Started(duty) => format!("{duty}: started"),
        EngineEvent::RoundTimeout { duty, round, leader, missing } => {
            format!(
                "{duty}: round {round} {} timed out; missing: {missing:?}",
                led(duty, round, leader, is_fast)
            )
        }
        EngineEvent::SkipRequested { duty, round, leader, cause } => {
            format!(
                "{duty}: asked peers to skip round {round} {}: {}",
                led(duty, round, leader, true),
                cause.name()
            )
        }
        EngineEvent::Protocol(used) => {
            let fixes = protocol::fixes(used, |peer| format!("peer {}", peer.0));
            let fixes: String = fixes.iter().map(|help| format!(" {help}")).collect();
            format!("the cluster uses {}.{fixes}", protocol::title(used))
        }
        EngineEvent::Decided { duty, round, leader, .. } => {
            format!("{duty}: decided in round {round} {}", led(duty, round, leader, is_fast))
        }
        EngineEvent::ValueRefused { duty, round, leader, reason, rejection } => {
            let ledger = said_by_ledger(rejection.as_ref());
            format!("{duty}: value {} rejected: {reason}{ledger}", led(duty, round, leader, is_fast))
        }
        EngineEvent::BlockOptimistic { duty, block } => {
            format!("{duty}: value on hold, block {block} is not verified yet")
        }
        EngineEvent::OwnValueOptimistic { duty, block } => {
            format!("{duty}: dropped the beacon node's value, block {block} is not verified yet")
        }
        EngineEvent::ValueMissing { duty, senders, .. } => {
            format!("{duty}: value not received; requested from: {}", peers(senders))
        }
        EngineEvent::BlockLed { duty, lead } => {
            format!("{duty}: peer {} led in place of peer {}", lead.leader.0, lead.turn.0)
        }
        EngineEvent::BlockCopied { duty, to } => {
            format!("{duty}: peers are missing the block; sent a copy to peer {}", to.0)
        }
        EngineEvent::DoppelgangerFound { epoch, validators, .. } => {
            format!("another client attested for {} validators in epoch {epoch}", validators.len())
        }
        EngineEvent::DoppelgangerCheckEnded(why) => format!("doppelganger check finished: {why:?}"),
        EngineEvent::SigningRefused { duty, rejection, .. } => {
            format!("{duty}: blocked by slashing protection: {rejection}")
        }
        EngineEvent::Fault { peer, duty, why } => format!("{duty}: peer {} {why}", peer.0),
        EngineEvent::Aggregated { duty, count, .. } => format!("{duty}: {count} signatures aggregated"),
        EngineEvent::HeadsDiffered { duty, heads } => {
            format!("{duty}: validator clients signed {heads} different heads")
        }
        EngineEvent::LedgerTrusted(reason) => format!("slashing DB trusted: {reason:?}"),
        EngineEvent::LedgerBehind { validators, peers, .. } => {
            format!("slashing DB was behind for {validators} validators, according to peers {peers:?}")
        }
        EngineEvent::FalseWatermarks(peer) => format!("peer {} sent impossible watermarks", peer.0),
        EngineEvent::RunsTwice { status, peers, .. } => {
            format!("duplicate node running, according to peers {peers:?}: {status:?}")
        }
        EngineEvent::PeerRunsTwice { peer, .. } => format!("peer {}: duplicate node running", peer.0),
        EngineEvent::PeerRunsOnce(peer) => format!("peer {}: duplicate node stopped", peer.0),
        EngineEvent::ExitSigned(key, ..) => format!("received a partial exit signature for {key}"),
        EngineEvent::PrioritiesAgreed { duty, common } => {
            format!("{duty}: {} nodes reported their priorities", common.reports.len())
        }
        EngineEvent::BeaconNode { source, condition } => {
            format!("beacon node {} is {}", source.0, beacon_nodes::condition(*condition))
        }
        EngineEvent::Split(sides) if sides.is_empty() => "beacon nodes agree again".to_owned(),
        // `review` shows these, because they need each other.
        EngineEvent::BeaconNodes(_) | EngineEvent::Split(_) | EngineEvent::Exposure(_) => return None,
        EngineEvent::Undecided(duty) => format!("{duty}: expired without consensus"),
        EngineEvent::PartialsStored { .. }
        | EngineEvent::Expected { .. }
        | EngineEvent::Over(_)
        | EngineEvent::Closed(_) => {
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

    #[test]
    fn the_assessment_of_beacon_nodes_is_explained_when_it_changes() {
        use duty::beacon_nodes::{Condition, Exposure};
        let source = BeaconNodeId(1);
        let outputs = [
            Output::PollCheckpoints { source, slot: Slot(12) },
            Output::RankBeaconNodes(Ranking {
                preferred: vec![BeaconNodeId(0)],
                reserve: vec![source],
                contradicted: Vec::new(),
                needs_spares: true,
            }),
            Output::Event(EngineEvent::BeaconNodes(Default::default())),
            Output::Event(EngineEvent::BeaconNode { source, condition: Condition::OtherFork }),
            Output::Event(EngineEvent::Split(Vec::new())),
            Output::Event(EngineEvent::Exposure(Exposure::default())),
        ];
        assert_eq!(
            outputs
                .iter()
                .filter_map(|output| line(output, true))
                .chain(review(&outputs))
                .collect::<Vec<_>>(),
            [
                "request checkpoints from beacon node 1 for slot 12",
                "prefer beacon nodes [0], and keep [1] in reserve; spare beacon nodes needed",
                "beacon node 1 is on a different fork",
                "beacon nodes agree again",
                "No single client bug can stop this cluster or lock it onto an invalid fork.",
            ]
        );
        assert!(review(&outputs[..4]).is_empty());
    }

    #[test]
    fn the_fast_protocol_is_explained_and_its_statuses_are_left_out() {
        let (duty, round, leader) = (Duty::new(Slot(12), DutyKind::Attester), Round::FIRST, PeerIndex(2));
        let (value, send) = (qbft::Hash([1; 32]), |message| Output::SendMessage { to: To::All, message });
        let decided = EngineEvent::Decided { duty, value, round, leader, duration_ns: None };
        assert_eq!(describe(&decided, false).expect("a line"), "12/attester: decided in round 1 (leader 2)");
        let status = duty::PeerStatus {
            votes_from: None,
            failed: Vec::new(),
            needs_full_blocks: false,
            has_slow_lines: false,
            is_leaving: false,
            next_in_ms: 0,
            sent_at: duty::Time(0),
            echo: None,
        };
        let outputs = [
            send(PeerMessage::Status(status)),
            Output::Event(EngineEvent::Protocol(duty::ClusterProtocol::default())),
            Output::Event(EngineEvent::SkipRequested {
                duty,
                round,
                leader,
                cause: duty::SkipCause::ViewsDiffer,
            }),
            send(PeerMessage::Skip { duty, round: round.next() }),
            Output::Event(decided),
            send(PeerMessage::ValueRequest { duty, hash: value }),
            Output::Event(EngineEvent::ValueMissing { duty, value, senders: vec![leader] }),
        ];
        assert_eq!(
            outputs.iter().filter_map(|output| line(output, true)).collect::<Vec<_>>(),
            [
                "the cluster uses the fast protocol.",
                "12/attester: asked peers to skip round 1 (no leader): views_differ",
                "12/attester: request to skip to round 2 to all",
                "12/attester: decided in round 1 (no leader)",
                "12/attester: request for value 01010101 to all",
                "12/attester: value not received; requested from: peers 2",
            ]
        );
    }
}
