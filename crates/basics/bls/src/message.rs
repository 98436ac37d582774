//! Hashes messages to curve points, and signs the hashed messages.

use std::fmt;

use blst::blst_p2_affine;

use crate::native::points::{self, Curve, G2};
use crate::signature::DOMAIN_SEPARATION_TAG;
use crate::{SecretKey, Signature};

/// A message hashed to a point of G2 (RFC 9380).
///
/// Hashing is half the work of signing. Keeping the point saves time when many keys sign one message. It also helps when a signer verifies
/// its own signature.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct HashedMessage(pub(crate) blst_p2_affine);

impl HashedMessage {
    /// Hashes a message to the curve. In Ethereum, the message is a 32-byte signing root.
    pub fn new(message: &[u8]) -> HashedMessage {
        HashedMessage::each([message])[0]
    }

    /// Hashes several messages, in order. This is slightly faster than hashing each message alone.
    pub fn each<'a>(messages: impl IntoIterator<Item = &'a [u8]>) -> Vec<HashedMessage> {
        let hash = |message| points::hash_to_g2(message, DOMAIN_SEPARATION_TAG);
        let points: Vec<_> = messages.into_iter().map(hash).collect();
        G2::to_affine(&points).into_iter().map(HashedMessage).collect()
    }

    /// Returns the hashed point as a [`Signature`]. Signing the message with a secret key of value 1 would give the same point.
    pub fn to_point(&self) -> Signature {
        Signature(self.0.into())
    }

    /// Rebuilds a hashed message from the output of [`HashedMessage::to_point`]. A hashed message and a signature are both points of G2, so
    /// the [`Signature`] type is reused here. `point` is not a real signature.
    pub fn from_point(point: Signature) -> HashedMessage {
        HashedMessage(point.0.into())
    }
}

/// Signs each message with its key, in order. The results equal those of [`SecretKey::sign`].
pub fn sign_each<'a>(pairs: impl IntoIterator<Item = (&'a SecretKey, &'a HashedMessage)>) -> Vec<Signature> {
    let sign =
        |(key, message): (&SecretKey, &HashedMessage)| points::signature_point(&message.0, (&key.0).into());
    let points: Vec<_> = pairs.into_iter().map(sign).collect();

    // A hashed message times a secret key is in the subgroup and is never the identity, so no check is needed.
    G2::to_affine(&points).into_iter().map(|point| Signature(point.into())).collect()
}

impl fmt::Debug for HashedMessage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("HashedMessage")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_key_signs_its_message() {
        let keys: Vec<SecretKey> =
            (1..4u8).map(|number| SecretKey::from_wide_be(&[number; 32]).expect("not zero")).collect();
        let messages = [&b"one"[..], b"two", b"three"];
        let hashed = HashedMessage::each(messages);
        let expected = keys.iter().zip(messages).map(|(key, message)| key.sign(message));
        assert_eq!(sign_each(keys.iter().zip(&hashed)), expected.collect::<Vec<_>>());
        assert!(HashedMessage::each([]).is_empty() && sign_each([]).is_empty());
    }
}
