//! Counts which inputs, outputs, events, rejections and reasons the honest nodes of a world reach.
//!
//! The lists of cases are derived from the types (`coverage/kinds.rs`), so a new reason, rejection or event is always included.

mod expected;
mod kinds;

use duty::{ClientResponse, Duty, DutyReport, EngineEvent, Input, Output, Reason, To};
use qbft::{Draft, Kind, Round};

pub use self::expected::{ENOUGH_WORLDS, Expected, differences, expected};
pub use self::kinds::{EventKind, FaultKind, InputKind, MessageKind, OutputKind, RejectionKind, ValueKind};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Case {
    Input(InputKind),
    Output(OutputKind),
    Event(EventKind),
    Message(MessageKind),
    Fault(FaultKind),
    /// The ledger objected to a proposed value for this reason.
    Objection(RejectionKind),
    /// The ledger refused a decided value for this reason.
    Rejection(RejectionKind),
    Value(ValueKind, Reason),
    Request(Reason),
    Submission(Reason),
    Missed(Reason),
}

impl Case {
    pub fn all() -> impl Iterator<Item = Case> {
        fn each<T: Copy>(kinds: &'static [T], case: fn(T) -> Case) -> impl Iterator<Item = Case> {
            kinds.iter().copied().map(case)
        }
        let values = ValueKind::ALL
            .iter()
            .flat_map(|kind| Reason::ALL.into_iter().map(move |reason| Case::Value(*kind, reason)));
        each(InputKind::ALL, Case::Input)
            .chain(each(OutputKind::ALL, Case::Output))
            .chain(each(EventKind::ALL, Case::Event))
            .chain(each(MessageKind::ALL, Case::Message))
            .chain(each(FaultKind::ALL, Case::Fault))
            .chain(each(RejectionKind::ALL, Case::Objection))
            .chain(each(RejectionKind::ALL, Case::Rejection))
            .chain(values)
            .chain(each(&Reason::ALL, Case::Request))
            .chain(each(&Reason::ALL, Case::Submission))
            .chain(each(&Reason::ALL, Case::Missed))
    }

    pub const fn about(self) -> &'static str {
        match self {
            Case::Input(_) => "inputs of engines",
            Case::Output(_) => "outputs of engines",
            Case::Event(_) => "notices of engines",
            Case::Message(_) => "consensus messages of engines",
            Case::Fault(_) => "faults of peers",
            Case::Objection(_) => "objections of ledgers to proposed values",
            Case::Rejection(_) => "refusals of ledgers",
            Case::Value(ValueKind::Attestation, _) => "refusals of attestation data",
            Case::Value(ValueKind::Block, _) => "refusals of blocks",
            Case::Value(ValueKind::Aggregate, _) => "refusals of aggregates",
            Case::Value(ValueKind::Contribution, _) => "refusals of contributions",
            Case::Value(ValueKind::Priorities, _) => "refusals of common priorities",
            Case::Value(ValueKind::PayloadVote, _) => "refusals of votes on payloads",
            Case::Request(_) => "refusals of clients' requests",
            Case::Submission(_) => "refusals of clients' submissions",
            Case::Missed(_) => "reasons of missed duties",
        }
    }

    pub fn name(self) -> String {
        match self {
            Case::Input(kind) => format!("{kind:?}"),
            Case::Output(kind) => format!("{kind:?}"),
            Case::Event(kind) => format!("{kind:?}"),
            Case::Message(kind) => format!("{kind:?}"),
            Case::Fault(kind) => format!("{kind:?}"),
            Case::Objection(kind) | Case::Rejection(kind) => format!("{kind:?}"),
            Case::Value(_, reason)
            | Case::Request(reason)
            | Case::Submission(reason)
            | Case::Missed(reason) => {
                format!("{reason:?}")
            }
        }
    }

    const fn place(self) -> usize {
        const OUTPUT: usize = InputKind::ALL.len();
        const EVENT: usize = OUTPUT + OutputKind::ALL.len();
        const MESSAGE: usize = EVENT + EventKind::ALL.len();
        const FAULT: usize = MESSAGE + MessageKind::ALL.len();
        const OBJECTION: usize = FAULT + FaultKind::ALL.len();
        const REJECTION: usize = OBJECTION + RejectionKind::ALL.len();
        const VALUE: usize = REJECTION + RejectionKind::ALL.len();
        const REQUEST: usize = VALUE + ValueKind::ALL.len() * Reason::ALL.len();
        const SUBMISSION: usize = REQUEST + Reason::ALL.len();
        const MISSED: usize = SUBMISSION + Reason::ALL.len();
        match self {
            Case::Input(kind) => kind as usize,
            Case::Output(kind) => OUTPUT + kind as usize,
            Case::Event(kind) => EVENT + kind as usize,
            Case::Message(kind) => MESSAGE + kind as usize,
            Case::Fault(kind) => FAULT + kind as usize,
            Case::Objection(kind) => OBJECTION + kind as usize,
            Case::Rejection(kind) => REJECTION + kind as usize,
            Case::Value(kind, reason) => VALUE + kind as usize * Reason::ALL.len() + reason as usize,
            Case::Request(reason) => REQUEST + reason as usize,
            Case::Submission(reason) => SUBMISSION + reason as usize,
            Case::Missed(reason) => MISSED + reason as usize,
        }
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WorldCoverage {
    /// By the position of the case. The list is as long as needed.
    times: Vec<u64>,
    /// The last round that timed out. A node that changes rounds without a timeout follows others.
    ended: Option<(Duty, Round)>,
}

impl WorldCoverage {
    pub fn times(&self, case: Case) -> u64 {
        self.times.get(case.place()).copied().unwrap_or_default()
    }

    fn count(&mut self, case: Case) {
        let place = case.place();
        if place >= self.times.len() {
            self.times.resize(place + 1, 0);
        }
        self.times[place] += 1;
    }

    pub(crate) fn input(&mut self, input: &Input) {
        self.count(Case::Input(input.into()));
        if let Input::Consulted { refused, .. } = input {
            refused.iter().for_each(|(_, rejection)| self.count(Case::Objection(rejection.into())));
        }
    }

    pub(crate) fn output(&mut self, output: &Output) {
        self.count(Case::Output(output.into()));
        match output {
            Output::Send { to, duty, draft, .. } => self.sent(*to, *duty, draft),
            Output::Respond { response: ClientResponse::Refused(reason), .. } => {
                self.count(Case::Request(*reason))
            }
            Output::Respond { response: ClientResponse::Received(items), .. } => {
                items
                    .iter()
                    .filter_map(|item| item.err())
                    .for_each(|reason| self.count(Case::Submission(reason)));
            }
            Output::Event(event) => self.event(event),
            _ => {}
        }
    }

    fn event(&mut self, event: &EngineEvent) {
        self.count(Case::Event(event.into()));
        match event {
            EngineEvent::RoundTimeout { duty, round, .. } => self.ended = Some((*duty, round.next())),
            EngineEvent::Fault { why, .. } => self.count(Case::Fault(why.into())),
            EngineEvent::SigningRefused { rejection, .. } => self.count(Case::Rejection(rejection.into())),
            EngineEvent::Over(DutyReport { missed: Some(reason), .. }) => self.count(Case::Missed(*reason)),
            EngineEvent::ValueRefused { duty, reason, .. } => {
                ValueKind::on(duty.kind).into_iter().for_each(|kind| self.count(Case::Value(kind, *reason)));
            }
            _ => {}
        }
    }

    fn sent(&mut self, to: To, duty: Duty, draft: &Draft) {
        let Draft { kind, round, justification, prepared_value, .. } = draft;
        let is_prepared =
            prepared_value.is_some() || justification.iter().any(|entry| entry.kind == Kind::Prepare);
        let follows = self.ended != Some((duty, *round));
        self.count(Case::Message((&(*kind, to, *round > Round::FIRST, is_prepared, follows)).into()));
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Coverage {
    worlds: u64,
    /// In how many worlds, by the position of the case.
    reached: Vec<u64>,
}

impl Coverage {
    pub fn add(&mut self, world: &WorldCoverage) {
        self.worlds += 1;
        if self.reached.len() < world.times.len() {
            self.reached.resize(world.times.len(), 0);
        }
        let both = self.reached.iter_mut().zip(&world.times);
        both.for_each(|(worlds, times)| *worlds += u64::from(*times > 0));
    }

    pub fn worlds(&self) -> u64 {
        self.worlds
    }

    pub fn of(&self, case: Case) -> u64 {
        self.reached.get(case.place()).copied().unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_case_has_its_own_position() {
        assert!(Case::all().enumerate().all(|(place, case)| case.place() == place));
    }

    #[test]
    fn worlds_add_up() {
        let (often, never) = (Case::Missed(Reason::Expired), Case::Missed(Reason::RunTwice));
        let mut world = WorldCoverage::default();
        (0..3).for_each(|_| world.count(often));
        let mut coverage = Coverage::default();
        coverage.add(&world);
        coverage.add(&WorldCoverage::default());
        coverage.add(&world);
        assert_eq!((coverage.worlds(), coverage.of(often), coverage.of(never)), (3, 2, 0));
    }
}
