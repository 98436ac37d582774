//! Builds the status section on upcoming duties, and on how long the node can restart without missing one.

use eth::{Epoch, Slot, Spec, ValidatorIndex};

use crate::facts::{Age, Facts};
use crate::history::History;
use crate::status::{Outcome, Outlook, Restart, Verdict};

const AHEAD: u64 = 64;
/// The maximum number of upcoming proposals that are described individually.
const NAMED: usize = 3;

impl Restart {
    /// Returns whether the cluster would keep signing while this node restarts. Returns `None` if this node already cannot do its duties,
    /// because it is not ready or has too few working peers.
    pub(crate) fn of(verdict: &Verdict, facts: &Facts) -> Option<Restart> {
        if !verdict.is_working {
            return None;
        }

        // The restarted node signs at once only if its peers have watched it for two epochs.
        let mut peers = facts.nodes.iter().enumerate().filter(|(position, _)| *position != facts.me);
        let resumes_at_once = peers.all(|(_, peer)| peer.age == Age::Settled);

        if verdict.can_spare(facts.me) {
            Some(Restart::Survived)
        } else if verdict.margin.able == verdict.margin.nodes && resumes_at_once {
            Some(Restart::AlwaysStops)
        } else {
            Some(Restart::Stops)
        }
    }
}

impl Outlook {
    /// Builds the status section on upcoming proposals and sync committee duties, and on whether it is safe to restart the node.
    ///
    /// `restart` is `None` while the node is not working. The restart advice is then omitted, because "safe to restart" would suggest that
    /// all is well.
    pub(super) fn of(
        history: &History,
        slot: Slot,
        spec: &Spec,
        restart: Option<Restart>,
        is_idle: bool,
    ) -> Outlook {
        let planned = history.planned.values().flat_map(|planned| planned.proposals.iter().copied());
        let is_ahead = |at: Slot| at > slot && spec.check_known(spec.epoch_of(at)).is_ok();
        let mut proposals: Vec<_> = planned.filter(|(at, _)| is_ahead(*at)).collect();
        proposals.sort_unstable();
        let time = |slots: u64| cluster::words::duration(slots * spec.slot_duration_ms / 1000);
        let proposal = |(at, validator): &(Slot, ValidatorIndex)| {
            format!("Validator {validator} will propose in slot {at}, within {}", time(at.0 - slot.0))
        };
        let mut lines: Vec<String> = proposals.iter().take(NAMED).map(proposal).collect();
        match proposals.len() {
            0 => lines.push("No upcoming proposals".to_owned()),
            all if all > NAMED => lines.push(format!("{all} upcoming proposals in total")),
            _ => {}
        }
        let epoch = spec.epoch_of(slot);
        let sync_members = sync_members_in(history, epoch);
        match (sync_members, sync_members_in(history, Epoch(epoch.0 + 1))) {
            (0, 0) => {}
            (0, next) => lines.push(format!("Validators in the sync committee from the next epoch: {next}")),
            (now, _) => lines.push(format!("Validators in the sync committee: {now}")),
        }
        let quiet_slots = if restart == Some(Restart::Stops) { 0 } else { quiet_slots(history, slot, spec) };
        lines.extend(restart.map(|restart| match (restart, quiet_slots) {
            _ if is_idle => "Safe to restart: no validator has duties".to_owned(),
            (Restart::Stops, _) => "Do not restart: the cluster would stop".to_owned(),
            (Restart::AlwaysStops, 0) => {
                "Restarting stops this cluster, so a duty may be missed if you restart now".to_owned()
            }
            (Restart::AlwaysStops, slots) => {
                format!("Restarting stops this cluster, but no duty is due for {}", time(slots))
            }
            (Restart::Survived, 0) => "Restarting now may miss a duty".to_owned(),
            (Restart::Survived, slots) => format!("Safe to restart for the next {}", time(slots)),
        }));

        let attesting = history.planned.values().flat_map(|planned| &planned.attesting);
        let attestation = attesting.filter(|at| is_ahead(**at)).min().copied();
        Outlook { proposals, sync_members, quiet_slots, attestation, restart, is_idle, lines }
    }
}

fn sync_members_in(history: &History, epoch: Epoch) -> usize {
    history.planned.get(&epoch).map_or(0, |planned| planned.sync_members)
}

fn quiet_slots(history: &History, now: Slot, spec: &Spec) -> u64 {
    if history
        .duties
        .iter()
        .any(|(duty, steps)| duty.slot <= now && steps.outcome(duty.slot, now) == Outcome::Open)
    {
        return 0;
    }
    let is_quiet = |slot: &Slot| {
        let Some(planned) = history.planned.get(&spec.epoch_of(*slot)) else { return false };
        planned.unknown.is_empty()
            && planned.sync_members == 0
            // A sync committee first signs in the slot before its period.
            && sync_members_in(history, spec.epoch_of(Slot(slot.0 + 1))) == 0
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
    use duty::{Duty, DutyKind, EngineEvent, EpochDuties, Input, PayloadMember, Time};
    use eth::{Fork, Genesis, Preset, PublicKeyBytes, Root, Version};

    use super::*;

    #[test]
    fn a_restart_is_free_only_while_no_duty_is_due_under_way_or_unknown() {
        let genesis = Genesis {
            genesis_time: 0,
            genesis_validators_root: Root::ZERO,
            genesis_fork_version: Version([1; 4]),
        };
        let (spec, history) = (
            Spec::local(Preset::Mainnet, genesis, 12_000, Fork::Gloas),
            std::cell::RefCell::new(History::default()),
        );
        let key = GroupKey(PublicKeyBytes([7; 48]));
        let report = |payload_committee, unknown: DutyKind| {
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
            history.borrow_mut().happened(&Input::Resolved(duties), Time(0), &spec);
        };
        let at = |slot| Outlook::of(&history.borrow(), Slot(slot), &spec, Some(Restart::Survived), false);
        report(vec![PayloadMember { slot: Slot(20), key, validator: ValidatorIndex(1) }], DutyKind::Proposer);
        assert_eq!(at(5).quiet_slots, 0, "a proposal may be due");
        report(Vec::new(), DutyKind::PayloadAttestation);
        assert_eq!([5, 19, 20, 21].map(|slot| at(slot).quiet_slots), [14, 0, 0, 10]);
        assert_eq!(at(5).lines[1], "Safe to restart for the next 2 minutes", "168 seconds are not 3 minutes");
        assert_eq!(
            Outlook::of(&history.borrow(), Slot(5), &spec, None, false).lines,
            ["No upcoming proposals"]
        );
        let idle = Outlook::of(&history.borrow(), Slot(5), &spec, Some(Restart::Survived), true);
        assert_eq!(idle.lines[1], "Safe to restart: no validator has duties");
        let needed = Outlook::of(&history.borrow(), Slot(5), &spec, Some(Restart::Stops), false);
        assert_eq!((needed.quiet_slots, &*needed.lines[1]), (0, "Do not restart: the cluster would stop"));
        let duty = Duty::new(Slot(4), DutyKind::Attester);
        history.borrow_mut().note_event(
            &EngineEvent::Expected { duty, key },
            qbft::PeerIndex(0),
            Time(0),
            &spec,
        );
        assert_eq!(at(5).quiet_slots, 0, "the vote of the slot before is not published yet");
    }
}
