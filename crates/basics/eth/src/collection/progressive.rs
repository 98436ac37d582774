//! Progressive SSZ collections (EIP-7916). Their types have no length limit, so a later fork can raise a limit without changing any roots.
//! Their length is bounded only by the message size.

use std::fmt;
use std::marker::PhantomData;
use std::ops::Deref;

use libssz::{DecodeError, SszDecode, SszEncode};
use libssz_derive::{HashTreeRoot, SszDecode, SszEncode};
use libssz_merkle::{HashTreeRoot, Node, Sha256Hasher, merkleize_progressive, mix_in_length, pack};
use serde::de::{Error as _, SeqAccess};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::WrongLength;
use super::bytes::HexVisitor;

/// The maximum size of a progressive byte list or bitlist to decode. This is `MAX_PAYLOAD_SIZE`, the largest message that the network
/// allows.
const LONGEST: usize = 10_485_760;

/// `ProgressiveList[T]`: a list whose type has no length limit. Dereferences to a slice.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProgressiveList<T>(libssz_types::ProgressiveList<T>);

/// `ProgressiveByteList`: a byte list whose type has no length limit, such as a transaction.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct ProgressiveBytes(Vec<u8>);

/// `ProgressiveBitList`: a bitlist whose type has no length limit.
#[derive(Clone, Debug, Default, PartialEq, Eq, SszEncode, SszDecode, HashTreeRoot)]
#[ssz(transparent)]
pub struct ProgressiveBits(libssz_types::ProgressiveBitlist);

impl<T> Default for ProgressiveList<T> {
    fn default() -> Self {
        Vec::new().into()
    }
}

impl<T> From<Vec<T>> for ProgressiveList<T> {
    fn from(items: Vec<T>) -> Self {
        ProgressiveList(items.into())
    }
}

impl<T> Deref for ProgressiveList<T> {
    type Target = [T];
    fn deref(&self) -> &[T] {
        &self.0
    }
}

impl<T: SszEncode> SszEncode for ProgressiveList<T> {
    fn is_fixed_size() -> bool {
        false
    }
    fn fixed_size() -> usize {
        0
    }
    fn encoded_len(&self) -> usize {
        self.0.encoded_len()
    }
    fn ssz_append(&self, buffer: &mut Vec<u8>) {
        self.0.ssz_append(buffer);
    }
}

impl<T: SszDecode> SszDecode for ProgressiveList<T> {
    fn is_fixed_size() -> bool {
        false
    }
    fn fixed_size() -> usize {
        0
    }
    fn from_ssz_bytes(bytes: &[u8]) -> Result<Self, DecodeError> {
        SszDecode::from_ssz_bytes(bytes).map(ProgressiveList)
    }
}

impl<T: HashTreeRoot + SszEncode> HashTreeRoot for ProgressiveList<T> {
    fn hash_tree_root(&self, hasher: &impl Sha256Hasher) -> Node {
        self.0.hash_tree_root(hasher)
    }
}

impl<T: Serialize> Serialize for ProgressiveList<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(self.iter())
    }
}

impl<'de, T: Deserialize<'de>> Deserialize<'de> for ProgressiveList<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_seq(Items(PhantomData))
    }
}

struct Items<T>(PhantomData<T>);

impl<'de, T: Deserialize<'de>> serde::de::Visitor<'de> for Items<T> {
    type Value = ProgressiveList<T>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a list")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Self::Value, A::Error> {
        let mut list = Vec::new();
        while let Some(item) = items.next_element()? {
            list.push(item);
        }
        Ok(list.into())
    }
}

impl TryFrom<Vec<u8>> for ProgressiveBytes {
    type Error = WrongLength;
    fn try_from(bytes: Vec<u8>) -> Result<Self, WrongLength> {
        let found = bytes.len();
        if found <= LONGEST {
            Ok(ProgressiveBytes(bytes))
        } else {
            Err(WrongLength { limit: LONGEST, found })
        }
    }
}

impl Deref for ProgressiveBytes {
    type Target = [u8];
    fn deref(&self) -> &[u8] {
        &self.0
    }
}

impl fmt::Debug for ProgressiveBytes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let start = &self.0[..self.0.len().min(8)];
        write!(f, "{}… ({} bytes)", const_hex::encode_prefixed(start), self.0.len())
    }
}

impl SszEncode for ProgressiveBytes {
    fn is_fixed_size() -> bool {
        false
    }
    fn fixed_size() -> usize {
        0
    }
    fn encoded_len(&self) -> usize {
        self.0.len()
    }
    fn ssz_append(&self, buffer: &mut Vec<u8>) {
        buffer.extend_from_slice(&self.0);
    }
}

impl SszDecode for ProgressiveBytes {
    fn is_fixed_size() -> bool {
        false
    }
    fn fixed_size() -> usize {
        0
    }
    fn from_ssz_bytes(bytes: &[u8]) -> Result<Self, DecodeError> {
        if bytes.len() > LONGEST {
            return Err(DecodeError::InvalidByteLength { expected: LONGEST, got: bytes.len() });
        }
        Ok(ProgressiveBytes(bytes.to_vec()))
    }
}

impl HashTreeRoot for ProgressiveBytes {
    fn hash_tree_root(&self, hasher: &impl Sha256Hasher) -> Node {
        let root = merkleize_progressive(hasher, &pack(&self.0));
        mix_in_length(hasher, &root, self.0.len())
    }
}

impl Serialize for ProgressiveBytes {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&const_hex::encode_prefixed(&self.0))
    }
}

impl<'de> Deserialize<'de> for ProgressiveBytes {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_str(HexVisitor { limit: LONGEST }).map(ProgressiveBytes)
    }
}

impl Serialize for ProgressiveBits {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&const_hex::encode_prefixed(SszEncode::to_ssz(&self.0)))
    }
}

impl<'de> Deserialize<'de> for ProgressiveBits {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let ssz = deserializer.deserialize_str(HexVisitor { limit: LONGEST })?;
        SszDecode::from_ssz_bytes(&ssz).map(ProgressiveBits).map_err(D::Error::custom)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bytes_longer_than_any_message_of_the_network_are_refused() {
        let longest = ProgressiveBytes::from_ssz_bytes(&vec![1; LONGEST]).expect("the longest");
        let json = serde_json::to_string(&longest).expect("hex");
        assert_eq!(serde_json::from_str::<ProgressiveBytes>(&json).ok(), Some(longest));
        let longer = vec![1; LONGEST + 1];
        assert!(ProgressiveBytes::from_ssz_bytes(&longer).is_err());
        let json = format!("{:?}", const_hex::encode_prefixed(&longer));
        assert!(serde_json::from_str::<ProgressiveBytes>(&json).is_err());
        assert_eq!(
            ProgressiveBytes::try_from(longer),
            Err(WrongLength { limit: LONGEST, found: LONGEST + 1 })
        );
    }
}
