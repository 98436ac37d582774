//! Which partial signatures are kept, and when they are combined.

use eth::{Epoch, PublicKeyBytes, Slot};

use super::*;

const ROOT: Root = Root([1; 32]);
const OTHER: Root = Root([2; 32]);

fn key(number: u8) -> GroupKey {
    GroupKey(PublicKeyBytes([number; 48]))
}

fn share(number: u8) -> ShareIndex {
    ShareIndex::new(number).expect("not zero")
}

fn partial(number: u8) -> Partial {
    let signed = Signed::Randao { epoch: Epoch(0) };
    Partial { share: share(number), signed, signature: SignatureBytes([number; 96]) }
}

fn signatures(kind: DutyKind) -> PartialSignatures {
    PartialSignatures::new(Duty::new(Slot(1), kind))
}

/// An older Charon keeps one selection of a validator, and refuses a whole set for a second one.
#[test]
fn a_set_for_further_subcommittees_has_only_their_members() {
    let selection = |validator: u8, subcommittee: u64| {
        let data = eth::SyncAggregatorSelectionData {
            slot: Slot(1),
            subcommittee_index: SubcommitteeIndex(subcommittee),
        };
        let signed = Signed::SyncSelection { data, validator: eth::ValidatorIndex(validator.into()) };
        (key(validator), Partial { signed, ..partial(1) })
    };
    let signed = vec![selection(1, 0), selection(1, 2), selection(2, 1), selection(3, 0), selection(3, 3)];
    let sets = PartialSet::of(Duty::new(Slot(1), DutyKind::PrepareSyncContribution), signed);
    let places = |set: &PartialSet| {
        let assignment = |(key, partial): (&GroupKey, &Partial)| {
            (key.0.0[0], partial.signed.assignment(*key).subcommittee.0)
        };
        set.partials.iter().map(assignment).collect::<Vec<_>>()
    };
    let places: Vec<_> = sets.iter().map(places).collect();
    assert_eq!(places, [vec![(1, 2), (2, 1), (3, 3)], vec![(1, 0), (3, 0)]]);
}

#[test]
fn one_root_with_a_threshold_is_combined_once() {
    let mut signatures = signatures(DutyKind::Attester);
    assert_eq!(signatures.add(key(1), ROOT, partial(1)), Added::New);
    assert_eq!(signatures.add(key(1), ROOT, partial(1)), Added::Known);
    assert_eq!(signatures.add(key(1), OTHER, partial(1)), Added::Conflicting);
    assert_eq!(signatures.add(key(1), OTHER, partial(2)), Added::New);
    assert_eq!(signatures.add(key(1), ROOT, partial(3)), Added::New);
    assert!(signatures.ready(3).is_empty(), "three shares, but over two roots");
    assert_eq!(signatures.add(key(1), ROOT, partial(4)), Added::New);
    let [(_, combine)] = &signatures.ready(3)[..] else { panic!("one is ready") };
    assert_eq!(combine.signing_root, ROOT);
    assert_eq!(combine.partials.iter().map(|(share, _)| share.number()).collect::<Vec<_>>(), [1, 3, 4]);
    assert!(signatures.ready(3).is_empty(), "it is being combined");
    let signature = Some(SignatureBytes([9; 96]));
    let complete = signatures.combined(key(1).into(), Combination { signature, culprits: vec![] });
    assert_eq!(complete.map(|complete| complete.root), Some(ROOT));
    assert!(signatures.signature(&key(1).into()).is_some() && signatures.ready(3).is_empty());
}

/// A client may hand in a wrong signature and then the right one, which must be verified.
#[test]
fn only_the_very_same_signature_of_a_share_is_known() {
    let mut signatures = signatures(DutyKind::Attester);
    assert!(signatures.is_empty());
    signatures.add(key(1), ROOT, partial(1));
    assert!(!signatures.is_empty());
    let status = |validator, number, root, signature| {
        let signature = SignatureBytes([signature; 96]);
        signatures.signature_status(&key(validator).into(), share(number), root, &signature)
    };
    assert_eq!(status(1, 1, ROOT, 1), SignatureStatus::Known);
    assert_eq!(status(1, 1, ROOT, 2), SignatureStatus::New);
    assert_eq!(status(1, 1, OTHER, 1), SignatureStatus::Otherwise);
    assert_eq!(status(1, 1, OTHER, 2), SignatureStatus::Otherwise);
    assert_eq!(status(1, 2, ROOT, 1), SignatureStatus::New);
    assert_eq!(status(2, 1, ROOT, 1), SignatureStatus::New);
}

/// The third share names another validator, which the signature does not cover, and the fourth has signed another root.
#[test]
fn equal_messages_are_kept_once_and_each_share_keeps_its_own() {
    let signed = [(3, ROOT, 8), (2, ROOT, 7), (1, ROOT, 7), (4, OTHER, 7)];
    let message =
        |validator| Signed::CommitteeSelection { slot: Slot(1), validator: eth::ValidatorIndex(validator) };
    let (mut signatures, assignment) = (signatures(DutyKind::PrepareAggregator), Assignment::from(key(1)));
    for (number, root, validator) in signed {
        signatures.add(key(1), root, Partial { signed: message(validator), ..partial(number) });
    }
    let copies = |signatures: &PartialSignatures| {
        for (number, root, validator) in signed {
            let own = signatures.of_share(share(number)).remove(0).1;
            assert!(are_alike((root, &own.signed), (root, &message(validator))), "share {number}");
            assert_eq!(
                signatures.signature_status(&assignment, own.share, root, &own.signature),
                SignatureStatus::Known
            );
        }
        let messages =
            signatures.assignments[&assignment].partials.iter().filter_map(|stored| stored.message.as_ref());
        messages.map(Arc::as_ptr).collect::<BTreeSet<_>>().len()
    };
    assert_eq!((copies(&signatures), signatures.ready(3).len()), (3, 1));
    signatures
        .combined(assignment, Combination { signature: Some(SignatureBytes([9; 96])), culprits: vec![] });
    assert_eq!(copies(&signatures), 2, "that of the first two shares is the complete signature's");
    assert_eq!(signatures.shares(&assignment), [1, 2, 3, 4].map(share));
}

#[test]
fn a_duty_that_is_over_keeps_partial_signatures_only_where_no_complete_one_is() {
    let mut signatures = signatures(DutyKind::PrepareAggregator);
    for (validator, number) in [(1, 1), (1, 2), (1, 3), (2, 1), (2, 2)] {
        signatures.add(key(validator), ROOT, partial(number));
    }
    let (assignment, _) = signatures.ready(3).remove(0);
    signatures
        .combined(assignment, Combination { signature: Some(SignatureBytes([9; 96])), culprits: vec![] });
    signatures.keep_only_complete();
    signatures.keep_only_complete();
    assert_eq!(signatures.signature(&assignment), Some(SignatureBytes([9; 96])));
    assert_eq!(Vec::from_iter(signatures.signatures()), [(&assignment, &SignatureBytes([9; 96]))]);
    let again = Complete { root: ROOT, signed: partial(1).signed, signature: SignatureBytes([8; 96]) };
    assert!(!signatures.learn(assignment, &again));
    assert_eq!(
        [1, 2].map(|validator| signatures.add(key(validator), ROOT, partial(4))),
        [Added::Known, Added::New]
    );
    assert_eq!((signatures.len(), signatures.ready(3).len()), (3, 1));
    assert!(signatures.learn(key(2).into(), &again), "a proof may still become complete");
    assert_eq!(signatures.signatures().count(), 2);
}

#[test]
fn of_a_published_attestation_only_its_signers_remain() {
    let mut signatures = signatures(DutyKind::Attester);
    for validator in 1..=2 {
        [1, 2, 4].into_iter().for_each(|number| _ = signatures.add(key(validator), ROOT, partial(number)));
    }
    let complete = SignatureBytes([9; 96]);
    for (assignment, _) in signatures.ready(3) {
        signatures.combined(assignment, Combination { signature: Some(complete), culprits: vec![] });
    }
    let (published, refused) = (Assignment::from(key(1)), Assignment::from(key(2)));
    signatures.publish(&published);
    signatures.keep_only_signers();
    assert_eq!(signatures.len(), 3, "the signatures of the other seat stay");
    assert_eq!([published, refused].map(|assignment| signatures.is_published(&assignment)), [true, false]);
    assert_eq!([published, refused].map(|assignment| signatures.signature(&assignment)), [Some(complete); 2]);

    let late = [(ROOT, 3), (ROOT, 3), (OTHER, 3), (ROOT, 1), (OTHER, 1)];
    assert_eq!(
        late.map(|(root, number)| signatures.add(key(1), root, partial(number))),
        [Added::New, Added::Known, Added::Conflicting, Added::Known, Added::Conflicting]
    );
    assert_eq!(signatures.shares(&published), [1, 2, 3, 4].map(share));
    assert!(signatures.ready(3).is_empty(), "it is not published again");
    assert_eq!(
        [ROOT, OTHER].map(|root| signatures.signature_status(&published, share(1), root, &complete)),
        [SignatureStatus::New, SignatureStatus::Otherwise],
        "no signature counts as verified, and no second root is signed"
    );
}

#[test]
fn what_was_given_up_is_combined_again() {
    let mut signatures = signatures(DutyKind::Attester);
    (1..=3).for_each(|number| _ = signatures.add(key(1), ROOT, partial(number)));
    assert_eq!(signatures.ready(3).len(), 1);
    signatures.give_up_combining(&key(1).into());
    assert_eq!(signatures.ready(3).len(), 1);
}

#[test]
fn culprits_stay_out_and_others_take_their_place() {
    let mut signatures = signatures(DutyKind::Attester);
    (1..=3).for_each(|number| _ = signatures.add(key(1), ROOT, partial(number)));
    assert_eq!(signatures.ready(3).len(), 1);
    // The fourth arrives while the three are combined, one of them wrong.
    signatures.add(key(1), ROOT, partial(4));
    assert!(
        signatures
            .combined(key(1).into(), Combination { signature: None, culprits: vec![share(2)] })
            .is_none()
    );
    assert_eq!(signatures.add(key(1), ROOT, partial(2)), Added::Conflicting, "one chance");
    let [(_, combine)] = &signatures.ready(3)[..] else { panic!("three good ones are left") };
    assert_eq!(combine.partials.iter().map(|(share, _)| share.number()).collect::<Vec<_>>(), [1, 3, 4]);
}

#[test]
fn what_gave_nothing_without_a_culprit_is_not_tried_again() {
    let mut signatures = signatures(DutyKind::Attester);
    (1..=3).for_each(|number| _ = signatures.add(key(1), ROOT, partial(number)));
    assert_eq!(signatures.ready(3).len(), 1);
    assert!(signatures.combined(key(1).into(), Combination { signature: None, culprits: vec![] }).is_none());
    assert!(signatures.ready(3).is_empty(), "the same again would give nothing again");
    signatures.add(key(1), ROOT, partial(4));
    assert_eq!(signatures.ready(3).len(), 1, "one more may change that");
}

#[test]
fn a_share_signs_for_few_validators_where_one_has_the_duty() {
    for (kind, most) in [(DutyKind::Proposer, 1), (DutyKind::Randao, 4), (DutyKind::Attester, 200)] {
        let mut signatures = signatures(kind);
        for number in 1..=most {
            assert_eq!(signatures.add(key(number), ROOT, partial(1)), Added::New, "{kind}");
        }
        assert_eq!(signatures.add(key(1), ROOT, partial(1)), Added::Known, "{kind}");
        let one_more = if kind == DutyKind::Attester { Added::New } else { Added::OtherValidator };
        assert_eq!(signatures.add(key(most + 1), ROOT, partial(1)), one_more, "{kind}");
        assert_eq!(
            signatures.add(key(most + 1), ROOT, partial(2)),
            Added::New,
            "{kind}: shares may disagree"
        );
    }
}
