//! Priorities on the wire: what is refused.

use std::sync::Arc;

use duty::priority::{BUILDER, CommonPriorities, PROPOSALS, PriorityError, SignedPriorities};
use duty::{Content, DutyKind};
use fixtures::samples::{key, keys, priorities_of, signed_priorities, spec};
use qbft::PeerIndex;
use wire::Reject;
use wire::charon::{self, Codec};

fn codec() -> Codec {
    Codec::new(keys(4), Arc::new(spec()))
}

#[test]
fn preferences_that_are_unsound_or_not_the_senders_are_refused() {
    let refused = |signed: &SignedPriorities| {
        codec().priorities(&charon::encode_priorities(signed), PeerIndex(1)).expect_err("it is refused")
    };
    let sound = signed_priorities(1, &[(PROPOSALS, &[BUILDER, "full"])]);
    assert_eq!(codec().priorities(&charon::encode_priorities(&sound), PeerIndex(1)), Ok(sound.clone()));
    assert_eq!(refused(&signed_priorities(2, &[])), Reject::PeerIdentity);
    assert_eq!(refused(&signed_priorities(9, &[])), Reject::PeerIdentity, "it is no peer");
    let forged = charon::sign_priorities(&key(2), priorities_of(1, &[]));
    assert_eq!(refused(&forged), Reject::Signature(PeerIndex(1)));
    assert_eq!(
        refused(&signed_priorities(1, &[("a", &["x", "x"])])),
        Reject::Priorities(PriorityError::DuplicatePriority)
    );
    let names: Vec<String> = (0..1_000).map(|number| number.to_string()).collect();
    let names: Vec<&str> = names.iter().map(String::as_str).collect();
    assert_eq!(
        refused(&signed_priorities(1, &[("a", &names)])),
        Reject::Priorities(PriorityError::TooManyPriorities)
    );
    let topics: Vec<(&str, &[&str])> = names[..101].iter().map(|name| (*name, &[][..])).collect();
    assert_eq!(refused(&signed_priorities(1, &topics)), Reject::Priorities(PriorityError::TooManyTopics));
    let mut other = priorities_of(1, &[]);
    other.duty.kind = DutyKind::Attester;
    assert_eq!(
        refused(&charon::sign_priorities(&key(1), other)),
        Reject::UnsupportedDuty(DutyKind::Attester)
    );
    let bytes = charon::encode_priorities(&sound);
    for length in 0..bytes.len() {
        // A truncated message must not panic.
        assert!(codec().priorities(&bytes[..length], PeerIndex(1)).is_err(), "{length}");
    }
}

/// The priorities of each peer in a leader's result must be signed by that peer.
#[test]
fn a_result_with_a_forged_preference_is_refused() {
    let forged = charon::sign_priorities(&key(2), priorities_of(3, &[]));
    for (by, expected) in [(signed_priorities(3, &[]), None), (forged, Some(Reject::Signature(PeerIndex(3))))]
    {
        let common = CommonPriorities { reports: vec![signed_priorities(1, &[]), by], topics: vec![] };
        let value = charon::value(&spec(), Content::Priorities(common.into()));
        assert_eq!(codec().value(DutyKind::InfoSync, &value.bytes).err(), expected);
    }
}
