//! The byte encodings of cluster files: hex, and partly base64 in the two oldest versions.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use eth::{Address, Root};

use crate::{Error, FormatVersion};

/// The encoding of signatures, hashes and share keys in a file.
#[derive(Clone, Copy)]
pub(crate) enum ByteEncoding {
    Hex,
    Base64,
}

impl ByteEncoding {
    pub(crate) fn of(version: FormatVersion) -> ByteEncoding {
        if version <= FormatVersion::V1_1 { ByteEncoding::Base64 } else { ByteEncoding::Hex }
    }

    /// Decodes a byte field of any length. An absent or empty string yields no bytes.
    pub(crate) fn read(self, field: &'static str, text: Option<String>) -> Result<Vec<u8>, Error> {
        let text = text.unwrap_or_default();
        match self {
            ByteEncoding::Hex => const_hex::decode(text).map_err(|_| Error::Field { field, expected: "hex" }),
            ByteEncoding::Base64 => {
                STANDARD.decode(text).map_err(|_| Error::Field { field, expected: "base64" })
            }
        }
    }

    /// Decodes a field of exactly `N` bytes. An absent or empty string yields zeros.
    pub(crate) fn read_fixed<const N: usize>(
        self,
        field: &'static str,
        text: Option<String>,
    ) -> Result<[u8; N], Error> {
        let bytes = self.read(field, text)?;
        if bytes.is_empty() {
            return Ok([0; N]);
        }
        bytes.try_into().map_err(|_| Error::FieldLength { field, expected: N })
    }

    /// Decodes a 32-byte hash from hex or base64, as selected by `self`. An absent or empty string yields zeros. `field` names the field in
    /// errors.
    pub(crate) fn read_root(self, field: &'static str, text: Option<String>) -> Result<Root, Error> {
        self.read_fixed(field, text).map(Root)
    }

    pub(crate) fn write(self, bytes: &[u8]) -> String {
        match self {
            _ if bytes.is_empty() => String::new(),
            ByteEncoding::Hex => const_hex::encode_prefixed(bytes),
            ByteEncoding::Base64 => STANDARD.encode(bytes),
        }
    }
}

/// An execution layer address, exactly as it is written in a cluster file.
///
/// The original text is kept for two reasons. The oldest versions of the file format hash the text rather than the address's bytes. And the
/// case of the letters is a checksum.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AddressText {
    text: String,
    address: Option<Address>,
}

impl AddressText {
    /// Parses a 20-byte hex address. An absent or empty string means no address.
    pub(crate) fn read(field: &'static str, text: Option<String>) -> Result<AddressText, Error> {
        let text = text.unwrap_or_default();
        if text.is_empty() {
            return Ok(AddressText::default());
        }
        let address = text.parse().map_err(|_| Error::FieldLength { field, expected: 20 })?;
        Ok(AddressText { text, address: Some(address) })
    }

    /// Returns the parsed address, or `None` if the field was empty or absent in the cluster file.
    pub fn address(&self) -> Option<Address> {
        self.address
    }

    /// The text as written in the file.
    pub fn as_str(&self) -> &str {
        &self.text
    }

    /// Returns the bytes to hash: the 20 address bytes, or none if there is no address.
    pub(crate) fn bytes(&self) -> &[u8] {
        self.address.as_ref().map_or(&[], |address| address.as_bytes().as_slice())
    }
}

impl From<Address> for AddressText {
    fn from(address: Address) -> AddressText {
        AddressText { text: address.to_string(), address: Some(address) }
    }
}
