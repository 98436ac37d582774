//! An *envelope* holds partial signatures of voluntary exits, encrypted so that only one operator can read them and assemble the signed
//! exits. It is packed into a list of signature-sized pieces, so that the nodes can relay it in the same message as unencrypted partial
//! signatures.
//!
//! An envelope has three parts: a 4-byte length, a ciphertext of that length in the format of the `age` library, and zero padding. The
//! padding makes the total a multiple of a signature's length.

use std::io::{self, Read, Write};

use age::pq::{Identity, Recipient};
use age::secrecy::ExposeSecret;
use eth::SignatureBytes;
use zeroize::Zeroizing;

/// The secret key that decrypts *envelopes*. An envelope holds partial signatures that are encrypted for one operator. A
/// [`ShareExport`](crate::ShareExport) is encrypted to the same kind of key.
pub struct EnvelopeKey(Identity);

impl EnvelopeKey {
    /// Generates a secret key, and returns it as text to be stored in a file. Other operators encrypt their partial exit signatures to the
    /// matching public key.
    pub fn generate() -> Zeroizing<String> {
        Identity::generate().to_string().expose_secret().to_owned().into()
    }

    /// Parses a secret key in the `age` text format, as `EnvelopeKey::generate` returns it. Returns `None` if the text is invalid.
    pub fn parse(content: &str) -> Option<EnvelopeKey> {
        content.trim().parse().ok().map(EnvelopeKey)
    }

    /// Returns the public key that belongs to this secret key. Other operators encrypt their partial exit signatures to it, so that only
    /// the holder of `self` can assemble the signed exits.
    pub fn recipient(&self) -> String {
        self.0.to_public().to_string()
    }

    /// Whether `text` is a public key, as [`EnvelopeKey::recipient`] returns it.
    pub fn is_recipient(text: &str) -> bool {
        text.parse::<Recipient>().is_ok()
    }

    /// Encrypts partial exit signatures to the public key `recipient`, so that only that key's owner can assemble the signed exits. Returns
    /// `None` if `recipient` is not a valid public key.
    ///
    /// The result, an *envelope*, is the ciphertext cut into signature-sized pieces. The pieces are not valid signatures. They have that
    /// type so that the nodes can relay an envelope like a list of signatures.
    pub fn seal(recipient: &str, signatures: &[SignatureBytes]) -> Option<Vec<SignatureBytes>> {
        let ciphertext = encrypt(recipient, |writer| {
            signatures.iter().try_for_each(|signature| writer.write_all(&signature.0))
        })?;
        // Put the length in front of the ciphertext, and pad with zeros to a whole number of pieces.
        let length = u32::try_from(ciphertext.len()).ok()?;
        let mut bytes = [&length.to_be_bytes(), &ciphertext[..]].concat();
        bytes.resize(bytes.len().next_multiple_of(size_of::<SignatureBytes>()), 0);
        Some(signatures_in(&bytes))
    }

    /// Decrypts the output of `seal`, and returns the partial signatures without verifying them. Returns `None` if the input is damaged or
    /// was encrypted to another key.
    pub fn open(&self, envelope: &[SignatureBytes]) -> Option<Vec<SignatureBytes>> {
        // An envelope is a byte string that was cut into 96-byte chunks, so that it fits a list of signatures. The string consists of the
        // ciphertext's length, the ciphertext, and padding.
        let bytes: Vec<u8> = envelope.iter().flat_map(|chunk| chunk.0).collect();
        let (length, rest) = bytes.split_first_chunk()?;
        let encrypted = rest.get(..u32::from_be_bytes(*length) as usize)?;
        Some(signatures_in(&self.decrypt(encrypted)?))
    }

    /// Returns `None` if the ciphertext is damaged or was encrypted to another key.
    pub(crate) fn decrypt(&self, ciphertext: &[u8]) -> Option<Zeroizing<Vec<u8>>> {
        let decryptor = age::Decryptor::new_buffered(ciphertext).ok()?;
        let mut reader = decryptor.decrypt(std::iter::once(&self.0 as _)).ok()?;

        // A reallocation would leave a copy in memory.
        let mut plain = Zeroizing::new(Vec::with_capacity(ciphertext.len()));
        reader.read_to_end(&mut plain).ok()?;
        Some(plain)
    }
}

/// Encrypts what `write` writes. Returns `None` if `recipient` is not a valid public key.
pub(crate) fn encrypt(
    recipient: &str,
    write: impl FnOnce(&mut dyn Write) -> io::Result<()>,
) -> Option<Vec<u8>> {
    let recipient: Recipient = recipient.parse().ok()?;
    let encryptor = age::Encryptor::with_recipients(std::iter::once(&recipient as _)).ok()?;

    let mut writer = encryptor.wrap_output(Vec::new()).ok()?;
    write(&mut writer).ok()?;
    writer.finish().ok()
}

fn signatures_in(bytes: &[u8]) -> Vec<SignatureBytes> {
    bytes.as_chunks().0.iter().copied().map(SignatureBytes).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_its_key_opens_an_envelope_and_it_has_room_in_a_message() {
        let [key, other] = [(); 2].map(|()| EnvelopeKey::parse(&EnvelopeKey::generate()).expect("a key"));
        for count in [1, 2, 63, 1_000, 10_000] {
            let signatures = vec![SignatureBytes([7; 96]); count];
            let envelope = EnvelopeKey::seal(&key.recipient(), &signatures).expect("a public key");
            assert!(
                (count..=count + count / 64 + 32).contains(&envelope.len())
                    && !envelope.contains(&signatures[0])
            );
            assert_eq!([&key, &other].map(|key| key.open(&envelope)), [Some(signatures), None]);
            assert_eq!((key.open(&envelope[1..]), key.open(&envelope[..1])), (None, None));
        }
        assert_eq!(EnvelopeKey::seal("age1x", &[]), None);
    }
}
