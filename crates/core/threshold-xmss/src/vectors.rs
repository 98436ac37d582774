//! Checks this crate's hashes, and the verifier that it uses, against the vectors of the leanXMSS specification.

use crate::scheme::{Address, CHAINS, Message, PublicKey};
use crate::search::codeword;
use crate::sponge::Digest;

/// Verifies with the functions that make and open leaves.
fn climbs_to_root(key: &PublicKey, message: &Message, signature: &[u8]) -> Option<bool> {
    let (leaf, rest) = signature.split_first_chunk().filter(|_| signature.len() == 2_264)?;
    let (leaf, parameter) = (u32::from_be_bytes(*leaf), key.parameter());
    let (randomizer, rest) = rest.as_chunks::<20>().0.split_first()?;

    let digits = codeword(key, leaf, message, randomizer)?;
    let ends: [Digest; CHAINS] =
        std::array::from_fn(|chain| parameter.end_of(leaf, chain, digits[chain].into(), rest[chain]));
    let mut node = parameter.hash_all([(Address::Leaf(leaf), ends.as_flattened())].into_iter())[0];

    for (below, sibling) in (0..).zip(&rest[CHAINS..]) {
        let pair = if leaf >> below & 1 == 0 { [node, *sibling] } else { [*sibling, node] };
        node = parameter
            .hash(Address::Node { level: below + 1, index: leaf >> below >> 1 }, pair.as_flattened());
    }
    Some(PublicKey::new(parameter, node) == *key)
}

#[test]
#[ignore = "needs the conformance vectors"]
fn all_signatures_get_the_expected_verdict() {
    let lines = test_inputs::leanxmss_lines();
    assert!(lines.len() >= 333);

    for line in lines {
        let vector: serde_json::Value = serde_json::from_str(&line).expect("JSON");
        let bytes = |field: &str| const_hex::decode(vector[field].as_str().expect("text")).expect("hex");

        let verdicts = match (bytes("public_key").try_into(), bytes("message").try_into()) {
            (Ok(key), Ok(message)) => {
                let (key, signature) = (PublicKey(key), bytes("signature"));
                [key.accepts(&message, &signature), climbs_to_root(&key, &message, &signature) == Some(true)]
            }
            _ => [false; 2],
        };
        assert_eq!(verdicts, [vector["expected"] == true; 2], "{}", vector["id"]);
    }
}
