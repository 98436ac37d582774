//! Binds partial signatures to their sender: a peer may only deliver signatures of its own share.
//!
//! A message with a partial signature also has fields that the signature does not cover. Without this rule, a peer could replay another
//! node's message with those fields changed, and make the duty fail.

use std::collections::BTreeMap;

use bls::ShareIndex;
use qbft::PeerIndex;

/// The share index of each peer. There may be gaps, because operators can be removed.
#[derive(Clone, Debug)]
pub struct ShareMap<P>(BTreeMap<P, ShareIndex>);

/// An error about which key share belongs to which peer. It arises when building a `ShareMap`, or when checking that a message uses its
/// sender's own share.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BindFault {
    /// A peer was given no key share index, or one outside the range 1 to 255, when the `ShareMap` was built. None of that peer's partial
    /// signatures could then be accepted.
    #[error("a participant has no share index")]
    MissingShare,
    /// The sender is not one of the peers in the cluster or key ceremony.
    #[error("the sender is not a participant")]
    UnknownPeer,
    /// The share index in the message belongs to someone other than the sender.
    #[error("share {claimed} is not the sender's")]
    ForeignShare { claimed: i64 },
}

impl<P: Ord + Copy> ShareMap<P> {
    /// Builds the map from each of `peers` to the index of its key share. `numbers` gives each peer's share index, counted from 1. Its
    /// entries for other peers are ignored.
    ///
    /// # Errors
    /// [`BindFault::MissingShare`] if a peer is missing from `numbers`, or its share index is not in the range 1 to 255.
    pub fn new(
        peers: impl IntoIterator<Item = P>,
        numbers: &BTreeMap<P, i64>,
    ) -> Result<ShareMap<P>, BindFault> {
        let share = |peer: P| {
            let number = numbers.get(&peer).and_then(|number| u8::try_from(*number).ok());
            let share = number.and_then(ShareIndex::new).ok_or(BindFault::MissingShare)?;
            Ok((peer, share))
        };
        peers.into_iter().map(share).collect::<Result<_, _>>().map(ShareMap)
    }

    /// Returns the claimed share index, after checking that it belongs to the sender.
    ///
    /// # Errors
    /// [`BindFault::UnknownPeer`] and [`BindFault::ForeignShare`]; the sender is at fault.
    pub fn bind_sender(&self, sender: P, claimed: i64) -> Result<ShareIndex, BindFault> {
        let own = self.share_of(sender)?;
        if i64::from(own.number()) == claimed { Ok(own) } else { Err(BindFault::ForeignShare { claimed }) }
    }

    pub(crate) fn share_of(&self, sender: P) -> Result<ShareIndex, BindFault> {
        self.0.get(&sender).copied().ok_or(BindFault::UnknownPeer)
    }
}

impl ShareMap<PeerIndex> {
    /// Builds the map for a cluster of `peers` nodes. Each share index is the node's position plus one (docs/protocol/wire.md 1.1).
    pub fn by_position(peers: usize) -> ShareMap<PeerIndex> {
        ShareMap::by_number((0..u8::MAX).take(peers).map(PeerIndex))
    }

    /// Maps each of `peers` to its key share index, which is its operator index plus one. The operator indices need not be consecutive, for
    /// example if some operators do not take part in a key ceremony.
    pub fn by_number(peers: impl IntoIterator<Item = PeerIndex>) -> ShareMap<PeerIndex> {
        let share = |peer: PeerIndex| Some((peer, ShareIndex::new(peer.0.checked_add(1)?)?));
        ShareMap(peers.into_iter().filter_map(share).collect())
    }
}
