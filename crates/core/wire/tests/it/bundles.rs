//! Bundles of partial signatures: their bytes, their size, and what is refused.

use std::collections::BTreeMap;
use std::sync::Arc;

use cluster::GroupKey;
use duty::{AttesterDatum, ConsensusMessage, Content, DutyKind, Partial, PartialSet, Signed};
use eth::{
    AggregateAndProof, Attestation, BuilderRequestAuth, CommitteeIndex, Container, ContributionAndProof,
    Epoch, PayloadAttestationData, Preset, ProposerPreferences, Root, SignatureBytes, Slot,
    SubcommitteeIndex, SyncAggregatorSelectionData, ValidatorIndex, VoluntaryExit,
};
use fixtures::samples::{
    aggregate, attester, contribution, datum, draft, group_key, key, keys, partials, proposal, share, spec,
    spec_of,
};
use qbft::{Kind, PeerIndex};
use wire::charon::{self, Codec, DecodedPartials};
use wire::{Reject, phalanx};

use crate::fast_messages::sized;
use crate::partials::{SIGNATURE, single};

const FROM: PeerIndex = PeerIndex(1);
const PRESET: Preset = Preset::Minimal;
const PROOF: SignatureBytes = SignatureBytes([4; 96]);

fn knowing(validators: impl IntoIterator<Item = GroupKey>) -> Codec {
    Codec::new(keys(4), Arc::new(spec())).with_validators(validators)
}

fn codec() -> Codec {
    knowing((1..=40).rev().map(group_key))
}

fn decode(bytes: &[u8]) -> DecodedPartials {
    codec().bundle(bytes, FROM).expect("a sound bundle")
}

fn rejection(bytes: &[u8]) -> Reject {
    codec().bundle(bytes, FROM).expect_err("it is refused")
}

fn assert_same(decoded: &DecodedPartials, sent: &PartialSet) {
    assert_eq!(decoded.refused, []);
    assert_eq!(format!("{:?}", decoded.set), format!("{sent:?}"));
}

/// Of each kind of duty: what is signed, the bytes of its object, and those of the entry's fields.
fn every_kind() -> Vec<(DutyKind, Signed, Vec<u8>, Vec<u8>)> {
    let (slot, root, validator, index) = (Slot(33), Root([3; 32]), ValidatorIndex(300), vec![0xac, 0x02]);
    let (number, data, committee) = (33u64.to_le_bytes().to_vec(), datum(33, 1).data, CommitteeIndex(2));
    let (slot_and_root, with_proof) = ([&number[..], &[3; 32]].concat(), [&index[..], &PROOF.0].concat());
    let (votes, messages) = (aggregate(PRESET, 33), contribution(PRESET, 33, 2));
    let aggregate = Signed::Aggregate(AggregateAndProof::new(validator, votes.clone(), PROOF).into());
    let contribution =
        Signed::Contribution(ContributionAndProof::new(validator, messages.clone(), PROOF).into());
    let selection = SyncAggregatorSelectionData { slot, subcommittee_index: SubcommitteeIndex(3) };
    let exit = VoluntaryExit { epoch: Epoch(4), validator_index: validator };
    let payload = PayloadAttestationData { slot, payload_present: true, ..Default::default() };
    let preferences = ProposerPreferences { proposal_slot: slot, ..Default::default() };
    let request = BuilderRequestAuth { data: vec![7; 600].try_into().expect("it fits"), slot };
    let attestation = |validator| Signed::Attestation { data, validator, committee };
    let sync_message = Signed::SyncMessage { slot, block: root, validator };
    let sync_selection = Signed::SyncSelection { data: selection, validator };
    let payload_vote = Signed::PayloadAttestation { data: payload, validator };
    vec![
        (DutyKind::Attester, attestation(Some(validator)), data.to_ssz(), vec![0xad, 0x02, 2]),
        (DutyKind::Attester, attestation(None), data.to_ssz(), vec![0, 2]),
        (DutyKind::Proposer, Signed::BlockRoot { slot, root }, slot_and_root.clone(), vec![]),
        (DutyKind::Payload, Signed::Payload { slot, root }, slot_and_root.clone(), vec![]),
        (DutyKind::Randao, Signed::Randao { epoch: Epoch(33) }, number.clone(), vec![]),
        (DutyKind::PrepareAggregator, Signed::CommitteeSelection { slot, validator }, number, index.clone()),
        (DutyKind::Aggregator, aggregate, votes.to_ssz(), with_proof.clone()),
        (DutyKind::SyncMessage, sync_message, slot_and_root, index.clone()),
        (DutyKind::PrepareSyncContribution, sync_selection, selection.to_ssz(), index.clone()),
        (DutyKind::SyncContribution, contribution, messages.to_ssz(), with_proof),
        (DutyKind::Exit, Signed::Exit(exit), exit.to_ssz(), vec![]),
        (DutyKind::PayloadAttestation, payload_vote, payload.to_ssz(), index),
        (
            DutyKind::ProposerPreferences,
            Signed::ProposerPreferences(preferences),
            preferences.to_ssz(),
            vec![],
        ),
        (
            DutyKind::BuilderRequests,
            Signed::BuilderRequest(request.clone()),
            vec![],
            sized(&request.to_ssz()),
        ),
    ]
}

#[test]
fn every_kind_of_duty_has_its_object_once_and_then_its_entries() {
    let samples = every_kind();
    for kind in DutyKind::ALL {
        assert_eq!(samples.iter().any(|sample| sample.0 == kind), kind.is_signed(), "{kind}");
    }
    for (kind, signed, object, fields) in samples {
        let mut set = single(kind, signed);
        set.partials.insert(group_key(6), set.partials[&group_key(5)].clone());
        let entry = |id: u8| [&[id; 6][..], &fields, &SIGNATURE.0].concat();
        let bytes = [vec![kind.number(), 33], sized(&object), vec![4], entry(5), entry(6)].concat();
        assert_eq!(codec().encode_bundle(&set), bytes, "{kind}");
        assert_same(&decode(&bytes), &set);
        let codec = codec();
        assert!((0..bytes.len()).all(|length| codec.bundle(&bytes[..length], FROM).is_err()), "{kind}");
    }
}

#[test]
fn a_block_travels_as_its_slot_and_root() {
    let block = proposal(33);
    let root = Signed::BlockRoot { slot: Slot(33), root: block.block_root() };
    let bytes = codec().encode_bundle(&single(DutyKind::Proposer, Signed::Block(block.into())));
    assert_eq!(bytes.len(), 146);
    assert_same(&decode(&bytes), &single(DutyKind::Proposer, root));
}

#[test]
fn validators_that_signed_different_objects_keep_their_own() {
    let mut set = partials(1, 33);
    set.partials.insert(group_key(2), partials(1, 34).partials[&group_key(2)].clone());
    assert_same(&decode(&codec().encode_bundle(&set)), &set);
}

#[test]
fn the_share_is_the_senders() {
    let bytes = codec().encode_bundle(&partials(1, 33));
    assert_same(&codec().bundle(&bytes, PeerIndex(3)).expect("a sound bundle"), &partials(3, 33));
    assert!(matches!(codec().bundle(&bytes, PeerIndex(4)), Err(Reject::Sender(_))));
}

/// A key that begins like `group_key(5)`.
fn twin() -> GroupKey {
    let mut twin = group_key(5);
    twin.0.0[6] = 0;
    twin
}

#[test]
fn a_key_travels_whole_if_the_sender_lacks_it_or_has_a_similar_one() {
    let set = single(DutyKind::Randao, Signed::Randao { epoch: Epoch(0) });
    let bytes = [&[7, 33, 8][..], &[0; 8], &[3], &[5; 48], &SIGNATURE.0].concat();
    for sender in [knowing([]), knowing([twin()]), knowing([group_key(5), twin()])] {
        assert_eq!(sender.encode_bundle(&set), bytes);
        assert_same(&sender.bundle(&bytes, FROM).expect("a sound bundle"), &set);
    }
}

#[test]
fn a_receiver_with_another_lock_keeps_the_validators_that_it_knows() {
    let bytes = codec().encode_bundle(&partials(1, 33));
    let decoded = knowing([0, 1, 3, 9].map(group_key)).bundle(&bytes, FROM).expect("a sound bundle");
    assert_eq!(decoded.set.partials.into_keys().collect::<Vec<_>>(), [1, 3].map(group_key));
    assert_eq!(decoded.refused, [("0x020202020202".to_owned(), Reject::UnknownValidator)]);
}

#[test]
fn a_short_id_that_fits_two_validators_is_refused() {
    let bytes = codec().encode_bundle(&single(DutyKind::Randao, Signed::Randao { epoch: Epoch(0) }));
    let decoded = knowing([group_key(5), twin()]).bundle(&bytes, FROM).expect("a sound bundle");
    assert_eq!((decoded.set.partials.len(), &decoded.refused[0].1), (0, &Reject::UnknownValidator));
}

#[test]
fn committees_that_do_not_exist_are_refused() {
    let refused = |kind, signed| decode(&codec().encode_bundle(&single(kind, signed))).refused.remove(0).1;
    let committee = CommitteeIndex(PRESET.committees_per_slot());
    let attestation = Signed::Attestation { data: datum(33, 1).data, validator: None, committee };
    assert_eq!(refused(DutyKind::Attester, attestation), Reject::Committee);
    let data = SyncAggregatorSelectionData { slot: Slot(33), subcommittee_index: SubcommitteeIndex(4) };
    let selection = Signed::SyncSelection { data, validator: ValidatorIndex(1) };
    assert!(matches!(refused(DutyKind::PrepareSyncContribution, selection), Reject::Content(_)));
}

/// A group of so many RANDAO reveals, all of one validator.
fn reveals(count: usize) -> Vec<u8> {
    let mut buffer = unsigned_varint::encode::usize_buffer();
    [&sized(&[0; 8]), unsigned_varint::encode::usize(2 * count, &mut buffer), &[5; 102].repeat(count)]
        .concat()
}

#[test]
fn a_validator_counts_once_and_only_the_first_rejections_are_reported() {
    let decoded = decode(&[vec![7, 33], reveals(16_384)].concat());
    assert_eq!((decoded.set.partials.len(), decoded.refused.len()), (1, 16));
    assert!(decoded.refused.iter().all(|(_, reject)| *reject == Reject::TwiceTheKey));
}

#[test]
fn empty_groups_too_many_entries_and_unknown_duties_are_refused() {
    assert_eq!(rejection(&[vec![7, 33], reveals(0)].concat()), Reject::EmptySet);
    let too_many = [vec![7, 33], reveals(1), reveals(16_384)].concat();
    assert_eq!(rejection(&too_many), Reject::TooManyEntries { limit: 16_384 });
    assert_eq!(rejection(&[99, 33]), Reject::DutyType(99));
    assert_eq!(rejection(&[13, 33]), Reject::UnsupportedDuty(DutyKind::InfoSync));
}

/// Each entry gets a copy of the aggregate, whose format has room for all committees of a slot.
#[test]
fn an_aggregate_may_cover_the_largest_committee_but_not_two() {
    let codec = Codec::new(keys(4), Arc::new(spec_of(Preset::Mainnet)));
    let decode = |members: usize| {
        let (bits, data) = (vec![true; members], datum(33, 1).data);
        let votes = Attestation::of_committee(Preset::Mainnet, CommitteeIndex(0), &bits, data, PROOF);
        let aggregate = AggregateAndProof::new(ValidatorIndex(1), votes.expect("the format has room"), PROOF);
        let set = single(DutyKind::Aggregator, Signed::Aggregate(aggregate.into()));
        codec.bundle(&codec.encode_bundle(&set), FROM).map(|decoded| decoded.set.partials.len())
    };
    assert_eq!(decode(2048), Ok(1));
    assert_eq!(decode(4096), Err(Reject::Malformed("bundle: a signed object is too long")));
}

#[test]
fn a_slot_of_31_attesters_takes_at_most_an_eighth_of_charons_bytes() {
    const SLOT: u64 = 13_000_000;
    let data: BTreeMap<_, _> = (1..=31).map(|number| (group_key(number), datum(SLOT, number))).collect();
    let partial = |(key, AttesterDatum { data, duty }): (&GroupKey, &AttesterDatum)| {
        // An index of the size that mainnet has.
        let validator = Some(ValidatorIndex(2_200_000 + duty.validator_index.0));
        let signed = Signed::Attestation { data: *data, validator, committee: duty.committee_index };
        (*key, Partial { share: share(2), signed, signature: SIGNATURE })
    };
    let set = PartialSet { duty: attester(SLOT), partials: data.iter().map(partial).collect() };
    let value = charon::value(&spec(), Content::Attester(data.into()));
    let (mut fast, mut old) = (codec().encode_bundle(&set).len(), codec().encode_partials(&set).len());
    assert_eq!(fast, 136 + 31 * 107);
    for kind in [Kind::Prepare, Kind::Commit] {
        let message = charon::sign(&key(1), FROM, set.duty, draft(kind, Some(&value)));
        let vote = ConsensusMessage { duty: set.duty, message, values: vec![value.clone()] };
        fast += phalanx::encode_vote(&vote, false).len();
        old += charon::encode_consensus(&vote).len();
    }
    assert!(8 * fast <= old, "{fast} of {old} bytes");
}
