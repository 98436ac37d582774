//! Combining without a pairing.

use bls::{MOST_UNANIMOUS, PartialSignature, SecretKey, ShareIndex, interpolate_unanimous};

const MESSAGE: [u8; 32] = [5; 32];

/// Returns the group signature and each share's partial signature.
fn signatures(threshold: u8, shares: u8) -> ([u8; 96], Vec<[u8; 96]>) {
    let secret = SecretKey::from_bytes(&[3; 32]).expect("a key");
    let mut next = 0;
    let mut randomness = |bytes: &mut [u8]| {
        next += 1;
        bytes.fill(next);
    };

    let shares = bls::split(&secret, threshold, shares, &mut randomness).expect("shares");
    let partials = shares.iter().map(|(_, share)| share.sign(&MESSAGE).to_bytes());
    (secret.sign(&MESSAGE).to_bytes(), partials.collect())
}

fn interpolate(threshold: u8, partials: &[[u8; 96]], own: Option<u8>) -> Option<[u8; 96]> {
    let decoded = own.and_then(|number| {
        let share = ShareIndex::new(number).expect("an index");
        PartialSignature::from_bytes(share, &partials[usize::from(number) - 1]).ok()
    });
    interpolate_unanimous(threshold, &Vec::from_iter(partials), decoded)
}

#[test]
fn every_node_gets_the_group_signature() {
    for (threshold, shares) in [(2, 3), (3, 4), (4, 6), (5, 7), (7, 10), (9, 13)] {
        let (group, partials) = signatures(threshold, shares);
        for own in (1..=shares).map(Some).chain([None]) {
            assert_eq!(interpolate(threshold, &partials, own), Some(group), "{own:?} of {shares}");
        }
    }
}

#[test]
fn a_wrong_partial_of_any_share_is_noticed_by_every_node() {
    let is_on_curve =
        |bytes: &[u8; 96]| PartialSignature::from_bytes(ShareIndex::new(1).expect("one"), bytes).is_ok();
    let with_x =
        |x: u8| std::array::from_fn(|place| [0x80, 0, x][usize::from(place > 0) + usize::from(place == 95)]);
    let outside_subgroup: [u8; 96] =
        (1..=u8::MAX).map(with_x).find(is_on_curve).expect("half of all x are on the curve");

    for (threshold, shares) in [(3, 4), (5, 7)] {
        let (group, partials) = signatures(threshold, shares);
        for liar in 0..partials.len() {
            let mut negated = partials[liar];
            negated[0] ^= 0x20;

            for wrong in [group, negated, outside_subgroup, [0xff; 96]] {
                let mut partials = partials.clone();
                partials[liar] = wrong;
                for own in 1..=shares {
                    assert_eq!(interpolate(threshold, &partials, Some(own)), None, "{liar} of {shares}");
                }
            }
        }
    }
}

#[test]
fn there_is_no_result_without_a_spare_share_or_with_too_many() {
    assert_eq!(interpolate(3, &signatures(3, 3).1, None), None);
    assert_eq!(interpolate(10, &signatures(10, MOST_UNANIMOUS as u8 + 1).1, None), None);
}
