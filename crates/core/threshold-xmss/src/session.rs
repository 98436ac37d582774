//! Carries one secret response from one keeper to another.
//!
//! Each query has a fresh X-Wing key (ML-KEM-768 with X25519), which never reaches a disk. So a recording stays unreadable even if every
//! stored key is stolen later. The pair's channel key authenticates both the query and the response.

use aws_lc_rs::aead::{Aad, Nonce};
use serde::{Deserialize, Serialize};
use subtle::ConstantTimeEq as _;
use x_wing::{
    CIPHERTEXT_SIZE, Decapsulate as _, DecapsulationKey, Decapsulator as _, EncapsulationKey, KeyExport as _,
};
use zeroize::Zeroizing;

use crate::derive::Secret;

/// An X-Wing secret key.
pub(crate) struct Ephemeral(DecapsulationKey);

impl Ephemeral {
    pub(crate) fn new(random: &Secret) -> Ephemeral {
        Ephemeral(DecapsulationKey::from(random.0))
    }

    pub(crate) fn offer(&self) -> Vec<u8> {
        self.0.encapsulation_key().to_bytes().to_vec()
    }

    pub(crate) fn decapsulate(&self, capsule: &[u8]) -> Option<Secret> {
        Some(Secret(self.0.decapsulate(capsule.try_into().ok()?).into()))
    }
}

/// Returns a capsule for the owner of `offer`, and the secret in it. Returns `None` if the offer is no X-Wing key.
pub(crate) fn encapsulate(offer: &[u8], random: &Secret) -> Option<(Vec<u8>, Secret)> {
    let mut randomness = Zeroizing::new([0; x_wing::ENCAPSULATION_RANDOMNESS_SIZE]);
    random.add_stream(0, randomness.as_mut_slice());

    let (capsule, secret) =
        EncapsulationKey::try_from(offer).ok()?.encapsulate_deterministic((&*randomness).into());
    Some((capsule.to_vec(), Secret(secret.into())))
}

/// The part of a query that makes a secret response possible.
#[derive(Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Offer {
    #[serde(with = "const_hex::serde")]
    pub(crate) key: Vec<u8>,
    /// Without it, an intruder could have seeds sealed to a key of its own, and open them once it has stolen the channel key.
    #[serde(with = "const_hex::serde")]
    pub(crate) tag: [u8; 32],
}

/// One query and its response.
pub(crate) struct Session<'a> {
    pub(crate) channel_key: &'a Secret,
    pub(crate) requester: u8,
    pub(crate) responder: u8,
    pub(crate) topic: &'a [u8],
}

impl Session<'_> {
    pub(crate) fn offer(&self, own: &Ephemeral) -> Offer {
        let key = own.offer();
        Offer { tag: self.derive("query", &[&key]).0, key }
    }

    pub(crate) fn is_authentic(&self, offer: &Offer) -> bool {
        self.derive("query", &[&offer.key]).0.ct_eq(&offer.tag).into()
    }

    /// The offer must be authentic.
    pub(crate) fn seal(&self, offer: &Offer, content: &[u8], random: &Secret) -> Option<Vec<u8>> {
        let (capsule, secret) = encapsulate(&offer.key, random)?;
        let cipher = self.response_key(&offer.key, &capsule, &secret).cipher();

        let mut sealed = content.to_vec();
        let tag = cipher.seal_in_place_separate_tag(nonce(), Aad::empty(), &mut sealed).ok()?;
        Some([&capsule, &sealed, tag.as_ref()].concat())
    }

    pub(crate) fn open(&self, own: &Ephemeral, response: &[u8]) -> Option<Zeroizing<Vec<u8>>> {
        let (capsule, sealed) = response.split_at_checked(CIPHERTEXT_SIZE)?;
        let cipher = self.response_key(&own.offer(), capsule, &own.decapsulate(capsule)?).cipher();

        let mut content = Zeroizing::new(sealed.to_vec());
        let length = cipher.open_in_place(nonce(), Aad::empty(), &mut content).ok()?.len();
        content.truncate(length);
        Some(content)
    }

    pub(crate) fn response_key(&self, offer: &[u8], capsule: &[u8], secret: &Secret) -> Secret {
        self.derive("response", &[offer, capsule, &secret.0])
    }

    pub(crate) fn derive(&self, label: &str, parts: &[&[u8]]) -> Secret {
        let ends = [self.requester, self.responder];
        self.channel_key.derive(label, &[&[&ends[..], self.topic], parts].concat())
    }
}

/// Each capsule gives a new key, so the nonce can be zero.
fn nonce() -> Nonce {
    Nonce::assume_unique_for_key([0; 12])
}
