//! Partial signatures that only one operator's command can read. They pass through the nodes in the place of plain ones.
//!
//! The envelope is the length of an age file in four bytes, that file, and zeros up to a multiple of a signature's length.

use std::io::{Read, Write};

use age::pq::{Identity, Recipient};
use age::secrecy::ExposeSecret;
use eth::SignatureBytes;
use zeroize::Zeroizing;

/// The secret that opens envelopes.
pub struct EnvelopeKey(Identity);

impl EnvelopeKey {
    /// The content of the file of a new one.
    pub fn generate() -> Zeroizing<String> {
        Identity::generate().to_string().expose_secret().to_owned().into()
    }

    /// The key in a file with this content.
    pub fn parse(content: &str) -> Option<EnvelopeKey> {
        content.trim().parse().ok().map(EnvelopeKey)
    }

    /// Its public key.
    pub fn recipient(&self) -> String {
        self.0.to_public().to_string()
    }

    /// Encrypts signatures. `None` if the recipient is no public key.
    pub fn seal(recipient: &str, signatures: &[SignatureBytes]) -> Option<Vec<SignatureBytes>> {
        let recipient: Recipient = recipient.parse().ok()?;
        let mut writer = age::Encryptor::with_recipients(std::iter::once(&recipient as _))
            .ok()?
            .wrap_output(Vec::new())
            .ok()?;
        signatures.iter().try_for_each(|signature| writer.write_all(&signature.0)).ok()?;
        let file = writer.finish().ok()?;
        let mut bytes = [&u32::try_from(file.len()).ok()?.to_be_bytes(), &file[..]].concat();
        bytes.resize(bytes.len().next_multiple_of(size_of::<SignatureBytes>()), 0);
        Some(signatures_in(&bytes))
    }

    /// The signatures, which are not verified. `None` if the envelope is damaged, or for another key.
    pub fn open(&self, envelope: &[SignatureBytes]) -> Option<Vec<SignatureBytes>> {
        let bytes: Vec<u8> = envelope.iter().flat_map(|part| part.0).collect();
        let (length, rest) = bytes.split_first_chunk()?;
        let encrypted = rest.get(..u32::from_be_bytes(*length) as usize)?;
        let decryptor = age::Decryptor::new_buffered(encrypted).ok()?;
        let mut plain = Vec::new();
        decryptor.decrypt(std::iter::once(&self.0 as _)).ok()?.read_to_end(&mut plain).ok()?;
        Some(signatures_in(&plain))
    }
}

fn signatures_in(bytes: &[u8]) -> Vec<SignatureBytes> {
    bytes.as_chunks().0.iter().copied().map(SignatureBytes).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_its_key_opens_an_envelope_and_it_has_room_in_a_statement() {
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
