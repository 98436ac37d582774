//! What a liar needs to sign a changed message of Pedersen's algorithm: its key for the ceremony, and the signed bytes. Both
//! are computed here independently of the product.

use bls::SecretKey;
use dkg::{PedersenMessage, Seed};
use sha2::{Digest, Sha256};

pub fn ceremony_key(seed: &Seed) -> SecretKey {
    drawn_key(seed, "pedersen key", 0)
}

pub fn drawn_key(seed: &Seed, purpose: &str, number: u32) -> SecretKey {
    let length = [purpose.len() as u8];
    let secret = seed.to_bytes();
    let (purpose, number) = (purpose.as_bytes(), number.to_be_bytes());
    let stream = [b"phalanx/dkg/seed/v1", secret.as_slice(), &length, purpose, &number].concat();
    let mut counter = 0u64;
    let mut randomness = |bytes: &mut [u8]| {
        for chunk in bytes.chunks_mut(32) {
            let block = Sha256::digest([stream.as_slice(), &counter.to_be_bytes()].concat());
            chunk.copy_from_slice(&block[..chunk.len()]);
            counter += 1;
        }
    };
    SecretKey::random(&mut randomness).expect("good randomness")
}

/// Signs a changed message again (docs/protocol/wire.md 6.5). Its entries have to be in order.
pub fn sign(mut message: PedersenMessage, key: &SecretKey) -> PedersenMessage {
    let mut text = Vec::new();
    let mut put = |bytes: &[u8]| text.extend_from_slice(bytes);
    let signature = match &mut message {
        PedersenMessage::Deals(deals) => {
            put(&deals.dealer.to_be_bytes());
            deals.commitment.iter().for_each(|point| put(point));
            for deal in &deals.deals {
                put(&deal.member.to_be_bytes());
                put(&deal.sealed);
            }
            put(&deals.session);
            &mut deals.signature
        }
        PedersenMessage::Responses(responses) => {
            put(&responses.member.to_be_bytes());
            for response in &responses.responses {
                put(&response.dealer.to_be_bytes());
                put(&[u8::from(response.is_right)]);
            }
            put(&responses.session);
            &mut responses.signature
        }
        PedersenMessage::Justifications(shown) => {
            put(&shown.dealer.to_be_bytes());
            for justification in &shown.justifications {
                put(&justification.member.to_be_bytes());
                put(&justification.share);
            }
            put(&shown.session);
            &mut shown.signature
        }
        PedersenMessage::ShareKey(_) => return message,
    };
    *signature = key.sign_basic(&Sha256::digest(&text)).to_bytes();
    message
}
