//! Table-driven validation tests: each case modifies a valid value and states the expected result.

mod blocks;

use std::sync::Arc;

use eth::containers::gloas::SELF_BUILD;
use eth::containers::minimal::fulu::{BlindedBeaconBlock, BlockContents};
use eth::containers::minimal::gloas;
use eth::{
    Address, Checkpoint, Container as _, Epoch, Fork, Genesis, Preset, Proposal, PublicKeyBytes, Root,
    SignatureBytes, ValidatorIndex, Version,
};

use super::*;
use crate::ProposerSlot;

const SLOT: Slot = Slot(17);
const FEES: Address = Address([3; 20]);
const REVEAL: SignatureBytes = SignatureBytes([4; 96]);
const KNOWN: Option<BlockStatus> = Some(BlockStatus::Known { is_of_slot: false });

fn spec() -> Spec {
    let genesis = Genesis {
        genesis_time: 0,
        genesis_validators_root: Root::ZERO,
        genesis_fork_version: Version([0; 4]),
    };
    Spec::local(Preset::Minimal, genesis, 12_000, Fork::Fulu)
}

fn key(number: u8) -> GroupKey {
    GroupKey(PublicKeyBytes([number; 48]))
}

fn data() -> AttestationData {
    let checkpoint = |epoch| Checkpoint { epoch: Epoch(epoch), root: Root([epoch as u8; 32]) };
    AttestationData { slot: SLOT, source: checkpoint(1), target: checkpoint(2), ..AttestationData::default() }
}

fn place(number: u8) -> AttesterDuty {
    AttesterDuty {
        pubkey: key(number).0,
        slot: SLOT,
        validator_index: ValidatorIndex(number.into()),
        ..AttesterDuty::default()
    }
}

fn on_duty() -> BTreeMap<GroupKey, AttesterDuty> {
    (1..=3).map(|number| (key(number), place(number))).collect()
}

fn set() -> BTreeMap<GroupKey, AttesterDatum> {
    (1..=3).map(|number| (key(number), AttesterDatum { data: data(), duty: place(number) })).collect()
}

fn outcome(set: &BTreeMap<GroupKey, AttesterDatum>, own: Option<AttestationData>, is_late: bool) -> Validity {
    let (spec, on_duty) = (spec(), on_duty());
    let (on_duty, own, head) = (Some(&on_duty), own.as_ref(), KNOWN);
    attester(
        set,
        &AttesterView {
            spec: &spec,
            slot: SLOT,
            on_duty,
            own,
            head,
            checkpoint_of_head: None,
            is_target_tolerated: false,
            is_late,
        },
    )
}

#[test]
fn attestation_data_is_validated_field_by_field() {
    type Change = fn(&mut BTreeMap<GroupKey, AttesterDatum>);
    let every: [(Change, Validity); 19] = [
        (|_| {}, Validity::Accept),
        (|set| last(set, |datum| datum.data.slot.0 += 1), Validity::Refuse(Reason::WrongSlot)),
        (|set| last(set, |datum| datum.duty.slot.0 += 1), Validity::Refuse(Reason::WrongSlot)),
        (|set| last(set, |datum| datum.data.source.root = Root::ZERO), Validity::Refuse(Reason::WrongSlot)),
        (
            |set| last(set, |datum| datum.duty.validator_committee_index = 1),
            Validity::Refuse(Reason::WrongCommittee),
        ),
        (|set| each(set, |datum| datum.data.source.epoch.0 = 0), Validity::Refuse(Reason::CheckpointsDiffer)),
        (|set| each(set, |datum| datum.data.beacon_block_root = Root([8; 32])), Validity::Accept),
        (BTreeMap::clear, Validity::Refuse(Reason::WrongKindOfValue)),
        (|set| each(set, |datum| datum.data.slot.0 += 1), Validity::Refuse(Reason::WrongSlot)),
        (|set| each(set, |datum| datum.duty.slot.0 += 1), Validity::Refuse(Reason::WrongSlot)),
        (
            |set| first(set, |datum| datum.data.beacon_block_root = Root([8; 32])),
            Validity::Refuse(Reason::WrongSlot),
        ),
        (|set| each(set, |datum| datum.data.index.0 = 1), Validity::Refuse(Reason::WrongCommittee)),
        (
            |set| first(set, |datum| datum.duty.committee_index.0 = 1),
            Validity::Refuse(Reason::WrongCommittee),
        ),
        (|set| each(set, |datum| datum.data.target.epoch.0 = 3), Validity::Refuse(Reason::WrongEpoch)),
        (|set| each(set, |datum| datum.data.source.epoch.0 = 2), Validity::Refuse(Reason::WrongEpoch)),
        (
            |set| each(set, |datum| datum.data.source.root = Root::ZERO),
            Validity::Refuse(Reason::CheckpointsDiffer),
        ),
        (
            |set| each(set, |datum| datum.data.target.root = Root::ZERO),
            Validity::Refuse(Reason::CheckpointsDiffer),
        ),
        (|set| set.retain(|known, _| *known != key(1)), Validity::Refuse(Reason::OmitsValidators)),
        (
            |set| set.extend([(key(9), AttesterDatum { data: data(), duty: place(9) })]),
            Validity::Refuse(Reason::ForeignValidator),
        ),
    ];
    for (row, (change, validity)) in every.into_iter().enumerate() {
        let mut set = set();
        change(&mut set);
        assert_eq!(outcome(&set, Some(data()), false), validity, "row {row}");
    }
}

#[test]
fn a_tolerated_target_changes_nothing_about_the_source_and_needs_a_head_that_descends_from_it() {
    let (spec, on_duty, late) = (spec(), on_duty(), Root([8; 32]));
    let own = AttestationData { beacon_block_root: data().target.root, ..data() };
    let validated = |head: Root, source: Root| {
        let mut set = set();
        each(&mut set, |datum| {
            (datum.data.beacon_block_root, datum.data.source.root, datum.data.target.root) =
                (head, source, late);
        });
        let view = AttesterView {
            spec: &spec,
            slot: SLOT,
            on_duty: Some(&on_duty),
            own: Some(&own),
            head: KNOWN,
            checkpoint_of_head: Some(head),
            is_target_tolerated: true,
            is_late: true,
        };
        attester(&set, &view)
    };
    assert_eq!(validated(late, own.source.root), Validity::Accept);
    assert_eq!(validated(late, late), Validity::Refuse(Reason::CheckpointsDiffer));
    assert_eq!(validated(own.beacon_block_root, own.source.root), Validity::Refuse(Reason::HeadOffTarget));
}

/// From Gloas on the index says whether the block's payload was there (EIP-7732).
#[test]
fn the_index_of_attestation_data_has_two_values_from_gloas_on() {
    let spec = Spec::local(Preset::Minimal, spec().genesis, 12_000, Fork::Gloas);
    for (index, expected) in [(0, Ok(())), (1, Ok(())), (2, Err(Reason::WrongCommittee))] {
        let mut set = set();
        each(&mut set, |datum| datum.data.index.0 = index);
        assert_eq!(check_without_chain(&set, &set[&key(1)].data, SLOT, &spec), expected, "{index}");
    }
}

/// The index of the leader's vote, of the own, what the own beacon node says of the block, and whether it is late.
#[test]
fn what_a_vote_says_of_a_payload_is_held_against_the_block_and_the_own_view() {
    let spec = Spec::local(Preset::Minimal, spec().genesis, 12_000, Fork::Gloas);
    let of_slot = Some(BlockStatus::Known { is_of_slot: true });
    let too_early = Validity::Refuse(Reason::PayloadTooEarly);
    let differs = Validity::Refuse(Reason::PayloadDiffers);
    let every = [
        ((0, 0), of_slot, false, Validity::Accept),
        ((1, 1), of_slot, false, too_early),
        ((1, 1), of_slot, true, too_early),
        ((1, 0), of_slot, true, too_early),
        ((1, 1), KNOWN, false, Validity::Accept),
        ((1, 0), KNOWN, false, differs),
        ((0, 1), KNOWN, false, differs),
        ((1, 0), KNOWN, true, Validity::Accept),
        ((0, 1), KNOWN, true, Validity::Accept),
        ((1, 1), None, false, Validity::Wait(Reason::HeadUnknown)),
        ((1, 1), Some(BlockStatus::Unknown), false, Validity::Accept),
    ];
    let on_duty = on_duty();
    let validated = |root, (reported, own), head, is_late| {
        let mut set = set();
        each(&mut set, |datum| {
            datum.data.index.0 = reported;
            datum.data.beacon_block_root = root;
        });
        let own = AttestationData { index: eth::CommitteeIndex(own), ..data() };
        let (on_duty, own) = (Some(&on_duty), Some(&own));
        attester(
            &set,
            &AttesterView {
                spec: &spec,
                slot: SLOT,
                on_duty,
                own,
                head,
                checkpoint_of_head: None,
                is_target_tolerated: false,
                is_late,
            },
        )
    };
    let own_head = data().beacon_block_root;
    for (row, (indices, head, is_late, validity)) in every.into_iter().enumerate() {
        assert_eq!(validated(own_head, indices, head, is_late), validity, "row {row}");
    }
    // The own view is of another block, and says nothing of this one's payload.
    assert_eq!(validated(Root([8; 32]), (1, 0), KNOWN, false), Validity::Accept);
    let unknown = Some(BlockStatus::Unknown);
    assert_eq!(validated(Root([8; 32]), (0, 0), unknown, true), Validity::Accept);
    assert_eq!(validated(Root([8; 32]), (1, 0), unknown, true), Validity::Refuse(Reason::HeadUnknown));
}

fn each(set: &mut BTreeMap<GroupKey, AttesterDatum>, change: impl Fn(&mut AttesterDatum)) {
    set.values_mut().for_each(change);
}

fn first(set: &mut BTreeMap<GroupKey, AttesterDatum>, change: impl Fn(&mut AttesterDatum)) {
    set.values_mut().take(1).for_each(change);
}

fn last(set: &mut BTreeMap<GroupKey, AttesterDatum>, change: impl Fn(&mut AttesterDatum)) {
    set.values_mut().next_back().into_iter().for_each(change);
}

#[test]
fn what_is_not_known_is_waited_for() {
    assert_eq!(outcome(&set(), None, false), Validity::Wait(Reason::OwnViewMissing));
    let spec = spec();
    let (own, head, is_late) = (data(), None, false);
    let view = AttesterView {
        spec: &spec,
        slot: SLOT,
        on_duty: None,
        own: Some(&own),
        head,
        checkpoint_of_head: None,
        is_target_tolerated: false,
        is_late,
    };
    assert_eq!(attester(&set(), &view), Validity::Wait(Reason::DutiesUnknown));
    let nobody = BTreeMap::new();
    let view = AttesterView { on_duty: Some(&nobody), ..view };
    assert_eq!(attester(&set(), &view), Validity::Refuse(Reason::ForeignValidator), "nobody is known");
}

#[test]
fn a_vote_for_a_block_that_nobody_knows_is_not_cast() {
    let mut set = set();
    each(&mut set, |datum| datum.data.beacon_block_root = Root([8; 32]));
    let (spec, on_duty, own) = (spec(), on_duty(), data());
    let validated = |set: &BTreeMap<GroupKey, AttesterDatum>, head, is_late| {
        let (on_duty, own) = (Some(&on_duty), Some(&own));
        attester(
            set,
            &AttesterView {
                spec: &spec,
                slot: SLOT,
                on_duty,
                own,
                head,
                checkpoint_of_head: None,
                is_target_tolerated: false,
                is_late,
            },
        )
    };
    let unknown = Some(BlockStatus::Unknown);
    assert_eq!(validated(&set, KNOWN, false), Validity::Accept);
    assert_eq!(validated(&set, None, false), Validity::Wait(Reason::HeadUnknown));
    assert_eq!(validated(&set, unknown, false), Validity::Refuse(Reason::HeadUnknown));
    assert_eq!(validated(&set, unknown, true), Validity::Accept, "an honest leader had its round");
    // Of a head that the own beacon node has not verified, no number of rounds makes one that it has.
    for is_late in [false, true] {
        let validity = validated(&set, Some(BlockStatus::Optimistic), is_late);
        assert_eq!(validity, Validity::Wait(Reason::BlockOptimistic), "{is_late}");
    }
    assert_eq!(validated(&set, None, true), Validity::Wait(Reason::HeadUnknown), "it may be such a one");
    each(&mut set, |datum| datum.data.beacon_block_root = datum.data.target.root);
    assert_eq!(validated(&set, None, false), Validity::Accept, "nothing came since the epoch began");
}

#[test]
fn a_head_that_does_not_descend_from_the_target_is_refused_in_every_round() {
    let mut set = set();
    each(&mut set, |datum| datum.data.beacon_block_root = Root([8; 32]));
    let (spec, on_duty, own) = (spec(), on_duty(), data());
    for is_late in [false, true] {
        let validated = |checkpoint_of_head| {
            let (on_duty, own, head) = (Some(&on_duty), Some(&own), KNOWN);
            attester(
                &set,
                &AttesterView {
                    spec: &spec,
                    slot: SLOT,
                    on_duty,
                    own,
                    head,
                    checkpoint_of_head,
                    is_target_tolerated: false,
                    is_late,
                },
            )
        };
        assert_eq!(validated(Some(own.target.root)), Validity::Accept);
        assert_eq!(validated(Some(Root([8; 32]))), Validity::Refuse(Reason::HeadOffTarget));
    }
}

#[test]
fn validators_may_be_left_out_late_but_never_added() {
    let mut set = set();
    set.pop_first();
    assert_eq!(outcome(&set, Some(data()), true), Validity::Accept);
    set.insert(key(9), AttesterDatum { data: data(), duty: place(9) });
    assert_eq!(outcome(&set, Some(data()), true), Validity::Refuse(Reason::ForeignValidator));
}

#[test]
fn the_first_epoch_votes_from_itself() {
    let mut datum = AttesterDatum { data: data(), duty: place(1) };
    (datum.data.slot, datum.duty.slot) = (Slot(3), Slot(3));
    (datum.data.source.epoch, datum.data.target.epoch) = (Epoch(0), Epoch(0));
    let set = BTreeMap::from([(key(1), datum)]);
    let first = &set[&key(1)].data;
    assert_eq!(check_without_chain(&set, first, Slot(3), &spec()), Ok(()));
    let mut later = set.clone();
    each(&mut later, |datum| datum.data.source.epoch = Epoch(1));
    assert_eq!(check_without_chain(&later, &later[&key(1)].data, Slot(3), &spec()), Err(Reason::WrongEpoch));
}

fn block(change: impl Fn(&mut BlockContents)) -> Proposal {
    let mut contents = BlockContents::default();
    contents.block.slot = SLOT;
    contents.block.proposer_index = ValidatorIndex(1);
    contents.block.body.randao_reveal = REVEAL;
    contents.block.body.execution_payload.fee_recipient = FEES;
    change(&mut contents);
    Proposal::new(Fork::Fulu, &contents).expect("Fulu has these containers")
}

fn proposer_view(duty: &ProposerSlot) -> ProposerView<'_> {
    ProposerView {
        slot: SLOT,
        fork: Fork::Fulu,
        proposer: Some(duty),
        randao_reveal: Some(REVEAL.into()),
        parent: KNOWN,
        fee_recipients: &[FEES],
        takes_builders: true,
        later_blocks: 0,
        is_head_timely: false,
        bid_gwei: None,
        min_bid_gwei: 0,
        alternative: Alternative::Missing,
        parents_payload: None,
        is_lenient: false,
        is_late: false,
        is_seconded: false,
        is_first_round: false,
        needs_every_vote: false,
        has_own_block_failed: false,
    }
}

const PROPOSER: ProposerSlot =
    ProposerSlot { slot: SLOT, key: GroupKey(PublicKeyBytes([1; 48])), validator: ValidatorIndex(1) };

#[test]
fn a_decision_is_held_against_what_no_majority_changes() {
    let duty = Duty::new(SLOT, DutyKind::Attester);
    let ours = BTreeMap::from([(key(1), ValidatorConfig::paying(FEES))]);
    let decided = |content: &Content, duty| decision(content, duty, &spec(), true, &ours);
    assert_eq!(decided(&Content::Attester(set().into()), duty), Ok(()), "others may be of another view");
    let mut elsewhere = set();
    each(&mut elsewhere, |datum| datum.data.target.root = Root::ZERO);
    assert_eq!(
        decided(&Content::Attester(elsewhere.into()), duty),
        Ok(()),
        "the quorum's word on checkpoints stands"
    );
    let mut absurd = set();
    each(&mut absurd, |datum| datum.data.target.epoch.0 = 1 << 40);
    assert_eq!(decided(&Content::Attester(absurd.into()), duty), Err(Reason::WrongEpoch));
    let mut foreign = set();
    foreign.remove(&key(1));
    assert_eq!(decided(&Content::Attester(foreign.into()), duty), Err(Reason::ForeignValidator));

    let proposing = Duty::new(SLOT, DutyKind::Proposer);
    let of = |proposal| Content::Proposer { key: key(1), proposal: Arc::new(proposal) };
    assert_eq!(decided(&of(block(|_| {})), proposing), Ok(()));
    assert_eq!(decided(&of(block(|_| {})), duty), Err(Reason::WrongKindOfValue));
    assert_eq!(decided(&of(block(|contents| contents.block.slot.0 += 1)), proposing), Err(Reason::WrongSlot));
    let elsewhere = block(|contents| contents.block.body.execution_payload.fee_recipient = Address::ZERO);
    assert_eq!(decided(&of(elsewhere), proposing), Err(Reason::WrongFeeRecipient));
    let foreign = Content::Proposer { key: key(2), proposal: Arc::new(block(|_| {})) };
    assert_eq!(decided(&foreign, proposing), Err(Reason::ForeignValidator));
}

const VOTE: PayloadAttestationData = PayloadAttestationData {
    beacon_block_root: Root([1; 32]),
    slot: SLOT,
    payload_present: true,
    blob_data_available: true,
};

fn votes(validators: &[u8], vote: PayloadAttestationData) -> BTreeMap<GroupKey, PayloadAttestationData> {
    validators.iter().map(|number| (key(*number), vote)).collect()
}

#[test]
fn votes_on_a_payload_are_validated_field_by_field() {
    let members = [1, 2].map(|number| (key(number), ValidatorIndex(number.into()))).into();
    let view = |is_late| PayloadVoteView { slot: SLOT, members: Some(&members), own: Some(&VOTE), is_late };
    let absent = PayloadAttestationData { payload_present: false, ..VOTE };
    let other_block = PayloadAttestationData { beacon_block_root: Root([2; 32]), ..VOTE };
    let other_slot = PayloadAttestationData { slot: Slot(SLOT.0 + 1), ..VOTE };
    let mut torn = votes(&[1], VOTE);
    torn.extend(votes(&[2], absent));
    let (accept, refuse) = (Validity::Accept, Validity::Refuse);
    // In time, and after as many rounds as there may be liars.
    let every = [
        (votes(&[1, 2], VOTE), [accept, accept]),
        (votes(&[1], VOTE), [refuse(Reason::OmitsValidators), accept]),
        (votes(&[1, 2, 3], VOTE), [refuse(Reason::ForeignValidator); 2]),
        (votes(&[1, 2], absent), [refuse(Reason::PayloadDiffers), accept]),
        (votes(&[1, 2], other_block), [refuse(Reason::HeadUnknown); 2]),
        (votes(&[1, 2], other_slot), [refuse(Reason::WrongSlot); 2]),
        (torn, [refuse(Reason::WrongSlot); 2]),
        (votes(&[], VOTE), [refuse(Reason::WrongKindOfValue); 2]),
    ];
    for (row, (votes, validities)) in every.iter().enumerate() {
        assert_eq!(
            [false, true].map(|is_late| payload_votes(votes, &view(is_late))),
            *validities,
            "row {row}"
        );
    }
    let validate = |view| payload_votes(&votes(&[1, 2], VOTE), &view);
    let unknown = PayloadVoteView { members: None, ..view(true) };
    assert_eq!(validate(unknown), Validity::Wait(Reason::DutiesUnknown));
    let blind = PayloadVoteView { own: None, ..view(true) };
    assert_eq!(validate(blind), Validity::Wait(Reason::OwnViewMissing));
}

#[test]
fn decided_votes_on_a_payload_are_of_the_slot_and_of_a_validator_of_the_cluster() {
    let duty = Duty::new(SLOT, DutyKind::PayloadAttestation);
    let ours = BTreeMap::from([(key(1), ValidatorConfig::paying(FEES))]);
    let decided = |votes| decision(&Content::PayloadAttestation(Arc::new(votes)), duty, &spec(), true, &ours);
    assert_eq!(decided(votes(&[1, 2], VOTE)), Ok(()));
    assert_eq!(decided(votes(&[2], VOTE)), Err(Reason::ForeignValidator));
    let other_slot = PayloadAttestationData { slot: Slot(SLOT.0 + 1), ..VOTE };
    assert_eq!(decided(votes(&[1], other_slot)), Err(Reason::WrongSlot));
}
