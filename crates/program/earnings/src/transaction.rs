//! Decodes just enough of an execution-layer transaction to determine whom it pays.

use alloy_rlp::{Decodable, Header};
use eth::{Address, Hash32};
use sha3::{Digest, Keccak256};

/// The forwarding contract through which builders pay proposers. It has the same address on every chain. Its input is the block's timestamp
/// (four bytes) followed by the recipient, who receives the whole value. The call fails in a block with any other timestamp, and never runs
/// the recipient's code.
const FORWARDER: Address = Address(const_hex_address("feeeeee44046c3f61a8cc081e0918ef0de0a7ffc"));

const fn const_hex_address(hex: &str) -> [u8; 20] {
    match const_hex::const_decode_to_array(hex.as_bytes()) {
        Ok(bytes) => bytes,
        Err(_) => panic!("an address must have 40 hex digits"),
    }
}

/// Returns the Keccak-256 hash by which an execution client identifies an encoded transaction.
pub fn transaction_hash(bytes: &[u8]) -> Hash32 {
    Hash32(Keccak256::digest(bytes).into())
}

/// The fields of an execution-layer transaction that determine what it pays, and to whom.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Transaction<'a> {
    /// The destination address, or `None` for a contract creation.
    to: Option<Address>,
    /// The transferred value in Wei.
    pub(crate) value: u128,
    input: &'a [u8],
    gas_limit: u128,
    /// The maximum priority fee per unit of gas, in Wei.
    tip: u128,
}

impl<'a> Transaction<'a> {
    /// Decodes a transaction. Returns `None` if it is malformed or of an unknown type.
    pub(crate) fn read(bytes: &'a [u8]) -> Option<Transaction<'a>> {
        // The nonce comes first, in typed transactions after the chain. From type 2 on a cap of the whole price follows the tip.
        let (before_tip, after_tip, mut rest) = match bytes.split_first()? {
            (0xc0.., _) => (1, 0, bytes),
            (1, rest) => (2, 0, rest),
            (2..=4, rest) => (2, 1, rest),
            _ => return None,
        };
        let fields = &mut Header::decode_bytes(&mut rest, true).ok()?;
        let skip = |fields: &mut &[u8], count| {
            (0..count).try_for_each(|_| Header::decode_bytes(fields, false).ok().map(drop))
        };
        skip(fields, before_tip)?;
        let tip = u128::decode(fields).ok()?;
        skip(fields, after_tip)?;
        let gas_limit = u128::decode(fields).ok()?;
        let to = Header::decode_bytes(fields, false).ok()?.try_into().ok().map(Address);
        let value = u128::decode(fields).ok()?;
        let input = Header::decode_bytes(fields, false).ok()?;
        Some(Transaction { to, value, input, gas_limit, tip })
    }

    /// Returns the most that the transaction can pay in priority fees, in Wei.
    pub(crate) fn largest_fee(&self) -> u128 {
        self.gas_limit.saturating_mul(self.tip)
    }

    /// Returns the Wei that the transaction pays to `recipients` if it succeeds, or `None` if that cannot be determined.
    ///
    /// The amount is known for a direct transfer to one of `recipients`, and for a well-formed call to `FORWARDER`. Any other transaction
    /// gives `None`, because it might run code that pays anybody.
    ///
    /// `FORWARDER` is a contract through which builders pay proposers. A call to that contract pays nothing unless its input has the
    /// block's `timestamp`.
    pub(crate) fn offers(&self, recipients: &[Address], timestamp: u64) -> Option<u128> {
        let to = self.to?;
        if recipients.contains(&to) {
            return Some(self.value);
        }
        if to != FORWARDER {
            return None;
        }
        let (time, recipient) = self.input.split_first_chunk()?;
        let recipient = Address(recipient.try_into().ok()?);
        if u64::from(u32::from_be_bytes(*time)) == timestamp && recipients.contains(&recipient) {
            Some(self.value)
        } else {
            Some(0)
        }
    }

    /// Returns true if the transaction calls `FORWARDER`. Builders pay proposers through that contract, which passes the value on to the
    /// recipient named in the input.
    pub(crate) fn is_forwarded(&self) -> bool {
        self.to == Some(FORWARDER)
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    const TO: &str = "943535353535353535353535353535353535353535";
    const ONE_ETH: &str = "880de0b6b3a7640000";

    /// Encodes a type 2 transaction with a tip of one Gwei.
    pub(crate) fn encoded(to: Address, wei: u128, gas_limit: u64, input: &[u8]) -> Vec<u8> {
        let numbers = [1, 1, 1_000_000_000, 1, gas_limit].map(alloy_rlp::encode).concat();
        let fields =
            [numbers, alloy_rlp::encode(to.0), alloy_rlp::encode(wei), alloy_rlp::encode(input)].concat();
        let mut bytes = vec![2];
        Header { list: true, payload_length: fields.len() }.encode(&mut bytes);
        [bytes, fields].concat()
    }

    pub(crate) fn forwarded(to: Address, wei: u128, gas_limit: u64, timestamp: u32) -> Vec<u8> {
        encoded(FORWARDER, wei, gas_limit, &[&timestamp.to_be_bytes()[..], &to.0].concat())
    }

    #[test]
    fn every_type_has_its_address_and_value_and_nothing_is_read_of_a_cut_one() {
        for (begin, prices, end) in [
            ("c0", "07", "80808080"),
            ("01c001", "07", "80c08080"),
            ("02c001", "0701", "80c08080"),
            ("03c001", "0701", "80c08080"),
            ("04c001", "0701", "80c08080"),
        ] {
            let bytes = const_hex::decode(format!("{begin}09{prices}825208{TO}{ONE_ETH}{end}")).expect("hex");
            let bytes = with_length(bytes);
            let read = Transaction::read(&bytes).expect("a transaction");
            assert_eq!(
                (read.offers(&[Address([0x35; 20])], 0), read.largest_fee()),
                (Some(10_u128.pow(18)), 147_000),
                "{begin}"
            );
            assert!((0..bytes.len()).all(|length| Transaction::read(&bytes[..length]).is_none()));
        }
        let creation =
            with_length(const_hex::decode(format!("02c00101090182520880{ONE_ETH}80")).expect("hex"));
        assert_eq!(Transaction::read(&creation).map(|read| read.offers(&[Address::ZERO], 0)), Some(None));
        assert_eq!(Transaction::read(&[5, 0xc0]), None);
    }

    #[test]
    fn a_call_of_the_forwarder_offers_its_value_only_to_the_named_address_and_in_its_block() {
        let ours = Address([1; 20]);
        let time = 0x6a00_0101;
        let offers =
            |bytes: Vec<u8>| Transaction::read(&bytes).expect("a transaction").offers(&[ours], time.into());
        assert_eq!(offers(forwarded(ours, 5, 29_022, time)), Some(5));
        assert_eq!(offers(forwarded(ours, 5, 60_000, time - 12)), Some(0));
        assert_eq!(offers(forwarded(Address([2; 20]), 5, 60_000, time)), Some(0));
        assert_eq!(offers(encoded(FORWARDER, 5, 60_000, &time.to_be_bytes())), None);
        let padded = [&time.to_be_bytes()[..], &ours.0, &[0; 600]].concat();
        assert_eq!(offers(encoded(FORWARDER, 5, 29_022, &padded)), None);
    }

    #[test]
    fn a_transaction_is_known_by_the_keccak_hash_of_its_bytes() {
        let of_nothing = "0xc5d2460186f7233c927e7db2dcc703c0e500b653ca82273b7bfad8045d85a470";
        assert_eq!(transaction_hash(&[]).to_string(), of_nothing);
    }

    /// Writes the length of a short RLP list into its header byte.
    fn with_length(mut bytes: Vec<u8>) -> Vec<u8> {
        let at = usize::from(bytes[0] < 0xc0);
        bytes[at] = 0xc0 + (bytes.len() - at - 1) as u8;
        bytes
    }
}
