//! Ethereum Node Records (EIP-778, identity scheme "v4"), which operators use to publish their nodes' public keys.

use std::fmt;
use std::net::Ipv4Addr;
use std::str::FromStr;

use alloy_rlp::{Encodable, Header};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use sha3::{Digest, Keccak256};

use crate::error::{ENR_BYTES_MAX, EnrError};
use crate::{NodeKey, NodePublicKey};

/// An Ethereum Node Record with a verified signature. It is displayed exactly as it was read.
#[derive(Clone, PartialEq, Eq)]
pub struct Enr {
    pub public_key: NodePublicKey,
    /// The node's public IP address, if the record has one.
    pub ip: Option<Ipv4Addr>,
    /// The port at which the node accepts TCP connections, if the record has one.
    pub tcp: Option<u16>,
    text: String,
}

impl Enr {
    /// Creates and signs a record. The sequence number is 0 for every node of a cluster.
    pub fn new(key: &NodeKey, ip: Option<Ipv4Addr>, tcp: Option<u16>) -> Enr {
        let public_key = key.public_key();
        let content = content(&public_key, ip, tcp);
        let signature = key.sign(&digest(&content));
        let record = rlp_list(&[alloy_rlp::encode(&signature[..64]), content].concat());
        let text = format!("enr:{}", URL_SAFE_NO_PAD.encode(record));
        Enr { public_key, ip, tcp, text }
    }

    /// Extracts the single ENR from a message that another operator sent, ignoring labels, chat formatting, quotes and line wraps. This
    /// cleanup cannot corrupt the record unnoticed, because its signature is verified.
    ///
    /// Do not use this for cluster files. Their hashes cover the record's exact text, so parse those with [`FromStr`], which does no
    /// cleanup.
    ///
    /// # Errors
    /// The text contains no valid record, or several different ones.
    pub fn from_message(text: &str) -> Result<Enr, EnrError> {
        if let Ok(exact) = text.parse() {
            return Ok(exact);
        }
        let is_kept = |character: &char| character.is_ascii_alphanumeric() || "-_:".contains(*character);
        let plain: String = text.chars().filter(is_kept).collect();
        // A record is a long list, whose first byte makes a dash. A label such as "ENR:" is not followed by one.
        let begins = plain
            .to_ascii_lowercase()
            .match_indices("enr:-")
            .map(|(at, _)| at + "enr:".len())
            .collect::<Vec<_>>();
        let mut records =
            begins.into_iter().map(|at| format!("enr:{}", first_record(&plain[at..])?).parse::<Enr>());
        let first = records.next().unwrap_or_else(|| text.parse())?;
        if records.all(|other| other.as_ref() == Ok(&first)) { Ok(first) } else { Err(EnrError::Several) }
    }

    /// The record's text, as it was read.
    pub fn as_str(&self) -> &str {
        &self.text
    }
}

impl FromStr for Enr {
    type Err = EnrError;

    fn from_str(text: &str) -> Result<Enr, EnrError> {
        let encoded = text.strip_prefix("enr:").ok_or(EnrError::Prefix)?.trim_end_matches('=');
        if encoded.len() > ENR_BYTES_MAX.div_ceil(3) * 4 {
            return Err(EnrError::TooLong);
        }
        let record = URL_SAFE_NO_PAD.decode(encoded).map_err(|_| EnrError::Base64)?;
        if record.len() > ENR_BYTES_MAX {
            return Err(EnrError::TooLong);
        }
        read(&record, text)
    }
}

impl fmt::Display for Enr {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

impl fmt::Debug for Enr {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

/// Returns the base64 ENR at the start of `text`, without any text that follows it. `text` must be ASCII, and start just after the `enr:`
/// prefix. The record's RLP header gives its length.
fn first_record(text: &str) -> Result<&str, EnrError> {
    let head =
        URL_SAFE_NO_PAD.decode(text.get(..4).ok_or(EnrError::Incomplete)?).map_err(|_| EnrError::Base64)?;
    let bytes = match head[..] {
        [0xf8, length, _] => 2 + usize::from(length),
        [0xf9, high, low] => 3 + usize::from(u16::from_be_bytes([high, low])),
        _ => return Err(EnrError::Structure),
    };
    text.get(..(4 * bytes).div_ceil(3)).ok_or(EnrError::Incomplete)
}

/// Encodes the signed part of a record: the sequence number and the key-value pairs, sorted by key.
fn content(public_key: &NodePublicKey, ip: Option<Ipv4Addr>, tcp: Option<u16>) -> Vec<u8> {
    let sequence_number = 0_u8;
    let mut content = alloy_rlp::encode(sequence_number);
    let mut put = |key: &str, value: &dyn Encodable| {
        key.encode(&mut content);
        value.encode(&mut content);
    };

    put("id", b"v4");
    if let Some(ip) = ip {
        put("ip", &ip.octets());
    }
    put("secp256k1", &public_key.to_bytes());
    if let Some(tcp) = tcp {
        put("tcp", &tcp);
    }
    content
}

fn digest(content: &[u8]) -> [u8; 32] {
    Keccak256::digest(rlp_list(content)).into()
}

/// Prepends an RLP list header to items that are already encoded.
fn rlp_list(items: &[u8]) -> Vec<u8> {
    let mut list = Vec::new();
    Header { list: true, payload_length: items.len() }.encode(&mut list);
    list.extend_from_slice(items);
    list
}

fn take_string<'a>(rest: &mut &'a [u8]) -> Result<&'a [u8], EnrError> {
    Header::decode_bytes(rest, false).map_err(|_| EnrError::Structure)
}

fn take_list<'a>(rest: &mut &'a [u8]) -> Result<&'a [u8], EnrError> {
    Header::decode_bytes(rest, true).map_err(|_| EnrError::Structure)
}

fn read(mut record: &[u8], text: &str) -> Result<Enr, EnrError> {
    let mut content = take_list(&mut record)?;
    if !record.is_empty() {
        return Err(EnrError::Structure);
    }

    let signature = take_string(&mut content)?;
    let entries = Entries::read(content)?;
    if entries.find("id") != Some(b"v4".as_slice()) {
        return Err(EnrError::Scheme);
    }
    let public_key = entries.public_key()?;
    check_signature(&public_key, content, signature)?;
    Ok(Enr { public_key, ip: entries.ip()?, tcp: entries.port("tcp")?, text: text.to_owned() })
}

fn check_signature(key: &NodePublicKey, content: &[u8], signature: &[u8]) -> Result<(), EnrError> {
    // Records omit the signature's parity, so the key must be one of the two that recovery yields.
    let digest = digest(content);
    let by_key = |parity: u8| key.verify(&digest, &[signature, &[parity]].concat());
    if signature.len() == 64 && (by_key(0) || by_key(1)) { Ok(()) } else { Err(EnrError::Signature) }
}

/// The key-value pairs of a record, in order.
struct Entries<'a>(Vec<(&'a [u8], &'a [u8])>);

impl<'a> Entries<'a> {
    fn read(mut rest: &'a [u8]) -> Result<Entries<'a>, EnrError> {
        let _sequence_number = take_string(&mut rest)?;

        let mut entries: Vec<(&[u8], &[u8])> = Vec::new();
        while !rest.is_empty() {
            let key = take_string(&mut rest)?;
            let is_list = rest.first().is_some_and(|first| *first >= alloy_rlp::EMPTY_LIST_CODE);
            let value = if is_list { take_list(&mut rest)? } else { take_string(&mut rest)? };
            if entries.last().is_some_and(|(previous, _)| *previous >= key) {
                return Err(EnrError::Structure);
            }
            entries.push((key, value));
        }
        Ok(Entries(entries))
    }

    fn find(&self, key: &str) -> Option<&'a [u8]> {
        self.0.iter().find(|(name, _)| *name == key.as_bytes()).map(|(_, value)| *value)
    }

    fn public_key(&self) -> Result<NodePublicKey, EnrError> {
        self.find("secp256k1")
            .and_then(|value| value.try_into().ok())
            .and_then(|bytes| NodePublicKey::from_bytes(bytes).ok())
            .ok_or(EnrError::Entry("secp256k1"))
    }

    fn ip(&self) -> Result<Option<Ipv4Addr>, EnrError> {
        let octets = |value: &[u8]| <[u8; 4]>::try_from(value).map_err(|_| EnrError::Entry("ip"));
        self.find("ip").map(|value| octets(value).map(Ipv4Addr::from)).transpose()
    }

    fn port(&self, key: &'static str) -> Result<Option<u16>, EnrError> {
        self.find(key)
            .map(|value| match *value {
                [] => Ok(0),
                [low] => Ok(u16::from(low)),
                [high, low] => Ok(u16::from_be_bytes([high, low])),
                _ => Err(EnrError::Entry(key)),
            })
            .transpose()
    }
}
