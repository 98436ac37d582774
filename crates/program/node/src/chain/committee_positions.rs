//! Finds the cluster's validators in a block's attestations without requesting the committees, which take 300 kB a slot on mainnet.
//!
//! An attester duty gives the validator's position in its committee. An aggregate lists several committees in a row, so the lengths of the
//! others are needed too. The specification's `compute_committee` derives all lengths from the number of active validators, and the lengths
//! of the cluster's own committees leave only a few possible numbers.

use std::collections::BTreeMap;

use beacon::api::block::{Attestation, Block};
use duty::IncludedAttestation;
use eth::{AttesterDuty, CommitteeIndex, Epoch, Root, Slot, Spec, ValidatorIndex};

const MAX_COMMITTEES_PER_SLOT: u64 = 64;

/// The committee length with 2^28 active validators, which no chain reaches. It keeps the arithmetic from overflowing.
const MAX_COMMITTEE_LENGTH: u64 = 1 << 17;

/// With more possible numbers of active validators, trying them all costs more than the request.
const MAX_CANDIDATES: usize = 256;

/// Returns the block's attestations for `slot` in which `own_voters` finds a validator. `None` if it cannot tell for one of them.
pub(super) fn attestations_with_voters(
    block: &Block,
    slot: Slot,
    own_voters: impl Fn(&Attestation) -> Option<Vec<ValidatorIndex>>,
) -> Option<Vec<IncludedAttestation>> {
    let mut found = Vec::new();
    for aggregate in block.attestations().iter().filter(|aggregate| aggregate.slot() == slot) {
        let validators = own_voters(aggregate)?;
        if !validators.is_empty() {
            found.push(IncludedAttestation { included_in: block.slot(), data: aggregate.data(), validators });
        }
    }
    Some(found)
}

pub(super) struct CommitteePositions {
    pub(super) dependent_root: Root,
    first_slot: Slot,
    committees_per_slot: u64,
    committees_per_epoch: u64,
    /// The numbers of active validators that fit all duties.
    candidates: Vec<u64>,
    members: BTreeMap<Slot, Vec<Member>>,
}

struct Member {
    validator: ValidatorIndex,
    committee: CommitteeIndex,
    position: u64,
}

impl CommitteePositions {
    /// Returns `None` if the duties contradict each other, or leave too much open.
    pub(super) fn of(
        epoch: Epoch,
        dependent_root: Root,
        duties: &[AttesterDuty],
        spec: &Spec,
    ) -> Option<CommitteePositions> {
        let &AttesterDuty { committees_at_slot, committee_length, .. } = duties.first()?;
        let is_possible = |duty: &AttesterDuty| {
            spec.epoch_of(duty.slot) == epoch
                && duty.committees_at_slot == committees_at_slot
                && duty.committee_index.0 < committees_at_slot
                && duty.validator_committee_index < duty.committee_length
        };
        let is_in_range =
            committees_at_slot <= MAX_COMMITTEES_PER_SLOT && committee_length <= MAX_COMMITTEE_LENGTH;
        if !is_in_range || !duties.iter().all(is_possible) {
            return None;
        }

        let committees_per_epoch = committees_at_slot * spec.slots_per_epoch;
        let mut positions = CommitteePositions {
            dependent_root,
            first_slot: spec.first_slot(epoch),
            committees_per_slot: committees_at_slot,
            committees_per_epoch,
            candidates: Vec::new(),
            members: BTreeMap::new(),
        };

        // The lengths of an epoch's committees differ by at most one.
        let near =
            (committee_length - 1) * committees_per_epoch..(committee_length + 1) * committees_per_epoch;
        let fits = |active: &u64| {
            duties.iter().all(|duty| {
                positions.length(*active, duty.slot, duty.committee_index) == duty.committee_length
            })
        };
        positions.candidates = near.filter(fits).take(MAX_CANDIDATES + 1).collect();

        for duty in duties {
            positions.members.entry(duty.slot).or_default().push(Member {
                validator: duty.validator_index,
                committee: duty.committee_index,
                position: duty.validator_committee_index,
            });
        }
        (1..=MAX_CANDIDATES).contains(&positions.candidates.len()).then_some(positions)
    }

    /// Returns the block's attestations for `slot` that name any of the cluster's validators. `None` if that takes the committees.
    pub(super) fn own_attestations(&self, block: &Block, slot: Slot) -> Option<Vec<IncludedAttestation>> {
        let members = self.members.get(&slot)?;
        attestations_with_voters(block, slot, |aggregate| self.certain_voters(aggregate, members))
    }

    /// Returns the `members` that have attested, if that is the same for every candidate that fits the aggregate's length.
    fn certain_voters(&self, aggregate: &Attestation, members: &[Member]) -> Option<Vec<ValidatorIndex>> {
        let committees: Vec<CommitteeIndex> = aggregate.committees().collect();
        if committees.last()?.0 >= self.committees_per_slot {
            return None;
        }

        let voters_with = |active: &u64| {
            let mut starts = [None; MAX_COMMITTEES_PER_SLOT as usize];
            let mut end = 0;
            for committee in &committees {
                starts[committee.0 as usize] = Some(end);
                end += self.length(*active, aggregate.slot(), *committee);
            }

            let has_voted = |member: &&Member| {
                starts[member.committee.0 as usize]
                    .is_some_and(|start| aggregate.has_vote(start + member.position))
            };
            (end == aggregate.member_count())
                .then(|| members.iter().filter(has_voted).map(|member| member.validator).collect())
        };

        let mut outcomes = self.candidates.iter().filter_map(voters_with);
        let first: Vec<ValidatorIndex> = outcomes.next()?;
        outcomes.all(|other| other == first).then_some(first)
    }

    fn length(&self, active: u64, slot: Slot, committee: CommitteeIndex) -> u64 {
        let number = (slot.0 - self.first_slot.0) * self.committees_per_slot + committee.0;
        active * (number + 1) / self.committees_per_epoch - active * number / self.committees_per_epoch
    }
}

#[cfg(test)]
mod tests {
    use beacon::api::block::Committee;
    use eth::{Address, AttestationData, Fork, Genesis, Preset, SignatureBytes, Version};
    use serde_json::json;

    use super::*;

    const EPOCH: Epoch = Epoch(3);

    fn spec() -> Spec {
        let genesis = Genesis {
            genesis_time: 0,
            genesis_validators_root: Root::ZERO,
            genesis_fork_version: Version([0; 4]),
        };
        Spec::local(Preset::Mainnet, genesis, 12_000, Fork::Fulu)
    }

    /// The epoch's committees, without shuffling.
    fn committees(active: u64, per_slot: u64) -> Vec<Committee> {
        let count = 32 * per_slot;
        let committee = |number: u64| Committee {
            index: CommitteeIndex(number % per_slot),
            slot: Slot(96 + number / per_slot),
            validators: (active * number / count..active * (number + 1) / count)
                .map(ValidatorIndex)
                .collect(),
        };
        (0..count).map(committee).collect()
    }

    fn random_duties(all: &[Committee], count: usize, random: &mut fastrand::Rng) -> Vec<AttesterDuty> {
        let duty = |_| {
            let committee = &all[random.usize(..all.len())];
            let position = random.usize(..committee.validators.len());
            AttesterDuty {
                slot: committee.slot,
                validator_index: committee.validators[position],
                committee_index: committee.index,
                committee_length: committee.validators.len() as u64,
                committees_at_slot: all.len() as u64 / 32,
                validator_committee_index: position as u64,
                ..AttesterDuty::default()
            }
        };
        let by_validator: BTreeMap<_, _> =
            (0..count).map(duty).map(|duty| (duty.validator_index, duty)).collect();
        by_validator.into_values().collect()
    }

    fn hex(bits: &[bool]) -> String {
        let byte = |bits: &[bool]| bits.iter().rev().fold(0, |byte, bit| byte << 1 | u8::from(*bit));
        bits.chunks(8).fold("0x".to_owned(), |text, bits| text + &format!("{:02x}", byte(bits)))
    }

    fn block(slot: Slot, committees: &[bool], votes: &[bool]) -> Block {
        let aggregate = json!({
            "data": AttestationData { slot, ..AttestationData::default() }, "signature": SignatureBytes::default(),
            "committee_bits": hex(committees), "aggregation_bits": hex(&[votes, &[true]].concat()),
        });
        let body = json!({
            "attestations": [aggregate], "voluntary_exits": [], "sync_aggregate": { "sync_committee_bits": "0x00" },
            "execution_payload": { "fee_recipient": Address::ZERO }, "blob_kzg_commitments": [],
        });
        let message = json!({ "slot": Slot(slot.0 + 1), "proposer_index": "1", "body": body });
        serde_json::from_value(json!({ "message": message })).expect("a block")
    }

    /// Half of the members attest, so a wrong position would soon show.
    #[test]
    fn the_voters_are_those_of_the_real_committees_and_rarely_need_a_request() {
        let mut random = fastrand::Rng::with_seed(1);
        for (own, per_slot, most_requests) in
            [(1, 64, 32), (8, 64, 32), (40, 64, 8), (500, 64, 0), (40, 5, 8), (3, 1, 0)]
        {
            let mut requests = 0;
            for _ in 0..8 {
                let all = committees(random.u64(32 * per_slot * 8..32 * per_slot * 12), per_slot);
                let duties = random_duties(&all, own, &mut random);
                let positions = CommitteePositions::of(EPOCH, Root::ZERO, &duties, &spec());

                for _ in 0..4 {
                    let slot = duties[random.usize(..duties.len())].slot;
                    let included: Vec<bool> =
                        (0..per_slot).map(|index| index == 0 || random.u8(..) < 200).collect();
                    let of_slot = all.iter().filter(|committee| committee.slot == slot);
                    let members =
                        of_slot.zip(&included).filter(|(_, is)| **is).flat_map(|(each, _)| &each.validators);
                    let block = block(slot, &included, &members.map(|_| random.bool()).collect::<Vec<_>>());

                    let Some(found) =
                        positions.as_ref().and_then(|known| known.own_attestations(&block, slot))
                    else {
                        requests += 1;
                        continue;
                    };
                    let mut expected = block.attestations()[0].voters(&all).expect("all are known");
                    expected.retain(|voter| duties.iter().any(|duty| duty.validator_index == *voter));
                    assert_eq!(
                        found.into_iter().flat_map(|each| each.validators).collect::<Vec<_>>(),
                        expected
                    );
                }
            }
            assert!(requests <= most_requests, "{requests} requests with {own} validators");
        }
    }

    #[test]
    fn duties_and_aggregates_that_do_not_fit_the_specification_take_a_request() {
        let all = committees(1_000, 2);
        let duties = random_duties(&all, 100, &mut fastrand::Rng::with_seed(2));
        let positions = |duties: &[AttesterDuty]| CommitteePositions::of(EPOCH, Root::ZERO, duties, &spec());

        let changes: [fn(&mut AttesterDuty); 6] = [
            |duty| duty.committee_length += 2,
            |duty| duty.committee_length = u64::MAX,
            |duty| duty.committees_at_slot = u64::MAX,
            |duty| duty.committee_index = CommitteeIndex(2),
            |duty| duty.validator_committee_index = duty.committee_length,
            |duty| duty.slot = Slot(0),
        ];
        for change in changes {
            let mut changed = duties.clone();
            change(&mut changed[0]);
            assert!(positions(&changed).is_none(), "{:?}", changed[0]);
        }

        let (known, slot) = (positions(&duties).expect("they fit"), duties[0].slot);
        assert!(known.own_attestations(&block(slot, &[true, true], &[true; 40]), slot).is_none());
        assert!(known.own_attestations(&block(slot, &[false, false, true], &[true; 16]), slot).is_none());
    }
}
