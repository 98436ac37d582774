//! Messages between keepers, which the network can neither read nor change.
//!
//! The tag is a keyed hash of header and content, and also selects the key stream (the SIV construction). So a channel needs no nonce and
//! no state, and a restored keeper cannot reuse a key stream for another content.

use std::collections::BTreeMap;

use crate::bytes::{Secret, derive, expand, keyed_hash, xor_into};
use crate::error::Error;
use crate::scheme::{Hasher, Leaf};

/// The limit of an envelope's content. The longest contents are those of a joint computation.
const MAX_CONTENT_BYTES: usize = 32 << 20;
/// The limit of a message in a subject, which no table exceeds.
const MAX_MESSAGE_BYTES: usize = 48;

/// One party's keys for its channels to other parties.
#[derive(Clone)]
pub(crate) struct Channels {
    /// The name of the generation for which the keys were drawn.
    pub(crate) generation: [u8; 32],
    pub(crate) owner: usize,
    /// Each key, by the party at the channel's other end.
    pub(crate) keys: BTreeMap<usize, Secret>,
}

impl Channels {
    pub(crate) fn new(generation: [u8; 32], owner: usize) -> Channels {
        Channels { generation, owner, keys: BTreeMap::new() }
    }
}

/// What an envelope is about. The subject is authentic, but not secret.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Subject {
    /// The sender has durably bound the leaf to the message. The content is its terms of the search's start.
    Vote {
        /// The leaf that is bound.
        leaf: Leaf,
        /// A message, or the root of a bottom tree.
        message: Vec<u8>,
    },
    /// The sender has seen a quorum of votes. The content is its terms of the masks at the codeword.
    Release {
        /// The leaf that is opened.
        leaf: Leaf,
        /// A message, or the root of a bottom tree.
        message: Vec<u8>,
    },
    /// One round of a joint computation. The content is values and hashes of values.
    Joint {
        /// A hash of generation, key, leaves and participants.
        computation: [u8; 32],
        /// The round, from 0.
        round: usize,
    },
    /// The content is the stored form of some leaves.
    Stock {
        /// A hash of generation, key and leaves.
        chunk: [u8; 32],
    },
    /// The content is the term that the recipient lacks of the XOR of old and new masks, or a padded half of that term.
    Remask {
        /// A hash of generation, key and leaves.
        chunk: [u8; 32],
    },
    /// A keeper of the former generation has durably retired. The content is the floors from which it cedes the leaves.
    Report,
}

impl Subject {
    fn to_bytes(&self) -> Vec<u8> {
        match self {
            Subject::Vote { leaf, message } => [&[0], &leaf.to_bytes()[..], message].concat(),
            Subject::Release { leaf, message } => [&[1], &leaf.to_bytes()[..], message].concat(),
            Subject::Joint { computation, round } => {
                [&[2], &computation[..], &(*round as u64).to_le_bytes()].concat()
            }
            Subject::Stock { chunk } => [&[3], &chunk[..]].concat(),
            Subject::Remask { chunk } => [&[4], &chunk[..]].concat(),
            Subject::Report => vec![5],
        }
    }
}

/// A message from one keeper to another about one key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Envelope {
    /// The sender's index. In a handover, the leaver has the index after the last operator's.
    pub sender: usize,
    /// The recipient's index.
    pub recipient: usize,
    /// What the content is about.
    pub subject: Subject,
    /// The encrypted content, of at most 32 MiB.
    pub sealed: Vec<u8>,
    /// The proof that the sender has made all other fields, for this key and generation.
    pub tag: [u8; 32],
}

impl Envelope {
    /// The envelope from the owner of `channels` to one of its peers.
    pub(crate) fn seal(
        channels: &Channels,
        hasher: &Hasher,
        recipient: usize,
        subject: Subject,
        content: &[u8],
    ) -> Envelope {
        let key = &channels.keys[&recipient];
        let mut envelope =
            Envelope { sender: channels.owner, recipient, subject, sealed: Vec::new(), tag: [0; 32] };
        envelope.tag = derive(key, "tag", &[&envelope.header(channels, hasher), content]);
        envelope.sealed = expand(key, "key stream", &[&envelope.tag], content.len());
        xor_into(&mut envelope.sealed, content);
        envelope
    }

    /// The content, if the envelope is authentic, is for the owner of `channels`, and has `length` bytes.
    pub(crate) fn open(&self, channels: &Channels, hasher: &Hasher, length: usize) -> Result<Vec<u8>, Error> {
        let key = channels.keys.get(&self.sender).ok_or(Error::NotAuthentic)?;
        if self.recipient != channels.owner || self.exceeds_limits() {
            return Err(Error::NotAuthentic);
        }
        let mut content = expand(key, "key stream", &[&self.tag], self.sealed.len());
        xor_into(&mut content, &self.sealed);
        // BLAKE3's hashes compare in constant time.
        if keyed_hash(key, "tag", &[&self.header(channels, hasher), &content]).finalize() != self.tag {
            return Err(Error::NotAuthentic);
        }
        if content.len() != length {
            return Err(Error::Malformed { sender: self.sender });
        }
        Ok(content)
    }

    /// The bytes that a transport must carry: both indices, subject, content and tag.
    pub fn size(&self) -> usize {
        2 + self.subject.to_bytes().len() + self.sealed.len() + self.tag.len()
    }

    fn exceeds_limits(&self) -> bool {
        if let Subject::Vote { message, .. } | Subject::Release { message, .. } = &self.subject
            && message.len() > MAX_MESSAGE_BYTES
        {
            return true;
        }
        self.sealed.len() > MAX_CONTENT_BYTES
    }

    fn header(&self, channels: &Channels, hasher: &Hasher) -> Vec<u8> {
        let indices = [self.sender as u8, self.recipient as u8];
        [&channels.generation[..], &hasher.label(), &indices, &self.subject.to_bytes()].concat()
    }
}
