//! What comes next, and for how long a restart costs nothing.

use eth::{Epoch, Slot, Spec, ValidatorIndex};
use serde::Serialize;

use crate::history::{Known, Outcome};
use crate::verdict::Restart;

/// Slots that are searched for the next duty.
const AHEAD: u64 = 64;
/// Proposals that are put into words.
const NAMED: usize = 3;

#[derive(Serialize)]
pub(super) struct Outlook {
    proposals: Vec<(Slot, ValidatorIndex)>,
    sync_members: usize,
    /// Full slots without a duty from the next slot on, if none is under way: as long as a restart costs nothing.
    quiet_slots: u64,
    /// All this in sentences, for the page and the terminal.
    lines: Vec<String>,
}

impl Outlook {
    /// While no duty succeeds, nothing is said of a restart: that it costs nothing would read like good news.
    pub(super) fn of(known: &Known, slot: Slot, spec: &Spec, restart: Option<Restart>) -> Outlook {
        let planned = known.planned.values().flat_map(|planned| planned.proposals.iter().copied());
        let mut proposals: Vec<_> = planned.filter(|(at, _)| *at > slot).collect();
        proposals.sort_unstable();
        let time = |slots: u64| cluster::words::duration(slots * spec.slot_duration_ms / 1000);
        let proposal = |(at, validator): &(Slot, ValidatorIndex)| {
            format!("Validator {validator} proposes in slot {at}, within {}", time(at.0 - slot.0))
        };
        let mut lines: Vec<String> = proposals.iter().take(NAMED).map(proposal).collect();
        match proposals.len() {
            0 => lines.push("No proposal is known".to_owned()),
            all if all > NAMED => lines.push(format!("{all} proposals are known in all")),
            _ => {}
        }
        let epoch = spec.epoch_of(slot);
        let sync_members = sync_members_in(known, epoch);
        match (sync_members, sync_members_in(known, Epoch(epoch.0 + 1))) {
            (0, 0) => {}
            (0, next) => {
                lines.push(format!("Validators in the sync committee from the next epoch on: {next}"))
            }
            (now, _) => lines.push(format!("Validators in the sync committee: {now}")),
        }
        let quiet_slots = if restart == Some(Restart::Stops) { 0 } else { quiet_slots(known, slot, spec) };
        lines.extend(restart.map(|restart| match (restart, quiet_slots) {
            (Restart::Stops, _) => "Do not restart: the cluster would stop".to_owned(),
            (Restart::AlwaysStops, 0) => "A restart stops this cluster, and now may cost a duty".to_owned(),
            (Restart::AlwaysStops, slots) => {
                format!("A restart stops this cluster, but no duty is due for {}", time(slots))
            }
            (Restart::Survived, 0) => "A restart now may cost a duty".to_owned(),
            (Restart::Survived, slots) => format!("A restart now costs nothing for {}", time(slots)),
        }));
        Outlook { proposals, sync_members, quiet_slots, lines }
    }
}

fn sync_members_in(known: &Known, epoch: Epoch) -> usize {
    known.planned.get(&epoch).map_or(0, |planned| planned.sync_members)
}

fn quiet_slots(known: &Known, now: Slot, spec: &Spec) -> u64 {
    if known
        .duties
        .iter()
        .any(|(duty, steps)| duty.slot <= now && steps.outcome(duty.slot, now) == Outcome::Open)
    {
        return 0;
    }
    let is_quiet = |slot: &Slot| {
        let Some(planned) = known.planned.get(&spec.epoch_of(*slot)) else { return false };
        planned.unknown.is_empty()
            && planned.sync_members == 0
            // A sync committee first signs in the slot before its period.
            && sync_members_in(known, spec.epoch_of(Slot(slot.0 + 1))) == 0
            && !planned.proposals.iter().any(|(at, _)| at == slot)
            && !planned.attesting.contains(slot)
            && !planned.payload_votes.contains(slot)
    };
    // The current slot has to be quiet too, but little may be left of it.
    ((now.0..=now.0 + AHEAD).map(Slot).take_while(is_quiet).count() as u64).saturating_sub(1)
}

#[cfg(test)]
mod tests {
    use cluster::GroupKey;
    use duty::{Duty, DutyKind, EpochDuties, Input, Notice, PayloadMember, Time};
    use eth::{Fork, Genesis, Preset, PublicKeyBytes, Root, Version};

    use super::*;
    use crate::history::History;

    #[test]
    fn a_restart_is_free_only_while_no_duty_is_due_under_way_or_unknown() {
        let genesis = Genesis {
            genesis_time: 0,
            genesis_validators_root: Root::ZERO,
            genesis_fork_version: Version([1; 4]),
        };
        let (spec, history) =
            (Spec::local(Preset::Mainnet, genesis, 12_000, Fork::Gloas), History::default());
        let key = GroupKey(PublicKeyBytes([7; 48]));
        let tell = |payload_committee, unknown: DutyKind| {
            let duties = EpochDuties {
                epoch: Epoch(0),
                attester_dependent_root: Root::ZERO,
                attesters: Vec::new(),
                proposer_dependent_root: Root::ZERO,
                proposers: Vec::new(),
                sync_members: Vec::new(),
                payload_committee,
                validators: [].into(),
                unknown: [unknown].into(),
            };
            history.happened(&Input::Resolved(duties), Time(0), &spec);
        };
        let at = |slot| Outlook::of(&history.known(), Slot(slot), &spec, Some(Restart::Survived));
        tell(vec![PayloadMember { slot: Slot(20), key, validator: ValidatorIndex(1) }], DutyKind::Proposer);
        assert_eq!(at(5).quiet_slots, 0, "a proposal may be due");
        tell(Vec::new(), DutyKind::PayloadAttestation);
        assert_eq!([5, 19, 20, 21].map(|slot| at(slot).quiet_slots), [14, 0, 0, 10]);
        assert_eq!(
            at(5).lines[1],
            "A restart now costs nothing for 2 minutes",
            "168 seconds are not 3 minutes"
        );
        assert_eq!(Outlook::of(&history.known(), Slot(5), &spec, None).lines, ["No proposal is known"]);
        let needed = Outlook::of(&history.known(), Slot(5), &spec, Some(Restart::Stops));
        assert_eq!((needed.quiet_slots, &*needed.lines[1]), (0, "Do not restart: the cluster would stop"));
        let duty = Duty::new(Slot(4), DutyKind::Attester);
        history.noticed(&Notice::Expected { duty, key }, qbft::PeerIndex(0), Time(0), &spec);
        assert_eq!(at(5).quiet_slots, 0, "the vote of the slot before is not published yet");
    }
}
