//! Blocks that a node blinds itself, in every fork and preset.

use eth::containers::gloas::SELF_BUILD;
use eth::containers::{mainnet, minimal};
use eth::{
    Address, Container, DecodeError, EnvelopeSummary, Fork, KzgCommitment, KzgProof, Preset, Proposal, Root,
    SignatureBytes, SignedProposal, Slot,
};

const RECIPIENT: Address = Address([2; 20]);

/// What a test block consists of.
#[derive(Clone, Copy)]
struct Shape {
    slot: u64,
    transactions: u8,
    commitments: usize,
    blobs: usize,
}

const USUAL: Shape = Shape { slot: 7, transactions: 3, commitments: 2, blobs: 2 };

fn forms() -> impl Iterator<Item = (Preset, Fork)> {
    [Preset::Mainnet, Preset::Minimal]
        .into_iter()
        .flat_map(|preset| [Fork::Electra, Fork::Fulu, Fork::Gloas, Fork::Heze].map(|fork| (preset, fork)))
}

/// The whole block, and its root as the container computes it.
fn built((preset, fork): (Preset, Fork), shape: Shape) -> (Proposal, Root) {
    let transactions =
        || (0..shape.transactions).map(|byte| vec![byte; 5_000].try_into().expect("a short transaction"));
    let commitments = vec![KzgCommitment([7; 48]); shape.commitments];
    let proofs = vec![KzgProof([8; 48]); shape.blobs * if fork == Fork::Electra { 1 } else { 128 }];
    macro_rules! with_blobs {
        ($contents:ident) => {{
            $contents.blobs = vec![Default::default(); shape.blobs].try_into().expect("room for the blobs");
            $contents.kzg_proofs = proofs.try_into().expect("room for the proofs");
            (Proposal::new(fork, &$contents).expect("a block of its fork"), $contents.block.root())
        }};
    }
    macro_rules! before_gloas {
        ($contents:ty) => {{
            let mut contents = <$contents>::default();
            contents.block.slot = Slot(shape.slot);
            let body = &mut contents.block.body;
            body.blob_kzg_commitments = commitments.try_into().expect("room for the commitments");
            body.execution_payload.fee_recipient = RECIPIENT;
            body.execution_payload.transactions =
                transactions().collect::<Vec<_>>().try_into().expect("room for the transactions");
            body.execution_payload.withdrawals.push(Default::default()).expect("room for a withdrawal");
            with_blobs!(contents)
        }};
    }
    macro_rules! gloas {
        ($contents:ty) => {{
            let mut contents = <$contents>::default();
            contents.block.slot = Slot(shape.slot);
            let envelope = &mut contents.execution_payload_envelope;
            let bid = &mut contents.block.body.signed_execution_payload_bid.message;
            (bid.builder_index, bid.blob_kzg_commitments) = (SELF_BUILD, commitments.into());
            bid.execution_requests_root = envelope.execution_requests.root();
            (envelope.builder_index, envelope.beacon_block_root) = (SELF_BUILD, contents.block.root());
            (envelope.payload.slot_number, envelope.payload.fee_recipient) = (shape.slot, RECIPIENT);
            envelope.payload.transactions = (0..shape.transactions)
                .map(|byte| vec![byte; 5_000].try_into().expect("a short transaction"))
                .collect::<Vec<_>>()
                .into();
            with_blobs!(contents)
        }};
    }
    match (preset, fork) {
        (Preset::Mainnet, Fork::Electra) => before_gloas!(mainnet::electra::BlockContents),
        (Preset::Minimal, Fork::Electra) => before_gloas!(minimal::electra::BlockContents),
        (Preset::Mainnet, Fork::Fulu) => before_gloas!(mainnet::fulu::BlockContents),
        (Preset::Minimal, Fork::Fulu) => before_gloas!(minimal::fulu::BlockContents),
        (Preset::Mainnet, Fork::Gloas) => gloas!(mainnet::gloas::BlockContents),
        (Preset::Minimal, Fork::Gloas) => gloas!(minimal::gloas::BlockContents),
        (Preset::Mainnet, _) => gloas!(mainnet::heze::BlockContents),
        (Preset::Minimal, _) => gloas!(minimal::heze::BlockContents),
    }
}

fn blinded(form: (Preset, Fork), shape: Shape) -> Proposal {
    built(form, shape).0.blind().expect("its payload and blobs are there")
}

/// What a peer decodes from the block and this summary.
fn received(held: &Proposal, summary: Option<EnvelopeSummary>) -> Result<Proposal, DecodeError> {
    Proposal::from_held_ssz(held.preset(), held.fork(), held.to_ssz(), summary)
}

#[test]
fn a_blinded_block_is_small_and_keeps_its_root_and_all_that_is_validated() {
    for form in forms() {
        let ((whole, root), held) = (built(form, USUAL), blinded(form, USUAL));
        assert_eq!((whole.block_root(), held.block_root()), (root, root), "{form:?}");
        assert_eq!((held.header(), held.fee_recipient()), (whole.header(), RECIPIENT));
        assert_eq!(
            (held.envelope_summary(), held.is_self_built()),
            (whole.envelope_summary(), form.1 >= Fork::Gloas)
        );
        assert!(held.blinded() && held.is_payload_held() && !whole.is_payload_held());
        assert!(
            held.has_payload()
                && held.blobs_fit()
                && held.bid_gwei().is_none()
                && held.own_payload().is_none()
        );
        assert!(held.to_ssz().len() < 2_500, "{form:?}: {} bytes", held.to_ssz().len());
        assert_eq!(received(&held, held.envelope_summary()).as_ref(), Ok(&held));
        assert_eq!(held.blind(), None, "it is blinded already");
    }
}

#[test]
fn an_empty_payload_is_still_seen_after_blinding() {
    for form in forms() {
        let is_empty = |transactions| blinded(form, Shape { transactions, ..USUAL }).is_payload_empty();
        assert_eq!([0, 1].map(is_empty), [true, false], "{form:?}");
    }
}

#[test]
fn a_signed_held_block_is_what_a_validator_client_returns() {
    for form @ (preset, fork) in forms() {
        let signed = blinded(form, USUAL).sign(SignatureBytes([3; 96]));
        assert!(!signed.proposal().is_payload_held());
        assert_eq!(SignedProposal::from_ssz(preset, fork, true, &signed.to_ssz()).as_ref(), Ok(&signed));
        assert_eq!(SignedProposal::from_json(preset, fork, true, &signed.to_json()).as_ref(), Ok(&signed));
    }
}

#[test]
fn a_block_with_missing_blobs_is_not_blinded() {
    for form in forms() {
        for (commitments, blobs) in [(2, 0), (2, 1), (0, 1)] {
            assert_eq!(
                built(form, Shape { commitments, blobs, ..USUAL }).0.blind(),
                None,
                "{form:?} {commitments} {blobs}"
            );
        }
        assert!(blinded(form, Shape { commitments: 0, blobs: 0, ..USUAL }).is_payload_held());
    }
}

#[test]
fn a_held_block_matches_only_its_own_whole_block() {
    for form in forms() {
        let held = blinded(form, USUAL);
        let matches = |shape| held.is_blinded_form_of(&built(form, shape).0);
        assert!(matches(USUAL), "{form:?}");
        for other in
            [Shape { slot: 8, ..USUAL }, Shape { transactions: 2, ..USUAL }, Shape { blobs: 1, ..USUAL }]
        {
            assert!(!matches(other), "{form:?}");
        }
        assert_eq!(
            matches(Shape { blobs: 0, ..USUAL }),
            form.1 >= Fork::Gloas,
            "only an envelope travels without its blobs"
        );
        assert!(!held.is_blinded_form_of(&held));
        assert!(
            !held.without_payload().is_blinded_form_of(&built(form, USUAL).0),
            "no node says that it holds the payload"
        );
    }
}

#[test]
fn a_false_summary_does_not_match_the_envelope() {
    for form in forms().filter(|(_, fork)| *fork == Fork::Gloas) {
        let (whole, held) = (built(form, USUAL).0, blinded(form, USUAL));
        let summary = held.envelope_summary().expect("a block of Gloas has one");
        for reported in [
            EnvelopeSummary { root: Root([9; 32]), ..summary },
            EnvelopeSummary { fee_recipient: Address([9; 20]), ..summary },
            EnvelopeSummary { is_empty: true, ..summary },
        ] {
            let lie = received(&held, Some(reported)).expect("the block does not show these fields");
            assert!(!lie.is_blinded_form_of(&whole), "{reported:?}");
        }
    }
}

#[test]
fn a_summary_belongs_to_a_self_built_block_from_gloas_on_and_to_no_other() {
    let summary = EnvelopeSummary { root: Root([9; 32]), fee_recipient: RECIPIENT, is_empty: false };
    for form in forms() {
        let held = blinded(form, USUAL);
        assert_eq!(
            received(&held, (form.1 < Fork::Gloas).then_some(summary)),
            Err(DecodeError::NotOwnPayload)
        );
        let cut = &held.to_ssz()[..100];
        assert!(Proposal::from_held_ssz(form.0, form.1, cut, held.envelope_summary()).is_err());
    }
    let of_builder =
        Proposal::new(Fork::Gloas, &minimal::gloas::BeaconBlock::default()).expect("a block of Gloas");
    assert_eq!(received(&of_builder, Some(summary)), Err(DecodeError::NotOwnPayload));
    assert_eq!(of_builder.blind(), None);
}

#[test]
fn an_envelope_that_the_block_does_not_promise_is_not_hidden_by_blinding() {
    let (whole, _) = built((Preset::Minimal, Fork::Gloas), USUAL);
    let mut contents = minimal::gloas::BlockContents::from_ssz(whole.to_ssz()).expect("it was encoded here");
    contents.execution_payload_envelope.payload.gas_limit = 1;
    assert_eq!(Proposal::new(Fork::Gloas, &contents).expect("a block of Gloas").blind(), None);
}
