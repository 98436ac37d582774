//! The two mechanisms that keep a running node from attesting: the brake, which stops signing after a slashing, and the doppelganger check.
//! Both also hold back some non-slashable duties. The engine enforces them in its `gate` module, and the simulator also runs them without
//! an engine.

pub use crate::brake::Brake;
pub use crate::doppelganger::DoppelgangerCheck;
use crate::doppelganger::is_sign_of_life;
pub use crate::window::Window;
use crate::{DutyKind, Reason};

/// Returns why the node must not sign non-slashable messages of this kind at present, or `None` if it may.
///
/// A doppelganger check waits for epochs without validator activity. Beacon nodes may count aggregates, sync committee duties and payload
/// attestations as activity, so signing them could keep a check from ever ending. They are held back in two cases:
///
/// - This node is running a doppelganger check.
/// - Signing is halted because a validator was slashed (`brake`). A peer restored from a backup may be running a check. It would normally
///   finish on seeing the other nodes attest, but now has to wait for epochs without activity.
pub fn holds_back(brake: &Brake, check: Option<&DoppelgangerCheck>, kind: DutyKind) -> Option<Reason> {
    if !is_sign_of_life(kind) {
        return None;
    }
    if brake.is_engaged() {
        return Some(Reason::Brake);
    }
    check.map(DoppelgangerCheck::reason)
}
