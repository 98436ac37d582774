//! Encodes and decodes the secret shares that a dealer sends to each member (docs/protocol/wire.md 6.4).

use dkg::{Input, Share};
use prost::Message as _;
use qbft::PeerIndex;
use zeroize::{Zeroize, Zeroizing};

use super::content::{entries, expect, share_number};
use super::{Codec, proto};
use crate::fields::put_bytes;
use crate::reject::Reject;

/// The maximum size of one encoded share, used to preallocate the buffer. A reallocation would leave a copy of the secrets in freed memory.
const ROOM: usize = 96;

impl Codec {
    pub(super) fn write_shares(&self, to: PeerIndex, shares: &[Share]) -> Zeroizing<Vec<u8>> {
        let mut out = Zeroizing::new(Vec::with_capacity(shares.len() * ROOM));
        for share in shares {
            let mut entry = proto::FrostShare {
                parties: Some(self.parties(share.validator, Some(to))),
                member: share_number(to),
                secret: share.secret.to_vec(),
            };
            let encoded = Zeroizing::new(entry.encode_to_vec());
            entry.secret.zeroize();
            put_bytes(1, &encoded, &mut out);
        }
        out
    }

    pub(super) fn read_shares(&self, from: PeerIndex, message: &[u8]) -> Result<Input, Reject> {
        let shares = entries(message)?.map(|entry| self.read_share(from, entry?));
        Ok(Input::Shares { from, shares: shares.collect::<Result<_, _>>()? })
    }

    fn read_share(&self, from: PeerIndex, entry: &[u8]) -> Result<Share, Reject> {
        let proto::FrostShare { parties, member, secret } = proto::FrostShare::decode(entry)?;
        let received = Zeroizing::new(secret);
        let validator = self.validator(from, parties, Some(self.me))?;
        expect(member, share_number(self.me))?;
        let mut secret = Zeroizing::new([0; 32]);
        if received.len() != secret.len() {
            return Err(Reject::Malformed("share"));
        }
        secret.copy_from_slice(&received);
        Ok(Share { validator, secret })
    }
}
