//! The log of a world: a hash of all events, and their text on request.

use std::fmt::Write;

use duty::{BlockStatus, Duty, EngineEvent, Input, Output, PeerMessage, Time};
use qbft::Message;

#[derive(Clone, Debug, Default)]
pub struct Log {
    hash: u64,
    events: u64,
    lines: Option<Vec<String>>,
}

impl Log {
    pub fn keep_lines(&mut self) {
        self.lines = Some(Vec::new());
    }

    /// A hash of all events so far.
    pub fn hash(&self) -> u64 {
        self.hash
    }

    pub fn events(&self) -> u64 {
        self.events
    }

    pub fn lines(&self) -> &[String] {
        self.lines.as_deref().unwrap_or_default()
    }

    pub(crate) fn remark(&mut self, now: Time, what: &str) {
        self.fold(now.0 as u64);
        what.bytes().for_each(|byte| self.fold(u64::from(byte)));
        if let Some(lines) = &mut self.lines {
            lines.push(format!("{} ---- {what}", Shown(now)));
        }
    }

    pub(crate) fn input(&mut self, now: Time, node: usize, input: &Input) {
        let (name, duty, detail) = of_input(input);
        self.note(now, node, "<-", (name, duty, detail), || shown_input(input));
    }

    pub(crate) fn output(&mut self, now: Time, node: usize, output: &Output) {
        let (name, duty, detail) = of_output(output);
        self.note(now, node, "->", (name, duty, detail), || shown_output(output));
    }

    fn note(
        &mut self,
        now: Time,
        node: usize,
        arrow: &str,
        (name, duty, detail): (&'static str, Option<Duty>, u64),
        shown: impl FnOnce() -> String,
    ) {
        self.events += 1;
        self.fold(now.0 as u64);
        self.fold(node as u64);
        self.fold(name.len() as u64 ^ u64::from(name.as_bytes()[0]) << 8);
        if let Some(duty) = duty {
            self.fold(duty.slot.0 << 8 | u64::from(duty.kind.number()));
        }
        self.fold(detail);
        if let Some(lines) = &mut self.lines {
            let mut line = format!("{} {node} {arrow} {name}", Shown(now));
            if let Some(duty) = duty {
                _ = write!(line, " {duty}");
            }
            line.push_str(&shown());
            lines.push(line);
        }
    }

    /// Multiplication and rotation mix well enough to compare runs.
    fn fold(&mut self, word: u64) {
        self.hash = (self.hash.rotate_left(5) ^ word).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    }
}

struct Shown(Time);

impl std::fmt::Display for Shown {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let (seconds, rest) = (self.0.0.div_euclid(1_000_000_000), self.0.0.rem_euclid(1_000_000_000));
        write!(f, "{seconds:>5}.{:03}", rest / 1_000_000)
    }
}

fn of_input(input: &Input) -> (&'static str, Option<Duty>, u64) {
    match input {
        Input::Tick => ("tick", None, 0),
        Input::Leave => ("leave", None, 0),
        Input::Joined(_) | Input::Revealed { .. } | Input::Prefer(_) | Input::Keeper(_) => ("izar", None, 0),
        Input::Resolved(duties) => ("resolved", None, duties.epoch.0),
        Input::ResolveFailed(epoch) => ("resolve failed", None, epoch.0),
        Input::Head { head, .. } => ("head", None, first(&head.root.0)),
        Input::Fetched { duty, value, .. } => ("fetched", Some(*duty), first(&value.hash.0)),
        Input::FetchFailed { duty, .. } => ("fetch failed", Some(*duty), 0),
        Input::HeadPayload { duty, payload } => ("head payload", Some(*duty), first(&payload.block.0)),
        Input::BlockChecked { duty, status, .. } => ("block", Some(*duty), number_of(*status)),
        Input::Published { duty, accepted, .. } => ("was published", Some(*duty), u64::from(*accepted)),
        Input::Consensus { message, .. } => ("consensus", Some(message.duty), of_message(&message.message)),
        Input::Partials { from, set } => ("partials", Some(set.duty), u64::from(from.0)),
        Input::Message { from, message } => (name_of_message(message), message.duty(), u64::from(from.0)),
        Input::Connected(peer) => ("connected", None, u64::from(peer.0)),
        Input::Disconnected(peer) => ("disconnected", None, u64::from(peer.0)),
        Input::SyncStatus { status, .. } => {
            ("sync status", None, status.map_or(u64::MAX, |status| status.head_slot.0))
        }
        Input::Clients { source, .. } => ("clients", None, source.0.into()),
        Input::CheckpointsPolled { data, .. } => {
            ("surveyed", None, data.map_or(0, |data| first(&data.target.root.0)))
        }
        Input::Liveness { liveness, .. } => {
            ("liveness", None, liveness.as_ref().map_or(u64::MAX, |liveness| liveness.live.len() as u64))
        }
        Input::BlocksSearched(result) => {
            ("searched", None, result.as_ref().map_or(u64::MAX, |result| result.attestations.len() as u64))
        }
        Input::Balances(balances) => ("balances", None, balances.values().sum()),
        Input::Sighted(_) => ("sighted", None, 0),
        Input::SightingVerified { is_valid, .. } => ("sighting verified", None, u64::from(*is_valid)),
        Input::Priorities { value, .. } => ("priorities", None, first(&value.hash.0)),
        Input::WallTime { ahead_ns } => ("wall time", None, *ahead_ns as u64),
        Input::Brake(stored) => ("brake", None, stored.open().count() as u64),
        Input::SharesContradicted(are_contradicted) => ("contradicted", None, u64::from(*are_contradicted)),
        Input::GathersProofs(gathers_proofs) => ("gathers proofs", None, u64::from(*gathers_proofs)),
        Input::TakesBuilders(takes_builders) => ("takes builders", None, u64::from(*takes_builders)),
        Input::SharesConfirmed(are_confirmed) => ("confirmed", None, u64::from(*are_confirmed)),
        Input::DoubtedPeers(peers) => ("doubted", None, peers.len() as u64),
        Input::Slashed(slashed) => ("slashed", None, slashed.len() as u64),
        Input::Builders(list) => ("builders", None, list.builders.len() as u64),
        Input::FeeRecipients(changed) => ("fee recipients", None, changed.len() as u64),
        Input::PeerClock { peer, .. } => ("peer clock", None, u64::from(peer.0)),
        Input::PeerInfo { peer, .. } => ("peer version", None, u64::from(peer.0)),
        Input::Query { request, .. } => ("ask", None, request.0),
        Input::Submit { request, .. } => ("submit", None, request.0),
        Input::Consulted { duty, refused, .. } => ("consulted", Some(*duty), refused.len() as u64),
        Input::Permitted { duty, permit } => ("permitted", Some(*duty), u64::from(permit.is_ok())),
        Input::Verified { job, .. } => ("verified", None, job.0),
        Input::Combined { job, .. } => ("combined", None, job.0),
        Input::WatermarkQuery { from, .. } => ("watermark query", None, u64::from(from.0)),
        Input::WatermarkReply { from, reply } => {
            ("watermark reply", None, u64::from(from.0) ^ u64::from(reply.duplicate.is_some()) << 8)
        }
        Input::WatermarksUnsupported(peer) => ("watermarks unsupported", None, u64::from(peer.0)),
        Input::FastForwarded(behind) => {
            ("fast forwarded", None, behind.as_ref().map_or(u64::MAX, |behind| behind.len() as u64))
        }
    }
}

fn number_of(status: BlockStatus) -> u64 {
    match status {
        BlockStatus::Unknown => 0,
        BlockStatus::Known { is_of_slot } => 1 + u64::from(is_of_slot),
        BlockStatus::Optimistic => 3,
    }
}

fn of_output(output: &Output) -> (&'static str, Option<Duty>, u64) {
    match output {
        Output::Reveal { .. } | Output::SignWithKeepers { .. } | Output::StoreWatched(_) => ("izar", None, 0),
        Output::Resolve(epoch) => ("resolve", None, epoch.0),
        Output::Fetch { duty, .. } => ("fetch", Some(*duty), 0),
        Output::PollCheckpoints { source, .. } => ("survey", None, source.0.into()),
        Output::RankBeaconNodes(ranking) => ("rank", None, ranking.preferred.len() as u64),
        Output::FollowHead { head, .. } => ("follow head", None, first(&head.root.0)),
        Output::Register(epoch) => ("register", None, epoch.0),
        Output::Subscribe(aggregators) => ("subscribe", None, aggregators.len() as u64),
        Output::CheckBlock { duty, .. } => ("check block", Some(*duty), 0),
        Output::Publish { duty, assignments, .. } => ("publish", Some(*duty), assignments.len() as u64),
        Output::Send { duty, draft, .. } => {
            let value = draft.value.map_or(0, |value| first(&value.0));
            ("send", Some(*duty), value ^ draft.round.number() << 4 ^ draft.kind as u64)
        }
        Output::SendPartials { set, .. } => ("send partials", Some(set.duty), set.partials.len() as u64),
        Output::SendMessage { message, .. } => (name_of_message(message), message.duty(), 0),
        Output::Respond { request, .. } => ("answer", None, request.0),
        Output::Consult { duty, value, .. } => ("consult", Some(*duty), first(&value.0)),
        Output::Permit { duty, request } => ("permit", Some(*duty), request.items.len() as u64),
        Output::Verify { job, .. } => ("verify", None, job.0),
        Output::Combine { job, .. } => ("combine", None, job.0),
        Output::WatermarkQuery { to, .. } => ("query watermarks", None, u64::from(to.0)),
        Output::WatermarkReply { reply, .. } => {
            ("reply watermarks", None, u64::from(reply.duplicate.is_some()))
        }
        Output::FastForward(floors) => ("fast forward", None, floors.len() as u64),
        Output::StoreWatermarks(memory) => ("store watermarks", None, memory.seen.len() as u64),
        Output::CheckLiveness(epoch) => ("check liveness", None, epoch.0),
        Output::SearchBlocks(search) => ("search blocks", None, search.since.0),
        Output::VerifySighting { evidence, .. } => ("verify sighting", None, evidence.slot.0),
        Output::StoreUnchecked(validators) => ("store unchecked", None, validators.len() as u64),
        Output::ExchangePriorities { slot, .. } => ("exchange priorities", None, slot.0),
        Output::AnnounceHead(_) => ("announce head", None, 0),
        Output::MeasureClocks => ("measure clocks", None, 0),
        Output::TakeUpWallTime { ahead_ns } => ("take up wall time", None, *ahead_ns as u64),
        Output::Restart => ("restart", None, 0),
        Output::StoreBrake(record) => ("store brake", None, record.open().count() as u64),
        Output::StoreSelections { from, set } => ("store selections", Some(set.duty), u64::from(from.0)),
        Output::DeleteMarker(marker) => ("delete marker", None, *marker as u64),
        Output::Event(_) => ("notice", None, 0),
    }
}

fn name_of_message(message: &PeerMessage) -> &'static str {
    match message {
        PeerMessage::Status(_) => "status",
        PeerMessage::Keeper { .. } => "keeper",
        PeerMessage::BeaconNodes(_) => "beacon report",
        PeerMessage::Slashed(_) => "slashings",
        PeerMessage::Evidence(_) => "evidence",
        PeerMessage::Skip { .. } => "skip",
        PeerMessage::ValueRequest { .. } => "value request",
        PeerMessage::Value { .. } => "value",
        PeerMessage::Payload(_) => "payload",
        PeerMessage::BlockRequest { .. } => "block request",
        PeerMessage::WholeBlock(_) => "whole block",
        PeerMessage::SyncHead { .. } => "sync head",
    }
}

fn shown_message(message: &PeerMessage) -> String {
    match message {
        PeerMessage::Keeper { duty, .. } => format!(" of {duty}"),
        PeerMessage::Skip { round, .. } => format!(" for round {round}"),
        PeerMessage::ValueRequest { hash, .. } => format!(" {}", shown_value(Some(hash))),
        PeerMessage::SyncHead { head, .. } => {
            format!(" {:08x} of slot {:?}", first(&head.root.0[..4]), head.slot)
        }
        PeerMessage::Status(_)
        | PeerMessage::BeaconNodes(_)
        | PeerMessage::Slashed(_)
        | PeerMessage::Evidence(_)
        | PeerMessage::Value { .. }
        | PeerMessage::BlockRequest { .. }
        | PeerMessage::WholeBlock(_)
        | PeerMessage::Payload(_) => String::new(),
    }
}

fn of_message(message: &Message) -> u64 {
    let value = message.value.map_or(0, |value| first(&value.0));
    value ^ message.round.number() << 16 ^ u64::from(message.source.0) << 8 ^ message.kind as u64
}

fn first(bytes: &[u8]) -> u64 {
    bytes.iter().take(8).fold(0, |word, byte| word << 8 | u64::from(*byte))
}

fn shown_input(input: &Input) -> String {
    match input {
        Input::Consensus { message, .. } => {
            let Message { kind, source, round, value, .. } = &message.message;
            format!(" {kind:?} of {source} in round {round} {}", shown_value(value.as_ref()))
        }
        Input::Partials { from, set } => format!(" of {} validators from {from}", set.partials.len()),
        Input::Message { from, message } => format!("{} from {from}", shown_message(message)),
        Input::Fetched { value, info, .. } => {
            format!(" {} from beacon node {}", shown_value(Some(&value.hash)), info.source.0)
        }
        Input::Head { source, .. }
        | Input::SyncStatus { source, .. }
        | Input::CheckpointsPolled { source, .. }
        | Input::FetchFailed { source: Some(source), .. } => format!(" from beacon node {}", source.0),
        Input::Connected(peer) | Input::Disconnected(peer) => format!(" {peer}"),
        Input::Consulted { refused, .. } => format!(", {} refused", refused.len()),
        Input::Permitted { permit, .. } => match permit {
            Ok(permit) => format!(", {} granted", permit.granted().len()),
            Err(rejection) => format!(", nothing: {rejection}"),
        },
        Input::Query { query, .. } => format!(" {}", name_of(&format!("{query:?}"))),
        Input::Submit { submission, .. } => format!(" {}", name_of(&format!("{submission:?}"))),
        _ => String::new(),
    }
}

fn shown_output(output: &Output) -> String {
    match output {
        Output::Send { to, draft, .. } => {
            format!(
                " {:?} in round {} {} to {to:?}",
                draft.kind,
                draft.round,
                shown_value(draft.value.as_ref())
            )
        }
        Output::SendPartials { to, set } => format!(" of {} validators to {to:?}", set.partials.len()),
        Output::SendMessage { to, message } => format!("{} to {to:?}", shown_message(message)),
        Output::Respond { response, .. } => format!(" {}", name_of(&format!("{response:?}"))),
        Output::Fetch { source: Some(source), .. }
        | Output::PollCheckpoints { source, .. }
        | Output::FollowHead { source, .. } => {
            format!(" of beacon node {}", source.0)
        }
        Output::RankBeaconNodes(ranking) => format!(" {ranking:?}"),
        Output::Event(EngineEvent::BeaconNodes(_)) => " BeaconNodes".to_owned(),
        Output::Event(event) => format!(" {event:?}"),
        _ => String::new(),
    }
}

fn shown_value(value: Option<&qbft::Hash>) -> String {
    value.map(|value| format!("{value:?}").chars().take(8).collect()).unwrap_or_default()
}

fn name_of(long: &str) -> &str {
    let end = long
        .char_indices()
        .find(|(_, character)| "{[ ".contains(*character))
        .map_or(long.len(), |(end, _)| end);
    &long[..end]
}
