//! What a starting node has to check before it signs. The node, the replay and both simulators all start from this one value.

use std::collections::BTreeSet;

use cluster::GroupKey;
use eth::Epoch;
use qbft::Time;
use serde::{Deserialize, Serialize};

use crate::PeerMemory;
use crate::doppelganger::DoppelgangerCheck;
use crate::window::Window;

/// The default runs only the rollback check.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct StartState {
    /// Whether the slashing DB is known to have everything that this node has signed. If not, the node first asks its peers.
    pub trusts_ledger: bool,
    /// How many consecutive quiet epochs the doppelganger check needs, or zero if none is pending.
    pub doppelganger_epochs: u64,
    /// The validators that have not passed that check, as stored by [`Output::StoreUnchecked`](crate::Output::StoreUnchecked). `None`
    /// stands for all.
    pub unchecked: Option<BTreeSet<GroupKey>>,
    /// Those among them that never pass for being quiet.
    pub barred: BTreeSet<GroupKey>,
    /// Whether the node was restored from a backup. The doppelganger check then holds back all validators until the key shares are known
    /// to be current.
    pub is_restored: bool,
    /// Whether the restored key shares count as current without [`Input::SharesConfirmed`](crate::Input::SharesConfirmed).
    pub are_shares_confirmed: bool,
    /// Whether a ceremony has made all keys, so that no other client can have one.
    pub has_ceremony_keys: bool,
    pub checks_gaps: bool,
    /// The highest target epoch among the slashing DB's records, for the gap check. It must not come from a floor, which a start or a
    /// single peer can raise.
    pub last_attested: Option<Epoch>,
    /// The latest [`Output::StoreWatched`](crate::Output::StoreWatched).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub watched: Option<Epoch>,
    /// What the previous run has seen the peers sign. They ask for it in their own rollback checks.
    #[serde(skip)]
    pub peer_memory: Option<PeerMemory>,
}

impl StartState {
    /// A start without any check.
    pub fn trusting() -> StartState {
        StartState { trusts_ledger: true, ..StartState::default() }
    }

    /// Returns the pending doppelganger check of a node that starts at `now` with these validators.
    pub(crate) fn doppelganger_check(
        &self,
        validators: impl IntoIterator<Item = GroupKey>,
        now: Time,
        window: &Window,
    ) -> Option<DoppelgangerCheck> {
        let mut check = DoppelgangerCheck::begin(self.doppelganger_epochs, validators, now, window)?;
        if self.is_restored {
            check.wait_after_restore(self.has_ceremony_keys);
            check.confirm_shares(self.are_shares_confirmed);
        }

        if let Some(unchecked) = &self.unchecked {
            check.limit_to(unchecked);
        }
        check.bar(&self.barred);
        Some(check)
    }
}
