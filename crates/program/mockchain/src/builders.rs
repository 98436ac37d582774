//! The mock chain's builders from Gloas on, and how a mock beacon node chooses among their bids.
//!
//! One builder bids on the chain's p2p network. The others bid only if the proposer lists them in its block request. The mock beacon node
//! never connects to the listed URLs. It identifies each builder by the host name in the `SignedBuilderRequestAuth` that the proposer sends
//! for it.

use std::collections::BTreeMap;

use bls::SecretKey;
use eth::{BuilderConfig, BuilderEntry, BuilderPreferencesEntry, BuilderRequestAuth, PublicKeyBytes, Slot};

use crate::constants::BID_GWEI;
use crate::interop_key;

/// 0.01 ETH in Gwei. The mock builders' bid amounts are written as multiples of this.
const CENT_GWEI: u64 = 10_000_000;

/// A simulated block builder on the mock chain. The discriminant is its builder index on the chain.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Builder {
    /// A builder that bids 1 Gwei on the chain's p2p network.
    #[default]
    Public = 0,
    /// A builder that pays the proposer from its stake. Its bid cycles through 0.02, 0.05 and 0.08 ETH from slot to slot.
    Staked = 1,
    /// A mock builder whose bid has no payment that the protocol enforces. The bid only promises the proposer a transfer inside the
    /// payload. The promised amount is 0.01, 0.04, 0.06 or 0.12 ETH, depending on the slot number modulo 4.
    Promising = 2,
    /// A builder whose bid promises an implausible 1,000 ETH as a transfer inside the payload. The bid has no payment that the protocol
    /// enforces.
    Boastful = 3,
    /// A Gloas builder that pays its bids to the proposer out of its own stake. It stands in for an MEV relay in the local test cluster of
    /// `phalanx rehearsal`.
    StakedRelay = 4,
    /// A mock MEV relay for `phalanx rehearsal`, whose payload pays the proposer the full amount that its bid promised.
    HonestRelay = 5,
    /// A mock MEV relay for `phalanx rehearsal`, whose payload pays the proposer only a tenth of what its bid promised.
    CheatingRelay = 6,
}

/// The host name of a builder that never responds. If a block request lists this builder, the beacon node hangs forever.
pub const HANGING: &str = "hanging.example";

/// The most that each builder may promise in each slot. Like a real builder, it keeps the first limit that it is sent.
#[derive(Debug, Default)]
pub(crate) struct PromiseLimits(BTreeMap<(Slot, Vec<u8>), u64>);

impl PromiseLimits {
    pub(crate) fn note(&mut self, preferences: &[BuilderPreferencesEntry], now: Slot) {
        self.0.retain(|(slot, _), _| *slot >= now);
        for BuilderPreferencesEntry { auth, max_execution_payment, .. } in preferences {
            self.0.entry((auth.message.slot, auth.message.data.to_vec())).or_insert(*max_execution_payment);
        }
    }

    fn of(&self, request: &BuilderRequestAuth) -> Option<u64> {
        self.0.get(&(request.slot, request.data.to_vec())).copied()
    }
}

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

    /// The mock MEV relays for the local test cluster of `phalanx rehearsal`. They take turns, slot by slot, to make the highest bid.
    pub const RELAYS: [Builder; 3] = [Builder::StakedRelay, Builder::HonestRelay, Builder::CheatingRelay];

    /// Returns the mock MEV relay in `RELAYS` that has this host name, if any.
    pub fn relay_named(name: &str) -> Option<Builder> {
        Builder::RELAYS.into_iter().find(|relay| relay.name() == name)
    }

    /// Returns the host name that proposers use to request bids from this builder.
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

    pub fn key(self) -> PublicKeyBytes {
        PublicKeyBytes(self.secret().public_key().to_bytes())
    }

    pub fn value_gwei(self, slot: Slot) -> u64 {
        match self {
            Builder::Public => BID_GWEI,
            Builder::Staked => [2, 5, 8][(slot.0 % 3) as usize] * CENT_GWEI,
            Builder::StakedRelay => [5, 3, 4][(slot.0 % 3) as usize] * CENT_GWEI,
            Builder::Promising | Builder::Boastful | Builder::HonestRelay | Builder::CheatingRelay => 0,
        }
    }

    /// Returns the amount that this builder promises to pay the proposer by a transaction in its execution payload for `slot`, in Gwei.
    pub fn promised_gwei(self, slot: Slot) -> u64 {
        match self {
            Builder::Public | Builder::Staked | Builder::StakedRelay => 0,
            Builder::Promising => [1, 4, 6, 12][(slot.0 % 4) as usize] * CENT_GWEI,
            Builder::Boastful => 100_000 * CENT_GWEI,
            Builder::HonestRelay => [4, 6, 3][(slot.0 % 3) as usize] * CENT_GWEI,
            Builder::CheatingRelay => [3, 4, 8][(slot.0 % 3) as usize] * CENT_GWEI,
        }
    }

    /// Returns the amount that this builder pays the proposer in the last transaction of its payload for `slot`, in Gwei. `None` if it
    /// makes no such transfer.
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

    /// Returns this builder's secret key: an interop key that no validator uses.
    pub(crate) fn secret(self) -> SecretKey {
        interop_key(u64::from(u32::MAX) - self.index())
    }

    /// Returns the mock builder with the highest Gloas bid for `slot`. The bidders are `Builder::Public`, which simulates bidding over
    /// gossip, and the builders listed in the proposer's `config`.
    ///
    /// Bids are ranked by `value` plus `execution_payment`. The `execution_payment` counts only up to the `max_execution_payment` that
    /// `config` sets for the builder.
    pub(crate) fn winner(config: &BuilderConfig, limits: &PromiseLimits, slot: Slot) -> Builder {
        let public = (Builder::Public, Builder::Public.value_gwei(slot));
        let direct = config.builders.iter().filter_map(|entry| counted_bid(entry, limits, slot));
        let (winner, _) = direct.chain([public]).max_by_key(|(_, gwei)| *gwei).unwrap_or(public);
        winner
    }
}

/// Looks up the mock builder that `entry` names, and returns it with the value of its bid for `slot`, in Gwei. The value includes the
/// payment that the builder promises to make inside the payload, capped at `entry.max_execution_payment`.
///
/// Returns `None` if the builder is unknown, if `entry.builder_pubkeys` is not empty and lacks its key, or if its promise would exceed its
/// limit.
fn counted_bid(entry: &BuilderEntry, limits: &PromiseLimits, slot: Slot) -> Option<(Builder, u64)> {
    let builder =
        Builder::ALL.into_iter().find(|builder| *entry.auth.message.data == *builder.name().as_bytes())?;
    if !entry.builder_pubkeys.is_empty() && !entry.builder_pubkeys.contains(&builder.key()) {
        return None;
    }
    if limits.of(&entry.auth.message).is_some_and(|limit| builder.promised_gwei(slot) > limit) {
        return None;
    }
    let trusted_gwei = builder.promised_gwei(slot).min(entry.max_execution_payment);
    Some((builder, builder.value_gwei(slot) + trusted_gwei))
}

/// Whether the proposer's configuration lists `HANGING`, the host name that simulates an unresponsive builder.
pub(crate) fn names_hanging_builder(config: &BuilderConfig) -> bool {
    config.builders.iter().any(|entry| *entry.auth.message.data == *HANGING.as_bytes())
}
