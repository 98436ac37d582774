//! Messages that follow each other are hashed once if they are the same. Here they are nearly the same.

use std::sync::Arc;
use std::time::{Duration, Instant};

use bls::SecretKey;
use cluster::{GroupKey, Signed};
use custody::{Keyring, Message, OrderedMessage, Signer, SigningOrder};
use eth::{
    AttestationData, CommitteeIndex, Fork, Genesis, Preset, PublicKeyBytes, Root, SignatureBytes, Slot, Spec,
    ValidatorIndex, Version,
};

use crate::setting::*;

fn spec() -> Spec {
    let genesis = Genesis {
        genesis_time: 0,
        genesis_validators_root: NETWORK,
        genesis_fork_version: Version([0, 0, 0, 1]),
    };
    Spec::local(Preset::Minimal, genesis, 12_000, Fork::Fulu)
}

#[test]
fn each_vote_of_an_order_has_the_signing_root_of_its_own_data() {
    let changes: [fn(&mut AttestationData); 7] = [
        |data| data.slot.0 += 1,
        |data| data.index.0 += 1,
        |data| data.beacon_block_root = root(1),
        |data| data.source.epoch.0 += 1,
        |data| data.source.root = root(1),
        |data| data.target.epoch.0 += 1,
        |data| data.target.root = root(1),
    ];
    let spec = spec();
    for change in changes {
        let (one, mut other) = (AttestationData::default(), AttestationData::default());
        change(&mut other);
        let votes = [one, one, other, other, one].map(|data| Signed::Attestation {
            data,
            validator: None,
            committee: CommitteeIndex(0),
        });
        let ordered = OrderedMessage::all(votes.iter().map(|vote| (key(1), vote.clone().into())), &spec);
        let roots: Vec<Root> = ordered.iter().map(|message| message.signing_root()).collect();
        assert_eq!(roots, votes.map(|vote| vote.signing_root(&spec)), "{other:?}");
    }
}

/// Every pattern of two messages over three validators, with the key of each of them missing in turn.
#[tokio::test]
async fn each_message_of_an_order_is_signed_as_it_would_be_alone() {
    let secrets = [1, 2, 3].map(|number| SecretKey::from_bytes(&[number; 32]).expect("a secret key"));
    let keys = secrets.each_ref().map(|secret| GroupKey(PublicKeyBytes(secret.public_key().to_bytes())));
    let spec = spec();
    for (missing, pattern) in (0..4).flat_map(|missing| (0..8).map(move |pattern: u8| (missing, pattern))) {
        let held = (0..3).filter(|place| *place != missing).map(|place| secrets[place].clone());
        let keyring = Arc::new(Keyring::of_whole_keys(held));
        let message = |place: usize| {
            let mut block = Root::ZERO;
            block.0[31] = pattern >> place & 1;
            Message::from(Signed::SyncMessage {
                slot: Slot(1),
                block,
                validator: ValidatorIndex(place as u64),
            })
        };
        let messages = (0..3).map(|place| (keys[place], message(place)));
        let order = SigningOrder::unslashable(messages, &spec, Instant::now() + Duration::from_secs(60));
        let signed = keyring.sign(order.expect("they cannot be slashed")).await;
        let plain = |place: usize| {
            SignatureBytes(secrets[place].sign(message(place).signing_root(&spec).as_bytes()).to_bytes())
        };
        let expected: Vec<_> = (0..3).map(|place| (place != missing).then(|| plain(place))).collect();
        assert_eq!(signed.into_iter().map(Result::ok).collect::<Vec<_>>(), expected, "pattern {pattern}");
    }
}
