//! The builders of the embedded chain from Gloas on, and how a beacon node chooses among their bids.
//!
//! One builder bids on the chain's network. The others answer only a proposer that asks them. A beacon node recognises them by the data
//! that the proposer has signed, as a sidecar does, and connects to no address.

use bls::SecretKey;
use eth::{BuilderConfig, BuilderEntry, PublicKeyBytes, Slot};

use crate::constants::BID_GWEI;
use crate::interop_key;

/// A hundredth of an ETH.
const CENT_GWEI: u64 = 10_000_000;

/// A builder of the embedded chain. Its number is its index on the chain.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Builder {
    /// It bids one Gwei on the chain's network.
    #[default]
    Public = 0,
    /// It pays 0.02, 0.05 or 0.08 ETH from its stake.
    Staked = 1,
    /// It pays nothing from its stake, and promises 0.01, 0.04, 0.06 or 0.12 ETH inside the payload.
    Promising = 2,
    /// It pays nothing from its stake, and promises 1,000 ETH.
    Boastful = 3,
    /// A relay of the rehearsal that pays from its stake.
    StakedRelay = 4,
    /// A relay of the rehearsal that pays inside the payload what it has promised.
    HonestRelay = 5,
    /// A relay of the rehearsal that pays a tenth of what it has promised.
    CheatingRelay = 6,
}

/// The name of a builder that never answers. A beacon node that is told to ask it waits for ever.
pub const HANGING: &str = "hanging.example";

impl Builder {
    pub(crate) const ALL: [Builder; 7] = [
        Builder::Public,
        Builder::Staked,
        Builder::Promising,
        Builder::Boastful,
        Builder::StakedRelay,
        Builder::HonestRelay,
        Builder::CheatingRelay,
    ];

    /// The relays that a rehearsal plays. Each has the highest bid in every third slot.
    pub const RELAYS: [Builder; 3] = [Builder::StakedRelay, Builder::HonestRelay, Builder::CheatingRelay];

    /// The relay of a rehearsal that has this host name.
    pub fn relay_named(name: &str) -> Option<Builder> {
        Builder::RELAYS.into_iter().find(|relay| relay.name() == name)
    }

    /// The host name by which proposers ask it.
    pub fn name(self) -> &'static str {
        match self {
            Builder::Public => "public.example",
            Builder::Staked => "staked.example",
            Builder::Promising => "promising.example",
            Builder::Boastful => "boastful.example",
            Builder::StakedRelay => "relay-a.example",
            Builder::HonestRelay => "relay-b.example",
            Builder::CheatingRelay => "relay-c.example",
        }
    }

    /// The key that signs its bids.
    pub fn key(self) -> PublicKeyBytes {
        PublicKeyBytes(self.secret().public_key().to_bytes())
    }

    /// What the chain takes from its stake for a block of this slot, in Gwei.
    pub fn value_gwei(self, slot: Slot) -> u64 {
        match self {
            Builder::Public => BID_GWEI,
            Builder::Staked => [2, 5, 8][(slot.0 % 3) as usize] * CENT_GWEI,
            Builder::StakedRelay => [5, 3, 4][(slot.0 % 3) as usize] * CENT_GWEI,
            Builder::Promising | Builder::Boastful | Builder::HonestRelay | Builder::CheatingRelay => 0,
        }
    }

    /// What it promises to pay inside the payload of this slot, in Gwei.
    pub fn promised_gwei(self, slot: Slot) -> u64 {
        match self {
            Builder::Public | Builder::Staked | Builder::StakedRelay => 0,
            Builder::Promising => [1, 4, 6, 12][(slot.0 % 4) as usize] * CENT_GWEI,
            Builder::Boastful => 100_000 * CENT_GWEI,
            Builder::HonestRelay => [4, 6, 3][(slot.0 % 3) as usize] * CENT_GWEI,
            Builder::CheatingRelay => [3, 4, 8][(slot.0 % 3) as usize] * CENT_GWEI,
        }
    }

    /// What the last transaction of its payload for this slot pays the proposer, in Gwei. `None` if it makes no such transfer.
    pub(crate) fn transferred_gwei(self, slot: Slot) -> Option<u64> {
        match self {
            Builder::HonestRelay => Some(self.promised_gwei(slot)),
            Builder::CheatingRelay => Some(self.promised_gwei(slot) / 10),
            _ => None,
        }
    }

    pub(crate) fn with_index(index: u64) -> Option<Builder> {
        Builder::ALL.into_iter().find(|builder| builder.index() == index)
    }

    pub(crate) fn index(self) -> u64 {
        self as u64
    }

    /// An interop key that no validator has.
    pub(crate) fn secret(self) -> SecretKey {
        interop_key(u64::from(u32::MAX) - self.index())
    }

    /// The builder whose bid is worth most to a proposer with this configuration.
    pub(crate) fn winner(config: &BuilderConfig, slot: Slot) -> Builder {
        let public = (Builder::Public, Builder::Public.value_gwei(slot));
        let direct = config.builders.iter().filter_map(|entry| counted_bid(entry, slot));
        let (winner, _) = direct.chain([public]).max_by_key(|(_, gwei)| *gwei).unwrap_or(public);
        winner
    }
}

/// The builder that answers a request, and what its bid counts for. A bid of a key that the request does not name is dropped.
fn counted_bid(entry: &BuilderEntry, slot: Slot) -> Option<(Builder, u64)> {
    let builder =
        Builder::ALL.into_iter().find(|builder| *entry.auth.message.data == *builder.name().as_bytes())?;
    if !entry.builder_pubkeys.is_empty() && !entry.builder_pubkeys.contains(&builder.key()) {
        return None;
    }
    let trusted_gwei = builder.promised_gwei(slot).min(entry.max_execution_payment);
    Some((builder, builder.value_gwei(slot) + trusted_gwei))
}

/// Whether a configuration names the builder that never answers.
pub(crate) fn names_hanging_builder(config: &BuilderConfig) -> bool {
    config.builders.iter().any(|entry| *entry.auth.message.data == *HANGING.as_bytes())
}
