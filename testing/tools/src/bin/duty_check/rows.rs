//! The rows of the report: what was expected of a cluster, and what the chain shows.

use std::collections::BTreeSet;
use std::fmt;
use std::ops::{Range, RangeInclusive};

use devnet::inclusion::{ExpectedDuty, Inclusion};
use eth::{Address, Slot, ValidatorIndex};

use crate::exchanges::{Accepted, Place};

/// `SYNC_COMMITTEE_SUBNET_COUNT`.
const SUBCOMMITTEES: usize = 4;
/// Missing duties that are named.
const NAMED: usize = 16;

pub(crate) struct Cluster {
    pub(crate) validators: RangeInclusive<u64>,
    pub(crate) fee_recipient: Address,
    pub(crate) leaving: Vec<ValidatorIndex>,
    pub(crate) slots: Range<u64>,
}

pub(crate) struct Row {
    name: &'static str,
    expected: usize,
    missing: usize,
    /// The first missing duties.
    named: String,
}

/// A duty, and whether it was done.
type Duty = (Place, bool);

impl Cluster {
    pub(crate) fn rows(&self, inclusion: &Inclusion, accepted: &Accepted) -> Vec<Row> {
        let attesters = self.duties(|slot| inclusion.attesters(slot).collect());
        let proposers = self.duties(|slot| inclusion.proposer(slot).into_iter().collect());
        let signatures = self.duties(|slot| inclusion.sync_signatures(slot).collect());
        let own_attesters = self.own(&attesters);
        let own_committees: BTreeSet<(u64, u64)> =
            own_attesters.iter().map(|((slot, committee, _), _)| (*slot, *committee)).collect();
        let of_own_committees =
            |((slot, committee, _), _): &Duty| own_committees.contains(&(*slot, *committee));
        let aggregates = own_attesters.iter().map(|(duty, _)| (*duty, accepted.aggregates.contains(duty)));
        let contributions = self.contributions(inclusion).into_iter();
        let contributions = contributions.map(|duty| (duty, accepted.contributions.contains(&duty)));
        let own_proposers = self.own(&proposers).into_iter();
        let blocks = own_proposers.map(|((slot, _, proposer), is_included)| ((slot, proposer), is_included));
        let pays_cluster = |slot: u64| {
            let block = inclusion.block(Slot(slot));
            block.is_some_and(|block| block.fee_recipient() == self.fee_recipient)
        };
        let paid = blocks.clone().map(|(block, is_included)| (block, is_included && pays_cluster(block.0)));
        let mut rows = vec![
            row("attestations", own_attesters.iter().copied()),
            row("aggregates", aggregates),
            row("votes of their committees", attesters.iter().copied().filter(of_own_committees)),
            row("blocks", blocks),
            row("fee recipients", paid),
            row("sync committee bits", self.own(&signatures).into_iter()),
            row("sync committee bits, all", signatures.into_iter()),
            row("contributions", contributions),
        ];
        rows.extend(self.payload_rows(inclusion, accepted));
        if !self.leaving.is_empty() {
            let exits = self.leaving.iter().map(|validator| ((validator.0,), inclusion.has_exit(*validator)));
            rows.push(row("exits", exits));
        }
        rows
    }

    /// The duties that Gloas brings, if it is there.
    fn payload_rows(&self, inclusion: &Inclusion, accepted: &Accepted) -> Vec<Row> {
        let has_bid = |slot: &u64| inclusion.block(Slot(*slot)).is_some_and(|block| block.bid().is_some());
        let slots: Vec<u64> = self.slots.clone().filter(has_bid).collect();
        if slots.is_empty() {
            return Vec::new();
        }
        let is_own = |validator: &ValidatorIndex| self.validators.contains(&validator.0);
        let proposer = |slot: &u64| {
            let proposer = inclusion.proposer(Slot(*slot))?.validator;
            is_own(&proposer).then_some((*slot, 0, proposer.0))
        };
        let blocks: Vec<Place> = slots.iter().filter_map(proposer).collect();
        let payloads =
            blocks.iter().filter_map(|block| Some((*block, inclusion.has_payload(Slot(block.0))?)));
        let preferences = blocks.iter().map(|block| (*block, accepted.preferences.contains(block)));
        let members = slots.iter().flat_map(|slot| {
            let members = inclusion.payload_committee(Slot(*slot)).filter(is_own);
            members.map(|member| (*slot, 0, member.0))
        });
        let votes = members.map(|vote: Place| (vote, accepted.payload_votes.contains(&vote)));
        // The next block includes the payload attestations, if it is of the next slot. A member with several positions attests for
        // one of them.
        let on_chain = slots.iter().filter_map(|slot| Some((*slot, inclusion.block(Slot(slot + 1))?)));
        let on_chain = on_chain.flat_map(|(slot, next)| {
            let votes = next.payload_votes().into_iter().filter(|voted| *voted).count();
            let members = inclusion.payload_committee(Slot(slot)).count();
            (0..members).map(move |member| ((slot, member), member < votes))
        });
        vec![
            row("payloads", payloads),
            row("proposer preferences", preferences),
            row("payload votes", votes),
            row("payload votes, all", on_chain),
        ]
    }

    /// Attestations on chain of committees without a validator of the cluster. If only the cluster aggregates, there are none.
    pub(crate) fn aggregated_by_others(&self, inclusion: &Inclusion) -> BTreeSet<Place> {
        let attesters = self.duties(|slot| inclusion.attesters(slot).collect());
        let own = self.own(&attesters).into_iter();
        let own_committees: BTreeSet<(u64, u64)> =
            own.map(|((slot, committee, _), _)| (slot, committee)).collect();
        let votes = attesters.into_iter().filter(|(_, is_included)| *is_included).map(|(vote, _)| vote);
        votes.filter(|(slot, committee, _)| !own_committees.contains(&(*slot, *committee))).collect()
    }

    fn duties(&self, of_slot: impl Fn(Slot) -> Vec<ExpectedDuty>) -> Vec<Duty> {
        let of_slot = |slot| {
            let duties = of_slot(Slot(slot)).into_iter();
            duties.map(move |duty| ((slot, duty.position, duty.validator.0), duty.is_included))
        };
        self.slots.clone().flat_map(of_slot).collect()
    }

    fn own(&self, duties: &[Duty]) -> Vec<Duty> {
        duties.iter().copied().filter(|((.., validator), _)| self.validators.contains(validator)).collect()
    }

    fn contributions(&self, inclusion: &Inclusion) -> BTreeSet<Place> {
        let mut due = BTreeSet::new();
        for slot in self.slots.clone() {
            // The next block includes what is signed in a slot, so its committee signs.
            let committee = inclusion.sync_committee(Slot(slot + 1));
            let size = (committee.len() / SUBCOMMITTEES).max(1);
            let members = committee.iter().enumerate().map(|(position, member)| (position / size, member.0));
            let own = members.filter(|(_, member)| self.validators.contains(member));
            due.extend(own.map(|(subcommittee, member)| (slot, subcommittee as u64, member)));
        }
        due
    }
}

fn row<D: Ord + fmt::Debug>(name: &'static str, duties: impl Iterator<Item = (D, bool)>) -> Row {
    let (mut expected, mut missing) = (0, BTreeSet::new());
    for (duty, is_done) in duties {
        expected += 1;
        if !is_done {
            missing.insert(duty);
        }
    }
    Row { name, expected, missing: missing.len(), named: first(&missing) }
}

pub(crate) fn first<D: fmt::Debug>(duties: &BTreeSet<D>) -> String {
    format!("{:?}", duties.iter().take(NAMED).collect::<Vec<_>>())
}

impl Row {
    /// The missing duties. Where none was expected, the run shows nothing, which is wrong, too.
    pub(crate) fn wrong(&self) -> usize {
        if self.expected == 0 { 1 } else { self.missing }
    }

    /// Names the first missing duties.
    pub(crate) fn detail(&self) -> Option<String> {
        (self.missing > 0).then(|| format!("missing {}: {}", self.name, self.named))
    }
}

impl fmt::Display for Row {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Row { name, expected, missing, .. } = self;
        write!(f, "{name:26} {expected:9} {:9} {missing:9}", expected - missing)
    }
}
