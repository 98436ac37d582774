//! Tests of block validation.

use super::*;

#[test]
fn a_block_is_validated_field_by_field() {
    type Change = fn(&mut BlockContents);
    let every: [(Change, Validity); 5] = [
        (|_| {}, Validity::Accept),
        (|contents| contents.block.slot.0 += 1, Validity::Refuse(Reason::WrongSlot)),
        (|contents| contents.block.proposer_index.0 += 1, Validity::Refuse(Reason::WrongProposer)),
        (
            |contents| contents.block.body.randao_reveal = SignatureBytes([5; 96]),
            Validity::Refuse(Reason::WrongRandao),
        ),
        (
            |contents| contents.block.body.execution_payload.fee_recipient = Address::ZERO,
            Validity::Refuse(Reason::WrongFeeRecipient),
        ),
    ];
    for (row, (change, validity)) in every.into_iter().enumerate() {
        assert_eq!(proposer(key(1), &block(change), &proposer_view(&PROPOSER)), validity, "row {row}");
    }
    let good = block(|_| {});
    assert_eq!(proposer(key(2), &good, &proposer_view(&PROPOSER)), Validity::Refuse(Reason::WrongProposer));
    let later = ProposerView { fork: Fork::Gloas, ..proposer_view(&PROPOSER) };
    assert_eq!(proposer(key(1), &good, &later), Validity::Refuse(Reason::WrongKindOfValue), "another fork's");
}

#[test]
fn a_builders_block_is_taken_only_where_it_is_wanted() {
    let mut block =
        BlindedBeaconBlock { slot: SLOT, proposer_index: ValidatorIndex(1), ..BlindedBeaconBlock::default() };
    block.body.randao_reveal = REVEAL;
    let block = Proposal::new(Fork::Fulu, &block).expect("Fulu has these containers");
    for (takes_builders, validity) in
        [(true, Validity::Accept), (false, Validity::Refuse(Reason::BuilderNotWanted))]
    {
        let view = ProposerView { takes_builders, ..proposer_view(&PROPOSER) };
        assert_eq!(proposer(key(1), &block, &view), validity);
    }
}

#[test]
fn a_block_of_gloas_is_validated_by_its_bid_and_its_payload() {
    let mut contents = gloas::BlockContents::default();
    contents.block.slot = SLOT;
    contents.block.proposer_index = ValidatorIndex(1);
    contents.block.body.randao_reveal = REVEAL;
    let envelope = &mut contents.execution_payload_envelope;
    let bid = &mut contents.block.body.signed_execution_payload_bid.message;
    bid.execution_requests_root = envelope.execution_requests.root();
    (bid.builder_index, envelope.builder_index) = (SELF_BUILD, SELF_BUILD);
    (envelope.payload.slot_number, envelope.payload.fee_recipient) = (SLOT.0, FEES);
    envelope.beacon_block_root = contents.block.root();
    let validate = |proposal: Result<Proposal, eth::DecodeError>, takes_builders| {
        let view = ProposerView { fork: Fork::Gloas, takes_builders, ..proposer_view(&PROPOSER) };
        proposer(key(1), &proposal.expect("Gloas has such blocks"), &view)
    };
    let own = |contents: &gloas::BlockContents| validate(Proposal::new(Fork::Gloas, contents), false);
    assert_eq!(own(&contents), Validity::Accept);
    let mut changed = contents.clone();
    changed.execution_payload_envelope.payload.fee_recipient = Address::ZERO;
    assert_eq!(own(&changed), Validity::Refuse(Reason::WrongFeeRecipient));
    let mut changed = contents.clone();
    changed.execution_payload_envelope.payload.gas_limit = 1;
    assert_eq!(own(&changed), Validity::Refuse(Reason::PayloadMissing), "another payload");

    let mut block = contents.block;
    let mut alone = |builder_index, fee_recipient, takes_builders| {
        let bid = &mut block.body.signed_execution_payload_bid.message;
        (bid.builder_index, bid.fee_recipient) = (builder_index, fee_recipient);
        validate(Proposal::new(Fork::Gloas, &block), takes_builders)
    };
    assert_eq!(alone(5, FEES, true), Validity::Accept);
    assert_eq!(alone(5, FEES, false), Validity::Accept, "the chain enforces the payment");
    assert_eq!(alone(5, Address::ZERO, false), Validity::Refuse(Reason::WrongFeeRecipient));
    assert_eq!(alone(5, Address::ZERO, true), Validity::Refuse(Reason::WrongFeeRecipient));
    assert_eq!(alone(SELF_BUILD, FEES, true), Validity::Refuse(Reason::PayloadMissing), "one node has it");
}

#[test]
fn a_block_without_its_blobs_is_refused_however_late_it_is() {
    let lacking = block(|contents| {
        contents.block.body.blob_kzg_commitments.push(Default::default()).expect("there is room");
    });
    for is_lenient in [false, true] {
        let view = ProposerView { is_lenient, ..proposer_view(&PROPOSER) };
        assert_eq!(proposer(key(1), &lacking, &view), Validity::Refuse(Reason::BlobsMissing));
    }
}

/// What a beacon node reports that claims the highest value for every block.
fn overstating() -> crate::FetchInfo {
    crate::FetchInfo { payload_gwei: Some(u64::MAX), ..Default::default() }
}

fn own_block(has_bid: bool, pays_gwei: Option<u64>) -> Alternative {
    Alternative::Built(OwnBlock {
        parent: Root([1; 32]),
        has_bid,
        pays_gwei,
        parent_payload: None,
        keeps_parents_payload: None,
    })
}

#[test]
fn a_block_may_leave_out_only_one_late_block() {
    let on = |parent| block(|contents| contents.block.parent_root = Root([parent; 32]));
    for (parent, later_blocks, is_head_timely, is_lenient, validity) in [
        (2, 0, true, false, Validity::Accept),
        (2, 1, false, false, Validity::Accept),
        (2, 1, true, false, Validity::Refuse(Reason::StaleParent)),
        (2, 2, false, false, Validity::Refuse(Reason::StaleParent)),
        (2, 1, true, true, Validity::Accept),
        (2, 2, true, true, Validity::Refuse(Reason::StaleParent)),
        (2, 2, false, true, Validity::Refuse(Reason::StaleParent)),
        // The own beacon node builds on it too.
        (1, 2, true, false, Validity::Accept),
    ] {
        let alternative = own_block(false, None);
        let view = ProposerView {
            later_blocks,
            is_head_timely,
            is_lenient,
            alternative,
            ..proposer_view(&PROPOSER)
        };
        let case = format!("{parent} {later_blocks} {is_head_timely} {is_lenient}");
        assert_eq!(proposer(key(1), &on(parent), &view), validity, "{case}");
    }
}

#[test]
fn an_empty_payload_is_refused_where_the_own_one_is_worth_a_round() {
    let empty = block(|_| {});
    let full = block(|contents| {
        let transaction = vec![2].try_into().expect("it is short");
        contents.block.body.execution_payload.transactions.push(transaction).expect("there is room");
    });
    for (alternative, validity) in [
        (Alternative::Awaited, Validity::Wait(Reason::OwnViewMissing)),
        (Alternative::Missing, Validity::Accept),
        (own_block(false, None), Validity::Accept),
        (own_block(false, Some(9_999_999)), Validity::Accept),
        (own_block(false, Some(10_000_000)), Validity::Refuse(Reason::PaysTooLittle)),
        (Alternative::Built(OwnBlock::of(&empty, None, &overstating())), Validity::Accept),
    ] {
        let view = ProposerView { alternative, ..proposer_view(&PROPOSER) };
        assert_eq!(proposer(key(1), &empty, &view), validity, "{alternative:?}");
        assert_eq!(proposer(key(1), &full, &view), Validity::Accept, "what it pays cannot be seen");
        assert_eq!(proposer(key(1), &empty, &ProposerView { is_lenient: true, ..view }), Validity::Accept);
    }
}

#[test]
fn a_bid_is_held_against_the_minimum_and_the_own_block() {
    let with_bid = |gwei| {
        let mut block =
            gloas::BeaconBlock { slot: SLOT, proposer_index: ValidatorIndex(1), ..Default::default() };
        block.body.randao_reveal = REVEAL;
        let bid = &mut block.body.signed_execution_payload_bid.message;
        // Only what the view says of the bid counts, and not what the builder promises.
        (bid.builder_index, bid.fee_recipient, bid.value, bid.execution_payment) = (5, FEES, gwei, u64::MAX);
        Proposal::new(Fork::Gloas, &block).expect("Gloas has such blocks")
    };
    let own_bid = |gwei| Alternative::Built(OwnBlock::of(&with_bid(gwei), Some(gwei), &overstating()));
    // Whether builders are wanted, the minimum, the own block, and the least bid that is accepted.
    for (takes_builders, min_bid_gwei, alternative, least) in [
        (true, 0, own_block(false, Some(100)), Some(50)),
        (true, 70, own_block(false, Some(100)), Some(70)),
        (true, 70, own_block(false, Some(0)), Some(70)),
        (false, 0, own_block(false, Some(100)), Some(100)),
        (false, 0, own_bid(100), Some(50)),
        (true, 70, own_bid(100), Some(70)),
        (true, 70, own_bid(40), Some(40)),
        (true, 70, Alternative::Missing, Some(70)),
        (false, 0, Alternative::Missing, Some(1)),
        (true, 0, own_block(false, None), None),
        (false, 0, own_block(false, None), None),
    ] {
        for gwei in 0..120 {
            let view = || ProposerView {
                fork: Fork::Gloas,
                takes_builders,
                bid_gwei: Some(gwei),
                min_bid_gwei,
                alternative,
                ..proposer_view(&PROPOSER)
            };
            let is_enough = least.is_some_and(|least| gwei >= least);
            let expected = if is_enough { Validity::Accept } else { Validity::Refuse(Reason::PaysTooLittle) };
            let bid = with_bid(gwei);
            assert_eq!(proposer(key(1), &bid, &view()), expected, "{gwei} against {alternative:?}");
            let vouched =
                ProposerView { is_lenient: true, is_seconded: true, is_first_round: true, ..view() };
            let follows = gwei > 0 && matches!(alternative, Alternative::Missing);
            assert_eq!(proposer(key(1), &bid, &vouched), if follows { Validity::Accept } else { expected });
            assert_eq!(
                proposer(key(1), &bid, &ProposerView { is_lenient: true, ..view() }),
                Validity::Accept
            );
        }
    }
}

#[test]
fn what_is_not_known_of_a_block_is_waited_for() {
    let good = block(|_| {});
    let validate = |view: ProposerView<'_>| proposer(key(1), &good, &view);
    let view = || proposer_view(&PROPOSER);
    assert_eq!(validate(ProposerView { proposer: None, ..view() }), Validity::Wait(Reason::DutiesUnknown));
    assert_eq!(
        validate(ProposerView { randao_reveal: None, ..view() }),
        Validity::Wait(Reason::RandaoIncomplete)
    );
    for (parent, validity) in [
        (None, Validity::Wait(Reason::ParentUnknown)),
        (Some(BlockStatus::Unknown), Validity::Refuse(Reason::ParentUnknown)),
        (Some(BlockStatus::Optimistic), Validity::Wait(Reason::BlockOptimistic)),
        (KNOWN, Validity::Accept),
    ] {
        assert_eq!(validate(ProposerView { parent, ..view() }), validity, "{parent:?}");
    }
}

#[test]
fn a_block_on_another_payload_than_the_own_is_refused_unless_the_own_block_is_the_one_that_drops_it() {
    let mut block =
        gloas::BeaconBlock { slot: SLOT, proposer_index: ValidatorIndex(1), ..Default::default() };
    block.body.randao_reveal = REVEAL;
    block.body.signed_execution_payload_bid.message.fee_recipient = FEES;
    let block = Proposal::new(Fork::Gloas, &block).expect("Gloas has such blocks");
    let own = |parent: u8, payload: u8, keeps_parents_payload| {
        let parent_payload = Some(eth::Hash32([payload; 32]));
        let parent = Root([parent; 32]);
        Alternative::Built(OwnBlock {
            parent,
            has_bid: false,
            pays_gwei: Some(0),
            parent_payload,
            keeps_parents_payload,
        })
    };
    let refuse = Validity::Refuse(Reason::ParentPayloadDropped);
    let accept = Validity::Accept;
    // The expected results are: initially, after an honest peer's vote, and after the strict rounds.
    for (alternative, validities) in [
        (own(0, 0, Some(true)), [accept, accept, accept]),
        (own(0, 1, Some(true)), [refuse, refuse, accept]),
        (own(0, 1, Some(false)), [accept, accept, accept]),
        (own(0, 1, None), [refuse, accept, accept]),
        (own(1, 1, Some(true)), [accept, accept, accept]),
        (Alternative::Awaited, [Validity::Wait(Reason::OwnViewMissing), accept, accept]),
        (Alternative::Missing, [accept, accept, accept]),
    ] {
        let validate = |(is_seconded, is_late)| {
            let is_lenient = is_seconded || is_late;
            let view = ProposerView {
                fork: Fork::Gloas,
                alternative,
                is_lenient,
                is_seconded,
                is_late,
                ..proposer_view(&PROPOSER)
            };
            proposer(key(1), &block, &view)
        };
        assert_eq!(
            [(false, false), (true, false), (false, true)].map(validate),
            validities,
            "{alternative:?}"
        );
    }
}

#[test]
fn without_an_own_block_the_parents_payload_is_validated_by_what_the_beacon_node_has_reported() {
    let mut block =
        gloas::BeaconBlock { slot: SLOT, proposer_index: ValidatorIndex(1), ..Default::default() };
    block.body.randao_reveal = REVEAL;
    block.body.signed_execution_payload_bid.message.fee_recipient = FEES;
    let block = Proposal::new(Fork::Gloas, &block).expect("Gloas has such blocks");
    let [kept, dropped] = [0, 1].map(|byte| eth::Hash32([byte; 32]));
    let refuse = Validity::Refuse(Reason::ParentPayloadDropped);
    let wait = Validity::Wait(Reason::OwnViewMissing);
    let accept = Validity::Accept;
    // Each situation has the own block's state, and whether an honest peer has voted.
    let situations = [
        (Alternative::Awaited, false),
        (Alternative::Awaited, true),
        (Alternative::Missing, false),
        (Alternative::Missing, true),
    ];
    for (hash, is_present, validities) in [
        (kept, None, [accept; 4]),
        (dropped, Some(true), [refuse; 4]),
        (dropped, Some(false), [wait, accept, accept, accept]),
        (dropped, None, [wait, wait, refuse, accept]),
    ] {
        let validate = |(alternative, is_seconded)| {
            let view = ProposerView {
                fork: Fork::Gloas,
                parents_payload: Some(crate::HeadPayload { block: block.parent_root(), hash, is_present }),
                alternative,
                is_lenient: is_seconded,
                is_seconded,
                ..proposer_view(&PROPOSER)
            };
            proposer(key(1), &block, &view)
        };
        assert_eq!(situations.map(validate), validities, "{hash}, present: {is_present:?}");
    }

    for (is_seconded, validity) in [(false, refuse), (true, accept)] {
        let view = ProposerView {
            fork: Fork::Gloas,
            parents_payload: Some(crate::HeadPayload {
                block: block.parent_root(),
                hash: dropped,
                is_present: Some(true),
            }),
            alternative: Alternative::Awaited,
            has_own_block_failed: true,
            is_lenient: is_seconded,
            is_seconded,
            ..proposer_view(&PROPOSER)
        };
        assert_eq!(proposer(key(1), &block, &view), validity, "after the own block has failed");
    }
}
